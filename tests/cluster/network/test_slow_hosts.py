"""Hosts that pause or answer late, and resources that appear after a peer has started."""

import json
import os
import signal
import time

import harness
import namespaces
import pytest

SLOW = ('--detect-ms', 40000)
PAUSE_S = 17  # longer than any fixed time-out between two peers
WAITING = 'accepts connections, but has not answered yet'
KEY = f'/home/alice/{namespaces.CLUSTER_FILE}'
TOOLS = {'peer-run': ('--not-here', '--', 'echo', ':::', 'ok'), 'peer-top': ('--once',), 'peer-jobs': ()}
LISTENER = '''import socket
server = socket.create_server(('127.0.0.1', 7001))
print('listening')
while True:
    with server.accept()[0] as connection:
        try:
            print(connection.recv(2).hex())
        except ConnectionError:
            pass
'''
SEATS = '''import signal, socket
seats = [socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) for _ in range(64)]
for number, seat in enumerate(seats):
    seat.bind(f'\\0peerexec/seat/{number}')
print('taken')
signal.pause()
'''
OWN_DEVICES = '''mkdir /run/dev && mount -n -t tmpfs none /run/dev && cd /run/dev && mkdir shm
for name in null zero urandom fuse; do touch $name && mount -n --bind /dev/$name $name; done
mount -n --bind /dev/shm shm && mount -n --rbind /run/dev /dev'''
COMPILER = '''#!/bin/sh
if [ "$1" = -v ]; then
    echo >>questions
    [ "$(wc -l <questions)" -gt 1 ] || exit 1
fi
case "$*" in *held.c*) attend 1 ;; esac
exec gcc "$@"
'''


def set_detection_time(cluster, value):
    with open(cluster.near.root / KEY[1:], 'a') as file:
        file.write(f'    detect-ms = {value}\n')


def pause(*hosts):
    for host in hosts:
        host.freeze()
    time.sleep(PAUSE_S)
    for host in hosts:
        host.thaw()


@pytest.mark.parametrize('paused', ['worker', 'submitter'])
def test_the_detection_time_of_the_worker_counts(cluster, paused):
    worker = cluster.add_worker(*SLOW)
    cluster.put('input', 'hello\n')
    job = cluster.start('peer-run', '--not-here', '--once', '--', 'attend 1 && cp {} output', ':::', 'input')
    held = cluster.held(on=worker)
    if paused == 'worker':
        pause(worker)
    else:
        cluster.near.freeze()
        cluster.release(*held)  # the command asks the submitter for its input
        pause(cluster.near)
    cluster.release_all()
    assert (cluster.finish(job).code, job.errors) == (0, '')
    assert (cluster.project / 'output').read_text() == 'hello\n'


def test_a_paused_host_keeps_its_file_locks(cluster):
    worker = cluster.add_worker(*SLOW)
    cluster.put('lock', '')
    job = cluster.start('peer-run', '--not-here', '--', 'flock {} attend 1', ':::', 'lock')
    cluster.held(on=worker)
    worker.freeze()
    time.sleep(PAUSE_S)
    assert cluster.run('flock', '--nonblock', 'lock', 'true').code == 1
    worker.thaw()
    cluster.release_all()
    assert (cluster.finish(job).code, job.errors) == (0, '')


def test_the_cluster_file_sets_the_detection_time(cluster):
    worker = cluster.add_worker()
    set_detection_time(cluster, 40000)
    job = cluster.start('peer-run', '--not-here', '--once', '--', 'attend', ':::', '1')
    cluster.held(on=worker)
    [status] = json.loads(cluster.run('peer-top', '--once', '--json', '--only').output)
    assert [peer['detect_ms'] for peer in status['peers']] == [40000]
    cluster.release_all()
    assert cluster.finish(job).code == 0


def test_a_new_cluster_file_gets_the_detection_time(cluster):
    daemon = cluster.start('peerd', '--new-cluster', '--cluster', './new.conf', *SLOW)
    cluster.wait_for(lambda: ' at tcp://' in daemon.errors)
    assert '\n    detect-ms = 40000\n' in (cluster.project / 'new.conf').read_text()


@pytest.mark.parametrize('value', ['59', '600001', '30s', '-1', '""'])
def test_a_wrong_detection_time_is_named(cluster, value):
    set_detection_time(cluster, value)
    assert "'detect-ms' must be a number of milliseconds from 60 to 600000" in cluster.run('peer-jobs').errors


@pytest.mark.parametrize('way', ['key', 'no key', 'cluster file'])
@pytest.mark.parametrize('tool', TOOLS)
def test_a_slow_peer_is_waited_for(cluster, tool, way):
    worker = cluster.add_worker()
    options = {'key': ('--join', worker.address, '--key', KEY), 'no key': ('--join', worker.address)}.get(way, ())
    worker.freeze()
    job = cluster.start(tool, *options, *TOOLS[tool])
    cluster.wait_for(lambda: WAITING in job.errors or job.has_ended())
    worker.thaw()
    assert cluster.finish(job).code == 0, job.errors
    assert job.errors.count(WAITING) == 1 and 'check' not in job.errors


