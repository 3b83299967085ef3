"""Habits of multiprocessing's users: process names, files at a script's top level, and what the messages advise."""

import pytest

from python_site import need


def test_each_worker_is_a_child_process_with_a_name_of_its_own(site):
    assert site.run('''
        import logging, multiprocessing
        os.environ['AT_TOP'] = multiprocessing.current_process().name
        def look(_):
            own = multiprocessing.current_process()
            child = multiprocessing.Process(target=abs, args=[1])
            child.start(), child.join()
            assert child.exitcode == 0 and not own.daemon and multiprocessing.parent_process().is_alive()
            assert own.name == os.environ['AT_TOP'] == logging.makeLogRecord({}).processName
            assert own.name == f'PeerWorker-{own._identity[0]}'
            return own.name
        if __name__ == '__main__':
            with peerexecutor.Pool(maxtasksperchild=1, options=OPTIONS) as one, start() as other:
                names = [*one.map(look, range(4), 1), *set(other.map(look, range(4)))]
            assert len(set(names)) == len(names) and os.environ['AT_TOP'] == 'MainProcess'
        ''') == ''


TOPS = {
    'open': "table = open('out/table', 'w'); print('head', file=table, flush=True)",
    'buffered': "table = pathlib.Path('out/table').open(mode='w'); print('head', file=table)",
    'descriptor': "table = os.fdopen(os.open('out/table', os.O_WRONLY | os.O_CREAT | os.O_TRUNC), 'w'); "
                  "print('head', file=table)",
    'read-write': "table = open('out/table', 'w+'); print('head', file=table, flush=True)",
    'write_text': "pathlib.Path('out/table').write_text('head\\n'); table = open('out/table', 'a')",
    'remove': "pathlib.Path('out/table').unlink(True); table = open('out/table', 'a'); print('head', file=table)",
    'rmtree': "shutil.rmtree('out'); os.makedirs('out'); table = open('out/table', 'x'); print('head', file=table)",
    'rotate': "os.replace('out/table', 'out/old'); table = open('out/table', 'w'); print('head', file=table)",
    'replace': "pathlib.Path(new := f'out/{os.getpid()}').write_text('head\\n'); os.replace(new, 'out/table'); "
               "table = open('out/table', 'a')",
    'module': 'from settings import table',
}


@pytest.mark.parametrize('top', TOPS)
def test_the_top_level_destroys_no_results(site, top):
    """The file grows all the time, so a worker that depended on its size would have conflicts."""
    (site.work / 'out').mkdir()
    site.write('out/table', 'of the last run\n' * 9)
    site.write('settings.py', "table = open('out/table', 'w'); print('head', file=table)")
    assert site.run(f'''
        import shutil
        {TOPS[top]}
        def grow():
            while True:
                os.write(table.fileno(), b' '), time.sleep(0.01)
        if __name__ == '__main__':
            print('first', file=table, flush=True)
            threading.Thread(target=grow, daemon=True).start()
            with start(max_tasks_per_child=2) as executor:
                for x in executor.map(abs, range(6)):
                    print(x, file=table, flush=True)
        ''') == ''
    assert (site.work / 'out/table').read_text().split() == ['head', 'first', *'012345']
    assert {path.name for path in site.work.glob('out/*')} <= {'table', 'old'}


def test_calls_append_to_a_file_of_the_top_level_and_keep_their_own_files(site):
    assert site.run('''
        import tempfile
        log = open('log', 'w')
        print('head', file=log, flush=True)
        with tempfile.TemporaryDirectory(dir='.') as directory:
            for text in 'long text', 'short':
                pathlib.Path(directory, 'own').write_text(text)
            assert pathlib.Path(directory, 'own').read_text() == 'short'
        def note(x):
            print(x, file=log, flush=True)
            pathlib.Path('last').write_text('long text' if x < 2 else 'short')
        if __name__ == '__main__':
            with start(max_workers=1) as executor:
                for x in range(3):
                    executor.submit(note, x).result()
        ''') == ''
    assert (site.work / 'log').read_text().split() == ['head', *'012'] and (site.work / 'last').read_text() == 'short'
    assert {path.name for path in site.work.iterdir()} == {'main.py', 'log', 'last'}


@pytest.mark.parametrize('module', ['gzip', 'bz2', 'lzma'])
def test_an_archive_of_the_top_level_stays_whole(site, module):
    assert site.run(f'''
        import {module}, zipfile
        table, archive = {module}.open('table', 'wt'), zipfile.ZipFile('archive', 'w')
        if __name__ == '__main__':
            with table, archive:
                print('row', file=table), archive.writestr('name', 'text')
            with start() as executor:
                list(executor.map(abs, range(4)))
            assert {module}.open('table').read() == b'row\\n' and zipfile.ZipFile('archive').read('name') == b'text'
        ''') == ''


