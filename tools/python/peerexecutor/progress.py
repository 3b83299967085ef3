"""Describes the job to the monitors. `peer-run` cannot: it sees batches, and neither queued calls nor exceptions."""

import collections
from typing import Optional

from .messages import Answer
from .protocol import REPORT, REPORT_HEAD
from .transport import Runner

DELAY_S = 0.1      # after a change, so that one report covers many calls
FAILURES_MAX = 16  # in that time; earlier ones are only counted
DETAILS_MAX = 4096
Unit = tuple[int, Optional[Answer], str, str]  # a call's number, its answer, and the type and text of its exception


class Progress:
    """Runs in the event loop."""

    def __init__(self, runner: Runner, name: str) -> None:
        self.runner, self.name, self.is_due = runner, name, False
        self.n_begun = self.n_done = self.n_failed = self.n_expected = 0
        self.measured: list[Unit] = []
        self.failures: collections.deque[Unit] = collections.deque(maxlen=FAILURES_MAX)

    def touch(self) -> None:
        if not self.is_due:
            self.is_due = True
            self.runner.loop.later(DELAY_S, self.send)

    def expect(self, n_more: int) -> None:
        """The total is known, until more calls than these begin."""
        self.n_expected = max(self.n_expected, self.n_begun) + n_more
        self.touch()

    def fail(self, number: int, answer: Optional[Answer], summary: str, details: str) -> None:
        self.n_failed += 1
        self.failures.append((number, answer, summary, details[-DETAILS_MAX:]))

    def send(self) -> None:
        known = max(self.n_begun, self.n_expected)
        counts = known, self.n_done, self.n_failed, 0 < known == self.n_expected
        for number, answer, summary, details in [*self.measured, *self.failures] or [(0, None, '', '')]:
            usage = (int(answer.seconds * 1e9), int(answer.cpu_seconds * 1e9), answer.peak_kib << 10) if answer else \
                (0, 0, 0)
            texts = '\0'.join([self.name, answer.host if answer else '', summary, details])
            self.runner.put(REPORT, number, REPORT_HEAD.pack(*counts, *usage), texts.encode(errors='replace'))
        self.is_due, self.measured = False, []
        self.failures.clear()
