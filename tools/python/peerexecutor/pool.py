"""Pool: the interface of multiprocessing.Pool on top of a PeerExecutor."""

import atexit
import contextlib
import functools
import os
import queue
import threading
import weakref
from concurrent.futures import Future
from typing import Any, Callable, Iterable, Iterator, NoReturn, Optional, TypeVar

from .base import cut_chunks, options_of, run_chunk
from .executor import PeerExecutor
from .outcomes import AsyncResult, Callback, Collector, IMapIterator, MapResult, Outcome

T = TypeVar('T')
Task = tuple[Callable[..., Any], Iterable[Any], dict[str, Any]]  # a function, its arguments and its keywords
AHEAD = 4096  # calls that are submitted and not yet collected; so the input of imap () may be endless


class Series:
    """Requests that were all made before the feeder began with the first, and so can share their global variables."""


class Dispatcher:
    """Runs the two threads of a pool. The feeder reads the inputs and submits calls, so that no request blocks. The
    collector stores outcomes and runs callbacks, so that no callback blocks the executor."""

    def __init__(self, executor: PeerExecutor) -> None:
        self.executor, self.pid = executor, os.getpid()
        self.requests: queue.SimpleQueue[Optional[tuple[Collector, Iterable[Task], Series]]] = queue.SimpleQueue()
        self.series = Series()
        self.events: queue.SimpleQueue[Optional[Callable[[], None]]] = queue.SimpleQueue()  # for the collector
        self.room = threading.Semaphore(AHEAD)
        self.lock = threading.RLock()  # protects what follows; a finalizer may call close () anywhere
        self.balance: dict[Collector, int] = {}  # calls still to be collected; negative until their number is known
        self.is_closed = self.is_terminated = False
        self.exits_in_order = False  # even if it is not closed
        self.collector = threading.Thread(target=self.collect, daemon=True)
        dispatchers.add(self)
        self.collector.start()
        threading.Thread(target=self.feed, daemon=True).start()

    def refuse_if_closed(self) -> None:
        if self.is_closed:
            raise ValueError('Pool not running')

    def request(self, result: Collector, tasks: Iterable[Task]) -> None:
        with self.lock:
            self.refuse_if_closed()
            self.balance[result] = 0
            self.requests.put((result, tasks, self.series))

    def feed(self) -> None:
        while request := self.requests.get():
            self.events.put(functools.partial(self.count, request[0], self.submit_all(*request)))
            del request  # its arguments may be large
        self.executor.shutdown()
        self.events.put(None)

    def submit_all(self, result: Collector, tasks: Iterable[Task], series: Series) -> int:
        """Return the number of outcomes that will arrive. An exception of the input is the last of them."""
        n, self.series = 0, Series() if series is self.series else self.series
        try:
            for task in tasks:
                self.room.acquire()
                if self.is_terminated:
                    break
                self.submit(result, n, series, *task)
                n += 1
        except BaseException as error:
            self.events.put(functools.partial(self.add, result, n, Outcome(False, error)))
            n += 1
        return n

    def submit(self, result: Collector, index: int, series: Series, function: Callable[..., Any],
               arguments: Iterable[Any], keywords: dict[str, Any]) -> None:
        try:
            future: Future[Any] = self.executor.submit_call(function, tuple(arguments), dict(keywords),
                                                            options_of(function, {}), series)
        except Exception as error:  # such as an argument that cannot be pickled
            future = Future()
            future.set_exception(error)
        future.add_done_callback(lambda done: self.events.put(functools.partial(self.take, result, index, done)))

    def take(self, result: Collector, index: int, future: 'Future[Any]') -> None:
        self.room.release()
        try:
            outcome = Outcome(True, future.result())
        except BaseException as error:
            outcome = Outcome(False, error)
        self.add(result, index, outcome)

    def add(self, result: Collector, index: int, outcome: Outcome) -> None:
        result.add(index, outcome)
        self.count(result, -1)

    def count(self, result: Collector, change: int) -> None:
        with self.lock:
            self.balance[result] += change
            if self.balance[result]:
                return
            del self.balance[result]
        result.finish()

    def collect(self) -> None:
        while (event := self.events.get()) and not self.is_terminated:
            event()
            del event
        for result in list(self.balance):
            result.abandon()
        self.balance.clear()
        dispatchers.discard(self)

    def close(self) -> None:
        with self.lock:
            self.is_closed = True
            self.requests.put(None)

    def terminate(self) -> None:
        """A child of fork () leaves its parent's workers alone."""
        if os.getpid() != self.pid:
            return
        self.is_terminated = True
        if self.is_closed or self.exits_in_order:
            self.executor.shutdown(wait=False)
        self.executor.terminate_workers()
        self.close()
        self.room.release()
        self.events.put(None)
        self.executor.shutdown()

    def join(self) -> None:
        if not self.is_closed:
            raise ValueError('Pool is still running')
        self.collector.join()


