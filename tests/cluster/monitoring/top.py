"""The view that people have of a cluster of two hosts: peers' answers about their activity, and the text of peer-top.

    top.py BUILD_DIRECTORY      writes TAP

Waits for events only."""

import fcntl
import json
import os
import pathlib
import pty
import re
import signal
import struct
import sys
import tempfile
import termios

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Lan, Peerd, Tap, run, start, wait_for  # noqa: E402
from relay import PORT, Relay  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
TOP = BUILD / 'tools/peer-top'
MODULES = ('tests/cluster/work.so', 'examples/pricing.so')
N_TASKS, TASK_MS = 400, 400
LINES, COLUMNS = 14, 70


def told(peer):
    """Return the activity of each peer in reach, by name."""
    return {answer['name']: answer['activity'] for answer in harness.top(BUILD, peer.address, host=peer.host)
            if 'activity' in answer}


def activity_of(peer, asked):
    """Wait for an answer with the activity of this peer: peer-top leaves out one that is a second late."""
    return wait_for(lambda: told(asked).get(peer.name))


def shown(peer, *options):
    """Run peer-top, and join the lines of each row."""
    done = run(TOP, '--once', '--join', peer.address, *options, host=peer.host)
    done.stdout = done.stdout.replace('\n  ', ' ')
    return done


def submit(peer, module, task, text, *options):
    return start(BUILD / 'tools/peer-run', '--cluster', 'none', '--name', 'submitter', '--slots', 1, '--join',
                 peer.address, *options, BUILD / module, task, text, host=peer.host, stdout=-3, stderr=-3)


def bars(activity, name):
    """All bars of a task."""
    return [bar for lane in activity['lanes'] for bar in lane if bar[0] >= 0 and activity['kinds'][bar[0]] == name]


def is_at_work(activity):
    return any(not bar[3] for bar in bars(activity, 'work.load'))


# ---- activity -------------------------------------------------------------------------------------------

def works(first, second):
    """A job of tasks that take a moment. Nobody but the peers that work for it can reach its submitter."""
    job = submit(first, MODULES[0], 'loads', f'{N_TASKS} {TASK_MS * 1000} 0 8 0')
    wait_for(lambda: all(len(bars(activity_of(peer, first), 'work.load')) > 1 for peer in (first, second)))
    yield True, 'each peer tells what its slots have done'
    there = harness.observe(is_at_work, lambda: activity_of(second, first))  # both slots may be between two tasks
    yield len(there['lanes']) == 2 and is_at_work(there), \
        'a lane for each slot, and what still runs has no end', there['lanes']
    yield all(bar[3] == 0 or bar[3] >= bar[2] for bar in bars(there, 'work.load')), 'times make sense', there['lanes']
    yield len(json.dumps(there, separators=(',', ':'))) < 65536, 'an answer has at most 64 KiB'
    found = wait_for(lambda: [job for job in activity_of(second, first)['jobs']
                              if job['known'] == N_TASKS and job['done']])
    yield 0 < found[0]['done'] < N_TASKS, 'how far the job is', found
    runs = wait_for(lambda: harness.top(BUILD, second.address, '--only', host=second.host)[0]['stats']['subtasks_run'])
    yield runs > 0, 'counters move while the job runs'
    line = r'\nwork\.loads +\S+ +running +\d+ s +\d+/\?(?s:.*)\nwork\.loads +submitter '
    text = harness.observe(lambda shows: re.search(line, shows), lambda: shown(first).stdout)
    yield re.search(line, text), \
        'peer-top names the job, who has submitted it, and how far it is', text
    text = harness.observe(lambda shows: 'work.loads' in shows, lambda: shown(first, '--filter', 'LOADS').stdout)
    yield 'work.loads' in text and f'\n{second.name} ' not in text, 'a filter', text
    job.send_signal(signal.SIGINT)
    job.wait(timeout=harness.TIMEOUT_S)


def fail(first):
    """A job that fails, perhaps at its submitter, which then leaves. What other peers tell of that."""
    job = submit(first, MODULES[1], 'pricing.portfolio', '--desks 40 --fail 17', '--need', 'name!=submitter')
    job.wait(timeout=harness.TIMEOUT_S)
    return [(activity['kinds'][failure['kind']], failure) for activity in told(first).values()
            for failure in activity['failures']]


def fails(first):
    found = fail(first)
    yield found and found[0][0] == 'pricing.price_one' and 'volatility' in found[0][1]['message'], \
        'the task that has failed, and why; not those that needed it', found
    text = shown(first).stdout
    yield re.search(r'\npricing.price_one +(first|second) +\d+ s +1 +instrument 17', text), 'peer-top shows it', text


def goes(scratch, first, lan):
    """Members that leave, vanish and come again."""
    host = lan.host()
    third = Peerd(BUILD, scratch, 'third', '--cluster', 'none', '--listen', f'tcp://{host.address}:*', '--join',
                  first.address, host=host)
    wait_for(lambda: 'third' in told(first))
    third.end()
    gone = wait_for(lambda: [gone for gone in activity_of(first, first)['gone'] if gone['name'] == 'third'])
    yield gone[0]['left'], 'a member that has left', gone
    third.kill()
    with Peerd(BUILD, scratch, 'third', '--cluster', 'none', '--listen', f'tcp://{host.address}:*', '--join',
               first.address, host=host) as again:
        wait_for(lambda: 'third' in told(first))
        again.kill()
        gone = wait_for(lambda: [gone for gone in activity_of(first, first)['gone']
                                 if gone['name'] == 'third' and not gone['left']])
        yield gone[0]['restarts'] == 1, 'one that has restarted, and was killed', gone
        text = shown(first).stdout
        yield re.search(r'\nthird .* stopped responding', text), 'peer-top shows it', text


