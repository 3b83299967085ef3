"""The state of the process that a call keeps while it waits for subtasks, and other calls run in its worker.

A call that starts meanwhile must not see that state either. It gets the directory and the environment with which the
waiting call started, and newly seeded generators: with the old state, both calls would draw the same numbers.
threads.py does the same for the settings of the interpreter."""

import contextlib
import os
import random
import sys
from typing import Any, NamedTuple, Optional

VARIABLES: dict[bytes, bytes] = getattr(os.environb, '_data')  # compared and copied 100 times faster than os.environ


class Origin(NamedTuple):
    """The state in which a call has started."""
    directory: str
    variables: dict[bytes, bytes]


def find_directory() -> str:
    try:
        return os.getcwd()
    except OSError:  # it has been removed
        return ''


def find_origin(last: Optional[Origin]) -> Origin:
    """Every call pays for this, so it copies nothing unless the last call has changed something."""
    directory = find_directory()
    if last and last.directory == directory and last.variables == VARIABLES:
        return last
    return Origin(directory, dict(VARIABLES))


def set_directory(directory: str) -> None:
    if directory != find_directory():
        with contextlib.suppress(OSError):
            os.chdir(directory)


def set_variables(variables: dict[bytes, bytes]) -> None:
    if variables != VARIABLES:
        for name in VARIABLES.keys() - variables.keys():
            del os.environb[name]
        os.environb.update(variables.items() - VARIABLES.items())


def find_numpy_random() -> Any:
    module = sys.modules.get('numpy.random')
    return module if hasattr(module, 'get_state') else None


def reseed_numpy() -> None:
    if numpy_random := find_numpy_random():
        numpy_random.seed(memoryview(os.urandom(16)).cast('I').tolist())


def find_torch_generator() -> Any:
    return getattr(sys.modules.get('torch'), 'default_generator', None)


def start_afresh(origin: Origin) -> None:
    set_directory(origin.directory)
    set_variables(origin.variables)
    random.seed(os.urandom(16))
    reseed_numpy()
    if generator := find_torch_generator():
        generator.seed()


class Context:
    """The present state, for one restore ()."""

    def __init__(self, origin: Origin) -> None:
        self.directory, self.variables = find_origin(origin)
        self.descriptor = -1  # of a directory that the call has entered, and that a subtask may rename
        if self.directory != origin.directory:
            with contextlib.suppress(OSError):
                self.descriptor = os.open('.', os.O_PATH)
        self.random = random.getstate()
        numpy_random = find_numpy_random()
        self.numpy_state = numpy_random and numpy_random.get_state(legacy=False)
        self.bit_generator = numpy_random.get_bit_generator() if hasattr(numpy_random, 'get_bit_generator') else None
        generator = find_torch_generator()
        self.torch_state = generator and generator.get_state()

    def restore(self) -> None:
        if self.descriptor < 0:
            set_directory(self.directory)
        else:
            with contextlib.suppress(OSError):
                os.fchdir(self.descriptor)
            os.close(self.descriptor)
        set_variables(self.variables)
        random.setstate(self.random)
        if self.torch_state is not None:
            find_torch_generator().set_state(self.torch_state)
        if not self.numpy_state:  # another call may have imported and seeded it
            return reseed_numpy()
        numpy_random = find_numpy_random()
        if self.bit_generator:
            numpy_random.set_bit_generator(self.bit_generator)
        numpy_random.set_state(self.numpy_state)
