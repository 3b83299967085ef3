"""px_start (): applications that keep their main ()."""

import pytest

from harness import ENVIRONMENT, run, workers

ALONE = '--px-cluster', 'none'
ELSEWHERE = '--px-local', 1, '--px-not-here'
PROGRAMS = ['started', 'started-module', 'started-cpp']


@pytest.fixture
def started(build, scratch):
    def start(*words, program='started', **variables):
        if not (build / 'tests/cluster' / program).exists():
            pytest.skip('no C++ compiler')
        return run(build / 'tests/cluster' / program, *words, cwd=scratch, env={**ENVIRONMENT, **variables})
    return start


@pytest.fixture
def worker(build, scratch):
    with workers(build, scratch, [None]) as (peer,):
        yield peer


def arguments_for(program):
    return () if program == 'started-cpp' else ('remote',)


@pytest.mark.parametrize('program', PROGRAMS)
def test_tasks_run_on_a_peerd(started, worker, program):
    done = started(*arguments_for(program), '--px-join', worker.address, '--px-not-here', program=program)
    assert (done.stdout, done.stderr, done.returncode) == ('24 remote\n', '', 0)
    assert not worker.log.read_text().replace('lost attempts: 0', '').count('lost')


@pytest.mark.parametrize('options', [ELSEWHERE, (*ALONE, '--px-processes')])
@pytest.mark.parametrize('program', ['started', 'started-cpp'])
def test_tasks_run_in_local_processes(started, program, options):
    done = started(*arguments_for(program), *options, program=program)
    assert (done.stdout, done.stderr, done.returncode) == ('24 remote\n', '', 0)


def test_an_application_opens_its_own_peer(started, worker):
    done = started('own', worker.address, program='started-module')
    assert (done.stdout, done.returncode) == ('1 remote, 1 other\n', 0), done.stderr


def test_options_are_removed_from_the_arguments(started):
    done = started('a', '--px-name', 'n', '', *ALONE, '-b')
    assert done.stdout == '[a][][-b] 4 n\n', done.stderr


def test_the_plain_function_reads_the_arguments_of_the_process(started):
    done = started('', '--px-name', 'n', '--px-local', 1, '--px-processes', program='started-plain')
    assert done.stdout == '[][--px-name][n][--px-local][1][--px-processes] 7 n\n', done.stderr


def test_the_command_line_overrides_the_variable(started):
    variable = ''' --px-name 'fi'rst\t--px-need "cpus>=1 memory>=1M" --px-local 1 '''
    assert started('a', PX_OPTIONS=variable).stdout == '[a] 2 first\n'
    assert started('a', '--px-name', 'second', PX_OPTIONS=variable).stdout == '[a] 2 second\n'


@pytest.mark.parametrize('variable, message', [
    ('word', 'word: PX_OPTIONS may contain only options'),
    ('--px-wibble', '--px-wibble: no such option in PX_OPTIONS'),
    ('--px-name', '--px-name: a value must follow'),
    ('--px-name "n', 'PX_OPTIONS: a quote is not closed')])
def test_a_wrong_variable_is_refused(started, variable, message):
    done = started('a', PX_OPTIONS=variable)
    assert (done.stdout, done.returncode) == ('', 2) and message in done.stderr, done.stderr


def test_help_ends_the_program(started):
    done = started('a', '--px-help')
    assert done.returncode == 0 and '--px-slots' in done.stdout and '[a]' not in done.stdout


def test_only_an_option_or_a_use_opens_the_peer(started, scratch):
    (scratch / 'damaged').write_text('no cluster file')
    variables = {'PEEREXEC_CLUSTER': str(scratch / 'damaged')}
    assert started('idle', **variables).returncode == 0
    for words in ('idle', '--px-slots', 1), ('remote',):
        done = started(*words, **variables)
        assert done.returncode == 1 and done.stderr.count('damaged') == 1, done.stderr


def test_missing_hosts_change_the_exit_code_after_all_exit_handlers(started):
    done = started('remote', *ALONE, '--px-not-here', '--px-want', 1, GOODBYE='1')
    assert (done.stdout, done.returncode) == ('goodbye\n', 5), done.stderr


def test_unused_hosts_are_explained_at_the_exit(started, worker):
    done = started('sum', '--px-join', worker.address, '--px-slots', 1, '--px-want', 1, '--px-need', 'name=nobody')
    assert done.returncode == 5 and done.stderr.endswith('not used: 1 does not match --need\n'), done.stderr


def test_a_variable_that_main_sets_is_named(started):
    done = started('forgets', *ELSEWHERE)
    assert done.returncode == 7 and done.stderr.count('PX_GLOBAL (factor)') == 1, done.stderr


def test_an_impure_task_changes_the_exit_code(started):
    done = started('impure', '--px-local', 1, '--px-slots', 1, '--px-verify', '100%')
    assert done.returncode == 6, done.stderr


def test_try_accepts_a_pure_program_only(started):
    done = started('sum', '--px-try')
    assert done.returncode in (0, 5) and 'not ready' not in done.stdout, done.stdout + done.stderr
    done = started('forgets', '--px-try')
    assert done.returncode == 6 and 'factor' in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize('mode', ['task-exits', 'main-exits'])
def test_exit_does_not_wait_for_a_job(started, mode):
    done = started(mode, *ALONE)
    assert (done.stderr, done.returncode) == ('', 42)


def test_children_leave_the_peer_to_their_parent(started):
    done = started('forks', *ELSEWHERE)
    assert (done.stdout, done.stderr, done.returncode) == ('24 remote\n' * 2, '', 0)
