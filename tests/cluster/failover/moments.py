"""One test per moment at which a worker, a master, or both can die, on real processes: the relay between them
kills at the very message, and what their logs say must have happened in this order.

    moments.py BUILD_DIRECTORY [NAME]...      writes TAP

A master of one slot has three naps, the worker behind the relay gets one of them; or three parts of pi, which have
a shared input. The naps are real time; no check depends on when anything else happens. Several moments are played at
once, since most of their time is spent waiting."""

import concurrent.futures
import contextlib
import os
import pathlib
import queue
import re
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from gate import Gate  # noqa: E402
from harness import Lan, Peerd, Tap, holds, look, marked, start, wait_for  # noqa: E402
from relay import PORT, Relay  # noqa: E402

DETECT_MS = 12000  # a probe is overdue after a tenth of it, so a pause of a second does not change a scene
NAP_MS = 300
SAID_S = 30  # the detection time, and the delay of a line on a host that is very busy
STAGES = 7
REACTIONS = ('PROBE', 'DISPATCH', 'DECLINE')

# ---- what is done to a message --------------------------------------------------------------------------


def kill(*victims, parts=lambda message: [message]):
    def act(scene, message):
        for victim in victims:
            scene.kill(victim)
        return parts(message)
    return act


def half(message):
    return [message[:len(message) // 2]]


def twice(_, message):
    return [message, message]


def lose(_, message):
    return []


# ---- when -----------------------------------------------------------------------------------------------


def first(to_worker, kind):
    """Return a condition: the first message of this kind and direction after the worker was probed."""
    return lambda seen: seen[-1] == (to_worker, kind) and (True, 'PROBE') in seen


def after(kind):
    """When what the master asks or sends next shows that it got the worker's message. (Of what is still on its way
    when a connection breaks ZeroMQ may keep nothing.)"""
    return lambda seen: (False, kind) in seen[:-1] and seen[-1] in [(True, one) for one in REACTIONS]


def has_accepted(seen):
    """At any message of the master after the offer: it may have no subtask left to probe for, but sends heartbeats."""
    return (False, 'OFFER') in seen and seen[-1][0]


# ---- what must be said, by each in this order ------------------------------------------------------------------

PROBED = ('master', r'surplus -> probe p\d+ to worker with a subtask')
RUNS = ('worker', r'probe from master, slots free -> its subtask runs')
SENT = ('master', r'worker free -> (?P<s>s\d+)\.1 runs there')
RESULT = ('worker', r'(?P<s>s\d+)\.1 ended -> result to master')
LOST = [('master', r'worker silent past the limit -> \d+ attempts there lost'),
        ('master', r'@s has no attempt left -> takeable again')]
DELIVERED = ('master', r'@s\.1 done at worker -> delivered')
# The limit on handshakes expires before the one on silence if the master's last message was about other work.
ABANDONED = ('worker', r'master silent past the limit -> 0 attempts there lost, 1 for it abandoned|'
             r'no handshake from master -> 1 attempts abandoned')
ENDED = ('master', r'root ended -> job done')


def killed(kind, *victims):
    return [('relay', f'{kind}: {victim} killed') for victim in victims]


ASKED = ('worker', r'shared input of 8 bytes not here -> master asked for it')
ASKED_AGAIN = ('worker', r'shared input of 8 bytes has not come -> master asked for it')
GIVEN = ('master', r'worker asks for a shared input of 8 bytes -> sent')
# Whichever comes first: it depends on whether the worker has measured how fast the master answers.
GIVEN_UP = ('worker', rf'{ABANDONED[1]}|s\d+\.1 has no shared input -> lost for master')
BEGINS = ('worker', r'shared input of 8 bytes from master -> what waits for it begins')

NAPS, PI = 'bogosity', 'pi'
HELD = 'work'  # naps that do not end at the worker, for moments at which it must have no result yet
MODULES = {NAPS: 'examples/bogosity.so', PI: 'examples/pi.so', HELD: 'tests/cluster/work.so'}
PARTS = ('--samples', '60000000', '--grain', '20000000')


class Moment:
    """`said` has what was done by the relay in its place; without such a line n_before of the others come first."""

    def __init__(self, name, when, act, said, never=(), n_naps=3, n_before=0, job=NAPS):
        self.name, self.when, self.act, self.said, self.never = name, when, act, said, never
        self.n_naps, self.job = n_naps, job
        self.before = said[:next((k for k, (who, _) in enumerate(said) if who == 'relay'), n_before)]
        self.victims = [who for who in ('worker', 'master') if any(f'{who} killed' in line for _, line in said)]


MOMENTS = [
    Moment('the worker dies before it accepts', first(True, 'PROBE'), kill('worker'),
           [PROBED, *killed('PROBE', 'worker'), ('master', 'no answer to p.* from worker -> placed elsewhere'),
            ('master', 'has no attempt left -> takeable again'), ENDED], never=[RUNS]),
    Moment('the worker dies after it has accepted', has_accepted, kill('worker'),
           [PROBED, RUNS, SENT, *killed('.*', 'worker'), *LOST, ENDED], never=[RESULT], job=HELD),
    Moment('the worker dies while it sends the result', first(False, 'RESULT'), kill('worker', parts=half),
           [PROBED, RUNS, SENT, *killed('RESULT', 'worker'), *LOST, ENDED], never=[DELIVERED]),
    Moment('the worker dies right after it has sent the result', after('RESULT'), kill('worker'),
           [PROBED, RUNS, SENT, DELIVERED, *killed('.*', 'worker'), ENDED], never=LOST[1:]),
    Moment('the master dies before the worker accepts', first(True, 'PROBE'), kill('master'),
           [PROBED, *killed('PROBE', 'master'), RUNS, ABANDONED], never=[SENT], job=HELD),
    Moment('the master dies after the worker has accepted', first(False, 'OFFER'), kill('master'),
           [PROBED, RUNS, *killed('OFFER', 'master'), ABANDONED], never=[SENT, RESULT], job=HELD),
    Moment('the master dies while the result comes', first(False, 'RESULT'), kill('master', parts=half),
           [PROBED, RUNS, SENT, RESULT, *killed('RESULT', 'master')], never=[DELIVERED]),
    Moment('the master dies right after it got the result', after('RESULT'), kill('master'),
           [PROBED, RUNS, SENT, RESULT, DELIVERED, *killed('.*', 'master')], never=[ENDED], n_naps=20),
    Moment('both die when the worker has accepted', first(False, 'OFFER'), kill('worker', 'master'),
           [PROBED, *killed('OFFER', 'worker', 'master')], never=[SENT, RESULT], job=HELD),
    Moment('the result comes twice', first(False, 'RESULT'), twice,
           [PROBED, RUNS, SENT, RESULT, DELIVERED, ('master', r'late result of @s\.1 from worker -> dropped'), ENDED],
           never=LOST, n_before=4),
    Moment('the worker dies while it asks for the shared input', first(False, 'FETCH'), kill('worker', parts=half),
           [PROBED, *killed('FETCH', 'worker'), ('master', 'has no attempt left -> takeable again'), ENDED],
           never=[GIVEN, BEGINS], job=PI),
    Moment('the master dies while it sends the shared input', first(True, 'SHARED'), kill('master', parts=half),
           [PROBED, ASKED, GIVEN, *killed('SHARED', 'master'), GIVEN_UP], never=[BEGINS], job=PI),
    Moment('the shared input is lost', first(True, 'SHARED'), lose,
           [PROBED, ASKED, GIVEN, ASKED_AGAIN, GIVEN, BEGINS, RESULT, DELIVERED, ENDED], never=LOST, n_before=3,
           job=PI),
    Moment('the shared input comes twice', first(True, 'SHARED'), twice,
           [PROBED, ASKED, GIVEN, BEGINS, RESULT, DELIVERED, ENDED], never=LOST, n_before=3, job=PI),
]


class Scene:
    """A master, a worker behind a relay, and a moment at which something is done to a message."""

    def __init__(self, build, directory, master_host, relay, moment):
        self.build, self.directory, self.master_host, self.relay = build, directory, master_host, relay
        self.moment, self.seen, self.acted, self.told = moment, [], False, []
        self.worker = self.master = None
        self.gate = Gate(directory, 3, ['worker'], NAP_MS)

    def on_message(self, to_worker, kind, message):
        self.seen.append((to_worker, kind))
        if self.acted or not self.moment.when(self.seen):
            return [message]
        self.acted = True
        self.wait_until_said(self.moment.before)  # who is killed writes nothing more
        return self.moment.act(self, message)

    def kill(self, victim):
        if victim == 'worker':
            self.worker.kill()
        else:
            self.master.kill()
            self.master.wait()
        now = time.time()
        clock = time.strftime('%H:%M:%S', time.localtime(now)) + f'.{int(now * 1000) % 1000:03d}'
        self.told.append((clock, 'relay', f'{self.seen[-1][1]}: {victim} killed'))

    def begin_worker(self):
        self.worker = Peerd(self.build, self.directory, 'worker', '--listen', f'tcp://{self.relay.host.address}:{PORT}',
                            '--detect-ms', DETECT_MS, '--log-level', 'debug', host=self.relay.host,
                            modules=(MODULES[self.moment.job],))

    def run_master(self, n_naps=3):
        """Run the master's job, and return its answer; empty when it was killed."""
        job = self.moment.job
        naps = f'--width {n_naps} --depth 1 --sleep {NAP_MS}'
        task, text = {NAPS: ('tree', naps), PI: ('estimate', ' '.join(PARTS)), HELD: ('marks', self.gate.input)}[job]
        with (self.directory / 'master.log').open('a') as log:
            self.master = start(self.build / 'tests/cluster/job', '--name', 'master', '--listen',
                                f'tcp://{self.master_host.address}:{PORT}', '--speculation', 0, '--detect-ms',
                                DETECT_MS, '--log', 1, 1, self.worker.address, 1, self.build / MODULES[job],
                                f'{job}.{task}', text, host=self.master_host,
                                stdout=subprocess.PIPE, stderr=log)
        output, _ = self.master.communicate(timeout=harness.TIMEOUT_S)
        return output.splitlines() if self.master.returncode == 0 else []

    def lines(self):
        """(time, who, what) of all of them; of each in its own order."""
        found = list(self.told)
        for who in ('master', 'worker'):
            for line in (self.directory / f'{who}.log').read_text().splitlines():
                if match := re.match(r'(?:[\d-]{10}T)?([\d:.]{12})\S* \S+ \S+: (.*)', line):
                    found.append((match[1], who, match[2]))
        return found

    def wait_until_said(self, said):
        """Until then, or until it is clear that it will not be said."""
        with contextlib.suppress(TimeoutError):
            wait_for(lambda: not missing(said, self.lines()), SAID_S)

    def idle(self):
        found = look(self.build, self.worker.address, self.relay.host)
        return found and not holds(found)


def missing(said, lines):
    """Return the lines that did not come in their order. Each log has an order of its own: times of two logs cannot be
    compared, since the thread that writes a log may be late."""
    at, names = {}, {}
    for who, pattern in said:
        for name, value in names.items():
            pattern = pattern.replace(f'@{name}', value)
        own = [line for line in lines if line[1] == who]
        found = next((k for k in range(at.get(who, 0), len(own)) if re.search(pattern, own[k][2])), None)
        if found is None:
            return f'{who}: {pattern}'
        at[who] = found + 1
        names.update(re.search(pattern, own[found][2]).groupdict())
    return None


def right(build, job, output):
    """Four naps, whoever had them; or what the serial program says."""
    if 'code PX_OK' not in output:
        return False
    if job == HELD:
        return 'marked 3' in output
    if job == NAPS:
        return any(re.match(r'\D*4\b', line) for line in output)
    serial = subprocess.run([build / f'examples/{job}-seq', *PARTS], check=True, capture_output=True, text=True)
    return set(serial.stdout.splitlines()) <= set(output)


def play(build, moment, host, relay, directory):
    scene = Scene(build, directory, host, relay, moment)
    relay.on_message = scene.on_message
    try:
        scene.begin_worker()
        output = scene.run_master(moment.n_naps)
        if 'worker' not in moment.victims:
            wait_for(scene.idle)
        scene.wait_until_said(moment.said)
        lines = scene.lines()
        detail = '\n'.join(map(' '.join, sorted(lines)))
        not_said = missing(moment.said, lines)
        yield scene.acted and not not_said, moment.name, f'not said: {not_said}\n{detail}'
        for one in moment.never:
            yield bool(missing([*moment.said[:1], one], lines)), f'{moment.name}: never "{one[1]}"', detail
        if 'master' not in moment.victims:
            yield right(build, moment.job, output), f'{moment.name}: the job is right', output
        if 'worker' in moment.victims:
            scene.begin_worker()
        scene.gate.open()
        output = scene.run_master()
        yield right(build, moment.job, output), f'{moment.name}: so is the next one, under the same names', output
        wait_for(scene.idle)
        yield True, f'{moment.name}: the worker has nothing left of it'
    finally:
        scene.gate.close()
        if scene.worker:
            scene.worker.kill()


def play_all(build, lan, moments, tap):
    stages = queue.SimpleQueue()  # a host, and a relay with another one behind it
    relays = [Relay(lan) for _ in range(STAGES)]
    for relay in relays:
        stages.put((lan.host(), relay))

    def perform(moment):
        host, relay = stages.get()
        with tempfile.TemporaryDirectory() as directory:
            tap.run(play(build, moment, host, relay, pathlib.Path(directory)))
        stages.put((host, relay))

    with concurrent.futures.ThreadPoolExecutor(STAGES) as pool:
        try:
            list(pool.map(perform, moments))
        except SystemExit:  # it takes too long: whoever plays would go on
            harness.signal_all(marked(), signal.SIGKILL)
            os._exit(1)
    for relay in relays:
        relay.stop()


def main():
    harness.enter_own_network()
    build, tap = pathlib.Path(sys.argv[1]).resolve(), Tap()
    with Lan() as lan:
        play_all(build, lan, [moment for moment in MOMENTS if len(sys.argv) == 2 or moment.name in sys.argv[2:]], tap)
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
