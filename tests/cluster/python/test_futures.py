"""A future has one value, and is an ordinary future. Subtasks share temporary files. Restarts name their cause."""

import re

import pytest

from python_site import need, two_hosts

# ---- ordinary futures -----------------------------------------------------------------------------------

# Loads concurrent.futures with other names for all private attributes of its futures and waiters.
RENAMED = '''
    import concurrent.futures, re, sys
    module = sys.modules[concurrent.futures.Future.__module__]
    names = '_result|_exception|_state|_condition|_waiters|_done_callbacks|_invoke_callbacks|event|finished_futures'
    with open(module.__file__) as file:
        exec(re.sub(rf'(?<=[. ])({names})\\b', r'\\1_renamed', file.read()), vars(module))
    for name in vars(concurrent.futures).keys() & vars(module).keys():
        if not name.startswith('_'):
            setattr(concurrent.futures, name, vars(module)[name])
    module.Future.peek = lambda self: self._result_renamed
    '''
USES = '''
    import asyncio, concurrent.futures
    from concurrent.futures import FIRST_COMPLETED, FIRST_EXCEPTION, as_completed, wait
    MB = 1 << 20
    def hold(name):
        pathlib.Path('held').touch()
        while not os.path.exists(name):
            time.sleep(0.01)
    def waits(executor):
        large, failed = [executor.submit(bytes, n * MB) for n in (2, 3)], executor.submit(int, 'x')
        assert sorted(len(future.result()) for future in as_completed(large)) == [2 * MB, 3 * MB]
        held = executor.submit(hold, 'never')
        assert wait([held, failed], return_when=FIRST_EXCEPTION) == ({failed}, {held})
        assert wait([held, quick := executor.submit(abs, 1)], return_when=FIRST_COMPLETED).done == {quick}
        assert wait([held], 0.01).not_done == {held}
        try:
            assert not list(as_completed([held], 0.01))
        except concurrent.futures.TimeoutError:
            pass
        with concurrent.futures.ThreadPoolExecutor() as threads:
            mixed = [threads.submit(abs, -1), executor.submit(abs, -2), threads.submit(time.sleep, 0.05)]
            assert {future.result() for future in as_completed(mixed)} == {1, 2, None}
        assert held.cancel(force=True) and held.cancelled() and wait([held]).done == {held}
        return True
    async def awaits(executor):
        done = executor.submit(bytes, 2 * MB)
        wait([done])
        return [len(await asyncio.wrap_future(future)) for future in (done, executor.submit(bytes, 2 * MB))]
    if __name__ == '__main__':
        with start() as executor:
            assert waits(executor)
            assert asyncio.run(awaits(executor)) == [2 * MB] * 2
            future, seen = executor.submit(bytes, 2 * MB), []
            assert future.exception() is None and future.is_resident
            future.add_done_callback(lambda done: seen.append(getattr(done, 'peek', done.result)()))
            assert seen == [bytes(2 * MB)]
            os.remove('held') if os.path.exists('held') else None
            running = executor.submit(hold, 'never')
            while not os.path.exists('held'):
                time.sleep(0.01)
            assert running.running() and 'running' in repr(running) and not running.cancel()
            running.add_done_callback(lambda done: seen.append(wait([done]).done))
            assert running.cancel(force=True) and not running.running() and seen[1] == {running}
            assert executor.submit(waits, executor).result()
    '''


@pytest.mark.parametrize('is_renamed', [False, True], ids=['standard', 'renamed'])
def test_futures_use_no_private_part_of_the_standard_ones(local, is_renamed):
    local.options[-1] = '4'
    if is_renamed:
        local.write('sitecustomize.py', RENAMED)
        local.user['env']['PYTHONPATH'] += f':{local.work}'
    assert local.run(f'''
    assert hasattr(__import__('concurrent.futures').futures.Future, 'peek') is {is_renamed}''' + USES) == ''


def test_a_lambda_can_wait_for_its_subtasks_on_one_slot(local):
    local.options[-1] = '1'
    assert local.run('''
        from concurrent.futures import wait
        if __name__ == '__main__':
            with start(import_main=False) as executor:
                assert executor.submit(lambda: len(wait([current_executor().submit(abs, 1)]).done)).result() == 1
        ''') == ''


@pytest.mark.parametrize('size', [10, 2_000_000])
def test_a_changed_result_is_passed_on_as_the_original_or_as_it_is(site, size):
    assert site.run(f'''
        def first(data):
            return data[0]
        if __name__ == '__main__':
            with start() as executor:
                for passes_first in False, True:
                    future = executor.submit(bytearray, {size})
                    data = future.result()
                    assert not passes_first or executor.submit(first, future).result() == 0
                    for data[0] in 1, 2, 2, 3:
                        assert executor.submit(first, future).result() in (0, data[0])
        ''') == ''


