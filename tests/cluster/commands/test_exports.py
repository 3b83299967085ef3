"""Export lists from end to end: a user with a lived-in home, and a worker that is asked for every command."""

import pathlib
import shlex
import shutil

import pytest

import harness

STORED = pathlib.Path(__file__).resolve().parents[2] / 'compat/stored/exports-1'


class User:
    def __init__(self, build, home, host, *cluster):
        self.program, self.home, self.host, self.cluster = build / 'tools/peer-run', home, host, cluster
        self.environment = harness.user_at(host, home)['env']
        self.list = home / '.config/peerexec/exports'
        (home / 'work').mkdir()

    def put(self, files):
        for name, content in files.items():
            (self.home / name).parent.mkdir(parents=True, exist_ok=True)
            (self.home / name).write_text(content)

    def call(self, *words):
        return harness.run(self.program, *words, cwd=self.home / 'work', env=self.environment, host=self.host)

    def run(self, script, *options):
        """The script is a file, so that no word of the command names its paths."""
        self.put({'work/script': script})
        return self.call(*self.cluster, '--not-here', '--no-shared', *options, '--', 'sh', '-e', 'script', ':::', 1)


@pytest.fixture
def user(build, scratch, lan):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    key = scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key, check=True)
    with harness.workers(build, scratch, [lan.host()], '--key', key) as (worker,):
        yield User(build, scratch / 'home', lan.host(), '--key', key, '--join', worker.address)


def test_settings_and_caches_need_no_option(user):
    user.put({'dotfiles/git': '[user]\nname = Ada\n', '.cache/tool/list': 'old\n'})
    (user.home / '.gitconfig').symlink_to('dotfiles/git')
    done = user.run('tail -n 1 ~/.gitconfig; cd ~/.cache/tool; mkdir new; echo x >new/a; mv new/a list; cat list')
    assert (done.stdout, done.stderr) == ('name = Ada\nx\n', '')
    assert [path.read_text() for path in (user.home / '.cache/tool').iterdir()] == ['old\n']


def test_an_unlisted_cache_file_can_be_replaced_but_not_read(user):
    user.put({'.cache/tool/list': 'SECRET\n'})
    assert user.run('cd ~/.cache/tool; flock list true; echo new >list; cat list').stdout == 'new\n'
    done = user.run('cd ~/.cache/tool; echo more >>list; cat list')
    assert not done.stdout and '--save-export cache ~/.cache/tool' in done.stderr
    assert (user.home / '.cache/tool/list').read_text() == 'SECRET\n'


def test_advice_works_the_first_time(user):
    user.put({'.tool/a/b': '1\n', '.tool/c/d': '2\n', '.config/tool/e': '3\n', '.tool/credentials': 'SECRET\n'})
    script = 'cat ~/.tool/a/b ~/.tool/c/d ~/.config/tool/e; echo 4 >~/.tool/log'
    said = user.run(script).stderr
    assert '--with' not in said, 'it would export the credentials'
    assert user.call(*shlex.split(said.split('run once: peer-run ')[1].split(';')[0])).returncode == 0
    assert user.run(script).stdout == '1\n2\n3\n'
    assert (user.home / '.tool/log').read_text() == '4\n'
    done = user.run('cat ~/.tool/credentials')
    assert not done.stdout and 'may contain secrets' in done.stderr


def test_advice_names_an_application_that_has_never_run(user):
    script = 'mkdir -p ~/.local/share/tool/a; echo 1 >~/.local/share/tool/a/b'
    assert '--save-export write ~/.local/share/tool;' in user.run(script).stderr
    user.call('--save-export', 'write', '~/.local/share/tool')
    assert user.run(script).returncode == 0
    assert (user.home / '.local/share/tool/a/b').read_text() == '1\n'


@pytest.mark.parametrize('name, script', [
    ('.state', 'echo new >~/.state.tmp$$; mv ~/.state.tmp$$ ~/.state'),
    ('.gitconfig', 'echo new >~/.gitconfig.lock; mv ~/.gitconfig.lock ~/.gitconfig'),
    ('a.db', 'cp ~/a.db ~/a.db-journal; echo new >~/a.db; rm ~/a.db-journal')])
