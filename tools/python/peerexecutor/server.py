"""Reads the requests of a worker and writes its answers.

A call that waits for subtasks is suspended: the worker answers the request, which commits the call's files and frees
its slot, and a later request resumes the call. Its thread is blocked meanwhile, so another thread reads. Only one call
runs at a time, and the main thread takes each new call unless it is suspended itself. Each call keeps its own
directory, environment, random generators (context.py) and settings of the interpreter (threads.py).

A call that goes on computing after it has submitted subtasks is detached: a timer answers in its place, so that the
subtasks start, and asks for the resumption at once. Until that arrives, other requests are deferred."""

import atexit
import collections
import contextlib
import errno
import importlib
import io
import itertools
import os
import pickle
import queue
import resource
import sys
import threading
import time
from typing import Any, NamedTuple, NoReturn, Optional

from . import memmaps, store
from .chains import is_array, limit_for
from .cleanup import exit_worker, flush_files
from .context import Context, Origin, find_origin, start_afresh
from .interpreter import SWITCHED, read_settings, write_settings
from .logs import Forwarder
from .messages import (ANSWER, ANY, CALL, DECLINED, EXITS, FILE, HAS_STARTED, INSIDE_MAX, IS_DECLINED, IS_IMPATIENT,
                       IS_ORDERLY, LENGTH, MODULES, NEEDS_READY, NO_VALUE, NOBODY, OUTCOME, PASSED, PREPARES, REFERENCE,
                       TASK, AnswerDetails, Input, RequestDetails, Status)
from .namespace import Namespace
from .overwrites import Watch
from .paths import PathFinder
from .pickles import Part, Pickled
from .spool import unload_shared
from .threads import Private, Threads

DETACH_S = 0.005  # for which submitted subtasks wait for further ones
IDLE_MAX = 8      # threads that are kept
STACK_MIN, STACK_MAX = 1 << 20, 256 << 20
BATCH_S, BATCH_BYTES = 0.02, 1 << 20  # after so much time or output, the rest of a batch is given back
MEASURE_S = 0.02  # between two measurements; the CPU time of shorter calls counts for the next measured one
NO_DETAILS = RequestDetails()
SUSPENDED, DEFERRED = Status.SUSPENDED, Status.DEFERRED  # which are slow to look up


class Request(NamedTuple):
    """One call of a batch."""
    names: list[str]  # of files in the spool directory: this package, the script, and what the call needs
    by_value: bool
    n_blobs: int
    stays_from: int   # bytes of the result
    is_timed: bool
    details: RequestDetails
    call: memoryview
    start: Optional[tuple[int, bytes]] = None  # in place of a call: the worker's number, and modules to import


class Reply(NamedTuple):
    status: Status
    details: Optional[AnswerDetails] = None
    result: Optional[Pickled] = None
    reference: bytes = NO_VALUE


PASSED_ON = Reply(Status.RETURNED)


def start_like_main(thread: threading.Thread) -> None:
    """Give a thread a stack as large as that of the main thread can grow."""
    limit = resource.getrlimit(resource.RLIMIT_STACK)[0]
    usual = threading.stack_size(STACK_MAX if limit < 0 else min(max(limit, STACK_MIN), STACK_MAX) & ~0xffff)
    try:
        thread.start()
    finally:
        threading.stack_size(usual)


class Frame:
    """A call in progress."""
    __slots__ = 'request', 'names', 'blobs', 'subtasks', 'key', 'mail', 'origin', 'context', 'call'

    def __init__(self, request: Request) -> None:
        self.request: Optional[Request] = request  # that awaits an answer; None = the call is suspended or detached
        self.names: list[str] = []                 # as in its first request; empty while the script is loaded
        self.blobs: list[Input] = []               # among its inputs
        self.subtasks: Any = None                  # subtasks.Subtasks, from their first use on
        self.key: bytes
        self.mail: queue.SimpleQueue[Request]      # resumptions that the call has not read
        self.origin: Origin                        # set with `names`
        self.context: Context                      # while another call owns the state of the process
        self.call: Any = None                      # its function, arguments and keywords


