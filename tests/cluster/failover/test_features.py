"""The cells of the table in docs/concepts/features.md that no other test covers."""

import json
import signal

import pytest

import harness
import loop_hosts

NEVER_DEAD = '--detect-ms', 600_000  # so only speculative execution can finish the work of a frozen host
KERNEL = r'''#include <peerexec/peerexec.h>
#include <stdio.h>
#include "attend.h"

PX_MODULE ("launch", "1.0")

static px_err fill_c (px_task *task, const px_chunk *chunk)
{
    for (int i = chunk->begin; i < (int)chunk->end; i++)
        ((int *)chunk->args[0])[i] = i;
    return PX_OK;
}
PX_KERNEL_WITH_C (fill, "kernel void fill (global int *x) { x[get_global_id (0)] = get_global_id (0); }", "fill", "",
                  fill_c)

static px_err root (px_task *task, const void *input, size_t size)
{
    int x[128];
    char text[16];
    px_ndrange range = PX_NDRANGE_1D (128, 64);
    px_kernel_arg args[] = {PX_ROWS_OUT (x, 128, 1)};
    PX_TRY (px_kernel_launch (task, "launch.fill", PX_RANGE (fill), &range, args, 1));
    attend (1);
    return px_task_return (task, text, sprintf (text, "%d\n", x[100]));
}
PX_TASK (root)
'''


def wait_for_standby(cluster):
    """Return the id of the job that has one."""
    def find():
        return [job['id'] for job in json.loads(cluster.run('peer-jobs', '--json').output)['jobs'] if job['heirs']]

    cluster.wait_for(find)
    return find()[0]


def test_a_loop_does_not_wait_for_a_frozen_host(build, scratch, lan):
    with loop_hosts.Cluster(build, scratch, lan) as hosts:
        spare, victim = hosts.add('closed', *NEVER_DEAD), hosts.add('closed', *NEVER_DEAD)
        program = hosts.start('loop')
        harness.wait_for(lambda: spare.sandboxes() and victim.sandboxes())
        processes = [victim.process.pid, *harness.descendants_of(victim.process.pid)]
        hosts.callback(harness.signal_all, processes, signal.SIGKILL)
        harness.signal_all(processes, signal.SIGSTOP)
        spare.open()
        output, warnings, code = loop_hosts.finish(program)
        assert (output, code) == ('64 remote\n', 0), warnings


@pytest.mark.parametrize('options', ['--not-here', '--need far=yes'])
def test_a_command_does_not_wait_for_a_frozen_host(cluster, options):
    worker = '--attribute', 'far=yes', *NEVER_DEAD
    first = cluster.add_worker(*worker)
    job = cluster.start('peer-run', *options.split(), '--', 'attend {} && hostname', ':::', 1)
    cluster.held(on=first)
    second = cluster.add_worker(*worker)
    first.freeze()
    cluster.release(*cluster.held(on=second))
    assert (cluster.finish(job).code, job.output) == (0, 'far2\n'), job.errors


WITH_RESOURCES = {
    'commands': ['peer-run', '--not-here', '--cpus', 2, '--memory', '10M', '--', 'attend {}; hostname', ':::', 1, 2],
    'calls': ['python3', '-uc', '''import subprocess, peerexecutor
with peerexecutor.PeerExecutor('--not-here') as executor:
    print(*executor.with_options(cpus=2).map(subprocess.getoutput, ['attend 1; hostname', 'attend 2; hostname']))'''],
}


@pytest.mark.parametrize('kind', WITH_RESOURCES)
def test_a_task_with_resources_does_not_wait_for_a_frozen_host(cluster, kind):
    first, second = (cluster.add_worker('--slots', 2, *NEVER_DEAD) for _ in range(2))
    job = cluster.start(*WITH_RESOURCES[kind])
    cluster.held(2)
    first.freeze()
    cluster.release(*cluster.held(on=second))
    cluster.release(*cluster.held(on=second))
    cluster.wait_for(lambda: job.output.split() == ['far2'] * 2)
    first.thaw()  # an executor shuts down with all its workers
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors


