"""A first program on two hosts with a peerd each, as the README makes them: how it is spread, what it prints, and how
its mistakes are named. Each host has the same two processors, or one.

    beginner.py BUILD_DIRECTORY      writes TAP"""

import fcntl
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import termios

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MANUAL = pathlib.Path(__file__).parents[3] / 'docs'
PROGRAM = BUILD / 'tests/cluster/beginner'
POINTER = 'the input contains a pointer, which is not valid on another host'
PROCESSORS = sorted(os.sched_getaffinity(0))[:2]


class Hosts:
    def __init__(self, scratch, lan):
        self.scratch = scratch
        self.a, self.b = (harness.user_at(lan.host(), scratch / f'home-{name}') for name in 'ab')
        self.a['env']['HOST'], self.b['env']['HOST'] = 'ab'

    def peerd(self, name, *arguments):
        return Peerd(BUILD, self.scratch, name, *arguments, slots=None, modules=(), **getattr(self, name))

    def command(self, way, n, ms, *options):
        return PROGRAM, way, n, ms, tempfile.mkdtemp(dir=self.scratch), *options

    def run(self, *arguments, together=0):
        return harness.run(*self.command(*arguments), together, **self.a)


def counted_once(hosts, n):
    halves = ['a'] * n + ['b'] * n
    hosts.run('host', 2 * n, 100, '--px-want', 2)  # both have the program from now on
    done = hosts.run('host', 2 * n, 100, together=2 * n)
    yield sorted(done.stdout.split()) == halves and not done.stderr, 'each host runs as much as it has processors', done
    together = f'touch {{}}; until [ $(ls | wc -l) = {2 * n} ]; do sleep 0.02; done; ip -o -4 address show eth0'
    done = harness.run(BUILD / 'tools/peer-run', '--shared', '.', '--', together, ':::', *range(2 * n),
                       cwd=tempfile.mkdtemp(dir=hosts.scratch), **hosts.a)
    yield done.stdout.count(hosts.a['host'].address + '/') == n and not done.stderr, 'so it is with commands', done
    done = hosts.run('host', 1 + 2 * n, 100, '--px-slots', 1, together=1 + 2 * n)
    yield sorted(done.stdout.split()) == ['a'] + halves, 'slots that are set by number count by themselves', done


def yields(hosts, peer, n):
    """The peerd of a host offers no processor that a program there uses, unless that program is stopped."""
    command = hosts.command('host', n, 60000, '--px-cluster', 'none')
    with harness.start(*command, **hosts.a) as program:
        try:
            wait_for(lambda: len(os.listdir(command[4])) == n)
            asks = hosts.command('host', 2, 400, '--px-slots', 1, '--px-need', 'name=a')
            with harness.start(*asks, stdout=subprocess.PIPE, **hosts.b) as asker:
                wait_for(lambda: is_reserved(hosts, peer))
                yield not os.listdir(asks[4]), 'a peerd is busy while a program uses the processors of its host'
                program.send_signal(signal.SIGSTOP)
                yield asker.communicate(timeout=harness.TIMEOUT_S)[0] == 'a\na\n', 'but not if that program is stopped'
        finally:
            program.kill()


def is_reserved(hosts, peer):
    done = harness.run(BUILD / 'tools/peer-top', '--once', '--json', '--only', '--join', peer.address,
                       '--cluster', 'cluster', **hosts.a)
    return re.search('"reservations": [1-9]', done.stdout)


def is_idle(pid):
    """Return whether all threads sleep. Two equal readings show that none has run in between."""
    def read():
        text = ''.join(path.read_text() for path in pathlib.Path(f'/proc/{pid}/task').glob('*/status'))
        return re.findall(r'State:\s*(\w)', text), re.findall(r'ctxt_switches:\s*(\d+)', text)
    first = read()
    return set(first[0]) == {'S'} and first == read()


def hears(hosts):
    """The program is alone in this network, so it has the first seat. Unread datagrams count against their sender."""
    command = hosts.command('host', 1, 60000, '--px-cluster', 'none')
    with harness.start(*command) as program, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        def is_unread():
            return any(fcntl.ioctl(sender, termios.TIOCOUTQ, bytes(4)))

        try:
            wait_for(lambda: os.listdir(command[4]))
            n_missed = 0
            for _ in range(50):
                sender.sendto(b'?', '\0peerexec/seat/0')
                while is_unread() and not is_idle(program.pid):
                    os.sched_yield()
                n_missed += is_unread()
            yield not n_missed, 'a program reads all datagrams of its neighbours before it sleeps', n_missed
        finally:
            program.kill()


