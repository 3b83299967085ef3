"""Branch numbers of commands and Python functions, and the limit on all loops of a C program."""

import json
import re
import time

import pytest

PROFILES = 'home/alice/.local/share/peerexec/profiles'
SCRIPT = '''import subprocess, sys
from peerexecutor import PeerExecutor, current_executor

def query(number):
    return subprocess.run(['attend', str(number)], check=True).returncode

def compute(number):
    return query(100 + number)

def parent(number):
    return sum(current_executor().map(query, range(4 * number, 4 * number + 4)))

if __name__ == '__main__':
    with PeerExecutor(*sys.argv[2:]) as pool:
        calls = [(parent, 0), (parent, 1)] if sys.argv[1] == 'tree' else [
            (function, number) for number in range(4) for function in (query, compute)]
        print(sum(future.result() for future in [pool.submit(*call) for call in calls]))
'''
NESTED = '''#include <peerexec/peerexec.h>
#include <stdio.h>
#include "attend.h"

static int inner (int number)
{
    attend (number);
    return number;
}
PX_FUNCTION (inner, int, int)

PX_TYPED_TASK (outer, int, int)
static px_err outer (px_task *task, const int *first, int *sum)
{
    int numbers[4] = {*first, *first + 1, *first + 2, *first + 3}, results[4];
    PX_TRY (PX_MAP (task, inner, numbers, 4, results));
    *sum = results[0] + results[1] + results[2] + results[3];
    return PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    int firsts[6] = {0, 4, 8, 12, 16, 20}, sums[6];
    PX_TRY (PX_MAP (peer, outer, firsts, 6, sums));
    printf ("%d\\n", sums[0] + sums[1] + sums[2] + sums[3] + sums[4] + sums[5]);
    return 0;
}
PX_PROGRAM ("nested", run)
'''


def step_through(cluster, job, counts=lambda attempt: attempt.host != 'near'):
    """Release one task at a time, and return the most that waited at once among those that count."""
    most = 0
    while not job.has_ended():
        cluster.wait_for(lambda: cluster.witness.waiting or job.has_ended())
        most = max(most, sum(map(counts, cluster.witness.waiting)))
        cluster.release(*list(cluster.witness.waiting)[:1])
    assert cluster.finish(job).code == 0, job.errors
    return most


def set_profile(cluster, name, number):
    path, = (cluster.near.root / PROFILES).glob('*.zpl')
    text, n = re.subn(rf'(name = "{name}"\n +number = )\d+', rf'\g<1>{number}', path.read_text())
    assert n == 1, text
    path.write_text(text)


@pytest.mark.parametrize('options, n_local', [(('-j', 2), 2), (('--not-here',), 0), (('-j', 2, '--isolate'), 2),
                                              (('--need', 'name!=none', '--not-here'), 0)])
def test_a_number_limits_the_remote_commands(cluster, options, n_local):
    cluster.add_worker('--slots', 4)
    cluster.add_worker('--slots', 4)
    job = cluster.start('peer-run', '--branch-number', 3, *options, '--', 'attend', ':::', *range(16))
    cluster.held(3 + n_local)
    assert step_through(cluster, job) == 3


@pytest.mark.parametrize('fault', ['kill', 'partition'])
def test_the_commands_of_a_lost_host_keep_their_tokens(cluster, fault):
    lost = cluster.add_worker('--slots', 4)
    job = cluster.start('peer-run', '--branch-number', 2, '--not-here', '--', 'attend', ':::', *range(6))
    cluster.held(2)
    other = cluster.add_worker('--slots', 4)
    getattr(lost, fault)()
    cluster.held(2, on=other)
    assert step_through(cluster, job, lambda attempt: attempt.host == other.name) == 2


def test_a_number_limits_a_detached_job(cluster):
    cluster.add_worker('--slots', 4)
    cluster.add_worker('--slots', 4)
    left = cluster.run('peer-run', '--detach', '--branch-number', 2, '--', 'attend {} && echo {}', ':::', *range(8))
    cluster.held(2)
    job = cluster.start('peer-run', '--attach', left.output.strip())
    assert step_through(cluster, job) == 2 and sorted(job.output.split()) == list('01234567')


@pytest.mark.parametrize('words', [('--', 'hostname; : {}'),
                                   ('--persistent', '--', 'sh', '-c', 'while read -r _; do hostname; done')])
