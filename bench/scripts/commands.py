#!/usr/bin/env python3
"""How quickly peer-run starts commands, beside xargs and GNU parallel, and how long a loop of commands takes on four
hosts of which one is lost.

    python3 bench/scripts/commands.py BUILD [--repeats N] [--commands N]

Rate: 1,000 times `true`, as many at once as there are processors, in turns.

Hosts: 64 times `sleep 0.05` on four peers of one slot, from the start of peer-run to its end; without a fault, and
with one peer frozen or killed after a third of the commands. Ideal is the time that one such command takes here alone,
shared by the peers that are left at each moment.

Exit: 0; 1 peer-run is slower than parallel or than 1.2 times xargs, or takes over 1.3 times the ideal; 2 usage."""

import argparse
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import typing

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

from harness import ENVIRONMENT, Peerd  # noqa: E402

N_PEERS = 4
N_SLEEPS, SLEEP = 64, ['sleep', '0.05']
XARGS_MIN, IDEAL_MAX = 1.2, 1.3


def wall_s(words: list[str], lines: str) -> float:
    began = time.monotonic()
    subprocess.run(words, input=lines, text=True, check=True, env=ENVIRONMENT)
    return time.monotonic() - began


def measure_rate(run: str, repeats: int, count: int) -> bool:
    slots, lines = str(os.cpu_count()), ''.join(f'{number}\n' for number in range(count))
    rivals = {'peer-run': [run, '--cluster', 'none', '-j', slots, '--', 'true'],
              'xargs': ['xargs', '-P', slots, '-n', '1', 'true']}
    if shutil.which('parallel'):
        rivals['parallel'] = ['parallel', '-j', slots, 'true']
    rows = [[wall_s(words, lines) for words in rivals.values()] for _ in range(repeats)]
    medians = dict(zip(rivals, (statistics.median(column) for column in zip(*rows))))
    for name, took_s in medians.items():
        print(f'{count} x true, {slots} at once: {name} {count / took_s:.0f} per second, '
              f'{took_s / medians["peer-run"]:.2f} times the time of peer-run')
    return medians['xargs'] >= XARGS_MIN * medians['peer-run'] and \
        medians.get('parallel', medians['peer-run']) >= medians['peer-run']


def loop_s(build: pathlib.Path, fault: typing.Optional[signal.Signals]) -> tuple[float, float]:
    """How long the loop takes, and when the fault came."""
    with tempfile.TemporaryDirectory() as scratch:
        peers: list[Peerd] = []
        try:
            for number in range(N_PEERS):
                join = ['--join', peers[0].address] if peers else []
                peers.append(Peerd(build, pathlib.Path(scratch), f'w{number}', '--cluster', 'none', *join, slots=1,
                                   modules=()))
            words = [build / 'tools/peer-run', '--not-here', '--no-shared', '--join', peers[0].address, '--',
                     ' '.join(SLEEP) + '; echo {}', ':::', *map(str, range(N_SLEEPS))]
            began, fault_s, n_ended = time.monotonic(), 0.0, 0
            with subprocess.Popen(words, stdout=subprocess.PIPE, env=ENVIRONMENT) as process:
                assert process.stdout
                for _ in process.stdout:
                    n_ended += 1
                    if fault and n_ended == N_SLEEPS // 3:
                        peers[-1].signal(fault)
                        fault_s = time.monotonic() - began
            took_s = time.monotonic() - began
            if process.returncode or n_ended != N_SLEEPS:
                raise RuntimeError(f'{n_ended} outputs, exit code {process.returncode}')
        finally:
            for peer in peers:
                peer.kill()
    return took_s, fault_s


def measure_hosts(build: pathlib.Path, repeats: int) -> bool:
    alone_s = statistics.median(wall_s(['sh', '-c', ' '.join(SLEEP)], '') for _ in range(20))
    good = True
    for name, fault in (('no fault', None), ('one frozen', signal.SIGSTOP), ('one killed', signal.SIGKILL)):
        rows = [loop_s(build, fault) for _ in range(repeats)]
        ratios = [took_s / ((N_SLEEPS * alone_s - fault_s) / (N_PEERS - 1) if fault else
                            N_SLEEPS * alone_s / N_PEERS) for took_s, fault_s in rows]
        print(f'{N_SLEEPS} x {" ".join(SLEEP)} on {N_PEERS} hosts, {name}: '
              f'{statistics.median(row[0] for row in rows):.2f} s, {statistics.median(ratios):.2f} times the ideal')
        good &= statistics.median(ratios) <= IDEAL_MAX
    return good


def main() -> int:
    parser = argparse.ArgumentParser(usage='commands.py BUILD [--repeats N] [--commands N]')
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=5)
    parser.add_argument('--commands', type=int, default=1000)
    given = parser.parse_args()
    is_quick = measure_rate(str(given.build / 'tools/peer-run'), given.repeats, given.commands)
    return 0 if measure_hosts(given.build, given.repeats) and is_quick else 1


if __name__ == '__main__':
    try:
        sys.exit(main())
    except RuntimeError as wrong:
        sys.exit(str(wrong))
