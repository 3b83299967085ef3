"""The users of months.py: each runs one job after the other, of kinds that a seed draws, and compares its result with
the one that is known."""

import collections
import hashlib
import pathlib
import random
import subprocess
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import installed, run, user_at  # noqa: E402

JOB_S = 180         # from start to end; alone none but the long ones takes more than 5 s
FILE_BYTES = 5 << 20
LOOP = 3            # of examples/fold.c: bases between those of a pair
PAIRS = {'AU', 'UA', 'CG', 'GC', 'GU', 'UG'}
HTTP_PORT = 8080
T1 = 'nodes 4130071'


class Wrong(Exception):
    """A job has another result than the known one."""


class Lost(Exception):
    """A job has no result."""


def pairs_of(strand):
    """Return what examples/fold.c computes: the most pairs that do not cross."""
    size = len(strand)
    most = [[0] * (size + 1) for _ in range(size + 1)]
    for begin in reversed(range(size)):
        for end in range(begin + LOOP + 2, size + 1):
            most[begin][end] = max([most[begin + 1][end]] + [
                1 + most[begin + 1][i] + most[i + 1][end]
                for i in range(begin + LOOP + 1, end) if strand[begin] + strand[i] in PAIRS])
    return most[0][size]


class Tally:
    """The outcomes of all jobs, by kind."""

    def __init__(self):
        self.lock, self.details = threading.Lock(), []
        self.seconds, self.bad = collections.defaultdict(list), collections.defaultdict(list)

    def add(self, kind, seconds, problem=None):
        with self.lock:
            self.seconds[kind].append(seconds)
            if problem:
                self.bad[type(problem)].append(kind)
                self.details.append(f'{time.strftime("%H:%M:%S")} {kind}: {type(problem).__name__}: {problem}')

    def n_jobs(self):
        return sum(map(len, self.seconds.values()))

    def lines(self):
        for kind, seconds in sorted(self.seconds.items()):
            wrong, lost = (self.bad[of].count(kind) for of in (Wrong, Lost))
            yield f'{kind}: {len(seconds)} jobs, {wrong} wrong, {lost} lost, slowest {max(seconds):.1f} s'


class User:
    """Somebody at a host, with a folder. `site` has the builds, and says how to reach the cluster."""

    def __init__(self, site, host, name, kinds=None):
        self.site, self.host, self.name = site, host, name
        self.folder = site.scratch / name
        self.at = user_at(host, self.folder)
        self.rng, self.n_jobs, self.kinds = random.Random(f'{site.seed} {name}'), 0, kinds or KINDS
        self.thread = threading.Thread(target=self.live, daemon=True)

    def run(self, program, *arguments, slots=(), prefix='--', **more):
        """A program of the cluster that has to end in time."""
        joins = [word for address in self.site.addresses(self.rng) for word in (f'{prefix}join', address)]
        try:
            return run(program, *slots, f'{prefix}key', self.site.key_of(self.host), *joins, *arguments,
                       timeout_s=JOB_S, cwd=self.folder, **{**self.at, **more})
        except subprocess.TimeoutExpired as late:
            raise Lost(f'not done after {JOB_S} s: {late.stderr}') from None

    def task(self, *arguments):
        return self.run(self.site.build / 'tools/peer-run', *arguments, slots=('--slots', 1))

    def commands(self, *arguments):
        return self.run(self.site.build / 'tools/peer-run', *arguments, slots=('-j', 1))

    def live(self):
        while not self.site.is_over.wait(self.rng.expovariate(1 / self.site.pause_s)):
            kind = self.rng.choice(self.kinds)
            self.n_jobs += 1
            began, problem = time.monotonic(), None
            try:
                kind(self)
            except (Wrong, Lost) as found:
                problem = found
            except Exception as found:  # so that no user falls silent
                problem = Lost(repr(found))
            self.site.tally.add(kind.__name__, time.monotonic() - began, problem)


def expect(done, words, code=0, errors=None):
    """The words in what it printed, or `errors` in what it complained about."""
    if done.returncode != code:
        raise Lost(f'exit code {done.returncode}: {done}')
    if words not in done.stdout or (errors or '') not in done.stderr:
        raise Wrong(f'want {words!r} {errors or ""}: {done}')


# ---- kinds of jobs, by the names under which they are counted ----

