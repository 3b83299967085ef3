"""The executor of concurrent.futures in tools/python/, as a script uses it.

    commands_python.py BUILD_DIRECTORY [between_hosts]      writes TAP; between hosts only where network namespaces are
                                                            permitted

The functions below run in other processes, which load this file for them."""

import asyncio
import concurrent.futures
import itertools
import os
import pathlib
import pickle
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

sys.path.append(str(pathlib.Path(__file__).parents[3] / 'tools/python'))
from peerexecutor import PeerExecutor, bundle  # noqa: E402

N = 400
ROOT = pathlib.Path(__file__).resolve().parents[3]
DEBIANS = os.environ.get('PX_TEST_PYTHON', '/usr/bin/python3')  # it has cloudpickle
begun = []


def square(number):
    return number * number


def slow_square(number):
    """Return the host that this runs on, and the result."""
    time.sleep(0.02)
    return os.readlink('/proc/self/ns/net'), number * number


def divide(one, by=0):
    print('one', one)
    return one / by


def end_process(_):
    os.kill(os.getpid(), signal.SIGKILL)


def ticks(_):
    """From a module that has travelled with this file."""
    return harness.TICK_S


def begin(value):
    begun.append(value)


def tell_begun(_):
    return begun


def describe(buffer):
    """Return the size of a buffer, its last byte, whether it is read-only, and whether it lies in a mapped file."""
    view = memoryview(buffer)
    return len(view), view[-1], view.readonly, type(view.obj).__name__ == 'mmap'


def count_beside(folder):
    mark = pathlib.Path(tempfile.mkstemp(dir=folder)[1])
    time.sleep(0.02)
    n = len(os.listdir(folder))
    mark.unlink()
    return n


def failure_of(future):
    return future.exception(harness.TIMEOUT_S)


def on_one_host(build, _):
    program = str(build / 'tools/peer-run')
    with PeerExecutor('--cluster', 'none', program=program) as executor:
        found = list(executor.map(square, range(N)))
        yield found == list(map(square, range(N))), 'results are in the order of the arguments', found
        found = list(executor.map(pow, range(N), range(N), chunksize=7))
        yield found == [number ** number for number in range(N)], 'chunks, too', found
        futures = [executor.submit(square, number) for number in range(N)]
        done = {future.result() for future in concurrent.futures.as_completed(futures)}
        yield done == set(map(square, range(N))), 'each result finds its future', done
        failure = failure_of(executor.submit(divide, 1))
        yield (isinstance(failure, ZeroDivisionError) and 'in divide\n    return one / by' in str(failure.__cause__),
               'exceptions come with their traceback', repr(failure.__cause__))
        yield executor.submit(divide, 1, by=2).result() == 0.5, 'what functions print is no result'
        yield isinstance(failure_of(executor.submit(input)), EOFError), 'nor is the next call what they read'
        yield executor.submit(ticks, 0).result() == harness.TICK_S, 'modules beside the script are there'
        failure = failure_of(executor.submit(end_process, 0))
        yield (isinstance(failure, ChildProcessError) and 'signal 9' in str(failure),
               'a call whose process has ended has failed', repr(failure))
        yield executor.submit(square, 9).result() == 81, 'and others go on'
        futures = [executor.submit(time.sleep, 0.01) for _ in range(5000)]
        futures[0].result(harness.TIMEOUT_S)
        executor.shutdown(wait=False, cancel_futures=True)
        kinds = {future.cancelled() for future in concurrent.futures.wait(futures, harness.TIMEOUT_S).done}
        yield kinds == {True, False}, 'calls that have not left can be cancelled', kinds
    try:
        executor.submit(square, 1)
        yield False, 'nothing is taken after the end'
    except RuntimeError as refused:
        yield 'after shutdown' in str(refused), 'nothing is taken after the end', refused
    with PeerExecutor('--no-such-option', program=program) as executor:
        failure = failure_of(executor.submit(square, 1))
        yield isinstance(failure, concurrent.futures.BrokenExecutor), 'a wrong option fails all calls', repr(failure)


