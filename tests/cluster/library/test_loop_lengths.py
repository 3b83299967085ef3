"""No estimate keeps a long loop on one host, and a long loop that stays there says why. Also --px-report."""

import contextlib
import os
import pathlib
import subprocess

import pytest

import harness
from harness import descendants_of, read_each, run, wait_for, workers


@pytest.fixture
def worker(build, scratch):
    with workers(build, scratch, [None]) as (one,):
        yield one


def has_snapshot(worker):
    paths = []
    for pid in descendants_of(worker.process.pid):
        with contextlib.suppress(OSError):
            paths += pathlib.Path(f'/proc/{pid}/fd').iterdir()
    return any('peerexec-snapshot' in target for target in read_each(paths, os.readlink).values())


@contextlib.contextmanager
def held(build, *words):
    """Yield the address of a program whose long items wait. It has to end well afterwards."""
    with harness.start(build / 'tests/cluster/loop-lengths', *words, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                       stderr=subprocess.PIPE) as process:
        yield process.stdout.readline().strip()
        warnings = process.communicate(timeout=harness.TIMEOUT_S)[1]
    assert process.returncode == 0 and 'continues on this host' not in warnings, warnings


@pytest.mark.parametrize('case, slots', [
    ('more_before', 1), ('equal_before', 1), ('two_after_many', 1), ('long_last', 1), ('long_last', 2),
    ('long_first', 2), ('all_wait', 2), ('all_wait', 4)])
def test_a_long_loop_reaches_the_worker(build, worker, case, slots):
    with held(build, case, 'after meeting', '--px-join', worker.address, '--px-slots', slots):
        wait_for(lambda: has_snapshot(worker))


def test_remote_items_do_not_get_the_slot_buffer_of_an_unfinished_item(build, worker):
    with harness.start(build / 'tests/cluster/loop-lengths', 'slot_0', 'after meeting', '--px-join', worker.address,
                       '--px-slots', 2, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        assert process.stdout.readline() == 'remote\n'
        process.communicate(timeout=harness.TIMEOUT_S)
    assert process.returncode == 0


def test_a_loop_at_the_start_sends_all_but_its_first_item(build, worker):
    for _ in range(10):
        with harness.start(build / 'tests/cluster/loop-lengths', 'two', '--px-join', worker.address, '--px-slots', 1,
                           '--px-report', stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                           stderr=subprocess.PIPE) as process:
            wait_for(lambda: has_snapshot(worker))
            report = process.communicate(timeout=harness.TIMEOUT_S)[1]
        assert process.returncode == 0 and '2 subtasks ran remotely' not in report, report
        wait_for(lambda: not has_snapshot(worker))


def test_a_worker_that_joins_during_the_loop_is_used(build, scratch):
    with contextlib.ExitStack() as later, \
            held(build, 'all_wait', '--px-listen', 'tcp://127.0.0.2:*', '--px-slots', 2) as address:
        worker = later.enter_context(harness.Peerd(build, scratch, 'late', '--join', address, modules=()))
        wait_for(lambda: has_snapshot(worker))


@pytest.mark.parametrize('case, cause', [
    ('one', 'has no more items (1) than this host has slots (1)'), ('late', 'its last items had to start before'),
    ('batch', 'were started in one batch')])
def test_a_long_loop_that_stays_says_why(build, worker, case, cause):
    program = build / 'tests/cluster/loop-lengths', case
    done = run(*program, 'after meeting', '--px-join', worker.address, '--px-slots', 1, stdin=subprocess.DEVNULL)
    assert (done.returncode, done.stderr.count(cause)) == (0, 1), done.stderr


def test_a_loop_without_other_hosts_is_silent(build):
    done = run(build / 'tests/cluster/loop-lengths', 'one', '--px-cluster', 'none', stdin=subprocess.DEVNULL)
    assert (done.returncode, done.stderr) == (0, '')


@pytest.mark.parametrize('option, n', [('--px-not-here', 1600), ('--px-no-snapshot', 0)])
def test_the_report_has_the_share_of_remote_items(build, worker, option, n):
    done = run(build / 'tests/cluster/loop-lengths', 'short', '--px-join', worker.address, '--px-report', option,
               stdin=subprocess.DEVNULL)
    assert f': item: {n} of 1600 items ({n / 16} %) ran remotely, in 4 calls\n' in done.stderr, done.stderr
