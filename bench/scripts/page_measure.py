"""Measure one section of page.py that peer-bench does not cover, with the workloads of the scripts beside this one.

Everything runs in network namespaces without a route out. docs/benchmarks.md describes each measurement."""

from __future__ import annotations

import argparse
import collections
import concurrent.futures
import contextlib
import importlib
import json
import math
import os
import pathlib
import platform
import re
import shlex
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any

import commands
import compile as compiling
import loop_trees
import python as pools
import rival_systems
import rivals
import snapshots
import spread
from rival_isolation import isolate
from rival_systems import NEAR, PeerExecutor, harness

SIZES = {**rivals.SIZES, 'sort': 250, 'sort-hosts': 250, 'true': 1000, 'pool': 5000, 'faults': 64, 'sources': 16,
         'small sources': 30, 'matrix': 1024, 'grid': 2048, 'wide': 1024, 'mandelbrot': 1000, 'stencil': 200,
         'table': 200, 'spread': 100, 'spread hosts': 16, 'programs': 1000}
WIDE_HOSTS, WIDE_SLOTS, WIDE_S = 8, 32, 2
SMOKE_SHARE = 25
WORKER_TTL = '1s'  # Dask checks this often, but waits for at least ten heartbeats, which is 5 s


class Run:
    def __init__(self, options: argparse.Namespace, scratch: pathlib.Path, lan: Any) -> None:
        self.build, self.rounds, self.scratch, self.lan = options.build, range(options.repeats), scratch, lan
        self.sizes = {case: max(2, n // SMOKE_SHARE) if options.smoke else n for case, n in SIZES.items()}
        self.program, self.is_smoke = str(self.build / 'tools/peer-run'), options.smoke
        self.figures: dict[str, list[float]] = collections.defaultdict(list)
        self.versions: dict[str, str] = {}

    @contextlib.contextmanager
    def timed(self, case: str, system: str) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.figures[f'{case}|{system}|'].append(round(time.monotonic() - began, 5))

    def note_version(self, name: str, program: str) -> None:
        self.versions[name] = re.findall(r'\d[\d.]+', harness.run(program, '--version').stdout)[0]

    @contextlib.contextmanager
    def suite(self, *cases: str) -> Iterator[rivals.Suite]:
        rivals.SIZES.update(self.sizes)
        suite = rivals.Suite(argparse.Namespace(build=self.build, repeats=len(self.rounds), scale=1, case=cases),
                             self.scratch)
        with open(os.devnull, 'w') as nowhere, contextlib.redirect_stderr(nowhere):  # its progress line
            yield suite
        for case, systems in suite.figures.items():
            for system, rows in systems.items():
                self.figures[f'{case}|{system}|'] = [round(row[0], 5) for row in rows]

    def kernels(self) -> None:
        for _ in self.rounds:
            done = harness.run(self.build / 'bench/kernels', '--px-cluster', 'none', '--px-devices', 0,
                               self.sizes['matrix'], self.sizes['grid'], 1, env=harness.with_devices(), check=True)
            rows = re.findall(r'([\d.]+) ms +([\d.]+) ms', done.stdout)
            for case, times in zip(('matrix', 'grid', 'resident'), rows):
                for system, took_ms in zip(('plain OpenCL', 'peerexec'), times):
                    self.figures[f'{case}|{system}|'].append(float(took_ms))

    def true(self) -> None:
        slots, lines = str(len(os.sched_getaffinity(0))), ''.join(f'{number}\n' for number in range(self.sizes['true']))
        for _ in self.rounds:
            for name, words in ('peer-run', [self.program, '--cluster', 'none', '--']), \
                    ('xargs -P', ['xargs', '-P', slots, '-n', '1']), ('GNU parallel', ['parallel', '-j', slots]):
                with self.timed('true', name):
                    commands.wall_s([*words, 'true'], lines)
        self.note_version('GNU parallel', 'parallel')
        self.note_version('xargs', 'xargs')

    def python(self, name: str) -> None:
        needs, opened = next(row[1:] for row in rival_systems.ALL if row[0] == name)
        far = self.lan.host()
        with self.suite('empty', 'python-metg', 'arguments', 'broadcast', 'chain') as suite:
            with opened(self.build, self.scratch, far) as system:
                suite.measure_calls(name, system)
            if name == 'peerexec':
                suite.measure_tls(far)
        if name == 'peerexec':
            self.versions['Python'] = platform.python_version()
        else:
            module = importlib.import_module('ndcctools.taskvine' if needs == 'ndcctools' else needs)
            self.versions[name.removesuffix('+TLS')] = module.__version__

    def commands(self, name: str) -> None:
        opened = next(row[2] for row in rival_systems.ALL if row[0] == name)
        with self.suite(*rivals.COMMANDS) as suite, opened(self.build, self.scratch, self.lan.host()) as system:
            suite.measure_commands(name, system)

    def wide(self) -> None:
        key, n = ('--key', self.scratch / 'key'), self.sizes['wide']
        hosts = [self.lan.host() for _ in range(WIDE_HOSTS)]
        harness.run(self.build / 'tools/peerd', '--new-key', key[1])
        with harness.workers(self.build, self.scratch, hosts, *key, slots=WIDE_SLOTS) as peers:
            harness.wait_for(lambda: len(harness.top(self.build, peers[0].address, *key)) >= WIDE_HOSTS)
            for _ in self.rounds:
                with self.timed('wide', 'peerexec'):
                    harness.run(self.program, *key, '--not-here', '--no-shared', '--join', peers[0].address, '--',
                                'sleep', ':::', *[WIDE_S] * n, cwd=self.scratch, check=True)
        self.figures['wide|ideal (computed)|'] = [math.ceil(n / WIDE_HOSTS / WIDE_SLOTS) * WIDE_S]

    def spread(self) -> None:
        size = self.sizes['spread'] * rivals.MB
        one_transfer_s = round(spread.one_transfer_s(size), 5)
        for case, kills in ('none', 0), ('killed', 1):
            for _ in self.rounds:
                took_s, n_served = spread.measure(self.build, self.sizes['spread hosts'], size, kills)
                self.figures[f'{case}|peerexec|'].append(round(took_s, 5))
                self.figures[f'served|{case}|'].append(n_served)
            self.figures[f'{case}|one transfer|'] = [one_transfer_s]

    def loops(self) -> None:
        mandelbrot, alone = ('mandelbrot', self.sizes['mandelbrot'], 1), snapshots.ALONE
        stencil, table = ('stencil', 2000, self.sizes['stencil']), ('table', self.sizes['table'], 1)
        with snapshots.two_hosts(self.build, self.scratch, self.lan) as (run, join, _):
            rows: list[Any] = [(f'local {work[0]}', 'OpenMP', ('px', *work, *alone), (schedule, *work, *alone))
                               for schedule, work in (('dynamic', mandelbrot), ('static', stencil))]
            rows += [(f'remote {work[0]}', 'one local slot', ('px', *work, *join, '--px-not-here'),
                      ('px', *work, *alone, '--px-slots', 1)) for work in (mandelbrot, table)]
            for case, other, *sides in rows:
                times = snapshots.alternate(case, len(self.rounds), run, *sides)
                self.figures[f'{case}|peerexec|'], self.figures[f'{case}|{other}|'] = times

    def time_steps(self, n_steps: int, *workloads: str) -> None:
        given = argparse.Namespace(build=self.build, repeats=len(self.rounds), steps=2 * self.is_smoke)
        with loop_trees.Cluster(given, self.lan) as cluster:
            for _ in range(3):
                cluster.add(self.lan.host(), 5)
            for workload in workloads:
                for run in cluster.repeat(workload, n_steps):
                    for case, seconds in zip(('first', 'later'), loop_trees.first_and_later([run])):
                        self.figures[f'{case}|{workload}|'].append(round(seconds, 5))
                    by_host = zip(*(step.received_mb for step in run))
                    self.figures[f'received|{workload}|'].append(round(max(map(sum, by_host)), 3))
            if len({tuple(cluster.checksums[shape]) for shape in workloads if shape in loop_trees.SHAPES}) > 1:
                sys.exit('the result of a nested loop differs from that of the flat loop')

    def nested(self) -> None:
        self.time_steps(5, *loop_trees.SHAPES, 'phases')

    def steps(self) -> None:
        self.time_steps(10, 'slices', 'scattered', 'whole', 'stencil')

    def adverse(self) -> None:
        given = argparse.Namespace(build=self.build, repeats=len(self.rounds), steps=2 * self.is_smoke)
        for workload in loop_trees.ADVERSE:
            with loop_trees.Cluster(given, self.lan) as cluster:
                for first, *_, last in loop_trees.adverse_ratios(cluster, workload, 4):
                    self.figures[f'first|{workload}|'].append(round(first, 3))
                    self.figures[f'last|{workload}|'].append(round(last, 3))

    def decisions(self) -> None:
        seeds = f'300001..{300000 + self.sizes["programs"]}'
        done = harness.run(self.build / 'tests/tune/decisions', seeds, timeout_s=600)
        rows = re.findall(r'ok \d+ - (.*): ([\d.]+) % of', done.stdout)
        if f'1..{len(rows)}' not in done.stdout.split():  # its exit code also reports a share beyond its bound
            sys.exit(f'{done.stderr}{done.args[0]} has not finished')
        for outcome, percent in rows:
            self.figures[f'programs|{outcome}|'] = [float(percent)]

    def pool(self) -> None:
        pools.N = max(100, self.sizes['pool'])
        for _ in self.rounds:
            for name in 'PeerExecutor', 'ProcessPoolExecutor':
                with PeerExecutor(cluster='none', program=self.program) if name == 'PeerExecutor' else \
                        concurrent.futures.ProcessPoolExecutor() as executor:
                    list(executor.map(pools.slow, range(8)))  # all workers have started
                    for case in pools.single, pools.chunked:
                        with self.timed(case.__name__, name):
                            case(executor)

    def sort(self) -> None:
        with self.suite('sort', 'sort-hosts') as suite:
            suite.measure_sort([self.lan.host(), self.lan.host()])

    # ---- a worker that is killed or frozen ----

    @contextlib.contextmanager
    def our_cluster(self, hosts: list[Any]) -> Iterator[tuple[Any, int]]:
        """Yield an executor with a worker on each host, and the process of the last worker."""
        scratch = tempfile.mkdtemp(dir=self.scratch)
        key = '--key', f'{scratch}/key'
        harness.run(self.build / 'tools/peerd', '--new-key', key[1])
        with harness.workers(self.build, scratch, hosts, *key, slots=1) as peers, \
                PeerExecutor(*key, '--not-here', '--no-shared', '--join', peers[0].address,
                             program=self.program) as executor:
            yield executor, peers[-1].process.pid

    @contextlib.contextmanager
    def dask_cluster(self, hosts: list[Any]) -> Iterator[tuple[Any, int]]:
        isolate()
        importlib.import_module('dask').config.set({'distributed.scheduler.worker-ttl': WORKER_TTL})
        distributed = importlib.import_module('distributed')
        with distributed.LocalCluster(n_workers=0, host=NEAR, dashboard_address=None, silence_logs=50) as cluster, \
                distributed.Client(cluster) as client:
            workers = [harness.start(sys.executable, '-m', 'distributed.cli.dask_worker', cluster.scheduler_address,
                                     '--nthreads', 1, '--no-nanny', '--no-dashboard', host=host,
                                     stderr=subprocess.DEVNULL, cwd=pathlib.Path(__file__).parent) for host in hosts]
            try:
                client.wait_for_workers(len(hosts))
                yield client, workers[-1].pid
            finally:
                harness.signal_all([worker.pid for worker in workers], signal.SIGKILL)

    def lose_worker(self, name: str, executor: Any, pid: int, fault: str) -> None:
        n, options = self.sizes['faults'], {'pure': False} if name == 'Dask' else {}
        for _ in range(5):  # until all four workers have started: three cannot do 40 calls in the time of 14
            began = time.monotonic()
            for future in [executor.submit(pools.slow, -1, **options) for _ in range(40)]:
                future.result()
            if time.monotonic() - began < 14 * pools.SLOW_S:
                break
        victims = [pid, *harness.descendants_of(pid)] if fault != 'none' else []
        with self.timed(fault, name):
            for number, future in enumerate([executor.submit(pools.slow, number, **options) for number in range(n)]):
                if number == n // 2:
                    harness.signal_all(victims, signal.SIGKILL if fault == 'killed' else signal.SIGSTOP)
                assert future.result() == number
        harness.signal_all(victims, signal.SIGKILL)

    def faults(self, name: str) -> None:
        hosts = [self.lan.host() for _ in range(4)]
        for faults in [('none', 'killed'), ('frozen',)] * len(self.rounds):
            with (self.dask_cluster if name == 'Dask' else self.our_cluster)(hosts) as (executor, pid):
                for fault in faults:
                    self.lose_worker(name, executor, pid, fault)

    # ---- compiling ----

    def compile(self) -> None:
        for environment in os.environ, harness.ENVIRONMENT:  # a compiler cache would answer in place of gcc
            environment['PATH'] = ':'.join(path for path in environment['PATH'].split(':') if 'ccache' not in path)
        hosts = [self.lan.host() for _ in range(3)]
        cluster = compiling.Cluster(self.build, self.scratch, hosts)
        entries = [entry for entry in json.loads((self.build / 'compile_commands.json').read_text())
                   if re.search(r'/src/core/\w+\.c$', entry['file']) and entry['output'].startswith('src/')]
        entries = list({entry['file']: entry for entry in entries}.values())[:self.sizes['sources']]
        compiling.write_makefile(self.scratch / 'Makefile', entries)
        compiling.N_CALLS, self.sizes['sources'] = self.sizes['small sources'], len(entries)
        # distcc reads its hosts from the environment, and would hide a failure by compiling locally.
        harness.ENVIRONMENT.update(DISTCC_DIR=str(self.scratch), DISTCC_FALLBACK='0')
        with cluster.started(1), contextlib.ExitStack() as stack:
            for host in hosts[1:]:
                stack.enter_context(rival_systems.started(
                    'env', 'TMPDIR=/tmp', 'distccd', '--daemon', '--no-detach', '--nice', 0, '--jobs', 2,
                    '--listen', host.address, '--allow', hosts[0].address, host=host))
                harness.wait_for(lambda: ':3632' in harness.run('ss', '-ltn', host=host).stdout)
            harness.ENVIRONMENT['DISTCC_HOSTS'] = f'localhost/1 {hosts[1].address}/1 {hosts[2].address}/1'
            for _ in self.rounds:
                for name, jobs, launcher in ('gcc, one host', 2, ''), ('peer-cc', 6, cluster.launcher), \
                        ('distcc', 3, 'distcc'):
                    self.figures[f'build|{name}|'].append(round(cluster.make(jobs, launcher)[0], 5))
            harness.ENVIRONMENT['DISTCC_HOSTS'] = hosts[1].address
            os.mkfifo(gate := self.scratch / 'gate')
            with harness.start(*shlex.split(cluster.launcher), 'sh', '-c', f'cat {gate}', host=hosts[0]), \
                    gate.open('w'):  # the local slot is taken
                for _ in self.rounds:
                    times = cluster.call_ms('', cluster.launcher, 'distcc')
                    for name, took_ms in zip(('gcc, local', 'peer-cc', 'distcc'), times):
                        self.figures[f'small|{name}|'].append(round(took_ms, 3))
        self.note_version('distcc', 'distcc')


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('section', help='a method of Run; a dash separates its argument')
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--smoke', action='store_true')
    parser.add_argument('--json', type=pathlib.Path, required=True)
    options = parser.parse_args()
    if options.smoke:
        rivals.METG_EFFICIENCY = 0.05  # which a busy machine reaches too
    harness.enter_own_network()
    with harness.Lan() as lan:
        harness.ip(f'addr add {NEAR}/24 dev lan')
        scratch = pathlib.Path(tempfile.mkdtemp())  # page.py removes it, once no process can write to it any more
        run, (method, *arguments) = Run(options, scratch, lan), options.section.split('-')
        getattr(run, method)(*arguments)
        options.json.write_text(json.dumps({'figures': run.figures, 'versions': run.versions, 'sizes': run.sizes}))


if __name__ == '__main__':
    main()
