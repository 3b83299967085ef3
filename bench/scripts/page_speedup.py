"""Turn the results of speedup.py into tables, a chart and the README's sentence."""

from __future__ import annotations

import statistics
import textwrap
from typing import Any

from page_render import count_runs, median, ratio, span

OURS, SPLIT, LOCAL, KILLED = 'peerexec', 'fixed split', 'local', 'peerexec with killed hosts'
BYTES_STEPS, BYTES_MB, SLOWDOWN = 16, 8, 10  # of bench/speedup/relax.c, and of the hosts
TITLES = {'tree': ('Task tree', '{:,} queens'), 'loop': ('Loop', '{:,} rows'), 'steps': ('Time steps', '{:,} steps'),
          'bytes': ('16 steps that change 8 MB', '{:,} rounds')}
SHAPES = {'list': 'List', 'comb': 'Comb', 'lopsided': 'Lopsided tree', 'unbalanced': 'Unbalanced tree',
          'deep': 'Deep search'}
COMMANDS = {'import': '**Import** of scikit-learn', 'xz': '**xz**, {} files', 'build': '**Build**, {} sources',
            'search': '**Grid search**, {} fits'}
RIVALS = {'xz': 'TaskVine', 'build': 'distcc', 'search': 'Dask'}
INSTALL = {'TaskVine': "install conda-forge's `ndcctools`, and name its Python with `--taskvine`",
           'distcc': "install Debian's `distcc`", 'Dask': 'install `distributed` into the environment of `--python`'}
STYLES = {'ideal': 'stroke="#222" stroke-dasharray="3 3"', SPLIT: 'stroke="#b4b4b4" stroke-width="2.5"',
          OURS: 'stroke="#3d8fd1" stroke-width="2.5"'}
PANEL_WIDTH, LEFT, TOP, SIDE = 245, 50, 58, 175


def workloads_in(sections: dict[str, Any]) -> dict[str, Any]:
    """Return the results of speedup.py among those of page.py, except those of the workload "bytes"."""
    return {name: result
            for section in ('speedup-programs', 'speedup-queens', 'speedup-trees', 'speedup-commands')
            for name, result in sections.get(section, {}).get('workloads', {}).items()}


def programs_in(results: dict[str, Any]) -> dict[str, Any]:
    return {name: result for name, result in results.items() if name in TITLES}


def shapes_in(results: dict[str, Any]) -> dict[str, Any]:
    return {name: results[name] for name in SHAPES if name in results}


def commands_in(results: dict[str, Any]) -> dict[str, Any]:
    return {name: results[name] for name in COMMANDS if name in results}


def speedups(result: dict[str, Any], system: str, n_hosts: int) -> list[float]:
    """Return the median time of the serial program divided by that of each run; nothing if it was not measured."""
    serial = result['figures'].get(f'seconds|{SPLIT}|1')
    return [statistics.median(serial) / took_s for took_s in result['figures'][f'seconds|{system}|{n_hosts}'] if serial]


def speedup_text(result: dict[str, Any], system: str, n_hosts: int) -> str:
    serial = result['figures'].get(f'seconds|{SPLIT}|1')
    return ratio(serial, result['figures'][f'seconds|{system}|{n_hosts}']) if serial else ''


def row(result: dict[str, Any], n_hosts: int) -> str:
    def runs(figure: str, system: str = OURS) -> list[float]:
        return result['figures'][f'{figure}|{system}|{n_hosts}']

    ours, split = runs('seconds'), runs('seconds', SPLIT)
    traffic = [median(runs(figure), 'MB') if n_hosts > 1 else '' for figure in ('sent_mb', 'received_mb')]
    cells = [str(n_hosts), median(ours, 's'), span(ours), speedup_text(result, OURS, n_hosts), median(split, 's'),
             speedup_text(result, SPLIT, n_hosts), ratio(ours, split), *traffic]
    return f'| {" | ".join(cells)} |'


def table(results: dict[str, Any]) -> str:
    lines = ['| hosts | peerexec | range | speedup | fixed split | speedup | ratio | submitter sends | '
             'a worker receives |', '|---' + '|--:' * 8 + '|']
    for name, result in results.items():
        title, size = TITLES[name]
        lines.append(f'| **{title}**, {size.format(result["size"])}, {count_runs(result["repeats"])}' + ' |' * 9)
        lines += [row(result, n_hosts) for n_hosts in result['hosts']]
    return '\n'.join(lines)


