"""Writes docs/reference/options/ from the option tables of the built tools, as the man pages are made.

    options.py BUILD              write the pages
    options.py BUILD --check      fail if a page is out of date"""

import pathlib
import re
import subprocess
import sys
import textwrap

import tables
from tables import Command, Option, Table
from tools import bounds, common_options, joined, own_options, sentence, split_exits

PAGES = pathlib.Path(__file__).resolve().parents[2] / 'docs/reference/options'
TOOLS = ['peerd', 'peer-up', 'peer-cc', 'peer-sh', 'peer-jobs', 'peer-top', 'peer-tune', 'peer-bench', 'peer-sim',
         'peer-figures', 'peer-cache']
NOTICE = '<!-- Generated from the help texts by "python3 packaging/reference/options.py BUILD". Do not edit. -->'
# Text that is set as code: a quotation, an option, a function, and a word with a path, a placeholder or markup in it.
CODE = re.compile(r"(make -j .*'|(?<!\w)'[^']+'(?!\w)|(?<![\w-])--?[a-zA-Z][\w-]*|\bpx_\w+ \(\)|"
                  r"[^\s(]*(?:[*<>\\$_|\[]|\{\S*\}|\w/\w+/|://)(?:\S*[^\s.,;:)])?|:{3,})")


def wrap(text: str, first: str = '') -> str:
    """Return text of a tool as lines of Markdown that begin with `first`."""
    parts = CODE.split(joined(text))
    text = ''.join('`%s`' % re.sub("^'(.*)'$", r'\1', part).replace(' ', '\0') if number % 2 else part
                   for number, part in enumerate(parts))
    text = re.sub(r' (?=[-+#=]|\d+\. )', '\0', text)  # these would begin a list or a heading
    return textwrap.fill(text, 120, initial_indent=first, subsequent_indent='  ' if first else '',
                         break_long_words=False, break_on_hyphens=False).replace('\0', ' ')


def option_list(options: list[Option]) -> str:
    """Other names of an option stand in its item."""
    items = []
    for option in options:
        if not re.fullmatch(r'the same as --\S+', option.text):
            same = [option, *(other for other in options if other.text == f'the same as --{option.name}')]
            names = [f'-{letter}' for one in same for letter in one.letters] + [f'--{one.name}' for one in same]
            term = f'{", ".join(names)} {option.argument or ""}'.strip()
            items.append(wrap(sentence(option.text) + bounds(option).replace('From', 'Range:'), f'- **`{term}`**: '))
    return '\n'.join(items)


def notes(epilogue: str) -> list[str]:
    """Tables stay as they are."""
    if re.search(r'^ +\S|\S {2,}\S', epilogue, re.M):
        return [f'```text\n{epilogue.strip(chr(10))}\n```']
    return [wrap(part) for part in re.split(r'(?<=\.)\n', epilogue)]


def command_section(command: Command, common: list[Option]) -> list[str]:
    blocks = [f'### {command.name}', wrap(sentence(command.text))]
    if command.takes:
        blocks.append(wrap('It takes ' + ', '.join(f'--{name}' for name in command.takes.split()) + '.'))
    if command.table:
        remark, options = own_options(command.table, common)
        blocks += [remark, option_list(options)]
        blocks += notes(command.table.epilogue)
    return blocks


def page(title: str, table: Table) -> str:
    epilogue, _ = split_exits(table.epilogue)
    exits = re.sub(r'^Exit(?: codes)?: ', '', table.epilogue[len(epilogue):])
    common = common_options(table)
    blocks = [f'# {title}', NOTICE, wrap(table.purpose), f'```text\n{table.program} {table.usage}\n```']
    blocks += notes(epilogue)
    blocks += ['## Examples', f'```text\n{table.examples}```', '## Options']
    for heading, options in table.grouped():
        blocks += [heading and f'### {heading}', option_list(options)]
    blocks[-1] = '\n'.join(filter(None, [blocks[-1], option_list(common)]))
    if table.commands:
        blocks += ['## Commands', *(block for command in table.commands for block in command_section(command, common))]
    if exits:
        items = re.split(r'; (?=\d+\b)', joined(exits).rstrip('.'))
        items = [re.sub(r'^\d+(?: to \d+)?(?= )', r'\g<0>:', item) for item in items]
        blocks += ['## Exit codes', '\n'.join(wrap(item, '- ') for item in items)]
    return '\n\n'.join(filter(None, blocks)) + '\n'


def table_of_programs(program: pathlib.Path) -> Table:
    """px_main () has no --help=json, so this reads the output of --px-help."""
    text = subprocess.run([program, '--px-help'], check=True, stdout=subprocess.PIPE, encoding='utf-8').stdout
    examples, head, *sections, epilogue = text.replace(str(program), 'PROGRAM').split('\n\n')
    usage, _, purpose = head.removeprefix('Usage: PROGRAM ').partition('\n')
    purpose = purpose.replace('This program', 'A C or C++ program that uses px_start (), PX_PROGRAM or px_main ()')
    table = Table('PROGRAM', usage, purpose, [], epilogue, [], textwrap.dedent(examples.partition('\n')[2]) + '\n')
    for heading, _, lines in (section.partition(':\n') for section in sections):
        options = [Option(name, [], 'text', argument, about, 0, 0)
                   for name, argument, about in re.findall(r'^  --(\S+)(?: (\S+))?  +(.*)', lines, re.M)]
        assert len(options) == len(lines.splitlines())
        table.options += options
        table.groups[heading] = [option.name for option in options]
    return table


def pages_of(build: pathlib.Path) -> dict[str, str]:
    tasks, commands = tables.tables_of(build / 'tools/peer-run')
    return {'peer-run-commands': page('Options of peer-run for commands', commands),
            'peer-run-tasks': page('Options of peer-run for tasks', tasks),
            'programs': page('Options of C and C++ programs', table_of_programs(build / 'examples/first')),
            **{name: page(f'Options of {name}', tables.tables_of(build / 'tools' / name)[0]) for name in TOOLS}}


def main() -> None:
    for name, text in pages_of(pathlib.Path(sys.argv[1]).resolve()).items():
        path = PAGES / f'{name}.md'
        if sys.argv[2:] != ['--check']:
            path.write_text(text, encoding='utf-8')
        elif not path.exists() or path.read_text(encoding='utf-8') != text:
            sys.exit(f'{path} is out of date. To update it: python3 {sys.argv[0]} {sys.argv[1]}')


if __name__ == '__main__':
    main()
