"""Passes writable NumPy memmaps by reference, as joblib's process backends do, so that calls can fill them.

Only processes of one host can share pages, so such a call runs on the submitting host. Its worker opens the file
through a descriptor of the script, which also works if the file has been renamed or has no name."""

import contextlib
import mmap
import os
import sys
import weakref
from typing import Any, Optional

from .pickles import pickling

descriptors: 'weakref.WeakKeyDictionary[mmap.mmap, int]' = weakref.WeakKeyDictionary()


def address_of(array: Any) -> int:
    return array.__array_interface__['data'][0]


def find_memmap(value: Any) -> Optional[Any]:
    """Return the memmap whose file a write to this value changes. Subclasses with state of their own are copied."""
    numpy: Any = sys.modules.get('numpy')
    if not isinstance(value, getattr(numpy, 'ndarray', ())) or not value.flags.writeable or not value.size or \
            value.dtype.hasobject or type(value).__reduce__ is not numpy.ndarray.__reduce__:
        return None
    while (base := value.obj if isinstance(value, memoryview) else getattr(value, 'base', None)) is not None:
        if isinstance(base, mmap.mmap):
            return value if isinstance(value, numpy.memmap) and value.mode in ('r+', 'w+') else None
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


def reduce(value: Any) -> Any:
    """A reducer_override of a pickler. All views of a memmap in one pickle share one mapping in the worker."""
    if (memmap := find_memmap(value)) is None:
        return NotImplemented
    if value is not memmap:
        return load_view, (memmap, type(value), address_of(value) - address_of(memmap), value.dtype, value.shape,
                           value.strides)
    if (mapping := memmap.base) not in descriptors:
        descriptor = descriptors[mapping] = open_mapped_file(memmap)
        weakref.finalize(mapping, os.close, descriptor).atexit = False
    assert pickling.named
    pickling.named[2].append(memmap)
    return load_memmap, (f'/proc/{os.readlink("/proc/self")}/fd/{descriptors[mapping]}', type(memmap), memmap.filename,
                         memmap.offset, memmap.dtype, memmap.shape, 'C' if memmap.flags.c_contiguous else 'F')
