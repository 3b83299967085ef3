"""peerd as a service: what it tells the service manager, which the test plays, other options without a restart, and
what the log has.

    service.py BUILD_DIRECTORY      writes TAP

Waits for events only: datagrams, lines written, processes ended."""

import contextlib
import ctypes
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
sys.path.append(str(pathlib.Path(__file__).parents[1] / 'failover'))
import harness  # noqa: E402
from gate import Gate  # noqa: E402
from harness import ENVIRONMENT, Peerd, Tap, run, start, top, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
WATCHDOG_S = 0.6
SILENT_S = 2 * WATCHDOG_S
WORK = 'tests/cluster/work.so'
PTRACE_SEIZE, PTRACE_INTERRUPT, PTRACE_DETACH, WALL = 0x4206, 0x4207, 17, 0x40000000
DATE = r'\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}[+-]\d\d:\d\d '


class Manager:
    """The end of the service manager."""

    def __init__(self, address):
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(address)
        self.socket.settimeout(harness.TIMEOUT_S)
        self.environment = {**ENVIRONMENT, 'NOTIFY_SOCKET': address.replace('\0', '@'),
                            'WATCHDOG_USEC': str(int(WATCHDOG_S * 1e6))}

    def hears(self, words):
        """The lines of the first datagram with these words."""
        while words not in (told := self.socket.recv(4096).decode()):
            pass
        return told.splitlines()

    def hears_nothing_for(self, seconds):
        """Return whether no message comes for so long, behind those on their way."""
        self.socket.settimeout(seconds)
        try:
            for _ in range(10):
                self.socket.recv(4096)
            return False
        except TimeoutError:
            return True
        finally:
            self.socket.settimeout(harness.TIMEOUT_S)


@contextlib.contextmanager
def other_threads_stopped(pid):
    """All but the main thread. Gives False where that is not allowed."""
    ptrace = ctypes.CDLL(None, use_errno=True).ptrace
    ptrace.argtypes = [ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p]
    threads = [int(path.name) for path in pathlib.Path(f'/proc/{pid}/task').iterdir() if int(path.name) != pid]
    stopped = [thread for thread in threads if ptrace(PTRACE_SEIZE, thread, None, None) == 0 and
               ptrace(PTRACE_INTERRUPT, thread, None, None) == 0]
    try:
        yield bool(stopped)  # each query of the watchdog has a thread, which may have exited since the listing
    finally:
        for thread in stopped:
            os.waitpid(thread, WALL)
            ptrace(PTRACE_DETACH, thread, None, None)


def service_manager(scratch):
    for address in (f'{scratch}/notify', f'\0peerexec-test-{os.getpid()}'):
        manager = Manager(address)
        with Peerd(BUILD, scratch, 'service', '--cluster', 'none', env=manager.environment) as peer:
            yield manager.hears('READY=1') and peer.address, f'READY=1 at {address[:1]!r}, when it can be reached'
            yield manager.hears('STATUS=') == ['STATUS=0 of 1 slots in use, 0 other peers responding'], 'a status line'
            yield manager.hears('WATCHDOG=1'), 'the watchdog is fed'
            with Peerd(BUILD, scratch, 'other', '--join', peer.address, '--cluster', 'none'):
                yield manager.hears('1 other peer responding'), 'the status line follows'
            peer.signal(signal.SIGHUP)
            began, at = manager.hears('RELOADING=1')
            yield began == 'RELOADING=1' and re.fullmatch(r'MONOTONIC_USEC=\d+', at), 'RELOADING=1 with the time', at
            yield manager.hears('READY=1'), 'and READY=1 again'
            peer.signal(signal.SIGTERM)
            told = manager.hears('STOPPING=1')
            yield any(line.startswith('EXTEND_TIMEOUT_USEC=') for line in told), 'STOPPING=1, with its time', told
            yield peer.process.wait(harness.TIMEOUT_S) == 0, 'it leaves'


def frozen(scratch):
    manager = Manager(f'{scratch}/watchdog')
    with Peerd(BUILD, scratch, 'frozen', '--cluster', 'none', env=manager.environment) as peer:
        manager.hears('WATCHDOG=1')
        with other_threads_stopped(peer.process.pid) as hangs:
            if not hangs:
                yield True, 'a loop that hangs # SKIP threads cannot be stopped here'
                return
            yield manager.hears_nothing_for(SILENT_S), 'the watchdog of a peer whose loop hangs is not fed'
        yield manager.hears('WATCHDOG=1'), 'once it goes on, it is'


def status_of(address):
    return wait_for(lambda: top(BUILD, address, '--only'))[0]


def names(scratch):
    """Each start with this folder, and what systemd says to a service."""
    folder = scratch / 'state'
    folder.mkdir()
    environment = {**ENVIRONMENT, 'STATE_DIRECTORY': str(folder)}

    def named(*arguments):
        ready = scratch / 'named'
        process = start(BUILD / 'tools/peerd', '--cluster', 'none', '--ready-file', ready, *arguments, env=environment,
                        stderr=subprocess.DEVNULL)
        wait_for(ready.exists)
        address = ready.read_text().strip()
        ready.unlink()
        return process, address, status_of(address)['name']

    process, _, first = named()
    process.kill()
    process.wait()
    process, address, second = named()
    yield first == second, 'a service has the same name after a restart', (first, second)
    other, _, third = named('--join', address)
    yield third != second, 'unless another peer has it', third
    for one in process, other:
        one.terminate()
        yield one.wait(harness.TIMEOUT_S) == 0, 'they leave'


