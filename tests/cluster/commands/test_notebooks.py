"""The Python executor in a notebook: memoized calls after a restart, warnings, progress bars, and its display.

The kernel is a real one. It runs with Debian's Python, or with the one that PX_TEST_PYTHON names."""

import contextlib
import os
import pathlib
import re
import sys
import tempfile

import pytest

import harness

jupyter_client, zmq = pytest.importorskip('jupyter_client'), pytest.importorskip('zmq')
PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PYTHON = os.environ.get('PX_TEST_PYTHON', sys.executable)
IMPORTS = '''import collections, dataclasses, enum, os, sys, time, warnings
from peerexecutor import PeerExecutor, PeerExecutorWarning, current_executor, options'''
START = "executor = PeerExecutor(1, cluster='none')"


class Kernel:
    def __init__(self, client):
        self.client, self.messages = client, []

    def wait_for(self, condition):
        while True:
            self.messages.append(message := self.client.get_iopub_msg(timeout=harness.TIMEOUT_S))
            assert message['msg_type'] != 'error', '\n'.join(message['content']['traceback'])
            if condition(message):
                return message

    def output_of(self, cell, name):
        return ''.join(message['content']['text'] for message in self.messages if message['msg_type'] == 'stream' and
                       message['parent_header'].get('msg_id') == cell and message['content']['name'] == name)

    def wait_for_errors(self, cell, text):
        while text not in self.output_of(cell, 'stderr'):
            self.wait_for(lambda _: True)

    def finish(self, cell):
        self.wait_for(lambda message: message['parent_header'].get('msg_id') == cell and
                      message['content'].get('execution_state') == 'idle')
        return self.output_of(cell, 'stdout').strip()

    def run(self, *cells):
        """Return what the last cell prints."""
        return [self.finish(self.client.execute(cell)) for cell in cells][-1]


@pytest.fixture
def notebook(build, scratch):
    @contextlib.contextmanager
    def start(host=None, **variables):
        with tempfile.TemporaryDirectory() as sockets:
            path, _ = jupyter_client.write_connection_file(f'{sockets}/kernel.json', ip=f'{sockets}/s', transport='ipc')
            user = harness.user_at(host, scratch / 'home')
            user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES), PYTHONHASHSEED='random',
                               PYTHONDONTWRITEBYTECODE='1', XDG_CACHE_HOME=str(scratch / 'cache'), **variables)
            client = jupyter_client.BlockingKernelClient(connection_file=path)
            client.load_connection_file()
            with harness.start(PYTHON, '-Xfrozen_modules=off', '-m', 'ipykernel_launcher', '-f', path,
                               cwd=scratch / 'work', **user) as process:
                try:
                    client.start_channels(hb=False)
                    kernel = Kernel(client)
                    output = zmq.Socket.shadow(client.iopub_channel.socket.underlying)
                    while not output.poll(100):  # a subscription takes effect some time later
                        assert process.poll() is None
                        client.kernel_info()
                    kernel.run(IMPORTS)
                    yield kernel
                    kernel.run('executor.shutdown()')
                finally:
                    client.stop_channels()
                    process.kill()
    (scratch / 'work').mkdir()
    return start


TYPES = '''class Colour(enum.Enum):
    RED, GREEN, BLUE = range(3)
@dataclasses.dataclass(frozen=True)
class Point:
    x: int
    colour: Colour
    def twice(self):
        return 2 * self.x
Pair = collections.namedtuple('Pair', 'a b')'''
DATA = '''import helper
NAMES, SCALE = {f'name {n}' for n in range(20)}, 3
table = executor.share({'k': {'a', 'b', 'c', 'd'}})'''
FUNCTIONS = '''def note(name):
    with open('runs', 'a') as file:
        print(name, file=file)
def adder(n):
    return lambda x: note('closure') or x + n
@options(memoize=True)
def move(point, points):
    note('class')
    return Point(point.twice() + len(points), Colour.BLUE), Pair(1, 2)
@options(memoize=True)
def count(word):
    note('globals')
    return len(NAMES) * SCALE + (word in {'u', 'v', 'w', 'x'})
@options(memoize=True)
def look(table, point):
    note('inputs')
    return len(table['k']) + point[0].x + helper.OFFSET
@options(memoize='v1')
def versioned(x):
    note('version')
    return x * SCALE + 1
def parent():
    return current_executor().submit(count, 'sub').result()'''
