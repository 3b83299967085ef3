"""Takes the large parts out of a call's pickle. Each becomes a blob: a file that is an input of the call.

Calls share a blob if its bytes are equal. A sample finds the candidates and a full comparison confirms one, so an
object that was changed in place gets a new blob. There is no I/O here besides that comparison: see Shelf."""

import collections
import contextlib
import heapq
import io
import pickle
import threading
import weakref
from typing import Any, BinaryIO, Callable, Generic, Iterable, Iterator, Optional, Protocol, Sequence, TypeVar

from .pickles import Part, Pickled, dump, loads, pickling
from .trust import Trust

B = TypeVar('B')
BLOBS_MAX = 64           # of one call, besides two for the remaining parts
FRAME_MAX = 1 << 18      # bytes; a larger part of the pickle's stream is the contents of one object
SAMPLES, WAYS = 512, 4   # bytes of a sample; blobs with one sample
CHUNK = 1 << 16
HALF_MIN = 16 << 20      # bytes that a second thread compares
FRESH_MAX = 256 << 20    # bytes of blobs that are kept after one use, besides those of the last call
ENTRIES_MAX = 1024
Key = tuple[int, bytes, int]  # the size, the sample, the way


class Shelf(Protocol[B]):
    """Where blobs are stored."""
    least: int  # bytes of a part that is worth a blob if it is repeated
    sure: int   # the same, at its first use

    def write(self, parts: Sequence[Part], size: int) -> Optional[B]:
        """None = the parts stay in the pickle."""

    def open(self, blob: B) -> BinaryIO: ...

    def reuse(self, blob: B) -> None: ...

    def forget(self, blob: B) -> None:
        """The cache has given up its reference."""

    def room(self) -> int:
        """Return the bytes of reused blobs that may be kept."""


def chunks_of(parts: Sequence[Part]) -> Iterator[memoryview]:
    for view in map(memoryview, parts):
        for at in range(0, len(view), CHUNK):
            yield view[at:at + CHUNK]


def has_parts(file: BinaryIO, parts: Sequence[Part]) -> bool:
    """Return whether a file goes on with these bytes."""
    return all(file.read(len(chunk)).startswith(chunk) for chunk in chunks_of(parts))


def sample_of(parts: Sequence[Part], size: int) -> bytes:
    """The sample does not depend on how the bytes are divided into parts."""
    step, at, found = size // SAMPLES | 1, 0, []
    for part in parts:
        found.append(bytes(part[-at % step::step]))
        at += len(part)
    return b''.join(found)


class Tier(Generic[B]):
    """Blobs, the least recently used one first."""

    def __init__(self) -> None:
        self.blobs: collections.OrderedDict[Key, B] = collections.OrderedDict()
        self.size = 0

    def add(self, key: Key, blob: B) -> None:
        self.blobs[key] = blob
        self.size += key[0]

    def pop(self, key: Key) -> Optional[B]:
        self.size -= key[0] * (key in self.blobs)
        return self.blobs.pop(key, None)

    def trim(self, size_max: int, spared: Sequence[B]) -> Iterator[B]:
        while self.blobs and (self.size > size_max or len(self.blobs) > ENTRIES_MAX):
            key, blob = next(iter(self.blobs.items()))
            if blob in spared:
                return
            self.pop(key)
            yield blob


