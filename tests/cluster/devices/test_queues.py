"""px_kernel_enqueue (): its results, its errors, and that it does not wait."""

import concurrent.futures
import os
import signal

import pytest

import harness
import opencl
from device_rig import LIMIT_S, Rig, Stencil

PLACES = ['main', 'task']


@pytest.fixture(name='rig')
def only_pocl(build, scratch):
    return Rig(build, scratch, 'pocl', 'tests/cluster/queues')


@pytest.mark.parametrize('vendor', opencl.VENDORS)
@pytest.mark.parametrize('place', PLACES)
def test_several_kernels_share_their_waits_and_compute_what_c_does(build, scratch, vendor, place):
    rig = Rig(build, scratch, vendor, 'tests/cluster/queues')
    odd = rig.odd_gpu()
    with rig.daemon('w', **odd.variables) as peer:
        done = rig.run('--px-slots', 1, 'enqueue', place, 'turns', 64, 3000, 1, peers=[peer])
    assert (done.stdout, done.stderr) == ('same\n', '')
    assert odd.total('wait') < 3000, 'each of the 6,000 launches has two waits if it runs alone'


def test_px_try_runs_queued_launches(rig):
    done = rig.run('--px-verify', '100%', '--px-devices', 'all', 'enqueue', 'main', 'turns', 64, 20, 1)
    assert done.stdout == 'same\n', done.stderr


@pytest.mark.parametrize('place', PLACES)
@pytest.mark.parametrize('mistake, code, words', [(0, 'PX_EINVAL', 'argument 4 has 8 bytes'),
                                                  (1, 'PX_ESTALE', 'the resident buffer was freed'),
                                                  (2, 'PX_EINVAL', 'argument 4 is a float')])
def test_an_error_lasts_until_the_buffers_are_freed(rig, place, mistake, code, words):
    done = rig.run('--px-devices', 'all', 'enqueue', place, 'errs', mistake)
    assert done.stdout.split() == [code, code, '5'], done.stderr
    assert place == 'task' or done.stderr.count(words) == 1, done.stderr


def test_launches_run_while_the_program_does_something_else(rig):
    with rig.daemon('w') as peer:
        assert rig.run('launch', 'main', 'arrays', peers=[peer]).stdout == '5\n'
        os.kill(pid := rig.status(peer)['devices'][0]['pid'], signal.SIGSTOP)
        with rig.start('enqueue', 'main', 'prints', peers=[peer]) as program:
            try:
                assert program.stderr.readline() == 'queued\n'
                os.kill(pid, signal.SIGCONT)
                assert [int(program.stdout.readline()) for _ in range(10)] == list(range(99, 1000, 100))
                assert program.communicate(timeout=LIMIT_S) == ('', '') and program.returncode == 0
            finally:
                program.kill()


@pytest.mark.parametrize('place', PLACES)
def test_a_launch_with_an_array_waits(rig, place):
    assert rig.run('--px-devices', 'all', 'enqueue', place, 'arrays').stdout == '5\n'


def test_a_kernels_file_is_read_during_the_call(rig):
    (rig.scratch / 'k.cl').write_text('kernel void k (global uint *a) { a[get_global_id (0)]++; }')
    done = rig.run('--px-devices', 'all', 'enqueue', 'main', 'removes', cwd=rig.scratch)
    assert (done.returncode, done.stderr) == (0, '')


def test_the_time_limit_holds_within_a_batch(rig):
    with rig.daemon('w') as peer:
        done = rig.run('enqueue', 'task', 'spins', 2, peers=[peer])
    assert done.returncode and 'longer than 2000 ms' in done.stderr and '60000' not in done.stderr, done.stderr


def test_a_program_does_not_wait_at_its_end(rig):
    with rig.daemon('w') as peer, rig.start('enqueue', 'main', 'spins', peers=[peer]) as program:
        try:
            assert program.stdout.readline() == 'queued\n'
            harness.wait_for(lambda: rig.status(peer)['devices'][0]['running'])
            assert program.communicate(timeout=LIMIT_S) == ('', '') and program.returncode == 0
        finally:
            program.kill()


def test_a_batch_of_launches_that_have_become_slow_ends_early(build, scratch):
    rig = Rig(build, scratch, 'pocl', 'bench/stencil')
    with rig.gpu('g', 4, 4096, 50) as peer, Stencil(rig, 'queued', 16, peers=[peer]) as stencil:
        stencil.step(10)
        before = rig.status(peer)['stats']['subtasks_run']
        rig.set_speed('g', 4, 4096, 300000)
        stencil.step(6)
        assert rig.status(peer)['stats']['subtasks_run'] - before >= 6
        assert stencil.end() == stencil.expected()


def test_a_crashed_driver_and_a_killed_host_do_not_change_the_result(build, scratch):
    rig = Rig(build, scratch, 'pocl', 'bench/stencil')
    with rig.gpus(2, 4, 4096, 50) as peers, Stencil(rig, 'queued', 16, peers=peers) as stencil:
        for kills_host in False, True:
            stencil.step(700)
            peer = max(peers, key=rig.chunks)
            device = harness.wait_for(lambda: (found := rig.status(peer)['devices'][0])['pid'] and found)
            os.kill(device['pid'], signal.SIGSTOP)
            with concurrent.futures.ThreadPoolExecutor() as threads:
                step = threads.submit(stencil.step, 700)
                harness.wait_for(lambda: step.done() or rig.status(peer)['devices'][0]['running'])
                peer.kill() if kills_host else os.kill(device['pid'], signal.SIGKILL)
                step.result()
        assert stencil.end() == stencil.expected()


def test_long_queued_launches_use_several_devices(build, scratch):
    rig = Rig(build, scratch, 'pocl', 'bench/stencil')
    with rig.gpus(2, 2, 1024, 500) as peers, Stencil(rig, 'queued', 256, peers=peers) as stencil:
        def both_have_rows():
            before = [rig.items(peer) for peer in peers]
            stencil.step(4)
            return all(rig.items(peer) - n > stencil.size ** 2 for peer, n in zip(peers, before))
        harness.wait_for(both_have_rows, LIMIT_S)
        assert stencil.end() == stencil.expected()