# ---- lost results ---------------------------------------------------------------------------------------

LOSSES = '''
    import concurrent.futures, glob, signal
    SIZE = 2_000_000
    def read(name):
        pathlib.Path('copy').write_bytes(text := pathlib.Path(name).read_bytes())
        return text * SIZE
    def draw(name=None):
        return os.urandom(SIZE) + (pathlib.Path(name).read_bytes() if name else b'')
    def count(pattern):
        return bytes([len(glob.glob(pattern))]) * SIZE
    def probe(name):
        return bytes([os.path.exists(name)]) * SIZE
    def reverse(data):
        return data[::-1]
    def append(name):
        with open(name, 'a') as file:
            file.write('B')
        return bytes(SIZE)
    def below(name):
        return current_executor().submit(pathlib.Path(name).read_bytes).result() * SIZE
    def nest(depth, function, *arguments, **options):
        executor = current_executor()
        if depth > 1:
            return executor.submit(functools.partial(nest, **options), depth - 1, function, *arguments).result()
        return executor.with_options(**options).submit(function, *arguments).result()
    def draw_above(*arguments, **options):
        return os.urandom(SIZE) + nest(*arguments, **options)[-1:]
    def read_small(name):
        return pathlib.Path(name).read_bytes()
    def append_small(name):
        return append(name)[:1]
    def read_first(name):
        return read_small(name) + draw_above(1, bytes, 1)
    def relay(name):
        nest(1, write, name, 'A')
        return os.urandom(SIZE) + read_small(name), os.remove(name)
    def done(function, *arguments, on=None):
        future = (on or executor).submit(function, *arguments)
        assert future.exception() is None
        return future
    def lose(future):
        os.kill(int(os.environ['PID_' + future.handle.value.host]), signal.SIGKILL)
    def lose_at_fetch():
        values = executor.dispatcher.scheduler.values
        def fetch(value, fetch=values.fetch):
            values.fetch = fetch
            os.kill(int(os.environ['PID_' + value.host]), signal.SIGKILL), fetch(value)
        values.fetch = fetch
    def read_lost_subtask():
        remote = current_executor().with_options(need='slots=1')
        future = remote.submit(functools.partial(draw_above, need='name!=a name!=b'), 1, read_small, 'input')
        future.exception(), write('drawn', '')
        while not os.path.exists('lost'):
            time.sleep(0.01)
        return len(future.result())
    def fails(future, *words):
        try:
            future.result()
        except concurrent.futures.BrokenExecutor as error:
            assert all(word in str(error) for word in words) and future.exception() is error, error
        else:
            raise AssertionError('there is a result')
    def write(name, text):
        pathlib.Path(name).write_text(text)
    if __name__ == '__main__':
        executor = start(max_workers=1)
        write('input', 'A'), os.mkdir('data')
    '''
