"""The files of remote commands arrive: on small disks, after Ctrl-C, and beside the user's later work at --attach.

    arrival.py BUILD_DIRECTORY [PART...]      writes TAP; skipped without namespaces or FUSE"""

import contextlib
import os
import pathlib
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
LARGE = 'seq 2400000'  # 18 MB, which a result has no room for
UNSTREAMED_BYTES = 4_000_000  # a larger file could leave while its command still runs


class Site:
    """A user, and a host on which the home is empty."""

    def __init__(self, scratch, lan, stack):
        self.home, self.there, key = scratch / 'home', lan.host(), scratch / 'key'
        self.user = harness.user_at(lan.host(), self.home)
        self.user['env'].pop('XDG_STATE_HOME', None)
        harness.run(BUILD / 'tools/peerd', '--new-key', key)
        self.peer = stack.enter_context(Peerd(
            BUILD, scratch, 'far', '--key', key, '--listen', f'tcp://{self.there.address}:*', slots=2, modules=(),
            host=Masked(self.there, self.home), cwd='/', env=harness.without_programs(scratch)))
        self.words = [str(BUILD / 'tools/peer-run'), '--key', str(key), '--join', self.peer.address]

    def enter(self):
        self.work = pathlib.Path(tempfile.mkdtemp(dir=self.home))

    def shell(self, script):
        """Run a script in a new directory. There "$@" is peer-run, and `disk DIRECTORY SIZE` mounts a file system."""
        self.enter()
        disk = 'disk () { mkdir -p $1 && mount -t tmpfs -o size=$2,mode=700 none $1; }'
        return harness.run('unshare', '-m', 'sh', '-c', f'{disk}; {script}', 'sh', *self.words, cwd=self.work,
                           **self.user)

    def files(self):
        return {str(path.relative_to(self.work)): path.read_text() for path in self.work.rglob('*') if path.is_file()}

    @contextlib.contextmanager
    def interrupted(self, size):
        """Press Ctrl-C when a command has written a file of this size. The host has two seconds to report its end."""
        self.enter()
        command = f'head -c {size} /dev/urandom >{{}}; echo saved; exec sleep 1000'
        with harness.start('env', '--default-signal=INT', *self.words, '--not-here', '--lb', '--termseq', 'TERM,1000',
                           '--', command, ':::', 'result', cwd=self.work, stdout=subprocess.PIPE,
                           stderr=subprocess.PIPE, **self.user) as process:
            try:
                process.stdout.readline()
                process.send_signal(signal.SIGINT)
                yield process
            finally:
                process.kill()


def disks(site):
    small = 'disk ~/.cache 4m; disk ~/tmp 4m; export TMPDIR=~/tmp; disk $PWD 4m; cd $PWD'
    whole = harness.run('sh', '-c', f'{LARGE} | cksum').stdout
    for mode in '', '--copy':
        done = site.shell(f'''{small}; disk a 30m; disk b 30m
            "$@" --not-here {mode} --with a --with b -- '{LARGE} | tee a/{{}} b/{{}}' ::: x | cksum
            cksum <a/x; cksum <b/x; find . -type f | wc -l''')
        yield done.stdout == 3 * whole + '2\n', f'large outputs need room only once, on their own disks {mode}', done
    done = site.shell(f'{small}; "$1" -- {LARGE.replace(" ", " ::: ")} | cksum')
    yield done.stdout == whole, 'large standard output needs no disk on one host either', done
    done = site.shell(f'''{small}; disk a 30m
        echo | "$@" --not-here --persistent -- 'while read l; do {LARGE} >a/x; echo ok; done'; cksum <a/x''')
    yield done.stdout == 'ok\n' + whole, 'nor do the files of a persistent worker need another disk', done
    done = site.shell(f'{small}; echo old >x; "$@" --not-here -- "{LARGE} >{{}}" ::: x; echo $?; ls -A; cat x')
    yield done.stdout == '255\nx\nold\n' and '/x: No space left' in done.stderr, 'a full disk changes nothing', done


