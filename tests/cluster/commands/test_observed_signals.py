"""Signals and tracing in observed copy mode: a command's calls end as in a local run, or the command is aborted."""

import platform

import pytest

import harness
from test_observed import bare, site  # noqa: F401

# The subject is a child whose handler of SIGUSR1 has no SA_RESTART. Once it is prepared, the parent makes no call that
# takes a path, so the parent can stop the observer. A signal then certainly finds the subject's call paused.
PRELUDE = '''
import ctypes, errno, os, select, signal, socket, struct, threading
libc = ctypes.CDLL(None, use_errno=True)
WAITS = b'wait_for_partner', b'fifo_open', b'pipe_', b'anon_pipe_', b'unix_', b'ep_poll', b'do_epoll_wait'

def outcome(result):
    return errno.errorcode[ctypes.get_errno()] if result < 0 else 'ok'

def await_state(fd, states):
    while os.pread(fd, 999, 0).rpartition(b') ')[2][:1] not in states:
        os.sched_yield()

def interrupt(call, number=signal.SIGUSR1, pauses=False, prepare=None, then=None, in_thread=False):
    (ready, tells), (go, lets), (handled, wakes) = os.pipe(), os.pipe(), os.pipe2(os.O_NONBLOCK)
    def subject():
        prepare and prepare()
        os.write(tells, struct.pack('i', threading.get_native_id()))
        os.read(go, 1)
        os.write(tells, b'.')
        print(call(), flush=True)
    if not (pid := os.fork()):
        signal.signal(signal.SIGUSR1, lambda *_: None)
        signal.set_wakeup_fd(wakes)
        (thread := threading.Thread(target=subject)).start() if in_thread else subject()
        in_thread and thread.join()
        os._exit(0)
    tid, = struct.unpack('i', os.read(ready, 4))
    state, status, channel = (os.open(f'/proc/{pid}/task/{tid}/{name}', 0) for name in ('stat', 'status', 'wchan'))
    if pauses:
        tasks = f'/proc/{os.getppid()}/task'
        threads = [os.open(f'{tasks}/{name}/stat', 0) for name in os.listdir(tasks)]
        os.kill(os.getppid(), signal.SIGSTOP)
        for fd in threads:
            await_state(fd, b'T')
    os.write(lets, b'.')
    os.read(ready, 1)
    await_state(state, b'S')
    while not pauses and not os.pread(channel, 99, 0).startswith(WAITS):
        os.sched_yield()
    libc.tgkill(pid, tid, number)
    if number == signal.SIGUSR1:
        select.select([handled], [], [])
    while b'SigPnd:\\t0000000000000000' not in os.pread(status, 9999, 0):
        os.sched_yield()
    if pauses:
        os.kill(os.getppid(), signal.SIGCONT)
    then and then()
    os.waitpid(pid, 0)
'''
UNOBSERVABLE = 'copy mode cannot observe'


def run(where, text):
    (where.work / 'data').write_text('1\n')
    (where.work / 'main.py').write_text(PRELUDE + text)
    return where.script('exec /usr/bin/python3 main.py')


def test_a_signal_does_not_interrupt_a_paused_call(site):  # noqa: F811
    done = run(site, '''
udp = socket.socket(type=socket.SOCK_DGRAM)
address = struct.pack('H', socket.AF_INET) + struct.pack('!H4B8x', 9, 127, 0, 0, 1)
for call in (lambda: libc.access(b'data', 0), lambda: libc.open(b'data', 0), lambda: libc.mkdir(b'made', 0o777),
             lambda: libc.access(b'missing', 0), lambda: libc.connect(udp.fileno(), address, 16)):
    interrupt(lambda: outcome(call()), pauses=True)
interrupt(lambda: outcome(libc.unlink(b'data')), pauses=True, in_thread=True)
''')
    assert (done.returncode, done.stdout.split()) == (0, ['ok', 'ok', 'ok', 'ENOENT', 'ok', 'ok']), done.stderr
    assert (site.work / 'made').is_dir() and not (site.work / 'data').exists()


