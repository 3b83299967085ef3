"""The observations of files that a command can make, in each file mode. test_file_observations.py checks every cell.

    python3 observations_table.py      rewrites the table in docs/reference/observations.md

To add a row, add a Row to ROWS, and run this script."""

import dataclasses
import pathlib
import re

PAGE = pathlib.Path(__file__).resolve().parents[3] / 'docs/reference/observations.md'
MODES = {'root': 'Virtual root', 'observed': 'Automatic copy mode', 'copy': '`--copy`', 'shared': 'In place'}
EQUAL, VALIDATED, ABORTS, FAILS = PLAIN_CELLS = 'equal', 'validated', 'aborts', 'fails'
# The named differences. The page explains each under a heading of this name.
NUMBERS, ACCESS_TIMES, LAYOUT, OWNERS = 'identifiers', 'access times', 'storage', 'owners'
SYSTEM, PRIVATE, COPIES = 'system directories', 'private directory', 'plain copies'

OLD_NS = 1500000000_123456789
# A row gets those files whose first component is a word in its steps. Each has a mode, and its content or target.
# `bobs` and `sticky` belong to another user, `twin` is a second name of `linked`, `noted` has an extended attribute,
# `listed` an ACL, and `holes` is sparse. Another process locks `held`. `disk` and `frozen` are mount points of a small
# file system, and the second is read-only.
FILES = {
    'file': (0o100644, 'old\n'), 'other': (0o100600, 'other\n'), 'large': (0o100644, 'x' * 300000),
    'blank': (0o100644, ''), 'holes': (0o100644, ''), 'noted': (0o100644, 'old\n'), 'listed': (0o100644, ''),
    'readonly': (0o100444, 'old\n'), 'sealed': (0o100200, 'old\n'), 'setuid': (0o104755, 'old\n'),
    'script': (0o100755, '#!/bin/sh\necho ran\n'), 'linked': (0o100644, 'old\n'), 'twin': (0o100644, None),
    'bobs': (0o100644, 'old\n'), 'held': (0o100644, ''), 'fifo': (0o010644, None),
    'empty': (0o040755, None), 'tree': (0o040750, None), 'tree/a': (0o100644, 'a\n'), 'tree/b': (0o100644, 'b\n'),
    'tree/deep': (0o040755, None), 'tree/deep/c': (0o100644, 'c\n'), 'tree/up': (0o120777, 'a'),
    'fixed': (0o040555, None), 'fixed/a': (0o100644, 'a\n'), 'closed': (0o040600, None), 'closed/a': (0o100644, 'a\n'),
    'unlisted': (0o040300, None), 'unlisted/a': (0o100644, 'a\n'),
    'sticky': (0o041777, None), 'sticky/a': (0o100666, 'a\n'),
    'near': (0o120777, 'file'), 'absolute': (0o120777, '{directory}/file'), 'dangling': (0o120777, 'nowhere'),
    'loop': (0o120777, 'loop'), 'disk': (0o040755, None), 'disk/a': (0o100644, 'a\n'),
    'frozen': (0o040755, None), 'frozen/a': (0o100644, 'a\n'),
}


@dataclasses.dataclass
class Row:
    """`steps` are expressions for observations_probe.py, separated by semicolons. A cell is EQUAL unless it is given,
    and `remote` gives the first three. The cell VALIDATED needs `change`, a shell command that changes the row's
    files while the command runs."""
    title: str
    steps: str
    remote: str = EQUAL
    root: str = ''
    observed: str = ''
    copy: str = ''
    shared: str = EQUAL
    change: str = ''

    def cell(self, mode):
        return getattr(self, mode) or self.remote

    def split(self):
        return re.split(r';\s+', self.steps)


