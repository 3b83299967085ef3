"""Starts workers, so that no call waits for one that is slow to start.

A worker that has not run the script and the initializer, or lacks a module of a call, declines the call. So does a host
without an idle worker. The call returns to its queue, and the worker gets a request that only prepares it. That request
occupies the slot, so calls go to other workers meanwhile."""

import dis
import functools
import importlib.util
import itertools
import types
from typing import Any, Optional

from .messages import NOBODY
from .paths import FUNCTION

PATIENCE_S = 1       # after which a call that waits for a start may cause another one
OWN_PATIENCE_S = 30  # the same for a new local worker, so that a slow initializer adds no remote ones
REFUSALS_MAX = 16    # in a row, after which a worker that seems idle is taken to have ended
# Instructions of import statements, and those that precede the first statement of a function.
IMPORTING = ('IMPORT', 'LOAD_CONST', 'LOAD_COMMON_CONSTANT', 'LOAD_SMALL_INT', 'STORE_FAST', 'STORE_DEREF', 'POP_TOP',
             'SWAP', 'ROT_TWO', 'NOP', 'RESUME', 'MAKE_CELL', 'COPY_FREE_VARS', 'EXTENDED_ARG')
numbers = itertools.count(1)  # of workers; as in multiprocessing, all pools of a process share them


@functools.lru_cache(1024)
def find_first_imports(code: types.CodeType, package: Optional[str]) -> list[str]:
    """Return the imports with which a function begins, as `module:` or `module:name`. A later one may depend on what
    the function does before, such as setting CUDA_VISIBLE_DEVICES."""
    steps = list(itertools.takewhile(lambda step: step.opname.startswith(IMPORTING), dis.get_instructions(code)))
    found: list[str] = []
    for level, names, step in zip(steps, steps[1:], steps[2:]):
        if step.opname == 'IMPORT_NAME' and (level.argval == 0 or level.argval == 1 and package):
            module = importlib.util.resolve_name('.' * level.argval + step.argval, package)
            found += [f'{module}:{name}' for name in names.argval or ['']]
    return found


def list_imports(function: Any) -> list[str]:
    own = function.__func__ if isinstance(function, types.MethodType) else function
    return find_first_imports(own.__code__, own.__globals__.get('__package__')) if type(own) is FUNCTION else []


class Starts:
    """The workers of a lane."""

    def __init__(self) -> None:
        self.ready: set[bytes] = set()         # some may have ended since
        self.starting: dict[bytes, float] = {}  # when each has begun
        self.ended: dict[bytes, int] = {}       # the last request that was sent before each one's start ended
        self.own: set[bytes] = set()            # local ones
        self.answered = NOBODY                  # the last one, unless a request was sent since
        self.awaited: set[bytes] = set()        # the starting ones for which a call waits
        self.n_refusals = 0                     # of requests for an idle worker, since the last answer

    def meet(self, worker: bytes) -> None:
        self.ready.add(worker)
        self.answered, self.n_refusals = worker, 0

    def refuse(self, worker: bytes, n_requests: int, max_workers: Optional[int]) -> Optional[set[bytes]]:
        """If the host of a new worker already has max_workers, return those that are starting, for which calls wait
        again. Further workers there would only share its link and its memory."""
        others = {one for one in self.ready.union(self.starting) if one[:8] == worker[:8]}
        if not max_workers or worker in others or len(others) < max_workers:
            return None
        starting = others - self.ready
        self.awaited |= starting
        self.n_refusals += n_requests < len(self.ready)
        if self.n_refusals > REFUSALS_MAX and self.ready:
            self.ready.pop()
        return starting

    def begin(self, worker: bytes, is_own: bool, now: float) -> float:
        """Return for how long a call is to wait. That doubles, so a slow initializer causes few surplus workers."""
        least = OWN_PATIENCE_S if is_own and worker not in self.ready else PATIENCE_S
        self.own.update([worker] * is_own)
        self.ready.discard(worker)
        self.starting[worker] = now
        self.awaited.add(worker)
        return max(least, now - min(self.starting.values()))

    def choose_host(self, n_requests: int) -> bytes:
        """Return where to send a request; NOBODY = anywhere. A host that is fetching software is slow even to decline,
        so it must not get a request for which a local worker has just become idle."""
        idle, self.answered = self.answered, NOBODY
        is_better = idle in self.own and n_requests < len(self.ready) and not self.own.issuperset(self.starting)
        return idle[:8] + bytes(2) + idle[10:] if is_better else NOBODY  # without its slot

    def end(self, worker: bytes, last_request: int) -> None:
        del self.starting[worker]
        self.awaited.discard(worker)
        self.ended[worker] = last_request

    def is_outdated(self, worker: bytes, request: int) -> bool:
        """Return whether a request may have been declined during a start that has ended since."""
        return request <= self.ended.get(worker, 0)

    def admits(self, n_waiting: int, n_requests: int, n_slots: int, max_workers: Optional[int]) -> bool:
        """Return whether to send a further request: a ready worker is idle, or the calls need another worker."""
        if n_requests < len(self.ready):
            return True
        n_used = n_requests + len(self.awaited)
        return n_waiting > len(self.awaited) and n_used < (max_workers or n_used + 1) and \
            (bool(self.ready) or n_used < n_slots)
