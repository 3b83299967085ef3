"""Files and surroundings of commands, by peer-run -- COMMAND ::: INPUTS, between hosts: each command finds what it
would find here, and what it writes is here when it has ended.

    files.py BUILD_DIRECTORY      writes TAP; skipped without network namespaces or FUSE"""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN = BUILD / 'tools/peer-run'
N_COMPILED = 6


class Hosts:
    """A host for peer-run, and others with a peer each, which has no program."""

    def __init__(self, scratch, lan, stack):
        self.key, self.scratch, self.stack = scratch / 'key', scratch, stack
        self.here, self.peers = lan.host(), []
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)

    def add(self, name, host):
        join = ['--join', self.peers[0].address] if self.peers else []
        elsewhere = self.scratch / f'of-{name}'
        elsewhere.mkdir()
        environment = {**harness.without_programs(elsewhere), 'WORD': 'of the host', 'PEER': name}
        peer = Peerd(BUILD, self.scratch, name, '--key', self.key, '--listen', f'tcp://{host.address}:*', *join,
                     host=host, slots=2, modules=(), env=environment, cwd=elsewhere)
        self.peers.append(self.stack.enter_context(peer))

    def run_all(self, folder, *arguments, env=None):
        """Run peer-run on all hosts."""
        return harness.run(RUN, '--key', self.key, '--join', self.peers[0].address, *arguments,
                           host=self.here, cwd=folder, text=False, env={**harness.ENVIRONMENT, **(env or {})})

    def run(self, folder, *arguments, env=None):
        """Run peer-run on all hosts but its own."""
        return self.run_all(folder, '--not-here', *arguments, env=env)


def helpers(log):
    return {line.split('\t')[1] for line in log.read_text().splitlines()[1:]}


def shared(hosts, scratch):
    folder, log = scratch / 'a b' / 'c', scratch / 'log'
    folder.mkdir(parents=True)
    options = ('--shared', folder.parent, '-k', '--joblog', log)
    done = hosts.run(folder, *options, '--', 'pwd; echo {} > {}; echo "$WORD"', ':::', 'x', 'y')
    yield (done.stdout == os.fsencode(f'{folder}\nof the host\n') * 2, done), \
        '--shared: commands start in this directory'
    yield (sorted(path.name for path in folder.iterdir()) == ['x', 'y'], list(folder.iterdir())), 'and write there'
    done = hosts.run(folder, *options, '--env', 'WORD', '--', 'echo "$WORD" {}', ':::', 'x', env={'WORD': 'two  words'})
    yield (done.stdout == b'two  words x\n', done), '--env: a variable of this host'
    done = hosts.run(folder, *options, '--env', '_', '--env', 'NONE', '--', 'echo "$OTHER"{}', ':::', 'x',
                     env={'OTHER': 'new\nline'})
    yield (done.stdout == b'new\nlinex\n', done), '--env _: all variables'
    done = hosts.run(folder, '--shared', BUILD, '--', 'true', ':::', 'x')
    yield (done.returncode == 255 and b'--shared' in done.stderr, done), 'it has to be a directory above this one'


def compiled(hosts, scratch):
    """Some files of this project, by the commands of its build. A cache of the compiler may have objects whose debug
    information names another folder."""
    folder, commands, plain = scratch / 'objects', [], {'CCACHE_DISABLE': '1'}
    folder.mkdir()
    for entry in json.loads((BUILD / 'compile_commands.json').read_text()):
        if entry['output'].startswith('src/base/') and len(commands) < N_COMPILED:
            target = folder / f'{len(commands)}.o'
            commands.append(entry['command'].replace(entry['output'], str(target)))
    for command in commands:
        harness.run('sh', '-c', command, cwd=BUILD, env={**harness.ENVIRONMENT, **plain})
    here = {path: path.read_bytes() for path in folder.glob('*.o')}
    for path in folder.iterdir():
        path.unlink()
    done = hosts.run(BUILD, '--shared', '/', '--env', 'CCACHE_DISABLE', '--', ':::', *commands, env=plain)
    there = {path: path.read_bytes() for path in folder.glob('*.o')}
    yield (len(here) == N_COMPILED and here == there, (len(here), len(there), done)), \
        'objects that were compiled elsewhere are those that are compiled here'


