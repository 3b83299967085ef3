"""Command lines and scripts that worked with a release print the same today, on one host and in a cluster.

    command_lines.py BUILD_DIRECTORY RELEASED      writes TAP

The files of LINES have the lines with their output. If released.sh has built the releases in RELEASED, the lines also
run with their release, which proves that the expected output is the release's, and each release's Python executor runs
with today's tools."""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import harness  # noqa: E402
import releases  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
TODAY, RELEASED = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve()
LINES = {'0.3.0': 'command_lines.txt', '0.4.0': 'command_lines-0.4.0.txt', '0.5.0': 'command_lines-0.5.0.txt',
         '0.6.0': 'command_lines-0.6.0.txt'}


def sessions(versions):
    """Yield lists of [command, output]."""
    for block in '\n'.join((HERE / 'released' / LINES[name]).read_text() for name in versions).split('\n\n'):
        steps = []
        for line in block.splitlines():
            if line.startswith('$ '):
                steps.append([line[2:], ''])
            elif not line.startswith('# '):
                steps[-1][1] += f'{line}\n'
        yield steps


def executor_of(source):
    """The executor is a single file up to 0.3.0, and then a package."""
    return next(path for name in ('tools', 'examples') for path in (source / name / 'python').glob('peerexecutor*'))


def replay(what, build, executor, versions=LINES, in_cluster=False, only=''):
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        home = pathlib.Path(directory)
        environment = harness.user_at(None, home)['env']
        environment.update(PATH=f'{build}/tools:{os.environ["PATH"]}', LC_ALL='C')
        if in_cluster:
            with socket.create_server(('127.0.0.1', 0)) as probe:  # a cluster file needs a fixed port
                address = 'tcp://%s:%d' % probe.getsockname()
            peer = stack.enter_context(harness.Peerd(build, home, 'worker', '--new-cluster', '--listen', address,
                                                     modules=(), slots=2, env=environment))
            yield peer.address == address, f'{what}: the worker runs', peer.log.read_text()
        for number, steps in enumerate(sessions(versions)):
            folder = shutil.copytree(HERE / 'released/user', home / str(number))
            (shutil.copytree if executor.is_dir() else shutil.copy)(executor, folder / executor.name)
            for command, wanted in (step for step in steps if step[0].startswith(only)):
                done = harness.run('sh', '-c', command, cwd=folder, env=environment)
                yield done.stdout == wanted, f'{what}: {command.replace("#", "")}', f'wanted {wanted!r}\n{done}'
        harness.signal_all(harness.dispatchers(), signal.SIGTERM)


def main():
    tap, executor = harness.Tap(), executor_of(HERE.parents[1])
    tap.run(replay('alone', TODAY, executor), replay('in a cluster', TODAY, executor, in_cluster=True))
    for count, name in enumerate(LINES, 1):
        if releases.built(RELEASED, [name]):
            executor = executor_of(RELEASED / name / 'source')
            tap.run(replay(f'release {name}', RELEASED / name / 'build', executor, [name]),
                    replay(f'executor of {name}', TODAY, executor, [*LINES][:count], in_cluster=True, only='python3'))
    tap.run(releases.skips(RELEASED, LINES))
    return tap.end()


sys.exit(main())
