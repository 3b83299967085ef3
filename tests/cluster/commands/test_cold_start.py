"""Hosts that start together share the submitter's work for the user's software, and still see its present state."""

import re

import pytest

import harness

N_MODULES = 120
PACKAGE = '.venv/lib/python3/site-packages/solver'
JOB = f'''import os, sys
sys.path.insert(0, os.path.abspath('{PACKAGE}/..'))
compiled = []
sys.addaudithook(lambda event, words: event == 'compile' and 'solver' in str(words[1]) and compiled.append(1))
os.system('attend ' + sys.argv[1])
import solver
os.system('attend ' + sys.argv[1])
print(solver.TOTAL, len(compiled))
'''
TOTAL = sum(range(N_MODULES))


@pytest.fixture
def site(cluster):
    """A virtual environment with one directory for each module, a large data file, and no bytecode."""
    cluster.put('.venv/pyvenv.cfg', 'home = /usr/bin\n')
    cluster.put('.venv/bin/python', '#!/bin/sh\nexec python3 "$@"\n')
    cluster.put(f'{PACKAGE}/__init__.py', 'import importlib, os\n'
                'assert len(open(os.path.dirname(__file__) + "/table").read()) == 3_000_000\n'
                f'TOTAL = sum(importlib.import_module(f"solver.m{{i}}").VALUE for i in range({N_MODULES}))\n')
    cluster.put('job.py', JOB)
    made = cluster.run('sh', '-ec', f'cd {PACKAGE}; yes | head -c 3000000 >table; for i in $(seq 0 {N_MODULES - 1}); '
                                    'do mkdir m$i; echo VALUE = $i >m$i/__init__.py; done')
    assert made.code == 0, made.errors
    return cluster


def start_job(cluster, *inputs, prefix=(), options=()):
    return cluster.start(*prefix, 'env', '-u', 'PYTHONDONTWRITEBYTECODE', 'peer-run', '-k', '--not-here', *options,
                         '--', '.venv/bin/python', 'job.py', ':::', *inputs)


def import_on(cluster, worker):
    """Let the command of one host import the package, and hold it after that."""
    before, = cluster.held(on=worker)
    cluster.release(before)
    cluster.held(on=worker)


def count_opens(cluster):
    return len(re.findall(r'"__init__\.py", O_RDONLY', (cluster.near.root / 'home/alice/trace').read_text()))


def test_later_hosts_get_the_files_without_the_submitter_opening_them(site):
    workers = [site.add_worker('--slots', 1) for _ in range(3)]
    run = start_job(site, 1, 2, 3, prefix=('strace', '-f', '-e', 'trace=openat', '-o', '../trace'))
    site.held(3)
    import_on(site, workers[0])
    n_opens = count_opens(site)
    assert n_opens >= N_MODULES
    for worker in workers[1:]:
        import_on(site, worker)
    assert count_opens(site) == n_opens
    site.release_all()
    assert (site.finish(run).code, run.output) == (0, f'{TOTAL} {N_MODULES + 1}\n' * 3), run.errors


@pytest.mark.parametrize('is_lost', [False, True])
def test_hosts_that_start_together_get_the_same_answer(site, is_lost):
    workers = [site.add_worker('--slots', 2) for _ in range(3)]
    run = start_job(site, *range(6))
    site.held(6)
    site.release_all()
    if is_lost:
        workers[0].kill()
    assert (site.finish(run).code, run.output.split()[::2]) == (0, [str(TOTAL)] * 6), run.errors


def test_a_later_command_sees_a_change_that_the_first_host_has_not_seen(site):
    first, second = (site.add_worker('--slots', 1) for _ in range(2))
    assert site.run('mkfifo', '../inputs').code == 0
    run = site.start('sh', '-c', '{ echo 1; cat ../inputs; } | peer-run -k --not-here -- .venv/bin/python job.py')
    attempt, = site.held()
    import_on(site, first if attempt in site.witness.waiting_on(first.name) else second)
    site.put(f'{PACKAGE}/m7/__init__.py', 'VALUE = 1007\n')
    assert site.run('sh', '-c', 'echo 2 >../inputs').code == 0
    site.held(2)
    site.release_all()
    assert (site.finish(run).code, run.output.split()[2]) == (0, str(TOTAL + 1000)), run.errors


def test_a_file_that_changes_between_two_hosts_gives_no_mixed_answer(site):
    first, second = (site.add_worker('--slots', 1) for _ in range(2))
    run = start_job(site, 1, 2)
    site.held(2)
    import_on(site, first)
    for number in 7, 90:
        site.put(f'{PACKAGE}/m{number}/__init__.py', f'VALUE = {1000 + number}\n')
    site.release_all()
    assert site.finish(run).code == 0, run.errors
    assert {*run.output.split()[::2]} <= {str(TOTAL), str(TOTAL + 2000)} and str(TOTAL + 2000) in run.output


def test_a_host_compiles_an_environment_once(site):
    site.add_worker('--slots', 1)
    site.release_all()

    def run_twice():
        run = site.finish(start_job(site, 1, 2))
        assert run.code == 0, run.errors
        return [int(word) for word in run.output.split()]

    assert run_twice() == [TOTAL, N_MODULES + 1, TOTAL, 0]
    assert run_twice() == [TOTAL, 0, TOTAL, 0]
    site.put(f'{PACKAGE}/m7/__init__.py', 'VALUE = 1007\n')
    assert run_twice() == [TOTAL + 1000, 1, TOTAL + 1000, 0]
    assert not harness.run('find', site.project / '.venv', '-name', '__pycache__').stdout


def test_the_installed_module_is_not_fetched(cluster):
    worker = cluster.add_worker()
    assert cluster.run('peer-run', '--not-here', '--', 'echo', ':::', 1).output == '1\n'
    assert not harness.run('find', worker.root / 'home', '-path', '*/programs/*', '-size', '+100k').stdout


def test_bytecode_is_not_used_for_a_source_with_the_old_size_and_time(site):
    site.add_worker('--slots', 1)
    site.release_all()
    for value in 7, 8:
        replace = f'cd {PACKAGE}/m7; echo VALUE = {value} >__init__.py; touch -d 2020-01-01 __init__.py'
        assert site.run('sh', '-ec', replace).code == 0
        run = site.finish(start_job(site, 1))
        assert (run.code, run.output.split()[0]) == (0, str(TOTAL - 7 + value)), run.errors


@pytest.mark.parametrize('options', [(), ('--once',)])
def test_a_command_sees_the_names_that_were_added_before_it_lists(site, options):
    first, second = (site.add_worker('--slots', 1) for _ in range(2))
    site.put('.venv/bin/count', f'#!/bin/sh\nattend $1; n=$(ls {PACKAGE} | wc -l); attend $1; echo $n\n')
    run = site.start('peer-run', '--not-here', *options, '--', '.venv/bin/count', ':::', 1, 2)
    site.held(2)
    import_on(site, first)
    site.put(f'{PACKAGE}/added', '')
    site.release_all()
    assert site.finish(run).code == 0 and str(N_MODULES + 3) in run.output.split(), run.errors
