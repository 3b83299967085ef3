"""peerexec on other systems. `ninja portable` runs all parts.

    portable.py BUILD_DIRECTORY [PART]...      writes TAP

    bundle        the bundle and its wheel; a worker on a Debian 11 that has only sshd
    bundle-arm64  the bundle for aarch64, under qemu
    bullseye      the unit and trace tests on Debian 11
    loops         snapshot loops from Debian 13 on workers of Debian 11, and the other way round
    arm64         the unit and trace tests under qemu

It needs root. Systems and builds take several gigabytes in BUILD_DIRECTORY/portable, and are kept for the next run."""

import itertools
import os
import pathlib
import re
import shlex
import shutil
import sys
import tarfile
from subprocess import PIPE, CompletedProcess

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, run, start  # noqa: E402
from machine import install_gcc_16  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = pathlib.Path(sys.argv[1]).resolve() / 'portable'
HOUR = 3600
LIBRARIES = ('libzmq3-dev libczmq-dev libprotobuf-c-dev nettle-dev libsodium-dev libfuse3-dev libgnutls28-dev '
             'libzstd-dev libjansson-dev libpng-dev libcriterion-dev libc6-dev').split()
TOOLS = 'mount gcc g++ ninja-build pkg-config python3 binutils protobuf-c-compiler git'.split()
SETUP = 'meson setup "$1" "$2" -Dtests=enabled -Dwerror=true -Doptimization=0 -Ddebug=false'
TEST = 'meson test -C "$1" --suite unit --suite trace --timeout-multiplier {}'
# A chroot would forbid user namespaces.
ENTER = '''root=$1 source=$2; shift 2; mount --bind "$root" "$root" && cd "$root" && mkdir -p source &&
mount --bind "$source" source && mount --rbind /dev dev && mount --rbind /sys sys && mount -t proc proc proc &&
pivot_root . mnt && umount -l /mnt && cd /source &&
exec env -i PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin HOME=/root "$@"'''
# A script that runs a program in another system, with this one's network and /tmp.
ENTRY = '''#!/bin/sh
exec unshare -m sh -c 'for path in /dev /proc /tmp; do mount --bind $path "$0$path" || exit; done
exec unshare --root="$0" env -C "$PWD" "$@"' {root} {program} "$@"
'''
BUILD_LOOPS = '''meson setup /loops /source -Dtests=disabled -Dexamples=false -Dwerror=true -Dbuildtype=plain
ninja -C /loops tools/peerd tools/px_exec tools/px_program.so
flags='-D_GNU_SOURCE -O1 -Iinclude -L/loops/src -Wl,-rpath,/loops/src -lpeerexec -pthread'
gcc tests/worlds/loops.c -o /loops/loops $flags
g++ -std=c++17 tests/cluster/programs/snapshots.cpp -o /loops/snapshots $flags'''
CROSS = '''[constants]
libraries = '{0}/usr/lib/aarch64-linux-gnu'
debian = ['--sysroot={0}', '-B' + libraries, '-idirafter', '{0}/usr/include/aarch64-linux-gnu',
          '-Wl,-rpath-link,{0}/lib/aarch64-linux-gnu:' + libraries]
[binaries]
c = ['{1}-gcc'] + debian
cpp = ['{1}-g++', '-static-libstdc++'] + debian
ar = '{1}-ar'
pkgconfig = 'pkg-config'
[properties]
sys_root = '{0}'
pkg_config_libdir = ['{0}/usr/lib/aarch64-linux-gnu/pkgconfig', '{0}/usr/share/pkgconfig']
needs_exe_wrapper = false
[host_machine]
system = 'linux'
cpu_family = 'aarch64'
cpu = 'aarch64'
endian = 'little'
'''
# The interpreter is registered only inside a user namespace of the test's own (Linux 6.7).
EMULATE = '''mount -t binfmt_misc none /proc/sys/fs/binfmt_misc &&
cat /usr/lib/binfmt.d/qemu-aarch64.conf >/proc/sys/fs/binfmt_misc/register && export PX_TEST_EMULATED=1 &&
mount -t overlay -o "lowerdir=/usr/lib:$1" none /usr/lib && shift && exec "$@"'''
ARM64_GLIBC = pathlib.Path('/usr/aarch64-linux-gnu/lib')  # of the cross compiler


def debian(name, release, packages, *options):
    if not (WORK / name).exists():
        shutil.rmtree(new := WORK / f'{name}.new', ignore_errors=True)
        done = run('mmdebstrap', '--variant=essential', '--dpkgopt=force-unsafe-io', f'--include={",".join(packages)}',
                   *options, release, new, timeout_s=HOUR)
        assert done.returncode == 0, done.stderr
        (new / 'etc/hosts').write_text(f'127.0.0.1 localhost {os.uname().nodename}\n')
        new.rename(WORK / name)
    return WORK / name


def debian_arm64():
    root = debian('arm64', 'bookworm', LIBRARIES, '--architectures=arm64', '--variant=extract')
    for link in [path for path in root.rglob('*') if path.is_symlink() and os.readlink(path).startswith('/')]:
        target = os.path.relpath(f'{root}{os.readlink(link)}', link.parent)
        link.unlink()
        link.symlink_to(target)
    return root


