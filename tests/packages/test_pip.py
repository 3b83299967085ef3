"""pip installs a package that runs, without an index and without another installation of peerexec.

The tools are compiled once, with the options of the tested build, so that the compiler cache has their objects."""

import json
import os
import pathlib
import re
import shlex
import shutil
import tarfile
import zipfile

import pytest

from harness import ENVIRONMENT, run, user_at

ROOT = pathlib.Path(__file__).resolve().parents[2]
DEBIANS = '/usr/bin/python3'
PIPS = [*pathlib.Path('/usr/lib/python3/dist-packages').glob('pip'),  # it has bytecode, so it starts sooner
        *(wheel / 'pip' for wheel in pathlib.Path('/usr/share/python-wheels').glob('pip-*.whl'))]
USE = 'import peerexecutor; print(peerexecutor.PeerExecutor(cluster="none").submit(abs, -3).result())'
PROGRAMS = 'cc', 'meson', 'ninja', 'pkg-config', 'protoc-c'

pytestmark = pytest.mark.skipif(not PIPS or not shutil.which('git'), reason='not installed: python3-venv or git')


def pip(python, command, *words, **variables):
    return run(python, PIPS[0], '--isolated', command, '--no-index', '--no-cache-dir', *words, timeout_s=1500,
               env={**ENVIRONMENT, **variables})


def make_venv(directory, source, *words, **variables):
    """Return the keywords of a user who has only this virtual environment and the system's programs."""
    run(DEBIANS, '-m', 'venv', '--without-pip', directory / 'venv', check=True)
    done = pip(directory / 'venv/bin/python', 'install', '--no-compile', *words, source, **variables)
    assert done.returncode == 0, done.stdout + done.stderr
    user = user_at(None, directory / 'home')
    user['env']['PATH'] = f'{directory}/venv/bin:/usr/bin:/bin'
    return {**user, 'cwd': directory / 'home'}


def only(directory, *programs):
    """Return a PATH with nothing but these programs."""
    directory.mkdir()
    for program in programs:
        (directory / os.path.basename(program)).symlink_to(shutil.which(program))
    return str(directory)


@pytest.fixture(scope='module')
def sdist(tmp_path_factory):
    directory = tmp_path_factory.mktemp('sdist')
    run(DEBIANS, '-B', ROOT / 'packaging/python/backend.py', 'sdist', directory, check=True)
    return next(directory.iterdir())


@pytest.fixture(scope='module')
def url(sdist, tmp_path_factory):
    """A repository with only the files of the sdist, so that one build tests both."""
    directory = tmp_path_factory.mktemp('git')
    with tarfile.open(sdist) as archive:
        archive.extractall(directory)
    tree = next(directory.iterdir())
    for words in ['init'], ['add', '.'], ['-c', 'user.name=a', '-c', 'user.email=a@example.org', 'commit', '-m', 'a']:
        run('git', *words, cwd=tree, check=True, **user_at(None, directory / 'home'))
    return f'git+file://{tree}'


@pytest.fixture(scope='module')
def wheel(url, pytestconfig, tmp_path_factory):
    directory, build = tmp_path_factory.mktemp('wheel'), pytestconfig.option.build
    values = {option['name']: option['value']
              for option in json.loads((build / 'meson-info/intro-buildoptions.json').read_text())}
    options = [f'-D{name}={str(values[name]).lower()}' for name in ('optimization', 'debug', 'werror', 'delay_points')]
    options.append(f'-Dc_args={shlex.join(values["c_args"])}')
    done = pip(DEBIANS, 'wheel', '--wheel-dir', directory, '--config-settings', f'setup-args={shlex.join(options)}',
               '--config-settings', 'build-dir=build-check/gcc', url, CC='gcc', CXX='g++')
    assert done.returncode == 0, done.stdout + done.stderr
    return next(directory.iterdir())


def test_the_wheel_runs_the_tutorial(wheel, scratch):
    assert wheel.name.endswith(f'-py3-none-linux_{os.uname().machine}.whl')
    user = make_venv(scratch, wheel)
    script = re.search('```python\n(.*?)```', (ROOT / 'docs/tutorials/python.md').read_text(), re.S)[1]
    (scratch / 'home/darts.py').write_text(script.replace('time.sleep(0.4)', 'pass'))
    user['env']['PATH'] = '/usr/bin:/bin'  # the environment need not be activated
    done = run(scratch / 'venv/bin/python', 'darts.py', **user)
    assert 'pi is about 3.1397\n' in done.stdout, done.stderr


