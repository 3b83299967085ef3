"""Python workers behave like the processes of a pool, on this host and on another: the state of a waiting call, modules
that change in place, the exit of a worker, what can be pickled, and services on localhost."""

import pytest

import harness
from python_site import need, two_hosts


# ---- calls that wait ------------------------------------------------------------------------------------

def test_a_waiting_call_keeps_its_directory_variables_and_generators(site):
    need('numpy')
    assert site.run('''
        import ctypes, random, numpy
        getenv = ctypes.CDLL(None).getenv
        getenv.restype = ctypes.c_char_p
        def draw():
            return random.random(), random.gauss(0, 1), numpy.random.rand(), numpy.random.randn()
        def replicate(name, depth):
            assert (os.getcwd(), os.getenv('NAME'), os.getenv('GONE')) == (HOME, None, 'set'), 'state of another call'
            random.seed(name), numpy.random.seed(int(name))
            first = draw()
            os.mkdir(name), os.chdir(name)
            os.environ['NAME'] = name
            del os.environ['GONE']
            below = list(current_executor().map(replicate, [name + '1', name + '2'], [depth - 1] * 2)) if depth else []
            found = os.path.basename(os.getcwd()), os.environ['NAME'], getenv(b'NAME'), getenv(b'GONE')
            assert found == (name, name, name.encode(), None), found
            os.chdir(HOME), os.environ.pop('NAME'), os.environ.update(GONE='set')
            return [(name, first, draw()), *sum(below, [])]
        HOME = os.getcwd()
        if __name__ == '__main__':
            with start(environment={'GONE': 'set'}) as executor:
                results = sum(executor.map(replicate, '345', [2] * 3), [])
            assert len(results) == 21
            for name, first, second in results:
                random.seed(name), numpy.random.seed(int(name))
                assert (first, second) == (draw(), draw()), name
        ''') == ''


def test_other_calls_do_not_draw_the_numbers_of_a_waiting_one(local):
    need('numpy')
    local.options[-1] = '1'
    assert local.run('''
        import random, numpy
        def draw():
            return [random.random(), numpy.random.rand()]
        def parent():
            numbers = draw()
            os.mkdir('old'), os.chdir('old')
            for _ in range(3):
                numbers += current_executor().submit(draw).result()
            current_executor().submit(os.rename, 'old', 'new').result()
            return numbers + draw(), os.path.basename(os.getcwd())
        if __name__ == '__main__':
            numbers, directory = start().submit(parent).result()
            assert len(set(numbers)) == 10 and directory == 'new', (numbers, directory)
        ''') == ''


# ---- modules that change in place -----------------------------------------------------------------------

MODEL = '''
    import functools
    RATE, state = 2, None
    LIMIT = 10
    def doubled(function):
        @functools.wraps(function)
        def wrapper(x):
            return 2 * function(x)
        return wrapper
    def rate(x):
        return 3 * x
    @doubled
    def wrapped(x):
        return 4 * x
    class Base:
        def size(self):
            return 5
    class Model(Base):
        SCALE = 6
        def size(self):
            return super().size() + self.inner() + self.SCALE
        def inner(self):
            return self.__hidden()
        def __hidden(self):
            return 7
        @property
        def depth(self):
            return 8
        @staticmethod
        def width():
            return 9
    def summary():
        return LIMIT
    '''
USER = '''
    import model
    from model import Model, rate, wrapped
    def load():
        global old
        old, model.state = Model(), 'loaded'
    def look():
        return (rate(1), model.rate(1), wrapped(1), model.wrapped(1), model.summary(),
                [(one.size(), one.depth, one.width()) for one in (old, Model())])
    def state():
        return model.state
    '''


