"""Judges hosts: whether one is to blame for an exception, and whether its workers were restarted."""

import errno
import importlib.util
import logging
import re
import traceback
from typing import Optional

DISK_ERRORS = errno.ENOSPC, errno.EDQUOT, errno.EROFS
log = logging.getLogger('peerexecutor')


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
        self.reports_restarts = reports_restarts
        self.has_reported_loss = self.has_reported_memmap = False

    def meet(self, token: bytes, host: str, slot: object) -> None:
        """A second worker in a slot has replaced the first."""
        if not self.reports_restarts:
            return
        self.workers.add(token)
        if slot in self.slots and host not in self.reported:
            self.reported.add(host)
            log.warning('peerexecutor: a worker on %s was restarted after a crash, a conflict or a cancelled call, or '
                        'because calls use more than 8 combinations of need, priority and once: it ran the script and '
                        'the initializer again, and lost its other state', host)
        self.slots.add(slot)

    def note_loss(self, host: str) -> None:
        if not self.has_reported_loss:
            self.has_reported_loss = True
            log.warning('peerexecutor: a large result was lost with its worker on %s, and is computed again; further '
                        'losses are not reported', host)

    def note_memmap(self, filename: object) -> None:
        if not self.has_reported_memmap:
            self.has_reported_memmap = True
            log.warning('peerexecutor: calls that get a writable memmap (%s) run on this host only, whatever their '
                        "options are: to use other hosts, open it with mode='r' and return the results",
                        filename or 'a file without a name')

    def judge(self, host: str, suspicion: str, trace: str) -> None:
        """A call that failed on that host has run here, with this traceback."""
        if suspicion.partition(':')[0] in trace:
            self.genuine.add(suspicion)
        else:
            self.bar(host, suspicion)

    def bar(self, host: str, why: str) -> None:
        if host not in self.barred:
            self.barred = {**self.barred, host: f'its Python says: {why}'}
            log.warning('peerexecutor: %s gets no more calls, and its failed ones run elsewhere: %s', host, why)
