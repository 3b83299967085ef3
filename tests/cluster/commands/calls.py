"""make -j on all hosts: peer-cc, and peer-run with one command in a shared directory.

    commands_calls.py BUILD_DIRECTORY      writes TAP; skipped without namespaces or FUSE"""

import contextlib
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
SOURCES = {
    'src/main.c': '#include <stdio.h>\n#include "own.h"\n#include <linked/far.h>\n#define NAMED "named.h"\n'
                  '#include NAMED\n#if __has_include(<absent.h>) || !__has_include("asked.h")\n#error wrong\n#endif\n'
                  'int main (void) { int unused;\n'
                  'return printf (__FILE__ __TIMESTAMP__ "%d", OWN + FAR + twice (1)); }\n',
    'src/own.h': '#pragma once\n#include "../src/own.h"\n#define OWN 1\n',
    'src/named.h': 'static inline int twice (int n) { return 2 * n; }\n',
    'src/asked.h': '',
    'elsewhere/far.h': '#define FAR 2\n',
    'src/plus.cpp': '#include <array>\nint last (std::array<int, 3> &all) { return all.at (2); }\n',
    'src/bad.c': 'int main (void) { return x; }\n',
    'src/pasted.c': '#define TEXT(x) #x\n#include TEXT(asked.h)\nint pasted;\n',
    'src/binary.c': '__asm__ (".incbin \\"src/own.h\\"");\n',
    'src/plain.S': '#include "own.h"\n.long OWN\n',
    'src/settings.c': '#if __has_include(SETTINGS)\n#include SETTINGS\n#else\n#define LIMIT 1\n#endif\n'
                      'int limit = LIMIT;\n',
    'src/board.def': '#define LIMIT 500\n',
    'src/words': '-g -march=native "-DSETTINGS=\\"board.def\\""\nsrc/settings.c',
    'src/run.c': 'int main (int n, char **words) { return n > 1 ? **words : 0; }\n',
    'src/common.h': '#include <stdio.h>\n#define LIMIT 3\n',
    '../.hidden/packaged.h': '#define LIMIT 4\n',
    '../checkout/.git/HEAD': '',
    '../checkout/lib/outside.c': '#include "../top.h"\nint limit = LIMIT;\n',
    '../checkout/top.h': '#define LIMIT 5\n',
    '../private/limit.h': '#define LIMIT 6\n',
    '../objects/.keep': '',
}
MAIN = '-Iinc', '-c', 'src/main.c', '-o', 'out/main.o'
# The system of each host has its own versions of these.
SYSTEM = 'mkdir /usr/local/share/lib && cd /usr/local/share && echo "#define LIMIT {}" | tee lib/own.h > linked.h'


def with_settings(name, *options):
    return 'gcc', f'-DSETTINGS={name}', *options, '-c', 'src/settings.c'


SAME = [('gcc', '-g', '-O2', '-Wall', '-MD', '-MP', *MAIN),
        ('gcc', '-g3', '-DBRACES={}', '-MMD', '-MF', 'out/deps', '-MT', 'a b', '-ffile-prefix-map=/tmp=/x', *MAIN),
        ('gcc', '-g', '-include', 'src/own.h', '-Wp,-MD,out/.main.d', '-isystem', 'inc', '-c', 'src/main.c'),
        ('g++', '-g', '-O1', '-c', 'src/plus.cpp'),
        ('gcc', '-Wp,-MMD,../objects/.main.d,-MT,main.o', *MAIN[:-1], '../objects/main.o'),
        ('gcc', '-g', '-gsplit-dwarf', '-fstack-usage', *MAIN),
        *[('gcc', '-c', f'src/{name}') for name in ('pasted.c', 'binary.c', 'plain.S')],
        ('gcc', '-g', '-c', '../checkout/lib/outside.c'),
        with_settings('"board.def"'),
        with_settings('<packaged.h>', '-isystem../.hidden'),
        with_settings('<own.h>', '-I/usr/local/share/lib'),
        with_settings('<own.h>', '-I/usr/local/share/mine'),
        with_settings('<only.h>', '-I/usr/local/share/only'),
        with_settings('<system.h>', '-Iinc'),
        *([('gcc', '-g', '-O2', '-march=native', *MAIN), ('gcc', '-c', '@src/words')]
          if os.uname().machine == 'x86_64' else []),
        *([('clang', '-g', '-Wall', '-MD', *MAIN)] if harness.installed('clang') else [])]


