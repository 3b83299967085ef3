"""A remote command may get the mount of the previous one, and must not be able to tell."""

import concurrent.futures
import contextlib
import os
import subprocess

import pytest

import harness
from test_conflicts import ADDRESS, Site

LINUX = tuple(map(int, os.uname().release.split('-')[0].split('.')[:2]))
# Inode numbers of namespaces are used again. Newer kernels renew their times at each open, but have NS_GET_MNTNS_ID.
NAMESPACE = ('stat -L -c "%i %z" /proc/self/ns/mnt' if LINUX < (6, 11) else
             "python3 -S -c 'import fcntl; print(fcntl.ioctl(0, 0x8008b705, bytes(8)).hex())' </proc/self/ns/mnt")
MOUNT = 'import ctypes; ctypes.CDLL(None).mount(b"none", b"/usr/share", b"tmpfs", 0, None)'


@pytest.fixture
def site(build, scratch, lan):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    with contextlib.ExitStack() as stack:
        yield Site(build, scratch, lan, stack, slots=1)


@pytest.fixture
def ask(site):
    """A function that runs a line as the next command of one job, and returns what it printed after the commit."""
    answers = site.work.parent / 'answers'
    run = site.stack.enter_context(harness.start(
        *site.words, '--', 'bash', '-c', 'eval "$1"; echo "<end>"', 'bash', '{}', cwd=site.work, stdin=subprocess.PIPE,
        stdout=site.stack.enter_context(answers.open('w')), **site.user))
    site.stack.callback(run.kill)
    lines = site.stack.enter_context(answers.open())

    def answer_to(line):
        print(line, file=run.stdin, flush=True)
        return ' '.join(iter(lambda: harness.wait_for(lines.readline).strip(), '<end>'))
    yield answer_to
    run.stdin.close()
    assert run.wait(harness.TIMEOUT_S) == 0


@pytest.mark.skipif(LINUX < (5, 8), reason='Linux 5.8')
@pytest.mark.parametrize('script', ['true', 'cat data > out$1; mkdir directory$1'])
def test_commands_share_few_mounts(site, script):
    (site / 'data').write_text('data')
    namespaces = site.finish(site.start(f'{script}; {NAMESPACE}', inputs=range(30))).splitlines()
    assert len(namespaces) == 30 and len(set(namespaces)) <= 10


def test_nothing_is_cached_for_the_next_command(site, ask):
    look = 'cat data link/inside; ls; test -e later && echo found; stat -c %a . ..'
    for name in 'one', 'two':
        (site / name).mkdir()
        (site / name / 'inside').write_text(f'{name}\n')
    (site / 'link').symlink_to('one')
    (site / 'data').write_text('old\n')
    for directory in site.work, site.work.parent:
        directory.chmod(0o755)
    assert ask(look) == 'old one data link one two 755 755'
    before = (site / 'data').stat()
    (site / 'data').write_text('new\n')
    os.utime(site / 'data', ns=(before.st_atime_ns, before.st_mtime_ns))
    (site / 'link').unlink()
    (site / 'link').symlink_to('two')
    (site / 'later').touch()
    for directory in site.work, site.work.parent:
        directory.chmod(0o750)
    assert ask(look) == 'new two data later link one two found 750 750'


def test_a_repeated_read_is_validated_again(site):
    (site / 'data').write_text('old\n')
    run = site.start('echo > out$1; cat data >> out$1; test $1 = 1 || test $(cat data) = new || meet', inputs=(1, 2))
    second = site.meet()
    (site / 'data').write_text('new\n')
    second.go()
    site.finish(run)
    assert (site / 'out2').read_text() == '\nnew\n'


@pytest.mark.parametrize('leave, look', [
    ('mkdir -p ~/.cache/new && test -d ~/.cache/new', 'test -e ~/.cache/new'),
    ('ipcmk -Q > /dev/null', 'tail -n +2 /proc/sysvipc/msg | grep -q .'),
    pytest.param(f"/usr/bin/python3 -ISc '{MOUNT}' && touch /usr/share/new", 'test -e /usr/share/new',
                 marks=pytest.mark.skipif(os.geteuid(), reason='only root may mount'))])
def test_private_state_ends_with_its_command(site, ask, leave, look):
    (site.work.parent / '.cache').mkdir(exist_ok=True)
    assert ask('true') == ''
    assert ask(f'{leave} && {look} && echo present') == 'present'
    assert ask(f'{look} || echo gone') == 'gone'


