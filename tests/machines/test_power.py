"""A submitter and a worker lose power at the same moment, just after they have worked together.

Each of the users ext4, xfs and btrfs has a home directory on a disk with that file system, on both machines. The
kernels write no data back on their own, so the result does not depend on how long the preparations take."""

import types

import pytest

MKFS = {'ext4': ('/sbin/mkfs.ext4', '-q', '-b', 4096),
        'xfs': ('/sbin/mkfs.xfs', '-q', '-i', 'nrext64=0'),  # Linux 5.10 cannot mount it otherwise
        'btrfs': ('/sbin/mkfs.btrfs', '-q')}
# The kernels of the submitter and the worker, and the one user who also uses the worker through ssh, which is slow.
SETUPS = ('5.10', '6.1', 'ext4'), ('6.1', '6.12', 'xfs'), ('6.12', '5.10', 'btrfs')
OLD = ''.join(f'{number}\n' for number in range(1, 3001))
# By the name of a file: a command that rewrites it, and its new content.
REWRITES = {'sorted': ('sort -o sorted sorted', ''.join(sorted(OLD.splitlines(True)))),
            'edited': ('sed -i s/1/x/g edited', OLD.replace('1', 'x')),
            'redirected': ('seq 3 >redirected', '1\n2\n3\n'),
            'replaced': ('seq 2 >new; mv new replaced', '1\n2\n')}
NO_WRITEBACK = 'echo 0 >/proc/sys/vm/dirty_writeback_centisecs; echo 360000 >/proc/sys/vm/dirty_expire_centisecs'


def mount_homes(guest):
    guest.run(NO_WRITEBACK + ''.join(f'\nmount -t {user} /dev/vd{letter} /home/{user}; chown {user}: /home/{user}'
                                     for user, letter in zip(MKFS, 'cde')), 'root')
    guest.run('mount -o remount,commit=300 /home/btrfs', 'root')  # its periodic commit would sync everything


def join(desk, node, user):
    desk.join(node.start_peerd(user, 7000 + list(MKFS).index(user)), user)


def use_through_ssh(desk, node, user):
    """Return the output of a command on a worker without an installation, to which peer-run uploads itself."""
    node.run('mount -t tmpfs none /usr/local', 'root')
    try:
        return desk.run("peer-run -S node -- 'uname {}' ::: -n", user)
    finally:
        node.run('umount /usr/local', 'root')


def use_caches(desk, user):
    """Return the outputs of a shipped program, and of a command that reads a file of several blocks."""
    return desk.run("cd work; ./tree; peer-run -- 'seq 400000 | cmp - {} && uname -n' ::: large", user)


@pytest.fixture(scope='module', params=SETUPS, ids=lambda setup: '{}-to-{}'.format(*setup))
def after_cut(request, site, compiled):
    """The machines when they have booted again."""
    *kernels, ssh_user = request.param
    desk, node = guests = [site.boot(name, kernel, disks=[site.disk(f'{name}-{kind}', *MKFS[kind]) for kind in MKFS])
                           for name, kernel in zip(('desk', 'node'), kernels)]
    try:
        for guest in guests:
            mount_homes(guest)
        for user in MKFS:
            desk.put('work/tree', compiled('tree.c'), user, 0o755)
            desk.put('work/rewrite', ''.join(f'{command}\n' for command, _ in REWRITES.values()), user)
            desk.run(f'cd work; seq 400000 >large; for name in {" ".join(REWRITES)}; do seq 3000 >$name; done', user)
            join(desk, node, user)
            desk.run('sync -f .', user)

            if user == ssh_user:
                assert use_through_ssh(desk, node, user) == 'node\n'
            assert use_caches(desk, user) == '2016 node\nnode\n'
            assert desk.run("cd work; peer-run -- 'sh -e {}; uname -n' ::: rewrite", user) == 'node\n'
        for guest in guests:  # any program that syncs a file makes the journal of its file system durable
            guest.run(f'for user in {" ".join(MKFS)}; do dd if=/dev/null of=/home/$user/other conv=fsync; done', 'root')
            guest.run(f'for user in {" ".join(MKFS)}; do seq 3000 >/home/$user/unsynced; done', 'root')
        for guest in guests:
            guest.cut_power()
            guest.start()
        for guest in guests:
            mount_homes(guest)
        yield types.SimpleNamespace(desk=desk, node=node, ssh_user=ssh_user)
    finally:
        for guest in guests:
            guest.cut_power()


@pytest.mark.parametrize('user', MKFS)
class TestAfterTheBoot:
    def test_unsynced_data_is_lost(self, after_cut, user):
        """Otherwise the other tests would show nothing."""
        for guest in after_cut.desk, after_cut.node:
            assert guest.attempt('cat unsynced', user).stdout != OLD

    def test_each_rewritten_file_is_old_or_new(self, after_cut, user):
        after_cut.desk.run('peer-run --cluster none -- true ::: x', user)  # completes an interrupted commit
        found = {name: after_cut.desk.run(f'cat work/{name}', user) for name in REWRITES}
        assert {name: len(text) for name, text in found.items() if text not in (OLD, REWRITES[name][1])} == {}

    def test_the_daemon_works_with_its_caches(self, after_cut, user):
        join(after_cut.desk, after_cut.node, user)
        assert use_caches(after_cut.desk, user) == '2016 node\nnode\n'


def test_the_worker_is_used_through_ssh_again(after_cut):
    assert use_through_ssh(after_cut.desk, after_cut.node, after_cut.ssh_user) == 'node\n'
