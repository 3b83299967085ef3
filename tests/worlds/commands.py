"""Generated commands over a tree of files. peer-run -- runs them in a cluster whose hosts cannot see the tree. Then a
serial loop runs them in a twin of the tree, at the same path. Outputs, exit codes and trees must be equal.

Where the order of the commands is open, each first appends its number to a ledger, and the loop follows that. With
--once or --not-here, peer-run may fail a command that needs this host, or whose host is lost. It must then say so, for
a reason that the command gives, and only the live files of the command may be in the tree.

parts/drawing.py draws the worlds, and parts/cluster.py has their hosts."""

import collections
import contextlib
import fnmatch
import itertools
import os
import pathlib
import re
import shutil
import sys
import threading
import zlib

import worlds

import harness
from parts.cluster import Cluster
from parts.drawing import SINKS, draw, is_live
from parts.pinned import PINNED

BUILD = pathlib.Path(sys.argv[1] if len(sys.argv) > 1 else '.').resolve()
PYTHON = '/usr/bin/python3' if os.path.exists('/usr/bin/python3') else sys.executable
SEEDS = range(1, 21)
PLACES = '{}', '{#}', '{.}', '{/}', '{-1}'
OLD_NS, CHOSEN_MAX_NS = 10**18 + 7, 11 * 10**17  # later times are those of the clock
REMOTE_SHARE_MIN = 0.25  # about 0.7 is usual; it depends on the load
COUNTS: collections.Counter = collections.Counter()

# Why peer-run may keep a command from other hosts, and what the step must have for that.
REASONS = {'it locks ': 'flock|lockf', r'it (uses|changes) \S*(beside|home/tmp|~/tmp)': 'beside|TMPDIR',
           'which is a socket, FIFO': 'mkfifo',
           'that only works locally': r'chmod (0|[46]..) |(unlink|rename)\(.*H\[',
           'which changed while it ran': '', 'changes the owner': 'tar x',
           'lost with peer': "'how'", 'ended without a result.*signal 9': "'how': 'executors'"}
ONLY_ONCE = 'while it ran|lost with|without a result'  # without --once, such a command runs again

Command = collections.namedtuple('Command', 'words input')  # for the loop
Outcome = collections.namedtuple('Outcome', 'code signal output errors')
Entry = collections.namedtuple('Entry', 'mode content time first_link')


# ---- trees ----------------------------------------------------------------------------------------------

