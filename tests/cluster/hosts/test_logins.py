"""Logins of peer-up: host lists, retries, prompts, the upload, network pauses, and the commands that it runs."""

import contextlib
import fcntl
import gzip
import os
import pathlib
import pty
import select
import shlex
import shutil
import subprocess
import termios
import time

import pytest

import harness
import meeting
import power
from meeting import Barrier, namespaces, programs, ran_on

VIA = '--launcher', 'enter {}'
PASSWORD, HASH = 'sesame-7', '$5$peerexec$.x.YxN293WsHEpnKDKOQ6/xDuKk99gt4dWDeckg9p03'
DROPPED = 'kex_exchange_identification: Connection closed by remote host'


@pytest.fixture(scope='module')
def packed(tmp_path_factory):
    """The cache of archives, which all tests share because packing takes seconds."""
    return tmp_path_factory.mktemp('packed')


@pytest.fixture
def home(build, scratch, monkeypatch, packed):
    """The empty home directory of a user who has our tools."""
    monkeypatch.chdir(scratch)
    for name in list(harness.ENVIRONMENT):  # restored afterwards
        monkeypatch.setitem(harness.ENVIRONMENT, name, harness.ENVIRONMENT[name])
    for name in 'HOME', 'TMPDIR', 'PYTHONPATH':
        monkeypatch.setitem(harness.ENVIRONMENT, name, '')
    meeting.move_in(build, scratch)
    (scratch / 'home/.cache/peerexec').mkdir(parents=True)
    (scratch / 'home/.cache/peerexec/packed').symlink_to(packed)
    return scratch / 'home'


@pytest.fixture
def hosts(build, scratch, home, lan):
    """A function that defines hosts without peerexec for the launcher `enter`, each by commands for its logins."""
    harness.ip(f'addr add {meeting.NEAR}/24 dev lan')
    hide = f'mount -t tmpfs none {build}/tools; mount -t tmpfs none {build}/src'

    def define(**scripts):
        made = {name: lan.host() for name in scripts}
        meeting.script(scratch / 'bin/enter', 'host=$1; shift; cd /; case $host in\n' + ''.join(
            f'{name}) exec {shlex.join(harness.Masked(host, script=f"{hide}; {scripts[name]}").enter)} "$@";;\n'
            for name, host in made.items()) + 'esac')
        return made.values()
    return define


# ---- commands of peer-up ----

def test_each_build_uses_the_hosts_of_its_own_cluster(hosts):
    """The dispatcher of the first build is still running when the second build starts."""
    host, = hosts(a=':')
    for _ in range(2):
        recipe = shlex.join(['peer-sh', '--jobs', '1', '-c', Barrier(2).command])
        done = harness.run('peer-up', *VIA, '--ssh', '1/a', '--', 'sh', '-c', f'{recipe} & {recipe}; wait')
        assert ran_on(done, 2, namespaces(host, None)) and 'no other host' not in done.stderr, done


def test_a_command_that_ends_before_any_host_starts_is_no_proof(hosts):
    hosts(slow='exec sleep 1000')
    done = harness.run('peer-up', *VIA, '--ssh', 'slow', '--', 'true')
    assert done.returncode == 0 and 'the command ended before any host had started' in done.stderr, done
    done = harness.run('peer-up', *VIA, '--ssh', 'slow', 'other-host', '--', 'true')
    assert done.returncode == 127 and 'separate the hosts with commas' in done.stderr, done


def test_peer_top_waits_for_the_first_host(hosts):
    hosts(a=':', down='exit 255')
    done = harness.run('peer-up', *VIA, '--ssh', 'a', '--', 'peer-top', '--once', '--expect', 1)
    assert done.returncode == 0, done
    done = harness.run('peer-up', *VIA, '--ssh', 'down', '--', 'peer-top', '--once')
    assert done.returncode and 'no running host' in done.stderr, done


@pytest.mark.parametrize('change, code', [('ln {} link', 0), ('touch -d yesterday {}', 1)])
def test_packing_fails_only_if_a_file_is_modified(build, scratch, home, change, code):
    """The mock of gzip makes its change while tar is blocked in the middle of the first file."""
    program = shutil.copy(build / 'tools/peer-up', scratch)
    meeting.script(scratch / 'bin/gzip', f'head -c 20000; cd {scratch}; {change.format(program)}; cat')
    done = harness.run('sh', build / 'tools/px_pack', os.uname().machine, '0', program, home)
    assert done.returncode == code and len([*home.glob('*.tar.gz')]) == 1 - code, done


