"""The packets between the executor and its workers, inside the requests and completions of protocol.py.

Each begins with the head that peer-run reads (src/commands/protocol/driven.h). A request goes on with the names of the
files that it needs in the spool directory, such as this package and the script. Then both have one entry for each call:
a head, an optional pickle of details, and the pickle of the call or its result.

Quick calls are sent in batches. A worker may answer only the first calls of a batch; the others are sent again."""

import enum
import struct
from typing import Any, NamedTuple, Optional, Union

from .accesses import UNOBSERVED, Accesses

LENGTH = struct.Struct('>I')
TASK = struct.Struct('<16sQIHH')  # driven_task: the worker, the timeout in ns, the number of values, flags, and files
IS_ANCHORED, DROPS, RELEASES, EXITS = 1, 2, 4, 0x100  # its flags
NEEDS_READY, PREPARES, INTERRUPTS = 0x10, 0x20, 0x40
IS_ORDERLY = 0x200                # with EXITS; only the worker reads it
NOBODY = bytes(16)                # a driven_worker that stands for any
REFERENCE = struct.Struct('<Q16xQ32x')  # px_data: the size and the id
FILE = struct.Struct('<64x31s?')        # driven_file: the name, and whether later calls will need it
FILES_MAX = 256                         # of them in a request
MODULES = struct.Struct('<II')          # after the names: the number of a new worker, and the size of Call.modules
STORE_FD, STORE_VARIABLE, FILE_PREFIX = 4, 'PEEREXEC_STORE', 'spool-'

# Whether the call has functions by value; how many of its inputs, the last ones, are blobs; the size from which on its
# result stays on the worker; the sizes of the details and of the pickle.
CALL = struct.Struct('<?BIII')
INSIDE_MAX = 60 << 20  # bytes of a result inside an answer, within the default limit of peers
# driven_answer: the worker, the number of blobs, the px_data of the last result, whether any of these calls is
# suspended, the Restart, and how many suspended calls the worker keeps in all. Then the worker's token and host. The
# px_data of the blobs end the packet.
ANSWER = struct.Struct('<12sI64sHHI8s32s')
IS_IMPATIENT, IS_DECLINED, IS_OWN = 2, 4, 8  # beside the flag of a suspension
HAS_STARTED = 0x100                          # with IS_DECLINED, for the executor: the worker only lacks modules
DECLINED = struct.Struct('<16s64xH2xI')      # only the driven_answer: the worker, these flags, and the suspended calls
SUBTASK_LARGE = 1 << 14  # bytes from which on the arguments and results of subtasks stay on the workers
# The Status; the elapsed and CPU seconds; the peak memory in KiB, or 0 if neither was measured; and the sizes of the
# details and of the pickle.
OUTCOME = struct.Struct('<BffIII')
NO_VALUE = bytes(REFERENCE.size)

# Which of its read-only memmaps a call may write to: none, those whose content is preserved, or copies of all.
READ_ONLY, PRESERVED_WRITABLE, ALL_WRITABLE = range(3)
ANY, ALL = -1, -2  # in place of the index of an awaited subtask
RESIDENT: Any = object()  # the result of a future whose value has not been fetched


class Status(enum.IntEnum):
    RETURNED = 0
    RAISED = 1
    SUSPENDED = 2  # the call waits to be resumed
    DEFERRED = 3   # the worker has not acted on the request, which is to be sent again
    MISSING = 4    # the same, since its host could not fetch some inputs
    UNKNOWN = 5    # the worker does not have the call that was to be resumed


class Restart(enum.IntEnum):
    """driven_restart: why the host has ended the previous worker of a slot."""
    NONE = 0
    UNWANTED = 1  # its call was cancelled, or a speculative attempt has finished first
    CRASH = 2
    TIMEOUT = 3
    FILES = 4
    MEMORY = 5


