"""Optimizations of Python calls must not change their answers: fused chains, reused files, and direct answers."""

import math
import os
import pathlib
import pickle
import sys
import weakref
import zlib

import numpy
import pytest

import harness

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / 'tools/python'))
from peerexecutor import PeerExecutor, chains, current_executor, spares, window  # noqa: E402

T, MB = harness.TIMEOUT_S, 1 << 20
kept = []


def ignore_time():
    chains.CHAIN_S = math.inf


def open_executor(build, *options, **keywords):
    return PeerExecutor(*options, program=str(build / 'tools/peer-run'), import_main=False, **keywords)


@pytest.fixture(scope='module')
def executor(build, no_process_is_left_behind):
    """Has one worker. All its functions count as short enough for a chain, and too long for other batches. The
    first call that uses a global variable would end a chain, since the workers are told of that variable."""
    with pytest.MonkeyPatch.context() as patches, \
            open_executor(build, 1, cluster='none', initializer=ignore_time, inherit=False) as opened:
        patches.setattr(chains, 'CHAIN_S', math.inf)
        patches.setattr(window.Window, 'expect', lambda *_: 1)
        yield opened


def pass_gate(path, value):
    harness.wait_for(path.exists)
    return value


def run_chain(executor, scratch, first, functions, keeps=False):
    """Return the last future, once it is done, and the number of answers that the chain took."""
    scheduler, answers, held = executor.dispatcher.scheduler, [], []
    gate = future = executor.submit(pass_gate, scratch / 'gate', first)
    for function in functions:
        held.append(future if keeps else gate)
        future = executor.submit(function, future)
    answered = scheduler.answered
    scheduler.answered = lambda *arguments: (answers.append(None), answered(*arguments))
    executor.dispatcher.loop.post((scratch / 'gate').touch)  # after the scheduler has seen all calls
    future.exception(T)
    del scheduler.answered
    return future, len(answers) - 1


def increment(value):
    return value + 1


def increment_in_place(value):
    value += 1
    return value


def keep(value):
    kept.append(value)
    return value


def keep_view(value):
    kept.append(value[:5])
    return value


def keep_weakly(value):
    kept.append(weakref.ref(value))
    return value


def first_kept(_):
    found = kept.pop()
    found = found() if isinstance(found, weakref.ref) else found
    return None if found is None else found[0]


def fail(_):
    raise KeyError('expected')


def crash_once(value):
    marker = pathlib.Path(value[0])
    if not marker.exists():
        marker.touch()
        os._exit(3)
    return value


def append_one(value):
    return [*value, 1]


def increment_in_subtask(value):
    return current_executor().submit(increment, value).result()


@pytest.mark.parametrize('first', [0, numpy.zeros(MB)], ids=['small', 'large'])
@pytest.mark.parametrize('function', [increment, increment_in_place])
def test_a_chain_whose_futures_are_gone_is_one_request(executor, scratch, first, function):
    future, n_answers = run_chain(executor, scratch, first, [function] * 20)
    assert numpy.array_equal(future.result(T), first + 20) and n_answers == 1


def test_results_whose_futures_exist_are_not_passed_on(executor, scratch):
    future, n_answers = run_chain(executor, scratch, numpy.zeros(MB), [increment_in_place] * 5, keeps=True)
    assert future.result(T)[0] == 5 and n_answers == 5


def test_a_result_with_two_consumers_or_a_callback_is_computed_once(executor, scratch):
    gate, seen = executor.submit(pass_gate, scratch / 'gate', 8), []
    drawn, watched = executor.submit(os.urandom, gate), executor.submit(os.urandom, gate)
    watched.add_done_callback(lambda future: seen.append(future.result()))
    futures = [executor.submit(bytes, future) for future in (drawn, drawn, watched)]
    del drawn, watched
    executor.dispatcher.loop.post((scratch / 'gate').touch)
    assert futures[0].result(T) == futures[1].result(T) and [futures[2].result(T)] == seen


@pytest.mark.parametrize('keeper, wanted', [(keep, 1), (keep_view, 1), (keep_weakly, None)])
def test_the_next_call_cannot_change_an_array_that_its_worker_still_has(executor, scratch, keeper, wanted):
    future, n_answers = run_chain(executor, scratch, numpy.zeros(MB),
                                  [increment, keeper, increment_in_place, keep, first_kept, first_kept])
    assert future.result(T) == wanted and n_answers == 1


def test_an_exception_reaches_the_end_of_a_chain(executor, scratch):
    future, _ = run_chain(executor, scratch, 0, [increment, increment, fail, increment, increment])
    assert isinstance(future.exception(), KeyError)


def test_a_chain_survives_a_crash_of_its_batch(executor, scratch):
    future, _ = run_chain(executor, scratch, [str(scratch / 'marker')], [append_one, crash_once, append_one])
    assert future.result(T)[1:] == [1, 1]


def test_a_call_in_a_chain_can_have_subtasks(executor, scratch):
    future, _ = run_chain(executor, scratch, numpy.zeros(MB), [increment, increment_in_subtask, increment, increment])
    assert future.result(T)[0] == 4


