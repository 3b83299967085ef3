"""No call waits for a worker that is starting. A slow start here never ends, so nothing is timed."""

import json

import pytest

import harness
from python_site import need, two_hosts

# Each call waits until the slow host has begun its start, so that host surely was offered calls.
SLOW = '''
    import os, socket, time
    def stall():
        if os.environ.get('PEEREXEC_PEER') == 'far':
            socket.create_connection(os.environ['OBSERVER'].split()).close()
            time.sleep(1000)
    '''
OBSERVER = '''
    import socket, slow
    def square(x):
        while not os.path.exists(f'{os.environ["FLAGS"]}/stalled'):
            time.sleep(0.01)
        return x * x
    def observe():
        server = socket.create_server(('', 0))
        os.environ.update(OBSERVER=f'{os.environ["ADDRESS"]} {server.getsockname()[1]}', FLAGS=os.getcwd())
        threading.Thread(target=lambda: [open('stalled', 'w').close() for _ in iter(server.accept, 0)],
                         daemon=True).start()
    '''
STARTS = {
    'interpreter': ('', "with start(python=os.path.abspath('python')) as executor: "
                        'found = list(executor.map(square, R))'),
    'script': ('slow.stall()', 'with start() as executor: found = list(executor.map(square, R))'),
    'initializer': ('', 'with peerexecutor.Pool(None, slow.stall, options=OPTIONS) as pool: '
                        'found = pool.map(square, R, 1)'),
    'import-by-name': ('', 'import library\n        with start() as executor: '
                           'found = list(executor.map(library.apply, [square] * len(R), R))'),
    'import-in-function': ('def late(x):\n        import library\n        return square(x)',
                           'with start() as executor: found = list(executor.map(late, R))'),
    'joblib': ('', 'import joblib, library\n        with joblib.parallel_backend("peerexec", options=OPTIONS): '
                   'found = joblib.Parallel(-1)(joblib.delayed(library.apply)(square, x) for x in R)'),
}


@pytest.fixture
def both(build, scratch, lan):
    with two_hosts(build, scratch, lan, slots=3) as site:
        site.options[-1:] = '-j', '2'
        site.user['env']['ADDRESS'] = site.user['host'].address
        site.write('slow.py', SLOW)
        site.write('library.py', 'import slow\nslow.stall()\ndef apply(function, x):\n    return function(x)')
        site.write('python', '#!/bin/sh\n/usr/bin/python3 -c "import slow; slow.stall()"; exec /usr/bin/python3 "$@"')
        (site.work / 'python').chmod(0o755)
        yield site


@pytest.mark.parametrize('start', STARTS)
def test_a_map_and_its_shutdown_do_not_wait_for_a_host_that_is_starting(both, start):
    if start == 'joblib':
        need('joblib')
    top, main = STARTS[start]
    said = both.run(OBSERVER + f'''
    {top}
    if __name__ == '__main__':
        observe()
        R = range(20)
        {main}
        assert found == [x * x for x in R]
    ''')
    assert not said, said


def test_a_host_that_is_still_starting_is_named_and_is_no_failure(both):
    del both.user['env'][harness.FIXED]
    said = both.run(OBSERVER + '''
    if __name__ == '__main__':
        observe()
        with start('--joblog', 'log', '--json', 'report', initializer=slow.stall, progress=True) as executor:
            assert list(executor.map(square, range(6))) == [0, 1, 4, 9, 16, 25]
            time.sleep(5)
    ''')
    assert said.count('far was not used: its workers were still starting') == 1 and said.endswith('100\n')
    assert len((both.work / 'log').read_text().splitlines()) == 1 + 6
    assert json.loads((both.work / 'report').read_text())['exit_code'] == 0


def test_the_shutdown_interrupts_an_import_and_loses_no_output(both):
    assert both.run(OBSERVER + '''
    def write(_):
        time.sleep(0.05)
        if os.environ['PEEREXEC_PEER'] == 'far' and not hasattr(sys, 'kept'):
            sys.kept = open(f'{os.getpid()}-{time.time()}.out', 'w')
            atexit.register(sys.kept.write, 'exited')
    def late(x):
        import library
        return square(x)
    if __name__ == '__main__':
        observe()
        with start() as executor:
            while not glob.glob('*.out'):
                list(executor.map(write, range(5)))
            assert list(executor.map(late, range(9))) == [x * x for x in range(9)]
    ''') == ''
    assert {path.read_text() for path in both.work.glob('*.out')} == {'exited'}


