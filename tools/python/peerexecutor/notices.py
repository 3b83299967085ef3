"""Reports problems that fail no call, such as a host that cannot be used. Each notice is shown in one way only."""

import contextlib
import logging
import warnings

log = logging.getLogger('peerexecutor')


class PeerExecutorWarning(RuntimeWarning):
    """The category of the warnings about problems that fail no call, such as a host that cannot be used.

    A background thread issues these warnings, so the filter action `error` prints them instead of raising them."""

    __module__ = __package__


def warn(text: str) -> None:
    """No line of the user's code is the cause. The senders limit repetitions, so there is no registry."""
    place = 'peerexecutor', 0
    with contextlib.suppress(Exception):  # of a replaced showwarning ()
        try:
            warnings.warn_explicit(text, PeerExecutorWarning, *place, module='peerexecutor')
        except PeerExecutorWarning as warning:
            warnings.showwarning(warning, PeerExecutorWarning, *place)


def notify(text: str) -> None:
    """Report a notice of the executor itself. A script that has configured `logging` gets a record."""
    if log.hasHandlers():
        log.warning('peerexecutor: %s', text)
    elif log.isEnabledFor(logging.WARNING) and log.filter(logging.makeLogRecord(
            {'name': log.name, 'levelno': logging.WARNING, 'levelname': 'WARNING', 'msg': f'peerexecutor: {text}'})):
        warn(text)
