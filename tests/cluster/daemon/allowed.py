"""Limits that a host and its owner set for tasks.

    allowed.py BUILD_DIRECTORY      writes TAP"""

import contextlib
import os
import pathlib
import resource
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
MODULE = BUILD / 'tests/cluster/programs.so'


def shell(command, *options, how='done', **more):
    """Run a command in a task, and return what it prints."""
    return harness.run(BUILD / 'tools/peer-run', '--quiet', *options, MODULE, 'shell', f'{how} {command}', **more)


# ---- processors -------------------------------------------------------------------------------------------

def threads_of_a_task(_):
    """Libraries such as BLAS start so many; together no more than there are processors."""
    n = len(os.sched_getaffinity(0))
    free = {name: value for name, value in harness.ENVIRONMENT.items() if name != 'OMP_NUM_THREADS'}
    for slots, environment, wanted in ((n, free, 1), (1, free, n), (2 * n, free, 1),
                                       (1, {**free, 'OMP_NUM_THREADS': '77'}, 77)):
        done = shell('echo $OMP_NUM_THREADS', '--slots', slots, env=environment)
        yield done.stdout == f'{wanted}\n', f'{slots} slots: {wanted} threads in each task', done.stdout + done.stderr


@contextlib.contextmanager
def control_group(controller, limits):
    """One for this test; None where there can be none. `limits` are those of version 1, and of version 2."""
    roots = [pathlib.Path('/sys/fs/cgroup') / controller, pathlib.Path('/sys/fs/cgroup')]
    version, root = next(((k, root) for k, root in enumerate(roots) if (root / 'cgroup.procs').exists()), (0, None))
    group = root / f'px-test-{os.getpid()}' if root else None
    try:
        group.mkdir()
        for name, value in limits[version].items():
            (group / name).write_text(value)
    except (AttributeError, OSError):
        with contextlib.suppress(AttributeError, OSError):
            group.rmdir()
        yield None
        return
    yield group
    harness.wait_for(lambda: not (group / 'cgroup.procs').read_text())
    group.rmdir()


def enter(group):
    return lambda: (group / 'cgroup.procs').write_text('0')


def slots_of_a_peer(scratch):
    """As a container with `docker run --cpus 1` has them."""
    limits = {'cpu.cfs_period_us': '20000', 'cpu.cfs_quota_us': '20000'}, {'cpu.max': '20000 20000'}
    with control_group('cpu', limits) as group:
        if not group:
            yield True, '# SKIP a quota of processors needs root and a control group'
            return
        with Peerd(BUILD, scratch, 'quota', '--devices', 'none', slots=None, preexec_fn=enter(group)) as peer:
            slots = harness.wait_for(lambda: harness.look(BUILD, peer.address, None))['slots']
            yield slots == 1, 'a peer with a quota of one processor has one slot', slots


def memory_of_the_group(_):
    """The kernel kills without a word."""
    size = str(100 << 20)
    limits = {'memory.limit_in_bytes': size}, {'memory.max': size, 'memory.swap.max': '0'}
    with control_group('memory', limits) as group:
        if not group:
            yield True, '# SKIP a limit of memory needs root and a control group'
            return
        done = harness.run(BUILD / 'tools/peer-run', '--slots', 1, BUILD / 'tests/cluster/work.so', 'use_memory', '110',
                           preexec_fn=enter(group))
        yield 'the host ran out of memory' in done.stderr, 'a job hears that memory ran out', done.stderr
        done = shell('kill -9 $PPID', '--slots', 1, preexec_fn=enter(group))
        yield 'signal 9' in done.stderr and 'memory' not in done.stderr, 'and not if it was killed later', done.stderr


# ---- limits -----------------------------------------------------------------------------------------------

def exceed(scratch, options, command):
    """Run a job whose subtasks run this endless command on a peer with these options.
    The submitter's only slot is held until that peer has enforced its limit."""
    directory = tempfile.mkdtemp(dir=scratch)
    script = (f'done if [ "$LIMITED" ]; then {command}; fi; '
              f'until grep -q "ended by .* limit" {directory}/limited.log; do sleep 0.1; done')
    with Peerd(BUILD, directory, 'limited', '--devices', 'none', *options, modules=[MODULE],
               env=dict(harness.ENVIRONMENT, LIMITED='1')) as peer:
        return harness.run(BUILD / 'tools/peer-run', '--join', peer.address, '--slots', 1, MODULE, 'everywhere', script)


