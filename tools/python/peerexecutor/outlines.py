"""Digests of values that are equal in all processes in which the values are equal.

Unlike a pickle, such an *outline* does not depend on the hash seed or on the name of the main module, and exists for
every object. Its cost is bounded, so a large value is only sampled."""

import contextlib
import contextvars
import copyreg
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
from .reads import MAINS, WRAPPED, namespace_of
from .threads import ATOMS, LOCAL, attributes_of

OBJECTS_MAX, ITEMS_MAX, DEPTH_MAX = 100_000, 1024, 24
BYTES_MAX = 64 << 20  # of an array
OPAQUE = 'builtins', 'itertools', '_io', '_thread', 'threading', 'logging', 'concurrent', 'asyncio', 'peerexecutor'
# A forked worker shares these objects with its parent.
SHARED = 'multiprocessing.synchronize', 'multiprocessing.queues', 'multiprocessing.sharedctypes', 'multiprocessing.heap'


def combine(*parts: object) -> int:
    return zlib.crc32(ascii(parts).encode())


def name_of(value: Any) -> str:
    module = getattr(value, '__module__', '')
    return f'{MAINS[0] if module in MAINS else module}.{getattr(value, "__qualname__", "")}'


class Outline:
    """root      is removed from strings, since a worker may have the submitter's files below it
    meet      is given each function, class and module in the value
    content   returns the value of a context variable, or the attributes of a thread-local object"""

    def __init__(self, root: str = '', meet: Optional[Callable[[Any], object]] = None,
                 content: Optional[Callable[[Any], Any]] = None) -> None:
        self.root, self.meet, self.content = root, meet or id, content or content_of
        self.known: dict[int, tuple[int, Any]] = {}  # by id, each with its object, so that the id is not reused
        self.is_exact = True  # equal outlines mean equal values

    def of_items(self, items: Iterable[Any], n: int, depth: int) -> list[int]:
        items = list(items)
        if n > ITEMS_MAX and not self.root and ATOMS.issuperset(map(type, items)):
            return [zlib.crc32(marshal.dumps(items, 2))]
        self.is_exact &= n <= ITEMS_MAX
        return [self.of(item, depth) for item in items[::n // ITEMS_MAX + (n % ITEMS_MAX > 0) or 1]]

    def of_array(self, array: Any, depth: int) -> object:
        if (memmap := find_memmap(array, ('r+', 'w+') if array.flags.writeable else ('r',))) is not None:
            return self.of(os.fspath(memmap.filename or '')), array.shape, array.strides
        plain = array.view(sys.modules['numpy'].ndarray)
        if array.nbytes > BYTES_MAX:
            plain, self.is_exact = plain.flat[::array.size // ITEMS_MAX | 1], False
        content = self.of_items(plain.flat, plain.size, depth) if array.dtype.hasobject else \
            [self.of(plain[name].copy(), depth) for name in array.dtype.names] if array.dtype.names else \
            zlib.crc32(plain.astype('c16' if array.dtype.kind == 'c' else 'f8').tobytes()
                       if array.dtype.char in 'gG' else plain.tobytes())  # without padding
        return array.shape, str(array.dtype), content, self.of(namespace_of(array).get('_mask'), depth)

    def of_object(self, value: Any, depth: int) -> object:
        """Describe an object by what it reduces to. That may run its code, as pickling does."""
        kind, own = type(value), namespace_of(value)
        package = str(kind.__module__).partition('.')[0]
        if wrapped := [own[name] for name in WRAPPED if name in own]:
            return self.of(wrapped[0], depth)
        if kind.__module__ in SHARED or kind is mmap.mmap or '_wrapper' in own and hasattr(kind, '_b_base_'):
            return os.urandom(8)
        if package == 'torch' and hasattr(value, 'detach'):
            return self.of(value.detach().cpu().numpy(), depth)
        if isinstance(value, os.PathLike):
            return self.of(os.fspath(value))
        if isinstance(value, logging.Logger) or package in OPAQUE and kind not in (range, slice, types.MethodType):
            return None
        reduce = copyreg.dispatch_table.get(kind)  # type: ignore[attr-defined]
        reduced = reduce(value) if reduce else value.__reduce_ex__(5)
        return reduced if isinstance(reduced, str) else [self.of(
            list(itertools.islice(part, OBJECTS_MAX)) if at in (3, 4) and part is not None else part, depth)
            for at, part in enumerate(reduced)]

    def describe(self, value: Any, depth: int) -> object:
        kind = type(value)
        if isinstance(value, (type, types.FunctionType, types.ModuleType, types.BuiltinFunctionType)):
            self.meet(value)
            return namespace_of(value).get('__name__') if isinstance(value, types.ModuleType) else name_of(value)
        if kind in (list, tuple):
            return len(value), self.of_items(value, len(value), depth)
        if kind is dict:
            keys, items = (self.of_items(part, len(value), depth) for part in (value, value.values()))
            return len(value), sorted(zip(keys, items))
        if kind in (set, frozenset):
            is_small = len(value) <= ITEMS_MAX
            self.is_exact &= is_small
            return len(value), sorted(self.of(item, depth) for item in value) if is_small else None
        if kind in (bytearray, memoryview, pickle.PickleBuffer):
            return zlib.crc32(memoryview(value).tobytes())
        if isinstance(value, (contextvars.ContextVar, LOCAL)):
            return self.of(self.content(value), depth)
        if isinstance(value, getattr(sys.modules.get('numpy'), 'ndarray', ())):
            return self.of_array(value, depth)
        self.meet(kind)
        return self.of_object(value, depth)

    def of(self, value: Any, depth: int = 0) -> int:
        kind = type(value)
        if kind is str or kind is bytes:
            text = value.replace(self.root, '') if self.root and kind is str else value
            return zlib.crc32(text if kind is bytes else text.replace(*MAINS[::-1]).encode(errors='surrogatepass'))
        if kind in ATOMS:
            return zlib.crc32(marshal.dumps(value, 2))
        if known := self.known.get(id(value)):
            return known[0]
        if depth > DEPTH_MAX or len(self.known) > OBJECTS_MAX:
            self.is_exact = False
            return 0
        self.known[id(value)] = 0, value  # for a cycle
        try:
            description = self.describe(value, depth + 1)
        except Exception:  # it cannot be pickled
            description, self.is_exact = None, False
        has_any_type = isinstance(value, (type, LOCAL))
        self.known[id(value)] = digest, _ = combine(has_any_type or name_of(kind), description), value
        return digest


def content_of(value: Any) -> Any:
    """Return the present value of a context variable in a list, or the attributes of a thread-local object."""
    if not isinstance(value, contextvars.ContextVar):
        return dict(attributes_of(value))
    with contextlib.suppress(LookupError):
        return [value.get()]
    return []
