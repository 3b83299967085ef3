"""Workers pass the pages of a snapshot on to each other, and take those of system libraries from their own disks.

touches.c checks the results of its loops itself, and aborts if one is wrong. The submitter sends spare copies to
workers that have waited for a while, so the limits on its traffic are generous."""

import json
import os
import random
import re
import shutil
import signal
import statistics
import tempfile

import pytest

import harness
from harness import descendants_of, run, wait_for
from loop_hosts import (LIBRARY_PAGES, SYSTEM, Cluster, finish, make_library, mounting, output_until_it_waits, resume,
                        sent_bytes)
from test_snapshot_hosts import ALL_REMOTE, MIB, PAGE, decode_z85, has_part, heap_of
from test_snapshot_pages import CANARY, FILE_PAGES, SECRET, VARIABLES, WAIT, copy_at, pages_at

CROWD = 8
TABLE_PAGES = 1280
TABLE, TABLE_BYTES, READ_RANDOMLY = f'table={TABLE_PAGES}', TABLE_PAGES * PAGE, 'read_randomly=20000'
LIBRARY, LIBRARY_BYTES, READ_ALL = SYSTEM / 'libpages.so', LIBRARY_PAGES * PAGE, 'read_every=1'
LITTLE, MOST = 0.25, 0.75  # parts of a library


@pytest.fixture
def cluster(build, scratch, lan, fix):
    """The tests count pages by the bytes on a link. A busy machine makes links seem slow, and compression would then
    halve the bytes of code on some of them. So only the tests of failures, whose links are slow, keep it."""
    fix('compression')
    with Cluster(build, scratch, lan) as made:
        yield made


@pytest.fixture
def file(build):
    """A regular file with labelled pages that do not compress."""
    if run('stat', '-f', '-c', '%T', build).stdout == 'tmpfs\n':
        pytest.skip('the build directory is in shared memory')
    with tempfile.NamedTemporaryFile(dir=build, buffering=0) as made:
        for number in range(FILE_PAGES):
            made.write((b'<page %d>' % number).ljust(24) + random.Random(number).randbytes(PAGE - 24))
        yield made.name


def crowd(cluster, *options, n=CROWD, host_name='closed'):
    return [cluster.add(host_name, *options) for _ in range(n)]


def start(cluster, *steps, prefix=(), program=None, want=None, options=(), **more):
    first, *rest = *prefix, program or cluster.build / 'tests/cluster/touches', *steps
    return cluster.start(*rest, program=first, **more,
                         options=('--px-not-here', '--px-want', want or len(cluster.workers), *options))


def share_loop(cluster, program, workers=None):
    """Let each worker run an item of the program's only loop, and return their copies of the snapshot at that time.
    In a later loop, a worker may rightly get no item."""
    cluster.wait_for_all(program, workers)
    copies = [copy_at(worker) for worker in workers or cluster.workers]
    cluster.open(program, workers)
    output, warnings, code = finish(program)
    assert (output, code) == (ALL_REMOTE, 0) and 'the loop' not in warnings, warnings
    return copies


def pages_in(data):
    return set(map(int, re.findall(rb'<page (\d+)>', data)))


def assert_relayed(cluster):
    sent, received = sent_bytes(cluster.home), [worker.received_bytes() for worker in cluster.workers]
    assert sent < sum(received) / 2, (sent, received)


# ---- the first loop ---------------------------------------------------------------------------------------

def test_a_small_table_that_all_items_read_is_relayed(cluster):
    crowd(cluster)
    copies = share_loop(cluster, start(cluster, TABLE, READ_RANDOMLY))
    assert [len(pages_in(copy)) for copy in copies] == [TABLE_PAGES] * CROWD
    assert sent_bytes(cluster.home) < CROWD * TABLE_BYTES / 2
    assert_relayed(cluster)


def test_the_pages_of_a_program_without_data_are_relayed(cluster):
    crowd(cluster)
    share_loop(cluster, start(cluster, 'table=1', READ_ALL))
    assert_relayed(cluster)