def attach(site):
    def attached(before, command, meanwhile, inputs='1'):
        done = site.shell(f'''{before}; id=$("$@" --detach -- '{command}' ::: {inputs}); {meanwhile}
            "$@" --attach $id && "$@" --attach $id''')
        return site.files() if done.returncode == 0 else None, done

    found = attached('echo old | tee written list untouched >/dev/null',
                     'for f in written created untouched; do echo {} >$f; done; echo {} >>list',
                     'echo mine | tee -a written created list written.before-attach')
    yield found[0] == {'written': '1\n', 'written.before-attach': 'mine\n', 'written.before-attach.2': 'old\nmine\n',
                       'created': '1\n', 'created.before-attach': 'mine\n', 'list': 'old\nmine\n1\n',
                       'untouched': '1\n'} and found[1].stderr.count('is kept as') == 2, \
        'overwritten files of the user are kept under free names', found
    found = attached('mkdir d; echo old | tee renamed input', 'cat input >{}; mv {} renamed; rm -r d; rm -f *.log',
                     'echo mine | tee renamed d/new a.log; echo changed >input')
    yield found[0] == {'input': 'changed\n', 'renamed': 'changed\n', 'renamed.before-attach': 'mine\n',
                       'new.before-attach': 'mine\n', 'a.log.before-attach': 'mine\n'}, \
        'so are those that a command replaces or removes when it runs again', found
    found = attached('mkdir draft; echo mine >draft/x', 'mkdir -p out; echo {} >out/x', 'mv draft out')
    yield found[0] == {'out/x': '1\n', 'out/x.before-attach': 'mine\n'}, 'and those of a moved directory', found
    yield not list(site.home.glob('.local/state/peerexec-attach-1/*')), 'no copy is left elsewhere'

    done = site.shell('''disk $PWD 4m; cd $PWD; head -c 3M /dev/zero >filler
        id=$("$@" --detach -- 'echo {} >>list; echo {} >last; seq 100000 >r{}' ::: a b c)
        "$@" --attach $id; echo $?; rm filler; "$@" --attach $id; echo $?
        sort list; cat r? | wc -l; ls -A''')
    yield done.stdout.split() == '255 0 a b c 300000 last list ra rb rc'.split(), \
        'after a full disk, a second --attach commits the rest, and takes no file of the first for the user\'s', done

    # The kill comes between the first append and its entry in the list of committed commands.
    done = site.shell('''rm ~/.cache/peerexec/attached/*
        id=$("$@" --detach -- 'echo {} >last; echo {} >>list' ::: $(seq 10)); echo mine >last
        strace -o /dev/null -P ~/.cache/peerexec/attached/* -e inject=/write:signal=KILL "$@" --attach $id
        echo $?; wc -l <list
        "$@" --attach $id; sort -n list; cat last.*''')
    yield done.stdout.split() == ['137', '1', *map(str, range(1, 11)), 'mine'], \
        'after a kill, nothing is appended twice', done

    # The stored form of a copy, as an --attach leaves it when it is killed.
    found = attached(':', 'echo {} >report', '''"$@" --attach $id
        stamps=$(ls -t ~/.cache/peerexec/attached/*.written-1 | head -n 1)
        saved=~/.local/state/peerexec-attach-1/$(basename $stamps .written-1)
        mkdir -p $saved; echo mine >$saved/0; ln -s $PWD/report $saved/0.path; echo half >$saved/1
        printf '%016x %016x %016x\\n' $(stat -c '%i %s %.9Z' report | tr -d .) | cmp - $stamps || exit''')
    yield found[0] == {'report': '1\n', 'report.before-attach': 'mine\n'}, \
        'the next --attach puts the copies of a killed one in place', found


def interrupts(site):
    def read_notice(process):
        return next((line for line in process.stderr if 'a second Ctrl-C discards' in line), '')

    done = site.shell('''echo | "$@" --not-here --persistent -- 'read l; touch $(seq 500); echo ok; cat' &
        while [ -e /proc/$!/fd/1 ]; do [ ! -e 1 ] || kill $!; done; wait; ls | wc -l''')
    yield done.stdout.split()[-1] == '500', 'repeated signals do not interrupt a commit on another thread', done
    done = site.shell('''strace -o /dev/null -e inject=linkat:signal=QUIT:when=1 \\
        prlimit --core=0 env --default-signal=QUIT "$@" --not-here -- touch ::: made; echo $?; ls''')
    yield done.stdout.split() == ['131', 'made'] and 'discarded' not in done.stderr, \
        'a command whose commit a fatal signal meets is not called discarded', done
    shaped = harness.run(*'tc qdisc add dev eth0 root tbf rate 2mbit burst 16k latency 50ms'.split(), host=site.there)
    if shaped.returncode:
        yield True, f'files arrive after Ctrl-C # SKIP no slow link: {shaped.stderr.strip()}'
        return
    with site.interrupted(600000) as process:
        found = read_notice(process), process.wait(harness.TIMEOUT_S), process.stderr.read()
        yield 'command 1' in found[0] and found[1:] == (-signal.SIGINT, '') and \
            [path.stat().st_size for path in site.work.iterdir()] == [600000], \
            'after Ctrl-C, peer-run waits for a file on a slow link', found
    with site.interrupted(UNSTREAMED_BYTES) as process:
        read_notice(process)
        process.send_signal(signal.SIGINT)
        found = process.wait(harness.TIMEOUT_S), process.stderr.read(), os.listdir(site.work)
        yield found[0] == -signal.SIGINT and 'discarded the pending output files of command 1' in found[1] and \
            not found[2], 'a second one names what it discards', found
    with site.interrupted(UNSTREAMED_BYTES) as process:
        read_notice(process)
        frozen = [site.peer.process.pid, *harness.descendants_of(site.peer.process.pid)]
        harness.signal_all(frozen, signal.SIGSTOP)
        try:
            found = process.wait(harness.TIMEOUT_S), process.stderr.read(), os.listdir(site.work)
        finally:
            harness.signal_all(frozen, signal.SIGCONT)
        yield 'discarded the pending output files of command 1' in found[1] and not found[2], \
            'it does not wait for a frozen host', found


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan, contextlib.ExitStack() as stack:
        site = Site(pathlib.Path(directory), lan, stack)
        tap.run(*(part(site) for part in (disks, attach, interrupts) if part.__name__ in sys.argv or not sys.argv[2:]))
    return tap.end()


sys.exit(main())
