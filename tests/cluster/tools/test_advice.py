"""Typical mistakes of new users. Each message must say enough for the next attempt to succeed."""

import pathlib
import shlex
import sys

import pytest

import harness

PACKAGE = pathlib.Path(__file__).parents[3] / 'tools/python'

# A command line, its exit code, and a part of its standard error.
MISTAKES = [
    ('peer-run --keep-ordr -- echo ::: a', 255, '--keep-ordr: no such option; did you mean --keep-order?'),
    ('peer-run --job 2 -- echo ::: a', 255, '--jobs'),
    ('peer-run --mem 1G -- echo ::: a', 255, '--mem: no such option; did you mean --mem'),
    ('peer-run --keep_order -- echo ::: a', 255, 'did you mean --keep-order?'),
    ('peer-run --peers 127.0.0.1:1 -- echo ::: a', 255, 'did you mean --join'),
    ('peer-run --px-ssh lab -- echo ::: a', 255, 'did you mean --sshlogin'),
    ('peer-run --trc {}.out -- echo ::: a', 255, 'leave it out'),
    ('peer-run --cleanup -- echo ::: a', 255, 'leave it out'),
    ('peer-run -c 2 -- echo ::: a', 255, 'did you mean --cpus?'),
    ('peer-run --wibble -- echo ::: a', 255, '--wibble: no such option\n'),
    ('peer-run -Zk -- echo ::: a', 255, ' -Z: no such option\n'),
    ('peer-run --bar=yes -- echo ::: a', 255, '--bar=yes: this option takes no value'),
    ('peer-run -- echo {} a b', 0, 'standard input is /dev/null; list the inputs after :::'),
    ('peer-run -- echo {} :: a b', 0, "'::' is taken as part of the command"),
    ('peer-run -- echo {}::: a b', 0, 'write ::: as a separate word'),
    ('peer-run --memory 2 -- echo ::: a', 0, 'it means bytes; for more, write 2M or 2G'),
    ('peer-run -- script.sh ::: a', 1, 'needs ./ in front'),
    ('peer-run -- ./script.sh ::: a', 1, 'chmod +x'),
    ('peer-run ./script.sh', 2, 'expected -- and a command'),
    ('peer-run ./script.sh a', 2, 'write -- in front of it'),
    ('peerd --port 7000', 2, 'did you mean --listen?'),
    ('peerd --key-file key', 2, 'did you mean --key?'),
    ('peerd --nthreads 2', 2, 'did you mean --slots?'),
    ('peer-top -b', 2, 'Main options:\n  --once '),
    ('peer-sh --ssh lab -c true', 2, 'peer-up --ssh lab1 -- make'),
    ('peer-run -- function ::: a', 1, 'export -f'),
    ('../examples/uts --px-hosts lab', 2, '--px-ssh HOSTS'),
    ('peerd tcp://127.0.0.1:1', 2, 'run peerd without an address'),
    ('peerd start', 2, 'run peerd without this word'),
    ('peerd --config peerd.conf', 2, 'no such key; did you mean slots?'),
    ('peer-jobs cancel 1234', 2, 'peer-run --cancel ID'),
    ('peer-jobs --wait 1234', 2, 'peer-run --attach ID'),
    ('peer-jobs 1234', 2, 'write --show 1234'),
    ('peer-top 127.0.0.1:1', 2, 'write --join 127.0.0.1:1'),
    ('peer-cc -c main.c', 2, 'name the compiler first'),
    ('peer-tune ./program', 2, 'expected -- and a program'),
    ('peer-tune -- script.sh', 2, 'needs ./ in front'),
    ('peer-bench ./program', 2, 'as in peer-bench -- ./program'),
    ('peer-bench clustr', 2, 'did you mean cluster?'),
    ('peer-figures dealy', 2, 'delay, '),
    ('../examples/uts --px-shh lab', 2, 'did you mean --px-ssh?'),
    ('../examples/uts --px-slots=2', 2, "write a space instead of '='"),
]

PYTHON_MISTAKES = [
    ("PeerExecutor(hosts='lab')", "did you mean 'ssh'?"),
    ('PeerExecutor(n_jobs=2)', "did you mean 'max_workers'?"),
    ('PeerExecutor(initialiser=print)', "did you mean 'initializer'?"),
    ("PeerExecutor(memory='4G')", 'with_options(memory=...)'),
    ('PeerExecutor(wibble=1)', 'choose from max_workers, '),
    ('PeerExecutor(n_jobs=2, wibble=1)', "also got an unexpected keyword argument 'wibble'"),
    ('PeerExecutor().gather([])', 'future.result()'),
    ("PeerExecutor('lab')", 'name hosts with ssh='),
    ("PeerExecutor('--wibble').submit(abs, 1).result()", 'it has printed the reason'),
    *[('PeerExecutor().submit(str, threading.Lock()).result()', 'inside the function'),
      ('PeerExecutor().submit(threading.Lock).result()', 'inside the function')] * (sys.version_info >= (3, 11)),
]


