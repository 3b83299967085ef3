"""Journals of real peers: all processes of a cluster are killed at once, fewer are started again, and jobs go on.

    journal.py BUILD_DIRECTORY [PART]...      writes TAP
    journal.py BUILD_DIRECTORY between_hosts  in a network namespace of its own"""

import contextlib
import os
import pathlib
import re
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, TIMEOUT_S, Lan, Peerd, Tap, enter_own_network, run, wait_for  # noqa: E402
from heirs import runs  # noqa: E402

N_TASKS, TASK_MS = 40, 250
SPARE = 12  # further runs after a restart: some entries of a journal are no results, and stragglers get copies
START_S = 8  # from the submission of a job to its start time


class Cluster(contextlib.ExitStack):
    """Peers with journals. Each start of one has an empty cache of programs. With hosts, every second peer is on the
    other one."""

    def __init__(self, build, hosts=()):
        super().__init__()
        self.build = pathlib.Path(build).resolve()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.marks = self.directory / 'marks'
        self.marks.mkdir()
        self.n_starts, self.hosts, self.key = 0, hosts, []
        if hosts:
            self.key = ['--key', self.new_key()]

    def new_key(self):
        run(self.build / 'tools/peerd', '--new-key', self.directory / 'key')
        return self.directory / 'key'

    def start(self, name, *arguments, join=None, journal=None):
        self.n_starts += 1
        host = self.hosts[int(name[1:]) % 2] if self.hosts else None
        listen = ['--listen', f'tcp://{host.address}:*'] if host else []
        cache = self.directory / f'cache{self.n_starts}'
        cache.mkdir()
        environment = dict(ENVIRONMENT, XDG_CACHE_HOME=str(cache))
        environment.pop('CACHE_DIRECTORY', None)
        return self.enter_context(Peerd(
            self.build, self.directory, name, '--log-level', 'debug',
            '--journal', journal or self.directory / f'{name}-journal', *(['--join', join.address] if join else []),
            *self.key, *listen, *arguments, modules=(), env=environment, host=host))

    def run(self, peer, *arguments):
        return run(self.build / 'tools/peer-run', '--quiet', '--join', peer.address, *self.key, *arguments,
                   host=peer.host)

    def leave_alone(self, peer, *options):
        """The id of a job whose submitter has gone."""
        work = self.build / 'tests/cluster/work.so'
        left = self.run(peer, '--detach', *options, work, 'marks', f'{N_TASKS} {TASK_MS} {self.marks}')
        return left.stdout.strip()

    def has_written(self, name, text):
        files = harness.read_each(self.directory.glob(f'{name}-journal/journal-*'), pathlib.Path.read_bytes)
        return any(text.encode() in content for content in files.values())

    def log(self):
        return ''.join(path.read_text() for path in sorted(self.directory.glob('*.log')))


def cut_power(peers):
    for peer in peers:
        peer.signal(signal.SIGKILL)
    for peer in peers:
        peer.kill()


def shut_down(peers):
    for peer in peers:
        peer.signal(signal.SIGTERM)
    for peer in peers:
        peer.process.wait(timeout=TIMEOUT_S)
        peer.kill()


def begin(cluster, *arguments):
    """Return four peers."""
    peers = [cluster.start('p0', *arguments)]
    peers += [cluster.start(f'p{i}', *arguments, join=peers[0]) for i in range(1, 4)]
    return peers


def n_synced(peer):
    return sum(map(int, re.findall(r'(\d+) entries synced', peer.log.read_text())))


