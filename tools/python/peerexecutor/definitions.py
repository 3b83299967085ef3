"""Pickles the functions of `__main__` that workers cannot import, as in a notebook. namespace.py is the other side.

cloudpickle gives each such function a private copy of its global variables. Here the function uses the worker's own
`__main__` instead, and the call carries the variables that it needs. Each is pickled separately, and gets a new version
when its bytes change. Variables that share a mutable object form a group, which is pickled as a whole."""

import copyreg
import enum
import functools
import itertools
import pickle
import threading
import types
import weakref
from typing import Any, NamedTuple, Optional

from .blobs import Blobs
from .namespace import Version, cache, is_in_main, load_variable, main_variables, rebind
from .outlines import Outline
from .pickles import NAMED, WHOLE, Frames, Main, Pickled, dumps, dumps_call
from .spool import Shared, Spool
from .threads import ATOMS
from .values import Handle, SpoolShelf
from .window import SMALL

GROUPINGS_MAX = 16
CACHED = type(functools.lru_cache(abs))
Content = tuple[bytes, list[Handle]]  # a pickle and its blobs
numbers = itertools.count()


class Variable(NamedTuple):
    version: Version
    identity: int  # of its value; 0 = that does not matter
    content: Content


class Dump(threading.local):
    """The state of the present pickle."""
    names: dict[str, None] = {}   # of the variables that it uses
    instances: set[int] = set()   # the ids of its objects that are equal only to themselves
    sent: dict[str, None] = {}    # the variables of the future whose result it is
    is_call = is_variable = is_traced = False
    root: Any = None              # the value of that variable


