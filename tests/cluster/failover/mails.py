"""Subtasks that start at most once, on real peers: one is killed, tasks crash, the root runs again.

    mails.py BUILD_DIRECTORY      writes TAP"""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import TIMEOUT_S, Peerd, Tap, look, run, start, wait_for  # noqa: E402

N_HOSTS, N_MAILS, MAIL_MS = 3, 12, 300
N_SHORT, SHORT_MS = 400, 2  # so short that several travel together


class Cluster(contextlib.ExitStack):
    def __init__(self, build):
        super().__init__()
        self.build = pathlib.Path(build).resolve()
        self.module = self.build / 'tests/cluster/mails.so'
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.folder = self.directory / 'mails'
        self.folder.mkdir()
        self.hosts = []
        for i in range(N_HOSTS):
            join = ['--join', self.hosts[0].address] if self.hosts else []
            self.hosts.append(self.enter_context(Peerd(
                self.build, self.directory, f'host-{i}', '--log-level', 'debug', *join,
                modules=('tests/cluster/mails.so',))))

    def command(self, task, n=N_MAILS, each_ms=MAIL_MS):
        return (self.build / 'tools/peer-run', '--quiet', '--slots', 1, '--join', self.hosts[0].address,
                self.module, f'mails.{task}', f'{n} {each_ms} {self.folder}')

    def starts(self):
        """The hosts at which each mail has been started."""
        return {file.name: file.read_text().split() for file in self.folder.iterdir()}

    def run_held(self, task, host, then=lambda: None):
        """Run a job whose mails are held until this host runs one, and `then` was called. Return its output and the
        starts. The file of each mail is a FIFO, which blocks the mail until there is a reader."""
        fifos = [self.folder / str(number) for number in range(N_MAILS)]
        for fifo in fifos:
            os.mkfifo(fifo)
        job = self.enter_context(start(*self.command(task), stdout=subprocess.PIPE, stderr=subprocess.STDOUT))
        self.callback(job.kill)
        wait_for(lambda: (status := look(self.build, host.address, None)) and status['runs'])
        then()
        readers = [self.enter_context(open(os.open(fifo, os.O_RDONLY | os.O_NONBLOCK), 'rb')) for fifo in fifos]
        text = job.communicate(timeout=TIMEOUT_S)[0]
        return text, {fifo.name: (reader.read() or b'').decode().split() for fifo, reader in zip(fifos, readers)}

    def logs(self):
        return ''.join(host.log.read_text() for host in self.hosts)


def all_once(starts):
    """Whether nobody has started twice. A process may end before it has written the name of its host."""
    return all(len(hosts) <= 1 for hosts in starts.values())


def counts(text):
    """How many mails were sent, and how many were lost."""
    found = re.search(r'sent (\d+) lost (\d+)', text)
    return (int(found[1]), int(found[2])) if found else (0, 0)


def nothing_wrong(build):
    with Cluster(build) as cluster:
        done, starts = run(*cluster.command('all', N_SHORT, SHORT_MS)), cluster.starts()
        yield all_once(starts) and len(starts) == N_SHORT and counts(done.stdout) == (N_SHORT, 0), \
            'if nothing goes wrong, each subtask starts once and none is lost', f'{done}\n{cluster.logs()}'


def host_killed(build):
    with Cluster(build) as cluster:
        victim = cluster.hosts[1]
        text, starts = cluster.run_held('all', victim, victim.kill)
        sent, lost = counts(text)
        elsewhere = [host for hosts in starts.values() for host in hosts if host != victim.name]
        yield all_once(starts) and len(elsewhere) == sent, 'a host is killed, and nothing starts twice', \
            f'{starts}\n{text}\n{cluster.logs()}'
        yield lost and sent + lost == N_MAILS and text.count(f'lost with peer {victim.name},') == lost, \
            'what it had is lost, and the message names it', f'{text}\n{cluster.logs()}'


def mails_crash(build):
    with Cluster(build) as cluster:
        text, starts = cluster.run_held('crashing', cluster.hosts[0])
        crashed = sum(host.startswith('host-') for hosts in starts.values() for host in hosts)
        yield all_once(starts) and crashed and counts(text) == (N_MAILS - crashed, crashed), \
            'a subtask that crashes is not started again', f'{starts}\n{text}\n{cluster.logs()}'
        yield 'signal 6 in task mails.mail' in text, 'and its message says how it ended', text


def root_crashes(build):
    with Cluster(build) as cluster:
        done, starts = run(*cluster.command('doomed')), cluster.starts()
        yield all_once(starts) and starts, 'a root that crashes does not start its subtasks again', f'{starts}\n{done}'
        yield done.returncode and 'this task has run before' in done.stderr, 'but fails, and says why', done


def may_run_again(build):
    with Cluster(build) as cluster:
        done = run(*cluster.command('nested'))
        yield not cluster.starts() and 'this task may run again' in done.stderr, \
            'a subtask that may run again cannot have such subtasks', done


def main():
    tap = Tap()
    build = sys.argv[1]
    tap.run(nothing_wrong(build), host_killed(build), mails_crash(build), root_crashes(build), may_run_again(build))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
