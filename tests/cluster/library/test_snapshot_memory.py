"""The memory of snapshot loops: the limits of a worker and of the submitter, and what remains after the program.

The files of control groups are imitated, so no test changes a real group."""

import contextlib
import os
import pathlib
import random
import re
import signal

import pytest

from harness import descendants_of, run, wait_for
from loop_hosts import Cluster, finish, named, output_until_it_waits, resume
from test_snapshot_hosts import ALL_REMOTE, MIB, PAGE

NO_ROOM = r'too little free memory for a snapshot of \d+ MB: it needs \d+ MB more than the memory limit of its control'


@pytest.fixture
def cluster(build, scratch, lan):
    with Cluster(build, scratch, lan) as made:
        yield made


class Group:
    """A directory that a worker sees as the tree of its memory controller. The limit is that of the root, which
    may be above the worker's own group."""

    def __init__(self, scratch, limit_mib):
        self.directory = scratch / 'cgroup'
        self.directory.mkdir()
        mounts = pathlib.Path('/proc/self/mountinfo').read_text()
        found = re.search(r'^(?:\S+ ){4}(\S+) .* - cgroup \S+ \S*\bmemory\b', mounts, re.M) or \
            re.search(r'^(?:\S+ ){4}(\S+) .* - cgroup2 ', mounts, re.M)
        if not found:
            pytest.skip('no control groups are mounted')
        script = 'mount --bind "$0" "$1" && shift && exec "$@"'
        self.prefix = 'unshare', '-m', 'sh', '-c', script, self.directory, found[1]
        self.write(('memory.max', 'memory.limit_in_bytes'), limit_mib * MIB)

    def write(self, names, value):
        for name in names:
            (self.directory / 'new').write_text(f'{value}\n')
            (self.directory / 'new').rename(self.directory / name)

    def count_kills(self, n):
        for line in pathlib.Path('/proc/self/cgroup').read_text().splitlines():
            (own := self.directory / line.split(':', 2)[2].lstrip('/')).mkdir(parents=True, exist_ok=True)
            self.write((own / 'memory.events', own / 'memory.oom_control'), f'oom_kill {n}')

    def use(self, mib):
        self.write(('memory.current', 'memory.usage_in_bytes'), mib * MIB)


def assert_refused(program, reason=NO_ROOM):
    output, warnings, code = finish(program)
    assert (output, code) == ('', 5) and re.search(reason, warnings), warnings


# ---- limits -----------------------------------------------------------------------------------------------

@pytest.mark.parametrize('options', [(), ('--confine',)], ids=' '.join)
def test_fetching_stops_below_the_limit(cluster, options):
    worker = cluster.add('open', *options, prefix=Group(cluster.scratch, 64).prefix)
    assert_refused(cluster.start('large', 'loop'))
    assert worker.received_bytes() < 56 * MIB
    assert cluster.run('loop') == (ALL_REMOTE, '', 0)


def test_only_the_growth_of_a_snapshot_needs_room(cluster):
    group = Group(cluster.scratch, 200)
    cluster.add(prefix=group.prefix)
    program = cluster.start('large', 'loop', 'wait_for_line', 'touch', 'loop', 'wait_for_line', 'larger', 'loop')
    assert output_until_it_waits(program) == ALL_REMOTE
    group.use(140)
    resume(program)
    assert output_until_it_waits(program) == ALL_REMOTE
    assert_refused(program)


def test_a_transfer_is_discarded_if_another_program_takes_the_memory(cluster):
    group = Group(cluster.scratch, 200)
    spare, worker = cluster.add('closed'), cluster.add(prefix=group.prefix)
    tc = 'tc', 'qdisc', 'replace', 'dev', worker.interface.port, 'root'
    run(*tc, *'tbf rate 10mbit burst 64kb latency 50ms'.split(), check=True)  # the transfer takes about a minute
    program = cluster.start('large', 'loop')
    wait_for(worker.stored_bytes)
    group.use(190)
    run(*tc, 'pfifo', check=True)
    wait_for(lambda: not worker.stored_bytes())
    assert worker.received_bytes() < 64 * MIB
    spare.open()
    assert finish(program)[::2] == (ALL_REMOTE, 0)


