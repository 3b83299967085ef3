"""Generate the inputs of the command workloads of speedup.py. The seeds are fixed, so every run has the same inputs."""

from __future__ import annotations

import itertools
import pathlib
import random
import shutil
import string

TEXT_BYTES, N_WORDS = 800_000, 20_000
SYSTEM_HEADERS = 'ctype', 'errno', 'limits', 'math', 'setjmp', 'stdarg', 'stddef', 'stdint', 'stdio', 'stdlib', 'string'
N_HEADERS, HEADERS_PER_SOURCE, DECLARATIONS_PER_HEADER = 24, 12, 40
FUNCTIONS_MIN, FUNCTIONS_MAX = 6, 50  # of a source, for which gcc -O2 then needs about 0.1 to 0.7 s
FUNCTION = string.Template('''
long $name (struct table$header *table, const char *text, size_t n)
{
    long sum = $a;
    for (size_t i = 0; i < n; i++) {
        switch (table->values[i % $b] & 3) {
        case 0: sum += call${header}_$call (table, sum ^ $c); break;
        case 1: sum = sum * $c + (isalpha (text[i]) ? text[i] : $a); break;
        case 2: table->weight += sqrt (fabs (table->weight * $b)); break;
        default:
            for (struct table$header *other = table->next; other; other = other->next)
                if (strncmp (other->name, text + i, $b) == 0)
                    sum -= other->values[i % $a] / $c;
        }
    }
    snprintf (table->name, sizeof table->name, "$name %ld", sum);
    return sum;
}
''')


def write_texts(directory: pathlib.Path, n_files: int) -> None:
    """Write files of words with Zipf's distribution, which xz compresses to about a third, like English text."""
    draw = random.Random(1)
    words = [''.join(draw.choices(string.ascii_lowercase, k=draw.randint(2, 9))) for _ in range(N_WORDS)]
    weights = list(itertools.accumulate(1 / rank for rank in range(1, N_WORDS + 1)))
    for number in range(n_files):
        text = ' '.join(draw.choices(words, cum_weights=weights, k=TEXT_BYTES // 3 + 1))
        (directory / f'{number:03}.txt').write_text(text[:TEXT_BYTES])


def header_text(number: int) -> str:
    table = f'struct table{number}'
    return f'{table} {{ {table} *next; long values[64]; double weight; char name[64]; }};\n' + ''.join(
        f'\n/* Return entry {call} of the table, after adding the value to each entry that precedes it. */\n'
        f'long call{number}_{call} ({table} *table, long value);\n' for call in range(DECLARATIONS_PER_HEADER))


def write_sources(directory: pathlib.Path, n_sources: int) -> list[str]:
    """Write C sources that share headers, and return their names. As in real projects, most sources are small."""
    draw = random.Random(1)
    for number in range(N_HEADERS):
        (directory / f'table{number}.h').write_text(header_text(number))
    for name in (names := [f'source{number:03}' for number in range(n_sources)]):
        headers = draw.sample(range(N_HEADERS), HEADERS_PER_SOURCE)
        n_functions = round(FUNCTIONS_MIN * (FUNCTIONS_MAX / FUNCTIONS_MIN) ** draw.random())
        parts = [*(f'#include <{header}.h>\n' for header in SYSTEM_HEADERS),
                 *(f'#include "table{header}.h"\n' for header in headers)]
        parts += [FUNCTION.substitute(name=f'{name}_{index}', header=draw.choice(headers), a=draw.randint(3, 60),
                                      b=draw.randint(3, 60), c=draw.randint(3, 9999),
                                      call=draw.randrange(DECLARATIONS_PER_HEADER)) for index in range(n_functions)]
        (directory / f'{name}.c').write_text(''.join(parts))
    return [f'{name}.c' for name in names]


def copy_sources(directory: pathlib.Path, n_sources: int, origin: pathlib.Path) -> list[str]:
    """Copy a directory as often as is needed for so many C files at its top level, and return their names."""
    names: list[str] = []
    while len(names) < n_sources:
        copy = directory / f'copy{len(names)}'
        shutil.copytree(origin, copy, ignore=shutil.ignore_patterns('*.o', '.*'))
        names += [f'{copy.name}/{path.name}' for path in sorted(origin.glob('*.c'))]
    return names[:n_sources]


def write_project(directory: pathlib.Path, n_sources: int, origin: pathlib.Path | None) -> None:
    """Write the sources, and a Makefile that compiles them without linking."""
    names = copy_sources(directory, n_sources, origin) if origin else write_sources(directory, n_sources)
    (directory / 'Makefile').write_text(f'CC = gcc\nall: {" ".join(name[:-1] + "o" for name in names)}\n'
                                        '%.o: %.c\n\t$(CC) -O2 -c $< -o $@\n')
