"""Two users in one cluster.

    users.py BUILD_ROOT [between_hosts]      writes TAP"""

import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run, start, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
RUN, PROGRAM, WORK = BUILD / 'tools/peer-run', BUILD / 'tests/cluster/users', BUILD / 'tests/cluster/work.so'
NEED = 'name!=hub name!=other'


def cases(hub):
    """Yield the name of a case, the command that stays, its number of peers, the other user's command, and the words
    with which that one fails."""
    tool, program = [RUN, '--join', hub], [PROGRAM, '--px-join', hub]
    other = [*program, '--px-name', 'other', '--px-need', NEED]
    yield ('peer-run with commands', [*tool, '-j', 2, '--', 'true'], 2,
           [*tool, '--not-here', '--need', NEED, '--', 'true', ':::', 1], 'no reachable host')
    yield ('peer-run with a module', [*tool, '--slots', 2, WORK, 'wait', ''], 1,
           [*tool, '--name', 'other', '--need', NEED, WORK, 'lingers', '4 1'], 'matches no host')
    yield 'a program', [*program, 'stay'], 1, other, 'matches no host'
    yield 'a program with --px-processes', [*program, '--px-processes', 'stay'], 2, other, 'matches no host'


def guests(scratch):
    """One user has idle slots. The other user's job has the same program and fits only those slots, so it must fail."""
    with Peerd(BUILD, scratch, 'hub', '--cluster', 'none', modules=(), env=harness.without_programs(scratch)) as hub:
        for name, stays, n_peers, other, words in cases(hub.address):
            with start(*stays, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as staying:
                try:
                    wait_for(lambda n=n_peers: sum(peer['guest'] for peer in harness.top(BUILD, hub.address)) == n)
                    done = run(*other)
                    yield done.returncode != 0 and words in done.stderr and staying.poll() is None, \
                        f'{name} runs no job of another user', done
                finally:
                    staying.terminate()


def between_hosts(scratch):
    """A command kills its executor on the only remote host. The only other peer refuses the retry, because it is on
    the submitting host."""
    key = ['--key', scratch / 'key']
    run(BUILD / 'tools/peerd', '--new-key', key[1])
    with Lan() as lan:
        near, far = lan.host(), lan.host()
        with harness.workers(BUILD, scratch, [far, near], *key) as peers:
            joins = [word for peer in peers for word in ('--join', peer.address)]
            script = 'mkdir "$0" 2>/dev/null && kill -9 $PPID; echo done'
            done = run(RUN, *key, *joins, '--not-here', '--shared', '.', '--', 'sh', '-c', script, '{}', ':::',
                       'killed', host=near, cwd=scratch)
            yield (done.returncode, done.stdout) == (0, 'done\n') and (scratch / 'killed').exists(), \
                'a refused retry is placed again', done


if __name__ == '__main__':
    if sys.argv[2:]:
        harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as folder:
        tap.run((between_hosts if sys.argv[2:] else guests)(pathlib.Path(folder)))
    sys.exit(tap.end())
