"""Where nested loops, the loops of several threads, and loops within tasks run, with px_nest_loops () and without.

nested.c checks the results of its loops itself, and aborts if one is wrong."""

import collections
import os
import re
import shutil
import signal

import pytest

from harness import read_each, run, wait_for
from loop_hosts import (MOVED, Cluster, finish, loop_processes, output_until_it_waits, received_bytes, rename_host,
                        tag_of)
from test_snapshot_hosts import MIB, ROOT

NEST, NOT_HERE, WANT = '--px-nest-loops', '--px-not-here', '--px-want 1'
TAG_OUTER, TAGS_OF_THREADS = 2, (10, 11, 12)
HINT = 'px_nest_loops ()'
# Numbers of items that ran in another process than their loop's caller, or in another thread of the same process.
Places = collections.namedtuple('Places', 'outer_moved inner_moved inner_shared')


@pytest.fixture
def cluster(build, scratch, lan):
    with Cluster(build, scratch, lan) as made:
        yield made


@pytest.fixture
def placed(fix):
    """Every loop leaves its caller if it can, and remote items are not repeated."""
    fix('placement', 'speculation', 'detection')


def start(cluster, *words, **more):
    """An option and its value are one word."""
    return cluster.start(program='nested', options=[part for word in words for part in word.split(' ', 1)], **more)


def calls_and_warnings(program):
    output, warnings, code = finish(program)
    assert code == 0, warnings
    return [Places(*map(int, line.split())) for line in output.splitlines()], warnings


def places_of(program):
    (places,), warnings = calls_and_warnings(program)
    assert not any(words in warnings for words in ('continues', 'ignored', HINT)), warnings
    return places


def run_case(cluster, *words):
    """Return the number that nest_cases.c prints, and its warnings."""
    output, warnings, code = cluster.run(program='nest_cases', options=words)
    assert code == 0, warnings
    return int(output), warnings


def profile_with(cluster, point, slots=1):
    """Return an option that gives a point the branch number 0, on workers with four slots each."""
    path = cluster.scratch / 'profile.zpl'
    text = (ROOT / 'tests/compat/stored/self-tuning-1/scan-834a06fb.zpl').read_text().replace('scan', 'nested-loops')
    entries = {'slots-here': slots, 'peers': len(cluster.workers), 'link': 'lan', 'name': f'"{point}"', 'number': 0}
    for key, value in entries.items():
        text = re.sub(f' {key} = .*', f' {key} = {value}', text)
    path.write_text(text)
    return f'--px-profile {path}'


def wait_for_master(cluster, program):
    """Return the worker and the sandbox of the only outer item, and the other worker once it holds an inner item."""
    master = cluster.wait_for_held(program, TAG_OUTER)
    sandbox = wait_for(lambda: master.held(TAG_OUTER))[0]
    rename_host(master.process, 'inner')
    return master, sandbox, cluster.wait_for_held(program, MOVED, set(cluster.workers) - {master})


# ---- the tree ---------------------------------------------------------------------------------------------

def test_the_results_of_a_workers_inner_loop_do_not_pass_the_submitter(cluster):
    """The master times one item before it copies this much memory."""
    for _ in range(2):
        cluster.add('outer-inner', slots=2)
    program = start(cluster, 'nest', 'inner=32', f'words={2 * MIB // 8}', 'ms=100', 'timed=1', NEST, NOT_HERE,
                    '--px-want 2')
    master, _, helper = wait_for_master(cluster, program)
    before = master.received_bytes()
    rename_host(helper.process, 'outer')
    wait_for(lambda: master.received_bytes() > before + 32 * MIB)
    master.open()
    places = places_of(program)
    assert places.outer_moved == 1 and places.inner_moved >= 8
    assert received_bytes(cluster.home) < 2 * MIB


def test_the_submitter_is_the_master_of_an_inner_loop(cluster):
    cluster.add('inner', slots=4)
    program = start(cluster, 'nest', NEST, WANT, profile_with(cluster, 'outer'), host_name='inner')
    cluster.wait_for_held(program, MOVED)
    cluster.open(program)
    assert places_of(program).outer_moved == 0


