"""PeerExecutor: the futures, and the queue of calls that wait."""

import atexit
import concurrent.futures
import contextlib
import functools
import html
import itertools
import os
import pickle
import queue
import shutil
import sys
import threading
import weakref
from concurrent.futures import Future
from typing import Any, Callable, Iterable, Iterator, Mapping, Optional, TypeVar, Union

from . import bundle, worker
from .cluster import cluster_options, count_slots, find_page
from .pickles import Pickled, dumps
from .sources import Script, Sources, find_main
from .spool import LARGE, SPOOLED_MAX, Result, Shared, make_spool, remove
from .transport import OWN_NAME, START, Call, Runner
from .worker import MIB, run_chunk

T = TypeVar('T')


class Results(Iterator[T]):
    """An iterator that knows its length, so a progress bar does."""

    def __init__(self, results: Iterator[T], n: int) -> None:
        self.results, self.n = results, n

    def __next__(self) -> T:
        return next(self.results)

    def __len__(self) -> int:
        return self.n


executors: set['PeerExecutor'] = set()  # those whose calls have not all ended


def shut_down_all() -> None:
    for executor in list(executors):
        executor.shutdown()


def after_main_thread() -> None:
    """Finish pending calls before any atexit handler removes what they need, unless other threads may submit more."""
    if all(thread.daemon or thread is threading.current_thread() for thread in threading.enumerate()):
        shut_down_all()


def after_fork() -> None:
    while executors:
        executors.pop().runner.disown()


atexit.register(shut_down_all)
with contextlib.suppress(AttributeError, RuntimeError):  # the hook of concurrent.futures; refused once Python exits
    threading._register_atexit(after_main_thread)  # type: ignore[attr-defined]
os.register_at_fork(after_in_child=after_fork)


def worker_environment(more: Mapping[str, str]) -> dict[str, str]:
    """All workers get one hash seed, as forked ones have: Dask, for example, partitions keys by their hash ()."""
    variables = {**os.environ, **more}
    if variables.get('PYTHONHASHSEED', '') in ('', 'random'):
        variables['PYTHONHASHSEED'] = str(int.from_bytes(os.urandom(3), 'big') + 1)
    return variables


def cut_chunks(calls: Iterator[tuple[Any, ...]], size: int) -> Iterator[list[tuple[Any, ...]]]:
    if size < 1:
        raise ValueError('chunksize must be >= 1.')
    return iter(lambda: list(itertools.islice(calls, size)), [])


