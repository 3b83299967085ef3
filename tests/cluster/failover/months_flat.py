"""Whether processes grow: their memory and descriptors over time, for months.py. It reads /proc of processes that the
test has started, and of no others."""

import collections
import itertools
import os
import pathlib
import re
import statistics
import threading
import time


def kind_of(descriptor):
    """Return the target of a descriptor, without numbers."""
    try:
        return re.sub(r'[0-9a-f]{4,}|\d+', 'N', os.readlink(descriptor))
    except OSError:  # closed meanwhile
        return 'closed'


class Reading:
    def __init__(self, pid):
        status = pathlib.Path(f'/proc/{pid}/status').read_text()
        self.at = time.monotonic()
        # Without files that are mapped, whose pages come and go with the memory of the host.
        self.kib = sum(int(re.search(rf'{name}:\s+(\d+)', status)[1]) for name in ('RssAnon', 'RssShmem'))
        self.kinds = collections.Counter(kind_of(entry) for entry in os.scandir(f'/proc/{pid}/fd'))
        self.descriptors = self.kinds.total()


class Monitor:
    """Reads processes that `pids ()` names, every so many seconds, until it is stopped."""

    def __init__(self, pids, every_s):
        self.pids, self.every_s = pids, every_s
        self.readings, self.is_over = collections.defaultdict(list), threading.Event()
        self.thread = threading.Thread(target=self.watch, daemon=True)
        self.thread.start()

    def watch(self):
        while not self.is_over.wait(self.every_s):
            for pid in self.pids():
                try:
                    self.readings[pid].append(Reading(pid))
                except (OSError, TypeError):  # it has ended
                    pass

    def stop(self):
        self.is_over.set()
        self.thread.join()


def fitted(readings, what, ends):
    """The ends of a line through the least value of each round. Rounds are alike, and memory that work takes for a
    moment is no growth."""
    lows = [min(getattr(reading, what) for reading in readings if begin < reading.at <= end)
            for begin, end in itertools.pairwise(ends)]
    slope, start = statistics.linear_regression(range(len(lows)), lows)
    return start, start + slope * (len(lows) - 1)
