"""Scripts read keys of the tools' JSON, files that they write, and exit codes. All that a release had is still there.

    outputs.py BUILD_DIRECTORY              writes TAP
    outputs.py BUILD_DIRECTORY --print      prints the keys: how released/keys.txt was made, from a build of the release

A key is printed as its path and type, as in "peer-run: shares[].work_s number". Keys of things that come and go, such
as a run, are looked for until each was seen."""

import json
import pathlib
import re
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'cluster/monitoring'))
from harness import Peerd, Tap, run, start, top, wait_for, with_devices  # noqa: E402
from http_api import Web  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
TOOLS, EXAMPLES = BUILD / 'tools', BUILD / 'examples'
KEYS = pathlib.Path(__file__).parent / 'released/keys.txt'
TYPES = {str: 'text', int: 'number', float: 'number', bool: 'truth', type(None): 'null'}
SLEEPS = (EXAMPLES / 'bogosity.so', 'tree', '--width 12 --depth 2 --sleep 10')
COMMANDS = 'echo {}; sleep 0.2; test {} != b', ':::', *'abc'
WAIT_S = 60
JOB_ID = re.compile(r'[0-9a-z]{26}')  # as the name of a key, it is printed as JOB
# Keys that a test sees only by chance: those of a slow host, and of a job in the moment after its end.
BY_CHANCE = re.compile(r'\bslow\b|(jobs\[\]\.description|descriptions\.JOB)\.(code|ended) |'
                       r'last_state null|JOB\.total number')


def keys_of(value, path=''):
    if isinstance(value, dict):
        for name, inner in value.items():
            name = 'JOB' if JOB_ID.fullmatch(name) else name
            yield from keys_of(inner, f'{path}.{name}' if path else name)
    elif isinstance(value, list):
        for inner in value:
            yield from keys_of(inner, path + '[]')
    else:
        yield f'{path} {TYPES[type(value)]}'


# ---- what the tools print -----------------------------------------------------------------------------------

def of_jobs(scratch):
    """Some keys come only with shared results or impure tasks."""
    summary = scratch / 'job.json'
    for job in SLEEPS, (EXAMPLES / 'fold', 'strand', 'GCGGAUUUAGC'), (EXAMPLES / 'clock', 'rooms'):
        run(TOOLS / 'peer-run', '--local', 2, '--slots', 1, '--verify', '100%', '--json', summary, *job)
        yield from keys_of(json.loads(summary.read_text()))


def of_files(scratch):
    """Tools that write a file, or to standard output, and end."""
    yield 'peer-run', set(of_jobs(scratch))
    summary, trace, tuned, measured, figure = (scratch / f'{name}.json' for name in 'rtbmf')
    for tool, path, *command in (
            ('peer-run --trace', trace, 'peer-run', '--local', 2, '--slots', 1, '--trace', trace, *SLEEPS),
            ('peer-tune', tuned, 'peer-tune', '--local', 2, '--slots', 1, '--budget', 3, '--profile', scratch,
             '--quiet', '--json', tuned, *SLEEPS),
            ('peer-bench', measured, 'peer-bench', 'call', '--sizes', 8, '--calls', 100, '--repeats', 1, '--quiet',
             '--json', measured),
            ('peer-figures', figure, 'peer-figures', 'probes', '--seeds', 1, '--jobs', 10, '--quiet',
             '--json', figure)):
        run(TOOLS / command[0], *command[1:])
        yield tool, set(keys_of(json.loads(path.read_text())))
    yield 'peer-sim', set(keys_of(json.loads(run(TOOLS / 'peer-sim', '--json').stdout)))
    (scratch / 'cache').mkdir(0o700)
    shown = run(TOOLS / 'peer-cache', '--directory', scratch / 'cache', '--json')
    yield 'peer-cache', set(keys_of(json.loads(shown.stdout)))
    with Peerd(BUILD, scratch, 'refuses', '--commands', 'no', modules=()) as peer:
        keys = set()
        for where in '-j1', '--not-here':  # only the second run has to wait for the refusal
            run(TOOLS / 'peer-run', '--join', peer.address, where, '--json', summary, '--', *COMMANDS)
            keys.update(keys_of(json.loads(summary.read_text())))
    yield 'peer-run -- COMMAND', keys


def asked(peer):
    """tool -> what it shows of the cluster of this peer"""
    web = Web(peer)
    return {'peer-top': top(BUILD, peer.address),
            'peer-jobs': json.loads(run(TOOLS / 'peer-jobs', '--json', '--join', peer.address).stdout or '{}'),
            'peerd /api/v1/cluster': web.cluster(),
            'peerd /metrics': {name: {kind: ''} for name, kind in
                               re.findall(r'^# TYPE (\S+) (\S+)', web.ask('/metrics')[1], re.M)}}


