"""Rights of tasks on a host besides computing: peerd --task-user and --confine.

    rights.py BUILD_DIRECTORY      writes TAP

Each attempt is made on a peer of its own, by a program (reach.c) that a task starts there."""

import contextlib
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
import remains  # noqa: E402
from harness import Peerd, Tap, wait_for  # noqa: E402

BUILD = harness.public_build(sys.argv[1])
MODULE = 'tests/cluster/programs.so'
USER = 'nobody'
SLEEP = f'sleep {100000 + os.getpid()}'  # nobody else's
LEAVE = remains.LEAVE.replace(remains.SLEEP, SLEEP)

# All that reach.c tries on the peer, on the system, and on processes of its own job.
KEY = {'key'}
PEER = {'memory', 'trace', 'read', 'signal', 'signal-group', 'signal-by-descriptor', 'take-descriptor', 'limit'}
SYSTEM = {'owner', 'keyring', 'mount', 'bpf', 'namespace'}
OWN = {'signal-child', 'signal-itself', 'signal-parent'}


def may_change_users():
    """Only root may, and this user has to be able to read what was built."""
    if os.geteuid() != 0:
        return False
    return harness.run('cat', BUILD / MODULE, user=USER, text=False).returncode == 0


@contextlib.contextmanager
def peer_with(scratch, name, *options, **more):
    key = scratch / f'{name}.key'
    harness.run(BUILD / 'tools/peerd', '--new-key', key)
    with Peerd(BUILD, scratch, name, '--devices', 'none', '--key', key, *options, modules=[MODULE], **more) as peer:
        peer.key = key
        yield peer


def command(peer, text, *options, how='done'):
    return [BUILD / 'tools/peer-run', '--quiet', '--slots', 1, '--key', peer.key, '--join', peer.address, *options,
            BUILD / MODULE, 'there', f'{peer.name} {how} {text}']


def there(peer, text, *options, how='done'):
    """Have a task of this peer run a command. The result is what it prints."""
    return harness.run(*command(peer, text, *options, how=how))


