"""Large arguments of Python calls and large files of commands, between two hosts.

    bulk.py BUILD_DIRECTORY      writes TAP

The functions below run in other processes, which load this file for them."""

import os
import pathlib
import pickle
import random
import subprocess
import sys
import tempfile
import time
import zlib

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.append(str(ROOT / 'tools/python'))
from peerexecutor import PeerExecutor  # noqa: E402

T, MB = harness.TIMEOUT_S, 1_000_000
kept = []


def block(seed, size):
    return random.Random(seed).randbytes(size)


def keep(view):
    """Return the checksums of all buffers so far, each of which maps its file."""
    kept.append(view)
    return [zlib.crc32(one) for one in kept]


def sent_bytes():
    line = next(line for line in open('/proc/net/dev') if line.split(':')[0].strip() == 'lan')
    return int(line.split(':')[1].split()[8])


def size_below(directory, pattern):
    sizes = harness.read_each(directory.rglob(pattern), lambda path: 0 if path.is_dir() else path.lstat().st_size)
    return sum(sizes.values())


def python(far, words, scratch):
    def open_executor(*more, **keywords):
        return PeerExecutor(*far, *more, '--with', ROOT / 'tests', '--with', ROOT / 'tools', program=words[0],
                            **keywords)

    with open_executor('--not-here') as executor:
        blocks = [block(n, (3 - n % 3) * MB + 100_000) for n in range(36)]
        executor.submit(abs, 1).result(T)
        cached = size_below(scratch / 'cache', '*')
        yield list(executor.map(zlib.crc32, blocks)) == list(map(zlib.crc32, blocks)), \
            'large arguments arrive whole, also in the file of a longer one'
        found = size_below(scratch / 'tmp', 'spool-*'), size_below(scratch / 'cache', '*') - cached
        yield found[0] < 42 * MB and found[1] < MB, \
            'of their 75 MB, the store keeps 32 MiB besides the last calls, and the cache nothing', found
        before, shared = sent_bytes(), executor.share(big := block(0, 20 * MB))
        sums = [executor.submit(zlib.crc32, shared) for _ in range(20)]
        found = {future.result(T) for future in sums}, sent_bytes() - before
        yield found[0] == {zlib.crc32(big)} and found[1] < 25 * MB, 'a shared object crosses the link once', found
        blocks = [one[::-1] for one in blocks]
        found = [executor.submit(keep, pickle.PickleBuffer(one)).result(T) for one in blocks]
        yield all(set(sums) <= set(map(zlib.crc32, blocks)) and len(set(sums)) == len(sums) for sums in found), \
            'an argument that a call keeps is not overwritten by later ones', found
    with open_executor('--not-here', max_tasks_per_child=1) as executor:
        executor.submit(len, shared := executor.share(big)).result(T)
        copies = [path.unlink() for path in (scratch / 'tmp').rglob('spool-shared-*')]
        yield copies and executor.submit(zlib.crc32, shared).result(T) == zlib.crc32(big), \
            'a worker reads the original if its host has no copy', copies
    with open_executor('-j', '2') as executor:
        executor.submit(time.sleep, 0).result(T)
        found = list(executor.map(len, blocks))
        yield found == list(map(len, blocks)), 'with local slots, calls have the same results', found


def commands(far, words, scratch):
    names = [f'{n}.in' for n in range(6)]
    for name in names:
        pathlib.Path(name).write_bytes(block(name, 3 * MB))

    def are_filtered():
        return all(pathlib.Path(f'{name}.out').read_bytes() == block(name, 3 * MB).replace(b'a', b'b')
                   for name in names)

    def filter_all():
        before = sent_bytes()
        done = harness.run(*words, *far, '--not-here', '--', 'tr a b <{} >{}.out', ':::', *names)
        return done.returncode == 0 and are_filtered(), sent_bytes() - before, done

    found = filter_all()
    unhashed = list((scratch / 'cache').rglob('x' + '[0-9a-f]' * 63))
    yield found[0] and len(unhashed) == 3 * len(names), 'inputs are cached without a digest', (found, unhashed)
    found = filter_all()
    yield found[0] and found[1] < 3 * MB, 'and are not sent again', found
    for path in unhashed:
        with path.open('r+b') as file:
            file.write(b'damage')
    found = filter_all()
    yield found[0] and found[1] > 3 * MB * len(names), 'damaged blocks are fetched again', found
    done = harness.run(*words, *far, '--not-here', '--', 'cat {} {} {} {} {} {} {} >large', ':::', names[0])
    yield done.returncode == 0 and pathlib.Path('large').read_bytes() == 7 * block(names[0], 3 * MB), \
        'an output that is too large for a result arrives whole', done

    for name in names:  # sending one would take minutes
        os.truncate(name, 20_000 * MB)
    is_here = f': {{}}; [ "$(readlink /proc/self/ns/net)" = "{os.readlink("/proc/self/ns/net")}" ]'
    # A failure would run again locally. The first command runs alone: until it has ended, others wait only a second.
    with harness.start(*words, *far, '-j', '2', '--', f'sleep 0.02; {is_here} && echo here || echo there',
                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        print(names[0], file=process.stdin, flush=True)
        found = process.stdout.readline(), *process.communicate('\n'.join(names * 3), T)
    yield found[:2] == ('here\n', 'here\n' * 18), 'quick commands with large inputs stay on this host', found
    done = harness.run(*words, *far, '-j', '2', '--',
                       f'if {is_here}; then until [ -e seen ]; do sleep 0.05; done; else : >seen; fi', ':::', *names)
    yield done.returncode == 0 and os.path.exists('seen'), 'but not if those here take long', done


def main():
    build, tap = pathlib.Path(sys.argv[1]).resolve(), Tap()
    harness.enter_own_network()
    harness.need_virtual_root()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        scratch, host = pathlib.Path(directory), lan.host()
        for name in 'home', 'tmp', 'cache':
            (scratch / name).mkdir()
        os.chdir(scratch / 'home')
        # A worker keeps no blocks in a home that it shares with the submitter, and the real one may contain `scratch`.
        os.environ['HOME'] = harness.ENVIRONMENT['HOME'] = str(scratch / 'home')
        harness.ip('addr add 10.9.0.40/24 dev lan')
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        variables = {**harness.without_programs(scratch), 'TMPDIR': str(scratch / 'tmp'),
                     'XDG_CACHE_HOME': str(scratch / 'cache')}
        with Peerd(build, scratch, 'far', '--key', scratch / 'key', '--listen', f'tcp://{host.address}:*',
                   host=Masked(host, scratch / 'home'), slots=2, modules=(), cwd='/', env=variables) as peer:
            far = '--key', scratch / 'key', '--join', peer.address
            tap.run(*(part(far, [str(build / 'tools/peer-run')], scratch) for part in (python, commands)))
        os.chdir('/')
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
