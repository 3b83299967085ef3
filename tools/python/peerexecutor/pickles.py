"""Pickles whose large buffers are not copied."""

import contextlib
import datetime
import functools
import importlib
import pickle
import struct
import sys
import threading
import types
import zlib
from typing import Any, Callable, Iterable, NamedTuple, Optional, Union

Part = Union[bytes, memoryview]
ADVICE = ('Functions, arguments and results are pickled, because they are sent between processes. Create objects such '
          'as locks, open files and connections inside the function, and pass or return only plain data.')
UNSHARED = ("multiprocessing's {} cannot be sent to workers, also not in initargs, because they share no memory and "
            'may run on other hosts.\nReturn values instead, and combine or print them in the main process. For tqdm, '
            'leave out set_lock, and write tqdm(pool.imap(function, items), total=len(items)).')
HOST_BOUND = 'multiprocessing.synchronize', 'multiprocessing.queues', 'multiprocessing.sharedctypes'
ALIGNMENT = 64
COLUMN_MIN = 1 << 14
IMMUTABLE = frozenset([str, bytes, int, float, bool, type(None), datetime.date, datetime.datetime])
NAMED = types.ModuleType, types.FunctionType, type
CLOUDPICKLES = 'cloudpickle', 'joblib.externals.cloudpickle'


class Pickled(NamedTuple):
    """The parts are a table of sizes, the pickle, and its buffers, which are not copied."""
    parts: list[Part]
    size: int
    by_value: bool
    shared: list[Any]   # instances of Shared
    awaited: list[Any]  # futures, which the pickle names by their index here
    memmaps: list[Any] = []  # writable ones that are passed by reference
    mapped: list[Any] = []   # memmaps.Mapped of read-only ones that are passed as files
    modules: list[str] = []  # that loading it imports, in that order, with repetitions

    def divide(self) -> tuple[list[Part], list[Part]]:
        """Return the parts of the pickle itself, and its buffers."""
        end = len(self.parts) - 2 * (PLAIN.unpack_from(self.parts[0])[0] - 1)
        return self.parts[1:end], self.parts[end + 1::2]


def checksum_of(parts: Iterable[Part]) -> int:
    checksum = 0
    for part in parts:
        checksum = zlib.crc32(part, checksum)
    return checksum


def is_text_column(array: Any) -> bool:
    """Return whether this is a long NumPy array of immutable objects, as pandas has for strings."""
    return type(array) is sys.modules['numpy'].ndarray and array.size >= COLUMN_MIN and array.dtype.kind == 'O' and \
        IMMUTABLE.issuperset(map(type, array.flat))


def is_registered(value: Any) -> bool:
    """Return whether this is a function or class of a module that was given to register_pickle_by_value ()."""
    for name in CLOUDPICKLES if isinstance(value, (type, types.FunctionType)) else ():
        for module in getattr(sys.modules.get(name), 'list_registry_pickle_by_value', tuple)():
            if f'{value.__module__}.'.startswith(f'{module}.'):
                return True
    return False


def note_module(value: Any, reduced: Any) -> Any:
    """Record the module of a value that is pickled by its name. Return `reduced`."""
    if reduced is NotImplemented and issubclass(type(value), NAMED) and pickling.named:
        pickling.named[4].append(str(getattr(value, '__name__' if type(value) is NAMED[0] else '__module__', '')))
    return reduced


class Main:
    """Knows which functions and classes of __main__ a worker finds by their names."""

    sends_registered = False  # modules that were given to register_pickle_by_value () are sent by value
    has_received = False      # this is a worker whose __main__ has definitions from namespace.py
    has_initializer = False   # of that worker

    def __init__(self, guarded: Optional[frozenset[str]], reduce: Optional[Callable[[Any], Any]] = None,
                 meet: Optional[Callable[[Any], None]] = None) -> None:
        self.reduce = reduce    # a reducer_override for other objects
        self.meet = meet        # is given each function and class in a pickle
        self.guarded = guarded  # names that only the submitter defines; None = all, as in a session
        self.cloud: Optional[Callable[..., pickle.Pickler]] = None

    def is_in_workers(self, value: Any) -> bool:
        names = value.__qualname__.split('.')
        found: Any = sys.modules['__main__']
        for name in names:
            found = getattr(found, name, None)
        # A subtask gets private copies of its parent's variables, unless it needs those of its worker's initializer.
        is_copied = self.has_received and (pickling.is_key or not (isinstance(value, type) or self.has_initializer))
        return self.guarded is not None and names[0] not in self.guarded and found is value and not is_copied

    def owns(self, value: Any) -> bool:
        return isinstance(value, (type, types.FunctionType)) and value.__module__ == '__main__'

    def reduce_other(self, value: Any) -> Any:
        if callable(value):
            if self.meet:
                self.meet(value)
            return NotImplemented
        if type(value).__module__ in HOST_BOUND:
            raise RuntimeError(UNSHARED.format(type(value).__name__))
        if not isinstance(value, getattr(sys.modules.get('numpy'), 'ndarray', ())):
            return NotImplemented
        if pickling.nests and is_text_column(value):
            return pickle.loads, (pickle.dumps(value, 5),)  # which makes it one part, the same in every call
        return self.reduce(value) if self.reduce else NotImplemented

    def rebind(self, value: Any, reduced: Any) -> Any:
        """Return what replaces the result of cloudpickle's reducer_override."""
        return reduced

    @functools.cached_property
    def pickler(self) -> Callable[..., pickle.Pickler]:
        def reducer_override(_: object, value: Any) -> Any:
            if not isinstance(value, NAMED):
                return self.reduce_other(value)
            if not self.is_in_workers(value) if self.owns(value) else self.sends_registered and is_registered(value):
                raise pickle.PicklingError(f'workers cannot import {value.__qualname__}')
            return note_module(value, self.reduce_other(value))
        return type('Pickler', (pickle.Pickler,), {'reducer_override': reducer_override})

    def cloud_pickler(self) -> Optional[Callable[..., pickle.Pickler]]:
        """cloudpickle would send all of __main__ by value, with copies of the submitter's globals."""
        def reducer_override(pickler: Any, value: Any) -> Any:
            if (reduced := self.reduce_other(value)) is not NotImplemented:
                return reduced
            if self.owns(value) and self.is_in_workers(value):
                return NotImplemented
            reduced = note_module(value, base.reducer_override(pickler, value))
            return reduced if reduced is NotImplemented else self.rebind(value, reduced)
        if not self.cloud and (cloudpickle := find_cloudpickle()):
            base = cloudpickle.CloudPickler
            self.cloud = type('CloudPickler', (base,), {'reducer_override': reducer_override})
        return self.cloud


