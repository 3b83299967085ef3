"""peerd --desktop, with mocks of logind, input devices, the screen, the battery and /proc/stat.

    desktop.py BUILD_ROOT [PART]      writes TAP"""

import contextlib
import os
import socketserver
import struct
import threading
import time

from department import ALICE, BUILD, HELD, REMOTE, WORK, main, states
import harness
from harness import Masked, observe, run, wait_for


class Logind(socketserver.StreamRequestHandler):
    """A system bus that answers Hello, and any other call with the idle hint."""
    is_idle = True
    changed_us = 1  # 0: the desktop has never set the hint

    def reply(self, serial, signature, body):
        fields = struct.pack('<4sI4sB', b'\5\1u\0', serial, b'\10\1g\0', len(signature)) + signature + b'\0'
        head = struct.pack('<4sIII', b'l\2\1\1', len(body), serial, len(fields)) + fields
        self.wfile.write(head + bytes(-len(head) % 8) + body)

    def handle(self):
        answers = {b'AUTH': b'DATA\r\n', b'DATA': b'OK ' + b'1' * 32 + b'\r\n', b'NEGO': b'AGREE_UNIX_FD\r\n'}
        with contextlib.suppress(ConnectionError):
            while (line := self.rfile.readline().lstrip(b'\0'))[:4] in answers:
                self.wfile.write(answers[b'DATA' if line.startswith(b'AUTH EXTERNAL ') else line[:4]])
            while len(head := self.rfile.read(16)) == 16:
                n_body, serial, n_fields = struct.unpack('<4xIII', head)
                if b'IdleHint' in (call := self.rfile.read(n_fields + -n_fields % 8 + n_body)):
                    self.reply(serial, b'v', struct.pack('<4sI', b'\1b\0\0', Logind.is_idle))
                elif b'IdleSinceHint' in call:
                    self.reply(serial, b'v', struct.pack('<8sQ', b'\1t', Logind.changed_us))
                else:
                    self.reply(serial, b's', struct.pack('<I5s', 4, b':1.1\0'))


class Desktop:
    def __init__(self, at, *options, sets_hint=True):
        Logind.is_idle, Logind.changed_us = sets_hint, int(sets_hint)
        bus = at.enter_context(socketserver.ThreadingUnixStreamServer(str(at.directory / 'bus'), Logind))
        threading.Thread(target=bus.serve_forever).start()
        at.callback(bus.shutdown)
        self.busy, self.stat = at.directory / 'busy', at.directory / 'stat'
        self.battery = at.directory / 'class/power_supply/BAT0'
        self.battery.mkdir(parents=True)
        (self.battery / 'type').write_text('Battery\n')
        self.set_battery('Charging')
        self.stat.write_text(f'cpu {10 ** 6} 0 0 0\n')
        mocks = f'mount --bind {self.stat} /proc/stat && mount --bind {at.directory}/class /sys/class'
        self.devices, self.screen = at.directory / 'dev/input', at.directory / 'class/drm/card0-DP-1'
        self.devices.mkdir(parents=True)
        self.screen.mkdir(parents=True)
        (self.screen / 'status').write_text('connected\n')
        (self.screen / 'dpms').write_text('On\n')
        mocks += f""" && cd {at.directory}/dev && mkdir shm && ln -s /proc/self/fd . && touch null urandom &&
            for name in null urandom shm; do mount --bind /dev/$name $name; done && mount --rbind . /dev && cd /"""
        self.peer = at.peer('office', '--desktop', '--busy-file', self.busy, *options,
                            host=Masked(at.lan.host(), script=mocks),
                            DBUS_SYSTEM_BUS_ADDRESS=f'unix:path={at.directory}/bus')

    def set_battery(self, status):
        (self.battery / 'next').write_text(f'{status}\n')
        (self.battery / 'next').rename(self.battery / 'status')

    def add_load(self):
        with self.stat.open('r+') as file:
            file.write(f'cpu {2 * 10 ** 6}')


