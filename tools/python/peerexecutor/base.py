"""The methods that the executor of a script and that of a running call share."""

import collections
import concurrent.futures
import functools
import itertools
import queue
import time
from concurrent.futures import Future
from typing import Any, Callable, Generator, Iterable, Iterator, Optional, TypeVar

from .settings import ATTRIBUTE, DEFAULTS, Options, check

T = TypeVar('T')


class Results(Iterator[T]):
    """An iterator that knows its length, so a progress bar does."""

    def __init__(self, results: Generator[T, None, None], n: Optional[int]) -> None:
        self.results, self.n = results, n

    def __next__(self) -> T:
        return next(self.results)

    def __len__(self) -> int:
        if self.n is None:
            raise TypeError('len() is not available for the results of map() with buffersize')
        return self.n

    def __bool__(self) -> bool:
        return self.n != 0

    def close(self) -> None:
        self.results.close()


def cut_chunks(calls: Iterator[tuple[Any, ...]], size: int) -> Iterator[list[tuple[Any, ...]]]:
    if size < 1:
        raise ValueError('chunksize must be >= 1.')
    return iter(lambda: list(itertools.islice(calls, size)), [])


def run_chunk(function: Callable[..., T], chunk: list[tuple[Any, ...]]) -> list[T]:
    return [function(*arguments) for arguments in chunk]


def is_chunk(function: Any) -> bool:
    """Return whether map () has made this call. Its result is always read, so it need not stay on the worker."""
    return type(function) is functools.partial and function.func is run_chunk


def unwrap(function: Any) -> Any:
    while isinstance(function, functools.partial):
        function = function.args[0] if function.func is run_chunk else function.func
    is_batch = type(function).__name__ == 'BatchedCalls' and function.items  # of joblib
    return unwrap(function.items[0][0]) if is_batch else function


def name_of_function(function: Any) -> str:
    function = unwrap(function)
    return str(getattr(function, '__name__', '') or type(function).__name__)


def options_of(function: Any, given: dict[str, Any]) -> Options:
    """The options of the call override those of the function."""
    while isinstance(function, functools.partial) and not hasattr(function, ATTRIBUTE):
        function = function.args[0] if function.func is run_chunk else function.func
    own = getattr(function, ATTRIBUTE, None)
    if not isinstance(own, dict):
        return Options(**given) if given else DEFAULTS
    return Options(**check({**own, **given}))


class BaseExecutor(concurrent.futures.Executor):
    given: dict[str, Any] = {}  # options of all its calls

    def submit_call(self, fn: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any],
                    options: Options) -> Future[T]:
        raise NotImplementedError

    def expect(self, n_more: int) -> None:
        """Tell the monitors that the job is complete with so many further calls."""

    def note_local_work(self, text: str) -> None:
        """Warn once that some work stays in this process, if other hosts could have done it."""

    def take(self, ended: 'queue.SimpleQueue[T]') -> T:
        """Wait for an item that a callback of a future adds."""
        return ended.get()

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> Future[T]:
        """Schedule the call `fn(*args, **kwargs)`, and return its future.

        The arguments are serialised at once, so later changes do not affect the call. A future of this executor among
        the arguments stands for its result, and the call starts when that result is ready. This method blocks while
        too many large arguments are waiting to be delivered."""
        return self.submit_call(fn, args, kwargs, options_of(fn, self.given))

    def __call__(self, graph: Any, keys: Any, **keywords: Any) -> Any:
        """Compute the `keys` of a Dask graph. Dask calls this method if the executor is its `scheduler`.

        Intermediate results of 1 MiB or more stay on the workers."""
        from . import dask_graphs
        return dask_graphs.compute(self, graph, keys, keywords)

    def with_options(self, **options: Any) -> 'BaseExecutor':
        """Return a view of this executor that applies the keywords of `options()` to the calls submitted through it.

        They take precedence over the options of the function. Shutting the view down has no effect."""
        return View(self, check({**self.given, **options}))

    def map(self, fn: Callable[..., T], *iterables: Iterable[Any], timeout: Optional[float] = None,
            chunksize: int = 1, buffersize: Optional[int] = None) -> Results[T]:
        """Call `fn` with one item of each iterable at a time, and return an iterator over the results, in order.

        Args:
            fn: The function to call.
            iterables: One iterable for each positional argument of `fn`.
            timeout: The seconds after which the iterator raises `TimeoutError`, counted from the call of `map()`.
            chunksize: The number of items that are sent to a worker as one call.
            buffersize: The number of chunks that are submitted ahead of the results that you have taken. With this
                limit, the iterables may be infinite. Without it, the iterator supports `len()`."""
        if not isinstance(buffersize, (int, type(None))):
            raise TypeError('buffersize must be an integer or None')
        if buffersize is not None and buffersize < 1:
            raise ValueError('buffersize must be None or > 0')
        deadline = None if timeout is None else time.monotonic() + timeout
        counter, work = itertools.count(), functools.partial(run_chunk, fn)
        chunks = cut_chunks((arguments for arguments, _ in zip(zip(*iterables), counter)), chunksize)
        submitted = (self.submit(work, chunk) for chunk in chunks)
        futures = collections.deque(itertools.islice(submitted, buffersize))
        if not buffersize:
            self.expect(0)

        def results() -> Generator[T, None, None]:
            try:
                while futures:
                    if buffersize:
                        futures.extend(itertools.islice(submitted, 1))
                    values = futures[0].result(None if deadline is None else deadline - time.monotonic())
                    futures.popleft()
                    values.reverse()
                    while values:  # no reference to a result stays here
                        yield values.pop()
            finally:
                for future in futures:
                    future.cancel()
        return Results(results(), None if buffersize else next(counter))

    def imap_unordered(self, fn: Callable[[Any], T], iterable: Iterable[Any], chunksize: int = 1,
                       ahead: int = 4096) -> Iterator[T]:
        """Call `fn` for each item, and yield the results in the order in which they finish.

        Args:
            fn: The function to call.
            iterable: The items. They are read lazily, so the iterable may be infinite.
            chunksize: The number of items that are sent to a worker as one call.
            ahead: The maximum number of chunks that are pending at once."""
        chunks, work = cut_chunks(zip(iterable), chunksize), functools.partial(run_chunk, fn)
        ended: queue.SimpleQueue[Future[list[T]]] = queue.SimpleQueue()
        waiting: set[Future[list[T]]] = set()
        future: Future[list[T]]
        try:
            while True:
                while len(waiting) < ahead and ended.empty() and (chunk := next(chunks, None)):
                    waiting.add(future := self.submit(work, chunk))
                    Future.add_done_callback(future, ended.put)  # a subtask's future refuses other callbacks
                if not waiting:
                    return
                waiting.discard(future := self.take(ended))
                yield from future.result()
        finally:
            for future in waiting:
                future.cancel()


class View(BaseExecutor):
    """Another executor with options. Shutting the view down has no effect."""

    def __init__(self, executor: BaseExecutor, given: dict[str, Any]) -> None:
        self.executor, self.given = executor, given

    @property
    def _max_workers(self) -> int:
        return getattr(self.executor, '_max_workers')

    def submit_call(self, fn: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any],
                    options: Options) -> Future[T]:
        return self.executor.submit_call(fn, args, kwargs, options)

    def take(self, ended: 'queue.SimpleQueue[T]') -> T:
        return self.executor.take(ended)

    def expect(self, n_more: int) -> None:
        self.executor.expect(n_more)

    def note_local_work(self, text: str) -> None:
        self.executor.note_local_work(text)
