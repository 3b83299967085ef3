"""Hosts that belong together by a cluster file alone. Each has a home of its own.

    members.py BUILD_DIRECTORY      writes TAP

Waits for events only."""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Lan, Peerd, Tap, run, start, wait_for  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
UTS = [BUILD / 'examples/uts.so', 'uts.tree', '-t 1 -a 3 -d 10 -b 4 -r 19 -g 2 --chunk 512']
SMALL = [*UTS[:2], '-t 1 -a 3 -d 3 -b 4 -r 19 -g 4']
SAMPLE = pathlib.Path(__file__).parents[2] / 'compat/stored/cluster-1.conf'
REACH = 'ssh () { shift; (cd "$THERE" && HOME=$THERE sh -c "$*"); }'
FILE = '.config/peerexec/cluster.conf'


class Home:
    """The home folder of the user on one host; `at` starts commands there."""

    def __init__(self, scratch, host, name):
        self.path, self.host, self.name = scratch / name, host, name
        self.path.mkdir()
        self.at = {'host': host, 'env': {**ENVIRONMENT, 'HOME': str(self.path)}}
        self.at['env'].pop('XDG_CONFIG_HOME', None)

    def peerd(self, *arguments):
        return Peerd(BUILD, self.path, self.name, *arguments, **self.at)

    def run(self, tool, *arguments):
        return run(BUILD / 'tools' / tool, *arguments, **self.at)

    def take(self, said, file=FILE):
        """Run the line that peerd --new-cluster has printed. Here, ssh reaches this home."""
        line = re.search('^ +(ssh .*)$', said, re.M)[1]
        done = run('sh', '-euc', f'{REACH}\n{line}', env={**ENVIRONMENT, 'THERE': str(self.path)})
        assert done.returncode == 0 and (self.path / file).stat().st_mode & 0o777 == 0o600, done


def names(home):
    done = home.run('peer-top', '--once', '--json')
    return len(json.loads(done.stdout or '[]')), done.stderr


def members(scratch, lan):
    a, b, c = (Home(scratch, lan.host(), name) for name in 'abc')
    done = c.run('peer-run', *UTS)
    yield done.returncode == 0 and 'alone' not in done.stderr, 'without a file a program runs here', done.stderr
    with a.peerd('--new-cluster') as first:
        said = first.log.read_text()
        yield str(a.path / FILE) in said, 'the new file is named', said
        yield (a.path / FILE).stat().st_mode & 0o77 == 0, 'only its owner can read it'
        b.take(said)
        c.take(said)
        with b.peerd() as second:
            wait_for(lambda: names(c)[0] == 2)
            yield True, 'a copy of it is all that another host needs'
            done = c.run('peer-run', '--slots', 1, '--quiet', '--json', '-', *UTS)
            yield done.returncode == 0 and json.loads(done.stderr)['stats']['peers_known'] == 2, \
                'a program finds them by itself', done.stderr
            done = c.run('peer-bench', 'task', '--repeats', 1, '--json', '-', *UTS)
            yield done.returncode == 0 and json.loads(done.stdout)['joined'], 'so does a measurement', done.stderr
            yield from joins(a, c, second.address)
            warnings = re.findall('^.* warning .*$', first.log.read_text() + second.log.read_text(), re.M)
            yield not warnings, 'none of these clients is worth a warning', warnings
            yield second.end() == 0, 'and they leave'
        address = first.address
        first.end()
    done = c.run('peer-run', *UTS)
    yield done.returncode == 0 and 'no peer of the cluster' in done.stderr, 'no peer answers: it runs locally', \
        done.stderr
    done = c.run('peer-bench', 'rate', '--calls', 50, '--repeats', 1, '--json', '-')
    yield done.returncode == 0 and 'only this host is measured' in done.stderr, 'so does a measurement', done.stderr
    done = c.run('peer-run', '--cluster', 'none', *UTS)
    yield done.returncode == 0 and 'nobody' not in done.stderr, '--cluster none', done.stderr
    done = c.run('peer-run', '--cluster', 'other', *UTS)
    yield done.returncode == 2 and "no cluster 'other'" in done.stderr, 'a name that is none', done.stderr
    done = c.run('peer-run', '--join', address, *UTS)
    yield done.returncode == 5, 'an address that does not answer is an error, as ever', done.stderr
    with a.peerd() as first:
        yield first.address == address, 'a peer that starts again is found where it was', first.address
    done = a.run('peerd', '--new-cluster')
    yield done.returncode == 2 and 'already' in done.stderr, 'nothing is written over', done.stderr