WHOLE = Main(frozenset())


class Pickling(threading.local):
    named: Optional[tuple[list[Any], ...]] = None  # the five lists of the present Pickled
    load: Any = None                               # returns the value of such a future, by its index
    view: Any = None                               # returns the bytes of a blob, by its index
    files: list[str] = []                          # of the spool directory, that the subtask will have
    nests = False                                  # the pickle will be split into blobs
    is_shared = False                              # it is being loaded as a shared object, which is read-only
    is_key = False                                 # it identifies a memoized call, so it must have all contents


pickling = Pickling()
PLAIN = struct.Struct('>QQ')  # the table of a pickle without buffers


class Frames(list):
    """A file for a pickler. It does not copy large strings of bytes, which the pickler writes separately."""
    write = list.append


def dump(value: Any, pickler: Callable[..., pickle.Pickler], by_value: bool) -> Pickled:
    frames = Frames()
    buffers: list[pickle.PickleBuffer] = []
    outer = pickling.named
    named = pickling.named = [], [], [], [], []
    try:
        pickler(frames, 5, buffer_callback=buffers.append).dump(value)
    finally:
        pickling.named = outer
    if len(frames) == 1 and not buffers:
        size = len(frames[0])
        return Pickled([PLAIN.pack(1, size), frames[0]], PLAIN.size + size, by_value, *named)
    first, pieces = sum(map(len, frames)), [buffer.raw() for buffer in buffers]
    parts: list[Part] = [struct.pack(f'>{len(pieces) + 2}Q', len(pieces) + 1, first, *map(len, pieces)), *frames]
    size = len(parts[0]) + first
    for piece in pieces:
        parts += bytes(-size % ALIGNMENT), piece
        size += -size % ALIGNMENT + len(piece)
    return Pickled(parts, size, by_value, *named)


def refer_to(future: object) -> tuple[Callable[[int], Any], tuple[int]]:
    """Return what a future reduces to. The pickle is the same wherever the future's value is."""
    if not pickling.named:
        raise pickle.PicklingError('a future can be pickled only as an argument of submit()')
    pickling.named[1].append(future)
    return load_input, (len(pickling.named[1]) - 1,)


def load_input(index: int) -> Any:
    return pickling.load(index)


def find_cloudpickle() -> Optional[types.ModuleType]:
    """Some versions of joblib bring a copy of their own instead of depending on it."""
    for name in CLOUDPICKLES:
        with contextlib.suppress(ImportError):
            return importlib.import_module(name)
    return None


def dumps_call(value: Any, main: Main, memoize: object, nests: bool = True) -> Pickled:
    """The key of a memoized call depends on the form of its pickle, so that form stays plain."""
    outer = pickling.nests, pickling.is_key
    pickling.nests, pickling.is_key = nests and not memoize, bool(memoize)
    try:
        return dumps(value, main)
    finally:
        pickling.nests, pickling.is_key = outer


def advise(error: Exception) -> None:
    """Add a note, which Python 3.11 and later print below the exception. Its type and text stay those of `pickle`."""
    if hasattr(error, 'add_note') and 'pickle' in str(error) and ADVICE not in getattr(error, '__notes__', ()):
        error.add_note(ADVICE)


def dumps(value: Any, main: Main = WHOLE) -> Pickled:
    plain: Any = pickle.Pickler if main is WHOLE and not main.has_received else main.pickler
    try:
        return dump(value, plain, False)
    except (pickle.PicklingError, AttributeError, TypeError) as error:  # the last for modules, views of dicts and so on
        if not (pickler := main.cloud_pickler()):
            if isinstance(error, TypeError):
                advise(error)
                raise
            raise pickle.PicklingError(f'{error}: lambdas, closures and interactively defined functions need '
                                       'cloudpickle, which this Python lacks (pip install cloudpickle)') from None
    try:
        return dump(value, pickler, True)
    except (pickle.PicklingError, TypeError) as error:
        advise(error)
        raise


def loads(view: memoryview, take: Callable[[memoryview], Any] = memoryview) -> Any:
    """`take` returns the buffer that an array gets for its part of the view."""
    if PLAIN.unpack_from(view)[0] == 1:
        return pickle.loads(view[PLAIN.size:])
    stream, buffers = split(view)
    return pickle.loads(stream, buffers=map(take, buffers))


def split(view: memoryview) -> tuple[memoryview, list[memoryview]]:
    """Return the pickle itself, and its buffers."""
    first, *sizes = struct.unpack_from(f'>{struct.unpack_from(">Q", view)[0]}Q', view, 8)
    begin = 8 * (len(sizes) + 2)
    buffers, at = [], begin + first
    for size in sizes:
        at += -at % ALIGNMENT + size
        buffers.append(view[at - size:at])
    return view[begin:begin + first], buffers
