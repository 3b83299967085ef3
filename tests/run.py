"""Build and run a selection of meson's tests for tools/check.sh, showing progress, and count the results.

    run.py BUILD NAME COUNTS [--suite S]... [--no-suite S]... [--only LIST] [--phase computing|peers] [--jobs N]
           [--wrapper PROGRAM]

NAME labels the progress lines and meson's log. LIST is a file with one test name or pattern on each line. COUNTS
receives six numbers: written tests that passed, failed and were skipped, seeds that passed and failed, and expected
failures. Each line of TAP is one test; in the suite "seeds" it is one seed. The explanation of each failure is printed,
and appended to the file "failures" beside COUNTS. Skipped tests are appended to "skipped", for skips.py, and the
times to "times-of-programs" and "times-of-tests". The exit status is 1 if the tests could not be built.

The phase "computing" builds all selected tests, but runs only those that start no peer. The phase "peers" runs the
others. Each test program gets an empty home directory, so that it finds no caches or learned values of another one.

A simulated test does not run again while its program, libraries and data are the same as when it last passed."""

import argparse
import collections
import fnmatch
import functools
import hashlib
import itertools
import json
import os
import pathlib
import re
import shlex
import shutil
import site
import subprocess
import sys
import time

from lib import failures, tap_format

TESTS = pathlib.Path(__file__).resolve().parent
ISOLATED = TESTS / 'lib/isolated.sh'
SIMULATED = {'trace', 'sim', 'tune'}
COMPUTING = SIMULATED | {'figures', 'fuzz', 'lint', 'computing'}
# Variables that would lead a test to the user's files in spite of its own home directory.
OF_THE_USER = re.compile('XDG_(CACHE|CONFIG|DATA|STATE)_HOME|(CACHE|STATE)_DIRECTORY|'
                         'POCL_CACHE_DIR|PX_OPTIONS|PEEREXEC_.*')
OUTCOMES = {'OK': 'passed', 'EXPECTEDFAIL': 'passed', 'SKIP': 'skipped'}  # of whole programs; canaries must fail
DETAIL_LINES_MAX, MESSAGE_LINES_MAX, PROGRESS_S = 120, 200, 10


# ---- selecting and building -------------------------------------------------------------------------------

def suites_of(test):
    return {suite.partition(':')[2] for suite in test['suite']}


def listed(path, tests):
    """Return the names that a list matches, and the lines that match none. These must end with a question mark."""
    names, absent = set(), []
    for line in path.read_text(encoding='utf-8').splitlines():
        if pattern := line.partition('#')[0].strip():
            found = fnmatch.filter([test['name'] for test in tests], pattern.removesuffix('?'))
            if not found and not pattern.endswith('?'):
                sys.exit(f'{path}: no test matches "{pattern}"')
            names.update(found)
            absent += [] if found else [pattern.removesuffix('?')]
    return names, absent


def select(tests, options, only):
    return [test for test in tests
            if (not options.suite or suites_of(test) & set(options.suite)) and
            not suites_of(test) & set(options.no_suite) and
            (only is None or test['name'] in only)]


def phase_of(test):
    return 'computing' if suites_of(test) & COMPUTING else 'peers'


def build(directory, name, files):
    """Build the files. Return the compiler's messages if that fails, or else None."""
    targets = sorted(os.path.relpath(file, directory) for file in files)
    next_s, messages = time.monotonic() + PROGRESS_S, collections.deque(maxlen=MESSAGE_LINES_MAX)
    with subprocess.Popen(['flock', f'{directory}.lock', 'ninja', '-C', directory, *targets], stdout=subprocess.PIPE,
                          text=True, errors='replace') as ninja:
        for line in ninja.stdout:
            if not (step := re.match(r'\[(\d+/\d+)\]|ninja: (Entering|no work)', line)):
                messages.append(line)
            elif step[1] and time.monotonic() > next_s:
                print(f'{name}: building {step[1]}', flush=True)
                next_s = time.monotonic() + PROGRESS_S
    return ''.join(messages).splitlines() if ninja.returncode else None


# ---- tests that need not run again ------------------------------------------------------------------------

@functools.cache
def digest_of(path):
    if path.is_file():
        return hashlib.blake2b(path.read_bytes()).hexdigest()
    return [(str(file), digest_of(file)) for file in sorted(path.rglob('*')) if file.is_file()]


