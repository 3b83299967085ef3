"""Turn the stored results of speedup.py into the first chart and tables of docs/benchmarks.md."""

from __future__ import annotations

import json
import statistics
import textwrap
from typing import Any

import page_render
from page_render import median, number

RESULTS = page_render.ROOT / 'docs/figures/speedup.json'
CHART = page_render.ROOT / 'docs/figures/bench-speedup.svg'
OURS, SPLIT, LOCAL = 'peerexec', 'fixed split', 'local'
DEFAULTS = {'hosts': '1,2,4,8,16', 'repeats': '3', 'scale': '1'}  # of the options of speedup.py
TITLES = {'tree': ('Task tree', '{:,} queens'), 'loop': ('Loop', '{:,} rows'), 'steps': ('Time steps', '{:,} steps'),
          'bytes': ('16 steps that change 8 MB', '{:,} rounds')}
COMMANDS = {'import': '**Import** of scikit-learn', 'xz': '**xz**, {} files', 'build': '**Build**, {} sources',
            'search': '**Grid search**, {} fits'}
RIVALS = {'xz': 'TaskVine', 'build': 'distcc', 'search': 'Dask'}
INSTALL = {'TaskVine': "install conda-forge's `ndcctools`, and name its Python with `--taskvine`",
           'distcc': "install Debian's `distcc`", 'Dask': 'install `distributed` into the environment of `--python`'}
STYLES = {'ideal': 'stroke="#222" stroke-dasharray="3 3"', SPLIT: 'stroke="#b4b4b4" stroke-width="2.5"',
          OURS: 'stroke="#3d8fd1" stroke-width="2.5"'}
PANEL_WIDTH, LEFT, TOP, SIDE = 245, 50, 58, 175


def stored() -> dict[str, Any]:
    return json.loads(RESULTS.read_text()) if RESULTS.exists() else {}


def programs_in(results: dict[str, Any]) -> dict[str, Any]:
    return {name: result for name, result in results.items() if name not in COMMANDS}


def commands_in(results: dict[str, Any]) -> dict[str, Any]:
    return {name: results[name] for name in COMMANDS if name in results}


def speedups(result: dict[str, Any], system: str, n_hosts: int) -> list[float]:
    """Return the median time of the serial program divided by that of each run; nothing if it was not measured."""
    serial = result['figures'].get(f'seconds|{SPLIT}|1')
    return [statistics.median(serial) / took_s for took_s in result['figures'][f'seconds|{system}|{n_hosts}'] if serial]


def row(result: dict[str, Any], n_hosts: int) -> str:
    def runs(figure: str, system: str = OURS) -> list[float]:
        return result['figures'][f'{figure}|{system}|{n_hosts}']

    ours, split = runs('seconds'), runs('seconds', SPLIT)
    gains = [f'{statistics.median(values):.1f}' if (values := speedups(result, system, n_hosts)) else ''
             for system in (OURS, SPLIT)]
    span = f'{number(min(ours), ours)}–{number(max(ours), ours)}' if len(ours) > 1 else ''
    traffic = [median(runs(figure), 'MB') if n_hosts > 1 else '' for figure in ('sent_mb', 'received_mb')]
    cells = [str(n_hosts), median(ours, 's'), span, gains[0], median(split, 's'), gains[1],
             f'{statistics.median(ours) / statistics.median(split):.2f}', *traffic]
    return f'| {" | ".join(cells)} |'


def table(results: dict[str, Any]) -> str:
    lines = ['| hosts | peerexec | range | speedup | fixed split | speedup | ratio | submitter sends | '
             'a worker receives |', '|---' + '|--:' * 8 + '|']
    for name, result in results.items():
        (title, size), n_runs = TITLES[name], result['repeats']
        lines.append(f'| **{title}**, {size.format(result["size"])}, {n_runs} run{"s" * (n_runs > 1)}' + ' |' * 9)
        lines += [row(result, n_hosts) for n_hosts in result['hosts']]
    return '\n'.join(lines)


