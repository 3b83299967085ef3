"""peerexec in its default configuration beside its rivals and the limits, in one run. It needs numpy and openssl.

    rivals.py BUILD_DIRECTORY [--repeats N] [--scale SHARE] [--only SYSTEM]... [--case NAME]...

Ray, Dask and TaskVine are measured if this Python has them, for example from conda-forge (ray-core, distributed,
ndcctools). The hosts are network namespaces without a route out. Each figure is the median time, with the CPU time of
the whole machine, and the ratio of our time to that of the best other system."""

import argparse
import collections
import contextlib
import importlib
import importlib.util
import math
import os
import pathlib
import socket
import ssl
import statistics
import subprocess
import sys
import tempfile
import time
import zlib
from collections.abc import Callable, Iterator
from typing import Any

import rival_systems
from rival_systems import NEAR, VALUE_BYTES, System, harness, nothing, sample, spin, step, zeros

numpy = importlib.import_module('numpy')
MB = 1_000_000
METG_EFFICIENCY = 0.5
TITLES = {'empty': '{} empty calls', 'arguments': '{} calls with an 8 MB argument',
          'broadcast': '{} MB broadcast to 100 calls', 'chain': 'a chain of {} calls on 50 MB',
          'tree': 'a tree of nested calls, for each {}', 'files': '{} commands, 5 MB in and out',
          'true': '{} x true on one host', 'sort': 'sort {} MB on one slot', 'sort-hosts': 'sort {} MB on three hosts',
          'remote-true': '{} x true on a second host', 'python-metg': 'METG from Python'}
SIZES = {'empty': 1000, 'arguments': 200, 'broadcast': 200, 'chain': 50, 'tree': 1000, 'files': 200, 'true': 2000,
         'sort': 500, 'sort-hosts': 500, 'remote-true': 2000, 'python-metg': 300}  # the last is ms per task length
CALLS, COMMANDS = ('empty', 'arguments', 'broadcast', 'chain', 'tree', 'python-metg'), ('remote-true', 'files')
OF_PEER_BENCH = {'call': 'call --hosts 2 --curve --sizes 64,65536,1048576', 'metg': 'metg --hosts 2',
                 'slots': 'slots --hosts 2'}
TLS_READER = '''import socket, ssl, sys
context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
context.check_hostname = False
context.load_verify_locations(sys.argv[3])
with context.wrap_socket(socket.create_connection((sys.argv[1], int(sys.argv[2])))) as link:
    room = bytearray(1 << 20)
    while link.recv_into(room):
        pass'''
Timed = Callable[[], contextlib.AbstractContextManager[None]]


def machine_cpu_s() -> float:
    user, nice, system, _, _, *interrupts = map(int, pathlib.Path('/proc/stat').read_text().split()[1:8])
    return (user + nice + system + sum(interrupts)) / os.sysconf('SC_CLK_TCK')


def efficiency(system: System, length_s: float, ideal_s: float) -> float:
    """Return the share of the time in which the two workers compute, if each gets calls for about `ideal_s`."""
    n_each, began = math.ceil(ideal_s / length_s), time.monotonic()
    system.map(spin, [length_s] * 2 * n_each)
    return n_each * length_s / (time.monotonic() - began)


def metg_s(efficiency_at: Callable[[float], float]) -> float:
    """Return the time per call, with its overhead, at an efficiency of 50 %: twice the length of such a call. The
    length is halved or doubled until the efficiency crosses 50 %, and then interpolated."""
    length_s = 0.002
    before = efficiency_at(length_s)
    factor = 0.5 if before >= METG_EFFICIENCY else 2
    while 1e-5 < length_s < 0.2:
        after = efficiency_at(length_s * factor)
        if (after >= METG_EFFICIENCY) != (before >= METG_EFFICIENCY):
            return 2 * length_s * factor ** ((before - METG_EFFICIENCY) / (before - after))
        length_s, before = length_s * factor, after
    raise RuntimeError('the efficiency does not cross 50 %; METG needs two idle CPUs')