def test_the_wheel_has_the_commands(wheel, scratch):
    user = make_venv(scratch, wheel)
    version = wheel.name.split('-')[1]
    for tool in 'peerd', 'peer-top', 'peer-up', 'peer-jobs', 'peer-bench':
        assert run(scratch / 'venv/bin' / tool, '--version', **user).stdout.split()[:2] == [tool, version]
    user['env'] = {name: value for name, value in user['env'].items() if not name.startswith(('LANG', 'LC_'))}
    done = run('peer-run', '--cluster', 'none', '--', 'printenv LC_CTYPE || echo {}', ':::', 'unset', **user)
    assert done.stdout == 'unset\n', done.stderr


def test_a_library_that_is_missing_at_run_time_is_named(wheel, scratch):
    user = make_venv(scratch, wheel)
    native = next(scratch.glob('venv/lib/*/site-packages/peerexecutor/native'))
    for path in native / 'bin/peer-run', native / 'libraries':
        path.write_bytes(path.read_bytes().replace(b'libjansson.so.4', b'libjansson.so.X'))
    for command in ('python', '-c', USE), ('peer-run', '--version'):
        done = run(*command, **user)
        assert done.returncode and 'missing libjansson.so.X' in done.stderr
        assert '(sudo apt install libjansson4)' in done.stderr


def test_missing_build_dependencies_are_named(sdist, scratch):
    done = pip(DEBIANS, 'wheel', '--wheel-dir', scratch, sdist, PATH=only(scratch / 'nothing'))
    named = re.search('sudo apt install (.*)', done.stdout + done.stderr)[1].split()
    assert done.returncode and {'gcc', 'meson', 'libzmq3-dev', 'libfuse3-dev'} <= set(named)
    known = run('sh', '-c', '. "$0"; echo $packages_build', ROOT / 'tools/install-deps.sh').stdout.split()
    assert set(named) <= set(known)
    done = pip(DEBIANS, 'wheel', '--wheel-dir', scratch, sdist, PATH=only(scratch / 'most', *PROGRAMS[:-1]))
    assert done.returncode and 'sudo apt install protobuf-c-compiler\n' in done.stdout + done.stderr


@pytest.mark.parametrize('kind', ['sdist', 'directory', 'subdirectory'])
def test_without_a_compiler_the_installed_tools_are_used(kind, sdist, url, build, scratch):
    source = {'sdist': sdist, 'directory': ROOT / 'packaging/python',
              'subdirectory': f'{url}#subdirectory=packaging/python'}[kind]
    path = only(scratch / 'bin', 'git', build / 'tools/peer-run')
    user = make_venv(scratch, source, *['--no-build-isolation'] * (kind == 'directory'), PATH=path)
    user['env']['PATH'] += f':{path}'
    done = run('python', '-c', USE, **user)
    assert done.stdout == '3\n', done.stderr


def test_the_tools_of_the_wheel_that_is_replaced_do_not_count(wheel, sdist, scratch):
    make_venv(scratch, wheel)
    done = pip(scratch / 'venv/bin/python', 'install', '--force-reinstall', sdist, PATH=str(scratch / 'venv/bin'))
    assert done.returncode and 'sudo apt install' in done.stdout + done.stderr


def test_the_tools_can_be_left_out(scratch):
    done = pip(DEBIANS, 'wheel', '--wheel-dir', scratch, '--config-settings', 'tools=no', ROOT)
    assert done.returncode and 'choose auto, true or false' in done.stdout + done.stderr
    done = pip(DEBIANS, 'wheel', '--wheel-dir', scratch, '--config-settings', 'tools=false', ROOT)
    assert done.returncode == 0, done.stdout + done.stderr
    with zipfile.ZipFile(next(scratch.glob('*-py3-none-any.whl'))) as archive:
        names = {name for name in archive.namelist() if '.dist-info/' not in name}
    assert names == {f'peerexecutor/{path.name}' for path in ROOT.glob('tools/python/peerexecutor/*.*')}
