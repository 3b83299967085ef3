#!/usr/bin/env python3
"""Commands of unknown, mixed sizes on small hosts: without options, against single manual settings.

    python3 bench/scripts/memory.py BUILD [--commands N] [--seed N] [--settings SIZE,...]

Three hosts (network namespaces) have 8 slots and `--job-memory 3G` each. Each command (bench/tune/hog.c) allocates 50
MB to 2 GB, log-uniformly, and then sleeps for 1 to 2 s; every fifth one also works on four threads. The manual settings
are `--no-learn --memory SIZE`, and `--no-learn` alone for the size 0. A setting counts only if all commands succeed.

Exit: 0; 1 the first run without options takes over 1.5 times as long as the best setting, or the second one takes
longer than that setting; 2 usage."""

import argparse
import pathlib
import random
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

FIRST_MAX, SECOND_MAX = 1.5, 1.0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--commands', type=int, default=200)
    parser.add_argument('--seed', type=int, default=1)
    parser.add_argument('--settings', default='0,700M,950M,1400M,2100M')
    options = parser.parse_args()
    harness.enter_own_network()
    build, dice = options.build.resolve(), random.Random(options.seed)
    inputs = [f'{round(48 * 40 ** dice.random())},{1 if number % 5 else 4},{dice.randrange(1000, 2000)}'
              for number in range(options.commands)]
    with tempfile.TemporaryDirectory() as name, harness.Lan() as lan:
        scratch, hosts = pathlib.Path(name), [lan.host() for _ in range(4)]
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        with harness.workers(build, scratch, hosts[1:], '--key', scratch / 'key', '--job-memory', '3G',
                             slots=8) as peers:
            def measure(title: str, *words: str) -> float:
                began = time.monotonic()
                done = harness.run('env', f'XDG_DATA_HOME={scratch}', build / 'tools/peer-run', '--key',
                                   scratch / 'key', '--join', peers[0].address, '--not-here', *words, '--',
                                   build / 'bench/hog', ':::', *inputs, host=hosts[0], timeout_s=1200, cwd=scratch)
                took_s, is_whole = time.monotonic() - began, sorted(done.stdout.split()) == sorted(inputs)
                print(f'{title}: {took_s:.1f} s{"" if is_whole else ", but commands failed"}',
                      *done.stderr.splitlines()[-1:], flush=True)
                return took_s if is_whole else float('inf')

            first_s, second_s = measure('first run'), measure('second run')
            best_s = min(measure(f'--memory {size}', '--no-learn', *(['--memory', size] if size != '0' else []))
                         for size in options.settings.split(','))
    print(f'against the best setting: first run {first_s / best_s:.2f}, second run {second_s / best_s:.2f}')
    return 0 if first_s <= FIRST_MAX * best_s and second_s <= SECOND_MAX * best_s and second_s < float('inf') else 1


if __name__ == '__main__':
    sys.exit(main())