def test_an_address_is_asked_only_once_whether_it_needs_a_key(cluster):
    """Each question to a stopped peer takes half a minute."""
    cluster.add_worker()
    listener = cluster.start('python3', '-uc', LISTENER)
    cluster.wait_for(lambda: listener.output)
    assert cluster.run('peer-run', '--join', 'tcp://127.0.0.1:7001', *TOOLS['peer-run']).code != 0
    assert listener.output.split().count('ff01') == 1


@pytest.mark.parametrize('key', [('--key', KEY), ()], ids=['key', 'no key'])
def test_a_compiler_call_says_that_it_waits_for_a_slow_peer(cluster, key):
    worker = cluster.add_worker()
    cluster.put('a.c', 'int a;\n')
    worker.freeze()
    call = cluster.start('peer-cc', '--join', worker.address, *key, 'gcc', '-c', 'a.c')
    cluster.wait_for(lambda: WAITING in call.errors or call.has_ended())
    worker.thaw()
    assert (cluster.finish(call).code, call.errors.count(WAITING)) == (0, 1), call.errors


def test_a_build_does_not_wait_for_a_slow_peer_of_the_cluster_file(cluster):
    worker = cluster.add_worker()
    set_detection_time(cluster, 600000)
    cluster.put('a.c', 'int a;\n')
    worker.freeze()
    assert cluster.run('peer-cc', 'gcc', '-c', 'a.c').code == 0


def test_a_slow_member_is_listed(cluster):
    first, slow = cluster.add_worker(), cluster.add_worker(*SLOW)
    cluster.wait_for(lambda: cluster.run('peer-top', '--join', first.address, '--expect', 2).code == 0)
    slow.freeze()
    top = cluster.start('peer-top', '--join', first.address, '--expect', 2)
    cluster.wait_for(lambda: WAITING in top.errors or top.has_ended())
    slow.thaw()
    assert cluster.finish(top).code == 0, top.errors


@pytest.mark.parametrize('tool', ['peer-run', 'peer-jobs'])
def test_each_failure_to_join_has_its_own_cause(cluster, tool):
    worker = cluster.add_worker()
    cluster.run('peerd', '--new-key', 'other key')
    causes = {'rejects the handshake': (worker.address, 'other key'),
              'the connection is refused': (f'tcp://{worker.network.address}:7001', KEY),
              'no route to its host': ('tcp://192.0.2.1:7000', KEY)}
    jobs = {cause: cluster.start(tool, '--join', address, '--key', key, *TOOLS[tool])
            for cause, (address, key) in causes.items()}
    for cause, job in jobs.items():
        assert cluster.finish(job).code != 0
        assert cause in job.errors and WAITING not in job.errors
        assert ('key' in job.errors) == (cause == 'rejects the handshake')


def test_a_directory_for_results_is_opened_when_it_becomes_usable(cluster):
    worker = cluster.add_worker()
    worker.kill()
    worker.put('alice', 'home/alice/disk', 'a file is in the way')
    worker.start_peerd(('--keep-results', '/home/alice/disk/results'), 'alice')
    cluster.wait_for(lambda: 'Not a directory' in worker.daemon.errors)
    (worker.root / 'home/alice/disk').unlink()
    worker.put('alice', 'home/alice/disk/mounted', '')
    cluster.wait_for(lambda: 'has become usable' in worker.daemon.errors)


def test_a_gpu_is_used_when_its_device_file_appears(cluster):
    worker = cluster.add_worker()
    worker.kill()
    assert harness.run('nsenter', '-t', worker.init, '-m', 'sh', '-ec', OWN_DEVICES).returncode == 0
    assert (worker.root / 'dev').stat().st_dev != os.stat('/dev').st_dev
    worker.restart()
    (worker.root / 'dev/nvidia0').touch()
    cluster.wait_for(lambda: 'GPUs has risen to 1' in worker.daemon.errors)
    job = cluster.run('peer-run', '--not-here', '--gpu', '--', 'printenv', ':::', 'CUDA_VISIBLE_DEVICES')
    assert (job.code, job.output) == (0, '0\n'), job.errors


def test_the_socket_to_neighbours_is_opened_when_a_name_becomes_free(cluster):
    worker = cluster.add_worker()
    worker.kill()
    holder = cluster.start('python3', '-uc', SEATS, on=worker)
    cluster.wait_for(lambda: holder.output)
    worker.start_peerd((), 'alice')
    holder.signal(signal.SIGTERM)
    cluster.finish(holder)
    cluster.wait_for(lambda: '@peerexec/seat/' in namespaces.read(f'/proc/{worker.init}/net/unix'))


def test_a_compiler_that_has_not_described_itself_is_asked_again(cluster):
    """One call holds the only local slot, so the others try to leave."""
    cluster.add_worker()
    for name, text in ('gcc-12', COMPILER), ('held.c', ''), ('a.c', ''), ('questions', ''):
        cluster.put(name, text)
    command = 'peer-cc', '--jobs', 1, './gcc-12', '-c'
    calls = [cluster.start(*command, 'held.c')]
    cluster.held(on=cluster.near)
    while len((cluster.project / 'questions').read_text()) < 2:
        assert len(calls) < 100
        calls.append(cluster.start(*command, 'a.c', '-o', f'{len(calls)}.o'))
        time.sleep(0.5)
    cluster.release_all()
    assert {cluster.finish(call).code for call in calls} == {0}
