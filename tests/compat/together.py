"""Peers, programs and files of releases beside those of today.

    together.py BUILD_DIRECTORY RELEASED      writes TAP; released.sh makes the builds in RELEASED

Each version works for jobs of the others: loops, trees, and commands with files. Programs and executors of the
releases run with today's library. What they have stored opens. A release that is not built is reported as a skip."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import harness  # noqa: E402
import releases  # noqa: E402
from harness import ENVIRONMENT, Peerd, Tap, run, top, wait_for  # noqa: E402

TODAY = pathlib.Path(sys.argv[1]).resolve()
RELEASED = pathlib.Path(sys.argv[2]).resolve()
RELEASES = releases.built(RELEASED)
FIRST, SECOND, THIRD, FOURTH = (RELEASED / version / 'build' for version in releases.VERSIONS[:4])
OLDEST = [*RELEASES, TODAY][0]
FILES = pathlib.Path(__file__).parent / 'released/files'
MODULE = OLDEST / 'examples/bogosity.so'  # one file for all: peers exchange tasks of the same one only
LOOP = 33, '--width 32 --depth 1 --sleep 20'
TREE = 40, '--width 3 --depth 3 --sleep 10'
DOUBLES = 'import sys\nfor line in sys.stdin: print(2 * int(line), flush=True)'
SQUARES = '''import sys
from peerexecutor import PeerExecutor

def square(number):
    return number * number

if __name__ == '__main__':
    with PeerExecutor('--cluster', 'none', program=sys.argv[1], python=sys.executable) as executor:
        print(*executor.map(square, range(5)))
'''


def named(build):
    return 'today' if build == TODAY else build.parent.name


def since(version):
    return releases.built(RELEASED, releases.since(version))


def with_library(build):
    """The environment in which programs find this library first."""
    return dict(ENVIRONMENT, LD_LIBRARY_PATH=str(build / 'src'))


def submit(build, scratch, *options, argument=LOOP[1], **more):
    """Submit a job, and return its output and its summary."""
    summary = scratch / 'summary.json'
    done = run(build / 'tools/peer-run', '--slots', 1, '--json', summary, *options, MODULE, 'tree', argument, **more)
    return done, json.loads(summary.read_text()) if done.returncode == 0 else {}


def submit_shared(build, scratch, *options, loop=LOOP, workers=(), **more):
    """Whether every task was done, with some at each of these workers, or at any two peers; and why not."""
    def attempt():
        done, summary = submit(build, scratch, *options, argument=loop[1], **more)
        found = {share['peer'] for share in summary.get('shares', []) if share['subtasks'] > 0}
        good = done.returncode == 0 and done.stdout.startswith(f'{loop[0]} tasks ')
        return good, found >= set(workers) and len(found) > 1, f'{summary}{done.stderr}'
    good, is_shared, why = harness.until_placed(attempt, lambda found: found[0], lambda found: found[1])
    return good and is_shared, why


def refusals(*peers):
    """Lines about messages that these peers did not understand. Their counters have connections, too: a peer of today
    tries an address before it is used."""
    return [line for peer in peers for line in peer.log.read_text().splitlines() if 'message refused' in line]


def run_commands(build, scratch, *options):
    """Commands that another version runs, with files that go there and come back."""
    def attempt():
        folder = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        inputs = [f'input{number}' for number in range(12)]
        for name in [*inputs, 'prices']:
            (folder / name).write_text(f'{name}\n')
        done = run(build / 'tools/peer-run', *options, '--not-here', '-k', '--with', 'prices', '--json', 'summary',
                   '--', 'sleep 0.1; cat {} prices >{}.out; echo {}', ':::', *inputs, cwd=folder)
        good = done.returncode == 0 and done.stdout.split() == inputs and \
            all((folder / f'{name}.out').read_text() == f'{name}\nprices\n' for name in inputs)
        peers = json.loads((folder / 'summary').read_text())['peers'] if good else []
        return good, {peer['peer'] for peer in peers}, done
    wanted = {*map(named, since('0.2.0')), 'today'}
    good, workers, done = harness.until_placed(attempt, lambda found: found[0], lambda found: found[1] >= wanted)
    yield good, f'commands of {named(build)} have their files', done
    yield workers == wanted, 'at peers of all versions that run commands', workers
    done = run(build / 'tools/peer-run', *options, '--not-here', '-k', '--server', '--', sys.executable, '-c', DOUBLES,
               ':::', *range(20))
    yield done.stdout.split() == [str(2 * n) for n in range(20)], 'and programs that stay', done


def cluster(scratch):
    """A cluster that is closed by its file, which 0.1.0 cannot create. The peer of today hears of 0.2.0 from 0.1.0, and
    the reverse."""
    builds, with_commands = [*RELEASES, TODAY], [*since('0.2.0'), TODAY]
    key, here = scratch / 'cluster.conf', {'modules': (MODULE,), 'env': harness.without_programs(scratch)}
    with contextlib.ExitStack() as stack:
        def begin(build, *options):
            peers[build] = stack.enter_context(Peerd(build, scratch, named(build), *options, **here))

        peers, founder = {}, with_commands[0]
        begin(founder, '--new-cluster', '--cluster', key, '--listen', harness.free_address())
        for build in builds:
            if build != founder:
                begin(build, '--key', key, '--join', peers.get(OLDEST, peers[founder]).address)
        first = peers[OLDEST]
        wait_for(lambda: [peer['stats']['peers_known'] for peer in top(TODAY, first.address, '--key', key)] ==
                 [len(RELEASES)] * len(builds))
        for build in builds:
            for what, loop in (('a loop', LOOP), ('a tree', TREE)):
                good, why = submit_shared(build, scratch, '--key', key, '--join', first.address, loop=loop,
                                          workers=[*map(named, builds)])
                yield good, f'{what}: submitted at {named(build)}, shared with all', why
            told = harness.observe(lambda names: names >= set(map(named, builds)),
                                   lambda: {found['name'] for found in top(build, first.address, '--key', key)})
            yield told == set(map(named, builds)), f'all answer peer-top of {named(build)}', told
        for build in with_commands:
            yield from run_commands(build, scratch, '--key', key, '--join', first.address)
        told = refusals(*peers.values())
        yield not told, 'there was no message that anybody refused', told


def needs(scratch):
    """A released peer would run subtasks whatever their job needs."""
    with Peerd(FIRST, scratch, 'old', modules=(MODULE,)) as old, \
            Peerd(TODAY, scratch, 'new', '--attribute', 'gpu=1', '--join', old.address, modules=(MODULE,)):
        done, summary = submit(TODAY, scratch, '--join', old.address, '--need', 'gpu=1')
        workers = {share['peer'] for share in summary.get('shares', []) if share['subtasks'] > 1}
        yield workers == {'new'} and '1 runs an older release, without --need' in done.stderr, \
            'a job with a need passes over a peer of 0.1.0', f'{workers}{done.stderr}'


def programs(scratch):
    """peer-run, peerd and px_exec of a release find today's library first."""
    for build in RELEASES:
        good, why = submit_shared(build, scratch, '--local', 2, env=with_library(TODAY))
        yield good, f"the tools of {named(build)} work with today's library", why
        done = run('ldd', build / 'tools/peer-run', env=with_library(TODAY))
        yield str(TODAY) in done.stdout, 'which is the one that they load', done.stdout