def test_autoreload_of_ipython(site):
    need('IPython', 'cloudpickle')
    site.write('model.py', MODEL)
    site.write('user.py', USER)
    assert site.run(r'''
        from IPython.core.interactiveshell import InteractiveShell
        EDITS = [('3 * x', '30 * x'), ('4 * x', '40 * x'), ('LIMIT = 10', 'LIMIT = 11'), ('return 5', 'return 50'),
                 ('+ self.SCALE', '- self.SCALE'), ('SCALE = 6', 'SCALE = 60'),
                 ('return 8', 'return 80'), ('return 9', 'return 90'),
                 ('return LIMIT', 'return extra()\ndef extra():\n    return LIMIT + 1'),
                 ('return extra()', 'return New().get()\nclass New:\n    def get(self):\n        return extra() + 1'),
                 ('    return 30 * x', '    return 31 * x\nprint(end="")'),
                 ('return 7\n', 'return 71\n    print(end="")\n'),
                 ('- self.SCALE\n', '* self.SCALE\n    print(end="")\n'), ('31 * x', '32 * x')]
        shell = InteractiveShell.instance(user_ns={'start': start})
        def cell(text):
            shell.run_cell(text, store_history=True).raise_error()
            return shell.user_ns.get('found')
        cell('%load_ext autoreload\n%autoreload 2')
        cell('import user\nuser.load()\nexecutor = start(initializer=user.load, import_main=False, max_workers=1)')
        look = 'found = user.look(), executor.submit(user.look).result()'
        before, path = cell(look)[0], pathlib.Path('model.py')
        for number, (old, new) in enumerate(EDITS, 1):
            path.write_text(path.read_text().replace(old, new))
            os.utime(path, (time.time() + number,) * 2)
            here, there = cell(look)
            assert before != here == there, (new, before, here, there)
            before = here
        cell('executor.shutdown()')
        ''') == ''


def test_only_an_edit_that_the_session_has_taken_reaches_the_workers(site):
    site.write('model.py', MODEL)
    site.write('user.py', USER)
    assert site.run('''
        import importlib, model, user
        def edit(old, new):
            path, fresh = pathlib.Path('model.py'), {'__name__': 'model'}
            path.write_text(path.read_text().replace(old, new))
            exec(path.read_text(), fresh)
            return fresh
        def check(wanted):
            found = executor.submit(user.look).result()
            assert found == user.look() and found[0] == wanted, (found, user.look())
        if __name__ == '__main__':
            user.load()
            executor = start(initializer=user.load, max_workers=1)
            check(3)
            fresh = edit('3 * x', '4 * x')
            model.state = 'a variable is no edit'
            check(3)
            model.rate.__code__ = fresh['rate'].__code__
            check(4)
            model.Model.size.__code__ = edit('+ self.SCALE', '- self.SCALE')['Model'].size.__code__
            check(4)
            model.Model._Model__hidden.__code__ = edit('return 7', 'return 70')['Model']._Model__hidden.__code__
            check(4)
            for limits in ['12.5'], ['13.5', '14.5']:  # the last one may get the address of the first
                for limit in limits:
                    edit(f'= {model.LIMIT}', f'= {limit}')
                    model.LIMIT = float(limit)
                check(4)
            assert executor.submit(user.state).result() == 'loaded'
            edit('4 * x', '5 * x'), importlib.reload(model)  # which leaves imported names as they are
            assert executor.submit(model.rate, 1).result() == 5
        ''') == ''


# ---- the exit of a worker -------------------------------------------------------------------------------

ROWS = '''
    import atexit, gzip, os, pathlib, threading, uuid
    def begin(directory='.'):
        global rows, packed
        name = f'{directory}/{uuid.uuid4().hex}'
        rows, packed = open(name + '.rows', 'w'), gzip.open(name + '.gz', 'wt')
        atexit.register(pathlib.Path(name + '.atexit').write_text, 'ran')
        threading.Thread(target=finish, args=[name + '.thread']).start()
    def finish(name):
        threading.main_thread().join()
        pathlib.Path(name).write_text('ran')
    def work(i):
        print(i, file=rows), print(i, file=packed)
    '''
