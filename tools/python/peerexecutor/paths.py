"""Finds the paths among a call's arguments, which `peer-run` exports to the worker that runs the call.

The search takes about as long as pickling does, and is skipped if the pickle shows that it cannot find anything. A path
that it misses only makes the call run locally."""

import collections
import concurrent.futures
import contextlib
import functools
import itertools
import logging
import operator
import os
import re
import sys
import types
from typing import Any, Callable, Iterable

from .base import is_chunk
from .pickles import Pickled
from .spool import LARGE, Shared

OBJECTS_MIN, OBJECTS_MAX = 64, 1 << 14  # that are visited for one call
PATHS_MAX, BYTES_MAX = 4096, 1 << 19    # of one call
PATH_SIZE_MAX = 4095
ATTRIBUTES_MAX = 64                     # of an object that counts as small
FEW = 8                                 # items of a list that are always visited
SCALARS = frozenset([int, float, complex, bool, type(None), types.BuiltinFunctionType])
COSTLY = 512                            # objects of a search
SLASHES = re.compile(rb'/[^\x94]{0,64}')  # in a pickle; the byte 0x94 follows each string
FUNCTION, ENCODING = types.FunctionType, sys.getfilesystemencoding()
SEQUENCES = list, tuple, set, frozenset, collections.deque
# The attributes of these are not sent with a call.
OPAQUE = type, types.ModuleType, logging.Logger, concurrent.futures.Future, concurrent.futures.Executor, Shared


def may_have_paths(pickled: Pickled, harmless: set[bytes]) -> bool:
    """pathlib may pickle the components of a path separately."""
    if pickled.size >= LARGE:
        return True
    data = pickled.parts[1] if len(pickled.parts) == 2 else join_texts(pickled)
    if type(data) is not bytes or data.find(b'\2..') >= 0 or data.find(b'pathlib') >= 0:
        return True
    return 47 in data and not (harmless and all(found[0] in harmless for found in SLASHES.finditer(data)))


def join_texts(pickled: Pickled) -> bytes:
    """Return the parts of a pickle, without the table and the contents of numeric arrays."""
    kinds = [getattr(getattr(getattr(part, 'obj', None), 'dtype', None), 'kind', 'U') for part in pickled.parts]
    return b''.join([part for part, kind in zip(pickled.parts[1:], kinds[1:]) if kind not in 'iufc'])


def attributes_of(slots: list[Any], value: Any) -> list[Any]:
    """No __getattr__ () or property of the user runs."""
    try:
        own = object.__getattribute__(value, '__dict__')
        found = list(own.values()) if len(own) <= ATTRIBUTES_MAX else []
    except (AttributeError, TypeError):
        found = []
    for slot in slots:
        with contextlib.suppress(AttributeError):
            found.append(slot.__get__(value))
    return found


def is_a(kind: type, module: str, name: str) -> bool:
    """The script may not have imported that module."""
    return issubclass(kind, getattr(sys.modules.get(module), name, ()))


def items_of_array(array: Any) -> Iterable[Any]:
    """Return the items of a NumPy array, or of a pandas Series, unless they are numbers."""
    if array.dtype.kind not in 'OSTU':
        return ()
    return array.flat if is_a(type(array), 'numpy', 'ndarray') else array.array


def values_of_function(function: Any) -> list[Any]:
    cells = []
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # it is empty
            cells.append(cell.cell_contents)
    return [*cells, *(function.__defaults__ or ()), *(function.__kwdefaults__ or {}).values()]


@functools.lru_cache(256)
def find_reader(kind: type) -> Callable[[Any], Iterable[Any]]:
    """Return a function that lists the contents of such an object."""
    if kind is FUNCTION:
        return values_of_function
    if issubclass(kind, functools.partial):
        return operator.attrgetter('func', 'args', 'keywords')
    if issubclass(kind, types.MethodType):
        return lambda value: [value.__self__]
    if issubclass(kind, dict):
        return lambda value: itertools.chain.from_iterable(dict.items(value))
    for base in SEQUENCES:
        if issubclass(kind, base):
            return base.__iter__  # type: ignore[attr-defined]
    if is_a(kind, 'numpy', 'ndarray') or is_a(kind, 'pandas', 'Series'):
        return items_of_array
    if issubclass(kind, OPAQUE):
        return lambda _: ()
    slots = [slot for base in kind.__mro__ if '__slots__' in vars(base) for slot in vars(base).values()
             if isinstance(slot, types.MemberDescriptorType)]
    return functools.partial(attributes_of, slots)


