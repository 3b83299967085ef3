"""A run names the global variables and files that make its remote tasks wrong, and --px-try rejects such programs."""

import pytest

import harness

NOT_READY = 6


@pytest.fixture
def home(scratch):
    """The submitter's directory. The worker has another one."""
    path = scratch / 'home'
    (path / 'inputs').mkdir(parents=True)
    (path / 'data.txt').write_text('3\n')
    (scratch / 'shared.txt').write_text('4\n')
    return path


@pytest.fixture
def remote(build, scratch, home):
    """Return a function that runs a case with all its tasks on a worker, and returns the lines of standard error."""
    (scratch / 'far').mkdir()
    with harness.Peerd(build, scratch, 'worker', '--cluster', 'none', slots=3, modules=(), cwd=scratch / 'far',
                       env=harness.without_programs(scratch)) as worker:
        def run(case, *options, program='effects', **more):
            if not (build / 'tests/cluster' / program).exists():
                pytest.skip('no C++ compiler')
            done = harness.run(build / 'tests/cluster' / program, '--px-join', worker.address, '--px-want', 1,
                               '--px-not-here', *options, case, cwd=home, **more)
            assert done.returncode == 0, done.stderr
            return done.stderr.splitlines()
        yield run


def is_only(lines, words):
    return len(lines) == 1 and words in lines[0]


@pytest.mark.parametrize('program, case, name', [
    ('effects', 'array', 'picture'), ('effects', 'large', 'large'), ('effects', 'block', 'block'),
    ('effects', 'flag', 'was_found'), ('effects', 'static', 'n_calls'),
    ('effects-cpp', 'elements', 'scene::pixels'), ('effects-cpp', 'append', 'scene::hits')])
def test_a_changed_variable_is_named_once_in_each_run(remote, program, case, name):
    for _ in range(2):
        lines = remote(case, program=program)
        assert is_only(lines, f'tasks on worker have changed {name}, '), lines


@pytest.mark.parametrize('program, case, words', [
    *(('effects', how, 'used data.txt, which is missing on that host: add --px-with')
      for how in ('fopen', 'openat', 'stat', 'access', 'syscall')),
    ('effects', 'opendir', 'used inputs, '), ('effects', 'write', 'written to out.txt, '),
    ('effects-cpp', 'ifstream', 'used data.txt, '), ('effects-cpp', 'exists', 'used data.txt, ')])
def test_a_file_is_named_once(remote, program, case, words):
    lines = remote(case, program=program)
    assert is_only(lines, f'a task on worker has {words}'), lines


def test_a_file_of_the_initialization_is_named(remote, home):
    (home / 'texture.txt').write_text('5')
    lines = remote('correct')
    assert is_only(lines, 'initialization on worker has used texture.txt, which is missing on that host'), lines


def test_a_variable_that_begins_with_another_value_is_named(remote):
    lines = remote('correct', env={**harness.ENVIRONMENT, 'EFFECTS_SETTING': 'set'})
    assert is_only(lines, 'tasks read setting, '), lines


def test_correct_programs_get_no_warning(remote):
    assert remote('correct', '--px-with', 'data.txt') == []
    assert remote('shared') == []
    assert remote('correct', program='effects-cpp') == []


def test_a_run_is_not_warned_about_an_earlier_one(remote):
    assert remote('array') and remote('fopen')
    assert remote('correct') == []


def test_local_copies_report_variables(build, home):
    done = harness.run(build / 'tests/cluster/effects', '--px-local', 1, '--px-not-here', 'array', cwd=home)
    assert done.returncode == 0 and is_only(done.stderr.splitlines(), 'have changed picture, '), done.stderr


def test_processes_may_use_variables_that_only_tasks_read(build, home):
    quiet, named = (harness.run(build / 'tests/cluster/effects', '--px-cluster', 'none', '--px-processes', case,
                                cwd=home) for case in ('static', 'array'))
    assert quiet.returncode == 0 and not quiet.stderr, quiet.stderr
    assert is_only(named.stderr.splitlines(), 'have changed picture, '), named.stderr


def test_workers_verify_each_other_if_the_submitter_runs_nothing(build, home):
    done = harness.run(build / 'tests/cluster/effects', '--px-local', 2, '--px-not-here', '--px-verify', '100%',
                       'nothing', cwd=home)
    assert done.returncode == 0 and ' compared' in done.stderr and 'no second peer' not in done.stderr, done.stderr
    assert 'nothing was compared' not in done.stderr


@pytest.mark.parametrize('case, words', [('array', 'have changed picture, '), ('heap', 'results differ'),
                                         ('texture', 'has used texture.txt, ')])
def test_a_trial_rejects_them(build, home, case, words):
    if case == 'texture':
        (home / 'texture.txt').write_text('5')
    done = harness.run(build / 'tests/cluster/tried', '--px-try', case, cwd=home)
    assert done.returncode == NOT_READY and words in done.stdout, done
