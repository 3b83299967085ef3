"""Single files that releases have written still work. README.md lists the samples, which are in stored/."""

import json
import pathlib
import re
import shutil
import time

import pytest

import harness

STORED = pathlib.Path(__file__).resolve().parent / 'stored'
SAMPLE_JOB = 'c51b23765e4ecdb6'


def test_a_configuration_with_its_key_and_address_list_applies(build, scratch):
    """The sample has every setting of 0.1.0 and 0.2.0 that does not depend on the host."""
    shutil.copytree(STORED / 'settings-1', scratch, dirs_exist_ok=True)
    shutil.copy(build / 'examples/bogosity.so', scratch / 'module.so')
    key, ready = scratch / 'cluster.key', scratch / 'sample.ready'
    key.chmod(0o600)
    with harness.start(build / 'tools/peerd', '--config', 'peerd.cfg', cwd=scratch) as peer:
        try:
            harness.wait_for(lambda: ready.exists() or peer.poll() is not None)
            done = harness.run(build / 'tools/peer-run', '--key', key, '--join', ready.read_text().strip(), '--need',
                               'gpu=a100', '--joblog', '-', '--', 'true', ':::', 1, cwd=scratch, check=True)
        finally:
            peer.terminate()
    assert done.stdout.splitlines()[1].split('\t')[1] == 'sample'
    assert peer.returncode == 0


def test_a_profile_gives_its_number(build, scratch):
    harness.run(build / 'tools/peer-run', '--local', 3, '--slots', 1, '--profile', STORED / 'profile-1', '--json',
                scratch / 'summary', build / 'examples/bogosity.so', 'tree', '--width 4 --depth 1', check=True)
    points = json.loads((scratch / 'summary').read_text())['points']
    assert {point['name']: point['number'] for point in points} == {'bogosity.children': 2}


def limit_of(build, directory):
    done = harness.run(build / 'tools/peer-cache', '--directory', directory, '--json', check=True)
    shown, = json.loads(done.stdout)['directories']
    return shown['limit_bytes'], shown['limit_source'], done.stderr


def test_a_cache_limit_without_a_version_applies(build, scratch):
    shutil.copy(STORED / 'cache-limit-1', scratch / 'limit')
    assert limit_of(build, scratch) == (20 << 30, '--set-limit', '')


def test_the_version_of_a_cache_limit_follows_the_size(build, scratch):
    harness.run(build / 'tools/peer-cache', '--directory', scratch, '--set-limit', '20G', check=True)
    assert (scratch / 'limit').read_text() == (STORED / 'cache-limit-1').read_text() + 'format 1\n'
    assert limit_of(build, scratch) == (20 << 30, '--set-limit', '')


@pytest.mark.parametrize('text', ['20971520K\nformat 2\n', 'half of the disk\r\nformat 2\r\nmore\r\n',
                                  '1G\nformat x\n'])
def test_a_cache_limit_of_another_format_is_ignored_with_advice(build, scratch, text):
    (scratch / 'limit').write_text(text)
    warning = f'{scratch}/limit: this release reads only format 1 of this file; upgrade peerexec'
    _, source, errors = limit_of(build, scratch)
    assert source == 'default' and warning in errors
    with harness.Peerd(build, scratch, 'worker', '--cluster', 'none', modules=(),
                       env=dict(harness.ENVIRONMENT, CACHE_DIRECTORY=str(scratch))) as peer:
        assert peer.says(warning)


def test_local_slots_of_a_cluster_file_apply(build, scratch):
    conf = pathlib.Path(shutil.copy(STORED / 'cluster-local-slots-1.conf', scratch))
    conf.chmod(0o600)
    with harness.Peerd(build, scratch, 'worker', '--cluster', conf, '--listen', 'tcp://127.0.0.1:*',
                       modules=()) as peer:
        done = harness.run(build / 'tools/peer-run', '--cluster', conf, '--join', peer.address, '--json',
                           scratch / 'summary', build / 'examples/bogosity.so', 'tree', '--width 1 --depth 1')
    assert done.returncode == 0, done.stderr
    assert json.loads((scratch / 'summary').read_text())['stats']['slots'] == 7


@pytest.mark.parametrize('hosts, is_same', [('ad242c3a20160bca', True), ('0123456789abcdef', False)])
def test_a_profile_identifies_its_hosts(build, scratch, hosts, is_same):
    """The sample was tuned with two other peers on the local host, which have the same hash on every machine."""
    profile = scratch / 'tuned.profile'
    profile.write_text((STORED / 'profile-hosts-1').read_text().replace('ad242c3a20160bca', hosts))
    done = harness.run(build / 'tools/peer-run', '--local', 2, '--want', 2, '--slots', 1, '--profile', profile,
                       build / 'examples/bogosity.so', 'tree', '--width 1 --depth 1')
    assert done.returncode == 0 and 'ignored' not in done.stderr, done.stderr
    assert ('the cluster has changed' in done.stderr) == ('it has other hosts' in done.stderr) == (not is_same)