def is_numeric(values: Any) -> bool:
    """Judge a long list of numbers, or of rows of them, by a sample: visiting them takes longer than pickling them."""
    return all(type(item) in SCALARS or type(item) is tuple and SCALARS.issuperset(map(type, item))
               for item in [*values[::len(values) // 8], values[-1]])


def find_strings(queue: list[Any], n_max: int) -> list[str]:
    """Return the strings, bytes and path objects in some values. The search is breadth-first, and a container gets half
    of the room that is left, so a large one does not hide the arguments beside it."""
    found: list[str] = []
    seen: set[int] = set()
    for value in queue:
        kind: Any = type(value)
        if kind is str:
            found.append(value)
        elif kind is tuple or kind is list:
            if len(value) <= FEW and len(queue) < n_max:
                queue += value
            elif len(value) <= OBJECTS_MIN or not is_numeric(value):
                queue += value[:max(n_max - len(queue), 0) // 2]
        elif kind in SCALARS or kind is FUNCTION and not (
                value.__closure__ or value.__defaults__ or value.__kwdefaults__) or id(value) in seen:
            continue
        elif issubclass(kind, (str, bytes)) or hasattr(kind, '__fspath__'):
            with contextlib.suppress(Exception):  # of __fspath__ ()
                found += [] if issubclass(kind, bytes) and len(value) > PATH_SIZE_MAX else [os.fsdecode(value)]
        else:
            seen.add(id(value))
            queue += itertools.islice(find_reader(kind)(value), max(n_max - len(queue), 0) // 2)
    return found


def encode(paths: list[str]) -> bytes:
    """Return the paths that fit, each with a NUL byte."""
    try:
        data = '\0'.join([*paths, '']).encode(ENCODING, 'surrogateescape')
    except UnicodeError:
        return b''.join([encode([path]) for path in paths]) if len(paths) > 1 else b''
    return data if len(data) <= BYTES_MAX else data[:data.rfind(0, 0, BYTES_MAX) + 1]


def merge(old: bytes, new: bytes) -> bytes:
    """Return the paths of both lists once each. The oldest ones are left out if there are too many."""
    return b'\0'.join([*list(dict.fromkeys((old + new).split(b'\0')[:-1]))[-PATHS_MAX:], b''])


class PathFinder:
    """`cwd` is the directory of the workers, and `start` that of `peer-run`."""

    def __init__(self, cwd: str, start: str) -> None:
        self.cwd = '' if cwd == start else cwd
        # Elsewhere, a name without a slash is in the project, which is exported anyway.
        self.takes_names = cwd != start or os.path.join(os.path.realpath(os.path.expanduser('~')), '').startswith(
            os.path.join(cwd, ''))
        self.harmless: set[bytes] = set()  # SLASHES of the last costly search that found no path, such as integers

    def find(self, pickled: Pickled, function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        """Return the paths of a call, each with a NUL byte."""
        found = self.search(pickled, function, args, kwargs)
        return encode(list({one.file.path for one in pickled.mapped})) + found if pickled.mapped else found

    def search(self, pickled: Pickled, function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> bytes:
        takes_names = self.takes_names
        if not takes_names and not may_have_paths(pickled, self.harmless):
            return b''
        values = [function.args[0] if is_chunk(function) else function, *args, *kwargs.values()]
        try:
            strings = find_strings(values, min(OBJECTS_MIN + pickled.size, OBJECTS_MAX))
        except RuntimeError:  # another thread has changed a container
            return b''
        paths = [os.path.expanduser(path) if path[:2] == '~/' else path for path in strings
                 if 0 < len(path) <= PATH_SIZE_MAX and ('/' in path or takes_names or path == '..') and
                 '\0' not in path and '\n' not in path][:PATHS_MAX]
        if COSTLY < len(values) < OBJECTS_MAX // 2 and not (paths or takes_names) and pickled.size < LARGE:
            self.harmless = set(SLASHES.findall(join_texts(pickled)))
        return encode([os.path.join(self.cwd, path) for path in paths] if self.cwd else paths)
