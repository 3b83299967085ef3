"""Runs the tasks of `dask.array.store ()` on threads of the script, as Dask's default scheduler does.

Such a task writes into its target, such as a memmap or a netCDF file. A worker would write into a copy, or race with
other workers for the file. Only a Zarr array on disk, without a lock, is made for writers in several processes."""

import functools
import itertools
import os
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any, Callable, Optional

from .paths import FUNCTION, find_reader

STORES = ('dask', 'store_chunk'), ('dask', 'load_store_chunk'), ('xarray', '_finalize_store')  # the last closes a file
OBJECTS_MAX, ITEMS_MAX = 512, 32  # that are visited in one task, and in one container
NOTICE = ("the tasks of dask.array.store() run in this process, together with the steps that Dask has fused into them, "
          'because other processes cannot write to their target; to write from all hosts, use to_zarr()')


def package_of(value: Any) -> str:
    return str(type(value).__module__).partition('.')[0]


def list_parts(task: Any) -> list[Any]:
    """Return the functions and arguments near the top of a task, in the form of any version of Dask."""
    parts = [task]
    for part in parts:
        kind: Any = type(part)
        if len(parts) < OBJECTS_MAX and (kind in (tuple, list, dict, functools.partial) or package_of(part) == 'dask'):
            parts += itertools.islice(find_reader(kind)(part), ITEMS_MAX)
    return parts


def is_durable_zarr(value: Any) -> bool:
    if package_of(value) != 'zarr' or not hasattr(value, 'shape'):
        return False
    return type(value.store).__name__ not in ('dict', 'KVStore', 'MemoryStore') and \
        getattr(value, 'synchronizer', None) is None


def may_be_target(value: Any) -> bool:
    return hasattr(type(value), '__setitem__') and hasattr(value, 'shape') and not is_durable_zarr(value)


def needs_script(task_info: Any) -> bool:
    if type(task_info) is not tuple:
        return False
    parts = list_parts(task_info[0])
    if not any(type(part) is FUNCTION and (str(part.__module__).partition('.')[0], part.__name__) in STORES
               for part in parts):
        return False
    inputs = [value for value in task_info[1].values() if type(value) is not sys.modules['numpy'].ndarray]
    return not any(map(is_durable_zarr, parts + inputs)) or any(map(may_be_target, parts + inputs)) or \
        any(type(part).__name__.lower().endswith('lock') for part in parts)


def order_locks(target: Any) -> None:
    """Make a netCDF target of xarray take the locks of the C libraries in the same order as readers do.

    xarray orders locks by their addresses, in a way that gives writers the opposite order in about one process of 20.
    A thread that reads one file and a thread that writes another can then deadlock."""
    reading = getattr(sys.modules.get('xarray.backends.netCDF4_'), 'NETCDF4_PYTHON_LOCK', None)
    writing: Any = getattr(getattr(target, 'datastore', None), 'lock', None)
    shared = getattr(reading, 'locks', ())
    if shared and set(shared) <= set(getattr(writing, 'locks', ())):
        writing.locks = (*shared, *(lock for lock in writing.locks if lock not in shared))


@functools.lru_cache(1)
def find_threads(_pid: int) -> ThreadPoolExecutor:
    return ThreadPoolExecutor(len(os.sched_getaffinity(0)))


def run(execute: Callable[[list[Any]], list[Any]], batch: list[Any], is_resident: Callable[[Any], bool]) -> list[Any]:
    return execute([(key, (task, {name: value.result() if is_resident(value) else value
                                  for name, value in inputs.items()}), *rest) for key, (task, inputs), *rest in batch])


def store_here(executor: Any, execute: Callable[..., Any], batch: list[Any],
               is_resident: Callable[[Any], bool] = lambda _: False) -> Optional[Future[Any]]:
    """Start a batch of Dask's tasks if it stores a chunk. `is_resident` recognises the futures among its inputs."""
    if 'dask.array' not in sys.modules or not any(needs_script(item[1]) for item in batch):
        return None
    for _, (task, inputs), *_ in batch:
        for part in *list_parts(task), *inputs.values():
            if package_of(part) == 'xarray' and hasattr(type(part), '__setitem__'):
                order_locks(part)
    executor.note_local_work(NOTICE)
    return find_threads(os.getpid()).submit(run, execute, batch, is_resident)
