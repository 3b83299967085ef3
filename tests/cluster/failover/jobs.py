"""The jobs of a cluster by id, from any peer: lists, progress, cancelling.

    jobs.py BUILD_DIRECTORY [PART]...      writes TAP; a part is a function, as "listed"
    jobs.py BUILD_DIRECTORY --hosts        the same between hosts of a LAN of its own"""

import json
import os
import pathlib
import pty
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
import journal  # noqa: E402
from harness import TIMEOUT_S, Lan, Peerd, Tap, run, start, wait_for  # noqa: E402
from heirs import DETECT_MS, Cluster  # noqa: E402

N_TASKS, TASK_MS = 60, 500
PUBLIC = 26  # digits of an id without its secret
SUBMITTER = 'laptop'
USER = 'nobody'  # who runs no peer


def jobs(build, peer, *options, host=None):
    """Return all jobs that the peer knows."""
    command = build / 'tools/peer-jobs', '--json', '--join', peer.address, *options
    done = harness.observe(lambda done: 'no answer in' not in done.stderr, lambda: run(*command, host=host))
    assert done.returncode == 0, done
    return json.loads(done.stdout)['jobs']


def is_working(build, peer):
    return wait_for(lambda: harness.look(build, peer.address, peer.host))['runs']


def detach(cluster, *task):
    work = cluster.build / 'tests/cluster/work.so'
    left = cluster.run(cluster.peers[0], '--name', SUBMITTER, '--detach', work, *task)
    assert left.returncode == 0, left
    return left.stdout.strip()


def listed(build):
    """The submitter has left, then the peer that runs the root is killed."""
    with Cluster(build, 4) as cluster:
        began = time.time()
        job_id = detach(cluster, 'lingers', f'{N_TASKS} {TASK_MS}')
        wanted = {'id': job_id[:PUBLIC], 'name': 'work.lingers', 'submitter': SUBMITTER, 'state': 'running',
                  'starts': 0}

        def fits(found):
            return len(found) == 1 and wanted.items() <= found[0].items() and \
                int(began) <= found[0]['since'] <= time.time()

        def advances():
            found = jobs(cluster.build, cluster.peers[0])
            return found if found and found[0]['heirs'] >= 2 and 0 < found[0]['done'] < found[0]['known'] else None
        found = wait_for(advances)
        yield found[0]['known'] == N_TASKS, 'a job is listed with its progress and heirs', found
        seen = [jobs(cluster.build, peer) for peer in cluster.peers]
        yield all(map(fits, seen)), 'each peer lists it', seen
        runner = wait_for(lambda: next((p for p in cluster.peers if 'runs here, with' in p.log.read_text()), None))
        runner.kill()
        cluster.peers.remove(runner)
        seen = [jobs(cluster.build, peer) for peer in cluster.peers]
        yield all(map(fits, seen)), 'its name, submitter and time outlive the peer that ran it', seen
        heard = cluster.attach(cluster.peers[0], job_id[:PUBLIC])
        yield heard.stdout == f'lingered {N_TASKS}', 'it is waited for without its secret', heard
        found = jobs(cluster.build, cluster.peers[1])
        yield not found, 'then it is no longer listed', found
        found = jobs(cluster.build, cluster.peers[1], '--all')
        yield [job['state'] for job in found] == ['done'], 'but with --all, as done', found
        late = cluster.run(cluster.peers[1], '--cancel', job_id)
        yield (late.returncode, late.stdout) == (1, '') and 'has already finished' in late.stderr, \
            'and cannot be cancelled any more', late


def lost(build):
    """The submitter and the only heir are killed at once. The others have worked for the job."""
    with Cluster(build, 3) as cluster:
        job, job_id = cluster.submit('work.lingers', f'{N_TASKS} {2 * TASK_MS}')
        heir = next(peer for peer in cluster.peers if '-> heir' in peer.log.read_text())
        others = [peer for peer in cluster.peers if peer is not heir]
        wait_for(lambda: all(is_working(cluster.build, peer) for peer in others))
        heir.kill()
        job.kill()
        job.wait()

        def state():
            return [found['state'] for found in jobs(cluster.build, others[0]) if found['id'] == job_id[:PUBLIC]]
        wait_for(lambda: state() == ['lost'])
        time.sleep(2 * DETECT_MS / 1000)  # no event tells that nothing changes
        yield state() == ['lost'], 'a job whose last heir has died is lost', others[0].log.read_text()


