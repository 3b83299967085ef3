"""Registers the joblib backend as soon as joblib is imported. Scripts that do not use joblib never load it."""

import importlib
import importlib.machinery
import importlib.util
import sys
import types
from typing import Optional


def load_backend() -> None:
    importlib.import_module('.joblib_backend', __package__)


class JoblibFinder:
    """Lets the other finders locate joblib, and extends the loader that they choose."""

    def __init__(self) -> None:
        self.is_searching = False  # protected by the import lock

    def find_spec(self, name: str, path: object = None,
                  target: object = None) -> Optional[importlib.machinery.ModuleSpec]:
        if name != 'joblib' or self.is_searching or name in sys.modules:
            return None
        self.is_searching = True
        try:
            spec = importlib.util.find_spec(name)
        finally:
            self.is_searching = False
        if spec and spec.loader:
            execute = spec.loader.exec_module

            def execute_and_register(module: types.ModuleType) -> None:
                execute(module)
                if module.__name__ == name and hasattr(module, 'register_parallel_backend'):
                    load_backend()
            setattr(spec.loader, 'exec_module', execute_and_register)
        return spec


def install() -> None:
    if hasattr(sys.modules.get('joblib'), 'register_parallel_backend'):
        load_backend()
    else:
        sys.meta_path.insert(0, JoblibFinder())
