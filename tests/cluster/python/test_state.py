"""The state that a call can observe is as in the pool that we replace, or a warning names the difference.

One script runs under the standard pools, loky and ours. It changes each kind of state in one of three places, and its
calls report what they see: directly, and as subtasks beside a parent that has changed everything again."""

import json

import pytest

import harness
from python_site import PYTHON, need, two_hosts

STATE = '''
    import contextvars, decimal, locale, logging, os, resource, signal, sys, threading, warnings
    try:
        import numpy
    except ImportError:
        numpy = None
    factor, table, unit, local = 1, {'size': 1}, contextvars.ContextVar('unit', default=1), threading.local()
    class Model:
        scale = 1
    def on_signal(*_):
        pass
    def on_other_signal(*_):
        pass
    def set_up(n):
        global factor
        factor = table['size'] = Model.scale = local.depth = n
        unit.set(n)
        decimal.getcontext().prec = 30 + n
        logging.getLogger('model').setLevel(n)
        warnings.filterwarnings('error', f'number {n}')
        if threading.current_thread() is threading.main_thread():
            signal.signal(signal.SIGUSR1, on_signal if n == 7 else on_other_signal)
        resource.setrlimit(resource.RLIMIT_NOFILE, (500 + n, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
        sys.setrecursionlimit(1500)
        os.umask(n)
        if numpy:
            numpy.seterr(divide='raise' if n == 7 else 'ignore')
            numpy.set_printoptions(precision=n)
    def raises(n):
        try:
            with warnings.catch_warnings(record=True):
                warnings.warn(f'number {n}')
        except UserWarning:
            return True
        return False
    def look(_=None):
        os.umask(mask := os.umask(0))
        return {'factor': factor, 'table': table['size'], 'Model.scale': Model.scale, 'unit': unit.get(),
                'local': getattr(local, 'depth', None), 'decimal': str(decimal.Decimal(1) / 7),
                'logger': logging.getLogger('model').level, 'warning filters': [raises(7), raises(5)],
                'signal handlers': getattr(signal.getsignal(signal.SIGUSR1), '__name__', None),
                'limit': resource.getrlimit(resource.RLIMIT_NOFILE)[0] == 507, 'umask': mask,
                'recursion limit': sys.getrecursionlimit() == 1500,
                'numpy.seterr': numpy and numpy.geterr()['divide'],
                'numpy.set_printoptions': numpy and numpy.get_printoptions()['precision']}
    '''
SCRIPT = '''
    import concurrent.futures, decimal, json, multiprocessing, warnings
    import state
    POOL, PLACE, INHERIT = os.environ['POOL'], os.environ['PLACE'], json.loads(os.environ['INHERIT'])
    FORK = multiprocessing.get_context('fork')
    def parent(_):
        with warnings.catch_warnings(), decimal.localcontext() as context:
            warnings.filterwarnings('error', 'number 5')
            context.prec, token, mask = 5, state.unit.set(5), os.umask(5)
            before = state.look()
            found = list(current_executor().map(state.look, range(2)))
            assert state.look() == before, (state.look(), before)
            state.unit.reset(token), os.umask(mask)
        return found[-1]
    def run(function, **more):
        ours = {'inherit': INHERIT, 'exit_timeout': None, **more}
        if POOL == 'ProcessPoolExecutor':
            with concurrent.futures.ProcessPoolExecutor(1, FORK, **more) as executor:
                return executor.submit(function, 0).result()
        if POOL == 'PeerExecutor':
            with PeerExecutor(*OPTIONS, max_workers=1, **ours) as executor:
                return executor.submit(function, 0).result()
        if POOL in ('multiprocessing', 'Pool'):
            with FORK.Pool(1, **more) if POOL != 'Pool' else peerexecutor.Pool(1, options=OPTIONS, **ours) as pool:
                return pool.map(function, [0])[0]
        import joblib
        with joblib.parallel_backend(POOL, **({} if POOL == 'loky' else {'options': OPTIONS})):
            return joblib.Parallel(2)([joblib.delayed(function)(0)])[0]
    if PLACE == 'top' or PLACE == 'main' and __name__ == '__main__':
        state.set_up(7)
    if __name__ == '__main__':
        more = {'initializer': state.set_up, 'initargs': [7]} if PLACE == 'initializer' else {}
        print(json.dumps(run(parent if os.environ['SHAPE'] == 'tree' else state.look, **more)))
    '''
REPLACED = {'PeerExecutor': 'ProcessPoolExecutor', 'Pool': 'multiprocessing', 'peerexec': 'loky'}
CASES = [(pool, place, shape) for pool in ('PeerExecutor', 'Pool') for place in ('top', 'initializer', 'main')
         for shape in ('flat', 'tree')]


