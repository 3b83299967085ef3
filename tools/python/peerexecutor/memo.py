"""Memoized results, which the submitter keeps across runs: one file for each call, in the user's cache directory.

A file has HEAD, which ends with the version of the format, then the SHA-256 of the pickle, and the pickle. It gets
its name when it is complete. One that is damaged, or has another version, counts as missing.

A call is stored under a key that is the same in every session (fingerprints.py). Release 0.4.0 digested the bytes of
the pickles instead. That key is looked up too if it covers the call's modules, and for most calls the two are equal."""

import contextlib
import functools
import hashlib
import marshal
import os
import re
import sys
import tempfile
import weakref
from typing import TYPE_CHECKING, Any, Optional, Union

from .fingerprints import Fingerprint, find_fingerprint
from .imports import Imports
from .notices import notify
from .pickles import Pickled, split
from .settings import Options
from .spool import Shared, remove, view_of

if TYPE_CHECKING:
    from .calls import Call
    from .values import Value

HEAD = b'PXPYMEMO' + (1).to_bytes(4, 'big')
DIGEST_SIZE = 32
SIZE_MAX = 4 << 30  # bytes of all files; the least recently used ones are removed when an executor ends
IMPORTERS = frozenset(['__import__', 'import_module', 'exec', 'eval'])  # code with these may import any module


def digest_of(*parts: object) -> bytes:
    return hashlib.sha256(ascii(parts).encode()).digest()


def digest_call(pickled: Pickled, options: Options) -> bytes:
    """Return what identifies the function and the arguments of a memoized call: the digest of its pickle, and the
    fingerprint, which a worker can send as bytes."""
    if not options.memoize:
        return b''
    digest = hashlib.sha256()
    for part in pickled.parts:
        digest.update(part)
    frames, buffers = pickled.divide()
    found = find_fingerprint(b''.join(frames), list(map(memoryview, buffers)), isinstance(options.memoize, str))
    return marshal.dumps((digest.digest(), *found), 2)


class Code:
    """Everything besides its arguments on which the result of a call may depend."""

    def __init__(self, origin: object, sources: dict[str, bytes], argv: list[str], variables: dict[str, str],
                 is_session: bool) -> None:
        self.origin, self.sources, self.argv, self.variables = origin, sources, argv, variables
        self.is_session = is_session
        self.words: dict[str, set[str]] = {}  # of the sources, by path
        self.imports = Imports(sources)

    @functools.cached_property
    def digest(self) -> bytes:
        return digest_of((self.argv, self.variables), self.imports.follow(self.sources))

    def covers(self, words: set[str]) -> bool:
        """Whether `digest` depends on all modules that a call may import. The cells of a session are in no source."""
        return not self.is_session or all(path in self.sources for path in self.imports.find_named(frozenset(words)))

    def find_mentioned(self, words: set[str]) -> set[str]:
        """Return the sources whose modules these words name, and those that their words name."""
        found: set[str] = set()
        while more := [path for path in self.sources.keys() - found if not IMPORTERS.isdisjoint(words) or
                       os.path.basename(path.removesuffix('/__init__.py')).partition('.')[0] in words]:
            for path in more:
                if path not in self.words:
                    self.words[path] = set(re.findall(r'\w+', self.sources[path].decode(errors='replace')))
                words = words | self.words[path]
            found.update(more)
        return found

    def digest_for(self, words: set[str]) -> bytes:
        """The modules of a session depend on which cells have run, so only those count that the call may import.
        The arguments of a kernel name its connection file, which is new after each restart."""
        if not self.is_session:
            return self.digest
        is_kernel = 'ipykernel' in sys.modules and any(re.match('--?f(=|$)', word) for word in self.argv)
        return digest_of(([] if is_kernel else self.argv, self.variables),
                         self.imports.follow(self.find_mentioned(words), frozenset(words)))


class Key(str):
    """The name of a call's file."""
    released: str = ''      # that name in release 0.4.0, unless it could give an outdated result
    class_ids: list[bytes]  # see Fingerprint


def convert_ids(data: bytes, key: str, is_for_file: bool) -> bytes:
    """A file has neutral ids in place of those of the call's classes. An instance in the result then belongs to the
    class of the session that reads it. The ids are equally long, so the layout of the pickle stays."""
    for index, own in enumerate(key.class_ids if isinstance(key, Key) else ()):
        neutral = digest_of(str(key), index).hex()[:len(own)].encode()
        data = data.replace(own, neutral) if is_for_file else data.replace(neutral, own)
    return data


