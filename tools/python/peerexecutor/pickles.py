"""Pickles whose large buffers are not copied."""

import contextlib
import importlib
import io
import pickle
import struct
import threading
import types
from typing import Any, Callable, NamedTuple, Optional, Union

Part = Union[bytes, memoryview]
ALIGNMENT = 64


class Pickled(NamedTuple):
    """The parts are a table of sizes, the pickle, and its buffers, which are not copied."""
    parts: list[Part]
    size: int
    by_value: bool
    shared: list[Any]   # instances of Shared
    awaited: list[Any]  # instances of Result


class SessionPickler(pickle.Pickler):
    """Workers can load no session, so they find nothing of it by its name."""

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, (type, types.FunctionType)) and value.__module__ == '__main__':
            raise pickle.PicklingError(f'{value.__qualname__} was typed into a session')
        return NotImplemented


pickling = threading.local()  # `shared` and `awaited` get the shared objects and futures that the present pickle names


def dump(value: Any, pickler: Callable[..., pickle.Pickler], by_value: bool) -> Pickled:
    stream = io.BytesIO()
    buffers: list[pickle.PickleBuffer] = []
    shared = pickling.shared = []
    awaited = pickling.awaited = []
    pickler(stream, 5, buffer_callback=buffers.append).dump(value)
    pieces = [stream.getbuffer(), *(buffer.raw() for buffer in buffers)]
    parts: list[Part] = [struct.pack(f'>{len(pieces) + 1}Q', len(pieces), *map(len, pieces)), pieces[0]]
    size = len(parts[0]) + len(parts[1])
    for piece in pieces[1:]:
        parts += bytes(-size % ALIGNMENT), piece
        size += -size % ALIGNMENT + len(piece)
    return Pickled(parts, size, by_value, shared, awaited)


def find_cloudpickle() -> Optional[types.ModuleType]:
    """Some versions of joblib bring a copy of their own instead of depending on it."""
    for name in 'cloudpickle', 'joblib.externals.cloudpickle':
        with contextlib.suppress(ImportError):
            return importlib.import_module(name)
    return None


def dumps(value: Any, of_session: bool = False) -> Pickled:
    try:
        return dump(value, SessionPickler if of_session else pickle.Pickler, False)
    except (pickle.PicklingError, AttributeError) as error:
        if not (cloudpickle := find_cloudpickle()):
            raise pickle.PicklingError(f'{error}: lambdas, closures and functions of a session need cloudpickle, '
                                       'which this Python lacks (pip install cloudpickle)') from None
    return dump(value, cloudpickle.CloudPickler, True)


def loads(view: memoryview) -> Any:
    first, *sizes = struct.unpack_from(f'>{struct.unpack_from(">Q", view)[0]}Q', view, 8)
    begin = 8 * (len(sizes) + 2)
    buffers, at = [], begin + first
    for size in sizes:
        at += -at % ALIGNMENT + size
        buffers.append(view[at - size:at])
    return pickle.loads(view[begin:begin + first], buffers=buffers)