def test_the_kernel_kills_sandboxes_first_and_the_run_says_so(cluster):
    group = Group(cluster.scratch, 200)
    group.count_kills(0)
    worker = cluster.add('closed', '--slots', 2, prefix=group.prefix)
    program = cluster.start('loop')
    killed = set()

    def kill_sandboxes():
        for pid in set(worker.sandboxes()) - killed:
            with contextlib.suppress(OSError):
                if pathlib.Path(f'/proc/{pid}/oom_score_adj').read_text() == '1000\n':
                    killed.add(pid)
                    group.count_kills(len(killed))
                    os.kill(pid, signal.SIGKILL)
        return program.poll() is not None

    wait_for(kill_sandboxes)
    assert_refused(program, "too little free memory for what the loop's items allocate")
    assert len(killed) <= 4


# ---- the submitter ----------------------------------------------------------------------------------------

@pytest.mark.parametrize('free_mib, output', [(300, ALL_REMOTE), (20, '0 remote\n')])
def test_a_snapshot_is_taken_only_if_there_is_room(cluster, free_mib, output):
    cluster.add()
    found, warnings, code = cluster.run('large', 'loop', prefix=Group(cluster.scratch, free_mib).prefix)
    assert (found, code) == (output, 0) and ('memory limit leaves 20 MB' in warnings) == (free_mib == 20), warnings


@pytest.mark.parametrize('ending, reason', [('watched', 'about to run out of memory'), ('killed', 'was killed')])
def test_a_loop_survives_a_snapshot_that_outgrows_its_room(cluster, ending, reason):
    group, worker = Group(cluster.scratch, 300), cluster.add('closed')
    program = cluster.start('large', 'loop', prefix=group.prefix)
    wait_for(worker.sandboxes)
    child, = named(program.pid, 'px_snapshot')
    assert pathlib.Path(f'/proc/{child}/oom_score_adj').read_text() == '1000\n'
    if ending == 'watched':
        group.use(295)
    else:
        os.kill(child, signal.SIGKILL)
    wait_for(lambda: not os.path.exists(f'/proc/{child}/exe'))
    worker.open()
    _, warnings, code = finish(program)
    assert code == 0 and warnings.count(reason) == 1, warnings


# ---- what remains -----------------------------------------------------------------------------------------

def count_in(pid, text):
    """Return how often a text is in the resident memory of a process."""
    n = 0
    with contextlib.suppress(OSError), open(f'/proc/{pid}/mem', 'rb') as memory, \
            open(f'/proc/{pid}/pagemap', 'rb') as pages:
        for found in re.findall(r'^(\w+)-(\w+) rw', pathlib.Path(f'/proc/{pid}/maps').read_text(), re.M):
            begin, end = (int(word, 16) for word in found)
            flags = os.pread(pages.fileno(), min(end - begin, 1 << 30) // PAGE * 8, begin // PAGE * 8)[7::8]
            for present in re.finditer(b'[\x80-\xff]+', flags):
                n += os.pread(memory.fileno(), len(present[0]) * PAGE, begin + present.start() * PAGE).count(text)
    return n


@pytest.mark.parametrize('ending', ['returns', 'killed in a loop', 'killed between loops', 'killed after px_exec',
                                    'lost'])
def test_workers_release_the_memory_of_a_program(cluster, ending):
    """With two workers, peerd keeps the pages for the other one."""
    def n_pages():
        return sum(count_in(pid, text) for worker in workers
                   for pid in (worker.process.pid, *descendants_of(worker.process.pid)))

    text = random.Random(1).randbytes(32)
    workers = [cluster.add('closed') for _ in range(2)]
    program = cluster.start('large', 'mark', 'loop', 'wait_for_line')
    os.write(program.stdin.fileno(), text)
    for worker in workers:
        wait_for(lambda: worker.stored_bytes() > 64 * MIB)
    assert n_pages() > 16384
    if ending != 'killed in a loop':
        for worker in workers:
            worker.open()
        assert output_until_it_waits(program) == ALL_REMOTE
    if ending == 'killed after px_exec':  # at whose end peerd trims its heap, while it still keeps the pages
        for worker in workers:
            os.kill(int(worker.copies()[0].parts[2]), signal.SIGKILL)
            wait_for(lambda: not worker.copies())
    if ending == 'returns':
        assert finish(program)[2] == 0
    else:
        program.send_signal(signal.SIGSTOP if ending == 'lost' else signal.SIGKILL)
    wait_for(lambda: not any(worker.copies() for worker in workers) and n_pages() < 200)
