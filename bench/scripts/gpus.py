#!/usr/bin/env python3
"""Measure launches on several OpenCL devices, each in a peer of its own on this host.

speed: the time of a launch on mock GPUs (bench/mock_gpu.c), which sleep for each wave of work items. The submitter has
the first GPU. The figure is the median of nine launches, after six to learn from.

queue: 10,000 launches of 0.05 ms on a mock GPU with a queue, in plain OpenCL, on the submitter's device, and on that of
another peer. The figure is the median of five such series, after one to learn from. At last, the peer that has the grid
is killed in the middle of a series, and a second one takes over. Each result is compared with that of plain OpenCL.

bytes: the traffic of 100 steps of the stencil, in grids. In the runs with faults, one worker is killed after 30 steps,
and another is frozen after 60. Each result is compared with that of plain OpenCL."""

import argparse
import contextlib
import pathlib
import signal
import statistics
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
from device_rig import Rig, Stencil  # noqa: E402

Gpu = tuple[int, int, int]  # compute units, items in a wave, microseconds for a wave
GPU = 4, 4096, 40000
QUICK_GPU, SERIES = (4, 4096, 50), 10000
CASES: dict[str, tuple[int, list[Gpu]]] = {
    '64 waves, 2 equal GPUs': (512, [GPU]),
    '64 waves, 3 equal GPUs': (512, [GPU] * 2),
    '64 waves, 8 equal GPUs': (512, [GPU] * 7),
    '64 waves, and a GPU of 4 times the size': (512, [(16, 16384, 40000)]),
    '4 waves, and a GPU that is 10 times slower': (128, [(4, 4096, 400000)]),
    '1 wave, 3 equal GPUs': (64, [GPU] * 2),
}


def launch_ms(rig: Rig, mode: str, size: int, others: list[Gpu]) -> float:
    with contextlib.ExitStack() as stack:
        peers = [stack.enter_context(rig.gpu(f'g{i}', *gpu)) for i, gpu in enumerate(others)]
        stencil = stack.enter_context(Stencil(rig, mode, size, '--px-devices', 'all', peers=peers))
        stencil.step(6)
        times = [stencil.step(1) for _ in range(9)]
    return float(statistics.median(times))


def speed(rig: Rig) -> None:
    rig.environment.update(rig.set_speed('submitter', *GPU))
    for mode in 'staged', 'resident':
        alone = {size: launch_ms(rig, mode, size, []) for size in {size for size, _ in CASES.values()}}
        for name, (size, others) in CASES.items():
            took = launch_ms(rig, mode, size, others)
            print(f'{mode}, {name}: {took:.0f} ms, speed-up {alone[size] / took:.2f}', flush=True)


def series(rig: Rig, mode: str, where: str) -> tuple[float, str]:
    """Return the milliseconds of a series of short launches, and the hash of the grid."""
    with contextlib.ExitStack() as stack:
        peers = stack.enter_context(rig.gpus(1 + (where == 'killed'), *QUICK_GPU)) if where != 'local' else []
        options = ['--px-devices', 'all'] if where == 'local' else []
        stencil = stack.enter_context(Stencil(rig, mode, 16, *options, peers=peers))
        times = [stencil.step(SERIES) for _ in range(5)]
        if where == 'killed':
            threading.Timer(times[-1] / 2000, max(peers, key=rig.chunks).kill).start()
        times.append(stencil.step(SERIES))
        grid = stencil.end()
    return times[-1] if where == 'killed' else float(statistics.median(times[1:])), grid


def queue(rig: Rig) -> None:
    rig.environment.update(rig.set_speed('submitter', *QUICK_GPU), MOCK_GPU_QUEUES='1')
    plain_ms, expected = series(rig, 'plain', 'local')
    print(f'plain OpenCL: {plain_ms:.0f} ms', flush=True)
    for mode, where in (('queued', 'local'), ('queued', 'remote'), ('queued', 'killed'), ('resident', 'local'),
                        ('resident', 'remote')):
        took, found = series(rig, mode, where)
        if found != expected:
            sys.exit('the result differs from that of plain OpenCL')
        print(f'{mode}, {where}: {took:.0f} ms, {took / plain_ms:.2f} times plain OpenCL', flush=True)


def traffic(rig: Rig, size: int, n_workers: int, has_faults: bool) -> None:
    own = 'all' if n_workers == 2 else 'none'
    with rig.daemons(n_workers) as peers, Stencil(rig, 'resident', size, '--px-devices', own, peers=peers) as stencil:
        stencil.step(30)
        lost_bytes = rig.status(peers[0])['stats']['bytes_sent'] if has_faults else 0
        chunks = [rig.chunks(peer) for peer in peers]
        if has_faults:
            peers.pop(0).kill()
        stencil.step(30)
        peers[0].signal(signal.SIGSTOP if has_faults else signal.SIGCONT)
        stencil.step(40)
        found = stencil.end()
        peers[0].signal(signal.SIGCONT)
        through, total = stencil.grids_moved(peers)
    if found != stencil.expected():
        sys.exit('the result differs from that of plain OpenCL')
    print(f'{n_workers} workers{", with faults" * has_faults}: {through:.1f} grids through the submitter, '
          f'{total + lost_bytes / (4 * size ** 2):.1f} in all; chunks of the workers in 30 steps: {chunks}', flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument('measure', choices=['speed', 'queue', 'bytes'])
    parser.add_argument('--vendor', choices=['pocl', 'oclgrind'], default='pocl')
    parser.add_argument('--size', type=int, default=2048, help='of the grid, for bytes (default: 2048)')
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        rig = Rig(options.build, pathlib.Path(scratch), options.vendor, 'bench/stencil')
        if options.measure != 'bytes':
            (speed if options.measure == 'speed' else queue)(rig)
            return
        for n_workers, has_faults in (2, False), (3, False), (2, True), (3, True):
            traffic(rig, options.size, n_workers, has_faults)


if __name__ == '__main__':
    main()