def joins(here, there, address):
    """--join alone has the key of the usual file, and its job is like others."""
    job = start(BUILD / 'tools/peer-run', '--join', address, BUILD / 'tests/cluster/work.so', 'lingers', '60 3000',
                stdout=subprocess.PIPE, stderr=subprocess.PIPE, **there.at)

    def jobs():
        done = here.run('peer-jobs', '--json', '--join', address)
        assert done.returncode == 0, done
        return json.loads(done.stdout)['jobs']
    found = wait_for(jobs)
    yield found[0]['state'] == 'running', 'another host lists a job that was given --join and no key', found
    done = there.run('peer-run', '--cancel', found[0]['id'])
    said = job.communicate(timeout=harness.TIMEOUT_S)[1]
    yield done.returncode == 0 and job.returncode == 1 and 'cancelled' in said, 'its own host cancels it', (done, said)


def stored(scratch, lan):
    """A file of format 1."""
    home = Home(scratch, lan.host(), 'e')
    (home.path / FILE).parent.mkdir(parents=True)
    shutil.copy(SAMPLE, home.path / FILE)
    with home.peerd() as peer:
        yield peer.address.endswith(':27431'), 'a stored file opens', peer.log.read_text()
        yield names(home)[0] == 1, 'and its key and address are used', names(home)


def told_address(scratch, lan):
    """The first peer of a cluster finds its own address in the new file."""
    home = Home(scratch, lan.host(), 'f')
    listen = f'tcp://{home.host.address}:27432'
    name = "it's $(odd)"
    with home.peerd('--new-cluster', '--listen', listen, '--cluster', name) as peer:
        Home(scratch, None, 'f2').take(peer.log.read_text(), f'.config/peerexec/{name}.conf')
        yield peer.address == listen, 'a new cluster begins at an address that was told', peer.log.read_text()


def damaged(scratch, lan):
    home = Home(scratch, lan.host(), 'd')
    file = home.path / FILE
    file.parent.mkdir(parents=True)
    for text, words in (('', "with a 'format' line"), ('cluster\n', "with a 'format' line"),
                        ('cluster\n    format = 2\n', 'later release'), ('cluster\n    format = 1\n', 'no address')):
        file.write_text(text)
        done = home.run('peer-run', *UTS)
        yield done.returncode == 2 and words in done.stderr, f'a file that says {text!r}', done.stderr


def unreadable(scratch, lan):
    """A file that is there, but cannot be read. Root may read all files, so here it is a link that leads nowhere."""
    home = Home(scratch, lan.host(), 'g')
    file = home.path / FILE
    file.parent.mkdir(parents=True)
    file.symlink_to(home.path / 'nowhere')
    words = f'cluster file {file}: No such file or directory'
    for code, *command in ((0, 'peer-run', *SMALL), (0, 'peer-run', '--', 'echo', '{}', ':::', 1),
                           (0, 'peer-bench', 'rate', '--calls', 50, '--repeats', 1), (0, '../examples/uts', SMALL[-1]),
                           (2, 'peer-run', '--cluster', 'cluster', *SMALL), (2, 'peer-top', '--once'),
                           (2, 'peer-jobs'), (2, 'peer-tune', *SMALL)):
        done = home.run(*command)
        yield done.returncode == code and done.stderr.count(words) == 1, f'{command[0]} names the file: {code}', done
    with home.peerd() as peer:
        yield peer.says(words), 'and so does the log of peerd', peer.log.read_text()


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        scratch = pathlib.Path(directory)
        tap.run(members(scratch, lan), stored(scratch, lan), told_address(scratch, lan), damaged(scratch, lan),
                unreadable(scratch, lan))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
