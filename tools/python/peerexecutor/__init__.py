"""An executor of concurrent.futures whose functions run on all hosts of a cluster.

As with a ProcessPoolExecutor, what only this process should do stands behind `if __name__ == '__main__':`."""

from typing import TYPE_CHECKING

from . import joblib_hook
from .executor import PeerExecutor
from .messages import RemoteTraceback
from .settings import options
from .spool import Shared
from .subtasks import current_executor

__all__ = ['PeerExecutor', 'RemoteTraceback', 'Shared', 'current_executor', 'options']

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
