"""The three examples whose results stay, beside Dask if this Python has it. It needs numpy.

    data.py BUILD_DIRECTORY [--scale SHARE] [--mbit RATE] [--only NAME]

Three hosts of one slot are network namespaces. The first has the files, and Dask's scheduler and client. Bytes are
those that all hosts have sent. The least is what a placement needs that knows everything and gives each host a third of
the work. Each runs a second time, in which one host is killed after half of the time of the first."""

import argparse
import collections
import contextlib
import importlib.util
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Iterator
from typing import Any

from rival_isolation import isolate

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
import harness  # noqa: E402

numpy = importlib.import_module('numpy')
PIECE, BUCKETS, WIDTH, HEIGHT, GIVE_UP_S, PATIENCE_S = 16_000_000, 32, 1600, 1200, 240, 40
N_RECORDS, N_WORDS, N_DIFFERENT, N_PICTURES = 20_000_000, 24_000_000, 200_000, 1000
Started = tuple[list[Any], int]  # the command that runs an example, and the process to kill


# ---- the same with Dask -----------------------------------------------------------------------------------

def cut(piece: bytes, borders: Any) -> list[Any]:
    records = numpy.frombuffer(piece, 'S100')
    buckets = numpy.searchsorted(borders, records, 'right').astype('u2')
    order = numpy.argsort(buckets, kind='stable')
    ends = numpy.searchsorted(buckets[order], range(1, len(borders) + 1))
    return [part.copy() for part in numpy.split(records[order], ends)]


def sort(parts: list[Any]) -> Any:
    return numpy.sort(numpy.concatenate(parts))


def count(piece: bytes) -> list[dict[bytes, int]]:
    buckets: list[dict[bytes, int]] = [{} for _ in range(BUCKETS)]
    for word, n in collections.Counter(piece.split()).items():
        buckets[zlib.crc32(word) % BUCKETS][word] = n
    return buckets


def add_up(parts: list[dict[bytes, int]]) -> tuple[int, int]:
    total: collections.Counter[bytes] = collections.Counter()
    for part in parts:
        total.update(part)
    return sum(total.values()), len(total)


