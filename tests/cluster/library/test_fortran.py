"""The Fortran module: its loops give the answer of plain loops, on threads and on a peerd."""

import pathlib
import re
import shutil
import sys

import pytest

from harness import ENVIRONMENT, run, workers

SOURCE = pathlib.Path(__file__).resolve().parents[3]
ITEMS = 12
PURE = ['arrays', 'triangle', 'bounds', 'numbers', 'custom']


@pytest.fixture(scope='module')
def programs(build, tmp_path_factory):
    """Compile the cases and the example as a user would. The module causes no warning of -Wall."""
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    directory = tmp_path_factory.mktemp('fortran')
    linked = 'peerexec.o', f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec'
    for words in (('-Wall', '-Wextra', '-Werror', '-fPIC', '-c', SOURCE / 'include/peerexec/peerexec.f90'),
                  ('-o', 'loops', SOURCE / 'tests/cluster/programs/loops.f90', *linked),
                  ('-shared', '-fPIC', '-o', 'library.so', SOURCE / 'tests/cluster/programs/library.f90', *linked),
                  ('-o', 'potential', SOURCE / 'examples/potential.f90', *linked)):
        done = run('gfortran', '-O2', *words, cwd=directory, timeout_s=240)
        assert done.returncode == 0, done.stderr
    return directory


@pytest.fixture
def elsewhere(build, scratch):
    with workers(build, scratch, [None]) as (worker,):
        yield '--px-join', worker.address, '--px-not-here', '--px-slots', 1


@pytest.mark.parametrize('name', PURE)
def test_a_pure_loop_runs_on_a_peerd(programs, elsewhere, name):
    done = run(programs / 'loops', name, *elsewhere)
    assert (done.returncode, done.stdout) == (0, f'remote {ITEMS}\n') and 'the loop' not in done.stderr, done.stderr


@pytest.mark.parametrize('name', PURE)
def test_threads_give_the_same_answer(programs, name):
    done = run(programs / 'loops', name, '--px-cluster', 'none', '--px-slots', 3)
    assert (done.returncode, done.stdout) == (0, 'remote 0\n'), done.stderr


def test_a_warning_names_the_fortran_index_and_variable(programs, elsewhere):
    done = run(programs / 'loops', 'counter', *elsewhere)
    assert done.returncode == 0, done.stderr
    assert re.search(f"the loop 'effects' continues .* item {ITEMS} changes the variable '.*hits'", done.stderr)


@pytest.mark.parametrize('name', ['print', 'string', 'random'])
def test_the_state_of_the_fortran_runtime_keeps_a_loop_local(programs, elsewhere, name):
    done = run(programs / 'loops', name, *elsewhere)
    printed = [f'item {i}' for i in range(1, ITEMS + 1)] if name == 'print' else []
    assert (done.returncode, done.stdout.splitlines()) == (0, printed + ['remote 0']), done.stderr
    assert done.stderr.count("the loop 'effects' continues on this host only") == 1, done.stderr


@pytest.mark.parametrize('name, message', [
    ('strided', 'needs a contiguous array'), ('scalar', 'needs an array'), ('logical', 'needs numbers')])
def test_a_mistake_ends_the_program_with_advice(programs, name, message):
    done = run(programs / 'loops', name, '--px-cluster', 'none')
    assert done.returncode == 1 and message in done.stderr, done.stderr


def test_the_example_prints_the_same_on_a_peerd(programs, elsewhere):
    alone, remote = (run(programs / 'potential', *options) for options in (('--px-cluster', 'none'), elsewhere))
    assert alone.stdout.startswith('mean potential: ') and remote.stdout == alone.stdout, remote.stderr
    assert 'the loop' not in remote.stderr


@pytest.mark.parametrize('options, n_remote', [('--px-cluster none --px-slots 3', 0),
                                               ('--px-local 1 --px-not-here', ITEMS)])
def test_a_library_has_contexts_and_several_totals(programs, options, n_remote):
    done = run(sys.executable, '-c', 'import ctypes; print(ctypes.CDLL("./library.so").run())', cwd=programs,
               env={**ENVIRONMENT, 'PX_OPTIONS': options})
    assert (done.stdout, done.stderr) == (f'{n_remote}\n', '')


@pytest.mark.parametrize('name, is_executable', [('library.so', False), ('potential', False), ('loops', True)])
def test_only_internal_procedures_need_an_executable_stack(programs, name, is_executable):
    """glibc 2.41 does not load a library that needs one."""
    assert bool(re.search('GNU_STACK.* RWE ', run('readelf', '-lW', programs / name).stdout)) == is_executable
