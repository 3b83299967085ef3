"""A remote command is a transaction on the submitter's files: what is exported, what aborts, what conflicts, and which
attempt counts. Real programs run on a host with an empty home.

    transactions.py BUILD_DIRECTORY [programs]      writes TAP; skipped without namespaces or FUSE"""

import contextlib
import fcntl
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
WHERE = 'readlink /proc/self/ns/net'


class Site:
    """A user in a project, and a host on which the home is empty."""

    def __init__(self, scratch, lan, stack):
        self.scratch, self.key, self.home = scratch, scratch / 'key', scratch / 'home'
        self.user, self.there = harness.user_at(lan.host(), self.home), lan.host()
        self.user['env']['PATH'] = '/usr/bin:/bin'
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.stack, self.peer = stack, None
        self.work = self.home

    def add_worker(self, name, *options):
        environment = {**harness.without_programs(self.scratch), 'OF_HOST': 'host', 'CUDA_VISIBLE_DEVICES': '7',
                       'TMPDIR': str(self.scratch)}
        self.peer = self.stack.enter_context(Peerd(
            BUILD, self.scratch, name, '--key', self.key, '--listen', f'tcp://{self.there.address}:*', *options,
            host=Masked(self.there, self.home), slots=2, modules=(), cwd='/', env=environment))

    def begin(self, name, **files):
        self.work = self.home / name
        self.work.mkdir()
        for leaf, text in files.items():
            (self.work / leaf).write_text(text)
            (self.work / leaf).chmod(0o755 if text.startswith('#!') else 0o644)

    def words(self, *words):
        return BUILD / 'tools/peer-run', '--key', self.key, '--join', self.peer.address, '-k', *words

    def run(self, *words, **variables):
        return harness.run(*self.words(*words), cwd=self.work, host=self.user['host'],
                           env={**self.user['env'], **variables})

    def remote(self, command, *options, **variables):
        return self.run('--not-here', *options, '--', f': {{}}; {command}', ':::', 1, **variables)

    def start(self, *words):
        return harness.start(*self.words(*words), cwd=self.work, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                             **self.user)


def environment(site):
    site.begin('environment', show='#!/bin/sh\necho "$QUALITY,$OF_HOST,$CUDA_VISIBLE_DEVICES,$API_TOKEN,$DB,$HOME"')
    variables = {'QUALITY': 'high', 'CUDA_VISIBLE_DEVICES': '0', 'API_TOKEN': 'abc', 'DB': 'pg://me:pw@db/x'}
    done = site.remote('./show', **variables)
    yield done.stdout == f'high,,7,,,{site.home}\n', "variables are sent, but not the host's or secrets", done
    yield done.stderr.count('\n') == 1 and 'API_TOKEN DB' in done.stderr, 'one warning names the secrets', done
    done = site.remote('./show; echo $DB $OF_HOST', '--env', 'API_TOKEN', **variables)
    wanted = f'high,host,7,abc,{variables["DB"]},{site.home}\n{variables["DB"]} host\n'
    yield done.stdout == wanted and not done.stderr, '--env and the text of the command send them', done
    done, here = site.remote('id -u; id -gn; umask'), harness.run('sh', '-c', 'id -u; id -gn; umask')
    yield done.stdout == here.stdout, 'the command has the user and the umask of the submitter', done


