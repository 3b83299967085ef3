"""The tools meet a fault at each of their system calls on the user's files: an I/O error, a disk that is full from then
on, or SIGKILL (programs/faulty.c). A run that succeeds has done all its work, a run that fails says so, nothing of the
user's is lost, and a second run completes the work."""

import itertools
import json
import re
import shutil
import signal

import pytest

import harness

KILLED, UNAVAILABLE = 128 + signal.SIGKILL, 77
CACHE = 'peerexec-[0-9]*/attached'  # in TMPDIR, if the home directory fails
pytestmark = pytest.mark.parametrize('fault', ['error', 'full', 'kill'])


class User:
    """A user with an empty home, who works in ~/work."""

    def __init__(self, build, scratch, fault, host=None):
        self.build, self.scratch, self.fault = build, scratch, fault
        self.home = scratch.resolve() / 'home'
        self.work = self.home / 'work'
        self.place = {**harness.user_at(host, self.home), 'cwd': self.work}
        self.place['env'].update(PATH='/usr/bin:/bin', TMPDIR=str(scratch / 'tmp'))
        (scratch / 'tmp').mkdir()
        self.work.mkdir()

    def reset(self, files):
        """Remove all files of the home directory, and write these. ~/work keeps its inode."""
        for path in {*self.home.iterdir(), *self.work.iterdir(), *self.scratch.glob(f'tmp/{CACHE}')} - {self.work}:
            shutil.rmtree(path) if path.is_dir() else path.unlink()
        for name, text in files.items():
            (self.work / name).write_text(text)
            (self.work / name).chmod(0o600)

    def files(self):
        return {str(path.relative_to(self.work)): path.read_text() for path in self.work.rglob('*') if path.is_file()}

    def run(self, tool, *words):
        done = harness.run(self.build / 'tools' / tool, *words, **self.place)
        print(f'    without a fault: {done.stderr}')
        assert done.returncode == 0
        return done

    def each_fault(self, files, tool, *words):
        """Yield a finished run for each call of the tool, always starting with these files. The last has no fault."""
        log = self.scratch / 'calls'
        for n in itertools.count():
            self.reset(files)
            done = harness.run(self.build / 'tests/cluster/faulty', self.home, self.fault, n, log,
                               self.build / 'tools' / tool, *words, **self.place)
            if done.returncode == UNAVAILABLE:
                pytest.skip('seccomp user notification is not available')
            call = log.read_text().splitlines()[n:n + 1]
            print(f'{self.fault} at call {n} {call}: exit code {done.returncode}: {done.stderr}')
            if not call:
                assert n > 0 and done.returncode == 0
            elif self.fault == 'kill':
                assert done.returncode == KILLED
            else:
                assert done.returncode == 0 or (done.returncode in (1, 2, 255) and done.stderr)
            yield done
            if not call:
                return


@pytest.fixture
def user(build, scratch, fault):
    return User(build, scratch, fault)


def keys_of(text):
    return re.findall(r'secret-key = "(.{40})"', text)


def test_changing_keys(user):
    user.run('peerd', '--new-key', 'key')
    for option in '--add-key', '--drop-old-keys':
        before = user.files()
        old = keys_of(before['key'])
        for done in user.each_fault(before, 'peerd', '--key', 'key', option):
            files = user.files()
            new = keys_of(files['key'])
            if done.returncode:
                assert files['key'] == before['key']
            else:
                assert new[1:] == old if option == '--add-key' else new == old[:1]
            assert list(files) == ['key'] or done.returncode == KILLED
            assert all(path.stat().st_mode & 0o077 == 0 for path in user.work.iterdir())


def test_new_key(user):
    for done in user.each_fault({}, 'peerd', '--new-key', 'key'):
        if done.returncode != KILLED:
            assert [len(keys_of(text)) for text in user.files().values()] == [1] * (done.returncode == 0)


def test_results_job_log_and_report(user):
    def command(*inputs):
        return ('peer-run', '--cluster', 'none', '-j', 1, '--resume', '--joblog', 'log', '--results', '{}', '--json',
                'report', '--', 'echo', ':::', *inputs)

    user.run(*command('a'))
    before = user.files()
    for done in user.each_fault(before, *command('a', 'b')):
        assert json.loads(user.files()['report'])
        if done.returncode:
            user.run(*command('a', 'b'))
        files = user.files()
        assert (files['a'], files['b'], files['b.seq']) == ('a\n', 'b\n', '2')
        assert files['log'].startswith(before['log']) and files['log'].endswith('\techo b\n')


@pytest.fixture
def remote(build, scratch, fault, lan):
    """A user whose `peer_run` joins another host."""
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    made, far, key = User(build, scratch, fault, lan.host()), lan.host(), scratch / 'key'
    made.run('peerd', '--new-key', key)
    with harness.Peerd(build, scratch, 'far', '--key', key, '--listen', f'tcp://{far.address}:*', modules=(), cwd='/',
                       host=harness.Masked(far, made.home), env=harness.without_programs(scratch)) as peer:
        made.peer_run = 'peer-run', '--key', key, '--join', peer.address
        yield made


@pytest.mark.parametrize('mode', [[], ['--copy']], ids=['virtual root', 'copy'])
def test_remote_command(remote, mode):
    old, new = {'in': 'data', 'out': 'old', 'list': 'a\n'}, {'out': 'data', 'list': 'a\nb\n'}
    script = 'cp {} out && echo b >>list && rm {}'
    for done in remote.each_fault(old, *remote.peer_run, '--not-here', *mode, '--', script, ':::', 'in'):
        if remote.files() not in (old, new):
            remote.run('peer-run', '--cluster', 'none', '--', 'true', ':::', 1)  # any run recovers
        assert remote.files() in ((old, new) if done.returncode else (new,))


def test_attach_keeps_what_the_user_has_written_since(remote):
    job = remote.run(*remote.peer_run, '--detach', '--not-here', '--', 'echo {} >out', ':::', 'new').stdout.strip()
    attach = *remote.peer_run, '--attach', job
    remote.run(*attach)
    for done in remote.each_fault({'out': 'mine'}, *attach):
        if done.returncode:
            remote.run(*attach)
        files = remote.files()
        assert files['out'] == 'new\n'
        assert 'mine' in (text for name, text in files.items() if name.startswith('out.before-attach'))
