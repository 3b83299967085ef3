"""Detached and periodic jobs keep their description and their cancellation, and warn if no journal stores them."""

import contextlib
import json
import pathlib
import resource
import shutil

import pytest

import harness
from harness import wait_for

STORED = pathlib.Path(__file__).parents[2] / 'compat/stored/cancelled-1'
WARNING = 'would not survive a power cut'


class Site:
    def __init__(self, build, scratch, stack):
        self.build, self.scratch, self.stack, self.peers = build, scratch, stack, []
        (scratch / 'project').mkdir()
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key', check=True)
        self.key = ['--key', scratch / 'key']

    def way_in(self):
        live = [peer for peer in self.peers if peer.process.poll() is None]
        return [*self.key, *(word for peer in live for word in ('--join', peer.address))]

    def start(self, name, *options, journal=True, host=None):
        options += ('--journal', self.scratch / f'{name}.journal') * journal
        peer = harness.Peerd(self.build, self.scratch, name, *self.way_in(), *options, modules=(), host=host)
        self.peers.append(self.stack.enter_context(peer))
        return peer

    def tool(self, name, *words, **more):
        return harness.run(self.build / 'tools' / name, *self.way_in(), *words, cwd=self.scratch / 'project', **more)

    def submit(self, *words, **more):
        return self.tool('peer-run', '--detach', *harness.remote_options(), *words, check=True, **more)

    def text(self, *options):
        return wait_for(lambda: self.tool('peer-jobs', *options).stdout)

    def jobs(self, *options):
        return json.loads(self.text('--json', *options))['jobs']

    def finished(self, state='done'):
        return wait_for(lambda: [job['description'] for job in self.jobs('--all') if job['state'] == state])[0]


@pytest.fixture
def site(build, scratch):
    with contextlib.ExitStack() as stack:
        yield Site(build, scratch, stack)


def counts(description):
    return [description[key] for key in ('name', 'total', 'done', 'failed', 'queued')]


def test_failures_are_listed_and_survive_a_restart_without_their_details(site):
    peer = site.start('a')
    site.submit('--job-name', 'night run', '--retries', 2, '--', r'printf "oops\033\n" >&2; exit {}', ':::', 0, 3, 4)
    before = site.finished()
    assert counts(before) == ['night run', 3, 3, 2, 0]
    assert {(error['number'], error['summary'], error.pop('detail')) for error in before['errors']} == \
        {(2, 'exit code 3', 'oops?\n'), (3, 'exit code 4', 'oops?\n')}
    shown = site.text('--show', 'night run')
    assert ' 3/3 ' in shown and 'done, 2 failed\n' in shown and 'exit code 3\n    | oops?\n' in shown
    assert site.tool('peer-jobs', '--show', 'no such job').returncode == 1
    peer.end()
    site.start('a')
    assert site.finished() == before


def test_without_a_key_only_the_local_user_gets_details(site, lan):
    site.key, host = [], lan.host()
    site.start('a', '--listen', f'tcp://{host.address}:7000', host=host)
    site.submit('--', 'echo private-text >&2; exit {}', ':::', 3, host=host)
    wait_for(lambda: 'private-text' in site.tool('peer-jobs', '--all', '--json', host=host).stdout)
    other = lan.host()
    listed = wait_for(lambda: site.tool('peer-jobs', '--all', '--json', host=other).stdout)
    assert 'exit code 3' in listed and 'private-text' not in listed


@pytest.mark.parametrize('options, name', [([], 'renamed'), (['--px-job-name', 'board'], 'board')])
def test_a_c_program_names_its_job(site, options, name):
    peer = site.start('a')
    (program := site.scratch / 'renamed').symlink_to(site.build / 'examples/queens')
    process = harness.start(program, '--px-join', peer.address, '--px-key', site.key[1], '--px-slots', 1, *options,
                            '--size', 20)
    site.stack.callback(process.wait)
    site.stack.callback(process.kill)
    about, = wait_for(lambda: [job['description'] for job in site.jobs() if job['description']])
    assert (about['name'], about['total']) == (name, None)


def test_queued_commands_are_counted(site):
    site.start('a', '--slots', 2)
    site.submit('--', 'sleep', ':::', *[1000] * 20)
    site.start('b')
    wait_for(lambda: [counts(job['description']) for job in site.jobs()] == [['sleep', 20, 0, 0, 17]])


