"""Uses what the Python package of release 0.4.0 added. Its arguments are options of peer-run."""
import logging
import os
import pathlib
import sys
import time

from peerexecutor import PeerExecutor, Pool, current_executor, options


def total(low, high):
    if high - low <= 25:
        return sum(range(low, high))
    middle = (low + high) // 2
    halves = [current_executor().submit(total, *half) for half in ((low, middle), (middle, high))]
    return sum(half.result() for half in halves)


@options(memoize='1', retries=2)
def draw(seed):
    return os.urandom(8)


def shout(source, target):
    pathlib.Path(target).write_text(pathlib.Path(source).read_text().upper())
    logging.getLogger('model').warning('wrote %s', target)


if __name__ == '__main__':
    logging.basicConfig(stream=sys.stdout, format='%(name)s: %(message)s')
    with PeerExecutor(*sys.argv[1:], max_workers=2, environment={'COLOUR': 'red'}, import_main=True, priority=1,
                      max_tasks_per_child=None, mp_context=None, ssh=None, launcher=None) as executor:
        executor.submit(shout, 'b.log', 'b.out').result()
        print(executor.submit(total, 0, 100).result(), pathlib.Path('b.out').read_text().strip())
        data = executor.submit(lambda data: data + b'x', executor.submit(bytes, 3 << 20))
        print(executor.submit(len, data).result(), data.result()[-1:])
        print(executor.submit(draw, 1).result() == executor.submit(draw, 1).result())
        limited = executor.with_options(cpus=1, memory=None, gpu=False, need=None, once=True, timeout=600)
        print(limited.submit(os.getenv, 'COLOUR').result())
        endless = executor.submit(time.sleep, 600)
        print(endless.cancel(force=True), endless.cancelled())
    with Pool(2, options=sys.argv[1:]) as pool:
        print(pool.map(abs, [-1, -2]), pool.starmap(pow, [(2, 3)]), pool.apply(abs, [-4]), *pool.imap(abs, [-5]),
              *pool.imap_unordered(abs, [-6]), pool.apply_async(abs, [-7]).get(), pool.map_async(abs, [-8]).get())
        pool.close()
        pool.join()
