"""Hold the subtasks of work.marks in their slots until a test has seen what it needs."""

import contextlib
import itertools
import os
import pathlib
import tempfile


class Gate(contextlib.ExitStack):
    """Each subtask opens the file INDEX.PEER at its end. For the named peers, these files are one FIFO without a
    reader, so their subtasks block until open (). `input` is the input of work.marks."""

    def __init__(self, scratch, n_tasks, peers, task_ms=0):
        super().__init__()
        directory = pathlib.Path(tempfile.mkdtemp(dir=scratch))
        self.fifo, self.input = directory / 'gate', f'{n_tasks} {task_ms} {directory}'
        os.mkfifo(self.fifo)
        for index, peer in itertools.product(range(n_tasks), peers):
            os.link(self.fifo, directory / f'{index}.{peer}')

    def open(self):
        self.callback(os.close, os.open(self.fifo, os.O_RDONLY | os.O_NONBLOCK))
