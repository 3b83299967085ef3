"""Generated launches of a kernel (kernels.c) give the results of plain OpenCL, wherever their chunks run. Generated
operations on resident buffers (buffers.c) give those of C, also when devices are lost.

    pytest-3 tests/worlds/test_generated_kernels.py --kernel-seeds=100-400"""

import contextlib
import os
import signal

import pytest

import harness
import opencl
from device_rig import LIMIT_S, Rig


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


@pytest.mark.parametrize('kernel', ['device', 'both'])
def test_operations_on_buffers_survive_faults(build, scratch, pytestconfig, kernel):
    rig, seeds = Rig(build, scratch, 'pocl', 'tests/worlds/buffers'), pytestconfig.option.kernel_seeds or range(4)
    gpu = 1, 256, 400
    with contextlib.ExitStack() as stack:
        peers = stack.enter_context(rig.gpus(3, *gpu))
        program = stack.enter_context(rig.start(kernel, seeds[0], seeds[-1], peers=peers))
        stack.callback(program.kill)
        for seed in seeds:
            assert program.stdout.readline() == f'{seed}\n', program.stderr.read()
            if kernel == 'both' and seed == seeds[-1]:
                for peer in peers:
                    peer.kill()
            elif seed % 3 == 0:
                rig.set_speed(peers[0].name, 1, 256, 100)
            elif seed % 3 == 1:
                peers.pop(0).kill()
                peers.append(stack.enter_context(rig.gpu(f'n{seed}', *gpu, '--join', peers[0].address)))
            elif pid := rig.status(peers[0])['devices'][0]['pid']:
                os.kill(pid, signal.SIGKILL)
            print(file=program.stdin, flush=True)
        _, errors = program.communicate(timeout=LIMIT_S)
    assert program.returncode == 0 and 'other values' not in errors and 'disagree' not in errors, errors
