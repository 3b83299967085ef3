"""Finds the paths among a call's arguments, which `peer-run` exports to the worker that runs the call.

The search takes about as long as pickling does, and is skipped if the pickle shows that it cannot find anything. A path
that it misses only makes the call run locally."""

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import logging
import os
import types
from typing import Any, Iterable

from .pickles import Pickled
from .spool import LARGE, Shared

OBJECTS_MIN, OBJECTS_MAX = 64, 1 << 14  # that are visited for one call
ROOM, PATH_COST = 1 << 19, 64           # bytes for the paths of one call; what each takes beyond its size
PATH_SIZE_MAX = 4095
ATTRIBUTES_MAX = 64                     # of an object that counts as small
FEW = 8                                 # items of a list that are always visited
SCALARS = frozenset([int, float, complex, bool, type(None), types.BuiltinFunctionType])
SEQUENCES = list, tuple, set, frozenset, collections.deque
# The attributes of these are not sent with a call.
OPAQUE = type, types.ModuleType, logging.Logger, concurrent.futures.Future, concurrent.futures.Executor, Shared


def may_have_paths(pickled: Pickled) -> bool:
    """pathlib may pickle the components of a path separately."""
    if pickled.size >= LARGE:
        return True
    data = pickled.parts[1] if len(pickled.parts) == 2 else b''.join(pickled.parts)
    return type(data) is not bytes or 47 in data or data.find(b'..') >= 0 or data.find(b'pathlib') >= 0


def attributes_of(value: Any) -> list[Any]:
    """No __getattr__ () or property of the user runs."""
    found = []
    with contextlib.suppress(AttributeError, TypeError):
        own = object.__getattribute__(value, '__dict__')
        found += own.values() if len(own) <= ATTRIBUTES_MAX else ()
    for kind in type(value).__mro__:
        for slot in vars(kind).values() if '__slots__' in vars(kind) else ():
            with contextlib.suppress(AttributeError):
                found += [slot.__get__(value)] if isinstance(slot, types.MemberDescriptorType) else ()
    return found


def contents_of(value: Any, kind: type) -> Iterable[Any]:
    if issubclass(kind, types.FunctionType):
        if not (value.__closure__ or value.__defaults__ or value.__kwdefaults__):
            return ()
        cells = []
        for cell in value.__closure__ or ():
            with contextlib.suppress(ValueError):  # it is empty
                cells.append(cell.cell_contents)
        return [*cells, *(value.__defaults__ or ()), *(value.__kwdefaults__ or {}).values()]
    if issubclass(kind, functools.partial):
        return value.func, value.args, value.keywords
    if issubclass(kind, types.MethodType):
        return [value.__self__]
    if issubclass(kind, dict):
        return itertools.chain.from_iterable(dict.items(value))
    for base in SEQUENCES:
        if issubclass(kind, base):
            return base.__iter__(value)  # type: ignore[attr-defined]
    return () if issubclass(kind, OPAQUE) else attributes_of(value)


def is_numeric(values: Any) -> bool:
    """Judge a long list of numbers, or of rows of them, by a sample: visiting them takes longer than pickling them."""
    return all(type(item) in SCALARS or type(item) is tuple and SCALARS.issuperset(map(type, item))
               for item in [*values[::len(values) // 8], values[-1]])


def find_strings(root: Any, n_max: int) -> list[Any]:
    """Return the strings, bytes and path objects in a value. The search is breadth-first, and a container gets half of
    the room that is left, so a large one does not hide the arguments beside it."""
    found: list[Any] = []
    seen: set[int] = set()
    queue = [root]
    for value in queue:
        kind = type(value)
        if kind is str:
            found.append(value)
        elif kind is tuple or kind is list:
            if len(value) <= FEW and len(queue) < n_max:
                queue += value
            elif len(value) <= OBJECTS_MIN or not is_numeric(value):
                queue += value[:max(n_max - len(queue), 0) // 2]
        elif kind in SCALARS or kind is dict and not value or id(value) in seen:
            continue
        elif issubclass(kind, (str, bytes)) or hasattr(kind, '__fspath__'):
            found.append(value)
        else:
            seen.add(id(value))
            queue += itertools.islice(contents_of(value, kind), max(n_max - len(queue), 0) // 2)
    return found


class PathFinder:
    """`cwd` is the directory of the workers, and `start` that of `peer-run`."""

    def __init__(self, cwd: str, start: str) -> None:
        self.cwd = b'' if cwd == start else os.fsencode(cwd)
        # Elsewhere, a name without a slash is in the project, which is exported anyway.
        self.takes_names = cwd != start or os.path.join(os.path.realpath(os.path.expanduser('~')), '').startswith(
            os.path.join(cwd, ''))

    def find(self, value: Any, pickled: Pickled) -> tuple[bytes, ...]:
        if not self.takes_names and not may_have_paths(pickled):
            return ()
        paths: dict[bytes, None] = {}
        room = ROOM
        try:
            strings = find_strings(value, min(OBJECTS_MIN + pickled.size, OBJECTS_MAX))
        except RuntimeError:  # another thread has changed a container
            return ()
        for string in strings:
            if type(string) is str and not self.takes_names and '/' not in string and string != '..':
                continue
            if isinstance(string, (str, bytes)) and len(string) > PATH_SIZE_MAX or room < 0:
                continue
            try:
                path = os.fsencode(string)
            except Exception:  # of __fspath__ (), or a surrogate
                continue
            if path and 0 not in path and 10 not in path and (self.takes_names or 47 in path or path == b'..'):
                room -= len(path) + PATH_COST
                path = os.path.expanduser(path) if path.startswith(b'~/') else path
                paths[os.path.join(self.cwd, path) if self.cwd else path] = None
        return tuple(paths)
