"""The real Slurm, with this host as its login node, and nodes of two CPUs in namespaces of their own."""

import contextlib
import os
import pathlib
import shutil
import sys
import tempfile

from meeting import NEAR, harness

NEEDS = 'it needs root, slurmctld, slurmd, slurm-client and munge'
CONFIGURATION = '''ClusterName=test
SlurmctldHost=login({near})
SlurmUser=root
AuthInfo=socket={at}/munge
StateSaveLocation={at}/state
SlurmdSpoolDir={at}/%n
SlurmctldPidFile={at}/login.pid
SlurmdPidFile={at}/%n.pid
ProctrackType=proctrack/linuxproc
TaskPlugin=task/none
MpiDefault=none
SelectType=select/cons_tres
SelectTypeParameters=CR_CPU
SchedulerParameters=batch_sched_delay=0,sched_min_interval=0,sched_interval=1
SlurmdParameters=config_overrides
ReturnToService=2
MessageTimeout=60
PartitionName=all Nodes=ALL Default=YES
'''
OWN_HOST = 'hostname "$1" && mount --bind "$2" /etc/hosts && shift 2 && exec "$@"'


def jobs():
    return harness.run('squeue', '--noheader', '--format=%i %t').stdout.splitlines()


@contextlib.contextmanager
def slurm(nodes):
    """The path of munged's socket must be short."""
    with tempfile.TemporaryDirectory(dir='/tmp') as directory, contextlib.ExitStack() as stack:
        at, names = pathlib.Path(directory), [f'n{node.number}' for node in nodes]

        def start(name, *command, host=None):
            process = harness.start('unshare', '-um', 'sh', '-c', OWN_HOST, 'sh', name, at / 'hosts', *command,
                                    host=host,
                                    stdout=log, stderr=log)
            stack.callback(process.wait)
            stack.callback(process.terminate)

        at.chmod(0o755)
        log = stack.enter_context((at / 'log').open('w'))
        for name in 'state', *names:
            (at / name).mkdir()
        (at / 'key').write_bytes(os.urandom(64))
        (at / 'key').chmod(0o600)
        (at / 'hosts').write_text(f'127.0.0.1 localhost\n{NEAR} login\n' +
                                  ''.join(f'{node.address} {name}\n' for node, name in zip(nodes, names)))
        (at / 'cgroup.conf').write_text('CgroupPlugin=cgroup/v1\n')
        (at / 'slurm.conf').write_text(''.join(f'NodeName={name} NodeAddr={node.address} CPUs=2\n' for node,
                                               name in zip(nodes, names)) +
                                       CONFIGURATION.format(at=at, near=NEAR))
        harness.ENVIRONMENT['SLURM_CONF'] = str(at / 'slurm.conf')
        start('login', 'munged', '--foreground', '--force', f'--socket={at}/munge', f'--key-file={at}/key',
              f'--pid-file={at}/munge.pid',
              f'--seed-file={at}/seed')
        harness.wait_for((at / 'munge').exists)
        start('login', 'slurmctld', '-D')
        for node, name in zip(nodes, names):
            start(name, 'slurmd', '-D', host=node)
        try:
            harness.wait_for(lambda: harness.run('sinfo', '--noheader', '--format=%D %t').stdout == '3 idle\n')
            yield
        except TimeoutError:
            print((at / 'log').read_text(), file=sys.stderr)
            raise
        finally:
            harness.run('peer-up', '--stop')
            harness.run('scancel', '--user=0')
            harness.wait_for(lambda: not jobs())


def is_possible():
    needed = 'slurmctld', 'slurmd', 'munged', 'srun'
    return os.geteuid() == 0 and all(shutil.which(name, path='/usr/sbin:/usr/bin') for name in needed)
