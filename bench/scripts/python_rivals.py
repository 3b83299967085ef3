"""PeerExecutor beside Ray and Dask, as far as this Python has them, with two slots on another host. It needs numpy.

    python_rivals.py BUILD_DIRECTORY [--repeats N] [--only NAME]...

The hosts are network namespaces without a route out. The client, and the rivals' schedulers, are on the first one.
peerexec runs a default peerd with a key; the rivals do not encrypt. Each figure is the median time, and the megabytes
that crossed the link. Ray starts a process for each call that waits, so its tree is smaller."""

import argparse
import contextlib
import importlib
import importlib.util
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = str(ROOT / 'tests/lib'), str(ROOT / 'tools/python')
import harness  # noqa: E402
from peerexecutor import PeerExecutor, current_executor  # noqa: E402

N_EMPTY, N_CHAINED, VALUE_BYTES, DEPTH, RAY_DEPTH, GIVE_UP_S = 10_000, 50, 50_000_000, 9, 5, 60
NEAR = '10.9.0.40'


class System(NamedTuple):
    submit: Callable[..., Any]
    get: Callable[[Any], Any]
    tree: Callable[[int], int]  # returns the number of its calls
    depth: int = DEPTH


def nothing(number: int) -> int:
    return number


def zeros() -> Any:
    return importlib.import_module('numpy').zeros(VALUE_BYTES // 8)


def step(array: Any) -> Any:
    return array + 1


def last(array: Any) -> int:
    return int(array[-1])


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


def empty(system: System) -> None:
    assert list(map(system.get, [system.submit(nothing, n) for n in range(N_EMPTY)])) == list(range(N_EMPTY))


def chain(system: System) -> None:
    value = system.submit(zeros)
    for _ in range(N_CHAINED):
        value = system.submit(step, value)
    assert system.get(system.submit(last, value)) == N_CHAINED


def tree(system: System) -> None:
    assert system.tree(system.depth) == 2 ** (system.depth + 1) - 1


@contextlib.contextmanager
def started(*command: object, host: Any = None) -> Iterator[None]:
    process = harness.start(*command, host=host, env=os.environ, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        yield
    finally:
        harness.signal_all([process.pid, *harness.descendants_of(process.pid)], signal.SIGKILL)
        process.wait()


@contextlib.contextmanager
def ours(build: pathlib.Path, scratch: pathlib.Path, far: Any) -> Iterator[System]:
    key = '--key', str(scratch / 'key')
    harness.run(build / 'tools/peerd', '--new-key', key[1])
    with harness.workers(build, scratch, [far], *key) as peers, PeerExecutor(
            *key, '--not-here', '--join', peers[0].address, program=str(build / 'tools/peer-run')) as executor:
        yield System(executor.submit, lambda future: future.result(), lambda n: executor.submit(our_tree, n).result())


@contextlib.contextmanager
def dask(_: pathlib.Path, scratch: pathlib.Path, far: Any) -> Iterator[System]:
    address = f'tcp://{NEAR}:8786'
    with started(sys.executable, '-m', 'distributed.cli.dask_scheduler', '--host', NEAR, '--no-dashboard'), \
            started(sys.executable, '-m', 'distributed.cli.dask_worker', address, '--host', far.address,
                    '--nworkers', 2, '--nthreads', 1, '--no-dashboard', '--local-directory', scratch, host=far), \
            importlib.import_module('distributed').Client(address, timeout=GIVE_UP_S) as client:
        client.wait_for_workers(2)
        yield System(lambda *call: client.submit(*call, pure=False), lambda future: future.result(),
                     lambda n: client.submit(dask_tree, n, pure=False).result(GIVE_UP_S))


@contextlib.contextmanager
def ray(_: pathlib.Path, scratch: pathlib.Path, far: Any) -> Iterator[System]:
    """Without the bootstrap file, Ray would query the metadata services of clouds."""
    (scratch / 'ray_bootstrap_config.yaml').write_text('max_workers: 1\n')
    os.environ.update(HOME=str(scratch), RAY_USAGE_STATS_ENABLED='0', RAY_TMPDIR=str(scratch))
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
        remote = {function: module.remote(function) for function in (nothing, zeros, step, last, ray_tree)}
        try:
            yield System(lambda function, *arguments: remote[function].remote(*arguments), module.get,
                         lambda n: module.get(remote[ray_tree].remote(remote[ray_tree], n), timeout=GIVE_UP_S),
                         RAY_DEPTH)
        finally:
            module.shutdown()


def bytes_on_link() -> int:
    with open('/proc/net/dev') as lines:
        words = next(line for line in lines if line.split(':')[0].strip() == 'lan').split(':')[1].split()
    return int(words[0]) + int(words[8])


def measure(system: System, case: Callable[[System], None], repeats: int) -> str:
    times, before = [], bytes_on_link()
    for _ in range(repeats):
        began = time.monotonic()
        try:
            case(system)
        except TimeoutError:
            return f'over {GIVE_UP_S} s'
        times.append(time.monotonic() - began)
    return f'{statistics.median(times):.2f} s, {(bytes_on_link() - before) / repeats / 1e6:.1f} MB'


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--repeats', type=int, default=1)
    parser.add_argument('--only', action='append', choices=['peerexec', 'Dask', 'Ray'])
    options = parser.parse_args()
    harness.enter_own_network()
    with harness.Lan() as lan:
        far = lan.host()
        harness.ip(f'addr add {NEAR}/24 dev lan')
        for name, needs, opened in ('peerexec', 'numpy', ours), ('Dask', 'distributed', dask), ('Ray', 'ray', ray):
            if options.only and name not in options.only or not importlib.util.find_spec(needs):
                continue
            with tempfile.TemporaryDirectory() as scratch, opened(options.build, pathlib.Path(scratch), far) as system:
                for future in [system.submit(last, system.submit(zeros)) for _ in range(8)]:  # all have started
                    system.get(future)
                for what, case in [(f'{N_EMPTY:,} empty calls', empty),
                                   (f'a chain of {N_CHAINED} calls on 50 MB', chain),
                                   (f'a tree of {2 ** (system.depth + 1) - 1:,} calls', tree)]:
                    print(f'{name:10}{what:32}{measure(system, case, options.repeats)}', flush=True)


if __name__ == '__main__':
    main()
