"""Drivers, peer-sh and Python scripts of release 0.5.0 and later work between a submitter and a worker of different
versions, and these versions can share a cache directory."""

import concurrent.futures
import importlib.util
import json
import os
import pathlib
import shutil
import signal
import sys

import pytest

import harness
import releases

HERE = pathlib.Path(__file__).resolve().parent
PAIRS = releases.pairs('0.5.0')


def output_of(command, version='0.5.0'):
    """Return what the command line prints with a release."""
    text = (HERE / f'released/command_lines-{version}.txt').read_text()
    return text.split(f'$ {command}\n')[1].split('\n\n')[0].rstrip('\n') + '\n'


@pytest.fixture(params=PAIRS, ids='-'.join)
def remotely(request, build_of, scratch, lan):
    """A function that runs a command in a user's project, joined to a worker that does not see the project."""
    submitter, worker = map(build_of, request.param)
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    project = shutil.copytree(HERE / 'released/user', scratch / 'project')
    source = HERE.parents[1] if request.param[0] == 'today' else submitter.parent / 'source'
    shutil.copytree(source / 'tools/python/peerexecutor', project / 'peerexecutor')
    environment = dict(harness.user_at(None, scratch / 'home')['env'], PATH=f'{submitter}/tools:{os.environ["PATH"]}')

    def run(program, *arguments):
        return harness.run(*program, '--key', key, '--join', peer.address, '--need', 'name=worker', *arguments,
                           cwd=project, host=near, env=environment)

    key, near, far = scratch / 'key', lan.host(), lan.host()
    harness.run(worker / 'tools/peerd', '--new-key', key, check=True)
    with harness.Peerd(worker, scratch, 'worker', '--key', key, '--listen', f'tcp://{far.address}:*', modules=(),
                       slots=2, host=harness.Masked(far, project), env=harness.without_programs(scratch)) as peer:
        yield run
        harness.signal_all(harness.dispatchers(), signal.SIGTERM)
        assert 'message refused' not in peer.log.read_text()


def test_a_driver_uses_a_worker(remotely):
    done = remotely([sys.executable, 'drive.py'])
    assert (done.returncode, done.stdout) == (0, output_of('python3 drive.py')), done.stderr


def test_peer_sh_uses_a_worker(remotely, scratch, lan):
    """The first command keeps the only local slot until the FIFO is closed."""
    os.mkfifo(fifo := scratch / 'fifo')
    with concurrent.futures.ThreadPoolExecutor() as threads:
        with fifo.open('r+b', buffering=0):  # unlike 'w', this mode does not wait for a reader
            first = threads.submit(remotely, ['peer-sh'], '-j', 1, '-c', f'{{ touch {fifo}.open; cat; }} <{fifo}')
            harness.wait_for(lambda: first.done() or (scratch / 'fifo.open').exists())
            done = remotely(['peer-sh'], '-j', 1, '-c', 'cat b.log >copy; readlink /proc/self/ns/net')
    assert first.result().returncode == 0, first.result().stderr
    assert done.stdout == harness.run('readlink', '/proc/self/ns/net', host=lan.hosts[1]).stdout, done.stderr
    assert (scratch / 'project/copy').read_text() == 'ok\n'


def test_a_python_script_uses_a_worker(remotely):
    done = remotely([sys.executable, 'graphs.py'])
    assert (done.returncode, done.stdout) == (0, output_of('python3 graphs.py')), done.stderr


@pytest.mark.parametrize('remotely', [pair for pair in PAIRS if pair[0] != '0.5.0'], ids='-'.join, indirect=True)
def test_a_worker_gets_inherited_variables(remotely):
    done = remotely([sys.executable, 'inherits.py'])
    assert (done.returncode, done.stdout) == (0, output_of('python3 inherits.py', '0.6.0')), done.stderr


@pytest.mark.skipif(not importlib.util.find_spec('dask'), reason='dask is not installed')
def test_a_dask_graph_uses_a_worker(remotely):
    done = remotely([sys.executable, 'delayed.py'])
    assert (done.returncode, done.stdout) == (0, '15\n'), done.stderr


@pytest.mark.parametrize('writer, reader', PAIRS)
def test_versions_share_the_limit_of_a_cache(build_of, scratch, writer, reader):
    writing, reading = (build_of(version) / 'tools/peer-cache' for version in (writer, reader))
    harness.run(writing, '--directory', scratch, '--set-limit', '20G', check=True)
    done = harness.run(reading, '--directory', scratch, '--json')
    assert json.loads(done.stdout)['directories'][0]['limit_bytes'] == 20 << 30 and not done.stderr