EXITS = {
    'executor': '''with start(initializer=rows.begin) as executor:
                list(executor.map(rows.work, range(8)))''',
    'no-shutdown': 'list(start(initializer=rows.begin).map(rows.work, range(8)))',
    'max-tasks': '''with start(initializer=rows.begin, max_tasks_per_child=4) as executor:
                list(executor.map(rows.work, range(8)))''',
    'options': '''with start(initializer=rows.begin) as executor:
                for i in range(8):
                    executor.with_options(once=i % 2 == 0).submit(rows.work, i)''',
    'pool': '''pool = peerexecutor.Pool(2, rows.begin, options=OPTIONS, exit_timeout=None)
            pool.map(rows.work, range(8)), pool.close(), pool.join()
            assert len(lines('*.rows')) == 8''',
    'joblib': '''import joblib
            with joblib.parallel_backend('peerexec', options=OPTIONS, initializer=rows.begin, exit_timeout=None):
                joblib.Parallel(2)(joblib.delayed(rows.work)(i) for i in range(8))''',
}


@pytest.mark.parametrize('how', EXITS)
def test_workers_exit_in_order(site, how):
    if how == 'joblib':
        need('joblib')
    site.write('rows.py', ROWS)
    assert site.run(f'''
        import rows
        if __name__ == '__main__':
            {EXITS[how]}
        ''') == ''
    workers = list(site.work.glob('*.rows'))
    assert sorted(line for path in workers for line in path.read_text().split()) == list('01234567')
    assert sorted(harness.run('zcat', *site.work.glob('*.gz')).stdout.split()) == list('01234567')
    assert {path.with_suffix(suffix).read_text() for path in workers for suffix in ('.atexit', '.thread')} == {'ran'}


def test_the_exit_is_committed_in_copy_mode(build, scratch, lan):
    with two_hosts(build, scratch, lan, 'mount --bind /dev/null /dev/fuse') as site:
        site.write('rows.py', ROWS)
        site.run('''
            import rows
            if __name__ == '__main__':
                with start(initializer=rows.begin) as executor:
                    list(executor.map(rows.work, range(8)))
                assert lines('*.rows') == list('01234567') and set(lines('*.atexit')) == {'ran'}, os.listdir()
            ''')


def test_the_exit_has_the_paths_of_the_initializer_and_is_no_command(site):
    site.write('rows.py', ROWS)
    assert site.run('''
        import rows, tempfile
        if __name__ == '__main__':
            with tempfile.TemporaryDirectory() as directory:
                with start('--joblog', '../log', initializer=rows.begin, initargs=[directory]) as executor:
                    executor.submit(rows.work, 7).result()
                assert lines(directory + '/*.rows') == ['7'] and lines(directory + '/*.atexit') == ['ran']
            assert len(pathlib.Path('../log').read_text().splitlines()) == 2
        ''') == ''


def test_terminate_flushes_idle_workers_and_waits_for_nothing(site):
    site.write('rows.py', ROWS)
    assert site.run('''
        import rows
        if __name__ == '__main__':
            with peerexecutor.Pool(2, rows.begin, options=OPTIONS, exit_timeout=None) as pool:
                pool.map(rows.work, range(8))
            assert lines('*.rows') == list('01234567') and lines('*.atexit') == []
        ''') == ''


@pytest.mark.parametrize('hang, said, more', [
    ('threading.Thread(target=time.sleep, args=[600], name="sleeper").start()', "the thread 'sleeper'", ''),
    ('atexit.register(lambda: time.sleep(600))', 'it is in <lambda>() at', 'max_tasks_per_child=1'),
    ('atexit.register(os.kill, os.getpid(), 19), rows.flush()', 'did not exit cleanly', '')],
    ids=['thread', 'handler', 'stopped'])
