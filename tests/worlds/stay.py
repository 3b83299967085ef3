"""Peers that stay: a seed draws what people do to them, in any order, with limits of which no two are alike. After each
step the result is that of a plain model, the peers have the settings that they were given, and they are as idle as
before."""

import contextlib
import os
import pathlib
import random
import re
import resource
import shutil
import signal
import socket
import subprocess
import sys
import time

import worlds
import harness
from harness import Peerd, run, start, wait_for

SEEDS = range(1, 31)
PORT, SHORT, LONG = 7000, (3, 10), (20, 60)  # steps of a world
ENDED_S, IDLE_S = 40, 60        # until a job has ended, and until its results are verified and nothing is left
OFFERS_S = 0.4                  # until a file has come that several people offer
RENEW_S = 14                    # links of a removed key last for 10 s, or longer if they are busy
KEYS_MAX, FILES = 4, ('one', 'two', 'three')
REST_S, REST_SHARE = 0.2, 0.8   # a thread that never sleeps takes more of a processor
MORE_FILES, MORE_KIB = 60, 40 << 10  # open files and memory, beyond those of the first look
DISTURBS = {'restart', 'power', 'cut', 'key', 'crowd', 'over'}  # after these, subtasks may have to run again
LIVE = 'task-files', 'job-processes', 'job-memory', 'task-seconds', 'level'
# Lines of a log that people do not have to care for, or that follow from what they have done here.
EXPECTED = re.compile('is unresponsive|is back|has restarted|has left|cannot reach|has another key|restart peerd|'
                      'No space left|process .* ended|limit|no answer|was refused|connected, but did not|'
                      'needs a restart|another key|heir|standby|shutting down|Too many open files')


def settings(rng):
    mib = rng.sample(range(1, 48), 4)
    return {'slots': rng.choice([1, 1, 2]), 'input-mib': mib[0], 'result-mib': mib[1], 'results-mib': mib[2],
            'keep-results-mib': mib[3], 'stack-kib': rng.randrange(64, 9000), 'detect-ms': rng.randrange(2000, 6000),
            'drain-ms': rng.randrange(5000, 30000), 'tcp-only': rng.random() < 0.5,
            'task-files': rng.randrange(64, 1000), 'job-processes': rng.randrange(12, 40),
            'job-memory': rng.randrange(150, 400), 'task-seconds': rng.randrange(15, 60),
            'level': rng.randrange(1 << 30)}


def size(rng, *limits):
    """Around a border."""
    border = rng.choice([1, 4096, 1 << 16, 1 << 20, *(limit << 20 for limit in limits)])
    return max(0, border + rng.choice([-1, 0, 0, 1]))


def draw(rng):
    """Most worlds are short and have a few kinds of steps, which meet often: so they find most in a minute."""
    n = rng.choice([2, 2, 3])
    quick = sorted(STEP.keys() - {name for names in SLOW for name in names[-1:]})
    kinds = {*rng.choice(MEET), *rng.sample(quick, rng.randrange(3))}
    if 'fill' in kinds:  # a journal that met a full disk keeps no job for the next 10 s
        kinds -= {'detach'}
    steps = []
    for _ in range(rng.randint(*(LONG if rng.random() < 0.03 else SHORT))):
        name = rng.choice(sorted(kinds))
        steps.append([name, rng.randrange(n), STEP[name][0](rng)])
    if rng.random() < 0.15:
        slow = rng.choice([names for names in SLOW if not {'fill', 'cut'} <= {*kinds, *names}])
        at, place = rng.randrange(n), rng.randrange(len(steps))
        steps[place:place] = [[name, at, STEP[name][0](rng)] for name in slow]
    return {'has_key': rng.random() < 0.7, 'peers': [settings(rng) for _ in range(n)], 'steps': steps}


class Wrong(Exception):
    pass


