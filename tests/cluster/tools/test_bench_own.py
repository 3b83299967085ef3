"""`peer-bench cluster` and `peer-bench -- PROGRAM` on real hosts. Nothing here depends on how fast a host is: the
decisions have tests/unit/bench_decisions.c, and bench/scripts/outliers.py finds real slow hosts."""

import contextlib
import json
import pathlib
import signal
import subprocess
import sys
import types

import pytest

import harness

ROOT = pathlib.Path(__file__).resolve().parents[3]
LONG_NAMES = [f'a-host-with-a-long-name-{number}' for number in range(5)]  # too long for a constraint
COMMAND = 'readlink /proc/self/ns/net; : {}'
SCRIPT = '''from peerexecutor import PeerExecutor
if __name__ == '__main__':
    with PeerExecutor() as pool:
        assert sum(pool.map(abs, range(-8, 0))) == 36
'''


@pytest.fixture
def site(build, scratch, lan):
    """A user on a host without a daemon, who can add hosts to the cluster of the default cluster file."""
    user = harness.user_at(lan.host(), scratch / 'home')
    user['env'].update(PATH=f'{build}/tools:{user["env"]["PATH"]}', PYTHONPATH=str(ROOT / 'tools/python'))
    work = scratch / 'work'
    work.mkdir()
    with contextlib.ExitStack() as stack:
        peers = []

        def add(name, *options):
            peers.append(stack.enter_context(harness.Peerd(
                build, scratch, name, *([] if peers else ['--new-cluster']), *options, modules=(),
                **{**user, 'host': lan.host()})))
            harness.wait_for(lambda: len(peers) == len(json.loads(
                harness.run('peer-top', '--once', '--json', **user).stdout or '[]')))
            return peers[-1]

        def bench(*words, **more):
            return harness.run(build / 'tools/peer-bench', *words, cwd=work, timeout_s=240, **user, **more)

        yield types.SimpleNamespace(add=add, bench=bench, user=user, work=work, peers=peers)


def results(done):
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def test_every_host_has_a_row_with_results_or_a_reason(site, scratch):
    (scratch / 'pause').touch()
    site.add('good')
    site.add('paused', '--busy-file', scratch / 'pause')
    site.add('closed', '--programs', 'loaded')
    site.add('no-commands', '--commands', 'no')
    site.add('frozen').signal(signal.SIGSTOP)
    found = results(site.bench('cluster', '--time-limit', 60, '--json'))
    rows = {row['name']: row for row in found['hosts']}
    assert {name for name, row in rows.items() if row['measured']} == {'good', 'no-commands'}, rows
    for key in 'steps_per_s', 'round_trip_s', 'send_bytes_per_s', 'receive_bytes_per_s', 'min_task_s':
        assert rows['good'][key] > 0
    assert rows['good']['version'] == found['version'] and rows['good']['devices'] == []
    assert rows['good']['file_mode'] == ('virtual root' if harness.has_virtual_root() else 'shared')
    assert rows['no-commands']['file_mode'] == 'no commands'
    for name, reason in ('paused', 'paused'), ('closed', 'does not accept programs'), ('frozen', 'does not respond'):
        assert reason in rows[name]['problem']
    assert found['min_task_s'] > 0 and not list(site.work.iterdir())


def test_without_a_cluster_both_commands_say_what_to_do(site):
    for words in ['cluster'], ['--', 'peer-run', '--', 'true', ':::', 'a']:
        done = site.bench(*words)
        assert done.returncode == 5 and '--join or -S' in done.stderr, done.stderr


def test_a_command_that_ignores_the_cluster_says_so(site):
    words = 'known', '--calls', 5, '--repeats', 1, '--json', '-'
    assert 'ignores' not in site.bench(*words).stderr
    site.add('one')
    done = site.bench(*words)
    assert results(done) and 'ignores your cluster' in done.stderr
    assert 'ignores your cluster' in site.bench('known', '--help').stdout


@pytest.mark.parametrize('names', [['one', 'two'], LONG_NAMES], ids=['by-name', 'by-rank'])
def test_commands_run_only_on_the_chosen_hosts(site, names):
    """`--not-here` makes the commands wait for remote hosts, however slow these are."""
    networks = {name: harness.run('readlink', '/proc/self/ns/net', host=site.add(name).host).stdout.strip()
                for name in names}
    done = site.bench('--hosts', 1, '--repeats', 1, '--show-output', '--prepare', 'echo NEXT', '--json', '--',
                      'peer-run', '--not-here', *harness.remote_options(), '--', COMMAND, ':::', *range(12))
    (step,) = results(done)['steps']
    used = {line for line in done.stderr.split('NEXT')[-1].splitlines() if line.startswith('net:')}
    assert used == {networks[name] for name in step['peers']} and step['hosts_used'] == step['slots'] == 1


