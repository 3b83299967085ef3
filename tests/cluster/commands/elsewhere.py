"""A command on another host does what it would have done here: hosts that cannot run it, the user's surroundings,
absolute paths, ends, what one command needs, and jobs that are left alone.

    commands_elsewhere.py BUILD_DIRECTORY [pipelines]      writes TAP; only where network namespaces are permitted

`pipelines` needs Debian's imagemagick, ffmpeg, groff, poppler-utils, seqtk and xz-utils. It is no part of the check."""

import collections
import contextlib
import os
import pathlib
import resource
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN = BUILD / 'tools/peer-run'
COMMON = pathlib.Path('/etc/opt')
INPUTS = [str(number) for number in range(8)]
ALL = ''.join(f'{number}\n' for number in INPUTS)


class Scene:
    """A host for peer-run, and hosts with a peer each, of which it joins one. Only this one sees `own`. All see
    `common`, a system directory, so that commands can signal each other outside their transactions. Commands know by
    $FAR that they are on another host. Without FUSE, they run in copy mode."""

    def __init__(self, scratch, lan, stack):
        self.scratch, self.lan, self.stack, self.here = scratch, lan, stack, lan.host()
        self.key, self.log, self.start, self.own = (scratch / name for name in ('key', 'log', 'start', 'own'))
        self.common, self.mode = COMMON, [] if harness.has_virtual_root() else ['--copy']
        for folder in (self.start, self.own):
            folder.mkdir()
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.environment = harness.without_programs(scratch)
        self.far = self.add('far', Masked(lan.host(), self.own, self.start))

    def add(self, name, host, *options, slots=2):
        environment = {**harness.without_programs(self.scratch), 'FAR': name, 'TZ': 'UTC', 'LC_ALL': 'C'}
        return self.stack.enter_context(Peerd(
            BUILD, self.scratch, name, '--key', self.key, '--listen', f'tcp://{host.address}:*', '--devices', 'none',
            *options, host=host, slots=slots, modules=(), env=environment, cwd='/'))

    def begin(self, *arguments, peer=None, env=None, **more):
        path = {'PATH': f'{self.own}:{self.common}:{os.environ["PATH"]}'}
        return harness.start(RUN, '--key', self.key, '--join', (peer or self.far).address, *self.mode, *arguments,
                             host=self.here, cwd=self.start, env={**self.environment, **path, **(env or {})},
                             stdout=subprocess.PIPE, stderr=subprocess.PIPE, **more)

    def run(self, *arguments, **more):
        process = self.begin(*arguments, **more)
        self.stack.callback(process.terminate)
        outputs = process.communicate(timeout=harness.TIMEOUT_S)
        return subprocess.CompletedProcess(arguments, process.returncode, *outputs)

    def there(self, *arguments, **more):
        return self.run('--not-here', '-k', *arguments, **more)

    def both(self, command, *options, **more):
        """Run a command for INPUTS. This host waits until the other one has started one. Return all starts, too."""
        starts = self.common / 'starts'
        starts.write_text('')
        write_program(self.common / 'meet', f'#!/bin/sh\necho ${{1:-here}} >> {starts}\n'
                                            f'until grep -qv here {starts}; do sleep 0.01; done\n')
        limit = '--memfree', 1  # with a limit, no speculative attempt overtakes the one on the other host
        done = self.run('-j', 1, '-k', '--joblog', self.log, *limit, *options, '--', f'meet $FAR; {command}',
                        ':::', *INPUTS, **more)
        return done, collections.Counter(starts.read_text().split())

    def logged(self, column):
        return [line.split('\t')[column] for line in self.log.read_text().splitlines()[1:]]


def write_program(path, text):
    path.write_text(text)
    path.chmod(0o755)


