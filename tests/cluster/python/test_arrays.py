"""Data that is larger than memory, or than the limit of open files: memmaps, many large values, and Dask's stores."""

import pytest

from python_site import need, two_hosts

# ---- read-only memmaps ----------------------------------------------------------------------------------

TABLE = '''
    import numpy
    def create(name='table.npy', n_rows=100, first=1):
        table = numpy.lib.format.open_memmap(name, 'w+', 'i4', (n_rows, 25_000))
        for row in 0, n_rows // 2, n_rows - 1:
            table[row] = numpy.arange(25_000) + row + first
        return numpy.load(name, mmap_mode='r')
    def is_mapped(array):
        address = array.__array_interface__['data'][0]
        with open('/proc/self/maps') as maps:
            return next(line for line in maps if address < int(line.split()[0].split('-')[1], 16)).endswith('.npy\\n')
    def look(array, index=0):
        return int(array[index].sum()), is_mapped(array), os.environ['PEEREXEC_PEER'] == 'far'
    def peak_mb():
        return int(pathlib.Path('/proc/self/status').read_text().split('VmHWM:')[1].split()[0]) >> 10
    IS_REMOTE = '--not-here' in OPTIONS
    '''


def test_calls_read_rows_of_a_memmap_of_20_gb(site):
    need('numpy', 'joblib')
    assert site.run(TABLE + '''
    def read(table, row):
        return look(table, row), peak_mb()
    def below(table, row):
        return current_executor().submit(read, table, row).result()
    def open_below(name, row):
        return below(numpy.load(name, mmap_mode='r'), row)
    def keep(given):
        global kept
        kept = given
    def read_kept(_, row):
        return read(kept, row)
    def check(results):
        assert [found for found, _ in results] == [(int(table[row].sum()), True, IS_REMOTE) for row in rows], results
        assert max(peak for _, peak in results) < 200, results
    if __name__ == '__main__':
        import joblib
        os.mkdir('../data')
        table, rows = create('../data/table.npy', 200_000), [0, 7, 100_000, 199_999]
        with start() as executor:
            for function, argument in [(read, table), (below, table), (open_below, '../data/table.npy'),
                                       (read, executor.share(table)), (read, table)]:
                check([executor.submit(function, argument, row).result() for row in rows])
        with peerexecutor.Pool(2, keep, [table], options=OPTIONS) as pool:
            check(pool.starmap(read_kept, [(None, row) for row in rows]))
        with joblib.parallel_backend('peerexec', options=OPTIONS):
            check(joblib.Parallel(2)(joblib.delayed(read)(table, row) for row in rows))
        assert peak_mb() < 200
    ''') == ''


def test_views_of_a_memmap(site):
    need('numpy')
    assert site.run(TABLE + '''
    def describe(array):
        return type(array), array.shape, array.strides, array.dtype, array.flags.writeable, array.tobytes()
    def describe_mapped(array):
        return describe(array), is_mapped(array), getattr(array, 'filename', None)
    if __name__ == '__main__':
        table = create()
        shifted = numpy.memmap('table.npy', 'u2', 'r', 5002, (1000, 4000), 'F')
        with start() as executor:
            for view in table, table[3:], table[::-1, ::2], table.T, numpy.asarray(table), shifted, shifted[5:, 1:], \\
                    table.reshape(-1).view('i4,i4')['f1']:
                assert executor.submit(describe_mapped, view).result() == describe_mapped(view), view.shape
            for copied in table[:2], table + 1, numpy.load('table.npy', mmap_mode='c'):
                assert executor.submit(look, copied).result()[:2] == (int(copied[0].sum()), False)
            assert numpy.array_equal(executor.submit(numpy.transpose, table).result(), table.T)
    ''') == ''


