"""Programs that stay, by peer-run --server.

    commands_server.py BUILD_DIRECTORY      writes TAP"""

import pathlib
import signal
import struct
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN = (BUILD / 'tools/peer-run', '--cluster', 'none', '--persistent')
NUMBERS = [str(number) for number in range(1, 201)]
LINES = ''.join(f'{number}\n' for number in NUMBERS)


def run(*arguments, **more):
    return harness.run(*RUN, *arguments, **more)


def packets(*texts):
    return b''.join(struct.pack('>I', len(text)) + text for text in texts)


def codes_of(log):
    """Exit code and signal of each task."""
    return {line.split('\t')[0]: tuple(line.split('\t')[6:8]) for line in log.read_text().splitlines()[1:]}


def answers():
    done = run('-k', '--', 'cat', input=LINES, stdin=None)
    yield (done.stdout == LINES and done.returncode == 0, done), 'each line is answered, in order'
    done = run('-j', '2', '--', 'while read line; do echo {%} $$; done', input=LINES, stdin=None)
    programs = set(done.stdout.splitlines())
    yield (len(done.stdout.splitlines()) == 200 and {line[0] for line in programs} <= {'1', '2'} and len(programs) <= 2,
           done), 'by one program for each slot'
    done = run('-k', '--', 'cat', ':::', 'a b', 'c', ':::', '1', '2')
    yield (done.stdout == 'a b\t1\na b\t2\nc\t1\nc\t2\n', done), 'several inputs are one line, with tabs between them'
    texts = (b'', b'\0\n\xff', bytes(5000000), b'end')
    done = run('-k', '--packets', '--', 'cat', input=packets(*texts), stdin=None, text=False)
    yield (done.stdout == packets(*texts), (done.returncode, done.stderr, len(done.stdout))), 'packets have any bytes'
    done = run('-k', '--', 'while read line; do echo "e$line" >&2; echo $line; done', input=LINES, stdin=None)
    yield (done.stderr == ''.join(f'e{number}\n' for number in NUMBERS), done), 'standard error comes with its task'


def ends(scratch):
    done = run('-k', '--', 'read line; echo $line', input=LINES, stdin=None)
    yield (done.stdout == LINES and not done.stderr and done.returncode == 0, done), \
        'a program may end after any answer'
    done = run('-k', '--', 'read line; echo $line; exit 3', ':::', *NUMBERS[:40])
    yield (done.stdout.split() == NUMBERS[:40] and done.returncode == 0, done), 'with whatever exit code'
    done = run('-k', '--', 'read line; exec <&-; echo $line; sleep 60', ':::', *NUMBERS[:4])
    yield (done.stdout.split() == NUMBERS[:4] and done.returncode == 0, done), 'or close its input'
    log = scratch / 'log'
    script = 'while read line; do case $line in ' \
             'silent) exit 0;; code) exit 3;; killed) kill -9 $$;; two) printf "1\\n2\\n";; late) sleep 60;; ' \
             '*) echo $line;; esac; done'
    names = ('a', 'silent', 'b', 'code', 'c', 'killed', 'd', 'two', 'e', 'late', 'f')
    began = time.monotonic()
    done = run('-j', '1', '-k', '--timeout', '2', '--joblog', log, '--', script, ':::', *names)
    yield (done.stdout == 'a\nb\nc\nd\ne\nf\n' and done.returncode == 5, done), 'others have failed, and only they'
    codes = codes_of(log)
    yield ([codes[number] for number in ('2', '4', '6', '8', '10')]
           == [('1', '0'), ('3', '0'), ('0', '9'), ('1', '0'), ('-1', '0')], codes), 'the log says how'
    yield (log.read_text().splitlines()[1].endswith('\ta'), log.read_text()), 'and names the task by its line'
    yield ('exited without an answer' in done.stderr and 'more than one answer' in done.stderr, done), 'and it is said'
    yield (time.monotonic() - began < 30, done), 'a program that hangs is ended'
    tries = scratch / 'tries'
    done = run('--retries', '3', '--', f'read line; echo >> {tries}; exit 5', ':::', 'a')
    yield (done.returncode == 1 and tries.read_text() == '\n\n\n', done), '--retries starts it again'
    done = run('--', 'no-such-program', ':::', 'a')
    yield (done.returncode == 1 and 'no-such-program: No such file' in done.stderr, done), 'a missing program is named'


def unasked():
    """Text that a program prints before it reads a task is no answer, however soon it reads."""
    reader = 'while read line; do echo "<$line>"; done'
    python = 'import sys\nfor line in sys.stdin: print("<" + line.strip() + ">", flush=True)'
    long = 'x' * 20000
    for what, script, tasks, shown in (
            ('a greeting', f'echo ready; {reader}', ('a', 'b'), 'ready'),
            ('two lines', f'echo one; echo two; {reader}', ('a',), 'one'),
            ('a prompt', f'printf "> "; {reader}', ('a', 'b'), '> '),
            ('control bytes', f'printf "\\033[7m\\n"; {reader}', ('a',), '?[7m'),
            ('before an empty task', f'echo ready; {reader}', ('', ''), 'ready'),
            ('before a long task', f'echo ready; exec {sys.executable} -c \'{python}\'', (long,), 'ready'),
            ('without reading', 'echo ready', ('a', 'b'), 'ready')):
        done = run('-k', '--', script, ':::', *tasks)
        yield (not done.stdout and done.returncode == len(tasks) and f'read its task: "{shown}' in done.stderr, done), \
            f'no answer: {what}'
    script = 'while read line; do echo "$line"; sleep 0.01; echo "late $line"; done'
    done = run('-j', '1', '-k', '--tag', '--', script, ':::', *NUMBERS[:6])
    pairs = [line.split('\t') for line in done.stdout.splitlines()]
    yield (0 < done.returncode == 6 - len(pairs) and all(task == answer for task, answer in pairs)
           and ': "late ' in done.stderr, done), 'no answer: more about the task before'
    done = run('-k', '--packets', '--', 'printf "\\0\\0\\0\\2hi"; exec cat', input=packets(b'a', b'b').decode(),
               stdin=None)
    yield (done.returncode == 2 and not done.stdout, done), 'no answer: a packet'
    done = run('-k', '--', 'cat', ':::', '', 'a', long, '', 'b')
    yield (done.stdout == f'\na\n{long}\n\nb\n' and done.returncode == 0, done), \
        'but a program may answer a line in parts'


