"""Passes NumPy memmaps by reference.

A large read-only memmap is passed as a file, of which each host reads only what its calls touch. That is a private
copy if one is affordable (copies.py), and otherwise the original. A writable memmap is passed by reference only for
joblib, whose process backends do so too. Only processes of one host can share pages, so such a call runs on the
submitting host.

A worker on that host opens an original through a descriptor of the script, which also works if the file has been
renamed or has no name."""

import contextlib
import gc
import mmap
import os
import pickle
import sys
import weakref
from typing import Any, Callable, Iterable, NamedTuple, Optional

from .blobs import Reduced
from .messages import ALL_WRITABLE, READ_ONLY
from .pickles import checksum_of, pickling
from .spool import SPOOLED_MAX, open_file, view_of

INPUT_MIN = 4 << 20  # bytes of a read-only memmap; a smaller one is copied
SAMPLES = 16
SPARSE = 16  # a view with less than this part of the bytes that it spans is sent as its items
DESCRIPTORS_MAX = 32  # for read-only memmaps; the files of further ones are opened by their paths
descriptors: 'weakref.WeakKeyDictionary[mmap.mmap, int]' = weakref.WeakKeyDictionary()
names: 'weakref.WeakKeyDictionary[mmap.mmap, tuple[str, int]]' = weakref.WeakKeyDictionary()  # the path and the inode
# In a worker:
received: 'weakref.WeakKeyDictionary[mmap.mmap, File]' = weakref.WeakKeyDictionary()
copy_names: 'weakref.WeakKeyDictionary[mmap.mmap, str]' = weakref.WeakKeyDictionary()
opened: 'weakref.WeakValueDictionary[object, Any]' = weakref.WeakValueDictionary()  # whole memmaps, by File or name
is_worker = False
submitter = ''  # its directory in /proc; empty on another host
root = ''  # stands for / in copy mode
writable = READ_ONLY  # for the call that is being loaded
n_loaded = 0
n_kept = 0  # private copies that were open after the last garbage collection
NONE, OF_WORKER = -1, -2


class UnmappedError(OSError):
    """The worker does not find the file of a memmap as the submitter has it."""


class File(NamedTuple):
    path: str
    descriptor: int  # of the submitter; NONE, or OF_WORKER if a worker has opened the file
    inode: int
    size: int
    mtime_ns: int


class Span(NamedTuple):
    """The bytes of a file from the first to the last item of an array."""
    path: str
    mapping: mmap.mmap
    start: int  # of the mapping, in the file
    begin: int
    end: int


Source = tuple[Any, int]  # what unpickles as preserved bytes of a file, and the offset of the first one
Preserve = Callable[[Span], Optional[Source]]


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
    array: Any  # None = its content is preserved, and the call only gets the name of the file
    file: File
    sample: int


def has_changed(file: File) -> bool:
    """Return whether the submitter's file was changed in place."""
    with contextlib.suppress(OSError):
        now = os.stat(file.path if file.descriptor == NONE else file.descriptor)
        return now.st_ino == file.inode and (now.st_size, now.st_mtime_ns) != (file.size, file.mtime_ns)
    return False


def is_stale(one: Mapped) -> bool:
    """Time stamps miss some writes, as those within one tick of their clock."""
    return one.array is not None and (has_changed(one.file) or not is_closed(one.array) and
                                      fits_file(one.array) and sample_of(one.array) != one.sample)


def fits_file(array: Any) -> bool:
    """Reading a mapping beyond the end of its file would kill this process."""
    memmap: Any = find_memmap(array, ('r',))
    return memmap.base.size() >= memmap.offset + memmap.nbytes


def find_change(own: Iterable[Mapped], common: Iterable[Mapped], warn: Callable[[str], None]) -> Optional[OSError]:
    """A call has ended. Return an error if one of its own arrays was overwritten since it was submitted. Other parts of
    the file may change, but only a sample of the array is known, so that causes a warning. So does a change of an array
    that all calls have, since this call may not use it."""
    for array, file, sample in [one for one in own if is_stale(one)]:
        text = f'{file.path} was changed before a call that got a read-only memmap of it had finished'
        advice = 'the array was too large for a private copy, so wait for the call before you write to the file, or ' \
            'remove the file and write a new one'
        if is_closed(array) or not fits_file(array) or sample_of(array) != sample:
            return OSError(f'{text}: {advice}')
        warn(f'{text}, so the call may have read the new content: {advice}')
    for _, file, _ in [one for one in common if is_stale(one) and all(one is not other for other in own)]:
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


