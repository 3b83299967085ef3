#!/usr/bin/env python3
"""The cost of measuring and pacing for tasks that need neither, against another version of peerexec.

    python3 bench/scripts/learning_cost.py BUILD OTHER_BUILD [--repeats N]

Each build is in its source tree. The cases are 2,000 x `true` on this host and on one remote host of 2 slots, 1,024
commands `sleep 2` on four hosts of 64 slots, and 10,000 empty Python calls on that one host. Hosts are network
namespaces. Each run is a first one, without saved measurements. The versions take turns, and medians are compared.

Exit: 0; 1 a case takes over 1.05 times as long as with the other version; 2 usage."""

import argparse
import contextlib
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

RATIO_MAX = 1.05
CALLS = '''import sys
from peerexecutor import PeerExecutor
with PeerExecutor(*sys.argv[2:], program=sys.argv[1]) as pool:
    for future in [pool.submit(int) for _ in range(10000)]:
        future.result()
'''
CASES = {'true, local': (0, 0), 'true, remote': (1, 2), 'sleep 2': (4, 64), 'calls': (1, 2)}  # hosts, slots


def measure(case: str, build: pathlib.Path, scratch: pathlib.Path, host: Any, options: list[object]) -> float:
    run, package = build / 'tools/peer-run', build.parent / 'tools/python'
    words = [sys.executable, '-c', CALLS, run, *options] if case == 'calls' else \
        [run, *options, '-n', 0, '--', *(['sleep', 2] if case == 'sleep 2' else ['true']), ':::',
         *range(1024 if case == 'sleep 2' else 2000)]
    with tempfile.TemporaryDirectory() as data:
        began = time.monotonic()
        harness.run('env', f'XDG_DATA_HOME={data}', f'PYTHONPATH={package}', *words, host=host, cwd=scratch,
                    timeout_s=300, check=True)
        return time.monotonic() - began


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('builds', type=lambda path: pathlib.Path(path).resolve(), nargs=2)
    parser.add_argument('--repeats', type=int, default=5)
    given = parser.parse_args()
    harness.enter_own_network()
    ratios = []
    with tempfile.TemporaryDirectory() as name, harness.Lan() as lan:
        scratch, hosts = pathlib.Path(name), [lan.host() for _ in range(5)]
        for case, (n_hosts, slots) in CASES.items():
            with contextlib.ExitStack() as stack:
                options: list[list[object]] = []
                for build in given.builds:
                    own = pathlib.Path(tempfile.mkdtemp(dir=scratch))
                    harness.run(build / 'tools/peerd', '--new-key', own / 'key')
                    peers = stack.enter_context(harness.workers(build, own, hosts[1:1 + n_hosts], '--key', own / 'key',
                                                                slots=slots))
                    options.append(['--not-here', '--key', own / 'key', '--join', peers[0].address] if peers else
                                   ['--cluster', 'none'])
                rounds = [[measure(case, build, scratch, hosts[0], words)
                           for build, words in zip(given.builds, options)] for _ in range(1 + given.repeats)]
            own_s, other_s = (statistics.median(times) for times in zip(*rounds[1:]))
            ratios.append(own_s / other_s)
            print(f'{case}: {own_s:.2f} s against {other_s:.2f} s: {ratios[-1]:.3f}', flush=True)
    return 0 if max(ratios) <= RATIO_MAX else 1


if __name__ == '__main__':
    sys.exit(main())
