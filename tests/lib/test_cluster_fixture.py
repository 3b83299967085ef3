"""Each feature and each fault of the fixture `cluster` takes effect on real jobs."""

import os
import pathlib
import signal
import sys

import pytest

import harness
import markdown_examples
import namespaces

TESTS = pathlib.Path(__file__).resolve().parents[1]
FUSE_TYPE = '65735546'  # its name differs between versions of stat
WHERE = 'attend {} && hostname'
PYTHON = '''import os, socket, subprocess
from peerexecutor import PeerExecutor

def where(number):
    subprocess.run(['attend', str(number)], check=True)
    return socket.gethostname(), open('read me.txt').read()

if __name__ == '__main__':
    with PeerExecutor('--not-here') as pool:
        print(*pool.submit(where, 7).result(), end='')
'''
C = '''#include <peerexec/peerexec.h>
#include <stdio.h>
#include <unistd.h>

static int uid (int unused)
{
    return (int)getuid ();
}
PX_FUNCTION (uid, int, int)

static int run (px_peer *peer, int argc, char **argv)
{
    int input = 0, result;
    PX_TRY (PX_MAP (peer, uid, &input, 1, &result));
    printf ("%d\\n", result);
    return 0;
}
PX_PROGRAM ("uid", run)
'''
FAILING = '''def test_fails(cluster):
    worker = cluster.add_worker()
    cluster.run('sh', '-c', 'echo $((6 * 7)) complaints >&2; echo half >result')
    cluster.start('peer-run', '--not-here', '--', 'attend', ':::', 1)
    cluster.held()
    worker.freeze()
    worker.partition()
    assert False
'''


def output(process):
    assert process.code == 0, process.errors
    return process.output


def host_of_a_new_job(cluster, *options):
    cluster.release_all()
    return output(cluster.run('peer-run', '--not-here', *options, '--', WHERE, ':::', 1)).strip()


def start_held_job(cluster):
    """Return a job, the worker that holds its only command, and an idle worker."""
    victim = cluster.add_worker()
    job = cluster.start('peer-run', '--not-here', '--', WHERE, ':::', 1)
    cluster.held(on=victim)
    return job, victim, cluster.add_worker()


def states(host):
    return {name: namespaces.state_of(path) for path, name in host.processes().items()}


def run_pytest(build, scratch, source, *wrapper):
    (scratch / 'test_inner.py').write_text(source)
    return harness.run(*wrapper, sys.executable, '-m', 'pytest', '-p', 'conftest', '-p', 'no:cacheprovider', '-rs',
                       f'--build={build}', '--rootdir=.', 'test_inner.py', cwd=scratch,
                       timeout_s=3 * harness.TIMEOUT_S,
                       env=dict(harness.ENVIRONMENT, PYTHONPATH=str(TESTS), TMPDIR=str(scratch),
                                PYTEST_DISABLE_PLUGIN_AUTOLOAD='1', PYTHONDONTWRITEBYTECODE='1'))


def test_the_example_of_the_manual(cluster):
    steps = markdown_examples.read((TESTS.parent / 'docs/CONTRIBUTING.md').read_text())
    example, = (step for step in steps if (step.kind, step.text) == ('file', 'test_retry.py'))
    names = {}
    exec(compile('\n' * example.line + '\n'.join(example.lines), TESTS.parent / 'docs/CONTRIBUTING.md', 'exec'), names)
    test, = (value for name, value in names.items() if name.startswith('test_'))
    test(cluster)


def test_hosts_have_their_own_network_and_disks(cluster):
    apart, sharing = cluster.add_worker(), cluster.add_worker(shares_home=True, has_fuse=False)
    output(cluster.run('touch', '/tmp/mark'))
    script = 'hostname; hostname -I; ls -d /tmp/mark Documents/*; [ -w /dev/fuse ] && echo fuse; getent hosts far2'
    seen = [cluster.run('sh', '-c', f'cd; {script}', on=host).output.split() for host in (cluster.near, apart, sharing)]
    assert seen == [['near', '10.9.0.1', '/tmp/mark', 'Documents/my', 'notes.txt', 'fuse', '10.9.0.3', 'far2'],
                    ['far1', '10.9.0.2', 'fuse', '10.9.0.3', 'far2'],
                    ['far2', '10.9.0.3', 'Documents/my', 'notes.txt', '10.9.0.3', 'far2']]


