"""The matrix: each seed combines an interface, hosts, a user, options and an accident. See matrix/__init__.py."""

import pytest

from matrix.cases import Case
from matrix.known import KNOWN
from matrix.play import play


def known_faults(start, case):
    """Play a case, and return the known faults that it has shown. Any other violation fails the test."""
    with start(case) as run:
        causes = {line: [fault for fault in KNOWN if fault.explains(case, line)] for line in run.collect(play)}
        run.fail_on([line for line, faults in causes.items() if not faults],
                    f'To replay: pytest-3 tests/worlds --case={case}')
    return [fault for faults in causes.values() for fault in faults]


def test_case(start, case):
    if faults := known_faults(start, case):
        pytest.xfail(faults[0].text)


@pytest.mark.parametrize('fault', KNOWN, ids=lambda fault: fault.example)
def test_known_fault(start, fault):
    if any(fault in known_faults(start, Case.parse(f'{seed}+{fault.example}')) for seed in fault.seeds):
        pytest.xfail(fault.text)
    pytest.fail(f'"{fault.text}" no longer happens: delete it from matrix/known.py', pytrace=False)
