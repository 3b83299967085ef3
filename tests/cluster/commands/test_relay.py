"""Hosts fetch from each other what several of them need: file blocks, Python values, broadcasts and snapshots.

How many copies the submitter sends depends on timing, so tests/sim/relay.c asserts that. Here the results must be
right, and at least one whole copy must have come from other hosts."""

import contextlib
import os
import platform
import signal
import subprocess

import pytest

import harness
from test_values import Cluster

HOSTS, MB = 3, 1_000_000
COPY_MODE = 'mount --bind /dev/null /dev/fuse'


class Fleet(Cluster):
    def fill(self, setup=':'):
        for number in range(HOSTS):
            self.add(f'far{number}', slots=1, setup=f'{setup}; set -- "$@" --detect-ms 20000')
        harness.wait_for(lambda: all(status['stats']['peers_known'] >= HOSTS - 1 for status in self.statuses()))

    def statuses(self):
        key, host = self.options[:2], self.user['host']
        return [status for peer in self.peers.values()
                for status in harness.top(self.build, peer.address, '--only', *key, host=host)]

    def relayed_bytes(self):
        return sum(status['stats']['relayed_bytes'] for status in self.statuses())

    def expect_relayed(self, size, attempt):
        """A loaded machine may finish a job before a second host takes part."""
        assert harness.until_placed(attempt, bool, lambda _: self.relayed_bytes() >= size)
        assert self.relayed_bytes() >= size

    def commands(self, command):
        return harness.start(self.build / 'tools/peer-run', *self.options, '-N0', '--', command, ':::', *range(HOSTS),
                             cwd=self.work, stdout=subprocess.PIPE, **self.user)

    def checksums(self):
        return harness.run('sh', '-c', 'cksum <reference', cwd=self.work).stdout * HOSTS

    def program(self, name, *arguments):
        joins = [word for peer in self.peers.values() for word in ('--px-join', peer.address)]
        return harness.run(self.build / 'tests/cluster' / name, *arguments, '--px-key', self.options[1], *joins,
                           '--px-not-here', '--px-want', HOSTS, **self.user)


@pytest.fixture
def fleet(build, scratch, lan):
    with contextlib.ExitStack() as stack:
        yield Fleet(build, scratch, lan, stack)


@pytest.mark.parametrize('setup', [':', COPY_MODE], ids=['virtual root', 'copy mode'])
def test_blocks_of_a_file(fleet, setup):
    fleet.fill(setup)

    def attempt():
        (fleet.work / 'reference').write_bytes(os.urandom(12 * MB))
        with fleet.commands('sleep 0.5; cksum <"$(echo reference)"') as run:
            return run.communicate(timeout=harness.TIMEOUT_S)[0] == fleet.checksums()
    fleet.expect_relayed(11 * MB, attempt)


def test_a_holder_is_killed_in_a_transfer(fleet):
    fleet.fill()
    (fleet.work / 'reference').write_bytes(os.urandom(12 * MB))
    harness.run(*'tc qdisc add dev eth0 root tbf rate 30mbit burst 64k latency 20ms'.split(), host=fleet.user['host'],
                check=True)
    with fleet.commands('cksum <reference') as run:
        name = harness.wait_for(lambda: next((status['name'] for status in fleet.statuses()
                                              if status['stats']['relayed_bytes']), None))
        victim = fleet.peers[name].process.pid
        harness.signal_all([victim, *harness.descendants_of(victim)], signal.SIGKILL)
        assert run.communicate(timeout=120)[0] == fleet.checksums() and run.returncode == 0


def test_a_python_value(fleet):
    fleet.fill()
    fleet.expect_relayed(11 * MB, lambda: fleet.run('''
        def check(table, _):
            time.sleep(0.5)
            return zlib.crc32(table)
        if __name__ == '__main__':
            table = os.urandom(12 * MB)
            with start() as executor:
                shared = executor.share(table)
                assert [future.result() for future in [executor.submit(check, shared, n) for n in range(6)]] == \\
                    [zlib.crc32(table)] * 6
        ''') is not None)


@pytest.mark.parametrize('mib', [8, 65], ids=['in one message', 'as a file'])
def test_broadcast_data(fleet, mib):
    if not (fleet.build / 'tests/cluster/broadcasts').exists():
        pytest.skip('no C++ compiler')
    fleet.fill()
    fleet.expect_relayed(mib * MB, lambda: fleet.program('broadcasts', 'main', mib).stdout.count('right') == 12)


@pytest.mark.skipif(platform.machine() != 'x86_64', reason='snapshot loops need x86-64')
def test_a_snapshot(fleet):
    fleet.fill()
    steps = 'table=16384', 'read_every=1'  # each item reads all 64 MiB
    fleet.expect_relayed(32 * MB, lambda: fleet.program('touches', *steps).stdout == '64 remote\n')
