"""Options and fixtures of all pytest tests. docs/CONTRIBUTING.md explains how to run and write them.

    pytest-3 [--build=DIRECTORY] [PATH...] [-k NAME] [--collect-only]"""

import contextlib
import os
import pathlib
import signal
import sys
import tempfile

import pytest

TESTS = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(TESTS / 'lib'))
import cluster_fixture  # noqa: E402
import failures  # noqa: E402
import harness  # noqa: E402
import namespaces  # noqa: E402
import pytest_scripts  # noqa: E402
import pytest_tap  # noqa: E402

SCRATCH = pytest.StashKey()


def pytest_addoption(parser):
    parser.addoption('--build', type=lambda path: pathlib.Path(path).resolve(), default=TESTS.parent / 'build',
                     metavar='DIRECTORY', help='the build of peerexec to test (default: build)')
    parser.addoption('--tap', action='store_true', help='write TAP to stdout, and the usual report to stderr')


@pytest.hookimpl(trylast=True)
def pytest_configure(config):
    os.environ[harness.MARK] = harness.ENVIRONMENT[harness.MARK]  # also for processes that bypass the harness
    harness.Peerd.must_start = True
    if config.option.tap:
        terminal = config.pluginmanager.unregister(name='terminalreporter')
        config.pluginmanager.register(type(terminal)(config, sys.stderr), 'terminalreporter')
        config.pluginmanager.register(pytest_tap.TapReporter())


def pytest_report_header(config):
    if not (seed := os.environ.get('PX_DELAY_SEED')):
        return []
    header = config.option.build / 'src/base/delay_config.h'
    is_active = header.exists() and 'POINTS 1' in header.read_text()
    return [f'PX_DELAY_SEED={seed} ' + ('is active' if is_active else 'has no effect: build with -Ddelay_points=true')]


def pytest_sessionstart(session):
    def stop(*_):
        session.shouldstop = harness.TERMINATED
        pytest.fail(harness.TERMINATED)

    signal.signal(signal.SIGTERM, stop)
    os.register_at_fork(after_in_child=lambda: signal.signal(signal.SIGTERM, signal.SIG_DFL))


@pytest.hookimpl(hookwrapper=True)
def pytest_collect_file(file_path, parent):
    """Collect scripts, in place of the module that pytest would import if the command line names one."""
    outcome = yield
    if file_path.suffix == '.py' and not file_path.name.startswith('test_'):
        is_script = pytest_scripts.meson_tests(parent.config.option.build).get(file_path.resolve())
        outcome.force_result([pytest_scripts.Script.from_parent(parent, path=file_path)] if is_script else [])


def pytest_collection_modifyitems(items):
    """Without root, run the tests with a LAN last: pytest cannot leave the user namespace that they need."""
    if os.geteuid():
        items.sort(key=lambda item: 'lan' in getattr(item, 'fixturenames', ()))


def pytest_runtest_logstart():
    failures.LOGS.forget_ended()


@pytest.hookimpl(hookwrapper=True, tryfirst=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and (lines := failures.evidence()):
        report.sections.append(('logs and directories', '\n'.join(lines)))
    if report.when == 'teardown' and SCRATCH in item.stash:  # only now, since the teardown of any fixture can fail
        item.stash[SCRATCH].cleanup()


@pytest.fixture(scope='session')
def build(pytestconfig):
    """The build directory."""
    path = pytestconfig.option.build
    if not (path / 'build.ninja').exists():
        pytest.fail(f'{path} is not a build directory: name one with --build=DIRECTORY', pytrace=False)
    return path


@pytest.fixture
def scratch(request):
    """An empty directory that other users can reach. It is retained if the test fails."""
    directory = failures.Directory(prefix='px-', dir=harness.public_tmp(), ignore_cleanup_errors=True)
    os.chmod(directory.name, 0o755)
    request.node.stash[SCRATCH] = directory
    return pathlib.Path(directory.name)


@pytest.fixture
def fix(monkeypatch):
    """A function that fixes decisions of the peers that the harness starts afterwards: see harness.fixed ()."""
    return lambda *decisions: monkeypatch.setitem(harness.ENVIRONMENT, *harness.fixed(*decisions).popitem())


@pytest.fixture
def lan():
    """A harness.Lan in a new network namespace, in which the test runs as root."""
    if obstacle := harness.network_obstacle():
        pytest.skip(obstacle)
    with harness.own_network(), harness.Lan() as network:
        yield network


@pytest.fixture(scope='session')
def cluster_prefix(build):
    """The installation that the hosts of `cluster` have in /usr/local."""
    if obstacle := namespaces.obstacle():
        pytest.skip(obstacle)
    if not (build / 'tests/attend').exists():
        pytest.fail(f'the programs of the fixture are missing: run "ninja -C {build}"', pytrace=False)
    with tempfile.TemporaryDirectory() as directory:
        namespaces.install(build, path := pathlib.Path(directory, 'prefix'))
        yield path


@pytest.fixture
def cluster(cluster_prefix, lan, scratch):
    """A cluster_fixture.Cluster without workers. Some older test files define their own fixture of this name."""
    with contextlib.ExitStack() as stack:
        stack.callback(os.umask, os.umask(0o022))
        yield (made := cluster_fixture.Cluster(cluster_prefix, lan, scratch, stack))
        if str(scratch) in failures.Directory.retained:
            made.save_project()


@pytest.fixture(scope='module', autouse=True)
def no_process_is_left_behind():
    """Fail, and kill the processes, if a file's tests leave any. Those of the session's fixtures may stay."""
    lasting = list(harness.marked())
    yield
    if left := harness.left_behind(lasting):
        harness.signal_all(left, signal.SIGKILL)
        pytest.fail('\n'.join(['the tests of this file left processes behind:', *left.values()]), pytrace=False)
