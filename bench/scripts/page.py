"""Run the benchmarks of docs/benchmarks.md, and rewrite its tables, its charts and the table of README.md.

    page.py BUILD_DIRECTORY [--python PROGRAM] [--only SECTION]... [--smoke] [--print]
    page.py --render

The sections run one after the other, each with a time limit. A section that fails does not stop the others. The raw
results go to docs/figures/benchmarks.json, from which page_render.py makes everything else. The first section
of the page is measured by speedup.py; this script only redraws it.

Exit: 0; 1 a section failed, or the page still has placeholders or gaps; 2 usage."""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any, NamedTuple

import page_render
import page_speedup

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / 'tests/lib'))
import harness  # noqa: E402

RESULTS = page_render.ROOT / 'docs/figures/benchmarks.json'
PR_SET_CHILD_SUBREAPER = 36


class Section(NamedTuple):
    repeats: int
    limit_s: int
    words: str = ''  # the arguments of peer-bench; without them, page_measure.py measures the section
    smoke: str = ''  # further arguments that make the run tiny


# Those of the README come first, in case the time runs out. `memory` reads the size of its own process, so it must not
# have --executors.
SECTIONS = {
    'fib': Section(7, 100, 'rivals --what fib', '--small'),
    'call': Section(5, 50, 'call --hosts 2 --curve --sizes 64,65536,1000000', '--calls 10'),
    'rate': Section(5, 30, 'rate --hosts 2 --curve --workers 1', '--calls 500'),
    'call-zeromq': Section(5, 50, 'call --hosts 2 --curve --sizes 64,65536,1000000 --transport zeromq', '--calls 10'),
    'rate-zeromq': Section(5, 30, 'rate --hosts 2 --curve --workers 1 --transport zeromq', '--calls 500'),
    'uts': Section(5, 80, 'uts --executors --local 1', '-- -t 1 -a 3 -d 5 -b 4 -r 19'),
    'true': Section(3, 60),
    'python-peerexec': Section(3, 120),
    'python-Dask': Section(3, 180),
    'python-Ray': Section(3, 240),
    'python-TaskVine': Section(1, 240),
    'python-Dask+TLS': Section(3, 180),
    'python-Ray+TLS': Section(3, 240),
    'python-TaskVine+TLS': Section(1, 240),
    'commands-peerexec': Section(3, 180),
    'commands-TaskVine': Section(3, 180),
    'commands-TaskVine+TLS': Section(3, 180),
    'wide': Section(3, 70),
    'spread': Section(2, 200),
    'loops': Section(3, 120),
    'nested': Section(3, 120),
    'steps': Section(3, 240),
    'faults-peerexec': Section(3, 90),
    'faults-Dask': Section(3, 110),
    'compile': Section(3, 100),
    'sort': Section(3, 70),
    'kernels': Section(5, 200),
    'startup': Section(11, 20, 'startup --local 4'),
    'memory': Section(3, 60, 'memory --seconds 2', '--seconds 1'),
    'metg': Section(3, 70, 'metg --hosts 2 --work 4096,1024,256,128,64,32,16', '--work 256,32'),
    'pool': Section(3, 50),
    'tail': Section(3, 50, 'tail --executors --faults slowed,frozen,killed', '--tasks 16 --task-ms 20'),
    'uts-rivals': Section(3, 90, 'rivals --what t1', '--small'),
}


def run_bounded(command: list[Any], limit_s: float) -> Any:
    """Return the JSON that the command writes to the file which is appended to its --json. Afterwards kill whatever it
    has left behind, so that the next section has the machine to itself."""
    with tempfile.TemporaryDirectory() as scratch:
        command.insert(command.index('--json') + 1, result := pathlib.Path(scratch, 'result.json'))
        process = harness.start(*command, stdout=subprocess.DEVNULL, start_new_session=True,
                                env={**harness.ENVIRONMENT, 'TMPDIR': scratch})
        try:
            if code := process.wait(limit_s):
                raise RuntimeError(f'exit code {code}')
        except subprocess.TimeoutExpired:
            raise RuntimeError(f'not finished after {limit_s:.0f} s') from None
        finally:
            while left := harness.descendants_of(os.getpid()):
                harness.signal_all(left, signal.SIGKILL)
                with contextlib.suppress(ChildProcessError):
                    os.wait()
        if not result.exists():
            raise RuntimeError('no result; are network namespaces allowed?')
        return json.loads(result.read_text())


