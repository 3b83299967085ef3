"""The hosts of a case: namespaces with their own network, processes and small disks, and real accounts.

Unlike in lib/workstations.py, users have different ids and groups, so the test needs root. No process of peerexec has
privileges. The kernel kills all processes of a host when the test closes a pipe or dies."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
from subprocess import PIPE, STDOUT

import failures
import harness
import workstations
from workstations import write

from .cases import RELEASES

ROOT = pathlib.Path(__file__).resolve().parents[3]
PROGRAMS = pathlib.Path(__file__).resolve().parent / 'programs'
RELEASED = ROOT / 'build-check/released'
USERS, TEAM = {'alice': 51000, 'bob': 51001, 'peerexec': 51002}, 52000
DISKS = 'home', 'srv', 'tmp', 'var/tmp', 'dev/shm'
CLUSTER_FILE = '.config/peerexec/cluster.conf'
# Paths are relative, because the mounts may hide the scratch directory. All hosts start from the mount namespace of
# `server`, and those that do not share its disks mount their own over them.
FSTAB = '''./etc/hosts /etc/hosts none bind
./etc/passwd /etc/passwd none bind
./etc/group /etc/group none bind
./etc/shadow /etc/shadow none bind
./prefix /usr/local none bind,ro
./release /opt none bind,ro
./home /home none bind
./srv /srv none bind
matrix /run tmpfs mode=1777
matrix /tmp tmpfs size=1g
matrix /var/tmp tmpfs size=1g
matrix /dev/shm tmpfs size=1g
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


def install(build, prefix):
    """Make the hosts' /usr/local."""
    workstations.install(build, ROOT, prefix)
    shutil.copy(build / 'tests/worlds/attend', prefix / 'bin')
    shutil.copy(PROGRAMS / 'as.sh', prefix / 'bin/as')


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
        host.site.started.append(self.parent)

    code = property(lambda self: self.parent.poll())
    output = property(lambda self: self.paths[0].read_text(errors='replace'))
    errors = property(lambda self: self.paths[1].read_text(errors='replace'))

    def has_ended(self):
        return self.code is not None

    def signal(self, number, to_group=False):
        harness.signal_all([-pid if to_group else pid for pid in harness.children_of(self.parent.pid)], number)


