"""Programs with many inputs, by peer-run -- COMMAND ::: INPUTS, in the slots of one host.

    commands.py BUILD_DIRECTORY      writes TAP"""

import os
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
NAMES = (b'two  words', b"it's", b'"', b'new\nline', b'\xff\xfe', b'$HOME', b'*', b'', b'-n', b'a\\')


def run(*arguments, **more):
    """The result of a run has bytes."""
    return harness.run(BUILD / 'tools/peer-run', *arguments, text=False, **more)


def names():
    done = run('-k', '--', 'printf', '<%s>', ':::', *map(os.fsdecode, NAMES))
    wanted = b''.join(b'<%s>' % name for name in NAMES)
    yield (done.stdout == wanted and not done.stderr, done), 'inputs reach the program as they are'
    done = run('-k', '--', "printf '<%s>' \"{}\"", ':::', *map(os.fsdecode, NAMES))
    yield (done.stdout == wanted and not done.stderr, done), 'and through a shell'
    done = run('-k', '-0', '--', 'printf', '<%s>', input=b'\0'.join(NAMES) + b'\0', stdin=None)
    yield (done.stdout == wanted, done), 'and from standard input'


def output():
    script = 'for i in 1 2 3 4 5; do echo {}; echo e{} >&2; sleep 0.01; done'
    inputs = [str(number) for number in range(20)]
    done = run('-j', '4', '--', script, ':::', *inputs)
    lines = done.stdout.decode().split()
    yield (sorted(lines[::5]) == sorted(inputs) and all(lines[at - at % 5] == lines[at] for at in range(100)), done), \
        'output is never interleaved'
    done = run('-k', '-j', '4', '--', script, ':::', *inputs)
    yield (done.stdout == b''.join(f'{name}\n'.encode() * 5 for name in inputs), done), '-k: in the order of inputs'
    yield (done.stderr == b''.join(f'e{name}\n'.encode() * 5 for name in inputs), done), 'errors, too'
    done = run('--', 'head', '-c', '{}', '/dev/zero', ':::', '20000000')
    yield (done.stdout == bytes(20000000), len(done.stdout)), 'much output arrives whole'