class Memo:
    def __init__(self) -> None:
        cache = os.environ.get('XDG_CACHE_HOME', '')
        cache = cache if os.path.isabs(cache) else os.path.expanduser('~/.cache')
        self.usual = os.path.join(cache, 'peerexec/calls')  # release 0.4.0 ignored CACHE_DIRECTORY
        named = os.environ.get('CACHE_DIRECTORY', '')
        is_usable = os.path.isabs(named) and (os.access(named, os.W_OK) or not os.path.exists(named))
        self.directory = os.path.join(named, 'calls') if is_usable else self.usual
        self.digests: weakref.WeakKeyDictionary[Shared[Any], bytes] = weakref.WeakKeyDictionary()
        self.fingerprints: weakref.WeakKeyDictionary[object, dict[object, Fingerprint]] = weakref.WeakKeyDictionary()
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

    def find_key(self, call: 'Call') -> Key:
        """The call's inputs are on this host."""
        version = call.options.memoize if isinstance(call.options.memoize, str) else None
        files = [file for file in call.files[1:] if not file.is_blob]  # of variables, which the digest covers
        values = [handle.value for handle in call.arguments[:-call.n_blobs or None]]
        shared = {file.name: file for file in [*files, *(file for value in values if value.file
                                                         for file in value.file.shared)]}

        def complete(found: Fingerprint, of_bytes: bytes) -> Fingerprint:
            inner = [examine_file(shared[name]).digest if name in shared else name for name in found.shared]
            return found._replace(digest=digest_of(found.digest, inner) if found.digest else of_bytes)

        def examine(owner: object, source: Union[bytes, Shared[Any]], of_bytes: bytes) -> Fingerprint:
            known, key = self.fingerprints.setdefault(owner, {}), (of_bytes, version is not None, call.has_definitions)
            if key not in known:
                stream, buffers = split(view_of(open(source.path, 'rb')) if isinstance(source, Shared) else
                                        memoryview(source))
                known[key] = complete(find_fingerprint(bytes(stream), buffers, *key[1:]), of_bytes)
            return known[key]

        def examine_file(file: Shared[Any]) -> Fingerprint:
            digest = self.digest_file(file)
            return Fingerprint(digest, [], [], []) if file.is_mapped else examine(file, file, digest)
        files = [file for file in files if not file.is_mapped]  # these count through the pickles that name them
        own, *fields = marshal.loads(call.digest)
        of_call = complete(Fingerprint(*fields), own)
        of_files = list(map(examine_file, files))
        of_values = [examine(value, value.data or value.file or b'', self.digest_value(value)) for value in values]
        parts = [of_call, *of_files, *of_values]
        words = {word for part in parts for word in part.words}
        code = call.code.digest_for(words) if version is None else version
        key = Key(digest_of(call.code.origin, code, of_call.digest, [part.digest for part in of_files],
                            [part.digest for part in of_values]).hex())
        key.class_ids = list(dict.fromkeys(own_id for part in parts for own_id in part.class_ids))
        if version is not None or call.code.covers(words):
            key.released = digest_of(call.code.origin, call.code.digest if version is None else version, own,
                                     list(map(self.digest_file, files)), list(map(self.digest_value, values))).hex()
        return key

    def read(self, key: str) -> Optional[bytes]:
        if 'PX_TUNE' in os.environ:  # peer-tune has to measure the calls
            return None
        if (data := self.read_file(key)) is not None:
            return convert_ids(data, key, False)
        return self.read_file(key.released) if isinstance(key, Key) and key.released not in ('', key) else None

    def read_file(self, name: str) -> Optional[bytes]:
        for directory in dict.fromkeys([self.directory, self.usual]):
            with contextlib.suppress(OSError), open(os.path.join(directory, name), 'rb') as file:
                head, data = file.read(len(HEAD) + DIGEST_SIZE), file.read()
                if head == HEAD + hashlib.sha256(data).digest():
                    with contextlib.suppress(OSError):
                        os.utime(file.fileno())
                    return data
        return None

    def write(self, key: str, value: 'Value') -> None:
        path = ''
        try:
            data = convert_ids(value.read(), key, True)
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
                notify(f'cannot memoize results in {self.directory}: {error.strerror}; set CACHE_DIRECTORY to a '
                       'directory with free space')

    def trim(self) -> None:
        files, size = [], 0
        with contextlib.suppress(OSError):
            for entry in os.scandir(self.directory) if self.has_written else ():
                with contextlib.suppress(OSError):
                    files.append((entry.stat().st_mtime, entry.stat().st_size, entry.path))
        for _, own, path in sorted(files, reverse=True):
            if (size := size + own) > SIZE_MAX:
                remove(path, os.getpid())
