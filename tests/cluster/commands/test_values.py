"""Large values of Python calls: each crosses a link once, and those of subtasks stay on the workers."""

import contextlib
import os
import signal
import subprocess
import textwrap

import pytest

import harness
from python_site import PRELUDE, PYTHON, Site, need

MORE = '''
import zlib
MB = 1_000_000
def crossed():
    """Return the MB that the script's host has sent and received."""
    rows = [line.replace(':', ' ').split() for line in open('/proc/net/dev').readlines()[2:]]
    return sum(int(row[1]) + int(row[9]) for row in rows if row[0] != 'lo') / MB
def submit(*call):
    return current_executor().submit(*call)
'''


class Cluster(Site):
    def __init__(self, build, scratch, lan, stack):
        if not harness.has_virtual_root():
            pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
        harness.run(build / 'tools/peerd', '--new-key', scratch / 'key')
        super().__init__(build, scratch, lan.host(), ['--key', scratch / 'key', '--not-here', '--no-shared'])
        self.build, self.scratch, self.lan, self.stack, self.peers = build, scratch, lan, stack, {}

    def add(self, name, slots=2, setup=':'):
        there, own = self.lan.host(), self.scratch / f'{name}.tmp'
        own.mkdir()
        masked = harness.Masked(there, self.scratch / 'home')
        masked.enter = [*masked.enter, 'sh', '-ec', f'{setup}; exec "$@"', 'sh']
        join = [word for peer in self.peers.values() for word in ('--join', peer.address)]
        self.peers[name] = self.stack.enter_context(harness.Peerd(
            self.build, self.scratch, name, *self.options[:2], *join, '--listen', f'tcp://{there.address}:*',
            slots=slots, cwd='/', modules=(), host=masked,
            env={**harness.without_programs(self.scratch), 'TMPDIR': str(own)}))
        self.options += '--join', self.peers[name].address

    def run(self, text):
        return super().run(MORE + textwrap.dedent(text))


@pytest.fixture
def cluster(build, scratch, lan):
    with contextlib.ExitStack() as stack:
        yield Cluster(build, scratch, lan, stack)


@pytest.mark.parametrize('setup', [':', 'mount --bind /dev/null /dev/fuse'], ids=['virtual root', 'copy mode'])
def test_a_table_crosses_once_until_it_changes(cluster, setup):
    need('pandas')
    cluster.add('far', setup=setup)
    cluster.run('''
        import numpy, pandas
        def spoil(table, number):
            total = table.x.sum() + len(''.join(table.name)) + number
            table.x.values[:] = -1
            return total
        if __name__ == '__main__':
            table = pandas.DataFrame({'x': numpy.arange(500_000.0), 'name': [f'{n:06}' for n in range(500_000)]})
            with start() as executor:
                wanted = spoil(table.copy(), 0)
                executor.submit(spoil, table[:1], 0).result()
                before = crossed()
                assert [executor.submit(spoil, table, n).result() for n in range(3)] == [wanted + n for n in range(3)]
                assert list(executor.map(functools.partial(spoil, table), range(6))) == [wanted + n for n in range(6)]
                assert crossed() - before < 1.2 * 8.5, crossed() - before
                table.x.values[123_457] += 1
                assert executor.submit(spoil, table, 0).result() == wanted + 1
                assert crossed() - before < 1.2 * 12.5, crossed() - before
        ''')


def test_only_an_explicit_limit_applies_to_results(cluster):
    cluster.add('far')
    cluster.run('''
        def parent(size):
            return submit(bytes.upper, b'x' * size).result()
        if __name__ == '__main__':
            with start() as executor:
                assert list(executor.map(bytes, [30 * MB] * 3, chunksize=3)) == [bytes(30 * MB)] * 3
                assert executor.with_options(once=True).submit(parent, 70 * MB).result() == b'X' * (70 * MB)
            with start(result_mib=2) as executor:
                for call in bytes, parent:
                    assert 'result_mib' in str(executor.submit(call, 3 * MB).exception())
        ''')


def test_the_data_of_a_tree_stays_on_the_workers(cluster):
    cluster.add('a')
    cluster.add('b')
    cluster.run('''
        def count(table, data):
            return len(table), data[::-1]
        def reverse(table, data):
            if len(data) <= 125_000:
                return count(table, data)
            first, second = [submit(reverse, table, half) for half in (data[:len(data) // 2], data[len(data) // 2:])]
            return first.result()[0] + second.result()[0], second.result()[1] + first.result()[1]
        def root():
            table, data = os.urandom(3 * MB), os.urandom(4 * MB)
            parts = list(current_executor().map(count, [table] * 40, [data[:100_000]] * 40))
            assert parts == [count(table, data[:100_000])] * 40
            return reverse(table, data) == (32 * len(table), data[::-1])
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(root).result()
                assert crossed() < SHIPPED + 2, crossed()  # the values have 50 MB
        '''.replace('SHIPPED', f'{2 * (cluster.build / "tools/px_command.so").stat().st_size} / MB'))


