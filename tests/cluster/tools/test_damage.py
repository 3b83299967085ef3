"""Stored files that a power cut has damaged: caches heal, and a file of the user's own gets an error that names it.
docs/design/cache.md lists them. tests/cluster/hosts/test_logins.py has the uploads of peer-up."""

import json
import os
import pathlib
import shutil

import pytest

import harness
import opencl
import power

CACHE = 'home/alice/.cache'
COURIER = pathlib.Path(__file__).resolve().parents[1] / 'programs/courier.c'
each_damage = pytest.mark.parametrize('how', power.DAMAGES)


def compile_courier(cluster):
    cluster.put('courier.c', COURIER.read_text())
    done = cluster.run('sh', '-c', 'cc -o courier courier.c $(pkg-config --cflags --libs peerexec)')
    assert done.code == 0, done.errors
    return cluster.project / 'courier'


class Jobs:
    """Jobs that fill the caches of `near` and of a worker, and check their results."""

    def __init__(self, cluster, worker):
        self.cluster, self.worker, self.data = cluster, worker, os.urandom(1 << 20).hex()
        compile_courier(cluster)
        cluster.put('data', self.data)

    def run(self):
        """The files of a peer that is killed stay in its cache."""
        for words in (('./courier', '--px-with', 'read me.txt', 'data', 'copy'),
                      ('peer-run', '--not-here', '--', 'cat {} "read me.txt" >both', ':::', 'data')):
            done = self.cluster.run(*words)
            assert done.code == 0, done.errors
        assert (self.cluster.project / 'copy').read_text() == self.data
        assert (self.cluster.project / 'both').read_text() == self.data + 'a study\n'
        self.worker.kill()


@each_damage
def test_the_caches_of_both_hosts_heal(cluster, how):
    worker = cluster.add_worker()
    jobs = Jobs(cluster, worker)
    jobs.run()
    for patterns in ['programs/*.files/*'], ['files/*', 'blocks/*', 'recall-1/*', '.usage'], ['programs/*']:
        for pattern in patterns:
            assert sum(power.damage((host.root / CACHE / 'peerexec').glob(pattern), how) for host in cluster.hosts)
        worker.restart()
        jobs.run()


def need_disk(kind):
    if obstacle := power.obstacle(kind):
        pytest.skip(obstacle)


@pytest.mark.parametrize('kind', power.KINDS)
def test_a_worker_is_right_after_a_power_cut(cluster, scratch, kind):
    need_disk(kind)
    worker = cluster.add_worker()
    worker.kill()
    with power.Disk(scratch, f'/{CACHE}', kind, host=worker) as disk:
        jobs = Jobs(cluster, worker)
        for _ in range(2):
            worker.restart()
            jobs.run()
            disk.cut()


class User:
    """Runs tools in a home directory without a cluster."""

    def __init__(self, build, home):
        self.build, self.home, self.place = build, home, {**harness.user_at(None, home), 'cwd': home}

    def run(self, tool, *words, **variables):
        return harness.run(self.build / 'tools' / tool, *words,
                           **{**self.place, 'env': {**self.place['env'], **variables}})

    def must(self, tool, *words, **variables):
        done = self.run(tool, *words, **variables)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def echo(self, *options, text='{}'):
        return self.must('peer-run', '--cluster', 'none', '-j', 1, *options, '--', f'echo {text}', ':::', 'a')

    def serve(self, *options):
        """Start and stop a daemon with a dashboard. Return its token and its name."""
        ready = self.home.parent / 'ready'
        with harness.start(self.build / 'tools/peerd', *(options or ('--cluster', 'none')), '--ready-file', ready,
                           '--http', '127.0.0.1:*', '--devices', 'none',
                           env={**self.place['env'], 'STATE_DIRECTORY': str(self.home)}) as daemon:
            harness.wait_for(lambda: ready.exists() or daemon.poll() is not None)
            daemon.terminate()
        assert daemon.returncode == 0
        return [(self.home / name).read_text() for name in ('http-token', 'name')]


@pytest.fixture
def user(build, scratch, lan):
    return User(build, scratch / 'home')


@pytest.mark.parametrize('kind', power.KINDS)
def test_settings_and_replaced_files_survive_a_power_cut(user, scratch, kind):
    need_disk(kind)
    with power.Disk(scratch, user.home, kind) as disk:
        user.echo('--results', 'out/{}', '--json', 'report', text='old')
        disk.sync()
        user.echo('--results', 'out/{}', '--json', 'report', text='new')
        user.must('peer-cache', '--set-limit', '1G')
        user.serve('--new-cluster', '--listen', 'tcp://127.0.0.1:7000')
        paths = [user.home / name for name in (
            'out/a', 'report', '.cache/peerexec/limit', '.config/peerexec/cluster.conf', 'http-token', 'name')]
        before = [path.read_bytes() for path in paths]
        disk.cut()
        assert all(before) and [path.read_bytes() for path in paths] == before


