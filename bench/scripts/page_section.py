"""The options, signals and result file of the scripts that each measure a section of page.py."""

from __future__ import annotations

import argparse
import collections
import json
import pathlib
import re
import signal
import sys
from typing import Any


def parser(description: str | None) -> argparse.ArgumentParser:
    made = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    made.add_argument('build', type=lambda name: pathlib.Path(name).resolve(), metavar='BUILD')
    made.add_argument('--repeats', type=positive, default=3, help='runs of each case (default %(default)s)')
    made.add_argument('--json', type=pathlib.Path, metavar='FILE', help='write the results of all runs')
    return made


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f'"{text}" is not a positive whole number')
    return int(text)


def exit_on_signals() -> None:
    """Turn the signals that end a benchmark into the exit code 130, so that its clean-up runs."""
    def interrupt(*_: Any) -> None:
        for number in signals:
            signal.signal(number, signal.SIG_IGN)  # a second Ctrl-C must not stop the clean-up
        sys.exit(130)

    for number in (signals := (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)):
        signal.signal(number, interrupt)


def json_text(results: dict[str, Any]) -> str:
    """Format results with one line for the runs of each figure."""
    return re.sub(r'\[[\d\s.,e+-]+\]', lambda row: json.dumps(json.loads(row[0])), json.dumps(results, indent=1)) + '\n'


class Figures:
    """The values of all runs, by the panel and the row that they get on the page."""

    def __init__(self) -> None:
        self.runs: dict[str, list[float]] = collections.defaultdict(list)

    def add(self, panel: str, row: str, *values: float) -> None:
        self.runs[f'{panel}|{row}|'] += [round(value, 5) for value in values]
        print(f'{panel}: {row}:', *(f'{value:.4g}' for value in values), flush=True)

    def write(self, path: pathlib.Path | None) -> None:
        if path:
            path.write_text(json_text({'figures': self.runs}))
