"""The outcomes of calls, as other calls use them. A large result is resident: it stays in the store of its host.

A Value knows where its bytes are, and keeps its lineage: the call that made it, and that call's input values. Futures
and unfinished calls hold Handles. With the last handle the bytes are dropped, and the lineage can recompute them.
A value of this host cannot be lost, and nobody knows which files its call has read, so it is kept instead.

The blobs of a call (blobs.py) are values, too. They have no lineage."""

import collections
import contextlib
import functools
import io
import os
import pickle
import shutil
import weakref
from typing import TYPE_CHECKING, Any, BinaryIO, Callable, Optional, Sequence

from .blobs import has_parts
from .hosts import Hosts, describe
from .lineage import Lineage
from .loop import Loop
from .messages import (DROPS, IS_ANCHORED, NO_VALUE, PASSED, TASK, Answer, Input, InputLost, Raised, Stored, name_of,
                       size_of)
from .pickles import Part, Pickled, checksum_of, dumps
from .protocol import LOST, NO_OPTIONS, SUCCEEDED
from .spool import LARGE, Shared, Spool, remove
from .transport import Runner

if TYPE_CHECKING:
    from .calls import Call

ARGUMENT_MAX = 1 << 16  # bytes of a value that is sent inside a new call; a larger one goes once to each host
INPUTS_MAX = 1 << 24    # bytes of all values inside one request
LINEAGE_BYTES = 2048    # that a call costs besides its pickle
RESIDENT_MAX = 1 << 13  # values; further results are sent to the submitter
LOSSES_MAX = 20         # of one value
Place = tuple[Runner, bytes]  # a store: its run, and a driven_worker without the slot


class Value:
    is_pending = True                     # it is being computed or fetched
    data: Optional[bytes] = None          # the pickle, if it is here
    trace = ''                            # not empty = the pickle is that of an exception
    error: Optional[BaseException] = None  # an exception of the executor
    file: Optional[Shared[Any]] = None    # the pickle in the spool directory
    reference = b''                       # px_data, while the value is resident
    places: list[Place] = []              # that have it; the first one serves it
    host = ''
    is_relayed = False                    # a host could not fetch it, so it goes through the spool directory
    lineage: Optional[Lineage] = None
    weight = 0                            # bytes that the lineage keeps, or the value itself if it has none
    n_losses = 0
    checksum: Optional[int] = None        # of the pickle, if it can be lost
    epoch = 0                             # of Values, when a recomputation last changed the pickle
    label = ''                            # names its call, from then on
    n_uses = 0                            # calls that have read it
    was_read = False                      # by the script
    is_dropped = False                    # only lineages can still need it
    is_local = False                      # it was computed on this host
    is_intermediate = False               # another call has got it while it was resident
    digest = b''                          # see memo.py
    handle: Callable[[], Optional['Handle']] = type(None)
    waiters: Optional[list[Callable[[], None]]] = None
    consumer: Optional['Call'] = None     # the last call that was added to the waiters

    def has_failed(self) -> bool:
        return bool(self.trace) or self.error is not None

    def is_void(self) -> bool:
        """Return whether this is a lost blob, or the outcome of a call that needed one."""
        return isinstance(self.error, InputLost)

    def is_here(self) -> bool:
        return self.data is not None or self.error is not None or self.file is not None

    def is_used(self) -> bool:
        """Return whether anything that stays depends on the present bytes. A dropped value with one consumer is only
        recomputed together with that consumer's result, which is judged itself."""
        return self.was_read or self.n_uses > self.is_dropped

    def has_parts(self, parts: Sequence[Part]) -> bool:
        """Return whether this is the pickle, which is on this host."""
        with io.BytesIO(self.data or b'') if not self.file else open(self.file.path, 'rb') as file:
            return has_parts(file, parts) and not file.read(1)

    def read(self) -> bytes:
        """Return the pickle, which is on this host."""
        if self.data is not None or not self.file:
            return self.data or b''
        with open(self.file.path, 'rb') as file:
            return file.read()

    def await_(self, then: Callable[[], None]) -> None:
        if self.waiters is None:
            self.waiters = []
        self.waiters.append(then)


