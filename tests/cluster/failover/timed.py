"""Jobs with a start time, on real peers.

    timed.py BUILD_DIRECTORY [PART]...      writes TAP"""

import contextlib
import json
import pathlib
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, run, wait_for  # noqa: E402
from heirs import runs  # noqa: E402

N_TASKS, TASK_MS = 4, 50
LONG_MS = 1000  # for a job that lasts while its peer is lost
HOUR_S = 3600
WAITS = 'start of the job has not come'


class Cluster(contextlib.ExitStack):
    """Peers whose clocks the test sets."""

    def __init__(self, build, n, ahead_s=0):
        super().__init__()
        self.build = pathlib.Path(build).resolve()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.marks = self.directory / 'marks'
        self.marks.mkdir()
        self.clock = self.directory / 'clock'
        self.set_clocks(ahead_s)
        self.environment = dict(harness.ENVIRONMENT, PX_TEST_CLOCK=str(self.clock),
                                LD_PRELOAD=str(self.build / 'tests/cluster/wrong_clock.so'))
        self.peers = []
        for i in range(n):
            self.start(f'p{i}')

    def start(self, name):
        """A peer with a journal, also one that was there before."""
        join = ['--join', self.peers[0].address] if self.peers else []
        self.peers.append(self.enter_context(Peerd(
            self.build, self.directory, name, '--log-level', 'debug', '--no-speculation',
            *join, '--journal', self.directory / f'{name}-journal', modules=['tests/cluster/work.so'],
            env=self.environment)))

    def set_clocks(self, ahead_s):
        """Set the clocks of all peers ahead; the clock of the test stays right."""
        new = self.directory / 'new'
        new.write_text(str(ahead_s))
        new.rename(self.clock)

    def run(self, peer, *arguments):
        return run(self.build / 'tools/peer-run', '--join', peer.address, *arguments, env=self.environment)

    def detach(self, *options, task_ms=TASK_MS):
        """Leave a job alone. Returns its id."""
        left = self.run(self.peers[0], '--quiet', '--detach', *options, self.build / 'tests/cluster/work.so', 'marks',
                        f'{N_TASKS} {task_ms} {self.marks}')
        assert left.returncode == 0, left
        return left.stdout.strip()

    def attach(self, peer, job_id):
        return self.run(peer, '--quiet', '--attach', job_id)

    def holder(self):
        """The peer that waits for the start of the job."""
        return wait_for(lambda: next((peer for peer in self.peers
                                      if peer.process.poll() is None and WAITS in peer.log.read_text()), None))

    def wait_for_standby(self, holder):
        """Wait until another peer has the job: --detach returns as soon as one peer has it."""
        wait_for(lambda: any('-> heir' in peer.log.read_text() for peer in self.peers if peer is not holder))

    def logs(self):
        return ''.join(peer.log.read_text() for peer in self.peers)


def alone(build):
    began_s = time.monotonic()
    heard = run(build / 'tools/peer-run', '--at', '+2s', build / 'tests/cluster/work.so', 'lingers', '1 1')
    yield heard.stdout == 'lingered 1' and time.monotonic() - began_s >= 2, 'a job waits for its start time', heard
    yield 'the job starts at' in heard.stderr and '(in 2 s)' in heard.stderr, \
        'and its submitter says when that is', heard
    heard = run(build / 'tools/peer-run', '--at', '2020-01-01T10:00Z', build / 'tests/cluster/work.so', 'wait')
    yield heard.returncode == 2 and 'which is in the past' in heard.stderr, 'a time that has passed is refused', heard


def handed_on(build):
    with Cluster(build, 3) as cluster:
        start_s = time.time() + 6
        job_id = cluster.detach('--at', f'@{int(start_s) + 1}')
        holder = cluster.holder()
        cluster.wait_for_standby(holder)
        holder.kill()
        left = next(peer for peer in cluster.peers if peer is not holder)
        early = runs(cluster.marks) if time.time() < start_s else 0
        heard = cluster.attach(left, job_id)
        yield heard.stdout == f'marked {N_TASKS}' and time.time() >= start_s and not early, \
            'a job begins at its time though its submitter and the peer that waited are lost', \
            f'{heard}\n{cluster.logs()}'
        yield runs(cluster.marks) == N_TASKS, 'and it begins once', f'{runs(cluster.marks)} runs\n{cluster.logs()}'


