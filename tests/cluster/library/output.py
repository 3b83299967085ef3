"""Text that tasks print, as users of peer-run and peer-tune see it.

    output.py BUILD_DIRECTORY      writes TAP"""

import json
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MODULE = BUILD / 'tests/cluster/work.so'


def run(*arguments, **more):
    return harness.run(BUILD / 'tools/peer-run', '--name', 'here', *arguments, **more)


def alone():
    done = run('--quiet', MODULE, 'print', 'this')
    yield (done.returncode == 0 and done.stdout == 'this', done.stdout), 'standard output has the result alone'
    lines = [f'work.print on here: {word} this' for word in ('out', 'err', 'end')]
    yield (done.stderr.splitlines() == lines, done.stderr), 'standard error has what the task printed, in its order'
    done = run('--quiet', MODULE, 'shell', r"printf 'a\033[2J\tb\303\266\377\n'")
    yield (done.stderr == 'here: a\\x1b[2J\tb\u00f6\\xff\n', done.stderr), 'control characters stay text'


def elsewhere(scratch):
    with Peerd(BUILD, scratch, 'w1', modules=('tests/cluster/work.so',)) as first, \
            Peerd(BUILD, scratch, 'w2', '--join', first.address, modules=('tests/cluster/work.so',)):
        done = run('--quiet', '--need', 'name!=here', '--join', first.address, MODULE, 'print_all', '-', stdin=None,
                   input='\x64' + 7 * '\0')
        said = {int(index): peer for peer, index, by in
                re.findall(r'^work.print_one on (\w+): (\d+) by (\w+)$', done.stderr, re.M)
                if peer == by}
        yield (done.returncode == 0 and sorted(said) == list(range(100)), done.stderr), 'of all peers: every line'
        yield (said and set(said.values()) <= {'w1', 'w2'}, done.stderr), 'each marked with its task and its peer'
        told = first.log.read_text()
        yield (' output: ' not in told, told), 'and none in the log of a peer'


def program(scratch):
    """A program's own tasks print where it prints. Text of tasks at a peerd comes to it, not to the log of peerd."""
    with Peerd(BUILD, scratch, 'w3', '--devices', 'none', modules=('tests/cluster/talks.so',)) as peer:
        options = '--px-devices', 'none', '--px-slots', 1, '--px-join', peer.address, '--px-not-here'
        done = harness.run(BUILD / 'tests/cluster/talker', *options)
        n_there = harness.look(BUILD, peer.address, None)['stats']['subtasks_run']
        own = harness.run(BUILD / 'tests/cluster/talker', 'bytes: ', *options)
        mixed = harness.run(BUILD / 'tests/cluster/talker', *options[:-1])
    items = sorted(map(int, re.findall('^item (\\d+)\x1b$', done.stdout, re.M)))
    yield (done.returncode == 0 and n_there and items == [*range(50)] and not done.stderr,
           (n_there, done)), \
        'a program of px_main () shows what its tasks print elsewhere, once'
    yield (mixed.returncode == 0 and sorted(mixed.stdout.splitlines()) == sorted(done.stdout.splitlines()), mixed), \
        'also if it runs tasks itself'
    yield (re.search('^bytes: [1-9]', own.stdout, re.M) and not own.stderr,
           f'{own.stdout}{own.stderr}'), \
        'unless it takes the text itself'


def files(scratch):
    folder, raw = scratch / 'said', r"printf 'a\033[2J\0\377\n'; printf 'no end' >&2"
    for _ in range(2):  # the second run replaces what the first has written
        done = run('--quiet', '--output', folder, MODULE, 'shell', raw)
        found = {path.name: path.read_bytes() for path in folder.iterdir()}
        wanted = {'here.out': b'a\033[2J\0\377\n', 'here.err': b'no end'}
        yield (done.returncode == 0 and not done.stderr and found == wanted, f'{done.stderr}{found}'), \
            'files have the bytes that were printed'
    run('--quiet', '--output', folder, MODULE, 'print', 'this')
    wanted = {'work.print@here.out': b'out this\nend this', 'work.print@here.err': b'err this\n'}
    found = {name: (folder / name).read_bytes() for name in wanted}
    yield (found == wanted, found), 'and names that say whose they are'
    done = run('--quiet', '--output', folder, '--output-mib', 1, MODULE, 'shell', 'yes | head -c 2000000')
    size = (folder / 'here.out').stat().st_size
    told = re.findall(r'(\d+) bytes of the tasks\' output were dropped, and are missing in ', done.stderr)
    yield (1000000 < size <= 1 << 20 and size + sum(map(int, told)) == 2000000, f'{size} {done.stderr}'), \
        'what is over the limit is counted'
    for path, words in ((scratch / 'said/here.out', 'Not a directory'), ('/nowhere/said', 'No such file')):
        done = run('--output', path, MODULE, 'shell', 'true')
        yield (done.returncode == 2 and f'{path}: {words}' in done.stderr, done.stderr), f'--output: {words}'


def kernels():
    """A device may take part, or none may be here."""
    for _ in range(2):
        done = run('--quiet', '--devices', 'all', BUILD / 'tests/cluster/kernels.so', 'all_talks', 500000,
                   env=harness.with_devices())
        yield (done.returncode == 0 and done.stdout == '0 of 500000 wrong\n', f'{done.stdout}{done.stderr}'), \
            'what kernels print is not in the result'


def tuned(scratch):
    done = harness.run(BUILD / 'tools/peer-tune', '--local', 1, '--slots', 1, '--budget', 2, '--json', '-', '--quiet',
                       '--profile', scratch / 'profile', MODULE, 'print_all', '-', stdin=None, input='\x64' + 7 * '\0')
    try:
        told = json.loads(done.stdout)
    except json.JSONDecodeError:
        told = None
    yield (done.returncode == 0 and told and ' by ' not in done.stderr, f'{done.stdout}{done.stderr}'), \
        'peer-tune does not show it'


def crashes():
    done = run('--quiet', MODULE, 'claim')
    failure = done.stderr[done.stderr.index('peer-run: '):]
    yield (done.returncode == 3 and 'Assertion' in failure and '    before it\n' in failure, done.stderr), \
        'the last words of a task that crashes are in the failure'
    yield ('\n\n' not in failure and failure.endswith('\n'), failure), 'which has no empty line'


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        for part in (alone(), elsewhere(scratch), program(scratch), files(scratch), tuned(scratch), kernels(),
                     crashes()):
            tap.run((good, what, detail) for (good, detail), what in part)
    return tap.end()


sys.exit(main())
