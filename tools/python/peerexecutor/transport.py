"""One `peer-run` process: its socket, which the event loop serves, and the thread that passes on what it prints."""

import codecs
import collections
import concurrent.futures
import contextlib
import fcntl
import os
import pickle
import queue
import select
import socket
import subprocess
import sys
import termios
import threading
import tty
import weakref
from typing import Any, Callable, Optional, Protocol

from . import logs, notices, protocol
from .accesses import UNOBSERVED, Accesses
from .interrupts import Sentinel
from .loop import Loop, own_thread, start_thread
from .messages import ANSWER, DECLINED, NO_VALUE, OUTCOME, REFERENCE, Answer, AnswerDetails, Status
from .protocol import COMPLETION, COMPLETION_HEAD, HEADER, REQUEST

CHUNK = 1 << 18     # bytes of one read
PRINTED_MAX = 1024  # texts that wait for sys.stderr, beyond which the executor waits too
OWN_NAME = 'peerexecutor.bundle'
START = f'''import sys
sys.path[:] = filter(None, sys.path)  # or else the first call would depend on the names in its directory
import importlib.util, marshal, os, zlib
spec = importlib.util.spec_from_loader({__package__!r}, None, origin=os.environ["PEEREXEC_SPOOL"] + "/{OWN_NAME}")
spec.has_location = True
sys.modules[spec.name] = importlib.util.module_from_spec(spec)
top = sys.modules.setdefault(spec.name.partition(".")[0], sys)  # a package around the copy is imported with the script
with open(spec.origin, "rb") as file:
    loader, parts = marshal.loads(zlib.decompress(file.read()))
vars(sys.modules[spec.name]).update(parts)
exec(loader, vars(sys.modules[spec.name]))
if top is sys:
    del sys.modules[spec.name.partition(".")[0]]
sys.modules[spec.name + ".worker"].Worker().serve()'''
NO_DETAILS = AnswerDetails()
SUSPENDED = int(Status.SUSPENDED)
NOTICE = -1  # in place of the id of a request that has printed
Fetched = Callable[[int, str], None]  # gets the status, and the reason of a failure


class Client(Protocol):
    """The event loop calls these."""
    loop: Loop
    records: logs.Receiver

    def answered(self, calls: list[Any], answers: list[Answer]) -> None: ...
    def declined(self, calls: list[Any], worker: bytes, flags: int) -> None: ...
    def deferred(self, answer: Answer) -> None: ...
    def unplaced(self, calls: list[Any], why: str) -> None: ...
    def failed(self, calls: list[Any], error: BaseException, is_late: bool) -> None: ...
    def half_committed(self, calls: list[Any], error: BaseException, answers: list[Answer]) -> None: ...


runners: 'weakref.WeakSet[Runner]' = weakref.WeakSet()


def after_fork() -> None:
    """Drop a forked child's copies of the sockets, which would keep `peer-run` running after its parent is done."""
    for runner in list(runners):
        runner.socket.close()
        runner.is_settled = threading.Event()
        runner.is_settled.set()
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
        return os.read(source, CHUNK)
    return b''


def read_answers(view: memoryview, at: int, end: int, accesses: Accesses = UNOBSERVED) -> list[Answer]:
    worker, n_blobs, reference, _, restart, _, token, name = ANSWER.unpack_from(view, at)
    at, host, answers = at + ANSWER.size, name.rstrip(b'\0').decode(), []
    worker += bytes(4)
    blob_at = end = end - n_blobs * REFERENCE.size
    while at < end:
        status, seconds, cpu, peak, told, size = OUTCOME.unpack_from(view, at)
        at += OUTCOME.size + told + size
        details = pickle.loads(view[at - size - told:at - size]) if told else NO_DETAILS
        blobs = []
        for _ in range(details.suspension.n_blobs) if n_blobs and details.suspension else ():
            blobs.append(bytes(view[blob_at:blob_at + REFERENCE.size]))
            blob_at += REFERENCE.size
        answers.append(Answer(worker, NO_VALUE if at < end else reference, token, host, status, seconds, cpu, peak,
                              details, bytes(view[at - size:at]), blobs, restart, accesses))
    return answers


