"""Write a file as a C array, NAME, which ends with a NUL. NAME_size is the file's size.

    embed.py NAME INPUT OUTPUT"""

import pathlib
import sys

name, source, output = sys.argv[1:]
content = pathlib.Path(source).read_bytes()
characters = ','.join(str(byte) if byte < 128 else f"'\\{byte:o}'" for byte in content)
pathlib.Path(output).write_text(f'#include <stddef.h>\nconst char {name}[] = {{{characters},0}};\n'
                                f'const size_t {name}_size = {len(content)};\n', encoding='ascii')
