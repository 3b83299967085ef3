"""Takes each call from its submission to its outcome. Everything here runs in the event loop.

    begin ()     the call is new
    advance ()   it waits until its inputs are ready, and then in the queue of its lane
    send ()      there is room in the lane's window
    declined ()  its worker was not ready
    answered ()  it has ended, or is suspended, or has to be sent again
    finish ()    its value has the outcome"""

import collections
import concurrent.futures
import functools
import time
from typing import Any, Callable, NamedTuple, Optional

from . import chains, logs
from .accesses import UNOBSERVED, Accesses
from .calls import Call, describe, encode_modules, encode_task
from .exits import Exits
from .futures import load
from .hosts import REFUSED, UNMAPPED, WRITES, Hosts, is_surely_hosts
from .lanes import Lane
from .loop import Loop
from .memmaps import find_change
from .memo import Memo
from .messages import (HAS_STARTED, INTERRUPTS, IS_ANCHORED, IS_OWN, NEEDS_READY, NO_VALUE, NOBODY, PASSED, PREPARES,
                       Answer, InputLost, Status, size_of)
from .protocol import ONLY_CALL
from .releases import Releases
from .settings import DEFAULTS
from .spares import SPARE_S
from .spool import Spool
from .starts import PATIENCE_S, numbers
from .trees import Children
from .values import ARGUMENT_MAX, INPUTS_MAX, Handle, Value, Values

DIVERGED_MAX = 20  # restarts of a call that submits other subtasks each time
SUSPENDED = int(Status.SUSPENDED)
NO_INPUTS: tuple[list[Any], list[Any], list[Any]] = [], [], []


class Rules(NamedTuple):
    max_workers: Optional[int]
    is_once: bool   # no call may run twice
    is_bound: bool  # calls may not run on this host
    may_batch: bool
    exit_timeout: Optional[float]


