"""Measure one run of a command workload of speedup.py, with peerexec or a rival, and check its outputs.

All hosts have their homes at the same path. The submitter's home contains the project. A worker finds its home empty,
and also the directories of the submitter's Python environment. Daemons start at full speed, before the measured time.
"""

from __future__ import annotations

import contextlib
import json
import lzma
import pathlib
import select
import shlex
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any, NamedTuple

import rival_isolation
import spread
from page_speedup import LOCAL, OURS, RIVALS
from speedup_hosts import PERIOD_US, QUOTA_US, Host, Place, Point, start_workers, harness

# A measured process prints a line when it is ready, starts when it reads one, and then prints its exit code. It stays
# alive after that, so that its CPU time can be read. This shell does so for an ordinary command.
GATE = 'sh', '-c', 'echo && read -r _ && "$@" </dev/null >&2; echo $?; read -r _', 'sh'
PR_SET_CHILD_SUBREAPER = 36
OBSERVER = '10.9.0.254'  # the address of this process, which belongs to no host
XZ, MAKE = ('xz', '-6', '-k'), ('make', '-s', '-j', 32)
VINE_PORT, DISTCC_PORT, DASK_PORT = 9123, 3632, 8786
PACKAGES = pathlib.Path(__file__).resolve().parents[2] / 'tools/python'


class Cluster(NamedTuple):
    build: pathlib.Path
    scratch: pathlib.Path
    work: pathlib.Path  # the submitter's copy of the project
    hosts: list[Host]  # the submitter, and then the workers

    def tool(self, name: str) -> list[Any]:
        """Start the workers' daemons, and return the words with which a tool uses them. The tool has one local slot,
        because its host has one CPU. An explicit "-j 1" would also make peer-run commit in the order of the inputs."""
        return [self.build / 'tools' / name, *start_workers(self.build, self.scratch, self.hosts[1:])]


def cpu_s(pids: list[int]) -> float:
    """Return the CPU time of these processes and of all their descendants, including those that have exited."""
    paths = [pathlib.Path(f'/proc/{each}/stat') for pid in pids for each in (pid, *harness.descendants_of(pid))]
    return harness.TICK_S * sum(int(ticks) for line in harness.read_each(paths, pathlib.Path.read_text).values()
                                for ticks in line.rpartition(')')[2].split()[11:15])


def start_on(host: Host, *command: object, **more: Any) -> Any:
    """Start a process that adopts its orphans, such as the dispatcher of peer-sh, so that cpu_s () finds them."""
    return harness.start(*command, host=host, env=host.environment, **more,
                         preexec_fn=lambda: harness.call_libc('prctl', PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0))