@pytest.mark.parametrize('size, n_batches', [(MB, 4), (64 * MB, 1)])
def test_a_chain_of_large_results_has_longer_batches(executor, scratch, monkeypatch, size, n_batches):
    monkeypatch.setattr(chains, 'CHAIN_S', 0.2)
    monkeypatch.setattr(window.Window, 'expect', lambda *_: 0.15)
    future, n_answers = run_chain(executor, scratch, numpy.zeros(size, 'u1'), [increment] * 4)
    assert (future.result(T)[0], n_answers) == (4, n_batches)


def test_a_worker_may_end_a_chain_after_any_call(build, scratch, monkeypatch):
    monkeypatch.setattr(chains, 'CHAIN_S', math.inf)
    with open_executor(build, 1, cluster='none', max_tasks_per_child=100) as executor:
        future, n_answers = run_chain(executor, scratch, numpy.zeros(MB), [increment] * 4)
        assert future.result(T)[0] == 4 and n_answers == 4


def test_a_spare_file_is_reused_only_if_nothing_else_can_read_it(scratch):
    pool = spares.Spares(10 * MB)

    def is_reused(path):
        with pool.create(str(scratch / path), MB) as file:
            return os.fstat(file.fileno()).st_size == MB

    (scratch / 'old').write_bytes(bytes(MB))
    mapping = numpy.memmap(scratch / 'old', mode='r')
    os.link(scratch / 'old', scratch / 'link')
    pool.add(str(scratch / 'old'), MB)
    assert not is_reused('a')
    (scratch / 'link').unlink()
    assert not is_reused('b')
    del mapping
    assert is_reused('c') and not is_reused('d')


def test_spare_files_are_limited_and_expire(scratch, monkeypatch):
    pool, now = spares.Spares(25), [0]
    monkeypatch.setattr(spares, 'time', type('Clock', (), {'monotonic': lambda: now[0]}))
    for name, size in ('a', 10), ('b', 10), ('c', 10), ('huge', 26):
        (scratch / name).touch()
        pool.add(str(scratch / name), size)
    assert sorted(os.listdir(scratch)) == ['b.spare', 'c.spare']
    now[0] = spares.SPARE_S
    pool.expire()
    assert not os.listdir(scratch)


def keep_and_check(buffer):
    kept.append(buffer)
    return list(map(zlib.crc32, kept))


def test_a_shared_object_that_a_worker_keeps_is_not_overwritten(executor):
    blocks = [bytes([n]) * 2 * MB for n in range(6)]
    for block in blocks:
        found = executor.submit(keep_and_check, executor.share(pickle.PickleBuffer(block))).result(T)
    assert found == list(map(zlib.crc32, blocks))


def mapped_copies():
    return sum('shared-' in line or 'spare' in line for line in open('/proc/self/maps'))


def test_a_freed_shared_object_leaves_its_host_and_its_worker(build, scratch):
    harness.need_virtual_root()
    (scratch / 'tmp').mkdir()
    variables = {**harness.without_programs(scratch), 'TMPDIR': str(scratch / 'tmp')}
    with harness.Peerd(build, scratch, 'far', '--cluster', 'none', slots=1, modules=(), env=variables) as peer, \
            open_executor(build, '--join', peer.address, '--not-here', '--isolate', '--no-shared',
                          '--with', ROOT / 'tests', '--with', ROOT / 'tools') as executor:
        shared = executor.share(numpy.ones(MB))
        assert executor.submit(len, shared).result(T) == MB and executor.submit(mapped_copies).result(T) == 1
        assert len(list(scratch.glob('tmp/**/spool-shared-*'))) == 1
        del shared
        harness.wait_for(lambda: not executor.submit(mapped_copies).result(T))
        assert not list(scratch.glob('tmp/**/spool-shared-*'))


def test_only_a_call_with_files_asks_whether_its_answer_counts(build, scratch):
    harness.need_virtual_root()
    holds, output = scratch / 'holds', scratch / 'project/output'
    holds.mkdir()
    output.parent.mkdir()
    point, held = holds / 'attempt.ask', holds / 'attempt.ask.held'

    def asks(*call):
        point.touch()
        future = executor.submit(*call)
        harness.wait_for(lambda: future.done() or held.exists())
        has_asked = held.exists()
        (held if has_asked else point).unlink()
        future.result(T)
        return has_asked

    with harness.Peerd(build, scratch, 'far', '--cluster', 'none', slots=1, modules=(),
                       env={**harness.without_programs(scratch), 'PX_DELAY_HOLD': str(holds)}) as peer, \
            open_executor(build, '--join', peer.address, '--not-here', '--isolate', '--no-shared') as executor:
        assert asks(pathlib.Path.write_text, output, 'first')
        harness.wait_for(lambda: not asks(abs, 1))  # a slow call sends a heartbeat
        assert asks(pathlib.Path.write_text, output, 'second') and output.read_text() == 'second'
