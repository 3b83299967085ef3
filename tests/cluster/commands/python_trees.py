"""Task trees, resident results and the options of single calls in the Python executor.

    python_trees.py BUILD_DIRECTORY [between_hosts]      writes TAP

The functions below run in other processes, which load this file for them."""

import ast
import concurrent.futures
import os
import pathlib
import pickle
import random
import shutil
import signal
import socket
import sys
import tempfile
import threading
import time
import types
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / 'tools/python'))
import peerexecutor  # noqa: E402
from peerexecutor import PeerExecutor, current_executor, memo  # noqa: E402
from peerexecutor.loop import Loop  # noqa: E402

T, MB = harness.TIMEOUT_S, 1_000_000


def note(path, line='x'):
    """Append a line, and return how many there are."""
    with open(path, 'a') as file:
        print(line, file=file)
    return len(lines_of(path))


def lines_of(path):
    return pathlib.Path(path).read_text().split() if os.path.exists(path) else []


def await_file(path):
    harness.wait_for(lambda: os.path.exists(path))


def failure_of(future):
    return future.exception(T)


def peer():
    return os.environ['PEEREXEC_PEER']


# ---- trees ----

def fib(n):
    if n < 2:
        return n
    left, right = (current_executor().submit(fib, n - back) for back in (1, 2))
    return left.result() + right.result()


def descend(n):
    return n and 1 + current_executor().submit(descend, n - 1).result()


def outer():
    return current_executor().submit(middle).result()


def middle():
    return current_executor().submit(inner).result()


def inner():
    raise KeyError('deep')


def ways_to_wait(executor):
    futures = [executor.submit(abs, -n) for n in range(6)]
    completed = sorted(future.result() for future in concurrent.futures.as_completed(futures))
    done, pending = concurrent.futures.wait([executor.submit(abs, -n) for n in range(3)])
    polled = executor.submit(abs, -7)
    while not polled.done():
        pass
    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        threaded = list(threads.map(lambda n: executor.submit(abs, n).result(), [-1, -2, -3]))
    return (completed, len(done), len(pending), polled.result(), list(executor.map(abs, [-1, -2], chunksize=2)),
            sorted(executor.imap_unordered(abs, [-4, -5])), threaded, type(executor.submit(inner).exception()),
            executor.submit(sum, futures), [executor.submit(len, executor.share('abc'))])


WAITED = [0, 1, 2, 3, 4, 5], 3, 0, 7, [1, 2], [4, 5], [1, 2, 3], KeyError, 15, [3]


def forget(path):
    current_executor().submit(note, path)


def compute_beside(path):
    """The subtask has to start although this call does not wait for it."""
    current_executor().submit(note, path)
    await_file(path)
    return True


def give_up(path):
    future = current_executor().submit(await_file, path)
    try:
        future.result(0.05)
    except concurrent.futures.TimeoutError:
        return future.cancel(force=True)


def files_in_a_tree(directory):
    with open(f'{directory}/log', 'w') as log:
        print('before', file=log, flush=True)
        seen = current_executor().submit(lines_of, f'{directory}/log').result()
        current_executor().submit(note, f'{directory}/child', 'written').result()
        print('after', file=log)
    return seen, lines_of(f'{directory}/child')


def end_process():
    os.kill(os.getpid(), signal.SIGKILL)


def survive(path):
    """On a single slot, the second subtask kills the process in which this call waits."""
    executor = current_executor()
    return executor.submit(note, path).result(), type(executor.submit(end_process).exception())


def survive_once():
    current_executor().with_options(once=True).submit(end_process).exception()


def describe(buffer):
    return type(memoryview(buffer).obj).__name__, memoryview(buffer).readonly


def pass_on(buffer):
    return current_executor().submit(describe, buffer).result(), *current_executor().map(describe, [buffer])


def block_below(path):
    return current_executor().submit(block, path).result()


def block(path):
    note(path, os.getpid())
    time.sleep(600)