def aborts(site):
    """Each script does what a virtual root cannot present, and would hide the error."""
    (site.home / '.ssh').mkdir()
    (site.home / '.ssh/id').write_text('private\n')
    (site.home / '.toolrc').write_text('setting\n')
    cases = {'hidden': ('cat ~/.toolrc', '--with'), 'ssh': ('cat ~/.ssh/id', '.ssh'), 'link': ('cat link', '.ssh'),
             'outside': ('mkdir ~/results', 'results'), 'fifo': ('test -p fifo', 'fifo'),
             'owner': ('chgrp 50 data', 'owner'), 'git': ('touch .git/hook', '.git')}
    site.begin('aborts', data='', **{f'run-{name}': f'#!/bin/sh\necho > begun\n{line} 2> /dev/null\necho survived'
                                     for name, (line, _) in cases.items()})
    os.mkfifo(site.work / 'fifo')
    (site.work / '.git').mkdir()
    (site.work / 'link').symlink_to('../.ssh/id')
    for name, (_, word) in cases.items():
        done = site.remote(f'./run-{name}')
        yield (done.returncode, done.stdout) == (1, '') and word in done.stderr and '--not-here' in done.stderr and \
            not (site.work / 'begun').exists(), f'an abort commits nothing, and names its cure: {name}', done
    done = site.remote('sleep 600 &')
    yield done.returncode == 0 and 'from now on is lost' in done.stderr, 'a lingering process is reported', done
    done = site.remote('./run-hidden', '--with', site.home / '.toolrc')
    yield done.stdout == 'setting\nsurvived\n', '--with exports a hidden file', done
    done = site.remote('./run-ssh', '--with', site.home / '.ssh')
    yield (done.returncode, done.stdout) == (1, ''), 'but never ~/.ssh', done


@contextlib.contextmanager
def barrier(site):
    """Yield a command that waits on the network, and a function that returns its connection when it has arrived."""
    harness.ip('addr replace 10.9.0.200/24 dev lan')
    with socket.create_server(('10.9.0.200', 0)) as server:
        server.settimeout(harness.TIMEOUT_S)
        yield f"bash -c 'read -r line < /dev/tcp/10.9.0.200/{server.getsockname()[1]}; :'", lambda: server.accept()[0]


def conflicts(site):
    site.begin('conflicts', data='old\n')
    with barrier(site) as (wait, arrival):
        for what, command, options, n_runs, wanted in (
                ('a file that was read', 'cat data > out', (), 2, 'new\n'),
                ('a name that was missing', 'cat late > out || echo none > out', (), 2, 'new\n'),
                ('a file that was only overwritten', 'echo own > data; cp data out', (), 1, 'own\n'),
                ('a file that was only appended to', 'echo own >> data; echo done > out', (), 1, 'done\n'),
                ('a file that was read, with --once', 'cat data > out', ('--once',), 1, None)):
            (site.work / 'data').write_text('old\n')
            for name in 'late', 'out':
                (site.work / name).unlink(missing_ok=True)
            process = site.start('--not-here', *options, '--', f'{command}; {wait}; : {{}}', ':::', 1)
            with arrival():
                for name in 'data', 'late':
                    (site.work / name).write_text('new\n')
            if n_runs > 1:
                arrival().close()
            said = process.communicate(timeout=harness.TIMEOUT_S)
            found = (site.work / 'out').read_text() if (site.work / 'out').exists() else None
            yield (found, process.returncode) == (wanted, int(not wanted)), f'{what} changes meanwhile', (found, said)
        command = f'flock -s data true; echo > locked; {wait}; : {{}}'
        process = site.start('--not-here', '--once', '--', command, ':::', 1)
        with open(site.work / 'data') as held:
            with arrival():
                fcntl.flock(held, fcntl.LOCK_EX)
            said = process.communicate(timeout=harness.TIMEOUT_S)
        yield process.returncode == 1 and not (site.work / 'locked').exists(), 'a shared lock must be available', said
        process = site.start('--not-here', '--termseq', 'TERM,30000', '--', f'echo 1 > state; {wait}; : {{}}', ':::', 1)
        with arrival():
            process.send_signal(signal.SIGTERM)
            said = process.communicate(timeout=harness.TIMEOUT_S)
        yield (site.work / 'state').exists(), 'an interrupted command is committed', said
    done = site.run('--not-here', '--once', '--', 'mkdir -p made; cat {} >> made/all', ':::', *['data'] * 8)
    yield done.returncode == 0 and (site.work / 'made/all').read_text() == 'new\n' * 8, \
        'with --once, commands share a new directory and a new file', done


