"""Copy the libraries that an installation needs into it, so that it runs from any directory of any host.

    relocate.py INSTALLATION CONDA_PREFIX STRIP

The copies get names of their own, so a program may use libpeerexec beside the host's version of any of them. The C++
runtime keeps its name, because a process must have only one. A program that has loaded the host's keeps that."""

import os
import pathlib
import subprocess
import sys

import licences

RUNTIME = ('libstdc++.', 'libgcc_s.')
PRIVATE = 'libpx-'


def patchelf(*words: object) -> list[str]:
    return subprocess.run(['patchelf', *map(str, words)], check=True, text=True, stdout=subprocess.PIPE).stdout.split()


def is_elf(path: pathlib.Path) -> bool:
    return not path.is_symlink() and path.is_file() and path.read_bytes().startswith(b'\x7fELF')


def main() -> None:
    tree, prefix, strip = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3]
    waiting, used = list(filter(is_elf, tree.rglob('*'))), set()

    def copy(name: str, copied: str) -> None:
        if (path := tree / 'lib' / copied).exists():
            return
        used.add(f'lib/{name}')
        path.parent.mkdir(exist_ok=True)
        subprocess.run([strip, '--strip-unneeded', '-o', path, prefix / 'lib' / name], check=True)
        patchelf('--set-soname', path.name, path)
        waiting.append(path)

    for path in (prefix / 'lib').glob('libfuse3.so.?'):  # which px_command.so loads by name
        copy(path.name, PRIVATE + 'fuse3.so')
    while waiting:
        path = waiting.pop()
        for name in filter(lambda name: (prefix / 'lib' / name).exists(), patchelf('--print-needed', path)):
            if name.startswith(RUNTIME):
                copy(name, f'runtime/{name}')
            else:
                copy(name, PRIVATE + name[3:])
                patchelf('--replace-needed', name, PRIVATE + name[3:], path)
        libraries = '$ORIGIN/' + os.path.relpath(tree / 'lib', path.parent)
        patchelf('--remove-rpath', path)
        patchelf('--set-rpath', f'{libraries}:{libraries}/runtime', path)
    licences.copy(prefix, used, tree / 'share/licenses')


if __name__ == '__main__':
    main()
