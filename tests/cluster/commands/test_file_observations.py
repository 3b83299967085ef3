"""Every cell of observations_table.py: what a remote command observes, and the files that it leaves."""

import contextlib
import fcntl
import json
import os
import pathlib
import re
import shutil
import stat
import struct

import pytest

import harness
import namespaces
from cluster_fixture import PROJECT, USER
from observations_table import ABORTS, ALL, EQUAL, FAILS, FILES, MODES, OLD_NS, PAGE, PLAIN_CELLS, VALIDATED, render

PROBE = '/usr/bin/python3', '-B', 'probe.py'
ACL = struct.pack('I' + 'HHI' * 5, 2, 1, 6, 0, 2, 4, 1, 4, 4, 0, 16, 4, 0, 32, 4, 0)  # user 1 may read
WORKERS = {'root': {}, 'observed': {'has_fuse': False}, 'copy': {}, 'shared': {'has_fuse': False, 'shares_home': True}}


class Rows:
    """The directories of the rows, in the project of a cluster with one worker."""

    def __init__(self, cluster, mode, **more):
        self.cluster, self.mode, self.mounts, self.held = cluster, mode, [], contextlib.ExitStack()
        self.top, self.disk = cluster.project / 'rows', cluster.near.root / 'srv/rows'
        self.worker = worker = cluster.add_worker('--slots', 2, **WORKERS[mode], **more)
        self.hosts = [cluster.near, worker] if worker.shares_home else [cluster.near]
        self.as_root('mount', '-n', '-o', 'remount,size=1m', '/srv')
        cluster.stack.enter_context(self.held)
        cluster.put('probe.py', pathlib.Path(__file__).with_name('observations_probe.py').read_text())

    def as_root(self, *words):
        for host in self.hosts:
            harness.run('nsenter', '-t', host.init, '-m', '-p', *words, check=True)

    def make_file(self, number, name, mode, content):
        path, inside = self.top / f'{number}/{name}', f'{PROJECT}/rows/{number}'
        if name == 'twin':
            os.link(path.with_name('linked'), path)
        elif stat.S_ISLNK(mode):
            path.symlink_to(content.format(directory=inside))
        elif stat.S_ISDIR(mode):
            path.mkdir()
        else:
            os.mknod(path, mode) if content is None else path.write_text(content)
        if name in ('disk', 'frozen'):
            (self.disk / f'{number}-{name}').mkdir(parents=True)
            self.as_root('mount', '-n', '--bind', f'/srv/rows/{number}-{name}', f'{inside}/{name}')
            self.mounts.append(f'{inside}/{name}')
        if name == 'listed':
            os.setxattr(path, 'system.posix_acl_access', ACL)
        if name == 'holes':
            os.truncate(path, 1 << 20)
        if name == 'noted':
            os.setxattr(path, 'user.a', b'1')
        if name == 'held':
            fcntl.flock(self.held.enter_context(path.open()), fcntl.LOCK_EX)
        owner = namespaces.USERS['bob' if name.startswith(('bobs', 'sticky')) else USER]
        os.lchown(path, owner, owner)
        if not stat.S_ISLNK(mode):
            path.chmod(stat.S_IMODE(mode))

    def prepare(self, numbers, waits=False):
        self.held.close()
        while self.mounts:
            self.as_root('umount', '-n', '-l', self.mounts.pop())
        for directory in self.top, self.disk:
            shutil.rmtree(directory, ignore_errors=True)
        for number in numbers:
            self.cluster.put(f'rows/{number}/.row', '')
            words = {'file', *re.findall(r'\w+', ALL[number].steps)}
            names = [name for name in FILES if name.partition('/')[0] in words]
            for name in names:
                self.make_file(number, name, *FILES[name])
            for name in names:
                time_ns = OLD_NS - [*FILES].index(name) * 10 ** 9
                os.utime(self.top / f'{number}/{name}', ns=(OLD_NS, time_ns), follow_symlinks=False)
            if 'frozen' in names:
                self.as_root('mount', '-n', '-o', 'remount,bind,ro', f'{PROJECT}/rows/{number}/frozen')
            real = {name: {'ino': status.st_ino, 'ctime_ns': status.st_ctime_ns}
                    for name in names for status in [os.lstat(self.top / f'{number}/{name}')]}
            steps = [' '.join(step.split()) for step in ALL[number].split()]
            (self.top / f'{number}/.row').write_text(json.dumps({'steps': steps, 'real': real,
                                                                 'waits': waits}))

    def files(self, number):
        """Return all that a later command could observe of a row's files, with every recent time as None."""
        def describe(path):
            status = path.lstat()
            content = os.readlink(path) if path.is_symlink() else path.is_file() and path.read_bytes()
            return (stat.filemode(status.st_mode), status.st_uid, status.st_gid, status.st_nlink,
                    status.st_mtime_ns if status.st_mtime_ns <= OLD_NS else None,
                    content if len(content or '') < 99 else hash(content), os.listxattr(path, follow_symlinks=False))

        top = self.top / str(number)
        return {str(path.relative_to(top)): describe(path) for path in top.rglob('*') if path.name != '.row'}

    def results(self, done, numbers):
        """Return what each row has printed, or None, and its files."""
        printed = dict(line.split(' ', 1) for line in done.output.splitlines())
        return {number: (printed.get(str(number)), self.files(number)) for number in numbers}

    def run_locally(self, numbers):
        done = self.cluster.run(*PROBE, *numbers)
        assert done.code == 0, done.errors
        return self.results(done, numbers)

    def start(self, numbers, together=False):
        """Run the rows remotely, in one command or in one for each."""
        options = {'copy': ['--copy', '--with', 'rows' if together else 'rows/{}'], 'shared': ['--shared', '/home']}
        return self.cluster.start('peer-run', '--not-here', *options.get(self.mode, ()), '--',
                                  *PROBE, *(numbers[:-1] if together else ()), ':::', *numbers[-1 if together else 0:])

    def finish(self, process, numbers):
        assert self.cluster.finish(process).code == 0, process.errors
        assert ('works in copy mode' in process.errors) == (self.mode == 'observed'), process.errors
        return self.results(process, numbers)

    def compare(self, numbers):
        """Return the results of a local and of a remote run."""
        self.prepare(numbers)
        local = self.run_locally(numbers)
        self.prepare(numbers)
        return local, self.finish(self.start(numbers, together=True), numbers)

    def change(self, number):
        assert self.cluster.run('env', '-C', f'rows/{number}', 'sh', '-ec', ALL[number].change).code == 0

    def with_cell(self, *cells):
        return [number for number, row in enumerate(ALL) if row.cell(self.mode) in cells]


