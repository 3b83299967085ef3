"""The directory of `peer-run --spool`: files that calls name, and that workers map."""

import contextlib
import functools
import mmap
import os
import shutil
import tempfile
import weakref
from concurrent.futures import Future
from typing import Any, Callable, Generic, Optional, TypeVar

from .pickles import Pickled, loads, pickling

T = TypeVar('T')
LARGE = 1 << 20          # bytes from which on arguments go by a file
SPOOLED_MAX = 256 << 20  # bytes of such files; submit () waits while there are more
FOLDER = os.environ.get('PEEREXEC_SPOOL', '')  # in a worker


class Shared(Generic[T]):
    """Stands for an object in arguments: see PeerExecutor.share (). Its file goes with the last reference."""

    def __init__(self, path: str, pickled: Pickled) -> None:
        self.name, self.size = os.path.basename(path), pickled.size
        self.by_value, self.shared = pickled.by_value, pickled.shared
        weakref.finalize(self, remove, path, os.getpid()).atexit = False  # calls that finish at exit still need it
        with open(path, 'wb') as file:
            for part in pickled.parts:
                file.write(part)

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        pickling.shared += [self, *self.shared]
        return load_shared, (self.name,)


class Result(Future[T]):
    """A future that can be an argument of other calls, which then each get a copy of its value."""

    def __init__(self, spool: str, number: int) -> None:
        super().__init__()
        self.spool, self.name = spool, f'{number}'
        self.file: Optional[Shared[T]] = None
        self.is_stopped = False  # it was cancelled while it was running
        self.on_stop: Optional[Callable[[], None]] = None

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        pickling.awaited.append(self)
        return load_copy, (self.name,)

    def cancel(self, force: bool = False) -> bool:
        """With `force`, a running call is cancelled too: the future at once, and its worker is killed soon after."""
        with self._condition:  # type: ignore[attr-defined]
            stops = force and self.running()
            if stops:
                self.is_stopped, self._state = True, 'PENDING'  # a Future has no way out of RUNNING but a result
        is_cancelled = super().cancel()
        if stops and is_cancelled:
            self.set_running_or_notify_cancel()  # tells those that wait
            if self.on_stop:
                self.on_stop()
        return is_cancelled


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


def map_file(name: str, access: int = mmap.ACCESS_READ) -> memoryview:
    with open(os.path.join(FOLDER, name), 'rb') as file:
        return memoryview(mmap.mmap(file.fileno(), 0, access=access))


@functools.lru_cache(maxsize=16)
def load_shared(name: str) -> Any:
    return loads(map_file(name))


def load_copy(name: str) -> Any:
    """Pages of arrays are copied only when they are written."""
    return loads(map_file(name, mmap.ACCESS_COPY))
