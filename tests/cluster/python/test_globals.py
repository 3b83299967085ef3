"""Functions that workers cannot import share their global variables, as in a forked pool.

Each program runs as a session, which has no script, and under the main guard of a script."""

import textwrap

import pytest

from python_site import PYTHON, need


@pytest.fixture(params=['session', 'guard'])
def run(request, site):
    def run_program(text):
        text = 'from peerexecutor import Pool\n' + textwrap.dedent(text)
        if request.param == 'guard':
            return site.run("if __name__ == '__main__':\n" + textwrap.indent(text, '    '))
        return site.run(text, 'sh', '-c', f'shift 2; exec {PYTHON} - "$@" <main.py', 'sh')

    need('cloudpickle')
    return run_program


def test_calls_see_what_the_initializer_has_set_until_the_submitter_changes_it(run):
    assert run('''
        import sqlite3
        factor, state, table = 1, {}, None
        def prepare(value):
            global factor, only_here
            factor, only_here, state['database'] = value, 100, sqlite3.connect(':memory:')
            globals().update(table=[value])
        def scale(x):
            return factor * x
        class Model:
            def look(self, _=None):
                return factor, only_here, list(state), table
        with Pool(2, prepare, (10,), options=OPTIONS) as pool:
            assert pool.map(scale, [1, 2, 3]) == list(pool.imap(lambda x: scale(x), [1, 2, 3])) == [10, 20, 30]
            assert pool.map(Model().look, [0]) == pool.map(Model.look, [Model()]) == [(10, 100, ['database'], [10])]
            assert pool.apply(Model).look.__globals__ is globals() and factor == 1
            factor, only_here = 2, 7
            assert pool.map(scale, [1, 2, 3], 1) == [2, 4, 6]
            assert pool.apply(Model().look) == (2, 7, ['database'], [10])
        ''').count('replaces the one that the initializer has set') == 2


def test_classes_and_cached_functions_keep_their_state_on_both_sides(run):
    assert run('''
        import dataclasses
        @dataclasses.dataclass
        class Result:
            x: int
        class Base:
            model, n_calls = None, 0
        class Model(Base):
            pass
        def prepare():
            Base.model = 'loaded'
        @functools.lru_cache(None)
        def load():
            return object()
        def use(model):
            Base.n_calls += 1
            assert load() is load() and model.model == instance.model == 'loaded'
            return Result(1), Model()
        instance = Model()
        with Pool(2, prepare, options=OPTIONS) as pool:
            for result, model in pool.map(use, [Model()] * 4, 1):
                assert dataclasses.asdict(result) == {'x': 1} and type(model) is Model
        assert Base.n_calls == 0 and Base.model is None
        ''') == ''


def test_a_change_in_place_arrives_although_a_call_has_changed_the_same_value(run):
    assert run('''
        import collections, weakref
        graph = collections.defaultdict(list, {n: [n + 1] for n in range(5000)})
        def neighbours(n):
            return graph[n]
        with start(max_workers=1) as executor:
            assert executor.submit(neighbours, -1).result() == []
            graph[7].append(99)
            assert executor.submit(neighbours, 7).result() == [8, 99]
            freed, graph = weakref.ref(graph := type('Graph', (dict,), {})({1: 2})), graph
            assert executor.submit(neighbours, 1).result() == 2
            del graph
            assert not freed()
        ''') == ''


def test_an_error_names_the_variable_that_cannot_be_pickled(run):
    run('''
        guard = threading.Lock()
        with start() as executor:
            try:
                executor.submit(lambda: guard.locked())
                sys.exit('no error')
            except TypeError as error:
                assert "the global variable 'guard'" in str(error)
        ''')


def test_each_call_gets_the_values_at_its_submission(run):
    assert run('''
        table = list(range(300_000))
        def look():
            return k, table[1234]
        def parent():
            before = look()
            assert current_executor().submit(look).result() == before
            return before, look()
        with start() as executor:
            futures = []
            for k in range(6):
                table[1234] = -k
                futures += executor.submit(look), executor.submit(parent)
            assert [future.result() for future in futures] == [x for k in range(6) for x in ((k, -k), ((k, -k),) * 2)]
        ''') == ''


def test_a_worker_keeps_what_its_calls_have_set_until_it_is_defined_again(run):
    assert run('''
        n, cache = 0, {}
        def count(seen=[]):
            global n
            n += 1
            cache[n] = seen.append(n)
            return n, len(cache), len(seen)
        with start('-j', '1', max_workers=1) as executor:
            found = [executor.submit(lambda: (os.getpid(), count())).result() for _ in range(4)]
            assert all(counts == ([pid for pid, _ in found[:at + 1]].count(pid),) * 3
                       for at, (pid, counts) in enumerate(found)), found
            cache = {}
            def count(seen=[]):
                return len(cache), len(seen)
            assert executor.submit(lambda: count()).result() == (0, 0)
        ''') == ''


def test_objects_that_are_identical_stay_so(run):
    assert run('''
        MISSING, parameters = object(), [0]
        model, optimizer = {'parameters': parameters}, [parameters]
        class Node:
            pass
        nodes = [Node(), Node()]
        def double(x):
            return 2 * x
        names = {double: 'double'}
        def check(function, given, default=MISSING):
            return k, names[function], given is default is MISSING, model['parameters'] is optimizer[0]
        with start() as executor:
            for k in range(3):
                model['step'] = k
                assert executor.submit(check, double, MISSING).result() == (k, 'double', True, True)
            assert list(executor.map(lambda node: nodes.index(node), nodes)) == [0, 1]
        ''') == ''


