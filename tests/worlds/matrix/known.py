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


FAILED = 'results: the run has failed.*'
WRONG = 'results: (wrong or repeated answers|task [0-9]+ has succeeded)'
NO_ROOT = 'no-fuse|0.2.0|0.3.0'  # far1 has no virtual root
KNOWN = [
    # ---- files of the user
    Fault('remote C and C++ tasks miss the files of the submitting host, without a warning',
          'c|cpp outside', WRONG, 'c+outside'),
    # ---- hosts without a virtual root
    Fault('in automatic copy mode, commands miss the files that they do not name',
          f'commands|detached {NO_ROOT} not-here|ssh|detached', WRONG, 'commands+no-fuse+not-here+settings'),
    Fault('in automatic copy mode, an append to a file that the command does not name is a conflict',
          f'commands {NO_ROOT} once', FAILED + 'which changed while it ran', 'commands+no-fuse+not-here+once'),
    Fault('in automatic copy mode, a command fails if it replaces a file whose group is not inherited',
          f'commands {NO_ROOT} team not-here|once', FAILED + 'changes the owner, group or ACL',
          'commands+no-fuse+not-here+team', seeds=(3, 9, 11)),
    Fault('in automatic copy mode, Python calls miss all files',
          f'python {NO_ROOT} not-here|once', FAILED + 'FileNotFoundError', 'python+no-fuse+not-here'),
]
