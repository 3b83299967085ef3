"""Changes that modes and time stamps do not show: stores through mappings, cached attributes, groups and ACLs.

    metadata.py BUILD_DIRECTORY [PART...]      writes TAP; skipped without root, namespaces or FUSE"""

import contextlib
import mmap
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
USER, MATE, WORKER, TEAM, FOREIGN = 1500, 1501, 1502, 1600, 1700


def as_user(host, uid, *hidden):
    masked = Masked(host, *hidden)
    masked.enter += ['setpriv', f'--reuid={uid}', f'--regid={uid}', f'--groups={TEAM if uid == USER else uid}']
    return masked


class Site:
    """An ordinary user who is in a team, and a host with large pages on which another user runs a peer."""

    def __init__(self, scratch, lan, stack):
        self.home, self.stack, there, far = scratch / 'home', stack, lan.host(), scratch / 'far'
        self.user = harness.user_at(as_user(lan.host(), USER), self.home)
        self.user['env']['PATH'] = '/usr/bin:/bin'
        self.build = self.mount(scratch / 'build', '--bind', BUILD)  # its own path may be closed to other users
        self.mount(far, '-t', 'tmpfs', 'none')
        harness.run('mknod', '-m', '666', far / 'fuse', 'c', 10, 229, check=True)
        harness.run('mount', '--bind', far / 'fuse', '/dev/fuse', check=True)
        harness.run(BUILD / 'tools/peerd', '--new-key', far / 'key')
        shutil.copy(far / 'key', self.home / 'key')
        for path, uid in (far / 'key', WORKER), (self.home, USER), (self.home / 'key', USER):
            os.chown(path, uid, uid)
        worker = harness.user_at(as_user(there, WORKER, self.home), far)
        worker['env'].update(TMPDIR=str(far), LD_PRELOAD=str(self.build / 'tests/cluster/large_pages.so'))
        peer = stack.enter_context(Peerd(self.build, far, 'far', '--key', far / 'key', '--listen',
                                         f'tcp://{there.address}:*', modules=(), cwd='/', **worker))
        self.words = self.build / 'tools/peer-run', '--key', self.home / 'key', '--join', peer.address

    def mount(self, path, *words):
        path.mkdir()
        if harness.run('mount', *words, path).returncode:
            return None
        self.stack.callback(harness.run, 'umount', '-l', path)
        return path

    def run(self, work, *words):
        return harness.run(*self.words, *words, cwd=work, **self.user)

    def remote(self, work, command, *options):
        return self.run(work, '--not-here', *options, '--', ':::', command)


# ---- mapped files ---------------------------------------------------------------------------------------

SERVER = '''import mmap, sys
with open("data", "r+b") as file:
    data = mmap.mmap(file.fileno(), 0)
for line in sys.stdin:
    data[int(line)] += ord("r") - ord(".")
    print(data[:6].decode(), flush=True)
'''


def disks(site):
    disk, memory = site.home / 'disk', site.mount(site.home / 'memory', '-t', 'tmpfs', '-o', 'mode=755', 'none')
    disk.mkdir()
    for work in disk, memory:
        yield work
        for layer in 'lower', 'upper', 'work':
            (work / layer).mkdir()
        yield from filter(None, [site.mount(site.home / f'overlay-on-{work.name}', '-t', 'overlay', 'none', '-o',
                                            f'lowerdir={work}/lower,upperdir={work}/upper,workdir={work}/work')])


def mapped(path):
    with open(path, 'r+b') as file:
        return mmap.mmap(file.fileno(), 0)


def mappings(site):
    for work in disks(site):
        (work / 'server.py').write_text(SERVER)
        (work / 'data').write_bytes(b'.' * 1200000)
        os.chown(work / 'data', USER, USER)
        with mapped(work / 'data') as data:
            found = []
            for data[-1], options in (ord('a'), ()), (ord('b'), ()), (ord('c'), ('--once',)):
                found.append(site.remote(work, 'tail -c 1 data', *options).stdout)
        with mapped(work / 'data') as data:
            data[-1] += 1
        found.append(site.remote(work, 'tail -c 1 data').stdout)
        yield found == list('abcd'), f'{work.name}: commands see each store into a mapped file', found
        with mapped(work / 'data') as data:
            process = harness.start(*site.words, '--not-here', '--server', '--', 'python3', 'server.py', cwd=work,
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                    **site.user)
            found = []
            for local, remote in (0, 1), (0, 2), (3, 4):
                if data[local] != ord('l'):
                    data[local] = ord('l')
                print(remote, file=process.stdin, flush=True)
                found += process.stdout.readline().strip(), data[:6].decode()
            process.communicate(timeout=harness.TIMEOUT_S)
        yield found[::2] == found[1::2] == ['lr....', 'lrr...', 'lrrlr.'], \
            f'{work.name}: a local process and a persistent worker store into one page', found
    done = site.remote(work, 'echo 5 | python3 server.py data', '--copy')
    yield (work / 'data').read_bytes()[:6] == b'lrrlrr', 'copy mode returns a store into a file in memory', done


def cached_attributes(site):
    """bindfs stands for a network file system whose files another client changes."""
    server, client = site.home / 'server', site.home / 'client'
    if not shutil.which('bindfs'):
        yield True, 'cached attributes # SKIP bindfs is not installed'
        return
    server.mkdir()
    client.mkdir()
    harness.run('bindfs', '-o', 'attr_timeout=600,entry_timeout=600', server, client, check=True)
    site.stack.callback(harness.run, 'umount', '-l', client)
    (server / 'data').write_text('old')
    (client / 'data').stat()
    (server / 'data').write_text('new and longer')
    done = site.remote(client, 'cat data', '--once')
    yield done.stdout == 'new and longer', 'attributes that a file system has cached are revalidated', done


