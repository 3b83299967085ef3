#!/usr/bin/env python3
"""Measure small writes and large directories in a virtual root, beside the same commands in place.

    python3 bench/scripts/many_files.py BUILD [--repeats N] [--scale SHARE] [--case NAME]...

The remote host has a default peerd with a key and two slots. Each directory case runs with 2,000 and with 20,000 files,
and the larger one may take 15 times as long. Every run has new files, so no cache helps. The case `slow` counts the
packets of a program that reads 2,000 files, at once and with pauses. The latter may need twice as many.

Needs root and FUSE. Exit: 0; 1 a figure misses its target; 2 usage."""

import argparse
import os
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any, NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

N_WRITES, N_FILES, GROWTH_MAX = 200_000, (2000, 20_000), 15


class Case(NamedTuple):
    title: str
    command: str  # {n} is the number of writes or files
    has_files: bool = False
    is_for_each: bool = False


DD = 'dd if=/dev/zero bs=100 count={n} status=none'
WRITES = {'write': Case('writes of 100 bytes to a new file', DD + ' > out'),
          'append': Case('appends of 100 bytes', DD + ' >> out')}
DIRECTORIES = {'read': Case('files read by one command', 'cat data/* | wc -c', True),
               'read-each': Case('files read by a command each', 'wc -c < data/{{}}', True, True),
               'create': Case('files created by one command', 'for i in $(seq {n}); do echo $i > data/$i; done'),
               'create-each': Case('files created by a command each', 'echo {{}} > data/{{}}', False, True)}
CASES = [*WRITES, *DIRECTORIES, 'slow']
PAUSES_S, PACKETS_GROWTH_MAX = (0, 0.01), 2
READER = "import glob, time; [(open(name, 'rb').read(), time.sleep({pause_s})) for name in glob.glob('data/*')]"


def count_packets(host: Any) -> int:
    """Return the packets that a host has received and sent."""
    columns = pathlib.Path(f'/proc/{host.holder.pid}/net/dev').read_text().split('eth0:')[1].split()
    return int(columns[1]) + int(columns[9])


class Bench(NamedTuple):
    peer_run: pathlib.Path
    remote: list[Any]
    user: dict[str, Any]
    repeats: int

    def run(self, where: list[Any], case: Case, n: int) -> float:
        with tempfile.TemporaryDirectory(dir=self.user['cwd']) as directory:
            (data := pathlib.Path(directory, 'data')).mkdir()
            for number in range(n if case.has_files else 0):
                (data / str(number)).write_bytes(os.urandom(1000))
            (inputs := pathlib.Path(directory, 'inputs')).write_text(
                ''.join(f'{number}\n' for number in range(n if case.is_for_each else 1)))
            began = time.monotonic()
            harness.run(self.peer_run, *where, *([] if case.is_for_each else ['-N0']), '--', case.command.format(n=n),
                        '::::', inputs, check=True, timeout_s=3600, **{**self.user, 'cwd': directory})
            return time.monotonic() - began

    def measure(self, case: Case, n: int) -> float:
        rows = [[self.run(where, case, n) for where in (['--cluster', 'none', '-j', 2], self.remote)]
                for _ in range(self.repeats)]
        local_s, remote_s = (statistics.median(column) for column in zip(*rows))
        print(f'{n:7} {case.title:35} local {local_s:6.2f} s, remote {remote_s:6.2f} s, '
              f'{remote_s / n * 1e6:6.1f} us each', flush=True)
        return remote_s

    def measure_packets(self, far: Any, pause_s: float, n: int) -> float:
        reader = Case('', f'/usr/bin/python3 -c "{READER.format(pause_s=pause_s)}"', True)
        counts = []
        for _ in range(self.repeats):
            before = count_packets(far)
            self.run(self.remote, reader, n)
            counts.append(count_packets(far) - before)
        n_packets = statistics.median(counts)
        print(f'{n:7} files read with pauses of {1000 * pause_s:2.0f} ms: {n_packets} packets', flush=True)
        return n_packets


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='of the size of each case')
    parser.add_argument('--case', action='append', choices=CASES)
    given = parser.parse_args()
    harness.enter_own_network()
    meets_targets = True
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        scratch = pathlib.Path(directory)
        user, key = harness.user_at(lan.host(), scratch / 'home'), ('--key', scratch / 'key')
        user['cwd'] = scratch / 'home'
        harness.run(given.build / 'tools/peerd', '--new-key', key[1])
        with harness.workers(given.build, scratch, [far := lan.host()], *key) as peers:
            remote = [*key, '--join', peers[0].address, '--not-here', '--no-shared']
            bench = Bench(given.build / 'tools/peer-run', remote, user, given.repeats)
            for name in given.case or CASES:
                if name in WRITES:
                    bench.measure(WRITES[name], round(N_WRITES * given.scale))
                    continue
                if name == 'slow':
                    fast, slow = (bench.measure_packets(far, pause_s, round(N_FILES[0] * given.scale))
                                  for pause_s in PAUSES_S)
                    meets_targets &= slow <= PACKETS_GROWTH_MAX * fast
                    continue
                small_s, large_s = (bench.measure(DIRECTORIES[name], round(n * given.scale)) for n in N_FILES)
                print(f'        ten times the files take {large_s / small_s:.1f} times as long')
                meets_targets &= large_s <= GROWTH_MAX * small_s
    return 0 if meets_targets else 1


sys.exit(main())