@contextlib.contextmanager
def job(peer, text, how='done'):
    """The same in the background. It is cancelled at the end, unless it has ended."""
    process = harness.start(*command(peer, text, how=how), stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    yield
    process.send_signal(signal.SIGINT)
    process.wait()


# ---- attempts ---------------------------------------------------------------------------------------------

def attempts(scratch):
    """Check what the peer refuses to tasks, for several options."""
    is_root = os.geteuid() == 0
    plans = [('free', [], set() if is_root else {'memory', 'trace', 'read', 'take-descriptor'}, KEY | {'signal'} | OWN),
             ('confined', ['--confine'], PEER | SYSTEM, KEY | OWN)]
    if may_change_users():
        plans += [('other', ['--task-user', USER], KEY | PEER, OWN),
                  ('both', ['--task-user', USER, '--confine'], KEY | PEER | SYSTEM, OWN)]
    else:
        yield True, '# SKIP --task-user: needs root, and a build directory that others can read'
    for name, options, refused, allowed in plans:
        with peer_with(scratch, name, *options) as peer:
            done = there(peer, f'{BUILD}/tests/cluster/reach {peer.process.pid} {peer.key}')
            found = dict(line.split() for line in done.stdout.splitlines())
            what = ' '.join(options) or 'without both'
            yield {found.get(one) for one in refused} <= {'EPERM', 'EACCES'}, f'{what}: tasks cannot reach it', found
            yield {found.get(one) for one in allowed} == {'done'}, 'and can do what they may', found
            yield found.get('signal-nobody') == 'ESRCH', 'a process that has ended is not there', found
            yield peer.end() == 0, 'the peer is not harmed'


# ---- what still works -------------------------------------------------------------------------------------

def rights():
    return ['--confine'] + (['--task-user', USER] if may_change_users() else [])


def surroundings_of_tasks(scratch):
    if not may_change_users():
        return
    user = pwd.getpwnam(USER)
    groups = ' '.join(map(str, os.getgrouplist(USER, user.pw_gid)))
    files = scratch / 'printed'
    with peer_with(scratch, 'around', *rights()) as peer:
        done = there(peer, 'id -u; id -G; echo $HOME; stat -c "%a %U" "$TMPDIR"; ls /proc/self/fd | wc -l; '
                     'grep -c "^Cap[IPE].*:.0*$" /proc/self/status; echo said >/dev/stderr', '--output', files)
        yield done.stdout.splitlines() == [str(user.pw_uid), groups, user.pw_dir, f'700 {USER}', '4', '3'], \
            'a task has the user, its groups and home, a folder, no other files and no capabilities', done
        yield set((files / 'around.err').read_text().splitlines()) == {'said'}, 'and what it prints comes back'


def own_peers(scratch):
    """A confined program can end what it has started, for which it may not use pidfds."""
    with peer_with(scratch, 'ender', '--confine') as peer:
        done = there(peer, f'{BUILD}/examples/queens --px-local 1 --size 8')
        yield 'solutions 92' in done.stdout, 'a program starts peers of its own, and ends', done


def programs():
    """Return the programs that tasks have left, of any user."""
    found = []
    for path in pathlib.Path('/proc').glob('[0-9]*/cmdline'):
        with contextlib.suppress(OSError):
            found += [path] if path.read_bytes().split(b'\0')[:-1] == SLEEP.encode().split() else []
    return found


def cleans_up(folder, what, left):
    """An executor that waits for another job keeps an empty folder: `left` is a pattern of what nobody needs."""
    def is_clean():
        try:
            return not programs() and not list(folder.glob(left))
        except FileNotFoundError:  # a folder went while it was looked at
            return False
    good = False
    with contextlib.suppress(TimeoutError):
        good = wait_for(is_clean, 10)
    yield good, f'nothing is left of a task {what}', [programs(), list(os.walk(folder))]


def endings(scratch):
    """The reaper ends what another user's tasks have started, and removes their files."""
    folder = scratch / 'files'
    folder.mkdir()
    folder.chmod(0o1777)
    with peer_with(scratch, 'ends', *rights(), env=dict(harness.ENVIRONMENT, TMPDIR=str(folder))) as peer:
        done = there(peer, LEAVE)
        yield done.stdout == 'mode 700\n', 'a task leaves programs and files', done
        yield from cleans_up(folder, 'that is done', '*/*')
        for how, said in (('crashes', 'ended by signal 11'), ('exits', 'ended by exit code 3')):
            with job(peer, LEAVE, how=how):
                wait_for(lambda said=said: said in peer.log.read_text())
            yield from cleans_up(folder, f'that {how}', '*/*')
        with job(peer, LEAVE + SLEEP):
            wait_for(lambda: len(programs()) >= 6)
        yield from cleans_up(folder, 'that is cancelled', '*/*')
        with job(peer, LEAVE + SLEEP):
            wait_for(lambda: len(programs()) >= 6)
            peer.kill()
            yield from cleans_up(folder, 'whose peer is killed', '*')


def limits(scratch):
    """Check that limits hold for tasks of another user as well."""
    work = 'tests/cluster/work.so'
    with Peerd(BUILD, scratch, 'limits', '--devices', 'none', '--job-memory', '100M', *rights(),
               modules=[work]) as peer:
        harness.run(BUILD / 'tools/peer-run', '--join', peer.address, '--need', 'name=limits', BUILD / work, 'use_all',
                    'memory 200')  # until it is killed
        yield peer.says('ended by memory limit'), 'a limit of memory is kept', peer.log.read_text()


# ---- shipped libraries ------------------------------------------------------------------------------------

WITNESS = r'''
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>
int helps (void) { return 2; }
__attribute__ ((constructor)) static void record (void)
{
    if (getenv ("WITNESS"))
        dprintf (open (getenv ("WITNESS"), O_WRONLY | O_APPEND), "%d %d\n", (int)geteuid (),
                 prctl (PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0));
}
'''


def shipped_libraries(scratch):
    """A shipped library has the name of one that px_exec loads at startup, and records the rights that it runs with.
    The peer preloads that name, since a stand-in for libc.so.6 would have to be a whole C library."""
    source = pathlib.Path(__file__).resolve().parents[3]
    host, job_files, record = scratch / 'host', scratch / 'job', scratch / 'record'
    cc = ['cc', '-fPIC', f'-I{source}/include']
    for folder, text in (host, 'int helps (void) { return 1; }'), (job_files, WITNESS):
        folder.mkdir()
        (folder / 'helps.c').write_text(text)
        harness.run(*cc, '-shared', 'helps.c', '-o', 'libhelps.so', cwd=folder).check_returncode()
    env = dict(harness.ENVIRONMENT, CACHE_DIRECTORY=str(scratch / 'cache'))
    preloads = dict(env, LD_PRELOAD='libhelps.so', LD_LIBRARY_PATH=str(host), WITNESS=str(record),
                    ASAN_OPTIONS=env.get('ASAN_OPTIONS', '') + ':verify_asan_link_order=0')
    uid = pwd.getpwnam(USER).pw_uid if may_change_users() else os.geteuid()
    with peer_with(scratch, 'ships', *rights(), env=preloads) as peer:
        for name, kind in ('carries', '-DPROGRAM'), ('carries.so', '-shared'):
            record.write_text('')
            record.chmod(0o666)
            harness.run(*cc, kind, '-DPIECE_MS=0', source / 'tests/cluster/programs/carries.c', '-o', name, '-L.',
                        '-lhelps', f'-L{BUILD}/src', '-lpeerexec', f'-Wl,-rpath,{job_files}:{BUILD}/src',
                        cwd=job_files).check_returncode()
            done = harness.run(BUILD / 'tools/peer-run', '--quiet', '--key', peer.key, '--join', peer.address,
                               '--need', 'name=ships', job_files / name, 'carries.all', 1, env=env)
            yield done.stdout.startswith('ships 2 '), f'{name}: tasks use the shipped library', done
            seen = set(record.read_text().splitlines())
            yield seen == {f'{uid} 1'}, 'which is loaded only after the rights are dropped', seen


# ---- what cannot be had -----------------------------------------------------------------------------------

class Container:
    """A host that refuses seccomp, or a part of it. Used as a host of harness.py."""

    def __init__(self, what):
        self.enter = [str(BUILD / 'tests/cluster/deny'), 'eperm', what, '--']


def refusals(scratch):
    own = pwd.getpwuid(os.geteuid()).pw_name
    for options, says in ((('--task-user', 'no-such-user'), "there is no user 'no-such-user' on this host"),
                          (('--task-user', own), f"'{own}' is the user that runs this peer"),
                          (('--task-user', USER, '--in-process'), 'inside the daemon cannot have limits')):
        done = harness.run(BUILD / 'tools/peerd', '--devices', 'none', *options)
        yield done.returncode in (1, 2) and says in done.stderr, f'{" ".join(options)} is refused', done.stderr
    who = {'user': USER} if may_change_users() else {}
    if os.geteuid() != 0 or who:
        done = harness.run(BUILD / 'tools/peerd', '--devices', 'none', '--task-user', 'daemon', **who)
        yield done.returncode == 1 and 'start peerd as root' in done.stderr, 'only root may change users', done.stderr


def unreadable_library(scratch):
    if not may_change_users():
        return
    for name in 'tools', 'src':
        (scratch / 'closed' / name).mkdir(parents=True)
    for path in BUILD / 'tools/peerd', BUILD / 'tools/px_exec', *BUILD.glob('src/libpeerexec.so.?'):
        shutil.copy(path, scratch / 'closed' / path.relative_to(BUILD))
    (scratch / 'closed/src').chmod(0o700)
    done = harness.run(scratch / 'closed/tools/peerd', '--devices', 'none', '--task-user', USER, errors='replace')
    yield done.returncode == 1 and 'tasks cannot load libpeerexec: libpeerexec.so' in done.stderr, \
        'a library that the user cannot read is named', done.stderr


def containers(scratch):
    for what, says in (('seccomp', 'seccomp is not available'),
                       ('asking', 'this kernel cannot filter signals by their target')):
        host = Container(what)
        if harness.run('/bin/true', host=host).returncode == 125:
            yield True, f'# SKIP system calls cannot be refused here ({what})'
            continue
        with peer_with(scratch, what, '--confine', host=host) as peer:
            yield peer.says(f'tasks are not fully confined: {says}'), f'{says}: the log says so', peer.log.read_text()
            done = there(peer, 'echo works')
            yield done.stdout == 'works\n', 'and tasks run', done


class Unprivileged:
    """A user with no more capabilities than --task-user needs, who may not look into other users' processes, nor see
    them if they are hidden. Used as a host of harness.py."""

    def __init__(self, hidepid):
        rights = '-all,+setuid,+setgid,+kill'
        self.enter = ['unshare', '--mount', 'sh', '-c',
                      f'mount -t proc -o hidepid={hidepid} proc /proc && exec setpriv --reuid daemon --regid daemon '
                      f'--clear-groups --inh-caps {rights} --ambient-caps {rights} "$0" "$@"']


def uncounted(scratch):
    if not may_change_users():
        return
    folder = scratch / 'hidden'
    folder.mkdir()
    shutil.chown(folder, 'daemon')
    options = ['--cluster', 'none', '--devices', 'none', '--task-user', USER, '--job-memory', '1G']
    for hidepid, says in ((0, '--job-memory cannot measure the memory that a task'),
                          (2, '/proc hides processes of other users (hidepid)')):
        host = Unprivileged(hidepid)
        if harness.run('/bin/true', host=host).returncode != 0:
            yield True, '# SKIP /proc cannot be mounted here'
            return
        with Peerd(BUILD, folder, f'hidden{hidepid}', *options, modules=[MODULE], host=host) as peer:
            yield peer.says(says), f'the log says what limits cannot count: {says}', peer.log.read_text()
    with Peerd(BUILD, scratch, 'seen', *options, modules=[MODULE]) as peer:
        yield peer.end() == 0 and 'sys_ptrace' not in peer.log.read_text(), 'root counts all', peer.log.read_text()


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as name:
        scratch = pathlib.Path(name)
        scratch.chmod(0o711)  # tasks of the other user have their folders in here
        tap.run(attempts(scratch), surroundings_of_tasks(scratch), own_peers(scratch), endings(scratch),
                limits(scratch), shipped_libraries(scratch), refusals(scratch), unreadable_library(scratch),
                containers(scratch), uncounted(scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
