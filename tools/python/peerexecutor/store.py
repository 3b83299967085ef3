"""A worker's side of its host's store, in which large results stay (src/commands/worker/store.c)."""

import contextlib
import fcntl
import importlib
import os
from typing import Any, BinaryIO, Optional, Sequence

from . import spool
from .messages import REFERENCE, STORE_FD, STORE_VARIABLE, Input, Raised, Stored, name_of, with_trace
from .pickles import Part, loads

FREE_MIN = 256 << 20  # bytes that values leave free on their file system
REUSED_MAX = 256 << 20
M_TRIM_THRESHOLD, M_MMAP_THRESHOLD = -1, -3
reused_max = 32 << 20


def attach() -> None:
    """Programs that calls start get neither the descriptor nor its variable."""
    with contextlib.suppress(OSError):
        if os.environ.pop(STORE_VARIABLE, None):
            os.set_inheritable(STORE_FD, False)
            spool.has_store = True


def is_spool() -> bool:
    """Return whether the store is the submitter's own directory, whose values cannot be lost."""
    with contextlib.suppress(OSError):
        return os.path.samestat(os.fstat(STORE_FD), os.stat(spool.FOLDER))
    return False


def create(name: str) -> int:
    """Open the spare file under this name if nothing else uses it, since its pages exist already; or else a new one."""
    with contextlib.suppress(OSError):
        os.rename('spare', name, src_dir_fd=STORE_FD, dst_dir_fd=STORE_FD)
        fd = os.open(name, os.O_RDWR, dir_fd=STORE_FD)
        with contextlib.suppress(OSError):
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(fd, fcntl.LOCK_UN)
            if os.fstat(fd).st_nlink == 1:
                return fd
        os.close(fd)
        os.unlink(name, dir_fd=STORE_FD)
    return os.open(name, os.O_RDWR | os.O_CREAT | os.O_EXCL, 0o600, dir_fd=STORE_FD)


def reuse_memory(size: int) -> None:
    """A stored result is freed at once, and the next call probably needs as much. glibc adapts to that, but only up to
    32 MiB, and maps new pages for each larger block."""
    global reused_max
    if reused_max < size <= REUSED_MAX:
        reused_max = size
        with contextlib.suppress(ImportError, OSError, AttributeError):
            mallopt = importlib.import_module('ctypes').CDLL(None).mallopt
            if mallopt(M_MMAP_THRESHOLD, size + (1 << 20)):
                mallopt(M_TRIM_THRESHOLD, 2 * size + (2 << 20))


def has_room(size: int) -> bool:
    with contextlib.suppress(OSError):
        return spool.has_store and (disk := os.fstatvfs(STORE_FD)).f_bavail * disk.f_frsize >= size + FREE_MIN
    return False


def keep(parts: Sequence[Part], size: int) -> Optional[bytes]:
    """Write a value, and return the reference that the host completes. None = there is no room."""
    if not has_room(size):
        return None
    reference = REFERENCE.pack(0, int.from_bytes(os.urandom(8), 'big') | 1)
    try:
        with open(create(name_of(reference)), 'wb') as file:
            file.writelines(parts)
            file.truncate()
        reuse_memory(size)
        return reference
    except OSError:
        with contextlib.suppress(OSError):
            os.unlink(name_of(reference), dir_fd=STORE_FD)
        return None


def is_missing(value: Input) -> bool:
    return isinstance(value, Stored) and value.is_in_store and not (
        spool.has_store and os.access(value.name, os.F_OK, dir_fd=STORE_FD))


def open_input(value: Input) -> BinaryIO:
    assert isinstance(value, Stored)
    return spool.open_stored(value.name) if value.is_in_store else spool.open_file(value.name)


def view(value: Input) -> memoryview:
    return spool.view_of(open_input(value))


def load(value: Input) -> Any:
    """Return a copy of the value, or of the exception. Pages of stored arrays are copied only when they are written."""
    if isinstance(value, bytes):
        return loads(memoryview(bytearray(value)))
    if isinstance(value, Raised):
        return with_trace(load(value.pickle), value.trace)
    return loads(view(value))
