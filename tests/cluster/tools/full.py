"""A disk is full: each tool names the file that it could not write, and why. Its exit code is not 0, and what was there
before is still there.

    full.py BUILD_DIRECTORY      writes TAP"""

import concurrent.futures
import os
import pathlib
import stat
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
WORK = BUILD / 'tests/cluster/work.so'
SHIM = BUILD / 'tests/cluster/full_disk.so'
CAUSE = 'No space left on device'
BEFORE = 'what was there\n'

COMMAND = 'peer-run', '--cluster', 'none'
TASK = 'peer-run', '--cluster', 'none', '--no-profile', '--quiet'
BENCH = 'peer-bench', 'startup', '--repeats', 1, '--quiet'
FIGURE = 'peer-figures', 'number', '--quiet', '--peers', 4, '--tasks', 8, '--seeds', 1, '--points', '1'
STREAM = ('peer-figures', 'delay', '--quiet', '--peers', 4, '--tasks', 2, '--jobs', 4, '--loads', 0.5, '--seeds', 1,
          '--policies', 'ours')
WORLD = 'peer-sim', '--peers', 2
TUNE = 'peer-tune', '--cluster', 'none', '--local', 1, '--slots', 1, '--budget', 2, '--quiet'
TREE = BUILD / 'examples/bogosity.so', 'tree', '--width 6 --depth 1 --sleep 50'  # long enough to offer subtasks


def on_output(peer):
    """Commands that print."""
    tools = ('peerd', 'peer-run', 'peer-cc', 'peer-jobs', 'peer-top', 'peer-tune', 'peer-bench', 'peer-sim',
             'peer-figures', 'peer-up', 'peer-sh')
    yield from ((tool, option) for tool in tools for option in ('--help', '--version', '--help=json'))
    yield 'peer-run', '--help', '--', 'true'
    yield *COMMAND, '--', 'echo', ':::', 1
    yield *COMMAND, '--', 'seq', ':::', 100000
    yield *COMMAND, '--tag', '--', 'seq', ':::', 100000
    yield *COMMAND, '--dry-run', '--', 'echo', ':::', *range(3000)
    yield *COMMAND, '--server', '--', 'cat', ':::', 1, 2
    yield *TASK, WORK, 'print', 'this'
    yield *TASK, WORK, 'print', 'x' * 100000
    yield 'peer-jobs', '--join', peer, '--all', '--json'
    yield 'peer-top', '--join', peer, '--once', '--json'
    yield 'peer-top', '--join', peer, '--once'
    yield 'peer-top', '--join', peer, '--expect', 1
    yield BENCH
    yield *BENCH, '--json', '-'
    yield 'peer-bench', '--modules'
    yield FIGURE
    yield *FIGURE, '--json', '-'
    yield WORLD
    yield *WORLD, '--json'
    yield *WORLD, '--trace', '-'


def on_file(peer):
    """Commands that write the file {}, and whether it was there before and is replaced as a whole."""
    yield (*COMMAND, '--joblog', '{}', '--', 'true', ':::', 1, 2), False
    yield (*COMMAND, '--json', '{}', '--', 'true', ':::', 1), True
    yield (*TASK, '--json', '{}', WORK, 'print', 'this'), True
    yield (*TASK, '--trace', '{}', WORK, 'print', 'this'), True
    yield (*BENCH, '--json', '{}'), True
    yield (*FIGURE, '--json', '{}'), True
    yield (*STREAM, '--trace', '{}'), False
    yield (*WORLD, '--trace', '{}'), False
    yield ('peerd', '--cluster', 'none', '--ready-file', '{}'), True
    if harness.installed('gnuplot'):
        yield (*FIGURE, '--plot', '{}'), True


def run(command, stdout, environment=harness.ENVIRONMENT):
    process = harness.start(BUILD / 'tools' / command[0], *command[1:], stdout=stdout, stderr=subprocess.PIPE,
                            env=environment)
    try:
        said = process.communicate(timeout=harness.TIMEOUT_S / 2)[1]
    except subprocess.TimeoutExpired:
        process.kill()
        return 0, f'does not end\n{process.communicate()[1]}'
    return process.returncode, said