SWEEP = '''open('runs', 'w').close()
moved = executor.submit(move, Point(1, Colour.RED), {Point(n, colour) for n in (1, 2) for colour in Colour})
memoizing = executor.with_options(memoize=True)
futures = [memoizing.submit(adder(1), 1), memoizing.submit(adder(2), 1), executor.submit(count, 'u'),
           executor.submit(look, table, moved), executor.submit(versioned, 1), executor.submit(parent)]
print(moved.result() == (Point(8, Colour.BLUE), (1, 2)) and type(moved.result()[1]) is Pair,
      *[future.result() for future in futures], *sorted(set(open('runs').read().split())))'''


def test_memoized_calls_survive_a_restart(notebook, scratch):
    (scratch / 'work/helper.py').write_text('OFFSET = 100')
    (scratch / 'work/plots.py').write_text('')
    with notebook() as kernel:
        assert kernel.run(START, TYPES, DATA, FUNCTIONS, SWEEP) == \
            'True 2 3 61 112 4 60 class closure globals inputs version'
    with notebook() as kernel:
        kernel.run('import plots', '# a comment\n\n' + FUNCTIONS, 'x = 1\n' + TYPES, START, 'executor.share(0)', DATA)
        assert kernel.run(SWEEP) == 'True 2 3 61 112 4 60'
        assert kernel.run(TYPES, SWEEP) == 'True 2 3 61 112 4 60'
        edited = FUNCTIONS.replace('x + n', 'x - n').replace('SCALE + 1', 'SCALE + 2')
        assert kernel.run(edited, SWEEP) == 'True 0 -1 61 112 4 60 closure'
        assert kernel.run('SCALE = 4', SWEEP) == 'True 0 -1 81 112 6 80 globals version'
        assert kernel.run(TYPES.replace('2 * self.x', 'self.x * 2'), SWEEP) == 'True 0 -1 81 112 6 80 class inputs'
        (scratch / 'work/helper.py').write_text('OFFSET = 200')
        assert kernel.run('import importlib; importlib.reload(helper)', SWEEP) == 'True 0 -1 81 212 6 80 inputs'


def test_a_progress_bar_is_shown_while_its_call_runs(notebook, scratch):
    with notebook() as kernel:
        kernel.run(START, 'executor.submit(int).result()', '''from tqdm.auto import tqdm
def train():
    for step in tqdm(range(2), mininterval=0):
        while not os.path.exists(f'gate{step}'):
            time.sleep(0.01)''')
        cell = kernel.client.execute('executor.submit(train).result()')
        for step in range(2):
            kernel.wait_for_errors(cell, f' {step}/2 ')
            (scratch / f'work/gate{step}').touch()
        kernel.finish(cell)
        kernel.wait_for_errors(cell, '\n')
        assert re.fullmatch(r'(\r[^\r\n]* [012]/2 [^\r\n]*)+\n', shown := kernel.output_of(cell, 'stderr'))
        assert shown.count(' 0/2 ') == shown.count(' 1/2 ') == 1


def test_notices_are_warnings_unless_logging_is_configured(notebook):
    provoke = '''with PeerExecutor(1, cluster='none') as executor:
    executor.with_options(memoize=True).submit(int).result()'''
    with notebook() as kernel:
        def errors(setup):
            kernel.run(setup)
            kernel.finish(cell := kernel.client.execute(provoke))
            return kernel.output_of(cell, 'stderr')
        kernel.run("import logging; os.environ['XDG_CACHE_HOME'] = '/dev/null'")
        for action in 'default', 'error':
            assert re.fullmatch(r'\S+ PeerExecutorWarning: cannot memoize .*\n',
                                errors(f'warnings.simplefilter({action!r}, PeerExecutorWarning)'))
        assert not errors("logging.getLogger('peerexecutor').setLevel('ERROR')")
        assert not errors("logging.getLogger('peerexecutor').setLevel(0); warnings.simplefilter('ignore')")
        assert re.fullmatch(r'WARNING:peerexecutor:peerexecutor: cannot memoize .*\n',
                            errors("warnings.simplefilter('always', PeerExecutorWarning); logging.basicConfig()"))


