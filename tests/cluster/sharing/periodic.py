"""peer-run --every between real peers.

    periodic.py BUILD_ROOT [PART]      writes TAP"""

import re
import signal

from department import ALICE, BUILD, WORK, main
import harness
from harness import run, wait_for


def series(at):
    return [job for job in at.listed()['jobs'] if 'periodic' in job]


def commands(at):
    peers, log = [at.peer(f'lab{i}') for i in range(4)], at.project / 'log'
    log.touch()
    done = at.run(ALICE, '--every', 4, '--shared', '.', '--', 'sh', '-c', 'echo "$0" >>log; wc -l <log', ':::', 'ran')
    yield done.returncode == 0 and len(name := done.stdout.strip()) == 39, 'the job is detached', done
    jobs = wait_for(lambda: [job for job in series(at) if job['periodic']['last'] and job['state'] == 'waiting'])
    last = jobs[0]['periodic']
    yield last['last_state'] == 'done' and (last['next'] - last['last']) % 4 == 0, 'the next start is on its grid', jobs
    table = at.call(run, ALICE, 'peer-jobs').stdout
    yield re.search(f'{ALICE} .*every 4s, next 2.*, last 2.* done', table), 'peer-jobs shows both', table
    result = at.run(ALICE, '--result', name)
    yield result.returncode == 0 and int(result.stdout) >= 1, '--result prints the last occurrence', result
    for _ in range(2):
        holder = wait_for(lambda: [one['name']
                                   for one in harness.top(BUILD, peers[-1].address, '--key', at.key, host=at.desk)
                                   if any('start_ms' in job for job in one['jobs'])])[0]
        lost = next(peer for peer in peers if peer.name == holder)
        lost.kill()
        peers.remove(lost)
        n = len(log.read_text().split())
        wait_for(lambda n=n: len(log.read_text().split()) >= n + 2)
    yield True, 'it goes on after the loss of two peers that held it'
    done = at.run(ALICE, '--cancel', name)
    yield done.returncode == 0, 'it can be cancelled', done
    wait_for(lambda: not series(at))
    n_runs, n_known = len(log.read_text().split()), len(at.listed('--all')['jobs'])
    yield n_runs >= 5 and n_known, 'and is gone then', n_runs


def files(at):
    at.peer('lab0'), at.peer('lab1')
    name = at.run(ALICE, '--every', 2, '--', 'sh', '-c', 'date +%s%N >"$0"', ':::', 'stamp').stdout.strip()
    stamps = []
    for _ in range(2):
        done = at.run(ALICE, '--attach', name)
        yield done.returncode == 0, '--attach waits for the next occurrence', done
        stamps.append(int((at.project / 'stamp').read_text()))
    yield stamps[0] < stamps[1], 'and fetches its files each time', stamps


def tasks(at):
    """Each occurrence takes longer than the period."""
    at.peer('lab0'), at.peer('lab1'), at.peer('lab2')
    done = at.run(ALICE, '--every', 1, '--at', '+2s', WORK, 'lingers', '1 1500')
    yield done.returncode == 0, 'a task is repeated too', done
    starts = set()
    wait_for(lambda: starts.update(job['periodic']['last'] for job in series(at)) or len(starts - {0}) >= 3)
    starts = sorted(starts - {0})
    yield all(later - earlier >= 2 for earlier, later in zip(starts, starts[1:])), 'occurrences never overlap', starts
    done = at.run(ALICE, '--cancel', done.stdout.strip())
    yield done.returncode == 0 and wait_for(lambda: not series(at)), 'a running one is cancelled with its series', done


def silent_host(at):
    """The search for the current occurrence waits for a frozen peer, which takes longer than the period."""
    at.peer('lab0'), at.peer('lab1')
    name = at.run(ALICE, '--every', 1, '--', 'true', ':::', 'x').stdout.strip()
    wait_for(lambda: [job for job in series(at) if job['periodic']['last']])
    frozen = at.peer('lab2')
    wait_for(lambda: len(harness.top(BUILD, frozen.address, '--key', at.key, host=at.desk)) == 3)
    frozen.process.send_signal(signal.SIGSTOP)
    try:
        done = at.run(ALICE, '--cancel', name)
    finally:
        frozen.kill()
    yield done.returncode == 0 and wait_for(lambda: not series(at)), 'a series is cancelled beside a silent host', done


def restart(at):
    host = at.lan.host()
    peer = at.peer('lab', '--journal', at.directory / 'journal', host=host)
    log = at.project / 'log'
    log.touch()
    at.run(ALICE, '--every', 2, '--shared', '.', '--', 'sh', '-c', 'echo "$0" >>log', ':::', 'ran')
    wait_for(lambda: len(log.read_text().split()) >= 2)
    peer.kill()
    n = len(log.read_text().split())
    at.peer('lab', '--journal', at.directory / 'journal', host=host)
    yield wait_for(lambda: len(log.read_text().split()) >= n + 3), 'the only peer goes on from its journal'


main(commands, files, tasks, silent_host, restart)
