"""Unchanged OpenCL kernels through px_kernel_launch (): the results are those of plain OpenCL, on each driver."""

import statistics

import pytest

import harness
import opencl
from device_rig import LIMIT_S, NO_DEVICE, Rig

CASES = ['split0', 'split1', 'split2', 'heat', 'matmul', 'sums', 'ghosts', 'strided', 'torus', 'red', 'red-c', 'marks',
         'empty', 'histogram', 'aliased', 'linear', 'tiles', 'table', 'exception']


@pytest.fixture(name='rig', params=opencl.VENDORS)
def each_vendor(request, build, scratch):
    return Rig(build, scratch, request.param)


@pytest.fixture(name='pocl')
def only_pocl(build, scratch):
    return Rig(build, scratch, 'pocl')


def test_a_local_device_computes_what_plain_opencl_does(rig):
    done = rig.run('--px-devices', 'all', 'run', *CASES)
    assert (done.stdout, done.stderr) == (rig.plain(*CASES), '')


def test_remote_devices_compute_what_plain_opencl_does(rig):
    with rig.daemons(3) as peers:
        done = rig.run('run', *CASES, peers=peers)
    assert done.stdout == rig.plain(*CASES), done.stderr


@pytest.mark.parametrize('options', [(), ('--px-not-here',), ('--px-processes',)])
def test_subtasks_launch_kernels_at_the_same_time(pocl, options):
    with pocl.daemon('device') as device, pocl.daemon('none', '--join', device.address, devices='none') as none:
        done = pocl.run(*options, '--px-slots', 2, 'several', 'heat', 'sums', 'required', peers=[device, none])
    assert done.stdout == pocl.plain('heat', 'sums'), done.stderr
    assert done.returncode and MISTAKES['required'] in done.stderr, done.stderr


@pytest.mark.parametrize('options', [('--px-processes',), ('--px-local', 2, '--px-not-here')])
def test_the_peers_that_a_program_starts_have_its_devices(pocl, options):
    done = pocl.run(*options, '--px-devices', 'all', 'several', 'heat')
    assert done.stdout == pocl.plain('heat'), done.stderr


@pytest.mark.parametrize('case', ['heat', 'matmul'])
def test_the_chunks_of_a_killed_host_are_computed_elsewhere(rig, case):
    stop = rig.scratch / 'stop'
    with rig.daemon('seed', devices='none') as seed, rig.daemon('victim', '--join', seed.address) as victim, \
            rig.start('until', stop, case, peers=[seed, victim]) as program:
        try:
            rig.hold_a_chunk(victim)
            with rig.daemon('other', '--join', seed.address) as other:
                harness.wait_for(lambda: rig.status(other)['stats']['peers_known'] == 3)
                victim.kill()
                stop.touch()
                out, err = program.communicate(timeout=LIMIT_S)
                assert out == rig.plain(case), err
                assert rig.chunks(other)
        finally:
            program.kill()


def test_a_launch_fails_when_its_last_device_is_lost(pocl):
    with pocl.daemon('only') as only, pocl.start('until', pocl.scratch / 'never', 'heat', peers=[only]) as program:
        try:
            pocl.hold_a_chunk(only)
            only.kill()
            _, err = program.communicate(timeout=LIMIT_S)
        finally:
            program.kill()
    assert program.returncode == NO_DEVICE and 'their hosts, have failed or left' in err, err


def test_without_a_device_only_a_version_in_c_runs(pocl):
    with pocl.daemon('w', devices='none') as peer:
        done = pocl.run('run', 'red-c', 'red', peers=[peer])
        away = pocl.run('--px-not-here', 'run', 'red-c', peers=[peer])
    assert done.returncode == NO_DEVICE and "kernel 'red' has no C implementation" in done.stderr, done.stderr
    assert 'is available: enable' in done.stderr, done.stderr
    assert done.stdout == away.stdout == pocl.plain('red-c'), away.stderr