dispatchers: set[Dispatcher] = set()  # those that have not ended


def terminate_all() -> None:
    for dispatcher in list(dispatchers):
        dispatcher.terminate()


def terminate_after_main_thread() -> None:
    if all(thread.daemon or thread is threading.current_thread() for thread in threading.enumerate()):
        terminate_all()


# As in multiprocessing, Python does not wait for a pool at exit. These hooks run before those of the executor.
atexit.register(terminate_all)
with contextlib.suppress(AttributeError, RuntimeError):
    threading._register_atexit(terminate_after_main_thread)  # type: ignore[attr-defined]


def chunk_tasks(function: Callable[..., Any], calls: Iterator[Any], chunksize: int) -> Iterator[Task]:
    if chunksize < 1:
        raise ValueError(f'Chunksize must be 1+, not {chunksize}')
    work = functools.partial(run_chunk, function)
    return ((work, [chunk], {}) for chunk in cut_chunks(calls, chunksize))


class PoolExecutor(PeerExecutor):
    interface = 'Pool'
    spellings = {'max_workers': 'processes', 'max_tasks_per_child': 'maxtasksperchild', 'mp_context': 'context'}


class Pool:
    """A replacement for `multiprocessing.Pool` whose workers run on all hosts of a cluster.

    Args:
        processes: The maximum number of calls that run at once on all hosts together. By default, all slots are used.
        initializer: A function that each worker calls before its first call.
        initargs: The arguments of `initializer`.
        maxtasksperchild: The number of calls or chunks after which a worker is replaced.
        context: As `mp_context` of `PeerExecutor`. Workers always start as with the `spawn` method.
        options: Command-line options of `peer-run`, as in `Pool(options=['--retries', '3'])`.
        keywords: Further keywords of `PeerExecutor`, such as `inherit`."""

    def __init__(self, processes: Optional[int] = None, initializer: Optional[Callable[..., object]] = None,
                 initargs: Iterable[Any] = (), maxtasksperchild: Optional[int] = None, context: object = None, *,
                 options: Iterable[object] = (), **keywords: Any) -> None:
        if processes is not None and processes < 1:
            raise ValueError('Number of processes must be at least 1')
        if maxtasksperchild is not None:
            if not isinstance(maxtasksperchild, int) or maxtasksperchild < 1:
                raise ValueError('maxtasksperchild must be a positive int or None')
            keywords['max_tasks_per_child'] = maxtasksperchild
        if initializer is not None and not callable(initializer):
            raise TypeError('initializer must be a callable')
        if isinstance(options, str):
            raise TypeError(f'options must be a list of words, such as {options.split()}')
        if 'max_workers' in keywords:
            raise TypeError("Pool() got an unexpected keyword argument 'max_workers': did you mean 'processes'?")
        keywords.setdefault('mp_context', context)
        self.executor = PoolExecutor(*map(str, options), max_workers=processes, initializer=initializer,
                                     initargs=initargs, **keywords)
        try:
            self.executor.inherited.fix()  # multiprocessing forks now
        except BaseException:
            self.executor.shutdown()
            raise
        self.dispatcher = Dispatcher(self.executor)
        weakref.finalize(self, self.dispatcher.close).atexit = False

    @property
    def _processes(self) -> int:
        """Libraries read this attribute of multiprocessing's pools."""
        return self.executor._max_workers

    def apply(self, func: Callable[..., T], args: Iterable[Any] = (), kwds: Optional[dict[str, Any]] = None) -> T:
        """Call `func(*args, **kwds)` in a worker, and return its result."""
        return self.apply_async(func, args, kwds).get()

    def apply_async(self, func: Callable[..., T], args: Iterable[Any] = (), kwds: Optional[dict[str, Any]] = None,
                    callback: Callback = None, error_callback: Callback = None) -> AsyncResult[T]:
        """Like `apply()`, but return an `AsyncResult` at once.

        `callback` is called with the result, or `error_callback` with the exception."""
        result: AsyncResult[T] = AsyncResult(callback, error_callback)
        self.dispatcher.request(result, [(func, args, kwds or {})])
        return result

    def map(self, func: Callable[[Any], T], iterable: Iterable[Any], chunksize: Optional[int] = None) -> list[T]:
        """Call `func` for each item, and return the list of results. By default, each slot gets about four chunks."""
        return self.map_async(func, iterable, chunksize).get()

    def map_async(self, func: Callable[[Any], T], iterable: Iterable[Any], chunksize: Optional[int] = None,
                  callback: Callback = None, error_callback: Callback = None) -> MapResult[T]:
        """Like `map()`, but return an `AsyncResult` at once. The callbacks are as in `apply_async()`."""
        return self.starmap_async(func, zip(iterable), chunksize, callback, error_callback)

    def starmap(self, func: Callable[..., T], iterable: Iterable[Iterable[Any]],
                chunksize: Optional[int] = None) -> list[T]:
        """Like `map()`, but unpack each item into the arguments of `func`."""
        return self.starmap_async(func, iterable, chunksize).get()

    def starmap_async(self, func: Callable[..., T], iterable: Iterable[Iterable[Any]], chunksize: Optional[int] = None,
                      callback: Callback = None, error_callback: Callback = None) -> MapResult[T]:
        """Like `starmap()`, but return an `AsyncResult` at once. The callbacks are as in `apply_async()`."""
        self.dispatcher.refuse_if_closed()
        calls = list(iterable)
        result: MapResult[T] = MapResult(callback if calls else None, error_callback)  # as in multiprocessing
        if calls:
            size = -(len(calls) // -(4 * self._processes)) if chunksize is None else chunksize
            tasks = chunk_tasks(func, iter(calls), size)
            self.executor.expect(-(len(calls) // -size))
            self.dispatcher.request(result, tasks)
        else:
            result.finish()
        return result

    def imap(self, func: Callable[[Any], T], iterable: Iterable[Any], chunksize: int = 1) -> Iterator[T]:
        """Like `map()`, but read the items lazily, and return an iterator over the results."""
        return self.iterate(func, iterable, chunksize, True)

    def imap_unordered(self, func: Callable[[Any], T], iterable: Iterable[Any], chunksize: int = 1) -> Iterator[T]:
        """Like `imap()`, but yield the results in the order in which they finish."""
        return self.iterate(func, iterable, chunksize, False)

    def iterate(self, func: Callable[[Any], T], iterable: Iterable[Any], chunksize: int,
                is_ordered: bool) -> Iterator[T]:
        results: IMapIterator[Any] = IMapIterator(is_ordered)
        if isinstance(iterable, (list, tuple)) and chunksize > 0:
            self.executor.expect(-(len(iterable) // -chunksize))
        if chunksize == 1:
            self.dispatcher.request(results, ((func, [item], {}) for item in iterable))
            return results
        self.dispatcher.request(results, chunk_tasks(func, zip(iterable), chunksize))
        return (value for chunk in results for value in chunk)

    def close(self) -> None:
        """Refuse further calls. The workers exit when the pending calls have finished."""
        self.dispatcher.close()

    def terminate(self) -> None:
        """Stop the workers on all hosts. Results that are not ready raise `multiprocessing.ProcessError`."""
        self.dispatcher.terminate()

    def join(self) -> None:
        """Wait for the workers and the callbacks. Call `close()` or `terminate()` first."""
        self.dispatcher.join()

    def __enter__(self) -> 'Pool':
        self.dispatcher.refuse_if_closed()
        return self

    def __exit__(self, *_: object) -> None:
        self.terminate()

    def __reduce__(self) -> NoReturn:
        raise NotImplementedError('pool objects cannot be passed between processes or pickled')
