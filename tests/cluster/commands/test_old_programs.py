"""32-bit x86 programs, whose system calls have other numbers than those of 64-bit programs."""

import os
import stat

import pytest

import harness
import namespaces
from cluster_fixture import USER

# No C library, so that no 32-bit packages are needed. The exit code is the errno of the last call.
PROGRAM = '''
static int call (int number, int a, int b, int c, int d, int e)
{
    __asm__ volatile ("int $0x80" : "+a" (number) : "b" (a), "c" (b), "d" (c), "S" (d), "D" (e) : "memory");
    return number;
}
void _start (void)
{
    int fd = call (8, (int)"made", 0666, 0, 0, 0);
    call (1, -call (CALL), 0, 0, 0, 0);
}
'''
OWN, TEAM = namespaces.USERS[USER], namespaces.TEAM
ACL = r'"\2\0\0\0\1\0\6\0\0\0\0\0\2\0\4\0\1\0\0\0\4\0\4\0\0\0\0\0\20\0\4\0\0\0\0\0\40\0\4\0\0\0\0\0"'


def run(cluster, arguments):
    (source := cluster.scratch / 'old.c').write_text(PROGRAM.replace('CALL', arguments.replace('@', '(int)"made"')))
    built = harness.run('cc', '-w', '-m32', '-O1', '-static', '-nostdlib', '-fno-pic', '-fno-stack-protector', '-o',
                        cluster.project / 'old', source)
    if built.returncode or cluster.run('./old').code > 125:
        pytest.skip('32-bit x86 programs cannot be built or run here')
    (cluster.project / 'made').unlink()
    return cluster.run('peer-run', '--not-here', '--', './old', ':::', 'x')


def test_a_call_is_not_taken_for_the_64_bit_call_with_its_number(cluster):
    cluster.add_worker()
    done = run(cluster, '306, -100, @, 0600, 0, 0')  # fchmodat (), not syncfs ()
    assert done.code == 0 and stat.S_IMODE((cluster.project / 'made').stat().st_mode) == 0o600, done.errors
    done = run(cluster, '93, fd, 7, 0, 0, 0')  # ftruncate (), not fchown ()
    assert done.code == 0 and (cluster.project / 'made').stat().st_size == 7, done.errors


def test_a_change_of_the_group_or_the_acl_aborts(cluster):
    cluster.add_worker()
    for arguments in (*(f'{number}, @, -1, {TEAM}, 0, 0' for number in (16, 182, 198, 212)),
                      *(f'{number}, fd, -1, {TEAM}, 0, 0' for number in (95, 207)), f'298, -100, @, -1, {TEAM}, 0',
                      f'226, @, (int)"system.posix_acl_access", (int){ACL}, 44, 0'):
        done = run(cluster, arguments)
        assert done.code == 1 and 'the owner, group or ACL of made' in done.errors, (arguments, done.errors)


def test_a_chown_that_changes_nothing_succeeds(cluster):
    cluster.add_worker()
    for arguments in f'182, @, 0xffff, {OWN}, 0, 0', f'212, @, {OWN}, -1, 0, 0':
        done = run(cluster, arguments)
        assert done.code == 0 and os.stat(cluster.project / 'made').st_gid == OWN, (arguments, done.errors)


def test_copy_mode_aborts(cluster):
    cluster.add_worker(has_fuse=False)
    done = run(cluster, '306, -100, @, 0600, 0, 0')
    assert done.code == 1 and 'copy mode cannot observe' in done.errors, done.errors