def assert_equal(expected, found):
    """Fail with each row that differs: what it has printed, and the files that the other run has not left."""
    lines = []
    for number in (number for number in expected if expected[number] != found[number]):
        lines.append(f'row {number}, {ALL[number].title}')
        for (printed, files), (_, others) in (expected[number], found[number]), (found[number], expected[number]):
            lines.append(f'    {printed} {[each for each in files.items() if each not in others.items()]}')
    if lines:
        pytest.fail('\n'.join(lines), pytrace=False)


@pytest.fixture(params=MODES)
def rows(cluster, request):
    return Rows(cluster, request.param)


@pytest.fixture(params=[mode for mode in MODES if any(row.cell(mode) != EQUAL for row in ALL)])
def isolated(cluster, request):
    """Rows for a mode in which commands do not run in place."""
    return Rows(cluster, request.param)


def test_equal_cells(rows):
    assert_equal(*rows.compare(rows.with_cell(EQUAL, VALIDATED)))


def test_permissions_are_the_users_if_copy_mode_runs_as_root(cluster, monkeypatch):
    monkeypatch.setitem(namespaces.USERS, 'root', 0)
    rows = Rows(cluster, 'observed', user='root')
    harness.run('nsenter', '-t', rows.worker.init, '-m', 'mount', '-n', '--bind', '/dev/null', '/dev/fuse', check=True)
    assert_equal(*rows.compare([number for number in rows.with_cell(EQUAL)
                                if re.search('`access`|`EACCES`|sticky', ALL[number].title)]))


def test_named_differences_exist(isolated):
    numbers = isolated.with_cell(*{row.cell(isolated.mode) for row in ALL} - {*PLAIN_CELLS})
    local, remote = isolated.compare(numbers)
    assert [ALL[number].title for number in numbers if local[number] == remote[number]] == []


def test_validated_cells(isolated):
    numbers = isolated.with_cell(VALIDATED)
    isolated.prepare(numbers)
    before = isolated.run_locally(numbers)
    isolated.prepare(numbers)
    for number in numbers:
        isolated.change(number)
    after = isolated.run_locally(numbers)
    assert all(before[number][0] != after[number][0] for number in numbers)
    for number in numbers:
        isolated.prepare([number], waits=True)
        process = isolated.start([number])
        attempt, = isolated.cluster.held()
        isolated.change(number)
        isolated.cluster.release(attempt)
        isolated.cluster.wait_for(lambda: isolated.cluster.witness.waiting or process.has_ended())
        isolated.cluster.release(*isolated.cluster.witness.waiting)
        assert_equal({number: after[number]}, isolated.finish(process, [number]))


def test_aborting_and_failing_cells(isolated):
    for numbers in isolated.with_cell(ABORTS), *([number] for number in isolated.with_cell(FAILS)):
        isolated.prepare(numbers)
        before = {number: (None, isolated.files(number)) for number in numbers}
        done = isolated.cluster.finish(isolated.start(numbers))
        assert done.code and 'Traceback' not in done.errors, done.errors
        if ALL[numbers[0]].cell(isolated.mode) == ABORTS:
            aborted = {*map(int, re.findall(r'probe.py (\d+)\): it ', done.errors))}
            assert [ALL[number].title for number in numbers if number not in aborted] == [], done.errors
        assert_equal(before, {number: (None, isolated.files(number)) for number in numbers})


def test_the_manual_has_the_table():
    page = PAGE.read_text()
    assert page == render(page), 'run python3 tests/cluster/commands/observations_table.py'
    for cell in {row.cell(mode) for row in ALL for mode in MODES} - {*PLAIN_CELLS}:
        assert f'\n### {cell.capitalize()}\n' in page
