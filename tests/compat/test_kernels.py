"""Released peers never get a chunk of a kernel launch, even if they have a device and take programs."""

import contextlib
import os
import pathlib

import pytest

import harness
import opencl


def test_a_launch_passes_over_released_peers(build, scratch):
    releases = [pathlib.Path(os.environ['PX_RELEASED'], name, 'build') for name in ('0.1.0', '0.2.0', '0.3.0', '0.4.0')]
    if not all(release.exists() for release in releases):
        pytest.skip('no builds of the releases: tests/compat/released.sh makes them, from the history')
    environment = opencl.environment(build, 'pocl')

    def daemon(of, name, *options):
        return harness.Peerd(of, scratch, name, *options, modules=(), env=environment)

    def heat(peer):
        return harness.run(build / 'examples/heat', '--px-cluster', 'none', '--px-join', peer.address, 200, 1,
                           env=environment, timeout_s=300)

    with contextlib.ExitStack() as stack:
        first = stack.enter_context(daemon(releases[-1], 'old0', '--devices', 'all'))
        old = [first] + [stack.enter_context(daemon(release, f'old{number}', '--join', first.address))
                         for number, release in enumerate(releases[:-1], 1)]
        alone = heat(first)
        assert alone.returncode == 12 and 'no OpenCL device is available' in alone.stderr, alone.stderr
        new = stack.enter_context(daemon(build, 'new', '--cluster', 'none', '--devices', '0', '--join', first.address))
        done = heat(new)
        assert done.stdout == f'mean temperature {(200 * 100 + 198 * 25) / 200 ** 2:.6f}\n', done.stderr
        assert not [task for device in harness.look(build, first.address, None)['devices'] for task in device['tasks']]
        assert not [peer.name for peer in old if 'message refused' in peer.log.read_text()]
