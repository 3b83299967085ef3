"""Keep what a release has, for the tests of later versions:

    keep.py VERSION SOURCE BUILD SHIM

SOURCE and BUILD are those of the release, and SHIM is options_shim.so of today. released/VERSION/ gets the headers
and the Fortran module, without comments. The lists of options, keys and functions are replaced: each release has all
of the one before."""

import pathlib
import re
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
KEPT = HERE / 'released'
# A string, which may look like a comment, or a comment.
TOKEN = re.compile(r'("(?:\\.|[^"\\\n])*")|/\*.*?\*/|//[^\n]*', re.S)
FORTRAN_TOKEN = re.compile(r'''("[^"\n]*"|'[^'\n]*')|![^\n]*''')


def without_comments(path):
    text = (FORTRAN_TOKEN if path.suffix == '.f90' else TOKEN).sub(lambda match: match[1] or ' ', path.read_text())
    return ''.join(f'{line.rstrip()}\n' for line in text.splitlines() if line.strip())


def lines_of(*command):
    return subprocess.run([sys.executable, *command], check=True, stdout=subprocess.PIPE, text=True).stdout


def main():
    version, source, build, shim = sys.argv[1:]
    include = pathlib.Path(source) / 'include'
    for path in [*include.rglob('*.h*'), *include.rglob('*.f90')]:
        kept = KEPT / version / path.relative_to(include)
        kept.parent.mkdir(parents=True, exist_ok=True)
        kept.write_text(without_comments(path))
    symbols = subprocess.run(['nm', '-D', '--defined-only', '--format=just-symbols', f'{build}/src/libpeerexec.so'],
                             check=True, stdout=subprocess.PIPE, text=True).stdout.split()
    (KEPT / 'symbols.txt').write_text(''.join(f'{name}\n' for name in sorted(symbols) if name.startswith('px_')))
    (KEPT / 'options.txt').write_text(lines_of(HERE / 'options.py', build, shim, '--print'))
    (KEPT / 'keys.txt').write_text(lines_of(HERE / 'outputs.py', build, '--print'))


main()
