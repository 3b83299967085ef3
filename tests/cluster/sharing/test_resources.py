"""CPUs, memory and GPUs of subtasks and commands, with real peers."""

import contextlib
import os
import re
import signal
import subprocess

import pytest

from harness import ENVIRONMENT, TIMEOUT_S, Peerd, look, run, start, wait_for

ONE_GPU = {**ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': '5'}
ALONE = '--cluster', 'none', '-j', 4
# Creates NAME.began, and runs until NAME.end exists.
HOLD = 'touch {}.began; until [ -e {}.end ]; do sleep 0.05; done'


def reserves(build, *arguments, join=('--px-cluster', 'none')):
    return run(build / 'tests/cluster/reserves', *join, '--px-slots', 4, *arguments, env=ONE_GPU)


@pytest.fixture
def most_mib(build):
    """More than half of the memory that this host offers."""
    mib = os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGESIZE') * 4 // 5 >> 20
    while mib and reserves(build, 'main', 1, 0, mib).returncode:  # a control group may have less
        mib = mib * 4 // 5
    return mib


@pytest.fixture(params=['cpus', 'memory', 'gpu'])
def exclusive(request):
    """Options with which only one command fits four slots."""
    if request.param == 'memory':
        return '--memory', f'{request.getfixturevalue("most_mib")}M'
    return ('--cpus', 3) if request.param == 'cpus' else ('--gpu',)


@pytest.fixture
def submit(build, scratch):
    """Start peer-run. It is interrupted at the end of the test."""
    def end(process):
        process.send_signal(signal.SIGCONT)
        process.send_signal(signal.SIGINT)
        process.communicate(timeout=TIMEOUT_S)

    def begin(*words, **variables):
        process = start(build / 'tools/peer-run', *words, cwd=scratch, env={**ONE_GPU, **variables},
                        stderr=subprocess.PIPE)
        stack.callback(end, process)
        return process

    with contextlib.ExitStack() as stack:
        yield begin


@pytest.fixture
def worker(build, scratch):
    with Peerd(build, scratch, 'worker', '--cluster', 'none', modules=(), slots=4,
               env=ONE_GPU) as peer:
        peer.options = '--join', peer.address, '--not-here'
        yield peer


# ---- C and C++

@pytest.mark.parametrize('way', ['main', 'map', 'spawn', 'memoized', 'nested'])
def test_subtasks_get_their_resources_one_at_a_time(build, most_mib, way):
    for cpus, gpus, mib in (3, 0, 0), (1, 1, 0), (1, 0, most_mib):
        done = reserves(build, way, cpus, gpus, mib)
        assert done.stdout == f'{cpus} {gpus} {mib} {gpus - 1} 1\n' * 6, done.stderr


def test_subtasks_of_one_task_differ(build):
    lines = reserves(build, 'mixed', 9, 0, 0).stdout.splitlines()
    assert lines[::2] == ['4 0 0 -1 1'] * 3
    assert [line[:8] for line in lines[1::2]] == ['0 0 0 -1'] * 3


def test_a_task_may_return_before_its_subtasks_start(build):
    assert reserves(build, 'abandon', 4, 0, 0).returncode == 0


@pytest.mark.parametrize('arguments, reason', [
    (('failing', 2, 0, 0), 'negative'), (('main', 1, 2, 0), 'reserves.look #.*2 GPUs'),
    (('spawn', 1, 0, 1 << 29), 'memory'), (('memoized', 1, 2, 0), 'reserves.known #.*2 GPUs'),
    (('map', 1025, 0, 0), 'the limits are 1024 CPUs')])
def test_failures_have_their_reason(build, arguments, reason):
    done = reserves(build, *arguments)
    assert done.returncode > 0 and re.search(reason, done.stderr), done.stderr


@pytest.mark.parametrize('way', ['spawn', 'nested'])
def test_subtasks_go_to_the_peer_that_has_gpus(build, scratch, way):
    with Peerd(build, scratch, 'gpus', '--cluster', 'none', modules=(), slots=2,
               env={**ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': '1,2'}) as peer:
        done = reserves(build, way, 1, 2, 7, join=('--px-join', peer.address))
    assert done.stdout == '1 2 7 0 1\n' * 6, done.stderr


def test_subtasks_can_be_verified(build, worker):
    done = reserves(build, '--px-verify', '100%', 'nested', 3, 0, 0, join=('--px-join', worker.address))
    assert done.stdout == '3 0 0 -1 1\n' * 6, done.stderr


def test_nested_subtasks_of_neighbours_finish(build, most_mib):
    for words in (1, 0, most_mib // 2), (3, 1, most_mib):
        programs = [start(build / 'tests/cluster/reserves', '--px-cluster', 'none', '--px-slots', 4, 'nested', *words,
                          env=ONE_GPU, stdout=subprocess.DEVNULL) for _ in range(3)]
        try:
            assert [program.wait(TIMEOUT_S) for program in programs] == [0] * 3
        finally:
            for program in programs:
                program.kill()


def test_cpp_calls(build):
    if not (build / 'tests/cluster/reserves-cpp').exists():
        pytest.skip('no C++ compiler')
    done = run(build / 'tests/cluster/reserves-cpp', '--px-cluster', 'none', '--px-slots', 4)
    assert done.stdout == '10 0 3 0\n' * 2, done.stderr
    assert done.returncode == 1 and 'negative' in done.stderr


# ---- commands

def test_waiting_commands_leave_the_slots_to_others(build, scratch, worker, submit, exclusive):
    submit(*worker.options, *exclusive, '--', HOLD, ':::', *range(20))
    wait_for(lambda: list(scratch.glob('*.began')))
    wait_for(lambda: look(build, worker.address, None)['stats']['slots_used'] == (3 if '--cpus' in exclusive else 1))
    assert submit(*worker.options, '--priority', 1, '--', 'true', ':::', 1).wait(TIMEOUT_S) == 0
    assert len(list(scratch.glob('*.began'))) == 1


@pytest.mark.parametrize('size, reason', [('900T', 'memory>=921600G'), ('1000T', '--memory: the size is too large')])
def test_terabytes_of_memory_are_refused_with_the_reason(build, size, reason):
    done = run(build / 'tools/peer-run', *ALONE, '--memory', size, '--', 'true', ':::', 1)
    assert done.returncode > 0 and reason in done.stderr, done.stderr


def test_commands_that_wait_for_free_memory_hold_no_slot(build, worker, submit):
    submit(*worker.options, '--memfree', '9999G', '--', 'true', ':::', *range(20))
    wait_for(lambda: (found := look(build, worker.address, None))['sizes']['runs'] > 4 and
             not found['stats']['slots_used'])


@pytest.mark.parametrize('is_neighbour', [False, True])
def test_small_commands_do_not_starve_a_large_one(scratch, worker, submit, most_mib, is_neighbour):
    small = submit(*worker.options, '--memory', f'{most_mib // 3}M', '--', 'touch began; sleep {}', ':::',
                   *[0.13, 0.21, 0.34] * 2000)
    wait_for((scratch / 'began').exists)
    large = submit(*(ALONE if is_neighbour else worker.options), '--memory', f'{most_mib}M', '--', 'true', ':::', 1)
    assert large.wait(TIMEOUT_S) == 0 and small.poll() is None


def test_commands_that_fit_no_host_end_the_run(submit):
    process = submit(*ALONE, '--gpu', '--', 'true', ':::', 1, 2, CUDA_VISIBLE_DEVICES='')
    assert process.wait(TIMEOUT_S) == 255
    assert re.fullmatch('peer-run: no reachable host.*GPU.*\n', process.stderr.read())


def test_a_persistent_worker_keeps_its_gpu(build):
    done = run(build / 'tools/peer-run', *ALONE, '--gpu', '--server', '--',
               'while read x; do sleep 0.02; echo {%} $CUDA_VISIBLE_DEVICES $$; done', input='x\n' * 20, stdin=None,
               env={**ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': 'GPU-a,3'})
    workers = sorted(line.rpartition(' ')[0] for line in set(done.stdout.splitlines()))
    assert workers in (['1 GPU-a'], ['1 GPU-a', '2 3']) and done.stdout.count('\n') == 20, done


def test_detached_commands_take_turns(build, scratch, worker, exclusive):
    command = build / 'tools/peer-run', '--join', worker.address
    job = run(*command, '--detach', '--shared', '.', *exclusive, '--', 'mkdir in && sleep 0.05 && rmdir in && echo {}',
              ':::', *'xxxx', cwd=scratch).stdout.strip()
    done = run(*command, '--attach', job, cwd=scratch)
    assert (done.stdout, done.returncode) == ('x\n' * 4, 0), done.stderr


# ---- peers of one host

def test_neighbours_never_overcommit(submit, exclusive):
    runs = [submit(*ALONE, *exclusive, '--', 'mkdir in && sleep 0.02 && rmdir in && : {}', ':::', *range(10))
            for _ in range(3)]
    assert [process.wait(TIMEOUT_S) for process in runs] == [0] * 3


def test_memory_alone_reserves_no_cpus_of_neighbours(scratch, submit):
    for names in 'abcdef', 'ghijkl':
        submit(*ALONE, '--memory', '1M', '--', HOLD, ':::', *names)
    wait_for(lambda: len(list(scratch.glob('*.began'))) == 8)


@pytest.mark.parametrize('inner', ['', '--cpus 2 --memory 1M'])
def test_a_command_with_resources_can_start_a_peer(build, submit, exclusive, inner):
    nested = f'{build}/tools/peer-run --cluster none -j 2 {inner} -- true ::: {{}}'
    assert submit('--cluster', 'none', '-j', 3, *exclusive, '--', nested, ':::', 1, 2, 3).wait(TIMEOUT_S) == 0


def test_a_submitter_keeps_its_slots_while_a_neighbour_drains(scratch, worker, submit):
    submit(*worker.options, '--cpus', 4, '--', HOLD, ':::', *'abc')
    wait_for(lambda: list(scratch.glob('*.began')))
    submit(*ALONE, '--', HOLD, ':::', *range(4))
    wait_for(lambda: len(list(scratch.glob('*.began'))) == 5)


def test_a_dead_neighbour_holds_nothing(scratch, submit, exclusive):
    holder = submit(*ALONE, *exclusive, '--', HOLD, ':::', 'a')
    wait_for((scratch / 'a.began').exists)
    waiter = submit(*ALONE, *exclusive, '--', 'true', ':::', 1)
    holder.kill()
    assert waiter.wait(TIMEOUT_S) == 0


def test_a_stopped_neighbour_keeps_its_gpu_but_not_its_turn(scratch, submit):
    holder = submit(*ALONE, '--gpu', '--', HOLD, ':::', 'a')
    wait_for((scratch / 'a.began').exists)
    holder.send_signal(signal.SIGSTOP)
    waiter = submit(*ALONE, '--gpu', '--', 'true', ':::', 1)
    assert '--gpu requests' in waiter.stderr.readline()
    waiter.send_signal(signal.SIGSTOP)
    (scratch / 'a.end').touch()
    holder.send_signal(signal.SIGCONT)
    assert submit(*ALONE, '--gpu', '--', 'true', ':::', 1).wait(TIMEOUT_S) == 0


def test_neighbours_know_gpus_by_name(scratch, submit):
    submit(*ALONE, '--gpu', '--', HOLD, ':::', 'a', CUDA_VISIBLE_DEVICES='5')
    wait_for((scratch / 'a.began').exists)
    for visible in '4,5', '5,4':
        other = submit(*ALONE, '--gpu', '--', '[ $CUDA_VISIBLE_DEVICES = {} ]', ':::', 4, CUDA_VISIBLE_DEVICES=visible)
        assert other.wait(TIMEOUT_S) == 0


def test_cpu_sets_are_separate(scratch, submit):
    cpus = os.sched_getaffinity(0)
    try:
        for cpu in sorted(cpus)[:2]:
            os.sched_setaffinity(0, [cpu])
            submit(*ALONE, '--cpus', 4, '--', HOLD, ':::', cpu)
            wait_for((scratch / f'{cpu}.began').exists)
    finally:
        os.sched_setaffinity(0, cpus)


def test_slurm_allocations_are_separate(scratch, submit, exclusive):
    for job in '1', '2':
        submit(*ALONE, *exclusive, '--', HOLD, ':::', job, SLURM_JOB_ID=job)
        wait_for((scratch / f'{job}.began').exists)
