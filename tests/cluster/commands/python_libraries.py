"""joblib, scikit-learn and Dask on top of the Python executor. Scripts whose libraries are missing are skipped.

    python_libraries.py BUILD_DIRECTORY [between_hosts]      writes TAP

The scripts run with Debian's Python, or with the one that PX_TEST_PYTHON names. Each prints one line for a check:
True or something else, a tab, and the name of the check."""

import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PYTHON = os.environ.get('PX_TEST_PYTHON', '/usr/bin/python3')
PRELUDE = '''import os, pathlib, socket, sys, time
OPTIONS = sys.argv[1:]
HAS_FILES = '--copy' not in OPTIONS
def check(name, found, wanted=True):
    print(found == wanted or repr(found), name, sep='\\t', flush=True)
def attempt(function, *arguments):
    try:
        return function(*arguments)
    except Exception as error:
        return type(error).__name__
def host(*_):
    return os.readlink('/proc/self/ns/net')
'''
CONFIG = '''import peerexecutor, joblib
from joblib import Parallel, delayed
config = getattr(joblib, 'parallel_config', joblib.parallel_backend)
'''
# The scripts for joblib have no main guard, as is usual there.
JOBLIB = '''import peerexecutor
check('joblib is not imported unasked', 'joblib' in sys.modules, False)
''' + CONFIG + '''import threading
def each(function, items, **more):
    return Parallel(**{'n_jobs': -1, **more})(delayed(function)(item) for item in items)
def nested(depth):
    name = type(joblib.parallel.get_active_backend()[0]).__name__
    return [name, *each(nested, [depth - 1], n_jobs=2)[0]] if depth else [name]
def explicit(_):
    with config('peerexec'):
        return each(lambda _: os.getpid(), [0]) == [os.getpid()]
def hang_or_fail(mark):
    if mark:
        pathlib.Path(mark).symlink_to(f'/proc/{os.getpid()}')
        time.sleep(600)
    while not os.path.islink('mark'):
        time.sleep(0.01)
    raise KeyError
with config('peerexec', options=OPTIONS):
    check('n_jobs counts slots', [joblib.effective_n_jobs(n) for n in (-1, -2, 5)], [3, 2, 5])
    with Parallel(n_jobs=-1) as parallel:  # first, since calls that follow quick ones may share a worker
        check('an exception', attempt(parallel, map(delayed(hang_or_fail), ['', 'mark'])), 'KeyError')
        while os.path.exists('mark'):
            time.sleep(0.01)
        check('it stops the other calls, and the next loop works', parallel([delayed(abs)(-1)]), [1])
    check('results are in order', each(lambda x: x * 2, range(300)), [*range(0, 600, 2)])
    check('calls run in other processes', each(lambda _: os.getpid(), [0]) != [os.getpid()])
    check('nested loops use threads, then none', each(nested, [1]), [['ThreadingBackend', 'SequentialBackend']])
    check('a worker starts no cluster', each(explicit, [0]), [True])
    check('BLAS gets one thread', each(os.getenv, ['OMP_NUM_THREADS', 'OPENBLAS_NUM_THREADS']), ['1', '1'])
    check('unless the user has chosen', each(os.getenv, ['MKL_NUM_THREADS']), ['5'])
    if 'numpy' in sys.modules:
        table, seen = sys.modules['numpy'].zeros(1 << 18), []
        for table[0] in 1, 2:
            seen += set(each(lambda array: (array[0], array.flags.writeable), [table] * 4))
        check('a large array is shared read-only, as it is at each call', seen, [(1, False), (2, False)])
    if hasattr(joblib, 'parallel_config'):
        check('a generator', list(each(abs, range(-9, 0), return_as='generator')), [*range(9, 0, -1)])
    check('a late argument that cannot be pickled', attempt(each, id, [*range(40), threading.Lock()]), 'TypeError')
    check('a timeout', attempt(lambda: each(time.sleep, [600], timeout=0.05)), 'TimeoutError')
with config('peerexec', options=OPTIONS, inner_max_num_threads=2):
    check('inner_max_num_threads', each(os.getenv, ['MKL_NUM_THREADS']), ['2'])
'''
MEMMAP = CONFIG + '''import logging.handlers, numpy, tempfile, types
logging.root.addHandler(warnings := logging.handlers.BufferingHandler(99))
VIEWS = {'all': lambda a: a, 'a slice': lambda a: a[2:5], 'reversed steps': lambda a: a[::-2, 7:1:-3],
         'transposed': lambda a: a.T[1:4], 'a plain array': numpy.asarray,
         'a field': lambda a: a.reshape(-1, order='A').view('i4,i4')['f1'][5:9],
         'as_strided': lambda a: numpy.lib.stride_tricks.as_strided(a, (3, 2), (40, 8))}
def add(array, index):
    array[index] += index + 1
    getattr(array, 'flush', int)()
def loop(function, items):
    return Parallel(n_jobs=2, max_nbytes=100)(delayed(function)(*item) for item in items)
def create(file='out', **more):
    return numpy.memmap(file, 'i8', 'w+', **{'shape': 3, **more})
with config('peerexec', options=OPTIONS):
    for order in 'CF':
        for name, view in VIEWS.items():
            ours, serial = create(shape=(6, 8), offset=5000, order=order), numpy.zeros((6, 8), 'i8', order)
            loop(add, [(view(ours), index) for index in range(3)])
            for index in range(3):
                add(view(serial), index)
            check(f'a memmap is filled: {name}, order {order}', ours.tolist(), serial.tolist())
    ours = create()
    loop(lambda box, i: add(box['a'][0].array, i), [({'a': [types.SimpleNamespace(array=ours)]}, i) for i in range(3)])
    loop(lambda i: add(ours, i), zip(range(3)))
    check('in containers, and as a global variable', numpy.fromfile('out', 'i8').tolist(), [2, 4, 6])
    with tempfile.TemporaryFile() as file:
        arrays = create(file), create('old'), os.remove('old') or create('old'), os.remove('old') or create('old')
    loop(add, [(array, 1) for array in arrays])
    check('in files without a name', [array.tolist() for array in arrays], [[0, 2, 0]] * 4)
    count = loop(lambda _: len(os.listdir('/proc/self/fd')), [[[ours[1:] for _ in range(200)]]])[0]
    check('views share a descriptor', count < 100)
    others = numpy.memmap('out', 'i8', 'r'), numpy.memmap('out', 'i8', 'c'), ours.copy()
    loop(add, [(array, 0) for array in others[1:]])
    check('copies do not change the file', ours.tolist(), [2, 4, 6])
    is_remote = '--not-here' in OPTIONS
    check('and run anywhere', [place != host() for place in loop(host, zip(others))], [is_remote] * 3)
    check('one warning, if other hosts are unused', len(warnings.buffer), int(is_remote))
'''
SKLEARN = '''from sklearn import datasets, linear_model, model_selection
''' + CONFIG + '''x, y = datasets.make_regression(200, 5, noise=9, random_state=1)
near = host()
def search(n_jobs):
    scoring = {'fit': 'r2', 'far': lambda *_: float(host() != near)}
    return model_selection.GridSearchCV(linear_model.Ridge(), {'alpha': [0.1, 10, 1000]}, scoring=scoring, refit='fit',
                                        n_jobs=n_jobs, error_score='raise').fit(x, y).cv_results_
with config('peerexec', options=['--not-here', *OPTIONS]):
    found = search(-1)
check('GridSearchCV gives the serial result', list(found['mean_test_fit']), list(search(1)['mean_test_fit']))
check('and ran on the other host', list(found['mean_test_far']), [1, 1, 1])
'''
DASK = '''import dask, dask.bag, importlib.util, threading
from peerexecutor import PeerExecutor
def meet(number, address):
    with socket.create_connection(address) as connection:
        connection.sendall(bytes([number]))
        connection.recv(1)
    return host(), hash('key')
def release(server, n):
    connections, numbers = [], set()
    while True:
        connections.append(server.accept()[0])
        numbers.add(connections[-1].recv(1))
        while len(numbers - {b''}) == n and connections:
            connections.pop().close()
def groups(scheduler, **more):
    bag = dask.bag.from_sequence(range(60), npartitions=4).groupby(lambda x: f'key {x % 7}', **more)
    return sorted((key, sorted(values)) for key, values in bag.compute(scheduler=scheduler))
def write(scheduler, folder):
    import dask.dataframe, pandas
    frame = dask.dataframe.from_pandas(pandas.DataFrame({'x': range(40)}), npartitions=4)
    frame.assign(y=frame.x * 2).to_csv(f'{folder}/*.csv', compute_kwargs={'scheduler': scheduler})
    return {path.name: path.read_text() for path in pathlib.Path(folder).iterdir()}
if __name__ == '__main__':
    dask.config.set(num_workers=1)
    server = socket.create_server((os.environ['NEAR'], 0))
    threading.Thread(target=release, args=[server, 3], daemon=True).start()
    with PeerExecutor('-j', '1', *OPTIONS) as executor:
        while executor._max_workers < 3:  # until the other host has answered
            time.sleep(0.1)
        check('the width is that of both hosts', executor._max_workers, 3)
        met = dask.compute(*(dask.delayed(meet)(n, server.getsockname()) for n in range(3)), scheduler=executor)
        check('Dask fills all slots at once', {place for place, _ in met} != {host()})
        check('strings have one hash on all hosts', len({value for _, value in met}), 1)
        check('groupby by tasks', groups(executor, shuffle='tasks'), groups('sync'))
        if HAS_FILES:
            check('groupby on disk', groups(executor), groups('sync'))
    if HAS_FILES and importlib.util.find_spec('pandas'):
        with PeerExecutor('--not-here', *OPTIONS) as executor:
            found = write(executor, 'ours')
        check('to_csv', (len(found), found), (4, write('sync', 'serial')))
    else:
        check('files # SKIP needs pandas and a virtual root', True)
'''


