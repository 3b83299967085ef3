"""The directory of `peer-run --spool`: files that calls name, and that workers map."""

import contextlib
import fcntl
import itertools
import mmap
import os
import shutil
import tempfile
import weakref
from typing import Any, BinaryIO, Callable, Generic, TypeVar

from .mappings import map_whole
from .messages import FILE_PREFIX, STORE_FD
from .pickles import Part, Pickled, loads, pickling
from .spares import SPARES_MAX, Spares

T = TypeVar('T')
LARGE = 1 << 20          # bytes from which on arguments go by a file, and results stay on their host
SPOOLED_MAX = 256 << 20  # bytes of such arguments, above which submit () may wait
LOADED_MAX = 16          # shared objects that a worker keeps
FOLDER = os.environ.get('PEEREXEC_SPOOL', '')  # in a worker
has_store = False                              # the same


class Shared(Generic[T]):
    """The handle that `PeerExecutor.share()` returns. It stands for the shared value in the arguments of calls.

    The value is freed with the last reference to its handle."""
    is_blob = False
    is_mapped = False  # a private copy of a memmap, which hosts read on demand
    weight = 0
    variables: dict[str, None] = {}  # of __main__, that functions in the value use
    is_reused = True  # hosts are to keep it

    def __init__(self, path: str, pickled: Pickled, spares: Spares) -> None:
        """Without parts, the caller puts the file in place."""
        self.path, self.name, self.size = path, os.path.basename(path), pickled.size
        self.by_value, self.shared, self.mapped = pickled.by_value, pickled.shared, pickled.mapped
        self.modules = list(dict.fromkeys(pickled.modules))
        self.paths = b''  # in the object, each with a NUL byte
        removal = weakref.finalize(self, remove, path, os.getpid())
        removal.atexit = False  # calls that finish at exit still need it
        if pickled.parts:
            with spares.create(path, self.size) as file:
                file.writelines(pickled.parts)
                file.truncate()
            if self.size >= LARGE:
                removal.detach()
                weakref.finalize(self, spares.add, path, self.size).atexit = False

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        if pickling.named:
            pickling.named[0].extend([self, *self.shared])
            pickling.named[4].extend(self.modules)
        return load_shared, (self.name,)


class Spool:
    """Names the files in the directory. Those of share () are counted separately, so that a script gives them the same
    names in each run, and memoized calls are found again."""

    def __init__(self, path: str) -> None:
        self.path, self.numbers, self.shared_numbers = path, itertools.count(), itertools.count()
        self.spares = Spares(SPARES_MAX if path.startswith('/dev/shm/') else 0)  # other hosts may map other files

    def add(self, pickled: Pickled) -> Shared[Any]:
        return Shared(f'{self.path}/{next(self.numbers)}', pickled, self.spares)

    def add_bytes(self, *parts: Part) -> Shared[Any]:
        return self.add(Pickled(list(parts), sum(map(len, parts)), False, [], []))

    def room(self) -> int:
        """Return the bytes that can be added before the file system is half full."""
        disk = shutil.disk_usage(self.path)
        return disk.free - disk.total // 2

    def share(self, pickled: Pickled) -> Shared[Any]:
        return Shared(f'{self.path}/shared-{next(self.shared_numbers)}', pickled, self.spares)


def remove(path: str, owner: int) -> None:
    """A child of fork () leaves the files alone."""
    with contextlib.suppress(OSError):
        if os.getpid() == owner and os.path.isdir(path):
            shutil.rmtree(path)
        elif os.getpid() == owner:
            os.remove(path)


def make_spool(is_shared: bool) -> str:
    """Make a folder in memory if there is room, and remove those of processes that were killed."""
    has_memory = os.access('/dev/shm', os.W_OK) and shutil.disk_usage('/dev/shm').free > 8 * SPOOLED_MAX
    within = os.getcwd() if is_shared else '/dev/shm' if has_memory else tempfile.gettempdir()
    prefix = f'.peerexec-{os.stat("/proc/self/ns/pid").st_ino}-'
    for name in [] if is_shared else os.listdir(within):
        if name.startswith(prefix) and not os.path.exists(f'/proc/{name[len(prefix):].partition("-")[0]}'):
            shutil.rmtree(os.path.join(within, name), ignore_errors=True)
    return os.path.realpath(tempfile.mkdtemp(prefix=f'{prefix}{os.getpid()}-', dir=within))


def open_stored(name: str) -> BinaryIO:
    file = open(os.open(name, os.O_RDONLY, dir_fd=STORE_FD), 'rb')
    with contextlib.suppress(OSError):  # without locks, no file is reused
        fcntl.flock(file, fcntl.LOCK_SH)  # which lasts as long as a mapping
    with contextlib.suppress(FileNotFoundError):
        if os.path.samestat(os.fstat(file.fileno()), os.stat(name, dir_fd=STORE_FD)):
            return file
    file.close()
    raise FileNotFoundError(name)  # it was dropped before the lock, and may have other contents now


def open_file(name: str) -> BinaryIO:
    """Another host has large files in its store, if there was room."""
    if has_store:
        with contextlib.suppress(FileNotFoundError):
            return open_stored(FILE_PREFIX + name)
    return open(os.path.join(FOLDER, name), 'rb')


def view_of(file: BinaryIO, access: int = mmap.ACCESS_COPY) -> memoryview:
    """Close the file, and return its bytes. Pages of a large one are copied only when they are written. A small one is
    read, since the number of mappings is limited."""
    with file:
        if (size := os.fstat(file.fileno()).st_size) >= LARGE:
            return map_whole(file.fileno(), size, access)
        view = memoryview(bytearray(size))
        file.readinto(view)  # type: ignore[attr-defined]
        return view.toreadonly() if access == mmap.ACCESS_READ else view


def map_file(name: str) -> memoryview:
    return view_of(open_file(name), mmap.ACCESS_READ)


class Loaded:
    """Stands for a shared object that a call has loaded, among the arguments of its subtasks."""
    known: dict[int, 'Loaded'] = {}  # by the id of the object; the most recently used one last

    def __init__(self, name: str, value: Any) -> None:
        self.name, self.value = name, value

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        return load_shared, (self.name,)


def load_read_only(name: str) -> Any:
    outer, pickling.is_shared = pickling.is_shared, True
    try:
        return loads(map_file(name))
    finally:
        pickling.is_shared = outer


def load_shared(name: str) -> Any:
    known = Loaded.known
    loaded = next((one for one in known.values() if one.name == name), None) or Loaded(name, load_read_only(name))
    known.pop(id(loaded.value), None)
    known[id(loaded.value)] = loaded
    if len(known) > LOADED_MAX:
        del known[next(iter(known))]
    return loaded.value


def unload_shared(name: str) -> None:
    for key, loaded in list(Loaded.known.items()):
        if loaded.name == name:
            Loaded.known.pop(key, None)


def load_copy(name: str) -> Any:
    return loads(view_of(open_file(name)))
