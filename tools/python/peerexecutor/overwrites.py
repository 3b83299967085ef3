"""Notices that other calls of a worker have overwritten the global state of a call while it waited for subtasks.

In a process pool, a waiting call would keep its process to itself. We cannot give it its values back, since the other
calls may rely on theirs. A name that was missing or None is not watched, since that is how a cache begins."""

import collections
import functools
import sys
import types
from typing import Any

from .callee import find_callee
from .paths import FUNCTION
from .reads import Key, Reads, label_of, name_of_module, namespace_of, resolve
from .threads import is_same

ITEMS_MAX = 64  # of a dictionary or an object that is watched
DICTIONARIES = dict, collections.defaultdict, collections.OrderedDict, collections.Counter
NAMESPACES = 'SimpleNamespace', 'Namespace'
SCANNED: dict[int, tuple[Any, list[Key]]] = {}  # by the id of the code, which is kept
SCANNED_MAX = 1024


def find_variables(call: Any) -> list[Key]:
    """Return the variables with data that a call may use."""
    function = find_callee(*call) if call else None
    while isinstance(function, functools.partial):
        function = function.args[0] if function.args and callable(function.args[0]) else function.func
    function = getattr(function, '__func__', function)
    if type(function) is not FUNCTION or \
            function.__globals__ is not namespace_of(sys.modules.get(function.__globals__.get('__name__', ''))):
        return []  # cloudpickle has given it variables of its own
    if id(function.__code__) not in SCANNED:
        if len(SCANNED) > SCANNED_MAX:
            SCANNED.clear()
        (reads := Reads()).add(function)
        SCANNED[id(function.__code__)] = function.__code__, [
            key for key, value in reads.found if not callable(value) and not issubclass(type(value), types.ModuleType)]
    return SCANNED[id(function.__code__)][1]


def find_items(value: Any) -> Any:
    kind = type(value)
    return value if kind in DICTIONARIES else \
        namespace_of(value) if kind.__name__ in NAMESPACES or name_of_module(kind.__module__) else {}


class Watch:
    def __init__(self, call: Any) -> None:
        self.all: list[tuple[Key, Any, dict[Any, Any]]] = []  # a variable, a mapping, and some of its entries
        for key in find_variables(call):
            owner, name = resolve(key)
            if name in (own := vars(owner) if isinstance(owner, type) else namespace_of(owner)):
                self.all.append((key, own, {name: own[name]}))
                if 0 < len(items := find_items(own[name])) <= ITEMS_MAX:
                    self.all.append((key, items, dict(items)))

    def find_changes(self) -> list[str]:
        return [f'another call has changed the variable {label_of(key)!r} while a call that uses it waited for '
                'subtasks, since calls share their worker meanwhile: pass such values as arguments'
                for key, now, before in self.all
                if any(value is not None and not is_same(value, now.get(name)) for name, value in before.items())]