# ---- time steps -------------------------------------------------------------------------------------------

def traffic_of_steps(cluster, table, loops):
    """Change the whole table before each loop. Return the bytes that the submitter has sent in each step, and for each
    step those that each worker has received."""
    steps = [word for loop in loops for word in ('change_all', loop, WAIT)]
    program, totals = start(cluster, table, 'item_ms=10', *steps), [[0] * (1 + len(cluster.workers))]
    for _ in loops:
        assert output_until_it_waits(program) == ALL_REMOTE
        totals.append([sent_bytes(cluster.home), *(worker.received_bytes() for worker in cluster.workers)])
        resume(program)
    assert finish(program) == ('', '', 0)
    rows = [[new - old for old, new in zip(*pair)] for pair in zip(totals, totals[1:])]
    return [row[0] for row in rows], [row[1:] for row in rows]


def test_changes_that_all_hosts_read_are_relayed(cluster):
    crowd(cluster, host_name='open')
    sent, received = traffic_of_steps(cluster, 'table=256', [READ_ALL] * 10)
    all_received = statistics.median(map(sum, received[3:]))
    assert all_received > CROWD * MIB * 0.7, 'too few workers took part'
    assert statistics.median(sent[3:]) < all_received / 2, (sent, received)


def test_a_worker_of_a_stencil_receives_about_its_own_range(cluster):
    workers, size = crowd(cluster, n=6, host_name='open'), 32 * MIB
    _, received = traffic_of_steps(cluster, f'table={size // PAGE}', ['stencil'] * 10)
    assert size <= statistics.median(map(sum, received[3:])) < 2 * size, received
    assert max(map(statistics.median, zip(*received[3:]))) < 3 * size / len(workers), received


def test_changed_blocks_that_items_no_longer_touch_are_not_fetched(cluster):
    """The later loops still read one page of each MiB."""
    workers, size = crowd(cluster, n=3, host_name='open'), 8 * MIB
    _, received = traffic_of_steps(cluster, f'table={size // PAGE}', [READ_ALL] * 2 + ['read_every=256'] * 9)
    assert sum(map(sum, received[:2])) > 2 * size
    assert statistics.median(map(sum, received[-5:])) < len(workers) * size / 3, received


# ---- failures ---------------------------------------------------------------------------------------------

@pytest.fixture
def compression(cluster, monkeypatch):
    monkeypatch.setitem(harness.ENVIRONMENT, harness.FIXED, harness.ALWAYS_FIXED)


def limit(host, rate):
    """Limit what a host sends."""
    run('tc', 'qdisc', 'replace', 'dev', 'eth0', 'root', 'tbf', 'rate', rate, 'burst', '64kb', 'latency', '50ms',
        host=host, check=True)


def lose(cluster, program, victim, accident, n_pages):
    """End or freeze a worker while the others still lack pages. They then finish the loop at full speed.
    --px-want must not count the victim, since peers are counted while the job runs."""
    processes = [victim.process.pid, *descendants_of(victim.process.pid)]
    cluster.callback(harness.signal_all, processes, signal.SIGKILL)
    harness.signal_all(processes, accident)
    others = [worker for worker in cluster.workers if worker is not victim]
    assert min(len(pages_at(worker)) for worker in others) < n_pages
    for host in cluster.home, *(worker.interface for worker in others):
        limit(host, '10gbit')
    cluster.wait_for_all(program, others)
    cluster.open(program, others)
    output, warnings, code = finish(program)
    assert (output, code) == (ALL_REMOTE * 2, 0) and 'the loop' not in warnings, warnings


