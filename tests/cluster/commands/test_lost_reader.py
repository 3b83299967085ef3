"""A run stops in an orderly way when nobody reads its results any more."""

import pathlib
import signal
import subprocess
import sys

import pytest

import harness

PACKAGE = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PROGRAM = '''import os, sys, peerexecutor
executor = peerexecutor.PeerExecutor('--cluster', 'none')
executor.submit(int).result()
if sys.argv[1] == 'fork' and not os.fork():
    os._exit(len(os.read(0, 1)))
executor.submit(os.system, 'exec sleep 1000').result()'''


def is_running(name):
    return any(pathlib.Path(line.partition(' ')[0]).name == name for line in harness.marked().values())


@pytest.mark.parametrize('child', ['none', 'fork'])
def test_calls_end_with_a_killed_python_program(build, scratch, child):
    environment = dict(harness.ENVIRONMENT, PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=PACKAGE, TMPDIR=scratch)
    with subprocess.Popen([sys.executable, '-c', PROGRAM, child], stdin=subprocess.PIPE, cwd=scratch,
                          env=environment) as program:
        try:
            harness.wait_for(lambda: is_running('sleep') and is_running('peer-run'))
        finally:
            program.kill()
        harness.wait_for(lambda: not is_running('sleep') and not is_running('peer-run'))


def test_a_closed_pipe_lets_commands_clean_up(build, scratch):
    commands = ['trap "rm held; exit 1" TERM; touch held; while :; do sleep 0.05 & wait; done',
                'until [ -e held ] && [ -e closed ]; do sleep 0.05; done; echo unread']
    run = harness.start(build / 'tools/peer-run', '--cluster', 'none', '-j', 2, '--termseq', 'TERM,50000,KILL,25', '--',
                        ':::', *commands, cwd=scratch, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    run.stdout.close()
    (scratch / 'closed').touch()
    assert run.wait(harness.TIMEOUT_S) == -signal.SIGPIPE
    assert not (scratch / 'held').exists()
    assert not run.stderr.read()
