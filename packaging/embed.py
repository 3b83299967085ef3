"""Write a text file as a C string.

    embed.py NAME INPUT OUTPUT"""

import pathlib
import sys

name, source, output = sys.argv[1:]
numbers = ','.join(map(str, pathlib.Path(source).read_text(encoding='ascii').encode()))
pathlib.Path(output).write_text(f'const char {name}[] = {{{numbers},0}};\n', encoding='ascii')
