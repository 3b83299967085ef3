"""The hosts in slow motion of speedup.py: their quotas of CPU time, their links, and their daemons."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shlex
import signal
import sys
from collections.abc import Sequence
from typing import Any, NamedTuple

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
import harness  # noqa: E402

# The quota is a tenth of the period, and the smallest that the kernel accepts. It keeps a host's pauses short.
QUOTA_US, PERIOD_US, HOSTS_PER_CPU = 1000, 10000, 8
SHAPE = 'root tbf rate 100mbit burst 256k latency 400ms'
CGROUPS = pathlib.Path('/sys/fs/cgroup')


class Point(NamedTuple):
    """The workload, system and number of hosts of one run."""
    workload: str
    size: int
    system: str
    n_hosts: int

    def __str__(self) -> str:
        return f'{self.workload}, {self.system}, {self.n_hosts} host{"s" * (self.n_hosts > 1)}'


class Place(NamedTuple):
    """The share of the machine that one host gets."""
    cpu: int
    group: str  # the directory of its cgroup; empty at full speed


class Host:
    """A host with one CPU, a limited link and an empty home. It cannot see its quota, as a real host has none."""

    def __init__(self, lan: Any, place: Place, home: pathlib.Path, hidden: Sequence[object] | None = None) -> None:
        """`hidden` lists the directories that each process of the host finds empty; by default, only the home."""
        self.network, self.group = lan.host(), place.group
        self.daemon: Any = None
        self.name, self.address = f'host{self.network.number}', self.network.address
        temporary = shlex.quote(str(home / 'tmp'))
        masked = harness.Masked(self.network, *([home] if hidden is None else hidden), '/dev/shm', CGROUPS,
                                script=f'echo {self.name} >/proc/sys/kernel/hostname && mkdir -p {temporary}')
        self.enter = ['taskset', '-c', str(place.cpu), 'unshare', '--uts', '--ipc', *masked.enter]
        self.environment = {'HOME': str(home), 'TMPDIR': str(home / 'tmp'),
                            harness.MARK: harness.ENVIRONMENT[harness.MARK],
                            # The builds must compile, so ccache's compilers are left out.
                            'PATH': ':'.join(part for part in harness.ENVIRONMENT['PATH'].split(':')
                                             if 'ccache' not in part)}
        if self.group:
            harness.run(*f'tc qdisc add dev eth0 {SHAPE}'.split(), host=self.network, check=True)
            harness.run(*f'tc qdisc add dev {self.network.port} {SHAPE}'.split(), check=True)

    def slow_down(self, pid: int) -> None:
        """Put a process and its descendants under the host's quota."""
        if self.group:
            with contextlib.suppress(ProcessLookupError):
                pathlib.Path(self.group, 'cgroup.procs').write_text(str(pid))
            for child in harness.children_of(pid):
                self.slow_down(child)

    def kill(self) -> None:
        """Kill the daemon and its executors."""
        pid = self.daemon.process.pid
        harness.signal_all([pid, *harness.descendants_of(pid)], signal.SIGKILL)

    def speed_up(self) -> list[int]:
        """Take all processes out of the host's quota, and return them."""
        pids = pathlib.Path(self.group, 'cgroup.procs').read_text().split() if self.group else []
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                pathlib.Path(self.group).parents[1].joinpath('cgroup.procs').write_text(pid)
        return list(map(int, pids))


def start_workers(build: pathlib.Path, scratch: pathlib.Path, hosts: list[Host], prefix: str = '--') -> list[Any]:
    """Start a peerd on each host, wait until all have met, and return the options with which a program joins them."""
    if not hosts:
        return [f'{prefix}cluster', 'none']
    harness.run(build / 'tools/peerd', '--new-key', key := scratch / 'key', check=True)
    peers: list[Any] = []
    for host in hosts:
        join = ['--join', peers[0].address] if peers else []
        peers.append(harness.Peerd(build, scratch, host.name, '--cluster', 'none', '--key', key, '--listen',
                                   f'tcp://{host.address}:*', *join, host=host, modules=(), env=host.environment))
        if not peers[-1].address:
            sys.exit(f'peerd did not start: {peers[-1].log.read_text()}')
    harness.wait_for(lambda: len(harness.top(build, peers[0].address, '--key', key, host=hosts[0])) == len(hosts))
    for host, peer in zip(hosts, peers):
        host.daemon = peer
        host.slow_down(peer.process.pid)
    return [f'{prefix}key', key, f'{prefix}join', peers[0].address]


def remove_group(group: pathlib.Path) -> None:
    harness.wait_for(lambda: not (group / 'cgroup.procs').read_text())  # killed processes take a moment to exit
    group.rmdir()


def make_groups(stack: contextlib.ExitStack, n_groups: int) -> list[str]:
    """Return a cgroup with a quota for each host. Their parent has the highest weight, so that other processes of the
    machine cannot take a host's share."""
    def make(group: pathlib.Path, settings: dict[str, Any]) -> pathlib.Path:
        group.mkdir()
        stack.callback(remove_group, group)
        for name, value in settings.items():
            with open(group / name, 'r+') as file:  # which does not create a file that the kernel lacks
                file.write(str(value))
        return group

    own = f'peerexec-speedup-{os.getpid()}'
    quota: dict[str, Any]
    if (CGROUPS / 'cgroup.controllers').exists():
        parent = make(CGROUPS / own, {'cpu.weight': 10000, 'cgroup.subtree_control': '+cpu'})
        quota = {'cpu.max': f'{QUOTA_US} {PERIOD_US}'}
    else:
        parent = make(CGROUPS / 'cpu' / own, {'cpu.shares': 262144})
        quota = {'cpu.cfs_period_us': PERIOD_US, 'cpu.cfs_quota_us': QUOTA_US}
    return [str(make(parent / str(number), quota)) for number in range(n_groups)]


def make_places(stack: contextlib.ExitStack, is_slow: bool) -> list[Place]:
    cpus = sorted(os.sched_getaffinity(0)) * HOSTS_PER_CPU
    try:
        return list(map(Place, cpus, make_groups(stack, len(cpus)) if is_slow else [''] * len(cpus)))
    except OSError as error:
        sys.exit(f'speedup.py: cannot limit the CPU time of the hosts: {error}. The script needs the cpu controller of '
                 f'cgroup v1 or v2 in {CGROUPS}; in a container, that directory must be writable')
