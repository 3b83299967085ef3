"""Commands and calls that abort, are lost or share a scratch file: where they run, and what the user is told."""

import contextlib
import pathlib
import re
import signal
import subprocess
import tempfile
import time

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PYTHON = '/usr/bin/python3'
HEARTBEAT_S = 1  # QUESTION_ALIVE_NS
SECONDS = r'discarded \d+\.\d+ s of work'
PRELUDE = '''import dataclasses, functools, os, pathlib, sys, time
from peerexecutor import PeerExecutor
DATA = os.path.expanduser('~/data')
def host():
    return os.environ.get('SLURM_HOST', 'local')
'''


class Site:
    """A user with a project and ~/data, and hosts that have neither. A command finds its host in $SLURM_HOST, and may
    wait for the end of the process $GATE, which no virtual root observes."""

    def __init__(self, build, scratch, lan, stack):
        self.build, self.scratch, self.lan, self.stack = build, scratch, lan, stack
        self.home, self.work, self.peers = scratch / 'home', scratch / 'home/project', {}
        self.user = harness.user_at(lan.host(), self.home)
        self.gate = self.own(harness.start('sleep', 600))
        self.user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES), GATE=str(self.gate.pid),
                                PYTHONDONTWRITEBYTECODE='1')
        for name in [name for name in self.user['env'] if re.search('TOKEN|SECRET|PASSW|KEY', name)]:
            del self.user['env'][name]
        self.work.mkdir()
        (self.home / 'data').mkdir()
        for name in 'abcdefghijkl':
            (self.home / 'data' / name).write_text(name)
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        self.options = ['--key', scratch / 'key']

    def own(self, process):
        self.stack.enter_context(process)
        self.stack.callback(process.kill)
        return process

    def add_worker(self, name, slots):
        there = self.lan.host()
        self.peers[name] = self.stack.enter_context(harness.Peerd(
            self.build, self.scratch, name, *self.options, '--listen', f'tcp://{there.address}:*', slots=slots, cwd='/',
            modules=(), host=harness.Masked(there, self.home),
            env={**harness.without_programs(self.scratch), 'SLURM_HOST': name}))
        self.options += '--join', self.peers[name].address

    def open_gate(self):
        self.gate.kill()
        self.gate.wait()

    def run(self, *words):
        return harness.run(*words, cwd=self.work, **self.user)

    def start(self, *words):
        """Return the process, and a function that returns its standard error so far."""
        said = self.scratch / 'said'
        with said.open('w') as errors:
            return self.own(harness.start(*words, cwd=self.work, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                          stderr=errors, text=True, **self.user)), said.read_text

    def script(self, text):
        (self.work / 'main.py').write_text(PRELUDE + text)
        return PYTHON, 'main.py', *self.options


def need_modules(run, *names):
    """Skip the test unless PYTHON, started by `run`, finds these modules. pytest may use another interpreter."""
    for name in names:
        done = run(PYTHON, '-c', f'import importlib.util; print(bool(importlib.util.find_spec("{name}")))')
        assert done.returncode == 0, done.stderr
        if done.stdout == 'False\n':
            pytest.skip(f'not installed: {name}')


@pytest.fixture
def site(build, scratch, lan):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    with contextlib.ExitStack() as stack:
        yield Site(build, scratch, lan, stack)


def test_advice_comes_once_while_the_run_goes_on(site):
    site.add_worker('far', 4)
    (site.work / 'load.sh').write_text('cat ~/data/$1; while [ -e /proc/$GATE ]; do sleep 0.05; done')
    run, said = site.start('peer-run', *site.options, '-j', 2, '-k', '--', 'sh', 'load.sh', ':::', *'abcdef')
    harness.wait_for(lambda: '~/data' in said())
    assert re.match(rf'peer-run: command \d \(sh load.sh .\) restarts locally: {SECONDS} on far: it uses', said())
    site.open_gate()
    assert run.stdout.read() == 'abcdef' and run.wait() == 0
    assert said().count('--with') == 1 and re.search(r'\d commands? ran locally', said())


