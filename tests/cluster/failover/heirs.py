"""Jobs that outlive the process that submitted them, on real peers.

    heirs.py BUILD_DIRECTORY      writes TAP"""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import TIMEOUT_S, Peerd, Tap, run, start, wait_for  # noqa: E402

N_TASKS, TASK_MS = 24, 250
DETECT_MS = 2500  # the default; with much less, a peer that pauses for a second would be declared dead
SUBMITTER = 'submitter'
IN_FLIGHT = N_TASKS // 2  # subtasks that may run again, on a busy host


class Cluster(contextlib.ExitStack):
    """Peers that have the tests' module."""

    def __init__(self, build, n, modules=('tests/cluster/work.so',), detect_ms=DETECT_MS, journals=False):
        super().__init__()
        self.build = pathlib.Path(build).resolve()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.peers = []
        detect = ['--detect-ms', detect_ms] if detect_ms else []
        for i in range(n):
            join = ['--join', self.peers[0].address] if self.peers else []
            journal = ['--journal', self.directory / f'p{i}-journal'] if journals else []
            self.peers.append(self.enter_context(Peerd(
                self.build, self.directory, f'p{i}', '--log-level', 'debug', *detect, *join, *journal,
                modules=modules)))

    def submit(self, task, text, copies=1):
        """A process with a job, and the job's id. Its heirs have the job already."""
        said = self.directory / 'said'
        with said.open('w') as output:
            job = start(self.build / 'tests/cluster/job', '--name', SUBMITTER, '--copies', copies, 1,
                        self.peers[0].address, len(self.peers), self.build / 'tests/cluster/work.so', task, text,
                        stdout=output)
        wait_for(lambda: 'started' in said.read_text() or job.poll() is not None)
        wait_for(lambda: sum('-> heir' in peer.log.read_text() for peer in self.peers) == copies)
        return job, said.read_text().split()[1]

    def run(self, peer, *arguments):
        return run(self.build / 'tools/peer-run', '--quiet', '--join', peer.address, *arguments)

    def attach(self, peer, job_id):
        return self.run(peer, '--attach', job_id)


def runs(folder):
    """How many subtasks have ended, each time that one has run."""
    return sum(len(file.read_text()) for file in folder.iterdir() if not file.is_fifo())


class HeldJob:
    """A job of work.marks that cannot end before release (): on every peer, the mark of one subtask is a FIFO."""

    def __init__(self, cluster, n_tasks=N_TASKS, copies=1):
        self.cluster, self.marks, self.fifo = cluster, cluster.directory / 'marks', cluster.directory / 'gate'
        self.marks.mkdir()
        os.mkfifo(self.fifo)
        for name in SUBMITTER, *(peer.name for peer in cluster.peers):
            os.link(self.fifo, self.marks / f'{n_tasks // 2}.{name}')
        self.submitter, self.id = cluster.submit('work.marks', f'{n_tasks} {TASK_MS} {self.marks}', copies)
        cluster.callback(self.kill_submitter)

    def kill_submitter(self):
        self.submitter.kill()
        self.submitter.wait()

    def release(self):
        self.reader = self.cluster.enter_context(open(os.open(self.fifo, os.O_RDONLY | os.O_NONBLOCK), 'rb', 0))

    def count_runs(self):
        """Return how often subtasks have ended. Call it once, after release ()."""
        return runs(self.marks) + len(self.reader.read() or b'')


def submitter_killed(build):
    with Cluster(build, 2) as cluster:
        job = HeldJob(cluster)
        job.kill_submitter()
        job.release()
        for peer in cluster.peers:
            heard = cluster.attach(peer, job.id)
            yield heard.stdout == f'marked {N_TASKS}', f'a job whose submitter was killed ends: {peer.name} tells', \
                f'{heard}\n{"".join(p.log.read_text() for p in cluster.peers)}'


