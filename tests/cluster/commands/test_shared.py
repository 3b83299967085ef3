"""Hosts that share a file system with the submitter, with and without a virtual root."""

import contextlib
import hashlib
import os
import pathlib
import re
import shlex
import signal
import subprocess
import tempfile

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
NO_FUSE = 'mount --bind /dev/null /dev/fuse'
MIB = 1 << 20
# Runs a command, and then prints the bytes that it has read and written, from files and sockets alike.
COUNTED = '"$@"; code=$?; awk \'/^[rw]char/ { n += $2 } END { printf "%.0f", n }\' /proc/$$/io >$COUNT; exit $code'


class Site:
    """The user has a home, which all hosts mount from `disk`, and a directory `own`, which each host has for itself.

    With bindfs, each host has its own device and its own caches for the home, and neither O_TMPFILE nor leases, as
    with NFS. A command finds its host in $SLURM_HOST."""

    def __init__(self, build, scratch, lan, stack, mounter):
        self.build, self.scratch, self.lan, self.stack, self.peers = build, scratch, lan, stack, {}
        self.disk, self.home, self.own = scratch / 'disk', scratch / 'home', scratch / 'own'
        self.work = self.disk / 'project'
        for directory in self.work, self.disk / 'reference', self.home, self.own:
            directory.mkdir(parents=True)
        self.mount = f'{mounter} {self.disk} {self.home}'
        self.near = self.add_host()
        self.environment = harness.user_at(self.near, self.home)['env']
        self.environment.update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES), OWN=str(self.own),
                                PYTHONDONTWRITEBYTECODE='1', COUNT=str(scratch / 'count'))
        for name in [name for name in self.environment if re.search('TOKEN|SECRET|PASSW|KEY', name)]:
            del self.environment[name]
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        self.options = ['--key', scratch / 'key', '--not-here']
        (scratch / 'enter').write_text(f'#!/bin/sh\nhost=$1; shift; . {scratch}/$host.enter\n')
        (scratch / 'enter').chmod(0o755)

    def add_host(self, *script):
        """Return a host whose mounts last until the test ends."""
        host = self.lan.host()
        holder = self.stack.enter_context(harness.start(
            'unshare', '-m', 'sh', '-ec', f'{"; ".join([self.mount, *script])}; echo ready; read -r _ || :; '
            f'umount -l {self.home}', host=host, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert holder.stdout.readline() == 'ready\n'
        host.enter = [*host.enter, 'nsenter', '-t', str(holder.pid), '-m']
        return host

    def add_worker(self, name, *script, slots=2):
        there = self.add_host(f'mount -t tmpfs none {self.own}', *script)
        environment = {**harness.without_programs(self.scratch), 'SLURM_HOST': name, 'HOME': str(self.home)}
        for variable in 'XDG_CACHE_HOME', 'CACHE_DIRECTORY':
            environment.pop(variable, None)
        environment['TMPDIR'] = str(self.own)
        self.peers[name] = self.stack.enter_context(harness.Peerd(
            self.build, self.scratch, name, *self.options[:2], '--listen', f'tcp://{there.address}:*', slots=slots,
            cwd='/', modules=(), host=there, env=environment))
        self.options += '--join', self.peers[name].address

    def add_logins(self, *names, has_fuse=None):
        """Use hosts through -S. Only the one that `has_fuse` names has FUSE, and a second slot."""
        for name in names:
            there = self.add_host(f'mount -t tmpfs none {self.own}', ':' if name == has_fuse else NO_FUSE,
                                  'mount -t tmpfs none /dev/shm')
            (self.scratch / f'{name}.enter').write_text(
                f'exec {shlex.join(map(str, there.enter))} unshare -u sh -c '
                f'\'hostname {name}; SLURM_HOST={name} TMPDIR={self.own} exec "$@"\' sh "$@"\n')
        self.options = ['--launcher', self.scratch / 'enter', '-S',
                        ','.join(f'{1 + (name == has_fuse)}/{name}' for name in names)]

    def words(self, *words):
        return 'env', '-C', self.home / 'project', *words

    def run(self, *words):
        return harness.run(*self.words('peer-run', *self.options, *words), host=self.near, env=self.environment)

    def count(self, *words):
        """Return how many more bytes have passed peer-run than for a trivial command. The first run ships our code."""
        counts = []
        for command in [('--', 'true', ':::', 'x')] * 2 + [words]:
            ran = harness.run(*self.words('sh', '-c', COUNTED, 'sh', 'peer-run', *self.options, *command),
                              host=self.near, env=self.environment)
            assert (ran.returncode, ran.stderr) == (0, '')
            counts.append(int((self.scratch / 'count').read_text()))
        return counts[2] - counts[1]

    def start(self, *words):
        process = self.stack.enter_context(harness.start(
            *self.words('peer-run', *self.options, *words), host=self.near, env=self.environment,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.stack.callback(process.kill)
        return process

    def python(self, text):
        (self.work / 'main.py').write_text(f'import os, sys\nfrom peerexecutor import PeerExecutor\n{text}')
        return harness.run(*self.words('/usr/bin/python3', 'main.py', *self.options), host=self.near,
                           env=self.environment)

    def script(self, text):
        (self.work / 'job').write_text(f'#!/bin/sh\nset -e\n{text}\n')
        (self.work / 'job').chmod(0o755)
        return '--', './job', ':::'

    def left(self):
        """Return the marks and staged files that are on the disk."""
        return [path.name for path in self.disk.rglob('.peer*')]


def open_site(build, scratch, lan, mounter):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    with contextlib.ExitStack() as stack:
        yield Site(build, scratch, lan, stack, mounter)


@pytest.fixture
def site(build, scratch, lan):
    yield from open_site(build, scratch, lan, 'mount --bind')


@pytest.fixture(params=['mount --bind', 'bindfs --no-allow-other'])
def any_site(build, scratch, lan, request):
    if not harness.installed(request.param.split()[0]):
        pytest.skip('bindfs is not installed')
    yield from open_site(build, scratch, lan, request.param)


def digest(path):
    return hashlib.sha256(path.read_bytes()).hexdigest()


# ---- with a virtual root ------------------------------------------------------------------------------------------

def test_inputs_and_outputs_do_not_pass_the_submitter(any_site):
    site = any_site
    site.add_worker('far')
    (site.disk / 'reference/table').write_bytes(os.urandom(16 * MIB))
    job = site.script('cat ~/reference/table >$1.out; mkdir -p ~/results; head -c 300000 $1.out >~/results/$1')
    for _ in 'new', 'rewritten':
        assert site.count(*job, 'a', 'b') < 2 * MIB
        assert digest(site.work / 'a.out') == digest(site.work / 'b.out') == digest(site.disk / 'reference/table')
        assert (site.disk / 'results/b').stat().st_size == 300000 and (site.work / 'a.out').stat().st_nlink == 1
    assert not site.left() and not list(site.disk.glob('.cache/peerexec/blocks/*'))


def test_staged_files_end_up_as_after_a_local_run(any_site):
    site = any_site
    site.add_worker('far')
    job = site.script('''mkdir $1; cd $1; umask 027
        seq 100000 >temporary; sort -r temporary >sorted; rm temporary
        seq 50000 >moved; mv moved final; ln final linked; chmod 700 final; touch -m -d 2001-02-03 final
        seq 50000 >cut; truncate -s 1000 cut; seq 50000 >grown; truncate -s 2M grown
        dd if=sorted of=sparse bs=1k seek=3000 2>/dev/null; printf X | dd of=sparse conv=notrunc 2>/dev/null
        seq 30000 >>appended; seq 30000 >>appended; cat appended | flock appended tee copy >/dev/null''')
    assert site.run(*job, 'remote').returncode == 0
    harness.run(*site.words('./job', 'local'), host=site.near, check=True)

    def describe(name):
        return {path.name: (digest(path), path.stat().st_mode, path.stat().st_nlink, path.stat().st_mtime < 1e9)
                for path in (site.work / name).iterdir()}
    assert describe('remote') == describe('local')


def test_a_staged_file_inherits_from_its_own_directory(site):
    if not harness.installed('setfacl'):
        pytest.skip('setfacl is not installed')
    site.add_worker('far')
    harness.run('sh', '-ec', 'mkdir team; setfacl -d -m u:0:r team; seq 50000 >team/local', cwd=site.work, check=True)
    assert site.run(*site.script('seq 50000 >team/$1'), 'remote').returncode == 0
    shown = [harness.run('getfacl', '-c', site.work / 'team' / name).stdout for name in ('local', 'remote')]
    assert shown[0] == shown[1] and 'mask' in shown[0]


def test_a_lost_host_leaves_no_output(site):
    site.add_worker('one', slots=1)
    site.add_worker('two', slots=1)
    (site.disk / 'hosts').mkdir()
    run = site.start(*site.script('seq 200000 >out; until [ -e ~/hosts/$SLURM_HOST ]; do sleep 0.1; done'), 'x')
    harness.wait_for(lambda: any(path.is_file() for path in site.disk.glob('.cache/.peerexec-redo-out-*/*/*')))
    lost, other = sorted(site.peers, key=lambda name: not any(
        'job' in (pathlib.Path(f'/proc/{pid}/comm').read_text() if os.path.exists(f'/proc/{pid}') else '')
        for pid in harness.descendants_of(site.peers[name].process.pid)))
    harness.signal_all([site.peers[lost].process.pid, *harness.descendants_of(site.peers[lost].process.pid)],
                       signal.SIGKILL)
    assert not (site.work / 'out').exists()
    (site.disk / 'hosts' / other).touch()
    assert run.wait() == 0 and (site.work / 'out').read_text().split() == [str(i + 1) for i in range(200000)]
    assert not site.left()


def test_a_full_shared_disk_changes_nothing(build, scratch, lan):
    (scratch / 'disk').mkdir()
    harness.run('mount', '-t', 'tmpfs', '-o', 'size=4m', 'none', scratch / 'disk', check=True)
    try:
        for site in open_site(build, scratch, lan, 'mount --bind'):
            site.add_worker('far')
            (site.work / 'out').write_text('old')
            ran = site.run(*site.script('touch new; head -c 8M /dev/zero >out'), 'x')
            assert ran.returncode == 255 and re.search('out could not be applied: No space.*no file was', ran.stderr)
            assert (site.work / 'out').read_text() == 'old' and not (site.work / 'new').exists() and not site.left()
    finally:
        harness.run('umount', '-l', scratch / 'disk')


def test_a_worker_goes_on_with_a_file_that_was_committed(any_site):
    site = any_site
    site.add_worker('far', slots=1)
    ran = site.python('''
def write(i):
    global log
    log = open('log', 'w+') if i == 0 else log
    print(str(i) * 100000, file=log, flush=True)
    with open(f'part{i}', 'w') as file:
        file.write(str(i) * 100000)
    return len(os.pread(log.fileno(), 1 << 20, 0)), open('part0').read() == '0' * 100000
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print([pool.submit(write, i).result() for i in range(3)])''')
    assert ran.stdout == '[(100001, True), (200002, True), (300003, True)]\n', ran.stderr
    assert (site.work / 'log').read_text().split() == [str(i) * 100000 for i in range(3)] and not site.left()


def test_live_files_are_published_from_a_shared_disk(site):
    site.add_worker('far')
    run = site.start('--live', 'state', *site.script(
        'seq 50000 >state; until [ -e go ]; do sleep 0.1; done; echo end >>state; wc -l <state'), 'x')
    harness.wait_for(lambda: (site.work / 'state').exists() and (site.work / 'state').read_text().endswith('50000\n'))
    (site.work / 'go').touch()
    assert run.communicate()[0] == '50001\n' and (site.work / 'state').read_text().endswith('50000\nend\n')


def test_files_that_are_not_shared_are_neither_sent_nor_replaced_by_the_hosts_own(site):
    (site.own / 'table').write_text('near')
    site.add_worker('far', f'printf far_ >{site.own}/table')
    ran = site.run(*site.script('cat $OWN/table'), 'x')
    assert (ran.returncode != 0, ran.stdout) == (True, '') and 'table, which is not exported' in ran.stderr
    assert site.run('--with', site.own, '--', './job', ':::', 'x').stdout == 'near'


@pytest.mark.parametrize('options, script', [(['--no-shared'], ':'), ([], 'mount -t tmpfs none $HOME')])
def test_without_a_shared_mount_the_exports_apply(site, options, script):
    site.add_worker('far', script.replace('$HOME', str(site.home)))
    (site.disk / 'reference/table').write_text('42')
    ran = site.run(*options, *site.script('cat ~/reference/table'), 'x')
    assert ran.returncode != 0 and 'which is not exported' in ran.stderr and not site.left()


def test_a_shared_project_does_not_open_the_home(site):
    site.add_worker('far', f'mount -t tmpfs none {site.home}', f'mkdir {site.home}/project',
                    f'mount --bind {site.work} {site.home}/project')
    (site.work / 'input').write_bytes(os.urandom(16 * MIB))
    assert site.count('--', 'cp input {}', ':::', 'output') < 2 * MIB
    assert digest(site.work / 'input') == digest(site.work / 'output')
    ran = site.run(*site.script('echo >~/reference/new'), 'x')
    assert ran.returncode != 0 and not (site.disk / 'reference/new').exists() and not site.left()


def test_a_command_that_aborts_runs_in_place_on_a_host_that_shares(site):
    site.add_worker('far')
    ran = site.run(*site.script('echo $1 >>log; git init -q $1; mkfifo $1/fifo; echo $SLURM_HOST'), 'a')
    assert (ran.returncode, ran.stdout) == (0, 'far\n') and 'restarts in place on the shared' in ran.stderr
    assert (site.work / 'log').read_text() == 'a\n' and (site.work / 'a/fifo').is_fifo()
    assert site.run('--once', '--', './job', ':::', 'b').returncode != 0 and not (site.work / 'b').exists()


def test_a_call_that_aborts_runs_in_place(site):
    site.add_worker('far')
    ran = site.python('''
def make(name, data):
    os.mkfifo(name)
    return os.environ['SLURM_HOST'], len(data)
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(*pool.submit(make, 'fifo', bytes(3 << 20)).result())''')
    assert ran.stdout == f'far {3 << 20}\n' and (site.work / 'fifo').is_fifo(), ran.stderr


# ---- without a virtual root ---------------------------------------------------------------------------------------

def test_in_place_mode_is_announced_once(any_site):
    any_site.add_logins('one', 'two')
    (any_site.disk / 'reference/table').write_text('42\n')
    ran = any_site.run(*any_site.script('cat ~/reference/table'), *'abcd')
    assert ran.stdout == '42\n' * 4 and len(ran.stderr.splitlines()) == 1 and not any_site.left()
    assert re.search('shares your directory .* run in place .* allow ', ran.stderr)


def test_named_paths_that_are_not_shared_are_transferred(site):
    site.add_logins('one')
    (site.own / 'input').write_text('near\n')
    (site.work / 'link').symlink_to(site.own / 'input')
    ran = site.run('--', f'cat {{}} >{site.own}/{{/}}.out', ':::', site.own / 'input', 'link')
    assert ran.returncode == 0, ran.stderr
    assert (site.own / 'input.out').read_text() == (site.own / 'link.out').read_text() == 'near\n'


def test_calls_run_in_place_unless_an_argument_is_not_shared(site):
    site.add_logins('one')
    (site.work / 'helper.py').write_text('import os\nWHERE = os.path.dirname(__file__)')
    with tempfile.NamedTemporaryFile(dir='/dev/shm') as unshared:
        ran = site.python(f'''import helper
def look(path, data):
    return os.environ['SLURM_HOST'], os.path.exists(path), len(data), helper.WHERE == os.getcwd()
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(*pool.submit(look, 'main.py', pool.share(bytes(5))).result())
        print(*pool.submit(look, 'main.py', bytes(3 << 20)).result())
        print(pool.submit(look, {unshared.name!r}, b'').exception())
        print(*pool.submit(look, 'missing', b'').result())''')
    lines = ran.stdout.splitlines()
    assert lines[:2] == ['one True 5 True', f'one True {3 << 20} True'] and lines[-1] == 'one False 0 True', ran.stderr
    assert f'{unshared.name}, which is not on a file system shared with' in ran.stdout + ran.stderr
    assert not lines[2].startswith('None')


def test_a_call_runs_once_in_place_after_others_have_used_virtual_roots(site):
    site.add_logins('one', 'two', has_fuse='one')
    ran = site.python('''import time
def note():
    with open('rows', 'a') as rows:
        print(os.environ['SLURM_HOST'], file=rows)
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        while pool.runner.n_hosts < 2:
            time.sleep(0.05)
        for slots in 2, 1, 2, 1:
            pool.with_options(need=f'slots={slots}').submit(note).result()''')
    assert ran.returncode == 0 and (site.work / 'rows').read_text() == 'one\ntwo\n' * 2, ran.stderr


def test_every_repetition_in_place_is_reported(site):
    site.add_logins('one', 'two')
    run = site.start(*site.script('echo $SLURM_HOST $PPID >>rows; [ $(wc -l <rows) = 2 ] || exec sleep 600'), 'x')
    harness.wait_for(lambda: (site.work / 'rows').exists() and (site.work / 'rows').read_text().endswith('\n'))
    first, executor = (site.work / 'rows').read_text().split()
    os.kill(int(executor), signal.SIGKILL)
    errors = run.communicate()[1]
    assert run.returncode == 0 and len((site.work / 'rows').read_text().splitlines()) == 2
    assert len(re.findall(rf'command 1 .* is repeated on \S+ after it has run in place on {first}', errors)) == 1
