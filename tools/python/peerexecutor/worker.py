"""The process that loads the script and runs its calls."""

import contextlib
import importlib
import importlib.machinery
import importlib.util
import multiprocessing.process
import os
import re
import signal
import sys
import tempfile
import threading
import time
import traceback
import types
from typing import Any, Callable, ContextManager, Iterator, NoReturn, Optional

from . import chains, memmaps, patterns, store, threads
from .edits import Edit
from .hosts import WRITES, find_suspicion
from .importer import SentFinder, SentFirst, SentLoader, sent
from .inheritance import Inheritance
from .logs import Loggers
from .messages import NO_VALUE, PASSED, PRESERVED_WRITABLE, READ_ONLY, AnswerDetails, Input, Status
from .paths import PathFinder
from .pickles import Pickled, checksum_of, dumps, loads, pickling
from .server import PASSED_ON, Frame, Reply, Request, Server
from .sources import AUTHKEY, Script, attribute, is_installed, namespace_of
from .spool import FOLDER, load_copy, map_file
from .toplevel import spare_files

MIB = 1 << 20
EXIT_UNFIT = 69  # tells peer-run that this host cannot help
OBSERVED = os.environ.pop('PEEREXEC_OBSERVED', '')  # stands for /, and gets the submitter's files on demand
RETURNED = Status.RETURNED
current: Optional['Worker'] = None


def observed(directory: str) -> str:
    """Return where an observed worker finds a directory of the submitter's sys.path."""
    is_hosts = is_installed(directory) and directory.startswith(('/usr/', '/lib'))
    return OBSERVED + directory if os.path.isabs(directory) and not is_hosts else directory


def is_imported(entry: str) -> bool:
    """`entry` is one of Call.modules."""
    module, _, name = entry.partition(':')
    return module in sys.modules and (not name or name in namespace_of(sys.modules[module]))


@contextlib.contextmanager
def allow_interrupt() -> Iterator[None]:
    """The host sends SIGURG to end an import that keeps the worker from its exit."""
    with contextlib.ExitStack() as stack:
        if threading.current_thread() is threading.main_thread() and signal.getsignal(signal.SIGURG) == signal.SIG_DFL:
            stack.callback(signal.signal, signal.SIGURG, signal.signal(signal.SIGURG, signal.default_int_handler))
        yield


def become_child(number: int) -> None:
    """Programs name files after their process, and test whether it is the main one. The parent never ends."""
    process: Any = multiprocessing.process
    process._parent_process = process._ParentProcess('MainProcess', os.getppid(), os.pipe()[0])
    own = process.current_process()
    own.name, own._identity, own._parent_pid = f'PeerWorker-{number}', (number,), os.getppid()
    if sys.version_info >= (3, 14):  # the default, forkserver, leaves a socket, which makes a remote call run locally
        setattr(multiprocessing.context._default_context, '_default_context', multiprocessing.get_context('spawn'))


