"""Shortcuts of remote commands must not change their answers: direct results, and inputs that bypass the cache."""

import hashlib
import random

import pytest

MIB = 1 << 20


@pytest.mark.parametrize('fault', ['kill', 'freeze'])
def test_a_command_whose_host_is_lost_before_its_first_heartbeat_runs_in_place_and_counts_once(cluster, fault):
    far = cluster.add_worker('--slots', 1)
    job = cluster.start('peer-run', '-j', 2, '--', 'attend {} && echo {} >>log && echo {}', ':::', 1, 2, 3)
    cluster.held(on=far)
    getattr(far, fault)()
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    assert sorted(job.output.split()) == sorted((cluster.project / 'log').read_text().split()) == ['1', '2', '3']


def test_many_large_inputs_are_read_correctly_in_any_order(cluster):
    cluster.add_worker('--slots', 2)
    rng, names, wanted = random.Random(1), [f'in{number}' for number in range(48)], ''
    for name in names:
        cluster.put(name, '')
        (cluster.project / name).write_bytes(data := rng.randbytes(4 * MIB + rng.randrange(MIB)))
        wanted += hashlib.md5(data[-1000:] + data).hexdigest() + '  -\n'
    for _ in range(2):
        done = cluster.run('peer-run', '--not-here', '-k', '--', '{ tail -c 1000 {}; cat {}; } | md5sum', ':::', *names)
        assert (done.code, done.output, done.errors) == (0, wanted, '')