class Attachment:
    """A detached job like that of the sample, which overwrites `report` and appends to `list`.

    The sample has the records of a complete --attach, and the backup that a killed one has left."""

    def __init__(self, build, scratch, peer):
        self.project, self.sample, home = scratch / 'project', scratch / 'sample', scratch / 'home'
        self.project.mkdir()
        self.sample.mkdir()
        harness.run('tar', '-xzf', STORED / 'attach-1.tar.gz', '--no-same-owner', '-C', self.sample, check=True)
        self.command = build / 'tools/peer-run', '--cluster', 'none', '--join', peer.address
        self.where = dict(harness.user_at(None, home), cwd=self.project, check=True)
        self.id = harness.run(*self.command, *harness.remote_options(), '--detach', '--',
                              'echo {} >report; echo {} >>list', ':::', 'new', **self.where).stdout.strip()
        self.detached_ns = time.time_ns()
        self.records, = (home / '.cache/peerexec/attached').iterdir()
        self.backups = home / '.local/state/peerexec-attach-1' / self.records.name

    def change_report(self):
        """Write the file until its ctime, which comes from a coarse clock, is after the submission."""
        report = self.project / 'report'
        harness.wait_for(lambda: report.write_text('old\n') and report.stat().st_ctime_ns > self.detached_ns)
        return report.stat()

    def attach(self):
        """Return the files of the project afterwards."""
        harness.run(*self.command, '--attach', self.id, **self.where)
        return {path.name: path.read_text() for path in self.project.iterdir()}


@pytest.fixture
def job(build, scratch):
    with harness.workers(build, scratch, [None]) as (peer,):
        yield Attachment(build, scratch, peer)


def test_attach_does_not_apply_recorded_commands_again(job):
    shutil.copy(job.sample / 'cache/attached' / SAMPLE_JOB, job.records)
    assert job.attach() == {}


def test_attach_puts_the_backup_of_a_killed_attach_in_place(job):
    shutil.copytree(job.sample / 'state/peerexec-attach-1' / SAMPLE_JOB, job.backups, symlinks=True)
    link = job.backups / '0.path'
    original = job.project / link.readlink().name
    link.unlink()
    link.symlink_to(original)
    assert job.attach() == {'report': 'new\n', 'list': 'new\n', 'report.before-attach': 'mine\n'}
    assert not job.backups.exists()


@pytest.mark.parametrize('is_recorded', [True, False])
def test_attach_backs_up_no_version_that_it_has_recorded(job, is_recorded):
    """An inode number and a ctime cannot be restored, so the sample gets those of a new file of the same size."""
    status = job.change_report()
    text = (job.sample / f'cache/attached/{SAMPLE_JOB}.written-1').read_text()
    if is_recorded:
        text = text.replace('a72b24'.zfill(16), f'{status.st_ino:016x}')
        text = text.replace('18f62ece14449816', f'{status.st_ctime_ns:016x}')
    job.records.with_suffix('.written-1').write_text(text)
    assert job.attach().get('report.before-attach') == (None if is_recorded else 'old\n')


def show_learned(build, scratch, content):
    (scratch / 'peerexec/learned').mkdir(parents=True)
    (scratch / 'peerexec/learned/study-0badcafe.txt').write_bytes(content)
    return harness.run(build / 'tools/peer-tune', '--learned',
                       env=dict(harness.ENVIRONMENT, XDG_DATA_HOME=str(scratch)))


@pytest.mark.parametrize('front, line_end', [(b'', b'\n'), (b'\xef\xbb\xbf', b'\r\n')])
def test_learned_measurements_of_version_1_are_read(build, scratch, front, line_end):
    done = show_learned(build, scratch, front + (STORED / 'learned-1').read_bytes().replace(b'\n', line_end))
    assert [line.split() for line in done.stdout.splitlines()[1:]] == [
        ['study-0badcafe', 'align', '2', '5', '120-480', '4'], ['study-0badcafe', 'load', '1', '0.001', '31', '1']]


@pytest.mark.parametrize('old, new, why', [(b'learned 1', b'learned 2', 'line 1: this file was written by a later'),
                                           (b' 480 ', b' -480 ', 'line 4: not a row'), (b'digest -', b'', 'line 2')])
