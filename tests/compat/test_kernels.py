"""Kernel launches beside releases. Peers before 0.5.0 never get a chunk, even if they have a device and take programs.
Later ones run the launches of a program that was written for 0.5.0."""

import pytest

import harness
import opencl
import releases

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


@pytest.mark.parametrize('submitter, worker', releases.pairs('0.5.0'))
def test_a_released_program_launches_kernels(build, build_of, scratch, submitter, worker):
    """The submitter has no device, so the result proves that the worker has run the kernel."""
    library, tools, environment = build_of(submitter) / 'src', build_of(worker), opencl.environment(build, 'pocl')
    with harness.Peerd(tools, scratch, 'worker', '--cluster', 'none', '--devices', '0', modules=(),
                       env=environment) as peer:
        done = heat(build / 'tests/compat/heat', peer, dict(environment, LD_LIBRARY_PATH=str(library)))
    assert done.stdout == HEAT, done.stderr