@pytest.mark.parametrize('accident', [signal.SIGKILL, signal.SIGSTOP], ids=['killed', 'frozen'])
def test_the_loop_survives_a_worker_that_relays(cluster, compression, accident):
    workers, n_pages = crowd(cluster, n=5), 3 * TABLE_PAGES
    for host in cluster.home, *(worker.interface for worker in workers):
        limit(host, '20mbit')
    program = start(cluster, f'table={n_pages}', READ_RANDOMLY, 'change_all', READ_RANDOMLY, want=4)
    wait_for(lambda: all(worker.copies() for worker in workers))
    before = {worker: sent_bytes(worker.interface) for worker in workers}
    victim = wait_for(lambda: [worker for worker in workers
                               if sent_bytes(worker.interface) > before[worker] + MIB and pages_at(worker)])[0]
    lose(cluster, program, victim, accident, n_pages)


@pytest.mark.parametrize('accident', [signal.SIGKILL, signal.SIGSTOP], ids=['killed', 'frozen'])
def test_the_loop_survives_the_worker_whose_faults_the_others_follow(cluster, compression, file, accident):
    """Each page of a file is one fault."""
    workers = crowd(cluster, n=5)
    program = start(cluster, f'read_only_file={file}', READ_ALL, READ_ALL, want=4)
    limit(cluster.home, '8mbit')
    wait_for(lambda: all(worker.copies() for worker in workers))
    wait_for(lambda: any(len(pages_at(worker)) > 16 for worker in workers))
    lose(cluster, program, max(workers, key=lambda worker: len(pages_at(worker))), accident, FILE_PAGES)


# ---- what stays at the submitter --------------------------------------------------------------------------

def key_of(cluster):
    return re.search('secret-key = "(.{40})"', cluster.key.read_text())[1]


def test_relayed_pages_contain_no_excluded_page_and_no_copy_of_the_key(cluster):
    """Items read the even pages, and the odd ones arrive with them, often 64 pages at once. Relaying so few pays only
    for eight workers."""
    crowd(cluster)
    excluded = {301, 1001}
    program = start(cluster, TABLE, *(f'exclude={number}' for number in excluded), 'read_into=600', 'read_every=2')
    print(CANARY, key_of(cluster), file=program.stdin, flush=True)
    for copy in share_loop(cluster, program):
        assert len(pages := pages_in(copy)) > TABLE_PAGES * 0.75 and not pages & excluded
        assert CANARY.encode() in copy and not has_part(copy, key_of(cluster).encode())
    assert_relayed(cluster)


def test_the_relayed_heap_contains_no_key(cluster):
    crowd(cluster, n=6)
    key, program = key_of(cluster), start(cluster, 'heap', 'touch_all')
    print(CANARY, file=program.stdin, flush=True)
    cluster.wait_for_all(program)
    assert key.encode() in heap_of(program.pid)
    for copy in share_loop(cluster, program):
        assert CANARY.encode() in copy and not has_part(copy, key.encode()) and not has_part(copy, decode_z85(key))
    assert_relayed(cluster)


def test_the_relayed_environment_contains_no_secret_variable(cluster):
    crowd(cluster, n=6)
    prefix = '/usr/bin/env', *(f'{name}={value}' for name, value in VARIABLES.items())
    for copy in share_loop(cluster, start(cluster, 'read_plain_variables', prefix=prefix)):
        assert [has_part(copy, text.encode()) for text in (VARIABLES['AFTER'], SECRET)] == [True, False]
    assert_relayed(cluster)


def test_only_the_touched_pages_of_a_shared_file_are_relayed(cluster, file):
    crowd(cluster)
    copies = share_loop(cluster, start(cluster, f'read_only_file={file}', 'read_every=3'))
    assert list(map(pages_in, copies)) == [set(range(0, FILE_PAGES, 3))] * CROWD
    assert_relayed(cluster)


def test_hosts_that_do_not_work_for_the_job_receive_no_pages(cluster):
    (busy := cluster.scratch / 'busy').touch()
    wanted = '--attribute', 'role=worker'
    unused = [cluster.add('open', *options) for options in [
        ('--attribute', 'role=other'), (*wanted, '--programs', 'none'), (*wanted, '--busy-file', busy)]]
    workers = crowd(cluster, *wanted, n=6)
    program = start(cluster, TABLE, READ_RANDOMLY, want=len(workers), options=('--px-need', 'role=worker'))
    cluster.wait_for_all(program, workers)
    assert [host.copies() for host in unused] == [[]] * 3
    share_loop(cluster, program, workers)
    assert sum(sent_bytes(worker.interface) for worker in workers) > 2 * TABLE_BYTES
    assert max(host.received_bytes() for host in unused) < MIB / 2