def grow(seed, depth, executor=None):
    """Return a checksum of a tree that is drawn from the seed. Without an executor, compute it serially."""
    draw = random.Random(seed)
    children = [(draw.getrandbits(30), depth - 1) for _ in range(draw.randrange(2, 4) if depth else 0)]
    if executor:
        time.sleep(draw.choice([0, 0, 0.002, 0.01]))
        futures = [executor.submit(grow, *child, executor) for child in children]
        time.sleep(draw.choice([0, 0, 0, 0.02]))
        concurrent.futures.wait(futures[:draw.randrange(3)])
    values = [future.result() for future in futures] if executor else [grow(*child) for child in children]
    return zlib.crc32(repr((seed, values)).encode())


def trees(executor, directory):
    yield executor.submit(fib, 12).result(T) == 144, 'a tree of 465 calls'
    yield executor.submit(descend, 400).result(T) == 400, "a chain that would exceed Python's recursion limit"
    failure = failure_of(executor.submit(outer))
    text = str(failure.__cause__)
    yield (isinstance(failure, KeyError) and 0 < text.find('in inner') < text.find('in middle') < text.find('in outer'),
           'an exception has the chain of calls', text)
    found = executor.submit(ways_to_wait, executor).result(T)
    yield found == WAITED, 'all ways to wait for subtasks, and futures as arguments and results', found
    executor.submit(forget, directory / 'forgotten').result(T)
    yield lines_of(directory / 'forgotten') == ['x'], 'a call ends after its subtasks'
    found = executor.submit(files_in_a_tree, directory).result(T), lines_of(directory / 'log')
    yield found == ((['before'], ['written']), ['before', 'after']), 'calls and subtasks see their files', found
    found = executor.submit(pass_on, executor.share(pickle.PickleBuffer(bytearray(2 * MB)))).result(T)
    yield found == (('mmap', True),) * 2, 'a shared object stays shared in subtasks', found
    found = [future.result(T) for future in [executor.submit(grow, seed, 4, executor) for seed in range(3)]]
    yield found == [grow(seed, 4) for seed in range(3)], 'random trees', found


def on_one_slot(here, scratch):
    with PeerExecutor('-j', 1, **here) as executor:
        for good, what, *detail in trees(executor, pathlib.Path(tempfile.mkdtemp(dir=scratch))):
            yield good, f'one slot: {what}', *detail
        found = executor.submit(survive, scratch / 'survived').result(T)
        yield found == (1, ChildProcessError), 'a call whose worker dies starts again, and its subtasks do not', found
        failure = failure_of(executor.with_options(once=True).submit(survive_once))
        yield 'once=True forbids a retry' in str(failure), 'unless it may start only once', repr(failure)
        yield executor.submit(is_on_main_thread).result(T), 'calls are back on the main thread after a tree'
    with PeerExecutor(1, max_tasks_per_child=2, **here) as executor:
        yield executor.submit(fib, 5).result(T) == 5, 'with max_workers=1 and max_tasks_per_child'


def is_on_main_thread():
    return threading.current_thread() is threading.main_thread()


def event_loop(*_):
    """The loop wakes and falls asleep again while the posting thread is still in post ()."""
    loop, done = Loop(), []
    rope = loop.rope

    def ring(text):
        rope.send(text)
        loop.wait(False)
        loop.work()
        loop.is_asleep = True
    loop.rope, loop.is_asleep = types.SimpleNamespace(send=ring), True
    for number in range(2):
        loop.post(done.append, number)
    yield done == [0, 1], 'no wake-up of the event loop is lost', done


def on_two_slots(here, scratch):
    with PeerExecutor('-j', 2, **here) as executor:
        yield executor.submit(compute_beside, scratch / 'beside').result(T), 'a subtask starts while its parent works'
        yield executor.submit(give_up, scratch / 'never').result(T), 'a wait can time out, and a subtask be cancelled'
        future = executor.submit(block_below, scratch / 'blocked')
        pid = harness.wait_for(lambda: lines_of(scratch / 'blocked'))[0]
        yield (future.cancel(force=True) and harness.wait_for(lambda: not os.path.exists(f'/proc/{pid}')),
               'cancelling a call kills its subtasks')
        yield executor.submit(grow, 7, 4, executor).result(T) == grow(7, 4), 'two slots: a random tree'


