"""The global variables that functions from definitions.py share in a worker: those of its `__main__`.

A call carries a version of each variable that it uses. The worker takes a value only if that version is new to it, and
so keeps what the initializer and earlier calls have done."""

import functools
import pickle
import sys
from typing import Any, NamedTuple, Optional

from .blobs import Reduced
from .outlines import Outline
from .paths import FUNCTION
from .pickles import Main, loads, pickling
from .reads import ABSENT
from .spool import map_file, open_file, view_of


class Version(NamedTuple):
    number: int
    is_first: bool          # the variable is as when the executor was created, as far as we know
    outline: Optional[int]  # of a first version, if workers run the script
    is_exact: bool


def main_variables(given: Optional[dict[str, Any]] = None) -> dict[str, Any]:
    """A worker that has not run the script takes its `__file__` and `__package__` from `given`."""
    variables = vars(sys.modules['__main__'])
    if given and current:
        Main.has_received = True
        if variables['__name__'] == '__main__':
            variables.update(given)
    return variables


def is_in_main(value: Any) -> bool:
    return type(value) is FUNCTION and value.__globals__ is main_variables()


def ignore(values: dict[str, Any]) -> dict[str, Any]:
    return {}


def rebind(reduced: Any, keeps_values: bool) -> Any:
    """Change what cloudpickle has reduced a function to, so that it uses the `__main__` of its receiver."""
    make, (code, given, *arguments), (attributes, slots), *rest = reduced
    slots = {**slots, '__globals__': Reduced(ignore, slots['__globals__']) if keeps_values else {}}
    return make, (code, Reduced(main_variables, given), *arguments), (attributes, slots), *rest


def load_variable(name: str) -> Any:
    if current and name in current.pending:
        current.take_group(*current.pending[name])
    return main_variables()[name]


def cache(function: Any, parameters: dict[str, Any]) -> Any:
    return functools.lru_cache(**parameters)(function)


def load(data: bytes, files: list[str]) -> dict[str, Any]:
    outer, pickling.view = pickling.view, lambda index: view_of(open_file(files[index]))
    try:
        return loads(memoryview(bytearray(data)))
    finally:
        pickling.view = outer


class Namespace:
    def __init__(self, notices: list[str]) -> None:
        global current
        current, self.notices, self.root = self, notices, ''
        self.payload = b''  # that was taken last
        self.taken: dict[str, tuple[Version, object, int]] = {}  # with the versions of its group, and the value's id
        self.own: dict[str, Any] = {}  # values from the script or the initializer, which stand for first versions
        self.assigned: set[str] = set()  # by the initializer
        self.outlines: dict[str, Optional[int]] = {}  # of the script's values, before its functions could change them
        self.pending: dict[str, Any] = {}  # groups of the payload that is being taken, by each of their names

    def has_own(self, name: str, version: Version) -> bool:
        """Other objects of the worker may refer to a value of the script, so an equal one does not replace it."""
        value = main_variables().get(name, ABSENT)
        if version.outline is not None and name not in self.own and name not in self.taken and value is not ABSENT:
            now = Outline(self.root).of(value)
            if version.outline == self.outlines.get(name, now) and (version.is_exact or now != version.outline):
                self.own[name] = value
        return version.is_first and name in self.own

    def take_group(self, versions: dict[str, Version], data: bytes, files: list[str]) -> None:
        """A variable of a new group is replaced to restore its references, unless the worker has assigned it."""
        variables, values = main_variables(), None
        for name in versions:
            del self.pending[name]
        for name, version in versions.items():
            old, group, identity = self.taken.get(name, (None, None, 0))
            if old == version and (len(versions) == 1 or group == versions or identity != id(variables.get(name))):
                continue
            if old != version and self.has_own(name, version):
                variables[name], identity = self.own[name], 0
            else:
                values = values or load(data, files)
                variables[name], identity = values[name], id(values[name])
                if name in self.assigned:
                    self.notices.append(f'your process has changed the variable {name!r}, so its value replaces the '
                                        'one that the initializer has set; to keep both, rename one of them')
            self.taken[name] = version, versions, identity

    def take(self, payload: bytes) -> None:
        """The payload has a list of groups, or the name of a file with that list."""
        if payload and payload != self.payload:
            self.payload, groups = b'', pickle.loads(payload)
            groups = pickle.loads(map_file(groups)) if isinstance(groups, str) else groups
            self.pending = {name: group for group in groups for name in group[0]}
            while self.pending:
                self.take_group(*next(iter(self.pending.values())))
            self.payload = payload

    def note_initializer(self, before: dict[str, Any]) -> None:
        variables, Main.has_initializer = main_variables().copy(), True
        self.assigned = {name for name, value in variables.items() if value is not before.get(name, ABSENT)}
        self.own.update({name: variables[name] for name in variables.keys() & {*self.assigned, *self.taken}})


current: Optional[Namespace] = None  # in a worker
