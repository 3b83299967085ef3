"""Expected failures: combinations in which peerexec is known to violate a check.

An entry excuses only the violations that match its pattern, so all other checks still apply to such a case. Its example
must show the fault. After a repair the example fails the test, until the entry is deleted."""

import re
import typing


class Fault(typing.NamedTuple):
    text: str
    needs: str  # the words that a case must have; a|b is either of the two
    pattern: str
    example: str
    seeds: tuple = tuple(range(5))  # tried in turn, since some faults depend on details or on the placement of tasks

    def explains(self, case, line):
        return all(case.has(*each.split('|')) for each in self.needs.split()) and re.match(self.pattern, line)


WRONG = 'results: (wrong or repeated answers|task [0-9]+ has succeeded)'
KNOWN = [
    # ---- files of the user
    Fault('remote C and C++ tasks miss the files of the submitting host, without a warning',
          'c|cpp outside', WRONG, 'c+outside'),
]
