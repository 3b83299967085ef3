"""Calls that need the same resources share a `peer-run`, its workers, and a queue."""

import collections
import concurrent.futures
from typing import Callable

from .calls import Call
from .transport import Runner
from .window import Window

IDLE_MAX = 8  # lanes for options; beyond that, idle ones are closed
Launch = Callable[[tuple[str, ...], bool], Runner]


class Lane:
    def __init__(self, runner: Runner) -> None:
        self.runner, self.window = runner, Window()
        self.resumptions: collections.deque[Call] = collections.deque()
        self.waiting: collections.deque[Call] = collections.deque()  # urgent ones are added in front
        self.n_calls = 0  # that wait here, run, or are suspended


class Lanes:
    """The lanes between two interrupts. After Ctrl-C, new calls get new ones, and earlier calls fail with these."""

    def __init__(self, launch: Launch) -> None:
        self.launch, self.main = launch, Lane(launch((), False))
        self.others: dict[tuple[tuple[str, ...], bool], Lane] = {}

    def find(self, words: tuple[str, ...], is_local: bool) -> Lane:
        if not (words or is_local) or self.main.runner.was_killed():
            return self.main
        lane = self.others.get((words, is_local))
        if not lane or not lane.runner.is_open():
            self.trim()
            try:
                lane = self.others[words, is_local] = Lane(self.launch(words, is_local))
            except (OSError, RuntimeError) as error:
                raise concurrent.futures.BrokenExecutor(f'cannot start another peer-run: {error}') from error
        return lane

    def trim(self) -> None:
        for key, lane in list(self.others.items()):
            if len(self.others) >= IDLE_MAX and not lane.n_calls and not lane.runner.n_values:
                self.others.pop(key).runner.close_input()

    def close(self) -> None:
        for lane in self.others.values():
            lane.runner.process.terminate()
