"""Lines of the Test Anything Protocol (TAP), which meson and tests/run.py read."""

import collections
import re

Result = collections.namedtuple('Result', 'outcome name reason details seconds', defaults=[0])
TIMED = re.compile(r'(.*?)(?: +\((\d+\.\d+)s\))?')  # as Criterion adds the time of a test to its name
RESULT = re.compile(r'(?:(not )?ok\b\s*\d*\s*-?|1\.\.0(?= *#))\s*(.*?)\s*(?:#\s*((?i:skip|todo))\S*\s*(.*))?$')
OUTCOMES = {(True, ''): 'passed', (True, 'skip'): 'skipped', (False, 'todo'): 'xfailed'}  # by "ok" and directive


def line(number, good, name, details=(), seconds=None):
    """Return the result of one test, followed by its details as comments. A directive must end the line."""
    name += '' if seconds is None or '#' in name else f' ({seconds:.2f}s)'
    return f'{"" if good else "not "}ok {number} - {" ".join(name.split())}\n' + \
        ''.join(f'# {text}\n' for detail in details for text in detail.splitlines())


def results(text):
    """Return a Result for each test in a program's output. A program that skips itself has one without a name."""
    found, details = [], []
    for row in text.splitlines():
        if match := RESULT.match(row):
            outcome = OUTCOMES.get((not match[1], (match[3] or '').lower()), 'failed')
            name, seconds = TIMED.fullmatch(match[2]).groups()
            found.append(Result(outcome, name, match[4] or '', details := [], float(seconds or 0)))
        elif re.match(r'\s*#|\s+\S', row):
            details.append(row.removeprefix('# '))
        else:
            details = []
    return found
