"""A worker fetches the pages that its items touch, and never gets shared memory or secrets.

touches.c checks the results of its loops itself, and aborts if one is wrong."""

import os
import pathlib
import random
import re
import signal
import tempfile
import time

import pytest

from harness import read_each, run, wait_for
from loop_hosts import MOVED, Cluster, finish, output_until_it_waits, rename_host, resume
from test_snapshot_hosts import ALL_REMOTE, MIB, NONE_REMOTE, PAGE, data_of, decode_z85, has_part, heap_of

TABLE_PAGES, AREA_PAGES, FILE_PAGES, ITEMS = 16384, 8192, 1024, 64
TABLE, TABLE_BYTES = f'table={TABLE_PAGES}', TABLE_PAGES * PAGE
WAIT = 'wait_for_line'
SECRET, CANARY = (random.Random(seed).randbytes(16).hex() for seed in (1, 2))
# At least one of the plain variables shares its page with the secret.
VARIABLES = {'BEFORE': 'plain text', 'API_TOKEN': SECRET, 'AFTER': 'more plain text'}


@pytest.fixture
def cluster(build, scratch, lan):
    with Cluster(build, scratch, lan) as made:
        yield made


@pytest.fixture
def file(build):
    """A regular file with labelled pages. The directory for temporary files may be shared memory."""
    if run('stat', '-f', '-c', '%T', build).stdout == 'tmpfs\n':
        pytest.skip('the build directory is in shared memory')
    with tempfile.NamedTemporaryFile(dir=build) as made:
        yield fill(made.name)


def fill(path, version=1, first=0):
    with open(path, 'r+b') as opened:
        for number in range(first, first + FILE_PAGES):
            opened.write((b'<page %d>' % number).ljust(PAGE - 8) + b'%4d%4d' % (number, version))
    return path


def start(cluster, *steps, **more):
    return cluster.start(*steps, program='touches', **more)


def start_with_variables(cluster, *steps):
    """A shell would change the order of the variables."""
    return cluster.start(*(f'{name}={value}' for name, value in VARIABLES.items()),
                         cluster.build / 'tests/cluster/touches', *steps, program='/usr/bin/env')


def copy_at(worker):
    """Sandboxes have descriptors of the same files as their executor, and may exit at any time."""
    opened = read_each(worker.copies(), lambda path: os.open(path, os.O_PATH)).values()
    try:
        return b''.join(data_of(f'/proc/self/fd/{fd}') for fd in {os.fstat(fd).st_ino: fd for fd in opened}.values())
    finally:
        for fd in opened:
            os.close(fd)


def pages_at(worker):
    return set(map(int, re.findall(rb'<page (\d+)>', copy_at(worker))))


# ---- private memory ---------------------------------------------------------------------------------------

def test_only_touched_memory_is_sent(cluster):
    worker = cluster.add(slots=2)
    program = start(cluster, f'table={2 * TABLE_PAGES}', 'read_from=1000', 'read_from=1000', 'read_from=20000', WAIT)
    assert output_until_it_waits(program) == ALL_REMOTE * 3
    pages = pages_at(worker)
    assert pages >= set(range(20000, 20000 + ITEMS)) and len(pages) < TABLE_PAGES // 8
    assert worker.received_bytes() < TABLE_BYTES // 2


def test_a_page_that_changed_while_no_loop_read_it_is_fetched_again(cluster):
    cluster.add(slots=2)
    program = start(cluster, TABLE, 'read_from=0', 'change=5', 'change=9000', 'read_from=5000', 'read_from=5000',
                    'read_from=0', 'read_from=9000')
    assert finish(program) == (ALL_REMOTE * 5, '', 0)


def test_random_reads_fetch_the_table_once_for_all_slots_and_loops(cluster):
    worker = cluster.add(slots=3)
    assert finish(start(cluster, TABLE, *['read_randomly=2000'] * 3)) == (ALL_REMOTE * 3, '', 0)
    assert TABLE_BYTES * 0.9 < worker.received_bytes() < TABLE_BYTES * 1.5


