"""Observed copy mode: on a host without FUSE, commands give the answers of a local run, or fail and say why."""

import contextlib
import os
import pathlib
import re
import shutil
import stat

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
NO_FUSE = '{ [ ! -e /dev/fuse ] || mount --bind /dev/null /dev/fuse; }'
PROJECT = '''echo 10 > scale; echo old > log; seq 400000 > large; mkdir -p parts/deep empty
echo a > parts/a; echo b > parts/b; echo c > parts/deep/c; echo secret > .hidden
ln -s parts/deep near; ln -s "$PWD/parts/a" absolute; ln -s nowhere dangling; ln -s ../scale parts/up
cp /bin/sh parts/shell; printf '#!parts/shell\\ncat scale\\n' > tool; chmod +x tool; chmod 444 parts/b'''
PRELUDE = '''import os, pathlib, sys
from peerexecutor import PeerExecutor
'''


class Site:
    """The host `bare` has no FUSE and none of the user's files. Only it has /DATA/own, and its own ~/.toolrc."""

    def __init__(self, build, scratch, lan, stack):
        self.build, self.scratch, self.lan, self.stack = build, scratch, lan, stack
        self.home, self.work, self.data = scratch / 'home', scratch / 'home/project', scratch / 'data'
        self.user = harness.user_at(lan.host(), self.home)
        self.user['env'] = {'HOME': str(self.home), 'PATH': f'{self.home}/bin:{build}/tools:/usr/bin:/bin',
                            'PYTHONPATH': str(PACKAGES), 'PYTHONDONTWRITEBYTECODE': '1', 'DATA': str(self.data),
                            **{name: value for name, value in self.user['env'].items() if 'SAN_' in name}}
        for directory in self.work, self.data, self.home / 'bin':
            directory.mkdir()
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        self.options = ['--key', scratch / 'key']

    def add_worker(self, *launcher):
        there = self.lan.host()
        host = harness.Masked(there, self.home, self.data,
                              script=f'{NO_FUSE} && echo own > {self.data}/own && echo hosts > {self.data}/.toolrc')
        host.enter += launcher
        peer = self.stack.enter_context(harness.Peerd(
            self.build, self.scratch, 'bare', '--key', self.scratch / 'key', '--listen', f'tcp://{there.address}:*',
            '--devices', 'none', slots=2, cwd='/', modules=(), host=host,
            env={**harness.without_programs(self.scratch), 'SLURM_HOST': 'bare', 'HOME': str(self.data),
                 'XDG_CACHE_HOME': str(self.data / '.cache')}))
        self.options += '--join', peer.address

    def run(self, *words):
        return harness.run(*words, cwd=self.work, **self.user)

    def script(self, text, *options, inputs=('x',)):
        """Run a script remotely. The command line names none of its files."""
        (self.work / 'script').write_text(text)
        return self.run('peer-run', *self.options, '--not-here', '-k', *options, '--', 'sh', '-e', 'script', ':::',
                        *inputs)

    def python(self, text, python='/usr/bin/python3', options=('--not-here',)):
        (self.work / 'main.py').write_text(PRELUDE + text)
        return self.run(python, 'main.py', *self.options, *options)

    def tree(self):
        def describe(path):
            content = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
            return stat.filemode(path.lstat().st_mode), content
        return {str(path.relative_to(self.work)): describe(path) for path in self.work.rglob('*')}

    def reset(self):
        shutil.rmtree(self.work)
        self.work.mkdir()
        assert self.run('sh', '-ec', PROJECT).returncode == 0


def require_observer(site):
    is_plain = 'Seccomp:\t0' in pathlib.Path('/proc/self/status').read_text() and int(os.uname().release[0]) > 5
    if not is_plain and 'commands get only the files' in site.script(':').stderr:
        pytest.skip('commands cannot be observed here: that needs Linux 5.5, and no other seccomp listener')


@pytest.fixture
def bare(build, scratch, lan):
    """A site without its worker."""
    with contextlib.ExitStack() as stack:
        yield Site(build, scratch, lan, stack)


@pytest.fixture
def site(bare):
    """The filter of the host is like that of Docker."""
    bare.add_worker(bare.build / 'tests/cluster/deny', 'eperm', 'unshare', '--')
    require_observer(bare)
    return bare


