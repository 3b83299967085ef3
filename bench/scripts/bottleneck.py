#!/usr/bin/env python3
"""Compare the default, peer-tune and self-tuning with a full sweep, on four hosts with default peers and a key.

    python3 bench/scripts/bottleneck.py BUILD [--repeats N] [--plot FILE] [server|link]...

server: examples/scan.c, whose tasks share a file server; four slots a host.
link:   nested loops with large inputs (bench/tune/shapes.c) over links of 100 Mbit/s; two slots a host.

Hosts are network namespaces. Times are medians of whole runs. Exit: 0; 1 a figure misses its target; 2 usage."""

import argparse
import contextlib
import itertools
import json
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, TypeVar

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

GAIN_MIN, TUNED_MAX, SELF_MAX, TRIAL_MAX, SELF_RUNS = 1.3, 1.05, 1.10, 1.25, 60
Key = TypeVar('Key')


class Cluster:
    """Runs commands on the first host, which has no peerd."""

    def __init__(self, host: Any, key: pathlib.Path, address: str) -> None:
        self.host, self.key, self.address = host, key, address

    def time(self, *command: object) -> float:
        began = time.monotonic()
        done = harness.run(*command, host=self.host, timeout_s=600)
        if done.returncode:
            sys.exit(f'{command}: {done.stderr}')
        return time.monotonic() - began


@contextlib.contextmanager
def four_hosts(build: pathlib.Path, scratch: pathlib.Path, slots: int, rate: str | None) -> Iterator[Cluster]:
    key = scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with harness.Lan() as lan:
        hosts = [lan.host() for _ in range(4)]
        for host in hosts if rate else []:
            harness.run('tc', *f'qdisc add dev eth0 root tbf rate {rate} burst 64k latency 50ms'.split(), host=host,
                        check=True)
        with harness.workers(build, scratch, hosts[1:], '--key', key, slots=slots) as peers:
            yield Cluster(hosts[0], key, peers[0].address)


def medians(keys: list[Key], measure: Callable[[Key], float], repeats: int) -> dict[Key, float]:
    """Measure the keys in turns, so that a drift of the machine affects all of them."""
    rounds = [{key: measure(key) for key in keys} for _ in range(repeats)]
    return {key: statistics.median(times[key] for times in rounds) for key in keys}


def plot(path: str, sweep: dict[int, float], default_s: float) -> None:
    points = ''.join(f'{number} {seconds}\n' for number, seconds in sweep.items())
    subprocess.run(['gnuplot'], check=True, text=True, input=f"""
        set terminal svg size 640,360 background 'white'
        set output '{path}'
        set xlabel 'branch number (remote subtasks; 4 more run locally)'
        set ylabel 'elapsed seconds'
        set yrange [0:*]
        set xtics 1
        set key bottom right
        plot '-' with linespoints pointtype 7 title 'scan', {default_s} dashtype 2 title 'default'
        {points}e""")


def server(options: argparse.Namespace, build: pathlib.Path, scratch: pathlib.Path) -> bool:
    with four_hosts(build, scratch, 4, None) as cluster:
        scan = (build / 'examples/scan', 240, cluster.host.address, '--px-slots', 4, '--px-key', cluster.key,
                '--px-join', cluster.address)
        tuned, own, swept = scratch / 'tuned.zpl', scratch / 'own.zpl', scratch / 'swept.zpl'
        tuning_s = cluster.time(build / 'tools/peer-tune', '--profile', tuned, '--', *scan)
        steps: list[float] = []
        phases = ['search']  # of each run, and of the next one
        while phases[-1] != 'watch' and len(steps) < SELF_RUNS:
            steps.append(cluster.time(*scan, '--px-profile', own, '--px-tune'))
            phases.append(json.loads((scratch / 'own.zpl.runs').read_text().splitlines()[0])['phase'])

        def with_number(number: int) -> float:
            swept.write_text(re.sub(r'number = \d+', f'number = {number}', tuned.read_text()))
            return cluster.time(*scan, '--px-profile', swept)

        sweep = medians(list(range(13)), with_number, options.repeats)
        found = medians(['none', str(tuned), str(own)], lambda path: cluster.time(*scan, '--px-profile', path),
                        options.repeats)
    default_s, tuned_s, own_s = found.values()
    best = min(sweep, key=lambda number: sweep[number])
    worst_step = max(seconds / min(steps[:at]) for at, seconds in enumerate(steps) if at and phases[at] == 'search')
    print('sweep:', ', '.join(f'{number}: {seconds:.2f}' for number, seconds in sweep.items()))
    print(f'default {default_s:.2f} s; best of the sweep ({best}) {sweep[best]:.2f} s')
    print(f'peer-tune {tuned_s:.2f} s: {default_s / tuned_s:.2f} times as fast as the default, '
          f'{tuned_s / sweep[best]:.2f} of the best; the search took {tuning_s:.0f} s')
    print(f'self-tuning {own_s:.2f} s: {own_s / sweep[best]:.2f} of the best; runs:',
          *(f'{seconds:.2f}' for seconds in steps), f'; the worst trial took {worst_step:.2f} of the best before it')
    if options.plot:
        plot(options.plot, sweep, default_s)
    return (default_s >= GAIN_MIN * tuned_s and tuned_s <= TUNED_MAX * sweep[best] and
            own_s <= SELF_MAX * sweep[best] and worst_step <= TRIAL_MAX)


def link(options: argparse.Namespace, build: pathlib.Path, scratch: pathlib.Path) -> bool:
    path = scratch / 'run.json'
    with four_hosts(build, scratch, 2, '100mbit') as cluster:
        def measure(numbers: tuple[int, ...]) -> float:
            words = [f'--branch-number=shapes.{name}={number}' for name, number in zip(('blocks', 'pieces'), numbers)]
            cluster.time(build / 'tools/peer-run', '--slots', 2, '--key', cluster.key, '--join', cluster.address,
                         '--no-profile', '--json', path, *words, build / 'bench/shapes.so', 'bulky', 24)
            return float(json.loads(path.read_text())['wall_s'])

        sweep = medians([(), *itertools.product((0, 2, 6), repeat=2)], measure, options.repeats)
    default_s = sweep.pop(())
    best = min(sweep, key=lambda numbers: sweep[numbers])
    print('sweep:', ', '.join(f'{numbers}: {seconds:.2f}' for numbers, seconds in sweep.items()))
    print(f'default {default_s:.2f} s; best of the sweep {best} {sweep[best]:.2f} s')
    return True


def main() -> int:
    cases = {'server': server, 'link': link}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--plot', help='SVG file for the sweep of the server')
    parser.add_argument('cases', nargs='*', default=list(cases))
    options = parser.parse_intermixed_args()
    if not set(options.cases) <= set(cases):
        parser.error('the cases are server and link')
    harness.enter_own_network()
    met = []
    for case in options.cases:
        with tempfile.TemporaryDirectory() as scratch:
            met.append(cases[case](options, options.build.resolve(), pathlib.Path(scratch)))
    return 0 if all(met) else 1


if __name__ == '__main__':
    sys.exit(main())
