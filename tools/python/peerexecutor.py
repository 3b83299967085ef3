"""An executor of concurrent.futures whose functions run on all hosts of a cluster, by `peer-run --server`.

The script travels with its functions, and so do your modules that it has imported. As with a ProcessPoolExecutor, what
only this process should do stands behind `if __name__ == '__main__':`.

A call is a packet: the names of the files that it needs in the folder of `peer-run --spool`, and its pickle. This file
and the script are two of these files. Large arguments and shared objects are further ones, which workers map."""

import atexit
import concurrent.futures
import contextlib
import functools
import html
import importlib.machinery
import importlib.util
import io
import itertools
import json
import linecache
import mmap
import os
import pickle
import queue
import re
import runpy
import shutil
import socket
import struct
import subprocess
import sys
import sysconfig
import tempfile
import threading
import traceback
import types
import weakref
from concurrent.futures import Future
from typing import IO, Any, Callable, Generic, Iterable, Iterator, NamedTuple, NoReturn, Optional, TypeVar, Union

__all__ = ['PeerExecutor', 'RemoteTraceback', 'Shared']

T = TypeVar('T')
Part = Union[bytes, memoryview]
LENGTH = struct.Struct('>I')  # of a packet
CALL = struct.Struct('>Q??')  # its number; whether it has functions by value; whether it is in the last file
ANSWER = struct.Struct('>Q')  # the number of the call
LARGE = 1 << 20               # bytes from which on arguments go by a file
SPOOLED_MAX = 256 << 20       # bytes of such files; submit () waits while there are more
ALIGNMENT, MIB = 64, 1 << 20
EXIT_UNFIT = 69               # tells peer-run that this host cannot help
OWN_NAME = 'peerexecutor.py'
START = f'''import os, sys
sys.path.insert(0, os.environ["PEEREXEC_SPOOL"])
import {OWN_NAME[:-3]}
{OWN_NAME[:-3]}.Worker(spool=sys.path.pop(0)).serve()'''


# ---- pickles ----------------------------------------------------------------------------------------------

class Pickled(NamedTuple):
    """The parts are a table of sizes, the pickle, and its buffers, which are not copied."""
    parts: list[Part]
    size: int
    by_value: bool
    shared: list['Shared[Any]']
    awaited: list['Result[Any]']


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


def dumps(value: Any, of_session: bool = False) -> Pickled:
    try:
        return dump(value, SessionPickler if of_session else pickle.Pickler, False)
    except (pickle.PicklingError, AttributeError) as error:
        try:
            import cloudpickle  # type: ignore
        except ImportError:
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


def write_packet(to: IO[bytes], head: bytes, parts: Iterable[Part], size: int) -> None:
    to.write(LENGTH.pack(len(head) + size) + head)
    for part in parts:
        to.write(part)


def read_part(source: Any, size: int) -> Optional[bytearray]:
    """Arrays in such a part can be written to."""
    part = bytearray(size)
    return part if source.readinto(part) == size else None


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
    """A future that can be an argument of other calls, which then get its value as a shared object."""

    def __init__(self, spool: str, number: int) -> None:
        super().__init__()
        self.spool, self.name = spool, f'{number}'
        self.file: Optional[Shared[T]] = None

    def __reduce__(self) -> tuple[Callable[[str], Any], tuple[str]]:
        pickling.awaited.append(self)
        return load_shared, (self.name,)


def remove(path: str, owner: int) -> None:
    """A child of fork () leaves the files alone."""
    with contextlib.suppress(OSError):
        if os.getpid() == owner and os.path.isdir(path):
            shutil.rmtree(path)
        elif os.getpid() == owner:
            os.remove(path)


# ---- on all hosts -----------------------------------------------------------------------------------------

class Script(NamedTuple):
    """All that a worker needs before its first call, as multiprocessing prepares it with `spawn`."""
    files: dict[str, bytes]  # by absolute path
    path: list[str]
    argv: list[str]
    main_name: str           # as of python -m
    main_path: str
    spool: str
    version: tuple[int, int]
    result_max: int
    initializer: str         # name of its file
    own_name: str            # of this module, which may lie in a package


worker: Optional['Worker'] = None