def of_busy_peers(scratch, wanted):
    """Which of the wanted keys tools do not show while peers work, also on a device; and all that they show."""
    seen, until = set(), time.monotonic() + WAIT_S
    modules = ('examples/bogosity.so', 'examples/saxpy.so')
    with Peerd(BUILD, scratch, 'a', '--devices', 'all', '--http', '127.0.0.1:*', '--http-token', scratch / 'token',
               modules=modules, env=with_devices()) as first, \
            Peerd(BUILD, scratch, 'b', '--devices', 'none', '--join', first.address, modules=modules):
        with Peerd(BUILD, scratch, 'shy', '--announce', '127.0.0.1:1', '--tcp-only', '--join', first.address) as peer:
            unreached = wait_for(lambda: Web(first).cluster()['unreached'])
            seen |= {f'peerd /api/v1/cluster: {key}' for key in keys_of(unreached, 'unreached')}
            peer.end()
        for when in ('--at', '+1h'), ('--every', 1):  # the first job always waits, and the second has a last run
            run(TOOLS / 'peer-run', '--join', first.address, '--detach', *when, *SLEEPS[:2], '--width 1 --depth 1')
        # Only the peer that ran a task remembers its failure, so this job runs on a daemon.
        failing = run(TOOLS / 'peer-run', '--join', first.address, '--detach', EXAMPLES / 'pricing.so', 'portfolio',
                      '--desks 4 --fail 17').stdout.strip()
        run(TOOLS / 'peer-run', '--join', first.address, '--attach', failing)
        # With one slot, this job keeps a subtask on another peer until it is terminated.
        endless = start(TOOLS / 'peer-run', '--quiet', '--join', first.address, '--slots', 1, '--fixed-numbers',
                        '--branch-number', 'bogosity.children=1', *SLEEPS[:2], '--width 10000 --depth 1 --sleep 200',
                        stdout=-3, stderr=-3)
        jobs = []
        while not jobs or (not wanted <= seen and time.monotonic() < until):
            if not jobs or all(job.poll() is not None for job in jobs):
                jobs = [start(TOOLS / 'peer-run', '--quiet', '--join', first.address, '--slots', 1, *arguments,
                              stdout=-3, stderr=-3)
                        for arguments in (SLEEPS, (EXAMPLES / 'saxpy.so', 'vectors', '--size 4000000'))]
            found = asked(first)
            seen |= {f'{tool}: {key.removeprefix("[].")}' for tool, value in found.items() for key in keys_of(value)}
            if any(peer['devices_why'] for peer in found['peer-top']):  # there is no OpenCL device here
                wanted = {key for key in wanted if 'devices[]' not in key}
        endless.terminate()
        for job in endless, *jobs:
            job.wait(timeout=WAIT_S)
    return wanted - seen, seen


# ---- what commands leave behind ------------------------------------------------------------------------------

def of_commands(scratch):
    """The columns of the job log, and the folders of results."""
    log, results, inputs = scratch / 'log', scratch / 'results', [('a', 0), ('a', 3), ('b', 0), ('b', 3)]
    done = run(TOOLS / 'peer-run', '--cluster', 'none', '--joblog', log, '--results', results, '--',
               'echo {1}; echo no >&2; exit {2}', ':::', *'ab', ':::', 0, 3)
    columns, *lines = [line.split('\t') for line in log.read_text().splitlines()]
    yield columns == 'Seq Host Starttime JobRuntime Send Receive Exitval Signal Command'.split(), \
        'columns of --joblog', columns
    found = sorted((line[0], line[6], line[7]) for line in lines)
    yield found == [('1', '0', '0'), ('2', '3', '0'), ('3', '0', '0'), ('4', '3', '0')], 'and its lines', (done, lines)
    found = {str(path.relative_to(results)): path.read_text() for path in results.rglob('*') if path.is_file()}
    wanted = {f'1/{one}/2/{two}/{name}': text for number, (one, two) in enumerate(inputs, 1)
              for name, text in (('stdout', f'{one}\n'), ('stderr', 'no\n'), ('seq', str(number)))}
    yield found == wanted, 'the folders of --results', found


# ---- exit codes ---------------------------------------------------------------------------------------------