def test_a_background_process_does_not_reach_the_next_command(site, ask):
    assert ask(f'exec 9<>/dev/tcp/{ADDRESS}/{site.port}; set -m; (read -r <&9; echo > stray) &> /dev/null & :') == ''
    with site.server.accept()[0] as left, concurrent.futures.ThreadPoolExecutor() as pool:
        listing = pool.submit(ask, f'read -r < /dev/tcp/{ADDRESS}/{site.port}; ls')
        with site.server.accept()[0]:
            left.sendall(b'\n')
            assert left.recv(1) == b''
        assert listing.result() == ''


def test_an_idle_mount_is_dropped(site, ask):
    def count_mounts():
        links = [f'/proc/{pid}/fd/{fd}' for pid in harness.descendants_of(site.peer.process.pid) for fd in range(64)]
        return list(harness.read_each(links, os.readlink).values()).count('/dev/fuse')

    with concurrent.futures.ThreadPoolExecutor() as pool:
        first = pool.submit(ask, f'read -r < /dev/tcp/{ADDRESS}/{site.port}; echo one')
        with site.server.accept()[0]:
            assert count_mounts() == 1
        assert first.result() == 'one'
    harness.wait_for(lambda: not count_mounts())
    assert ask('echo two') == 'two'


@pytest.mark.parametrize('first', ['early', 'link'])
def test_a_program_that_appears_earlier_in_the_path_is_a_conflict(site, first):
    def install(directory):
        (site / 'next').write_text(f'#!/bin/bash\nread -r < /dev/tcp/{ADDRESS}/{site.port}; echo {directory}\n')
        (site / 'next').chmod(0o755)
        (site / 'next').rename(site / directory / 'program')

    for directory in 'early', 'late':
        (site / directory).mkdir()
    (site / 'link').symlink_to('early')
    install('late')
    site.user['env']['PATH'] = f'{site / "missing/bin"}:/usr/missing:/usr/bin:{site / first}:{site / "late"}'
    run = site.launch('-j', 1, '--', 'program', ':::', 1)  # with -j 1, all reads must hold at the commit
    with site.server.accept()[0]:
        install('early')
    site.server.accept()[0].close()
    assert site.finish(run) == 'early\n'


def test_each_command_finds_the_users_entry_and_cannot_change_it(site):
    site.words = 'unshare', '--map-user=1', '--map-group=1', *site.words
    run = site.start('head -n 1 /etc/passwd | cut -d : -f 3; id -u; ! test -w /etc/passwd', inputs=range(3))
    assert site.finish(run).split() == ['1'] * 6


def test_commands_share_mounts_that_show_the_submitters_loader_cache(cluster):
    """Commands get that file if it lists a library outside the system's directories. The loader ignores its end."""
    def as_root(*words):
        harness.run('nsenter', '-t', cluster.near.init, '-m', '-p', *words, check=True)

    own, texts = cluster.near.root / 'run/own', [*(f'text {n}' for n in range(9)), 'a longer text', 'short']
    as_root('gcc', '-shared', '-Wl,-soname,libown.so.1', '-o', '/srv/libown.so.1', '-x', 'c', '/dev/null')
    as_root('mount', '-n', '-t', 'tmpfs', 'none', '/var/cache/ldconfig')
    as_root('/sbin/ldconfig', '-X', '-C', '/run/own', '/srv')
    as_root('mount', '-n', '--bind', '/run/own', '/etc/ld.so.cache')
    cache = own.read_bytes()
    cluster.add_worker('--slots', 1)
    os.mkfifo(inputs := cluster.near.root / 'run/inputs')
    job = cluster.start('sh', '-c', 'exec "$@" </run/inputs', 'sh', 'peer-run', '--not-here', '--',
                        f'echo "$(tail -n 1 /etc/ld.so.cache):$({NAMESPACE})"; : {{}}')
    with inputs.open('w') as lines:
        for n, text in enumerate(texts):
            with own.open('r+b') as file:  # running programs have mapped it
                file.write(cache + f'\n{text}\n'.encode())
                file.truncate()
            print(n, file=lines, flush=True)
            cluster.wait_for(lambda: job.output.count('\n') > n)
    assert cluster.finish(job).code == 0, job.errors
    read, namespaces = zip(*(line.split(':', 1) for line in job.output.splitlines()))
    assert list(read) == texts
    assert len(set(namespaces)) < len(texts)
