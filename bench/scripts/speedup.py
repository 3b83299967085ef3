#!/usr/bin/env python3
"""Measure programs on 1 to 16 hosts in slow motion, beside a fixed split, and commands on 16, beside other tools.

    python3 bench/scripts/speedup.py BUILD [--only WORKLOAD]... [--hosts 1,2,4] [--python PYTHON] [--json FILE]

Each host is a network namespace with a tenth of one CPU and a tenth of 1 Gbit/s, so that a small machine holds many
hosts that cannot slow each other down. The program runs on the first host, with one slot. Each other host runs a
default peerd with a key and one slot. Every run gets new hosts, so it is the program's first run on its cluster.
Runs on few hosts go side by side, as long as their quotas leave a fifth of each CPU free.

The programs are a task tree, a loop and time steps. In the fixed split, each of N hosts runs the serial program on 1/N
of the work, without any communication. Every answer of peerexec is compared with that of the serial program.

The irregular trees run only on the largest number of hosts, and count how often their leaves are computed. The deep
search runs once more while three workers are killed, after a quarter, a half and three quarters of its leaves.

The command workloads also run only on the largest number of hosts. In "import", every worker imports scikit-learn from
the submitter's environment, beside one worker alone and a local import. "xz" compresses files with peer-run and with
TaskVine. "build" compiles C sources with make, through peer-sh and through distcc. "search" is a grid search of
scikit-learn on warm workers, through our joblib backend and through Dask's.

Needs root, tc, and the cpu controller of cgroup v1 or v2. Exit: 0; 1 a run failed, or this machine cannot emulate the
hosts; 2 usage; 130 interrupted."""

from __future__ import annotations

import argparse
import collections
import contextlib
import json
import math
import os
import pathlib
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Generator
from typing import Any, NamedTuple

import page_section
import page_speedup
import speedup_commands
import speedup_plans
import spread
from page_speedup import COMMANDS, KILLED, OURS, SHAPES, SPLIT
from speedup_hosts import HOSTS_PER_CPU, Host, Place, Point, harness, make_places, start_workers
from speedup_plans import Plan

GATE = 'sh', '-c', 'echo && read -r _ && exec "$@"', 'sh'  # entering a host is not part of the measured time
N_KILLED = 3
QUEENS_GROWTH = 6.5  # the work of a board, divided by that of the next smaller one


class Workload(NamedTuple):
    parallel: str  # the program in the build directory, and the words before the size
    serial: str
    size: int
    parts_add_up: bool  # whether the answers of a fixed split add up to the whole answer


WORKLOADS = {
    'tree': Workload('bench/speedup-queens --size', 'bench/speedup-queens-split', 16, True),
    'loop': Workload('bench/speedup-render', 'bench/speedup-render', 1024, True),
    'steps': Workload('bench/speedup-nbody', 'bench/speedup-nbody', 32, False),
    'bytes': Workload('bench/speedup-relax', 'bench/speedup-relax', 200, False),
    **{name: Workload(f'bench/speedup-trees {name}', f'bench/speedup-trees {name}', size, True)
       for name in SHAPES for size in [11264 if name == 'deep' else 1024]},
}
BY_DEFAULT = 'tree', 'loop', 'steps', *SHAPES, *COMMANDS


def answer_in(output: str) -> int:
    return int(re.findall(r'^(?:solutions|checksum) (\d+)$', output, re.M)[0])


# ---- one run, in namespaces of its own ----

def time_commands(hosts: list[Host], commands: list[list[Any]],
                  meanwhile: Callable[[Any], dict[str, Any]] = lambda process: {}) -> dict[str, Any]:
    """Start the commands at once, on the first hosts, and call `meanwhile` with the first process. Return its figures,
    the time until all have ended, their answers, and the traffic of the first host and of the median other one."""
    processes = [harness.start(*GATE, *command, host=host, env=host.environment, stdin=subprocess.PIPE,
                               stdout=subprocess.PIPE) for host, command in zip(hosts, commands)]
    for host, process in zip(hosts, processes):
        process.stdout.readline()
        host.slow_down(process.pid)
    before, began = [spread.counted(host.network) for host in hosts], time.monotonic()
    for process in processes:
        print(file=process.stdin, flush=True)
    figures = meanwhile(processes[0])
    outputs = [process.communicate()[0] for process in processes]
    took_s, after = time.monotonic() - began, [spread.counted(host.network) for host in hosts]
    for command, process in zip(commands, processes):
        if process.returncode:
            sys.exit(f'{command[0]} has exited with code {process.returncode}')
    received = [new[0] - old[0] for old, new in zip(before[1:], after[1:])]
    return {'answers': [answer_in(output) for output in outputs], 'seconds': took_s, **figures,
            'sent_mb': (after[0][1] - before[0][1]) / 1e6, 'received_mb': statistics.median(received or [0]) / 1e6}


