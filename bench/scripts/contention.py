#!/usr/bin/env python3
"""How much of the possible gain peer-tune finds for a command line, a Python script and two nested loops.

    python3 bench/scripts/contention.py BUILD [--repeats N] [commands|python|nested]...

All tasks ask a server that slows down with more than five clients. The submitting host has 2 slots, and three other
hosts (network namespaces) have 4 each. The best time is that of a sweep over the branch number; for the nested loops,
over the limit on all loops and over both loops' own numbers. The share of the gain is
(default - tuned) / (default - best), of medians that are measured in turns afterwards.

Exit: 0; 1 a share is below 90 %; 2 usage."""

import argparse
import itertools
import json
import pathlib
import re
import subprocess
import sys
import tempfile
import time

from bottleneck import Cluster, four_hosts, harness, medians

SHARE_MIN, PORT = 0.9, 9000
SOURCE = pathlib.Path(__file__).resolve().parents[2]
SCRIPT = '''import socket, sys
from peerexecutor import PeerExecutor


def ask(address):
    with socket.create_connection((address, 9000)) as server:
        server.sendall(b'ask\\n')
        return server.recv(16)


if __name__ == '__main__':
    with PeerExecutor(*sys.argv[3:], program=sys.argv[2]) as executor:
        print(len(list(executor.map(ask, [sys.argv[1]] * 48))))
'''


def line_of(case: str, build: pathlib.Path, scratch: pathlib.Path, cluster: Cluster) -> list[object]:
    address, run = cluster.host.address, build / 'tools/peer-run'
    options = ['--key', cluster.key, '--join', cluster.address, '-j', 2]
    if case == 'commands':
        return [run, *options, '--', 'bash', '-c', f'exec 3<>/dev/tcp/{address}/{PORT}; echo ask >&3; read -r a <&3',
                ':::', *range(48)]
    if case == 'python':
        (scratch / 'queries.py').write_text(SCRIPT)
        return [sys.executable, scratch / 'queries.py', address, run, *options]
    return [build / 'bench/contended', address, PORT, '--px-slots', 2, '--px-key', cluster.key, '--px-join',
            cluster.address]


def measure(case: str, repeats: int, build: pathlib.Path, scratch: pathlib.Path, cluster: Cluster) -> bool:
    line = ['env', '-C', scratch, f'XDG_DATA_HOME={scratch / case}', f'PYTHONPATH={SOURCE / "tools/python"}']
    command = line_of(case, build, scratch, cluster)
    began = time.monotonic()
    cluster.time(*line, build / 'tools/peer-tune', '--json', scratch / 'tune.json', '--', *command)
    tuning_s, found = time.monotonic() - began, json.loads((scratch / 'tune.json').read_text())
    path = pathlib.Path(found['profile'])
    tuned = path.read_text()

    def with_numbers(numbers: tuple[tuple[str, int], ...] | None) -> float:
        text = re.sub(r'number = \d+(.*\n\s+default = (\d+))', r'number = \2\1', tuned)
        for name, number in numbers or ():
            text = re.sub(rf'(name = "?{re.escape(name)}"?\s+number = )\d+', rf'\g<1>{number}', text)
        path.write_text(tuned if numbers is None else text)
        return cluster.time(*line, *command)

    names = [name for name in found['numbers'] if name != 'all-loops']
    swept = 'all-loops' if 'all-loops' in found['numbers'] else names[0]
    settings: list[tuple[tuple[str, int], ...]] = [((swept, number),) for number in range(7)]
    if len(names) > 1:
        settings += [tuple(zip(names, numbers)) for numbers in itertools.product(range(3), repeat=len(names))]
    sweep = medians(settings, with_numbers, 1)
    best = min(sweep, key=lambda numbers: sweep[numbers])
    default_s, tuned_s, best_s = medians([(), None, best], with_numbers, repeats).values()
    share = (default_s - tuned_s) / (default_s - best_s)
    print(f'{case}: default {default_s:.2f} s; best of the sweep {dict(best)} {best_s:.2f} s; tuned {found["numbers"]} '
          f'{tuned_s:.2f} s, in {found["n_runs"] + 1} runs and {tuning_s:.0f} s: {100 * share:.0f} % of the gain',
          flush=True)
    return share >= SHARE_MIN


def main() -> int:
    cases = ['commands', 'python', 'nested']
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('cases', nargs='*', default=cases)
    options = parser.parse_intermixed_args()
    if not set(options.cases) <= set(cases):
        parser.error('the cases are commands, python and nested')
    harness.enter_own_network()
    build = options.build.resolve()
    with tempfile.TemporaryDirectory() as name, four_hosts(build, pathlib.Path(name), 4, None) as cluster:
        server = harness.start(sys.executable, SOURCE / 'tests/lib/contended_server.py', cluster.host.address, PORT, 5,
                               0.1, host=cluster.host, stdout=subprocess.PIPE)
        try:
            server.stdout.readline()
            met = [measure(case, options.repeats, build, pathlib.Path(name), cluster) for case in options.cases]
        finally:
            server.kill()
            server.wait()
    return 0 if all(met) else 1


if __name__ == '__main__':
    sys.exit(main())
