"""A result is reported only after its commit: for commands, persistent workers and Python calls. A persistent
worker does not grow from commit to commit.

    completions.py BUILD_DIRECTORY      writes TAP; skipped without namespaces or FUSE

The submitter's directory `small` has room for 64 KiB, so the commit of a larger file fails."""

import contextlib
import os
import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PRELUDE = '''import concurrent.futures, errno, os, pathlib, shutil, subprocess, sys, time
from peerexecutor import PeerExecutor, Pool, current_executor
OPTIONS, LARGE = sys.argv[1:], 100_000
def check(name, found, wanted):
    print(found == wanted or repr(found), name, sep='\\t', flush=True)
def attempt(function, *arguments):
    try:
        return function(*arguments)
    except OSError as error:
        return errno.errorcode.get(error.errno) or str(error)
def save(size, name='small/file', result_size=0):
    pathlib.Path(name).write_bytes(b'x' * size)
    return bytes(result_size) or os.environ['PEEREXEC_PEER']
'''
FAILED_COMMITS = '''def note(number):
    if number == 200:
        save(LARGE)
    with open('notes', 'a') as notes:
        print(number, file=notes)
def note_and_overwrite(number):
    with open('more-notes', 'a') as notes:
        print(number, file=notes)
    if number == 200:
        save(5, 'running')
        time.sleep(0.03)  # the worker then leaves the rest of its batch for later
def parent(own, childs):
    save(own)
    return [attempt(current_executor().submit(save, childs, 'small/child').result)]
if __name__ == '__main__':
    with PeerExecutor(*OPTIONS) as executor:
        error = executor.submit(save, LARGE).exception()
        check('a failed commit raises OSError with the file',
              (type(error), error.errno, 'small/file' in str(error)), (OSError, errno.ENOSPC, True))
        resident = executor.submit(save, LARGE, result_size=2 << 20)
        check('no resident result remains', attempt(executor.submit(len, resident).result), 'ENOSPC')
        check('a parent gets the error of its subtask', executor.submit(parent, 0, LARGE).result(), ['ENOSPC'])
        check('or fails by its own commit', attempt(executor.submit(parent, LARGE, 0).result), 'ENOSPC')
        found = [attempt(future.result) for future in [executor.submit(note, number) for number in range(300)]]
        check('only one call of a batch fails', {i: error for i, error in enumerate(found) if error}, {200: 'ENOSPC'})
        check('and each other one is committed once', sorted(map(int, open('notes'))), [*range(200), *range(201, 300)])
        with subprocess.Popen([shutil.copy('/bin/cat', './running')], stdin=subprocess.PIPE):
            found = [attempt(call.result) for call in [executor.submit(note_and_overwrite, i) for i in range(300)]]
        check('a batch whose commit stops halfway runs each call once',
              (found[200], sorted(map(int, open('more-notes'))), os.path.getsize('running.peerexec-new')),
              ('ETXTBSY', [*range(300)], 5))
        os.symlink('small', 'place')
        memoizer = executor.with_options(memoize=True)
        found = [attempt(memoizer.submit(save, LARGE, 'place/kept').result)]
        os.remove('place'), os.mkdir('place')
        found += memoizer.submit(save, LARGE, 'place/kept').result(), os.listdir('place')
        check('a call is not memoized without its commit', found, ['ENOSPC', 'far', ['kept']])
    with Pool(options=OPTIONS) as pool:
        check('Pool.map raises the error', attempt(pool.map, save, [LARGE]), 'ENOSPC')
'''
LONG_RUN = '''NAMES = [[f'tree/{part}/{number:0200}' for number in range(550)] for part in range(10)]
def enter():
    global held
    os.makedirs('tree/own/inner'), os.chdir('tree/own')
    held = open('inner/held', 'wb', 0)
def visit(part):
    for name in NAMES[part]:
        os.stat(f'../../{name}'), os.stat(f'../../{name}.txt')
    held.write(b'%d' % part), save(1, f'saved-{part}')
    return int(open(f'/proc/{os.getppid()}/statm').read().split()[1]) * os.sysconf('SC_PAGESIZE')
if __name__ == '__main__':
    for name in sum(NAMES, []):
        os.makedirs(name), open(f'{name}.txt', 'w').close()
    with PeerExecutor(*OPTIONS) as executor:
        executor.submit(enter).result()
        sizes = [executor.submit(visit, part).result() for part in range(10)]
    check('a host does not keep all names that its worker has used', sizes[-1] - sizes[3] < 3 << 20 or sizes, True)
    check('but its directory and its open files', (open('tree/own/inner/held').read(), len(os.listdir('tree/own'))),
          ('0123456789', 11))
'''
# The first size fits on the host, but not a second time in the log.
FULL_HOST = '''if __name__ == '__main__':
    for size in 3 << 20, 6 << 20:
        with PeerExecutor(*OPTIONS, '--need', 'name=full', '--once') as executor:
            found = attempt(executor.submit(save, size, 'once').result)
            check('with --once, the error names the full disk', ('disk is full' in found, os.path.exists('once')),
                  (True, False))
        with PeerExecutor(*OPTIONS) as executor:
            while 'full' not in list(executor.map(save, [0] * 4, 'abcd')):
                pass
            found = set(executor.map(save, [size] * 4, 'abcd')), set(map(os.path.getsize, 'abcd'))
            check('otherwise the call runs on another host', found, ({'far'}, {size}))
'''


