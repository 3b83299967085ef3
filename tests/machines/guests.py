"""Virtual machines under qemu, each with its own kernel, CPU model, clock, page cache and disks.

The CPUs are emulated, so the tests need no KVM, and any model is available. Guests boot the disk of image.py, and
have the build in /usr/local. They reach only each other and the test, which logs in with ssh."""

import contextlib
import datetime
import itertools
import os
import pathlib
import shlex
import shutil
import stat
import subprocess

import pytest

import failures
import harness

HERE = pathlib.Path(__file__).resolve().parent
TIMEOUT_S = 300  # emulated programs are 10 to 20 times slower
DETECT_MS = 60000
CLUSTER_FILE = '.config/peerexec/cluster.conf'
SSHD_CONFIGURATION = 'HostKey /etc/ssh/key\nAuthorizedKeysFile /etc/ssh/key.pub\nUsePAM no\nSetEnv LANG=C.UTF-8\n'
SSH_CONFIGURATION = 'StrictHostKeyChecking no\nUserKnownHostsFile /dev/null\nLogLevel ERROR\nBatchMode yes\n' \
    'KexAlgorithms curve25519-sha256\n'
NAMES = 'desk', 'node', 'server', 'old', 'stable', 'new'
ADDRESSES = {name: f'10.9.0.{number}' for number, name in enumerate(NAMES, 101)}


def cpio(files):
    """Return an archive for the kernel. `files` maps each path to its mode and content."""
    directories = sorted({str(parent) for path in files for parent in pathlib.PurePath(path).parents} - {'.'})
    entries = [*((path, stat.S_IFDIR | 0o755, b'') for path in directories),
               *((path, stat.S_IFREG | mode, content) for path, (mode, content) in files.items()),
               ('TRAILER!!!', 0, b'')]
    archive = bytearray()
    for inode, (path, mode, content) in enumerate(entries, 1):
        fields = inode, mode, 0, 0, 1, 0, len(content), 0, 0, 0, 0, len(path) + 1, 0
        for part in f'070701{"".join(f"{field:08x}" for field in fields)}{path}\0'.encode(), content:
            archive += part + bytes(-len(part) % 4)
    return archive


def pack_installation(prefix, image):
    """Make a disk for /usr/local. Its programs are stripped, because guests hash, compress and send them."""
    copy = shutil.copytree(prefix, image.with_suffix(''), symlinks=True)
    for path in copy.rglob('*'):
        if path.is_file() and not path.is_symlink() and path.read_bytes().startswith(b'\x7fELF'):
            harness.run('strip', path, check=True)
    harness.run('/sbin/mkfs.ext4', '-q', '-O', '^has_journal', '-d', copy, image, '256M', check=True)
    shutil.rmtree(copy)


