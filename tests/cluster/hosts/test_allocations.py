"""peer-up --slurm on the real Slurm. Wrappers record the calls of its commands, and make them fail.

The exact numbers and times of the policy are in tests/unit/tools_scaling.c."""

import contextlib
import os
import subprocess
import unittest.mock

import pytest

import meeting
import slurm_site
from meeting import Barrier, harness, programs

PATIENCE_S = 3 * harness.TIMEOUT_S
RECORD = 'case "$*" in *--test-only*) ;; *) echo "$*" >>"$0.calls";; esac'


class Site:
    def __init__(self, scratch, nodes, stack):
        self.bin, self.nodes, self.stack = scratch / 'bin', nodes, stack
        self.peers = scratch / 'home/.config/peerexec/cluster.conf.peers'
        for name in 'sbatch', 'squeue', 'scancel':
            (self.bin / f'{name}.calls').write_text('')
            self.wrap(name)

    def wrap(self, name, before='', after=''):
        """`before` can use $n, the number of this call."""
        meeting.script(self.bin / name, f'{RECORD}\nn=$(wc -l <"$0.calls")\n{before}\n/usr/bin/{name} "$@" {after}')

    def calls(self, name):
        return (self.bin / f'{name}.calls').read_text().splitlines()

    def await_polls(self, n):
        """Wait until peer-up has made many more decisions."""
        n += len(self.calls('squeue'))
        harness.wait_for(lambda: len(self.calls('squeue')) >= n)

    def up(self, options, *more, **variables):
        done = harness.run('peer-up', '--slurm', options, *more, env={**harness.ENVIRONMENT, **variables})
        assert done.returncode == 0, done.stderr

    def start(self, *words, **more):
        process = harness.start(*words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **more)
        self.stack.callback(process.communicate)
        self.stack.callback(process.kill)
        return process


def jobs(what='%i'):
    return harness.run('/usr/bin/squeue', '--noheader', f'--format={what}').stdout.splitlines()


def finish(process):
    output, errors = process.communicate(timeout=PATIENCE_S)
    return subprocess.CompletedProcess(process.args, process.returncode, output, errors)


@pytest.fixture(scope='module')
def cluster(build):
    if obstacle := harness.network_obstacle() if slurm_site.is_possible() else slurm_site.NEEDS:
        pytest.skip(obstacle)
    with contextlib.ExitStack() as stack:
        stack.callback(os.chdir, os.getcwd())
        stack.enter_context(unittest.mock.patch.dict(harness.ENVIRONMENT))
        stack.enter_context(harness.own_network())
        lan, scratch = stack.enter_context(meeting.home(build))
        nodes = [lan.host() for _ in range(3)]
        stack.enter_context(slurm_site.slurm(nodes))
        yield scratch, nodes


@pytest.fixture
def site(cluster):
    with contextlib.ExitStack() as stack:
        yield Site(*cluster, stack)
    harness.run('peer-up', '--stop')
    harness.wait_for(lambda: not jobs())
    for path in (cluster[0] / 'bin').iterdir():
        path.unlink()


def test_running_tasks_of_all_kinds_are_no_demand(site):
    """The tasks fill the slots exactly, so no peer asks for a further one and finds none."""
    barrier = Barrier(9)
    site.up('--cpus-per-task=1', '--slots', 3, '--max', 6)
    runs = [site.start(*words) for words in programs(1, lambda: barrier).values()]
    harness.wait_for(lambda: len(barrier.held) >= 3)
    harness.wait_for(lambda: len(list(site.peers.glob('served-*'))) == 3 and not list(site.peers.glob('wanted-*')))
    barrier.open()
    assert [finish(run).returncode for run in runs] == [0, 0, 0]


def test_tasks_with_a_gpu_get_a_node_each(site):
    """With --halt, peer-run keeps the second command until there is a host for it."""
    site.up('--exclusive', '--max', 3, CUDA_VISIBLE_DEVICES='0')
    done = finish(site.start(*programs(2, lambda: Barrier(2), commands=['--gpu', '--halt=now,fail=1'])['commands']))
    assert done.returncode == 0 and len(set(done.stdout.split())) == 2, done.stderr


