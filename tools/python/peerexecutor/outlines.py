"""Digests of values that are equal in all processes in which the values are equal.

Unlike a pickle, such an *outline* does not depend on the hash seed or on the name of the main module, and exists for
every object. Its cost is bounded, so a large value is only sampled."""

import contextlib
import contextvars
import copyreg
import functools
import itertools
import logging
import marshal
import mmap
import os
import pickle
import sys
import types
import zlib
from typing import Any, Callable, Iterable, Optional

from .memmaps import find_memmap
from .paths import FUNCTION
from .pickles import HOST_BOUND
from .reads import MAINS, WRAPPED, Key, name_of_module, namespace_of
from .threads import ATOMS, LOCAL, attributes_of

STEPS_MAX = 100_000  # of one outline; a step is one object, or so many plain items or bytes:
STEP_ITEMS, STEP_BYTES = 32, 4096
ITEMS_MAX, DEPTH_MAX = 1024, 24
BYTES_MAX = 64 << 20  # of an array
OPAQUE = 'builtins', 'itertools', '_io', '_thread', 'threading', 'logging', 'concurrent', 'asyncio', 'peerexecutor'
TRANSPARENT = object, range, slice, types.MethodType
# A forked worker shares these objects with its parent.
SHARED = *HOST_BOUND, 'multiprocessing.heap'


def combine(*parts: object) -> int:
    return zlib.crc32(ascii(parts).encode())


def name_of(value: Any) -> str:
    module = getattr(value, '__module__', '')
    return f'{MAINS[0] if module in MAINS else module}.{getattr(value, "__qualname__", "")}'


@functools.lru_cache(64)
def list_singletons(package: str, _n_modules: int) -> dict[int, tuple[Key, Any]]:
    """Return the instances of a package's classes that are variables of its modules, by id, with a short name."""
    found: dict[int, tuple[Key, Any]] = {}
    modules = {name: module for name, module in sys.modules.copy().items() if name.partition('.')[0] == package}
    for name in sorted(modules, key=lambda name: (len(name), name)):
        for variable, value in sorted(namespace_of(modules[name]).copy().items(), key=lambda item: str(item[0])):
            if str(type(value).__module__).partition('.')[0] == package:
                found.setdefault(id(value), ((name, variable), value))
    return found


def find_singleton(value: Any) -> Optional[Key]:
    """Return the name of an object that each process has of its own library, such as the generator of `random`."""
    module = str(type(value).__module__)
    if module == 'builtins' or name_of_module(module):
        return None
    found = list_singletons(module.partition('.')[0], len(sys.modules)).get(id(value))
    return found and found[0]


def is_holder(value: Any) -> bool:
    """Return whether a worker keeps its own object for this value, and takes only its content."""
    if type(value) is FUNCTION:
        return bool(name_of_module(value.__globals__.get('__name__')))
    return issubclass(type(value), (contextvars.ContextVar, LOCAL))


def content_of(value: Any) -> Any:
    """Return the state of a function, the value of a context variable in a list, or the thread-local attributes."""
    if type(value) is FUNCTION:
        cells = {}
        for index, cell in enumerate(value.__closure__ or ()):
            with contextlib.suppress(ValueError):  # it is empty
                cells[index] = cell.cell_contents
        return value.__defaults__, value.__kwdefaults__, dict(vars(value)), cells
    if not isinstance(value, contextvars.ContextVar):
        return dict(attributes_of(value))
    with contextlib.suppress(LookupError):
        return [value.get()]
    return []


def sort_plain(items: Iterable[Any]) -> Optional[list[Any]]:
    """Return None if the items have no order that is the same in all processes."""
    return sorted(items) if set(map(type, items)) in ({str}, {int}, {bytes}) else None


