#!/usr/bin/env python3
"""Measure the cost of the virtual root: a trivial command, and `import numpy` from a virtual environment.

    python3 bench/scripts/files.py BUILD ENVIRONMENT [--repeats N]

ENVIRONMENT is a virtual environment or a conda environment with numpy. The remote host has a default peerd with a key,
and does not see that directory. Times of single commands come from the job log; they include the mounts, but not the
commit. The cold host is 20 ms away (round trip) and has an empty cache; its time is that of the whole peer-run.

Needs root and FUSE. Exit: 0; 1 a figure misses its target; 2 usage."""

import argparse
import collections
import contextlib
import fcntl
import os
import pathlib
import select
import statistics
import struct
import sys
import tempfile
import threading
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

TUNSETIFF, IFF_TUN_NO_PI = 0x400454ca, 0x1001
DELAY_S, N_TRIVIAL = 0.010, 200
TRIVIAL_MAX_MS, WARM_MAX, COLD_MAX_S = 10, 1.7, 3


def delay_link(hosts: list[Any]) -> None:
    """Connect two hosts as 10.7.0.1 and 10.7.0.2 through a link that delays each packet."""
    ends = [os.open('/dev/net/tun', os.O_RDWR) for _ in hosts]
    for number, (end, host) in enumerate(zip(ends, hosts), 1):
        fcntl.ioctl(end, TUNSETIFF, struct.pack('16sH22x', b'far%d' % number, IFF_TUN_NO_PI))
        harness.ip(f'link set far{number} netns {host.holder.pid}')
        harness.ip(f'addr add 10.7.0.{number}/24 dev far{number}', host=host)
        harness.ip(f'link set far{number} txqueuelen 10000 up', host=host)

    def carry() -> None:
        queue: collections.deque[tuple[float, int, bytes]] = collections.deque()
        while True:
            wait_s = max(0, queue[0][0] - time.monotonic()) if queue else None
            for end in select.select(ends, [], [], wait_s)[0]:
                queue.append((time.monotonic() + DELAY_S, ends[end == ends[0]], os.read(end, 2048)))
            while queue and queue[0][0] <= time.monotonic():
                os.write(*queue.popleft()[1:])

    def carry_until_removed() -> None:
        with contextlib.suppress(OSError):
            carry()

    threading.Thread(target=carry_until_removed, daemon=True).start()


class Bench:
    def __init__(self, build: pathlib.Path, environment: pathlib.Path, scratch: pathlib.Path, lan: Any) -> None:
        self.build, self.environment, self.scratch = build, environment, scratch
        self.user, self.there = harness.user_at(lan.host(), scratch / 'home'), lan.host()
        self.user['cwd'] = scratch / 'home/work'
        self.user['cwd'].mkdir()
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')

    def worker(self, address: str) -> Any:
        return harness.Peerd(self.build, self.scratch, 'far', '--key', self.scratch / 'key', '--listen',
                             f'tcp://{address}:*', host=harness.Masked(self.there, self.environment), slots=1,
                             modules=(), env=harness.without_programs(self.scratch))

    def run(self, peer: Any, command: list[Any], n: int) -> tuple[float, float]:
        """Return the median time of a command, and the elapsed time of all. Without a peer, they run locally."""
        where = ['--key', self.scratch / 'key', '--join', peer.address, '--not-here', '--no-shared'] \
            if peer else ['-j', 1]
        began = time.monotonic()
        harness.run(self.build / 'tools/peer-run', *where, '--joblog', self.scratch / 'log', '--', *command, ':::',
                    *range(n), check=True, **self.user)
        elapsed_s = time.monotonic() - began
        rows = (self.scratch / 'log').read_text().splitlines()[1:]
        return statistics.median(float(row.split('\t')[3]) for row in rows), elapsed_s


def measure(bench: Bench, repeats: int) -> bool:
    numpy = [bench.environment / 'bin/python', '-c', 'import numpy']
    with bench.worker(bench.there.address) as peer:
        bench.run(peer, numpy, 2)
        trivial = [[bench.run(where, ['true'], N_TRIVIAL)[1] / N_TRIVIAL * 1000 for where in (None, peer)]
                   for _ in range(repeats)]
        warm = [[bench.run(where, numpy, 5)[0] for where in (None, peer)] for _ in range(repeats)]
    delay_link([bench.user['host'], bench.there])
    cold = []
    for _ in range(repeats):
        with bench.worker('10.7.0.2') as peer:
            cold.append([bench.run(peer, numpy, 1)[1] for _ in range(2)])
    (local_ms, remote_ms), (local_s, warm_s), (cold_s, far_s) = (
        [statistics.median(column) for column in zip(*rows)] for rows in (trivial, warm, cold))
    print(f'true, elapsed for each command: local {local_ms:.1f} ms, in a virtual root {remote_ms:.1f} ms')
    print(f'import numpy: local {local_s * 1000:.0f} ms, warm host {warm_s * 1000:.0f} ms, '
          f'ratio {warm_s / local_s:.2f}')
    print(f'import numpy, 20 ms away, whole run: cold host {cold_s:.2f} s, warm host {far_s:.2f} s')
    return remote_ms - local_ms <= TRIVIAL_MAX_MS and warm_s <= WARM_MAX * local_s and cold_s < COLD_MAX_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('environment', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=5)
    given = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan:
        bench = Bench(given.build.resolve(), given.environment.resolve(), pathlib.Path(scratch), lan)
        return 0 if measure(bench, given.repeats) else 1


sys.exit(main())
