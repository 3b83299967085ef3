"""Each test plants one cause of idle slots. peer-bench must name it, and the other views must use the same words.
tests/unit/core_idle.c and tests/unit/bench_decisions.c have the decisions."""

import json
import subprocess
import sys

import pytest

import harness
from test_bench_own import ROOT, site  # noqa: F401

SLOTS = 4
BUSY = 'because hosts are busy with other work'
NUMBER = 'because the branch number limits the subtasks that run remotely at once'
LEARNED = 'because the learned needs of the tasks exceed'
HUNGRY = '''import sys, time
held = bytearray(b'x') * (int(sys.argv[1]) << 20)
time.sleep(0.4)
'''
SLOW_SCRIPT = '''import time
from peerexecutor import PeerExecutor
if __name__ == '__main__':
    with PeerExecutor('-j', '4') as pool:
        for _ in range(250):
            until = time.monotonic() + 0.02
            while time.monotonic() < until:
                pass
            pool.submit(time.sleep, 0.01)
'''
CALLS = '''import time
from peerexecutor import PeerExecutor
if __name__ == '__main__':
    with PeerExecutor('-j', '1', '--branch-number', '1') as pool:
        list(pool.map(time.sleep, [0.3] * 24))
'''


@pytest.fixture
def lab(site, build):  # noqa: F811
    def compile_program():
        done = harness.run('cc', '-O1', f'-I{ROOT / "include"}', ROOT / 'tests/cluster/programs/idle.c', '-o',
                           site.work / 'idle', f'-L{build / "src"}', '-lpeerexec', f'-Wl,-rpath,{build / "src"}')
        assert done.returncode == 0, done.stderr
        return './idle'

    def start(*words):
        started.append(harness.start(*words, cwd=site.work, stderr=subprocess.DEVNULL, **site.user))

    started = []
    site.program, site.start = compile_program, start
    yield site
    for process in started:
        process.kill()
        process.wait()


def commands(*options, n=12, line=('sleep',), argument=0.3):
    return 'peer-run', '--not-here', *harness.remote_options(), *options, '--', *line, ':::', *[argument] * n


def assert_named(lab, cause, *words, options=()):
    """The starts of the program and of its workers are left out of the comparison, since they depend on the load of
    the machine."""
    done = lab.bench('--repeats', 1, '--json', 'found.json', *options, '--', *words)
    assert done.returncode == 0, done.stderr
    lost = json.loads((lab.work / 'found.json').read_text())['steps'][-1]['lost']
    assert lost[cause] >= 0.05, done.stdout
    assert max(lost.keys() - {'serial', 'slower_tasks', 'fetching'} | {cause}, key=lost.get) == cause, done.stdout
    return done.stdout


def await_reason(lab, words):
    harness.wait_for(lambda: words in ' '.join(harness.run('peer-top', '--once', **lab.user).stdout.split()))


def occupy(lab, n):
    lab.start(*commands('--job-name', 'neighbour', n=n, argument=1000))
    harness.wait_for(lambda: f'slots busy: {n} ' in harness.run('peer-top', '--once', **lab.user).stdout)


def test_another_job_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    occupy(lab, SLOTS - 1)
    assert 'OTHER WORK' in assert_named(lab, 'other_work', *commands(n=8))
    done = harness.run(lab.program(), 'tasks', '--px-slots', 1, '--px-report', cwd=lab.work, **lab.user)
    assert BUSY in done.stderr, done.stderr
    lab.start(*commands(argument=1000))
    await_reason(lab, f'idle slots: {SLOTS - 1}, {BUSY}')


def test_the_branch_number_of_commands_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    assert 'BRANCH NUMBER' in assert_named(lab, 'branch_number', *commands('--branch-number', 1, n=8))
    lab.start(*commands('--branch-number', 1, argument=1000))
    await_reason(lab, f'idle slots: {SLOTS - 1}, {NUMBER}')


