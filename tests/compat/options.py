"""Every option that a release understood, and each of its abbreviations and letters, still means the same.

    options.py BUILD_DIRECTORY SHIM              writes TAP
    options.py BUILD_DIRECTORY SHIM --print      prints the options: how released/options.txt was made

That file has a line for each option, as "peer-run -- true: --kee[p-order] -k" or "peerd: --sl[ots] VALUE": "--sl" and
all that is longer names it. SHIM (options_shim.c), preloaded into a tool, says how that tool reads its options."""

import json
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import ENVIRONMENT, Tap, run  # noqa: E402

BUILD, SHIM = pathlib.Path(sys.argv[1]).resolve(), pathlib.Path(sys.argv[2]).resolve()
LINE = re.compile(r'(?P<tool>[^:]+): --(?P<short>[^[ ]+)(\[(?P<rest>[^]]+)\])?(?P<value> VALUE)?(?P<letters>( -\w)*)')
TOOLS = ['peerd', 'peer-run', 'peer-run -- true', 'peer-cc', 'peer-jobs', 'peer-top', 'peer-tune', 'peer-sim',
         'peer-figures', 'peer-up', 'peer-sh', 'peer-cache']


def released():
    """tool -> [(option, letters that are enough, takes a value, short forms)]"""
    tools = {}
    for line in (pathlib.Path(__file__).parent / 'released/options.txt').read_text().splitlines():
        match = LINE.fullmatch(line)
        name = match['short'] + (match['rest'] or '')
        tools.setdefault(match['tool'], []).append(
            (name, len(match['short']), bool(match['value']), set(match['letters'].split())))
    return tools


def described(tool):
    """The lines of its reference."""
    program, *command = tool.split()
    command.insert(0 if '--' in command else len(command), '--help=json')
    done = run(BUILD / 'tools' / program, *command)
    return [json.loads(line) for line in done.stdout.splitlines()]


def today(tool):
    """option -> (letters that are enough, takes a value, short forms)"""
    program, *command = tool.split()
    letters = {option['name']: {f'-{letter}' for letter in option['letters']}
               for option in described(tool)[0]['options']}
    done = run(BUILD / 'tools' / program, *command, env=dict(ENVIRONMENT, LD_PRELOAD=str(SHIM)))
    return {name: (int(minimum), value == '1', letters.get(name, set()))
            for name, value, minimum in map(str.split, done.stdout.splitlines())}


def show():
    commands = [f'peer-bench {line["command"]}' for line in described('peer-bench') if 'command' in line]
    for tool in TOOLS + commands:
        for name, (enough, takes_value, letters) in today(tool).items():
            rest = f'[{name[enough:]}]' if name[enough:] else ''
            print(f'{tool}: --{name[:enough]}{rest}{" VALUE" if takes_value else ""}', *sorted(letters))


def changes(tool, options):
    known = today(tool)
    for name, minimum, value, letters in options:
        enough, takes_value, short_forms = known.get(name, (None, None, None))
        if enough is None:
            yield f'--{name} is gone'
        elif enough > minimum:
            yield f'--{name[:minimum]} is no longer --{name}: see src/cli/abbreviations.c'
        elif takes_value != value:
            yield f'--{name} takes {"no value" if value else "a value"} now'
        elif letters - short_forms:
            yield f'--{name} is no longer {letters - short_forms}'


def main():
    if '--print' in sys.argv:
        show()
        return 0
    tap = Tap()
    for tool, options in released().items():
        found = list(changes(tool, options))
        tap.check(not found, f'{tool}: {len(options)} options and their abbreviations', '\n'.join(found))
    return tap.end()


sys.exit(main())
