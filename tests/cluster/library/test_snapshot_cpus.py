"""Snapshot loops on a worker whose CPU lacks features of the submitter's.

The worker is this host. Its copy of the snapshot is changed into the one that a submitter with another CPU would have
sent, so this CPU really meets instructions that it lacks. newer_cpu.c says how."""

import os
import pathlib
import re
import signal
import struct

import pytest

from harness import run, wait_for
from loop_hosts import Cluster, finish, output_until_it_waits
from test_snapshot_hosts import extents_of

FLAGS = re.search('^flags.*', pathlib.Path('/proc/cpuinfo').read_text(), re.M)[0].split()


@pytest.fixture
def cluster(build, scratch, lan):
    with Cluster(build, scratch, lan) as made:
        yield made


def selected_functions(program):
    libc = re.search(r'libc\.so\.6 => (\S+)', run('ldd', program, check=True).stdout)[1]
    return ['sin', 'exp', *re.findall(r' i (\w+)@@', run('nm', '-D', libc, check=True).stdout)]


def change_copy(path, differences, has_features):
    """Return the number of pointers that were replaced."""
    found = {kind: [(int(a, 16), int(b, 16)) for a, b in re.findall(rf'{kind} (\w+) (\w+)', differences)]
             for kind in ('features', 'function')}
    functions = {struct.pack('Q', own): struct.pack('Q', other) for own, other in found['function']}
    n_replaced = 0
    with open(path, 'r+b', buffering=0) as copy:
        for begin, end in extents_of(copy):
            data = os.pread(copy.fileno(), end - begin, begin)
            for pointer in re.finditer(b'|'.join(map(re.escape, functions)), data) if functions else ():
                n_replaced += 1
                os.pwrite(copy.fileno(), functions[pointer[0]], begin + pointer.start())
        for address, word in found['features'] if has_features else ():
            os.pwrite(copy.fileno(), struct.pack('I', word), address)
    return n_replaced


def start_as(cluster, cpu, has_features=True, **environment):
    """Run all items in a snapshot of a submitter with that CPU. The first sandbox only waits, and is then replaced."""
    worker = cluster.add('closed', '--slots', 1)
    names = selected_functions(cluster.build / 'tests/cluster/newer_cpu')
    program = cluster.start(cpu, *names, program='newer_cpu', **environment)
    differences = output_until_it_waits(program)
    sandbox, = wait_for(lambda: worker.held(0))
    os.kill(sandbox, signal.SIGSTOP)
    n_replaced = change_copy(worker.copies()[0], differences, has_features)
    os.kill(sandbox, signal.SIGKILL)
    worker.open()
    return program, n_replaced


@pytest.mark.parametrize('binding', ['', '1'], ids=['lazy', 'at the start'])
def test_a_snapshot_with_avx512_string_functions_gives_equal_bits(cluster, binding):
    program, n_replaced = start_as(cluster, 'avx512', LD_BIND_NOW=binding)
    assert finish(program) == ('64 equal\n', '', 0)
    assert n_replaced > 50 or 'avx512f' in FLAGS


def test_this_cpu_cannot_run_these_string_functions(cluster):
    """Without the features of the submitter, the sandbox sees no reason to replace them."""
    if 'avx512f' in FLAGS:
        pytest.skip('this CPU has AVX-512')
    output, warnings, code = finish(start_as(cluster, 'avx512', has_features=False)[0])
    assert (output, code) == ('', 5) and 'its CPU lacks an instruction that libc.so.6 uses' in warnings, warnings


@pytest.mark.parametrize('binding', ['', '1'], ids=['lazy', 'at the start'])
def test_the_variants_of_libm_are_not_replaced(cluster, binding):
    program, _ = start_as(cluster, 'fma4', LD_BIND_NOW=binding)
    output, warnings, code = finish(program)
    assert (output, code) == ('', 5)
    assert 'its CPU lacks an instruction that libm.so.6 uses' in warnings, warnings
