"""Accidents that happen to the processes of a peer.

    processes.py BUILD_DIRECTORY      writes TAP

Waits for events only: files renamed, processes ended."""

import pathlib
import resource
import shutil
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
sys.path.append(str(pathlib.Path(__file__).parents[1] / 'failover'))
import harness  # noqa: E402
from gate import Gate  # noqa: E402
from harness import Peerd, Tap, children_of, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
TOOLS, UTS = BUILD / 'tools', BUILD / 'examples/uts.so'
WORK = 'tests/cluster/work.so'
MEMORY = 300 << 20
COUNTS = 'nodes 4130071\nleaves 3305118\ndepth 10\n'


def peer_run(*arguments, **more):
    return harness.run(TOOLS / 'peer-run', '--quiet', *arguments, **more)


def top(peer):
    return wait_for(lambda: harness.look(BUILD, peer.address, None))


def answers(done, what):
    return done.returncode == 0 and done.stdout == COUNTS, what, f'{done.returncode}: {done.stdout} {done.stderr}'


# ---- who starts a program may have it ignore SIGCHLD ------------------------------------------------------

def ignore_sigchld():
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)


def deaths_that_nobody_tells(scratch):
    ignored = {'preexec_fn': ignore_sigchld}
    with Peerd(BUILD, scratch, 'deaf', **ignored) as peer:
        for k in range(2):
            yield answers(peer_run('--join', peer.address, UTS, 'tree'), f'a peerd that ignores SIGCHLD: job {k + 1}')
            harness.signal_all(children_of(peer.process.pid), signal.SIGKILL)
            wait_for(lambda: not children_of(peer.process.pid))
        yield peer.end() == 0, 'and it leaves when it is told to'
    for name, command in (('peer-run --local', [TOOLS / 'peer-run', '--quiet', '--local', '2', UTS, 'tree']),
                          ('px_main --px-local', [BUILD / 'examples/uts', '--px-local', '2'])):
        done = harness.run(*command, **ignored)
        yield done.returncode == 0, f'{name} with SIGCHLD ignored ends', f'{done.returncode}: {done.stderr}'


# ---- an upgrade -------------------------------------------------------------------------------------------

class Installation:
    """An installation of the test's own, which it can replace."""

    def __init__(self, directory):
        self.folder = directory
        for name, files in (('tools', ('peerd', 'px_exec', 'px_device')), ('src', ('libpeerexec.so.0',)),
                            ('tests/cluster', ('work.so',))):
            (directory / name).mkdir(parents=True)
            for file in files:
                shutil.copy(BUILD / name / file, directory / name)

    def remove(self):
        for name in ('tools', 'src', 'tests'):
            shutil.rmtree(self.folder / name)

    def replace(self):
        """By a release that this one cannot work with."""
        for file in ('tools/px_exec', 'src/libpeerexec.so.0', 'tests/cluster/work.so'):
            new = self.folder / 'new'
            new.write_text('#!/bin/sh\nexit 3\n')
            new.chmod(0o755)
            new.rename(self.folder / file)


def upgrades(scratch):
    """A peer goes on with the files that it has begun with."""
    for name, change in (('replaced', Installation.replace), ('removed', Installation.remove)):
        installation = Installation(scratch / f'{name}-files')
        with Peerd(installation.folder, scratch, name, '--devices', 'none', modules=[WORK]) as peer:
            change(installation)
            job = harness.run(BUILD / 'tests/cluster/job', '--speculation', 0, 1, peer.address, 1, BUILD / WORK,
                              'work.loads', '4 10000 0 0 1')  # none of them by who submits
            good = '\nloads 4 ' in job.stdout and f'\nshare.{name} ' in job.stdout
            yield good, f'a peer whose files are {name} works on', job.stdout + peer.log.read_text()
            yield peer.end() == 0, 'and leaves as ever'


