"""The subtasks of a suspended call, at the submitter. subtasks.py is the worker's side.

If the call's worker is lost, the call starts again. As long as it submits the same subtasks in the same order, it gets
those of its earlier attempt, with their results."""

import functools
from typing import Optional, Protocol

from .calls import Call
from .loop import Loop
from .messages import ALL, ANY, Resumption, Subtask, Suspension
from .spool import LARGE, Spool
from .values import Handle, Value, Values

KEPT_MAX = 4096  # bytes of a result that is kept for another attempt after its future is gone

SUBTASK = b"'s subtask"


class Owner(Protocol):
    loop: Loop
    spool: Spool
    values: Values

    def begin(self, call: Call) -> None: ...
    def advance(self, call: Call) -> None: ...
    def cancel(self, call: Call, kills: bool) -> None: ...


class Child:
    __slots__ = 'digest', 'call', 'value', 'handle'

    def __init__(self, digest: int, call: Call) -> None:
        self.digest = digest
        self.call: Optional[Call] = call          # None = it has an outcome
        self.value: Optional[Value] = call.value  # None = another attempt has to run it again
        self.handle: Optional[Handle] = None      # while the parent has its future


class Children:
    def __init__(self, parent: Call, owner: Owner) -> None:
        self.parent, self.owner = parent, owner
        self.all: list[Child] = []
        self.n_diverged = 0  # attempts that submitted other subtasks than the one before
        self.restart()

    def restart(self) -> None:
        self.n_submitted = 0
        self.unfinished: set[int] = set()
        self.news: list[int] = []
        self.suspension: Optional[Suspension] = None  # while the parent waits

    def cancel(self, first: int = 0, kills: bool = False) -> None:
        for child in self.all[first:]:
            if child.call:
                self.owner.cancel(child.call, kills)

    def make_call(self, subtask: Subtask) -> Call:
        parent = self.parent
        call = Call(parent.code, parent.files, parent.by_value or subtask.by_value, subtask.kind, subtask.options,
                    subtask.is_wanted)
        call.arguments = [handle for index in subtask.inputs if (handle := self.all[index].handle)]
        call.lanes, call.is_urgent = parent.lanes, True
        # A worker must not choose what is exported to it, so a subtask gets the paths of its parent.
        call.name, call.paths = parent.name.removesuffix(SUBTASK) + SUBTASK, parent.paths
        if len(subtask.pickle) >= LARGE:
            call.spooled = self.owner.spool.add_bytes(subtask.pickle)
        else:
            call.pickle = subtask.pickle
        return call

    def add(self, subtask: Subtask) -> Optional[Call]:
        """Return the call if it is new."""
        index, digest, call = self.n_submitted, hash((subtask.pickle, subtask.inputs, subtask.options)), None
        if index < len(self.all) and self.all[index].digest != digest:
            self.cancel(index)
            del self.all[index:]
            self.n_diverged += 1
        if index == len(self.all) or not self.all[index].value:
            call = self.make_call(subtask)
            self.all[index:index + 1] = [Child(digest, call)]
        child = self.all[index]
        assert child.value
        child.handle = self.owner.values.hold(child.value)
        self.n_submitted += 1
        self.unfinished.add(index)
        if child.call:
            child.value.await_(functools.partial(self.note_end, index, child))
        else:
            self.note_end(index, child)
        return call

    def note_end(self, index: int, child: Child) -> None:
        child.call = None
        if not child.handle:
            self.release(child)
        if index in self.unfinished and self.all[index] is child:
            self.unfinished.remove(index)
            self.news.append(index)
            if self.suspension and self.is_due(self.suspension):
                self.owner.loop.soon(self.resume, self.suspension)

    def release(self, child: Child) -> None:
        child.handle = None
        if not child.call and child.value and len(child.value.data or b'') > KEPT_MAX:
            child.value = None

    def suspend(self, suspension: Suspension) -> None:
        calls = [call for call in map(self.add, suspension.submitted) if call]
        for call in reversed(calls):  # each goes to the front, so the tree is walked in depth
            self.owner.begin(call)
        for index, kills in suspension.cancelled:
            self.unfinished.discard(index)
            child = self.all[index]
            if child.call:
                child.value = None
                self.owner.cancel(child.call, kills)
        for index in suspension.released:
            self.release(self.all[index])
        if self.parent.is_cancelled:
            self.cancel()
        self.suspension = suspension = suspension._replace(submitted=[])
        if suspension.timeout == 0 or self.is_due(suspension):
            self.resume(suspension)
        elif suspension.timeout is not None:
            self.owner.loop.later(suspension.timeout, functools.partial(self.resume, suspension))

    def is_due(self, suspension: Suspension) -> bool:
        if suspension.awaited == ANY:
            return bool(self.news) or not self.unfinished
        return not self.unfinished if suspension.awaited == ALL else suspension.awaited not in self.unfinished

    def resume(self, suspension: Suspension) -> None:
        """Send the outcomes that are new. A resident result is sent only if the parent waits for it."""
        if suspension is not self.suspension:
            return
        awaited, handles = suspension.awaited, []
        resumption = Resumption(suspension.frame, [], [])
        if awaited >= 0 and awaited not in self.unfinished and awaited not in self.news:
            self.news.append(awaited)
        for index in self.news:
            handle = self.all[index].handle
            if handle and (index == awaited or handle.value.data is not None or handle.value.has_failed()):
                resumption.delivered.append(index)
                handles.append(handle)
            else:
                resumption.resident.append(index)
        self.suspension, self.news = None, []
        self.parent.resumption, self.parent.delivered = resumption, handles
        self.owner.advance(self.parent)

    def close(self) -> None:
        """The parent has ended. Subtasks that run are left to finish, and their results are discarded."""
        self.cancel()
        self.all = []
        self.restart()