SCRIPTS = {
    'tests': '[ ! -e scale ] || cat scale; [ -e missing ] || echo none; stat -c "%s %a" large parts/b; cksum large',
    'links': 'cat near/c absolute near/../a parts/up; readlink near; echo new > dangling; ln -s scale new; cat new',
    'interpreter': './tool',
    'listings': 'echo parts/*; ls -A . empty; find . -type f | sort; cat parts/[ab]; du -b large',
    'chdir': 'cd parts/deep; cat c ../../scale; cd ../../near; cat /proc/self/cwd/c; pwd -P; pwd > where',
    'renames': 'mv scale moved; mv parts pieces; cat moved pieces/deep/c; mv large log; mkdir parts; ls parts',
    'removals': 'rmdir parts 2> /dev/null || echo full; rmdir empty; rm -rf parts; rm scale; echo 1 > scale; cat scale',
    'appends': 'echo more >> log; echo more >> large; echo first >> new; tail -n 2 large; wc -c < log',
    'writes': 'echo 2 > scale; printf X | dd of=large conv=notrunc status=none; chmod 600 log; sed -i s/a/z/ parts/a',
    'descriptors': 'exec 3>> log; echo 1 >&3; cat log; echo 2 >&3; truncate -s 9 large; cp -a parts copy; touch scale',
    'temporary files': 't=$(mktemp -d); cp scale $t; mv $t/scale back; rmdir $t; mkdir -p ~/.cache/t; : > ~/.cache/t/x',
    'failed calls': 'mv none log 2>&- || :; echo x >> log; (: > parts/b) 2>&- || :; chmod 644 parts/b',
    'setgid': 'mkdir own; chmod g+s own empty; mkdir own/below empty/kept empty/dropped; chmod g-s empty/dropped',
    'read-only': 'chmod u+w parts/b; echo more >> parts/b; chmod u-w parts/b',
    'static': '/sbin/ldconfig -p -C scale 2>&1 || :',
}


@pytest.mark.parametrize('mode', ['attached', 'detached'])
def test_scripts_give_the_results_of_a_local_run(site, mode):
    for name, text in SCRIPTS.items():
        site.reset()
        (site.work / 'script').write_text(text := f'{text}; echo ${{SLURM_HOST-bare}}')
        local = site.run('sh', '-e', 'script')
        assert local.returncode == 0, local
        files = site.tree()
        site.reset()
        (site.work / 'script').write_text(text.replace('-bare', '-here'))
        if mode == 'attached':
            done = site.script(text.replace('-bare', '-here'))
        else:
            job = site.run('peer-run', *site.options, '--detach', '--', 'sh', '-e', 'script', ':::', 'x')
            done = site.run('peer-run', *site.options, '--attach', job.stdout.strip())
        assert (done.returncode, done.stdout) == (0, local.stdout), (name, done.stderr)
        assert {**site.tree(), 'script': None} == {**files, 'script': None}, name
        assert done.stderr.count('\n') == 1 and 'copy mode' in done.stderr, name


LINKED = 'echo z > p; ln p q; echo old > old; echo other > other'
LINK_SCRIPTS = [
    'ln old new', 'ln old new; echo more >> new; cat old', 'ln -f old other; echo 1 > old; cat other',
    'mkdir d; echo 1 > d/b; ln d/b a; ln a c; echo 2 >> c; chmod 400 a', 'echo 1 > t; ln t new; rm t',
    'ln old new; rm old', 'ln p new', 'echo more >> p', 'echo 1 > p', 'rm p; echo 1 > p; cat q', 'sed -i s/z/y/ p q',
    'echo 1 > t; mkdir -p ~/.cache/t; ln -f t ~/.cache/t/x; rm ~/.cache/t/x',
]


def links_of(site):
    files = [path for path in site.work.rglob('*') if path.is_file() and path.name != 'script']
    return {path: (path.read_text(), path.stat().st_mode, {*filter(path.samefile, files)}) for path in files}


def test_hard_links_are_those_of_a_local_run(site):
    for text in LINK_SCRIPTS:
        results = []
        for run in lambda line: site.run('sh', '-ec', line), site.script:
            assert site.run('sh', '-ec', f'rm -rf ./*; {LINKED}').returncode == 0
            done = run(text)
            assert done.returncode == 0, (text, done.stderr)
            results.append((done.stdout, links_of(site)))
        assert results[0] == results[1], text


