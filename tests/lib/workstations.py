"""Hosts as the reader of the manual has them: peerexec is installed, and the user alice can log in by ssh.

Each host has its own network, mount, PID and UTS namespaces, with its own /home, /tmp and /run. The rest of the
file system is read-only. A user namespace makes the test's user appear as alice, without privileges. The kernel kills
all processes of a host when its init process exits, which happens when the test closes a pipe or is killed."""

import itertools
import json
import os
import pathlib
import re
import select
import shlex
import shutil
import signal
import subprocess
import time
from subprocess import PIPE

import harness

USER, UID = 'alice', 1000
PREFIX = pathlib.Path('/usr/local')
PYTHON, SSHD = '/usr/bin/python3', '/usr/sbin/sshd'
DELAY_SEED = os.environ.get('PX_DELAY_SEED', '')
ENVIRONMENT = {'HOME': f'/home/{USER}', 'USER': USER, 'LOGNAME': USER, 'SHELL': '/bin/bash', 'LANG': 'C.UTF-8',
               'PATH': f'{PREFIX}/bin:/usr/bin:/bin', harness.MARK: harness.ENVIRONMENT[harness.MARK],
               'PX_DELAY_SEED': DELAY_SEED, **harness.fixed()}
# The paths are relative, because the mounts may hide the scratch directory.
BOOT = f'''set -e
hostname "$1"
echo 0 >/proc/sys/net/ipv4/ip_unprivileged_port_start
for file in $(find etc -type f); do [ ! -e "/$file" ] || mount -cn --bind "$file" "/$file"; done
for directory in home tmp var/tmp run; do mount -cn --bind "$1/$directory" "/$directory"; done
mount -cn --bind prefix {PREFIX}
shift
for directory in /dev/shm /etc/peerexec /etc/slurm "$@"; do
    [ ! -d "$directory" ] || mount -n -t tmpfs none "$directory"
done
mount -n -o remount,bind,ro {PREFIX}
mount -n -o remount,bind,ro /
cd /home/{USER}/work
exec unshare --map-user={UID} --map-group={UID} bash -c 'echo ready; cat; exit'
'''
SSHD_CONFIGURATION = f'''HostKey /run/host_key
PidFile none
StrictModes no
UsePAM no
Subsystem sftp internal-sftp
SetEnv LANG=C.UTF-8 PX_DELAY_SEED={DELAY_SEED}'''
SLURM_PROGRAMS = '/usr/sbin/slurmctld', '/usr/sbin/slurmd', '/usr/sbin/munged', '/usr/bin/srun'
SLURM_CONFIGURATION = f'''ClusterName=manual
SlurmUser={USER}
SlurmdUser={USER}
AuthInfo=socket=/run/munge
StateSaveLocation=/run/slurm
SlurmdSpoolDir=/run/slurm
SlurmctldPidFile=/run/slurm/pid
SlurmdPidFile=/run/slurm/pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1
SlurmdParameters=config_overrides
ReturnToService=2
MessageTimeout=60
PartitionName=short Nodes=ALL Default=YES
'''
# A report of bash about its jobs. It appears in the output of whichever command runs at that time.
JOB_NOTICE = re.compile(r'(?m)^(bash: line \d+: +\d+ |\[\d+\][-+ ] +)(Done|Exit|Hangup|Killed|Terminated|Stopped).*\n')


def link_or_copy(source, target):
    try:
        os.link(source, target)
    except OSError:
        shutil.copy2(source, target)


def install(build, root, stage):
    """Put what `meson install` would install into `stage`, as far as it is built, and add the Python package.

    Unlike meson, this writes nothing to the build directory, so several tests can do it at the same time."""
    def introspect(name):
        return json.loads((build / f'meson-info/intro-{name}.json').read_text())

    options = {option['name']: option['value'] for option in introspect('buildoptions')}
    if options['libdir'] == 'lib64':  # meson's choice without dpkg-dev, where Debian's pkg-config does not search
        (stage / 'lib').mkdir(parents=True, exist_ok=True)
        (stage / 'lib64').symlink_to('lib')
    for source, installed in introspect('installed').items():
        if os.path.isabs(source) and os.path.exists(source) and installed.startswith(options['prefix']):
            target = stage / os.path.relpath(installed, options['prefix'])
            target.parent.mkdir(parents=True, exist_ok=True)
            if os.path.isdir(source):
                shutil.copytree(source, target, copy_function=link_or_copy, dirs_exist_ok=True)
            else:
                link_or_copy(source, target)
    libdir = options['libdir']
    for link in (build / 'src').glob('libpeerexec.so*'):
        if link.is_symlink():
            (stage / libdir / link.name).symlink_to(os.readlink(link))
    for directory in stage, stage / 'libexec':  # programs of a build directory have the run path $ORIGIN/../src
        (directory / 'src').symlink_to(PREFIX / libdir)
    description = stage / libdir / 'pkgconfig/peerexec.pc'
    text = re.sub(r'(?m)^prefix=.*', f'prefix={PREFIX}', description.read_text())
    description.unlink()  # it may be a hard link into the build directory
    description.write_text(re.sub(r'(?m)^(Libs: \S+) (?!-Wl,-rpath)', r'\1 -Wl,-rpath,${libdir} ', text))
    sites = harness.run(PYTHON, '-c', 'import site; print(*site.getsitepackages())').stdout.split()
    for site in [site for site in map(pathlib.Path, sites) if site.is_relative_to(PREFIX)][:1]:
        package = stage / site.relative_to(PREFIX) / 'peerexecutor'
        shutil.copytree(root / 'tools/python/peerexecutor', package, ignore=shutil.ignore_patterns('__pycache__'))
        harness.run(PYTHON, '-m', 'compileall', '-q', package)


