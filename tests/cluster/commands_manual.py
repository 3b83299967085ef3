"""Every example of docs/commands.md does what the page says. An example is an indented block: commands behind a prompt,
each with what it prints. `host-a$` names a host, and such a block runs between hosts.

    commands_manual.py BUILD_DIRECTORY PAGE [between_hosts]      writes TAP"""

import contextlib
import os
import pathlib
import re
import sys
import tempfile

import harness
from harness import Lan, Tap, wait_for

BUILD = pathlib.Path(sys.argv[1]).resolve()
PAGE = pathlib.Path(sys.argv[2]).resolve()
PROMPT = re.compile(r'((?:[\w-]+)?)\$ (.*)')
UNKNOWN = 'no such option'
# Files that the page takes for granted, in the folder in which each example runs.
FILES = {
    'a.log': 'error\nerror\nok\n',
    'b.log': 'ok\n',
    'double.py': 'import sys\nfor line in sys.stdin:\n    print(2 * int(line), flush=True)\n',
    'sim': '#!/bin/sh\necho "seed $2: $(awk "BEGIN {print 0.5 ^ $2}")"\n',
    'head.csv': 'level\n',
    'convert': '#!/bin/sh\ncat head.csv "$1" > "${1%.log}.csv"\n',
    'one.jpg': 'picture',
    'two.jpg': 'picture',
    'bin/magick': '#!/bin/sh\nexec cp "$1" "$2"\n',
    'bin/ssh': '#!/bin/sh\ncd "$HOME/../$1" && shift && exec sh -c "$*"\n',
    'bin/scp': '#!/bin/sh\nexec cp "$1" "$HOME/../${2%%:*}/${2#*:}"\n',
}


def blocks():
    """Indented lines with commands among them."""
    text = re.sub(r'^```.*?^```', '', PAGE.read_text(encoding='utf-8'), flags=re.S | re.M)
    for match in re.finditer(r'(?:^    .*\n)+', text, flags=re.M):
        lines = [line[4:] for line in match[0].splitlines()]
        if any(map(PROMPT.fullmatch, lines)):
            yield text[:match.start()].count('\n') + 1, lines


def steps(lines):
    """The host, the command and the output of each. A command goes on behind a backslash."""
    found, goes_on = [], False
    for line in lines:
        prompt = PROMPT.fullmatch(line)
        if goes_on:
            found[-1][1] += f'\n{line}'
        elif prompt:
            found.append([prompt[1], prompt[2], ''])
        else:
            found[-1][2] += f'{line}\n'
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


def run(folder, command, host=None):
    done = harness.run('sh', '-c', f'exec 2>&1\n{command}', host=host, cwd=folder, env=environment(folder))
    return done.stdout


def alone():
    for line, lines in blocks():
        with tempfile.TemporaryDirectory() as directory:
            fill(pathlib.Path(directory))
            for host, command, wanted in steps(lines):
                printed = wanted if host else run(pathlib.Path(directory), command)
                if not host:
                    yield printed == wanted, f'line {line}: {command}', f'wanted:\n{wanted}\nprinted:\n{printed}'


def options():
    """The table of options: peer-run knows those that are the same, and none of the missing ones."""
    rows = dict(re.findall(r'^\| (same|missing) \| (.*) \|$', PAGE.read_text(encoding='utf-8'), flags=re.M))
    for kind in ('same', 'missing'):
        names = re.findall(r'(?<![\w-])-[\w-]+', rows[kind])
        known = [name for name in names
                 if UNKNOWN not in harness.run(BUILD / 'tools/peer-run', '--dry-run', name, '1', '--', 'true').stderr]
        yield names and known == (names if kind == 'same' else []), f'the {kind} options', known


def begin_peer(stack, folder, command, host):
    """A peerd of the page goes on until the end of its example."""
    ready = folder / 'ready'
    peer = harness.start('sh', '-c', f'exec {command} --ready-file {ready}', host=host, cwd=folder,
                         env=environment(folder), stderr=(folder / 'peerd.log').open('w'))
    stack.callback(peer.wait)
    stack.callback(peer.kill)
    wait_for(lambda: ready.exists() or peer.poll() is not None)
    return ready.exists(), (folder / 'peerd.log').read_text()


def between_hosts():
    for line, lines in blocks():
        found = steps(lines)
        names = sorted({host for host, _, _ in found if host})
        if not names:
            continue
        with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
            lan = stack.enter_context(Lan())
            hosts, homes = {}, {}
            for name in names:
                hosts[name], homes[name] = lan.host(), pathlib.Path(directory) / name
                fill(homes[name])
            for name, command, wanted in found:
                if command.startswith('peerd'):
                    good, printed = begin_peer(stack, homes[name], command, hosts[name])
                else:
                    printed = run(homes[name], command, hosts[name])
                    good = printed == wanted
                yield good, f'line {line}: {name}$ {command}', f'wanted:\n{wanted}\nprinted:\n{printed}'


def main():
    part = between_hosts if 'between_hosts' in sys.argv else alone
    if part is between_hosts:
        harness.enter_own_network()
    tap = Tap()
    tap.run(part(), *([] if part is between_hosts else [options()]))
    return tap.end()


sys.exit(main())
