"""Delay points in real processes. These tests need a build with -Ddelay_points=true."""

import subprocess

import pytest

from harness import ENVIRONMENT, TIMEOUT_S, Peerd, remote_options, run, start, wait_for


@pytest.mark.parametrize('point', ['executor.send', 'attempt.ask'])  # in the library, and in px_command.so
def test_a_held_point_stops_an_executor_until_it_is_released(build, scratch, point):
    holds, project = scratch / 'holds', scratch / 'project'
    holds.mkdir()
    project.mkdir()
    (holds / point).touch()
    held = holds / f'{point}.held'
    with Peerd(build, scratch, 'worker', '--cluster', 'none', modules=(),
               env={**ENVIRONMENT, 'PX_DELAY_HOLD': str(holds)}) as worker, \
            start(build / 'tools/peer-run', '--join', worker.address, '--not-here', *remote_options(), '--',
                  'echo', ':::', 'done', cwd=project, stdout=subprocess.PIPE) as submitter:
        try:
            wait_for(held.exists)
            assert submitter.poll() is None
            held.unlink()
            assert submitter.communicate(timeout=TIMEOUT_S)[0] == 'done\n'
            assert submitter.returncode == 0
        finally:
            submitter.kill()


@pytest.mark.parametrize('seed', '1234')
def test_each_line_of_remote_tasks_arrives_under_delays(build, scratch, seed):
    environment, module = {**ENVIRONMENT, 'PX_DELAY_SEED': seed}, 'tests/cluster/work.so'
    with Peerd(build, scratch, 'worker', '--cluster', 'none', slots=2, modules=[module], env=environment) as worker:
        done = run(build / 'tools/peer-run', '--quiet', '--join', worker.address, '--need', 'name=worker',
                   build / module, 'print_all', '-', stdin=None, input=chr(50) + 7 * '\0', env=environment)
    assert done.returncode == 0, done.stderr
    assert {f'work.print_one on worker: {n} by worker' for n in range(50)} <= set(done.stderr.splitlines())