def test_advice_comes_once_if_commands_cannot_run_locally(site):
    site.add_worker('far', 4)
    (site.work / 'load.sh').write_text('cat ~/data/$1')
    done = site.run('peer-run', *site.options, '--not-here', '--', 'sh', 'load.sh', ':::', *'abc')
    assert done.returncode == done.stderr.count('which is not exported') == 3, done
    assert done.stderr.count('--with') == done.stderr.count('without --not-here') == 1, done


def test_a_function_that_aborts_leaves_the_cluster_to_the_others(site):
    site.add_worker('far', 4)
    run, said = site.start(*site.script('''
def block():
    if host() == 'local':
        open('blocked', 'w').close()
        while os.path.exists('/proc/' + os.environ['GATE']):
            time.sleep(0.05)
def load(name):
    return open(f'{DATA}/{name}').read()
if __name__ == '__main__':
    with PeerExecutor('-j', '1', *sys.argv[1:]) as pool:
        pool.with_options(need='name!=far').submit(block)
        while not os.path.exists('blocked'):
            time.sleep(0.05)
        loads = [pool.submit(load, name) for name in 'abcd']
        input()
        print(*{pool.submit(host).result() for _ in range(200)}, flush=True)
        print(*[future.result() for future in loads])
'''))
    restart = rf"a call of 'load' restarts locally: {SECONDS} on far: .* write ~/data"
    harness.wait_for(lambda: re.search(restart, said()))
    print(file=run.stdin, flush=True)
    assert run.stdout.readline() == 'far\n'
    site.open_gate()
    assert run.stdout.read() == 'a b c d\n' and run.wait() == 0


def test_an_abort_names_the_function_behind_the_wrapper_of_a_library(site):
    """The name is part of a call's kind."""
    need_modules(site.run, 'dask', 'joblib')
    site.add_worker('far', 1)
    done = site.run(*site.script('''import dask, joblib
from joblib.parallel import BatchedCalls, SequentialBackend
def by_dask(x):
    open(DATA + '/a')
def by_joblib(x):
    os.listdir(DATA)
if __name__ == '__main__':
    batch = BatchedCalls([joblib.delayed(joblib.Memory().cache(by_joblib))(1)], SequentialBackend(nesting_level=0))
    for run in lambda: dask.delayed(by_dask)(1).compute(scheduler=pool), lambda: pool.submit(batch).result():
        with PeerExecutor('--need', 'name=far', *sys.argv[1:]) as pool:
            try:
                run()
            except ChildProcessError:
                pass
'''))
    assert set(re.findall(r"a call of '(\w+)'", done.stderr)) == {'by_dask', 'by_joblib'}, done.stderr


def test_a_failure_names_only_options_that_were_typed(site):
    site.add_worker('far', 1)
    done = site.run(*site.script('''
def load():
    return open(DATA + '/a').read()
if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        for options in {'need': 'name=far'}, {'need': 'name=far', 'once': True}, {'need': 'name=none'}:
            print(pool.with_options(**options).submit(load).exception())
'''))
    assert done.stdout.count('not exported') == 2 and 'name=none' in done.stdout, done.stderr
    assert not re.search('--(once|need|not-here)', done.stdout + done.stderr)
    (cluster := site.scratch / 'free.conf').write_text(
        f'cluster\n    format = 1\n    not-here = yes\n    address = "{site.peers["far"].address}"\n' +
        (site.scratch / 'key').read_text())
    cluster.chmod(0o600)
    (site.work / 'load.sh').write_text('cat ~/data/a')
    done = site.run('peer-run', '--cluster', cluster, '--', 'sh', ':::', 'load.sh')
    assert 'the cluster file says not to run commands on this host' in done.stderr and '--not-here' not in done.stderr


def test_a_conflict_is_reported_with_its_duration(site):
    site.add_worker('far', 1)
    (site.work / 'n').write_text('1')
    run, said = site.start('peer-run', *site.options, '--not-here', '--line-buffer', '--',
                           'n=$(cat n); echo $n; while [ -e /proc/$GATE ]; do sleep 0.05; done; echo $n{} > n',
                           ':::', 0)
    assert run.stdout.readline() == '1\n'
    (site.work / 'n').write_text('22')
    site.open_gate()
    assert run.wait() == 0 and (site.work / 'n').read_text() == '220\n'
    assert re.search(rf'{SECONDS} .* it uses \S*n, which changed', said())