def results_kept(build):
    with Cluster(build, 2) as cluster:
        job = HeldJob(cluster)
        wait_for(lambda: runs(job.marks) >= N_TASKS // 2)
        job.kill_submitter()
        before = runs(job.marks)
        job.release()
        heard = cluster.attach(cluster.peers[1], job.id)
        log = ''.join(peer.log.read_text() for peer in cluster.peers)
        yield heard.stdout == f'marked {N_TASKS}', 'a repeated root has the right result', f'{heard}\n{log}'
        known, repeated = log.count('-> 1 are known'), job.count_runs() - N_TASKS
        yield known > 0 and repeated <= IN_FLIGHT, \
            f'and finds results of its finished subtasks ({known} known, {repeated} ran again)', \
            f'{before} had ended\n{log}'


def program_brought(build):
    with Cluster(build, 1, modules=()) as cluster:
        job = HeldJob(cluster, n_tasks=2)
        job.kill_submitter()
        job.release()
        heard = cluster.attach(cluster.peers[0], job.id)
        yield heard.stdout == 'marked 2', 'a peer without the program gets it, to be an heir', \
            f'{heard}\n{cluster.peers[0].log.read_text()}'


def unknown_job(build):
    with Cluster(build, 2) as cluster:
        heard = cluster.attach(cluster.peers[0], '0' * 39)
        lost = 'no reachable peer knows this job' in heard.stderr
        yield heard.returncode == 1 and lost, 'an unknown job is lost', heard
        for wrong, why in (('', 'no id is given'), ('x', 'it has 1 character,'), (39 * 'u', 'is invalid; an id')):
            heard = cluster.attach(cluster.peers[0], wrong)
            yield heard.returncode == 2 and why in heard.stderr, f"the id '{wrong}' is refused", heard


def detached(build):
    with Cluster(build, 3) as cluster:
        first, second = cluster.peers[:2]
        work = cluster.build / 'tests/cluster/work.so'
        left = cluster.run(first, '--detach', work, 'lingers', f'{N_TASKS} {TASK_MS}')
        job_id = left.stdout.strip()
        yield left.returncode == 0 and len(job_id) == 39, '--detach prints an id', left
        heard = cluster.attach(second, job_id)
        yield heard.stdout == f'lingered {N_TASKS}', '--attach waits', heard
        wrong = run(cluster.build / 'tools/peer-run', '--detach', '--local', 1, work, 'wait')
        yield wrong.returncode == 2 and '--local' in wrong.stderr, '--detach needs peers that stay', wrong
        heard = cluster.run(first, '--result', job_id[:26])
        yield heard.stdout == f'lingered {N_TASKS}', 'and then --result has it, too, without the secret', heard


def left_alone(build):
    """Jobs that take no time: they would end, or begin twice, before their submitter has left. The root itself writes
    the mark, because a subtask may be repeated if its worker is slow."""
    n_jobs = 8
    with Cluster(build, 2) as cluster:
        marks = cluster.directory / 'marks'
        marks.mkdir()
        work = cluster.build / 'tests/cluster/work.so'
        left = [cluster.run(cluster.peers[0], '--detach', work, *task)
                for task in n_jobs * [('mark', f'0 0 {marks}')] + [('print', 'hello'), ('die', '')]]
        ids = [one.stdout.strip() for one in left]
        yield all(one.returncode == 0 for one in left) and {len(name) for name in ids} == {39}, \
            '--detach prints the id of a short job, also of one that prints or fails', left
        heard = [cluster.attach(cluster.peers[1], name) for name in ids]
        marked = (1).to_bytes(8, sys.byteorder).decode()
        yield [one.stdout for one in heard] == n_jobs * [marked] + ['hello', ''] and heard[-1].returncode == 3, \
            'which leads to its outcome', heard
        yield runs(marks) == n_jobs, 'and its root begins once', f'{runs(marks)} runs of {n_jobs}'
        stays = run(cluster.build / 'tests/cluster/job', '--copies', 1, '--leave', 1, '--leave-ms', 200, 1,
                    cluster.peers[0].address, 2, work, 'work.lingers', '2 10')
        yield 'lingered 2' in stays.stdout, 'an application may stay after it has left its job alone', stays
        alone = run(cluster.build / 'tools/peer-run', '--cluster', 'none', '--detach', work, 'print', 'hello')
        yield alone.returncode == 5 and not alone.stdout and 'too few other peers' in alone.stderr, \
            'without another peer nothing begins', alone


def nobody_goes_on(build):
    """The only other peer cannot run the program, but keeps the outcome."""
    with Cluster(build, 0) as cluster:
        peer = cluster.enter_context(Peerd(cluster.build, cluster.directory, 'other', '--programs', 'none', modules=()))
        job = run(cluster.build / 'tests/cluster/job', '--copies', 1, '--leave-ms', 300, 1, peer.address, 1,
                  cluster.build / 'tests/cluster/work.so', 'work.lingers', '2 10')
        yield 'lingered 2' in job.stdout, 'a root that no other peer takes begins where it was submitted', job
        job_id = job.stdout.split()[1]
        heard = cluster.attach(peer, job_id)
        yield heard.stdout == 'lingered 2', 'and another peer tells its outcome', heard


def cancelled(build):
    with Cluster(build, 3) as cluster:
        work = cluster.build / 'tests/cluster/work.so'
        job_id = cluster.run(cluster.peers[0], '--detach', work, 'wait').stdout.strip()
        waiting = start(cluster.build / 'tools/peer-run', '--join', cluster.peers[1].address, '--attach', job_id,
                        stderr=subprocess.PIPE)
        early = cluster.run(cluster.peers[2], '--result', job_id)
        yield early.returncode == 4 and 'has not finished' in early.stderr, '--result does not wait', early
        ended = cluster.run(cluster.peers[2], '--cancel', job_id)
        yield ended.returncode == 0, '--cancel ends a job', \
            f'{ended}\n{"".join(peer.log.read_text() for peer in cluster.peers)}'
        if ended.returncode:
            waiting.kill()
        said = waiting.communicate(timeout=TIMEOUT_S)[1]
        yield waiting.returncode == 1 and 'cancelled' in said, 'and those who wait for it hear that', said


def limited(build):
    with Cluster(build, 2) as cluster:
        work = cluster.build / 'tests/cluster/work.so'
        job_id = cluster.run(cluster.peers[0], '--detach', '--timeout', 3, work, 'wait').stdout.strip()
        heard = cluster.attach(cluster.peers[1], job_id)
        yield heard.returncode == 4, 'the time limit of a job outlives its submitter', heard
        left = run(cluster.build / 'tests/cluster/job', '--copies', 1, '--timeout-ms', 1500, '--leave', 1, 1,
                   cluster.peers[0].address, len(cluster.peers), work, 'work.wait', '')
        yield 'code PX_ETIMEOUT' in left.stdout, 'and a job that was left alone keeps it while its peer is there', left


def printed(build):
    with Cluster(build, 2) as cluster:
        work = cluster.build / 'tests/cluster/work.so'
        job_id = cluster.run(cluster.peers[0], '--detach', '--at', '+2s', work, 'print', 'hello').stdout.strip()
        heard = cluster.attach(cluster.peers[1], job_id)
        all_there = all(text in heard.stderr for text in ('out hello', 'err hello', 'end hello'))
        yield heard.stdout == 'hello' and all_there, 'what its tasks printed last comes with the outcome', heard


def last_one_left(build):
    """Each peer that runs the root is killed, until there is only one."""
    with Cluster(build, 4) as cluster:
        job = HeldJob(cluster, copies=4)
        left = list(cluster.peers)
        job.kill_submitter()
        while len(left) > 1:
            runner = wait_for(lambda: next((p for p in left if 'runs here, with' in p.log.read_text()), None))
            runner.kill()
            left.remove(runner)
        job.release()
        heard = cluster.attach(left[0], job.id)
        yield heard.stdout == f'marked {N_TASKS}', 'a job ends although all peers but one were killed', \
            f'{heard}\n{left[0].log.read_text()}'


def frozen(build):
    with Cluster(build, 2) as cluster:
        job = HeldJob(cluster)
        job.submitter.send_signal(signal.SIGSTOP)
        job.release()
        heard = cluster.attach(cluster.peers[0], job.id)
        yield heard.stdout == f'marked {N_TASKS}', 'a job whose submitter is frozen ends', heard
        job.submitter.send_signal(signal.SIGCONT)
        code = job.submitter.wait(timeout=TIMEOUT_S)
        said = (cluster.directory / 'said').read_text()
        yield code == 0 and f'marked {N_TASKS}' in said, 'and the submitter hears the outcome when it is back', said


def main():
    tap = Tap()
    build = sys.argv[1]
    only = sys.argv[2:]
    if only:
        tap.run(*[globals()[name](build) for name in only])
        sys.exit(tap.end())
    tap.run(submitter_killed(build), results_kept(build), program_brought(build), unknown_job(build), detached(build),
            left_alone(build), nobody_goes_on(build),
            cancelled(build), limited(build), printed(build), last_one_left(build), frozen(build))
    sys.exit(tap.end())


if __name__ == '__main__':
    main()
