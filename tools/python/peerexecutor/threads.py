"""Gives each call the state that the script has set up, whichever thread of its worker runs it.

A call that starts while another one waits gets a new thread (server.py), and a new thread has no context variables or
thread-local data. So the worker records what each *setup* changes: the script, the initializer, and each import. Every
thread catches up with these changes before it runs a call, and from then on keeps its own state, like a process of a
pool. The settings that a waiting call has changed are put aside until it resumes."""

import contextlib
import contextvars
import gc
import threading
import weakref
from typing import Any, Iterator

from .interpreter import FILTERS, HANDLERS, SWITCHED, TIMERS, is_equal, read_settings, write_settings
from .reads import ABSENT

COPIED_MAX = 4096  # items of a container; a larger one is shared between the threads
ATOMS = frozenset([type(None), bool, int, float, complex, str, bytes])
LOCAL: Any = threading.local  # as it is before watch_locals ()
all_locals: 'weakref.WeakValueDictionary[int, Local]' = weakref.WeakValueDictionary()


class Local(LOCAL):
    """Replaces threading.local in a worker with task trees, since Python keeps no list of its instances."""
    __slots__ = ()

    def __new__(cls, *arguments: Any, **keywords: Any) -> 'Local':
        made = super().__new__(cls, *arguments, **keywords)
        all_locals[id(made)] = made
        return made


class Private(LOCAL):
    """Thread-local data of this package, which is no state of a call."""


def attributes_of(local: Any) -> dict[str, Any]:
    """Return those of the present thread."""
    return LOCAL.__getattribute__(local, '__dict__')


def duplicate(value: Any, depth: int = 3) -> Any:
    """Copy the plain containers, which hold settings and stacks. Other objects are shared."""
    kind = type(value)
    if kind not in (dict, list, set) or not depth or len(value) > COPIED_MAX:
        return value
    if kind is dict:
        return {key: duplicate(item, depth - 1) for key, item in value.items()}
    return [duplicate(item, depth - 1) for item in value] if kind is list else set(value)


def is_same(one: Any, other: Any) -> bool:
    """Compare two results of duplicate (), without the == of other objects."""
    kind = type(one)
    if one is other or kind is not type(other):
        return one is other
    if kind is dict:
        return one.keys() == other.keys() and all(is_same(item, other[key]) for key, item in one.items())
    if kind is list:
        return len(one) == len(other) and all(map(is_same, one, other))
    return (kind is set or kind in ATOMS) and one == other


def is_plain(value: Any) -> bool:
    kind = type(value)
    items = value.values() if kind is dict else value if kind in (list, tuple, set) else None
    return kind in ATOMS if items is None else ATOMS.issuperset(map(type, items))


def read_state() -> dict[Any, Any]:
    """The keys are the names of settings, context variables, and pairs of a thread-local object's id and a name."""
    state: dict[Any, Any] = read_settings(SWITCHED)
    for variable, value in contextvars.copy_context().items():
        if type(value).__module__ != 'decimal':  # it is changed in place, and is among the settings
            state[variable] = duplicate(value)
    for key, local in list(all_locals.items()):
        with contextlib.suppress(Exception):  # of its __init__ ()
            state.update({(key, name): duplicate(value) for name, value in attributes_of(local).items()})
    return state


class Threads:
    def __init__(self, notices: list[str]) -> None:
        self.notices = notices
        self.state = read_state()                  # after all setups
        self.changes: list[Any] = list(self.state)  # its keys, in the order in which they were set
        self.locals: dict[int, Local] = {}         # those in the keys, so that their ids are not reused
        self.own = Private()              # of each thread that runs calls: `n_taken` of the changes, `depth`
        self.own.n_taken = len(self.changes)
        self.has_warned = False

    def watch_locals(self) -> None:
        """The present contents of the thread-local objects count as set up."""
        Local.__module__, Local.__name__, Local.__qualname__ = 'threading', 'local', 'local'
        setattr(threading, 'local', Local)
        before = read_state()
        all_locals.update({id(value): value for value in gc.get_objects() if issubclass(type(value), LOCAL) and
                           not str(type(value).__module__).startswith(f'{__package__}.')})
        self.record(before, read_state())

    def runs_calls(self) -> bool:
        return hasattr(self.own, 'n_taken')

    @contextlib.contextmanager
    def set_up(self) -> Iterator[None]:
        """Record what the block changes."""
        own = self.own
        depth = getattr(own, 'depth', 0)
        before, own.depth = {} if depth else read_state(), depth + 1
        try:
            yield
        finally:
            own.depth = depth
            if not depth:
                self.record(before, read_state())

    def record(self, before: dict[Any, Any], after: dict[Any, Any]) -> None:
        is_current = getattr(self.own, 'n_taken', -1) == len(self.changes)
        for key, value in after.items():
            if (is_equal if type(key) is str else is_same)(before.get(key, ABSENT), value):
                continue
            if key == FILTERS and key in before:  # the call may be in catch_warnings ()
                added = [one for one in value if one not in before[key]]
                value = value if before[key] == self.state[key] else [*added, *self.state[key]]
            if type(key) is tuple and (local := all_locals.get(key[0])) is not None:
                self.locals[key[0]] = local
            self.state[key] = value
            self.changes.append(key)
        if is_current:
            self.own.n_taken = len(self.changes)

    def write_local(self, local: Local, name: str, value: Any) -> None:
        """An attribute that the class makes for each thread stays, unless it is plain data."""
        own = attributes_of(local)
        if type(value).__module__ == 'sqlite3':
            if name not in own:
                self.notices.append(
                    f'calls that run while another call of their worker waits for subtasks do not get the thread-local '
                    f'attribute {name!r}, since SQLite objects belong to one thread: open the connection in the call')
        elif name not in own or type(local).__init__ is object.__init__ or is_plain(value):
            own[name] = duplicate(value)

    def catch_up(self) -> None:
        """Give the present thread the changes of the setups on other threads."""
        n_taken = getattr(self.own, 'n_taken', 0)
        self.own.n_taken = len(self.changes)
        keys = dict.fromkeys(self.changes[n_taken:])
        for key in keys:
            if isinstance(key, contextvars.ContextVar):
                key.set(duplicate(self.state[key]))
            elif type(key) is tuple and key[0] in self.locals:
                with contextlib.suppress(Exception):
                    self.write_local(self.locals[key[0]], key[1], self.state[key])
        write_settings({key: self.state[key] for key in keys if type(key) is str})

    def begin_call(self, is_beside: bool) -> None:
        """`is_beside`: the settings of the process are those of a waiting call."""
        if getattr(self.own, 'n_taken', -1) != len(self.changes):
            self.catch_up()
        if not is_beside:
            return
        write_settings({name: self.state[name] for name in SWITCHED if name in self.state})
        if not self.has_warned and any(callable(self.state[HANDLERS][number]) for number in TIMERS):
            self.has_warned = True
            self.notices.append(OTHER_THREAD + 'the handler of SIGALRM interrupts the waiting call instead: limit the '
                                'time of a call with the option timeout')


OTHER_THREAD = 'a call that runs while another call of its worker waits for subtasks is not on the main thread, so '
