"""Kernel launches beside releases. Peers before 0.5.0 never get a chunk, even if they have a device and take programs.
Later ones run the launches of programs that were written for them."""

import pytest

import harness
import opencl
import releases
from device_rig import Rig

HEAT = f'mean temperature {(200 * 100 + 198 * 25) / 200 ** 2:.6f}\n'


def heat(program, peer, environment):
    return harness.run(program, '--px-cluster', 'none', '--px-devices', 'none', '--px-join', peer.address, 200, 1,
                       env=environment, timeout_s=300)


@pytest.mark.parametrize('version', releases.VERSIONS[:4])
def test_a_launch_passes_over_released_peers(build, build_of, scratch, version):
    release, environment = build_of(version), opencl.environment(build, 'pocl')
    with harness.Peerd(release, scratch, 'old', '--devices', 'all', modules=(), env=environment) as old:
        alone = heat(build / 'examples/heat', old, environment)
        assert alone.returncode == 12 and 'no OpenCL device is available' in alone.stderr, alone.stderr
        with harness.Peerd(build, scratch, 'new', '--cluster', 'none', '--devices', '0', '--join', old.address,
                           modules=(), env=environment) as new:
            done = heat(build / 'examples/heat', new, environment)
        assert done.stdout == HEAT, done.stderr
        assert not [task for device in harness.look(build, old.address, None)['devices'] for task in device['tasks']]
        assert 'message refused' not in old.log.read_text()


@pytest.mark.parametrize('program, submitter, worker', [
    (name, *pair) for name, version in [('heat', '0.5.0'), ('heat-0.6.0', '0.6.0')] for pair in releases.pairs(version)
])
def test_a_released_program_launches_kernels(build, build_of, scratch, program, submitter, worker):
    """The submitter has no device, so the result proves that the worker has run the kernel."""
    if not harness.released_headers(build, '0.5.0'):
        pytest.skip('needs the git history')
    library, tools, environment = build_of(submitter) / 'src', build_of(worker), opencl.environment(build, 'pocl')
    with harness.Peerd(tools, scratch, 'worker', '--cluster', 'none', '--devices', '0', modules=(),
                       env=environment) as peer:
        done = heat(build / 'tests/compat' / program, peer, dict(environment, LD_LIBRARY_PATH=str(library)))
    assert done.stdout == HEAT, done.stderr


def test_new_launches_use_the_devices_of_0_5_0_where_they_can(build, build_of, scratch):
    rig = Rig(build, scratch, 'pocl', 'tests/compat/includes')
    (scratch / 'k.cl').write_text('kernel void k (global int *a) { a[get_global_id (0)] = 1; }\n')
    with harness.Peerd(build_of('0.5.0'), scratch, 'old', '--cluster', 'none', '--devices', '0', modules=(),
                       env=rig.environment, cwd=scratch) as old:
        resident = heat(build / 'examples/heat', old, rig.environment)
        headers, planes = (rig.run(*words, peers=[old], cwd=scratch) for words in ([], ['planes']))
        whole = rig.run(100, program=build / 'examples/matmul', peers=[old])
        assert 'message refused' not in old.log.read_text()
    assert headers.stdout == '1\n' and 'read their own copies' in headers.stderr, headers
    assert whole.stdout == 'sum of the product 5998800\n', whole
    assert resident.returncode == 12 and 'px_buffer_' in resident.stderr, resident
    assert planes.returncode == 12 and 'older release' in planes.stderr, planes


def test_a_host_of_0_6_0_says_that_it_cannot_queue_launches(build, build_of, scratch):
    rig = Rig(build, scratch, 'pocl', 'tests/compat/queues')
    with harness.Peerd(build_of('0.6.0'), scratch, 'old', '--cluster', 'none', '--devices', '0', modules=(),
                       env=rig.environment) as old:
        done = rig.run('enqueue', 'main', 'turns', 64, 100, 1, peers=[old])
    assert done.returncode == 12 and 'px_kernel_' in done.stderr and not done.stdout, done
