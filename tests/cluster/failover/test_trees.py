"""A tree does its work once, also when the master of a subtree is lost or stands still."""

import collections
import re

import pytest

LEAVES, MIDDLE = 3, 100
WAYS = ['fork', 'spawn', 'branch', 'future']


def start(cluster, build, *words):
    for _ in range(LEAVES + 1):
        cluster.add_worker('--slots', 1)
    cluster.put('subtrees', '#!')
    (cluster.project / 'subtrees').write_bytes((build / 'tests/cluster/subtrees').read_bytes())
    return cluster.start('./subtrees', *words, '--px-want', LEAVES + 1, LD_LIBRARY_PATH='/usr/local/src')


def runs_of(cluster):
    return collections.Counter(attempt.number for attempt in cluster.witness.attempts)


def finish_one_leaf(cluster):
    """Return the host of the leaves' master. The other leaves go on running."""
    held = {attempt.number: attempt for attempt in cluster.held(LEAVES + 1)}
    cluster.release(held[0])
    return next(worker for worker in cluster.workers if worker.name == held[MIDDLE].host)


def check_each_leaf_ran_once(cluster, job):
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors
    assert sorted(job.output.splitlines()) == [*(f'leaf {leaf}' for leaf in range(LEAVES)), f'sum {2**LEAVES - 1}']
    assert [runs_of(cluster)[leaf] for leaf in range(LEAVES)] == [1] * LEAVES


@pytest.mark.parametrize('way', WAYS)
def test_subtasks_survive_their_master(cluster, build, way):
    cluster.fix('speculation')
    job = start(cluster, build, way, '--px-not-here')
    finish_one_leaf(cluster).kill()
    cluster.wait_for(lambda: runs_of(cluster)[MIDDLE] == 2)
    check_each_leaf_ran_once(cluster, job)


@pytest.mark.parametrize('way', WAYS)
def test_a_master_that_stood_still_repeats_nothing(cluster, build, way):
    cluster.fix('speculation')
    job = start(cluster, build, way, '--px-not-here')
    master = finish_one_leaf(cluster)
    master.freeze()
    cluster.wait_for(lambda: runs_of(cluster)[MIDDLE] == 2)
    master.thaw()
    check_each_leaf_ran_once(cluster, job)


def test_subtasks_of_a_task_that_has_written_a_file_run_again(cluster, build):
    cluster.fix('speculation')
    job = start(cluster, build, 'written', '--px-not-here')
    finish_one_leaf(cluster).kill()
    cluster.release_all()
    assert cluster.finish(job).output.splitlines()[-1] == f'sum {2**LEAVES - 1}', job.errors
    assert [runs_of(cluster)[leaf] for leaf in range(LEAVES)] == [2] * LEAVES


def test_a_list_is_not_computed_several_times(cluster, build):
    cluster.fix('detection')
    cluster.release_all()
    job = cluster.finish(start(cluster, build, 'list', 60, '--px-slots', 1))
    assert job.output.splitlines()[-1] == f'sum {2**60 - 1}', job.errors
    assert len({attempt.host for attempt in cluster.witness.attempts}) > 1
    assert sum(runs_of(cluster).values()) <= 66


def test_no_duplicate_work_is_reported_if_there_is_none(cluster, build):
    cluster.fix('speculation', 'detection')
    cluster.release_all()
    job = cluster.finish(start(cluster, build, 'list', 40, '--px-slots', 1, '--px-report'))
    assert re.search(r'duplicate work 0\.0 %', job.errors), job.errors
