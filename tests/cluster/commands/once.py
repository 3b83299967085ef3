"""Commands that must not be repeated, by peer-run --once, while a host is lost.

    commands_once.py BUILD_DIRECTORY [between_hosts]      writes TAP"""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Tap, wait_for, workers  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
SLOTS = 2  # of each worker
N_COMMANDS = 12


def marks(folder):
    """Return the marks of all commands that have started."""
    return {file.name: file.read_text() for file in folder.glob('mark-*')}


def host_is_lost(scratch, hosts=(None, None), key=(), here=None):
    """All slots are busy when a host is killed. Only then the commands go on. With --shared, a lost command leaves its
    mark, too."""
    go, log, errors = scratch / 'go', scratch / 'log', scratch / 'errors'
    command = f'echo started >> {scratch}/mark-{{}}; until [ -e {go} ]; do sleep 0.02; done; echo {{}}'
    with workers(BUILD, scratch, hosts, *key, slots=SLOTS) as peers, errors.open('w') as to:
        process = harness.start(BUILD / 'tools/peer-run', '--once', '--retries', '3', '--not-here', *key,
                                '--shared', '.', '--joblog', log, '--join', peers[0].address, '--', command, ':::',
                                *range(N_COMMANDS), cwd=scratch, host=here,
                                stdout=(scratch / 'output').open('w'), stderr=to)
        started = ['started\n'] * SLOTS * len(peers)
        wait_for(lambda: list(marks(scratch).values()) == started or process.poll() is not None)
        peers[1].kill()
        go.touch()
        code = process.wait()
    left, text = marks(scratch), errors.read_text()
    lost = [line.split('\t') for line in log.read_text().splitlines() if '\tw1\t' in line]
    yield set(left.values()) == {'started\n'} and SLOTS <= len(lost) <= 2 * SLOTS, \
        'a host is killed: no command starts twice', f'{left}\n{text}'  # others may have been on their way to it
    yield code == len(lost) == text.count('lost with peer w1,') == text.count('peer-run: command'), \
        'its commands have failed, and a line for each says why', f'{code}\n{text}'
    yield {line[6] for line in lost} == {'255'}, 'the log has them', lost
    printed = (scratch / 'output').read_text().split()
    yield len(printed) == len(set(printed)) == N_COMMANDS - len(lost), 'all others have run', printed


def between_hosts(scratch):
    key = scratch / 'key'
    harness.run(BUILD / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        yield from host_is_lost(scratch, (lan.host(), lan.host()), ('--key', key), lan.host())


def main():
    part = between_hosts if 'between_hosts' in sys.argv else host_is_lost
    if part is between_hosts:
        harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(part(pathlib.Path(directory)))
    return tap.end()


sys.exit(main())
