"""Fixtures of the tests on virtual machines. The tests of a file share their guests, because a boot is expensive."""

import contextlib
import functools
import pathlib
import shutil

import pytest

import failures
import guests
import harness


@pytest.fixture(scope='session')
def images(build):
    """The directory that image.py has prepared."""
    if missing := [tool for tool in ('qemu-system-x86_64', 'ssh') if not shutil.which(tool)]:
        pytest.skip(f'not installed: {", ".join(missing)}')
    if not (path := build.parent / 'machines').joinpath('digest').exists():
        pytest.skip(f'there is no guest system in {path}: run "sh tools/check.sh machines"')
    return path


@pytest.fixture(scope='module')
def site(images, cluster_prefix):
    """A guests.Site in a new network namespace."""
    with contextlib.ExitStack() as stack:
        scratch = pathlib.Path(stack.enter_context(failures.Directory(prefix='px-', dir='/tmp')))  # short, for sockets
        stack.enter_context(harness.own_network())
        stack.enter_context(harness.Lan())
        yield guests.Site(images, cluster_prefix, scratch, stack)


@pytest.fixture(scope='module')
def compiled(site, cluster_prefix):
    """A function that returns the program of a source in programs/. This host compiles it, which is much quicker."""
    @functools.cache
    def program(source):
        library = next(cluster_prefix.glob('lib*/**/libpeerexec.so')).parent
        compiler = ['g++', '-std=c++17'] if source.endswith('.cpp') else ['gcc']
        done = harness.run(*compiler, '-O1', guests.HERE / 'programs' / source, '-o', site.scratch / f'{source}.out',
                           f'-I{cluster_prefix}/include', f'-L{library}', '-lpeerexec', '-lm', '-pthread',
                           f'-Wl,-rpath,/usr/local/{library.relative_to(cluster_prefix)}', timeout_s=guests.TIMEOUT_S)
        assert done.returncode == 0, done.stderr
        return site.scratch / f'{source}.out'

    return program
