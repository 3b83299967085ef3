"""Draw the worlds of commands.py: a tree of files, hosts, and steps. A step is one run of peer-run.

The `order` of a step says why its outcome has to be that of a serial loop:

    serial         -j 1: the order of the inputs
    transactions   --not-here: the order of the commits. Listings are not validated then, so none is drawn
    independent    commands also run in place, at the same time. So each has a directory of its own, and shares only
                   what is safe under xargs -P: appends, mkdir -p, and files under a lock"""

import itertools
import random
import re
import shlex

SIZES = 0, 1, 2, 63, 64, 65, 300, 4095, 4096, 4097, 65535, 65536, 65537, (1 << 20) - 1, 1 << 20, 2 << 20, 3 << 20
LARGE, LARGE_LOG = (4 << 20) + 1, 17 << 20  # several blocks; more than fits into a result
NAMES = ('a', 'b.txt', 'c.tar.gz', 'two  words', "it's", 'new\nline', '\udcff\udcfe.log', 'a$b', '*', '[x]?.log', 'a\\',
         '-n', '.hidden', '\u00fc', 'x' * 200, '~', '#c', 'a=b', '"', 'a;b', 'table')
FOLDERS = '', '', '', 'd/', 'd/', 'd/deep/', 'o  p/'
KINDS = ('file',) * 10 + ('folder', 'folder', 'twin', 'twin', 'link', 'link', 'dangling')
MODES = 0o644, 0o644, 0o644, 0o600, 0o755, 0o444, 0o666
WORDS = '1', '2', 'x', 'x', '', 'two  words', 'a', '$HOME', '\\n', '-e', '\u00fc', 'new\nline'
PATHS = './{}', './{}', './{}', './{}.new', 'own-{#}', 'd/own-{#}', 'd/{/}', './{.}.z'
OUTSIDE = '../beside/log'  # exported only if a word names it

# Parts of commands. @A and @B are paths, @W is a word, @N a size, and @M a mode.
DEEDS = (
    'cat @A', 'wc -c < @A', 'head -c 9 @A | od -c', 'cmp @A @B', 'test -e @A && echo is there', 'stat -L -c %F%a @A',
    'grep -c 1 @A @B', 'echo @W > @A', 'echo @W > @A', 'echo @W >> @A', 'echo @W >> @A', 'printf %s @W >> @A',
    'true > @A', 'true >> @A', 'cat @B > @A', 'cat @B >> @A', 'echo @W | tee -a @A', 'echo @W | tee @A',
    'test -s @A || echo header > @A', 'head -c @N /dev/zero > @A', 'seq @N | head -c @N >> @A', 'cp @B @A',
    'cp -p @B @A', 'mv @B @A', 'mv -T @B @A', 'mv -n @A @B', 'rm -f @A', 'rm -d @A', 'ln -s all @A', 'ln -sfn deep @A',
    'ln -sfn "$PWD/all" @A', 'readlink @A', 'ln @B @A', 'ln -f @B @A', 'mkdir @A', 'rmdir @A',
    'mkdir -p @A/m/n && echo @W > @A/m/n/o', 'mv -T d moved; mv -T moved/deep d', 'mv -T moved d',
    'test -d @A || chmod @M @A', 'test @A -ef . || chmod 750 @A', 'umask 027; echo @W > @A', 'touch @A',
    'touch -d @1000000000 @A', 'touch -h -d @1000000001.5 @A', 'truncate -s @N @A', 'sed -i 1s/^/x/ @A',
    'mkdir -p dated-{#}/x && touch -d @1000000000 dated-{#}', "sed -i '$d' @A", 'sort -o @A @A', 'gzip -nf @A',
    'gzip -nc < @A > @B', 'printf x | dd of=@A conv=notrunc status=none', 'printf x | dd of=@A seek=9k status=none',
    '(cd @A && echo @W > inside)', 'install -D -m @M @B own-{#}/x', 'test -x @A && echo runs', 'tally @A',
    'exec 3< @A; rm -f @A; cksum <&3', 'exec 3>> @A; mv @A @B; echo @W >&3',
    'cp /bin/echo run-{#} && ./run-{#} @W && rm r[tu]?-{#}',
    't=$(mktemp -p /tmp); cat @A > $t; cksum < $t; rm $t', 't=$(mktemp); echo @W > $t; mv -T $t @A 2>&- || rm $t',
    't=$(mktemp -d); mv @A $t/x && mv $t/x @B 2>&-; rm -rf $t 2>&-', 'echo @W > "$TMPDIR/left-{#}"',
    'flock -s @A cat @B', 'flock @A cat @B', 'flock new-{#} echo @W; rm -f new-{#}',
    '(echo @W > one-{#} & echo @W > other-{#} & wait; cat o*e*-{#} | sort)',
    '(mkfifo pipe-{#}; echo @W > pipe-{#} & cat pipe-{#}; wait; rm pipe-{#})',
    'echo @W', 'echo @W >&2', 'head -c @N /dev/zero', 'seq @N | head -c @N >&2', 'printf %s @W | wc -m', 'exit 3',
    'kill -9 $$', 'false', 'sleep 0.02', 'no-such-program @A',
    # Only this directory loses permissions. If a call is also of the wrong type, FUSE reports that error first.
    'mkdir -p strict; chmod @M strict', 'echo @W >> strict/x; cat strict/x', 'rm -f strict/x; mkdir strict/y')
