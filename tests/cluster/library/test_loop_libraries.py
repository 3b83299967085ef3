"""Loops that use other allocators and numerical libraries give the local answer: remotely, or with a useful warning."""

import os
import pathlib
import re
import shutil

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


def test_items_use_tcmalloc_with_its_unwinder(make, compare):
    assert compare(make('allocates.cpp', library('libtcmalloc.a'), '-lunwind'), 'old_size') == ('', ITEMS)


def test_the_warning_explains_an_allocator_in_a_stripped_program(make, compare):
    assert 'do not strip' in compare(make('allocates.cpp', library('libjemalloc_pic.a'), '-s'), 'all')[0]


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


def test_a_wrapper_of_free_is_not_bypassed_by_delete(make, compare):
    program = make('allocates.cpp', defines=['-DCOUNT_FREE'])
    warning, n_remote = compare(program, 'delete', **preloaded('jemalloc'))
    local = run(program, 'delete', '--px-cluster', 'none', env={**ENVIRONMENT, **preloaded('jemalloc')})
    if 'counted 0\n' in local.stdout:  # from jemalloc 5.3.1 on, delete does not call free ()
        assert (warning, n_remote) == ('', ITEMS)
    else:
        assert "'n_counted'" in warning


def test_mimalloc_is_not_asked_about_a_block_of_the_worker(make, compare):
    assert 'calls mi_is_in_heap_region' in compare(make('allocates.cpp'), 'owner', **preloaded('mimalloc'))[0]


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


@pytest.mark.parametrize('flavour', ['serial', 'pthread', 'openmp'])
def test_threads_give_the_answer_of_one_slot_or_a_warning(make, flavour):
    command = with_openblas(make, flavour), 'first_use', 100, '--px-cluster', 'none', '--px-slots'
    one, three = (run(*command, slots, env={**ENVIRONMENT, **ONE_THREAD}) for slots in (1, 3))
    has_locks = 'pthread_mutex_lock' in run('nm', '-D', library(f'openblas-{flavour}/libopenblas.so.0')).stdout
    assert ('without locks' in one.stderr, 'without locks' in three.stderr) == (False, not has_locks)
    assert not has_locks or (three.stdout, three.returncode) == (one.stdout, 0)


def test_blas_may_not_write_an_undeclared_matrix(make, compare):
    warning, n_remote = compare(with_openblas(make, 'pthread'), 'undeclared', 150, **ONE_THREAD)
    assert "the heap memory of the variable 'products'" in warning and n_remote == 0


@pytest.mark.parametrize('flavour', ['pthread', 'openmp'])
def test_the_warning_for_a_threaded_blas_names_the_variables_to_set(make, compare, flavour):
    if len(os.sched_getaffinity(0)) < 2:
        pytest.skip('OpenBLAS starts no threads on one CPU')
    command = with_openblas(make, flavour), 'used_before', 150
    warning, _ = compare(*command, OPENBLAS_NUM_THREADS='2', OMP_NUM_THREADS='2')
    assert 'of libopenblas' in warning and dict(re.findall(r'(\w+)=(\d)', warning)) == ONE_THREAD, warning


# ---- libraries as scratch -------------------------------------------------------------------------------

def advised_library(warning):
    found = re.search(r'px_scratch_library \("(.*)"\)', warning)
    assert found, warning
    return found[1]


@pytest.fixture(scope='module')
def caches(tmp_path_factory):
    path = tmp_path_factory.mktemp('caches') / 'libcaches.so'
    run('gcc', '-O1', '-shared', '-fPIC', '-o', path, PROGRAMS / 'caches.c', check=True)
    return path


@pytest.fixture
def cached(make, caches):
    return make('cached.c', caches)


@pytest.mark.parametrize('kind', ['variable', 'small block', 'large block', 'growing block', 'mapping', 'nodes'])
def test_the_remedy_for_a_cache_of_a_library_works(cached, compare, kind):
    warning, _ = compare(cached, kind)
    assert 'of libcaches.so' in warning and re.search('Declare .* as (an )?output', warning)
    assert compare(cached, kind, advised_library(warning)) == ('', ITEMS)


@pytest.mark.parametrize('kind', ['remembered', 'adjacent'])
def test_a_scratch_library_hides_no_change_of_the_programs_memory(cached, compare, kind):
    warning, n_remote = compare(cached, kind, 'libcaches')
    assert 'changes ' in warning and 'px_scratch_library' not in warning and n_remote == 0


def test_a_scratch_library_hides_no_change_of_another_librarys_memory(make, caches, compare, scratch):
    run('gcc', '-O1', '-shared', '-fPIC', '-o', scratch / 'libmodel.so', PROGRAMS / 'model.c', check=True)
    program = make('cached.c', caches, '-Wl,--no-as-needed', scratch / 'libmodel.so')
    warning, n_remote = compare(program, 'foreign', 'libcaches')
    assert 'Declare the memory as an output' in warning and n_remote == 0


def test_a_pointer_to_the_next_header_leaves_a_block_scratch(cached, compare):
    assert compare(cached, 'stale pointer', 'libcaches') == ('', ITEMS)


@pytest.mark.parametrize('name', ['', 'libcache', 'libc', 'libc.so.6', 'libpeerexec'])
def test_only_a_loaded_library_that_is_no_runtime_can_be_scratch(cached, name):
    assert run(cached, 'variable', name, '--px-cluster', 'none').returncode == 9


def test_nothing_allocates_under_the_lock_of_the_dynamic_linker(make, cached, compare):
    guard = make('loader_guard.c', '-shared', defines=('-fPIC', '-D_GNU_SOURCE'))
    assert compare(cached, 'variable', 'libcaches', LD_PRELOAD=str(guard)) == ('', ITEMS)


def test_fortran_items_use_another_allocator_and_a_scratch_library(build, scratch, caches, compare):
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    done = run('gfortran', '-frecursive', '-o', 'cached', SOURCE / 'include/peerexec/peerexec.f90',
               PROGRAMS / 'cached.f90', caches, f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec', cwd=scratch,
               timeout_s=240)
    assert done.returncode == 0, done.stderr
    for name in ALLOCATORS[:-1]:
        assert compare(scratch / 'cached', **preloaded(name)) == ('', ITEMS), name


@pytest.fixture
def transforms(make):
    return make('transforms.c', library('libfftw3.so'), library('libgsl.so'), '-lgslcblas')


def test_items_call_fftw_and_gsl(transforms, compare):
    assert compare(transforms, 'pure') == ('', ITEMS)


def test_the_remedy_for_the_planner_of_fftw_works(transforms, compare):
    warning, _ = compare(transforms, 'planning')
    # With random addresses, a stale word can look like a pointer to a block of the planner.
    assert compare('setarch', '-R', transforms, 'planning', advised_library(warning)) == ('', ITEMS)


def test_a_generator_of_the_program_is_no_memory_of_gsl(transforms, compare):
    assert re.search('of libgsl.* its own workspace or generator', compare(transforms, 'generator')[0])
    assert compare(transforms, 'generator', 'libgsl')[1] == 0