@pytest.mark.parametrize('one_name, point', [(0, 'outer'), (0, 'inner'), (1, 'outer'), (1, 'outer/2')])
def test_each_level_has_its_own_branch_number(cluster, placed, one_name, point):
    """A worker runs its own share of an inner loop in other processes too, so only hosts tell."""
    held, tag = ('inner', MOVED) if point == 'outer' else ('outer', TAG_OUTER)
    for _ in range(2):
        cluster.add(held, slots=4)
    words = 'nest', 'outer=3', 'ms=40', f'one_name={one_name}', NEST, '--px-want 2', profile_with(cluster, point)
    limited, free = (0, 1) if point == 'outer' else (1, 0)
    program = start(cluster, *words, 'by_host=1', host_name=held)
    cluster.wait_for_held(program, tag)
    cluster.open(program)
    places = places_of(program)
    assert not places[limited] and places[free], places


def test_inner_loops_stay_plain_while_the_outer_one_fills_the_cluster(cluster):
    """Only the last outer items find idle slots."""
    cluster.add(slots=2)
    places = places_of(start(cluster, 'nest', 'outer=64', 'inner=4', 'ms=15', NEST, NOT_HERE))
    assert places.outer_moved == 64 and places.inner_moved <= 64 * 4 // 8


def test_a_hidden_write_keeps_an_inner_loop_with_its_outer_item(cluster, placed):
    cluster.add(slots=6)
    words = 'nest', 'outer=2', 'calls=2', 'ms=40', 'hidden_write=1', NEST, NOT_HERE
    calls, warnings = calls_and_warnings(start(cluster, *words))
    assert calls == [(2, 0, 0)] * 2 and re.findall("the loop '(.*?)' continues", warnings) == ['inner'], warnings


def test_a_submitter_that_ran_a_workers_inner_items_can_wait_for_its_children(cluster):
    def held_at_home():
        home = os.stat(f'/proc/{program.pid}/ns/uts').st_ino
        held = [f'/proc/{pid}/ns/uts' for pid in loop_processes() if tag_of(pid) == MOVED]
        return any(found.st_ino == home for found in read_each(held, os.stat).values())

    cluster.add('outer-inner', slots=2)
    program = start(cluster, 'piped', 'outer=2', 'plain=1', NEST, WANT, host_name='outer-inner')
    worker = cluster.wait_for_held(program, TAG_OUTER)
    rename_host(worker.process, 'inner')
    cluster.wait_for_held(program, MOVED)
    rename_host(program, 'inner')
    wait_for(held_at_home)
    cluster.open(program)
    places_of(program)


def test_an_inner_loop_in_a_coroutine_gives_the_serial_answer(cluster, placed):
    cluster.add(slots=4)
    (places,), warnings = calls_and_warnings(start(cluster, 'coroutine', NEST, NOT_HERE))
    assert places.inner_moved or "'copy_word' continues" in warnings, warnings
    assert "'outer' continues" not in warnings, warnings


def test_a_busy_outer_item_is_not_reported_as_a_conflict(cluster, placed):
    cluster.add('inner', slots=4)
    words = 'busy', NEST, WANT, '--px-slots 2', profile_with(cluster, 'outer', slots=2)
    program = start(cluster, *words, host_name='inner')
    cluster.wait_for_held(program, MOVED)
    cluster.open(program)
    _, warnings = calls_and_warnings(program)
    assert 'cannot be stored' in warnings and 'use the same element' not in warnings, warnings


@pytest.mark.parametrize('case, options', [('freed', [NOT_HERE]), ('chain', WANT.split())])
def test_a_worker_shares_an_inner_loop_after_a_freed_block_or_a_lopsided_recursion(cluster, fix, case, options):
    fix('speculation', 'detection')
    cluster.add(slots=6)
    assert run_case(cluster, case, *options)[0]


def test_a_remote_item_may_call_qsort_first(cluster):
    cluster.add(slots=2)
    moved, warnings = run_case(cluster, 'sorted', NOT_HERE)
    assert moved == 2 and 'continues' not in warnings, warnings


def test_inner_loops_that_are_too_small_for_other_hosts_are_explained(cluster):
    cluster.add(slots=2)
    warnings = run_case(cluster, 'small_steps', '--px-slots', 2)[1]
    assert warnings.count('its inner loops are too small') == 1, warnings