def lose_host(site, number, retry_s):
    """Send a signal to the worker "one" once peer-run has received a heartbeat of its attempt, and return what the run
    has printed on standard error. The retry of that attempt takes at least `retry_s`.

    Each worker is busy with one command, so no speculative attempt can start. A command prints a line before each of
    three gates. The first line proves that the worker's heartbeat timer runs. A worker that looks for output sends a
    heartbeat that is due, and waits for the reply, before it passes on the output. The look that finds the third line
    begins after the second line was passed on, and so after the heartbeat became due."""
    def wait_for_line():
        assert 'one\n' in run.stdout, said()

    site.add_worker('one', 1)
    site.add_worker('two', 1)
    gates = [site.own(harness.start('sleep', 600)) for _ in range(2)]
    run, said = site.start('peer-run', *site.options, '--not-here', '--line-buffer', '--',
                           '[ -e /proc/$GATE ] || exec sleep {}; '
                           f'for gate in {gates[0].pid} {gates[1].pid} $GATE; do '
                           'echo $SLURM_HOST; while [ -e /proc/$gate ]; do sleep 0.05; done; done',
                           ':::', retry_s, retry_s)
    wait_for_line()
    time.sleep(HEARTBEAT_S)  # a lower bound, which no delay can violate
    for gate in gates:
        gate.kill()
        gate.wait()
        wait_for_line()
    site.peers['one'].signal(number)
    site.open_gate()
    assert run.wait() == 0, said()
    return said()


def test_an_attempt_that_is_lost_with_its_host_is_reported(site):
    """An attempt counts as lost, rather than as overtaken by its retry, after two heartbeats are missing."""
    assert re.search(rf'{SECONDS} .*: the host was lost', lose_host(site, signal.SIGKILL, retry_s=2 * HEARTBEAT_S))


def test_a_host_that_freezes_during_an_attempt_is_not_called_unused(site):
    """Only a run of at least five seconds names silent hosts, and only those that are unresponsive at its end."""
    said = lose_host(site, signal.SIGSTOP, retry_s=5 - HEARTBEAT_S)
    assert 'one was lost' in said and 'one was not used' not in said


def test_paths_among_arguments_are_exported_to_their_call_only(site):
    site.add_worker('far', 1)
    done = site.run(*site.script('''import tempfile
@dataclasses.dataclass
class Job:
    source: object
    def read(self):
        return read(self.source)
class Slotted:
    __slots__ = 'source',
def read(source):
    while not isinstance(source, (str, bytes, os.PathLike)):
        source = source.source if hasattr(source, 'source') else source[0]
    with open(source) as file:
        return file.read()
def start(path):
    global first
    first = path
def read_first():
    return read(first)
def list_data(*_):
    return len(os.listdir(DATA))
def save(directory):
    pathlib.Path(directory, 'out').write_text(host())
def save_to(encoded):
    save(encoded[::-1].replace(':', '/'))
if __name__ == '__main__':
    slotted = Slotted()
    slotted.source = DATA + '/h'
    with PeerExecutor('--not-here', *sys.argv[1:], initializer=start, initargs=[DATA + '/k']) as pool:
        for call in [[read, DATA + '/a'], [read, os.fsencode(DATA + '/b')], [read, pathlib.Path(DATA, 'c')],
                     [read, '../data/d'], [read, {0: [(DATA + '/e',)]}], [functools.partial(read, source=DATA + '/f')],
                     [Job(DATA + '/g').read], [read, slotted], [read, pool.share([DATA + '/i'])], [read_first]]:
            print(pool.submit(*call).result(), end='')
        print(pool.submit(read, source=DATA + '/j').result(), *pool.map(read, [DATA + '/l'] * 2, chunksize=2))
        print(pool.submit(list_data, DATA).result(), 'not exported' in str(pool.submit(list_data).exception()))
        with tempfile.TemporaryDirectory(dir='/tmp') as directory:
            pool.submit(save, directory).result()
            print(read(directory + '/out'), type(pool.submit(save_to, directory[::-1].replace('/', ':')).exception()))
'''))
    assert done.stdout == "abcdefghikj l l\n12 True\nfar <class 'ChildProcessError'>\n", done.stderr


