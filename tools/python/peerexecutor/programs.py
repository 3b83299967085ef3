"""Finds the tools of peerexec. A wheel has them in the directory `native`, and its commands call execute ().

The commands load only this file, because importing the package would delay them. It must not import our modules."""

import os
import shutil
import signal
import subprocess
import sys
from typing import Optional

NATIVE = os.path.join(os.path.dirname(__file__), 'native')


def check_libraries(path: str) -> None:
    """Raise if the wheel was compiled with system libraries that this host does not have."""
    if not os.path.exists(listed := os.path.join(NATIVE, 'libraries')):  # a release wheel contains them all
        return
    loaded = subprocess.run([path], env={**os.environ, 'LD_TRACE_LOADED_OBJECTS': '1'}, stdin=subprocess.DEVNULL,
                            capture_output=True, check=False).stdout  # the dynamic linker lists them, as for ldd
    missing = sorted({line.split()[0] for line in os.fsdecode(loaded).splitlines() if line.endswith('=> not found')})
    if not missing:
        return
    with open(listed, encoding='utf-8') as lines:
        packages = [package for name, *rest in map(str.split, lines) for package in rest if name in missing]
    command = f' (sudo apt install {" ".join(packages)})' if packages else ''
    raise FileNotFoundError(f'{os.path.basename(path)} cannot start, because this host is missing '
                            f'{", ".join(missing)}. Install the libraries{command}, or a release wheel of '
                            'peerexecutor, which contains them')


def find_program(program: str) -> Optional[str]:
    """The peer-run of the wheel comes before one in PATH."""
    if program != 'peer-run' or not os.access(own := os.path.join(NATIVE, 'bin', program), os.X_OK):
        return shutil.which(program)
    check_libraries(own)
    return own


def execute(tool: str) -> None:
    """Replace this process with a tool of the wheel, and undo what Python has changed while it started."""
    path = os.path.join(NATIVE, 'bin', tool)
    for ignored in signal.SIGPIPE, signal.SIGXFSZ:
        signal.signal(ignored, signal.SIG_DFL)
    try:
        check_libraries(path)
        with open('/proc/self/environ', 'rb') as file:  # Python sets LC_CTYPE if the locale is C
            entries = [entry.partition(b'=') for entry in file.read().split(b'\0')]
        os.execve(path, [path, *sys.argv[1:]], {name: value for name, _, value in entries if name})
    except OSError as error:
        print(f'peerexecutor: {error}', file=sys.stderr)
        sys.exit(127)
