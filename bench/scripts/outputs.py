#!/usr/bin/env python3
"""Measure how well a long command's output overlaps with its computation, and how late a live file is.

    python3 bench/scripts/outputs.py BUILD [--repeats N]

The command writes 200 MB in five seconds, on a remote host with a default peerd and a key. That host's link carries
400 Mbit/s. The limit is the local run time, or the time that the link needs for the bytes, whichever is longer. A
second command appends the time to a --live file four times a second, while this script follows the file.

Needs root, tc and FUSE. Exit: 0; 1 a figure misses its target; 2 usage."""

import argparse
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

N_BYTES, LINK_BITS, RATIO_MAX, DELAY_MAX_S = 200_000_000, 400_000_000, 1.15, 1
PRODUCER = f'''import os, time
began = time.monotonic()
with open("out", "wb") as out:
    for step in range(1, 2001):
        out.write(os.urandom({N_BYTES // 2000}))
        time.sleep(max(0, began + step / 400 - time.monotonic()))'''
LOGGER = 'for i in $(seq 40); do date +%s.%N >> log; sleep 0.25; done'


def elapsed_s(command: list[Any], user: dict[str, Any]) -> float:
    (user['cwd'] / 'out').unlink(missing_ok=True)
    began = time.monotonic()
    harness.run(*command, '-N0', '--', '/usr/bin/python3', '-c', PRODUCER, ':::', 'x', check=True, **user)
    return time.monotonic() - began


def delays_s(command: list[Any], user: dict[str, Any]) -> list[float]:
    found: list[float] = []
    (log := user['cwd'] / 'log').touch()
    with log.open() as lines, harness.start(*command, '--live', 'log', '-N0', '--', LOGGER, ':::', 'x', **user):
        while len(found) < 40:
            line = harness.wait_for(lines.readline)
            found.append(time.time() - float(line))
    return found


def measure(build: pathlib.Path, scratch: pathlib.Path, lan: Any, repeats: int) -> bool:
    user, there = harness.user_at(lan.host(), scratch / 'home'), lan.host()
    user['cwd'] = scratch / 'home/work'
    user['cwd'].mkdir()
    harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
    harness.run(*f'tc qdisc add dev eth0 root tbf rate {LINK_BITS} burst 256k latency 20ms'.split(), host=there,
                check=True)
    with harness.Peerd(build, scratch, 'far', '--key', scratch / 'key', '--listen', f'tcp://{there.address}:*',
                       host=harness.Masked(there, scratch / 'home'), modules=(),
                       env=harness.without_programs(scratch)) as peer:
        local = [build / 'tools/peer-run', '--cluster', 'none']
        remote = [build / 'tools/peer-run', '--key', scratch / 'key', '--join', peer.address, '--not-here']
        rows = [[elapsed_s(where, user) for where in (local, remote)] for _ in range(repeats)]
        local_s, remote_s = (statistics.median(column) for column in zip(*rows))
        link_s = N_BYTES * 8 / LINK_BITS
        ratio = remote_s / max(local_s, link_s)
        print(f'200 MB: local {local_s:.2f} s, link {link_s:.2f} s, remote {remote_s:.2f} s, {ratio:.2f} of the limit')
        delays = delays_s(remote, user)
    print(f'live file: a line appears after {statistics.median(delays):.2f} s, at most {max(delays):.2f} s')
    return ratio <= RATIO_MAX and max(delays) <= DELAY_MAX_S


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=3)
    given = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan:
        return 0 if measure(given.build.resolve(), pathlib.Path(scratch), lan, given.repeats) else 1


sys.exit(main())