def peer_bench(build: pathlib.Path, words: str, limit_s: float, *more: Any) -> Any:
    name, *rest = words.split()
    return run_bounded([build / 'tools/peer-bench', name, '--quiet', '--json', *rest, *more], limit_s)


def measure(options: argparse.Namespace, name: str, limit_s: float) -> dict[str, Any]:
    """Return the command, the versions of the rivals, and the values of all runs by "table|line|x"."""
    section = SECTIONS[name]
    repeats = 1 if options.smoke else section.repeats
    if not section.words:
        return run_bounded([options.python, HERE / 'page_measure.py', options.build, name, '--repeats', repeats,
                            *['--smoke'] * options.smoke, '--json'], limit_s)
    words = f'{section.words} --repeats {repeats} {section.smoke * options.smoke}'.strip()
    rival = options.rival if words.startswith('rivals') else None
    found = peer_bench(options.build, words, limit_s, *(['--rival', rival] if rival else []))
    words += f' --rival ./{rival.name}' if rival else ''
    figures = {f'{table["table"]}|{row["line"]}|{row["x"] if isinstance(row["x"], str) else round(row["x"])}':
               row['values'] for table in found['tables'] for row in table['figures']}
    libraries = {'call': {'libzmq': 'libzmq'}, 'fib': {'oneTBB': 'tbb'}}.get(name, {})
    return {'command': f'peer-bench {words}', 'figures': figures,
            'versions': {rival: harness.run('pkg-config', '--modversion', package).stdout.strip()
                         for rival, package in libraries.items()}}


def json_text(results: dict[str, Any]) -> str:
    """Format results with one line for the runs of each figure."""
    return re.sub(r'\[[\d\s.,e+-]+\]', lambda row: json.dumps(json.loads(row[0])), json.dumps(results, indent=1)) + '\n'


def run_sections(options: argparse.Namespace, results: dict[str, Any]) -> None:
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # daemons of a section remain our descendants
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    end = time.monotonic() + options.limit
    machine = peer_bench(options.build, 'rivals --what fib --small --repeats 1', 30)['machine']
    del machine['host']
    for name in options.only or SECTIONS:
        began = time.monotonic()
        result = {'began': time.strftime('%Y-%m-%d %H:%M', time.gmtime()), 'smoke': options.smoke, 'machine': machine}
        try:
            if began >= end:
                raise RuntimeError('the time of the whole run is over')
            result.update(measure(options, name, min(SECTIONS[name].limit_s, end - began)))
        except (RuntimeError, OSError) as error:
            result['error'] = getattr(error, 'strerror', None) or str(error)
        results[name] = {**result, 'seconds': round(time.monotonic() - began)}
        print(f'{name:16}{results[name]["seconds"]:4} s  {result.get("error", "")}', file=sys.stderr, flush=True)
        if not options.print:
            RESULTS.write_text(json_text(results))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', nargs='?', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--python', default=sys.executable, help='a Python with numpy, Dask, Ray and TaskVine')
    parser.add_argument('--rival', type=lambda name: pathlib.Path(name).resolve(), metavar='PROGRAM',
                        help='a further program for peer-bench rivals')
    parser.add_argument('--only', action='append', choices=SECTIONS, metavar='SECTION',
                        help=f'run this section, and keep the results of the others: {", ".join(SECTIONS)}')
    parser.add_argument('--limit', type=float, default=3600, help='seconds for the whole run (default 3600)')
    parser.add_argument('--smoke', action='store_true', help='use tiny sizes; the results are marked as placeholders')
    parser.add_argument('--print', action='store_true', help='print the tables, and change no file')
    parser.add_argument('--render', action='store_true', help='run nothing, and use the stored results')
    options = parser.parse_args()
    if bool(options.build) == options.render:
        parser.error('give either a build directory or --render')
    keeps = options.render or options.only and not options.print
    results = json.loads(RESULTS.read_text()) if keeps and RESULTS.exists() else {}
    if options.build:
        run_sections(options, results)
    if options.print:
        print(page_render.tables(results))
        return int(any('error' in result for result in results.values()))
    gaps = [name for name in SECTIONS if name not in results or 'error' in results[name] or results[name]['smoke']]
    page_render.write(results, gaps)
    page_speedup.write()
    if gaps:
        print('These sections have no real result:', *(f'--only {name}' for name in gaps), file=sys.stderr)
    return int(bool(gaps))


if __name__ == '__main__':
    sys.exit(main())
