"""An executor of concurrent.futures whose functions run on all hosts of a cluster.

As with a ProcessPoolExecutor, what only this process should do stands behind `if __name__ == '__main__':`."""

from .executor import PeerExecutor
from .spool import Shared
from .transport import RemoteTraceback

__all__ = ['PeerExecutor', 'RemoteTraceback', 'Shared']