# ---- resident results ----

def make(path, size=4 * MB):
    pathlib.Path(f'{path}-{os.urandom(8).hex()}').touch()  # counts the runs; an append would fetch the result
    return bytearray(random.Random(size).randbytes(size))


def turn(value):
    value[:] = value[1:] + value[:1]
    return pickle.PickleBuffer(value) if isinstance(value, memoryview) else value


def turned(n, size=4 * MB):
    value = random.Random(size).randbytes(size)
    return zlib.crc32(value[n:] + value[:n])


def chain(executor, path, n):
    value = executor.submit(make, path)
    for _ in range(n):
        value = executor.submit(turn, value)
    return value


def chain_below(path, n):
    last = chain(current_executor(), path, n)
    return current_executor().submit(zlib.crc32, last).result(), zlib.crc32(last.result())


kept = []


def keep(buffer):
    kept.append(buffer)
    return [bytes(one[:1]) for one in kept]


def filled(byte):
    return pickle.PickleBuffer(bytearray(byte * 2 * MB))


def values_in(directory):
    """Unlike rglob (), os.walk () skips a directory that is removed meanwhile."""
    paths = (pathlib.Path(parent, name) for parent, _, names in os.walk(directory) for name in names)
    return [path for path in paths if path.match('[0-9a-f]' * 16)]


def resident(here, scratch):
    with PeerExecutor('-j', 1, **here) as executor:
        last = chain(executor, scratch / 'made', 9)
        found = [executor.submit(zlib.crc32, executor.submit(turn, last)).result(T) for _ in range(2)]
        yield found == [turned(10)] * 2, 'a call gets a copy of a resident result', found
        yield harness.observe(lambda n: n == 1, lambda: len(values_in(executor.spool))) == 1, 'which alone is left'
        del last
        yield not harness.observe(lambda left: not left, lambda: values_in(executor.spool)), 'until its future is gone'
        for byte in b'a', b'b', b'c':
            found = executor.submit(keep, executor.submit(filled, byte)).result(T)
            harness.wait_for(lambda: not values_in(executor.spool))
        yield found == [b'a', b'b', b'c'], 'a value that a worker still maps is not overwritten', found
        yield executor.submit(chain_below, scratch / 'made', 3).result(T) == (turned(3),) * 2, 'also in a tree'
        called, last = concurrent.futures.Future(), chain(executor, scratch / 'made', 1)
        executor.submit(len, last).add_done_callback(lambda _: called.set_result(zlib.crc32(last.result())))
        yield called.result(T) == turned(1), 'a callback can fetch a result'
        earlier = chain(executor, scratch / 'made', 2)
        concurrent.futures.wait([earlier])
        executor.runner.process.kill()
        harness.wait_for(executor.runner.was_killed)
        yield executor.submit(zlib.crc32, earlier).result(T) == turned(2), 'a local result outlives peer-run'
        unread = chain(executor, scratch / 'made', 5)
    yield zlib.crc32(unread.result()) == turned(5), 'and the executor'
    yield len(runs := list(scratch.glob('made-*'))) == 5, 'nothing was computed twice', runs


# ---- options ----

def fail_twice(path):
    if (n := note(path)) == 1:
        raise ValueError
    if n == 2:
        end_process()
    return n


@peerexecutor.options(timeout=0.2)
def limited(seconds):
    time.sleep(seconds)


def variable(name):
    return os.environ.get(name)


def hold_gpu(directory):
    """Return the GPU, after another call has got one as well."""
    gpu = variable('CUDA_VISIBLE_DEVICES')
    with open(f'{directory}/{gpu}', 'x'):
        note(f'{directory}/begun')
        harness.wait_for(lambda: len(lines_of(f'{directory}/begun')) > 1)
    os.remove(f'{directory}/{gpu}')
    return gpu