@functools.lru_cache(maxsize=16)
def load_shared(name: str) -> Any:
    assert worker
    return loads(worker.map_file(name, mmap.ACCESS_READ))


class SentLoader(importlib.machinery.SourceFileLoader):
    """Loads a module from the source that was sent with the script. It keeps its path, which need not be exported."""

    def path_stats(self, path: str) -> NoReturn:
        raise OSError('a sent module has no bytecode file')

    def get_data(self, path: str) -> bytes:
        assert worker
        if path != self.path:
            return super().get_data(path)
        source = worker.script.files[path]
        lines = io.StringIO(importlib.util.decode_source(source)).readlines()
        linecache.cache[path] = len(source), None, lines, path  # so tracebacks do not look at the file
        return source


class SentFinder(importlib.machinery.FileFinder):
    """Finds the user's modules in a virtual root. It lists no directory, since only exported ones allow that."""

    def __init__(self, path: str) -> None:
        if is_installed(path) or not os.path.isdir(path):
            raise ImportError('not a directory of the user', path=path)
        super().__init__(os.path.abspath(path))

    def find_spec(self, fullname: str, target: object = None) -> Optional[importlib.machinery.ModuleSpec]:
        assert worker
        base = os.path.join(self.path, fullname.rpartition('.')[2])
        is_folder = base not in worker.script.files and os.path.isdir(base)
        suffixes = [*importlib.machinery.EXTENSION_SUFFIXES, '.py', '.pyc']
        for path in (stem + suffix for stem in [f'{base}/__init__'] * is_folder + [base] for suffix in suffixes):
            if path.endswith('.py') and path in worker.script.files:
                return importlib.util.spec_from_file_location(fullname, path, loader=SentLoader(fullname, path))
            if os.path.isfile(path):
                return importlib.util.spec_from_file_location(fullname, path)
        if not is_folder:
            return None
        namespace = importlib.machinery.ModuleSpec(fullname, None)
        namespace.submodule_search_locations = [base]
        return namespace