def modules(scratch):
    """Functions that a release's library lacks, and that macros of today's headers call, may be missing."""
    for build in RELEASES:
        for module, task, words, answer in (('queens', 'count', '--size 8', 'solutions 92'),
                                            ('trip', 'shortest', '--cities 10', 'length 39886'),
                                            ('uts', 'tree', '-t 1 -a 3 -d 5 -b 4 -r 19', 'nodes 3987')):
            done = run(build / 'tools/peer-run', '--slots', 1, TODAY / f'examples/{module}.so', task, words)
            yield answer in done.stdout, f'the library of {named(build)} runs a module of today: {module}', f'{done}'


def searches(scratch):
    trip = TODAY / 'examples/trip.so'
    with Peerd(FIRST, scratch, 'old', modules=(trip,)) as old, \
            Peerd(TODAY, scratch, 'new', '--join', old.address, modules=(trip,)):
        def attempt():
            """Without the best value the old peer prunes little, so a speculative copy often overtakes its attempt.
            The job's summary lists only winners: ask the peer itself."""
            done = run(TODAY / 'tools/peer-run', '--slots', 1, '--join', old.address, trip, 'shortest')
            stats = wait_for(lambda: harness.look(TODAY, old.address, None))['stats']
            return done, stats['subtasks_run'] + stats['attempts_abandoned']
        done, n_run = harness.until_placed(attempt, lambda found: 'length 45230' in found[0].stdout,
                                           lambda found: found[1])
        good = 'length 45230' in done.stdout and n_run > 0
        yield good, 'a peer of 0.1.0 helps with a search whose best value it does not know', (n_run, done)
        yield 'message refused' not in old.log.read_text(), 'nor refuses a message with it', old.log.read_text()


