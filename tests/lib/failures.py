"""Evidence for a failed test: the place of a wait that expired, the logs of the peers, and the test's directories."""

import contextlib
import inspect
import os
import shutil
import subprocess
import tempfile
import threading

LOGS_MAX, LOG_LINES_MAX, LOG_BYTES_MAX, SOURCE_CHARACTERS_MAX = 6, 8, 8192, 400
PLAIN = str, int, float, list, set, tuple, os.PathLike  # values that an expired wait shows


def expiry(caller, condition, timeout_s):
    """Return the message for a wait that expired. `caller` is the frame that waited."""
    try:
        source = ' '.join(inspect.getsource(condition).split()) if inspect.isfunction(condition) else repr(condition)
    except (OSError, SyntaxError):
        source = repr(condition)
    variables = {}
    with contextlib.suppress(TypeError, ValueError):
        variables = inspect.getclosurevars(condition).nonlocals
    values = ''.join(f'; {name} = {value!s:.200}' for name, value in variables.items() if isinstance(value, PLAIN))
    return f'{caller.f_code.co_filename}:{caller.f_lineno}: still false after {timeout_s:g} s: ' \
        f'{source[:SOURCE_CHARACTERS_MAX]}{values}'


def tail(path):
    try:
        with open(path, 'rb') as log:
            log.seek(max(0, os.path.getsize(path) - LOG_BYTES_MAX))
            return log.read(LOG_BYTES_MAX).decode(errors='replace').splitlines()[-LOG_LINES_MAX:]
    except OSError as error:
        return [f'({error.strerror})']


class Logs:
    """The logs that a failure shows: those of running processes, and of those that ended during the current test."""

    def __init__(self):
        self.processes, self.lock = {}, threading.RLock()

    def watch(self, path, process):
        with self.lock:
            self.processes.pop(path, None)
            self.processes[path] = process

    def forget_ended(self):
        with self.lock:
            self.processes = {path: process for path, process in self.processes.items() if process.returncode is None}

    def tails(self):
        """Return the last lines of the newest logs."""
        with self.lock:
            watched = [(path, process) for path, process in self.processes.items() if os.path.isfile(path)]
        lines = [f'{len(watched) - LOGS_MAX} older logs are not shown'] if len(watched) > LOGS_MAX else []
        for path, process in watched[-LOGS_MAX:]:
            state = 'running' if process.poll() is None else f'exit status {process.returncode}'
            lines += [f'log {path} ({getattr(process, "ending", state)}):', *(f'| {line}' for line in tail(path))]
        return lines


LOGS = Logs()


class Directory:
    """Like tempfile.TemporaryDirectory, but retained if a test fails while it exists, or if an exception leaves it."""

    in_use: set[str] = set()
    left: set[str] = set()  # by an exception that has not been reported yet
    retained: set[str] = set()

    def __init__(self, *arguments, ignore_cleanup_errors=False, **options):
        self.name, self.ignores_errors = tempfile.mkdtemp(*arguments, **options), ignore_cleanup_errors
        self.in_use.add(self.name)

    @classmethod
    def retain_all(cls):
        """Retain the directories in use. Return them, and those that an exception has left since the last call."""
        names, cls.left = cls.in_use | cls.left, set()
        cls.retained |= names
        return sorted(names)

    def cleanup(self):
        self.in_use.discard(self.name)
        if self.name in self.retained:
            return
        shutil.rmtree(self.name, ignore_errors=True)
        if os.path.exists(self.name):  # the test has made directories read-only
            subprocess.run(['chmod', '-Rf', 'u+rwX', self.name], check=False)
            shutil.rmtree(self.name, ignore_errors=self.ignores_errors)

    def __enter__(self):
        return self.name

    def __exit__(self, _, error, __):
        if isinstance(error, Exception):
            self.left.add(self.name)
            self.retained.add(self.name)
        self.cleanup()


def evidence():
    """Retain the test's directories, and return the lines that follow a failure."""
    return [*LOGS.tails(), *(f'retained: {name}' for name in Directory.retain_all())]