def kill_workers(hosts: list[Host], counter: pathlib.Path, n_leaves: int, program: Any) -> dict[str, Any]:
    """Kill the last hosts one by one, at equal steps of the program's progress."""
    n_killed = 0
    while n_killed < min(N_KILLED, len(hosts) - 1) and program.poll() is None:
        if counter.stat().st_size * (N_KILLED + 1) >= n_leaves * (n_killed + 1):
            n_killed += 1
            hosts[-n_killed].kill()
        time.sleep(0.01)
    return {'killed': n_killed}


def run_program(build: pathlib.Path, scratch: pathlib.Path, point: Point, places: list[Place]) -> dict[str, Any]:
    workload, lan = WORKLOADS[point.workload], harness.Lan()
    (home := scratch / 'home').mkdir()
    hosts = [Host(lan, place, home) for place in places]
    os.chdir(scratch)
    (counter := scratch / 'leaves').touch()  # see bench/speedup/trees.c
    program, *words = (workload.serial if point.system == SPLIT else workload.parallel).split()
    command = [build / program, *words, point.size]
    if point.system == SPLIT:
        return time_commands(hosts, [[*command, part, len(hosts)] for part in range(len(hosts))])
    command += ['--px-slots', 1, *start_workers(build, scratch, hosts[1:], '--px-')]
    result = time_commands(hosts, [command], lambda process: kill_workers(hosts, counter, point.size, process)
                           if point.system == KILLED else {})
    return result | ({'work': counter.stat().st_size / point.size} if point.workload in SHAPES else {})


def run_inside(build: pathlib.Path, scratch: str, point: list[Any], places: list[Any], plan: Any) -> dict[str, Any]:
    """This process is the first of its PID namespace, so the kernel removes the hosts and daemons when it exits."""
    arguments = build, pathlib.Path(scratch), Point(*point), [Place(*place) for place in places]
    return speedup_commands.run(*arguments, plan) if plan else run_program(*arguments)


# ---- the machine ----

def check_machine(options: argparse.Namespace) -> None:
    if os.geteuid():
        sys.exit('speedup.py: only root can create the hosts and limit their CPU time; run the script with sudo')
    if missing := [tool for tool in ('setpriv', 'taskset', 'tc') if not shutil.which(tool)]:
        sys.exit(f'speedup.py: {", ".join(missing)} not found; install util-linux and iproute2')
    if obstacle := harness.network_obstacle():
        sys.exit(f'speedup.py: cannot create the hosts: {obstacle}')
    n_hosts, n_cpus = max(options.hosts), len(os.sched_getaffinity(0))
    if n_hosts > HOSTS_PER_CPU * n_cpus:
        sys.exit(f'speedup.py: {n_hosts} hosts need {math.ceil(n_hosts / HOSTS_PER_CPU)} CPUs, but the script may use '
                 f'only {n_cpus}; select at most {HOSTS_PER_CPU * n_cpus} hosts with --hosts')
    programs = [word.split()[0] for name in options.only
                for word in (WORKLOADS[name][:2] if name in WORKLOADS else ('tools/peer-run', 'tools/peer-sh'))]
    for path in 'tools/peerd', 'tools/peer-top', *programs:
        if not (options.build / path).exists():
            sys.exit(f'speedup.py: {options.build / path} is missing; build the project with its examples and C++')


# ---- all runs ----