def count_beside(directory):
    mark = pathlib.Path(tempfile.mkstemp(dir=directory)[1])
    time.sleep(0.02)
    n = len(os.listdir(directory))
    mark.unlink()
    return n


def refusal_of(action):
    try:
        action()
    except Exception as error:
        return f'{type(error).__name__}: {error}'
    return ''


def options(here, scratch):
    with PeerExecutor('-j', 4, environment={'CUDA_VISIBLE_DEVICES': 'GPU-a,3'}, **here) as executor, \
            PeerExecutor('-j', 1, initializer=time.sleep, initargs=[2.1], **here) as slow:
        first = slow.with_options(timeout=2).submit(abs, -1)  # its worker starts during the other checks
        failure = failure_of(executor.submit(limited, 600))
        yield isinstance(failure, concurrent.futures.TimeoutError), 'a timeout of a function', repr(failure)
        found = list(executor.with_options(timeout=None).map(limited, [0.3]))
        yield found == [None], 'the options of a call override it'
        yield executor.with_options(retries=2).submit(fail_twice, scratch / 'tried').result(T) == 3, 'retries'
        failure = failure_of(executor.with_options(retries=1).submit(fail_twice, scratch / 'tried-less'))
        yield isinstance(failure, ChildProcessError), 'end with the last failure', repr(failure)
        yield executor.submit(dict, timeout=1, retries=2).result(T) == {'timeout': 1, 'retries': 2}, 'keywords stay'
        found = list(executor.with_options(gpu=True).map(hold_gpu, [tempfile.mkdtemp(dir=scratch)] * 8, timeout=T))
        yield set(found) == {'GPU-a', '3'}, 'each call has a GPU of its own', found
        found = list(executor.with_options(cpus=3).map(count_beside, [tempfile.mkdtemp(dir=scratch)] * 6, timeout=T))
        yield found == [1] * 6, 'calls with three of four CPUs run one at a time', found
        found = executor.with_options(memory='10M').submit(zlib.crc32, chain(executor, scratch / 'other', 1)).result(T)
        yield found == turned(1), 'a call with options reads the resident result of one without'
        failure = failure_of(executor.with_options(need='colour=blue').submit(abs, 1))
        yield isinstance(failure, concurrent.futures.BrokenExecutor), 'a constraint that no host meets', repr(failure)
        yield executor.submit(abs, -1).result(T) == 1, 'fails no other call'
        found = [refusal_of(lambda: executor.with_options(**wrong)) for wrong in (
            {'cpu': 2}, {'cpus': 0}, {'memory': 'much'}, {'timeout': -1}, {'once': True, 'retries': 1})]
        yield (all(word in text for word, text in zip(['choose from', '1 to 1024', "'4G'", 'positive', 'once'], found)),
               'wrong options are refused with the cause', found)
        yield first.result(T) == 1, 'the start of a worker does not count for a timeout'
    with PeerExecutor(environment={'CUDA_VISIBLE_DEVICES': ''}, **here) as executor:
        failure = failure_of(executor.with_options(gpu=True).submit(abs, 1))
        yield isinstance(failure, concurrent.futures.BrokenExecutor), 'a call without a GPU fails', repr(failure)
    done = harness.run(here['program'], '--cluster', 'none', '-j', 3, '--gpu', '--', 'echo $CUDA_VISIBLE_DEVICES {}',
                       ':::', 'x', 'y', env={**harness.ENVIRONMENT, 'CUDA_VISIBLE_DEVICES': '5'})
    yield sorted(done.stdout.splitlines()) == ['5 x', '5 y'], 'commands take turns at the only GPU', done
    yield 'only in a call' in refusal_of(current_executor), 'the script has no current executor'


