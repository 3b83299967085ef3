"""Checks that `peer-bench cluster` names one slow link and one slow CPU among six hosts, and no healthy host.

    outliers.py BUILD [--runs 10] [--hosts 6] [--mbit 100] [--cpu-percent 25]

The hosts are network namespaces. tc limits the link of one, and a control group the CPU of another. Needs root."""

import argparse
import contextlib
import json
import os
import pathlib
import sys
import tempfile
import time
import typing

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'tests/lib'))
import harness  # noqa: E402

SLOW_LINK, SLOW_CPU, PERIOD_US = 'host-2', 'host-4', 100000


@contextlib.contextmanager
def cpu_quota(percent: int) -> typing.Iterator[pathlib.Path]:
    """Yield the file to which a process writes its pid in order to join a new control group with this quota."""
    root = pathlib.Path('/sys/fs/cgroup')
    is_version_1 = (root / 'cpu/cpu.cfs_quota_us').exists()
    group = (root / 'cpu' if is_version_1 else root) / f'peerexec-outliers-{os.getpid()}'
    group.mkdir()
    try:
        (group / ('cpu.cfs_quota_us' if is_version_1 else 'cpu.max')).write_text(str(percent * PERIOD_US // 100))
        yield group / 'cgroup.procs'
    finally:
        harness.wait_for(lambda: not (group / 'cgroup.procs').read_text())
        group.rmdir()


def limit_link(host: typing.Any, mbit: int) -> None:
    for device, inside in (host.port, None), ('eth0', host):
        harness.run('tc', 'qdisc', 'add', 'dev', device, 'root', 'tbf', 'rate', f'{mbit}mbit', 'burst', '64k',
                    'latency', '50ms', host=inside, check=True)


def measure(build: pathlib.Path, user: dict[str, typing.Any]) -> bool:
    began = time.monotonic()
    done = harness.run(build / 'tools/peer-bench', 'cluster', '--json', check=True, **user)
    rows = json.loads(done.stdout)['hosts']
    named = {row['name']: row['outliers'] for row in rows if row['outliers']}
    is_right = (named.keys() == {SLOW_LINK, SLOW_CPU} and named[SLOW_CPU] == ['speed'] and
                'speed' not in named[SLOW_LINK] and all(row['measured'] for row in rows))
    print(f'{"right" if is_right else "WRONG"} in {time.monotonic() - began:.1f} s: {named}', flush=True)
    return is_right


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda text: pathlib.Path(text).resolve())
    for name, default in ('runs', 10), ('hosts', 6), ('mbit', 100), ('cpu-percent', 25):
        parser.add_argument(f'--{name}', type=int, default=default)
    options = parser.parse_args()
    harness.enter_own_network()
    with contextlib.ExitStack() as stack:
        scratch = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        limited = stack.enter_context(cpu_quota(options.cpu_percent))
        lan = stack.enter_context(harness.Lan())
        user = harness.user_at(lan.host(), scratch / 'home')
        for number in range(1, options.hosts + 1):
            name, host = f'host-{number}', lan.host()
            if name == SLOW_LINK:
                limit_link(host, options.mbit)
            peer = stack.enter_context(harness.Peerd(options.build, scratch, name, *['--new-cluster'][:number == 1],
                                                     modules=(), **{**user, 'host': host}))
            if name == SLOW_CPU:
                limited.write_text(str(peer.process.pid))
        n_right = sum(measure(options.build, user) for _ in range(options.runs))
    print(f'{n_right} of {options.runs} runs were right')
    sys.exit(n_right != options.runs)


if __name__ == '__main__':
    main()
