"""bench/scripts/speedup.py runs its workloads, compares their answers, and leaves nothing behind. Nothing is timed."""

import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import venv

import pytest

import harness
from python_site import PYTHON, need

SCRIPT = pathlib.Path(__file__).resolve().parents[3] / 'bench/scripts/speedup.py'
CGROUPS = pathlib.Path('/sys/fs/cgroup')
TINY = '--hosts', '1,2', '--repeats', 1, '--scale', 0.001
PROGRAMS = '--only', 'tree', '--only', 'loop', '--only', 'steps'
ENDLESS = '--only', 'steps', '--hosts', 2, '--repeats', 1, '--scale', 1000


@pytest.fixture(autouse=True)
def hosts_are_possible():
    if obstacle := 'the hosts need root' if os.geteuid() else harness.network_obstacle():
        pytest.skip(obstacle)


@pytest.fixture
def cpu_groups():
    """The directory of the cgroups that limit CPU time."""
    offered = CGROUPS / 'cgroup.subtree_control'
    path = CGROUPS if offered.exists() and 'cpu' in offered.read_text().split() else CGROUPS / 'cpu'
    if not os.access(path / 'cgroup.procs', os.W_OK):
        pytest.skip('no writable cpu controller of cgroups')
    return path


@pytest.fixture
def commands_are_possible():
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    if missing := [program for program in ('xz', 'make', 'gcc') if not shutil.which(program)]:
        pytest.skip(f'not installed: {", ".join(missing)}')


def python_with(scratch, sklearn):
    """Return the Python of a new virtual environment, in which this text stands in for scikit-learn."""
    venv.create(scratch / 'venv', symlinks=True)
    packages, = scratch.glob('venv/lib/python*/site-packages')
    (packages / 'sklearn.py').write_text(sklearn)
    return scratch / 'venv/bin/python'


def build_with(build, scratch, tool, script):
    """Return a build directory in which a shell script replaces one tool."""
    (tools := scratch / 'build/tools').mkdir(parents=True)
    for path in (build / 'tools').iterdir():
        if path.name != tool:
            (tools / path.name).symlink_to(path)
    (tools / tool).write_text(f'#!/bin/sh\n{script}\n')
    (tools / tool).chmod(0o755)
    return tools.parent


def speedup(*words, before=()):
    return harness.run(*before, sys.executable, '-B', SCRIPT, *words, timeout_s=240)


def test_every_program_runs_with_peerexec_and_as_a_fixed_split(build, scratch):
    done = speedup(build, *TINY, *PROGRAMS, '--full-speed', '--json', scratch / 'results')
    assert done.returncode == 0, done.stderr
    results = json.loads((scratch / 'results').read_text())
    assert list(results) == ['tree', 'loop', 'steps']
    for result in results.values():
        assert {key for key in result['figures'] if key.startswith('seconds')} == \
            {f'seconds|{system}|{n}' for system in ('peerexec', 'fixed split') for n in (1, 2)}


def test_every_irregular_tree_counts_its_work_and_the_search_survives_killed_hosts(build, scratch):
    shapes = 'list', 'comb', 'lopsided', 'unbalanced', 'deep'
    done = speedup(build, '--hosts', '1,5', '--repeats', 1, '--scale', 0.02, *(f'--only={name}' for name in shapes),
                   '--full-speed', '--json', scratch / 'results')
    assert done.returncode == 0, done.stderr
    results = json.loads((scratch / 'results').read_text())
    for name in shapes:
        assert results[name]['figures']['work|peerexec|5'][0] >= 1
    assert results['deep']['figures']['killed|peerexec with killed hosts|5'] == [3]
    assert len(done.stdout.splitlines()) == 2 + len(shapes) + 1 and '| 5, 3 killed |' in done.stdout


def test_a_wrong_answer_of_an_irregular_tree_ends_the_benchmark(build, scratch):
    (scratch / 'bench').mkdir()
    (scratch / 'tools').symlink_to(build / 'tools')
    (scratch / 'bench/speedup-trees').write_text('#!/bin/sh\necho checksum 7\n')
    (scratch / 'bench/speedup-trees').chmod(0o755)
    done = speedup(scratch, *TINY, '--full-speed', '--only', 'comb')
    assert done.returncode == 1 and 'the answer is 7, but that of the serial program is 14' in done.stderr


def test_a_wrong_answer_ends_the_benchmark(build, scratch):
    (scratch / 'bench').mkdir()
    for name in 'tools', 'bench/speedup-queens-split':
        (scratch / name).symlink_to(build / name)
    (scratch / 'bench/speedup-queens').write_text('#!/bin/sh\necho solutions 7\n')
    (scratch / 'bench/speedup-queens').chmod(0o755)
    done = speedup(scratch, *TINY, '--full-speed', '--only', 'tree')
    assert done.returncode == 1 and 'the answer is 7, but that of the serial program is 14200' in done.stderr


