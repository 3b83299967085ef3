"""A loop that is right with OpenMP is right on one host and on several, however the program was compiled."""

import pathlib
import re
import shutil

import pytest

from harness import ENVIRONMENT, run, static_libraries, workers

SOURCE = pathlib.Path(__file__).resolve().parents[3]
PROGRAMS = SOURCE / 'tests/cluster/programs'
ITEMS = 16
ALONE = '--px-cluster', 'none'
SHARED = {
    'habits.c': 'numbered_buffers orphaned_directive total maximum rare_store array accessor pointer lazy_total '
                'setting specific reads_under_mutex reads_under_spin_lock reads_in_critical reads_anywhere '
                'orphaned_without_barrier team_size function_of_both callback last_value reads_after_many_locks '
                'reads_late_in_section reads_after_atomic_store reads_after_fence'.split(),
    'habits.cpp': 'collected seeded_by_region virtual_total reads_under_mutex'.split()}
INDEPENDENT = {
    'habits.c': 'overwritten buffer_also_used_serially buffer_of_two_loops seeded_by_thread locks_own_output '
                'generator_also_used_serially declared_workspace locks_often normalizes_under_lock'.split(),
    'habits.cpp': 'scratch_vector seeded_by_item seeded_by_thread locks_own_output'.split()}
LIBRARY = '-O2 -fPIC -shared'
BUILDS = [
    ('gcc', 'habits.c', '-O2'), ('gcc', 'habits.c', '-O0'), ('gcc', 'habits.c', '-O3 -fno-pie -no-pie -fno-plt'),
    ('gcc', 'habits.c', '-O2 -fPIC'), ('gcc', 'habits.c', '-O2 -s'), ('gcc', 'habits.c', LIBRARY),
    ('gcc', 'habits.c', LIBRARY + ' -mtls-dialect=gnu2'), ('gcc', 'habits.c', LIBRARY + ' -ftls-model=initial-exec'),
    ('g++', 'habits.cpp', '-O2'), ('g++', 'habits.cpp', '-O0')]


@pytest.fixture(scope='module')
def make(build, tmp_path_factory):
    built = {}

    def make_it(compiler, name, flags):
        if not shutil.which(compiler):
            pytest.skip(f'{compiler} is not installed')
        if (compiler, name, flags) not in built:
            path = tmp_path_factory.mktemp('habits') / 'habits'
            libraries = f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec'
            if '-DSTATIC' in flags:
                libraries = static_libraries(build)
            output = path.with_name('libhabits.so') if '-shared' in flags else path
            run(compiler, '-fopenmp', '-D_GNU_SOURCE', *flags.split(), f'-I{SOURCE}/include', PROGRAMS / name, '-o',
                output, *libraries, check=True, cwd=path.parent, timeout_s=240)
            if output != path:
                run(compiler, output, '-o', path, *libraries, check=True)
            built[compiler, name, flags] = path
        return built[compiler, name, flags]
    return make_it


@pytest.fixture(scope='module')
def remote(build, tmp_path_factory):
    with workers(build, tmp_path_factory.mktemp('worker'), [None]) as (worker,):
        yield '--px-join', worker.address, '--px-not-here'


def outcomes(program, cases, *options, threads=3):
    """Check that all cases are right. Return the number of remote items of each, and the warnings."""
    done = run(program, *cases, *options, env={**ENVIRONMENT, 'OMP_NUM_THREADS': str(threads)}, timeout_s=60)
    lines = [line.split() for line in done.stdout.splitlines()]
    assert [line[:2] for line in lines] == [[f'{case}:', 'right'] for case in cases], (done.stdout, done.stderr)
    return {case: int(line[2]) for case, line in zip(cases, lines)}, done.stderr


@pytest.mark.parametrize('compiler, name, flags', BUILDS)
def test_items_that_share_state_give_the_answer_of_openmp(make, remote, compiler, name, flags):
    program = make(compiler, name, flags)
    for slots in 1, 2, 5:
        outcomes(program, SHARED[name] + INDEPENDENT[name], *ALONE, '--px-slots', slots)
    outcomes(program, SHARED[name] + INDEPENDENT[name], *remote, '--px-slots', 2)