SQLITE = 'sqlite3 tmp "create table if not exists t(a); insert into t values({})"; sqlite3 tmp "select * from t"'
SCRATCH = ['echo {} > tmp; cat tmp > {}.out', 'echo {} > tmp; cat tmp; rm tmp', 'echo {} > tmp; mv tmp {}.out',
           'cp input tmp; cat tmp > {}.out; rm tmp', 'rm -f tmp; ' + SQLITE, SQLITE + '; rm tmp',
           'flock lock true; d=$(mktemp -d); t=$(mktemp); echo > $t; echo > $d/a; echo {} > tmp; cat tmp $t $d/a; '
           'rm -r $d $t']
NO_SCRATCH = ['echo {} > tmp; echo {} > {}.out; cat {}.out', SQLITE,
              'echo {} >> tmp; t=$(mktemp); echo {} > $t; cat $t tmp; rm $t',
              'flock lock sh -c "echo {} > tmp; mv tmp count"; flock lock cat count',
              'until mkdir lock; do sleep 0.05; done; echo {} > tmp; mv tmp count; rmdir lock',
              'until (set -C; echo $$ > lock); do sleep 0.05; done; echo {} > tmp; cat tmp lock; rm lock',
              'n=$(cat input); echo $n{} > input; cat input', '[ -e tmp ] || echo {} > tmp; cat tmp']


def test_only_a_fixed_scratch_file_gets_a_warning(site):
    site.add_worker('far', 1)
    for command in SCRATCH + NO_SCRATCH:
        for path in site.work.iterdir():
            path.unlink()
        (site.work / 'input').write_text('1')
        done = site.run('peer-run', *site.options, '--need', 'name=far', '--', command, ':::', 1, 2, 3)
        assert done.returncode == 0, (command, done.stderr)
        assert re.findall('several commands (.*?)[.] ', done.stderr) == \
            ["use 'tmp' as a scratch file"] * (command in SCRATCH), command


def test_attempts_that_conflict_show_their_scratch_file(site):
    """Only the first attempts use the file, and neither is committed."""
    site.add_worker('far', 2)
    (site.work / 'first').touch()
    run, said = site.start('peer-run', *site.options, '--need', 'name=far', '--line-buffer', '--',
                           '[ -e first ] || exit 0; echo {} > tmp; cat tmp; rm tmp first; '
                           'while [ -e /proc/$GATE ]; do sleep 0.05; done', ':::', 1, 2)
    assert {run.stdout.readline(), run.stdout.readline()} == {'1\n', '2\n'}
    (site.work / 'first').unlink()
    site.open_gate()
    assert run.wait() == 0 and said().count("several commands use 'tmp' as a scratch file") == 1, said()


@pytest.fixture
def leftover():
    with tempfile.NamedTemporaryFile(dir='/tmp') as file:
        yield pathlib.Path(file.name)


@pytest.mark.parametrize('redirection, warns', [('>', True), ('>>', False), ('<', False)])
def test_attempts_that_abort_at_a_leftover_file_show_that_they_overwrite_it(site, leftover, redirection, warns):
    site.add_worker('far', 2)
    (site.work / 'solve.sh').write_text(f'echo $1 {redirection} {leftover}')
    done = site.run('peer-run', *site.options, '--need', 'name=far', '--', 'sh', 'solve.sh', ':::', 1, 2, 3)
    assert 'not exported' in done.stderr and done.stderr.count(f"several commands overwrite '{leftover}'.") == warns