class PeerExecutor(concurrent.futures.Executor):
    """Options are those of peer-run, as in PeerExecutor('--join', 'big-host', '--retries', '3').

    max_workers    calls that run at once on all hosts together; also as the first argument. None = all slots
    initializer    is called with `initargs` in each process, before its first call
    cluster        a cluster file, by its name or its path. None = the usual one
    progress       show a bar on standard error
    result_mib     the largest result. Above 64, other hosts need `peerd --result-mib`
    python         runs the functions. None = the one that runs this process
    environment    variables to set for the workers, in addition to those of this process
    import_main    False = workers do not run the script, so it needs no guard; its functions need cloudpickle"""

    def __init__(self, *options: Union[str, int], max_workers: Optional[int] = None,
                 initializer: Optional[Callable[..., object]] = None, initargs: Iterable[Any] = (),
                 cluster: Union[str, 'os.PathLike[str]', None] = None, progress: bool = False, result_mib: int = 64,
                 program: str = 'peer-run', python: Optional[str] = None,
                 environment: Optional[Mapping[str, str]] = None, import_main: bool = True) -> None:
        if worker.current and worker.current.is_loading:
            raise RuntimeError("each worker runs the script again: put PeerExecutor behind if __name__ == '__main__':")
        if options and isinstance(options[0], int):
            max_workers, options = options[0], options[1:]
        if max_workers is not None and max_workers < 1:
            raise ValueError('max_workers must be greater than 0')
        options = *cluster_options(cluster), *options
        if not (found := shutil.which(program)):
            raise FileNotFoundError(f'{program} is not in PATH: install peerexec, or name it with program=...')
        self.options, self.program = list(map(str, options)), program
        self.max_workers, self.result_max = max_workers, result_mib * MIB
        self.spool = make_spool(any(option.startswith('--shared') for option in self.options))
        remove_spool = weakref.finalize(self, remove, self.spool, os.getpid())  # if this constructor fails
        bundle.write(os.path.join(self.spool, OWN_NAME))
        self.numbers, self.main, self.sources = itertools.count(), find_main() if import_main else ('', ''), Sources()
        self.initializer = [self.share((initializer, tuple(initargs)))] if initializer else []
        self.script: list[Shared[Any]] = []
        self.last_function: Any = None
        self.lock = threading.Lock()          # protects the script
        self.changed = threading.Condition()  # protects what follows
        self.n_spooled = self.n_running = self.n_open = 0  # bytes; calls that peer-run has; calls without an end
        self.calls: queue.SimpleQueue[Optional[Call]] = queue.SimpleQueue()
        self.held: set[Future[Any]] = set()  # calls that wait for futures among their arguments
        self.is_shut = self.is_ending = False  # shutdown () was called; the thread that sends knows it
        sys.modules['__mp_main__'] = sys.modules['__main__']  # the workers' name for the script, as in multiprocessing
        limit = ['-j', str(max_workers)] if max_workers and max_workers < len(os.sched_getaffinity(0)) else []
        command = [os.path.abspath(found), *['--bar'] * progress, *limit, *self.options,
                   '--server', '--packets', '--spool', self.spool]
        self.start_runner = functools.partial(Runner, command, [python or sys.executable, '-c', START],
                                              os.getcwd(), worker_environment(environment or {}), self.end)
        self.runner = self.start_runner()
        self.sender = threading.Thread(target=self.send, daemon=True)
        remove_spool.detach()
        executors.add(self)
        self.sender.start()

    def is_own_thread(self) -> bool:
        """Return whether this is a callback of a future, which must not wait for other calls."""
        return threading.current_thread() in (self.sender, self.runner.watcher, self.runner.receiver)

    def share(self, value: T) -> Shared[T]:
        """Return what stands for this value in the arguments of any number of calls. Each host gets the value once, as
        it is now. Functions get the value itself, and must not change it: its arrays are read-only."""
        return self.share_as(value, '')

    def share_as(self, value: T, name: str) -> Shared[T]:
        pickled = dumps(value, not any(self.main))
        if pickled.awaited:
            raise pickle.PicklingError('a shared object cannot contain futures: give them to submit()')
        return self.spool_pickle(pickled, name)

    def spool_pickle(self, pickled: Pickled, name: str = '') -> Shared[Any]:
        return Shared(os.path.join(self.spool, name or str(next(self.numbers))), pickled)

    def find_script(self, function: Any) -> list[Shared[Any]]:
        """Look for new and edited modules, unless this call is one of a series. Return the files of all calls."""
        with self.lock:
            is_series = function is self.last_function and self.n_open
            self.last_function = function
            if not is_series and self.sources.update() or not self.script:
                script = Script(self.sources.files, [os.path.abspath(folder) for folder in sys.path], sys.argv,
                                *self.main, self.spool, sys.version_info[:2], self.result_max,
                                self.initializer[0].name if self.initializer else '')
                self.script = [self.spool_pickle(dumps(tuple(script))),
                               *(file for own in self.initializer for file in (own, *own.shared))]
            return self.script

    def refuse_if_shut(self) -> None:
        if self.is_shut:
            raise RuntimeError('cannot schedule new futures after shutdown')

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> 'Future[T]':
        """The arguments are taken as they are now. If many large ones wait already, this waits, too. A future of this
        executor among them stands for its value, as a shared object does: the call begins when it is there."""
        self.refuse_if_shut()
        pickled = dumps((fn, args, kwargs), not any(self.main))
        if any(other.spool != self.spool for other in pickled.awaited):
            raise pickle.PicklingError('a future of another executor cannot be an argument: give its result()')
        files = [*self.find_script(fn), *dict.fromkeys(pickled.shared)]
        by_value = pickled.by_value or any(file.by_value for file in files)
        is_large = pickled.size >= LARGE
        if is_large:
            with self.changed:
                self.changed.wait_for(lambda: self.n_spooled < SPOOLED_MAX or self.is_own_thread())
            files.append(self.spool_pickle(pickled))
        future: Result[T] = Result(self.spool, next(self.numbers))
        with self.changed:
            self.refuse_if_shut()
            if self.runner.was_killed() and not self.is_own_thread():  # as by Ctrl-C, which ends all earlier calls
                self.runner = self.start_runner()
            call = Call(future, self.runner, files, by_value, b'' if is_large else b''.join(pickled.parts))
            self.n_spooled += pickled.size * is_large
            self.n_open += 1
            if pickled.awaited:
                self.hold(call, set(pickled.awaited))
            else:
                self.calls.put(call)
        return future

    def hold(self, call: Call, awaited: set[Result[Any]]) -> None:
        """The thread that sends goes on with the call, so a long chain of failures is no deep recursion."""
        left = itertools.count(len(awaited) - 1, -1)

        def count(_: object) -> None:
            if next(left) == 0:
                self.calls.put(call._replace(awaited=tuple(awaited)))
        with self.changed:
            self.held.add(call.future)
        for future in awaited:
            future.add_done_callback(count)

    def add_values(self, call: Call) -> Optional[Call]:
        """Return the call with the values of its futures. None = one of them has none, so the call has ended alike."""
        try:
            for future in call.awaited:
                future.file = future.file or self.share_as(future.result(), future.name)
                call.files[1:1] = future.file, *future.file.shared
            return call._replace(by_value=call.by_value or any(file.by_value for file in call.files))
        except BaseException as error:
            if isinstance(error, concurrent.futures.CancelledError):
                call.future.cancel()
            if self.end(call, False).set_running_or_notify_cancel():
                call.future.set_exception(error)
            return None
        finally:
            with self.changed:
                self.held.discard(call.future)

    def next_call(self) -> Optional[Call]:
        """None = the executor is shut down, and no call is left. Whatever was written is sent before a wait."""
        while True:
            if self.calls.empty():
                self.runner.flush()
                if self.is_ending and not self.held:
                    return None
            call = self.calls.get()
            self.is_ending |= not call
            if call and (call := self.add_values(call) if call.awaited else call):
                return call

    def map(self, fn: Callable[..., T], *iterables: Iterable[Any], timeout: Optional[float] = None,
            chunksize: int = 1) -> Results[T]:
        counter = itertools.count()
        calls = (arguments for arguments, _ in zip(zip(*iterables), counter))
        results = super().map(functools.partial(run_chunk, fn), cut_chunks(calls, chunksize), timeout=timeout)
        return Results(itertools.chain.from_iterable(results), next(counter))

    def imap_unordered(self, fn: Callable[[Any], T], iterable: Iterable[Any], chunksize: int = 1,
                       ahead: int = 4096) -> Iterator[T]:
        """Yield results as they come. The iterable is read only `ahead` chunks ahead, so it may be endless."""
        chunks, work = cut_chunks(zip(iterable), chunksize), functools.partial(run_chunk, fn)
        ended: queue.SimpleQueue[Future[list[T]]] = queue.SimpleQueue()
        waiting: set[Future[list[T]]] = set()
        try:
            while True:
                while len(waiting) < ahead and ended.empty() and (chunk := next(chunks, None)):
                    waiting.add(future := self.submit(work, chunk))
                    future.add_done_callback(ended.put)
                if not waiting:
                    return
                waiting.discard(future := ended.get())
                yield from future.result()
        finally:
            for future in waiting:
                future.cancel()

    @property
    def page(self) -> Optional[str]:
        """The address of a page that shows the cluster; None = no peerd in reach has --http."""
        return find_page(self.program, self.options)

    @property
    def _max_workers(self) -> int:
        """Dask reads this attribute of the standard executors, and keeps that many calls in flight."""
        return self.max_workers or count_slots(self.program, self.options)

    def _repr_html_(self) -> str:
        page = html.escape(self.page or '')
        return f'PeerExecutor: <a href="{page}">{page}</a>' if page else 'PeerExecutor'

    async def __aenter__(self) -> 'PeerExecutor':
        return self

    async def __aexit__(self, *_: object) -> None:
        import asyncio  # which workers need not load
        await asyncio.get_running_loop().run_in_executor(None, self.shutdown)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self.changed:
            self.is_shut = True
            held = list(self.held) if cancel_futures else []
        for future in held:
            future.cancel()
        with contextlib.suppress(queue.Empty):
            while cancel_futures and (call := self.calls.get_nowait()):
                call.future.cancel()
                call.future.set_running_or_notify_cancel()  # tells those that wait
                self.end(call, False)
        self.calls.put(None)
        if wait and not self.is_own_thread():
            self.sender.join()

    def terminate_workers(self) -> None:
        """Shut down, cancel the calls that wait, and stop those that run on any host."""
        self.shutdown(wait=False, cancel_futures=True)
        if self.n_open:
            self.runner.process.terminate()

    def end(self, call: Call, has_run: bool = True) -> 'Future[Any]':
        """Count a call out, and give up its files."""
        with self.changed:
            self.n_spooled -= 0 if call.pickle else call.files[-1].size
            self.n_running -= has_run
            self.n_open -= 1
            self.held.discard(call.future)
            self.changed.notify_all()
        call.files.clear()
        return call.future

    def send(self) -> None:
        while call := self.next_call():
            with self.changed:
                self.changed.wait_for(lambda: not self.max_workers or self.n_running < self.max_workers)
                self.n_running += 1
            if call.future.set_running_or_notify_cancel():
                call.runner.send(call)
            else:
                self.end(call)
            if self.max_workers:
                call.runner.flush()
        self.runner.close()
        remove(self.spool, os.getpid())
        executors.discard(self)
