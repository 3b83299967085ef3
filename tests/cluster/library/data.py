"""Results that stay, on real peers of three hosts.

    data.py BUILD_DIRECTORY      writes TAP; only where network namespaces are permitted"""

import collections
import contextlib
import os
import pathlib
import random
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run, start, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MODULE = BUILD / 'tests/cluster/stays.so'
N, WORDS = 12, 1 << 17  # results of 1 MiB


class Cluster(contextlib.ExitStack):
    """A peer on each host but the first, which submits."""

    def __init__(self, hosts, *arguments, n_peers=2, journals=False):
        super().__init__()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.hosts, self.arguments, self.journals, self.key = hosts, arguments, journals, self.directory / 'key'
        self.folder, self.peers = self.directory, []
        run(BUILD / 'tools/peerd', '--new-key', self.key)
        for number in range(n_peers):
            self.peers.append(self.start(number))

    def start(self, number):
        host = self.hosts[1 + number % (len(self.hosts) - 1)]
        joins = [word for peer in self.peers if peer.process.poll() is None for word in ('--join', peer.address)]
        journal = ['--journal', self.directory / f'journal{number}'] if self.journals else []
        return self.enter_context(Peerd(
            BUILD, self.directory, f'w{number}', '--key', self.key, '--listen', f'tcp://{host.address}:*', *joins,
            '--devices', 'none', *journal, *self.arguments, host=host,
            modules=[MODULE], env=harness.without_programs(self.directory)))

    def command(self, *words):
        address = next(peer.address for peer in self.peers if peer.process.poll() is None)
        return BUILD / 'tools/peer-run', '--key', self.key, '--join', address, '--name', 'here', '--slots', 1, *words

    def begin(self, how, *options, words=WORDS, folder=None):
        self.folder = folder or pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        return start(*self.command(*options, MODULE, 'all', f'{N} {words} {how} {self.folder}'), host=self.hosts[0],
                     stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env=harness.without_programs(self.directory))

    def made(self, how, *options, by=('w0', 'w1'), **more):
        """A job that waits between its two steps, with results at these peers."""
        while True:
            job = self.begin(how, *options, **more)
            wait_for(lambda: self.marks('made') or job.poll() is not None)
            # Either attempt of a straggler can win. With --verify, every remote subtask has a second attempt.
            holders = {hosts[-1] for hosts in self.marks('make').values() if len(hosts) == 1 or '--verify' in options}
            if not self.marks('made') or {*by} <= holders:
                return job
            self.end(job)

    def end(self, job):
        (self.folder / 'go').touch()
        return job.communicate(timeout=harness.TIMEOUT_S)[0]

    def marks(self, what):
        return {path.suffix: hosts for path in self.folder.glob(f'{what}.*') if (hosts := path.read_text().split())}

    def status(self, peer):
        return harness.top(BUILD, peer.address, '--key', self.key, '--only', host=peer.host)[0]

    def is_idle(self):
        return wait_for(lambda: not any(self.status(peer)['stats']['data_bytes'] for peer in self.peers
                                        if peer.process.poll() is None))

    def detail(self, said):
        return f'{said}\n{self.marks("make")}\n{self.marks("use")}\n' + ''.join(
            path.read_text() for path in self.directory.glob('*.log'))


def is_right(said):
    return any(line.startswith('right') or line.endswith('right') for line in said.splitlines())


