"""Tells the host for which pattern a call lists a directory, so that only the matching names can restart the call.

While a thread is inside `glob.glob ()`, `glob.iglob ()` or `Path.glob ()`, it keeps a memory file open whose name has
the pattern. The host finds that name in /proc (src/commands/worker/patterns.c). Without it, all names count."""

import contextlib
import functools
import glob
import os
import pathlib
import threading
from typing import Any, Iterator

standard_iglob, standard_path_glob = glob.iglob, pathlib.Path.glob


def create(name: bytes) -> int:
    if hasattr(os, 'memfd_create'):
        return os.memfd_create(os.fsdecode(name))
    import ctypes  # for the builds of conda
    return int(ctypes.CDLL(None).memfd_create(name, 1))  # MFD_CLOEXEC


def announce(pattern: Any, paths: Iterator[Any]) -> Iterator[Any]:
    """The file is closed whenever the caller runs, since the caller may list directories for other purposes."""
    while True:
        with contextlib.ExitStack() as stack:
            with contextlib.suppress(Exception):
                name = b'peerexec-glob %d %s/' % (threading.get_native_id(), os.fsencode(pattern))
                stack.enter_context(open(create(name.replace(b'\\', b'\\\\')), 'rb', 0))
            if (path := next(paths, None)) is None:
                return
        yield path
        if not glob.has_magic(os.path.dirname(pattern)):  # the only directory has been listed
            yield from paths


@functools.wraps(standard_iglob)
def iglob(pathname: Any, **options: Any) -> Iterator[Any]:
    return announce(pathname, standard_iglob(pathname, **options))


@functools.wraps(standard_path_glob)
def path_glob(self: pathlib.Path, pattern: Any, **options: Any) -> Iterator[Any]:
    paths = standard_path_glob(self, pattern, **options)
    return paths if options or type(self) is not pathlib.PosixPath else announce(pattern, paths)


def install() -> None:
    """`glob.glob ()` calls `glob.iglob ()`."""
    setattr(glob, 'iglob', iglob)
    setattr(pathlib.Path, 'glob', path_glob)