def test_a_closure_or_a_callable_object_is_copied_for_each_call(run):
    assert run('''
        def make():
            seen = []
            return lambda x: seen.append(x) or len(seen)
        class Counter:
            n = 0
            def __call__(self, _):
                self.n += 1
                return self.n
        with start() as executor:
            assert list(executor.map(make(), range(9))) == list(executor.map(Counter(), range(9))) == [1] * 9
        ''') == ''


@pytest.mark.parametrize('use', ['executor.map(look_up, R)', 'pool.imap(look_up, R)', 'pool.map(Model().look_up, R, 1)',
                                 'executor.map(functools.partial(apply, look_up), R)',
                                 'executor.map((lambda f: lambda x: f(x))(look_up), R)'])
def test_a_map_pickles_a_table_a_few_times(site, use):
    need('cloudpickle')
    site.write('tables.py', '''
        class Table(dict):
            n_dumps = n_loads = 0
            def __reduce_ex__(self, _):
                Table.n_dumps += 1
                return load, (dict(self),)
        def load(items):
            Table.n_loads += 1
            return Table(items)
        def apply(function, x):
            return function(x)
        ''')
    assert site.run(f'''
        from tables import Table, apply
        table, R = Table((i, str(i)) for i in range(20_000)), range(100)
        def look_up(key):
            return len(table[key]), Table.n_loads
        class Model:
            def look_up(self, key):
                return look_up(key)
        session = {{'import_main': False, 'inherit': False}}
        with start(**session) as executor, peerexecutor.Pool(options=OPTIONS, **session) as pool:
            lengths, n_loads = zip(*{use})
        assert sum(lengths) == 190 and max(n_loads) == 1 and Table.n_dumps <= 5, (max(n_loads), Table.n_dumps)
        ''') == ''


def test_subtasks_and_other_calls_get_the_definitions_that_a_worker_has_received(run):
    assert run('''
        import sqlite3
        unit = state = None
        def prepare():
            global unit, state
            unit, state = 3, sqlite3.connect(':memory:', check_same_thread=False)
        class Leaf:
            def weigh(self):
                return unit * offset * (state is not None)
        def total(depth):
            return sum(current_executor().map(total, [depth - 1] * 2)) if depth else Leaf().weigh()
        offset = 2
        with start(initializer=prepare) as executor:
            assert executor.submit(total, 4).result() == 16 * 6
            made = executor.submit(lambda: [Leaf(), bytes(2_000_000)])
            assert {executor.submit(lambda pair: pair[0].weigh(), made).result() for _ in range(4)} == {6}
        ''') == ''


@pytest.mark.parametrize('inherit', [None, False])
def test_a_lambda_shares_the_variables_of_the_script(site, inherit):
    need('cloudpickle')
    assert site.run(f'''
        factor, state, offset = 1, {{}}, 0
        def prepare():
            global factor
            factor = state['ready'] = 10
        if __name__ == '__main__':
            offset = 5
            with start(initializer=prepare, inherit={inherit}) as executor:
                assert list(executor.map(lambda x: factor * x + state['ready'] + offset, range(3))) == [15, 25, 35]
        ''') == ''


def test_a_lambda_leaves_the_objects_of_the_script_in_place(site):
    need('cloudpickle')
    site.write('library.py', 'settings = {"factor": 1}\ndef configure():\n    settings["factor"] = 10')
    assert site.run('''
        from library import configure, settings
        MISSING = object()
        def look(given=MISSING):
            configure()
            return settings['factor'], given is MISSING
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(lambda: (settings, MISSING) and look()).result() == (10, True)
        ''') == ''


def test_a_memoized_call_with_an_initializer_is_found_in_the_next_session(local):
    need('cloudpickle')
    text = '''
        factor, table = 1, [1, 2]
        def prepare():
            global factor
            factor = 10 * table[0]
        @peerexecutor.options(memoize=True)
        def scale(x):
            print('computing')
            return factor * x
        with start(initializer=prepare, import_main=False) as executor:
            assert executor.submit(scale, 2).result() == 20
        '''
    assert [local.run(text), local.run(text)] == ['computing\n', '']


def test_joblib_copies_the_variables_as_loky_does(local):
    need('joblib')
    local.run('''
        import joblib
        seen = []
        def count(x):
            return seen.append(x) or len(seen)
        with joblib.parallel_backend('peerexec', options=OPTIONS):
            assert joblib.Parallel(2, batch_size=1)(joblib.delayed(count)(x) for x in range(9)) == [1] * 9
        ''')


def test_a_memoized_call_depends_on_the_classes_in_its_input_whenever_that_has_finished(local):
    need('cloudpickle')
    local.run('''
        if __name__ == '__main__':
            class Point:
                def size(self):
                    return scale
            def make():
                while not os.path.exists('gate'):
                    time.sleep(0.01)
                return Point()
            @peerexecutor.options(memoize=True)
            def measure(point):
                print(point.size(), file=open('runs', 'a'), flush=True)
                return point.size()
            with start() as executor:
                for scale in 1, 2:
                    early = executor.submit(measure, made := executor.submit(make))
                    open('gate', 'w').close()
                    assert early.result() == made.result().size() == executor.submit(measure, made).result() == scale
                    os.remove('gate')
            assert lines('runs') == ['1', '2']
        ''')


def test_a_future_in_a_variable_brings_the_class_of_its_result(site):
    need('cloudpickle')
    site.run('''
        if __name__ == '__main__':
            class Point:
                x = 5
            with start(max_tasks_per_child=1) as executor:
                for waits in False, True:
                    made = executor.submit(lambda: time.sleep(0.2) or Point())
                    assert not waits or made.result().x == 5
                    assert executor.submit(lambda: made.x).result() == 5
        ''')
