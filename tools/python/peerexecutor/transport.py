"""One `peer-run` process: its pipes, which the event loop serves, and the thread that passes on what it prints."""

import codecs
import collections
import concurrent.futures
import contextlib
import fcntl
import itertools
import os
import pickle
import select
import socket
import subprocess
import sys
import termios
import time
import tty
import weakref
from typing import Any, Callable, Optional, Protocol

from . import logs
from .interrupts import Sentinel
from .loop import Loop, own_thread, start_thread
from .messages import ANSWER, COMPLETION, LENGTH, NO_VALUE, OUTCOME, Answer, AnswerDetails, name_of

KILL_S = 0.15    # between two requests to kill a call, since peer-run takes ten in a second
FETCHES_MAX = 3  # at once, so that a thread of peer-run is left for such requests
CHUNK = 1 << 18  # bytes of a pipe
OWN_NAME = 'peerexecutor.py'
START = f'''import importlib.util, os, sys
spec = importlib.util.spec_from_file_location({__package__!r}, os.environ["PEEREXEC_SPOOL"] + "/{OWN_NAME}")
sys.modules[spec.name] = importlib.util.module_from_spec(spec)
top = sys.modules.setdefault(spec.name.partition(".")[0], sys)  # a package around the copy is imported with the script
spec.loader.exec_module(sys.modules[spec.name])
if top is sys:
    del sys.modules[spec.name.partition(".")[0]]
sys.modules[spec.name + ".worker"].Worker().serve()'''
NO_DETAILS = AnswerDetails()
Fetched = Callable[[str, str], None]  # gets 'fetched', 'lost' or 'failed', and the reason of a failure


class Client(Protocol):
    """The event loop calls these."""
    loop: Loop
    records: logs.Receiver

    def answered(self, calls: list[Any], answers: list[Answer]) -> None: ...
    def failed(self, calls: list[Any], error: BaseException, is_late: bool, has_effects: bool = False) -> None: ...


runners: 'weakref.WeakSet[Runner]' = weakref.WeakSet()


def after_fork() -> None:
    """Drop a forked child's copies of the inputs, which would keep `peer-run` running after its parent is done."""
    for runner in list(runners):
        runner.control.close()
        with contextlib.suppress(ValueError), open(os.devnull, 'wb') as null:
            os.dup2(null.fileno(), runner.input.fileno(), inheritable=False)
    runners.clear()
    own_thread.is_own = False


os.register_at_fork(after_in_child=after_fork)


def open_errors(command: list[str]) -> tuple[int, int]:
    """Return both ends of the standard error of `peer-run`, which draws its progress in place only on a terminal."""
    if {'--bar', '--eta', '--progress'} & set(command) and os.isatty(2):
        with contextlib.suppress(OSError, termios.error):
            ours, theirs = os.openpty()
            tty.setraw(theirs)
            fcntl.ioctl(theirs, termios.TIOCSWINSZ, fcntl.ioctl(2, termios.TIOCGWINSZ, bytes(8)))
            return ours, theirs
    return os.pipe()


def read_some(source: int) -> bytes:
    with contextlib.suppress(OSError):  # the end of a terminal
        return os.read(source, 1 << 16)
    return b''


def read_answers(view: memoryview, at: int, end: int) -> list[Answer]:
    worker, reference, _, _, token, name = ANSWER.unpack_from(view, at)
    at, host, answers = at + ANSWER.size, name.rstrip(b'\0').decode(), []
    while at < end:
        status, seconds, told, size = OUTCOME.unpack_from(view, at)
        at += OUTCOME.size + told + size
        details = pickle.loads(view[at - size - told:at - size]) if told else NO_DETAILS
        answers.append(Answer(worker, NO_VALUE if at < end else reference, token, host, status, seconds, details,
                              bytes(view[at - size:at])))
    return answers