def test_a_timeout_covers_the_imports_of_a_call(local):
    local.write('library.py', 'import time\ntime.sleep(1000)')
    local.run('''
        import concurrent.futures
        def late():
            import library
        if __name__ == '__main__':
            with start() as executor:
                error = executor.with_options(timeout=0.2).submit(late).exception()
                assert isinstance(error, concurrent.futures.TimeoutError)
        ''')


def test_calls_leave_a_starting_host_for_another_remote_one(build, scratch, lan):
    with two_hosts(build, scratch, lan, names=('far', 'other')) as site:
        site.run('''
            def stall():
                if os.environ['PEEREXEC_PEER'] == 'far':
                    time.sleep(1000)
            if __name__ == '__main__':
                for _ in range(4):
                    with start(max_workers=1, initializer=stall) as executor:
                        assert executor.submit(os.getenv, 'PEEREXEC_PEER').result() == 'other'
            ''')


def test_one_slow_local_worker_holds_up_no_call(local):
    local.run('''
        def stall():
            try:
                os.mkdir('first')
            except FileExistsError:
                return
            time.sleep(1000)
        if __name__ == '__main__':
            with peerexecutor.Pool(None, stall, options=OPTIONS) as pool:
                assert pool.map(abs, range(-8, 0), 1) == list(range(8, 0, -1))
        ''')


@pytest.mark.parametrize('n_calls, max_workers, n_started', [(1, None, 1), (12, 2, 2)])
def test_no_more_local_workers_start_than_the_calls_need(local, n_calls, max_workers, n_started):
    local.options[-1] = '6'
    local.run(f'''
        def note():
            pathlib.Path(f'{{os.getpid()}}.started').touch()
        if __name__ == '__main__':
            with start(initializer=note, max_workers={max_workers}) as executor:
                list(executor.map(time.sleep, [0.05] * {n_calls}))
        ''')
    assert len(list(local.work.glob('*.started'))) == n_started


@pytest.mark.parametrize('max_workers', [1, 2])
def test_a_slow_initializer_gives_no_host_more_than_max_workers(build, scratch, lan, max_workers):
    """`--once` prevents speculative attempts, which may start workers of their own."""
    with two_hosts(build, scratch, lan, slots=6) as site:
        site.run(f'''
            def prepare():
                time.sleep(3.5)
            if __name__ == '__main__':
                with start('--once', initializer=prepare, max_workers={max_workers}) as executor:
                    list(executor.map(time.sleep, [0.05] * 12))
                assert next(peerexecutor.starts.numbers) == {max_workers} + 1  # the number of the next worker
            ''')


def test_a_call_that_may_run_only_once_is_not_lost_or_repeated_by_a_start(site):
    assert site.run('''
        def note(x):
            with open(f'{x}.ran', 'a') as file:
                print(x, file=file)
        if __name__ == '__main__':
            with start('--once') as executor:
                list(executor.map(note, range(6)))
            assert lines('*.ran') == list('012345')
        ''') == ''


def test_an_initializer_that_crashes_fails_each_call(site):
    site.run('''
        if __name__ == '__main__':
            with start(initializer=os._exit, initargs=[3]) as executor:
                for future in [executor.submit(abs, 1) for _ in range(3)]:
                    assert isinstance(future.exception(), ChildProcessError)
        ''')


def test_an_import_waits_for_the_statements_before_it(local):
    local.write('device.py', 'import os\nCHOSEN = os.environ.get("CHOSEN")')
    local.run('''
        def choose():
            import json
            os.environ['CHOSEN'] = 'second'
            from device import CHOSEN
            return CHOSEN
        def fail():
            import nowhere
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(choose).result() == 'second'
                assert executor.submit(fail).exception().name == 'nowhere'
        ''')
