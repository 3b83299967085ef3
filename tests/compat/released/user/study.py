"""Print how many hosts have run its calls."""
import os
import sys
import time

from peerexecutor import PeerExecutor


def where(number):
    time.sleep(0.2)
    return os.environ['PEEREXEC_PEER']


if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as executor:
        print(len(set(executor.map(where, range(12)))))