def test_slow_packing_does_not_count_against_the_host(scratch, home, hosts):
    """The mock of gzip takes longer than the 30 s after which a run gives up on a silent host."""
    host, = hosts(a=':')
    (home / '.cache/peerexec/packed').unlink()
    meeting.script(scratch / 'bin/gzip', f'[ "$1" != -1n ] || sleep 32; exec {shutil.which("gzip")} "$@"')
    done = harness.run('peer-run', *VIA, '-S', 'a', '--', 'readlink', ':::', '/proc/self/ns/net', timeout_s=120)
    assert ran_on(done, 1, namespaces(host)) and 'has not answered' not in done.stderr, done


# ---- host lists ----

def read_list(scratch, *options):
    """Return "SLOTS/ARGUMENTS" for each login. A mock of ssh plays the remote side until it gets its slots."""
    meeting.script(scratch / 'bin/ssh', f'''echo 'peerexec-up-1 hello'
        slots=$(grep -m 1 '^start [0-9]' | cut -d ' ' -f 2)
        echo "$slots/$*" >>{scratch}/logins''')
    done = harness.run('peer-up', *options)
    assert done.returncode == 1, done.stderr
    ours = '-T -oRemoteCommand=none -oPermitLocalCommand=no ', '-a -x -oClearAllForwardings=yes '
    return sorted(line.replace(ours[0], '').replace(ours[1], '').removesuffix(' sh')
                  for line in (scratch / 'logins').read_text().splitlines())


@pytest.mark.parametrize('text, expected', [
    ('node[1-3]', '0/node1|0/node2|0/node3'),
    ('2/me@n[08-10,15].lab:2222,x', '0/x|' + '|'.join(f'2/-p 2222 me@n{i}.lab' for i in ('08', '09', 10, 15))),
    ('r[1-2]n[1, 3]', '0/r1n1|0/r1n3|0/r2n1|0/r2n3'),
    ('[fd00::1]:2222,fd00::2,10.0.0.[1-2]', '0/-p 2222 fd00::1|0/10.0.0.1|0/10.0.0.2|0/fd00::2'),
    ('n1 slots=4\nn2\tslots = 2  max_slots=8\nn3 max-slots=3\nn1 slots=1', '2/n2|3/n3|5/n1'),
    ('n1:4\nn2:22\nn3*2\nn4 6', '0/-p 22 n2|2/n3|4/n1|6/n4'),
    ('n1 n2\u00a0n3\nn1\n"n4"', '0/n1|0/n2|0/n3|0/n4'),
    ('@gpu+big/3/n1,ssh:me@n2', '0/me@n2|3/n1'),
    ('2/ssh -J a,,b n[1-2],ssh -J c\\,d n3', '0/-J c,d n3|2/-J a,b n1|2/-J a,b n2'),
])
@pytest.mark.parametrize('way', ['option', 'file'])
def test_lists(scratch, home, way, text, expected):
    pathlib.Path('list').write_text(f'# the lab\n{text} # last\n', encoding='utf-16', newline='\r\n')
    options = ['--ssh', text] if way == 'option' else ['--sshloginfile', 'list']
    assert read_list(scratch, *options) == expected.split('|')


@pytest.mark.parametrize('text', ['..', '^../.parallel/sshloginfile'])
def test_lists_that_name_a_file(scratch, home, text):
    (home / '.parallel').mkdir()
    (home / '.parallel/sshloginfile').write_text('3/n1\n')
    assert read_list(scratch, '--ssh', text) == ['3/n1']


@pytest.mark.parametrize('text, message', [
    ('n[3-1]', 'expected a range'), ('n[1-3', 'expected a range'), ('n[a-c]', 'expected a range'),
    ('n[]', 'expected a range'), ('n[1-999999999]', 'at most 1,024'), ('n1 slots=0', '1 to 1024'),
    ('n1 slots=x', '1 to 1024'), ('n1 gpus=2', 'only the attributes'), ('2000/:', '1 to 1024'),
    ('n1 -n2', 'expected [SLOTS/]'), ('n' * 2000, 'too long')], ids=lambda value: value[:20])
def test_malformed_lists(home, text, message):
    done = harness.run('peer-up', '--ssh', text)
    assert done.returncode == 2 and message in done.stderr