def futures_as_arguments(build, _):
    with PeerExecutor('--cluster', 'none', program=str(build / 'tools/peer-run')) as executor:
        large, squares = executor.submit(bytes, 3 << 20), [executor.submit(square, number) for number in range(10)]
        found = [executor.submit(len, large), executor.submit(sum, squares), executor.submit(divide, 9, by=squares[3])]
        found = [future.result(harness.TIMEOUT_S) for future in found]
        yield found == [3 << 20, 285, 1], 'futures among the arguments stand for their values', found
        last = executor.submit(divide, 1)
        for _ in range(2000):
            last = executor.submit(square, last)
        yield isinstance(failure_of(last), ZeroDivisionError), 'a failure goes down a chain', repr(failure_of(last))
        last = executor.submit(slow_square, 2)
        for _ in range(20):
            last = executor.submit(list, last)
    yield last.done() and last.result()[1] == 4, 'the end waits for calls that wait for others', last


async def in_loop(executor):
    async with executor:
        return await asyncio.get_running_loop().run_in_executor(executor, square, 7)


def options(build, scratch):
    here = {'cluster': 'none', 'program': str(build / 'tools/peer-run')}
    with PeerExecutor(**here, initializer=begin, initargs=[5], result_mib=2) as executor:
        yield all(found == [5] for found in executor.map(tell_begun, range(20))), 'an initializer runs once'
        data = bytearray(3 << 20)
        shared, first = executor.share(pickle.PickleBuffer(data)), executor.submit(describe, pickle.PickleBuffer(data))
        data[-1] = 7
        yield first.result() == (len(data), 0, False, True), 'a large argument is mapped, as it was', first.result()
        found = set(executor.map(describe, [shared] * 9))
        yield found == {(len(data), 0, True, True)}, 'and so is a shared one, read-only', found
        failure = failure_of(executor.submit(bytes, 3 << 20))
        yield re.search(r'3\.0 MiB.*2 MiB.*result_mib', str(failure)), 'a result over the limit', failure
        yield len(executor.map(square, range(25), chunksize=10)) == 25, 'a progress bar finds the length'
        found = sorted(executor.imap_unordered(square, range(N), chunksize=3, ahead=5))
        yield found == list(map(square, range(N))), 'imap_unordered', found
        found = list(itertools.islice(executor.imap_unordered(square, itertools.count(), ahead=9), 50))
        yield len(set(found)) == 50, 'also without an end', found
    yield not os.path.exists(executor.spool), 'no file is left'
    (scratch / 'marks').mkdir()
    with PeerExecutor(2, '-j', 4, '--once', **here) as executor:
        found = list(executor.map(count_beside, [scratch / 'marks'] * 12))
        yield max(found) <= 2, 'max_workers', found
    with PeerExecutor(**here, initializer=divide, initargs=[1]) as executor:
        yield isinstance(failure_of(executor.submit(square, 1)), ZeroDivisionError), 'an initializer that fails'
    yield asyncio.run(in_loop(PeerExecutor(**here))) == 49, 'asyncio'


PRELUDE = '''import atexit, dataclasses, enum, os, pathlib, signal, sys, tempfile, threading, time
from peerexecutor import PeerExecutor

@dataclasses.dataclass
class Fit:
    slope: int
class Colour(enum.Enum):
    RED = 1
class Singular(ValueError):
    pass
def fit(x):
    if not x:
        raise Singular(Fit(x))
    return Fit(x), Colour.RED
def save(path, data=b''):
    time.sleep(0.02)
    pathlib.Path(path).write_bytes(data[:1])
def save_all(folder):
    for number in range(8):
        executor.submit(save, f'{folder}/{number}', executor.share(b'x') if number % 2 else b'x' * (1 << 20))
def count(folder):
    print(sum(path.read_bytes() == b'x' for path in pathlib.Path(folder).iterdir()))
def stop(kill):
    executor.submit(abs, -1).result()
    pending = [executor.submit(time.sleep, 600) for _ in range(50)]
    try:
        kill()
    except KeyboardInterrupt:
        pass
    print(all(future.exception() for future in pending))
    print(executor.submit(abs, -2).result())
def interrupt():
    os.killpg(0, signal.SIGINT)
    time.sleep(600)
def go_on():
    executor.submit(abs, -1).result()
    executor.runner.process.send_signal(signal.SIGSTOP)  # so that it has not exited at the next call
    stopped = executor.runner.process
    time.sleep(0.01)
    try:
        interrupt()
    except KeyboardInterrupt:
        future = executor.submit(abs, -2)
    stopped.send_signal(signal.SIGCONT)
    print(future.result())

if __name__ == '__main__':
    signal.signal(signal.SIGINT, signal.default_int_handler)
    folder = tempfile.mkdtemp(dir='.')
    atexit.register(lambda: os.listdir(folder) and count(folder))
    executor = PeerExecutor(cluster='none', program=sys.argv[1])
    folder = os.path.abspath(folder)
    '''
