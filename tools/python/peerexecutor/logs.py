"""Carries the `logging` records of calls to the handlers of the submitter.

A record travels twice: at once as a line of standard error, and with the answer, so that it has arrived when the future
is done. Whichever comes first is handled."""

import base64
import contextlib
import itertools
import logging
import os
import pickle
import threading
from typing import Iterator, Optional

MARK = b'\x1epeerexec-log '  # begins such a line
ANSWERED_MAX = 1000          # records in an answer; a call with more only prints them


def chain_of(logger: Optional[logging.Logger]) -> Iterator[logging.Logger]:
    while logger:
        yield logger
        logger = logger.parent if logger.propagate else None


def glance() -> tuple[int, ...]:
    """Return a cheap summary that changes with most changes of the configuration."""
    return logging.root.level, len(logging.root.handlers), len(logging.root.manager.loggerDict)


def find_levels() -> dict[str, int]:
    """Return the levels of the loggers; none if no handler is configured, so workers may configure their own."""
    loggers = {name: logger for name, logger in [('', logging.root), *logging.root.manager.loggerDict.items()]
               if isinstance(logger, logging.Logger)}
    if all(isinstance(handler, logging.NullHandler) for logger in loggers.values() for handler in logger.handlers):
        return {}
    return {name: logger.level for name, logger in loggers.items() if logger.level or not name}


class Forwarder(logging.Handler):
    """The handler of a worker."""

    def __init__(self) -> None:
        super().__init__()
        self.pid, self.token, self.numbers = os.getpid(), os.urandom(8), itertools.count()
        self.lines: list[bytes] = []  # of the present call
        self.levels: dict[str, int] = {}

    def follow(self, levels: dict[str, int]) -> None:
        """A worker whose script or initializer has configured the root logger keeps that configuration."""
        if levels and logging.root.handlers in ([], [self]):
            logging.root.addHandler(self)
            for name, level in levels.items() - self.levels.items():
                logging.getLogger(name).setLevel(level)
            self.levels = levels

    def emit(self, record: logging.LogRecord) -> None:
        try:
            self.format(record)  # sets message and exc_text
            fields = {**vars(record), 'msg': record.message, 'args': None, 'exc_info': None}
            for name, value in fields.items():
                if type(value) not in (str, int, float, bool, bytes, type(None)):
                    fields[name] = str(value)
            served = [logger.name for logger in chain_of(logging.getLogger(record.name))
                      if logger.handlers and logger is not logging.root]
            identity = self.token, os.getpid(), next(self.numbers)
            line = base64.b64encode(pickle.dumps((identity, fields, served)))
            if os.getpid() == self.pid and len(self.lines) <= ANSWERED_MAX:
                self.lines.append(line)
            os.write(2, MARK + line + b'\n')
        except Exception:
            self.handleError(record)

    def take(self) -> list[bytes]:
        lines, self.lines = self.lines, []
        return lines if len(lines) <= ANSWERED_MAX else []


class Receiver:
    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.seen: set[object] = set()  # records that have arrived once

    def handle(self, line: bytes) -> None:
        """Skip the handlers that the worker has too. Neither a broken line nor a handler may stop the caller."""
        with self.lock, contextlib.suppress(Exception):
            identity, fields, served = pickle.loads(base64.b64decode(line))
            self.seen ^= {identity}
            if identity not in self.seen:
                return
            record = logging.makeLogRecord(fields)
            own = logging.getLogger(record.name)
            if not served and own.isEnabledFor(record.levelno):
                own.handle(record)
            for logger in chain_of(own) if served and own.isEnabledFor(record.levelno) else ():
                for handler in logger.handlers if logger.name not in served else ():
                    if record.levelno >= handler.level:
                        handler.handle(record)
