"""Loops within large applications: in plugins, beside profilers and valgrind, and with an old C++ standard."""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import sys

import pytest

import harness
from harness import descendants_of, run, wait_for, workers
from loop_hosts import with_command

SOURCE = pathlib.Path(__file__).resolve().parents[3]
ANSWER, ALL_REMOTE = '10416\n', 'remote 32\n'
LOAD = 'import ctypes, _ctypes, sys, threading; library = ctypes.CDLL("./library.so")\n'


@pytest.fixture
def compiled(build, scratch):
    def compile_with(*options, name='program', compiler='cc'):
        run(compiler, '-g', f'-I{SOURCE}/include', f'-I{build}/include', *options, '-o', name,
            SOURCE / 'tests/cluster/programs/embedded.c', f'-L{build}/src', f'-Wl,-rpath,{build}/src', '-lpeerexec',
            cwd=scratch, check=True, timeout_s=240)
        return scratch / name
    return compile_with


@pytest.fixture
def elsewhere(build, scratch):
    with workers(build, scratch, [None]) as (worker,):
        yield '--px-join', worker.address, '--px-not-here'


@pytest.fixture
def interpreter(compiled, scratch):
    """Return the command and the options that run a script with the library."""
    compiled('-shared', '-fPIC', '-DIS_LIBRARY', name='library.so')
    return lambda script, options: ([sys.executable, '-c', LOAD + script],
                                    dict(cwd=scratch, env={**harness.ENVIRONMENT, 'PX_OPTIONS': options}))


def interpret(interpreter, script, options):
    command, more = interpreter(script, options)
    return run(*command, **more)


# ---- plugins ----------------------------------------------------------------------------------------------

@pytest.mark.parametrize('function, options', [('run', '--px-cluster none'), ('run', '--px-local 1 --px-not-here'),
                                               ('run_with_arguments', '')])
def test_a_plugin_is_unloaded_and_loaded_again(interpreter, function, options):
    done = interpret(interpreter, f'''
for _ in range(2):
    library.{function}()
    _ctypes.dlclose(library._handle)
    assert 'library.so' not in open('/proc/self/maps').read()
    library = ctypes.CDLL("./library.so")
_ctypes.dlclose(library._handle)''', options)
    remote = 'remote 0\n' if 'none' in options else ALL_REMOTE
    assert (done.returncode, done.stdout, done.stderr) == (0, 2 * ANSWER, 2 * remote)


def test_the_local_peers_of_a_plugin_outlive_its_thread_but_not_its_process(interpreter):
    command, more = interpreter('''
thread = threading.Thread(target=library.run); thread.start(); thread.join()
library.run()
input()''', '--px-local 2 --px-not-here --px-stack-kib 4096')
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, **more) as application:
        assert [application.stdout.readline() for _ in range(2)] == 2 * [ANSWER]
        daemons = with_command(descendants_of(application.pid), 'peerd')
        assert len(daemons) == 2
        assert b'--stack-kib\x004096' in pathlib.Path(f'/proc/{daemons[0]}/cmdline').read_bytes()
        application.kill()

    def is_alive(pid):
        with contextlib.suppress(OSError):
            return bool(os.readlink(f'/proc/{pid}/exe'))
    wait_for(lambda: not any(map(is_alive, daemons)))


def test_a_plugin_can_be_tried(interpreter):
    done = interpret(interpreter, 'library.run()', '--px-try --px-not-here')
    assert done.returncode == 0 and 'ready for a cluster: the results were the same' in done.stdout, done


def test_a_loop_in_the_constructor_of_a_plugin_stays_local(interpreter, compiled):
    compiled('-shared', '-fPIC', '-DIS_LIBRARY', '-DHAS_CONSTRUCTOR', name='library.so')
    done = interpret(interpreter, 'library.run()', '--px-local 1 --px-not-here')
    assert (done.returncode, done.stdout) == (0, 2 * ANSWER), done.stderr
    assert done.stderr.count('constructors') == 1 and done.stderr.endswith('remote 0\n' + ALL_REMOTE), done.stderr


