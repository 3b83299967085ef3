"""Programs work with the types and the linker options that their authors choose.

    toolchains.py SOURCE_ROOT BUILD_ROOT      writes TAP"""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Tap, run  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:])
HERE = SOURCE / 'tests/cluster/programs'
FLAGS = ['-Wall', '-Wextra', '-Wshadow', '-Wno-unused-parameter', '-Wno-psabi', '-Werror', f'-I{SOURCE / "include"}']
LIBRARY = [f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']
AVX = ['-mavx'] if ' avx ' in pathlib.Path('/proc/cpuinfo').read_text() else []
LINKERS = {'bfd': '--gc-sections,-z,start-stop-gc', 'gold': '--gc-sections', 'lld': '--gc-sections'}


def installed(*commands):
    return [command for command in commands if harness.installed(command[0])]


def build(*command):
    done = run(*command)
    assert done.returncode == 0, done.stderr


def any_value_is_passed(scratch):
    program = scratch / 'values'
    for command in installed(['gcc', '-O2', *AVX], ['clang++', '-xc++', '-std=c++17', '-O0']):
        build(*command, *FLAGS, '-fstack-clash-protection', HERE / 'values.c', '-o', program, *LIBRARY)
        for peers in ['--px-slots', 2, '--px-cluster', 'none'], ['--px-slots', 1, '--px-local', 1]:
            done = run(program, '--px-stack-kib', 256, *peers)
            yield done.returncode == 0, f'over-aligned and large values: {" ".join(command)} {peers[2]}', done


def tables_survive_garbage_collection(scratch):
    compiled, program, module = scratch / 'tables.o', scratch / 'tables', scratch / 'tables.so'
    for compiler, *language in installed(['gcc'], ['clang++', '-xc++']):
        build(compiler, *language, *FLAGS, '-fPIC', '-ffunction-sections', '-fdata-sections', '-c', HERE / 'tables.c',
              '-o', compiled)
        tasks, catches = (4, 4) if language else (3, 0)
        expected = f'{tasks} tasks, 1 ranges, 1 costs, 1 shared, 1 globals, {catches} catches\n'
        for linker, options in LINKERS.items():
            if not harness.installed(f'ld.{linker}'):
                continue
            link = [compiler, f'-fuse-ld={linker}', f'-Wl,{options}', compiled, *LIBRARY]
            build(*link, '-ldl', '-o', program)
            build(*link, '-shared', '-o', module)
            printed = [run(program).stdout, run(program, module).stdout]
            yield printed == [expected] * 2, f'a program and a module keep their tables: {compiler}, {linker}', printed


def warnings_of(program, *arguments):
    done = run(program, '--px-slots', 1, '--px-local', 1, *arguments)
    assert done.returncode == 0, done
    return done.stderr


def forgotten_globals_are_named(scratch):
    program, names = scratch / 'bulky', ('factor', 'grid', 'model')
    variants = {'large arrays': [], '320 MB of static data': ['-DUNUSED_SIZE=320000000'],
                'the medium code model': ['-mcmodel=medium'], 'the large code model': ['-mcmodel=large'],
                'the same at fixed addresses': ['-mcmodel=large', '-fno-pie', '-no-pie']}
    if harness.installed('ld.lld'):
        variants['lld'] = ['-fuse-ld=lld']
    if harness.installed('patchelf'):
        variants['patchelf'] = []
    for variant, flags in variants.items():
        build('gcc', '-O1', *flags, *FLAGS, HERE / 'bulky.c', '-o', program, *LIBRARY)
        if variant == 'patchelf':
            build('patchelf', '--set-rpath', f'{BUILD / "src"}:/{"long" * 50}', program)
        for name in names:
            said = warnings_of(program, name)
            yield f'because it reads {name}, ' in said, f'{name} is named: {variant}', said
    said = warnings_of(program)
    yield not said, 'and none that are the same on all hosts', said


def unreadable_programs_are_checked(scratch):
    program = scratch / 'bulky'
    for flags in ['-Wl,--discard-all'], ['-s', '-fno-pie', '-no-pie'], ['-s', '-fno-asynchronous-unwind-tables']:
        build('gcc', '-O1', *flags, *FLAGS, HERE / 'bulky.c', '-o', program, *LIBRARY)
        said = warnings_of(program, 'factor')
        yield 'the task runs only on this host' in said, f'the task stays here: {" ".join(flags)}', said
    done = run(program, '--px-cluster', 'none', 'factor')
    yield done.returncode == 0 and not done.stderr, 'no message without other peers', done


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(any_value_is_passed(scratch), tables_survive_garbage_collection(scratch),
                forgotten_globals_are_named(scratch), unreadable_programs_are_checked(scratch))
    return tap.end()


sys.exit(main())
