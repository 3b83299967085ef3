"""Carries calls to the workers and their answers back, through `peer-run --server --packets`.

A call is a packet: the names of the files that it needs in the spool directory, and its pickle. This package and the
script are two of these files. Large arguments and shared objects are further ones."""

import codecs
import concurrent.futures
import contextlib
import fcntl
import itertools
import os
import pickle
import select
import socket
import struct
import subprocess
import sys
import termios
import threading
import time
import tty
import weakref
from typing import IO, Any, Callable, Iterable, NamedTuple, Optional, Protocol

from . import logs
from .interrupts import Sentinel
from .pickles import Part
from .spool import Result, Shared

LENGTH = struct.Struct('>I')  # of a packet
# The number; whether it has functions by value; whether it is in the last file; the size of the list of barred hosts.
CALL = struct.Struct('>Q??I')
ANSWER = struct.Struct('>Qf8sH32s')  # the number of the call, its seconds, and the worker's token, slot and host
KILL_S = 0.15                 # between two requests to kill a call, since peer-run takes ten in a second
EXIT_UNFIT = 69               # tells peer-run that this host cannot help
OWN_NAME = 'peerexecutor.py'
START = f'''import importlib.util, os, sys
spec = importlib.util.spec_from_file_location({__package__!r}, os.environ["PEEREXEC_SPOOL"] + "/{OWN_NAME}")
sys.modules[spec.name] = importlib.util.module_from_spec(spec)
top = sys.modules.setdefault(spec.name.partition(".")[0], sys)  # a package around the copy is imported with the script
spec.loader.exec_module(sys.modules[spec.name])
if top is sys:
    del sys.modules[spec.name.partition(".")[0]]
sys.modules[spec.name + ".worker"].Worker().serve()'''


def write_packet(to: IO[bytes], head: bytes, parts: Iterable[Part], size: int) -> None:
    to.write(LENGTH.pack(len(head) + size) + head)
    for part in parts:
        to.write(part)


def read_part(source: Any, size: int) -> Optional[bytearray]:
    """Arrays in such a part can be written to."""
    part = bytearray(size)
    return part if source.readinto(part) == size else None


class Call:
    """Unlike its future, it is needed only until it has ended."""
    __slots__ = 'future', 'runner', 'files', 'by_value', 'pickle', 'kind', 'awaited', 'weight', 'doubt'

    def __init__(self, future: Result[Any], runner: 'Runner', files: list[Shared[Any]], by_value: bool, pickle: bytes,
                 kind: object) -> None:
        self.future, self.by_value, self.kind = future, by_value, kind
        self.runner = runner  # the current one when the call was submitted
        self.files = files    # the script first, and the call itself last if it is large
        self.pickle = pickle  # empty if it is large
        self.awaited: tuple[Result[Any], ...] = ()    # futures among its arguments
        self.weight = 0                               # in the window
        self.doubt: Optional[tuple[str, str]] = None  # a host on which it has failed, and how


class Answer(NamedTuple):
    seconds: float
    token: bytes  # of the worker process
    slot: int
    host: str
    pickle: bytearray


class Client(Protocol):
    """Threads of a runner call these."""
    records: logs.Receiver

    def answered(self, call: Call, answer: Answer) -> None: ...
    def failed(self, call: Call, error: BaseException) -> None: ...
    def resized(self, runner: 'Runner') -> None: ...


runners: 'weakref.WeakSet[Runner]' = weakref.WeakSet()
own_thread = threading.local()  # `is_own` is set in threads that complete futures


def after_fork() -> None:
    """Drop a forked child's copies of the inputs, which would keep `peer-run` waiting for more calls."""
    for runner in list(runners):
        with contextlib.suppress(ValueError), open(os.devnull, 'wb') as null:
            os.dup2(null.fileno(), runner.input.fileno(), inheritable=False)
    runners.clear()
    own_thread.is_own = False


os.register_at_fork(after_in_child=after_fork)


def start_thread(work: Callable[..., None], *arguments: object) -> threading.Thread:
    def run() -> None:
        own_thread.is_own = True
        work(*arguments)
    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


def open_errors(command: list[str]) -> tuple[int, int]:
    """Return both ends of the standard error of `peer-run`, which draws its progress in place only on a terminal."""
    if {'--bar', '--eta', '--progress'} & set(command) and os.isatty(2):
        with contextlib.suppress(OSError, termios.error):
            ours, theirs = os.openpty()
            tty.setraw(theirs)
            fcntl.ioctl(theirs, termios.TIOCSWINSZ, fcntl.ioctl(2, termios.TIOCGWINSZ, bytes(8)))
            return ours, theirs
    return os.pipe()


def read_errors(source: int) -> bytes:
    with contextlib.suppress(OSError):  # the end of a terminal
        return os.read(source, 1 << 16)
    return b''