def test_a_second_plugin_does_not_run_the_tasks_of_the_first(interpreter, compiled):
    for name in 'library.so', 'other.so':
        compiled('-shared', '-fPIC', '-DIS_LIBRARY', '-DHAS_TASKS', name=name)
    done = interpret(interpreter, 'library.run(); library.run(); ctypes.CDLL("./other.so").run()', '--px-cluster none')
    assert (done.returncode, done.stdout) == (1, 2 * ANSWER) and 'cannot be replaced' in done.stderr, done.stderr


# ---- porting ----------------------------------------------------------------------------------------------

def test_one_warning_names_all_undeclared_variables(compiled, elsewhere):
    done = run(compiled(), 'undeclared', *elsewhere, '--px-slots', 1)
    assert (done.returncode, done.stdout) == (0, '32\n'), done.stderr
    warning, = (line for line in done.stderr.splitlines() if 'the loop' in line)
    assert sorted(re.findall(r"'(\w+)'", warning)) == sorted(
        ['change_many', 'first_count', 'large', 'has_run', 'histogram', 'weights', 'last_count']), warning


def test_the_header_of_cpp_14_says_that_loops_need_cpp_17(build, scratch):
    def check(statement):
        (scratch / 'old.cpp').write_text(f'#include <peerexec/peerexec.hpp>\nint main () {{ {statement}; }}')
        return run('c++', '-std=c++14', '-fsyntax-only', '-Wall', '-Wextra', '-Werror', f'-I{SOURCE}/include',
                   f'-I{build}/include', 'old.cpp', cwd=scratch, timeout_s=240)
    assert check('').returncode == 0
    done = check('int a[9]; px::parallel_for (0, 9, px::writes (a), [&] (int i) { a[i] = i; })')
    errors = re.findall('error: .*', done.stderr)
    assert errors and all('C++17' in error for error in errors), done.stderr


# ---- memory -----------------------------------------------------------------------------------------------

def test_a_large_total_has_few_copies_and_the_same_bits(compiled, elsewhere):
    program = compiled('-O1')
    (bits, n_alone), (same, n_threads), (also, _) = (
        run(program, 'large_total', *options, check=True).stdout.split() for options in (
            ('--px-cluster', 'none', '--px-slots', 1), ('--px-cluster', 'none', '--px-slots', 16), elsewhere))
    assert bits == same == also
    assert int(n_alone) <= 16 and int(n_threads) <= 9 * 16  # a thread can keep a total waiting on each level


# ---- tools ------------------------------------------------------------------------------------------------

@pytest.mark.parametrize('compiler, option, cause', [
    ('cc', '--coverage', 'counters of a coverage tool'), ('cc', '-pg', 'counters of gprof'),
    ('clang', '--coverage', 'counters of a coverage tool'),
    ('clang', '-fprofile-instr-generate', 'counters of a coverage tool')])
def test_a_warning_names_the_profiler(compiled, elsewhere, scratch, compiler, option, cause):
    if not shutil.which(compiler):
        pytest.skip(f'{compiler} is not installed')
    done = run(compiled(option, compiler=compiler), 'squares', *elsewhere, cwd=scratch)
    assert (done.returncode, done.stdout) == (0, ANSWER) and cause in done.stderr, done.stderr


@pytest.mark.parametrize('case', ['squares', 'late'])
def test_valgrind_reports_no_error(compiled, case):
    if not shutil.which('valgrind'):
        pytest.skip('valgrind is not installed')
    done = run('valgrind', '-q', '--error-exitcode=9', compiled(), case, '--px-local', 1, '--px-not-here',
               timeout_s=240)
    reports = re.sub(r'(?m)^--\d+-- .*\n', '', done.stderr)  # an old valgrind remarks on new system calls
    assert (done.returncode, done.stdout, reports) == (0, ANSWER, ALL_REMOTE)
