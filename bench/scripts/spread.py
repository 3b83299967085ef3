#!/usr/bin/env python3
"""Measure how long one file takes to reach many hosts, whose links all carry 100 Mbit/s in each direction.

    python3 bench/scripts/spread.py BUILD [--hosts N] [--mb N] [--repeats N]

Each host runs a default peerd with a key, and one command that reads the whole file. The file has random bytes, so
compression gains nothing. The limit is the time in which one plain TCP connection sends the file to one host. In the
second case, one host is killed when it has received a third of the file.

Needs root, tc and FUSE. Exit: 0; 1 a figure misses its target; 2 usage."""

from __future__ import annotations

import argparse
import contextlib
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

SHAPE = 'root tbf rate 100mbit burst 128k latency 20ms'  # a smaller burst splits TCP's segments, which costs CPU time
RATIO_MAX, LIMIT_S, PORT = 2.5, 600, 7000
SINK = f'''import socket
with socket.create_server(("", {PORT})) as server:
    print(flush=True)
    with server.accept()[0] as link:
        while link.recv(1 << 20):
            pass'''
SENDER = f'''import socket, sys, time
data = bytes(int(sys.argv[2]))
began = time.monotonic()
with socket.create_connection((sys.argv[1], {PORT})) as link:
    link.sendall(data)
    link.shutdown(socket.SHUT_WR)
    link.recv(1)
print(time.monotonic() - began)'''


@contextlib.contextmanager
def slow_hosts(n_hosts: int) -> Iterator[list[Any]]:
    with harness.own_network(), harness.Lan() as lan:
        hosts = [lan.host() for _ in range(n_hosts)]
        for host in hosts:
            harness.run(*f'tc qdisc add dev eth0 {SHAPE}'.split(), host=host, check=True)
            harness.run(*f'tc qdisc add dev {host.port} {SHAPE}'.split(), check=True)
        yield hosts


def counted(host: Any) -> tuple[int, int]:
    """Return the bytes that a host has received and sent."""
    row = pathlib.Path(f'/proc/{host.holder.pid}/net/dev').read_text().split('eth0:')[1].split()
    return int(row[0]), int(row[8])


def one_transfer_s(size: int) -> float:
    with slow_hosts(2) as (near, far), harness.start(sys.executable, '-c', SINK, host=far,
                                                     stdout=subprocess.PIPE) as sink:
        sink.stdout.readline()
        return float(harness.run(sys.executable, '-c', SENDER, far.address, size, host=near, check=True,
                                 timeout_s=LIMIT_S).stdout)


def measure(build: pathlib.Path, n_hosts: int, size: int, kills: int) -> tuple[float, int]:
    """Return the seconds until all commands have ended, and how many hosts have received the whole file.

    A slow host does not get it all if a speculative attempt of its command finishes first on another host."""
    with tempfile.TemporaryDirectory() as name, slow_hosts(1 + n_hosts) as (near, *far):
        scratch = pathlib.Path(name)
        user = {**harness.user_at(near, scratch / 'home'), 'cwd': scratch / 'home'}
        (scratch / 'home/reference').write_bytes(os.urandom(size))
        wanted = harness.run('sh', '-c', 'cksum <reference', **user).stdout
        key = '--key', scratch / 'key'
        harness.run(build / 'tools/peerd', '--new-key', key[1])
        with harness.workers(build, scratch, [harness.Masked(host, scratch / 'home') for host in far], *key,
                             slots=1) as peers:
            command = build / 'tools/peer-run', *key, '--join', peers[0].address, '--not-here', '-N0', '--'
            numbers = ':::', *range(n_hosts)
            harness.run(*command, 'sleep 1', *numbers, check=True, **user)  # all hosts have met, and have the program
            before, began = counted(near)[1], time.monotonic()
            with harness.start(*command, 'cksum <reference', *numbers, stdout=subprocess.PIPE, text=True,
                               **user) as run:
                for host, peer in list(zip(far, peers))[n_hosts - kills:]:
                    harness.wait_for(lambda: counted(host)[0] > size / 3, LIMIT_S)
                    harness.signal_all([peer.process.pid, *harness.descendants_of(peer.process.pid)], signal.SIGKILL)
                assert run.communicate(timeout=LIMIT_S)[0] == wanted * n_hosts
            took_s = time.monotonic() - began
        n_served = sum(counted(host)[0] >= size for host in far)
        print(f'{took_s:.1f} s, {n_served} hosts, {(counted(near)[1] - before) / size:.2f} copies from the submitter',
              file=sys.stderr)
        return took_s, n_served


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--hosts', type=int, default=16)
    parser.add_argument('--mb', type=int, default=100)
    parser.add_argument('--repeats', type=int, default=3)
    given = parser.parse_args()
    harness.enter_own_network()
    size, ratios = given.mb * 1_000_000, []
    limit_s = one_transfer_s(size)
    print(f'one transfer: {limit_s:.1f} s')
    for kills in 0, 1:
        took_s = statistics.median(measure(given.build, given.hosts, size, kills)[0] for _ in range(given.repeats))
        ratios.append(took_s / limit_s)
        print(f'{given.hosts} hosts, {kills} killed: {took_s:.1f} s, {ratios[-1]:.2f} transfers')
    return int(max(ratios) > RATIO_MAX)


if __name__ == '__main__':
    sys.exit(main())
