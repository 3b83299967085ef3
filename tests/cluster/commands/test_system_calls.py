"""Rare calls on files have the same outcome in a virtual root as on a local disk, for an ordinary user."""

import os
import shutil

import pytest

import harness

USER = ['setpriv', '--reuid', 1000, '--regid', 1000, '--groups', 1001]
RUNNER = '''import sys
from os import *
for call in sys.argv[1].split(';'):
    try:
        print(eval(call))
    except OSError as error:
        print(error.strerror)'''
NEW = 'close(open("f", O_CREAT | O_WRONLY));'
CLOSED = 'mkdir("d");close(open("d/f", O_CREAT));access("d/f", 0);access("d/none", 0);'


@pytest.fixture
def run(build, scratch, lan):
    """A function that makes calls in a new directory, on the local or on a remote host."""
    build = harness.public_build(build)
    if not harness.has_virtual_root() or harness.run(*USER, 'test', '-x', build / 'tools/peer-run').returncode:
        pytest.skip('needs FUSE, root, and a build that other users can reach')
    there, key, user = lan.host(), scratch / 'key', harness.user_at(lan.host(), scratch / 'home')
    harness.run(build / 'tools/peerd', '--new-key', key)
    for path in shutil.copy(key, scratch / 'home/key'), scratch / 'home':
        os.chown(path, 1000, 1000)
    with harness.Peerd(build, scratch, 'worker', '--key', key, '--listen', f'tcp://{there.address}:*', modules=(),
                       cwd='/', host=harness.Masked(there, scratch / 'home'),
                       env=harness.without_programs(scratch)) as peer:
        def make_calls(calls, is_remote):
            (directory := scratch / 'home' / ('remote' if is_remote else 'local')).mkdir()
            os.chown(directory, 1000, 1000)
            (directory / 'run.py').write_text(RUNNER)
            remote = [build / 'tools/peer-run', '--key', '../key', '--join', peer.address, '--not-here', '--']
            return harness.run(*USER, *remote * is_remote, '/usr/bin/python3', '-IS', 'run.py', *[':::'] * is_remote,
                               calls, cwd=directory, **user)
        yield make_calls


@pytest.mark.parametrize('calls', [
    NEW + 'setxattr("f", "user.a", b"1");setxattr("f", "user.b", b"");setxattr("f", "user.a", b"2", XATTR_CREATE);'
    'setxattr("f", "user.c", b"", XATTR_REPLACE);setxattr("f", "user.a", b"345");sorted(listxattr("f"));'
    'getxattr("f", "user.a");removexattr("f", "user.a");getxattr("f", "user.a");removexattr("f", "user.a");unlink("f")',
    NEW + 'chown("f", 0, 0);chown("f", 0, -1);lchown("f", -1, 0);chown("none", 0, 0);'
    'chown("f", 0, 0, dir_fd=open(".", O_RDONLY));fchown(open("f", O_RDONLY), 0, -1)',
    NEW + 'utime("f", ns=(1002003, 4005006));stat("f").st_atime_ns, stat("f").st_mtime_ns;'
    '[entry.inode() == entry.stat().st_ino for entry in scandir() if entry.name == "f"]',
    CLOSED + 'chmod("d", 0o600);stat("d/f");stat("d/none");listdir("d");chmod("d", 0o700);stat("d/f").st_size',
], ids=['xattrs', 'chown', 'times', 'closed'])
def test_calls_have_their_local_outcome(run, calls):
    local, remote = run(calls, False), run(calls, True)
    if 'not supported' in local.stdout:
        pytest.skip('this file system has no extended attributes')
    assert local.stdout.count('\n') == calls.count(';') + 1
    assert (remote.returncode, remote.stdout, remote.stderr) == (0, local.stdout, '')


@pytest.mark.parametrize('calls, cause', [
    (NEW + 'setxattr("f", "user.a", b"1")', 'only works locally'),
    (NEW + 'chown("f", -1, 1001)', 'changes the owner, group or ACL of f'),
    (CLOSED + 'open("d/f", O_RDONLY);chmod("d", 0o600)', 'only works locally'),
], ids=['xattrs', 'chgrp', 'closed'])
def test_what_cannot_be_reproduced_aborts(run, scratch, calls, cause):
    remote = run(calls, True)
    assert remote.returncode == 1 and cause in remote.stderr
    assert os.listdir(scratch / 'home/remote') == ['run.py']