def test_the_display_follows_the_progress(notebook, scratch):
    def shows(kind, text):
        return kernel.wait_for(lambda message: message['msg_type'] == kind and
                               text in message['content']['data']['text/plain'])['content']
    with notebook() as kernel:
        kernel.run(START, '''def wait():
    while not os.path.exists('gate'):
        time.sleep(0.01)
wait.__name__ = '<script>'
future = executor.submit(wait)''')
        kernel.client.execute('executor')
        first = shows('display_data', 'PeerExecutor <script>')
        kernel.client.execute("failed = executor.submit(int, 'x')")
        shows('update_display_data', '0 of 2 calls finished')
        (scratch / 'work/gate').touch()
        last = shows('update_display_data', '2 of 2 calls finished, 1 failed')
        assert last['transient'] == first['transient'] and '1 slot on 1 host' in last['data']['text/plain']
        assert '&lt;script&gt;' in last['data']['text/html'] and '<script' not in last['data']['text/html']
        assert re.search(r'\nHost .*\nthis host +1 +2$', last['data']['text/plain'])


def test_other_hosts_are_reported_before_the_shutdown(notebook, build, scratch, lan):
    harness.run(build / 'tools/peerd', '--new-key', key := scratch / 'key')
    near, far = lan.host(), harness.Masked(lan.host(), scratch / 'home')
    (scratch / 'home').mkdir(exist_ok=True)
    with harness.workers(build, scratch, [far], '--key', key) as (peer,), notebook(near, MY_TOKEN='x') as kernel:
        kernel.run(f"executor = PeerExecutor('--not-here', '--key', '{key}', '--join', '{peer.address}')")
        kernel.finish(cell := kernel.client.execute('executor.submit(int).result()'))
        kernel.wait_for_errors(cell, 'MY_TOKEN')
        assert 'PeerExecutorWarning: peer-run: ' in kernel.output_of(cell, 'stderr')
        shown = kernel.run('executor._repr_html_(); print(executor.display.look().as_text())')
        assert re.search(r'\nHost .*\n\S+ +\d+ +1$', shown)
        kernel.run('executor.shutdown()')
        assert sum('MY_TOKEN' in message['content'].get('text', '') for message in kernel.messages) == 1


@pytest.mark.parametrize('has_key, notice', [(False, 'only with a key'), (True, 'w0 was not used')])
def test_an_unused_host_is_reported_before_the_shutdown(notebook, build, scratch, lan, has_key, notice):
    harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
    key = ['--key', str(scratch / 'key')] * has_key
    with harness.workers(build, scratch, [lan.host()], *key) as (peer,), notebook(lan.host()) as kernel:
        kernel.run(f'''def load(home):
    if os.readlink('/proc/self/ns/net') != home:
        raise ImportError('no such module')
executor = PeerExecutor('-j', '1', '--join', '{peer.address}', *{key}, initializer=load,
                        initargs=[os.readlink('/proc/self/ns/net')])''')
        cell = kernel.client.execute('''while not os.path.exists('gate'):
    list(executor.map(time.sleep, [0.1] * 4))''')
        kernel.wait_for_errors(cell, notice)
        (scratch / 'work/gate').touch()
        kernel.run('executor.shutdown()')
        assert sum(notice in message['content'].get('text', '') for message in kernel.messages) == 1


def test_the_cells_of_a_notebook_share_their_variables_with_the_initializer(notebook, scratch):
    with notebook() as kernel:
        kernel.run(START, 'import multiprocessing, peerexecutor', 'factor, offsets = 1, [0]', '''def prepare(value):
    global factor
    factor = value''', 'def scale(x):\n    return factor * x + offsets[-1]',
                   "pool = peerexecutor.Pool(2, prepare, (10,), cluster='none')")
        assert kernel.run('print(pool.map(scale, [1, 2, 3]))') == '[10, 20, 30]'
        assert kernel.run('offsets.append(5)', 'print(pool.map(scale, [1, 2, 3], 1))') == '[15, 25, 35]'
        assert kernel.run('def scale(x):\n    return -factor * x', 'print(pool.map(scale, [1, 2]))') == '[-10, -20]'
        assert kernel.run('print(pool.apply(lambda: multiprocessing.current_process().name))').startswith('PeerWorker-')
        kernel.run('pool.close(); pool.join()')
        assert not any(message['content'].get('name') == 'stderr' for message in kernel.messages)
