"""Computes a Dask graph with the executor of release 0.5.0. Its arguments are options of peer-run."""
import sys

import dask
from peerexecutor import PeerExecutor

if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:], max_workers=1) as executor:
        print(dask.delayed(sum)([dask.delayed(pow)(2, n) for n in range(4)]).compute(scheduler=executor))
