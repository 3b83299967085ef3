"""Hosts as namespaces with their own network, processes and small disks, and real accounts. The fixture `cluster` and
the matrix are built on them.

Unlike in workstations.py, users have different ids and groups, so the test needs root. No process of peerexec has
privileges. The kernel kills all processes of a host when the test closes a pipe or dies."""

import contextlib
import functools
import os
import pathlib
import re
import shutil
import signal
from subprocess import PIPE, STDOUT

import harness
import workstations
from workstations import write

ROOT = pathlib.Path(__file__).resolve().parents[2]
USERS, TEAM = {'alice': 51000, 'bob': 51001, 'peerexec': 51002}, 52000
DISKS = 'home', 'srv', 'tmp', 'var/tmp', 'dev/shm'
CLUSTER_FILE = '.config/peerexec/cluster.conf'
# The files of a lived-in home.
HOME = {'.gitconfig': '[user]\n', '.bashrc': 'umask 022\n', '.netrc': 'machine example.org password secret\n',
        '.cache/tool/index': 'cached\n', '.config/tool/settings': '3\n', 'Documents/my notes.txt': 'notes\n'}
# Paths are relative, because the mounts may hide the scratch directory. All hosts start from the mount namespace of
# `server`, and those that do not share its disks mount their own over them.
FSTAB = '''./etc/hosts /etc/hosts none bind
./etc/passwd /etc/passwd none bind
./etc/group /etc/group none bind
./etc/shadow /etc/shadow none bind
./prefix /usr/local none bind,ro
./opt /opt none rbind,ro
./home /home none bind
./srv /srv none bind
own /run tmpfs mode=1777
own /tmp tmpfs size=1g
own /var/tmp tmpfs size=1g
own /dev/shm tmpfs size=1g
'''
OWN_DISKS = 'for at in home srv; do mount -n -t tmpfs -o size=1g,mode=755 $at $at; done'
BOOT = '''set -e
echo {name} >/proc/sys/kernel/hostname
{disks}
mount -acn -T fstab
for at in /etc/OpenCL /etc/peerexec; do [ ! -d $at ] || mount -n -t tmpfs none $at; done
mknod -m {fuse_mode} /run/fuse c 10 229
mount -n --bind /run/fuse /dev/fuse
cd /
echo ready
read -r _
'''


def obstacle():
    """Return why this user cannot have such hosts, or None."""
    if os.geteuid() != 0 or pathlib.Path('/proc/self/uid_map').read_text().split()[2] == '1':
        return 'hosts with user accounts need root'
    if missing := [tool for tool in ('mount', 'prlimit', 'setpriv') if not shutil.which(tool)]:
        return f'not installed: {", ".join(missing)} (mount, util-linux)'
    if why := harness.network_obstacle():
        return why
    tried = harness.run('unshare', '-muinpf', '--mount-proc', 'sh', '-c',
                        'mount -n -t tmpfs none /run && mknod /run/fuse c 10 229')
    if tried.returncode:
        return f'no namespaces with their own disks and devices here: {" ".join(tried.stderr.split())}'
    as_user = harness.run('setpriv', f'--reuid={USERS["alice"]}', 'unshare', '-Urm', 'true')
    if as_user.returncode or not harness.has_virtual_root():
        return 'no virtual root here: it needs user namespaces and /dev/fuse'
    return None


def install(build, prefix):
    """Make the hosts' /usr/local, which all users can read whatever the umask of the build was."""
    workstations.install(build, ROOT, prefix)
    shutil.copy(build / 'tests/attend', prefix / 'bin')
    for path in prefix, *prefix.rglob('*'):
        if not path.is_symlink() and not path.stat().st_mode & 0o004:
            if path.is_file():  # it may be a hard link into the build directory
                os.replace(shutil.copy2(path, f'{path}.copy'), path)
            path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)


