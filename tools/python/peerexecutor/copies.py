"""Private copies of what read-only memmaps show at submission, so that the script can reuse their files.

A copy is a file in the spool directory that never changes. Workers map it, so a remote host still fetches only what its
calls read. Calls share a copy for as long as its bytes equal those of the memmap."""

import contextlib
import fcntl
import functools
import mmap
import os
import pathlib
import shutil
import subprocess
import threading
import time
import weakref
from typing import Any, Callable, Iterator, Optional

from .blobs import has_parts
from .memmaps import Source, Span, refer_to_copy
from .pickles import ALIGNMENT, Pickled, pickling
from .spool import Shared, Spool

COPY_MAX = 2 << 30  # bytes, which take about two seconds
STEP = 8 << 20      # bytes of a mapping that are resident at a time
TICK_S, COARSE_TICK_S = 0.05, 2.1  # for which two changes of a file may get the same time stamps
F_GET_SEALS = 1034


@functools.lru_cache(None)
def find_memory() -> int:
    """Return the bytes that this host and the cgroups of this process allow. Files in /dev/shm count, too."""
    limits = [os.sysconf('SC_PHYS_PAGES') * mmap.PAGESIZE]
    with contextlib.suppress(OSError), open('/proc/self/cgroup') as lines:
        for own in [pathlib.PurePath(line.strip().split(':', 2)[2]) for line in lines]:
            for group in own, *own.parents:
                for name in f'{group}/memory.max', f'/memory{group}/memory.limit_in_bytes':
                    with contextlib.suppress(OSError, ValueError):
                        limits.append(int(pathlib.Path('/sys/fs/cgroup' + name).read_text()))
    return min(limits)


def read(span: Span) -> Iterator[memoryview]:
    """Opening the file again would release the script's locks, so read its mapping."""
    for at in range(span.begin - span.start, span.end - span.start, STEP):
        yield memoryview(span.mapping)[at:min(at + STEP, span.end - span.start)]
        with contextlib.suppress(OSError):
            span.mapping.madvise(mmap.MADV_DONTNEED, at - at % mmap.PAGESIZE, STEP)


def expose_writes(status: os.stat_result) -> bool:
    """A write through a mapping changes the time stamps only if the page was clean, so clean all pages. Return False if
    that fails, or if the file is in tmpfs, which alone has seals."""
    for fd in map(int, os.listdir('/proc/self/fd')):
        with contextlib.suppress(OSError):
            if os.path.samestat(os.fstat(fd), status):
                os.fdatasync(fd)
                with contextlib.suppress(OSError):
                    fcntl.fcntl(fd, F_GET_SEALS)
                    return False
                return True
    return False


def version_of(status: os.stat_result) -> tuple[int, ...]:
    return status.st_dev, status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns


class Copy(Shared[Any]):
    is_mapped = True
    shows_writes: Optional[bool] = None  # any further write changes the version; None = not tried yet

    def __init__(self, spool: Spool, span: Span, status: os.stat_result) -> None:
        self.begin, self.end, self.version = span.begin, span.end, version_of(status)
        self.start = span.begin - span.begin % ALIGNMENT  # in the original, of the copy's first byte
        self.settles_at = time.monotonic() + (TICK_S if status.st_ctime_ns % 10_000_000 else COARSE_TICK_S)
        self.proven: set[tuple[int, int]] = set()  # spans that are equal for as long as the version is
        self.weight = self.end - self.begin        # bytes that no call accounts for yet
        super().__init__(f'{spool.path}/mapped-{next(spool.numbers)}', Pickled([], self.weight, False, [], []),
                         spool.spares)
        with open(self.path, 'xb') as file:
            file.write(bytes(self.begin - self.start))
            file.writelines(read(span))

    def has(self, span: Span, status: os.stat_result) -> bool:
        """The version of the file is that of this copy. Compare the bytes, unless that proves them equal."""
        if not self.begin <= span.begin < span.end <= self.end:
            return False
        if (span.begin, span.end) in self.proven:
            return True
        if self.shows_writes is None and time.monotonic() > self.settles_at:
            self.shows_writes = expose_writes(status)
        with open(self.path, 'rb') as file:
            file.seek(span.begin - self.start)
            if not all(has_parts(file, [part]) for part in read(span)):
                self.version = ()
                return False
        if self.shows_writes:
            self.proven.add((span.begin, span.end))
        return True


class Copies:
    """`wait` returns when calls have made room for so many bytes, or will not. Any thread may call preserve ()."""

    def __init__(self, spool: Spool, wait: Callable[[int], None]) -> None:
        self.spool, self.wait, self.lock = spool, wait, threading.RLock()
        self.all: weakref.WeakSet[Copy] = weakref.WeakSet()
        self.remover: Optional[subprocess.Popen[bytes]] = None  # acts if this process is killed

    def room(self) -> int:
        return min(find_memory() // 4 - sum(copy.size for copy in self.all),
                   shutil.disk_usage(self.spool.path).free // 2, COPY_MAX)

    def create(self, span: Span, status: os.stat_result, n_copied: int) -> Optional[Copy]:
        """Slices that overlap must not add up to many times the file, so all of the mapping is copied at some point."""
        size, whole = span.end - span.begin, span._replace(begin=span.start, end=span.start + len(span.mapping))
        if size + max(size, n_copied) > len(span.mapping) and len(span.mapping) <= self.room() and \
                whole.end <= status.st_size:
            span = whole
        if size <= COPY_MAX and (size > self.room() or sum(copy.size for copy in self.all) > COPY_MAX):
            self.wait(size)
        if size > self.room():
            return None
        self.remover = self.remover or subprocess.Popen(
            ['/bin/sh', '-c', 'read _; rm -f -- "$0"/mapped-*', self.spool.path], stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, cwd='/', start_new_session=True)
        self.all.add(copy := Copy(self.spool, span, status))
        return copy

    def preserve(self, span: Span) -> Optional[Source]:
        """Return None if a copy is not affordable."""
        with self.lock, contextlib.suppress(OSError):
            status = os.stat(span.path)
            known = [copy for copy in self.all if copy.version == version_of(status)]
            if copy := next((one for one in known if one.has(span, status)), None) or \
                    self.create(span, status, sum(one.size for one in known if one.version)):
                assert pickling.named
                pickling.named[0].append(copy)
                return refer_to_copy(copy.name), copy.start
        return None

    def close(self) -> None:
        if remover := self.remover:
            with remover:
                remover.kill()
