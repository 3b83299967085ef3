"""Debugging a program: reports of remote crashes, ThreadSanitizer, and a main thread that is pinned."""

import os
import pathlib
import re
import shutil

import pytest

from harness import ENVIRONMENT, run, workers

PROGRAMS = pathlib.Path(__file__).resolve().parents[1] / 'programs'
INCLUDE = PROGRAMS.parents[2] / 'include'
ALONE = '--px-cluster', 'none'
PLACES = {'threads': ALONE, 'processes': (*ALONE, '--px-processes'), 'copy': ('--px-local', 1, '--px-not-here')}


def compile_program(build, directory, compiler, source, *options):
    if not shutil.which(compiler):
        pytest.skip(f'{compiler} is not installed')
    done = run(compiler, '-D_GNU_SOURCE', *options, f'-I{INCLUDE}', PROGRAMS / source, '-o', directory / 'program',
               f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec', '-pthread', timeout_s=240)
    assert done.returncode == 0, done.stderr
    return directory / 'program'


def functions_in(report):
    """Return the functions of the first backtrace."""
    first = re.search(r'backtrace:\n((?:.* #\d+ 0x.*\n)+)', report)
    assert first, report
    return re.findall(r'#\d+ 0x[0-9a-f]+ in (.*)', first[1])


@pytest.mark.parametrize('how, cause, innermost', [
    ('read', 'signal 11', 'read_null'), ('call', 'signal 11', 'call_null'), ('divide', 'signal 8', 'divide'),
    ('abort', 'signal 6', 'give_up'), ('recurse', 'stack overflow', 'recurse')])
def test_a_remote_crash_names_the_item_and_its_functions(build, scratch, how, cause, innermost):
    with workers(build, scratch, [None]) as (worker,):
        done = run(build / 'tests/cluster/crashes', how, '--px-join', worker.address, '--px-not-here')
    assert done.returncode == 1 and re.search(f'crashes.compute #7 on w0.*{cause}', done.stderr), done.stderr
    own = [name for name in functions_in(done.stderr) if ' from ' not in name]
    assert own[0].startswith(innermost), done.stderr
    assert re.fullmatch(r'recurse, \d+ times', own[-1]) if how == 'recurse' else own[1] == 'compute', done.stderr


def test_a_crash_in_a_map_of_arrays_names_its_item(build):
    done = run(build / 'tests/cluster/crashes', 'arrays', *PLACES['processes'])
    assert done.returncode == 1 and re.search('crashes.count #7 on .*signal 6', done.stderr), done.stderr


def test_a_crash_in_a_thread_of_a_task_has_a_backtrace(build):
    done = run(build / 'tests/cluster/crashes', 'thread', *PLACES['processes'], '--px-slots', 1)
    assert functions_in(done.stderr)[:2] == ['read_null', 'in_thread'], done.stderr


@pytest.mark.parametrize('loop', ['map', 'reduce'])
def test_a_crash_in_a_cpp_loop_names_its_item(build, loop):
    if not (build / 'tests/cluster/crashes-cpp').exists():
        pytest.skip('no C++ compiler')
    done = run(build / 'tests/cluster/crashes-cpp', loop, *PLACES['processes'])
    assert done.returncode == 1 and re.search('signal 6 .*, at item 7777 ', done.stderr), done.stderr
    assert 'long scene::trace<int>(int)' in functions_in(done.stderr), done.stderr


@pytest.mark.parametrize('compiler', ['gcc', 'clang'])
def test_thread_sanitizer_reports_only_races_of_the_program(build, scratch, fix, compiler):
    """The worker's slots may still be leased to one job when the next one asks for them. After a pause, the program
    would report that worker as busy, if `patience` were not fixed."""
    fix('detection')
    program = compile_program(build, scratch, compiler, 'sanitized.c', '-fsanitize=thread', '-O1', '-g')
    for options in ALONE, ('--px-local', 1), PLACES['processes']:
        done = run(program, *options, '--px-slots', 3)
        assert (done.stderr, done.stdout, done.returncode) == ('', '300 5 300 987 987 364\n' * 3, 0), options
    done = run(program, 'race', *ALONE, '--px-slots', 2)
    assert done.stderr.count('WARNING: ThreadSanitizer') == 1 and "global 'contended'" in done.stderr, done.stderr


@pytest.mark.parametrize('compiler', ['g++', 'clang++'])
def test_thread_sanitizer_accepts_cpp_calls(build, scratch, fix, compiler):
    fix('detection')
    program = compile_program(build, scratch, compiler, 'sanitized.cpp', '-fsanitize=thread', '-std=c++17')
    for options in ALONE, ('--px-local', 1):
        done = run(program, *options, '--px-slots', 3)
        assert (done.stderr, done.stdout, done.returncode) == ('', '26750 26750\n', 0), options


@pytest.fixture
def cpus():
    """Two CPUs, to which the test confines its programs as taskset does."""
    if len(os.sched_getaffinity(0)) < 2:
        pytest.skip('one CPU')
    return sorted(os.sched_getaffinity(0))[:2]


def counts_of(program, cpus, *options, **variables):
    """Return the CPUs of the main thread, the slots, and the CPUs of tasks."""
    done = run(program, *options, env={**ENVIRONMENT, **variables}, preexec_fn=lambda: os.sched_setaffinity(0, cpus))
    assert done.returncode == 0, done.stderr
    return tuple(map(int, done.stdout.split()))


@pytest.mark.parametrize('place', ['threads', 'processes'])
def test_only_the_program_and_taskset_confine_the_slots(build, cpus, place):
    program = build / 'tests/cluster/pinned'
    assert counts_of(program, cpus, *PLACES[place]) == (1, 1, 1)
    assert counts_of(program, cpus, *PLACES[place], OMP_PLACES='cores') == (1, 2, 2)
    assert counts_of(program, cpus[1:], *PLACES[place], OMP_PLACES='cores') == (1, 1, 1)


@pytest.mark.parametrize('libraries', [('-lgomp', '-lpeerexec'), ('-lpeerexec', '-lgomp')])
def test_omp_proc_bind_does_not_confine_the_slots(build, scratch, cpus, libraries):
    program = compile_program(build, scratch, 'gcc', 'pinned.c', '-fopenmp', '-Wl,--no-as-needed', *libraries)
    for options in PLACES.values():
        assert counts_of(program, cpus, *options, OMP_PROC_BIND='true') == (1, 2, 2), options
