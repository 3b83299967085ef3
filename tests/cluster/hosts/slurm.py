"""peer-up on the real Slurm, with three nodes in namespaces of their own.

    slurm.py BUILD_DIRECTORY      writes TAP"""

import concurrent.futures
import pathlib
import shlex
import sys
import tempfile

import meeting
from meeting import Barrier, harness, namespaces, programs, ran_on
from slurm_site import NEEDS, is_possible, jobs, slurm

BUILD = pathlib.Path(sys.argv[1]).resolve()


def batch(options, *lines):
    """Return a result for each command line, as harness.run () does. They run in one allocation."""
    directory = pathlib.Path(tempfile.mkdtemp(dir='..'))
    script = ''.join(f'{shlex.join(map(str, line))} >{directory}/{n}.out 2>{directory}/{n}.err\n'
                     f'echo $? >{directory}/{n}.code\n'
                     for n, line in enumerate(lines))
    (directory / 'script').write_text(script)
    harness.run('sbatch', '--output=/dev/null', *options.split(), '--wrap',
                f'peer-up -- sh {directory}/script; touch {directory}/end')
    harness.wait_for((directory / 'end').exists, 3 * harness.TIMEOUT_S)
    return [harness.subprocess.CompletedProcess(line, int((directory / f'{n}.code').read_text()),
                                                (directory / f'{n}.out').read_text(),
                                                (directory / f'{n}.err').read_text()) for n, line in enumerate(lines)]


def no_peers():
    return not any('--remote' in line or 'peerd' in line for line in harness.marked().values())


def allocations(nodes):
    def check(options, used):
        lines = programs(12, lambda: Barrier(len(used)))
        return [(ran_on(done, 12, namespaces(*used)), f'{kind} in sbatch {options}', done)
                for kind, done in zip(lines, batch(options, *lines.values()))]

    yield from check('-N 3', nodes)
    yield from check('-w n0,n1', nodes[:2])
    yield from check('-w n1,n2', nodes[1:])
    both = Barrier(3)  # which neither allocation passes alone
    with concurrent.futures.ThreadPoolExecutor() as pool:
        lines = programs(8, lambda: both)
        results = {used: pool.submit(batch, f'-w n{used[0]},n{used[1]}', *lines.values()) for used in ((0, 1), (1, 2))}
    for used, result in results.items():
        for kind, done in zip(lines, result.result()):
            yield done.returncode == 0 and set(done.stdout.split()) <= namespaces(*(nodes[n] for n in used)), \
                f'{kind} stays in its allocation beside another one', done
    done = harness.run('salloc', '-w', 'n2', 'peer-up', '--', './meet', 4)
    yield ran_on(done, 4, namespaces(nodes[2])), 'salloc keeps the login node free', done
    yield harness.wait_for(lambda: not jobs()) and no_peers(), 'no peer is left'


def elastic(nodes):
    done = harness.run('peer-up', '--slurm', '--partition=none')
    yield done.returncode == 2 and 'partition' in done.stderr, "wrong options get Slurm's reason", done
    done = harness.run('peer-up', '--slurm', '--exclusive --comment="a b"', '--max', 2, '--idle-exit', 2)
    yield done.returncode == 0 and not jobs(), 'nothing is submitted without work', done
    for kind, words in programs(12, lambda: Barrier(2)).items():
        done = harness.run(*words)
        used = set(done.stdout.split())
        yield ran_on(done, 12, used) and len(used) >= 2 and used <= namespaces(*nodes) and len(jobs()) <= 2, \
            f'{kind}: two allocations are submitted, and the login node stays free', done
    yield harness.wait_for(lambda: not jobs()), 'idle allocations end'
    harness.run('peer-up', '--stop')
    barrier = Barrier(9)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(harness.run, 'peer-up', '--slurm', '-N 1', '--', *programs(3, lambda: barrier)['commands'],
                          timeout_s=3 * harness.TIMEOUT_S)
        harness.wait_for(lambda: barrier.seen)
        first = jobs()[0].split()[0]
        harness.run('scontrol', 'update', f'JobId={first}', 'EndTime=now+1')
        harness.wait_for(lambda: not any(line.startswith(f'{first} ') for line in jobs()), 2 * harness.TIMEOUT_S)
        barrier.open()
    done = run.result()
    yield done.returncode == 0 and len(done.stdout.split()) == 3, "work survives an allocation's time limit", done
    yield harness.wait_for(lambda: not jobs()) and not list(pathlib.Path('../.config/peerexec').glob('peer-up-*')), \
        'the end of the command ends its allocations'


def main():
    if not is_possible():
        harness.skip(NEEDS)
    tap = harness.Tap()
    with meeting.user(BUILD) as (lan, _):
        nodes = [lan.host() for _ in range(3)]
        with slurm(nodes):
            tap.run(allocations(nodes), elastic(nodes))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