LISTS = ('find -H @A 2>&1 | LC_ALL=C sort', 'find -H @A -type f -printf "%m %s %n %f\\n" 2>&1 | LC_ALL=C sort',
         'cat d/* | cksum', 'wc -c o*/[a-c]*', 'ls -d *.txt', 'rm -f d/*.txt', 'rm -rf @A 2>&-', 'ls -A d',
         'cp -a d copy-{#} 2>&-', 'mkdir -p tar-{#} && tar c --sort=name d | tar xC tar-{#}')
SHARES = ('echo {#} >> ../shared/log', 'echo {#} >> "$HOME/start/shared/log"', 'cksum ../shared/fixed',
          '(umask 022; mkdir -p ../shared/out/deep && echo @W > ../shared/out/deep/{#})',
          "flock ../shared/lock sh -c 'n=$(cat ../shared/a); echo x$n > ../shared/a; echo x$n > ../shared/b'",
          'flock -s ../shared/lock cmp ../shared/a ../shared/b')
LINGERS = '( (sleep 0.05; echo late > late-{#}) & )'  # in place, it would race with the next command
WRITES = 'echo @W > @A', 'echo @W >> @A', 'cat @B > @A', 'mkdir -p d/new && echo @W > d/new/b.txt', 'cat @A'
SHORT = 'echo {}', 'echo {#} {}', 'echo {} >&2', 'echo {} > own-{#}', 'echo {} >> log', 'test {#} != 65'
READERS = 'cat', 'cat >> @A', 'cat > own-{#}', 'tee @A', 'wc -c', 'sort | head -n 3', 'read -r line; cat', 'true'

# Calls of act.py. @H is one of two descriptors, and @P one of two paths.
FLAGS = ('O_RDONLY', 'O_RDONLY|O_NOFOLLOW', 'O_RDWR', 'O_RDWR', 'O_RDWR|O_CREAT', 'O_RDWR|O_CREAT|O_TRUNC',
         'O_RDWR|O_CREAT|O_APPEND', 'O_WRONLY', 'O_WRONLY|O_TRUNC', 'O_WRONLY|O_APPEND', 'O_WRONLY|O_CREAT|O_TRUNC',
         'O_WRONLY|O_CREAT|O_APPEND', 'O_WRONLY|O_CREAT|O_EXCL')
