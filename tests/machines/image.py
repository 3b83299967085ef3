"""Prepare what the virtual machines boot: a disk with Debian, and Debian's stock kernels.

    image.py DIRECTORY

It needs root and a mirror of Debian, whose signatures apt verifies. Nothing is installed outside DIRECTORY. The result
is kept until this file changes, so remove DIRECTORY to get newer packages. DIRECTORY then contains:

    root.img                 an ext4 disk with the same release of Debian as this host, and the modules of all kernels
    busybox                  the only program of the initial RAM disk
    kernels/SERIES/vmlinux   a kernel, such as 6.1. One that the mirror does not serve is left out
    kernels/SERIES/NN-*.ko   the modules that mount root.img, numbered in the order in which they are loaded"""

import contextlib
import hashlib
import lzma
import os
import pathlib
import platform
import re
import shutil
import subprocess
import sys

KERNELS = {'5.10': 'bullseye', '6.1': 'bookworm', '6.12': 'trixie'}
MIRROR, KEYRING = 'http://deb.debian.org/debian', '/usr/share/keyrings/debian-archive-keyring.gpg'  # as in mmdebstrap
PACKAGES = '''adduser apparmor busybox-static gcc iproute2 kmod libc6-dev make nfs-kernel-server ocl-icd-libopencl1
    openssh-server pocl-opencl-icd python3 python3-cloudpickle rsync systemd systemd-sysv udev'''.split()
# These patterns select the libraries that peerexec needs, whose names differ between releases.
LIBRARIES = 'czmq fuse3- gnutls jansson microhttpd nettle png16- protobuf-c sodium zmq'.split()
MODULES = '*/modules.*', '*/kernel/fs/*', '*/kernel/net/*', '*/kernel/lib/*', '*/kernel/crypto/*', '*virtio*', \
    '*/net_failover.*'
BOOT_MODULES = 'virtio_pci', 'virtio_blk', 'virtio_net', 'crc32c_generic', 'ext4', 'fuse'
# An empty system. This host's apt.conf.d still applies, since it may name a proxy.
APT_CONFIGURATION = '''Dir::State "{0}"; Dir::State::status "/dev/null"; Dir::Cache "{0}";
Dir::Etc::sourcelist "{0}/sources.list"; Dir::Etc::sourceparts "/dev/null"; APT::Sandbox::User "root";
Dir::Cache::pkgcache "packages.bin"; Dir::Cache::srcpkgcache ""; Acquire::GzipIndexes "false";
#clear APT::Update;
'''


def output_of(*command, **more):
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True, **more).stdout


class Archive:
    """The packages of one release of Debian."""

    def __init__(self, directory, release):
        self.directory = directory / release
        (self.directory / 'lists/partial').mkdir(parents=True)
        (self.directory / 'sources.list').write_text(
            f'deb [arch=amd64 signed-by={KEYRING} target=Packages] {MIRROR} {release} main\n')
        (self.directory / 'last.conf').write_text(APT_CONFIGURATION.format(self.directory))
        (self.directory / 'apt.conf').write_text(f'Dir::Etc::main "{self.directory}/last.conf";\n')
        self.apt('apt-get', '-qq', '--error-on=any', 'update')

    def apt(self, *command):
        return output_of(*command, cwd=self.directory,
                         env={**os.environ, 'APT_CONFIG': str(self.directory / 'apt.conf'), 'LC_ALL': 'C'})

    def unpack(self, package, target, *patterns):
        """Extract the files of a package that match the patterns, or all of them. None of its scripts runs."""
        self.apt('apt-get', '-qq', 'download', package)
        target.mkdir(parents=True, exist_ok=True)
        output_of('bash', '-o', 'pipefail', '-c', 'dpkg-deb --fsys-tarfile "$0" | tar -x --wildcards "$@"',
                  *self.directory.glob(f'{package}_*.deb'), *patterns, cwd=target)


def install_system(root):
    network = output_of('apt-config', 'dump', 'Acquire::http', 'Acquire::https', 'Acquire::Check-Valid-Until',
                        'Acquire::Check-Date')
    libraries = f'?narrow(?section(libs),?name("^lib({"|".join(LIBRARIES)})[0-9]+(t64)?$"))'
    output_of('mmdebstrap', '--quiet', '--variant=essential', '--dpkgopt=force-unsafe-io', f'--aptopt={network}',
              '--dpkgopt=path-exclude=/usr/share/man/*', '--dpkgopt=path-exclude=/usr/share/locale/*',
              f'--include={",".join(PACKAGES)}', f'--include={libraries}',
              platform.freedesktop_os_release()['VERSION_CODENAME'], root)


def decompressed(kernel):
    """Return the ELF file inside a kernel, if it is compressed with xz. An emulated CPU would need seconds for that."""
    start = kernel.find(b'\xfd7zXZ\0\0')
    return lzma.LZMADecompressor().decompress(kernel[start:]) if start >= 0 else kernel


def add_kernel(archive, root, target):
    package = re.search(r'Depends: (linux-image-\S+)', archive.apt('apt-cache', 'depends', 'linux-image-amd64'))[1]
    version, files = package.removeprefix('linux-image-'), archive.directory / 'kernel'
    archive.unpack(package, files, '*/vmlinuz-*', *MODULES)
    (root / 'usr/lib/modules').mkdir(exist_ok=True)
    next(files.glob(f'**/modules/{version}')).rename(root / 'usr/lib/modules' / version)
    output_of('chroot', root, '/sbin/depmod', version)

    target.mkdir(parents=True)
    (target / 'vmlinux').write_bytes(decompressed((files / f'boot/vmlinuz-{version}').read_bytes()))
    needed = output_of('chroot', root, '/sbin/modprobe', '-S', version, '--show-depends', '-a', *BOOT_MODULES)
    for number, path in enumerate(dict.fromkeys(re.findall(r'(?m)^insmod /(\S+)', needed))):
        module = (root / path).read_bytes()
        (target / f'{number:02}-{os.path.basename(path).removesuffix(".xz")}').write_bytes(
            lzma.decompress(module) if path.endswith('.xz') else module)
    print(f'Linux {version}', flush=True)


def prepare(directory):
    root = (work := directory / 'work') / 'root'
    work.mkdir(parents=True)
    install_system(root)
    for series, release in KERNELS.items():
        try:
            archive = Archive(work, release)
        except subprocess.CalledProcessError:
            print(f'Linux {series} is left out: apt cannot fetch the index of {release}', flush=True)
            continue
        add_kernel(archive, root, directory / 'kernels' / series)
        if release == 'trixie':  # the profile of peerexec needs AppArmor 4, which needs a newer C library
            for package in 'apparmor', 'libc6':
                archive.unpack(package, root / 'opt/apparmor-4')
    shutil.copy(root / 'bin/busybox', directory)
    output_of('/sbin/mkfs.ext4', '-q', '-O', '^has_journal,^metadata_csum', '-d', root, directory / 'root.img', '3G')
    output_of('rm', '-rf', '--one-file-system', work)


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    directory, digest = pathlib.Path(sys.argv[1]).resolve(), hashlib.sha256(pathlib.Path(__file__).read_bytes())
    with contextlib.suppress(FileNotFoundError):
        if (directory / 'digest').read_text() == digest.hexdigest():
            return
    for name in 'digest', 'work', 'kernels', 'root.img':
        output_of('rm', '-rf', '--one-file-system', directory / name)
    prepare(directory)
    (directory / 'digest').write_text(digest.hexdigest())


if __name__ == '__main__':
    main()
