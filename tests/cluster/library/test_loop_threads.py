"""Wherever the items of a loop run, they get a slot number of their own, and a stack of the chosen size."""

import pathlib
import resource
import shutil
import signal
import subprocess

import pytest

import harness
from harness import ENVIRONMENT, run, workers

SOURCE = pathlib.Path(__file__).resolve().parents[3]
ALL_REMOTE, NONE_REMOTE = '24 remote\n', '0 remote\n'
ALONE = '--px-cluster', 'none'
OVERFLOW = 'stack overflow in an item of a parallel loop: it needs over {} MiB. Set OMP_STACKSIZE='
MIB = 1 << 20


def limited(stack_kib):
    if stack_kib != 8192 and resource.getrlimit(resource.RLIMIT_STACK)[1] != resource.RLIM_INFINITY:
        pytest.skip('the limit of the stack cannot be raised')
    return 'sh', '-c', f'ulimit -c 0 && ulimit -Ss {stack_kib} && exec "$@"', 'sh'


@pytest.fixture
def program(build):
    def run_it(*words, stack_kib=8192, path=build / 'tests/cluster/loop-threads', **variables):
        return run(*limited(stack_kib), path, *words, env={**ENVIRONMENT, **variables})
    return run_it


@pytest.fixture
def worker(build, scratch):
    with workers(build, scratch, [None]) as (one,):
        yield one


def outcome(done):
    return done.stdout, done.stderr, done.returncode


def compiled(build, scratch, compiler, name, text, *flags):
    if not shutil.which(compiler):
        pytest.skip(f'{compiler} is not installed')
    (scratch / name).write_text(text)
    run(compiler, *flags, f'-I{SOURCE}/include', name, '-o', 'program', f'-L{build}/src', f'-Wl,-rpath,{build}/src',
        '-lpeerexec', cwd=scratch, check=True, timeout_s=240)
    return scratch / 'program'


# ---- slot numbers -----------------------------------------------------------------------------------------

@pytest.mark.parametrize('slots', [1, 3])
@pytest.mark.parametrize('case', ['loop', 'threads', 'tasks', 'waits'])
def test_items_that_run_at_once_have_different_numbers(program, case, slots):
    assert outcome(program(case, *ALONE, '--px-slots', slots)) == (NONE_REMOTE, '', 0)


def test_large_thread_local_variables_leave_room_for_stacks(build, scratch, program, worker):
    path = compiled(build, scratch, 'cc', 'locals.c', '''
        #include <peerexec/peerexec.h>
        #include <stdio.h>
        static _Thread_local volatile char buffer[16 << 20];
        static int copies[100];
        static void copy (size_t i, void *context) { buffer[i << 17] = i; copies[i] = buffer[i << 17]; }
        int main (int argc, char **argv)
        {
            px_start (&argc, &argv);
            PX_TRY (px_parallel_for (0, 100, copy, NULL, PX_WRITES (copies)));
            printf ("%d", copies[99]);
        }''')
    for options in (*ALONE, '--px-slots', 4), ('--px-join', worker.address, '--px-not-here'):
        assert outcome(program(*options, path=path)) == ('99', '', 0)


def test_numbers_need_no_peer(program):
    assert outcome(program('loop', 'threads', NO_START='1')) == (NONE_REMOTE, '', 0)


def test_a_count_from_before_px_start_holds(program):
    assert outcome(program('loop', 'threads', *ALONE, '--px-slots', 1024, COUNT_EARLY='1')) == (NONE_REMOTE, '', 0)


def test_local_chunks_and_sandboxes_have_numbers(program, worker):
    assert outcome(program('loop', '--px-join', worker.address, '--px-not-here')) == (ALL_REMOTE, '', 0)
    done = program('loop', 'threads', '--px-join', worker.address, '--px-want', 1, '--px-slots', 3)
    assert done.returncode == 0 and 'the loop' not in done.stderr, done.stderr


def test_partial_sums_of_slots_are_not_lost(program, worker):
    done = program('sums', '--px-join', worker.address, '--px-not-here')
    assert done.returncode == 0 and "changes the variable 'sums'" in done.stderr, done.stderr


# ---- stacks -----------------------------------------------------------------------------------------------

@pytest.mark.parametrize('setting', [{'stack_kib': 'unlimited'}, {'stack_kib': 320 << 10}, {'OMP_STACKSIZE': '320 m'}],
                         ids=str)
def test_a_large_stack_is_the_same_everywhere(program, worker, setting):
    for options in (*ALONE, '--px-slots', 1), (*ALONE, '--px-slots', 2), ('--px-join', worker.address, '--px-want', 1):
        done = program(300, 'loop', *options, **setting)
        assert done.returncode == 0 and 'the loop' not in done.stderr, (options, done.stderr)
    done = program(300, 'loop', '--px-join', worker.address, '--px-not-here', **setting)
    assert outcome(done) == (ALL_REMOTE, '', 0)


def test_the_stack_size_of_tasks_also_applies(program):
    assert outcome(program(20, 'loop', *ALONE, '--px-stack-kib', 32 << 10)) == (NONE_REMOTE, '', 0)


def test_an_unlimited_stack_leaves_room_under_a_memory_limit(build):
    done = run(*limited('unlimited'), 'prlimit', f'--as={2048 * MIB}', build / 'tests/cluster/loop-threads', 6, 'loop',
               *ALONE, '--px-slots', 2)
    assert outcome(done) == (NONE_REMOTE, '', 0)


