"""How a resident result was computed, and whether a second computation may replace it after a loss.

A future has one value. So a call is not repeated if a file that it has read has changed, and a result that differs from
the lost one is accepted only if nothing has used the lost one, and if the call's files cannot be the cause.
Nor is a call repeated if it has appended to a file, which would then have the data twice.

The files of a call include those of its subtasks."""

import concurrent.futures
import time
from typing import TYPE_CHECKING

from .accesses import UNOBSERVED, Accesses
from .protocol import LOOKED_UP, READ

if TYPE_CHECKING:
    from .calls import Call
    from .values import Value

ADVICE = 'submit the call again if that is safe; to prevent this, read such results early'


class Lineage:
    __slots__ = 'call', 'inputs', 'accesses', 'appended', 'is_unknown_tree', 'is_first', 'finished_ns'

    def __init__(self, call: 'Call', accesses: Accesses, spool: str) -> None:
        self.call, self.inputs = call.copy(), [handle.value for handle in call.arguments]
        self.accesses, self.is_first = accesses, not call.first_number
        self.appended = call.children.footprint.appended if call.children else accesses.find_appended(spool)
        # A tree that has passed data through files has changed its own inputs, and so would a second run.
        if call.children and (accesses.find_changed(spool) or
                              accesses.find_newer(spool, call.began_ns, (READ, LOOKED_UP))):
            self.accesses = UNOBSERVED
        self.is_unknown_tree = bool(call.children) and not self.accesses.is_observed
        self.finished_ns = time.time_ns()

    def forbid_repeat(self, spool: str) -> str:
        """Return why the call must not run again; empty = it may. A repeat would also overwrite the call's outputs."""
        if self.call.options.once:
            return 'its call may run only once'
        if self.appended:
            return f'the call has appended to {self.appended}'
        path = self.accesses.find_overwritten(spool)
        return path and f'the call has read {path}, which has changed since'

    def reject_difference(self, value: 'Value', spool: str, repeated: Accesses) -> str:
        """The second result differs from the first. Return why it is rejected; empty = it is not."""
        if value.is_used():
            return 'the new result differs from the lost one, which was already used'
        if self.is_unknown_tree and self.is_first and not self.call.is_subtask:  # its future still waits for the copy
            return ''
        if not self.accesses.is_observed:
            return 'the new result differs from the lost one, and the files that the call has read are not known'
        path = self.accesses.find_changed(spool) or repeated.find_newer(spool, self.finished_ns)
        return path and f'the call has used {path}, which has changed since'

    def describe(self) -> str:
        return f'call {self.call.first_number} ({self.call.name.decode(errors="replace")})'

    def fail(self, host: str, why: str) -> BaseException:
        return concurrent.futures.BrokenExecutor(
            f'the result of {self.describe()} was lost with its worker on {host}, and cannot be computed again: {why}; '
            + ADVICE)