def replaced(hosts, scratch):
    """A script in the place of a compiler."""
    (scratch / 'good.c').write_text('int main (void) { return 0; }')
    (scratch / 'bad.c').write_text('int main (void) { return x; }')
    for file, code in (('good.c', 0), ('bad.c', 1)):
        here = harness.run('cc', '-c', file, cwd=scratch, text=False)
        done = hosts.run(scratch, '--shared', '/', '-n', '0', '--', 'cc', '-c', file, ':::', 'x')
        same = (done.returncode, done.stdout, done.stderr) == (here.returncode, here.stdout, here.stderr)
        yield (same and here.returncode == code, (here, done)), f'a compiler says and returns the same: {file}'


def not_shared(hosts, scratch, lan):
    folder, log = scratch / 'a b' / 'c', scratch / 'log'
    blind = Masked(lan.host(), scratch / 'a b')
    hosts.add('blind', blind)
    inputs, address = [str(number) for number in range(200)], hosts.peers[0].address

    def have_all_tried():
        return (folder / 'at-w0').exists() and (folder / 'at-w1').exists() and any(
            'a b/c' in job['bystanders']
            for status in harness.top(BUILD, address, '--key', hosts.key, host=hosts.here) for job in status['jobs'])

    with concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(hosts.run, folder, '--shared', folder.parent, '-k', '--joblog', log, '--json',
                          scratch / 'summary', '--memfree', 1, '--',  # the limit turns speculative execution off
                          ': > at-$PEER; until [ -e gate ]; do sleep 0.02; done; echo', ':::', *inputs)
        harness.wait_for(have_all_tried)
        (folder / 'gate').touch()
    done = run.result()
    yield (done.returncode == 0 and done.stdout.split() == [os.fsencode(name) for name in inputs], done), \
        'a host that has another directory there fails no command'
    yield (helpers(log) == {'w0', 'w1'}, helpers(log)), 'and runs none'
    summary = json.loads((scratch / 'summary').read_text())
    yield (str(folder) in str(summary['bystanders']), summary), '--json names it, and says why'


def nobody(scratch, lan, stack):
    folder, hosts = scratch / 'a b' / 'c', Hosts(scratch, lan, stack)
    hosts.add('alone', Masked(lan.host(), scratch / 'a b'))
    done = hosts.run(folder, '--shared', folder.parent, '--', 'echo', ':::', 'a')
    yield (done.returncode == 255 and b'1 cannot run the program (' in done.stderr and b'a b/c' in done.stderr, done), \
        'if no host has the directory, that is said'


# ---- the virtual root --------------------------------------------------------------------------------

NAMES = (b'two  words', b"it's", b'new\nline', b'\xff\xfe.log', b'a$b', b'*', b'[x]?.log', b'a\\', b'empty', b'-n')
PROGRAM = b'#!/bin/sh\nread -r word < "$1"\nprintf "%s %s\\n" "$0" "$word"; cat ../beside/table'

