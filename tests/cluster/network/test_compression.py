"""Data is compressed on a slow link. The tests count bytes; tests/unit/net_bandwidth.c has the cases that depend on
speed. The link is so slow that a loaded machine is still faster."""

import hashlib
import random
import subprocess

import pytest

import harness
from harness import run

MIB = 1 << 20


def text(size):
    """Return lines that shrink to less than a fifth."""
    rng = random.Random(size)
    lines = [f'{rng.random()} is the value of this line of the table\n'.encode() for _ in range(100)]
    return b''.join(rng.choices(lines, k=size // 40))[:size]


def sent_bytes(host):
    return int(run('awk', '/eth0:/ { print $10 }', '/proc/net/dev', host=host, check=True).stdout)


@pytest.fixture
def hosts(build, scratch, lan):
    """Two hosts that send 10 Mbit/s each."""
    run(build / 'tools/peerd', '--new-key', scratch / 'key', check=True)
    both = lan.host(), lan.host()
    for host in both:
        run(*'tc qdisc add dev eth0 root tbf rate 10mbit burst 4k latency 50ms'.split(), host=host, check=True)
    return both


def share_sent(build, scratch, hosts, data, message_bytes, pause_us):
    """Send data in messages, one at a time. Return the bytes on the link for each byte of data."""
    (scratch / 'data').write_bytes(data)
    words = build / 'tests/cluster/transfer', scratch / 'key', f'tcp://{hosts[1].address}:7000'
    with harness.start(*words, 0, host=hosts[1], stdout=subprocess.PIPE) as receiver:
        try:
            receiver.stdout.readline()
            run(*words, pause_us, scratch / 'data', message_bytes, 1, host=hosts[0], check=True)
        finally:
            receiver.kill()
    return sent_bytes(hosts[0]) / len(data)


@pytest.mark.parametrize('message_bytes, pause_us', [(MIB, 100000), (20000, 0)], ids=['pieces', 'small'])
def test_text_shrinks(build, scratch, hosts, message_bytes, pause_us):
    assert share_sent(build, scratch, hosts, text(4 * MIB), message_bytes, pause_us) < 0.8


def test_random_data_arrives_unchanged(build, scratch, hosts):
    assert share_sent(build, scratch, hosts, random.Random(1).randbytes(MIB), MIB, 0) > 1


def test_the_input_and_the_output_of_a_command_shrink(build, scratch, hosts):
    work, data, key = scratch / 'work', text(6 * MIB), ['--key', scratch / 'key']
    work.mkdir()
    (work / 'in').write_bytes(data)
    with harness.workers(build, scratch, [harness.Masked(hosts[1], work)], *key) as (worker,):
        done = run(build / 'tools/peer-run', *key, '--join', worker.address, *harness.remote_options(), '--not-here',
                   '--', 'tee out <{} | sha256sum', ':::', 'in', host=hosts[0], cwd=work)
    assert done.stdout.startswith(hashlib.sha256(data).hexdigest()), done.stderr
    assert (work / 'out').read_bytes() == data
    assert max(map(sent_bytes, hosts)) < 0.8 * len(data)
