#!/usr/bin/env python3
"""Count how often peerexec wakes up while 32 commands or Python calls sleep.

    python3 bench/scripts/wakeups.py BUILD [--only CASE] [--seconds S] [--threads]

The figure is the number of voluntary context switches per second, summed over all threads of all processes on both
hosts. Counting starts one second after the last command has. Exits with 1 if a case reaches 50. Needs root and FUSE."""

import argparse
import collections
import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests/lib'))

import harness  # noqa: E402

SLOTS, LIMIT = 32, 50
PYTHON = f'''import os, sys, peerexecutor
with peerexecutor.PeerExecutor(*sys.argv[1:]) as pool:
    for _ in range({SLOTS}):
        pool.submit(os.system, 'exec sleep 600')'''
# name: where the commands run, how many are submitted, and the options
CASES: dict[str, tuple[str, int, list[str]]] = {
    'local': ('local', SLOTS, []),
    'timeout': ('local', SLOTS, ['--timeout', '900']),
    'line-buffer': ('local', SLOTS, ['--line-buffer']),
    'memory': ('local', 4 * SLOTS, ['--memory', '20M']),
    'peerd': ('peerd', SLOTS, ['--need', 'role=worker']),
    'peerd-memory': ('peerd', 4 * SLOTS, ['--need', 'role=worker', '--memory', '20M']),
    'remote': ('remote', SLOTS, ['--need', 'role=worker']),
    'detached': ('peerd', SLOTS, ['--detach']),
    'python': ('local', SLOTS, []),
    'python-remote': ('remote', SLOTS, ['--need', 'role=worker']),
}


def switches() -> collections.Counter[str]:
    counts: collections.Counter[str] = collections.Counter()
    for pid in harness.descendants_of(os.getpid()):
        with contextlib.suppress(OSError):
            for path in pathlib.Path(f'/proc/{pid}/task').glob('*/status'):
                fields = dict(line.split(':', 1) for line in path.read_text().splitlines())
                counts[f'{fields["Name"].strip()} {pid}/{path.parent.name}'] = int(fields['voluntary_ctxt_switches'])
    return counts


def measure(build: pathlib.Path, case: str, seconds: float) -> collections.Counter[str]:
    where, n, options = CASES[case]
    with contextlib.ExitStack() as stack:
        scratch = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        lan = stack.enter_context(harness.Lan())
        here, home, key = lan.host(), scratch / 'home', scratch / 'key'
        user = harness.user_at(here, home)
        user['env'].update(PATH=f'{build}/tools:{os.environ["PATH"]}', PYTHONPATH=str(ROOT / 'tools/python'))
        (project := home / 'project').mkdir()
        words: list[Any] = ['-j', SLOTS, *options]
        if where != 'local':
            host = lan.host() if where == 'remote' else here
            harness.run(build / 'tools/peerd', '--new-key', key, check=True)
            peer = stack.enter_context(harness.Peerd(
                build, scratch, 'worker', '--key', key, '--listen', f'tcp://{host.address}:*',
                '--attribute', 'role=worker', slots=SLOTS, modules=(), cwd='/',
                host=here if host is here else harness.Masked(host, home), env=harness.without_programs(scratch)))
            stack.callback(peer.process.kill)
            words = ['--key', key, '--join', peer.address, *options]
        words = (['/usr/bin/python3', '-c', PYTHON, *words] if case.startswith('python') else
                 [build / 'tools/peer-run', *words, '--', 'sleep', ':::', *[600] * n])
        run = stack.enter_context(harness.start(*words, cwd=project, stdout=subprocess.DEVNULL, **user))
        stack.callback(run.kill)
        stack.callback(lambda: harness.signal_all(harness.descendants_of(run.pid), signal.SIGKILL))
        harness.wait_for(lambda: run.poll() or sum(name.startswith('sleep ') for name in switches()) >= SLOTS)
        if run.returncode:
            sys.exit(f'{case}: the run failed with exit code {run.returncode}')
        time.sleep(1)
        before = switches()
        time.sleep(seconds)
        after = switches()
    return after - before


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--only', action='append', choices=CASES)
    parser.add_argument('--seconds', type=float, default=10)
    parser.add_argument('--threads', action='store_true', help='also list the threads that wake most often')
    given = parser.parse_args()
    rates = []
    with harness.own_network():
        for case in given.only or CASES:
            counts = measure(given.build.resolve(), case, given.seconds)
            rates.append(sum(counts.values()) / given.seconds)
            print(f'{case:14}{rates[-1]:8.1f} wake-ups/s', flush=True)
            for name, count in counts.most_common(8 if given.threads else 0):
                print(f'{count / given.seconds:22.1f} {name}')
    return int(max(rates) >= LIMIT)


if __name__ == '__main__':
    sys.exit(main())
