"""Drivers that are not like PoCL (programs/odd_gpu.c): they understate limits, run out of memory, and are reset."""

import concurrent.futures
import fcntl

import pytest

import harness
from device_rig import LIMIT_S, NO_DEVICE, Rig, Stencil

MIB = 1 << 20
OUT_OF_RESOURCES = 5


@pytest.fixture(name='rig')
def only_pocl(build, scratch):
    return Rig(build, scratch, 'pocl', 'tests/cluster/queues')


@pytest.fixture(name='odd')
def local_gpu(rig):
    """A GPU for all processes of the rig, with a cache in which no check has passed yet."""
    odd = rig.odd_gpu()
    rig.environment.update(odd.variables, XDG_CACHE_HOME=str(rig.scratch / 'cache'))
    return odd


def run_here(rig, *words):
    return rig.run('--px-devices', 'all', 'launch', 'main', *words)


def test_only_the_driver_refuses(rig, odd):
    rig.program, cases = rig.build / 'tests/cluster/launches', ['matmul', 'sums', 'table']
    expected = rig.plain(*cases)
    odd.set(modest=1)
    assert rig.run('--px-devices', 'all', 'run', *cases).stdout == expected
    assert rig.run('--px-devices', 'all', 'launch', 'main', 'turns', 4096, 3, 1,
                   program=rig.build / 'tests/cluster/queues').stdout == 'same\n'


