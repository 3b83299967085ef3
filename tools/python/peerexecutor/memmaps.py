"""Passes NumPy memmaps by reference.

A large read-only memmap is passed as its file, of which each host reads only what its calls touch. A writable one is
passed by reference only for joblib, whose process backends do so too. Only processes of one host can share pages, so
such a call runs on the submitting host.

A worker on that host opens the file through a descriptor of the script, which also works if the file has been renamed
or has no name."""

import contextlib
import mmap
import os
import sys
import weakref
from typing import Any, Callable, Iterable, NamedTuple, Optional

from .pickles import checksum_of, pickling

INPUT_MIN = 4 << 20  # bytes of a read-only memmap; a smaller one is copied
SAMPLES = 16
DESCRIPTORS_MAX = 32  # for read-only memmaps; the files of further ones are opened by their paths
descriptors: 'weakref.WeakKeyDictionary[mmap.mmap, int]' = weakref.WeakKeyDictionary()
names: 'weakref.WeakKeyDictionary[mmap.mmap, tuple[str, int]]' = weakref.WeakKeyDictionary()  # the path and the inode
# In a worker:
received: 'weakref.WeakKeyDictionary[mmap.mmap, File]' = weakref.WeakKeyDictionary()
opened: 'weakref.WeakValueDictionary[File, Any]' = weakref.WeakValueDictionary()  # memmaps of whole files
is_worker = False
submitter = ''  # its directory in /proc; empty on another host
root = ''  # stands for / in copy mode
copies = False  # the call that is being loaded gets copies, since it writes to its arrays
n_loaded = 0
NONE, OF_WORKER = -1, -2


class UnmappedError(OSError):
    """The worker does not find the file of a memmap as the submitter has it."""


class File(NamedTuple):
    path: str
    descriptor: int  # of the submitter; NONE, or OF_WORKER if a worker has opened the file
    inode: int
    size: int
    mtime_ns: int


def address_of(array: Any) -> int:
    return array.__array_interface__['data'][0]


def find_memmap(value: Any, modes: tuple[str, ...] = ('r+', 'w+')) -> Optional[Any]:
    """Return the memmap with one of these modes whose file has this value. Subclasses with state of their own are
    copied, and so are read-only views of a writable memmap."""
    numpy: Any = sys.modules.get('numpy')
    if not isinstance(value, getattr(numpy, 'ndarray', ())) or value.flags.writeable == ('r' in modes) or \
            not value.size or value.dtype.hasobject or type(value).__reduce__ is not numpy.ndarray.__reduce__:
        return None
    while (base := value.obj if isinstance(value, memoryview) else getattr(value, 'base', None)) is not None:
        if isinstance(base, mmap.mmap):
            return value if isinstance(value, numpy.memmap) and value.mode in modes else None
        value = base
    return None


def open_mapped_file(memmap: Any) -> int:
    """Return a copy of the descriptor that the mmap object keeps, but does not expose."""
    with open('/proc/self/maps', 'rb') as lines:
        inode, path = next(line[:-1].split(None, 5)[4:] for line in lines
                           if address_of(memmap) < int(line.split()[0].partition(b'-')[2], 16))
    for name in os.listdir(b'/proc/self/fd'):
        with contextlib.suppress(FileNotFoundError):
            link = b'/proc/self/fd/' + name
            if os.readlink(link).replace(b'\n', b'\\012') == path and (
                    not path.endswith(b' (deleted)') or os.stat(link).st_ino == int(inode)):
                return os.open(link, os.O_PATH)  # closing this releases none of the script's locks
    raise OSError(f'calls cannot write to the memmap of {os.fsdecode(path)}, because its file is no longer open: '
                  'create the memmap again')


def find_link(memmap: Any) -> str:
    """Return a path of the memmap's file that is valid on this host while the mapping exists."""
    if (mapping := memmap.base) not in descriptors:
        descriptor = descriptors[mapping] = open_mapped_file(memmap)
        weakref.finalize(mapping, os.close, descriptor).atexit = False
    return f'/proc/{os.readlink("/proc/self")}/fd/{descriptors[mapping]}'


# ---- writable ----

def load_memmap(link: str, kind: Any, filename: Any, offset: int, dtype: Any, shape: Any, order: str) -> Any:
    with open(link, 'r+b') as file:
        memmap = sys.modules['numpy'].memmap.__new__(kind, file, dtype, 'r+', offset, shape, order)
    memmap.filename = filename
    return memmap


def load_view(memmap: Any, kind: Any, offset: int, dtype: Any, shape: Any, strides: Any) -> Any:
    numpy = sys.modules['numpy']
    view = numpy.ndarray.__new__(kind, shape, dtype, memmap, offset, strides)
    if isinstance(view, numpy.memmap):
        view.__array_finalize__(memmap)
    return view


def reduce_output(value: Any) -> Any:
    """A reducer_override of a pickler. All views of a memmap in one pickle share one mapping in the worker."""
    if (memmap := find_memmap(value)) is None:
        return NotImplemented
    if value is not memmap:
        return load_view, (memmap, type(value), address_of(value) - address_of(memmap), value.dtype, value.shape,
                           value.strides)
    assert pickling.named
    pickling.named[2].append(memmap)
    return load_memmap, (find_link(memmap), type(memmap), memmap.filename, memmap.offset, memmap.dtype, memmap.shape,
                         'C' if memmap.flags.c_contiguous else 'F')


# ---- read-only ----