class Runner:
    """Every call given to send () is completed, whenever and however the process exits. Any thread may construct a
    runner, ask was_killed () and wait for `is_settled`; all else happens in the event loop."""

    def __init__(self, command: list[str], program: list[str], cwd: str, environment: dict[str, str],
                 client: Client) -> None:
        errors, printed = open_errors(command)
        self.socket, theirs = socket.socketpair()
        self.socket.setblocking(True)  # whatever the script's default timeout is
        self.sentinel = Sentinel()
        with theirs, open(printed, 'wb'):
            self.process = subprocess.Popen(
                [*command, '--line-buffer', '--driver', str(theirs.fileno()), '--', *program], stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL, stderr=printed, pass_fds=[theirs.fileno()], cwd=cwd, env=environment)
        self.errors, self.client, self.loop = errors, client, client.loop
        runners.add(self)
        self.last_id, self.n_open, self.has_ended = 0, 2, False  # open are the socket and standard error
        self.unwritten, self.unread = bytearray(HEADER.pack(0, protocol.HELLO, protocol.VERSION)), bytearray()
        self.chunk, self.events = memoryview(bytearray(CHUNK)), 0  # for reading; what the loop watches the socket for
        self.running: dict[int, list[Any]] = {}  # calls, by the id of their request
        self.fetches: dict[int, Fetched] = {}
        self.starts: dict[int, Callable[[list[Answer]], None]] = {}  # the list is empty after a failure
        self.accesses = 0, UNOBSERVED            # of the request with this id, whose completion follows
        self.exit_code: Optional[int] = None  # set once all output is read
        self.slots = self.n_hosts = 0         # of the cluster; 0 = not known
        self.is_settled = threading.Event()   # the initial search for hosts is over, or the process has exited
        self.has_waited = False
        self.n_finished: dict[str, int] = collections.defaultdict(int)  # calls, by host
        self.printed: queue.Queue[Optional[tuple[int, bytes]]] = queue.Queue(PRINTED_MAX)  # with the request's id
        self.open_line: Optional[int] = None  # the request whose unfinished line was shown last
        self.decoder = codecs.getincrementaldecoder('utf-8')('replace')
        self.loop.post(self.flush)
        self.loop.post(self.loop.watch, errors, select.POLLIN, self.read_errors)
        start_thread(self.print_all)

    def was_killed(self) -> bool:
        return self.exit_code is not None and self.exit_code < 0 or self.sentinel.was_interrupted()

    def is_open(self) -> bool:
        return self.exit_code is None and not self.has_ended

    # ---- requests ----

    def put(self, kind: int, number: int, head: bytes = b'', rest: bytes = b'') -> None:
        """Messages of one turn of the loop leave together. The only request leaves at once, which saves a turn."""
        if self.has_ended:
            return
        is_first = not self.unwritten
        self.unwritten += HEADER.pack(len(head) + len(rest), kind, number) + head
        self.unwritten += rest
        if is_first and kind == REQUEST and len(self.running) == 1:
            self.flush()
        elif is_first:
            self.loop.soon(self.flush)

    def send(self, calls: list[Any], options: bytes, packet: bytes) -> None:
        """The request gets the next id. Without calls, its answer is ignored."""
        self.last_id += 1
        if calls:
            self.running[self.last_id] = calls
        if self.exit_code is not None:
            self.loop.soon(self.fail_all)
        self.put(REQUEST, self.last_id, options, packet)

    def cancel(self, request: int) -> None:
        if request in self.running or request in self.starts:
            self.put(protocol.CANCEL, request)

    def fetch(self, reference: bytes, then: Fetched) -> None:
        """Have a value put into the spool directory."""
        if not self.is_open():
            return self.loop.soon(then, protocol.LOST, '')
        self.last_id += 1
        self.fetches[self.last_id] = then
        self.put(protocol.FETCH, self.last_id, reference)

    def ask(self, options: bytes, packet: bytes, then: Fetched) -> None:
        """Send a request without calls, of which only the status matters."""
        self.fetches[self.last_id + 1] = then
        self.send([], options, packet)

    def end(self) -> None:
        """The process exits after the calls that it has."""
        self.put(protocol.END, 0)
        self.has_ended = True

    def flush(self) -> None:
        try:
            del self.unwritten[:self.socket.send(self.unwritten, socket.MSG_DONTWAIT | socket.MSG_NOSIGNAL)]
        except BlockingIOError:
            pass
        except OSError:  # the process is exiting, and its calls fail
            self.unwritten.clear()
        events = select.POLLIN | select.POLLOUT if self.unwritten else select.POLLIN
        if events != self.events and (fd := self.socket.fileno()) >= 0:
            self.events = events
            self.loop.watch(fd, events, self.receive)

    # ---- completions and notices ----

    def receive(self) -> None:
        if self.unwritten:
            self.flush()
        try:
            n_read = self.socket.recv_into(self.chunk, CHUNK, socket.MSG_DONTWAIT)
        except BlockingIOError:
            return
        except OSError:  # the process has exited with unread requests
            n_read = 0
        if not n_read:
            self.loop.watch(self.socket.fileno(), 0, self.receive)
            self.socket.close()
            self.has_ended = True
            return self.count_closed()
        unread, at = self.unread, 0
        unread += self.chunk[:n_read]
        with memoryview(unread) as view:
            while (begin := at + HEADER.size) <= len(view):
                size, kind, number = HEADER.unpack_from(view, at)
                if begin + size > len(view):
                    break
                at = begin + size
                if kind == COMPLETION:
                    self.complete(number, view, begin, at)
                else:
                    self.take_notice(kind, number, bytes(view[begin:at]))
        del unread[:at]

    def complete(self, number: int, view: memoryview, at: int, end: int) -> None:
        status, errno, has_effects, size = COMPLETION_HEAD.unpack_from(view, at)
        at, calls = at + COMPLETION_HEAD.size, self.running.pop(number, None)
        accesses = self.accesses[1] if self.accesses[0] == number else UNOBSERVED
        answers = read_answers(view, at + size, end, accesses) if not status and at + size + ANSWER.size < end else []
        if calls and not status and not answers:
            return self.client.declined(calls, *DECLINED.unpack_from(view, at + size)[:2])
        if answers and answers[0].status > SUSPENDED:
            self.client.deferred(answers[0])
        if calls and not status:
            self.n_finished[answers[0].host] += len([None for answer in answers if answer.status < SUSPENDED])
            return self.client.answered(calls, answers)
        why = str(view[at:at + size], errors='replace')
        if calls and status == protocol.UNPLACED:
            self.client.unplaced(calls, why)
        elif calls:
            error = concurrent.futures.BrokenExecutor(why) if status == protocol.REFUSED else \
                OSError(errno, why) if errno else ChildProcessError(why)
            if has_effects:
                self.client.half_committed(calls, error, read_answers(view, at + size, end) if at + size < end else [])
            else:
                self.client.failed(calls, error, status == protocol.TIMED_OUT)
        elif then := self.fetches.pop(number, None):
            then(status, why)
        elif started := self.starts.pop(number, None):
            started(answers)

    def take_notice(self, kind: int, number: int, body: bytes) -> None:
        if kind == protocol.HOSTS:
            self.slots, self.n_hosts, is_settled = protocol.HOSTS_BODY.unpack_from(body)
            if is_settled:
                self.is_settled.set()
        elif kind == protocol.FILES:
            self.accesses = number, Accesses(body)
        elif kind == protocol.RUNNING and (calls := self.running.get(number)):
            names = ', or '.join(f'#{call.number} ' * (call is not calls[0]) + call.show() for call in calls[:32])
            self.put(protocol.NAME, number, calls[0].number.to_bytes(8, 'little'), names.encode(errors='replace'))
        elif kind in (protocol.ERRORS, protocol.WARNING):
            self.printed.put((number if kind == protocol.ERRORS else NOTICE, body))
        elif kind == protocol.WAITING and not self.has_waited:
            self.has_waited = True
            self.printed.put((NOTICE, b'peer-run: commands wait: ' + body))

    def read_errors(self) -> None:
        """Standard error has the progress bar, and the reason if the process cannot start."""
        if chunk := read_some(self.errors):
            return self.printed.put((0, chunk))
        self.loop.watch(self.errors, 0, self.read_errors)
        os.close(self.errors)
        self.count_closed()

    def count_closed(self) -> None:
        self.n_open -= 1
        if not self.n_open:
            self.printed.put(None)

    def reap(self) -> None:
        self.exit_code = self.process.wait()
        self.sentinel.close()
        self.is_settled.set()
        self.fail_all()

    def fail_all(self) -> None:
        code = self.process.returncode
        how = f'was stopped by signal {-code}' if code < 0 else f'has exited with code {code}'
        how += '; it has printed the reason on standard error' if code > 0 else ''
        while self.running:
            self.client.failed(self.running.popitem()[1], concurrent.futures.BrokenExecutor(f'peer-run {how}'), False)
        while self.starts:
            self.starts.popitem()[1]([])
        while self.fetches:
            self.loop.soon(self.fetches.popitem()[1], protocol.LOST, '')

    # ---- on a thread of its own, since handlers of `logging` and sys.stderr may block ----

    def print_all(self) -> None:
        rests: dict[int, bytes] = {}
        while printed := self.printed.get():
            number, text = printed
            if number == NOTICE:
                self.end_line(number)
                notices.warn(text.decode(errors='replace').rstrip('\n'))
            elif rest := self.pass_on(number, rests.pop(number, b'') + text):
                rests[number] = rest
        for number, rest in rests.items():
            self.show(number, rest)
        self.loop.post(self.reap)

    def pass_on(self, number: int, text: bytes) -> bytes:
        """Return the end of the text if it may be the beginning of a record."""
        while (at := text.find(logs.MARK)) >= 0 and (end := text.find(b'\n', at)) >= 0:
            self.show(number, text[:at])
            self.client.records.handle(text[at + len(logs.MARK):end])
            text = text[end + 1:]
        if at < 0 and ((at := text.rfind(logs.MARK[:1])) < 0 or not logs.MARK.startswith(text[at:])):
            at = len(text)
        self.show(number, text[:at])
        return text[at:]

    def end_line(self, number: int) -> None:
        """Keep other output off the line of a progress bar."""
        if self.open_line not in (None, number):
            self.open_line = None
            self.write(b'\n')

    def show(self, number: int, text: bytes) -> None:
        if text:
            if not text.startswith(b'\r'):
                self.end_line(number)
            line = text[text.rfind(b'\n') + 1:]
            self.open_line = number if b'\r' in line and not line.endswith(b'\r') else None
            self.write(text)

    def write(self, text: bytes) -> None:
        """A notebook has replaced sys.stderr. The original is bypassed, since a fork must not find its lock held."""
        with contextlib.suppress(Exception):
            while text and sys.stderr is sys.__stderr__:
                text = text[os.write(2, text):]
            if text:
                sys.stderr.write(self.decoder.decode(text))
                sys.stderr.flush()