def calm(hosts):
    with Cluster(hosts) as cluster:
        job = cluster.made('plain')
        held = {peer.name: cluster.status(peer)['stats']['data_bytes'] for peer in cluster.peers}
        made = collections.Counter(hosts[-1] for hosts in cluster.marks('make').values())
        yield all(0 < size <= N * WORDS * 8 for size in held.values()), 'results stay at their workers', (held, made)
        said = cluster.end(job)
        yield is_right(said) and cluster.is_idle(), 'tasks read parts of them, and they go with their branch', \
            cluster.detail(said)
        for how, words, what in ('plain', 1, 'results of a few bytes'), ('nested', WORDS, 'data that is passed on'), \
                                ('here', WORDS, 'a branch number of 0'):
            said = cluster.end(cluster.begin(how, words=words))
            yield is_right(said), what, cluster.detail(said)
        yield {*sum(cluster.marks('make').values(), [])} == {'here'}, 'keeps its subtasks here', cluster.detail(said)
        said = cluster.end(cluster.begin('stale'))
        yield 'the branch that created it is closed' in said and not is_right(said), \
            'data of a closed branch is refused', said
        said = cluster.end(cluster.begin('cancel'))
        yield 'cancelled' in said and cluster.is_idle(), 'a cancelled branch leaves nothing', said
        said = cluster.end(cluster.made('plain', '--verify', '100%'))
        yield is_right(said) and 'is impure' not in said and ' compared' in said, \
            'results that stay can be compared', cluster.detail(said)
        said = cluster.end(cluster.made('impure', '--verify', '100%'))
        yield 'stays.make is impure' in said, 'and an impure task is found', cluster.detail(said)
        kept = '--keep-results', cluster.directory / 'kept'
        first, before = cluster.end(cluster.begin('shared', *kept)), cluster.marks('make')
        again = cluster.end(cluster.begin('shared', *kept, folder=cluster.folder))
        yield is_right(first) and is_right(again) and before == cluster.marks('make'), \
            'the result of a shared task that uses data is kept', cluster.detail(first + again)
        job = cluster.made('plain')
        job.kill()
        job.communicate()
        yield cluster.is_idle(), 'results go when their owner is lost'


def room(hosts):
    with Cluster(hosts, '--data-mib', 1, '--result-mib', 2) as cluster:
        def mapped(name='/data.'):
            return sum(pathlib.Path(f'/proc/{peer.process.pid}/maps').read_text().count(name)
                       for peer in cluster.peers)

        def on_disk():
            files = [path for peer in cluster.peers for path in pathlib.Path(f'/proc/{peer.process.pid}/fd').iterdir()]
            sizes = harness.read_each(files, lambda path: path.stat().st_size if '/data.' in os.readlink(path) else 0)
            return sum(sizes.values())
        job = cluster.made('plain')
        n_away = sum('here' not in hosts for hosts in cluster.marks('make').values())
        wait_for(lambda: on_disk() >= (n_away - 2) * WORDS * 8)
        yield mapped() <= len(cluster.peers), 'results on disk share a mapping', mapped()
        said = cluster.end(job)
        yield is_right(said) and wait_for(lambda: not mapped()), 'results without room are on disk, and go', \
            cluster.detail(said)
        job = cluster.made('file', '--result-mib', 2, words=5 * WORDS)
        yield wait_for(lambda: not mapped('/file.')), 'so do files that tasks return'
        said = cluster.end(job)
        yield is_right(said) and not list(cluster.folder.glob('file.*')), 'a file may be larger than a result', \
            cluster.detail(said)


def losses(hosts):
    for how, number, want, what in (
            ('plain', signal.SIGKILL, '', 'results of a killed peer are computed again, each once'),
            ('nested', signal.SIGSTOP, '', 'so are those of a frozen peer, for subtasks of subtasks'),
            ('file', signal.SIGTERM, '', 'and those of a peer that leaves'),
            ('once', signal.SIGKILL, '', 'results of subtasks that start at most once are not lost'),
            ('impure', signal.SIGKILL, 'its task is not pure', 'no part of another computation is read')):
        with Cluster(hosts) as cluster:
            job, victim = cluster.made(how), cluster.peers[1]
            before = cluster.marks('make')
            victim.signal(number)
            if number != signal.SIGSTOP:
                victim.process.wait()
            said = cluster.end(job)
            others = {name: hosts[len(before[name]):] for name, hosts in cluster.marks('make').items()}
            is_least = all(not hosts if victim.name not in before[name] or how == 'once' else
                           hosts or before[name] != [victim.name] for name, hosts in others.items())
            yield want in said if want else is_right(said) and is_least, what, cluster.detail(said)