class Runner:
    """One `peer-run` process. Every call given to send () is completed, whenever and however the process exits."""

    def __init__(self, command: list[str], program: list[str], cwd: str, environment: dict[str, str],
                 client: Client) -> None:
        (ends, log), (errors, printed) = os.pipe(), open_errors(command)
        self.control, theirs = socket.socketpair()
        self.sentinel = Sentinel()
        with theirs, open(log, 'wb'), open(printed, 'wb'):
            self.process = subprocess.Popen(
                [*command, '--line-buffer', '--control', str(theirs.fileno()), '--joblog', f'/dev/fd/{log}', '--',
                 *program], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=printed,
                pass_fds=[log, theirs.fileno()], cwd=cwd, env=environment, bufsize=1 << 16)
        assert self.process.stdin and self.process.stdout
        self.input, self.output, self.client = self.process.stdin, self.process.stdout, client
        runners.add(self)
        self.numbers = itertools.count(1)
        self.writing = threading.Lock()
        self.running: dict[int, Call] = {}    # by number; whoever removes a call completes it
        self.exit_code: Optional[int] = None  # set once all output is read
        self.slots = self.n_hosts = 0         # of the cluster; 0 = not known
        self.has_cancelled = False            # calls may be among the running ones
        self.decoder = codecs.getincrementaldecoder('utf-8')('replace')
        self.watcher, self.listener = start_thread(self.watch, ends), start_thread(self.listen, errors)
        self.receiver = start_thread(self.receive)

    def was_killed(self) -> bool:
        return self.exit_code is not None and self.exit_code < 0 or self.sentinel.was_interrupted()

    def send(self, call: Call, barred: dict[str, str]) -> None:
        names = '\0'.join([OWN_NAME, *(file.name for file in call.files), '\0']).encode()
        hosts = pickle.dumps(barred) if barred else b''
        with self.writing:
            number = next(self.numbers)
            head = names + CALL.pack(number, call.by_value, not call.pickle, len(hosts)) + hosts
            self.running[number] = call
            call.future.on_stop = self.note_cancelled
            if call.future.is_stopped:
                self.note_cancelled()
            try:
                write_packet(self.input, head, [call.pickle], len(call.pickle))
            except (OSError, ValueError):  # the process is exiting, and its calls fail
                pass
        if self.exit_code is not None:
            self.fail_all()

    def note_cancelled(self) -> None:
        self.has_cancelled = True

    def flush(self) -> None:
        with contextlib.suppress(OSError, ValueError):
            self.input.flush()

    def close_input(self) -> None:
        with contextlib.suppress(OSError):
            self.input.close()

    def close(self) -> None:
        """Wait for the calls that were sent, and for the process."""
        self.close_input()
        self.receiver.join()

    def receive(self) -> None:
        with self.output as source:
            while len(head := source.read(LENGTH.size + ANSWER.size)) == LENGTH.size + ANSWER.size and \
                    (packet := read_part(source, LENGTH.unpack_from(head)[0] - ANSWER.size)):
                number, seconds, token, slot, host = ANSWER.unpack_from(head, LENGTH.size)
                if call := self.running.pop(number, None):
                    self.client.answered(call, Answer(seconds, token, slot, host.rstrip(b'\0').decode(), packet))
                call = packet = None
        self.watcher.join()
        self.listener.join()
        self.exit_code = self.process.wait()
        self.sentinel.close()
        self.fail_all()
        self.close_input()

    def watch(self, ends: int) -> None:
        """Read the job log: a process that ended has no answer."""
        with open(ends, encoding='utf-8', errors='replace') as lines:
            for line in itertools.islice(lines, 1, None):
                number, host, *_, code, signal, _ = line.split('\t')
                if (code, signal) == ('0', '0'):
                    continue
                why = f'its result may be over peerd --result-mib on {host}; peer-run has said why' if code == '255' \
                    else f'the process of this call has ended: exit code {code}, signal {signal}'
                if call := self.running.pop(int(number), None):
                    self.client.failed(call, ChildProcessError(why))

    def listen(self, errors: int) -> None:
        """Pass on the standard error of peer-run, and serve the socket of --control."""
        poll, rest, turns, kill_at = select.poll(), b'', itertools.count(), 0.0
        poll.register(errors, select.POLLIN)
        poll.register(self.control, select.POLLIN)
        with open(errors, 'rb'), self.control:
            while True:
                ready = dict(poll.poll(KILL_S * 1000))
                if self.control.fileno() in ready and not self.read_size():
                    poll.unregister(self.control)
                if errors in ready:
                    if not (chunk := read_errors(errors)):
                        return self.show(rest)
                    rest = self.pass_on(rest + chunk)
                if self.has_cancelled and time.monotonic() >= kill_at:
                    kill_at = time.monotonic() + KILL_S
                    self.kill_one(next(turns))

    def read_size(self) -> bool:
        """Return False at the end. peer-run sends whole lines."""
        with contextlib.suppress(OSError, ValueError):
            *_, slots, _, hosts = self.control.recv(1 << 16).split()
            self.slots, self.n_hosts = int(slots), int(hosts)
            self.client.resized(self)
            return True
        return False

    def kill_one(self, turn: int) -> None:
        """A request holds only until the next, so the oldest cancelled calls take turns until they have ended."""
        self.has_cancelled = False
        if numbers := [number for number, call in self.running.copy().items() if call.future.is_stopped]:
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

    def fail_all(self) -> None:
        code = self.process.returncode
        how = f'was stopped by signal {-code}' if code < 0 else f'has ended with exit code {code}'
        with contextlib.suppress(KeyError):
            while True:
                self.client.failed(self.running.popitem()[1], concurrent.futures.BrokenExecutor(f'peer-run {how}'))
