"""Let a release store a user's jobs, and keep its files as a sample for test_releases.py.

    freeze.py BUILD_DIRECTORY RELEASE VERSION      writes stored/releases/VERSION.tar.xz; needs root

RELEASE is a checkout of the release, with its own build in RELEASE/build: peerd, peer-run, peer-cache, px_exec,
px_command.so and px_program.so. These run on the hosts of the fixture `cluster`, so the sample has only their paths.
README.md describes the sample."""

import contextlib
import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import cluster_fixture  # noqa: E402
import harness  # noqa: E402
import namespaces  # noqa: E402

HERE = pathlib.Path(__file__).resolve().parent
HOME = f'/home/{cluster_fixture.USER}'
ENVIRONMENT = {'PATH': '/srv/tools:/usr/bin:/bin', 'LD_LIBRARY_PATH': '/srv/src'}
# The files of each host that the sample keeps, below the user's home.
KEPT = {'near': ['my study', 'jobs', 'tasks', 'service', '.config/peerexec', '.cache/peerexec/attached',
                 '.cache/peerexec/calls', '.cache/peerexec/job-ids-1', '.cache/peerexec/limit', '.local/share/peerexec',
                 '.local/state/peerexec-attach-1'],
        'far1': ['journal', '.config/peerexec']}


def step(job, number='{}'):
    """Return a command that prints the job, the number and the host. Numbers above 2 never end on the host "old"."""
    return f'(sleep 0.05; [ {number} -le 2 ] || [ $(uname -n) != old ] || sleep 3600; echo {job} {number} $(uname -n))'


def steps(job):
    """Return a command that does a step for each line of its input."""
    return f'while read n; do {step(job, "$n")}; done'


# For each job: the first release that has it, and the command line that prints its id.
JOBS = {
    'large': ('0.2.0', 'peer-run --detach --at +3s ../tasks/module.so large'),
    'finished': ('0.3.0', f"peer-run --detach -k -- '{step('finished')} | tee finished{{}}' ::: 1 2"),
    'failed': ('0.4.0', f"peer-run --detach --not-here -- '{step('failed')}; exit 3' ::: 1"),
    'attached': ('0.3.0', f"peer-run --detach -- '{step('attached')} | tee -a table' ::: 1"),
    'cancelled': ('0.2.0', 'peer-run --detach --at +1h ../tasks/module.so large'),
    # These jobs are unfinished.
    'module': ('0.2.0', 'peer-run --detach --with ../tasks/greeting ../tasks/module.so steps input'),
    'program': ('0.2.0', '../tasks/program --px-with ../tasks/greeting'),
    'commands': ('0.3.0', f"peer-run --detach -k -- '{step('commands')} | tee out{{}}' ::: 1 2 3 4"),
    'inputs': ('0.3.0', f"peer-run --detach -- '{step('inputs')} | cat in{{}} -' ::: 3"),
    'options': ('0.3.0', 'peer-run --detach -k --tag --retries 2 --timeout 1000 --cpus 1 --memory 10M -- '
                         f"'{step('options')}' ::: 3 4"),
    'pipe': ('0.3.0', f"seq 3 4 | peer-run --detach -k --pipe -N 1 -- '{steps('pipe')}'"),
    'server': ('0.3.0', f"peer-run --detach -k --server -- '{steps('server')}' ::: 3 4"),
    'shared': ('0.4.0', f"cd /tmp && peer-run --detach --shared /tmp -- '{step('shared')}' ::: 3"),
    'later': ('0.4.0', 'date -d "+9 years" "+%F 05:00" >../jobs/start; '
                       'peer-run --detach --at "$(cat ../jobs/start)" -- echo ::: 1'),
    'periodic': ('0.4.0', f"peer-run --every 2 -- '{step('periodic')}' ::: 3"),
}
THEN = {'large': '--attach', 'attached': '--attach', 'cancelled': '--cancel'}
# The results that the journal must have when its peer is killed.
EARLY = {'finished': [1, 2], 'failed': [1], 'module': [1, 2], 'program': [10, 20], 'commands': [1, 2]}


def is_at_least(version, first):
    return [*map(int, version.split('.'))] >= [*map(int, first.split('.'))]


def jobs_of(version):
    return [name for name, (first, _) in JOBS.items() if is_at_least(version, first)]


def home_of(host):
    return host.root / HOME[1:]


def shell(cluster, line, code=0, on=None):
    done = cluster.run('sh', '-c', line, on=on, **ENVIRONMENT)
    assert done.code == code, f'{line}: exit code {done.code}: {done.errors}'
    return done.output


def install(build, hosts):
    """Without its symbols, the module of commands is smaller, and has no path of the build."""
    programs = [path for path in build.glob('tools/p*') if path.is_file() and path.read_bytes()[:4] == b'\x7fELF']
    for host in hosts:
        for path in *programs, build / 'src/libpeerexec.so.0':
            target = host.root / 'srv' / path.relative_to(build)
            target.parent.mkdir(exist_ok=True)
            harness.run('strip', '-o', target, path, check=True)
            target.chmod(0o755)


