"""The user's own software on hosts that lack it: programs in ~/bin, virtual environments, conda, /opt.

    software.py BUILD_DIRECTORY      writes TAP; skipped without namespaces or FUSE"""

import contextlib
import os
import pathlib
import random
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
LIBRARY = 'int twice (int n) { return FACTOR * n; }'
PROGRAM = '#include <stdio.h>\n#include <stdlib.h>\nint twice (int);\n' \
          'int main (int n, char **words) { return printf ("%d\\n", twice (atoi (words[1]))) < 0; }'
SERVER = 'import sys, own\nfor line in sys.stdin: print(own.twice(line), flush=True)'


def write(path, text, mode=0o755):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(mode)


def compile_c(text, path, *options):
    path.parent.mkdir(parents=True, exist_ok=True)
    # The default compiler may be in /opt, which this test hides.
    done = harness.run('/usr/bin/cc', '-x', 'c', '-', '-o', path, *options, input=text, stdin=None)
    assert done.returncode == 0, done


def install(prefix, *options, factor=2):
    compile_c(LIBRARY, prefix / 'lib/libtwice.so.1.0', '-shared', '-fPIC', f'-DFACTOR={factor}',
              '-Wl,-soname,libtwice.so.1')
    if not (prefix / 'lib/libtwice.so.1').exists():
        (prefix / 'lib/libtwice.so.1').symlink_to('libtwice.so.1.0')
        compile_c(PROGRAM, prefix / 'bin/twice', f'-L{prefix}/lib', '-l:libtwice.so.1', *options)


class Site:
    """A user with software, and hosts on which the home and /opt are empty."""

    def __init__(self, scratch, lan):
        self.scratch, self.key, self.home = scratch, scratch / 'key', scratch / 'users/a lice'
        self.here, self.there, self.work = lan.host(), lan.host(), self.home / 'work'
        self.user = harness.user_at(self.here, scratch / 'users')
        self.user['env'].update(HOME=str(self.home), PATH=f'{self.home}/bin:/usr/bin:/bin')
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.work.mkdir(parents=True)
        self.peer = None

    @contextlib.contextmanager
    def worker(self, name, *options, script=':', enter=()):
        host = Masked(self.there, self.scratch / 'users', '/opt', script=script)
        host.enter += enter
        with Peerd(BUILD, self.scratch, name, '--key', self.key, '--listen', f'tcp://{host.address}:*', *options,
                   host=host, slots=2, modules=(), cwd='/',
                   env={**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(self.scratch / f'{name}.cache')}) as self.peer:
            yield self.scratch / f'{name}.cache/peerexec/blocks'

    def run(self, *words, **variables):
        return harness.run(BUILD / 'tools/peer-run', '--key', self.key, '--join', self.peer.address, '-k', *words,
                           host=self.here, cwd=self.work, env={**self.user['env'], **variables})

    def doubles(self, *command, options=(), factor=2, **variables):
        """Return whether only the other host has run the command, and rightly."""
        done = self.run('--not-here', *options, '--', *command, ':::', 1, 2, 3, **variables)
        return (done.returncode, done.stdout, done.stderr) == (0, f'{factor}\n{2 * factor}\n{3 * factor}\n', ''), done


def fill(site):
    home, venv = site.home, site.work / '.venv'
    write(home / 'bin/double', '#!/bin/sh\nexec helper "$1"\n')
    write(home / 'bin/helper', '#!/bin/sh\necho $(($1 * 2))\n')
    install(home / 'beside', '-Wl,-rpath,$ORIGIN/../lib')
    install(home / 'loaded')
    install(pathlib.Path('/opt/solver'), '-Wl,-rpath,$ORIGIN/../lib')
    (home / 'bin/solver').symlink_to('/opt/solver/bin/twice')
    write(pathlib.Path('/opt/large/data'), 'x' * (1 << 20))
    write(home / 'conda/bin/scaled', '#!/bin/sh\necho $(($1 * $(cat "$CONDA_PREFIX/share/factor")))\n')
    for name, text in ('share/factor', '2'), ('conda-meta/history', ''):
        write(home / 'conda' / name, text, 0o644)
    harness.run('/usr/bin/python3', '-m', 'venv', '--without-pip', venv)
    write(next(venv.glob('lib/*/site-packages')) / 'own.py', 'def twice(text): return 2 * int(text)\n', 0o644)
    write(site.work / 'main.py', '#!/usr/bin/env python3\nimport sys, own\nprint(own.twice(sys.argv[1]))\n')
    write(site.work / 'server.py', SERVER, 0o644)
    write(home / 'tools/main.py', (site.work / 'main.py').read_text(), 0o644)
    write(home / 'tools/own.py', 'def twice(text): return 2 * int(text)\n', 0o644)
    write(home / 'model/src/editable.py', 'FACTOR = 2\n', 0o644)
    write(next(venv.glob('lib/*/site-packages')) / 'model.pth', f'{home}/model/src\n', 0o644)