def test_slots_of_the_local_host(home):
    """All three commands must run at once, although -j allows one."""
    line = 'touch {}; until [ -e a ] && [ -e b ] && [ -e c ]; do sleep 0.05; done'
    assert harness.run('peer-run', '-j', 1, '--shared', '.', '-S', '3/:', '--', line, ':::', *'abc').returncode == 0
    line = 'mkdir alone && sleep 0.1 && rmdir alone && echo {}'
    assert harness.run('peer-run', '-j', 3, '--shared', '.', '-S', '1/:', '--', line, ':::', *'abc').returncode == 0


# ---- retries ----

def count_logins(scratch, *lines, times=99):
    """Run a command with a launcher that fails so many times with these lines. Return the result and the logins."""
    meeting.script(scratch / 'bin/enter', f'''shift; echo >>{scratch}/logins
        [ "$(wc -l <{scratch}/logins)" -gt {times} ] && exec "$@"
        printf '%s\\r\\n' {shlex.join(lines)} >&2; exit 255''')
    done = harness.run('peer-run', *VIA, '-S', 'far', '--', 'echo', ':::', 'ran')
    return done, len((scratch / 'logins').read_text())


@pytest.mark.parametrize('line', [DROPPED, 'Connection reset by 10.9.0.2 port 22'])
def test_a_dropped_login_is_retried(scratch, home, line):
    done, n_logins = count_logins(scratch, line, times=2)
    assert (done.stdout, n_logins) == ('ran\n', 3) and 'peer-up' not in done.stderr


@pytest.mark.parametrize('cause', ['me@jump: Permission denied (publickey).', 'Host key verification failed.',
                                   'channel 0: open failed: connect failed: No route to host'])
def test_a_failure_at_a_jump_host_is_final(scratch, home, cause):
    done, n_logins = count_logins(scratch, cause, DROPPED)
    assert (done.returncode, n_logins) == (255, 1) and f'far is not used: {cause}\n' in done.stderr
    assert ("'ssh far true'" in done.stderr) == ('No route' not in cause)


# ---- the real ssh ----

@pytest.fixture
def sshd(scratch, home, lan):
    """Start an sshd that takes only a password, for the hosts one and two. Return the path of its log."""
    if os.geteuid() != 0 or not os.path.exists('/usr/sbin/sshd') or not shutil.which('ssh'):
        pytest.skip('it needs root, openssh-server and openssh-client')
    harness.ip(f'addr add {meeting.NEAR}/24 dev lan')
    far, log = lan.host(), scratch / 'sshd.log'
    harness.run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', scratch / 'key')
    (scratch / 'shadow').write_text(f'root:{HASH}:19000:0:99999:7:::\n')
    (scratch / 'sshd_config').write_text(
        f'HostKey {scratch}/key\nPidFile none\nUsePAM no\nPermitRootLogin yes\nPubkeyAuthentication no\n'
        f'SetEnv HOME={home} OCL_ICD_VENDORS=/nonexistent\nLogLevel VERBOSE\n')
    (scratch / 'known').write_text(f'{far.address} {(scratch / "key.pub").read_text()}')
    (scratch / 'config').write_text(
        f'Host *\n HostName {far.address}\n User root\n UserKnownHostsFile {scratch}/known\n RemoteCommand exit 9\n'
        ' RequestTTY force\n ExitOnForwardFailure yes\n LocalForward 127.0.0.1:8888 127.0.0.1:8888\n')
    meeting.script(scratch / 'bin/ssh', f'exec /usr/bin/ssh -F {scratch}/config "$@"')
    script = f'mkdir /run/sshd && mount --bind {scratch}/shadow /etc/shadow'
    with log.open('w') as file:
        process = harness.start('/usr/sbin/sshd', '-D', '-e', '-f', scratch / 'sshd_config', stderr=file,
                                host=harness.Masked(far, '/run', script=script))
    harness.wait_for(lambda: 'listening' in log.read_text() or process.poll() is not None)
    yield log
    process.terminate()
    process.wait()