class Worker:
    def __init__(self, spool: str) -> None:
        global worker
        worker = self
        self.spool, self.root, self.script_name = spool, '', ''
        self.is_loading = False
        self.script: Script
        self.failure: Optional[BaseException] = None  # of the script or the initializer

    def map_file(self, name: str, access: int) -> memoryview:
        with open(os.path.join(self.spool, name), 'rb') as file:
            return memoryview(mmap.mmap(file.fileno(), 0, access=access))

    def is_elsewhere(self) -> bool:
        return self.spool != self.script.spool

    def has_virtual_root(self) -> bool:
        """There, peer-run names the submitter's own spool directory, in another spelling."""
        return self.is_elsewhere() and os.path.normpath(self.spool) == self.script.spool

    @staticmethod
    def leave(why: str) -> NoReturn:
        print(why, file=sys.stderr, flush=True)
        os._exit(EXIT_UNFIT)

    def unpack(self) -> None:
        """Another host without a virtual root gets the user's modules below a folder that stands for /."""
        self.root = tempfile.mkdtemp() if self.is_elsewhere() and not self.has_virtual_root() else ''
        for path, source in self.script.files.items() if self.root else ():
            os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
            with open(self.root + path, 'wb') as file:
                file.write(source)
        own = [self.root + folder for folder in self.script.path if self.root]
        hosts = [folder for folder in sys.path if is_installed(folder)] if self.is_elsewhere() else []
        fits = self.script.version == sys.version_info[:2]
        users = [folder for folder in self.script.path if fits or not (self.root or is_installed(folder))]
        sys.path[:] = dict.fromkeys([*own, *users, *hosts])
        if self.has_virtual_root() and SentFinder not in sys.path_hooks:
            sys.path_hooks.insert(0, SentFinder)
        sys.path_importer_cache.clear()

    def load(self, name: str) -> None:
        """Modules of an earlier script are forgotten: they may have been edited."""
        for known, module in list(sys.modules.items()) if self.script_name else ():
            if str(getattr(module, '__dict__', {}).get('__file__')).removeprefix(self.root) in self.script.files:
                del sys.modules[known]
        load_shared.cache_clear()
        self.script, self.script_name, self.failure = Script(*loads(self.map_file(name, mmap.ACCESS_READ))), name, None
        self.unpack()
        sys.argv[:] = self.script.argv
        sys.modules[self.script.own_name] = sys.modules[__name__]
        main = types.ModuleType('__mp_main__')
        if self.script.main_name:
            vars(main).update(runpy.run_module(self.script.main_name, run_name='__mp_main__', alter_sys=True))
        elif self.has_virtual_root() and (path := self.script.main_path) in self.script.files:
            main.__file__, sys.modules['__mp_main__'] = path, main
            loader = SentLoader('__mp_main__', path)
            exec(loader.source_to_code(loader.get_data(path), path), vars(main))
        elif self.script.main_path:
            vars(main).update(runpy.run_path(self.root + self.script.main_path, run_name='__mp_main__'))
        sys.modules['__main__'] = sys.modules['__mp_main__'] = main

    def prepare(self, script_name: str, by_value: bool) -> None:
        is_new = script_name != self.script_name
        if is_new:
            self.is_loading = True
            try:
                self.load(script_name)
            except BaseException as error:
                self.failure = error
            self.is_loading = False
        if by_value and self.script.version != sys.version_info[:2]:
            self.leave('it has Python {}.{}, and lambdas or functions of a session need {}.{}'.format(
                *sys.version_info[:2], *self.script.version))
        if is_new and self.script.initializer and not self.failure:
            try:
                initializer, arguments = load_shared(self.script.initializer)
                initializer(*arguments)
            except BaseException as error:
                self.failure = error
        if self.failure:
            raise self.failure

    def answer(self, names: list[str], by_value: bool, call: Optional[memoryview]) -> Pickled:
        """Return the value and '', or an exception and its traceback."""
        function = None
        try:
            self.prepare(names[1], by_value)
            function, arguments, keywords = loads(call or self.map_file(names[-1], mmap.ACCESS_COPY))
            result = dumps((function(*arguments, **keywords), ''))
            if result.size > self.script.result_max - (1 << 12):  # peer-run adds some
                raise ValueError(f'the result has {result.size} bytes, and the limit is {self.script.result_max // MIB}'
                                 ' MiB: see PeerExecutor(result_mib=...), and peerd --result-mib on other hosts')
            return result
        except BaseException as error:
            if isinstance(error, ImportError) and not function and self.is_elsewhere():
                self.leave(f'its Python says: {error}')
            trace = traceback.format_exc()
            with contextlib.suppress(Exception):
                result = dumps((error, trace))
                loads(memoryview(b''.join(result.parts)))
                return result
            return dumps((RuntimeError(repr(error)), trace))

    def serve(self) -> None:
        with os.fdopen(os.dup(0), 'rb') as calls, os.fdopen(os.dup(1), 'wb') as answers:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(2, 1)  # what functions print is no answer
            while (head := calls.read(LENGTH.size)) and (packet := read_part(calls, LENGTH.unpack(head)[0])):
                end = packet.index(b'\0\0')
                number, by_value, is_spooled = CALL.unpack_from(packet, end + 2)
                call = None if is_spooled else memoryview(packet[end + 2 + CALL.size:])
                result = self.answer(packet[:end].decode().split('\0'), by_value, call)
                sys.stdout.flush()
                write_packet(answers, ANSWER.pack(number), result.parts, result.size)
                answers.flush()
            # The input ends just before this process is killed. An atexit handler would race with that, and could
            # remove files that other calls still use, as that of Dask's shuffle does.
            os._exit(0)


def run_chunk(function: Callable[..., T], chunk: list[tuple[Any, ...]]) -> list[T]:
    return [function(*arguments) for arguments in chunk]


# ---- the user's modules -----------------------------------------------------------------------------------

@functools.lru_cache(maxsize=None)
def is_installed(path: str) -> bool:
    standard = os.path.dirname(os.__file__), sysconfig.get_path('platstdlib')
    return bool(re.search(r'/(site|dist)-packages(/|$)|/python\d+\.zip$', path)) or \
        any(f'{path}/'.startswith(f'{folder}/') for folder in standard)


