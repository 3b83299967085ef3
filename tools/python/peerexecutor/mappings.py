"""Maps files without keeping a descriptor for each, so that a call can hold more values than `ulimit -n` allows.

Before Python 3.13, every mmap object keeps one. A few such objects are harmless, and spare most workers the import of
ctypes."""

import functools
import mmap
import os
import sys
import weakref
from typing import Any

TRACKED_MAX = 32
tracked: 'weakref.WeakSet[mmap.mmap]' = weakref.WeakSet()  # the mappings that have a descriptor


@functools.lru_cache(None)
def load_libc() -> Any:
    """Return None if this Python has no ctypes."""
    try:
        import ctypes
    except ImportError:
        return None
    libc = ctypes.CDLL(None, use_errno=True)
    libc.mmap.restype = ctypes.c_ssize_t
    libc.mmap.argtypes = ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long
    libc.munmap.argtypes = ctypes.c_ssize_t, ctypes.c_size_t
    return libc


def map_directly(libc: Any, fd: int, size: int, access: int) -> memoryview:
    ctypes, is_copy = sys.modules['ctypes'], access == mmap.ACCESS_COPY
    address = libc.mmap(None, size, mmap.PROT_READ | mmap.PROT_WRITE * is_copy,
                        mmap.MAP_PRIVATE if is_copy else mmap.MAP_SHARED, fd, 0)
    if address == -1:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    pages = (ctypes.c_ubyte * size).from_address(address)
    weakref.finalize(pages, libc.munmap, address, size).atexit = False
    view = memoryview(pages).cast('B')
    return view if is_copy else view.toreadonly()


def map_whole(fd: int, size: int, access: int) -> memoryview:
    """`access` is mmap.ACCESS_READ or mmap.ACCESS_COPY. The file is unmapped with the last view of it."""
    if sys.version_info >= (3, 13):
        return memoryview(mmap.mmap(fd, size, access=access, trackfd=False))
    if len(tracked) >= TRACKED_MAX and (libc := load_libc()):
        return map_directly(libc, fd, size, access)
    tracked.add(mapping := mmap.mmap(fd, size, access=access))
    return memoryview(mapping)
