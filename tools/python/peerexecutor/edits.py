"""Finds out whether the session has taken an edit of a module in place, as IPython's %autoreload does.

Saving a file is not enough: a definition whose text differs must also have changed in the module itself. patches.py
repeats the change in the workers."""

import ast
import collections
import os
import time
import warnings
import weakref
from types import FunctionType
from typing import Any, Iterator, NamedTuple, Optional

FUNCTIONS = ast.FunctionDef, ast.AsyncFunctionDef
COARSE_NS = 2 * 10**9  # for which a further change of a file may leave its time stamps as they are


class Edit(NamedTuple):
    names: Optional[frozenset[str]]  # qualified names that were defined again; None = the whole module has run again
    is_in_place: bool                # the old functions and classes have got the new code


class Identity:
    """Equal for the same object. An id would not do, since ids are reused. Arrays and instances are not kept alive."""

    def __init__(self, value: Any) -> None:
        self.get: Any = weakref.ref(value) if type(value).__weakrefoffset__ else lambda: value

    def __eq__(self, other: Any) -> bool:
        return self.get() is other.get()


Mark = list[Identity]  # a value, and the parts of its functions


def parse(source: bytes, path: str = '') -> ast.Module:
    with warnings.catch_warnings():
        warnings.simplefilter('ignore')  # Python has shown them
        return ast.parse(source, path)


def bound_names(node: ast.AST) -> Iterator[str]:
    if isinstance(node, (*FUNCTIONS, ast.ClassDef)):
        yield node.name
    elif isinstance(node, ast.alias):
        yield node.asname or node.name.partition('.')[0]
    elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
        yield node.id
    elif not isinstance(node, (ast.Lambda, ast.comprehension)):
        for child in ast.iter_child_nodes(node):
            yield from bound_names(child)


def qualify(prefix: str, name: str) -> str:
    """The prefix is empty, or a class with a dot. Private names are mangled as Python does."""
    is_private = prefix and name.startswith('__') and not name.endswith('__')
    return f'{prefix}_{prefix.split(".")[-2].lstrip("_")}{name}' if is_private else prefix + name


def find_definitions(body: list[ast.stmt], prefix: str = '') -> dict[str, list[str]]:
    """Return the statements that bind each qualified name. That of a class is only its head."""
    found: dict[str, list[str]] = collections.defaultdict(list)
    for node in body:
        if isinstance(node, ast.ClassDef):
            name = qualify(prefix, node.name)
            found[name] += ['class', *map(ast.dump, [*node.bases, *node.keywords, *node.decorator_list])]
            found.update(find_definitions(node.body, name + '.'))
        else:
            text = ast.dump(node)
            for name in bound_names(node):
                found[qualify(prefix, name)].append(text)
    return found


def functions_in(value: Any) -> list[Any]:
    """Return the functions behind a member of a module or class. This runs no code of the value."""
    kind = type(value)
    if kind is property:
        return [inner for part in (value.fget, value.fset, value.fdel) for inner in functions_in(part)]
    if kind is staticmethod or kind is classmethod:
        return functions_in(value.__func__)
    return [value] if kind is FunctionType else []


def is_own_class(value: Any, module: str, name: str) -> bool:
    return issubclass(type(value), type) and vars(value).get('__module__') == module and value.__qualname__ == name


def find_marks(namespace: Any, module: str, prefix: str = '') -> dict[str, Mark]:
    """Return for each qualified name what changes with its definition."""
    marks: dict[str, Mark] = {}
    for key, value in namespace.copy().items():
        name = f'{prefix}{key}'
        marks[name] = [Identity(value), *(
            Identity(part) for function in functions_in(value) for part in (function.__code__, function.__closure__))]
        if is_own_class(value, module, name):
            marks.update(find_marks(vars(value), module, name + '.'))
    return marks


def find_differences(old: dict[str, Any], new: dict[str, Any]) -> set[str]:
    return {name for name in {*old, *new} if old.get(name) != new.get(name)}


class Watch:
    """A module as it was when its source was taken."""

    def __init__(self, path: str, source: bytes, module: str, namespace: dict[str, Any]) -> None:
        self.path, self.source, self.module, self.namespace = path, source, module, namespace
        self.marks = find_marks(namespace, module)
        self.code = {name: value for name, value in namespace.copy().items()
                     if type(value) is FunctionType or is_own_class(value, module, name)}
        self.stamp: object = None     # of the file when it was last read; None = it has to be read again
        self.saved = source           # what it had then
        self.edited: set[str] = set()  # names that it defines differently

    def was_upgraded(self) -> bool:
        """After a reload: return whether the old functions or classes were changed too."""
        self.read()
        return any(self.marks.get(name) != mark and (len(mark) > 1 or name in self.edited)
                   for name, mark in find_marks(self.code, self.module).items())

    def read(self) -> None:
        try:
            self.compare(os.stat(self.path))
        except (OSError, SyntaxError, ValueError):  # the session cannot have taken such a file either
            pass

    def compare(self, status: os.stat_result) -> None:
        if (stamp := (status.st_ino, status.st_size, status.st_mtime_ns, status.st_ctime_ns)) == self.stamp:
            return
        self.stamp = stamp if abs(time.time_ns() - status.st_ctime_ns) > COARSE_NS else None
        with open(self.path, 'rb', 0) as file:
            saved = file.read()
        if saved != self.saved:
            self.saved, self.edited = saved, set()
            self.edited = find_differences(*(find_definitions(parse(text).body) for text in (self.source, saved)))

    def find_edit(self) -> Optional[Edit]:
        """Return how the module has taken the source in `saved`, if it has."""
        self.read()
        if not self.edited:
            return None
        marks = find_marks(self.namespace, self.module)
        changed = find_differences(self.marks, marks)
        if not changed & self.edited:
            return None
        # A function also changes with its decorator. One that was merely assigned by the session is left alone.
        decorated = {name for name in changed if marks.get(name, [])[:1] == self.marks.get(name, [])[:1]}
        return Edit(frozenset(changed & self.edited | decorated), True)
