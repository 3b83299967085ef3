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
            line = next(line for line in maps if address < int(line.split()[0].split('-')[1], 16))
        return line.endswith('.npy\\n') or 'mapped-' in line
    def hold():
        while not os.path.exists('go'):
            time.sleep(0.01)
    def list_copies():
        return [os.path.getsize(path) for path in glob.glob(executor.spool + '/mapped-*')]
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


@pytest.mark.parametrize('directory', ['.', '/dev/shm'])
def test_each_call_gets_the_content_of_its_memmap_at_submission(site, directory):
    """The writes through a mapping need not change the time stamps, and are not in any sample."""
    need('numpy')
    assert site.run(TABLE + f'''
    def total(_, array):
        return int(array.sum()), os.environ['PEEREXEC_PEER'] == 'far', array.filename
    def below(_, array):
        return current_executor().submit(total, None, array).result()
    def submit(*arrays):
        for array in arrays or [numpy.load(name, mmap_mode='r')]:
            for function, argument in (total, array), (below, array), (total, executor.share(array)):
                calls.append((executor.submit(function, gate, argument), (array.sum(), IS_REMOTE, name)))
    if __name__ == '__main__':
        import tempfile
        with tempfile.TemporaryDirectory(dir={directory!r}) as directory, start() as executor:
            name, calls, gate = os.path.abspath(directory + '/table.npy'), [], executor.submit(hold)
            for first in range(3):
                submit(create(name, first=first))
            table, writer = numpy.load(name, mmap_mode='r'), numpy.load(name, mmap_mode='r+')
            for writer[1, 7] in 1, 2, 3:
                submit(table)
                while time.monotonic() <= max(copy.settles_at for copy in executor.copies.all):
                    time.sleep(0.01)
                submit(table, table[1:])
            assert len(list_copies()) == 6
            os.replace(create(directory + '/new.npy', first=9).filename, name), submit()
            create(name, 50), submit(), os.remove(name), pathlib.Path('go').touch()
            assert [future.result() for future, _ in calls] == [wanted for _, wanted in calls]
    ''') == ''


def test_a_parent_may_reuse_the_file_of_its_subtasks_memmaps(site):
    need('numpy')
    assert site.run(TABLE + '''
    def first_item(_, array):
        return int(array[0, 0]), os.path.basename(array[1:].filename)
    def parent():
        gate = current_executor().submit(hold)
        futures = [current_executor().submit(first_item, gate, create(first=first)) for first in range(3)]
        pathlib.Path('go').touch()
        return futures
    if __name__ == '__main__':
        assert start().submit(parent).result() == [(first, 'table.npy') for first in range(3)]
    ''') == ''


def test_only_what_calls_need_of_a_memmap_is_copied_and_only_while_they_do(local):
    need('numpy')
    assert local.run(TABLE + '''
    def look_later(_, array):
        return int(array.sum())
    def copies_for(*views):
        gate = executor.submit(hold)
        futures = [executor.submit(look_later, gate, view) for view in views]
        sizes = sorted(size // 100_000 for size in list_copies())
        pathlib.Path('go').touch()
        assert [future.result() for future in futures] == [view.sum() for view in views]
        os.remove('go')
        while list_copies():
            time.sleep(0.01)
        return sizes
    if __name__ == '__main__':
        peerexecutor.releases.SPARE_S = 0
        table = create(n_rows=1000)
        with start() as executor:
            assert copies_for(table, table, table[500:550], table.T) == [1000]
            assert copies_for(table[500:550], table[549:499:-1], table[:, :1100]) == [50]
            assert copies_for(*numpy.split(table, 4)) == [250] * 4
            assert copies_for(*(table[row:row + 400] for row in range(20))) == [400, 400, 1000]
    ''') == ''


def test_a_remote_host_fetches_only_what_its_calls_read_of_a_copy(remote):
    need('numpy')
    assert remote.run(TABLE + '''
    def count_sent():
        return sum(int(line.split(':')[1].split()[8]) for line in open('/proc/net/dev') if 'lo:' not in line and
                   ':' in line)
    if __name__ == '__main__':
        table = create(n_rows=1000)
        with start(max_workers=1) as executor:
            executor.submit(look, numpy.ones(1)).result()
            before = count_sent()
            assert executor.submit(look, table, 500).result() == (table[500].sum(), True, True)
            assert list_copies() and count_sent() - before < 20e6
    ''') == ''


def test_a_worker_may_keep_the_memmap_of_an_earlier_call(build, scratch, lan):
    need('numpy')
    with two_hosts(build, scratch, lan, slots=1) as site:
        assert site.run(TABLE + '''
    def keep(array):
        global kept
        kept = array
    def read_kept():
        return look(kept, 999)[0]
    if __name__ == '__main__':
        peerexecutor.releases.SPARE_S = 0
        table = create(n_rows=1000)
        with start() as executor:
            executor.submit(keep, table).result(), executor.submit(abs, 1).result()
            assert executor.submit(read_kept).result() == table[999].sum()
            executor.submit(keep, None).result()
            while list_copies():
                time.sleep(0.01)
    ''') == ''


def test_the_garbage_of_a_worker_keeps_few_copies(build, scratch, lan):
    need('numpy')
    with two_hosts(build, scratch, lan, slots=1) as site:
        assert site.run(TABLE + '''
    import gc
    def fit(array):
        gc.set_threshold(10 ** 9)
        cycle = [array]
        cycle.append(cycle)
        return int(array[0, 0])
    if __name__ == '__main__':
        with start() as executor:
            assert [executor.submit(fit, create(first=first)).result() for first in range(6)] == list(range(6))
            assert len(list_copies()) <= 3
    ''') == ''


