"""Write the files of the page as a C source: embed.py OUTPUT FILE...

index.html is served at /, each other file at /NAME."""
import pathlib
import sys

TYPES = {'.html': 'text/html; charset=utf-8', '.css': 'text/css; charset=utf-8',
         '.js': 'text/javascript; charset=utf-8', '.svg': 'image/svg+xml'}


def main(output: str, *names: str) -> None:
    """The bytes stand in a row as numbers: a string constant could be too long for a compiler."""
    arrays, rows = [], []
    for number, path in enumerate(map(pathlib.Path, names)):
        data = path.read_bytes()
        url = '/' if path.name == 'index.html' else f'/{path.name}'
        arrays.append(f'static const unsigned char file_{number}[] = {{{",".join(map(str, data))}}};\n')
        rows.append(f'    {{"{url}", "{TYPES[path.suffix]}", file_{number}, sizeof file_{number}}},\n')
    text = ('#include "common/http/answer.h"\n\n' + ''.join(arrays) + '\nconst page_file page_files[] = {\n' +
            ''.join(rows) + '};\nconst size_t n_page_files = sizeof page_files / sizeof *page_files;\n')
    pathlib.Path(output).write_text(text, encoding='ascii')


main(*sys.argv[1:])