def run_inside(root, source, *command):
    return run('unshare', '-m', 'sh', '-c', ENTER, 'sh', root, source, *command, timeout_s=3 * HOUR)


def run_emulated(libraries, *command):
    """Run a command that can start arm64 programs. They find these directories of libraries in /usr/lib."""
    child = start('unshare', '-Um', 'sh', '-c', 'echo; read -r mapped; exec sh -c "$0" sh "$@"', EMULATE,
                  ':'.join(map(str, libraries)), *command, stdin=PIPE, stdout=PIPE, stderr=PIPE)
    child.stdout.readline()
    for name in 'uid_map', 'gid_map':
        pathlib.Path(f'/proc/{child.pid}/{name}').write_text('0 0 65536')
    output = child.communicate('\n', HOUR)
    return CompletedProcess(command, child.returncode, *output)


def report(done, what):
    return done.returncode == 0, what, done.stdout[-5000:] + done.stderr[-5000:]


def build_bundle(machine):
    return run('sh', ROOT / 'packaging/bundle.sh', '-a', machine, WORK / 'bundle', timeout_s=HOUR)


def unpack_bundle(machine, built, compiler):
    """Return a directory that looks like a build: the bundle's tools, and a program that is built against it."""
    shutil.rmtree(moved := WORK / f'moved-{machine}', ignore_errors=True)
    with tarfile.open(built.stdout.splitlines()[-1]) as archive:
        archive.extractall(moved)
    tree = next(moved.iterdir())
    (moved / 'tools').symlink_to(tree / 'bin')
    (moved / 'tests/cluster').mkdir(parents=True)
    flags = run('pkg-config', '--cflags', '--libs', tree / 'lib/pkgconfig/peerexec.pc').stdout.split()
    done = run(compiler, '-O2', ROOT / 'tests/cluster/programs/meet.c', '-o', moved / 'tests/cluster/meet', *flags)
    assert done.returncode == 0, done.stderr
    return moved


def bundle():
    yield report(done := build_bundle(machine := os.uname().machine), 'the bundle is built')
    if done.returncode:
        return
    moved = unpack_bundle(machine, done, WORK / f'bundle/{machine}/compiler/bin/{machine}-conda-linux-gnu-gcc')
    done = run(sys.executable, ROOT / 'tests/cluster/hosts/ssh.py', moved,
               debian('bare', 'bullseye', ['openssh-server']), timeout_s=HOUR)
    print(''.join(line + '\n' for line in done.stdout.splitlines() if 'run took' in line), end='')
    yield report(done, 'it serves a Debian 11 with nothing but sshd')
    yield report(run(sys.executable, ROOT / 'tests/cluster/hosts/launcher.py', moved, timeout_s=HOUR),
                 'and passes the tests of peer-up')
    shutil.rmtree(venv := WORK / 'venv', ignore_errors=True)
    run('/usr/bin/python3', '-m', 'venv', venv)
    run(venv / 'bin/pip', 'install', '--no-index', next((WORK / 'bundle').glob(f'*_{machine}.whl')))
    done = run('sh', '-c', 'bin/peer-run --cluster none -- echo ::: 1 && bin/python -c "$0"',
               'from peerexecutor import *; print(PeerExecutor(ssh="x", launcher="env X={}").submit(abs, -2).result())',
               cwd=venv, env={'PATH': '/usr/bin:/bin', 'HOME': str(venv)})
    yield done.stdout == '1\n2\n', 'the wheel needs nothing else', done


def link_debian_libraries(prefix):
    """Arrange Debian's libraries for arm64, without glibc, as bundle.sh expects those of conda-forge."""
    root = debian_arm64()
    (prefix / 'lib/pkgconfig').mkdir(parents=True)
    (prefix / 'include').mkdir()
    for path in root.glob('**/lib/aarch64-linux-gnu/*.so*'):
        if path.name.startswith(('libstdc++', 'libgcc_s')) or not (ARM64_GLIBC / path.name).exists():
            (prefix / 'lib' / path.name).symlink_to(path)
    for path in (root / 'usr/include').iterdir():
        if not (ARM64_GLIBC.with_name('include') / path.name).exists():
            (prefix / 'include' / path.name).symlink_to(path)
    for path in root.glob('usr/lib/*/pkgconfig/*.pc'):
        text = path.read_text().replace('/aarch64-linux-gnu', '').replace('/usr', str(prefix))
        (prefix / 'lib/pkgconfig' / path.name).write_text(re.sub(r'.*\.private:.*', '', text))
    (prefix / 'complete').touch()


