"""The hosts of commands.py: a user with a tree of files on one, and peers on others that cannot see that tree."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import threading

import harness

Run = collections.namedtuple('Run', 'code output errors ends')  # of peer-run
End = collections.namedtuple('End', 'host code signal')  # of a command, from the job log


def as_user(uid):
    """Return words that drop root's privileges. In a user namespace of its own, root's files are this user's."""
    return ['unshare', '--user', f'--map-user={uid}', f'--map-group={uid}'] if uid else []


def executors_of(peer):
    """Return the processes that run tasks, without the reapers that clean up after them."""
    found = []
    for pid in harness.descendants_of(peer.process.pid):
        with contextlib.suppress(OSError):
            found += [pid] * (pathlib.Path(f'/proc/{pid}/comm').read_text() == 'px_exec\n')
    return found


def has_log(pid):
    """An executor has the log of a command open until the submitter has taken the result."""
    with contextlib.suppress(OSError):
        return any('/log-' in os.readlink(entry.path) for entry in os.scandir(f'/proc/{pid}/fd'))
    return False


class Cluster:
    def __init__(self, build, world, scratch, lan, stack):
        self.build, self.scratch, self.key, self.log = build, scratch, scratch / 'key', scratch / 'log'
        self.drawn, self.peers, self.struck = world['peers'], [], None
        self.home = scratch / 'user/home'
        self.start, self.as_user = self.home / 'start', as_user(world['uid'])
        self.set_memory(16 << 30)
        harness.run(build / 'tools/peerd', '--new-key', self.key)
        self.user = self.at(lan.host(), 'submitter', {'home': 'there', **world, 'uid': 0})
        self.environment = self.user['env']
        self.environment.update(HOME=str(self.home), TMPDIR=str(self.home / 'tmp'), PWD=str(self.start),
                                XDG_STATE_HOME=str(scratch / 'state'),
                                XDG_CACHE_HOME=str(scratch / 'submitter'), PATH=f'{scratch}/user/bin:/usr/bin:/bin')
        self.places = [self.at(lan.host(), f'home{number}', peer, scratch / 'user')
                       for number, peer in enumerate(self.drawn)]
        stack.callback(lambda: [peer.kill() for peer in self.peers])
        for number in range(len(self.drawn)):
            self.peers.append(self.begin(number))
        if world['has_neighbour']:
            place = self.at(lan.hosts[0], 'neighbour-home', {'home': 'there', 'locale': {}, 'uid': 3000})
            self.peers.append(self.begin_peer('neighbour', place, 2))

    def set_memory(self, free):
        file = os.open(self.scratch / 'memory', os.O_WRONLY | os.O_CREAT)
        os.pwrite(file, b'MemTotal: %12d kB\nMemAvailable: %12d kB\n' % (4 << 20, free >> 10), 0)
        os.close(file)

    def at(self, host, name, drawn, *hidden):
        """Return what starts a process on a host, with the surroundings that were drawn."""
        hidden += () if drawn.get('has_locales', True) else ('/usr/lib/locale',)
        masked = harness.Masked(host, *hidden, script=f'mount --bind {self.scratch}/memory /proc/meminfo')
        masked.enter += as_user(drawn['uid'])
        user = harness.user_at(masked, self.scratch / name)
        (self.scratch / name / 'tmp').mkdir()
        environment = {name: value for name, value in user['env'].items() if not re.match('LANG|LC_|HOME$', name)}
        home = {'there': {'HOME': str(self.scratch / name)}, 'missing': {'HOME': '/none/home'}, '': {'HOME': ''}}
        environment.update(drawn['locale'], **home.get(drawn['home'], {}), TMPDIR=str(self.scratch / name / 'tmp'))
        if drawn['home'] != 'there':  # or root would find the real home, or make the missing one
            environment['XDG_CACHE_HOME'] = str(self.scratch / name)
        return {'host': masked, 'env': environment}

    def begin_peer(self, name, place, slots, *options):
        joins = [word for peer in self.peers if peer.process.poll() is None for word in ('--join', peer.address)]
        return harness.Peerd(self.build, self.scratch, name, '--key', self.key, '--listen',
                             f'tcp://{place["host"].address}:*', *joins, *options, slots=slots, modules=(),
                             cwd=self.scratch, **place)

    def begin(self, number):
        drawn = self.drawn[number]
        return self.begin_peer(f'w{number}', self.places[number], drawn['slots'], '--input-mib', drawn['limits'][0],
                               '--result-mib', drawn['limits'][1])

    def wait_for_moment(self, moment, peer, is_over):
        """Wait until the run starts, until the peer hands in a result, or until a commit begins, whose first change is
        that of the ledger. Return False if the run is over first."""
        executors = []
        while not is_over.wait(0.001 if executors else 0.005):
            executors = executors or executors_of(peer)
            if any(map(has_log, executors)) if moment == 'log' else \
                    moment == 'start' or (self.start / 'shared/ledger').stat().st_size:
                return True
        return False

    def strike(self, fault, is_over):
        peer = self.peers[fault['peer']]
        if not self.wait_for_moment(fault['moment'], peer, is_over) or is_over.wait(fault['delay_ms'] / 1000):
            return
        self.struck = fault['moment']
        if fault['how'] == 'executors':  # as when the kernel is short of memory
            harness.signal_all(executors_of(peer), signal.SIGKILL)
        else:
            peer.signal(getattr(signal, fault['how']))

    @contextlib.contextmanager
    def suffering(self, fault):
        """Have something happen to a peer. It is there again in the end."""
        self.struck, is_over = None, threading.Event()
        thread = threading.Thread(target=lambda: fault and self.strike(fault, is_over))
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()
            if self.struck and fault['how'] != 'executors':
                if fault['how'] == 'SIGTERM':
                    self.peers[fault['peer']].process.wait(timeout=harness.TIMEOUT_S)
                self.peers[fault['peer']].kill()
                self.peers[fault['peer']] = self.begin(fault['peer'])

    def ends(self):
        lines = self.log.read_text(errors='replace').split('\n')[1:-1] if self.log.exists() else []
        rows = [line.split('\t') for line in lines]
        found = {int(row[0]): End(row[1], int(row[6]), int(row[7])) for row in rows}
        assert len(found) == len(rows), f'a command is in the job log twice: {lines}'
        return found

    def run(self, words, pieces=(b'',), fault=None, around=(), **streams):
        """Run peer-run. Each piece of its input comes when some commands have ended."""
        self.log.unlink(missing_ok=True)
        joins = [word for peer in self.peers for word in ('--join', peer.address)]
        log = [] if '--joblog' in words else ['--joblog', self.log]
        with self.suffering(fault):
            process = harness.start(*around, *self.as_user, self.build / 'tools/peer-run', '--key', self.key, *joins,
                                    '-k', *log, *words, cwd=self.start, text=False, stdin=subprocess.PIPE, **self.user,
                                    **{'stdout': subprocess.PIPE, 'stderr': subprocess.PIPE, **streams})
            try:
                for piece in pieces[:-1]:
                    with contextlib.suppress(BrokenPipeError, TimeoutError):
                        n_ended = len(self.ends())
                        os.write(process.stdin.fileno(), piece)
                        harness.wait_for(lambda n=n_ended: len(self.ends()) > n, 1)
                output, errors = process.communicate(pieces[-1], harness.TIMEOUT_S)
            except subprocess.TimeoutExpired as late:
                process.terminate()
                logs = [peer.log.read_text()[-2000:] for peer in self.peers]
                raise TimeoutError('\n'.join([str(words)[:3000], str(process.communicate()[1])[-2000:],
                                              str(self.ends()), str(fault), *logs])) from late
        return Run(process.returncode, output, errors, self.ends())
