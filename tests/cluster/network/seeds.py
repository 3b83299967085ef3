"""One configuration for all hosts: lists of addresses that name the peer itself, or a thousand hosts that are down;
the port of a cluster file after a restart; a seed that stops answering; too few file descriptors.

    seeds.py BUILD_DIRECTORY      writes TAP; skipped where network namespaces are not permitted

Waits for events only."""

import json
import pathlib
import re
import resource
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, ip, run, start, wait_for  # noqa: E402
from relay import Namespace  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
UTS = BUILD / 'examples/uts.so', 'uts.tree', '-t 1 -a 3 -d 3 -b 4 -r 19 -g 4'
PORT = 7000
# Some do not respond, the others have no route or refuse.
DOWN = [f'10.{77 if n < 200 else 78}.{n // 250}.{n % 250 + 1}:{PORT}' for n in range(900)] + \
       [f'10.9.0.1:{8000 + n}' for n in range(200)]


class Site:
    """Three hosts, and a key."""

    def __init__(self, scratch, lan):
        self.scratch, self.key = scratch, scratch / 'key'
        self.hosts = [lan.host() for _ in range(3)]
        self.addresses = [f'{host.address}:{PORT}' for host in self.hosts]
        run(BUILD / 'tools/peerd', '--new-key', self.key)
        for host in self.hosts:  # by a router that drops everything: the kernel has one ARP table for all namespaces
            ip('neigh add 10.9.0.99 lladdr 02:00:00:00:00:99 dev eth0', host=host)
            ip('route add 10.77.0.0/16 via 10.9.0.99', host=host)

    def cluster(self, addresses):
        path = self.scratch / 'cluster.conf'
        lines = ''.join(f'    address = "tcp://{address}"  # {"a long comment " * 4}\n' for address in addresses)
        path.touch(0o600)
        path.write_text(f'{self.key.read_text()}\ncluster\n    format = 1\n{lines}')
        return '--cluster', path

    def peerd(self, name, number, *arguments, **more):
        return Peerd(BUILD, self.scratch, name, '--devices', 'none', *arguments, host=self.hosts[number], **more)

    def names(self, *options, **more):
        done = run(BUILD / 'tools/peer-top', '--once', '--json', *options, host=self.hosts[2], **more)
        return sorted(peer['name'] for peer in json.loads(done.stdout or '[]'))


def with_files(n):
    return {'preexec_fn': lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (n, n))}


def warnings(peer):
    return re.findall('^.* warning .*$', peer.log.read_text(), re.M)


def own_address(site):
    own = site.addresses[0]
    (site.scratch / 'hosts').write_text(f'{own}\n')
    (site.scratch / 'config').write_text(f'join = {own}\n')
    ways = [('--listen', own, '--join', own), ('--listen', f'*:{PORT}', '--join', f'127.0.0.1:{PORT}', '--join', own),
            ('--listen', f'eth0:{PORT}', '--hosts', site.scratch / 'hosts'),
            ('--listen', f'0.0.0.0:{PORT}', '--config', site.scratch / 'config'),
            ('--listen', f'*:{PORT}', '--announce', '10.78.0.1:7001', '--join', '10.78.0.1:7001'),
            ('--listen', f'*:{PORT}', *site.cluster([own]))]
    for number, options in enumerate(ways):
        with site.peerd(f'own{number}', 0, '--key', site.key, *options) as peer:
            good = peer.address and peer.end() == 0 and not warnings(peer)
            yield good, f'a peer finds only itself, and stays: {options[1]} {options[2]}', peer.log.read_text()
    with site.peerd('new', 0, '--new-cluster', '--cluster', site.scratch / 'new.conf', '--listen', f'*:{PORT}') as peer:
        yield peer.address == f'tcp://{own}' and own in (site.scratch / 'new.conf').read_text(), \
            'a new cluster begins at a wildcard address', peer.log.read_text()
    joins = [word for address in [*DOWN[200:], own] for word in ('--px-join', address)]
    with start(BUILD / 'examples/fold', '--px-serve', '--px-key', site.key, '--px-name', 'program', '--px-listen', own,
               '--px-join', own, host=site.hosts[0], stdout=subprocess.DEVNULL) as program:
        wait_for(lambda: site.names('--key', site.key, '--join', own) == ['program'] or program.poll() is not None)
        done = run(BUILD / 'examples/fold', '--px-key', site.key, '--px-want', 1, *joins, host=site.hosts[1])
        program.terminate()
        yield done.returncode == 0 and program.wait() == 0, 'so does a program, which is found in a list', done


