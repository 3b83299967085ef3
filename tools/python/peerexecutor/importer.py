"""Imports the user's modules in a worker, from the sources that were sent, and tells the worker of each import."""

import contextlib
import importlib.machinery
import importlib.util
import io
import linecache
import os
import sys
from typing import Any, Callable, ContextManager, NoReturn, Optional

from .sources import is_installed

sent: dict[str, bytes] = {}  # by absolute path


class SentLoader(importlib.machinery.SourceFileLoader):
    """Loads a module from the source that was sent with the script. It keeps its path, which need not be exported."""

    def path_stats(self, path: str) -> NoReturn:
        raise OSError('a sent module has no bytecode file')

    def get_data(self, path: str) -> bytes:
        if path != self.path:
            return super().get_data(path)
        source = sent[path]
        lines = io.StringIO(importlib.util.decode_source(source)).readlines()
        linecache.cache[path] = len(source), None, lines, path  # so tracebacks do not look at the file
        return source


class SentFinder(importlib.machinery.FileFinder):
    """Finds the user's modules. It lists no directory, since in a virtual root only exported ones allow that."""

    def __init__(self, path: str) -> None:
        if is_installed(path) or not os.path.isdir(path):
            raise ImportError('not a directory of the user', path=path)
        super().__init__(os.path.abspath(path))

    def find_spec(self, fullname: str, target: object = None) -> Optional[importlib.machinery.ModuleSpec]:
        base = os.path.join(self.path, fullname.rpartition('.')[2])
        is_folder = base not in sent and os.path.isdir(base)
        suffixes = [*importlib.machinery.EXTENSION_SUFFIXES, '.py', '.pyc']
        for path in (stem + suffix for stem in [f'{base}/__init__'] * is_folder + [base] for suffix in suffixes):
            if path.endswith('.py') and path in sent:
                return importlib.util.spec_from_file_location(fullname, path, loader=SentLoader(fullname, path))
            if os.path.isfile(path):
                return importlib.util.spec_from_file_location(fullname, path)
        if not is_folder:
            return None
        namespace = importlib.machinery.ModuleSpec(fullname, None)
        namespace.submodule_search_locations = [base]
        return namespace


class SentFirst:
    """Gives the sent source to modules that other finders locate, such as those of `pip install -e`."""
    # Returns a context in which to run a module; None = the import is part of another one, or on a foreign thread.
    surround: Callable[[bool], Optional[ContextManager[object]]] = staticmethod(lambda is_sent: None)

    @classmethod
    def find_spec(cls, name: str, path: Any = None, target: Any = None) -> Optional[importlib.machinery.ModuleSpec]:
        for finder in sys.meta_path[sys.meta_path.index(cls) + 1:]:
            if spec := hasattr(finder, 'find_spec') and finder.find_spec(name, path, target):
                if type(spec.loader) is importlib.machinery.SourceFileLoader and spec.origin in sent:
                    spec.loader = SentLoader(name, str(spec.origin))
                if isinstance(spec.loader, importlib.machinery.SourceFileLoader) and cls.surround(False):
                    cls.wrap(spec.loader)
                return spec
        return None

    @classmethod
    def wrap(cls, loader: Any) -> None:
        execute = loader.exec_module

        def exec_module(module: Any) -> None:
            loader.exec_module = execute
            with cls.surround(isinstance(loader, SentLoader)) or contextlib.nullcontext():
                execute(module)
        loader.exec_module = exec_module