@pytest.mark.parametrize('number', [0, 1])
def test_the_branch_number_of_a_program_is_named(lab, number):
    lab.add('one', '--slots', SLOTS)
    words = lab.program(), 'tasks', number, '--px-slots', 1
    assert_named(lab, 'branch_number', *words)
    assert NUMBER in harness.run(*words, '--px-report', cwd=lab.work, **lab.user).stderr


def test_the_branch_number_of_python_calls_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    (lab.work / 'script.py').write_text(CALLS)
    assert_named(lab, 'branch_number', sys.executable, 'script.py')


def test_requested_resources_are_named(lab):
    lab.add('one', '--slots', SLOTS)
    assert_named(lab, 'requested_resources', *commands('--cpus', 3, n=8))


def test_learned_needs_are_named(lab):
    lab.add('one', '--slots', 2 * SLOTS, '--job-memory', '220M')
    (lab.work / 'hungry.py').write_text(HUNGRY)
    line = sys.executable, 'hungry.py'
    assert_named(lab, 'learned_needs', *commands(line=line, argument=80))
    lab.start(*commands(line=line, argument=80, n=1000))
    await_reason(lab, LEARNED)


def test_an_option_that_limits_the_starts_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    assert_named(lab, 'options', *commands('--delay', 0.3, n=8))


def slow_down(lab, rate):
    harness.run(*f'tc qdisc add dev eth0 root tbf rate {rate} burst 64k latency 50ms'.split(), host=lab.user['host'],
                check=True)


def test_a_host_that_fetches_pages_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    slow_down(lab, '80mbit')
    assert_named(lab, 'fetching', lab.program(), 'pages', '--px-not-here', '--px-slots', 1)


def test_a_host_that_fetches_software_is_named(lab):
    harness.need_virtual_root()
    lab.add('one', '--slots', SLOTS)
    (lab.work / 'env/lib').mkdir(parents=True)
    slow_down(lab, '40mbit')
    assert_named(lab, 'fetching', *commands('--no-shared', n=2 * SLOTS, line=('cat env/lib/*.so >/dev/null; :',)),
                 options=('--prepare', 'head -c 10M /dev/urandom >env/lib/libnew.so'))
    assert json.loads((lab.work / 'found.json').read_text())['steps'][-1]['bytes'] >= 10 << 20


def test_a_saturated_submitter_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    (lab.work / 'script.py').write_text(SLOW_SCRIPT)
    assert_named(lab, 'submitter', sys.executable, 'script.py')


def test_the_branch_number_of_a_detached_job_is_named(lab):
    lab.add('one', '--slots', SLOTS)
    lab.add('two', '--slots', SLOTS)
    harness.run('peer-run', '--detach', '--branch-number', 1, '--', 'sleep', ':::', *[1000] * 9, cwd=lab.work,
                check=True, **lab.user)
    await_reason(lab, NUMBER)


def test_hosts_that_do_not_match_or_are_paused_fetch_nothing(lab, scratch):
    (scratch / 'pause').touch()
    lab.add('one', '--slots', 1)
    lab.add('other', '--slots', SLOTS)
    lab.add('paused', '--slots', 2, '--busy-file', scratch / 'pause')
    lab.start(*commands('--need', 'name!=other', argument=1000))
    await_reason(lab, f'idle slots: 2, {BUSY}, or paused by their owners; 2 of')


def test_full_slots_get_no_cause(lab):
    lab.add('one', '--slots', SLOTS)
    done = lab.bench('--hosts', 1, '--repeats', 1, '--', *commands(n=3 * SLOTS, argument=0.7))
    assert done.returncode == 0 and 'Slots are idle, because' not in done.stdout, done


@pytest.mark.parametrize('kind', ['cancel', 'prune'])
def test_a_search_does_extra_work(lab, kind):
    for name in 'one', 'two', 'three':
        lab.add(name)
    said = assert_named(lab, 'extra_work', lab.program(), kind, '--px-slots', 1, options=('--hosts', 4))
    assert 'limited by extra work' in said and 'Try the likeliest' in said, said
