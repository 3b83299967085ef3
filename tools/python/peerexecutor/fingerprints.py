"""Digests of pickles that are the same in every session, for the keys of memoized calls.

Equal calls have different pickles in two sessions. The pickle has the file names and line numbers of a notebook's
cells, a random id for each class that cloudpickle sends by value, sets in the order of their hashes, and the names of
shared objects, which count the calls of share (). So the pickle is loaded as a tree of terms, in which each constructor
is only recorded, and that tree is digested without these accidents. Nothing is imported, and no code of the user runs.

Two pickles of different values must never get one digest. The converse only costs a recomputation."""

import hashlib
import io
import marshal
import pickle
import re
from typing import Any, Iterable, NamedTuple, Optional, Sequence

ATOMS = frozenset([type(None), bool, int, float, str, bytes])
ACCIDENTS = b'cloudpickle', b'load_shared', b'\x8f\x94', b'\x91\x94'  # the last two begin a set and end a frozenset
TRACKED = '_make_skeleton_class', '_make_skeleton_enum', '_make_typevar'  # constructors that get a random id
SHARED = (f'{__package__}.spool', 'load_shared'), (f'{__package__}.memmaps', 'load_shared_memmap')
TRANSPARENT = (f'{__package__}.namespace', 'ignore'), (f'{__package__}.namespace', 'main_variables')
SETTERS = '_function_setstate', '_class_setstate'
# Caches that Python adds to a class, its line, and the submodules that happen to be imported.
IGNORED = '__slotnames__', '__firstlineno__', '_cloudpickle_submodules'


class Fingerprint(NamedTuple):
    digest: bytes           # empty = the pickle has no accidents, so the digest of its bytes serves
    class_ids: list[bytes]  # the random ones, in an order that is the same in every session
    words: list[str]        # in the names of globals and in code: among them are all modules that it imports
    shared: list[str]       # the names of the shared objects, whose contents the digest does not cover


class Term:
    """An object, as the calls that would build it."""

    def __new__(cls, *args: Any, **kwargs: Any) -> 'Term':
        made = super().__new__(cls)
        made.maker, made.args, made.changes = cls, args, [('keywords', kwargs)] if kwargs else []
        return made

    maker: Any
    args: tuple[Any, ...]
    changes: list[tuple[Any, ...]]

    def __call__(self, *args: Any) -> 'Term':
        made = Term(*args)
        made.maker = self
        return made

    def __setstate__(self, state: Any) -> None:
        self.changes.append(('state', state))

    def __setitem__(self, key: Any, value: Any) -> None:
        self.changes.append(('item', key, value))

    def extend(self, items: list[Any]) -> None:
        self.changes.append(('items', items))


class Name(type):
    """A global, or a class that is sent by value. It is a type, since a pickle may create instances of it."""
    loader: 'Loader'
    path: tuple[str, str]
    builtin: str  # the name, if the global is one of cloudpickle's
    term: Optional[Term] = None

    def __call__(cls, *args: Any) -> Any:
        if cls.path in TRANSPARENT:
            return args[0]
        made = super().__call__(*args)
        if cls.builtin in SETTERS:
            return (args[0].term if isinstance(args[0], Name) else args[0]).changes.append(('definition', args[1]))
        cls.loader.calls.append(made)
        return cls.loader.make_name(('', ''), made) if cls.builtin in TRACKED else made


class Loader(pickle.Unpickler):
    def __init__(self, stream: bytes, buffers: Sequence[memoryview]) -> None:
        self.names: dict[tuple[str, str], Name] = {}
        self.calls: list[Term] = []
        super().__init__(io.BytesIO(stream), buffers=buffers)

    def make_name(self, path: tuple[str, str], term: Optional[Term] = None) -> Name:
        builtin = path[1] if 'cloudpickle' in path[0].split('.') else ''
        return Name('Name', (Term,), {'loader': self, 'path': path, 'builtin': builtin, 'term': term})

    def find_class(self, module: str, name: str) -> Name:
        if (module, name) not in self.names:
            self.names[module, name] = self.make_name((module, name))
        return self.names[module, name]

    def persistent_load(self, pid: Any) -> Term:
        return Term('persistent', pid)


