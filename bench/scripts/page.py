"""Run the benchmarks of docs/benchmarks.md, and rewrite its tables, its charts and the figures of README.md.

    page.py BUILD_DIRECTORY [--python PROGRAM] [--only SECTION]... [--smoke] [--print]
    page.py --render

The sections run one after the other, each with a time limit. A section that fails does not stop the others, and keeps
its stored result. The raw results go to docs/figures/benchmarks.json. If no section has failed, page_write.py makes
everything else from that file.

Exit: 0; 1 a section has failed or has no result; 2 usage; 130 interrupted."""

from __future__ import annotations

import argparse
import contextlib
import ctypes
import json
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any, NamedTuple

import page_blocks
import page_section
import page_speedup
import page_write

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / 'tests/lib'))
import harness  # noqa: E402

RESULTS = page_write.RESULTS
PR_SET_CHILD_SUBREAPER, CLEAN_UP_S = 36, 10
TINY = '--hosts 1,2 --scale 0.001 --full-speed'


class Section(NamedTuple):
    repeats: int
    limit_s: int
    words: str = ''  # the arguments of peer-bench, or a script with its own; without them, page_measure.py measures
    smoke: str = ''  # further arguments that make the run tiny


# Those of the README come first, in case the time runs out. `memory` reads the size of its own process, so it must not
# have --executors.
SECTIONS = {
    'speedup-queens': Section(3, 1800, 'speedup.py --only tree', TINY),
    'speedup-programs': Section(3, 3600, 'speedup.py --only loop --only steps', TINY),
    'speedup-commands': Section(3, 3600, 'speedup.py --only import --only xz --only build --only search', TINY),
    'speedup-trees': Section(3, 3600, 'speedup.py --only list --only comb --only lopsided --only unbalanced '
                             '--only deep', TINY),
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
    'spread': Section(3, 300),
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
    **{f'bytes-{name}': Section(1, 400, f'speedup.py --only bytes --hosts 1,8 --scale {scale}', TINY)
       for name, scale in (('light', 0.125), ('medium', 0.5), ('heavy', 2))},
    'adverse': Section(3, 900),
    'users': Section(3, 300, 'users.py', '--seconds 2'),
    'recipes': Section(5, 100, 'recipes.py'),
    'gpus-bytes': Section(3, 400, 'gpus.py bytes', '--size 256'),
    'gpus-queue': Section(5, 200, 'gpus.py queue'),
    'gpus-speed': Section(5, 500, 'gpus.py speed'),
    'tuning-loop': Section(3, 600, 'bottleneck.py'),
    'tuning-others': Section(3, 900, 'contention.py', 'commands'),
    'decisions': Section(1, 600),
    'learning': Section(1, 900, 'memory.py', '--commands 10'),
}


def run_bounded(command: list[Any], limit_s: float) -> Any:
    """Return the JSON that the command writes to the file which is appended to its --json. Afterwards kill whatever it
    has left behind, so that the next section has the machine to itself."""
    with tempfile.TemporaryDirectory() as scratch:
        os.chmod(scratch, 0o755)  # users.py runs commands as other users
        command.insert(command.index('--json') + 1, result := pathlib.Path(scratch, 'result.json'))
        process = harness.start(*command, stdout=subprocess.DEVNULL, start_new_session=True,
                                env={**harness.ENVIRONMENT, 'TMPDIR': scratch})
        try:
            if code := process.wait(limit_s):
                raise RuntimeError(f'exit code {code}')
        except subprocess.TimeoutExpired:
            raise RuntimeError(f'not finished after {limit_s:.0f} s') from None
        finally:
            process.terminate()  # speedup.py then removes its cgroups
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(CLEAN_UP_S)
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


def measure_with_script(options: argparse.Namespace, script: str, words: list[str], limit_s: float) -> dict[str, Any]:
    command = [sys.executable, HERE / script, options.build, *words]
    if script != 'speedup.py':
        return run_bounded([*command, '--json'], limit_s)
    found = run_bounded([*command, '--python', options.python, '--json'], limit_s)
    if skipped := [name for option, name in zip(words, words[1:]) if option == '--only' and name not in found]:
        raise RuntimeError(f'skipped: {", ".join(skipped)}')
    if missing := page_speedup.missing_rivals(found):
        raise RuntimeError(f'not found: {", ".join(missing)}')
    return {'workloads': found, 'versions': dict(text.split() for result in found.values()
                                                 for text in result.pop('software', []))}