@functools.cache
def test_data():
    """Expected texts and samples, whose paths tests have compiled in."""
    files = (path for path in TESTS.rglob('*') if path.suffix not in ('.c', '.h', '.cpp', '.py', '.pyc', '.md'))
    return [(str(path), digest_of(path)) for path in sorted(files) if path.is_file()]


def fingerprint(test, needed):
    """Return a digest of everything that the test reads, or None if it always has to run."""
    paths = [pathlib.Path(word) for word in test['cmd'] if os.path.isabs(word)]
    if not suites_of(test) & SIMULATED or any(path.suffix == '.py' for path in paths):
        return None  # scripts import and open whatever they like
    for folder in filter(None, test['env'].get('LD_LIBRARY_PATH', '').split(':')):
        paths += sorted(path for path in pathlib.Path(folder).glob('*.so*') if path.is_file())
    inputs = test['cmd'], test['env'], [digest_of(path) for path in [*paths, *map(pathlib.Path, needed)]], test_data()
    return hashlib.blake2b(json.dumps(inputs, sort_keys=True).encode()).hexdigest()


# ---- running and counting ---------------------------------------------------------------------------------

def environment_with(homes):
    """isolated.sh makes a home for each test in this directory. Compiled objects and Python's packages are kept."""
    found = {name: value for name, value in os.environ.items() if not OF_THE_USER.fullmatch(name)}
    if shutil.which('ccache'):
        found['CCACHE_DIR'] = subprocess.check_output(['ccache', '--get-config', 'cache_dir'], text=True).strip()
    return {**found, 'PX_TEST_HOMES': homes, 'PYTHONUSERBASE': site.getuserbase()}


def log_name(options):
    return f'{options.name}-computing' if options.phase == 'computing' else options.name


def run(options, tests):
    """Return meson's record of each test. Tests with long time limits start first, so that all CPUs end together."""
    tests = sorted(tests, key=lambda test: (test['is_parallel'], -test['priority'], -test['timeout']))
    wrappers = [] if any('packages' in suites_of(test) for test in tests) else [str(ISOLATED)]  # these use apt
    wrappers += filter(None, [options.wrapper])
    suffix = f'-{os.path.basename(wrappers[0])}' if wrappers else ''  # as meson names its logs
    log = options.build / f'meson-logs/{log_name(options)}{suffix}.json'
    log.unlink(missing_ok=True)
    shutil.rmtree(options.build / 'tests/cache', ignore_errors=True)  # compiled kernels, and checks that they passed
    command = ['meson', 'test', '-C', options.build, '--no-rebuild', '--logbase', log_name(options),
               '--timeout-multiplier', '3', '--num-processes', str(options.jobs), *(test['name'] for test in tests)]
    if wrappers:
        command.append(f'--wrapper={shlex.join(wrappers)}')
    with failures.Directory(prefix='homes-', ignore_cleanup_errors=True) as homes, subprocess.Popen(
            command, stdout=subprocess.PIPE, text=True, errors='replace', env=environment_with(homes)) as meson:
        for line in meson.stdout:
            if line.startswith('Summary of Failures'):
                meson.stdout.read()
            elif line.startswith('Meson test encountered an error'):
                sys.exit(line + meson.stdout.read())
            elif found := re.match(r' *(\d+/\d+) \S+ / (.*?) +([A-Z]+) +([\d.]+)s', line):
                print(f'{options.name}: {found[1]} {found[2]}: {found[3]}, {float(found[4]):.0f} s', flush=True)
    lines = log.read_text(encoding='utf-8', errors='replace').splitlines() if log.exists() else []
    return {record['name'].rpartition(' / ')[2]: record for record in map(json.loads, lines)}


def append(options, name, text):
    with options.counts.with_name(name).open('a', encoding='utf-8') as file:
        file.write(text + '\n')


