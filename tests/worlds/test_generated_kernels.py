"""Generated launches of a kernel (kernels.c) give the results of plain OpenCL, wherever their chunks run.

    pytest-3 tests/worlds/test_generated_kernels.py --kernel-seeds=100-400"""

import pytest

import harness
import opencl


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_launches_give_the_results_of_plain_opencl(build, scratch, pytestconfig, vendor):
    environment = opencl.environment(build, vendor)
    # PoCL compiles the kernel again for each seed.
    seeds = pytestconfig.option.kernel_seeds or range(3 if vendor == 'pocl' else 30)

    def run(mode, *options):
        done = harness.run(build / 'tests/worlds/kernels', '--px-cluster', 'none', *options, mode, seeds[0], seeds[-1],
                           env=environment, timeout_s=200 + 10 * len(seeds))
        assert done.returncode == 0, f'{done.args}\n{done.stdout}{done.stderr}'
        return done.stdout.splitlines()

    def daemon(name, *options):
        return harness.Peerd(build, scratch, name, '--cluster', 'none', '--devices', '0', *options, modules=(),
                             env=environment)

    expected = run('plain')
    assert len(expected) == len(seeds)
    with daemon('a') as a, daemon('b', '--join', a.address):
        assert run('run', '--px-join', a.address) == expected
        assert run('run', '--px-join', a.address, '--px-devices', '0', '--px-verify', '0.1') == expected
