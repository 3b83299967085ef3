"""Generated nests of up to four loops give the serial answer, also if a host fails at any level. nests.h draws them.

    pytest-3 tests/worlds/test_generated_nests.py -k serial_answer --nest-seeds=100-400"""

import re
import signal

import pytest

import harness
from harness import run, wait_for
from loop_hosts import AT_CALLER, MOVED, Cluster, finish, loop_processes

PROGRAMS = 'nests', 'nested-objects'
LEVELS = 4
PLACEMENTS = [('--px-not-here',), ('--px-want', 3), ('--px-not-here',), ('--px-want', 3), ()]


@pytest.fixture(scope='module')
def joining(build, tmp_path_factory, no_process_is_left_behind):
    with harness.workers(build, tmp_path_factory.mktemp('workers'), [None] * 3, slots=6) as peers:
        yield '--px-join', peers[0].address


def check(command, output, warnings, code):
    """Compare a run with a serial one. Return for each nest the items of each level that left their caller."""
    serial = run(*command, 'hurried', '--px-cluster', 'none', '--px-slots', 1, check=True)
    context = f'{" ".join(map(str, command))}\n{warnings}'
    assert code == 0 and 'wrong' not in warnings and 'crashes' not in warnings, context
    assert sorted(output.splitlines()) == sorted(serial.stdout.splitlines()), context
    stopped = re.findall(r"the loop '(.*?)' continues", warnings)
    assert len(stopped) == len(set(stopped)), context
    for number in re.findall(r'^nest (\d): (?:PURE|KEEPS_POINTER)', warnings, re.M):
        assert not any(name.startswith(f'nest{number}.') for name in stopped), context
    assert 'thread-local' not in warnings or 'KEEPS_POINTER' in warnings, context
    wait_for(lambda: not loop_processes())
    return [list(map(int, counts.split())) for counts in re.findall('; moved (.*)', warnings)]


def play(command, *options):
    print('options: --px-nest-loops', *options)
    done = run(*command, '--px-nest-loops', *options)
    return check(command, done.stdout, done.stderr, done.returncode)


@pytest.mark.parametrize('program', PROGRAMS)
def test_threads_give_the_serial_answer(build, program, nest_seed):
    play((build / 'tests/worlds' / program, nest_seed), '--px-cluster', 'none', '--px-slots', 4 + nest_seed % 9)


@pytest.mark.parametrize('program', PROGRAMS)
def test_a_cluster_gives_the_serial_answer(build, joining, program, nest_seed):
    play((build / 'tests/worlds' / program, nest_seed), '--px-slots', (1, 3, 1, 2)[nest_seed % 4],
         *PLACEMENTS[nest_seed % len(PLACEMENTS)], *joining)


@pytest.mark.parametrize('program', PROGRAMS)
@pytest.mark.parametrize('options', [('--px-not-here',), ()], ids=['not-here', 'here'])
def test_each_level_uses_results_of_other_processes(build, joining, fix, program, options):
    command = build / 'tests/worlds' / program, len(options), 'spread'
    fix('placement', 'speculation', 'detection')
    n_moved, = play(command, '--px-slots', 1, '--px-want', 3, *options, *joining)
    assert len(n_moved) == LEVELS and all(n_moved)


@pytest.mark.parametrize('accident', [signal.SIGKILL, signal.SIGSTOP], ids=['killed', 'frozen'])
@pytest.mark.parametrize('role, level', [*(('worker', level) for level in range(LEVELS)),
                                         *(('master', level) for level in range(1, LEVELS))])
def test_a_host_fails_while_it_runs_a_level(build, scratch, lan, role, level, accident):
    seed = 3 * level + (accident == signal.SIGSTOP) + 2 * (role == 'master')
    command = build / 'tests/worlds' / PROGRAMS[seed % 2], seed, f'held={level}'
    options = '--px-nest-loops', '--px-want', 2, *['--px-not-here'] * (seed % 3 > 0)  # the third may fail at once
    with Cluster(build, scratch, lan) as cluster:
        workers = [cluster.add(f'level{level}', slots=6) for _ in range(3)]
        program = cluster.start(*command[1:], program=command[0], options=options, host_name=f'level{level}')
        cluster.wait_for_held(program, MOVED)
        victim = cluster.wait_for_held(program, MOVED if role == 'worker' else AT_CALLER)
        processes = [victim.process.pid, *harness.descendants_of(victim.process.pid)]
        cluster.callback(harness.signal_all, processes, signal.SIGKILL)
        harness.signal_all(processes, accident)
        workers.remove(victim)
        cluster.open(program, workers)
        ending = finish(program)
        harness.signal_all(processes, signal.SIGCONT)
        check(command, *ending)
        wait_for(lambda: not any(worker.copies() for worker in cluster.workers))
