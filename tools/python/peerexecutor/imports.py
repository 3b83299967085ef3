"""Finds the user's modules that a call may import, although the submitter has not. They belong in the key of a
memoized call. Nothing is imported for this, so a module whose name is computed is not found."""

import contextlib
import hashlib
import importlib.machinery
import os
import re
import sys
from typing import Any, Iterable, Iterator, NamedTuple, Optional

from .sources import OWN, attribute, is_installed

# A match in a comment or a string does no harm: at worst, it adds a file to the key.
STATEMENT = re.compile(r'(?:\bfrom\b[ \t]*(\.*)([\w.]*)[ \t]*)?\bimport\b[ \t]*(\((?:#.*|[^)#])*|[^;#\n]*)')
CALL = re.compile(r"""\b(?:import_module|__import__)\s*\(\s*['"]([\w.]+)""")


class Import(NamedTuple):
    name: str            # with dots; its last part may be an attribute
    directory: str = ''  # of a relative import


def find_imports(path: str, source: bytes) -> Iterator[Import]:
    """The module ast is no help: silencing its warnings would change the filters of the script's own threads."""
    text = '' if path.endswith('.so') else re.sub(r'\\\r?\n', ' ', source.decode(errors='replace'))
    yield from map(Import, CALL.findall(text))
    for dots, package, names in STATEMENT.findall(text):
        directory = os.path.normpath(path + '/..' * len(dots)) if dots else ''
        for name in re.findall(r'[\w.]+|\*', names):
            yield Import(f'{package}.{name}' if package else name, directory)


def find_spec(name: str) -> Any:
    """Unlike importlib.util.find_spec (), this loads no lazy module. Nor does it ask the finder of setuptools, which
    replaces modules in response."""
    if name in sys.modules:
        return attribute(sys.modules[name], '__spec__')
    finders = [finder for finder in sys.meta_path
               if hasattr(finder, 'find_spec') and finder.__module__ != '_distutils_hack']
    return next(filter(None, (finder.find_spec(name, None) for finder in finders)), None)


def search(files: Iterator[str]) -> list[str]:
    """Run a search, and remove what it adds to Python's cache of directories: the script may fill them later."""
    cached = set(sys.path_importer_cache)
    found = list(files)
    for directory in set(sys.path_importer_cache) - cached:
        sys.path_importer_cache.pop(directory, None)
    return found


def find_module(name: str, path: Optional[list[str]]) -> tuple[list[str], list[str]]:
    """Return the file of one of the user's modules, if it has one, and the directories of its submodules. `path` has
    those of its package; None = it is in no package."""
    with contextlib.suppress(Exception):  # of any finder
        spec = find_spec(name) if path is None else importlib.machinery.PathFinder.find_spec(name, path)
        if spec:
            files = [os.path.abspath(spec.origin)] if spec.has_location and spec.origin else []
            if not any(is_installed(file) or f'{file}/'.startswith(OWN) for file in files):
                return files, list(spec.submodule_search_locations or ())
    return [], []


def locate(wanted: Import) -> Iterator[str]:
    """Return the user's files that this import would run: those of the packages, and that of the module."""
    path = [wanted.directory] if wanted.directory else None
    for part in wanted.name.split('.'):
        files, path = find_module(part, path)
        yield from files


def locate_words(words: frozenset[str], path: Optional[list[str]], seen: set[str]) -> Iterator[str]:
    """Return the user's files whose dotted names consist of these words. `seen` ends a loop of symbolic links."""
    for word in sorted(words):
        files, directories = find_module(word, path)
        yield from files
        if unseen := {os.path.realpath(directory) for directory in directories} - seen:
            seen.update(unseen)
            yield from locate_words(words, directories, seen)


class Imports:
    """Follows imports, and reads each file once. `sources` are the files that the submitter has read already."""

    def __init__(self, sources: dict[str, bytes]) -> None:
        self.sources = sources
        self.located: dict[Import, list[str]] = {}
        self.named: dict[frozenset[str], list[str]] = {}
        self.files: dict[str, tuple[bytes, set[Import]]] = {}  # the digest and the imports, by path

    def find_files(self, imports: Iterable[Import]) -> Iterator[str]:
        for wanted in imports:
            if wanted not in self.located:
                self.located[wanted] = search(locate(wanted))
            yield from self.located[wanted]

    def find_named(self, words: frozenset[str]) -> list[str]:
        if words not in self.named:
            self.named[words] = search(locate_words(words, None, set()))
        return self.named[words]

    def read(self, path: str) -> tuple[bytes, set[Import]]:
        if path not in self.files:
            source = self.sources.get(path, b'')
            if path not in self.sources:
                with contextlib.suppress(OSError), open(path, 'rb') as file:
                    source = file.read()
            self.files[path] = hashlib.sha256(source).digest(), set(find_imports(path, source))
        return self.files[path]

    def follow(self, paths: Iterable[str], words: frozenset[str] = frozenset()) -> list[tuple[str, bytes]]:
        """Return the sorted paths and digests of these files, of the modules that these words name, and of all that
        they import."""
        digests: dict[str, bytes] = {}
        pending = [*paths, *self.find_named(words)]
        while pending:
            if (path := pending.pop()) not in digests:
                digests[path], imports = self.read(path)
                pending += self.find_files(imports)
        return sorted(digests.items())
