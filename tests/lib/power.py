"""Disks that can lose power: real file systems on loop devices. They need root.

    with power.Disk(scratch, '/home/alice/work', 'xfs', host=cluster.near) as disk:
        ...         # programs of that host write to the directory, which the test sees at disk.path
        disk.cut()  # what the kernel had not written to the device is lost"""

import fcntl
import os
import pathlib
import shutil
import tempfile

import harness

KINDS = 'ext4', 'xfs', 'btrfs'
DAMAGES = 'empty', 'zeros', 'truncated'
MKFS_OPTIONS = {'ext4': ('-b', 4096, '-E', 'lazy_itable_init=0,lazy_journal_init=0', '-J', 'size=16'),
                'xfs': (), 'btrfs': ()}
SIZE_BYTES = 320 << 20  # the smallest XFS
CLONE_NEWNS, BTRFS_IOC_START_SYNC, BTRFS_IOC_WAIT_SYNC = 0x20000, 0x80089418, 0x40089416


def mkfs_of(kind):
    return shutil.which(f'mkfs.{kind}', path=f'{os.environ["PATH"]}:/usr/sbin:/sbin')


def obstacle(kind):
    """Return why this machine cannot have such a disk, or None."""
    if os.geteuid() != 0 or not os.access('/dev/loop-control', os.W_OK):
        return 'disks that lose power need root and loop devices'
    if kind not in pathlib.Path('/proc/filesystems').read_text().split():
        return f'the kernel has not loaded the file system {kind}'
    return None if mkfs_of(kind) else f'not installed: mkfs.{kind}'


def damage(paths, how):
    """Do to the regular files among `paths` what a power cut can do, and keep their times. Return their number."""
    files = [path for path in paths if path.is_file() and not path.is_symlink()]
    for path in files:
        before = path.stat()
        path.chmod(0o600)
        os.truncate(path, before.st_size // 2 if how == 'truncated' else 0)
        if how == 'zeros':
            os.truncate(path, before.st_size)
        path.chmod(before.st_mode)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    return len(files)


def call(*command):
    done = harness.run(*command)
    assert done.returncode == 0, f'{command}: {done.stderr}'
    return done.stdout.strip()


class Disk:
    """An empty file system with the default options, mounted at `directory` of a namespaces.Host. Without a host, the
    test's process first gets a mount namespace of its own, for good. So no mount or loop device outlives the test."""

    def __init__(self, scratch, directory, kind='ext4', host=None):
        self.directory, self.kind = str(directory), kind
        self.enter = ('nsenter', '-t', host.init, '-m', '-p') if host else ()
        self.path = host.root / self.directory[1:] if host else pathlib.Path(directory)
        self.image = pathlib.Path(tempfile.mkdtemp(prefix='disk-', dir=scratch), 'image')
        if not host:
            harness.call_libc('unshare', CLONE_NEWNS)
            call('mount', '--make-rslave', '/')
        with self.image.open('w') as file:
            file.truncate(SIZE_BYTES)
        call(mkfs_of(kind), '-q', *MKFS_OPTIONS[kind], self.image)
        self.path.mkdir(parents=True, exist_ok=True)
        before = self.path.stat()
        self.mount()
        os.chown(self.path, before.st_uid, before.st_gid)
        self.sync()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        harness.run(*self.enter, 'umount', '-nl', self.directory)
        shutil.rmtree(self.image.parent)

    def mount(self):
        self.device = pathlib.Path(call('losetup', '--find', '--show', self.image))
        try:
            call(*self.enter, 'mount', '-n', '-t', self.kind, self.device, self.directory)
        finally:
            call('losetup', '--detach', self.device)  # takes effect when the file system is unmounted

    def sync(self):
        call('sync', '-f', self.path)

    def commit_journal(self):
        """Write the file system's metadata, but not its data. On Btrfs, fsync () logs only its own file."""
        with open(self.path / '.other', 'w') as other:
            os.fsync(other.fileno())
            if self.kind == 'btrfs':
                fcntl.ioctl(other, BTRFS_IOC_WAIT_SYNC, fcntl.ioctl(other, BTRFS_IOC_START_SYNC, bytes(8)))

    def count_writes(self):
        """Return the numbers of the device's finished writes and discards. None: a request is in progress."""
        fields = pathlib.Path('/sys/block', self.device.name, 'stat').read_text().split()
        return None if int(fields[8]) else (fields[4], fields[11])

    def cut(self, commits_journal=True):
        """Replace the file system by what its device holds. No process may be using it.

        With `commits_journal`, new names reach the device first but new data does not. That happens every few seconds,
        and whenever any program syncs a file, and it is the moment at which the most is lost."""
        def is_copied():
            before = self.count_writes()
            return before and not call('cp', '--sparse=always', self.image, copy) and self.count_writes() == before

        if commits_journal:
            self.commit_journal()
        copy = self.image.with_name('copy')
        harness.wait_for(is_copied)
        call(*self.enter, 'umount', '-n', self.directory)
        copy.replace(self.image)
        self.mount()
        (self.path / '.other').unlink(missing_ok=True)
