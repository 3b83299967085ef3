"""Resident buffers: the stencil's results and bytes, while hosts join, slow down, freeze and die."""

import concurrent.futures
import os
import signal

import pytest

import harness
import opencl
from device_rig import LIMIT_S, NO_DEVICE, Rig, Stencil


@pytest.fixture(name='rig')
def only_pocl(build, scratch):
    return Rig(build, scratch, 'pocl', 'bench/stencil')


def step_until(stencil, peers, condition):
    """Make steps until the peers' shares of the work items meet a condition."""
    def holds():
        before = [stencil.rig.items(peer) for peer in peers]
        stencil.step(4)
        return condition([(stencil.rig.items(peer) - n) / 4 / stencil.size ** 2 for peer, n in zip(peers, before)])
    harness.wait_for(holds, LIMIT_S)


def all_have_rows(shares):
    return min(shares) > 0.1


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_a_local_device_computes_what_plain_opencl_does(build, scratch, vendor):
    with Stencil(Rig(build, scratch, vendor, 'bench/stencil'), 'resident', 70, '--px-devices', 'all') as stencil:
        stencil.step(21)
        assert stencil.end() == stencil.expected() and not stencil.errors


def test_rows_stay_and_halos_go_from_host_to_host(rig):
    with rig.gpus(3, 16, 16384, 2000) as peers, Stencil(rig, 'resident', 1024, peers=peers) as stencil:
        step_until(stencil, peers, all_have_rows)
        stencil.step(100 - stencil.n_steps)
        assert stencil.end() == stencil.expected()
        through_submitter, in_all = stencil.grids_moved(peers)
        assert 3 <= through_submitter <= 5 and in_all <= 20
        harness.wait_for(lambda: not any(rig.status(peer)['devices'][0]['buffers'] for peer in peers))


@pytest.mark.parametrize('vendor', opencl.VENDORS)
def test_a_killed_and_a_frozen_host_do_not_change_the_result(build, scratch, vendor):
    rig = Rig(build, scratch, vendor, 'bench/stencil')
    with rig.gpus(3, 2, 1536, 20000) as peers, Stencil(rig, 'resident', 96, peers=peers) as stencil:
        step_until(stencil, peers, all_have_rows)
        peers[1].kill()
        step_until(stencil, peers[::2], all_have_rows)
        peers[2].signal(signal.SIGSTOP)
        stencil.step(3)
        peers[2].signal(signal.SIGCONT)
        step_until(stencil, peers[::2], all_have_rows)
        peers[0].kill()  # before the program reads
        assert stencil.end() == stencil.expected()


def test_rows_move_to_a_new_host_and_follow_its_speed(rig):
    gpu = 2, 1024, 2000
    with rig.gpu('a', *gpu) as a, Stencil(rig, 'resident', 256, peers=[a]) as stencil:
        stencil.step(3)
        with rig.gpu('b', *gpu, '--join', a.address) as b:
            step_until(stencil, [a, b], all_have_rows)
            rig.set_speed('b', 2, 1024, 60000)
            step_until(stencil, [a], lambda shares: shares[0] >= 1)
            rig.set_speed('b', *gpu)
            step_until(stencil, [a, b], all_have_rows)
            assert b.end() == 0
        assert stencil.end() == stencil.expected()


def test_too_large_an_estimate_of_the_wave_does_not_keep_a_new_host_idle(rig):
    # Half of the grid takes as long before the change of speed as after it. Only a smaller chunk shows the difference.
    with rig.gpus(2, 6, 4608, 60000) as peers, Stencil(rig, 'resident', 96, peers=peers) as stencil:
        step_until(stencil, peers, all_have_rows)
        stencil.step(8)
        for name in 'g0', 'g1':
            rig.set_speed(name, 6, 1536, 20000)
        with rig.gpu('new', 2, 1536, 20000, '--join', peers[0].address) as new:
            step_until(stencil, [*peers, new], all_have_rows)
            assert stencil.end() == stencil.expected()


def test_too_small_an_estimate_of_the_wave_does_not_keep_a_host_idle(rig):
    # With its first wave and its last speed, b would gain nothing. Only a chunk that is larger than a trial shows more.
    with rig.gpu('a', 6, 4608, 60000) as a, rig.gpu('b', 6, 1536, 20000, '--join', a.address) as b:
        with Stencil(rig, 'resident', 96, peers=[a, b]) as stencil:
            step_until(stencil, [a, b], all_have_rows)
            rig.set_speed('b', 6, 1536, 200000)
            step_until(stencil, [b], lambda shares: shares == [0])
            rig.set_speed('b', 6, 4608, 60000)
            step_until(stencil, [a, b], all_have_rows)
            assert stencil.end() == stencil.expected()


