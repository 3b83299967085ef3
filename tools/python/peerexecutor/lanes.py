"""Calls with similar options share a queue and a window, so those that cannot start do not hold up the others."""

import collections

from .calls import Call
from .progress import Progress
from .settings import DEFAULTS
from .starts import Starts
from .transport import Runner
from .window import Window

IDLE_MAX = 64  # lanes; beyond that, one is forgotten with its last call


class Lane:
    def __init__(self, runner: Runner, key: object, cpus: int) -> None:
        self.runner, self.key, self.cpus, self.window, self.starts = runner, key, cpus, Window(), Starts()
        self.resumptions: collections.deque[Call] = collections.deque()
        self.waiting: collections.deque[Call] = collections.deque()  # urgent ones are added in front
        self.n_calls = 0     # that wait here, run, or are suspended
        self.n_requests = 0  # that peer-run has


class Lanes:
    """The lanes of one `peer-run`. After Ctrl-C, new calls get new ones, and earlier calls fail with these."""

    def __init__(self, runner: Runner, name: str) -> None:
        self.runner, self.main, self.progress = runner, Lane(runner, None, 1), Progress(runner, name)
        self.others: dict[object, Lane] = {}
        runner.loop.post(self.progress.send)

    def find(self, call: Call) -> Lane:
        """Amounts of memory within a factor of two share a lane."""
        options = call.options
        if options is DEFAULTS and not call.is_local:
            return self.main
        key = options.cpus > 1 and options.cpus, options.memory_bytes().bit_length(), options.gpu, options.need, \
            options.priority is not None and (options.priority,), call.is_local
        if not any(key):
            return self.main
        if key not in self.others:
            self.others[key] = Lane(self.runner, key, options.cpus)
        return self.others[key]

    def trim(self, idle: Lane) -> None:
        if len(self.others) > IDLE_MAX:
            self.others.pop(idle.key, None)

    def close(self) -> None:
        self.progress.expect(0)
        self.progress.send()
        self.runner.end()
