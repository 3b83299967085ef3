"""A call, from its submission to its outcome, and the request that carries it."""

import pathlib
import pickle
from typing import TYPE_CHECKING, Any, Optional

from .accesses import Footprint
from .memmaps import Mapped
from .memo import Code
from .messages import (ALL_WRITABLE, CALL, FILE, FILES_MAX, INSIDE_MAX, MODULES, NOBODY, PRESERVED_WRITABLE,
                       READ_ONLY, SUBTASK_LARGE, TASK, Input, Resumption)
from .protocol import CALL_HEAD
from .settings import Options
from .spool import LARGE, Shared
from .transport import OWN_NAME
from .values import Handle, Value
from .window import SMALL

if TYPE_CHECKING:
    from .lanes import Lane, Lanes
    from .trees import Children

PLAIN = frozenset([float, bool, type(None), pathlib.PosixPath])


class Call:
    """Most attributes keep the defaults of the class."""
    pickle = b''
    name = b''                             # of its function
    outline: list[Any] = [...]             # of its first arguments
    n_items = 1                            # of a chunk of map()
    payload = b''                          # the global variables that it uses, for namespace.py
    variables: dict[str, None] = {}        # their names
    modules = b''                          # that a worker has to import for it, separated by spaces
    paths = b''                            # among its arguments, each with a NUL byte
    arguments: list[Handle] = []           # values of the futures among its arguments, and then its blobs
    n_blobs = 0
    chain_inputs: list[Handle] = []        # of its fused batch, from which a further attempt can recompute its own
    digest = b''                           # of memo.digest_call (), if it is to be memoized
    is_subtask = False
    future: Any = None                     # futures.Result; None for a subtask, and when a value is recomputed
    lanes: 'Lanes'                         # the current ones when the call was submitted
    lane: Optional['Lane'] = None          # in which it waits or runs
    is_urgent = False                      # others wait for it, so it overtakes the calls of the script
    has_begun = is_over = False
    is_cancelled = is_killed = False       # after it had begun; its worker is to be killed
    is_alone = False                       # it has been in a batch that failed
    is_local = False                       # it runs on this host only
    fits_here = True                       # False once this host has lacked its memory or GPU
    memmaps: list[Any] = []                # that it may write to; their files stay open as long as they exist
    mapped: list[Mapped] = []              # read-only memmaps, which are passed as files
    copies = False                         # it writes to these, so its worker copies them
    n_copied = 0                           # bytes of the private copies that were made for it
    number = request = 0                   # in the job; the id of its last request
    first_number = 0                       # in a copy: the number of the original call
    epoch = 0                              # of the values when it was last sent
    used: list[Value] = []                 # resident values that the present attempt has read
    cpu_seconds = 0.0                      # that were measured before its last answer
    n_awaited = 0                          # inputs that are not ready
    n_failures = n_restarts = 0
    prepared: tuple[bytes, ...] = ()       # workers that have declined it, and have finished their start since
    insists = False                        # a start for it has failed or has not helped, so it may not be declined
    weight = 0                             # in the window
    seconds = 0.0                          # that the present attempt has run
    has_definitions = False                # its key covers definitions that its inputs name
    key = ''                               # under which it is memoized
    doubt: Optional[tuple[str, str]] = None  # a host on which it has failed, and how
    verdict: Optional[BaseException] = None  # replaces the outcome of the present attempt
    children: Optional['Children'] = None
    outer: Optional[Footprint] = None      # of its parent
    began_ns = 0
    # While the call is suspended:
    worker = NOBODY
    resumption: Optional[Resumption] = None
    delivered: list[Handle] = []

    def __init__(self, code: Code, files: list[Shared[Any]], by_value: bool, kind: object, options: Options,
                 is_wanted: bool) -> None:
        self.code, self.by_value, self.kind, self.options = code, by_value, kind, options
        self.files = files          # the script first, then shared objects
        self.is_wanted = is_wanted  # the submitter needs the result, so it does not stay on the worker
        self.value = Value()

    @property
    def inputs(self) -> list[Handle]:
        return self.delivered if self.resumption else self.arguments

    @property
    def blobs(self) -> list[Handle]:
        return self.arguments[len(self.arguments) - self.n_blobs:]

    def copy(self) -> 'Call':
        """Return a new call of the same function, without its arguments."""
        made = Call(self.code, self.files, self.by_value, self.kind, self.options, False)
        made.pickle, made.n_blobs, made.digest, made.is_urgent = self.pickle, self.n_blobs, self.digest, True
        made.name, made.paths, made.is_subtask, made.outer = self.name, self.paths, self.is_subtask, self.outer
        made.mapped, made.n_copied, made.first_number = self.mapped, self.n_copied, self.first_number or self.number
        made.modules, made.payload = self.modules, self.payload
        return made

    def show(self) -> str:
        """Return the call as monitors show it."""
        shown = ['...' if value is ... else repr(value) for value in self.outline]
        rest = f' and {self.n_items - 1} more' if self.n_items > 1 else ''
        return f'{self.name.decode(errors="replace")}({", ".join(shown)}){rest}'

    def may_share(self) -> bool:
        """Return whether the call can be in a batch, which has one list of files and one timeout."""
        if self.is_alone or len(self.pickle) + len(self.payload) > SMALL or self.options.timeout or self.options.once:
            return False
        return not (self.arguments or self.delivered) or \
            all(handle.value.data is not None and len(handle.value.data) <= SMALL for handle in self.inputs)

    def encode_head(self, worker: bytes, flags: int, files: list[Shared[Any]], references: list[bytes]) -> bytes:
        """Return the beginning of a request whose first call this is. `files` and `references` are of the inputs."""
        timeout = self.options.timeout
        timeout_ns = int(max(min(timeout - self.seconds, 1e9), 1e-3) * 1e9) if timeout else 0
        files = list(dict.fromkeys([*self.files, *files])) if files else self.files
        return encode_task(worker, timeout_ns, flags, files, references)

    def encode(self, by_value: bool, barred: dict[str, str], inputs: list[Input]) -> bytes:
        body = b'' if self.resumption else self.pickle
        writable = ALL_WRITABLE if self.copies else PRESERVED_WRITABLE if self.options.once else READ_ONLY
        details = pickle.dumps((barred, inputs, self.resumption, '', self.first_number > 0, writable, self.payload)) \
            if barred or inputs or self.resumption or self.first_number or writable or self.payload else b''
        stays_from = INSIDE_MAX if self.is_wanted else SUBTASK_LARGE if self.is_subtask else LARGE
        return CALL.pack(by_value or self.by_value, self.n_blobs, stays_from, len(details), len(body)) + details + body


