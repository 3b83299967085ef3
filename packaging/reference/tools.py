"""The man page of a tool, from its option tables."""

import re

from man import Page, bold, escape, italic
from tables import Command, Option, Table

FILES = [('~/.config/peerexec/cluster.conf', 'The cluster file of the user: key and addresses of the cluster.'),
         ('/etc/peerexec/cluster.conf', 'That of the host, for users who have none.')]


def joined(text: str) -> str:
    return ' '.join(text.split())


def summary(purpose: str) -> str:
    """The purpose as man pages have it behind the name: without a capital letter and a full stop."""
    text = re.split(r'[;.](?:\s|$)', joined(purpose))[0]
    text = text if len(text) <= 90 else text.split(', ')[0]
    return text[0].lower() + text[1:]


def sentence(text: str) -> str:
    text = joined(text)
    text = text[0].upper() + text[1:] if re.match(r'[a-z]+(?:$|[,;:]| (?!=))', text) else text
    return text if text.endswith('.') else text + '.'


def bounds(option: Option) -> str:
    if option.kind not in ('number', 'real') or option.high <= option.low or option.high > 1e8:
        return ''
    return f' From {option.low:.12g} to {option.high:.12g}.'


def add_option(page: Page, option: Option) -> None:
    names = [bold(f'-{letter}') for letter in option.letters] + [bold(f'--{option.name}')]
    page.item(', '.join(names) + (' ' + italic(option.argument) if option.argument else ''),
              sentence(option.text) + bounds(option))


def add_synopsis(page: Page, table: Table) -> None:
    usage = re.sub(r'[A-Z]{2,}', lambda word: f'\\fI{word[0]}\\fR', escape(table.usage))
    page.break_paragraph()
    page.marked(f'{bold(table.program)} {usage}')


def split_exits(epilogue: str) -> tuple[str, list[tuple[str, str]]]:
    """The epilogue without what it says of exit codes, and that: code, meaning."""
    before, _, exits = re.sub(r'\bExit(?: codes)?: ', '\0', epilogue, count=1).partition('\0')
    found = [re.match(r'(\d+(?: to \d+)?) ?(.*)', item) for item in re.split(r'; (?=\d+\b)', joined(exits))]
    return before, [(match[1], match[2].rstrip('.')) for match in found if match]


def add_epilogue(page: Page, text: str) -> None:
    """Tables stay as they are."""
    if re.search(r'^ +\S|\S {2,}\S', text, re.M):
        page.code(text)
    else:
        page.prose(text)


def add_exits(page: Page, exits: list[tuple[str, str]]) -> None:
    for code, meaning in exits:
        page.item(bold(code), sentence(meaning or 'done'))


def add_command(page: Page, command: Command, common: list[Option]) -> None:
    page.heading(command.name, 'SS')
    page.paragraph(sentence(command.text))
    if command.takes:
        page.paragraph('Takes ' + ', '.join(f'`--{name}`' for name in command.takes.split()) + '.')
    if command.table:
        remark, options = own_options(command.table, common)
        if remark:
            page.paragraph(remark)
        for option in options:
            add_option(page, option)
        if command.table.epilogue:
            add_epilogue(page, command.table.epilogue)


def common_options(table: Table) -> list[Option]:
    """Options that the tool takes with most commands."""
    tables = [command.table for command in table.commands if command.table]
    return [option for option in tables[-1].options
            if 2 * sum(option in other.options for other in tables) > len(tables)] if tables else []


def own_options(table: Table, common: list[Option]) -> tuple[str, list[Option]]:
    """Return the options to list under a command, and a sentence if it does not take all the common ones."""
    if all(option in table.options for option in common):
        return '', [option for option in table.options if option not in common]
    return 'It takes only the following options.', table.options


def add_examples(page: Page, table: Table) -> None:
    for comment, commands in re.findall(r'^# (.*)\n((?:[^#].*\n)+)', table.examples, re.M):
        page.paragraph(f'{comment}:')
        page.code(commands)


def page_of(tables: list[Table], others: list[str], date: str, version: str) -> str:
    program, first = tables[0].program, tables[0]
    page = Page(program, 1, date, version)
    page.heading('NAME')
    page.lines.append(f'{escape(program)} \\- {escape(", or ".join(summary(table.purpose) for table in tables))}')
    page.heading('SYNOPSIS')
    for table in tables:
        add_synopsis(page, table)
    exits = []
    for number, table in enumerate(tables):
        common = common_options(table)
        page.heading('DESCRIPTION' if number == 0 else 'COMMANDS FOR MANY INPUTS')
        page.paragraph(joined(table.purpose))
        epilogue, codes = split_exits(table.epilogue)
        exits.append(codes)
        add_epilogue(page, epilogue)
        page.heading('OPTIONS' if number == 0 else 'OPTIONS WITH A COMMAND')
        if number == 0:
            page.item(bold('--version'), 'Print the version.')
            page.item(bold('--help'), 'Print examples and all options. `--help=json` prints them as JSON.')
            page.item(bold('-h'), 'Print a summary that fits on one screen.')
        for heading, options in table.grouped() + [('', common)]:
            if heading:
                page.heading(heading, 'SS')
            for option in options:
                add_option(page, option)
        if table.commands:
            page.heading('COMMANDS')
        for command in table.commands:
            add_command(page, command, common)
    page.heading('EXAMPLES')
    for table in reversed(tables):
        add_examples(page, table)
    page.heading('EXIT STATUS')
    add_exits(page, exits[0])
    for codes in exits[1:]:
        page.paragraph('With a command:')
        add_exits(page, codes)
    if any(option.name == 'cluster' for option in first.options):
        page.heading('FILES')
        for path, text in FILES:
            page.item(italic(path), text)
    page.heading('SEE ALSO')
    page.marked(', '.join(f'{bold(name)}(1)' for name in sorted(others) if name != program) + ', \\fBpeerexec\\fR(3)')
    return page.text()
