"""Connects the script's threads to the scheduler. One thread runs its event loop; another completes the futures, and so
runs their callbacks."""

import concurrent.futures
import contextlib
import os
import queue
import threading
import traceback
from typing import Any, Callable, Optional

from .calls import Call
from .futures import Result
from .hosts import Hosts
from .lanes import Lanes
from .loop import is_own_thread, start_thread
from .scheduler import Rules, Scheduler
from .spool import SPOOLED_MAX, Spool
from .transport import Client, Runner
from .values import Handle, Value

LINGER_S = 60  # after shutdown (), for which intermediate results stay on other hosts in case that they are never read


class Dispatcher:
    """launch    starts `peer-run` for a client
    on_end    is called last
    name      of the job; empty until it is known"""

    def __init__(self, launch: Callable[[Client], Runner], on_end: Callable[[], None],
                 spool: Spool, hosts: Hosts, rules: Rules, name: str) -> None:
        self.launch, self.on_end, self.pid, self.name = launch, on_end, os.getpid(), name
        self.scheduler = Scheduler(spool, hosts, rules, self.recompute)
        self.loop, self.values = self.scheduler.loop, self.scheduler.values
        self.deeds: queue.SimpleQueue[Optional[list[tuple[Any, ...]]]] = queue.SimpleQueue()
        self.lock = threading.RLock()  # protects what follows. Ctrl-C cannot leave it held, unlike `with` a Condition
        self.changed = threading.Condition(self.lock)
        self.futures: dict[Result[Any], None] = {}  # that are not complete, oldest first
        self.is_shut = self.cancels = self.has_ended = False
        self.is_quiet = threading.Event()           # all futures are complete, and the workers have exited
        self.may_linger = self.has_readers = True   # see LINGER_S; the script may still read a result
        self.is_lingering = False
        self.is_fed = False  # calls keep coming, and all slots have some
        self.runners: list[Runner] = []
        self.lanes = self.start_runner()

    def start(self) -> None:
        start_thread(self.run)
        self.completer = start_thread(self.complete)

    def start_runner(self) -> Lanes:
        with self.lock:
            runner = self.launch(self.scheduler)
            self.runners = [*(other for other in self.runners if other.exit_code is None), runner]
        return Lanes(runner, self.name)

    def restart(self) -> None:
        """Replace a runner that has had no call."""
        with self.lock:
            self.loop.post(self.lanes.close)
            self.lanes = self.start_runner()

    def renew(self) -> None:
        """Start again if `peer-run` was killed, as by Ctrl-C, which ends all earlier calls. The lock is held."""
        if self.lanes.runner.was_killed():
            self.loop.post(self.lanes.close)
            self.lanes = self.start_runner()

    # ---- on the threads of the user ----

    def rename(self, name: str) -> None:
        self.name = self.lanes.progress.name = name

    def expect(self, n_more: int) -> None:
        self.loop.post(self.lanes.progress.expect, n_more)

    def refuse_if_shut(self) -> None:
        if self.is_shut:
            raise RuntimeError('cannot schedule new futures after shutdown')

    def has_room(self, size: int) -> bool:
        """Beyond SPOOLED_MAX, arguments are written only if a slot would be idle without them."""
        spooled = list(self.scheduler.spooled.values())
        return sum(spooled) < SPOOLED_MAX or \
            len(spooled) <= self.lanes.main.window.slots and size <= self.scheduler.spool.room()

    def wait_for_spool(self, size: int) -> None:
        with self.lock:
            self.changed.wait_for(lambda: self.has_room(size) or is_own_thread() or self.has_ended)

    def add(self, call: Call, n_spooled: int) -> Result[Any]:
        future: Result[Any] = Result(self, call, Handle(call.value))
        call.future, call.lanes = future, self.lanes
        try:
            with self.lock:
                self.refuse_if_shut()
                if self.lanes.runner.was_killed() and not is_own_thread():
                    self.renew()
                call.lanes = self.lanes
                if n_spooled:
                    self.scheduler.spooled[call] = n_spooled
                self.futures[future] = None
                self.loop.post(self.scheduler.begin, call)
        except KeyboardInterrupt:  # the call may never reach the scheduler
            future.cancel()
            raise
        return future

    def note_cancelled(self, call: Call) -> None:
        self.loop.post(self.scheduler.cancel, call, True)

    def fetch(self, handle: Handle, timeout: Optional[float]) -> Value:
        """Return a resident value once it is on this host."""
        if self.pid != os.getpid():
            raise RuntimeError('a forked process cannot fetch a large result of its parent: '
                               'call result() before fork()')
        arrived: concurrent.futures.Future[None] = concurrent.futures.Future()
        with self.lock:
            if self.has_ended:
                return handle.value
            self.loop.post(self.bring, handle, arrived)
        arrived.result(timeout)
        return handle.value

    def shutdown(self, wait: bool, cancel_futures: bool, spares_first: bool = False) -> None:
        """`spares_first`: a call that found all slots free counts as begun, even if the loop has not woken yet."""
        with self.lock:
            self.is_shut = True
            self.cancels |= cancel_futures
            futures = [future for future in list(self.futures) if not future.done()] if cancel_futures else []
        for future in reversed(futures[spares_first:]):
            future.cancel()
        self.expect(0)  # which also wakes the loop
        if wait and not is_own_thread():
            self.is_quiet.wait()
            if not self.is_lingering:
                self.completer.join()

    def abandon(self) -> None:
        """Python exits, so intermediate results are no longer needed. The executor is shut down."""
        self.has_readers = False
        self.loop.post(self.stop_lingering)
        self.completer.join()

    def terminate(self) -> None:
        """If no call is running, the workers flush their files, or complete the exit that shutdown () has begun."""
        with self.lock:
            is_idle, exits = all(future.done() for future in list(self.futures)), self.scheduler.exits
            exits.is_wanted &= is_idle
            exits.is_orderly &= self.is_shut
            self.shutdown(wait=False, cancel_futures=True)
            for runner in () if is_idle else self.runners:
                runner.process.terminate()

    # ---- in the event loop ----

    def recompute(self, call: Call) -> bool:
        with self.lock, contextlib.suppress(OSError, RuntimeError):
            if not self.cancels:
                self.renew()
                call.lanes = self.lanes
                self.loop.soon(self.scheduler.begin, call)
                return True
        return False

    def bring(self, handle: Handle, arrived: 'concurrent.futures.Future[None]') -> None:
        if self.values.prepare(handle.value, True):
            arrived.set_result(None)
        else:
            handle.value.await_(lambda: self.bring(handle, arrived))

    def stop_lingering(self) -> None:
        self.may_linger = False

    def is_spared(self, value: Value) -> bool:
        return self.may_linger and not self.cancels and self.values.is_remote_intermediate(value)

    def has_spared(self) -> bool:
        return any(value.handle() and self.is_spared(value) for value in self.values.large)

    def linger(self) -> None:
        """Let shutdown () return, while the hosts still serve the intermediate results."""
        self.scheduler.exits.begin()
        while self.scheduler.exits.workers:
            self.turn()
        self.is_lingering = True
        self.deeds.put([(self.is_quiet.set,)])
        self.loop.later(LINGER_S, self.stop_lingering)
        while self.has_spared():
            self.turn()
        for value in [value for value in self.values.large if not self.has_readers and not value.is_here()]:
            self.values.resolve(value, None, error=RuntimeError(
                'this result was not read before Python began to exit: call result() earlier'))
        while not self.has_collected():
            self.turn()

    def has_collected(self) -> bool:
        """Futures outlive the executor, so fetch the resident results that still have one."""
        scheduler = self.scheduler
        with self.lock:
            if not self.is_shut or scheduler.open or self.loop.inbox:
                return False
        held = [handle for value in list(self.values.large) if (handle := value.handle()) and not self.is_spared(value)]
        if not all([self.values.prepare(handle.value, True) for handle in held]):
            return False
        for value in (handle.value for handle in held):
            try:
                value.data = value.data if value.has_failed() else value.read()
            except (OSError, MemoryError) as error:
                value.error = error
        return True

    def turn(self) -> None:
        scheduler, unspooled = self.scheduler, self.scheduler.n_unspooled
        self.loop.wait(self.is_fed)
        self.is_fed = bool(self.loop.inbox) and scheduler.n_sent > self.lanes.main.window.slots
        self.loop.work()
        scheduler.fill()
        if scheduler.deeds:
            self.deeds.put(scheduler.deeds)
            scheduler.deeds = []
        if unspooled != scheduler.n_unspooled:
            with self.lock:
                self.changed.notify_all()

    def give_up(self, cause: BaseException) -> None:
        """The loop itself has failed, as when memory ran out. Nobody may be left waiting."""
        failed = Value()
        failed.error = concurrent.futures.BrokenExecutor(f'the executor has failed: {cause!r}')
        failed.error.__cause__ = cause
        with self.lock:
            self.is_shut = self.has_ended = True
            self.changed.notify_all()
        for future in list(self.futures):
            self.deeds.put([(future.complete, failed, future.running())])
        for runner in self.runners:
            runner.process.kill()
            runner.is_settled.set()
        for value in self.values.large:
            value.error = failed.error

    def run(self) -> None:
        try:
            while not (self.has_collected() and self.scheduler.exits.end_starts()):
                self.turn()
            if self.has_spared():
                self.linger()
            with self.lock:
                self.has_ended = True
            self.scheduler.exits.begin()
            self.lanes.close()
            while any(runner.exit_code is None for runner in self.runners):
                self.turn()
            self.loop.work()
            self.scheduler.memo.trim()
        except BaseException as error:
            self.give_up(error)
        self.loop.close()
        self.deeds.put(None)

    # ---- on the thread that completes futures ----

    def complete(self) -> None:
        while deeds := self.deeds.get():
            deeds.reverse()
            while deeds:  # no reference to a future stays here
                self.do(*deeds.pop())
        self.is_quiet.set()
        self.on_end()

    def do(self, deed: Callable[..., None], *arguments: object) -> None:
        try:
            deed(*arguments)
        except BaseException:  # other futures still need this thread
            traceback.print_exc()
        self.futures.pop(getattr(deed, '__self__'), None)