@pytest.mark.parametrize('has_cluster', [False, True])
def test_isolated_commands_may_use_a_fixed_temporary_file(site, leftover, has_cluster):
    """The first run creates the file, and the second one finds it."""
    if has_cluster:
        site.add_worker('far', 2)
    leftover.unlink()
    (site.work / 'solve.sh').write_text(f'echo $1 > {leftover}; sleep 0.05; cat {leftover}')
    for first in 10, 30:
        inputs = [str(i) for i in range(first, first + 12)]
        done = site.run('peer-run', *site.options * has_cluster, '--isolate', '-k', '--', 'sh', 'solve.sh', ':::',
                        *inputs)
        assert done.returncode == 0 and done.stdout.split() == inputs, done.stderr
        assert leftover.read_text().strip() in inputs and (has_cluster or 'discarded' not in done.stderr)
    if has_cluster:
        done = site.run('peer-run', *site.options, '--isolate', '--need', 'name=far', '--', 'sh', ':::', 'solve.sh')
        assert done.returncode == 1 and 'not exported' in done.stderr


def test_a_fixed_scratch_file_of_calls_gets_a_warning(site):
    site.add_worker('far', 1)
    done = site.run(*site.script('''
def solve(x):
    pathlib.Path('tmp').write_text(x)
    return pathlib.Path('tmp').read_text()
if __name__ == '__main__':
    with PeerExecutor('--need', 'name=far', *sys.argv[1:]) as pool:
        print(*[pool.submit(solve, x).result() for x in 'abc'])
'''))
    assert done.stdout == 'a b c\n' and done.stderr.count("several calls use 'tmp' as a scratch file") == 1


@pytest.mark.parametrize('has_fuse', [True, False])
def test_isolated_commands_have_their_own_scratch_file_without_a_cluster(site, has_fuse):
    """Both commands write the file before either reads it."""
    site.user['env']['MY_TOKEN'] = 'kept'
    run, said = site.start(
        'unshare', '-m', 'sh', '-c', f'{has_fuse and "true" or "mount --bind /dev/null /dev/fuse"} && exec "$@"', 'sh',
        'peer-run', '--isolate', '-j', 2, '--line-buffer', '--',
        'echo {} > tmp; printenv MY_TOKEN >&2; while [ -e /proc/$GATE ]; do sleep 0.05; done; cat tmp > {}.out; rm tmp',
        ':::', 'a', 'b')
    harness.wait_for(lambda: said().count('kept') == 2 or 'copy mode' in said())
    site.open_gate()
    assert run.wait() == 0 and ('copy mode' in said()) != has_fuse, said()
    assert {path.name: path.read_text() for path in site.work.iterdir()} == {'a.out': 'a\n', 'b.out': 'b\n'}


def test_isolated_copies_that_keep_conflicting_all_succeed(site):
    (site.work / 'solve.sh').write_text('echo $1 > tmp; cat tmp >> all')
    done = site.run('peer-run', '--isolate', '--copy', '-j', 4, '--', 'sh', 'solve.sh', ':::', *range(40))
    assert done.returncode == 0 and sorted(map(int, (site.work / 'all').read_text().split())) == [*range(40)]
    assert done.stderr.count('one at a time') <= 1, done.stderr


def test_an_isolated_command_never_runs_in_place(site):
    (site.home / 'data').rename(site.home / '.data')
    (site.work / 'load.sh').write_text('cat ~/.data/a')
    done = site.run('peer-run', '--isolate', '--', 'sh', ':::', 'load.sh')
    assert done.returncode == 1 and re.search('--with ~/.data.*without --isolate', done.stderr)
    assert site.run('peer-run', '--isolate', '--with', site.home / '.data', '--', 'sh', ':::', 'load.sh').stdout == 'a'
    done = site.run('peer-run', '--isolate', '--shared', '.', '--', 'true', ':::', 1)
    assert done.returncode == 255 and 'cannot be combined with --shared' in done.stderr


FIND_PATHS = '''import importlib.util, os, pathlib
from peerexecutor.paths import PATHS_MAX, PathFinder
from peerexecutor.pickles import dumps
class Broken:
    def __fspath__(self):
        raise ValueError
class Proxy:
    __slots__ = ()
    def __getattr__(self, name):
        raise (SystemExit if name == '__dict__' and searching else AttributeError)(name)
def find(*args, cwd='/project', **kwargs):
    global searching
    searching = False
    pickled = dumps((args, kwargs))
    searching = True
    return PathFinder(cwd, '/project').find(pickled, len, args, kwargs).split(b'\\0')[:-1]
'''


