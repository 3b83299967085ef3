"""A cluster with a key on a LAN of the test's own, and users on a host without a peer. User namespaces give them the
names of accounts that every Debian has."""

import contextlib
import fcntl
import json
import pathlib
import pwd
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run, start  # noqa: E402

BUILD = harness.public_build(sys.argv[1])
ALICE, BOB, CAROL = 'lp', 'mail', 'news'
WORK = BUILD / 'tests/cluster/work.so'
REMOTE = ['--not-here', '--shared', '.']
HELD = 'echo >>"started-$0"; flock -s gate true; echo "$0"'  # until the gate's file is closed


class Department(contextlib.ExitStack):
    def __init__(self):
        super().__init__()
        self.directory = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.directory.chmod(0o755)
        self.lan, self.peers = self.enter_context(Lan()), []
        self.desk, self.key = self.lan.host(), self.directory / 'key'
        self.project = self.directory / 'project'
        self.project.mkdir()
        run(BUILD / 'tools/peerd', '--new-key', self.key)

    def cluster(self):
        alive = [peer for peer in self.peers if peer.process.poll() is None]
        return ['--key', self.key, *(word for peer in alive for word in ('--join', peer.address))]

    def peer(self, name, *options, host=None, slots=1, **variables):
        host = host or self.lan.host()
        cache = self.directory / f'{name}.cache'
        cache.mkdir(exist_ok=True)
        peer = Peerd(BUILD, self.directory, name, '--listen', f'tcp://{host.address}:*', *self.cluster(), *options,
                     host=host, slots=slots, modules=(),
                     env={**harness.ENVIRONMENT, 'CACHE_DIRECTORY': str(cache), **variables})
        assert peer.address, peer.log.read_text()
        self.peers.append(self.enter_context(peer))
        return peer

    def call(self, how, user, tool, *words, variables=(), **more):
        at = harness.user_at(self.desk, self.directory / user)
        at['env'].update(variables)
        return how('unshare', f'--map-user={pwd.getpwnam(user).pw_uid}', BUILD / 'tools' / tool, *self.cluster(),
                   *words,
                   cwd=self.project, **at, **more)

    def run(self, user, *words, **more):
        return self.call(run, user, 'peer-run', *words, **more)

    def start(self, user, *words, **more):
        process = self.call(start, user, 'peer-run', *words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **more)
        self.callback(process.communicate, timeout=harness.TIMEOUT_S)
        self.callback(process.terminate)
        return process

    def close_gate(self):
        gate = self.enter_context((self.project / 'gate').open('w'))
        fcntl.flock(gate, fcntl.LOCK_EX)
        return gate

    def listed(self, *options):
        return json.loads(harness.wait_for(lambda: self.call(run, ALICE, 'peer-jobs', '--json', *options).stdout))

    def status(self, peer):
        return harness.wait_for(lambda: harness.top(BUILD, peer.address, '--only', '--key', self.key,
                                                    host=self.desk))[0]

    def tasks(self):
        """Return {user: (running, suspended)}, of users who have any task."""
        return {one['user']: (one['running'], one['suspended']) for one in self.listed()['users']
                if one['running'] or one['suspended']}


def states(peer, word):
    """Return the states of the peer's processes that have this word as an argument, as {pid: letter}."""
    found = {}
    for pid in harness.descendants_of(peer.process.pid):
        with contextlib.suppress(OSError):
            if word.encode() in pathlib.Path(f'/proc/{pid}/cmdline').read_bytes().split(b'\0'):
                found[pid] = pathlib.Path(f'/proc/{pid}/stat').read_text().rsplit(')', 1)[1].split()[0]
    return found


def main(*parts):
    harness.enter_own_network()
    tap = Tap()
    for part in parts:
        if sys.argv[2:] in ([], [part.__name__]):
            with Department() as department:
                tap.run(part(department))
    sys.exit(tap.end())
