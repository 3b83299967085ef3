"""Starts hosts with `peer-up`, and asks `peer-top` for the peers and the address of the dashboard."""

import contextlib
import json
import os
import re
import socket
import subprocess
from collections.abc import Iterable
from typing import Any, Optional, Union

from .programs import find_program


def is_own_address(host: str) -> bool:
    with contextlib.suppress(OSError), socket.create_server((host, 0)):
        return True
    return False


def cluster_options(cluster: Union[str, 'os.PathLike[str]', None]) -> list[str]:
    return [] if cluster is None else ['--cluster', cluster if isinstance(cluster, str) else os.path.abspath(cluster)]


class Logins:
    """Hosts that peer-up keeps until close(), or until this process exits."""

    def __init__(self, program: str, hosts: Union[str, Iterable[str]], launcher: Optional[str]) -> None:
        words = [os.path.join(os.path.dirname(program), 'peer-up'), '--attached',
                 '--ssh', hosts if isinstance(hosts, str) else ','.join(hosts),
                 *(['--launcher', launcher] if launcher else [])]
        self.socket, theirs = socket.socketpair()
        with theirs:
            self.process = subprocess.Popen(words, stdin=theirs.fileno(), stdout=theirs.fileno())
        self.pid = os.getpid()
        with self.socket.makefile('rb') as lines:
            self.cluster = os.fsdecode(lines.readline().rstrip(b'\n'))
        if not self.cluster:
            self.close()
            raise ValueError(f'ssh={hosts!r} cannot be used: peer-up has printed the reason')

    def close(self) -> None:
        if self.pid == os.getpid() and self.socket.fileno() >= 0:
            with self.socket, contextlib.suppress(OSError):
                self.socket.shutdown(socket.SHUT_WR)
            self.process.wait()


def keeps_host_free(options: list[str]) -> bool:
    """Return whether the options or their cluster file rule out local calls."""
    name = [os.environ.get('PEEREXEC_CLUSTER') or 'cluster', *values_of(options, '--cluster')][-1]
    directory = os.environ.get('XDG_CONFIG_HOME') or os.path.expanduser('~/.config')
    if values_of(options, '--cluster') or not values_of(options, '--join', '--key', '--local'):
        path = name if '/' in name else f'{directory}/peerexec/{name}.conf'
        with contextlib.suppress(OSError), open(path, 'rb') as file:
            if re.search(rb'(?m)^\s+not-here *= *"?yes', file.read()):
                return True
    return '--not-here' in options


def values_of(options: list[str], *names: str) -> list[str]:
    """Return the values of an option of peer-run, spelled as in --jobs 4, --jobs=4 or -j4."""
    prefixes = [name + '=' * name.startswith('--') for name in names]
    values = []
    for word, following in zip(options, [*options[1:], '']):
        values += [following] if word in names else [word[len(start):] for start in prefixes if word.startswith(start)]
    return values


def ask_peers(program: str, options: list[str]) -> list[dict[str, Any]]:
    named = [word for name in ('--join', '--key', '--cluster', '--transport') for value in values_of(options, name)
             for word in (name, value)]
    top = os.path.join(os.path.dirname(find_program(program) or ''), 'peer-top')
    done = subprocess.run([top, '--once', '--json', *named], capture_output=True, check=False)
    return json.loads(done.stdout) if done.returncode == 0 else []


def host_of(peer: dict[str, Any]) -> str:
    return peer['address'].partition('://')[2].rpartition(':')[0]


def find_page(peers: list[dict[str, Any]]) -> Optional[str]:
    for peer in peers:
        host, _, port = peer.get('facts', {}).get('px-page', '').rpartition(':')
        own = host_of(peer)
        if host and (not re.match(r'127\.|localhost|\[::1\]', host) or is_own_address(own)):
            return f'http://{own if host in ("0.0.0.0", "[::]") else host}:{port}/'
    return None
