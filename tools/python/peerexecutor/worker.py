"""The process that loads the script and runs its calls."""

import contextlib
import mmap
import os
import runpy
import sys
import tempfile
import traceback
import types
from typing import Any, Callable, NoReturn, Optional, TypeVar

from .importer import SentFinder, SentLoader, sent
from .pickles import Pickled, dumps, loads
from .sources import Script, is_installed
from .spool import FOLDER, load_shared, map_file
from .transport import ANSWER, CALL, EXIT_UNFIT, LENGTH, read_part, write_packet

T = TypeVar('T')
MIB = 1 << 20
current: Optional['Worker'] = None


class Worker:
    def __init__(self) -> None:
        global current
        current = self
        self.spool, self.root, self.script_name = FOLDER, '', ''
        self.is_loading = False
        self.script: Script
        self.failure: Optional[BaseException] = None  # of the script or the initializer

    def is_elsewhere(self) -> bool:
        return self.spool != self.script.spool

    def has_virtual_root(self) -> bool:
        """There, peer-run names the submitter's own spool directory, in another spelling."""
        return self.is_elsewhere() and os.path.normpath(self.spool) == self.script.spool

    @staticmethod
    def leave(why: str) -> NoReturn:
        print(why, file=sys.stderr, flush=True)
        os._exit(EXIT_UNFIT)

    def unpack(self) -> None:
        """Another host without a virtual root gets the user's modules below a folder that stands for /."""
        self.root = tempfile.mkdtemp() if self.is_elsewhere() and not self.has_virtual_root() else ''
        for path, source in self.script.files.items() if self.root else ():
            os.makedirs(os.path.dirname(self.root + path), exist_ok=True)
            with open(self.root + path, 'wb') as file:
                file.write(source)
        own = [self.root + folder for folder in self.script.path if self.root]
        hosts = [folder for folder in sys.path if is_installed(folder)] if self.is_elsewhere() else []
        fits = self.script.version == sys.version_info[:2]
        users = [folder for folder in self.script.path if fits or not (self.root or is_installed(folder))]
        sys.path[:] = dict.fromkeys([*own, *users, *hosts])
        if self.has_virtual_root() and SentFinder not in sys.path_hooks:
            sys.path_hooks.insert(0, SentFinder)
        sys.path_importer_cache.clear()

    def load(self, name: str) -> None:
        """Modules of an earlier script are forgotten: they may have been edited."""
        for known, module in list(sys.modules.items()) if self.script_name else ():
            if str(getattr(module, '__dict__', {}).get('__file__')).removeprefix(self.root) in self.script.files:
                del sys.modules[known]
        load_shared.cache_clear()
        self.script, self.script_name, self.failure = Script(*loads(map_file(name))), name, None
        sent.clear()
        sent.update(self.script.files)
        self.unpack()
        sys.argv[:] = self.script.argv
        main = types.ModuleType('__mp_main__')
        if self.script.main_name:
            vars(main).update(runpy.run_module(self.script.main_name, run_name='__mp_main__', alter_sys=True))
        elif self.has_virtual_root() and (path := self.script.main_path) in self.script.files:
            main.__file__, sys.modules['__mp_main__'] = path, main
            loader = SentLoader('__mp_main__', path)
            exec(loader.source_to_code(loader.get_data(path), path), vars(main))
        elif self.script.main_path:
            vars(main).update(runpy.run_path(self.root + self.script.main_path, run_name='__mp_main__'))
        sys.modules['__main__'] = sys.modules['__mp_main__'] = main

    def prepare(self, script_name: str, by_value: bool) -> None:
        is_new = script_name != self.script_name
        if is_new:
            self.is_loading = True
            try:
                self.load(script_name)
            except BaseException as error:
                self.failure = error
            self.is_loading = False
        if by_value and self.script.version != sys.version_info[:2]:
            self.leave('it has Python {}.{}, and lambdas or functions of a session need {}.{}'.format(
                *sys.version_info[:2], *self.script.version))
        if is_new and self.script.initializer and not self.failure:
            try:
                initializer, arguments = load_shared(self.script.initializer)
                initializer(*arguments)
            except BaseException as error:
                self.failure = error
        if self.failure:
            raise self.failure

    def answer(self, names: list[str], by_value: bool, call: Optional[memoryview]) -> Pickled:
        """Return the value and '', or an exception and its traceback."""
        function = None
        try:
            self.prepare(names[1], by_value)
            function, arguments, keywords = loads(call or map_file(names[-1], mmap.ACCESS_COPY))
            result = dumps((function(*arguments, **keywords), ''))
            if result.size > self.script.result_max - (1 << 12):  # peer-run adds some
                raise ValueError(f'the result has {result.size} bytes, and the limit is {self.script.result_max // MIB}'
                                 ' MiB: see PeerExecutor(result_mib=...), and peerd --result-mib on other hosts')
            return result
        except BaseException as error:
            if isinstance(error, ImportError) and not function and self.is_elsewhere():
                self.leave(f'its Python says: {error}')
            trace = traceback.format_exc()
            with contextlib.suppress(Exception):
                result = dumps((error, trace))
                loads(memoryview(b''.join(result.parts)))
                return result
            return dumps((RuntimeError(repr(error)), trace))

    def serve(self) -> None:
        with os.fdopen(os.dup(0), 'rb') as calls, os.fdopen(os.dup(1), 'wb') as answers:
            os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
            os.dup2(2, 1)  # what functions print is no answer
            while (head := calls.read(LENGTH.size)) and (packet := read_part(calls, LENGTH.unpack(head)[0])):
                end = packet.index(b'\0\0')
                number, by_value, is_spooled = CALL.unpack_from(packet, end + 2)
                call = None if is_spooled else memoryview(packet[end + 2 + CALL.size:])
                result = self.answer(packet[:end].decode().split('\0'), by_value, call)
                sys.stdout.flush()
                write_packet(answers, ANSWER.pack(number), result.parts, result.size)
                answers.flush()


def run_chunk(function: Callable[..., T], chunk: list[tuple[Any, ...]]) -> list[T]:
    return [function(*arguments) for arguments in chunk]
