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
from typing import Iterator, NamedTuple, Optional

MARK = b'\x1epeerexec-log '  # begins such a line
ANSWERED_MAX = 1000          # records in an answer; a call with more only prints them


def chain_of(logger: Optional[logging.Logger]) -> Iterator[logging.Logger]:
    while logger:
        yield logger
        logger = logger.parent if logger.propagate else None


def glance() -> tuple[int, ...]:
    """Return a cheap summary that changes with most changes of the configuration."""
    return logging.root.level, len(logging.root.handlers), len(logging.root.manager.loggerDict)


def identify(logger: logging.Logger, handler: logging.Handler) -> tuple[str, str, str]:
    """Return what is equal for the handlers that the same code has made in two processes."""
    return logger.name, type(handler).__name__, os.path.basename(getattr(handler, 'baseFilename', ''))


class Loggers(NamedTuple):
    """The configuration of the submitter."""
    levels: dict[str, int] = {}
    special: frozenset[str] = frozenset()  # loggers that have a class of their own
    has_handlers: bool = False             # otherwise workers may configure their own
    has_root_handlers: bool = False


def find_loggers(is_sent: bool = True) -> Loggers:
    loggers = {name: logger for name, logger in [('', logging.root), *logging.root.manager.loggerDict.items()]
               if isinstance(logger, logging.Logger)}
    handled = {name for name, logger in loggers.items()
               if not all(isinstance(handler, logging.NullHandler) for handler in logger.handlers)}
    levels = {name: logger.level for name, logger in loggers.items()
              if logger.level != (logging.NOTSET if name else logging.WARNING) or not name and is_sent and handled}
    return Loggers(levels, frozenset(name for name in levels if name and type(loggers[name]) is not logging.Logger),
                   bool(handled), '' in handled)


class Forwarder(logging.Handler):
    """The logging of a worker.

    It creates no logger before the worker's own code does, since a library may want to choose that logger's class. It
    is the root's handler only if the submitter has one, and so keeps basicConfig () from adding another. Records reach
    it through Logger.callHandlers (), also from loggers that do not propagate."""

    def __init__(self) -> None:
        super().__init__()
        self.pid, self.token, self.numbers = os.getpid(), os.urandom(8), itertools.count()
        self.lines: list[bytes] = []  # of the present call
        self.loggers = Loggers()
        self.forwards = False
        self.created: list[str] = []  # loggers with a level of the submitter, since the last import ended
        self.initialized: set[str] = set()  # loggers whose level the initializer has set
        self.create = logging.root.manager.getLogger
        setattr(logging.root.manager, 'getLogger', self.get_logger)

    @contextlib.contextmanager
    def initialize(self) -> Iterator[None]:
        """The block runs the initializer."""
        before = find_loggers(False).levels
        yield
        self.initialized.update(name for name, _ in find_loggers(False).levels.items() ^ before.items())

    def follow(self, loggers: Loggers) -> None:
        """A worker whose script or initializer has configured the root logger keeps that configuration."""
        if logging.root.handlers not in ([], [self]):
            return
        changed, self.loggers = loggers.levels.items() - self.loggers.levels.items(), loggers
        for name, _ in changed:
            self.set_level(name)
        if loggers.has_root_handlers:
            logging.root.addHandler(self)
        if loggers.has_handlers and not self.forwards:
            self.forwards, call_handlers = True, logging.Logger.callHandlers

            def forward_too(logger: logging.Logger, record: logging.LogRecord) -> None:
                if self.forward(logger, record):
                    call_handlers(logger, record)
            setattr(logging.Logger, 'callHandlers', forward_too)

    def set_level(self, name: str) -> None:
        """A logger that only stands above others is created if it is a plain one in the submitter."""
        found = logging.root.manager.loggerDict.get(name) if name else logging.root
        if found is not None and not isinstance(found, logging.Logger) and name not in self.loggers.special:
            found = self.create(name)
        if isinstance(found, logging.Logger) and name in self.loggers.levels and name not in self.initialized:
            found.setLevel(self.loggers.levels[name])

    def get_logger(self, name: str) -> logging.Logger:
        """The script's logger gets the name that it has in the submitter."""
        if isinstance(name, str) and name.partition('.')[0] == '__mp_main__':
            name = name.replace('__mp_main__', '__main__', 1)
        if isinstance(logging.root.manager.loggerDict.get(name), logging.Logger):
            return self.create(name)
        known = {above for above in itertools.accumulate(str(name).split('.'), '{}.{}'.format)
                 if above in self.loggers.levels and
                 not isinstance(logging.root.manager.loggerDict.get(above), logging.Logger)}
        logger = self.create(name)
        for above in known:
            self.set_level(above)
        self.created += known
        return logger

    def end_import(self) -> None:
        """The module may have set the levels of its loggers, which the script has changed afterwards."""
        while self.created:
            self.set_level(self.created.pop())

    def emit(self, record: logging.LogRecord) -> None:
        pass

    def forward(self, origin: logging.Logger, record: logging.LogRecord) -> bool:
        """Return whether the worker has handlers for the record too."""
        served = [identify(logger, handler) for logger in chain_of(origin) for handler in logger.handlers
                  if handler is not self]
        try:
            self.format(record)  # sets message and exc_text
            fields = {**vars(record), 'msg': record.message, 'args': None, 'exc_info': None}
            for name, value in fields.items():
                if type(value) not in (str, int, float, bool, bytes, type(None)):
                    fields[name] = str(value)
            identity = self.token, os.getpid(), next(self.numbers)
            line = base64.b64encode(pickle.dumps((identity, fields, served)))
            if os.getpid() == self.pid and len(self.lines) <= ANSWERED_MAX:
                self.lines.append(line)
            os.write(2, MARK + line + b'\n')
        except Exception:
            self.handleError(record)
        return bool(served)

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
                for handler in logger.handlers:
                    if record.levelno >= handler.level and identify(logger, handler) not in served:
                        handler.handle(record)