def power_cut(build, hosts=()):
    with Cluster(build, hosts) as cluster:
        peers = begin(cluster)
        gates = [cluster.marks / f'{N_TASKS // 2}.{peer.name}' for peer in peers]
        for gate in gates:  # one subtask blocks, so the job lasts however slow the disk is
            os.mkfifo(gate)
        job_id = cluster.leave_alone(peers[0], '--copies', len(peers) - 1)
        wait_for(lambda: min(map(n_synced, peers[2:])) >= N_TASKS // 2)
        cut_power(peers)
        for gate in gates:
            gate.unlink()
        before, ended = runs(cluster.marks), len({path.stem for path in cluster.marks.iterdir()})
        first = cluster.start('p2')
        second = cluster.start('p3', join=first)
        heard = cluster.run(second, '--attach', job_id)
        yield heard.stdout == f'marked {N_TASKS}', 'a job goes on after all peers were killed and two started again', \
            f'{heard}\n{cluster.log()}'
        later = runs(cluster.marks) - before
        yield 0 < later <= N_TASKS // 2 + SPARE, \
            f'and finished subtasks do not run again ({ended} had ended, {later} ran afterwards)', cluster.log()
        wait_for(lambda: cluster.has_written('p2', f'marked {N_TASKS}'))  # --attach does not wait for the disk
        cut_power([first, second])
        again = cluster.start('p2')
        heard = cluster.run(again, '--result', job_id)
        yield heard.stdout == f'marked {N_TASKS}', 'after one more power cut its outcome is still found', \
            f'{heard}\n{cluster.log()}'


def orderly(build):
    with Cluster(build) as cluster:
        peers = begin(cluster, '--drain-ms', 100)
        job_id = cluster.leave_alone(peers[0])
        wait_for(lambda: runs(cluster.marks) >= N_TASKS // 2)
        shut_down(peers)
        first = cluster.start('p2')
        heard = cluster.run(cluster.start('p3', join=first), '--attach', job_id)
        yield heard.stdout == f'marked {N_TASKS}', 'a job goes on after all peers were told to leave', \
            f'{heard}\n{cluster.log()}'


def timed(build):
    with Cluster(build) as cluster:
        first = cluster.start('p0')
        second = cluster.start('p1', join=first)
        work = cluster.build / 'tests/cluster/work.so'
        at_s = int(time.time()) + START_S
        left = cluster.run(first, '--detach', '--at', f'@{at_s}', work, 'marks', f'4 10 {cluster.marks}')
        for peer in (first, second):  # the id is there as soon as one of them has the job
            wait_for(lambda peer=peer: 'entries synced' in peer.log.read_text())
        cut_power([first, second])
        heard = cluster.run(cluster.start('p1'), '--attach', left.stdout.strip())
        first_mark = min((path.stat().st_mtime for path in cluster.marks.iterdir()), default=0)
        yield heard.stdout == 'marked 4' and first_mark >= at_s, 'a job still waits for its start time then', \
            f'{left}\n{heard}\nbegan {first_mark - at_s} s late\n{cluster.log()}'


def between_hosts(build):
    with Lan() as lan:
        yield from power_cut(build, [lan.host(), lan.host()])


def refused_folders(build):
    with Cluster(build) as cluster:
        first = cluster.start('p0', journal=cluster.directory / 'shared')
        tried = [(cluster.start('p1', journal=cluster.directory / 'shared'), 'another peer uses it')]
        cluster.leave_alone(first)
        wait_for(lambda: 'entries synced' in first.log.read_text())
        first.kill()
        other = cluster.start('p2', '--key', cluster.new_key(), journal=cluster.directory / 'shared')
        tried += [(other, 'belongs to another cluster')]
        os.chmod(cluster.directory / 'shared', 0o755)
        tried += [(cluster.start('p3', journal=cluster.directory / 'shared'), 'other users can read it')]
        for peer, why in tried:
            code = peer.process.wait(timeout=TIMEOUT_S)
            yield code not in (0, None) and why in peer.log.read_text(), f"a peer does not start if its journal's " \
                f'folder cannot be its own: {why}', f'{code}\n{peer.log.read_text()}'


def main():
    build, only = sys.argv[1], sys.argv[2:]
    if 'between_hosts' in only:
        enter_own_network()
    tap = Tap()
    parts = [globals()[name] for name in only] if only else [power_cut, orderly, timed, refused_folders]
    tap.run(*[part(build) for part in parts])
    sys.exit(tap.end())


if __name__ == '__main__':
    main()