def test_commands_that_halt_prevents_are_not_done(site):
    site.start('a')
    site.submit('--halt', 'soon,fail=1', '--', 'false', ':::', *range(200))
    ended = site.finished('failed')
    assert 0 < ended['failed'] == ended['done'] < ended['total'] == 200


def test_a_series_says_that_its_last_occurrence_had_failures(site):
    site.start('a')
    site.submit('--every', '1h', '--', 'false', ':::', 1)
    job, = wait_for(lambda: [job for job in site.jobs() if job.get('periodic', {}).get('last')])
    assert (job['periodic']['last_state'], job['periodic']['last_failures']) == ('failed', 1)
    assert job['description']['name'] == 'false'
    assert site.text().endswith(' failed, 1 failed\n')


def test_counts_survive_a_takeover(site):
    def progress():
        return [counts(job['description'])[:4] for job in site.jobs() if job['description']]

    first = site.start('a', '--slots', 2)
    site.submit('--', 'sleep', ':::', 'never', 1000)
    wait_for(lambda: progress() == [['sleep', 2, 1, 1]])
    site.start('b', '--slots', 2)
    wait_for(lambda: any(job['heirs'] for job in site.jobs()))
    first.kill()
    wait_for(lambda: progress() == [['sleep', 2, 1, 1]])


@pytest.mark.parametrize('when', [('--at', '+1h'), ('--at', '+1h', '--every', '1d')], ids=['job', 'series'])
def test_a_cancelled_job_does_not_return_from_an_old_journal(site, when):
    away = site.start('a')
    job = site.submit(*when, '--', 'true', ':::', 1).stdout.strip()
    other = site.start('b')
    wait_for(lambda: any(job['heirs'] and job['state'] == 'waiting' for job in site.jobs()))
    away.kill()
    site.tool('peer-run', '--cancel', job, check=True)
    other.end()
    site.start('b')
    site.start('a')
    wait_for(lambda: not site.jobs())


def test_stored_descriptions_and_tombstones_are_read(site):
    """Journal a has an occurrence of a series whose outcome b lacks. So only the tombstone in b can end it."""
    site.key = []
    for name in 'ab':
        journal = shutil.copytree(STORED / name, site.scratch / f'{name}.journal')
        for path in journal, *journal.iterdir():
            path.chmod(0o700)
    site.start('a')
    assert [job['description']['name'] for job in site.jobs()] == ['nightly']
    site.start('b')
    wait_for(lambda: not site.jobs())
    assert ['false', 2, 2, 2, 0] in [counts(job['description']) for job in site.jobs('--all')]


@pytest.mark.parametrize('journal', [False, True])
def test_private_commands_warn_if_there_are_journals(site, journal):
    site.start('a', journal=journal)
    for words, variables in ((['--', 'echo'], {}), (['--', 'echo $WORD'], {'WORD': 'x'}),
                             (['--env', 'WORD', '--', 'echo'], {'WORD': 'x'}),
                             (['--', 'echo'], {'BASH_FUNC_module%%': '() { :; }'})):
        said = site.submit('--at', '+1h', *words, ':::', 1, env={**harness.ENVIRONMENT, **variables}).stderr
        assert said.count(WARNING) == bool(journal and variables), said


def test_the_only_journal_gets_every_job_that_fits_its_host(site):
    site.start('a')
    for name in 'bcde':
        site.start(name, journal=False)
    assert WARNING in site.submit('--at', '+1h', '--need', 'name!=a', '--', 'true', ':::', 1).stderr
    submitted = [site.submit('--at', '+1h', '--', 'true', ':::', 1) for _ in range(6)]
    promised = {done.stdout[:26] for done in submitted if WARNING not in done.stderr}
    for peer in site.peers:
        peer.kill()
    site.start('a')
    assert promised and promised <= {job['id'] for job in site.jobs()}


def test_a_journal_that_cannot_be_written_is_reported(site):
    peer = site.start('a')
    assert WARNING not in site.submit('--at', '+1h', '--', 'true', ':::', 1).stderr
    resource.prlimit(peer.process.pid, resource.RLIMIT_FSIZE, (1, 1))
    assert 'cannot write to its journal' in site.submit('--at', '+1h', '--', 'true', ':::', 1).stderr


@pytest.mark.parametrize('name', ['', 'x' * 56, 'a\033b'], ids=['empty', 'long', 'control'])
def test_an_invalid_name_is_refused(site, name):
    done = site.tool('peer-run', '--job-name', name, '--', 'true', ':::', 1)
    assert done.returncode and '--job-name: expected 1 to 55 bytes' in done.stderr