class Member:
    """A peer, over all its starts."""

    def __init__(self, site, number, wanted):
        self.site, self.name, self.address = site, f'p{number}', f'tcp://127.0.0.1:{PORT + number}'
        self.folder, self.key = site.scratch / f'{self.name}.disk', site.scratch / f'{self.name}.key'
        self.wanted, self.peer, self.log_size, self.first = wanted, None, 0, None
        site.disk(self.folder, 24)
        shutil.copy(site.key, self.key)

    def write(self, wanted):
        """Only some settings change while it runs."""
        self.wanted = wanted
        lines = [f'{name} = {value}M' if name == 'job-memory' else f'{name} = {value}'
                 for name, value in wanted.items() if name not in ('slots', 'tcp-only', 'level')]
        lines += [f'attribute = peer={self.name}', f'attribute = level={wanted["level"]}']
        self.site.write(self.site.scratch / f'{self.name}.conf', '\n'.join(lines) + '\n')

    def begin(self):
        site, wanted = self.site, self.wanted
        there = [other for other in site.members if other.peer and other.peer.process.poll() is None]
        joins = [word for other in there for word in ('--join', other.address)]
        tcp_only = ['--tcp-only'] if wanted['tcp-only'] and site.has_key else []
        environment = {'XDG_CACHE_HOME': str(site.scratch / f'{self.name}.cache'),
                       'MALLOC_TRIM_THRESHOLD_': str(128 << 10)}  # else malloc keeps up to 64 MiB that are free
        self.peer = Peerd(BUILD, site.scratch, self.name, '--listen', self.address, *site.with_key(self.key), *joins,
                          '--config', site.scratch / f'{self.name}.conf', '--devices', 'none', *tcp_only,
                          '--keep-results', self.folder / 'results', '--journal', self.folder / 'journal',
                          slots=wanted['slots'], modules=(), env={**harness.ENVIRONMENT, **environment})
        if not self.peer.address:
            raise Wrong(f'{self.name} does not start: {self.peer.log.read_text()[-2000:]}')
        self.first = None

    def reload(self):
        """Return when it has read its files again."""
        before = self.peer.log.read_text().count('has reloaded its conf')
        self.peer.signal(signal.SIGHUP)
        wait_for(lambda: self.peer.log.read_text().count('has reloaded its conf') > before, 10)

    def says(self):
        """Return new lines of its log that nobody expects."""
        text = self.peer.log.read_text()
        new, self.log_size = text[self.log_size:], len(text)
        warnings = [line for line in new.splitlines() if re.search(r' (error|warning) ', line)]
        return [line for line in warnings if not EXPECTED.search(line)]


class Site:
    """The peers, the user's folder, and what the user has to expect."""

    def __init__(self, world, scratch):
        self.scratch, self.key, self.home = scratch, scratch / 'key', scratch / 'user'
        run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.disk(self.home, 40)
        self.table, self.jobs, self.rolled, self.n_keys, self.done = '', [], {}, 1, set()
        self.has_key, self.long = world['has_key'], {}
        (self.home / 'table').write_text('')
        for name in FILES:
            (scratch / name).write_text(name)
        self.members = []
        for number, wanted in enumerate(world['peers']):
            self.members.append(Member(self, number, wanted))

    def is_busy(self):
        return self.jobs or any(process.poll() is None for process, _, _ in self.long.values())

    def joins(self, prefix='--'):
        return [word for member in self.members for word in (f'{prefix}join', member.address)]

    def with_key(self, key=None, prefix='--'):
        return [f'{prefix}key', key or self.key] if self.has_key else ['--cluster', 'none'] if key else []

    @staticmethod
    def write(path, text):
        """As people should, in one piece."""
        path.with_suffix('.new').touch(0o600)
        path.with_suffix('.new').write_text(text)
        os.replace(path.with_suffix('.new'), path)

    @staticmethod
    def disk(path, mib):
        path.mkdir()
        done = run('mount', '-t', 'tmpfs', '-o', f'size={mib}m,mode=700', 'none', path)
        assert done.returncode == 0, done

    @staticmethod
    def fill(folder, room):
        """Leave so many bytes of this disk. None: it is empty again."""
        path = folder / 'filler'
        path.unlink(missing_ok=True)
        if room is None:
            return
        with contextlib.suppress(OSError), path.open('wb', buffering=0) as file:
            while file.write(bytes(1 << 20)):
                pass
        os.truncate(path, max(0, path.stat().st_size - room))

    def user(self, tool, *words, **more):
        """Run a tool in the user's folder, who knows all peers."""
        return run(BUILD / 'tools' / tool, *self.joins(), *self.with_key(), *words, cwd=self.home, timeout_s=ENDED_S,
                   **more)

    def commands(self, member, *words, **more):
        """Run commands at this peer only."""
        return self.user('peer-run', '--not-here', '--need', f'peer={member.name}', *words, **more)

    def task(self, *words):
        return self.user('peer-run', '--quiet', '--slots', 1, *words)


