"""Choose the panels of each block of docs/benchmarks.md from the results of page.py."""

from __future__ import annotations

import re
from typing import Any, NamedTuple

import page_speedup
from page_render import BASELINE, RIVAL, Panel, Rows, table

OVER_ZEROMQ = 'peerexec over ZeroMQ'
PYTHON = 'python-peerexec python-Dask python-Dask+TLS python-Ray python-Ray+TLS python-TaskVine python-TaskVine+TLS'
COMMANDS = 'commands-peerexec commands-TaskVine commands-TaskVine+TLS'
NESTS = {'80': '80 items in one loop', '2x40': '2 x 40 items', '4x4x5': '4 x 4 x 5 items',
         'phases': '4 x 20 items, with serial phases'}
STEPS = {'slices': '1 % of 1 GB, in slices', 'scattered': '1 % of 1 GB, scattered', 'whole': 'every page of 1 GB',
         'stencil': 'a stencil over 64 MB'}
ADVERSE = {'random': 'random reads in 1 GB', 'stream': 'sequential reads of 1 GB',
           'compute': 'a table of 200 MB, over 10 Mbit/s', 'nested': 'the same as a nested loop'}
TUNING = 'tuning-loop tuning-others'
TUNED = 'A C loop', 'A `peer-run` line', 'A Python script', 'Two nested loops'


class Block(NamedTuple):
    sections: str
    panels: list[Panel]
    has_chart: bool = True

    def measured(self) -> list[Panel]:
        return [panel for panel in self.panels if panel.rows]


