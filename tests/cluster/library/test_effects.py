"""A task that the submitter cannot run fails if it uses something that differs, and names it.

tests/worlds/test_generated_tasks.py has the tasks that the submitter runs instead."""

import pytest

import harness

NOT_READY = 6
REFUSED = 'the task cannot run on another host, because it '


@pytest.fixture
def home(scratch):
    """The submitter's directory. The worker has another current directory."""
    path = scratch / 'home'
    (path / 'inputs').mkdir(parents=True)
    (path / 'data.txt').write_text('3\n')
    (scratch / 'shared.txt').write_text('4\n')
    return path


@pytest.fixture
def remote(build, scratch, home):
    """Return a function that runs a case with all its tasks on a worker."""
    (scratch / 'far').mkdir()
    with harness.Peerd(build, scratch, 'worker', '--cluster', 'none', slots=3, modules=(), cwd=scratch / 'far',
                       env=harness.without_programs(scratch)) as worker:
        def run(*words, program='effects', **more):
            if not (build / 'tests/cluster' / program).exists():
                pytest.skip('no C++ compiler')
            return harness.run(build / 'tests/cluster' / program, '--px-join', worker.address, '--px-want', 1,
                               '--px-not-here', *words, cwd=home, **more)
        yield run


def fails_with(done, words):
    return done.returncode != 0 and not done.stdout and REFUSED + words in done.stderr


def quietly(done):
    assert done.returncode == 0 and not done.stderr, done.stderr
    return done.stdout


@pytest.mark.parametrize('program, case, name', [
    ('effects', 'array', 'picture'), ('effects', 'large', 'large'), ('effects', 'block', 'block'),
    ('effects', 'flag', 'was_found'), ('effects', 'static', 'n_calls'),
    ('effects-cpp', 'elements', 'scene::pixels'), ('effects-cpp', 'append', 'scene::hits')])
def test_a_changed_variable_is_named_in_each_run(remote, program, case, name):
    for _ in range(2):
        done = remote(case, program=program)
        assert fails_with(done, f'changes {name}, '), done


@pytest.mark.parametrize('program, case', [
    *(('effects', how) for how in ('fopen', 'openat', 'stat', 'access', 'syscall', 'opendir')),
    ('effects-cpp', 'ifstream'), ('effects-cpp', 'exists')])
def test_a_relative_path_means_the_file_of_the_submitter(remote, build, home, program, case):
    found = quietly(remote(case, program=program))
    assert found == quietly(harness.run(build / 'tests/cluster' / program, '--px-cluster', 'none', case, cwd=home))


def test_a_shared_directory_is_written(remote, scratch, home):
    assert quietly(remote('write')) == '0 24\n' and quietly(remote('shared')) == '0 48\n'
    assert (home / 'out.txt').exists() and (scratch / 'shared.log').exists()
    assert not (scratch / 'far/out.txt').exists()


def test_a_once_subtask_may_write_to_a_shared_directory(remote, home):
    assert quietly(remote('once', 'once.log')) == '0 0\n' and (home / 'once.log').exists()


def test_a_once_subtask_fails_before_a_use_that_differs(remote):
    assert remote('once', '/dev/fd/2').stdout == '0 1\n'


def test_a_table_from_a_file_of_the_initialization_is_named(remote, home):
    (home / 'texture.txt').write_text('5')
    done = remote('correct')
    assert fails_with(done, 'reads texture, '), done
    quietly(remote('--px-with', 'texture.txt', 'correct'))


def test_a_variable_that_begins_with_another_value_is_named(remote):
    done = remote('correct', env={**harness.ENVIRONMENT, 'EFFECTS_SETTING': 'set'})
    assert fails_with(done, 'reads setting, '), done


def test_a_variable_that_the_root_sets_between_branches_is_named(remote):
    assert quietly(remote('phases', '.')) == '0 2\n'
    done = remote('phases', '...')
    assert fails_with(done, 'reads rate, '), done


def test_a_memoized_result_follows_its_file(remote, scratch):
    for digit in 4, 7:
        (scratch / 'shared.txt').write_text(f'{digit}\n')
        done = remote('--px-keep-results', scratch / 'kept', 'memoized')
        assert done.stdout == f'0 {digit}\n', done
    assert 'computed again, because the task uses a file' in done.stderr, done


@pytest.fixture(params=['here', 'remote'])
def memoized(request, build, scratch, home, remote):
    """Return a function that runs a case of memoized_uses.c with kept results, and returns its output."""
    def run(*words):
        words = '--px-keep-results', scratch / 'kept', *words
        done = (remote(*words, program='memoized-uses') if request.param == 'remote' else
                harness.run(build / 'tests/cluster/memoized-uses', '--px-cluster', 'none', *words, cwd=home))
        assert done.returncode == 0, done
        return done.stdout.split()
    return run


@pytest.mark.parametrize('case', ['thread', 'cancelled', 'table'])
def test_a_memoized_result_follows_a_file_that_its_task_does_not_read_itself(memoized, home, case):
    for digit in '37':
        (home / 'data.txt').write_text(digit)
        assert memoized(case) == [digit]


def test_a_memoized_result_follows_the_locale(memoized):
    assert [memoized('locale', name) for name in ('C', 'C.UTF-8', 'C')] == [['1'], ['6'], ['1']]


@pytest.mark.parametrize('case', ['file', 'updated', 'zone', 'environment'])
def test_a_memoized_result_follows_changes_during_its_job(memoized, case):
    assert memoized(case) == ['1', '1', 'reused', '2', '2', 'reused', '3', '3', 'reused']


def test_a_thread_of_a_task_is_checked_on_a_worker_that_runs_tasks_itself(build, home):
    done = harness.run(build / 'tests/cluster/memoized-uses', '--px-local', 1, '--px-not-here', 'stdin', cwd=home)
    assert fails_with(done, 'reads /dev/stdin, '), done


def test_correct_programs_get_no_message(remote):
    quietly(remote('--px-with', 'data.txt', 'correct'))
    quietly(remote('correct', program='effects-cpp'))


def test_a_run_does_not_suffer_from_an_earlier_one(remote):
    assert remote('array').returncode != 0
    quietly(remote('correct'))


def test_local_copies_compare_variables(build, home):
    done = harness.run(build / 'tests/cluster/effects', '--px-local', 1, '--px-not-here', 'array', cwd=home)
    assert fails_with(done, 'changes picture, '), done


def test_processes_may_use_variables_that_only_tasks_read(build, home):
    private, collected = (harness.run(build / 'tests/cluster/effects', '--px-cluster', 'none', '--px-processes', case,
                                      cwd=home) for case in ('static', 'array'))
    quietly(private)
    assert fails_with(collected, 'changes picture, '), collected


def test_workers_verify_each_other_if_the_submitter_runs_nothing(build, home):
    done = harness.run(build / 'tests/cluster/effects', '--px-local', 2, '--px-not-here', '--px-verify', '100%',
                       'nothing', cwd=home)
    assert done.returncode == 0 and ' compared' in done.stderr and 'no second peer' not in done.stderr, done.stderr
    assert 'nothing was compared' not in done.stderr


@pytest.mark.parametrize('case, words', [('array', 'changes picture, '), ('heap', 'changes grid, ')])
def test_a_trial_rejects_them(build, home, case, words):
    done = harness.run(build / 'tests/cluster/tried', '--px-try', case, cwd=home)
    assert done.returncode == NOT_READY and words in done.stdout, done
