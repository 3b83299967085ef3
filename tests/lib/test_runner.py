"""The test machinery on samples that fail or skip: each failure explains itself, and no skip is hidden."""

import json
import os
import pathlib
import re
import socket
import sys

import pytest

import harness
import tap_format

TESTS = pathlib.Path(__file__).resolve().parents[1]
SCRIPT = '''import os, signal, sys, tempfile, pathlib, harness
def expires(directory):
    with harness.Peerd(pathlib.Path(os.environ['BUILD']), directory, 'lab', '--cluster', 'none', modules=()) as peer:
        yield peer.says('lab at tcp'), 'the peer starts'
        harness.wait_for(lambda: 6 * 7 == 43, 0)
def raises():
    yield {}['key'], 'unreached'
def differs():
    yield False, 'a wrong sum', 'the detail'
def passes():
    yield True, 'a right sum'
def lacks_a_program():
    if harness.installed('no-such-program'):
        yield True, 'unreached'
def terminated():
    yield signal.raise_signal(signal.SIGTERM), 'unreached'
tap = harness.Tap()
with tempfile.TemporaryDirectory() as directory:
    if sys.argv[1:]:
        tap.run(globals()[sys.argv[1]]())
    else:
        tap.run(expires(directory), raises(), (check for check in differs()), passes())
sys.exit(tap.end())
'''
MODULE = '''import harness, pytest
def test_passes(scratch):
    pass
def test_fails(scratch):
    (scratch / 'evidence').touch()
    assert 6 * 7 == 43
@pytest.mark.xfail(reason='known')
@pytest.mark.parametrize('is_fixed', [False, True])
def test_known(scratch, is_fixed):
    assert is_fixed
def test_skips():
    pytest.skip('no moon')
def test_leaks():
    harness.EXIT_S = 0
    harness.start('sleep', 600)
    harness.wait_for(lambda: 'sleep 600 ' in harness.marked().values())
'''
PYTEST = [sys.executable, '-m', 'pytest', '-c', TESTS.parent / 'pyproject.toml', '--rootdir=.', '--confcutdir=.',
          '-p', 'conftest', '--tap']


@pytest.fixture
def run(scratch, build):
    """Return a function that runs a command beside the samples. Their temporary directories are in `scratch`/tmp."""
    (scratch / 'tmp').mkdir()
    (scratch / 'tmp').chmod(0o755)
    (scratch / 'sample.py').write_text(SCRIPT)
    (scratch / 'test_sample.py').write_text(MODULE)
    environment = dict(harness.ENVIRONMENT, PYTHONPATH=f'{TESTS}:{TESTS}/lib', TMPDIR=f'{scratch}/tmp',
                       BUILD=str(build), PYTEST_DISABLE_PLUGIN_AUTOLOAD='1')
    return lambda *command: harness.run(*command, cwd=scratch, env=environment)


def describe(scratch, *arguments):
    """Make `scratch` look like a build with one test, the sample script."""
    (scratch / 'meson-info').mkdir()
    (scratch / 'meson-info/intro-tests.json').write_text(json.dumps([dict(
        name='sample', cmd=[sys.executable, f'{scratch}/sample.py', *arguments], env={}, workdir=None, timeout=60)]))


def outcomes(done):
    return {result.name.rpartition('::')[2]: result.outcome for result in tap_format.results(done.stdout)}


def test_the_check_explains_failures_and_records_skips(run, scratch):
    (scratch / 'meson.build').write_text(f'''project('sample')
        python = find_program('{sys.executable}')
        test('failing', python, args: files('sample.py'), protocol: 'tap', suite: 's')
        test('lacking', python, args: [files('sample.py'), 'lacks_a_program'], protocol: 'tap', suite: 's')
        test('known', python, args: ['-c', 'print("1..1"); print("not ok 1 # todo x")'], protocol: 'tap', suite: 't')
        ''')
    run('meson', 'setup', 'build').check_returncode()
    text = run(sys.executable, TESTS / 'run.py', 'build', 'stage', 'counts').stdout
    assert (scratch / 'counts').read_text() == '3 3 1 0 0 1\n', text
    summary = (scratch / 'failures').read_text()
    assert summary in text
    _, expired, raised, differed = summary.split('FAILED stage: failing: ')
    assert expired.startswith('expires: TimeoutError\n    last check that passed: the peer starts\n')
    assert 'sample.py:5: still false after 0 s: harness.wait_for(lambda: 6 * 7 == 43, 0)' in expired
    assert 'lab at tcp' in expired
    assert pathlib.Path(re.search('retained: (.*)', expired)[1], 'lab.log').exists()
    assert 'line 7, in raises' in raised and "KeyError: 'key'" in raised
    assert 'sample.py:9: in differs\n    the detail' in differed
    assert 'lacking: SKIP' in text
    assert (scratch / 'skipped').read_text() == 'stage: lacking: checks with no-such-program # not installed\n'


def test_each_test_has_its_own_ports(run, scratch):
    if harness.network_obstacle() or harness.network_flags() != ['-n']:
        pytest.skip('needs root')
    with socket.create_server(('127.0.0.1', 0)) as taken:
        code = 'from socket import *; a = ("%s", %d); s = create_server(a); create_connection(a)' % taken.getsockname()
        (scratch / 'meson.build').write_text(f'''project('sample')
            test('port', find_program('{sys.executable}'), args: ['-c', '{code}'])''')
        run('meson', 'setup', 'build').check_returncode()
        done = run(sys.executable, TESTS / 'run.py', 'build', 'stage', 'counts')
    assert (scratch / 'counts').read_text() == '1 0 0 0 0 0\n', done.stdout