def test_the_number_0_runs_everything_locally(cluster, words):
    cluster.add_worker('--slots', 4)
    done = cluster.run('peer-run', '--branch-number', 0, *words, ':::', *range(30))
    assert (done.code, done.output, done.errors) == (0, 'near\n' * 30, '')


@pytest.mark.parametrize('options, why', [
    (('--branch-number', 0, '--not-here'), 'cannot be combined'),
    (('--branch-number', 0, '--need', 'os=linux'), '--need'),
    (('--branch-number', '-1'), 'expected a number'), (('--branch-number', ''), 'expected a number'),
    (('--branch-number', 'a=1'), 'only for Python'), (('--tune', '--no-profile'), 'cannot be combined'),
    (('--profile', 'missing.zpl'), 'No such file')])
def test_wrong_options_are_refused(cluster, options, why):
    done = cluster.run('peer-run', *options, '--', 'echo', ':::', 'a')
    assert done.code == 255 and why in done.errors and not done.output


def test_a_function_has_its_own_number(cluster):
    cluster.add_worker('--slots', 8)
    cluster.put('study.py', SCRIPT)
    job = cluster.start('python3', 'study.py', 'flat', '--not-here', '--branch-number', 'query=1',
                        '--branch-number', 'qeury=2')
    assert sum(attempt.number >= 100 for attempt in cluster.held(5)) == 4
    assert step_through(cluster, job, lambda attempt: attempt.number < 100) == 1
    assert "names 'qeury', which was not called; the functions were query, compute" in job.errors


@pytest.mark.parametrize('options, most', [(('--not-here', '--branch-number', 1), 1), (('--branch-number', 0), 0)])
def test_a_task_tree_finishes_with_the_lowest_number(cluster, options, most):
    cluster.add_worker('--slots', 4)
    cluster.put('study.py', SCRIPT)
    assert step_through(cluster, cluster.start('python3', 'study.py', 'tree', *options)) == most


def test_each_line_of_a_script_gets_its_own_profile_without_arguments(cluster):
    cluster.add_worker('--slots', 4)
    cluster.put('job', '#!/bin/sh\npeer-run --not-here -- attend ::: $(seq 8) && peer-run -- echo secret ::: a b\n')
    cluster.release_all()
    tuned = cluster.run('peer-tune', '--budget', 6, '--json', '-', '--', './job', 'secret')
    assert tuned.code == 0 and "'attend-" in tuned.errors, tuned.errors
    assert not re.search(r"'attend-\w+'=0", tuned.errors)
    first, second = sorted((cluster.near.root / PROFILES).iterdir())
    assert first.name.startswith('attend-') and second.name.startswith('echo-')
    assert 'secret' not in first.read_text() + second.read_text()

    second.unlink()
    set_profile(cluster, r'attend-\w+', 2)
    cluster.witness.holds = lambda attempt: True
    job = cluster.start('peer-run', '--not-here', '--', 'attend', ':::', *range(9))
    cluster.held(2)
    assert step_through(cluster, job) == 2
    for words in ('--no-profile', '--', 'attend'), ('--', 'env', 'attend'), ('--branch-number', 4, '--', 'attend'):
        job = cluster.start('peer-run', '--not-here', *words, ':::', *range(4))
        cluster.held(4)
        step_through(cluster, job)


def test_self_tuning_makes_a_profile_that_a_script_then_uses(cluster):
    cluster.add_worker('--slots', 8)
    cluster.put('study.py', SCRIPT)
    cluster.release_all()
    first = cluster.run('python3', 'study.py', 'flat', '--not-here', '--tune')
    assert re.search(r'after run 1: query = no limit \(default\), compute = no limit \(default\) took', first.errors)
    set_profile(cluster, 'compute', 1)
    cluster.witness.holds = lambda attempt: True
    job = cluster.start('python3', 'study.py', 'flat', '--not-here')
    cluster.held(5)
    assert step_through(cluster, job, lambda attempt: attempt.number >= 100) == 1


def test_a_search_that_failed_runs_have_ended_is_no_success(cluster):
    cluster.add_worker('--slots', 4)
    cluster.put('job', '#!/bin/sh\npeer-run -- true ::: 1 2 3\necho >>runs\n[ $(wc -l <runs) -le 3 ] || ls missing\n')
    tuned = cluster.run('peer-tune', '--', './job')
    assert tuned.code == 1 and 'the search has ended early' in tuned.errors and 'missing' in tuned.errors
    assert not list((cluster.near.root / PROFILES).iterdir())


