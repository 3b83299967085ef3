"""Copy mode and detached jobs: commands that get their files in snapshots.

    copy_mode.py BUILD_DIRECTORY      writes TAP; only where network namespaces are permitted

The host `bare` has no /dev/fuse. The host `far` has whatever this machine has, so no result may depend on that."""

import contextlib
import os
import pathlib
import resource
import shutil
import stat
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
INPUTS = [str(number) for number in range(6)]


class Scene:
    """Only the hosts of peer-run see `own`. Each peer has its own such host: if a run got the address and port of an
    earlier run with the other peer, the two peers would meet and share their commands."""

    def __init__(self, scratch, lan, stack):
        self.scratch, self.here, self.key, self.own = scratch, {}, scratch / 'key', scratch / 'own'
        self.own.mkdir()
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.peers, self.environment = {}, harness.without_programs(scratch)
        for name, script in (('far', ':'), ('bare', '{ [ ! -e /dev/fuse ] || mount --bind /dev/null /dev/fuse; }')):
            self.here[name] = lan.host()
            host = Masked(lan.host(), self.own, script=script)
            self.peers[name] = stack.enter_context(Peerd(
                BUILD, scratch, name, '--key', self.key, '--listen', f'tcp://{host.address}:*', '--devices', 'none',
                host=host, slots=2, modules=(), env={**harness.without_programs(scratch), 'FAR': name}, cwd='/'))

    def enter(self, setup=':'):
        """Go to a new start directory, and fill it by a shell command."""
        self.start = pathlib.Path(tempfile.mkdtemp(dir=self.own)) / 'start'
        self.start.mkdir()
        harness.run('sh', '-ec', setup, cwd=self.start)

    def run(self, peer, *arguments, env=None, **more):
        return harness.run(BUILD / 'tools/peer-run', '--key', self.key, '--join', self.peers[peer].address, *arguments,
                           host=self.here[peer], cwd=self.start,
                           env={**self.environment, **(env or {})}, **more)

    def copy(self, *arguments, **more):
        return self.run('far', '--copy', '--not-here', '-k', *arguments, **more)

    def read(self, name):
        return (self.start / name).read_text() if (self.start / name).exists() else None

    def detach(self, peer, *arguments):
        return self.run(peer, '--detach', '-k', *arguments)


def tree(folder):
    def describe(path):
        mode = path.lstat().st_mode
        return mode, os.readlink(path) if stat.S_ISLNK(mode) else stat.S_ISREG(mode) and path.read_bytes()
    return {str(path.relative_to(folder)): describe(path) for path in folder.rglob('*')}


def changes(scene):
    setup = ('mkdir -p d/e; seq 5 > a; seq 9 > d/b; echo x > d/e/c; : > empty; ln -s a link; seq 300000 > large; '
             'printf "#!/bin/sh\\necho run\\n" > run; chmod +x run; chmod 444 d/b')
    for command in ('cat a link d/b | sort > new; ./run', 'sed -i s/1/one/ a; echo 1 > empty; : > run',
                    'mv d moved; ln -s moved/b to-b', 'rm -rf d; echo file > d; rm a; mkdir a',
                    'chmod 600 a; chmod 750 d; chmod u+w d/b; echo 1 > d/b; chmod 400 d/b',
                    'mkdir -p x/y; echo z > x/y/z; chmod 444 x/y/z', 'echo more >> link; seq 7 > a; cat a',
                    'printf X | dd of=large bs=1 seek=9 conv=notrunc status=none; cksum large'):
        scene.enter(setup)
        serial = shutil.copytree(scene.start, scene.start.with_name('serial'), symlinks=True)
        wanted = harness.run('sh', '-c', command, cwd=serial)
        done = scene.copy('--', f'{command}; : {{}}', ':::', 'x')
        yield (done.returncode, done.stdout, done.stderr, tree(scene.start)) == (0, wanted.stdout, '', tree(serial)), \
            f'as in a local run: {command}', done
    scene.enter('seq 5 > a; touch -d @1000000000 a; echo secret > unnamed')
    done = scene.copy('--', 'gzip {}; ls', ':::', 'a')
    yield done.stdout == 'a.gz\n' and (scene.start / 'a.gz').stat().st_mtime == 1e9, \
        'a command gets only what it names, and the times that it sets stay', done
    done = scene.copy('--return', 'out/{}.*', '--', 'mkdir out; touch out/{}.1 out/other; rm a.gz', ':::', '[x]')
    yield sorted(tree(scene.start)) == ['a.gz', 'out', 'out/[x].1', 'unnamed'], '--return filters the changes', done


def absolute_paths(scene):
    scene.enter('mkdir ../out ../real; echo input > ../real/in; ln -s "$PWD/../real" ../way')
    above = scene.start.parent
    out = above / 'out'
    for command, name in (([f'cat {{}} > {out}/a'], 'a'), (['cp', '{}', out], 'in'), (['cp {} "$OUT"/c'], 'c'),
                          (['cp', '{}', '{}.copy'], '../real/in.copy'),
                          (['dd', 'status=none', 'if={}', f'of={out}/b'], 'b')):
        done = scene.copy('--', *command, ':::', above / 'way/in', env={'OUT': str(out)})
        yield not done.stderr and scene.read(out / name) == 'input\n', f'absolute paths are redirected: {name}', done
    done = scene.copy('--', 'wc', '-l', ':::', above / 'real/in')
    yield done.stdout == f'1 {above}/real/in\n', 'and printed as they were given', done


