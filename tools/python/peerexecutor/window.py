"""Decides how many calls `peer-run` has at once. The others wait in the executor, where they can be cancelled."""

import functools
import os
from typing import Any, Optional

SLOT = 512      # the room of one slot; a call takes between 2 and half of it
AHEAD_S = 0.02  # of work that may wait at a slot, beyond one call
KINDS_MAX = 1024


def kind_of(function: Any) -> object:
    """Return a key for calls that probably take about as long as each other."""
    if isinstance(function, functools.partial):
        first = function.args[0] if function.args else None
        return kind_of(function.func), kind_of(first) if callable(first) else None
    code = getattr(function, '__code__', None)
    return id(code) if code else str(getattr(function, '__qualname__', None) or id(type(function)))


class Window:
    """The executor's lock protects it."""

    def __init__(self, max_workers: Optional[int]) -> None:
        self.max_workers, self.slots = max_workers, len(os.sched_getaffinity(0))
        self.load = self.n_calls = 0
        self.seconds: dict[object, float] = {}  # by kind: a mean that rises at once and falls slowly

    def weigh(self, kind: object) -> int:
        seconds = self.seconds.get(kind, 1)
        return max(int(SLOT / (2 + AHEAD_S / (seconds + 1e-6))), 2)

    def fits(self, weight: int) -> bool:
        return self.load + weight <= self.slots * SLOT and self.n_calls != self.max_workers

    def learn(self, kind: object, seconds: float) -> None:
        if len(self.seconds) > KINDS_MAX:
            self.seconds.clear()
        mean = self.seconds.get(kind, seconds)
        self.seconds[kind] = mean + (seconds - mean) / (2 if seconds > AHEAD_S else 16)
