"""Judges hosts: whether one is to blame for an exception, and whether its workers were restarted."""

import contextlib
import errno
import importlib.util
import re
import traceback
from typing import Optional

from .memmaps import UnmappedError
from .messages import Answer, Restart
from .notices import notify
from .settings import Options

COMBINATIONS_MAX = 8  # of need, priority and once, for which peer-run keeps its workers
DISK_ERRORS = errno.ENOSPC, errno.EDQUOT, errno.EROFS
LOOPBACK = r'localhost|\b127\.\d+\.\d+\.\d+|(?<![\da-f:])::1?(?![\da-f:])|\b0\.0\.0\.0'
REFUSED = 'a service on localhost has refused its connection'  # a suspicion that is no fault of the host
UNMAPPED = 'it cannot open the file of a memmap'                # another one
WRITES = 'it writes to a read-only memmap'                      # and another
NOTICES_MAX = 32
RESTART_CAUSES: dict[int, str] = {Restart.CRASH: 'a crash', Restart.TIMEOUT: 'a timeout',
                                  Restart.FILES: 'a conflict over a file, or a file that it could not use',
                                  Restart.MEMORY: 'a lack of memory'}


def find_suspect(error: Optional[BaseException], sees_files: bool) -> Optional[BaseException]:
    """In a remote worker: return the exception in this chain that another host might not raise."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        if isinstance(error, (ImportError, MemoryError)) or isinstance(error, OSError) and (
                error.errno in DISK_ERRORS or 'shared object file' in str(error)):
            return error
        if isinstance(error, FileNotFoundError) and (
                not sees_files or re.match(r'/(usr|etc|s?bin|lib\w*)/', str(error.filename)) or
                any(frame.f_globals.get('__name__') == 'subprocess'
                    for frame, _ in traceback.walk_tb(error.__traceback__))):
            return error
        error = error.__cause__ or error.__context__
    return None


def is_refusal(error: BaseException) -> bool:
    """The exception of a socket has no address, so look for one in its traceback. If there is none, assume localhost.
    Clients that are written in C, and programs, only give a text."""
    if isinstance(error, OSError) and error.errno in (errno.ECONNREFUSED, errno.EADDRNOTAVAIL):  # the last without IPv6
        found = [frame.f_locals.get(name) for frame, _ in traceback.walk_tb(error.__traceback__)
                 for name in ('address', 'sa')]
        hosts = [address[0] for address in found if type(address) is tuple and address and type(address[0]) is str]
        return bool(re.search(f'{LOOPBACK}|^$', hosts[-1])) if hosts else error.errno == errno.ECONNREFUSED
    with contextlib.suppress(Exception):
        text = f'{error} {getattr(error, "stderr", "")}'.lower()
        return bool(re.search(r"connection refused|connect call failed|(can't|failed to) connect to", text) and
                    re.search(LOOPBACK, text))
    return False


def was_refused(error: BaseException) -> bool:
    """In a remote worker: return whether this chain or group has a refusal by a service on localhost."""
    errors = [error]
    for one in errors:
        if is_refusal(one):
            return True
        members = getattr(one, 'exceptions') if any(kind.__name__ == 'BaseExceptionGroup'
                                                    for kind in type(one).__mro__) else ()
        errors += [other for other in (one.__cause__ or one.__context__, *members)
                   if other is not None and all(other is not seen for seen in errors)]
    return False


def find_suspicion(error: BaseException, sees_files: bool) -> str:
    if isinstance(error, UnmappedError):
        return UNMAPPED
    suspect = find_suspect(error, sees_files)
    return describe(suspect) if suspect else REFUSED if was_refused(error) else ''


def is_surely_hosts(error: Optional[BaseException]) -> bool:
    """Return whether that is clear without running the call here."""
    if isinstance(error, ModuleNotFoundError):
        return bool(error.name and error.name.isidentifier() and importlib.util.find_spec(error.name))
    return isinstance(error, OSError) and error.errno in DISK_ERRORS


def describe(error: BaseException) -> str:
    return f'{type(error).__name__}: {error}'.partition('\n')[0][:150]


class Hosts:
    def __init__(self, reports_restarts: bool) -> None:
        self.barred: dict[str, str] = {}  # the reason, by name
        self.genuine: set[str] = set()    # exceptions that this host raises too
        self.workers: set[bytes] = set()
        self.slots: set[object] = set()
        self.reported: set[str] = set()
        self.refused: set[bytes] = set()  # names of functions
        self.reports_restarts = reports_restarts
        self.combinations: set[object] = {(None, None, False)}
        self.notices: set[str] = set()
        self.has_reported_loss = self.has_reported_memmap = False

    def note_options(self, options: Options) -> None:
        if len(self.combinations) <= COMBINATIONS_MAX:
            self.combinations.add((options.need, options.priority, options.once))

    def meet(self, answer: Answer, slot: object) -> None:
        """A second worker in a slot has replaced the first. Cancellation and speculation do so by design."""
        if not self.reports_restarts:
            return
        self.workers.add(answer.token)
        cause = RESTART_CAUSES.get(answer.restart)
        if not answer.restart and len(self.combinations) > COMBINATIONS_MAX:
            cause = f'more than {COMBINATIONS_MAX} combinations of the options need, priority and once'
        if cause and slot in self.slots and answer.host not in self.reported:
            self.reported.add(answer.host)
            notify(f'a worker on {answer.host} was restarted because of {cause}: it ran the script and the initializer '
                   'again, and lost its other state')
        self.slots.add(slot)

    def note(self, text: str) -> None:
        """Report a notice that many workers or calls may have."""
        if text not in self.notices and len(self.notices) < NOTICES_MAX:
            self.notices.add(text)
            notify(text)

    def note_loss(self, host: str) -> None:
        if not self.has_reported_loss:
            self.has_reported_loss = True
            notify(f'a large result was lost with its worker on {host}, and is computed again; further losses are not '
                   'reported')

    def note_memmap(self, filename: object) -> None:
        if not self.has_reported_memmap:
            self.has_reported_memmap = True
            notify(f'calls that get a writable memmap ({filename or "a file without a name"}) run on this host only, '
                   "regardless of their options: to use other hosts, open it with mode='r' and return the results")

    def note_refusal(self, function: bytes, host: str, is_retried: bool) -> None:
        if function not in self.refused:
            self.refused.add(function)
            outcome = 'such calls run again' if is_retried else "the call's options do not let it run again"
            call = f'a call of {function.decode(errors="replace")!r}' if function else 'a call'
            notify(f'{call} has failed on {host}, because it could not connect to localhost there; {outcome} '
                   "on this host. To reach a service from all hosts, use its host name instead of localhost")

    def judge(self, host: str, suspicion: str, trace: str) -> None:
        """A call that failed on that host has run here, with this traceback."""
        if suspicion.partition(':')[0] in trace:
            self.genuine.add(suspicion)
        else:
            self.bar(host, suspicion)

    def bar(self, host: str, why: str) -> None:
        if host not in self.barred:
            self.barred = {**self.barred, host: f'its Python says: {why}'}
            notify(f'{host} gets no more calls, and the calls that failed there run elsewhere: {why}')
