#!/usr/bin/env python3
"""Measure how many CPUs are in use, and by whom, while several users submit commands that need different resources.

    python3 bench/scripts/users.py BUILD [--seconds N] [--repeats N] [--preempt-after SECONDS] [--user CPUS[,MEMORY]]...

Four hosts with four slots each run `sleep 4` for all users. By default, one user asks for 4 CPUs, one for 45 % of a
host's memory, and one for nothing. `--user 2,30` adds a user whose commands ask for 2 CPUs and 30 % of the memory
instead, and `--user 0` one with plain commands. After ten seconds, the script counts the commands that run and are not
suspended, five times a second. Each counts as the CPUs that it has asked for. The figures are percentages of
all CPUs. Needs root."""

import argparse
import collections
import contextlib
import os
import pathlib
import re
import shutil
import statistics
import sys
import tempfile
import time
from typing import Any, Iterator, NamedTuple

import page_section

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))

import harness  # noqa: E402

N_HOSTS, SLOTS, RUN_S, WARM_UP_S, SAMPLE_S, FIRST_UID = 4, 4, 4, 10, 0.2, 60001


class User(NamedTuple):
    cpus: int
    memory_percent: int = 0

    def options(self) -> list[str]:
        memory_mib = os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGE_SIZE') * self.memory_percent // 100 >> 20
        return [f'--cpus={self.cpus}'] * (self.cpus > 0) + [f'--memory={memory_mib}M'] * (memory_mib > 0)

    def __str__(self) -> str:
        needs = [f'{self.cpus} CPUs'] * (self.cpus > 0) + [f'{self.memory_percent} % of the memory'] * (
            self.memory_percent > 0)
        return f'commands with {" and ".join(needs) or "no option"}'


def parse_user(text: str) -> User:
    if not re.fullmatch(r'\d+(,\d+)?', text):
        raise argparse.ArgumentTypeError(f'"{text}" is not CPUS or CPUS,MEMORY, such as 2,30')
    return User(*map(int, text.split(',')))


def count_running(peers: list[Any]) -> collections.Counter[int]:
    """Return how many commands run for each user. The last digits of a command's duration are its user's number."""
    counts: collections.Counter[int] = collections.Counter()
    for pid in (pid for peer in peers for pid in harness.descendants_of(peer.process.pid)):
        with contextlib.suppress(OSError):
            found = re.fullmatch(r'sleep\0\d+\.0(\d+)\0', pathlib.Path(f'/proc/{pid}/cmdline').read_text())
            if found and pathlib.Path(f'/proc/{pid}/stat').read_text().split()[2] != 'T':
                counts[int(found[1])] += 1
    return counts


def command_of(build: pathlib.Path, address: str, user: User, number: int, n_commands: int) -> list[Any]:
    return [build / 'tools/peer-run', '--key', 'key', '--join', address, '--not-here', '-n', 0, *user.options(), '--',
            'sleep', f'{RUN_S}.0{number:02}', ':::', *range(n_commands)]


@contextlib.contextmanager
def submitting(command: list[Any], scratch: pathlib.Path, host: Any, uid: int) -> Iterator[None]:
    """Run the command as this user, in a home directory that has the cluster's key."""
    where = harness.user_at(host, home := scratch / str(uid))
    shutil.copy(scratch / 'key', home)
    for path in home, home / 'key':
        os.chown(path, uid, uid)
    with harness.start('setpriv', '--reuid', uid, '--regid', uid, '--clear-groups', *command, cwd=home,
                       **where) as process:
        try:
            yield
            if process.poll() is not None:
                raise SystemExit(f'the commands of user {uid} ended early, with exit code {process.returncode}')
        finally:
            process.terminate()


def measure(build: pathlib.Path, users: list[User], seconds: int, settings: list[str]) -> list[float]:
    """Return the part of all CPUs that each user's commands have had."""
    with tempfile.TemporaryDirectory() as name, harness.Lan() as lan, contextlib.ExitStack() as stack:
        (scratch := pathlib.Path(name)).chmod(0o755)
        near, hosts, key = lan.host(), [lan.host() for _ in range(N_HOSTS)], ('--key', scratch / 'key')
        harness.run(build / 'tools/peerd', '--new-key', key[1], check=True)
        peers = stack.enter_context(harness.workers(build, scratch, hosts, *key, '--devices', 'none', *settings,
                                                    slots=SLOTS))
        for number, user in enumerate(users):
            command = command_of(build, peers[0].address, user, number, (WARM_UP_S + seconds) * N_HOSTS * SLOTS // 2)
            stack.enter_context(submitting(command, scratch, near, FIRST_UID + number))
        time.sleep(WARM_UP_S)
        samples, end = [], time.monotonic() + seconds
        while time.monotonic() < end:
            samples.append(count_running(peers))
            time.sleep(SAMPLE_S)
    return [statistics.mean(sample[number] for sample in samples) * min(max(user.cpus, 1), SLOTS) / N_HOSTS / SLOTS
            for number, user in enumerate(users)]


def main() -> None:
    parser = page_section.parser(__doc__)
    parser.add_argument('--seconds', type=page_section.positive, default=60)
    parser.add_argument('--preempt-after', metavar='SECONDS')
    parser.add_argument('--user', type=parse_user, action='append', metavar='CPUS[,MEMORY]')
    given, figures = parser.parse_args(), page_section.Figures()
    if os.geteuid():
        parser.error('run this script as root: it submits the commands as several users')
    harness.enter_own_network()
    build, users = harness.public_build(given.build), given.user or [User(4), User(0, 45), User(0)]
    settings = ['--preempt-after', given.preempt_after] if given.preempt_after else []
    for _ in range(given.repeats):
        parts = measure(build, users, given.seconds, settings)
        figures.add('CPUs in use', 'all users', 100 * sum(parts))
        for user, part in zip(users, parts):
            figures.add('CPUs in use', str(user), 100 * part)
    figures.write(given.json)


if __name__ == '__main__':
    main()
