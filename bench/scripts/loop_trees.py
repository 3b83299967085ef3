#!/usr/bin/env python3
"""Measure nested loops, and loops that read a part of a large process, on emulated hosts with default peerds and a key.

    python3 bench/scripts/loop_trees.py BUILD [--repeats N] [--steps N] [--only PART]...

The workloads are in bench/loop_trees.c. All parts but the adverse ones (random, stream and link) have 80 items that
sleep for 50 ms, on 1 local and 3 x 5 remote slots. The adverse parts compute, on one local and one remote slot with a
CPU each. Each run prints the elapsed time of its steps, and summaries are medians. Needs root and 6 GB of memory."""

import argparse
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from statistics import median
from typing import Any, NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402
from snapshots import ALONE, limit_rate, start_worker  # noqa: E402

SERIAL_S, IDEAL_S, PHASE_S = 4.0, 0.25, 0.5
SLEEPING = ['nests', 'phases', 'slices', 'scattered', 'whole', 'stencil']
# part: the rate of the submitter's link, and the workloads
ADVERSE = {'random': (None, ['random']), 'stream': (None, ['stream']), 'link': ('10mbit', ['compute', 'nested'])}


class Step(NamedTuple):
    seconds: float
    checksum: str
    received_mb: list[float]  # by each worker


class Cluster(contextlib.ExitStack):
    def __init__(self, given: argparse.Namespace, lan: Any = None) -> None:
        super().__init__()
        self.given = given
        self.scratch = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.lan = lan or self.enter_context(harness.Lan())
        self.home = self.lan.host()
        self.user = harness.user_at(self.home, self.scratch / 'home')
        self.workers: list[Any] = []
        self.checksums: dict[str, list[str]] = {}
        harness.run(given.build / 'tools/peerd', '--new-key', self.scratch / 'key', check=True)

    def add(self, host: Any, slots: int) -> None:
        join = ['--join', self.workers[0].address] if self.workers else []
        self.workers.append(self.enter_context(start_worker(self.given.build, self.scratch, host, slots, *join)))

    def received_mb(self) -> list[float]:
        tables = [pathlib.Path(f'/proc/{worker.process.pid}/net/dev').read_text() for worker in self.workers]
        return [int(re.findall(r'eth0: *(\d+)', table)[0]) / 1e6 for table in tables]

    def run(self, workload: str, n_steps: int, is_alone: bool = False) -> list[Step]:
        options = ALONE if is_alone else ('--px-key', self.scratch / 'key', '--px-join', self.workers[0].address)
        steps, before = [], self.received_mb()
        with harness.start(self.given.build / 'bench/loop-trees', workload, '--px-slots', 1, *options,
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, **self.user) as program:
            for _ in range(self.given.steps or n_steps):
                print(file=program.stdin, flush=True)
                seconds, checksum = program.stdout.readline().split() or sys.exit(f'{workload}: the program failed')
                after = self.received_mb()
                steps.append(Step(float(seconds), checksum, [new - old for new, old in zip(after, before)]))
                before = after
        print(f'  {workload + ", alone" * is_alone:16}', *(f'{step.seconds:.3f}' for step in steps), 's', flush=True)
        checksums = [step.checksum for step in steps]
        if self.checksums.setdefault(workload, checksums) != checksums:
            sys.exit(f'{workload}: the results of two runs differ')
        return steps

    def repeat(self, workload: str, n_steps: int) -> list[list[Step]]:
        return [self.run(workload, n_steps) for _ in range(self.given.repeats)]


def first_and_later(runs: list[list[Step]]) -> tuple[float, float]:
    return median(run[0].seconds for run in runs), median(step.seconds for run in runs for step in run[1:] or run)


def measure_nests(cluster: Cluster) -> None:
    flat = first_and_later(cluster.repeat('80', 5))
    print(f'80: first call {flat[0]:.3f} s, later calls {flat[1]:.3f} s (ideal {IDEAL_S} s)')
    for shape in '2x40', '4x4x5':
        first, later = first_and_later(cluster.repeat(shape, 5))
        if cluster.checksums[shape] != cluster.checksums['80']:
            sys.exit(f'{shape}: the result differs from that of the flat loop')
        print(f'{shape}: first call {first:.3f} s, later calls {later:.3f} s: {first / flat[0]:.2f} and '
              f'{later / flat[1]:.2f} times the flat loop (target: at most 1.3)')