class Site:
    """A user with sources, and a host that has none of them, and one more header of its own."""

    def __init__(self, scratch, lan):
        self.scratch, self.key, self.work = scratch, scratch / 'key', scratch / 'home/a project'
        self.here, self.there, self.peer = lan.host(), lan.host(), None
        self.user = harness.user_at(self.here, scratch / 'home')
        harness.run('sh', '-c', f'mount -t tmpfs none /usr/local/share && {SYSTEM.format(7)} && cp -r lib mine',
                    check=True)
        self.user['env'].update(PATH='/usr/local/bin:/usr/bin:/bin')
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        for name, text in SOURCES.items():
            (self.work / name).parent.mkdir(parents=True, exist_ok=True)
            (self.work / name).write_text(text)
        for name in 'inc', 'out':
            (self.work / name).mkdir()
        (self.work / 'inc/linked').symlink_to(self.work / 'elsewhere')
        (self.work / 'inc/system.h').symlink_to('/usr/local/share/linked.h')

    @contextlib.contextmanager
    def worker(self, name, *options, script=':', enter=(), shares=False):
        own = f': > /usr/local/include/absent.h && {SYSTEM.format(8)} && mkdir only && cp linked.h only/only.h'
        hidden = '/usr/local/include', '/usr/local/share', *([] if shares else [self.scratch / 'home'])
        host = Masked(self.there, *hidden, script=f'{own} && {script}')
        host.enter += enter
        with Peerd(BUILD, self.scratch, name, '--key', self.key, '--listen', f'tcp://{host.address}:*', *options,
                   host=host, modules=(), cwd='/', env={**harness.without_programs(self.scratch), 'FAR': name,
                                                        'CPATH': '/usr/local/include'}) as self.peer:
            try:
                yield
            finally:
                harness.signal_all(harness.dispatchers(), signal.SIGTERM)
        harness.wait_for(lambda: not harness.dispatchers())

    def start(self, *words):
        return harness.start(*words, cwd=self.work, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                             stderr=subprocess.PIPE, **self.user)

    def call(self, *words):
        return self.start(BUILD / 'tools/peer-cc', '--key', self.key, '--join', self.peer.address, '-j', 1, *words)

    @contextlib.contextmanager
    def busy(self):
        """The only slot of this host is taken. Return a function that frees it, and returns what was said there."""
        os.mkfifo(gate := self.scratch / 'gate')
        holder = self.call('sh', '-c', f'cat {gate}')
        with holder, gate.open('w') as opened:
            gate.unlink()
            yield lambda: opened.close() or holder.communicate()[1]

    def end(self, process):
        """Return exit code, outputs, and the files that were made, which are removed."""
        outputs = process.communicate(timeout=harness.TIMEOUT_S)
        paths = [*self.work.glob('out/*'), *self.work.glob('*.o'), *self.work.parent.glob('objects/*main*')]
        made = {path.name: path.read_bytes() for path in paths}
        for path in paths:
            path.unlink()
        return process.returncode, *outputs, made

    def compare(self, *words):
        here, there = self.end(self.start(*words)), self.end(self.call(*words))
        return here == there, f'{str(here)[:600]}\n{str(there)[:600]}'


