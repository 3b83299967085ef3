"""Small commands over a tree of files. peer-run -- runs them in a cluster, and a plain loop in a copy of the tree.
Trees, outputs and exit codes are equal, or peer-run names what it could not do.

Commands of one run may not depend on each other's order. So the loop also runs backwards, and in other orders if
something is wrong. A run for which that makes a difference is left out."""

import contextlib
import fnmatch
import glob
import itertools
import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import sys
import threading

import worlds

import harness
from harness import Lan, Peerd

BUILD = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else '.').resolve()
RUN = BUILD / 'tools/peer-run'
SIZES = 0, 1, 2, 63, 64, 65, 300, 4095, 4096, 4097, 65535, 65536, 65537, (1 << 20) - 1, 1 << 20, 2 << 20, 3 << 20
LARGE = (4 << 20) + 1  # commands of a host share such a file
NAMES = ('a', 'b.txt', 'c.tar.gz', 'two  words', "it's", 'new\nline', '\udcff\udcfe.log', 'a$b', '*', '[x]?.log', 'a\\',
         '-n', '.hidden', '\u00fc', 'x' * 200, '~', '#c', 'a=b', '"', 'a;b', 'table')
FOLDERS = '', '', '', 'd/', 'd/', 'd/deep/', 'o  p/'
KINDS = ('file',) * 12 + ('folder', 'folder', 'twin', 'link', 'link', 'dangling')
MODES = 0o644, 0o644, 0o644, 0o600, 0o755, 0o444  # a new file has no more rights than the user's mask leaves
WORDS = '1', '2', 'x', 'x', '', 'two  words', 'a', '$HOME', '\\n', '-e', '\u00fc', 'new\nline'
PLACES = '{}', '{#}', '{.}', '{/}', '{-1}'
PATHS = './{}', './{}', './{}', './{}.new', 'own-{#}', 'own-{#}', 'd/own-{#}', 'd/{/}', './{.}.z'

# Parts of commands, for the paths @A and @B, and which of these paths a command has to find; * = those of a pattern.
DEEDS = (
    ('cat @A', 'A'), ('wc -c < @A', 'A'), ('head -c 9 @A | od -c', 'A'), ('cmp @A @B', 'AB'),
    ('test -e @A && echo is there', 'A'), ('stat -L -c %F @A', 'A'), ('find -H @A | LC_ALL=C sort', 'A'),
    ('grep -c 1 @A @B', 'AB'), ('echo @W > @A', ''), ('echo @W >> @A', ''), ('echo @W >> @A', ''),
    ('printf %s @W >> @A', ''), (': > @A', ''), ('cat @B > @A', 'B'), ('cat @B >> @A', 'B'),
    ('echo @W | tee -a @A', ''),
    ('echo @W | tee @A', ''), ('head -c @N /dev/zero > @A', ''), ('seq @N | head -c @N >> @A', ''), ('cp @B @A', 'AB'),
    ('cp -p @B @A', 'AB'), ('mv @B @A', 'AB'), ('mv -n @A @B', 'AB'), ('rm @A', 'A'), ('rm -rf @A', 'A'),
    ('ln -s same @A', 'A'), ('ln -sf same @A', 'A'), ('ln @B @A', 'AB'), ('mkdir @A', 'A'),
    ('mkdir -p @A/m/n && echo @W > @A/m/n/o', 'A'), ('rmdir @A', 'A'),
    ('test @A -ef . || chmod 640 @A', 'A'), ('test @A -ef . || chmod +x @A', 'A'),
    ('touch @A', ''), ('touch -d @1000000000 @A', 'A'), ('truncate -s 0 @A', 'A'), ('sed -i 1s/^/x/ @A', 'A'),
    ("sed -i '$d' @A", 'A'), ('sort -o @A @A', 'A'), ('gzip -nf @A', 'A'), ('gzip -nc @A > @B', 'A'),
    ('printf x | dd of=@A conv=notrunc status=none', 'A'), ('cd @A && echo @W > inside', 'A'),
    ("python3 -c 'import sys; open(sys.argv[1], \"a\").write(\"line\\n\")' @A", ''),
    ("python3 -c 'import os, sys; os.replace(sys.argv[1], sys.argv[2])' @A @B", 'AB'),
    ('echo @W', ''), ('echo @W >&2', ''), ('head -c @N /dev/zero', ''), ('seq @N | head -c @N >&2', ''), ('exit 3', ''),
    ('cat d/*', '*'), ('wc -c o*/[a-c]*', '*'), ('ls -d *.txt', '*'), ('rm -f d/*.txt', '*'),
    ('printf %s @W | wc -m', ''), ("sed -i 's/^./&&/' @A", 'A'), ('tally @A', 'A'),
    ('find -H @A -type f -printf "%m %f\\n" | LC_ALL=C sort', 'A'), ('test -x @A && echo runs', 'A'),
    ('kill -9 $$', ''), ('false', ''), ('sleep 0.02', ''), ('no-such-program @A', ''))
