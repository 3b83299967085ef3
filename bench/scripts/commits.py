#!/usr/bin/env python3
"""Compare the speed of remote commands that change files in two builds, such as this one and a release.

    python3 bench/scripts/commits.py BUILD OTHER_BUILD [--repeats N] [--only WORKLOAD]

Each build has a default peerd with a key and two slots on a second host. Runs of the two builds alternate, each with
new files in TMPDIR. The figures are medians of the elapsed time of peer-run. Needs root and FUSE."""

import argparse
import contextlib
import os
import pathlib
import shutil
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

# name: the number of input files, the bytes of each, and the command
WORKLOADS = {
    'gzip': (300, 10_000, 'gzip -9 {}'),
    'sed': (300, 10_000, 'sed -i s/a/b/ {}'),
    'append': (300, 10, 'echo {} >> list'),
    'rewrite': (300, 10_000, 'seq 3000 > {}'),
    'sort': (300, 10_000, 'sort -o {} {}'),
    'rewrite-large': (50, 5_000_000, 'sed -i s/a/b/ {}'),
    'new': (300, 10_000, 'cp {} {}.out'),
    'in-place': (300, 10_000, 'echo changed 1<> {}'),
    'filter': (50, 5_000_000, 'tr a b < {} > {}.out'),
    'split': (4, 1_000_000, 'split -a 3 -b 1000 {} {}.'),
    'large': (1, 10, 'dd if=/dev/zero of={}.out bs=1M count=200'),
}


def measure(workload: str, launcher: list[Any], user: dict[str, Any], work: pathlib.Path) -> float:
    n, size, command = WORKLOADS[workload]
    work.mkdir()
    for number in range(n):
        (work / str(number)).write_bytes(os.urandom(size))
    os.sync()
    began = time.monotonic()
    harness.run(*launcher, '--not-here', '--', command, ':::', *range(n), cwd=work, check=True, **user)
    elapsed_s = time.monotonic() - began
    shutil.rmtree(work)
    return elapsed_s


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('builds', type=lambda path: pathlib.Path(path).resolve(), nargs=2, metavar='BUILD')
    parser.add_argument('--repeats', type=int, default=7)
    parser.add_argument('--only', action='append', choices=WORKLOADS)
    given = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan, contextlib.ExitStack() as stack:
        scratch, launchers = pathlib.Path(directory), []
        user = harness.user_at(lan.host(), scratch / 'home')
        for i, build in enumerate(given.builds):
            key, host = scratch / f'key{i}', harness.Masked(lan.host(), scratch / 'home')
            harness.run(build / 'tools/peerd', '--new-key', key)
            peer = stack.enter_context(harness.Peerd(
                build, scratch, f'far{i}', '--key', key, '--listen', f'tcp://{host.address}:*', host=host, slots=2,
                modules=(), env=harness.without_programs(scratch)))
            launchers.append([build / 'tools/peer-run', '--key', key, '--join', peer.address])
        for workload in given.only or WORKLOADS:
            times: list[list[float]] = [[], []]
            for turn in range(2 * given.repeats):
                i = (turn + 1) // 2 % 2
                times[i].append(measure(workload, launchers[i], user, scratch / 'home/work'))
            medians = [statistics.median(own) for own in times]
            cells = [f'{median:.2f} s ({min(own):.2f}-{max(own):.2f})' for median, own in zip(medians, times)]
            print(f'{workload:13}', *cells, f'ratio {medians[0] / medians[1]:.2f}', sep='   ', flush=True)


main()
