"""Write the C source of the symbol that names the protocol of px_command.so by a digest of its sources.

    interface.py OUTPUT SOURCE..."""

import hashlib
import pathlib
import sys

digest = hashlib.sha256(b'\0'.join(pathlib.Path(name).read_bytes() for name in sys.argv[2:])).hexdigest()
symbol = f'__attribute__ ((visibility ("default"))) const char px_interface_{digest[:16]} = 0;\n'
pathlib.Path(sys.argv[1]).write_text(symbol, encoding='ascii')
