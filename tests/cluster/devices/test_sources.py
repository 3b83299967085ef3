"""Kernels as programs keep them: in files, with headers, or made at run time. Also planes, printf and vector types.

Most tests run twice: on plain arrays, and on resident buffers."""

import shutil

import pytest

import harness
import opencl
from device_rig import LIMIT_S, NO_DEVICE, Rig

N = 4096
ADDS = 'kernel void k (global int *a) { a[get_global_id (0)] += VALUE; }'
PLANES = 'kernel void k (global int *a) { for (int k = 0; k < 3; k++) a[k * 4096 + get_global_id (0)] = k + 1; }'


class Project:
    """A user's directory, and a worker whose own directory has a different header of the same name."""

    def __init__(self, rig, worker, mode):
        self.rig, self.worker, self.mode, self.home = rig, worker, mode, rig.scratch / 'user'
        (self.home / 'include').mkdir(parents=True)
        (self.home / 'k.cl').write_text(f'#include "outer.h"\n{ADDS}\n')
        (self.home / 'include/outer.h').write_text('#include <value.h>\n')
        self.set_value(2)

    def set_value(self, value):
        (self.home / 'include/value.h').write_text(f'#define VALUE {value}\n')

    def run(self, *words):
        return self.rig.run(self.mode, *words, peers=[self.worker], cwd=self.home)


@pytest.fixture(name='vendor')
def default_vendor():
    return 'pocl'


@pytest.fixture(name='project', params=['staged', 'resident'])
def each_mode(request, build, scratch, vendor):
    rig = Rig(build, scratch, vendor, 'tests/cluster/sources')
    (scratch / 'include').mkdir()
    (scratch / 'include/value.h').write_text('#define VALUE 99\n')
    with rig.daemon('worker') as worker:
        yield Project(rig, worker, request.param)


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_the_users_headers_are_shipped_and_an_edit_takes_effect(project):
    for value in 2, 3:
        project.set_value(value)
        for words, n in [(['registered', 'main'], 1), (['variants', 1, 1, 'k.cl', '-I include'], 1),
                         (['registered', 'threads'], 4), (['registered', 'tasks', '--px-not-here'], 4)]:
            done = project.run(*words)
            assert (done.stdout, done.stderr) == (f'{n * value * N}\n', ''), words


def test_a_file_with_a_byte_order_mark_and_windows_line_ends(project):
    (project.home / 'k.cl').write_text(f'#include "outer.h"\n{ADDS}', encoding='utf-8-sig', newline='\r\n')
    assert project.run('registered', 'main').stdout == f'{2 * N}\n'
    (project.home / 'k.cl').write_text(ADDS, encoding='utf-16')
    done = project.run('registered', 'main')
    assert done.returncode and 'k.cl' in done.stderr and 'UTF-8' in done.stderr, done.stderr


def test_a_file_that_the_program_writes_is_used(project):
    for value, how, n in (3, ['main', 'next.cl'], 1), (5, ['tasks', 'next.cl'], 4), (7, ['root'], 4):
        (project.home / 'next.cl').write_text(f'#define VALUE {value}\n{ADDS}\n')
        done = project.run('registered', *how, '--px-not-here')
        assert done.stdout == f'{n * value * N}\n', done.stderr


@pytest.mark.parametrize('directive', [
    '#ifdef OTHER\n#define NAME "other.h"\n#else\n#define NAME "value.h"\n#endif\n#include NAME', '#import "value.h"'],
    ids=['conditional', 'import'])
def test_a_new_variant_reads_a_header_that_is_left_to_the_compiler(project, directive):
    source = f'{directive}\n{ADDS}'
    for value in 2, 3:
        (project.home / f'{value}.h').write_text(f'#define VALUE {value}\n')
    done = project.rig.run(project.mode, 'regenerates', source, '2.h', '3.h', '--px-devices', 'all', cwd=project.home)
    assert done.stdout == f'{2 * N}\n{3 * N}\n', done.stderr


def test_a_missing_file_is_named(project):
    (project.home / 'k.cl').unlink()
    for words in ['registered', 'main'], ['variants', 1, 1, 'k.cl', '']:
        done = project.run(*words)
        assert done.returncode and 'k.cl' in done.stderr and not done.stdout, done


def test_a_variant_that_does_not_compile_does_not_affect_the_next(project):
    done = project.run('variants', 1, 1, ADDS, '-DVALUE=1', 'k.cl', '-Iinclude -Da=1', ADDS, '-DVALUE=5')
    assert done.stdout == f'{N}\n{5 * N}\n' and done.returncode == NO_DEVICE and 'k.cl:2:' in done.stderr, done
    assert 'recovered' not in done.stderr and 'succeeded' not in done.stderr
    assert project.mode == 'staged' or project.rig.chunks(project.worker) == 2, 'a launch was repeated'


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_planes_work_if_declared_and_fail_if_not(project):
    reads = 'kernel void k (global int *a) { a[get_global_id (0)] = a[2 * 4096 + get_global_id (0)]; }'
    assert project.run('variants', 3, 1, PLANES, '').stdout == f'{6 * N}\n'
    for source in PLANES, PLANES, reads:
        done = project.run('variants', 1, 1, source, '')
        assert done.returncode and not done.stdout and 'PX_PLANES' in done.stderr, done


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_printf_reaches_the_user_once(project):
    source = 'kernel void k (global int *a) { int i = get_global_id (0); if (i % 64 == 0) printf ("at %d\\n", i); }'
    done = project.run('variants', 1, 1, source, '')
    *lines, last = done.stdout.splitlines()
    assert sorted(lines) == sorted(f'at {i}' for i in range(0, N, 64)) and last == '0', done
    assert 'at 64' not in project.worker.log.read_text()


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_an_image_is_refused(project):
    done = project.run('variants', 1, 1, 'kernel void k (write_only image2d_t a) { write_imagei (a, 0, 1); }', '')
    assert done.returncode and 'image' in done.stderr, done.stderr
    assert 'died' not in done.stderr + project.worker.log.read_text()