class Sharing(Main):
    def __init__(self, private: Main, spool: Spool, has_initializer: bool) -> None:
        """`private` pickles as cloudpickle does."""
        super().__init__(private.guarded, private.reduce, private.meet)
        self.private, self.spool, self.initializes = private, spool, has_initializer
        self.blobs, self.dump, self.lock = Blobs(shelf := SpoolShelf(spool)), Dump(), threading.RLock()
        shelf.sure = shelf.least  # so that equal values always have equal contents
        self.first = {name: id(value) for name, value in main_variables().copy().items()}
        self.last: dict[str, Variable] = {}
        self.groupings: dict[object, list[tuple[set[str], Content]]] = {}  # by the versions of the variables
        self.series: weakref.WeakKeyDictionary[Any, tuple[dict[str, int], Pickled, set[int]]] = \
            weakref.WeakKeyDictionary()  # the ids of the values, their pickle, and their instances
        self.payload: tuple[bytes, Optional[Shared[Any]]] = b'', None  # the last one, and its file

    def rebind(self, value: Any, reduced: Any) -> Any:
        """Other pickles than those of calls keep the values, although unused, for the keys of memoized calls."""
        if not is_in_main(value):
            return reduced
        self.dump.names.update(dict.fromkeys(reduced[2][1]['__globals__']))
        return rebind(reduced, keeps_values=not (self.dump.is_call or self.dump.is_variable))

    def owns(self, value: Any) -> bool:
        return super().owns(value) or type(value) is CACHED and value.__module__ == '__main__'

    def is_in_workers(self, value: Any) -> bool:
        is_sent = isinstance(value, type) and value.__qualname__.partition('.')[0] in self.dump.sent
        return WHOLE.is_in_workers(value) if is_sent else super().is_in_workers(value)

    def find_definitions(self, futures: list[Any]) -> dict[str, Any]:
        """Return the variables to which the results of these futures may refer by name: see Main.is_in_workers ()."""
        values = {name: main_variables().get(name) for future in futures for name in future.variables}
        return {name: value for name, value in sorted(values.items()) if self.private.owns(value) and
                (self.initializes or isinstance(value, type)) and not self.private.is_in_workers(value)}

    def as_input(self, future: Any) -> Handle:
        """Pickle a result as its worker does, so that the keys of memoized calls do not depend on the timing."""
        self.begin(sent=future.variables)
        return future.as_input(self)

    def is_named(self, value: Any) -> bool:
        """Return whether to refer to a value by its variable. Loading a class again would reset its attributes.
        Variables must not refer to each other in a cycle."""
        dump, root = self.dump, self.dump.root
        if type(value) is object:
            return (dump.is_call or dump.is_variable) and value is not root
        if not self.owns(value) or self.is_in_workers(value):
            return False
        return dump.is_call or dump.is_variable and isinstance(value, type) and (
            not isinstance(root, type) or value in root.__mro__[1:])

    def reduce_other(self, value: Any) -> Any:
        dump, kind = self.dump, type(value)
        if dump.is_traced and issubclass(kind, NAMED) and not is_in_main(value):
            return id, (0,)
        if self.is_named(value):
            for name in (name for name, other in main_variables().copy().items() if other is value):
                dump.names[name] = None
                return load_variable, (name,)
        if kind is CACHED and self.owns(value) and not self.is_in_workers(value):
            return cache, (value.__wrapped__, value.cache_parameters())
        if kind.__eq__ is object.__eq__ and self.owns(kind) and not issubclass(kind, (enum.Enum, type)):
            dump.instances.add(id(value))
        return super().reduce_other(value)

    def begin(self, **state: Any) -> Dump:
        vars(self.dump).update({'is_call': False, 'is_variable': False, 'is_traced': False, 'root': None, 'names': {},
                                'sent': {}, 'instances': set(), **state})
        return self.dump

    def split(self, pickled: Pickled) -> Content:
        return self.blobs.split(pickled) if pickled.size >= SpoolShelf.least else (b''.join(pickled.parts), [])

    def visit(self, name: str, values: dict[str, Any], pickles: dict[str, Pickled], instances: set[int]) -> None:
        """Pickle a variable, and add it to `pickles` after those that it uses."""
        if name in values or name not in main_variables() or name in ('__name__', '__file__'):
            return
        value = values[name] = main_variables()[name]
        names = self.begin(is_variable=True, root=value, instances=instances).names
        if isinstance(value, type):  # pickling an instance adds this cache to the class, which is no change
            getattr(copyreg, '_slotnames')(value)
        try:
            pickled, last = dumps({name: value}, self), self.last.get(name)
        except (TypeError, RuntimeError, pickle.PicklingError) as error:
            error.args = f'{error} (in the global variable {name!r}, which a function of this call uses)',
            raise
        state = 0 if type(value) in ATOMS else id(value), self.split(pickled)
        if not last or last[1:] != state:
            is_first = self.first.pop(name, None) == id(value)
            outline = Outline() if is_first and self.guarded is not None else None
            digest, is_exact = (outline.of(value), outline.is_exact) if outline else (None, False)
            self.last[name] = Variable(Version(next(numbers), is_first, digest, is_exact), *state)
        for used in names:
            self.visit(used, values, pickles, instances)
        pickles[name] = pickled

    def trace(self, value: Any) -> dict[int, Any]:
        """Return the mutable objects in the pickle of a value, by id."""
        self.begin(is_variable=True, is_traced=True, root=value)
        pickler: Any = (self.cloud_pickler() or self.pickler)(Frames(), 5, buffer_callback=lambda _: None)
        pickler.dump(value)
        return {key: part for key, (_, part) in pickler.memo.copy().items()
                if type(part).__hash__ in (None, object.__hash__) and (is_in_main(part) or not isinstance(part, NAMED))}

    def find_groups(self, values: dict[str, Any]) -> list[tuple[set[str], Content]]:
        """Return those with more than one variable."""
        names = [name for name, value in values.items()
                 if type(value) not in (*ATOMS, object) and not isinstance(value, (type, types.ModuleType))]
        if (key := frozenset(self.last[name].version for name in names)) not in self.groupings:
            groups: list[tuple[set[str], dict[int, Any]]] = []
            for name in names if len(names) > 1 else ():
                members, parts = {name}, self.trace(values[name])
                for other in [group for group in groups if not group[1].keys().isdisjoint(parts.keys())]:
                    groups.remove(other)
                    members, parts = members | other[0], {**parts, **other[1]}
                groups.append((members, parts))
            if len(self.groupings) > GROUPINGS_MAX:
                self.groupings.clear()
            self.begin(is_variable=True)
            self.groupings[key] = [(members, self.split(dumps({name: values[name] for name in members}, self)))
                                   for members, _ in groups if len(members) > 1]
        return self.groupings[key]

    def pack(self, names: dict[str, None], series: object = None) -> tuple[Pickled, set[int]]:
        """Return the payload for namespace.py, as the only part, with all that the variables need; and their instances.
        Add the variables that these use to `names`. The calls of one `series` reuse it all until one is assigned."""
        known = self.series.get(series) if series else None
        if known and names.keys() <= known[0].keys() and \
                all(id(main_variables().get(name)) == identity for name, identity in known[0].items()):
            names.update(dict.fromkeys(known[0]))
            return known[1:]
        values, pickles, instances = dict[str, Any](), dict[str, Pickled](), set[int]()
        self.last = {name: last for name, last in self.last.items() if name in main_variables()}
        for name in names:
            self.visit(name, values, pickles, instances)
        names.update(dict.fromkeys(values))
        groups, entries, files = self.find_groups(values), {}, []
        for name in pickles:
            members, (data, blobs) = next((one for one in groups if name in one[0]), ({name}, self.last[name].content))
            files += (own := [handle.value.file for handle in blobs if handle.value.file])
            entries[min(members)] = {one: self.last[one].version for one in members}, data, [file.name for file in own]
        payload = pickle.dumps(list(entries.values()))
        if len(payload) > SMALL and (series or payload == self.payload[0] or len(payload) > SpoolShelf.sure):
            files.append(file := payload == self.payload[0] and self.payload[1] or self.spool.add_bytes(payload))
            self.payload, payload = (payload, file), pickle.dumps(file.name)
        else:
            self.payload = payload, None
        for file in files:
            file.is_blob = file.is_reused = True
        packed = Pickled([payload], len(payload), True, files, [], [], [], [])
        for pickled in pickles.values():
            for field in 'shared', 'awaited', 'mapped', 'modules':
                getattr(packed, field).extend(getattr(pickled, field))
        if series:
            self.series[series] = {name: id(main_variables().get(name)) for name in names}, packed, instances
        return packed, instances

    def dumps_shared(self, value: Any) -> tuple[Pickled, dict[str, None]]:
        """Return the pickle of a value that is no call, and the names of its variables."""
        names = self.begin().names
        return dumps(value, self), names

    def dumps_call(self, call: Any, memoize: object, series: object) -> tuple[Pickled, bytes, dict[str, None]]:
        """Return the pickle of a call, the payload of its variables, and their names."""
        try:
            dump = self.begin(is_call=True)
            pickled, names, arguments = dumps_call(call, self, memoize), dump.names, dump.instances
            for other in *pickled.shared, *pickled.awaited:  # their values may have functions, too
                names.update(other.variables)
            if not names:
                return pickled, b'', names
            with self.lock:
                packed, instances = self.pack(names, series)
                # A future belongs to the pickle of a call. An argument may be compared with a variable by identity.
                if packed.awaited or not self.initializes and not arguments.isdisjoint(instances):
                    self.begin()
                    pickled = dumps_call(call, self.private, memoize)
                    packed = self.pack(names := dict.fromkeys(self.find_definitions(pickled.awaited)))[0]
                    self.last.clear()  # since this pickle replaces the methods of its classes
                    if packed.awaited or not names:
                        return pickled, b'', {}
            return pickled._replace(by_value=True, shared=pickled.shared + packed.shared,
                                    mapped=pickled.mapped + packed.mapped,
                                    modules=packed.modules + pickled.modules), bytes(packed.parts[0]), names
        finally:
            self.begin()
