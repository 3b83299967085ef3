"""Compile the tools of peerexec for a wheel, with meson and the libraries of this host."""

import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys

# The dependencies in meson.build, with their Debian packages. A build works without the optional ones.
PROGRAMS = {'cc': 'gcc libc6-dev', 'meson': 'meson', 'ninja': 'ninja-build', 'pkg-config': 'pkg-config',
            'protoc-c': 'protobuf-c-compiler'}
LIBRARIES = {'libzmq': 'libzmq3-dev', 'libprotobuf-c': 'libprotobuf-c-dev', 'gnutls': 'libgnutls28-dev',
             'nettle': 'nettle-dev', 'libzstd': 'libzstd-dev', 'jansson': 'libjansson-dev',
             'libsodium': 'libsodium-dev', 'fuse3': 'libfuse3-dev'}
OPTIONAL = {'libmicrohttpd': 'libmicrohttpd-dev', 'libczmq': 'libczmq-dev'}
VARIABLES = {'cc': 'CC', 'ninja': 'NINJA', 'pkg-config': 'PKG_CONFIG'}  # with which meson's users choose a program
OTHER_NAMES = {'cc': ['gcc', 'clang'], 'protoc-c': ['protoc-gen-c']}
OPTIONS = '--prefix=/native --libdir=lib -Doptimization=2 -Ddebug=false -Dtests=disabled -Dexamples=false'.split()


def find(program: str) -> list[str]:
    """Return the command that runs a program of PROGRAMS; empty if it is not installed."""
    chosen = shlex.split(os.environ.get(VARIABLES.get(program, ''), ''))
    commands = [chosen] if chosen else [[name] for name in (program, *OTHER_NAMES.get(program, []))]
    return next((command for command in commands if shutil.which(command[0])), [])


def find_absent(libraries: dict[str, str]) -> dict[str, str]:
    """Without pkg-config, every library counts as absent."""
    command = find('pkg-config')
    return {name: package for name, package in libraries.items()
            if not command or subprocess.run([*command, '--exists', name], check=False).returncode}


def explain_missing() -> str:
    """Return what this host needs to build the tools, and how to install it; empty if it has everything."""
    missing = {**{name: package for name, package in PROGRAMS.items() if not find(name)}, **find_absent(LIBRARIES)}
    if not missing:
        return ''
    packages = ' '.join([*missing.values(), *find_absent(OPTIONAL).values()])
    return (f'cannot build the tools of peerexec, because this host is missing: {", ".join(missing)}\n'
            f'On Debian or Ubuntu, run this command, and then run pip again:\n\n    sudo apt install {packages}\n\n'
            'On another distribution, install the corresponding development packages. Without root, install a release\n'
            'wheel, which needs none of them. To install only the Python code, pass --config-settings tools=false.')


def is_installed(version: str) -> bool:
    """Return whether PATH has a peer-run of this version that stays when pip replaces an earlier wheel."""
    path = os.path.realpath(shutil.which('peer-run') or '/')
    if not os.path.isfile(path) or '/peerexecutor/native/' in path:
        return False
    content = pathlib.Path(path).read_bytes()
    if content.startswith(b'#!') and b'peerexecutor' in content:
        return False
    printed = subprocess.run([path, '--version'], capture_output=True, check=False).stdout
    return printed.split()[1:] == [version.encode()]


def outside_pip() -> dict[str, str]:
    """Return the environment without pip's build isolation, which hides from meson its own Python modules."""
    variables = dict(os.environ)
    if 'pip-build-env-' in variables.get('PYTHONPATH', ''):
        del variables['PYTHONPATH']
        variables.pop('PYTHONNOUSERSITE', None)
    return variables


def run(*command: object) -> None:
    words = list(map(str, command))
    if subprocess.run(words, env=outside_pip(), check=False).returncode:
        sys.exit(f'peerexecutor: cannot build the tools of peerexec: "{shlex.join(words)}" has failed; see above. '
                 'docs/reference/building.md lists the oldest versions of the dependencies that work.')


def name_package(library: str) -> str:
    """Return the Debian package that contains this file; empty if it is unknown."""
    if not shutil.which('dpkg-query'):
        return ''
    pattern = '*/' + '/'.join(pathlib.Path(library).parts[-2:])  # dpkg may know it in /lib or in /usr/lib
    found = subprocess.run(['dpkg-query', '--search', pattern], capture_output=True, text=True, check=False)
    return found.stdout.partition(':')[0]


def record_libraries(tree: pathlib.Path) -> None:
    """List the host's libraries that the tools load, so that peerexecutor/programs.py can name the missing ones."""
    programs = [tree / 'bin/peerd', tree / 'bin/peer-run']
    loaded = subprocess.run(['ldd', *programs], capture_output=True, text=True, check=False).stdout
    paths = dict(re.findall(r'(\S+) => (/.*) \(0x', loaded))
    (tree / 'libraries').write_text(''.join(f'{name} {name_package(path)}\n' for name, path in sorted(paths.items())),
                                    encoding='utf-8')


def build(source: pathlib.Path, directory: pathlib.Path, scratch: pathlib.Path, options: list[str]) -> pathlib.Path:
    """Build in `directory`, and return the installation, which is below `scratch`."""
    again = ['--reconfigure'] if (directory / 'build.ninja').exists() else []
    run('meson', 'setup', *again, directory, source, *OPTIONS, *options)
    targets = json.loads((directory / 'meson-info/intro-targets.json').read_text(encoding='utf-8'))
    run(*find('ninja'), '-C', directory, *(os.path.relpath(os.path.realpath(path), directory.resolve())
                                           for target in targets if target['installed'] for path in target['filename']))
    run('meson', 'install', '-C', directory, '--no-rebuild', '--quiet', '--strip', '--destdir', scratch)
    run(scratch / 'native/bin/peer-run', '--version')
    record_libraries(scratch / 'native')
    return scratch / 'native'