def write_project(cluster, build, include):
    cluster.put('in3', 'input 3\n')
    cluster.near.put(cluster_fixture.USER, f'{HOME[1:]}/tasks/greeting', 'hello\n')
    for name, *flags in ('module.so', '-shared'), ('program', '-DPROGRAM'):
        harness.run('cc', '-Os', '-s', '-fPIC', *flags, '-I.', '-x', 'c', '-', f'-L{build}/src', '-lpeerexec', '-o',
                    home_of(cluster.near) / 'tasks' / name, stdin=None, input=(HERE / 'project/tasks.c').read_text(),
                    cwd=include, check=True)


def start_peerd(cluster, host, *options, **environment):
    (ready := host.root / 'run/ready').unlink(missing_ok=True)
    daemon = cluster.start('peerd', '--ready-file', '/run/ready', *options, on=host, **ENVIRONMENT, **environment)
    cluster.wait_for(lambda: ready.exists() or daemon.has_ended())
    assert not daemon.has_ended(), daemon.errors


def store_local_files(cluster, source, version):
    alone = 'peer-run --cluster none'
    shell(cluster, f"{alone} --joblog joblog -- 'test {{}} != b' ::: a b c", code=1)
    shell(cluster, f'{alone} --results results -- echo ::: a b')
    shell(cluster, f'{alone} --keep-results ../tasks/kept ../tasks/module.so memoized')
    if is_at_least(version, '0.3.0'):
        shell(cluster, 'mkdir ../service')
        start_peerd(cluster, cluster.near, '--cluster', 'none', '--http', '127.0.0.1:*',
                    STATE_DIRECTORY=f'{HOME}/service')
    if is_at_least(version, '0.4.0'):
        shutil.copytree(source / 'tools/python/peerexecutor', cluster.near.root / 'srv/python/peerexecutor')
        cluster.put('sweep.py', (HERE / 'project/sweep.py').read_text())
        shell(cluster, 'python3 --version >../jobs/python; PYTHONPATH=/srv/python python3 sweep.py')
    if is_at_least(version, '0.5.0'):
        shell(cluster, 'peer-run --save-export read ~/tasks && peer-cache --set-limit 3G')
    if is_at_least(version, '0.6.0'):
        shell(cluster, f'{alone} -- sleep ::: 0.1 0.1')


def is_in_journal(worker, text):
    files = harness.read_each((home_of(worker) / 'journal').glob('journal-*'), pathlib.Path.read_bytes)
    return any(text.encode() in content for content in files.values())


def store_jobs(cluster, worker, version):
    shell(cluster, 'mkdir ../jobs')
    for name in jobs_of(version):
        shell(cluster, f'({JOBS[name][1]}) >../jobs/{name}')
        if name in THEN:
            shell(cluster, f'peer-run {THEN[name]} $(cat ../jobs/{name})')
        cluster.wait_for(lambda: all(is_in_journal(worker, f'{name} {number} old') for number in EARLY.get(name, ())))


def pack(cluster, archive):
    copy = cluster.scratch / 'sample'
    for host in cluster.hosts:
        (copy / host.name).mkdir(parents=True)
        names = [name for name in KEPT[host.name] if (home_of(host) / name).exists()]
        harness.run('cp', '-a', '--parents', *names, copy / host.name, cwd=home_of(host), check=True)
    harness.run('tar', '-c', '-I', 'xz -9e', '-f', archive, '--format=posix', '--sort=name', '--numeric-owner', *KEPT,
                cwd=copy, check=True)
    shutil.rmtree(copy)


def freeze(cluster, source, build, version, archive):
    """Write the sample. `cluster` has no workers yet. Afterwards it has one, and neither host runs a process."""
    worker = cluster.add_worker()
    worker.kill()
    install(build, cluster.hosts)
    write_project(cluster, build, source / 'include')
    for host in cluster.hosts:
        harness.run('nsenter', '-t', host.init, '-u', 'hostname', 'old', check=True)
        shutil.rmtree(home_of(host) / '.config/peerexec')
    start_peerd(cluster, worker, '--new-cluster', '--listen', worker.address, '--name', worker.name, '--slots', 32,
                '--journal', f'{HOME}/journal')
    cluster.near.put(cluster_fixture.USER, f'{HOME[1:]}/{namespaces.CLUSTER_FILE}',
                     (home_of(worker) / namespaces.CLUSTER_FILE).read_text(), 0o600)
    store_jobs(cluster, worker, version)
    worker.kill()
    store_local_files(cluster, source, version)
    for host in cluster.hosts:
        host.kill()
        harness.run('nsenter', '-t', host.init, '-u', 'hostname', host.name, check=True)
    pack(cluster, archive)


def main():
    build, release = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
    version = sys.argv[3]
    with tempfile.TemporaryDirectory() as directory, harness.own_network(), harness.Lan() as lan, \
            contextlib.ExitStack() as stack:
        scratch = pathlib.Path(directory)
        namespaces.install(build, scratch / 'prefix')
        cluster = cluster_fixture.Cluster(scratch / 'prefix', lan, scratch, stack)
        freeze(cluster, release, release / 'build', version, HERE / f'stored/releases/{version}.tar.xz')


if __name__ == '__main__':
    main()
