"""PeerExecutor: the interface, and the script that its calls carry."""

import atexit
import contextlib
import functools
import os
import pickle
import resource
import subprocess
import sys
import threading
import time
import weakref
from concurrent.futures import Future
from typing import TYPE_CHECKING, Any, Callable, Iterable, Mapping, Optional, TypeVar, Union

from . import bundle, logs, memmaps, worker
from .base import BaseExecutor, is_chunk, name_of_function, unwrap
from .blobs import Blobs
from .callee import find_callee
from .calls import Call, outline
from .cluster import Logins, ask_peers, cluster_options, find_page, keeps_host_free, values_of
from .copies import Copies
from .definitions import Sharing
from .dispatcher import Dispatcher
from .hosts import Hosts
from .interpreter import read_umask
from .memo import Code, digest_call
from .paths import FUNCTION, PathFinder, encode, merge
from .pickles import Main, Pickled, dumps, dumps_call
from .programs import find_program
from .scheduler import Rules
from .settings import Options, check, explain_keywords
from .sources import AUTHKEY, Script, Sources, find_guarded, find_main
from .spool import LARGE, Shared, Spool, make_spool, remove
from .starts import list_imports
from .subtasks import current_executor
from .toplevel import append_logs
from .transport import OWN_NAME, START, Client, Runner
from .values import Handle, SpoolShelf
from .variables import Inherit, Variables, check_inherit
from .window import KINDS_MAX, kind_of
from .worker import MIB

if TYPE_CHECKING:
    from .display import Display

T = TypeVar('T')
FEW_MODULES = 32  # of the user: up to so many are checked for a reload even within a series of calls
SERIES_S = 0.001  # for each of these modules: how long a series of calls goes on without any other check
DASK_METHODS = {'gather': '[future.result() for future in futures]', 'scatter': 'share()', 'close': 'shutdown()'}

executors: set['PeerExecutor'] = set()  # those whose calls have not all ended


def shut_down_all() -> None:
    for executor in list(executors):
        executor.shutdown()


def abandon_all() -> None:
    shut_down_all()
    for executor in list(executors):
        executor.dispatcher.abandon()


def after_main_thread() -> None:
    """Finish pending calls before any atexit handler removes what they need, unless other threads may submit more."""
    if all(thread.daemon or thread is threading.current_thread() for thread in threading.enumerate()):
        shut_down_all()


atexit.register(abandon_all)
with contextlib.suppress(AttributeError, RuntimeError):  # the hook of concurrent.futures; refused once Python exits
    threading._register_atexit(after_main_thread)  # type: ignore[attr-defined]
os.register_at_fork(after_in_child=executors.clear)


def worker_environment(more: Mapping[str, str]) -> dict[str, str]:
    """All workers get one hash seed, as forked ones have: Dask, for example, partitions keys by their hash ()."""
    variables = {**os.environ, **more}
    if variables.get('PYTHONHASHSEED', '') in ('', 'random'):
        variables['PYTHONHASHSEED'] = str(int.from_bytes(os.urandom(3), 'big') + 1)
    return variables


def read_process_state() -> object:
    """Return what workers inherit through `peer-run`."""
    limits = [resource.getrlimit(which) for name, which in vars(resource).items() if name.startswith('RLIMIT_')]
    return dict(os.environ), limits, read_umask()


def find_version(python: Optional[str]) -> tuple[int, ...]:
    """Return the minor version of this program; empty = this host cannot run it."""
    if not python:
        return sys.version_info[:2]
    with contextlib.suppress(OSError, ValueError):
        return tuple(map(int, subprocess.run([python, '-c', 'import sys; print(*sys.version_info[:2])'], check=False,
                                             stdin=subprocess.DEVNULL, capture_output=True).stdout.split()))
    return ()


def name_script() -> str:
    """Return the script or module that Python runs; empty in a session or a notebook."""
    name, path = find_main()
    return name or os.path.basename(path)


