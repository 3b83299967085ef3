"""peerexecutor.Pool behaves as multiprocessing.Pool does.

    python_pool.py BUILD_DIRECTORY      writes TAP

The functions below run in other processes, which load this file for them."""

import atexit
import fcntl
import functools
import itertools
import multiprocessing
import os
import pathlib
import pickle
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
sys.path.append(str(PACKAGES))
from peerexecutor import Pool  # noqa: E402

begun = []


def inverse(number):
    return 12 // number


def tell_begun(_):
    return os.getpid(), begun


def begin(value):
    begun.append(value)


def await_file(path):
    harness.wait_for(path.exists)
    return path.name


def hang(path):
    path.symlink_to(f'/proc/{os.getpid()}')
    time.sleep(600)


def end_input(mark):
    """End the input of this worker, as peer-run does before it kills one."""
    atexit.register(mark.touch)
    for link in list(pathlib.Path('/proc/self/fd').iterdir()):
        if link.is_fifo() and fcntl.fcntl(int(link.name), fcntl.F_GETFL) & os.O_ACCMODE == os.O_RDONLY:
            held = os.dup(int(link.name))  # so that peer-run notices nothing yet
            os.dup2(os.open(os.devnull, os.O_RDONLY), int(link.name))
    return pathlib.Path(f'/proc/{os.getpid()}/fd/{held}')


def broken_input():
    yield from (1, 2)
    raise KeyError


def attempt(function, *arguments):
    """Return the value, or the class of the exception."""
    try:
        return function(*arguments)
    except Exception as error:
        return type(error)


def drain(iterator):
    return list(iter(functools.partial(attempt, next, iterator), StopIteration))


def with_callbacks(method, *arguments):
    called = []
    result = method(*arguments, callback=called.append, error_callback=lambda error: called.append([type(error)]))
    return attempt(result.get), result.ready(), result.successful(), called


def story(make, folder):
    """Yield what a script observes, by name."""
    folder.mkdir()
    yield 'bad arguments', [attempt(make, *words) for words in ([0], [1, 'text'])]
    pool = make(2, begin, [7])
    yield 'initializer', [value for _, value in pool.map(tell_begun, range(6), 1)]
    yield 'apply', (pool.apply(int, ['11'], {'base': 2}), attempt(pool.apply, inverse, [0]))
    yield 'map', [attempt(pool.map, inverse, items) for items in (range(1, 50), iter([3, 4]), [], [1, 0], 5)]
    yield 'starmap', (pool.starmap(pow, zip(range(9), range(9)), 2), attempt(pool.starmap, pow, [1]))
    yield 'callbacks', [with_callbacks(*words) for words in (
        (pool.apply_async, inverse, [4]), (pool.apply_async, inverse, [0]), (pool.map_async, inverse, [1, 2, 3]),
        (pool.map_async, inverse, [0, 1, 0], 1), (pool.map_async, inverse, []), (pool.starmap_async, pow, [(2, 3)]))]
    yield 'an argument that cannot be pickled', with_callbacks(pool.apply_async, id, [threading.Lock()])
    yield 'imap', [drain(pool.imap(inverse, items, size)) for size in (1, 2) for items in ([1, 2, 0, 3, 4], [])]
    yield 'an input that fails', [drain(pool.imap(inverse, broken_input(), size)) for size in (1, 2)]
    yield 'imap_unordered', [sorted(pool.imap_unordered(inverse, range(1, 9), size)) for size in (1, 3)]
    yield 'chunksize 0', attempt(pool.imap, inverse, [1], 0)
    results = pool.imap(await_file, [folder / 'first', folder])
    yield 'imap waits in order', attempt(results.next, 0.01)
    (folder / 'first').touch()
    yield 'and goes on', (results.next(), len(drain(results)))
    late = pool.apply_async(await_file, [folder / 'late'])
    yield 'not ready', (late.wait(0), late.ready(), attempt(late.successful), attempt(late.get, 0.01))
    yield 'misuse', (attempt(pool.join), attempt(pickle.dumps, pool))
    pool.close()
    yield 'closed', [attempt(method, inverse, []) for method in (pool.apply, pool.map, pool.imap, pool.starmap_async)]
    (folder / 'late').touch()
    pool.join()
    yield 'close and join finish the work', (late.ready(), late.get(), attempt(pool.__enter__))
    with make(1, begin, [8], 2) as pool:
        found = pool.map(tell_begun, range(5), 1)
        yield 'maxtasksperchild', [(len(list(same)), key[1]) for key, same in itertools.groupby(found)]


def like_multiprocessing(make, scratch):
    wanted = dict(story(multiprocessing.get_context('fork').Pool, scratch / 'theirs'))
    for name, found in story(make, scratch / 'ours'):
        yield found == wanted[name], f'as in multiprocessing: {name}', f'{found}\n{wanted[name]}'


def endings(make, scratch):
    yield attempt(make, 1, None, (), 0) is ValueError, 'maxtasksperchild=0 is refused'
    with make() as pool:
        yield attempt(pool.apply, os._exit, [3]) is ChildProcessError, 'a worker that dies fails its call'
        pipe = pool.apply(end_input, [scratch / 'cleaned'])
        harness.wait_for(lambda: attempt(os.readlink, pipe) in (FileNotFoundError, PermissionError, ProcessLookupError))
        yield not (scratch / 'cleaned').exists(), 'a worker that is stopped runs no atexit handlers'
    with make() as pool:
        called = []
        running = pool.apply_async(hang, [scratch / 'running'], callback=called.append, error_callback=called.append)
        endless = pool.imap(time.sleep, itertools.repeat(600))
        harness.wait_for((scratch / 'running').is_symlink)
    pool.join()
    yield harness.observe(bool, lambda: not (scratch / 'running').exists()), 'the end of `with` stops running calls'
    found = attempt(running.get), drain(endless)[-1], called
    yield found == (multiprocessing.ProcessError, multiprocessing.ProcessError, []), 'their results fail', found
    script = f'import peerexecutor, time\npool = peerexecutor.Pool(**{make.keywords})\n' \
             'pool.apply(abs, [1]); pool.map_async(time.sleep, [600] * 9)'
    done = harness.run(sys.executable, '-c', script, cwd=PACKAGES)
    yield (done.returncode, done.stderr) == (0, ''), 'a script does not wait for its pool at exit', done


def widths(make, _):
    n_cpus = len(os.sched_getaffinity(0))
    for options, wanted in ('', n_cpus), ('-j 7', 7), ('-j7', 7), ('--jobs=+1', n_cpus + 1), ('-P 200%', 2 * n_cpus), \
            ('--not-here --local 3', 3):
        with make(options=options.split()) as pool:
            found = pool._processes
        yield found == wanted, f'the slots of "{options}"'.replace('%', ' percent'), found


def main():
    os.environ.update(harness.ENVIRONMENT)
    make = functools.partial(Pool, cluster='none', program=str(pathlib.Path(sys.argv[1]).resolve() / 'tools/peer-run'))
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(*(part(make, pathlib.Path(directory)) for part in (like_multiprocessing, endings, widths)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