def load_shared_memmap(name: str) -> Any:
    """Map a private copy."""
    import numpy
    if (whole := opened.get(name)) is None:
        try:
            with open_file(name) as file:
                opened[name] = whole = numpy.memmap(file, 'u1', 'r')
        except OSError as error:
            raise UnmappedError(f'the call cannot read the copy of a memmap: {error}') from None
        copy_names[getattr(whole, 'base')] = name
    return whole


def list_open_copies() -> list[str]:
    """The submitter keeps these for a remote worker, so they must not pile up in reference cycles."""
    global n_kept
    if len(copy_names) > n_kept + 1:
        gc.collect()
        n_kept = len(copy_names)
    return list(copy_names.values())


def refer_to_copy(name: str) -> Reduced:
    return Reduced(load_shared_memmap, name)


def load_preserved(source: Any, layout: tuple[Any, ...], attributes: dict[str, Any]) -> Any:
    """`source` is a private copy or a buffer. An array that may be written to copies only the pages that are."""
    import numpy
    global n_loaded
    n_loaded += 1
    is_writable = writable != READ_ONLY and not pickling.is_shared
    if not isinstance(source, numpy.memmap):
        source = numpy.frombuffer(bytearray(source) if is_writable else source, 'u1')
    elif is_writable:
        mapping: Any = source.base
        source = numpy.frombuffer(view_of(open_file(copy_names[mapping])), 'u1')
        weakref.finalize(source, id, mapping).atexit = False  # which keeps it in `copy_names`
    return load_named(source, layout, attributes)


def load_named(whole: Any, layout: tuple[Any, ...], attributes: dict[str, Any]) -> Any:
    view = load_view(whole, *layout)
    for name, value in attributes.items():
        setattr(view, name, value)
    if attributes and view._mmap is None:  # or else its slices would be plain arrays
        view._mmap = whole
    return view


def load_input(file: File, layout: tuple[Any, ...], attributes: dict[str, Any], sample: int) -> Any:
    global n_loaded
    n_loaded += 1
    if (whole := opened.get(file)) is None:
        whole = opened[file] = open_whole(file)
    view = load_named(whole, layout, attributes)
    if file.descriptor == OF_WORKER and sample != sample_of(view):
        raise UnmappedError(f'{file.path} was changed after a subtask had got a read-only memmap of it that was too '
                            'large to copy: wait for the subtask before you write to the file')
    return view.copy('K') if writable == ALL_WRITABLE and not pickling.is_shared else view


def find_span(array: Any, offset: int, memmap: Any, path: str) -> Span:
    """`offset` is that of the array's first item."""
    reaches = [(n - 1) * stride for n, stride in zip(array.shape, array.strides)]
    return Span(path, memmap.base, memmap.offset - memmap.offset % mmap.ALLOCATIONGRANULARITY,
                offset + sum(min(reach, 0) for reach in reaches),
                offset + sum(max(reach, 0) for reach in reaches) + array.itemsize)


def as_buffer(span: Span) -> Optional[Source]:
    """Preserve the bytes like those of any other array."""
    if span.mapping in received or span.end - span.begin > SPOOLED_MAX:
        return None
    return pickle.PickleBuffer(memoryview(span.mapping)[span.begin - span.start:span.end - span.start]), span.begin


def reduce_input(preserve: Preserve, value: Any) -> Any:
    """A reducer_override of a pickler."""
    if value.nbytes < INPUT_MIN or pickling.is_key or (memmap := find_memmap(value, ('r',))) is None:
        return NotImplemented
    offset = memmap.offset + address_of(value) - address_of(memmap)
    attributes = {name: getattr(value, name) for name in ('filename', 'offset', 'mode') if hasattr(value, '_mmap')}

    def layout(start: int) -> tuple[Any, ...]:
        return type(value), offset - start, value.dtype, value.shape, value.strides
    if name := copy_names.get(memmap.base):  # a subtask has only the files of its parent
        return (load_preserved, (refer_to_copy(name), layout(0), attributes)) if name in pickling.files else \
            NotImplemented
    if not (file := describe_file(memmap)):
        return NotImplemented
    assert pickling.named
    span = find_span(value, offset, memmap, root + file.path)
    if value.nbytes <= min((span.end - span.begin) // SPARSE, SPOOLED_MAX):
        reduced = value.tobytes(), (*layout(offset)[:-1], None), attributes
    elif source := preserve(span):
        reduced = source[0], layout(source[1]), attributes
    else:
        pickling.named[3].append(mapped := Mapped(value, file, sample_of(value)))
        return load_input, (file, layout(0), attributes, mapped.sample)
    pickling.named[3].append(Mapped(None, file, 0))
    return load_preserved, reduced


def reduce_any(preserve: Preserve, value: Any) -> Any:
    reduced = reduce_input(preserve, value)
    return reduce_output(value) if reduced is NotImplemented else reduced
