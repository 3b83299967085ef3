"""What release 0.6.0 added for Python: inherited global variables, and the branch number of a function."""
import sys

from peerexecutor import PeerExecutor

scale = 1


def scaled(number):
    return scale * number


if __name__ == '__main__':
    scale = 10
    with PeerExecutor(*sys.argv[1:], '--branch-number', 'scaled=2', '--no-learn', inherit=['scale']) as executor:
        print(list(executor.map(scaled, range(4))))
