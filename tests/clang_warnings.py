"""Let clang look at each source that it has not compiled in a build directory, for warnings only. A source of several
programs is looked at once. Clang needs half of its time to start, so one process looks at all sources that have the
same options.

    clang_warnings.py BUILD_DIRECTORY"""

import concurrent.futures
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys

BUILD = pathlib.Path(sys.argv[1])


def generate_sources():
    targets = subprocess.run(['ninja', '-C', BUILD, '-t', 'targets', 'all'], check=True, capture_output=True, text=True)
    sources = re.findall(r'^(\S+\.[ch]): CUSTOM_COMMAND', targets.stdout, re.M)
    subprocess.run(['ninja', '-C', BUILD, *sources], check=True)


def look_at(options, files):
    """The compiler itself takes several files, its driver only one. The driver says how it would call the compiler."""
    driver = subprocess.run(f'{options} -fsyntax-only -### {files[0]}', shell=True, cwd=BUILD, capture_output=True,
                            text=True, check=True)
    compiler = driver.stderr.splitlines()[-1]
    assert ' "-cc1" ' in compiler, driver.stderr
    done = subprocess.run(shlex.split(compiler) + files[1:], cwd=BUILD, capture_output=True, text=True, check=False)
    print(done.stderr, end='', flush=True)
    return done.returncode == 0


def main():
    generate_sources()
    entries = json.loads((BUILD / 'compile_commands.json').read_text())
    compiled = {entry['file'] for entry in entries if (BUILD / entry['output']).exists()}
    left = {entry['file']: re.sub(r' -M[QF] \S+| -MD| -o \S+ -c \S+$', '', entry['command'])
            for entry in entries if entry['file'] not in compiled}
    groups = {}
    for file, options in left.items():
        groups.setdefault(options, []).append(file)
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        good = list(pool.map(look_at, groups, groups.values()))
    print(f'{len(left)} sources in {len(good)} groups, {good.count(False)} of these with warnings')
    return 0 if all(good) else 1


sys.exit(main())