class Outline:
    """root      is removed from strings, since a worker may have the submitter's files below it
    meet      is given each function, class and module in the value
    content   replaces content_of ()"""

    def __init__(self, root: str = '', meet: Optional[Callable[[Any], object]] = None,
                 content: Optional[Callable[[Any], Any]] = None) -> None:
        self.root, self.meet, self.content = root, meet or id, content or content_of
        self.known: dict[int, tuple[int, Any]] = {}  # by id, each with its object, so that the id is not reused
        self.n_steps = 0
        self.is_exact = True  # nothing was left out
        self.order = 0        # a digest of the order of dictionaries, which the outline ignores

    def proof(self) -> Optional[int]:
        """Values are equal if their outlines and their proofs are, and those are not None."""
        return self.order if self.is_exact else None

    def normalize(self, text: str) -> str:
        return (text.replace(self.root, '') if self.root else text).replace(MAINS[1], MAINS[0])

    def of_plain(self, items: list[Any]) -> Optional[int]:
        """Return None unless all items are numbers, strings and the like."""
        if not ATOMS.issuperset(map(type, items)):
            return None
        self.n_steps += len(items) // STEP_ITEMS
        data = marshal.dumps(items, 2)
        if MAINS[1].encode() in data or self.root and os.fsencode(self.root) in data:
            data = marshal.dumps([self.normalize(item) if type(item) is str else item for item in items], 2)
        return zlib.crc32(data)

    def of_items(self, items: list[Any], depth: int) -> object:
        if (digest := self.of_plain(items)) is not None:
            return digest
        self.is_exact &= len(items) <= ITEMS_MAX
        return len(items), [self.of(item, depth) for item in items[::-(len(items) // -ITEMS_MAX)]]

    def of_dictionary(self, value: dict[Any, Any], depth: int) -> object:
        if (keys := sort_plain(value)) is not None:
            self.order ^= combine(self.of_plain(list(value)), len(self.known))
            return self.of_plain(keys), self.of_items([value[key] for key in keys], depth)
        if len(value) > ITEMS_MAX:
            return self.of_items(list(value), depth), self.of_items(list(value.values()), depth)
        pairs = [(self.of(key, depth), self.of(item, depth)) for key, item in value.items()]
        self.order ^= combine(pairs, len(self.known))
        return sorted(pairs)

    def of_set(self, value: Any, depth: int) -> object:
        if (items := sort_plain(value)) is not None:
            return self.of_plain(items)
        self.is_exact &= len(value) <= ITEMS_MAX
        return sorted(self.of(item, depth) for item in value) if len(value) <= ITEMS_MAX else len(value)

    def of_bytes(self, data: Any) -> int:
        self.n_steps += len(data) // STEP_BYTES
        return zlib.crc32(data)

    def of_array(self, array: Any, depth: int) -> object:
        if (memmap := find_memmap(array, ('r+', 'w+') if array.flags.writeable else ('r',))) is not None:
            start = array.__array_interface__['data'][0] - memmap.__array_interface__['data'][0] + memmap.offset
            return self.of(os.fspath(memmap.filename or '')), start, array.shape, array.strides, str(array.dtype)
        plain = array.view(sys.modules['numpy'].ndarray)
        if array.nbytes > BYTES_MAX:
            plain, self.is_exact = plain.flat[::array.size // ITEMS_MAX | 1], False
        if array.dtype.names:  # the padding of these two is arbitrary
            content: object = [self.of(plain[name].copy(), depth) for name in array.dtype.names]
        elif array.dtype.char in 'gG':
            content, self.is_exact = self.of_bytes(plain.astype('c16').tobytes()), False
        elif array.dtype.hasobject:
            content = self.of_items(plain.ravel().tolist(), depth)
        else:
            content = self.of_bytes(plain.tobytes())
        return array.shape, str(array.dtype), content, self.of(dict(namespace_of(array)), depth)

    def of_function(self, function: Any, depth: int) -> object:
        """A library's wrapper has caches, so only the registry of functools.singledispatch counts."""
        name = name_of(function), '<' in function.__qualname__ and function.__code__.co_firstlineno
        if is_holder(function):
            return name, self.of(self.content(function), depth)
        return name[0], self.of(dict(vars(function).get('registry', ())), depth)

    def of_object(self, value: Any, depth: int) -> object:
        """Describe an object by what it reduces to. That may run its code, as pickling does."""
        kind, own = type(value), namespace_of(value)
        package = str(kind.__module__).partition('.')[0]
        is_proxy = any('__class__' in vars(base) for base in kind.__mro__[:-1])
        if wrapped := [own[name] for name in WRAPPED if name in own]:
            return self.of(wrapped[0], depth)
        if kind.__module__ in SHARED or kind is mmap.mmap or '_wrapper' in own and hasattr(kind, '_b_base_'):
            return os.urandom(8)
        if package == 'torch' and hasattr(kind, 'detach'):
            return self.of(value.detach().cpu().numpy(), depth)
        if issubclass(kind, os.PathLike):
            return self.of(os.fspath(value))
        if issubclass(kind, logging.Logger):
            return self.of(value.name)
        if is_proxy or package in OPAQUE and kind not in TRANSPARENT:
            self.is_exact = False
            return None
        reduce = copyreg.dispatch_table.get(kind)  # type: ignore[attr-defined]
        reduced = reduce(value) if reduce else value.__reduce_ex__(5)
        return reduced if isinstance(reduced, str) else [self.of(
            list(itertools.islice(part, STEPS_MAX)) if at in (3, 4) and part is not None else part, depth)
            for at, part in enumerate(reduced)]

    def describe(self, value: Any, depth: int) -> object:
        kind = type(value)
        if issubclass(kind, (type, FUNCTION, types.ModuleType, types.BuiltinFunctionType)):
            self.meet(value)
            return self.of_function(value, depth) if kind is FUNCTION else \
                self.of(namespace_of(value).get('__name__')) if issubclass(kind, types.ModuleType) else name_of(value)
        if kind in (list, tuple):
            return self.of_items(list(value), depth)
        if kind is dict:
            return self.of_dictionary(value.copy(), depth)
        if kind in (set, frozenset):
            return self.of_set(value, depth)
        if kind in (bytearray, memoryview, pickle.PickleBuffer):
            return self.of_bytes(memoryview(value).tobytes())
        if is_holder(value):
            return self.of(self.content(value), depth)
        if issubclass(kind, getattr(sys.modules.get('numpy'), 'ndarray', ())):
            return self.of_array(value, depth)
        self.meet(kind)
        return find_singleton(value) or self.of_object(value, depth)

    def of(self, value: Any, depth: int = 0) -> int:
        kind = type(value)
        self.n_steps += 1
        if kind in ATOMS:
            return self.of_bytes(marshal.dumps(self.normalize(value) if kind is str else value, 2))
        if known := self.known.get(id(value)):
            return known[0]
        if depth > DEPTH_MAX or self.n_steps > STEPS_MAX:
            self.is_exact = False
            return 0
        self.known[id(value)] = 0, value  # for a cycle
        try:
            description = self.describe(value, depth + 1)
        except Exception:  # it cannot be pickled
            description, self.is_exact = None, False
        digest = combine(issubclass(kind, (type, LOCAL)) or name_of(kind), description)
        self.known[id(value)] = digest, value
        return digest