def is_made_by(value: Any, builtin: str) -> bool:
    return isinstance(value, Term) and getattr(value.maker, 'builtin', '') == builtin


def is_code(value: Any) -> bool:
    return isinstance(value, Term) and is_made_by(value.maker, '_builtin_type') and value.maker.args == ('CodeType',)


def without_position(code: tuple[Any, ...]) -> list[Any]:
    """In the arguments of CodeType, the file is the first string, and the line and its table follow the last one."""
    strings = [index for index, value in enumerate(code) if type(value) is str]
    return [value for index, value in enumerate(code) if index not in (strings[0], strings[-1] + 1, strings[-1] + 2)]


def outline(value: Any, depth: int = 8) -> str:
    """Return a key that sorts the members of a set in the same way in every session."""
    if type(value) in ATOMS:
        return ascii(value)
    if isinstance(value, Name):
        return ascii([name for name in value.term.args[:2] if type(name) is str] if value.term else value.path)
    if not depth or is_code(value):
        return ''
    items = [value.maker, *value.args, *value.changes] if isinstance(value, Term) else \
        value.items() if type(value) is dict else value if type(value) in (tuple, list, set, frozenset) else ()
    parts = [outline(item, depth - 1) for item in items]
    return f'({",".join(sorted(parts) if type(value) in (set, frozenset) else parts)})'


def digest_parts(tag: str, parts: Iterable[bytes]) -> bytes:
    return hashlib.sha256(marshal.dumps((tag, *parts), 2)).digest()


