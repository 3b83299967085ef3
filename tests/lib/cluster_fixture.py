"""The cluster of the fixture `cluster`. docs/CONTRIBUTING.md shows its use, and test_cluster_fixture.py each feature.

alice submits jobs on the host `near`. The workers far1, far2, ... exist once the test has added them."""

import contextlib
import functools
import itertools
import re
import shutil
import signal
import sys

import failures
import harness
import namespaces
from witness import Witness

USER, PORT, ROOM_BYTES = 'alice', 7000, 1 << 30
PROJECT = f'/home/{USER}/my study'
NEXT_RELEASE = '9.9.9'


class Host(namespaces.Host):
    """A host, and its faults. Each fault has taken effect when its method returns."""

    def __init__(self, site, name, **more):
        super().__init__(site, name, **more)
        self.address = f'tcp://{self.network.address}:{PORT}'
        site.stack.callback(self.end_processes)

    def parents(self):
        return [parent.pid for parent in self.started if parent.poll() is None]

    def pids(self):
        """Return the host's processes except init, by their ids outside the host."""
        return {pid for parent in (self.init, *self.parents()) for pid in harness.descendants_of(parent)}

    def kill(self):
        """Kill all processes of the host. Its files and its network stay.

        They are stopped first, or one of them could report the death of another before its own signal arrives."""
        self.freeze()
        self.end_processes()

    def end_processes(self):
        def all_are_dead():
            harness.signal_all(self.pids(), signal.SIGKILL)
            return not self.processes()

        harness.wait_for(all_are_dead)
        self.reap()

    def freeze(self):
        """Stop all processes of the host. Its kernel still accepts connections.

        Each nsenter is stopped first. It would otherwise stop itself a little after its child, and could miss thaw ().
        A process that waits for a stopped FUSE server cannot stop, so sleeping counts as frozen."""
        def all_are_stopped():
            new = self.pids() - stopped
            harness.signal_all(new, signal.SIGSTOP)
            stopped.update(new)
            return not new and not self.is_busy()

        stopped, parents = set(), self.parents()
        harness.signal_all(parents, signal.SIGSTOP)
        harness.wait_for(lambda: all(namespaces.state_of(f'/proc/{pid}') in 'TZX' for pid in parents))
        harness.wait_for(all_are_stopped)

    def thaw(self):
        harness.signal_all([*self.pids(), *self.parents()], signal.SIGCONT)

    def partition(self):
        """Cut the host off from all others. Its processes keep running."""
        self.network.link(False)

    def heal(self):
        """Reconnect the host. Address lookups that were failing would otherwise be repeated only after a second."""
        self.network.link(True)
        harness.wait_for(lambda: ' forwarding' in harness.run('ip', '-d', 'link', 'show', self.network.port).stdout)
        for network in self.site.networks.values():
            harness.ip('neigh flush dev eth0', host=network)

    def fill_disks(self, free_bytes=0):
        """Leave only this much space in each of /home, /srv, /tmp, /var/tmp and /dev/shm, unless `near` owns it."""
        self.set_room(free_bytes)

    def free_disks(self):
        self.set_room(ROOM_BYTES)

    def upgrade(self):
        """Install NEXT_RELEASE: the same programs with the next protocol version. Running programs stay as they are."""
        def raised(found):
            return NEXT_RELEASE.encode().ljust(30, b'\0') + bytes([found[1][0] + 1, 0])

        prefix = self.root / 'usr/local'
        known = re.escape(self.site.release_text.encode().ljust(30, b'\0')) + rb'([^\0])\0'  # src/wire/release.c
        for path in *prefix.glob('bin/*'), *prefix.glob('lib*/**/libpeerexec.so.*.*'):
            new, n_found = re.subn(known, raised, path.read_bytes())
            assert n_found <= 1, f'{path} has {n_found} objects that look like pxi_own_release'
            if n_found:
                self.replace_program(path, new)

    def replace_program(self, path, content):
        """Give an installed file another content, on this host only."""
        (copy := self.root / 'run' / path.name).write_bytes(content)
        copy.chmod(0o755)
        harness.run('nsenter', '-t', self.init, '-m', '-p', 'mount', '-n', '--bind', f'/run/{path.name}',
                    f'/{path.relative_to(self.root)}', check=True)


class Worker(Host):
    """A host with a peerd, whose Process is `daemon`. The peer has the name of the host."""

    def start_peerd(self, options, user):
        self.options, self.user, ready = options, user, self.root / 'run/ready'
        ready.unlink(missing_ok=True)
        self.daemon = self.site.start('peerd', '--name', self.name, '--ready-file', '/run/ready', *options, on=self,
                                      user=user)
        harness.wait_for(lambda: ready.exists() or self.daemon.has_ended())
        assert not self.daemon.has_ended(), f'the peerd of {self.name} has exited: {self.daemon.errors}'

    def restart(self):
        """Kill all processes of the host, and start peerd again with the same options."""
        self.kill()
        self.start_peerd(self.options, self.user)

    def upgrade(self, meanwhile=lambda: None):
        """Install NEXT_RELEASE, and restart peerd as systemd would. Call `meanwhile` while it is stopped."""
        super().upgrade()
        self.daemon.signal(signal.SIGTERM)
        self.site.finish(self.daemon)
        meanwhile()
        self.start_peerd(self.options, self.user)


