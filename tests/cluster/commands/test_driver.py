"""The driver protocol as docs/reference/driver.md specifies it, and the Python executor's use of it."""

import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import struct
import subprocess
import sys
import time

import pytest

import harness

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / 'tools/python'))
from peerexecutor import PeerExecutor  # noqa: E402

HELLO, REQUEST, CANCEL, FETCH, REPORT, END = range(1, 7)
COMPLETION, ERRORS, HOSTS, WARNING = range(16, 20)
SUCCEEDED, FAILED, TIMED_OUT, CANCELLED, UNPLACED, LOST, UNCOMMITTED, REFUSED = range(8)
LOCAL, HAS_PRIORITY = 2, 4
PACKAGES = str(pathlib.Path(__file__).resolve().parents[3] / 'tools/python')
Completion = collections.namedtuple('Completion', 'status exit_code peer reason output')


def message(kind, number, body=b''):
    return struct.pack('<IIQ', len(body), kind, number) + body


def request(number, text, cpus=0, memory=0, priority=0, flags=0, need=b''):
    return message(REQUEST, number, struct.pack('<IIQiHH', cpus, 0, memory, priority, flags, len(need)) + need + text)


class Driver:
    def __init__(self, ours, process):
        self.socket, self.process, self.send = ours, process, ours.sendall
        self.replies, self.unread = ours.makefile('rb'), collections.defaultdict(list)

    def take(self, kind, number=0):
        while not self.unread[kind, number]:
            size, *key = struct.unpack('<IIQ', self.replies.read(16))
            self.unread[tuple(key)].append(self.replies.read(size))
        return self.unread[kind, number].pop(0)

    def completion(self, number):
        body = self.take(COMPLETION, number)
        status, exit_code, size, peer = struct.unpack_from('<Ii12xI24x32s', body)
        return Completion(status, exit_code, peer.rstrip(b'\0'), body[80:80 + size], body[80 + size:])


@pytest.fixture
def drive(build, scratch):
    """Without a command, each input is one."""
    def start(*options, cluster=('--cluster', 'none'), command=(), version=1):
        ours, theirs = socket.socketpair()
        ours.settimeout(harness.TIMEOUT_S)
        with theirs:
            process = stack.enter_context(harness.start(
                build / 'tools/peer-run', *cluster, *options, '--driver', theirs.fileno(), '--', *command,
                pass_fds=[theirs.fileno()], stderr=subprocess.PIPE, text=True, cwd=scratch))
        stack.callback(ours.shutdown, socket.SHUT_RDWR)
        ours.sendall(message(HELLO, version))
        return Driver(ours, process)
    with contextlib.ExitStack() as stack:
        yield start


def test_the_description_of_a_call_is_checked(drive):
    driver = drive()
    calls = [struct.pack('<II', 7, size) + strings + b'true' for size, strings in [
        (5, b'f\0/a\0'), (0, b''), (1, b'f'), (1 << 31, b'f\0')]] + [b'true']
    driver.send(b''.join(request(id, call, flags=8) for id, call in enumerate(calls, 1)) + message(END, 0))
    assert [driver.completion(id).status for id in range(1, 6)] == [0, *[REFUSED] * 4]


def test_completions_are_typed(drive):
    driver = drive('-j', 3)
    driver.send(request(1, b'echo out; echo err >&2; exit 3') + request(2, b'true', need=b'colour=blue') +
                request(3, b'true', need=b'>>') + request(4, b'true', flags=64) + request(5, b'a\0b') +
                request(6, b'true', memory=1 << 50) + request(7, b'true', priority=5000, flags=HAS_PRIORITY) +
                request(9, b'printenv OMP_NUM_THREADS PARALLEL_SEQ', cpus=2) + message(END, 0))
    assert driver.take(HELLO, 1) == b'' and struct.unpack('<3I', driver.take(HOSTS)) == (3, 1, 1)
    found = list(map(driver.completion, range(1, 8)))
    assert [each.status for each in found] == [FAILED, UNPLACED, REFUSED, REFUSED, REFUSED, UNPLACED, REFUSED], found
    assert (found[0].exit_code, found[0].output, driver.take(ERRORS, 1)) == (3, b'out\n', b'err\n')
    assert all(each.reason for each in found) and b'colour=blue' in found[1].reason
    assert driver.completion(9).output.decode().split() == [harness.ENVIRONMENT.get('OMP_NUM_THREADS', '2'), '9']
    assert driver.process.wait(harness.TIMEOUT_S) == 3


