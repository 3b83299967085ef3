"""Command lines and scripts that worked with a release print the same today, on one host and in a cluster.

    command_lines.py BUILD_DIRECTORY      writes TAP

released/command_lines.txt has the lines with their output."""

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

HERE = pathlib.Path(__file__).resolve().parent
BUILD, EXECUTOR = pathlib.Path(sys.argv[1]).resolve(), HERE.parents[1] / 'tools/python/peerexecutor'


def sessions():
    """Yield lists of [command, output]."""
    for block in (HERE / 'released/command_lines.txt').read_text().split('\n\n'):
        steps = []
        for line in block.splitlines():
            if line.startswith('$ '):
                steps.append([line[2:], ''])
            elif not line.startswith('# '):
                steps[-1][1] += f'{line}\n'
        yield steps


def replay(what, in_cluster=False):
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        home = pathlib.Path(directory)
        environment = harness.user_at(None, home)['env']
        environment.update(PATH=f'{BUILD}/tools:{os.environ["PATH"]}', LC_ALL='C')
        if in_cluster:
            with socket.create_server(('127.0.0.1', 0)) as probe:  # a cluster file needs a fixed port
                address = 'tcp://%s:%d' % probe.getsockname()
            peer = stack.enter_context(harness.Peerd(BUILD, home, 'worker', '--new-cluster', '--listen', address,
                                                     modules=(), slots=2, env=environment))
            yield peer.address == address, f'{what}: the worker runs', peer.log.read_text()
        for number, steps in enumerate(sessions()):
            folder = shutil.copytree(HERE / 'released/user', home / str(number))
            shutil.copytree(EXECUTOR, folder / EXECUTOR.name)
            for command, wanted in steps:
                done = harness.run('sh', '-c', command, cwd=folder, env=environment)
                yield done.stdout == wanted, f'{what}: {command.replace("#", "")}', f'wanted {wanted!r}\n{done}'
        harness.signal_all(harness.dispatchers(), signal.SIGTERM)


def main():
    tap = harness.Tap()
    tap.run(replay('alone'), replay('in a cluster', in_cluster=True))
    return tap.end()


sys.exit(main())
