#!/usr/bin/env python3
"""Commands of unknown, mixed sizes on small hosts: without options, against single manual settings.

    python3 bench/scripts/memory.py BUILD [--repeats N] [--commands N] [--seed N] [--settings SIZE,...]

Three hosts (network namespaces) have 8 slots and `--job-memory 3G` each. Each command (bench/tune/hog.c) allocates 50
MB to 2 GB, log-uniformly, and then sleeps for 1 to 2 s; every fifth one also works on four threads. The manual settings
are `--no-learn --memory SIZE`, and `--no-learn` alone for the size 0. A setting counts only if all commands succeed.
The figures are seconds."""

import pathlib
import random
import sys
import tempfile
import time

import page_section

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402


def measure(build: pathlib.Path, inputs: list[str], sizes: list[str], figures: page_section.Figures) -> None:
    with tempfile.TemporaryDirectory() as name, harness.Lan() as lan:
        scratch, hosts = pathlib.Path(name), [lan.host() for _ in range(4)]
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        with harness.workers(build, scratch, hosts[1:], '--key', scratch / 'key', '--job-memory', '3G',
                             slots=8) as peers:
            def run(title: str, *words: str) -> None:
                began = time.monotonic()
                done = harness.run('env', f'XDG_DATA_HOME={scratch}', build / 'tools/peer-run', '--key',
                                   scratch / 'key', '--join', peers[0].address, '--not-here', *words, '--',
                                   build / 'bench/hog', ':::', *inputs, host=hosts[0], timeout_s=1200, cwd=scratch)
                if sorted(done.stdout.split()) == sorted(inputs):
                    figures.add(f'{len(inputs)} commands', title, time.monotonic() - began)
                elif words:
                    print(f'{title}: commands have failed:', *done.stderr.splitlines()[-1:], flush=True)
                else:
                    sys.exit(f'{done.stderr}memory.py: {title}: commands have failed')

            run('no option, first run')
            run('no option, second run')
            for size in sizes:
                words = ['--no-learn', *(['--memory', size] if size != '0' else [])]
                run(f'`{" ".join(words)}`', *words)


def main() -> None:
    parser = page_section.parser(__doc__)
    parser.add_argument('--commands', type=page_section.positive, default=200)
    parser.add_argument('--seed', type=int, default=1)
    parser.add_argument('--settings', default='0,700M,950M,1400M,2100M')
    options, figures = parser.parse_args(), page_section.Figures()
    harness.enter_own_network()
    dice = random.Random(options.seed)
    inputs = [f'{round(48 * 40 ** dice.random())},{1 if number % 5 else 4},{dice.randrange(1000, 2000)}'
              for number in range(options.commands)]
    for _ in range(options.repeats):
        measure(options.build, inputs, options.settings.split(','), figures)
    figures.write(options.json)


if __name__ == '__main__':
    main()