def short(user):
    size, solutions = user.rng.choice([(6, 4), (7, 40), (8, 92), (9, 352)])
    expect(user.task(user.site.build / 'examples/queens.so', 'count', f'--size {size}'), f'solutions {solutions}')


def tree(user):
    expect(user.task(user.site.uts, 'tree', '-t 1 -a 3 -d 10 -b 4 -r 19 -g 4 --chunk 512'), T1)


def ranges(user):
    words = '--desks 6 --instruments 150 --how range'
    expect(user.task(user.site.build / 'examples/pricing.so', 'portfolio', words), user.site.portfolio)


def sleeping(user):
    """Subtasks that take long, and no processor."""
    count = user.rng.randrange(10, 60)
    expect(user.task(user.site.work, 'lingers', f'{count} {user.rng.randrange(100, 400)}'), f'lingered {count}')


def large_inputs(user):
    expect(user.task(user.site.work, 'loads', '16 20000 1500000 1500000 0'), 'loads 16 ')


def commands(user):
    begin = user.rng.randrange(1000)
    numbers = range(begin, begin + user.rng.randrange(1, 100))
    done = user.commands('-k', '--', 'sleep 0.02; echo {}: $(({} * {}))', ':::', *numbers)
    if done.returncode:
        raise Lost(done)
    if done.stdout != ''.join(f'{n}: {n * n}\n' for n in numbers):
        raise Wrong(done)


def files(user):
    """Large files go to commands, and come back changed."""
    names = [f'{user.n_jobs}-{number}' for number in range(2)]
    wanted = {}
    for name in names:
        data = user.rng.randbytes(FILE_BYTES)
        (user.folder / name).write_bytes(data)
        wanted[name] = hashlib.sha256(data[::-1] + b'end').digest()
    reverse = 'import sys; sys.stdout.buffer.write(sys.stdin.buffer.read()[::-1] + b"end")'
    done = user.commands('--', f"python3 -c '{reverse}' < {{}} > {{}}.back", ':::', *names)
    if done.returncode:
        raise Lost(done)
    for name in names:
        back = user.folder / f'{name}.back'
        if not back.exists() or hashlib.sha256(back.read_bytes()).digest() != wanted[name]:
            raise Wrong(f'{back}: {done}')
        back.unlink()
        (user.folder / name).unlink()


def shared_results(user):
    """Parts of a strand are asked for again and again. Each program has its tasks inside."""
    strand = ''.join(user.rng.choices('ACGU', k=24))
    done = user.run(user.site.build / 'examples/fold', strand, slots=('--px-slots', 1), prefix='--px-')
    expect(done, f'{pairs_of(strand)} pairs\n')


def outlives(user):
    """A job whose submitter leaves at once. Another user asks for its result."""
    count = user.rng.randrange(10, 40)
    left = user.task('--quiet', '--detach', user.site.work, 'lingers', f'{count} 300')
    job_id = left.stdout.strip()
    if left.returncode or len(job_id) != 39:
        raise Lost(f'not submitted: {left}')
    user.site.is_over.wait(user.rng.uniform(0, 8))
    expect(user.task('--quiet', '--attach', job_id), f'lingered {count}')


def fails(user):
    done = user.task(user.site.build / 'examples/pricing.so', 'portfolio', '--desks 4 --fail 17')
    expect(done, '', 1, 'instrument 17')


def crashes(user):
    expect(user.task(user.site.work, 'segv'), '', 3)


def looks(user):
    """At the page and the metrics of a peer, which may be restarted meanwhile."""
    for path, words in (('metrics', 'peerexec_info'), ('api/v1/cluster', '"w1"'), ('', '<html')):
        done = run('curl', '--silent', '--fail', '--retry', 20, '--retry-delay', 1, '--retry-all-errors',
                   f'http://127.0.0.1:{HTTP_PORT}/{path}', host=user.site.members[0].host)
        expect(done, words)


def watches(user):
    """Has the page open all the time. Otherwise its links to all peers, which stay for 15 s after a look, would be
    there in some rounds only, and would look like growth."""
    looks(user)
    user.site.is_over.wait(5)


def long(user):
    """Jobs that last while hosts are restarted."""
    expect(user.task(user.site.work, 'lingers', f'60 {user.site.long_ms}'), 'lingered 60')


KINDS = [short, short, short, tree, ranges, sleeping, large_inputs, commands, files, shared_results, outlives, fails,
         crashes] + ([looks] if installed('curl') else [])
