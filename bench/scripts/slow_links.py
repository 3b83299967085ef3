#!/usr/bin/env python3
"""Measure loops with large inputs, and a large file, between hosts whose links have a rate (tc tbf).

    python3 bench/scripts/slow_links.py BUILD [--repeats N] [--only loops|file|compression] [--mbit N] [--seconds S]

Loops: twelve cells of tests/sim/matrix.c, each alone and beside two helpers, in turns. Every host has one slot, and
subtasks sleep. Each run is a new process, which knows nothing of links or tasks. The ideal gain is that of helpers and
a link that never wait: 1 + min (helpers, run time x rate / bytes).

File: a command at another host with a file of --with, beside a plain TCP connection and a copy on the disk.

Compression: a command at another host reads text, random data, or this Python's standard library file by file. The time
and the bytes on the link are divided by those of a plain TCP connection that sends the same bytes as one file. The
time of a run that reads nothing is subtracted. The data is cut to what the link sends plainly in S seconds (default 4).
The last column is the same time ratio for the transport alone, without files and commands, in messages of 1 MiB.

Needs root, or namespaces for users. Exit: 0; 1 a loop took over 1.1 times its time alone; 2 usage."""

import argparse
import os
import pathlib
import random
import shutil
import statistics
import sys
import sysconfig
import tempfile
import time
from typing import Any, Callable

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/cluster/network'))

import harness  # noqa: E402
from harness import Lan, Masked, Peerd, run  # noqa: E402
from links import read  # noqa: E402

KB, MB, HELPERS, PORT = 1000, 1000 * 1000, 2, 7000
# subtasks, ms of each, bytes of each input, Mbit/s
CELLS = [(3000, 1, KB, 10), (3000, 1, 64 * KB, 100), (3000, 1, 64 * KB, 1000), (400, 10, 64 * KB, 10),
         (400, 10, 64 * KB, 100), (400, 10, MB, 100), (400, 10, MB, 1000), (60, 100, MB, 100),
         (60, 100, 8 * MB, 1000), (12, 200, 40 * MB, 100), (4, 1000, 64 * MB, 10), (18, 1000, 64 * MB, 1000)]
FILE_MIB, FILE_MBITS = 900, (1000, 0)
COMPRESSION_MBITS, COMPRESSION_BYTES_MAX = (10, 100, 1000, 0), 400 * MB
RECEIVE = f'''import socket
server = socket.create_server(("", {PORT + 1}))
print(flush=True)
link, room = server.accept()[0], bytearray(1 << 20)
while link.recv_into(room): pass'''
SEND = f'''import socket, sys
link = socket.create_connection((sys.argv[1], {PORT + 1}))
link.sendfile(open(sys.argv[2], "rb"))
link.shutdown(socket.SHUT_WR)
link.recv(1)'''


