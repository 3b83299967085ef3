"""Turn the results of page.py into the tables and charts of docs/benchmarks.md, and the table of README.md.

Each block of the page stands between <!-- figures: NAME --> and <!-- end of figures -->. The rest is never changed."""

from __future__ import annotations

import html
import pathlib
import re
import statistics
import textwrap
from typing import Any, NamedTuple

ROOT = pathlib.Path(__file__).resolve().parents[2]
PAGE = 'docs/benchmarks.md'
RIVAL = re.compile('OpenMP|oneTBB|Lace|libfork|libzmq|Dask|Ray|TaskVine|xargs|GNU|distcc|ProcessPool')
BASELINE = re.compile('(?i)serial|ideal|radix|gcc|one TLS|one local|one transfer|plain OpenCL')
OVER_ZEROMQ = 'peerexec over ZeroMQ'
WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 400, 160, 155, 21
PYTHON = 'python-peerexec python-Dask python-Dask+TLS python-Ray python-Ray+TLS python-TaskVine python-TaskVine+TLS'
COMMANDS = 'commands-peerexec commands-TaskVine commands-TaskVine+TLS'
NESTS = {'80': '80 items in one loop', '2x40': '2 x 40 items', '4x4x5': '4 x 4 x 5 items',
         'phases': '4 x 20 items, with serial phases'}
STEPS = {'slices': '1 % of 1 GB, in slices', 'scattered': '1 % of 1 GB, scattered', 'whole': 'every page of 1 GB',
         'stencil': 'a stencil over 64 MB'}
Rows = dict[str, list[float]]  # the values of all runs, by label


class Panel(NamedTuple):
    """Rows that are compared with each other, and share a scale in the chart."""
    title: str
    unit: str
    rows: Rows
    better: str = 'lower'


class Block(NamedTuple):
    sections: str
    panels: list[Panel]
    has_chart: bool = True


def number(value: float, runs: list[float]) -> str:
    """Format a value with the digits that the range of the runs supports: its last digit has the place of the first
    digit of half the range. It has one to three significant digits, and two if there is only one run."""
    def place(amount: float) -> int:
        return int(f'{amount:e}'.partition('e')[2])

    if not value:
        return '0'
    error = (max(runs) - min(runs)) / 2
    first = place(float(f'{value:.{2 if len(runs) == 1 else 3}g}'))  # 0.9996 counts as 1.00
    last = first - 1 if len(runs) == 1 else min(first, max(first - 2, place(error))) if error else first - 2
    return f'{round(value, -last):,.{max(0, -last)}f}'


def median(values: list[float], unit: str) -> str:
    return f'{number(statistics.median(values), values)} {unit}'.strip()


def ratio_row(label: str, ours: list[float], theirs: list[float]) -> str:
    """The range runs from the smallest to the largest quotient of any two runs."""
    quotients = [mine / their for mine in ours for their in theirs]
    ratio, low, high = (number(value, quotients) for value in (statistics.median(ours) / statistics.median(theirs),
                                                               min(quotients), max(quotients)))
    span = f'*{low}–{high}*' if len(quotients) > 1 else ''
    return f'| *ratio: {label}* | *{ratio}* | {span} | |'


