"""Snapshot loops between hosts with a key: failures, what a worker receives and keeps, and the program's life cycle.

iterates.c checks the results of its loops itself, and aborts if one is wrong."""

import errno
import os
import pathlib
import random
import re
import shutil
import signal
import struct

import pytest

import harness
from harness import descendants_of, run, wait_for
from loop_hosts import AS_NOBODY, Cluster, finish, named, output_until_it_waits, resume

ALL_REMOTE, NONE_REMOTE = '64 remote\n', '0 remote\n'
ROOT = pathlib.Path(__file__).resolve().parents[3]
MIB, PAGE = 1 << 20, 4096
MAY_CHANGE_USERS = [f'--{kind}-caps=-all,+setuid,+setgid,+kill' for kind in ('inh', 'ambient')]
Z85 = '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ.-:+=^!/*?&<>()[]{}@%$#'


@pytest.fixture
def cluster(build, scratch, lan):
    with Cluster(build, scratch, lan) as made:
        yield made


# ---- failures ---------------------------------------------------------------------------------------------

@pytest.mark.parametrize('accident', [signal.SIGKILL, signal.SIGSTOP], ids=['killed', 'frozen'])
@pytest.mark.parametrize('moment', ['loop', 'transfer'])
def test_another_worker_takes_over(cluster, moment, accident):
    spare, victim = cluster.add('closed'), cluster.add('closed')
    if moment == 'transfer':  # which then takes about a minute
        run('tc', 'qdisc', 'add', 'dev', victim.interface.port, *'root tbf rate 10mbit burst 64kb latency 50ms'.split(),
            check=True)
    program = cluster.start('large', 'loop', 'touch', 'loop')
    wait_for(spare.sandboxes)
    wait_for(victim.sandboxes if moment == 'loop' else victim.stored_bytes)
    processes = [victim.process.pid, *descendants_of(victim.process.pid)]
    cluster.callback(harness.signal_all, processes, signal.SIGKILL)
    harness.signal_all(processes, accident)
    assert moment == 'loop' or victim.stored_bytes() < 64 * MIB
    spare.open()
    output, warnings, code = finish(program)
    assert (output, code) == (ALL_REMOTE * 2, 0) and 'the loop' not in warnings, warnings


def test_a_killed_sandbox_costs_only_its_chunk(cluster):
    worker = cluster.add('closed')
    program = cluster.start('loop')
    os.kill(wait_for(worker.sandboxes)[0], signal.SIGKILL)
    worker.open()
    output, warnings, code = finish(program)
    assert (output, code) == (ALL_REMOTE, 0) and 'not used' not in warnings, warnings


def test_the_submitter_finishes_after_its_only_worker_is_killed(cluster):
    worker = cluster.add('closed')
    program = cluster.start('hold', 'loop', 'loop', options=('--px-want', 1))
    wait_for(worker.sandboxes)
    worker.kill()
    output, warnings, code = finish(program)
    assert (output, code) == (NONE_REMOTE * 2, 0), warnings


def test_a_cpu_without_an_instruction_is_not_used(cluster):
    cluster.add('old')
    output, warnings, code = cluster.run('loop')
    assert (output, code) == ('', 5) and 'its CPU lacks an instruction that the loop uses' in warnings, warnings
    cluster.add()
    output, warnings, code = cluster.run('loop')
    assert (output, code) == (ALL_REMOTE, 0), warnings


def test_items_never_see_the_uptime_of_the_worker(cluster):
    prefix = 'unshare', '--time', '--monotonic=99999', '--boottime=77777', '--kill-child'
    if run(*prefix, 'true').returncode:
        pytest.skip('no time namespaces')
    cluster.add(prefix=prefix)
    assert cluster.run('clocks') == ('', 'clock 0\nclock 1\nclock 2\n', 0)


def test_missing_hosts_end_the_program(cluster):
    output, warnings, code = cluster.run('loop', options=('--px-not-here', '--px-want', 1))
    assert (output, code) == ('', 5) and warnings, warnings


# ---- what a worker receives -------------------------------------------------------------------------------

def extents_of(file):
    """Yield the beginning and the end of each part of a sparse file that is no hole."""
    end = 0
    while True:
        try:
            begin = file.seek(end, os.SEEK_DATA)
        except OSError as error:
            assert error.errno == errno.ENXIO
            return
        yield begin, (end := file.seek(begin, os.SEEK_HOLE))


def data_of(path):
    with open(path, 'rb', buffering=0) as file:
        return b''.join(os.pread(file.fileno(), end - begin, begin) for begin, end in extents_of(file))


def heap_of(pid):
    begin, end = (int(word, 16) for word in
                  re.search(r'^(\w+)-(\w+) .*\[heap\]', pathlib.Path(f'/proc/{pid}/maps').read_text(), re.M).groups())
    with open(f'/proc/{pid}/mem', 'rb', buffering=0) as memory:
        return os.pread(memory.fileno(), end - begin, begin)


def decode_z85(text):
    return b''.join(struct.pack('>I', sum(Z85.index(digit) * 85 ** (4 - at) for at, digit in enumerate(group)))
                    for group in re.findall('.{5}', text))


def has_part(memory, secret, size=12):
    return any(secret[at:at + size] in memory for at in range(len(secret) - size + 1))