def draw(number: int) -> Any:
    y, x = numpy.ogrid[:HEIGHT, :WIDTH]
    return (((x * x).astype('u4') + (y * y).astype('u4')) // (number + 64)).astype('u1')


def blur(picture: Any) -> Any:
    made, wide = picture.copy(), picture.astype('u2')
    made[1:-1, 1:-1] = (wide[:-2, 1:-1] + wide[2:, 1:-1] + wide[1:-1, :-2] + wide[1:-1, 2:]) // 4
    return made


def edges(picture: Any) -> int:
    return int((abs(numpy.diff(picture.astype('i2'))) > 32).sum())


def read(path: str, at: int) -> bytes:
    with open(path, 'rb') as file:
        file.seek(at)
        return file.read(PIECE)


def with_dask(scheduler: str, name: str, *words: str) -> None:
    """Only the worker of the first host reads the file. Scattered pieces would not survive a lost host."""
    delayed = importlib.import_module('dask').delayed
    with importlib.import_module('distributed').Client(scheduler) as client:
        if name == 'pictures':
            found = client.compute([delayed(edges)(delayed(blur)(delayed(draw)(n))) for n in range(int(words[0]))])
            print(sum(client.gather(found)), 'edges')
            return
        places = range(0, os.path.getsize(words[0]), PIECE)
        pieces = [client.submit(read, words[0], at, workers='h0') for at in places]
        if name == 'words':
            counted = [delayed(count, nout=BUCKETS)(piece) for piece in pieces]
            found = client.gather(client.compute([delayed(add_up)(list(parts)) for parts in zip(*counted)]))
            print('{} words, {} different'.format(*map(sum, zip(*found))))
            return
        records = numpy.memmap(words[0], 'S100', 'r')
        borders = delayed(numpy.sort(records[::max(1, len(records) // (32 * len(places)))])[32::32][:len(places) - 1])
        cuts = [delayed(cut, nout=len(places))(piece, borders) for piece in pieces]
        with open(words[1], 'wb') as file:
            for future in client.compute([delayed(sort)(list(parts)) for parts in zip(*cuts)]):
                file.write(future.result().data)
        print(len(records), 'records')


@contextlib.contextmanager
def dask_cluster(hosts: list[Any], scratch: pathlib.Path) -> Iterator[Started]:
    isolate()
    address, quiet = f'tcp://{hosts[0].address}:8786', {'stderr': subprocess.DEVNULL, 'cwd': scratch}
    started = [harness.start(sys.executable, '-m', 'distributed.cli.dask_scheduler', '--no-dashboard',
                             '--host', address, host=hosts[0], **quiet)]
    started += [harness.start(sys.executable, '-m', 'distributed.cli.dask_worker', address, '--name', f'h{number}',
                              '--nthreads', 1, '--no-nanny', '--no-dashboard', '--memory-limit', 0, host=host, **quiet)
                for number, host in enumerate(hosts)]
    try:
        harness.run(sys.executable, '-c', f'import distributed; distributed.Client("{address}").wait_for_workers(3)',
                    host=hosts[0])
        yield [sys.executable, os.path.abspath(__file__), '--client', address], started[-1].pid
    finally:
        for process in started:
            process.kill()
            process.wait()


# ---- measuring --------------------------------------------------------------------------------------------

@contextlib.contextmanager
def our_cluster(build: pathlib.Path, hosts: list[Any], scratch: pathlib.Path, name: str) -> Iterator[Started]:
    key = scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with harness.workers(build, scratch, hosts[1:], '--key', key, slots=1) as peers:
        options = '--px-slots', 1, '--px-key', key, '--px-join', peers[0].address
        yield [build / 'examples' / name, *options], peers[1].process.pid


def sent_bytes() -> int:
    lines = pathlib.Path('/proc/self/net/dev').read_text().replace(':', ' ').splitlines()
    return sum(int(line.split()[1]) for line in lines if line.split()[0].startswith('port'))


def measure(command: list[Any], host: Any, victim: int, kill_s: float) -> tuple[float, int, str]:
    """Return seconds, bytes, and the beginning of the output with a checksum of a sorted file."""
    began, before = time.monotonic(), sent_bytes()
    with harness.start(*command, host=host, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as job:
        with contextlib.suppress(subprocess.TimeoutExpired):
            job.wait(kill_s or GIVE_UP_S)
        if kill_s:
            harness.signal_all([victim, *harness.descendants_of(victim)], signal.SIGKILL)
            with contextlib.suppress(subprocess.TimeoutExpired):
                job.wait(4 * kill_s + PATIENCE_S)
        job.kill()
        took_s, n_bytes, said = time.monotonic() - began, sent_bytes() - before, job.stdout.read().strip().split(';')[0]
    if said.endswith('records'):
        said += f', crc {zlib.crc32(numpy.memmap(command[-1], mode="r")):08x}'
        os.remove(command[-1])
    return took_s, n_bytes, said or 'not done'


def prepare(name: str, scale: float, scratch: pathlib.Path) -> tuple[list[Any], float]:
    """Return the arguments of an example, and the least bytes. Two thirds of each step's inputs have to travel."""
    chance, path = numpy.random.default_rng(1), scratch / 'from'
    if name == 'pictures':
        return [int(N_PICTURES * scale)], 0
    n_pieces = max(1, int((100 * N_RECORDS if name == 'records' else 8 * N_WORDS) * scale / PIECE))
    words = numpy.array([b'%07d ' % n for n in range(N_DIFFERENT)])
    with path.open('wb') as file:
        for _ in range(n_pieces):
            file.write(chance.bytes(PIECE) if name == 'records' else chance.choice(words, PIECE // 8).data)
    size = n_pieces * PIECE
    if name == 'records':
        return [path, scratch / 'to'], 2 * size
    return [path], 2 / 3 * (size + -(-size // (16 << 20)) * N_DIFFERENT * 32)


def compare(build: pathlib.Path, hosts: list[Any], name: str, scale: float, scratch: pathlib.Path) -> bool:
    words, least = prepare(name, scale, scratch)
    answers = set()
    for rival in ['peerexec', 'Dask'][:1 + bool(importlib.util.find_spec('distributed'))]:
        took_s = 0.0
        for fault in 'no fault', 'one killed':
            with our_cluster(build, hosts, scratch, name) if rival == 'peerexec' else dask_cluster(hosts, scratch) \
                    as (command, victim):
                command += [name, *words] if rival == 'Dask' else words
                took_s, n_bytes, said = measure(command, hosts[0], victim, took_s / 2)
            answers |= {said} - {'not done'} if rival == 'Dask' else {said}
            share = f'{n_bytes / least:.2f} of the least' if least else ''
            print(f'{name:9}{rival:9}{fault:11}{took_s:6.1f} s {n_bytes / 1e6:7.1f} MB {share:18} {said}', flush=True)
    return len(answers) == 1


def main() -> int:
    if sys.argv[1:2] == ['--client']:
        with_dask(*sys.argv[2:])
        return 0
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--scale', type=float, default=1)
    parser.add_argument('--mbit', type=int, default=0)
    parser.add_argument('--only', choices=['records', 'words', 'pictures'])
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        hosts = [lan.host() for _ in range(3)]
        for host in hosts if options.mbit else ():
            harness.run(*f'tc qdisc add dev eth0 root tbf rate {options.mbit}mbit burst 1mb latency 50ms'.split(),
                        host=host, check=True)
        names = [options.only] if options.only else ['records', 'words', 'pictures']
        agree = [compare(options.build, hosts, name, options.scale, pathlib.Path(directory)) for name in names]
    return 0 if all(agree) else 1


if __name__ == '__main__':
    sys.exit(main())