def test_a_log_of_the_top_level_keeps_the_lines_of_all_processes(site):
    site.write('late.py', "table = open('table', 'w')\ndef note(x):\n    import logging; logging.warning(x)")
    assert site.run('''
        import logging
        from os import remove
        logging.basicConfig(filename='log', filemode='w', format='%(message)s')
        def name():
            return remove.__name__
        if __name__ == '__main__':
            import late
            print('row', file=late.table, flush=True), logging.warning('first')
            with start(max_workers=1) as executor:
                list(executor.map(late.note, 'ab')), executor.submit(name).result()
            logging.warning('last')
        ''') == ''
    assert [(site.work / name).read_text() for name in ('log', 'table')] == ['first\na\nb\nlast\n', 'row\n']


def test_a_top_level_that_depends_on_its_removal_runs_with_a_warning(local):
    assert 'each worker removes' in local.run('''
        import sqlite3
        pathlib.Path('base').unlink(True)
        sqlite3.connect('base').execute('create table results (x)')
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(abs, -1).result() == 1
        ''')


def test_a_lock_file_of_the_top_level_still_locks(local):
    local.run('''
        import fcntl
        def is_free(file):
            try:
                return not fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return False
        first, second = open('lock', 'w'), open('lock', 'w')
        assert is_free(first) == (__name__ == '__main__')
        def look():
            return is_free(second)
        if __name__ == '__main__':
            with start() as executor:
                assert not executor.submit(look).result()
        ''')


def test_flat_calls_have_the_standard_functions(local):
    local.run('''
        import _thread, builtins, concurrent.futures, io, shutil
        def look():
            futures = concurrent.futures
            assert threading.local is _thread._local and builtins.open is io.open and type(open) is type(os.remove)
            return [one.__code__.co_filename for one in (futures.wait, futures.as_completed, shutil.rmtree)]
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(look).result() == look()
        ''')


def test_a_tree_that_gets_its_executor_as_an_argument_keeps_working(local):
    local.options[-1] = '1'
    assert local.run('''
        from concurrent.futures import as_completed as finished, wait
        local = threading.local()
        local.depth = 1
        def look():
            return local.depth
        def parent(executor):
            local.depth = 2
            futures = [executor.submit(look) for _ in range(2)]
            return [future.result() for future in [*finished(futures), *wait([executor.submit(look)]).done]], look()
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(look).result() == 1
                assert executor.submit(parent, executor).result() == ([1, 1, 1], 2)
        ''') == ''


def test_a_worker_that_cannot_finalize_prints_no_dump(local):
    said = local.run('''
        import ctypes
        def hang():
            atexit.register(ctypes.PyDLL(None).sleep, 1000)  # which keeps the interpreter's lock
        if __name__ == '__main__':
            with PeerExecutor(*OPTIONS, exit_timeout=0.1) as executor:
                executor.submit(hang).result()
        ''')
    assert 'Timeout' not in said and 'most recent call' not in said


@pytest.mark.parametrize('words, wanted', [
    ('initializer=abs, initargs=[multiprocessing.RLock()]', ['RLock', 'share no memory', 'tqdm(pool.imap(']),
    ('initializer=abs, initargs=[multiprocessing.Queue()]', ['Queue', 'share no memory']),
    ('n_jobs=2', ['Pool() got', "'processes'"]), ('max_workers=2', ['Pool() got', "'processes'"]),
    ('process=2', ["'processes'?"]), ('maxtaskperchild=2', ["'maxtasksperchild'?"]),
    ('retries=2', ['Pool() got', '@peerexecutor.options(retries=']), ("options=['lab1']", ['processes=...'])])
def test_the_error_of_a_pool_has_a_remedy_for_a_pool(local, words, wanted):
    said = local.run(f'''
        import multiprocessing
        try:
            peerexecutor.Pool({words})
        except Exception as error:
            print(error, file=sys.stderr)
        ''')
    assert all(text in said for text in wanted) and 'PeerExecutor' not in said and 'inheritance' not in said


def test_a_pool_without_the_main_guard_is_named(local):
    local.run('''
        try:
            with peerexecutor.Pool(options=OPTIONS) as pool:
                sys.exit(pool.apply(abs, [1]))
        except RuntimeError as error:
            if __name__ != '__main__':
                raise
            assert 'create the Pool under' in str(error)
        ''')


def test_a_session_is_not_told_of_a_main_block(local):
    need('cloudpickle')
    said = local.run('''
        import decimal
        decimal.getcontext().prec = 5
        with start(import_main=False) as executor:
            executor.submit(lambda: decimal.Decimal(1) / 3).result()
        ''')
    assert 'notebook' in said and 'main block' not in said


@pytest.mark.parametrize('kind', ['PeerExecutor(*OPTIONS)', 'peerexecutor.Pool(options=OPTIONS)'])
def test_a_constructor_that_gets_no_thread_does_not_hang_the_exit(local, kind):
    for n_granted in range(5):
        local.run(f'''
            def start_or_fail(thread, granted=iter(range({n_granted})), start=threading.Thread.start):
                if next(granted, None) is None:
                    raise RuntimeError("can't start new thread")
                start(thread)
            threading.Thread.start = start_or_fail
            try:
                {kind}
            except RuntimeError:
                pass
            ''', timeout_s=60)
