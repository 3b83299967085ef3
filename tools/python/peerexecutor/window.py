"""Decides how many calls `peer-run` has at once. The others wait in the executor, where they can be cancelled."""

import functools
import math
import os
from typing import Any, Callable

SLOT = 512      # the room of one slot; a call takes between 2 and half of it
AHEAD_S = 0.02  # of work that may wait at a slot, beyond one call
KINDS_MAX = 1024
BATCH_S = 0.01     # of work that may be sent to one slot together
OVERHEAD_S = 1e-5  # of a call in its worker
SMALL = 4096       # bytes of a call or a result; larger ones are sent singly


def kind_of(function: Any, identify: Callable[[Any], int] = id) -> object:
    """Return a key for calls that probably take about as long as each other. With `hash`, all workers agree on it."""
    if isinstance(function, functools.partial):
        first = function.args[0] if function.args else None
        return kind_of(function.func, identify), kind_of(first, identify) if callable(first) else None
    if type(function).__name__ == 'BatchedCalls' and function.items:  # of joblib
        return 'batch', kind_of(function.items[0][0], identify)
    code = getattr(function, '__code__', None)
    return identify(code) if code else str(getattr(function, '__qualname__', None) or type(function))


class Window:
    def __init__(self) -> None:
        self.slots, self.load = len(os.sched_getaffinity(0)), 0
        self.seconds: dict[object, float] = {}  # by kind: a mean that rises at once and falls slowly

    def expect(self, kind: object) -> float:
        return self.seconds.get(kind, 1)

    def weigh(self, kind: object) -> int:
        return max(int(SLOT / (2 + AHEAD_S / (self.expect(kind) + 1e-6))), 2)

    def batch(self, kind: object) -> int:
        """Return how many such calls may go to one slot together."""
        return min(int(BATCH_S / (self.expect(kind) + OVERHEAD_S)), SLOT // 4)

    def fits(self, weight: int) -> bool:
        return self.load + weight <= self.slots * SLOT

    def learn(self, kind: object, seconds: float, size: int, is_whole: bool) -> None:
        """A part of a call with subtasks can show that its kind is slow, but not that it is quick."""
        if len(self.seconds) > KINDS_MAX:
            self.seconds.clear()
        seconds = max(seconds, BATCH_S) if size > SMALL else seconds
        mean = self.seconds.get(kind, seconds if is_whole else math.inf)
        if is_whole or seconds > mean:
            self.seconds[kind] = mean + (seconds - mean) / (2 if seconds > AHEAD_S else 16)