def bundle_arm64():
    """Some mirrors of conda-forge have few packages for aarch64. Debian's libraries then test the rest of bundle.sh."""
    prefix, origin = WORK / 'bundle/aarch64/libraries', 'conda-forge'
    if not (prefix / 'conda-meta').exists():
        shutil.rmtree(prefix, ignore_errors=True)
    done = build_bundle('aarch64')
    if missing := re.findall(r'(\S+) =.* does not exist', done.stderr):
        yield True, f'the bundle for aarch64 with libraries of {origin} # SKIP not offered: {" ".join(missing)}'
        link_debian_libraries(prefix)
        done, origin = build_bundle('aarch64'), 'Debian'
    yield report(done, f'the bundle for aarch64 is built, with libraries of {origin}')
    if done.returncode:
        return
    moved = unpack_bundle('aarch64', done, 'aarch64-linux-gnu-gcc')
    done = run_emulated([ARM64_GLIBC], moved / 'tests/cluster/meet', 3)
    yield done.returncode == 0 and done.stdout.count('net:') == 3, 'a program runs with it', done
    done = run_emulated([ARM64_GLIBC], 'env', '-C', moved / 'tests', f'HOME={moved}', moved / 'tools/peer-run', '-k',
                        '-S', 'x', '--launcher', 'env X={}', '--not-here', '--copy', '--', 'echo', ':::', 1, 2)
    yield done.returncode == 0 and done.stdout == '1\n2\n', 'it starts a worker, which runs commands', done


def debian_with_tools(name, release):
    """The meson of Debian 11 is too old, so it gets ours."""
    root = debian(name, release, TOOLS + LIBRARIES)
    shutil.copytree('/usr/lib/python3/dist-packages/mesonbuild', root / 'usr/local/bin/mesonbuild', dirs_exist_ok=True)
    shutil.copy('/usr/bin/meson', root / 'usr/local/bin')
    if not (root / 'usr/local/bin/gcc').exists():
        install_gcc_16(root)
    return root


def bullseye():
    root = debian_with_tools('bullseye', 'bullseye')
    yield report(run_inside(root, ROOT, 'sh', '-c', f'{SETUP} && {TEST.format(4)}', 'sh', '/build', '/source'),
                 'the unit and trace tests pass on Debian 11')


def write_entry(path, root, program):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(ENTRY.format(root=shlex.quote(str(root)), program=program))
    path.chmod(0o755)


def loops():
    """pytest gets a directory that looks like a build, whose programs run in the two systems."""
    roots = {'Debian 11': debian_with_tools('bullseye', 'bullseye'),
             'Debian 13': debian_with_tools('trixie-built', 'trixie')}
    for name, root in roots.items():
        yield report(run_inside(root, ROOT, 'sh', '-ec', BUILD_LOOPS), f'the programs are built on {name}')
    for submitter, worker in itertools.permutations(roots):
        write_entry((mixed := WORK / 'mixed') / 'tools/peerd', roots[worker], '/loops/tools/peerd')
        write_entry(mixed / 'tests/cluster/snapshots', roots[submitter], '/loops/snapshots')
        write_entry(mixed / 'loops', roots[submitter], '/loops/loops')
        (mixed / 'build.ninja').touch()
        for test, *options in [('cluster/library/test_snapshots.py',),
                               ('worlds/test_generated_loops.py', f'--loop-program={mixed}/loops')]:
            done = run('env', 'TMPDIR=/tmp', 'pytest-3', '-q', f'--build={mixed}', ROOT / 'tests' / test, *options,
                       cwd='/tmp', timeout_s=HOUR)
            yield report(done, f'{test} passes from {submitter} on workers of {worker}')


def arm64():
    root, compiler = debian_arm64(), WORK / 'arm64-gcc'
    if not (compiler / 'bin').exists():
        run('micromamba', 'create', '--yes', '--override-channels', '--channel=conda-forge', '--prefix', compiler,
            'gxx_impl_linux-aarch64=16', env=os.environ, timeout_s=HOUR, check=True)
    (WORK / 'arm64.ini').write_text(CROSS.format(root, compiler / 'bin/aarch64-conda-linux-gnu'))
    done = run_emulated([root / 'usr/lib', root / 'lib'], 'sh', '-c', f'{SETUP} --cross-file "$3" && {TEST.format(20)}',
                        'sh', WORK / 'arm64-build', ROOT, WORK / 'arm64.ini')
    yield report(done, 'the unit and trace tests pass for arm64, under qemu')


def main():
    emulation = ['aarch64-linux-gnu-g++', 'qemu-aarch64-static']
    parts = {'bundle': (bundle, 'micromamba'), 'bundle-arm64': (bundle_arm64, 'micromamba', *emulation),
             'bullseye': (bullseye, 'micromamba'), 'loops': (loops, 'micromamba', 'pytest-3'),
             'arm64': (arm64, 'micromamba', 'qemu-aarch64-static')}
    names = sys.argv[2:] or list(parts)
    if unknown := set(names) - set(parts):
        sys.exit(f'portable.py: there is no part {min(unknown)}; choose from: {" ".join(parts)}')
    if os.geteuid() != 0:
        sys.exit('portable.py: only root can install other systems')
    if missing := {tool for name in names for tool in ('mmdebstrap', *parts[name][1:]) if not shutil.which(tool)}:
        sys.exit(f'portable.py: not installed: {" ".join(sorted(missing))}; docs/guides/install.md lists the packages')
    WORK.mkdir(exist_ok=True)
    tap = Tap()
    tap.run(*(parts[name][0]() for name in names))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
