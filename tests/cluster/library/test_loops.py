"""C++ loops that end early and fold as they go, px::async (), free serialize () and hints. loops.cpp has the checks."""

import pytest

from harness import ENVIRONMENT, run

LOCAL = '--px-slots', 2
REMOTE = '--px-slots', 1, '--px-local', 2, '--px-not-here'
N_CHECKS = {'exceptions': 3, 'stops': 6, 'asyncs': 7, 'hints': 7, 'folding': 6, 'serialization': 2, 'eigen': 2}


def loops(build, events, *arguments):
    events.mkdir()
    done = run(build / 'tests/cluster/loops', *arguments, env={**ENVIRONMENT, 'EVENTS': str(events)})
    assert done.returncode == 0, done.stdout + done.stderr
    return done


@pytest.mark.parametrize('case, options', [
    *(pytest.param(case, LOCAL, id=f'{case}-local') for case in ('exceptions', 'stops', 'asyncs', 'hints', 'folding')),
    *(pytest.param(case, REMOTE, id=f'{case}-remote') for case in N_CHECKS if case != 'folding')])
def test_checks(build, scratch, case, options):
    done = loops(build, scratch / 'events', case, *options)
    if case == 'eigen' and not done.stdout:
        pytest.skip('Eigen is not installed')
    assert [line.split()[0] for line in done.stdout.splitlines()] == ['ok'] * N_CHECKS[case], done.stdout + done.stderr


def test_memoized_items_leave_a_busy_host(build, scratch):
    done = loops(build, scratch / 'events', 'leaving', '--px-slots', 1, '--px-local', 1)
    assert done.stdout.startswith('ok '), done.stdout


def test_a_stored_result_is_reused_until_its_version_changes(build, scratch):
    computed = []
    for number, version in enumerate('112'):
        events = scratch / f'events{number}'
        assert loops(build, events, 'version', version, '--px-keep-results', scratch / 'results').stdout == '49\n'
        computed.append(len(list(events.iterdir())))
    assert computed == [1, 0, 1]
