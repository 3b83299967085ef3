"""Make a wheel or an sdist of tools/python/peerexecutor (PEP 517).

A new virtual environment has no tool that makes wheels, and hosts of a cluster often have no index to get one from.

    backend.py BUNDLE_DIRECTORY WHEEL_DIRECTORY      makes a wheel that contains the unpacked bundle"""

import base64
import gzip
import hashlib
import io
import pathlib
import re
import sys
import tarfile
import zipfile
from typing import Optional

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULE = ROOT / 'tools/python'
MTIME = 315619200  # of all files, so that archives are reproducible; some tools refuse dates before 1980
TOOLS = 'peer-cc', 'peer-jobs', 'peer-run', 'peer-sh', 'peer-top', 'peer-up', 'peerd'
SCRIPT = '''#!python
import importlib.util, os, signal, sys
program = os.path.join(os.path.dirname(importlib.util.find_spec('peerexecutor').origin), 'native', 'bin', '%s')
for ignored in signal.SIGPIPE, signal.SIGXFSZ:
    signal.signal(ignored, signal.SIG_DFL)
os.execv(program, [program, *sys.argv[1:]])
'''


def read_version() -> str:
    """An sdist has PKG-INFO instead of meson.build."""
    name = 'meson.build' if (ROOT / 'meson.build').exists() else 'PKG-INFO'
    return re.findall(r"(?m)^(?:  version: '|Version: )([^'\n]+)", (ROOT / name).read_text(encoding='utf-8'))[0]


def make_metadata() -> bytes:
    return (f'Metadata-Version: 2.1\nName: peerexecutor\nVersion: {read_version()}\n'
            'Summary: An executor of concurrent.futures whose functions run on all hosts of a cluster\n'
            'Requires-Python: >=3.9\nProvides-Extra: sessions\nRequires-Dist: cloudpickle; extra == "sessions"\n'
            'Description-Content-Type: text/markdown\n\n').encode() + (MODULE / 'README.md').read_bytes()


def find_package() -> list[pathlib.Path]:
    return [*sorted(MODULE.glob('peerexecutor/*.py')), MODULE / 'peerexecutor/py.typed']


def read_bundle(bundle: pathlib.Path) -> dict[str, bytes]:
    """A wheel has no symbolic links, so the library is stored under the name by which programs load it."""
    paths = [bundle / 'bundle', *bundle.glob('bin/*'), *bundle.glob('libexec/*/*'), bundle / 'lib/libpeerexec.so.0',
             *bundle.glob('lib/libpx-*'), *bundle.glob('lib/runtime/*'),
             *filter(pathlib.Path.is_file, (bundle / 'share/licenses').rglob('*'))]
    return {f'peerexecutor/native/{path.relative_to(bundle)}': path.read_bytes() for path in sorted(paths)}


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None,
                bundle: Optional[pathlib.Path] = None) -> str:
    name = f'peerexecutor-{read_version()}'
    tag = 'py3-none-' + (f'manylinux_2_28_{bundle.name.rpartition("-")[2]}' if bundle else 'any')
    scripts = {f'{name}.data/scripts/{tool}': (SCRIPT % tool).encode() for tool in TOOLS if bundle}
    files = {
        **{f'peerexecutor/{path.name}': path.read_bytes() for path in find_package()},
        **(read_bundle(bundle) if bundle else {}), **scripts,
        f'{name}.dist-info/LICENSE': (ROOT / 'LICENSE').read_bytes(),
        f'{name}.dist-info/WHEEL': 'Wheel-Version: 1.0\nGenerator: peerexec\n'
                                   f'Root-Is-Purelib: {str(not bundle).lower()}\nTag: {tag}\n'.encode(),
        f'{name}.dist-info/METADATA': make_metadata()}
    record = f'{name}.dist-info/RECORD'
    lines = [f'{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")},'
             f'{len(content)}\n' for path, content in files.items()]
    files[record] = ''.join([*lines, f'{record},,\n']).encode()
    with zipfile.ZipFile(pathlib.Path(wheel_directory, f'{name}-{tag}.whl'), 'w') as wheel:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (0o100755 if path in scripts or content.startswith(b'\x7fELF') else 0o100644) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return f'{name}-{tag}.whl'


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """The files keep their paths in the repository, so this backend finds them again."""
    name = f'peerexecutor-{read_version()}'
    paths = [ROOT / 'LICENSE', ROOT / 'pyproject.toml', pathlib.Path(__file__).resolve(), MODULE / 'README.md',
             *find_package()]
    files = {'PKG-INFO': make_metadata(), **{str(path.relative_to(ROOT)): path.read_bytes() for path in paths}}
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode='w') as archive:
        for path, content in files.items():
            entry = tarfile.TarInfo(f'{name}/{path}')
            entry.size, entry.mtime = len(content), MTIME
            archive.addfile(entry, io.BytesIO(content))
    pathlib.Path(sdist_directory, f'{name}.tar.gz').write_bytes(gzip.compress(stream.getvalue(), mtime=MTIME))
    return f'{name}.tar.gz'


if __name__ == '__main__':
    build_wheel(sys.argv[2], bundle=pathlib.Path(sys.argv[1]))