def mistakes(hosts):
    done = hosts.run('pointer', 12, 100, '--px-slots', 1, together=2)
    yield POINTER in done.stderr, 'a pointer in an input is named', done
    done = hosts.run('null', 12, 100, '--px-slots', 1, '--px-need', 'name=b')
    yield 'signal 11' in done.stderr and POINTER not in done.stderr, 'another crash is not blamed on it', done
    (hosts.scratch / 'memory').write_text('MemTotal: 262144 kB\nMemAvailable: 4194304 kB\n')
    small = harness.Masked(hosts.a['host'], script=f'mount --bind {hosts.scratch}/memory /proc/meminfo')
    for options in (('--px-slots', 1, '--px-cluster', 'none'), ('--px-cluster', 'none')):
        done = harness.run(*hosts.command('endless', 0, 0, *options), **{**hosts.a, 'host': small})
        yield done.returncode == 1 and 'memory limit of 16 MiB (1/16 of the total memory)' in done.stderr, \
            'a task that spawns itself for ever fails', done


def printing(hosts):
    away = '--px-need', 'name=b'
    done = hosts.run('prints', 12, 50, *away)
    yield sorted(done.stdout.splitlines()) == sorted(f'out {i} \033[1m' for i in range(12)), \
        'standard output of tasks arrives as it was written, once, although one has crashed', done
    yield sorted(re.findall(r'^error (\d+)$', done.stderr, re.M), key=int) == [*map(str, range(12))], \
        'so does standard error', done
    yield done.returncode == 0 and re.search('recover from these failures:\n.*signal 11', done.stderr), \
        'a crash that was survived is listed', done
    for options in (('--px-slots', 1), ('--px-slots', 1, '--px-processes')):
        done = hosts.run('late', 24, 50, *options)
        yield sorted(done.stdout.splitlines()) == sorted(f'out {i}' for i in range(24)), \
            f'a late subtask that is repeated prints once: {options}', done
    done = hosts.run('overtakes', 12, 50, '--px-slots', 1, '--px-need', 'name!=a')  # so the program itself repeats it
    yield sorted(done.stdout.splitlines()) == sorted(f'{end} {i}' for i in range(12) for end in ('begin', 'end')), \
        'also if the first attempt finishes while the repeat runs', done
    done = hosts.run('floods', 3, 0, *away)
    lines = done.stdout.splitlines()
    yield done.returncode == 0 and sorted(lines[:-3]) == [f'{k} {i:0990}' for k in range(3) for i in range(12000)], \
        'much text arrives whole', (len(lines), done.stderr)


def needs(hosts, n):
    done = hosts.run('looks_up', 6, 0, '--px-need', 'name=b')
    yield done.stdout.splitlines() == [f'b {i * i} {3 << 20} {100 - i}' for i in range(6)], \
        'another host has the shared data, and the table of PX_PROGRAM_INIT', done
    for options, n_hosts in ((('--px-cluster', 'none'), 1), ((), 2)):
        done = hosts.run('global', 4 * n, 400, '--px-processes', *options, together=n_hosts * n)
        rows = [line.split() for line in done.stdout.splitlines()]
        yield [row[1] for row in rows] == [*map(str, range(4 * n))] and len({row[2] for row in rows}) >= n_hosts * n, \
            f'with --px-processes each slot has its own globals, on {n_hosts} hosts', done
    done = hosts.run('host', 2, 300, '--px-bar')
    yield re.fullmatch(r'\[#+\] 100%  2/2 subtasks  \d+ s\n', done.stderr), '--px-bar shows the progress', done
    listed = set(re.findall('--px-[a-z-]+', harness.run(PROGRAM, '--px-help').stdout))
    told = set(re.findall('--px-[a-z-]+', ''.join(page.read_text() for page in MANUAL.glob('*.md'))))
    yield '--px-slots' in listed and told <= listed, '--px-help lists the options of the manual', told - listed


def main():
    harness.enter_own_network()
    os.sched_setaffinity(0, PROCESSORS)
    tap = Tap()
    with tempfile.TemporaryDirectory() as folder, Lan() as lan:
        hosts = Hosts(pathlib.Path(folder), lan)
        with hosts.peerd('a', '--new-cluster') as first:
            shutil.copytree(hosts.scratch / 'home-a/.config', hosts.scratch / 'home-b/.config')
            told = harness.run(BUILD / 'tools/peer-top', '--once', '--json', **hosts.a).stdout
            n = int(re.search(r'"slots": (\d+)', told)[1])
            with hosts.peerd('b'):
                tap.run(counted_once(hosts, n), yields(hosts, first, n), hears(hosts), mistakes(hosts),
                        printing(hosts), needs(hosts, n))
    return tap.end()


sys.exit(main())