def test_a_command_fails_if_separate_copies_of_hard_links_would_show(site):
    site.run('sh', '-ec', LINKED)
    before = links_of(site)
    for text in 'echo more >> p; cat q', 'chmod 600 q; stat p', 'mv p r', 'echo more >> p; rm p':
        done = site.script(text)
        assert done.returncode == 1 and 'the hard links of' in done.stderr, (text, done.stderr)
        assert links_of(site) == before


def test_a_persistent_worker_appends_once_to_a_file_that_it_has_linked(site):
    (site.work / 'old').write_text('0\n')
    done = site.run('peer-run', *site.options, '--not-here', '-j', 1, '--server', '--',
                    'while read -r n; do [ $n != 1 ] || ln old new; echo $n >> old; echo; done', ':::', 1, 2, 3)
    assert (site.work / 'new').samefile(site.work / 'old'), done.stderr
    assert sorted((site.work / 'new').read_text().split()) == [*'0123'], done.stderr


def test_commands_share_a_new_log_even_with_once(site):
    done = site.script('echo $1 >> log', '--once', inputs=range(8))
    assert done.returncode == 0, done.stderr
    assert sorted((site.work / 'log').read_text().split()) == [*map(str, range(8))]


def test_no_update_is_lost(site):
    (site.work / 'count').write_text('0\n')
    done = site.script('n=$(cat count); echo $((n + 1)) > next; mv next count', inputs=range(6))
    assert done.returncode == 0 and (site.work / 'count').read_text() == '6\n', done.stderr


def test_commands_that_take_one_lock_all_succeed(site):
    (site.work / 'count').write_text('0\n')
    (site.work / 'lock').touch()
    done = site.script('exec 3< lock; flock 3; n=$(cat count); echo $((n + 1)) > count', inputs=range(6))
    assert done.returncode == 0 and (site.work / 'count').read_text() == '6\n', done.stderr


def test_a_persistent_worker_sees_the_link_counts_that_it_has_caused(site):
    site.reset()
    line = 'mkdir parts/$n; k=$((k + 1)); echo $k $(stat -c %h parts) $((first + k))'
    done = site.run('peer-run', *site.options, '--not-here', '--server', '--',
                    f'first=$(stat -c %h parts); while read -r n; do {line}; done', ':::', *range(8))
    ranks, found, expected = zip(*map(str.split, done.stdout.splitlines()))
    assert len(ranks) == 8 and '2' in ranks and (found == expected or {*found} == {'1'}), done


def test_home_and_path_are_the_users(site):
    (site.home / '.gitconfig').write_text('[user]\n')
    harness.run('sh', '-c', 'echo "echo mine" > tool; chmod +x tool', cwd=site.home / 'bin')
    assert site.script('cat ~/.gitconfig; tool').stdout == '[user]\nmine\n'


def test_a_file_that_cannot_be_provided_is_a_failure(site):
    (site.work / 'scale').write_text('10\n')
    (site.home / '.simrc').write_text('10\n')
    for line, cause in ((f'[ -e {site.work}/scale ]', 'scale by an absolute path'),
                        (f'echo 1 > {site.work}/out', 'out by an absolute path'),
                        ('echo 1 > $DATA/out', 'data/out by an absolute path'),
                        ('[ -e ~/.simrc ]', '~/.simrc, which is not exported'),
                        ('/usr/sbin/chroot / true', 'cannot observe')):
        done = site.script(f'{line} || :')
        assert done.returncode == 1 and cause in done.stderr, done.stderr


def test_a_programs_own_loader_is_fetched_or_aborts(site):
    shutil.copy(re.search(r'/\S*/ld-\S*', harness.run('ldd', '/bin/sh').stdout)[0], site.work / 'loader')
    (site.work / 'main.c').write_text('int puts (const char *); int main (void) { puts ("exact"); }')
    for loader, expected in ('loader', (0, 'exact\n')), (site.work / 'loader', (1, '')):
        harness.run('cc', '-o', 'program', 'main.c', f'-Wl,--dynamic-linker={loader}', cwd=site.work, check=True)
        done = site.script('./program || echo rough')
        assert (done.returncode, done.stdout) == expected, done.stderr
    assert 'loader by an absolute path' in done.stderr


