"""Keeps the top level of the script and its modules from destroying files when a worker runs it again.

The submitter has already run that code, and may have written results since. So a file that the worker has not created
is not truncated, removed or renamed. What the top level writes after a truncation goes to a scratch file. What calls
write later through the same file object is appended to the real file."""

import atexit
import contextlib
import fcntl
import functools
import io
import logging
import os
import pathlib
import shutil
import sys
from typing import Any, Callable, Iterator

from . import patterns
from .cleanup import flush_files
from .sources import namespace_of

PATHS = str, bytes, os.PathLike
APPEND = os.O_WRONLY | os.O_APPEND
os_open = os.open


def append_logs() -> None:
    """In the submitter: workers append to these files, and must not have their lines overwritten."""
    loggers = logging.root, *logging.root.manager.loggerDict.copy().values()
    streams = [getattr(handler, 'stream', None) for logger in loggers for handler in getattr(logger, 'handlers', ())]
    for stream in sys.stdout, sys.stderr, *streams:
        with contextlib.suppress(Exception):
            if stream and stream.fileno() > 2 and stream.mode == 'w':
                fcntl.fcntl(stream, fcntl.F_SETFL, fcntl.fcntl(stream, fcntl.F_GETFL) | os.O_APPEND)


def normalize(path: Any) -> str:
    return os.path.abspath(os.fsdecode(path)) + '/'


def is_below(path: Any, roots: tuple[str, ...]) -> bool:
    return normalize(path).startswith(roots)


def is_writable_file(path: Any) -> bool:
    """Unlike stat (), opening a file in order to append is no conflict with the submitter's writes. So ask it first."""
    try:
        os.close(os_open(path, APPEND | os.O_NOFOLLOW | os.O_NONBLOCK))
    except OSError:
        return False
    return True


