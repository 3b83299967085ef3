"""Loops in C, C++ and Fortran that were compiled with the headers of release 0.5.0 run with today's library, and
between a submitter and a worker of different versions."""

import contextlib
import pathlib
import platform
import shutil

import pytest

import harness
import releases

KEPT = pathlib.Path(__file__).resolve().parent / 'released'
MODULES = {'released': KEPT / '0.5.0/peerexec/peerexec.f90', 'today': KEPT.parents[2] / 'include/peerexec/peerexec.f90'}
OUTPUTS = {'c': 'total 7576\n', 'cpp': 'three!! 640\n144 8 27\n', 'fortran': 'mean potential: 3348.971\n'}


def compile_fortran(build, module, directory):
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    harness.run('gfortran', '-O1', MODULES[module], KEPT / 'examples/potential.f90', f'-L{build}/src', '-lpeerexec',
                f'-Wl,--enable-new-dtags,-rpath,{build}/src', '-o', 'potential', cwd=directory, timeout_s=240,
                check=True)
    return directory / 'potential'


@pytest.fixture(scope='module', params=OUTPUTS)
def program(request, build, tmp_path_factory):
    """A program, and the output that it has with release 0.5.0."""
    if request.param == 'fortran':
        return compile_fortran(build, 'released', tmp_path_factory.mktemp('fortran')), OUTPUTS['fortran']
    path = build / f'tests/compat/loops-{request.param}'
    if request.param == 'cpp' and not shutil.which('c++'):
        pytest.skip('c++ is not installed')
    return path, OUTPUTS[request.param]


def test_loops_run_on_threads(program):
    path, output = program
    done = harness.run(path, '--px-cluster', 'none', '--px-slots', 2, '--px-no-snapshot', '--px-job-name', 'loops',
                       '--px-transport', 'streams')
    assert (done.returncode, done.stdout) == (0, output), done.stderr


def test_fortran_source_compiles_with_the_module_of_today(build, scratch):
    done = harness.run(compile_fortran(build, 'today', scratch), '--px-cluster', 'none')
    assert (done.returncode, done.stdout) == (0, OUTPUTS['fortran']), done.stderr


@pytest.mark.skipif(platform.machine() != 'x86_64', reason='snapshots need x86-64')
@pytest.mark.parametrize('submitter, worker', releases.pairs('0.5.0'))
def test_loops_run_on_a_worker(build, build_of, scratch, program, submitter, worker):
    path, output = program
    library = build_of(submitter) / 'src'
    environment = dict(harness.without_programs(scratch), LD_LIBRARY_PATH=str(library))
    assert f'{library}/libpeerexec' in harness.run('ldd', path, env=environment).stdout
    with harness.workers(build_of(worker), scratch, [None]) as (peer,):
        done = harness.run(path, '--px-join', peer.address, '--px-not-here', '--px-slots', 1, env=environment)
        assert (done.returncode, done.stdout) == (0, output), done.stderr
        assert 'the loop' not in done.stderr, 'a loop continued on the submitter'
        assert harness.wait_for(lambda: harness.look(build, peer.address, None))['stats']['subtasks_run']
        assert 'message refused' not in peer.log.read_text()


@pytest.mark.skipif(platform.machine() != 'x86_64', reason='snapshots need x86-64')
@pytest.mark.parametrize('has_new_worker', [False, True], ids=['alone', 'beside-today'])
def test_nested_loops_run_on_a_released_worker(build, build_of, scratch, has_new_worker):
    """The program checks its results, and prints first how many outer items were remote."""
    with harness.workers(build_of('0.5.0'), scratch, [None], slots=4) as (peer,), contextlib.ExitStack() as stack:
        if has_new_worker:
            stack.enter_context(harness.Peerd(build, scratch, 'today', '--cluster', 'none', '--join', peer.address,
                                              modules=(), env=harness.without_programs(scratch)))
        done = harness.run(build / 'tests/compat/nested', 'nest', 'outer=2', 'calls=2', 'ms=40', '--px-nest-loops',
                           '--px-join', peer.address, '--px-not-here', '--px-want', 1 + has_new_worker, '--px-slots', 1)
        assert (done.returncode, done.stdout.split()[::3]) == (0, ['2', '2']), done.stderr
        assert 'the loop' not in done.stderr, done.stderr
        assert harness.wait_for(lambda: harness.look(build, peer.address, None))['stats']['subtasks_run']
        assert 'message refused' not in peer.log.read_text()
