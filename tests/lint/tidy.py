"""Run clang-tidy, with its static analyzer, on new C and C++ code: the files that were added after release 0.4.0, and
the functions of older files that changed after release 0.5.0.

    tidy.py BUILD [--since COMMIT] [FILE...]

Run it at the top of the repository. COMMIT replaces both releases, and FILE replaces the list of new code. The
variable CLANG_TIDY names another version of the program. The exit status is 1 if there are findings, and 77 if git
cannot tell which code is new."""

import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

FILES_SINCE, LINES_SINCE = '024304c8', 'ad474e84'
CONFIGURATION = pathlib.Path(__file__).resolve().with_name('clang-tidy.yaml')
SOURCES = ['*.c', '*.h', '*.cpp', '*.hpp', ':!tests/compat/released', ':!tests/packages/loops.c',
           # These do not compile by themselves.
           ':!tests/cluster/programs/travels.c', ':!tests/conform/nodes.h', ':!tests/unit/typed_wrong.c']
# Files that meson does not compile, such as headers, get the flags of a neighbour and these directories.
INCLUDED = ['include', 'src', 'tools', 'tests']
# The analyzer leaves a function after this many steps. Its default is 225,000; the time grows in proportion.
NODES_MAX = 30000
NO_HISTORY = 77


def git(*words):
    return subprocess.run(['git', *words], check=True, capture_output=True, text=True, errors='replace').stdout


def new_files(commit):
    """Return the files that were added since a commit, committed or not. A renamed file is not new."""
    added = git('diff', '-z', '--name-only', '--relative', '--find-renames', '--diff-filter=A', commit, '--', *SOURCES)
    return (added + git('ls-files', '-z', '--others', '--exclude-standard', '--', *SOURCES)).split('\0')[:-1]


def changed_lines(commit):
    """Return the lines of the functions that changed since a commit, by file. A finding is often reported some lines
    after the change that caused it."""
    patch = git('-c', 'core.quotePath=false', 'diff', '--no-color', '--no-ext-diff', '--no-prefix', '--relative',
                '--find-renames', '--diff-filter=MR', '--unified=0', '--function-context', commit, '--', *SOURCES)
    found = {}
    for part in re.split(r'(?m)^diff --git ', patch):
        for first, count in re.findall(r'(?m)^@@ \S+ \+(\d+)(?:,(\d+))? @@', part):
            last = int(first) + (int(count or 1) or 2) - 1
            found.setdefault(re.search(r'(?m)^\+\+\+ ([^\t\n]+)', part)[1], []).append([max(int(first), 1), last])
    return found


def new_code(since):
    """Return the files to check, each with its ranges of lines, or with None for the whole file."""
    return {**changed_lines(since or LINES_SINCE), **dict.fromkeys(new_files(since or FILES_SINCE))}


def for_clang(command):
    """Drop options that only gcc knows. A built test named `map` must not stand in for <map> in a neighbour."""
    return re.sub(r' -I(?=tests/)', ' -iquote ', re.sub(r' -fno-var-tracking\S*', '', command))


def write_database(build, directory):
    """Copy the compilation database with one command for each file."""
    commands = json.loads((build / 'compile_commands.json').read_text(encoding='utf-8'))
    first = {entry['file']: {**entry, 'command': for_clang(entry['command'])} for entry in reversed(commands)}
    pathlib.Path(directory, 'compile_commands.json').write_text(json.dumps([*first.values()]), encoding='utf-8')


def findings(database, file, lines):
    flags = ['-w', '-Xclang', '-analyzer-config', '-Xclang', f'max-nodes={NODES_MAX}',
             *(f'-I{os.path.abspath(directory)}' for directory in INCLUDED)]
    if file.endswith('.hpp'):
        flags.append('-std=gnu++23')
    only = [f'--line-filter={json.dumps([{"name": os.path.basename(file), "lines": lines}])}'] if lines else []
    done = subprocess.run([os.environ.get('CLANG_TIDY', 'clang-tidy-22'), '--quiet', f'--config-file={CONFIGURATION}',
                           '-p', database, *only, *(f'--extra-arg={flag}' for flag in flags), file],
                          check=False, capture_output=True, text=True, errors='replace')
    return done.stdout or f'{file}: error: clang-tidy failed: {done.stderr}' if done.returncode else ''


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--since')
    parser.add_argument('files', nargs='*')
    options = parser.parse_intermixed_args()
    for path in options.build / 'compile_commands.json', *options.files:
        if not os.path.isfile(path):
            parser.error(f'{path}: no such file')
    try:
        files = dict.fromkeys(options.files) or new_code(options.since)
    except (OSError, subprocess.CalledProcessError):
        print(f'tidy.py: git does not know commit {options.since or FILES_SINCE} here; fetch the history, or name the '
              'files')
        return NO_HISTORY
    with tempfile.TemporaryDirectory() as database, \
            concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        write_database(options.build, database)
        text = ''.join(pool.map(lambda file: findings(database, file, files[file]), files))
    errors = [line for line in text.splitlines() if 'error: ' in line]
    print(f'{text}{len(errors)} findings in {len(files)} files', *errors, sep='\n')  # the check shows only the end
    return 1 if text else 0


if __name__ == '__main__':
    sys.exit(main())