def hosts_that_cannot(scene):
    own = '--software', 'host'  # else these programs would travel
    write_program(scene.own / 'solve', '#!/bin/sh\necho "$1"\n')
    write_program(scene.common / 'hidden', '#!/bin/sh\nsolve "$1"\n')
    (scene.own / 'shell').symlink_to('/bin/sh')
    write_program(scene.common / 'script', f'#!{scene.own}/shell\necho "$1"\n')
    harness.run('cc', '-shared', '-o', scene.own / 'libown.so', '-x', 'c', '/dev/null')
    source = 'int puts (const char *); int main (int n, char **words) { return puts (words[n - 1]) < 0; }'
    harness.run('cc', '-o', scene.common / 'linked', '-x', 'c', '-', '-x', 'none', '-Wl,--no-as-needed',
                scene.own / 'libown.so', input=source, stdin=None)
    for program, lack in (('solve', 'solve'), ('script', f'{scene.own}/shell')):
        done = scene.there(*own, '--', program, ':::', 'x')
        yield done.returncode == 255 and f'1 lacks {lack}' in done.stderr, f'{program}: no host has it', done
    for command, lack in (('hidden {}', 'solve'), ('"$(echo linked)" {}', 'libown.so'),
                          ('[ -z "$FAR" ] || kill -ILL $$; echo {}', 'signal 4')):
        done, starts = scene.both(command, *own, '--halt', 'now,fail=1')
        lines = done.stderr.splitlines()
        yield (done.returncode, done.stdout, len(lines)) == (0, ALL, 1) and 'far was not used' in lines[0] and \
            lack in lines[0], f'a host lacks {lack}: all commands are done, and one line says so', done
        yield set(scene.logged(1)) == {':'} and len(scene.logged(1)) == len(INPUTS), 'the log has the last starts'


def other_failures(scene):
    done, starts = scene.both('echo {}; exit 1')
    yield (done.returncode, done.stdout, done.stderr, starts.total()) == (len(INPUTS), ALL, '', len(INPUTS) + 1), \
        'a command that fails everywhere costs one more start', (done, starts)
    done, starts = scene.both('echo {}; exit 1', '--retries', 2)
    yield starts.total() == 2 * len(INPUTS), 'which is one of --retries', (done, starts)
    only_there = 'echo {}; echo "$FAR" > from-{}; [ -z "$FAR" ] || { echo no licence >&2; exit 3; }'
    done, starts = scene.both(only_there, '--halt', 'now,fail=1')
    files = {(scene.start / f'from-{number}').read_text() for number in INPUTS}
    yield (done.returncode, done.stdout, files) == (0, ALL, {'\n'}), 'one that fails only there runs here', done
    yield done.stderr.count('\n') == 1 and 'exit code 3' in done.stderr and 'no licence' in done.stderr, \
        'one line has the last words of that host', done
    done, starts = scene.both('[ -z "$FAR" ]; exit $?; : {}', '--once')
    yield done.returncode == starts['far'] > 0 and starts.total() == len(INPUTS), 'not with --once', (done, starts)


def versions(scene):
    other = Masked(scene.lan.host(), script=f'mount --bind {shutil.which("cat")} {shutil.which("tac")}')
    peer = scene.add('other', other)
    done = scene.there('--', 'echo {} | tac', ':::', *INPUTS, peer=peer)
    yield done.stdout == ALL and done.stderr.count('other used another version of tac') == 1, \
        'a host with another version of a program is named once', done
    done = scene.there('--same-programs', '--', 'echo {} | tac', ':::', 'x', peer=peer)
    yield done.returncode == 255 and 'tac' in done.stderr, '--same-programs leaves it out', done


