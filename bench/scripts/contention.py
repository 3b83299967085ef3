#!/usr/bin/env python3
"""How much of the possible gain peer-tune finds for a command line, a Python script and two nested loops.

    python3 bench/scripts/contention.py BUILD [--repeats N] [commands|python|nested]...

All tasks ask a server that slows down with more than five clients. The submitting host has 2 slots, and three other
hosts (network namespaces) have 4 each. The best time is that of a sweep over the branch number; for the nested loops,
over the limit on all loops and over both loops' own numbers. The default, the best setting and the tuned one then run
in turns. The figures are seconds of whole runs, and the numbers of runs that the searches needed."""

import itertools
import json
import pathlib
import re
import subprocess
import sys
import tempfile

import page_section
from bottleneck import BEST, DEFAULT, SEARCH, TUNED, Cluster, four_hosts, harness

PORT = 9000
CASES = {'commands': 'A `peer-run` line', 'python': 'A Python script', 'nested': 'Two nested loops'}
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


def measure(case: str, repeats: int, build: pathlib.Path, scratch: pathlib.Path, cluster: Cluster,
            figures: page_section.Figures) -> None:
    line = ['env', '-C', scratch, f'XDG_DATA_HOME={scratch / case}', f'PYTHONPATH={SOURCE / "tools/python"}']
    command = line_of(case, build, scratch, cluster)
    cluster.time(*line, build / 'tools/peer-tune', '--json', scratch / 'tune.json', '--', *command)
    found = json.loads((scratch / 'tune.json').read_text())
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
    best = min(settings, key=with_numbers)
    for _ in range(repeats):
        for row, numbers in (TUNED, None), (DEFAULT, ()), (BEST, best):
            figures.add(CASES[case], row, with_numbers(numbers))
    figures.add(SEARCH, CASES[case][0].lower() + CASES[case][1:], found['n_runs'] + 1)


def main() -> None:
    parser = page_section.parser(__doc__)
    parser.add_argument('cases', nargs='*', default=list(CASES))
    options, figures = parser.parse_intermixed_args(), page_section.Figures()
    if not set(options.cases) <= set(CASES):
        parser.error('the cases are commands, python and nested')
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as name, four_hosts(options.build, pathlib.Path(name)) as cluster:
        server = harness.start(sys.executable, SOURCE / 'tests/lib/contended_server.py', cluster.host.address, PORT, 5,
                               0.1, host=cluster.host, stdout=subprocess.PIPE)
        try:
            server.stdout.readline()
            for case in options.cases:
                measure(case, options.repeats, options.build, pathlib.Path(name), cluster, figures)
        finally:
            server.kill()
            server.wait()
    figures.write(options.json)


if __name__ == '__main__':
    main()
