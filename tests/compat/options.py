"""Every option of the latest release still exists, with its short forms, and with or without a value as before.

    options.py BUILD_DIRECTORY              writes TAP
    options.py BUILD_DIRECTORY --print      prints the options: how released/options.txt was made

That file has a line for each option, such as "peer-run -- true: --keep-order -k" or "peerd: --slots VALUE"."""

import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, run  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
TOOLS = ['peerd', 'peer-run', 'peer-run -- true', 'peer-cc', 'peer-jobs', 'peer-top', 'peer-tune', 'peer-sim',
         'peer-figures', 'peer-up', 'peer-sh', 'peer-cache']


def released():
    """Return the options of each tool, as pairs of the long form and the set of short forms."""
    tools = {}
    for line in (pathlib.Path(__file__).parent / 'released/options.txt').read_text().splitlines():
        tool, forms = line.split(': ')
        long, *letters = forms.split(' -')
        tools.setdefault(tool, []).append((long, set(letters)))
    return tools


def described(tool):
    """Return the lines of the tool's reference."""
    program, *command = tool.split()
    command.insert(0 if '--' in command else len(command), '--help=json')
    done = run(BUILD / 'tools' / program, *command)
    return [json.loads(line) for line in done.stdout.splitlines()]


def today(tool):
    """Return the short forms for each long form."""
    return {f'--{option["name"]}{" VALUE" if option["kind"] != "flag" else ""}': set(option['letters'])
            for option in described(tool)[0]['options']}


def show():
    commands = [f'peer-bench {line["command"]}' for line in described('peer-bench') if 'command' in line]
    for tool in TOOLS + commands:
        for long, letters in today(tool).items():
            print(f'{tool}: {long}', *(f'-{letter}' for letter in sorted(letters)))


def changes(tool, options):
    known = today(tool)
    for long, letters in options:
        if long not in known:
            yield f'{long} is gone'
        elif letters - known[long]:
            yield f'{long} has lost the short forms {letters - known[long]}'


def main():
    if '--print' in sys.argv:
        show()
        return 0
    tap = Tap()
    for tool, options in released().items():
        found = list(changes(tool, options))
        tap.check(not found, f'{tool}: {len(options)} options', '\n'.join(found))
    return tap.end()


sys.exit(main())
