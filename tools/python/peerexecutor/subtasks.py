"""The executor of a running call, whose subtasks the script's executor runs like any other call (trees.py)."""

import concurrent.futures
import functools
import os
import pickle
import queue
import sys
import threading
import time
import weakref
from concurrent.futures import Future
from typing import Any, Callable, Optional, TypeVar

from . import memmaps, store
from .base import BaseExecutor, is_chunk
from .blobs import Blobs
from .memo import digest_call
from .messages import ALL, ANY, INSIDE_MAX, RESIDENT, InputLost, Raised, Subtask, Suspension
from .pickles import WHOLE, Main, Pickled, dumps_call, pickling, refer_to
from .server import Frame, Request, Server
from .settings import Options
from .shelf import Blob, StoreShelf
from .spool import Loaded
from .window import kind_of

T = TypeVar('T')
CROWD = 1024  # unfinished subtasks of a call, beyond which only large arguments are stored: a peer serves 32,768 files
COPYING = Main(frozenset(), functools.partial(memmaps.reduce_input, memmaps.as_buffer))
MAPPING = Main(frozenset(), functools.partial(memmaps.reduce_input, lambda _: None))


def identity(value: T) -> T:
    return value


class SubtaskFuture(Future[T]):
    """It changes only while its call waits, so every way of waiting for it suspends the call (waits.py)."""
    is_resident = False  # it has finished with the placeholder
    fetched: Optional[tuple[Any, Optional[BaseException]]] = None  # the outcome that replaces the placeholder

    def __init__(self, owner: 'Subtasks', index: int) -> None:
        self.owner, self.index = owner, index
        super().__init__()

    def __del__(self) -> None:
        self.owner.released.append(self.index)

    def __reduce__(self) -> tuple[Callable[[Any], Any], tuple[Any]]:
        if self.owner.has_returned:
            return identity, (self.result(),)
        return refer_to(self)

    def is_done(self) -> bool:
        return self.index not in self.owner.unfinished

    def is_loaded(self) -> bool:
        return self.is_done() and not self.is_resident

    def done(self) -> bool:
        return self.owner.wait_until(self.is_done, ANY, 0)

    def result(self, timeout: Optional[float] = None) -> T:
        if not self.owner.wait_until(self.is_loaded, self.index, timeout):
            raise concurrent.futures.TimeoutError
        if self.fetched and self.fetched[1] is not None:
            raise self.fetched[1]
        return self.fetched[0] if self.fetched else super().result()

    def exception(self, timeout: Optional[float] = None) -> Optional[BaseException]:
        if not self.owner.wait_until(self.is_done, ANY, timeout):
            raise concurrent.futures.TimeoutError
        return self.fetched[1] if self.fetched else super().exception()

    def cancel(self, force: bool = False) -> bool:
        """Discard the subtask, which may have started. With `force`, its worker is killed if it has."""
        if not self.is_done():
            self.owner.unfinished.discard(self.index)
            self.owner.cancelled.append((self.index, force))
            super().cancel()
            self.set_running_or_notify_cancel()
            self.announce()
            while force and self.owner.cancelled:  # others are reported at the next wait
                self.owner.wait_until(lambda: False, ANY, 0)
        return self.cancelled()

    def add_done_callback(self, fn: object) -> None:
        raise RuntimeError('add_done_callback() is not supported for the future of a subtask, because it could '
                           'deadlock: use result(), concurrent.futures.wait() or as_completed()')

    def announce(self) -> None:
        for listener in list(self.owner.listeners):
            listener.put(self)

    def receive(self, value: Any, error: Optional[BaseException]) -> None:
        if not super().done():
            self.is_resident = value is RESIDENT
            self.set_result(value) if error is None else self.set_exception(error)
            self.owner.unfinished.discard(self.index)
            self.announce()
        elif self.is_resident and value is not RESIDENT:
            self.fetched, self.is_resident = (value, error), False