class Run:
    """A process that measures one point. Killing it kills all processes of its hosts."""

    def __init__(self, options: argparse.Namespace, scratch: str, point: Point, places: list[Place],
                 plan: Plan | None) -> None:
        self.point, self.places, self.deadline = point, places, time.monotonic() + options.limit
        self.scratch = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        inside = json.dumps([str(self.scratch), point, places, plan and plan.settings])
        with open(self.scratch / 'result', 'w') as result, open(self.scratch / 'errors', 'w') as errors:
            self.process = harness.start(
                'setpriv', '--pdeathsig', 'KILL', 'unshare', '--net', '--pid', '--kill-child', '--mount-proc',
                sys.executable, __file__, options.build, '--inside', inside,
                env={**harness.ENVIRONMENT, harness.INSIDE: '1'}, stdout=result, stderr=errors, start_new_session=True)

    def result(self) -> dict[str, Any] | None:
        """Return None while the run goes on. Repeat its warnings, which say why work has stayed local."""
        if (code := self.process.poll()) is None and time.monotonic() < self.deadline:
            return None
        print(re.sub(r'(?m)^queens: [\d.]+ s\n', '', (self.scratch / 'errors').read_text()), end='', file=sys.stderr)
        if code is None:
            sys.exit(f'speedup.py: {self.point}: not finished in time; raise --limit, or lower --scale')
        if code:
            sys.exit(f'speedup.py: {self.point}: the run has failed')
        return json.loads((self.scratch / 'result').read_text())

    def kill(self) -> None:
        harness.signal_all(harness.children_of(self.process.pid) if self.process.poll() is None else [], signal.SIGKILL)
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(1)  # unshare exits once the namespace is empty, unless it had not yet created one
        self.process.kill()
        self.process.wait()


def run_all(options: argparse.Namespace, scratch: str, points: list[Point],
            plans: dict[str, Plan]) -> Generator[tuple[Point, dict[str, Any]], None, None]:
    """Start the points in their order, each as soon as enough hosts are free, and yield their results."""
    with contextlib.ExitStack() as stack:
        free, waiting = make_places(stack, not options.full_speed), collections.deque(points)
        running: list[Run] = []
        while waiting or running:
            while waiting and (n_hosts := waiting[0].n_hosts) <= len(free):
                point = waiting.popleft()
                running.append(Run(options, scratch, point, free[:n_hosts], plans.get(point.workload)))
                stack.callback(running[-1].kill)
                del free[:n_hosts]
            time.sleep(0.1)
            for run in running[:]:
                if result := run.result():
                    running.remove(run)
                    free += run.places
                    yield run.point, result


def check_answers(build: pathlib.Path, results: list[tuple[Point, dict[str, Any]]], limit_s: float) -> None:
    """Compare the answers of one workload with that of the serial program, which is the fixed split on one host.
    The irregular trees have no such run, and the parts of their fixed split add up to that answer."""
    workload, size = WORKLOADS[results[0][0].workload], results[0][0].size
    serial = [sum(result['answers']) for point, result in results
              if point.system == SPLIT and (point.n_hosts == 1 or point.workload in SHAPES)] or \
        [answer_in(harness.run(build / workload.serial, size, 0, 1, check=True, timeout_s=limit_s).stdout)]
    for point, result in results:
        if (point.system != SPLIT or workload.parts_add_up) and sum(result['answers']) != serial[0]:
            sys.exit(f'speedup.py: {point}: the answer is {sum(result["answers"])}, but that of the serial program is '
                     f'{serial[0]}')


def scaled_size(name: str, scale: float) -> int:
    size = WORKLOADS[name].size
    return max(1, round(size + math.log(scale, QUEENS_GROWTH) if name == 'tree' else size * scale))


def summary(result: dict[str, Any]) -> str:
    load = '; the submitter sends {sent_mb:.1f} MB, receives {submitter_received_mb:.1f} MB, uses {cpu_s:.2f} s of CPU'
    busy = '; the hosts are {busy:.0%} busy with fits of {fit_s:.3f} s'
    return ('{seconds:.1f} s' + load * ('cpu_s' in result) + busy * ('busy' in result) +
            ', {work:.2f} times the serial work' * ('work' in result)).format(**result)


