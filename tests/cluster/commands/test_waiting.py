"""Waiting commands share one timer for heartbeats and live output, and their threads sleep."""

import contextlib
import os
import pathlib
import re
import signal
import subprocess

import pytest

import harness

N = 6
TICKS = 3


def sleepers():
    """Return the pid of each running `sleep`, by the path of the thread that has started it."""
    processes = harness.marked()
    found = {}
    for parent in processes:
        with contextlib.suppress(OSError):
            for thread in pathlib.Path(f'/proc/{parent}/task').iterdir():
                for child in map(int, (thread / 'children').read_text().split()):
                    for pid in [child, *harness.descendants_of(child)]:
                        if processes.get(pid) == 'sleep 600 ' and (thread / 'comm').read_text() == 'px_exec\n':
                            found[thread] = pid
    return found


def switches(thread):
    return int(re.search(r'\nvoluntary_ctxt_switches:\s*(\d+)', (thread / 'status').read_text())[1])


def find_leader(n):
    """Wait until one of n commands wakes several times while no other does. Return its `sleep`, and the others."""
    threads = harness.wait_for(lambda: len(found := sleepers()) == n and found)
    before = {thread: 0 for thread in threads}

    def only_one_wakes():
        now = {thread: switches(thread) for thread in threads}
        woken = [thread for thread in threads if now[thread] != before[thread]]
        if len(woken) > 1:
            before.update(now)
        return len(woken) == 1 and now[woken[0]] - before[woken[0]] >= TICKS and woken[0]
    return threads.pop(harness.wait_for(only_one_wakes)), list(threads.values())


@contextlib.contextmanager
def running(*words, **more):
    with harness.start(*words, **more) as run:
        try:
            yield run
        finally:
            run.kill()


def test_live_output_continues_after_the_command_with_the_timer_has_ended(build, scratch):
    script = 'sleep 600; [ $? = 137 ] || { echo line {}; sleep 600; }'
    with (scratch / 'output').open('w') as output, running(
            build / 'tools/peer-run', '--cluster', 'none', '-j', N, '--line-buffer', '--', script, ':::', *range(N),
            cwd=scratch, stdout=output, stderr=subprocess.DEVNULL):
        os.kill(find_leader(N)[0], signal.SIGKILL)
        harness.signal_all(find_leader(N - 1)[1], signal.SIGTERM)
        harness.wait_for(lambda: (scratch / 'output').read_text().count('line') == N - 2)


def test_a_shared_heartbeat_stops_only_the_command_whose_input_has_changed(build, scratch, lan):
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    (project := scratch / 'home/project').mkdir(parents=True)
    for number in range(N):
        (project / str(number)).write_text('600\n')
    there, key = lan.host(), scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key)
    with harness.Peerd(build, scratch, 'worker', '--key', key, '--listen', f'tcp://{there.address}:*', modules=(),
                       slots=N, cwd='/', host=harness.Masked(there, project.parent),
                       env=harness.without_programs(scratch)) as peer, running(
            build / 'tools/peer-run', '--key', key, '--join', peer.address, '--not-here', '--',
            'echo > {}.out; read time < {}; INPUT={} sleep $time; :', ':::', *range(N), cwd=project,
            **harness.user_at(lan.host(), project.parent)) as run:
        leader, (follower, *others) = find_leader(N)
        name = re.search(r'\bINPUT=(\d)', pathlib.Path(f'/proc/{follower}/environ').read_text())[1]
        (project / name).write_text('0\n')
        harness.wait_for(lambda: follower not in harness.marked())
        assert {leader, *others} <= set(harness.marked())
        harness.signal_all([leader, *others], signal.SIGKILL)
        assert run.wait(harness.TIMEOUT_S) == 0
