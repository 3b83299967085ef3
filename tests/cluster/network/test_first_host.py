"""No host is special: the cluster file names only the first host, and that host is off."""

import json
import os
import signal

import cluster_fixture
import namespaces
import pytest

FILE = '/srv/lab/cluster.conf'
STATE = '/home/bob/state'
OWN_STATE = 'home/alice/.local/state/peerexec'
PROGRAM = '''#include <peerexec/peer.h>
int main (void)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    px_peer *peer;
    options.cluster = "";
    options.guest = 1;
    return px_peer_open (&options, &peer, NULL) || px_peer_wait (peer, 2, PX_FOREVER);
}
'''
PYTHON = '''import peerexecutor, socket
with peerexecutor.PeerExecutor('--need', 'name=far3') as executor:
    print(executor.submit(socket.gethostname).result())
'''


class Lab:
    """The hosts far1, far2, ... with services that run as bob. As in the guide, a group can read the cluster file,
    no daemon can write beside it, and alice cannot read the state of a daemon."""

    def __init__(self, cluster):
        self.cluster, self.hosts = cluster, cluster.workers

    def add(self, count):
        for _ in range(count):
            host = cluster_fixture.Worker(self.cluster, f'far{len(self.hosts) + 1}')
            self.hosts.append(host)
            self.write_file(host, self.cluster.key)
            host.put('bob', f'{STATE[1:]}/.keep', '')
            (host.root / STATE[1:]).chmod(0o700)
        return self.hosts

    def write_file(self, host, keys, path=FILE, name='lab', first=None):
        namespaces.write(host.root / path[1:], f'{keys}cluster\n    format = 1\n    name = "{name}"\n'
                         f'    address = "{first or self.hosts[0].address}"\n', 0o640)
        os.chown(host.root / path[1:], 0, namespaces.TEAM)

    def new_key(self):
        self.cluster.near.run('alice', 'peerd', '--new-key', '/run/new')
        key = (path := self.cluster.near.root / 'run/new').read_text()
        path.unlink()
        return key

    def start(self, host, *options, name=None, user='bob', file=FILE):
        """Start a daemon, and return it when it is ready. Its attribute `address` is where it listens."""
        name = name or host.name
        (ready := host.root / f'run/{name}').unlink(missing_ok=True)
        options = '--ready-file', f'/run/{name}', *(('--cluster', file) if file else ()), *options
        daemon = self.cluster.start('peerd', '--name', name, '--slots', 1, *options, on=host, user=user,
                                    **({'STATE_DIRECTORY': STATE} if user == 'bob' else {}))
        self.cluster.wait_for(lambda: ready.exists() or daemon.has_ended())
        assert not daemon.has_ended(), daemon.errors
        daemon.address = ready.read_text().strip()
        return daemon

    def run(self, host, *words, file=FILE):
        return self.cluster.run(*words, on=host, PEEREXEC_CLUSTER=file)

    def seen(self, host, *options, **more):
        done = self.run(host, 'peer-top', '--once', '--json', *options, **more)
        return {peer['name'] for peer in json.loads(done.output)} if done.code == 0 else set()

    def wait_for_all(self, hosts):
        self.cluster.wait_for(lambda: self.seen(hosts[-1]) == {host.name for host in hosts})

    def lists(self, host, directory=STATE[1:]):
        return sorted((host.root / directory).glob('peers-*.conf'))

    def wait_until_saved(self, host, daemons, directory=STATE[1:]):
        self.cluster.wait_for(lambda: {daemon.address for daemon in daemons} <=
                              {line for path in self.lists(host, directory) for line in path.read_text().split()})

    def boot(self, count, *options, **more):
        """Start a cluster, and return its daemons when each of them has saved all others."""
        first, *others = self.add(count)
        daemons = [self.start(first, **more), *(self.start(host, *options, **more) for host in others)]
        for host, daemon in zip(self.hosts[1:], daemons[1:]):
            self.wait_until_saved(host, set(daemons) - {daemon}, OWN_STATE if more.get('user') else STATE[1:])
        return daemons

    def switch_off(self, host):
        host.kill()
        host.partition()

    def assert_job_uses(self, host, others):
        for other in others:
            done = self.run(host, 'peer-run', '--need', f'name={other.name}', '--', 'sh', '-c', 'hostname', ':::', 1)
            assert (done.code, done.output, done.errors) == (0, f'{other.name}\n', '')


@pytest.fixture
def lab(cluster):
    return Lab(cluster)


# ---- the daemon of the own host ----

def test_tools_and_programs_ask_the_daemon_of_their_host(lab):
    lab.boot(3)
    first, second, third = lab.hosts
    lab.switch_off(first)
    lab.cluster.wait_for(lambda: lab.seen(second) == {'far2', 'far3'})
    lab.assert_job_uses(second, [third])
    assert lab.run(second, 'peer-jobs').code == 0
    second.put('alice', 'home/alice/program.c', PROGRAM)
    assert lab.run(second, 'sh', '-c', 'cc program.c $(pkg-config --cflags --libs peerexec) && ./a.out').code == 0
    assert lab.run(second, 'python3', '-c', PYTHON).output == 'far3\n'


@pytest.mark.parametrize('options', [
    ('--listen', 'tcp://*:7123'), ('--listen', 'tcp://far2:*'), ('--tcp-only',), ('--transport', 'zeromq'),
    ('--listen', 'tcp://*:7123', '--announce', 'tcp://10.9.0.99:7124'), ('--key', FILE, '--join', 'far1:7000')],
    ids=' '.join)
def test_the_daemon_is_found_however_it_listens(lab, options):
    _, second = lab.add(2)
    lab.start(second, *options, file=None if '--key' in options else FILE)
    assert lab.seen(second) == {'far2'}