def test_a_memmap_whose_file_changes_gives_the_old_content_or_an_error(site):
    need('numpy')
    said = site.run(TABLE + '''
    def hold():
        while not os.path.exists('go'):
            time.sleep(0.01)
    def look_later(_, array):
        return look(array)[0]
    def after(change):
        table = create()
        wanted, future = int(table[0].sum()), executor.submit(look_later, executor.submit(hold), table)
        change(), pathlib.Path('go').touch()
        error = future.exception()
        os.remove('go')
        return error or future.result() == wanted
    def overwrite(row):
        numpy.load('table.npy', mmap_mode='r+')[row, 5 * row:] = 9
    if __name__ == '__main__':
        with start() as executor:
            assert after(lambda: os.remove('table.npy')) is True
            assert after(lambda: os.replace(create('new.npy', first=2).filename, 'table.npy')) is True
            assert 'table.npy was changed before a call' in str(after(lambda: overwrite(0)))
            assert after(lambda: overwrite(1)) is True
    ''')
    assert 'so the call may have read the new content' in said
    assert ('far cannot open the file of a read-only memmap' in said) == ('--not-here' in site.options)


def test_calls_that_write_to_memmaps_or_get_many_or_new_ones(site):
    need('numpy')
    assert site.run(TABLE + '''
    def center(array):
        array -= 1
        return int(array[0, 0])
    def count(arrays):
        return sum(map(is_mapped, arrays))
    if __name__ == '__main__':
        import resource
        with start() as executor:
            for first in range(3):
                table = create(first=first)
                assert executor.submit(look, table).result() == (table[0].sum(), True, IS_REMOTE)
            assert executor.submit(center, table).result() == table[0, 0] - 1 == 1
            resource.setrlimit(resource.RLIMIT_NOFILE, (256, resource.getrlimit(resource.RLIMIT_NOFILE)[1]))
            assert executor.submit(count, [create(f'{n}.npy') for n in range(150)]).result() == 150
    ''') == ''


def test_a_shared_memmap_is_memoized_and_one_of_the_initializer_fails_no_call(local):
    need('numpy')
    script = TABLE + '''
    @peerexecutor.options(memoize=True)
    def total(array):
        print('computed', file=sys.stderr)
        return int(array.sum())
    if __name__ == '__main__':
        table = numpy.load('table.npy', mmap_mode='r') if os.path.exists('table.npy') else create()
        with start() as executor:
            assert executor.submit(total, executor.share(table)).result() == table.sum()
        with start(initializer=len, initargs=[create('other.npy')]) as executor:
            executor.submit(abs, 1).result(), create('other.npy', first=2), executor.submit(abs, 1).result()
    '''
    first, second = local.run(script), local.run(script)
    assert 'from initargs or inherit' in second and first == 'computed\n' + second


def test_a_memoized_call_depends_on_the_content_of_its_memmap(local):
    need('numpy')
    assert local.run(TABLE + '''
    @peerexecutor.options(memoize=True)
    def total(array):
        print('computed', file=sys.stderr)
        return int(array.sum())
    if __name__ == '__main__':
        with start() as executor:
            for first in 1, 1, 2:
                assert executor.submit(total, table := create(first=first)).result() == table.sum()
    ''') == 'computed\n' * 2


def test_a_memmap_in_copy_mode(build, scratch, lan):
    need('numpy')
    with two_hosts(build, scratch, lan, 'mount --bind /dev/null /dev/fuse') as site:
        site.run(TABLE + '''
    if __name__ == '__main__':
        table = create()
        assert start().submit(look, table).result() == (table[0].sum(), True, True)
    ''')


# ---- many large values ----------------------------------------------------------------------------------

MOSAIC = '''
    import pickle, resource
    def limit():
        resource.setrlimit(resource.RLIMIT_NOFILE, (N_FILES, N_FILES))
    def tile(k):
        return pickle.PickleBuffer(bytearray([k % 251]) * (1 << 20))
    def combine(tiles):
        for one in tiles[-2:]:
            one[0] = 255  # each call has its own copy
        return sum(one[-1] + one[0] for one in tiles[:-2])
    N_FILES, N_TILES = map(int, os.environ['SIZES'].split())
    if __name__ == '__main__':
        limit()
        with start(initializer=limit) as executor:
            tiles = [executor.submit(tile, k) for k in range(N_TILES)]
            for order in tiles, tiles[::-1]:
                wanted = 2 * sum(tiles.index(one) % 251 for one in order[:-2])
                assert executor.submit(combine, order).result() == wanted
            del tiles, order
    '''


