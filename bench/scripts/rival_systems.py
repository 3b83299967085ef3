"""peerexec, Dask, Ray and TaskVine behind one interface, for rivals.py. Each has two slots on another host.

The client and the rivals' schedulers are on the first host. peerexec runs a default peerd with a key. Each rival runs
in its default configuration, which does not encrypt, and with its own encryption."""

from __future__ import annotations

import contextlib
import functools
import importlib
import os
import pathlib
import signal
import ssl
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple, Optional
from unittest import mock

from rival_isolation import isolate

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = str(ROOT / 'tests/lib'), str(ROOT / 'tools/python')
import harness  # noqa: E402
from peerexecutor import PeerExecutor, current_executor  # noqa: E402

VALUE_BYTES, DEPTH, RAY_DEPTH, GIVE_UP_S = 50_000_000, 9, 5, 60
NEAR = '10.9.0.40'
FILTER = 'tr a b <{} >{}.out'


class System(NamedTuple):
    submit: Callable[..., Any]
    get: Callable[[Any], Any]
    map: Callable[[Callable[[Any], Any], list[Any]], list[Any]]  # the system's batch interface; returns the results
    share: Callable[[Any], Any]
    tree: Optional[Callable[[int], int]] = None  # returns the number of its calls
    depth: int = DEPTH
    filter_files: Optional[Callable[[list[pathlib.Path]], object]] = None  # runs FILTER on each
    run_true: Optional[Callable[[int], object]] = None  # runs so many commands `true`


# ---- what the workers run ---------------------------------------------------------------------------------

def nothing(number: int) -> int:
    return number


def spin(duration_s: float) -> None:
    """Compute for so much CPU time, which the other processes of the machine cannot shorten."""
    end = time.thread_time() + duration_s
    while time.thread_time() < end:
        pass