def find_main() -> tuple[str, str]:
    """Return the name of the script as a module, or its path. A session has neither. Nor has a __main__.py, which
    usually lacks the guard."""
    main = sys.modules['__main__']
    name, path = getattr(getattr(main, '__spec__', None), 'name', ''), getattr(main, '__file__', None) or ''
    if name:
        return ('', '') if name.rpartition('.')[2] == '__main__' else (name, '')
    return '', os.path.abspath(path) if os.path.isfile(path) else ''


def find_imported(path: str, source: bytes) -> Iterator[str]:
    """Return the files that a function may import later: its package, and modules beside it."""
    folder = os.path.dirname(path)
    names = {name for line in re.findall(rb'(?m)^\s*(?:from|import) .*', source) for name in re.findall(rb'\w+', line)}
    for name in map(bytes.decode, names):
        yield from (f'{folder}/{name}.py', f'{folder}/{name}/__init__.py')
    if os.path.basename(path) == '__init__.py':
        for name in os.listdir(folder):
            yield f'{folder}/{name}' if name.endswith('.py') else f'{folder}/{name}/__init__.py'


def stamp(path: str) -> Optional[tuple[int, ...]]:
    """cp -p and tar keep the mtime of a changed file, but no program can set its ctime."""
    with contextlib.suppress(OSError):
        status = os.stat(path)
        return status.st_ino, status.st_ctime_ns, status.st_mtime_ns, status.st_size
    return None


class Sources:
    """The files of all modules that are not installed."""

    def __init__(self) -> None:
        self.files: dict[str, bytes] = {}
        self.stamps: dict[str, Optional[tuple[int, ...]]] = {}
        self.seen = 0, list(sys.path)

    def update(self) -> bool:
        """Return whether anything is new."""
        before, (n_modules, path) = dict(self.files), self.seen
        self.seen = len(sys.modules), list(sys.path)
        paths = [path for path, old in self.stamps.items() if stamp(path) != old]
        for module in list(sys.modules.values()) if n_modules != self.seen[0] else ():
            file = getattr(module, '__dict__', {}).get('__file__')
            if isinstance(file, str) and not is_installed(file):
                paths.append(os.path.abspath(file))
        while paths:
            now = stamp(file := paths.pop())
            if now and now != self.stamps.get(file) and os.path.isfile(file) and file != os.path.abspath(__file__):
                with open(file, 'rb') as source:
                    self.stamps[file], self.files[file] = now, source.read()
                paths += find_imported(file, self.files[file])
        return self.files != before or path != self.seen[1]


# ---- here -------------------------------------------------------------------------------------------------

class RemoteTraceback(Exception):
    """The cause of an exception that a function has raised elsewhere."""


class Results(Iterator[T]):
    """An iterator that knows its length, so a progress bar does."""

    def __init__(self, results: Iterator[T], n: int) -> None:
        self.results, self.n = results, n

    def __next__(self) -> T:
        return next(self.results)

    def __len__(self) -> int:
        return self.n


class Call(NamedTuple):
    future: 'Future[Any]'
    runner: 'Runner'          # the current one when the call was submitted
    files: list[Shared[Any]]  # the script first, and the call itself last if it is large
    by_value: bool
    pickle: bytes             # empty if it is large
    awaited: tuple[Result[Any], ...] = ()  # futures among its arguments, which have all ended