def text_of(size):
    return (b'1\n23\n\nline of text\n' * (size // 18 + 1))[:size]


def fill(folder, files):
    (folder / 'd').mkdir(parents=True)
    for name, kind, mode, size in [*files, ('all', 'file', 0o644, 9)]:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if kind == 'folder':
            path.mkdir()
        elif kind in ('link', 'dangling'):
            path.symlink_to('all' if kind == 'link' else 'none')
        else:
            path.write_bytes(text_of(size))
            path.chmod(mode)
        os.utime(path, ns=(OLD_NS, OLD_NS), follow_symlinks=False)
        if kind == 'twin':
            path.with_name('twin').unlink(missing_ok=True)
            path.with_name('twin').hardlink_to(path)


def put_program(path, text):
    path.write_bytes(os.fsencode(text))
    path.chmod(0o755)


def prepare(home, world, step, n_commands):
    """Replace the files that belong to one step. All others stay as earlier steps left them."""
    start = home / 'start'
    for path in (start / 'shared', home / 'tmp', *start.glob('w[0-9]*'), *start.glob('large-*')):
        (shutil.rmtree if path.is_dir() else os.unlink)(path)
    (start / 'shared').mkdir()
    (home / 'tmp').mkdir()
    for name in ('ledger', 'log', 'lock', 'count', 'a', 'b', 'fixed'):
        (start / 'shared' / name).write_bytes(text_of(70000 * (name == 'fixed')))
    cases = ''.join(f'{number}) {script}\n;;\n' for number, script in enumerate(scripts_of(step), 1))
    put_program(start / 'shared/job', f'#!/bin/sh\ncase $1 in\n{cases}esac\n')
    files = [(*file[:3], file[3] % 70000) for file in world['files']]
    for number in range(1, n_commands + 1) if step['order'] == 'independent' else ():
        fill(start / f'w{number}', [('d/a', 'file', 0o600, 9)] if 'return' in step else files)


def look(home, step):
    """Return what is below the folder. The times of directories are only committed if a command sets them."""
    found, names = {}, {}
    for path in sorted(home.rglob('*')):
        name, status = str(path.relative_to(home)), path.lstat()
        content = os.readlink(path) if path.is_symlink() else path.read_bytes() if path.is_file() else None
        if step['order'] == 'independent' and name in ('start/shared/log', 'start/shared/ledger'):
            content = b''.join(sorted(content.splitlines(keepends=True)))
        if isinstance(content, bytes):
            content = len(content), zlib.crc32(content), content[:60]
        has_time = status.st_mtime_ns < CHOSEN_MAX_NS and (content or path.name.startswith('dated'))
        found[name] = Entry(oct(status.st_mode), content, status.st_mtime_ns if has_time else None,
                            names.setdefault(status.st_ino, name))
    return found


def only_returned(returns, before, tree):
    """Return what becomes of a tree if only the files that match --return come back."""
    patterns = [os.path.normpath(f'start/{name}'.replace('{#}', '*')).split('/') for name in returns]
    found = dict(before)
    for path in tree:
        names = path.split('/')
        if any(len(names) >= len(pattern) and all(map(fnmatch.fnmatchcase, names, pattern)) for pattern in patterns):
            found.update({name: tree[name] for name in itertools.accumulate(names, os.path.join)})
    return found


@contextlib.contextmanager
def twin_in_place(home):
    def swap():
        for old, new in (('home', 'between'), ('twin', 'home'), ('between', 'twin')):
            home.with_name(old).rename(home.with_name(new))
    swap()
    try:
        yield
    finally:
        swap()


# ---- commands -------------------------------------------------------------------------------------------

def whole(step, script):
    return 'echo {#} >> shared/ledger; ' * step['has_ledger'] + \
        'cd w{#}; ' * (step['order'] == 'independent' and step.get('check') != 'answers') + script


def scripts_of(step):
    return [whole(step, script).replace('{#}', str(number)) for number, script in enumerate(step.get('scripts', ()), 1)]


def requests_of(step):
    ledger = 'write(keep("shared/ledger",O_WRONLY|O_APPEND),b"{#}\\n");' * step['has_ledger']
    return [ascii([ledger + calls, *paths]).replace('{#}', str(number))
            for number, (calls, *paths) in enumerate(step['requests'], 1)]


def with_places(script):
    """Return the script for a shell that gets the values of PLACES as its arguments."""
    script = re.sub('{1(?=[./}])', '{', script)
    script = re.sub('"({/} )?{}"|\'{}\'', lambda found: '"$4 $1"' if found[1] else '"$1"', script)
    for number, place in enumerate(PLACES, 1):
        script = script.replace(place, f'"${number}"')
    return script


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


def rows_of(step):
    """Return the inputs and the standard input of each command of a template."""
    if 'cut' in step:
        return [(('',), block) for block in cut_blocks(text_of(step['size']), *step['cut'])]
    groups = []
    for mark, words in step['sources']:
        groups = [*groups[:-1], [*groups[-1], words]] if mark == ':::+' else [*groups, [words]]
    rows = (sum(row, ()) for row in itertools.product(*(zip(*group, strict=False) for group in groups)))
    return [(row, os.fsencode('\t'.join(row) + '\n') if 'greets' in step else b'') for row in rows]


def commands_of(step):
    if step['form'] == 'worker':
        return [Command(['act'], f'{request}\n'.encode()) for request in requests_of(step)]
    if 'scripts' in step:
        return [Command(['shared/job', number] if step['form'] == 'file' else ['/bin/sh', '-c', script], b'')
                for number, script in enumerate(scripts_of(step), 1)]
    return [Command(['/bin/sh', '-c', with_places(whole(step, step['script'])), '/bin/sh', row[0], number,
                     re.sub(r'\.[^/.]*$', '', row[0]), row[0].rsplit('/', 1)[-1], row[-1]], text)
            for number, (row, text) in enumerate(rows_of(step), 1)]


def words_of(step):
    """Return the command and the inputs for peer-run."""
    if step['form'] == 'worker':
        return ['--server', '--', 'act', ':::', *requests_of(step)]
    if step['form'] == 'file':
        return ['--', 'shared/job', ':::', *range(1, len(step['scripts']) + 1)]
    if step['form'] == 'inputs':
        return ['--', ':::', *scripts_of(step)]
    script, sources = whole(step, step['script']), step.get('sources', ())
    if step['form'] == 'shell' and 'greets' not in step and not any(place in script for place in PLACES):
        script = ': {#}; ' + script  # without a replacement string, peer-run appends the input
    places = [re.sub('{([./]?)}', r'{1\1}', place) if len(sources) > 1 else place for place in PLACES]
    return [*(['--pipe', *step['cut']] if 'cut' in step else ['--server'] if 'greets' in step else []), '--',
            *(['sh', '-c', with_places(script), '/bin/sh', *places] if step['form'] == 'words' else [script]),
            *(word for mark, inputs in sources if mark != '-' for word in (mark, *inputs))]


def run(cluster, step, *options, **more):
    pieces = [text_of(step['size'])] if 'cut' in step else \
        [os.fsencode(''.join(f'{word}\n' for word in piece)) for piece in step.get('pieces', [[]])]
    returns = [word for name in step.get('return', ()) for word in ('--return', name)]
    return cluster.run([*step['options'], *options, *returns, *words_of(step)], pieces, step['fault'], **more)


def value_of(step, option, default):
    return step['options'][step['options'].index(option) + 1] if option in step['options'] else default


# ---- the serial loop ------------------------------------------------------------------------------------

def run_here(cluster, command):
    done = harness.run(*cluster.as_user, *command.words, cwd=cluster.start, text=False, input=command.input, stdin=None,
                       env=cluster.environment)
    return Outcome(max(done.returncode, 0), max(-done.returncode, 0), done.stdout, done.stderr)


def loop(cluster, step, numbers):
    """Run the commands with these numbers, and return the outcomes of all starts of each."""
    commands, starts = commands_of(step), collections.defaultdict(list)
    if step['form'] == 'worker':
        done = run_here(cluster, Command(['act'], b''.join(commands[number - 1].input for number in numbers)))
        assert done.output.count(b'\n') == len(numbers), done
        answers = iter(done.output.splitlines(keepends=True))
    for number in numbers:
        starts[number].append(done._replace(output=next(answers)) if step['form'] == 'worker' else
                              run_here(cluster, commands[number - 1]))
    return starts


# ---- judging --------------------------------------------------------------------------------------------

def has_failed(end):
    return bool(end.code or end.signal)


def plain(errors):
    """Remove what differs between two runs of one command: temporary names, and the shell's name and line number,
    which counts the line ends in an input."""
    return re.sub(rb'(/bin/)?sh:( \d+:)?|(?<=/sed)\w{6}\b|(?<=/tmp\.)\w{10}\b', b'', errors)


def own_words(errors):
    """Separate what peer-run says from what commands have printed."""
    errors = re.sub(b'# \\d+ sec .*\n\\d+\n|ETA: \\d+s Left: .*\n', b'', errors)
    return [line.decode(errors='replace') for line in re.findall(b'peer-run: (.*)\n', errors)], \
        re.sub(b'peer-run: .*\n', b'', errors)


def is_reason(step, line, number=None):
    commands = commands_of(step)
    text = str([commands[number - 1] if number else commands, scripts_of(step)[number - 1:number] if number else step,
                step['fault']])
    return any(re.search(said, line) and re.search(cause, text) for said, cause in REASONS.items())


def read_messages(step, said):
    """Return the numbers of the commands that peer-run has failed with good reason, and all unexpected messages."""
    refused, others, options = set(), [], step['options']
    notes = ['w2 (was not used: it )?lacks (the locale|/usr/lib/locale/)', r'(.*: )?discarded \S+ s of work',
             r'warning: several commands use .* as a scratch file',
             *(['warning: a command on w2 does not find /usr/lib/locale/'] if '--once' in options else []),
             *([r'w. was .*: it (did not respond|does not accept in)'] if step['fault'] else []),
             *([r'w. was .* and ran again locally'] if '--retries' in options else [])]  # where the next try succeeded
    for line in said:
        found = re.match(r'command (\d+) \(', line)
        if found and ' of work on ' not in line and is_reason(step, line.rsplit('): ', 1)[-1], int(found[1])) and \
                ('--once' in options or '--not-here' in options and not re.search(ONLY_ONCE, line)):
            refused.add(int(found[1]))
        elif not re.match('|'.join(notes), line) and \
                not (re.match(r'\d+ commands? ran locally', line) and is_reason(step, line)):
            others.append(line)
    return refused, others


def is_joined(text, parts):
    """Return whether the text consists of these parts. None stands for anything."""
    first, *others = [b''.join(group) for is_any, group in itertools.groupby([b'', *parts, b''], lambda p: p is None)
                      if not is_any]
    if not text.startswith(first):
        return False
    text = text[len(first):]
    for part in others[:-1]:
        if part not in text:
            return False
        text = text[text.index(part) + len(part):]
    return text.endswith(others[-1]) if others else not text


def judge_starts(step, found, numbers, starts, refused):
    """Yield what is wrong with which commands have run, how often, and with the exit code."""
    n_commands, n_tries = len(commands_of(step)), int(value_of(step, '--retries', 1))
    _, what, limit = re.split('[,=]', value_of(step, '--halt', 'never,fail=9999'))
    counted = [number for number, end in found.ends.items() if has_failed(end) == (what == 'fail')]
    halts = len(counted) >= int(limit)
    last = n_commands if not halts else counted[int(limit) - 1] if step['order'] == 'serial' else None
    if last is not None and sorted(found.ends) != list(range(1, last + 1)):
        yield f'commands 1 to {last} should have ended'
    if step['order'] == 'serial' and (numbers != sorted(numbers) or list(found.ends) != sorted(found.ends)):
        yield f'not in the order of the inputs: {numbers}'
    for number in {*found.ends, *starts}:
        tries = starts.get(number, [])
        is_over = bool(tries) and (len(tries) == n_tries or not has_failed(tries[-1]))
        if number not in found.ends or len(tries) > n_tries or not all(map(has_failed, tries[:-1])) or \
                is_over == (number in refused):
            yield f'command {number} has left the files of {len(tries)} starts'
    n_failed = sum(map(has_failed, found.ends.values()))
    if not halts:
        code = min(n_failed, 101)
    elif what == 'fail' and limit == '1':
        code = found.ends[counted[0]].code or 128 + found.ends[counted[0]].signal
    else:
        code = int(limit) if what == 'fail' else 0
    if found.code != code:
        yield f'exit code {found.code} instead of {code}'


def judge_outputs(found, printed, starts, refused):
    for number, end in found.ends.items():
        right = (255, 0) if number in refused else starts[number][-1][:2] if starts.get(number) else None
        if end[1:] != right:
            yield f'command {number} has ended with {end[1:]} instead of {right}'
    for name, text, same in (('output', found.output, bytes), ('errors', printed, plain)):
        parts = [None if number in refused or not starts.get(number) else same(getattr(starts[number][-1], name))
                 for number in sorted(found.ends)]
        if not is_joined(same(text), parts):
            right = b''.join(b'...' if part is None else part for part in parts)
            at = max(0, len(os.path.commonprefix([right, same(text)])) - 100)
            yield f'{name} from byte {at}: {right[at:at + 600]}\n    became {same(text)[at:at + 600]}'


def check_loop(cluster, step):
    before = look(cluster.home, step) if 'return' in step else None
    timer = threading.Timer(2.5 if 'is_busy' in step else 0, cluster.set_memory, [16 << 30])
    cluster.set_memory(50 << 20 if 'is_busy' in step else 16 << 30)
    timer.start()
    found = run(cluster, step)
    timer.join()
    said, printed = own_words(found.errors)
    refused, others = read_messages(step, said)
    numbers = list(map(int, (cluster.start / 'shared/ledger').read_text().split())) if step['has_ledger'] else \
        [number for number in found.ends if number not in refused]
    there = look(cluster.home, step)
    with twin_in_place(cluster.home):
        starts = loop(cluster, step, numbers)
        here = look(cluster.home, step)
    unmatched = tuple(f"warning: --return '{name}' matches no file" for name in step.get('return', ())
                      if only_returned([name], before, here) == before)
    here = only_returned(step['return'], before, here) if before else here
    published = tuple(f'start/w{number}/' for number in refused if is_live(step))  # and they stay after an abort
    wrong = [*(line for line in others if not line.startswith(unmatched)),
             *judge_starts(step, found, numbers, starts, refused), *judge_outputs(found, printed, starts, refused),
             *(f'{name!r}: {here.get(name)}\n    became {there.get(name)}' for name in sorted({*here, *there})
               if here.get(name) != there.get(name) and not name.startswith(published))]
    n_remote = sum(end.host != ':' and number not in refused for number, end in found.ends.items())
    COUNTS.update({'commands': len(found.ends), 'committed from a virtual root': n_remote, 'refused': len(refused),
                   f'{step["order"]} ones': len(found.ends), f'of form {step["form"]}': len(found.ends),
                   f'faults after a {cluster.struck}': bool(cluster.struck)})
    hosts = ' '.join(f'{number}@{end.host}' for number, end in found.ends.items())
    return wrong and '\n'.join([*wrong[:12], f'ends: {hosts}', f'ledger: {numbers}', *(line[-200:] for line in said)])


def check_full(cluster, step):
    """One of peer-run's own outputs cannot be written."""
    full, small = step['full'], cluster.scratch / 'small'
    small.mkdir(exist_ok=True)
    around = ['unshare', '-m', 'sh', '-c', 'mount -t tmpfs -o size=4k none "$0" && exec "$@"', small]
    with open('/dev/full', 'wb') as sink:
        found = run(cluster, step, *([full, small if full == '--results' else sink.name] if full in SINKS[2:] else []),
                    around=around, **({full: sink} if full in SINKS[:2] else {}))
    return None if found.code == 255 and b'No space' in (found.errors or b'No space') else str(found)[-2000:]


def check_disk(cluster, step):
    """Commands append to a file on a small disk. It has all lines of those that succeed, and none of the others."""
    script = 'mount -t tmpfs -o size=$0k none w1/d && ln -sf ../w1/d/log shared/log && "$@"; code=$?; ' \
        'cat w1/d/log > w1/log 2>&-; exit $code'
    found = run(cluster, step, around=['unshare', '-m', 'sh', '-c', script, step['disk_kib']])
    n_failed = sum(map(has_failed, found.ends.values()))
    right = ''.join(f'{number}\n' for number in range(1, 2001)) * (len(step['scripts']) - n_failed)
    good = (cluster.start / 'w1/log').read_text() == right and found.errors.count(b'No space') == n_failed
    return None if good and found.code == (255 if n_failed else 0) else str(found)


def check_answers(cluster, step):
    """A persistent worker may break the protocol. No task gets the answer of another one."""
    found = run(cluster, step)
    answers = [run_here(cluster, command).output for command in commands_of(step)]
    left, is_sure = found.output, all(answer.count(b'\n') < 2 and len(answer) < 1 << 20 for answer in answers)
    for number, answer in enumerate(answers, 1):
        first, is_good = answer.split(b'\n')[0] + b'\n', not has_failed(found.ends[number])
        if is_good and (step['greets'] or b'\n' not in answer or not left.startswith(first)):
            return f'task {number} has another answer: {found.output[:1000]}'
        if not is_good and b'\n' in answer and is_sure and not step['greets']:
            return f'task {number} has failed: {found.ends} {found.errors}'
        left = left[len(first):] if is_good else left
    return f'{found.code} {found.ends} {left[:1000]}' \
        if left or found.code != sum(map(has_failed, found.ends.values())) else None


CHECKS = {None: check_loop, 'full': check_full, 'disk': check_disk, 'answers': check_answers}


def play(world, scratch):
    homes, programs = [scratch / 'user/home', scratch / 'user/twin'], scratch / 'user/bin'
    for home in homes:
        fill(home / 'start', world['files'])
        fill(home / 'beside', [('log', 'file', 0o644, 9)])
        (home / 'start/shared').mkdir()
        (home / 'tmp').mkdir()
    programs.mkdir()
    put_program(programs / 'tally', '#!/bin/sh\nwc -l < "$1"')
    put_program(programs / 'act', f'#!{PYTHON} -IS\n' + (pathlib.Path(__file__).parent / 'parts/act.py').read_text())
    with harness.Lan() as lan, contextlib.ExitStack() as stack:
        cluster = Cluster(BUILD, world, scratch, lan, stack)
        for step in world['steps']:
            for home in homes:
                prepare(home, world, step, len(commands_of(step)))
            if wrong := CHECKS[step.get('check')](cluster, step):
                return f'{wrong}\nuid {world["uid"]}: {step}'
        codes = [peer.end() for peer in cluster.peers]
    if world in PINNED.values():
        COUNTS.clear()
    with contextlib.suppress(TimeoutError):
        harness.wait_for(lambda: not harness.marked(), 10)
    return f'peers ended {codes}' if any(codes) else None


def sum_up():
    counts = ', '.join(f'{n} {what}' for what, n in sorted(COUNTS.items()) if n)
    print(f'# {counts or "no generated commands"}')
    yield COUNTS['committed from a virtual root'] >= REMOTE_SHARE_MIN * COUNTS['commands'], \
        'many of the commands were committed from a virtual root', counts


if __name__ == '__main__':
    harness.need_virtual_root()
    harness.enter_own_network()
    os.umask(0o022)
    sys.exit(worlds.main(draw, play, SEEDS, PINNED, sum_up))