STEPS = {
    'a changed file': '''
        done(read, 'input')  # the second read comes from the page cache
        future = done(read, 'input')
        write('input', 'B'), lose(future), fails(future, 'call 2 (read)', 'project/input')
        assert lines('copy') == ['A']''',
    'another changed file': '''
        write('other', 'A'), done(read, 'other')
        future = done(draw, 'input')
        write('other', 'B'), lose(future)
        assert future.result()[-1:] == b'A' ''',
    'a changed file of an earlier step': '''
        future = done(reverse, done(read, 'input'))
        write('input', 'B'), lose(future), fails(future, 'call 1 (read)', 'project/input')''',
    'a changed file of a local step': '''
        executor = PeerExecutor(*OPTIONS[:-1], '-j', '2')
        local = executor.with_options(need='name!=a name!=b')
        future = done(reverse, done(read, 'input', on=local), on=executor.with_options(need='slots=1'))
        write('input', 'B'), lose(future)
        assert future.result() == b'A' * SIZE''',
    'a changed file of a subtask': '''
        future = done(below, 'input')
        write('input', 'B'), lose(future), fails(future, '(below)')''',
    'a random tree': '''
        future = done(draw_above, 3, read_small, 'input')
        assert not future.handle.value.is_here()
        lose(future)
        assert future.result()[-1:] == b'A' ''',
    'a random tree that was used': '''
        future = done(draw_above, 1, read_small, 'input')
        done(len, future), lose(future), fails(future, '(draw_above)', 'already used')''',
    'a changed file deep in a random tree': '''
        future = done(draw_above, 3, read_small, 'input')
        write('input', 'B'), lose(future), fails(future, '(draw_above)', 'project/input')''',
    'a changed file that was read before the subtasks': '''
        future = done(read_first, 'input')
        write('input', 'B'), lose(future), fails(future, '(read_first)', 'project/input')''',
    'a file that a subtask has missed': '''
        future = done(draw_above, 2, probe, 'stop')
        write('stop', ''), lose(future), fails(future, '(draw_above)', 'project/stop')''',
    'a random tree that passes data through a file': '''
        future = done(relay, 'data/part')
        lose(future)
        assert future.result()[0][-1:] == b'A' ''',
    'a random tree with a local subtask': '''
        executor = PeerExecutor(*OPTIONS[:-1], '-j', '2')
        future = done(functools.partial(draw_above, need='name!=a name!=b'), 2, read_small, 'input',
                      on=executor.with_options(need='slots=1'))
        write('input', 'B'), lose(future)
        assert future.result()[-1:] == b'A' ''',
    'a random tree with a local subtask that is lost at once': '''
        executor = PeerExecutor(*OPTIONS[:-1], '-j', '2')
        lose_at_fetch()
        future = done(functools.partial(draw_above, need='name!=a name!=b'), 1, read_small, 'input',
                      on=executor.with_options(need='slots=1'))
        assert future.result()[-1:] == b'A' ''',
    'an append deep in a tree': '''
        future = done(draw_above, 3, append_small, 'input')
        lose(future)
        assert len(future.result()) == SIZE + 1 and lines('input') == ['AB']''',
    'an append of a subtask whose tree is lost at once': '''
        done(abs, 1), lose_at_fetch()
        fails(executor.submit(draw_above, 2, append_small, 'input'), '(draw_above)', 'has appended to', 'project/input')
        assert lines('input') == ['AB']''',
    'a random subtask whose files are not known': '''
        executor = PeerExecutor(*OPTIONS[:-1], '-j', '2')
        future = executor.with_options(need='name!=a name!=b').submit(read_lost_subtask)
        while not os.path.exists('drawn'):
            time.sleep(0.01)
        value, = executor.dispatcher.scheduler.values.large
        os.kill(int(os.environ['PID_' + value.host]), signal.SIGKILL), write('lost', '')
        assert future.result() == SIZE + 1''',
    'a memmap whose file is reused': '''
        import numpy
        numpy.save('table.npy', numpy.ones(4 << 20, 'u1'))
        future = done(bytes, numpy.load('table.npy', mmap_mode='r'))
        assert not future.handle.value.is_here()
        numpy.save('table.npy', numpy.zeros(4 << 20, 'u1')), lose(future)
        assert future.result() == bytes([1]) * (4 << 20)''',
    'a new file in a listing': '''
        future = done(count, 'data/*')
        write('data/new', ''), lose(future), fails(future, '(count)', 'project/data')''',
    'a file that was missing': '''
        future = done(probe, 'stop')
        write('stop', ''), lose(future), fails(future, '(probe)', 'project/stop')''',
    'a used result that differs': '''
        future = done(draw)
        done(len, future), lose(future), fails(future, 'call 1 (draw)', 'already used')''',
    'a used result that is equal': '''
        future = done(read, 'input')
        done(len, future), lose(future)
        assert future.result() == b'A' * SIZE''',
    'an input that was read': '''
        first = done(draw)
        future = done(reverse, first)
        first.result(), lose(future), fails(future, 'call 1 (draw)', 'already used')''',
    'a chain that nobody has seen': '''
        future = done(reverse, done(reverse, done(draw)))
        lose(future)
        assert len(future.result()) == SIZE''',
    **{f'an append to {kind} file': f'''
        future = done(reverse, done(append, {name!r}))
        lose(future)
        assert future.result() == bytes(SIZE) and lines({name!r}) == [{content!r}]'''
       for kind, name, content in [('an old', 'input', 'AB'), ('a new', 'log', 'B')]},
    'an append whose result is lost at once': '''
        done(abs, 1), lose_at_fetch()
        fails(executor.submit(append, 'input'), 'call 2 (append)', 'has appended to', 'project/input')
        assert lines('input') == ['AB']''',
}


@pytest.mark.parametrize('case', STEPS)
def test_a_lost_result_keeps_its_value_or_is_an_error(build, scratch, lan, case):
    if 'numpy' in STEPS[case]:
        need('numpy')
    with two_hosts(build, scratch, lan, names=('a', 'b'), slots=1) as site:
        site.run(LOSSES.rstrip() + STEPS[case])


# ---- temporary files ------------------------------------------------------------------------------------

PARTS = '''
    import tempfile
    def write_part(directory, k, depth):
        pathlib.Path(directory, f'{depth}-{k}').write_text(str(k))
        if depth:
            current_executor().submit(write_part, directory, k, depth - 1).result()
    def make_own(k):
        with tempfile.NamedTemporaryFile('w', delete=False) as file:
            file.write(str(k))
        return file.name
    def assemble(n):
        executor = current_executor()
        with tempfile.TemporaryDirectory() as directory, tempfile.NamedTemporaryFile('w+') as shared:
            shared.write('shared'), shared.flush()
            list(executor.map(write_part, [directory] * n, range(n), [1] * n))
            own = list(executor.map(make_own, range(n)))
            found = lines(directory + '/*'), [*executor.map(lines, [shared.name, *own])]
        list(map(os.remove, own))
        return found
    '''