def test_advice_covers_the_companions_of_a_file(user, name, script):
    user.put({name: 'old\n'})
    assert f'--with ~/{name}, or run once: peer-run --save-export write ~/{name};' in user.run(script).stderr
    assert user.run(script, '--with', user.home / name).returncode == 0
    user.put({name: 'old\n'})
    user.call('--save-export', 'write', user.home / name)
    assert user.run(script).returncode == 0
    assert (user.home / name).read_text() == 'new\n'


def test_advice_names_no_temporary_file(user):
    assert 'must run locally' in user.run('echo >~/.tmp$$').stderr


def test_a_private_line_is_never_silent(user):
    user.put({'work/d/a': 'x\n', 'work/d/b': 'x\n', 'tables/a': 'x\n'})
    assert user.call('--save-export', 'private', 'd/b', '~/tables').returncode == 0
    done = user.run('grep -r x d', '--copy', '--with', 'd')
    assert done.stdout == 'd/a:x\n' and 'work/d/b or other files' in done.stderr
    assert 'so results may be incomplete' in done.stderr
    done = user.run('cat ~/tables/a', '--read', '../tables/a')
    assert not done.stdout and "remove the 'private' line for ~/tables from ~/.config/peerexec/exports" in done.stderr
    done = user.call('--save-export', 'write', '~/tables/a')
    assert done.returncode == 255 and "a 'private' line" in done.stderr
    assert 'nearly all your files' in user.call('--save-export', 'write', '/').stderr


def test_read_does_not_allow_changes(user):
    user.put({'tables/a': '1\n'})
    assert user.run('cat ~/tables/a', '--read', '../tables').stdout == '1\n'
    assert user.run('cat ../tables/a', '--read', '../tables', '--copy').stdout == '1\n'
    assert 'may not change' in user.run('echo 2 >~/tables/a', '--read', '../tables').stderr
    assert (user.home / 'tables/a').read_text() == '1\n'
    assert '--read typo: No such file' in user.run('true', '--read', 'typo').stderr


def test_the_list_of_format_1_applies(user):
    user.put({'tables/a': '1\n', 'my data #1/a': '2\n', 'ref/human/a': '3\n', 'sets/a.csv': '4\n', '.tool/a': '5\n',
              '.cache/tool/a': '6\n', 'tables/salaries': 'SECRET\n', '.config/peerexec/exports': ''})
    shutil.copy(STORED, user.list)
    user.environment['REFERENCES'] = str(user.home / 'ref')
    done = user.run('cd; cat tables/a "my data #1/a" ref/human/a sets/a.csv .tool/a .cache/tool/a')
    assert done.stdout.split() == list('123456'), done.stderr
    assert 'marks as private' in user.run('cat ~/tables/salaries').stderr


def test_saving_keeps_the_list_readable(user):
    user.put({'a #b/x': '1\n', '.ssh/id': '', '.config/peerexec/exports': '\ufeff# mine\r\nread /opt'})
    for _ in range(2):
        assert user.call('--save-export', 'read', '../a #b/').returncode == 0
    for words, cause in ((['read'], 'name a path'), (['read', '~/typo'], 'No such file'),
                         (['write', '~/.ssh'], 'cannot be exported'), (['raed', '/opt'], 'read'),
                         (['read', ''], 'name a path')):
        done = user.call('--save-export', *words)
        assert done.returncode == 255 and cause in done.stderr
    assert user.list.read_text() == '# mine\nread /opt\nread "~/a #b"\n'
    assert user.call('--list-exports').stdout.endswith('read "~/a #b"\n')
    user.list.write_text('\nread data\n')
    done = user.run('true')
    assert done.returncode == 255 and f'{user.list}: line 2: the path must begin with' in done.stderr


def test_listed_files_do_not_make_a_detached_job_too_large(user):
    user.put({'table': '#' * (1 << 20), 'work/input': 'x' * (62 << 20 | 1 << 19)})
    assert user.call('--save-export', 'read', '~/table').returncode == 0
    done = user.call(*user.cluster, '--detach', '--', 'wc', '-c', ':::', 'input')
    assert done.returncode == 0, done.stderr
    assert user.call(*user.cluster, '--attach', done.stdout.strip()).stdout == f'{62 << 20 | 1 << 19} input\n'
