"""The oldest system that the manual promises is RHEL 8. peerexec builds for its glibc 2.28 and Linux 4.18, and programs
that use peerexec compile with its GCC 8.

The headers and compilers come from conda-forge, and are kept in the build directory."""

import concurrent.futures
import json
import os
import pathlib
import platform
import re
import shlex
import shutil
import tarfile

import pytest

import harness

ROOT = pathlib.Path(__file__).resolve().parents[2]
MACHINE = platform.machine()
PLATFORM = {'x86_64': 'linux-64', 'aarch64': 'linux-aarch64'}.get(MACHINE)
HOUR = 3600
KEPT = 'tests/old-systems'  # packaging/build.sh copies all of the build except its tests
GCC_8 = f'gxx_{PLATFORM}=8'
OPTION = re.compile(r'-(I(?!/usr/include(/\w+-linux-gnu)?$)|D(?!PXI_HAS_)|isystem|W|std=|fopenmp)')

pytestmark = [pytest.mark.skipif(not shutil.which('micromamba'), reason='micromamba is not installed'),
              pytest.mark.skipif(not PLATFORM or not shutil.which('dpkg'), reason='needs Debian on x86-64 or arm64')]


def install(prefix, *packages):
    if not (prefix / 'complete').exists():
        shutil.rmtree(prefix, ignore_errors=True)
        harness.run('micromamba', 'create', '--yes', '--quiet', '--override-channels', '--channel', 'conda-forge',
                    '--prefix', prefix, *packages, env=os.environ, timeout_s=HOUR, check=True)
        (prefix / 'complete').touch()
    return prefix


@pytest.fixture(scope='module')
def old_headers(build, tmp_path_factory):
    """The directories with the headers of glibc 2.28 and Linux 4.18, and with those of this host's other libraries."""
    prefix = install(build / KEPT / 'glibc', f'sysroot_{PLATFORM}=2.28')
    newer = set(harness.run('dpkg', '--listfiles', 'libc6-dev', 'linux-libc-dev', check=True).stdout.splitlines())
    libraries = tmp_path_factory.mktemp('include')
    for path in [*pathlib.Path('/usr/include').iterdir(), *pathlib.Path(f'/usr/include/{MACHINE}-linux-gnu').iterdir()]:
        if str(path) not in newer and not (libraries / path.name).is_symlink():
            (libraries / path.name).symlink_to(path)
    return prefix / f'{MACHINE}-conda-linux-gnu/sysroot/usr/include', libraries


class OldCompiler:
    """Checks the syntax of C files, with no header of this host's glibc or kernel."""

    def __init__(self, program, headers):
        own = harness.run(program, '-print-file-name=include', check=True).stdout.strip()
        self.words = [program, '-fsyntax-only', '-nostdinc', '-Werror',
                      *(f'-isystem{path}' for path in (own, f'{own}-fixed', *headers))]

    def errors(self, options, files, directory):
        done = harness.run(*self.words, *options, *files, cwd=directory, timeout_s=HOUR)
        return done.stderr or ('' if done.returncode == 0 else f'exit code {done.returncode}')


@pytest.fixture(scope='module')
def compiler(old_headers):
    return OldCompiler('gcc', old_headers)


def sources_by_options(build):
    """Return the C files of the product, by their options without what meson has found in this host's glibc."""
    commands = {(build / entry['file']).resolve(): entry['command']
                for entry in json.loads((build / 'compile_commands.json').read_text())
                if not entry['output'].startswith('tests/')}
    groups = {}
    for top in 'src', 'tools', 'bench', 'examples':
        for path in sorted((ROOT / top).rglob('*.c')):
            # A file that this build leaves out, such as a fallback, gets the options of one beside it.
            beside = (commands[other] for other in commands if other.parent == path.parent)
            command = commands.get(path) or next(beside, '')
            assert command or top in ('bench', 'examples'), f'{path} has no options'
            options = tuple(filter(OPTION.match, shlex.split(command.replace('-isystem ', '-isystem'))))
            groups.setdefault(options, []).append(path)
    groups.pop((), None)
    return groups


def test_all_sources_compile(build, compiler):
    groups = sources_by_options(build)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as threads:
        errors = ''.join(threads.map(lambda group: compiler.errors(*group, build), groups.items()))
    assert sum(map(len, groups.values())) > 600 and not errors, errors


@pytest.mark.parametrize('text', [
    '#include <signal.h>\nint fd = STDIN_FILENO;', '#include <sys/pidfd.h>', '#include <linux/landlock.h>',
    '#include <unistd.h>\nint f (void) { return gettid (); }'])
def test_a_source_that_needs_a_newer_system_is_noticed(compiler, scratch, text):
    (scratch / 'new.c').write_text(f'{text}\n')
    harness.run('gcc', '-D_GNU_SOURCE', '-Werror', '-fsyntax-only', scratch / 'new.c', check=True)
    assert 'error' in compiler.errors(['-D_GNU_SOURCE'], ['new.c'], scratch)