def test_every_command_workload_runs_and_a_missing_rival_leaves_a_note(build, scratch, commands_are_possible):
    done = speedup(build, *TINY, '--hosts', 3, '--only', 'import', '--only', 'xz', '--only', 'build', '--full-speed',
                   '--python', python_with(scratch, '__version__ = "0.1"'), '--json', scratch / 'results')
    assert done.returncode == 0, done.stderr
    results = json.loads((scratch / 'results').read_text())
    assert list(results) == ['import', 'xz', 'build']
    for result in results.values():
        assert {f'{figure}|peerexec|3' for figure in ('seconds', 'sent_mb', 'submitter_received_mb', 'cpu_s')} <= \
            set(result['figures'])
    assert {'seconds|local|1', 'seconds|peerexec|2'} <= set(results['import']['figures'])
    assert 'TaskVine was not found' in done.stdout and 'ndcctools' in done.stdout


def test_the_grid_search_runs_on_all_hosts(build, scratch, commands_are_possible):
    need('sklearn', 'joblib')
    harness.run(PYTHON, '-m', 'venv', '--without-pip', '--system-site-packages', scratch / 'venv', check=True)
    done = speedup(build, *TINY, '--full-speed', '--only', 'search', '--python', scratch / 'venv/bin/python', '--json',
                   scratch / 'results')
    assert done.returncode == 0 and 'the hosts are busy with fits for' in done.stdout, done.stderr
    assert json.loads((scratch / 'results').read_text())['search']['figures']['busy|peerexec|2'][0] > 0


def test_the_import_is_skipped_without_an_environment(build, scratch, commands_are_possible):
    done = speedup(build, *TINY, '--full-speed', '--only', 'import', '--python', scratch / 'missing')
    assert done.returncode == 0 and 'import is skipped' in done.stderr and 'with --python' in done.stderr


def test_an_import_that_fails_on_one_worker_ends_the_benchmark(build, scratch, commands_are_possible):
    python = python_with(scratch, 'import os\nassert os.uname().nodename != "host2"\n__version__ = "0.1"')
    done = speedup(build, *TINY, '--hosts', 3, '--full-speed', '--only', 'import', '--python', python)
    assert done.returncode == 1 and 'import, peerexec, 3 hosts: the run has failed' in done.stderr


def test_a_directory_of_sources_is_copied_until_there_are_enough(build, scratch, commands_are_possible):
    (sources := scratch / 'sources').mkdir()
    (sources / 'answer.h').write_text('#define ANSWER 42\n')
    (sources / 'answer.c').write_text('#include "answer.h"\nint answer = ANSWER;\n')
    done = speedup(build, *TINY, '--full-speed', '--only', 'build', '--sources', sources)
    assert done.returncode == 0 and '4 sources' in done.stdout, done.stderr


@pytest.mark.parametrize('workload, tool, script, message', [
    ('xz', 'peer-run', 'for name in *.txt; do echo | xz >$name.xz; done', 'does not decompress to its input'),
    ('build', 'peer-sh', 'for last; do :; done; exec sh -c "$last -O0"', 'differs from the object of the local')])
def test_a_wrong_output_ends_the_benchmark(build, scratch, commands_are_possible, workload, tool, script, message):
    done = speedup(build_with(build, scratch, tool, script), *TINY, '--full-speed', '--only', workload)
    assert done.returncode == 1 and message in done.stderr


def test_a_run_is_bounded_in_time(build):
    done = speedup(build, *ENDLESS, '--full-speed', '--limit', 1)
    assert done.returncode == 1 and 'not finished in time' in done.stderr


def test_too_many_hosts_for_the_cpus_are_refused(build):
    done = speedup(build, before=('taskset', '-c', min(os.sched_getaffinity(0))))
    assert done.returncode == 1 and '16 hosts need 2 CPUs' in done.stderr


def test_a_missing_cpu_controller_is_reported(build):
    script = f'mount -t tmpfs none {CGROUPS} && exec "$@"'
    done = speedup(build, *TINY, *PROGRAMS, before=('unshare', '-m', 'sh', '-c', script, 'sh'))
    assert done.returncode == 1 and 'needs the cpu controller' in done.stderr


def test_hosts_run_under_their_quotas_until_an_interrupt_removes_them(build, cpu_groups):
    with harness.start(sys.executable, '-B', SCRIPT, build, *ENDLESS, stdout=subprocess.DEVNULL) as process:
        def limited():
            """Return the programs that are in the cgroups of the hosts."""
            pids = ''.join(path.read_text() for path in own.glob('*/cgroup.procs')).split()
            paths = [pathlib.Path('/proc', pid, 'comm') for pid in pids]
            return [name.strip() for name in harness.read_each(paths, pathlib.Path.read_text).values()]

        own = cpu_groups / f'peerexec-speedup-{process.pid}'
        try:
            harness.wait_for(lambda: 'peerd' in (names := limited()) and names.count('speedup-nbody') >= 3)
            quota, = own.glob('0/cpu.max') if cpu_groups == CGROUPS else own.glob('0/cpu.cfs_quota_us')
            assert quota.read_text().split()[0] == '1000'
        finally:
            process.send_signal(signal.SIGINT)
        assert process.wait(harness.TIMEOUT_S) == 130
    assert not own.exists() and not harness.marked()