def blocks(results: dict[str, Any]) -> dict[str, Block]:
    def rows(sections: str, pattern: str, label: str = '{0}') -> Rows:
        """Return the figures whose "table|line|x" matches; a comma in the pattern stands for the bar. The label is
        formatted with the groups of the match."""
        return {label.format(*match.groups()): values for name in sections.split()
                for key, values in results.get(name, {}).get('figures', {}).items()
                if (match := re.fullmatch(pattern.replace(',', r'\|'), key))}

    def named(section: str, labels: dict[str, str]) -> Rows:
        figures = results.get(section, {}).get('figures', {})
        return {label: figures[key] for key, label in labels.items() if key in figures}

    def ours_first(found: Rows) -> Rows:
        return dict(sorted(found.items(), key=lambda row: 2 if BASELINE.match(row[0]) else bool(RIVAL.match(row[0]))))

    def case(sections: str, name: str, title: str, unit: str = 's', size: str = '') -> Panel:
        n = max(results.get(section, {}).get('sizes', {}).get(size or name, 0) for section in sections.split())
        return Panel(title.format(f'{n:,}'), unit, ours_first(rows(sections, f'{name},(.*),')))

    def by_threads(section: str, title: str, unit: str) -> list[Panel]:
        counts = sorted(map(int, rows(section, r'.*,(\d+)')))
        return [Panel(f'{title}, {n} thread{"s" * (n > 1)}', unit, ours_first(rows(section, f'.*,(.*),{n}')))
                for n in counts]

    def latency(size: int, percentile: str, title: str) -> Panel:
        return Panel(title, 'µs', ours_first({
            **rows('call', f'call-curve,(.*) {percentile},{size}'),
            **rows('call-zeromq', f'call-curve,peerexec {percentile},{size}', OVER_ZEROMQ)}))

    def steps(section: str, labels: dict[str, str], *panels: tuple[str, str, str]) -> Block:
        return Block(section, [
            Panel(title, unit, named(section, {f'{which}|{key}|': text for key, text in labels.items()}))
            for which, title, unit in panels], False)

    def whole(section: str, unit: str) -> Block:
        """Return all figures of a script that names its own panels and rows."""
        return Block(section, [Panel(title, unit, rows(section, re.escape(title).replace(',', '.') + ',(.*),'))
                               for title in rows(section, '(.*),.*,')], False)

    times = ('first', 'First step', 's'), ('later', 'Later steps', 's')
    faults = 'faults-peerexec faults-Dask'
    return {
        'fib': Block('fib', by_threads('fib', 'Time per task', 'ns')),
        'uts': Block('uts', [Panel('Tree T1', 's', {
            **rows('uts', r'uts,one peer,(1)', '1 peer, 1 slot'),
            **rows('uts', r'uts,one peer,(?!1$)(\d+)', '1 peer, {} slots'),
            **rows('uts', r'uts,peers of one slot,(\d+)', '{} peers, 1 slot each'), **rows('uts', 'uts,(serial),1'),
            **rows('uts', r'uts,serial. at once,(\d+)', 'ideal on {} CPUs')})]),
        'uts-rivals': Block('uts-rivals', by_threads('uts-rivals', 'Tree T1', 'ms')),
        'call': Block('call', [latency(64, 'p50', '64 bytes, median call'), latency(64, 'p99', '64 bytes, p99'),
                               latency(65536, 'p50', '64 KiB, median call'),
                               latency(1000000, 'p50', '1 MB, median call')]),
        'rate': Block('rate', [Panel('Calls per second', '', {
            **named('rate', {'rate|peerexec|1': 'peerexec'}), **named('rate-zeromq', {'rate|peerexec|1': OVER_ZEROMQ}),
            **named('rate', {'rate|libzmq, 64 under way|1': 'libzmq'})}, 'higher')]),
        'metg': Block('metg', [Panel('Efficiency', '%', rows('metg', 'metg-efficiency,.*,(.*)', 'tasks of {} µs'),
                                     'higher'), Panel('METG', 'µs', rows('metg', 'metg,(.*),.*'))]),
        'true': Block('true', [case('true', 'true', '{} commands')]),
        'python-empty': Block(PYTHON, [case(PYTHON, 'empty', '{} empty calls')]),
        'python-metg': Block(PYTHON, [case(PYTHON, 'python-metg', 'METG', 'ms')]),
        'python-arguments': Block(PYTHON, [case(PYTHON, 'arguments', '{} calls, 8 MB argument each')]),
        'python-broadcast': Block(PYTHON, [case(PYTHON, 'broadcast', '{} MB broadcast to 100 calls')]),
        'python-chain': Block(PYTHON, [case(PYTHON, 'chain', 'Chain of {} calls on 50 MB')]),
        'pool': Block('pool', [case('pool', 'single', '{} single calls', size='pool'),
                               case('pool', 'chunked', '{} calls in chunks of 100', size='pool')]),
        'files': Block(COMMANDS, [case(COMMANDS, 'files', '{} commands, 5 MB in and out'),
                                  case(COMMANDS, 'remote-true', '{} commands that do nothing')]),
        'wide': Block('wide', [case('wide', 'wide', '{} commands of 2 s')]),
        'spread': Block('spread', [case('spread', 'none', '{} MB, no fault', size='spread'),
                                   case('spread', 'killed', '{} MB, one host killed', size='spread')]),
        'served': Block('spread', [Panel('Hosts that have received the whole file', '', named('spread', {
            'served|none|': 'no fault', 'served|killed|': 'one host killed'}), is_count=True)], False),
        'loops': Block('loops', [case('loops', 'local mandelbrot', 'Mandelbrot, one host'),
                                 case('loops', 'local stencil', '{} stencil steps, one host', size='stencil'),
                                 case('loops', 'remote mandelbrot', 'Mandelbrot, one remote slot'),
                                 case('loops', 'remote table', '{} MB table, one remote slot', size='table')]),
        'nested': steps('nested', NESTS, *times),
        'steps': steps('steps', STEPS, *times, ('received', 'The most that a host receives in all steps', 'MB')),
        'adverse': steps('adverse', ADVERSE, ('first', 'First step', ''), ('last', 'Fourth step', '')),
        'faults': Block(faults, [case(faults, 'none', 'No fault'), case(faults, 'killed', 'One worker killed'),
                                 case(faults, 'frozen', 'One worker frozen')]),
        'tail': Block('tail', [Panel(f'One peer {fault}', 's', named('tail', {
            f'tail|speculation|{fault}': 'default', f'tail|no speculation|{fault}': 'without speculation',
            f'tail|at best|{fault}': 'ideal (computed)'})) for fault in ('slowed', 'frozen', 'killed')]),
        'compile': Block('compile', [case('compile', 'small', 'One small file, remote', 'ms'),
                                     case('compile', 'build', '{} files, three hosts', size='sources')]),
        'sort': Block('sort', [case('sort', 'sort', '{} MB, one slot'),
                               case('sort', 'sort-hosts', '{} MB, three hosts')]),
        'kernels': Block('kernels', [case('kernels', 'matrix', 'Matrix product, n = {}', 'ms'),
                                     case('kernels', 'grid', 'Stencil step, n = {}', 'ms')]),
        'resident': Block('kernels', [case('kernels', 'resident', '100 steps, n = {}', 'ms', size='grid')], False),
        'startup': Block('startup', [Panel('Time from the start until', 'ms', {**named('startup', {
            'startup|one process|peer has joined': 'a program has joined the cluster',
            'startup|one process|first remote result': 'it has its first remote result'}),
            **rows('startup', 'startup-together,peerd,(.*)', '{} new daemons all know each other')})], False),
        'memory': Block('memory', [Panel('Resident memory', 'KiB', named('memory', {
            'memory|peerexec|idle peer': 'an idle `peerd`', 'memory|peerexec|known peer': 'each peer that it knows',
            'memory|peerexec|waiting task': 'a waiting task', 'memory|peerexec|waiting subtask': 'a queued subtask',
            'memory|peerexec|subtask away': 'a subtask on another peer',
            'memory|peerexec|branch of 10 million': 'a loop of ten million subtasks'})),
            Panel('Share of one CPU', '%', rows('memory', 'memory-idle,.*', 'an idle `peerd`'))], False),
        'users': whole('users', '%'),
        'recipes': whole('recipes', 'ms'),
        'gpus-bytes': whole('gpus-bytes', ''),
        'gpus-queue': whole('gpus-queue', 'ms'),
        'gpus-speed': whole('gpus-speed', ''),
        'tuning': Block(TUNING, [case(TUNING, title, title) for title in TUNED]),
        'searches': Block(TUNING, [Panel('Runs of the search', '', rows(TUNING, 'Runs of the search,(.*),'),
                                         is_count=True)], False),
        'decisions': Block('decisions', [case('decisions', 'programs', 'Share of {} programs', '%')], False),
        'learning': whole('learning', 's'),
    }


def tables(results: dict[str, Any]) -> str:
    return '\n\n'.join(filter(None, [
        page_speedup.tables(page_speedup.workloads_in(results)), page_speedup.bytes_table(results),
        *(table(panels) for block in blocks(results).values() if (panels := block.measured()))]))