def changed_in_place(scratch):
    """No module can be run that is not the one which the peer has loaded: whoever submits hears of it."""
    installation = Installation(scratch / 'written-files')
    module = installation.folder / WORK
    with Peerd(installation.folder, scratch, 'written', '--devices', 'none', modules=[WORK]) as peer:
        module.write_bytes(module.read_bytes() + b'changed')
        command = [TOOLS / 'peer-run', '--slots', '1', '--join', peer.address, '--name', 'mine',
                   BUILD / WORK, 'work.marks']
        for _ in range(2):
            with Gate(scratch, 4, ['mine']) as gate, \
                    harness.start(*command, gate.input, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
                wait_for(lambda: harness.knows_unused(1, BUILD, peer.address))
                gate.open()
                output, text = job.communicate(timeout=harness.TIMEOUT_S)
            yield job.returncode == 0 and 'marked 4' in output and 'has changed since this peerd' in text, \
                'a job hears why a peer does nothing for it', output + text
        yield peer.says('has changed since this peerd was started'), 'and so does the log of that peer'
        yield peer.end() == 0, 'which leaves as ever'


# ---- memory is short ----------------------------------------------------------------------------------------

def limit_memory():
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY, MEMORY))


def memory_is_short(_):
    """A task that keeps all there is fails, and its job says why."""
    task = [BUILD / WORK, 'work.hoard', '']
    for where, command in (('an executor', [TOOLS / 'peer-run', '--quiet', '--slots', '2', *task]),
                           ('the host program', [BUILD / 'tests/cluster/job', 2, '-', 0, *task])):
        done = harness.run(*command, preexec_fn=limit_memory, timeout_s=20)
        said = done.stdout + done.stderr
        yield 'out of memory' in said, f'without memory in {where} a job fails, and says so', \
            f'{done.returncode}: {said}'


# ---- a stop of a whole unit, a Ctrl-C, a closed terminal ---------------------------------------------------

def signals_for_everybody(scratch):
    """The subtasks that a peer has in hand are finished where they are, and begun nowhere else."""
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        with Peerd(BUILD, scratch, f'unit{number}', '--devices', 'none', slots=2, modules=[WORK]) as peer, \
                Gate(scratch, 3, ['submitter', peer.name]) as gate:
            job = harness.start(BUILD / 'tests/cluster/job', '--name', 'submitter', '--speculation', 0, 1, peer.address,
                                1, BUILD / WORK, 'work.marks', gate.input, stdout=subprocess.PIPE)
            wait_for(lambda: sum(one['active'] for one in top(peer)['jobs']) == 2)
            executors = children_of(peer.process.pid)
            harness.signal_all([*executors, peer.process.pid], number)
            peer.says('has reloaded its configuration' if number == signal.SIGHUP else 'is shutting down')
            gate.open()
            said, _ = job.communicate(timeout=harness.TIMEOUT_S)
            good = {'code PX_OK', 'marked 3', 'stat.attempts_redone 0'} <= set(said.splitlines())
            yield good and len(executors) > 0, f'signal {number} for everybody of a unit costs no subtask', said
            leaves = peer.end() if number == signal.SIGHUP else peer.process.wait(timeout=harness.TIMEOUT_S)
            yield leaves == 0, 'and its peer leaves when it is told to'


# ---- a laptop that is closed in the middle of its job --------------------------------------------------------

def sleeping_submitter(scratch):
    """A submitter that sleeps so long that its peers take it for lost goes on when it wakes."""
    plan = {'modules': [WORK]}
    with Peerd(BUILD, scratch, 'awake', '--devices', 'none', **plan) as one, \
            Peerd(BUILD, scratch, 'aware', '--devices', 'none', '--join', one.address, **plan) as two, \
            Gate(scratch, 60, ['submitter', one.name, two.name], task_ms=20) as gate:
        job = harness.start(TOOLS / 'peer-run', '--quiet', '--name', 'submitter', '--slots', '1', '--join', one.address,
                            BUILD / WORK, 'work.marks', gate.input, stdout=subprocess.PIPE)
        wait_for(lambda: all(top(peer)['runs'] for peer in (one, two)))
        asleep = [job.pid, *harness.descendants_of(job.pid)]
        harness.signal_all(asleep, signal.SIGSTOP)
        wait_for(lambda: not any(top(peer)['runs'] for peer in (one, two)))  # held, so they end only if abandoned
        gate.open()
        harness.signal_all(asleep, signal.SIGCONT)
        said, _ = job.communicate(timeout=harness.TIMEOUT_S)
        yield said == 'marked 60', 'a job whose submitter was asleep ends with its answer', said


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        directory = pathlib.Path(scratch)
        tap.run(deaths_that_nobody_tells(directory), signals_for_everybody(directory), memory_is_short(directory),
                sleeping_submitter(directory),
                upgrades(directory), changed_in_place(directory))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
