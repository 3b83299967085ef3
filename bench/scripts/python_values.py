"""Large values and task trees of the Python executor. The hosts are network namespaces.

    python_values.py BUILD_DIRECTORY [search] [huge] [tiny] [rows] [many] [tree] [--slots N] [--sleep SECONDS]

search  GridSearchCV on a DataFrame of 100 MB, on two hosts: the copies that each receives. It needs scikit-learn
huge    an argument and a result of 3 GB, on this host and on another, beside ProcessPoolExecutor. It needs numpy
tiny    5,000 tiny joblib calls on one array of 200 MB, beside loky, including the start of the workers
rows    the peak memory of each host while calls read single rows of a sparse memmap of 20 GB
many    one call with 10,000 results of 1 MiB under a limit of 1,024 open files. It needs 25 GB of disk space
tree    the mean number of busy slots for a flat map and for two trees, whose leaves sleep"""

import argparse
import concurrent.futures
import contextlib
import importlib
import os
import pathlib
import pickle
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:1] = str(ROOT / 'tests/lib'), str(ROOT / 'tools/python')  # bottleneck.py here would confuse pandas
from peerexecutor import PeerExecutor, current_executor  # noqa: E402

N_HOSTS, LEAVES_EACH = 4, 8  # for the trees; leaves for each slot


@contextlib.contextmanager
def cluster(build: pathlib.Path, n_hosts: int, slots: int) -> Iterator[tuple[list[str], list[Any]]]:
    """Yield the options of an executor that uses only these hosts, and their peers."""
    harness = importlib.import_module('harness')  # workers run this script, and do not need it
    with tempfile.TemporaryDirectory() as directory, harness.own_network(), harness.Lan() as lan:
        key, hosts = ['--key', f'{directory}/key'], [lan.host() for _ in range(n_hosts)]
        harness.run(build / 'tools/peerd', '--new-key', key[1])
        harness.ip('link set lo up')
        harness.ip('addr add 10.9.0.40/24 dev lan')
        with harness.workers(build, pathlib.Path(directory), hosts, *key, slots=slots) as peers:
            yield [*key, '--not-here', '--no-shared', '--join', peers[0].address], peers


def received(peer: Any) -> int:
    lines = pathlib.Path(f'/proc/{peer.process.pid}/net/dev').read_text().replace(':', ' ').splitlines()[2:]
    return sum(int(line.split()[1]) for line in lines if line.split()[0] != 'lo')


def search(options: argparse.Namespace) -> None:
    numpy, pandas, joblib, linear, selection = map(importlib.import_module, (
        'numpy', 'pandas', 'joblib', 'sklearn.linear_model', 'sklearn.model_selection'))
    table = pandas.DataFrame(numpy.random.default_rng(1).random((125_000, 100)))
    target = table.sum(axis=1)
    grid = selection.GridSearchCV(linear.Ridge(), {'alpha': [10.0 ** n for n in range(-2, 4)]}, n_jobs=2, refit=False)
    began = time.monotonic()
    wanted = grid.fit(table, target).cv_results_['mean_test_score']
    loky_s = time.monotonic() - began
    with cluster(options.build, 2, 1) as (words, peers), joblib.parallel_backend('peerexec', options=words):
        began = time.monotonic()
        assert numpy.allclose(grid.fit(table, target).cv_results_['mean_test_score'], wanted, rtol=1e-12)
        print(f'GridSearchCV, 30 fits: {time.monotonic() - began:.1f} s, loky {loky_s:.1f} s; copies for each host:',
              *(f'{received(peer) / table.values.nbytes:.2f}' for peer in peers))


def increment(array: Any) -> Any:
    array += 1
    return array


