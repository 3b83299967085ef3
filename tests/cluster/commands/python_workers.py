"""Scripts get the answers from PeerExecutor that ProcessPoolExecutor gives them: code, state, cancelling, output.

    python_workers.py BUILD_DIRECTORY      writes TAP"""

import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

PACKAGE = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
DEBIANS = os.environ.get('PX_TEST_PYTHON', '/usr/bin/python3')  # it has cloudpickle
HEAD = f'''import importlib, itertools, logging, logging.handlers, os, pathlib, queue, sys, time
sys.path.append({str(PACKAGE)!r})
from peerexecutor import PeerExecutor
import helper
RATE, table, counter = 2, {{}}, itertools.count()
def start(*options, **more):
    return PeerExecutor(*options, cluster='none', program=sys.argv[1], **more)
def edit(name, old, new):
    path = pathlib.Path(name)
    path.write_text(path.read_text().replace(old, new, 1))
def constants():
    import late
    return RATE, helper.VALUE, late.VALUE
def count():
    return next(counter)
def fill():
    table['a'] = 7
def look(shape):
    return shape(table.get('a', 0))
def drain(values):
    return values.pop()
def wait_for(name):
    while not os.path.exists(name):
        time.sleep(0.01)
def talk():
    print('printed')
    logging.getLogger('app').debug('hidden')
    logging.getLogger('app').info('logged %d', 1)
    wait_for('heard')
def fail():
    try:
        1 / 0
    except ZeroDivisionError:
        logging.exception('failed')
def forever():
    open('begun', 'w').close()
    time.sleep(600)
class Lines:
    lines = queue.Queue()
    write, flush = lines.put, lambda _: None
if __name__ == '__main__':
'''
# what, the body of the script, its output, and a part of its standard error
CASES = [
    ('saving a file changes no code, even for workers that start later', '''
    executor = start(max_tasks_per_child=1)
    edit(__file__, '= 2,', '= 9,'), edit('helper.py', '1', '9'), edit('late.py', '3', '9')
    print(*executor.submit(constants).result(), *executor.submit(constants).result())''', '2 1 3 2 1 3', None),
    ('an import and a reload keep the state of a worker, and the reload takes effect', '''
    executor = start(1, initializer=fill)
    print(executor.submit(count).result())
    importlib.import_module('oth' + 'er')
    print(executor.submit(count).result())
    edit('helper.py', '1', '55'), importlib.reload(helper)
    print(executor.submit(constants).result()[1], executor.submit(count).result())''', '0 1 55 2', None),
    ('a restart is reported', '''
    executor = start('-j', '1')
    print(executor.submit(count).result(), type(executor.submit(os._exit, 1).exception()).__name__)
    print(executor.submit(count).result())''', '0 ChildProcessError 0', 'was restarted'),
    ('workers get the directory and the variables of the first call', '''
    executor = start()
    os.mkdir('below'), os.chdir('below'), os.environ.update(POINTS='5')
    print(executor.submit(os.getenv, 'POINTS').result(), executor.submit(os.getcwd).result() == os.getcwd())''',
     '5 True', None),
    ('a lambda does not change the globals of a function; functions below the guard work', '''
    def negate(x):
        return -x
    executor = start(initializer=fill)
    futures = [executor.submit(look, lambda x: x), executor.submit(lambda: look(abs)), executor.submit(look, negate)]
    print(*(future.result() for future in futures))''', '7 7 -7', None),
    ('a call cannot change the value of a future', '''
    executor = start(1)
    values = executor.submit(list, range(3))
    print(*(executor.submit(drain, values).result() for _ in range(3)))''', '2 2 2', None),
    ('waiting calls can be cancelled, also after quick calls', '''
    executor = start('-j', '2')
    list(executor.map(abs, range(300)))
    futures = [executor.submit(wait_for, 'go') for _ in range(1000)]
    while not futures[0].running():
        time.sleep(0.01)
    print(futures[0].cancel(), futures[-1].cancel())
    executor.shutdown(wait=False, cancel_futures=True)
    open('go', 'w').close()
    print(sum(future.cancelled() for future in futures) >= 996, futures[0].result())''', 'False True True None', None),
    ('a running call can be cancelled by force, and the other workers keep running', '''
    executor = start('-j', '2')
    other, future = executor.submit(wait_for, 'go'), executor.submit(forever)
    wait_for('begun')
    print(future.cancel(force=True), future.cancelled(), executor.submit(abs, -1).result(), other.done())
    open('go', 'w').close()
    print(other.result())''', 'True True 1 False None', None),
    ('prints and records arrive while a call runs, and records before its result', '''
    logging.root.addHandler(logging.handlers.QueueHandler(records := queue.Queue()))
    logging.root.setLevel('INFO')
    sys.stderr = Lines()
    executor = start()
    future = executor.submit(talk)
    print(Lines.lines.get(), records.get().getMessage())
    open('heard', 'w').close()
    future.result(), executor.submit(fail).result()
    print('ZeroDivisionError' in records.get_nowait().getMessage())
    executor.shutdown()
    print(records.empty())''', 'printed logged 1 True True', None),
    ('the progress bar is drawn in place on a terminal', '''
    os.dup2(os.openpty()[1], 2)
    sys.stderr = Lines()
    with start(progress=True) as executor:
        executor.submit(abs, 1).result()
    print(any('\\r' in text for text in Lines.lines.queue))''', 'True', None),
    ('max_tasks_per_child', '''
    executor = start(1, max_tasks_per_child=2)
    print(*(executor.submit(count).result() for _ in range(5)))''', '0 1 0 1 0', None),
    ('map reads only buffersize inputs ahead', '''
    results = start().map(abs, counter, buffersize=3)
    print(next(results), next(results), next(counter))''', '0 1 5', None),
    ('a forked child cannot use the executor, and does not harm it', '''
    with start() as executor:
        if not (child := os.fork()):
            try:
                executor.submit(abs, 1)
            except RuntimeError:
                sys.exit(0)
        print(os.waitpid(child, 0)[1], executor.submit(abs, -1).result())''', '0 1', None),
]


def scripts(build, scratch):
    for number, (what, body, wanted, said) in enumerate(CASES):
        folder = scratch / str(number)
        folder.mkdir()
        for name, text in {'script': HEAD + body, 'helper': 'VALUE = 1', 'late': 'VALUE = 3', 'other': ''}.items():
            (folder / f'{name}.py').write_text(text)
        done = harness.run(DEBIANS, '-B', 'script.py', build / 'tools/peer-run', cwd=folder)
        is_told = said in done.stderr if said else 'Traceback' not in done.stderr
        yield done.returncode == 0 and done.stdout.split() == wanted.split() and is_told, what, done


def main():
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(scripts(pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(directory)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
