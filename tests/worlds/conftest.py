"""Options and fixtures of the matrix. docs/CONTRIBUTING.md shows their use."""

import argparse
import contextlib
import os
import pathlib
import re
import tempfile
import time

import pytest

import harness
import workstations
from matrix import cases, hosts
from matrix.run import Run


def seed_range(text):
    if not re.fullmatch(r'\d+(-\d+)?', text):
        raise argparse.ArgumentTypeError(f'"{text}" is neither a number nor a range such as 100-120')
    first, _, last = text.partition('-')
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise argparse.ArgumentTypeError(f'{text} is empty: the first seed must not exceed the last')
    return seeds


def case_of(text):
    try:
        return cases.Case.parse(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(error) from None


def minutes(text):
    if not float(text) > 0:
        raise ValueError
    return float(text)


def pytest_addoption(parser):
    group = parser.getgroup('matrix')
    group.addoption('--seeds', type=seed_range, metavar='FIRST[-LAST]', help='play only the cases of these seeds')
    group.addoption('--case', type=case_of, action='append', metavar='[SEED+]INTERFACE[+WORD]...',
                    help='play only this case, such as python+ssh+once+partition (repeatable)')
    group.addoption('--soak', type=minutes, metavar='MINUTES', help='play the cases of new seeds for this long')
    group.addoption('--loop-seeds', type=seed_range, metavar='FIRST[-LAST]', default=range(40),
                    help='the seeds of test_generated_loops.py')
    group.addoption('--nest-seeds', type=seed_range, metavar='FIRST[-LAST]', default=range(12),
                    help='the seeds of test_generated_nests.py')
    group.addoption('--task-seeds', type=seed_range, metavar='FIRST[-LAST]', default=range(10),
                    help='the seeds of test_generated_tasks.py')
    group.addoption('--kernel-seeds', type=seed_range, metavar='FIRST[-LAST]',
                    help='the seeds of test_generated_kernels.py')
    group.addoption('--loop-program', metavar='FILE', help='a build of loops.c to use for all of them')


def fixed_cases():
    """Return the pinned cases and those of the fixed seeds. The mark "gate" selects the ones that CI plays."""
    pinned = [(cases.Case.parse(text), text in cases.GATE_PINNED) for text in cases.PINNED]
    drawn = [(cases.draw(seed), seed in cases.GATE_SEEDS) for seed in cases.SEEDS]
    return [pytest.param(case, marks=[pytest.mark.gate] if is_in_gate else []) for case, is_in_gate in pinned + drawn]


def pytest_generate_tests(metafunc):
    if 'loop_seed' in metafunc.fixturenames:
        metafunc.parametrize('loop_seed', metafunc.config.option.loop_seeds)
    if 'nest_seed' in metafunc.fixturenames:
        metafunc.parametrize('nest_seed', metafunc.config.option.nest_seeds)
    if 'task_seed' in metafunc.fixturenames:
        metafunc.parametrize('task_seed', metafunc.config.option.task_seeds)
    if metafunc.function.__name__ == 'test_case':
        option = metafunc.config.option
        first = int(time.time()) * 10  # four seeds for each second are more than a soak can play
        seeds = range(first, first + int(option.soak * 240) + 1) if option.soak else option.seeds
        chosen = [*(option.case or ()), *map(cases.draw, seeds or ())]
        metafunc.parametrize('case', chosen or fixed_cases(), ids=str)


def pytest_collection_modifyitems(config, items):
    if config.option.seeds or config.option.case or config.option.soak:
        config.hook.pytest_deselected(items=[item for item in items if not item.name.startswith('test_case[')])
        items[:] = [item for item in items if item.name.startswith('test_case[')]


def pytest_runtestloop(session):
    """End a soak when its time is over, without reporting the remaining cases."""
    if not session.config.option.soak or session.config.option.collectonly or session.testsfailed:
        return None
    until_s = time.monotonic() + 60 * session.config.option.soak
    for item, following in zip(session.items, [*session.items[1:], None]):
        is_last = time.monotonic() > until_s
        item.ihook.pytest_runtest_protocol(item=item, nextitem=None if is_last else following)
        if is_last or session.shouldfail or session.shouldstop:
            break
    return True


def pytest_exception_interact(node, report):
    """Show the failures of a soak at once, and not only after half an hour."""
    if node.config.option.soak:
        node.config.pluginmanager.get_plugin('terminalreporter').write_line(report.longreprtext)


@pytest.fixture(scope='session')
def prefix(build, pytestconfig):
    """The installation that all hosts have in /usr/local."""
    give_up = pytest.exit if pytestconfig.option.soak else pytest.skip
    if os.geteuid() != 0 or pathlib.Path('/proc/self/uid_map').read_text().split()[2] == '1':
        give_up('the matrix needs root, for its user accounts')
    if not harness.has_virtual_root():
        give_up('no virtual root here: it needs user namespaces and /dev/fuse')
    if not (build / 'tests/worlds/map').exists():
        pytest.exit(f'the programs of the matrix are missing: run "ninja -C {build} matrix"')
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as directory:
        hosts.install(build, path := pathlib.Path(directory, 'prefix'))
        yield path


@pytest.fixture
def start(build, prefix, lan, scratch):
    """A context manager that starts the hosts of a case, and gives its Run."""
    @contextlib.contextmanager
    def started(case):
        if case.has('ssh') and not os.path.exists(workstations.SSHD):
            pytest.skip('not installed: openssh-server')
        with contextlib.ExitStack() as stack:
            yield Run(case, build, prefix, lan, scratch / str(case.seed), stack)
    return started