def in_order(site):
    site.begin('order', **{f'log.{day}': f'day {day}\n' for day in range(1, 13)})
    done = site.run('-j', 1, '--', 'mv', 'log.{1}', 'log.{2}', ':::', *range(12, 0, -1), ':::+', *range(13, 1, -1))
    logs = {path.name: path.read_text() for path in site.work.iterdir()}
    yield logs == {f'log.{day + 1}': f'day {day}\n' for day in range(1, 13)}, \
        '-j 1: logs rotate as in a loop', (logs, done)
    command = 'echo > ran-{}; [ {} != 3 ]'
    done = site.run('--not-here', '-j', 1, '--halt', 'soon,fail=1', '--', command, ':::', *range(1, 9))
    ran = sorted(path.name for path in site.work.glob('ran-*'))
    yield ran == ['ran-1', 'ran-2', 'ran-3'], 'and nothing after --halt is committed', (ran, done)


# For each program: how its input is made, and a command whose output and files are the same on any host.
PROGRAMS = {
    'git': ('git init -q . && echo a > a && git add a && git -c user.name=n -c user.email=n@localhost commit -qm one '
            '&& echo b >> a', 'git status --short; git log --format=%s; git diff; git grep a'),
    'sqlite3': ("sqlite3 db 'create table t (n); insert into t select value from generate_series (1, 100)'",
                "sqlite3 db 'select count (*) from t'; sqlite3 new 'create table u (n); insert into u values (1)'"),
    'samtools': (r"printf '>r\nACGTACGT\n' > ref.fa; "
                 r"printf '@SQ\tSN:r\tLN:8\nq\t0\tr\t1\t60\t4M\t*\t0\t0\tACGT\t*\n' > in.sam",
                 'samtools faidx ref.fa r:2-4; samtools sort --no-PG -o out.bam in.sam; samtools index out.bam; '
                 'samtools view -c out.bam r'),
    'ffmpeg': ('ffmpeg -v error -f lavfi -i testsrc=d=0.2:s=64x64 in.avi',
               'ffmpeg -v error -nostdin -i in.avi -fflags +bitexact -threads 1 -movflags faststart out.mp4'),
    'pdflatex': (r"echo 'text' > part.tex; printf '%s' '\documentclass{article}\begin{document}\input{part}"
                 r"\end{document}' > main.tex",
                 'SOURCE_DATE_EPOCH=1 FORCE_SOURCE_DATE=1 pdflatex -interaction=batchmode main; rm main.log'),
    'python3': (':', 'python3 -c "import multiprocessing as m; print(m.Pool(2).map(abs, [-1, -2]))"'),
    'java': ("echo 'class A { public static void main (String[] a) { System.out.println (1); } }' > A.java",
             'java A.java'),
    'clang': ("echo 'int one (void) { return 1; }' > one.c", 'clang -c one.c'),
    'split': ('seq 50000 > all', 'ulimit -n 1024; mkdir parts; split -l 1 -a 4 all parts/')}


def tree(folder):
    return {path.relative_to(folder): path.is_file() and path.read_bytes() for path in folder.rglob('*')
            if '.git' not in path.parts}


def programs(site):
    for name, (preparation, command) in PROGRAMS.items():
        if not shutil.which(name, path=site.user['env']['PATH']):
            yield True, f'{name} # SKIP it is not installed'
            continue
        site.begin(name)
        harness.run('sh', '-ec', preparation, cwd=site.work, check=True, **site.user)
        (site.work / 'script').write_text(command)
        shutil.copytree(site.work, site.scratch / 'before')
        here, wanted = harness.run('sh', '-c', command, cwd=site.work, **site.user), tree(site.work)
        site.work.rename(site.scratch / f'after-{name}')
        (site.scratch / 'before').rename(site.work)
        done = harness.run('prlimit', '--nofile=1024:', *site.words('--not-here', '--', 'sh', ':::', 'script'),
                           cwd=site.work, timeout_s=200, **site.user)
        yield (done.returncode, done.stdout, done.stderr) == (0, here.stdout, here.stderr) and \
            tree(site.work) == wanted, f'{name} gives the same on a host with an empty home', (here, done)