def figures_of(results: list[tuple[Point, dict[str, Any]]]) -> dict[str, list[float]]:
    """Return the values of all runs of one workload by "figure|system|hosts"."""
    figures = collections.defaultdict(list)
    for point, result in sorted(results, key=lambda pair: pair[0]):
        for figure in ['seconds'] if point.system == SPLIT else [key for key in result if key != 'answers']:
            figures[f'{figure}|{point.system}|{point.n_hosts}'].append(round(result[figure], 3))
    return figures


def measure(options: argparse.Namespace, scratch: str) -> dict[str, Any]:
    """Return for each workload that was not skipped the settings and the figures."""
    plans = speedup_plans.prepare(options, pathlib.Path(scratch))
    # The long runs on few hosts come first, so that the short ones fill the hosts that they leave.
    points = [Point(name, scaled_size(name, options.scale), system, n_hosts) for _ in range(options.repeats)
              for n_hosts in options.hosts for name in options.only if name in WORKLOADS
              if name not in SHAPES or n_hosts == options.hosts[-1]
              for system in [SPLIT, OURS] + [KILLED] * (name == 'deep' and n_hosts > 1)]
    points += [point for plan in plans.values() for point in plan.points] * options.repeats
    results = []
    with contextlib.closing(run_all(options, scratch, points, plans)) as runs:
        for point, result in runs:
            results.append((point, result))
            print(f'{len(results)}/{len(points)} {point}: {summary(result)}', file=sys.stderr)
    found = {}
    for name in options.only:
        if not (own := [(point, result) for point, result in results if point.workload == name]):
            continue
        if name in WORKLOADS:
            check_answers(options.build, own, options.limit)
        found[name] = {'size': own[0][0].size, 'hosts': options.hosts, 'repeats': options.repeats,
                       'figures': figures_of(own), **(plans[name].description if name in plans else {})}
    return found


def parse_options() -> argparse.Namespace:
    def host_counts(text: str) -> list[int]:
        return sorted({int(word) for word in text.split(',')})

    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--only', action='append', choices=[*WORKLOADS, *COMMANDS],
                        help='run this workload; you can repeat it')
    parser.add_argument('--hosts', type=host_counts, default='1,2,4,8,16',
                        help='host counts (default %(default)s)')
    parser.add_argument('--repeats', type=int, default=3, help='runs of each point (default %(default)s)')
    parser.add_argument('--scale', type=float, default=1, help='multiply the work by this factor')
    parser.add_argument('--limit', type=float, default=600, help='seconds for each run (default %(default)s)')
    parser.add_argument('--python', default=sys.executable,
                        help='the Python of a conda or virtual environment with scikit-learn (default: this one)')
    parser.add_argument('--taskvine', metavar='PYTHON',
                        help='the Python of an environment with TaskVine (default: that of --python)')
    parser.add_argument('--sources', type=pathlib.Path, metavar='DIR',
                        help='build the C files of this directory instead of generated ones')
    parser.add_argument('--full-speed', action='store_true', help='limit neither CPUs nor links, to test the script')
    parser.add_argument('--json', type=pathlib.Path, metavar='FILE', help='write the results of all runs')
    parser.add_argument('--inside', type=json.loads, help=argparse.SUPPRESS)
    options = parser.parse_args()
    options.only = [name for name in (*WORKLOADS, *COMMANDS) if name in (options.only or BY_DEFAULT)]
    if options.hosts[0] < 1 or options.hosts[-1] > harness.ADDRESSES_MAX:
        parser.error(f'--hosts takes numbers from 1 to {harness.ADDRESSES_MAX}')
    if not all(0 < value < math.inf for value in (options.repeats, options.scale, options.limit)):
        parser.error('--repeats, --scale and --limit must be positive')
    if options.sources and not any(options.sources.glob('*.c')):
        parser.error(f'--sources: {options.sources} contains no C files')
    return options


def main() -> None:
    options = parse_options()
    if options.inside:
        print(json.dumps(run_inside(options.build, *options.inside)))
        return
    page_section.exit_on_signals()
    check_machine(options)
    with tempfile.TemporaryDirectory() as scratch:
        results = measure(options, scratch)
    print(page_speedup.tables(results))
    if options.json:
        options.json.write_text(page_section.json_text(results))


if __name__ == '__main__':
    main()