class Subtasks(BaseExecutor):
    def __init__(self, server: Server, frame: Frame) -> None:
        self.server, self.frame = server, frame
        self.futures: dict[int, weakref.ref[SubtaskFuture[Any]]] = {}
        self.unfinished: set[int] = set()
        self.n_submitted = 0
        self.unsent: list[Subtask] = []
        self.unsent_at = 0.0  # when the first of these was submitted
        self.cancelled: list[tuple[int, bool]] = []
        self.released: list[int] = []
        self.listeners: list[queue.SimpleQueue[Future[Any]]] = []  # each gets the futures that finish
        self.shelf = StoreShelf(frame.blobs)
        self.blobs: Optional[Blobs[Blob]] = None  # from the first large argument on
        self.has_returned = self.is_closed = self.is_void = False
        self.waiting = threading.RLock()  # threads of the call take turns

    def __reduce__(self) -> tuple[Callable[[], BaseExecutor], tuple[()]]:
        return current_executor, ()

    def check_usable(self) -> None:
        if self.is_closed or os.getpid() != self.server.pid:
            raise RuntimeError('the executor from current_executor() works only within the call that obtained it: '
                               'call current_executor() again')
        if self.is_void:
            raise InputLost

    def by_name(self, value: Any) -> Any:
        """A shared object that the call has got is not sent again."""
        loaded = Loaded.known.get(id(value))
        return loaded if loaded and loaded.name in self.frame.names else value

    def submit_call(self, fn: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any],
                    options: Options) -> Future[T]:
        self.check_usable()
        if Loaded.known:
            args = ([tuple(map(self.by_name, call)) for call in args[0]],) if is_chunk(fn) else \
                tuple(map(self.by_name, args))
            kwargs = {name: self.by_name(value) for name, value in kwargs.items()}
        pickling.files = self.frame.names
        pickled = dumps_call((fn, args, kwargs), COPYING if 'numpy' in sys.modules else WHOLE, options.memoize, False)
        if pickled.mapped and not self.fits(pickled.size):
            pickled = dumps_call((fn, args, kwargs), MAPPING, options.memoize, False)
        if any(other.owner is not self for other in pickled.awaited):
            raise pickle.PicklingError('a future of another call cannot be an argument: pass its result() instead')
        if self.server.result_max and pickled.size > self.server.result_max // 2:
            raise ValueError(f'the arguments of a subtask have {pickled.size / (1 << 20):.1f} MiB, more than half of '
                             'result_mib: create them in another subtask and pass its future, or raise result_mib')
        with self.shelf.lock:
            pickle_, blobs = self.split(pickled)
            self.server.check_inside('the arguments of a subtask take', len(pickle_), self.server.result_max)
            return self.add(Subtask(pickle_, pickled.by_value, kind_of(fn, hash),
                                    tuple(other.index for other in pickled.awaited), options, is_chunk(fn),
                                    tuple(blob.number for blob in blobs), hash(tuple(blob.digest for blob in blobs)),
                                    digest_call(pickled, options), self.find_paths(pickled, fn, args, kwargs)))

    def fits(self, size: int) -> bool:
        """Return whether the arguments of a subtask may have so many bytes."""
        return size <= (self.server.result_max or INSIDE_MAX) // 2 or \
            not self.server.result_max and self.shelf.may_store and store.has_room(size)

    def find_paths(self, pickled: Pickled, fn: object, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        finder = self.server.finder
        return finder.find(pickled, fn, args, kwargs) if finder else b''

    def split(self, pickled: Pickled) -> tuple[bytes, list[Blob]]:
        if pickled.size < self.shelf.least:
            return b''.join(pickled.parts), []
        self.blobs = self.blobs or self.shelf.make_cache()
        self.shelf.is_crowded = len(self.unfinished) > CROWD
        return self.blobs.split(pickled)

    def add(self, subtask: Subtask) -> Future[Any]:
        with self.server.lock:
            self.shelf.settle(self.n_submitted)
            future: SubtaskFuture[Any] = SubtaskFuture(self, self.n_submitted)
            self.futures[future.index] = weakref.ref(future)
            self.unfinished.add(future.index)
            self.n_submitted += 1
            self.unsent.append(subtask)
            if len(self.unsent) == 1:
                self.unsent_at = time.monotonic()
                self.server.start_timer(self.frame)
        return future

    def share(self, value: T) -> Future[T]:
        """Return what stands for this value in the arguments of any number of subtasks."""
        return self.submit(identity, value)

    def report(self, awaited: int, timeout: Optional[float]) -> Suspension:
        """Take the subtasks that fit into one answer. Releases and cancellations follow the last subtask."""
        n, room = 0, (self.server.result_max or INSIDE_MAX) // 2
        while n < len(self.unsent) and ((room := room - len(self.unsent[n].pickle) - 200) >= 0 or not n):
            n += 1
        sent, self.unsent = self.unsent[:n], self.unsent[n:]
        published, forgotten = self.shelf.report(self.n_submitted - len(self.unsent))
        self.server.blobs += published
        if self.unsent:
            return Suspension(self.frame.key, sent, [], [], ANY, 0, len(published), forgotten)
        cancelled = [self.cancelled.pop() for _ in range(len(self.cancelled))]
        released = [self.released.pop() for _ in range(len(self.released))]
        for index in released:
            del self.futures[index]
        return Suspension(self.frame.key, sent, cancelled, released, awaited, timeout, len(published), forgotten)

    def receive(self, request: Request) -> None:
        resumption = request.details.resumption
        assert resumption
        self.is_void, self.shelf.may_store = resumption.is_void, resumption.may_store
        if self.is_void:
            raise InputLost
        for index, given in [*((index, None) for index in resumption.resident),
                             *zip(resumption.delivered, request.details.inputs)]:
            if future := index in self.futures and self.futures[index]():
                try:
                    value = RESIDENT if given is None else store.load(given)
                except Exception as error:
                    future.receive(None, error)
                else:
                    future.receive(*((None, value) if isinstance(given, Raised) else (value, None)))
            self.unfinished.discard(index)

    def wait_until(self, condition: Callable[[], bool], awaited: int, timeout: Optional[float]) -> bool:
        deadline = None if timeout is None else time.monotonic() + timeout
        while not condition():
            with self.waiting:
                if not condition():
                    self.check_usable()
                    left = None if deadline is None else max(deadline - time.monotonic(), 0)
                    self.receive(self.server.suspend(self.frame, awaited, left))
            if deadline is not None and time.monotonic() >= deadline:
                return condition()
        return True

    def take(self, ended: 'queue.SimpleQueue[T]') -> T:
        self.wait_until(lambda: not ended.empty(), ANY, None)
        return ended.get()

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Wait for the subtasks so far. The call may submit further ones."""
        for index in list(self.unfinished) if cancel_futures else ():
            if future := index in self.futures and self.futures[index]():
                future.cancel()
        if wait:
            self.wait_until(lambda: not self.unfinished, ALL, None)

    def join(self) -> None:
        """The function has returned. Futures in its result stand for their values."""
        self.shutdown()
        self.has_returned = True

    def close(self) -> None:
        """Drop the subtasks that were not sent, and wait until the call has a request that it can answer."""
        with self.waiting:
            with self.server.lock:
                self.unsent, self.is_closed = [], True
                self.shelf.close()
            while not self.frame.request:
                self.server.suspend(self.frame, ANY, 0)


def current_executor() -> BaseExecutor:
    """Return the executor with which the running call submits subtasks. Outside a call, raise `RuntimeError`.

    That executor has the methods `submit()`, `map()`, `imap_unordered()`, `share()` and `with_options()`. A call
    releases its slot while it waits for subtasks."""
    server = Server.instance
    frame = server and (getattr(server.own, 'frame', None) or server.running)
    if not server or not frame or not frame.names:
        raise RuntimeError('current_executor() works only in a call that a PeerExecutor runs')
    with server.lock:
        if not frame.subtasks:
            server.allow_trees()
            server.register(frame, Subtasks(server, frame))
    return frame.subtasks