def add_toolchain(stage):
    """`stage` hides this host's /usr/local, so give it the scripts and links there that start compilers and CMake."""
    for path in (PREFIX / 'bin' / name for name in ('cc', 'gcc', 'c++', 'g++', 'cmake')):
        if path.is_symlink() and not path.resolve().is_relative_to(PREFIX):
            (stage / 'bin' / path.name).symlink_to(path.resolve())
        elif path.is_file() and path.read_bytes().startswith(b'#!'):
            shutil.copy(path, stage / 'bin')


def write(path, text, mode=0o644):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


class Workstation:
    """One host with a persistent bash. `files` is where the test sees the host's /home, /tmp and /run."""

    def __init__(self, site, name, network, masked, home_of=None):
        self.site, self.name, self.address, self.files = site, name, network.address, site.scratch / name
        self.home = self.files / 'home' / USER
        for directory in self.files / 'tmp', self.files / 'var/tmp', self.files / 'run':
            directory.mkdir(parents=True)
        if home_of:
            self.home.parent.symlink_to(home_of.home.parent)
        else:
            (self.home / 'work').mkdir(parents=True)
        self.holder = harness.start('unshare', '-muipf', '--mount-proc', 'sh', '-c', BOOT, 'sh', name, *masked,
                                    host=network, cwd=site.scratch, stdin=PIPE, stdout=PIPE, stderr=subprocess.STDOUT)
        if (said := self.holder.stdout.readline()) != 'ready\n':
            raise PermissionError(said + self.holder.communicate()[0])
        init, = harness.children_of(self.holder.pid)
        self.enter = ['nsenter', '-t', str(init), '-U', '-m', '-u', '-i', '-n', '-p', '-w', '--preserve-credentials']
        self.daemons, self.status = [], 0
        self.shell = self.start('bash', '--norc', stdin=PIPE, stdout=PIPE, stderr=subprocess.DEVNULL)
        # With job control, a background command does not ignore SIGINT, as in a terminal.
        self.shell.stdin.write('set -m; _exit_with () { return "$1"; }\n')

    def start(self, *command, **more):
        self.daemons.append(harness.start(*command, host=self, env=self.site.environment, **more))
        return self.daemons[-1]

    def start_daemon(self, *command):
        """Return the path of the daemon's log."""
        log = self.files / f'{os.path.basename(command[0])}.log'
        with log.open('a') as file:
            self.start(*command, stdout=file, stderr=file)
        return log

    def run(self, *command):
        return harness.run(*command, host=self, env=self.site.environment)

    def type(self, command, timeout_s):
        """Run a command in the shell, and set `status`. Return the descriptor for Site.printed ().

        Each command has its own pipe, so a background process does not write into the output of later commands."""
        name = f'run/output{next(self.site.numbers)}'
        os.mkfifo(self.files / name)
        output = os.open(self.files / name, os.O_RDWR | os.O_NONBLOCK)
        self.site.outputs[output] = b''
        self.shell.stdin.write(f'_exit_with {self.status}; eval {shlex.quote(command)} </dev/null >/{name} 2>&1; '
                               'echo $?\n')
        self.shell.stdin.flush()
        deadline = time.monotonic() + timeout_s
        while not self.site.receive(deadline, self.shell.stdout):
            if time.monotonic() > deadline:
                raise TimeoutError(f'it still runs after {timeout_s} s, and has printed:\n{self.site.printed(output)}')
        if not (status := self.shell.stdout.readline()):
            raise EOFError(f'the shell has exited, and has printed:\n{self.site.printed(output)}')
        self.status = int(status)
        return output

    def close(self):
        self.holder.stdin.close()
        for process in self.daemons:  # nsenter stops itself when its child is stopped, and would never reap it
            process.send_signal(signal.SIGCONT)
        for process in self.holder, *self.daemons:
            process.wait(harness.TIMEOUT_S)


