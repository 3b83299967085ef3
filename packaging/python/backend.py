"""Make a wheel of tools/python/peerexecutor (PEP 517).

A new virtual environment has no tool that makes wheels, and hosts of a cluster often have no index to get one from."""

import base64
import hashlib
import pathlib
import re
import zipfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
MODULE = ROOT / 'tools/python'


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    version = re.findall(r"(?m)^  version: '(.*)',", (ROOT / 'meson.build').read_text(encoding='utf-8'))[0]
    name = f'peerexecutor-{version}'
    files = {
        **{f'peerexecutor/{path.name}': path.read_bytes() for path in sorted(MODULE.glob('peerexecutor/*.py'))},
        'peerexecutor/py.typed': b'',
        f'{name}.dist-info/LICENSE': (ROOT / 'LICENSE').read_bytes(),
        f'{name}.dist-info/WHEEL': b'Wheel-Version: 1.0\nGenerator: peerexec\nRoot-Is-Purelib: true\n'
                                   b'Tag: py3-none-any\n',
        f'{name}.dist-info/METADATA':
            f'Metadata-Version: 2.1\nName: peerexecutor\nVersion: {version}\n'
            'Summary: An executor of concurrent.futures whose functions run on all hosts of a cluster\n'
            'Requires-Python: >=3.9\nProvides-Extra: sessions\nRequires-Dist: cloudpickle; extra == "sessions"\n'
            'Description-Content-Type: text/markdown\n\n'.encode() + (MODULE / 'README.md').read_bytes()}
    record = f'{name}.dist-info/RECORD'
    lines = [f'{path},sha256={base64.urlsafe_b64encode(hashlib.sha256(content).digest()).decode().rstrip("=")},'
             f'{len(content)}\n' for path, content in files.items()]
    files[record] = ''.join([*lines, f'{record},,\n']).encode()
    with zipfile.ZipFile(pathlib.Path(wheel_directory, f'{name}-py3-none-any.whl'), 'w') as wheel:
        for path, content in files.items():
            wheel.writestr(zipfile.ZipInfo(path), content)
    return f'{name}-py3-none-any.whl'
