"""The futures of a PeerExecutor. They use only the public methods of `concurrent.futures.Future`.

The base class stays pending while a call runs, since it cannot be cancelled afterwards. The future of a resident result
finishes with a placeholder, so that wait () and as_completed () fetch nothing. The value replaces the placeholder
before result () returns, and before any callback runs: asyncio copies the state of the base class in a callback."""

import functools
import mmap
import time
import weakref
import zlib
from concurrent.futures import CancelledError, Future, InvalidStateError
from typing import Any, Callable, Generic, Optional, Protocol, TypeVar

from .messages import RESIDENT, with_trace
from .pickles import Main, checksum_of, dumps, loads, refer_to
from .spool import view_of
from .values import Handle, Value, Values

T = TypeVar('T')
STARTED, CANCELLED = 'started', 'cancelled'


class Owner(Protocol):
    @property
    def values(self) -> Values: ...
    def fetch(self, handle: Handle, timeout: Optional[float]) -> Value: ...
    def note_cancelled(self, call: Any) -> None: ...


def load(value: Value) -> tuple[Any, Optional[BaseException]]:
    """Return the result or the exception of a value that is on this host."""
    if value.error is not None:
        return None, value.error
    try:
        if value.data is not None:
            found = loads(memoryview(bytearray(value.data)))
        else:
            assert value.file
            # Arrays are copied, since a mapping would keep the file's space.
            found = loads(view_of(open(value.file.path, 'rb'), mmap.ACCESS_READ), bytearray)
    except BaseException as error:
        if isinstance(error, KeyboardInterrupt):
            raise
        return None, with_trace(error, "the call has finished, but its result cannot be unpickled in this process")
    return (None, with_trace(found, value.trace)) if value.trace else (found, None)


def replace_outcome(future: Future[Any], found: Any, error: Optional[BaseException]) -> None:
    """Give a finished future another outcome. A second future shows in which attribute this Python keeps it."""
    model: Future[Any] = Future()
    placeholder = Exception()
    model.set_result(placeholder) if error is None else model.set_exception(placeholder)
    for name, value in getattr(model, '__dict__', {}).items():
        if value is placeholder:
            setattr(future, name, found if error is None else error)


def can_replace_outcomes() -> bool:
    probe: Future[Any] = Future()
    probe.set_result(RESIDENT)
    replace_outcome(probe, True, None)
    found = probe.result()
    replace_outcome(probe, None, error := Exception())
    return found is True and probe.exception() is error


IS_LAZY = can_replace_outcomes()  # otherwise each result is fetched before its future finishes


class Watcher:
    """A callback for which a resident result is not fetched."""

    def __init__(self, callback: Callable[[Any], object]) -> None:
        self.callback = callback

    def __call__(self, future: object) -> None:
        self.callback(future)


def call_back(callback: Callable[[Any], object], future: 'Result[Any]') -> None:
    if future.cancelled():
        future.announce_cancellation()
    elif future.is_resident and not isinstance(callback, Watcher):
        future.fetch(None)
    callback(future)