class Submission:
    """The measured process on the submitter, which behaves like GATE."""

    def __init__(self, cluster: Cluster, *command: object) -> None:
        self.host = cluster.hosts[0]
        self.process = start_on(self.host, *command, cwd=cluster.work, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.pids = [self.process.pid]  # the roots of all processes of the host

    def begin(self) -> None:
        if self.process.stdout.readline() != '\n':
            sys.exit('the submitting process did not start')
        self.host.slow_down(self.process.pid)
        self.bytes_before, self.cpu_before_s = spread.counted(self.host.network), cpu_s(self.pids)
        self.began = time.monotonic()
        print(file=self.process.stdin, flush=True)

    def finish(self) -> dict[str, Any]:
        code = self.process.stdout.readline().strip()
        took_s, (received, sent) = time.monotonic() - self.began, spread.counted(self.host.network)
        if code != '0':
            sys.exit(f'the submitting process has exited with code {code or self.process.wait()}')
        return {'seconds': took_s, 'sent_mb': (sent - self.bytes_before[1]) / 1e6,
                'submitter_received_mb': (received - self.bytes_before[0]) / 1e6,
                'cpu_s': cpu_s(self.pids) - self.cpu_before_s}


def time_command(cluster: Cluster, *command: object) -> dict[str, Any]:
    submission = Submission(cluster, *GATE, *command)
    submission.begin()
    return submission.finish()


def wait_for_port(host: Host, port: int, process: Any) -> None:
    harness.wait_for(lambda: process.poll() is not None or
                     f':{port} ' in harness.run('ss', '-ltn', host=host.network).stdout)
    if process.poll() is not None:
        sys.exit(f'the server for port {port} on {host.name} has exited with code {process.returncode}')


# ---- import ----

def await_imports(server: socket.socket, submission: Submission, hosts: list[Host], version: str) -> list[float]:
    """Return the seconds after which each host has reported its import. Only then may the commands exit."""
    times: dict[str, float] = {}
    with contextlib.ExitStack() as connections:
        while len(times) < len(hosts):
            if server not in select.select([server, submission.process.stdout], [], [])[0]:
                submission.finish()
                sys.exit(f'only {len(times)} of {len(hosts)} hosts have imported scikit-learn')
            connection, (address, _) = server.accept()
            times.setdefault(address, time.monotonic() - submission.began)
            with connections.enter_context(connection).makefile() as stream:
                report = stream.readline().strip()
            if report != version or address not in (host.address for host in hosts):
                sys.exit(f'{address} has imported scikit-learn "{report}", but only workers should import {version}')
    return list(times.values())


def run_import(cluster: Cluster, system: str, settings: dict[str, Any]) -> dict[str, Any]:
    """The time ends with the last import. "exited_s", the traffic and the CPU time include the commands' validation."""
    harness.ip(f'addr add {OBSERVER}/24 dev lan')
    cluster.hosts[0].environment.update(settings['environment'])
    with socket.create_server((OBSERVER, 0)) as server:
        command = [settings['python'], 'importer.py', *server.getsockname()]
        hosts = cluster.hosts if system == LOCAL else cluster.hosts[1:]
        if system == OURS:  # without --halt, the other commands would wait forever for one that has failed
            command = [*cluster.tool('peer-run'), '--not-here', '--halt', 'now,fail=1', '--', *command,
                       ':::', *range(len(hosts))]
        submission = Submission(cluster, *GATE, *command)
        submission.begin()
        times = await_imports(server, submission, hosts, settings['version'])
    result = submission.finish()
    return {**result, 'seconds': max(times), 'first_s': min(times), 'exited_s': result['seconds']}


# ---- xz ----

def time_taskvine(cluster: Cluster, names: list[str], settings: dict[str, Any]) -> dict[str, Any]:
    for host in cluster.hosts:
        host.environment['CATALOG_HOST'] = harness.ENVIRONMENT['CATALOG_HOST']
    submission = Submission(cluster, settings['python'], pathlib.Path(__file__).with_name('speedup_taskvine.py'),
                            VINE_PORT, len(cluster.hosts), shlex.join(XZ), *names)
    wait_for_port(submission.host, VINE_PORT, submission.process)
    workers = [start_on(host, settings['worker'], '--cores', 1, submission.host.address, VINE_PORT,
                        stdout=subprocess.DEVNULL) for host in cluster.hosts]
    select.select([submission.process.stdout], [], [])  # the manager is ready when all workers have connected
    for host, worker in zip(cluster.hosts, workers):
        host.slow_down(worker.pid)
    submission.pids.append(workers[0].pid)
    submission.begin()
    return submission.finish()


def run_xz(cluster: Cluster, system: str, settings: dict[str, Any]) -> dict[str, Any]:
    inputs = sorted(pathlib.Path(settings['project']).iterdir())
    names = [path.name for path in inputs]
    result = time_command(cluster, *cluster.tool('peer-run'), '--', *XZ, ':::', *names) if system == OURS else \
        time_taskvine(cluster, names, settings)
    for path in inputs:
        with contextlib.suppress(FileNotFoundError, lzma.LZMAError):
            if lzma.decompress((cluster.work / f'{path.name}.xz').read_bytes()) == path.read_bytes():
                continue
        sys.exit(f'{path.name}.xz is missing, or does not decompress to its input')
    return result


# ---- build ----

def time_distcc(cluster: Cluster) -> dict[str, Any]:
    submitter, *workers = cluster.hosts
    for host in workers:
        host.environment['TMPDIR'] = '/dev/shm'  # distccd changes to a user who cannot enter the home
        daemon = start_on(host, 'distccd', '--daemon', '--no-detach', '--nice', 0, '--jobs', 1, '--log-stderr',
                          '--log-level', 'error', '--listen', host.address, '--allow', submitter.address)
        wait_for_port(host, DISTCC_PORT, daemon)
        host.slow_down(daemon.pid)
    # By default, distcc would hide a failure by compiling locally.
    submitter.environment.update(DISTCC_HOSTS=' '.join(['localhost/1', *(f'{host.address}/1' for host in workers)]),
                                 DISTCC_FALLBACK='0')
    return time_command(cluster, *MAKE, 'CC=distcc gcc')


def run_build(cluster: Cluster, system: str, settings: dict[str, Any]) -> dict[str, Any]:
    """distcc compiles preprocessed sources, whose objects may differ from the local ones, so they only must exist."""
    result = time_command(cluster, *MAKE, f'SHELL={shlex.join(map(str, cluster.tool("peer-sh")))}') \
        if system == OURS else time_distcc(cluster)
    for expected in sorted((reference := pathlib.Path(settings['reference'])).rglob('*.o')):
        path = cluster.work / (name := expected.relative_to(reference))
        if not path.exists() or system == OURS and path.read_bytes() != expected.read_bytes():
            sys.exit(f'{name} is missing, or differs from the object of the local compiler')
    return result


# ---- search ----

def start_dask(cluster: Cluster, python: str) -> tuple[str, list[list[int]]]:
    """Return the scheduler's address, and the processes of each host. Dask's workers need the code installed."""
    submitter, address = cluster.hosts[0], f'tcp://{cluster.hosts[0].address}:{DASK_PORT}'
    for host in cluster.hosts:
        host.environment.update(PYTHONPATH=harness.ENVIRONMENT['PYTHONPATH'], DASK_LOGGING__DISTRIBUTED='critical')
    scheduler = start_on(submitter, python, '-m', 'distributed.cli.dask_scheduler', '--host', address, '--no-dashboard')
    wait_for_port(submitter, DASK_PORT, scheduler)
    workers = [start_on(host, python, '-m', 'distributed.cli.dask_worker', address, '--nthreads', 1, '--no-nanny',
                        '--no-dashboard', '--host', host.address) for host in cluster.hosts]
    return address, [[scheduler.pid, workers[0].pid], *([worker.pid] for worker in workers[1:])]


def run_search(cluster: Cluster, system: str, settings: dict[str, Any]) -> dict[str, Any]:
    """"busy" is the share of all hosts' CPU time that goes into the fits and their scoring. The hosts warm up at
    full speed."""
    submitter = cluster.hosts[0]
    if system == OURS:
        words = ['peerexec', *cluster.tool('peer-run')]
        submitter.environment.update(settings['environment'], PYTHONPATH=str(PACKAGES))
        pids = [host.speed_up() for host in cluster.hosts]
    else:
        address, pids = start_dask(cluster, settings['python'])
        words = ['dask', address]
    submission = Submission(cluster, settings['python'], 'speedup_search.py', path := cluster.scratch / 'search.json',
                            len(cluster.hosts), settings['n_fits'], *words)
    select.select([submission.process.stdout], [], [])
    for host, own in zip(cluster.hosts, pids):
        for pid in own:
            host.slow_down(pid)
    submission.pids += pids[0]
    submission.begin()
    result = submission.finish()
    submitter.speed_up()
    print(file=submission.process.stdin, flush=True)
    if submission.process.stdout.readline() != '\n' or not (found := json.loads(path.read_text()))['is_right']:
        sys.exit('the scores differ from those of the serial search')
    slowdown = PERIOD_US / QUOTA_US if submitter.group else 1
    return {**result, 'fit_s': found['fits_cpu_s'] / settings['n_fits'],
            'busy': slowdown * found['fits_cpu_s'] / len(cluster.hosts) / result['seconds']}


RUNNERS: dict[str, Callable[[Cluster, str, dict[str, Any]], dict[str, Any]]] = {
    'import': run_import, 'xz': run_xz, 'build': run_build, 'search': run_search}


def run(build: pathlib.Path, scratch: pathlib.Path, point: Point, places: list[Place],
        settings: dict[str, Any]) -> dict[str, Any]:
    """Call this only in the namespaces of a run, whose end removes the processes and the mounts."""
    if point.system in RIVALS.values():
        rival_isolation.isolate()
    (home := scratch / 'home').mkdir()
    harness.run('mount', '-t', 'tmpfs', 'none', home, check=True)  # like the workers' homes
    shutil.copytree(settings['project'], work := home / 'work')
    lan = harness.Lan()
    hidden = settings.get('hidden', []) if point.system == OURS else []
    hosts = [Host(lan, place, home, [*hidden, home] if number else [])
             for number, place in enumerate(places)]
    return RUNNERS[point.workload](Cluster(build, scratch, work, hosts), point.system, settings)
