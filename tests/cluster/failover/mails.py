"""Subtasks that start at most once, on real peers: one is killed, tasks crash, the root runs again.

    mails.py BUILD_DIRECTORY      writes TAP"""

import contextlib
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import Peerd, Tap, run, start, wait_for  # noqa: E402

N_HOSTS, N_MAILS, MAIL_MS = 3, 12, 300
N_SHORT, SHORT_MS = 400, 2  # so short that several travel together
DETECT_MS = 1000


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
                self.build, self.directory, f'host-{i}', '--log-level', 'debug', '--detect-ms', DETECT_MS, *join,
                modules=('tests/cluster/mails.so',))))

    def command(self, task, n=N_MAILS, each_ms=MAIL_MS):
        return (self.build / 'tools/peer-run', '--quiet', '--join', self.hosts[0].address,
                self.module, f'mails.{task}', f'{n} {each_ms} {self.folder}')

    def starts(self):
        """The hosts at which each mail has been started."""
        return {file.name: file.read_text().split() for file in self.folder.iterdir()}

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
        said = cluster.directory / 'said'
        with said.open('w') as output:
            job = start(*cluster.command('all'), stdout=output, stderr=output)
        victim = cluster.hosts[1]
        wait_for(lambda: [victim.name] in cluster.starts().values() or job.poll() is not None)
        victim.kill()
        job.wait()
        text, starts = said.read_text(), cluster.starts()
        sent, lost = counts(text)
        yield all_once(starts) and len(starts) >= sent, 'a host is killed, and nothing starts twice', \
            f'{starts}\n{text}\n{cluster.logs()}'
        yield lost and sent + lost == N_MAILS and text.count(f'lost with peer {victim.name},') == lost, \
            'what it had is lost, and the message names it', f'{text}\n{cluster.logs()}'


def mails_crash(build):
    with Cluster(build) as cluster:
        done, starts = run(*cluster.command('crashing')), cluster.starts()
        crashed = sum('host-' in hosts[0] for hosts in starts.values())
        yield all_once(starts) and crashed and counts(done.stdout) == (N_MAILS - crashed, crashed), \
            'a subtask that crashes is not started again', f'{starts}\n{done}\n{cluster.logs()}'
        yield 'signal 6 in task mails.mail' in done.stdout, 'and its message says how it ended', done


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