ASSEMBLED = "(list('0011'), [['shared'], ['0'], ['1']])"


def test_subtasks_and_their_parents_share_temporary_files(remote):
    assert remote.run(PARTS + f'''
    if __name__ == '__main__':
        with start() as executor:
            assert list(executor.map(assemble, [2] * 3)) == [{ASSEMBLED}] * 3
    ''') == ''


def test_remote_subtasks_write_to_the_temporary_directory_of_a_local_parent(remote):
    remote.options[-1:] = '-j', '1'
    assert remote.run(PARTS + '''
    def parent():
        with tempfile.TemporaryDirectory() as directory:
            current_executor().with_options(need='name=far').submit(write_part, directory, 1, 0).result()
            return lines(directory + '/*')
    if __name__ == '__main__':
        with start() as executor:
            assert executor.with_options(need='name!=far').submit(parent).result() == ['1']
    ''') == ''


def test_a_remote_parent_cannot_export_a_temporary_directory_of_another_program(remote):
    assert 'not exported' in remote.run('''
        import tempfile
        def parent(pieces):
            directory = '/'.join(pieces)
            os.makedirs(directory, exist_ok=True)
            return current_executor().submit(lines, directory + '/secret').result()
        if __name__ == '__main__':
            with tempfile.TemporaryDirectory() as directory, start() as executor:
                pathlib.Path(directory, 'secret').write_text('secret')
                assert executor.submit(parent, directory.split('/')).exception()
        ''')


# ---- restarts -------------------------------------------------------------------------------------------

RESTARTS = '''
    import concurrent.futures, socket
    def block(address):
        with socket.create_connection(address) as script:
            script.recv(1)
    def count(address):
        total = int(pathlib.Path('total').read_text())
        block(address)
        pathlib.Path('total').write_text(str(total + 1))
    if __name__ == '__main__':
        server = socket.create_server(('10.9.0.2', 0))
        address, executor = server.getsockname(), start()
        first = executor.submit(os.getpid).result()
        {}
        assert executor.submit(os.getpid).result() != first
    '''


@pytest.mark.parametrize('step, cause', [
    ('future = executor.submit(block, address); held = server.accept(); future.cancel(force=True); held[0].recv(1)',
     None),
    ('executor.submit(os._exit, 1).exception()', 'a crash'),
    ('executor.with_options(timeout=0.1).submit(block, address).exception()', 'a timeout'),
    ("(total := pathlib.Path('total')).write_text('0'); future = executor.submit(count, address); "
     "held = server.accept()[0]; total.write_text('100'); held.close(); server.accept()[0].close(); future.result()",
     'a conflict over a file, or a file that it could not use')], ids=['cancelled', 'crash', 'timeout', 'conflict'])
def test_a_restart_names_its_own_cause(build, scratch, lan, step, cause):
    with two_hosts(build, scratch, lan, slots=1) as site:
        assert re.findall('restarted because of (.*?):', site.run(RESTARTS.format(step))) == [cause] * bool(cause)


@pytest.mark.parametrize('lost_s', [0, 5])
def test_the_loser_of_a_speculation_restarts_without_a_warning(build, scratch, lan, lost_s):
    """A call gets a second attempt while its host does not respond. For a command, a long loss would be reported."""
    with two_hosts(build, scratch, lan, names=('a', 'b'), slots=1, more=['--detect-ms', 60000]) as site:
        site.user['env']['LOST_S'] = str(lost_s)
        assert site.run('''
            import signal, socket
            def work(address):
                with socket.create_connection(address) as script:
                    script.sendall(f'{os.environ["PEEREXEC_PEER"]} {os.getpid()}'.encode())
                    script.recv(1)
            def accept():
                connection = server.accept()[0]
                return connection, *connection.recv(100).decode().split()
            def meet_both():
                futures = [executor.submit(work, server.getsockname()) for _ in range(2)]
                met = [accept(), accept()]
                for connection, *_ in met:
                    connection.close()
                assert [future.result() for future in futures] == [None] * 2
                return {pid for *_, pid in met}
            if __name__ == '__main__':
                server, executor = socket.create_server(('10.9.0.3', 0)), start()
                before, future = meet_both(), executor.submit(work, server.getsockname())
                slow, host, loser = accept()
                time.sleep(int(os.environ['LOST_S']))
                os.kill(peerd := int(os.environ['PID_' + host]), signal.SIGSTOP)
                accept()[0].close(), future.result()
                os.kill(peerd, signal.SIGCONT), slow.recv(1)
                assert before - meet_both() == {loser}
                executor.shutdown()
            ''') == ''
