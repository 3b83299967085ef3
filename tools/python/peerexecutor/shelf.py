"""Keeps the large arguments of a call's subtasks in the store of its host: see blobs.Shelf."""

import collections
import contextlib
import os
import threading
from typing import BinaryIO, Optional, Sequence

from . import store
from .blobs import Blobs, chunks_of
from .messages import STORE_FD, SUBTASK_LARGE, Input, Stored, name_of
from .pickles import Part
from .spool import LARGE

OWN = '.own'  # ends the worker's link to a blob, whose file the host renames when it publishes it


def unlink(name: str) -> None:
    with contextlib.suppress(OSError):
        os.unlink(name, dir_fd=STORE_FD)


class Blob:
    def __init__(self, number: int, digest: int, file: Input) -> None:
        self.number, self.digest, self.file = number, digest, file  # see Subtask


class StoreShelf:
    """A subtask is split and added under `lock`. settle (), report () and close () need the server's lock."""
    least = sure = SUBTASK_LARGE

    def __init__(self, received: list[Input]) -> None:
        self.lock = threading.RLock()
        self.received = [Blob(number, number, file) for number, file in enumerate(received)]
        self.n_blobs = len(received)
        self.may_store, self.is_crowded = True, False
        self.links: dict[int, str] = {}  # by the number of a blob that further subtasks may use
        self.written: list[bytes] = []   # references of new blobs, since the last subtask
        self.forgotten: list[int] = []
        self.unsent: collections.deque[tuple[int, list[bytes], list[int]]] = collections.deque()  # both, by subtask

    def make_cache(self) -> Blobs[Blob]:
        """A blob that the call has received is passed on by its name."""
        cache = Blobs(self)
        for blob in self.received:
            with contextlib.suppress(OSError):
                cache.adopt(blob, store.view(blob.file))
        return cache

    def write(self, parts: Sequence[Part], size: int) -> Optional[Blob]:
        if size < LARGE and self.is_crowded or not self.may_store or not (reference := store.keep(parts, size)):
            return None
        name = name_of(reference)
        with contextlib.suppress(OSError):  # then it is not reused
            os.link(name, name + OWN, src_dir_fd=STORE_FD, dst_dir_fd=STORE_FD)
        self.links[self.n_blobs] = name + OWN
        self.written.append(reference)
        self.n_blobs += 1
        return Blob(self.n_blobs - 1, hash(tuple(hash(bytes(chunk)) for chunk in chunks_of(parts))),
                    Stored(name + OWN, True))

    def open(self, blob: Blob) -> BinaryIO:
        return store.open_input(blob.file)

    def reuse(self, blob: Blob) -> None:
        pass

    def forget(self, blob: Blob) -> None:
        if link := self.links.pop(blob.number, None):
            unlink(link)
            self.forgotten.append(blob.number)

    def room(self) -> int:
        return 1 << 30

    def settle(self, index: int) -> None:
        """The changes so far are reported with this subtask."""
        if self.written or self.forgotten:
            self.unsent.append((index, self.written, self.forgotten))
            self.written, self.forgotten = [], []

    def report(self, n_sent: int) -> tuple[list[bytes], list[int]]:
        """Return the blobs to publish and those to forget, once so many subtasks are sent."""
        published, forgotten = [], []
        while self.unsent and self.unsent[0][0] < n_sent:
            _, written, numbers = self.unsent.popleft()
            published += written
            forgotten += numbers
        return published, forgotten

    def close(self) -> None:
        for name in [*self.links.values(), *map(name_of, self.written + self.report(1 << 62)[0])]:
            unlink(name)
        self.links.clear()