def on_terminal(*command):
    """Exit code, standard output, and what the terminal showed."""
    here, there = pty.openpty()
    with start(*command, stdout=subprocess.PIPE, stderr=there) as process:
        os.close(there)
        shown = b''
        try:
            while part := os.read(here, 4096):
                shown += part
        except OSError:  # the other end is closed
            pass
        os.close(here)
        return process.wait(timeout=TIMEOUT_S), process.stdout.read(), shown.decode()


def progress(build):
    with Cluster(build, 3) as cluster:
        job_id = detach(cluster, 'lingers', f'{N_TASKS} {TASK_MS}')
        code, result, shown = on_terminal(cluster.build / 'tools/peer-run', '--join', cluster.peers[1].address,
                                          '--attach', job_id)
        done = [int(n) for n in re.findall(rf'\r(\d+)/{N_TASKS} subtasks done', shown)]
        yield code == 0 and result == f'lingered {N_TASKS}' and done == sorted(done) and len(set(done)) > 1, \
            f'--attach shows how far the job is: {sorted(set(done))}', shown


def restarted(build):
    """All peers are killed at once, and start again with what they have on disk."""
    with journal.Cluster(build) as cluster:
        peers = [cluster.start('p0')]
        peers.append(cluster.start('p1', join=peers[0]))
        left = cluster.run(peers[0], '--name', SUBMITTER, '--detach', cluster.build / 'tests/cluster/work.so', 'wait')
        wanted = {'id': left.stdout[:PUBLIC], 'name': 'work.wait', 'submitter': SUBMITTER, 'state': 'running'}
        wait_for(lambda: [job for job in jobs(cluster.build, peers[0]) if job['heirs']])
        journal.cut_power(peers)
        peers = [cluster.start('p0')]
        peers.append(cluster.start('p1', join=peers[0]))
        wait_for(lambda: [job for job in jobs(cluster.build, peers[1]) if wanted.items() <= job.items()])
        yield True, 'a job is listed with its name and submitter after all peers were killed and started again'
        ended = cluster.run(peers[1], '--cancel', left.stdout.strip())
        yield ended.returncode == 0, 'and can be cancelled', f'{ended}\n{cluster.log()}'


def without_copies(build):
    """Such a job belongs to its submitter. The user who runs its peer can cancel it on that host."""
    with Cluster(build, 2) as cluster:
        job = start(cluster.build / 'tools/peer-run', '--name', SUBMITTER, '--join', cluster.peers[0].address,
                    cluster.build / 'tests/cluster/work.so', 'wait', stderr=subprocess.PIPE)
        found = wait_for(lambda: jobs(cluster.build, cluster.peers[1]))
        yield (found[0]['submitter'], found[0]['name'], found[0]['heirs']) == (SUBMITTER, 'work.wait', 0), \
            'a job without copies is listed', found
        heard = cluster.attach(cluster.peers[1], found[0]['id'])
        yield heard.returncode == 1 and 'only its submitter can receive its result' in heard.stderr, \
            'to wait for it is refused', heard
        ended = cluster.run(cluster.peers[1], '--cancel', found[0]['id'])
        yield ended.returncode == 0, 'its user cancels it by the listed id', ended
        if ended.returncode:
            job.kill()
        said = job.communicate(timeout=TIMEOUT_S)[1]
        yield job.returncode == 1 and 'cancelled on request' in said, 'and its submitter hears that', said