def preloaded(path):
    """The disk is full when a file of this path is closed."""
    return {**harness.ENVIRONMENT, 'LD_PRELOAD': str(SHIM), 'PX_TEST_FULL': str(path)}


def judged(what, command, end, named):
    code, said = end
    lines = [line for line in said.splitlines() if CAUSE in line]
    good = code > 0 and len(lines) == 1 and str(named) in lines[0]
    words = ' '.join(str(word) for word in command).replace(str(BUILD) + '/', '')
    return good, f'{what}: {words[:90]}', f'exit code {code}\n{said[-2000:]}'


def print_to_full(command, scratch):
    with open('/dev/full', 'w') as full:
        yield judged('standard output is full', command, run(command, full), 'standard output')
    with tempfile.NamedTemporaryFile('w', dir=scratch) as late:
        yield judged('at the close', command, run(command, late, preloaded(late.name)), 'standard output')


def write_to_full(command, is_replaced, scratch):
    def with_file(path):
        return [str(path) if word == '{}' else word for word in command]
    end = run(with_file('/dev/full'), subprocess.DEVNULL)
    yield judged('a file is full', command, end, '/dev/full')
    yield stat.S_ISCHR(os.stat('/dev/full').st_mode), 'and a device stays one'
    with tempfile.TemporaryDirectory(dir=scratch) as folder:
        path = pathlib.Path(folder) / 'file'
        if is_replaced:
            path.write_text(BEFORE)
        yield judged('at the close', command, run(with_file(path), subprocess.DEVNULL, preloaded(path)), path)
        left = [(file.name, file.read_text()) for file in path.parent.iterdir()]
        yield not is_replaced or left == [('file', BEFORE)], 'and what was there is there', left


def folders(scratch):
    """Files whose names the tools choose."""
    tune = *TUNE, '--profile', scratch / 'profiles'
    commands = [(*COMMAND, '--results', '{}', '--', 'seq', ':::', 9), (*TASK, '--output', '{}', WORK, 'print', 'this'),
                (*TUNE, '--profile', '{}', *TREE), (*tune, '--json', '{}/file', *TREE)]
    if harness.installed('gnuplot'):
        commands += (*tune, '--plot', '{}', *TREE), (*BENCH, '--plot', '{}')
    for command in commands:
        with tempfile.TemporaryDirectory(dir=scratch) as folder:
            words = [str(word).replace('{}', folder) for word in command]
            yield judged('in a folder', command, run(words, subprocess.DEVNULL, preloaded(folder)), folder)
    path = scratch / 'keys/new'
    path.parent.mkdir()
    for command in ('--new-key', path), ('--cluster', path, '--new-cluster', '--listen', harness.free_address()):
        yield judged('a key', command, run(('peerd', *command), subprocess.DEVNULL, preloaded(path)), path)
        yield not path.exists(), 'and no part of it is left'


def quiet(scratch):
    """A reader that has read enough is no error."""
    for command in (*COMMAND, '--', 'seq', ':::', 100000), ('peer-run', '--help'), (*WORLD, '--trace', '-'):
        process = harness.start(BUILD / 'tools' / command[0], *command[1:], stdout=subprocess.PIPE,
                                stderr=subprocess.PIPE)
        process.stdout.readline()
        process.stdout.close()
        said = process.stderr.read()
        process.wait()
        yield not said, f'quiet: {command}', said


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Peerd(BUILD, directory, 'p', '--cluster', 'none') as peer, \
            concurrent.futures.ThreadPoolExecutor(4) as pool:
        scratch = pathlib.Path(directory)
        parts = [print_to_full(command, scratch) for command in on_output(peer.address)]
        parts += [write_to_full(*file, scratch) for file in on_file(peer.address)]
        parts += [folders(scratch), quiet(scratch)]
        list(pool.map(tap.run, parts))
    return tap.end()


sys.exit(main())