def px_main(scratch):
    """A program that was compiled with headers of 0.1.0, and every option that px_main () read for it."""
    program, key = TODAY / 'tests/compat/readme_self', scratch / 'px.key'
    run(TODAY / 'tools/peerd', '--new-key', key)
    own = '--px-slots', 1, '--px-key', key, '--px-devices', 'none', '--px-listen', 'tcp://127.0.0.1:*'
    with Peerd(TODAY, scratch, 'hub', '--key', key, modules=(MODULE,)) as hub:
        server = harness.start(program, '--px-serve', '--px-name', 'server', '--px-join', hub.address, *own)
        wait_for(lambda: len(top(TODAY, hub.address, '--key', key)) == 2 or server.poll() is not None)
        done = run(program, '--px-name', 'me', '--px-local', 1, '--px-join', hub.address, *own)
        yield done.stdout == '283146 primes\n', 'px_main () with all of its options', done.stdout + done.stderr
        done = run(program, '--px-need', 'name=server', '--px-join', hub.address, *own)
        told = harness.observe(lambda told: 'server' in told, lambda: {
            peer['name']: peer['stats']['subtasks_run'] for peer in top(TODAY, hub.address, '--key', key)})
        yield done.returncode == 0 and told.get('server', 0) > 0, '--px-serve works for it', (told, done)
        server.terminate()
        yield server.wait(timeout=harness.TIMEOUT_S) == 0, 'and leaves well when told', ''
    for words in (('--px-nonsense', 1), ('--px-slots',), ('--px-slots', 'x'), ('--px-serve', '--px-local', 1)):
        yield run(program, *words).returncode == 2, f'2: {" ".join(map(str, words))}', ''


def px_main_of_0_2_0(scratch):
    program, conf, kept = TODAY / 'tests/compat/recurrence', scratch / 'cluster.conf', scratch / 'kept'
    own = '--px-slots', 1, '--px-devices', 'none', '--px-input-mib', 8, '--px-result-mib', 8, '--px-results-mib', 8, \
        '--px-stack-kib', 256, '--px-verify', '100%', '--px-need', 'slots>=1', '--px-cluster'
    keep = '--px-keep-results', kept, '--px-keep-results-mib', 8
    done = run(program, *own, 'none', '--px-with', conf, '--px-local', 2, '--px-want', 2)
    # Peers that join while it runs may evaluate a request again.
    value, n = done.stdout.split(', evaluations ') if done.returncode == 0 else ('', 0)
    yield value == 'value 265' and int(n) >= 16, 'px_main () with the further options of 0.2.0', done

    def evaluations(build, *more):
        return run(program, *own, 'none', *keep, *more, env=with_library(build)).stdout.split()[-1]
    found = [evaluations(SECOND)]
    # 0.2.0 keeps no result that is computed faster than it is read, and these tasks are near that limit.
    wait_for(lambda: evaluations(SECOND) == '0')
    found += [evaluations(TODAY), evaluations(TODAY, '--px-compute-again')]
    yield found == ['16', '0', '16'], 'results that 0.2.0 has kept without files are found', found


def px_main_of_0_3_0(scratch):
    program, words = TODAY / 'tests/compat/pictures', ('--px-cluster', 'none', '--px-slots', 1, 4)
    alone = run(program, *words, env=with_library(THIRD))
    done = run(program, '--px-processes', '--px-bar', '--px-data-mib', 1, '--px-local', 1, *words)
    yield done.stdout == alone.stdout and done.stdout.endswith(' edges\n'), \
        'px_main () with the further options of 0.3.0', (alone, done)
    done = run(TODAY / 'tests/compat/squares', '--px-processes', *words[:-1])
    yield done.stdout == '49\n', 'PX_PROGRAM_INIT () prepares an executor process', done


