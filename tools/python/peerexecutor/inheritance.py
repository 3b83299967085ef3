"""A worker's side of variables.py: takes the values that were sent, and reports those that differ.

Each variable is examined once, before any call that uses it: after the script, or after its module is imported. What
the initializer sets is meant to be the worker's own."""

import contextlib
import contextvars
import re
import sys
from typing import Any, Iterator, Optional

from .interpreter import RECURSION_LIMIT, SETTINGS, read_settings, write_settings
from .namespace import Namespace
from .outlines import Outline
from .paths import FUNCTION
from .pickles import loads
from .reads import ABSENT, MAINS, Key, label_of, look_up, name_of_module, namespace_of, resolve
from .spool import load_copy
from .threads import attributes_of
from .variables import SETTING, Expectation


def describe(key: Key, expected: Expectation, is_missing: bool = False) -> str:
    if key[0] == SETTING:
        subject, advice = f'{key[1]}: workers have another setting than your process', 'inherit=True'
    else:
        subject = f'the variable {label_of(key)!r} ' + (
            'does not exist in the workers' if is_missing else 'has another value in the workers than in your process')
        advice = f'inherit=[{label_of(key)!r}]'
    if expected.obstacle:
        return f'{subject}, and yours cannot be sent ({expected.obstacle}); set it in an initializer'
    cause = 'run your script again without its main block' if sys.modules[MAINS[0]].__name__ == MAINS[1] else \
        'import your modules again, and run no cell of your notebook and no code of your session'
    return f'{subject}, because workers are not forked, but {cause}; to send yours, pass {advice}; if each is to ' \
        'keep its own, pass inherit=False'


def fill(holder: Any, content: Any) -> None:
    """The reverse of outlines.content_of ()."""
    if type(holder) is FUNCTION:
        holder.__defaults__, holder.__kwdefaults__, holder.__dict__, cells = content
        for index, value in cells.items():
            (holder.__closure__ or ())[index].cell_contents = value
    elif not isinstance(holder, contextvars.ContextVar):
        attributes_of(holder).update(content)
    elif content:
        holder.set(content[0])


class Inheritance:
    def __init__(self, notices: list[str], namespace: Namespace) -> None:
        self.notices, self.namespace, self.root = notices, namespace, ''
        self.known: dict[Key, Expectation] = {}
        self.pending: dict[Key, Expectation] = {}  # their modules are not imported
        self.missing: dict[str, Key] = {}          # by their last names; a call that reads one fails
        self.loaded: dict[str, Any] = {}           # by the names of their files
        self.initialized: set[Key] = set()
        self.doubts: Optional[dict[Key, int]] = None  # during the initializer: differences, with our outlines

    def expect(self, expected: dict[Key, tuple[Any, ...]], root: str) -> None:
        """A setting comes a second time when a later function makes it matter. Its value is taken only once."""
        self.root = root
        for key, expectation in zip(expected, map(Expectation._make, expected.values())):
            if key not in self.known or key in self.pending:
                self.known[key] = self.pending[key] = expectation
            elif expectation.matters and not self.known[key].matters:
                self.known[key] = self.pending[key] = expectation._replace(value=b'')

    def forget(self, modules: set[str]) -> None:
        self.known = {key: known for key, known in self.known.items() if key[0] not in modules}

    def outline(self, key: Key, outline: Optional[Outline] = None) -> Optional[int]:
        """Return None if the variable does not exist."""
        outline = outline or Outline(self.root)
        if key[0] != SETTING:
            return None if (value := look_up(key)) is ABSENT else outline.of(value)
        found = read_settings([key[1]])
        return outline.of(SETTINGS[key[1]].outline(found[key[1]])) if found else None

    def take(self, key: Key, sent: Any) -> None:
        if isinstance(sent, str) and sent not in self.loaded:
            self.loaded[sent] = load_copy(sent)
        values, content = self.loaded[sent] if isinstance(sent, str) else loads(memoryview(bytearray(sent)))
        if key[0] == SETTING:
            return write_settings({key[1]: values[0]})
        if values and look_up(key) is not values[0]:
            setattr(*resolve(key), values[0])
        if content is not None:
            fill(look_up(key), content)

    def examine(self, key: Key, expected: Expectation) -> None:
        """Settings and functions are compared again after they were taken, since that may have no effect."""
        ours = self.outline(key, outline := Outline(self.root))
        if key[0] == MAINS[0]:
            self.namespace.outlines.setdefault(key[1], ours)
        if expected.value and (expected.proof is None or (ours, outline.proof()) != (expected.outline, expected.proof)):
            try:
                self.take(key, expected.value)
                if key[0] != SETTING and type(look_up(key)) is not FUNCTION:
                    return
                ours, obstacle = self.outline(key), 'a worker cannot take it'
            except Exception as error:
                obstacle = f'{type(error).__name__}: {error}'[:200]
            expected = self.known[key] = expected._replace(obstacle=obstacle)
        if ours == expected.outline or not expected.matters:
            pass
        elif ours is None:
            self.missing[key[1].rpartition('.')[2]] = key
        elif self.doubts is not None:
            self.doubts[key] = ours
        else:
            self.notices.append(describe(key, expected))

    def list_due(self) -> list[Key]:
        return [key for key in self.pending if (key[0] or SETTINGS[key[1]].module) in sys.modules]

    def settle(self) -> None:
        """Unpickling a value may import further modules."""
        while due := self.list_due():
            for key in due:
                if (expected := self.pending.pop(key, None)) and key not in self.initialized:
                    self.examine(key, expected)

    @contextlib.contextmanager
    def initialize(self) -> Iterator[None]:
        """The block runs the initializer."""
        self.doubts = {}
        self.settle()
        before = {name: dict(namespace_of(module)) for name, module in sys.modules.copy().items()
                  if name_of_module(name) == name}
        settings = read_settings([key[1] for key in self.known if key[0] == SETTING])
        try:
            yield
        finally:
            doubts, self.doubts = self.doubts, None
        self.namespace.note_initializer(before[MAINS[0]])
        for name, old in before.items():
            self.initialized.update((name, variable) for variable, value in namespace_of(sys.modules.get(name)).items()
                                    if old.get(variable, ABSENT) is not value)
        self.initialized.update((SETTING, name) for name, value in read_settings(list(settings)).items()
                                if value != settings[name])
        self.notices += [describe(key, self.known[key]) for key, ours in doubts.items()
                         if key not in self.initialized and self.outline(key) == ours]

    def explain(self, error: BaseException) -> None:
        """A call has failed. Report a difference that may be the cause."""
        if isinstance(error, (NameError, AttributeError)):
            name = re.search(r"(?:name|attribute) '(\w+)'", str(error))
            if name and (key := self.missing.get(name[1])) and key in self.known:
                self.notices.append(describe(key, self.known[key], True))
        elif isinstance(error, RecursionError) and (expected := self.known.get(limit := (SETTING, RECURSION_LIMIT))):
            if expected.outline != self.outline(limit):
                self.notices.append(describe(limit, expected))