def measure(options: argparse.Namespace, name: str, limit_s: float) -> dict[str, Any]:
    """Return the command, the versions of the rivals, and the values of all runs by "table|line|x"."""
    section = SECTIONS[name]
    repeats = 1 if options.smoke else section.repeats
    if not section.words:
        return run_bounded([options.python, HERE / 'page_measure.py', options.build, name, '--repeats', repeats,
                            *['--smoke'] * options.smoke, '--json'], limit_s)
    words = f'{section.words} --repeats {repeats} {section.smoke * options.smoke}'.strip()
    if (script := words.split()[0]).endswith('.py'):
        return measure_with_script(options, script, words.split()[1:], limit_s)
    rival = options.rival if words.startswith('rivals') else None
    found = peer_bench(options.build, words, limit_s, *(['--rival', rival] if rival else []))
    words += f' --rival ./{rival.name}' if rival else ''
    figures = {f'{table["table"]}|{row["line"]}|{row["x"] if isinstance(row["x"], str) else round(row["x"])}':
               row['values'] for table in found['tables'] for row in table['figures']}
    libraries = {'call': {'libzmq': 'libzmq'}, 'fib': {'oneTBB': 'tbb'}}.get(name, {})
    return {'command': f'peer-bench {words}', 'figures': figures,
            'versions': {rival: harness.run('pkg-config', '--modversion', package).stdout.strip()
                         for rival, package in libraries.items()}}


def group_of(section: str) -> str:
    return section.partition('-')[0]


def selected(only: list[str] | None) -> list[str]:
    return [name for name in SECTIONS if not only or name in only or group_of(name) in only]


def store(results: dict[str, Any]) -> None:
    (new := RESULTS.with_suffix('.new')).write_text(page_section.json_text(results))
    new.replace(RESULTS)


def run_sections(options: argparse.Namespace, results: dict[str, Any]) -> list[str]:
    """Put the selected sections into the results, and return the names of those that have failed."""
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # daemons of a section remain our descendants
    page_section.exit_on_signals()
    end = time.monotonic() + options.limit
    machine = peer_bench(options.build, 'rivals --what fib --small --repeats 1', 30)['machine']
    del machine['host']
    if machine['build'] != 'release' and not options.print:
        sys.exit(f'page.py: {options.build} is a {machine["build"]} build, but the page shows a release build; '
                 'configure it with --buildtype=release, or add --print')
    failed = []
    for name in selected(options.only):
        began, day, problem = time.monotonic(), time.strftime('%Y-%m-%d %H:%M', time.gmtime()), ''
        try:
            if began >= end:
                raise RuntimeError('the time of the whole run is over')
            found = measure(options, name, min(SECTIONS[name].limit_s, end - began))
            results[name] = {'began': day, 'machine': machine, **found, 'seconds': round(time.monotonic() - began)}
        except (RuntimeError, OSError) as error:
            problem = getattr(error, 'strerror', None) or str(error)
            failed.append(name)
        print(f'{name:22}{time.monotonic() - began:4.0f} s  {problem}', file=sys.stderr, flush=True)
        if not options.print:
            store(results)
    return failed


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument('build', nargs='?', type=lambda name: pathlib.Path(name).resolve())
    parser.add_argument('--python', default=sys.executable, help='a Python with scikit-learn, Dask, Ray and TaskVine')
    parser.add_argument('--rival', type=lambda name: pathlib.Path(name).resolve(), metavar='PROGRAM',
                        help='a further program for peer-bench rivals')
    parser.add_argument('--only', action='append', choices=sorted({*SECTIONS, *map(group_of, SECTIONS)}),
                        metavar='SECTION', help='run this section, or all that begin with this name and a dash, and '
                        f'keep the results of the others: {", ".join(SECTIONS)}')
    parser.add_argument('--limit', type=float, default=14400, help='seconds for the whole run (default %(default)s)')
    parser.add_argument('--smoke', action='store_true', help='use one run and small sizes; implies --print')
    parser.add_argument('--print', action='store_true', help='print the tables, and change no file')
    parser.add_argument('--render', action='store_true', help='run nothing, and use the stored results')
    options = parser.parse_args()
    if bool(options.build) == options.render:
        parser.error('give either a build directory or --render')
    options.print |= options.smoke
    results = json.loads(RESULTS.read_text()) if (options.render or not options.print) and RESULTS.exists() else {}
    if options.build and not (options.build / 'tools/peer-bench').exists():
        parser.error(f'{options.build} has no tools/peer-bench; name a directory in which the project is built')
    failed = run_sections(options, results) if options.build else []
    if options.print:
        print(page_blocks.tables(results))
        return int(bool(failed))
    if gaps := [name for name in SECTIONS if name in failed or name not in results]:
        print('page.py: the page is unchanged, because sections have failed or have no result. Repeat them with',
              *(f'--only {name}' for name in gaps), file=sys.stderr)
        return 1
    page_write.write(results)
    return 0


if __name__ == '__main__':
    sys.exit(main())