def px_main_of_0_4_0(scratch):
    """Steps, shuffles and the C++17 headers, whose inline code reads the library's structs."""
    text, alone = scratch / 'text', ('--px-cluster', 'none', '--px-slots', 2)
    text.write_text(''.join(f'{n * n % 7} common words\n' * (n % 5) for n in range(3000)))
    more = '--px-local', 1, '--px-want', 1, '--px-not-here', '--px-priority', 1, '--px-profile', 'none', '--px-report'
    grown = dict(ENVIRONMENT, LD_PRELOAD=str(TODAY / 'tests/compat/libgrown.so'))
    for name, *words in ('kmeans', 3, 1000), ('words-0.4.0', text), ('mergesort', 100000), ('wordcount',):
        done = [run(TODAY / 'tests/compat' / name, *alone, *options, *words, env=environment, input=text.read_text(),
                    stdin=None)
                for environment, options in ((with_library(FOURTH), ()), (ENVIRONMENT, more), (grown, ()))]
        yield done[0].stdout and all((one.returncode, one.stdout) == (0, done[0].stdout) for one in done), \
            f"{name} of 0.4.0 prints the same with today's library, and with larger structs", done
    (scratch / 'logins').write_text('localhost\n')
    for options in ('--px-ssh', 'localhost', '--px-tune'), ('--px-sshloginfile', scratch / 'logins'):
        done = run(TODAY / 'tests/compat/mergesort', '--px-launcher', 'env NAME={}', *options, 100000,
                   env=dict(harness.user_at(None, scratch / 'home')['env'], PATH=f'{TODAY}/tools:{os.environ["PATH"]}'))
        yield done.stdout == '100000 numbers are sorted\n', f'px_main () with {options[0]}', done


def px_start(scratch):
    """The px_program.so of 0.4.0 replaces only px_main (), and its library has none of the new functions."""
    with Peerd(FOURTH, scratch, 'host', '--cluster', 'none', modules=(), env=harness.without_programs(scratch)) as old:
        done = run(TODAY / 'tests/compat/started', 'remote', '--px-join', old.address, '--px-not-here')
    yield done.stdout == '24 remote\n', 'a peer of 0.4.0 runs the tasks of a program of px_start ()', done


def snapshot_loops(scratch):
    for release in releases.built(RELEASED, releases.VERSIONS[:4]) if os.uname().machine == 'x86_64' else ():
        alone = () if release == FIRST else ('--cluster', 'none')
        with Peerd(release, scratch, 'host', *alone, modules=(), env=harness.without_programs(scratch)) as old:
            done = run(TODAY / 'tests/compat/iterates', 'loop', '--px-join', old.address, '--px-not-here')
        reason = 'runs an older release' if release == FIRST else 'px_parallel_for () need peerexec 0.5.0'
        yield done.returncode == 5 and reason in done.stderr, f'{named(release)} is too old for snapshot loops', done


def journals(release, scratch):
    """All peers of a release are killed at once. Those of today go on with their job."""
    def begin(build):
        first = Peerd(build, scratch, 'j1', '--journal', scratch / 'journal1', modules=(MODULE,))
        return first, Peerd(build, scratch, 'j2', '--journal', scratch / 'journal2', '--join', first.address,
                            modules=(MODULE,))
    peers = begin(release)
    left = run(release / 'tools/peer-run', '--quiet', '--join', peers[0].address, '--detach', MODULE, 'tree',
               '--width 20 --depth 1 --sleep 200')
    for peer in peers:
        peer.kill()
    peers = begin(TODAY)
    done = run(TODAY / 'tools/peer-run', '--quiet', '--join', peers[0].address, '--attach', left.stdout.strip())
    for peer in peers:
        peer.kill()
    yield done.stdout.startswith('21 tasks '), f'a job in journals of {named(release)} goes on', (left, done)


def logs(release, scratch):
    """A run of commands skips those that the last one has done."""
    log, results = scratch / 'joblog', scratch / 'results'
    run(release / 'tools/peer-run', '--joblog', log, '--', 'test {} != b', ':::', *'abc')
    run(release / 'tools/peer-run', '--results', results, '--', 'echo {}', ':::', *'ab')
    done = run(TODAY / 'tools/peer-run', '--joblog', log, '--resume-failed', '--', 'echo again: {}', ':::', *'abc')
    yield done.stdout == 'again: b\n', f'a job log of {named(release)} says what has failed', done
    run(TODAY / 'tools/peer-run', '--results', results, '--resume', '--', 'echo again: {}', ':::', *'abc')
    found = [(results / '1' / name / 'stdout').read_text() for name in 'abc']
    yield found == ['a\n', 'b\n', 'again: c\n'], f'results of {named(release)} are not computed again', found


