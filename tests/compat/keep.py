"""Keep the lists of a release's options, keys and functions, for the tests of later versions:

    keep.py BUILD SHIM

BUILD is a complete build of the release, and SHIM is options_shim.so of today. The lists are replaced: each release has
all of the one before."""

import pathlib
import subprocess
import sys

HERE = pathlib.Path(__file__).parent
KEPT = HERE / 'released'


def lines_of(*command):
    return subprocess.run([sys.executable, *command], check=True, stdout=subprocess.PIPE, text=True).stdout


def main():
    build, shim = sys.argv[1:]
    symbols = subprocess.run(['nm', '-D', '--defined-only', '--format=just-symbols', f'{build}/src/libpeerexec.so'],
                             check=True, stdout=subprocess.PIPE, text=True).stdout.split()
    (KEPT / 'symbols.txt').write_text(''.join(f'{name}\n' for name in sorted(symbols) if name.startswith('px_')))
    (KEPT / 'options.txt').write_text(lines_of(HERE / 'options.py', build, shim, '--print'))
    (KEPT / 'keys.txt').write_text(lines_of(HERE / 'outputs.py', build, '--print'))


main()
