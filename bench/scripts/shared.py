#!/usr/bin/env python3
"""Measure commands that read and write large files on a file system that the worker shares with the submitter.

    python3 bench/scripts/shared.py BUILD [--repeats N]

Each command copies one file, and all together read and write 1 GB, on a remote host with a default peerd and a key.
The rows are the default, --no-shared, and --shared, which runs in place and is the limit. The bytes are all that
peer-run itself has read and written, in files and on the network.

Needs root and FUSE. Exit: 0; 1 the default moves 10 MB or more through the submitter; 2 usage."""

import argparse
import os
import pathlib
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

N_BYTES, MOVED_MAX = 1_000_000_000, 10_000_000
COUNTED = '"$@" && awk \'/^[rw]char/ { n += $2 } END { printf "%.0f", n }\' /proc/$$/io'


def network_bytes(host: Any) -> int:
    lines = harness.run('cat', '/proc/net/dev', host=host).stdout.splitlines()
    fields = next(line for line in lines if 'eth0' in line).split(':')[1].split()
    return int(fields[0]) + int(fields[8])


def copy_all(command: list[Any], names: list[str], user: dict[str, Any]) -> tuple[float, int]:
    """Return the elapsed time, and the bytes that have passed the submitter."""
    for name in names:
        (user['cwd'] / f'{name}.out').unlink(missing_ok=True)
    os.sync()
    before, began = network_bytes(user['host']), time.monotonic()
    done = harness.run('sh', '-c', COUNTED, 'sh', *command, '--', 'dd if={} of={}.out bs=1M status=none', ':::', *names,
                       check=True, timeout_s=600, **user)
    return time.monotonic() - began, int(done.stdout) + network_bytes(user['host']) - before


def measure(build: pathlib.Path, scratch: pathlib.Path, lan: Any, repeats: int) -> bool:
    user, there = harness.user_at(lan.host(), scratch / 'home'), lan.host()
    user['cwd'] = scratch / 'home/work'
    user['cwd'].mkdir()
    harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
    is_met = True
    with harness.Peerd(build, scratch, 'far', '--key', scratch / 'key', '--listen', f'tcp://{there.address}:*',
                       host=there, slots=2, modules=(), env=harness.without_programs(scratch)) as peer:
        remote = [build / 'tools/peer-run', '--key', scratch / 'key', '--join', peer.address, '--not-here']
        for n_files in 4, 100:
            for path in user['cwd'].iterdir():
                path.unlink()
            names = [str(number) for number in range(n_files)]
            for name in names:
                (user['cwd'] / name).write_bytes(os.urandom(N_BYTES // n_files))
            for options in list[str](), ['--no-shared'], ['--shared', '.']:
                times, moved = zip(*(copy_all([*remote, *options], names, user) for _ in range(repeats)))
                print(f'{n_files:3} files, {" ".join(options) or "default":11}: {statistics.median(times):5.1f} s, '
                      f'{max(moved) / 1e6:7.1f} MB through the submitter')
                is_met = is_met and (bool(options) or max(moved) < MOVED_MAX)
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=3)
    given = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan:
        return 0 if measure(given.build.resolve(), pathlib.Path(scratch), lan, given.repeats) else 1


sys.exit(main())
