"""Make a wheel or an sdist of tools/python/peerexecutor (PEP 517).

A new virtual environment has no tool that makes wheels, and hosts of a cluster often have no index to get one from."""

import base64
import gzip
import hashlib
import io
import pathlib
import re
import tarfile
import zipfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULE = ROOT / 'tools/python'
MTIME = 315619200  # of all files, so that archives are reproducible; some tools refuse dates before 1980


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


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    name = f'peerexecutor-{read_version()}'
    files = {
        **{f'peerexecutor/{path.name}': path.read_bytes() for path in find_package()},
        f'{name}.dist-info/LICENSE': (ROOT / 'LICENSE').read_bytes(),
        f'{name}.dist-info/WHEEL': b'Wheel-Version: 1.0\nGenerator: peerexec\nRoot-Is-Purelib: true\n'
                                   b'Tag: py3-none-any\n',
        f'{name}.dist-info/METADATA': make_metadata()}
    record = f'{name}.dist-info/RECORD'
    lines = [f'{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")},'
             f'{len(content)}\n' for path, content in files.items()]
    files[record] = ''.join([*lines, f'{record},,\n']).encode()
    with zipfile.ZipFile(pathlib.Path(wheel_directory, f'{name}-py3-none-any.whl'), 'w') as wheel:
        for path, content in files.items():
            wheel.writestr(zipfile.ZipInfo(path), content)
    return f'{name}-py3-none-any.whl'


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
