"""A host that shuts down sends SIGTERM to all its processes, in any order. It counts as a lost host.

    shutdown.py BUILD_DIRECTORY      writes TAP

While the file `hold` exists, work that starts waits to be killed, and the second host is paused. So no repeat after a
late answer can end the job before the shutdown."""

import concurrent.futures
import contextlib
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, children_of, descendants_of, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
PEER_RUN = BUILD / 'tools/peer-run'
MODULE = 'tests/cluster/programs.so'


def kinds(folder):
    """Return the command lines of peer-run, each with the output that it has without a shutdown."""
    def script(trap=':', pause='sleep 1000'):
        return f'{trap}; if [ -e {folder}/hold ]; then {pause}; fi'

    def command(*options, **more):
        return [*remote, *options, '--', script(**more) + '; echo {}', ':::', 'done'], 'done\n'

    remote = ['--not-here', '--shared', folder]
    waits = 'sleep 1000 & wait'
    return {
        'a command': command(),
        'a command that exits with 1': command(trap='trap "exit 1" TERM', pause=waits),
        'a command that exits with 0': command(trap='trap "exit 0" TERM', pause=waits),
        'a command of --once': command('--once'),
        'a persistent worker': ([*remote, '--server', '--', f'while read x; do {script()}; echo $x; done',
                                 ':::', 'done'], 'done\n'),
        'a task': (['--quiet', '--need', 'role=worker', BUILD / MODULE, 'delegate', script(pause='exec sleep 1000')],
                   ''),
    }


def shut_down(peer, order, hold):
    """Each group of processes has reacted before the next one gets its signal."""
    reapers = children_of(peer.process.pid)
    executors = [pid for reaper in reapers for pid in children_of(reaper)]
    programs = [pid for executor in executors for pid in descendants_of(executor)]
    hold.unlink()
    for group in order.split():
        pids = {'peerd': [peer.process.pid], 'executors': reapers + executors, 'programs': programs}[group]
        harness.signal_all(pids, signal.SIGTERM)
        if group == 'programs':
            wait_for(lambda: status_of(programs[0], 'State') in ('0', 'Z'))
        elif group == 'peerd':
            peer.says('is shutting down')
        else:
            wait_for(lambda: not any(map(is_pending, reapers)))


def status_of(pid, field):
    with contextlib.suppress(OSError):
        lines = pathlib.Path(f'/proc/{pid}/status').read_text().splitlines()
        return next(line.split()[1] for line in lines if line.startswith(field))
    return '0'


def sleeps(peer):
    return any(status_of(pid, 'Name') == 'sleep' for pid in descendants_of(peer.process.pid))


def is_pending(pid):
    return int(status_of(pid, 'ShdPnd'), 16) != 0


def case(scratch, kind, order):
    folder = pathlib.Path(tempfile.mkdtemp(dir=scratch))
    words, output = kinds(folder)[kind]
    options = ['--cluster', 'none', '--devices', 'none', '--attribute', 'role=worker']
    (hold := folder / 'hold').touch()
    with Peerd(BUILD, folder, 'one', *options, modules=[MODULE]) as one, \
            Peerd(BUILD, folder, 'two', '--join', one.address, '--busy-file', hold, *options,
                  modules=[MODULE]) as two, \
            harness.start(PEER_RUN, '--join', one.address, '--join', two.address, *words,
                          cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
        try:
            wait_for(lambda: sleeps(one))
            shut_down(one, order, hold)
            printed, said = job.communicate(timeout=harness.TIMEOUT_S)
        finally:
            job.kill()
    if 'once' in kind:
        good = job.returncode == 1 and 'is not retried' in said and not printed
    else:
        good = (job.returncode, printed) == (0, output)
    return good, f'{kind} is lost with its host: SIGTERM for {order}', f'{job.returncode}: {printed}{said}'


def healthy(scratch):
    folder = pathlib.Path(tempfile.mkdtemp(dir=scratch))
    with Peerd(BUILD, folder, 'healthy', '--cluster', 'none', modules=()) as peer:
        done = harness.run(PEER_RUN, '--join', peer.address, '--not-here', '--shared', folder, '--joblog', '-', '--',
                           'echo {} >> starts; kill $$', ':::', 'a', cwd=folder)
    good = done.returncode == 1 and '\t0\t15\t' in done.stdout and (folder / 'starts').read_text() == 'a\n'
    return good, 'on a healthy host, a command that dies of SIGTERM has failed', done


CASES = [
    ('a command', 'programs executors peerd'),
    ('a command', 'peerd programs executors'),
    ('a command that exits with 1', 'executors programs peerd'),
    ('a command that exits with 0', 'executors programs peerd'),
    ('a command of --once', 'programs peerd executors'),
    ('a persistent worker', 'programs executors peerd'),
    ('a task', 'executors programs peerd'),
    ('a task', 'peerd programs executors'),
]


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch, concurrent.futures.ThreadPoolExecutor(5) as pool:
        checks = [pool.submit(healthy, scratch), *(pool.submit(case, scratch, *each) for each in CASES)]
        tap.run(check.result() for check in checks)
    return tap.end()


sys.exit(main())