@pytest.mark.parametrize('kind', power.KINDS)
def test_attached_and_delivered_files_survive_a_power_cut(cluster, scratch, kind):
    need_disk(kind)
    cluster.add_worker()
    with power.Disk(scratch, '/srv/work', kind, host=cluster.near) as disk:
        def run(script):
            done = cluster.run('sh', '-ec', f'cd /srv/work; {script}')
            assert done.code == 0, done.errors

        shutil.chown(disk.path, cluster.project.stat().st_uid)
        shutil.copy(compile_courier(cluster), disk.path)
        run('seq 10000 >data; echo old >copy; sync -f .; ./courier data copy')
        disk.cut()
        assert (disk.path / 'copy').read_text() == (disk.path / 'data').read_text()
        run('peer-run --attach "$(peer-run --detach --not-here -- "echo {} >out" ::: new)"')
        disk.cut()
        assert (disk.path / 'out').read_text() == 'new\n'


@pytest.mark.parametrize('how', ['empty', 'zeros'])
def test_the_token_and_the_name_of_a_service_heal(user, how):
    old = user.serve()
    assert power.damage([user.home / 'http-token', user.home / 'name'], how) == 2
    new = user.serve()
    assert [*map(len, new)] == [*map(len, old)] and new == user.serve() != old


@pytest.mark.parametrize('how', ['empty', 'zeros'])
@pytest.mark.parametrize('options, pattern', [(('--joblog', 'log'), 'log'), (('--results', 'out'), 'out/**/*')])
def test_resume_runs_the_commands_whose_records_are_lost(user, options, pattern, how):
    def count_runs():
        user.echo('--resume', *options, text='{} >>runs')
        return (user.home / 'runs').read_text().count('a')
    assert count_runs() == count_runs() == 1
    assert power.damage(user.home.glob(pattern), how)
    assert count_runs() == count_runs() == 2


def test_an_equal_result_only_gets_a_new_time(user):
    user.echo('--results', 'out/{}')
    os.utime(path := user.home / 'out/a', (1, 1))
    inode = path.stat().st_ino
    user.echo('--results', 'out/{}')
    assert path.stat().st_mtime > 1 and path.stat().st_ino == inode
    user.echo('--results', 'out/{}', text='{} | tr a b')
    assert path.read_text() == 'b\n'


@each_damage
def test_memoized_python_calls_heal(user, build, how):
    script = ('import os, peerexecutor\nwith peerexecutor.PeerExecutor() as pool: '
              'print(pool.with_options(memoize="v").submit(os.urandom, 8).result().hex())')
    env = {**user.place['env'], 'PATH': f'{build}/tools:/usr/bin:/bin', 'PYTHONPATH': str(build / 'examples'),
           'PYTHONDONTWRITEBYTECODE': '1', 'PEEREXEC_CLUSTER': 'none'}

    def call():
        return harness.run('python3', '-c', script, env=env, cwd=user.home, check=True).stdout
    first = call()
    assert power.damage(user.home.glob('.cache/peerexec/calls/*'), how)
    assert first != call() == call()


@each_damage
def test_damaged_files_of_the_user_are_named(user, how):
    key = user.home / 'key'
    user.must('peerd', '--new-key', key)
    power.damage([key], how)
    for tool, *words in (('peerd', '--key', key), ('peerd', '--cluster', key),
                         ('peer-up', '--cluster', key, '--launcher', 'false', '--ssh', 'none')):
        done = user.run(tool, *words)
        assert done.returncode and str(key) in done.stderr, done
        assert 'copy' in done.stderr or 'delete it' in done.stderr, done


@pytest.mark.parametrize('how', ['empty', 'zeros'])
def test_a_damaged_limit_is_named_and_ignored(user, how):
    root = user.home / '.cache/peerexec'
    user.must('peer-cache', '--set-limit', '1G')
    power.damage([root / 'limit'], how)
    done = user.run('peer-cache', '--json', '--directory', root)
    assert json.loads(done.stdout)['directories'][0]['limit_source'] == 'default'
    assert f'{root}/limit' in done.stderr and '--set-limit' in done.stderr


def test_compiled_kernels_heal(build, scratch):
    if not (program := build / 'tests/cluster/launches').exists():
        pytest.skip(opencl.DISABLED)
    env, cache = {**opencl.environment(build, 'pocl'), 'XDG_CACHE_HOME': str(scratch)}, scratch / 'peerexec/opencl'

    def launch():
        done = harness.run(program, '--px-cluster', 'none', '--px-devices', 'all', 'run', 'split0', env=env,
                           timeout_s=400)
        assert (done.returncode, done.stderr) == (0, '')
        return done.stdout

    def inodes():
        return {path: path.stat().st_ino for path in cache.glob('pocl/*/*/*/*/*.so')}

    right, before = launch(), inodes()
    os.link(next(cache.glob('pocl/*/*/program.bc')), scratch / 'bitcode')
    assert launch() == right and inodes() == before and (scratch / 'bitcode').stat().st_nlink == 2
    for how, pattern in [*((how, 'pocl/**/*') for how in power.DAMAGES), ('zeros', '**/*')]:
        assert power.damage(cache.glob(pattern), how)
        assert launch() == right