def outline(arguments: Any) -> list[Any]:
    """Keep only what is small, and can be printed without running the user's code."""
    arguments = arguments if type(arguments) in (tuple, list) else [...]
    return [value[:80] if (kind := type(value)) is str else
            value if kind in PLAIN or kind is int and value.bit_length() < 256 else ... for value in arguments[:8]]


def encode_task(worker: bytes, timeout_ns: int, flags: int, files: list[Shared[Any]], references: list[bytes]) -> bytes:
    large = [FILE.pack(file.name.encode(), file.is_reused) for file in files
             if file.size >= LARGE and not file.is_mapped or file.is_blob]
    del large[FILES_MAX:]
    return b''.join([TASK.pack(worker, timeout_ns, len(references), flags, len(large)), *references, *large,
                     '\0'.join([OWN_NAME, *[file.name for file in files], '\0']).encode()])


def encode_modules(batch: list[Call], number: int = 0) -> bytes:
    modules = b' '.join({call.modules: None for call in batch})
    return MODULES.pack(number, len(modules)) + modules


def describe(batch: list[Call]) -> bytes:
    """Return the driver_call of a request. A batch with several functions is a kind of its own, so that an abort is not
    held against the wrong one."""
    first = batch[0]
    kind, name, paths = hash((first.kind, first.name)), first.name, first.paths
    if len(batch) > 1:
        if len(kinds := {(call.kind, call.name) for call in batch}) > 1:
            kind, name = hash(frozenset(kinds)), b' or '.join(sorted({name for _, name in kinds})[:4])
        paths = b''.join({call.paths for call in batch})
    for file in first.files:  # the initializer's arguments, and shared objects
        paths += file.paths
    strings = name + b'\0' + paths
    return CALL_HEAD.pack(kind & 0xffffffff, len(strings)) + strings