def test_a_worker_that_hangs_at_its_exit_is_killed(remote, hang, said, more):
    assert said in remote.run(f'''
        def work():
            global rows
            rows = open('rows', 'w')
            rows.write('kept')
            {hang}
        if __name__ == '__main__':
            with start(exit_timeout=1, {more}) as executor:
                executor.submit(work).result()
            assert lines('rows') == ['kept']
        ''')


def test_files_that_conflict_at_the_exit_are_reported(remote):
    assert 'wrote at its exit are lost' in remote.run('''
        import socket, subprocess
        def count(address):
            total = int(pathlib.Path('total').read_text())
            with socket.create_connection(address) as script:
                script.recv(1)
            pathlib.Path('total').write_text(str(total + 1))
        def work(address):
            atexit.register(count, address)
        if __name__ == '__main__':
            pathlib.Path('total').write_text('0')
            server = socket.create_server(('10.9.0.2', 0))
            with start(exit_timeout=None) as executor:
                executor.submit(work, server.getsockname()).result()
                executor.shutdown(wait=False)
                with server.accept()[0]:
                    pathlib.Path('total').write_text('100')
            assert lines('total') == ['100']
        ''')


def test_shutdown_does_not_wait_for_a_lost_host(remote):
    assert 'may be lost: the host is lost' in remote.run('''
        import subprocess
        if __name__ == '__main__':
            with start(exit_timeout=None) as executor:
                executor.submit(abs, 1).result()
                subprocess.run(['ip', 'link', 'set', 'eth0', 'down'], check=True)
        ''')


def test_shutdown_waits_for_a_host_that_is_silent_for_a_moment(remote):
    """The host resumes once the executor has seen, during the shutdown, that no host responds."""
    assert remote.run('''
        import signal
        def work():
            atexit.register(pathlib.Path('rows').write_text, 'kept')
        if __name__ == '__main__':
            peerd, watch = int(os.environ['PID_far']), peerexecutor.exits.Exits.watch
            def resume_after(exits):
                watch(exits)
                if not executor.runner.n_hosts:
                    os.kill(peerd, signal.SIGCONT)
            peerexecutor.exits.Exits.watch = resume_after
            with start() as executor:
                executor.submit(work).result()
                os.kill(peerd, signal.SIGSTOP)
            assert lines('rows') == ['kept']
        ''') == ''


# ---- max_workers ----------------------------------------------------------------------------------------

def test_max_workers_limits_batches_and_not_their_calls(local):
    """The estimate of a call's time is fixed, so that the machine's load does not matter."""
    local.options[-1] = '4'
    assert local.run('''
        if __name__ == '__main__':
            peerexecutor.window.Window.batch = lambda *_: 50
            peerexecutor.window.Window.weigh = lambda *_: 2
            send, seen = peerexecutor.transport.Runner.send, []
            def spy(runner, calls, *rest):
                send(runner, calls, *rest)
                seen.append((len(calls), len(runner.running)))
            peerexecutor.transport.Runner.send = spy
            with start(max_workers=2) as executor:
                gate = executor.submit(os.system, 'until [ -e open ]; do sleep 0.02; done')
                futures = [executor.submit(abs, gate) for _ in range(300)]
                pathlib.Path('open').touch()
            assert {future.result() for future in futures} == {0}
            assert tuple(map(max, zip(*seen))) == (50, 2), seen
        ''') == ''


# ---- joblib and pickles ---------------------------------------------------------------------------------

def test_what_loky_can_pickle(site):
    need('joblib', 'cloudpickle')
    assert site.run('''
        import cloudpickle, importlib.util, json, types, joblib
        values = [{1: 2}.keys(), {1: 2}.values(), {1: 2}.items(), json, types.MappingProxyType({1: 2})]
        with start(import_main=False) as executor:
            assert [repr(executor.submit(lambda x: x, one).result()) for one in values] == list(map(repr, values))
            assert [executor.submit(repr, one).result() for one in values[:3]] == list(map(repr, values[:3]))
            assert isinstance(executor.submit(threading.Lock).exception(), TypeError)
        plugin = sys.modules['plugin'] = types.ModuleType('plugin')
        exec('def answer(): return 42', vars(plugin))
        cloudpickle.register_pickle_by_value(plugin)
        with joblib.parallel_backend('peerexec', options=OPTIONS, exit_timeout=None):
            assert joblib.Parallel(2)(joblib.delayed(list)(one) for one in values[:3]) == [[1], [2], [(1, 2)]]
            assert joblib.Parallel(2)([joblib.delayed(plugin.answer)()]) == [42]
        ''') == ''


