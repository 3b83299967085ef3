"""The commands of the README, as they stand there, typed by one user on two fresh hosts with ssh between them."""

import re
import shutil
import time

from harness import has_virtual_root, run, wait_for
from machine import Machine

NEEDS = ['gcc', 'libc6-dev', 'pkg-config', 'sudo', 'openssh-client', 'openssh-server']
BUILD = 'sh packaging/build.sh'
FOLDER = 'home/alice/peerexec'
LINE_S = 900


def prepare(root, name):
    """Give the host a name, and a user who may use sudo, and ssh without a question. Nothing can be downloaded."""
    home = root / 'home/alice'
    (root / 'etc/hostname').write_text(f'{name}\n')
    (root / 'etc/hosts').write_text('127.0.0.1 localhost\n10.0.0.5 host-a\n10.0.0.6 host-b\n')
    (root / 'etc/sudoers.d/alice').write_text('alice ALL=(ALL) NOPASSWD: ALL\n')
    (root / 'etc/apt/sources.list').write_text('')
    if not (home / '.ssh').exists():
        (home / '.ssh').mkdir()
        run('ssh-keygen', '-q', '-t', 'ed25519', '-N', '', '-f', home / '.ssh/id_ed25519', check=True)
        shutil.copy(home / '.ssh/id_ed25519.pub', home / '.ssh/authorized_keys')
        (home / '.ssh/config').write_text('StrictHostKeyChecking accept-new\n')
    run('chroot', root, 'chown', '-R', 'alice:', '/home/alice', check=True)


def type_line(machine, folder, line):
    """Return how a line has ended. A peerd in the background has ended when it says its address."""
    if not line.endswith('&'):
        return machine.run('sh', '-c', f'cd {folder} && {line}', user='alice', timeout_s=LINE_S)
    log = machine.root / 'home/alice/peerd.log'
    done = machine.run('sh', '-c', f'exec >peerd.log 2>&1; cd {folder}; {line} echo $! >~/peerd.pid', user='alice')
    wait_for(lambda: ' at tcp://' in log.read_text())
    done.stderr = log.read_text()
    return done


def type_all(text, hosts, is_whole):
    """Yield a check for each line. Without `is_whole`, the packages are there already."""
    began, said = time.monotonic(), ''
    for name, line, shown in re.findall(r'^    (host-[ab])\$ (.*)\n((?:    (?!host-).*\n)*)', text, re.M):
        if line == BUILD and not is_whole:
            continue
        done = type_line(hosts[name], f'/{FOLDER}' if name == 'host-a' else '.', line)
        is_shown = not shown or done.stdout == re.sub('(?m)^    ', '', shown)
        yield done.returncode == 0 and is_shown, f'{name}$ {line}', done
        if line.startswith('ssh '):
            yield f'    {line.replace("~", "/home/alice")}\n' in said, 'peerd has printed that line', said
        if line.startswith('./a.out'):
            took_s = time.monotonic() - began
            top = hosts['host-b'].run('peer-top', '--once', '--json', user='alice').stdout
            n = int(re.search(r'(?s)\n    "name": "host-b.*?"subtasks_run": (\d+)', top)[1])
            yield n >= 4, f'the second host has done {n} of 16 tasks, {took_s:.0f} s after the first line', top
        said += done.stderr
    yield (hosts['host-a'].root / FOLDER / 'one.log.gz').exists(), 'the logs are compressed'


def in_the_service(a, b):
    """A remote command in the hardened service sees the submitter's files, and may do what a local one may."""
    if not has_virtual_root():
        yield True, 'a command in the service # SKIP no virtual root here'
        return
    pid = (b.root / 'home/alice/peerd.pid').read_text().strip()
    b.run('sh', '-c', f'kill {pid}; tail -f --pid={pid} /dev/null')
    b.run('install', '-g', 'peerexec', '-m', '640', '/home/alice/.config/peerexec/cluster.conf', '/etc/peerexec')
    # Without udev, /dev/fuse may be private. The machine shares that node with this host, so it gets one of its own.
    b.run('sh', '-c', 'mknod -m 666 /root/fuse c 10 229 && mount --bind /root/fuse /dev/fuse', check=True)
    b.run('systemctl', 'restart', 'peerd')
    wait_for(lambda: 'host-b' in a.run('peer-top', '--once', user='alice').stdout)
    type_line(a, '.', 'mkdir -m 2775 work && echo unnamed > work/input')
    script = 'cp input output && mkdir shared && chmod g+w shared && unshare -Urpf --mount-proc true && stat -fc %T .'
    done = type_line(a, 'work', f"peer-run --not-here -n 0 -- '{script}; cat /proc/self/cgroup' ::: x")
    yield done.stdout.startswith('fuse') and 'peerd.service' in done.stdout, 'a command in the service', done
    done = type_line(a, 'work', 'cat output; stat -c %a shared')
    yield done.stdout == 'unnamed\n2775\n', 'its changes are committed', done


def other_builds(text, machine):
    """`text` is the README and the installation guide."""
    for line in (re.search('meson setup .* && meson install .*', text)[0], 'sh tools/quickstart.sh'):
        done = type_line(machine, f'/{FOLDER}', line)
        yield done.returncode == 0 and line in text, line, done


def follow(source, root, packages, is_whole):
    """`root` has the user alice and what the packages depend on, but none of them."""
    text, folder, second = (source / 'README.md').read_text(), root / FOLDER, root.with_name('second')
    prepare(root, 'host-b')
    run('cp', '-a', root, second, timeout_s=LINE_S, check=True)
    if is_whole:
        run('git', 'clone', '-q', source, folder, check=True)
    else:
        shutil.copytree(packages, folder / 'build-packages')
    (folder / 'first.c').write_text(re.search('(?s)```c\n(.*?)```', text)[1])
    for name in ('one.log', 'two.log'):
        (folder / name).write_text(text)
    prepare(root, 'host-a')
    with Machine(root) as a, Machine(second) as b:
        a.join(b)
        yield from type_all(text, {'host-a': a, 'host-b': b}, is_whole)
        yield from in_the_service(a, b)
        if is_whole:
            yield from other_builds(text + (source / 'docs/guides/install.md').read_text(), a)