def test_a_listed_test_that_the_build_lacks_is_a_skip(run, scratch):
    (scratch / 'meson.build').write_text("project('sample')\ntest('sun', find_program('true'))\n")
    (scratch / 'list').write_text('sun?\nmoon?\n')
    run('meson', 'setup', 'build').check_returncode()
    done = run(sys.executable, TESTS / 'run.py', 'build', 'stage', 'counts', '--only', 'list')
    assert (scratch / 'counts').read_text() == '1 0 1 0 0 0\n', done.stdout
    assert (scratch / 'skipped').read_text().startswith('stage: moon: ')


def check_twice(run, scratch, tests, *options):
    """Return what the tests have written to the file `log`. `tests` has the suite and the script of each."""
    (scratch / 'meson.build').write_text("project('sample')\n" + ''.join(
        f"test('{suite}', find_program('sh'), args: ['-c', '{script} >>../log'], suite: '{suite}')\n"
        for suite, script in tests.items()))
    run('meson', 'setup', 'build').check_returncode()
    for _ in range(2):
        run(sys.executable, TESTS / 'run.py', 'build', 'stage', 'counts', *options).check_returncode()
    return sorted((scratch / 'log').read_text().split())


def test_only_the_passes_of_simulated_tests_are_cached(run, scratch):
    tests = {suite: f'echo {suite}' for suite in ('sim', 'unit', 'alloc')}
    assert check_twice(run, scratch, tests) == ['alloc', 'alloc', 'sim', 'unit', 'unit']


@pytest.mark.parametrize('phase, suite', [('computing', 'lint'), ('peers', 'cluster')])
def test_a_phase_runs_only_its_own_tests(run, scratch, phase, suite):
    assert check_twice(run, scratch, {'lint': 'echo lint', 'cluster': 'echo cluster'}, '--phase', phase) == [suite] * 2


def test_each_test_has_an_empty_home(run, scratch):
    script = 'found=$(ls -A ~)$XDG_DATA_HOME; mkdir ~/.cache; echo found:$found'
    assert check_twice(run, scratch, {'one': script, 'two': script}) == ['found:'] * 4
    assert not os.listdir(scratch / 'tmp')


def test_the_times_of_programs_and_of_single_tests_are_recorded(run, scratch):
    (scratch / 'meson.build').write_text('''project('sample')
        test('sky', find_program('printf'), args: '1..2\\nok - sun (12.50s)\\nok - moon\\n', suite: 's')''')
    run('meson', 'setup', 'build').check_returncode()
    run(sys.executable, TESTS / 'run.py', 'build', 'stage', 'counts')
    assert re.fullmatch(r' +\d+\.\d stage: sky\n', (scratch / 'times-of-programs').read_text())
    assert (scratch / 'times-of-tests').read_text() == '   12.5 stage: sky: sun\n'


def test_a_script_at_its_time_limit_says_where_it_was(run):
    done = run(sys.executable, 'sample.py', 'terminated')
    assert done.returncode == 1 and harness.TERMINATED in done.stdout and 'line 16, in terminated' in done.stdout


def test_pytest_reports_each_generator(run, scratch):
    describe(scratch)
    done = run(*PYTEST, '--build=.', 'sample.py')
    assert outcomes(done) == dict(expires='failed', raises='failed', differs='failed', passes='passed', main='passed')
    assert 'sample.py:5' in done.stderr and 'lab at tcp' in done.stderr
    assert list(scratch.glob('tmp/*/lab.log'))


def test_pytest_runs_only_the_selected_generator(run, scratch):
    describe(scratch)
    done = run(*PYTEST, '--build=.', 'sample.py', '-k', 'passes')
    assert (done.returncode, outcomes(done)) == (0, {'passes': 'passed'})
    assert not os.listdir(scratch / 'tmp')


def test_a_failed_setup_fails_the_selected_generator(run, scratch):
    describe(scratch, 'no_such_part')
    done = run(*PYTEST, '--build=.', 'sample.py', '-k', 'passes')
    assert outcomes(done) == {'passes': 'failed'} and "KeyError: 'no_such_part'" in done.stdout


def test_outcomes_of_plain_tests(run, scratch):
    done = run(*PYTEST, 'test_sample.py')
    assert outcomes(done) == {'test_passes': 'passed', 'test_fails': 'failed', 'test_known[False]': 'xfailed',
                              'test_known[True]': 'failed', 'test_skips': 'skipped', 'test_leaks': 'failed'}
    assert 'test_sample.py:6' in done.stdout and '# SKIP no moon' in done.stdout and 'sleep 600' in done.stdout
    assert sorted(map(os.listdir, (scratch / 'tmp').iterdir())) == [[], ['evidence']]


@pytest.mark.parametrize('listed, complaint', [('# It is day.\n*: sky: * # no moon\n', ''),
                                               ('# It is night.\n*: sky: * # no sun\n', 'SKIPPED gcc: sky: tides'),
                                               ('*: sky: * # no moon\n', 'needs a comment')],
                         ids=['listed', 'another reason', 'no reason'])
def test_a_skip_must_be_listed_with_a_reason(run, scratch, listed, complaint):
    (scratch / 'list').write_text(listed)
    (scratch / 'skipped').write_text('gcc: sky: tides # no moon\n')
    done = run(sys.executable, TESTS / 'skips.py', 'list', 'skipped')
    assert done.returncode == bool(complaint) and complaint in done.stderr


def test_meson_knows_every_file_of_pytest_tests():
    """The check would leave out any other file without a word."""
    known = ''.join(path.read_text(encoding='utf-8') for path in TESTS.rglob('meson.build'))
    assert [path for path in TESTS.rglob('test_*.py') if path.name not in known] == []
