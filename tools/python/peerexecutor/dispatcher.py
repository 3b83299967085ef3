"""Holds the calls that wait, gives them to `peer-run` as slots become free, and completes their futures."""

import concurrent.futures
import contextlib
import itertools
import queue
import threading
from typing import Any, Callable, Optional

from . import logs
from .hosts import Hosts, is_surely_hosts
from .pickles import loads
from .spool import SPOOLED_MAX, Result, Shared
from .transport import Answer, Call, Runner, own_thread, start_thread
from .window import SLOT, Window


class RemoteTraceback(Exception):
    """The cause of an exception that a function has raised elsewhere."""

    @property
    def tb(self) -> str:
        return str(self)


def is_own_thread() -> bool:
    """Return whether this is a callback of a future, which must not wait for other calls."""
    return getattr(own_thread, 'is_own', False)


class Dispatcher:
    """launch        starts `peer-run` for a client: for the cluster, or with True for this host alone
    store         writes the value of a future to the file of that name
    on_end        is called last
    may_repeat    a call may run twice
    may_be_local  a call may run on this host"""

    def __init__(self, launch: Callable[['Dispatcher', bool], Runner], store: Callable[[Any, str], Shared[Any]],
                 on_end: Callable[[], None], window: Window, hosts: Hosts, may_repeat: bool,
                 may_be_local: bool) -> None:
        self.launch, self.store, self.on_end, self.window, self.hosts = launch, store, on_end, window, hosts
        self.may_repeat, self.may_be_local = may_repeat, may_be_local
        self.records = logs.Receiver()
        self.lock = threading.RLock()  # protects what follows. Ctrl-C cannot leave it held, unlike `with` a Condition
        self.changed = threading.Condition(self.lock)
        self.n_spooled = 0                          # bytes of large calls
        self.wanted = 0                             # room in the window for which the sender waits
        self.waiting: dict[Result[Any], None] = {}  # calls that the sender has not dealt with
        self.calls: queue.SimpleQueue[Optional[Call]] = queue.SimpleQueue()
        self.is_shut = self.cancels = False
        self.spared: Optional[Result[Any]] = None   # although all others are cancelled
        self.runners: list[Runner] = []
        self.local: Optional[Runner] = None  # for calls that a remote host may have failed
        with self.lock:  # its threads may call resized () at once
            self.runner = self.start_runner()

    def start(self) -> None:
        self.sender = start_thread(self.send)

    def start_runner(self, is_local: bool = False) -> Runner:
        self.runners = [runner for runner in self.runners if runner.receiver.is_alive()]
        self.runners.append(self.launch(self, is_local))
        return self.runners[-1]

    def restart(self) -> None:
        """Replace a runner that has had no call."""
        with self.lock:
            self.runner.close_input()
            self.runner = self.start_runner()

    # ---- on the threads of the user ----

    def refuse_if_shut(self) -> None:
        if self.is_shut:
            raise RuntimeError('cannot schedule new futures after shutdown')

    def wait_for_spool(self) -> None:
        with self.lock:
            self.changed.wait_for(lambda: self.n_spooled < SPOOLED_MAX or is_own_thread())

    def add(self, call: Call, awaited: list[Result[Any]]) -> None:
        try:
            with self.lock:
                self.refuse_if_shut()
                if self.runner.was_killed() and not is_own_thread():  # as by Ctrl-C, which ends all earlier calls
                    self.runner = self.start_runner()
                    self.hosts.slots.clear()
                call.runner = self.runner
                self.n_spooled += 0 if call.pickle else call.files[-1].size
                self.waiting[call.future] = None
                if not awaited:
                    return self.calls.put(call)
            self.hold(call, awaited)
        except KeyboardInterrupt:  # the call may never reach the sender
            call.future.cancel()
            self.waiting.pop(call.future, None)
            raise

    def hold(self, call: Call, awaited: list[Result[Any]]) -> None:
        """The sender goes on with the call, so a long chain of failures is no deep recursion."""
        def count(_: object) -> None:
            if next(left) == 0:
                self.calls.put(call)
        call.awaited = tuple(dict.fromkeys(awaited))
        left = itertools.count(len(call.awaited) - 1, -1)
        for future in call.awaited:
            future.add_done_callback(count)

    def shutdown(self, wait: bool, cancel_futures: bool, spares_first: bool = False) -> None:
        """`spares_first`: a call that found all slots free counts as begun, even if the sender has not woken yet."""
        with self.lock:
            self.is_shut = True
            self.cancels |= cancel_futures
            futures = list(self.waiting) if cancel_futures else []
            if futures:
                self.spared = futures.pop(0) if spares_first and not self.window.load else None
            self.changed.notify_all()
        for future in futures:
            future.cancel()
        self.calls.put(None)
        if wait and not is_own_thread():
            self.sender.join()

    def terminate(self) -> None:
        with self.lock:
            for runner in self.runners if self.window.load else ():
                runner.process.terminate()

    # ---- on the sender's thread ----

    def add_values(self, call: Call) -> Optional[BaseException]:
        """Give the call the values of its futures, or return the exception of one that has none."""
        try:
            for future in call.awaited:
                future.file = future.file or self.store(future.result(), future.name)
                call.files[1:1] = future.file, *future.file.shared
            call.by_value = call.by_value or any(file.by_value for file in call.files)
            return None
        except BaseException as error:
            if isinstance(error, concurrent.futures.CancelledError):
                call.future.cancel()
            return error
        finally:
            call.awaited = ()

    def admit(self, call: Call) -> None:
        """Wait for room in the window. Quick calls wait for a quarter of it, so that many leave together."""
        weight = self.window.weigh(call.kind)
        if not self.window.fits(weight):
            self.flush()
        with self.lock:
            if not self.window.fits(weight):
                self.wanted = weight if weight > SLOT // 16 else self.window.slots * SLOT // 4
                self.changed.wait_for(lambda: self.cancels or self.window.fits(self.wanted))
                self.wanted = 0
            call.weight = weight
            self.window.load += weight
            self.window.n_calls += 1

    def flush(self) -> None:
        for runner in self.runners:
            runner.flush()

    def dispatch(self, call: Call) -> None:
        error = self.add_values(call) if call.awaited else None
        if error is None and not call.future.cancelled():
            self.admit(call)
        if self.cancels and call.future is not self.spared:
            call.future.cancel()
        self.waiting.pop(call.future, None)
        if not call.future.set_running_or_notify_cancel():
            self.release(call)
        elif error is not None:
            self.failed(call, error)
        else:
            call.runner.send(call, self.hosts.barred)

    def send(self) -> None:
        while True:
            if self.calls.empty():
                self.flush()
                with self.lock:
                    if self.is_shut and not self.waiting:
                        break
            if call := self.calls.get():
                self.dispatch(call)
            del call
        self.flush()
        with self.lock:
            self.changed.wait_for(lambda: not self.window.load)
        for runner in self.runners:
            runner.close()
        self.on_end()

    # ---- on the threads of runners ----

    def resized(self, runner: Runner) -> None:
        with self.lock:
            if runner is self.runner:
                self.window.slots = max(runner.slots, 1)
                self.wanted = min(self.wanted, SLOT // 2)
                self.changed.notify_all()

    def release(self, call: Call, seconds: Optional[float] = None) -> None:
        """Count a call out, and give up its files."""
        with self.lock:
            self.n_spooled -= 0 if call.pickle else call.files[-1].size
            self.window.load -= call.weight
            self.window.n_calls -= bool(call.weight)
            if seconds is not None:
                self.window.learn(call.kind, seconds)
            if not call.pickle or not self.window.load or self.wanted and self.window.fits(self.wanted):
                self.changed.notify_all()
        call.files.clear()
        call.pickle = b''

    def failed(self, call: Call, error: BaseException, seconds: Optional[float] = None) -> None:
        self.release(call, seconds)
        with contextlib.suppress(concurrent.futures.InvalidStateError):  # it was cancelled by force
            call.future.set_exception(error)

    def answered(self, call: Call, answer: Answer) -> None:
        try:
            value, trace, suspicion, records = loads(memoryview(answer.pickle))
        except BaseException as error:
            value, trace, suspicion, records = error, 'its result cannot be read here', '', []
        for line in records:
            self.records.handle(line)
        if call.doubt:
            self.judge(*call.doubt, trace)
        elif answer.token not in self.hosts.workers:
            self.hosts.meet(answer.token, answer.host, answer.slot)
        if suspicion and self.repeat(call, answer.host, value, suspicion):
            return
        if trace:
            BaseException.__setattr__(value, '__cause__', RemoteTraceback(f'\n{trace}'))  # its class may be frozen
            return self.failed(call, value, answer.seconds)
        self.release(call, answer.seconds)
        try:
            call.future.set_result(value)
        except concurrent.futures.InvalidStateError:  # it was cancelled by force
            pass

    def judge(self, host: str, suspicion: str, trace: str) -> None:
        """A call that failed on that host has run here, with this traceback."""
        if suspicion.partition(':')[0] in trace:
            self.hosts.genuine.add(suspicion)
        else:
            self.hosts.bar(host, suspicion)

    def repeat(self, call: Call, host: str, error: BaseException, suspicion: str) -> bool:
        """Run a call again whose host may be at fault: on this host, which shows whether it is, if that is allowed."""
        def send(runner: Runner) -> None:
            runner.send(call, self.hosts.barred)
            runner.flush()
        if not self.may_repeat or suspicion in self.hosts.genuine or call.future.is_stopped:
            return False
        with contextlib.suppress(OSError, RuntimeError, ValueError):  # no process or thread can be started
            if self.may_be_local and host not in self.hosts.barred:
                with self.lock:
                    if not self.local or self.local.was_killed():
                        self.local = self.start_runner(True)
                call.runner, call.doubt = self.local, (host, suspicion)
            elif host not in self.hosts.barred:
                if not is_surely_hosts(error) or len(self.hosts.barred) + 1 >= call.runner.n_hosts:
                    return False
                self.hosts.bar(host, suspicion)
            start_thread(send, call.runner)  # this thread must go on reading, or both pipes could fill up
            return True
        return False