class Guest:
    """A machine. Its root disk is new at each start (), and its `disks` keep their content. They are /dev/vdc, ..."""

    def __init__(self, site, name, kernel, cpu='Nehalem', hours=0, disks=(), manager='none'):
        self.site, self.name, self.address = site, name, ADDRESSES[name]
        self.kernel, self.cpu, self.hours, self.disks, self.manager = kernel, cpu, hours, disks, manager
        self.qemu, self.logins, self.console = None, {}, site.scratch / f'{name}.console'
        if not (site.images / 'kernels' / kernel).exists():
            pytest.skip(f'the mirror of Debian does not serve Linux {kernel}')

    def __repr__(self):
        return f'<{self.name}: Linux {self.kernel}, CPU {self.cpu}>'

    def start(self):
        """Switch the machine on. The first command waits until it has booted."""
        kernel, initrd = self.site.images / 'kernels' / self.kernel, self.site.scratch / f'{self.name}.initrd'
        initrd.write_bytes(cpio({**self.site.files,
                                 **{path.name: (0o644, path.read_bytes()) for path in kernel.glob('*.ko')}}))
        drives = f'{self.site.images}/root.img,snapshot=on', f'{self.site.prefix},readonly=on', *self.disks
        clock = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(hours=self.hours)
        harness.ip('tuntap add mode tap name', self.name)
        harness.ip('link set dev', self.name, 'master lan up')
        self.qemu = harness.start(
            'setpriv', '--pdeathsig', 'KILL', 'qemu-system-x86_64', '-nodefaults', '-display', 'none', '-accel', 'tcg',
            '-m', 1024, '-cpu', self.cpu, '-rtc', f'base={clock:%Y-%m-%dT%H:%M:%S}', '-serial', f'file:{self.console}',
            '-netdev', f'tap,id=lan,ifname={self.name},script=no,downscript=no',
            '-device', f'virtio-net-pci,netdev=lan,romfile=,mac=52:54:00:00:01:{NAMES.index(self.name):02}',
            *itertools.chain(*(('-drive', f'file={drive},format=raw,if=virtio,cache=unsafe') for drive in drives)),
            '-kernel', kernel / 'vmlinux', '-initrd', initrd, '-append',
            'console=ttyS0 quiet no_timer_check cryptomgr.notests mitigations=off no5lvl net.ifnames=0 '
            f'name={self.name} address={self.address} manager={self.manager}')
        failures.LOGS.watch(self.console, self.qemu)

    def cut_power(self):
        """Kill qemu. The disks keep exactly what the guest's kernel has sent to them."""
        if self.qemu:
            self.qemu.kill()
            self.qemu.wait()
            self.qemu = None
            self.log_out()
            harness.ip('link del dev', self.name)

    def ssh(self, user):
        return ['ssh', '-F', self.site.scratch / 'ssh_config', '-S', self.site.scratch / f'{self.name}-{user}.ssh',
                f'{user}@{self.address}']

    def log_in(self, user):
        """Keep one connection for each user, since authentication takes an emulated CPU a second."""
        def is_connected():
            assert self.qemu.poll() is None, f'qemu has exited with {self.qemu.returncode}'
            said = self.console.read_text(errors='replace') if self.console.exists() else ''
            assert 'Kernel panic' not in said, said
            if user not in self.logins or self.logins[user].poll() is not None:
                socket.unlink(missing_ok=True)
                self.logins[user] = harness.start('setpriv', '--pdeathsig', 'KILL', *self.ssh(user), '-MN',
                                                  stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            return socket.exists()

        socket = self.site.scratch / f'{self.name}-{user}.ssh'
        harness.wait_for(is_connected, TIMEOUT_S)

    def log_out(self):
        while self.logins:
            login = self.logins.popitem()[1]
            login.kill()
            login.wait()

    def attempt(self, script, user='alice', **more):
        """Run a script with `sh -e` in the user's home directory, and return the CompletedProcess."""
        self.log_in(user)
        return harness.run(*self.ssh(user), f'set -e; {script}', timeout_s=TIMEOUT_S, **more)

    def run(self, script, user='alice', **more):
        """Like attempt (), but the script must succeed. Return its output."""
        done = self.attempt(script, user, **more)
        print(done.stderr, end='')  # shown if the test fails
        assert done.returncode == 0, f'{self} ran {script}\nexit code {done.returncode}\n{done.stdout}{done.stderr}'
        return done.stdout

    def put(self, path, content, user='alice', mode=0o644):
        """Write a file from a text, or from a file of this host."""
        script = f'install -D -m {mode:o} /dev/stdin {shlex.quote(path)}'
        if isinstance(content, str):
            self.run(script, user, stdin=None, input=content)
        else:
            with content.open('rb') as file:
                self.run(script, user, stdin=file)

    def start_peerd(self, user, port=7000, devices='none', wrapper=''):
        """Start a daemon with two slots in a cluster of its own, and return the text of the cluster file."""
        directory = f'/tmp/peerd-{user}-{port}'
        key = self.run(f'''rm -rf {directory}; mkdir {directory}; peerd --new-key {directory}/key >&2
            setsid {wrapper} peerd --name {self.name} --slots 2 --devices {devices} --detect-ms {DETECT_MS} \
                --key {directory}/key --listen tcp://{self.address}:{port} --ready-file {directory}/ready \
                </dev/null >{directory}/log 2>&1 &
            until [ -e {directory}/ready ]; do kill -0 $! || ! cat {directory}/log >&2 || exit 1; sleep 0.2; done
            cat {directory}/key''', user)
        return f'{key}cluster\n    format = 1\n    address = "tcp://{self.address}:{port}"\n' \
            f'    detect-ms = {DETECT_MS}\n'

    def join(self, cluster, user='alice'):
        """Give a user the text of a cluster file. The user's subtasks and commands then run only remotely."""
        self.put(CLUSTER_FILE, f'{cluster}    not-here = yes\n', user, 0o600)

    @contextlib.contextmanager
    def busy(self):
        """Take the only local slot of alice's peer-sh and peer-cc, which use this machine in spite of join ()."""
        self.run('''rm -f /tmp/taken /tmp/freed; mkfifo /tmp/taken /tmp/freed
            peer-sh -c 'env cat /tmp/taken /tmp/freed' </dev/null >/dev/null 2>&1 &
            : >/tmp/taken''')
        try:
            yield
        finally:
            self.run(': >/tmp/freed')

    def kill_processes(self, user):
        """Kill all processes of a user in this guest, such as a daemon or the dispatcher of peer-sh."""
        self.run(f'''while pids=$(find /proc -maxdepth 1 -name '[0-9]*' -user {user} -printf '%f ' 2>/dev/null || :)
            [ -n "$pids" ]; do kill -9 $pids 2>/dev/null || :; done''', 'root')
        if login := self.logins.pop(user, None):
            login.kill()
            login.wait()


class Site:
    """The guests of one test file, on the bridge of a harness.Lan. Closing the ExitStack `stack` switches them off."""

    def __init__(self, images, prefix, scratch, stack):
        self.images, self.prefix, self.scratch, self.stack = images, scratch / 'prefix.img', scratch, stack
        pack_installation(prefix, self.prefix)
        harness.run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', key := scratch / 'key', check=True)
        (scratch / 'ssh_config').write_text(f'{SSH_CONFIGURATION}IdentityFile "{key}"\n')
        harness.ip('address add 10.9.0.100/24 dev lan')
        texts = {'hosts': '127.0.0.1 localhost\n' + ''.join(f'{ADDRESSES[name]} {name}\n' for name in NAMES),
                 'ssh/key.pub': key.with_suffix('.pub').read_text(),
                 'ssh/sshd_config': SSHD_CONFIGURATION,
                 'ssh/ssh_config': SSH_CONFIGURATION + 'IdentityFile /etc/ssh/key-%u\n'}
        self.files = {'init': (0o755, (HERE / 'init.sh').read_bytes()),
                      'busybox': (0o755, (images / 'busybox').read_bytes()),
                      'files/etc/ssh/key': (0o600, key.read_bytes()),
                      **{f'files/etc/{name}': (0o644, text.encode()) for name, text in texts.items()}}

    def boot(self, name, kernel, **more):
        """Return a new Guest, which is still booting. `name` is one of NAMES."""
        guest = Guest(self, name, kernel, **more)
        self.stack.callback(guest.cut_power)
        guest.start()
        return guest

    def disk(self, name, *mkfs):
        """Return a new disk with the file system that this command makes."""
        (path := self.scratch / f'{name}.img').write_bytes(b'')
        os.truncate(path, 512 << 20)
        harness.run(*mkfs, path, check=True)
        return path
