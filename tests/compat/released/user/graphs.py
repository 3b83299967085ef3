"""Uses what the Python package of release 0.5.0 added. Its arguments are options of peer-run."""
import asyncio
import itertools
import sys

from peerexecutor import PeerExecutor, PeerExecutorWarning, Pool


async def wait_in_a_loop():
    async with PeerExecutor(*sys.argv[1:], max_workers=1) as executor:
        return await asyncio.wrap_future(executor.submit(pow, 2, 5))


if __name__ == '__main__':
    print(issubclass(PeerExecutorWarning, Warning))
    with PeerExecutor(*sys.argv[1:], max_workers=2, job_name='graphs', exit_timeout=None) as executor:
        print(len(results := executor.map(abs, [-1, -2])), *results)
        print(*itertools.islice(executor.map(abs, itertools.count(-3), buffersize=2), 3))
        executor.terminate_workers()
    print(asyncio.run(wait_in_a_loop()))
    with Pool(1, options=sys.argv[1:], job_name='pool') as pool:
        print(pool.starmap_async(pow, [(3, 2)]).get())