def owner(at):
    desktop, gate = Desktop(at, '--hand-back-after', 600), at.close_gate()
    job = at.start(ALICE, *REMOTE, '--', 'sh', '-c', HELD, ':::', 'a')
    pid, = wait_for(lambda: states(desktop.peer, 'flock'))
    seen = os.getpriority(os.PRIO_PROCESS, pid), os.sched_getscheduler(pid), run('ionice', '-p', pid).stdout
    yield seen == (19, os.SCHED_IDLE, 'idle\n'), 'tasks have idle priority', seen
    signs = (('input', lambda: setattr(Logind, 'is_idle', False), lambda: setattr(Logind, 'is_idle', True)),
             ('the busy file', desktop.busy.touch, desktop.busy.unlink),
             ('foreign load', desktop.add_load, lambda: None))
    for sign, comes, goes in signs:
        began = time.monotonic()
        comes()
        seen = observe(lambda now: now == {pid: 'T'}, lambda: states(desktop.peer, 'flock'))
        print(f'# {sign}: suspended after {time.monotonic() - began:.2f} s')
        yield seen == {pid: 'T'}, f'{sign} suspends them', desktop.peer.log.read_text()
        goes()
        wait_for(lambda: states(desktop.peer, 'flock') == {pid: 'S'})
    desktop.set_battery('Discharging')
    yield desktop.peer.says('on battery'), 'the battery is noticed'
    gate.close()
    yield (seen := job.communicate(timeout=harness.TIMEOUT_S))[0] == 'a\n', 'a running task still ends', seen
    status = at.status(desktop.peer)
    yield status['host_busy'], 'and the host takes no further work', status


def stays(at):
    desktop, gate = Desktop(at, '--hand-back-after', 0.5), at.close_gate()
    job = at.start(ALICE, *REMOTE, '--', 'sh', '-c', HELD, ':::', 'a')
    wait_for(lambda: states(desktop.peer, 'flock'))
    other = at.peer('lab')
    Logind.is_idle = False
    wait_for(lambda: states(other, 'flock') and not states(desktop.peer, 'flock'))
    gate.close()
    yield (seen := job.communicate(timeout=harness.TIMEOUT_S))[0] == 'a\n', \
        'a command is handed back, and runs elsewhere', seen


def once(at):
    desktop, gate = Desktop(at, '--hand-back-after', 0.1), at.close_gate()
    job = at.start(ALICE, *REMOTE, '--once', '--', 'sh', '-c', HELD, ':::', 'a')
    pid, = wait_for(lambda: states(desktop.peer, 'flock'))
    at.peer('lab')
    desktop.busy.touch()
    desktop.peer.says('handed back')
    wait_for(lambda: states(desktop.peer, 'flock') == {pid: 'T'})
    gate.close()
    desktop.busy.unlink()
    seen = job.communicate(timeout=harness.TIMEOUT_S)
    yield seen[0] == 'a\n' and (at.project / 'started-a').read_text() == '\n', 'a once-only command stays', seen


def tasks(at):
    desktop = Desktop(at, '--hand-back-after', 0.5, '--attribute', 'room=1')
    at.start(ALICE, '--need', 'room=1', WORK, 'lingers', '1 600000')
    wait_for(lambda: at.status(desktop.peer)['stats']['slots_used'])
    peers = desktop.peer, at.peer('lab', '--attribute', 'room=1')
    desktop.busy.touch()
    seen = observe(lambda now: now == [0, 1], lambda: [at.status(one)['sizes']['runs'] for one in peers])
    yield seen == [0, 1], 'a task in C is handed back too', seen


def without_hint(at):
    desktop = Desktop(at, '--hand-back-after', 0.5, sets_hint=False)

    def why(part):
        return observe(lambda now: part in now, lambda: at.status(desktop.peer)['why'])

    yield 'paused: its screen is on, and peerd cannot tell whether' in (seen := why('paused')), \
        'without any sign, the host says why', seen
    shown = at.call(run, ALICE, 'peer-top', '--once').stdout
    yield 'paused: its screen is on' in shown, 'peer-top shows it', shown
    lab, gate = at.peer('lab'), at.close_gate()
    job = at.start(ALICE, *REMOTE, '--', 'sh', '-c', HELD, ':::', 'a', 'b')
    wait_for(lambda: any('paused' in one.get('bystanders', '')
                         for peer in harness.top(BUILD, lab.address, '--key', at.key, host=at.desk)
                         for one in peer['jobs']))
    gate.close()
    seen = job.communicate(timeout=harness.TIMEOUT_S)[1]
    yield 'office was not used: paused: its screen is on' in seen, 'and so does a run', seen
    (desktop.screen / 'dpms').write_text('Off\n')
    yield (seen := why('nothing waits')) == 'nothing waits', 'it works while the screen is off', seen
    (desktop.screen / 'dpms').write_text('On\n')
    why('paused')
    os.mkfifo(desktop.devices / 'event3')
    keyboard = at.enter_context(open(desktop.devices / 'event3', 'r+b', buffering=0))
    yield not observe(lambda now: not now, lambda: at.status(desktop.peer)['host_busy']), 'or if a keyboard is quiet'
    seen = observe(lambda now: 'keyboard' in now, lambda: keyboard.write(bytes(24)) and at.status(desktop.peer)['why'])
    yield seen == 'paused: somebody is using the keyboard or the mouse', 'typing pauses it', seen
    yield not observe(lambda now: not now, lambda: at.status(desktop.peer)['host_busy']), 'for a while'


main(owner, stays, once, tasks, without_hint)