# ---- system libraries -------------------------------------------------------------------------------------

@pytest.fixture
def library(build, scratch):
    """The file that the submitter sees as LIBRARY."""
    if not SYSTEM.is_dir() or SYSTEM in build.parents:
        pytest.skip(f'{SYSTEM} is missing, or contains the build')
    return make_library(scratch / 'system' / LIBRARY.name)


def seeing(path):
    """Return the prefix of a command that finds this file and its neighbours in SYSTEM."""
    return mounting('--bind', path.parent, SYSTEM)


def run_with(cluster, library, *steps, **more):
    """Run a program that sees the library, and return the bytes that the only worker has received meanwhile."""
    worker, = cluster.workers
    before = worker.received_bytes()
    program = start(cluster, *steps, prefix=seeing(library), **more)
    assert finish(program) == (ALL_REMOTE * steps.count(READ_ALL), '', 0)
    return worker.received_bytes() - before


def fetched_part(cluster, library, path=LIBRARY):
    """Run a program that reads all of a library. Return the part of it that the worker has fetched, which is what that
    worker receives beyond the pages of a program without data."""
    others = run_with(cluster, library, 'table=1', READ_ALL)
    return (run_with(cluster, library, f'library={path}', READ_ALL) - others) / LIBRARY_BYTES


def entries_at(worker):
    return [path for path in worker.home.glob('peerexec/blocks/*') if not path.name.startswith('.')]


def pages_on_disk(worker):
    return pages_in(b''.join(path.read_bytes() for path in worker.home.rglob('*') if path.is_file()))


def test_a_worker_takes_the_c_library_from_its_own_file(cluster):
    """A copy of that library outside the system's directories shows what fetching it costs."""
    worker, sizes = cluster.add(), []
    path = re.search(r'libc\.so\.6 => (\S+)', run('ldd', cluster.build / 'tests/cluster/touches').stdout)[1]
    shutil.copy(path, cluster.scratch)
    for variables in {}, {'LD_LIBRARY_PATH': str(cluster.scratch)}:
        output, warnings, code = finish(start(cluster, 'code_of=/libc', READ_ALL, **variables))
        assert output.endswith(ALL_REMOTE) and code == 0, warnings
        sizes.append(worker.received_bytes() - sum(sizes))
    assert sizes[1] - sizes[0] > 0.9 * int(output.split()[0]) * PAGE and not entries_at(worker), sizes


def test_a_worker_with_the_same_library_fetches_and_stores_none_of_it(cluster, library):
    worker = cluster.add(prefix=seeing(make_library(cluster.scratch / 'own' / LIBRARY.name)))
    assert fetched_part(cluster, library) < LITTLE and not entries_at(worker)


@pytest.mark.parametrize('own', ['missing', 'different'])
def test_a_worker_without_the_library_fetches_it_only_in_the_first_run(cluster, library, own):
    other = make_library(cluster.scratch / 'own' / LIBRARY.name, seed=2)
    os.truncate(other, other.stat().st_size + 1)
    worker = cluster.add(prefix=seeing(other) if own == 'different' else ())
    assert fetched_part(cluster, library) > MOST
    assert pages_on_disk(worker) == set(range(LIBRARY_PAGES))
    assert fetched_part(cluster, library) < LITTLE


def test_relayed_pages_of_a_library_are_stored_by_each_worker(cluster, library):
    workers = crowd(cluster)
    share_loop(cluster, start(cluster, f'library={LIBRARY}', READ_ALL, prefix=seeing(library)))
    assert_relayed(cluster)
    assert [len(pages_on_disk(worker)) for worker in workers] == [LIBRARY_PAGES] * CROWD