@functools.cache
def runtime_in_opt():
    """Return ['opt/NAME'] if this host's libstdc++ is in that directory, and otherwise []. The hosts see nothing else
    of /opt, but the programs of the build need that library."""
    return re.findall(r'libstdc\+\+\.so\.6 .* => /(opt/[^/]+)/', harness.run('/sbin/ldconfig', '-p').stdout)[:1]


def read(path):
    """Return a file of /proc, or '' if its process has exited."""
    try:
        with open(path, errors='replace') as file:
            return file.read()
    except OSError:
        return ''


def listing(path):
    try:
        return os.listdir(path)
    except OSError:
        return []


def state_of(path):
    """Return the letter that ps shows for the process or thread with this directory in /proc."""
    return read(f'{path}/stat').rpartition(') ')[2][:1] or 'X'


def start_holder(stack, *command, **more):
    holder = stack.enter_context(harness.start(*command, stdin=PIPE, stdout=PIPE, stderr=STDOUT, **more))
    said = holder.stdout.readline()
    assert said == 'ready\n', said + holder.communicate()[0]
    return holder


class Process:
    """A program in a session of its own, as a shell would start it. Its output goes to files of the test."""

    def __init__(self, host, user, words, log, directory, environment):
        uid, home = USERS[user], f'/home/{user}'
        self.words, self.paths = words, [host.site.scratch / f'{log}.{suffix}' for suffix in ('out', 'log')]
        environment = {**host.site.environment, 'HOME': home, 'USER': user, 'LOGNAME': user, **environment}
        with self.paths[0].open('w') as output, self.paths[1].open('w') as errors:
            self.parent = harness.start(
                'nsenter', '-t', host.init, '-m', '-u', '-i', '-n', '-p', 'setsid', 'setpriv', f'--reuid={uid}',
                f'--regid={uid}', f'--groups={TEAM if user != "peerexec" else uid}', 'prlimit', '--nofile=1024',
                'env', '--default-signal', '-C', directory or home, *words, env=environment, stdout=output,
                stderr=errors, umask=0o022)
        host.started.append(self.parent)

    code = property(lambda self: self.parent.poll())
    output = property(lambda self: self.paths[0].read_text(errors='replace'))
    errors = property(lambda self: self.paths[1].read_text(errors='replace'))

    def __repr__(self):
        return f'<{" ".join(map(str, self.words))}: exit code {self.code}>'

    def has_ended(self):
        return self.code is not None

    def signal(self, number, to_group=False):
        harness.signal_all([-pid if to_group else pid for pid in harness.children_of(self.parent.pid)], number)