def test_a_timeout_has_a_warning(drive):
    driver = drive('--timeout', '0.01')
    driver.send(request(1, b'sleep 600'))
    assert driver.completion(1).status == TIMED_OUT and b'--timeout' in driver.take(WARNING)


def test_running_and_queued_requests_are_cancelled(drive):
    driver = drive('-j', 2, '--line-buffer', '--retries', 3)
    driver.send(request(1, b'echo up >&2; sleep 600') + request(2, b'echo up >&2; sleep 600'))
    assert driver.take(ERRORS, 1) == driver.take(ERRORS, 2) == b'up\n'
    driver.send(request(3, b'sleep 600') + b''.join(message(CANCEL, number) for number in (3, 2, 1, 0, 77)))
    assert [driver.completion(number).status for number in (1, 2, 3)] == [CANCELLED] * 3
    driver.send(request(4, b'true'))
    assert driver.completion(4).status == SUCCEEDED


def test_more_combinations_of_options_than_lanes(drive):
    driver = drive('-j', 2, command=['echo'])
    driver.send(b''.join(request(n, b'%d' % n, priority=n, flags=HAS_PRIORITY) for n in range(1, 101)))
    assert [int(driver.completion(n).output) for n in range(1, 101)] == list(range(1, 101))


def test_a_driver_may_write_everything_before_it_reads(drive):
    driver, packet = drive('--persistent', '--packets', command=['cat']), os.urandom(1 << 20)
    driver.send(b''.join(request(number, packet) for number in range(1, 21)))
    assert all(driver.completion(number).output == packet for number in range(1, 21))


def test_only_local_requests_override_not_here(drive, build, scratch):
    with harness.workers(build, scratch, [None]) as (worker,):
        driver = drive('--not-here', cluster=('--join', worker.address))
        driver.send(request(1, b'true', flags=LOCAL))
        local = driver.completion(1)
        driver.send(b''.join(request(number, b'true') for number in range(2, 22)))
        peers = {driver.completion(number).peer for number in range(2, 22)}
        assert local.status == SUCCEEDED and len(peers) == 1 and local.peer not in peers


@pytest.mark.parametrize('version, sent, cause', [
    (2, b'', 'version 1'), (1, message(99, 1), 'kind 99'), (1, message(REQUEST, 1, b'short'), 'kind 2'),
    (1, request(2, b'sleep 600') + request(2, b'true'), 'id 2'), (1, message(REPORT, 0, bytes(57)), 'kind 5'),
    (1, message(FETCH, 1), 'kind 4')], ids='version kind request id report fetch'.split())
def test_a_violation_ends_the_run_with_its_cause(drive, version, sent, cause):
    driver = drive(version=version)
    if sent:
        driver.send(sent)
    assert cause in driver.process.communicate(timeout=harness.TIMEOUT_S)[1] and driver.process.returncode == 255


def test_wrong_command_lines(build):
    for words, cause in (['--driver', 99], 'not an open socket'), (['--driver', 99, '--pipe'], 'does not work with'):
        done = harness.run(build / 'tools/peer-run', *words, '--', 'true')
        assert done.returncode == 255 and cause in done.stderr


