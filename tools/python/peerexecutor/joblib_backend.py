"""The joblib backend 'peerexec'. It serves joblib 1.2, which polls results, and later ones, which use callbacks."""

import functools
import hashlib
import os
import pickle
import sys
import threading
import time
from typing import Any, Iterable, Optional

from joblib import register_parallel_backend  # type: ignore
from joblib._parallel_backends import (AutoBatchingMixin, FallbackToBackend, ParallelBackendBase,  # type: ignore
                                       SequentialBackend)

from . import memmaps, worker
from .outcomes import AsyncResult, Callback
from .pickles import Main, dumps
from .pool import Pool
from .trust import Trust, is_inert


# Scripts catch the TypeError of pickle, or the PicklingError of loky.
UnpicklableType = type('TypeError', (TypeError, pickle.PicklingError), {})


def fail_as_loky(pickler: Any) -> Any:
    def dump(self: Any, value: Any) -> None:
        try:
            pickler.dump(self, value)
        except Exception as error:
            kind = UnpicklableType if isinstance(error, TypeError) else pickle.PicklingError
            raise kind(f'could not pickle the task to send it to the workers: {error}') from error
    return pickler and type('Pickler', (pickler,), {'dump': dump})


class Names(Main):
    """Raises PicklingError for any task that cannot be pickled, as joblib's users expect."""
    sends_registered = True

    @functools.cached_property
    def pickler(self) -> Any:
        return fail_as_loky(super().pickler)

    @functools.lru_cache(1)
    def cloud_pickler(self) -> Any:
        return fail_as_loky(super().cloud_pickler())


NAMES = Names(None, functools.partial(memmaps.reduce_any, memmaps.as_buffer))  # for the keys of pools
lock = threading.RLock()  # protects `idle`, and the pool of each backend
idle: list[tuple[object, Pool]] = []  # the last pools with their keys; the next Parallel reuses their workers
FRESH_S = 10  # for which a count of slots is reused
counted: dict[str, tuple[float, int]] = {}  # by the choice of hosts: until when, and their slots


def after_fork() -> None:
    global lock
    lock = threading.RLock()
    idle.clear()


os.register_at_fork(after_in_child=after_fork)


def is_similar(key: Any, other: Any) -> bool:
    """Return whether two pools differ at most in their number of processes."""
    return ({**key[0], 'processes': 0}, *key[1:]) == ({**other[0], 'processes': 0}, *other[1:])


def park(key: object, pool: Pool) -> None:
    """Two sizes are kept, since scikit-learn alternates between the user's n_jobs and the default. Other pools are
    closed with their last references. The lock is held."""
    idle[:] = [*[entry for entry in idle if entry[0] != key and is_similar(entry[0], key)][-1:], (key, pool)]


class Polled:
    """A result for joblib 1.2, which tells a KeyboardInterrupt of a call from that of the script."""

    def __init__(self, result: AsyncResult[list[Any]]) -> None:
        self.result = result

    def get(self, timeout: Optional[float] = None) -> list[Any]:
        try:
            return self.result.get(timeout)
        except KeyboardInterrupt as error:
            if error is not self.result.outcome.value:
                raise
            raise sys.modules['joblib.my_exceptions'].WorkerInterrupt() from error


def start_pool(settings: dict[str, Any]) -> Pool:
    settings = {'inherit': False, **settings}  # like loky
    pool = Pool(**settings)
    reduce = functools.partial(memmaps.reduce_any, pool.executor.copies.preserve)
    pool.executor.names = Names(None, reduce, None if settings['inherit'] is False else pool.executor.names.meet)
    pool.executor.sharing = None  # like loky
    pool.dispatcher.exits_in_order = True  # nobody closes the last pool
    return pool