def service_files(release, scratch):
    """The service keeps its name and its dashboard token through an upgrade."""
    state, found = scratch / 'state', []
    state.mkdir()
    for build in release, TODAY:
        ready = state / f'{named(build)}.ready'
        peer = harness.start(build / 'tools/peerd', '--cluster', 'none', '--http', '127.0.0.1:*', '--ready-file', ready,
                             env=dict(ENVIRONMENT, STATE_DIRECTORY=str(state)), stderr=subprocess.DEVNULL)
        wait_for(lambda: ready.exists() or peer.poll() is not None)
        status = wait_for(lambda: harness.look(TODAY, ready.read_text().strip(), None))
        found.append((status['name'], (state / 'http-token').read_text()))
        peer.terminate()
        peer.wait(timeout=harness.TIMEOUT_S)
    yield found[0] == found[1] and (state / 'name').read_text() == f'{found[0][0]}\n', \
        f'the name and the token of a service of {named(release)} stay', found


def attached(release, scratch):
    """A result's files are applied once, whichever version attached first."""
    folder, key = scratch / 'attached', scratch / 'attached.key'
    folder.mkdir()
    here = {'cwd': folder, 'env': harness.without_programs(scratch)}
    run(TODAY / 'tools/peerd', '--new-key', key)
    with Peerd(TODAY, scratch, 'keeper', '--key', key, modules=(), env=harness.without_programs(scratch)) as peer:
        options = '--key', key, '--join', peer.address
        job = run(release / 'tools/peer-run', *options, '--detach', '--', 'echo {}; echo {} >>table', ':::', 'a',
                  **here)
        done = [run(build / 'tools/peer-run', *options, '--attach', job.stdout.strip(), **here)
                for build in (release, TODAY)]
    yield [one.stdout for one in done] == ['a\n'] * 2 and (folder / 'table').read_text() == 'a\n', \
        f'after --attach of {named(release)}, that of today appends nothing again', (job, done)


def scripts(scratch):
    """Users have copies of the Python file of a release."""
    shutil.copy(SECOND.parent / 'source/examples/python/peerexecutor.py', scratch)
    (scratch / 'squares.py').write_text(SQUARES)
    done = run(sys.executable, 'squares.py', TODAY / 'tools/peer-run', cwd=scratch)
    yield done.stdout == '0 1 4 9 16\n', "the executor for Python of 0.2.0 works with today's peer-run", done


def files(scratch):
    for path in FILES.iterdir():
        shutil.copy(path, scratch)
    (scratch / 'cluster.key').chmod(0o600)
    shutil.copy(MODULE, scratch / 'module.so')
    profile, key = scratch / 'tuned.profile', scratch / 'cluster.key'
    done, summary = submit(TODAY, scratch, '--local', 3, '--profile', profile)
    numbers = {point['name']: point['number'] for point in summary.get('points', [])}
    yield numbers == {'bogosity.children': 2}, 'a tuning profile gives its number', f'{numbers}{done.stderr}'
    with (scratch / 'sample.log').open('w') as log:
        peer = harness.start(TODAY / 'tools/peerd', '--config', 'peerd.cfg', cwd=scratch, stderr=log)
    wait_for(lambda: (scratch / 'sample.ready').exists() or peer.poll() is not None)
    told = (scratch / 'sample.log').read_text()
    yield peer.poll() is None, 'a configuration of peerd with every key', told
    if peer.poll() is None:
        address = (scratch / 'sample.ready').read_text().strip()
        good, why = submit_shared(OLDEST, scratch, '--key', key, '--join', address)
        yield good, 'a key admits to the peers that have it', why
        peer.terminate()
    yield peer.wait(timeout=harness.TIMEOUT_S) == 0, 'the peer leaves well', (scratch / 'sample.log').read_text()


def main():
    tap = Tap()
    # Each part with the release that it needs, if it needs one.
    parts = {cluster: None, needs: FIRST, programs: None, modules: None, searches: FIRST, px_main: None,
             px_main_of_0_2_0: SECOND, px_main_of_0_3_0: THIRD, px_main_of_0_4_0: FOURTH, px_start: FOURTH,
             snapshot_loops: None, scripts: SECOND}
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(*(part(scratch) for part, needed in parts.items() if needed in (None, *RELEASES)), files(scratch))
        tap.run(*(part(release, pathlib.Path(tempfile.mkdtemp(dir=scratch)))
                  for release in since('0.2.0') for part in (journals, logs)))
        tap.run(*(part(release, pathlib.Path(tempfile.mkdtemp(dir=scratch)))
                  for release in since('0.3.0') for part in (service_files, attached)))
    tap.run(releases.skips(RELEASED))
    return tap.end()


sys.exit(main())
