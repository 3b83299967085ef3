"""The files that a request has used, as `peer-run` reports them (DRIVER_FILES in docs/reference/driver.md)."""

import os
import stat
from typing import Iterator, NamedTuple, Optional

from .protocol import ACCESS, APPENDED, CREATED, FILES_HEAD, IS_HERE, IS_OBSERVED, LISTED, READ

FOOTPRINT_MAX = 4 << 20  # bytes of entries, beyond which the files of a task tree count as unknown


class Access(NamedTuple):
    kind: int
    mode: int  # 0 = the name was missing
    inode: int
    size: int
    mtime_ns: int
    ctime_ns: int
    path: bytes

    def has_new_content(self, now: Optional[os.stat_result]) -> bool:
        return not now or (now.st_ino, now.st_size, now.st_mtime_ns) != (self.inode, self.size, self.mtime_ns)

    def has_changed(self, now: Optional[os.stat_result]) -> bool:
        """A directory that was not listed only has to exist."""
        if not now or not self.mode:
            return bool(now) != bool(self.mode)
        if stat.S_ISDIR(self.mode):
            return not stat.S_ISDIR(now.st_mode)
        return self.has_new_content(now) or now.st_ctime_ns != self.ctime_ns


def look_up(path: bytes) -> Optional[os.stat_result]:
    try:
        return os.lstat(path)
    except OSError:
        return None


class Accesses:
    """The message is parsed on demand, since it takes less memory than its entries."""
    __slots__ = 'body', 'is_observed', 'is_here'

    def __init__(self, body: bytes) -> None:
        flags, = FILES_HEAD.unpack_from(body)
        self.body, self.is_observed, self.is_here = body, bool(flags & IS_OBSERVED), bool(flags & IS_HERE)

    def __iter__(self) -> Iterator[Access]:
        at = FILES_HEAD.size
        while at < len(self.body):
            end = self.body.index(0, at + ACCESS.size)
            yield Access._make((*ACCESS.unpack_from(self.body, at), self.body[at + ACCESS.size:end]))
            at = end + 1

    def list_inputs(self, spool: str) -> list[Access]:
        """Leave out the executor's own files, bytecode, and the directories that the request has created."""
        created = {access.path for access in self if access.kind == CREATED}
        own = os.fsencode(spool)
        return [access for access in self if access.path not in created and b'/__pycache__' not in access.path and
                not access.path.startswith(own)]

    def find_appended(self, spool: str) -> str:
        """Return a file to which the request has appended; empty = there is none."""
        own = os.fsencode(spool)
        return next((os.fsdecode(access.path) for access in self
                     if access.kind == APPENDED and not access.path.startswith(own)), '')

    def find_overwritten(self, spool: str) -> str:
        """Return a file that the request has read, and that has other content now; empty = there is none."""
        return next((os.fsdecode(access.path) for access in self.list_inputs(spool)
                     if access.kind == READ and access.has_new_content(look_up(access.path))), '')

    def find_changed(self, spool: str) -> str:
        """Like find_overwritten (), but also for names that the request has only looked up or listed."""
        inputs = self.list_inputs(spool)
        listed = {access.path for access in inputs if access.kind == LISTED}
        for access in inputs:
            now = look_up(access.path)
            if access.kind != LISTED and (access.has_changed(now) or access.path in listed and access.mode and
                                          access.has_new_content(now)):
                return os.fsdecode(access.path)
        return ''

    def find_newer(self, spool: str, since_ns: int, kinds: tuple[int, ...] = (READ,)) -> str:
        """Return a file that the request has read or otherwise used, and that was changed after this time."""
        return next((os.fsdecode(access.path) for access in self.list_inputs(spool)
                     if access.kind in kinds and stat.S_ISREG(access.mode) and access.ctime_ns > since_ns), '')


UNOBSERVED = Accesses(bytes(FILES_HEAD.size))


class Footprint:
    """The accesses of all requests of a call and of its subtasks, at every depth."""

    def __init__(self, spool: str) -> None:
        self.spool, self.entries, self.size = spool, set[bytes](), 0
        self.appended = ''
        self.is_observed = True
        self.n_open = 0  # subtasks that may still use files

    def add(self, accesses: Accesses) -> None:
        self.is_observed &= accesses.is_observed and self.size < FOOTPRINT_MAX
        if (entries := accesses.body[FILES_HEAD.size:]) and entries not in self.entries:
            self.appended = self.appended or accesses.find_appended(self.spool)
            if self.is_observed:
                self.entries.add(entries)
                self.size += len(entries)

    def end_subtask(self, inner: Optional['Footprint']) -> None:
        """`inner` is that of a subtask with subtasks of its own."""
        self.n_open -= 1
        if inner:
            self.appended = self.appended or inner.appended
            self.add(inner.join())

    def join(self, is_here: bool = False) -> Accesses:
        is_known = self.is_observed and not self.n_open
        head = FILES_HEAD.pack(IS_OBSERVED * is_known | IS_HERE * is_here)
        return Accesses(b''.join([head, *self.entries]) if is_known else head)