class PeerBackend(AutoBatchingMixin, ParallelBackendBase):
    """Further keywords of parallel_config () are those of Pool, as in parallel_config('peerexec', cluster='lab')."""

    default_n_jobs = -1
    supports_timeout = supports_retrieve_callback = supports_inner_max_num_threads = True

    def __init__(self, nesting_level: Optional[int] = None, inner_max_num_threads: Optional[int] = None,
                 options: Iterable[object] = (), **keywords: Any) -> None:
        super().__init__(nesting_level=nesting_level, inner_max_num_threads=inner_max_num_threads)
        if isinstance(options, str):
            raise TypeError(f'options must be a list of words, such as {options.split()}')
        self.keywords: dict[str, Any] = {**keywords, 'options': list(map(str, options))}
        self.settings: dict[str, Any] = {}  # of the pool that the current Parallel needs
        self.pool: Optional[Pool] = None
        self.is_configured = False
        self.key: object = None  # equal for pools that can replace each other
        self.protect_above: Optional[int] = None  # bytes of an array; None = never
        self.n_slots = 1

    def effective_n_jobs(self, n_jobs: Optional[int]) -> int:
        if n_jobs == 0:
            raise ValueError('n_jobs == 0 in Parallel has no meaning')
        if worker.current:  # the other slots are busy with the outer loop
            return 1
        n_jobs = self.default_n_jobs if n_jobs is None else n_jobs
        if n_jobs > 0:
            return n_jobs
        n_slots = self.count_slots()
        if n_jobs == -1:
            return max(n_slots, 2)  # with 1, joblib would run the calls in this process, even under --not-here
        return max(n_slots + 1 + n_jobs, 1)

    def count_slots(self) -> int:
        """Ask a pool of all slots, which the next Parallel with n_jobs=-1 then uses."""
        hosts = repr([self.keywords.get(name) for name in ('program', 'cluster', 'ssh', 'options')])
        with lock:
            if time.monotonic() > counted.get(hosts, (0, 0))[0]:
                settings = self.settings_for(None)
                key = self.key_of(settings)
                pool = next((pool for other, pool in [(self.key, self.pool), *idle] if pool and other == key), None)
                if not pool:
                    pool = start_pool(settings)
                    if all(is_similar(key, other) for other, _ in idle):
                        park(key, pool)
                counted[hosts] = time.monotonic() + FRESH_S, pool._processes
            return counted[hosts][1]

    def settings_for(self, processes: Optional[int]) -> dict[str, Any]:
        environment = {**self.thread_limits(), **self.keywords.get('environment', {})}
        return {**self.keywords, 'processes': processes, 'environment': environment, 'import_main': False}

    def key_of(self, settings: dict[str, Any]) -> object:
        digest = hashlib.sha256()  # arguments may not be comparable, or may have changed
        for part in dumps((settings.get('initializer'), tuple(settings.get('initargs', ()))), NAMES).parts:
            digest.update(part)
        return {**settings, 'initializer': digest.digest(), 'initargs': None}, os.getcwd(), dict(os.environ)

    def thread_limits(self) -> dict[str, str]:
        """A slot stands for one CPU, so BLAS and OpenMP get one thread unless the user has chosen a number."""
        chosen = self.inner_max_num_threads
        return {name: str(chosen or os.environ.get(name, 1)) for name in self.MAX_NUM_THREADS_VARS}

    def configure(self, n_jobs: Optional[int] = 1, parallel: object = None, max_nbytes: Optional[int] = None,
                  mmap_mode: Optional[str] = 'r', **keywords: Any) -> int:
        n = self.effective_n_jobs(n_jobs)
        if n == 1:
            raise FallbackToBackend(SequentialBackend(nesting_level=self.nesting_level))
        self.terminate()
        self.parallel, self.protect_above = parallel, max_nbytes if mmap_mode == 'r' else None
        self.n_slots = n
        self.settings = self.settings_for(None if n_jobs in (None, -1) else n)
        if keywords.get('initializer') is not None:
            self.settings.update(initializer=keywords['initializer'], initargs=tuple(keywords.get('initargs', ())))
        if keywords.get('maxtasksperchild') is not None:
            self.settings['maxtasksperchild'] = keywords['maxtasksperchild']
        self.open_pool()
        self.is_configured = True
        return n

    @property
    def _pool(self) -> Optional[Pool]:
        """As in joblib's own backends with a pool."""
        return self.open_pool() if self.is_configured else None

    def open_pool(self) -> Pool:
        """Workers keep the directory and the environment that they started with, so a change needs new ones."""
        with lock:
            if not self.pool:
                self.key = self.key_of(self.settings)
                pool = next((pool for key, pool in idle if key == self.key and not pool.dispatcher.is_closed), None)
                idle[:] = [(key, other) for key, other in idle if other is not pool and is_similar(key, self.key)]
                self.pool = pool or start_pool(self.settings)
            return self.pool

    def protect(self, value: Any, views: dict[int, Any]) -> Any:
        """Make a large array read-only, as joblib's own process backends do, so that a write fails as it does there."""
        if id(value) in views:
            return views[id(value)]
        if self.protect_above is None or type(value) is not getattr(sys.modules.get('numpy'), 'ndarray', None) or \
                value.nbytes <= self.protect_above or value.dtype.hasobject or not value.flags.forc or \
                memmaps.find_memmap(value) is not None:
            return value
        view = views[id(value)] = value.view()
        view.flags.writeable = False
        return view

    def submit(self, func: Any, callback: Callback = None) -> AsyncResult[list[Any]]:
        pool, views = self.open_pool(), dict[int, Any]()
        func.items = [(function, tuple(self.protect(value, views) for value in arguments),
                       {name: self.protect(value, views) for name, value in keywords.items()})
                      for function, arguments, keywords in func.items]
        return pool.apply_async(func, callback=callback, error_callback=callback)

    def start_call(self) -> None:
        """Parallel.__call__ () calls this. If it returns a generator, the script goes on during the loop."""
        items = sys._getframe(1).f_locals.get('iterable')
        if self.is_configured and is_inert(items) and not getattr(self.parallel, 'return_generator', False):
            self.open_pool().executor.blobs.trust = Trust()

    def stop_call(self) -> None:
        """The loop is over, so the script may change its arrays."""
        if pool := self.pool:
            pool.executor.blobs.end_trust()

    def batch_completed(self, batch_size: int, duration: float) -> None:
        """Each batch compares its arrays with those that were sent. Let batches grow until that keeps no slot idle."""
        least = 4 * pool.executor.comparing_s * self.n_slots if (pool := self.pool) else 0
        super().batch_completed(batch_size, duration / max(least / self.MIN_IDEAL_BATCH_DURATION, 1))

    def apply_async(self, func: Any, callback: Callback = None) -> Any:
        """The name of submit () before joblib 1.5."""
        result = self.submit(func, callback)
        return result if hasattr(ParallelBackendBase, 'retrieve_result_callback') else Polled(result)

    def retrieve_result_callback(self, out: Any) -> list[Any]:
        if isinstance(out, BaseException):
            raise out
        return out

    def terminate(self) -> None:
        """Keep the pool for the next Parallel."""
        self.stop_call()
        with lock:
            if self.pool:
                park(self.key, self.pool)
            self.pool = None
        self.is_configured = False
        self.reset_batch_stats()

    def abort_everything(self, ensure_ready: bool = True) -> None:
        with lock:
            pool, self.pool = self.pool, None
        if pool:
            pool.dispatcher.exits_in_order = False
            pool.terminate()


register_parallel_backend('peerexec', PeerBackend)