def set_rate(lan: Any, mbit: int) -> None:
    """Give every host this rate for what it sends; 0 = any rate."""
    for host in lan.hosts:
        run('tc', 'qdisc', 'del', 'dev', 'eth0', 'root', host=host)
        burst = max(4096, mbit * MB // 8 // 1000)
        if mbit and run('tc', 'qdisc', 'add', 'dev', 'eth0', 'root', 'tbf', 'rate', f'{mbit}mbit', 'burst', burst,
                        'latency', '50ms', host=host).returncode:
            sys.exit('links.py: tc cannot limit the rate of a link: install iproute2')


def timed(action: Callable[[], Any]) -> float:
    began = time.monotonic()
    done = action()
    if getattr(done, 'returncode', 0):
        raise RuntimeError(done)
    return time.monotonic() - began


def measure_loops(build: pathlib.Path, lan: Any, joins: list[Any], repeats: int) -> bool:
    fine = True
    print('subtasks    ms     bytes Mbit/s  alone s  helped s  of alone  ideal gain  of it')
    for count, ms, size, mbit in CELLS:
        set_rate(lan, mbit)
        times: list[list[float]] = [[], []]
        for turn in range(2 * repeats):
            cluster = joins if turn % 2 else ['--cluster', 'none']
            done = run(build / 'tools/peer-run', '--quiet', '--slots', 1, *cluster,
                       build / 'tests/cluster/work.so', 'loads', f'{count} {ms * 1000} {size} 16 0', host=lan.hosts[0])
            times[turn % 2].append(read(done, count, 'a loop')[1])
        alone, helped = (statistics.median(each) for each in times)
        ideal = 1 + min(HELPERS, alone / count * mbit * MB / 8 / size)
        fine &= helped <= 1.1 * alone
        print(f'{count:8} {ms:5} {size:9} {mbit:6} {alone:8.2f} {helped:9.2f} {helped / alone:9.2f} {ideal:11.2f} '
              f'{alone / helped / ideal:6.2f}', flush=True)
    return fine


def plain_s(lan: Any, path: pathlib.Path) -> float:
    with harness.start(sys.executable, '-c', RECEIVE, host=lan.hosts[1], stdout=-1) as receiver:
        receiver.stdout.readline()
        return timed(lambda: run(sys.executable, '-c', SEND, lan.hosts[1].address, path, host=lan.hosts[0]))


def copy(path: pathlib.Path) -> None:
    with open(path, 'rb') as source, tempfile.TemporaryFile(dir=path.parent) as target:
        shutil.copyfileobj(source, target, 1 << 20)
        os.fsync(target.fileno())


def measure_file(build: pathlib.Path, lan: Any, joins: list[Any], folder: pathlib.Path, repeats: int) -> None:
    path = folder / 'large'
    print('  MiB Mbit/s  disk MB/s  link MB/s  --with MB/s  of the slower')
    for mbit in FILE_MBITS:
        set_rate(lan, mbit)
        rates = []
        for _ in range(repeats):
            with open(path, 'wb') as file:  # other bytes each time: hosts keep what they have got
                file.writelines([os.urandom(1 << 20)] * FILE_MIB)
                os.fsync(file.fileno())
            times = timed(lambda: copy(path)), plain_s(lan, path), timed(lambda: run(
                build / 'tools/peer-run', *joins, '--not-here', '--with', path.name, '--', 'test -s {}', ':::',
                path.name, host=lan.hosts[0], cwd=folder))
            rates.append([(FILE_MIB << 20) / MB / each for each in times])
        disk, link, ours = (float(statistics.median(each)) for each in zip(*rates))
        print(f'{FILE_MIB:5} {mbit or "-":>6} {disk:10.0f} {link:10.0f} {ours:12.0f} {ours / min(disk, link):14.2f}',
              flush=True)


def sent_bytes(host: Any) -> int:
    return int(run('awk', '/eth0:/ { print $10 }', '/proc/net/dev', host=host).stdout)


def write_data(kind: str, directory: pathlib.Path, size: int) -> int:
    """Write about `size` bytes, and return how many. Each file is new to the worker's cache."""
    library = pathlib.Path(sysconfig.get_path('stdlib'))
    paths = sorted(path for path in library.rglob('*.py' if kind == 'text' else '*')
                   if path.is_file() and 'site-packages' not in path.parts)
    random.Random(1).shuffle(paths)
    directory.mkdir()
    written = 0
    if kind == 'environment':
        for number, path in enumerate(paths):
            if written + path.stat().st_size <= size:
                written += (directory / str(number)).write_bytes(os.urandom(4) + path.read_bytes())
        return written
    with open(directory / 'one', 'wb') as file:
        while written < size:
            for path in paths:
                content = os.urandom(4) + path.read_bytes() if kind == 'text' else os.urandom(MB)
                written += file.write(content[:size - written])
                if written == size:
                    break
    return written


def measure_compression(build: pathlib.Path, lan: Any, joins: list[Any], folder: pathlib.Path, given: Any) -> None:
    def read_remotely() -> float:
        return timed(lambda: run(build / 'tools/peer-run', *joins, '--need', 'name=helper1', '--',
                                 'find {} -type f | xargs -r cat >/dev/null', ':::', 'data',
                                 host=lan.hosts[0], cwd=folder))

    def transport_s() -> float:
        words = build / 'tests/cluster/transfer', joins[1], f'tcp://{lan.hosts[1].address}:{PORT + 2}', 0
        with harness.start(*words, host=lan.hosts[1], stdout=-1) as receiver:
            try:
                receiver.stdout.readline()
                return float(run(*words, whole, 1 << 20, 4, host=lan.hosts[0], check=True).stdout)
            finally:
                receiver.kill()

    print('data        Mbit/s     MB  files  plain s  ours s  of plain time  of plain bytes  transport alone')
    data, whole = folder / 'data', folder.parent / 'whole'
    for mbit in COMPRESSION_MBITS if given.mbit is None else [given.mbit]:
        set_rate(lan, mbit)
        data.mkdir()
        empty_s = min(read_remotely() for _ in range(3))
        data.rmdir()
        for kind in 'text', 'environment', 'random':
            rows = []
            for _ in range(given.repeats):
                size = write_data(kind, data, min(int((mbit or 1000) * MB / 8 * given.seconds), COMPRESSION_BYTES_MAX))
                files = list(data.iterdir())
                with open(whole, 'wb') as file:
                    file.writelines(path.read_bytes() for path in files)
                os.sync()
                before = sent_bytes(lan.hosts[0])
                plain, between = plain_s(lan, whole), sent_bytes(lan.hosts[0])
                rows.append((plain, read_remotely() - empty_s,
                             (sent_bytes(lan.hosts[0]) - between) / (between - before), transport_s()))
                shutil.rmtree(data)
            plain, ours, share, alone = (float(statistics.median(each)) for each in zip(*rows))
            print(f'{kind:11} {mbit or "-":>6} {size / MB:6.1f} {len(files):6} {plain:8.2f} {ours:7.2f} '
                  f'{ours / plain:14.2f} {share:15.2f} {alone / plain:16.2f}', flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__.splitlines()[2].strip())
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--only', choices=('loops', 'file', 'compression'))
    parser.add_argument('--mbit', type=int)
    parser.add_argument('--seconds', type=float, default=4)
    given = parser.parse_args()
    harness.enter_own_network()
    build, fine = given.build.resolve(), True
    with Lan() as lan, tempfile.TemporaryDirectory() as directory:
        key, folder = pathlib.Path(directory, 'key'), pathlib.Path(directory, 'files')
        folder.mkdir()
        os.environ['XDG_CACHE_HOME'] = directory
        run(build / 'tools/peerd', '--new-key', key)
        hosts = [lan.host() for _ in range(1 + HELPERS)]
        joins = ['--key', key, '--join', f'tcp://{hosts[1].address}:{PORT}']

        def helper(number: int) -> Any:
            return Peerd(build, directory, f'helper{number}', '--listen', f'tcp://{hosts[number].address}:{PORT}',
                         *joins[:2 * number], host=Masked(hosts[number], folder), modules=('tests/cluster/work.so',))
        with helper(1), helper(2):
            if given.only in (None, 'loops'):
                fine = measure_loops(build, lan, joins, given.repeats)
            if given.only in (None, 'file'):
                measure_file(build, lan, joins, folder, given.repeats)
            if given.only in (None, 'compression'):
                measure_compression(build, lan, joins, folder, given)
    return 0 if fine else 1


if __name__ == '__main__':
    sys.exit(main())