def test_ordinary_users_run_commands_in_a_virtual_root(cluster):
    worker = cluster.add_worker()
    assert output(cluster.run('sh', '-c', 'id -un; grep CapEff /proc/self/status; echo $WORD', WORD='set')).split() == \
        ['alice', 'CapEff:', 16 * '0', 'set']
    script = 'hostname; stat -f -c %t .; cat {} ~/.gitconfig >"the result"'
    job = cluster.run('peer-run', '--not-here', '--', script, ':::', 'read me.txt')
    assert output(job).split() == ['far1', FUSE_TYPE]
    assert (cluster.project / 'the result').read_text() == 'a study\n[user]\n'
    assert (cluster.project / 'the result').stat().st_uid == namespaces.USERS['alice']
    assert not (worker.root / 'home/alice/my study').exists()
    assert output(cluster.run('peer-run', '--not-here', '--', 'hostname; : {}', ':::', 1, user='bob')) == 'far1\n'


def test_the_cluster_has_a_key(cluster):
    worker = cluster.add_worker()
    output(cluster.run('peerd', '--new-key', 'other.key'))
    stranger = cluster.start('peer-top', '--once', '--cluster', 'none', '--key', 'other.key', '--join', worker.address)
    cluster.wait_for(lambda: 'another key' in worker.daemon.errors)
    assert cluster.finish(stranger).code != 0
    assert 'far1' in output(cluster.run('peer-top', '--once'))


def test_a_python_program_runs_remotely(cluster):
    if harness.run('/usr/bin/python3', '-c', 'import cloudpickle').returncode:
        pytest.skip('not installed: python3-cloudpickle')
    cluster.add_worker()
    cluster.put('where.py', PYTHON)
    job = cluster.start('python3', 'where.py')
    task, = cluster.held()
    assert (task.host, task.number) == ('far1', 7)
    cluster.release(task)
    assert output(cluster.finish(job)) == 'far1 a study\n'


def test_a_c_program_runs_on_a_daemon_of_another_account(cluster):
    cluster.add_worker(user='peerexec')
    cluster.put('uid.c', C)
    output(cluster.run('sh', '-c', 'gcc -o uid uid.c $(pkg-config --cflags --libs peerexec)'))
    assert output(cluster.run('./uid', '--px-not-here')) == f'{namespaces.USERS["peerexec"]}\n'


def test_tasks_are_held_until_they_are_released(cluster):
    cluster.add_worker('--slots', 3)
    job = cluster.start('peer-run', '--not-here', '--', 'attend {} && echo {}', ':::', 1, 2, 3)
    tasks, expected = {task.number: task for task in cluster.held(3)}, ''
    for number in 3, 1, 2:
        assert job.output == expected
        cluster.release(tasks[number])
        expected += f'{number}\n'
        cluster.wait_for(lambda: f'{number}\n' in job.output)
    assert output(cluster.finish(job)) == expected


def test_nobody_waits_for_the_tasks_of_a_failed_job(cluster):
    job = cluster.start('peer-run', '--wibble', '--', 'attend', ':::', 1)
    with pytest.raises(AssertionError, match='no such option'):
        cluster.held()
    cluster.finish(job)
    assert cluster.held(0) == []


def test_kill_and_restart(cluster):
    worker = cluster.add_worker('--attribute', 'kept=yes')
    output(cluster.run('sh', '-c', 'touch /tmp/mark; setsid sleep infinity &', on=worker))
    job, first = cluster.start('peer-run', '--not-here', '--once', '--', WHERE, ':::', 1), worker.daemon
    cluster.held(on=worker)
    assert {'peerd', 'attend', 'sleep'} <= states(worker).keys()
    worker.kill()
    assert not states(worker) and first.has_ended()
    assert cluster.finish(job).code != 0 and 'far1' in job.errors
    assert cluster.held(0) == []
    worker.restart()
    assert (worker.root / 'tmp/mark').exists()
    assert host_of_a_new_job(cluster, '--need', 'kept=yes') == 'far1'


