"""Write the C source of the symbol that names the protocol of px_command.so by a digest of its sources, and of the
headers of the command runner that they include. DEPFILE tells the build system which files those are.

    interface.py OUTPUT DEPFILE INCLUDE_DIRECTORY SOURCE..."""

import hashlib
import pathlib
import re
import sys

output, depfile, headers, *files = map(pathlib.Path, sys.argv[1:])
contents = []
for path in files:  # the list grows while it is read
    contents.append(path.read_bytes())
    included = re.findall(r'^#include "(commands/.+)"', contents[-1].decode(), re.M)
    files.extend(headers / name for name in included if headers / name not in files)
digest = hashlib.sha256(b'\0'.join(contents)).hexdigest()
symbol = f'__attribute__ ((visibility ("default"))) const char px_interface_{digest[:16]} = 0;\n'
output.write_text(symbol, encoding='ascii')
needed = ' '.join(str(path).replace(' ', '\\ ') for path in files)
depfile.write_text(f'{output}: {needed}\n', encoding='utf-8')
