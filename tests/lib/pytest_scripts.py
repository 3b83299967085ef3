"""Collects the TAP scripts that meson knows as pytest tests, named SCRIPT::MESON_TEST::GENERATOR.

Scripts read their arguments and enter namespaces when they are imported, so the generators are found in the syntax
tree. The script runs once, as meson would run it, and harness.Tap leaves out the generators that were not selected.
The test "main" stands for all checks outside those generators."""

import ast
import collections
import functools
import json
import os
import pathlib
import subprocess
import tempfile
import warnings

import pytest

import harness
import tap_format

TIMEOUT_MULTIPLIER = 3  # as in tests/run.py


@functools.cache
def meson_tests(build):
    """Return the descriptions of meson's tests, by the script that they run."""
    found = collections.defaultdict(list)
    path = build / 'meson-info/intro-tests.json'
    if not path.exists():
        warnings.warn(f'no scripts are collected: {build} is not a build directory; name one with --build=DIRECTORY')
        return found
    for test in json.loads(path.read_text(encoding='utf-8')):
        if script := next((word for word in test['cmd'] if word.endswith('.py')), None):
            found[pathlib.Path(build, script).resolve()].append(test)
    return found


def generators(path):
    """Return the names of the generator functions that a script's top level or its main () refers to."""
    defined, used = [], set()
    for statement in ast.parse(path.read_text(encoding='utf-8')).body:
        nodes = list(ast.walk(statement))
        if not isinstance(statement, (ast.FunctionDef, ast.ClassDef)) or statement.name == 'main':
            used.update(node.id for node in nodes if isinstance(node, ast.Name))
        elif isinstance(statement, ast.FunctionDef) and not statement.decorator_list and \
                any(isinstance(node, (ast.Yield, ast.YieldFrom)) for node in nodes):
            defined.append(statement.name)
    return [name for name in defined if name in used]


def execute(test, build, selection):
    """Run a test of meson. Return its exit status, standard output and standard error."""
    environment = {**os.environ, **test['env'], harness.PARTS: json.dumps(selection)}
    with tempfile.TemporaryFile('w+', errors='replace') as out, tempfile.TemporaryFile('w+', errors='replace') as err:
        process = subprocess.Popen(['timeout', '-k', '10', str(test['timeout'] * TIMEOUT_MULTIPLIER), *test['cmd']],
                                   cwd=test['workdir'] or build, env=environment, stdin=subprocess.DEVNULL, stdout=out,
                                   stderr=err)
        try:
            process.wait()
        finally:
            process.terminate()
            process.wait()
        out.seek(0)
        err.seek(0)
        return process.returncode, out.read(), err.read()


class Script(pytest.File):
    def collect(self):
        names = [*generators(self.path), 'main']
        for test in meson_tests(self.config.option.build)[self.path.resolve()]:
            yield MesonTest.from_parent(self, name=test['name'], test=test, names=names)


class MesonTest(pytest.Collector):
    def __init__(self, test, names, **more):
        super().__init__(**more)
        self.test, self.names = test, names

    def collect(self):
        return [Part.from_parent(self, name=name) for name in self.names]

    @functools.cached_property
    def results(self):
        """Run the script, and return the results of each selected part."""
        found = {item.name: [] for item in self.session.items if item.parent is self}
        status, out, err = execute(self.test, self.config.option.build, {name: name in found for name in self.names})
        results, others = tap_format.results(out), []
        for result in results:
            has_tag = result.details and result.details[0].startswith(harness.PART_TAG)
            name = result.details.pop(0).removeprefix(harness.PART_TAG) if has_tag else result.name
            if name == 'main' or name not in self.names:
                others.append(result)
            elif name in found:
                found[name].append(result)
        if not results or (status and all(result.outcome != 'failed' for result in results)):
            others.append(tap_format.Result('failed' if status else 'passed', f'exit status {status}', '',
                                            [*out.splitlines()[-10:], *err.splitlines()]))
        for name, own in found.items():
            if name == 'main':
                own += others
                continue
            if not own:  # the script's reason for leaving the part out
                own += [result for result in others if result.outcome == 'skipped']
            if 'main' not in found:
                own += [result for result in others if result.outcome == 'failed']
        return found


class Part(pytest.Item):
    def runtest(self):
        by_outcome = collections.defaultdict(list)
        for result in self.parent.results[self.name]:
            by_outcome[result.outcome].append(result)
            print(result.outcome, result.name, result.reason)
        if failed := by_outcome['failed']:
            pytest.fail('\n'.join(line for result in failed for line in (result.name, *result.details)), pytrace=False)
        if skipped := by_outcome['skipped']:
            reasons = '; '.join(dict.fromkeys(result.reason for result in skipped))
            pytest.skip(f'{self.parent.name}: {reasons} ({len(by_outcome["passed"])} other checks passed)')
        if xfailed := by_outcome['xfailed']:
            pytest.xfail(xfailed[0].reason)
        if not by_outcome['passed']:
            pytest.skip(f'{self.parent.name} reported no check of {self.name}')

    def reportinfo(self):
        return self.path, 0, f'{self.parent.name}::{self.name}'