CALLS = ('use(@H,@P,@F)', 'use(@H,@P,@F)', 'use(@H,@P,@F,0o@M)', 'close(@H)', 'write(H[@H],text(@N,@D))',
         'write(H[@H],text(9,@D))', 'pwrite(H[@H],text(@N,@D),@N)', 'read(H[@H],@N,@N)', 'read(H[@H],99,0)',
         'ftruncate(H[@H],@N)', 'set_mode(H[@H],0o@M)', 'fsync(H[@H])', 'show_open(H[@H])', 'mapped(H[@H])',
         'mapped(H[@H],@D)', 'posix_fallocate(H[@H],0,@N+1)', 'utime(H[@H],(9,@D))', 'flock(H[@H],LOCK_SH|LOCK_NB)',
         'lockf(H[@H],LOCK_SH)', 'rename(A,B)', 'rename(B,A)', 'link(A,B)', 'symlink("all",@P)', 'unlink(@P)',
         'mkdir(@P)', 'rmdir(@P)', 'set_mode(@P,0o@M)', 'utime(@P,(9,@D))', 'utime(@P)', 'truncate(@P,@N)',
         'show(lstat(@P))', 'show(stat(@P))', 'access(@P,W_OK)', 'readlink(@P)')
LOCKS = 'flock(H[@H],LOCK_EX|LOCK_NB)', 'lockf(H[@H],LOCK_EX,9,@N)'
APPENDS = 'write(keep("shared/log",O_WRONLY|O_APPEND),b"{#}\\n")', 'read(keep("shared/fixed",O_RDONLY),@N,@N)'
KEEPS = (*APPENDS, 'read(keep("shared/log",O_RDONLY),999,0)', 'count(keep("shared/count",O_RDWR))',
         'read(keep("shared/count",O_RDONLY),9,0)', 'use(0,"shared/count",O_RDWR);count(H[0]);close(0)',
         'show(stat("shared/log"))', 'truncate("shared/log",@D)', 'pwrite(keep("shared/a",O_WRONLY),text(3,@D),@D)',
         'count_mapped("shared/fixed",@D)')

# Persistent workers that break the protocol: what they print before, for each line, and how many lines they answer.
GREETINGS = '', '', '', 'echo ready >&2; ', 'sleep 0.02; ', 'echo ready; ', 'printf "> "; '
ANSWERS = ('echo "<$line>"', 'echo "<$line>"', 'printf "<"; echo "$line>"', 'echo "=$line"; echo "$line" >&2',
           'echo "=$line"; echo more', 'test "$line" = x && exit; echo "=$line"', 'seq @N | tr -d "\\n"; echo')
SINKS = 'stdout', 'stderr', '--joblog', '--json', '--results'
RETURNS = 'w{#}/all', 'w{#}/d', 'w*/d/*', 'w{#}/*.txt', './w{#}/new', 'w{#}/*/*/b.*'
LIVE = *RETURNS, 'w{#}', 'w{#}/[a-n]*', 'w{#}/moved', 'w{#}/own-*'

HOMES = 'there', 'there', 'missing', 'unset', ''  # of a peerd
LOCALES = {}, {'LANG': 'C.UTF-8'}, {'LC_ALL': 'C'}, {'LANG': 'C', 'LC_CTYPE': 'C.UTF-8'}
FAULTS = 'SIGKILL', 'SIGKILL', 'SIGKILL', 'SIGTERM', 'SIGSTOP', 'executors', 'executors'
MOMENTS = 'start', 'log', 'log', 'commit'  # from which the delay of a fault counts, see Cluster.wait_for_moment ()


def draw_size(rng):
    return rng.choice(SIZES) if rng.random() < 0.35 else rng.randrange(200)


def expand(rng, template, **more):
    """Replace each @LETTER."""
    draws = {'N': lambda: draw_size(rng), 'M': lambda: f'{rng.choice((*MODES, 0o555, 0o700, 0)):o}',
             'H': lambda: rng.choice((0, 0, 0, 1)), 'P': lambda: rng.choice('AAB'), 'F': lambda: rng.choice(FLAGS),
             'D': lambda: rng.randrange(1, 30), **more}
    return re.sub('@([A-Z])', lambda found: str(draws[found[1]]()), template)


