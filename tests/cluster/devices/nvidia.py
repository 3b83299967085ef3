"""Device files that are missing under the service's NoNewPrivileges, or forbidden. There is no GPU in this test: the
files in /proc and /dev are mocks in a mount namespace, and nvidia-modprobe is a script that records its arguments.

    nvidia.py BUILD_DIRECTORY      writes TAP"""

import os
import pathlib
import re
import shlex
import sys
import tempfile
import types

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Peerd, Tap, run, wait_for  # noqa: E402

BUILD = harness.public_build(sys.argv[1])
UNIT = pathlib.Path(__file__).resolve().parents[3] / 'packaging/systemd/peerd.service'
CAUSE = r"/dev/nvidia-uvm is missing, and NoNewPrivileges .* Run 'nvidia-modprobe -u -c 0' as root"
DRIVER = ('for i in 0 2; do mkdir -p /proc/driver/nvidia/gpus/$i; '
          r'printf "Model: \t mock\nDevice Minor: \t $i\n" >/proc/driver/nvidia/gpus/$i/information; done')
EMPTY = ('mount -t tmpfs none /proc/driver; mkdir -p "$0/dev"; mount --rbind /dev "$0/dev"; '
         'mount -t tmpfs none /dev; for name in null zero urandom shm; do ln -s "$0/dev/$name" /dev; done')


def host(scratch, *steps):
    """Return a host for one process with no_new_privs. It has no NVIDIA files but those that the steps create."""
    script = '; '.join([EMPTY, *steps, 'exec setpriv --no-new-privs "$@"'])
    return types.SimpleNamespace(enter=['unshare', '--mount', 'sh', '-ec', script, str(scratch)])


def unit_creates_files(scratch):
    line = re.search(r'^ExecStartPre=(.*)', UNIT.read_text().replace('\\\n', ' '), re.M)[1]
    yield line.startswith('-+'), 'the unit prepares the GPUs as root, and starts the peer even if that fails', line
    command = shlex.split(line[2:])
    done = run(*command, env=dict(ENVIRONMENT, PATH=str(scratch)))
    yield (done.returncode, done.stdout + done.stderr) == (0, ''), 'without the driver it is silent', done
    mock = scratch / 'nvidia-modprobe'
    mock.write_text('#!/bin/sh\necho "$@"\n')
    mock.chmod(0o755)
    done = run(*command, host=host(scratch, DRIVER), env=dict(ENVIRONMENT, PATH=f'{scratch}:{os.environ["PATH"]}'))
    yield done.stdout.splitlines() == ['-c 255', '-u -c 0', '-c 0', '-c 2'], \
        'it creates the control file, the unified memory file, and a file for each GPU', done


def reported(scratch, name, steps, environment=ENVIRONMENT):
    """Return what a peer says about missing devices in its status, and its log."""
    with Peerd(BUILD, scratch, name, '--cluster', 'none', host=host(scratch, *steps), modules=(),
               env=environment) as peer:
        found = wait_for(lambda: (status := harness.look(BUILD, peer.address, None)) and
                         (status['devices'] or status['devices_why']) and status)
        peer.end()
        return found['devices_why'], peer.log.read_text()


def peer_names_cause(scratch):
    environment = dict(harness.with_devices(), XDG_CACHE_HOME=str(scratch))
    for name, variables in (('no-devices', ENVIRONMENT), ('other-devices', environment)):
        why, log = reported(scratch, name, [DRIVER], variables)
        if 'built without OpenCL' in why:
            yield True, 'the cause # SKIP built without OpenCL'
            return
        yield re.search(CAUSE, why) and re.search(CAUSE, log), f'{name}: status and log name the cause', why + log
        done = run(BUILD / 'tools/peerd', '--cluster', 'none', '--devices', 'no-such-gpu', host=host(scratch, DRIVER),
                   env=variables)
        yield done.returncode == 1 and re.search(CAUSE, done.stderr), f'{name}: so does the error for --devices', done
    for name, steps in (('no-driver', []), ('prepared', [DRIVER, 'touch /dev/nvidia-uvm'])):
        why, log = reported(scratch, name, steps)
        yield 'NVIDIA' not in why + log, f'{name}: NVIDIA is not mentioned', why + log


def peer_names_forbidden_file(scratch):
    steps = ['mkdir /dev/dri', 'install -m 660 -g video /dev/null /dev/dri/renderD128']
    with Peerd(BUILD, scratch, 'forbidden', '--cluster', 'none', '--task-user', 'nobody', host=host(scratch, *steps),
               modules=()) as peer:
        why = wait_for(lambda: (status := harness.look(BUILD, peer.address, None)) and status['devices_why'])
    cause = 'the user nobody may not open /dev/dri/renderD128. Add that user to the group video'
    yield cause in why or 'built without OpenCL' in why, 'a device file that tasks may not open is named', why


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        if (done := run('true', host=host(scratch))).returncode:
            harness.skip(f'it needs root, for a mount namespace: {done.stderr.strip()}')
        tap.run(unit_creates_files(scratch), peer_names_cause(scratch), peer_names_forbidden_file(scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
