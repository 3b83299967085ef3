"""An observer that does not rely on peerexec's own reports. Each task connects to it, and waits until it may continue.

The witness therefore knows where each attempt ran, and how many ran at once. By holding tasks, it gives slow hosts the
time to join, and lets an accident happen while all hosts are working."""

import concurrent.futures
import contextlib
import dataclasses
import selectors
import socket
import time

import harness

TICK_S = 0.05


@dataclasses.dataclass(eq=False)
class Attempt:
    host: str
    number: int  # the argument of attend (); the matrix makes it negative for the second user's tasks
    connection: socket.socket
    began_s: float
    beside: list  # the attempts that were waiting on the host when this one began
    is_released: bool = False  # False in the end if it was killed while it waited


def listen_on(host):
    """Return the host's socket. This moves the calling thread into the host's network namespace."""
    with open(f'/proc/{host.init}/ns/net') as namespace:
        harness.call_libc('setns', namespace.fileno(), harness.CLONE_NEWNET)
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    listener.bind('\0witness')
    listener.listen()
    return listener


class Witness:
    def __init__(self, site):
        self.site, self.attempts, self.waiting = site, [], []
        self.holds = lambda attempt: False
        self.selector = selectors.DefaultSelector()
        site.stack.callback(self.close)
        for host in site.hosts:
            self.watch(host)

    def watch(self, host):
        with concurrent.futures.ThreadPoolExecutor(1) as thread:
            listener = thread.submit(listen_on, host).result()
        self.selector.register(listener, selectors.EVENT_READ, (self.accept, host.name))

    def close(self):
        for key in self.selector.get_map().values():
            key.fileobj.close()
        self.selector.close()

    def accept(self, listener, host):
        self.selector.register(listener.accept()[0], selectors.EVENT_READ, (self.receive, host))

    def receive(self, connection, host):
        if text := connection.recv(32):
            self.attempts.append(Attempt(host, int(text), connection, time.monotonic(), self.waiting_on(host)))
            self.waiting.append(self.attempts[-1])
        else:
            self.forget(connection)

    def forget(self, connection):
        self.waiting = [attempt for attempt in self.waiting if attempt.connection is not connection]
        self.selector.unregister(connection)
        connection.close()

    def waiting_on(self, host):
        return [attempt for attempt in self.waiting if attempt.host == host]

    def release(self, attempts):
        for attempt in list(attempts):
            with contextlib.suppress(BrokenPipeError):
                attempt.connection.send(b'.')
                attempt.is_released = True
            self.forget(attempt.connection)

    def serve(self, timeout_s):
        """Return whether a task has come or gone."""
        self.release(attempt for attempt in self.waiting if not self.holds(attempt))
        events = self.selector.select(timeout_s)
        for key, _ in events:
            key.data[0](key.fileobj, key.data[1])
        return bool(events)

    def wait(self, condition=bool, idle_s=harness.TIMEOUT_S):
        """Serve tasks until the condition holds, and return whether it does.

        The wait ends when the hosts have been idle for `idle_s` since the last new task. Time in which one of their
        threads wants a CPU does not count, so a loaded machine does not shorten the wait."""
        seen, n_attempts, left_s = set(), 0, idle_s
        began_s = progress_s = looked_s = now_s = time.monotonic()
        while not condition():
            pause_s = max(TICK_S / 3, harness.pause_s(time.monotonic() - now_s, now_s - began_s))
            self.serve(pause_s)
            new = {(attempt.host, attempt.number) for attempt in self.attempts[n_attempts:]} - seen
            n_attempts, now_s = len(self.attempts), time.monotonic()
            if new:
                seen |= new
                left_s, progress_s, looked_s = idle_s, now_s, now_s
            elif now_s > looked_s + TICK_S:
                if not any(host.is_busy() for host in self.site.hosts):
                    left_s -= min(now_s - looked_s, max(TICK_S, pause_s))  # without the time that this process waited
                looked_s = now_s
            if left_s <= 0 or now_s > progress_s + 2 * harness.TIMEOUT_S:  # something spins
                return False
        return True