class Drawer:
    """Draws the commands of one step. They use few paths, so that they meet."""

    def __init__(self, rng, files, order, options):
        self.rng, self.order, self.options = rng, order, options
        known = [path for path, *_ in files] + ['all', 'new', 'd', 'd/deep']
        self.paths = [rng.choice(known) if rng.random() < 0.8 else rng.choice(FOLDERS) + rng.choice(NAMES)
                      for _ in range(rng.choice((2, 3, 5, 9)))]
        self.paths += [OUTSIDE] * (order != 'independent' and rng.random() < 0.1)
        self.own = 'w{#}/' if order == 'independent' else ''
        self.deeds = [*DEEDS, *LISTS * (order != 'transactions'), *SHARES * 3 * (order == 'independent'),
                      *[LINGERS] * ('--not-here' in options), *['act'] * 30]
        self.shares_directories = order == 'transactions' and '--once' in options  # several can succeed with mkdir
        self.deeds = [deed for deed in self.deeds if not (self.shares_directories and re.search('mkdir [@s]', deed))]

    def word(self, has_inputs):
        if has_inputs and self.rng.random() < 0.4:
            return self.rng.choice(PATHS)
        return self.rng.choice(('./', './', f'"$HOME"/start/{self.own}')) + shlex.quote(self.rng.choice(self.paths))

    def calls(self, *more):
        known = [*CALLS, *LOCKS * (self.rng.random() < 0.2), *['sorted(listdir(@P))'] * (self.order != 'transactions'),
                 *more]
        if self.order == 'transactions':  # a lock may be busy, as under xargs -P. Shared ones cannot deadlock
            known = [re.sub(r'LOCK_..\|LOCK_NB', 'LOCK_SH', call) for call in known]
        if self.shares_directories:
            known.remove('mkdir(@P)')
        return expand(self.rng, ';'.join(['use(0,A,@F)', *self.rng.choices(known, k=self.rng.randrange(1, 9))]))

    def script(self, has_inputs, *first, deeds=None):
        rng, parts = self.rng, []
        words = ('w', '{#}', '12', *(('{}', '"{}"', "'{}'", '"{/} {}"', '{-1}') if has_inputs else ()))
        for deed in (*first, *rng.choices(deeds or self.deeds, k=rng.choice((1, 2, 2, 3, 5)))):
            a, b = self.word(has_inputs), self.word(has_inputs)
            deed = f"act '{self.calls()}' @A @B" if deed == 'act' else deed
            deed = f'({deed})' if deed.startswith('t=') else deed  # so that || cannot skip the assignment alone
            parts.append(expand(rng, deed, A=lambda a=a: a, B=lambda b=b: b, W=lambda: rng.choice(words)))
        return rng.choice(('; ', '; ', '\n', '\n', ' && ', ' || ')).join(parts)

    def request(self):
        """Return the words of a request to the persistent worker."""
        kept = APPENDS * 6 if self.own else KEEPS * 4
        calls = self.calls(*kept) if self.rng.random() < 0.6 else expand(self.rng, self.rng.choice(kept))
        return [calls, *(self.rng.choice(('./', '~/start/')) + self.own + self.rng.choice(self.paths) for _ in 'AB')]

    def sources(self):
        rng = self.rng
        marks, most = rng.choice([([':::'], (1, 2, 3, 5, 8))] * 9 + [
            ([':::', ':::'], (1, 2)), ([':::', ':::+'], (1, 2, 3)), ([':::', ':::', ':::+'], (1, 2))])
        return [[mark, [rng.choice(self.paths if rng.random() < 0.6 else WORDS) for _ in range(rng.choice(most))]]
                for mark in marks]


def draw_lines(rng, by):
    """Inputs are lines of standard input, and come in pieces. Many of them get short commands."""
    n = rng.choice((1, 2, 5, 5, 64, 65, 75, 100))
    words = [word for _, some in by.sources() for word in some if '\n' not in word]
    words = (words + [str(number) for number in range(n)])[:n]
    ends = sorted(min(rng.choice((1, 5, 9, 30, 70)), n) for _ in range(rng.choice((0, 1, 1, 2))))
    by.options += [*rng.choice(([], ['--bar'], ['--eta'])), *rng.choice(([], [], ['--delay', '0.002']))]
    return {'form': 'shell', 'script': by.script(True) if n < 9 else rng.choice(SHORT), 'sources': [['-', words]],
            'pieces': [words[start:end] for start, end in itertools.pairwise((0, *ends, n))]}