def many(scratch):
    """Short tasks travel together, and each still has an end of its own."""
    log = scratch / 'log'
    inputs = [str(number) for number in range(6000)]
    script = 'import os, sys\nfor line in sys.stdin:\n' \
             '    if line.endswith("777\\n"): os.kill(os.getpid(), 9)\n' \
             '    print("x" * 3000000 if line.endswith("555\\n") else line.strip(), flush=True)'
    done = run('-k', '--joblog', log, '--', sys.executable, '-c', script,
               input='\n'.join(inputs) + '\n', stdin=None)
    wanted = ['x' * 3000000 if number.endswith('555') else number for number in inputs if not number.endswith('777')]
    yield (done.stdout.split() == wanted and done.returncode == 6, (done.returncode, done.stderr[-1000:])), \
        'of many short tasks, only those fail whose program dies'
    failed = {number for number, codes in codes_of(log).items() if codes != ('0', '0')}
    yield (failed == {str(number + 1) for number in range(777, 6000, 1000)}, failed), 'and the log has them'


def mistakes():
    for arguments, why in ((('--', 'cat', '{}', ':::', 'a'), 'standard input'), (('--', ':::', 'a'), 'needs a program'),
                           (('--', 'cat', ':::', 'a\nb'), '--packets'),
                           (('--packets', '--', 'cat', ':::', 'a'), 'standard input'),
                           (('--packets', '-0', '--', 'cat'), 'cannot be combined with')):
        done = run(*arguments)
        yield (done.returncode == 255 and why in done.stderr, done), f'refused: {arguments}'
    done = run('--packets', '--', 'cat', input='text', stdin=None)
    yield (done.returncode == 255 and 'packet 1' in done.stderr, done), 'text is no packet'
    done = run('--packets', '--', 'cat', input='\0\0\0\5abc', stdin=None)
    yield (done.returncode == 255 and 'ends in the middle of this packet' in done.stderr, done), \
        'a packet may not end too early'


def ask(process):
    """The process id of the program that answers."""
    process.stdin.write('a\n')
    process.stdin.flush()
    return int(process.stdout.readline())


def start(*options):
    return harness.start(*RUN, *options, '--', 'while read line; do echo $$; done', stdin=subprocess.PIPE,
                         stdout=subprocess.PIPE)


def pauses(scratch):
    with Peerd(BUILD, scratch, 'w', '--cluster', 'none', modules=()) as peer:
        for options, where in ((), 'here'), (('--join', peer.address, '--not-here'), 'at another peer'):
            process = start('-j', '1', *options)
            programs = set()
            for _ in range(3):
                programs.add(ask(process))
                time.sleep(0.3)  # longer than a process stays for any other job
            yield (len(programs) == 1, programs), f'a program {where} survives a pause'
            began = time.monotonic()
            process.stdin.close()
            process.wait(harness.TIMEOUT_S)
            harness.wait_for(lambda: not programs & set(harness.marked()))
            yield (time.monotonic() - began < 5, time.monotonic() - began), 'and ends with the job'


def in_process(scratch):
    with Peerd(BUILD, scratch, 'p', '--cluster', 'none', '--in-process', modules=['tools/px_command.so']) as peer:
        done = run('--join', peer.address, '--not-here', '--', 'cat', ':::', 'a')
        yield (done.returncode == 255 and 'need executor processes' in done.stderr, done), \
            'no program is started where nobody would end it'


def lost(scratch):
    """A peer freezes, and another one is killed, while they have tasks."""
    with harness.workers(BUILD, scratch, [None] * 3) as peers:
        process = harness.start(*RUN, '-k', '-j', '1', '--join', peers[0].address, '--',
                                'while read line; do sleep 0.02; echo $line; done', stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE)
        process.stdin.write(LINES)
        process.stdin.close()
        read = [process.stdout.readline() for _ in range(30)]
        peers[1].signal(signal.SIGSTOP)
        read += [process.stdout.readline() for _ in range(30)]
        peers[2].kill()
        read += process.stdout.readlines()
        yield (process.wait(harness.TIMEOUT_S) == 0 and ''.join(read) == LINES, (process.returncode, read)), \
            'a host freezes, one is lost, and no answer is lost or doubled'


def killed():
    for victim in ('peer-run', 'px_exec'):
        process = start()
        program = ask(process)
        if victim == 'peer-run':
            process.kill()
        else:
            harness.signal_all([pid for pid, words in harness.marked().items() if 'px_exec' in words], signal.SIGKILL)
            process.stdin.close()
        process.wait(harness.TIMEOUT_S)
        harness.wait_for(lambda: program not in harness.marked())
        yield (True, ''), f'after kill -9 of {victim}, its programs end'


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        parts = (answers(), ends(scratch), unasked(), many(scratch), mistakes(), pauses(scratch), in_process(scratch),
                 lost(scratch), killed())
        for part in parts:
            tap.run((good, what, detail) for (good, detail), what in part)
    return tap.end()


sys.exit(main())
