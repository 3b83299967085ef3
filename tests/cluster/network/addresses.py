"""Peers on networks that people have: two of them, containers with published ports, IPv6 only, names with several
addresses, hosts that answer strangely.

    addresses.py BUILD_DIRECTORY      writes TAP; skipped where network namespaces are not permitted

Waits for events only."""

import contextlib
import pathlib
import socket
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ADDRESSES_MAX, Lan, Peerd, ip, look, run, wait_for  # noqa: E402
from relay import Namespace  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
JOB = BUILD / 'examples/uts.so', 'uts.tree', '-t 1 -a 3 -d 9 -b 4 -r 19 -g 4'
PORT = 7000

# A host that answers every packet of IP with "protocol unreachable", and so has no address of its own.
WALL = """
import socket, struct, sys
s = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.ntohs(3))
s.bind(("eth0", 0))
mac = s.getsockname()[4]
def total(data):
    n = sum(struct.unpack(f"!{len(data) // 2}H", data))
    while n >> 16:
        n = (n & 0xffff) + (n >> 16)
    return ~n & 0xffff
print("here", flush=True)
while True:
    frame = s.recv(2048)
    kind, packet = frame[12:14], frame[14:]
    if kind == b"\\x08\\x06" and packet[24:28] == socket.inet_aton(sys.argv[1]) and packet[6:8] == b"\\0\\1":
        s.send(frame[6:12] + mac + kind + packet[:6] + b"\\0\\2" + mac + packet[24:28] + packet[8:18])
    elif kind == b"\\x08\\x00" and frame[:6] == mac and packet[9] == 6:
        icmp = b"\\3\\2\\0\\0\\0\\0\\0\\0" + packet[:28]
        icmp = icmp[:2] + struct.pack("!H", total(icmp)) + icmp[4:]
        head = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(icmp), 0, 0, 64, 1, 0) + packet[16:20] + packet[12:16]
        head = head[:10] + struct.pack("!H", total(head)) + head[12:]
        s.send(frame[6:12] + mac + kind + head + icmp)
"""


def copy(source, target):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            target.sendall(data)
    for end in source, target:
        with contextlib.suppress(OSError):
            end.shutdown(socket.SHUT_RDWR)


class Forward:
    """A port of one host that leads to one of another, from whose own address connections then come."""

    def __init__(self, host, near, to_host, far):
        self.to, self.far = Namespace(to_host.holder.pid), far
        self.listener = Namespace(host.holder.pid if host else None).socket()
        self.listener.setblocking(True)
        self.listener.bind(near)
        self.listener.listen(16)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        with contextlib.suppress(OSError):
            while True:
                near, far = self.listener.accept()[0], self.to.socket()
                far.setblocking(True)
                far.connect(self.far)
                for ends in (near, far), (far, near):
                    threading.Thread(target=copy, args=ends, daemon=True).start()


def peer(scratch, name, host, address='*', *arguments, **more):
    return Peerd(BUILD, scratch, name, '--devices', 'none', '--listen', f'tcp://{address}:{PORT}', *arguments,
                 host=host, **more)


def heard_ms_ago(one, name):
    """When a peer has heard another, as it says itself."""
    status = wait_for(lambda: look(BUILD, one.address, one.host))
    others = {other['name']: other['heard_ms_ago'] for other in status['peers']}
    return others.get(name, sys.maxsize)


def job_by(address, host, *workers):
    """Run a job from this host for each worker, which only that one fits. It must have taken part, as it says."""
    def n_run(worker):
        own = f'127.0.0.1:{PORT}' if worker.host.six is None else f'[::1]:{PORT}'
        return wait_for(lambda: look(BUILD, own, worker.host))['stats']['subtasks_run']
    for worker in workers:
        before = n_run(worker)
        done = run(BUILD / 'tools/peer-run', '--quiet', '--slots', 1, '--join', address, '--need',
                   f'name={worker.name}', *JOB, host=host)
        if done.returncode or n_run(worker) <= before:
            return False, done
    return True, ''


def two_networks(scratch, lan):
    both, user = lan.host(first_interface=True), lan.host()
    with peer(scratch, 'both', both) as worker:
        good, why = job_by(f'{both.address}:{PORT}', user, worker)
        yield good, 'a peer that listens everywhere is used at its second address', why
        with peer(scratch, 'near', user, user.address, '--join', f'{both.address}:{PORT}'), \
                peer(scratch, 'joins', lan.host(first_interface=True), '*', '--join', f'{user.address}:{PORT}') as late:
            yield late.address == f'tcp://{late.host.address}:{PORT}', \
                'one that joins takes the address from which it does', late.address