# Options and a command, which leaves the same files whether it runs here or elsewhere.
COMMANDS = (
    ((), ('gzip', '-9', '--', '{}')),
    ((), ('gzip', '-d', '--', './{}.gz')),
    ((), ('rm ./{}; echo new > ./{}',)),
    ((), ('printf x | dd conv=notrunc status=none of=./{}',)),
    ((), ('chmod 750 ./{}; mkdir -p made/{#}/deep; : > made/{#}/empty; ln -s empty made/{#}/link',)),
    ((), ('cat ./{} common > out/{#}; echo more >> out/{#}',)),
    ((), ('cat ./{}* "out/{#}"* | wc -c; rm made/{#}/e*y',)),
    ((), ('sh', '-c', 'cat "$0"* | wc -c; rm "out/$1"; echo \'$1\'', './{}', '{#}')),
    ((), ('sh -c "wc -c common; : > out/{#}"; : {}',)),
    ((), ('wc', '-c', 'common', './{}')),
    ((), ('mkdir -m 700 own-{#}; : > own-{#}/file; chmod 400 own-{#}/file; : {}',)),
    (('--with', '../beside/table'), ('./sim ./{} > out/of-{#}',)),
    ((), ('sh', '-c', 'cp tree/link/leaf out/leaf-$1; test -h tree/link', '', '{#}')),
    ((), ('cp', '--', '{}', '../beside/{#}')),
    ((), ('rm', '--', '{}')),
)


def fill(folder):
    """A directory that commands start in, and one beside it."""
    start = folder / 'start'
    for name in ('start/out', 'start/tree/branch', 'beside'):
        (folder / name).mkdir(parents=True)
    for number, name in enumerate(NAMES):
        path = start / os.fsdecode(name)
        path.write_bytes(b'' if name == b'empty' else name * number)
    (start / 'common').write_bytes(bytes(range(256)) * 1000)
    (start / 'sim').write_bytes(PROGRAM)
    (start / 'sim').chmod(0o755)
    (start / 'tree/branch/leaf').write_text('leaf')
    (start / 'tree/link').symlink_to('branch')
    (folder / 'beside/table').write_text('table\n')
    for path in start.iterdir():  # programs such as gzip note the time
        os.utime(path, (1e9, 1e9))
    return start


def look(folder):
    """Return mode and content of each file, by path."""
    found = {}
    for path in sorted(pathlib.Path(os.fsencode(folder).decode('utf-8', 'surrogateescape')).rglob('*')):
        status = path.lstat()
        kind = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        found[os.fsencode(path.relative_to(folder))] = (oct(status.st_mode), kind)
    return found


def differences(here, there):
    return [(name, here.get(name), there.get(name)) for name in sorted({*here, *there})
            if here.get(name) != there.get(name)]


def as_here(hosts, scratch):
    """Run the same in two copies of a directory."""
    here, there = fill(scratch / 'here'), fill(scratch / 'there')
    for options, command in COMMANDS:
        inputs = [os.fsdecode(name) for name in NAMES]
        alone = harness.run(RUN, '--cluster', 'none', '-k', '--', *command, ':::', *inputs, cwd=here, text=False)
        done = hosts.run(there, '-k', *options, '--', *command, ':::', *inputs)
        same = done.stdout == alone.stdout and done.returncode == alone.returncode
        said = [line for line in done.stderr.splitlines() if b'which changed while it ran' not in line]  # of a rerun
        yield (same and not said, (done, alone)), f'the same output as here: {" ".join(command)}'
        wrong = differences(look(scratch / 'here'), look(scratch / 'there'))
        yield (not wrong, wrong), 'and the same files'


def named(hosts, scratch):
    start = fill(scratch / 'named')
    table = scratch / 'named/beside/table'
    done = hosts.run(start, '--', 'echo {}; cat {}', ':::', table)
    yield (done.stdout == b'%s\ntable\n' % bytes(table) and not done.stderr, done), 'an absolute path stays as it is'
    (start / 'list').write_bytes(b'common\0')
    done = hosts.run(start, '--', f'wc -c --files0-from={start / "list"}; :', ':::', 'x')
    yield (done.stdout == b'256000 common\n', done), 'a file that only another file names is there'
    done = hosts.run(start, '--', 'pwd; ls tree; find . -name leaf; : {}', ':::', 'x')
    yield (done.stdout == b'%s\nbranch\nlink\n./tree/branch/leaf\n' % bytes(start) and not done.stderr, done), \
        'so is the whole start directory, at its real path'
    done = hosts.run(start, '--with', 'none.conf', '--', 'true', ':::', 'x')
    yield (done.returncode == 255 and b'none.conf' in done.stderr, done), 'a missing file of --with is named'