class Site:
    def __init__(self, scratch, lan, stack):
        self.scratch, self.lan, self.stack, self.work = scratch, lan, stack, scratch / 'home/work'
        self.user = harness.user_at(lan.host(), scratch / 'home')
        self.user['env'].update(PATH=f'{BUILD}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGES))
        self.mount(self.work / 'small', '64k')
        self.mount(self.work / 'tree', '1m')
        harness.run(BUILD / 'tools/peerd', '--new-key', scratch / 'key')
        self.options = ['--key', scratch / 'key']
        self.options += '--join', self.add_worker('far', '1g').address

    def mount(self, directory, size):
        directory.mkdir(parents=True)
        harness.run('mount', '-t', 'tmpfs', '-o', f'size={size}', 'none', directory, check=True)
        self.stack.callback(harness.run, 'umount', '-l', directory)

    def add_worker(self, name, disk_size):
        host, disk = Masked(self.lan.host(), self.scratch / 'home'), self.scratch / f'disk-{name}'
        self.mount(disk, disk_size)
        return self.stack.enter_context(Peerd(
            BUILD, self.scratch, name, *self.options, '--listen', f'tcp://{host.address}:*', host=host, slots=1,
            modules=(), cwd='/', env={**harness.without_programs(self.scratch), 'TMPDIR': str(disk)}))

    def run(self, *words):
        return harness.run('peer-run', *self.options, '--not-here', *words, cwd=self.work, **self.user)

    def run_script(self, text):
        (self.work / 'script.py').write_text(PRELUDE + text)
        done = harness.run('python3', '-B', 'script.py', *self.options, '--not-here', cwd=self.work,
                           timeout_s=2 * harness.TIMEOUT_S, **self.user)
        for line in done.stdout.splitlines():
            result, _, name = line.rpartition('\t')
            yield result == 'True', name, f'{result}\n{done.stderr}'
        yield done.returncode == 0, 'the script ends', done.stderr


def commands(site):
    server = 'while read name; do seq 30000 > $name; echo note >&2; echo saved; done'
    done = site.run('--persistent', '--', server, ':::', 'small/file')
    yield (done.returncode, done.stdout) == (255, '') and 'note\n' in done.stderr and 'No space' in done.stderr, \
        'a persistent worker prints no answer after a failed commit', done
    (place := site.work / 'to').symlink_to('small')
    words = '--results', 'results', '--', 'seq 30000 > to/{}; echo saved', ':::', 'file'
    done = site.run('--joblog', 'log', *words)
    logged = (site.work / 'log').read_text().splitlines()[1].split('\t')[6]
    yield (done.returncode, logged, os.listdir(site.work / 'results')) == (255, '255', []), \
        'a command is logged as failed, and has no --results', done
    place.unlink()
    place.mkdir()
    done = site.run('--resume', *words)
    yield done.returncode == 0 and (place / 'file').exists(), 'so --resume runs it again', done


def full_host(site):
    site.add_worker('full', '5m')
    yield from site.run_script(FULL_HOST)


def main():
    harness.enter_own_network()
    harness.need_virtual_root()
    if 'PX_TEST_DISKS' not in os.environ:
        os.environ['PX_TEST_DISKS'] = '1'
        os.execvp('unshare', ['unshare', '-m', sys.executable, *sys.argv])
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan, contextlib.ExitStack() as stack:
        site = Site(pathlib.Path(directory), lan, stack)
        tap.run(commands(site), site.run_script(FAILED_COMMITS), site.run_script(LONG_RUN), full_host(site))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
