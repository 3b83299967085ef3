"""Each row of docs/reference/loop-items.md is true, and the page lists all that the sandbox allows or replaces.

A comment at the end of a row names its probes in observes.c, which runs once locally and once on a worker."""

import collections
import os
import pathlib
import re
import types

import pytest

from harness import Peerd, run

ROOT = pathlib.Path(__file__).resolve().parents[3]
PAGE = (ROOT / 'docs/reference/loop-items.md').read_text()
ROWS = [line.strip('|').split(' | ') for line in PAGE.splitlines() if re.match(r'\| .* \| .* \| .* \|$', line)
        and not line.startswith('| What')]
RESULTS = {probe: result for _, result, notes in ROWS for probe in re.search('<!-- (.*) -->', notes)[1].split()}
ITEMS = 4
NEED_ANOTHER_CPU = {'instructions'}  # to show a difference
REASONS = {probe: reason for reason, probes in {
    'makes a system call': 'other_clock thread_clock cpu_sleep raises other_call call_of_32_bits other_descriptor maps',
    'uses the file': 'reads_input terminal',
    'frees ': 'frees_old',
    'shares the thread-local variable': 'callers_value specific',
    'changes |makes a system call|uses the file': 'other_stream',
    'waits for another thread': 'futex_wait callers_mutex yields spins spins_on_flag backs_off counts_attempts polls',
    'uses shared memory': 'shared shared_file',
    'uses excluded memory': 'excluded wiped',
    'crashes with SIGSEGV': 'unforked guard beyond_file inaccessible read_only',
    'uses excluded memory|crashes with SIGSEGV': 'keyed'}.items() for probe in probes.split()}
SLOW = ['spins_on_flag', 'backs_off', 'counts_attempts', 'polls', 'progresses_in_data', 'progresses_in_heap',
        'progresses_in_stack', 'awaits_time']
QUICK = [probe for probe in RESULTS if probe not in SLOW]
Observation = collections.namedtuple('Observation', 'values n_remote warnings')


def observe(build, *options, prefix=()):
    done = run(*prefix, build / 'tests/cluster/observes', '--px-slots', 1, *options, timeout_s=240)
    assert done.returncode == 0, done.stderr
    found, warnings = {}, []
    for line in done.stderr.splitlines():
        if probe := re.fullmatch(r'(\w+) = (.*), (\d+) remote', line):
            found[probe[1]], warnings = Observation(probe[2], int(probe[3]), warnings), []
        elif 'the loop' in line:
            warnings.append(line)
    return types.SimpleNamespace(probes=found, output=done.stdout, errors=done.stderr)


def observe_both(build, directory, *probes, variables=()):
    """Run probes locally, and on a worker that has another name and uptime, and uses another CPU."""
    cpus = sorted(os.sched_getaffinity(0))
    enter = ['unshare', '--map-root-user', '--uts', '--time', '--monotonic=999999', '--boottime=777777', '--kill-child',
             'taskset', '-c', str(cpus[-1]), 'sh', '-c', 'hostname observed-worker && exec "$@"', 'sh']
    if run(*enter, 'true').returncode:
        pytest.skip('no time namespaces')
    with Peerd(build, directory, 'worker', '--cluster', 'none', modules=(),
               host=types.SimpleNamespace(enter=enter)) as worker:
        prefix = 'env', *variables, 'taskset', '-c', cpus[0]
        return [observe(build, *probes, *options, prefix=prefix) for options in (
            ('--px-cluster', 'none'), ('--px-join', worker.address, '--px-not-here'))]


@pytest.fixture(scope='module')
def quick(build, tmp_path_factory):
    return observe_both(build, tmp_path_factory.mktemp('worker'), *QUICK)


def check(probe, local, remote):
    here, there = local.probes[probe], remote.probes[probe]
    if RESULTS[probe] == 'stops':
        assert there.values == here.values and there.n_remote == 0 and len(there.warnings) == 1, there
        assert re.search(REASONS[probe], there.warnings[0]), there
    else:
        assert there.n_remote == ITEMS and not there.warnings, there
        is_equal = {'same': True, 'undetected': probe in NEED_ANOTHER_CPU}[RESULTS[probe]]
        assert (there.values == here.values) == is_equal, (here, there)


@pytest.mark.parametrize('probe', QUICK)
def test_a_remote_item_observes_what_the_manual_says(quick, probe):
    if probe == 'unsupplied' and 'no userfaultfd' in quick[0].errors:
        pytest.skip('no userfaultfd')
    check(probe, *quick)


@pytest.mark.parametrize('probe', SLOW)
def test_a_slow_item_stops_only_if_it_waits_for_another_thread(build, scratch, probe):
    check(probe, *observe_both(build, scratch, probe))


def test_a_slow_item_may_progress_in_a_large_stack(build, scratch):
    check('progresses_in_stack', *observe_both(build, scratch, 'progresses_in_stack', variables=['OMP_STACKSIZE=1G']))


def test_text_appears_once(quick):
    expected = 'buffered\n' + 'printf\nwrite\nwritev\n' * ITEMS + 'descriptor\n' * ITEMS
    assert [done.output for done in quick] == [expected] * 2


def test_each_probe_has_a_row(build):
    assert set(run(build / 'tests/cluster/observes', '--px-cluster', 'none').stdout.split()) == set(RESULTS)


@pytest.mark.parametrize('file, pattern', [('sandbox/emulate.c', r'\{SYS_(\w+),'), ('origin.c', r'\bCLOCK_\w+')])
def test_all_that_the_sandbox_allows_has_a_row(file, pattern):
    names = set(re.findall(pattern, (ROOT / 'src/snapshot' / file).read_text()))
    listed = {name for what, result, _ in ROWS if result != 'stops' for name in re.findall(r'`(\w+)`', what)}
    assert names and not names - listed


def test_the_page_lists_the_replaced_functions_of_glibc_and_names_other_libraries():
    source = (ROOT / 'src/snapshot/sandbox/replacements.c').read_text()
    tables = dict(re.findall(r'pxi_replacement (\w+)\[\] = \{(.*?)\};', source, re.S))
    functions = re.findall(r'"(\w+)"', tables.pop('standard') + tables.pop('glibc'))
    section = re.search('## Replaced functions(.*?)\n## ', PAGE, re.S)[1]
    assert functions and [name for name in functions if f'`{name}`' not in section] == []
    assert tables and [name for name in tables if name.split('_')[0] not in section.lower()] == []


def test_the_page_lists_the_patched_functions_of_the_vdso():
    sources = ''.join(path.read_text() for path in (ROOT / 'src/snapshot').rglob('*.c'))
    assert set(re.findall(r'"(__vdso_\w+)"', sources)) == set(re.findall(r'`(__vdso_\w+)`', PAGE))