class Suite:
    def __init__(self, options: argparse.Namespace, scratch: pathlib.Path) -> None:
        self.options, self.build, self.scratch = options, options.build, scratch
        self.figures: dict[str, dict[str, list[tuple[float, float]]]] = collections.defaultdict(dict)

    def wants(self, case: str) -> bool:
        return not self.options.case or case in self.options.case

    def size(self, case: str) -> int:
        return max(1, round(SIZES[case] * self.options.scale))

    @contextlib.contextmanager
    def timed(self, case: str, system: str, factor: float = 1) -> Iterator[None]:
        print(f'{system}: {case}'.ljust(30), end='\r', file=sys.stderr, flush=True)
        began, before = time.monotonic(), machine_cpu_s()
        yield
        figure = (time.monotonic() - began) * factor, (machine_cpu_s() - before) * factor
        self.figures[case].setdefault(system, []).append(figure)

    def rounds(self, case: str) -> range:
        return range(self.options.repeats if self.wants(case) else 0)

    def print(self) -> None:
        for case, systems in self.figures.items():
            unit = 'ms' if case == 'python-metg' else 's'
            print(f'\n{TITLES[case].format(self.size(case)):30}')
            medians = {name: [statistics.median(row[i] for row in rows) for i in (0, 1)]
                       for name, rows in systems.items()}
            for name, (took_s, cpu_s) in medians.items():
                times, ours = [row[0] for row in systems[name]], medians.get('peerexec')
                line = f'  {name:20}{took_s:7.2f} {unit} [{min(times):.2f} .. {max(times):.2f}]'
                line += f'{cpu_s:7.2f} CPU s' * (unit == 's')
                if ours and name != 'peerexec':
                    line += f'  ours: {ours[0] / took_s:.2f} x the time'
                    line += f', {ours[1] / max(cpu_s, 0.01):.2f} x the CPU time' * (unit == 's')
                print(line)

    # ---- on another host ----

    def measure_calls(self, name: str, system: System) -> None:
        if not any(map(self.wants, CALLS)):
            return
        for future in [system.submit(sample, system.submit(zeros, MB)) for _ in range(8)]:  # all workers have started
            system.get(future)
        for _ in self.rounds('empty'):
            numbers = list(range(self.size('empty')))
            with self.timed('empty', name):
                assert system.map(nothing, numbers) == numbers
        for _ in self.rounds('python-metg') if not name.startswith('TaskVine') else ():
            metg_ms = 1000 * metg_s(lambda length_s: efficiency(system, length_s, self.size('python-metg') / 1000))
            self.figures['python-metg'].setdefault(name, []).append((metg_ms, math.nan))
        for round_ in self.rounds('arguments'):
            arrays = [numpy.arange(MB) + round_ * MB + n for n in range(self.size('arguments'))]
            with self.timed('arguments', name):
                found = system.map(sample, arrays)
            assert found == list(map(sample, arrays))
            del arrays
        for round_ in self.rounds('broadcast'):
            array = numpy.arange(self.size('broadcast') * MB // 8) + round_
            with self.timed('broadcast', name):
                shared = system.share(array)
                found = system.map(sample, [shared] * 100)
            assert found == [sample(array)] * 100
            del shared
        for _ in self.rounds('chain'):
            with self.timed('chain', name):
                value = system.submit(zeros, VALUE_BYTES)
                for _ in range(self.size('chain')):
                    value = system.submit(step, value)
                assert system.get(system.submit(sample, value)) == self.size('chain')
        for _ in self.rounds('tree') if system.tree else ():
            n_calls = 2 ** (system.depth + 1) - 1
            with contextlib.suppress(TimeoutError), self.timed('tree', name, self.size('tree') / n_calls):
                assert system.tree and system.tree(system.depth) == n_calls

    def measure_commands(self, name: str, system: System) -> None:
        """Each round has new file contents, so that no cache helps."""
        if not (system.run_true and system.filter_files and any(map(self.wants, COMMANDS))):
            return
        system.run_true(4)  # the worker is ready
        for _ in self.rounds('remote-true'):
            with self.timed('remote-true', name):
                system.run_true(self.size('remote-true'))
        for _ in self.rounds('files'):
            with tempfile.TemporaryDirectory(dir=self.scratch) as directory:
                paths = [pathlib.Path(directory, str(n)) for n in range(self.size('files'))]
                for path in paths:
                    path.write_bytes(numpy.random.default_rng().bytes(5 * MB))
                with self.timed('files', name):
                    system.filter_files(paths)
                assert all(pathlib.Path(f'{path}.out').read_bytes() == path.read_bytes().replace(b'a', b'b')
                           for path in paths)

    def measure_tls(self, far: Any) -> None:
        (key, certificate), context = rival_systems.certify(self.scratch, far), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        block = os.urandom(8 * MB)
        for _ in self.rounds('arguments'):
            with socket.create_server((NEAR, 0)) as door, \
                    harness.start(sys.executable, '-c', TLS_READER, *door.getsockname(), certificate, host=far), \
                    context.wrap_socket(door.accept()[0], server_side=True) as link, \
                    self.timed('arguments', 'one TLS connection'):
                for _ in range(self.size('arguments')):
                    link.sendall(block)

    def measure_systems(self, far: Any) -> None:
        for name, needs, opened in rival_systems.ALL:
            if self.options.only and name not in self.options.only or not importlib.util.find_spec(needs):
                continue
            with tempfile.TemporaryDirectory() as scratch, opened(self.build, pathlib.Path(scratch), far) as system:
                self.measure_calls(name, system)
                self.measure_commands(name, system)
        self.measure_tls(far)

    # ---- beside plain programs ----

    def measure_true(self) -> None:
        slots, lines = str(os.cpu_count()), ''.join(f'{number}\n' for number in range(self.size('true')))
        for _ in self.rounds('true'):
            for name, words in ('peerexec', [self.build / 'tools/peer-run', '--cluster', 'none', '--']), \
                    ('xargs -P', ['xargs', '-P', slots, '-n', '1']):
                with self.timed('true', name):
                    subprocess.run([*words, 'true'], input=lines, text=True, check=True)

    def measure_sort(self, hosts: list[Any]) -> None:
        source, target, key = self.scratch / 'from', self.scratch / 'to', self.scratch / 'key'
        source.write_bytes(numpy.random.default_rng(1).bytes(self.size('sort') * MB))
        harness.run(self.build / 'tools/peerd', '--new-key', key)
        records, sums = [self.build / 'examples/records', '--px-slots', 1], set()
        with harness.workers(self.build, self.scratch, hosts, '--key', key, slots=1) as peers:
            for case, options in ('sort', ['--px-cluster', 'none']), \
                    ('sort-hosts', ['--px-key', key, '--px-join', peers[0].address]):
                for _ in self.rounds(case):
                    for name, words in ('peerexec', records + options), ('radix sort', [self.build / 'bench/radix']):
                        with self.timed(case, name):
                            harness.run(*words, source, target, check=True)
                        sums.add(zlib.crc32(numpy.memmap(target, mode='r')))
                        target.unlink()
        assert len(sums) == 1


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--repeats', type=int, default=3)
    parser.add_argument('--scale', type=float, default=1, help='of the size of each case')
    parser.add_argument('--only', action='append', choices=[name for name, _, _ in rival_systems.ALL])
    parser.add_argument('--case', action='append', choices=[*SIZES, *OF_PEER_BENCH])
    options = parser.parse_args()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan:
        suite, hosts = Suite(options, pathlib.Path(scratch)), [lan.host(), lan.host()]
        harness.ip(f'addr add {NEAR}/24 dev lan')
        if any(map(suite.wants, CALLS + COMMANDS)):
            suite.measure_systems(hosts[0])
        suite.measure_true()
        if suite.wants('sort') or suite.wants('sort-hosts'):
            suite.measure_sort(hosts)
        suite.print()
    for case in filter(suite.wants, OF_PEER_BENCH):
        print(flush=True)
        subprocess.run([options.build / 'tools/peer-bench', *OF_PEER_BENCH[case].split(), '--repeats',
                        str(options.repeats)], check=True)


if __name__ == '__main__':
    main()
