"""--px-report for a task tree: the hosts with their shares, and the places of C++ calls."""

import pathlib
import re

import pytest

import harness

SOURCE = pathlib.Path(__file__).parents[1] / 'programs/reported.cpp'


def place_of(word):
    (number,) = [n for n, line in enumerate(SOURCE.read_text().splitlines(), 1) if line.endswith(f'// {word}')]
    return f'reported.cpp:{number}'


@pytest.fixture
def report(build, scratch):
    environment = {**harness.ENVIRONMENT, 'XDG_CACHE_HOME': str(scratch / 'cache')}
    with harness.Peerd(build, scratch, 'worker', '--cluster', 'none', slots=2, modules=(), env=environment) as worker:
        def run(*options):
            done = harness.run(build / 'tests/cluster/reported', '--px-cluster', 'none', '--px-join', worker.address,
                               '--px-want', 1, '--px-slots', 1, '--px-report', *options, cwd=scratch)
            assert (done.returncode, done.stdout) == (0, '27\n'), done
            return done.stderr

        yield run


def test_hosts_are_listed_with_their_shares(report):
    (line,) = re.findall(r'work by host: (.*)', report())
    hosts = re.findall(r'(?:^|, )([\w ]+) \(([\d.]+) %, (\d+) tasks?\)', line)
    shares = [float(share) for _, share, _ in hosts]
    assert sorted(name for name, _, _ in hosts) == ['this host', 'worker']
    assert shares == sorted(shares, reverse=True) and sum(shares) == pytest.approx(100, abs=0.11)
    assert sum(int(n) for _, _, n in hosts) == 5, 'the root, its call, and the three calls of that one'


def test_calls_are_named_by_file_and_line(report):
    places = re.findall(r'\.\w*-?spawn-\d+(?: at (\S+))?: branch number', report())
    assert {'', place_of('spawn'), place_of('async')} == set(places) - {place_of('root')}


def test_a_call_from_main_is_named(report):
    assert f" at {place_of('root')}: branch number" in report('--px-not-here')