def slow_inputs():
    process = harness.start(BUILD / 'tools/peer-run', '--', 'echo', stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    heard = []
    for name in ('a', 'b'):
        process.stdin.write(f'{name}\n')
        process.stdin.flush()
        heard.append(process.stdout.readline())
    yield (heard == ['a\n', 'b\n'], heard), 'output does not wait for the next input'
    process.stdin.close()
    yield (process.wait(harness.TIMEOUT_S) == 0, process.returncode), 'the end of the inputs is the end'
    with harness.start(BUILD / 'tools/peer-run', '--halt', 'soon,fail=1', '--', 'exit {}',
                       stdin=subprocess.PIPE) as process:
        process.stdin.write('3\n')
        process.stdin.flush()
        yield (process.wait(harness.TIMEOUT_S) == 3, process.returncode), '--halt does not wait for it, either'


def ends(scratch):
    log = scratch / 'log'
    done = run('--joblog', log, '--', 'exit {}', ':::', '0', '3', '4')
    yield (done.returncode == 2, done), 'the exit status counts failed commands'
    lines = [line.split('\t') for line in log.read_text().splitlines()[1:]]
    codes = sorted((line[0], line[6]) for line in lines)
    yield (codes == [('1', '0'), ('2', '3'), ('3', '4')], lines), 'the log has them'
    with log.open('a') as torn:
        torn.write('4\t:\t17')
    done = run('-k', '--resume-failed', '--joblog', log, '--', 'echo', ':::', '0', '3', '4', '5')
    yield (done.stdout == b'3\n4\n5\n', done), 'they are run again, and so is what was not logged whole'
    done = run('--', 'kill -9 $$', ':::', 'a')
    yield (done.returncode == 1 and not done.stderr, done), 'a command that is killed has failed, and nothing else'
    script = scratch / 'script'
    script.write_text('echo "$@"')
    script.chmod(0o700)
    done = run('--', script, ':::', 'two  words')
    yield (done.stdout == b'two  words\n', done), 'a script that names no program is read by a shell'
    done = run('--', 'no-such-program', ':::', 'a')
    yield (done.returncode == 1 and b'no-such-program: No such file' in done.stderr, done), 'a missing program is named'


def limits(scratch):
    began = time.monotonic()
    done = run('--timeout', '0.2', '--halt', 'now,fail=1', '--', 'sleep', ':::', 60)
    yield (done.returncode == 255 and time.monotonic() - began < 30, done), '--timeout ends a command'
    yield (done.stderr.endswith(b': ended by --timeout\n'), done), 'and says so'
    # A limit in per cent applies after three successes, which wait until the first command has printed.
    done = run('-j', 4, '--timeout', '200%', '--', ':::', 'echo a; : >printed; sleep 600',
               *['until [ -e printed ]; do sleep 0.01; done'] * 3, cwd=scratch)
    yield (done.stdout == b'a\n' and b'ended by --timeout' in done.stderr, done), 'and keeps what it has printed'
    done = run('-j', '2', '--halt', 'now,fail=1', '--', 'exec sleep {}', ':::', '60', 'x')
    yield (done.returncode == 1 and time.monotonic() - began < 30, done), '--halt now ends all others'
    tries = scratch / 'tries'
    done = run('--retries', '3', '--', f'echo >> {tries}; exit 5', ':::', 'a')
    yield (done.returncode == 1 and tries.read_text() == '\n\n\n', done), '--retries starts it again'


def logs(scratch):
    log = scratch / 'longer'
    run('--joblog', log, '--', 'echo', ':::', 'b', 'a b', 'b')
    done = run('-k', '--resume', '--joblog', log, '--', 'echo', ':::', 'new', 'b', 'b', 'b', 'a b')
    yield (done.stdout == b'new\nb\n', done), '--resume skips each command as often as the log has it'
    run('--joblog', f'+{log}', '--', 'echo', ':::', 'last')
    yield (len(log.read_text().splitlines()) == 7, log.read_text()), '--joblog +FILE adds to it'
    done = run('--joblog', '-', '--', 'true', ':::', 'a', cwd=scratch)
    yield (done.stdout.startswith(b'Seq\t') and not (scratch / '-').exists(), done), '--joblog - prints it'


def first_use():
    done = run('gzip', input=b'a\n', stdin=None)
    yield (done.returncode and b'write -- in front' in done.stderr, done), 'a missing -- is named'
    done = run('--header', ':', '--', 'echo', '{nmae}', ':::', 'name', 'a')
    yield (done.stdout == b'{nmae} a\n' and b'mean {name}?' in done.stderr, done), 'so is a misspelt column'
    for option in ('--tagstring', '--results', '--with', '--return', '--'):
        done = run(option, '{= s/a/b/ =}', *['--'][:option != '--'], 'echo', ':::', 'a')
        yield (done.returncode == 255 and b'Perl expressions' in done.stderr and not done.stdout, done), \
            f'a Perl expression after {option} is refused'
    done = run('-k', '-v', '--will-cite', '--group', '--max-procs', 2, '-N', 2, '--', 'echo', 'x{}y', ':::', 'a', 'b')
    yield (done.stdout == b'echo xay xby\nxay xby\n', done), '-v prints the command in front of its output'


def endless(scratch):
    """The limit of inputs in memory is a quarter of the address space."""
    def fed(source, *arguments):
        return harness.run('sh', '-c', f'{space} {source} | exec "$@" >/dev/null', 'sh', BUILD / 'tools/peer-run',
                           *arguments)

    space = ''
    done = fed('cat /dev/zero', '--input-mib', 1, BUILD / 'tests/cluster/work.so', 'print', '-')
    yield (done.returncode == 2 and 'over the limit of 1 MiB' in done.stderr, done), 'an endless input is refused'
    space, line, log = 'ulimit -v 200000;', 'yes ' + 'x' * 10000, scratch / 'other'
    if fed('true', '--version').returncode:  # a sanitizer needs more address space
        return
    run('--joblog', log, '--', 'true', ':::', 'a')
    for options, sources in (['--halt', 'soon,fail=1%'], []), (['--resume', '--joblog', log], []), \
            (['--link'], []), ([], [':::', 'a', '::::', '-']):
        done = fed(line, '--dry-run', *options, '--', 'echo', *sources)
        yield (done.returncode == 255 and 'the memory limit of 48 MiB' in done.stderr, done), \
            f'so is an endless list that has to be held in memory: {(options or sources)[0]}'


def marks(scratch):
    shared = scratch / 'shared'
    shared.mkdir()
    with harness.start(BUILD / 'tools/peer-run', '--shared', '.', '--', 'true', stdin=subprocess.PIPE,
                       cwd=shared) as killed:
        left = harness.wait_for(lambda: [*shared.iterdir()])
        done = run('--shared', '.', '--', 'true', ':::', 'a', cwd=shared)
        yield ([*shared.iterdir()] == left, done), 'the marker file of --shared stays while its run goes on'
        killed.kill()
    harness.wait_for(lambda: not harness.marked())
    done = run('--shared', '.', '--', 'true', ':::', 'a', cwd=shared)
    yield (not [*shared.iterdir()], done), 'and the next run removes that of a killed one'


def tasks():
    done = run('--quiet', '--', BUILD / 'tests/cluster/work.so', 'print', 'this')
    yield (done.returncode == 0 and done.stdout == b'this', done), 'a task of a module is run as one, behind -- too'


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        for part in (names(), output(), slow_inputs(), ends(scratch), limits(scratch), logs(scratch), first_use(),
                     endless(scratch), marks(scratch), tasks()):
            tap.run((good, what, detail) for (good, detail), what in part)
    return tap.end()


sys.exit(main())
