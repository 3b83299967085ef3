"""A cluster gets another key while it works: host by host, first a file with both keys, then one without the old key.

    keys.py BUILD_DIRECTORY [--rounds N]      writes TAP

Users run jobs all the time, some with an older copy of the file. No job may fail or be wrong.

How much slower a job is that runs during the whole change is reported, from N pairs of runs."""

import argparse
import concurrent.futures
import pathlib
import shutil
import signal
import statistics
import sys
import tempfile
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run, top, wait_for  # noqa: E402

N_HOSTS = 6
PORT = 7000
SHORT = 17, '--width 16 --depth 1 --sleep 20'
LONG = 4801, '--width 4800 --depth 1 --sleep 20'  # it also sees old connections end


def install(key, path):
    """Replace a key file atomically, as scp and mv do: a running program may read it at any time."""
    shutil.copy(key, f'{path}.new')
    pathlib.Path(f'{path}.new').rename(path)


class Host:
    """A host with its own copy of the key file, and a peer."""

    def __init__(self, site, number):
        self.site, self.name = site, f'h{number}'
        self.host = site.lan.host()
        self.key = site.scratch / f'{self.name}.key'
        self.address = f'tcp://{self.host.address}:{PORT}'
        self.peer = None

    def begin(self):
        joins = [word for other in self.site.hosts if other is not self for word in ('--join', other.address)]
        install(self.site.key, self.key)
        self.peer = Peerd(self.site.build, self.site.scratch, self.name, '--listen', self.address, *joins, '--devices',
                          'none', '--key', self.key, modules=[self.site.module], slots=2, host=self.host)

    def reload(self):
        n = self.n_reloads()
        install(self.site.key, self.key)
        self.peer.signal(signal.SIGHUP)
        wait_for(lambda: self.n_reloads() > n or self.peer.process.poll() is not None)

    def n_reloads(self):
        return self.peer.log.read_text().count('this peer uses the key')

    def is_used(self, key):
        return any(peer['slots_used'] for peer in top(self.site.build, self.address, '--key', key, host=self.host))

    def known(self, key):
        """Return the names of the peers that answer a tool with this key."""
        return {peer['name'] for peer in top(self.site.build, self.address, '--key', key, host=self.host)}


class Site:
    def __init__(self, options, lan, scratch):
        self.lan, self.scratch, self.build = lan, scratch, options.build
        self.module = self.build / 'examples/bogosity.so'
        self.key = scratch / 'admin.key'  # the administrator's copy
        run(self.build / 'tools/peerd', '--new-key', self.key)
        self.hosts = [Host(self, number) for number in range(N_HOSTS)]
        self.user = lan.host()
        self.user_key = scratch / 'user.key'
        self.is_over, self.wrong, self.n_jobs = threading.Event(), [], 0

    def names(self):
        return {host.name for host in self.hosts}

    def submit(self, job, key, at):
        """Whether it is right, and its time."""
        began = time.monotonic()
        done = run(self.build / 'tools/peer-run', '--slots', 1, '--key', key, '--join', at.address, self.module, 'tree',
                   job[1], host=self.user)
        good = done.returncode == 0 and done.stdout.startswith(f'{job[0]} tasks ')
        return good, time.monotonic() - began, done.stdout + done.stderr

    def use(self):
        """A user: one job after the other."""
        while not self.is_over.is_set():
            at = self.hosts[self.n_jobs % N_HOSTS]
            good, _, said = self.submit(SHORT, self.user_key, at)
            self.n_jobs += 1
            if not good:
                self.wrong.append(f'job {self.n_jobs} at {at.name}: {said}')

    def change(self, option, hosts):
        """The administrator's part, host by host."""
        done = run(self.build / 'tools/peerd', option, '--key', self.key)
        if done.returncode:
            raise RuntimeError(done.stderr)
        for host in hosts:
            host.reload()

    def wait_until_all_meet(self, key):
        wait_for(lambda: all(self.names() <= host.known(key) for host in self.hosts))


def changes(site):
    """Both steps, under load."""
    old = site.scratch / 'old.key'
    install(site.key, old)
    install(site.key, site.user_key)
    for host in site.hosts:
        host.begin()
    site.wait_until_all_meet(old)
    user = concurrent.futures.ThreadPoolExecutor(1).submit(site.use)
    try:
        site.change('--add-key', site.hosts)
        site.wait_until_all_meet(old)
        yield True, 'all peers accept both keys, and answer a tool that has the old one'
        n = site.n_jobs
        wait_for(lambda: site.n_jobs > n + 2)
        install(site.key, site.user_key)
        wait_for(lambda: site.n_jobs > n + 4)
        site.change('--drop-old-keys', reversed(site.hosts))
        install(site.key, site.user_key)
        site.wait_until_all_meet(site.key)
        n = site.n_jobs
        wait_for(lambda: site.n_jobs > n + 2)
    finally:
        site.is_over.set()
        user.result()
    yield not site.wrong, f'{site.n_jobs} jobs are right', '\n'.join(site.wrong)
    for host in site.hosts:
        yield not host.known(old), f'{host.name} does not answer who has only the old key'
        yield host.peer.says('has another key'), f'the log of {host.name} says so', host.peer.log.read_text()


def costs(site, n_rounds):
    """A job that has the whole change in it, and one that has none."""
    calm, changing = [], []
    for _ in range(n_rounds):
        good, seconds, said = site.submit(LONG, site.key, site.hosts[0])
        calm.append(seconds)
        yield good, 'a long job is right', said
        found = []
        key = site.scratch / 'long.key'
        install(site.key, key)
        job = threading.Thread(target=lambda: found.append(site.submit(LONG, key, site.hosts[0])))
        job.start()
        wait_for(lambda: site.hosts[0].is_used(site.key) or not job.is_alive())
        site.change('--add-key', site.hosts)
        install(site.key, key)
        site.change('--drop-old-keys', site.hosts)
        in_time = job.is_alive()
        job.join()
        good, seconds, said = found[0]
        changing.append(seconds)
        yield good, 'a long job is right whose cluster gets another key', said
        print(f'# {calm[-1]:.2f} s, and {seconds:.2f} s with a change of keys{"" if in_time else " that took longer"}')
    slower = statistics.median(changing) / statistics.median(calm) - 1
    print(f'# a job during the change takes {100 * slower:+.1f} % of time more', flush=True)


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument('--rounds', type=int, default=1)
    options = parser.parse_args()
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch, Lan() as lan:
        site = Site(options, lan, pathlib.Path(scratch))
        try:
            tap.run(changes(site), costs(site, options.rounds))
        finally:
            for host in site.hosts:
                if host.peer:
                    host.peer.kill()
    return tap.end()


if __name__ == '__main__':
    raise SystemExit(main())