class Walk:
    """`has_version`: the user's version string stands for the code of named functions, as it does in a script.

    It matters whether two references lead to one mutable object, except within a class: loading a result that has an
    instance replaces the class's attributes by copies, which share nothing with the rest of the session."""

    def __init__(self, has_version: bool) -> None:
        self.has_version = has_version
        self.scope, self.has_accidents = 0, False  # the scope is the id of the class that is being digested
        # By id and scope, each with its object, so that the id is not reused:
        self.numbers: dict[tuple[int, int], tuple[int, Any]] = {}  # of objects whose identity matters
        self.digests: dict[tuple[int, int], tuple[bytes, Any]] = {}  # of the others
        self.class_ids: list[bytes] = []
        self.words: set[str] = set()
        self.shared: list[str] = []
        self.seen: set[int] = set()  # the ids of terms

    def each(self, tag: str, values: Iterable[Any]) -> bytes:
        values = list(values)
        if ATOMS.issuperset(map(type, values)):
            return hashlib.sha256(marshal.dumps([tag, values], 2)).digest()  # version 2 does not record identities
        return digest_parts(tag, map(self.digest, values))

    def members(self, value: Any) -> bytes:
        self.has_accidents = True
        return self.each(type(value).__name__, sorted(value, key=outline))

    def namespace(self, names: dict[str, Any]) -> bytes:
        names = {name: value for name, value in names.items()
                 if name not in IGNORED and not (name == '__annotations__' and not value)}
        return digest_parts('namespace', [
            self.namespace(value) if name == '__globals__' else self.members(value) if name == '_abc_impl' else
            self.digest(value) for name, value in sorted(names.items())] + [self.each('names', sorted(names))])

    def add_words(self, values: Iterable[Any]) -> None:
        for value in values:
            if type(value) is str:
                self.words.update(re.findall(r'\w+', value))
            elif type(value) in (tuple, frozenset):
                self.add_words(value)

    def function(self, term: Term) -> bytes:
        (_, (attributes, slots)), = term.changes
        code, module, *rest = term.args
        name = slots['__qualname__']
        is_named = name.isidentifier() and set([text for text in code.args if type(text) is str][1:]) == {name}
        if not self.has_version or self.scope or not is_named:
            return digest_parts('function', [self.each('', [code, *rest]),
                                             *map(self.namespace, [module, attributes, slots])])
        variables = {name: value for name, value in slots['__globals__'].items() if not is_made_by(value, 'subimport')}
        kept = {name: slots[name] for name in ('__module__', '__qualname__', '__defaults__', '__kwdefaults__',
                                               '__closure__')}
        own = {name: value for name, value in attributes.items() if name != '_peerexecutor_options'}
        return digest_parts('versioned', map(self.namespace, [variables, kept, own]))

    def definition(self, term: Term) -> bytes:
        """Loading a result redefines the methods of its class, so no version may stand for their code."""
        outer, self.scope = self.scope, id(term)
        at = max(index for index, value in enumerate(term.args) if type(value) is str)
        if not re.fullmatch('[0-9a-f]{32}', term.args[at]):
            raise ValueError('this version of cloudpickle is not supported')
        self.class_ids.append(term.args[at].encode())
        parts = [self.each('', [term.maker, *term.args[:at], *term.args[at + 1:]]),
                 *(self.namespace(names) for _, state in term.changes for names in state)]
        self.scope = outer
        return digest_parts('class', parts)

    def term(self, term: Term) -> bytes:
        self.seen.add(id(term))
        builtin = getattr(term.maker, 'builtin', '')
        self.has_accidents |= builtin in (*TRACKED, '_make_function') or is_code(term)
        if builtin in TRACKED:
            return self.definition(term)
        if builtin == '_make_function':
            return self.function(term)
        if is_code(term):
            self.add_words(code := without_position(term.args))
            return self.each('code', code)
        if builtin == 'subimport':
            self.add_words(term.args)
        if isinstance(term.maker, Name) and term.maker.path in SHARED:
            self.has_accidents = True
            self.shared += term.args
            return digest_parts('shared', [b'%d' % self.shared.index(*term.args)])
        return self.each('term', [term.maker, term.args, *term.changes])

    def digest(self, value: Any) -> bytes:
        kind = type(value)
        if kind in ATOMS:
            return marshal.dumps(value, 2)
        if kind is Name and not value.term:
            return marshal.dumps(value.path, 2)
        if kind is memoryview:
            return digest_parts('buffer', [hashlib.sha256(value).digest()])
        key = id(value), 0 if kind is Name else self.scope
        if key in self.numbers:
            return digest_parts('again', [b'%d' % self.numbers[key][0]])
        if key in self.digests:
            return self.digests[key][0]
        n_before = len(self.numbers)
        if kind is Name or is_made_by(value, '_make_function') or not (self.scope or kind in (tuple, frozenset)):
            self.numbers[key] = n_before, value
        digest = self.members(value) if kind is set or kind is frozenset else \
            digest_parts('dict', [self.each('', value), self.each('', value.values())]) if kind is dict else \
            self.each(kind.__name__, value) if kind is tuple or kind is list else \
            self.each('bytearray', [bytes(value)]) if kind is bytearray else \
            self.term(value.term if kind is Name else value)
        if len(self.numbers) == n_before:
            self.digests[key] = digest, value
        return digest


def find_fingerprint(stream: bytes, buffers: Sequence[memoryview], has_version: bool,
                     has_definitions: bool = False) -> Fingerprint:
    """`has_definitions`: workers have copies of the classes of `__main__`, so their pickles share other strings."""
    loader, walk = Loader(stream, buffers), Walk(has_version)
    walk.has_accidents = has_definitions and b'__main__' in stream
    try:
        root, digest = loader.load(), b''
        if walk.has_accidents or any(mark in stream for mark in ACCIDENTS):
            digest = walk.digest(root)
            # The result of a state setter is discarded, and so is not reached from the root.
            effects = [call for call in loader.calls if id(call) not in walk.seen and len(call.args) == 2 and
                       id(call.args[0]) in walk.seen and not call.maker.builtin]
            digest = digest_parts('pickle', [digest, *map(walk.digest, effects)])
    except Exception:  # the pickle is nested too deeply, or is of an unknown form
        return Fingerprint(b'', [], ['__import__'], [])
    finally:
        loader.calls.clear()  # these and the memo would keep the buffers until the next garbage collection
        getattr(loader, 'memo').clear()
    walk.add_words(module for module, _ in loader.names)
    return Fingerprint(digest if walk.has_accidents else b'', walk.class_ids, sorted(walk.words), walk.shared)
