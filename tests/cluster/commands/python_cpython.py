"""CPython's tests of ProcessPoolExecutor, run against PeerExecutor. They are in Debian's libpython3.11-testsuite.

    python_cpython.py BUILD_DIRECTORY [timed]      writes TAP; `timed` adds those that need an idle machine

docs/reference/python-calls.md has the differences that this file allows."""

import gc
import os
import pathlib
import pickle
import sys
import unittest
import weakref
from concurrent.futures import BrokenExecutor

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402

PACKAGE = str(pathlib.Path(__file__).resolve().parents[3] / 'tools/python')
sys.path.append(PACKAGE)
import peerexecutor  # noqa: E402

DEBIANS = '/usr/bin/python3'
MIXINS = ['InitializerMixin', 'ProcessPoolShutdownTest', 'WaitTests', 'AsCompletedTests', 'ProcessPoolExecutorTest',
          'ExecutorDeadlockTest', 'FailingInitializerMixin']
# They race sleeps against the start of a worker.
TIMED = ['test_first_completed', 'test_first_completed_some_already_completed', 'test_first_exception',
         'test_first_exception_some_already_complete', 'test_first_exception_one_already_failed', 'test_timeout',
         'test_zero_timeout', 'test_map_timeout', 'test_cancel_futures', 'test_ressources_gced_in_workers']
LEFT_OUT = {
    'it uses private parts of ProcessPoolExecutor': [
        'test_processes_terminate', 'test_context_manager_shutdown', 'test_del_shutdown', 'test_shutdown_no_wait',
        'test_killed_child', 'test_traceback', 'test_saturation', 'test_idle_process_reuse_one',
        'test_idle_process_reuse_multiple', 'test_max_tasks_per_child', 'test_shutdown_deadlock_pickle',
        'test_max_tasks_per_child_defaults_to_spawn_context'],
    'it is for Windows, or skips ProcessPoolExecutor too': ['test_max_workers_too_large', 'test_hang_gh83386'],
    'calls print to standard error': ['test_interpreter_shutdown'],
}


class PeerExecutor(peerexecutor.PeerExecutor):
    def __init__(self, max_workers=None, **more):
        super().__init__('-j', 3, max_workers=max_workers, cluster='none', program=f'{sys.argv[1]}/tools/peer-run',
                         import_main=False, **more)


class Adapter:
    executor_type = PeerExecutor

    def _check_crash(self, error, function, *arguments, ignore_stderr=False):
        """A fault costs one call, and not the pool. submit () itself refuses an argument that cannot be pickled."""
        own = ChildProcessError, SystemExit, pickle.UnpicklingError
        with self.assertRaises(own if issubclass(error, BrokenExecutor) else error):
            self.executor.submit(function, *arguments).result(harness.TIMEOUT_S)
        self.assertEqual(self.executor.submit(abs, -1).result(harness.TIMEOUT_S), 1)


def free_reference(self):
    """CPython's version races with the thread that has just set the result, and still refers to it."""
    for result in self.executor.map(set, [[1]] * 10):
        reference = weakref.ref(result)
        del result
        harness.wait_for(lambda: (gc.collect(), reference())[1] is None)


def adapt(suite):
    """Replace the tests that expect a broken pool, and make scripts import the executor."""
    def failing_initializer(self):
        with PeerExecutor(initializer=suite.init_fail) as executor:
            self.assertRaisesRegex(ValueError, 'error in initializer', executor.submit(abs, 1).result)

    def shutdown_deadlock(self):
        future = self.executor.submit(suite._crash, delay=0.1)
        self.executor.shutdown()
        self.assertRaises(ChildProcessError, future.result)

    def run_script(option, script):
        script = script.replace('from concurrent.futures import', 'from peerexecutor import')
        return assert_python_ok(option, script.replace('(5', '(5, cluster="none"'), PYTHONPATH=PACKAGE,
                                PATH=f'{sys.argv[1]}/tools:{os.environ["PATH"]}')
    suite.support.verbose = 0
    assert_python_ok, suite.assert_python_ok = suite.assert_python_ok, run_script
    suite.FailingInitializerMixin.test_initializer = failing_initializer
    suite.ProcessPoolExecutorTest.test_free_reference = free_reference
    del suite.FailingInitializerMixin.setUp
    suite.ExecutorDeadlockTest.test_shutdown_deadlock = shutdown_deadlock


def run_all(suite):
    left_out = [name for names in LEFT_OUT.values() for name in names] + TIMED * ('timed' not in sys.argv)
    for mixin in MIXINS:
        case = type(mixin, (Adapter, getattr(suite, mixin), suite.ProcessPoolSpawnMixin, unittest.TestCase), {})
        for name in unittest.defaultTestLoader.getTestCaseNames(case):
            if name not in left_out:
                result = case(name).run(unittest.TestResult())
                what = f'{mixin}.{name}' + ''.join(f' # SKIP {why}' for _, why in result.skipped)
                yield result.wasSuccessful(), what, [text for _, text in result.errors + result.failures]


def main():
    sys.argv[1] = os.path.abspath(sys.argv[1])
    if sys.executable != DEBIANS and os.path.exists(DEBIANS):
        os.execv(DEBIANS, [DEBIANS, *sys.argv])
    try:
        import test.test_concurrent_futures as suite
    except (ImportError, unittest.SkipTest):
        harness.skip('libpython3.11-testsuite is not installed')
    if not all(hasattr(suite, mixin) for mixin in MIXINS):
        harness.skip('these are not the tests of Python 3.11')
    adapt(suite)
    tap = harness.Tap()
    tap.run(run_all(suite))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
