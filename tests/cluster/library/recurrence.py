"""The example that shares results, on peers that know each other: the first program computes each request once, and
later ones find all results, or compute again what a killed peer has taken along.

    recurrence.py BUILD_ROOT      writes TAP"""

import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, wait_for  # noqa: E402

RUNS = 5
PEERS_MAX = 2  # beside the program's own
FAULTS = {'killed': signal.SIGKILL, 'frozen': signal.SIGSTOP}


def evaluations(build, peers):
    """How many requests a new program computes."""
    joins = [word for peer in peers for word in ('--px-join', peer.address)]
    done = harness.run(build / 'examples/recurrence', '--px-slots', 1, *joins)
    value, n = done.stdout.split(', evaluations ')
    assert done.returncode == 0 and value == 'value 265', done
    return int(n)


def know_each_other(build, peers):
    return all(len(harness.top(build, peer.address)) == len(peers) for peer in peers)


def shares(build, scratch, n_peers):
    peers = []
    try:
        for i in range(n_peers):
            joins = ('--join', peers[0].address) if peers else ()
            peers.append(Peerd(build, scratch, f'peer-{n_peers}-{i}', *joins, modules=()))
        wait_for(lambda: know_each_other(build, peers))
        found = [evaluations(build, peers) for _ in range(RUNS)]
    finally:
        for peer in peers:
            peer.kill()
    later = 0 if peers else 16  # nobody is left who knows
    yield found == [16] + [later] * (RUNS - 1), f'{n_peers + 1} peers compute each request once', found


def killed(build, scratch):
    """Peers that may have results, or be the home of requests, are gone: the others compute them again."""
    with Peerd(build, scratch, 'stays', modules=()) as stays, \
            Peerd(build, scratch, 'goes', '--join', stays.address, modules=()) as goes:
        wait_for(lambda: know_each_other(build, [stays, goes]))
        first = evaluations(build, [stays, goes])
        goes.kill()
        later = [evaluations(build, [stays]) for _ in range(2)]
    yield first == 16 and later[0] <= 16 and later[1] == 0, 'a peer is killed: no request waits for it', (first, later)


def befalls(build, scratch, fault):
    """A host is killed or frozen while it evaluates requests. The others evaluate each request once at most."""
    options = {'modules': ('tests/cluster/work.so',)}
    with Peerd(build, scratch, f'{fault}-stays', '--no-speculation', **options) as stays, \
            Peerd(build, scratch, 'victim', '--no-speculation', '--join', stays.address, **options) as victim, \
            (pathlib.Path(scratch) / fault).open('w+') as lines:
        wait_for(lambda: know_each_other(build, [stays, victim]))
        job = harness.start(build / 'tests/cluster/job', '--log', 1, '--speculation', 0, 1, stays.address, 2,
                            build / 'tests/cluster/work.so', 'work.noted', '', stdout=lines, stderr=subprocess.STDOUT)
        wait_for(lambda: 'on victim: evaluates' in pathlib.Path(lines.name).read_text() or job.poll() is not None)
        harness.signal_all([victim.process.pid, *harness.descendants_of(victim.process.pid)], FAULTS[fault])
        code = job.wait(harness.TIMEOUT_S)
        said = pathlib.Path(lines.name).read_text()
        harness.signal_all(harness.descendants_of(victim.process.pid), signal.SIGKILL)
    mine = [line.split('evaluates ')[1] for line in said.splitlines() if 'evaluates' in line and 'victim' not in line]
    yield code == 0 and 'value 265' in said and len(mine) == len(set(mine)), \
        f'a peer is {fault}: the others evaluate no request twice', said


def main(build):
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        for n_peers in range(PEERS_MAX + 1):
            tap.run(shares(build, scratch, n_peers))
        tap.run(killed(build, scratch))
        for fault in FAULTS:
            tap.run(befalls(build, scratch, fault))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve()))