def expect(done, output, code=0, says=''):
    if (done.returncode, done.stdout) != (code, output) or says not in done.stderr:
        raise Wrong(f'want {code} {output[:300]!r} {says!r}, not {done.returncode} {done.stdout[:300]!r}\n'
                    f'{done.stderr[-2000:]}')


# ---- what people do -----------------------------------------------------------------------------------------

def loads(site, _, of):
    """Inputs and results around the limits of the user and of the peers."""
    done = site.task('--input-mib', of['input-mib'], '--result-mib', of['result-mib'], BUILD / 'tests/cluster/work.so',
                     'loads', f'{of["n"]} {of["us"]} {of["in"]} {of["out"]} 0')
    if of['in'] > of['input-mib'] << 20 or of['out'] > of['result-mib'] << 20:
        expect(done, '', 1, 'PX_ETOOBIG')
    elif done.returncode or not done.stdout.startswith(f'loads {of["n"]} '):
        raise Wrong(done)


def draw_loads(rng):
    mib = rng.sample(range(1, 24), 2)
    return {'n': rng.randrange(1, 9), 'us': rng.choice([0, 100, 20000]), 'in': size(rng, *mib), 'out': size(rng, *mib),
            'input-mib': mib[0], 'result-mib': mib[1]}


def limits(site, member, _):
    """Those in force are those that were set."""
    expect(site.commands(member, '--', 'ulimit -Sn; : {}', ':::', 1), f'{member.wanted["task-files"]}\n')


def over(site, member, what):
    """A command that takes more than its job may."""
    most = member.wanted[what]
    program = f"import time; x = b'a' * ({most + 30} << 20); time.sleep(0.3)"
    command = {'job-processes': f'for i in $(seq {most + 5}); do sleep 0.3 & done; wait; : {{}}',
               'job-memory': f'python3 -c "{program}"; : {{}}'}[what]
    done = site.commands(member, '--', command, ':::', 1)
    if not done.returncode or f'over {most} ' not in done.stderr:
        raise Wrong(f'{what} {most}: {done}')


def reload(site, member, wanted):
    member.write({**member.wanted, **{name: wanted[name] for name in LIVE}})
    member.reload()
    limits(site, member, None)


def restart(site, member, of):
    """Told to leave, or killed."""
    if of['kill']:
        member.peer.kill()
    elif member.peer.end():
        raise Wrong(f'{member.name} was told to leave: {member.peer.log.read_text()[-2000:]}')
    member.peer.kill()
    member.write(of['wanted'])
    member.begin()


def power(site, _, __):
    """All peers are killed at once."""
    for member in site.members:
        member.peer.signal(signal.SIGKILL)
    for member in site.members:
        member.peer.kill()
    for member in site.members:
        member.begin()