@pytest.mark.parametrize('compiler, name, flags', [one for one in BUILDS if '-s' not in one[2].split()])
def test_buffers_generators_and_harmless_locks_stay_remote(make, remote, compiler, name, flags):
    # In a library, an offset into a buffer can look like that of a variable which a region uses.
    local = {LIBRARY: 'buffer_also_used_serially', LIBRARY + ' -mtls-dialect=gnu2': 'seeded_by_thread'}.get(flags)
    cases = [case for case in INDEPENDENT[name] if case != local]
    assert outcomes(make(compiler, name, flags), cases, *remote, '--px-slots', 2) == (dict.fromkeys(cases, ITEMS), '')


@pytest.mark.parametrize('case, cause', [
    ('numbered_buffers', 'calls omp_get_thread_num'),
    ('total', r"shares the thread-local variable 'hits' with total at \S+ outside the loop, in count "),
    ('reads_under_mutex',
     r"takes a lock or uses atomic operations, and reads the output of item \d+ in the variable 'results'"),
    ('reads_after_fence', r'atomic operations, and reads the output of item \d+'),
    ('reads_after_endless_section', 'uses memory near outputs too often')])
def test_a_warning_names_the_cause(make, remote, case, cause):
    assert re.search(cause, outcomes(make(*BUILDS[0]), [case], *remote)[1])


@pytest.mark.parametrize('flags', [
    '-O2', '-O2 -fno-pie -no-pie', '-O2 -fno-plt', '-O2 -DSTATIC', '-O2 -DSTATIC -fno-pie -no-pie'])
@pytest.mark.parametrize('variant, n_remote, cause', [
    ('', ITEMS, ''),
    ('-DIN_REGION', 0, r'may share the thread-local state of libmpfr\.so\.6 with '),
    ('-DIN_REGION -DBY_POINTER', 0, 'may share the thread-local state of libmpfr'),
    ('-DIN_REGION -DBY_DLSYM', 0, 'may share the thread-local state of libmpfr'),
    ('-DBY_DLSYM', ITEMS, ''),
    ('-DWITH_CALLBACK', ITEMS, ''),
    ('-DIN_REGION -DAS_SCRATCH', ITEMS, ''),
    ('-DWITH_LOCALE', 0, r'the locale that uselocale \(\) sets in ')])
def test_regions_may_make_settings_in_system_libraries(make, remote, flags, variant, n_remote, cause):
    library = '' if 'BY_DLSYM' in variant else '-Wl,--no-as-needed -l:libmpfr.so.6'
    program = make('gcc', 'library_settings.c', f'{flags} {variant} {library}')
    outcomes(program, ['settings'], *ALONE, '--px-slots', 3)
    counts, warnings = outcomes(program, ['settings'], *remote, '--px-slots', 2)
    assert counts == {'settings': n_remote} and re.search(cause or '^$', warnings), warnings


def test_one_local_thread_shares_its_variables_with_serial_code(make, remote):
    _, warnings = outcomes(make(*BUILDS[0]), ['serial_total'], *remote, '--px-slots', 1)
    assert "variable 'callers_total'" in warnings, warnings
    cases = ['overwritten', 'buffer_also_used_serially']
    assert outcomes(make(*BUILDS[1]), cases, *remote, '--px-slots', 1) == (dict.fromkeys(cases, ITEMS), '')


def test_thread_numbers_are_right_where_openmp_has_no_team(make):
    outcomes(make(*BUILDS[0]), ['numbers_after_fork', 'numbers_in_region'], *ALONE, '--px-slots', 3)


def test_only_loops_that_need_the_threads_of_openmp_are_limited_to_them(make):
    program = make(*BUILDS[0])
    _, warnings = outcomes(program, ['numbered_buffers'] * 40, *ALONE, '--px-slots', 4, threads=1)
    assert warnings.count('used only 1 of 4 local slots') == 1 and 'OMP_NUM_THREADS' in warnings, warnings
    assert outcomes(program, ['deadline'], *ALONE, '--px-slots', 4, threads=1)[1] == ''


