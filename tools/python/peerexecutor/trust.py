"""Postpones the comparisons of a large array that a joblib loop passes to many short calls.

loky takes such an array to be constant during a loop. We still compare it with the copy that was sent, but spend at
most a tenth of the time on that. In between, the same memory with the same sample counts as unchanged. The next
comparison, at the latest at the end of the loop, shows whether that was true. An array that was seen to change is
compared each time."""

import time
import weakref
from typing import Any, Callable, Optional, Sequence

from .notices import notify
from .pickles import Part

PATIENCE = 9  # times the duration of a comparison, until the next one
UNUSED_S = 1  # after that time, for which an array may be used again before it is compared and released
LEAST_BYTES = 4 << 20
Compare = Callable[[Any, Sequence[Part]], bool]
Place = tuple[int, int]  # an address and a size


class Entry:
    """It keeps neither the array nor its blob alive, unless a comparison is due."""
    __slots__ = 'owner', 'blob', 'until', 'unconfirmed'

    def __init__(self, owner: Any, blob: Any, until: float) -> None:
        self.owner, self.blob, self.until = weakref.ref(owner), weakref.ref(blob), until
        self.unconfirmed: Optional[tuple[Any, Part]] = None  # the blob and the memory that counted as equal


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
    def __init__(self) -> None:
        self.entries: dict[Place, Entry] = {}
        self.has_warned = False

    def note_change(self, place: Place) -> None:
        entry = self.entries[place]
        if entry.unconfirmed and not self.has_warned:
            self.has_warned = True
            notify(f'an array of {place[1] / 1e6:.0f} MB was changed during a joblib loop, and some calls may have got '
                   'its earlier content, as with loky: pass a copy, or change it between two loops')
        entry.until, entry.unconfirmed = -1, None

    def find(self, place: Place, owner: Any) -> Optional[Entry]:
        entry = self.entries.get(place)
        return entry if entry and entry.owner() is owner else None

    def has(self, blob: Any, parts: Sequence[Part], compare: Compare) -> bool:
        """Return whether a blob with the same sample counts as these bytes."""
        began, found = time.monotonic(), locate(parts)
        if found and (entry := self.find(*found)) and entry.blob() is blob and began < entry.until:
            entry.unconfirmed = blob, parts[0]
            return True
        if is_equal := compare(blob, parts):
            self.add(blob, parts, began)
        return is_equal

    def add(self, blob: Any, parts: Sequence[Part], began: float) -> None:
        """Since `began`, these bytes were compared with the blob, or written to it."""
        if not (found := locate(parts)):
            return
        if (entry := self.find(*found)) and entry.blob() is not blob:
            self.note_change(found[0])
        if not entry or entry.until >= 0:
            now = time.monotonic()
            self.entries[found[0]] = Entry(found[1], blob, now + PATIENCE * (now - began))

    def confirm(self, compare: Compare, is_over: bool = False) -> None:
        """Compare the arrays that were not used again in time. At the end of the loop, forget all."""
        now = time.monotonic()
        for place, entry in list(self.entries.items()):
            if entry.unconfirmed and (is_over or now > entry.until + UNUSED_S):
                if not compare(entry.unconfirmed[0], entry.unconfirmed[1:]):
                    self.note_change(place)
                entry.unconfirmed = None
            if is_over or entry.owner() is None:
                del self.entries[place]
