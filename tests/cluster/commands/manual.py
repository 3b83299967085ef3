"""Every example of a page of the manual does what the page says. An example is an indented block: commands after
a prompt, each with its output.

    commands_manual.py BUILD_DIRECTORY PAGE [between_hosts]      writes TAP

With between_hosts, the examples run in a cluster with one remote host. That is skipped without a virtual root."""

import os
import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Masked, Peerd, Tap  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
PAGE = pathlib.Path(sys.argv[2]).resolve()
PROMPT = re.compile(r'\$ (.*)')
CLUSTER = '.config/peerexec/cluster.conf'
UNKNOWN = 'no such option'
# Files that the page takes for granted, in the folder in which each example runs.
FILES = {
    'a.log': 'error\nerror\nok\n',
    'b.log': 'ok\n',
    'double.py': 'import sys\nfor line in sys.stdin:\n    print(2 * int(line), flush=True)\n',
    'sim': '#!/bin/sh\necho "seed $2: $(awk "BEGIN {print 0.5 ^ $2}")"\n',
    'head.csv': 'level\n',
    'convert': '#!/bin/sh\ncat head.csv "$1" > "${1%.log}.csv"\n',
    'lookup': '#!/bin/sh\ngrep "$1" ~/tables/legs\n',
    '../tables/legs': 'bird 2\ncat 4\n',
    'one.jpg': 'picture',
    'two.jpg': 'picture',
    '../bin/magick': '#!/bin/sh\nexec cp "$1" "$2"\n',
}


def blocks():
    """Indented lines with commands among them."""
    text = re.sub(r'^```.*?^```', '', PAGE.read_text(encoding='utf-8'), flags=re.S | re.M)
    for match in re.finditer(r'(?:^    .*\n)+', text, flags=re.M):
        lines = [line[4:] for line in match[0].splitlines()]
        if any(map(PROMPT.fullmatch, lines)):
            yield text[:match.start()].count('\n') + 1, lines


def steps(lines):
    """The command and the output of each. A command goes on behind a backslash."""
    found, goes_on = [], False
    for line in lines:
        prompt = PROMPT.fullmatch(line)
        if goes_on:
            found[-1][0] += f'\n{line}'
        elif prompt:
            found.append([prompt[1], ''])
        else:
            found[-1][1] += f'{line}\n'
        goes_on = (goes_on or bool(prompt)) and line.endswith('\\')
    return found


def fill(folder):
    for name, text in FILES.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o700)


def environment(home):
    """Return the environment of a new user."""
    kept = {name: value for name, value in harness.ENVIRONMENT.items() if not name.startswith('XDG_')}
    return {**kept, 'HOME': str(home), 'PATH': f'{home}/bin:{BUILD}/tools:{os.environ["PATH"]}', 'LC_ALL': 'C'}


def examples(homes, host=None, cluster=None):
    """Run each example as a new user, in a directory below the home directory."""
    for line, lines in blocks():
        home = homes / str(line)
        fill(home / 'work')
        if cluster:
            (home / CLUSTER).parent.mkdir(parents=True)
            shutil.copy(cluster, home / CLUSTER)
        for command, wanted in steps(lines):
            printed = harness.run('sh', '-c', f'exec 2>&1\n{command}', host=host, cwd=home / 'work',
                                  env=environment(home)).stdout
            yield printed == wanted, f'line {line}: {command}', f'wanted:\n{wanted}\nprinted:\n{printed}'


def between_hosts(scratch):
    """The remote host sees none of the user's files."""
    homes, remote = scratch / 'homes', scratch / 'remote'
    homes.mkdir()
    with Lan() as lan:
        here, there = lan.host(), Masked(lan.host(), homes)
        with Peerd(BUILD, scratch, 'peer', '--new-cluster', modules=(), **harness.user_at(there, remote)):
            yield from examples(homes, here, remote / CLUSTER)


def options():
    """The table of options: peer-run knows those that are the same, and none of the missing ones."""
    rows = dict(re.findall(r'^\| (same|missing) \| (.*) \|$', PAGE.read_text(encoding='utf-8'), flags=re.M))
    for kind in ('same', 'missing'):
        names = re.findall(r'(?<![\w-])-[\w-]+', rows[kind])
        known = [name for name in names
                 if UNKNOWN not in harness.run(BUILD / 'tools/peer-run', '--dry-run', name, '1', '--', 'true').stderr]
        yield names and known == (names if kind == 'same' else []), f'the {kind} options', known


def main():
    if 'between_hosts' in sys.argv:
        harness.enter_own_network()
        harness.need_virtual_root()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        tap.run(*[between_hosts(scratch)] if 'between_hosts' in sys.argv else [examples(scratch), options()])
    return tap.end()


sys.exit(main())