def command_rows(name: str, result: dict[str, Any]) -> list[str]:
    """Return a row for each run that a command workload is compared with. Only the first has peerexec's figures."""
    def runs(figure: str, system: str = OURS, n_hosts: int = result['hosts'][-1]) -> list[float]:
        return result['figures'].get(f'{figure}|{system}|{n_hosts}', [])

    ours, n_runs = runs('seconds'), result['repeats']
    others = {RIVALS[name]: runs('seconds', RIVALS[name])} if name in RIVALS else \
        {'one cold worker': runs('seconds', OURS, 2), 'a local import': runs('seconds', LOCAL, 1)}
    own = [f'{COMMANDS[name].format(result["size"])}, {n_runs} run{"s" * (n_runs > 1)}', str(result['hosts'][-1]),
           median(ours, 's'), f'{number(min(ours), ours)}–{number(max(ours), ours)}' if len(ours) > 1 else '']
    load = [median(runs('sent_mb'), 'MB'), median(runs('submitter_received_mb'), 'MB'), median(runs('cpu_s'), 's')]
    rows = []
    for label, times in others.items():
        compared = [median(times, 's'), f'{statistics.median(ours) / statistics.median(times):.2f}'] if times else \
            ['', '']
        rows.append(f'| {" | ".join([*own, label, *compared, *load])} |')
        own, load = [''] * len(own), [''] * len(load)
    return rows


def describe_search(result: dict[str, Any]) -> str:
    busy = [f'{100 * statistics.median(values):.0f} % with {key.split("|")[1]}'
            for key, values in result['figures'].items() if key.startswith('busy|')]
    return f'In the grid search, the hosts are busy with fits for {" and ".join(reversed(busy))}.'


def command_table(results: dict[str, Any]) -> str:
    """Return the table of the command workloads, and a note on each rival that was missing."""
    lines = ['| workload | hosts | peerexec | range | compared with | time | ratio | submitter sends | receives | '
             'its CPU time |', '|---|--:|--:|--:|---' + '|--:' * 5 + '|']
    lines += [line for name, result in results.items() for line in command_rows(name, result)]
    missing = [rival for name, rival in RIVALS.items()
               if name in results and not any(f'|{rival}|' in key for key in results[name]['figures'])]
    return '\n\n'.join(['\n'.join(lines), *map(describe_search, filter(None, [results.get('search')])),
                        *(f'{rival} was not found. To measure it, {INSTALL[rival]}.' for rival in missing)])


def tables(results: dict[str, Any]) -> str:
    return '\n\n'.join(form(own) for form, own in ((table, programs_in(results)), (command_table, commands_in(results)))
                       if own)


def panel(name: str, result: dict[str, Any], left: int) -> list[str]:
    """Draw the speedup against the hosts, on linear scales from zero. A thin line shows the range of the runs."""
    hosts, bottom = result['hosts'], TOP + SIDE
    lines = {system: [speedups(result, system, n_hosts) for n_hosts in hosts] for system in (SPLIT, OURS)}
    highest = max(hosts[-1], *(max(values) for line in lines.values() for values in line))

    def x(n_hosts: float) -> str:
        return f'{left + SIDE * n_hosts / hosts[-1]:.1f}'

    def y(speedup: float) -> str:
        return f'{bottom - SIDE * speedup / highest:.1f}'

    title, size = TITLES[name]
    parts = [f'<text x="{left}" y="{TOP - 12}"><tspan font-weight="bold">{title}</tspan> '
             f'<tspan fill="#555" font-size="11">({size.format(result["size"])})</tspan></text>',
             f'<text x="{left + SIDE // 2}" y="{bottom + 33}" text-anchor="middle">hosts</text>']
    for n in hosts:
        parts += [f'<path d="M{left} {y(n)}h{SIDE}M{x(n)} {TOP}v{SIDE}" stroke="#eee"/>',
                  f'<text x="{x(n)}" y="{bottom + 15}" text-anchor="middle" font-size="11">{n}</text>',
                  f'<text x="{left - 5}" y="{y(n)}" dy="4" text-anchor="end" font-size="11">{n}</text>']
    parts += [f'<path d="M{left} {TOP}v{SIDE}h{SIDE}" fill="none" stroke="#555"/>',
              f'<path d="M{x(1)} {y(1)}L{x(hosts[-1])} {y(hosts[-1])}" {STYLES["ideal"]}/>']
    for system, line in lines.items():
        medians = [statistics.median(values) for values in line]
        points = ' '.join(f'{x(n)},{y(value)}' for n, value in zip(hosts, medians))
        parts.append(f'<polyline points="{points}" fill="none" {STYLES[system]}/>')
        for n, value, values in zip(hosts, medians, line):
            parts += [f'<circle cx="{x(n)}" cy="{y(value)}" r="2" fill="#fff" {STYLES[system]}/>',
                      f'<path d="M{x(n)} {y(min(values))}V{y(max(values))}" stroke="#222"/>']
    last = statistics.median(lines[OURS][-1])
    return [*parts, f'<text x="{left + SIDE + 6}" y="{y(last)}" dy="4" font-size="11">{last:.1f}</text>']


