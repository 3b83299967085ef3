"""Jobs of any shape, in clusters of any kind: what their roots do (tests/worlds/drawn.c), on up to five hosts with
options that are all drawn, small disks, and slow links, while hosts are killed, frozen or leave. Each result must be
that of a serial run; of subtasks that start at most once, some may be lost if a host was.

    jobs.py BUILD [OPTION]...       see worlds.py; writes TAP"""

import collections
import contextlib
import pathlib
import random
import re
import signal
import subprocess
import sys
import time

import worlds
import harness
from harness import ENVIRONMENT, Lan, Peerd, run, start, wait_for
from relay import PORT, Relay

SEEDS = range(1, 65)
WAYS = 'SPAWN TYPED SUM MAP REDUCE REDUCE_ANY FOR FOR_REDUCE JOIN NEXT REACT SHARED VERSION ONCE SEARCH SAY'.split()
MIB = 1 << 20
WORK_US, BYTES_MAX, MORE_BYTES_MAX = 200_000, 12 * MIB, 3 * MIB  # of a step; the last one: of all but the first
LARGEST = 32 * MIB
JOB_S, IDLE_S, LEAVE_S = 40, 15, 15
TIMED_OUT = 4  # exit code of peer-run
FAULTS = ('kill', 'freeze', 'leave', 'unplug', 'crash')
FILE_MAX = 20 * MIB
HASHED_MAX = 2 << 30  # each subtask hashes the whole shared input
SIGNS = '#~^%=+*&'  # of the lines that tasks print
NOWHERE = '10.7.0'  # no host has a way to this network
WRONG = re.compile(r'this is a bug|Sanitizer'), re.compile(r'ended by signal|PX_ECRASH')


# ---- what is drawn --------------------------------------------------------------------------------------


def draw_size(rng, limit):
    """Around the borders that there are, or anything."""
    border = rng.choice([0, 8, 104, 1000, 1200, 4096, 1 << 14, 1 << 16, 1 << 17, MIB, limit])
    return rng.choice([max(0, border + rng.choice([-1, 0, 0, 1])), rng.randrange(1 << rng.randrange(1, 20))])


