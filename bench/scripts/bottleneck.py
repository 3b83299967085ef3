#!/usr/bin/env python3
"""Compare the default, peer-tune and self-tuning with a full sweep, on four hosts with default peers and a key.

    python3 bench/scripts/bottleneck.py BUILD [--repeats N]

The program is examples/scan.c, whose tasks share a file server. Hosts are network namespaces with four slots each. The
sweep runs each branch number once. The default, the best number and the tuned ones then run in turns. The figures are
seconds of whole runs, and the numbers of runs that the searches needed."""

import contextlib
import json
import pathlib
import re
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import page_section

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

N_FILES, NUMBER_MAX, SELF_RUNS, SLOTS = 240, 12, 60, 4
DEFAULT, TUNED, BEST, SEARCH = 'default', 'after `peer-tune`', 'best of a sweep', 'Runs of the search'


class Cluster:
    """Runs commands on the first host, which has no peerd."""

    def __init__(self, host: Any, key: pathlib.Path, address: str) -> None:
        self.host, self.key, self.address = host, key, address

    def time(self, *command: object) -> float:
        began = time.monotonic()
        done = harness.run(*command, host=self.host, timeout_s=600)
        if done.returncode:
            sys.exit(f'{command}: {done.stderr}')
        return time.monotonic() - began


@contextlib.contextmanager
def four_hosts(build: pathlib.Path, scratch: pathlib.Path) -> Iterator[Cluster]:
    key = scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with harness.Lan() as lan:
        hosts = [lan.host() for _ in range(4)]
        with harness.workers(build, scratch, hosts[1:], '--key', key, slots=SLOTS) as peers:
            yield Cluster(hosts[0], key, peers[0].address)


def measure(options: Any, scratch: pathlib.Path, cluster: Cluster, figures: page_section.Figures) -> None:
    scan = (options.build / 'examples/scan', N_FILES, cluster.host.address, '--px-slots', SLOTS, '--px-key',
            cluster.key, '--px-join', cluster.address)
    tuned, own, swept = scratch / 'tuned.zpl', scratch / 'own.zpl', scratch / 'swept.zpl'
    cluster.time(options.build / 'tools/peer-tune', '--json', scratch / 'tune.json', '--profile', tuned, '--', *scan)
    n_own_runs, phase = 0, 'search'
    while phase != 'watch' and n_own_runs < SELF_RUNS:
        cluster.time(*scan, '--px-profile', own, '--px-tune')
        n_own_runs, phase = n_own_runs + 1, json.loads((scratch / 'own.zpl.runs').read_text().splitlines()[0])['phase']

    def with_number(number: int) -> pathlib.Path:
        swept.write_text(re.sub(r'number = \d+', f'number = {number}', tuned.read_text()))
        return swept

    best = min(range(NUMBER_MAX + 1), key=lambda number: cluster.time(*scan, '--px-profile', with_number(number)))
    profiles = {TUNED: tuned, 'after self-tuning': own, DEFAULT: 'none', BEST: with_number(best)}
    for _ in range(options.repeats):
        for row, profile in profiles.items():
            figures.add('A C loop', row, cluster.time(*scan, '--px-profile', profile))
    figures.add(SEARCH, 'a C loop', json.loads((scratch / 'tune.json').read_text())['n_runs'] + 1)
    figures.add(SEARCH, 'a C loop, self-tuning', n_own_runs)


def main() -> None:
    options, figures = page_section.parser(__doc__).parse_args(), page_section.Figures()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as name, four_hosts(options.build, pathlib.Path(name)) as cluster:
        measure(options, pathlib.Path(name), cluster, figures)
    figures.write(options.json)


if __name__ == '__main__':
    main()