class Terminal(contextlib.AbstractContextManager):
    """A process with a pseudo-terminal as its controlling terminal."""

    def __init__(self, *words):
        self.master, self.slave = pty.openpty()
        self.shown = ''
        # The shell keeps the terminal open after the command, as the user's does.
        self.process = harness.start('sh', '-c', '"$@"; echo "exit code $?"; exec cat', 'sh', *words, stdin=self.slave,
                                     stdout=self.slave, stderr=self.slave, start_new_session=True,
                                     preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0))

    def wait_for(self, text, times=1):
        while self.shown.count(text) < times:
            assert select.select([self.master], [], [], harness.TIMEOUT_S)[0], self.shown
            self.shown += os.read(self.master, 4096).decode()

    def answer(self, prompt, times, text):
        self.wait_for(prompt, times)
        os.write(self.master, f'{text}\n'.encode())

    def echoes(self):
        return bool(termios.tcgetattr(self.slave)[3] & termios.ECHO)

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()
        os.close(self.master)
        os.close(self.slave)


def test_passwords_are_asked_one_at_a_time(sshd):
    """The user's configuration also has a RemoteCommand, and a forwarding that only one login could get."""
    try:
        with Terminal('peer-up', '--ssh', 'one,two,three') as terminal:
            harness.wait_for(lambda: sum('password:' in line for line in harness.marked().values()) == 3)
            for i in range(1, 4):
                terminal.wait_for('password:', i)
                assert terminal.shown.count('password:') == i and not terminal.echoes()
                terminal.answer('password:', i, PASSWORD)
            terminal.wait_for('exit code')
            assert '3 of 3 hosts are up' in terminal.shown and PASSWORD not in terminal.shown and terminal.echoes()
    finally:
        harness.run('peer-up', '--stop')


def test_a_wrong_password_is_not_retried(sshd):
    with Terminal('peer-run', '-S', 'ssh -oNumberOfPasswordPrompts=1 one', '--', 'echo', ':::', 1) as terminal:
        terminal.answer('password:', 1, 'wrong')
        terminal.wait_for('exit code 255')
    assert 'Permission denied' in terminal.shown and sshd.read_text().count('Connection from') == 1


def test_a_refused_host_key_is_final(scratch, sshd):
    (scratch / 'known').write_text('')
    with Terminal('peer-run', '-S', 'one', '--', 'echo', ':::', 1) as terminal:
        terminal.answer('(yes/no', 1, 'no')
        terminal.wait_for('exit code 255')
    assert '? no' in terminal.shown and 'not used: Host key verification failed' in terminal.shown
    assert sshd.read_text().count('Connection from') == 1


def test_an_open_prompt_ends_with_the_run(sshd):
    with Terminal('peer-up', '--ssh', 'one,two', '--', 'sh', '-c', 'until [ -e end ]; do sleep 0.05; done') as terminal:
        terminal.wait_for('password:')
        assert not terminal.echoes()
        pathlib.Path('end').touch()
        terminal.wait_for('exit code 0')
        assert terminal.echoes() and 'Failed' not in sshd.read_text()


# ---- the upload ----

HOMES = {'full': 'mount -t tmpfs -o size=256k none "$HOME"', 'noexec': 'mount -t tmpfs -o noexec none "$HOME"',
         'read-only': 'mount -t tmpfs -o ro none "$HOME"'}


@pytest.mark.parametrize('kind', HOMES)
def test_an_unusable_home(hosts, scratch, kind):
    harness.need_virtual_root()
    far, = hosts(far=HOMES[kind])
    for words in programs(2, commands=[*VIA, '-S', 'far'], c=['--px-launcher', VIA[1], '--px-ssh', 'far'],
                          python=['ssh=far', f'launcher={VIA[1]}']).values():
        assert ran_on(done := harness.run(*words), 2, namespaces(far)), done
    assert len(list((scratch / 'tmp').glob('peerexec-*/bundles/*/bin/peer-up'))) == 1


def test_hosts_that_share_a_home_get_one_upload(hosts, scratch):
    meeting.script(scratch / 'bin/tar', f'case $* in *--strip*) echo >>{scratch}/uploads; esac; exec /usr/bin/tar "$@"')
    hosts(a=':', b=':', c=':', d=':', other='mount -t tmpfs none "$HOME"')
    try:
        assert '5 of 5 hosts are up' in harness.run('peer-up', *VIA, '--ssh', 'a,b,c,d,other').stderr
    finally:
        harness.run('peer-up', '--stop')
    assert len((scratch / 'uploads').read_text()) == 2


def start_far():
    done = harness.run('peer-up', *VIA, '--ssh', 'far', '--', 'peer-top', '--once', '--expect', 1)
    assert done.returncode == 0 and 'warning' not in done.stderr, done