def prepared(site):
    """Compilations that use the files of earlier ones, or variables."""
    made = site.end(site.call('gcc', '-c', 'src/common.h'))
    (site.work / 'src/common.h').write_text('#error not precompiled\n')
    used = site.compare(*with_settings('<none.h>', '-include', 'src/common.h', '-w'))
    yield (not made[0] and used[0] and used[1].startswith('(0'), (made, used)), 'a precompiled header'
    train = 'gcc -O2 -fprofile-generate -c src/run.c && gcc -fprofile-generate run.o && ./a.out && rm run.o'
    harness.run('sh', '-c', train, cwd=site.work, env=site.user['env'], check=True)
    yield site.compare('gcc', '-O2', '-fprofile-use', '-Werror=missing-profile', '-c', 'src/run.c'), 'profile data'
    site.user['env'].update(CPATH='../private:/usr/local/share/lib', DEPENDENCIES_OUTPUT='out/deps')
    for name in '<limit.h>', '<own.h>':
        yield site.compare(*with_settings(name)), f'{name} by CPATH'
    del site.user['env']['CPATH'], site.user['env']['DEPENDENCIES_OUTPUT']


def elsewhere(site):
    with site.busy():
        for words in SAME:
            yield site.compare(*words), f'as here: {" ".join(words)}'
        (site.work / 'src/own.h').write_text(SOURCES['src/own.h'].replace('1', '7'))
        yield site.compare(*SAME[0]), 'after a header has changed'
        (site.work / 'src/stdio.h').write_text('int printf (const char *, ...);\n')
        yield site.compare('gcc', '-Isrc', *SAME[0][1:]), 'or hides another one'
        yield from prepared(site)
        for words in '--version', '-E -Iinc src/main.c', '-Iinc src/main.c -o out/a':
            yield site.compare('gcc', *words.split()), f'needs no slot: gcc {words}'


def in_front(site):
    """Other ways to the dispatcher, while the slot of this host is taken."""
    launcher = site.scratch / 'launcher'
    launcher.write_text(f'#!/bin/sh\nexec {BUILD}/tools/peer-cc --key {site.key} --join {site.peer.address} -j 1 "$@"')
    launcher.chmod(0o755)
    with site.busy():
        if harness.installed('ccache'):
            ends = [site.end(site.start(*words, *SAME[0]))
                    for words in ((), ('env', f'CCACHE_PREFIX={launcher}', 'ccache'))]
            yield (ends[0] == ends[1], ends), 'behind ccache'
        ends = [site.end(site.start('script', '-qec', shlex.join(map(str, [*words, *SAME[0]])), '/dev/null'))
                for words in (('env', 'TERM=xterm'), ('env', 'TERM=xterm', launcher))]
        yield (ends[0] == ends[1] and '\x1b[' in ends[0][1], ends), 'a terminal gets colours'


def here(site):
    """Calls that cannot leave, or fail elsewhere, end only when the slot is free."""
    (site.work / 'src/private.c').write_text('#include "../../private/limit.h"\n')
    for words, says in ((('-c', 'src/bad.c'), ''),
                        (('-c', 'src/private.c'), 'peer-cc: src/private.c runs locally: it uses '
                                                  '~/private/limit.h, which is not exported; to allow that on remote '
                                                  'hosts, run once: peer-run --save-export write ~/private\n'),
                        (('-c', 'src/run.c', 'src/plus.cpp'), 'peer-cc: src/run.c runs locally: its sources are '
                                                              'in several languages\n')):
        wanted = site.end(site.start('gcc', *words))
        with site.worker('far'), site.busy() as free:
            process = site.call('gcc', *words)
            wait_until_asked(process)
            behind = site.call('gcc', '-c', 'src/run.c', '-o', 'behind')  # it leaves after the first call
            said = behind.communicate(timeout=harness.TIMEOUT_S)[1]
            has_waited = process.poll() is None
            said += free()
            code, output, errors, made = site.end(process)
        errors = said + errors
        yield (has_waited and says in errors and (code, output, errors.replace(says, ''), made) == wanted,
               (has_waited, code, errors, wanted[:3])), f'runs locally: {" ".join(words)}'


