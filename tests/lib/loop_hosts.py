"""Hosts with a key for the tests of snapshot loops. A test holds items by the names of their hosts: see hold.h."""

import contextlib
import os
import pathlib
import random
import re
import shlex
import shutil
import struct
import subprocess
import tempfile
import types

import pytest

import harness
from harness import descendants_of, read_each, run, wait_for

AS_NOBODY = 'setpriv', '--reuid=nobody', '--regid=nogroup', '--clear-groups'
HOLD_NS, SYS_NANOSLEEP = 23456000, '35'
AT_CALLER, MOVED = 0, 1  # the usual tags of held items: whether they run elsewhere than their loop's caller
SYSTEM = pathlib.Path('/usr/src')  # a system directory that a host can replace, since no program needs it
LIBRARY_PAGES = 1024


def with_name(host, host_name, *prefix):
    """The domain name is the number that this_host () returns."""
    script = f'hostname "$0" && domainname {host.holder.pid} && exec "$@"'
    return types.SimpleNamespace(enter=[*host.enter, 'unshare', '-u', 'sh', '-c', script, host_name, *prefix])


def rename_host(process, host_name):
    assert os.readlink(f'/proc/{process.pid}/ns/uts') != os.readlink('/proc/self/ns/uts')
    run('nsenter', '-t', process.pid, '-u', 'hostname', host_name, check=True)


def received_bytes(host):
    return int(re.search(r'eth0: *(\d+)', pathlib.Path(f'/proc/{host.holder.pid}/net/dev').read_text())[1])


def sent_bytes(host):
    return int(re.search(r'eth0:(.*)', pathlib.Path(f'/proc/{host.holder.pid}/net/dev').read_text())[1].split()[8])


def mounting(*words):
    """Return the prefix of a command that alone sees this mount."""
    return shutil.which('unshare'), '-m', 'sh', '-c', f'mount {shlex.join(map(str, words))} && exec "$@"', 'sh'


def make_library(path, seed=1):
    """Build a library with labelled pages for touches.c. All have the same size, first page and address."""
    path.parent.mkdir(exist_ok=True)
    path.parent.chmod(0o755)
    noise = random.Random(seed)
    with tempfile.NamedTemporaryFile() as pages:
        for number in range(LIBRARY_PAGES):
            pages.write((b'<page %d>' % number).ljust(24) + noise.randbytes(4096 - 24))
        pages.flush()
        source = ('.section .rodata; .balign 4096; .globl first_page, end_of_pages\n'
                  f'first_page: .incbin "{pages.name}"\nend_of_pages: .byte 0\n')
        run('cc', '-shared', '-nostdlib', '-Wl,--build-id=none,-z,noexecstack,-Ttext-segment=0x200000000000', '-o',
            path, '-x', 'assembler', '-', input=source, stdin=None, check=True)
    path.chmod(0o644)
    return path


def tag_of(pid):
    """Return the tag with which a process sleeps in hold (), or None."""
    with contextlib.suppress(OSError, struct.error), open(f'/proc/{pid}/mem', 'rb', buffering=0) as memory:
        number, *arguments = pathlib.Path(f'/proc/{pid}/syscall').read_text().split()
        if number == SYS_NANOSLEEP:
            tag = struct.unpack('qq', os.pread(memory.fileno(), 16, int(arguments[0], 16)))[1] - HOLD_NS
            return tag if 0 <= tag < 1000 else None
    return None


def loop_processes():
    """Return the sandboxes and snapshots that this test has caused. Only its mark finds those without a parent."""
    return with_command({*harness.marked(), *descendants_of(os.getpid())}, 'px_sandbox', 'px_snapshot')


class Worker(harness.Peerd):
    """A peerd on a host of its own. The name of that host tells items what to do."""

    def __init__(self, cluster, name, host_name, *options, prefix=(), slots=1):
        self.interface = cluster.lan.host()
        host = with_name(self.interface, host_name, *prefix)
        (home := cluster.scratch / f'{name}.home').mkdir()
        home.chmod(0o777)
        self.home = home
        key = shutil.copy(cluster.key, home)
        if prefix[:len(AS_NOBODY)] == AS_NOBODY:
            shutil.chown(key, 'nobody')
        super().__init__(cluster.build, home, name, '--key', key, '--listen', f'tcp://{self.interface.address}:*',
                         *cluster.joining('--'), *options, host=host, slots=slots, modules=(), cwd='/',
                         env={**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(home)})

    def open(self):
        rename_host(self.process, 'open')

    def sandboxes(self):
        return named(self.process.pid, 'px_sandbox')

    def held(self, tag):
        return [pid for pid in self.sandboxes() if tag_of(pid) == tag]

    def copies(self):
        """Return the paths of descriptors of the snapshot."""
        paths = []
        for pid in descendants_of(self.process.pid):
            with contextlib.suppress(OSError):
                paths += pathlib.Path(f'/proc/{pid}/fd').iterdir()
        return [path for path, target in read_each(paths, os.readlink).items() if 'peerexec-snapshot' in target]

    def stored_bytes(self):
        return max((found.st_blocks * 512 for found in read_each(self.copies(), os.stat).values()), default=0)

    def received_bytes(self):
        return received_bytes(self.interface)


def with_command(pids, *names):
    paths = [pathlib.Path(f'/proc/{pid}/comm') for pid in pids]
    return [int(path.parent.name) for path, text in read_each(paths, pathlib.Path.read_text).items()
            if text.strip() in names]


def named(parent, name):
    return with_command(descendants_of(parent), name)


class Cluster(contextlib.ExitStack):
    def __init__(self, build, scratch, lan):
        super().__init__()
        self.build, self.scratch, self.lan, self.key = build, scratch, lan, scratch / 'key'
        self.home, self.workers = lan.host(), []
        run(build / 'tools/peerd', '--new-key', self.key, check=True)

    def joining(self, prefix):
        return [f'{prefix}join', self.workers[0].address] if self.workers else []

    def add(self, host_name='open', *options, **more):
        self.workers.append(self.enter_context(Worker(self, f'w{len(self.workers)}', host_name, *options, **more)))
        return self.workers[-1]

    def start(self, *steps, options=('--px-not-here',), program='iterates', host_name='open', prefix=(),
              **environment):
        process = self.enter_context(harness.start(
            self.build / 'tests/cluster' / program, *steps, '--px-key', self.key, *self.joining('--px-'), '--px-slots',
            1, *options, host=with_name(self.home, host_name, *prefix), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE, env={**harness.ENVIRONMENT, **environment}))
        self.callback(process.kill)
        return process

    def run(self, *steps, **more):
        return finish(self.start(*steps, **more))

    def wait_for_held(self, program, tag, workers=None):
        """Return a worker that holds an item with this tag."""
        def holders():
            assert program.poll() is None, finish(program)
            return [worker for worker in workers or self.workers if worker.held(tag)]
        return wait_for(holders)[0]

    def wait_for_all(self, program, workers=None):
        """Wait until each worker holds an item of the submitter."""
        for worker in workers or self.workers:
            self.wait_for_held(program, MOVED, [worker])

    def open(self, program, workers=None):
        """Release the items of the submitter first, because the program may end once those of workers run."""
        rename_host(program, 'open')
        for worker in workers or self.workers:
            worker.open()


def finish(process, timeout_s=harness.TIMEOUT_S):
    return *process.communicate(timeout=timeout_s), process.returncode


def output_until_it_waits(process):
    return ''.join(iter(lambda: process.stdout.readline() or pytest.fail(process.stderr.read()), 'waiting\n'))


def resume(process):
    print(file=process.stdin, flush=True)
