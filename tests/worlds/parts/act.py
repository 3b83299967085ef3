"""The program `act` of the generated commands: it makes system calls on files, and prints what each one returned.

    act CALLS A B      CALLS are Python expressions on the paths A and B, separated by ;
    act                a persistent worker: each line is a Python list of those three words

Files that keep () opens stay open between the answers of a worker."""

import fcntl
import functools
import mmap
import os
import sys
import zlib

H = [-1, -1]  # descriptors of one request
KEPT: dict = {}


def text(size, word):
    return (b'%d.\n' % word * size)[:size]


def use(handle, path, flags, mode=0o666):
    close(handle)
    H[handle] = os.open(path, flags, mode)


def close(handle):
    if H[handle] >= 0:
        os.close(H[handle])
    H[handle] = -1


def keep(path, flags):
    if (path, flags) not in KEPT:
        KEPT[path, flags] = os.open(path, flags)
    return KEPT[path, flags]


def read(fd, size, offset):
    found = os.pread(fd, size, offset)
    return len(found), zlib.crc32(found)


def count(fd):
    """Increment the number at the start of a file."""
    number = int(os.pread(fd, 8, 0) or 0) + 1
    os.pwrite(fd, b'%8d' % number, 0)
    return number


def set_mode(file, mode):
    os.chmod(file, mode | (0o700 if os.stat(file).st_mode >> 12 == 4 else 0))


def show(status):
    """A time is shown if a program has chosen it."""
    is_file = status.st_mode >> 12 == 8
    return oct(status.st_mode), is_file and (status.st_size, status.st_nlink, min(status.st_mtime_ns, 11 * 10**17))


def show_open(fd):
    """The size of a file that is only appended to is not validated, so that such commands do not conflict."""
    only_appends = fcntl.fcntl(fd, fcntl.F_GETFL) & (os.O_ACCMODE | os.O_APPEND) == os.O_WRONLY | os.O_APPEND
    return None if only_appends else show(os.fstat(fd))


def mapped(fd, word=None):
    """Read a file through a shared mapping, after a store into its middle if there is a word."""
    size = os.fstat(fd).st_size if os.fstat(fd).st_mode >> 12 == 8 else 1
    with mmap.mmap(fd, size, prot=mmap.PROT_READ | (mmap.PROT_WRITE if word else 0)) as memory:
        if word:
            memory[len(memory) // 2] = 48 + word % 10
        return zlib.crc32(memory)


@functools.cache
def keep_mapped(path):
    return mmap.mmap(keep(path, os.O_RDWR), 0)


def count_mapped(path, offset):
    """Increment a byte through a mapping that stays."""
    memory = keep_mapped(path)
    memory[offset] = (memory[offset] + 1) % 256
    return memory[offset]


def answer(calls, a, b):
    names = {**vars(os), **vars(fcntl), **globals(), 'A': os.path.expanduser(a), 'B': os.path.expanduser(b)}
    results = []
    for call in calls.split(';'):
        try:
            results.append(eval(call, names))
        except OSError as error:
            results.append(error.strerror)
        except ValueError as error:
            results.append(str(error))
    close(0)
    close(1)
    print(ascii(results), flush=True)


if __name__ == '__main__':
    for request in [sys.argv[1:]] if sys.argv[1:] else map(eval, sys.stdin):
        answer(*request)