def test_a_signal_still_interrupts_a_call_that_waits(site):  # noqa: F811
    done = run(site, '''
os.mkfifo('fifo')
interrupt(lambda: outcome(libc.open(b'fifo', 0)))
interrupt(lambda: outcome(libc.read(os.pipe()[0], bytes(1), 1)))
(server := socket.socket(socket.AF_UNIX)).bind('socket')
server.listen(0)
(first := socket.socket(socket.AF_UNIX)).connect('socket')
second, address = socket.socket(socket.AF_UNIX), struct.pack('H', socket.AF_UNIX) + b'socket'
interrupt(lambda: outcome(libc.connect(second.fileno(), address, len(address))))
os.unlink('fifo')
os.unlink('socket')
''')
    assert (done.returncode, done.stdout.split()) == (0, ['EINTR'] * 3), done.stderr


def test_a_paused_call_is_not_taken_for_an_equal_one_that_could_wait(site):  # noqa: F811
    done = run(site, '''
os.mkfifo('fifo')
call = lambda: outcome(libc.open(b'fifo', os.O_RDWR))
interrupt(call, pauses=True, prepare=call)
os.unlink('fifo')
''')
    assert (done.returncode, done.stdout) == (0, 'ok\n'), done.stderr


def test_an_ignored_signal_does_not_shorten_a_write(site):  # noqa: F811
    done = run(site, '''
(source, sink), data = os.pipe(), os.urandom(1 << 20)
def drain():
    os.close(sink)
    assert os.fdopen(source, 'rb').read() == data
interrupt(lambda: os.write(sink, data), signal.SIGCHLD, then=drain)
''')
    if platform.machine() == 'x86_64':
        assert (done.returncode, done.stdout) == (0, f'{1 << 20}\n'), done.stderr
    else:
        assert (done.returncode, done.stdout) == (1, '') and UNOBSERVABLE in done.stderr, done


def test_an_ignored_signal_does_not_end_a_wait(site):  # noqa: F811
    done = run(site, '''
(source, sink), events = os.pipe(), select.epoll()
events.register(source)
interrupt(lambda: outcome(libc.epoll_wait(events.fileno(), bytes(99), 1, -1)), signal.SIGCHLD,
          then=lambda: os.write(sink, b'.'))
''')
    assert (done.returncode, done.stdout) == (0, 'ok\n' if platform.machine() == 'x86_64' else 'EINTR\n'), done.stderr


def test_a_process_can_be_stopped_and_continued(site):  # noqa: F811
    done = run(site, '''
if not (pid := os.fork()):
    os.kill(os.getpid(), signal.SIGSTOP)
    os._exit(7 if os.path.exists('continued') else 8)
print(os.WIFSTOPPED(os.waitpid(pid, os.WUNTRACED)[1]))
open('continued', 'w')
os.kill(pid, signal.SIGCONT)
print(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))
''')
    assert (done.returncode, done.stdout.split()) == (0, ['True', '7']), done.stderr


def test_a_debugger_is_aborted(site):  # noqa: F811
    done = run(site, 'print(outcome(libc.ptrace(0, 0, 0, 0)))')
    assert (done.returncode, done.stdout) == (1, '') and UNOBSERVABLE in done.stderr, done


def test_leak_sanitizer_works_unless_the_program_handles_signals(site):  # noqa: F811
    (site.work / 'leaks.c').write_text('''#include <signal.h>
#include <stdlib.h>
#include <sanitizer/lsan_interface.h>
int main (int argc, char **argv)
{
    if (argc > 2) __lsan_do_leak_check ();
    if (argc > 1) signal (SIGALRM, exit);
    for (int i = 0; i < 9; i++) malloc (9);
}''')
    built = harness.run('cc', '-w', '-fsanitize=leak', '-o', 'leaks', 'leaks.c', cwd=site.work)
    if built.returncode:
        pytest.skip('LeakSanitizer is not installed')
    done = site.script('for i in 1 2; do ./leaks 2>&1 | grep -c "detected memory leaks"; done')
    assert (done.returncode, done.stdout) == (0, '1\n1\n'), done.stderr
    for arguments in 'handler', 'handler after-the-check':
        done = site.script(f'./leaks {arguments} || :')
        assert done.returncode == 1 and UNOBSERVABLE in done.stderr, done.stderr


def test_a_host_that_refuses_ptrace_says_that_it_does_not_observe(bare):  # noqa: F811
    bare.add_worker(bare.build / 'tests/cluster/deny', 'eperm', 'ptrace', '--')
    done = bare.script('echo ran')
    assert done.stdout == 'ran\n' and 'commands get only the files that' in done.stderr, done.stderr
