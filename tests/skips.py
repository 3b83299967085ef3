"""Show the tests that tools/check.sh has skipped, and compare them with the list of allowed skips.

    skips.py LIST SKIPPED

SKIPPED has a line "STAGE: PROGRAM: TEST # REASON" for each skipped test. Skips on the list go to standard output, all
others to standard error. The exit status is 1 if there are others."""

import fnmatch
import pathlib
import sys


def allowed(path):
    """Return the patterns of the list. Each paragraph must begin with a comment that gives the reason."""
    patterns = []
    for paragraph in path.read_text(encoding='utf-8').split('\n\n'):
        lines = paragraph.strip().splitlines()
        if lines and not lines[0].startswith('# '):
            sys.exit(f'{path}: "{lines[0]}" needs a comment above it that says why the skip is allowed')
        patterns += [line for line in lines if not line.startswith('#')]
    return patterns


def main():
    patterns, status = allowed(pathlib.Path(sys.argv[1])), 0
    for line in sorted(pathlib.Path(sys.argv[2]).read_text(encoding='utf-8').splitlines()):
        if any(fnmatch.fnmatchcase(line, pattern) for pattern in patterns):
            print(f'skipped {line}')
        else:
            print(f'SKIPPED {line}', file=sys.stderr)
            status = 1
    return status


if __name__ == '__main__':
    sys.exit(main())