class Cluster(namespaces.Site):
    """`project` is where the test sees alice's project, in which her programs start on `near`."""

    def __init__(self, prefix, lan, scratch, stack):
        super().__init__(prefix, lan, scratch, stack)
        self.near, self.workers, self.numbers = Host(self, 'near', shares_home=True), [], itertools.count(1)
        self.environment.update(harness.fixed('compression'))
        self.unfinished = set()  # processes whose end the test has not waited for
        self.project = self.near.root / PROJECT[1:]
        self.witness = Witness(self)
        self.witness.holds = lambda attempt: True
        for name, text in namespaces.HOME.items():
            self.near.put(USER, f'home/{USER}/{name}', text)
        self.put('read me.txt', 'a study\n')
        made = self.near.run(USER, 'peerd', '--new-key', '/run/key')
        assert made.code == 0, made.errors
        self.key = (self.near.root / 'run/key').read_text()
        self.write_cluster_files()

    hosts = property(lambda self: [self.near, *self.workers])

    @functools.cached_property
    def release_text(self):
        """The release of the build, such as '0.8.0'."""
        return self.near.run(USER, 'peerd', '--version').output.split()[1]

    def fix(self, *decisions):
        """Fix further decisions of the programs that start afterwards: see harness.fixed ()."""
        self.environment.update(harness.fixed(*self.environment[harness.FIXED].split(','), *decisions))

    def write_cluster_files(self):
        text = self.key + 'cluster\n    format = 1\n' + \
            ''.join(f'    address = "{worker.address}"\n' for worker in self.workers)
        for host, user in itertools.product(self.hosts, namespaces.USERS):
            host.put(user, f'home/{user}/{namespaces.CLUSTER_FILE}', text, 0o600)

    def add_worker(self, *options, user=USER, shares_home=False, has_fuse=True):
        """Return a new host, once its peerd listens. `options` are those of peerd, and `user` runs it."""
        worker = Worker(self, f'far{len(self.workers) + 1}', shares_home=shares_home, has_fuse=has_fuse)
        self.workers.append(worker)
        self.witness.watch(worker)
        self.write_cluster_files()
        worker.start_peerd(options, user)
        return worker

    def put(self, name, text):
        """Write a file of alice into her project. A script is made executable."""
        self.near.put(USER, f'{PROJECT[1:]}/{name}', text, 0o755 if text.startswith('#!') else 0o644)

    def start(self, *words, on=None, user=USER, **environment):
        """Start a program, and return its Process. Outside alice's account on `near`, it starts in the user's home."""
        host = on or self.near
        process = host.start(user, *words, log=f'{next(self.numbers)}-{host.name}-{str(words[0]).rpartition("/")[2]}',
                             directory=PROJECT if host is self.near and user == USER else None, **environment)
        for each in process, *filter(None, (worker.daemon for worker in self.workers)):  # a failure shows the last logs
            failures.LOGS.watch(each.paths[1], each.parent)
        self.unfinished.add(process)
        return process

    def run(self, *words, **more):
        """Like start (), but wait until the program has ended."""
        return self.finish(self.start(*words, **more))

    def finish(self, process):
        """Return the process once it has ended. This releases no task."""
        self.wait_for(process.has_ended)
        self.unfinished.discard(process)
        return process

    def wait_for(self, condition):
        """Like harness.wait_for (), but time in which the hosts wait for a CPU does not count."""
        if not self.witness.wait(condition):
            raise TimeoutError(failures.expiry(sys._getframe(1), condition, harness.TIMEOUT_S))

    def held(self, count=1, on=None):
        """Wait until at least `count` tasks wait in `attend NUMBER`, on one host or on any. Return their Attempts, in
        the order of arrival. Fail at once if a program exits with an error that finish () has not collected."""
        def waiting():
            for process in self.unfinished:
                assert (process.code or 0) <= 0, f'{process} has failed: {process.errors}'
            return self.witness.waiting_on(on.name) if on else list(self.witness.waiting)

        while self.witness.serve(0):  # forgets the tasks that were killed
            pass
        self.wait_for(lambda: len(waiting()) >= count)
        return waiting()

    def release(self, *attempts):
        """Let these tasks continue, unless they were killed."""
        self.witness.release(attempt for attempt in attempts if attempt in self.witness.waiting)

    def release_all(self):
        """Let all tasks continue, also those that call `attend` later."""
        self.witness.holds = lambda attempt: False
        self.witness.release(self.witness.waiting)

    def save_project(self):
        """Copy the project into the scratch directory, because the hosts' disks vanish with the test."""
        with contextlib.suppress(OSError):
            shutil.copytree(self.project, self.scratch / 'project', symlinks=True)
