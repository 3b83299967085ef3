"""Global variables that a program sets and its tasks read: a line names them, or they travel (PX_GLOBAL).

    globals.py BUILD_ROOT      writes TAP"""

import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Tap  # noqa: E402

ALONE = ('--px-slots', 1, '--px-cluster', 'none')
HELPED = ('--px-slots', 1, '--px-local', 2)


def values(*factors):
    """Return the lines of jobs whose results are scaled so."""
    return [' '.join(str(n * factor) for n in range(1, 13)) for factor in factors]


def gated(scratch):
    """Return the environment of a program that cannot finish its first job without a result from another peer."""
    return {**harness.ENVIRONMENT, 'GLOBALS_GATES': str(scratch)}


def stays(done, name, *lines):
    """Return whether the program has computed these lines alone, and has named the variable once."""
    return done.stdout.splitlines() == [*lines, 'alone'] and \
        done.stderr.count(f'runs only on this host, because it reads {name}, ') == 1


def named(program, scratch):
    done = harness.run(program, *ALONE, 'factor=10')
    yield done.stdout.splitlines() == [*values(10), 'alone'] and not done.stderr, 'alone, nothing is said', done
    done = harness.run(program, *HELPED, 'factor=10')
    yield stays(done, 'factor', *values(10)) and 'PX_GLOBAL (factor)' in done.stderr, 'a line names it', done
    done = harness.run(program, *HELPED, 'early=2.5')
    yield stays(done, 'early', ' '.join(map(str, range(3, 15)))), 'also one that main () sets from the arguments', done
    done = harness.run(program, *HELPED, '--px-compute-again', 'unread=10', 'unread=20')
    yield done.stdout.splitlines()[0] == values(1)[0] and not done.stderr, \
        'variables that tasks do not read, and scratch ones, cause no line', done


def set_later(program, scratch):
    """Between two jobs. Others may not help with the second one, or results are another run's."""
    done = harness.run(program, *HELPED, '--px-compute-again', 'unread=1', 'steps=5')
    yield '\n6 2 3 ' in done.stdout and 'reads steps, ' in done.stderr, 'an array that is set after a job', done
    done = harness.run(program, *ALONE, 'factor=10', 'factor=20', 'factor=30')
    yield done.stdout.splitlines() == [*values(10, 20, 30), 'alone'], 'memoized results follow a variable', done
    for n in 1, 2:
        done = harness.run(program, *ALONE, '--px-keep-results', scratch / 'kept', f'factor={n}')
    yield done.stdout.splitlines()[0] == values(2)[0], 'the same with results of an earlier run', done
    done = harness.run(program, *ALONE, '--px-keep-results', scratch / 'kept', 'carried=5', 'unread=7')
    yield done.stdout.splitlines()[:2] == values(5, 5) and not done.stderr, 'and with PX_GLOBAL ()', done


def without_names(build, program, scratch):
    """Return a copy of the program without symbols."""
    stripped = scratch / 'stripped'
    subprocess.run(['strip', '-o', stripped, program], check=True)
    environment = {**harness.ENVIRONMENT, 'LD_LIBRARY_PATH': str(build / 'src')}
    done = harness.run(stripped, *HELPED, 'factor=10', env=environment)
    yield stays(done, 'a global variable', *values(10)), 'a line, if without names', done
    done = harness.run(stripped, *HELPED, 'unread=10', 'carried=10', env=environment)
    yield done.stdout.splitlines()[:2] == values(1, 10) and not done.stderr, 'and no line without a cause', done


def travelling(program, scratch):
    done = harness.run(program, *HELPED, 'carried=10', 'carried=20', 'carried=10', env=gated(scratch))
    yield done.stdout.splitlines() == [*values(10, 20, 10), 'others helped'] and not done.stderr, \
        'each job has the value that the variable had when it was submitted', done
    done = harness.run(program, *HELPED, '--px-verify', '100%', 'sizes=5', env=gated(scratch))
    yield done.returncode == 0 and done.stdout.startswith('6 7 8 ') and 'compared' in done.stderr, \
        'structs travel', done


def with_late_peer(build, program, scratch):
    """The first job may be submitted before the other peer is there."""
    with harness.Peerd(build, scratch, 'late', slots=2) as peer:
        for n in 3, 4, 5:
            done = harness.run(program, '--px-slots', 1, '--px-join', peer.address, '--px-compute-again', f'factor={n}')
            yield done.stdout.splitlines() == [*values(n), 'alone'], 'a peer that comes later', done


def side_by_side(build, program, scratch):
    """Two runs with other values. One of their helpers gives each job a process, the other has one for all."""
    jobs = {n: [f'carried={n}'] * 4 + [f'carried={n + 1}'] for n in (10, 20)}
    with harness.Peerd(build, scratch, 'apart', slots=2) as peer:
        serving = harness.start(program, '--px-serve', '--px-name', 'inside', '--px-slots', 2,
                                '--px-join', peer.address)
        harness.wait_for(lambda: any(other['name'] == 'inside' for other in harness.top(build, peer.address)))
        runs = {n: harness.start(program, '--px-slots', 1, '--px-join', peer.address, '--px-compute-again', *words,
                                 stdout=subprocess.PIPE, env=gated(scratch)) for n, words in jobs.items()}
        for n, run in runs.items():
            printed = run.communicate(timeout=harness.TIMEOUT_S)[0]
            yield printed.splitlines() == [*values(n, n, n, n, n + 1), 'others helped'], \
                f'{n}: a job never sees the values of another program', printed
        serving.terminate()
        serving.wait()


def after_cancelled_job(build, scratch):
    """The only worker runs tasks in its own process, and has a second slot for the second job."""
    (scratch / 'sweep').mkdir()
    done = harness.run(build / 'tests/cluster/sweep', '--px-local', 1, '--px-slots', 2, '--px-not-here',
                       scratch / 'sweep')
    yield (done.returncode, done.stdout) == (0, '2\n') and not done.stderr, \
        'a job waits for the last task of a job that had other values', done


def main():
    harness.ENVIRONMENT.update(harness.fixed('detection'))
    build = pathlib.Path(sys.argv[1]).resolve()
    program = build / 'tests/cluster/globals'
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        tap.run(named(program, scratch), set_later(program, scratch), travelling(program, scratch),
                without_names(build, program, scratch), with_late_peer(build, program, scratch),
                side_by_side(build, program, scratch), after_cancelled_job(build, scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