@pytest.mark.parametrize('kind', ['tasks', 'loops', 'python', 'make'])
def test_each_kind_of_program_is_measured(site, build, kind):
    (site.work / 'script.py').write_text(SCRIPT)
    (site.work / 'a.c').write_text('int a;\n')
    words = {'tasks': [build / 'examples/queens', '--size', 9],
             'loops': [build / 'examples/render'],
             'python': [sys.executable, 'script.py'],
             'make': ['make', '-B', 'a.o', 'CC=peer-cc cc']}[kind]
    if kind == 'loops' and not words[0].exists():
        pytest.skip('no C++ compiler')
    site.add('one')
    found = results(site.bench('--hosts', 1, '--repeats', 1, '--json', '--', *words))
    (step,) = found['steps']
    assert found['uses_this_host'] and step['peers'] == [] and step['speedup'] == step['efficiency'] == 1
    assert step['lost'].keys() == {'serial', 'transfers', 'too_few_tasks', 'last_task', 'slower_tasks', 'other_work',
                                   'branch_number', 'requested_resources', 'learned_needs', 'options', 'fetching',
                                   'submitter', 'extra_work'}
    assert not harness.dispatchers()


def test_the_report_has_a_row_for_each_step_and_a_curve(site):
    for name in 'one', 'two', 'three':
        site.add(name)
    line = '--', 'peer-run', '--not-here', *harness.remote_options(), '--', 'true', ':::', 'a'
    done = site.bench('--repeats', 1, *line)
    assert done.returncode == 0, done.stderr
    assert [row.split()[:2] for row in done.stdout.splitlines()[1:4]] == [['1', '1'], ['2', '2'], ['3', '3']]
    assert done.stdout.count('O', done.stdout.index('speed-up'), done.stdout.index(' hosts\n')) == 3
    assert 'On 3 hosts, the program is limited by' in done.stdout and 'only 1 of 3 hosts ran tasks' in done.stdout
    done = site.bench('--hosts', '1,4', *line)
    assert done.returncode == 5 and "asks for 4 hosts, but the program 'peer-run' can use only 3" in done.stderr


def test_join_and_key_reach_a_program_without_a_cluster_file(site, scratch):
    peer = site.add('one')
    key = (scratch / 'home/.config/peerexec/cluster.conf').rename(scratch / 'key')
    script = f'peer-run --not-here {" ".join(harness.remote_options())} -- true ::: a'
    found = results(site.bench('--join', peer.address, '--key', key, '--repeats', 1, '--json', '--',
                               'sh', '-c', script))
    assert [step['peers'] for step in found['steps']] == [['one']]


def test_hosts_of_ssh_logins_are_measured(site):
    logins = '--launcher', 'env NAME={}', '-S', '1/a,2/b,:'
    found = results(site.bench('cluster', *logins, '--time-limit', 60, '--json'))
    rows = [(row['name'], row['slots'], row['measured']) for row in found['hosts'] if row['address']]
    assert rows == [('a-1', 1, True), ('b-2', 2, True)]
    assert [(row['local'], row['measured']) for row in found['hosts'] if not row['address']] == [(True, True)]


def test_every_run_gets_the_same_standard_input(site):
    done = site.bench('--hosts', 1, '--repeats', 2, '--json', '--', 'sh', '-c', 'peer-run -k -- echo >> seen',
                      stdin=None, input='a\nb\n')
    assert results(done) and (site.work / 'seen').read_text() == 'a\nb\n' * 3


@pytest.mark.parametrize('words, code, message', [
    (['--', 'no-such-program'], 2, 'no such program'),
    (['--'], 2, 'expected -- PROGRAM'),
    (['--hosts', '2,1', '--', 'true'], 2, 'in increasing order'),
    (['--key', 'k', '--', 'true'], 2, 'needs --join'),
    (['cluster', '-S', 'a', '--join', 'b'], 2, 'cannot be combined with'),
    (['cluster', 'extra'], 2, 'unexpected argument'),
    (['--', 'true'], 1, 'did not use peerexec'),
    (['--', 'sh', '-c', 'echo broken >&2; exit 3'], 1,
     'exit code 3 in the warm-up run; its last messages were:\nbroken'),
    (['--prepare', 'false', '--', 'true'], 1, "'false' failed with exit code 1 during --prepare"),
    (['--timeout', 0.1, '--', 'sleep', 1000], 1, 'exceeded the --timeout'),
    (['--hosts', 1, '--', 'sh', '-c', 'test -e made || peer-run -- touch ::: made'], 1, 'use --prepare'),
])
def test_mistakes_are_explained(site, words, code, message):
    done = site.bench(*words)
    assert (done.returncode, done.stdout) == (code, '') and message in done.stderr, done.stderr


def test_ctrl_c_ends_the_program_and_its_commands(site, build):
    bench = harness.start(build / 'tools/peer-bench', '--', 'peer-run', '--', 'touch started; exec sleep', ':::', 1000,
                          cwd=site.work, stderr=subprocess.DEVNULL, **site.user)
    harness.wait_for((site.work / 'started').exists)
    bench.send_signal(signal.SIGINT)
    bench.send_signal(signal.SIGTERM)  # must not cut the cleaning short
    assert bench.wait(harness.TIMEOUT_S) == 130
    harness.wait_for(lambda: not [command for command in harness.marked().values() if 'sleep' in command])
