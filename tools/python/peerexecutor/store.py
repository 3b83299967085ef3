"""A worker's side of its host's store, in which large results stay (src/commands/worker/store.c)."""

import contextlib
import fcntl
import mmap
import os
from typing import Any, Optional

from .messages import REFERENCE, STORE_FD, STORE_VARIABLE, Input, Raised, Stored, name_of, with_trace
from .pickles import Pickled, loads
from .spool import load_copy

FREE_MIN = 256 << 20  # bytes that values leave free on their file system
exists = False


def attach() -> None:
    """Programs that calls start get neither the descriptor nor its variable."""
    global exists
    with contextlib.suppress(OSError):
        if os.environ.pop(STORE_VARIABLE, None):
            os.set_inheritable(STORE_FD, False)
            exists = True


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


def keep(result: Pickled) -> Optional[bytes]:
    """Write a value, and return the reference that the host completes. None = there is no room."""
    if not exists:
        return None
    reference = REFERENCE.pack(0, int.from_bytes(os.urandom(8), 'big') | 1)
    try:
        disk = os.fstatvfs(STORE_FD)
        if disk.f_bavail * disk.f_frsize < result.size + FREE_MIN:
            return None
        with open(create(name_of(reference)), 'wb') as file:
            file.writelines(result.parts)
            file.truncate()
        return reference
    except OSError:
        with contextlib.suppress(OSError):
            os.unlink(name_of(reference), dir_fd=STORE_FD)
        return None


def is_missing(value: Input) -> bool:
    return isinstance(value, Stored) and value.is_in_store and not (
        exists and os.access(value.name, os.F_OK, dir_fd=STORE_FD))


def load(value: Input) -> Any:
    """Return a copy of the value, or of the exception. Pages of stored arrays are copied only when they are written."""
    if isinstance(value, bytes):
        return loads(memoryview(bytearray(value)))
    if isinstance(value, Raised):
        return with_trace(load(value.pickle), value.trace)
    if not value.is_in_store:
        return load_copy(value.name)
    with open(os.open(value.name, os.O_RDONLY, dir_fd=STORE_FD), 'rb', 0) as file:
        with contextlib.suppress(OSError):  # without locks, no file is reused
            fcntl.flock(file, fcntl.LOCK_SH)  # which lasts as long as the mapping
        return loads(memoryview(mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_COPY)))
