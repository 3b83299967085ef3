"""Preemption, priorities and accounting between real peers.

    shares.py BUILD_ROOT [PART]      writes TAP"""

import os
import pathlib
import re
import signal
import subprocess
import sys
import time

from department import ALICE, BOB, BUILD, CAROL, HELD, REMOTE, WORK, main, states
import browser
import harness
from harness import observe, run, wait_for


def commands(at):
    peer, gate = at.peer('lab', slots=2), at.close_gate()
    first = at.start(ALICE, *REMOTE, '-k', '--once', '--', 'sh', '-c', HELD, ':::', 'a', 'b', 'c')
    wait_for(lambda: len(states(peer, 'flock')) == 2)
    began = time.monotonic()
    second = at.start(BOB, *REMOTE, '--', 'sh', '-c', HELD, ':::', 'z')
    wait_for((at.project / 'started-z').exists)
    print(f'# the second user has waited {time.monotonic() - began:.1f} s')
    seen = observe(lambda now: now == ['S', 'S', 'T'], lambda: sorted(states(peer, 'flock').values()))
    yield seen == ['S', 'S', 'T'], 'one command is stopped for the second user', seen
    yield (seen := at.tasks()) == {ALICE: (1, 1), BOB: (1, 0)}, 'peer-jobs counts it', seen
    gate.close()
    outputs = [job.communicate(timeout=harness.TIMEOUT_S)[0] for job in (first, second)]
    yield outputs == ['a\nb\nc\n', 'z\n'], 'it goes on afterwards', outputs
    starts = [path.read_text() for path in at.project.glob('started-*')]
    yield starts == ['\n'] * 4, 'no command has started twice', starts


def wide(at):
    peer, gate = at.peer('lab', '--preempt-after', 1, slots=2), at.close_gate()
    first = at.start(ALICE, *REMOTE, '--cpus', 2, '--', 'sh', '-c', HELD, ':::', 'a')
    (pid,) = wait_for(lambda: states(peer, 'flock'))
    later = at.start(ALICE, *REMOTE, '--', 'sh', '-c', HELD, ':::', 'b')
    at.start(BOB, *REMOTE, '-n', 0, '--', 'sleep', 0.3, ':::', *range(2000))
    for state, what in ('T', 'a command with two CPUs is suspended for another user'), ('S', 'and gets its turn again'):
        yield observe(lambda now: now == state, lambda: states(peer, 'flock')[pid]) == state, what
    yield not (at.project / 'started-b').exists(), 'before its user starts another'
    gate.close()
    outputs = [job.communicate(timeout=harness.TIMEOUT_S)[0] for job in (first, later)]
    yield outputs == ['a\n', 'b\n'], 'both finish', outputs


def tasks(at):
    at.peer('lab', '--preempt-after', 0.2, slots=2)
    first = at.start(ALICE, '--need', 'name=lab', WORK, 'lingers', '4 600000')
    wait_for(lambda: at.tasks().get(ALICE, (0,))[0] >= 2)
    done = at.run(BOB, *REMOTE, '--', 'echo', ':::', 'z')
    yield done.stdout == 'z\n', 'tasks in C make room too', done
    first.send_signal(signal.SIGINT)
    yield first.wait(harness.TIMEOUT_S) == 130, 'and can be cancelled'


def priorities(at):
    at.peer('lab')
    gate, log = at.close_gate(), ['--', 'sh', '-c', 'flock -s gate true; echo "$0" >>order', ':::']
    low = at.start(ALICE, *REMOTE, '--priority', -1, *log, *['low'] * 4)
    wait_for(at.tasks)
    high = at.start(ALICE, *REMOTE, '--priority', 3, *log, *['high'] * 2)
    wait_for(lambda: any('name' in job and job['priority'] == 3 for job in at.listed()['jobs']))
    wait_for(lambda: at.status(at.peers[0])['sizes']['reservations'] == 2)
    gate.close()
    codes = [job.wait(harness.TIMEOUT_S) for job in (low, high)]
    order = (at.project / 'order').read_text().split()
    yield codes == [0, 0] and order[:2] == ['low', 'high'], 'the next free slot goes to the higher priority', order


