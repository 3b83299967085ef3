"""Generated programs give the same answer on a cluster as on one host, whatever of task_uses.py their tasks use.

    pytest-3 tests/worlds/test_generated_tasks.py -k drawn --task-seeds=100-200"""

import pathlib
import random
import re

import pytest

import harness
import markdown_examples
import task_uses
from cluster_fixture import USER
from task_uses import CPP_STARTS, STARTS, USES

BUILDS = {'fast': ['-O2'], 'plain': ['-O0'], 'fixed': ['-O3', '-fno-pie', '-no-pie'], 'stripped': ['-O2', '-s']}
PAUSE_US = 4000  # of each leaf at the submitter, so that workers get some


def prepare(cluster, n_workers=1):
    """Start the workers, and write the files that tasks use."""
    workers = [cluster.add_worker('--slots', 2) for _ in range(n_workers)]
    for host in cluster.hosts:
        host.put(USER, 'tmp/equal.txt', 'the same everywhere\n')
        host.put(USER, 'tmp/other.txt', 'b\n' if host in workers else 'a\n')
    cluster.put('data/input.txt', '1234\n')
    cluster.put('data/shipped.txt', 'shipped\n')


def compile_program(cluster, source, style='fast', is_cpp=False):
    cluster.put('tasks.c', source)
    cluster.put('model.c', task_uses.LIBRARY)
    flags = cluster.run('pkg-config', '--cflags', '--libs', 'peerexec').output.split()
    language = ['c++', '-std=c++17', '-xc++'] if is_cpp else ['cc', '-D_GNU_SOURCE']
    strip = ['-s'] if style == 'stripped' else []
    for command in (['cc', '-shared', '-fPIC', '-O2', *strip, '-o', 'libmodel.so', 'model.c'],
                    [*language, *BUILDS[style], '-w', '-o', 'tasks', 'tasks.c', '-L.', '-lmodel', '-Wl,-rpath,$ORIGIN',
                     *flags]):
        built = cluster.run(*command)
        assert built.code == 0, built.errors


def make(cluster, parts, style, is_cpp, is_drawn=False):
    """Compile the program, and return its answers on one host."""
    # Without names, the variables of one task may count for the others, too.
    is_precise = style != 'stripped' or len(parts) == 1
    remote = [use for use, _ in parts if is_precise and not use.reason and not (is_drawn and use.builds_blocks)]
    compile_program(cluster, task_uses.program(parts, remote), style, is_cpp)
    alone, _ = play(cluster, 0, '--px-cluster', 'none')
    assert len(alone) == len(parts) and 'failed' not in alone.values()
    return alone


def play(cluster, pause_us, *options):
    """Return the line of each job by its name, and the messages."""
    for log in cluster.project.glob('*.log'):
        log.unlink()
    done = cluster.run('./tasks', 'given', pause_us, '--px-slots', 1, '--px-with', 'data/shipped.txt', *options,
                       **task_uses.ENVIRONMENT)
    assert done.code == 0, done.errors
    return dict(line.split(' ', 1) for line in done.output.splitlines()), done.errors


def check_cluster(cluster, parts, alone, is_precise):
    found, messages = play(cluster, PAUSE_US, '--px-want', len(cluster.workers))
    assert found == alone, messages
    reasons = [use.reason.replace('far1', r'far\d') for use, _ in parts if use.reason]
    reasons += [f'(reads|changes) {use.name}_' for use, _ in parts if use.builds_blocks]
    # Two runs of a subtree may differ in how many of its leaves were far, which the highest bytes count.
    for line in re.sub(r'.* is impure: .*differ from byte 7 on\)\n', '', messages).splitlines():
        assert 'the task runs only on this host, because it ' in line, messages
        assert not is_precise or any(re.search(reason, line) for reason in reasons), line
    for worker in cluster.workers:
        assert not list(worker.root.glob('home/**/*.log'))