def test_a_value_that_is_passed_down_a_tree_is_stored_once(build, scratch):
    Site(build, scratch, None, ['--cluster', 'none', '-j', '2']).run(MORE + textwrap.dedent('''
        def stored():
            found = set()
            for entry in os.scandir(os.environ['PEEREXEC_SPOOL']):
                try:
                    found |= {entry.inode()} if entry.stat().st_size >= 2 * MB else set()
                except FileNotFoundError:
                    pass
            return len(found)
        def descend(table, depth, changes):
            table[0] += changes
            return submit(descend, table, depth - 1, changes).result() if depth else (table[0], stored())
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(descend, bytearray(2 * MB), 4, 0).result() == (0, 1)
                assert executor.submit(descend, bytearray(2 * MB), 4, 1).result() == (5, 5)
        '''))


def test_a_host_without_room_sends_values_inside_its_answers(cluster):
    cluster.add('far', setup='mount -t tmpfs -o size=100m none "$TMPDIR"')
    cluster.run('''
        import errno
        def parent(size):
            return submit(bytes.upper, b'x' * size).result()
        if __name__ == '__main__':
            with start() as executor:
                assert executor.submit(parent, 3 * MB).result() == b'X' * (3 * MB)
                for call in bytes, parent:
                    error = executor.submit(call, 70 * MB).exception()
                    assert error.errno == errno.ENOSPC and 'far has no room' in str(error), error
        ''')


def test_intermediate_results_can_be_read_after_shutdown(cluster):
    cluster.add('far')
    cluster.run('''
        if __name__ == '__main__':
            with start() as executor:
                loaded = [executor.submit(os.urandom, 6 * MB) for _ in range(4)]
                sums = [executor.submit(zlib.crc32, value) for value in loaded]
            assert crossed() < 6, crossed()
            assert zlib.crc32(loaded[0].result()) == sums[0].result()
            assert 6 < crossed() < 12, crossed()
            pathlib.Path('spool').write_text(executor.spool)
        ''')
    assert not os.path.exists((cluster.work / 'spool').read_text())


def test_subtasks_run_although_their_arguments_are_lost_with_the_parents_host(cluster):
    """The subtasks depend on one that ends only when the root's first worker is dead."""
    cluster.add('a', slots=1)
    cluster.add('b', slots=1)
    cluster.write('main.py', PRELUDE + MORE + textwrap.dedent('''
        import contextlib, select
        def block():
            print('blocked', flush=True)
            with contextlib.suppress(ProcessLookupError):
                select.select([os.pidfd_open(int(lines('root.pid')[0]))], [], [])
        def save(number, data, _):
            pathlib.Path(f'{number}.out').write_text(str(zlib.crc32(data)))
        def root():
            if not os.path.exists('root.pid'):
                pathlib.Path('root.host').write_text(os.environ['PEEREXEC_PEER'])
                pathlib.Path('root.pid').write_text(str(os.getpid()))
            blocker = submit(block)
            for number in range(5):
                submit(save, number, bytes([number]) * MB, blocker)  # nobody reads these futures
        if __name__ == '__main__':
            with start() as executor:
                executor.submit(root).result()
            assert lines('*.out') == sorted(str(zlib.crc32(bytes([number]) * MB)) for number in range(5))
        '''))
    with harness.start(PYTHON, 'main.py', *cluster.options, cwd=cluster.work, stderr=subprocess.PIPE,
                       **cluster.user) as script:
        assert 'blocked\n' in script.stderr
        doomed = cluster.peers[(cluster.work / 'root.host').read_text()].process.pid
        harness.signal_all([doomed, *harness.descendants_of(doomed)], signal.SIGKILL)
        errors = script.communicate(timeout=120)[1]
    assert script.returncode == 0, errors


def test_a_parent_that_waits_for_the_first_result_is_not_held_up_by_the_other(build, scratch):
    Site(build, scratch, None, ['--cluster', 'none', '-j', '2']).run(MORE + textwrap.dedent('''
        import concurrent.futures
        def quick():
            open('started').close()
        def endless():
            open('started', 'w').close()
            time.sleep(600)
        def race(functions):
            done, (other,) = concurrent.futures.wait(map(submit, functions), return_when='FIRST_COMPLETED')
            return other.cancel(force=True)
        if __name__ == '__main__':
            os.mkfifo('started')
            for functions in (quick, endless), (endless, quick):
                with start() as executor:
                    assert executor.submit(race, functions).result()
        '''))


def test_joblib_keeps_its_workers_if_two_values_of_n_jobs_alternate(build, scratch):
    need('joblib')
    Site(build, scratch, None, ['--cluster', 'none']).run('''
        import joblib
        with joblib.parallel_backend('peerexec', options=OPTIONS):
            spools = [joblib.Parallel(n_jobs)([joblib.delayed(os.getenv)('PEEREXEC_SPOOL')]) for n_jobs in [2, -1] * 3]
        assert spools == spools[:2] * 3 and spools[0] != spools[1], spools
        ''')