class Runner:
    """One `peer-run` process. Every call given to send () is completed, whenever and however the process exits."""

    def __init__(self, command: list[str], program: list[str], cwd: str,
                 end: Callable[[Call], 'Future[Any]']) -> None:
        ends, log = os.pipe()
        self.process = subprocess.Popen([*command, '--joblog', f'/dev/fd/{log}', '--', *program], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, pass_fds=[log], cwd=cwd, bufsize=1 << 16)
        os.close(log)
        assert self.process.stdin and self.process.stdout
        self.input, self.output, self.end = self.process.stdin, self.process.stdout, end
        self.numbers = itertools.count(1)
        self.running: dict[int, Call] = {}    # by number; whoever removes a call completes it
        self.exit_code: Optional[int] = None  # set once all output is read
        self.watcher = threading.Thread(target=self.watch, args=[ends], daemon=True)
        self.receiver = threading.Thread(target=self.receive, daemon=True)
        self.watcher.start()
        self.receiver.start()

    def was_killed(self) -> bool:
        return self.exit_code is not None and self.exit_code < 0

    def send(self, call: Call) -> None:
        number = next(self.numbers)
        names = '\0'.join([OWN_NAME, *(file.name for file in call.files), '\0']).encode()
        self.running[number] = call
        if self.exit_code is not None:
            self.fail_all()
            return
        with contextlib.suppress(OSError, ValueError):  # the process is exiting, and receive () will fail the call
            write_packet(self.input, names + CALL.pack(number, call.by_value, not call.pickle), [call.pickle],
                         len(call.pickle))

    def flush(self) -> None:
        with contextlib.suppress(OSError, ValueError):
            self.input.flush()

    def close_input(self) -> None:
        with contextlib.suppress(OSError):
            self.input.close()

    def close(self) -> None:
        """Wait for the calls that were sent, and for the process."""
        self.close_input()
        self.receiver.join()

    def disown(self) -> None:
        """Drop a forked child's copy of the input, which would keep `peer-run` waiting for more calls."""
        with contextlib.suppress(ValueError), open(os.devnull, 'wb') as null:
            os.dup2(null.fileno(), self.input.fileno(), inheritable=False)

    def receive(self) -> None:
        with self.output as source:
            while len(head := source.read(LENGTH.size + ANSWER.size)) == LENGTH.size + ANSWER.size and \
                    (packet := read_part(source, LENGTH.unpack_from(head)[0] - ANSWER.size)):
                if call := self.running.pop(ANSWER.unpack_from(head, LENGTH.size)[0], None):
                    complete(self.end(call), packet)
        self.watcher.join()
        self.exit_code = self.process.wait()
        self.fail_all()
        self.close_input()

    def watch(self, ends: int) -> None:
        """Read the job log: a process that ended has no answer."""
        with open(ends, encoding='utf-8', errors='replace') as lines:
            for line in itertools.islice(lines, 1, None):
                number, host, *_, code, signal, _ = line.split('\t')
                if (code, signal) == ('0', '0'):
                    continue
                why = f'its result may be over peerd --result-mib on {host}; peer-run has said why' if code == '255' \
                    else f'the process of this call has ended: exit code {code}, signal {signal}'
                if call := self.running.pop(int(number), None):
                    self.end(call).set_exception(ChildProcessError(why))

    def fail_all(self) -> None:
        code = self.process.returncode
        how = f'was stopped by signal {-code}' if code < 0 else f'has ended with exit code {code}'
        with contextlib.suppress(KeyError):
            while True:
                self.end(self.running.popitem()[1]).set_exception(concurrent.futures.BrokenExecutor(f'peer-run {how}'))


def complete(future: 'Future[Any]', answer: bytearray) -> None:
    try:
        value, trace = loads(memoryview(answer))
    except BaseException as error:
        value, trace = error, 'its result cannot be read here'
    if trace:
        BaseException.__setattr__(value, '__cause__', RemoteTraceback(f'\n{trace}'))  # its class may be frozen
        future.set_exception(value)
    else:
        future.set_result(value)


executors: set['PeerExecutor'] = set()  # those whose calls have not all ended


def shut_down_all() -> None:
    for executor in list(executors):
        executor.shutdown()


def after_main_thread() -> None:
    """Finish pending calls before any atexit handler removes what they need, unless other threads may submit more."""
    if all(thread.daemon or thread is threading.current_thread() for thread in threading.enumerate()):
        shut_down_all()


def after_fork() -> None:
    while executors:
        executors.pop().runner.disown()


atexit.register(shut_down_all)
with contextlib.suppress(AttributeError, RuntimeError):  # the hook of concurrent.futures; refused once Python exits
    threading._register_atexit(after_main_thread)  # type: ignore[attr-defined]
os.register_at_fork(after_in_child=after_fork)


def make_spool(is_shared: bool) -> str:
    """Make a folder in memory if there is room, and remove those of processes that were killed."""
    has_memory = os.access('/dev/shm', os.W_OK) and shutil.disk_usage('/dev/shm').free > 8 * SPOOLED_MAX
    within = os.getcwd() if is_shared else '/dev/shm' if has_memory else tempfile.gettempdir()
    prefix = f'.peerexec-{os.stat("/proc/self/ns/pid").st_ino}-'
    for name in [] if is_shared else os.listdir(within):
        if name.startswith(prefix) and not os.path.exists(f'/proc/{name[len(prefix):].partition("-")[0]}'):
            shutil.rmtree(os.path.join(within, name), ignore_errors=True)
    return os.path.realpath(tempfile.mkdtemp(prefix=f'{prefix}{os.getpid()}-', dir=within))