class Host:
    def __init__(self, site, name, shares_home=False, has_fuse=True):
        self.site, self.name, self.network, self.shares_home = site, name, site.networks[name], shares_home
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
    """alice submits on near, and bob on desk. far1 and far2 work for them, and far1 is the one that differs."""

    def __init__(self, case, prefix, lan, scratch, stack):
        self.case, self.scratch, self.stack, self.started = case, scratch, stack, []
        names = ['near', 'far1', 'far2'] + ['desk'] * bool(case.has('second-user'))
        self.networks = {name: lan.host() for name in names}
        self.environment = {**workstations.ENVIRONMENT, 'PYTHONDONTWRITEBYTECODE': '1',
                            **({'PX_DELAY_SEED': str(case.seed + 1)} if case.has('delays') else {})}
        self.write_system(prefix)
        stack.callback(lambda: [process.wait(harness.TIMEOUT_S) for process in self.started])
        self.server = start_holder(stack, 'unshare', '-m', 'sh', '-ec', f'{OWN_DISKS}; echo ready; read -r _',
                                   cwd=scratch / 'system')
        self.near = Host(self, 'near', shares_home=True)
        self.workers = [Host(self, 'far1', case.has('shared-home'), not case.has('no-fuse')),
                        Host(self, 'far2', case.has('shared-home'))]
        self.desk = Host(self, 'desk') if case.has('second-user') else None
        self.hosts = [self.near, *self.workers, *filter(None, [self.desk])]
        (self.start_sshd if case.has('ssh') else self.start_peerd)()

    def write_system(self, prefix):
        system, release = self.scratch / 'system', self.case.has(*RELEASES)
        write(system / 'fstab', FSTAB)
        write(system / 'etc/hosts', '127.0.0.1 localhost\n' +
              ''.join(f'{network.address} {name}\n' for name, network in self.networks.items()))
        accounts = {'root': 0, **USERS}.items()
        write(system / 'etc/passwd', ''.join(f'{name}:x:{uid}:{uid}::/home/{name}:/bin/sh\n' for name, uid in accounts))
        write(system / 'etc/group', ''.join(f'{name}:x:{uid}:\n' for name, uid in accounts) +
              f'team:x:{TEAM}:alice,bob\n')
        write(system / 'etc/shadow', '')
        for name in 'home', 'srv', 'empty':
            (system / name).mkdir()
        (system / 'prefix').symlink_to(prefix)
        (system / 'release').symlink_to(RELEASED / release / 'build' if release else 'empty')

    def start_peerd(self):
        """The daemons have an account of their own. With a shared home, alice has started them herself."""
        self.near.run('alice', 'peerd', '--new-key', '/run/key')
        key, user = (self.near.root / 'run/key').read_text(), 'alice' if self.case.has('shared-home') else 'peerexec'
        addresses = [f'tcp://{host.network.address}:7000' for host in self.workers]
        cluster = key + 'cluster\n    format = 1\n' + ''.join(f'    address = "{each}"\n' for each in addresses)
        self.near.put('alice', f'home/alice/{CLUSTER_FILE}', cluster, 0o600)
        if self.desk:
            self.desk.put('bob', f'home/bob/{CLUSTER_FILE}', cluster, 0o600)
        quota = ['--keep-outcomes-mib', 1] if self.case.has('small-quota') else []
        for host, address, other in zip(self.workers, addresses, reversed(addresses)):
            host.put(user, 'run/key', key, 0o600)
            program = '/opt/tools/peerd' if host.name == 'far1' and self.case.has(*RELEASES) else 'peerd'
            has_zeromq = host.name == 'far1' and self.case.has('zeromq-worker') and program == 'peerd'
            host.daemon = host.start(user, program, '--name', host.name, '--slots', self.case.slots[host.name], '--key',
                                     '/run/key', '--listen', address, '--join', other, '--ready-file', '/run/ready',
                                     *quota, *['--transport', 'zeromq'] * bool(has_zeromq), log=host.name)
        self.wait_for_daemons(lambda host: (host.root / 'run/ready').exists())

    def start_sshd(self):
        self.near.put('alice', 'home/alice/.ssh/config', 'BatchMode yes\nKexAlgorithms curve25519-sha256\n')
        self.near.run('alice', 'ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', '.ssh/id_ed25519')
        key, public = ((self.near.root / f'home/alice/.ssh/id_ed25519{end}').read_text() for end in ('', '.pub'))
        self.near.put('alice', 'home/alice/.ssh/known_hosts', f'* {public}')
        variables = ' '.join(f'{name}={value}' for name, value in self.environment.items() if re.match('PX|LANG', name))
        for host in self.workers:
            host.put('alice', 'run/host_key', key, 0o600)
            host.put('alice', 'run/sshd_config', f'SetEnv {variables}\n{workstations.SSHD_CONFIGURATION}')
            host.put('alice', 'home/alice/.ssh/authorized_keys', public)
            harness.run('sh', '-c', 'echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start', host=host.network)
            host.daemon = host.start('alice', workstations.SSHD, '-D', '-e', '-f', '/run/sshd_config', log=host.name)
        self.wait_for_daemons(lambda host: 'listening' in host.daemon.errors)

    def wait_for_daemons(self, is_ready):
        harness.wait_for(lambda: all(is_ready(host) or host.daemon.has_ended() for host in self.workers))
        for host in self.workers:
            failures.LOGS.watch(host.daemon.paths[1], host.daemon.parent)
            assert not host.daemon.has_ended(), host.daemon.errors

    def statuses(self):
        """Return what peer-top knows of each peerd, by name."""
        top = self.near.run('alice', 'peer-top', '--once', '--json')
        assert top.code == 0, top.errors
        return {peer['name']: peer for peer in json.loads(top.output)}

    def stop_daemons(self):
        for host in self.workers:
            host.daemon.signal(signal.SIGTERM)
