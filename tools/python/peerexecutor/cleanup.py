"""The exit of a worker: as that of any Python program, but within a time limit. exits.py is the other side."""

import atexit
import contextlib
import faulthandler
import gc
import io
import os
import sys
import threading
import time
import traceback
from typing import NoReturn, Optional

GRACE_S = 2  # after the time limit, for the warning and for flushing files
BUFFERED = {io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom}


def flush_files() -> None:
    """Python's own exit misses the files of daemon threads, and may close a descriptor before it flushes the buffer."""
    for file in [value for value in gc.get_objects() if type(value) in BUFFERED]:
        with contextlib.suppress(Exception):
            file.flush()


def exit_now() -> NoReturn:
    flush_files()
    os._exit(0)


def give_up(seconds: float, host: str, exiting: int) -> None:
    time.sleep(seconds)
    others = [thread.name for thread in threading.enumerate() if not thread.daemon and thread.ident != exiting]
    frame = sys._current_frames().get(exiting)
    cause = f'the thread {others[0]!r} is still running' if others else \
        'it is in {0.name}() at {0.filename}:{0.lineno}'.format(traceback.extract_stack(frame, 1)[0]) if frame else \
        'its interpreter is still shutting down'
    os.write(2, f'peerexecutor: a worker on {host} has not exited within {seconds:g} s, and is killed: {cause}; to '
                'wait longer, set exit_timeout\n'.encode(errors='replace'))
    exit_now()


def exit_worker(is_orderly: bool, seconds: Optional[float], host: str) -> NoReturn:
    """An orderly exit waits for threads, runs atexit handlers and finalizes objects. Any other only flushes files."""
    if seconds is not None:
        with contextlib.suppress(RuntimeError):  # no thread can be started
            threading.Thread(target=give_up, args=[seconds, host, threading.get_ident()], daemon=True).start()
            # This timer also works while Python finalizes.
            faulthandler.dump_traceback_later(seconds + GRACE_S, file=os.open(os.devnull, os.O_WRONLY), exit=True)
    if is_orderly and threading.current_thread() is threading.main_thread():
        sys.exit(0)
    if is_orderly:  # the main thread is in a call that was abandoned while it waited
        atexit._run_exitfuncs()
    exit_now()
