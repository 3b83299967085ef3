"""The one cache of a host: peer-cache, the limit that all kinds share, and what is never removed."""
import fcntl
import json
import os
import pathlib
import time

import pytest

import harness

KIB, MIB, HOUR = 1 << 10, 1 << 20, 3600
ROOT = pathlib.Path(__file__).resolve().parents[3]
UID = 48113  # which has nothing in the temporary directories of this host
# One entry of each kind, with the digits that releases use.
ENTRIES = {'programs': 'programs/' + 'a' * 64, 'files': 'files/' + 'b' * 64, 'blocks': 'blocks/x' + 'c' * 63,
           'opencl': 'opencl/' + 'd' * 64 + '.bin', 'recall': 'recall-1/e0', 'packed': f'packed/{"f" * 32}.tar.gz',
           'bundles': f'bundles/{"1" * 32}/bin/peer-up', 'software': f'software/{"2" * 32}-9/unit/lib/a',
           'commands': 'commands/' + '3' * 16}


def put(path, size=64 * KIB, age_s=0):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(b'x' * size)
    for aged in path, *path.parents[:3]:
        os.utime(aged, (time.time() - age_s,) * 2)
    return path


def digest_name(number):
    return f'{number:064x}'


class User:
    def __init__(self, build, scratch):
        self.build, self.scratch, self.root = build, scratch, scratch / 'home/.cache/peerexec'
        self.env = harness.user_at(None, scratch / 'home')['env']

    def run(self, *words, before=(), **variables):
        return harness.run(*before, self.build / 'tools/peer-cache', *words, env={**self.env, **variables})

    def ask(self, *words, **variables):
        """Without --directory, a test would reach the caches of other tests in /tmp."""
        done = self.run('--json', '--directory', self.root, *words, **variables)
        assert (done.returncode, done.stderr) == (0, '')
        return json.loads(done.stdout)['directories'][0]


@pytest.fixture
def user(build, scratch):
    return User(build, scratch)


def test_clear_removes_every_kind_and_nothing_else(user):
    """The cache directory is also the directory of everything else, which is the worst case."""
    kept = [put(user.root / name, age_s=9999 * HOUR) for name in (
        'calls/' + digest_name(1), 'attached/0123456789abcdef', 'attached/0123456789abcdef.written-1',
        f'accounts/.homes/1/.cache/peerexec/blocks/{digest_name(2)}', 'profiles/a.zpl', 'cluster.conf', 'key',
        'peerexec-redo/1', 'results/' + digest_name(3), f'journal/programs/{digest_name(4)}', 'files/notes.txt',
        'bundles/peerexec-0.5.0-aarch64.tar.gz', 'software/mine/a', 'outside/a')]
    (user.root / 'blocks').mkdir()
    (user.root / 'blocks' / digest_name(5)).symlink_to(user.root / 'outside')
    entries = [put(user.root / name) for name in ENTRIES.values()]
    entries[-2].parent.chmod(0o500)
    shown = user.ask()
    counts = {kind: size['entries'] for kind, size in shown['kinds'].items()}
    assert counts == {**dict.fromkeys(ENTRIES, 1), 'blocks': 2}
    assert user.ask('--clear', '--kind', 'opencl')['removed_bytes'] == shown['kinds']['opencl']['bytes']
    assert [path for path in entries if not path.exists()] == [user.root / ENTRIES['opencl']]
    for number in range(10, 50):
        put(user.root / 'blocks' / digest_name(number), age_s=HOUR)
    assert user.ask('--set-limit', '1M')['removed_bytes'] > MIB
    assert user.ask('--clear')['entries'] == 0
    assert not any(path.exists() for path in entries)
    assert all(path.exists() for path in kept)


def test_programs_of_a_journal_in_the_cache_directory_stay(user):
    put(user.root / 'journal-0000000001')
    program = put(user.root / ENTRIES['programs'])
    assert user.ask('--clear')['removed_bytes'] == 0 and program.exists()


def test_the_oldest_entries_of_all_kinds_go_first(user):
    kinds = ['blocks', 'programs', 'opencl']
    paths = [put(user.root / kinds[age % 3] / (digest_name(age) + '.bin' * (age % 3 == 2)), 256 * KIB, age * HOUR)
             for age in range(1, 25)]
    os.utime(paths[-1], (time.time() - HOUR, 1))  # written long ago, but read since
    shown = user.ask('--set-limit', '4M')
    assert 3 * MIB <= shown['bytes'] <= 3.5 * MIB
    assert [path for path in paths if path.exists()] == [*paths[:shown['entries'] - 1], paths[-1]]


