"""-S through the real ssh and sshd: a host without peerexec, behind a jump host, which forbids forwarding.

    ssh.py BUILD_DIRECTORY [ROOT]      writes TAP

With ROOT, that host is the system in this directory, and the tools of BUILD_DIRECTORY/tools are those of a bundle."""

import contextlib
import os
import pathlib
import shutil
import socket
import sys
import time
from subprocess import PIPE

import meeting
from meeting import NEAR, harness, namespaces, programs, ran_on

BUILD = pathlib.Path(sys.argv[1]).resolve()
OTHER_ROOT = sys.argv[2] if sys.argv[2:] else None
SSHD = '''mount -t tmpfs none /run && mkdir /run/sshd /run/home && cp "$1"/* /run/ && {more} &&
exec /usr/sbin/sshd -D -e -f /run/sshd_config -o AllowTcpForwarding={forwards}'''
ENTER_ROOT = '''mount --bind "$2" "$2" && cd "$2" && for at in dev proc run; do mount --rbind /$at $at; done &&
mount -t tmpfs none tmp && pivot_root . mnt'''
CONFIGURATION = '''HostKey /run/host_key
AuthorizedKeysFile /run/user_key.pub
PidFile none
StrictModes no
UsePAM no
Banner /run/banner
SetEnv HOME=/run/home OCL_ICD_VENDORS=/nonexistent
ForceCommand printf 'You have mail'; echo 'quota exceeded' >&2; exec sh -c "$SSH_ORIGINAL_COMMAND"
'''


@contextlib.contextmanager
def sshd(host, directory, forwards, more=':'):
    log = directory.parent / f'sshd{host.number}.log'
    with log.open('w') as file:
        process = harness.start('unshare', '-m', 'sh', '-c', SSHD.format(more=more, forwards=forwards), 'sh', directory,
                                OTHER_ROOT or BUILD, host=host, stderr=file)
    try:
        harness.wait_for(lambda: 'listening' in log.read_text() or process.poll() is not None)
        assert process.poll() is None, log.read_text()
        yield process
    finally:
        process.terminate()
        process.wait()


def prepare(scratch, jump, far):
    (directory := scratch / 'ssh').mkdir()
    for name in 'host_key', 'user_key':
        harness.run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', directory / name)
    (directory / 'banner').write_text('Authorised users only\n')
    (directory / 'sshd_config').write_text(CONFIGURATION)
    (directory / 'config').write_text(
        f'Host far\n HostName {far.address}\n ProxyJump jump\nHost jump\n HostName {jump.address}\n'
        f'Host *\n IdentityFile {directory}/user_key\n StrictHostKeyChecking no\n UserKnownHostsFile /dev/null\n'
        ' BatchMode yes\n RequestTTY force\n')
    meeting.script(scratch / 'bin/ssh', f'exec /usr/bin/ssh -F {directory}/config "$@"')
    harness.ip(f'route add prohibit {far.address}')
    harness.ip(f'route add prohibit {NEAR}', host=far)
    return directory


def checks(far, daemon):
    bundles = pathlib.Path(f'/proc/{daemon.pid}/root/run/home/.cache/peerexec/bundles')
    programs_seen, began = [], time.monotonic()
    harness.run('ssh', '-T', 'far', 'true')
    login_s = time.monotonic() - began
    for run in 'first', 'next':
        began = time.monotonic()
        process = harness.start(*programs(1, commands=['-S', 'root@far'])['commands'], stdout=PIPE, stderr=PIPE,
                                text=True)
        result = process.stdout.readline().strip()
        print(f'# the {run} run took {time.monotonic() - began:.2f} s until its result; ssh alone {login_s:.2f} s')
        errors = [line for line in process.communicate()[1].splitlines()
                  if not any(notice in line for notice in ('version of', 'versions of'))]
        programs_seen.append([path.stat().st_ino for path in bundles.glob('*/bin/peer-up')])
        yield (process.returncode, {result}, errors) == (0, namespaces(far), []), \
            f'the {run} run reaches it, whatever its login prints', errors
    yield len(programs_seen[0]) == 1 and programs_seen[0] == programs_seen[1], 'the bundle is sent once', programs_seen
    for kind, words in programs(4, c=['--px-ssh', 'far'], python=['ssh=far']).items():
        if kind == 'a C program' or kind == 'Python' and not OTHER_ROOT:
            done = harness.run(*words)
            yield ran_on(done, 4, namespaces(far)), f'{kind} runs there', done
    pathlib.Path('in').write_bytes(data := os.urandom(3 << 20))
    done = harness.run('peer-run', '-S', 'far', '--', 'cp {} "$(echo tuo | rev)"', ':::', 'in')
    yield done.returncode == 0 and pathlib.Path('out').read_bytes() == data, 'it sees our files', done
    with socket.create_server((NEAR, 0)) as closed:
        port = closed.getsockname()[1]
    done = meeting.run_until_warned(1, f'{NEAR} is not used', '-S', f'{NEAR}:{port},far')
    yield ran_on(done, 1, namespaces(far)) and f'{NEAR} is not used: ssh: connect' in done.stderr, \
        "a warning has ssh's reason", done


def main():
    if os.geteuid() != 0 or not os.path.exists('/usr/sbin/sshd') or not shutil.which('ssh'):
        harness.skip('it needs root, openssh-server and openssh-client')
    tap = harness.Tap()
    with meeting.user(BUILD) as (lan, scratch):
        harness.need_virtual_root()
        jump, far = lan.host(), lan.host()
        directory = prepare(scratch, jump, far)
        without_us = ENTER_ROOT if OTHER_ROOT else 'mount -t tmpfs none "$2/tools" && mount -t tmpfs none "$2/src"'
        with sshd(jump, directory, 'yes'), sshd(far, directory, 'no', without_us) as daemon:
            tap.run(checks(far, daemon))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