def container(scratch, lan):
    """A peer in a container: port 7000 of its host leads to it, and it reaches only that host."""
    outside, inside, user = lan.host(), lan.host(), lan.host()
    ip('link set', inside.port, 'nomaster')
    inside.move('172.17.0.2')
    Forward(outside, (outside.address, PORT), inside, (inside.address, PORT))
    with peer(scratch, 'boxed', inside) as boxed:
        good, why = job_by(f'{outside.address}:{PORT}', user, boxed)
        yield good, 'a peer behind a published port is used', why
        with peer(scratch, 'plain', user, '*', '--join', f'{outside.address}:{PORT}') as plain:
            wait_for(lambda: 'cannot reach this peer at tcp://172.17.0.2:7000' in boxed.log.read_text())
            yield boxed.log.read_text().count('cannot reach this peer') == 1, 'and says so once'
            third = lan.host()
            good, why = job_by(f'{user.address}:{PORT}', third, boxed, plain)
            yield good, 'a third host that has joined another peer uses it as well', why
    announced = f'tcp://{outside.address}:{PORT}'
    with peer(scratch, 'says', inside, '*', '--announce', announced) as boxed:
        yield boxed.address == announced, 'with --announce it is known by the published port', boxed.address
        good, why = job_by(boxed.address, user, boxed)
        yield good and 'cannot reach' not in boxed.log.read_text(), 'and used there', why


def behind_a_tunnel(scratch, lan):
    """As with `ssh -L 7000:localhost:7000`: of two peers one is reached, by an address of the user's own host."""
    first, second, user = lan.host(), lan.host(), lan.host()
    ip('link set', user.port, 'nomaster')
    Forward(user, ('127.0.0.1', PORT), first, (first.address, PORT))
    with peer(scratch, 't1', first) as reached, \
            peer(scratch, 't2', second, '*', '--join', f'{first.address}:{PORT}'):
        good, why = job_by(f'127.0.0.1:{PORT}', user, reached)
        yield good, 'a job on the near end of a tunnel is helped', why


def six_only(scratch, lan):
    hosts = [lan.host() for _ in range(2)]
    for number, host in enumerate(hosts, 1):
        ip('addr flush dev eth0', host=host)
        ip(f'addr add fd00::{number}/64 dev eth0 nodad', host=host)
        host.six = f'[fd00::{number}]'
    with peer(scratch, 'six', hosts[0]) as worker:
        yield worker.address == f'tcp://[fd00::1]:{PORT}', 'without IPv4, * is all of IPv6', worker.address
        good, why = job_by(f'[fd00::1]:{PORT}', hosts[1], worker)
        yield good, 'and others use it', why


def moves_back(scratch, lan):
    """While its host has another address, a peer connects to one that cannot call it. That connection is dead when the
    host has its first address again, and nobody says so."""
    seed, mover, other = lan.host(), lan.host(), lan.host()
    was, late = mover.address, f'tcp://{other.address}:{PORT}'
    with peer(scratch, 'seed', seed, seed.address) as first:
        joins = '--join', first.address, '--join', late, '--log-level', 'info'
        with peer(scratch, 'mover', mover, was, *joins) as moved:
            mover.move(f'10.9.0.{ADDRESSES_MAX}')
            with peer(scratch, 'other', other, other.address, '--join', first.address) as last:
                yield moved.says(f'joined the cluster through {late}'), \
                    'a peer joins from an address that it does not state'
                mover.move(was)
                moved_at = time.monotonic()

                def met():  # long enough after it: what was on its way has come
                    since_ms = 1000 * (time.monotonic() - moved_at) - 5000
                    return max(heard_ms_ago(moved, 'other'), heard_ms_ago(last, 'mover')) < since_ms

                wait_for(met)
                yield True, 'and is found where it is when its host has its first address again'


def protocol_unreachable(scratch, lan):
    wall, host = lan.host(), lan.host()
    ip('addr flush dev eth0', host=wall)
    with harness.start(sys.executable, '-c', WALL, wall.address, host=wall, stdout=-1) as answers:
        answers.stdout.readline()
        with peer(scratch, 'joins', host, '*', '--join', f'{wall.address}:{PORT}') as joins:
            wait_for(lambda: 'continues alone' in joins.log.read_text() or joins.process.poll() is not None)
            yield joins.process.poll() is None and joins.end() == 0, \
                'a host that answers "protocol unreachable" ends no peer', joins.log.read_text()
        answers.kill()


def main():
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        harness.Host.six = None
        scratch = pathlib.Path(directory)
        tap.run(*(part(scratch, lan) for part in (two_networks, container, behind_a_tunnel, six_only,
                                                  moves_back, protocol_unreachable)))
    return tap.end()


if __name__ == '__main__':
    harness.enter_own_network()
    sys.exit(main())