class PeerExecutor(BaseExecutor):
    """An executor like `ProcessPoolExecutor`, whose workers run on all hosts of a cluster.

    Use it in a `with` or `async with` block, or call `shutdown()`. A notebook displays it with its hosts and progress.

    Args:
        options: Command-line options of `peer-run`, as in `PeerExecutor('--retries', '3')`. An integer in the first
            position is `max_workers`.
        max_workers: The maximum number of calls that run at once on all hosts together. By default, all slots are used.
        initializer: A function that each worker calls before its first call.
        initargs: The arguments of `initializer`.
        cluster: The name or path of a cluster file, or `'none'` to use only the local host.
        progress: Whether to show a progress bar on standard error.
        result_mib: A limit for the size of a result, in MiB. By default, only memory and disk space limit it.
        program: The name or path of the `peer-run` program.
        python: The interpreter of the workers. By default, it is the one that runs this process.
        environment: Variables that the workers get in addition to those of this process.
        import_main: Whether workers run the script. With `False`, the script needs no main guard, and its functions are
            serialised with `cloudpickle`.
        max_tasks_per_child: The number of calls after which a worker is replaced. By default, there is no limit.
        mp_context: Workers always start as with the `spawn` method of `multiprocessing`. A context with the method
            `spawn` or `forkserver` only changes the default of `inherit` to `False`.
        ssh: Logins on which to start a temporary cluster, as in `'alice@lab1,lab2'`, or a list of logins. `':'` is the
            local host.
        launcher: A command that replaces ssh, such as `'docker exec -i {}'`.
        priority: The priority among your own jobs, from -1000 to 1000. Hosts run jobs of higher priority first.
        job_name: The name that monitors show. By default, it is that of the script, or of the first function.
        exit_timeout: The seconds that an exiting worker gets for its threads and `atexit` handlers, or `None` for no
            limit.
        inherit: The global variables that workers get from this process, as `fork` would pass them on: a list of names
            such as `['table', 'config.scale']`, or `True` for all that the called functions use, and for settings such
            as the precision of `decimal`. By default, a warning names each of these that differs in the workers.
            `False` turns that warning off."""

    interface = 'PeerExecutor'       # as messages name this class,
    spellings: dict[str, str] = {}  # and its keywords

    @explain_keywords
    def __init__(self, *options: Union[str, int], max_workers: Optional[int] = None,
                 initializer: Optional[Callable[..., object]] = None, initargs: Iterable[Any] = (),
                 cluster: Union[str, 'os.PathLike[str]', None] = None, progress: bool = False,
                 result_mib: Optional[int] = None, program: str = 'peer-run', python: Optional[str] = None,
                 environment: Optional[Mapping[str, str]] = None, import_main: bool = True,
                 max_tasks_per_child: Optional[int] = None, mp_context: object = None,
                 ssh: Union[str, Iterable[str], None] = None, launcher: Optional[str] = None,
                 priority: Optional[int] = None, job_name: Optional[str] = None,
                 exit_timeout: Optional[float] = 10, inherit: Inherit = None) -> None:
        if worker.current and worker.current.is_loading:
            raise RuntimeError("each worker runs the script again: "
                               f"create the {self.interface} under if __name__ == '__main__':")
        if options and isinstance(options[0], int):
            max_workers, options = options[0], options[1:]
        if options and options[0] is None:  # as in ProcessPoolExecutor(None)
            options = options[1:]
        if options and not str(options[0]).startswith('-'):
            raise ValueError(f'{options[0]!r} is not an option of peer-run: name hosts with ssh=..., a cluster file '
                             'with cluster=..., or a number of workers with '
                             f'{self.spellings.get("max_workers", "max_workers")}=...')
        if max_workers is not None and max_workers < 1:
            raise ValueError('max_workers must be greater than 0')
        if not isinstance(max_tasks_per_child, (int, type(None))):
            raise TypeError('max_tasks_per_child must be an integer')
        if max_tasks_per_child is not None and max_tasks_per_child < 1:
            raise ValueError('max_tasks_per_child must be >= 1')
        if not (exit_timeout is None or isinstance(exit_timeout, (int, float)) and 0 < exit_timeout < 1e9):
            raise ValueError(f'exit_timeout must be a positive number of seconds, or None, not {exit_timeout!r}')
        if initializer is not None and not callable(initializer):
            raise TypeError('initializer must be a callable')
        inherit = check_inherit(inherit, mp_context)
        if not (found := find_program(program)):
            raise FileNotFoundError(f'{program} is not in PATH: install peerexec, or name it with program=...')
        if ssh is not None and cluster is not None or launcher and ssh is None:
            raise ValueError('ssh=... cannot be combined with cluster=..., and launcher=... needs ssh=...')
        for option, value in ('--priority', check({'priority': priority})['priority']), ('--job-name', job_name):
            options += () if value is None else (option, value)
        logins = None if ssh is None else Logins(found, ssh, launcher)
        self.release_hosts = weakref.finalize(self, logins.close if logins else lambda: None)
        self.release_hosts.atexit = False  # pending calls are awaited at exit; peer-up notices the exit itself
        options = *cluster_options(logins.cluster if logins else cluster), *options
        self.options, self.program = list(map(str, options)), program
        self.max_workers, self.result_max = max_workers, (result_mib or 0) * MIB
        self.spool = make_spool(any(option.startswith('--shared') for option in self.options))
        remove_spool = weakref.finalize(self, remove, self.spool, os.getpid())  # if this constructor fails
        bundle.write_for_workers(os.path.join(self.spool, OWN_NAME))
        self.files, self.main, self.sources = Spool(self.spool), find_main() if import_main else ('', ''), Sources()
        main_file = os.path.abspath(getattr(sys.modules['__main__'], '__file__', None) or '')
        self.main_file = main_file if os.path.isfile(main_file) else ''
        guarded = find_guarded(self.sources.files.get(main_file, b'')) if any(self.main) else None
        self.copies = Copies(self.files, self.wait_for_spool)
        reduce = functools.partial(memmaps.reduce_input, self.copies.preserve)
        self.inherited = Variables(inherit, guarded, self.send_variable, reduce)
        self.common_paths = b''  # that all calls may read
        self.finder, self.blobs = PathFinder(os.getcwd(), os.getcwd()), Blobs(SpoolShelf(self.files))
        self.names = Main(guarded, reduce, self.inherited.meet)
        self.sharing: Optional[Sharing] = Sharing(self.names, self.files, bool(initializer))
        self.function_names: dict[object, bytes] = {}  # by kind
        self.has_mapped = False
        self.initializer = [self.share((initializer, tuple(initargs)))] if initializer else []
        self.first_variables = self.sharing.pack(self.initializer[0].variables if initializer else {})[0]
        self.calls_max, self.worker_version, self.pid = max_tasks_per_child or 0, find_version(python), os.getpid()
        self.lock = threading.RLock()  # protects the script
        self.script: list[Shared[Any]] = []
        self.code: Code
        self.state: object = None      # of this process, when the script was made
        self.last_kind: object = None
        self.last_call: Callable[[], Optional[Call]] = lambda: None
        self.check_at = 0.0
        self.comparing_s = 0.0  # that the last call took to find that its large arguments were known
        sys.modules['__mp_main__'] = sys.modules['__main__']  # the workers' name for the script, as in multiprocessing
        self.limit = ['-j', str(max_workers)] if max_workers and max_workers < len(os.sched_getaffinity(0)) else []
        self.found, self.progress, self.cwd = os.path.abspath(found), progress, os.getcwd()
        flags: list[str] = [] if python else getattr(subprocess, '_args_from_interpreter_flags', list)()  # as -O
        self.python = [python or sys.executable, *flags, '-c', START]
        self.more_variables, self.own_state = dict(environment or {}), read_process_state()
        self.variables, self.workers_cwd = worker_environment(self.more_variables), self.cwd
        is_bound = keeps_host_free(self.options) or bool(values_of(self.options, '--need'))
        counts = progress or not {'--bar', '--eta', '--progress'}.isdisjoint(self.options)  # peer-run counts requests
        self.rules = Rules(max_workers, '--once' in self.options, is_bound, not counts, exit_timeout)
        self.dispatcher = Dispatcher(self.launch, self.end, self.files, Hosts(not max_tasks_per_child), self.rules,
                                     name_script())
        self.dispatcher.start()
        remove_spool.detach()
        executors.add(self)  # last, since the exit waits for the dispatcher's threads

    def launch(self, client: Client) -> Runner:
        variables = {**self.variables, 'PEEREXEC_PROGRAM': self.main_file}  # names its profile and measurements
        return Runner([self.found, *self.limit, *['--bar'] * self.progress, *self.options, '--server', '--packets',
                       '--spool', self.spool], self.python, self.cwd, variables, client)

    def expect(self, n_more: int) -> None:
        self.dispatcher.expect(n_more)

    def note_local_work(self, text: str) -> None:
        if self.rules.is_bound or self.runner.n_hosts > 1:
            self.dispatcher.scheduler.hosts.note(text)

    def wait_for_spool(self, size: int) -> None:
        if hasattr(self, 'dispatcher'):  # the arguments of the initializer come first
            self.dispatcher.wait_for_spool(size)

    def end(self) -> None:
        remove(self.spool, self.pid)
        self.copies.close()
        self.release_hosts()
        executors.discard(self)

    @property
    def runner(self) -> Runner:
        return self.dispatcher.lanes.runner

    def share(self, value: T) -> Shared[T]:
        """Broadcast a value, and return a handle that stands for it in the arguments of any number of calls.

        Each host receives the value once, in its present state. Functions get the value itself, and must not modify it.
        Its arrays are read-only."""
        pickled, variables = self.sharing.dumps_shared(value) if self.sharing else (dumps(value, self.names), {})
        if pickled.awaited:
            raise pickle.PicklingError('a shared object cannot contain futures: pass them as arguments of submit()')
        shared = self.files.share(pickled)
        shared.paths, shared.variables = self.finder.find(pickled, None, (value,), {}), variables
        if pickled.mapped:  # workers keep these files open
            self.add_common_paths(encode([one.file.path for one in pickled.mapped]))
            self.has_mapped = True
        return shared

    def add_common_paths(self, paths: bytes) -> None:
        self.common_paths = merge(self.common_paths, paths)

    def send_variable(self, pickled: Pickled, value: Any, needs_file: bool) -> Optional[Shared[Any]]:
        """Let all calls read the paths in a value that the workers inherit."""
        self.add_common_paths(self.finder.find(pickled, None, (value,), {}))
        self.has_mapped |= bool(pickled.mapped)
        return self.files.add(pickled) if needs_file else None

    if not TYPE_CHECKING:  # or else type checkers would accept any attribute
        def __getattr__(self, name: str) -> object:
            if name in DASK_METHODS:
                raise AttributeError(f"PeerExecutor has no {name}(), unlike Dask's Client: use {DASK_METHODS[name]}")
            return object.__getattribute__(self, name)

    def __reduce__(self) -> tuple[Callable[[], BaseExecutor], tuple[()]]:
        """As an argument, the executor stands for that of the running call."""
        return current_executor, ()

    def take_environment(self) -> None:
        """The workers of a ProcessPoolExecutor start with the first call, and inherit what was changed until then."""
        self.workers_cwd = os.getcwd()
        append_logs()
        self.finder = PathFinder(self.workers_cwd, self.cwd)
        if read_process_state() != self.own_state:
            self.variables = worker_environment(self.more_variables)
            self.dispatcher.restart()

    def find_script(self, kind: object) -> list[Shared[Any]]:
        """Look for new, reloaded and patched modules. Return the files of all calls."""
        with self.lock:
            last, now, n_modules = self.last_call(), time.monotonic(), len(self.sources.specs)
            is_series = kind == self.last_kind and now < self.check_at and last and not last.is_over
            is_new = (not is_series or n_modules <= FEW_MODULES) and self.sources.update()
            if not is_series:
                is_new |= self.sources.take_patches()
                self.last_kind, self.check_at = kind, now + SERIES_S * n_modules
            if not self.script:
                self.inherited.fix()
                self.take_environment()
            if self.sources.edited:
                self.inherited.forget(self.sources.edited)
                self.sources.edited = set()
            if self.inherited.unread or self.inherited.has_news:
                is_new |= self.inherited.update()
            has_managers = 'multiprocessing.managers' in sys.modules
            has_trees = current_executor.__name__ in self.inherited.reads.mentioned
            state = sys.path, logs.glance(), has_managers, has_trees, self.common_paths
            if is_new or state != self.state:
                self.state = None  # so an interrupt loses no news
                if has_managers and not os.path.exists(path := os.path.join(self.spool, AUTHKEY)):
                    with open(path, 'wb') as file:
                        file.write(sys.modules['multiprocessing'].current_process().authkey)
                script = Script(self.sources.files, self.sources.edits, [os.path.abspath(path) for path in sys.path],
                                sys.argv, '' if values_of(self.options, '--workdir', '--wd') else self.workers_cwd,
                                *self.main, self.spool, os.path.realpath('/proc/self'), sys.version_info[:2],
                                self.worker_version, self.result_max,
                                self.initializer[0].name if self.initializer else '',
                                bytes(self.first_variables.parts[0]), self.calls_max,
                                self.rules.exit_timeout, tuple(logs.find_loggers()),
                                {key: tuple(known) for key, known in self.inherited.expected.items()},
                                self.interface, has_trees, has_managers)
                self.code = Code((self.main, self.workers_cwd, self.worker_version, *self.inherited.digest()),
                                 dict(self.sources.files), list(sys.argv), self.more_variables, not name_script())
                first = self.files.add(dumps(tuple(script)))
                first.paths, first.by_value = self.common_paths, self.inherited.by_value
                self.script = [first, *(file for own in self.initializer for file in (own, *own.shared)),
                               *self.inherited.list_files(), *(file for file in self.first_variables.shared
                                                               if file.is_blob)]
                self.dispatcher.scheduler.has_mapped |= self.has_mapped
                self.state = list(sys.path), *state[1:]
            return self.script

    def name_of(self, fn: object, kind: object) -> bytes:
        if (name := self.function_names.get(kind)) is None:
            if len(self.function_names) > KINDS_MAX:
                self.function_names.clear()
            name = self.function_names[kind] = name_of_function(fn)[:100].replace('\0', '').encode(errors='replace')
        return name

    def submit_call(self, fn: Callable[..., T], args: tuple[Any, ...], kwargs: dict[str, Any],
                    options: Options, series: object = None) -> 'Future[T]':
        """The calls of one `series`, or of one map (), pickle their global variables only once."""
        if self not in executors and self.pid != os.getpid():
            raise RuntimeError(f'a forked process cannot use the {self.interface} of its parent: create a new one')
        self.dispatcher.refuse_if_shut()
        if isinstance(fn, FUNCTION) and fn.__name__ == 'batch_execute_tasks':  # from dask.config.set (pool=...)
            from . import dask_stores
            if future := dask_stores.store_here(self, fn, args[0]):
                return future
        whole, kind, series = (fn, args, kwargs), kind_of(fn), series or is_chunk(fn) and fn
        pickled, payload, variables = self.sharing.dumps_call(whole, options.memoize, series) if self.sharing else \
            (dumps_call(whole, self.names, options.memoize), b'', {})
        if pickled.awaited and any(other.owner is not self.dispatcher for other in pickled.awaited):
            raise pickle.PicklingError('a future of another executor cannot be an argument: pass its result() instead')
        files = self.find_script(kind)
        if not self.dispatcher.name:
            self.dispatcher.rename(name_of_function(fn))
        files = [*files, *dict.fromkeys(pickled.shared)] if pickled.shared else files
        call = Call(self.code, files, pickled.by_value, kind, options, is_chunk(fn))
        self.last_call, call.payload, call.variables = weakref.ref(call), payload, variables
        callee = find_callee(fn, args, kwargs)
        call.name = self.name_of(callee, kind if callee is fn else kind_of(callee))
        call.outline = outline(args[0][0] if call.is_wanted else (*args, *kwargs.values()))
        if call.is_wanted:
            call.n_items = len(args[0])
        call.paths = self.finder.find(pickled, fn, args, kwargs)
        if not options.timeout:  # which includes these imports
            call.modules = ' '.join(dict.fromkeys(pickled.modules + list_imports(unwrap(fn)))).encode(errors='replace')
        if pickled.awaited:
            call.arguments = [self.sharing.as_input(future) if self.sharing else future.as_input(self.names)
                              for future in pickled.awaited]
        if pickled.memmaps:  # recomputing a resident result would write to them again
            call.memmaps, call.is_local, call.is_wanted = pickled.memmaps, True, True
        if pickled.mapped or self.has_mapped:
            call.mapped = [*pickled.mapped, *(one for shared in pickled.shared for one in shared.mapped)]
            self.dispatcher.scheduler.has_mapped = True
            for file in pickled.shared:
                call.n_copied, file.weight = call.n_copied + file.weight, 0
        if options.memoize:
            definitions = self.sharing and self.sharing.find_definitions(pickled.awaited)
            keyed, call.has_definitions = (*whole, definitions) if definitions else whole, bool(definitions)
            call.digest = digest_call(dumps_call(keyed, self.names, True) if pickled.by_value else pickled, options)
        if pickled.size < SpoolShelf.least:
            call.pickle, self.comparing_s = b''.join(pickled.parts), 0
            return self.dispatcher.add(call, call.n_copied)
        began = time.monotonic()
        call.pickle, blobs = self.split(pickled)
        n_new = sum(blob.value.weight for blob in blobs)
        self.comparing_s = time.monotonic() - began if n_new < pickled.size / 8 else 0
        call.arguments, call.n_blobs = call.arguments + blobs, len(blobs)
        return self.dispatcher.add(call, n_new + call.n_copied)

    def split(self, pickled: Pickled) -> tuple[bytes, list[Handle]]:
        if pickled.size >= LARGE:
            self.dispatcher.wait_for_spool(pickled.size)
        with contextlib.suppress(OSError):
            return self.blobs.split(pickled)
        self.blobs.trim(0, 0)  # the disk may be full
        self.files.spares.trim(0)
        return self.blobs.split(pickled)

    @property
    def page(self) -> Optional[str]:
        """The URL of the dashboard, or `None` if no reachable `peerd` was started with `--http`."""
        return find_page(ask_peers(self.program, self.options))

    @property
    def _max_workers(self) -> int:
        """Dask reads this attribute of the standard executors, and keeps that many calls in flight."""
        if self.max_workers:
            return self.max_workers
        runner = self.runner
        runner.is_settled.wait()
        return max(runner.slots, 1)

    @functools.cached_property
    def display(self) -> 'Display':
        from .display import Display  # which workers need not load
        return Display(self.dispatcher, self.program, self.options)

    def _repr_html_(self) -> str:
        self.display.ask()
        return self.display.look().as_html()

    def _ipython_display_(self) -> None:
        self.display.show()

    async def __aenter__(self) -> 'PeerExecutor':
        return self

    async def __aexit__(self, *_: object) -> None:
        import asyncio  # which workers need not load
        await asyncio.get_running_loop().run_in_executor(None, self.shutdown)

    def __exit__(self, kind: object, *_: object) -> None:
        """After Ctrl-C, calls that wait do not keep the script from ending."""
        self.shutdown(cancel_futures=kind is KeyboardInterrupt)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Refuse further calls, and stop the workers after the pending calls have finished.

        Large results that are still on workers are fetched first, if their futures still exist. A result that another
        call has used is fetched later: when you read it, or after a minute.

        Args:
            wait: Whether to return only after the workers have stopped.
            cancel_futures: Whether to cancel the calls that have not started."""
        if self.pid == os.getpid():
            self.dispatcher.shutdown(wait, cancel_futures, spares_first=True)

    def terminate_workers(self) -> None:
        """Shut down, cancel all queued calls, and kill the running calls on all hosts. `kill_workers()` is an alias."""
        if self.pid == os.getpid():
            self.dispatcher.terminate()

    kill_workers = terminate_workers
