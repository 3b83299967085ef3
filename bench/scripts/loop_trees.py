"""Run the workloads of bench/loop_trees.c for page_measure.py, on emulated hosts with default peerds and a key.

They are nested loops, and loops that read a part of a large process. They need 6 GB of memory."""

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

SHAPES = '80', '2x40', '4x4x5'  # the same items in one, two and three levels of loops
# workload: the rate of the submitter's link. These workloads compute, and their memory is expensive to send.
ADVERSE = {'random': None, 'stream': None, 'compute': '10mbit', 'nested': '10mbit'}


class Step(NamedTuple):
    seconds: float
    checksum: str
    received_mb: list[float]  # by each worker


class Cluster(contextlib.ExitStack):
    def __init__(self, given: argparse.Namespace, lan: Any) -> None:
        super().__init__()
        self.given = given
        self.scratch = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.lan = lan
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
        checksums = [step.checksum for step in steps]
        if self.checksums.setdefault(workload, checksums) != checksums:
            sys.exit(f'{workload}: the results of two runs differ')
        return steps

    def repeat(self, workload: str, n_steps: int) -> list[list[Step]]:
        return [self.run(workload, n_steps) for _ in range(self.given.repeats)]


def first_and_later(runs: list[list[Step]]) -> tuple[float, float]:
    return median(run[0].seconds for run in runs), median(step.seconds for run in runs for step in run[1:] or run)


def adverse_ratios(cluster: Cluster, workload: str, n_steps: int) -> list[list[float]]:
    """Return for each pair of runs the time of each step with a worker, divided by that without.

    The submitter and the worker have one slot and one CPU each."""
    far, cpus = cluster.lan.host(), sorted(os.sched_getaffinity(0))
    if len(cpus) < 2:
        sys.exit(f'{workload}: needs two CPUs')
    for host, cpu in zip((cluster.home, far), cpus):
        host.enter += ['taskset', '-c', str(cpu)]
    cluster.add(far, 1)
    limit_rate(cluster.home, ADVERSE[workload])
    sides: list[list[list[Step]]] = [[], []]
    for turn in range(2 * cluster.given.repeats):
        is_alone = turn % 4 in (1, 2)
        sides[is_alone].append(cluster.run(workload, n_steps, is_alone))
    # The speed of a shared machine drifts, so each run is compared with the one next to it.
    return [[ours.seconds / other.seconds for ours, other in zip(*pair)] for pair in zip(*sides)]