def cancelled_as_a_whole(build):
    """On the host of the peer that runs the root. No heir may take it over."""
    with Cluster(build, 3) as cluster:
        job_id = detach(cluster, 'wait')
        cancel = [build / 'tools/peer-run', '--join', cluster.peers[1].address, '--cancel', job_id[:PUBLIC]]
        if os.geteuid() == 0 and run('cat', cancel[0], user=USER, text=False).returncode == 0:
            refused = run(*cancel, user=USER, group=65534, extra_groups=[], cwd='/')
            yield refused.returncode == 4 and "lacks the job's secret" in refused.stderr, \
                'another user of the host cannot cancel a job by the listed id', refused
        else:
            yield True, 'another user cancels a job # SKIP needs root, and a build that other users can read'
        ended = run(*cancel)
        yield ended.returncode == 0, 'the user of a peer cancels a job that runs there by the listed id', ended
        time.sleep(3 * DETECT_MS / 1000)  # no event tells that nothing begins
        # Jobs of another test are there, too, if a peer has the port of one that it has killed.
        found = [job for job in jobs(cluster.build, cluster.peers[2], '--all') if job['id'] == job_id[:PUBLIC]]
        yield [job['state'] for job in found] == ['cancelled'], 'no heir goes on with it', found


def mistakes(build):
    tool = build / 'tools/peer-jobs'
    for code, words, *arguments in ((2, 'name a peer', '--cluster', 'none'), (2, 'unexpected argument', 'x'),
                                    (2, 'no such option', '--nonsense'), (1, 'no answer', '--join', '127.0.0.1:1'),
                                    (2, 'nowhere', '--join', 'nowhere')):
        done = run(tool, *arguments)
        yield done.returncode == code and words in done.stderr, f'peer-jobs {" ".join(arguments)}: {code}', done
    with Cluster(build, 1) as cluster:
        done = run(tool, '--join', cluster.peers[0].address)
        yield (done.returncode, done.stdout) == (0, '') and 'no jobs' in done.stderr, 'no jobs: it says so', done


def from_another_host(build):
    """Two hosts: only the one that runs the root can cancel without the secret."""
    work = build / 'tests/cluster/work.so'
    with Lan() as lan, tempfile.TemporaryDirectory() as directory:
        here, there = lan.host(), lan.host()
        options = {'modules': ('tests/cluster/work.so',)}
        with Peerd(build, directory, 'here', '--listen', f'tcp://{here.address}:*', host=here, **options) as first, \
                Peerd(build, directory, 'there', '--listen', f'tcp://{there.address}:*', '--join', first.address,
                      host=there, **options) as second:
            wait_for(lambda: len(harness.top(build, first.address, host=here)) == 2)
            left = run(build / 'tools/peer-run', '--quiet', '--join', second.address, '--copies', 1, '--detach',
                       work, 'wait', host=there)
            job_id = left.stdout.strip()
            yield len(job_id) == 39, 'a job is left alone', left

            def runs():
                return next((p for p in (first, second) if is_working(build, p)), None)
            runner = wait_for(runs)
            other = here if runner is second else there
            found = jobs(build, first, host=other)
            yield [job['id'] for job in found] == [job_id[:PUBLIC]], 'another host lists it', found
            cancel = [build / 'tools/peer-run', '--quiet', '--join', runner.address, '--cancel']
            refused = run(*cancel, job_id[:PUBLIC], **harness.user_at(other, pathlib.Path(directory) / 'home'))
            yield refused.returncode == 4 and "lacks the job's secret" in refused.stderr, \
                'another user on another host cannot cancel it by the listed id', refused
            found = jobs(build, first, host=here)
            yield [job['state'] for job in found] == ['running'], 'and it runs on', found
            ended = run(*cancel, job_id, host=other)
            yield ended.returncode == 0, 'but it can with the whole id', ended


PARTS = [listed, lost, restarted, progress, without_copies, cancelled_as_a_whole, mistakes]


def main():
    hosts = '--hosts' in sys.argv
    if hosts:
        harness.enter_own_network()
    tap = Tap()
    build = harness.public_build(sys.argv[1])
    parts = [globals()[name] for name in sys.argv[2:] if name != '--hosts']
    tap.run(*[part(build) for part in parts or ([from_another_host] if hosts else PARTS)])
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
