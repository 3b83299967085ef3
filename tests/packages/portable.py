"""peerexec on other systems: the bundle on a bare Debian 11, and the unit and trace tests on Debian 11, 13 and arm64.

    portable.py BUILD_DIRECTORY [bundle|bullseye|trixie|arm64]...      writes TAP; `ninja portable` runs all

It needs root, and downloads several hundred megabytes into BUILD_DIRECTORY/portable, where they stay."""

import os
import pathlib
import shutil
import sys
import tarfile
from subprocess import PIPE, STDOUT

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, run, skip, start  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = pathlib.Path(sys.argv[1]).resolve() / 'portable'
HOUR = 3600
LIBRARIES = ('libzmq3-dev libczmq-dev libprotobuf-c-dev nettle-dev libsodium-dev libfuse3-dev libgnutls28-dev '
             'libjansson-dev libpng-dev libcriterion-dev libc6-dev').split()
TOOLS = 'gcc g++ ninja-build pkg-config python3 binutils protobuf-c-compiler git'.split()
SETUP = 'meson setup "$1" "$2" -Dtests=enabled -Dwerror=true -Doptimization=0 -Ddebug=false'
TEST = 'meson test -C "$1" --suite unit --suite trace --timeout-multiplier {}'
# A chroot would forbid user namespaces.
ENTER = '''root=$1 source=$2; shift 2; mount --bind "$root" "$root" && cd "$root" && mkdir -p source &&
mount --bind "$source" source && mount --rbind /dev dev && mount --rbind /sys sys && mount -t proc proc proc &&
pivot_root . mnt && exec env -i PATH=/usr/local/bin:/usr/bin:/bin:/usr/sbin:/sbin HOME=/root "$@"'''
CROSS = '''[binaries]
c = ['aarch64-linux-gnu-gcc', '--sysroot={0}', '-B{0}/usr/lib/aarch64-linux-gnu']
cpp = ['aarch64-linux-gnu-g++', '--sysroot={0}', '-B{0}/usr/lib/aarch64-linux-gnu']
ar = 'aarch64-linux-gnu-ar'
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
mount -t overlay -o "lowerdir=/usr/lib:$3/usr/lib:$3/lib" none /usr/lib'''


def debian(name, release, packages, *options):
    if not (WORK / name).exists():
        shutil.rmtree(new := WORK / f'{name}.new', ignore_errors=True)
        done = run('mmdebstrap', '--variant=essential', '--dpkgopt=force-unsafe-io', f'--include={",".join(packages)}',
                   *options, release, new, timeout_s=HOUR)
        assert done.returncode == 0, done.stderr
        new.rename(WORK / name)
    return WORK / name


def report(done, what):
    return done.returncode == 0, what, (done.stdout + done.stderr)[-5000:]


def bundle():
    yield report(done := run('sh', ROOT / 'packaging/bundle.sh', (WORK / 'bundle').resolve(), timeout_s=HOUR),
                 'the bundle is built')
    if done.returncode:
        return
    shutil.rmtree(moved := WORK / 'moved', ignore_errors=True)
    with tarfile.open(done.stdout.splitlines()[-1]) as archive:
        archive.extractall(moved)
    tree = next(moved.iterdir())
    (moved / 'tools').symlink_to(tree / 'bin')
    (moved / 'tests/cluster').mkdir(parents=True)
    compiler = next((WORK / 'bundle').glob(f'{os.uname().machine}/compiler/bin/*-conda-linux-gnu-gcc'))
    flags = run('pkg-config', '--cflags', '--libs', tree / 'lib/pkgconfig/peerexec.pc').stdout.split()
    yield report(run(compiler, '-O2', ROOT / 'tests/cluster/programs/meet.c', '-o', moved / 'tests/cluster/meet',
                     *flags),
                 'a program is built against it')
    done = run(sys.executable, ROOT / 'tests/cluster/hosts/ssh.py', moved,
               debian('bare', 'bullseye', ['openssh-server']), timeout_s=HOUR)
    print(''.join(line + '\n' for line in done.stdout.splitlines() if 'run took' in line), end='')
    yield report(done, 'it serves a Debian 11 with nothing but sshd')
    yield report(run(sys.executable, ROOT / 'tests/cluster/hosts/launcher.py', moved, timeout_s=HOUR),
                 'and passes the tests of peer-up')
    shutil.rmtree(venv := WORK / 'venv', ignore_errors=True)
    run('/usr/bin/python3', '-m', 'venv', venv)
    run(venv / 'bin/pip', 'install', '--no-index', next((WORK / 'bundle').glob(f'*_{os.uname().machine}.whl')))
    done = run('sh', '-c', 'bin/peer-run --cluster none -- echo ::: 1 && bin/python -c "$0"',
               'from peerexecutor import *; print(PeerExecutor(ssh="x", launcher="env X={}").submit(abs, -2).result())',
               cwd=venv, env={'PATH': '/usr/bin:/bin', 'HOME': str(venv)})
    yield done.stdout == '1\n2\n', 'the wheel needs nothing else', done


def native(release):
    """The meson of Debian 11 is too old, so each system gets ours."""
    root = debian(release, release, TOOLS + LIBRARIES)
    shutil.copytree('/usr/lib/python3/dist-packages/mesonbuild', root / 'usr/local/bin/mesonbuild', dirs_exist_ok=True)
    (root / 'etc/hosts').write_text('127.0.0.1 localhost\n')
    shutil.copy('/usr/bin/meson', root / 'usr/local/bin')
    yield report(run('unshare', '-m', 'sh', '-c', ENTER, 'sh', root, ROOT, 'sh', '-c', f'{SETUP} && {TEST.format(4)}',
                     'sh', '/build',
                     '/source', timeout_s=HOUR), f'the unit and trace tests pass on Debian {release}')


def arm64():
    root = debian('arm64', 'bookworm', LIBRARIES, '--architectures=arm64', '--variant=extract')
    for link in [path for path in root.rglob('*') if path.is_symlink() and os.readlink(path).startswith('/')]:
        target = os.path.relpath(f'{root}{os.readlink(link)}', link.parent)
        link.unlink()
        link.symlink_to(target)
    (WORK / 'arm64.ini').write_text(CROSS.format(root))
    script = f'{EMULATE} && {SETUP} --cross-file "$3.ini" && {TEST.format(20)}'
    child = start('unshare', '-Um', 'sh', '-c', 'echo; read -r mapped; exec sh -c "$0" sh "$@"', script,
                  WORK / 'arm64-build', ROOT, root, stdin=PIPE, stdout=PIPE, stderr=STDOUT, text=True)
    child.stdout.readline()
    for name in 'uid_map', 'gid_map':
        pathlib.Path(f'/proc/{child.pid}/{name}').write_text('0 0 65536')
    output = child.communicate('\n', HOUR)[0]
    yield child.returncode == 0, 'the unit and trace tests pass for arm64, under qemu', output[-5000:]


def main():
    missing = [name for name in ('mmdebstrap', 'micromamba', 'aarch64-linux-gnu-g++', 'qemu-aarch64-static')
               if not shutil.which(name)]
    if os.geteuid() != 0 or missing:
        skip(f'it needs root {" ".join(missing)}')
    WORK.mkdir(exist_ok=True)
    parts = {'bundle': bundle(), 'bullseye': native('bullseye'), 'trixie': native('trixie'), 'arm64': arm64()}
    tap = Tap()
    tap.run(*(parts[name] for name in sys.argv[2:] or parts))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