def test_a_call_holds_more_large_values_than_it_may_open_files(site):
    site.user['env']['SIZES'] = '128 300'
    assert site.run(MOSAIC) == ''


# ---- one array in many joblib calls ---------------------------------------------------------------------

def test_a_change_of_an_array_during_a_joblib_loop_is_seen_or_reported(local):
    """The time between two comparisons is set to its extremes."""
    need('numpy', 'joblib')
    assert local.run('''
        import joblib, numpy, warnings
        from peerexecutor import trust
        table = numpy.zeros(1 << 20)
        def items():
            for k in range(30):
                table[1] = k >= 20  # which is not in the sample
                yield joblib.delayed(numpy.take)(table, 1)
        def loop(patience):
            trust.PATIENCE = patience
            with warnings.catch_warnings(record=True) as said:
                warnings.simplefilter('always')
                return joblib.Parallel(2, batch_size=1)(items())[-1], ['during a joblib loop' in str(one.message)
                                                                       for one in said]
        with joblib.parallel_backend('peerexec', options=OPTIONS):
            assert loop(0) == (1, [])
            assert loop(1e9) == (0, [True])
            assert joblib.Parallel(2)([joblib.delayed(numpy.take)(table, 1)]) == [1]
        ''') == ''


# ---- Dask's stores --------------------------------------------------------------------------------------

STORES = '''
    import dask, dask.array, numpy
    def host(block):
        return block * 0 + ('PEEREXEC_PEER' in os.environ)
    source = dask.array.random.RandomState(1).random_sample((1024, 1024), chunks=512)
    source = source + source.T
    '''


@pytest.mark.parametrize('how', ['scheduler', 'pool'])
def test_dask_stores_into_a_memmap_and_an_array(site, how):
    need('dask.array')
    said = site.run(STORES + f'''
    if __name__ == '__main__':
        wanted = source.compute(scheduler='sync')
        targets = numpy.memmap('out', 'f8', 'w+', shape=source.shape), numpy.zeros(source.shape)
        with start() as executor, dask.config.set({how}=executor):
            dask.array.store([source, source * 2], targets)
            assert source.map_blocks(host).min().compute() == 1
        assert numpy.array_equal(numpy.fromfile('out'), wanted.ravel()) and numpy.array_equal(targets[1], wanted * 2)
    ''')
    assert said.count('dask.array.store() run in this process') == said.count('\n') == ('--not-here' in site.options)


def test_xarray_writes_netcdf_and_zarr(site):
    need('dask.array', 'xarray', 'netCDF4', 'zarr')
    site.run(STORES + '''
    if __name__ == '__main__':
        import xarray
        data = xarray.Dataset({'value': (('x', 'y'), source), 'host': (('x', 'y'), source.map_blocks(host))})
        wanted = data.compute(scheduler='sync').value
        with start() as executor, dask.config.set(scheduler=executor):
            for engine in 'netcdf4', 'scipy':
                data.to_netcdf(f'{engine}.nc', engine=engine)
                assert xarray.load_dataset(f'{engine}.nc').value.equals(wanted)
            data.to_netcdf('later.nc', compute=False).compute()
            assert xarray.load_dataset('later.nc').value.equals(wanted)
            with xarray.open_dataset('netcdf4.nc', chunks=512) as opened:
                (opened * 2).to_netcdf('double.nc')
            assert xarray.load_dataset('double.nc').value.equals(wanted * 2)
            data.to_zarr('data.zarr')
            found = xarray.open_zarr('data.zarr').compute(scheduler='sync')
            assert found.value.equals(wanted) and found.host.min() == 1
    ''', timeout_s=300)