def test_offsets_need_no_further_binary(project):
    source = 'kernel void k (global int *a) { a[get_global_id (0)] += get_global_offset (0) + get_group_id (0); }'
    cache, counts = project.rig.scratch / 'cache', []
    with project.rig.daemon('cold', XDG_CACHE_HOME=str(cache)) as project.worker:
        for n in 2, 20:
            done = project.run('variants', 1, n, source, '')
            assert done.stdout == f'{N * sum(range(n)) + n * 64 * sum(range(64))}\n', done.stderr
            counts.append(len(list(cache.rglob('program.bc'))))
    assert 0 < counts[0] == counts[1]


def test_kernels_compile_after_their_cache_was_removed(project):
    cache = project.rig.scratch / 'cache'
    with project.rig.daemon('cold', XDG_CACHE_HOME=str(cache)) as project.worker:
        for value in 2, 3:
            project.set_value(value)
            done = project.run('variants', 1, 1, 'k.cl', '-I include')
            assert done.stdout == f'{value * N}\n', done.stderr
            shutil.rmtree(cache / 'peerexec/opencl')


def test_vectors_have_the_tolerance(project):
    def is_from_device():
        done = project.run('vectors', '-DONE=1.000002f', '--px-not-here')
        assert not done.returncode and not done.stderr, done.stderr
        return done.stdout == '1.000002\n'

    def is_found_wrong():
        done = project.run('vectors', '-DONE=1.1f', '--px-not-here')
        assert done.stdout == '1.000000\n', done.stderr
        return 'C implementation disagree' in done.stderr

    harness.wait_for(is_from_device, LIMIT_S)  # slots do not wait for the compiler
    harness.wait_for(is_found_wrong, LIMIT_S)
    harness.wait_for(is_from_device, LIMIT_S)  # the wrong variant has banned nothing


def test_a_whole_input_is_sent_again_only_after_a_change(project):
    done = project.run('table', 'device')
    assert done.stdout == f'{15 * N} {2 if project.mode == "staged" else 1}\n', done.stderr
    with project.rig.daemon('cpu', '--slots', 3, devices='none') as project.worker:
        done = project.run('table', 'c', '--px-not-here')
    assert done.stdout == f'{15 * N} 2\n', done.stderr


def test_a_global_that_changes_between_launches_reaches_the_c_version(project):
    with project.rig.daemon('cpu', devices='none') as project.worker:
        done = project.run('table', 'global', '--px-not-here')
    assert done.stdout.split()[0] == f'{16 * N}' and 'runs only on this host' in done.stderr, done


def iterating(statement):
    return ('kernel void k (global int *a, global int *b) { int x = get_global_id (0), i = get_global_id (1) * 40 + x;'
            f' if (x < 40) {{ {statement}; }} }}')


def test_stray_accesses_that_seldom_show(project):
    for statement, words in [('b[4096 + i] += b[i]++', 'of argument 2, outside their part'),
                             ('b[i] = 1 + (a[4096 + i] == a[i] && a[8192 + i] == a[i])', 'read argument 1'),
                             ('b[i]++; if (i == 999) a[i] = 1', 'argument 1 is declared as an input')]:
        done = project.run('iterates', iterating(statement))
        assert done.returncode and words in done.stderr, (statement, done.stderr)


@pytest.mark.parametrize('project', ['resident'], indirect=True)
def test_a_chunk_of_many_waves_may_exceed_the_time_limit_in_each_run(project):
    project.rig.environment['XDG_CACHE_HOME'] = str(project.rig.scratch / 'cache')
    with project.rig.daemon('fast') as project.worker:
        assert not project.run('iterates', iterating('b[i]++')).returncode  # compiles it
    for name in 'checks', 'recalls':  # a new daemon knows no duration, and finds the check in the cache
        with project.rig.gpu(name, 2, 512, 60000) as project.worker:
            done = project.run('iterates', iterating('b[i]++'), 'limited')
        assert (done.returncode, done.stderr) == (0, ''), name


@pytest.mark.parametrize('project', ['staged'], indirect=True)
def test_a_launch_that_cannot_publish_its_inputs_stays_here_or_fails(project):
    def run(*words):
        return project.rig.run(*words, '--px-slots', 1, peers=[project.worker])

    done = run('staged', 'cramped', '-DONE=1.000002f')
    assert done.stdout == '1.000000\n', done.stderr
    done = run('staged', 'cramped', '-DONE=1.000002f', '--px-not-here')
    assert done.returncode and 'cannot copy its source or its whole inputs' in done.stderr, done.stderr