def report_failure(options, title, details=()):
    """Print a failure with the beginning and the end of its details, and save it for the summary."""
    if (n_omitted := len(details) - DETAIL_LINES_MAX) > 0:
        details = [*details[:DETAIL_LINES_MAX // 3], f'... {n_omitted} lines, see {options.build}/meson-logs ...',
                   *details[DETAIL_LINES_MAX // 3 + n_omitted:]]
    lines = [line if len(line) <= 1000 else f'{line[:500]} ... {line[-500:]}' for line in details]
    text = '\n    '.join([f'FAILED {options.name}: {title}', *lines])
    print(text, flush=True)
    append(options, 'failures', text)


def results_of(record):
    """Return the results of a program's tests. A program that fails without a failed line, because it crashed or ran
    fewer tests than it planned, has one more failure."""
    found = tap_format.results(record.get('stdout', ''))
    outcome = OUTCOMES.get(record['result'], 'failed')
    if not found or (outcome == 'failed' and all(result.outcome != 'failed' for result in found)):
        last = record.get('stdout', '').splitlines()[-10:] + record.get('stderr', '').splitlines()
        name = f'{record["result"]}, exit status {record.get("returncode")}'
        found.append(tap_format.Result(outcome, name, '', last))
    return found


def record_times(options, name, record, results):
    append(options, 'times-of-programs', f'{record.get("duration", 0):7.1f} {options.name}: {name}')
    lines = [f'{result.seconds:7.1f} {options.name}: {name}: {result.name}' for result in results if result.seconds]
    if lines:
        append(options, 'times-of-tests', '\n'.join(lines))


def check(options):
    """Return the counts, with a key 'unbuilt' if no test could run."""
    def introspect(what):
        return json.loads((options.build / f'meson-info/intro-{what}.json').read_text(encoding='utf-8'))

    totals = collections.Counter()
    only, absent = listed(options.only, introspect('tests')) if options.only else (None, [])
    for name in absent if options.phase != 'computing' else []:
        totals['skipped'] += 1
        append(options, 'skipped', f'{options.name}: {name}: all tests # this build lacks a library or a compiler')
    tests = select(introspect('tests'), options, only)
    if len({test['name'] for test in tests}) < len(tests):
        sys.exit('two tests have the same name')
    outputs = {target['id']: target['filename'] for target in introspect('targets')}
    needs = {test['name']: sorted(file for target in test['depends'] for file in outputs[target]) for test in tests}
    files = {*itertools.chain(*needs.values())} or [options.build / 'all']
    if (messages := build(options.build, options.name, files) if tests else []) is not None:
        report_failure(options, 'the build' if tests else 'no test is selected', messages)
        return collections.Counter(failed=1, unbuilt=1)
    tests = [test for test in tests if options.phase in (None, phase_of(test))]
    memory = options.build / f'meson-logs/{log_name(options)}.passed'
    known = {}
    for path in memory.parent.glob('*.passed'):
        known.update(json.loads(path.read_text(encoding='utf-8')))
    prints = {test['name']: fingerprint(test, needs[test['name']]) for test in tests}
    due = [test for test in tests if prints[test['name']] not in known]
    if len(due) < len(tests):
        print(f'{options.name}: {len(tests) - len(due)} test programs are unchanged since they passed', flush=True)
    records, passes = run(options, due) if due else {}, {}
    for test in tests:
        name, key = test['name'], prints[test['name']]
        results = [] if key in known else results_of(records.get(name, {'result': 'NOT RUN'}))
        if name in records:
            record_times(options, name, records[name], results)
        counts = collections.Counter((result.outcome for result in results), passed=known.get(key, 0))
        for outcome, n in counts.items():
            is_seed = 'seeds' in suites_of(test) and outcome in ('passed', 'failed')
            totals[f'seeds {outcome}' if is_seed else outcome] += n
        for result in results:
            if result.outcome == 'failed':
                report_failure(options, f'{name}: {result.name}', result.details)
            elif result.outcome == 'skipped':
                append(options, 'skipped', f'{options.name}: {name}: {result.name} # {result.reason}')
        if key and counts.keys() == {'passed'}:
            passes[key] = counts['passed']
    memory.with_suffix('.new').write_text(json.dumps(passes), encoding='utf-8')
    memory.with_suffix('.new').replace(memory)
    return totals


def main():
    parser = argparse.ArgumentParser()
    parser.add_argument('build', type=lambda path: pathlib.Path(path).resolve())
    parser.add_argument('name')
    parser.add_argument('counts', type=pathlib.Path)
    parser.add_argument('--suite', action='append', default=[])
    parser.add_argument('--no-suite', action='append', default=[])
    parser.add_argument('--only', type=pathlib.Path)
    parser.add_argument('--phase', choices=['computing', 'peers'])
    parser.add_argument('--jobs', type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument('--wrapper')
    options = parser.parse_args()
    totals = check(options)
    kinds = 'passed', 'failed', 'skipped', 'seeds passed', 'seeds failed', 'xfailed'
    options.counts.write_text(' '.join(str(totals[kind]) for kind in kinds) + '\n', encoding='utf-8')
    return totals['unbuilt']


if __name__ == '__main__':
    sys.exit(main())
