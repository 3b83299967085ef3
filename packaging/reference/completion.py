"""Completion of a tool's options for bash and zsh, from its option tables."""

import re

from tables import Option, Table

BASH = '''# Completion of @program@, made from its options.
@function@ ()
{
    local word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]} options
    if [[ $word = '=' ]]; then
        word=
    elif [[ $before = '=' ]]; then
        before=${COMP_WORDS[COMP_CWORD - 2]}
    fi
    COMPREPLY=()
@dashes@@select@    case $before in
@values@    esac
    if [[ $word = -* ]]; then
        mapfile -t COMPREPLY < <(compgen -W "$options" -- "$word")
        return
    fi
@rest@}
complete -F @function@ @program@
'''
# A command and its arguments follow after "--".
DASHES = '''    local -i at
    for ((at = 1; at < COMP_CWORD; at++)); do
        if [[ ${COMP_WORDS[at]} = -- ]]; then
            compopt -o filenames
            mapfile -t COMPREPLY < <(compgen "$( ((at + 1 == COMP_CWORD)) && echo -c || echo -f)" -- "$word")
            return
        fi
    done
'''
FILES = '''    compopt -o filenames
    mapfile -t COMPREPLY < <(compgen -f -- "$word")
'''
COMMANDS = '''    ((COMP_CWORD > 1)) || mapfile -t COMPREPLY < <(compgen -W '@names@' -- "$word")
'''
ZSH_DASHES = '''local -i dashes=${words[(i)--]}
if (( dashes < CURRENT )); then
    shift dashes words
    (( CURRENT -= dashes ))
    _normal
    return
fi
'''


def together(tables: list[Table]) -> list[Option]:
    """The options of all tables, each name once."""
    return list({option.name: option for table in tables for option in table.options}.values())


def words_of(options: list[Option]) -> str:
    return ' '.join(f'--{option.name}' for option in options) + ' --help --version'


def bash_case(options: list[Option], action: str) -> str:
    names = [name for option in options
             for name in [f'--{option.name}', *(f'-{letter}' for letter in option.letters)]]
    return f'    {" | ".join(names)})\n        {action}\n        return\n        ;;\n' if names else ''


def bash_values(options: list[Option]) -> str:
    """Return the shell code that completes the value of an option."""
    taking = [option for option in options if option.kind != 'flag']
    files = [option for option in taking if option.is_file()]
    folders = [option for option in taking if option.is_directory()]
    words = [option for option in taking if option.values()]
    text = bash_case(files, 'compopt -o filenames\n        mapfile -t COMPREPLY < <(compgen -f -- "$word")')
    text += bash_case(folders, 'compopt -o filenames\n        mapfile -t COMPREPLY < <(compgen -d -- "$word")')
    for option in words:
        text += bash_case([option], f'mapfile -t COMPREPLY < <(compgen -W \'{" ".join(option.values())}\' -- "$word")')
    return text + bash_case([option for option in taking if option not in files + folders + words], ':')


def all_options(tables: list[Table]) -> list[Option]:
    return together(tables + [command.table for table in tables for command in table.commands if command.table])


def runs_programs(tables: list[Table]) -> bool:
    """Return whether a command line follows after "--"."""
    return len(tables) > 1 or any(command.name == 'program' for command in tables[0].commands)


def bash(tables: list[Table]) -> str:
    first = tables[0]
    commands = [command for command in first.commands if command.table]
    select = f"    options='{words_of(together(tables))}'\n"
    if commands:
        select += '    case ${COMP_WORDS[1]} in\n' + ''.join(
            f"    {command.name}{' | -*' if command.name == 'program' else ''}) "
            f"options='{words_of(command.table.options + first.options * (command.name == 'program'))}' ;;\n"
            for command in commands if command.table) + '    esac\n'
    rest = ''
    if first.commands:
        rest = COMMANDS.replace('@names@', ' '.join(command.name for command in first.commands))
    elif 'PROGRAM' in first.usage:
        rest = FILES
    fields = {'program': first.program, 'function': '_' + first.program.replace('-', '_'),
              'dashes': DASHES if runs_programs(tables) else '', 'select': select, 'rest': rest,
              'values': bash_values(all_options(tables))}
    return re.sub(r'@(\w+)@', lambda name: fields[name[1]], BASH)


def quoted(text: str) -> str:
    return "'" + text.replace("'", "'\\''") + "'"


def zsh_option(option: Option) -> str:
    text = re.sub(r'([\\\[\]])', r'\\\1', ' '.join(option.text.split()))
    if option.kind == 'flag':
        value, ends = '', ('', '')
    else:
        action = '_files' if option.is_file() else '_files -/' if option.is_directory() else \
            f'({" ".join(option.values())})' if option.values() else ' '
        value, ends = f':{(option.argument or "").replace(":", chr(92) + ":")}:{action}', ('+', '=')
    star = '*' if option.kind == 'list' else ''
    names = [f'-{letter}{ends[0]}' for letter in option.letters] + [f'--{option.name}{ends[1]}']
    return ' '.join(quoted(f'{star}{name}[{text}]{value}') for name in names)


def zsh(tables: list[Table]) -> str:
    first = tables[0]
    specs = [zsh_option(option) for option in all_options(tables)]
    specs += [quoted('(- *)--help[print a summary of the options]'), quoted('(- *)--version[print the version]')]
    if first.commands:
        specs.append(quoted(f'1:command:({" ".join(command.name for command in first.commands)})'))
    elif 'PROGRAM' in first.usage:
        specs.append(quoted('*:file:_files'))
    text = f'#compdef {first.program}\n# Made from its options.\n' + (ZSH_DASHES if runs_programs(tables) else '')
    return text + '_arguments -s -S : \\\n    ' + ' \\\n    '.join(specs) + '\n'