def test_a_source_is_built_once_and_a_second_run_copies_little(rig, odd):
    size, copies = 16 * MIB, []
    for _ in range(2):
        assert run_here(rig, 'turns', size // 4, 3, 0).stdout == 'same\n'
        assert odd.total('build') == 1
        copies.append(odd.total('copy') / size)
        odd.set(log='')
    assert copies[1] < 1.5 < copies[0] < 8, 'the program reads one buffer'


@pytest.mark.parametrize('period', [2, 5])
def test_atomic_sums_pass_and_their_missing_halo_is_found(rig, odd, period):
    odd.set(reorders=period)
    done = run_here(rig, 'sums', 0)
    assert done.returncode == 0 and done.stderr.count('results vary from run to run') == 1, done.stderr
    done = run_here(rig, 'sums', 1)
    assert done.returncode and 'read argument 1 beyond its halo' in done.stderr, done.stderr


@pytest.mark.parametrize('code', [0, OUT_OF_RESOURCES])
def test_a_check_needs_no_room_of_its_own(rig, odd, code):
    odd.set(free=9 * MIB, code=code)
    done = run_here(rig, 'turns', MIB, 3, 1)
    assert (done.stdout, done.stderr) == ('same\n', '')


def test_a_skipped_check_is_reported_and_not_remembered(rig, odd):
    odd.set(free=9 * MIB)
    with rig.daemon('w') as peer:
        for _ in range(2):
            done = rig.run('launch', 'main', 'twice', MIB, peers=[peer])
            assert done.stdout == '1\n' and "'both' on w: the check of its declarations was skipped" in done.stderr


@pytest.mark.parametrize('is_staged', [0, 1])
def test_a_check_is_remembered_only_for_its_data(rig, odd, is_staged):
    with rig.daemon('w') as peer:
        for distance in 0, 1 << 18:
            done = rig.run('launch', 'main', 'picks', distance, is_staged, peers=[peer])
            assert bool(done.returncode) == bool(distance) == ('beyond its halo' in done.stderr), done.stderr


@pytest.mark.parametrize('scatters', [0, 1])
@pytest.mark.parametrize('is_staged', [0, 1])
def test_rare_distant_indices_give_the_right_values(rig, is_staged, scatters):
    with rig.gpus(2, 16, 16384, 2000) as peers:
        done = rig.run('launch', 'main', 'links', MIB, is_staged, scatters, peers=peers)
    assert (done.stdout, done.stderr) == ('same\n', '')


def test_a_scatter_may_exceed_the_size_of_a_message(rig):
    done = run_here(rig, 'links', 17 * MIB, 1, 1)
    assert (done.stdout, done.stderr) == ('same\n', '')


@pytest.mark.parametrize('is_staged', [0, 1])
def test_the_crashes_of_one_run_do_not_fail_another(rig, is_staged):
    with rig.daemon('w') as peer, rig.start('launch', 'main', 'counts', 0, is_staged, peers=[peer]) as right:
        try:
            harness.wait_for(lambda: rig.chunks(peer), LIMIT_S)
            wrong = rig.run('launch', 'main', 'counts', 10, 0, peers=[peer])
            out, errors = right.communicate('\n', timeout=LIMIT_S)
        finally:
            right.kill()
    assert wrong.returncode == 0 and 'died of signal' in wrong.stderr, wrong.stderr
    assert out == 'same\n' and 'died of signal' not in errors, errors


def test_memory_that_another_program_holds_is_not_waited_for(rig, odd):
    odd.set(free=5 * MIB)
    done = run_here(rig, 'turns', MIB, 3, 1)
    assert done.returncode == NO_DEVICE and 'has refused a buffer of 4.0 MiB' in done.stderr, done.stderr


def test_kernels_are_built_beside_a_full_cache(rig):
    script = ('mount -t tmpfs -o size=1m none "$0"; mount -t tmpfs none /dev/shm; '
              'cat /dev/zero >"$0/rest" 2>/dev/null || exec "$@"')
    (cache := rig.scratch / 'cache').mkdir()
    done = harness.run('unshare', '--map-root-user', '--mount', 'sh', '-ec', script, cache, rig.program, *rig.words([]),
                       '--px-devices', 'all', 'launch', 'main', 'arrays', timeout_s=LIMIT_S,
                       env=dict(rig.environment, XDG_CACHE_HOME=str(cache)))
    assert done.stdout == '5\n', done.stderr


def test_tasks_take_turns_on_a_full_device(rig, odd):
    odd.set(free=1024 * MIB)
    (rig.scratch / 'k.cl').write_text('kernel void k (global int *a) { a[get_global_id (0)] += 2; }')
    with rig.daemon('small') as peer:
        done = rig.run('resident', 'crowds', peers=[peer], program=rig.build / 'tests/cluster/sources',
                       cwd=rig.scratch)
    assert done.stdout == '4 6\n', done.stderr


@pytest.mark.parametrize('mode', ['staged', 'resident', 'queued'])
def test_a_simulation_survives_resets(rig, odd, mode):
    rig.program = rig.build / 'bench/stencil'
    with rig.daemon('w') as peer, Stencil(rig, mode, 64, peers=[peer]) as stencil:
        for n in range(4):
            stencil.step(5)
            odd.set(reset=n)
        assert stencil.end() == stencil.expected()
    assert 'out of bounds' not in stencil.errors + peer.log.read_text()


def test_the_first_job_after_a_reset_succeeds(rig, odd):
    with rig.daemon('w') as peer:
        assert rig.run('launch', 'main', 'arrays', peers=[peer]).stdout == '5\n'
        odd.set(reset=1)
        done = rig.run('run', 'heat', peers=[peer], program=rig.build / 'tests/cluster/launches')
    assert done.returncode == 0 and done.stdout, done.stderr


def test_a_simulation_waits_for_a_device_that_cannot_be_opened_for_a_while(rig, odd):
    rig.program = rig.build / 'bench/stencil'
    with rig.daemon('w') as peer, Stencil(rig, 'resident', 64, peers=[peer]) as stencil:
        stencil.step(5)
        odd.set(reset=1, absent=1)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            step = threads.submit(stencil.step, 5)
            harness.wait_for(lambda: 'cannot open the OpenCL device' in peer.log.read_text())
            assert not concurrent.futures.wait([step], timeout=10).done
            (odd.directory / 'absent').unlink()
            step.result()
        assert stencil.end() == stencil.expected()


def test_an_idle_peer_gives_an_exclusive_gpu_back(rig, odd):
    def is_free():
        with open(odd.directory / 'exclusive', encoding='ascii') as lock:
            try:
                return not fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
    odd.set(exclusive='')
    with rig.daemon('w') as peer:
        assert rig.run('launch', 'main', 'arrays', peers=[peer]).stdout == '5\n' and not is_free()
        harness.wait_for(is_free, LIMIT_S)
        assert rig.run('launch', 'main', 'arrays', peers=[peer]).stdout == '5\n'
    assert 'helper' not in peer.log.read_text()
