"""The user's project is on a file server with its own clock, and with the locks and attributes of NFS and Lustre.

bindfs and programs/file_server.c stand in for the server. tests/machines has a real one."""

import os
import pathlib
import shutil

import pytest

import cluster_fixture
import harness

HOURS_S = 5 * 3600
SKEWS = pytest.mark.parametrize('ahead_s', [HOURS_S, -HOURS_S], ids=['ahead', 'behind'])


class Server:
    """Runs alice's programs on `near`. Their clock is `ahead_s` behind the time stamps of her project."""

    def __init__(self, cluster):
        self.cluster, self.ahead_s = cluster, 0

    def start(self, *words, directory='.'):
        return self.cluster.start('env', '-C', directory, 'LD_PRELOAD=/usr/local/lib/file_server.so',
                                  f'SERVER_AHEAD_S={self.ahead_s}', *words)

    def run(self, *words, **more):
        job = self.cluster.finish(self.start(*words, **more))
        assert job.code == 0, job.errors
        return job

    def remote(self, script, *inputs):
        return self.run('peer-run', '--not-here', '--', f': {{}}; {script}', ':::', *inputs or 'x')

    def mtime_of(self, name):
        return int(self.run('stat', '-c', '%.9Y', name).output.replace('.', ''))


@pytest.fixture(scope='module')
def library(cluster_prefix):
    source = pathlib.Path(__file__).resolve().parents[1] / 'programs/file_server.c'
    harness.run('cc', '-D_GNU_SOURCE', '-shared', '-fPIC', '-o', cluster_prefix / 'lib/file_server.so', source,
                check=True, umask=0o022)


@pytest.fixture
def server(library, cluster):
    if not shutil.which('bindfs'):
        pytest.skip('not installed: bindfs')
    cluster.add_worker('--slots', 2)
    enter = 'nsenter', '-t', cluster.near.init, '-m', '-p'
    harness.run(*enter, 'bindfs', '-o', 'nonempty,use_ino', '--multithreaded', *[cluster_fixture.PROJECT] * 2,
                check=True)
    yield Server(cluster)
    harness.run(*enter, 'umount', '-nl', cluster_fixture.PROJECT)


@SKEWS
def test_outputs_get_the_time_of_the_server(server, cluster, ahead_s):
    server.ahead_s = ahead_s
    for name in 'rewritten', 'linked', 'touched', 'source':
        cluster.put(name, 'old\n')
    os.link(cluster.project / 'linked', cluster.project / 'second name')

    server.remote('for f in new rewritten linked; do cat source >$f; done; touch touched; cp -p new copied')
    cluster.put('later', '')

    for name in 'new', 'rewritten', 'linked', 'touched', 'copied':
        assert server.mtime_of('source') <= server.mtime_of(name) <= server.mtime_of('later'), name
    assert not [path for path in cluster.project.iterdir() if path.name.startswith('.peerexec')]


@SKEWS
def test_a_command_sees_its_outputs_by_the_clock_of_its_inputs(server, cluster, ahead_s):
    server.ahead_s = ahead_s
    cluster.put('source', 'old\n')

    job = server.remote('cp source out; echo $(($(stat -c %Y out) - $(stat -c %Y source)))')

    assert abs(int(job.output)) < HOURS_S / 2


def test_a_recent_link_is_followed_although_it_seems_to_come_from_the_future(server, cluster):
    """A link that is newer than the job may come from a worker, and exports nothing."""
    server.ahead_s = HOURS_S
    cluster.near.put('alice', 'home/alice/data/table', 'numbers\n')
    (cluster.project / 'input').symlink_to('../data/table')

    assert server.run('peer-run', '--not-here', '--', 'cat', ':::', 'input').output == 'numbers\n'


def test_the_clock_is_known_in_directories_that_the_user_cannot_write(server, cluster):
    server.ahead_s = HOURS_S
    cluster.put('mine/.keep', '')
    cluster.put('data/table', 'numbers\n')
    (cluster.project / 'data/latest').symlink_to('table')
    for path in cluster.project / 'data', cluster.project:
        path.chmod(0o555)

    job = server.run('peer-run', '--not-here', '--', 'cat', ':::', '../data/latest', directory='mine')

    assert job.output == 'numbers\n'


@pytest.mark.parametrize('inputs', [(1,), (1, 2, 3, 4)])
def test_a_counter_under_flock_stays_exact(server, cluster, inputs):
    cluster.put('count', '0\n')
    cluster.put('lock', '')
    cluster.put('add', '#!/bin/sh\nflock lock sh -c "expr \\$(cat count) + $1 >next; mv next count"\n')

    server.remote('./add {}', *inputs)

    assert server.run('cat', 'count').output == f'{sum(inputs)}\n'


def test_a_command_may_use_both_kinds_of_lock_on_one_file(server, cluster):
    cluster.put('lock', '')
    cluster.put('both.py', 'import fcntl\nfor call in fcntl.flock, fcntl.lockf:\n'
                           '    with open("lock", "r+") as file:\n        call(file, fcntl.LOCK_EX)\n')

    server.remote('/usr/bin/python3 both.py && echo done >out')

    assert server.run('cat', 'out').output == 'done\n'


COPIES = ['cp -a {} copy', 'cp -p {} copy', 'cp {} copy && sed -i s/x/y/ {}', 'ls -l {} && cp {} copy',
          '/usr/bin/python3 -c "import shutil, sys; shutil.copy2(*sys.argv[1:])" {} copy']


@pytest.mark.parametrize('script', COPIES)
def test_the_attributes_of_every_file_abort_no_command(server, cluster, script):
    cluster.put('source', 'text\n')

    server.remote(script, 'source')

    assert server.run('cat', 'copy').output == 'text\n'


def test_an_acl_with_further_users_is_not_dropped_silently(server, cluster):
    cluster.put('source.shared', 'text\n')

    job = cluster.finish(server.start('peer-run', '--not-here', '--', 'cp -a {} copy', ':::', 'source.shared'))

    assert job.code != 0 and 'source.shared' in job.errors
    assert not (cluster.project / 'copy').exists()