def test_all_calls_of_an_executor_share_one_peer_run_and_its_slots(build, scratch):
    program, alone = scratch / 'peer-run', f'cd {scratch}; mkdir slot && sleep 0.1 && rmdir slot'
    program.write_text(f'#!/bin/sh\necho >>{scratch}/starts\nexec {build}/tools/peer-run "$@"')
    program.chmod(0o755)
    options = [{}, {'once': True}, {'priority': 1}, {'need': 'name!=x'}, {'cpus': 2},
               {'memory': '10M'}, {'memory': '11M'}]
    with PeerExecutor('-j', 1, cluster='none', program=str(program), import_main=False) as executor:
        too_large = executor.with_options(memory='999T').submit(abs, 1)
        futures = [executor.with_options(**each).submit(os.system, alone) for each in options]
        assert [future.result(harness.TIMEOUT_S) for future in futures] == [0] * len(options)
        assert isinstance(too_large.exception(harness.TIMEOUT_S), concurrent.futures.BrokenExecutor)
        assert executor._max_workers == 1
    assert (scratch / 'starts').read_text() == '\n'


@pytest.mark.parametrize('n_combinations', [8, 9])
def test_idle_workers_are_kept_for_eight_combinations_of_options(build, caplog, n_combinations):
    with PeerExecutor('-j', 1, cluster='none', program=str(build / 'tools/peer-run'), import_main=False) as executor:
        each = [executor, *(executor.with_options(priority=n) for n in range(1, n_combinations))]
        first, second = [[one.submit(os.getpid).result(harness.TIMEOUT_S) for one in each] for _ in range(2)]
    assert (first != second) == ('more than 8 combinations' in caplog.text) == (n_combinations > 8)


def described(build, options, wanted, **more):
    """Wait until the only job has this description."""
    def read():
        listed = harness.run(build / 'tools/peer-jobs', '--all', '--json', *options, **more).stdout or '{"jobs": []}'
        return [job['description'] or {} for job in json.loads(listed)['jobs']]

    def matches(found):
        return len(found) == 1 and wanted.items() <= found[0].items()
    found = harness.observe(matches, read)
    assert matches(found), found
    return found[0]


def test_an_executor_is_one_job_with_its_queue_errors_and_usage(build, scratch):
    with harness.workers(build, scratch, [None]) as (worker,), contextlib.ExitStack() as stack:
        join = '--join', worker.address
        executor = stack.enter_context(PeerExecutor(*join, '--not-here', job_name='sweep', import_main=False,
                                                    program=str(build / 'tools/peer-run')))
        stack.callback(executor.terminate_workers)
        executor.with_options(priority=1).submit(eval, 'len(b"x" * (100 << 20))').result()
        executor.with_options(priority=2).submit(int, 'text').exception()
        found = described(build, join, {'name': 'sweep', 'total': None, 'done': 2, 'failed': 1})
        assert found['memory_max_bytes'] > 100 << 20 and found['cpu_max_ms'] > 0
        assert found['errors'][0]['summary'] == 'ValueError' and 'Traceback' in found['errors'][0]['detail']
        executor.map(time.sleep, [600] * 500)
        described(build, join, {'total': 502, 'queued': 500 - executor._max_workers})


def test_the_calls_of_a_build_are_one_job(build, scratch, lan):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here')
    here, there, key = lan.host(), lan.host(), scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key, check=True)
    os.mkfifo(scratch / 'gate')
    (scratch / 'held.c').write_text('#include "gate"\n')
    (scratch / 'good.c').write_text('int x;\n')
    (scratch / 'bad.c').write_text('#error no\n')
    with harness.Peerd(build, scratch, 'far', '--key', key, '--listen', f'tcp://{there.address}:*', host=there,
                       modules=()) as worker, contextlib.ExitStack() as stack:
        stack.callback(harness.wait_for, lambda: not harness.dispatchers())
        stack.callback(lambda: harness.signal_all(harness.dispatchers(), signal.SIGTERM))
        join, where = ('--key', key, '--join', worker.address), {'host': here, 'cwd': scratch}
        gcc = shutil.which('gcc', path=os.defpath)  # not ccache, which would open the gate twice
        compiler = build / 'tools/peer-cc', *join, '--jobs', 1, gcc, '-c'
        assert harness.run(*compiler, 'bad.c', **where).returncode == 1
        with harness.start(*compiler, 'held.c', **where), open(scratch / 'gate', 'w'):  # it has the local slot
            for _ in range(3):
                harness.run(*compiler, 'good.c', check=True, **where)
            found = described(build, join, {'name': 'gcc', 'known': 5, 'done': 4, 'failed': 1}, host=here)
        assert found['latest'][0]['peer'] == 'far' and found['errors'][0]['summary'] == 'exit code 1'