def zeros(size: int) -> object:
    return __import__('numpy').zeros(size // 8)


def step(array: Any) -> object:
    return array + 1


def sample(array: Any) -> int:
    """Read from every 64 KiB, so that no system can leave a part behind. TaskVine gives the name of a shared file."""
    return int((__import__('numpy').load(array, mmap_mode='r') if isinstance(array, str) else array)[::8192].max())


def our_tree(depth: int) -> int:
    futures = [current_executor().submit(our_tree, depth - 1) for _ in range(2 * bool(depth))]
    return 1 + sum(future.result() for future in futures)


def dask_tree(depth: int) -> int:
    if not depth:
        return 1
    with importlib.import_module('distributed').worker_client() as client:
        return 1 + sum(client.gather([client.submit(dask_tree, depth - 1, pure=False) for _ in range(2)]))


def ray_tree(itself: Any, depth: int) -> int:
    futures = [itself.remote(itself, depth - 1) for _ in range(2 * bool(depth))]
    return 1 + sum(importlib.import_module('ray').get(futures))


# ---- the systems ------------------------------------------------------------------------------------------

@contextlib.contextmanager
def started(*command: object, host: Any = None) -> Iterator[None]:
    environment = {**os.environ, 'PATH': os.pathsep.join([os.path.dirname(sys.executable), os.environ['PATH']])}
    process = harness.start(*command, host=host, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        harness.signal_all([process.pid, *harness.descendants_of(process.pid)], signal.SIGKILL)
        process.wait()


def certify(scratch: pathlib.Path, far: Any) -> tuple[str, str]:
    """Return the files of a new key and of its self-signed certificate, which is valid for both hosts."""
    key, certificate = str(scratch / 'tls.key'), str(scratch / 'tls.pem')
    harness.run(*'openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=near'.split(), '-keyout', key,
                '-out', certificate, '-addext', f'subjectAltName=IP:{NEAR},IP:{far.address},IP:127.0.0.1,DNS:localhost',
                check=True)
    return key, certificate


@contextlib.contextmanager
def ours(build: pathlib.Path, scratch: pathlib.Path, far: Any) -> Iterator[System]:
    key, program = ('--key', str(scratch / 'key')), str(build / 'tools/peer-run')
    harness.run(build / 'tools/peerd', '--new-key', key[1])
    with harness.workers(build, scratch, [far], *key) as peers:
        options = *key, '--not-here', '--no-shared', '--join', peers[0].address

        def run(command: str, arguments: list[str], directory: pathlib.Path) -> None:
            subprocess.run([program, *options, '--', command, ':::', *arguments], cwd=directory, check=True)

        with PeerExecutor(*options, program=program) as executor:
            yield System(executor.submit, lambda future: future.result(), lambda *call: list(executor.map(*call)),
                         executor.share, lambda n: executor.submit(our_tree, n).result(),
                         filter_files=lambda paths: run(FILTER, [path.name for path in paths], paths[0].parent),
                         run_true=lambda n: run('true', list(map(str, range(n))), scratch))


@contextlib.contextmanager
def dask(_: pathlib.Path, scratch: pathlib.Path, far: Any, encrypts: bool = False) -> Iterator[System]:
    """With TLS 1.3, the client often loses the connection to its scheduler."""
    isolate()
    distributed, (key, certificate) = importlib.import_module('distributed'), certify(scratch, far)
    address = f'{"tls" if encrypts else "tcp"}://{NEAR}:8786'
    options = ['--no-dashboard'] + encrypts * ['--protocol', 'tls', '--tls-ca-file', certificate,
                                               '--tls-cert', certificate, '--tls-key', key]
    security = distributed.Security(tls_ca_file=certificate, tls_client_cert=certificate, tls_client_key=key,
                                    tls_max_version=ssl.TLSVersion.TLSv1_2,
                                    require_encryption=True) if encrypts else None
    with started(sys.executable, '-m', 'distributed.cli.dask_scheduler', '--host', NEAR, *options), \
            started(sys.executable, '-m', 'distributed.cli.dask_worker', address, '--host', far.address,
                    '--nworkers', 2, '--nthreads', 1, '--local-directory', scratch, *options, host=far), \
            distributed.Client(address, timeout=GIVE_UP_S, security=security) as client:
        def map_calls(function: Callable[[Any], Any], items: list[Any]) -> list[Any]:
            """Arrays go directly to the workers, as Dask advises. In the task graph, they take longer."""
            if hasattr(items[0], 'nbytes'):
                items = client.scatter(items, direct=True, hash=False)
            return client.gather(client.map(function, items, pure=False))

        client.wait_for_workers(2)
        yield System(lambda *call: client.submit(*call, pure=False), lambda future: future.result(), map_calls,
                     lambda value: client.scatter(value, broadcast=True, hash=False),
                     lambda n: client.submit(dask_tree, n, pure=False).result(GIVE_UP_S))


@contextlib.contextmanager
def ray(_: pathlib.Path, scratch: pathlib.Path, far: Any, encrypts: bool = False) -> Iterator[System]:
    """Ray starts a process for each call that waits, so its tree is smaller."""
    isolate()
    key, certificate = certify(scratch, far)
    os.environ.update(RAY_USE_TLS=str(int(encrypts)), RAY_TLS_SERVER_KEY=key, RAY_TLS_SERVER_CERT=certificate,
                      RAY_TLS_CA_CERT=certificate)
    os.environ['RAY_TMPDIR'] = str(scratch)
    module, address = importlib.import_module('ray'), f'{NEAR}:6379'
    start = pathlib.Path(sys.executable).with_name('ray'), 'start', '--block', '--disable-usage-stats'

    def connect() -> bool:
        with contextlib.suppress(ConnectionError):  # the head has not registered yet
            module.init(address, _node_ip_address=NEAR, logging_level='error', log_to_driver=False)
        return module.is_initialized()

    with contextlib.ExitStack() as nodes:
        nodes.enter_context(started(*start, '--head', '--node-ip-address', NEAR, '--num-cpus', 0,
                                    '--include-dashboard=false'))
        harness.wait_for(lambda: list(scratch.glob('ray/session_*/sockets/raylet')))
        harness.wait_for(connect)
        nodes.enter_context(started(*start, '--address', address, '--node-ip-address', far.address, '--num-cpus', 2,
                                    host=far))
        remote = {function: module.remote(function) for function in (nothing, spin, zeros, step, sample, ray_tree)}
        try:
            yield System(lambda function, *arguments: remote[function].remote(*arguments), module.get,
                         lambda function, items: module.get([remote[function].remote(item) for item in items]),
                         module.put,
                         lambda n: module.get(remote[ray_tree].remote(remote[ray_tree], n), timeout=GIVE_UP_S),
                         RAY_DEPTH)
        finally:
            module.shutdown()


@contextlib.contextmanager
def taskvine(_: pathlib.Path, scratch: pathlib.Path, far: Any, encrypts: bool = False) -> Iterator[System]:
    """Calls run in a library, which is its fastest way."""
    isolate()
    vine, numpy = importlib.import_module('ndcctools.taskvine'), importlib.import_module('numpy')
    os.chdir(scratch)
    make_manager = functools.partial(vine.Manager, ssl=certify(scratch, far) if encrypts else None)
    with mock.patch('ndcctools.taskvine.futures.Manager', make_manager):  # its executor has no such option
        executor = vine.FuturesExecutor(port=0, factory=False)
    manager = executor.manager
    assert manager.using_ssl == encrypts
    shared: dict[str, Any] = {}
    library = executor.create_library_from_functions('calls', nothing, zeros, step, sample, add_env=False,
                                                     hoisting_modules=[numpy])
    library.set_cores(2)
    library.set_function_slots(2)
    executor.install_library(library)
    installed = contextlib.ExitStack()
    installed.callback(manager.remove_library, 'calls')

    def submit(function: Callable[..., Any], argument: Any) -> Any:
        call = executor.future_funcall('calls', function.__name__, argument)
        if isinstance(argument, str):
            call.add_input(shared[argument], argument)
        return executor.submit(call)

    def share(value: Any) -> str:
        numpy.save(name := f'shared-{len(shared)}.npy', value)
        shared[name] = manager.declare_file(name)
        return name

    def get(future: Any) -> Any:
        return future.result(GIVE_UP_S)

    def run(tasks: Iterable[Any]) -> None:
        installed.close()  # the library holds both cores
        for task in tasks:
            task.set_cores(1)
            manager.submit(task)
        while not manager.empty():
            done = manager.wait(1)
            assert not done or done.successful()

    def filter_task(path: pathlib.Path) -> Any:
        task = vine.Task(FILTER.format('in', 'in'))
        task.add_input(manager.declare_file(str(path), cache=False), 'in')
        task.add_output(manager.declare_file(f'{path}.out', cache=False), 'in.out')
        return task

    with started(pathlib.Path(sys.executable).with_name('vine_worker'), '--cores', 2, '--workspace', scratch / 'worker',
                 *['--ssl'] * encrypts, NEAR, manager.port, host=far):
        yield System(submit, get, lambda function, items: list(map(get, [submit(function, item) for item in items])),
                     share, filter_files=lambda paths: run(map(filter_task, paths)),
                     run_true=lambda n: run(vine.Task(f'true {number}') for number in range(n)))
    manager.__exit__(None, None, None)  # which writes into the scratch directory
    os.chdir('/')


# The name, the module that it needs, and how it is started.
ALL: list[tuple[str, str, Callable[..., contextlib.AbstractContextManager[System]]]] = [
    ('peerexec', 'numpy', ours),
    ('Dask', 'distributed', dask), ('Dask+TLS', 'distributed', functools.partial(dask, encrypts=True)),
    ('Ray', 'ray', ray), ('Ray+TLS', 'ray', functools.partial(ray, encrypts=True)),
    ('TaskVine', 'ndcctools', taskvine), ('TaskVine+TLS', 'ndcctools', functools.partial(taskvine, encrypts=True))]