# ---- peer-top -------------------------------------------------------------------------------------------

def expects(first):
    for options, code, words in ((('--expect', 2), 0, 'PEEREXEC OK - 2 of 2'),
                                 (('--expect', 3), 3, 'CRITICAL - 2 of 3'), (('--sort', 'size'), 2, '')):
        done = shown(first, *options)
        yield done.returncode == code and words in done.stdout, f'{options}: {code}', done
    done = run(TOP, '--expect', 1, '--join', '127.0.0.1:1')
    yield done.returncode == 3 and 'CRITICAL - 0 of 1' in done.stdout, 'nobody answers one that expects some', done


def hidden(scratch, first, lan):
    """A peer that works with others, but that nobody can connect to."""
    host = lan.host()
    with Peerd(BUILD, scratch, 'hidden', '--cluster', 'none', '--listen', f'tcp://{host.address}:*', '--announce',
               f'tcp://{host.address}:1', '--join', first.address, host=host):
        line = r'\nhidden .* no answer at its address, although other peers are in contact'
        text = harness.observe(lambda shows: re.search(line, shows), lambda: shown(first).stdout)
        yield re.search(line, text), 'a peer that does not answer is listed, with the reason', text


def grouped(scratch, first):
    with Peerd(BUILD, scratch, 'zeta', '--cluster', 'none', '--listen', f'tcp://{first.host.address}:*', '--join',
               first.address, host=first.host):
        wait_for(lambda: 'zeta' in told(first))
        rows = [(name, host == '"') for name, host in re.findall(r'^(\w+) +(\S+) +\d+/', shown(first).stdout, re.M)]
        yield rows[:3] == [('first', False), ('zeta', True), ('second', False)], 'peers are grouped by host', rows


def far(scratch, lan):
    host, relay = lan.host(), Relay(lan)
    relay.delay_s = (0.06, 0.06)
    near = f'tcp://{host.address}:{PORT}'
    with Peerd(BUILD, scratch, 'near', '--cluster', 'none', '--listen', near, host=host) as peer, \
            Peerd(BUILD, scratch, 'far', '--cluster', 'none', '--listen', f'tcp://{relay.host.address}:{PORT}',
                  '--join', near, host=relay.host):
        job = submit(peer, 'examples/uts.so', 'uts.tree', '-t 1 -a 3 -d 16 -b 4 -r 19')
        line = r'\nfar .* slow link: \d+ ms round trip to near'
        wait_for(lambda: re.search(line, shown(peer).stdout))
        yield True, 'a slow host is called slow'
        job.send_signal(signal.SIGINT)
        job.wait(timeout=harness.TIMEOUT_S)
    relay.stop()


def look_at_terminal(peer, end):
    """A text that a small terminal gets, all that it got, and how the program ended."""
    pid, terminal = pty.fork()
    if not pid:
        os.environ.update(ENVIRONMENT)
        os.execvp('nsenter', [*peer.host.enter, TOP, '--join', peer.address])
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack('HHHH', LINES, COLUMNS, 0, 0))
    text = b''
    while text.count(b'\033[H') < 4:
        text += os.read(terminal, 65536)
    end(pid, terminal)
    while True:
        try:
            text += os.read(terminal, 65536)
        except OSError:
            break
    status = os.waitpid(pid, 0)[1]
    os.close(terminal)
    return text.split(b'\033[H')[3].decode(), text, status


def explain(_, terminal):
    os.write(terminal, b'?')
    text = b''
    while b'MEANING' not in text:
        text += os.read(terminal, 65536)
    os.write(terminal, b'q')


def fits(first):
    yield look_at_terminal(first, explain)[2] == 0, '? explains the words'
    frame, text, status = look_at_terminal(first, lambda _, terminal: os.write(terminal, b'q'))
    lines = [line.replace('\033[K', '') for line in frame.split('\033[J')[0].split('\n')]
    yield len(lines) <= LINES and all(len(line.rstrip('\r')) <= COLUMNS for line in lines), \
        'text fits the terminal', frame
    yield status == 0 and text.rstrip().endswith(b'\033[?25h'), 'q ends, and the cursor is back', text[-200:]
    _, text, status = look_at_terminal(first, lambda pid, _: os.kill(pid, signal.SIGTERM))
    yield status == signal.SIGTERM and text.rstrip().endswith(b'\033[?25h'), 'so it is after a signal', text[-200:]


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        scratch, hosts = pathlib.Path(directory), [lan.host(), lan.host()]
        options = [('--cluster', 'none', '--listen', f'tcp://{host.address}:*') for host in hosts]
        with Peerd(BUILD, scratch, 'first', *options[0], host=hosts[0], slots=2,
                   modules=MODULES) as first, \
                Peerd(BUILD, scratch, 'second', *options[1], '--join', first.address, host=hosts[1], slots=2,
                      modules=MODULES) as second:
            wait_for(lambda: len(told(first)) == 2)
            tap.run(expects(first), works(first, second), fails(first), fits(first), goes(scratch, first, lan),
                    grouped(scratch, first), hidden(scratch, first, lan), far(scratch, lan))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
