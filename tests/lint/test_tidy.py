"""tidy.py finds planted bugs in new code, and leaves old code alone."""

import json
import os
import pathlib
import re
import shutil
import sys

import pytest

import harness

TIDY = os.environ.get('CLANG_TIDY', 'clang-tidy-22')
pytestmark = pytest.mark.skipif(not (shutil.which(TIDY) and shutil.which('git')),
                                reason='not installed: clang-tidy-22 or git')
# file: the code, and a part of the finding. Each bug is on one path only, or spans two functions.
BUGS = {
    'leak.c': ('int f (int n) { char *p = malloc (9); if (n < 0) return -1; free (p); return 0; }', 'leak of memory'),
    'freed.c': ('void drop (int *p) { free (p); } int f (int *p) { drop (p); return *p; }', 'after it is released'),
    'twice.cpp': ('void f (int n) { int *p = new int; if (n) delete p; delete p; }', 'released memory'),
    'null.h': ('static inline int f (int *p, int n) { if (!p) n++; return *p + n; }', 'null pointer'),
    'unset.hpp': ('inline int f (int n) { int x; if (n) x = 1; return x; }', 'garbage value'),
}


def write(path, code):
    path.write_text(f'#include <stdlib.h>\n{code}\n')


def git(repository, *words):
    harness.run('git', '-c', 'user.name=n', '-c', 'user.email=n@localhost', '-c', 'commit.gpgsign=false', *words,
                cwd=repository, check=True)


def tidy(repository, *words):
    return harness.run(sys.executable, pathlib.Path(__file__).with_name('tidy.py'), '.', *words, cwd=repository)


@pytest.fixture
def repository(scratch):
    """A repository with one commit, which has a bug."""
    write(scratch / 'old.c', 'int old (void) { return *(int *)0; }')
    commands = [{'directory': str(scratch), 'file': 'old.c', 'command': 'cc -fno-var-tracking-assignments -c old.c'}]
    (scratch / 'compile_commands.json').write_text(json.dumps(commands))
    for words in ['init'], ['add', '.'], ['commit', '-m', 'old']:
        git(scratch, *words)
    return scratch


def test_five_kinds_of_bugs_are_found(repository):
    for name, (code, _) in BUGS.items():
        write(repository / name, code)
    git(repository, 'add', 'leak.c')
    git(repository, 'commit', '-m', 'new')
    done = tidy(repository, '--since', 'HEAD~')
    missed = [name for name, (_, text) in BUGS.items() if not re.search(rf'{name}:2:\d+: error: .*{text}', done.stdout)]
    assert (done.returncode, missed) == (1, []), done.stdout + done.stderr


def test_an_old_file_is_checked_only_if_it_is_named(repository):
    git(repository, 'mv', 'old.c', 'renamed.c')
    write(repository / 'good.c', 'int good (void) { return 0; }')
    done = tidy(repository, '--since', 'HEAD')
    assert (done.returncode, done.stdout) == (0, '0 findings in 1 files\n')
    assert 'null pointer' in tidy(repository, 'renamed.c').stdout


def test_only_the_changed_functions_of_an_old_file_are_checked(repository):
    with (repository / 'old.c').open('a') as file:
        file.write(BUGS['leak.c'][0] + '\n')
    done = tidy(repository, '--since', 'HEAD')
    assert done.returncode == 1 and re.search(r'old.c:3:\d+: error: .*leak of memory', done.stdout), done.stdout
    assert '1 findings in 1 files' in done.stdout


def test_a_deleted_line_can_cause_a_finding(repository):
    lines = ['int f (void)', '{', ' char *p = malloc (9);', ' free (p);', *[' rand ();'] * 5, ' return p == 0;', '}']
    write(repository / 'old.c', '\n'.join(lines))
    git(repository, 'commit', '-am', 'good')
    lines.remove(' free (p);')
    write(repository / 'old.c', '\n'.join(lines))
    assert 'leak of memory' in tidy(repository, '--since', 'HEAD').stdout


def test_without_the_history_the_check_is_skipped(repository):
    done = tidy(repository)
    assert done.returncode == 77 and 'fetch the history' in done.stdout
