"""--transport reaches every peer that a tool opens or starts. tests/conform/transport.c checks what it does there."""

import contextlib
import pathlib
import random
import subprocess
import sys
import zlib

import pytest

import harness
from harness import run, wait_for

PYTHON_PACKAGE = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PAYLOAD = random.Random(1).randbytes(5 << 20)
CALL = '''import sys, zlib, peerexecutor
with peerexecutor.PeerExecutor('--not-here', *sys.argv[1:]) as pool:
    print(pool.submit(zlib.crc32, open('payload', 'rb').read()).result())
'''


@pytest.fixture
def stack():
    with contextlib.ExitStack() as made:
        yield made


def start_daemon(build, scratch, stack, *options):
    """Start a daemon that takes no work while the file `busy` exists. Return it, and the options that join it."""
    run(build / 'tools/peerd', '--new-key', scratch / 'key', check=True)
    (scratch / 'busy').touch()
    (scratch / 'payload').write_bytes(PAYLOAD)
    daemon = stack.enter_context(harness.Peerd(
        build, scratch, 'worker', '--key', scratch / 'key', '--cluster', 'none', '--busy-file', scratch / 'busy',
        *options, modules=(), env=harness.without_programs(scratch)))
    return daemon, ['--key', str(scratch / 'key'), '--join', daemon.address]


def job(tool, build, options):
    """Return a command line that needs the daemon, and a part of its output."""
    peer_run, files = build / 'tools/peer-run', harness.remote_options()
    crc = str(zlib.crc32(PAYLOAD))
    if tool == 'command':
        script = 'import sys, zlib; print(zlib.crc32(open(sys.argv[1], "rb").read()))'
        return [peer_run, *options, *files, '--not-here', '--', '/usr/bin/python3', '-c', script, ':::', 'payload'], crc
    if tool == 'python':
        return [sys.executable, '-c', CALL, *options, *files], crc
    if tool == 'module':
        return [peer_run, *options, '--need', 'name=worker', build / 'examples/bogosity.so', 'tree',
                '--width 4 --depth 1'], ''
    program = [build / 'examples/scan', 8, '--px-not-here']
    if tool == 'peer-tune':
        return [build / 'tools/peer-tune', *options, '--budget', 2, '--profile', 'profile', '--', *program], ''
    return [*program, *(f'--px-{word[2:]}' if word.startswith('--') else word for word in options)], '1620'


def environment(build):
    return {**harness.ENVIRONMENT, 'PYTHONPATH': str(PYTHON_PACKAGE),
            'PATH': f'{build}/tools:{harness.ENVIRONMENT["PATH"]}'}


def takes_streams(build, scratch, daemon, peer_options=()):
    """Wait until the daemon knows other peers. Return whether each of them accepts streams."""
    def look():
        found = harness.top(build, daemon.address, '--key', scratch / 'key', *peer_options)
        return [peer['streams'] for status in found if status['name'] == 'worker' for peer in status['peers']
                if peer['slots']]
    return set(wait_for(look))


def run_job(tool, build, scratch, stack, daemon, options):
    words, expected = job(tool, build, options)
    process = stack.enter_context(harness.start(*words, cwd=scratch, env=environment(build),
                                                stdout=subprocess.PIPE, stderr=subprocess.PIPE))
    stack.callback(process.kill)
    found = takes_streams(build, scratch, daemon)
    (scratch / 'busy').unlink()
    output, errors = process.communicate(timeout=harness.TIMEOUT_S)
    assert process.returncode == 0 and expected in output, errors
    return found


@pytest.mark.parametrize('tool, transport', [('command', 'streams'), ('command', 'zeromq'), ('module', 'zeromq'),
                                             ('program', 'zeromq'), ('python', 'zeromq'), ('peer-tune', 'zeromq')])
def test_a_submitter_has_the_transport_of_its_option(build, scratch, stack, tool, transport):
    daemon, joining = start_daemon(build, scratch, stack)
    found = run_job(tool, build, scratch, stack, daemon, [*joining, '--transport', transport])
    assert found == {transport == 'streams'}


def test_a_daemon_with_zeromq_works_with_default_peers(build, scratch, stack):
    (scratch / 'peerd.conf').write_text('transport = "zeromq"\n')
    daemon, joining = start_daemon(build, scratch, stack, '--config', scratch / 'peerd.conf')
    other = stack.enter_context(harness.Peerd(build, scratch, 'other', *joining, '--busy-file', '/'))
    views = wait_for(lambda: [status['peers'] for status in harness.top(build, other.address, *joining[:2])
                              if status['name'] == 'other' and any(peer['slots'] for peer in status['peers'])])
    assert [(peer['name'], peer['streams']) for peer in views[0]] == [('worker', False)]
    assert run_job('command', build, scratch, stack, daemon, joining) == {True}
    assert takes_streams(build, scratch, daemon, ['--transport', 'zeromq']) == {True}
    assert 'warning' not in daemon.log.read_text() + other.log.read_text()


@pytest.mark.parametrize('tool', ['command', 'module', 'program', 'python'])
def test_local_peers_need_no_key(build, scratch, tool):
    (scratch / 'payload').write_bytes(PAYLOAD)
    words, expected = job(tool, build, ['--local', '2', '--transport', 'zeromq'])
    done = run(*(word for word in words if word not in ('--need', 'name=worker')), cwd=scratch, env=environment(build))
    assert done.returncode == 0 and expected in done.stdout and 'key' not in done.stderr, done.stderr


@pytest.mark.parametrize('tool', ['peerd', 'peer-run', 'peer-cc', 'peer-top', 'peer-jobs', 'peer-tune', 'peer-up'])
def test_an_unknown_transport_is_refused(build, tool):
    done = run(build / 'tools' / tool, '--transport', 'zmq')
    assert done.returncode == 2 and '--transport: expected streams|zeromq' in done.stderr, done.stderr
