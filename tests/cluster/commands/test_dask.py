"""The executor as the scheduler of Dask: results, callbacks, exceptions, and the bytes that pass through the client.

The scripts run with Debian's Python, or with the one that PX_TEST_PYTHON names."""

import os
import pathlib
import sys

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PYTHON = os.environ.get('PX_TEST_PYTHON', sys.executable)
PRELUDE = '''import io, operator, sys, dask, dask.array, dask.bag, dask.callbacks, dask.diagnostics, numpy
from peerexecutor import PeerExecutor
MB = 1 << 20
def traffic():
    line, = [line.split() for line in open('/proc/net/dev') if ':' in line and 'lo:' not in line]
    return int(line[1]) + int(line[9])
def chain(last=len):
    data = dask.delayed(numpy.random.bytes)(4 * MB)
    for _ in range(4):
        data = dask.delayed(operator.getitem)(data, slice(None, None, -1))
    return dask.delayed(last)(data)
executor = PeerExecutor(*sys.argv[1:], import_main=False)
'''
pytest.importorskip('dask.array')


def run(build, scratch, script, *options, host=None):
    user = harness.user_at(host, scratch / 'home')
    user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES), PYTHONDONTWRITEBYTECODE='1')
    done = harness.run(PYTHON, '-c', PRELUDE + script, *options, cwd=scratch / 'home', timeout_s=240, **user)
    assert done.returncode == 0, done.stderr


def test_intermediate_results_stay_on_the_worker(build, scratch, lan):
    harness.run(build / 'tools/peerd', '--new-key', key := scratch / 'key')
    with harness.workers(build, scratch, [lan.host()], '--key', key) as (peer,):
        run(build, scratch, '''
x = dask.array.random.RandomState(1).random_sample((1024, 1024), chunks=512)
bag = dask.bag.range(4, npartitions=4).map(lambda n: bytes([n]) * 2 * MB).repartition(2).map(len).sum()
graphs = chain(), (x @ x.T).sum(), bag
dask.compute(graphs, scheduler=executor)  # the workers fetch the modules
before = traffic()
with dask.diagnostics.ProgressBar(out=(bar := io.StringIO())), dask.diagnostics.Profiler() as profiler:
    found = dask.compute(*graphs, scheduler=executor.with_options(retries=1))
assert numpy.allclose(found, dask.compute(*graphs, scheduler='sync')) and '100%' in bar.getvalue() and profiler.results
try:
    chain(abs).compute(scheduler=executor)
except TypeError as error:
    kept = error
assert 'abs' in str(kept)
executor.shutdown()
assert traffic() - before < 4 * MB, traffic() - before
''', '--not-here', '--key', key, '--join', peer.address, host=lan.host())


def test_callbacks_and_pools_get_real_results(build, scratch):
    run(build, scratch, '''
seen = []
with dask.callbacks.Callback(posttask=lambda key, result, *_: seen.append(type(result))):
    assert chain().compute(scheduler=executor) == 4 * MB
assert seen == [bytes] * 5 + [int], seen
with dask.config.set(pool=executor):
    assert chain().compute() == 4 * MB
with dask.config.set(scheduler=executor, chunksize=3):
    first = dask.delayed(bytes)(2 * MB)
    assert dask.compute(first, first + b'.', num_workers=2) == (bytes(2 * MB), bytes(2 * MB) + b'.')
    assert dask.array.ones(MB, chunks=MB // 2).persist().sum().compute() == MB
assert executor({'a': 1, 'b': (bytes, 2 * MB), 'c': 'b'}, ['a', ['c']]) == (1, (bytes(2 * MB),))
''', '--cluster', 'none')