def surroundings(scene):
    def lower():
        os.umask(0o027)
        resource.setrlimit(resource.RLIMIT_STACK, (3 << 20, resource.getrlimit(resource.RLIMIT_STACK)[1]))

    write_program(scene.common / 'peek', '#!/bin/sh\necho "[$SECRET]"\n')
    mine = {'LC_ALL': 'C.UTF-8', 'TZ': 'ABC-3', 'NAMED': 'two  words', 'SECRET': 'swordfish', 'SHELL': '/bin/bash',
            'BASH_FUNC_twice%%': '() { echo "$1$1 $NAMED"; }'}
    for command, wanted in (('printf {} | wc -m', '1'), ('date -d @0 +%H%Z; : {}', '03ABC'), ('umask; : {}', '0027'),
                            ('ulimit -Ss; : {}', '3072'), ('echo "$NAMED"; : {}', 'two  words'), ('peek; : {}', '[]'),
                            ('twice {}', '\u00fc\u00fc two  words'), ('[[ {} ]] && echo {1..3}', '1 2 3')):
        done = scene.there('--', command, ':::', '\u00fc', env=mine, preexec_fn=lower)
        yield done.stdout == f'{wanted}\n' and done.stderr.count('\n') == done.stderr.count('secrets: SECRET;') == 1, \
            f'elsewhere: {command}', done
    # With two slots, a command that is sent again after a late answer may overlap its first attempt, and gets slot 2.
    single = scene.add('single', scene.lan.host(), slots=1)
    done = scene.there('--', 'echo $PARALLEL_SEQ $PARALLEL_JOBSLOT; : {}', ':::', 'x', peer=single)
    yield (done.stdout, done.stderr) == ('1 1\n', ''), 'elsewhere: the number of the command and of its slot', done
    beside = scene.add('beside', scene.here)
    done = scene.run('--need', 'name=beside', '--', 'peek; : {}', ':::', 'x', env=mine, peer=beside)
    yield done.stdout == '[swordfish]\n', 'a slot of peerd on this host has the whole environment', done
    yield 'two  words' not in scene.far.log.read_text(), 'no value is in a log'
    bare = scene.add('bare', Masked(scene.lan.host(), '/usr/lib/locale'))
    done = scene.there('--', 'printf {} | wc -m', ':::', '\u00fc', env=mine, peer=bare)
    yield done.stdout == '1\n' and 'lacks the locale C.UTF-8' in done.stderr, 'a host borrows the locale', done
    done = scene.there('--software', 'host', '--', 'printf {} | wc -m', ':::', '\u00fc', env=mine, peer=bare)
    yield done.returncode == 255 and 'C.UTF-8' in done.stderr, 'or else it runs no command', done


def mounted_zones(scene):
    """Berlin had no summer time in 1970, which its rule does not say."""
    zones = pathlib.Path('/usr/share/zoneinfo')
    if not (zones / 'Europe/Berlin').exists():
        yield True, 'mounted time zones # SKIP no tzdata'
        return
    covered, here = f'mount --bind {zones}/Europe/Berlin {zones}/Etc/UTC', scene.here
    command, mine = ('--', 'date +%H%Z -d @{}', ':::', 0, 180 * 86400), {'TZ': f':{zones}/Etc/UTC'}
    scene.here = Masked(here, script=covered)
    done = scene.there(*command, env=mine)
    scene.here = here
    yield done.stdout == '01CET\n01CET\n', 'a zone that is mounted over UTC holds remotely, with its history', done
    done = scene.there(*command, env=mine, peer=scene.add('berlin', Masked(scene.lan.host(), script=covered)))
    yield done.stdout == '00UTC\n00UTC\n', 'and one that is mounted on the remote host does not', done


def absolute_paths(scene):
    out = scene.own / 'out'
    out.mkdir()
    (scene.own / 'in').write_text('input\n')
    for command, name in (([f'cat {{}} > {out}/a'], 'a'), (['cp', '{}', out], 'in'),
                          (['cp', '{}', '{}.copy'], '../in.copy'),
                          (['dd', 'status=none', 'if={}', f'of={out}/b'], 'b'), (['cp {} "$OUT"/c'], 'c')):
        done = scene.there('--', *command, ':::', scene.own / 'in', env={'OUT': str(out)})
        yield not done.stderr and (out / name).exists() and (out / name).read_text() == 'input\n', \
            f'what a command writes by an absolute path arrives: {name}', done
    done = scene.there('--', 'echo', f'{out}/{{}}', ':::', 'x')
    yield done.stdout == f'{out}/x\n', 'and it prints the path as it was given', done


def time_out(scene, peer, traps, termseq):
    """A limit in per cent applies after three successes, which wait until the first command has set its traps."""
    ready = pathlib.Path(tempfile.mkdtemp(dir=scene.common)) / 'ready'
    return scene.there('--once', '--timeout', '200%', '--termseq', termseq, '--', ':::',
                       f'{traps}; : > {ready}; while :; do sleep 0.02; done 2> /dev/null',
                       *[f'until [ -e {ready} ]; do sleep 0.01; done'] * 3, peer=peer)


