#!/usr/bin/env python3
"""Measure parallel loops: beside OpenMP on one host, and with a default peerd on a second host.

    python3 bench/scripts/snapshots.py BUILD [--repeats N] [--only local|slot|changes|slowdown]

The workloads are in bench/snapshots.cpp. The two sides of a row run alternately, and must print the same result. The
figures are medians of elapsed times, without a first loop that warms up. Needs root and 3 GB of memory."""

import argparse
import contextlib
import pathlib
import re
import statistics
import sys
import tempfile
from collections.abc import Iterator
from typing import Any, Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

ALONE = '--px-cluster', 'none'
# name: OpenMP's best schedule, and the workload with its size and number of loops
LOCAL = {
    'Mandelbrot, 1 uneven loop': ('dynamic', 'mandelbrot', 1000, 1),
    'stencil, 200 loops of 2,000 rows': ('static', 'stencil', 2000, 200),
    'stencil, 20,000 loops of 300 rows': ('static', 'stencil', 300, 20000),
    'reduction, 100 loops of 4 million items': ('static', 'reduction', 4_000_000, 100),
}
# name: the rate of the worker's link, and the workload
SLOWDOWN = {
    'Mandelbrot, unlimited link': (None, 'mandelbrot', 1500, 1),
    'Mandelbrot, 10 Mbit/s': ('10mbit', 'mandelbrot', 1500, 1),
    'table of 200 MB, 100 Mbit/s': ('100mbit', 'table', 200, 1),
    'table of 1,000 MB, 1 Gbit/s': ('1gbit', 'table', 1000, 1),
}

Run = Callable[..., Any]


def alternate(name: str, repeats: int, run: Run, ours: tuple[Any, ...], other: tuple[Any, ...]) -> list[list[float]]:
    """Return the times of both sides."""
    times: list[list[float]] = [[], []]
    results = set()
    for turn in range(2 * repeats):
        side = (turn + 1) // 2 % 2
        seconds, result = run(*(ours, other)[side]).stdout.split()
        times[side].append(float(seconds))
        results.add(result)
    if len(results) != 1:
        sys.exit(f'{name}: the results differ: {results}')
    return times


def compare(name: str, repeats: int, run: Run, ours: tuple[Any, ...], other: tuple[Any, ...]) -> None:
    times = alternate(name, repeats, run, ours, other)
    medians = [statistics.median(own) for own in times]
    cells = [f'{median:.3f} s ({min(own):.3f}-{max(own):.3f})' for median, own in zip(medians, times)]
    print(f'{name:40}', *cells, f'ratio {medians[0] / medians[1]:.2f}', sep='   ', flush=True)


def measure(part: str, repeats: int, run: Run, join: tuple[Any, ...], limit: Callable[[Any], None]) -> None:
    if part == 'local':
        print('px::parallel_for, and OpenMP')
        for name, (schedule, *workload) in LOCAL.items():
            compare(name, repeats, run, ('px', *workload, *ALONE), (schedule, *workload, *ALONE))
    elif part == 'slot':
        print('one remote slot, and one local slot')
        for workload in (['mandelbrot', 1000, 1], ['table', 200, 1]):
            compare(str(workload[0]), repeats, run, ('px', *workload, *join, '--px-not-here'),
                    ('px', *workload, *ALONE, '--px-slots', 1))
    elif part == 'changes':
        sent = re.findall(r'sent (\d+)', run('px', 'table', 1000, 1, *join, '--px-not-here').stderr)[0]
        print(f'second loop over 1,000 MB of which 1 MB has changed: {int(sent) / 1e6:.2f} MB sent')
    else:
        print('one local slot with a worker, and without')
        for name, (rate, *workload) in SLOWDOWN.items():
            limit(rate)
            compare(name, repeats, run, ('px', *workload, *join, '--px-slots', 1),
                    ('px', *workload, *ALONE, '--px-slots', 1))


def limit_rate(host: Any, rate: Any) -> None:
    if rate:
        harness.run('tc', 'qdisc', 'replace', 'dev', 'eth0', 'root', 'tbf', 'rate', rate, 'burst', '256kb',
                    'latency', '50ms', host=host, check=True)


def start_worker(build: pathlib.Path, scratch: pathlib.Path, host: Any, slots: int, *options: Any) -> Any:
    """Start a peerd that has the file `key` of the scratch directory, and cannot see the directory `home`."""
    return harness.Peerd(build, scratch, f'far{host.number}', '--key', scratch / 'key', '--listen',
                         f'tcp://{host.address}:*', *options, host=harness.Masked(host, scratch / 'home'),
                         slots=slots, modules=(), env=harness.without_programs(scratch))


@contextlib.contextmanager
def two_hosts(build: pathlib.Path, scratch: pathlib.Path, lan: Any) -> Iterator[tuple[Run, tuple[Any, ...], Any]]:
    """Yield a function that runs a workload, the options that join the worker, and a function that limits its link."""
    near, far = lan.host(), lan.host()
    user, key = harness.user_at(near, scratch / 'home'), scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)

    def run(*words: Any) -> Any:
        return harness.run(build / 'bench/snapshots', *words, check=True, timeout_s=300, **user)

    with start_worker(build, scratch, far, 1) as peer:
        yield run, ('--px-key', key, '--px-join', peer.address), lambda rate: limit_rate(near, rate)


def main() -> None:
    parts = ['local', 'slot', 'changes', 'slowdown']
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve(), metavar='BUILD')
    parser.add_argument('--repeats', type=int, default=7)
    parser.add_argument('--only', action='append', choices=parts)
    given = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan, \
            two_hosts(given.build, pathlib.Path(directory), lan) as cluster:
        for part in given.only or parts:
            measure(part, given.repeats, *cluster)


if __name__ == '__main__':
    main()