def full_disk(site):
    """After a failed commit, the local compiler reports the error."""
    (site.work / 'src/large.c').write_text('char large[100000] = {1};\n')
    (small := site.work / 'small').mkdir()
    harness.run('mount', '-t', 'tmpfs', '-o', 'size=16k', 'none', small, check=True)
    with site.worker('far'), site.busy() as free:
        process = site.call('gcc', '-c', 'src/large.c', '-o', 'small/large.o')
        wait_until_asked(process)
        site.call('gcc', '-c', 'src/run.c', '-o', 'behind').communicate(timeout=harness.TIMEOUT_S)
        free()
        code, _, errors, _ = site.end(process)
    left = os.listdir(small)
    harness.run('umount', '-l', small)
    yield (code == 1 and 'No space' in errors and not left, (code, errors, left)), 'a failed commit is no success'


def wait_until_asked(process):
    """A client that sleeps and has a socket has sent its request."""
    def has_asked():
        own = pathlib.Path(f'/proc/{process.pid}')
        with contextlib.suppress(FileNotFoundError):
            return any('socket' in os.readlink(fd) for fd in (own / 'fd').iterdir()) and \
                ') S ' in (own / 'stat').read_text()
        return False

    harness.wait_for(has_asked)


def unfit(site, name, says, *options, **more):
    with site.worker(name, *options, **more), site.busy() as free:
        process = site.call(*SAME[0])
        said = process.stderr.readline()
        free()
        code = site.end(process)[0]
    return code == 0 and f'{name} is not used: it lacks {says}' in said, said


def other_assembler(site):
    """The local slot is taken, so the call can only end on a host whose assembler writes nothing."""
    assembler = pathlib.Path(shutil.which('as', path='/usr/bin')).resolve()
    words = '/usr/bin/gcc', *SAME[0][1:]  # the default compiler may have an assembler of its own
    wanted = site.end(site.start(*words))
    with site.worker('other', script=f'mount --bind /bin/true {assembler}'), site.busy():
        code, output, errors, made = site.end(site.call(*words))
    is_told = "other lacks this version of as, so it uses this host's" in errors
    own = ''.join(line for line in errors.splitlines(True) if not line.startswith('peer-cc: '))
    return is_told and (code, output, own, made) == wanted, (code, output, errors, list(made))


def full_remote_disk(site):
    """The local slot is taken, so the second call can only end on the remote host."""
    disk = site.scratch / 'disk'
    disk.mkdir()
    script = f'mount -t tmpfs -o size=4m none {disk} && export TMPDIR={disk}'
    with site.worker('full', script=script), site.busy() as free:
        there = 'nsenter', '-t', site.peer.process.pid, '-m'
        harness.run(*there, 'cp', '/dev/zero', disk / 'filler')
        first = site.call(*SAME[0])
        said = first.stderr.readline()
        harness.run(*there, 'rm', disk / 'filler')
        codes = [site.end(site.call(*SAME[0]))[0]]
        free()
        codes.append(site.end(first)[0])
    return codes == [0, 0] and 'full is paused, and will be tried again' in said, (codes, said)


def frozen(site):
    with site.worker('far'), site.busy() as free:
        site.compare(*SAME[0])
        wanted = site.end(site.start(*SAME[0]))
        site.peer.signal(signal.SIGSTOP)
        process = site.call(*SAME[0])
        wait_until_asked(process)
        free()
        yield (site.end(process) == wanted, process), 'a slot here takes over from a frozen host'


