"""Play a case: run its tasks serially, then through peerexec with the accident, and apply the checks."""

import contextlib
import signal

from . import checks
from .cases import N_TASKS
from .run import EXCUSED_S

ROOM = 1 << 30


# ---- accidents: each begins while every host holds a task -------------------------------------------------

def calm(run):
    pass


def full_submitter(run):
    run.site.near.set_room(run.case.choice('room', [0, 4096, 100_000, 1_000_000]))
    run.finish(run.main)
    run.site.near.set_room(ROOM)


@contextlib.contextmanager
def outage(run, seconds):
    """Let the tasks of one worker, or of both, continue during a fault. Afterwards they must get new tasks."""
    far1, far2 = run.site.workers
    victims = run.case.choice('victims', [[far1], [far2], [far1, far2]])
    with contextlib.ExitStack() as repairs:
        yield victims, repairs
        for host in victims:
            run.witness.release(run.witness.waiting_on(host.name))
        run.witness.wait(run.main.has_ended, seconds)
    for _ in range(2):  # losses can lower the branch number to 1, and each remote result raises it by one
        if not run.witness.wait(lambda: not run.missing() - {'near'}, 3):
            run.witness.release([attempt for attempt in run.witness.waiting if attempt.host != 'near'][:1])
    run.gather()


def full_worker(run):
    with outage(run, 0.5) as (victims, repairs):
        for host in victims:
            host.set_room(run.case.choice('room', [0, 4096, 100_000]))
            repairs.callback(host.set_room, ROOM)


def partition(run):
    with outage(run, run.case.choice('seconds', [0.5, 3])) as (victims, repairs):  # detection takes 2.5 s
        for host in victims:
            host.network.link(False)
            repairs.callback(host.network.link, True)


def interrupt(run):
    """The signal comes a few tasks later, so that it meets commits in progress. Some tasks never end by themselves."""
    count = len(run.witness.attempts) + run.case.choice('moment', range(6))
    slow = run.witness.waiting_on('far2')
    run.witness.holds = lambda attempt: attempt in run.witness.attempts[count:] or attempt in slow
    run.witness.wait(lambda: len(run.witness.attempts) > count or run.main.has_ended(), EXCUSED_S)
    if not run.case.has('detached'):
        run.endless = [attempt for attempt in run.witness.waiting if attempt.host != 'near' and attempt.number > 0]
    if run.case.has('ctrl-c'):
        run.main.signal(signal.SIGINT, to_group=True)
    else:
        run.main.signal(signal.SIGKILL, to_group=run.case.has('make'))
        run.site.near.signal('px_dispatch', signal.SIGKILL)


ACCIDENTS = {'calm': calm, 'full-submitter': full_submitter, 'full-worker': full_worker, 'partition': partition,
             'ctrl-c': interrupt, 'killed': interrupt}


def play(run):
    """Yield what is wrong."""
    run.run_serially(N_TASKS)
    run.witness.holds = lambda attempt: attempt.number > 0
    run.submit()
    run.gather()
    if run.case.has('second-user'):
        run.start_second_user()
    run.witness.wait(idle_s=0.2)  # a host that ignores its slots starts more tasks now
    run.witness.release(run.witness.waiting)
    run.gather()
    ACCIDENTS[run.case.accident](run)
    run.finish(run.main)
    if '--attach' in run.main.words and run.main.code != 0 and run.case.has('full-submitter', 'ctrl-c', 'killed'):
        run.broken_off = {attempt.number for attempt in run.witness.attempts if attempt.host in run.case.in_place}
        run.main = run.finish(run.start(*run.main.words))
    if run.second:
        run.finish(run.second)
    run.settle()
    yield from checks.all_four(run)
