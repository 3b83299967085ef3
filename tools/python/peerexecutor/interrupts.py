"""Tells whether Ctrl-C has reached the process group, without touching the script's signal handlers.

`peer-run` takes a moment to exit after the signal, and a call that is submitted meanwhile must not go to it."""

import contextlib
import os
import re
import signal
import subprocess
import time
from typing import IO, Optional

FRESH_S = 0.001  # for which an answer is reused


class Sentinel:
    """A child that blocks SIGINT, which therefore stays pending from the moment it is sent."""

    def __init__(self) -> None:
        self.process, self.is_hit, self.looked = None, False, 0.0
        self.status: Optional[IO[bytes]] = None
        if signal.getsignal(signal.SIGINT) == signal.SIG_IGN:
            return
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGINT])
        try:
            with contextlib.suppress(OSError):
                self.process = subprocess.Popen(['cat'], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                                                stderr=subprocess.DEVNULL, cwd='/')
                self.status = open(f'/proc/{self.process.pid}/status', 'rb', 0)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def was_interrupted(self) -> bool:
        if time.monotonic() > self.looked + FRESH_S and (status := self.status) and not self.is_hit:
            with contextlib.suppress(OSError, ValueError):
                pending = re.search(rb'ShdPnd:\s*(\w+)', os.pread(status.fileno(), 1 << 14, 0))
                self.is_hit = bool(pending and int(pending[1], 16) >> signal.SIGINT - 1 & 1)
            self.looked = time.monotonic()
        return self.is_hit

    def close(self) -> None:
        process, self.process = self.process, None
        if self.status:
            self.status.close()
        if process:
            with process:
                process.kill()
