"""Spares the comparisons of a large array that a joblib loop passes to many short calls.

That is safe only if the script cannot change the array between two calls, so the loop's iterable must run none of its
code. Then the same memory with the same sample counts as unchanged. Another thread or a property could still write to
the array, which a comparison at the end of the loop reports."""

import dis
import types
import weakref
from typing import Any, Callable, Optional, Sequence

from .notices import notify
from .pickles import Part

LEAST_BYTES = 4 << 20
# A generator expression holds an iterator, or in Python 3.15 the iterable itself.
INERT = {type(each) for items in ([], (), range(0), set[int](), {}, {}.keys(), {}.values(), {}.items())
         for each in (items, iter(items))}
Compare = Callable[[Any, Sequence[Part]], bool]
Place = tuple[int, int]  # an address and a size


def is_inert(items: Any) -> bool:
    """Return whether iterating runs no function of the script, as in `(delayed(f)(x, i) for i in range(n))`."""
    if type(items) in (enumerate, zip):
        return all(type(source) is int or is_inert(source) for source in items.__reduce__()[1])
    if not isinstance(items, types.GeneratorType) or items.gi_code.co_name != '<genexpr>' or not items.gi_frame:
        return type(items) in INERT
    code = items.gi_code
    steps = [step.opname[:4] for step in dis.get_instructions(code)
             if step.opname.startswith(('FOR_ITER', 'CALL', 'BINARY')) and 'INTRINSIC' not in step.opname]
    return steps == ['FOR_', 'CALL', 'CALL'] and 'delayed' in code.co_names + code.co_freevars and \
        is_inert(items.gi_frame.f_locals.get('.0'))


def locate(parts: Sequence[Part]) -> Optional[tuple[Place, Any]]:
    """Return the memory of an array, and the array that keeps it from being reused."""
    view = parts[0]
    if len(parts) > 1 or not isinstance(view, memoryview) or len(view) < LEAST_BYTES:
        return None
    owner: Any = view.obj
    if not (interface := getattr(owner, '__array_interface__', None)):
        return None
    while hasattr(getattr(owner, 'base', None), '__array_interface__'):
        owner = owner.base
    return (interface['data'][0], len(view)), owner


class Trust:
    """Lasts for one loop."""

    def __init__(self) -> None:
        self.known: dict[Place, tuple[weakref.ref[Any], weakref.ref[Any]]] = {}  # the array, and its blob
        self.assumed: dict[Place, tuple[Any, Sequence[Part]]] = {}  # a blob, and the memory that counted as equal

    def add(self, blob: Any, parts: Sequence[Part]) -> None:
        """These bytes were compared with the blob, or written to it."""
        if found := locate(parts):
            self.known[found[0]] = weakref.ref(found[1]), weakref.ref(blob)

    def has(self, blob: Any, parts: Sequence[Part], compare: Compare) -> bool:
        """Return whether a blob with the same sample counts as these bytes."""
        if (found := locate(parts)) and (known := self.known.get(found[0])) and \
                known[0]() is found[1] and known[1]() is blob:
            self.assumed[found[0]] = blob, parts
            return True
        if is_equal := compare(blob, parts):
            self.add(blob, parts)
        return is_equal

    def confirm(self, compare: Compare) -> None:
        if not all(compare(blob, parts) for blob, parts in self.assumed.values()):
            notify('a large array was changed during a joblib loop, and some calls may have got its earlier content, '
                   'as with loky: pass a copy, or change it between two loops')
