"""Outputs of snapshot loops that overlap or own memory give the serial answer, remotely or after a warning."""

import re

import pytest

from harness import run, workers

ITEMS = 40
CONFLICT = "and another item use the same element or row of the variable '%s'"
REMOTE = ['symmetric', 'scattered', 'also_scratch', 'swapped_pointers', 'pointer_table', 'iterators',
          'omitted_and_unchanged', 'omitted_in_place', 'kept_nodes', 'moved_rows', 'arena', 'total_with_nodes',
          'short_last_row', 'moved_members', 'swapped_members', 'rotated_buffers', 'moved_between_outputs',
          'sorted_structs', 'swapped_strings', 'swapped_nodes', 'spliced_nodes', 'swapped_queues', 'swapped_bits',
          'swapped_classes', 'swapped_behind_pointer', 'swapped_in_inner_loop', 'swapped_levels', 'inserted_nodes',
          'swapped_and_checked', 'unique_pointers', 'linked_nodes', 'immovable_objects', 'pointer_with_serializer',
          'unserializable_members', 'opaque_objects']
STOPS = {
    'same_value': CONFLICT % 'counters',
    'other_bytes': CONFLICT % '.*sum',
    'shared_rows': CONFLICT % 'counters',
    'read_rows': CONFLICT % '.*marks',
    'iterators_into_new_memory': 'returns a pointer to memory that it has allocated',
    'integer_pointers': 'returns a pointer to memory that it has allocated',
    'omitted_number': r'changes a member that serialize \(\) omits',
    'omitted_buffer': r'changes a member that serialize \(\) omits',
    'omitted_in_total': r'changes a member that serialize \(\) omits',
    'omitted_in_old_pointee': r'changes a member that serialize \(\) omits',
    'omitted_in_new_pointee': r'changes a member that serialize \(\) omits',
    'escaped_buffer': 'moves memory of an output',
    'derived_object': 'no derived class',
    'new_opaque_objects': 'needs a serializable type',
    'long_chain': 'a chain below 1000',
    'shared_pointers': 'not to std::shared_ptr',
    'other_row': 'changes memory at',
    'stored_objects': 'its outputs are PX_MEMORY_OBJECTS',
    'declared_twice': 'two of its outputs contain the same objects'}


@pytest.fixture
def case(build, scratch):
    """Run a case with a worker, and check its answer. Return its warnings, and its number of remote items."""
    with workers(build, scratch, [None]) as (worker,):
        def check(name, *options):
            program = build / 'tests/cluster/outputs'
            serial = run(program, name, 'serial', '--px-cluster', 'none', '--px-slots', 1)
            done = run(program, name, '--px-join', worker.address, *options)
            assert (done.stdout, done.returncode, serial.returncode) == (serial.stdout, 0, 0), done.stderr
            n_remote = int(re.search(r'^remote (\d+)$', done.stderr, re.M)[1])
            return [line for line in done.stderr.splitlines() if 'the loop' in line], n_remote
        yield check


@pytest.mark.parametrize('name', REMOTE)
def test_the_loop_runs_remotely(case, name):
    assert case(name, '--px-slots', 1, '--px-not-here') == ([], ITEMS)


@pytest.mark.parametrize('name', STOPS)
def test_the_loop_continues_locally_with_one_warning(case, name):
    warnings, _ = case(name, '--px-slots', 1, '--px-not-here')
    assert len(warnings) == 1 and re.search(STOPS[name], warnings[0]), warnings


@pytest.mark.parametrize('name', ['during_local_item', 'during_other_loop'])
def test_a_result_is_not_applied_while_a_local_item_may_use_its_elements(case, name):
    warnings, _ = case(name, '--px-slots', 2, '--px-want', 1)
    assert len(warnings) == 1 and re.search(CONFLICT % '.*(counters|numbers)', warnings[0]), warnings