@pytest.mark.parametrize('place', ['own file', 'cache'])
def test_a_library_with_the_same_size_and_first_page_changes_no_answer(cluster, library, place):
    other = make_library(cluster.scratch / 'own' / LIBRARY.name, seed=2)
    first, second = library.read_bytes(), other.read_bytes()
    assert len(first) == len(second) and first[:PAGE] == second[:PAGE]
    cluster.add(prefix=seeing(other) if place == 'own file' else ())
    run_with(cluster, other, f'library={LIBRARY}', READ_ALL)
    assert fetched_part(cluster, library) > MOST


def overwrite(path):
    with open(path, 'r+b') as opened:
        for end in range(PAGE, path.stat().st_size, 2 * PAGE):
            os.pwrite(opened.fileno(), b'damage', end - 6)


def replace_by_directory(path):
    path.unlink()
    path.mkdir()


@pytest.mark.parametrize('damage', [overwrite, lambda path: os.truncate(path, MIB + 100), replace_by_directory],
                         ids=['overwritten', 'truncated', 'cannot be opened'])
def test_a_damaged_file_in_the_cache_changes_no_answer(cluster, library, damage):
    worker = cluster.add()
    run_with(cluster, library, f'library={LIBRARY}', READ_ALL)
    entry, = entries_at(worker)
    damage(entry)
    assert fetched_part(cluster, library) > LITTLE
    assert entry.is_dir() or fetched_part(cluster, library) < LITTLE, 'the file was not repaired'


@pytest.mark.parametrize('options', ['size=64k', 'ro'], ids=['full', 'read-only'])
def test_a_cache_that_cannot_be_written_changes_no_answer(cluster, library, options):
    """A worker turns from a read-only cache to the one in its home directory."""
    (blocks := cluster.scratch / 'cache/blocks').mkdir(parents=True)
    cluster.add(prefix=(*mounting('-t', 'tmpfs', '-o', f'{options},mode=700', 'none', blocks), 'env',
                        f'CACHE_DIRECTORY={blocks.parent}'))
    assert fetched_part(cluster, library) > MOST
    assert (fetched_part(cluster, library) > LITTLE) == (options != 'ro')


@pytest.mark.parametrize('kind', ['closed file', 'closed directory', 'outside the system'])
def test_a_private_library_is_not_stored(cluster, library, kind):
    worker, inner = cluster.add(), make_library(library.parent / 'inner' / LIBRARY.name)
    if kind != 'outside the system':
        (inner if kind == 'closed file' else inner.parent).chmod(0o700)
    path = inner if kind == 'outside the system' else SYSTEM / 'inner' / LIBRARY.name
    assert fetched_part(cluster, library, path) > MOST
    assert not entries_at(worker) and not pages_on_disk(worker)


@pytest.mark.parametrize('name', ['touches', 'my.solver'])
def test_the_program_itself_is_not_stored(cluster, library, name):
    worker = cluster.add()
    shutil.copy(cluster.build / 'tests/cluster/touches', library.with_name(name))
    run_with(cluster, library, 'table=1', READ_ALL, program=SYSTEM / name,
             LD_LIBRARY_PATH=str(cluster.build / 'src'))
    assert not entries_at(worker)


@pytest.mark.parametrize('afterwards', [[], ['protect']], ids=['writable', 'read-only again'])
def test_a_modified_page_of_a_library_is_not_stored(cluster, library, afterwards):
    worker = cluster.add()
    run_with(cluster, library, f'library={LIBRARY}', 'patch=500', *afterwards, READ_ALL)
    assert 500 not in pages_on_disk(worker)


def test_a_library_that_is_modified_between_loops_gives_the_right_answer(cluster, library):
    cluster.add(prefix=seeing(library))
    run_with(cluster, library, f'library={LIBRARY}', READ_ALL, 'patch=500', 'protect', READ_ALL, 'patch=500',
             'protect', READ_ALL)