def test_an_attempt_in_copy_mode_does_not_overtake_one_in_place(cluster):
    """The peerd of the local host runs the command in place, and stops responding."""
    cluster.add_worker()
    fitting = '--attribute', 'fits=yes', *NEVER_DEAD
    local = cluster.start('peerd', *fitting)
    cluster.wait_for(lambda: len(json.loads(cluster.run('peer-top', '--once', '--json').output)) == 2)
    job = cluster.start('peer-run', '--copy', '--need', 'fits=yes', '--',
                        'echo begun >> log; attend {}; hostname >> log', ':::', 1)
    in_place, = cluster.held(on=cluster.near)
    remote = cluster.add_worker(*fitting)
    local.signal(signal.SIGSTOP)
    cluster.release(*cluster.held(on=remote))
    cluster.wait_for(lambda: 'sh' not in remote.processes().values())
    local.signal(signal.SIGCONT)
    cluster.release(in_place)
    assert cluster.finish(job).code == 0, job.errors
    assert (cluster.project / 'log').read_text() == 'begun\nnear\n'


def test_detached_commands_survive_the_host_of_their_root(cluster):
    first = cluster.add_worker()
    job_id = cluster.run('peer-run', '--detach', '--', 'attend {} && hostname > output', ':::', 1).output.strip()
    cluster.held(on=first)
    second = cluster.add_worker()
    wait_for_standby(cluster)
    first.kill()
    cluster.release(*cluster.held(on=second))
    attached = cluster.run('peer-run', '--attach', job_id)
    assert attached.code == 0, attached.errors
    assert (cluster.project / 'output').read_text() == 'far2\n'


def test_a_launch_starts_again_after_a_failover(cluster, pytestconfig):
    standby = cluster.add_worker()
    cluster.put('launch.c', KERNEL)
    cluster.put('attend.h', (pytestconfig.rootpath / 'tests/lib/attend.h').read_text())
    made = cluster.run('sh', '-c', 'cc -D_GNU_SOURCE -shared -fPIC -o launch.so launch.c '
                                   '$(pkg-config --cflags --libs peerexec)')
    assert made.code == 0, made.errors
    job = cluster.start('peer-run', '--replicas', 1, './launch.so', 'root')
    cluster.held(on=cluster.near)
    job_id = wait_for_standby(cluster)
    job.signal(signal.SIGKILL)
    cluster.finish(job)
    cluster.release(*cluster.held(on=standby))
    attached = cluster.run('peer-run', '--attach', job_id)
    assert (attached.code, attached.output) == (0, '100\n'), attached.errors


def test_a_call_gets_the_cpus_that_it_reserves(cluster):
    cluster.add_worker('--slots', 2)
    cluster.put('wide.py', '''import os, peerexecutor
if __name__ == '__main__':
    with peerexecutor.PeerExecutor('--not-here') as executor:
        print(executor.with_options(cpus=2).submit(os.getenv, 'OMP_NUM_THREADS').result())
''')
    done = cluster.run('python3', 'wide.py')
    assert (done.code, done.output) == (0, '2\n'), done.errors


def test_a_call_runs_again_if_its_file_has_changed(cluster):
    cluster.add_worker()
    cluster.put('count', '1')
    cluster.put('update.py', '''import pathlib, subprocess, peerexecutor
def add_one(path):
    count = int(path.read_text())
    subprocess.run(['attend', '1'], check=True)
    path.write_text(str(count + 1))
if __name__ == '__main__':
    with peerexecutor.PeerExecutor('--not-here') as executor:
        executor.submit(add_one, pathlib.Path('count')).result()
''')
    job = cluster.start('python3', 'update.py')
    cluster.held()
    cluster.put('count', '10')
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    assert (cluster.project / 'count').read_text() == '11'