@pytest.mark.parametrize('stack_kib', [8192, 'unlimited'])
def test_many_threads_leave_room_under_a_memory_limit(build, stack_kib):
    done = run(*limited(stack_kib), 'prlimit', f'--as={4096 * MIB}', build / 'tests/cluster/loop-threads', 'all', 2048,
               'map', *ALONE, '--px-slots', 64, env={**ENVIRONMENT, 'MALLOC_ARENA_MAX': '1'})
    assert outcome(done) == (NONE_REMOTE, '', 0)


@pytest.mark.parametrize('slots, stack_kib', [(3, 8192), (1, 16384), (1, 'unlimited')])
def test_threads_keep_their_own_stacks(program, slots, stack_kib):
    done = program('all', *ALONE, '--px-slots', slots, stack_kib=stack_kib, OWN_STACK='1')
    assert outcome(done) == (NONE_REMOTE, '', 0)


def test_an_item_on_a_single_slot_may_leave_by_longjmp(program):
    assert outcome(program('jump', 'loop', *ALONE, '--px-slots', 1)) == (NONE_REMOTE, '', 0)


def test_stacks_are_no_part_of_snapshots(build, worker):
    """The first loop continues locally, where its items fill their stacks."""
    words = 40, 'sums', 'loop', 'pause', '--px-join', worker.address, '--px-not-here', '--px-slots', 3
    with harness.start(*limited('unlimited'), build / 'tests/cluster/loop-threads', *words, stdin=subprocess.PIPE,
                       stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == 'paused\n'
        copies = [path.stat().st_blocks * 512 for pid in harness.descendants_of(worker.process.pid)
                  for path in pathlib.Path(f'/proc/{pid}/fd').glob('*') if 'peerexec-snapshot' in str(path.resolve())]
        process.communicate('\n')
    assert process.returncode == 0 and copies and max(copies) < 30 * MIB, copies


@pytest.mark.parametrize('case, variables, mib', [
    ('loop', {}, 8), ('member', {}, 8), ('loop', {'NO_START': '1'}, 8), ('loop', {'OMP_STACKSIZE': '16M'}, 16)])
@pytest.mark.parametrize('frame_mib', [20, 500])
def test_an_overflow_says_what_to_do(program, case, variables, mib, frame_mib):
    done = program(frame_mib, case, *ALONE, '--px-slots', 1 + (case == 'member'), **variables)
    assert (done.returncode, done.stderr.count(OVERFLOW.format(mib))) == (-signal.SIGSEGV, 1), done.stderr


def test_an_overflow_in_a_branch_says_what_to_do(program, worker):
    done = program(20, 'loop', '--px-join', worker.address, '--px-want', 1, '--px-slots', 1)
    assert done.returncode == -signal.SIGSEGV and OVERFLOW.format(8) in done.stderr, done.stderr


@pytest.mark.parametrize('cases, code', [(['crash'], -signal.SIGSEGV), (['loop', 'signal'], -signal.SIGSEGV),
                                         (['handler'], 42), (['loop', 'handler'], 42)], ids=str)
def test_other_faults_have_their_usual_effect(program, cases, code):
    assert outcome(program(*cases, *ALONE)) == ('', '', code)


def test_a_bad_size_is_named_and_ignored(program):
    done = program('loop', 'loop', *ALONE, OMP_STACKSIZE='64MB')
    assert (done.returncode, done.stderr.count("OMP_STACKSIZE='64MB' is ignored")) == (0, 1), done.stderr


def test_fortran_has_slots_stacks_and_nested_internal_procedures(build, scratch, program, worker):
    path = compiled(build, scratch, 'gfortran', 'large.f90', '''
        module bodies
            use peerexec
            integer :: totals(8)
        contains
            subroutine outer (i)
                integer, intent(in) :: i
                integer, volatile :: large(5000000)
                large = i
                if (px_loop_slot () >= px_loop_slots ()) error stop 1
                call px_parallel_for (1, 1, inner)
            contains
                subroutine inner (k)
                    integer, intent(in) :: k
                    totals(i) = large(k)
                end subroutine
            end subroutine
        end module
        use bodies
        call px_start ()
        call px_parallel_for (1, 8, outer, px_writes (totals))
        print '(i0)', sum (totals)
        end
        ''', '-frecursive', '-Wl,-z,execstack', SOURCE / 'include/peerexec/peerexec.f90')
    for options in ALONE, ('--px-join', worker.address, '--px-not-here'):
        assert outcome(program(*options, path=path, OMP_STACKSIZE='32M')) == ('36\n', '', 0)
    done = program(*ALONE, '--px-slots', 1, path=path)
    assert done.returncode == -signal.SIGSEGV and OVERFLOW.format(8) in done.stderr, done.stderr


@pytest.mark.parametrize('sanitizer', ['address', 'thread'])
def test_sanitizers_accept_exceptions_and_buffers(build, scratch, program, sanitizer):
    path = compiled(build, scratch, 'g++', 'throws.cpp', '''
        #include <peerexec/peerexec.hpp>
        int main ()
        {
            std::vector<long> counts (px::loop_slots ());
            for (int step = 0; step < 20; step++)
                px::parallel_for (0, 100, [&] (int i) {
                    try { throw std::to_string (i); } catch (...) { counts[px::loop_slot ()]++; }
                });
        }
        ''', '-std=c++17', f'-fsanitize={sanitizer}')
    assert outcome(program(path=path, OMP_STACKSIZE='16M')) == ('', '', 0)
