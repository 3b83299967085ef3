"""The state that a forked worker would inherit from the script: the global variables that its calls use, and the
settings of the interpreter. inheritance.py is the worker's side.

Our workers run the script again instead, so they miss what it does under its main guard. The script therefore sends an
outline of each value, which workers compare with their own. With `inherit`, it sends the value too."""

import contextvars
import functools
import hashlib
import importlib
import sys
import threading
import types
from typing import Any, Callable, Iterable, NamedTuple, Optional, Union

from .interpreter import SENT, SETTINGS, read_settings
from .outlines import Outline, content_of, find_singleton, is_holder
from .paths import FUNCTION
from .pickles import Main, Pickled, dumps
from .reads import ABSENT, MAINS, Key, Reads, label_of, look_up, name_of_module, namespace_of
from .spool import Shared
from .threads import LOCAL

Inherit = Union[bool, Iterable[str], None]
INSIDE_MAX = 1 << 16  # bytes of a value that is part of the script; a larger one has a file
MET_MAX = 4096
BUILT_IN = types.BuiltinFunctionType, functools.partial, types.MethodType
SETTING = ''  # in place of a module in a Key


class Expectation(NamedTuple):
    outline: int
    value: Union[bytes, str] = b''   # a pickle, or the name of its file; empty = it is not sent
    proof: Optional[int] = None      # a value with this outline and this proof is not replaced
    obstacle: str = ''               # why the value is not sent
    matters: bool = True             # a difference is reported


def check_inherit(inherit: Inherit, context: object) -> Union[bool, list[str], None]:
    """A script that has chosen a start method without fork () expects nothing to be inherited."""
    if inherit is None:
        chosen = getattr(context or sys.modules.get('multiprocessing'), 'get_start_method', None)
        return False if chosen and chosen(allow_none=True) in ('spawn', 'forkserver') else None
    if isinstance(inherit, bool):
        return inherit
    names: list[Any] = list(inherit) if isinstance(inherit, Iterable) and not isinstance(inherit, str) else [None]
    if not all(isinstance(name, str) and all(map(str.isidentifier, name.split('.'))) for name in names):
        raise TypeError(f"inherit must be True, False or a list of names, such as ['table'], not {inherit!r}")
    return names


def parse_name(name: str) -> Key:
    """The name begins with a variable of the script, or with a module."""
    first, *rest = name.split('.')
    key = (MAINS[0], name) if first in vars(sys.modules[MAINS[0]]) or not rest else (first, '.'.join(rest))
    while '.' in key[1] and isinstance(owner := look_up((key[0], key[1].partition('.')[0])), types.ModuleType):
        key = owner.__name__, key[1].partition('.')[2]
    if look_up(key) is ABSENT:
        raise ValueError(f'inherit names the variable {name!r}, which does not exist: set it before you create the '
                         "pool, or write a module's variable as 'module.name'")
    return key


def load_variable(module: str, name: str) -> Any:
    return getattr(importlib.import_module(module), name)


class Referring(Main):
    """Pickles by name the objects whose identity matters: those of libraries, and the user's sentinels."""

    def reduce_other(self, value: Any) -> Any:
        key = find_singleton(value) if not isinstance(value, type) else None
        if type(value) is object:
            key = next(((module, name) for module in sys.modules.copy() if name_of_module(module) == module
                        for name, other in namespace_of(sys.modules[module]).items() if other is value), None)
            key = None if key and key[0] == MAINS[0] and self.guarded is None else key
        return (load_variable, key) if key else super().reduce_other(value)


