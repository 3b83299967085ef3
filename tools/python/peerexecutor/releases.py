"""When a large shared object is freed, has the workers that used it unload it, and their hosts remove their copies. The
next shared object then reuses that memory. Keeps the private copies of memmaps that workers may need again. Everything
here runs in the event loop."""

import pickle
import weakref
from typing import Any

from .calls import Call
from .exits import Exits
from .loop import Loop
from .messages import CALL, FILE, IS_ANCHORED, MODULES, RELEASES, TASK, RequestDetails
from .protocol import CALL_HEAD, ONLY_CALL
from .spares import SPARE_S
from .spool import LARGE, Shared
from .transport import OWN_NAME, Runner

NAME = b'share'  # in the warnings of peer-run, in place of a function
Worker = tuple[Runner, bytes]


class Releases:
    def __init__(self, loop: Loop, exits: Exits) -> None:
        self.loop, self.exits = loop, exits
        self.users: weakref.WeakKeyDictionary[Shared[Any], set[Worker]] = weakref.WeakKeyDictionary()
        self.recent: list[Shared[Any]] = []  # private copies of memmaps
        self.kept: dict[Worker, set[Shared[Any]]] = {}  # the same

    def meet(self, worker: Worker, call: Call, still_mapped: list[str]) -> None:
        """A remote worker would be restarted if a file that it has open were removed."""
        mapped = []
        for file in call.files[1:]:  # the first is the script
            if file.is_mapped:
                mapped.append(file)
            elif file.size >= LARGE:
                if file not in self.users:
                    users = self.users[file] = set()
                    weakref.finalize(file, self.loop.post, self.send, file.name, users).atexit = False
                self.users[file].add(worker)
        self.kept[worker] = {file for file in (*mapped, *self.kept.get(worker, ())) if file.name in still_mapped}
        if mapped:  # the script may submit another call with the same memmaps when it has this result
            self.recent.clear()
            self.recent = mapped
            self.loop.later(SPARE_S, mapped.clear)

    def send(self, name: str, users: set[Worker]) -> None:
        """Like an exit, the request exports the worker's last paths, which it may still have open."""
        details = pickle.dumps(tuple(RequestDetails(released=name)))
        rest = FILE.pack(name.encode(), True) + f'{OWN_NAME}\0\0'.encode() + MODULES.pack(0, 0) + \
            CALL.pack(False, 0, 0, len(details), 0)
        for runner, worker in users:
            if (known := self.exits.workers.get((runner, worker))) and runner.is_open():
                strings = NAME + b'\0' + known[1]
                runner.send([], ONLY_CALL + CALL_HEAD.pack(0, len(strings)) + strings,
                            TASK.pack(worker, 0, 0, IS_ANCHORED | RELEASES, 1) + rest + details)
