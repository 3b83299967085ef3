"""Has each worker exit when its executor shuts down. The host answers such a request after the exit, and so commits the
files that the worker has flushed. cleanup.py is the other side. Everything here runs in the event loop."""

import functools
import time
from typing import Optional

from .calls import Call
from .cleanup import GRACE_S
from .loop import Loop
from .messages import EXITS, IS_ANCHORED, IS_ORDERLY, TASK, Answer
from .notices import notify
from .protocol import CALL_HEAD, ONLY_CALL, SUCCEEDED
from .transport import Runner

NAME = b'atexit'  # in the warnings of peer-run, in place of a function
QUEUE_S = 15      # beyond the time limit of an exit: for a free slot, and for the commit
SILENT_S = 10     # without a responsive host; one late answer of a loaded host makes it unresponsive
LOOK_S = 0.5
LOST = 'a worker on %s did not confirm its exit, so its buffered output, or what it writes at exit, may be lost: %s'


class Exits:
    def __init__(self, loop: Loop, timeout: Optional[float]) -> None:
        self.loop, self.timeout = loop, timeout
        self.is_wanted = self.is_orderly = True  # terminate_workers () changes these
        self.workers: dict[tuple[Runner, bytes], tuple[str, bytes]] = {}  # the host, and the last exported paths
        self.starts: dict[tuple[Runner, bytes], tuple[int, bool]] = {}  # the request, and whether the worker is local
        self.changed_at = self.heard_at = 0.0

    def meet(self, runner: Runner, answer: Answer, batch: list[Call]) -> None:
        """The worker may keep files open that only these calls have exported."""
        paths = [*{call.paths for call in batch}, *[file.paths for file in batch[0].files]]
        self.workers[runner, answer.worker] = answer.host, b''.join(paths)

    def end_starts(self) -> bool:
        """Cancel the starts of workers, and return whether those of new ones have ended. A local one writes to the
        user's files directly, so an orderly exit lets it finish."""
        for key, (request, is_own) in self.starts.items():
            if not (is_own and self.is_orderly):
                key[0].cancel(request)
                self.starts[key] = 0, is_own
        return self.starts.keys() <= self.workers.keys()

    def begin(self) -> None:
        """`workers` is empty once all have exited."""
        self.workers = {key: known for key, known in self.workers.items()
                        if self.is_wanted and key[0].is_open() and not key[0].was_killed()}
        timeout_ns = int(min(1e9 if self.timeout is None else self.timeout + 2 * GRACE_S, 1e9) * 1e9)
        flags = IS_ANCHORED | EXITS | IS_ORDERLY * self.is_orderly
        for (runner, worker), (_, paths) in self.workers.items():
            strings = NAME + b'\0' + paths
            runner.ask(ONLY_CALL + CALL_HEAD.pack(0, len(strings)) + strings,
                       TASK.pack(worker, timeout_ns, 0, flags, 0) + b'\0', functools.partial(self.end, runner, worker))
        self.changed_at = self.heard_at = time.monotonic()
        self.watch()

    def end(self, runner: Runner, worker: bytes, status: int, why: str) -> None:
        self.changed_at = time.monotonic()
        if (known := self.workers.pop((runner, worker), None)) and status != SUCCEEDED and why:
            notify(LOST % (known[0], why))

    def watch(self) -> None:
        """An exit needs a slot, which another job may hold for hours, and a host that is still there."""
        if not self.workers:
            return
        now = time.monotonic()
        if any(runner.n_hosts or not runner.is_settled.is_set() for runner, _ in self.workers):
            self.heard_at = now
        is_late = self.timeout is not None and now > self.changed_at + self.timeout + QUEUE_S
        if not is_late and now < self.heard_at + SILENT_S:
            return self.loop.later(LOOK_S, self.watch)
        notify(LOST % (', '.join(sorted({host for host, _ in self.workers.values()})),
                       'the host is busy; to wait longer, set exit_timeout' if is_late else 'the host is lost'))
        for runner in {runner for runner, _ in self.workers}:
            runner.process.terminate()
        self.workers.clear()