class Result(Future, Generic[T]):
    """The `concurrent.futures.Future` that `submit()` returns.

    Pass it as an argument of other calls to give each of them a copy of its result."""
    has_callbacks = False
    wants_result = not IS_LAZY      # a callback may read it
    is_resident = False             # the result is the placeholder
    is_exposed = False              # the script has got the result, and may have changed it
    checksum: Optional[int] = None  # of the result's pickle as the call returned it
    copy: Optional[Handle] = None   # of a result that may have been changed, as it was passed on last

    def __init__(self, owner: Owner, call: Any, handle: Handle) -> None:
        super().__init__()
        self.owner, self.call, self.variables = owner, call, call.variables
        self.handle: Optional[Handle] = handle  # of the original value; None = the outcome is in this object only
        self.claims: list[str] = []             # the first one decides between the start and a cancellation

    def __reduce__(self) -> tuple[Callable[[int], Any], tuple[int]]:
        return refer_to(self)

    def __repr__(self) -> str:
        text = super().__repr__()
        return text.replace('pending', 'running') if self.running() else text

    def as_input(self, main: Main) -> Handle:
        """Return the original result or its present state, but never a state in between."""
        if handle := self.handle:
            return handle
        if error := CancelledError() if self.cancelled() else self.exception():
            return self.owner.values.of_error(error)
        pickled = dumps(super().result(), main)
        if not (self.is_exposed or self.wants_result) or \
                self.checksum is not None and self.checksum == checksum_of(pickled.parts):
            self.handle = handle = self.owner.values.of_pickle(pickled)
            self.copy = None
        elif not ((handle := self.copy) and handle.value.has_parts(pickled.parts)):
            self.copy = handle = self.owner.values.of_pickle(pickled)
        return handle

    def is_observed(self) -> bool:
        """Return whether a callback or a weak reference could still get this future."""
        return self.has_callbacks or self.wants_result or weakref.getweakrefcount(self) > 0

    def abandon(self) -> None:
        """Give up the call and its value. Nobody may ask for the result afterwards."""
        self.cancel()
        self.handle = None

    def start(self) -> bool:
        """Mark the call as running. Return False if it was cancelled."""
        self.claims.append(STARTED)
        return self.claims[0] is STARTED

    def running(self) -> bool:
        return self.claims[:1] == [STARTED] and not self.done()

    def take(self, value: Value) -> tuple[Any, Optional[BaseException]]:
        value.was_read = True
        self.checksum = value.checksum if value.data is None else zlib.crc32(value.data)
        return load(value)

    def complete(self, value: Value, has_begun: bool) -> None:
        """Run the callbacks. A resident result is left where it is, unless they may want it."""
        self.call = None
        if not has_begun and isinstance(value.error, CancelledError):
            self.cancel(force=True)
            return
        try:
            if value.data is None and value.error is None and not (self.wants_result and value.file):
                self.is_resident = True
                return self.set_result(RESIDENT)
            found, error = self.take(value)
            self.set_result(found) if error is None else self.set_exception(error)
            self.handle = None
        except InvalidStateError:  # it was cancelled
            self.is_resident = False

    def fetch(self, timeout: Optional[float]) -> None:
        """Replace the placeholder. Threads that do so at once agree on the first outcome."""
        if (handle := self.handle) and self.is_resident:
            replace_outcome(self, *vars(self).setdefault('fetched', self.take(self.owner.fetch(handle, timeout))))
            self.is_resident, self.handle = False, None

    def add_done_callback(self, fn: Callable[[Any], object]) -> None:
        self.has_callbacks = True
        self.wants_result |= not isinstance(fn, Watcher)
        super().add_done_callback(functools.partial(call_back, fn))

    def result(self, timeout: Optional[float] = None) -> T:
        """Wait for the call, and return its result or raise its exception. A large result is fetched from its worker.

        Args:
            timeout: The seconds after which `TimeoutError` is raised. By default, there is no limit."""
        began = 0.0 if timeout is None else time.monotonic()
        found = super().result(timeout)
        self.is_exposed = True
        if found is not RESIDENT:
            return found
        self.fetch(None if timeout is None else began + timeout - time.monotonic())
        return super().result()

    def announce_cancellation(self) -> None:
        """Wake wait () and as_completed (), and stop the call, once."""
        if vars(self).setdefault('announcer', own := object()) is own:
            self.set_running_or_notify_cancel()
            if call := self.call:
                self.owner.note_cancelled(call)

    def cancel(self, force: bool = False) -> bool:
        """Cancel the call if it has not started, and return whether the future is cancelled.

        Args:
            force: Whether to cancel a running call too. The future is cancelled at once, and the worker is killed soon
                afterwards."""
        if not self.claims:
            self.claims.append(CANCELLED)
        if (self.claims[0] is CANCELLED or force) and super().cancel():
            self.announce_cancellation()
        return self.cancelled()
