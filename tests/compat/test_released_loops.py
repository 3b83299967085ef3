"""Loops in C, C++ and Fortran that were compiled with the headers of a release run with today's library, and between
a submitter and a worker of different versions."""

import contextlib
import pathlib
import platform
import re
import shutil

import pytest

import harness
import loop_hosts
import releases

EXAMPLES = pathlib.Path(__file__).resolve().parent / 'released/examples'
TODAY = pathlib.Path(__file__).resolve().parents[2] / 'include'
# For each source: the release whose headers it is compiled with, and its output with that release.
PROGRAMS = {'loops-0.5.0.c': ('0.5.0', 'total 7576\n'), 'loops-0.5.0.cpp': ('0.5.0', 'three!! 640\n144 8 27\n'),
            'potential.f90': ('0.5.0', 'mean potential: 3348.971\n'),
            'loops-0.6.0.c': ('0.6.0', '529 0 300 24 4324\n'), 'loops-0.6.0.cpp': ('0.6.0', '23 276 7 1\n'),
            'loops-0.6.0.f90': ('0.6.0', '576 1\n')}


def compile_fortran(build, include, source, directory):
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    harness.run('gfortran', '-O1', include / 'peerexec/peerexec.f90', EXAMPLES / source, f'-L{build}/src', '-lpeerexec',
                f'-Wl,--enable-new-dtags,-rpath,{build}/src', '-o', 'program', cwd=directory, timeout_s=240, check=True)
    return directory / 'program'


@pytest.fixture(scope='module')
def program(request, build, tmp_path_factory):
    """A program of PROGRAMS, and its output."""
    source = request.param
    version, output = PROGRAMS[source]
    include = harness.released_headers(build, version) or pytest.skip('needs the git history')
    if source.endswith('.f90'):
        return compile_fortran(build, include, source, tmp_path_factory.mktemp('fortran')), output
    if source.endswith('.cpp') and not shutil.which('c++'):
        pytest.skip('c++ is not installed')
    return build / 'tests/compat' / re.sub(r'\W', '_', source), output


@pytest.mark.parametrize('program', PROGRAMS, indirect=True)
def test_loops_run_on_threads(program):
    path, output = program
    done = harness.run(path, '--px-cluster', 'none', '--px-slots', 2, '--px-no-snapshot', '--px-job-name', 'loops',
                       '--px-transport', 'streams')
    assert (done.returncode, done.stdout) == (0, output), done.stderr


@pytest.mark.parametrize('source', [source for source in PROGRAMS if source.endswith('.f90')])
def test_fortran_source_compiles_with_the_module_of_today(build, scratch, source):
    done = harness.run(compile_fortran(build, TODAY, source, scratch), '--px-cluster', 'none')
    assert (done.returncode, done.stdout) == (0, PROGRAMS[source][1]), done.stderr


@pytest.mark.skipif(platform.machine() != 'x86_64', reason='snapshots need x86-64')
@pytest.mark.parametrize('program, submitter, worker', [
    (source, *pair) for source, (version, _) in PROGRAMS.items() for pair in releases.pairs(version)
], indirect=['program'], scope='module')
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
@pytest.mark.parametrize('version', releases.since('0.5.0'))
def test_nested_loops_run_on_a_released_worker(build, build_of, scratch, version, has_new_worker):
    """The program checks its results, and prints first how many outer items were remote."""
    with harness.workers(build_of(version), scratch, [None], slots=4) as (peer,), contextlib.ExitStack() as stack:
        if has_new_worker:
            stack.enter_context(harness.Peerd(build, scratch, 'today', '--cluster', 'none', '--join', peer.address,
                                              modules=(), env=harness.without_programs(scratch)))
        done = harness.run(build / 'tests/compat/nested', 'nest', 'outer=2', 'calls=2', 'ms=40', '--px-nest-loops',
                           '--px-join', peer.address, '--px-not-here', '--px-want', 1 + has_new_worker, '--px-slots', 1)
        assert (done.returncode, done.stdout.split()[::3]) == (0, ['2', '2']), done.stderr
        assert 'the loop' not in done.stderr, done.stderr
        assert harness.wait_for(lambda: harness.look(build, peer.address, None))['stats']['subtasks_run']
        assert 'message refused' not in peer.log.read_text()


@pytest.mark.skipif(platform.machine() != 'x86_64', reason='snapshots need x86-64')
@pytest.mark.parametrize('versions', [releases.since('0.5.0'), releases.VERSIONS[-1:]], ids=['all', 'latest'])
def test_workers_of_several_releases_relay_pages(build, build_of, scratch, lan, versions):
    """The program checks its results. Its second table is a system library that only the submitter has."""
    library = loop_hosts.make_library(scratch / 'system/libpages.so')
    unshare, *prefix = loop_hosts.mounting('--bind', library.parent, loop_hosts.SYSTEM)
    with loop_hosts.Cluster(build, scratch, lan) as cluster:
        for cluster.build in [*map(build_of, versions), build] * (2 if len(versions) > 1 else 3):
            cluster.add('closed')
        program = cluster.start(
            *prefix, build / 'tests/compat/touches', 'table=2560', 'read_randomly=40000', 'wait_for_line', 'item_ms=10',
            *['change_all', 'read_every=1'] * 2, f'library={loop_hosts.SYSTEM / library.name}', 'read_every=1',
            program=unshare, options=('--px-not-here', '--px-want', len(cluster.workers)))
        cluster.wait_for_all(program)
        cluster.open(program)
        assert loop_hosts.output_until_it_waits(program) == '64 remote\n'
        assert loop_hosts.sent_bytes(cluster.home) < sum(worker.received_bytes() for worker in cluster.workers) / 2
        assert loop_hosts.finish(program) == ('64 remote\n' * 3, '', 0)
        assert not any('message refused' in worker.log.read_text() for worker in cluster.workers)