def wrong(site):
    done = harness.run(BUILD / 'tools/peer-cc', '--key', site.scratch / 'none', *SAME[0], cwd=site.work, **site.user)
    yield (done.returncode == 255 and 'none' in done.stderr, done), 'a key that is missing is an error'
    done = harness.run(BUILD / 'tools/peer-cc', 'no-such-cc', '-c', 'a.c', cwd=site.work, **site.user)
    yield (done.returncode == 127 and 'no-such-cc' in done.stderr, done), 'and so is a compiler'
    process = site.start(BUILD / 'tools/peer-cc', *SAME[0])
    yield (site.end(process) == site.end(site.start(*SAME[0])), process), 'without a cluster it only compiles'


def shared(site):
    """The script of the manual. Each command waits until both hosts have started one."""
    script = site.work / 'step'
    script.write_text('echo "${FAR:-here}" >> starts\n'
                      'until grep -q here starts && grep -q far starts; do sleep 0.01; done\n'
                      'echo "$1"; test "$1" != 3\n')
    script.chmod(0o755)
    with site.worker('far', shares=True), \
            Peerd(BUILD, site.scratch, 'near', '--key', site.key, '--listen', f'tcp://{site.here.address}:*', '--join',
                  site.peer.address, modules=(), **site.user):
        far = BUILD / 'tools/peer-run', '--key', site.key, '--join', site.peer.address, '--shared', '/', '-n', 0, '--'
        calls = [site.start(*far, './step', number, ':::', 'x') for number in range(6)]
        ends = [site.end(process)[:3] for process in calls]
        yield (ends == [(int(number == 3), f'{number}\n', '') for number in range(6)], ends), 'peer-run uses both hosts'
        yield (len(harness.dispatchers()) == 1, harness.dispatchers()), 'with one peer for all calls'
        for words in SAME[0], ('gcc', '-E', 'src/own.h'):
            script = site.start(*far, *words, ':::', 'x')
            yield (site.end(script) == site.end(site.start(*words)), words), f'the same script with {" ".join(words)}'
        yield (not [*site.work.glob('.peer-run-*')], 'marks'), 'and leaves no file'


def linked(site):
    """conda and backup tools add hard links to installed programs, which changes their ctime."""
    tools = site.scratch / 'installed/tools'
    tools.mkdir(parents=True)
    (tools.parent / 'src').symlink_to(BUILD / 'src')
    for name in 'peer-cc', 'px_dispatch', 'px_command.so':
        shutil.copy(BUILD / 'tools' / name, tools)
    before, codes = set(harness.dispatchers()), []
    for link in 'first', 'second':
        os.link(tools / 'px_dispatch', tools / link)
        codes.append(site.end(site.start(tools / 'peer-cc', '--cluster', 'none', 'gcc', '-c', 'src/run.c'))[0])
    started = set(harness.dispatchers()) - before
    harness.signal_all(started, signal.SIGTERM)
    return codes == [0, 0] and len(started) == 1, (codes, started)


def all_cases(site):
    with site.worker('far'):
        yield from elsewhere(site)
        yield from in_front(site)
    with site.worker('plain', enter=['unshare', '--user', '--map-user=1000', '--map-group=1000']), site.busy():
        yield site.compare(*SAME[0]), 'a peerd that is not root'
    yield from here(site)
    yield from full_disk(site)
    yield other_assembler(site), 'a host with another as borrows the compiler'
    yield unfit(site, 'closed', 'a virtual root: allow user namespaces', '--confine'), 'a host without one'
    yield full_remote_disk(site), 'a host is used again after its disk was full'
    yield from frozen(site)
    yield from shared(site)
    yield from wrong(site)
    yield linked(site), 'a new hard link to px_dispatch starts no second dispatcher'


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    if 'CALLS_OWN_MOUNTS' not in os.environ:
        os.execvpe('unshare', ['unshare', '-m', sys.executable, *sys.argv], {**os.environ, 'CALLS_OWN_MOUNTS': '1'})
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        tap.run((good, what, detail) for (good, detail), what in all_cases(Site(pathlib.Path(directory), lan)))
        harness.signal_all(harness.dispatchers(), signal.SIGTERM)
    return tap.end()


sys.exit(main())