def check_not_here(cluster, parts, alone):
    found, messages = play(cluster, 0, '--px-not-here')
    for use, _ in parts:
        if use.is_workers_own:
            assert found[use.name] != 'failed', messages
        elif use.reason:
            assert found[use.name] == 'failed' and re.search(use.reason, messages), (use.name, messages)
        else:
            assert found[use.name] == alone[use.name], (use.name, messages)


@pytest.mark.parametrize('style', BUILDS)
@pytest.mark.parametrize('is_cpp', [False, True], ids=['c', 'cpp'])
@pytest.mark.parametrize('runs_anywhere', [True, False], ids=['anywhere', 'at-home'])
def test_each_use(cluster, runs_anywhere, is_cpp, style):
    parts = [(use, 'lambda' if is_cpp else 'map') for use in USES
             if use.is_cpp == is_cpp and runs_anywhere == (not use.reason)]
    prepare(cluster)
    alone = make(cluster, parts, style, is_cpp)
    check_cluster(cluster, parts, alone, style != 'stripped')
    if style != 'stripped':
        check_not_here(cluster, parts, alone)


def test_a_stripped_program_still_runs_remotely(cluster):
    prepare(cluster)
    for use in USES:
        if not use.reason and (not use.is_cpp or use.name == 'containers'):
            parts = [(use, 'lambda' if use.is_cpp else 'map')]
            alone = make(cluster, parts, 'stripped', use.is_cpp)
            check_cluster(cluster, parts, alone, is_precise=True)
            check_not_here(cluster, parts, alone)


def test_a_project_in_a_system_directory_is_compared(cluster):
    prepare(cluster)
    for host in cluster.hosts:
        mounted = harness.run('nsenter', f'--mount={host.root.parent}/ns/mnt', 'mount', '-nttmpfs', 'own', '/var/cache')
        assert mounted.returncode == 0, mounted
        host.put(USER, 'var/cache/study/input.txt', f'of {host.name}\n')
    use = task_uses.home('project', 'reads /var/cache/study/input.txt, which differs',
                         task_uses.COUNT % '"/var/cache/study/input.txt"', setup='chdir ("/var/cache/study");')
    parts = [(use, 'map')]
    check_not_here(cluster, parts, make(cluster, parts, 'fast', is_cpp=False))


def test_a_drawn_program(cluster, task_seed):
    draw = random.Random(task_seed)
    is_cpp, style = task_seed % 4 == 0, draw.choice(list(BUILDS))
    starts = [*STARTS, *(CPP_STARTS if is_cpp else ())]
    parts = [(use, draw.choice(starts)) for use in draw.sample([use for use in USES if is_cpp or not use.is_cpp], 8)]
    print(style, *(f'{use.name}:{start}' for use, start in parts))
    prepare(cluster, n_workers=2)
    alone = make(cluster, parts, style, is_cpp, is_drawn=True)
    check_cluster(cluster, parts, alone, style != 'stripped')
    assert play(cluster, PAUSE_US, '--px-cluster', 'none', '--px-local', 1)[0] == alone


def attach(cluster, *words):
    """Return a job's answer on one host, and the process that has attached to it after it was detached."""
    def run(*more):
        done = cluster.run('./tasks', 'given', *words, '--px-with', 'data/shipped.txt', *more, **task_uses.ENVIRONMENT)
        assert done.code == 0, done.errors
        return done.output
    return run('here', '--px-cluster', 'none'), cluster.run('peer-run', '--attach', run().strip())


@pytest.mark.parametrize('is_cpp', [False, True], ids=['c', 'cpp'])
def test_a_detached_job_is_right_or_fails_with_the_reason(cluster, is_cpp):
    # Without the submitter, files in /tmp are the worker's own.
    uses = [use for use in USES if use.is_cpp == is_cpp and not use.is_workers_own and use.name != 'other_file']
    prepare(cluster, n_workers=2)
    compile_program(cluster, task_uses.detached_program(uses, in_root=False), is_cpp=is_cpp)
    for use in uses:
        alone, done = attach(cluster, use.name)
        if done.code or done.output != alone:
            assert done.code and not done.output and 'cannot run on another host, because it' in done.errors, use.name
            assert use.reason or use.name in ('variable', 'set_later', 'absent'), (use.name, done.errors)


