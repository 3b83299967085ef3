"""Long runs on a remote host: nothing leaks, the file mode stays, and transient faults only pause the host.

    long_runs.py BUILD_DIRECTORY [PART...]      writes TAP; only where a virtual root is possible

`PX_TEST_FILES=20000 long_runs.py build gzip` is the README's example at full size. It prints what both hosts use."""

import contextlib
import os
import pathlib
import resource
import signal
import subprocess
import sys
import tempfile
import time
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
N_FILES = int(os.environ.get('PX_TEST_FILES', 150))
PAUSED = 'far is paused, and will be tried again: '
NO_FUSE, FUSE = 'mount --bind /dev/null /dev/fuse', 'umount /dev/fuse'


def limit_files():
    resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))


class Site:
    """A submitting host, and a new remote host `far` whose TMPDIR is a small disk."""

    def __init__(self, lan, here, stack):
        self.stack, self.here = stack, here
        self.scratch = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.start, self.key, self.said = (self.scratch / name for name in ('start', 'key', 'said'))
        for name in ('start', 'near/tmp', 'near/cache', 'far/tmp', 'far/cache'):
            (self.scratch / name).mkdir(parents=True)
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.disk = self.scratch / 'far/tmp'
        host = Masked(lan.host(), self.start, script=f'mount -t tmpfs -o size=4m,nr_inodes=200 none {self.disk}')
        self.far = stack.enter_context(Peerd(
            BUILD, self.scratch, 'peer', '--name', 'far', '--key', self.key, '--listen', f'tcp://{host.address}:*',
            '--devices', 'none', host=host, slots=2, modules=(), env=self.environment('far'), cwd='/',
            preexec_fn=limit_files))

    def environment(self, host):
        return {**harness.ENVIRONMENT, 'TMPDIR': f'{self.scratch}/{host}/tmp',
                'XDG_CACHE_HOME': f'{self.scratch}/{host}/cache'}

    def on_far(self, script):
        return harness.run('nsenter', '-t', self.far.process.pid, '-m', 'sh', '-c', script).stdout

    def begin(self, *arguments):
        with self.said.open('w') as said:
            self.run = harness.start(
                BUILD / 'tools/peer-run', '--key', self.key, '--join', self.far.address, *arguments, host=self.here,
                cwd=self.start, env=self.environment('near'), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=said, preexec_fn=limit_files)
        self.stack.callback(self.run.kill)

    def send(self, *lines):
        print(*lines, sep='\n', file=self.run.stdin, flush=True)

    def ask(self, line):
        self.send(line)
        return self.run.stdout.readline()

    def hear(self, words):
        harness.wait_for(lambda: words in self.said.read_text() or self.run.poll() is not None)

    def end(self):
        output = self.run.communicate(timeout=harness.TIMEOUT_S)[0]
        return self.run.returncode, output, self.said.read_text()

    def executors(self):
        return harness.descendants_of(self.far.process.pid)

    def usage(self, host):
        """Return what peerexec's own processes use on a host."""
        first = (self.far.process if host == 'far' else self.run).pid
        found = {'descriptors': 0, 'memory_kib': 0, 'processes': 0}
        # The child that an executor has just forked for a command still has copies of its descriptors and memory.
        reapers = harness.children_of(first)
        own = [first, *reapers, *(executor for reaper in reapers for executor in harness.children_of(reaper))]
        for pid in [first, *harness.descendants_of(first)]:
            with contextlib.suppress(OSError, IndexError):
                found['processes'] += 1
                if pid in own and os.readlink(f'/proc/{pid}/ns/mnt') == os.readlink(f'/proc/{first}/ns/mnt'):
                    found['descriptors'] += len(os.listdir(f'/proc/{pid}/fd'))
                    status = pathlib.Path(f'/proc/{pid}/status').read_text()
                    found['memory_kib'] += int(status.split('RssAnon:')[1].split()[0])
        found['mounts'] = pathlib.Path(f'/proc/{first}/mountinfo').read_text().count('\n')
        found['disk_kib'] = int(self.on_far(f'du -sk {self.scratch / host}').split()[0])
        return found


