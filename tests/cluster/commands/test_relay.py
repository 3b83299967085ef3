"""Hosts fetch from each other what several of them need: file blocks, Python values and broadcasts.

How many copies the submitter sends depends on timing, so tests/sim/relay.c asserts that. Here the results must be
right, and at least one whole copy must have come from other hosts. test_snapshot_relays.py has snapshots."""

import json
import os

import pytest

import harness

HOSTS, MB = 3, 1_000_000
SHARES_A_TABLE = '''import os, subprocess, zlib, peerexecutor
def check(table, number):
    subprocess.run(['attend', str(number)], check=True)
    return zlib.crc32(table)
if __name__ == '__main__':
    table = os.urandom(12_000_000)
    with peerexecutor.PeerExecutor('--not-here') as executor:
        shared = executor.share(table)
        futures = [executor.submit(check, shared, number) for number in range(6)]
        assert [future.result() for future in futures] == [zlib.crc32(table)] * 6
'''


def relayed_bytes(cluster):
    statuses = json.loads(cluster.run('peer-top', '--once', '--json').output or '[]')
    return {status['name']: status['stats']['relayed_bytes'] for status in statuses}


def add_workers(cluster, **more):
    cluster.fix('speculation', 'detection')
    for _ in range(HOSTS):
        cluster.add_worker('--slots', 1, **more)
    cluster.wait_for(lambda: len(relayed_bytes(cluster)) == HOSTS)


def finish_on_all_hosts(cluster, job):
    """Return the job's output. No task ends before each host has one."""
    for worker in cluster.workers:
        cluster.held(on=worker)
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    return job.output


def start_checksums(cluster, command):
    """Return the job, and the output that it must have."""
    cluster.put('reference', '')
    (cluster.project / 'reference').write_bytes(os.urandom(12 * MB))
    wanted = cluster.run('sh', '-c', 'cksum <reference').output * HOSTS
    return cluster.start('peer-run', '--not-here', '-N0', '--', command, ':::', *range(HOSTS)), wanted


@pytest.mark.parametrize('has_fuse', [True, False], ids=['virtual root', 'copy mode'])
def test_blocks_of_a_file(cluster, has_fuse):
    add_workers(cluster, has_fuse=has_fuse)
    job, wanted = start_checksums(cluster, 'attend 1; cksum <"$(echo reference)"')
    assert finish_on_all_hosts(cluster, job) == wanted
    assert sum(relayed_bytes(cluster).values()) >= 11 * MB


def test_a_holder_is_killed_in_a_transfer(cluster):
    add_workers(cluster)
    harness.run(*'tc qdisc add dev eth0 root tbf rate 30mbit burst 64k latency 20ms'.split(), host=cluster.near.network,
                check=True)
    job, wanted = start_checksums(cluster, 'attend 1; cksum <reference')
    cluster.held(HOSTS)
    cluster.release_all()
    cluster.wait_for(lambda: any(relayed_bytes(cluster).values()))
    relayed = relayed_bytes(cluster)
    max(cluster.workers, key=lambda worker: relayed[worker.name]).kill()
    assert (cluster.finish(job).code, job.output) == (0, wanted), job.errors


def test_a_python_value(cluster):
    add_workers(cluster)
    cluster.put('main.py', SHARES_A_TABLE)
    finish_on_all_hosts(cluster, cluster.start('python3', 'main.py'))
    assert sum(relayed_bytes(cluster).values()) >= 11 * MB


@pytest.mark.parametrize('mib', [8, 65], ids=['in one message', 'as a file'])
def test_broadcast_data(cluster, build, mib):
    if not (program := build / 'tests/cluster/broadcasts').exists():
        pytest.skip('no C++ compiler')
    add_workers(cluster)
    cluster.put('broadcasts', '#!')
    (cluster.project / 'broadcasts').write_bytes(program.read_bytes())
    job = cluster.start('./broadcasts', 'held', mib, '--px-not-here', '--px-want', HOSTS,
                        LD_LIBRARY_PATH='/usr/local/src')
    assert finish_on_all_hosts(cluster, job).count('right') == 12
    assert sum(relayed_bytes(cluster).values()) >= mib * MB
