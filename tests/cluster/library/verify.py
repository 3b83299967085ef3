"""--verify on real peers: what is repeated, compared and said, and the exit codes.

    verify.py BUILD_ROOT      writes TAP"""

import json
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Tap  # noqa: E402

IMPURE = 6
SMALL = ('--slots', 1)


def peer_run(build, scratch, program, task, *options, argument='', n_peers=2):
    """The exit code, the lines on standard error, and the summary."""
    summary = scratch / 'summary.json'
    done = harness.run(build / 'tools/peer-run', '--quiet', '--local', n_peers, *SMALL, '--json', summary, *options,
                       build / program, task, argument)
    return done, json.loads(summary.read_text())['verified'] if done.returncode in (0, 1, IMPURE) else {}


def impure(build, scratch):
    """The example that reads the clock."""
    done, found = peer_run(build, scratch, 'examples/clock', 'rooms', '--verify', '100%')
    said = 'peer-run: clock.look is impure: for input "room '
    yield done.returncode == IMPURE and said in done.stderr, 'an impure task is named, and the exit code says so', done
    yield done.stdout.count('was warm at') == 40, 'the result is printed all the same', done
    first = found['differences'][0]
    peers = {one['peer'] for one in first['results']}
    yield found['impure'] > 0 and not found['alike'] and len(peers) == 2, 'the summary has both results', found
    yield all('was warm at' in one['result'] or 'm at 1' in one['result'] for one in first['results']), 'as text', first
    done, found = peer_run(build, scratch, 'examples/clock', 'rooms')
    # The two results of a straggler are compared in any job, so there may be differences.
    n_repeated = json.loads((scratch / 'summary.json').read_text())['stats']['verified']
    yield done.returncode == 0 and n_repeated == 0, 'without --verify nothing is repeated', (done, found)


def as_program(build):
    """The same for a program of px_main ()."""
    clock = build / 'examples/clock'
    done = harness.run(clock, '--px-local', 2, '--px-slots', 1, '--px-verify', '1.0')
    yield done.returncode == IMPURE and 'clock.look is impure' in done.stderr, '--px-verify finds it, too', done
    done = harness.run(clock, '--px-verify', '50%')
    yield done.returncode == 0 and 'nothing was compared' in done.stderr, 'a peer that is alone says so', done
    for wrong in ('5', '101%', 'nan', '-5%', '5%%', ''):
        done = harness.run(clock, '--px-verify', wrong)
        yield done.returncode == 2 and 'expected a fraction' in done.stderr, f'"{wrong}" is refused', done
    done = harness.run(build / 'tools/peer-run', '--verify', '20', clock, 'rooms')
    yield done.returncode == 2 and 'expected a fraction' in done.stderr, 'peer-run refuses such text, too', done


def pure(build):
    drag = 1  # short flights need less CPU time
    done = harness.run(build / 'examples/sweep', '--px-local', 2, '--px-slots', 1, '--px-verify', '100%', drag)
    yield done.returncode == 0 and ' compared' in done.stderr and 'impure' not in done.stderr, \
        'pure tasks are not called impure', done


def repeats(build, scratch, task, words):
    folder = scratch / task
    folder.mkdir()
    done, found = peer_run(build, scratch, 'tests/cluster/once.so', task, '--verify', '100%', argument=folder,
                           n_peers=1)
    good = done.returncode == 0 and done.stdout == 'done\n' and not found['impure'] and words in done.stderr
    return good, (done, found)


def others(build, scratch):
    """Differences that do not prove that a task is impure."""
    good, detail = repeats(build, scratch, 'fails', 'once.fail_later failed when it was repeated')
    yield good and detail[1]['failed'] > 0, 'a task that fails only in the repeat is said to do so', detail
    good, detail = repeats(build, scratch, 'crashes', 'once.crash_later failed when it was repeated')
    yield good and detail[1]['failed'] > 0, 'and so is one that crashes there', detail
    good, detail = repeats(build, scratch, 'tuned', '')
    yield good and detail[1]['exempt'] > 0, 'results that depend on a tunable may differ', detail


def main(build):
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        tap.run(impure(build, scratch), as_program(build), pure(build), others(build, scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve()))
