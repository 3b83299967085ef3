"""Uses every documented part of the Python executor of release 0.3.0."""
import asyncio
import concurrent.futures
import os

from peerexecutor import PeerExecutor, RemoteTraceback, Shared

offsets = []


def prepare(offset):
    offsets.append(offset)


def shift(x, by=0):
    return x + by + offsets[0]


def crash():
    os._exit(3)


async def in_loop():
    async with PeerExecutor(1) as executor:
        return await asyncio.get_running_loop().run_in_executor(executor, pow, 2, 5)


if __name__ == '__main__':
    with PeerExecutor('--retries', '1', max_workers=2, initializer=prepare, initargs=[100], result_mib=8,
                      progress=False, program='peer-run', python=None, cluster=None) as executor:
        results = executor.map(shift, range(5), chunksize=2, timeout=60)
        print(len(results), *results)
        print(*sorted(executor.imap_unordered(shift, range(4), chunksize=2, ahead=2)))
        table = executor.share(list(range(10)))
        print(isinstance(table, Shared), executor.submit(sum, table).result())
        print(executor.submit(shift, executor.submit(shift, 1), by=2).result())
        print(executor.submit(len, bytes(3 << 20)).result())
        error = executor.submit(divmod, 1, 0).exception()
        print(type(error).__name__, isinstance(error.__cause__, RemoteTraceback))
        print(type(executor.submit(crash).exception()).__name__)
        print(type(executor.submit(bytes, 9 << 20).exception()).__name__)
        print(isinstance(executor, concurrent.futures.Executor), executor.page)
    print(asyncio.run(in_loop()))