def exit_codes(scratch):
    """Each code of each tool that does not need a signal; cluster/tools.py has the others, with what is printed."""
    uts, sleeps = EXAMPLES / 'uts.so', EXAMPLES / 'bogosity.so'
    for code, tool, *arguments in (
            (0, 'peerd', '--version'), (0, 'peerd', '--help'), (0, 'peerd', '--new-key', scratch / 'key'),
            (1, 'peerd', '--new-key', scratch / 'key'), (1, 'peerd', '--module', '/bin/true'),
            (1, 'peerd', '--listen', 'nowhere'), (2, 'peerd', '--slots', 0), (2, 'peerd', '--nonsense'),
            (2, 'peerd', 'word'), (2, 'peerd', '--config', scratch / 'none'),
            (0, 'peer-run', uts, 'tree', '-d 2'), (1, 'peer-run', uts, 'tree', '-t 9'), (2, 'peer-run'),
            (2, 'peer-run', uts, 'nosuch'), (2, 'peer-run', scratch / 'none.so', 'tree'),
            (4, 'peer-run', '--timeout', 0.1, sleeps, 'tree', '--width 2 --depth 1 --sleep 5000'),
            (5, 'peer-run', '--join', '127.0.0.1:1', uts, 'tree'),
            (5, 'peer-run', '--want', 1, uts, 'tree'), (2, 'peer-run', '--attach', 'nothing'),
            (6, 'peer-run', '--local', 2, '--slots', 1, '--verify', '100%', EXAMPLES / 'clock', 'rooms'),
            (0, 'peer-run', '--', 'true', ':::', 1), (2, 'peer-run', '--', 'false', ':::', 1, 2),
            (101, 'peer-run', '--', 'false', ':::', *range(102)), (255, 'peer-run', '--nonsense', '--', 'true'),
            (255, 'peer-run', '--join', '127.0.0.1:1', '--', 'true', ':::', 1),
            (1, 'peer-jobs', '--join', '127.0.0.1:1'), (2, 'peer-jobs', '--nonsense'),
            (1, 'peer-top', '--once', '--join', '127.0.0.1:1'), (2, 'peer-top', '--once'),
            (2, 'peer-tune'), (2, 'peer-tune', uts, 'nosuch'), (5, 'peer-tune', '--join', '127.0.0.1:1', uts, 'tree'),
            (0, 'peer-sim', '--version'), (2, 'peer-sim', '--nonsense'), (2, 'peer-sim', '--peers', 0),
            (1, 'peer-sim', '--wrong', 'result'),
            (0, 'peer-bench', '--modules'), (2, 'peer-bench', 'nonsense'), (2, 'peer-bench', 'call', '--nonsense'),
            (5, 'peer-bench', 'uts', '--join', '127.0.0.1:1'),
            (7, 'peer-sh', '--cluster', 'none', '-c', 'exit 7'), (2, 'peer-sh', '--jobs', 0, '-c', 'true'),
            (0, 'peer-cache', '--directory', scratch), (1, 'peer-cache', '--directory', '/dev/null'),
            (2, 'peer-cache', '--set-limit', 'much'),
            (0, 'peer-figures', '--help'), (2, 'peer-figures', 'nonsense')):
        done = run(TOOLS / tool, *arguments)
        what = ' '.join([tool, *map(str, arguments)]).replace(str(scratch), 'DIR').replace(str(EXAMPLES), '')
        yield done.returncode == code, f'{code}: {what}', f'{done.returncode}: {done.stderr}'


# ---- the test -----------------------------------------------------------------------------------------------

def released():
    """tool -> keys"""
    tools = {}
    for line in KEYS.read_text().splitlines():
        tool, key = line.split(': ')
        tools.setdefault(tool, set()).add(key)
    return tools


def compare(scratch):
    wanted = released()
    for tool, seen in of_files(scratch):
        gone = wanted.pop(tool) - seen
        yield not gone, f'{tool}: keys of its JSON', '\n'.join(sorted(gone))
    gone, _ = of_busy_peers(scratch, {f'{tool}: {key}' for tool, keys in wanted.items() for key in keys})
    yield not gone, f'{", ".join(wanted)}: what they say of busy peers', '\n'.join(sorted(gone))


def main():
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        if '--print' in sys.argv:
            keys = [f'{tool}: {key}' for tool, seen in of_files(scratch) for key in sorted(seen)]
            keys += sorted(of_busy_peers(scratch, {'nothing that there is'})[1])
            print(*(key for key in keys if not BY_CHANCE.search(key)), sep='\n')
            return 0
        tap = Tap()
        tap.run(compare(scratch), of_commands(scratch), exit_codes(scratch))
    return tap.end()


sys.exit(main())
