"""The output of peer-run -- COMMAND ::: INPUTS: text of the commands, and its own messages.

    commands_output.py BUILD_DIRECTORY      writes TAP"""

import json
import os
import pathlib
import pty
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()


def run(*arguments, **more):
    return harness.run(BUILD / 'tools/peer-run', *arguments, **more)


def tags():
    done = run('-k', '--tag', '--', ': {}; printf "a\\nb"; echo e >&2', ':::', 'x', 'y z', ':::', 'w')
    yield done.stdout == 'x w\ta\nx w\tby z w\ta\ny z w\tb' and done.stderr == 'x w\te\ny z w\te\n', \
        '--tag: each line begins with the inputs, and no byte is added at the end', done
    done = run('-k', '--tagstring', '{#}-{/.}', '--', 'echo', ':::', 'x/a.b', 'y z')
    yield done.stdout == '1-a\tx/a.b\n2-y z\ty z\n', '--tagstring has places for inputs', done


def much_output(scratch):
    """The first command ends last, so all others wait for it: more than is kept in memory."""
    go, path, size, n = scratch / 'go', scratch / 'output', 10000000, 12
    command = f'if [ {{}} = 0 ]; then until [ -e {go} ]; do sleep 0.02; done; fi; yes {{}} | head -c {size}; ' \
        f'if [ {{}} = {n - 1} ]; then touch {go}; fi; echo {{}} >&2'
    with path.open('w') as to:
        process = harness.start(BUILD / 'tools/peer-run', '-k', '-j', '2', '--', command, ':::', *range(n), stdout=to,
                                stderr=subprocess.PIPE)
        errors = process.communicate()[1]
    wanted = b''.join((b'%d\n' % number * size)[:size] for number in range(n))
    yield path.read_bytes() == wanted and errors.split() == list(map(str, range(n))), \
        '-k: outputs that wait on disk are printed whole, and in order', errors
    path.unlink()


def little_room(scratch):
    """A peer returns outputs that are larger than any result may be there."""
    with Peerd(BUILD, scratch, 'little', '--cluster', 'none', '--result-mib', 1, modules=()) as peer:
        done = run('--join', peer.address, '--not-here', '--',
                   'head -c 1100000 /dev/zero; head -c 9 /dev/zero >&2; : {}', ':::', 1)
    yield (done.returncode, len(done.stdout), done.stderr) == (0, 1100000, 9 * '\0'), \
        'outputs do not need the room of a result', done.stderr


def files_in(folder):
    return {str(path.relative_to(folder)): path.read_text() for path in folder.rglob('*') if path.is_file()}


def results(scratch):
    command = ('--', 'echo {1}; echo {2} >&2')
    done = run('-k', '--results', scratch / 'new/plain', *command, ':::', 'a/b', '', '..', 'x\\y\tz', ':::', 'c')
    inputs = {'a\\_b': 'a/b', '\\0': '', '\\..': '..', 'x\\\\y\\tz': 'x\\y\tz'}
    wanted = {f'1/{name}/2/c/{file}': text for number, (name, word) in enumerate(inputs.items(), 1)
              for file, text in (('stdout', f'{word}\n'), ('stderr', 'c\n'), ('seq', str(number)))}
    yield files_in(scratch / 'new/plain') == wanted and not done.stdout + done.stderr, \
        '--results: a folder for each combination of inputs, whatever they are', (done, files_in(scratch / 'new'))
    run('--results', scratch / 'named/{1/}-{2}', *command, ':::', 'a/b', ':::', 'c')
    yield files_in(scratch / 'named') == {'b-c': 'a/b\n', 'b-c.err': 'c\n', 'b-c.seq': '1'}, \
        'its name can have places for inputs', files_in(scratch / 'named')
    run('--results', scratch / 'headed', '--header', ':', '--', 'echo', ':::', 'size', 'L', ':::', 'seed', '1')
    yield set(files_in(scratch / 'headed')) == {f'size/L/seed/1/{name}' for name in ('stdout', 'stderr', 'seq')}, \
        'sources with names have them there', files_in(scratch / 'headed')
    long = ['a' * 300, 'a' * 299]
    run('--results', scratch / 'long', '--', 'echo', ':::', *long)
    found = [text for name, text in files_in(scratch / 'long').items() if name.endswith('stdout')]
    yield sorted(found) == sorted(f'{name}\n' for name in long), 'long inputs that begin alike lose nothing', found
    run('--resume', '--results', scratch / 'long', '--', 'echo again', ':::', *long, 'b')
    found = [text for name, text in files_in(scratch / 'long').items() if name.endswith('stdout')]
    yield sorted(found) == sorted([f'{name}\n' for name in long] + ['again b\n']), \
        '--resume skips what has results', found
    (scratch / 'taken').mkdir()
    (scratch / 'taken/1').write_text('a file')
    done = run('--results', scratch / 'taken', '--', 'echo', ':::', 'a')
    yield done.returncode == 255 and done.stdout == 'a\n' and 'taken: ' in done.stderr, \
        'what cannot be written is printed', done
    done = run('--results', '/proc/none', '--', 'echo', ':::', 'a')
    yield done.returncode == 255 and not done.stdout and '/proc/none: ' in done.stderr, \
        'a folder that cannot be made is named before a command starts', done


