"""Evaluate rows of observations_table.py, and print what each one observes.

    observations_probe.py NUMBER...

The directory rows/NUMBER has the row's files, and its steps in `.row`. A step is an expression with the names of this
module and of `os`. Its result is its value, or the name of its errno."""

import ctypes
import errno
import fcntl
import json
import mmap  # noqa: F401
import os
import socket  # noqa: F401
import struct
import subprocess
import sys

libc = ctypes.CDLL(None, use_errno=True)


def c(function, *arguments):
    """Call the C library."""
    result = getattr(libc, function)(*(each.encode() if isinstance(each, str) else each for each in arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), function)
    return result


def get(path):
    with open(path) as file:
        return file.read()


def put(path, mode='w', text='new\n'):
    with open(path, mode) as file:
        file.write(text)


def run(*words):
    return subprocess.run(words, capture_output=True, text=True).stdout


def statx(path, flags=0, fd=-100):
    c('statx', fd, path, flags, 0xfff, found := ctypes.create_string_buffer(256))
    names = ('mask blksize attributes nlink uid gid mode ino size blocks atime_ns btime_ns ctime_ns mtime_ns').split()
    values = struct.unpack_from('IIQIIIH2xQQQ8x' + 'qI4x' * 4, found)
    return dict(zip(names, (*values[:10], *(s * 10 ** 9 + ns for s, ns in zip(values[10::2], values[11::2])))))


def field(name, *paths):
    """Return a field of each path, once if lstat (), statx () and their forms for descriptors agree."""
    def of(path):
        fd = os.open(path, os.O_PATH | os.O_NOFOLLOW)
        all_ways = {getattr(os.lstat(path), f'st_{name}'), getattr(os.fstat(fd), f'st_{name}'),
                    statx(path, 0x100)[name], statx('', 0x1000, fd)[name]}
        os.close(fd)
        return all_ways.pop() if len(all_ways) == 1 else sorted(all_ways)
    return [of(path) for path in paths]


def is_real(name, *paths):
    """Return whether a field is that of the submitter's file, for fields that differ between two sets of files."""
    return [value == row['real'][path][name] for path, value in zip(paths, field(name, *paths))]


def entries(path):
    """Return the name, d_type and d_ino of each entry."""
    size = c('getdents64', os.open(path, os.O_RDONLY), found := ctypes.create_string_buffer(1 << 16), 1 << 16)
    rest, result = found.raw[:size], []
    while rest:
        inode, size, kind = struct.unpack_from('Q8xHB', rest)
        result.append((rest[19:size].partition(b'\0')[0].decode(), kind, inode))
        rest = rest[size:]
    return result


def is_locked(path):
    try:
        fcntl.flock(os.open(path, os.O_RDONLY), fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    return False


def evaluate(step, names):
    try:
        return 'opened' if isinstance(value := eval(step, names), Descriptor) else value
    except OSError as error:
        return errno.errorcode[error.errno]


class Descriptor(int):
    """A file descriptor, whose number differs between runs."""


if __name__ == '__main__':
    start = os.open('.', os.O_RDONLY)
    for number in sys.argv[1:]:
        os.fchdir(start)
        os.chdir(f'rows/{number}')
        row = json.loads(get('.row'))
        names = {**vars(os), **globals(), 'open': lambda *given, **more: Descriptor(os.open(*given, **more))}
        results = [evaluate(step, names) for step in row['steps']]
        if row['waits']:
            subprocess.run(['attend', number], check=True)
        print(number, results, flush=True)
