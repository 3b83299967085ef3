"""Hosts learn the memory and CPUs of commands and calls. tests/unit/commands_learning.c has the decisions."""

import collections
import os
import re
import signal

import pytest

import harness
from loop_hosts import received_bytes

LEARNED = 'home/alice/.local/share/peerexec/learned'
# Reports as NUMBER while it is small, and as 100 + NUMBER when it has its memory.
GROW = '''#!/usr/bin/python3
import os, subprocess, sys
def grow(number, mib):
    subprocess.run(['attend', str(number)], check=True)
    data = b'x' * (1 if os.path.exists('small') else mib << 20)
    subprocess.run(['attend', str(100 + number)], check=True)
    with open(f'{number}.out', 'a') as file:
        print(len(data) >> 20, file=file)
    return os.environ.get('OMP_NUM_THREADS')
if __name__ == '__main__' and sys.argv[1] == 'calls':
    from peerexecutor import PeerExecutor
    with PeerExecutor(*sys.argv[3:]) as pool:
        for future in [pool.submit(grow, number, int(sys.argv[2])) for number in range(1, 5)]:
            print(future.result())
elif __name__ == '__main__':
    print(grow(int(sys.argv[2]), int(sys.argv[1])))
'''
THREADS = '''#!/usr/bin/python3
import hashlib, threading
data = bytes(8 << 20)
threads = [threading.Thread(target=hashlib.pbkdf2_hmac, args=('sha256', b'', b'', 1000000)) for _ in range(4)]
[thread.start() for thread in threads]
'''


def start(cluster, how, mib, *options):
    cluster.put('grow.py', GROW)
    if how == 'calls':
        return cluster.start('./grow.py', 'calls', mib, '--not-here', *options)
    return cluster.start('peer-run', '--not-here', *options, '--', './grow.py', mib, ':::', 1, 2, 3, 4)


def starts(cluster):
    return collections.Counter(attempt.number for attempt in cluster.witness.attempts if attempt.number < 100)


def crowd(cluster):
    """Let four small commands grow at once, so that their host has to kill some."""
    cluster.release(*cluster.held(4))


def outputs(cluster):
    return [path.read_text() for path in sorted(cluster.project.glob('*.out'))]


def learned(cluster):
    return [line.split() for line in cluster.run('peer-tune', '--learned').output.splitlines()[1:]]


@pytest.mark.parametrize('how', ['commands', 'calls'])
def test_killed_tasks_run_again_and_the_next_run_repeats_none(cluster, how):
    cluster.add_worker('--slots', 4, '--job-memory', '600M')
    job = start(cluster, how, 200)
    crowd(cluster)
    cluster.wait_for(lambda: len(cluster.witness.waiting) < 4 and max(starts(cluster).values()) > 1 or
                     cluster.release(*[one for one in cluster.witness.waiting if one.number > 100 and
                                       sum(other.number > 100 for other in cluster.witness.waiting) > 1][:1]))
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    assert outputs(cluster) == ['200\n'] * 4
    (_, _, count, _, memory, _), = learned(cluster)
    assert count == '4' and 200 <= int(memory.split('-')[-1]) < 260

    before = starts(cluster)
    cluster.witness.holds = lambda attempt: True
    again = start(cluster, how, 200)
    while not again.has_ended():
        cluster.wait_for(lambda: cluster.witness.waiting or again.has_ended())
        assert len(cluster.witness.waiting) <= 2
        cluster.release(*list(cluster.witness.waiting)[:1])
    assert cluster.finish(again).code == 0 and again.output == job.output
    assert starts(cluster) - before == dict.fromkeys(range(1, 5), 1)


