"""Large files between two hosts: they arrive whole, and take little memory at each end.

    files.py BUILD_DIRECTORY [MIB]      writes TAP; only where network namespaces are permitted

The same bytes also go over a plain TCP connection on the same link, to compare."""

import hashlib
import os
import pathlib
import re
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MIB = int(sys.argv[2]) if len(sys.argv) > 2 else 150
MORE_MIB_MAX = 50  # memory of a process, compared with one that carries a small file
SEND = 'import socket, sys; s = socket.create_connection((sys.argv[1], 7777)); s.sendfile(open(sys.argv[2], "rb"))'
RECEIVE = '''
import socket, sys, time
listener = socket.create_server(("", 7777))
print("ready", flush=True)
link = listener.accept()[0]
start = time.monotonic()
with open(sys.argv[1], "wb") as file:
    while piece := link.recv(1 << 20):
        file.write(piece)
print(time.monotonic() - start)
'''


def digest(path):
    with open(path, 'rb') as file:
        return hashlib.file_digest(file, 'sha256').hexdigest()


def make(path, mib):
    """Bytes that no two parts have in common."""
    with open(path, 'wb') as file:
        for _ in range(mib):
            file.write(os.urandom(1 << 20))
        file.write(b'the last part is shorter')


def peak_mib(pid):
    """The most memory that a process has had, without files that it maps."""
    return int(re.search(r'VmHWM:\s*(\d+)', pathlib.Path(f'/proc/{pid}/status').read_text()).group(1)) >> 10


def environment(home):
    home.mkdir()
    return {**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(home)}


def over_tcp(hosts, file, copy):
    """Seconds that the file takes."""
    receiver = harness.start(sys.executable, '-c', RECEIVE, copy, host=hosts[1], stdout=-1)
    receiver.stdout.readline()
    harness.run(sys.executable, '-c', SEND, hosts[1].address, file, host=hosts[0])
    seconds = float(receiver.stdout.read())
    receiver.wait()
    copy.unlink()
    return seconds


def visit(scratch, hosts, key, name, command):
    """Run `command (address)` on the first host, with a peer on the second one. Return what it has printed, and the
    memory of both."""
    with Peerd(BUILD, scratch, f'{name}-far', '--listen', f'tcp://{hosts[1].address}:*', '--key', key, host=hosts[1],
               modules=(), env=environment(scratch / f'{name}-home')) as far:
        measured = harness.start(sys.executable, '-c', MEASURE, *command(far.address), host=hosts[0], stdout=-1,
                                 stderr=-1, env=environment(scratch / f'{name}-near'), cwd=scratch)
        output, errors = measured.communicate()
        far_mib = peak_mib(far.process.pid)
    if measured.returncode or errors:
        return [errors], []
    *words, near_kib = output.split()
    return words, [int(near_kib) >> 10, far_mib]


def by_tasks(scratch, hosts, key, mib):
    """Return whether the file comes back, the seconds of each way, and the memory at each end."""
    name = f'task{mib}'
    make(scratch / name, mib)
    words, memory = visit(scratch, hosts, key, name, lambda address: [
        BUILD / 'tests/cluster/courier', '--px-join', address, '--px-key', key, name, f'{name}.back'])
    good = len(words) == 2 and digest(scratch / name) == digest(scratch / f'{name}.back')
    return good, words, memory


def by_command(scratch, hosts, key, mib):
    """The same for the manual's way, with the seconds of the whole command."""
    name = f'command{mib}'
    make(scratch / name, mib)
    start = time.monotonic()
    words, memory = visit(scratch, hosts, key, name, lambda address: [
        BUILD / 'tools/peer-run', '--key', key, '--join', address, '--not-here', '--return', '*.out', '--', 'cp', '{}',
        '{}.out', ':::', name])
    seconds = time.monotonic() - start
    out = scratch / f'{name}.out'
    return not words and out.exists() and digest(scratch / name) == digest(out), words or [seconds], memory


def by_output(scratch, hosts, key):
    """Return whether all that a command has printed arrives: more than a result may have."""
    file = scratch / 'printed'
    make(file, 80)
    with Peerd(BUILD, scratch, 'printer', '--listen', f'tcp://{hosts[1].address}:*', '--key', key, host=hosts[1],
               modules=(), env=environment(scratch / 'printer-home')) as far:
        done = harness.run(BUILD / 'tools/peer-run', '--key', key, '--join', far.address, '--not-here', '--',
                           'cat {}; cat {} >&2', ':::', file.name, host=hosts[0], text=False, cwd=scratch,
                           env=environment(scratch / 'printer-near'))
    return done.stdout == file.read_bytes() == done.stderr, (done.returncode, len(done.stdout), done.stderr[-500:])


MEASURE = '''
import resource, subprocess, sys
code = subprocess.run(sys.argv[1:]).returncode
print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)
sys.exit(code)
'''


def compare(small, large, what):
    """A small file shows what the processes take anyway."""
    yield small[0], f'a small file goes to another host and comes back by {what}', small
    yield large[0], f'so does one of {MIB} MiB', large
    if small[0] and large[0]:
        more = [mib - before for mib, before in zip(large[2], small[2])]
        print(f'# {MIB} MiB by {what}: {", ".join(f"{float(seconds):.1f} s" for seconds in large[1])}; '
              f'{more[0]} and {more[1]} MiB of memory more')
        yield max(more) < MORE_MIB_MAX, f'it takes less than {MORE_MIB_MAX} MiB of memory more', more


def between_hosts(scratch):
    key = scratch / 'key'
    harness.run(BUILD / 'tools/peerd', '--new-key', key)
    with Lan() as lan:
        hosts = [lan.host(), lan.host()]
        make(scratch / 'plain', MIB)
        print(f'# {MIB} MiB over plain TCP: {over_tcp(hosts, scratch / "plain", scratch / "tcp"):.1f} s')
        for carry, what in ((by_tasks, 'tasks'), (by_command, 'a command')):
            yield from compare(carry(scratch, hosts, key, 1), carry(scratch, hosts, key, MIB), what)
        good, detail = by_output(scratch, hosts, key)
        yield good, 'large outputs of a command arrive whole', detail


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(between_hosts(pathlib.Path(directory)))
    return tap.end()


sys.exit(main())