@pytest.mark.parametrize('has_files', [False, True], ids=['fetched', 'own files'])
def test_libraries_are_loaded_and_replaced_between_loops(cluster, library, has_files):
    other = SYSTEM / make_library(library.with_name('libother.so'), seed=2).name
    cluster.add(prefix=seeing(library) if has_files else ())
    run_with(cluster, library, 'table=1', READ_ALL, f'library={LIBRARY}', READ_ALL, 'unload', f'library={other}',
             READ_ALL, 'unload', f'library={LIBRARY}', READ_ALL)


@pytest.mark.parametrize('keeps_time', [False, True], ids=['new time', 'same time'])
def test_a_library_is_rewritten_and_loaded_again_between_loops(cluster, library, keeps_time):
    cluster.add()
    steps = f'library={LIBRARY}', READ_ALL
    program = start(cluster, *steps, 'unload', WAIT, *steps, prefix=seeing(library))
    assert output_until_it_waits(program) == ALL_REMOTE
    before = library.stat()
    library.write_bytes(make_library(cluster.scratch / 'next' / LIBRARY.name, seed=2).read_bytes())
    os.utime(library, ns=(before.st_atime_ns, before.st_mtime_ns + (0 if keeps_time else 10 ** 9)))
    resume(program)
    assert finish(program) == (ALL_REMOTE, '', 0)


def peer_cache(build, directory, *options):
    done = run(build / 'tools/peer-cache', '--directory', directory, '--json', *options, check=True)
    return json.loads(done.stdout)['directories'][0]['kinds']['blocks']


def test_peer_cache_counts_and_clears_stored_libraries(cluster, library):
    worker = cluster.add()
    run_with(cluster, library, f'library={LIBRARY}', READ_ALL)
    found = peer_cache(cluster.build, worker.home / 'peerexec')
    assert found['entries'] == 1 and LIBRARY_BYTES <= found['bytes'] < 2 * LIBRARY_BYTES
    peer_cache(cluster.build, worker.home / 'peerexec', '--clear')
    assert not pages_on_disk(worker)
    assert fetched_part(cluster, library) > MOST


# ---- px_task_cache_file () --------------------------------------------------------------------------------

def append(build, cache, name, text, size_bytes=1):
    """Append a text to a file in the cache, and return its earlier contents."""
    return run(build / 'tests/cluster/cached_file', name, size_bytes, text, '--px-cluster', 'none', check=True,
               env={**harness.ENVIRONMENT, 'CACHE_DIRECTORY': str(cache), 'PEEREXEC_CACHE_LIMIT': '8M'}).stdout


def test_jobs_share_a_cached_file_by_its_name(build, scratch):
    calls = ('one', 'a'), ('../other', 'b'), ('one', 'c'), ('one', ''), ('../other', '')
    assert [append(build, scratch, *call) for call in calls] == ['', '', 'a', 'ac', 'b']
    assert [path.stat().st_mode & 0o777 for path in scratch.glob('blocks/[!.]*')] == [0o600] * 2
    peer_cache(build, scratch, '--clear')
    assert append(build, scratch, 'one', '') == ''


@pytest.mark.parametrize('size_bytes, is_kept', [(MIB, True), (6 * MIB, False)])
def test_a_new_cached_file_counts_against_the_limit(build, scratch, size_bytes, is_kept):
    append(build, scratch, 'old', 'a', 5 * MIB)
    old, = scratch.glob('blocks/[!.]*')
    old.write_bytes(b'a' * 5 * MIB)
    os.utime(old, (0, 0))
    append(build, scratch, 'new', 'b', size_bytes)
    assert old.exists() == is_kept


def test_a_cached_file_that_cannot_be_opened_is_an_error(build, scratch):
    append(build, scratch, 'one', 'a')
    replace_by_directory(*scratch.glob('blocks/[!.]*'))
    assert append(build, scratch, 'one', 'b') == 'PX_ESYSTEM'