def test_the_copies_of_a_killed_script_are_removed(local):
    need('numpy')
    local.run(TABLE + '''
    if __name__ == '__main__' and not (child := os.fork()):
        executor = start()
        shared = executor.share(create())
        pathlib.Path('spool').write_text(executor.spool if list_copies() else ''), os.kill(os.getpid(), 9)
    elif __name__ == '__main__':
        os.waitpid(child, 0)
        assert (spool := pathlib.Path('spool').read_text())
        while glob.glob(spool + '/mapped-*'):
            time.sleep(0.01)
        start().shutdown()
    ''')


@pytest.mark.parametrize('obstacle', ['copies.COPY_MAX = 1 << 20', 'copies.read = fill_disk'], ids=['large', 'full'])
def test_a_memmap_without_a_copy_gives_the_old_content_or_an_error(site, obstacle):
    need('numpy')
    said = site.run(TABLE + f'''
    def fill_disk(_):
        yield b'begun'
        raise OSError(28, 'full')
    peerexecutor.{obstacle}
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
            assert after(lambda: overwrite(1)) is True and not list_copies()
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
            assert executor.with_options(once=True).submit(center, table).result() == 1
            with start(initializer=center, initargs=[table]) as other:
                assert other.submit(look, table).result()[0] == table[0].sum()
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
        is_second = os.path.exists('table.npy')
        with start() as executor:
            if is_second:  # so the copy gets another name
                executor.share(create('other.npy'))
            assert executor.submit(total, executor.share(table := create())).result() == table.sum()
        peerexecutor.copies.COPY_MAX = 0
        with start(initializer=len, initargs=[create('other.npy')]) as executor:
            executor.submit(abs, 1).result(), create('other.npy', first=2), executor.submit(abs, 1).result()
    '''
    first, second = local.run(script), local.run(script)
    assert 'from initargs or inherit' in second and first == 'computed\n' + second
    assert local.run(script.replace('table := create()', 'table := create(first=2)')) == first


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

def test_the_iterable_of_a_joblib_loop_may_fill_an_array(local):
    """The written items are not in the sample, and the array is unchanged for the first calls."""
    need('numpy', 'joblib')
    assert local.run('''
        import joblib, numpy
        from joblib import delayed
        def fill(k):
            table[k] = k >= 20
            return k
        def generate():
            for k in ITEMS:
                yield delayed(numpy.take)(table, fill(k))
        class Filling:
            __getitem__ = staticmethod(fill)
        ITEMS, filling = range(1, 30), Filling()
        with joblib.parallel_backend('peerexec', options=OPTIONS):
            for items in (generate(), (delayed(numpy.take)(table, fill(k)) for k in ITEMS),
                          (delayed(numpy.take)(table, k) for _, k in enumerate(map(fill, ITEMS))),
                          (delayed(numpy.take)(table, filling[k]) for k in ITEMS)):
                table = numpy.zeros(1 << 22)
                assert joblib.Parallel(2, batch_size=1)(items) == [k >= 20 for k in ITEMS]
        ''') == ''


def test_a_plain_joblib_loop_compares_its_array_once_and_reports_a_change(local):
    need('numpy', 'joblib')
    assert local.run('''
        import joblib, numpy
        from peerexecutor.blobs import Blobs
        table, compared, has = numpy.zeros(1 << 20), [], Blobs.has
        Blobs.has = lambda *arguments: compared.append(1) or has(*arguments)
        class Writer:
            index = property(lambda _: table.__setitem__(1, table[1] + 1) or 1)
        writer = Writer()
        with joblib.parallel_backend('peerexec', options=OPTIONS), joblib.Parallel(2, batch_size=1) as parallel:
            assert parallel(joblib.delayed(numpy.take)(table, k) for k in range(30)) == [0] * 30
            assert len(compared) == 1
            parallel(joblib.delayed(numpy.take)(table, writer.index) for _ in range(30))
            assert parallel([joblib.delayed(numpy.take)(table, 1)]) == [30]
        ''').count('was changed during a joblib loop') == 1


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


@pytest.mark.parametrize('site', ['local', 'remote'], indirect=True)  # no twin: only the stage pythons has xarray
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


def test_xarray_may_read_and_write_with_its_locks_in_opposite_orders(local):
    """In some processes the addresses of the locks give that order. The pause lets another thread take the second."""
    need('dask.array', 'xarray', 'netCDF4')
    local.run('''
    if __name__ == '__main__':
        import dask, numpy, xarray
        from xarray.backends import locks, netCDF4_
        data = xarray.Dataset({'value': ('x', numpy.arange(64))})
        data.to_netcdf('in.nc')
        reading, combine, enter = netCDF4_.NETCDF4_PYTHON_LOCK, netCDF4_.combine_locks, locks.SerializableLock.__enter__
        def combine_in_reverse(parts):
            combined = combine(parts)
            combined.locks = (*reversed(reading.locks), *set(combined.locks).difference(reading.locks))
            return combined
        netCDF4_.combine_locks = combine_in_reverse
        locks.SerializableLock.__enter__ = lambda lock: (enter(lock), time.sleep(0.01))
        with start() as executor, dask.config.set(scheduler=executor), xarray.open_dataset('in.nc', chunks=4) as opened:
            (opened * 2).to_netcdf('out.nc')
        assert xarray.load_dataset('out.nc').equals(data * 2)
    ''')