def test_a_crashed_driver_repeats_only_the_launches_since_the_last_replica(rig):
    with rig.gpus(1, 2, 4096, 2000) as peers, Stencil(rig, 'resident', 64, peers=peers) as stencil:
        stencil.step(300)
        device = rig.status(peers[0])['devices'][0]
        assert device['buffers'] == 2
        os.kill(device['pid'], signal.SIGKILL)
        assert stencil.end() == stencil.expected()
        assert rig.chunks(peers[0]) == 300 + 300 % 128


def test_the_only_device_may_crash_once_in_a_launch(rig):
    with rig.gpus(1, 2, 4096, 2000) as peers, Stencil(rig, 'resident', 64, peers=peers) as stencil:
        stencil.step(2)
        os.kill(pid := rig.status(peers[0])['devices'][0]['pid'], signal.SIGSTOP)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            step = threads.submit(stencil.step, 1)
            harness.wait_for(lambda: rig.status(peers[0])['devices'][0]['running'])
            os.kill(pid, signal.SIGKILL)
            step.result()
        assert stencil.end() == stencil.expected()


def test_the_branch_number_limits_the_remote_devices(rig):
    with rig.gpus(3, 2, 1024, 2000) as peers, Stencil(rig, 'resident', 256, 2, peers=peers) as stencil:
        def two_have_rows(shares):
            assert not all(share > 0.3 for share in shares)
            return sorted(shares)[1] > 0.4
        for _ in range(3):
            step_until(stencil, peers, two_have_rows)
        assert stencil.end() == stencil.expected()


def test_the_report_counts_remote_chunks(rig):
    with rig.daemon('w') as peer, Stencil(rig, 'resident', 64, 3, '--px-report', peers=[peer]) as stencil:
        stencil.step(7)
        stencil.end()
    assert 'stencil.step: branch number 3, set by the program; 7 subtasks ran remotely' in stencil.errors


def test_the_loss_of_the_last_device_is_explained(rig):
    with rig.daemon('only') as only, Stencil(rig, 'resident', 64, peers=[only]) as stencil:
        stencil.step(2)
        only.kill()
        _, errors = stencil.process.communicate(timeout=LIMIT_S)
    assert stencil.process.returncode == NO_DEVICE and 'have failed or left' in errors, errors


def test_devices_free_the_buffers_of_a_killed_program(rig):
    with rig.daemon('w') as peer:
        with Stencil(rig, 'resident', 64, peers=[peer]) as stencil:
            stencil.step(1)
            assert rig.status(peer)['devices'][0]['buffers'] == 2
        harness.wait_for(lambda: not rig.status(peer)['devices'][0]['buffers'], LIMIT_S)


def test_the_mistake_of_one_launch_does_not_fail_the_next(rig):
    with rig.gpus(3, 1, 64, 200) as peers:
        done = rig.run('resident', 'retries', '-DA', '-DB', '-DC', peers=peers,
                       program=rig.build / 'tests/cluster/sources')
    assert done.stdout == '30\n', done.stderr


@pytest.mark.parametrize('item', [0, 4095])
def test_a_stray_read_at_an_edge_is_found_on_several_devices(rig, item):
    source = f'kernel void k (global int *a) {{ int i = get_global_id (0); a[i] = 1 + (i == {item} ? a[2048] : 0); }}'
    with rig.gpus(3, 1, 64, 200) as peers:
        done = rig.run('resident', 'edges', source, peers=peers, program=rig.build / 'tests/cluster/sources')
    assert done.returncode and 'beyond its halo' in done.stderr, done.stderr


@pytest.mark.parametrize('last', [1, 2])
def test_the_c_version_repeats_launches_only_with_their_globals(build, scratch, last):
    rig = Rig(build, scratch, 'pocl', 'tests/cluster/sources')
    with rig.daemon('only') as only, Stencil(rig, 'resident', 'replays', peers=[only]) as program:
        harness.wait_for(lambda: program.step(1) == 0 and rig.chunks(only) > 1, LIMIT_S)
        program.step(last)
        only.kill()
        out, errors = program.process.communicate(timeout=LIMIT_S)
    if last == 1:
        assert out == f'{program.n_steps}\n', errors
    else:
        assert program.process.returncode == NO_DEVICE and not out and 'PX_GLOBAL' in errors, errors


def test_wrong_calls_are_explained(rig):
    expected = [('EINVAL', 'count is negative'), ('EINVAL', 'not within the buffer'), ('EINVAL', 'null pointer'),
                ('ESTALE', 'was freed'), ('ESTALE', 'argument 1: the resident buffer was freed'),
                ('EINVAL', 'do not form 3 equal planes'), ('EINVAL', '1 to 65536 planes'),
                ('EINVAL', 'use two buffers'), ('EINVAL', 'has no source yet')]
    done = rig.run('resident', 'mistakes', program=rig.build / 'tests/cluster/sources')
    for (code, words), name, line in zip(expected, done.stdout.split(), done.stderr.splitlines(), strict=True):
        assert name == f'PX_{code}' and words in line