def ends(scene):
    wide = scene.add('timed', scene.lan.host(), slots=4)
    done = time_out(scene, wide, 'trap "echo INT" INT; trap "echo TERM; exit" TERM', 'INT,500,TERM,30000')
    yield done.stdout == 'INT\nTERM\n' and done.returncode == 1, '--termseq: its signals in turn', done
    done = time_out(scene, wide, 'trap "" INT TERM', 'INT,50,TERM,50')
    yield done.returncode == 1 and 'ended by --timeout' in done.stderr, 'and then SIGKILL', done
    small = scene.add('small', scene.lan.host(), '--job-memory', '60M')
    hungry = '[ {} != 0 ] || head -c 150M /dev/zero | tail -c 150M | sleep 600; echo {}'
    done = scene.there('--', hungry, ':::', *INPUTS, peer=small)
    yield done.returncode == 1 and done.stdout.endswith(ALL[2:]) and '--job-memory' in done.stderr, \
        'a command over --job-memory fails alone', done


def most_at_once(scene, *options, peer):
    running = scene.common / 'running'
    running.mkdir(exist_ok=True)
    command = f'touch {running}/{{}}; sleep 0.1; ls {running} | wc -l; rm {running}/{{}}'
    done = scene.there(*options, '--', command, ':::', *INPUTS, peer=peer)
    return max(map(int, done.stdout.split()), default=0) if not done.returncode else done


