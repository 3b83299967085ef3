"""A job leaves nothing on any host: no program that its tasks have started, and none of their temporary files.

    remains.py BUILD_DIRECTORY      writes TAP

Waits for events only: processes that begin and end, files."""

import contextlib
import os
import pathlib
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, children_of, marked, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MODULE = 'tests/cluster/programs.so'
SLEEP = 'sleep 1000'
# In the background, in a session of its own, without a parent, deaf to polite signals; and files that resist.
LEAVE = (f'{{ {SLEEP} & setsid {SLEEP} & (setsid sh -c "{SLEEP} & exec {SLEEP}" &); '
         f'(trap "" TERM HUP INT; exec {SLEEP}) & '
         'mkdir -p "$TMPDIR/a/b"; touch "$TMPDIR/a/b/c"; ln -s / "$TMPDIR/root"; chmod 0 "$TMPDIR/a"; '
         '} >/dev/null 2>&1; stat -c "mode %a" "$TMPDIR"; ')


def sleepers():
    return [pid for pid, command in marked().items() if command.strip() == SLEEP]


class Site:
    """Where peers keep temporary files."""

    def __init__(self, scratch, name):
        self.folder = pathlib.Path(scratch) / f'{name}-files'
        self.folder.mkdir()
        self.more = {'env': dict(harness.ENVIRONMENT, TMPDIR=str(self.folder))}

    def command(self, *arguments):
        return [BUILD / 'tools/peer-run', '--quiet', '--slots', '1', *arguments]

    def run(self, *arguments):
        return harness.run(*self.command(*arguments), **self.more)

    def is_clean(self):
        """An executor that outlives its peer for a moment may still start programs, and then ends them."""
        return not marked() and not list(self.folder.iterdir())

    def cleans_up(self, what):
        with contextlib.suppress(TimeoutError):
            wait_for(self.is_clean, 10)
        left = [str(path) for path in self.folder.rglob('*')]
        yield self.is_clean(), f'nothing is left of {what}', f'{marked()}, files: {left}'


def endings(scratch):
    site = Site(scratch, 'endings')
    for how, code, said in (('done', 0, 'mode 700'), ('fails', 1, 'as it was asked'),
                            ('crashes', 3, 'signal 11 in task programs.shell'), ('exits', 3, 'exit code 3')):
        done = site.run(BUILD / MODULE, 'shell', f'{how} {LEAVE}')
        yield done.returncode == code and said in done.stdout + done.stderr, f'a task that {how} says so', \
            f'{done.returncode}: {done.stdout}{done.stderr}'
        yield from site.cleans_up(f'a task that {how}')
    done = site.run('--timeout', '1', BUILD / MODULE, 'shell', f'done {LEAVE} {SLEEP}')
    yield done.returncode == 4, 'a job that takes too long is cancelled', done.stderr
    yield from site.cleans_up('a job that takes too long')


def all_have_worked(*peers):
    return all(wait_for(lambda: harness.look(BUILD, peer.address, None))['stats']['subtasks_run'] for peer in peers)


def on_peers(scratch):
    """They go on, and have nothing of the job any more."""
    site = Site(scratch, 'peers')
    plan = {'modules': [MODULE], **site.more}
    with Peerd(BUILD, scratch, 'one', '--devices', 'none', **plan) as one, \
            Peerd(BUILD, scratch, 'two', '--devices', 'none', '--join', one.address, **plan) as two:
        for k in range(2):
            met = tempfile.mkdtemp(dir=scratch)  # each peer's executor leaves a file there
            meet = f'cd {met}; touch $PPID; until [ $(ls | wc -l) -ge 3 ]; do sleep 0.05; done'
            done = site.run('--join', one.address, BUILD / MODULE, 'everywhere', f'done {LEAVE} {meet}')
            yield done.stdout == 'mode 700\n', f'job {k + 1} on three peers', done.stdout + done.stderr
            yield all_have_worked(one, two), 'each of which has a part'
            yield from clean_but_for_idle(site, (one, two))
        yield one.end() == 0 and two.end() == 0, 'and they leave when they are told to'
    yield from site.cleans_up('them')


def clean_but_for_idle(site, peers):
    """An executor that waits for another job keeps an empty folder."""
    def is_clean():
        try:
            return not sleepers() and not list(site.folder.glob('*/*'))
        except FileNotFoundError:  # a directory was removed during the listing
            return False
    good = False
    with contextlib.suppress(TimeoutError):
        good = wait_for(is_clean, 10)
    yield good, 'and nothing is left of it there', [harness.marked(), list(os.walk(site.folder))]


def killed(scratch):
    """Without a chance to clean up. A job that has lost its executor is started again in another one."""
    site = Site(scratch, 'killed')
    for whom in ('executor', 'peer'):
        job = harness.start(*site.command(BUILD / MODULE, 'shell', f'done {LEAVE} {SLEEP}'), **site.more)
        wait_for(lambda: len(sleepers()) == 6)
        before, (reaper,) = sleepers(), children_of(job.pid)
        os.kill(job.pid if whom == 'peer' else min(children_of(reaper)), signal.SIGKILL)
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: not set(before) & set(sleepers()), 10)
        yield not set(before) & set(sleepers()), f'the programs of a job end when its {whom} is killed'
        job.kill()
        job.wait()
        yield from site.cleans_up(f'a job whose {whom} was killed')


def power_cut(scratch):
    """All processes die at once, and nobody cleans up until the next start."""
    site = Site(scratch, 'power')

    def begin():
        n = len(sleepers())
        job = harness.start(*site.command(BUILD / MODULE, 'shell', f'done rmdir "$TMPDIR"; {LEAVE} {SLEEP}'),
                            **site.more)
        wait_for(lambda: len(sleepers()) == n + 6)
        return job

    def start_peerd():
        Peerd(BUILD, scratch, 'again', '--devices', 'none', modules=(), **site.more).kill()

    living = begin()
    foreign = site.folder / 'peerexec-0000000000000000'  # of another host that shares the directory
    foreign.mkdir()
    kept = set(site.folder.iterdir())
    for what, restart in ('peerd', start_peerd), ('peer-run', lambda: site.run(BUILD / MODULE, 'shell', 'done true')):
        job = begin()
        pids = [job.pid, *harness.descendants_of(job.pid)]
        for number in signal.SIGSTOP, signal.SIGKILL:
            harness.signal_all(pids, number)
        job.wait()
        wait_for(lambda: all(map(is_dead, pids)))
        left = set(site.folder.iterdir())
        restart()
        yield left > kept == set(site.folder.iterdir()), f'after a power cut, {what} removes the files of dead jobs'
    living.kill()
    living.wait()
    foreign.rmdir()
    yield from site.cleans_up('the job that went on')


def is_dead(pid):
    with contextlib.suppress(OSError):
        return pathlib.Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()[0] == 'Z'
    return True


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        tap.run(endings(scratch), on_peers(scratch), killed(scratch), power_cut(scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
