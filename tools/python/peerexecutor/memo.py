"""Memoized results, which the submitter keeps across runs: one file for each call, in the user's cache directory.

A file has HEAD, which ends with the version of the format, then the SHA-256 of the pickle, and the pickle. It gets
its name when it is complete. One that is damaged, or has another version, counts as missing."""

import contextlib
import functools
import hashlib
import os
import tempfile
import weakref
from typing import TYPE_CHECKING, Any, Optional

from .hosts import log
from .pickles import Pickled
from .settings import Options
from .spool import Shared, remove

if TYPE_CHECKING:
    from .calls import Call
    from .values import Value

HEAD = b'PXPYMEMO' + (1).to_bytes(4, 'big')
DIGEST_SIZE = 32
SIZE_MAX = 4 << 30  # bytes of all files; the least recently used ones are removed when an executor ends


def digest_of(*parts: object) -> bytes:
    return hashlib.sha256(ascii(parts).encode()).digest()


def digest_call(pickled: Pickled, options: Options) -> bytes:
    """Return what identifies the function and the arguments of a memoized call."""
    if not options.memoize:
        return b''
    digest = hashlib.sha256()
    for part in pickled.parts:
        digest.update(part)
    return digest.digest()


class Code:
    """Everything besides its arguments on which the result of a call may depend."""

    def __init__(self, origin: object, sources: dict[str, bytes], settings: object) -> None:
        self.origin, self.sources, self.settings = origin, sources, settings

    @functools.cached_property
    def digest(self) -> bytes:
        return digest_of(self.settings, sorted((path, hashlib.sha256(source).digest())
                                               for path, source in self.sources.items()))


class Memo:
    def __init__(self) -> None:
        cache = os.environ.get('XDG_CACHE_HOME', '')
        cache = cache if os.path.isabs(cache) else os.path.expanduser('~/.cache')
        self.directory = os.path.join(cache, 'peerexec/calls')
        self.digests: weakref.WeakKeyDictionary[Shared[Any], bytes] = weakref.WeakKeyDictionary()
        self.has_written = self.has_warned = False

    def digest_file(self, file: Shared[Any]) -> bytes:
        if file not in self.digests:
            digest = hashlib.sha256()
            with open(file.path, 'rb') as source:
                while chunk := source.read(1 << 20):
                    digest.update(chunk)
            self.digests[file] = digest.digest()
        return self.digests[file]

    def digest_value(self, value: 'Value') -> bytes:
        if not value.digest and value.data is not None:
            value.digest = hashlib.sha256(value.data).digest()
        elif not value.digest and value.file:
            value.digest = self.digest_file(value.file) + b''.join(map(self.digest_file, value.file.shared))
        return value.digest

    def find_key(self, call: 'Call') -> str:
        """The call's inputs are on this host."""
        version = call.options.memoize
        return digest_of(call.code.origin, version if isinstance(version, str) else call.code.digest,
                         call.digest,
                         [self.digest_file(file) for file in call.files[1:]],
                         [self.digest_value(handle.value) for handle in call.arguments[:-call.n_blobs or None]]).hex()

    def read(self, key: str) -> Optional[bytes]:
        with contextlib.suppress(OSError), open(os.path.join(self.directory, key), 'rb') as file:
            head, data = file.read(len(HEAD) + DIGEST_SIZE), file.read()
            if head == HEAD + hashlib.sha256(data).digest():
                with contextlib.suppress(OSError):
                    os.utime(file.fileno())
                return data
        return None

    def write(self, key: str, value: 'Value') -> None:
        path = ''
        try:
            data = value.read()
            os.makedirs(self.directory, 0o700, exist_ok=True)
            fd, path = tempfile.mkstemp(dir=self.directory)
            with open(fd, 'wb') as file:
                file.writelines([HEAD, hashlib.sha256(data).digest(), data])
            os.replace(path, os.path.join(self.directory, key))
            self.has_written = True
        except OSError as error:
            remove(path, os.getpid())
            if not self.has_warned:
                self.has_warned = True
                log.warning('peerexecutor: cannot memoize results in %s: %s; set XDG_CACHE_HOME to a directory with '
                            'room', self.directory, error.strerror)

    def trim(self) -> None:
        files, size = [], 0
        with contextlib.suppress(OSError):
            for entry in os.scandir(self.directory) if self.has_written else ():
                with contextlib.suppress(OSError):
                    files.append((entry.stat().st_mtime, entry.stat().st_size, entry.path))
        for _, own, path in sorted(files, reverse=True):
            if (size := size + own) > SIZE_MAX:
                remove(path, os.getpid())
