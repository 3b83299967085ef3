"""The subtasks of a suspended call, at the submitter. subtasks.py is the worker's side.

If the call's worker is lost, the call starts again. As long as it submits the same subtasks in the same order, it gets
those of its earlier attempt, with their results.

Large arguments of subtasks are blobs on the parent's host, and only the parent can make them again. So a subtask that
has lost one has no outcome: the parent's attempt is void."""

import functools
from typing import Optional, Protocol

from .accesses import Footprint
from .blobs import Reduced, load_whole
from .calls import Call
from .loop import Loop
from .messages import ALL, ANY, Resumption, Subtask, Suspension, size_of
from .paths import merge
from .spool import LARGE, Spool
from .values import Handle, SpoolShelf, Value, Values

KEPT_MAX = 4096  # bytes of a result that is kept for another attempt after its future is gone
VOIDS_MAX = 2    # void attempts, after which arguments are sent to the submitter

SUBTASK = b"'s subtask"


class Owner(Protocol):
    loop: Loop
    spool: Spool
    values: Values

    def begin(self, call: Call) -> None: ...
    def advance(self, call: Call) -> None: ...
    def cancel(self, call: Call, kills: bool) -> None: ...


class Child:
    __slots__ = 'digest', 'call', 'value', 'handle', 'blobs', 'is_wanted'

    def __init__(self, digest: int, call: Call, is_wanted: bool) -> None:
        self.digest, self.is_wanted = digest, is_wanted
        self.call: Optional[Call] = call          # None = it has an outcome
        self.value: Optional[Value] = call.value  # None = another attempt has to run it again
        self.handle: Optional[Handle] = None      # while the parent has its future
        self.blobs: list[Handle] = []             # from which a resident result can be computed again

    def renew(self, blobs: list[Handle]) -> None:
        """Use the blobs of the parent's present attempt, since earlier ones may be lost."""
        self.blobs = blobs
        if blobs and self.call and self.call.arguments:
            self.call.arguments[-len(blobs):] = blobs
        elif blobs and self.value and self.value.lineage:
            self.value.lineage.inputs[-len(blobs):] = [handle.value for handle in blobs]

    def is_due(self) -> bool:
        """Return whether the outcome is sent before the parent asks for it."""
        value = self.handle and self.handle.value
        return bool(value and (self.is_wanted or value.data is not None or value.has_failed() or
                               value.reference and size_of(value.reference) < LARGE))


