"""A C++ exception crosses three hosts with its type and members, and repeats as little work as its type allows."""

import collections
import contextlib

import pytest

import harness

HOSTS = 4  # that the exception visits: three workers and the submitter
THROWER = 99
LEVELS = [[10 * level + i for i in range(4)] for level in range(3)]
STANDARD = ['logic_error', 'domain_error', 'invalid_argument', 'length_error', 'out_of_range', 'runtime_error',
            'range_error', 'overflow_error', 'underflow_error']
CAUGHT = {'domain_error': 'St12domain_error singular', 'own': 'own singular 7', 'sent': 'sent singular 7',
          'derived': 'derived singular 7 8', 'int': 'int 7'}


@pytest.fixture
def cluster(build, scratch):
    """Start the workers, and return the options with which a program uses only them."""
    environment = {**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(scratch / 'cache')}
    with contextlib.ExitStack() as stack:
        joins = []
        for i in range(HOSTS - 1):
            worker = harness.Peerd(build, scratch, f'worker{i}', '--cluster', 'none', '--no-speculation',
                                   *[word for address in joins for word in ('--join', address)], modules=(),
                                   env=environment)
            joins.append(stack.enter_context(worker).address)
        yield '--px-cluster', 'none', '--px-join', joins[0], '--px-want', HOSTS - 1, '--px-not-here'


@pytest.fixture
def run(build, scratch, cluster):
    """Return a function that returns what the program has caught, and how often each leaf was computed."""
    def run_program(kind, way):
        done = harness.run(build / 'tests/cluster/exceptions', *cluster, kind, way, cwd=scratch)
        assert done.returncode == 0 and not done.stderr, done
        return done.stdout.strip(), collections.Counter(map(int, (scratch / 'leaves').read_text().split()))

    return run_program


@pytest.fixture
def run_tree(build, scratch, cluster):
    """Return a function that checks the answer of a deep tree, and returns the processes that ran each leaf."""
    def run_program(*arguments):
        program, alone = build / 'tests/cluster/repeats', scratch / 'alone'
        alone.mkdir()
        serial = harness.run(program, '--px-cluster', 'none', '--px-slots', 1, *arguments, 'alone', cwd=alone)
        done = harness.run(program, *cluster, *arguments, cwd=scratch)
        assert serial.stdout and (done.returncode, done.stdout, done.stderr) == (0, serial.stdout, ''), done
        processes = collections.defaultdict(list)
        for leaf, process in map(str.split, (scratch / 'leaves').read_text().splitlines()):
            processes[int(leaf)].append(process)
        assert len({one[0] for one in processes.values()}) > 1, 'the tree has not spread'
        return [processes[leaf] for leaf in sorted(processes)]

    return run_program


def once(*levels):
    return {leaf: 1 for level in levels for leaf in LEVELS[level]}


@pytest.mark.parametrize('kind', STANDARD)
def test_a_standard_exception_repeats_nothing(run, kind):
    assert run(kind, 'spawn') == (f'St{len(kind)}{kind} singular', {**once(0, 1, 2), THROWER: 1})


@pytest.mark.parametrize('kind', ['domain_error', 'sent'])
@pytest.mark.parametrize('way', ['async', 'map', 'inner', 'moved'])
def test_an_exception_that_is_sent_by_value_repeats_nothing(run, kind, way):
    assert run(kind, way) == (CAUGHT[kind], {**once(0, 1, 2), THROWER: 1})


@pytest.mark.parametrize('kind, way', [*[('own', way) for way in ('spawn', 'async', 'table', 'mutable', 'captured')],
                                       ('derived', 'spawn'), ('int', 'spawn')])
def test_another_type_repeats_only_the_call_that_threw(run, kind, way):
    assert run(kind, way) == (CAUGHT[kind], {**once(0, 1, 2), THROWER: HOSTS})


def test_a_loop_repeats_only_the_call_that_threw(run):
    """Another worker may get either item of a loop, so the chain may have fewer hosts."""
    caught, counts = run('own', 'map')
    assert counts.pop(THROWER) <= HOSTS and (caught, counts) == (CAUGHT['own'], once(0, 1, 2))


@pytest.mark.parametrize('way', ['inner', 'moved', 'pointer', 'constant', 'large'])
def test_without_an_intact_subtask_the_enclosing_call_is_repeated(run, way):
    caught, counts = run('own', way)
    assert caught == CAUGHT['own']
    assert once(0, 1).items() <= counts.items()
    assert all(counts[leaf] <= HOSTS for leaf in LEVELS[2])


@pytest.mark.parametrize('way', ['annotate', 'again'])
def test_the_changes_of_a_handler_arrive(run, way):
    caught, counts = run('own', way)
    assert caught == 'own singular 7 1' and once(0).items() <= counts.items()


@pytest.mark.parametrize('way', ['annotate', 'again'])
def test_the_changes_of_a_handler_are_sent_by_value(run, way):
    assert run('sent', way) == ('sent singular 7 1', {**once(0, 1, 2), THROWER: 1})


def test_a_text_over_the_limit_arrives_whole(run):
    assert run('long', 'spawn') == ('St13runtime_error ' + 'x' * 98304, {**once(0, 1, 2), THROWER: HOSTS})


def test_a_system_error_must_recur_on_the_submitter(run):
    """The submitter repeats the call that threw, which succeeds there, and then its own call."""
    caught, counts = run('host', 'spawn')
    assert caught == 'value 7' and counts[THROWER] > HOSTS


@pytest.mark.parametrize('shape, handler, way', [
    *[(shape, 'rethrow', 'spawn') for shape in ('comb', 'list', 'balanced')],
    *[('comb', handler, 'spawn') for handler in ('catch', 'flip', 'swallow')],
    *[('comb', 'swallow', way) for way in ('async', 'for_each', 'memoized')]])
def test_handlers_at_every_level_repeat_a_leaf_at_most_three_times(run_tree, shape, handler, way):
    """The leaf that throws may also be repeated alone."""
    *others, thrower = run_tree(shape, handler, way)
    assert max(map(len, others)) <= 4 and len(thrower) <= 4 + HOSTS


@pytest.mark.parametrize('shape', ['comb', 'list', 'balanced'])
def test_without_handlers_a_process_repeats_the_call_that_threw_only_once(run_tree, shape):
    *others, thrower = run_tree(shape, 'none', 'spawn')
    assert max(map(len, others)) == 1 and len(set(thrower[1:])) == len(thrower[1:])