def served(hosts, scratch):
    """Persistent workers."""
    start = fill(scratch / 'served')
    (start / 'server').write_text('#!/bin/sh\nexec 3>> log\nwhile read -r line; do\n'
                                  'echo "$line" >&3; cat tree/link/leaf > "out/$line"; echo "$line"; done')
    (start / 'server').chmod(0o755)
    (start / 'log').write_text('old\n')
    inputs = [str(number) for number in range(100)]
    done = hosts.run(start, '--server', '-k', '--', './server', ':::', *inputs)
    yield (done.stdout.decode().split() == inputs and not done.stderr, done), '--server: programs see the files, too'
    written = {path.name: path.read_text() for path in (start / 'out').iterdir()}
    yield (written == dict.fromkeys(inputs, 'leaf'), done), 'what they write is committed'
    yield (sorted((start / 'log').read_text().split()) == sorted(['old', *inputs]), done), \
        'also through a descriptor that stays open'


def returned(hosts, scratch):
    start = fill(scratch / 'returned')
    before = set(os.listdir(start))
    command = 'rm ./{}; echo a > ./{}.a; echo b > ./{}.b; mkdir d-{#}; echo c > d-{#}/c'
    done = hosts.run(start, '--return', './{}.b', '--return', 'd-*', '--', command, ':::', '*', '[x]?.log')
    new = set(os.listdir(start)) - before
    yield (new == {'*.b', '[x]?.log.b', 'd-1', 'd-2'} and before <= set(os.listdir(start)), (new, done)), \
        '--return: only these files come back, and none is removed'
    done = hosts.run(start, '--return', '*', '--', 'echo {} > ../beside/own; echo {} > own', ':::', 'x')
    yield ((start / 'own').exists() and not (start / '../beside/own').exists(), done), 'and * names none above'
    inputs = [str(number) for number in range(40)]
    (start / 'list').write_text('old\n')
    done = hosts.run(start, '--', 'echo {} >> list; echo {} >>new; [ {} != 7 ] || echo {} >> "only 7"', ':::', *inputs)
    yield (sorted((start / 'list').read_text().split()) == sorted([*inputs, 'old']) and not done.stderr, done), \
        '>> adds to the file that is here'
    yield (sorted((start / 'new').read_text().split()) == sorted(inputs), done), 'also to one that was not there'
    yield ((start / 'only 7').read_text() == '7\n', done), 'and a name in quotes is one, too'
    done = hosts.run(start, '--', 'rm ./{}; echo a > failed; exit 1', ':::', 'common')
    yield (not (start / 'common').exists() and (start / 'failed').exists() and done.returncode == 1, done), \
        'a command that has failed leaves the same files as here'


# Programs that write to files which nobody names, and what they leave there besides: what they do, as one of a loop.
LOOPS = {
    'add': 'echo "$1" >> "$table"',
    'count': 'n=$(cat "$table"); echo $((n + 1)) > "$table"',
    'edit': 'sed -i "1s/^/$1 /" "$table"',
    'replace': '{ cat "$table"; echo "$1"; } > "new-$1"; mv "new-$1" "$table"',
    'copy': 'printf "7\\n8\\n" > "$table"',
    'first': '[ -e guard ] || { touch guard; echo first >> did; }',
    'head': '[ -s made ] || echo head > made; echo "$1" >> made',
    'own': 'mkdir -p results; echo x >> "results/$1"',
    'into': 'echo x >> "old/$1"',
    'anew': 'sleep 0.02; rm -r old; mkdir old; echo x > old/same',
    'relink': 'sed -i "1s/^/$1 /" link',
    'rewrite': '{ echo "$1"; cat twin; } > "new-$1"; cat "new-$1" > twin; rm "new-$1"',
    'close': 'chmod -R go-rwx "folder-$1"',
    'tidy': 'rm -r "folder-$1"; echo "$1" > "of-$1"; false',
}
# Loops whose commands do not depend on each other.
INDEPENDENT = 'add', 'copy', 'own', 'into', 'close', 'tidy'
N_LOOP = 6


