"""A cluster goes through months in a short time. Hosts are restarted one by one and get new keys, while users run
jobs of all kinds.

    months.py BUILD_DIRECTORY [--seconds N] [--seed N]      writes TAP

What must hold: no job has a wrong result, none is lost, each peer leaves well when it is told to, and the peers that
stay do not grow.

Time passes here on purpose, but no check depends on when a thing happens."""

import argparse
import os
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, run, wait_for  # noqa: E402
from months_flat import Monitor, fitted  # noqa: E402
from months_load import HTTP_PORT, KINDS, Tally, User, long, looks, watches  # noqa: E402

PORT = 7000
N_STAY, N_CHANGE, N_USERS = 2, 3, 3  # peers that stay, others, and hosts with users
DRAIN_MS = 10000
KNOWN_S = 30         # until all know a peer that has started
LAST_S = 15          # for the last restart of all
ROUNDS_MIN = 4       # however slow the host is
WARM_UP = 0.25       # of the rounds: buffers, lists and heaps reach their sizes
# Large blocks go back to the system at once, so that what a peer has is what it uses. Huge pages (tools/check.sh) and
# the filling of new blocks (meson) would make memory resident that a peer never touches.
MALLOC = {'MALLOC_MMAP_THRESHOLD_': '65536', 'MALLOC_TRIM_THRESHOLD_': '65536', 'MALLOC_ARENA_MAX': '1',
          'GLIBC_TUNABLES': 'glibc.malloc.hugetlb=0', 'MALLOC_PERTURB_': '0'}
# By what a peer that stays may have grown at the end of the fitted line. It remembers the last 4,096 peers that it has
# met, and each job brings one or two.
MORE_KIB, MORE_DESCRIPTORS = 4096, 24


class Broken(Exception):
    """Something else than a job went wrong."""


class Member:
    """A host with its peerd."""

    def __init__(self, site, number):
        self.site, self.name = site, f'w{number}'
        self.host = site.lan.host()
        self.folder = site.scratch / f'home-{self.name}'
        self.at = harness.user_at(self.host, self.folder)
        self.at['env'].update(MALLOC)
        self.log_file, self.n_logs = self.folder / 'log', 0
        self.address = f'tcp://{self.host.address}:{PORT}'
        self.peer = None

    def begin(self):
        joins = [word for member in self.site.members if member is not self for word in ('--join', member.address)]
        more = ['--log-file', self.log_file, '--keep-outcomes', 0.02, '--results-mib', 1,
                '--journal', self.folder / 'journal', '--http', f'127.0.0.1:{HTTP_PORT}']
        self.peer = Peerd(self.site.build, self.site.scratch, self.name, '--listen', self.address, *joins, '--key',
                          self.site.key_of(self.host), '--drain-ms', DRAIN_MS, '--devices', 'none', *more,
                          modules=self.site.modules, cwd=self.folder, **self.at)
        if not self.peer.address:
            raise Broken(f'{self.name} does not start: {self.peer.log.read_text()[-2000:]}')

    def restart(self):
        """As a careful administrator does it: the next host follows when this one is back."""
        code = self.peer.end()
        self.peer.kill()
        if code:
            raise Broken(f'{self.name} was told to leave and ended {code}: {self.peer.log.read_text()[-2000:]}')
        self.begin()
        wait_for(lambda: self.site.names() <= self.known(), KNOWN_S)
        self.site.say(f'{self.name} restarted')

    def known(self):
        return {peer['name'] for peer in self.ask()}

    def ask(self, *options):
        return harness.top(self.site.build, self.address, '--key', self.site.key_of(self.host), *options,
                           host=self.host)

    def reload(self):
        """Do what logrotate and a change of the configuration do."""
        self.n_logs += 1
        self.log_file.rename(f'{self.log_file}.{self.n_logs}')
        self.peer.signal(signal.SIGHUP)
        wait_for(lambda: self.log_file.exists() and 'has reloaded its configuration' in self.log_file.read_text())


