"""Each interface, in both directions between machines with different kernels, CPUs and clocks.

alice submits, and bob's peerd is the only worker. Each result names the host that computed it."""

import functools
import types

import pytest

MACHINES = {'old': {'kernel': '5.10', 'cpu': 'qemu64', 'hours': -7},
            'stable': {'kernel': '6.1', 'cpu': 'max'},
            'new': {'kernel': '6.12', 'cpu': 'Nehalem', 'hours': 5}}
DIRECTIONS = ('old', 'stable'), ('stable', 'old'), ('new', 'stable'), ('stable', 'new')
PYTHON = '''import pathlib, socket, peerexecutor

def scale(number):
    pathlib.Path(f'{number}.out').write_text(str(number * int(pathlib.Path('factor').read_text())))
    return socket.gethostname()

if __name__ == '__main__':
    with peerexecutor.PeerExecutor() as executor:
        print(*executor.map(scale, [2, 3]))
'''


@pytest.fixture(scope='module')
def machine(site):
    return functools.cache(lambda name: site.boot(name, **MACHINES[name]))


@pytest.fixture(scope='module', params=DIRECTIONS, ids='-to-'.join)
def pair(request, machine):
    submitter, worker = map(machine, request.param)
    submitter.join(worker.start_peerd('bob'))
    yield types.SimpleNamespace(submitter=submitter, worker=worker)
    submitter.kill_processes('alice')
    worker.kill_processes('bob')


@pytest.fixture
def submitter(pair):
    """The submitting machine, on which alice has the empty directory `work`."""
    pair.submitter.run('rm -rf work; mkdir work')
    return pair.submitter


@pytest.fixture
def worker(pair):
    return pair.worker


def test_the_machines_differ(submitter, worker):
    seen = [each.run('uname -r; date +%s; grep -c avx2 /proc/cpuinfo || :').split() for each in (submitter, worker)]
    releases, clocks, has_avx2 = zip(*seen)
    assert releases[0].startswith(f'{submitter.kernel}.') and releases[1].startswith(f'{worker.kernel}.')
    assert abs(int(clocks[0]) - int(clocks[1])) > 4 * 3600
    assert sorted(has_avx2) == ['0', '1']


def test_a_tree_of_tasks_in_c(submitter, worker, compiled):
    submitter.put('work/tree', compiled('tree.c'), mode=0o755)
    assert submitter.run('cd work; ./tree') == f'{sum(range(64))} {worker.name}\n'


def test_a_map_in_cpp(submitter, worker, compiled):
    submitter.put('work/map', compiled('map.cpp'), mode=0o755)
    assert submitter.run('cd work; ./map') == ''.join(f'{square} {worker.name}\n' for square in (4, 9, 16))


def test_a_loop_runs_in_a_snapshot_or_says_what_the_cpu_lacks(submitter, worker, compiled):
    submitter.put('work/loop', compiled('loop.c'), mode=0o755)
    done = submitter.attempt('cd work; ./loop')
    if submitter.cpu == 'max':
        assert done.returncode != 0 and 'its CPU lacks the BMI1 or LZCNT' in done.stderr, done
    else:
        assert done.stdout == f'64 {worker.name}\n', done


@pytest.mark.parametrize('options, file_system', [('', 'fuseblk'), ('--copy --with header', 'ext2/ext3')],
                         ids=['virtual root', 'copy mode'])
def test_commands_read_and_write_files(submitter, worker, options, file_system):
    output = submitter.run(f'''cd work; echo title >header; seq 300000 >a; seq 5 >b
        peer-run -k {options} -- 'cat header {{}} >{{}}.out; uname -n; stat -f -c %T .' ::: a b
        for name in a b; do cat header $name | cmp - $name.out; done''')
    assert output.split() == [worker.name, file_system] * 2


def test_outputs_have_the_time_of_the_submitter(submitter, worker):
    host, *times = submitter.run('''cd work; echo 1 >input; peer-run -- 'cp {} output; uname -n' ::: input
        touch later; stat -c %.9Y input output later''').split()
    assert host == worker.name
    assert times == sorted(times)


def test_make_with_peer_sh(submitter, worker):
    submitter.put('work/Makefile', 'b: a\n\t@sort -r a >b; uname -n\na:\n\t@seq 3 >a; uname -n\n')
    with submitter.busy():
        output = submitter.run('cd work; make SHELL=peer-sh; make -q; cat b')
    assert output.split() == [worker.name, worker.name, '3', '2', '1']


def test_peer_cc_makes_the_same_object(submitter, worker):
    submitter.put('work/answer.c', '#include <stdio.h>\nint main (void) { return puts ("42") < 0; }\n')
    submitter.put('work/clock.c', 'const char built[] = "built at " __TIME__;\n')
    with submitter.busy():
        output = submitter.run('''cd work; gcc -c answer.c -o local.o; peer-cc gcc -c answer.c; cmp answer.o local.o
            peer-cc gcc -c clock.c; grep -ao 'built at ..' clock.o''')
    hours_later = int(worker.run('date +%H')) - int(output.split()[-1])
    assert hours_later % 24 in (0, 1), "the compiler has not seen the worker's clock"


def test_python_calls_read_and_write_files(submitter, worker):
    submitter.put('work/scale.py', PYTHON)
    output = submitter.run('cd work; echo 7 >factor; python3 scale.py; paste 2.out 3.out')
    assert output.split() == [worker.name, worker.name, '14', '21']


def test_a_detached_job_is_attached(submitter, worker):
    output = submitter.run('''cd work; seq 3 >input
        job=$(peer-run --detach -- 'tac {} >output; uname -n' ::: input); test ! -e output
        peer-run --attach "$job"; cat output''')
    assert output.split() == [worker.name, '3', '2', '1']


def test_a_kernel_runs_on_the_remote_device(submitter, worker, compiled):
    """PoCL compiles for half a minute on each worker, and then keeps the result."""
    submitter.put('work/kernel', compiled('kernel.c'), mode=0o755)
    submitter.put('work/devices.conf', worker.start_peerd('bob', 7001, devices='all'), mode=0o600)
    assert submitter.run('cd work; ./kernel --px-cluster ./devices.conf') == f'{sum(i * i for i in range(256))}\n'
