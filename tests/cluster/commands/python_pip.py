"""pip installs the Python package from a git URL, from an sdist and from a wheel, without an index.

    python_pip.py BUILD_DIRECTORY      writes TAP"""

import pathlib
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

ROOT = pathlib.Path(__file__).resolve().parents[3]
DEBIANS = '/usr/bin/python3'
PIPS = [*pathlib.Path('/usr/lib/python3/dist-packages').glob('pip'),  # it has bytecode, so it starts sooner
        *(wheel / 'pip' for wheel in pathlib.Path('/usr/share/python-wheels').glob('pip-*.whl'))]
MAKE = 'import backend, sys; print(backend.build_sdist(sys.argv[1]), backend.build_wheel(sys.argv[1]))'
USE = '''import importlib.metadata, peerexecutor, sys
with peerexecutor.Pool(cluster='none', program=sys.argv[1]) as pool:
    print(pool.apply(abs, [-3]), peerexecutor.__file__, importlib.metadata.version('peerexecutor'))'''


def package_in(folder):
    return {path.name: path.read_bytes() for path in (folder / 'peerexecutor').glob('*.*')}


def commit_copy(folder):
    """The source tree may have uncommitted changes, or be no repository."""
    for name in 'tools/python', 'packaging/python':
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns('__pycache__'))
    for name in 'LICENSE', 'meson.build', 'pyproject.toml':
        shutil.copy(ROOT / name, folder)
    for words in ['init'], ['add', '.'], ['-c', 'user.name=a', '-c', 'user.email=a@example.org', 'commit', '-m', 'a']:
        harness.run('git', *words, cwd=folder, **harness.user_at(None, folder.parent / 'home'))
    return f'git+file://{folder}'


def install(build, scratch):
    done = harness.run(DEBIANS, '-Bc', MAKE, scratch, cwd=ROOT / 'packaging/python')
    yield done.returncode == 0, 'the backend makes an sdist and a wheel', done
    sources = dict(zip(['sdist', 'wheel'], (scratch / name for name in done.stdout.split())))
    if harness.installed('git'):
        sources['git'] = commit_copy(scratch / 'repository')
    user = harness.user_at(None, scratch / 'home')
    for kind, source in sources.items():
        done = harness.run(DEBIANS, PIPS[0], '--isolated', 'install', '--no-index', '--no-build-isolation',
                           '--no-compile', '--target', scratch / kind, source, timeout_s=180, **user)
        yield done.returncode == 0 and package_in(scratch / kind) == package_in(ROOT / 'tools/python'), \
            f'pip installs the whole package: {kind}', done
    done = harness.run(DEBIANS, '-c', USE, build / 'tools/peer-run', cwd=scratch / 'sdist', **user)
    version = harness.run(build / 'tools/peer-run', '--version').stdout.split()[1]
    yield done.stdout == f'3 {scratch}/sdist/peerexecutor/__init__.py {version}\n', 'it runs, with its version', done


def main():
    if not PIPS:
        harness.skip('not installed: python3-venv')
    tap = harness.Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(install(pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(directory).resolve()))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