# what, the script's last line, its output
ENDINGS = [
    ('results may be instances of its classes', 'print(executor.submit(fit, 2).result() == (Fit(2), Colour.RED))',
     'True'),
    ('so may exceptions', 'e = executor.submit(fit, 0).exception(); print(type(e) is Singular, e.args == (Fit(0),))',
     'True True'),
    ('pending calls finish before atexit handlers run', 'save_all(folder)', '8'),
    ('also after shutdown(wait=False)', 'save_all(folder); executor.shutdown(wait=False)', '8'),
    ('also after sys.exit()', 'save_all(folder); sys.exit()', '8'),
    ('a thread may submit after the main thread has ended',
     'atexit.register(executor.shutdown); '
     'threading.Thread(target=lambda: (threading.main_thread().join(), save_all(folder))).start()', '8'),
    ('a forked pool does not block the exit',
     'import multiprocessing; pool = multiprocessing.get_context("fork").Pool(1); save_all(folder)', '8'),
    ('Ctrl-C fails pending calls, and the next call works', 'stop(interrupt)', 'True 2'),
    ('also if it comes at once', 'go_on()', '2'),
    ('and so does the death of peer-run', 'stop(executor.runner.process.kill)', 'True 2'),
    ('calls fail, however late, if peer-run refused its options',
     'other = PeerExecutor("--no-such-option", program=sys.argv[1]); '
     'print(*(type(other.submit(abs, 1).exception()).__name__ for _ in range(3)))', 'BrokenExecutor ' * 3),
]


def scripts(build, scratch):
    """Scripts behave as they do with ProcessPoolExecutor."""
    folder = scratch / 'scripts'
    folder.mkdir()
    bundle.write(folder / 'peerexecutor.py')
    for what, line, wanted in ENDINGS:
        (folder / 'script.py').write_text(PRELUDE + line)
        done = harness.run(sys.executable, 'script.py', build / 'tools/peer-run', cwd=folder, start_new_session=True)
        yield done.returncode == 0 and done.stdout.split() == wanted.split(), f'a script: {what}', done


def package(build, scratch):
    python = scratch / 'venv/bin/python'
    harness.run(DEBIANS, '-m', 'venv', '--without-pip', scratch / 'venv')
    own = pathlib.Path(DEBIANS).parents[1].glob('lib/python3*/ensurepip/_bundled/pip-*.whl')  # of another Python
    pip = [*own, *pathlib.Path('/usr/share/python-wheels').glob('pip-*.whl')][0] / 'pip'
    done = harness.run(python, pip, 'install', '--no-index', '--config-settings', 'tools=false', ROOT)
    yield done.returncode == 0, 'pip installs the package', done
    done = harness.run(python, '-c', 'import peerexecutor as p, sys\nwith p.PeerExecutor(cluster="none", '
                       'program=sys.argv[1]) as e: print(*e.map(abs, [-3])); e.submit(lambda: 1)',
                       build / 'tools/peer-run', cwd='/')
    yield done.stdout == '3\n' and 'pip install cloudpickle' in done.stderr, 'it says what lambdas need', done


