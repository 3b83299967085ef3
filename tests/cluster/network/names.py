"""Peers that join by names: one that is not known yet, one that leads elsewhere later, a name service that never
answers. Each peerd sees files of the test in place of /etc/hosts and the like.

    names.py BUILD_DIRECTORY      writes TAP

Waits for events only: peers that know each other, processes ended."""

import os
import pathlib
import signal
import socket
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
UTS = BUILD / 'examples/uts.so'
PORT = 7431
AT_ONCE_S = 10  # generous: the resolver waits for much longer
MOUNT = 'for file; do [ "$file" = -- ] && break; shift; mount --bind "$0/$file" "/etc/$file" || exit 125; done; ' \
        'shift; exec "$@"'


class Names:
    """As a host of harness.py: commands are started with these names. Changes are seen at once."""

    def __init__(self, directory):
        directory.mkdir()
        self.hosts = directory / 'hosts'
        files = {'hosts': '', 'resolv.conf': 'nameserver 127.0.0.1\noptions timeout:30 attempts:5\n',
                 'nsswitch.conf': 'hosts: files dns\n'}
        for name, text in files.items():
            (directory / name).write_text(text)
        there = [name for name in files if os.path.exists(f'/etc/{name}')]
        self.enter = ['unshare', '-m', 'sh', '-c', MOUNT, str(directory), *there, '--']

    def lead(self, name, *addresses):
        """In place: a new file would not be seen."""
        self.hosts.write_text(''.join(f'{address} {name}\n' for address in addresses))


def knows(peer, name):
    return any(other['name'] == name for other in harness.top(BUILD, peer.address))


def comes_to_know(peer, name, what):
    wait_for(lambda: knows(peer, name))
    return True, what


def at(address):
    return '--listen', f'tcp://{address}:{PORT}'


def name_that_is_known_later(scratch):
    names = Names(scratch / 'later')
    with Peerd(BUILD, scratch, 'seed', *at('127.0.0.2')), Peerd(BUILD, scratch, 'other') as other, \
            Peerd(BUILD, scratch, 'early', '--join', f'seed-host:{PORT}', '--join', other.address,
                  host=names) as early:
        yield comes_to_know(early, 'other', 'a name that is not known: other addresses are joined meanwhile')
        wait_for(lambda: 'retrying until the name can be resolved' in early.log.read_text())
        names.lead('seed-host', '127.0.0.2')
        yield comes_to_know(early, 'seed', 'it is joined when it is known')
        wait_for(lambda: 'the name can be resolved now' in early.log.read_text())
        yield True, 'and the log says so'


def name_that_moves(scratch):
    names, hosts = Names(scratch / 'moves'), scratch / 'moves/list'
    names.lead('seed-host', '127.0.0.3')
    hosts.write_text(f'seed-host:{PORT}  # ours\n')
    with Peerd(BUILD, scratch, 'first', *at('127.0.0.4')) as first, \
            Peerd(BUILD, scratch, 'follower', '--hosts', hosts, host=names) as follower:
        wait_for(lambda: 'continues alone' in follower.log.read_text())
        yield True, 'nobody answers at the address of a name: it goes on'
        names.lead('seed-host', '127.0.0.4')
        yield comes_to_know(follower, 'first', 'it is joined where its name leads then')
        first.kill()
        with Peerd(BUILD, scratch, 'second', *at('127.0.0.5')):
            names.lead('seed-host', '127.0.0.5')
            yield comes_to_know(follower, 'second', 'and elsewhere, when the peer there is lost')


def address_that_comes_back(scratch):
    with Peerd(BUILD, scratch, 'seed1', *at('127.0.0.6')) as seed, \
            Peerd(BUILD, scratch, 'faithful', '--join', seed.address) as faithful:
        yield comes_to_know(faithful, 'seed1', 'an address is joined')
        seed.kill()
        with Peerd(BUILD, scratch, 'seed2', *at('127.0.0.6')):
            yield comes_to_know(faithful, 'seed2', 'and again, when another peer is there')


def silent_name_service(scratch):
    """A name service that receives questions and never answers."""
    names = Names(scratch / 'silent')
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as server, Peerd(BUILD, scratch, 'other2') as other:
        server.bind(('127.0.0.1', 53))
        with Peerd(BUILD, scratch, 'patient', '--join', f'seed.example:{PORT}', '--join', other.address,
                   host=names) as patient:
            server.settimeout(harness.TIMEOUT_S)
            yield b'seed' in server.recv(512), 'a name service that never answers is asked'
            yield comes_to_know(patient, 'other2', 'other addresses are joined meanwhile')
            began = time.monotonic()
            patient.signal(signal.SIGTERM)
            code, took_s = patient.process.wait(timeout=harness.TIMEOUT_S), time.monotonic() - began
            yield code == 0 and took_s < AT_ONCE_S, 'and the peer leaves without an answer', f'{code}: {took_s} s'
        hosts = scratch / 'silent/list'
        hosts.write_text(''.join(f'n{n}.example:{PORT}\n' if n != 500 else f'{other.address}\n' for n in range(1024)))
        with Peerd(BUILD, scratch, 'listed2', '--hosts', hosts, host=names) as listed:
            yield comes_to_know(listed, 'other2', 'nor does an address wait for a thousand such names')