def observe(site, pool, place, shape='flat', inherit=None):
    site.write('state.py', STATE)
    site.user['env'].update(POOL=pool, PLACE=place, SHAPE=shape, INHERIT=json.dumps(inherit))
    if '-j' in site.options:
        site.options[-1] = '1'
    done = site.run_script(SCRIPT)
    return json.loads(done.stdout), done.stderr


@pytest.mark.parametrize('pool, place, shape', CASES)
def test_a_call_sees_the_state_of_the_replaced_pool_or_a_warning_names_the_difference(site, pool, place, shape):
    wanted, _ = observe(site, REPLACED[pool], place)
    found, said = observe(site, pool, place, shape)
    assert wanted['factor'] == 7 and wanted['limit']
    if place != 'main':
        assert (found, said) == (wanted, '')
    assert [name for name in wanted if found[name] != wanted[name] and name not in said] == [], said


@pytest.mark.parametrize('pool, shape', [('PeerExecutor', 'tree'), ('Pool', 'flat')])
def test_inherit_sends_what_the_main_block_has_set(site, pool, shape):
    assert observe(site, pool, 'main', shape, True) == (observe(site, REPLACED[pool], 'main')[0], '')


def test_joblib_sees_the_state_of_loky(site):
    need('joblib')
    wanted, (found, said) = observe(site, 'loky', 'main')[0], observe(site, 'peerexec', 'main')
    assert wanted['factor'] == 1 and said == ''
    assert found == {**wanted, 'logger': 7}  # the levels of loggers are always sent


# ---- global variables -----------------------------------------------------------------------------------

VARIABLES = '''
    import argparse, dataclasses, functools, logging, re, warnings
    import config
    from peerexecutor import Pool
    log, WORDS, PATTERN, HERE = logging.getLogger(__name__), set('abcdefgh'), re.compile('a+'), pathlib.Path('.')
    SENTINEL, LOCK, cache, data, unread, offset = object(), threading.Lock(), {}, None, 0, 0
    options = argparse.Namespace(gain=1)
    @dataclasses.dataclass
    class Shape:
        data: int = 0
        def area(self):
            return self.data + offset
    @functools.lru_cache(None)
    def gain():
        return options.gain
    STEPS = {'scale': lambda x: x * config.scale}
    def constant(x, marker=SENTINEL):
        with LOCK:
            cache[x] = log.name, len(WORDS), PATTERN, HERE, x and x.data
        return marker is SENTINEL
    def load(value):
        global data
        data = value
    def indirect(shape):
        return STEPS['scale'](shape.area()) * gain()
    def read_data(_):
        return data
    def read_late(_):
        return late
    def mapped(function, argument=0, **keywords):
        with warnings.catch_warnings(record=True) as said, Pool(1, options=OPTIONS, **keywords) as pool:
            warnings.simplefilter('always')
            try:
                found = pool.map(function, [argument])[0]
            except NameError:
                found = NameError
        return found, sorted(re.findall(r"the variable '(.*?)'", ' '.join(str(one.message) for one in said)))
    '''


def test_only_variables_that_calls_read_and_that_differ_are_named(site):
    site.write('config.py', 'scale = 1')
    assert site.run(VARIABLES + '''
    if __name__ == '__main__':
        unread, data, late, offset, options.gain, config.scale = 1, [1], 5, 2, 3, 4
        assert mapped(constant) == (True, [])
        assert mapped(read_data, initializer=load, initargs=[data]) == ([1], [])
        assert mapped(indirect, Shape(1)) == (1, ['config.scale', 'offset', 'options'])
        assert mapped(indirect, Shape(1), inherit=['offset', 'config.scale']) == (12, ['options'])
        assert mapped(indirect, Shape(1), inherit=True) == (36, [])
        assert mapped(constant, inherit=True) == (True, [])
        assert mapped(read_data, inherit=False) == (None, [])
        assert mapped(read_data, context=__import__('multiprocessing').get_context('spawn')) == (None, [])
        assert mapped(read_late) == (NameError, ['late'])
        assert mapped(read_late, inherit=True) == (5, [])
    ''') == ''


def test_inherited_values_are_those_at_the_start_of_the_pool_and_part_of_the_memo_key(site):
    site.write('config.py', 'scale = 1')
    assert site.run(VARIABLES + '''
    remembered = peerexecutor.options(memoize='v1')(functools.partial(read_data))
    if __name__ == '__main__':
        for data in [1], [2], bytes(1 << 20), b'.' * (1 << 20):
            with Pool(1, options=OPTIONS, inherit=True) as pool:
                wanted, data = data, None
                assert pool.apply(remembered, [0]) == wanted
    ''') == ''


