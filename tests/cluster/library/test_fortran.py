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
SECTIONS = ['sections', 'single_totals', 'several_totals', 'custom_section', 'reshaped', 'scratch', 'from_zero']
MODULE = SOURCE / 'include/peerexec/peerexec.f90'


def library(build):
    return f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec'


@pytest.fixture(scope='module')
def programs(build, tmp_path_factory):
    """Compile the cases and the example as a user would. The module causes no warning of -Wall."""
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    directory = tmp_path_factory.mktemp('fortran')
    linked = 'peerexec.o', *library(build)
    for words in (('-Wall', '-Wextra', '-Werror', '-fPIC', '-c', MODULE),
                  ('-o', 'sections', SOURCE / 'tests/cluster/programs/sections.f90', *linked),
                  ('-o', 'loops', SOURCE / 'tests/cluster/programs/loops.f90', *linked),
                  ('-shared', '-fPIC', '-o', 'library.so', SOURCE / 'tests/cluster/programs/library.f90', *linked),
                  ('-o', 'potential', SOURCE / 'examples/potential.f90', *linked)):
        done = run('gfortran', '-O2', '-frecursive', *words, cwd=directory, timeout_s=240)
        assert done.returncode == 0, done.stderr
    return directory


@pytest.fixture(scope='module')
def major(programs):
    return int(run('gfortran', '-dumpversion').stdout.split('.')[0])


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


@pytest.mark.parametrize('name, message', [('scalar', 'needs an array'), ('logical', 'needs numbers')])
def test_a_mistake_ends_the_program_with_advice(programs, name, message):
    done = run(programs / 'loops', name, '--px-cluster', 'none')
    assert done.returncode == 1 and message in done.stderr, done.stderr


@pytest.mark.parametrize('name', SECTIONS)
def test_sections_and_components_work_on_threads_and_on_a_peerd(programs, elsewhere, name):
    for options, n_remote in ((('--px-cluster', 'none', '--px-slots', 3), 0), (elsewhere, ITEMS)):
        done = run(programs / 'sections', name, *options)
        assert (done.returncode, done.stdout) == (0, f'remote {n_remote}\n'), done.stderr
        assert 'the loop' not in done.stderr


def test_outputs_that_are_components_are_right(programs, major, elsewhere):
    """Later versions of gfortran pass a copy, so the items change undeclared memory."""
    done = run(programs / 'sections', 'components', *elsewhere)
    assert done.returncode == 0, done.stderr
    assert done.stdout == f'remote {ITEMS}\n' or (major > 12 and "changes the variable 'sections::" in done.stderr)


@pytest.mark.parametrize('name', ['gap_of_output', 'gap_of_component', 'gap_of_section', 'gap_of_wide'])
def test_a_change_between_the_declared_elements_is_not_lost(programs, elsewhere, name):
    done = run(programs / 'sections', name, *elsewhere)
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize('name', ['excluded', 'excluded_component'])
def test_excluded_elements_are_not_sent(programs, major, elsewhere, name):
    done = run(programs / 'sections', name, *elsewhere)
    if name == 'excluded_component' and major > 12 and done.returncode == 1:
        assert 'px_snapshot_exclude () cannot locate a component' in done.stderr
    else:
        assert done.stdout == 'remote 0\n' and 'uses excluded memory' in done.stderr, done.stderr


@pytest.mark.parametrize('name, message', [
    ('custom_component', 'cannot locate a component'), ('listed_component', 'cannot locate a component'),
    ('context_section', 'a context is not contiguous'), ('context_component', 'bodies%x'),
    ('context_allocated', 'bodies%x'),
    ('unsized_output', 'assumed-size array'), ('unsized_total', 'assumed-size array')])
def test_an_array_that_cannot_be_located_is_refused(programs, name, message):
    done = run(programs / 'sections', name, '--px-cluster', 'none')
    assert done.returncode == 1 and message in done.stderr, done.stderr


@pytest.mark.parametrize('options, cause', [
    ('', 'large local arrays'), ('-fopenmp-simd', 'large local arrays'),
    ('-fopenmp -fmax-stack-var-size=1000', 'large local arrays'), ('-frecursive -fno-automatic', '-fno-automatic'),
    ('-frecursive -fmax-stack-var-size=1000', None), ('-fopenmp', None)])
def test_threads_never_share_local_variables(programs, build, scratch, options, cause):
    done = run('gfortran', *options.split(), '-o', 'locals', MODULE, SOURCE / 'tests/cluster/programs/locals.f90',
               *library(build), cwd=scratch, timeout_s=240)
    assert done.returncode == 0, done.stderr
    done = run(scratch / 'locals', 'alone' if cause else 'together', '--px-cluster', 'none', '--px-slots', 2)
    assert (done.returncode, done.stdout) == (0, 'right\n'), done.stderr
    assert re.fullmatch(f'.*only one thread .*{cause}.* with -frecursive.*\n' if cause else '', done.stderr)
    assert run(scratch / 'locals', 'alone', '--px-cluster', 'none', '--px-slots', 1).stderr == ''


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
