"""Hosts that are short of memory, for peer-run --memfree, start no command.

    commands_limits.py BUILD_DIRECTORY      writes TAP; only where namespaces of the test's own are permitted"""

import concurrent.futures
import contextlib
import json
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, without_programs  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()


class Full:
    """This host, but with hardly any free memory. Used as a host of harness.py."""

    def __init__(self, scratch):
        says = scratch / 'meminfo'
        says.write_text('MemTotal: 4000000 kB\nMemAvailable: 3000 kB\n')
        self.enter = ['unshare', '-m', 'sh', '-c', 'mount --bind "$0" /proc/meminfo && exec "$@"', str(says)]


@contextlib.contextmanager
def one_is_full(scratch):
    options = ('--cluster', 'none')
    with Peerd(BUILD, scratch, 'w0', *options, modules=(), env=without_programs(scratch)) as free, \
            Peerd(BUILD, scratch, 'w1', *options, '--join', free.address, modules=(), slots=24, host=Full(scratch),
                  env=without_programs(scratch)) as full:
        yield full, (BUILD / 'tools/peer-run', '--not-here', '--memfree', '10M', '--join', free.address, '-k')


def has_result(address):
    """Return whether peer-run has received any result. A host that gives a command back sends one, too."""
    return any(status['guest'] and status['stats']['results_received'] for status in harness.top(BUILD, address))


def full_host(scratch):
    log, summary, lines = scratch / 'log', scratch / 'summary', ''.join(f'{number}\n' for number in range(2000))
    with one_is_full(scratch) as (full, command), concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(harness.run, *command, '--json', summary, '--joblog', log, '--shared', '.', '--',
                          'until [ -e gate ]; do sleep 0.02; done; echo {}', ':::', *range(48), cwd=scratch)
        harness.wait_for(lambda: has_result(full.address))
        (scratch / 'gate').touch()
        done = run.result()
        starts = sorted(float(line.split('\t')[2]) for line in log.read_text().splitlines()[1:])
        served = harness.run(*command, '--joblog', f'+{log}', '--server', '--', 'cat', input=lines, stdin=None)
        with subprocess.Popen([*map(str, command), '--memfree', '9999G', '--', 'echo', ':::', 'a'],
                              stderr=subprocess.PIPE, text=True) as waits:
            told = waits.stderr.readline()
            waits.terminate()
    hosts = {line.split('\t')[1] for line in log.read_text().splitlines()[1:]}
    yield done.stdout.split() == list(map(str, range(48))) and done.returncode == 0 and not done.stderr, \
        '--memfree: all commands run', done
    yield hosts == {'w0'}, 'and none on the host that is full, nor any request of a persistent worker', hosts
    # Each round at the full host takes a second. If commands went back there, they would leave it one by one.
    n_rounds = sum(later - start > 0.5 for start, later in zip(starts, starts[1:]))
    yield n_rounds < 8, 'commands that the full host gives back move to the other host', starts
    found = json.loads(summary.read_text())['bystanders']
    yield [(peer['peer'], peer['cause'], peer['why']) for peer in found] == \
        [('w1', 'limit', 'free memory is below --memfree: only 2M is free')], 'which --json names', found
    yield re.fullmatch(r'peer-run: commands wait: w[01]: free memory is below --memfree: only \d+M is free\n', told), \
        'commands that no host starts say why they wait', told
    yield served.stdout == lines, 'programs that stay do not begin there, either', served.stderr


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(full_host(pathlib.Path(directory)))
    return tap.end()


sys.exit(main())
