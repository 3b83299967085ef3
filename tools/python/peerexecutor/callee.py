"""Finds the user's function behind a library's wrapper, such as a batch of Dask's tasks. Warnings name that function,
and its aborts keep no other function local."""

import functools
import itertools
import os
import sys
import types
from typing import Any

from .base import is_chunk
from .paths import FUNCTION, SCALARS, find_reader
from .sources import attribute

OBJECTS_MAX, ITEMS_MAX = 64, 16  # that are visited for one call, and in one container
LEAVES, METHOD = SCALARS | {str, bytes}, types.MethodType
LIBRARIES = os.path.dirname(os.__file__) + '/', os.path.dirname(__file__) + '/'


@functools.lru_cache(1024)
def is_of_user(module: str) -> bool:
    """Installed packages and the standard library are not the user's."""
    path = str(attribute(sys.modules.get(module), '__file__') or '')
    return module == '__main__' or bool(path) and not path.startswith(LIBRARIES) and '-packages/' not in path


def find_callee(function: Any, args: tuple[Any, ...], kwargs: dict[str, Any]) -> Any:
    """Return the user's function that is nearest to the top of a call, or else the call's own function."""
    called = function.args[0] if is_chunk(function) else function
    if type(called) is FUNCTION and is_of_user(called.__module__):
        return function
    queue = [function, *args[:ITEMS_MAX], *kwargs.values()]
    try:
        for value in queue:
            kind: Any = type(value)
            if kind in LEAVES:
                continue
            if kind is METHOD:
                queue.append(value.__func__)
            if kind is FUNCTION and is_of_user(value.__module__):
                return value
            if len(queue) < OBJECTS_MAX:
                queue += [item for item in itertools.islice(find_reader(kind)(value), ITEMS_MAX)
                          if type(item) not in LEAVES]
    except RuntimeError:  # another thread has changed a container
        pass
    return function
