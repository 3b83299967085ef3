"""Surroundings that a peerd may meet: a kernel or container that refuses newer system calls, a log that nobody
reads, a terminal that is closed, a log file that is moved away.

    surroundings.py BUILD_DIRECTORY      writes TAP

Waits for events only: lines written, files made, processes ended."""

import contextlib
import errno
import fcntl
import os
import pathlib
import pty
import signal
import sys
import tempfile
import termios
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
UTS = BUILD / 'examples/uts.so'
COUNTS = 'nodes 4130071\nleaves 3305118\ndepth 10\n'
NEWER_CALLS = ['epoll_pwait2', 'close_range', 'faccessat2', 'getrandom', 'membarrier', 'pidfd_open']
PIPE_SIZE = 4096
NOTHING_MORE_S = 10  # generous: what is bounded in peerd by a second


def tree(address, *more):
    """A job beside the peer at this address, which has to do a part of it."""
    return harness.run(BUILD / 'tools/peer-run', '--join', address, '--slots', 1, '--name', 'submitter',
                       '--need', 'name!=submitter', *more, UTS, 'tree', '-g 1')


def answers(done, what):
    return done.returncode == 0 and done.stdout == COUNTS, what, f'{done.returncode}: {done.stdout} {done.stderr}'


def runs_of(address):
    return wait_for(lambda: harness.look(BUILD, address, None))['stats']['subtasks_run']


# ---- system calls -----------------------------------------------------------------------------------------

class Denied:
    """As a host of harness.py: commands are started without these system calls."""

    def __init__(self, error, calls):
        self.enter = [str(BUILD / 'tests/cluster/deny'), error, *calls, '--']


def refused_calls(scratch):
    for error in ('eperm', 'enosys'):
        host = Denied(error, NEWER_CALLS)
        if harness.run('/bin/true', host=host).returncode == 125:
            yield True, f'# SKIP system calls cannot be refused here ({error})'
            continue
        with Peerd(BUILD, scratch, error, host=host) as peer:
            yield answers(tree(peer.address), f'{error} for newer system calls: a job beside it')
            yield runs_of(peer.address) > 0, 'and it did a part'
            used_s, began = peer.used_s(), time.monotonic()
            wait_for(lambda began=began: time.monotonic() - began > 1)  # a second of rest is what is measured
            yield peer.used_s() - used_s < 0.5, 'it does not spin when it has nothing to do', peer.used_s() - used_s
            yield peer.end() == 0, 'and it leaves when it is told to'


def refused_memory(scratch):
    """There is no older way: it is said at the start."""
    host = Denied('eperm', ['memfd_create'])
    if harness.run('/bin/true', host=host).returncode == 125:
        return
    with Peerd(BUILD, scratch, 'memory', '--devices', 'all', host=host, env=harness.with_devices()) as peer:
        wait_for(lambda: 'all tasks run on the CPU: cannot create shared memory' in peer.log.read_text())
        yield True, 'no memory to share with devices: it is said at the start'
        yield answers(tree(peer.address), 'and jobs run, by memory of another kind')
        yield runs_of(peer.address) > 0, 'also at this peer'
    done = harness.run(BUILD / 'tools/peerd', '--devices', '0', host=host)
    yield done.returncode == 1 and 'memfd_create' in done.stderr, 'and an error where one is asked for', done.stderr


def refused_helpers(scratch):
    """Commands keep their outputs, inputs and errors in memory; local peers say when they are ready."""
    host = Denied('eperm', ['memfd_create', 'inotify_init1'])
    if harness.run('/bin/true', host=host).returncode == 125:
        return
    for options, command in ((['--pipe', '-N', 1], ['cat']), (['--server'], ['cat']), ([], ['echo'])):
        done = harness.run(BUILD / 'tools/peer-run', '--local', 1, '--not-here', *options, '--', *command, host=host,
                           stdin=None, input='a\n')
        yield done.stdout == 'a\n' and not done.stderr, f'commands run without memfd_create: {options}', done


# ---- a log that nobody reads --------------------------------------------------------------------------------

def full_pipe():
    """Both ends of a pipe that takes nothing more."""
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, PIPE_SIZE)
    os.set_blocking(writer, False)
    try:
        while True:
            os.write(writer, b'x')
    except BlockingIOError:
        os.set_blocking(writer, True)
    return reader, writer


@contextlib.contextmanager
def peer_that_logs_to(scratch, name, descriptor, **more):
    """Peerd () keeps the log in a file: here standard error is the test's."""
    ready = scratch / name
    process = harness.start(BUILD / 'tools/peerd', '--name', name, '--slots', 1, '--ready-file', ready, '--module',
                            UTS, '--log-level', 'debug', stderr=descriptor, **more)
    try:
        wait_for(lambda: ready.exists() or process.poll() is not None)
        os.close(descriptor)
        yield process, ready.read_text().strip()
    finally:
        process.kill()
        process.wait()