def limits_of_an_owner(scratch):
    """As options of peerd, and in its configuration file. What a peer does not allow is done by another one."""
    settings = pathlib.Path(scratch) / 'limits'
    settings.write_text('job-memory = 100000K\n', encoding='utf-8')
    work = 'tests/cluster/work.so'

    def use_all(peer, use):
        return harness.run(BUILD / 'tools/peer-run', '--join', peer.address, '--need', 'name=limited', BUILD / work,
                           'use_all', use)

    memory, processes = 'dd if=/dev/zero bs=110M | sleep 1000', 'for i in $(seq 30); do sleep 1000 & done; wait'
    for options, use, says in ((('--job-memory', '0.1G'), memory, 'memory limit: over 103 MiB'),
                               (('--config', settings), memory, 'memory limit: over 98 MiB'),
                               (('--job-processes', 20), processes, 'process limit: over 20 processes'),
                               (('--task-seconds', 0.1), 'sleep 1000', 'time limit in programs.shell: over 0.1 s')):
        done = exceed(scratch, options, use)
        yield done.returncode == 0 and says in done.stderr, f'{options[0]}: {says}', done.stderr
    with Peerd(BUILD, scratch, 'limited', '--devices', 'none', '--task-files', 77, modules=[work]) as peer:
        done, says = use_all(peer, 'files 0'), 'work.tell_files on limited: 77 files'
        yield done.returncode == 0 and says in done.stderr, f'--task-files: {says}', done.stderr
    with Peerd(BUILD, scratch, 'limited', '--devices', 'none', '--task-seconds', 0.3, modules=[work]) as peer:
        use_all(peer, 'files 0')
        done = use_all(peer, 'time 0')  # until it is killed
        yield 'time limit' in done.stderr and ' files' not in done.stderr, \
            'what an earlier job printed in the same process is not told as a reason', done.stderr


def files_of_tasks(scratch):
    """A peer raises its soft limit of open files. Tasks may use select (), which is safe up to 1,024."""
    soft, slots = 400, 40

    def lower(limit=soft):
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))

    with Peerd(BUILD, scratch, 'soft', '--devices', 'none', slots=slots, modules=['tests/cluster/work.so'],
               preexec_fn=lower) as peer:
        raised = resource.prlimit(peer.process.pid, resource.RLIMIT_NOFILE)
        done = harness.run(BUILD / 'tools/peer-run', '--join', peer.address, '--need', 'name=soft',
                           BUILD / 'tests/cluster/work.so', 'use_all', 'files 0')
        yield raised[0] > soft and f'work.tell_files on soft: {soft} files' in done.stderr, \
            'tasks have the limit of open files with which their peer was started', f'{raised} {done.stderr}'
        done = harness.run(BUILD / 'tools/peer-run', '--join', peer.address, '--not-here', '--',
                           'sleep 0.3; ulimit -Sn; : {}', ':::', *range(slots), preexec_fn=lambda: lower(300))
        yield done.stdout == '300\n' * slots, 'commands have that of peer-run, also where many run at once', \
            f'{done.stdout} {done.stderr}'


def wrong_limits(_):
    for option, value, says in (('job-memory', '10', "'10' is not a size from 32M to 1024G"),
                                ('job-memory', '5X', 'such as 500M or 4G'), ('job-memory', '-1', 'not a size'),
                                ('task-files', '3', 'whole number from 32'), ('task-seconds', '0', 'not a number from'),
                                ('in-process', None, 'cannot have limits')):
        words = [f'--{option}', value] if value else ['--in-process', '--job-memory', '4g']
        done = harness.run(BUILD / 'tools/peerd', *words)
        yield done.returncode == 2 and says in done.stderr, f'{" ".join(words)} is refused', done.stderr


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        tap.run(threads_of_a_task(scratch), slots_of_a_peer(scratch), memory_of_the_group(scratch),
                limits_of_an_owner(scratch), files_of_tasks(scratch), wrong_limits(scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