class Diversion:
    """A method that replaces a function gets that function, and then its arguments."""

    def __init__(self) -> None:
        self.is_active = True
        self.created: tuple[str, ...] = ()  # paths, each with a final slash
        self.removed: tuple[str, ...] = ()  # the same; these still exist
        # By descriptor: where it leads now, and the file that was not truncated. fstat () would be a conflict.
        self.opened: dict[int, tuple[str, str]] = {}
        atexit.register(self.discard_rest)  # which runs after the script's handlers

    def redirect(self, descriptor: int, path: str) -> None:
        """Unless the descriptor was closed, flush it, and have it append to `path`."""
        with contextlib.suppress(OSError):
            if os.readlink(link := f'/proc/self/fd/{descriptor}') == self.opened[descriptor][0]:
                flush_files()
                os.dup2(other := os_open(path, APPEND), descriptor, os.get_inheritable(descriptor))
                os.close(other)
                self.opened[descriptor] = os.readlink(link), path

    def attach(self, descriptor: int) -> None:
        link, path = self.opened.get(descriptor, ('', ''))
        if link.startswith('/memfd:'):
            self.redirect(descriptor, path)

    def discard_rest(self) -> None:
        """Finalizers may write, as the end of an archive. A forked worker would not run them."""
        for descriptor in self.opened:
            self.redirect(descriptor, os.devnull)

    def is_foreign(self, path: Any) -> bool:
        return not is_below(path, self.created) and (is_writable_file(path) or os.path.exists(path))

    def create(self, function: Callable[..., Any], path: Any, *args: Any, **kwargs: Any) -> Any:
        if function.__name__ == 'mkdir' and is_below(path, self.removed) and self.is_foreign(path):
            return None
        is_new = not is_writable_file(path) and not os.path.lexists(path)
        result = function(path, *args, **kwargs)
        self.created += (normalize(path),) * is_new
        return result

    def remove(self, function: Callable[..., Any], path: Any, *args: Any, **kwargs: Any) -> None:
        if not self.is_foreign(path) or not is_writable_file(path) and os.path.islink(path):
            return function(path, *args, **kwargs)
        self.removed += (normalize(path),)

    def rename(self, function: Callable[..., Any], source: Any, target: Any) -> None:
        if self.is_foreign(source):
            self.removed += (normalize(source),)
        elif self.is_foreign(target) and os.path.isfile(source):
            os.remove(source)
        else:
            function(source, target)
            self.created += (normalize(target),)

    def open_descriptor(self, function: Callable[..., int], path: Any, flags: int, mode: int = 0o777,
                        is_text: bool = False) -> int:
        empties = flags & os.O_TRUNC or flags & os.O_CREAT and is_below(path, self.removed)
        with contextlib.suppress(FileNotFoundError):
            if empties and not is_below(path, self.created):
                if flags & os.O_RDWR and not is_text:  # it may be mapped, as by numpy.memmap
                    descriptor = function(path, flags & ~(os.O_TRUNC | os.O_CREAT | os.O_EXCL))
                else:
                    os.close(function(path, APPEND))  # for its errors
                    descriptor = patterns.create(b'diverted')
                self.opened[descriptor] = os.readlink(f'/proc/self/fd/{descriptor}'), os.path.abspath(path)
                return descriptor
        return self.create(function, path, flags, mode) if flags & os.O_CREAT else function(path, flags, mode)

    def open(self, function: Callable[..., Any], file: Any, mode: str = 'r', *args: Any, **kwargs: Any) -> Any:
        if len(args) < 6 and not kwargs.get('opener') and not mode.startswith('r'):
            kwargs['opener'] = lambda path, flags: self.open_descriptor(os_open, path, flags, 0o666, 'b' not in mode)
        return function(file, mode, *args, **kwargs)

    def lock(self, function: Callable[..., Any], file: Any, *args: Any) -> Any:
        self.attach(file if isinstance(file, int) else file.fileno())
        return function(file, *args)

    def wrap(self, method: Callable[..., Any], function: Callable[..., Any]) -> Callable[..., Any]:
        """A partial is not bound when it becomes an attribute of a class."""
        def call(*args: Any, **kwargs: Any) -> Any:
            first = args[0] if args else kwargs.get('file')
            applies = method == self.lock or isinstance(first, PATHS) and 'dir_fd' not in str([*kwargs])
            return method(function, *args, **kwargs) if self.is_active and applies else function(*args, **kwargs)
        return functools.update_wrapper(functools.partial(call), function)


def replace_all(replacements: dict[int, Any]) -> None:
    """Replace functions, by their ids, in all modules. Before Python 3.11, pathlib has further references."""
    owners = [module for name, module in sys.modules.copy().items() if name not in ('posix', '_io', __name__)]
    for owner in *owners, getattr(pathlib, '_NormalAccessor', None):
        variables = dict(vars(owner) if isinstance(owner, type) else namespace_of(owner))
        for name in (name for name, value in variables.items() if id(value) in replacements):
            setattr(owner, name, replacements[id(variables[name])])


@contextlib.contextmanager
def spare_files(removes: bool = False) -> Iterator[Diversion]:
    """`removes`: only truncations are diverted."""
    own = Diversion()
    methods: dict[Any, Any] = {io.open: own.open, os.open: own.open_descriptor, os.mkdir: own.create,
                               fcntl.flock: own.lock, fcntl.lockf: own.lock}
    if not removes:
        methods.update(dict.fromkeys([os.remove, os.unlink, os.rmdir, os.truncate, shutil.rmtree], own.remove))
        methods.update(dict.fromkeys([os.rename, os.replace], own.rename))
    wrappers = {function: own.wrap(method, function) for function, method in methods.items()}
    replace_all({id(function): wrapper for function, wrapper in wrappers.items()})
    try:
        yield own
    finally:
        own.is_active = False
        replace_all({id(wrapper): function for function, wrapper in wrappers.items()})
        for descriptor in own.opened:
            own.attach(descriptor)