def begin_loop(folder, table):
    folder.mkdir()
    (folder / 'table').write_text(table)
    (folder / 'old').mkdir()
    (folder / 'old/file').touch()
    (folder / 'base').write_text('7\n')
    (folder / 'link').symlink_to('base')
    (folder / 'other').write_text('7\n')
    (folder / 'twin').hardlink_to(folder / 'other')
    for name, script in LOOPS.items():
        (folder / name).write_text(f'#!/bin/sh\ntable=table\n{script}\n')
        (folder / name).chmod(0o755)
    for number in range(N_LOOP):
        (folder / f'folder-{number}/deep').mkdir(parents=True)
        (folder / f'folder-{number}/deep/file').touch()


def look_at_words(folder):
    """Return the kind and the lines of each file, in any order of writing."""
    return {name: (mode, sorted(kind.split()) if isinstance(kind, bytes) else kind)
            for name, (mode, kind) in look(folder).items()}


def as_loop(hosts, scratch):
    """Run the commands in a copy of the directory in which a loop runs them."""
    inputs = [str(number) for number in range(N_LOOP)]
    for name in LOOPS:
        ways = [('--not-here', '-j', '1'), ('-j', '1'), *([('--not-here',)] if name in INDEPENDENT else [])]
        folders = [scratch / f'loop-{name}-{number}' for number in range(len(ways) + 1)]
        for folder in folders:
            begin_loop(folder, '7\n')
        for word in inputs:
            harness.run(folders[-1] / name, word, cwd=folders[-1])
        for options, folder in zip(ways, folders):
            done = hosts.run_all(folder, *options, '--', f'./{name}', ':::', *inputs)
            wrong = differences(*map(look if '-j' in options else look_at_words, (folders[-1], folder)))
            yield (not wrong and done.returncode == N_LOOP * (name == 'tidy'), (wrong, done)), \
                f'the same files as after a loop: {name} {" ".join(options)}'


def large(hosts, scratch):
    """Files of several blocks: one for all commands, and one of each."""
    here, there = fill(scratch / 'large-here'), fill(scratch / 'large-there')
    program = pathlib.Path(sys.executable).resolve().read_bytes()[:1000] + bytes(5 << 20)
    for start in (here, there):
        (start / 'table').write_bytes(program)
        (start / 'table').chmod(0o755)
        for name in ('a', 'b', 'c'):
            (start / name).write_bytes(name.encode() * (3 << 20))
    command = 'cat table {} > out/{}; printf x >> {}; cmp -n 1000 table out/{}; ls -l table | cut -c 1-10'
    alone = harness.run(RUN, '--cluster', 'none', '-k', '--', command, ':::', 'a', 'b', 'c', cwd=here, text=False)
    done = hosts.run(there, '-k', '--', command, ':::', 'a', 'b', 'c')
    yield (done.stdout == alone.stdout and not done.stderr and not done.returncode, (done, alone)), \
        'large files are read'
    wrong = [name for name, _, _ in differences(look(scratch / 'large-here'), look(scratch / 'large-there'))]
    yield (not wrong, wrong), 'and written'
    for name in ('twin1', 'twin2'):
        (there / name).write_bytes(program)
    done = hosts.run(there, '--not-here', '--', 'test twin1 -ef twin2 || echo {}', ':::', 'two')
    yield (done.stdout == b'two\n', done), 'two of them with the same bytes stay two'
    before = (there / 'a').read_bytes()
    inputs = [f'line {number}' for number in range(6)]
    command = 'f=a; sleep 0.1; echo "$1" >> $f'
    done = hosts.run_all(there, '--', 'sh', '-c', command, '', ':::', *inputs)
    after = (there / 'a').read_bytes()
    lines = sorted(after[len(before):].decode().splitlines())
    yield (after.startswith(before) and lines == inputs and not done.stderr, (lines, done)), 'all hosts can add to one'
    command = 'printf changed | dd of=table conv=notrunc status=none; head -c 7 table'
    done = hosts.run_all(there, '--', command + '; : {}', ':::', *'abcdef')
    yield (done.stdout == b'changed' * 6 and (there / 'table').read_bytes() == b'changed' + program[7:], done), \
        'a large file can be changed in place'