def stays_flat(site, what, log, n):
    """Compare the usage after each fifth of `n` commands. The margins cover the commands that are running."""
    margins = {'descriptors': 32, 'memory_kib': 8192, 'processes': 8, 'mounts': 0, 'disk_kib': 1024}
    if b'san_init' in (BUILD / 'tools/peerd').read_bytes():
        del margins['memory_kib']  # sanitizers keep freed memory
    samples, began = {'near': [], 'far': []}, time.monotonic()
    for done in range(n // 5, n + 1, n // 5):
        harness.wait_for(lambda: site.run.poll() is not None or log.exists() and log.read_text().count('\n') > done,
                         harness.TIMEOUT_S + n / 10)
        for host, found in samples.items():
            found.append(site.usage(host))
            print(f'# {what}, {host}, {done} commands, {time.monotonic() - began:.1f} s: {found[-1]}', flush=True)
    for host, found in samples.items():
        yield all(later[name] <= found[0][name] + margin for later in found for name, margin in margins.items()), \
            f'{what}: usage stays flat on {host}', found


def gzip(site):
    """Half of the files are large enough for the block cache. The open input keeps peer-run alive."""
    def content(number):
        return b'%07d\n' % number * (9000 if number % 2 else 100)

    names = [f'{number}.log' for number in range(N_FILES)]
    for number, name in enumerate(names):
        (site.start / name).write_bytes(content(number))
    site.begin('--not-here', '--joblog', site.scratch / 'log', '--', 'gzip', '-9', '{}')
    (site.scratch / 'names').write_text('\n'.join([*names, '']))
    with harness.start('cat', site.scratch / 'names', stdout=site.run.stdin):
        yield from stays_flat(site, 'gzip', site.scratch / 'log', N_FILES)
    done = site.end()
    yield done == (0, '', '') and len(os.listdir(site.start)) == N_FILES and all(
        zlib.decompress((site.start / f'{name}.gz').read_bytes(), 31) == content(number)
        for number, name in enumerate(names)), f'all {N_FILES} files are compressed', done


def failures(site):
    """Each command has a file and 16 listings of 50 kB open when it aborts at a FIFO, or times out."""
    os.mkfifo(site.start / 'fifo')
    for number in range(200):
        (site.start / f'{number:0250}').touch()
    script = ('open F, ">", "out$ARGV[0]"; syswrite F, "x"; for (1..16) { opendir $d[$_], "."; readdir $d[$_] } '
              '$ARGV[0] % 25 == 1 ? sleep 100 : open G, "fifo"')
    (site.start / 'script').write_text(script)
    site.begin('--not-here', '--timeout', 0.5, '--joblog', site.scratch / 'log', '--', 'perl', 'script')
    site.send(*range(50))
    yield from stays_flat(site, 'aborts and timeouts', site.scratch / 'log', 50)


def full_disk(site):
    (site.start / 'in').write_text('data\n')
    command = 'cat in > out-$n && echo $n'
    for name, options in (('commands', ['--', f'n={{}}; {command}']),
                          ('copies', ['--copy', '--', f'n={{}}; {command}']),
                          ('workers', ['--persistent', '--', f'while read -r n; do {command}; done'])):
        site.on_far(f'cat /dev/zero > {site.disk}/filler')
        site.begin('--not-here', *options)
        site.send(name)
        site.hear(PAUSED)
        site.on_far(f'rm {site.disk}/filler')
        done = site.end()
        yield done == (0, f'{name}\n', f'peer-run: warning: {PAUSED}its disk is full\n') and \
            (site.start / f'out-{name}').read_text() == 'data\n', f'{name} wait until the only host has room', done


def detached(site):
    """The first attempt fills the disk. It marks that in /dev, which is the host's own."""
    site.on_far('mount -t tmpfs none /dev/pts')
    site.begin('--detach', '--', 'if mkdir /dev/pts/tried 2>&-; then head -c 5M /dev/zero > {}; fi; ls /dev/pts',
               ':::', 'out')
    site.begin('--attach', site.end()[1].strip())
    done = site.end()
    yield done == (0, 'tried\n', ''), 'a detached job tries its only host again', done


def begin_modes(site):
    """A persistent worker keeps its executor alive. It ends after each answer, so each needs a new mount."""
    is_fuse = '[ $(stat -fc %t .) = 65735546 ]'
    site.begin('--not-here', '--persistent', '--', f'read -r n; {is_fuse} && echo root || echo copy')
    return site.ask(1)


def no_descriptors(site):
    """An executor would raise its soft limit. Only a new process gets the old hard limit back."""
    first = begin_modes(site)
    for pid in site.executors():
        with contextlib.suppress(ProcessLookupError):
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (8, 8))
    site.send(2)
    site.hear(PAUSED)
    harness.signal_all(site.executors(), signal.SIGKILL)
    code, output, said = done = site.end()
    yield (code, first + output) == (0, 'root\nroot\n') and 'open files' in said, 'EMFILE only pauses a host', done


def keeps_root(site):
    first = begin_modes(site)
    site.on_far(NO_FUSE)
    harness.signal_all(site.executors(), signal.SIGKILL)
    site.send(2)
    site.hear(PAUSED)
    site.on_far(FUSE)
    code, output, said = done = site.end()
    yield (code, first + output) == (0, 'root\nroot\n') and 'lacks a virtual root' in said, \
        'a new executor that lacks FUSE waits for it, if the host had a virtual root', done


def keeps_copy_mode(site):
    site.on_far(NO_FUSE)
    first = begin_modes(site)
    site.on_far(FUSE)
    harness.signal_all(site.executors(), signal.SIGKILL)
    yield (first, site.ask(2)) == ('copy\n', 'copy\n'), 'a new executor stays in copy mode', site.end()


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    tap = Tap()
    with Lan() as lan:
        here = Masked(lan.host())  # its own mount namespace, so that usage() counts no mounts of other programs
        for part in (gzip, failures, full_disk, detached, no_descriptors, keeps_root, keeps_copy_mode):
            if part.__name__ in sys.argv or not sys.argv[2:]:
                with contextlib.ExitStack() as stack:
                    tap.run(part(Site(lan, here, stack)))
    return tap.end()


sys.exit(main())
