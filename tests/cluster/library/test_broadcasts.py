"""Broadcast data over the default size limit of inputs, which peers exchange as a file."""

import collections
import resource

import pytest

import harness

MIB = 65
CPP_WAYS = ['map', 'spawn', 'async']
WAYS = ['main', 'task', 'branch', 'nested', *CPP_WAYS]
NOBODY = 5
Seen = collections.namedtuple('Seen', 'pid address inode')


def run(build, way, *options):
    return harness.run(build / 'tests/cluster/broadcasts', '--px-cluster', 'none', *options, way, MIB)


def seen_by(done, word='right'):
    assert done.returncode == 0 and 'wrong' not in done.stdout, done
    return [Seen(*[*map(int, line.split()[1:]), 0][:3]) for line in done.stdout.splitlines() if line.startswith(word)]


def start_worker(build, scratch, *options, **more):
    environment = {**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(scratch / 'cache')}
    return harness.Peerd(build, scratch, 'worker', '--cluster', 'none', *options, slots=3, modules=(), env=environment,
                         **more)


def run_on(build, worker, way, *options):
    return run(build, way, '--px-join', worker.address, '--px-want', 1, '--px-not-here', *options)


def stored(scratch):
    return [path for path in (scratch / 'cache').glob('peerexec/files/*') if path.is_file()]


@pytest.mark.parametrize('way', WAYS)
def test_one_host_needs_no_option(build, way):
    done = run(build, way)
    assert len(seen_by(done)) == 12 and not done.stderr
    for table in seen_by(done, 'table'):
        assert {one.address for one in seen_by(done)} == {table.address}, 'the table was copied'


@pytest.mark.parametrize('way', [*WAYS, 'twice'])
def test_a_default_worker_stores_the_data_once(build, scratch, way):
    with start_worker(build, scratch) as worker:
        done = run_on(build, worker, way)
        (file,) = stored(scratch)
        assert len(seen_by(done)) == 12 and not done.stderr
        assert len({(one.pid, one.address) for one in seen_by(done)}) == 1
        if way not in CPP_WAYS:  # which see the deserialized vector
            assert {one.inode for one in seen_by(done)} == {file.stat().st_ino}
        worker.end()
    assert stored(scratch) == []


def test_all_processes_of_a_host_map_one_file(build, scratch):
    done = harness.run(build / 'tests/cluster/broadcasts', '--px-local', 3, '--px-not-here',
                       'main', MIB, env={**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(scratch / 'cache')})
    inodes = {one.inode for one in seen_by(done)}
    assert len(inodes) == 1 and 0 not in inodes
    assert stored(scratch) == []


@pytest.mark.parametrize('way', ['main', 'task', 'branch'])
def test_the_limit_of_the_submitter_applies(build, way):
    done = run(build, way, '--px-input-mib', 64)
    assert done.returncode != 0 and "over this peer's limit" in done.stderr


def test_the_limit_of_a_worker_applies(build, scratch):
    with start_worker(build, scratch, '--input-mib', 64) as worker:
        done = run_on(build, worker, 'main')
    assert done.returncode == NOBODY and 'an --input-mib at least as large' in done.stderr, done


def test_a_higher_limit_of_a_worker_admits_the_data(build, scratch):
    with start_worker(build, scratch, '--input-mib', 128) as worker:
        assert len(seen_by(run_on(build, worker, 'main'))) == 12


def test_a_worker_without_room_is_not_used(build, scratch):
    def limit():
        resource.setrlimit(resource.RLIMIT_FSIZE, ((MIB << 20) - 1,) * 2)

    with start_worker(build, scratch, preexec_fn=limit) as worker:
        done = run_on(build, worker, 'main')
        assert worker.process.poll() is None
    assert done.returncode == NOBODY and 'File too large' in done.stderr, done
    assert stored(scratch) == []