def huge(options: argparse.Namespace) -> None:
    array = importlib.import_module('numpy').arange(3_000_000_000 // 8)

    def measure(name: str, executor: concurrent.futures.Executor) -> None:
        with executor:
            executor.submit(os.getpid).result()
            began = time.monotonic()
            result = executor.submit(increment, array).result()
            print(f'3 GB in and out, {name}: {time.monotonic() - began:.1f} s', flush=True)
        assert result.sum() == array.sum() + len(array)

    measure('this host', PeerExecutor(1, cluster='none'))
    with cluster(options.build, 1, 1) as (words, _):
        measure('another host', PeerExecutor(*words))
    measure('ProcessPoolExecutor', concurrent.futures.ProcessPoolExecutor(1))


TINY = """import sys, time, joblib, numpy, peerexecutor
table = numpy.arange(25_000_000, dtype='f8')
began = time.monotonic()
with joblib.parallel_backend(sys.argv[1], **({} if sys.argv[1] == 'loky' else {'cluster': 'none'})):
    found = joblib.Parallel(-1)(joblib.delayed(numpy.take)(table, at) for at in range(5000))
assert found == list(range(5000))
print(time.monotonic() - began)"""


def tiny(_: argparse.Namespace) -> None:
    seconds: dict[str, list[float]] = {'peerexec': [], 'loky': []}
    for backend in [*seconds] * 7:
        seconds[backend].append(float(subprocess.check_output(
            [sys.executable, '-c', TINY, backend], env={**os.environ, 'PYTHONPATH': str(ROOT / 'tools/python')})))
    ours, loky = (statistics.median(each) for each in seconds.values())
    print(f'5,000 calls on 200 MB: {ours:.2f} s, loky {loky:.2f} s, ratio {ours / loky:.2f}; medians of 7 runs')


def sum_row(table: Any, row: int) -> int:
    return int(table[row].sum())


def peak_mb(pid: int) -> int:
    """Return the sum of the peaks of a process and its descendants."""
    pids = [pid, *importlib.import_module('harness').descendants_of(pid)]
    return sum(int(line.split()[1]) for one in pids for line in pathlib.Path(f'/proc/{one}/status').open()
               if line.startswith('VmHWM')) >> 10


def rows(options: argparse.Namespace) -> None:
    numpy, chosen = importlib.import_module('numpy'), range(0, 200_000, 200)
    with tempfile.TemporaryDirectory() as directory, cluster(options.build, 2, 2) as (words, peers):
        numpy.lib.format.open_memmap(f'{directory}/table.npy', 'w+', 'u1', (200_000, 100_000))[chosen, 0] = 1
        table, began = numpy.load(f'{directory}/table.npy', mmap_mode='r'), time.monotonic()
        with PeerExecutor(*words) as executor:
            assert sum(executor.map(sum_row, [table] * len(chosen), chosen)) == len(chosen)
            print(f'{len(chosen)} rows of 20 GB: {time.monotonic() - began:.1f} s; peak MB of all processes of each '
                  'host:', *(peak_mb(peer.process.pid) for peer in peers), '; MB received:',
                  *(received(peer) >> 20 for peer in peers))


def tile(number: int) -> pickle.PickleBuffer:
    return pickle.PickleBuffer(bytearray([number % 251]) * (1 << 20))


def combine(tiles: list[Any]) -> int:
    return sum(one[-1] for one in tiles)


def many(options: argparse.Namespace) -> None:
    """The hard limit stays low for the rest of this process."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))

    def measure(name: str, executor: PeerExecutor) -> None:
        with executor:
            began = time.monotonic()
            total = executor.submit(combine, [executor.submit(tile, number) for number in range(10_000)]).result()
            assert total == sum(number % 251 for number in range(10_000))
            print(f'10,000 values in one call, {name}: {time.monotonic() - began:.1f} s', flush=True)

    measure('this host', PeerExecutor(cluster='none'))
    with cluster(options.build, 1, 2) as (words, _):
        measure('another host', PeerExecutor(*words))


def leaves(n: int, width: int, seconds: float) -> int:
    if n == 1:
        time.sleep(seconds)
        return 1
    sizes = [size for index in range(width) if (size := (n + index) // width)]
    return sum(part.result() for part in [current_executor().submit(leaves, size, width, seconds) for size in sizes])


def tree(options: argparse.Namespace) -> None:
    n, seconds = options.slots * LEAVES_EACH, options.sleep
    with cluster(options.build, N_HOSTS, options.slots // N_HOSTS) as (words, _), PeerExecutor(*words) as executor:
        def flat() -> int:
            return sum(executor.map(leaves, [1] * n, [0] * n, [seconds] * n))

        def busy(work: Callable[[], int]) -> float:
            began = time.monotonic()
            assert work() == n
            return n * seconds / (time.monotonic() - began)

        for _ in range(2):  # all workers start
            busy(flat)
        of_flat = busy(flat)
        print(f'{n} leaves of {seconds} s on {options.slots} slots: a flat map keeps {of_flat:.0f} busy', flush=True)
        for width in 2, 16:
            found = busy(lambda width=width: executor.submit(leaves, n, width, seconds).result())  # type: ignore[misc]
            print(f'a tree with {width} subtasks for each call: {found:.0f}, {found / of_flat:.2f} of that', flush=True)


def main() -> None:
    cases = {case.__name__: case for case in (search, huge, tiny, rows, tree, many)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('cases', nargs='*', type=cases.__getitem__)
    parser.add_argument('--slots', type=int, default=256)
    parser.add_argument('--sleep', type=float, default=1)
    options = parser.parse_args()
    os.environ['PATH'] = f'{options.build}/tools:{os.environ["PATH"]}'
    for case in options.cases or cases.values():
        case(options)


if __name__ == '__main__':
    main()