def key(site, _, option):
    """Another key for all."""
    if not site.has_key:
        return
    done = run(BUILD / 'tools/peerd', option, '--key', site.key)
    if option == '--add-key' and site.n_keys == KEYS_MAX:
        expect(done, '', 1, 'already has the maximum')
        return
    expect(done, '')
    site.n_keys = site.n_keys + 1 if option == '--add-key' else 1
    for member in site.members:
        site.write(member.key, site.key.read_text())
        member.reload()


def guests(site, member, of):
    """People of other clusters may come in while their keys are in the peer's file, behind its own."""
    if not site.has_key:
        return
    own = site.key.read_text()
    for numbers in of['files']:
        keys = [site.scratch / f'guest{number}' for number in numbers[:KEYS_MAX - site.n_keys]]
        for path in keys:
            if not path.exists():
                run(BUILD / 'tools/peerd', '--new-key', path)
        site.write(member.key, own + ''.join(path.read_text() for path in keys))
        member.reload()
        for path in keys:
            if not harness.top(BUILD, member.address, '--only', '--key', path):
                raise Wrong(f'{path.name} of {numbers} does not get into {member.name}: {of}')


def draw_guests(rng):
    """Often as many as before, but others, or in another order."""
    n = rng.choice([1, 1, 2, 3])
    return {'files': [rng.sample(range(4), rng.choice([n, n, n, 0])) for _ in range(rng.randrange(2, 5))]}


@contextlib.contextmanager
def slow_network(rate):
    """So many bytes pass in a second."""
    harness.ip('link set lo mtu 16384')
    done = run('tc', *f'qdisc add dev lo root tbf rate {8 * rate} burst 128kb latency 200ms'.split())
    assert done.returncode == 0, done
    try:
        yield
    finally:
        run('tc', *'qdisc del dev lo root'.split())


def n_passed():
    return int(re.search(r'lo: *(\d+)', pathlib.Path('/proc/net/dev').read_text())[1])