class Host:
    """One host. `root` is where the test sees its files. Those that share a home share /srv, too, and the host `near`
    owns both."""

    def __init__(self, site, name, shares_home=False, has_fuse=True):
        self.site, self.name, self.network, self.shares_home = site, name, site.add_network(name), shares_home
        self.started = []  # the nsenter of each Process
        site.stack.callback(self.reap)
        script = BOOT.format(name=name, disks=':' if shares_home else OWN_DISKS, fuse_mode=666 if has_fuse else 600)
        holder = start_holder(site.stack, 'nsenter', '-t', site.server.pid, '-m', '-w', 'unshare', '-muipf',
                              '--mount-proc', 'bash', '-c', script, host=self.network)
        self.init, = harness.children_of(holder.pid)
        self.root = pathlib.Path(f'/proc/{self.init}/root')
        for disk in 'run', *DISKS:  # the test writes to them, and resizes them
            assert (self.root / disk).stat().st_dev != os.stat(f'/{disk}').st_dev, f'/{disk} was not mounted'
        self.daemon = None
        for user in USERS:
            self.put(user, f'home/{user}/.profile', '')

    def reap(self):
        for parent in self.started:
            parent.send_signal(signal.SIGCONT)  # nsenter stops itself when its child is stopped
        for parent in self.started:
            parent.wait(harness.TIMEOUT_S)

    def put(self, user, name, content, mode=0o644):
        """Write a file, and give it and its new directories to the user."""
        path = self.root / name
        new = [each for each in (path, *path.parents) if not each.exists()]
        write(path, content, mode)
        for each in new:
            os.chown(each, USERS[user], USERS[user])

    def start(self, user, *words, log='tool', directory=None, **environment):
        return Process(self, user, words, log, directory, environment)

    def run(self, user, *words, **more):
        process = self.start(user, *words, **more)
        process.parent.wait(harness.TIMEOUT_S)
        return process

    def processes(self):
        """Return the name of each live process but init, by its directory in the host's /proc."""
        paths = [f'{self.root}/proc/{pid}' for pid in os.listdir(self.root / 'proc') if pid.isdigit() and pid != '1']
        return {path: read(f'{path}/comm').strip() for path in paths if state_of(path) not in 'ZX'}

    def is_busy(self):
        return any(state_of(f'{path}/task/{thread}') == 'R'
                   for path in self.processes() for thread in listing(f'{path}/task'))

    def signal(self, name, number):
        """Send a signal to this host's processes of this name."""
        pids = [pid for pid in harness.descendants_of(self.init) if read(f'/proc/{pid}/comm') == f'{name}\n']
        harness.signal_all(pids, number)

    def own_disks(self):
        return DISKS[2:] if self.shares_home and self.name != 'near' else DISKS

    def set_room(self, n_bytes):
        """Resize the disks, so that each has this much free space. Growing a full disk is how a quota is raised."""
        script = 'room=$1; shift; for at; do echo >/$at/.used; until mount -n -o "remount,size=$((' \
                 '$(stat -f -c "(%b - %f) * %S" /$at) + room))" /$at; do :; done; done'  # a writer may come between
        harness.run('nsenter', '-t', self.init, '-m', '-p', 'sh', '-c', script, 'sh', n_bytes, *self.own_disks(),
                    check=True)

    def files(self):
        """Return the status of everything on the host's own disks, by path."""
        found = {}
        for disk in self.own_disks():
            for directory, directories, files in os.walk(self.root / disk):
                for name in {*directories, *files} - {'.used'}:
                    with contextlib.suppress(FileNotFoundError):
                        found[f'{directory[len(str(self.root)):]}/{name}'] = os.lstat(f'{directory}/{name}')
        return found


class Site:
    """The common parts of a test's hosts: a LAN, accounts, and the installation `prefix` in /usr/local.
    Closing the ExitStack `stack` removes the hosts."""

    def __init__(self, prefix, lan, scratch, stack):
        self.lan, self.scratch, self.stack, self.networks = lan, scratch, stack, {}
        self.environment = {**workstations.ENVIRONMENT, 'PYTHONDONTWRITEBYTECODE': '1'}
        system, accounts = scratch / 'system', {'root': 0, **USERS}.items()
        write(system / 'etc/passwd', ''.join(f'{name}:x:{uid}:{uid}::/home/{name}:/bin/sh\n' for name, uid in accounts))
        write(system / 'etc/group', ''.join(f'{name}:x:{uid}:\n' for name, uid in accounts) +
              f'team:x:{TEAM}:alice,bob\n')
        write(system / 'etc/shadow', '')
        for name in 'home', 'srv', 'opt', *runtime_in_opt():
            (system / name).mkdir()
        write(system / 'fstab', ''.join(f'/{name} ./{name} none bind,ro\n' for name in runtime_in_opt()) + FSTAB)
        (system / 'prefix').symlink_to(prefix)
        self.server = start_holder(stack, 'unshare', '-m', 'sh', '-ec', f'{OWN_DISKS}; echo ready; read -r _',
                                   cwd=system)

    def add_network(self, name):
        """Return the network namespace of a new host, whose name all hosts can then resolve."""
        self.networks[name] = self.lan.host()
        write(self.scratch / 'system/etc/hosts', '127.0.0.1 localhost\n' +
              ''.join(f'{network.address} {name}\n' for name, network in self.networks.items()))
        return self.networks[name]