def modules_of(address):
    return {module['digest'] for module in status_of(address)['modules']}


def changed_copy(module, to):
    """Another build of it: bytes behind the end of an object change its digest only."""
    beside = to.with_name('beside.so')
    shutil.copy(module, beside)
    with beside.open('ab') as file:
        file.write(b'another build')
    beside.rename(to)


def reloaded(scratch):
    module, config = scratch / 'work.so', scratch / 'peerd.conf'
    shutil.copy(BUILD / WORK, module)
    config.write_text(f'module = {module}\nprograms = loaded\nslots = 2\nattribute = gpu=a100\n')
    with Peerd(BUILD, scratch, 'again', '--cluster', 'none', '--config', config, slots=None, modules=()) as peer, \
            Gate(scratch, 12, ['submitter', peer.name], task_ms=20) as gate:
        former = modules_of(peer.address)
        job = start(BUILD / 'tools/peer-run', '--cluster', 'none', '--join', peer.address, '--quiet', '--slots', 1,
                    '--name', 'submitter', BUILD / WORK, 'marks', gate.input, stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE)
        wait_for(lambda: status_of(peer.address)['runs'])
        changed_copy(BUILD / WORK, module)
        config.write_text(f'module = {module}\nprograms = loaded\nslots = 1\nattribute = gpu=h200\nload-max = 90\n')
        peer.signal(signal.SIGHUP)
        yield peer.says('has reloaded its configuration'), 'SIGHUP: the configuration is read again'
        yield 'restart peerd to apply the changes to these options: slots' in peer.log.read_text(), \
            'what cannot change is named', peer.log.read_text()
        now = status_of(peer.address)
        yield now['facts']['gpu'] == 'h200' and now['slots'] == 2, 'the rest changes', now['facts']
        yield former < modules_of(peer.address), 'the new build of a module is there, beside that of the job'
        gate.open()
        for _ in range(5):
            peer.signal(signal.SIGHUP)
        output, said = job.communicate(timeout=harness.TIMEOUT_S)
        yield job.returncode == 0 and output == 'marked 12', 'a job that runs meanwhile has the right result', said
        done = run(BUILD / 'tools/peer-run', '--cluster', 'none', '--join', peer.address, '--slots', 1, '--json', '-',
                   '--quiet', '--need', 'name=again', module, 'lingers', '2 1')
        yield done.returncode == 0 and json.loads(done.stderr)['stats']['subtasks_sent'] > 0, \
            'jobs of the new build run here, too', done.stderr
        config.write_text(f'module = {module}\nload-max = 90\nslits = 3\n')
        peer.signal(signal.SIGHUP)
        yield peer.says(f'has an error: {config}:3: slits: no such key'), 'an error is told with its line', \
            peer.log.read_text()
        config.write_text(f'module = {scratch}/none.so\nattribute = gpu=none\n')
        peer.signal(signal.SIGHUP)
        yield peer.says(f'cannot read the module {scratch}/none.so'), 'so is a module that is not there'
        now = status_of(peer.address)
        yield now['facts']['gpu'] == 'h200', 'and nothing changes', now['facts']
        yield peer.end() == 0, 'it leaves when it is told to'


def state(scratch):
    with Peerd(BUILD, scratch, 'first', '--cluster', 'none') as peer, \
            Peerd(BUILD, scratch, 'second', '--cluster', 'none', '--join', peer.address):
        wait_for(lambda: len(status_of(peer.address)['peers']) == 1)
        peer.signal(signal.SIGQUIT)
        yield peer.says('state: peer second at tcp://'), 'SIGQUIT: the log tells what the peer does'
        told = peer.log.read_text()
        yield '0 of 1 slots in use; jobs: 0' in told, 'with its slots and jobs', told
        yield peer.process.poll() is None and status_of(peer.address), 'and it goes on'
        lines = told.splitlines()
        yield all(re.match(DATE + r'\w+ \w+: ', line) for line in lines), 'each line has a date', told


def restarts(scratch):
    with Peerd(BUILD, scratch, 'stays', '--cluster', 'none') as peer:
        for _ in range(4):
            with Peerd(BUILD, scratch, 'crashes', '--cluster', 'none', '--join', peer.address):
                wait_for(lambda: any(other['name'] == 'crashes' and not other['unresponsive']
                                     for other in status_of(peer.address)['peers']))
        yield peer.says('has restarted 3 times'), 'a member that restarts again and again is told', \
            peer.log.read_text()


def journal(scratch):
    """Standard error of a service is a pipe or a socket of journald, which an environment variable names."""
    reader, writer = os.pipe()
    status = os.fstat(writer)
    ready = scratch / 'journal'
    environment = {**ENVIRONMENT, 'JOURNAL_STREAM': f'{status.st_dev}:{status.st_ino}'}
    process = start(BUILD / 'tools/peerd', '--cluster', 'none', '--name', 'logs', '--ready-file', ready, stderr=writer,
                    env=environment)
    os.close(writer)
    wait_for(ready.exists)
    process.terminate()
    process.wait(harness.TIMEOUT_S)
    with os.fdopen(reader) as pipe:
        told = pipe.read().splitlines()
    yield told and all(re.match(r'<[3-7]>\w+: ', line) for line in told), "for journald a line has its level", told
    yield any(line.startswith('<5>peerd: logs at tcp://') for line in told), 'and no time', told


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        tap.run(*(part(scratch) for part in (service_manager, frozen, names, reloaded, state, restarts, journal)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