SWEEP = '''import os, sys
import peerexecutor, helper
@peerexecutor.options(memoize=os.environ.get('VERSION') or True)
def simulate(x, table, start):
    with open('runs', 'a') as runs:
        print(x, file=runs)
    if str(x) == os.environ.get('FAIL'):
        raise ValueError
    return helper.FACTOR * x + table[0] + len(start)
if __name__ == '__main__':
    with peerexecutor.PeerExecutor(cluster='none', program=sys.argv[1]) as executor:
        table, start = executor.share([int(os.environ.get('BASE', 0))]), executor.submit(bytes, 2_000_000)
        futures = [executor.submit(simulate, x, table, start) for x in range(4)]
        print(*(future.exception() is None and future.result() - 2_000_000 for future in futures))
'''


def memoized(here, scratch):
    directory = scratch / 'sweep'
    directory.mkdir()
    (directory / 'sweep.py').write_text(SWEEP)
    (directory / 'helper.py').write_text('FACTOR = 2')

    def sweep(**variables):
        (directory / 'runs').unlink(missing_ok=True)
        done = harness.run(sys.executable, '-B', 'sweep.py', here['program'], cwd=directory, env={
            **harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(directory), 'PYTHONPATH': str(ROOT / 'tools/python'),
            **variables})
        return done.stdout.strip(), ''.join(sorted(lines_of(directory / 'runs'))), done.stderr

    for what, variables, wanted in [
            ('a memoized sweep fails halfway', {'FAIL': '2'}, ('0 2 False 6', '0123')),
            ('and resumes in the next run', {}, ('0 2 4 6', '2')),
            ('another shared argument is another call', {'BASE': '1'}, ('1 3 5 7', '0123')),
            ('so is another version', {'VERSION': 'a'}, ('0 2 4 6', '0123'))]:
        yield (found := sweep(**variables))[:2] == wanted, what, found
    (directory / 'helper.py').write_text('FACTOR = 3')
    yield (found := sweep())[:2] == ('0 3 6 9', '0123'), 'a changed module invalidates the results', found
    yield (found := sweep(VERSION='a'))[:2] == ('0 2 4 6', ''), 'unless the function has a version', found
    for path in (directory / 'peerexec/calls').iterdir():
        path.write_bytes(path.read_bytes()[:-2] + b'\1.')
    yield (found := sweep())[:2] == ('0 3 6 9', '0123'), 'damaged results are computed again', found
    found = sweep(XDG_CACHE_HOME='/dev/null')
    yield found[0] == '0 3 6 9' and found[2].count('cannot memoize') == 1, 'without a cache, one warning', found
    stored = memo.Memo()
    stored.directory = shutil.copytree(ROOT / 'tests/compat/stored', scratch / 'stored')
    found = peerexecutor.pickles.loads(memoryview(stored.read('memoized-call-1')))
    yield found == {'answer': 42}, 'a file of version 1 is read', found


# ---- between hosts ----

def bytes_through(interface):
    words = pathlib.Path('/proc/net/dev').read_text().split(f' {interface}:')[1].split()
    return int(words[0]) + int(words[8])


def wait_below(directory):
    """Return the hosts of both attempts, and what the subtasks have returned."""
    note(f'{directory}/attempts', peer())
    first = current_executor().submit(note, f'{directory}/first').result()
    current_executor().with_options(need='name=spare').submit(await_signal, directory).result()
    return lines_of(f'{directory}/attempts'), first


def await_signal(directory):
    """Tell the test that the parent waits, and go on when the test says so."""
    with socket.create_connection(('10.9.0.40', int(lines_of(f'{directory}/port')[0]))) as connection:
        connection.recv(1)


def kill_host(host):
    harness.signal_all([host.process.pid, *harness.descendants_of(host.process.pid)], signal.SIGKILL)