def test_a_killed_host_cannot_report_the_death_of_its_task(cluster, monkeypatch):
    """The task dies first, and the other processes get as long as they can run."""
    def kill_task_first(pids, number):
        if number == signal.SIGKILL:
            signal_all([pid for pid in pids if namespaces.read(f'/proc/{pid}/comm') == 'attend\n'], number)
            harness.wait_for(lambda: 'attend' not in states(worker) and not worker.is_busy())
        signal_all(pids, number)

    worker, signal_all = cluster.add_worker(), harness.signal_all
    job = cluster.start('peer-run', '--not-here', '--once', '--', WHERE, ':::', 1)
    cluster.held(on=worker)
    monkeypatch.setattr(harness, 'signal_all', kill_task_first)
    worker.kill()
    assert cluster.finish(job).code != 0 and 'lost with peer far1' in job.errors


def test_freeze_and_thaw(cluster):
    job, victim, other = start_held_job(cluster)
    victim.freeze()
    cluster.release(*cluster.held(on=other))
    assert output(cluster.finish(job)) == 'far2\n'
    assert states(victim)['peerd'] == states(victim)['attend'] == 'T'
    victim.thaw()
    other.kill()
    assert host_of_a_new_job(cluster) == 'far1'


def test_partition_and_heal(cluster):
    job, victim, other = start_held_job(cluster)
    victim.partition()
    cluster.release(*cluster.held(on=other))
    assert output(cluster.finish(job)) == 'far2\n'
    assert 'far1' in output(cluster.run('peer-top', '--once', '--only', '--cluster', 'none', '--key',
                                        namespaces.CLUSTER_FILE, '--join', victim.address, on=victim))
    victim.heal()
    other.kill()
    assert host_of_a_new_job(cluster) == 'far1'


def test_full_disks(cluster):
    worker = cluster.add_worker()
    copy = 'peer-run', '--not-here', '--', 'cp {} copy', ':::', 'read me.txt'
    cluster.near.fill_disks()
    job = cluster.run(*copy)
    assert job.code != 0 and 'No space left' in job.errors and not (cluster.project / 'copy').exists()
    cluster.near.free_disks()
    output(cluster.run(*copy))
    assert (cluster.project / 'copy').read_text() == 'a study\n'
    worker.fill_disks(free_bytes=8192)
    for path in 'home/alice/filler', 'tmp/filler':
        assert 'No space left' in cluster.run('sh', '-c', f'head -c 1M /dev/zero >/{path}', on=worker).errors
        assert (worker.root / path).stat().st_size == 8192


@pytest.mark.usefixtures('cluster_prefix')
def test_a_failure_shows_logs_and_leaves_nothing_running(build, scratch):
    done = run_pytest(build, scratch, FAILING)
    assert ' 1 failed in ' in done.stdout, done.stdout  # a process that stays would add an error
    assert '| 42 complaints' in done.stdout and 'notice peerd: far1 at' in done.stdout
    retained, = scratch.glob('px-*')
    assert (retained / 'project/result').read_text() == 'half\n'
    assert sorted(os.listdir(scratch)) == sorted(['test_inner.py', retained.name])


@pytest.mark.usefixtures('cluster_prefix')
def test_without_root_a_test_is_skipped(build, scratch):
    done = run_pytest(build, scratch, FAILING, 'unshare', '--map-user=1000', '--map-group=1000')
    assert ' 1 skipped in ' in done.stdout and 'need root' in done.stdout, done.stdout


def test_users_can_run_a_build_that_was_made_with_a_strict_umask(build, scratch, monkeypatch):
    def install(_, __, prefix):
        (prefix / 'bin').mkdir(0o700, parents=True)
        os.link(scratch / 'tool', prefix / 'bin/tool')

    (scratch / 'tool').touch(0o700)
    monkeypatch.setattr(namespaces.workstations, 'install', install)
    namespaces.install(build, scratch / 'prefix')
    assert [(scratch / name).stat().st_mode & 0o777 for name in ('prefix/bin', 'prefix/bin/tool', 'tool')] == \
        [0o755, 0o755, 0o700]