class Scheduler:
    """`recompute` is as for Values."""

    def __init__(self, spool: Spool, hosts: Hosts, rules: Rules, recompute: Callable[[Call], bool]) -> None:
        self.spool, self.hosts, self.rules = spool, hosts, rules
        self.loop, self.records, self.memo = Loop(), logs.Receiver(), Memo()
        spool.spares.on_add = functools.partial(self.loop.post, self.loop.later, SPARE_S, spool.spares.expire)
        self.values = Values(self.loop, spool, hosts, recompute)
        self.exits = Exits(self.loop, rules.exit_timeout)
        self.releases = Releases(self.loop, self.exits)
        self.open: set[Call] = set()
        self.lanes: dict[Lane, None] = {}  # in which calls wait
        self.n_sent = self.n_suspended = 0
        self.n_requests = 0  # each runs its calls one after another, so max_workers limits these
        self.deeds: list[tuple[Any, ...]] = []  # functions that may run the user's code, with their arguments
        self.spooled: dict[Call, int] = {}      # bytes that the script's unfinished calls have added; it adds entries
        self.n_unspooled = 0                    # entries that were removed
        self.has_mapped = False                 # a memmap was passed as a file, which must not change

    # ---- towards a worker ----

    def begin(self, call: Call) -> None:
        self.open.add(call)
        call.began_ns = time.time_ns()
        if call.outer:
            call.outer.n_open += 1
        progress = call.lanes.progress
        call.number = progress.n_begun = progress.n_begun + 1
        if not progress.is_due:
            progress.touch()
        if self.rules.is_once:
            call.options = call.options._replace(once=True, retries=0)
        self.advance(call)

    def count_input(self, call: Call) -> None:
        call.n_awaited -= 1
        if not call.n_awaited:
            self.advance(call)

    def awaits_inputs(self, call: Call) -> bool:
        is_needed_here = bool(call.options.memoize and not call.key)
        for index, handle in enumerate(call.inputs):
            if not self.values.prepare(handle.value, is_needed_here and index < len(call.inputs) - call.n_blobs):
                call.n_awaited += 1
                handle.value.await_(functools.partial(self.count_input, call))
                handle.value.consumer = call
        return call.n_awaited > 0

    def inherits_failure(self, call: Call) -> bool:
        for value in (handle.value for handle in call.arguments):
            if value.has_failed():
                self.finish(call, value.data, value.trace, value.error)
                return True
        return False

    def ends_early(self, call: Call) -> bool:
        """Finish a call whose input has failed, or whose result is memoized."""
        if self.inherits_failure(call):
            return True
        if call.options.memoize and not call.key:
            key = self.memo.find_key(call)
            if (data := self.memo.read(key)) is not None:
                self.finish(call, data)
                return True
            call.key = key
        return False

    def advance(self, call: Call) -> None:
        try:
            if call.is_over or (call.arguments or call.delivered or call.options.memoize) and (
                    self.awaits_inputs(call) or not call.resumption and self.ends_early(call)):
                return
        except OSError as error:
            return self.finish(call, None, error=error)
        if not call.lane:
            call.lane = call.lanes.find(call)
            call.lane.n_calls += 1
        lane = call.lane
        self.lanes[lane] = None
        if call.resumption:
            lane.resumptions.append(call)
        elif call.is_urgent:
            lane.waiting.appendleft(call)
        else:
            lane.waiting.append(call)

    def fill(self) -> None:
        """Send what fits. A resumption needs no room in the window, since it may wait long for its own worker."""
        for lane in list(self.lanes):
            lane.window.slots = max(lane.runner.slots // lane.cpus, lane.runner.n_hosts) or lane.window.slots
            if len(lane.resumptions) > 2:
                lane.resumptions = collections.deque(sorted(lane.resumptions, key=lambda call: call.worker))
            for calls in lane.resumptions, lane.waiting:
                while self.may_send(calls, lane) and (batch := self.take_batch(calls, lane)):
                    if len(batch) == 1 and batch[0].value.consumer and self.rules.may_batch:
                        chains.extend(batch, lane.window, self.mark_begun)
                    self.send(batch, lane)
            if not lane.resumptions and not lane.waiting:
                del self.lanes[lane]

    def may_send(self, calls: 'collections.deque[Call]', lane: Lane) -> bool:
        n_slots = lane.window.slots if lane.runner.slots else 1
        return not self.may_grow(calls, lane) and (calls is lane.resumptions or lane.starts.admits(
            len(calls), lane.n_requests, n_slots, self.rules.max_workers))

    def may_grow(self, calls: 'collections.deque[Call]', lane: Lane) -> bool:
        """As in Nagle's algorithm, a small batch waits for further calls or for room while all slots have work."""
        if self.n_suspended or lane.n_requests < 2 * lane.window.slots or not calls:
            return False
        n = lane.window.batch(calls[0].kind)
        return len(calls) < n or not lane.window.fits(n * lane.window.weigh(calls[0].kind))

    def take_batch(self, calls: 'collections.deque[Call]', lane: Lane) -> list[Call]:
        """Take the next calls that fit into the window and into one request. Idle slots get equal shares."""
        window = lane.window
        n_idle = min(window.slots, self.rules.max_workers or window.slots) - lane.n_requests
        share = -(len(calls) // -n_idle) if n_idle > 1 and calls is lane.waiting else len(calls)
        batch: list[Call] = []
        kind: object = self
        weight = n_max = 0
        while calls and self.n_requests != self.rules.max_workers:
            call = calls[0]
            if call.kind != kind:
                kind, weight = call.kind, 0 if call.resumption else window.weigh(call.kind)
                n_max = min(window.batch(kind), share) if self.rules.may_batch else 1
            may_share = call.may_share()
            if weight and not window.fits(weight) or batch and not (
                    may_share and len(batch) < n_max and call.worker == batch[0].worker and
                    call.files == batch[0].files and call.options.memory == batch[0].options.memory):
                break
            if self.starts(calls.popleft()):
                batch.append(call)
                call.weight = weight
                window.load += weight
                if not may_share or n_max < 2:
                    break
        return batch

    def starts(self, call: Call) -> bool:
        """Return False if the call was cancelled, or if one of its inputs was lost, while it waited."""
        if call.is_over or (call.arguments or call.delivered) and (
                self.awaits_inputs(call) or not call.resumption and self.inherits_failure(call)):
            return False
        if call.children and call.resumption and any(handle.value.is_void() for handle in call.delivered):
            call.children.void()
        return self.mark_begun(call)

    def mark_begun(self, call: Call) -> bool:
        """Return False if the call was cancelled."""
        has_begun, call.has_begun = call.has_begun, True
        if not has_begun and (future := call.future):
            if not future.start():
                self.finish(call, None, error=concurrent.futures.CancelledError())
                return False
            call.is_wanted |= future.wants_result
        call.is_wanted |= bool(call.key) or call.options.once or self.values.is_full()
        return True

    def send(self, batch: list[Call], lane: Lane) -> None:
        parts: list[bytes] = []
        by_value, first, request = False, batch[0], lane.runner.last_id + 1
        is_killed, host = False, lane.starts.choose_host(lane.n_requests)
        lane.n_requests += 1
        self.n_requests += 1
        self.n_sent += len(batch)
        if batch[0].memmaps and (self.rules.is_bound or lane.runner.n_hosts > 1):
            self.hosts.note_memmap(batch[0].memmaps[0].filename)
        for call in batch:
            try:
                inputs, files, references = NO_INPUTS if not call.inputs else \
                    self.values.describe(call.inputs, INPUTS_MAX if call.resumption else ARGUMENT_MAX)
            except OSError as error:
                return self.failed(batch, error, False)
            if not parts:
                # A speculative attempt that loses has its worker killed, and suspended calls would be lost with it.
                worker = call.worker if call.resumption or references else host
                flags = IS_ANCHORED * (self.n_suspended > 0 or worker != NOBODY)
                flags |= NEEDS_READY * (not call.resumption and not call.insists)
                # With one slot, declining a call for its modules would only let later calls overtake it.
                modules = encode_modules(batch if lane.window.slots > 1 else [])
                parts += call.encode_head(worker, flags, files, references), modules
                by_value = any(file.by_value for file in (*call.files, *files))
            parts.append(call.encode(by_value, self.hosts.barred, inputs))
            call.request, call.epoch = request, self.values.epoch
            is_killed |= call.is_killed
        options = ONLY_CALL if first.options is DEFAULTS and not first.is_local else \
            first.options.encode(first.is_local)
        if first.options is not DEFAULTS:
            self.hosts.note_options(first.options)
        lane.runner.send(batch, options + describe(batch), b''.join(parts))
        if is_killed:
            lane.runner.cancel(request)

    # ---- back from a worker ----

    def count_out(self, batch: list[Call]) -> Lane:
        assert batch[0].lane
        batch[0].lane.window.load -= sum([call.weight for call in batch])
        batch[0].lane.n_requests -= 1
        self.n_requests -= 1
        self.n_sent -= len(batch)
        return batch[0].lane

    def answered(self, batch: list[Call], answers: list[Answer]) -> None:
        lane = self.count_out(batch)
        self.meet(lane, batch, answers)
        for call in reversed(batch[len(answers):]):
            self.defer(call)
        for call, answer in zip(batch, answers):
            self.take_answer(call, lane, answer)

    def meet(self, lane: Lane, batch: list[Call], answers: list[Answer]) -> None:
        """Note the worker that has answered, and pass on its log records and notices."""
        first = answers[0]
        lane.starts.meet(first.worker)
        if first.token not in self.hosts.workers:
            self.hosts.meet(first, (lane.runner.process.pid, first.worker))
        self.exits.meet(lane.runner, first, batch)
        self.releases.meet((lane.runner, first.worker), batch[0], answers[-1].details.mapped)
        for answer in answers:
            for line in answer.details.records:
                self.deeds.append((self.records.handle, line))
            for text in answer.details.notices:
                self.hosts.note(text)

    def declined(self, batch: list[Call], worker: bytes, flags: int) -> None:
        lane = self.count_out(batch)
        if not lane.starts.is_outdated(worker, batch[0].request):
            self.prepare(lane, batch, worker, flags)
        for call in reversed(batch):
            self.defer(call)

    def prepare(self, lane: Lane, batch: list[Call], worker: bytes, flags: int) -> None:
        """See starts.py. The worker also fetches the large arguments that many calls have."""
        first = batch[0]
        is_own, has_started = bool(flags & IS_OWN), bool(flags & HAS_STARTED)
        if (others := lane.starts.refuse(worker, lane.n_requests, self.rules.max_workers)) is not None:
            self.loop.later(PATIENCE_S, functools.partial(lane.starts.awaited.difference_update, others))
        elif worker not in lane.starts.starting:
            patience = lane.starts.begin(worker, is_own, time.monotonic())
            self.loop.later(patience, functools.partial(lane.starts.awaited.discard, worker))
            files = [*first.files, *(file for blob in first.blobs if (file := blob.value.file) and file.is_reused)]
            request = lane.runner.last_id + 1
            self.exits.starts[lane.runner, worker] = request, is_own
            lane.runner.starts[request] = functools.partial(self.prepared, lane, worker, first, first.copy())
            lane.runner.send([], first.options.encode(first.is_local) + describe(batch),
                             encode_task(worker, 0, IS_ANCHORED | PREPARES | INTERRUPTS * has_started, files, []) +
                             encode_modules(batch, 0 if has_started else next(numbers)))

    def prepared(self, lane: Lane, worker: bytes, cause: Call, copy: Call, answers: list[Answer]) -> None:
        """`copy` keeps the files of the call. If the start has failed, the call is to get that error by itself."""
        lane.starts.end(worker, lane.runner.last_id)
        self.exits.starts.pop((lane.runner, worker), None)
        cause.insists |= not answers or worker in cause.prepared
        cause.prepared += (worker,)
        if answers:
            self.meet(lane, [copy], answers)

    def defer(self, call: Call) -> None:
        """Send a call again before those that wait."""
        if call.is_cancelled and not call.resumption:
            return self.finish(call, None)
        call.is_urgent = True
        self.advance(call)

    def take_answer(self, call: Call, lane: Lane, answer: Answer) -> None:
        status, details = answer.status, answer.details
        for index, handle in enumerate(call.inputs):
            if index in details.missing:
                handle.value.is_relayed = True
            elif self.values.is_served(handle.value):
                self.values.add_place(handle.value, lane.runner, answer.worker)
        if details.suspension and not call.children:
            call.children = Children(call, self)
        self.note_accesses(call, answer.accesses)
        if status > SUSPENDED:
            return self.restart(call) if status == Status.UNKNOWN else self.defer(call)
        if call.arguments or call.delivered:
            self.count_uses(call)
        call.seconds += answer.seconds
        lane.window.learn(call.kind, answer.seconds, len(answer.pickle), not (call.children or details.suspension))
        if details.suspension:
            self.suspend(call, lane, answer)
        elif call.children and call.children.is_void:
            if answer.reference != NO_VALUE:
                self.values.discard(lane.runner, answer)
            self.restart(call)
        else:
            self.ended(call, lane, answer)

    def note_accesses(self, call: Call, accesses: Accesses) -> None:
        if footprint := call.children.footprint if call.children else call.outer:
            footprint.add(accesses)

    def deferred(self, answer: Answer) -> None:
        """The worker may be busy with a detached call (server.py), which has then used the files of this request."""
        for call in self.open if self.n_suspended and any(answer.accesses) else ():
            if call.worker == answer.worker:
                self.note_accesses(call, answer.accesses)

    def count_uses(self, call: Call) -> None:
        """The call has read its inputs. It will fail if one of them was lost and got another value meanwhile."""
        used = {handle.value for handle in call.inputs if handle.value.checksum is not None}
        for value in used:
            value.n_uses += not call.first_number
            if value.epoch > call.epoch and not call.verdict:
                call.verdict = concurrent.futures.BrokenExecutor(
                    f'an argument of this call, the result of {value.label}, was lost while the call ran, and its '
                    'recomputation has given another value: submit this call again')
        if used and not call.first_number:
            call.used = call.used or []
            call.used += used

    def find_verdict(self, call: Call, answer: Answer) -> Optional[BaseException]:
        """Return the error that replaces the outcome of a call, since its inputs have changed."""
        if self.has_mapped and (error := find_change(
                call.mapped, [one for file in call.files for one in file.mapped], self.hosts.note)):
            return error
        if call.first_number and not answer.details.trace and not call.verdict:
            return self.values.judge_repeat(call.value, answer)
        return call.verdict

    def suspend(self, call: Call, lane: Lane, answer: Answer) -> None:
        assert answer.details.suspension and call.children
        self.n_suspended += call.worker == NOBODY
        call.cpu_seconds += answer.cpu_seconds
        call.worker, call.resumption, call.delivered = answer.worker, None, []
        call.children.is_trusted = answer.accesses.is_here
        call.children.blobs += [self.values.of_blob(reference, lane.runner, answer) for reference in answer.blobs]
        try:
            call.children.suspend(answer.details.suspension)
        except OSError as error:  # the spool directory is full
            self.finish(call, None, error=error)

    def ended(self, call: Call, lane: Lane, answer: Answer) -> None:
        trace = answer.details.trace
        if call.children:
            answer = answer._replace(seconds=call.seconds, cpu_seconds=call.cpu_seconds + answer.cpu_seconds,
                                     accesses=call.children.footprint.join(answer.accesses.is_here))
        if answer.cpu_seconds and not trace:
            call.lanes.progress.measured.append((call.number, answer, '', ''))
        if call.doubt:
            self.hosts.judge(*call.doubt, trace)
            call.doubt = None
        if (self.has_mapped or call.first_number or call.verdict) and (error := self.find_verdict(call, answer)):
            if answer.reference != NO_VALUE:
                self.values.discard(lane.runner, answer)
            self.finish(call, None, error=error)
        elif answer.reference == NO_VALUE and answer.pickle == PASSED:
            self.values.trace_back(call.value, call, answer)
            self.values.wake(call.value)
            self.close(call)
        elif answer.reference == NO_VALUE:
            if not trace or not (self.moves(call, lane, answer) or self.retries(call)):
                self.finish(call, answer.pickle, trace, None, answer)
        elif not size_of(answer.reference):
            self.finish(call, None, error=OSError(f'{answer.host} could not store the result of this call: check '
                                                  'the free memory and disk space of that host'))
        elif call.is_cancelled:
            self.values.discard(lane.runner, answer)
            self.finish(call, None)
        else:
            self.values.keep(call.value, call, lane.runner, answer)
            self.close(call)

    def failed(self, batch: list[Call], error: BaseException, is_late: bool) -> None:
        """Any call of a batch may have ended its worker or failed the commit, so each is sent again by itself."""
        self.count_out(batch)
        for call in reversed(batch):
            if len(batch) > 1 and isinstance(error, OSError):
                call.is_alone = True
                self.defer(call)
            else:
                self.fail(call, error, is_late)

    def half_committed(self, batch: list[Call], error: BaseException, answers: list[Answer]) -> None:
        """The calls that have run fail, because a retry would repeat their changes. Without answers, all may have."""
        self.count_out(batch)
        for index, call in reversed([*enumerate(batch)]):
            if answers and (index >= len(answers) or answers[index].status in (Status.DEFERRED, Status.MISSING)):
                self.defer(call)
            else:
                self.fail(call, error, False)

    def unplaced(self, batch: list[Call], why: str) -> None:
        """No host fits. That takes a second to find out, so it also counts for queued calls that need as much.
        A call that was only to be tried on this host goes back to the others."""
        lane, least, calls = self.count_out(batch), batch[0].options.memory_bytes(), list(batch)
        for _ in range(0 if batch[0].resumption else len(lane.waiting)):
            call = lane.waiting.popleft()
            (calls if call.options.memory_bytes() >= least else lane.waiting).append(call)
        for call in calls:
            if call.is_local and not call.is_cancelled:
                call.is_local, call.fits_here, call.doubt = False, False, None
                self.start_again(call)
            else:
                self.finish(call, None, error=concurrent.futures.BrokenExecutor(why))

    def fail(self, call: Call, error: BaseException, is_late: bool) -> None:
        self.note_accesses(call, UNOBSERVED)
        if is_late and call.options.timeout:
            error = concurrent.futures.TimeoutError(f'the call exceeded its timeout of {call.options.timeout} s')
        if isinstance(error, concurrent.futures.BrokenExecutor) or not self.retries(call):
            self.finish(call, None, error=error)

    # ---- further attempts ----

    def leave_worker(self, call: Call) -> None:
        if call.lane:
            call.lane.n_calls -= 1
            if not call.lane.n_calls:
                call.lanes.trim(call.lane)
            call.lane = None
        if call.worker != NOBODY:
            self.n_suspended -= 1
            call.worker, call.resumption, call.delivered = NOBODY, None, []

    def start_again(self, call: Call) -> None:
        self.leave_worker(call)
        if call.children:
            call.children.restart()
        for value in call.used:
            value.n_uses -= 1
        call.seconds, call.is_urgent, call.used, call.verdict = 0.0, True, [], None
        self.advance(call)

    def may_be_local(self, call: Call) -> bool:
        return call.fits_here and not (self.rules.is_bound or call.options.need or call.options.gpu)

    def retries(self, call: Call) -> bool:
        if call.n_failures >= call.options.retries or call.is_cancelled:
            return False
        call.n_failures += 1
        if call.children:
            call.children.close()
        self.start_again(call)
        return True

    def restart(self, call: Call) -> None:
        """The worker of a suspended call is lost. If that repeats, the cause may be a file that is not exported."""
        assert call.children
        call.n_restarts += 1
        call.is_local |= call.n_restarts > 2 and self.may_be_local(call)
        is_hopeless = call.children.n_diverged > DIVERGED_MAX or call.n_restarts > DIVERGED_MAX + len(call.children.all)
        if call.options.once or call.is_cancelled or is_hopeless:
            why = f'and this happened {call.n_restarts} times' if is_hopeless else 'and once=True forbids a retry'
            return self.finish(call, None, error=ChildProcessError(
                f'the worker of this call was lost while the call waited for its subtasks, {why}'))
        self.start_again(call)

    def moves(self, call: Call, lane: Lane, answer: Answer) -> bool:
        """Run a call again whose host may be at fault: on this host, which shows whether it is, if that is allowed."""
        host, suspicion, barred = answer.host, answer.details.suspicion, self.hosts.barred
        if suspicion == WRITES:
            if call.copies or call.options.once or call.is_cancelled:
                return False
            call.copies = True
        elif suspicion == UNMAPPED:  # the function has not run
            if call.is_local or call.is_cancelled:
                return False
            self.hosts.note(f'{host} cannot open the file of a read-only memmap, or the file was replaced, so such '
                            'calls run on this host; to send them a copy instead, pass numpy.array(memmap)')
            call.is_local = True
        elif suspicion == REFUSED and not call.is_cancelled:  # the host stays in use, and each call may differ
            is_retried = not call.options.once and not call.is_local and self.may_be_local(call)
            self.hosts.note_refusal(call.name, host, is_retried)
            if not is_retried:
                return False
            call.is_local = True
        elif not suspicion or call.options.once or suspicion in self.hosts.genuine or call.is_cancelled:
            return False
        elif host not in barred and self.may_be_local(call):
            call.is_local, call.doubt = True, (host, suspicion)
        elif host not in barred:
            raised = Value()
            raised.data, raised.trace = answer.pickle, answer.details.trace
            if not is_surely_hosts(load(raised)[1]) or len(barred) + 1 >= lane.runner.n_hosts:
                return False
            self.hosts.bar(host, suspicion)
        self.start_again(call)
        return True

    # ---- outcomes ----

    def cancel(self, call: Call, kills: bool) -> None:
        """A call that has begun goes on without a purpose, until it ends or its worker is killed."""
        if call.is_over or not call.has_begun:
            return self.finish(call, None, error=concurrent.futures.CancelledError())
        if not call.is_cancelled:
            self.values.resolve(call.value, None, error=concurrent.futures.CancelledError())
        call.is_cancelled, call.is_killed = True, call.is_killed or kills
        if kills:
            call.lanes.runner.cancel(call.request)
        if call.children:
            self.loop.soon(call.children.cancel, 0, kills)

    def finish(self, call: Call, data: Optional[bytes], trace: str = '', error: Optional[BaseException] = None,
               answer: Optional[Answer] = None) -> None:
        if not call.is_over:
            if not call.is_cancelled:
                self.values.resolve(call.value, data, trace, error)
                if trace or error is not None and not isinstance(error, (concurrent.futures.CancelledError, InputLost)):
                    kind = answer.details.raised if answer else 'an input has failed' if trace else type(error).__name__
                    call.lanes.progress.fail(call.number, answer, kind, trace or str(error))
            self.close(call)

    def close(self, call: Call) -> None:
        """The call's value has its outcome. Give up all that the call needed."""
        call.is_over = True
        progress = call.lanes.progress
        progress.n_done += call.number > 0
        if not progress.is_due:
            progress.touch()
        self.leave_worker(call)
        if call.outer and call.began_ns:
            call.outer.end_subtask(call.children.footprint if call.children else None)
        if call.children:
            self.loop.soon(call.children.close)
        if (call.n_blobs or call.n_copied) and self.spooled.pop(call, 0):
            self.n_unspooled += 1
        call.files, call.pickle, call.arguments, call.children = [], b'', [], None
        call.memmaps, call.mapped, call.chain_inputs, call.used = [], [], [], []
        self.report(call)

    def report(self, call: Call, _: Optional[Handle] = None) -> None:
        """Memoize the outcome and complete the future, after fetching a resident result if either needs it."""
        value, future = call.value, call.future
        if value.data is None and (call.is_wanted or future and future.wants_result) and \
                (future or call.key or value.handle()) and not self.values.prepare(value, True):
            return value.await_(functools.partial(self.report, call, self.values.hold(value)))
        if call.key and not value.has_failed():
            self.memo.write(call.key, value)
        if future:
            self.deeds.append((future.complete, value, call.has_begun))
            call.future = None
        self.open.discard(call)