def test_the_daemon_is_found_after_its_host_has_moved(lab):
    _, second = lab.add(2)
    lab.start(second)
    second.network.move('10.9.0.99')
    assert lab.seen(second) == {'far2'}


def test_other_clusters_and_explicit_addresses_leave_the_daemon_alone(lab):
    first, second = lab.add(2)
    lab.write_file(second, lab.new_key(), '/srv/lab/key.conf', first='far1:7001')
    lab.write_file(second, lab.cluster.key, '/srv/lab/name.conf', name='other', first='far1:7002')
    daemons = {name: lab.start(second, name=name, file=f'/srv/lab/{name}.conf') for name in ('cluster', 'key', 'name')}
    for name in daemons:
        assert lab.seen(second, file=f'/srv/lab/{name}.conf') == {name}
    assert lab.seen(second, '--join', daemons['name'].address) == {'name'}
    assert lab.seen(second, '--join', first.address, '--cluster', FILE) == set()


def test_a_killed_daemon_leaves_no_address_behind(lab):
    first, second = lab.add(2)
    lab.start(second)
    second.kill()
    done = lab.run(second, 'peer-top', '--once')
    assert done.code == 1 and first.address in done.errors and second.network.address not in done.errors


# ---- restarts ----

@pytest.mark.parametrize('order', [(1, 2, 3), (3, 2, 1)], ids=str)
def test_restarted_daemons_meet_without_the_first_host(lab, order):
    daemons = lab.boot(4)
    lab.switch_off(lab.hosts[0])
    for daemon in daemons[1:]:  # the last one has no peer left
        daemon.signal(signal.SIGTERM)
        lab.cluster.finish(daemon)
    again = [lab.start(lab.hosts[number]) for number in order]
    assert {daemon.address for daemon in again} == {daemon.address for daemon in daemons[1:]}
    lab.wait_for_all(lab.hosts[1:])
    lab.assert_job_uses(lab.hosts[1], lab.hosts[2:])
    assert all('continues alone' not in daemon.errors for daemon in again[1:])


@pytest.mark.parametrize('count, options, more', [
    (16, (), {}), (3, (), {'user': 'alice'}), (3, ('--listen', 'tcp://eth0:*'), {}), (3, ('--join', 'far1:7000'), {})],
    ids=['16 hosts', 'ordinary user', 'listen', 'join'])
def test_daemons_meet_after_a_power_cut(lab, count, options, more):
    lab.boot(count, *options, **more)
    for host in lab.hosts:
        lab.switch_off(host)
    for host in lab.hosts[1:]:
        if host is not lab.hosts[1]:  # whose network comes late
            host.heal()
        lab.start(host, *options, **more)
    lab.hosts[1].heal()
    lab.wait_for_all(lab.hosts[1:])


def test_last_peers_and_the_local_daemon_survive_a_new_key(lab):
    daemons = lab.boot(3)
    first, second, third = lab.hosts
    lab.switch_off(first)
    key = lab.new_key()
    for number, keys in enumerate((key + lab.cluster.key, key), 1):
        for host, daemon in zip(lab.hosts[1:], daemons[1:]):
            lab.write_file(host, keys)
            daemon.signal(signal.SIGHUP)
            lab.cluster.wait_for(lambda: daemon.errors.count('has reloaded') == number)
        lab.wait_for_all([second, third])
    for host in second, third:
        host.kill()
    for host in second, third:
        lab.start(host)
    lab.wait_for_all([second, third])


def test_a_daemon_that_joins_elsewhere_ignores_its_last_peers(lab):
    lab.boot(3)
    third = lab.hosts[2]
    third.kill()
    daemon = lab.start(third, '--listen', 'tcp://*:7123', '--join', 'far1:7001')
    assert 'continues alone' in daemon.errors and lab.seen(third, '--join', daemon.address) == {'far3'}


@pytest.mark.parametrize('text', ['\0\xff', 'tcp://10.9.0.', 'nonsense\nname.invalid:1\n' + 'x' * 999,
                                  ''.join(f'tcp://10.9.0.{number}:7\n' for number in range(50, 150))],
                         ids=['binary', 'cut', 'no addresses', 'stale'])
def test_a_damaged_list_is_replaced(lab, text):
    daemons = lab.boot(2)
    second = lab.hosts[1]
    second.kill()
    lab.lists(second)[0].write_text(text)
    daemon = lab.start(second)
    lab.wait_until_saved(second, daemons[:1])
    assert 'warning' not in daemon.errors


@pytest.mark.parametrize('fault', ['read-only', 'full'])
def test_a_daemon_that_cannot_save_its_peers_is_found_by_them(lab, fault):
    first, second, third = lab.add(3)
    if fault == 'full':
        third.fill_disks()
    else:
        (third.root / STATE[1:]).chmod(0o500)
    daemons = [lab.start(host) for host in lab.hosts]
    lab.wait_until_saved(second, daemons[2:])
    lab.cluster.wait_for(lambda: f'cannot write {STATE}/peers-' in daemons[2].errors)
    for host in lab.hosts:
        host.kill()
    for host in second, third:
        lab.start(host)
    lab.wait_for_all([second, third])
    assert daemons[2].errors.count('cannot write') == 1 and not lab.lists(third)


def test_a_daemon_whose_usual_port_is_taken_listens_on_another(lab):
    daemons = lab.boot(2)
    second = lab.hosts[1]
    second.kill()
    lab.start(second, '--listen', daemons[1].address, name='other')
    assert lab.start(second).address != daemons[1].address


def test_temporary_daemons_leave_no_list(cluster):
    assert cluster.run('peer-run', '--local', 2, '--transport', 'zeromq', '--', 'true', ':::', 1).code == 0
    assert not (cluster.near.root / OWN_STATE).exists()