def draw_plan(rng, input_max, result_max, bytes_max, kind, way=None):
    """The numbers of a plan in drawn.c: many short subtasks, a few large ones, the largest one, a tree, or any."""
    way = rng.randrange(len(WAYS)) if way is None else WAYS.index(way)
    input_max, result_max = min(input_max, bytes_max), min(result_max, bytes_max)
    n = rng.choice({'many': [64, 65, 300, 1000, 4000], 'few': [1, 1, 2, 3], 'largest': [1]}.get(
        kind, [0, 1, 2, 3, 5, 8, 17, 33, 100]))
    us = rng.choice({'many': [0, 30, 100, 500]}.get(kind, [0, 0, 30, 500, 2000, 10000, 100000]))
    depth = rng.choice({'tree': [1, 2, 3], 'any': [0, 0, 1]}.get(kind, [0]))
    size, result, shared = (draw_size(rng, limit) for limit in (input_max, result_max, input_max))
    if kind in ('few', 'largest'):  # of those whose inputs can be large
        way, size = rng.choice([3, 4, 5, 8, 9, 10, 11, 12, 13]), input_max if kind == 'largest' else rng.choice(
            [size, rng.randrange(input_max)])
    if kind == 'many' or kind == 'tree' and rng.random() < 0.7:
        size, result = rng.choice([104, 105, 128, 1200, 1201]), rng.choice([0, 8, 128, 4097])
    below = min(size, 1 << 16) + min(result, 1 << 16) << 2 * depth if depth else 0  # see below () in drawn.c
    n = min(n, (WORK_US // (us + 1) >> 2 * depth) + 1, bytes_max // (size + result + below + 1) + 1)
    most, grain = rng.choice([0, 0, 0, 1, 2, 7]), rng.choice([0, 0, 1, 7, 1000])
    if WAYS[way] == 'SAY':
        n, size = min(n, 8), rng.choice([80, 4095, 4096, 4097, 5000, 20000, rng.randrange(60000)])
        grain = rng.choice([79, 1000, 4095, rng.randrange(20, 5000)])
    if WAYS[way] in ('SHARED', 'VERSION') and most:
        n = min(n, 50)  # each asks another host for its result, and only so many do at once
    shared = shared if rng.random() < 0.5 else 0
    n = min(n, HASHED_MAX // (shared + 1) + 1)
    return ' '.join(map(str, [
        way, n, depth, us, size, result, shared, most, rng.choice([0, 0, 0, 0, 1, 2, 5]),
        rng.choice([0, 0, 0, 0, 3, 100, 1000]), rng.choice([0, 0, 1, 3]), grain]))


def draw_limits(rng):
    """Options that all peers have; no two limits are alike."""
    mib = rng.sample(range(1, 100), 3)
    options = {'slots': rng.choice([1, 1, 1, 2, 3]), 'input-mib': mib[0], 'result-mib': mib[1]}
    if rng.random() < 0.3:
        options['results-mib'] = rng.choice([0, 1, mib[2]])
    if rng.random() < 0.3:
        options['stack-kib'] = rng.randrange(256, 20000)
    if rng.random() < 0.3:
        options['keep-results'] = True
    return options


def draw_peer(rng):
    flags = [flag for flag in ('in-process', 'no-speculation', 'tcp-only', 'confine') if rng.random() < 0.2]
    return {'limits': draw_limits(rng), 'flags': flags, 'has_program': rng.random() < 0.5,
            'detect-ms': rng.choice([2000, 2500, 2501, 4000]),  # a pause of a second is no death
            'disk_kib': rng.choice([4, 100, 3000, 9000]) if rng.random() < 0.1 else 0}


def draw_program(rng, limit, has_files):
    """Things that only the program of a job can do: its root talks with it, and its tasks get and deliver files."""
    own = {'talk': 300 + draw_size(rng, limit - 302) if rng.random() < 0.3 else 0, 'table': 0, 'made': []}
    if has_files and rng.random() < 0.4:
        own['table'] = 1 + draw_size(rng, FILE_MAX)
    if has_files and rng.random() < 0.4:
        size = draw_size(rng, FILE_MAX)
        own['made'] = [rng.choice([size, draw_size(rng, FILE_MAX)]) for _ in range(rng.choice([1, 2, 4]))]
    return own


def draw(rng):
    """A world of any kind, or one with inputs that take long to send, for the only slot that may have them."""
    world = {'how': rng.choice(['module', 'program', 'itself']), 'limits': draw_limits(rng),
             'key': rng.random() < 0.6, 'file': rng.random() < 0.3, 'options': {},
             'peers': [draw_peer(rng) for _ in range(rng.choice([0, 1, 1, 1, 1, 1, 2, 2, 2, 3, 4]))],
             'runs': [rng.randrange(3) for _ in range(rng.choice([1, 1, 2, 3]))]}
    for peer in world['peers']:
        if 'in-process' in peer['flags']:  # programs and confined tasks need a process of their own
            peer['flags'] = [flag for flag in peer['flags'] if flag != 'confine']
            peer['has_program'] &= world['how'] == 'module'
    n, most = len(world['peers']), {name: world['limits'][name] * MIB for name in ('input-mib', 'result-mib')}
    # Sizes lie around 1 MiB whatever the limits are, so a peer that takes no more cannot work alone.
    able = [i for i, peer in enumerate(world['peers'])
            if not peer['disk_kib'] and 1 not in (peer['limits']['input-mib'], peer['limits']['result-mib']) and
            (peer['has_program'] and not world['file'] or world['key'] and 'in-process' not in peer['flags'])]
    faults = [f'{rng.choice(FAULTS)} {rng.randrange(n)} {rng.randrange(1500)} {rng.choice([100, 1000, 3000])}'
              for _ in range(rng.choice([0, 0, 0, 1, 2]) if n else 0)]
    more = rng.choice([None, None, 'SAY', 'SEARCH'])
    if able and not faults and (more or rng.random() < 0.5):  # so others do all that is more
        only = rng.choice(able)
        world['options']['need'] = f'name=peer{only}'
        most = {name: min(size, world['peers'][only]['limits'][name] * MIB) - 1 for name, size in most.items()}
    if rng.random() < 0.2:
        world['options']['verify'] = rng.choice(['1%', '30%', '100%'])
    if world['how'] != 'itself' and rng.random() < 0.3:
        world['options'].update(rng.choice([{'copies': 1}, {'copies': 2}, {'json': True}, {'trace': True},
                                            {'branch-number': f'drawn.branch={rng.randrange(4)}'}]))
    if world['how'] != 'itself' and rng.random() < 0.15:  # the limit counts from the start
        world['options'].update({'at': '+1s', 'timeout': rng.choice([0.3, 0.5, 0.9, 3])})
        del world['runs'][1:]
    world['nowhere'] = rng.choice([0, 0, 0, 1, 2]) if n else 0
    world['delay_ms'] = rng.choice([0, 0, 0, 0, 1, 5, 60]) if n else 0
    if 'need' in world['options']:  # each of thousands of subtasks takes a round trip then
        world['delay_ms'] = min(world['delay_ms'], 5)
    world['mbit'] = rng.choice([0, 0, 0, 0, 300, 1000])
    is_cut = any(fault.startswith(('freeze', 'unplug')) for fault in faults)  # then files may not come
    world['own'] = draw_program(rng, min(*most.values(), BYTES_MAX), (world['key'] or not n) and not is_cut)
    kinds = [rng.choice(['many', 'few', 'tree', 'any']) for _ in range(rng.choice([1, 2, 3, 4]))]
    world['steps'] = faults + [draw_plan(rng, *most.values(), MORE_BYTES_MAX if number else BYTES_MAX, kind)
                               for number, kind in enumerate(kinds)]
    if more:
        world['steps'].append(draw_plan(rng, *most.values(), MORE_BYTES_MAX, 'any', more))
    if more == 'SEARCH' and 'at' not in world['options']:
        world['runs'] = rng.sample(range(3), 2)
    if n and rng.random() < 0.15:
        only = world['peers'][0]
        only.update({'flags': [flag for flag in only['flags'] if flag != 'in-process'], 'disk_kib': 0,
                     'detect-ms': 2501})  # encrypting it takes a second on a busy host, in which nobody hears of it
        only['limits'].update({'slots': 1, 'input-mib': 101})
        world['limits']['input-mib'], world['own'] = 102, {'talk': 0, 'table': 0, 'made': []}
        world.update({'key': True, 'delay_ms': rng.choice([0, 0, 0, 60]), 'options': {'need': 'name=peer0'},
                      'runs': [0], 'steps': 3 * [draw_plan(rng, LARGEST, MIB, LARGEST, 'largest')]})
    elif world['file'] and world['how'] != 'itself' and 'at' not in world['options']:  # kept results, changed data
        world['limits']['keep-results'], world['runs'] = True, rng.sample(range(3), 2)
        world['steps'].append(draw_plan(rng, *most.values(), MORE_BYTES_MAX, 'any', 'SHARED'))
    return world


def in_run(plan, number):
    """A search looks through other data in each run."""
    words = plan.split()
    return ' '.join([*words[:6], str(number), *words[7:]]) if WAYS[int(words[0])] == 'SEARCH' else plan


def may_be_lost(plan):
    """A busy host may take so long for a large input that its peer counts as lost. Others then repeat the subtask, but
    not one that starts at most once."""
    words = plan.split()
    return WAYS[int(words[0])] == 'ONCE' and int(words[4]) >= MIB


# ---- playing it -----------------------------------------------------------------------------------------


class Wrong(Exception):
    pass


class SmallDisk:
    """A host as one process sees it that has a disk of its own."""

    def __init__(self, host, path, kib):
        script = f'mount -t tmpfs -o size={kib}k none "$0" && exec "$@"'
        self.enter = [*host.enter, 'unshare', '-m', 'sh', '-c', script, str(path)]


class Peer:
    def __init__(self, scene, number, drawn, host, relay):
        self.scene, self.name, self.host, self.relay, self.drawn = scene, f'peer{number}', host, relay, drawn
        self.address, self.process = f'tcp://{host.address}:{PORT}', None

    def begin(self):
        scene, program = self.scene, [self.scene.program] if self.drawn['has_program'] else []
        joins = [word for peer in scene.peers if peer is not self for word in ('--join', peer.address)]
        environment, kib = scene.environment(self.name), self.drawn['disk_kib']
        self.process = Peerd(
            scene.build, scene.scratch, self.name, '--listen', self.address, '--detect-ms', self.drawn['detect-ms'],
            '--devices', 'none', *joins, *scene.key, *scene.words(self.name, self.drawn['limits']),
            *(f'--{flag}' for flag in self.drawn['flags']), slots=None, modules=program, env=environment,
            host=SmallDisk(self.host, environment['XDG_CACHE_HOME'], kib) if kib else self.host)
        if not self.process.address:
            raise Wrong(f'{self.name} does not start: {self.process.log.read_text()}')

    def suffer(self, fault):
        """Return what ends the fault."""
        if fault in ('kill', 'leave'):
            (self.process.kill if fault == 'kill' else self.leave)()
            return self.begin
        if fault == 'crash':  # a process that runs tasks, or the one that sees to its end
            harness.signal_all(harness.descendants_of(self.process.process.pid)[-1:], signal.SIGKILL)
            return lambda: None
        if fault == 'unplug':
            move = self.relay.stall if self.relay else lambda out: self.host.link(not out)
            move(True)
            return lambda: move(False)
        pids = [self.process.process.pid] + harness.descendants_of(self.process.process.pid)
        harness.signal_all(pids, signal.SIGSTOP)
        return lambda: harness.signal_all(pids, signal.SIGCONT)

    def leave(self):
        self.process.signal(signal.SIGTERM)
        if (code := self.process.process.wait(timeout=LEAVE_S + 30)) != 0:
            raise Wrong(f'{self.name} was told to leave and ended {code}')

    def holds(self):
        found = harness.top(self.scene.build, self.address, '--only', *self.scene.key, host=self.host)
        left = harness.holds(found[0]) if found else {'answer': None}
        left.pop('blobs', None)  # results of shared tasks stay
        return left


class Scene:
    def __init__(self, build, world, scratch):
        self.build, self.world, self.scratch = build, world, scratch
        module = 'tests/worlds/drawn-module.so'
        self.program = module if world['how'] == 'module' else 'tests/worlds/drawn'
        self.folder, self.key, self.peers = scratch / 'drawn', [], []
        self.folder.mkdir()
        if world['key']:
            self.key = ['--key', scratch / 'key']
            run(build / 'tools/peerd', '--new-key', scratch / 'key')
        self.host = None

    def begin(self, lan, relay):
        self.host = lan.hosts[0]
        self.slow_down(self.host)
        harness.ip(f'route add unreachable {NOWHERE}.0/24', host=self.host)
        for number, peer in enumerate(self.world['peers']):
            is_far = relay and number == len(self.world['peers']) - 1
            host = relay.host if is_far else lan.host()
            if not is_far:
                self.slow_down(host)
            self.peers.append(Peer(self, number, peer, host, relay if is_far else None))
            self.peers[-1].begin()

    def joins(self):
        """All peers, behind addresses that fail at once."""
        nowhere = [f'tcp://{NOWHERE}.{number + 1}:{PORT}' for number in range(self.world.get('nowhere', 0))]
        addresses = nowhere + [peer.address for peer in self.peers]
        return [word for address in addresses for word in ('--join', address)]

    def printed(self):
        """How often each sign is in all that was printed. Tasks within a peer print where it does."""
        found = collections.Counter(''.join(self.says().values()))
        return collections.Counter({sign: found[sign] for sign in SIGNS})

    def slow_down(self, host):
        if mbit := self.world['mbit']:
            words = f'qdisc add dev eth0 root tbf rate {mbit}mbit burst 256kb latency 200ms'
            run('tc', *words.split(), host=host)

    def environment(self, name):
        home = self.scratch / f'{name}-home'
        home.mkdir(exist_ok=True)
        return {**ENVIRONMENT, 'DRAWN': str(self.folder), 'XDG_CACHE_HOME': str(home), 'XDG_CONFIG_HOME': str(home)}

    def words(self, name, options):
        # True stands for a file or a folder of the peer's own
        return [word for option, value in options.items()
                for word in (f'--{option}', self.scratch / f'{name}-home' / option if value is True else value)]

    def begin_job(self, text, salt):
        world = self.world
        file = ['--with', self.folder / 'data'] if world['file'] else []
        options = [*self.words('job', world['limits']), *self.words('job', world['options']), *self.key, *file,
                   *self.joins()]
        program = self.build / self.program
        if world['how'] == 'itself':
            command = [program, *(str(word).replace('--', '--px-', 1) for word in options), salt, text,
                       world['own']['talk'], *world['own']['made']]
        else:
            command = [self.build / 'tools/peer-run', *options, program, 'all', text]
        with (self.scratch / 'job.log').open('a') as log, (self.scratch / 'result').open('w') as result:
            return start(*command, host=self.host, env=self.environment('job'), stdout=result, stderr=log)

    def play(self, number):
        """One run of the job. The file that goes with it has changed since the last one, or not."""
        world, faults = self.world, []
        plans = [step for step in world['steps'] if step[0].isdigit()]
        salt = number if world['how'] == 'itself' else 0
        for path in self.folder.iterdir():
            path.unlink()
        if world['file']:
            (self.folder / 'data').write_text(f'data {number}')
        own = world['own'] if world['how'] == 'itself' else {'table': 0, 'made': []}
        if own['table']:
            (self.folder / 'table').write_bytes(random.Random(number).randbytes(own['table']))
        limits = [world['limits'][name] * MIB for name in ('input-mib', 'result-mib')]
        text = '\n'.join(in_run(plan, number) for plan in plans)
        serial = run(self.build / 'tests/worlds/drawn', '--serial', salt, text, *limits, *own['made'],
                     env=self.environment('job'))
        for step in world['steps']:
            if not step[0].isdigit():
                fault, peer, at_ms, for_ms = step.split()
                faults.append((int(at_ms), fault, self.peers[int(peer)], int(for_ms)))
        printed, began = self.printed(), time.monotonic()
        process = self.begin_job(text, salt)
        for at_ms, fault, peer, for_ms in sorted(faults, key=lambda fault: fault[0]):
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(0, began + at_ms / 1000 - time.monotonic()))
                break
            heal = peer.suffer(fault)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(for_ms / 1000)
            heal()
        try:
            # a far host that --need names gets one subtask for each slot and round trip: allow for 1,000
            code = process.wait(JOB_S + (2 * world['delay_ms'] if 'need' in world['options'] else 0))
        except subprocess.TimeoutExpired:
            for peer in self.peers:
                peer.process.signal(signal.SIGQUIT)
            process.send_signal(signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(3)
            raise Wrong(f'run {number} hangs') from None
        if faults and 'no answer in' in (self.scratch / 'job.log').read_text():
            return  # nobody was there when it began
        options = world['options']
        if code == TIMED_OUT and time.monotonic() - began >= 1 + options.get('timeout', JOB_S):
            return  # a busy host
        found, wanted = (self.scratch / 'result').read_text().split(), serial.stdout.split()
        lost = [bool(faults) or may_be_lost(plan) for plan in plans] + [False] * len(own['made'])
        alike = [one == other or one == 'lost' and may for one, other, may in zip(found, wanted, lost, strict=False)]
        if code != 0 or serial.returncode != 0 or len(found) != len(wanted) or not all(alike):
            raise Wrong(f'run {number} ended {code}: {found}, serially {wanted}')
        # a subtask that runs twice prints twice
        missing = collections.Counter(serial.stderr) - (self.printed() - printed)
        if not faults and any(missing[sign] for sign in SIGNS):
            raise Wrong(f'run {number} lacks what was printed: {missing}')

    def end(self):
        for peer in self.peers:
            try:
                wait_for(lambda peer=peer: not peer.holds(), IDLE_S)
            except TimeoutError:
                raise Wrong(f'{peer.name} is not idle: {peer.holds()}') from None
        for peer in self.peers:
            peer.leave()

    def says(self):
        return {path.name: path.read_text(errors='replace') for path in sorted(self.scratch.glob('*.log'))}


def play(world, scratch):
    build = pathlib.Path(sys.argv[1]).resolve()
    relay, scene, wrong = None, Scene(build, world, scratch), ''
    with Lan() as lan:
        lan.host()
        if world['delay_ms']:
            relay = Relay(lan, plain=True)
            relay.delay_s = (world['delay_ms'] / 1000,) * 2
        try:
            scene.begin(lan, relay)
            for number in world['runs']:
                scene.play(number)
            scene.end()
        except (Wrong, TimeoutError, subprocess.TimeoutExpired) as error:
            wrong = f'{type(error).__name__}: {error}'
        finally:
            for peer in scene.peers:
                if peer.process:
                    peer.process.kill()
            if relay:
                relay.stop()
    says = scene.says()
    has_faults = any(step.startswith(FAULTS) for step in world['steps'])
    for pattern in WRONG[:1 if has_faults else 2]:
        if not wrong and (found := pattern.search(' '.join(says.values()))):
            wrong = f'somebody says: {found[0]}'
    with contextlib.suppress(TimeoutError):
        wait_for(lambda: not harness.marked(), 5)
    return '\n'.join([wrong, *(f'---- {name}\n{text[-3000:]}' for name, text in says.items())]) if wrong else None


if __name__ == '__main__':
    harness.enter_own_network()
    sys.exit(worlds.main(draw, play, SEEDS))