def verbose():
    done = run('-t', '-j', '1', '--', 'echo', ':::', 'a b', 'c')
    yield done.stdout == 'a b\nc\n' and done.stderr == "echo 'a b'\necho c\n", \
        '-t prints each command as it starts', done


def one_line(scratch):
    """Messages about names that have a newline in them."""
    name = scratch / 'new\nline'
    done = run('--joblog', name / 'log', '--', 'true', ':::', 'x')
    yield done.stderr.count('\n') == 1 and 'new\\nline/log' in done.stderr, 'a message has one line', done
    done = run('-j', '1', '--timeout', '0.1', '--', 'sleep 9\n: {}', ':::', 'a\nb')
    yield done.stderr.endswith("(sleep 9\\n: 'a\\nb'): ended by --timeout\n") and done.stderr.count('\n') == 1, \
        'also about a command that has several', done


def delay():
    began = time.time_ns()  # the first command may be slow to say when it starts
    done = run('-j', '4', '--delay', '0.2', '--', ': {}; date +%s%N', ':::', '1', '2', '3')
    starts = sorted(map(int, done.stdout.split()))
    yield len(starts) == 3 and starts[-1] - began > 0.4e9, '--delay: commands do not start at once', done


def progress():
    inputs = [str(number) for number in range(8)]
    command = ('-k', '-j', '2', '--', 'sleep 0.3; echo', ':::', *inputs)
    plain = run(*command)
    yield not plain.stderr, 'nobody has asked: nothing is said', plain
    done = run('--bar', *command)
    numbers = [int(line) for line in done.stderr.splitlines()[1::2]]
    yield done.stdout == plain.stdout and numbers == sorted(numbers) and numbers[-1] == 100 and len(numbers) > 1, \
        '--bar: lines for other programs, on standard error only', done
    with harness.start(BUILD / 'tools/peer-run', '--bar', '--', 'true', stdin=subprocess.PIPE,
                       stderr=subprocess.PIPE) as process:
        first = [process.stderr.readline() for _ in range(2)][1]
        numbers = [first, *process.communicate('a\nb\n', harness.TIMEOUT_S)[1].splitlines()[1::2]]
    yield first == '0\n' and numbers[-1] == '100', '--bar: inputs that are yet to come are not done', numbers
    done = run('--eta', *command)
    yield done.stdout == plain.stdout and re.match(r'ETA: \d+s Left: \d+', done.stderr) and \
        done.stderr.splitlines()[-1].endswith(':/8'), '--eta: how many are left, and who has done them', done
    screen, terminal = pty.openpty()
    with harness.start(BUILD / 'tools/peer-run', '--bar', *command, stdout=subprocess.PIPE, stderr=terminal) as process:
        process.stdout.read()
    os.close(terminal)
    shown = os.read(screen, 100000).decode()
    os.close(screen)
    yield shown.rstrip().endswith('\x1b[K') and '100% 8:0=0s 7' in shown and shown.count('\n') == 1, \
        'on a terminal, the bar is one line', repr(shown)


def has_heard_refusal(peer):
    return any('does not allow the module' in job['bystanders']
               for status in harness.top(BUILD, peer.address) for job in status['jobs'])


def summary(scratch):
    path, gate = scratch / 'summary', scratch / 'refused'
    command = f'until [ -e {gate} ]; do sleep 0.02; done; test {{}} != a'
    with Peerd(BUILD, scratch, 'refuses', '--cluster', 'none', '--commands', 'no', modules=()) as peer, \
            harness.start(BUILD / 'tools/peer-run', '--json', path, '--join', peer.address, '-j', '1', '--', command,
                          ':::', *'abcdefgh', stderr=subprocess.DEVNULL):
        try:
            harness.wait_for(lambda: has_heard_refusal(peer))
        finally:
            gate.touch()
    found = json.loads(path.read_text())
    counts = {name: found[name] for name in ('commands', 'failed', 'skipped', 'exit_code')}
    yield counts == {'commands': 8, 'failed': 1, 'skipped': 0, 'exit_code': 1}, '--json counts commands', found
    yield [(peer['peer'], peer['commands'], peer['failed']) for peer in found['peers']] == [(':', 8, 1)], \
        'by the host that ran them', found
    yield [(peer['peer'], peer['cause']) for peer in found['bystanders']] == [('refuses', 'unable')], \
        'and says who did not help', found


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(tags(), much_output(scratch), little_room(scratch), results(scratch), delay(), verbose(),
                one_line(scratch), progress(),
                summary(scratch))
    return tap.end()


sys.exit(main())