class Handle:
    __slots__ = 'value', '__weakref__'

    def __init__(self, value: Value) -> None:
        self.value = value
        value.handle = weakref.ref(self)


class SpoolShelf:
    """Keeps the blobs of the script's calls in the spool directory: see blobs.Shelf."""
    least, sure = ARGUMENT_MAX, LARGE

    def __init__(self, spool: Spool) -> None:
        self.spool = spool

    def write(self, parts: Sequence[Part], size: int) -> Handle:
        value = Value()
        value.is_pending, value.weight, value.file = False, size, self.spool.add_bytes(*parts)
        value.file.is_blob, value.file.is_reused = True, False
        return Handle(value)

    def open(self, blob: Handle) -> BinaryIO:
        assert blob.value.file
        return open(blob.value.file.path, 'rb')

    def reuse(self, blob: Handle) -> None:
        """It is kept anyway, so it adds nothing to a lineage."""
        assert blob.value.file
        blob.value.file.is_reused, blob.value.weight = True, 0

    def forget(self, blob: Handle) -> None:
        pass

    def room(self) -> int:
        return min(shutil.disk_usage(self.spool.path).total // 8, 4 << 30)


class Values:
    """`recompute` starts a call, or returns False if it is too late for that."""

    def __init__(self, loop: Loop, spool: Spool, hosts: Hosts, recompute: Callable[['Call'], bool]) -> None:
        self.loop, self.spool, self.hosts, self.recompute = loop, spool, hosts, recompute
        self.large: set[Value] = set()  # those with a lineage and a handle
        self.dropped: dict[Place, list[bytes]] = collections.defaultdict(list)
        self.epoch = 0  # counts the recomputations that have changed a value

    def hold(self, value: Value) -> Handle:
        return value.handle() or Handle(value)

    def of_pickle(self, pickled: Pickled) -> Handle:
        """Return a value that the submitter has. Any thread may call this."""
        value = Value()
        value.is_pending, value.weight = False, pickled.size
        if pickled.size <= ARGUMENT_MAX and not pickled.by_value and not pickled.shared:
            value.data = b''.join(pickled.parts)
        else:
            value.file = self.spool.add(pickled)
        return Handle(value)

    def of_error(self, error: BaseException) -> Handle:
        value = Value()
        value.is_pending, value.error = False, error
        return Handle(value)

    def is_full(self) -> bool:
        return len(self.large) >= RESIDENT_MAX

    def wake(self, value: Value) -> None:
        value.is_pending = False
        for then in value.waiters or ():
            self.loop.soon(then)
        value.waiters = value.consumer = None

    def resolve(self, value: Value, data: Optional[bytes], trace: str = '',
                error: Optional[BaseException] = None) -> None:
        value.data, value.trace, value.error, value.weight = data, trace, error, len(data or b'')
        if value.lineage:
            value.lineage = None
            self.large.discard(value)
        self.wake(value)

    # ---- resident values ----

    def path_of(self, reference: bytes) -> str:
        """Return where a value is if this host has it."""
        return f'{self.spool.path}/{name_of(reference)}'

    def add_place(self, value: Value, runner: Runner, worker: bytes) -> None:
        if value.reference and (place := (runner, worker[:8] + bytes(2) + worker[10:])) not in value.places:
            value.places = [*value.places, place]

    def trace_back(self, value: Value, call: 'Call', answer: Answer) -> None:
        """Give a value the lineage of the call that has made it."""
        value.host, value.is_local = answer.host, answer.accesses.is_here
        value.checksum, value.lineage = answer.details.checksum, Lineage(call, answer.accesses, self.spool.path)
        for handle in () if value.is_local else call.arguments:
            if handle.value.is_local and handle.value.lineage:
                with contextlib.suppress(OSError):  # then it keeps its lineage
                    if not handle.value.file:
                        self.adopt(handle.value, True)
                    self.cut(handle)
        inputs = value.lineage.inputs
        value.weight = LINEAGE_BYTES + len(call.pickle) + call.n_copied + \
            sum(one.weight for one in inputs if not one.lineage) + \
            max([one.weight for one in inputs if one.lineage], default=0)

    def keep(self, value: Value, call: 'Call', runner: Runner, answer: Answer) -> None:
        """The result is in a store. A copy replaces its lineage if that costs more than two copies, or if the call
        cannot be repeated because it has appended to a file. So it does for a task tree of the script whose files are
        not known, as when a subtask has run on this host."""
        value.reference, value.is_relayed, value.digest = answer.reference, False, b''
        self.add_place(value, runner, answer.worker)
        self.trace_back(value, call, answer)
        self.large.add(value)
        handle = value.handle()
        self.release(value)
        assert value.lineage
        is_final = value.lineage.appended or value.lineage.is_unknown_tree and not (call.is_subtask or value.is_local)
        if handle and (is_final or value.weight > 2 * size_of(value.reference) and not call.is_wanted):
            call.is_wanted |= bool(is_final)  # so its future finishes only with the copy
            value.await_(functools.partial(self.cut, handle))
            return self.fetch(value)
        self.wake(value)

    def of_blob(self, reference: bytes, runner: Runner, answer: Answer) -> Handle:
        """Return a blob that a suspended call has left on its host."""
        handle = Handle(value := Value())
        value.is_pending, value.host = False, answer.host
        if size_of(reference):  # otherwise it could not be published, and counts as lost
            value.reference = reference
            self.add_place(value, runner, answer.worker)
            self.release(value)
        return handle

    def cut(self, handle: Handle) -> None:
        """Keep the file of a value in place of its lineage."""
        if (value := handle.value).file and value.lineage:
            value.lineage, value.weight = None, value.file.size

    def discard(self, runner: Runner, answer: Answer) -> None:
        """Drop a result that nobody wants."""
        unwanted = Value()
        unwanted.reference = answer.reference
        self.add_place(unwanted, runner, answer.worker)
        self.drop(unwanted)

    def drop(self, value: Value) -> None:
        if not self.dropped:
            self.loop.soon(self.send_drops)
        for place in value.places:
            self.dropped[place].append(value.reference)
        value.places, value.reference = [], b''

    def send_drops(self) -> None:
        for (runner, worker), references in self.dropped.items():
            if runner.is_open():
                head = TASK.pack(worker, 0, len(references), IS_ANCHORED | DROPS, 0)
                runner.send([], NO_OPTIONS, b''.join([head, *references, b'\0']))
            for reference in () if runner.is_open() else references:
                remove(self.path_of(reference), os.getpid())
        self.dropped.clear()

    def release(self, value: Value) -> None:
        """Drop the bytes of a value as soon as it has no handle."""
        if handle := value.handle():
            weakref.finalize(handle, self.loop.post, self.release, value).atexit = False
        else:
            self.large.discard(value)
            value.is_dropped = True
            value.file = None if value.lineage else value.file
            self.drop(value)

    def adopt(self, value: Value, is_stored: bool) -> None:
        """Give a value that has arrived in the spool directory a name of our own. The local store may keep its name."""
        path = self.path_of(value.reference)
        file = self.spool.add(Pickled([], os.path.getsize(path), False, [], []))
        try:
            os.link(path, file.path) if is_stored else os.rename(path, file.path)
        except OSError:
            shutil.copyfile(path, file.path)
        value.file = file

    def fetch(self, value: Value) -> None:
        value.is_pending = True
        then = functools.partial(self.fetched, self.hold(value))
        if os.path.exists(self.path_of(value.reference)):
            then(SUCCEEDED, '', True)
        else:
            value.places[0][0].fetch(value.reference, then)

    def fetched(self, handle: Handle, status: int, why: str, is_stored: bool = False) -> None:
        value = handle.value
        if status == LOST:
            self.drop(value)
            value.n_losses += 1
            return self.compute(value)
        try:
            if status != SUCCEEDED:
                raise OSError(f'a result cannot be fetched from {value.host}: {why}')
            self.adopt(value, is_stored)
        except OSError as error:
            self.drop(value)
            return self.resolve(value, None, error=error)
        self.wake(value)

    def compute(self, value: Value) -> None:
        """Run the call of a value again. The last attempts send the result, in case that hosts cannot serve it."""
        if not value.lineage:
            return self.resolve(value, None, error=InputLost(f'the arguments of a subtask were lost on {value.host}'))
        call = value.lineage.call.copy()
        call.value, call.arguments = value, list(map(self.hold, value.lineage.inputs))
        call.is_wanted = value.n_losses > 2
        value.is_pending = True
        why = value.lineage.forbid_repeat(self.spool.path) or \
            (f'it was lost {LOSSES_MAX} times' if value.n_losses > LOSSES_MAX else '')
        if why or not self.recompute(call):
            self.resolve(value, None, error=value.lineage.fail(value.host, why or 'the executor has stopped'))
        elif value.n_losses:
            self.hosts.note_loss(value.host)

    def judge_repeat(self, value: Value, answer: Answer) -> Optional[BaseException]:
        """A call has recomputed a value. Return the error that replaces its result; None = the result counts. A value
        that was only passed within a batch has no checksum, and is judged by the result of that batch."""
        checksum = answer.details.checksum if answer.reference != NO_VALUE else checksum_of([answer.pickle])
        if not value.lineage or value.checksum in (None, checksum):
            return None
        if why := value.lineage.reject_difference(value, self.spool.path, answer.accesses):
            if value.lineage.is_unknown_tree and value.lineage.call.is_subtask and not value.is_used():
                return InputLost(f'the result of a subtask was lost on {value.host}')  # so its parent starts again
            return value.lineage.fail(value.host, why)
        value.epoch = self.epoch = self.epoch + 1
        value.checksum, value.label = checksum, value.lineage.describe()
        return None

    # ---- as inputs ----

    def is_served(self, value: Value) -> bool:
        return bool(value.places) and not value.is_relayed and value.places[0][0].is_open()

    def is_remote_intermediate(self, value: Value) -> bool:
        return value.is_intermediate and self.is_served(value) and not value.is_here() and \
            not os.path.exists(self.path_of(value.reference))

    def prepare(self, value: Value, is_needed_here: bool) -> bool:
        """Return whether the value can be used now. Otherwise it is pending, and is fetched or computed if need be."""
        if not value.is_pending and not value.is_here() and (is_needed_here or not self.is_served(value)):
            self.fetch(value) if value.reference else self.compute(value)
        return not value.is_pending

    def describe(self, handles: list[Handle],
                 inside_max: int) -> tuple[list[Input], list[Shared[Any]], list[bytes]]:
        """Return how a worker finds these values, with the files and the resident values that this takes."""
        inputs: list[Input] = []
        files: list[Shared[Any]] = []
        references, room = [], INPUTS_MAX
        for value in (handle.value for handle in handles):
            if value.is_pending:  # the call before it in the batch makes it
                inputs.append(PASSED)
            elif value.has_failed():
                inputs.append(Raised(value.data or pickle_error(value.error), value.trace))
            elif self.is_served(value):
                inputs.append(Stored(name_of(value.reference), True))
                references.append(value.reference)
                value.is_intermediate = True
            elif value.data is not None and len(value.data) <= min(inside_max, room):
                inputs.append(value.data)
                room -= len(value.data)
            else:
                value.file = value.file or self.spool.add_bytes(value.data or b'')
                inputs.append(Stored(value.file.name, False))
                files += value.file, *value.file.shared
        return inputs, files, references


def pickle_error(error: Optional[BaseException]) -> bytes:
    with contextlib.suppress(pickle.PicklingError, TypeError):
        return b''.join(dumps(error).parts)
    return b''.join(dumps(RuntimeError(error and describe(error))).parts)