def test_queued_calls_that_fit_no_host_fail_together(build):
    with PeerExecutor('-j', 1, cluster='none', program=str(build / 'tools/peer-run'), import_main=False) as executor:
        gate = executor.submit(abs, 1)
        futures = [executor.with_options(**each).submit(abs, gate)
                   for each in [{'memory': '999T'}, {'need': 'colour=blue'}] * 40]
        assert {type(future.exception(harness.TIMEOUT_S)) for future in futures} == {concurrent.futures.BrokenExecutor}
        assert executor.runner.last_id < 40 and executor.submit(abs, -2).result(harness.TIMEOUT_S) == 2


def test_a_call_keeps_its_exception_if_it_cannot_be_tried_here(build, scratch, lan):
    here, there, key = lan.host(), lan.host(), scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key, check=True)
    script = """import sys, time, peerexecutor
with peerexecutor.PeerExecutor(*sys.argv[2:], '--gpu', program=sys.argv[1], import_main=False) as executor:
    while executor.runner.n_hosts < 2:
        time.sleep(0.01)
    print(type(executor.submit(exec, 'import absent').exception()).__name__)"""
    with harness.Peerd(build, scratch, 'far', '--key', key, '--listen', f'tcp://{there.address}:*', host=there,
                       modules=(), env={**harness.ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': '5'}) as worker:
        done = harness.run(sys.executable, '-B', '-c', script, build / 'tools/peer-run', '--key', key, '--join',
                           worker.address, host=here, cwd=scratch,
                           env={**harness.ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': '', 'PYTHONPATH': PACKAGES})
    assert done.stdout == 'ModuleNotFoundError\n', done


def test_the_lanes_of_unplaced_requests_are_reused(drive, build, scratch):
    with harness.workers(build, scratch, [None]) as (worker,):
        driver = drive('--persistent', cluster=('--join', worker.address), command=['cat'])
        driver.send(b''.join(request(n, b'x', need=b'colour=c%d' % n) for n in range(1, 10)))
        assert {driver.completion(n).status for n in range(1, 10)} == {UNPLACED}
        driver.send(request(10, b'x', priority=1, flags=HAS_PRIORITY) + message(END, 0))
        assert driver.completion(10).status == SUCCEEDED and driver.process.wait(harness.TIMEOUT_S) == 9


def test_a_cancellation_reaches_its_worker_beside_other_lanes(drive, build, scratch):
    with harness.workers(build, scratch, [None]) as (worker,):
        driver = drive('--not-here', cluster=('--join', worker.address))
        for number in range(1, 12, 4):
            driver.send(request(number, b'true', priority=number, flags=HAS_PRIORITY))
            assert driver.completion(number).status == SUCCEEDED
            os.kill(worker.process.pid, signal.SIGSTOP)  # so it has not accepted the request when that is cancelled
            try:
                driver.send(request(number + 1, b'sleep 600') + request(number + 2, b'true', flags=LOCAL))
                driver.completion(number + 2)
                driver.send(message(CANCEL, number + 1) + request(number + 3, b'true', flags=LOCAL))
                driver.completion(number + 3)
            finally:
                os.kill(worker.process.pid, signal.SIGCONT)
            assert driver.completion(number + 1).status == CANCELLED
