"""Postpones the comparisons of a large array that a joblib loop passes to many short calls.

loky takes such an array to be constant during a loop. We still compare it with the copy that was sent, but spend at
most a tenth of the time on that. In between, the same memory with the same sample counts as unchanged. The next
comparison, at the latest at the end of the loop, shows whether that was true."""

import time
from typing import Any, Callable, Optional, Sequence

from .notices import notify
from .pickles import Part

PATIENCE = 9         # times the duration of a comparison, until the next one
LEAST_BYTES = 4 << 20
Compare = Callable[[Any, Sequence[Part]], bool]


class Entry:
    __slots__ = 'blob', 'view', 'until', 'was_trusted'

    def __init__(self, blob: Any, view: Part, until: float) -> None:
        self.blob, self.view, self.until, self.was_trusted = blob, view, until, False


def locate(parts: Sequence[Part]) -> Optional[tuple[int, int]]:
    """Return the address and size of an array's memory."""
    view = parts[0]
    if len(parts) > 1 or not isinstance(view, memoryview) or len(view) < LEAST_BYTES:
        return None
    interface = getattr(view.obj, '__array_interface__', None)
    return interface and (interface['data'][0], len(view))


class Trust:
    def __init__(self) -> None:
        self.entries: dict[tuple[int, int], Entry] = {}  # each keeps its memory from being reused
        self.has_warned = False

    def check(self, entry: Entry, compare: Compare) -> bool:
        is_same = compare(entry.blob, [entry.view])
        if not is_same and entry.was_trusted and not self.has_warned:
            self.has_warned = True
            notify(f'an array of {len(entry.view) / 1e6:.0f} MB was changed during a joblib loop, and some calls may '
                   'have got its earlier content, as with loky: pass a copy, or change it between two loops')
        return is_same

    def has(self, blob: Any, parts: Sequence[Part], compare: Compare) -> bool:
        """Return whether a blob with the same sample counts as these bytes."""
        began, place = time.monotonic(), locate(parts)
        if not place:
            return compare(blob, parts)
        entry = self.entries.get(place)
        if entry and entry.blob is blob and began < entry.until:
            entry.was_trusted = True
            return True
        if entry and entry.blob is blob:
            del self.entries[place]
        else:
            entry = Entry(blob, parts[0], 0)
        if not self.check(entry, compare):
            return False
        self.add(blob, parts, began)
        return True

    def add(self, blob: Any, parts: Sequence[Part], began: float) -> None:
        """Since `began`, these bytes were compared with the blob, or written to it."""
        if place := locate(parts):
            now = time.monotonic()
            self.entries[place] = Entry(blob, parts[0], now + PATIENCE * (now - began))

    def confirm(self, compare: Compare, everything: bool = False) -> None:
        """Compare and forget the arrays that were not used again in time."""
        now = time.monotonic()
        for place, entry in list(self.entries.items()):
            if everything or now > entry.until + 1:
                del self.entries[place]
                if entry.was_trusted:
                    self.check(entry, compare)
