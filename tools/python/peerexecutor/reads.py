"""Finds the global variables that a function of the user may use, directly or through what it calls.

The search reads bytecode and runs no code. It follows global names, and the attributes of the user's modules and
classes that any of the reached code mentions. It does not enter installed packages."""

import contextlib
import functools
import opcode
import sys
import types
from typing import Any, NamedTuple

from .callee import is_of_user
from .paths import FUNCTION, values_of_function
from .sources import namespace_of

Key = tuple[str, str]  # a module, and a dotted path in it
LOAD_GLOBAL, STORE_GLOBAL, LOAD_NAME = (opcode.opmap[name] for name in ('LOAD_GLOBAL', 'STORE_GLOBAL', 'LOAD_NAME'))
FLAG_BITS = sys.version_info >= (3, 11)  # in the argument of LOAD_GLOBAL
MAINS = '__main__', '__mp_main__'
WRAPPED = '__wrapped__', 'py_func', 'pyfunc'  # of functools, numba and numpy.vectorize
ABSENT: Any = object()


class Names(NamedTuple):
    variables: frozenset[str]
    others: frozenset[str]  # all names: also attributes, and imported modules


@functools.lru_cache(1 << 14)
def find_names(code: types.CodeType) -> Names:
    """The module dis would take a hundred times as long."""
    variables, others, high = set[str](), set(code.co_names), 0
    instructions, names = code.co_code, code.co_names
    for operation, low in zip(instructions[::2], instructions[1::2]):
        argument, high = high | low, (high | low) << 8 if operation == opcode.EXTENDED_ARG else 0
        if operation in (LOAD_GLOBAL, STORE_GLOBAL, LOAD_NAME):
            variables.update(names[argument >> (FLAG_BITS and operation == LOAD_GLOBAL):][:1])
    for inner in code.co_consts:
        if isinstance(inner, types.CodeType):
            found = find_names(inner)
            variables |= found.variables
            others |= found.others
    return Names(frozenset(variables), frozenset(others))


def name_of_module(name: object) -> str:
    """Return the name by which the submitter knows a module of the user; empty = it is none."""
    return '' if type(name) is not str else MAINS[0] if name in MAINS else name if is_of_user(name) else ''


def resolve(key: Key) -> tuple[Any, str]:
    """Return the object that has a variable, or ABSENT, and the name of that attribute."""
    *path, name = key[1].split('.')
    owner = sys.modules.get(key[0], ABSENT)
    for step in path:
        owner = getattr(owner, step, ABSENT)
    return owner, name


def look_up(key: Key) -> Any:
    owner, name = resolve(key)
    own = vars(owner) if isinstance(owner, (type, types.ModuleType)) else None
    return ABSENT if owner is ABSENT else getattr(owner, name, ABSENT) if own is None else own.get(name, ABSENT)


def label_of(key: Key) -> str:
    return key[1] if key[0] in MAINS else '.'.join(key)


class Reads:
    """Grows with each add (). `found` gets each variable once, with its value."""

    def __init__(self) -> None:
        self.found: list[tuple[Key, Any]] = []
        self.keys: set[Key] = set()
        self.mentioned: set[str] = set()
        self.owners: dict[Key, Any] = {}  # modules, and classes by their qualified names
        self.seen: dict[tuple[int, bool], Any] = {}  # code and classes; closures are new objects with old code
        self.queue: list[Any] = []

    def note(self, key: Key, value: Any) -> None:
        if key not in self.keys and not key[1].endswith('__'):
            self.keys.add(key)
            self.found.append((key, value))
            self.queue.append(value)

    def is_new(self, value: Any, is_copied: bool = False) -> bool:
        n = len(self.seen)
        self.seen[id(value), is_copied] = value
        return len(self.seen) > n

    def visit_function(self, function: Any, is_copied: bool) -> None:
        """`is_copied`: cloudpickle sends the function together with the variables that it names."""
        variables = function.__globals__
        module = name_of_module(variables.get('__name__'))
        if self.is_new(function.__code__ if module else function, is_copied):
            self.queue += values_of_function(function)
            self.queue += [vars(function)[name] for name in WRAPPED if name in vars(function)]
            names = find_names(function.__code__) if module else Names(frozenset(), frozenset())
            self.mentioned |= names.others
            self.queue += [sys.modules[name] for name in names.others - names.variables if name in sys.modules]
            for name in names.variables & variables.keys():
                if not is_copied:
                    self.note((module, name), variables[name])
                elif isinstance(variables[name], types.ModuleType):
                    self.queue.append(variables[name])

    def visit_class(self, kind: type, is_copied: bool) -> None:
        for base in kind.__mro__:
            if (module := name_of_module(vars(base).get('__module__'))) and self.is_new(base, is_copied):
                if not is_copied and '<' not in base.__qualname__:
                    self.owners[module, base.__qualname__ + '.'] = base
                self.queue += [] if is_copied else filter(is_method, vars(base).values())

    def visit(self, value: Any, is_copied: bool = False) -> None:
        kind = type(value)
        if kind is FUNCTION:
            self.visit_function(value, is_copied)
        elif issubclass(kind, type):
            self.visit_class(value, is_copied)
        elif issubclass(kind, types.ModuleType):
            if module := name_of_module(namespace_of(value).get('__name__')):
                self.owners[module, ''] = value
        elif kind in (staticmethod, classmethod, types.MethodType):
            self.queue.append(value.__func__)
        elif kind is property:
            self.queue += value.fget, value.fset
        elif kind in (functools.partial, functools.cached_property):
            self.queue.append(value.func)
        elif name_of_module(kind.__module__) or callable(value):
            own = namespace_of(value)
            self.visit_class(kind, False)
            self.queue += [own[name] for name in WRAPPED if name in own and self.is_new(value)]

    def add(self, value: Any, is_copied: bool = False) -> None:
        n_seen, n_owners = len(self.seen), len(self.owners)
        with contextlib.suppress(Exception):
            self.visit(value, is_copied)
        while self.queue or (n_seen, n_owners) != (len(self.seen), len(self.owners)):
            while self.queue:
                with contextlib.suppress(Exception):  # another thread has changed a namespace
                    self.visit(self.queue.pop())
            n_seen, n_owners = len(self.seen), len(self.owners)
            for (module, prefix), owner in list(self.owners.items()):
                own = (vars(owner) if prefix else namespace_of(owner)).copy()
                for name in self.mentioned & own.keys():
                    if not (prefix and is_descriptor(own[name])):
                        self.note((module, prefix + name), own[name])


def is_method(member: Any) -> bool:
    return callable(member) or type(member) in (staticmethod, classmethod, property, functools.cached_property)


def is_descriptor(member: Any) -> bool:
    return hasattr(type(member), '__get__') and type(member) is not FUNCTION
