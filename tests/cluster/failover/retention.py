"""Results of detached jobs: they are on disk under a quota, and --attach says why one is gone.

    retention.py BUILD_DIRECTORY      writes TAP"""

import concurrent.futures
import contextlib
import json
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Peerd, Tap, run, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
SAMPLE = pathlib.Path(__file__).resolve().parents[2] / 'compat/stored/journal-outcomes-1'
MIB = 1 << 20


class Cluster(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.journal = self.directory / 'journal'
        self.environment = dict(ENVIRONMENT, XDG_CACHE_HOME=str(self.directory / 'cache'))
        self.environment.pop('CACHE_DIRECTORY', None)
        self.peers = []

    def start(self, *options, name='keeper', **environment):
        self.peers.append(self.enter_context(Peerd(
            BUILD, self.directory, name, '--devices', 'none', *options, modules=(),
            env={**self.environment, **environment})))
        return self.peers[-1]

    def restart(self, *options):
        self.peers.pop().end()
        (self.directory / 'keeper').unlink(missing_ok=True)
        return self.start(*options)

    def tool(self, name, *arguments):
        return run(BUILD / 'tools' / name, '--join', self.peers[0].address, *arguments, env=self.environment,
                   cwd=self.directory)

    def detach(self, size, before='', *options):
        command = before + 'yes | head -c {}'
        return self.tool('peer-run', '--detach', *options, '--', command, ':::', size).stdout.strip()

    def finish(self, size):
        """Return the id of a finished job whose result has about `size` bytes."""
        job = self.detach(size)
        wait_for(lambda: any(line.startswith(job[:26]) and 'done' in line.split()
                             for line in self.tool('peer-jobs', '--all').stdout.splitlines()))
        return job

    def has_heir(self, job):
        listed = json.loads(wait_for(lambda: self.tool('peer-jobs', '--json').stdout))['jobs']
        return any(job.startswith(each['id'][:26]) and each['heirs'] for each in listed)

    def has(self, job, size):
        return self.tool('peer-run', '--attach', job).stdout == 'y\n' * (size // 2)

    def says(self, job, words):
        heard = self.tool('peer-run', '--attach', job)
        return heard.returncode == 1 and words in heard.stderr.partition('\n')[0]

    def maps(self, name):
        return pathlib.Path(f'/proc/{self.peers[0].process.pid}/maps').read_text().count(name)

    def files(self):
        return list(self.journal.glob('outcome-*'))

    def log(self):
        return ''.join(path.read_text() for path in self.directory.glob('*.log'))


def without_journal():
    with Cluster() as cluster:
        cluster.start()
        jobs = [cluster.finish(34 * MIB) for _ in range(2)]
        yield wait_for(lambda: cluster.maps('/data.')), 'large results move to the cache directory'
        yield cluster.has(jobs[0], 34 * MIB), 'and more of them are kept than fit in memory', cluster.log()


def with_journal():
    with Cluster() as cluster:
        options = '--journal', cluster.journal, '--keep-outcomes-mib', 4
        cluster.start(*options)
        sizes = 10, MIB, 5 * MIB // 2, 2 * MIB
        tiny, small, evicted, large = (cluster.finish(size) for size in sizes)
        yield wait_for(lambda: cluster.maps('/outcome-') == len(cluster.files()) == 2) and not cluster.maps('/data.'), \
            'large results are files of the journal, within the quota'
        yield cluster.says(evicted, 'was evicted on keeper'), '--attach says that the largest is gone', cluster.log()
        (cluster.journal / f'outcome-{1:016x}-{2:016x}').write_text('cut short by a crash')
        cluster.restart(*options)
        yield cluster.has(tiny, 10) and cluster.has(small, MIB) and cluster.has(large, 2 * MIB), \
            'the others survive a restart', cluster.log()
        yield len(cluster.files()) == 2, 'a file that the journal does not name is removed', cluster.files()
        yield cluster.says(evicted, 'was evicted'), 'the eviction is still known', cluster.log()
        with max(cluster.files(), key=lambda path: path.stat().st_size).open('r+b') as file:
            file.seek(MIB)
            file.write(b'damage')
        yield cluster.restart(*options).says('its file is damaged') and cluster.has(small, MIB), \
            'a damaged result is reported, and the others stay', cluster.log()


def expired():
    with Cluster() as cluster:
        cluster.start('--journal', cluster.journal, '--keep-outcomes', 0.001)
        job = cluster.detach(MIB)
        wait_for(cluster.files)
        yield wait_for(lambda: not cluster.files() and not cluster.maps('/outcome-')), 'expiry frees the file'
        yield cluster.says(job, 'has expired on keeper'), 'and --attach says that it has expired', cluster.log()


def full_at_close():
    with Cluster() as cluster:
        peer = cluster.start(LD_PRELOAD=str(BUILD / 'tests/cluster/full_disk.so'), PX_TEST_FULL='/data.')
        job = cluster.finish(MIB)
        yield peer.says('stays in memory') and cluster.has(job, MIB) and not cluster.maps('/data.'), \
            'a result that the disk refuses at close () stays in memory', cluster.log()


def no_file():
    """A directory is in the way of the result's file."""
    with Cluster() as cluster:
        cluster.start('--journal', cluster.journal)
        go = cluster.directory / 'go'
        job = cluster.detach(2 * MIB, f'until [ -e {go} ]; do sleep 0.05; done; ', '--shared', '.')
        number = int(job[:26].translate(str.maketrans('jkmnpqrstvwxyz', 'ijklmnopqrstuv')), 32)
        (cluster.journal / f'outcome-{number >> 64:016x}-{number % 2 ** 64:016x}').mkdir()
        go.touch()
        yield wait_for(lambda: cluster.maps('/data.')) and cluster.has(job, 2 * MIB), \
            'a result that the journal cannot take goes to the cache directory', cluster.log()
        cluster.restart('--journal', cluster.journal)
        yield cluster.says(job, 'lack of space'), 'and after a restart its job is known to have ended', cluster.log()


def other_quota():
    with Cluster() as cluster:
        first = cluster.start('--keep-outcomes-mib', 1)
        second = cluster.start('--join', first.address, '--journal', cluster.journal, name='second')
        jobs = []
        for size in 3 * MIB, 2 * MIB, MIB:  # a job that ends before it has a standby peer leaves only one copy
            go = cluster.directory / f'go{size}'
            jobs.append(cluster.detach(size, f'until [ -e {go} ]; do sleep 0.05; done; ', '--shared', '.'))
            wait_for(lambda: cluster.has_heir(jobs[-1]))
            go.touch()
            wait_for(lambda: len(cluster.files()) == len(jobs))
        yield first.says('is evicted') and cluster.has(jobs[0], 3 * MIB) and cluster.has(jobs[1], 2 * MIB), \
            f'results that one peer has evicted are fetched from {second.name}', cluster.log()


def stored():
    """Every later version reads the first format."""
    with Cluster() as cluster:
        shutil.copytree(SAMPLE, cluster.journal)
        cluster.journal.chmod(0o700)
        cluster.start('--journal', cluster.journal)
        kept, evicted = (SAMPLE / 'ids').read_text().split()
        heard = cluster.tool('peer-run', '--attach', kept)
        yield heard.returncode == 0 and 'x' * 1000 in heard.stderr and cluster.says(evicted, 'was evicted'), \
            'a stored journal with a result file is read', (heard, cluster.log())


def main():
    harness.enter_own_network()  # as root of it, since only root may read the mappings of peerd
    harness.ip('link set lo up')
    tap = Tap()
    parts = with_journal, expired, without_journal, other_quota, no_file, full_at_close, stored
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        list(pool.map(lambda part: tap.run(part()), parts))
    return tap.end()


sys.exit(main())