def run_script(library, text, build, home, options, host=None):
    found = harness.run(PYTHON, '-c', f'import importlib.util as u; assert u.find_spec("{library}")')
    if found.returncode != 0:
        yield True, f'{library} # SKIP not installed'
        return
    user = harness.user_at(host, home)
    user['env'] = {name: value for name, value in user['env'].items() if not name.endswith('_NUM_THREADS')}
    user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES), MKL_NUM_THREADS='5',
                       NEAR=host.address if host else '', PYTHONHASHSEED='random')
    (home / 'work').mkdir(exist_ok=True)
    (home / 'work/script.py').write_text(PRELUDE + text)
    done = harness.run(PYTHON, 'script.py', *options, cwd=home / 'work', timeout_s=2 * harness.TIMEOUT_S, **user)
    for line in done.stdout.splitlines():
        result, _, name = line.rpartition('\t')
        yield result == 'True', f'{library}: {name}', result
    yield done.returncode == 0, f'{library}: the script ends', done.stderr


def on_one_host(build, scratch):
    yield from run_script('joblib', JOBLIB, build, scratch / 'home', ['--cluster', 'none', '-j', 3])
    yield from run_script('numpy', MEMMAP, build, scratch / 'home', ['--cluster', 'none'])


def between_hosts(build, scratch):
    """The other host has none of the user's files."""
    key, home = scratch / 'key', scratch / 'home'
    home.mkdir()
    harness.run(build / 'tools/peerd', '--new-key', key)
    with harness.Lan() as lan:
        near, far = lan.host(), harness.Masked(lan.host(), home)
        with harness.workers(build, scratch, [far], '--key', key) as peers:
            options = ['--key', key, '--join', peers[0].address, *harness.remote_options()]
            yield from run_script('numpy', MEMMAP, build, home, ['--not-here', *options], near)
            yield from run_script('sklearn', SKLEARN, build, home, options, near)
            yield from run_script('dask', DASK, build, home, options, near)


def main():
    build = pathlib.Path(sys.argv[1]).resolve()
    if 'between_hosts' in sys.argv:
        harness.enter_own_network()
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run((between_hosts if 'between_hosts' in sys.argv else on_one_host)(build, pathlib.Path(directory)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
