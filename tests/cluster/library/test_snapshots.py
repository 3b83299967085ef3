"""Snapshot loops give the answer of plain loops: on a peerd where they can, and else locally with one warning."""

import re

import pytest

from harness import ENVIRONMENT, run, workers

ITEMS = 40
VARIABLES = {**ENVIRONMENT, 'API_TOKEN': '4711'}
REMOTE = ['objects', 'allocations', 'rows', 'containers', 'scratch', 'text', 'nested', 'modes', 'reductions', 'steps',
          'declared', 'held_secret', 'unread_secret', 'pointers']
STOPS = {
    'counter': r"item \d+ changes the variable 'hits', in the loop's body at snapshots\+0x",
    'local': "changes a local variable of the loop's caller",
    'undeclared': "changes the heap memory of the variable 'extra'.*a row needs PX_WRITES_ROWS",
    'neighbour': r"changes the output of item \d+ in the heap memory of the variable 'values'.*correct the row",
    'push': 'frees memory',
    'random_numbers': 'calls rand, which changes .*libc',
    'file': "uses the file 'factor.txt'",
    'log_file': "uses the file '.*/items.log'",
    'shared': 'uses shared memory',
    'excluded': 'uses excluded memory',
    'secret': 'reads the environment variable API_TOKEN',
    'thread': 'calls std::thread::.*, which makes a system call',
    'pointer': 'returns a pointer to memory that it has allocated',
    'frees': 'frees memory',
    'exits': 'item 7 calls exit, in ',
    'crash': "item 7 crashes with SIGSEGV at address 0x0, in read_through at .*, called by the loop's body"}


@pytest.fixture
def case(build, scratch):
    """Run a case on one local slot, and check its answer. Return its warnings, and its number of remote items."""
    def check(name, *options):
        program = build / 'tests/cluster/snapshots'
        serial = run(program, name, 'serial', '--px-cluster', 'none', '--px-slots', 1, cwd=scratch, env=VARIABLES)
        done = run(program, name, '--px-slots', 1, *options, cwd=scratch, env=VARIABLES)
        assert (done.stdout, done.returncode, serial.returncode) == (serial.stdout, 0, 0), done.stderr
        n_remote = int(re.search(r'^remote (\d+)$', done.stderr, re.M)[1])
        return [line for line in done.stderr.splitlines() if 'the loop' in line], n_remote
    return check


@pytest.fixture
def elsewhere(build, scratch):
    with workers(build, scratch, [None]) as (worker,):
        yield '--px-join', worker.address, '--px-not-here'


@pytest.mark.parametrize('name', REMOTE)
def test_a_pure_loop_runs_on_a_peerd(case, elsewhere, name):
    assert case(name, *elsewhere) == ([], ITEMS)


@pytest.mark.parametrize('name', STOPS)
def test_an_impure_loop_continues_locally_with_one_warning(case, elsewhere, name):
    warnings, _ = case(name, *elsewhere)
    assert len(warnings) == 1 and re.search(STOPS[name], warnings[0]), warnings


def test_a_lazy_static_costs_only_a_second_snapshot(case, elsewhere):
    warnings, n_remote = case('lazy', *elsewhere)
    assert not warnings and 0 < n_remote < ITEMS


def test_the_exception_of_the_lowest_item_wins(case, elsewhere):
    assert case('exception', *elsewhere)[0] == []


def test_one_slot_prints_in_order_up_to_an_exception(case, elsewhere):
    assert case('text_and_exception', *elsewhere)[0] == []


@pytest.mark.parametrize('name', [name for name in REMOTE if name != 'text'] + ['lazy', 'exception'])
def test_threads_give_the_same_answer(case, name):
    assert case(name, '--px-cluster', 'none', '--px-slots', 3) == ([], 0)


def test_a_local_copy_of_the_program_is_a_worker(case):
    assert case('steps', '--px-local', 1, '--px-not-here') == ([], ITEMS)


def test_the_option_keeps_memory_on_this_host(case, elsewhere):
    assert case('objects', *elsewhere, '--px-no-snapshot') == ([], 0)


@pytest.mark.parametrize('name, code, verdict', [('slow', 0, 'ready for a cluster'), ('slow_counter', 6, "'hits'")])
def test_px_try_reports_a_loop_that_stops(build, scratch, name, code, verdict):
    done = run(build / 'tests/cluster/snapshots', name, '--px-try', cwd=scratch, timeout_s=200)
    assert done.returncode == code and verdict in done.stdout, done.stdout + done.stderr