@pytest.mark.parametrize('slots, mbits', [(1, 20), (2, 40)])
def test_the_only_call_of_a_recursion_in_place_leaves_a_slow_worker_and_says_so(cluster, slots, mbits):
    """The worker has a slot for every level. The first chunk alone has 19 MiB, so it must never get all of them.
    The link is too slow to send them while the local slots have other work, but starts a sandbox quickly. On a slower
    one, local slots take the chunks back before the worker costs anything, and no warning is due."""
    expected, warnings = run_case(cluster, 'in_place', '--px-slots', 8)
    assert not warnings
    worker = cluster.add(slots=16)
    run('tc', 'qdisc', 'add', 'dev', worker.interface.port,
        *f'root tbf rate {mbits}mbit burst 64kb latency 50ms'.split(), check=True)
    found, warnings = run_case(cluster, 'in_place', 'waits', '--px-slots', slots)
    assert found == expected
    assert re.findall("the loop '(.*?)' and its inner loops stay on this host", warnings) == ['rewrite'], warnings
    assert 0 < worker.received_bytes() < 16 * MIB


def test_a_fortran_nest_is_a_tree(cluster, placed, build, scratch):
    def count_moved(option):
        output, warnings, code = cluster.run(program=scratch / 'nested', options=option.split())
        assert code == 0 and 'continues' not in warnings, warnings
        return int(output)

    if not shutil.which('gfortran'):
        pytest.skip('gfortran is not installed')
    run('gfortran', '-O1', '-frecursive', '-Wl,-z,execstack', ROOT / 'include/peerexec/peerexec.f90',
        ROOT / 'tests/cluster/programs/nested.f90', '-o', 'nested', f'-L{build}/src', f'-Wl,-rpath,{build}/src',
        '-lpeerexec', cwd=scratch, timeout_s=240, check=True)
    assert count_moved('--px-slots 4') == 0
    cluster.add(slots=6)
    for option in NOT_HERE, WANT:
        assert count_moved(option)


# ---- without px_nest_loops () -----------------------------------------------------------------------------

@pytest.mark.parametrize('idle', ['threads', 'hosts'])
def test_long_inner_loops_are_serial_and_cause_one_hint(cluster, idle):
    if idle == 'hosts':
        cluster.add(slots=4)
    option = '--px-slots 4' if idle == 'threads' else WANT
    calls, warnings = calls_and_warnings(start(cluster, 'nest', 'outer=2', 'calls=2', 'ms=80', option))
    assert [places[1:] for places in calls] == [(0, 0)] * 2 and warnings.count(HINT) == 1, warnings


def test_there_is_no_hint_if_the_outer_loop_fills_all_slots(cluster):
    assert places_of(start(cluster, 'nest', 'outer=2', 'ms=80', '--px-slots 2')) == (0, 0, 0)


def test_a_job_does_not_inherit_the_choice_of_an_earlier_one(cluster):
    cluster.add(slots=3)
    places_of(start(cluster, 'task', 'ms=10', NEST, NOT_HERE))
    assert places_of(start(cluster, 'task', 'ms=10', NOT_HERE)) == (0, 0, 0)


# ---- threads and tasks ------------------------------------------------------------------------------------

@pytest.mark.parametrize('choice', [NEST, 'before_start=1', 'after_start=1'])
def test_local_threads_share_an_inner_loop(cluster, choice):
    assert places_of(start(cluster, 'nest', 'meeting=3', '--px-slots 3', choice)).inner_shared >= 2


def test_threads_do_not_share_a_loop_whose_caller_has_thread_local_pointers(cluster):
    program = start(cluster, 'nest', 'outer=2', 'calls=2', 'ms=20', 'pointer=1', '--px-slots 4', NEST)
    calls, warnings = calls_and_warnings(program)
    assert calls == [(0, 0, 0)] * 2 and len(re.findall('thread-local.*', warnings)) == 1, warnings


def test_threads_share_a_loop_whose_caller_points_to_a_literal(cluster):
    assert places_of(start(cluster, 'nest', 'literal=1', 'meeting=3', '--px-slots 3', NEST)).inner_shared >= 2


def test_inner_items_inherit_the_variables_of_a_library_that_has_replaced_another(cluster, build):
    plugins = [build / f'tests/cluster/libnest_plugin_{n}.so' for n in (2, 8)]
    assert run_case(cluster, 'plugins', *plugins, '--px-slots', 2)[0] == 4