SHORT = 'echo {}', 'echo {#} {}', 'echo {} >&2', 'echo {} > own-{#}', 'echo {} >> log', 'test {#} != 65'
READERS = ('cat', 'cat >> @A', 'cat > own-{#}', 'tee @A', 'wc -c', 'sort | head -n 3', 'read -r line; cat', 'true')

# Programs that stay: what they print before, for each line, and how many lines they answer.
GREETINGS = ('', '', '', 'echo ready >&2; ', 'sleep 0.02; ', 'echo ready; ', 'printf "> "; ')
ANSWERS = ('echo "<$line>"', 'echo "<$line>"', 'printf "<"; echo "$line>"', 'echo "=$line"; echo "$line" >&2',
           'echo "=$line"; echo more', 'test "$line" = x && exit; echo "=$line"', 'seq @N | tr -d "\\n"; echo')
SINKS = 'stdout', 'stderr', '--joblog', '--json', '--results'
RETURNS = '{}', './{}.new', '{.}.*', 'own-{#}', 'own-*', 'd', 'd/*', '*', '../beside/log', '*.txt', './all'

# How hosts differ: where the home of peerd is, and its locale. Some lack the program `tally`.
HOMES = 'there', 'there', 'missing', 'unset', ''
LOCALES = {}, {'LANG': 'C.UTF-8'}, {'LC_ALL': 'C'}, {'LANG': 'C', 'LC_CTYPE': 'C.UTF-8'}
FAULTS = 'SIGKILL', 'SIGKILL', 'SIGTERM', 'SIGSTOP'
KILL_EXECUTORS = 'executors'  # a further fault, as when the kernel is short of memory


def draw_size(rng):
    return rng.choice(SIZES) if rng.random() < 0.5 else rng.randrange(200)


def draw_path(rng, files):
    """Return a path for a shell, and as it is."""
    if rng.random() < 0.5:
        return (rng.choice(PATHS),) * 2
    known = [path for path, *_ in files] + ['d', 'd/deep', '../beside/log']
    path = rng.choice(known) if rng.random() < 0.7 else rng.choice(FOLDERS) + rng.choice(('all', 'log', *NAMES))
    return shlex.quote(f'./{path}' if path[0] in '-~' else path), path


def draw_script(rng, files, *first):
    """Return what a shell runs, and what it has to find besides the input."""
    script, found = [], []
    for deed, needs in (*first, *(rng.choice(DEEDS) for _ in range(rng.choice((1, 1, 2, 2, 3))))):
        paths = {'A': draw_path(rng, files), 'B': draw_path(rng, files), '*': ('', '{*}')}
        found += [paths[letter][1] for letter in needs if paths[letter][1] != './{}']
        words = {'A': paths['A'][0], 'B': paths['B'][0], 'N': str(draw_size(rng)),
                 'W': rng.choice(('w', '{}', '{#}', '12', '"{}"', "'{}'", '"{/} {}"', '{-1}'))}
        script.append(re.sub('@([ABNW])', lambda found, words=words: words[found[1]], deed))
    script = rng.choice(('; ', ' && ', '\n', ' || ')).join(script)
    return script if '{' in script else f': {{#}}; {script}' if first else f': {{}}; {script}', found


def draw_sources(rng, files):
    paths = [path for path, *_ in files] + ['d', '../beside/log']
    marks, most = rng.choice([([':::'], (1, 2, 2, 3, 5))] * 9 + [([':::', ':::'], (1, 2)), ([':::', ':::+'], (1, 2, 3)),
                                                                 ([':::', ':::', ':::+'], (1, 2))])
    return [[mark, [rng.choice(paths if rng.random() < 0.6 else WORDS) for _ in range(rng.choice(most))]]
            for mark in marks]


def draw_lines(rng, files, step):
    """Inputs are lines of standard input, and come in pieces. Many of them get short commands."""
    n = rng.choice((1, 2, 5, 64, 65, 75, 100, 100, 150))
    words = [word for _, some in draw_sources(rng, files) for word in some if '\n' not in word]
    words = (words + [str(number) for number in range(n)])[:n]
    ends = sorted(min(rng.choice((1, 5, 9, 30, 70)), n) for _ in range(rng.choice((0, 1, 1, 2))))
    script = draw_script(rng, files)[0] if n < 9 else rng.choice(SHORT)
    return {**step, 'form': 'shell', 'script': script, 'with': [], 'sources': [['-', words]],
            'pieces': [words[start:end] for start, end in itertools.pairwise((0, *ends, n))],
            'options': [*step['options'], *rng.choice(([], ['--bar'], ['--bar'], ['--eta'])),
                        *rng.choice(([], ['--delay', '0.002'], ['--halt', 'soon,fail=999']))]}