def chart(results: dict[str, Any]) -> str:
    width, height = max(2, len(results)) * PANEL_WIDTH + 20, TOP + SIDE + 42
    parts = [f'<text transform="translate(18 {TOP + SIDE // 2}) rotate(-90)" text-anchor="middle">speedup</text>']
    for index, (label, style) in enumerate(reversed(STYLES.items())):
        parts += [f'<path d="M{LEFT + 115 * index} 14h24" {style}/>',
                  f'<text x="{LEFT + 115 * index + 30}" y="18">{label}</text>']
    for index, (name, result) in enumerate(results.items()):
        parts += panel(name, result, LEFT + index * PANEL_WIDTH)
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{width}" height="{height}" '
                      f'viewBox="0 0 {width} {height}" font-family="sans-serif" font-size="13" fill="#111">',
                      '<rect width="100%" height="100%" fill="#fff"/>', *parts, '</svg>\n'])


def command_lines(results: dict[str, Any]) -> str:
    """Return the command that has measured the results, or one for each workload if their options differ."""
    def options(result: dict[str, Any]) -> str:
        given = {'hosts': ','.join(map(str, result['hosts'])), 'repeats': str(result['repeats']),
                 'scale': f'{result["scale"]:g}'}
        return ''.join(f' --{name} {value}' for name, value in given.items() if value != DEFAULTS[name])

    script = 'sudo python3 bench/scripts/speedup.py build' + ' --python PYTHON' * bool(commands_in(results))
    if len(different := set(map(options, results.values()))) == 1:
        return f'Command: `{script}{"".join(f" --only {name}" for name in commands_in(results))}{different.pop()}`'
    return 'Commands:\n\n' + '\n'.join(f'- `{script} --only {name}{options(result)}`'
                                       for name, result in results.items())


def text(results: dict[str, Any]) -> str:
    """Return the block of the page with the table of either the programs or the command workloads."""
    def each(form: str) -> str:
        return '; '.join(sorted({form.format(day=result['began'][:10], **result['machine'])
                                 for result in results.values()}))

    if not results:
        return 'No results are stored. The option `--page` of `bench/scripts/speedup.py` measures and stores them.'
    software = ', '.join({name: None for result in results.values() for name in result.get('software', [])})
    machine = textwrap.fill(
        f'Measured on {each("{day}")} with peerexec {each("{version}, {build} build, {compiler}, commit {commit}")}. '
        f'The machine: {each("{processor}, {processors} CPUs, Linux {kernel}")}.' +
        f' Other software: {software}.' * bool(software), 120)
    return '\n\n'.join([tables(results), command_lines(results), machine])


def write() -> None:
    results = stored()
    CHART.write_text(chart(programs_in(results)), encoding='utf-8')
    page_render.replace_block('speedup', text(programs_in(results)))
    page_render.replace_block('speedup-commands', text(commands_in(results)))