def plain_examples(suffix):
    """Return the examples that include no other library, and no file of their own."""
    sources = [path for path in sorted((ROOT / 'examples').glob(f'*.{suffix}'))
               if not re.search('#include ("|<(?!peerexec/|sys/).*/)', path.read_text())]
    assert len(sources) >= 4
    return sources


@pytest.mark.parametrize('version, standard', [
    *(('gcc-8', name) for name in ('c11', 'gnu11', 'c++11', 'c++17')),
    *(('host', name) for name in ('c11', 'c23', 'gnu23', 'c++11', 'c++17', 'c++23'))])
def test_programs_compile_in_each_standard(build, tmp_path, version, standard):
    """The examples need the POSIX names of a GNU dialect, or C++17. The headers need neither."""
    program = 'gcc'
    if version == 'gcc-8':
        program = install(build / KEPT / 'gcc-8', GCC_8) / f'bin/{MACHINE}-conda-linux-gnu-gcc'
    language, suffix = ('c++', 'cpp') if '++' in standard else ('c', 'c')
    sources = [ROOT / f'tests/install/app.{suffix}', *([] if standard in ('c11', 'c23', 'c++11') else
                                                       plain_examples(suffix))]
    headers = tmp_path / f'headers.{suffix}'
    headers.write_text(''.join(f'#include <peerexec/{path.name}>\n'
                               for path in sorted((ROOT / 'include/peerexec').glob('*.h'))))
    done = harness.run(program, f'-std={standard}', '-fsyntax-only', '-Wall', '-Wextra', '-Wno-unused-parameter',
                       '-Werror', f'-I{ROOT}/include', f'-x{language}', *sources, headers, timeout_s=HOUR)
    assert done.returncode == 0, done.stderr


@pytest.fixture(scope='module')
def bundle(build, tmp_path_factory):
    """The directory into which a newly built bundle was unpacked."""
    done = harness.run('sh', ROOT / 'packaging/bundle.sh', build / KEPT / 'bundle', env=os.environ, timeout_s=HOUR)
    assert done.returncode == 0, done.stdout[-5000:] + done.stderr
    with tarfile.open(done.stdout.splitlines()[-1]) as archive:
        archive.extractall(directory := tmp_path_factory.mktemp('bundle'))
    return next(directory.iterdir())


def test_the_bundle_needs_only_glibc_2_28(bundle):
    files = [path for path in bundle.rglob('*') if path.is_file() and path.read_bytes().startswith(b'\x7fELF')]
    needed = re.findall(r'Name: GLIBC_2\.(\d+)', harness.run('readelf', '--version-info', *files, check=True).stdout)
    assert len(files) > 10 and 17 <= max(map(int, needed)) <= 28


def test_the_bundle_runs_commands_and_a_loop(build, bundle, scratch):
    user = dict(harness.user_at(None, scratch / 'home'), cwd=scratch)
    done = harness.run(bundle / 'bin/peer-run', '--local', 1, '--not-here', '-k', '--', 'echo {} >{}.out; cat {}.out',
                       ':::', 'a', 'b', **user)
    assert (done.returncode, done.stdout) == (0, 'a\nb\n'), done.stderr
    flags = harness.run('pkg-config', '--cflags', '--libs', bundle / 'lib/pkgconfig/peerexec.pc', check=True).stdout
    harness.run(build / KEPT / f'bundle/{MACHINE}/compiler/bin/{MACHINE}-conda-linux-gnu-gcc', '-O1',
                ROOT / 'tests/packages/loops.c', '-o', scratch / 'loops', *flags.split(),
                check=True)
    done = harness.run(scratch / 'loops', '--px-local', 1, '--px-not-here', **user)
    assert (done.returncode, done.stdout, done.stderr) == (0, 'total 7576\n', '')


def test_the_wheel_of_the_bundle_runs_a_call(build, bundle, scratch):
    wheel, = (build / KEPT / 'bundle').glob(f'peerexecutor-{bundle.name.split("-")[1]}-*manylinux_2_28*.whl')
    harness.run('/usr/bin/python3', '-m', 'venv', scratch / 'venv', check=True, timeout_s=300)
    harness.run(scratch / 'venv/bin/pip', 'install', '--no-index', wheel, check=True, timeout_s=300)
    done = harness.run(scratch / 'venv/bin/python', '-c', 'from peerexecutor import PeerExecutor\n'
                       'print(PeerExecutor("--local", "1", "--not-here").submit(abs, -2).result())',
                       env={'PATH': '/usr/bin:/bin', 'HOME': str(scratch)}, cwd=scratch)
    assert done.stdout == '2\n', done.stderr