def ratio_rows(panel: Panel) -> list[str]:
    """Return the row that divides the first row by the best rival, or else by the first baseline. Another row does the
    same for the best rival that encrypts."""
    (label, ours), *others = panel.rows.items()
    rivals = sorted((row for row in others if RIVAL.match(row[0])), key=lambda row: statistics.median(row[1]),
                    reverse=panel.better == 'higher')
    candidates = rivals or [row for row in others if BASELINE.match(row[0])]
    if not candidates or RIVAL.match(label) or BASELINE.match(label) or min(candidates[0][1]) <= 0:
        return []
    compared = dict(candidates[:1] + [row for row in rivals if row[0].endswith('+TLS')][:1])
    return [ratio_row(f'{label} / {other}', ours, theirs) for other, theirs in compared.items()]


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

    def steps(section: str, labels: dict[str, str]) -> Block:
        return Block(section, [
            Panel(title, 's', named(section, {f'{which}|{key}|': text for key, text in labels.items()}))
            for which, title in (('first', 'First step'), ('later', 'Later steps'))], False)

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
        'python': Block(PYTHON, [case(PYTHON, 'empty', '{} empty calls'),
                                 case(PYTHON, 'arguments', '{} calls, 8 MB argument each'),
                                 case(PYTHON, 'broadcast', '{} MB broadcast to 100 calls'),
                                 case(PYTHON, 'chain', 'Chain of {} calls on 50 MB'),
                                 case(PYTHON, 'python-metg', 'METG', 'ms')]),
        'pool': Block('pool', [case('pool', 'single', '{} single calls', size='pool'),
                               case('pool', 'chunked', '{} calls in chunks of 100', size='pool')]),
        'files': Block(COMMANDS, [case(COMMANDS, 'files', '{} commands, 5 MB in and out'),
                                  case(COMMANDS, 'remote-true', '{} commands that do nothing')]),
        'wide': Block('wide', [case('wide', 'wide', '{} commands of 2 s')]),
        'spread': Block('spread', [case('spread', 'none', '{} MB, no fault', size='spread'),
                                   case('spread', 'killed', '{} MB, one host killed', size='spread')]),
        'loops': Block('loops', [case('loops', 'local mandelbrot', 'Mandelbrot, one host'),
                                 case('loops', 'local stencil', '{} stencil steps, one host', size='stencil'),
                                 case('loops', 'remote mandelbrot', 'Mandelbrot, one remote slot'),
                                 case('loops', 'remote table', '{} MB table, one remote slot', size='table')]),
        'nested': steps('nested', NESTS),
        'steps': steps('steps', STEPS),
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
    }


def table(panels: list[Panel]) -> str:
    lines = ['| | median | range | runs |', '|---|--:|--:|--:|']
    for panel in panels:
        lines.append(f'| **{panel.title}** | | | |')
        for label, values in panel.rows.items():
            span = f'{number(min(values), values)}–{number(max(values), values)}' if len(values) > 1 else ''
            lines.append(f'| {label} | {median(values, panel.unit)} | {span} | {len(values)} |')
        lines += ratio_rows(panel)
    return '\n'.join(lines)


def chart(panels: list[Panel]) -> str:
    """Draw a bar for each median, on a linear scale from zero, and a line from the smallest to the largest value."""
    parts, y = [], 0
    for panel in panels:
        y += ROW_HEIGHT + 4
        parts.append(f'<text x="6" y="{y}"><tspan font-weight="bold">{html.escape(panel.title)}</tspan> '
                     f'<tspan fill="#555" font-size="11">({panel.better} is better)</tspan></text>')
        scale = BAR_WIDTH / (max(max(values) for values in panel.rows.values()) or 1)
        for label, values in panel.rows.items():
            y += ROW_HEIGHT
            colour = '#b4b4b4' if BASELINE.match(label) else '#e69f00' if RIVAL.match(label) else '#3d8fd1'
            low, high = (LABEL_WIDTH + scale * value for value in (min(values), max(values)))
            parts += [f'<text x="{LABEL_WIDTH - 6}" y="{y}" text-anchor="end" '
                      f'font-size="{min(13, 270 // len(label))}">{html.escape(label)}</text>',
                      f'<rect x="{LABEL_WIDTH}" y="{y - 12}" width="{max(1, scale * statistics.median(values)):.1f}" '
                      f'height="15" fill="{colour}"/>',
                      f'<path d="M{low:.1f} {y - 4.5}H{high:.1f}" stroke="#222"/>',
                      f'<text x="{high + 5:.1f}" y="{y}">{median(values, panel.unit)}</text>']
        y += 6
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y + 6}" '
                      f'viewBox="0 0 {WIDTH} {y + 6}" font-family="sans-serif" font-size="13" fill="#111">',
                      '<rect width="100%" height="100%" fill="#fff"/>', *parts, '</svg>\n'])


def block_text(name: str, block: Block, results: dict[str, Any]) -> str:
    """Write the chart of a block, and return its Markdown."""
    panels, parts = [panel for panel in block.panels if panel.rows], []
    if panels and block.has_chart:
        (ROOT / f'docs/figures/bench-{name}.svg').write_text(chart(panels), encoding='utf-8')
        parts.append(f'![Bar chart of the table below](figures/bench-{name}.svg)')
    sections = block.sections.split()
    command = results.get(sections[0], {}).get('command') or \
        f'bench/scripts/page.py build --print {" ".join(f"--only {section}" for section in sections)}'
    command = f'build/tools/{command}' if command.startswith('peer-bench') else f'python3 {command}'
    return '\n\n'.join([*parts, table(panels) if panels else 'This was not measured.', f'Command: `{command}`'])


