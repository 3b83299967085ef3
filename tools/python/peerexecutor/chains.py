"""Task fusion: a chain of short calls, as from `x = submit(step, x)`, is sent to one worker as a batch.

A result that only the next call can ever see is passed to that call in memory. At the submitter it is like a resident
value that was dropped: it has a lineage and no bytes. A worker may end the batch after any call, whose result is then
returned or stored as usual.

References are counted on attributes and items, since Python 3.14 no longer counts an argument that is a local name."""

import sys
import weakref
from typing import TYPE_CHECKING, Any, Callable, Optional

from .messages import size_of
from .pickles import dumps, loads
from .settings import DEFAULTS
from .window import SMALL, Window

if TYPE_CHECKING:
    from .calls import Call

CHAIN_S, CHAIN_MAX = 0.2, 128  # the run time and the calls of one batch
S_PER_BYTE, EXTRA_S_MAX = 20e-9, 2  # ten times what it takes to store a result, to checksum it and to load it
count_references: Callable[[object], int] = getattr(sys, 'getrefcount', lambda _: 0)  # includes its own argument


def limit_for(size: int) -> float:
    """Return how long a batch may run if its results have this size. The end of a batch is expensive for a large
    result. That cost also counts as run time, so under a fixed limit such calls would never seem short enough."""
    return CHAIN_S + min(size * S_PER_BYTE, EXTRA_S_MAX)


# ---- at the submitter ----

def is_plain(call: 'Call') -> bool:
    return call.options is DEFAULTS and not (call.is_local or call.is_alone or call.is_over or call.children)


def find_consumer(call: 'Call') -> Optional['Call']:
    """Return the call that waits only for this result, if nothing else can ever see the result.

    Then only the call and the dispatcher refer to the future, and only the future and the consumer to its handle. The
    future is checked first, since its holder could add a consumer."""
    consumer = call.value.consumer
    if not consumer or consumer.n_awaited != 1 or call.is_wanted or not call.future or \
            count_references(call.future) != 3 or call.future.is_observed() or \
            not call.future.handle or count_references(call.future.handle) != 3:
        return None
    others = [handle.value for handle in consumer.arguments if handle.value is not call.value]
    is_small = len(consumer.pickle) <= SMALL and all(
        value.data is not None and len(value.data) <= SMALL and not value.has_failed() for value in others)
    is_alike = consumer.lanes is call.lanes and consumer.files == call.files and is_plain(consumer)
    return consumer if is_small and is_alike else None


def extend(batch: list['Call'], window: Window, start: Callable[['Call'], bool]) -> None:
    """Append the chain that follows a single call, as far as its functions are known to be short.

    `start` returns False for a call that was cancelled."""
    first = batch[0]
    seconds = window.expect(first.kind)
    limit = limit_for(max((size_of(handle.value.reference) for handle in first.arguments if handle.value.reference),
                          default=0))
    while is_plain(first) and len(batch) < CHAIN_MAX and (consumer := find_consumer(batch[-1])):
        seconds += window.expect(consumer.kind)
        if seconds > limit or not start(consumer):
            return
        batch[-1].value.waiters = batch[-1].value.consumer = None
        consumer.n_awaited, consumer.weight, consumer.chain_inputs = 0, 0, first.arguments
        batch.append(consumer)


# ---- in the worker ----

def is_array(value: Any) -> bool:
    return type(value) is getattr(sys.modules.get('numpy'), 'ndarray', None)


def is_private_array(held: list[Any]) -> bool:
    """Return whether only this list refers to its item, and whether that is an array which equals its own copy."""
    if not is_array(held[0]) or held[0].dtype.hasobject:
        return False
    return held[0].flags.owndata and held[0].flags.forc and count_references(held[0]) == 2 and \
        not weakref.getweakrefcount(held[0])


def pass_on(held: list[Any]) -> tuple[Callable[[], Any], int]:
    """Return a function that gives the next call its copy of the result in `held`, and the size of that result.

    Nobody can tell an array that has no other reference from a copy."""
    if is_private_array(held):
        return held.pop, held[0].nbytes
    copy = bytearray().join(dumps(held[0]).parts)
    return lambda: loads(memoryview(copy)), len(copy)
