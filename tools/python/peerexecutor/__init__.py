"""Run Python functions on all hosts of a cluster, through the executor interface of `concurrent.futures`.

Each worker runs your script again, so protect the main program with `if __name__ == '__main__':`."""

from typing import TYPE_CHECKING

from . import bundle, joblib_hook  # noqa: F401
from .executor import PeerExecutor
from .messages import RemoteTraceback
from .notices import PeerExecutorWarning
from .settings import options
from .spool import Shared
from .subtasks import current_executor

__all__ = ['PeerExecutor', 'PeerExecutorWarning', 'RemoteTraceback', 'Shared', 'current_executor', 'options']

# Pool is loaded on demand, so that workers start sooner. `import *` omits it, since it could hide multiprocessing's.
if TYPE_CHECKING:
    from .pool import Pool as Pool  # noqa: F401
else:
    def __getattr__(name: str) -> object:
        if name != 'Pool':
            raise AttributeError(f'module {__name__!r} has no attribute {name!r}')
        from . import pool
        return pool.Pool

joblib_hook.install()