class Children:
    def __init__(self, parent: Call, owner: Owner) -> None:
        self.parent, self.owner = parent, owner
        self.all: list[Child] = []
        self.n_diverged = 0  # attempts that submitted other subtasks than the one before
        self.n_voids, self.is_void = 0, False
        self.is_trusted = False  # the parent runs on this host
        self.footprint = Footprint(owner.spool.path)  # of all attempts
        self.restart()

    def restart(self) -> None:
        self.blobs: list[Optional[Handle]] = list(self.parent.blobs)  # by their numbers
        self.n_submitted, self.n_voids, self.is_void = 0, self.n_voids + self.is_void, False
        self.unfinished: set[int] = set()
        self.renewed: set[int] = set()  # subtasks that this attempt runs anew, so their consumers cannot be reused
        self.news: list[int] = []
        self.suspension: Optional[Suspension] = None  # while the parent waits

    def cancel(self, first: int = 0, kills: bool = False) -> None:
        for child in self.all[first:]:
            if child.call:
                self.owner.cancel(child.call, kills)

    def make_call(self, subtask: Subtask, blobs: list[Handle]) -> Call:
        parent = self.parent
        call = Call(parent.code, parent.files, parent.by_value or subtask.by_value, subtask.kind, subtask.options,
                    False)
        call.arguments = [handle for index in subtask.inputs if (handle := self.all[index].handle)] + blobs
        call.pickle, call.n_blobs, call.digest = subtask.pickle, len(blobs), subtask.memo
        call.payload = parent.payload
        call.lanes, call.is_urgent, call.is_subtask, call.outer = parent.lanes, True, True, self.footprint
        self.footprint.is_observed &= not subtask.options.once  # so that the tree need not run again
        # A remote worker must not choose what is exported to it, so a subtask gets the paths of its parent.
        call.name, call.paths = parent.name.removesuffix(SUBTASK) + SUBTASK, parent.paths
        if self.is_trusted and subtask.paths:
            call.paths = merge(call.paths, subtask.paths)
        return call

    def find_blobs(self, subtask: Subtask) -> tuple[Subtask, list[Handle]]:
        """A large pickle that the parent's host could not keep becomes the last blob."""
        blobs = [handle for number in subtask.blobs if (handle := self.blobs[number])]
        if len(subtask.pickle) >= LARGE:
            pickle = b''.join(Reduced(load_whole, len(subtask.inputs) + len(blobs)).parts())
            blobs.append(SpoolShelf(self.owner.spool).write([subtask.pickle], len(subtask.pickle)))
            subtask = subtask._replace(pickle=pickle)
        return subtask, blobs

    def add(self, subtask: Subtask) -> Optional[Call]:
        """Return the call if it is new."""
        index, call = self.n_submitted, None
        digest = hash((subtask.pickle, subtask.digest, subtask.inputs, subtask.options))
        subtask, blobs = self.find_blobs(subtask)
        if index < len(self.all) and self.all[index].digest != digest:
            self.cancel(index)
            del self.all[index:]
            self.n_diverged += 1
        if index == len(self.all) or not (value := self.all[index].value) or value.is_void() or \
                not self.renewed.isdisjoint(subtask.inputs):
            if index < len(self.all):
                self.renewed.add(index)
                if outdated := self.all[index].call:
                    self.owner.cancel(outdated, False)
            call = self.make_call(subtask, blobs)
            self.all[index:index + 1] = [Child(digest, call, subtask.is_wanted)]
        child = self.all[index]
        child.renew(blobs)
        assert child.value
        child.handle, child.value.is_dropped = self.owner.values.hold(child.value), False
        self.n_submitted += 1
        self.unfinished.add(index)
        if child.call:
            child.value.await_(functools.partial(self.note_end, index, child))
        else:
            self.note_end(index, child)
        return call

    def note_end(self, index: int, child: Child) -> None:
        child.call, is_void = None, bool(child.value and child.value.is_void())
        if not (child.value and child.value.lineage):
            child.blobs = []
        if not child.handle:
            self.release(child)
        if index in self.unfinished and self.all[index] is child:
            self.unfinished.remove(index)
            self.is_void |= is_void
            self.news.append(index)
            if self.suspension and self.is_due(self.suspension):
                self.owner.loop.soon(self.resume, self.suspension)

    def release(self, child: Child) -> None:
        child.handle, child.blobs = None, []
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
        for number in suspension.forgotten:
            self.blobs[number] = None
        if self.parent.is_cancelled:
            self.cancel()
        self.suspension = suspension = suspension._replace(submitted=[])
        if suspension.timeout == 0 or self.is_due(suspension):
            self.resume(suspension)
        elif suspension.timeout is not None:
            self.owner.loop.later(suspension.timeout, functools.partial(self.resume, suspension))

    def is_due(self, suspension: Suspension) -> bool:
        if self.is_void:
            return True
        if suspension.awaited == ANY:
            return bool(self.news) or not self.unfinished
        return not self.unfinished if suspension.awaited == ALL else suspension.awaited not in self.unfinished

    def resume(self, suspension: Suspension) -> None:
        """Send the outcomes that are new. A large resident result is sent only if the parent waits for it."""
        if suspension is not self.suspension:
            return
        awaited, handles = suspension.awaited, []
        resumption = Resumption(suspension.frame, [], [], self.is_void, self.n_voids < VOIDS_MAX)
        if awaited >= 0 and awaited not in self.unfinished and awaited not in self.news:
            self.news.append(awaited)
        for index in () if self.is_void else self.news:
            handle = self.all[index].handle
            if handle and (index == awaited or self.all[index].is_due()):
                resumption.delivered.append(index)
                handles.append(handle)
            else:
                resumption.resident.append(index)
        self.suspension, self.news = None, []
        self.parent.resumption, self.parent.delivered = resumption, handles
        self.owner.advance(self.parent)

    def void(self) -> None:
        """Replace the parent's resumption with the order to end."""
        assert self.parent.resumption
        self.is_void = True
        self.parent.resumption = Resumption(self.parent.resumption.frame, [], [], True, False)
        self.parent.delivered = []

    def close(self) -> None:
        """The parent has ended. Subtasks that run are left to finish, and their results are discarded."""
        self.cancel()
        self.all = []
        self.restart()