def interfaces(at):
    at.peer('lab')
    script = ('import sys, peerexecutor as p; pool = p.PeerExecutor(*sys.argv[2:], program=sys.argv[1], priority=-4); '
              'pool.submit(abs, 1).result(); sys.stdin.read()')
    user = harness.user_at(at.desk, at.directory / 'home')
    user['env']['PYTHONPATH'] = str(pathlib.Path(__file__).parents[3] / 'tools/python')
    python = [sys.executable, '-c', script, BUILD / 'tools/peer-run', *at.cluster()]
    queens = [BUILD / 'examples/queens', '--px-key', at.key, '--px-join', at.peers[0].address, '--px-slots', 1,
              '--px-priority', 7, '--size', 20]
    for what, priority, command in ('Python', -4, python), ('--px-priority', 7, queens):
        with harness.start(*command, cwd=at.project, stdin=subprocess.PIPE, **user) as program:
            seen = observe(lambda now, n=priority: n in now, lambda: [job['priority'] for job in at.listed()['jobs']])
            program.terminate()
        yield priority in seen, f'{what} sets the priority', seen


def mistakes(at):
    for words, said in ((['--share', 'alice'], 'USER=WEIGHT'), (['--share', 'alice=0'], 'USER=WEIGHT'),
                        (['--desktop', '--in-process'], 'separate processes'),
                        (['--task-group', 'no-such-group'], "no group 'no-such-group'")):
        done = run(BUILD / 'tools/peerd', '--cluster', 'none', *words)
        yield done.returncode in (1, 2) and said in done.stderr, f'peerd refuses {" ".join(words)}', done
    for words in (['--priority', '1.5'], ['--priority', '1001'], ['--every', '0.5'], ['--every', 'daily'],
                  ['--at', '+1h']):
        done = run(BUILD / 'tools/peer-run', '--cluster', 'none', *words, '--', 'true', ':::', 1)
        yield done.returncode == 255 and f'{words[0]}: ' in done.stderr, f'peer-run refuses {" ".join(words)}', done


def accounting(at):
    peer = at.peer('lab', '--http', '127.0.0.1:8080', '--http-token', at.directory / 'token', slots=3)
    at.close_gate()
    for user in ALICE, BOB:
        at.start(user, *REMOTE, '--', 'sh', '-c', HELD, ':::', user)
    done = at.run(CAROL, '--detach', '--shared', '.', '--', 'sh', '-c', HELD, ':::', CAROL)
    yield done.returncode == 0, 'a third user detaches a job', done
    users = sorted([ALICE, BOB, CAROL])
    wait_for(lambda: len(states(peer, 'flock')) == 3)
    yield (seen := sorted({job['user'] for job in at.listed()['jobs']})) == users, 'each job has its user', seen
    for tool, option in ('peer-jobs', '--users'), ('peer-top', '--once'):
        done = at.call(run, ALICE, tool, option)
        seen = re.findall(r'^([a-z]+) +\d+ +0 +\d', done.stdout, re.M)
        yield seen == users, f'{tool} has their slot time', done
    text = run('python3', '-c',
               'import urllib.request as u; print(u.urlopen("http://127.0.0.1:8080/metrics").read().decode())',
               host=peer.host, env={'PATH': os.environ['PATH']}).stdout
    for metric in 'user_slot_seconds_total', 'job_tasks_running':
        seen = sorted(set(re.findall(rf'^peerexec_{metric}{{user="(\w+)"', text, re.M)))
        yield seen == users, f'the metric {metric} has all three', text
    if not browser.find():
        yield True, 'the dashboard # SKIP not installed: chromium'
        return
    with browser.Browser(peer.host) as page:
        page.look()
        page.open('http://127.0.0.1:8080/')
        page.wait('document.querySelectorAll ("#users li").length === 3')
        rows = page.value('[...document.querySelectorAll ("#users li")].map ((one) => one.innerText)')
        yield [row.split()[0] for row in rows] == users and all('of slot time' in row for row in rows), \
            'the dashboard has their slot time', rows
        heads = page.value('document.querySelector ("#jobs").textContent')
        yield all(f'by {user}' in heads for user in users), 'and the user of each job', heads
        yield not page.said, 'the browser has nothing to complain about', page.said


def queue(at):
    """A peer has some warm executors and a few in use, each of two processes, however many jobs wait."""
    peers, gate = [at.peer('lab'), at.peer('spare')], at.close_gate()
    n = int(os.environ.get('PX_TEST_JOBS', 60))
    ids = [at.run(ALICE, '--detach', '--shared', '.', '--', 'sh', '-c', HELD, ':::', i).stdout.strip()
           for i in range(n)]
    counts = [len(harness.descendants_of(peer.process.pid)) for peer in peers]
    print(f'# {n} detached jobs: {counts} processes')
    yield all(ids) and max(counts) <= 32, 'jobs that wait have no process', counts
    gate.close()
    outputs = [at.run(ALICE, '--attach', one).stdout for one in ids]
    yield outputs == [f'{i}\n' for i in range(n)], 'all of them run', outputs


main(commands, wide, tasks, priorities, interfaces, mistakes, accounting, queue)