SKIPS = 'peer-run', '--not-here', '--', '[ -e {}.out ] || sleep 3; : >{}.out', ':::', 1, 2, 3, 4


@pytest.mark.parametrize('words, code', [(SKIPS, 0), (('sh', '-c', '[ -e 1.out ] || exec "$@"', 'sh', *SKIPS), 1)],
                         ids=['commands', 'script'])
def test_peer_tune_warns_of_runs_that_skip_their_work(cluster, words, code):
    """A run without any job has failed."""
    cluster.add_worker('--slots', 4)
    tuned = cluster.run('peer-tune', '--quiet', '--budget', 2, '--', *words)
    assert tuned.code == code and re.search('far less work.*--prepare', tuned.errors), tuned.errors
    tuned = cluster.run('peer-tune', '--budget', 2, '--prepare', 'rm *.out', '--', *words)
    assert tuned.code == 0 and 'warning' not in tuned.errors, tuned.errors


def test_prepare_precedes_each_run_and_is_not_timed(cluster):
    cluster.add_worker('--slots', 4)
    cluster.put('job', '#!/bin/sh\necho run >>log\nexec peer-run --not-here -- true ::: 1 2 3\n')
    began = time.monotonic()
    tuned = cluster.run('peer-tune', '--budget', 2, '--json', '-', '--prepare', 'echo prepare | tee -a log; sleep 2',
                        '--', './job')
    run, = json.loads(tuned.output)['runs']
    assert (cluster.project / 'log').read_text() == 'prepare\nrun\n' * 2
    assert run['makespan_s'] < (time.monotonic() - began) - 4 and tuned.code == 0


@pytest.mark.parametrize('command', ['ls missing', 'mkdir made'], ids=['at-once', 'later'])
def test_a_failure_of_prepare_ends_the_search(cluster, command):
    cluster.add_worker('--slots', 4)
    tuned = cluster.run('peer-tune', '--prepare', command, '--', 'peer-run', '--not-here', '--', 'true', ':::', 1, 2)
    assert tuned.code == 1 and re.search(f"'{command}' failed with exit code . during --prepare", tuned.errors), \
        tuned.errors
    assert command.split()[0] + ': ' in tuned.errors and not list((cluster.near.root / PROFILES).glob('*'))


def compile_nested(cluster, pytestconfig):
    cluster.put('nested.c', NESTED)
    cluster.put('attend.h', (pytestconfig.rootpath / 'tests/lib/attend.h').read_text())
    made = cluster.run('sh', '-c', 'cc -D_GNU_SOURCE -o nested nested.c $(pkg-config --cflags --libs peerexec)')
    assert made.code == 0, made.errors


def test_a_search_that_lost_hosts_have_ended_is_no_failure_of_the_program(cluster, pytestconfig):
    """Only the first run counts, since two would give the others a time limit."""
    worker = cluster.add_worker('--slots', 4)
    compile_nested(cluster, pytestconfig)
    cluster.put('job', '#!/bin/sh\nattend 99\nexec ./nested --px-not-here\n')
    numbers = {99}
    cluster.witness.holds = lambda attempt: attempt.number in numbers
    tuner = cluster.start('peer-tune', '--', './job')
    cluster.release(*cluster.held(on=cluster.near))
    for _ in range(4):
        start = cluster.held(on=cluster.near)
        numbers.add(0)
        cluster.release(*start)
        cluster.held(on=worker)
        worker.kill()
        numbers.remove(0)
        worker.restart()
    assert cluster.finish(tuner).code == 0 and re.search('ended early.*a peer was lost', tuner.errors), tuner.errors


@pytest.mark.parametrize('number', [0, 2])
def test_the_limit_on_all_loops_holds_across_the_calls_of_an_inner_loop(cluster, number, pytestconfig):
    cluster.add_worker('--slots', 4)
    cluster.add_worker('--slots', 4)
    compile_nested(cluster, pytestconfig)
    tuner = cluster.start('peer-tune', '--budget', 2, '--', './nested', '--px-slots', 1, '--px-want', 2)
    cluster.held(7)  # more than the outer loop has, so the first run sees the inner one
    cluster.release_all()
    assert cluster.finish(tuner).code == 0
    set_profile(cluster, 'all-loops', number)
    cluster.witness.holds = lambda attempt: True
    job = cluster.start('./nested', '--px-slots', 1, '--px-want', 2, '--px-no-learn')
    cluster.held(1 + number)
    assert step_through(cluster, job) == number and job.output == '276\n'