@pytest.mark.parametrize('option', [['--clear'], ['--set-limit', '1M']])
@pytest.mark.parametrize('kind, locked', [
    ('programs', ''), ('programs', '.files'), ('files', ''), ('bundles', ''), ('opencl', '/..')])
def test_an_entry_in_use_stays(user, kind, locked, option):
    entry = put(user.root / ENTRIES[kind], 2 * MIB, 9999 * HOUR)
    if locked == '.files':
        put(entry.with_suffix(locked) / 'program', age_s=9999 * HOUR)
    fd = os.open(os.path.normpath(f'{entry}{locked}'), os.O_RDONLY)
    fcntl.flock(fd, fcntl.LOCK_SH)
    shown = user.ask(*option)
    assert entry.exists() and shown['in_use_bytes'] == shown['bytes'] >= 2 * MIB
    os.close(fd)
    assert user.ask('--clear')['entries'] == 0 and not entry.exists()


def test_expired_and_abandoned_entries_go_below_the_limit(user):
    gone = [put(user.root / name, age_s=hours * HOUR) for name, hours in [
        (ENTRIES['packed'], 8 * 24), (ENTRIES['bundles'], 31 * 24), (ENTRIES['files'], 1), ('programs/.begun-1', 0),
        (ENTRIES['blocks'] + '~12', 2), ('packed/new.abcdef/archive', 2), (ENTRIES['software'], 0),
        (ENTRIES['commands'], 0)]]
    kept = [put(user.root / name, age_s=hours * HOUR) for name, hours in [
        (ENTRIES['programs'], 9999), (ENTRIES['blocks'] + '~13', 0), (f'bundles/{"4" * 32}/bin/peer-up', 29 * 24)]]
    user.ask('--set-limit', '1G')
    assert [path for path in gone + kept if path.exists()] == kept


def test_all_directories_are_found(user, scratch):
    other = ['unshare', '-U', f'--map-user={UID}']
    if harness.run(*other, 'true').returncode:
        pytest.skip('no user namespaces')
    roots = [scratch / 'named', scratch / 'xdg/peerexec', user.root, scratch / f'tmp/peerexec-{UID}']
    entries = [put(root / ENTRIES['blocks']) for root in roots]
    variables = {'CACHE_DIRECTORY': str(roots[0]), 'XDG_CACHE_HOME': str(scratch / 'xdg'),
                 'TMPDIR': str(scratch / 'tmp')}
    shown = json.loads(user.run('--json', before=other, **variables).stdout)
    assert [place['path'] for place in shown['directories']] == list(map(str, roots))
    assert shown['entries'] == 4 and shown['bytes'] >= 4 * 64 * KIB
    done = user.run('--clear', before=other, **variables)
    assert done.returncode == 0 and done.stdout.count(', kept 0, ') == 4, done
    assert not any(path.exists() for path in entries)


def test_the_sources_of_the_limit(user):
    def limit(*words, **variables):
        shown = user.ask(*words, **variables)
        return shown['limit_bytes'], shown['limit_source']
    user.root.mkdir(parents=True)
    assert limit('--set-limit', '1.5G') == limit() == (1536 * MIB, '--set-limit')
    assert limit(PEEREXEC_CACHE_LIMIT='500') == (500 * MIB, 'PEEREXEC_CACHE_LIMIT')
    done = user.run('--directory', user.root, PEEREXEC_CACHE_LIMIT='much')
    assert 'limit 1.5 GiB' in done.stdout and 'PEEREXEC_CACHE_LIMIT=much: expected a size' in done.stderr
    size, source = limit('--set-limit', 'default')
    assert size <= 6 << 30 and source == 'default'


@pytest.mark.parametrize('words, code, message', [
    *((['--set-limit', size], 2, 'expected a size') for size in ('0', '-1', '5X', '1K', '1e99', 'nan', '')),
    (['--kind', 'calls'], 2, '--kind'), (['clear'], 2, 'use --clear'),
    (['--set-limit', '1G', '--kind', 'blocks'], 2, 'one limit'), (['--directory', '/dev/null'], 1, 'Not a directory')])
def test_mistakes(user, words, code, message):
    done = user.run(*words)
    assert (done.returncode, done.stdout) == (code, '') and message in done.stderr, done


@pytest.mark.parametrize('words', [[], ['--json']])
def test_lost_output_is_an_error(user, scratch, words):
    done = user.run('--directory', scratch, *words, before=['sh', '-c', '"$@" >/dev/full', 'sh'])
    assert done.returncode == 2 and 'No space' in done.stderr, done


