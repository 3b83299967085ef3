"""A peer's answers about its activity are true: tasks that have ended in any way are not running, and only work
that needs a slot is said to wait for one. peer-top, the dashboard and its API all show these answers.

    activity.py BUILD_DIRECTORY      writes TAP

Waits for events only."""

import pathlib
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, run, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MODULE = 'tests/cluster/work.so'


def peer_run(peer, *arguments):
    return run(BUILD / 'tools/peer-run', '--quiet', '--cluster', 'none', '--join', peer.address, *arguments)


def submit(peer, task, *options):
    """Submit a detached job, whose root task runs at the peer. Return the job's id."""
    return peer_run(peer, '--detach', *options, BUILD / MODULE, task).stdout.strip()


def cancel(peer, job):
    """Cancel a job, and wait until it has ended."""
    peer_run(peer, '--cancel', job)
    peer_run(peer, '--attach', job)


def status(peer):
    return wait_for(lambda: (found := harness.look(BUILD, peer.address, None)) and 'activity' in found and found)


def bars(peer):
    """Return the task's name and whether it still runs, for each bar of the peer's slots."""
    activity = status(peer)['activity']
    return [(activity['kinds'][bar[0]], not bar[3]) for lane in activity['lanes'] for bar in lane if bar[0] >= 0]


def running(peer):
    return [name for name, is_running in bars(peer) if is_running]


def running_when_idle(peer):
    wait_for(lambda: not status(peer)['jobs'])
    return harness.observe(lambda names: not names, lambda: running(peer))


def shown(peer):
    return run(BUILD / 'tools/peer-top', '--once', '--join', peer.address).stdout


def ended_tasks(peer):
    peer_run(peer, '--attach', submit(peer, 'die'))
    yield not (names := running_when_idle(peer)), 'a task that has crashed is not running', names
    yield ('work.die', False) in bars(peer), 'it has a bar with an end', bars(peer)

    job = submit(peer, 'hold')
    wait_for(lambda: running(peer) == ['work.hold'])
    pid = status(peer)['jobs'][0]['executor_pid']
    harness.signal_all([pid], signal.SIGKILL)
    wait_for(lambda: any(other['executor_pid'] not in (0, pid) and other['active'] for other in status(peer)['jobs']))
    names = harness.observe(bool, lambda: running(peer))
    yield names == ['work.hold'], 'after its executor was killed, only the retry runs', names
    cancel(peer, job)
    yield not (names := running_when_idle(peer)), 'a task that was cancelled is not running', names


def unobserved_end(peer):
    """The peer keeps the activity tables of only a few dead executors. Nobody looks before this one's is dropped."""
    job = submit(peer, 'deaf')
    wait_for(lambda: running(peer) == ['work.deaf'])
    cancel(peer, job)
    for _ in range(2):
        peer_run(peer, '--attach', submit(peer, 'die'))
    yield not (names := running_when_idle(peer)), 'a task that was killed while nobody looked is not running', names


def waiting_jobs(peer):
    job = submit(peer, 'echo', '--at', '+10m')
    wait_for(lambda: any(other['has'] == 'waits' for other in status(peer)['activity']['jobs']))
    text = shown(peer)
    yield text.count('waits for its start time') == 2 and 'for a slot' not in text, \
        'the rows of the host and of the job say that the job waits for its start time', text
    cancel(peer, job)

    job = submit(peer, 'wait')
    wait_for(lambda: ('work.wait', False) in bars(peer) and not status(peer)['slots_used'])
    text = shown(peer)
    yield text.count('sleeping') == 2 and 'for a slot' not in text, 'a task that sleeps does not wait for a slot', text
    cancel(peer, job)


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        for part, slots in ((ended_tasks, 2), (waiting_jobs, 2), (unobserved_end, 256)):
            with Peerd(BUILD, scratch, 'peer', '--cluster', 'none', slots=slots, modules=(MODULE,)) as peer:
                tap.run(part(peer))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
