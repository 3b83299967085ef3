"""The futures of a PeerExecutor."""

import mmap
import time
import weakref
from concurrent.futures import CancelledError, Future, InvalidStateError
from typing import Any, Callable, Generic, Optional, Protocol, TypeVar

from .messages import RESIDENT, with_trace
from .pickles import Main, dumps, loads, refer_to
from .spool import view_of
from .values import Handle, Value, Values

T = TypeVar('T')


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
            # Arrays are copied, since a mapping would keep a descriptor and the file's space for each result.
            found = loads(view_of(open(value.file.path, 'rb'), mmap.ACCESS_READ), bytearray)
    except BaseException as error:
        if isinstance(error, KeyboardInterrupt):
            raise
        return None, with_trace(error, "the call has finished, but its result cannot be unpickled in this process")
    return (None, with_trace(found, value.trace)) if value.trace else (found, None)


class Watcher:
    """A callback for which a resident result is not fetched."""

    def __init__(self, callback: Callable[[Any], object]) -> None:
        self.callback = callback

    def __call__(self, future: object) -> None:
        self.callback(future)


class Result(Future, Generic[T]):
    """The `concurrent.futures.Future` that `submit()` returns.

    Pass it as an argument of other calls to give each of them a copy of its result."""

    def __init__(self, owner: Owner, call: Any, handle: Handle) -> None:
        super().__init__()
        self.owner, self.call = owner, call
        self.handle: Optional[Handle] = handle  # None = the outcome is in this object only

    def __reduce__(self) -> tuple[Callable[[int], Any], tuple[int]]:
        return refer_to(self)

    def as_input(self, main: Main) -> Handle:
        if handle := self.handle:
            return handle
        if error := CancelledError() if self.cancelled() else self.exception():
            return self.owner.values.of_error(error)
        handle = self.handle = self.owner.values.of_pickle(dumps(self.result(), main))
        return handle

    def has_callbacks(self) -> bool:
        """Return whether a callback may want the result."""
        callbacks = self._done_callbacks  # type: ignore[attr-defined]
        return bool(callbacks) and any(type(callback) is not Watcher for callback in callbacks)

    def is_observed(self) -> bool:
        """Return whether a callback, a waiter or a weak reference could still get this future."""
        observers = self._done_callbacks or self._waiters  # type: ignore[attr-defined]
        return bool(observers or weakref.getweakrefcount(self))

    def is_resident(self) -> bool:
        return self._result is RESIDENT  # type: ignore[has-type]

    def abandon(self) -> None:
        """Give up the call and its value. Nobody may ask for the result afterwards."""
        self.cancel()
        self.handle = None

    def complete(self, value: Value, has_begun: bool) -> None:
        """Run the callbacks. A resident result is left where it is, unless they may want it."""
        self.call = None
        if not has_begun:
            if isinstance(value.error, CancelledError):
                super().cancel()
            if not self.set_running_or_notify_cancel():
                return
        try:
            if value.data is None and value.error is None and not (self.has_callbacks() and value.file):
                return self.set_result(RESIDENT)
            found, error = load(value)
            self.set_result(found) if error is None else self.set_exception(error)
            self.handle = None
        except InvalidStateError:  # it was cancelled by force
            pass

    def result(self, timeout: Optional[float] = None) -> T:
        """Wait for the call, and return its result or raise its exception. A large result is fetched from its worker.

        Args:
            timeout: The seconds after which `TimeoutError` is raised. By default, there is no limit."""
        began = 0.0 if timeout is None else time.monotonic()
        found = super().result(timeout)
        if found is not RESIDENT:
            return found
        if (handle := self.handle) and self._result is RESIDENT:  # type: ignore[has-type]
            outcome = load(self.owner.fetch(handle, None if timeout is None else began + timeout - time.monotonic()))
            with self._condition:  # type: ignore[attr-defined]
                if self._result is RESIDENT:  # type: ignore[has-type]
                    self._result, self._exception = outcome
                    self.handle = None
        return super().result()

    def cancel(self, force: bool = False) -> bool:
        """Cancel the call if it has not started, and return whether the future is cancelled.

        Args:
            force: Whether to cancel a running call too. The future is cancelled at once, and the worker is killed soon
                afterwards."""
        with self._condition:  # type: ignore[attr-defined]
            stops = force and self.running()
            if stops:
                self._state = 'PENDING'  # a Future has no way out of RUNNING but a result
            is_cancelled, call = self._state == 'PENDING', self.call
            if is_cancelled:
                self._state = 'CANCELLED'
                self._condition.notify_all()  # type: ignore[attr-defined]
            if stops:
                self.set_running_or_notify_cancel()  # tells those that wait
        if is_cancelled:
            if call:
                self.owner.note_cancelled(call)
            self._invoke_callbacks()  # type: ignore[attr-defined]
        return self.cancelled()
