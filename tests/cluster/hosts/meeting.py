"""For the tests of peer-up: a barrier at which tasks of different hosts meet, and the three kinds of programs."""

import contextlib
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[3]
NEAR, WHERE = '10.9.0.40', 'readlink /proc/self/ns/net'
SCRIPT = '''import os, socket, sys
from peerexecutor import PeerExecutor
def meet(port):
    if port:
        with socket.create_connection(('10.9.0.40', port)) as barrier:
            barrier.recv(1)
    return os.readlink('/proc/self/ns/net')
if __name__ == '__main__':
    with PeerExecutor(python='/usr/bin/python3', **dict(word.split('=', 1) for word in sys.argv[3:])) as executor:
        print(*executor.map(meet, [int(sys.argv[2])] * int(sys.argv[1])), sep='\\n')
'''


class Barrier:
    """Holds connections until they have come from `n` addresses, or until open() is called."""

    def __init__(self, n):
        self.n, self.seen, self.held, self.lock = n, set(), [], threading.Lock()
        self.n_connections = 0
        self.server = socket.create_server((NEAR, 0))
        self.port = self.server.getsockname()[1]
        self.command = f"bash -c 'read -r </dev/tcp/{NEAR}/{self.port}'; {WHERE}"
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            connection, (address, _) = self.server.accept()
            with self.lock:
                self.n_connections += 1
                self.seen.add(address)
                self.held.append(connection)
            if len(self.seen) >= self.n:
                self.open()

    def open(self):
        with self.lock:
            self.n = 0
            while self.held:
                with self.held.pop() as connection, contextlib.suppress(OSError):
                    connection.send(b'\n')


def namespaces(*hosts):
    return {os.readlink(f'/proc/{host.holder.pid if host else "self"}/ns/net') for host in hosts}


def programs(n, barrier=None, *, commands=(), c=(), python=()):
    """Return a command line of each kind, with `n` tasks that print their network namespace."""
    return {'commands': ['peer-run', *commands, '-n', 0, '--', barrier().command if barrier else WHERE, ':::',
                         *range(n)],
            'a C program': ['./meet', *c, n, *([NEAR, barrier().port] if barrier else [])],
            'Python': ['/usr/bin/python3', 'meet.py', n, barrier().port if barrier else 0, *python]}


def run_until_warned(n, warning, *options):
    """Run `n` commands. Their input stays open, so the run lasts until standard error contains the warning."""
    words = 'peer-run', *options, '-n', 0, '--', WHERE
    with tempfile.NamedTemporaryFile() as file:
        process = harness.start(*words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=file)
        errors = pathlib.Path(file.name)
        harness.observe(lambda said: warning in said or process.poll() is not None, errors.read_text)
        output = process.communicate('x\n' * n, harness.TIMEOUT_S)[0]
        return subprocess.CompletedProcess(words, process.returncode, output, errors.read_text())


def ran_on(done, n, places):
    return done.returncode == 0 and len(done.stdout.split()) == n and set(done.stdout.split()) == places


def move_in(build, scratch):
    """Give all that the test starts an empty home in the scratch directory, and our tools."""
    for name in 'home/work', 'tmp', 'bin':
        (scratch / name).mkdir(parents=True)
    os.chdir(scratch / 'home/work')
    for name in [name for name in harness.ENVIRONMENT if name.startswith(('XDG_C', 'SLURM', 'PEEREXEC'))]:
        del harness.ENVIRONMENT[name]
    harness.ENVIRONMENT.update(HOME=str(scratch / 'home'), TMPDIR=str(scratch / 'tmp'),
                               PYTHONPATH=str(ROOT / 'tools/python'),
                               PATH=f'{scratch}/bin:{build}/tools:/usr/bin:/bin:/usr/sbin:/sbin')
    pathlib.Path('meet.py').write_text(SCRIPT)
    pathlib.Path('meet').symlink_to(build / 'tests/cluster/meet')


def user(build):
    """As home(), for a script."""
    harness.enter_own_network()
    return home(build)


@contextlib.contextmanager
def home(build):
    """Yield a LAN and a scratch directory. All that the test starts then has an empty home there, and our tools."""
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        scratch = pathlib.Path(directory)
        harness.ip(f'addr add {NEAR}/24 dev lan')
        move_in(build, scratch)
        try:
            yield lan, scratch
        finally:
            os.chdir('/')


def script(path, text):
    path.write_text(f'#!/bin/sh\n{text}\n')
    path.chmod(0o755)