def clock_behind(build):
    """The start is a minute ago, but the clocks of the peer and the submitter are an hour behind."""
    with Cluster(build, 1, -HOUR_S) as cluster:
        job_id = cluster.detach('--at', f'@{int(time.time()) - 60}')
        cluster.holder()
        time.sleep(2)  # no event tells that nothing begins
        yield runs(cluster.marks) == 0, 'a job does not begin before the clock of its peer says so', cluster.logs()
        cluster.set_clocks(0)
        heard = cluster.attach(cluster.peers[0], job_id)
        yield heard.stdout == f'marked {N_TASKS}', 'and begins when the clock is set forward', \
            f'{heard}\n{cluster.logs()}'


def clock_back(build):
    """The clock is set back when the job has begun, and its peer is lost."""
    with Cluster(build, 2) as cluster:
        job_id = cluster.detach('--at', '+1h', '--replicas', 2, task_ms=LONG_MS)
        holder = cluster.holder()
        cluster.wait_for_standby(holder)
        cluster.set_clocks(HOUR_S)
        # the heir has been told before the root gets a process
        wait_for(lambda: 'started for module' in holder.log.read_text().partition('root begins')[2])
        cluster.set_clocks(-HOUR_S)
        holder.kill()
        left = next(peer for peer in cluster.peers if peer is not holder)
        heard = cluster.attach(left, job_id)
        yield heard.stdout == f'marked {N_TASKS}', 'a job that has begun does not wait again', \
            f'{heard}\n{cluster.logs()}'


def after_power_cut(build):
    """All peers are killed while the job waits, and one of them starts again."""
    with Cluster(build, 2) as cluster:
        start_s = int(time.time()) + 8
        job_id = cluster.detach('--at', f'@{start_s}', '--copies', 2)
        cluster.holder()
        wait_for(lambda: all('-> heir' in (log := peer.log.read_text()) and 'entries synced' in log
                             for peer in cluster.peers))
        for peer in cluster.peers:
            peer.kill()
        cluster.peers.clear()
        cluster.start('p1')
        heard = cluster.attach(cluster.peers[0], job_id)
        yield heard.stdout == f'marked {N_TASKS}' and time.time() >= start_s and runs(cluster.marks) == N_TASKS, \
            'a job that a journal brings back still waits for its start', f'{heard}\n{cluster.logs()}'


def cancelled(build):
    with Cluster(build, 2) as cluster:
        job_id = cluster.detach('--at', '+1h')
        cluster.holder()
        listed = run(cluster.build / 'tools/peer-jobs', '--json', '--join', cluster.peers[0].address)
        found = json.loads(listed.stdout)['jobs'][0]
        yield found['state'] == 'waiting' and 0 < found['starts'] - time.time() <= HOUR_S, \
            'peer-jobs says when a job starts', f'{listed}\n{cluster.logs()}'
        ended = cluster.run(cluster.peers[1], '--cancel', job_id)
        heard = cluster.attach(cluster.peers[0], job_id)
        yield ended.returncode == 0 and 'cancelled' in heard.stderr, 'a job that waits can be cancelled', \
            f'{ended}\n{heard}\n{cluster.logs()}'


def limited(build):
    """The time limit is shorter than the wait."""
    with Cluster(build, 2) as cluster:
        began_s = time.monotonic()
        job_id = cluster.run(cluster.peers[0], '--quiet', '--detach', '--at', '+4s', '--timeout', 2,
                             cluster.build / 'tests/cluster/work.so', 'wait').stdout.strip()
        heard = cluster.attach(cluster.peers[1], job_id)
        yield heard.returncode == 4 and time.monotonic() - began_s > 5, 'the time limit counts from the start', \
            f'{heard}\n{cluster.logs()}'


def leaves(build):
    """A peer that is told to leave does not wait for the start."""
    with Cluster(build, 3) as cluster:
        job_id = cluster.detach('--at', f'@{int(time.time()) + 6}')
        holder = cluster.holder()
        code = holder.end()
        left = next(peer for peer in cluster.peers if peer is not holder)
        heard = cluster.attach(left, job_id)
        yield code == 0 and heard.stdout == f'marked {N_TASKS}', 'a job outlives a peer that waits and leaves', \
            f'{code} {heard}\n{cluster.logs()}'


PARTS = [alone, handed_on, clock_behind, clock_back, after_power_cut, cancelled, limited, leaves]


def main():
    tap = Tap()
    build = pathlib.Path(sys.argv[1]).resolve()
    tap.run(*[part(build) for part in PARTS if not sys.argv[2:] or part.__name__ in sys.argv[2:]])
    sys.exit(tap.end())


if __name__ == '__main__':
    main()