class Stored(NamedTuple):
    """A pickle or a blob in a file."""
    name: str
    is_in_store: bool  # of the host; otherwise in the spool directory


class Raised(NamedTuple):
    """An exception."""
    pickle: bytes
    trace: str


Input = Union[bytes, Stored, Raised]
PASSED = b''  # in place of a pickle: a result that goes from one call of a batch to the next (chains.py)


class Resumption(NamedTuple):
    frame: bytes
    resident: list[int]   # indices of subtasks that have returned, and whose results stay where they are
    delivered: list[int]  # of those whose outcomes are the inputs
    is_void: bool         # the arguments of a subtask are lost, so the call has to end and start again
    may_store: bool       # the arguments of further subtasks may stay on the worker


class RequestDetails(NamedTuple):
    barred: dict[str, str] = {}  # hosts that are to leave, with the reason
    inputs: list[Input] = []     # values of the futures among the arguments
    resumption: Optional[Resumption] = None
    released: str = ''           # in place of a call: a shared object that was freed
    is_repeat: bool = False      # the call recomputes a lost result, so its checksum is needed
    writable: int = READ_ONLY
    variables: bytes = b''       # Call.payload


class Subtask(NamedTuple):
    pickle: bytes
    by_value: bool
    kind: object
    inputs: tuple[int, ...]  # indices of earlier subtasks
    options: Any
    is_wanted: bool          # the parent will read the result
    blobs: tuple[int, ...]   # their numbers: first come the parent's own, then those that it has published
    digest: int              # of the contents of the blobs
    memo: bytes              # as Call.digest
    paths: bytes             # among its arguments, if its parent runs on the submitting host


class Suspension(NamedTuple):
    frame: bytes  # identifies the call in its worker
    submitted: list[Subtask]
    cancelled: list[tuple[int, bool]]  # the index, and whether a running subtask is to be killed
    released: list[int]  # subtasks whose futures are gone
    awaited: int         # a subtask whose result is needed, ANY or ALL
    timeout: Optional[float]
    n_blobs: int = 0           # of those in the answer, which this call has published
    forgotten: list[int] = []  # blobs that no further subtask will use


class AnswerDetails(NamedTuple):
    records: list[bytes] = []  # of `logging`
    trace: str = ''
    suspicion: str = ''        # an error that the host may be to blame for
    suspension: Optional[Suspension] = None
    missing: list[int] = []    # indices of inputs
    raised: str = ''           # the type of the exception
    checksum: Optional[int] = None  # of a result in the store that can be lost, or that was recomputed
    notices: list[str] = []    # for the user
    mapped: list[str] = []     # private copies of memmaps that a remote worker still has open


class Answer(NamedTuple):
    worker: bytes
    reference: bytes  # of a result that is in the host's store; else NO_VALUE
    token: bytes      # of the worker process
    host: str
    status: int
    seconds: float
    cpu_seconds: float
    peak_kib: int
    details: AnswerDetails
    pickle: bytes
    blobs: list[bytes] = []  # their px_data
    restart: int = 0
    accesses: Accesses = UNOBSERVED  # of the whole request


class InputLost(BaseException):
    """Arguments of a subtask were lost with the host of its parent. This ends the parent, which then starts again."""


class RemoteTraceback(Exception):
    """The `__cause__` of an exception that a call has raised. Its text is the traceback in the worker."""

    @property
    def tb(self) -> str:
        return str(self)


def with_trace(error: BaseException, trace: str) -> BaseException:
    if trace:
        BaseException.__setattr__(error, '__cause__', RemoteTraceback(f'\n{trace}'))  # its class may be frozen
    return error


def size_of(reference: bytes) -> int:
    """Return the size of a value, which is 0 until it is published."""
    return int(REFERENCE.unpack(reference)[0])


def name_of(reference: bytes) -> str:
    """Return the name of a value's file in a store."""
    return f'{REFERENCE.unpack(reference)[1]:016x}'
