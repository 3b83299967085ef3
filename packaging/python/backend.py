"""Make a wheel or an sdist of tools/python/peerexecutor, with the tools of peerexec (PEP 517).

A new virtual environment has no tool that makes wheels, and hosts of a cluster often have no index to get one from.
docs/reference/building.md describes the settings: tools, setup-args and build-dir.

    backend.py wheel DIRECTORY BUNDLE_DIRECTORY      makes a wheel that contains the unpacked bundle
    backend.py sdist DIRECTORY"""

import base64
import gzip
import hashlib
import io
import pathlib
import re
import shlex
import sys
import sysconfig
import tarfile
import tempfile
import zipfile
from typing import Optional, Union

import native

Settings = Optional[dict[str, Union[str, list[str]]]]

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULE = ROOT / 'tools/python'
MTIME = 315619200  # of all files, so that archives are reproducible; some tools refuse dates before 1980
SOURCES = 'LICENSE README.md meson.build meson_options.txt pyproject.toml bench examples include packaging src tools'
SCRIPT = '''#!python
import importlib.util, os
path = os.path.join(os.path.dirname(importlib.util.find_spec('peerexecutor').origin), 'programs.py')
spec = importlib.util.spec_from_file_location('programs', path)
programs = importlib.util.module_from_spec(spec)
spec.loader.exec_module(programs)
programs.execute('%s')
'''
VERSION = re.findall(r"(?m)^  version: '(.+)'", (ROOT / 'meson.build').read_text(encoding='utf-8'))[0]
NAME = f'peerexecutor-{VERSION}'


def make_metadata() -> bytes:
    return (f'Metadata-Version: 2.1\nName: peerexecutor\nVersion: {VERSION}\n'
            'Summary: An executor of concurrent.futures whose functions run on all hosts of a cluster\n'
            'Requires-Python: >=3.9\nProvides-Extra: sessions\nRequires-Dist: cloudpickle; extra == "sessions"\n'
            'Description-Content-Type: text/markdown\n\n').encode() + (MODULE / 'README.md').read_bytes()


def read_tools(tree: pathlib.Path) -> dict[str, bytes]:
    """Return the files of a bundle, or of an installation, that the tools need, and a command for each tool.

    A wheel has no symbolic links, so the library is stored under the name by which programs load it."""
    patterns = 'bundle libraries bin/* libexec/*/* lib/libpeerexec.so.0 lib/libpx-* lib/runtime/* share/licenses/**/*'
    paths = sorted(path for pattern in patterns.split() for path in tree.glob(pattern) if path.is_file())
    return {**{f'peerexecutor/native/{path.relative_to(tree)}': path.read_bytes() for path in paths},
            **{f'{NAME}.data/scripts/{path.name}': (SCRIPT % path.name).encode()
               for path in paths if path.parent == tree / 'bin'}}


def write_wheel(directory: str, platform: str, tools: dict[str, bytes]) -> str:
    tag = f'py3-none-{platform}'
    package = [*sorted(MODULE.glob('peerexecutor/*.py')), MODULE / 'peerexecutor/py.typed']
    files = {
        **{f'peerexecutor/{path.name}': path.read_bytes() for path in package}, **tools,
        f'{NAME}.dist-info/LICENSE': (ROOT / 'LICENSE').read_bytes(),
        f'{NAME}.dist-info/WHEEL': 'Wheel-Version: 1.0\nGenerator: peerexec\n'
                                   f'Root-Is-Purelib: {str(not tools).lower()}\nTag: {tag}\n'.encode(),
        f'{NAME}.dist-info/METADATA': make_metadata()}
    record = f'{NAME}.dist-info/RECORD'
    lines = [f'{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")},'
             f'{len(content)}\n' for path, content in files.items()]
    files[record] = ''.join([*lines, f'{record},,\n']).encode()
    with zipfile.ZipFile(pathlib.Path(directory, f'{NAME}-{tag}.whl'), 'w') as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (0o100755 if content.startswith((b'\x7fELF', b'#!')) else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return f'{NAME}-{tag}.whl'


def values_of(settings: Settings, name: str) -> list[str]:
    """A setting that was given several times is a list."""
    value = (settings or {}).get(name, [])
    return [value] if isinstance(value, str) else value


def wants_tools(settings: Settings) -> bool:
    """Exit if the wheel needs the tools, and this host cannot compile them."""
    choice = ['auto', *values_of(settings, 'tools')][-1]
    if choice not in ('auto', 'true', 'false'):
        sys.exit(f'peerexecutor: the setting tools={choice} is not valid: choose auto, true or false')
    if choice == 'false':
        return False
    if not (missing := native.explain_missing()):
        return True
    if choice == 'auto' and native.is_installed(VERSION):
        print('peerexecutor: this host cannot compile the tools, so the package will use the peer-run in PATH')
        return False
    sys.exit(f'peerexecutor: {missing}')


def prepare_metadata_for_build_wheel(metadata_directory: str, config_settings: Settings = None) -> str:
    """Without this hook, pip would compile the tools only to learn the package's version."""
    (directory := pathlib.Path(metadata_directory, f'{NAME}.dist-info')).mkdir()
    (directory / 'METADATA').write_bytes(make_metadata())
    return directory.name


def build_wheel(wheel_directory: str, config_settings: Settings = None, metadata_directory: object = None) -> str:
    if not wants_tools(config_settings):
        return write_wheel(wheel_directory, 'any', {})
    options = [word for text in values_of(config_settings, 'setup-args') for word in shlex.split(text)]
    with tempfile.TemporaryDirectory() as scratch:
        directory = ROOT / [f'{scratch}/build', *values_of(config_settings, 'build-dir')][-1]
        tools = read_tools(native.build(ROOT, directory, pathlib.Path(scratch), options))
    return write_wheel(wheel_directory, sysconfig.get_platform().replace('-', '_'), tools)


def build_sdist(sdist_directory: str, config_settings: Settings = None) -> str:
    """The files keep their paths in the repository, so meson and this backend find them again."""
    paths = sorted(path for name in SOURCES.split() for path in [ROOT / name, *(ROOT / name).rglob('*')]
                   if path.is_file() and path.suffix not in ('.pyc', '.o'))
    files = {'PKG-INFO': make_metadata(), **{str(path.relative_to(ROOT)): path.read_bytes() for path in paths}}
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode='w') as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(f'{NAME}/{path}')
            entry.size, entry.mtime, entry.mode = len(content), MTIME, 0o755 if content.startswith(b'#!') else 0o644
            archive.addfile(entry, io.BytesIO(content))
    pathlib.Path(sdist_directory, f'{NAME}.tar.gz').write_bytes(gzip.compress(stream.getvalue(), mtime=MTIME))
    return f'{NAME}.tar.gz'


if __name__ == '__main__':
    if sys.argv[1] == 'sdist':
        build_sdist(sys.argv[2])
    else:
        bundle = pathlib.Path(sys.argv[3])
        write_wheel(sys.argv[2], f'manylinux_2_28_{bundle.name.rpartition("-")[2]}', read_tools(bundle))