@pytest.mark.parametrize('n_kills', [0, 1])
def test_sigkill_means_lack_of_memory_only_if_the_kernel_has_counted_a_kill(cluster, n_kills):
    """The test plays the kernel of the worker, with a file in place of its counters."""
    worker = cluster.add_worker('--slots', 2)
    counters = worker.root / 'run/vmstat'
    counters.write_text('pgfault 1\noom_kill 7\n')
    os.utime(counters, (0, 1))
    harness.run('nsenter', '-t', worker.init, '-m', 'mount', '--bind', '/run/vmstat', '/proc/vmstat', check=True)
    cluster.put('grow.py', GROW)
    job = cluster.start('peer-run', '--not-here', '--', './grow.py', 100, ':::', 1, 2)
    cluster.release(cluster.held(2)[0])
    cluster.wait_for(lambda: max(attempt.number for attempt in cluster.witness.waiting) > 100 and
                     counters.stat().st_atime)
    counters.write_text(f'pgfault 1\noom_kill {7 + n_kills}\n')
    largest = max(worker.pids(), key=lambda pid: int(open(f'/proc/{pid}/statm').read().split()[1]))
    os.kill(largest, signal.SIGKILL)
    cluster.release_all()
    assert cluster.finish(job).code == 1 - n_kills, job.errors
    assert len(outputs(cluster)) == 1 + n_kills and sum(starts(cluster).values()) == 2 + n_kills


def test_the_outputs_of_earlier_commands_leave_the_limit_to_later_ones(cluster):
    cluster.add_worker('--slots', 6, '--job-memory', '200M')
    line = '[ {} = 0 ] && dd if=/dev/zero of=/dev/null bs=140M count=20 status=none || head -c {}M /dev/zero'
    done = cluster.run('peer-run', '--not-here', '--results', 'out', '--', line, ':::', *range(3, 15), 0)
    assert done.code == 0 and 'lost' not in done.errors, done.errors


def test_a_command_is_not_too_large_while_the_outputs_of_ended_ones_are_being_sent(cluster):
    far = cluster.add_worker('--slots', 4, '--job-memory', '200M')
    harness.run(*'tc qdisc add dev eth0 root tbf rate 100mbit burst 64k latency 50ms'.split(), host=far.network,
                check=True)
    line = 'case {} in [123]) head -c 14M /dev/urandom;; 5) exec dd if=/dev/zero of=/dev/null bs=140M count=20;; ' \
        'esac; attend {}'
    job = cluster.start('peer-run', '--not-here', '--results', 'out', '--', line, ':::', 1, 2, 3, 4, 5)
    cluster.release(*[attempt for attempt in cluster.held(4) if attempt.number < 4])
    cluster.wait_for(lambda: received_bytes(cluster.near.network) > 4 << 20)
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors


def test_a_command_with_once_fails_instead(cluster):
    cluster.add_worker('--slots', 4, '--job-memory', '600M')
    job = start(cluster, 'commands', 200, '--once')
    crowd(cluster)
    cluster.wait_for(lambda: job.errors.count('killed at the memory limit') >= 2)
    cluster.release_all()
    assert cluster.finish(job).code == 4 - len(outputs(cluster)) > 0
    assert set(starts(cluster).values()) == {1}


@pytest.mark.parametrize('how', ['commands', 'calls'])
def test_a_task_fails_only_if_it_fits_nowhere_and_an_estimate_excludes_no_host(cluster, how):
    small = cluster.add_worker('--slots', 2, '--job-memory', '200M')
    cluster.witness.holds = lambda attempt: attempt.number > 100 and attempt.host == small.name
    failed = cluster.finish(start(cluster, how, 300))
    assert failed.code and 'killed at the memory limit: over 200 MiB on far1' in failed.errors

    large = cluster.add_worker('--slots', 1, '--job-memory', '900M')
    moved = cluster.finish(start(cluster, how, 300))
    assert moved.code == 0 and outputs(cluster) == ['300\n'] * 4, moved.errors

    large.kill()
    path, = (cluster.near.root / LEARNED).iterdir()
    path.write_text(re.sub(r' 0 [23]\d\d 1 0 ', ' 0 900000 64 0 ', path.read_text()))
    assert learned(cluster)[0][4:] == ['900000', '64']
    cluster.put('small', '')
    cluster.release_all()
    words = ('./grow.py', 'calls', 300, '--not-here') if how == 'calls' else \
        ('peer-run', '--not-here', '--', './grow.py', 300, ':::', 1, 2, 3, 4)
    shrunk = cluster.run(*words)
    assert shrunk.code == 0 and len(set(shrunk.output.split())) == 1 and '64' not in shrunk.output, shrunk.errors