def test_a_damaged_upload_is_replaced(hosts, home):
    hosts(far=':')
    start_far()
    upload, = (path.parents[1] for path in home.glob('.cache/peerexec/bundles/*/bin/peer-up'))
    for how, pattern in zip(power.DAMAGES, ['bin/*', 'libexec/*/px_exec', 'host-lib/libpeerexec*']):
        path, = upload.glob(pattern)
        right = path.read_bytes()
        power.damage([path], how)
        start_far()
        assert path.read_bytes() == right
    os.link(upload / 'bin/peer-up', home / 'link')
    (upload / 'sums').unlink()  # as after a power cut
    start_far()
    assert (home / 'link').samefile(upload / 'bin/peer-up') and (upload / 'sums').exists()


@pytest.mark.parametrize('kind', power.KINDS)
def test_a_host_is_used_after_a_power_cut(hosts, scratch, kind):
    """The cut hits the upload and the cached programs. The host must repair the upload, not use another directory."""
    if obstacle := power.obstacle(kind):
        pytest.skip(obstacle)
    with power.Disk(scratch, scratch / 'far', kind) as disk:
        far, = hosts(far=f'export HOME={disk.path}')
        for is_cut in False, True:
            if is_cut:
                disk.cut()
            for words in programs(2, commands=[*VIA, '-S', 'far'], c=['--px-launcher', VIA[1], '--px-ssh', 'far'],
                                  python=['ssh=far', f'launcher={VIA[1]}']).values():
                done = harness.run(*words)
                assert ran_on(done, 2, namespaces(far)) and 'warning' not in done.stderr, (is_cut, done)
            assert [*disk.path.glob('.cache/peerexec/bundles/*/sums')] and not [*scratch.glob('tmp/*/bundles')]


def pack(build, cache, **variables):
    return harness.run('sh', build / 'tools/px_pack', os.uname().machine, '0', build / 'tools/peer-up', cache,
                       env={**harness.ENVIRONMENT, **variables})


@pytest.mark.parametrize('how', power.DAMAGES)
def test_a_damaged_archive_is_packed_again(build, home, packed, how):
    """The archive's name changes if another test makes a hard link to one of its files."""
    digest, archive = pack(build, packed).stdout.strip().split(maxsplit=1)
    right = pathlib.Path(archive).read_bytes()
    power.damage([pathlib.Path(archive)], how)
    again, archive = pack(build, packed).stdout.strip().split(maxsplit=1)
    assert again == digest and pathlib.Path(archive).read_bytes() == right


@pytest.mark.parametrize('how', power.DAMAGES)
def test_a_damaged_archive_of_the_user_is_named(build, home, how):
    archive = home / f'peerexec-0-{os.uname().machine}.tar.gz'
    archive.write_bytes(gzip.compress(os.urandom(1000)))
    assert pack(build, home, PEEREXEC_BUNDLES=str(home)).stdout.endswith(f' {archive}\n')
    power.damage([archive], how)
    done = pack(build, home, PEEREXEC_BUNDLES=str(home))
    assert done.returncode == 1 and f'{archive} is damaged' in done.stderr, done


@pytest.mark.parametrize('own', ['', '/opt/lib'])
def test_commands_do_not_see_the_uploaded_libraries(hosts, own):
    hosts(far='mount --bind /dev/null /dev/fuse' + (own and f'; export LD_LIBRARY_PATH={own}'))
    done = harness.run('peer-run', *VIA, '-S', 'far', '-n', 0, '--', 'env', ':::', 1)
    found = [line for line in done.stdout.splitlines() if line.startswith('LD_LIBRARY_PATH') or 'host-lib' in line]
    assert done.returncode == 0 and found == ([f'LD_LIBRARY_PATH={own}'] if own else [])


# ---- network pauses ----

def test_a_pause_does_not_restart_the_command_of_the_only_host(hosts, lan):
    """The pause lasts twice the time after which a host is usually given up. tests/sim/pauses.c has more cases."""
    harness.need_virtual_root()
    hosts(far=':')
    near, barrier = lan.host(), Barrier(9)
    with harness.start('peer-run', *VIA, '-S', 'far', '--', barrier.command + ' >{}', ':::', 'out', host=near,
                       stderr=subprocess.PIPE) as run:
        harness.wait_for(lambda: barrier.held)
        near.link(False)
        barrier.open()
        time.sleep(5)
        near.link(True)
        errors = run.communicate(timeout=harness.TIMEOUT_S)[1]
    assert (run.returncode, barrier.n_connections) == (0, 1) and 'discarded' not in errors
    assert pathlib.Path('out').read_text()