def needs(scene):
    wide = scene.add('wide', scene.lan.host(), slots=4)
    total = os.sysconf('SC_PHYS_PAGES') * os.sysconf('SC_PAGESIZE')
    for *options, most in (('--cpus', 2, 2), ('--cpus', 3, 1), ('--cpus', 9, 1), ('--memory', total * 3 // 5, 1)):
        found = most_at_once(scene, *options, peer=wide)
        yield found in range(1, most + 1), f'{options[0]}: at most {most} at once in four slots', found
    done = scene.there('--memory', 2 * total, '--', 'true', ':::', 'x', peer=wide)
    yield done.returncode == 255 and 'memory' in done.stderr, 'a host with less memory runs none', done


def lines_as_they_come(scene):
    go = scene.common / 'go'
    with scene.begin('--not-here', '--lb', '--', f'echo {{}}; until [ -e {go} ]; do sleep 0.01; done; printf end',
                     ':::', 'first') as process:
        first = process.stdout.readline()
        go.touch()
        yield (first, process.stdout.read()) == ('first\n', 'end'), '--lb prints a line while its command runs', first


def detached(scene):
    go = scene.common / 'go-on'
    (scene.start / 'table').write_text('old\n')
    command = f'until [ -e {go} ]; do sleep 0.01; done; ' 'echo {} >> table; echo {} | tee made-{}; [ {} != 3 ]'
    done = scene.run('--detach', '-k', '--', command, ':::', *INPUTS)
    yield done.returncode == 0 and len(done.stdout.split()) == 1, '--detach prints an id while commands wait', done
    go.touch()
    for time in ('first', 'second'):
        attached = harness.run(RUN, '--key', scene.key, '--join', scene.far.address, '--attach', done.stdout.strip(),
                               host=scene.here, env=scene.environment)
        made = sorted(path.read_text() for path in scene.start.glob('made-*'))
        table = sorted((scene.start / 'table').read_text().split())
        yield (attached.returncode, attached.stdout, ''.join(made), table) == (1, ALL, ALL, [*INPUTS, 'old']), \
            f'the {time} --attach: outputs, exit code, and each file once', (attached, made, table)


def stored_results(scene):
    for version in (1, 2):
        yield from stored_result(scene, version)


def stored_result(scene, version):
    """A task returns the sample of a version: two commands have printed $WHEN, written it, and added to a table."""
    folder, peer = scene.scratch / f'later-{version}', scene.add(f'keeper-{version}', scene.lan.host())
    folder.mkdir()
    (folder / 'table').write_text('old\n')
    where = {'host': scene.here, 'cwd': folder, 'env': harness.without_programs(scene.scratch)}
    cluster = (RUN, '--key', scene.key, '--join', peer.address)
    with (pathlib.Path(__file__).parents[2] / f'compat/stored/detached-{version}').open() as sample:
        job = harness.run(*cluster, '--detach', BUILD / 'tests/cluster/work.so', 'echo', '-', stdin=sample, **where)
    done = harness.run(*cluster, '--attach', job.stdout.strip(), **where)
    files = {path.name: path.read_text() for path in folder.iterdir()}
    yield (done.returncode, done.stdout) == (0, 'a\tthen\nb\tthen\n') and \
        files == {'table': 'old\na\nb\n', 'a.txt': 'then\n', 'b.txt': 'then\n'}, \
        f'a stored result of version {version} is read', (done, files)


def without_a_key(scene):
    host = scene.lan.host()
    with Peerd(BUILD, scene.scratch, 'open', '--cluster', 'none', '--listen', f'tcp://{host.address}:*',
               host=host, modules=()) as peer:
        done = harness.run(RUN, '--join', peer.address, '--', 'sleep 0.1; echo {}', ':::', 'x', host=scene.here)
    yield done.stdout == 'x\n' and 'all commands ran locally' in done.stderr, 'no key: all runs here, and says so', done


PIPELINES = {  # a program of each, what makes input number $1 as the file $2, and the command
    'convert-im6': ('convert-im6 -seed $1 -size 300x200 plasma: png:$2',
                    'convert-im6 png:{} -resize 50% -strip {.}.jpg && identify-im6 -format "%f %wx%h\\n" {.}.jpg'),
    'ffmpeg': ('ffmpeg -v error -f lavfi -i testsrc=d=$1:s=160x120 -f avi $2',
               'ffmpeg -v error -i {} -threads 1 -bitexact -vf hflip {.}.mp4 && md5sum {.}.mp4'),
    'pdftotext': ('printf "Zebra $1 \u00c4pfel apple Stra\u00dfe" | groff -k -Tpdf > $2',
                  'pdftotext {} - | tr " " "\\n" | sort | sed "s/.*/\\U&/" | tee {.}.txt | wc -m'),
    'seqtk': ('for n in $(seq 500); do printf "@$n\\nACGTT$1\\n+\\nIIIIII\\n"; done | tr 1-8 ACGTACGT > $2',
              'seqtk seq -r -A {} | gzip -n > {.}.fa.gz; seqtk comp {} | sort | tail -n 1'),
    'xz': ('mkdir -p d$1; seq $1 9000 > d$1/\u00fc; tar -cf $2 d$1; rm -r d$1',
           'tar -tf {}; tar -xf {} && xz -c {} > {.}.txz')}


def tree(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob('*') if path.is_file()}


def pipelines(scene):
    """Besides this host, one lacks the program, and one has another locale."""
    mine, names = {'LC_ALL': 'C.UTF-8'}, [f'\u00e4{number}.in' for number in range(1, 9)]
    for program, (make, command) in PIPELINES.items():
        without = Masked(scene.lan.host(), script=f'mount --bind /dev/null /usr/bin/{program}')
        poor = scene.add(f'poor-{program}', without)
        scene.start, serial = scene.own / program, scene.own / f'{program}-serial'
        scene.start.mkdir()
        for number, name in enumerate(names, 1):
            harness.run('sh', '-c', make, 'sh', number, name, cwd=scene.start)
        shutil.copytree(scene.start, serial)
        loop = '\n'.join(command.replace('{}', name).replace('{.}', name[:-3]) for name in names)
        wanted = harness.run('sh', '-ec', loop, cwd=serial, env={**harness.ENVIRONMENT, **mine})
        done = scene.run('--join', poor.address, '-j', 1, '-k', '--joblog', scene.log, '--', f'sleep 0.2; {command}',
                         ':::', *names, env=mine)
        yield (done.returncode, done.stdout, tree(scene.start)) == (0, wanted.stdout, tree(serial)) and \
            not wanted.returncode and {*scene.logged(1)} == {':', 'far'} and f'it lacks {program}' in done.stderr, \
            f'{program}: the bytes of a serial loop', (done, wanted)
        poor.end()


def enter_own_mounts():
    if 'OWN_MOUNTS' in os.environ:
        return
    if not COMMON.is_dir():
        harness.skip(f'no {COMMON} to mount a directory on')
    os.environ['OWN_MOUNTS'] = '1'
    os.execvp('unshare', ['unshare', '-m', 'sh', '-c', f'mount -t tmpfs none {COMMON} && exec "$@"', 'sh',
                          sys.executable, *sys.argv])


def main():
    harness.enter_own_network()
    enter_own_mounts()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack, Lan() as lan:
        scene = Scene(pathlib.Path(directory), lan, stack)
        parts = (hosts_that_cannot, other_failures, versions, surroundings, mounted_zones, absolute_paths, ends, needs,
                 lines_as_they_come, detached, stored_results, without_a_key)
        tap.run(*(part(scene) for part in ([pipelines] if 'pipelines' in sys.argv else parts)))
    return tap.end()


sys.exit(main())
