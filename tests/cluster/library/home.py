"""A loop with fewer subtasks than its host has free slots sends none to other hosts; of a larger one some leave.

    home.py BUILD_DIRECTORY      writes TAP; skipped where network namespaces are not permitted

Between peers on one host, and between two hosts. Waits for events only."""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run  # noqa: E402

MODULE = 'tests/cluster/work.so'
SLOTS = 2, 4, 8
EACH_US = 20000
LONG_US = 300000  # the local slots need over two seconds for the large loops


def play(build, peer, host, slots, count, each_us=EACH_US):
    """A loop at a peer with so many slots. Returns its output, and whether another peer has worked for it."""
    done = run(build / 'tests/cluster/job', '--name', 'home', '--listen', f'tcp://{host.address}:*', '--speculation', 0,
               slots, peer.address, 1, build / MODULE, 'work.loads', f'{count} {each_us} 100 16 0', host=host)
    return done.stdout, f'share.{peer.name} ' in done.stdout


def check(build, peer, host, where):
    for slots in SLOTS:
        for count in sorted({1, slots // 2, slots - 1}):
            said, left = play(build, peer, host, slots, count)
            yield f'loads {count} ' in said and not left, f'{where}: {count} subtasks stay at {slots} free slots', said
        said, left = play(build, peer, host, slots, 8 * slots, LONG_US)
        yield f'loads {8 * slots} ' in said and left, f'{where}: some of {8 * slots} leave {slots} slots', said


def main():
    harness.enter_own_network()
    build, tap = pathlib.Path(sys.argv[1]).resolve(), Tap()
    with Lan() as lan, tempfile.TemporaryDirectory() as scratch:
        home, away = lan.host(), lan.host()
        for name, host in ('beside', home), ('away', away):
            with Peerd(build, scratch, name, '--cluster', 'none', '--listen', f'tcp://{host.address}:*', host=host,
                       slots=4, modules=(MODULE,)) as peer:
                tap.run(check(build, peer, home, 'one host' if host is home else 'two hosts'))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