@pytest.mark.parametrize('file, statement', [
    ('lib/far.py', 'from far import VALUE'),
    ('lib/far.py', 'import os, far as module; VALUE = module.VALUE'),
    ('lib/far.py', 'from middle import VALUE'),
    ('lib/far.py', "import importlib; VALUE = importlib.import_module('far').VALUE"),
    ('space/inner.py', 'from space import (  # (no __init__.py)\n inner); VALUE = inner.VALUE'),
    ('space/inner.py', 'from space.relative import VALUE')])
@pytest.mark.parametrize('is_session', [False, True], ids=['script', 'session'])
def test_a_module_that_only_a_call_imports_is_part_of_the_memo_key(local, file, statement, is_session):
    for directory in 'lib', 'space':
        (local.work / directory).mkdir()
    local.write('lib/middle.py', 'from far import VALUE')
    local.write('space/relative.py', 'from .inner import VALUE')
    script = f'''import os, sys, peerexecutor
sys.path.append('lib')
def read():
    {statement}
    return VALUE, os.urandom(8).hex()
if __name__ == '__main__':
    with peerexecutor.PeerExecutor(*sys.argv[1:]) as executor:
        print(*executor.with_options(memoize=True).submit(read).result())'''
    local.write('main.py', script)

    def run(value, unrelated):
        local.write(file, f'VALUE = {value}')
        local.write('lib/unrelated.py', f'VALUE = {unrelated}')
        done = harness.run(PYTHON, *(['-c', script] if is_session else ['main.py']), *local.options, cwd=local.work,
                           **local.user)
        assert done.returncode == 0, done.stderr
        return done.stdout.split()

    first = run(1, 1)
    assert first[0] == '1'
    assert run(1, 2) == first
    assert run(2, 2)[0] == '2'


@pytest.mark.parametrize('memoize', [False, True], ids=['plain', 'memoized'])
@pytest.mark.parametrize('is_session', [False, True], ids=['script', 'session'])
def test_a_call_leaves_the_imports_of_the_script_as_they_are(local, memoize, is_session):
    (local.work / 'site-packages').mkdir()
    local.write('site-packages/heavy.py', 'import an_optional_dependency')
    script = f'''import importlib.util, os, sys, peerexecutor
if {is_session}:
    import cloudpickle  # it searches all of sys.path for optional modules, which would cache the missing directory
def add(x):
    if x < 0:
        import distutils, heavy, later, pip
    return x + 1
if __name__ == '__main__':
    sys.path.append(os.path.abspath('site-packages'))
    spec = importlib.util.find_spec('heavy')
    spec.loader = importlib.util.LazyLoader(spec.loader)
    heavy = sys.modules['heavy'] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(heavy)
    lazy, asked = type(heavy), []

    class Finder:  # as that of setuptools, which replaces modules when it is asked for pip or distutils
        __module__ = '_distutils_hack'
        def find_spec(self, name, path, target=None):
            asked.append(name)
    sys.meta_path.insert(0, Finder())
    with peerexecutor.PeerExecutor(*sys.argv[1:]) as executor:
        executor.submit(abs, 1).result()
        sys.path.append(os.path.abspath('generated'))
        assert executor.with_options(memoize={memoize}).submit(add, 1).result() == 2
        os.mkdir('generated')
        open('generated/later.py', 'w').close()
        import later
    assert type(heavy) is lazy and not {{'pip', 'distutils'}} & set(asked)'''
    local.write('main.py', script)
    done = harness.run(PYTHON, *(['-c', script] if is_session else ['main.py']), *local.options, cwd=local.work,
                       **local.user)
    assert (done.returncode, done.stderr) == (0, '')


@pytest.mark.parametrize('inherit, said', [
    ("['typo']", "ValueError: inherit names the variable 'typo', which does not exist"),
    ("'LOCK'", 'TypeError: inherit must be True, False or a list of names'),
    ("['LOCK']", "TypeError: inherit names the variable 'LOCK', which cannot be sent")])
def test_a_wrong_inherit_is_refused(local, inherit, said):
    local.write('config.py', 'scale = 1')
    assert said in local.run(VARIABLES + f'''
    if __name__ == '__main__':
        try:
            mapped(constant, inherit={inherit})
        except Exception:
            __import__('traceback').print_exc()
    ''')