def test_a_launch_without_a_device_names_the_cause(pocl):
    def cause(*words, peers=()):
        done = pocl.run(*words, 'run', 'red', peers=peers)
        assert done.returncode == NO_DEVICE and '--px-devices' not in done.stderr, done.stderr
        return done.stderr
    with pocl.daemon('w') as peer:
        assert 'may not use the hosts that have one' in cause('--px-need', 'name!=w', peers=[peer])
    pocl.environment['OCL_ICD_VENDORS'] = str(pocl.scratch)
    assert 'no OpenCL driver is registered' in cause('--px-devices', 'all')
    (pocl.scratch / 'libOpenCL.so.1').touch()
    pocl.environment['LD_LIBRARY_PATH'] = str(pocl.scratch)
    assert 'is available: on ' in (text := cause('--px-devices', 'all')) and 'cannot load the OpenCL library' in text


def test_a_version_in_c_gets_no_scalar_of_another_type(pocl):
    done = pocl.run('run', 'type-c')
    assert done.returncode and "argument 2 is a float, but the kernel's parameter has the type int" in done.stderr, done


def test_a_range_task_gets_no_value_of_another_type(pocl):
    done = pocl.run('kernels.all_mistyped', 100, program=pocl.build / 'tests/cluster/kernels-program')
    assert done.returncode and 'argument 4 is an integer of 32 bits' in done.stderr, done


def test_a_device_that_differs_from_c_is_banned(pocl):
    right = pocl.plain('red').replace('red', 'wrong-c')
    with pocl.daemon('w') as peer:
        def is_found():
            done = pocl.run('--px-not-here', 'run', 'wrong-c', peers=[peer])
            assert done.stdout == right, done.stderr
            return 'C implementation disagree' in done.stderr or 'computed what C does not' in done.stderr
        harness.wait_for(is_found, LIMIT_S)  # slots do not wait for the compiler


def test_each_job_gets_the_build_log(rig):
    with rig.daemon('w') as peer:
        for _ in range(2):  # the second finds the kernel banned
            done = rig.run('run', 'broken', peers=[peer])
            assert done.returncode == NO_DEVICE, done.stderr
            assert done.stderr.count("'another'") == 1, done.stderr
            assert 'broken (OpenCL C):3:' in done.stderr and "undeclared identifier 'undeclared'" in done.stderr


MISTAKES = {
    'halo': 'read argument 1 beyond its halo of 0',
    'outside': 'of argument 2, outside their part',
    'read-output': 'argument 2 is declared as an output, but the kernel reads it',
    'written-input': 'argument 1 is declared as an input, but the kernel writes it',
    'table-write': 'argument 1 is declared as an input, but the kernel writes it',
    'no-output': 'no argument is an output',
    'sparse': 'read argument 1 beyond its halo of 0',
    'radius': 'read argument 1 beyond its halo of 1',
    'no-group': 'the work-group size is 0 in dimension 1',
    'overlap': 'arguments 1 and 2 are both written, and share memory',
    'indivisible': 'the work-group size 16 does not divide the global size 7500 in dimension 0',
    'required': 'the kernel has reqd_work_group_size (16, 16, 1), but is launched with work groups of 8 x 8 x 1',
    'few': 'number of parameters is 2, but the launch passes 1',
    'many': 'number of parameters is 2, but the launch passes 3',
    'kind': "argument 1 is a scalar, but the kernel's parameter is a buffer",
    'size': "argument 2 has 8 bytes, but the kernel's parameter has another size: use a variable of its type (uint)",
    'type': "argument 5 is an integer of 32 bits, but the kernel's parameter has the type float",
    'negative': 'argument 1 has a count, stride or halo that is negative or too large',
    'large-group': 'work groups of 128 x 128 x 1 are too large',
    'large-local': 'bytes of local memory, but the device has',
}