def is_own_address(host: str) -> bool:
    with contextlib.suppress(OSError), socket.create_server((host, 0)):
        return True
    return False


def cut_chunks(calls: Iterator[tuple[Any, ...]], size: int) -> Iterator[list[tuple[Any, ...]]]:
    if size < 1:
        raise ValueError('chunksize must be >= 1.')
    return iter(lambda: list(itertools.islice(calls, size)), [])


class PeerExecutor(concurrent.futures.Executor):
    """Options are those of peer-run, as in PeerExecutor('--join', 'big-host', '--retries', '3').

    max_workers    calls that run at once on all hosts together; also as the first argument. None = all slots
    initializer    is called with `initargs` in each process, before its first call
    cluster        a cluster file, by its name or its path. None = the usual one
    progress       show a bar on standard error
    result_mib     the largest result. Above 64, other hosts need `peerd --result-mib`
    python         runs the functions. None = the one that runs this process"""

    def __init__(self, *options: Union[str, int], max_workers: Optional[int] = None,
                 initializer: Optional[Callable[..., object]] = None, initargs: Iterable[Any] = (),
                 cluster: Union[str, 'os.PathLike[str]', None] = None, progress: bool = False, result_mib: int = 64,
                 program: str = 'peer-run', python: Optional[str] = None) -> None:
        if worker and worker.is_loading:
            raise RuntimeError("each worker runs the script again: put PeerExecutor behind if __name__ == '__main__':")
        if options and isinstance(options[0], int):
            max_workers, options = options[0], options[1:]
        if max_workers is not None and max_workers < 1:
            raise ValueError('max_workers must be greater than 0')
        if cluster is not None:
            options = '--cluster', cluster if isinstance(cluster, str) else os.path.abspath(cluster), *options
        if not (found := shutil.which(program)):
            raise FileNotFoundError(f'{program} is not in PATH: install peerexec, or name it with program=...')
        self.options, self.program = list(map(str, options)), program
        self.max_workers, self.result_max = max_workers, result_mib * MIB
        self.spool = make_spool(any(option.startswith('--shared') for option in self.options))
        remove_spool = weakref.finalize(self, remove, self.spool, os.getpid())  # if this constructor fails
        shutil.copyfile(__file__, os.path.join(self.spool, OWN_NAME))
        self.numbers, self.main, self.sources = itertools.count(), find_main(), Sources()
        self.initializer = [self.share((initializer, tuple(initargs)))] if initializer else []
        self.script: list[Shared[Any]] = []
        self.last_function: Any = None
        self.lock = threading.Lock()          # protects the script
        self.changed = threading.Condition()  # protects what follows
        self.n_spooled = self.n_running = self.n_open = 0  # bytes; calls that peer-run has; calls without an end
        self.calls: queue.SimpleQueue[Optional[Call]] = queue.SimpleQueue()
        self.held: set[Future[Any]] = set()  # calls that wait for futures among their arguments
        self.is_shut = self.is_ending = False  # shutdown () was called; the thread that sends knows it
        sys.modules['__mp_main__'] = sys.modules['__main__']  # the workers' name for the script, as in multiprocessing
        limit = ['-j', str(max_workers)] if max_workers and max_workers < len(os.sched_getaffinity(0)) else []
        command = [os.path.abspath(found), *['--bar'] * progress, *limit, *self.options,
                   '--server', '--packets', '--spool', self.spool]
        self.start_runner = functools.partial(Runner, command, [python or sys.executable, '-c', START],
                                              os.getcwd(), self.end)
        self.runner = self.start_runner()
        self.sender = threading.Thread(target=self.send, daemon=True)
        remove_spool.detach()
        executors.add(self)
        self.sender.start()

    def is_own_thread(self) -> bool:
        """Return whether this is a callback of a future, which must not wait for other calls."""
        return threading.current_thread() in (self.sender, self.runner.watcher, self.runner.receiver)

    def share(self, value: T) -> Shared[T]:
        """Return what stands for this value in the arguments of any number of calls. Each host gets the value once, as
        it is now. Functions get the value itself, and must not change it: its arrays are read-only."""
        return self.share_as(value, '')

    def share_as(self, value: T, name: str) -> Shared[T]:
        pickled = dumps(value, not any(self.main))
        if pickled.awaited:
            raise pickle.PicklingError('a shared object cannot contain futures: give them to submit()')
        return self.spool_pickle(pickled, name)

    def spool_pickle(self, pickled: Pickled, name: str = '') -> Shared[Any]:
        return Shared(os.path.join(self.spool, name or str(next(self.numbers))), pickled)

    def find_script(self, function: Any) -> list[Shared[Any]]:
        """Look for new and edited modules, unless this call is one of a series. Return the files of all calls."""
        with self.lock:
            is_series = function is self.last_function and self.n_open
            self.last_function = function
            if not is_series and self.sources.update() or not self.script:
                script = Script(self.sources.files, [os.path.abspath(folder) for folder in sys.path], sys.argv,
                                *self.main, self.spool, sys.version_info[:2], self.result_max,
                                self.initializer[0].name if self.initializer else '', __name__)
                self.script = [self.spool_pickle(dumps(tuple(script))),
                               *(file for own in self.initializer for file in (own, *own.shared))]
            return self.script

    def refuse_if_shut(self) -> None:
        if self.is_shut:
            raise RuntimeError('cannot schedule new futures after shutdown')

    def submit(self, fn: Callable[..., T], /, *args: Any, **kwargs: Any) -> 'Future[T]':
        """The arguments are taken as they are now. If many large ones wait already, this waits, too. A future of this
        executor among them stands for its value, as a shared object does: the call begins when it is there."""
        self.refuse_if_shut()
        pickled = dumps((fn, args, kwargs), not any(self.main))
        if any(other.spool != self.spool for other in pickled.awaited):
            raise pickle.PicklingError('a future of another executor cannot be an argument: give its result()')
        files = [*self.find_script(fn), *dict.fromkeys(pickled.shared)]
        by_value = pickled.by_value or any(file.by_value for file in files)
        is_large = pickled.size >= LARGE
        if is_large:
            with self.changed:
                self.changed.wait_for(lambda: self.n_spooled < SPOOLED_MAX or self.is_own_thread())
            files.append(self.spool_pickle(pickled))
        future: Result[T] = Result(self.spool, next(self.numbers))
        with self.changed:
            self.refuse_if_shut()
            if self.runner.was_killed() and not self.is_own_thread():  # as by Ctrl-C, which ends all earlier calls
                self.runner = self.start_runner()
            call = Call(future, self.runner, files, by_value, b'' if is_large else b''.join(pickled.parts))
            self.n_spooled += pickled.size * is_large
            self.n_open += 1
            if pickled.awaited:
                self.hold(call, set(pickled.awaited))
            else:
                self.calls.put(call)
        return future

    def hold(self, call: Call, awaited: set[Result[Any]]) -> None:
        """The thread that sends goes on with the call, so a long chain of failures is no deep recursion."""
        left = itertools.count(len(awaited) - 1, -1)

        def count(_: object) -> None:
            if next(left) == 0:
                self.calls.put(call._replace(awaited=tuple(awaited)))
        with self.changed:
            self.held.add(call.future)
        for future in awaited:
            future.add_done_callback(count)

    def add_values(self, call: Call) -> Optional[Call]:
        """Return the call with the values of its futures. None = one of them has none, so the call has ended alike."""
        try:
            for future in call.awaited:
                future.file = future.file or self.share_as(future.result(), future.name)
                call.files[1:1] = future.file, *future.file.shared
            return call._replace(by_value=call.by_value or any(file.by_value for file in call.files))
        except BaseException as error:
            if isinstance(error, concurrent.futures.CancelledError):
                call.future.cancel()
            if self.end(call, False).set_running_or_notify_cancel():
                call.future.set_exception(error)
            return None
        finally:
            with self.changed:
                self.held.discard(call.future)

    def next_call(self) -> Optional[Call]:
        """None = the executor is shut down, and no call is left. Whatever was written is sent before a wait."""
        while True:
            if self.calls.empty():
                self.runner.flush()
                if self.is_ending and not self.held:
                    return None
            call = self.calls.get()
            self.is_ending |= not call
            if call and (call := self.add_values(call) if call.awaited else call):
                return call

    def map(self, fn: Callable[..., T], *iterables: Iterable[Any], timeout: Optional[float] = None,
            chunksize: int = 1) -> Results[T]:
        counter = itertools.count()
        calls = (arguments for arguments, _ in zip(zip(*iterables), counter))
        results = super().map(functools.partial(run_chunk, fn), cut_chunks(calls, chunksize), timeout=timeout)
        return Results(itertools.chain.from_iterable(results), next(counter))

    def imap_unordered(self, fn: Callable[[Any], T], iterable: Iterable[Any], chunksize: int = 1,
                       ahead: int = 4096) -> Iterator[T]:
        """Yield results as they come. The iterable is read only `ahead` chunks ahead, so it may be endless."""
        chunks, work = cut_chunks(zip(iterable), chunksize), functools.partial(run_chunk, fn)
        ended: queue.SimpleQueue[Future[list[T]]] = queue.SimpleQueue()
        waiting: set[Future[list[T]]] = set()
        try:
            while True:
                while len(waiting) < ahead and ended.empty() and (chunk := next(chunks, None)):
                    waiting.add(future := self.submit(work, chunk))
                    future.add_done_callback(ended.put)
                if not waiting:
                    return
                waiting.discard(future := ended.get())
                yield from future.result()
        finally:
            for future in waiting:
                future.cancel()

    @property
    def page(self) -> Optional[str]:
        """The address of a page that shows the cluster; None = no peerd in reach has --http."""
        named = [word for pair in zip(self.options, self.options[1:]) for word in pair
                 if pair[0] in ('--join', '--key', '--cluster')]
        top = os.path.join(os.path.dirname(shutil.which(self.program) or ''), 'peer-top')
        done = subprocess.run([top, '--once', '--json', *named], capture_output=True, check=False)
        for peer in json.loads(done.stdout) if done.returncode == 0 else []:
            host, _, port = peer.get('facts', {}).get('px-page', '').rpartition(':')
            own = peer['address'].partition('://')[2].rpartition(':')[0]
            if host and (not re.match(r'127\.|localhost|\[::1\]', host) or is_own_address(own)):
                return f'http://{own if host in ("0.0.0.0", "[::]") else host}:{port}/'
        return None

    def _repr_html_(self) -> str:
        page = html.escape(self.page or '')
        return f'PeerExecutor: <a href="{page}">{page}</a>' if page else 'PeerExecutor'

    async def __aenter__(self) -> 'PeerExecutor':
        return self

    async def __aexit__(self, *_: object) -> None:
        import asyncio  # which workers need not load
        await asyncio.get_running_loop().run_in_executor(None, self.shutdown)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        with self.changed:
            self.is_shut = True
            held = list(self.held) if cancel_futures else []
        for future in held:
            future.cancel()
        with contextlib.suppress(queue.Empty):
            while cancel_futures and (call := self.calls.get_nowait()):
                call.future.cancel()
                call.future.set_running_or_notify_cancel()  # tells those that wait
                self.end(call, False)
        self.calls.put(None)
        if wait and not self.is_own_thread():
            self.sender.join()

    def end(self, call: Call, has_run: bool = True) -> 'Future[Any]':
        """Count a call out, and give up its files."""
        with self.changed:
            self.n_spooled -= 0 if call.pickle else call.files[-1].size
            self.n_running -= has_run
            self.n_open -= 1
            self.held.discard(call.future)
            self.changed.notify_all()
        call.files.clear()
        return call.future

    def send(self) -> None:
        while call := self.next_call():
            with self.changed:
                self.changed.wait_for(lambda: not self.max_workers or self.n_running < self.max_workers)
                self.n_running += 1
            if call.future.set_running_or_notify_cancel():
                call.runner.send(call)
            else:
                self.end(call)
            if self.max_workers:
                call.runner.flush()
        self.runner.close()
        remove(self.spool, os.getpid())
        executors.discard(self)
