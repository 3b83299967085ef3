"""Runs Python scripts that use the executor, as a user would: on this host, or on others that lack the project.

The scripts run with Debian's Python, or with the one that PX_TEST_PYTHON names."""

import contextlib
import functools
import os
import pathlib
import textwrap

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[2] / 'tools/python'
PYTHON = os.environ.get('PX_TEST_PYTHON', '/usr/bin/python3')
PRELUDE = '''import atexit, functools, glob, os, pathlib, sys, threading, time
import peerexecutor
from peerexecutor import PeerExecutor, current_executor
OPTIONS = sys.argv[1:]
start = functools.partial(PeerExecutor, *OPTIONS, exit_timeout=None)
def lines(pattern):
    return sorted(line for name in glob.glob(pattern) for line in pathlib.Path(name).read_text().split())
'''


@functools.lru_cache(None)
def need(*modules):
    if harness.run(PYTHON, '-c', f'import {", ".join(modules)}').returncode:
        pytest.skip(f'{PYTHON} lacks one of {modules}')


class Site:
    """A user with a project, which another host does not have."""

    def __init__(self, build, scratch, host, options):
        self.work, self.options = scratch / 'home/project', options
        self.user = harness.user_at(host, scratch / 'home')
        self.user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES),
                                PYTHONDONTWRITEBYTECODE='1')
        self.work.mkdir()

    def write(self, name, text):
        (self.work / name).write_text(textwrap.dedent(text))

    def run(self, text, *wrapper, timeout_s=120):
        """Run a script that asserts what it finds, and return its standard error."""
        return self.run_script(text, *wrapper, timeout_s=timeout_s).stderr

    def run_script(self, text, *wrapper, timeout_s=120):
        self.write('main.py', PRELUDE + textwrap.dedent(text))
        done = harness.run(*wrapper, PYTHON, 'main.py', *self.options, cwd=self.work, timeout_s=timeout_s, **self.user)
        assert done.returncode == 0, done.stderr
        return done


@contextlib.contextmanager
def two_hosts(build, scratch, lan, script=':', names=('far',), slots=2, more=()):
    """Each name adds a host, whose peerd gets `more` options. The variable PID_name has the process of its peerd."""
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
    options, hosts = ['--key', scratch / 'key'], [lan.host() for _ in names]
    site = Site(build, scratch, lan.host(), options)
    with contextlib.ExitStack() as stack:
        for name, there in zip(names, hosts):
            peer = stack.enter_context(harness.Peerd(
                build, scratch, name, *options, *more, '--listen', f'tcp://{there.address}:*', slots=slots, cwd='/',
                modules=(), host=harness.Masked(there, scratch / 'home', script=script),
                env=harness.without_programs(scratch)))
            options += '--join', peer.address
            site.user['env'][f'PID_{name}'] = str(peer.process.pid)
        options.append('--not-here')
        yield site