ROWS = {'Reading': [
    Row('`open`, `read`', "put('out'); get('file')", VALIDATED, change='echo changed > file'),
    Row('a file that the command line does not name', "get('../../read me.txt')", copy=COPIES),
    Row('`pread`, `lseek`, `mmap`', """(f := open('large', O_RDONLY)); pread(f, 3, 299998); lseek(f, 0, SEEK_END);
        mmap.mmap(f, 0, prot=mmap.PROT_READ)[-3:]"""),
    Row('`SEEK_HOLE`, `SEEK_DATA`', "lseek(open('holes', O_RDONLY), 0, SEEK_HOLE)", LAYOUT),
    Row('`openat`, `O_PATH`, `chdir`, `fchdir`', """(d := open('tree', O_PATH)); read(open('a', 0, dir_fd=d), 9);
        chdir('tree/deep'); get('../b'); fchdir(d); get('up'); get(f'/proc/self/fd/{d}/deep/c')"""),
    Row('`access`', """[access(name, how) for name in ('file', 'readonly', 'script', 'tree', 'dangling')
        for how in (F_OK, R_OK, W_OK, X_OK)]"""),
    Row('`access`, with restricted permissions', """[access(name, how) for name in ('bobs', 'fixed')
        for how in (F_OK, R_OK, W_OK, X_OK)]""", copy=COPIES),
    Row('`execve`', "run('./script'); run('./file'); run('./tree')"),
    Row('`readlink`', "put('out'); readlink('near'); readlink('dangling'); readlink('file')", VALIDATED,
        copy=EQUAL, change='ln -sf out near'),
    Row('`getcwd`, absolute link targets', "getcwd().startswith('/home'); len(readlink('absolute'))",
        observed=PRIVATE, copy=PRIVATE),
    Row('`getxattr`, `listxattr`, without attributes', "listxattr('file'); getxattr('file', 'user.a')"),
    Row('`getxattr`, `listxattr`, with attributes', "listxattr('noted'); getxattr('noted', 'user.a')", ABORTS,
        copy=COPIES),
    Row('reading an ACL as the first use of a file with one', "getxattr('listed', 'system.posix_acl_access')",
        root=ABORTS, observed=OWNERS, copy=OWNERS),
    Row('reading an ACL', "stat('listed').st_size; getxattr('listed', key := 'system.posix_acl_access'); "
        "getxattr('file', key)",
        observed=OWNERS, copy=OWNERS),
    Row('opening an existing FIFO, socket or device', "open('fifo', O_RDWR)", ABORTS, copy=COPIES),
    Row('`inotify`, for own changes', """(n := c('inotify_init')) and 0; c('inotify_add_watch', n, 'tree', 0x300);
        get('tree/a'); put('tree/new'); read(n, 999)""", observed=ABORTS),
], 'Writing': [
    Row('`O_CREAT`, `O_TRUNC`, umask',
        "put('file'); put('new'); umask(0o27); open('made', O_CREAT, 0o666); umask(0o22)"),
    Row('`O_APPEND`', "put('file', 'a'); put('new', 'a'); get('file')"),
    Row('`pwrite`, `truncate`, `ftruncate`', """pwrite(open('large', O_WRONLY), b'new', 7); truncate('file', 2);
        ftruncate(open('other', O_RDWR), 9); get('file'); get('other')"""),
    Row('writing through `mmap`', "(m := mmap.mmap(open('file', O_RDWR), 0)).write(b'ne'); m.close(); get('file')"),
    Row('`fallocate`', "posix_fallocate(open('file', O_RDWR), 0, 99); c('fallocate', open('large', O_RDWR), 3, 1, 9)"),
    Row('`copy_file_range`, `sendfile`', """copy_file_range(open('large', 0), open('new', O_WRONLY | O_CREAT), 99);
        sendfile(open('other', O_WRONLY), open('file', 0), 0, 3)"""),
    Row('`fsync`, `fdatasync`, `syncfs`', "(f := open('file', O_RDWR)); write(f, b'n'); fsync(f); fdatasync(f); "
        "c('syncfs', f)"),
    Row('`O_TMPFILE`', """(f := open('.', O_TMPFILE | O_RDWR, 0o600));
        'f' in vars() and c('linkat', -100, f'/proc/self/fd/{f}', -100, 'new', 0x400)""", root=LAYOUT),
    Row('`mkdir`, `rmdir`', "mkdir('new', 0o750); mkdir('new/sub'); rmdir('empty'); mkdir('gone'); rmdir('gone')"),
    Row('`unlink`, also of an open file', "(f := open('file', O_RDWR)); unlink('file'); unlink('near'); read(f, 9); "
        "fstat(f).st_nlink"),
    Row('`rename`', "rename('file', 'other'); rename('tree', 'empty'); get('empty/deep/c'); rename('near', 'moved')"),
    Row("`rename` of another user's file", "rename('bobs', 'new')", observed=ABORTS, copy=ABORTS),
    Row('`RENAME_NOREPLACE`',
        "c('renameat2', -100, 'file', -100, 'other', 1); c('renameat2', -100, 'file', -100, 'new', 1)"),
    Row('`RENAME_EXCHANGE`', "c('renameat2', -100, 'file', -100, 'other', 2); get('file')", root=ABORTS),
    Row('`symlink`', "symlink('file', 'new'); get('new'); put('dangling'); symlink('/etc/passwd', 'far')"),
    Row('`link`', "link('file', 'new'); put('new', 'a'); get('file'); field('nlink', 'file')"),
    Row('changing a file with several names', "put('linked', 'a'); get('twin')", observed=ABORTS, copy=COPIES),
    Row('`mkfifo`, `bind`, if removed again', """mkfifo('new'); write(f := open('new', O_RDWR), b'x'); read(f, 1);
        unlink('new'); socket.socket(socket.AF_UNIX).bind('new'); unlink('new')"""),
    Row('`mkfifo`, `bind`, if left behind', "mkfifo('new')", ABORTS),
    Row('`chmod`',
        "chmod('file', 0o400); chmod('tree', 0o1700); mkdir('new'); chmod('new', 0o500); field('mode', 'file')"),
    Row('`chmod` with the setuid bit', "chmod('script', 0o4755); field('mode', 'script')", ABORTS),
    Row('`chown` to the same owner', "put('new'); chown('new', getuid(), getgid()); chown('new', -1, -1)"),
    Row('`chown` to another group', "put('new'); chown('new', -1, 52000)", ABORTS),
    Row('`utimensat`', """utime('file', (1, 2)); utime('other'); put('new'); utime('new', ns=(3, 4));
        field('mtime_ns', 'file', 'new')"""),
    Row('`utimensat` on directories and links',
        """utime('tree', (1, 2)); mkdir('new'); put('new/a'); utime('new', (3, 4));
        utime('near', (5, 6), follow_symlinks=False); field('mtime_ns', 'tree', 'new', 'near')"""),
    Row('`setxattr`, `removexattr`', "put('new'); setxattr('new', 'user.a', b'1')", ABORTS),
    Row('`flock`, `fcntl` locks, within the command', """(f := open('file', O_RDWR)); fcntl.flock(f, fcntl.LOCK_EX);
        is_locked('file'); close(f); is_locked('file'); fcntl.lockf(open('other', O_RDWR), fcntl.LOCK_EX)"""),
    Row('locks of other processes', "is_locked('held')", observed=ABORTS, copy=COPIES),
    Row('`ioctl` for inode flags', "fcntl.ioctl(open('file', 0), 0x80086601, bytes(8))", root=LAYOUT),
], 'Fields of `stat` and `statx`': [
    Row('type and mode', "put('out'); field('mode', 'file', 'script', 'tree', 'near')", VALIDATED, copy=EQUAL,
        change='chmod 600 file'),
    Row('mode, with restricted permissions or setuid', "field('mode', 'fixed', 'setuid', 'sticky')",
        copy=COPIES),
    Row('size', "put('out'); field('size', 'file', 'large', 'blank', 'near')", VALIDATED, copy=EQUAL,
        change='echo more >> file'),
    Row('size of an absolute link', "field('size', 'absolute')"),
    Row('size of a directory', "field('size', 'tree'); mkdir('new'); field('size', 'new')", root=LAYOUT),
    Row('blocks', "field('blocks', 'file', 'large', 'blank', 'near'); put('new'); field('blocks', 'new')"),
    Row('blocks of a sparse file, block size', "field('blocks', 'holes'); field('blksize', 'holes')", LAYOUT),
    Row('link count of a file', "field('nlink', 'file', 'linked', 'twin')", copy=COPIES),
    Row('link count of a directory', """field('nlink', 'tree', 'empty'); mkdir('tree/new'); field('nlink', 'tree');
        listdir('tree/deep'); field('nlink', 'tree')"""),
    Row('owner and group of own files', "field('uid', 'file') == [getuid()]; field('gid', 'file') == [getgid()]"),
    Row('owner and group of other files', "field('uid', 'bobs'); field('gid', 'bobs')", OWNERS),
    Row('modification time', "put('out'); field('mtime_ns', 'file', 'large')", VALIDATED, copy=EQUAL,
        change='touch -d @1 file'),
    Row('modification time of directories and links', """field('mtime_ns', 'tree', 'near'); get('tree/a');
        sorted(listdir('tree')); field('mtime_ns', 'tree'); put('tree/new'); stat('tree').st_mtime > 16e8"""),
    Row('change time', """is_real('ctime_ns', 'file', 'tree', 'near'); get('file'); get('tree/a');
        is_real('ctime_ns', 'file', 'tree'); chmod('file', 0o600); is_real('ctime_ns', 'file')""", copy=COPIES),
    Row('access time, birth time', "field('atime_ns', 'other'); statx('file')['mask'] & 0x800", ACCESS_TIMES),
    Row('whether two names are one file', """path.samefile('linked', 'twin'); path.samefile('file', 'near');
        path.samefile('file', 'other')""", copy=COPIES),
    Row('inode and device numbers', "is_real('ino', 'file'); stat('disk').st_dev == stat('.').st_dev", NUMBERS),
], '`readdir` and `statfs`': [
    Row('names and `d_type`', """sorted(each[:2] for each in entries('tree')); put('tree/new'); unlink('tree/a');
        sorted(listdir('tree'))"""),
    Row('`d_type` of a FIFO, socket or device', "[kind for name, kind, _ in entries('.') if name == 'fifo']",
        copy=COPIES),
    Row('`d_ino`, `d_off` and the order',
        "[inode == row['real']['file']['ino'] for name, _, inode in entries('.') if name == 'file']", NUMBERS),
    Row('`f_namemax`', "statvfs('.').f_namemax"),
    Row('the other fields of `statfs`', "statvfs('disk').f_blocks", LAYOUT),
], 'Errors': [
    Row('`ENOENT`', """put('out'); get('none'); stat('none/a'); stat('dangling'); unlink('none'); put('none/a');
        rename('none', 'new'); stat('')""", VALIDATED, copy=EQUAL, change='echo here > none'),
    Row('`EEXIST`', "put('file', 'x'); mkdir('tree'); mkdir('dangling'); symlink('a', 'file'); link('file', 'other')"),
    Row('`ENOTDIR`', """stat('file/a'); stat('file/'); chdir('file'); rmdir('file'); listdir('file');
        rename('tree', 'file'); rmdir('near')"""),
    Row('`EISDIR`', "put('tree'); get('tree'); unlink('tree'); rename('file', 'empty'); truncate('tree', 0)"),
    Row('`ENOTEMPTY`', "rmdir('tree'); rename('empty', 'tree')"),
    Row('`ELOOP`', "stat('loop'); open('near', O_NOFOLLOW); put('loop/a')"),
    Row('`ENAMETOOLONG`', "stat('n' * 256); put('n' * 256); put('n' * 255); stat('./' * 2048)"),
    Row('`EINVAL`, `EBADF`', "rename('tree', 'tree/deep/new'); rmdir('empty/.'); write(open('file', O_RDONLY), b'x')"),
    Row('`EACCES` of files', """put('readonly'); put('readonly', 'a'); truncate('readonly', 0);
        put('bobs'); put('new'); chmod('new', 0); get('new'); chmod('new', 0o600)""", copy=ABORTS),
    Row('`EACCES` of directories', """put('fixed/new'); mkdir('fixed/new'); unlink('fixed/a'); rename('fixed/a', 'new');
        rename('file', 'fixed/new'); put('fixed/a')""", copy=ABORTS),
    Row('`EACCES` of what cannot be read', """get('sealed'); access('sealed', R_OK); stat('closed/a'); chdir('closed');
        listdir('unlisted'); get('unlisted/a'); field('mode', 'closed')""", copy=FAILS),
    Row('`EPERM` of `chmod`, `utimensat` and `link`',
        "chmod('bobs', 0o600); utime('bobs', (1, 2)); link('tree', 'new')",
        observed=ABORTS, copy=ABORTS),
    Row('`EPERM` of `chown`', "chown('file', 0, -1); chown('file', -1, 0)"),
    Row('`EPERM` in a sticky directory', "unlink('sticky/a'); rename('sticky/a', 'new')", root=ABORTS, copy=ABORTS),
    Row('`EXDEV`', "rename('file', 'disk/new'); link('disk/a', 'new')", copy=ABORTS),
    Row('`EBUSY` of a mount point', "rename('disk', 'new')", ABORTS),
    Row('`EROFS`', "put('frozen/new'); put('frozen/a')", ABORTS),
    Row('`ETXTBSY`', "(f := open('script', O_WRONLY)); run('./script'); close(f); run('./script')"),
    Row('`ENOSPC`, `EDQUOT`', "put('disk/new', 'w', 'x' * (2 << 20))", FAILS),
    Row('errors in system directories', "put('/usr/new')", root=SYSTEM),
]}
ALL = [row for rows in ROWS.values() for row in rows]


def render(page):
    """Return the page with a new table."""
    def show(cell):
        return cell if cell in PLAIN_CELLS else f'[{cell}](#{cell.replace(" ", "-")})'

    lines = [['Observation', *MODES.values()], ['---'] * 5]
    for section, rows in ROWS.items():
        lines += [[f'**{section}**', *[''] * 4], *([row.title, *map(show, map(row.cell, MODES))] for row in rows)]
    table = ''.join(f'| {" | ".join(line)} |\n' for line in lines)
    return re.sub(r'^\| Observation .*\n(\|.*\n)*', lambda _: table, page, flags=re.M)


if __name__ == '__main__':
    PAGE.write_text(render(PAGE.read_text()))