class Server:
    instance: Optional['Server'] = None

    def __init__(self) -> None:
        Server.instance = self
        self.host, self.token, self.pid = os.environ.get('PEEREXEC_PEER', ''), os.urandom(8), os.getpid()
        self.forwarder = Forwarder()
        self.notices: list[str] = []  # for the next answer
        self.threads, self.namespace = Threads(self.notices), Namespace(self.notices)
        self.finder: Optional[PathFinder] = None  # on the submitting host
        self.has_answered, self.ready_at = False, 0.0
        self.measure_at, self.cpu_seconds = 0.0, time.process_time()
        self.n_calls = self.calls_max = self.result_max = 0
        self.exit_timeout: Optional[float] = None
        self.origin: Optional[Origin] = None  # of the last call
        self.owner: Optional[Frame] = None    # the unfinished call whose context the process has
        self.batch: collections.deque[Request] = collections.deque()  # calls that have not been read
        self.batch_at = self.call_at = 0.0                            # when the batch and its last call began
        self.parts: list[Part] = []                                   # of its answer so far
        self.blobs: list[bytes] = []                                  # that the host is to publish with it
        self.size, self.has_suspended, self.has_trees = 0, False, False
        self.own = Private()          # `frame` of each thread
        self.lock = threading.Lock()  # protects what follows, and the requests of frames that have subtasks
        self.running: Optional[Frame] = None
        self.frames: dict[bytes, Frame] = {}  # those with subtasks, by key
        self.impatient: set[Frame] = set()    # those that wait for any subtask, or with a timeout
        self.keys = itertools.count()
        self.idle: list[queue.SimpleQueue[None]] = []  # of threads that wait for their turn to read; the main one first
        self.main: queue.SimpleQueue[None] = queue.SimpleQueue()
        self.submitted: Optional[queue.SimpleQueue[Frame]] = None  # for the timer

    def run(self, frame: Frame, request: Request) -> Reply:
        raise NotImplementedError

    def is_ready(self, modules: bytes) -> bool:
        raise NotImplementedError

    @staticmethod
    def leave(why: str) -> NoReturn:
        raise NotImplementedError

    def check_inside(self, subject: str, size: int, limit: int) -> None:
        """Raise an error if bytes that could not be stored do not fit into an answer either."""
        if size > (limit or INSIDE_MAX):
            raise OSError(errno.ENOSPC, f'{subject} {size / (1 << 20):.1f} MiB, but {self.host} has no room for that: '
                                        'free some space in /dev/shm or $TMPDIR on that host')

    # ---- packets ----

    def read_batch(self) -> None:
        head = self.requests.read(LENGTH.size)
        packet = bytearray(LENGTH.unpack(head)[0] if head else 0)  # arrays in it can be written to
        if not packet or self.requests.readinto(packet) != len(packet):
            # The input ends just before this process is killed, as after a conflict. An atexit handler would race
            # with that, and could remove files that other calls still use, as that of Dask's shuffle does.
            os._exit(0)
        _, timeout_ns, n_values, flags, n_files = TASK.unpack_from(packet)
        if flags & EXITS:
            exit_worker(bool(flags & IS_ORDERLY), self.exit_timeout, self.host)
        begin = TASK.size + n_values * REFERENCE.size + n_files * FILE.size
        end = packet.index(b'\0\0', begin)
        number, size = MODULES.unpack_from(packet, end + 2)
        names, at = packet[begin:end].decode().split('\0'), end + 2 + MODULES.size + size
        modules, self.batch_at = bytes(packet[at - size:at]), time.monotonic()
        if flags & PREPARES:
            self.batch.append(Request(names, False, 0, 0, False, NO_DETAILS, memoryview(b''), (number, modules)))
        elif flags & NEEDS_READY and not self.running and not self.is_ready(modules):
            self.answers.write(LENGTH.pack(DECLINED.size) + DECLINED.pack(
                NOBODY, IS_DECLINED | IS_IMPATIENT * bool(self.impatient) | HAS_STARTED * self.has_answered,
                len(self.frames)))
            return self.answers.flush()
        while at < len(packet):
            by_value, n_blobs, stays_from, told, size = CALL.unpack_from(packet, at)
            at += CALL.size + told + size
            details = RequestDetails(*pickle.loads(packet[at - size - told:at - size])) if told else NO_DETAILS
            if told and (why := details.barred.get(self.host)):
                self.leave(why)
            self.batch.append(Request(names, by_value, n_blobs, stays_from, timeout_ns > 0, details,
                                      memoryview(packet[at - size:at])))

    def read(self) -> Request:
        while not self.batch:
            self.read_batch()
        self.call_at = time.monotonic()
        return self.batch.popleft()

    def is_chained(self) -> bool:
        """Return whether the next call of the batch needs the result of the last one that was read."""
        return bool(self.batch) and PASSED in self.batch[0].details.inputs

    def may_pass_on(self, result: Any) -> bool:
        return self.is_chained() and not self.calls_max and not self.result_max and \
            time.monotonic() - self.batch_at < limit_for(result.nbytes if is_array(result) else 0)

    def measure(self, now: float) -> tuple[float, int]:
        """Return the CPU time since the last measurement, and the peak memory of this worker or a child in KiB."""
        children, before = resource.getrusage(resource.RUSAGE_CHILDREN), self.cpu_seconds
        self.cpu_seconds = time.process_time() + children.ru_utime + children.ru_stime
        self.measure_at, peak = now + MEASURE_S, 1
        # ru_maxrss would include the process that has started this one.
        with contextlib.suppress(OSError, IndexError), open('/proc/self/status', 'rb', 0) as status:
            peak = int(status.read(1 << 14).partition(b'VmHWM:')[2].split(None, 1)[0])
        return max(self.cpu_seconds - before, 0), min(max(peak, children.ru_maxrss), 0xffffffff)

    def write(self, reply: Reply, ends_batch: bool = False) -> None:
        """Add the outcome of the last call that was read, and send the answer if the batch is over."""
        status, details, result, reference = reply
        if self.forwarder.lines:
            details = (details or AnswerDetails())._replace(records=self.forwarder.take())
        if self.notices:
            details = (details or AnswerDetails())._replace(notices=self.notices[:])
            self.notices.clear()
        if memmaps.copy_names and not memmaps.submitter and (mapped := memmaps.list_open_copies()):
            details = (details or AnswerDetails())._replace(mapped=mapped)
        told, size, now = pickle.dumps(details) if details else b'', result.size if result else 0, time.monotonic()
        cpu, peak = self.measure(now) if now >= self.measure_at else (0, 0)
        self.parts += OUTCOME.pack(status, now - max(self.call_at, self.ready_at), cpu, peak, len(told), size), told
        self.size += OUTCOME.size + len(told) + size
        self.has_suspended |= status is SUSPENDED
        if self.is_chained():
            goes_on = reply is PASSED_ON
        else:
            goes_on = bool(self.batch) and not ends_batch and reference is NO_VALUE and \
                now - self.batch_at < BATCH_S and self.size < BATCH_BYTES
        if result:  # a later call may change the buffers
            self.parts += [b''.join(result.parts)] if goes_on else result.parts
        if goes_on:
            return
        self.flush_prints()
        self.answers.write(LENGTH.pack(ANSWER.size + self.size + len(self.blobs) * REFERENCE.size) + ANSWER.pack(
            NOBODY, len(self.blobs), reference, self.has_suspended | IS_IMPATIENT * bool(self.impatient), 0,
            len(self.frames), self.token, self.host.encode()))
        self.answers.writelines(self.parts + self.blobs)
        self.answers.flush()
        self.batch.clear()
        self.blobs.clear()
        self.parts, self.size, self.has_suspended, self.has_answered = [], 0, False, True

    def flush_prints(self) -> None:
        with contextlib.suppress(Exception):
            sys.stdout.flush()

    # ---- threads ----

    def pass_turn(self) -> None:
        """Have another thread read the next request. The lock is held."""
        if self.idle:
            self.idle.pop(0).put(None)
        else:
            turn: queue.SimpleQueue[None] = queue.SimpleQueue()
            start_like_main(threading.Thread(target=self.take_turns, args=[turn], daemon=True))
            turn.put(None)

    def take_turns(self, turn: 'queue.SimpleQueue[None]') -> None:
        self.await_turn(turn)
        self.work(turn)

    def await_turn(self, turn: 'queue.SimpleQueue[None]') -> None:
        turn.get()
        with self.lock:  # the thread that has passed the turn holds it until it has written its answer
            pass

    def rest(self, turn: 'queue.SimpleQueue[None]') -> bool:
        """Register a thread that no longer reads. Return False if it is to end. The lock is held."""
        if turn is self.main:
            self.idle.insert(0, turn)
        elif len(self.idle) < IDLE_MAX:
            self.idle.append(turn)
        else:
            return False
        return True

    def route(self, request: Request, turn: 'queue.SimpleQueue[None]') -> Optional[bool]:
        """Handle a request that is no plain new call. Return None if the thread reads on; else as rest () does."""
        resumption = request.details.resumption
        missing = [index for index, value in enumerate(request.details.inputs) if store.is_missing(value)]
        if request.details.released:
            unload_shared(request.details.released)
        with self.lock:
            frame = self.frames.get(resumption.frame) if resumption else None
            if resumption and not frame:
                self.write(Reply(Status.UNKNOWN))
            elif missing:
                self.write(Reply(Status.MISSING, AnswerDetails(missing=missing)))
            elif frame and self.running in (None, frame):
                frame.request, self.running = request, frame
                self.impatient.discard(frame)
                frame.mail.put(request)
                if frame.subtasks.unsent:
                    self.start_timer(frame)
                return self.rest(turn)
            else:
                self.write(Reply(DEFERRED))
        return None

    def begin(self, frame: Frame, names: list[str]) -> None:
        """The script and the initializer have run, and the call is about to."""
        frame.names = names
        frame.origin = self.origin = find_origin(self.origin)

    def switch(self, frame: Frame) -> bool:
        """Give the state of the process to a call that resumes. Return whether other calls have had it."""
        if self.owner is frame:
            return False
        if self.owner:
            self.owner.context = Context(self.owner.origin)
        self.owner = frame
        frame.context.restore()
        return True

    def execute(self, request: Request) -> None:
        if waiting := self.owner:
            waiting.context = Context(waiting.origin)
            start_afresh(waiting.origin)
        self.threads.begin_call(bool(waiting))
        frame = self.own.frame = self.running = self.owner = Frame(request)
        reply = self.run(frame, request)
        if os.getpid() != self.pid:  # a child that the call has forked
            self.flush_prints()
            os._exit(0)
        if frame.subtasks:
            frame.subtasks.close()
            del self.frames[frame.key]
        self.owner = None
        self.n_calls += reply.status is not DEFERRED
        self.write(reply, 0 < self.calls_max <= self.n_calls)
        self.own.frame = self.running = frame.request = None

    def work(self, turn: 'queue.SimpleQueue[None]') -> None:
        while not (turn is self.main and 0 < self.calls_max <= self.n_calls and not self.frames):
            request, stays = self.read(), None
            details = request.details
            if self.running or details.resumption or details.released or \
                    details.inputs and any(map(store.is_missing, details.inputs)):
                stays = self.route(request, turn)
            else:
                self.execute(request)
                if self.idle and self.idle[0] is self.main:
                    with self.lock:
                        self.pass_turn()
                        stays = self.rest(turn)
            del request, details
            if stays:
                self.await_turn(turn)
            elif stays is not None:
                return

    def serve(self) -> None:
        store.attach()
        # The host takes closed pipes for the end of this process, so they stay open while Python finalizes.
        self.requests, self.answers = open(os.dup(0), 'rb', closefd=False), open(os.dup(1), 'wb', closefd=False)
        atexit.register(flush_files)  # after the handlers of the script
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        os.dup2(2, 1)  # what functions print is no answer
        if isinstance(sys.stdout, io.TextIOWrapper):
            sys.stdout.reconfigure(line_buffering=True)
        self.work(self.main)
        exit_worker(True, self.exit_timeout, self.host)

    # ---- for calls with subtasks ----

    def allow_trees(self) -> None:
        """Only task trees need these changes to the interpreter."""
        if not self.has_trees:
            self.has_trees = True
            self.threads.watch_locals()
            importlib.import_module('.waits', __package__).install()

    def register(self, frame: Frame, subtasks: Any) -> None:
        frame.subtasks, frame.key, frame.mail = subtasks, b'%s%d' % (self.token, next(self.keys)), queue.SimpleQueue()
        self.frames[frame.key] = frame

    def detach(self, frame: Frame, awaited: int, timeout: Optional[float], ends_batch: bool) -> None:
        """Answer the frame's request with its subtasks. The lock is held."""
        self.pass_turn()  # first, since a thread may be refused
        frame.request = None
        if awaited == ANY or timeout is not None:
            self.impatient.add(frame)
        self.write(Reply(SUSPENDED, AnswerDetails(suspension=frame.subtasks.report(awaited, timeout))), ends_batch)

    def suspend(self, frame: Frame, awaited: int, timeout: Optional[float]) -> Request:
        """Return the next resumption. It may have been caused by an earlier suspension, so the caller checks again."""
        settings, watch = read_settings(SWITCHED), Watch(frame.call)
        with self.lock:
            if frame.mail.empty():
                if frame.request:
                    self.detach(frame, awaited, timeout, False)
                self.running = None if self.running is frame else self.running
        request = frame.mail.get()
        if self.switch(frame):
            write_settings(settings)
            self.namespace.take(request.details.variables)
            self.notices += watch.find_changes()
        return request

    def start_timer(self, frame: Frame) -> None:
        """The lock is held."""
        if not self.submitted:
            self.submitted = queue.SimpleQueue()
            threading.Thread(target=self.watch, args=[self.submitted], daemon=True).start()
        self.submitted.put(frame)

    def watch(self, submitted: 'queue.SimpleQueue[Frame]') -> None:
        while frame := submitted.get():
            while frame.subtasks.unsent and (left := frame.subtasks.unsent_at + DETACH_S - time.monotonic()) > 0:
                time.sleep(left)
            with self.lock, contextlib.suppress(RuntimeError):  # without a thread, they start at the next wait
                if frame.subtasks.unsent and frame.request:
                    self.detach(frame, ANY, 0, True)
            del frame