def test_an_exported_file_is_read_by_its_absolute_path(site):
    """That is how sqlite3 reads ~/.sqliterc, since it takes the home directory from getpwuid ()."""
    site.reset()
    (site.home / '.sqliterc').write_text('.mode csv\n')
    (site.home / '.simrc').write_text('10\n')
    done = site.script(f'''cat {site.home}/.sqliterc {site.work}/absolute; echo more >> log; echo 1 > new; rm scale
        cat {site.work}/log {site.work}/new; cat {site.work}/scale 2>&- || echo removed''')
    assert (done.returncode, done.stdout) == (0, '.mode csv\na\nold\nmore\n1\nremoved\n'), done.stderr
    for line in f'cat {site.home}/.simrc', f'echo 1 > newer; [ -e {site.work}/newer ]':
        done = site.script(f'{line} || :')
        assert (done.returncode, done.stdout) == (1, '') and 'to the program as an argument' in done.stderr, done.stderr


def test_a_path_that_is_attached_to_an_option_is_redirected(site):
    site.reset()
    done = site.run('peer-run', *site.options, '--not-here', '--', f'sort -o{site.work}/parts/{{}} scale', ':::', 'out')
    assert done.returncode == 0 and (site.work / 'parts/out').read_text() == '10\n', done.stderr


def test_a_call_is_not_advised_to_pass_a_path_as_an_argument(site):
    site.reset()
    done = site.python('''if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(pool.submit(pathlib.Path.read_text, pathlib.Path.cwd() / 'scale').result(), end='')
        print(pool.submit(os.stat, os.getcwd() + '/log').exception())
''')
    assert done.stdout.startswith('10\n') and 'use a relative path' in done.stdout, done
    assert 'argument' not in done.stdout + done.stderr


def test_a_traceback_shows_the_users_paths(site):
    done = site.python('''def fail():
    raise ValueError
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(pool.submit(fail).exception().__cause__)
''')
    assert f'File "{site.work}/main.py"' in done.stdout and 'temporary directory' not in done.stderr, done


def lists_late_names(directory):
    directory.mkdir()
    with os.scandir(directory) as entries:
        (directory / 'late').touch()
        return bool(list(entries))


def test_opening_a_directory_does_not_fetch_its_names(site):
    if not lists_late_names(site.scratch / 'probe'):
        pytest.skip('this file system lists only the names that a directory had when it was opened')
    (site.work / 'in').mkdir()
    for n in range(2000):
        (site.work / f'in/{n}').touch()
    sent = []
    for inputs in range(1), range(20):  # the first run also uploads the module
        done = site.run('sh', '-c', '"$@" && cat /proc/net/dev', 'sh', 'peer-run', *site.options, '--not-here', '--',
                        'gzip -nc in/{} > {}.gz', ':::', *inputs)
        assert done.returncode == 0 and len([*site.work.glob('*.gz')]) == len(inputs), done.stderr
        sent.append(int(done.stdout.split('eth0:')[1].split()[8]))
    assert sent[1] - sent[0] < 20 * 2000 * 50  # the metadata of one name takes over 100 bytes


def test_paths_of_the_host_stay_readable_with_a_warning(site):
    done = site.script('cat $DATA/own ~/.toolrc', inputs='abc')
    assert (done.returncode, done.stdout) == (0, 'own\nhosts\n' * 3), done.stderr
    assert [done.stderr.count(f'uses {site.data}/{name} as it is on host bare')
            for name in ('own', '.toolrc')] == [1, 1]


def test_a_call_that_uses_a_path_of_the_host_runs_locally(site):
    """The first calls hold the local slots until another one has been tried remotely."""
    (site.data / 'own').write_text('mine\n')
    site.user['env']['NEAR'] = site.user['host'].address
    done = site.python('''import socket, threading
def call(port):
    socket.create_connection((os.environ['NEAR'], port)).send(os.environ.get('SLURM_HOST', 'here').encode())
    socket.create_connection((os.environ['NEAR'], port + 1)).recv(1)
    return pathlib.Path(os.environ['DATA'], 'own').read_text()
if __name__ == '__main__':
    starts, gate = (socket.create_server(('', port)) for port in (7001, 7002))
    with PeerExecutor(*sys.argv[1:]) as pool:
        futures = [pool.submit(call, 7001) for _ in range(8)]
        while starts.accept()[0].recv(9) != b'bare':
            pass
        threading.Thread(target=lambda: [gate.accept()[0].close() for _ in range(99)], daemon=True).start()
        print({future.result() for future in futures})
''', options=('-j', 2))
    assert done.stdout == "{'mine\\n'}\n" and 'by an absolute path' in done.stderr, done.stderr