@pytest.mark.parametrize('options', [('-j', 4), ('-j', 4, '--memory', '10M'), ('-j', 4, '--no-learn')])
def test_explicit_options_win(cluster, options):
    line = '--', 'attend', ':::', 1, 2, 3, 4
    cluster.release_all()
    assert cluster.run('peer-run', '--cluster', 'none', *line).code == 0
    path, = (cluster.near.root / LEARNED).iterdir()
    path.write_text(text := re.sub(r'\d+ 0 \d+ \d+ 0 attend', '9000000000 0 900000 64 0 attend', path.read_text()))
    cluster.witness.holds = lambda attempt: True
    job = cluster.start('peer-run', '--cluster', 'none', *options, *line)
    cluster.held(4)
    cluster.release_all()
    assert cluster.finish(job).code == 0
    assert (path.read_text() == text) == ('--no-learn' in options)


def claim(cluster, run_s, mib, cpus):
    """Rewrite the saved measurements, as if the last run had had other settings."""
    path, = (cluster.near.root / LEARNED).iterdir()
    path.write_text(re.sub(r' \d+ 0 \d+ \d+ 0 (?=[a-z_])', f' {run_s}000000000 0 {mib} {cpus} 0 ', path.read_text()))
    assert learned(cluster)[0][4:] == [str(mib), str(cpus)]


@pytest.mark.parametrize('how', ['commands', 'calls'])
@pytest.mark.parametrize('where', ['--not-here', '--cluster=none'])
@pytest.mark.parametrize('mib, cpus', [(900000, 1), (1, 64)])
def test_tasks_that_wait_for_each_other_start_together_whatever_is_saved(cluster, how, where, mib, cpus):
    n = 4 if where == '--not-here' else min(len(os.sched_getaffinity(0)), 4)
    cluster.add_worker('--slots', 4, '--job-memory', '600M')
    cluster.put('grow.py', GROW)
    words = ('./grow.py', 'calls', 1, where) if how == 'calls' else \
        ('peer-run', where, '--', './grow.py', 1, ':::', 1, 2, 3, 4)
    cluster.release_all()
    assert cluster.run(*words).code == 0
    claim(cluster, 3600, mib, cpus)
    cluster.witness.holds = lambda attempt: True
    job = cluster.start(*words)
    cluster.held(n)
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    (_, _, count, _, memory, _), = learned(cluster)
    assert count == '4' and int(memory.split('-')[-1]) < 100


def test_once_loses_no_command_after_a_tiny_run(cluster):
    cluster.add_worker('--slots', 8, '--job-memory', '220M')
    line = 'peer-run', '--not-here', '--once', '--', \
        ': {}; exec dd if=/dev/zero of=/dev/null status=none count=20 bs=$(cat size)', ':::', *range(8)
    for size in '1k', '80M':
        cluster.put('size', size)
        done = cluster.run(*line)
        assert done.code == 0, done.errors
    assert learned(cluster)[0][2] == '8'


def test_the_measurements_of_a_changed_script_are_dropped(cluster):
    for text, count in ('true', '2'), ('true', '3'), (':', '2'):
        cluster.put('step', f'#!/bin/sh\n{text}\n')
        assert cluster.run('peer-run', '--cluster', 'none', '--', './step', ':::', 'a', count + text).code == 0
        assert learned(cluster)[0][2::3] == [str(int(count) + (count == '3')), '1']