def lost(hosts, scratch, lan):
    """A host is killed while it runs commands."""
    start = fill(scratch / 'lost')
    inputs = [str(number) for number in range(60)]
    hosts.add('mortal', lan.host())
    process = harness.start(RUN, '--key', hosts.key, '--join', hosts.peers[0].address, '--not-here', '--',
                            'seq {} 20000 > out/{}; sleep 0.02; seq {} >> out/{}; echo', ':::', *inputs,
                            host=hosts.here, cwd=start, stdout=subprocess.PIPE)
    for _ in range(10):
        process.stdout.readline()
    hosts.peers[-1].kill()
    rest = process.stdout.read()
    wrong = [name for name in inputs if (start / 'out' / name).read_bytes() != numbers(int(name))]
    yield (process.wait() == 0 and not wrong, (rest, wrong)), 'a host is killed: all files are here, and whole'
    yield (sorted(os.listdir(start / 'out')) == sorted(inputs), os.listdir(start / 'out')), 'and no others'


def frozen(hosts, scratch):
    """A host stands still, its commands run elsewhere, and then it goes on."""
    start, log, peer = fill(scratch / 'frozen'), scratch / 'log', hosts.peers[1]
    inputs = [str(number) for number in range(60)]
    process = harness.start(RUN, '--key', hosts.key, '--join', hosts.peers[0].address, '--not-here', '--joblog', log,
                            '--', 'echo "$PEER" > out/{}; sleep 0.1; echo', ':::', *inputs, host=hosts.here, cwd=start,
                            stdout=subprocess.PIPE)
    for number, n_lines in ((signal.SIGSTOP, 10), (signal.SIGCONT, 40)):
        for _ in range(n_lines):
            process.stdout.readline()
        peer.signal(number)
    rest = process.stdout.read()
    lines = [line.split('\t') for line in log.read_text().splitlines()[1:]]
    wrong = [line for line in lines if (start / 'out' / inputs[int(line[0]) - 1]).read_text().strip() != line[1]]
    yield (process.wait() == 0 and len(lines) == len(inputs) and not wrong, (rest, wrong)), \
        'a host is frozen for a while: only files of runs that count are here'


def numbers(first):
    return b''.join(b'%d\n' % number for number in [*range(first, 20001), *range(1, first + 1)])


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack, Lan() as lan:
        scratch = pathlib.Path(directory)
        hosts = Hosts(scratch, lan, stack)
        for name in ('w0', 'w1'):
            hosts.add(name, lan.host())
        for part in (as_here, as_loop, named, served, returned, large, compiled, replaced):
            tap.run((good, what, detail) for (good, detail), what in part(hosts, scratch))
        tap.run((good, what, detail) for (good, detail), what in shared(hosts, scratch))
        tap.run((good, what, detail) for (good, detail), what in not_shared(hosts, scratch, lan))
        tap.run((good, what, detail) for (good, detail), what in nobody(scratch, lan, stack))
        tap.run((good, what, detail) for (good, detail), what in frozen(hosts, scratch))
        tap.run((good, what, detail) for (good, detail), what in lost(hosts, scratch, lan))
    return tap.end()


sys.exit(main())