def check_path_finder(scratch, assertions, modules=()):
    def run(*words):
        return harness.run(*words, cwd=scratch, env={'PYTHONPATH': PACKAGES, 'HOME': '/me'})

    need_modules(run, *modules)
    (scratch / 'main.py').write_text(FIND_PATHS + assertions)
    done = run(PYTHON, '-B', 'main.py')
    assert done.returncode == 0, done.stderr


def test_the_search_for_paths_is_bounded_and_survives_odd_arguments(scratch):
    check_path_finder(scratch, '''
cycle = ['/a']
cycle += [cycle] * 3
assert set(find(cycle)) == {b'/a'}
assert find(Broken(), Proxy(), '/\\0', '/\\ud800', '/' * 5000, 'name', b'/\\xff', '~/x') == \\
    [b'/\\xff', os.fsencode(os.environ['HOME'] + '/x')]
assert find('name', pathlib.Path('a/b'), cwd='/other') == [b'/other/name', b'/other/a/b']
assert len(find([f'/{i}' for i in range(100_000)])) == PATHS_MAX
assert find(list(range(100_000)), [{'key': '/last'}]) == [b'/last']
''')


def test_a_costly_search_for_paths_is_repeated_only_for_a_new_slash(scratch):
    check_path_finder(scratch, '''import numpy, peerexecutor.paths
searches, search = [], peerexecutor.paths.find_strings
peerexecutor.paths.find_strings = lambda *arguments: searches.append(1) or search(*arguments)
finder, tree = PathFinder('/project', '/project'), [{'depth': 47, 'text': 'a/b\\n'} for _ in range(300)]
def find_beside(value):
    return finder.find(dumps((tree, value)), len, (tree, value), {})
for n in range(5):
    assert find_beside(numpy.random.default_rng(n).random(1000)) == b'' and len(searches) == 1
for value in 'a/b', b'a/b', pathlib.Path('a/b'), numpy.array(['a/b']), numpy.array([b'a/b']), {'a/b': 1}:
    assert find_beside(None) == b'' and find_beside(value) == find_beside(value) == b'a/b\\0'
assert find_beside('..') == b'..\\0'
''', modules=['numpy'])


def test_the_search_for_paths_looks_into_arrays(scratch):
    check_path_finder(scratch, '''import numpy
for dtype in str, bytes, object:
    assert find(numpy.array([['/a'], ['/b']], dtype), numpy.zeros(100)) == [b'/a', b'/b']
assert len(find(numpy.array([f'/{i}' for i in range(100_000)]))) == PATHS_MAX
if importlib.util.find_spec('pandas'):
    import pandas
    for dtype in object, 'string', 'category':
        assert find(pandas.Series(['/a', None, '/b'], dtype=dtype), pandas.Series([1])) == [b'/a', b'/b']
''', modules=['numpy'])


@pytest.mark.parametrize('interface', ['commands', 'once', 'python'])
def test_work_starts_once_while_no_peer_of_the_cluster_file_answers(site, interface):
    """The tasks outlast the first seconds, in which the submitter repeats its request to join."""
    assert site.run('peerd', '--new-cluster', '--devices', 'none', '--idle-exit', 1).returncode == 0
    task = 'echo {} >> starts; sleep 2'
    if interface == 'python':
        site.script(f'''if __name__ == '__main__':
    with PeerExecutor('-j', '2') as executor:
        assert list(executor.map(os.system, map({task!r}.format, 'ab'))) == [0, 0]''')
        done = site.run(PYTHON, 'main.py')
    else:
        done = site.run('peer-run', '-j', 2, *['--once'] * (interface == 'once'), '--', task, ':::', 'a', 'b')
    assert done.returncode == 0 and 'run locally until a peer answers' in done.stderr, done.stderr
    assert sorted((site.work / 'starts').read_text().split()) == ['a', 'b']