def test_a_detached_root_task_may_prepare_things_for_its_subtasks(cluster):
    path = 'char path[4096]; snprintf (path, sizeof path, "%s/part", getenv ("TMPDIR") ?: "/tmp"); '
    uses = [use for use in USES if use.name in ('scalar', 'pointee', 'deep', 'library', 'set_later', 'in_locale')]
    uses.append(task_uses.Use('written', path + task_uses.COUNT % 'path',
                              setup=path + 'FILE *to = fopen (path, "w"); fputs ("text", to); fclose (to);'))
    prepare(cluster, n_workers=2)
    compile_program(cluster, task_uses.detached_program(uses, in_root=True))
    for use in uses:
        alone, done = attach(cluster, use.name)
        assert (done.code, done.output) == (0, alone), (use.name, done.errors)


def test_peer_run_detaches_a_program_with_the_same_checks(cluster):
    early = task_uses.Use('early', 'value = @_size;', 'static long @_size;',
                          init='{ long value = 0; %s @_size = value; }' % (task_uses.COUNT % '"data/input.txt"'))
    prepare(cluster)
    uses = [early, *(use for use in USES if use.name in ('built', 'missing'))]
    compile_program(cluster, task_uses.detached_program(uses, in_root=False))

    def detach(name):
        return cluster.run('peer-run', '--attach', cluster.run('peer-run', '--detach', './tasks', name).output.strip())

    assert 'it reads data/input.txt' in detach('missing_root').errors
    assert 'it reads global variables that have other values' in detach('early_root').errors
    for _ in range(2):  # the first job leaves a table in its process
        assert int(detach('built_root').output) == sum(k ** 3 for k in range(24))


@pytest.mark.parametrize('shares_home', [False, True], ids=['own-home', 'shared-home'])
def test_a_detached_job_uses_only_files_that_are_shared_shipped_or_the_workers_own(cluster, shares_home):
    paths = {'relative': 'data/input.txt', 'in_home': f'/home/{USER}/notes.txt', 'namesake': 'other/shipped.txt',
             'shipped': './data/../data/shipped.txt', 'own': '/tmp/equal.txt'}
    worker = cluster.add_worker(shares_home=shares_home)
    prepare(cluster, n_workers=0)
    cluster.put('other/shipped.txt', 'another file of that name\n')
    if not shares_home:
        worker.put(USER, f'home/{USER}/notes.txt', 'outdated\n')
    cluster.near.put(USER, f'home/{USER}/notes.txt', 'new\n')
    uses = [task_uses.Use(name, task_uses.COUNT % f'"{path}"') for name, path in paths.items()]
    compile_program(cluster, task_uses.detached_program(uses, in_root=False))
    for name, path in paths.items():
        alone, done = attach(cluster, name)
        if shares_home or name in ('shipped', 'own'):
            assert (done.code, done.output) == (0, alone), (name, done.errors)
        else:
            assert done.code and f'it reads {path}, which far1 does not share' in done.errors, (name, done.errors)


@pytest.mark.parametrize('page, name, options', [('docs/guides/cpp.md', 'mergesort.cpp', ['--px-not-here']),
                                                 ('docs/reference/tasks.md', 'games.c', ['--px-processes'])])
def test_a_stripped_example_of_the_manual_runs_remotely(cluster, page, name, options):
    prepare(cluster)
    steps = markdown_examples.read((pathlib.Path(__file__).parents[2] / page).read_text())
    cluster.put(name, '\n'.join(next(step.lines for step in steps if (step.kind, step.text) == ('file', name))))
    flags = cluster.run('pkg-config', '--cflags', '--libs', 'peerexec').output.split()
    assert cluster.run('c++' if name.endswith('.cpp') else 'cc', '-O2', '-s', '-o', 'example', name, *flags).code == 0
    done = cluster.run('./example', '--px-want', 1, *options)
    assert (done.code, done.errors) == (0, '')
    assert done.output == cluster.run('./example', '--px-cluster', 'none', '--px-slots', 1).output