def draw_blocks(rng, by):
    """Standard input is cut for a few commands."""
    size, n = draw_size(rng), rng.choice((1, 1, 2, 3, 5))
    cut = rng.choice((['--block', str(size // n + 1)], ['-N', str(min(size // n // 4 + 1, 65536))], []))
    return {'form': 'shell', 'script': ': {#}; ' + by.script(False, rng.choice(READERS)), 'size': size, 'cut': cut}


def draw_template(rng, by):
    sources, script = by.sources(), ': {}; ' + by.script(True)
    return {'form': rng.choice(('shell', 'shell', 'words')), 'sources': sources,
            'script': re.sub('{([./]?)}', r'{1\1}', script) if len(sources) > 1 else script}


def draw_scripts(rng, by, *first):
    """Each command is another script. No word names its files, unless the scripts are the inputs."""
    return {'form': rng.choice(('file', 'file', 'file', 'inputs')),
            'scripts': [by.script(False, *first) for _ in range(rng.choice((2, 4, 8, 12, 16)))]}


def draw_answers(rng, by):
    greeting, answer = rng.choice(GREETINGS), expand(rng, rng.choice(ANSWERS))
    loop = rng.choice(('while read -r line; do {}; done', 'read -r line; {}', 'read -r line; {}; exit 3'))
    return {'check': 'answers', 'form': 'shell', 'script': greeting + loop.replace('{}', answer),
            'sources': [[mark, [word for word in words if '\n' not in word] or ['x', 'x']]
                        for mark, words in by.sources()], 'greets': greeting in GREETINGS[-2:]}


def draw_special(rng, by):
    """Draw a step that is about one option, or a full disk."""
    by.options[:] = rng.choice(([], ['-j', '1'], ['--not-here']))
    kind, by.order, by.own = rng.randrange(6), 'independent', 'w{#}/'
    by.paths = ['all', 'new', 'b.txt', 'd/a', 'd/b.txt']
    if kind == 0:
        return {'check': 'full', 'full': rng.choice(SINKS), 'form': 'file', 'scripts': ['seq 300 >&2; seq 300'] * 3}
    if kind == 1:  # at first, no host has the memory
        by.options += ['--memfree', '100M', '--retries', str(rng.randrange(1, 5))]
        return {'is_busy': True, 'form': 'file',
                'scripts': [f'echo >> tries; test $(wc -l < tries) -ge {rng.randrange(1, 5)}' for _ in range(4)]}
    if kind > 3:
        return draw_answers(rng, by)
    by.options[:] = ['--not-here']
    if kind == 2:
        return {'check': 'disk', 'disk_kib': rng.choice((4, 12, 16, 40)), 'form': 'file',
                'scripts': ['seq 2000 >> ../shared/log'] * 3}
    return {'return': rng.sample(RETURNS, rng.choice((1, 1, 2))), 'form': 'file',
            'scripts': [by.script(False, deeds=WRITES) for _ in range(4)]}


def draw_options(rng, order, is_worker):
    options = {'serial': ['-j', '1', *rng.choice(([], ['--not-here']))], 'transactions': ['--not-here'],
               'independent': rng.choice(([], ['-j', '2'], ['-j', '3']))}[order]
    halts = ('soon,fail=1', 'soon,fail=2', 'soon,success=3', *(('now,fail=1',) if order == 'serial' else ()))
    more = ['--once'], ['--retries', str(rng.randrange(2, 4))], ['--halt', rng.choice(halts)]
    aside = random.Random(repr(rng.getstate()))  # leaves the other draws of each seed as they are
    options += ['--branch-number', str(aside.randrange(1, 4))] * (aside.random() < 0.3)
    return options + (rng.choice(more[:1 if is_worker else 3]) if rng.random() < 0.35 else [])


def draw_step(rng, files, n_peers):
    kind = rng.random()
    is_worker = kind < 0.2  # whose requests have no order, even with -j 1
    order = rng.choice(('transactions', 'transactions', 'independent', *('serial',) * 3 * (not is_worker)))
    by = Drawer(rng, files, order, draw_options(rng, order, is_worker))
    fault = n_peers > 1 and rng.random() < 0.15 and {
        'peer': rng.randrange(n_peers), 'how': rng.choice(FAULTS), 'moment': rng.choice(MOMENTS),
        'delay_ms': rng.choice((0, 0, 0, 2, 10, 50))}
    if is_worker:
        step = {'form': 'worker', 'requests': [by.request() for _ in range(rng.choice((4, 12, 24, 40)))]}
    elif fault and rng.random() < 0.6:
        step = draw_scripts(rng, by, 'head -c @N /dev/zero | tr "\\0" x > large-{#}; cksum large-{#}')
        step['scripts'][:2] = [f'head -c {size} /dev/zero > large-{{#}}; ' + by.script(False)
                               for size in (rng.choice((LARGE, LARGE_LOG)), LARGE)]
    else:
        step = rng.choices((draw_scripts, draw_template, draw_special, draw_blocks, draw_lines),
                           (50, 14, 10, 4, 3))[0](rng, by)
    has_ledger = by.order == 'transactions' or '--retries' in by.options or fault or rng.random() < 0.3
    return {'order': by.order, 'options': by.options, 'fault': fault, **step,
            'has_ledger': bool(has_ledger) and not {'check', 'return'} & {*step}}


def draw_live(rng, files):
    """Commands pause, so that some of their files are published on the way."""
    by = Drawer(rng, files, 'independent', [])
    deeds = [deed for deed in by.deeds if not re.search('mkfifo|TMPDIR|tar |shared|flock', deed)]
    patterns = rng.sample(LIVE, rng.choice((1, 2, 3)))
    return {'order': by.order, 'fault': None, 'has_ledger': False, 'form': 'file',
            'options': ['--not-here', *(f'--live={pattern}' for pattern in patterns)],
            'scripts': ['\nsleep 0.25\n'.join(by.script(False, deeds=deeds) for _ in range(4)) for _ in range(4)]}


def is_live(step):
    return any(option.startswith('--live') for option in step['options'])


def draw(rng):
    names = rng.sample([folder + name for folder in sorted(set(FOLDERS)) for name in NAMES], rng.randrange(3, 12))
    files = [(name, rng.choice(KINDS), rng.choice(MODES), draw_size(rng)) for name in names]
    if rng.random() < 0.2:  # the same bytes in several modes
        size = rng.choice((draw_size(rng), LARGE))
        files += [(f'd/{mode:o}', 'file', mode, size) for mode in rng.sample(sorted(set(MODES)), 2)]
    peers = [{'slots': rng.randrange(1, 4), 'home': rng.choice(HOMES), 'locale': rng.choice(LOCALES),
              'has_locales': number < 2 or rng.random() < 0.5, 'uid': rng.choice((0, 0, 2000)),
              'limits': [rng.choice((4, 5, 64)), rng.choice((2, 65, 65))]}
             for number in range(rng.choice((1, 2, 2, 3)))]
    world = {'locale': rng.choice(LOCALES), 'uid': rng.choice((0, 1000)), 'peers': peers, 'files': files,
             'has_neighbour': rng.random() < 0.2,  # a peerd of another user on the user's host
             'steps': [step for _ in range(rng.randrange(4, 9))
                       for step in [draw_step(rng, files, len(peers))] * rng.choice((1, 1, 1, 1, 2))] +
             [draw_live(rng, files) for _ in range(rng.random() < 0.3)]}
    if is_live(world['steps'][-1]):
        for peer in peers:
            peer['has_locales'] = True  # a command that restarts to borrow one would keep its published files
    return world