def renew(site, member, of):
    """The keys change while much is on its way, for longer than links of a removed key otherwise last."""
    if not site.has_key:
        return
    key(site, None, '--drop-old-keys')
    restart(site, member, {'kill': False, 'wanted': {**member.wanted, 'tcp-only': True, **of['limits']}})
    with slow_network((of['in'] + of['out']) // RENEW_S):
        job = start(BUILD / 'tools/peer-run', *site.joins(), *site.with_key(), '--slots', 1, '--need',
                    f'peer={member.name}', BUILD / 'tests/cluster/work.so', 'loads', f'1 0 {of["in"]} {of["out"]} 1',
                    stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        before = n_passed()
        wait_for(lambda: n_passed() > before + (1 << 20) or job.poll() is not None)
        key(site, None, '--add-key')
        key(site, None, '--drop-old-keys')
        result, said = job.communicate(timeout=2 * ENDED_S)
    if job.returncode or not result.startswith('loads 1 ') or ' redone 0,' not in said:
        raise Wrong(f'{of}: {job.returncode} {result} {said}')


def draw_renew(rng):
    sizes = rng.sample([rng.randrange(12 << 20, 20 << 20), rng.randrange(1000)], 2)
    return {'in': sizes[0], 'out': sizes[1], 'limits': {'input-mib': 21, 'result-mib': 22}}


def output(site, member, sizes):
    """Both streams of a command."""
    command = f'head -c {sizes[0]} /dev/zero; head -c {sizes[1]} /dev/zero >&2; : {{}}'
    done = site.commands(member, '--', command, ':::', 1, text=False)
    said = done.stderr
    if [done.returncode, len(done.stdout), len(said)] != [0, *sizes]:
        raise Wrong(f'{sizes}: {done.returncode} {len(done.stdout)} {len(said)} {said[:300]}')


def append(site, member, of):
    """If there is too little room for a line, nothing is lost. Without --isolate, this host would append in place."""
    line = of['line']
    if of['room'] is not None:
        site.fill(site.home, int(of['room'] * line))
    done = site.commands(member, '--isolate', '--', 'head -c {} /dev/zero | tr "\\0" x >> table', ':::', line)
    site.table += 'x' * line if done.returncode == 0 else ''
    is_full = (site.home / 'filler').exists()
    if (site.home / 'table').read_text() != site.table or (done.returncode and not is_full):
        raise Wrong(f'{len(site.table)} and {line} bytes, full: {is_full}: {done}')


def fill(site, member, room):
    """The disks of the user and of a peer, but for some bytes."""
    for folder in site.home, member.folder:
        site.fill(folder, room)


def begin_program(site, of, *words):
    place = ['--px-cluster', 'none', '--px-keep-results', site.scratch / 'kept']
    if of['cluster']:
        place = site.with_key(prefix='--px-') + site.joins('--px-')
    place += ['--px-compute-again'] if of.get('again') else []
    place += ['--px-with', site.scratch / of['with']] if of.get('with') else []
    return start(BUILD / 'tests/worlds/steps', '--px-slots', 1, *place, *words, stdout=subprocess.PIPE,
                 stderr=subprocess.PIPE)


def end_program(process):
    """Return what a user's own program says: a line for each step."""
    result, said = process.communicate(timeout=ENDED_S)
    if process.returncode:
        raise Wrong(f'{process.args}: {process.returncode} {result} {said}')
    return result.splitlines()


def program(site, of, *words):
    return end_program(begin_program(site, of, *words))


def roll(site, _, of):
    """A result that was computed again never comes back, neither from a disk here nor from one of a peer."""
    for again, first, n in of['rolls']:
        found = program(site, {**of, 'again': again}, of['task'], first, n)[0].split()
        rolled = [site.rolled.setdefault(f'{of["task"]} {of["with"]} {of["cluster"]} {die}', [])
                  for die in range(first, first + n)]
        for before, result in zip(rolled, found, strict=True):
            is_known = result in before[-1:]
            if result in before[:-1] or (before and is_known == again and not of['cluster']):
                raise Wrong(f'{before} and then {result}: {of}')
            before += [] if is_known else [result]


def recall(site, _, of):
    """Peers that were restarted have all results of before on disk."""
    found = []
    for member in site.members:
        site.fill(member.folder, None)
    for _ in range(2):
        found.append(program(site, {'cluster': True}, 'same', of['first'], of['n'])[0].split())
        for member in site.members:
            restart(site, member, {'kill': False, 'wanted': member.wanted})
    if found[0] != found[1]:
        n_lost = sum(old != new for old, new in zip(*found))
        raise Wrong(f'{n_lost} of {of["n"]} results were computed again')


def draw_rolls(rng):
    """The same dice are rolled several times, beside others."""
    rolls = [[rng.random() < 0.4, rng.randrange(4), rng.choice([1, 1, 2, 4, 8])] for _ in range(rng.randrange(1, 7))]
    return {'task': rng.choice(['roll', 'same']), 'cluster': rng.random() < 0.6, 'with': rng.choice(['', '', *FILES]),
            'rolls': rolls}


def files(site, _, of):
    """The same bytes are offered under two names. They can be fetched until each offer has been withdrawn."""
    data = random.Random(of['seed']).randbytes(of['size'])
    for name in 'ab':
        (site.scratch / name).write_bytes(data)
    words = [site.scratch / word if word in ('a', 'b') else word for step in of['steps'] for word in step.split()]
    right, n, unchanged, has_come = f'{len(data)} {sum(data)}', 0, '', not data
    for step, said in zip(of['steps'], program(site, {'cluster': True}, *words), strict=True):
        what, name = step.split()[0], step[-1]
        wanted = ['']
        if what == 'offer':
            n, unchanged = n + 1, name
        elif what == 'touch' and name == unchanged:
            unchanged = ''
        elif what == 'withdraw':
            wanted, n = ['withdrawn' if n else 'none'], max(0, n - 1)
        elif what == 'fetch':  # a file that has come once stays for a while, and an empty one needs nobody
            wanted = [right] if n and unchanged else [right, 'none'] if n or has_come else ['none']
            has_come |= said == right
        if said not in wanted:
            raise Wrong(f'{step} of {of}: {said!r}, not {wanted}')


def draw_files(rng):
    steps = rng.choices(['offer a', 'offer b', 'touch a', 'withdraw', 'fetch'], [3, 3, 1, 4, 2], k=rng.randrange(8))
    return {'size': size(rng), 'seed': rng.randrange(1 << 30), 'steps': ['offer a', *steps, 'fetch']}


# Words of a program that has offered a file, while a peer gets it.
LAST = {'stay': ['end'], 'withdraw': ['withdraw', 'end'], 'leave': []}


def offers(site, member, of):
    """Several people offer the same bytes, and a peer gets them for all at once. It still gets them for those who go on
    offering them when others withdraw them, or leave."""
    wanted = {**member.wanted, 'slots': max(member.wanted['slots'], len(of['people'])), 'tcp-only': True}
    if member.wanted != wanted:
        restart(site, member, {'kill': False, 'wanted': wanted})
    data = random.Random(of['seed']).randbytes(of['size'])
    path, right = site.scratch / 'shared', f'{len(data)} {sum(data)}'
    path.write_bytes(data)
    with slow_network(max(8 << 20, int(len(data) / OFFERS_S))):
        programs = []
        for late, after, what in of['people']:
            words = ['at', member.name, 'wait', late, 'offer', path, 'begin', 'wait', after]
            programs.append(begin_program(site, {'cluster': True}, *words, *LAST[what]))
        for process, (_, _, what) in zip(programs, of['people'], strict=True):
            said = end_program(process)
            if what == 'stay' and said[-1] != right:
                raise Wrong(f'{said}, not {right}: {of}')


def draw_offers(rng):
    """Mostly the first one goes while the file is on its way."""
    n = rng.choice([2, 2, 3])
    people = [[30 * number + rng.randrange(30), rng.choice([0, 200, 250, 300]), rng.choice([*LAST, 'withdraw'])]
              for number in range(n)]
    people[rng.randrange(1, n)][2] = 'stay'
    return {'size': rng.choice([size(rng, 5), *[rng.randrange(4 << 20, 8 << 20)] * 3]), 'seed': rng.randrange(1 << 30),
            'people': people}


def detach(site, _, of):
    done = site.task('--detach', *(['--verify', '100%'] if of['verify'] else []), BUILD / 'tests/cluster/work.so',
                     'lingers', f'{of["n"]} {of["ms"]}')
    if done.returncode or len(done.stdout.strip()) != 39:
        raise Wrong(done)
    site.jobs.append((done.stdout.strip(), f'lingered {of["n"]}'))


def attach(site, _, __):
    for job, result in site.jobs:
        done = site.task('--attach', job)
        if 'no reachable peer knows this job' not in done.stderr or not {'crowd', 'fill'} & site.done:
            expect(done, result)  # else no journal could be written
    site.jobs = []


def cut(site, member, n):
    """The power fails while results are compared. So they are when it is back, if several peers have slots."""
    for _ in range(4):
        detach(site, member, {'n': n, 'ms': 300, 'verify': True})
        power(site, member, None)
        attach(site, member, None)
        if site.is_busy() or sum(peer['stats']['verified'] for peer in ask(site).values()):
            return
    raise Wrong('after a power cut no result is verified')


def crowd(site, member, n):
    """Visitors come until the peer is at its limit of open files, and some more."""
    pid, limit = member.peer.process.pid, resource.RLIMIT_NOFILE
    port, was = int(member.address.rsplit(':', 1)[1]), resource.prlimit(pid, limit)
    files = [int(name) for name in os.listdir(f'/proc/{pid}/fd')]
    resource.prlimit(pid, limit, (max(files) + 1, was[1]))
    with contextlib.ExitStack() as visitors:
        for _ in range(max(files) + 1 - len(files) + n):
            visitors.enter_context(socket.create_connection(('127.0.0.1', port)))
        rest(site, member, REST_S)
        resource.prlimit(pid, limit, was)


def runnable_s(pid):
    """How long each of its threads has run or waited for a processor."""
    times = harness.read_each(pathlib.Path(f'/proc/{pid}/task').iterdir(),
                              lambda thread: (thread / 'schedstat').read_text().split())
    return {path: (int(ran) + int(waited)) / 1e9 for path, (ran, waited, _) in times.items()}


def rest(site, member, seconds):
    """A peer without work sleeps. On a loaded host its threads wait for a processor now and then, so the longest time
    decides."""
    for _ in range(5):
        before = runnable_s(member.peer.process.pid)
        time.sleep(seconds)
        used = max(now - before.get(path, 0) for path, now in runnable_s(member.peer.process.pid).items())
        if used <= REST_SHARE * seconds or site.is_busy():
            return
        seconds *= 2
    raise Wrong(f'a thread of {member.name} needed {used:.2f} s of {seconds / 2} s for nothing')


def long(site, member, number):
    """Somebody's command that lasts while other things happen. It writes a mark at each start, outside any
    transaction."""
    command = f'echo {{}} >> {site.scratch}/marks; sleep 10.5'
    process = start(BUILD / 'tools/peer-run', *site.joins(), *site.with_key(), '--not-here', '--need',
                    f'peer={member.name}', '--shared', site.scratch, '--', command, ':::', number, cwd=site.home,
                    stderr=subprocess.PIPE)
    site.long[number] = process, member, member.peer


def wait_for_long(site):
    for number, (process, member, peer) in site.long.items():
        said = process.communicate(timeout=ENDED_S)[1]
        n = (site.scratch / 'marks').read_text().split().count(str(number))
        if process.returncode or said or (n != 1 and member.peer is peer):
            raise Wrong(f'a long command ended {process.returncode} and began {n} times: {said}')


# name: what is drawn, what is done
STEP = {
    'loads': (draw_loads, loads),
    'limits': (lambda rng: 0, limits),
    'over': (lambda rng: rng.choice(['job-processes', 'job-memory']), over),
    'reload': (settings, reload),
    'restart': (lambda rng: {'kill': rng.random() < 0.4, 'wanted': settings(rng)}, restart),
    'power': (lambda rng: 0, power),
    'key': (lambda rng: rng.choice(['--add-key', '--drop-old-keys']), key),
    'guests': (draw_guests, guests),
    'output': (lambda rng: [size(rng, 5, 16) for _ in range(2)], output),
    'append': (lambda rng: {'line': size(rng), 'room': rng.choice([None, 0, 0.5, 1, 1.5, 3])}, append),
    'fill': (lambda rng: rng.choice([None, 0, 3 * size(rng) // 2]), fill),
    'roll': (draw_rolls, roll),
    'recall': (lambda rng: {'first': rng.randrange(100, 1 << 30), 'n': rng.choice([10, 300])}, recall),
    'files': (draw_files, files),
    'offers': (draw_offers, offers),
    'detach': (lambda rng: {'n': rng.randrange(1, 12), 'ms': rng.choice([0, 10, 200, 1000, 3000]),
                            'verify': rng.random() < 0.5}, detach),
    'attach': (lambda rng: 0, attach),
    'cut': (lambda rng: rng.randrange(8, 14), cut),
    'renew': (draw_renew, renew),
    'long': (lambda rng: rng.randrange(1 << 30), long),
    'crowd': (lambda rng: rng.randrange(12), crowd),
    'rest': (lambda rng: rng.choice([0.1, 0.5]), rest),
}
# These take seconds. The long command runs in a process that has served another one.
SLOW = [['cut'], ['limits', 'long'], ['over'], ['renew']]
# Each world has one of these, as some faults show only where two things meet.
MEET = [['roll', 'restart'], ['append', 'fill'], ['crowd', 'guests', 'key'], ['files', 'loads'], ['files', 'offers'],
        ['detach', 'attach', 'power']]


# ---- a life -------------------------------------------------------------------------------------------------

def ask(site):
    """The status of each peer, when none has anything in hand."""
    until = time.monotonic() + IDLE_S
    while True:
        found = harness.top(BUILD, *site.joins()[1:], '--only', *site.with_key())
        # blobs: shared inputs stay for 10 s, outcomes for a day
        held = {peer['name']: harness.holds(peer).keys() - {'blobs'} for peer in found}
        if len(found) == len(site.members) and (site.is_busy() or not any(held.values())):
            return {peer['name']: peer for peer in found}
        if time.monotonic() > until:
            raise Wrong(f'some peers are not idle: {[(peer["name"], harness.holds(peer)) for peer in found]}')


def look(site):
    """Each peer has its settings, nothing in hand, and little more than at first."""
    answers = ask(site)
    for member in site.members:
        found = answers[member.name]
        pid = member.peer.process.pid
        kib = int(re.search(r'RssAnon:\s+(\d+)', pathlib.Path(f'/proc/{pid}/status').read_text())[1])
        now = len(os.listdir(f'/proc/{pid}/fd')), kib
        member.first = member.first or now
        if now[0] > member.first[0] + MORE_FILES or now[1] > member.first[1] + MORE_KIB:
            raise Wrong(f'{member.name} had {member.first} files and KiB, and has {now}')
        wanted = {'peer': member.name, 'level': str(member.wanted['level'])}
        if not wanted.items() <= found['facts'].items() or found['slots'] != member.wanted['slots']:
            raise Wrong(f'{member.name} has {found["facts"]} {found["slots"]}, not {member.wanted}')
        lost = [name for name in ('attempts_crashed', 'attempts_lost') if found['stats'][name]]
        if lost and not site.done & DISTURBS:
            raise Wrong(f'{member.name} has {lost}: {found["stats"]}')
        if said := member.says():
            raise Wrong(f'{member.name} says {said}')


def play(world, scratch):
    site, step = None, 'begin'
    try:
        site = Site(world, scratch)
        for member in site.members:
            member.write(member.wanted)
            member.begin()
        for step in [*world['steps'], ['attach', 0, 0]]:
            name, at, of = step
            site.done.add(name)
            STEP[name][1](site, site.members[at], of)
            look(site)
        wait_for_long(site)
    except (Wrong, TimeoutError, subprocess.TimeoutExpired) as wrong:
        return f'{step}: {type(wrong).__name__}: {wrong}'
    finally:
        for member in site.members if site else []:
            if member.peer:
                member.peer.kill()
        for path in [site.home] + [member.folder for member in site.members]:
            run('umount', '--lazy', path)
    return None


PINNED = {'results that outlive their executor leave no memory behind': {**draw(random.Random(179887034926)), 'steps': [
    ['loads', 0, {'n': 1, 'us': 0, 'in': 0, 'out': 0, 'input-mib': 2, 'result-mib': 2}],
    *[['loads', 1, {'n': 5, 'us': 0, 'in': 4097, 'out': (20 << 20) - 1, 'input-mib': 2, 'result-mib': 20}]] * 3]}}

if __name__ == '__main__':
    BUILD = pathlib.Path(sys.argv[1]).resolve()
    harness.enter_own_network()
    if 'PX_TEST_DISKS' not in os.environ:
        os.environ['PX_TEST_DISKS'] = '1'
        os.execvp('unshare', ['unshare', '-m', sys.executable, *sys.argv])
    harness.ip('link set lo up')
    sys.exit(worlds.main(draw, play, SEEDS, PINNED))