def start_held_loop(cluster, *steps):
    """The option forces a snapshot. So would --px-want, but that fails the job if its only worker is long silent."""
    return start(cluster, TABLE, *steps, WAIT, options=('--px-need', 'memory>=1M'), host_name='closed')


def test_reading_ahead_continues_between_loops(cluster):
    """The link's token bucket holds half of the area, and refills in half an hour. So the worker cannot get all pages
    during the loop, however late the test ends that loop. A link that is full of pages also delays heartbeats."""
    def limit(verb, *bucket):
        run('tc', 'qdisc', verb, 'dev', worker.interface.port, 'root', 'tbf', *bucket, 'limit', '16mb', check=True)

    worker = cluster.add('open', '--detect-ms', 60000)
    # `mtu` splits large packets, which would each wait for seconds, even after the limit is lifted.
    limit('add', 'burst', AREA_PAGES // 2 * PAGE, 'rate', '72kbit', 'peakrate', '100mbit', 'mtu', '4kb')
    program = start_held_loop(cluster, 'one_area', 'read_randomly=20000')
    wait_for(lambda: len(pages_at(worker)) > AREA_PAGES // 4)
    rename_host(program, 'open')
    assert output_until_it_waits(program) == NONE_REMOTE and len(pages_at(worker)) < AREA_PAGES
    limit('change', 'burst', '256kb', 'rate', '1gbit')
    wait_for(lambda: len(pages_at(worker)) >= AREA_PAGES)
    assert finish(program)[2] == 0


def test_reading_ahead_continues_between_loops_after_a_freeze(cluster):
    """During a loop, a worker reads ahead of sequential accesses by about half of their length. Only after the loop
    does it read a whole area."""
    worker, area = cluster.add('closed'), set(range(AREA_PAGES))
    program = start_held_loop(cluster, f'read_first={AREA_PAGES // 2}')
    cluster.wait_for_held(program, MOVED)
    worker.process.send_signal(signal.SIGSTOP)
    rename_host(program, 'open')
    output = output_until_it_waits(program)
    time.sleep(4)  # the length of the freeze, which exceeds the detection time
    missing = area - pages_at(worker)
    worker.process.send_signal(signal.SIGCONT)
    assert output == NONE_REMOTE and missing
    wait_for(lambda: pages_at(worker) >= area)
    assert finish(program)[2] == 0


@pytest.mark.parametrize('memory', ['private', 'file'])
def test_items_touch_more_separate_pages_than_a_process_can_have_mappings(cluster, request, memory):
    n_pages = 2 * (int(pathlib.Path('/proc/sys/vm/max_map_count').read_text()) + 1000)
    if n_pages * PAGE > 1024 * MIB:
        pytest.skip('vm.max_map_count is too large to exceed')
    step = f'blank_table={n_pages}'
    if memory == 'file':
        os.truncate(path := request.getfixturevalue('file'), n_pages * PAGE)
        step = f'read_only_file={path}'
    cluster.add()
    # Each page of a file takes a round trip.
    output, warnings, code = finish(start(cluster, step, 'read_twice_every=2'), timeout_s=300)
    # The gaps in a file are never fetched, so the loop may have to stop.
    assert code == 0 and (output == ALL_REMOTE or memory == 'file' and 'continues' in warnings), warnings


# ---- shared mappings --------------------------------------------------------------------------------------

def test_only_the_touched_pages_of_a_shared_file_are_sent(cluster, file):
    worker = cluster.add('closed')
    program = start(cluster, f'read_only_file={file}', 'read_every=3', WAIT)
    cluster.wait_for_held(program, MOVED)
    assert pages_at(worker) == set(range(0, FILE_PAGES, 3))
    worker.open()
    assert output_until_it_waits(program) == ALL_REMOTE
    assert pages_at(worker) <= set(range(0, FILE_PAGES, 3))


def test_untouched_pages_of_another_file_at_the_same_address_are_not_sent(cluster, build, file):
    other = fill(cluster.enter_context(tempfile.NamedTemporaryFile(dir=build)).name, first=FILE_PAGES)
    worker = cluster.add()
    program = start(cluster, f'read_only_file={file}', *['read_every=1'] * 2, f'other_file={other}', 'read_from=0',
                    WAIT)
    assert output_until_it_waits(program) == ALL_REMOTE * 3
    assert pages_at(worker) - set(range(FILE_PAGES)) == set(range(FILE_PAGES, FILE_PAGES + ITEMS))


def test_a_change_of_a_shared_file_between_loops_is_seen(cluster, file):
    cluster.add(slots=2)
    program = start(cluster, f'read_only_file={file}', 'read_from=100', WAIT, 'read_from=100')
    assert output_until_it_waits(program) == ALL_REMOTE
    before = os.stat(file)
    os.utime(fill(file, 2), ns=(before.st_atime_ns, before.st_mtime_ns))  # as writes through a mapping may leave it
    resume(program)
    assert finish(program) == (ALL_REMOTE, '', 0)


def test_a_change_of_a_shared_file_during_a_loop_discards_the_remote_result(cluster, file):
    worker = cluster.add('closed')
    program = start(cluster, f'read_only_file={file}', 'read_every=100')
    cluster.wait_for_held(program, MOVED)
    fill(file, 2)
    worker.open()
    _, warnings, code = finish(program)
    assert code == 0, warnings


@pytest.mark.parametrize('kind', ['shm', 'memfd', 'writable'])
def test_shared_memory_never_leaves(cluster, file, kind):
    if kind == 'shm':
        file = fill(cluster.enter_context(tempfile.NamedTemporaryFile(dir='/dev/shm')).name)
    elif kind == 'memfd':
        cluster.callback(os.close, descriptor := os.memfd_create('table'))
        file = fill(f'/proc/{os.getpid()}/fd/{descriptor}')
    worker = cluster.add()
    program = start(cluster, f'{"writable" if kind == "writable" else "read_only"}_file={file}', 'read_every=1', WAIT)
    assert output_until_it_waits(program) == NONE_REMOTE
    assert worker.copies() and not pages_at(worker)
    assert 'uses shared memory' in finish(program)[1]


# ---- secrets ----------------------------------------------------------------------------------------------

def test_items_that_read_the_whole_heap_fetch_no_key(cluster):
    worker = cluster.add()
    text = re.search('secret-key = "(.{40})"', cluster.key.read_text())[1]
    program = start(cluster, 'table=64', 'read_from=0', 'heap', 'touch_all', 'touch_all', WAIT)
    print(CANARY, end='', file=program.stdin, flush=True)
    assert output_until_it_waits(program) == ALL_REMOTE * 3
    copy = copy_at(worker)
    assert text.encode() in heap_of(program.pid) and CANARY.encode() in copy
    assert [has_part(copy, secret) for secret in (text.encode(), decode_z85(text))] == [False] * 2


def test_items_that_read_the_environment_fetch_no_secret_variable(cluster):
    worker = cluster.add()
    program = start_with_variables(cluster, TABLE, 'read_from=0', 'read_plain_variables', 'read_plain_variables', WAIT)
    assert output_until_it_waits(program) == ALL_REMOTE * 3
    copy = copy_at(worker)
    assert [has_part(copy, text.encode()) for text in (VARIABLES['AFTER'], SECRET)] == [True, False]


@pytest.mark.parametrize('earlier', [[], ['read_plain_variables']], ids=['at first', 'after it was erased'])
def test_a_secret_that_the_program_points_to_gives_the_right_answer(cluster, earlier):
    cluster.add()
    steps = TABLE, *earlier, 'hold_secret=API_TOKEN', 'read_plain_variables', 'read_held_secret'
    _, warnings, code = finish(start_with_variables(cluster, *steps))
    assert code == 0, warnings