def full_disks(site):
    site.begin('full')
    harness.run('mount', '-t', 'tmpfs', '-o', 'size=1m,nr_inodes=40', 'none', site.work, check=True)
    harness.run('sh', '-c', 'seq 30000 | tee table > linked; ln linked twin; echo 1 > list', cwd=site.work, check=True)
    before = tree(site.work)
    for command in ('cp table old && paste old old old old old > table && rm old', 'seq 80000 > linked',
                    'seq 80000 >> list', 'rm table; mkdir $(seq 50)'):
        done = site.remote(f'echo 2 >> list; touch begun; {command}')
        yield done.returncode == 255 and 'No space left on device; no file was changed' in done.stderr and \
            tree(site.work) == before, f'a full disk changes nothing: {command}', done
    done = site.remote('seq 5 > table; seq 40000 > linked; echo 2 >> list')
    yield done.returncode == 0 and sorted(os.listdir(site.work)) == ['linked', 'list', 'table', 'twin'] and \
        (site.work / 'twin').read_text().endswith('\n40000\n'), 'a commit on another disk than the home', done
    (site.work / 'large').write_bytes(b'.' * 600000)
    done = site.remote('for at in 0 599999; do printf x | dd of=large bs=1 seek=$at conv=notrunc; done')
    yield (site.work / 'large').read_bytes() == b'x' + b'.' * 599998 + b'x', 'a small change needs little room', done


def traced(site, command, *options):
    """Run a remote command, and return the outcome and the system calls that strace selects in the submitter."""
    calls = site.scratch / 'calls'
    done = harness.run('strace', '-o', calls, *options, *site.words('--not-here', '--', f': {{}}; {command}', ':::', 1),
                       cwd=site.work, **site.user)
    return done, calls.read_text()


def precautions(site):
    """The commit takes the locks of the command, syncs if it did, and survives the death of peer-run."""
    step = 'n=$(cat count); echo $((n + 1)) > count'
    locks = {'mkdir': f'mkdir lock; {step}; rmdir lock', 'exclusive': f'(set -C; : > lock); {step}; rm lock',
             'symlink': f'ln -s me lock; {step}; rm lock', 'flock': f'exec 9> lock; flock 9; {step}; rm lock'}
    for name, command in locks.items():
        site.begin(f'lock-{name}', count='0')
        done, calls = traced(site, command, '-e', 'trace=mkdirat,openat,unlinkat,/^rename')
        yield re.search(r'(?s)"lock".*rename[^\n]*"count".*unlinkat[^\n]*"lock"', calls) and \
            os.listdir(site.work) == ['count'], f'the commit holds the lock: {name}', done
    for i, sync in enumerate(('true', 'sync out', 'sync', 'dd if=in of=out oflag=sync')):
        site.begin(f'sync-{i}', **{'in': 'data'})
        done, calls = traced(site, f'cp in out; {sync}; rm in', '-e', 'trace=fsync,fdatasync,unlinkat')
        before, _, after = calls.partition('"in"')
        yield os.listdir(site.work) == ['out'] and 'sync(' in before and ('sync(' in after) == bool(i), \
            f'the commit syncs the output first, and the removal if the command did: {sync}', (done, calls)
    site.begin('killed', a='1', b='1', list='old\n')
    killed, _ = traced(site, 'echo new >> list; rm a; sed -i s/1/2/ b', '-P', site.work,
                       '-e', 'inject=unlinkat:signal=KILL')
    done = site.remote('ls; cat list b')
    yield killed.returncode == -signal.SIGKILL and done.stdout == 'b\nlist\nold\nnew\n2' and \
        'have now been applied' in done.stderr, 'the next run completes an interrupted commit', (killed, done)


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    if 'PX_TEST_DISKS' not in os.environ:
        os.environ['PX_TEST_DISKS'] = '1'
        os.execvp('unshare', ['unshare', '-m', sys.executable, *sys.argv])
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan, contextlib.ExitStack() as stack:
        harness.run('mount', '-t', 'tmpfs', 'none', directory, check=True)  # a disk takes long for 50,000 files
        stack.callback(harness.run, 'umount', '-l', directory)
        site = Site(pathlib.Path(directory), lan, stack)
        site.add_worker('far')
        parts = [programs] if 'programs' in sys.argv[2:] else [environment, aborts, conflicts, in_order, full_disks,
                                                               precautions]
        tap.run(*(part(site) for part in parts))
    return tap.end()


sys.exit(main())