@pytest.fixture
def run(build, scratch):
    (scratch / 'script.sh').write_text('#!/bin/sh\n')
    (scratch / 'peerd.conf').write_text('slotz = 2\n')
    env = harness.user_at(None, scratch)['env']
    env = {**env, 'PATH': f'{build}/tools:{env["PATH"]}', 'PYTHONPATH': str(PACKAGE), 'PYTHONDONTWRITEBYTECODE': '1',
           'PEEREXEC_CLUSTER': 'none'}
    return lambda *words, **more: harness.run(*words, env=env, cwd=scratch, **more)


@pytest.mark.parametrize('line, code, advice', MISTAKES, ids=[row[0] for row in MISTAKES])
def test_a_command_line(build, run, line, code, advice):
    tool, *words = shlex.split(line)
    done = run(build / 'tools' / tool, *words)
    assert done.returncode == code and advice in done.stderr, done


@pytest.mark.parametrize('code, advice', PYTHON_MISTAKES, ids=[row[0] for row in PYTHON_MISTAKES])
def test_python(run, code, advice):
    done = run(sys.executable, '-c', f'import threading; from peerexecutor import PeerExecutor; {code}')
    assert done.returncode == 1 and advice in done.stderr.splitlines()[-1], done


def test_an_empty_pipe_is_no_mistake(run):
    done = run('sh', '-c', ': | peer-run -- echo {}')
    assert (done.returncode, done.stdout, done.stderr) == (0, '', '')


@pytest.mark.parametrize('tool, command', [('peer-bench', 'cluster'), ('peer-figures', 'sparrow')])
def test_the_short_help_lists_commands(run, tool, command):
    assert f'\nCommands:\n  {command}, ' in run(tool, '-h').stdout


def test_a_damaged_cluster_file_is_named(run, scratch):
    path = scratch / 'lab.conf'
    run('peerd', '--new-key', path)
    path.write_text(path.read_text() + 'cluster\n    format = 1\n    address = "tcp"\n')
    done = run('peerd', '--cluster', path)
    assert done.returncode and f'cluster file {path}: tcp: no port' in done.stderr, done


def test_a_daemon_explains_why_it_is_in_no_cluster(build, scratch):
    env = harness.user_at(None, scratch)['env']
    with harness.Peerd(build, scratch, 'first', env=env) as peer:
        assert peer.says("there is no cluster file, so other hosts cannot reach this peer: run 'peerd --new-cluster'")
    with harness.Peerd(build, scratch, 'second', '--new-cluster', '--listen', harness.free_address(), env=env):
        path = scratch / '.config/peerexec/cluster.conf'
        again = harness.run(build / 'tools/peerd', '--new-cluster', env=env)
        assert again.returncode and 'run peerd without --new-cluster' in again.stderr, again
        with harness.Peerd(build, scratch, 'third', '--listen', '127.0.0.1:*', env=env) as peer:
            assert peer.says(f'has not joined your cluster: to join it, add --cluster {path}')
        with harness.Peerd(build, scratch, 'fourth', '--listen', '127.0.0.1:*', '--cluster', path, env=env) as peer:
            harness.wait_for(lambda: len(harness.top(build, peer.address, '--key', path)) == 2)


def test_a_limit_on_a_full_disk(run, scratch):
    (scratch / 'disk').mkdir()
    mount = 'unshare', '--mount', '--map-root-user', 'sh', '-c'
    if run(*mount, 'mount -t tmpfs none disk').returncode:
        pytest.skip('cannot mount a tmpfs')
    done = run(*mount, 'mount -t tmpfs -o size=64k none disk; cat /dev/zero >disk/full; '
                       'peer-cache --directory disk --set-limit 1G')
    assert done.returncode == 1 and "'peer-cache --clear'" in done.stderr, done


def test_the_restart_of_a_worker_has_only_possible_causes(run):
    done = run(sys.executable, '-c', '''if True:
        import os, peerexecutor
        executor = peerexecutor.PeerExecutor(1)
        for call in (abs, 1), (os._exit, 1), (abs, 1):
            executor.submit(*call).exception()''')
    assert 'was restarted because of a crash: ' in done.stderr, done
