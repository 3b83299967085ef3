"""The steps that alice takes in a case, and what is observed meanwhile."""

import contextlib
import re
import shutil
import signal
import time

import pytest

from witness import Witness

from . import checks
from .hosts import Site
from .interfaces import JOBLOG, WORDS, logins
from .user import Project

N_SECOND = 6  # tasks of the second user
# Idle time after which a host counts as unused. A paused host is tried again after 16 s at most.
ABSENT_S, EXCUSED_S = 20, 1.5


class Stuck(Exception):
    """A case cannot continue."""


class Run:
    def __init__(self, case, build, prefix, lan, scratch, stack):
        self.case, self.site = case, Site(case, prefix, lan, scratch, stack)
        self.project, self.witness = Project(self.site, build), Witness(self.site)
        self.files_before = {host: set(host.files()) for host in self.site.hosts}
        self.steps, self.absent, self.second = [], set(), None
        self.endless = []  # attempts that are never released, so that peerexec has to kill them
        self.broken_off = set()  # tasks that an accident met in place, and that alice has then run again
        self.has_lasting_logins = case.has('ssh') and case.has('make', 'detached')
        if self.has_lasting_logins:
            self.succeed(self.start('peer-up', '--ssh', logins(case)))

    def start(self, *words):
        self.steps.append(self.site.near.start(
            'alice', *words, log=f'step{len(self.steps)}', directory=self.project.directory,
            USES=' '.join(self.case.words), SHIFT=str(self.case.choice('shift', range(42)))))
        return self.steps[-1]

    def finish(self, process):
        self.witness.holds = lambda attempt: attempt in self.endless
        if not self.witness.wait(process.has_ended):
            raise Stuck(f'{process.words[0]} hangs')
        return process

    def succeed(self, process):
        if self.finish(process).code != 0:
            raise Stuck(f'{process.words[0]} has failed: {process.errors}')
        return process

    def errors(self):
        return ''.join(step.errors for step in self.steps)

    def run_serially(self, n_tasks):
        self.n_tasks = n_tasks
        self.project.reset(n_tasks)
        self.before = self.project.look()
        serial = self.succeed(self.start(*WORDS[self.case.interface](self.case, n_tasks, True)))
        self.answers = serial.output.splitlines()
        self.after = self.project.look()
        assert len(self.answers) == n_tasks

    def submit(self):
        self.project.reset(self.n_tasks)
        self.witness.attempts.clear()
        self.main = self.start(*WORDS[self.case.interface](self.case, self.n_tasks, False))
        if self.case.has('detached') and self.witness.wait(self.main.has_ended) and self.main.code == 0:
            self.main = self.start('peer-run', '--attach', self.main.output.strip())

    def successes(self):
        """Return the numbers of the tasks that were reported as successful."""
        if self.main.code == 0:
            return set(range(1, self.n_tasks + 1))
        if self.case.has('commands'):
            log = self.site.near.root / JOBLOG[1:]
            rows = [line.split('\t') for line in log.read_text().split('\n')[1:-1]] if log.exists() else []
            return {int(row[0]) for row in rows if row[6:8] == ['0', '0']}
        # An interrupted make deletes its targets, and --attach names the commands that it could not commit.
        revoked = re.findall(r"(?:Deleting file 'data/|peer-run: command )(\d+)", self.main.errors) \
            if self.case.has('make', 'detached') else []
        return {int(line.split()[0]) for line in self.main.output.splitlines()} - {*map(int, revoked)}

    def missing(self):
        """Return the hosts that have slots but hold none of alice's tasks, although some have not started."""
        started = {attempt.number for attempt in self.witness.attempts if attempt.number > 0}
        if self.main.has_ended() or len(started) == self.n_tasks:
            return set()
        return {host for host, slots in self.case.slots.items() if slots} - self.absent - \
            {attempt.host for attempt in self.witness.waiting if attempt.number > 0}

    def gather(self):
        """Wait until no host is missing, and note those that do not come."""
        # With -j 1, a command waits for the earlier ones, which may be held: before it starts in place, or else before
        # its commit.
        if self.case.slots['near'] == 1 and self.case.has('commands', 'python') and \
                ('far1' in self.case.in_place or any(attempt.is_released for attempt in self.witness.attempts)):
            self.witness.wait(lambda: not self.missing(), EXCUSED_S)
            return
        self.witness.wait(lambda: all(checks.excuses(self.case, host) for host in self.missing() - {'near'}),
                          ABSENT_S)
        self.witness.wait(lambda: not self.missing(), EXCUSED_S)
        self.absent |= self.missing()

    def start_second_user(self):
        self.second_began_s = time.monotonic()
        self.second_answers = [str(number) for number in range(1, N_SECOND + 1)]
        self.second = self.site.desk.start('bob', 'peer-run', '--not-here', '-k', '--', 'attend -{} && echo {}', ':::',
                                           *self.second_answers, log='bob')

    def settle(self):
        """After SIGKILL, it is the next run that completes an interrupted commit and removes temporary files."""
        if self.case.accident == 'killed':
            self.witness.wait(idle_s=0.2)
            hosts = ['-S', 'far2'] if self.case.has('ssh') and not self.has_lasting_logins else ['--cluster', 'none']
            script = f'import peerexecutor as p; p.PeerExecutor(*{hosts}).submit(int).result()'
            self.succeed(self.start(*['python3', '-c', script] if self.case.has('python') else
                                    ['peer-run', *hosts, '--', 'true', ':::', 'x']))

    def shut_down(self):
        self.site.near.signal('px_dispatch', signal.SIGTERM)  # it would wait 10 s for another compilation
        if self.has_lasting_logins:
            self.succeed(self.start('peer-up', '--stop'))

    def describe(self):
        """Return what a reader of a failure needs to see."""
        attempts = ' '.join(f'{each.number}@{each.host}' for each in self.witness.attempts[-60:])
        processes = [*self.steps[-4:], *filter(None, [self.second])]
        return '\n'.join([f'attempts: {attempts}', *(
            f'$ {" ".join(map(str, each.words))[:150]} -> {each.code}\n' +
            '\n'.join(line[:300] for line in each.errors.splitlines()[-5:]) for each in processes)])

    def collect(self, violations):
        """Return the lines that this generator function yields. A hang is one more, and ends the case."""
        found = []
        try:
            for line in violations(self):
                found.append(line)
        except Stuck as error:
            found.append(f'results: {error}')
        return found

    def fail_on(self, violations, *advice):
        """The hosts' disks vanish with the test, so the project is copied to the directory that a failure retains."""
        if violations:
            with contextlib.suppress(OSError):
                shutil.copytree(self.project.path, self.site.scratch / 'project', symlinks=True)
            pytest.fail('\n'.join([*(line[:700] for line in violations[:6]), self.describe(), *advice]), pytrace=False)