def test_mistakes_are_explained_and_ban_nothing(rig):
    with rig.daemon('w') as peer:
        for case in ['halo', *MISTAKES]:  # the first one twice: a device must not take it for checked
            if case.startswith('large-') and rig.vendor == 'rusticl':
                continue  # it enforces none of its limits
            done = rig.run('run', case, peers=[peer])
            assert done.returncode and not done.stdout and MISTAKES[case] in done.stderr, (case, done.stderr)
        cases = ['aliased', 'marks', 'matmul', 'linear', 'table', 'table-again']
        done = rig.run('run', *cases, peers=[peer])
    assert done.stdout == rig.plain(*cases), done.stderr


def test_a_kernel_that_casts_const_away_harms_no_other_job(pocl):
    with pocl.daemon('w') as peer:
        pocl.run('run', 'table-cast-write', peers=[peer])
        after = pocl.run('run', 'table-cast', peers=[peer])
        verified = pocl.run('--px-verify', '100%', 'run', 'table-cast', 'table-cast-write', peers=[peer])
    assert after.stdout == verified.stdout == pocl.plain('table-cast'), (after.stderr, verified.stderr)
    assert verified.returncode and MISTAKES['table-write'] in verified.stderr, verified.stderr
    assert 'are checked on their devices instead' in verified.stderr, verified.stderr


def test_a_kernel_that_crashes_fails_its_launch(pocl):
    done = pocl.run('--px-devices', 'all', 'run', 'crash')
    assert done.returncode == NO_DEVICE and 'the OpenCL helper process died' in done.stderr, done.stderr


def test_a_device_that_is_too_small_leaves_the_launch_to_another(pocl):
    with pocl.daemon('small', POCL_MAX_WORK_GROUP_SIZE='64') as small:
        alone = pocl.run('run', 'heat', peers=[small])
        with pocl.daemon('large', '--join', small.address) as large:
            both = pocl.run('run', 'heat', peers=[small, large])
    assert alone.returncode == NO_DEVICE and 'work groups of 16 x 16 x 1 are too large' in alone.stderr, alone.stderr
    assert both.stdout == pocl.plain('heat'), both.stderr


def test_px_try_finds_a_rare_read_beyond_the_halo(pocl):
    done = pocl.run('--px-try', '--px-devices', 'all', 'run', 'rare')
    assert done.returncode and 'read argument 1 beyond its halo' in done.stdout + done.stderr, done


@pytest.mark.parametrize('n_hosts', [1, 6])
def test_a_step_of_the_stencil_moves_its_grid_twice(pocl, n_hosts):
    with pocl.daemons(n_hosts) as peers:
        done = pocl.run('--px-verify', '0.2', 'bytes', 1024, 21, peers=peers)
    middles, grids = zip(*(map(float, line.split()) for line in done.stdout.splitlines()))
    assert set(middles) == {1}, done.stderr
    # The median, because early steps also ship the program, and a host that pauses for seconds loses its chunks.
    assert 2 <= statistics.median(grids) <= 2.1, grids


def test_the_examples(pocl):
    heat = pocl.run('--px-devices', 'all', 4, 1, program=pocl.build / 'examples/heat')
    assert heat.stdout == f'mean temperature {(4 * 100 + 2 * 25) / 16:.6f}\n', heat.stderr
    n = 70
    total = sum(sum((i * n + k) % 7 for i in range(n)) * sum((k * n + j) % 5 for j in range(n)) for k in range(n))
    matmul = pocl.run('--px-devices', 'all', n, program=pocl.build / 'examples/matmul')
    assert matmul.stdout == f'sum of the product {total}\n', matmul.stderr


def test_cpp_launches_kernels_and_catches_exceptions_of_the_version_in_c(pocl):
    if not (program := pocl.build / 'tests/cluster/launches-cpp').exists():
        pytest.skip('built without C++')
    done = pocl.run('--px-devices', 'all', program=program)
    assert done.stdout == '198\n' and done.returncode and 'thrown in C' in done.stderr, done