# ---- groups and ACLs ------------------------------------------------------------------------------------

# A copy is matched with its original by the mtime, so only `twin` may share one, however fast this script runs.
TREE = f'''mkdir team closed foreign twin; chown {USER}:{USER} . closed twin
chgrp {TEAM} team; chmod 2775 team; chgrp {FOREIGN} foreign; chmod 2777 foreign
echo 1 > team/early; setfacl -d -m g:{TEAM}:rwx,o::- team; setfacl -d -m g::-,o::- closed
mkdir team/d; ln -s a team/d/link
for f in own shared listed team/a team/b team/mate team/d/a foreign/a; do echo 1 > $f; touch -d @1$((n+=1)).5 $f; done
chown -hR {USER} shared team/*; chown {USER}:{USER} own listed; chown {MATE} team/mate
chgrp {TEAM} shared; chmod 640 shared; setfacl -m u:{MATE}:r listed
for f in . closed foreign team team/d team/early; do touch -d @1$((n+=1)).5 $f; done; touch -r team/d twin'''
SHOW = 'find . -printf "%p %M %U %G\\n" | sort; find . ! -type l | sort | xargs getfacl -n'
ORDINARY = 'echo > team/new; mkdir team/n team/n/m closed/n; echo > team/n/f; echo > closed/f; sed -i s/1/2/ team/a; ' \
    'cp -p team/a team/c; gzip team/b; mv team/c team/d; cp own team; ln -s a team/l; chmod o+r team/d'
# A command, its options, and whether it runs remotely.
CASES = (
    (ORDINARY, (), True), (ORDINARY, ('--copy',), True), (ORDINARY, ('--detach',), True),
    ('cp -a team/d team/e; gzip team/early; sed -i.bak s/1/2/ team/mate; getfacl -cn team team/a own listed', (), True),
    ('sed -i s/1/2/ shared own; gzip -k shared; chmod 660 listed; cp -p foreign/a a; echo > foreign/b', (), True),
    ('echo > team/x; mv team/x x; echo > y; mv y own team; mkdir z; mv z team; echo > team/z/f', (), True),
    ('mkdir d; seq 3000 > d/f; cp -a d e && cp -al d h && fallocate -p -o 9 -l 5000 e/f && cksum e/f', (), True),
    ('cp $(command -v sed) .; ./sed -i s/1/2/ team/a', (), True),
    ('gzip -k shared; echo > team/new', ('--return', '*.gz', '--return', 'team/new'), True),
    ('echo > x; mv x team/new', ('--return', 'team/new'), False),
    ('test -d twin; cp -a team/d team/e', (), False),
    ('cp -p shared c', (), False), ('cp -p own team', (), False), ('sed -i s/1/2/ listed', (), False),
    (f'echo > team/x; chgrp {USER} team/x', (), False), ('echo > x; chgrp --reference shared x', (), False),
    ('perl -i -pe s/1/2/ shared', (), False), ('cp --preserve=ownership shared c', (), False),
    ('setfacl -b listed; :', (), False), ('setfacl -k closed; :', (), False),
    (f'setfacl -m u:{MATE}:r own; :', (), False), (f'setfacl -m u:{MATE}:r own', ('--copy',), False),
    ('sed -i s/1/2/ shared', ('--copy',), False), ('gzip shared', ('--copy',), False),
    ('mv listed other', ('--copy',), False))


def permissions(site):
    def shell(script, **more):
        return harness.run('sh', '-ec', script, cwd=work, check=True, **more).stdout

    def prepare():
        shutil.rmtree(work, ignore_errors=True)
        work.mkdir()
        return shell(f'{TREE}\n{SHOW}')

    work = site.home / 'permissions'
    if not shutil.which('setfacl'):
        yield True, 'groups and ACLs # SKIP setfacl is not installed'
        return
    for command, options, is_remote in CASES:
        wanted = prepare()
        if is_remote:
            wanted = shell(command, **site.user) + shell(SHOW)
            prepare()
        done = site.remote(work, command, *options)
        if '--detach' in options:
            done = site.run(work, '--attach', done.stdout.strip())
        found = done.stdout + shell(SHOW)
        has_ended_right = (done.returncode, done.stderr) == (0, '') if is_remote else 'owner' in done.stderr
        yield found == wanted and has_ended_right, \
            f'{"as in a local run" if is_remote else "aborts"}: {" ".join((*options, command[:50]))}', \
            (done, set(found.splitlines()) ^ set(wanted.splitlines()))


def main():
    if os.geteuid() or pathlib.Path('/proc/self/uid_map').read_text().split()[2] == '1':
        harness.skip('several users need root')
    harness.enter_own_network()
    harness.need_virtual_root()
    if 'PX_TEST_DISKS' not in os.environ:
        os.environ['PX_TEST_DISKS'] = '1'
        os.execvp('unshare', ['unshare', '-m', sys.executable, *sys.argv])
    tap = Tap()
    os.umask(0o022)
    # TMPDIR may be closed to other users.
    with tempfile.TemporaryDirectory(dir='/tmp') as directory, Lan() as lan, contextlib.ExitStack() as stack:
        os.chmod(directory, 0o755)
        site = Site(pathlib.Path(directory), lan, stack)
        tap.run(*(part(site) for part in (mappings, cached_attributes, permissions)
                  if part.__name__ in sys.argv[2:] or not sys.argv[2:]))
    return tap.end()


sys.exit(main())