@pytest.mark.parametrize('slots', [2, 4])
def test_items_may_wait_for_earlier_ones(make, remote, slots):
    outcomes(make(*BUILDS[0]), ['items_wait'], *remote[:2], '--px-slots', slots)


@pytest.mark.parametrize('case', ['flag_of_handler', 'flag_of_thread', 'flag_after_work'])
@pytest.mark.parametrize('is_local_too', [False, True])
def test_a_flag_ends_remote_items(make, remote, case, is_local_too):
    options = (*remote[:2], '--px-want', 1) if is_local_too else remote
    _, warnings = outcomes(make(*BUILDS[0]), [case], *options, '--px-slots', 2)
    # A local copy of a late item may end first, and then the loop takes a new snapshot without a warning.
    assert is_local_too or case == 'flag_after_work' or 'waits for a flag' in warnings, warnings


def test_a_flag_ends_remote_items_under_valgrind(make, remote):
    if not shutil.which('valgrind'):
        pytest.skip('valgrind is not installed')
    done = run('valgrind', '-q', '--error-exitcode=9', make(*BUILDS[0]), 'flag_of_thread', *remote[:2], '--px-want', 1,
               '--px-slots', 2, timeout_s=120)
    assert done.returncode == 0 and done.stdout.startswith('flag_of_thread: right'), done.stderr
    assert '==' not in done.stderr, done.stderr


def test_looking_for_a_flag_has_no_effect_on_the_program(make, remote):
    outcomes(make(*BUILDS[0]), ['trials_have_no_effect'], *remote)


def test_items_that_end_at_a_time_stay_remote(make, remote):
    assert outcomes(make(*BUILDS[0]), ['deadline'], *remote) == ({'deadline': ITEMS}, '')


@pytest.mark.parametrize('optimization', ['-O0', '-O2'])
def test_fortran_keeps_its_threadprivate_variables(build, scratch, remote, optimization):
    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    (scratch / 'state.f90').write_text('''
        module state
            integer :: hits = 0, bins(16) = 0, factor = 0, work(100)
            !$omp threadprivate(hits, bins, factor, work)
        end module''')
    (scratch / 'ported.f90').write_text('''
        module bodies
            use state
            integer :: results(16), buffers(0:63)
        contains
            subroutine count (i)
                integer, intent(in) :: i
                hits = hits + 1
            end subroutine
            subroutine bin (i)
                integer, intent(in) :: i
                bins(i) = bins(i) + 1
            end subroutine
            subroutine multiply (i)
                integer, intent(in) :: i
                results(i) = factor
            end subroutine
            subroutine temporary (i)
                integer, intent(in) :: i
                work(1:i) = 1
                results(i) = results(i) + sum (work(1:i)) - i
            end subroutine
        end module
        use bodies
        use peerexec
        integer :: total
        call px_start ()
        !$omp parallel
        factor = 100
        !$omp end parallel
        call px_parallel_for (1, 16, count, name='count')
        call px_parallel_for (1, 16, bin, name='bin')
        call px_parallel_for (1, 16, multiply, px_writes (results), name='multiply')
        call px_parallel_for (1, 16, temporary, px_writes (results), name='temporary')
        total = sum (results)
        !$omp parallel reduction(+ : total)
        total = total + hits + sum (bins)
        !$omp end parallel
        print '(i0)', total
        end''')
    run('gfortran', optimization, '-fopenmp', SOURCE / 'include/peerexec/peerexec.f90', 'state.f90', 'ported.f90',
        f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec', cwd=scratch, check=True, timeout_s=240)
    done = run(scratch / 'a.out', *remote, '--px-slots', 2, env={**ENVIRONMENT, 'OMP_NUM_THREADS': '3'})
    assert done.stdout == '1632\n', done.stderr
    assert re.findall(r"the loop '(\w+)' continues", done.stderr) == ['count', 'bin', 'multiply'], done.stderr
