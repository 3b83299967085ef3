"""Print two memoized results, each with the host that has computed it."""
import os

from peerexecutor import PeerExecutor, options


@options(memoize=True)
def by_source(number):
    return number, os.uname().nodename


@options(memoize='v1')
def by_version(number):
    return number, os.uname().nodename


if __name__ == '__main__':
    with PeerExecutor('--cluster', 'none') as executor:
        print(*executor.submit(by_source, 1).result(), *executor.submit(by_version, 2).result())