def draw_server(rng, step):
    greeting, answer = rng.choice(GREETINGS), rng.choice(ANSWERS).replace('@N', str(draw_size(rng)))
    loop = rng.choice(('while read -r line; do {}; done', 'read -r line; {}', 'read -r line; {}; exit 3'))
    sources = [[mark, [word for word in words if '\n' not in word] or ['x', 'x']] for mark, words in step['sources']]
    return {**step, 'form': 'server', 'script': greeting + loop.replace('{}', answer), 'with': [], 'sources': sources,
            'greets': greeting in GREETINGS[-2:]}


def draw_blocks(rng, files, step):
    """Standard input is cut for a few commands."""
    size, n = draw_size(rng), rng.choice((1, 1, 2, 3, 5))
    cut = rng.choice((['--block', str(size // n + 1)], ['-N', str(min(size // n // 4 + 1, 65536))], []))
    script = draw_script(rng, files, (rng.choice(READERS), ''))[0].replace("'{}'", '{}')
    script = re.sub('{([./]?|-1)}', 'p-{#}', script)
    return {**step, 'form': 'shell', 'script': script, 'with': [], 'sources': [], 'size': size, 'cut': cut}


def draw_step(rng, files, n_peers):
    step = {'sources': draw_sources(rng, files), 'return': [], 'fault': None,
            'options': rng.choice(([], [], ['-j', '1'], ['-j', '3'], ['--not-here'], ['--once'])),
            'full': None, 'edit': re.sub('{.*?}', 'd', draw_script(rng, files)[0]) if rng.random() < 0.3 else 'true'}
    if n_peers > 1 and rng.random() < 0.1:
        step['fault'] = [rng.randrange(n_peers), rng.choice(FAULTS), rng.randrange(300)]
    kind = rng.random()
    if kind < 0.12:
        return draw_server(rng, step)
    if kind < 0.2:
        return draw_blocks(rng, files, step)
    if kind < 0.27:
        return draw_lines(rng, files, step)
    if kind < 0.29:
        return {**step, 'form': 'busy', 'needs': rng.randrange(1, 5), 'tries': rng.randrange(1, 5)}
    script, found = draw_script(rng, files)
    if rng.random() < 0.15:
        step['full'] = rng.choice(SINKS)
        script += '\necho {} >&2; seq 300'
    elif rng.random() < 0.1:
        step['disk'] = rng.choice((0, 4, 12, 12, 16, 40))  # with room for what is added, but not twice, or for neither
        script, found = draw_script(rng, files, ('seq 2000 >> @A', ''))
    elif rng.random() < 0.1:
        step['return'] = rng.sample(RETURNS, rng.choice((1, 1, 2)))
    if len(step['sources']) > 1:
        script, *step['return'] = (re.sub('{([./]?)}', r'{1\1}', text) for text in (script, *step['return']))
    is_named = all('{' not in path for path in found)  # by words or --with, if a file has the script
    return {**step, 'form': rng.choice(('shell', 'words', 'file' if is_named else 'shell')), 'script': script,
            'with': [path for path in found if '{' not in path]}


def draw(rng):
    names = rng.sample([folder + name for folder in sorted(set(FOLDERS)) for name in NAMES], rng.randrange(2, 12))
    files = [(name, rng.choice(KINDS), rng.choice(MODES), draw_size(rng)) for name in names]
    if rng.random() < 0.3:  # the same bytes in several modes
        size = rng.choice((draw_size(rng), LARGE, LARGE))
        files += [(f'd/{mode:o}', 'file', mode, size) for mode in rng.sample(sorted(set(MODES)), 2)]
    peers = [{'slots': rng.randrange(1, 3), 'home': rng.choice(HOMES), 'locale': rng.choice(LOCALES),
              'has_tally': rng.random() < 0.8, 'limits': [rng.choice((3, 4, 5, 64)), rng.choice((2, 2, 65))]}
             for _ in range(rng.randrange(1, 4))]
    steps = [step for _ in range(rng.randrange(3, 9))
             for step in [draw_step(rng, files, len(peers))] * rng.choice((1, 1, 1, 2))]
    for peer in peers:
        peer['has_locales'] = rng.random() < 0.8
    world = {'locale': rng.choice(LOCALES), 'peers': peers, 'files': files, 'steps': steps}
    world['other_user'] = rng.random() < 0.4  # has a peerd on the user's host, which refuses the commands
    for step in steps:
        if not step['fault'] and rng.random() < (0.4 if world['other_user'] else 0.05):
            step['fault'] = [rng.randrange(len(peers)), KILL_EXECUTORS, rng.randrange(300)]
    return world


# ---- the plain loop -------------------------------------------------------------------------------------

def fill(folder, files):
    (folder / 'start').mkdir(parents=True)
    (folder / 'beside').mkdir()
    (folder / 'beside/log').write_text('old\n')
    for name, kind, mode, size in files:
        path = folder / 'start' / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if kind == 'folder':
            path.mkdir()
        elif kind in ('link', 'dangling'):
            path.symlink_to('all' if kind == 'link' else 'none')
        else:
            path.write_bytes(text_of(size))
            path.chmod(mode)
        if kind == 'twin':
            path.with_name('twin').unlink(missing_ok=True)
            path.with_name('twin').hardlink_to(path)
    (folder / 'start/all').write_text('old\n')


def look(folder):
    """Return what is below the folder. The time that a program has set for a file is told, others are not. A second
    name keeps its time here if a command has set it under the first one, and then removed that."""
    found = {}
    for path in sorted(folder.rglob('*')):
        status = path.lstat()
        kind = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        found[str(path.relative_to(folder))] = (oct(status.st_mode), kind,
                                                path.name != 'twin' and path.is_file() and status.st_mtime == 1e9)
    return found


def in_any_order(found):
    return {name: (mode, sorted(kind.splitlines()) if isinstance(kind, bytes) else kind, *more)
            for name, (mode, kind, *more) in found.items()}


def with_places(script):
    """The script as a shell has it that gets the input and what depends on it as its arguments."""
    script = re.sub('{1(?=[./}])', '{', script)
    script = re.sub('"({/} )?{}"|\'{}\'', lambda found: '"$4 $1"' if found[1] else '"$1"', script)
    for number, place in enumerate(PLACES, 1):
        script = script.replace(place, f'"${number}"')
    return script


def text_of(size):
    return (b'1\n23\n\nline of text\n' * (size // 18 + 1))[:size]


def cut_blocks(text, option='--block', value=1 << 20):
    """Cut a text at line ends, as --pipe does: into so many lines, or as many as fit."""
    most = int(value)
    while text:
        if option == '-N':
            size = len(b''.join(text.splitlines(keepends=True)[:most]))
        else:
            size = text.rfind(b'\n', 0, most) + 1 or text.find(b'\n') + 1 if len(text) >= most else 0
        yield text[:size or len(text)]
        text = text[size or len(text):]


def commands_of(step):
    """Return number, inputs and standard input of each command."""
    if not step['sources']:
        blocks = cut_blocks(text_of(step['size']), *step['cut'])
        return [(number, ('',), block) for number, block in enumerate(blocks, 1)]
    groups = []
    for mark, words in step['sources']:
        groups = [*groups[:-1], [*groups[-1], words]] if mark == ':::+' else [*groups, [words]]
    rows = itertools.product(*(zip(*group, strict=False) for group in groups))
    return [(number, row, os.fsencode('\t'.join(row) + '\n') if step['form'] == 'server' else b'')
            for number, row in enumerate((sum(row, ()) for row in rows), 1)]


def places_of(number, row):
    return row[0], str(number), re.sub(r'\.[^/.]*$', '', row[0]), row[0].rsplit('/', 1)[-1], row[-1]


def loop(folder, step, environment, direction=1, first=0, n=None):
    """Return the exit code and both outputs of each command."""
    ends, commands = {}, commands_of(step)
    for number, row, text in (commands[first:] + commands[:first])[::direction][:n]:
        name = ['./script'] if step['form'] == 'file' else ['/bin/sh', '-c', with_places(step['script']), '/bin/sh']
        done = harness.run(*name, *places_of(number, row), cwd=folder, text=False, input=text, stdin=None,
                           env=environment)
        ends[number] = (done.returncode, done.stdout, done.stderr)
    return dict(sorted(ends.items()))


# ---- the cluster ----------------------------------------------------------------------------------------

SCRIPTS = {  # in a mount namespace
    'page': 'mount -t tmpfs -o size=4k none "$0" && exec "$@"',
    # a copy of the tree on a disk with so many KiB left; what has become of it is beside the tree then
    'disk': """rm -rf "$0.small"; cp -a "$0" "$0.small" && mount -t tmpfs none "$0" && cp -a "$0.small/." "$0"
        cd "$0/start" || exit 99
        mount -o "remount,size=$(($(df --output=used "$0" | tail -n 1) + $1))k" "$0"; shift
        "$@"; code=$?; rm -rf "$0.small"; cp -a "$0" "$0.small"; exit $code"""}


def apart(what, *words):
    return ['unshare', '-m', 'sh', '-c', SCRIPTS[what], *words]


class Cluster:
    """A user with a tree of files on one host, and peers on others."""

    def __init__(self, world, scratch, lan, stack):
        self.scratch, self.key, self.peers = scratch, scratch / 'key', []
        (scratch / 'tally').mkdir()
        (scratch / 'tally/tally').write_text('#!/bin/sh\nwc -l < "$1"')
        (scratch / 'tally/tally').chmod(0o755)
        self.set_memory(16 << 30)
        self.user = self.at(lan.host(), 'user', {'home': 'there', 'has_tally': True, **world})
        harness.run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.places = [self.at(lan.host(), f'home{number}', peer) for number, peer in enumerate(world['peers'])]
        self.drawn = world['peers']
        stack.callback(lambda: [peer.kill() for peer in self.peers])
        for number in range(len(self.drawn)):
            self.peers.append(self.begin(number))
        if world.get('other_user'):
            self.peers.append(self.begin_other_user(lan.hosts[0]))

    def set_memory(self, free):
        file = os.open(self.scratch / 'memory', os.O_WRONLY | os.O_CREAT)
        os.pwrite(file, b'MemTotal: %12d kB\nMemAvailable: %12d kB\n' % (4 << 20, free >> 10), 0)
        os.close(file)

    def at(self, host, name, drawn):
        """Return what starts a process on a host, with the surroundings that were drawn."""
        lacks = [folder for folder, has in ((self.scratch / 'tally', 'has_tally'), ('/usr/lib/locale', 'has_locales'))
                 if not drawn.get(has, True)]
        memory = f'mount --bind {self.scratch}/memory /proc/meminfo'  # free memory is what a file says
        user = harness.user_at(harness.Masked(host, *lacks, script=memory), self.scratch / name)
        (self.scratch / name / 'tmp').mkdir()
        environment = {name: value for name, value in user['env'].items() if not re.match('LANG|LC_', name)}
        home = {'there': {'HOME': self.scratch / name}, 'missing': {'HOME': '/none/home'}, '': {'HOME': ''}}
        del environment['HOME']
        environment.update(drawn['locale'], **home.get(drawn['home'], {}), TMPDIR=self.scratch / name / 'tmp',
                           TRIES=self.scratch / 'tries')
        folders = [os.path.dirname(sys.executable), environment['PATH']]  # of Python: its wrappers take longer
        environment['PATH'] = ':'.join([*folders, *([str(self.scratch / 'tally')] if drawn['has_tally'] else [])])
        return {'host': user['host'], 'env': environment}

    def begin(self, number):
        place, drawn = self.places[number], self.drawn[number]
        joins = [word for peer in self.peers if peer.process.poll() is None for word in ('--join', peer.address)]
        sizes = [word for name, size in zip(('input', 'result'), drawn['limits'], strict=True)
                 for word in (f'--{name}-mib', size)]
        return Peerd(BUILD, self.scratch, f'w{number}', '--key', self.key, '--listen',
                     f'tcp://{place["host"].address}:*', *joins, *sizes, slots=drawn['slots'], modules=(),
                     cwd=self.scratch, **place)

    def begin_other_user(self, host):
        """Start a peerd on the user's host. In a user namespace of its own, it cannot read the user's environment."""
        apart_host = harness.Masked(host)
        apart_host.enter += ['unshare', '--user', '--map-user=1000', '--map-group=1000']
        return Peerd(BUILD, self.scratch, 'neighbour', '--key', self.key, '--listen', f'tcp://{host.address}:*',
                     '--join', self.peers[0].address, slots=2, modules=(), cwd=self.scratch,
                     **harness.user_at(apart_host, self.scratch / 'neighbour-home'))

    def kill_executors(self, number):
        """Kill the processes of a peer that run tasks, but not the reapers that clean up after them."""
        for pid in harness.descendants_of(self.peers[number].process.pid):
            with contextlib.suppress(OSError):
                if pathlib.Path(f'/proc/{pid}/comm').read_text() == 'px_exec\n':
                    os.kill(pid, signal.SIGKILL)

    @contextlib.contextmanager
    def suffering(self, fault):
        """Have something happen to a peer after a while. It is there again in the end."""
        if not fault:
            yield
            return
        number, name, after_ms = fault
        timer = threading.Timer(after_ms / 1000, lambda: self.kill_executors(number) if name == KILL_EXECUTORS
                                else self.peers[number].signal(getattr(signal, name)))
        timer.start()
        try:
            yield
        finally:
            timer.join()
            if name == 'SIGTERM':
                self.peers[number].process.wait(timeout=harness.TIMEOUT_S)
            if name != KILL_EXECUTORS:
                self.peers[number].kill()
                self.peers[number] = self.begin(number)

    def run(self, folder, step):
        """Return the exit code and both outputs of peer-run, and how each command ended."""
        log, full = self.scratch / 'log', step['full']
        log.unlink(missing_ok=True)
        options = {'--joblog': log}
        if full in SINKS[2:]:
            options[full] = self.scratch / 'small' if full == '--results' else '/dev/full'
        places = [re.sub('{([./]?)}', r'{1\1}' if len(step['sources']) > 1 else r'{\1}', place) for place in PLACES]
        command = {'file': ['./script', *places], 'words': ['sh', '-c', with_places(step['script']), '/bin/sh', *places]
                   }.get(step['form'], [step['script']])
        joins = [word for peer in self.peers for word in ('--join', peer.address)]
        words = [RUN, '--key', self.key, *joins, '-k', *step['options'],
                 *(word for name, value in options.items() for word in (name, value)),
                 *(word for name in step['with'] if os.path.lexists(folder / name) for word in ('--with', name)),
                 *(word for name in step['return'] for word in ('--return', name)),
                 *(['--server'] if step['form'] == 'server' else []),
                 *(['--pipe', *step['cut']] if not step['sources'] else []), '--', *command,
                 *(word for mark, inputs in step['sources'] if mark != '-' for word in (mark, *inputs))]
        if full == '--results':
            (self.scratch / 'small').mkdir(exist_ok=True)
            words = apart('page', options[full], *words)
        if 'disk' in step:
            words = apart('disk', folder.parent, step['disk'], *words)
        *early, text = [os.fsencode(''.join(f'{word}\n' for word in piece)) for piece in step.get('pieces', [[]])]
        text = text if step['sources'] else text_of(step['size'])
        with open('/dev/full', 'wb') as sink, self.suffering(step['fault']):
            to = {name: sink if full == name else subprocess.PIPE for name in ('stdout', 'stderr')}
            process = harness.start(*words, cwd=folder, **{**self.user, **to, 'text': False, 'stdin': subprocess.PIPE})
            try:
                for piece in early:  # the next one comes when some commands have ended
                    with contextlib.suppress(BrokenPipeError, TimeoutError):
                        n_ended = len(self.ends())
                        process.stdin.write(piece)
                        process.stdin.flush()
                        harness.wait_for(lambda n=n_ended: len(self.ends()) > n, 1)
                output, errors = process.communicate(text, harness.TIMEOUT_S)
            except subprocess.TimeoutExpired as late:
                process.terminate()
                logs = [peer.log.read_text()[-2000:] for peer in self.peers]
                raise TimeoutError('\n'.join([str(step), str(process.communicate()[1]), *logs])) from late
        return process.returncode, output, errors, self.ends()

    def ends(self):
        """Return exit code and signal of each command, as the job log has them."""
        log = self.scratch / 'log'
        lines = log.read_text(errors='replace').splitlines()[1:] if log.exists() else []
        rows = [line.split('\t') for line in lines if re.match(r'\d+\t.*\t.*\t.*\t.*\t.*\t.*\t.*\t', line)]
        return {int(row[0]): (int(row[6]), int(row[7])) for row in rows}

    def run_busy(self, folder, step):
        """Have a command fail until it has started a few times, while its hosts have no memory for it at first. Return
        what is wrong."""
        tries, needs, most = self.scratch / 'tries', step['needs'], step['tries']
        shutil.rmtree(tries, ignore_errors=True)
        tries.mkdir()
        self.set_memory(50 << 20)
        timer = threading.Timer(2.5, self.set_memory, [16 << 30])
        timer.start()
        script = f'echo {{#}} >> "$TRIES/{{#}}"; test "$(wc -l < "$TRIES/{{#}}")" -ge {needs}'
        done = self.run(folder, {**step, 'form': 'shell', 'script': script, 'with': [], 'fault': None,
                                 'options': [*step['options'], '--memfree', '100M', '--retries', str(most)]})
        timer.join()
        if has_no_host(step, done[0], done[2]):
            return None
        n_started = {number: len((tries / str(number)).read_text().split()) for number in done[3]}
        good = all(n >= min(needs, most) and (code == 0) == (n >= needs)
                   for n, (code, _) in zip(n_started.values(), done[3].values(), strict=True))
        return None if good and len(done[3]) == len(commands_of(step)) else f'{n_started} {done}'


def own_words(errors):
    """Part what peer-run says from what commands have printed. If a file stands where a path needs a folder, it does
    not travel."""
    errors = errors.replace(b'Not a directory', b'No such file or directory')
    errors = re.sub(b'(?m)^(/bin/sh): \\d+:', b'\\1:', errors)
    errors = re.sub(b'peer-run: .*: \\d+ commands? ran here.*\n', b'', errors)
    errors = re.sub(b'peer-run: w. was (not used|excluded): it (lacks (tally|the locale)|did not respond|'
                    b'takes no in).*\n',
                    b'', errors)
    errors = re.sub(b'# \\d+ sec .*\n\\d+\n|ETA: \\d+s Left: .*\n', b'', errors)
    lines = errors.splitlines(keepends=True)
    return [line.decode(errors='replace') for line in lines if line.startswith(b'peer-run: ')], \
        b''.join(line for line in lines if not line.startswith(b'peer-run: '))


def has_no_host(step, code, errors):
    return '--not-here' in step['options'] and code == 255 and \
        re.search(b'(?s)(?=.*peer-run: .*no host in reach).*lacks? (tally|the locale)', errors or b'')


def ended(code):
    return (0, -code) if code < 0 else (code, 0)


def judge_full(step, ends, code, errors):
    """Return what is wrong if an output could not be written; None if it could."""
    outputs = [bool(b''.join(end[which] for end in ends.values())) for which in (1, 2)]
    written = {'stdout': outputs[0], 'stderr': outputs[1], '--results': any(outputs) or len(ends) > 1}
    if written.get(step['full'], True) and (code != 255 or (errors is not None and b'No space' not in errors)):
        return f'{step["full"]} is full: {code} {errors}'
    return None


def judge_answers(step, ends, code, output, logged):
    """Return what is wrong with the answers of a program that stays."""
    left = output
    sure = all(end[1].count(b'\n') < 2 for end in ends.values())
    for number, (_, answer, _) in ends.items():
        n_lines = answer.count(b'\n')
        good = logged.get(number) == (0, 0)
        first = answer.split(b'\n')[0] + b'\n'
        if good and (step['greets'] or not n_lines or not left.startswith(first)):
            return f'task {number} has another answer: {output[:1000]}'
        if not good and n_lines == 1 and sure and not step['greets']:
            return f'task {number} has failed: {logged}'
        left = left[len(first):] if good else left
    n_failed = sum(logged.get(number) != (0, 0) for number in ends)
    return f'{code} {logged} {left[:1000]}' if left or code != n_failed else None


def judge_disk(before, tree, after):
    """Return what is wrong after a run that had not enough room. Each file is as before, or as after the loop, or some
    commands have added to it."""
    for name in {*before, *after}:
        states = [state.get(name) for state in (before, after, tree)]
        old, now, wanted = (state[1] if state and isinstance(state[1], bytes) else b'' for state in states)
        has_more = now.startswith(old) and {*now.splitlines()} <= {*wanted.splitlines()}
        if states[1] not in (states[0], states[2]) and not has_more:
            return f'on a full disk, {name} became {str(states[1])[:300]}: {str(states[0])[:300]}'
    return None


def only_returned(step, before, tree, commands=None):
    """Return what becomes of a tree if only files that fit --return come back, and none is removed."""
    patterns = []
    for (number, row, _), name in itertools.product(commands or commands_of(step), step['return']):
        name = re.sub('{1(?=[./}])', '{', name)
        for place, value in zip(PLACES, places_of(number, row), strict=True):
            name = name.replace(place, glob.escape(value))
        patterns += [os.path.normpath(f'start/{name}').split('/')] if name else []
    found = dict(before)
    for path, state in tree.items():
        names = path.split('/')
        if any(len(names) >= len(pattern) and all(map(fnmatch.fnmatchcase, names, pattern)) for pattern in patterns):
            above = ['/'.join(names[:n]) for n in range(1, len(names))]
            found.update({path: state, **{folder: tree[folder] for folder in above if folder not in before}})
    return found


def judge(step, ends, found, trees, view):
    """Return what is wrong with a run; '' if it has named what it could not do."""
    code, output, errors, logged = found
    said, printed = own_words(errors or b'')
    if has_no_host(step, code, errors):
        return ''
    if step['full']:
        return judge_full(step, ends, code, errors)
    if step['form'] == 'server':
        return '' if b'the answer is too large' in errors else judge_answers(step, ends, code, output, logged)
    if any('commands find' in line for line in said) or (code and b'what came back is in' in errors):
        return ''
    if {'--once', '--not-here'} & {*step['options']} and b'tally: not found' in errors:  # a script hides what it needs
        return ''
    if '--once' in step['options'] and any('lost with peer' in line for line in said):
        return ''
    ran_here = b'ran here' in errors
    if 'disk' in step and b'No space' in errors:
        return None if ran_here else judge_disk(*trees)
    before, here, there = trees
    if step['return'] and b'Is a directory' in errors:  # nothing that comes back shows that a folder is there
        return ''
    if step['return']:
        here = there if ran_here and not judge_disk(*trees) else only_returned(step, before, here)
    here, there = view(here), view(there)
    wanted = b''.join(end[1] for end in ends.values()), own_words(b''.join(end[2] for end in ends.values()))[1]
    codes = {number: ended(end[0]) for number, end in ends.items()}
    wrong = [f'{name}: {str(here.get(name))[:300]} became {str(there.get(name))[:300]}'
             for name in sorted({*here, *there}) if here.get(name) != there.get(name)]
    for what, right, value in (('said', [], said), ('outputs', wanted, (output, printed)), ('codes', codes, logged),
                               ('code', sum(end != (0, 0) for end in codes.values()), code)):
        if right != value:
            wrong.append(f'{what}: {str(right)[:1000]} became {str(value)[:1000]}')
    return '\n'.join(wrong) or None


def copy(folder, name):
    """Copy a tree, with times and links."""
    to = folder.parent / name
    shutil.rmtree(to, ignore_errors=True)
    harness.run('cp', '-a', folder, to)
    return to


def names_link(step, folder):
    """Return whether a command gets a file in place of a symbolic link. `ln` and --return tell them apart."""
    names = [*step['with'], *(word for _, words in step['sources'] for word in words)]
    return any(os.path.islink(folder / name) for name in names)


def play_step(cluster, here, there, step):
    """Return what is wrong. Both trees are the same before and after."""
    if step['form'] == 'busy':
        return cluster.run_busy(there / 'start', step)
    if step['form'] == 'file':
        for tree in (here, there):
            (tree / 'start/script').write_bytes(os.fsencode('#!/bin/sh\n' + with_places(step['script'])))
            (tree / 'start/script').chmod(0o755)
    environment = cluster.user['env']
    for tree in (here, there):  # what the user does before
        harness.run('/bin/sh', '-c', step['edit'], cwd=tree / 'start', text=False, env=environment)
    before, ends = copy(here, 'before'), loop(here / 'start', step, environment)
    tree, view = look(here), lambda found: found

    def depends(**order):
        """Return whether another order makes a difference. If it does so only for the order of lines, view them so."""
        nonlocal view
        other = copy(before, 'other')
        if step['form'] == 'server':
            return False
        is_same = loop(other / 'start', step, environment, **order) == ends
        view = view if look(other) == tree else in_any_order
        return not is_same or view(look(other)) != view(tree)

    def returns_less(first):
        """Return whether a command changes a file that only another one gives back."""
        other = copy(before, 'other')
        loop(other / 'start', step, environment, first=first, n=1)
        trees = look(before), look(other)
        return only_returned(step, *trees, [commands_of(step)[first]]) != only_returned(step, *trees)

    if depends(direction=-1):
        copy(before, here.name)
        return None
    found = cluster.run(there / 'start', step)
    after = look(there.with_name('there.small') if 'disk' in step else there)
    wrong = judge(step, ends, found, (look(before), tree, after), view)
    if look(there) != tree:
        copy(here, there.name)
    if wrong and step['return'] and any(map(returns_less, range(len(ends)))):
        return None
    if wrong and (step['return'] or re.search(r'\bln (?!-s)', step['script'])) and names_link(step, before / 'start'):
        return None
    others = range(1, len(ends), max(1, len(ends) // 8))
    if wrong and any(depends(first=first) for first in others):
        return None
    return wrong and judge(step, ends, found, (look(before), tree, after), view)


def play(world, scratch):
    with Lan() as lan, contextlib.ExitStack() as stack:
        cluster = Cluster(world, scratch, lan, stack)
        here, there = scratch / 'here', scratch / 'there'
        for tree in (here, there):
            fill(tree, world['files'])
        for step in world['steps']:
            if wrong := play_step(cluster, here, there, step):
                return f'{step}\n{wrong}'
        codes = [peer.end() for peer in cluster.peers]
    with contextlib.suppress(TimeoutError):
        harness.wait_for(lambda: not harness.marked(), 10)
    return f'peers ended {codes}' if any(codes) else None


if __name__ == '__main__':
    harness.enter_own_network()
    sys.exit(worlds.main(draw, play))