HIDDEN = '''
    import functools, warnings
    from os import environ
    from random import randint, seed
    class Proxy:
        @property
        def __class__(self):
            raise RuntimeError('not set up')
    def scaler(k):
        return lambda x: k * x
    CONFIG, MISSING, ORDER, transform, proxy = {'k': 1}, object(), {'a': 1, 'b': 2}, scaler(1), Proxy()
    TABLE, WORDS, CUBE = {}, dict.fromkeys({str(n) for n in range(2000)}), [[[0] * 99] * 99 for _ in range(999)]
    def with_default(config=CONFIG, marker=MISSING):
        return config['k'], marker is MISSING
    def with_attribute():
        return with_attribute.k
    with_attribute.k = 1
    @functools.singledispatch
    def dispatch(_):
        return 'any'
    def with_closure():
        return transform(1)
    def with_sentinel():
        return TABLE.get('a') is MISSING, list(ORDER)
    def with_libraries():
        seed(7)
        return randint(0, 1 << 30), 'HOME' in environ, type(proxy).__name__, len(WORDS), len(CUBE)
    def with_registry():
        return dispatch(1)
    def call(function, inherit):
        with warnings.catch_warnings(record=True) as said, start(inherit=inherit) as executor:
            warnings.simplefilter('always')
            return executor.submit(function).result() == function(), len(said)
    '''


def test_state_in_functions_is_named_or_sent_and_that_of_libraries_is_not(site):
    need('cloudpickle')
    assert site.run(HIDDEN + '''
    if __name__ == '__main__':
        CONFIG['k'], with_attribute.k, transform, TABLE['a'], ORDER = 5, 5, scaler(5), MISSING, {'b': 2, 'a': 1}
        dispatch.register(int, str)
        for function in with_default, with_attribute, with_closure, with_sentinel:
            assert (call(function, None), call(function, True)) == ((False, 1), (True, 0)), function
        assert call(with_libraries, None) == call(with_libraries, True) == (True, 0)
        assert call(with_registry, None) == call(with_registry, True) == (False, 1)
        with peerexecutor.Pool(options=OPTIONS, inherit=['ORDER', 'TABLE']) as pool:
            ORDER.clear()
            assert pool.apply(with_sentinel) == (True, ['b', 'a'])
    ''') == ''


def test_no_variable_differs_in_copy_mode(build, scratch, lan):
    with two_hosts(build, scratch, lan, 'mount --bind /dev/null /dev/fuse') as site:
        assert 'the variable' not in site.run('''
            SQUARES, PATHS = [n * n for n in range(2000)], [__file__, __name__, os.getcwd()]
            def count():
                return len(SQUARES + PATHS)
            if __name__ == '__main__':
                assert start().submit(count).result() == 2003
            ''')


def test_objects_that_forked_workers_would_share_are_named(local):
    said = local.run('''
        import multiprocessing
        counter = multiprocessing.Value('i', 0)
        def count():
            counter.value += 1
        if __name__ == '__main__':
            start(inherit=True).submit(count).result()
        ''')
    assert "the variable 'counter'" in said and 'cannot be sent' in said


# ---- calls beside a waiting one -------------------------------------------------------------------------

@pytest.fixture
def one_slot(local):
    local.options[-1] = '1'
    return local


def test_a_late_import_sets_up_all_threads(one_slot):
    for name, line in ('first', 'decimal.getcontext().prec = 40'), ('second', 'local.depth = 3'):
        one_slot.write(f'{name}.py', f'import decimal, threading\nlocal = threading.local()\n{line}')
    assert one_slot.run('''
        import contextlib, decimal, io
        def look():
            import second
            print(end='')
            return decimal.getcontext().prec, second.local.depth, type(sys.stdout) is io.StringIO
        def parent():
            import first
            with contextlib.redirect_stdout(io.StringIO()):
                return current_executor().submit(look).result(), type(sys.stdout) is io.StringIO
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(parent).result() == ((40, 3, False), True)
                assert executor.submit(look).result() == (40, 3, False)
        ''') == ''


def test_each_thread_has_its_own_stacks_and_connections(one_slot):
    said = one_slot.run('''
        import sqlite3
        class Stack(threading.local):
            def __init__(self):
                self.items, self.lock = [], threading.Lock()
        stack, local = Stack(), threading.local()
        local.items, local.database = [], sqlite3.connect(':memory:')
        def look():
            return stack.items, stack.lock.locked(), local.items, hasattr(local, 'database')
        def parent():
            stack.items.append(1), local.items.append(1)
            with stack.lock:
                return current_executor().submit(look).result()
        if __name__ == '__main__':
            assert start().submit(parent).result() == ([], False, [], False)
        ''')
    assert said.count('\n') == 1 and "thread-local attribute 'database'" in said