class Variables:
    """The executor's lock protects this object, except in meet (), and in a fix () before the first call."""

    def __init__(self, inherit: Union[bool, list[str], None], guarded: Optional[frozenset[str]],
                 send: Callable[[Pickled, Any, bool], Optional[Shared[Any]]], reduce: Callable[[Any], Any]) -> None:
        """`guarded` and `reduce` are as for Main. `send` exports the paths in a value, and writes its file if that is
        needed."""
        self.inherit, self.runs_main, self.send = inherit, guarded is not None, send
        self.names = Referring(guarded, reduce, self.meet)
        self.met: dict[int, Any] = {}
        self.unread: list[Any] = []  # functions and classes in the pickles of calls
        self.reads = Reads()
        self.expected: dict[Key, Expectation] = {}
        self.files: dict[int, tuple[Shared[Any], Any]] = {}  # by the id of the value, which is kept
        self.by_value = self.is_fixed = self.has_news = False
        self.thread = threading.get_ident()
        self.capture()

    def capture(self) -> None:
        """Keep what only the present thread can see. The script may change the variables that are sent, too."""
        self.settings, self.context = read_settings(SENT), contextvars.copy_context()
        self.namespaces: dict[str, dict[str, Any]] = {}
        self.locals: dict[int, tuple[Any, Any]] = {}
        for name, module in sys.modules.copy().items() if self.inherit is not False else ():
            if name != MAINS[1] and name_of_module(name):
                own = dict(namespace_of(module))
                self.locals.update({id(value): (content_of(value), value) for value in own.values()
                                    if issubclass(type(value), LOCAL)})
                self.namespaces[name] = own if self.inherit is True else {}

    def fix(self) -> None:
        """This is the moment at which the pool that we replace would fork."""
        if self.is_fixed:
            return
        if threading.get_ident() == self.thread:
            self.capture()
        for key in map(parse_name, self.inherit) if isinstance(self.inherit, list) else ():
            self.expect(key, value := look_up(key), value, True)
            if obstacle := self.expected[key].obstacle:
                raise TypeError(f'inherit names the variable {label_of(key)!r}, which cannot be sent: {obstacle}; set '
                                'it in an initializer instead')
        self.is_fixed = self.has_news = True

    def meet(self, value: Any) -> None:
        """This runs for each function and class in each pickle."""
        known = value.__code__ if type(value) is FUNCTION else value
        if id(known) not in self.met and type(known) not in BUILT_IN and (
                isinstance(known, (type, types.CodeType)) or is_wrapper(value)):
            if len(self.met) > MET_MAX:
                self.met.clear()
                self.reads.seen.clear()
            self.met[id(known)] = known
            self.unread.append(value)

    def content_of(self, value: Any) -> Any:
        if isinstance(value, contextvars.ContextVar):
            return self.context.run(content_of, value)
        return self.locals[id(value)][0] if id(value) in self.locals else content_of(value)

    def is_copied(self, value: Any) -> bool:
        """Return whether cloudpickle sends a function or class by value."""
        if not isinstance(value, (type, types.FunctionType)):
            return False
        return '<' in value.__qualname__ or self.names.owns(value) and not self.names.is_in_workers(value)

    def pack(self, value: Any) -> Union[bytes, str]:
        """Pickle the value unless the worker keeps its own, and its content if it is a holder. Variables with the same
        large value share one file, and so one object in each worker."""
        if id(value) in self.files:
            return self.files[id(value)][0].name
        if type(value) is FUNCTION and is_holder(value) and not self.is_copied(value):
            pickled = dumps(((value,), content_of(value)), self.names)
        else:
            has_content = is_holder(value) and type(value) is not FUNCTION
            pickled = dumps(((), self.content_of(value)) if has_content else ((value,), None), self.names)
        if pickled.awaited:
            raise TypeError('it contains a future')
        self.by_value |= pickled.by_value
        if not (file := self.send(pickled, value, pickled.size > INSIDE_MAX or bool(pickled.shared or pickled.mapped))):
            return b''.join(pickled.parts)
        self.files[id(value)] = file, value
        return file.name

    def expect(self, key: Key, value: Any, outlined: Any, is_sent: bool) -> None:
        outline = Outline(meet=self.reads.add, content=self.content_of)
        expectation = Expectation(outline.of(outlined), proof=outline.proof() if outlined is value else None,
                                  matters=self.inherit is not False)
        try:
            expectation = expectation._replace(value=self.pack(value)) if is_sent else expectation
        except Exception as error:
            expectation = expectation._replace(obstacle=str(error).partition('\n')[0][:200])
        self.expected[key] = expectation

    def expect_settings(self) -> None:
        for name, value in self.settings.items():
            setting, key = SETTINGS[name], (SETTING, name)
            matters = setting.names is None or not setting.names.isdisjoint(self.reads.mentioned)
            if key not in self.expected or matters and not self.expected[key].matters:
                self.expect(key, value, setting.outline(value), self.inherit is True)
                self.expected[key] = self.expected[key]._replace(matters=matters)

    def forget(self, modules: set[str]) -> None:
        """These modules were reloaded or patched."""
        self.expected = {key: known for key, known in self.expected.items()
                         if key[0] not in modules or known.value and self.inherit is not True}
        self.namespaces = {name: own for name, own in self.namespaces.items() if name not in modules}
        self.met, self.reads = {}, Reads()

    def update(self) -> bool:
        """Return whether `expected` has changed."""
        if self.inherit is False and not self.runs_main:  # otherwise namespace.py needs to know what the script uses
            self.unread.clear()
            return False
        before, self.has_news = {} if self.has_news else dict(self.expected), False
        while self.unread or self.reads.found:
            if self.unread:
                value = self.unread.pop()
                self.reads.add(value, is_copied := self.is_copied(value))
                if type(value) is FUNCTION and is_holder(value) and not is_copied and \
                        look_up(own := (name_of_module(value.__module__), value.__qualname__)) is value:
                    self.reads.note(own, value)  # for its defaults, closure and attributes
                continue
            key, value = self.reads.found.pop()
            value = self.namespaces.get(key[0], {}).get(key[1], value)
            if key not in self.expected and (self.runs_main or key[0] != MAINS[0]):
                self.reads.add(value)
                self.expect(key, value, value, self.inherit is True)
        if self.inherit is not False:
            self.expect_settings()
        return self.expected != before

    def list_files(self) -> list[Shared[Any]]:
        return [one for file, _ in self.files.values() for one in (file, *file.shared)]

    def digest(self) -> tuple[bytes, ...]:
        """Return what the small values that are sent add to the key of a memoized call."""
        sent = sorted((key, known.value) for key, known in self.expected.items() if known.value)
        return (hashlib.sha256(ascii(sent).encode()).digest(),) if sent else ()


def is_wrapper(value: Any) -> bool:
    """Return whether this is a decorated function that is pickled by its name, as from functools.lru_cache."""
    return '__wrapped__' in namespace_of(value)