def conflicts(scene):
    for what, setup, options, command in (
            ('>> to a missing file', ':', ['--once'], 'echo {} >> table'),
            ('appending to a file of --with', 'echo 0 > table; printf "echo \\$1 >> table" > add',
             ['--once', '--with', 'table'], '[ {} = 0 ] || sh add {}'),
            ('rewriting a file that no word names', ': > table; printf "echo \\$1 | sort -o table - table" > add',
             ['--with', 'table'], 'sh add {}'),
            ('a new name that exists', 'echo 0 > table; printf "echo \\$1 >> table" > add', [],
             '[ {} = 0 ] || sh add {}')):
        scene.enter(setup)
        done = scene.copy(*options, '--', command, ':::', *INPUTS)
        yield done.returncode == 0 and sorted(scene.read('table').split()) == INPUTS, f'no line is lost: {what}', done
    scene.enter(f'for n in {" ".join(INPUTS)}; do echo $n > $n; done')
    done = scene.copy('--once', '--with', '.', '--', 'mkdir -p out; mv {} out; echo {} > /dev/null', ':::', *INPUTS)
    yield sorted(tree(scene.start)) == ['out', *(f'out/{name}' for name in INPUTS)], \
        'files that a command got and did not read may change', done


def many_files(scene):
    scene.enter('mkdir data; head -c 6144000 /dev/urandom | split -b 4096 -a 4 - data/; '
                'for n in $(seq 3); do seq $n 200000 > data/$n; done')
    done = scene.copy('--with', 'data', '--', 'cat data/* | cksum; : {}', ':::', 1, 2,
                      preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024)))
    yield done.stdout == 2 * harness.run('sh', '-c', 'cat data/* | cksum', cwd=scene.start).stdout, \
        '1,500 files need few descriptors', done


def fallback(scene):
    scene.enter('echo price > prices')
    command = '--', 'cat prices > {}.out; echo $FAR', ':::', *INPUTS
    for option in (['--not-here'], ['--need', 'name=bare']):
        done = scene.run('bare', *option, *command)
        yield (done.returncode, done.stdout, scene.read('5.out')) == (0, 'bare\n' * len(INPUTS), 'price\n') and \
            done.stderr.count('\n') == 1 and 'copy mode' in done.stderr, \
            f'{option[0]}: a host without FUSE works in copy mode, with one warning', done
    done = scene.run('bare', '--not-here', '-k', '--server', '--with', 'prices', '--',
                     'while read -r n; do echo $n $(cat prices) $FAR; done', ':::', *INPUTS)
    yield done.stdout == ''.join(f'{n} price bare\n' for n in INPUTS), 'and so do persistent workers', done


def detached(scene):
    for peer in scene.peers:
        scene.enter('echo old > setting; echo "cat setting" > script')
        job = scene.detach(peer, '--', 'mkdir -p out; sh script > out/{}; echo {} >> table; echo $FAR', ':::', *INPUTS)
        yield 'runs when you --attach' in job.stderr and sorted(tree(scene.start)) == ['script', 'setting'], \
            f'{peer}: --detach changes nothing, and says what --attach will do', job
        for time in ('first', 'second'):
            done = scene.run(peer, '--attach', job.stdout.strip())
            yield (done.stdout, scene.read('out/5'), sorted(scene.read('table').split())) == \
                (f'{peer}\n' * len(INPUTS), 'old\n', INPUTS), f'{peer}: the {time} --attach has each result once', done
        job = scene.detach(peer, '--', 'sleep 0.3; cat {} > {}.out', ':::', 'setting', 'script')
        (scene.start / 'setting').write_text('new\n')
        done = scene.run(peer, '--attach', job.stdout.strip())
        yield (done.returncode, scene.read('setting.out'), scene.read('script.out')) == \
            (0, 'new\n', 'cat setting\n') and 'it uses setting, which has changed' in done.stderr, \
            f'{peer}: a command whose input has changed runs again', done
    scene.enter('truncate -s 70M large; echo "wc -c < large" > script')
    if harness.has_virtual_root():
        job = scene.detach('far', '--', 'sh script; : {}', ':::', 1)
        done = scene.run('far', '--attach', job.stdout.strip())
        yield (done.returncode, done.stdout) == (0, f'{70 << 20}\n'), \
            'a command that needs other files runs when you --attach', done
    else:
        yield True, 'a command that needs other files runs when you --attach # SKIP no virtual root here'
    done = scene.run('far', '--detach', '--', 'wc', ':::', 'large')
    yield done.returncode == 255 and '63 MiB' in done.stderr, 'an input that is too large is refused', done


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack, Lan() as lan:
        scene = Scene(pathlib.Path(directory), lan, stack)
        tap.run(*(part(scene) for part in (changes, absolute_paths, conflicts, many_files, fallback, detached)))
    return tap.end()


sys.exit(main())