def read_me(build, scratch):
    """The example of the package's README. tests/cluster/tools/manual.py runs those of docs/guides/python.md."""
    examples = pathlib.Path(__file__).parents[3] / 'tools/python'
    shutil.copytree(examples / 'peerexecutor', scratch / 'peerexecutor')
    script = scratch / 'script.py'
    script.write_text(re.search('```python\n(.*?)```', (examples / 'README.md').read_text(), re.S)[1])
    user = harness.user_at(None, scratch / 'home')
    user['env']['PATH'] = f'{build}/tools:{user["env"]["PATH"]}'
    done = harness.run(sys.executable, script, **user)
    yield done.stdout.split() == [str(number ** 2) for number in range(1000)], 'the example of README.md works', done


def client(program, *options):
    """On a host of its own: print where each call ran, and whether all results are right. The calls that count begin
    when all three hosts have a worker."""
    with PeerExecutor(*options, program=program) as executor:
        hosts = set()
        while len(hosts) < 3:
            hosts |= {host for host, _ in executor.map(slow_square, range(20))}
        print(*hosts, flush=True)
        calls = [executor.submit(slow_square, number) for number in range(N)]
        for future in concurrent.futures.as_completed(calls):
            print(future.result()[0], flush=True)
        print('right' if [call.result()[1] for call in calls] == list(map(square, range(N))) else 'wrong')


def between_hosts(build, scratch):
    key = scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        hosts = [lan.host(), lan.host(), lan.host()]
        with harness.workers(build, scratch, hosts, '--key', key) as peers:
            process = harness.start(sys.executable, __file__, build, 'client', build / 'tools/peer-run', '--key', key,
                                    '-j', '1', '--join', peers[0].address, *harness.remote_options(), host=hosts[0],
                                    stdout=subprocess.PIPE)
            watchdog = threading.Timer(harness.TIMEOUT_S, process.kill)
            watchdog.start()
            used, lines = process.stdout.readline().split(), []
            while len(set(lines)) < len(hosts) and len(lines) < N:
                lines.append(process.stdout.readline())
            peers[2].kill()
            lines += process.stdout.readlines()
            watchdog.cancel()
            yield (process.wait() == 0 and lines[-1] == 'right\n' and len(lines) == N + 1, 'a host is lost, no result',
                   lines)
            yield len(used) == 3, 'all three hosts have helped', used