def heirs(hosts):
    with Cluster(hosts, n_peers=3, journals=True) as cluster:
        job_id = cluster.begin('plain', '--quiet', '--detach').communicate()[0].strip()
        runner = wait_for(lambda: [name for name in cluster.marks('made').get('.0', []) if name != 'here'])[-1]
        n_made = len(cluster.marks('made')['.0'])
        next(peer for peer in cluster.peers if peer.name == runner).kill()
        yield wait_for(lambda: len(cluster.marks('made')['.0']) > n_made), 'an heir makes the data again'
        for peer in cluster.peers:
            peer.kill()
        cluster.peers += [cluster.start(number) for number in (0,)]
        cluster.peers += [cluster.start(number) for number in (1, 2)]
        (cluster.folder / 'go').touch()
        done = run(*cluster.command('--quiet', '--attach', job_id), host=hosts[0])
        yield is_right(done.stdout), 'and so does a job from a journal', cluster.detail(done)


def examples(hosts):
    with Cluster(hosts) as cluster:
        def example(name, *words):
            return run(BUILD / 'examples' / name, '--px-key', cluster.key, '--px-join', cluster.peers[0].address,
                       '--px-slots', 1, *words, host=hosts[0])
        chance, source, target = random.Random(1), cluster.directory / 'from', cluster.directory / 'to'
        records = [chance.randbytes(100) for _ in range(330_000)]
        for some in records, records[:1], []:
            source.write_bytes(b''.join(some))
            done = example('records', source, target)
            yield done.stdout == f'{len(some)} records\n' and target.read_bytes() == b''.join(sorted(some)), \
                f'the example sorts {len(some)} records', done
        source.write_text(''.join(f'word{n} the\n' for n in range(5000)) * 300)
        done = example('words', source)
        yield done.stdout == '3000000 words, 5001 different; 1500000 times the\n', 'the example counts words', done
        done, alone = example('pictures', 30), run(BUILD / 'examples/pictures', '--px-cluster', 'none', 30)
        yield done.stdout == alone.stdout and done.stdout.endswith(' edges\n'), 'the example finds edges', (done, alone)


def iteration(hosts):
    """k-means has 12 parts of 16 bytes a point. The peers' statistics are sampled while it runs."""
    command, round_size = (BUILD / 'examples/kmeans', 200, 4000), 12 * 16 * 4000
    alone = run(*command, '--px-cluster', 'none')
    for fatal in None, 1, 77, 198:
        with Cluster(hosts) as cluster:
            job = start(*command, '--px-key', cluster.key, '--px-join', cluster.peers[0].address, '--px-slots', 1,
                        '--px-name', 'here', host=hosts[0], stdout=subprocess.PIPE, stderr=subprocess.PIPE)
            held = []
            for line in job.stderr:
                if line == f'round {fatal}\n':
                    cluster.peers[1].kill()
                elif not fatal and line.endswith('0\n'):
                    peers = harness.top(BUILD, cluster.peers[0].address, '--key', cluster.key, host=hosts[1])
                    held.append(sum(peer['stats']['data_bytes'] for peer in peers if 'stats' in peer))
            answer = job.communicate(timeout=harness.TIMEOUT_S)[0]
            yield answer == alone.stdout and answer.endswith(' moves\n'), \
                f'200 rounds of k-means are exact, with a host killed in round {fatal}', cluster.detail(answer)
            if not fatal:
                yield 0 < max(held) <= 4 * round_size, 'and all hosts together hold at most four rounds', held


def main():
    harness.enter_own_network()
    tap = Tap()
    with Lan() as lan:
        hosts = [lan.host() for _ in range(3)]
        parts = calm, room, losses, heirs, examples, iteration
        tap.run(*(part(hosts) for part in parts))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