def test_variables_do_not_hide_jobs_or_leak_into_them(site):
    """The input is endless. The variables are those of an enclosing job, and of a user's profile."""
    barrier = Barrier(9)
    site.up('--exclusive --comment=$SLURM_JOB_NAME|"a  b";$(echo c | tr c d)', '--max', 1,
            SQUEUE_PARTITION='other', SQUEUE_STATES='CD', SCANCEL_PARTITION='other', SBATCH_WAIT='1',
            SBATCH_PARTITION='all', SLURM_JOB_ID='999', SLURM_JOB_NAME='outer', SLURM_CPUS_PER_TASK='64',
            SLURM_GRES='gpu:8', SLURM_NTASKS='7', SRUN_CPUS_PER_TASK='64')
    inputs = site.start('yes')
    site.start('peer-run', '-n', 0, '--', barrier.command, stdin=inputs.stdout)
    harness.wait_for(lambda: barrier.seen)
    site.await_polls(3)
    assert jobs('%k') == ['outer|a  b;d'] and len(site.calls('sbatch')) == 1


def test_failures_of_sbatch_and_squeue_lose_no_job(site):
    """The first sbatch submits its job, and then fails. The wrappers pretend that there are several clusters."""
    strip = 'for word; do shift; [ "$word" = --clusters=far ] || set -- "$@" "$word"; done'
    barrier = Barrier(9)
    site.wrap('sbatch', strip, '>/dev/null; [ $n = 0 ] || { echo Socket timed out >&2; exit 1; }')
    site.wrap('squeue', f'[ $n != 2 ] || exit 1; echo CLUSTER: far; {strip}')
    site.wrap('scancel', strip)
    site.up('--exclusive --clusters=far')
    site.start(*programs(9, lambda: barrier)['commands'])
    harness.wait_for(lambda: barrier.seen and len(site.calls('squeue')) > 2)
    harness.run('peer-up', '--stop')
    assert len(site.calls('sbatch')) == len(site.calls('scancel')) == 1
    assert all('--clusters=far' in call for call in site.calls('squeue') + site.calls('scancel'))


def test_nodes_stay_while_one_works_and_survive_a_failed_one(site):
    first, second = Barrier(9), Barrier(9)
    site.up('--nodes=3 --exclusive', '--idle-exit', 3, '--slots', 1)
    run = site.start(*programs(1, lambda: first)['commands'])
    harness.wait_for(lambda: first.seen)
    job, n_submitted = jobs(), len(site.calls('sbatch'))
    site.await_polls(3)
    other = site.start(*programs(2, lambda: second)['a C program'])
    harness.wait_for(lambda: len(second.seen) == 2)
    failed = next(node for node in site.nodes[1:] if node.address in second.seen)  # n0 has the batch script
    site.stack.callback(harness.run, 'scontrol', 'update', f'NodeName=n{failed.number}', 'State=RESUME')
    harness.run('scontrol', 'update', f'NodeName=n{failed.number}', 'State=DOWN', 'Reason=test')
    site.await_polls(2)
    assert jobs() == job
    second.open()
    assert finish(other).returncode == 0
    first.open()
    assert finish(run).returncode == 0 and len(site.calls('sbatch')) == n_submitted
    harness.wait_for(lambda: not jobs())


def test_runs_fail_after_three_time_limits(site):
    """Slurm checks time limits only twice a minute, so the test cancels the jobs, and squeue calls that a timeout."""
    barrier = Barrier(9)
    site.wrap('squeue', after='| sed s/CANCELLED/TIMEOUT/')
    site.up('--exclusive')
    run = site.start(*programs(1, lambda: barrier)['Python'])
    for n in 1, 2, 3:
        harness.wait_for(lambda: len(barrier.held) >= n)
        harness.run('/usr/bin/scancel', *jobs())
    done = finish(run)
    assert done.returncode and 'time limit, which is shorter than a task' in done.stderr, done.stderr
    assert len(site.calls('sbatch')) == 3


def test_runs_fail_after_three_unreachable_allocations(site):
    """The login node reaches only Slurm's own ports on the node."""
    for rule in 'pref 1 sport 6817 table main', 'pref 2 dport 6818 table main', \
            f'pref 3 to {site.nodes[0].address} dport 1-65534 prohibit':
        harness.ip(f'rule add {rule}')
        site.stack.callback(harness.ip, f'rule del {rule}')
    site.up('--nodelist=n0', '--idle-exit', 2, '--max', 4)
    done = finish(site.start(*programs(9)['a C program']))
    assert done.returncode and 'unreachable nodes' in done.stderr, done.stderr
    assert len(site.calls('sbatch')) == 3
