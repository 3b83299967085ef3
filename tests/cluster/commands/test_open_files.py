"""A remote persistent worker keeps files open between requests, and may read them from its kernel's cache."""

import contextlib
import subprocess

import pytest

import harness

WORKER = '''import os, sys
reader = os.open('file', os.O_RDONLY)
def read(fd=reader):
    return os.pread(fd, 99, 0).decode()
for line in sys.stdin:
    exec(line)
    sys.stdout.flush()'''


@pytest.fixture
def project(scratch):
    (path := scratch / 'home/project').mkdir(parents=True)
    (path / 'worker.py').write_text(WORKER)
    (path / 'file').write_text('old')
    (path / 'link').hardlink_to(path / 'file')
    return path


@pytest.fixture
def ask(build, scratch, lan, project):
    """A function that has the worker run a line of Python, and returns what it printed after the commit."""
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    there, key, answers = lan.host(), scratch / 'key', scratch / 'answers'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with contextlib.ExitStack() as stack:
        peer = stack.enter_context(harness.Peerd(
            build, scratch, 'worker', '--key', key, '--listen', f'tcp://{there.address}:*', modules=(), cwd='/',
            host=harness.Masked(there, project.parent), env=harness.without_programs(scratch)))
        run = stack.enter_context(harness.start(
            build / 'tools/peer-run', '--key', key, '--join', peer.address, '--not-here', '--persistent', '--',
            '/usr/bin/python3', '-IS', 'worker.py', cwd=project, stdin=subprocess.PIPE,
            stdout=stack.enter_context(answers.open('w')), **harness.user_at(lan.host(), project.parent)))
        stack.callback(run.kill)
        lines = stack.enter_context(answers.open())

        def answer_to(line):
            print(line, file=run.stdin, flush=True)
            return harness.wait_for(lines.readline).strip()
        yield answer_to
        run.stdin.close()
        assert run.wait(harness.TIMEOUT_S) == 0


@pytest.mark.parametrize('then', ['pass', 'os.close(reader); os.access("other", 0)',
                                  'os.close(os.open("file", os.O_WRONLY | os.O_APPEND))'])
def test_a_stale_read_is_not_committed(ask, project, then):
    assert ask('print(read())') == 'old'
    (project / 'file').write_text('newer')
    assert ask(f'text = read(); {then}; print(text)') == 'newer'


def test_an_append_is_visible_through_another_link(ask, project):
    append = 'log = globals().get("log") or open("file", "ab", 0); log.write(b"+")'
    assert ask(f'{append}; print("done")') == 'done'
    assert ask(f'{append}; print(open("link").read())') == 'old++'
    assert (project / 'file').read_text() == 'old++'
