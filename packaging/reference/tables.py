"""Asks a tool for its option tables: `TOOL --help=json`."""

from __future__ import annotations

import dataclasses
import json
import pathlib
import re
import subprocess
import typing


@dataclasses.dataclass
class Option:
    name: str
    letters: list[str]
    kind: str
    argument: str | None
    text: str
    low: float
    high: float

    def values(self) -> list[str]:
        """Return the words that the argument can be; none if it is anything else."""
        found = re.fullmatch(r'[a-z]+(\|[a-z]+)+', self.argument or '')
        return found[0].split('|') if found else []

    def is_file(self) -> bool:
        return bool(re.fullmatch(r'FILE|PATH', self.argument or ''))

    def is_directory(self) -> bool:
        return self.argument == 'DIR'


@dataclasses.dataclass
class Command:
    name: str
    text: str
    takes: str | None
    table: 'Table | None' = None


@dataclasses.dataclass
class Table:
    program: str
    usage: str
    purpose: str
    options: list[Option]
    epilogue: str
    commands: list[Command]
    examples: str = ''
    groups: dict[str, list[str]] = dataclasses.field(default_factory=dict)  # the names of options, by heading

    def grouped(self) -> list[tuple[str, list[Option]]]:
        """Return the options by heading, as --help lists them. Without groups, the heading is empty."""
        rest = {option.name: option for option in self.options}
        found = [(heading, [rest.pop(name) for name in names]) for heading, names in self.groups.items()]
        return found + [('Other options' if found else '', list(rest.values()))] * bool(rest)


def ask(tool: pathlib.Path, *arguments: str) -> Table:
    command = [str(tool), *arguments]
    lines = subprocess.run(command, check=True, stdout=subprocess.PIPE, encoding='utf-8').stdout.splitlines()
    first, *rest = [typing.cast(dict[str, typing.Any], json.loads(line)) for line in lines]
    return Table(first['program'], first['usage'], first['purpose'], [Option(**option) for option in first['options']],
                 first['epilogue'] or '', [Command(line['command'], line['text'], line['takes']) for line in rest],
                 first['examples'] or '', {group['heading']: group['names'].split() for group in first['groups']})


def tables_of(tool: pathlib.Path) -> list[Table]:
    """The table of a tool, and that of its second way to be used."""
    tables = [ask(tool, '--help=json')]
    for command in tables[0].commands:
        if command.takes is None:
            command.table = ask(tool, command.name, '--help=json')
    if tool.name == 'peer-run':
        tables.append(ask(tool, '--help=json', '--', 'COMMAND'))
    return tables
