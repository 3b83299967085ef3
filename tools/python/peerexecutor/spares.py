"""Reuses the large files of a spool directory. Overwriting a file costs a quarter of what new pages cost."""

import collections
import contextlib
import fcntl
import os
import signal
import time
from typing import BinaryIO, Callable, NamedTuple

SPARES_MAX = 256 << 20  # bytes of all spare files
SPARE_S = 5             # after which a spare file is removed


class Spare(NamedTuple):
    path: str
    size: int
    expires_at: float


def is_private(path: str) -> bool:
    """Return whether the file has no other name, descriptor or mapping in any process. Linux grants a write lease only
    then. It signals the holder if the file is opened meanwhile, and SIGURG is ignored by default."""
    with contextlib.suppress(OSError), open(path, 'rb', 0) as file:
        fcntl.fcntl(file, fcntl.F_SETSIG, signal.SIGURG)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_WRLCK)
        fcntl.fcntl(file, fcntl.F_SETLEASE, fcntl.F_UNLCK)
        return os.fstat(file.fileno()).st_nlink == 1
    return False


class Spares:
    """Finalizers call add () on any thread, so there is no lock: whoever removes an entry from `files` owns its file.

    on_add    is called after each addition, and has expire () called SPARE_S later"""

    def __init__(self, size_max: int) -> None:
        self.size_max, self.pid = size_max, os.getpid()
        self.files: collections.deque[Spare] = collections.deque()  # the oldest one first
        self.on_add: Callable[[], None] = lambda: None

    def claim(self, spare: Spare) -> bool:
        with contextlib.suppress(ValueError, IndexError):
            self.files.remove(spare)
            return True
        return False

    def add(self, path: str, size: int) -> None:
        """Take over a file that is no longer needed. A child of fork () leaves it alone."""
        with contextlib.suppress(OSError):
            if os.getpid() == self.pid and size > self.size_max:
                os.remove(path)
            elif os.getpid() == self.pid:
                os.rename(path, f'{path}.spare')
                self.files.append(Spare(f'{path}.spare', size, time.monotonic() + SPARE_S))
                self.trim(self.size_max)
                self.on_add()

    def trim(self, size_max: int) -> None:
        """Remove the files that have expired, and the oldest ones beyond so many bytes."""
        now = time.monotonic()
        for spare in reversed(self.files.copy()):
            size_max -= spare.size
            if (size_max < 0 or spare.expires_at <= now) and self.claim(spare):
                with contextlib.suppress(OSError):
                    os.remove(spare.path)

    def expire(self) -> None:
        self.trim(self.size_max)

    def create(self, path: str, size: int) -> BinaryIO:
        """Open a file for about `size` bytes. The caller truncates it after writing."""
        for spare in self.files.copy():
            if size / 2 <= spare.size <= 2 * size and is_private(spare.path) and self.claim(spare):
                os.rename(spare.path, path)
                return open(path, 'r+b')
        return open(path, 'xb')