class Site:
    """The hosts of one page, by name. `scratch`/prefix must contain the installation.

    Raises PermissionError where the namespaces cannot be made."""

    def __init__(self, lan, scratch, names, with_opencl=(), share_home=False, fixed=()):
        self.scratch, self.environment = scratch, {**ENVIRONMENT, **harness.fixed(*fixed)}
        self.hosts, self.outputs, self.numbers = {}, {}, itertools.count()
        networks = {name: lan.host() for name in names}
        write(scratch / 'etc/hosts', '127.0.0.1 localhost\n' +
              ''.join(f'{network.address} {name}\n' for name, network in networks.items()))
        write(scratch / 'etc/passwd', f'root:x:0:0::/root:/bin/sh\n{USER}:x:{UID}:{UID}::/home/{USER}:/bin/bash\n'
                                      'nobody:x:65534:65534::/nonexistent:/bin/false\n')
        write(scratch / 'etc/group', f'root:x:0:\n{USER}:x:{UID}:\nnogroup:x:65534:\n')
        write(scratch / 'etc/shadow', '')
        write(scratch / 'etc/ssh/ssh_config', 'BatchMode yes\n')
        for name, network in networks.items():
            self.hosts[name] = Workstation(self, name, network, [] if name in with_opencl else ['/etc/OpenCL/vendors'],
                                           self.hosts.get(names[0]) if share_home else None)

    def start_sshd(self):
        """Let the user log in from each host to each host."""
        key = self.scratch / 'key'
        harness.run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-C', USER, '-f', key)
        public, logs = key.with_suffix('.pub').read_text(), []
        for host in self.hosts.values():
            for path in host.home / '.ssh/id_ed25519', host.files / 'run/host_key':
                write(path, key.read_text(), 0o600)
            write(host.home / '.ssh/authorized_keys', public)
            write(host.home / '.ssh/known_hosts', f'* {public}')
            write(host.files / 'run/sshd_config',
                  f'{SSHD_CONFIGURATION} {harness.FIXED}={self.environment[harness.FIXED]}\n')
            logs.append(host.start_daemon(SSHD, '-D', '-e', '-f', '/run/sshd_config'))
        wait_for_daemons(lambda: all('listening' in log.read_text() for log in logs), logs)

    def start_slurm(self):
        """The first host is the login node, and the others are compute nodes."""
        login, *nodes = self.hosts.values()
        key, logs = os.urandom(64).hex(), []
        for host in self.hosts.values():
            write(host.files / 'run/munge.key', key, 0o600)
            write(host.files / 'run/slurm/cgroup.conf', 'CgroupPlugin=cgroup/v1\n')
            write(host.files / 'run/slurm/slurm.conf', f'SlurmctldHost={login.name}\n' +
                  ''.join(f'NodeName={node.name} CPUs=2\n' for node in nodes) + SLURM_CONFIGURATION)
            host.run('cp', '/run/slurm/cgroup.conf', '/run/slurm/slurm.conf', '/etc/slurm')
            logs.append(host.start_daemon('/usr/sbin/munged', '--foreground', '--force', '--socket=/run/munge',
                                          '--key-file=/run/munge.key', '--pid-file=/run/munge.pid',
                                          '--seed-file=/run/munge.seed'))
            wait_for_daemons((host.files / 'run/munge').exists, logs)
            logs.append(host.start_daemon('/usr/sbin/slurmctld' if host is login else '/usr/sbin/slurmd', '-D'))
        wait_for_daemons(lambda: login.run('sinfo', '-h', '--format=%D %t').stdout == f'{len(nodes)} idle\n', logs)

    def receive(self, deadline, other=None):
        """Wait for output of any command, until the deadline at most. Return whether the file `other` is readable."""
        ready = select.select([*self.outputs, *filter(None, [other])], [], [], max(0, deadline - time.monotonic()))[0]
        for output in set(ready) & set(self.outputs):
            self.outputs[output] += os.read(output, 1 << 20)
        return other in ready

    def printed(self, output):
        """Return what a command has printed so far."""
        self.receive(0)
        text = JOB_NOTICE.sub('', self.outputs[output].decode(errors='replace'))
        return re.sub(r'(?m)^bash: line \d+: ', 'bash: ', text)  # as an interactive shell prints its errors

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for host in self.hosts.values():
            host.close()
        for output in self.outputs:
            os.close(output)


def wait_for_daemons(condition, logs):
    try:
        harness.wait_for(condition)
    except TimeoutError:
        raise TimeoutError('the daemons are not ready:\n' + ''.join(log.read_text() for log in logs)) from None