def test_only_one_call_loses_what_its_items_store_in_copied_variables(cluster):
    assert run_case(cluster, 'lost_buffers', '--px-slots', 3)[0] <= 2


def test_a_thread_local_output_gets_the_serial_answer(cluster):
    calls_and_warnings(start(cluster, 'local_output', '--px-slots 4', NEST))


def test_the_loops_of_several_threads_are_on_the_cluster_at_once(cluster):
    cluster.add('outer', slots=8)
    program = start(cluster, 'threads', 'outer=2', NEST, NOT_HERE)
    for tag in TAGS_OF_THREADS:
        cluster.wait_for_held(program, tag)
    cluster.open(program)
    calls, warnings = calls_and_warnings(program)
    assert [places.outer_moved for places in calls] == [2] * 3 and 'continues' not in warnings, warnings


def test_a_loop_in_a_local_task_uses_threads(cluster):
    assert places_of(start(cluster, 'task', 'meeting=2', '--px-slots 3', NEST)).inner_shared


def test_the_threads_of_a_tasks_loop_have_the_stack_size_of_tasks(cluster):
    program = start(cluster, 'task', 'meeting=2', 'large_frame=1', '--px-stack-kib 32768', '--px-slots 2', NEST)
    assert places_of(program).inner_shared


def test_the_loops_of_tasks_use_all_cpus_that_each_requires(cluster):
    calls_and_warnings(start(cluster, 'wide_tasks', '--px-slots 6', NEST))


def test_a_loop_in_a_task_uses_slots_that_become_idle(cluster):
    calls_and_warnings(start(cluster, 'tail', '--px-slots 3', NEST))


@pytest.mark.parametrize('option', [NOT_HERE, WANT])
def test_a_loop_in_a_task_uses_threads_and_sends_no_memory(cluster, option):
    workers = [cluster.add(slots=3) for _ in range(2)]
    program = start(cluster, 'task', 'meeting=2', 'ms=50', 'waits=1', 'after_start=1', '--px-slots 3', option)
    places = Places(*map(int, output_until_it_waits(program).split()))
    assert places.inner_shared and not places.inner_moved
    assert not loop_processes() and not any(worker.copies() for worker in workers)
    assert finish(program) == ('', '', 0)


# ---- cancellation -----------------------------------------------------------------------------------------

@pytest.mark.parametrize('number', [signal.SIGINT, signal.SIGKILL], ids=['interrupted', 'killed'])
def test_all_levels_end_with_the_program(cluster, number):
    workers = [cluster.add('outer-inner', slots=2) for _ in range(2)]
    program = start(cluster, 'nest', NEST, NOT_HERE, '--px-want 2')
    wait_for_master(cluster, program)
    program.send_signal(number)
    assert finish(program)[2] != 0
    wait_for(lambda: not loop_processes() and not any(worker.copies() for worker in workers))


def test_inner_items_end_with_the_sandbox_of_their_outer_item(cluster):
    """The master finds the sandbox dead when it has the next result for it. The helper's items stay held."""
    for _ in range(2):
        cluster.add('outer-inner', slots=2)
    program = start(cluster, 'nest', NEST, NOT_HERE, '--px-want 2')
    master, sandbox, helper = wait_for_master(cluster, program)
    orphans = set(wait_for(lambda: helper.held(MOVED)))
    rename_host(master.process, 'outer-inner')
    os.kill(sandbox, signal.SIGKILL)
    rename_host(master.process, 'outer')
    wait_for(lambda: not orphans.intersection(helper.sandboxes()))
    cluster.open(program)
    assert places_of(program).outer_moved == 1


def test_a_failed_outer_item_cancels_the_inner_loop_of_a_later_one(cluster):
    worker = cluster.add('outer-inner', slots=6)
    program = start(cluster, 'failure', 'inner=3', 'waits=1', NEST, NOT_HERE)
    for tag in TAG_OUTER, MOVED:
        cluster.wait_for_held(program, tag)
    cancelled = set(wait_for(lambda: worker.held(MOVED)))
    rename_host(worker.process, 'inner')
    wait_for(lambda: not cancelled.intersection(worker.sandboxes()))
    assert finish(program)[::2] == ('waiting\n', 0)