def test_the_initializer_of_parallel(local):
    need('joblib')
    assert local.run('''
        import inspect, joblib
        def name(value):
            os.environ['NAME'] = f'{value[0]} {os.getpid()}'
        def run(value):
            parallel = joblib.Parallel(2)
            keywords = {'initializer': name, 'initargs': [value]}
            if inspect.getfullargspec(joblib.Parallel).varkw:
                parallel = joblib.Parallel(2, **keywords)
            else:  # before 1.5, it takes no further keywords
                parallel._backend_args.update(keywords)
            return parallel([joblib.delayed(os.getenv)('NAME')])[0].split()
        with joblib.parallel_backend('peerexec', options=[*OPTIONS[:-1], 1], exit_timeout=None):
            value = ['a']
            first, second = run(value), run(['a'])
            value[0] = 'b'
            assert first == second and first[0] == 'a' and run(value)[0] == 'b', (first, second)
        ''') == ''


# ---- services on localhost ------------------------------------------------------------------------------

def test_a_call_that_localhost_refuses_runs_again_locally(remote):
    """The only local slot is held until a call of each kind has failed on the other host."""
    remote.options[-1:] = '-j', '1'
    assert remote.run('''
        import logging, socket, urllib.request, http.server
        def hold(network):
            while os.readlink('/proc/self/ns/net') == network and not os.path.exists('released'):
                time.sleep(0.02)
        def fetch(network, port):
            hold(network)
            return urllib.request.urlopen(f'http://localhost:{port}/main.py').status
        def connect(network, port):
            hold(network)
            return socket.socket().connect(('127.0.0.1', port)) or 200
        def driver(network, port):
            hold(network)
            if socket.socket().connect_ex(('127.0.0.1', port)):
                raise RuntimeError(f'connection to server at "localhost", port {port} failed: Connection refused')
            return 200
        def elsewhere(network, port):
            hold(network)
            socket.create_connection(('10.9.0.2', port))
        @peerexecutor.options(once=True)
        def once(network, port):
            return connect(network, port)
        def submit_until(function, condition):
            futures = []
            while not condition(futures):
                if len(futures) < 4:
                    futures.append(executor.submit(function, os.readlink('/proc/self/ns/net'), server.server_port))
                time.sleep(0.02)
            return futures
        if __name__ == '__main__':
            said = []
            logging.getLogger('peerexecutor').addFilter(lambda record: said.append(record.getMessage()))
            handler = type('Quiet', (http.server.SimpleHTTPRequestHandler,), {'log_message': lambda *_: None})
            server = http.server.ThreadingHTTPServer(('127.0.0.1', 0), handler)
            threading.Thread(target=server.serve_forever, daemon=True).start()
            for function in fetch, connect, driver, elsewhere, once:
                pathlib.Path('released').unlink(missing_ok=True)
                with start() as executor:
                    if function in (elsewhere, once):
                        futures = submit_until(function, lambda futures: any(future.done() for future in futures))
                        assert isinstance(next(f for f in futures if f.done()).exception(), ConnectionRefusedError)
                    else:
                        futures = submit_until(function, lambda _: f'{function.__name__!r} has failed' in str(said))
                    pathlib.Path('released').touch()
                assert function in (elsewhere, once) or {future.result() for future in futures} == {200}
            assert [text.split("'")[1] for text in said] == ['fetch', 'connect', 'driver', 'once'], said
        ''') == ''
