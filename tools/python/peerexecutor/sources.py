"""Collects the script and the user's modules, which are sent to the workers."""

import contextlib
import functools
import os
import re
import sys
import sysconfig
from typing import Iterator, NamedTuple, Optional

OWN = os.path.dirname(os.path.abspath(__file__)) + '/'  # this package, or the single file


class Script(NamedTuple):
    """All that a worker needs before its first call, as multiprocessing prepares it with `spawn`."""
    files: dict[str, bytes]  # by absolute path
    path: list[str]
    argv: list[str]
    main_name: str           # as of python -m
    main_path: str
    spool: str
    version: tuple[int, int]
    result_max: int
    initializer: str         # name of its file


@functools.lru_cache(maxsize=None)
def is_installed(path: str) -> bool:
    standard = os.path.dirname(os.__file__), sysconfig.get_path('platstdlib')
    return bool(re.search(r'/(site|dist)-packages(/|$)|/python\d+\.zip$', path)) or \
        any(f'{path}/'.startswith(f'{folder}/') for folder in standard)


def find_main() -> tuple[str, str]:
    """Return the name of the script as a module, or its path. A session has neither. Nor has a __main__.py, which
    usually lacks the guard."""
    main = sys.modules['__main__']
    name, path = getattr(getattr(main, '__spec__', None), 'name', ''), getattr(main, '__file__', None) or ''
    if name:
        return ('', '') if name.rpartition('.')[2] == '__main__' else (name, '')
    return '', os.path.abspath(path) if os.path.isfile(path) else ''


def find_imported(path: str, source: bytes) -> Iterator[str]:
    """Return the files that a function may import later: its package, and modules beside it."""
    folder = os.path.dirname(path)
    names = {name for line in re.findall(rb'(?m)^\s*(?:from|import) .*', source) for name in re.findall(rb'\w+', line)}
    for name in map(bytes.decode, names):
        yield from (f'{folder}/{name}.py', f'{folder}/{name}/__init__.py')
    if os.path.basename(path) == '__init__.py':
        for name in os.listdir(folder):
            yield f'{folder}/{name}' if name.endswith('.py') else f'{folder}/{name}/__init__.py'


def stamp(path: str) -> Optional[tuple[int, ...]]:
    """cp -p and tar keep the mtime of a changed file, but no program can set its ctime."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        return status.st_ino, status.st_ctime_ns, status.st_mtime_ns, status.st_size
    return None


class Sources:
    """The files of all modules that are not installed."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.stamps: dict[str, Optional[tuple[int, ...]]] = {}
        self.seen = 0, list(sys.path)

    def update(self) -> bool:
        """Return whether anything is new."""
        before, (n_modules, path) = dict(self.files), self.seen
        self.seen = len(sys.modules), list(sys.path)
        paths = [path for path, old in self.stamps.items() if stamp(path) != old]
        for module in list(sys.modules.values()) if n_modules != self.seen[0] else ():
            file = getattr(module, '__dict__', {}).get('__file__')
            if isinstance(file, str) and not is_installed(file):
                paths.append(os.path.abspath(file))
        while paths:
            now = stamp(file := paths.pop())
            if now and now != self.stamps.get(file) and os.path.isfile(file) and not f'{file}/'.startswith(OWN):
                with open(file, 'rb') as source:
                    self.stamps[file], self.files[file] = now, source.read()
                paths += find_imported(file, self.files[file])
        return self.files != before or path != self.seen[1]
