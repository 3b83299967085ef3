"""Asks `peer-top` about the cluster."""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
from typing import Optional


def is_own_address(host: str) -> bool:
    with contextlib.suppress(OSError), socket.create_server((host, 0)):
        return True
    return False


def find_page(program: str, options: list[str]) -> Optional[str]:
    named = [word for pair in zip(options, options[1:]) for word in pair
             if pair[0] in ('--join', '--key', '--cluster')]
    top = os.path.join(os.path.dirname(shutil.which(program) or ''), 'peer-top')
    done = subprocess.run([top, '--once', '--json', *named], capture_output=True, check=False)
    for peer in json.loads(done.stdout) if done.returncode == 0 else []:
        host, _, port = peer.get('facts', {}).get('px-page', '').rpartition(':')
        own = peer['address'].partition('://')[2].rpartition(':')[0]
        if host and (not re.match(r'127\.|localhost|\[::1\]', host) or is_own_address(own)):
            return f'http://{own if host in ("0.0.0.0", "[::]") else host}:{port}/'
    return None