def long_lists(site):
    cluster = site.cluster([*DOWN[:500], site.addresses[0], *DOWN[500:], site.addresses[1]])
    (site.scratch / 'hosts').write_text('\n'.join([*DOWN, *site.addresses]))
    with site.peerd('a', 0, *cluster, **with_files(256)) as a, site.peerd('b', 1, *cluster) as b:
        yield [a.address, b.address] == [f'tcp://{address}' for address in site.addresses[:2]], \
            'peers listen at their lines of a long file', a.log.read_text() + b.log.read_text()
        wait_for(lambda: site.names(*cluster, **with_files(128)) == ['a', 'b'])
        yield True, 'they find each other, and peer-top finds them'
        done = run(BUILD / 'tools/peer-run', *cluster, '--want', 2, *UTS, host=site.hosts[2], **with_files(256))
        yield done.returncode == 0 and 'alone' not in done.stderr, 'so does a job', done.stderr
        with site.peerd('c', 2, '--key', site.key, '--listen', f'*:{PORT}', '--hosts', site.scratch / 'hosts'):
            wait_for(lambda: site.names('--key', site.key, '--join', a.address) == ['a', 'b', 'c'])
            yield True, 'and a peer with --hosts'
        with site.peerd('d', 2, '--key', site.key, '--listen', '*:7001'):
            site.cluster([*DOWN, *site.addresses[:2], f'{site.hosts[2].address}:7001'])
            a.signal(signal.SIGHUP)
            wait_for(lambda: 'd' in site.names('--key', site.key, '--join', b.address))
            yield True, 'a line that is added is joined after a reload'
        yield 'descriptor' not in a.log.read_text(), 'descriptors have not run out', a.log.read_text()
    done = run(BUILD / 'tools/peerd', *site.cluster(DOWN * 4), host=site.hosts[0])
    yield done.returncode == 1 and 'has 4400 addresses, and the limit is 4096' in done.stderr, 'too many', done.stderr


def restarts(site):
    cluster, own = site.cluster(site.addresses[:1]), f'tcp://{site.addresses[0]}'
    for number in signal.SIGTERM, signal.SIGKILL, signal.SIGKILL:
        with site.peerd('again', 0, *cluster) as peer, Namespace(site.hosts[1].holder.pid).socket() as visitor:
            yield peer.address == own, 'a peer has the port of its line, whatever connections are left', peer.address
            visitor.setblocking(True)
            visitor.connect((site.hosts[0].address, PORT))
            site.names(*cluster)
            peer.signal(number)
            peer.process.wait()
    work = BUILD / 'tests/cluster/work.so'
    with site.peerd('old', 0, *cluster) as old:
        with site.peerd('second', 0, *cluster) as second:
            yield second.address != own and site.names(*cluster) == ['old', 'second'] and not warnings(second), \
                'a second peer of the host takes another port', second.log.read_text()
            yield second.says(f'already runs on this host, on port {PORT}'), 'and logs that there is a first one'
        with start(BUILD / 'tools/peer-run', *cluster, '--slots', 1, '--want', 1, work, 'lingers', '4 60000',
                   host=site.hosts[1], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as job:
            wait_for(lambda: any(peer['name'] == 'old' and peer['runs']
                                 for peer in harness.top(BUILD, own, '--key', site.key, host=site.hosts[2])))
            old.signal(signal.SIGTERM)
            old.says('is shutting down')
            with start(BUILD / 'tools/peerd', '--devices', 'none', *cluster, host=site.hosts[0],
                       stderr=subprocess.PIPE) as new:
                waits = new.stderr.readline()
                old.kill()
                began = next((line for line in new.stderr if ' at tcp://' in line), '')
                new.kill()
                job.kill()
                yield 'waiting for the previous peer' in waits and own in began, \
                    'a peer waits for the port of one that still finishes its work', waits + began


def shifted_clock(site):
    """A stopped seed causes no event, so only the other peer's timers can notice its silence."""
    cluster = site.cluster(site.addresses[:1])
    (clock := site.scratch / 'clock').write_text('7200')
    environment = dict(harness.ENVIRONMENT, LD_PRELOAD=str(BUILD / 'tests/cluster/wrong_clock.so'),
                       PX_TEST_CLOCK=str(clock), PX_TEST_MONOTONIC='1')
    with site.peerd('seed', 0, *cluster) as seed, \
            site.peerd('shifted', 1, *cluster, '--log-level', 'info', env=environment) as peer:
        yield peer.says('joined the cluster'), 'a peer with a shifted monotonic clock joins', peer.log.read_text()
        seed.signal(signal.SIGSTOP)
        yield peer.says('is unresponsive'), 'and notices that the seed has stopped', peer.log.read_text()
        seed.kill()
        with site.peerd('seed', 0, *cluster):
            yield peer.says('is back'), 'and finds it again after a restart', peer.log.read_text()


def six(site):
    for number in 0, 2:
        ip(f'addr add fd00::{number + 1}/64 dev eth0 nodad', host=site.hosts[number])
    cluster = site.cluster([f'[fd00::1]:{PORT}'])
    with site.peerd('six', 0, *cluster) as peer:
        yield site.names(*cluster) == ['six'], 'a host with IPv4 listens at its line of IPv6', peer.log.read_text()


def few_descriptors(site):
    """Each limit fails at another call, up to one that is enough to start."""
    unsaid = []
    for n in range(10, 64):
        with site.peerd(f'few{n}', 0, '--key', site.key, modules=(), **with_files(n)) as peer:
            if not peer.says(f'the limit of open files is {n}: raise it') or peer.process.poll() not in (None, 1):
                unsaid.append(peer.log.read_text())
            if peer.address:
                break
    yield peer.address and not unsaid, 'a peer that is short of descriptors names the limit', unsaid
    done = run(BUILD / 'tools/peer-top', '--once', '--join', site.addresses[0], **with_files(10))
    yield done.returncode == 1 and 'the limit of open files is 10' in done.stderr, 'so does a tool', done


def main():
    harness.enter_own_network()
    tap = harness.Tap()
    socket.setdefaulttimeout(harness.TIMEOUT_S)
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        site = Site(pathlib.Path(directory), lan)
        tap.run(*(part(site) for part in (own_address, long_lists, restarts, shifted_clock, six, few_descriptors)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