OPEN = 'executor = PeerExecutor(*os.getenv("OPTIONS", "").split())'
SCRIPTS = {
    'tool': f'''import os, sys
from peerexecutor import PeerExecutor
factor = int(sys.argv[1])
def scale(x):
    import later
    return x * factor + later.OFFSET, os.readlink('/proc/self/ns/net') != os.environ['NEAR']
if __name__ == '__main__':
    os.environ['NEAR'] = os.readlink('/proc/self/ns/net')
    {OPEN}
    print(*executor.map(scale, [2]))
    print('return x * factor' in str(executor.submit(scale, None).exception().__cause__))''',
    'project/data': 'read',
    'project/plugin.py': 'SUFFIX = "!"',
    'project/files.py': f'''import importlib, os, pathlib, sys
sys.path[:0] = [os.path.expanduser('~/private'), os.path.expanduser('~')]
from peerexecutor import PeerExecutor
import spaced.part
def copy(name):
    data = pathlib.Path(__file__).with_name('data').read_text()
    pathlib.Path(name).write_text(data + importlib.import_module('plug' + 'in').SUFFIX + spaced.part.SUFFIX)
if __name__ == '__main__':
    {OPEN}
    executor.submit(copy, 'copied').result()
    print(pathlib.Path('copied').read_text())''',
    'private/spaced/part.py': 'SUFFIX = "?"',
    'needs.py': f'''import cloudpickle, os
from peerexecutor import PeerExecutor
if __name__ == '__main__':
    {OPEN}
    executor.submit(abs, 1).result()''',
    'remote.py': f'''import logging, os, queue, sys, time
from peerexecutor import PeerExecutor
def is_remote():
    return os.readlink('/proc/self/ns/net') != os.environ['NEAR']
def load(name):
    time.sleep(0.05)
    print(end='remote\\n' * is_remote(), flush=True)
    return __import__(name) and is_remote()
def offset():
    import later
    time.sleep(0.05)
    return is_remote() and later.OFFSET
def fill_disk():
    time.sleep(0.05)
    if os.environ['PEEREXEC_PEER'] == 'bare2':
        raise OSError(28, 'No space left on device')
    return os.environ['PEEREXEC_PEER']
def forever():
    logging.warning('begun')
    time.sleep(600)
class Sink:
    text = ''
    def write(self, text):
        self.text += text
        sys.__stderr__.write(text)
    def flush(self):
        pass
if __name__ == '__main__':
    os.environ['NEAR'] = os.readlink('/proc/self/ns/net')
    {OPEN}
    if sys.argv[1] == 'copies':
        while not (found := max(future.result() for future in [executor.submit(offset) for _ in range(6)])):
            pass
        print(found > 0)
    elif sys.argv[1] == 'imports':
        sys.stderr, errors, results = Sink(), set(), []
        while 'remote' not in sys.stderr.text:
            errors |= {{type(future.exception()) for future in [executor.submit(load, 'nowhere') for _ in range(6)]}}
        print(*(error.__name__ for error in errors), *['barred'] * ('no more' in sys.stderr.text))
        while 'no more' not in sys.stderr.text:
            results += executor.map(load, ['cloudpickle'] * 6)
        print(not any(results))
    elif sys.argv[1] == 'moves':
        sys.stderr = Sink()
        while executor.runner.n_hosts < 2:
            time.sleep(0.01)
        while 'no more' not in sys.stderr.text:
            found = {{future.result() for future in [executor.submit(fill_disk) for _ in range(8)]}}
        print(*found)
    else:
        import logging.handlers
        logging.root.addHandler(logging.handlers.QueueHandler(records := queue.Queue()))
        future = executor.submit(forever)
        print(records.get().getMessage())
        print(future.cancel(force=True), executor.submit(abs, -1).result())
    executor.shutdown()''',
    'later.py': 'OFFSET = 100',
    'pack/__init__.py': '',
    'pack/part.py': 'def add(x): return x + 1',
    'pack/start.py': f'''import os
from .peerexecutor import PeerExecutor
from .part import add
def twice(x): return add(add(x))
if __name__ == '__main__':
    {OPEN}
    print(*executor.map(twice, [1]), *executor.map(len, [executor.share('abc')]))''',
    'unguarded.py': f'import os\nfrom peerexecutor import PeerExecutor\n{OPEN}\nexecutor.submit(abs, 1).result()',
}
SESSION = f'''import dataclasses, importlib, os, pathlib, pickle, zlib, later
from peerexecutor import PeerExecutor
{OPEN}
def f(x): return x + 1

print(*executor.map(f, [1, 2]))
def f(x): return x + later.OFFSET

print(*executor.map(f, [1, 2]))
_ = pathlib.Path('later.py').write_text('OFFSET = 2000'); _ = importlib.reload(later)
print(*executor.map(f, [1, 2]))
Point = dataclasses.make_dataclass('Point', ['x'], namespace={{'__module__': '__main__'}})
print(executor.submit(lambda p: Point(p.x + 1), Point(1)).result() == Point(2))
data = os.urandom(8 << 20)
shared = executor.share(pickle.PickleBuffer(data))
sent = lambda: int(open('/proc/self/net/dev').read().split('eth0:')[1].split()[8])
before = sent()
sums = set(executor.map(zlib.crc32, [shared] * 20))
print(sums == {{zlib.crc32(data)}}, (sent() - before) >> 23, executor.submit(len, bytes(2 << 20)).result())
print(executor.page)
executor.shutdown()
'''