def test_no_delayed_command_starts_after_a_halt(cluster):
    cluster.add_worker('--slots', 4, '--job-memory', '200M')
    line = '--not-here', '--halt', 'soon,fail=1', '--', 'attend {} && test ! -e fails', ':::', 1, 2, 3, 4
    cluster.release_all()
    assert cluster.run('peer-run', *line).code == 0
    path, = (cluster.near.root / LEARNED).iterdir()
    path.write_text(re.sub(r'\d+ 0 \d+ \d+ 0 attend', '90000000000 0 150 1 0 attend', path.read_text()))
    cluster.put('fails', '')
    cluster.witness.attempts.clear()
    cluster.witness.holds = lambda attempt: True
    job = cluster.start('peer-run', *line)
    cluster.held()
    cluster.release_all()
    # One may start while the failure is on its way.
    assert cluster.finish(job).code == 1 and len(cluster.witness.attempts) <= 2


def test_a_failure_does_not_wait_for_a_local_rerun_that_a_halt_has_withdrawn(cluster):
    far = cluster.add_worker('--slots', 3)
    job = cluster.start('peer-run', '-j', 2, '--verbose', '--halt', 'soon,success=1', '--',
                        'echo {}; attend {} || exit 3', ':::', 1, 2, 3, 4, 5)
    cluster.held(5)
    *failing, succeeding = cluster.held(3, on=far)
    for attempt in failing:
        cluster.witness.forget(attempt.connection)  # attend fails without an answer
    cluster.wait_for(lambda: job.errors.count('exit 3') == 6)  # one is queued for a local slot, and the other waits
    cluster.release(succeeding)
    cluster.wait_for(lambda: str(succeeding.number) in job.output)
    cluster.release_all()
    assert cluster.finish(job).code == 0 and len(job.output.split()) >= 4


@pytest.mark.parametrize('line', ['P=${PW:-a hunter2} true', 'T=`echo hunter2` true', '</dev/null hunter2=1 true'])
def test_a_value_is_not_taken_for_the_program(cluster, line):
    assert cluster.run('peer-run', '--cluster', 'none', '--', line, ':::', 1).code == 0
    assert learned(cluster)[0][1] == 'commands'


def test_threads_are_counted_on_a_host_with_fewer_cpus(cluster):
    cluster.put('threads.py', THREADS)
    assert cluster.run('taskset', '-c', 0, 'peer-run', '--cluster', 'none', '--', './threads.py', ':::', 1).code == 0
    assert int(learned(cluster)[0][-1]) in (3, 4)


def test_nothing_saved_has_an_argument_and_it_can_be_forgotten(cluster):
    line = '--', 'TOKEN=hunter2 /bin/echo --password swordfish {}', ':::', 'private-input'
    assert cluster.run('peer-run', '--cluster', 'none', *line).code == 0
    path, = (cluster.near.root / LEARNED).iterdir()
    assert re.fullmatch(r'echo-[0-9a-f]{8}\.txt', path.name)
    assert re.fullmatch(r'peerexec-learned 1\ndigest -\n[0-9a-f]{1,6}( \d+){7} echo\n', path.read_text())
    unknown = cluster.run('peer-tune', '--forget', 'ech')
    assert unknown.code == 2 and '--learned' in unknown.errors and path.exists()
    assert cluster.run('peer-tune', '--forget', 'echo').code == 0 and not path.exists()
    assert cluster.run('peer-tune', '--learned').output == 'No measurements are saved.\n'


@pytest.mark.parametrize('content, is_kept', [('\0' * 100, False), ('peerexec-learned 2\n', True)])
def test_a_damaged_file_is_replaced_but_not_one_of_a_later_release(cluster, content, is_kept):
    line = 'peer-run', '--cluster', 'none', '--', 'echo', ':::', 'a'
    cluster.run(*line)
    path, = (cluster.near.root / LEARNED).iterdir()
    path.write_text(content)
    done = cluster.run(*line)
    assert (done.code, done.output, done.errors) == (0, 'a\n', '') and (path.read_text() == content) == is_kept


def test_a_full_disk_changes_nothing(cluster):
    cluster.near.fill_disks()
    done = cluster.run('peer-run', '--cluster', 'none', '--', 'echo', ':::', 'a')
    assert (done.code, done.output, done.errors) == (0, 'a\n', '')
