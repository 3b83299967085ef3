"""Run clang-tidy, with its static analyzer, on the C and C++ files that were added after release 0.4.0.

    tidy.py BUILD [--since COMMIT] [FILE...]

Run it at the top of the repository. FILE replaces the list of new files. The variable CLANG_TIDY names another version
of the program. The exit status is 1 if there are findings, and 77 if git cannot tell which files are new."""

import argparse
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile

RELEASE = '024304c8'
CONFIGURATION = pathlib.Path(__file__).resolve().with_name('clang-tidy.yaml')
SOURCES = ['*.c', '*.h', '*.cpp', '*.hpp', ':!tests/compat/released']
# Files that meson does not compile, such as headers, get the flags of a neighbour and these directories.
INCLUDED = ['include', 'src', 'tools', 'tests']
# The analyzer leaves a function after this many steps. Its default is 225,000; the time grows in proportion.
NODES_MAX = 30000
NO_HISTORY = 77


def git(*words):
    return subprocess.run(['git', *words], check=True, capture_output=True, text=True).stdout.split('\0')[:-1]


def new_files(commit):
    """Return the files that were added since a commit, committed or not. A renamed file is not new."""
    added = git('diff', '-z', '--name-only', '--relative', '--find-renames', '--diff-filter=A', commit, '--', *SOURCES)
    return added + git('ls-files', '-z', '--others', '--exclude-standard', '--', *SOURCES)


def for_clang(command):
    """Drop options that only gcc knows. A built test named `map` must not stand in for <map> in a neighbour."""
    return re.sub(r' -I(?=tests/)', ' -iquote ', re.sub(r' -fno-var-tracking\S*', '', command))


def write_database(build, directory):
    """Copy the compilation database with one command for each file."""
    commands = json.loads((build / 'compile_commands.json').read_text(encoding='utf-8'))
    first = {entry['file']: {**entry, 'command': for_clang(entry['command'])} for entry in reversed(commands)}
    pathlib.Path(directory, 'compile_commands.json').write_text(json.dumps([*first.values()]), encoding='utf-8')


def findings(database, file):
    flags = ['-w', '-Xclang', '-analyzer-config', '-Xclang', f'max-nodes={NODES_MAX}',
             *(f'-I{os.path.abspath(directory)}' for directory in INCLUDED)]
    if file.endswith('.hpp'):
        flags.append('-std=c++17')
    done = subprocess.run([os.environ.get('CLANG_TIDY', 'clang-tidy'), '--quiet', f'--config-file={CONFIGURATION}',
                           '-p', database, *(f'--extra-arg={flag}' for flag in flags), file],
                          check=False, capture_output=True, text=True, errors='replace')
    return done.stdout or f'{file}: error: clang-tidy failed: {done.stderr}' if done.returncode else ''


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--since', default=RELEASE)
    parser.add_argument('files', nargs='*')
    options = parser.parse_intermixed_args()
    for path in options.build / 'compile_commands.json', *options.files:
        if not os.path.isfile(path):
            parser.error(f'{path}: no such file')
    try:
        files = options.files or new_files(options.since)
    except (OSError, subprocess.CalledProcessError):
        print(f'tidy.py: git does not know commit {options.since} here; fetch the history, or name the files')
        return NO_HISTORY
    with tempfile.TemporaryDirectory() as database, \
            concurrent.futures.ThreadPoolExecutor(len(os.sched_getaffinity(0))) as pool:
        write_database(options.build, database)
        text = ''.join(pool.map(lambda file: findings(database, file), files))
    errors = [line for line in text.splitlines() if 'error: ' in line]
    print(f'{text}{len(errors)} findings in {len(files)} files', *errors, sep='\n')  # the check shows only the end
    return 1 if text else 0


if __name__ == '__main__':
    sys.exit(main())