class Blobs(Generic[B]):
    """A cache of blobs. Those that were used once cannot displace those that were reused. Any thread may call it."""

    def __init__(self, shelf: Shelf[B]) -> None:
        self.shelf, self.lock = shelf, threading.RLock()
        self.known: weakref.WeakValueDictionary[Key, B] = weakref.WeakValueDictionary()  # also those that calls hold
        self.fresh, self.reused = Tier[B](), Tier[B]()
        self.seen: collections.OrderedDict[int, None] = collections.OrderedDict()  # hashes of the latest samples
        self.trust: Optional[Trust] = None  # spares some comparisons

    def adopt(self, blob: B, contents: memoryview) -> None:
        """Make a blob known for as long as the caller holds it."""
        self.known[len(contents), sample_of([contents], len(contents)), 0] = blob

    def has_at(self, blob: B, parts: Sequence[Part], offset: int) -> bool:
        with contextlib.suppress(OSError), self.shelf.open(blob) as file:
            file.seek(offset)
            return has_parts(file, parts)
        return False

    def has(self, blob: B, parts: Sequence[Part]) -> bool:
        """Most of the time goes into reading, which two threads can do at once."""
        if len(parts) > 1 or (half := len(parts[0]) // 2) < HALF_MIN:
            return self.has_at(blob, parts, 0)
        view, found = memoryview(parts[0]), list[bool]()
        other = threading.Thread(target=lambda: found.append(self.has_at(blob, [view[half:]], half)), daemon=True)
        try:
            other.start()
        except RuntimeError:  # as when Python exits
            return self.has_at(blob, parts, 0)
        is_equal = self.has_at(blob, [view[:half]], 0)
        other.join()
        return is_equal and found == [True]

    def is_seen(self, sample: bytes) -> bool:
        is_old = self.seen.pop(hash(sample), False) is None
        self.seen[hash(sample)] = None
        if len(self.seen) > 4 * ENTRIES_MAX:
            self.seen.popitem(last=False)
        return is_old

    def find(self, parts: Sequence[Part], size: int) -> Optional[B]:
        """Return a blob with these bytes, which may be new. None = they stay in the pickle."""
        sample = sample_of(parts, size)
        keys, is_seen = [(size, sample, way) for way in range(WAYS)], self.is_seen(sample)
        for key in keys:
            if (blob := self.known.get(key)) is not None and (
                    self.trust.has(blob, parts, self.has) if self.trust else self.has(blob, parts)):
                self.fresh.pop(key)
                self.reused.pop(key)
                self.reused.add(key, blob)
                self.shelf.reuse(blob)
                return blob
        if size < self.shelf.sure and not (is_seen and keys[0] not in self.known):
            return None
        key = min(keys, key=lambda key: (key in self.known, key in self.reused.blobs, key[2]))
        for replaced in self.fresh.pop(key), self.reused.pop(key):
            if replaced is not None:
                self.shelf.forget(replaced)
        if (blob := self.shelf.write(parts, size)) is not None:
            if self.trust:
                self.trust.add(blob, parts)
            self.known[key] = blob
            self.fresh.add(key, blob)
        return blob

    def end_trust(self) -> None:
        with self.lock:
            if self.trust:
                self.trust.confirm(self.has)
            self.trust = None

    def trim(self, fresh_max: int, reused_max: int, spared: Sequence[B] = ()) -> None:
        with self.lock:
            for blob in [*self.fresh.trim(fresh_max, spared), *self.reused.trim(reused_max, spared)]:
                self.shelf.forget(blob)

    def split(self, pickled: Pickled) -> tuple[bytes, list[B]]:
        """Return a pickle of the same value, and its blobs. They follow the futures among the call's inputs."""
        shelf, taken = self.shelf, list[B]()

        def take(parts: Sequence[Part], size: int) -> Optional[int]:
            if size < shelf.least or (blob := self.find(parts, size)) is None:
                return None
            taken.append(blob)
            return len(pickled.awaited) + len(taken) - 1

        def cut(parts: Sequence[Part], least: int, n_max: int) -> Reduced:
            large = heapq.nlargest(n_max, (at for at, part in enumerate(parts) if len(part) >= least),
                                   key=lambda at: len(parts[at]))
            places = {at: index for at in sorted(large) if (index := take([parts[at]], len(parts[at]))) is not None}
            rest = [pickle.PickleBuffer(part) for at, part in enumerate(parts) if at not in places]
            packed = dump(rest, pickle.Pickler, False)
            index = take(packed.parts, packed.size)
            return Reduced(merge, places, rest if index is None else Reduced(load_whole, index))

        frames, pieces = pickled.divide()
        with self.lock:
            buffers = cut(pieces, shelf.least, BLOBS_MAX)
            stream = cut(frames, FRAME_MAX, max(BLOBS_MAX - len(taken), 0))
            self.trim(FRESH_MAX, shelf.room() if self.reused.size > FRESH_MAX else FRESH_MAX, taken)
        return b''.join(Reduced(load_split, stream, buffers).parts() if taken else pickled.parts), taken


class Reduced:
    """Is unpickled by a call of the function."""

    def __init__(self, function: Callable[..., Any], *arguments: Any) -> None:
        self.function, self.arguments = function, arguments

    def __reduce__(self) -> tuple[Callable[..., Any], tuple[Any, ...]]:
        return self.function, self.arguments

    def parts(self) -> list[Part]:
        return dump(self, pickle.Pickler, False).parts


# ---- in the worker that runs the call ----

class Joined(io.RawIOBase):
    """Reads several buffers as one file, so that the contents of a large object are copied only once."""

    def __init__(self, parts: Iterable[Part]) -> None:
        self.views = collections.deque(memoryview(part) for part in parts if len(part))

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        if not self.views:
            return 0
        view = self.views.popleft()
        n = min(len(buffer), len(view))
        buffer[:n] = view[:n]
        if n < len(view):
            self.views.appendleft(view[n:])
        return n


def load_whole(index: int) -> Any:
    return loads(pickling.view(index))


def merge(places: dict[int, int], rest: list[Part]) -> list[Part]:
    """`places` has the index of a blob for some positions."""
    others = iter(rest)
    return [pickling.view(places[at]) if at in places else next(others) for at in range(len(places) + len(rest))]


def load_split(stream: list[Part], buffers: list[Part]) -> Any:
    if len(stream) == 1:
        return pickle.loads(stream[0], buffers=buffers)
    return pickle.load(io.BufferedReader(Joined(stream), CHUNK), buffers=buffers)