class Worker(Server):
    def __init__(self) -> None:
        global current
        current = self
        super().__init__()
        self.spool, self.root, self.script_name = FOLDER, OBSERVED, ''
        self.is_loading = False
        self.script: Script
        self.edits: dict[str, list[Edit]] = {}  # as in the scripts so far
        self.path: list[str] = []               # of the last script
        self.initializer_module = ''
        self.failure: Optional[BaseException] = None  # of the script or the initializer
        self.passed: list[Callable[[], Any]] = []     # returns the result of the last call, for the next one
        self.inheritance = Inheritance(self.notices, self.namespace)
        self.is_preparing = False  # the script or a call is being loaded, so variables are examined only afterwards
        self.has_imported = False  # since they were examined last
        self.importing = threads.Private()  # `is_active` for each thread
        self.may_lose_values = False
        self.tried: set[str] = set()          # imports of Call.modules
        self.checked: Optional[bytes] = None  # the last Call.modules that lacked none
        patterns.install()

    def is_elsewhere(self) -> bool:
        return self.spool != self.script.spool

    def sees_users_files(self) -> bool:
        """In a virtual root, peer-run names the submitter's own spool directory, in another spelling."""
        return 'PEEREXEC_IN_PLACE' in os.environ or os.path.normpath(self.spool) == self.script.spool

    @staticmethod
    def leave(why: str) -> NoReturn:
        print(why, file=sys.stderr, flush=True)
        os._exit(EXIT_UNFIT)

    def check_version(self, wanted: tuple[int, ...], needer: str) -> None:
        if wanted and wanted != sys.version_info[:2]:
            self.leave('it has Python {}.{}, and {} {}.{}'.format(*sys.version_info[:2], needer, *wanted))

    def unpack(self) -> None:
        """Another host without a virtual root gets the user's modules below a folder that stands for /."""
        if not self.root and not self.sees_users_files():
            self.root = tempfile.mkdtemp()
        for path, source in self.script.files.items():
            if self.root and not OBSERVED and sent.get(self.root + path) != source:
                os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
                with open(self.root + path, 'wb') as file:
                    file.write(source)
            sent[self.root + path] = source
        importlib.invalidate_caches()

    def follow_path(self) -> None:
        """Directories that the script, the initializer or a call has added in this process stay."""
        own = [self.root + folder for folder in self.script.path if self.root]
        fits = self.script.version == sys.version_info[:2]
        users = [folder for folder in self.script.path if fits or not (self.root or is_installed(folder))]
        path = list(dict.fromkeys([*own, *users]))
        if OBSERVED:
            path = [observed(directory) for directory in self.script.path if fits or not is_installed(directory)]
        if self.path:
            sys.path[:] = [*(folder for folder in path if folder not in sys.path), *sys.path]
        else:
            hosts = [folder for folder in sys.path if is_installed(folder)] if self.is_elsewhere() or not fits else []
            sys.path[:] = dict.fromkeys([*path, *hosts])
        self.path = path

    def settle(self) -> None:
        self.has_imported = False
        if self.inheritance.list_due():
            with self.threads.set_up():
                self.inheritance.settle()

    def surround_import(self, is_sent: bool) -> Optional[ContextManager[None]]:
        """Only the outermost import of a call or of the initializer needs a context."""
        is_inner = self.is_loading or getattr(self.importing, 'is_active', False)
        return None if is_inner or not self.threads.runs_calls() else self.import_module(is_sent)

    @contextlib.contextmanager
    def import_module(self, is_sent: bool) -> Iterator[None]:
        """The submitter has imported the user's modules that a pickle names."""
        self.importing.is_active = True
        try:
            with self.threads.set_up(), spare_files() if is_sent and self.is_preparing else contextlib.nullcontext():
                yield
        finally:
            self.importing.is_active = False
        self.forwarder.end_import()
        self.has_imported = True
        if not self.is_preparing:
            self.settle()

    def run_main(self, removes: bool = False) -> None:
        main = types.ModuleType('__mp_main__' if self.script.main_name or self.script.main_path else '__main__')
        code = None
        if self.script.main_name:
            spec: Any = importlib.util.find_spec(self.script.main_name)
            if not spec:
                raise ModuleNotFoundError(f'No module named {self.script.main_name!r}')
            vars(main).update(__spec__=spec, __package__=spec.parent, __file__=spec.origin, __loader__=spec.loader)
            code = spec.loader.get_code(spec.name)
        elif self.script.main_path:
            main.__file__ = path = self.root + self.script.main_path
            loader = importlib.machinery.SourcelessFileLoader if path.endswith('.pyc') else SentLoader
            code = loader('__mp_main__', path).get_code('__mp_main__')
        sys.modules['__main__'] = sys.modules['__mp_main__'] = main
        if not code:
            return
        try:
            with spare_files(removes) as diversion:
                exec(code, vars(main))
        except Exception:
            if not diversion.removed:
                raise
            self.run_main(removes=True)
            self.notices.append(f'each worker removes {diversion.removed[0][:-1]}, since the top level of your script '
                                "does so, and fails otherwise: move that code under if __name__ == '__main__':")

    def initialize(self) -> None:
        if self.script.initializer:
            memmaps.writable = PRESERVED_WRITABLE  # since no retry could give the worker a copy later
            self.namespace.take(self.script.first_variables)
            initializer, arguments = load_copy(self.script.initializer)
            memmaps.writable = READ_ONLY
            self.initializer_module = getattr(getattr(initializer, 'func', initializer), '__module__', '')
            with self.inheritance.initialize(), self.forwarder.initialize():
                self.is_preparing = False
                initializer(*arguments)

    def start(self) -> None:
        if not self.root or OBSERVED:
            with contextlib.suppress(OSError):
                os.chdir(self.root + self.script.cwd)
        sys.argv[:] = self.script.argv
        self.may_lose_values = self.is_elsewhere() or not store.is_spool()
        self.finder = None if self.is_elsewhere() else PathFinder(self.script.cwd, '')
        memmaps.is_worker, memmaps.root, self.namespace.root = True, OBSERVED, self.root
        memmaps.submitter = '' if self.is_elsewhere() else self.script.process
        SentFirst.surround = self.surround_import
        sys.path_hooks.insert(0, SentFinder)
        sys.meta_path.insert(0, SentFirst)
        sys.path_importer_cache.clear()
        self.is_loading = True
        try:
            self.run_main()
        finally:
            self.is_loading = False
        self.initialize()

    def reload(self, changed: dict[str, list[Edit]]) -> None:
        """Reload or patch what the submitter has. The initializer runs again only if its own module is reloaded."""
        from . import patches  # which most workers need not compile
        modules = {attribute(module, '__file__'): module for name, module in sys.modules.copy().items()
                   if name not in ('__main__', '__mp_main__')}
        edited = {module.__name__ for path in changed if (module := modules.get(self.root + path))}
        self.inheritance.forget(edited)
        self.inheritance.expect(self.script.variables, self.root)
        reloaded = [module.__name__ for path, edits in changed.items()
                    if (module := modules.get(self.root + path)) and patches.apply(module, edits)]
        if self.initializer_module in reloaded:
            self.initialize()

    def take_edits(self) -> dict[str, list[Edit]]:
        """Return the edits between the last script and this one, which is older if a call is repeated."""
        changed = {}
        for path in {**self.script.edits, **self.edits}:
            old, new = self.edits.get(path, []), self.script.edits.get(path, [])
            if path in self.script.files and len(old) != len(new):
                changed[path], self.edits[path] = old[len(new):] + new[len(old):], new
        return changed

    def follow(self, name: str) -> None:
        """Start with the first script. Later ones add modules, or name those that were reloaded."""
        is_first = not self.script_name
        self.script, self.script_name = Script(*loads(map_file(name))), name
        self.calls_max, self.result_max = self.script.calls_max, self.script.result_max
        self.exit_timeout = self.script.exit_timeout
        if self.is_elsewhere():
            self.check_version(self.script.worker_version, 'the script needs')
        if self.script.has_trees:
            self.allow_trees()
        self.unpack()
        self.follow_path()
        changed = self.take_edits()
        self.inheritance.expect(self.script.variables, self.root)
        if self.script.has_authkey and not self.is_elsewhere():
            multiprocessing.current_process().authkey = bytes(map_file(AUTHKEY))
        if is_first:
            self.start()
        elif changed and self.failure:  # the reload may have been the fix
            self.failure = None
            self.run_main()
            self.reload(changed)
            self.initialize()
        elif changed:
            self.reload(changed)
        self.forwarder.follow(Loggers(*self.script.loggers))
        self.has_imported = True

    def prepare(self, script_name: str, by_value: bool) -> None:
        if script_name != self.script_name:
            try:
                with self.threads.set_up():
                    self.follow(script_name)
            except BaseException as error:
                self.failure = error
            self.ready_at = time.monotonic()
        if by_value and self.script_name:
            self.check_version(self.script.version, 'lambdas and interactively defined functions need')
        if self.failure:
            raise self.failure

    def list_missing(self, modules: bytes) -> list[str]:
        return [entry for entry in modules.decode().split() if entry not in self.tried and not is_imported(entry)]

    def is_ready(self, modules: bytes) -> bool:
        if modules != self.checked and self.script_name and not self.list_missing(modules):
            self.checked = modules
        return modules == self.checked or bool(self.failure)

    def import_all(self, modules: bytes) -> None:
        """Import in the order of a call: first for its pickle. The call gets an error when it repeats the import."""
        for entry in sorted(self.list_missing(modules), key=lambda entry: ':' in entry):
            module, is_in_function, name = entry.partition(':')
            self.tried.add(entry)
            if is_in_function:
                self.is_preparing = False
                self.settle()
            with contextlib.suppress(Exception):
                __import__(module, fromlist=name.split())

    def pack(self, result: Pickled, request: Request) -> Reply:
        if self.result_max and result.size > self.result_max - (1 << 12):  # peer-run adds some
            raise ValueError(f'the result has {result.size / MIB:.1f} MiB, and the limit is {self.result_max // MIB}'
                             f' MiB, including a small header: raise it with {self.script.interface}(result_mib=...)')
        if result.size >= request.stays_from and (reference := store.keep(result.parts, result.size)):
            needs_sum = self.may_lose_values or request.details.is_repeat
            details = AnswerDetails(checksum=checksum_of(result.parts)) if needs_sum else None
            return Reply(RETURNED, details, None, reference)
        self.check_inside('the result takes', result.size, self.result_max)
        return Reply(RETURNED, None, result, NO_VALUE)

    def explain(self, error: BaseException) -> None:
        """Name a difference from a process pool that may have caused an exception."""
        self.inheritance.explain(error)
        if threading.current_thread() is not threading.main_thread() and re.search('(main|same) thread', str(error)):
            self.notices.append(threads.OTHER_THREAD + 'it cannot set signal handlers, or use objects that belong to '
                                'that thread: use the option timeout, and open connections in the call')

    def pack_error(self, error: BaseException, has_mapped: bool) -> Reply:
        with contextlib.suppress(Exception):  # of its __str__ ()
            self.explain(error)
        suspicion = find_suspicion(error, self.root == OBSERVED) if self.is_elsewhere() else ''
        if has_mapped and isinstance(error, (ValueError, TypeError)) and re.search('read-?only', str(error.args)):
            suspicion = WRITES
        details = AnswerDetails(trace=traceback.format_exc().replace(OBSERVED, ''), suspicion=suspicion,
                                raised=type(error).__name__)
        with contextlib.suppress(Exception):
            result = dumps(error)
            loads(memoryview(b''.join(result.parts)))
            return Reply(Status.RAISED, details, result)
        return Reply(Status.RAISED, details, dumps(RuntimeError(repr(error))))

    def load(self, value: Input) -> Any:
        return self.passed.pop()() if value == PASSED else store.load(value)

    def run(self, frame: Frame, request: Request) -> Reply:
        function, has_mapped, self.is_preparing = None, False, True
        try:
            if not self.script_name:  # a call that runs again may start a worker, which then draws its own number
                become_child(request.start and request.start[0] or int.from_bytes(os.urandom(5), 'big'))
            self.prepare(request.names[1], request.by_value)
            if request.start:
                self.is_preparing = True
                with allow_interrupt():
                    self.import_all(request.start[1])
            if request.start or request.is_timed and not self.has_answered:  # peer-run times no first request
                return Reply(Status.DEFERRED)
            self.begin(frame, request.names)
            if inputs := request.details.inputs:
                frame.blobs = inputs[len(inputs) - request.n_blobs:]
                pickling.load = lambda index: self.load(inputs[index])
                pickling.view = lambda index: store.view(inputs[index])
            self.is_preparing = True
            memmaps.writable, n_loaded = request.details.writable, memmaps.n_loaded
            self.namespace.take(request.details.variables)
            function, arguments, keywords = frame.call = loads(request.call)
            self.is_preparing, memmaps.writable, has_mapped = False, READ_ONLY, n_loaded != memmaps.n_loaded
            if self.has_imported:
                self.settle()
            held = [function(*arguments, **keywords)]
            if frame.subtasks:
                frame.subtasks.join()
            elif self.may_pass_on(held[0]):
                del arguments, keywords
                frame.call = None
                take, size = chains.pass_on(held)
                self.passed[:] = [take]
                store.reuse_memory(size)
                return PASSED_ON
            return self.pack(dumps(held[0]), request)
        except BaseException as error:
            if not self.script_name or isinstance(error, ImportError) and not function and self.is_elsewhere():
                self.leave(f'its Python says: {error}')
            return self.pack_error(error, has_mapped)
        finally:
            pickling.load = pickling.view = frame.call = None  # files that stay open count as read by later calls
