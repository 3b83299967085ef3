"""Carries calls to the workers and their answers back, through `peer-run --server --packets`.

A call is a packet: the names of the files that it needs in the spool directory, and its pickle. This package and the
script are two of these files. Large arguments and shared objects are further ones."""

import concurrent.futures
import contextlib
import itertools
import os
import struct
import subprocess
import threading
from concurrent.futures import Future
from typing import IO, Any, Callable, Iterable, NamedTuple, Optional

from .pickles import Part, loads
from .spool import Result, Shared

LENGTH = struct.Struct('>I')  # of a packet
CALL = struct.Struct('>Q??')  # its number; whether it has functions by value; whether it is in the last file
ANSWER = struct.Struct('>Q')  # the number of the call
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


class RemoteTraceback(Exception):
    """The cause of an exception that a function has raised elsewhere."""


class Call(NamedTuple):
    future: 'Future[Any]'
    runner: 'Runner'          # the current one when the call was submitted
    files: list[Shared[Any]]  # the script first, and the call itself last if it is large
    by_value: bool
    pickle: bytes             # empty if it is large
    awaited: tuple[Result[Any], ...] = ()  # futures among its arguments, which have all ended


class Runner:
    """One `peer-run` process. Every call given to send () is completed, whenever and however the process exits."""

    def __init__(self, command: list[str], program: list[str], cwd: str, environment: dict[str, str],
                 end: Callable[[Call], 'Future[Any]']) -> None:
        ends, log = os.pipe()
        self.process = subprocess.Popen([*command, '--joblog', f'/dev/fd/{log}', '--', *program], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, pass_fds=[log], cwd=cwd, env=environment,
                                        bufsize=1 << 16)
        os.close(log)
        assert self.process.stdin and self.process.stdout
        self.input, self.output, self.end = self.process.stdin, self.process.stdout, end
        self.numbers = itertools.count(1)
        self.running: dict[int, Call] = {}    # by number; whoever removes a call completes it
        self.exit_code: Optional[int] = None  # set once all output is read
        self.watcher = threading.Thread(target=self.watch, args=[ends], daemon=True)
        self.receiver = threading.Thread(target=self.receive, daemon=True)
        self.watcher.start()
        self.receiver.start()

    def was_killed(self) -> bool:
        return self.exit_code is not None and self.exit_code < 0

    def send(self, call: Call) -> None:
        number = next(self.numbers)
        names = '\0'.join([OWN_NAME, *(file.name for file in call.files), '\0']).encode()
        self.running[number] = call
        if self.exit_code is not None:
            self.fail_all()
            return
        with contextlib.suppress(OSError, ValueError):  # the process is exiting, and receive () will fail the call
            write_packet(self.input, names + CALL.pack(number, call.by_value, not call.pickle), [call.pickle],
                         len(call.pickle))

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

    def disown(self) -> None:
        """Drop a forked child's copy of the input, which would keep `peer-run` waiting for more calls."""
        with contextlib.suppress(ValueError), open(os.devnull, 'wb') as null:
            os.dup2(null.fileno(), self.input.fileno(), inheritable=False)

    def receive(self) -> None:
        with self.output as source:
            while len(head := source.read(LENGTH.size + ANSWER.size)) == LENGTH.size + ANSWER.size and \
                    (packet := read_part(source, LENGTH.unpack_from(head)[0] - ANSWER.size)):
                if call := self.running.pop(ANSWER.unpack_from(head, LENGTH.size)[0], None):
                    complete(self.end(call), packet)
        self.watcher.join()
        self.exit_code = self.process.wait()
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
                    self.end(call).set_exception(ChildProcessError(why))

    def fail_all(self) -> None:
        code = self.process.returncode
        how = f'was stopped by signal {-code}' if code < 0 else f'has ended with exit code {code}'
        with contextlib.suppress(KeyError):
            while True:
                self.end(self.running.popitem()[1]).set_exception(concurrent.futures.BrokenExecutor(f'peer-run {how}'))


def complete(future: 'Future[Any]', answer: bytearray) -> None:
    try:
        value, trace = loads(memoryview(answer))
    except BaseException as error:
        value, trace = error, 'its result cannot be read here'
    if trace:
        BaseException.__setattr__(value, '__cause__', RemoteTraceback(f'\n{trace}'))  # its class may be frozen
        future.set_exception(value)
    else:
        future.set_result(value)