def test_other_files_of_measurements_are_refused_with_the_line(build, scratch, old, new, why):
    done = show_learned(build, scratch, (STORED / 'learned-1').read_bytes().replace(old, new))
    assert done.returncode == 2 and why in done.stderr and '--forget study-0badcafe' in done.stderr


# ---- written by release 0.6.0

def install_profile(cluster, name, point):
    """Give the user a sample profile, in which she has set one number to 0."""
    sample, = (STORED / 'profiles-1').glob(f'{name}-*')
    text, n = re.subn(rf'(name = "{point}"\n +number = )65535', r'\g<1>0', sample.read_text())
    assert n == 1
    directory = '/home/alice/.local/share/peerexec/profiles'
    assert cluster.run('mkdir', '-p', directory).code == 0
    (cluster.near.root / directory[1:] / sample.name).write_text(text)


def test_the_profile_of_a_command_line_applies(cluster):
    install_profile(cluster, 'sleep', 'sleep-d0f0ab16')
    done = cluster.run('peer-run', '--local', 2, '-j', 1, '--joblog', 'log', '--', 'sleep 0.2; echo {}', ':::', *'abcd')
    hosts = {line.split('\t')[1] for line in (cluster.project / 'log').read_text().splitlines()[1:]}
    assert hosts == {':'} and "the branch number of 'sleep-d0f0ab16' to 0" in done.errors, done.errors


def test_the_profile_of_a_python_script_applies(cluster):
    """A script is identified by its path, which was the same when the sample was tuned."""
    install_profile(cluster, 'study', 'where')
    cluster.put('study.py', (STORED.parent / 'released/user/study.py').read_text())
    done = cluster.run('python3', 'study.py', '--local', 2, '-j', 1)
    assert done.output == '1\n' and "the branch number of 'where' to 0" in done.errors, done.errors


@pytest.mark.parametrize('number', [0, 65535])
def test_the_limit_on_all_loops_of_a_profile_applies(build, scratch, number):
    sample, = (STORED / 'profiles-1').glob('bogosity.tree-*')
    (scratch / sample.name).write_text(sample.read_text().replace('number = 65535', f'number = {number}'))
    done = harness.run(build / 'tools/peer-run', '--local', 2, '--want', 2, '--slots', 1, '--profile', scratch,
                       '--json', scratch / 'summary', build / 'examples/bogosity.so', 'tree',
                       '--width 4 --depth 2 --sleep 50')
    assert done.returncode == 0 and 'ignored' not in done.stderr, done.stderr
    assert bool(json.loads((scratch / 'summary').read_text())['stats']['probes_sent']) == bool(number)


def attach_sample(build, scratch, name):
    """Attach to the stored result of a detached command, which a task returns here. Return the output. After a
    conflict, --attach runs the command again, and so with WHEN=now instead of WHEN=then."""
    module = build / 'tests/cluster/work.so'
    where = {'cwd': scratch / 'project', 'env': dict(harness.without_programs(scratch), WHEN='now')}
    with harness.Peerd(build, scratch, 'keeper', modules=(module,)) as peer, (STORED / name).open() as result:
        command = build / 'tools/peer-run', '--join', peer.address
        job = harness.run(*command, '--detach', module, 'echo', '-', stdin=result, **where)
        return harness.run(*command, '--attach', job.stdout.strip(), **where, check=True).stdout


@pytest.mark.parametrize('taken, output', [([], 'then 1\n'), (['run1'], 'now 2\n')], ids=['unchanged', 'taken'])
def test_a_detached_command_that_has_listed_a_directory_is_validated(build, scratch, taken, output):
    """The command has taken the next run number, created the file `lock`, and rewritten `a.txt`."""
    project = scratch / 'project'
    for path in project, *(project / name for name in taken):
        path.mkdir()
    assert attach_sample(build, scratch, 'detached-listing-2') == output
    assert {path.name for path in project.iterdir()} == {'a.txt', 'lock', 'run1', f'run{output.split()[1]}'}
    assert (project / 'a.txt').read_text() == output.split()[0] + '\n'


# ---- written by 0.7.0

@pytest.mark.parametrize('other, merged', [('b.tmp2', 'then\n'), ('a.tmp2', 'now\nother\n')])
def test_only_matching_names_count_for_a_detached_command_with_a_wildcard(build, scratch, other, merged):
    """The command has written `a.tmp1`, and merged `a.tmp*` into `a.txt`."""
    (scratch / 'project').mkdir()
    (scratch / 'project' / other).write_text('other\n')
    attach_sample(build, scratch, 'detached-patterns-2')
    assert (scratch / 'project/a.txt').read_text() == merged