def test_the_copy_has_no_key_and_no_excluded_data(cluster):
    worker = cluster.add()
    canary, excluded = (random.Random(seed).randbytes(32) for seed in (1, 2))
    text = re.search('secret-key = "(.{40})"', cluster.key.read_text())[1]
    program = cluster.start('secrets', 'loop', 'loop', 'wait_for_line')
    os.write(program.stdin.fileno(), canary.ljust(PAGE) + excluded.rjust(PAGE))
    assert output_until_it_waits(program) == ALL_REMOTE * 2
    copy = data_of(worker.copies()[0])
    assert text.encode() in heap_of(program.pid) and canary in copy
    assert [has_part(copy, secret) for secret in (text.encode(), decode_z85(text), excluded)] == [False] * 3


def test_a_later_loop_sends_only_changed_pages(cluster):
    """Serving the first loop changes the program's own heap, by more on a busy host. The second loop sends that."""
    worker, sizes, loop = cluster.add(), [], ('loop', 'wait_for_line')
    program = cluster.start('large', *loop, *loop, 'touch', *loop, *loop)
    for _ in range(4):
        assert output_until_it_waits(program) == ALL_REMOTE
        sizes.append(worker.received_bytes() - sum(sizes))
        resume(program)
    assert sizes[0] > 64 * MIB and sizes[1] < 32 * MIB and MIB < sizes[2] < 3 * MIB and sizes[3] < 2 * MIB, sizes


@pytest.mark.parametrize('ending', ['returns', 'killed between loops', 'killed in a loop'])
def test_nothing_remains_after_the_program(cluster, ending):
    worker = cluster.add('closed')
    program = cluster.start('loop', 'wait_for_line')
    wait_for(worker.sandboxes)
    child, = named(program.pid, 'px_snapshot')
    assert worker.copies()
    limits = pathlib.Path(f'/proc/{worker.sandboxes()[0]}/limits').read_text()
    assert re.search('core file size +0 +0 ', limits)
    if ending != 'killed in a loop':
        worker.open()
        assert output_until_it_waits(program) == ALL_REMOTE
    if ending != 'returns':
        program.kill()
    assert finish(program)[2] == (0 if ending == 'returns' else -signal.SIGKILL)
    wait_for(lambda: not worker.sandboxes() and not worker.copies() and child not in harness.marked())
    assert worker.process.poll() is None


@pytest.mark.parametrize('options', [(), ('--confine',), ('--confine', '--task-user', 'daemon')], ids=' '.join)
def test_a_peerd_without_root_runs_loops(cluster, options):
    prefix = *AS_NOBODY, *(MAY_CHANGE_USERS if '--task-user' in options else ())
    cluster.build = harness.public_build(cluster.build)
    if run(*prefix, 'cat', cluster.build / 'tools/peerd', text=False).returncode:
        pytest.skip('needs root, and a build directory that others can read')
    cluster.add('open', *options, prefix=prefix)
    assert cluster.run('loop', 'touch', 'loop') == (ALL_REMOTE * 2, '', 0)


# ---- the program's life cycle -----------------------------------------------------------------------------

def test_an_item_can_call_exit(cluster):
    worker = cluster.add()
    output, warnings, code = cluster.run('loop', 'exit_in_item', 'loop')
    assert (output, code) == (ALL_REMOTE, 42), warnings
    wait_for(lambda: not worker.sandboxes() and not worker.copies())


def test_a_child_of_fork_has_loops_of_its_own(cluster):
    cluster.add()
    assert cluster.run('loop', 'fork_and_exit', 'loop', 'fork_and_loop', 'touch', 'loop') == (ALL_REMOTE * 4, '', 0)


def test_several_threads_run_loops(cluster):
    cluster.add()
    assert cluster.run('threads', 'loop') == (ALL_REMOTE, '', 0)


@pytest.mark.parametrize('options', [('--px-not-here',), ('--px-want', 1), ('--px-slots', 2)], ids=str)
def test_loops_and_tasks_share_a_program(cluster, options):
    cluster.add()
    output, warnings, code = cluster.run('loop', 'map', 'touch', 'loop', 'map', 'reduce', options=options)
    loop = ALL_REMOTE if '--px-not-here' in options else r'\d+ remote\n'
    assert re.fullmatch(f'({loop}0 remote in tasks\n){{2}}', output) and code == 0, warnings


@pytest.mark.parametrize('compiler', ['gcc', 'clang'])
def test_thread_sanitizer_is_silent(build, scratch, compiler):
    if not shutil.which(compiler):
        pytest.skip(f'{compiler} is not installed')
    run(compiler, '-fsanitize=thread', '-O1', f'-I{ROOT}/include', ROOT / 'tests/cluster/programs/iterates.c', '-o',
        scratch / 'program', f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec', '-pthread', check=True,
        timeout_s=240)
    done = run(scratch / 'program', *'loop touch reduce touch threads touch loop'.split(), '--px-cluster', 'none',
               '--px-slots', 3)
    assert (done.stdout, done.stderr, done.returncode) == (NONE_REMOTE * 2, '', 0)


def test_a_peerd_without_a_key_says_why_it_refuses_another_user_after_its_own(build, scratch):
    build = harness.public_build(build)
    program = build / 'tests/cluster/iterates'
    if run(*AS_NOBODY, 'cat', program, text=False).returncode:
        pytest.skip('needs root, and a build directory that others can read')
    with harness.workers(build, scratch, [None]) as (worker,):
        command = program, 'loop', '--px-cluster', 'none', '--px-join', worker.address, '--px-not-here'
        assert run(*command).stdout == ALL_REMOTE
        done = run(*AS_NOBODY, *command, cwd='/')
        assert 'other hosts and users only with a key' in done.stderr and done.returncode == 5, done.stderr
