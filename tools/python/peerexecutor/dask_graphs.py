"""Runs the task graphs of Dask so that their large intermediate results stay on the workers.

Dask's local scheduler keeps the result of each task in a cache, and passes it to the tasks that depend on it. Here the
cache has the future of a resident result instead, which the executor replaces by its value in the worker."""

import importlib
import weakref
from concurrent.futures import Future
from typing import Any, Callable

from .dask_stores import store_here
from .futures import Result, Watcher

# Callbacks that are given the result of each task, and are known to ignore it.
IGNORE_RESULTS = 'dask.diagnostics.profile.Profiler', 'tqdm.dask.TqdmCallback'
ABOUT_RESULTS = 'cache', 'dumps', 'loads', 'pack_exception', 'get_id'  # keywords of get_async () that need real ones


def run_task(execute: Callable[[list[Any]], list[Any]], batch: list[Any]) -> Any:
    """Return the bare result of the only task of a batch."""
    (_, (result, _), _), = execute(batch)
    return result


def reads_results(callback: tuple[Any, ...]) -> bool:
    kind = type(getattr(callback[3], '__self__', None))
    return callback[3] is not None and f'{kind.__module__}.{kind.__qualname__}' not in IGNORE_RESULTS


class Outcome:
    """Replaces the future of a batch in the hands of Dask."""

    def __init__(self, key: Any, future: Result[Any], is_output: bool) -> None:
        self.key, self.future, self.is_output = key, future, is_output

    def add_done_callback(self, callback: Callable[['Outcome'], None]) -> None:
        """The future keeps its callbacks. A reference back to it would delay freeing its value."""
        waiting = [self]

        def report(_: object) -> None:
            callback(waiting.pop())
        if self.is_output:
            self.future.add_done_callback(report)
        else:
            self.future.add_done_callback(Watcher(report))

    def result(self) -> list[Any]:
        value = self.future if self.future.is_resident and not self.is_output else self.future.result()
        return [(self.key, (value, None), False)]


def compute(executor: Any, graph: Any, keys: Any, keywords: dict[str, Any]) -> Any:
    dask, get_async = importlib.import_module('dask'), importlib.import_module('dask.local').get_async
    n_slots = keywords.pop('num_workers', None) or getattr(executor, '_max_workers', 1)
    callbacks = keywords.get('callbacks') or importlib.import_module('dask.callbacks').Callback.active
    if any(map(reads_results, callbacks)) or dask.config.get('cache', None) is not None or \
            not keywords.keys().isdisjoint(ABOUT_RESULTS):
        return get_async(executor.submit, n_slots, graph, keys, **keywords)
    outputs = set(importlib.import_module('dask.core').flatten([keys]))
    futures: weakref.WeakSet[Result[Any]] = weakref.WeakSet()

    def submit(execute: Callable[[list[Any]], list[Any]], batch: list[Any]) -> Any:
        if stored := store_here(executor, execute, batch, lambda value: isinstance(value, Future)):
            return stored
        futures.add(future := executor.submit(run_task, execute, batch))
        return Outcome(batch[0][0], future, batch[0][0] in outputs)
    try:
        return get_async(submit, n_slots, graph, keys, **{**keywords, 'chunksize': 1})
    finally:
        for future in list(futures):  # a traceback would keep their values, which shutdown () would then fetch
            future.abandon()
