"""alice's files: a lived-in home, a project of her own or of her team, and data outside the project."""

import collections
import os
import re
import shutil
import stat
import struct
import zlib

from namespaces import HOME, TEAM, USERS

from .cases import N_TASKS
from .hosts import PROGRAMS

TABLE = '/srv/tables/table.h'
ACLS = 'system.posix_acl_access', 'system.posix_acl_default'
# As after setfacl -d -m u::rwx,u:bob:rwx,g::rwx,m::rwx,o::---
TEAM_ACL = struct.pack('<I' + 5 * 'HHi', 2, 1, 7, -1, 2, 7, USERS['bob'], 4, 7, -1, 16, 7, -1, 32, 0, -1)
OLD_S = 1_600_000_000

Entry = collections.namedtuple('Entry', 'content mode owner group acls')


def summary(content):
    return f'{len(content)} bytes {zlib.crc32(content):08x}'


class Project:
    def __init__(self, site, build):
        self.case = site.case
        self.directory = '/srv/team/study' if self.case.has('team') else '/home/alice/my study'
        self.path = site.near.root / self.directory[1:]
        for name, text in HOME.items():
            site.near.put('alice', f'home/alice/{name}', text)
        site.near.put('bob', TABLE[1:], 'enum{TABLE=5};\n')
        # A team shares files through a setgid directory, also with a default ACL, or by changing the group of each.
        self.sharing = self.case.has('team') and self.case.choice('sharing', ['setgid', 'acl', 'chgrp'])
        self.make_directory(self.path)
        if self.sharing:
            os.chown(self.path, USERS['bob'], TEAM)
            self.path.chmod(0o770 if self.sharing == 'chgrp' else 0o2770)
        if self.sharing == 'acl':
            os.setxattr(self.path, ACLS[1], TEAM_ACL)
        self.put('settings', b'enum{SCALE=7};\n')
        self.put('reference', b''.join(b'%09d\n' % n for n in range(120_000)))  # hosts pass its blocks on
        program = {'c': build / 'tests/worlds/branch', 'cpp': build / 'tests/worlds/map', 'make': PROGRAMS / 'Makefile',
                   'python': PROGRAMS / 'calls.py'}.get(self.case.interface, PROGRAMS / 'task.sh')
        self.put(program.name, program.read_bytes())
        (self.path / program.name).chmod(0o755)

    def give(self, path):
        os.chown(path, USERS['alice'], TEAM if self.sharing else USERS['alice'])

    def make_directory(self, path):
        path.mkdir(parents=True)
        self.give(path)

    def put(self, name, content, time_s=OLD_S):
        (self.path / name).write_bytes(content)
        self.give(self.path / name)
        os.utime(self.path / name, (time_s, time_s))

    def reset(self, n_tasks):
        """Put the inputs into data/, which is the only directory that tasks change."""
        shutil.rmtree(self.path / 'data', ignore_errors=True)
        self.make_directory(self.path / 'data')
        large, sizes = self.case.choice('large', range(1, N_TASKS + 1)), [100, 100, 5000, 5000, 90_000]
        # Large buffers would blur the memory samples of a long run, and a detached job stores all its outputs.
        if n_tasks > N_TASKS:
            large, sizes = None, [100] if self.case.has('detached') else sizes + 15 * [100]
        for number in () if self.case.has('c', 'cpp') else range(1, n_tasks + 1):
            size = 1_500_000 if number == large else self.case.choice(number, sizes)
            if self.case.has('make'):
                source = f'#include "settings"\nchar array{number}[{size}] = {{SCALE}};\n' + \
                    '#include <table.h>\nint table = TABLE;\n' * bool(self.case.has('outside'))
                self.put(f'data/{number}.c', source.encode())
            else:
                self.put(f'data/{number}.in', b'1%098d\n' % number * (size // 100))
            if self.case.has('rerun'):
                self.put(f'data/{number}.out', b'an earlier result\n' * 500, OLD_S - 1)

    def look(self):
        """Return the files of each task, by its number and their names. Number 0 has all other files. A task's lines of
        the common log count as a file."""
        found = collections.defaultdict(dict)
        for path in self.path.rglob('*'):
            name, status = str(path.relative_to(self.path)), path.lstat()
            content = path.read_bytes() if stat.S_ISREG(status.st_mode) else b''
            acls = [os.getxattr(path, acl).hex() for acl in sorted(os.listxattr(path)) if acl in ACLS]
            entry = Entry(summary(content), stat.filemode(status.st_mode), status.st_uid, status.st_gid, acls)
            if name == 'data/log':
                for line, count in collections.Counter(content.splitlines()).items():
                    found[int(line) if line.isdigit() else 0][name] = entry._replace(content=f'{count} x {line}')
            else:
                number = re.match(r'data/(\d+)\.', name)
                found[int(number[1]) if number else 0][name] = entry
        return found