def measure_phases(cluster: Cluster) -> None:
    first, later = first_and_later(cluster.repeat('phases', 5))
    print(f'4 x (a serial phase of {PHASE_S} s, and 20 items): first call {first:.3f} s, later calls {later:.3f} s '
          f'(ideal {PHASE_S + IDEAL_S} s, or over {4 * PHASE_S} s if the phases do not overlap)')


def measure_memory(cluster: Cluster, part: str) -> None:
    runs = cluster.repeat(part, 20 if part == 'whole' else 10)
    by_host = [sizes for run in runs for sizes in zip(*(step.received_mb for step in run))]
    for number, sizes in enumerate(by_host):
        print(f'  run {number // len(cluster.workers)}, host {number % len(cluster.workers)}   ',
              *(f'{size:5.1f}' for size in sizes), 'MB')
    first, later = first_and_later(runs)
    print(f'{part}: first step {first:.3f} s (serial {SERIAL_S} s), later steps {later:.3f} s')
    if part == 'stencil':
        print(f'{part}: in a step, a host receives {median(size for sizes in by_host for size in sizes):.1f} MB, '
              f'and at most {max(map(max, by_host)):.1f} MB (target: at most 32 MB)')
    elif part == 'whole':
        reading = first_and_later([cluster.run('reading', 5, is_alone=True)])[1]
        print(f'{part}: a host receives at most {max(map(sum, by_host)):.0f} MB of 1,000 MB')
        middle = len(runs[0]) // 2
        for name, steps in ('first half, in which the table arrives', slice(middle)), ('rest', slice(middle, None)):
            seconds = median(step.seconds for run in runs for step in run[steps] or run)
            print(f'{part}, {name}: a step takes {seconds:.3f} s, {(seconds - IDEAL_S) / reading:.2f} readings of '
                  f'{reading:.3f} s over the ideal (target: at most 1.5 once the table has arrived)')
    else:
        print(f'{part}: a later step exceeds the ideal by {later - IDEAL_S:.3f} s (target: at most 0.1 s)')


def measure_sleeping(cluster: Cluster, part: str) -> None:
    for _ in range(3):
        cluster.add(cluster.lan.host(), 5)
    if part == 'nests':
        measure_nests(cluster)
    elif part == 'phases':
        measure_phases(cluster)
    else:
        measure_memory(cluster, part)


def measure_adverse(cluster: Cluster, part: str) -> None:
    rate, workloads = ADVERSE[part]
    far, cpus = cluster.lan.host(), sorted(os.sched_getaffinity(0))
    if len(cpus) < 2:
        sys.exit(f'{part}: needs two CPUs')
    for host, cpu in zip((cluster.home, far), cpus):
        host.enter += ['taskset', '-c', str(cpu)]
    cluster.add(far, 1)
    limit_rate(cluster.home, rate)
    for workload in workloads:
        sides: list[list[list[Step]]] = [[], []]
        for turn in range(2 * cluster.given.repeats):
            is_alone = turn % 4 in (1, 2)
            sides[is_alone].append(cluster.run(workload, 4, is_alone))
        # The speed of a shared machine drifts, so each run is compared with the one next to it.
        ratios = [[ours.seconds / other.seconds for ours, other in zip(*pair)] for pair in zip(*sides)]
        print(f'{workload}, {rate or "unlimited"} link: with a worker, the steps take',
              *(f'{median(of_step):.2f}' for of_step in zip(*ratios)), 'times as long (target: at most 1.1)')


def main() -> None:
    parts = [*SLEEPING, *ADVERSE]
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve(), metavar='BUILD')
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--steps', type=int, help='loops in each run (default: 4 to 20, depending on the part)')
    parser.add_argument('--only', action='append', choices=parts)
    given = parser.parse_args()
    harness.enter_own_network()
    for part in given.only or parts:
        with Cluster(given) as cluster:
            (measure_adverse if part in ADVERSE else measure_sleeping)(cluster, part)


if __name__ == '__main__':
    main()
