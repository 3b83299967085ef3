"""The matrix: each seed combines an interface, hosts, a user, options and an accident. See matrix/__init__.py."""

from matrix.play import play


def test_case(start, case):
    with start(case) as run:
        run.fail_on(run.collect(play), f'To replay: pytest-3 tests/worlds --case={case}')