class Runner:
    """Every call given to send () is completed, whenever and however the process exits. Any thread may construct a
    runner and ask was_killed (); all else happens in the event loop."""

    def __init__(self, command: list[str], program: list[str], cwd: str, environment: dict[str, str],
                 client: Client) -> None:
        errors, printed = open_errors(command)
        self.control, theirs = socket.socketpair()
        self.sentinel = Sentinel()
        with theirs, open(printed, 'wb'):
            self.process = subprocess.Popen(
                [*command, '--line-buffer', '--control', str(theirs.fileno()), '--completions', '--', *program],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=printed, pass_fds=[theirs.fileno()], cwd=cwd,
                env=environment, bufsize=0)
        assert self.process.stdin and self.process.stdout
        self.input, self.output, self.client, self.loop = self.process.stdin, self.process.stdout, client, client.loop
        runners.add(self)
        os.set_blocking(self.input.fileno(), False)
        for pipe in self.input, self.output:
            with contextlib.suppress(OSError):
                fcntl.fcntl(pipe, getattr(fcntl, 'F_SETPIPE_SZ', 1031), CHUNK)
        self.n_sent, self.n_open = 0, 2  # requests; its output and its standard error
        self.unwritten, self.unread = bytearray(), bytearray()
        self.running: dict[int, list[Any]] = {}  # calls, by the number of their request
        self.fetches: dict[str, Fetched] = {}  # by the name of the value
        self.further: collections.deque[tuple[bytes, Fetched]] = collections.deque()  # fetches that wait
        self.exit_code: Optional[int] = None  # set once all output is read
        self.slots = self.n_hosts = 0         # of the cluster; 0 = not known
        self.n_values = 0                     # in the stores of its workers
        self.has_cancelled = False            # calls may be among the running ones
        self.decoder = codecs.getincrementaldecoder('utf-8')('replace')
        self.loop.post(self.loop.watch, self.output.fileno(), select.POLLIN, self.receive)
        start_thread(self.listen, errors)

    def was_killed(self) -> bool:
        return self.exit_code is not None and self.exit_code < 0 or self.sentinel.was_interrupted()

    def is_open(self) -> bool:
        return self.exit_code is None and not self.input.closed

    # ---- requests ----

    def send(self, calls: list[Any], packet: bytes) -> None:
        """Without calls, the packet's answer is ignored."""
        self.n_sent += 1
        if calls:
            self.running[self.n_sent] = calls
        if self.exit_code is not None:
            self.loop.soon(self.fail_all)
        elif not self.input.closed:
            if not self.unwritten:
                self.loop.soon(self.flush)
            self.unwritten += LENGTH.pack(len(packet))
            self.unwritten += packet

    def flush(self) -> None:
        if self.input.closed:
            return
        try:
            del self.unwritten[:self.input.write(self.unwritten) or 0]
        except OSError:  # the process is exiting, and its calls fail
            self.unwritten.clear()
        self.loop.watch(self.input.fileno(), select.POLLOUT if self.unwritten else 0, self.flush)

    def close_input(self) -> None:
        """The process exits after the calls that it has."""
        if not self.input.closed:
            self.loop.watch(self.input.fileno(), 0, self.flush)
            self.input.close()

    def fetch(self, reference: bytes, then: Fetched) -> None:
        """Have a value put into the spool directory."""
        if not self.is_open():
            self.loop.soon(then, 'lost', '')
        elif len(self.fetches) >= FETCHES_MAX:
            self.further.append((reference, then))
        else:
            self.fetches[name_of(reference)] = then
            with contextlib.suppress(OSError):
                self.control.sendall(b'fetch %s\n' % reference.hex().encode(), socket.MSG_NOSIGNAL)

    # ---- answers ----

    def receive(self) -> None:
        if not (chunk := self.output.read(CHUNK)):
            self.loop.watch(self.output.fileno(), 0, self.receive)
            self.output.close()
            return self.count_closed()
        unread, at = self.unread, 0
        unread += chunk
        with memoryview(unread) as view:
            while (begin := at + COMPLETION.size) <= len(view):
                number, size, code, signal, error, has_effects = COMPLETION.unpack_from(view, at)
                if begin + size > len(view):
                    break
                at, calls = begin + size, self.running.pop(number, None)
                if calls and (code or signal):
                    why = str(view[begin:at], errors='replace')
                    self.client.failed(calls, OSError(error, why) if error else ChildProcessError(why), code == -1,
                                       bool(has_effects))
                elif calls:
                    self.client.answered(calls, read_answers(view, begin + LENGTH.size, at))
        del unread[:at]

    def take_line(self, line: str) -> None:
        word, name, rest = (line.split(' ', 2) + ['', ''])[:3]
        if word == 'slots':
            self.slots, self.n_hosts = int(name), int(rest.split()[-1])
        elif then := self.fetches.pop(name, None):
            if self.further:
                self.fetch(*self.further.popleft())
            then(word, rest)

    def count_closed(self) -> None:
        self.n_open -= 1
        if not self.n_open:
            self.exit_code = self.process.wait()
            self.sentinel.close()
            self.close_input()
            self.fail_all()

    def fail_all(self) -> None:
        code = self.process.returncode
        how = f'was stopped by signal {-code}' if code < 0 else f'has ended with exit code {code}'
        while self.running:
            self.client.failed(self.running.popitem()[1], concurrent.futures.BrokenExecutor(f'peer-run {how}'), False)
        for then in *self.fetches.values(), *(then for _, then in self.further):
            self.loop.soon(then, 'lost', '')
        self.fetches.clear()
        self.further.clear()

    # ---- on a thread of its own, since handlers of `logging` and sys.stderr may block ----

    def listen(self, errors: int) -> None:
        """Pass on the standard error of peer-run, and read the socket of --control."""
        poll, rest, told, turns, kill_at = select.poll(), b'', b'', itertools.count(), 0.0
        poll.register(errors, select.POLLIN)
        poll.register(self.control, select.POLLIN)
        with open(errors, 'rb'), self.control:
            while True:
                ready = dict(poll.poll(KILL_S * 1000))
                if self.control.fileno() in ready:
                    if not (chunk := read_some(self.control.fileno())):
                        poll.unregister(self.control)
                    *lines, told = (told + chunk).split(b'\n')
                    for line in lines:
                        self.loop.post(self.take_line, line.decode(errors='replace'))
                if errors in ready:
                    if not (chunk := read_some(errors)):
                        break
                    rest = self.pass_on(rest + chunk)
                if self.has_cancelled and time.monotonic() >= kill_at:
                    kill_at = time.monotonic() + KILL_S
                    self.kill_one(next(turns))
        self.show(rest)
        self.loop.post(self.count_closed)

    def kill_one(self, turn: int) -> None:
        """A request holds only until the next, so the oldest cancelled calls take turns until they have ended."""
        self.has_cancelled = False
        running = self.running.copy().items()
        if numbers := [number for number, calls in running if any(call.is_killed for call in calls)]:
            self.has_cancelled = True
            with contextlib.suppress(OSError):
                self.control.send(b'kill %d\n' % numbers[turn % min(len(numbers), self.slots or 1)],
                                  socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)

    def pass_on(self, text: bytes) -> bytes:
        """Return the end of the text if it may be the beginning of a record."""
        while (at := text.find(logs.MARK)) >= 0 and (end := text.find(b'\n', at)) >= 0:
            self.show(text[:at])
            self.client.records.handle(text[at + len(logs.MARK):end])
            text = text[end + 1:]
        if at < 0 and ((at := text.rfind(logs.MARK[:1])) < 0 or not logs.MARK.startswith(text[at:])):
            at = len(text)
        self.show(text[:at])
        return text[at:]

    def show(self, text: bytes) -> None:
        """A notebook has replaced sys.stderr. The original is bypassed, since a fork must not find its lock held."""
        with contextlib.suppress(Exception):
            while text and sys.stderr is sys.__stderr__:
                text = text[os.write(2, text):]
            if text:
                sys.stderr.write(self.decoder.decode(text))
                sys.stderr.flush()