def between_hosts(here, scratch):
    build, home, key = pathlib.Path(here['program']).parents[1], scratch / 'home', scratch / 'key'
    home.mkdir()
    os.chdir(home)
    harness.run(build / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        harness.ip('addr add 10.9.0.40/24 dev lan')
        hosts = {}

        def start(name, slots=1):
            host, join = lan.host(), [word for first in list(hosts.values())[:1] for word in ('--join', first.address)]
            (scratch / f'tmp-{name}').mkdir()
            hosts[name] = Peerd(build, scratch, name, '--key', key, '--listen', f'tcp://{host.address}:*', *join,
                                host=Masked(host, home), slots=slots, modules=(), cwd='/',
                                env={**harness.without_programs(scratch), 'TMPDIR': str(scratch / f'tmp-{name}')})

        def open_executor(*words):
            return PeerExecutor('--key', key, '--join', hosts['spare'].address, '--not-here', *words,
                                '--with', ROOT / 'tests', '--with', ROOT / 'tools', program=here['program'])

        try:
            start('spare')
            start('a', 2)
            with open_executor() as executor:
                for good, what, *detail in trees(executor, pathlib.Path(tempfile.mkdtemp(dir=home))):
                    yield good, f'two hosts: {what}', *detail
                on_a, on_spare = (executor.with_options(need=f'name={name}') for name in ('a', 'spare'))
                on_a.submit(abs, 1).result(T), on_spare.submit(abs, 1).result(T)
                before = bytes_through('lan')
                last = chain(on_a, home / 'chained', 9)
                found = on_spare.submit(zlib.crc32, last).result(T), bytes_through('lan') - before
                yield found[0] == turned(9) and found[1] < 2 * MB, 'values go directly from host to host', found
                busy = [on_a.submit(time.sleep, 600) for _ in range(4)]
                yield zlib.crc32(last.result(T)) == turned(9), 'a result is fetched while its host is busy'
                for future in busy:
                    future.cancel(force=True)
                left = harness.observe(lambda left: not left, lambda: values_in(scratch / 'tmp-a') +
                                       values_in(scratch / 'tmp-spare'))
                yield not left, 'and all copies are freed then', left
            start('b')
            with open_executor('--need', 'name!=spare') as executor:
                last = chain(executor, home / 'lost', 3)
                yield not failure_of(last) and last.handle, 'a later executor keeps results too', repr(failure_of(last))
                kill_host(hosts.pop(last.handle.value.host))
                yield executor.submit(zlib.crc32, last).result(T) == turned(3), 'a lost result is computed again'
                unread = executor.submit(turn, last)
            yield zlib.crc32(unread.result()) == turned(4), 'a remote result outlives the executor'
            yield zlib.crc32(last.result()) == turned(3), 'so does an intermediate one, which is fetched only now'
            left = harness.observe(lambda left: not left, lambda: [path for name in hosts
                                                                   for path in values_in(scratch / f'tmp-{name}')])
            yield not left, 'and nothing stays on the hosts', left
            with open_executor() as executor, socket.create_server(('10.9.0.40', 0)) as server:
                note(home / 'port', server.getsockname()[1])
                start('c')
                parent = executor.with_options(need='name!=spare').submit(wait_below, home)
                server.settimeout(T)
                with server.accept()[0]:
                    kill_host(hosts.pop(lines_of(home / 'attempts')[0]))
                attempts, first = parent.result(T)
                yield len(set(attempts)) == 2 and first == 1, 'a waiting call restarts elsewhere, its subtask not'
        finally:
            os.chdir('/')
            for host in hosts.values():
                host.kill()


def oldest_python(*_):
    """Newer versions accept syntax that 3.9 does not, and ast.parse () checks only a part of it."""
    sources = {path.name: path.read_text() for path in (ROOT / 'tools/python/peerexecutor').glob('*.py')}
    found = [name for name, source in sources.items() for node in ast.walk(ast.parse(source, feature_version=(3, 9)))
             if isinstance(node, ast.Subscript) and isinstance(node.slice, ast.NamedExpr)]
    yield len(sources) > 20 and not found, 'the package has the syntax of Python 3.9', found


def main():
    here = {'cluster': 'none', 'program': str(pathlib.Path(sys.argv[1]).resolve() / 'tools/peer-run')}
    parts = [oldest_python, event_loop, on_one_slot, on_two_slots, resident, options, memoized]
    if 'between_hosts' in sys.argv:
        harness.enter_own_network()
        harness.need_virtual_root()
        parts = [between_hosts]
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(*(part(here, pathlib.Path(directory)) for part in parts))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