def machine_text(results: dict[str, Any], gaps: list[str]) -> str:
    def each(form: str) -> str:
        return '; '.join(sorted({form.format(**result['machine']) for result in results.values()}))

    commits = [result['machine']['commit'] for result in results.values()]
    usual = max(commits, key=commits.count)
    others = ''.join(f'; the benchmark `{name}` was measured at commit {commit}'
                     for name, commit in zip(results, commits) if commit != usual)
    times = sorted(result['began'] for result in results.values())
    versions = {f'{name} {version}' for result in results.values()
                for name, version in result.get('versions', {}).items() if version}
    # tests/unit/documents.py fails on the path in this warning, which does not exist.
    warning = f'**These figures are placeholders.** `docs/figures/a-real-run` is missing for: {", ".join(gaps)}.\n\n'
    return warning * bool(gaps) + '\n'.join(textwrap.fill(line, 120, subsequent_indent='  ') for line in [
        f'- **Date:** {times[0]} to {times[-1].removeprefix(times[0][:11])} UTC',
        '- **Machine:** ' + each('{processor}, {processors} CPUs, {memory_mib:,} MiB of memory, Linux {kernel}'),
        '- **peerexec:** ' + each('{version}, {build} build, {compiler}') + f', commit {usual}{others}',
        f'- **Other software:** {", ".join(sorted(versions, key=str.lower))}'])


def headlines(found: dict[str, Block]) -> str:
    """Return the table of the README. Each row repeats one panel of the page."""
    lines = ['| benchmark | peerexec | compared with |', '|---|---|---|']
    for name, index, heading, text, rest in [
            ('true', 0, 'short-commands', '{}', ' that do nothing, on one host'),
            ('python', 0, 'python-calls-on-a-remote-host', '{}', ' from Python, remote'),
            ('loops', 0, 'parallel-loops-with-snapshots', 'A C++ loop', ' on one host'),
            ('faults', 2, 'a-killed-or-frozen-worker', 'One of four workers freezes',
             " (Dask's `worker-ttl` at its minimum)"),
            ('files', 0, 'remote-commands-with-files', '{}', ', remote')]:
        for panel in found[name].panels[index:index + 1]:
            medians = {label: median(values, panel.unit) for label, values in panel.rows.items()}
            others = '; '.join(f'{label}: {figure}' for label, figure in medians.items() if RIVAL.match(label))
            lines += [f'| [{text.format(panel.title)}]({PAGE}#{heading}){rest} | {figure} | {others} |'
                      for label, figure in medians.items() if not RIVAL.match(label) and not BASELINE.match(label)]
    return '\n'.join(lines) + '\n'


def tables(results: dict[str, Any]) -> str:
    return '\n\n'.join(table(panels) for block in blocks(results).values()
                       if (panels := [panel for panel in block.panels if panel.rows]))


def replace(path: str, pattern: str, text: str) -> None:
    """Replace what follows the pattern's first group."""
    old = (ROOT / path).read_text(encoding='utf-8')
    if not (match := re.search(pattern, old, re.S | re.M)):
        raise SystemExit(f'{path} has no place for the figures: nothing matches {pattern}')
    (ROOT / path).write_text(old[:match.end(1)] + text + old[match.end():], encoding='utf-8')


def replace_block(name: str, text: str) -> None:
    replace(PAGE, f'(<!-- figures: {name} -->\n).*?(?=<!-- end of figures -->)', f'\n{text}\n\n')


def write(results: dict[str, Any], gaps: list[str]) -> None:
    found = blocks(results)
    texts = {name: block_text(name, block, results) for name, block in found.items()}
    for name, text in {'machine': machine_text(results, gaps), **texts}.items():
        replace_block(name, text)
    replace('README.md', r'(^## Benchmarks\n(?:(?!## |\|)[^\n]*\n)*)(?:\|[^\n]*\n)+', headlines(found))