def test_a_persistent_worker_sees_changes_and_returns_files(site):
    done = site.python('''import mmap
KEPT = []
def call(n):
    if not KEPT:
        KEPT.append(open('log', 'a', buffering=1))
    KEPT[0].write(f'{n}\\n')
    scale = pathlib.Path('scale')
    pathlib.Path(f'{n}.out').write_text(scale.read_text() if scale.exists() else 'none')
    return os.environ['SLURM_HOST'], sorted(name for name in os.listdir() if name.startswith('s'))
def store(n):
    if len(KEPT) < 2:
        with open('mapped', 'r+b') as file:
            KEPT.append(mmap.mmap(file.fileno(), 0))
    KEPT[-1][n] = ord('x')
if __name__ == '__main__':
    pathlib.Path('mapped').write_text('....')
    with PeerExecutor(*sys.argv[1:]) as pool:
        for n, change in enumerate([':', 'echo 1 > scale', 'echo 22 > scale; echo mine >> log', 'mv scale saved']):
            os.system(change)
            print(*pool.submit(call, n).result(), repr(open(f'{n}.out').read()))
        for n in range(3):
            pool.submit(store, n).result()
''')
    assert done.stdout.splitlines() == ["bare [] 'none'", "bare ['scale'] '1\\n'", "bare ['scale'] '22\\n'",
                                        "bare ['saved'] 'none'"], done.stderr
    assert (site.work / 'log').read_text().split() == ['0', '1', 'mine', '2', '3']
    assert (site.work / 'mapped').read_text() == 'xxx.'


def test_a_line_server_reads_and_writes_files(site):
    site.reset()
    done = site.run('peer-run', *site.options, '--not-here', '-k', '--server', '--',
                    'while read -r n; do cat parts/$n > $n.out; cat $n.out; done', ':::', 'a', 'b', 'up')
    assert (done.stdout, (site.work / 'up.out').read_text()) == ('a\nb\n10\n', '10\n'), done.stderr


VENV_CALL = '''def call():
    import installed
    return installed.VALUE, os.environ['SLURM_HOST']
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(*pool.submit(call).result())
'''


def make_venv(site):
    venv = site.home / 'venv'
    harness.run('/usr/bin/python3', '-m', 'venv', '--without-pip', venv, check=True)
    packages, = venv.glob('lib/*/site-packages')
    (packages / 'installed.py').write_text('VALUE = 7')
    (packages / 'editable.pth').write_text(f'{site.work}\n')
    return venv / 'bin/python'


def test_a_virtual_environment_is_fetched(site):
    done = site.python(VENV_CALL, make_venv(site))
    assert done.stdout == '7 bare\n', done.stderr


def test_a_file_that_is_left_in_a_temporary_directory_is_named(site):
    done = site.script('mkdir $TMPDIR/results; echo 1 > $TMPDIR/results/a; echo 2 > $TMPDIR/b; rm $TMPDIR/b')
    assert done.returncode == 0 and done.stderr.count('is not copied back') == 1
    assert '/results/a on host bare' in done.stderr


def test_paths_are_read_without_process_vm_readv(bare):
    bare.add_worker(bare.build / 'tests/cluster/deny', 'eperm', 'process_vm_readv', 'process_vm_writev', '--')
    (bare.work / 'scale').write_text('10\n')
    require_observer(bare)
    assert bare.script('stat -c %b scale; cat scale').stdout == '8\n10\n'


def test_a_host_that_cannot_observe_works_as_released(bare):
    bare.add_worker(bare.build / 'tests/cluster/deny', 'eperm', 'seccomp', '--')
    (bare.work / 'scale').write_text('10\n')
    done = bare.script('[ -e scale ] || echo missing')
    assert done.stdout == 'missing\n' and 'commands get only the files that' in done.stderr, done.stderr
    done = bare.python(VENV_CALL, make_venv(bare))
    assert 'does not start in copy mode on that host' in done.stderr and 'exit code 127' not in done.stderr, done.stderr


def test_a_slash_is_no_path_to_send(site):
    assert site.run('peer-run', *site.options, '--not-here', '--', 'expr 4 / {}', ':::', 2).stdout == '2\n'


def test_explicit_copy_mode_is_not_observed(site):
    (site.work / 'scale').write_text('10\n')
    done = site.script('[ -e scale ] || cat $DATA/own', '--copy')
    assert (done.stdout, done.stderr) == ('own\n', '')
