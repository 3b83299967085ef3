"""A Debian of its own, with systemd, in namespaces of this host: for tests of packages and services.

    with Machine (make_root(folder, debs)) as machine:
        machine.run('systemctl', 'is-active', 'peerd')

It can reach nobody, unless a cable joins it with another one. Its processes, network, mounts and control group are its
own, and end with it. It needs root and a mirror of Debian."""

import contextlib
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

from harness import ENVIRONMENT, children_of, run, skip, wait_for

HOOKS = pathlib.Path('/usr/share/mmdebstrap/hooks/file-mirror-automount')
UNREACHED = re.compile(r'Could not resolve|Unable to connect|Failed to fetch|Connection (?:refused|timed out)')
SEARCHED = '/usr/sbin:/usr/bin:/sbin:/bin'
BOOT = '''
set -e
mount --bind "$1" "$1"
mount -t proc proc "$1/proc"
mount -t sysfs -o ro sysfs "$1/sys"
mount -t cgroup2 none "$1/sys/fs/cgroup"
mount -t tmpfs tmpfs "$1/run"
ip link set lo up
ip link add eth0 type veth peer name nobody
ip address add 10.0.0.5/24 dev eth0
ip link set eth0 up
ip link set nobody up
cd "$1"
mount --move . /  # a process in a plain chroot cannot create user namespaces
exec chroot . env -i container=test PATH="$2" /lib/systemd/systemd
'''
ENTER = '''
echo $$ >"$2/cgroup.procs"
exec unshare --mount --pid --fork --cgroup --net --uts --ipc --kill-child sh -c "$3" sh "$1" "$4"
'''


def need_tools():
    if os.geteuid() != 0:
        skip('only root can make a Debian')
    for tool in ('dh', 'lintian', 'mmdebstrap'):
        if not shutil.which(tool):
            skip(f'{tool} is not installed')


def make_root(folder, names, *packages):
    """Install packages by their names and from files, and what they depend on, into an empty folder."""
    release = re.search(r'^VERSION_CODENAME=(\w+)', pathlib.Path('/etc/os-release').read_text(), re.M)
    done = run('mmdebstrap', '--variant=apt', '--dpkgopt=force-unsafe-io', '--aptopt=Apt::Install-Recommends "false"',
               f'--hook-dir={HOOKS}', *(f'--include={package}' for package in ('systemd', *names, *packages)),
               release[1] if release else 'stable', folder, timeout_s=900)
    if done.returncode and UNREACHED.search(done.stderr):
        skip('no mirror of Debian can be reached')
    assert done.returncode == 0, done.stderr
    for package in packages:  # the hook has left them at their places on this host
        left = pathlib.Path(f'{folder}{package}')
        left.unlink(missing_ok=True)
        with contextlib.suppress(OSError):
            os.removedirs(left.parent)
    return pathlib.Path(folder)


def install_gcc_16(root):
    """Give the Debian in this directory the compiler that tools/install-deps.sh gives a user's."""
    script = pathlib.Path(__file__).resolve().parents[2] / 'tools/install-deps.sh'
    run('sh', '-c', '. "$0"; install_gcc_16 "$1"', script, root, env=os.environ, timeout_s=900, check=True)


def unified_groups():
    """Where the control groups of version 2 are mounted."""
    for line in pathlib.Path('/proc/mounts').read_text().splitlines():
        _, place, kind, *_ = line.split()
        if kind == 'cgroup2':
            return pathlib.Path(place)
    return skip('this host has no control groups of version 2')


class Machine:
    def __init__(self, root):
        self.root = root
        self.group = pathlib.Path(tempfile.mkdtemp(prefix='px-test-', dir=unified_groups()))
        self.process = subprocess.Popen(['sh', '-c', ENTER, 'sh', root, self.group, BOOT, SEARCHED], env=ENVIRONMENT,
                                        stdin=subprocess.DEVNULL)
        self.init = wait_for(lambda: children_of(self.process.pid))[0]
        try:
            wait_for(self.is_up)
        except TimeoutError:
            self.close()
            raise

    def is_up(self):
        assert self.process.poll() is None, 'it does not boot'
        return self.run('systemctl', 'is-system-running').stdout.strip() in ('running', 'degraded')

    def run(self, *command, user='root', **more):
        return run('nsenter', f'--target={self.init}', '--all', '--root', '--wd', 'env', '-i', f'PATH={SEARCHED}',
                   'runuser', '-l', user, '-c', shlex.join(map(str, command)), **more)

    def join(self, other):
        """Lay a cable to another machine, which gets the address 10.0.0.6."""
        for machine in (self, other):
            self.ip(machine, 'link del eth0')
        self.ip(self, f'link add eth0 type veth peer name eth0 netns {other.init}')
        for machine, number in ((self, 5), (other, 6)):
            self.ip(machine, f'address add 10.0.0.{number}/24 dev eth0')
            self.ip(machine, 'link set eth0 up')

    @staticmethod
    def ip(machine, words):
        run('nsenter', f'--target={machine.init}', '--net', 'ip', *words.split(), check=True)

    def close(self):
        os.kill(self.init, signal.SIGKILL)  # and with it all that runs there
        self.process.wait()
        wait_for(lambda: not (self.group / 'cgroup.procs').read_text())
        for folder, _, _ in os.walk(self.group, topdown=False):
            os.rmdir(folder)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
