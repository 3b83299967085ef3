"""Runs joblib's own test_parallel, from where it is installed, with the backend peerexec in the place of loky.

It uses Debian's Python, or the one that PX_TEST_PYTHON names. Only in the latter case does it include the tests that
depend on the speed of the machine."""

import os
import pathlib
import re

import pytest

import harness

PACKAGES = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'
PYTHON = os.environ.get('PX_TEST_PYTHON', '/usr/bin/python3')
PLUGIN = '''import inspect, os, re
import joblib._parallel_backends, joblib.parallel
from peerexecutor.joblib_backend import PeerBackend

class LokyBackend(PeerBackend):
    default_n_jobs = 1  # as joblib expects of its default backend

    def key_of(self, settings):
        os.environ['PYTEST_CURRENT_TEST'] = ''  # or each test would need new workers
        return super().key_of(settings)

    def settings_for(self, processes):
        """n_jobs adds no slots, but some tests need four calls to meet."""
        settings = super().settings_for(processes)
        return {**settings, 'options': ['-j', '4']} if processes == 4 else settings

joblib.parallel.BACKENDS['loky'] = joblib._parallel_backends.LokyBackend = LokyBackend

def is_wanted(item):
    """Drop the cases that use only other backends, or that use ours under a further name or verbosity."""
    given = getattr(getattr(item, 'callspec', None), 'params', {})
    backends = [value for name, value in given.items() if name.endswith('backend')]
    is_ours = not backends or backends == [None] or 'loky' in backends and 'peerexec' not in backends
    is_timed = re.search(r'time\\.time|timeout|sleep|batch_size', inspect.getsource(item.function))
    return is_ours and given.get('verbose', 2) in (0, 2) and ('PX_TEST_PYTHON' in os.environ or not is_timed)

def pytest_collection_modifyitems(items):
    items[:] = filter(is_wanted, items)
'''
INTERNALS = {  # the tests that may fail, and what they expect of loky
    'test_nested_parallel_warnings': 'it refuses to start in a thread or a daemon, and marks its workers as daemons',
    'test_multiple_generator_call_separated_gc': 'all loops share one executor, so one that aborts breaks the others',
    'test_auto_memmap_on_arrays_from_generator': 'a large array arrives as an instance of numpy.memmap',
    'test_memmapping_leaks': 'the same, in a file of temp_folder',
}


def test_only_tests_of_the_internals_of_loky_fail(build, scratch):
    if harness.run(PYTHON, '-c', 'import pytest, joblib.test.test_parallel').returncode:
        pytest.skip(f'{PYTHON} lacks pytest or the tests of joblib')
    (scratch / 'as_loky.py').write_text(PLUGIN)
    (scratch / 'pytest.ini').write_text('[pytest]\n')  # or our own settings would apply below the source tree
    (scratch / 'distributed.py').write_text('raise ImportError')  # which each worker would take a second to load
    environment = {**harness.user_at(None, scratch / 'home')['env'], 'PATH': f'{build}/tools:/usr/bin:/bin',
                   'PYTHONPATH': f'{PACKAGES}:{scratch}', 'PYTHONDONTWRITEBYTECODE': '1',
                   'PYTEST_DISABLE_PLUGIN_AUTOLOAD': '1'}
    done = harness.run(PYTHON, '-m', 'pytest', '-p', 'as_loky', '-p', 'no:cacheprovider', '-rfE', '--tb=short',
                       '-c', 'pytest.ini', '--pyargs', 'joblib.test.test_parallel', cwd=scratch, env=environment,
                       timeout_s=800)
    failed = set(re.findall(r'(?m)^(?:FAILED|ERROR) \S*?::(\w+)', done.stdout))
    passed = re.search(r'(\d+) passed', done.stdout)
    assert done.returncode in (0, 1), done.stdout[-20000:] + done.stderr[-2000:]
    assert failed <= set(INTERNALS) and passed and int(passed[1]) > 50, done.stdout[-20000:] + done.stderr[-2000:]
