"""The hosts of a case, and their daemons."""

import json
import pathlib
import re
import shutil
import signal

import failures
import harness
import namespaces
import workstations
from namespaces import CLUSTER_FILE, Host
from namespaces import listing, read  # noqa: F401 (for the checks and the long runs)

PROGRAMS = pathlib.Path(__file__).resolve().parent / 'programs'


def install(build, prefix):
    """Make the hosts' /usr/local."""
    namespaces.install(build, prefix)
    shutil.copy(PROGRAMS / 'as.sh', prefix / 'bin/as')


class Site(namespaces.Site):
    """alice submits on near, and bob on desk. far1 and far2 work for them, and far1 is the one that differs."""

    def __init__(self, case, prefix, lan, scratch, stack):
        super().__init__(prefix, lan, scratch, stack)
        self.case = case
        if case.has('delays'):
            self.environment['PX_DELAY_SEED'] = str(case.seed + 1)
        self.near = Host(self, 'near', shares_home=True)
        self.workers = [Host(self, 'far1', case.has('shared-home'), not case.has('no-fuse')),
                        Host(self, 'far2', case.has('shared-home'))]
        self.desk = Host(self, 'desk') if case.has('second-user') else None
        self.hosts = [self.near, *self.workers, *filter(None, [self.desk])]
        for host in self.workers if case.has('other-packages') else ():
            harness.run('nsenter', '-t', host.init, '-m', 'mount', '-n', '-t', 'tmpfs', 'none', '/var/lib/dpkg',
                        check=True)
        (self.start_sshd if case.has('ssh') else self.start_peerd)()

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
            has_zeromq = host.name == 'far1' and self.case.has('zeromq-worker')
            host.daemon = host.start(user, 'peerd', '--name', host.name, '--slots', self.case.slots[host.name], '--key',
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