def kinds(site):
    home = site.home
    active = {'PATH': f'{site.work}/.venv/bin:/usr/bin:/bin'}
    conda = {'PATH': f'{home}/conda/bin:/usr/bin:/bin', 'CONDA_PREFIX': f'{home}/conda'}
    yield site.doubles('double'), 'a script in ~/bin, and one that it starts'
    yield site.doubles('nice', '-n', 5, 'double'), 'the same behind nice'
    yield site.doubles('~/beside/bin/twice {} | cat'), 'a program with a library beside it'
    yield site.doubles('../loaded/bin/twice', LD_LIBRARY_PATH=f'{home}/loaded/lib'), 'a library in LD_LIBRARY_PATH'
    yield site.doubles('/opt/solver/bin/twice'), '/opt/NAME'
    yield site.doubles('solver'), 'a link to it'
    yield site.doubles('.venv/bin/python', 'server.py', options=['--server']), '--server in a virtual environment'
    yield site.doubles('.venv/bin/python', 'main.py'), 'its Python by a relative path'
    yield site.doubles('./main.py', **active), 'by #! and PATH'
    yield site.doubles('. .venv/bin/activate; python main.py {}'), 'by its script activate'
    yield site.doubles('scaled', **conda), 'conda'
    yield site.doubles('python3', '../tools/main.py'), 'a script outside the project, with a module beside it'
    yield site.doubles('python', '-c', 'import editable, sys; print(editable.FACTOR * int(sys.argv[1]))', **active), \
        'an editable installation'
    yield site.doubles('cd ../loaded/lib && LD_LIBRARY_PATH=. ../bin/twice {}', options=['--with', '../loaded']), \
        'a library in the current directory'


def cached(site, cache):
    def blocks():
        return {path: path.stat().st_mtime_ns for path in cache.iterdir() if not path.is_symlink()}

    data = pathlib.Path('/opt/large/data')
    data.write_bytes(random.Random(1).randbytes(3 << 20))
    command = f'cksum < {data}; :'
    wanted = harness.run('sh', '-c', command).stdout

    def reads():
        done = site.run('--not-here', '--', command, ':::', 1)
        return (done.stdout, done.stderr) == (wanted, ''), done

    yield reads(), 'a file of several blocks'
    before = blocks()
    os.utime(data)
    yield reads(), 'again, after touch'
    yield (len(before) > 3 and blocks() == before, before), 'the host keeps blocks by their content'
    for number, path in enumerate(before):
        if number % 2:
            path.unlink()
        else:
            path.write_bytes(bytes(path.stat().st_size))
    yield reads(), 'and notices those that are lost or damaged'
    install(pathlib.Path('/opt/solver'), factor=3)
    yield site.doubles('solver', factor=3), 'software that has changed is fetched anew'
    write(pathlib.Path('/opt/solver/bin/note'), '#!/bin/sh\necho $1 >> /opt/solver/log\n')
    done = site.run('-j', 2, '--', '/opt/solver/bin/note {} && sleep 0.1', ':::', *range(12))
    lines = sorted(map(int, pathlib.Path('/opt/solver/log').read_text().split()))
    yield (not done.returncode and lines == [*range(12)], (lines, done)), 'a command that writes into it runs locally'
    install(pathlib.Path('/opt/solver'))


def same_size_and_time(site):
    """Files have equal times after tar or git checkout, and cp -p keeps the time of a changed file."""
    def put(path, factor):
        write(path, f'#!/bin/sh\necho $(($1 * {factor}))\n')
        os.utime(path, (1000, 1000))

    for name, factor in ('five', 5), ('seven', 7), ('five', 9):
        put(site.home / 'bin' / name, factor)
        yield site.doubles(name, factor=factor), f'scripts of one size and time are told apart: {name}, {factor}'


def all_cases(site):
    with site.worker('root') as cache:
        yield from kinds(site)
        yield from cached(site, cache)
        yield from same_size_and_time(site)
        done = site.run('--not-here', '--software', 'host', '--', 'double', ':::', 1)
        yield (done.returncode == 255 and 'lacks double' in done.stderr, done), '--software host: only its own'
    # Root of a user namespace without a right of its own is as an ordinary user.
    with site.worker('plain', enter=['unshare', '--user', '--map-user=1000', '--map-group=1000']):
        yield site.doubles('solver'), 'a peerd that is not root'
        yield site.doubles('.venv/bin/python', 'main.py'), 'the same for a virtual environment'
    with site.worker('lustre', enter=[str(BUILD / 'tests/cluster/deny'), 'enosys', 'flock', '--']):
        yield site.doubles('solver'), 'a host without flock ()'
    shutil.copytree('/opt/solver', site.scratch / 'copy', symlinks=True)
    install(site.scratch / 'copy', factor=7)
    with site.worker('other', script=f'cp -a {site.scratch}/copy /opt/solver'):
        yield site.doubles('/opt/solver/bin/twice'), "a host's own version at the same path is not used"
        yield site.doubles('/opt/solver/bin/twice', options=['--software', 'host'], factor=7), \
            'except with --software host'


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    if 'PX_TEST_DISKS' not in os.environ:
        os.environ['PX_TEST_DISKS'] = '1'
        os.execvp('unshare', ['unshare', '-m', sys.executable, *sys.argv])
    if any(path.is_relative_to('/opt') for path in (BUILD, pathlib.Path(sys.executable).resolve())):
        harness.skip('the test needs a /opt of its own')
    harness.run('mount', '-t', 'tmpfs', 'none', '/opt', check=True)
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        site = Site(pathlib.Path(directory), lan)
        fill(site)
        tap.run((good, what, detail) for (good, detail), what in all_cases(site))
    return tap.end()


sys.exit(main())
