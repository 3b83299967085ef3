"""Loops that use other allocators and numerical libraries give the local answer: remotely, or with a useful warning."""

import pathlib
import re

import pytest

from harness import ENVIRONMENT, run, workers

SOURCE = pathlib.Path(__file__).resolve().parents[3]
PROGRAMS = SOURCE / 'tests/cluster/programs'
ITEMS = 12
ONE_THREAD = {'OPENBLAS_NUM_THREADS': '1', 'OMP_NUM_THREADS': '1'}
ALLOCATORS = ['c', 'jemalloc', 'tcmalloc', 'tcmalloc_minimal', 'mimalloc', 'tbbmalloc_proxy', 'tbbmalloc']


def library(name):
    path = run('gcc', f'-print-file-name={name}').stdout.strip()
    if path == name:
        pytest.skip(f'{name} is not installed')
    return path


def preloaded(name):
    return {} if name == 'c' else {'LD_PRELOAD': library(f'lib{name}.so')}


@pytest.fixture(scope='module')
def make(build, tmp_path_factory):
    """Return a function that compiles a file of programs/ and links it with these words. It does each step once."""
    directory, made = tmp_path_factory.mktemp('libraries'), {}

    def once(*command):
        if command not in made:
            output = directory / f'program{len(made)}'
            done = run(*command, '-o', output, timeout_s=240)
            assert done.returncode == 0, done.stderr
            made[command] = output
        return made[command]

    def program(source, *words, defines=()):
        compiler = 'g++' if source.endswith('.cpp') else 'gcc'
        compiled = once(compiler, '-O1', '-fno-builtin', '-c', f'-I{SOURCE}/include', *defines,
                        PROGRAMS / source)
        return once(compiler, compiled, f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec', *words, '-lm')
    return program


@pytest.fixture
def compare(build, scratch):
    """Run a program locally and on a peerd, and compare the answers. Return its warnings and its remote items."""
    def check(*command, **variables):
        env = {**ENVIRONMENT, **variables}
        local = run(*command, '--px-cluster', 'none', '--px-slots', 1, env=env)
        done = run(*command, '--px-join', worker.address, '--px-not-here', '--px-slots', 1, env=env)
        assert (done.stdout, done.returncode, local.returncode) == (local.stdout, 0, 0), done.stderr + local.stderr
        assert 'nan' not in done.stdout
        n_remote = int(re.search(r'^remote (\d+)$', done.stderr, re.M)[1])
        return '\n'.join(line for line in done.stderr.splitlines() if 'the loop' in line), n_remote
    with workers(build, scratch, [None]) as (worker,):
        yield check


# ---- allocators -----------------------------------------------------------------------------------------

@pytest.mark.parametrize('name', ALLOCATORS)
def test_items_use_a_preloaded_allocator(make, compare, name):
    assert compare(make('allocates.cpp'), 'all', **preloaded(name)) == ('', ITEMS)


@pytest.mark.parametrize('name', ALLOCATORS[:-1])
def test_a_block_from_before_the_loop_has_its_local_size(make, compare, name):
    assert compare(make('allocates.cpp'), 'old_size', **preloaded(name)) == ('', ITEMS)


@pytest.mark.parametrize('name', ['libjemalloc.so', 'libjemalloc_pic.a', 'libtcmalloc_minimal.a'])
def test_items_use_a_linked_allocator(make, compare, name):
    program = make('allocates.cpp', library(name))
    assert compare(program, 'all') == ('', ITEMS)
    assert compare(program, 'old_size') == ('', ITEMS)


@pytest.mark.parametrize('name', ['jemalloc', 'tbbmalloc_proxy'])
def test_an_item_may_not_free_a_block_from_before_the_loop(make, compare, name):
    assert 'frees ' in compare(make('allocates.cpp'), 'old_free', **preloaded(name))[0]


@pytest.mark.parametrize('name', ['c', 'jemalloc'])
def test_an_invalid_alignment_gets_the_answer_of_the_local_allocator(make, compare, name):
    assert 'invalid size or alignment' in compare(make('allocates.cpp'), 'invalid', **preloaded(name))[0]


@pytest.mark.parametrize('wrapper, name', [('NEW', None), ('NEW', 'libjemalloc.so'), ('NEW', 'libjemalloc_pic.a'),
                                           ('MALLOC', None), ('MALLOC', 'libmimalloc.so')])
def test_a_wrapper_that_counts_is_not_bypassed(make, compare, wrapper, name):
    words = ['-lstdc++', library(name)] if name else []
    warning, _ = compare(make('allocates.cpp', *words, defines=[f'-DCOUNT_{wrapper}']), 'all')
    assert "changes the variable 'n_counted'" in warning


def test_a_hook_of_tcmalloc_is_not_bypassed(make, compare):
    assert "'n_counted'" in compare(make('allocates.cpp'), 'hook', **preloaded('tcmalloc_minimal'))[0]


# ---- OpenBLAS -------------------------------------------------------------------------------------------

def with_openblas(make, flavour):
    path = pathlib.Path(library(f'openblas-{flavour}/libopenblas.so.0'))
    return make('solves.c', path, f'-Wl,-rpath,{path.parent}')


@pytest.mark.parametrize('flavour', ['serial', 'pthread', 'openmp'])
@pytest.mark.parametrize('case', ['first_use', 'used_before'])
def test_items_call_blas_and_lapack(make, compare, flavour, case):
    assert compare(with_openblas(make, flavour), case, 150, **ONE_THREAD) == ('', ITEMS)


def test_blas_may_not_write_an_undeclared_matrix(make, compare):
    warning, n_remote = compare(with_openblas(make, 'pthread'), 'undeclared', 150, **ONE_THREAD)
    assert "the heap memory of the variable 'products'" in warning and n_remote == 0
