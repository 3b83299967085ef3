"""`concurrent.futures.wait ()` and `as_completed ()` for the futures of subtasks.

Such a future changes only while its call is suspended, and the standard functions would block without suspending it. So
a worker with task trees redirects them. Calls without a subtask's future go to copies of the originals."""

import concurrent.futures
import contextlib
import queue
import time
import types
from concurrent.futures import ALL_COMPLETED, FIRST_COMPLETED, FIRST_EXCEPTION, Future
from typing import Any, Generator, Iterable, Iterator, Optional

from .messages import ALL, ANY
from .subtasks import SubtaskFuture, Subtasks

REDIRECTIONS = '''def wait(fs, timeout, return_when):
    return redirected[0](fs, timeout, return_when)
def as_completed(fs, timeout):
    fs = redirected[1](fs, timeout)
    yield from fs'''
ORIGINALS: Any = concurrent.futures.wait, concurrent.futures.as_completed
standard_wait, standard_as_completed = (types.FunctionType(one.__code__, one.__globals__) for one in ORIGINALS)


def find_owner(futures: set[Future[Any]]) -> Optional[Subtasks]:
    return next((future.owner for future in futures if type(future) is SubtaskFuture and not future.is_done()), None)


def find_completions(owner: Subtasks, pending: set[Future[Any]], wants_all: bool,
                     deadline: Optional[float]) -> Generator[Future[Any], None, None]:
    """Take each future from the set and yield it when it is done, until the deadline."""
    ended: queue.SimpleQueue[Future[Any]] = queue.SimpleQueue()
    own = {future.index for future in pending if type(future) is SubtaskFuture and future.owner is owner}
    owner.listeners.append(ended)
    try:
        for future in pending:
            if type(future) is not SubtaskFuture or future.owner is not owner:
                Future.add_done_callback(future, ended.put)
            elif future.is_done():
                ended.put(future)
        awaited = ALL if wants_all and own >= owner.unfinished else ANY
        while pending:
            left = None if deadline is None else max(deadline - time.monotonic(), 0)
            if own and not owner.wait_until(lambda: not ended.empty(), awaited, left):
                return
            try:
                future = ended.get(timeout=left)
            except queue.Empty:
                return
            if future in pending:
                pending.remove(future)
                own.discard(future.index if type(future) is SubtaskFuture else -1)
                yield future
    finally:
        owner.listeners.remove(ended)


def wait(fs: Iterable[Future[Any]], timeout: Optional[float], return_when: str) -> Any:
    futures = set(fs)
    if not (owner := find_owner(futures)) or return_when not in (ALL_COMPLETED, FIRST_COMPLETED, FIRST_EXCEPTION):
        return standard_wait(futures, timeout, return_when)
    deadline = None if timeout is None else time.monotonic() + timeout
    with contextlib.closing(find_completions(owner, set(futures), return_when == ALL_COMPLETED, deadline)) as found:
        for future in found:
            if return_when == FIRST_COMPLETED or \
                    return_when == FIRST_EXCEPTION and not future.cancelled() and future.exception() is not None:
                break
    return standard_wait(futures, 0, ALL_COMPLETED)


def as_completed(fs: Iterable[Future[Any]], timeout: Optional[float]) -> Iterator[Future[Any]]:
    pending = set(fs)
    del fs  # a future that was yielded is not kept
    if not (owner := find_owner(pending)):
        found = standard_as_completed(pending, timeout)
        del pending
        yield from found
        return
    n = len(pending)
    yield from find_completions(owner, pending, False, None if timeout is None else time.monotonic() + timeout)
    if pending:
        raise concurrent.futures.TimeoutError(f'{len(pending)} (of {n}) futures unfinished')


def install() -> None:
    """Modules may have imported the originals already, so their code is replaced, and not their names."""
    redirections: dict[str, Any] = {}
    exec(REDIRECTIONS, redirections)
    for original in ORIGINALS:
        original.__globals__['redirected'] = wait, as_completed
        original.__code__ = redirections[original.__name__].__code__
