"""The matrix's Python program, the counterpart of task.sh: calls.py SETTINGS COUNT [TABLE]

SETTINGS is JSON: null for a serial loop, or else the executor's arguments, its keywords, and a list of options that the
calls use in turn."""

import concurrent.futures
import glob
import json
import mmap
import os
import pathlib
import socket
import sys
import tempfile
import zlib

from peerexecutor import PeerExecutor

MAPPINGS = [None]  # a worker keeps its last mapping, as a cached numpy.memmap would
BALLAST = bytearray(300_000)
REUSED = '/run/reused'
SEPARATOR = ' '  # until the main program sets it
CURRENT = [0]  # the number of the call that is being submitted
FACTOR = 0  # until the initializer sets it


def change_files(number, answer):
    source = pathlib.Path(f'data/{number}.in')
    text, output, spare = source.read_bytes(), source.with_suffix('.out'), source.with_suffix('.tmp')
    style = (number + int(os.environ['SHIFT'])) % 6
    if style == 0:
        output.write_bytes(zlib.compress(text, 1))
        source.unlink()
    elif style == 1:
        spare.write_bytes(text)
        source.write_bytes(text.replace(b'\n', answer))
        spare.unlink()
    elif style == 2:
        spare.write_bytes(text[::-1])
        spare.replace(output)
    elif style == 3:
        with output.open('ab') as file:
            file.write(text)
    elif style == 4:
        output.write_bytes(text)
        with output.open('r+b') as file:
            MAPPINGS[0] = mmap.mmap(file.fileno(), 0)
        MAPPINGS[0][:len(answer)] = answer
    return text


def ballast_for(number):
    """Return one array, which changes in place for every third call."""
    BALLAST[1] = number // 3 % 256
    return BALLAST


def memmap_for(number):
    """Return a read-only mapping of one file, which is overwritten for every third call."""
    if 'memmap' not in os.environ['USES']:
        return [number // 3]
    import numpy
    with open(os.open(REUSED, os.O_WRONLY | os.O_CREAT, 0o600), 'wb') as file:
        file.write(bytes([number // 3]) * 2_000_000)
    return numpy.memmap(REUSED, mode='r')


def task(number, ballast, mapped, *tables):
    with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as witness:
        witness.connect('\0witness')
        witness.send(b'%d' % number)
        witness.recv(1)
    uses, home = os.environ['USES'], pathlib.Path.home()
    paths = ['settings'] * ('settings' in uses) + [home / '.gitconfig'] * ('dotfiles' in uses) + list(tables)
    texts = [path.read_text().strip() for path in map(pathlib.Path, paths) if path.exists()]
    answer = SEPARATOR.join([str(number), *texts])
    if 'caches' in uses:
        os.rmdir(tempfile.mkdtemp(dir=home / '.cache/tool'))
    if 'wildcards' in uses:
        pathlib.Path(f'data/{number}.x1').touch()
        os.remove(*glob.glob(f'data/{number}.x*'))
    assert ballast == ballast_for(number) and mapped[-1] == number // 3
    return answer, change_files(number, answer.encode())  # the result of a large input is resident


def set_factor():
    global FACTOR
    FACTOR = 1


def function_for(number):
    CURRENT[0] = number
    return (lambda _, *rest: task(FACTOR * CURRENT[0], *rest)) if 'lambda' in os.environ['USES'] else task


def report(number, result):
    sys.stdout.write(f'{number} {result[0]}-{zlib.crc32(result[1])}\n')
    sys.stdout.flush()


def main(settings, count, *tables):
    numbers, code = range(1, int(count) + 1), 0
    if settings == 'null':
        for number in numbers:
            report(number, task(number, ballast_for(number), memmap_for(number), *tables))
        return code
    arguments, keywords, options = json.loads(settings)
    if 'lambda' in os.environ['USES']:
        keywords['initializer'] = set_factor
    with PeerExecutor(*arguments, **keywords, inherit=['SEPARATOR', 'BALLAST']) as executor:
        views = [executor.with_options(**each) for each in options]
        futures = {views[number % len(views)].submit(function_for(number), number, ballast_for(number),
                                                     memmap_for(number), *tables): number for number in numbers}
        for future in concurrent.futures.as_completed(futures):
            number = futures.pop(future)
            try:
                report(number, future.result())
            except Exception as error:
                print(f'call {number} failed: {error!r}', file=sys.stderr)
                code = 1
    return code


if __name__ == '__main__':
    SEPARATOR = '-'
    sys.exit(main(*sys.argv[1:]))
