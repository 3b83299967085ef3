"""The results of a Pool's requests, which arrive in parts: one for each call that the executor ran."""

import collections
import itertools
import multiprocessing
import threading
import traceback
from typing import Any, Callable, Generic, Iterator, NamedTuple, Optional, Protocol, TypeVar

T = TypeVar('T')
Callback = Optional[Callable[[Any], object]]
TERMINATED = 'the pool was terminated before this result was ready: call close() and join(), or get(), first'


class Outcome(NamedTuple):
    is_success: bool
    value: Any  # or the exception

    def unwrap(self) -> Any:
        if not self.is_success:
            raise self.value
        return self.value


class Collector(Protocol):
    def add(self, index: int, outcome: Outcome) -> None:
        """Take the outcome of one call."""

    def finish(self) -> None:
        """Note that all outcomes were added."""

    def abandon(self) -> None:
        """Note that the pool was terminated first."""


class AsyncResult(Generic[T]):
    """The result of `Pool.apply_async()` or a similar method. It becomes ready after its callback has returned."""

    def __init__(self, callback: Callback, error_callback: Callback) -> None:
        self.callback, self.error_callback = callback, error_callback
        self.outcome = Outcome(True, None)
        self.is_ready = threading.Event()

    def ready(self) -> bool:
        """Return whether the result is ready."""
        return self.is_ready.is_set()

    def successful(self) -> bool:
        """Return whether the call raised no exception. If the result is not ready, raise `ValueError`."""
        if not self.ready():
            raise ValueError(f'{self!r} not ready')
        return self.outcome.is_success

    def wait(self, timeout: Optional[float] = None) -> None:
        """Wait until the result is ready, or for at most `timeout` seconds."""
        self.is_ready.wait(timeout)

    def get(self, timeout: Optional[float] = None) -> T:
        """Return the result, or raise the exception of the call.

        After `timeout` seconds, raise `multiprocessing.TimeoutError`."""
        if not self.is_ready.wait(timeout):
            raise multiprocessing.TimeoutError
        return self.outcome.unwrap()

    def add(self, index: int, outcome: Outcome) -> None:
        self.outcome = outcome

    def finish(self) -> None:
        try:
            if callback := self.callback if self.outcome.is_success else self.error_callback:
                callback(self.outcome.value)
        except BaseException:  # other results still need this thread
            traceback.print_exc()
        self.callback = self.error_callback = None
        self.is_ready.set()

    def abandon(self) -> None:
        self.outcome = Outcome(False, multiprocessing.ProcessError(TERMINATED))
        self.is_ready.set()


class MapResult(AsyncResult[list[T]]):
    """The result of map_async (): the values of all chunks, or the first exception that arrived."""

    def __init__(self, callback: Callback, error_callback: Callback) -> None:
        super().__init__(callback, error_callback)
        self.chunks: dict[int, list[T]] = {}

    def add(self, index: int, outcome: Outcome) -> None:
        if outcome.is_success:
            self.chunks[index] = outcome.value
        elif self.outcome.is_success:
            self.outcome = outcome

    def finish(self) -> None:
        if self.outcome.is_success:
            self.outcome = Outcome(True, list(itertools.chain.from_iterable(map(self.chunks.pop, sorted(self.chunks)))))
        self.chunks.clear()
        super().finish()


class IMapIterator(Iterator[T]):
    """The results of imap () or imap_unordered (). It can be advanced after a call has raised an exception."""

    def __init__(self, is_ordered: bool) -> None:
        self.is_ordered = is_ordered
        self.early: dict[int, Outcome] = {}  # by index; these wait for earlier ones
        self.n_released = 0
        self.changed = threading.Condition()  # protects what follows
        self.released: collections.deque[Outcome] = collections.deque()
        self.is_finished = False

    def next(self, timeout: Optional[float] = None) -> T:
        with self.changed:
            if not self.changed.wait_for(lambda: self.released or self.is_finished, timeout):
                raise multiprocessing.TimeoutError
            if not self.released:
                raise StopIteration
            return self.released.popleft().unwrap()

    __next__ = next

    def add(self, index: int, outcome: Outcome) -> None:
        self.early[index if self.is_ordered else self.n_released] = outcome
        with self.changed:
            while self.n_released in self.early:
                self.released.append(self.early.pop(self.n_released))
                self.n_released += 1
            self.changed.notify_all()

    def finish(self) -> None:
        with self.changed:
            self.is_finished = True
            self.changed.notify_all()

    def abandon(self) -> None:
        self.add(self.n_released, Outcome(False, multiprocessing.ProcessError(TERMINATED)))
        self.finish()