def without_files(build, scratch):
    """The other host has none of the user's files, and runs all calls."""
    key, home = scratch / 'key', scratch / 'home'
    for name, text in SCRIPTS.items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(text)
    for folder in home, home / 'pack':
        bundle.write(folder / 'peerexecutor.py')
    other = scratch / 'other.py'  # makes a Python say that it is another one
    other.write_text('import sys; sys.version_info = (3, 99, 0)')
    custom = harness.run(DEBIANS, '-c', 'import sitecustomize; print(sitecustomize.__file__)').stdout.strip()
    with Lan() as lan:
        user, far = harness.user_at(lan.host(), home), Masked(lan.host(), home)

        def start(name, *words, host=far):
            return Peerd(build, scratch, name, '--key', key, '--listen', f'tcp://{far.address}:*', *words, host=host,
                         slots=2, modules=(), cwd='/', env=harness.without_programs(scratch))

        def python(*words, cwd=home, here=False, borrows=True, **more):
            options = ('-j 1' if here else '--not-here') + ('' if borrows else ' --software host')
            user['env'].update(OPTIONS=f'{options} --key {key} --join {peer.address}',
                               PATH=f'{build}/tools:/usr/bin')
            return harness.run(DEBIANS, *words, cwd=cwd, **user, **more)

        with start('far', '--http', '0.0.0.0:8080') as peer:
            done = python('tool', 3)
            yield done.stdout == '(106, True)\nTrue\n', 'a script with arguments, without .py, that imports later', done
            if harness.has_virtual_root():
                done = python('files.py', cwd=home / 'project')
                yield done.stdout == 'read!?\n', 'calls use the files of the project, and modules outside it', done
            else:
                yield True, 'calls use the files of the project # SKIP no virtual root here'
            done = python('-m', 'pack.start')
            yield done.stdout == '3 3\n', 'a package with relative imports', done
            done = python('unguarded.py')
            yield done.returncode == 1 and "under if __name__" in done.stderr, 'a script without the guard', done
            done = python('-iq', input=SESSION, stdin=None)
            wanted = ['2 3', '101 102', '2001 2002', 'True', f'True 1 {2 << 20}', f'http://{far.address}:8080/']
            yield done.stdout.splitlines() == wanted, 'a session: functions and modules change, data goes once', done
        with start('bare', host=Masked(far, '/usr/lib/python3/dist-packages')) as peer:
            done = python('needs.py')
            yield done.returncode == 0 and "uses this host's system software" in done.stderr, \
                'a host without a system package borrows it', done
            done = python('needs.py', borrows=False)
            yield "bare was not used: its Python says: No module named 'cloudpickle'" in done.stderr, \
                'with --software host, it is not used', done
        with start('newer', host=Masked(far, script=f'mount --bind {other} {custom}')) as peer:
            done = python('-c', f'import os\nfrom peerexecutor import *\n{OPEN}\nwith executor: '
                                'print(*executor.map(abs, [-1]))')
            yield done.stdout == '' and 'newer was not used: it has Python 3.99, and the script' in done.stderr, \
                'a host with another Python is not used', done
        with start('bare2', host=Masked(far, '/usr/lib/python3/dist-packages')) as peer:
            done = python('remote.py', 'imports', here=True, borrows=False)
            yield done.stdout == 'ModuleNotFoundError\nTrue\n' and done.stderr.count('bare2 gets no more') == 1, \
                'a call that cannot import on its host runs here; if it fails here too, the host stays in use', done
            done = python('remote.py', 'cancels')
            yield done.stdout == 'begun\nTrue 1\n', 'a remote call logs while it runs, and can be cancelled', done
            with start('roomy', '--join', peer.address):
                done = python('remote.py', 'moves')
            yield done.stdout == 'roomy\n', 'with --not-here, a call moves away from a full disk', done
        with start('plain', host=Masked(far, script='[ ! -e /dev/fuse ] || mount --bind /dev/null /dev/fuse')) as peer:
            done = python('remote.py', 'copies', here=True)
            yield done.stdout == 'True\n' and done.stderr.count('plain cannot mount your files') == 1, \
                'a host without a virtual root gets the modules, with one warning', done


def main():
    build = pathlib.Path(sys.argv[1]).resolve()
    if 'client' in sys.argv:
        client(*sys.argv[3:])
        return 0
    if 'between_hosts' in sys.argv:
        harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        parts = [between_hosts, without_files] if 'between_hosts' in sys.argv else \
            [on_one_host, futures_as_arguments, options, scripts, package, read_me]
        tap.run(*(part(build, scratch) for part in parts))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
