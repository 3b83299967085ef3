"""The libraries that come with peerexec: those that px_pack uploads, and the licences of those in the bundle."""

import json
import os
import pathlib
import shutil
import sys
import tarfile

import pytest

from harness import run, user_at

ROOT = pathlib.Path(__file__).resolve().parents[2]
GPL_3 = '   GNU GENERAL PUBLIC LICENSE\n   Version 3, 29 June 2007\n'
META = 'package:\n  name: a\nsource:\n  url: https://example.org/a.tar.gz\n  sha256: 12ab\nbuild:\n  number: 1\n'
RENDERED = 'recipe:\n  source:\n  - url: https://example.org/b.tar.gz\n    sha256: 34cd\n  build:\n    number: 1\n'
COPY = 'import licences, pathlib, sys; top = pathlib.Path(sys.argv[1]); ' \
    'licences.copy(top / "prefix", {"lib/a", "lib/b"}, top / "out")'


@pytest.mark.parametrize('soname', ['libfuse3.so.3', 'libfuse3.so.4'])
def test_px_pack_takes_libfuse_and_what_it_needs(soname, build, scratch):
    for name, *libraries in ['libneeded.so.1'], [soname, '-Wl,--no-as-needed', scratch / 'libneeded.so.1']:
        run('cc', '-shared', f'-Wl,-soname,{name}', '-o', scratch / name, *libraries, '-xc', '/dev/null', check=True)
    user = user_at(None, scratch / 'home')
    user['env']['LD_LIBRARY_PATH'] = str(scratch)
    done = run('sh', build / 'tools/px_pack', os.uname().machine, '0', build / 'tools/peer-up', scratch, **user)
    assert (done.returncode, done.stderr) == (0, '')
    with tarfile.open(done.stdout.split()[1]) as archive:
        for name in soname, 'libneeded.so.1':
            assert archive.extractfile(f'peerexec/host-lib/{name}').read() == (scratch / name).read_bytes()


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


@pytest.fixture
def collect(scratch):
    """Three conda packages: a has the usual layout, b has that of GCC and a newer recipe, and c is not bundled."""
    for name, files in ('a', []), ('b', ['share/licenses/b/EXCEPTION']), ('c', []):
        write(scratch / f'prefix/conda-meta/{name}.json', json.dumps(
            {'name': name, 'version': '1', 'fn': f'{name}-1.conda', 'license': 'GPL-3.0-only',
             'files': [f'lib/{name}', *files], 'extracted_package_dir': str(scratch / name)}))
    texts = {'a/info/licenses/COPYING': GPL_3, 'a/info/recipe/meta.yaml': META, 'a/info/recipe/a.patch': '+',
             'prefix/share/licenses/b/EXCEPTION': 'x', 'b/info/recipe/rendered_recipe.yaml': RENDERED}
    for path, text in texts.items():
        write(scratch / path, text)
    return lambda: run(sys.executable, '-Bc', COPY, scratch, cwd=ROOT / 'packaging')


def test_each_bundled_library_has_its_licence_and_its_source(collect, scratch):
    done = collect()
    assert done.returncode == 0, done.stderr
    out = scratch / 'out'
    assert {str(path.relative_to(out)) for path in out.rglob('*') if path.is_file()} == {
        'a-1/COPYING', 'a-1/SOURCE', 'a-1/recipe/meta.yaml', 'a-1/recipe/a.patch',
        'b-1/EXCEPTION', 'b-1/GPL-3', 'b-1/SOURCE', 'b-1/recipe/rendered_recipe.yaml'}
    assert 'source:\n  url: https://example.org/a.tar.gz\n  sha256: 12ab\n\n' in (out / 'a-1/SOURCE').read_text()
    assert 'source:\n- url: https://example.org/b.tar.gz\n  sha256: 34cd\n\n' in (out / 'b-1/SOURCE').read_text()


def test_a_library_without_a_licence_text_is_refused(collect, scratch):
    shutil.rmtree(scratch / 'a/info/licenses')
    assert (done := collect()).returncode and 'a-1.conda has no licence text' in done.stderr


def test_a_library_without_a_source_is_refused(collect, scratch):
    write(scratch / 'a/info/recipe/meta.yaml', 'package:\n  name: a\n')
    assert (done := collect()).returncode and 'a-1.conda names no source' in done.stderr