def shape_table(results: dict[str, Any]) -> str:
    """Return a row for each irregular tree, and one more for its runs in which hosts were killed."""
    lines = ['| tree | hosts | peerexec | range | compared with | time | ratio | work / serial work |',
             '|---|--:|--:|--:|---' + '|--:' * 3 + '|']
    for name, result in results.items():
        n_hosts, figures = result['hosts'][-1], result['figures']
        for system, other, label in (OURS, SPLIT, SPLIT), (KILLED, OURS, 'no faults'):
            if not (ours := figures.get(f'seconds|{system}|{n_hosts}')):
                continue
            theirs, killed = figures[f'seconds|{other}|{n_hosts}'], figures.get(f'killed|{system}|{n_hosts}')
            cells = [f'**{SHAPES[name]}**, {result["size"]:,} leaves, {count_runs(result["repeats"])}',
                     f'{n_hosts}, {min(killed)} killed' if killed else str(n_hosts), median(ours, 's'), span(ours),
                     label, median(theirs, 's'), ratio(ours, theirs), median(figures[f'work|{system}|{n_hosts}'], '')]
            lines.append(f'| {" | ".join(cells)} |')
    return '\n'.join(lines)


def bytes_table(sections: dict[str, Any]) -> str:
    """Return a row for each run of the workload "bytes" among the results of page.py; nothing if there is none."""
    rows = []
    for section in sections.values():
        if not (result := section.get('workloads', {}).get('bytes')):
            continue
        n_hosts = result['hosts'][-1]
        serial, ours = ([took_s / SLOWDOWN for took_s in result['figures'][key]]
                        for key in (f'seconds|{SPLIT}|1', f'seconds|{OURS}|{n_hosts}'))
        each_ms = [1000 * took_s / BYTES_STEPS / BYTES_MB for took_s in serial]
        rows.append(f'| {median(each_ms, "ms")} | {median(serial, "s")} | {n_hosts} | {median(ours, "s")} | '
                    f'{ratio(serial, ours)} |')
    head = ['| computation for each changed megabyte | serial | hosts | peerexec | speedup |', '|--:' * 5 + '|']
    return '\n'.join(head + rows) if rows else ''


def headline(results: dict[str, Any]) -> str:
    """Return the README's sentence on the speedup of the three programs."""
    n_hosts = results['tree']['hosts'][-1]
    tree, loop, steps = (speedup_text(results[name], OURS, n_hosts) for name in ('tree', 'loop', 'steps'))
    return textwrap.fill(f'**On {n_hosts} emulated hosts, a tree of recursive tasks runs {tree} times as fast as the '
                         f'serial program, a loop {loop} times, and a simulation with short time steps {steps} '
                         'times.**', 120)


def command_rows(name: str, result: dict[str, Any]) -> list[str]:
    """Return a row for each run that a command workload is compared with. Only the first has peerexec's figures."""
    def runs(figure: str, system: str = OURS, n_hosts: int = result['hosts'][-1]) -> list[float]:
        return result['figures'].get(f'{figure}|{system}|{n_hosts}', [])

    ours, n_runs = runs('seconds'), result['repeats']
    others = {RIVALS[name]: runs('seconds', RIVALS[name])} if name in RIVALS else \
        {'one cold worker': runs('seconds', OURS, 2), 'a local import': runs('seconds', LOCAL, 1)}
    own = [f'{COMMANDS[name].format(result["size"])}, {count_runs(n_runs)}', str(result['hosts'][-1]),
           median(ours, 's'), span(ours)]
    load = [median(runs('sent_mb'), 'MB'), median(runs('submitter_received_mb'), 'MB'), median(runs('cpu_s'), 's')]
    rows = []
    for label, times in others.items():
        compared = [median(times, 's'), ratio(ours, times)] if times else ['', '']
        rows.append(f'| {" | ".join([*own, label, *compared, *load])} |')
        own, load = [''] * len(own), [''] * len(load)
    return rows


def describe_search(result: dict[str, Any]) -> str:
    busy = [f'{100 * statistics.median(values):.0f} % with {key.split("|")[1]}'
            for key, values in result['figures'].items() if key.startswith('busy|')]
    return f'In the grid search, the hosts are busy with fits for {" and ".join(reversed(busy))}.'


def missing_rivals(results: dict[str, Any]) -> list[str]:
    return [rival for name, rival in RIVALS.items()
            if name in results and not any(f'|{rival}|' in key for key in results[name]['figures'])]


def command_table(results: dict[str, Any]) -> str:
    """Return the table of the command workloads, and a note on each rival that was missing."""
    lines = ['| workload | hosts | peerexec | range | compared with | time | ratio | submitter sends | receives | '
             'its CPU time |', '|---|--:|--:|--:|---' + '|--:' * 5 + '|']
    lines += [line for name, result in results.items() for line in command_rows(name, result)]
    return '\n\n'.join(['\n'.join(lines), *map(describe_search, filter(None, [results.get('search')])),
                        *(f'{rival} was not found. To measure it, {INSTALL[rival]}.'
                          for rival in missing_rivals(results))])


def tables(results: dict[str, Any]) -> str:
    forms = (table, programs_in(results)), (shape_table, shapes_in(results)), (command_table, commands_in(results))
    return '\n\n'.join(form(own) for form, own in forms if own)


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
    return [*parts, f'<text x="{left + SIDE + 6}" y="{y(last)}" dy="4" font-weight="bold">'
            f'{speedup_text(result, OURS, hosts[-1])}</text>']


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
