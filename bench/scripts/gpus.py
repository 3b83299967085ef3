#!/usr/bin/env python3
"""Measure launches on several OpenCL devices, each in a peer of its own on this host.

speed: the speedup of a launch on mock GPUs (bench/mock_gpu.c), which sleep for each wave of work items, over the
submitter's GPU alone. Six launches to learn from are not measured.

queue: the milliseconds for 10,000 launches of 0.05 ms on a mock GPU with a queue, in plain OpenCL, on the submitter's
device, and on that of another peer. One series to learn from is not measured. At last, the peer that has the grid is
killed in the middle of a series, and a second one takes over. Each result is compared with that of plain OpenCL.

bytes: the traffic of 100 steps of the stencil, in grids. In the run with faults, one worker is killed after 30 steps,
and another is frozen after 60. Each result is compared with that of plain OpenCL."""

import contextlib
import pathlib
import signal
import statistics
import sys
import tempfile
import threading

import page_section
from page_section import Figures

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
from device_rig import Rig, Stencil  # noqa: E402

Gpu = tuple[int, int, int]  # compute units, items in a wave, microseconds for a wave
GPU = 4, 4096, 40000
QUICK_GPU, SERIES = (4, 4096, 50), 10000
CASES: dict[str, tuple[int, list[Gpu]]] = {
    '64 waves, 2 equal GPUs': (512, [GPU]),
    '64 waves, 3 equal GPUs': (512, [GPU] * 2),
    '64 waves, 8 equal GPUs': (512, [GPU] * 7),
    '64 waves, a second GPU of 4 times the size': (512, [(16, 16384, 40000)]),
    '4 waves, a second GPU that is 10 times slower': (128, [(4, 4096, 400000)]),
    '1 wave, 3 equal GPUs': (64, [GPU] * 2),
}


def launches_ms(rig: Rig, mode: str, size: int, others: list[Gpu], repeats: int) -> list[float]:
    with contextlib.ExitStack() as stack:
        peers = [stack.enter_context(rig.gpu(f'g{i}', *gpu)) for i, gpu in enumerate(others)]
        stencil = stack.enter_context(Stencil(rig, mode, size, '--px-devices', 'all', peers=peers))
        stencil.step(6)
        times = [stencil.step(1) for _ in range(repeats)]
    return times


def speed(rig: Rig, repeats: int, figures: Figures) -> None:
    rig.environment.update(rig.set_speed('submitter', *GPU))
    for mode, panel in ('staged', 'Speedup with arrays'), ('resident', 'Speedup with resident buffers'):
        alone = {size: statistics.median(launches_ms(rig, mode, size, [], repeats))
                 for size in {size for size, _ in CASES.values()}}
        for name, (size, others) in CASES.items():
            figures.add(panel, name, *(alone[size] / took for took in launches_ms(rig, mode, size, others, repeats)))


def series(rig: Rig, mode: str, where: str, repeats: int) -> tuple[list[float], str]:
    """Return the milliseconds of each series of short launches, and the hash of the grid."""
    with contextlib.ExitStack() as stack:
        peers = stack.enter_context(rig.gpus(1 + (where == 'killed'), *QUICK_GPU)) if where != 'local' else []
        options = ['--px-devices', 'all'] if where == 'local' else []
        stencil = stack.enter_context(Stencil(rig, mode, 16, *options, peers=peers))
        times = [stencil.step(SERIES) for _ in range(repeats)]
        if where == 'killed':
            threading.Timer(times[-1] / 2000, max(peers, key=rig.chunks).kill).start()
        times.append(stencil.step(SERIES))
        grid = stencil.end()
    return times[-1 if where == 'killed' else 1:], grid


def queue(rig: Rig, repeats: int, figures: Figures) -> None:
    rig.environment.update(rig.set_speed('submitter', *QUICK_GPU), MOCK_GPU_QUEUES='1')
    panel = f'{SERIES:,} launches'
    plain, expected = series(rig, 'plain', 'local', repeats)
    for mode, function in ('queued', 'px_kernel_enqueue'), ('resident', 'px_kernel_launch'):
        for where in 'local', 'remote', *['killed'] * (mode == 'queued'):
            times, found = series(rig, mode, where, repeats)
            if found != expected:
                sys.exit('the result differs from that of plain OpenCL')
            figures.add(panel, f'`{function} ()`, {where} device', *times)
    figures.add(panel, 'plain OpenCL', *plain)


def grids_moved(rig: Rig, size: int, n_workers: int, has_faults: bool) -> tuple[float, float]:
    """Return the traffic through the submitter, and that of all hosts."""
    own = 'all' if n_workers == 2 else 'none'
    with rig.daemons(n_workers) as peers, Stencil(rig, 'resident', size, '--px-devices', own, peers=peers) as stencil:
        stencil.step(30)
        lost_bytes = rig.status(peers[0])['stats']['bytes_sent'] if has_faults else 0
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
    return through, total + lost_bytes / (4 * size ** 2)


def traffic(rig: Rig, size: int, repeats: int, figures: Figures) -> None:
    for row, n_workers, has_faults in [('the submitter and two workers', 2, False), ('three workers', 3, False),
                                       ('three workers, one killed and one frozen', 3, True)] * repeats:
        through, total = grids_moved(rig, size, n_workers, has_faults)
        figures.add('Grids through the submitter', row, through)
        figures.add('Grids in all', row, total)


def main() -> None:
    parser = page_section.parser(__doc__)
    parser.add_argument('measure', choices=['speed', 'queue', 'bytes'])
    parser.add_argument('--vendor', choices=['pocl', 'oclgrind'], default='pocl')
    parser.add_argument('--size', type=int, default=2048, help='of the grid, for bytes (default: 2048)')
    options, figures = parser.parse_args(), Figures()
    with tempfile.TemporaryDirectory() as scratch:
        rig = Rig(options.build, pathlib.Path(scratch), options.vendor, 'bench/stencil')
        if options.measure == 'bytes':
            traffic(rig, options.size, options.repeats, figures)
        else:
            (speed if options.measure == 'speed' else queue)(rig, options.repeats, figures)
    figures.write(options.json)


if __name__ == '__main__':
    main()
