"""Generated snapshot loops give the serial answer: however the program is compiled and linked (loops.c), with outputs
that overlap (overlaps.c), and with objects that own memory (objects.cpp).

    pytest-3 tests/worlds/test_generated_loops.py --loop-seeds=100-400"""

import functools
import pathlib
import re
import shutil

import pytest

from harness import run, static_libraries, workers

SOURCE = pathlib.Path(__file__).with_name('loops.c')
PIE, FIXED = '-fPIE -pie', '-fno-pie -no-pie'
LAZY, NOW = '-Wl,-z,lazy', '-Wl,-z,now'
# These have every pair of choices.
BUILDS = [('gcc', '-O2', PIE, LAZY, 'shared'), ('gcc', '-O0', FIXED, LAZY, 'static'),
          ('gcc', '-O2', FIXED, NOW, 'shared'), ('gcc', '-O0', PIE, NOW, 'static'),
          ('clang', '-O0', PIE, NOW, 'shared'), ('clang', '-O2', FIXED, NOW, 'static'),
          ('clang', '-O0', FIXED, LAZY, 'shared'), ('clang', '-O2', PIE, LAZY, 'static')]
# With --px-want, even short loops are branches, and local and remote items run at the same time.
PLACEMENTS = [('--px-not-here',), ('--px-want', 1), ('--px-not-here',), ('--px-want', 1), ()]


@pytest.fixture(scope='module')
def compiled(build, tmp_path_factory):
    @functools.cache
    def program(compiler, optimization, position, binding, library):
        if not shutil.which(compiler):
            pytest.skip(f'{compiler} is not installed')
        path = tmp_path_factory.mktemp('loops') / 'loops'
        libraries = [f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec'] if library == 'shared' else \
            static_libraries(build)
        done = run(compiler, '-D_GNU_SOURCE', optimization, *position.split(), binding,
                   f'-I{SOURCE.parents[2]}/include', SOURCE, '-o', path, *libraries, '-pthread', timeout_s=240)
        assert done.returncode == 0, done.stderr
        return path
    return program


@pytest.fixture(scope='module')
def cluster(build, tmp_path_factory):
    with workers(build, tmp_path_factory.mktemp('workers'), [None] * 4) as peers:  # enough to relay pages
        yield '--px-join', peers[0].address


def test_loops_give_the_serial_answer(compiled, cluster, loop_seed, pytestconfig):
    program = pytestconfig.option.loop_program or compiled(*BUILDS[loop_seed % len(BUILDS)])
    options = PLACEMENTS[loop_seed % len(PLACEMENTS)]
    for kind, slots in ('ordered', 1), ('commuting', 2 + loop_seed % 3):
        serial = run(program, loop_seed, kind, 'serial', '--px-cluster', 'none')
        done = run(program, loop_seed, kind, '--px-slots', slots, *options, *cluster)
        context = f'{done.args}\n{done.stderr}'
        assert (serial.returncode, done.returncode) == (0, 0), context + done.stdout[-200:]
        arrange = list if kind == 'ordered' else sorted
        assert arrange(done.stdout.splitlines()) == arrange(serial.stdout.splitlines()), context
        n_warnings = 0
        for line in done.stderr.splitlines():
            if not (loop := re.fullmatch(r'\d+ (\w+): deeds \w+, remote (\d+) of (\d+)', line)):
                n_warnings += 'continues on this host only' in line
                continue
            assert n_warnings <= (loop[1] != 'PURE'), context
            assert loop[1] != 'PURE' or '--px-not-here' not in options or loop[2] == loop[3], context
            n_warnings = 0


def test_overlapping_outputs_give_the_answer_of_some_order(build, cluster, loop_seed):
    options = PLACEMENTS[loop_seed % 2]
    done = run(build / 'tests/worlds/overlaps', loop_seed, '--px-slots', 1 + loop_seed % 3, *options, *cluster)
    context = f'{done.args}\n{done.stdout}{done.stderr}'
    loops = [line.split() for line in done.stdout.splitlines()]
    assert done.returncode == 0 and len(loops) == 8, context
    for name, verdict, kind, n_remote, n_items in loops:
        has_warning = f"the loop '{name}' continues on this host only" in done.stderr
        assert verdict == 'right' and not (has_warning and kind == 'disjoint'), context
        assert has_warning or '--px-not-here' not in options or n_remote == n_items, context


def test_objects_and_pointers_into_them_equal_the_serial_ones(build, cluster, loop_seed):
    options = PLACEMENTS[loop_seed % 4 == 3]
    serial = run(build / 'tests/worlds/objects', loop_seed, 'serial', '--px-cluster', 'none')
    done = run(build / 'tests/worlds/objects', loop_seed, '--px-slots', 1 + loop_seed % 3, *options, *cluster)
    context = f'{done.args}\n{done.stderr}'
    assert (serial.returncode, done.returncode, done.stdout) == (0, 0, serial.stdout), context
    loops = re.findall(r'^loop (\d) (\S+) (\d+) (\d+)$', done.stderr, re.M)
    assert len(loops) == 8, context
    for number, kind, n_remote, n_items in loops:
        assert kind == 'may-stop' or f"'objects:{int(number) + 1}'" not in done.stderr, context
        assert kind == 'may-stop' or '--px-not-here' not in options or n_remote == n_items, context
