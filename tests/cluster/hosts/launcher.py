"""peer-up and -S with a launcher in place of ssh, and hosts that find each other through their home.

    launcher.py BUILD_DIRECTORY      writes TAP"""

import os
import pathlib
import shlex
import signal
import socket
import subprocess
import sys

import meeting
from meeting import Barrier, harness, namespaces, programs, ran_on

BUILD = pathlib.Path(sys.argv[1]).resolve()
VIA = '--launcher', 'enter {}'


def runs(a, b, scratch):
    for kind, words in programs(6, lambda: Barrier(2), commands=[*VIA, '-S', '1/a,1/b'],
                                c=['--px-launcher', VIA[1], '--px-ssh', '1/a,1/b'],
                                python=['ssh=1/a,1/b', f'launcher={VIA[1]}']).items():
        done = harness.run(*words)
        yield ran_on(done, 6, namespaces(a, b)) and not done.stderr, f'{kind}: all on the listed hosts, silently', done
    done = harness.run(*programs(4, lambda: Barrier(2), commands=[*VIA, '-j', 1, '-S', 'a,:'])['commands'])
    yield ran_on(done, 4, namespaces(a, None)), "with ':' this host works too", done
    if (queens := BUILD / 'examples/queens.so').exists():  # a bundle has no examples
        done = harness.run('peer-run', *VIA, '-S', 'a', queens, 'queens.count', '--size 9')
        yield done.returncode == 0 and 'solutions 352' in done.stdout, 'a task of a module runs there', done
    done = harness.run(*programs(2, commands=['--launcher', 'env NAME={}', '-S', 'localhost'])['commands'])
    yield ran_on(done, 2, namespaces(None)), 'and so it does if it is listed by name', done
    pathlib.Path('hosts').write_text('# the lab\r\n\r\ndown\r\n 1/a # fast\r\n', encoding='utf-8-sig')
    done = meeting.run_until_warned(2, 'down is not used', *VIA, '--sshloginfile', 'hosts')
    yield ran_on(done, 2, namespaces(a)) and done.stderr == 'peer-up: warning: down is not used: no route to down\n', \
        'an unreachable host is a warning with its cause', done
    unreachable = programs(2, commands=[*VIA, '-S', 'down'], c=['--px-launcher', VIA[1], '--px-ssh', 'down'])
    for kind, words in unreachable.items():
        if kind != 'Python':
            done = harness.run(*words)
            yield done.returncode in (5, 255) and not done.stdout and 'no route' in done.stderr, \
                f'{kind}: without any host, the run fails', done
    done = harness.run(*programs(2, commands=[*VIA, '-S', 'silent,a'])['commands'])
    yield ran_on(done, 2, namespaces(a)), 'work does not wait for a silent host', done
    yield not list((scratch / 'tmp').glob('peer-up-*')), 'no cluster file is left'


def files(scratch):
    data = os.urandom(5 << 20)
    pathlib.Path('in').write_bytes(data)
    done = harness.run('peer-run', *VIA, '-S', 'hidden', '--', 'cp {} {}.out', ':::', 'in')
    yield done.returncode == 0 and pathlib.Path('in.out').read_bytes() == data, \
        'a large file passes the tunnel both ways', done
    pathlib.Path('unnamed').write_text('seen\n')
    line = '--', 'cat "$(echo demannu | rev)"; ls -A | grep -c ^[.]; echo {} >{}.made', ':::', 'x', 'y'
    done = harness.run('peer-run', *VIA, '-S', 'nofuse', *line)
    yield done.stdout == 'seen\n0\n' * 2 and done.stderr.count('\n') == 1 and 'in place' in done.stderr and \
        os.path.exists('y.made'), \
        'a host without a virtual root works in place if it shares the directory', done
    done = harness.run('peer-run', *VIA, '-S', 'alone', '--', 'wc -c <{} >{}.size', ':::', 'in', 'unnamed')
    yield done.returncode == 0 and done.stderr.count('\n') == 1 and 'copy mode' in done.stderr and \
        pathlib.Path('unnamed.size').read_text() == '5\n', 'and else in copy mode, with one warning', done
    done = harness.run('peer-run', *VIA, '-S', 'readonly', '--', 'echo', ':::', 1)
    yield done.returncode == 255 and 'CACHE_DIRECTORY' in done.stderr, \
        'a read-only host names the cause and the cure', done
    yield not list(scratch.rglob('.peer*')), 'no mark is left', list(scratch.rglob('.peer*'))


def signals(others):
    for number in signal.SIGINT, signal.SIGKILL:
        barrier = Barrier(9)
        run = harness.start('peer-run', *VIA, '-S', 'a,hidden', '-n', 0, '--', barrier.command, ':::', *range(20),
                            start_new_session=True)
        harness.wait_for(lambda: barrier.seen)
        (os.killpg if number == signal.SIGINT else os.kill)(run.pid, number)
        run.wait(harness.TIMEOUT_S)
        yield harness.wait_for(lambda: harness.marked().keys() <= others), f'no process is left after {number.name}'
    barrier = Barrier(9)
    run = harness.start('peer-up', *VIA, '--ssh', 'a', '--', 'peer-run', '-n', 0, '--', barrier.command, ':::', 1,
                        start_new_session=True)
    harness.wait_for(lambda: barrier.seen)
    os.killpg(run.pid, signal.SIGINT)
    run.wait(harness.TIMEOUT_S)
    left = [*pathlib.Path(harness.ENVIRONMENT['HOME']).rglob('.peer-run-*')]
    yield not left, 'one signal to the group of peer-up does not count as a second Ctrl-C', left


