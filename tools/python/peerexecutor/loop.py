"""An event loop. Its thread owns all calls, values and pipes of an executor, and never runs the user's code."""

import collections
import contextlib
import heapq
import itertools
import select
import socket
import threading
import time
from typing import Any, Callable

DOZE_S = 0.005
own_thread = threading.local()  # `is_own` is set in the threads of executors


def start_thread(work: Callable[..., None], *arguments: object) -> threading.Thread:
    class Own(threading.Thread):
        def run(self) -> None:
            """ipykernel 6.29 patches Thread.run () to send all output of a thread to the cell that has started it."""
            own_thread.is_own = True
            work(*arguments)
    thread = Own(daemon=True)
    thread.start()
    return thread


def is_own_thread() -> bool:
    """Return whether this is a callback of a future, which must not wait for other futures."""
    return getattr(own_thread, 'is_own', False)


class Loop:
    def __init__(self) -> None:
        self.inbox: collections.deque[tuple[Callable[..., object], tuple[Any, ...]]] = collections.deque()
        self.timers: list[tuple[float, int, Callable[[], object]]] = []
        self.numbers = itertools.count()
        self.poll = select.poll()
        self.handlers: dict[int, Callable[[], object]] = {}
        self.bell, self.rope = socket.socketpair()
        self.rope.setblocking(False)
        self.is_asleep = False  # only the loop's thread changes it, or a wake-up could be lost
        self.watch(self.bell.fileno(), select.POLLIN, lambda: self.bell.recv(4096))

    def post(self, work: Callable[..., object], *arguments: object) -> None:
        """Any thread may call this, also in a finalizer: it takes no lock."""
        self.inbox.append((work, arguments))
        if self.is_asleep:
            with contextlib.suppress(OSError):
                self.rope.send(b'.')

    def soon(self, work: Callable[..., object], *arguments: object) -> None:
        self.inbox.append((work, arguments))

    def later(self, seconds: float, work: Callable[[], object]) -> None:
        heapq.heappush(self.timers, (time.monotonic() + seconds, next(self.numbers), work))

    def watch(self, fd: int, events: int, handler: Callable[[], object]) -> None:
        """Without events, stop watching."""
        if events:
            self.handlers[fd] = handler
            self.poll.register(fd, events)
        elif self.handlers.pop(fd, None):
            self.poll.unregister(fd)

    def work(self) -> None:
        """Do what was posted so far."""
        for _ in range(len(self.inbox)):
            work, arguments = self.inbox.popleft()
            work(*arguments)

    def wait(self, dozes: bool) -> None:
        """Handle the descriptors and timers that are ready. Sleep until one is, unless work is posted. While the loop
        dozes, which is briefly, posted work does not wake it, and so accumulates."""
        self.is_asleep = not dozes
        left = 0 if self.inbox else self.timers[0][0] - time.monotonic() if self.timers else 3600
        ready = self.poll.poll(min(max(left, 0), DOZE_S if dozes else 3600) * 1000)
        self.is_asleep = False
        for fd, _ in ready:
            if handler := self.handlers.get(fd):
                handler()
        while self.timers and self.timers[0][0] <= time.monotonic():
            heapq.heappop(self.timers)[2]()

    def close(self) -> None:
        self.bell.close()
        self.rope.close()