def sample_of(array: Any) -> int:
    plain = array.view(sys.modules['numpy'].ndarray)
    plain = plain.view(f'V{plain.itemsize}')  # which keeps the padding of structures
    return checksum_of([plain.flat[[(plain.size - 1) * at // (SAMPLES - 1) for at in range(SAMPLES)]].tobytes()])


class Mapped(NamedTuple):
    """An array that a call gets as a file, in its state at that time. It keeps the file open."""
    array: Any
    file: File
    sample: int


def has_changed(file: File) -> bool:
    """Return whether the submitter's file was changed in place."""
    with contextlib.suppress(OSError):
        now = os.stat(file.path if file.descriptor == NONE else file.descriptor)
        return now.st_ino == file.inode and (now.st_size, now.st_mtime_ns) != (file.size, file.mtime_ns)
    return False


def find_change(own: Iterable[Mapped], common: Iterable[Mapped], warn: Callable[[str], None]) -> Optional[OSError]:
    """A call has ended. Return an error if one of its own arrays was overwritten since it was submitted. Other parts of
    the file may change, but only a sample of the array is known, so that causes a warning. So does a change of an array
    that all calls have, since this call may not use it."""
    for array, file, sample in [one for one in own if has_changed(one.file)]:
        text = f'{file.path} was changed before a call that got a read-only memmap of it had finished'
        advice = 'wait for the call before you write to the file, or pass a copy, as from numpy.array(memmap)'
        if is_closed(array) or getattr(find_memmap(array, ('r',)), 'base').size() < file.size or \
                sample_of(array) != sample:
            return OSError(f'{text}: {advice}')
        warn(f'{text}, so the call may have read the new content: {advice}')
    for _, file, _ in [one for one in common if has_changed(one.file) and all(one is not other for other in own)]:
        warn(f'{file.path} was changed, and workers have a read-only memmap of it from initargs or inherit, so calls '
             'may read the new content: pass a copy, as from numpy.array(memmap)')
    return None


def is_closed(array: Any) -> bool:
    return getattr(find_memmap(array, ('r',)), 'base').closed


def describe_file(memmap: Any) -> Optional[File]:
    """Return None if the file has no name."""
    if file := received.get(memmap.base):
        return file
    with contextlib.suppress(OSError, StopIteration):
        if (mapping := memmap.base) not in names:
            if len(descriptors) < DESCRIPTORS_MAX and not is_worker:
                find_link(memmap)
            descriptor = open_mapped_file(memmap)
            names[mapping] = os.readlink(f'/proc/self/fd/{descriptor}'), os.fstat(descriptor).st_ino
            os.close(descriptor)
        path, inode = names[mapping]
        if (status := os.stat(path)).st_ino == inode:
            return File(path.removeprefix(root), OF_WORKER if is_worker else descriptors.get(mapping, NONE), inode,
                        status.st_size, status.st_mtime_ns)
    return None


def is_same(file: File, status: os.stat_result) -> bool:
    """The submitter notices changes of its own file. Remote hosts have other inodes, and a commit changes the time of a
    file that a worker has written."""
    if file.descriptor == OF_WORKER:
        return status.st_size == file.size
    return bool(submitter) and status.st_ino == file.inode or \
        (status.st_size, status.st_mtime_ns) == (file.size, file.mtime_ns)


def open_whole(file: File) -> Any:
    import numpy
    why = 'it has changed'
    for path in [f'{submitter}/fd/{file.descriptor}'] * bool(submitter and file.descriptor >= 0) + [root + file.path]:
        try:
            if is_same(file, os.stat(path)):
                whole: Any = numpy.memmap(path, 'u1', 'r', shape=file.size)
                received[whole.base] = file
                return whole
        except (OSError, ValueError) as error:
            why = getattr(error, 'strerror', None) or str(error)
    raise UnmappedError(f'the call cannot read the memmap of {file.path}: {why}; keep the file until the call has '
                        'finished, or pass a copy, as from numpy.array(memmap)')


def load_input(file: File, layout: tuple[Any, ...], attributes: dict[str, Any], sample: int) -> Any:
    global n_loaded
    n_loaded += 1
    if (whole := opened.get(file)) is None:
        whole = opened[file] = open_whole(file)
    view = load_view(whole, *layout)
    for name, value in attributes.items():
        setattr(view, name, value)
    if file.descriptor == OF_WORKER and sample != sample_of(view):
        raise UnmappedError(f'{file.path} was changed after a subtask had got a read-only memmap of it: wait for the '
                            'subtask before you write to the file, or pass a copy, as from numpy.array(memmap)')
    return view.copy('K') if copies and not pickling.is_shared else view


def reduce_input(value: Any) -> Any:
    """A reducer_override of a pickler."""
    if not isinstance(value, getattr(sys.modules.get('numpy'), 'ndarray', ())) or value.nbytes < INPUT_MIN or \
            pickling.is_key or (memmap := find_memmap(value, ('r',))) is None or not (file := describe_file(memmap)):
        return NotImplemented
    assert pickling.named
    sample = sample_of(value)
    pickling.named[3].append(Mapped(value, file, sample))
    offset = memmap.offset + address_of(value) - address_of(memmap)
    attributes = {name: getattr(value, name) for name in ('filename', 'offset') if hasattr(value, '_mmap')}
    return load_input, (file, (type(value), offset, value.dtype, value.shape, value.strides), attributes, sample)


def reduce_any(value: Any) -> Any:
    reduced = reduce_input(value)
    return reduce_output(value) if reduced is NotImplemented else reduced
