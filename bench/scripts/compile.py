"""A build with peer-cc on three hosts, beside the same on one of them. Hosts are network namespaces.

    compile.py BUILD_DIRECTORY [COMPILE_COMMANDS.JSON] [--mbit N]

The project is the one whose compile_commands.json is named, by default this one. Its objects are written to a folder of
their own. The two other hosts see none of its files, unless peerexec is built among them.
The namespaces share the processors of this machine, so the
speed is shown twice: by the processor time of the busiest host, and by a compiler that only sleeps."""

import argparse
import contextlib
import hashlib
import json
import os
import pathlib
import resource
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'tests/lib'))
import harness  # noqa: E402

SLEEP_S, N_CALLS, HOUR_S = 0.3, 100, 3600
SLEEPER = f'''#!/bin/sh
[ "$1" != -v ] || exec gcc "$@"
while [ "$1" != -o ]; do shift; done
sleep {SLEEP_S}; : > "$2"
'''


def write_makefile(path: pathlib.Path, entries: list[dict[str, str]], compiler: str = '') -> None:
    """Each rule has $(LAUNCHER) in front of its compiler."""
    rules = []
    for number, entry in enumerate(entries):
        words = [word for word in shlex.split(entry['command']) if word != 'ccache']
        for option, ending in ('-o', 'o'), ('-MF', 'd'):
            if option in words:
                words[words.index(option) + 1] = str(path.parent / f'objects/{number}.{ending}')
        command = shlex.join([compiler or words[0], *words[1:]]).replace('$', '$$')
        rules.append(f'{number}: ; @cd {shlex.quote(entry["directory"])} && $(LAUNCHER) {command}\n')
    path.write_text(f'all: {" ".join(map(str, range(len(rules))))}\n{"".join(rules)}')


def used_s(pids: list[int]) -> float:
    """Return the processor time of processes, with that of their children that have ended."""
    ticks = 0
    for pid in pids:
        with contextlib.suppress(OSError):
            ticks += sum(map(int, pathlib.Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()[11:15]))
    return float(ticks * harness.TICK_S)


class Cluster:
    def __init__(self, build: pathlib.Path, scratch: pathlib.Path, hosts: list[Any]) -> None:
        self.build, self.scratch, self.here, self.others = build, scratch, hosts[0], hosts[1:]
        self.workers: list[int] = []
        self.launcher = ''
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        (scratch / 'objects').mkdir()

    @contextlib.contextmanager
    def started(self, slots: int) -> Iterator[None]:
        key = '--key', self.scratch / 'key'
        with harness.workers(self.build, self.scratch, self.others, *key, slots=slots) as peers:
            self.workers = [peer.process.pid for peer in peers]
            words = self.build / 'tools/peer-cc', *key, '--join', peers[0].address, '-j', slots
            self.launcher = shlex.join(map(str, words))
            try:
                yield
            finally:
                harness.signal_all(harness.dispatchers(), signal.SIGTERM)

    def make(self, jobs: int, launcher: str) -> tuple[float, list[float], dict[str, bytes], str]:
        """Return the time, the processor time of each host, digests of the files, and what was printed."""
        def look() -> list[float]:
            own = resource.getrusage(resource.RUSAGE_CHILDREN)
            return [own.ru_utime + own.ru_stime + used_s(harness.dispatchers()),
                    *(used_s([pid, *harness.descendants_of(pid)]) for pid in self.workers)]

        before, began = look(), time.monotonic()
        done = harness.run('make', '-r', '-C', self.scratch, '-s', f'-j{jobs}', f'LAUNCHER={launcher}', host=self.here,
                           timeout_s=HOUR_S)
        took, files = time.monotonic() - began, {}
        if done.returncode:
            sys.exit(done.stderr[-2000:])
        for path in (self.scratch / 'objects').iterdir():
            files[path.name] = hashlib.sha256(path.read_bytes()).digest()
            path.unlink()
        return took, [now - old for now, old in zip(look(), before)], files, done.stderr

    def call_ms(self, *launchers: str) -> list[float]:
        """Return the median time to compile a small source with each launcher, in turns."""
        source = self.scratch / 'objects/small.c'
        source.write_text('#include <stdio.h>\nint main (void) { return puts ("") < 0; }\n')
        times: list[list[float]] = [[] for _ in launchers]
        for _ in range(N_CALLS):
            for launcher, own in zip(launchers, times):
                began = time.monotonic()
                harness.run(*shlex.split(launcher), 'gcc', '-c', source.name, host=self.here, cwd=source.parent,
                            check=True)
                own.append(time.monotonic() - began)
        for path in source.parent.iterdir():
            path.unlink()
        return [1000 * statistics.median(own) for own in times]


def calls(cluster: Cluster) -> None:
    plain, here = cluster.call_ms('', cluster.launcher)
    os.mkfifo(gate := cluster.scratch / 'gate')
    with harness.start(*shlex.split(cluster.launcher), 'sh', '-c', f'cat {gate}', host=cluster.here), gate.open('w'):
        again, there = cluster.call_ms('', cluster.launcher)  # the slot of this host is taken
    print(f'a call costs {here - plain:.1f} ms more than gcc ({plain:.1f} ms) here,',
          f'{there - again:.1f} ms more elsewhere')


def builds(cluster: Cluster, entries: list[dict[str, str]]) -> None:
    write_makefile(cluster.scratch / 'Makefile', entries)
    with cluster.started(1):
        calls(cluster)
        _, (alone_s, *_), wanted, warnings = cluster.make(2, '')
        _, hosts_s, found, said = cluster.make(16, cluster.launcher)
    n_other = sum(found.get(name) != digest for name, digest in wanted.items())
    lines = set(warnings.splitlines())
    print(f'{len(entries)} sources: {n_other} of {len(wanted)} files differ, and',
          f'{len(lines ^ set(said.splitlines()))} of {len(lines)} printed lines')
    print(f'processor time: {alone_s:.1f} s alone; {", ".join(f"{own:.1f}" for own in hosts_s)} s on three hosts:',
          f'{alone_s / max(hosts_s):.2f} times as fast')
    (sleeper := cluster.scratch / 'bin/sleeper').parent.mkdir()
    sleeper.write_text(SLEEPER)
    sleeper.chmod(0o755)
    write_makefile(cluster.scratch / 'Makefile', entries, str(sleeper))
    with cluster.started(2):
        one_s, three_s = cluster.make(2, '')[0], cluster.make(32, cluster.launcher)[0]
    print(f'a compiler that sleeps {SLEEP_S} s, two slots a host: {one_s:.1f} s alone, {three_s:.1f} s on three hosts:',
          f'{one_s / three_s:.2f} times as fast')
    if n_other:
        sys.exit(1)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('commands', type=pathlib.Path, nargs='?')
    parser.add_argument('--mbit', type=float, help='rate at which this host sends')
    options = parser.parse_args()
    harness.enter_own_network()
    entries = json.loads((options.commands or options.build / 'compile_commands.json').read_text())
    sources = pathlib.Path(os.path.commonpath([os.path.normpath(os.path.join(entry['directory'], entry['file']))
                                               for entry in entries]))
    hidden = [] if options.build.is_relative_to(sources) else [sources]
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        hosts = [lan.host(), *(harness.Masked(lan.host(), *hidden) for _ in range(2))]
        if options.mbit:
            subprocess.run([*hosts[0].enter, 'tc', *f'qdisc add dev eth0 root tbf rate {options.mbit}mbit'.split(),
                            *'burst 32kb latency 200ms'.split()], check=True)
        builds(Cluster(options.build, pathlib.Path(directory), hosts), entries)


if __name__ == '__main__':
    main()