class Site:
    """The cluster, its users, and what happens to them."""

    def __init__(self, options, lan, scratch):
        self.lan, self.scratch, self.seed, self.seconds = lan, scratch, options.seed, options.seconds
        self.build = options.build
        self.tally, self.is_over, self.events, self.began = Tally(), threading.Event(), [], time.monotonic()
        self.rng, self.keys = random.Random(options.seed), {}
        self.bogosity = self.build / 'examples/bogosity.so'
        self.uts, self.work = self.build / 'examples/uts.so', self.build / 'tests/cluster/work.so'
        self.modules = [self.bogosity, self.uts]
        self.portfolio = run(self.build / 'examples/pricing-seq', '--desks', 6, '--instruments', 150).stdout
        self.long_ms = int(max(500, min(3000, self.seconds * 10)))
        self.pause_s = max(0.5, self.seconds / 2400)  # between two jobs of a user, on average
        self.members = [Member(self, number + 1) for number in range(N_STAY + N_CHANGE)]
        self.users = [User(self, lan.host(), f'u{number + 1}') for number in range(N_USERS)]
        self.users.append(User(self, self.users[0].host, 'patient', [long]))
        if looks in KINDS:
            self.users.append(User(self, self.users[0].host, 'viewer', [watches]))

    def say(self, text):
        self.events.append(f'{time.monotonic() - self.began:7.1f}  {text}')

    def names(self):
        return {member.name for member in self.members}

    def addresses(self, rng):
        """Return the addresses of some peers, as a user knows them: one may be off."""
        return [member.address for member in rng.sample(self.members, 3)]

    def key_of(self, host):
        """Each host has a file of its own, so that it can be changed there first."""
        if host not in self.keys:
            path = self.scratch / f'key{host.number}'
            if self.keys:
                shutil.copy(next(iter(self.keys.values())), path)
            else:
                run(self.build / 'tools/peerd', '--new-key', path)
            self.keys[host] = path
        return self.keys[host]

    def change_keys(self, option, gap_s):
        """As the manual says: in one file first, which then goes to one host after the other."""
        first, *others = self.keys.values()
        done = run(self.build / 'tools/peerd', option, '--key', first)
        if done.returncode:
            raise Broken(done)
        for path in others:
            shutil.copy(first, f'{path}.new')
        for member in self.members:
            if member is not self.members[0]:
                os.replace(f'{self.keys[member.host]}.new', self.keys[member.host])
            member.reload()
            self.pause(gap_s / 5)
        for user in self.users[:N_USERS]:
            os.replace(f'{self.keys[user.host]}.new', self.keys[user.host])
        self.say(f'{option} at all')

    # ---- the course of things ----

    def begin(self):
        for member in self.members:
            member.begin()
        for member in self.members:
            wait_for(lambda m=member: self.names() <= m.known(), KNOWN_S)
        for user in self.users:
            user.thread.start()

    def pause(self, seconds):
        until = time.monotonic() + seconds
        while (left_s := until - time.monotonic()) > 0:
            time.sleep(min(1, left_s))
            for member in self.members:
                if (code := member.peer.process.poll()) is not None:
                    raise Broken(f'{member.name} ended of itself: {code}: {member.peer.log.read_text()[-2000:]}')

    def live(self):
        """Rounds in which some hosts are restarted, and all get a new key. Returns their ends."""
        gap_s = max(1, self.seconds / 120)
        ends = [time.monotonic()]
        while len(ends) <= ROUNDS_MIN or time.monotonic() < self.began + self.seconds - LAST_S:
            for member in self.members[N_STAY:]:
                self.pause(gap_s)
                member.restart()
            for option in ('--add-key', '--drop-old-keys'):
                self.change_keys(option, gap_s)
            ends.append(time.monotonic())
        return ends

    def end(self):
        self.is_over.set()
        for user in self.users:
            user.thread.join()

    def kill(self):
        """All that is still there: nothing, unless the test has failed or was ended."""
        self.is_over.set()
        for member in self.members:
            if member.peer:
                member.peer.kill()
        harness.signal_all(harness.marked().keys() - {host.holder.pid for host in self.lan.hosts}, signal.SIGKILL)


def flat(site, readings, ends):
    """Check each peer that stays, once it is warm. `ends` are those of rounds."""
    ends = ends[max(1, int(WARM_UP * len(ends))):]
    for member in site.members[:N_STAY]:
        found, says = readings[member.peer.process.pid], member.ask('--only')
        for what, unit, more in (('kib', 'KiB', MORE_KIB), ('descriptors', 'descriptors', MORE_DESCRIPTORS)):
            first, last = fitted(found, what, ends)
            yield last - first <= more, f'{member.name} has {first:.0f} {unit} when it is warm, and {last:.0f} after ' \
                f'{ends[-1] - ends[0]:.0f} s', f'{says}\n{[getattr(one, what) for one in found]}\n{found[-1].kinds}'


def checks(site):
    why, grown, shares = None, [], {}
    monitor = Monitor(lambda: [member.peer.process.pid for member in site.members if member.peer],
                      max(0.5, site.seconds / 600))
    try:
        site.begin()
        ends = site.live()
        monitor.stop()
        grown = list(flat(site, monitor.readings, ends))
        shares = {member.name: wait_for(lambda: member.ask('--only'))[0]['stats']['subtasks_run']
                  for member in site.members[:N_STAY]}
        for member in site.members:
            member.restart()
        site.say('all restarted')
        site.end()
    except (Broken, TimeoutError) as broken:
        why = f'{type(broken).__name__}: {broken}'
    told = '\n'.join([*site.events, *site.tally.details])
    print(''.join(f'# {line}\n' for line in site.tally.lines()), end='', flush=True)
    yield why is None, 'hosts are restarted, and get new keys', f'{why}\n{told}'
    yield not site.tally.details, f'{site.tally.n_jobs()} jobs are right', told
    yield from grown
    if why:
        return
    yield all(shares.values()), 'the peers that stay have had a share', shares
    codes = {member.name: member.peer.end() for member in site.members}
    yield not any(codes.values()), 'all leave well', codes


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument('--seconds', type=float, default=100)
    parser.add_argument('--seed', type=int, default=int.from_bytes(os.urandom(4), 'big'))
    options = parser.parse_args()
    harness.enter_own_network(f'--seed={options.seed}')
    print(f'# --seconds {options.seconds:g} --seed {options.seed}', flush=True)
    tap = harness.Tap()
    scratch = pathlib.Path(tempfile.mkdtemp(prefix='months-'))
    with Lan() as lan:
        site = Site(options, lan, scratch)
        try:
            tap.run(checks(site))
        finally:
            site.kill()
    code = tap.end()
    if code == 0:
        shutil.rmtree(scratch)
    else:
        print(f'# logs: {scratch}')
    return code


if __name__ == '__main__':
    raise SystemExit(main())