class Cluster:
    """A worker with the user's cache, and a submitter whose directory the worker does not have."""

    def __init__(self, user, lan):
        harness.need_virtual_root()
        self.user, self.here, self.there, self.work = user, lan.host(), lan.host(), user.scratch / 'work'
        self.key = ['--key', user.scratch / 'key']
        harness.run(user.build / 'tools/peerd', '--new-key', self.key[1], check=True)
        self.work.mkdir()

    def start(self, script=':', **variables):
        return harness.Peerd(self.user.build, self.user.scratch, 'worker', *self.key, '--devices', 'none', '--listen',
                             f'tcp://{self.there.address}:*', slots=2, modules=(), env={**self.user.env, **variables},
                             host=harness.Masked(self.there, self.work, script=script))

    def read(self, worker, n_files, size):
        names = [str(number) for number in range(n_files)]
        for name in names:
            (self.work / name).write_bytes(os.urandom(size))
        done = harness.run(self.user.build / 'tools/peer-run', *self.key, '--join', worker.address, '--not-here', '-k',
                           '--', 'cksum', ':::', *names, cwd=self.work,
                           **harness.user_at(self.here, self.user.scratch / 'submitter'))
        assert (done.returncode, done.stdout) == (0, harness.run('cksum', *names, cwd=self.work).stdout), done.stderr


@pytest.fixture
def cluster(user, lan):
    return Cluster(user, lan)


@pytest.mark.parametrize('by_variable', [False, True])
def test_a_worker_keeps_its_limit_and_evicts_other_kinds(user, cluster, by_variable):
    old = [put(user.root / ENTRIES[kind], MIB, HOUR) for kind in ('programs', 'opencl', 'bundles')]
    memo = put(user.root / 'calls' / digest_name(1), MIB, 2 * HOUR)
    module, other = user.build / 'tools/px_command.so', user.scratch / 'other.so'
    other.write_bytes(module.read_bytes() + b'\0')  # so the worker fetches the submitter's
    with cluster.start(f'mount --bind {other} {module}',
                       **({'PEEREXEC_CACHE_LIMIT': '16M'} if by_variable else {})) as worker:
        if not by_variable:
            assert user.ask('--set-limit', '16M')['removed_bytes'] == 0
        cluster.read(worker, 24, 3 * MIB)
        assert 0 < user.ask()['kinds']['blocks']['bytes'] <= 32 * MIB
        assert memo.exists() and not any(path.exists() for path in old)
        assert user.ask('--clear')['kinds']['programs']['in_use_bytes'] > 0, 'the peer has the program of commands'
        cluster.read(worker, 1, MIB)


def test_commands_work_with_a_limit_below_one_fetch(cluster):
    with cluster.start(PEEREXEC_CACHE_LIMIT='1M') as worker:
        cluster.read(worker, 2, 20 * MIB)


def test_a_full_disk_makes_room_for_programs_and_blocks(user, cluster):
    """The limit is beyond the disk, which old blocks fill when the peer starts."""
    user.root.mkdir(parents=True)
    script = (f'mount -t tmpfs -o size=64m none {user.root} && mkdir -m 700 {user.root}/blocks && for n in $(seq 64); '
              f'do head -c 1M /dev/zero >{user.root}/blocks/$(printf %064d $n); done')
    with cluster.start(script, PEEREXEC_CACHE_LIMIT='1G') as worker:
        cluster.read(worker, 24, 3 * MIB)


def test_cache_directory_takes_all_kinds_and_finds_earlier_memos(user, build, scratch):
    script = ('import os, peerexecutor\nwith peerexecutor.PeerExecutor() as pool: '
              'print(pool.with_options(memoize="v").submit(os.urandom, 8).result().hex())')
    named = {'CACHE_DIRECTORY': str(scratch / 'named')}
    env = {**user.env, 'PATH': f'{build}/tools:{user.env["PATH"]}', 'PYTHONDONTWRITEBYTECODE': '1',
           'PYTHONPATH': str(ROOT / 'tools/python'), 'PEEREXEC_CLUSTER': 'none'}

    def call(**variables):
        done = harness.run('python3', '-c', script, env={**env, **variables}, cwd=scratch)
        assert done.returncode == 0, done.stderr
        return done.stdout
    first = call(**named)
    assert not user.root.exists() and len(list((scratch / 'named/calls').iterdir())) == 1
    user.root.mkdir(parents=True)
    (scratch / 'named/calls').rename(user.root / 'calls')
    assert call(**named) == first