def name_with_several_addresses(scratch):
    """One leads to nobody, one to the peer itself, as where a name stands for all peers of a cluster."""
    names = Names(scratch / 'several')
    names.lead('all-peers', '127.0.0.20', '127.0.0.21', '127.0.0.22')
    with Peerd(BUILD, scratch, 'third', *at('127.0.0.22')) as third, \
            Peerd(BUILD, scratch, 'second', *at('127.0.0.21'), '--join', f'all-peers:{PORT}', host=names):
        yield comes_to_know(third, 'second', 'a name with several addresses: each is joined until a peer answers')
        done = harness.run(BUILD / 'tools/peer-run', '--join', f'all-peers:{PORT}', UTS, 'tree', '-g 1', host=names)
        yield done.returncode == 0, 'also by a program', done.stderr


def name_with_two_families(scratch):
    names = Names(scratch / 'both')
    names.lead('both-host', '127.0.0.1', '::1')

    def found():
        return [peer['name'] for peer in harness.top(BUILD, f'both-host:{PORT}', host=names)]
    with Peerd(BUILD, scratch, 'six', *at('[::1]')) as six:
        yield not six.address or found() == ['six'], 'a tool asks at each address of a name', six.log.read_text()
    with Peerd(BUILD, scratch, 'dual', *at('[::]')) as dual:
        yield not dual.address or found() == ['dual'], 'a peer that answers at both is listed once', found()


def many_names(scratch):
    """One of a thousand names leads to a peer, and few are known at all."""
    names, file = Names(scratch / 'many'), scratch / 'many/cluster.conf'
    names.hosts.write_text('127.0.0.1 node700\n' + ''.join(f'10.7.0.{n} node{n}\n' for n in range(1, 100)))
    harness.run(BUILD / 'tools/peerd', '--new-key', file)
    with file.open('a') as lines:
        lines.write('cluster\n    format = 1\n' + ''.join(f'    address = node{n}:{PORT}\n' for n in range(1024)))
    with Peerd(BUILD, scratch, 'listed', '--cluster', file, host=names) as listed:
        yield listed.address.endswith(f':{PORT}'), 'a peer finds its line among many names', listed.log.read_text()
        yield listed.says('cannot resolve 924 of the host names'), 'and logs the unknown ones in one line'
        for tool in ('peer-top', '--once'), ('peer-jobs',), ('peer-run', '--want', 1, UTS, 'tree', '-d 3'):
            done = harness.run(BUILD / 'tools' / tool[0], '--cluster', file, *tool[1:], host=names)
            yield done.returncode == 0, f'{tool[0]} finds it', done.stderr


def own_name(scratch):
    """As Debian's installer writes it into /etc/hosts."""
    names = Names(scratch / 'own')
    names.lead('this-host', '127.0.1.1')
    with Peerd(BUILD, scratch, 'apart', '--listen', f'this-host:{PORT}', host=names) as apart:
        yield apart.says('this-host resolves to tcp://127.0.1.1:7431 on this host'), \
            'a peer that listens on a name for loopback says that others cannot reach it', apart.log.read_text()
    names.lead(socket.gethostname(), '127.0.1.1')
    harness.ip('addr add 10.6.0.1/32 dev lo')
    with Peerd(BUILD, scratch, 'named', *at('10.6.0.1'), '--join', f'{socket.gethostname()}:{PORT}',
               host=names) as named:
        yield named.end() == 0 and 'no answer' not in named.log.read_text(), \
            'a peer that is to join this name knows that it means itself', named.log.read_text()


def tools_that_do_not_wait(scratch):
    names = Names(scratch / 'none')
    names.lead('seed-host', '127.0.0.7')
    for name, code in (('nobody', 2), ('seed-host', 5)):
        done = harness.run(BUILD / 'tools/peer-run', '--join', f'{name}:{PORT}', UTS, 'tree', host=names,
                           env=dict(harness.ENVIRONMENT, RES_OPTIONS='timeout:1 attempts:1'))
        yield done.returncode == code and name in done.stderr, f'peer-run --join {name}: an error', done.stderr


def main():
    tap = Tap()
    harness.ip('link set lo up')
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tried = harness.run('true', host=Names(scratch / 'tried'))
        if tried.returncode != 0:
            harness.skip(f'no mounts of its own here: {tried.stderr}')
        tap.run(*(part(scratch) for part in (name_that_is_known_later, name_that_moves, address_that_comes_back,
                                             silent_name_service, name_with_several_addresses, own_name,
                                             name_with_two_families, many_names, tools_that_do_not_wait)))
    return tap.end()


if __name__ == '__main__':
    harness.enter_own_network()
    sys.exit(main())