def lasting(a, b, scratch):
    done = harness.run('peer-up', *VIA, '--slots', 1, '--ssh', 'a,b,down')
    yield done.returncode == 0 and '2 of 3 hosts are up' in done.stderr, 'a lasting cluster starts', done
    done = harness.run('peer-up', *VIA, '--ssh', 'a')
    yield done.returncode == 1 and '--stop' in done.stderr, 'a second one does not replace it', done
    for kind, words in programs(4, lambda: Barrier(2)).items():
        done = harness.run(*words)
        yield ran_on(done, 4, namespaces(a, b)), f'{kind}: it is used without any option', done
    remote = [pid for pid, line in harness.marked().items() if '--remote' in line]
    harness.signal_all(remote, signal.SIGKILL)
    entries = scratch / 'home/.config/peerexec/cluster.conf.peers'
    harness.wait_for(lambda: sum('--remote' in line and pid not in remote for pid,
                                 line in harness.marked().items()) == 2 and
                     len(list(entries.glob('peer-*'))) == 2)
    done = harness.run(*programs(4, lambda: Barrier(2))['commands'])
    yield ran_on(done, 4, namespaces(a, b)), 'lost hosts are started again', done
    done = harness.run('peer-up', '--stop')
    yield done.returncode == 0 and not entries.exists() and \
        not any('--remote' in line for line in harness.marked().values()), '--stop ends it', done
    done = harness.run('peer-up', *VIA, '--ssh', 'a', '--', 'sh', '-c', './meet 1; exit 7')
    yield done.returncode == 7 and set(done.stdout.split()) == namespaces(a), \
        'a command has the cluster, and its exit code counts', done


def late_hosts(scratch):
    """The test plays peer-up, which finishes starting hosts after a run has read their addresses."""
    file, entries = scratch / 'late.conf', scratch / 'late.conf.peers'
    harness.run('peerd', '--new-key', file)
    file.write_text(file.read_text() + 'cluster\n    format = 1\n    managed = yes\n')
    entries.mkdir()
    with socket.create_server((meeting.NEAR, 0)) as silent:
        silent.settimeout(harness.TIMEOUT_S)
        for name in 'starting', f'peer-{meeting.NEAR}:{silent.getsockname()[1]}':
            (entries / name).touch()
        run = harness.start('peer-run', '--cluster', file, '--', 'true', ':::', 1, stderr=subprocess.PIPE)
        with silent.accept()[0]:
            (entries / 'starting').unlink()
            said = run.communicate(timeout=harness.TIMEOUT_S)[1]
    yield run.returncode == 0 and 'is alone' not in said, 'a run that began before its hosts is not alone', said


def mistakes():
    for words, text in ((['--ssh', '-oProxyCommand=x'], 'expected [SLOTS/]'), (['--ssh', '0/a'], '1 to 1024'),
                        (['--ssh', ' , '], 'empty'),
                        (['--sshloginfile', 'missing'], 'missing'), (['--max', 2], 'needs --slurm'), ([], 'name them')):
        done = harness.run('peer-up', *words)
        yield done.returncode == 2 and text in done.stderr, f'peer-up {words} is refused', done
    done = harness.run('peer-run', '--launcher', 'printf "%s\\n" {} >>log; :', '-S', 'a$(touch${IFS}ran);b', '--',
                       'echo', ':::', 1)
    yield done.returncode == 255 and not os.path.exists('ran'), 'no shell reads the name of a host', done


def shared_home(a, b, c, scratch):
    def peerd(name, host, *more):
        return harness.Peerd(BUILD, scratch, name, *more, host=host, modules=())

    with peerd('old', c, '--new-cluster') as old:
        old.end()
    with peerd('one', a) as one, peerd('two', b) as two:
        done = harness.run(*programs(4, lambda: Barrier(2), c=['--px-not-here'])['a C program'])
        yield ran_on(done, 4, namespaces(a, b)), 'peers that share a home are found when the first host is gone', done
        one.end(), two.end()
    yield not list((scratch / 'home/.config/peerexec/cluster.conf.peers').iterdir()), 'and take their addresses along'
    with peerd('idle', a, '--idle-exit', 1) as idle:
        yield idle.process.wait(harness.TIMEOUT_S) == 0 and idle.says('--idle-exit'), 'peerd --idle-exit exits'


def main():
    tap = harness.Tap()
    with meeting.user(BUILD) as (lan, scratch):
        harness.need_virtual_root()
        a, b, c = lan.host(), lan.host(), lan.host()
        harness.ip(f'route add prohibit {c.address}')
        no_fuse = 'mount --bind /dev/null /dev/fuse'
        read_only = 'for d in "$HOME" "$TMPDIR" /tmp /var/tmp; do ' \
            'mount --rbind "$d" "$d"; mount -o remount,bind,ro "$d"; done; mount -t tmpfs -o noexec none /dev/shm'
        hosts = {'a': a, 'b': b, 'hidden': c, 'nofuse': harness.Masked(a, script=no_fuse),
                 'alone': harness.Masked(a, scratch / 'home', script=no_fuse),
                 'readonly': harness.Masked(a, script=read_only)}
        meeting.script(scratch / 'bin/enter', 'host=$1; shift; cd /; printf "Welcome"; case $host in\n' +
                       ''.join(f'{name}) exec {shlex.join(host.enter)} "$@";;\n' for name, host in hosts.items()) +
                       'silent) exec sleep 1000;; *) echo "no route to $host" >&2; exit 255;; esac')
        try:
            tap.run(runs(a, b, scratch), files(scratch), signals(harness.marked().keys()), lasting(a, b, scratch),
                    late_hosts(scratch), mistakes())
        finally:
            subprocess.run(['peer-up', '--stop'], env=harness.ENVIRONMENT, capture_output=True, check=False)
        harness.ip(f'route del prohibit {c.address}')
        tap.run(shared_home(a, b, c, scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
