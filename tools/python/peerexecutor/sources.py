"""Collects the script and the user's modules, which are sent to the workers."""

import ast
import contextlib
import functools
import os
import re
import sys
import sysconfig
from typing import Any, Iterator, NamedTuple, Optional

from .edits import Edit, Watch, parse

OWN = os.path.dirname(os.path.abspath(__file__)) + '/'  # this package, or the single file
# Computed now, since sysconfig imports modules, and is_installed () is called within imports.
STANDARD = os.path.dirname(os.__file__), sysconfig.get_path('platstdlib')
AUTHKEY = 'authkey'  # no call names this file, so it is not sent along


class Script(NamedTuple):
    """All that a worker needs before its first call, as multiprocessing prepares it with `spawn`."""
    files: dict[str, bytes]  # by absolute path
    edits: dict[str, list[Edit]]  # by absolute path, in the order of their last edits
    path: list[str]
    argv: list[str]
    cwd: str
    main_name: str           # as of python -m
    main_path: str
    spool: str
    process: str             # the submitter's directory in /proc
    version: tuple[int, ...]         # of the submitter's Python
    worker_version: tuple[int, ...]  # of the Python that runs the calls here; empty = not known
    result_max: int
    initializer: str         # name of its file
    first_variables: bytes   # that it uses, for namespace.py
    calls_max: int           # of a worker; 0 = any number
    exit_timeout: Optional[float]
    # Plain tuples, since a worker may be unable to import this package by its name yet:
    loggers: tuple[Any, ...]               # logs.Loggers
    variables: dict[Any, tuple[Any, ...]]  # variables.Expectation
    interface: str           # the class that the user has created
    has_trees: bool          # the called code names current_executor
    has_authkey: bool        # the file AUTHKEY has the key of multiprocessing's managers


@functools.lru_cache(maxsize=None)
def is_installed(path: str) -> bool:
    return bool(re.search(r'/(site|dist)-packages(/|$)|/python\d+\.zip$', path)) or \
        any(f'{path}/'.startswith(f'{folder}/') for folder in STANDARD)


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


def find_guarded(source: bytes) -> frozenset[str]:
    """Return the functions and classes that a script defines under `if __name__ == '__main__':`."""
    names = set()
    with contextlib.suppress(SyntaxError, ValueError):
        for guard in parse(source).body:
            if not (isinstance(guard, ast.If) and re.search(r'__name__ == | == __name__', ast.unparse(guard.test))):
                continue
            for node in (node for statement in guard.body for node in ast.walk(statement)):
                if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
                    names.add(node.name)
                elif isinstance(node, ast.Call) and node.args and isinstance(node.args[0], ast.Constant) and \
                        re.search(r'(?i)(namedtuple|enum|make_dataclass)$', ast.unparse(node.func)):
                    names.add(str(node.args[0].value))
    return frozenset(names)


def namespace_of(value: object) -> Any:
    """Unlike vars (), this does not load a lazy module, and runs no code of the value."""
    try:
        return object.__getattribute__(value, '__dict__')
    except AttributeError:
        return {}


def attribute(module: object, name: str) -> Any:
    return namespace_of(module).get(name)


class Sources:
    """The files of all modules that are not installed, as they were when the executor started, or when their module
    was imported, reloaded or patched after that."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.edits: dict[str, list[Edit]] = {}
        self.watches: dict[str, Watch] = {}  # by path
        self.specs: dict[str, object] = {}  # by module name; a reload makes a new one
        self.edited: set[str] = set()       # modules that were reloaded or patched, until the executor takes them
        self.n_modules = 0
        self.update()

    def read(self, path: str) -> None:
        """Read a file, and those that it may import later unless they are known."""
        paths = [path]
        while paths:
            file = paths.pop()
            if os.path.isfile(file) and not f'{file}/'.startswith(OWN):
                with contextlib.suppress(OSError), open(file, 'rb') as source:
                    self.files[file] = source.read()
                    paths += {other for other in find_imported(file, self.files[file]) if other not in self.files}

    def read_imported(self, path: str) -> None:
        for other in set(find_imported(path, self.files[path])) - set(self.files):
            self.read(other)

    def is_current(self) -> bool:
        modules = sys.modules
        for name, spec in self.specs.items():
            if name in modules and attribute(modules.get(name), '__spec__') is not spec:
                return False
        return len(modules) == self.n_modules

    def add_edit(self, path: str, edit: Edit) -> None:
        self.edits[path] = [*self.edits.pop(path, []), edit]

    def take_patches(self) -> bool:
        """Return whether a module was changed in place."""
        is_new = False
        for path, watch in self.watches.items():
            if attribute(sys.modules.get(watch.module), '__spec__') is self.specs[watch.module] and (
                    edit := watch.find_edit()):
                self.files[path], is_new = watch.saved, True
                self.read_imported(path)
                self.watches[path] = Watch(path, watch.saved, watch.module, watch.namespace)
                self.add_edit(path, edit)
                self.edited.add(watch.module)
        return is_new

    def update(self) -> bool:
        """Return whether a module is new or was reloaded."""
        if self.is_current():
            return False
        self.n_modules, is_new = len(sys.modules), False
        for name, module in sys.modules.copy().items():
            file, spec = attribute(module, '__file__'), attribute(module, '__spec__')
            if not isinstance(file, str) or is_installed(file) or self.specs.get(name, self) is spec or \
                    f'{os.path.abspath(file)}/'.startswith(OWN):
                continue
            file, is_reload = os.path.abspath(file), name in self.specs
            is_alias = any(spec is other for other in self.specs.values())
            before, self.specs[name] = self.files.get(file), spec
            if before is None or not is_alias:
                self.read(file)
            if is_reload or before not in (None, self.files.get(file)):
                self.add_edit(file, Edit(None, file in self.watches and self.watches[file].was_upgraded()))
                self.edited.add(name)
            if file in self.files and file.endswith('.py') and module is not sys.modules['__main__']:
                self.watches[file] = Watch(file, self.files[file], name, vars(module))
            is_new = True
        return is_new
