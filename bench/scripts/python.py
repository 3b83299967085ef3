"""PeerExecutor beside ProcessPoolExecutor and, if this Python has them, loky (of joblib) and Dask. It needs numpy.

    python.py BUILD_DIRECTORY [--repeats N]

On this host, all have a process for each processor, and times are medians of runs in turns. With faults, peerexec and
Dask have four hosts of one slot, which are network namespaces. After half of the calls one host is killed and one is
frozen. ProcessPoolExecutor has one such host, and no fault."""

import argparse
import concurrent.futures
import contextlib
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
from typing import Any

from rival_isolation import isolate

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = str(ROOT / 'tests/lib'), str(ROOT / 'tools/python')
import harness  # noqa: E402
from peerexecutor import PeerExecutor  # noqa: E402

N, N_ARRAYS, ARRAY_BYTES, N_SLOW, SLOW_S, GIVE_UP_S = 10_000, 100, 60_000_000, 64, 0.05, 30
HAS_DASK = importlib.util.find_spec('distributed') is not None
HAS_LOKY = importlib.util.find_spec('joblib') is not None


def square(number: int) -> int:
    return number * number


def squares(numbers: range) -> list[int]:
    return [number * number for number in numbers]


def last(array: Any, number: int) -> int:
    return int(array[-1]) + number


def slow(number: int) -> int:
    time.sleep(SLOW_S)
    return number


def single(executor: Any) -> None:
    assert [future.result() for future in [executor.submit(square, n) for n in range(N)]] == squares(range(N))


def chunked(executor: Any) -> None:
    if hasattr(executor, 'scatter'):  # Dask has no chunks of its own
        chunks = [range(n, n + 100) for n in range(0, N, 100)]
        found: list[int] = sum(executor.gather(executor.map(squares, chunks, pure=False)), [])
    else:
        found = list(executor.map(square, range(N), chunksize=100))
    assert found == squares(range(N))


def arrays(executor: Any, shares: bool = False) -> None:
    """Eight calls are on their way at a time, so that all fit into memory."""
    array = importlib.import_module('numpy').ones(ARRAY_BYTES // 8)
    if shares and hasattr(executor, 'share'):
        array = executor.share(array)
    elif shares and hasattr(executor, 'scatter'):
        array = executor.scatter(array, broadcast=True, hash=False)
    options = {'pure': False} if hasattr(executor, 'scatter') else {}
    futures: dict[int, Any] = {}
    for n in range(N_ARRAYS + 8):
        if n >= 8:
            assert futures.pop(n - 8).result() == n - 7
        if n < N_ARRAYS:
            futures[n] = executor.submit(last, array, n, **options)


@contextlib.contextmanager
def dask_here() -> Iterator[Any]:
    isolate()
    client = importlib.import_module('distributed').Client
    with client(n_workers=os.cpu_count(), threads_per_worker=1, dashboard_address=None, silence_logs=50) as opened:
        yield opened


def loky() -> Any:
    return importlib.import_module('joblib.externals.loky').ProcessPoolExecutor()


def on_this_host(program: str, repeats: int) -> None:
    makers: dict[str, Callable[[], Any]] = {'peerexec': lambda: PeerExecutor(cluster='none', program=program),
                                            'peerexec with max_workers': lambda: PeerExecutor(
                                                len(os.sched_getaffinity(0)), cluster='none', program=program),
                                            'ProcessPoolExecutor': concurrent.futures.ProcessPoolExecutor,
                                            **({'loky': loky} if HAS_LOKY else {}),
                                            **({'Dask': dask_here} if HAS_DASK else {})}
    cases: dict[str, Callable[[Any], None]] = {
        '10,000 single calls': single, '10,000 calls, 100 in a chunk': chunked, '100 calls with 60 MB each': arrays,
        '100 calls with the same 60 MB, shared': lambda executor: arrays(executor, True)}
    for what, case in cases.items():
        times: dict[str, list[float]] = {name: [] for name in makers}
        for name in [*makers] * repeats:
            with makers[name]() as executor:
                for future in [executor.submit(slow, -n) for n in range(8)]:  # all have started
                    future.result()
                began = time.monotonic()
                case(executor)
                times[name].append(time.monotonic() - began)
        print(f'{what:40}', *(f'{name} {statistics.median(own):.3f} s ' for name, own in times.items()), flush=True)


def with_faults(executor: Any, workers: list[int]) -> str:
    for future in [executor.submit(slow, -n) for n in range(40)]:
        future.result()
    began = time.monotonic()
    futures = [executor.submit(slow, n) for n in range(1, N_SLOW + 1)]
    found = [future.result() for future in futures[:N_SLOW // 2]]
    for pid, number in zip(workers, (signal.SIGKILL, signal.SIGSTOP)):
        harness.signal_all([pid, *harness.descendants_of(pid)], number)
    with contextlib.suppress(TimeoutError):
        for future in futures[N_SLOW // 2:]:
            found.append(future.result(max(0.1, began + GIVE_UP_S - time.monotonic())))
    took = time.monotonic() - began
    assert found == [*range(1, len(found) + 1)]
    for pid in workers[1:2]:
        harness.signal_all([pid, *harness.descendants_of(pid)], signal.SIGKILL)
    return f'{took:.2f} s' if len(found) == N_SLOW else f'not done after {GIVE_UP_S} s'


def dask_with_faults(hosts: list[Any]) -> str:
    isolate()
    distributed = importlib.import_module('distributed')
    with distributed.LocalCluster(n_workers=0, host='10.9.0.40', dashboard_address=None, silence_logs=50) as cluster, \
            distributed.Client(cluster) as client:
        workers = [harness.start(sys.executable, '-m', 'distributed.cli.dask_worker', cluster.scheduler_address,
                                 '--nthreads', 1, '--no-nanny', '--no-dashboard', host=host, stderr=subprocess.DEVNULL)
                   for host in hosts]
        try:
            client.wait_for_workers(len(hosts))
            return with_faults(client, [worker.pid for worker in workers])
        finally:
            for worker in workers:
                worker.kill()


def on_four_hosts(build: pathlib.Path, scratch: pathlib.Path) -> None:
    key, program = ('--key', str(scratch / 'key')), str(build / 'tools/peer-run')
    harness.run(build / 'tools/peerd', '--new-key', key[1])
    with harness.Lan() as lan:
        hosts = [lan.host() for _ in range(4)]
        harness.ip('addr add 10.9.0.40/24 dev lan')
        with harness.workers(build, scratch, hosts, *key, slots=1) as peers, \
                PeerExecutor(*key, '--not-here', '--no-shared', '--join', peers[0].address, program=program) as ours:
            found = {'peerexec': with_faults(ours, [peer.process.pid for peer in peers[2:]])}
        with concurrent.futures.ProcessPoolExecutor(1) as pool:
            found['ProcessPoolExecutor'] = with_faults(pool, [])
        if HAS_DASK:
            found['Dask'] = dask_with_faults(hosts)
    print(f'{"64 calls of 50 ms, two faults":40}', *(f'{name} {text} ' for name, text in found.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--repeats', type=int, default=1)
    options = parser.parse_args()
    harness.enter_own_network()
    harness.ip('link set lo up')
    on_this_host(str(options.build / 'tools/peer-run'), options.repeats)
    with tempfile.TemporaryDirectory() as directory:
        on_four_hosts(options.build, pathlib.Path(directory))


if __name__ == '__main__':
    main()