@pytest.mark.parametrize('top, body, said', [
    ('', 'signal.signal(signal.SIGALRM, print)', 'cannot set signal handlers'),
    ('signal.signal(signal.SIGALRM, print)', 'pass', 'the handler of SIGALRM interrupts the waiting call'),
    ('', 'global case; case = "other"', "another call has changed the variable 'case'"),
    ('', 'settings["case"] = "other"', "another call has changed the variable 'settings'"),
    ('', 'global model; model = settings["new"] = 1', None)], ids=['signal', 'alarm', 'variable', 'item', 'cache'])
def test_a_difference_that_remains_is_named(one_slot, top, body, said):
    found = one_slot.run(f'''
        import signal
        case, model, settings = None, None, {{'case': None}}
        {top}
        def child():
            {body}
        def parent():
            global case
            case = settings['case'] = 'own'
            current_executor().submit(child).exception()
        if __name__ == '__main__':
            start().submit(parent).result()
        ''')
    assert said in found if said else found == ''


def test_a_subtask_has_the_stack_of_the_main_thread(one_slot):
    assert one_slot.run('''
        import ctypes
        def stack_size():
            libc, attributes, size = ctypes.CDLL(None), ctypes.create_string_buffer(128), ctypes.c_size_t()
            libc.pthread_getattr_np(ctypes.c_ulong(threading.get_ident()), attributes)
            libc.pthread_attr_getstacksize(attributes, ctypes.byref(size))
            return size.value >> 20
        def parent():
            return current_executor().submit(stack_size).result()
        def raise_limit():
            import resource
            resource.setrlimit(resource.RLIMIT_STACK, (64 << 20, resource.getrlimit(resource.RLIMIT_STACK)[1]))
        if __name__ == '__main__':
            assert start(initializer=raise_limit).submit(parent).result() == 64
        ''') == ''


def test_the_modes_and_the_generator_of_pytorch(one_slot):
    need('torch')
    assert one_slot.run('''
        import torch
        torch.set_grad_enabled(False)
        weights = torch.arange(4.0)
        def look():
            return torch.is_grad_enabled(), float(torch.rand(1) + weights[0])
        def parent():
            torch.manual_seed(1)
            with torch.enable_grad():
                return current_executor().submit(look).result(), look()
        if __name__ == '__main__':
            below, own = start().submit(parent).result()
            torch.manual_seed(1)
            assert own == (True, look()[1]) and not below[0] and below[1] != own[1]
        ''') == ''


# ---- loggers --------------------------------------------------------------------------------------------

LIBRARY = '''
    import logging
    class Own(logging.Logger):
        def prepare(self):
            self.setLevel(logging.INFO)
            self.addHandler(logging.StreamHandler())
            self.propagate = False
    logging.setLoggerClass(Own)
    log = logging.getLogger('library')
    logging.setLoggerClass(logging.Logger)
    log.prepare()
    def work():
        log.debug('detail')
        logging.getLogger('app.part').info('progress')
    def configure():
        logging.basicConfig(filename='own.log')
        logging.error('own')
    '''


def test_a_library_makes_its_logger_and_the_script_has_the_last_word(site):
    site.write('library.py', LIBRARY)
    assert site.run('''
        import logging
        if __name__ == '__main__':
            import library
            library.log.setLevel('DEBUG')
            logging.getLogger('app').setLevel('INFO')
            for name in 'library', 'app':
                logging.getLogger(name).addHandler(logging.FileHandler(f'{name}.log'))
            with start(max_workers=1) as executor:
                executor.submit(library.work).result()
                executor.submit(library.configure).result()
            assert (lines('library.log'), lines('app.log')) == (['detail'], ['progress'])
            assert lines('own.log') == ['ERROR:root:own']
        ''') == 'detail\n'


def test_the_logger_of_the_script_and_the_levels_of_the_initializer(site):
    assert site.run('''
        import logging
        log = logging.getLogger(__name__)
        logging.getLogger('app').setLevel('WARNING')
        def work():
            log.info('progress')
            return logging.getLogger('app').level
        def set_up():
            logging.getLogger('app').setLevel('DEBUG')
        if __name__ == '__main__':
            log.setLevel('INFO'), log.addHandler(handler := logging.FileHandler('main.log'))
            handler.setFormatter(logging.Formatter('%(name)s %(message)s'))
            with start(initializer=set_up) as executor:
                assert executor.submit(work).result() == logging.DEBUG
            assert lines('main.log') == ['__main__', 'progress']
        ''') == ''