def end(process):
    """The exit code, and how long the end took."""
    began = time.monotonic()
    process.send_signal(signal.SIGTERM)
    return process.wait(timeout=harness.TIMEOUT_S), time.monotonic() - began


def ends_well(process, what):
    code, took_s = end(process)
    return code == 0 and took_s < NOTHING_MORE_S, what, f'exit code {code} after {took_s:.1f} s'


def read_all(reader):
    with open(reader, 'rb') as pipe:
        return pipe.read().decode()


def unread_log(scratch):
    reader, writer = full_pipe()
    with peer_that_logs_to(scratch, 'unread', writer) as (process, address):
        yield answers(tree(address), 'a full pipe as log: a job beside it')
        yield runs_of(address) > 0, 'and it did a part'
        yield ends_well(process, 'it leaves when it is told to, although nobody reads')
    os.close(reader)


def log_that_is_read_late(scratch):
    reader, writer = full_pipe()
    with peer_that_logs_to(scratch, 'late', writer) as (process, address):
        tree(address)
        process.send_signal(signal.SIGTERM)
        text = read_all(reader)
        yield process.wait(timeout=harness.TIMEOUT_S) == 0, 'a log that is read late: the peer leaves'
    places = [text.find(line) for line in (f'late at {address}\n', 'started for module uts\n',
                                           'is shutting down; a second')]
    yield 0 < places[0] < places[1] < places[2], 'and every line that waited is there', text[PIPE_SIZE:]


def closed_pipe(scratch):
    reader, writer = os.pipe()
    os.close(reader)
    with peer_that_logs_to(scratch, 'pipe', writer) as (process, address):
        yield answers(tree(address), 'a closed pipe as log: a job beside it')
        yield ends_well(process, 'and it leaves when it is told to')


# ---- a terminal that is closed --------------------------------------------------------------------------------

def closed_terminal(scratch):
    ours, theirs = pty.openpty()

    def own_session():
        os.setsid()
        fcntl.ioctl(theirs, termios.TIOCSCTTY, 0)

    with peer_that_logs_to(scratch, 'terminal', theirs, stdin=theirs, stdout=theirs,
                           preexec_fn=own_session) as (process, address):
        os.close(ours)  # the kernel sends SIGHUP, and every write is an error from here on
        yield answers(tree(address), 'a closed terminal: a job beside it')
        yield runs_of(address) > 0, 'and it did a part'
        if os.geteuid() == 0:  # peerd is closed to others
            output, null = pathlib.Path(f'/proc/{process.pid}/fd/2'), pathlib.Path('/dev/null')
            wait_for(lambda: output.resolve() == null)
            yield True, 'what its tasks print goes nowhere, and harms nobody'
        yield ends_well(process, 'it leaves when it is told to')


def program_that_serves(scratch):
    with Peerd(BUILD, scratch, 'beside') as peer:
        program = harness.start(BUILD / 'examples/uts', '--px-serve', '--px-name', 'program', '--px-join',
                                peer.address)
        wait_for(lambda: any(other['name'] == 'program' for other in harness.top(BUILD, peer.address)))
        program.send_signal(signal.SIGHUP)
        yield ends_well(program, 'a program that serves: it goes on after SIGHUP, and leaves when it is told to')


# ---- a log file -----------------------------------------------------------------------------------------------

def log_file(scratch):
    directory = scratch / 'logs'
    directory.mkdir()
    log, old = directory / 'peerd.log', directory / 'peerd.log.1'
    with Peerd(BUILD, scratch, 'rotated', '--log-file', log) as peer:
        wait_for(lambda: 'rotated at tcp://' in log.read_text())
        log.rename(old)
        peer.signal(signal.SIGHUP)
        wait_for(log.exists)
        yield peer.process.poll() is None, 'SIGHUP: it goes on, and begins its log file anew'
        directory.rename(scratch / 'away')
        peer.signal(signal.SIGHUP)
        moved = scratch / 'away/peerd.log'
        wait_for(lambda: 'No such file or directory; logging continues in the old file' in
                 moved.read_text())
        yield True, 'a file that cannot be opened anew is told in the old one'
        yield peer.end() == 0, 'it leaves when it is told to'
        yield 'is shutting down; a second signal' in moved.read_text(), 'and says so there', moved.read_text()
        yield 'shutting down' not in (scratch / 'away/peerd.log.1').read_text(), 'not in the one that was moved away'
        yield peer.log.read_text() == '', 'and nothing on standard error', peer.log.read_text()
    config = scratch / 'log.cfg'
    config.write_text(f'log-file = {scratch}/none/peerd.log\n')
    done = harness.run(BUILD / 'tools/peerd', '--config', config)
    told = f'--log-file: {scratch}/none/peerd.log: {os.strerror(errno.ENOENT)}'
    yield done.returncode == 2 and told in done.stderr, 'a file that cannot be opened at the start', done.stderr


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(*(part(scratch) for part in (refused_calls, refused_memory, refused_helpers, unread_log,
                                             log_that_is_read_late, closed_pipe, closed_terminal, program_that_serves,
                                             log_file)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
