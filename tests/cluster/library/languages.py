"""Promises of C and C++ to a function, kept for a task that waits or throws: errno and exceptions.

    languages.py SOURCE_ROOT BUILD_ROOT      writes TAP

The address of errno is a matter of optimisation, so the programs are compiled here: with each compiler that is
installed, at each level."""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import Tap, installed, run  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:])
HERE = SOURCE / 'tests/cluster/programs'
EXAMPLE = SOURCE / 'examples/collatz.cpp'
LIBRARY = [f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']
C = {'gcc': 'gcc', 'clang': 'clang'}
CPP = {'gcc': 'g++', 'clang': 'clang++'}
COMPILE_S = 400  # parallel.cpp instantiates many templates, and other tests compete for the CPU


def compilers(of_language):
    return [name for name in of_language.values() if installed(name)]


def program(scratch, source, compiler, *flags):
    """A check, and the program."""
    path = scratch / 'program'
    path.unlink(missing_ok=True)
    done = run(compiler, '-Wall', '-Wextra', '-Wno-unused-parameter', '-Werror', *flags, f'-I{SOURCE}/include',
               source, '-o', path, *LIBRARY, timeout_s=COMPILE_S)
    return (done.returncode == 0, f'{source.name} compiles with {compiler} {" ".join(flags)}', done.stderr), path


def ends_well(path, *arguments, what):
    if not path.exists():
        return False, what, 'it was not compiled'
    done = run(path, *arguments)
    return done.returncode == 0, what, f'exit code {done.returncode}\n{done.stdout}{done.stderr}'


def errno_is_the_tasks(scratch):
    for compiler in compilers(C):
        for flags in (['-O0'], ['-O1'], ['-O2'], ['-O3'], ['-O2', '-DLATE']):
            check, path = program(scratch, HERE / 'waits.c', compiler, *flags)
            yield check
            yield ends_well(path, what=f'errno is the task\'s: {compiler} {" ".join(flags)}')


def exceptions_are_the_tasks(scratch):
    for compiler in compilers(CPP):
        for flags in (['-O0'], ['-O2'], ['-O2', '-std=c++11', '-fno-rtti']):
            check, path = program(scratch, HERE / 'throws.cpp', compiler, *flags)
            yield check
            made = f'{compiler} {" ".join(flags)}'
            yield ends_well(path, 'moves', '--px-slots', 4, what=f'a task finds its exceptions again: {made}')
            yield ends_well(path, 'here', '--px-slots', 1, what=f'what a plain call throws is its failure: {made}')
            yield ends_well(path, 'here', '--px-slots', 4, what=f'and in other threads: {made}')
            yield ends_well(path, 'elsewhere', '--px-slots', 1, '--px-local', 2, what=f'and on other peers: {made}')


def values_travel(scratch):
    """Promises of peerexec.hpp, and the example that uses it."""
    for compiler in compilers(CPP):
        for flags in (['-O2', '-std=c++11'], ['-O0', '-std=c++20']):
            made = f'{compiler} {" ".join(flags)}'
            check, path = program(scratch, HERE / 'lambdas.cpp', compiler, *flags)
            yield check
            yield ends_well(path, '--px-slots', 2, what=f'values and errors of lambdas arrive: {made}')
            yield ends_well(path, '--px-slots', 1, '--px-local', 1, what=f'and between peers: {made}')
        check, path = program(scratch, EXAMPLE, compiler, '-O2', '-std=c++17')
        yield check
        for peers in ([], ['--px-local', 2]):
            done = run(path, *peers)
            yield done.stdout == '837799: 525 steps\n', f'collatz {peers} finds the longest sequence', done
        done = run(path, 1)
        yield 'END must be at least 2' in done.stderr and done.returncode == 1, 'collatz tells what is wrong', done


def calls_travel(scratch):
    """The checks of parallel.py, with other compilers and standards."""
    for compiler, *flags in ('g++', '-O2', '-std=c++23'), ('clang++', '-O1', '-std=c++17', '-fno-rtti'):
        if installed(compiler):
            check, path = program(scratch, HERE / 'parallel.cpp', compiler, *flags)
            yield check
            done = run(path, 'helped', '--px-slots', 1, '--px-local', 2)
            yield done.returncode == 0 and 'WRONG' not in done.stdout, f'px::spawn () and px::map (): {compiler}', done


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(errno_is_the_tasks(scratch), exceptions_are_the_tasks(scratch), values_travel(scratch),
                calls_travel(scratch))
    return tap.end()


sys.exit(main())
