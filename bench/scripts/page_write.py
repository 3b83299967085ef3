"""Write the results of page.py into docs/benchmarks.md, its charts and README.md.

Each block of a page stands between <!-- figures: NAME --> and <!-- end of figures -->. The rest is never changed."""

from __future__ import annotations

import os
import pathlib
import re
import statistics
import textwrap
from typing import Any

import page_blocks
import page_render
import page_speedup
from page_render import Panel, median

ROOT = pathlib.Path(__file__).resolve().parents[2]
RESULTS, PAGE, README = ROOT / 'docs/figures/benchmarks.json', ROOT / 'docs/benchmarks.md', ROOT / 'README.md'
BLOCK = re.compile(r'(<!-- figures: (\S+) -->\n).*?(?=<!-- end of figures -->)', re.S)
# The rows of the README's table: the block, its panel, and the text around that panel's title.
HEADLINES = [('python-empty', 0, '{} from Python, remote'),
             ('faults', 2, "64 Python calls while one of four workers freezes; Dask's `worker-ttl` is at its minimum"),
             ('loops', 0, 'a C++ loop on one host'),
             ('true', 0, '{} that do nothing, on one host'),
             ('python-arguments', 0, '{}, from Python, remote'),
             ('files', 0, '{}, remote')]


def chart_path(name: str) -> pathlib.Path:
    return ROOT / f'docs/figures/bench-{name}.svg'


def command_text(sections: list[str], results: dict[str, Any]) -> str:
    """Return the line that says how to measure these sections alone."""
    if command := results.get(sections[0], {}).get('command'):
        return f'Command: `build/tools/{command}`'
    return f'Section: `{os.path.commonprefix(sections).rstrip("-")}`'


def block_text(name: str, block: page_blocks.Block, results: dict[str, Any]) -> str:
    chart = [f'![Bar chart](figures/{chart_path(name).name})'] * block.has_chart
    return '\n\n'.join([*chart, page_render.table(block.panels), command_text(block.sections.split(), results)])


def machine_text(results: dict[str, Any]) -> str:
    def each(form: str) -> str:
        return '; '.join(sorted({form.format(**result['machine']) for result in results.values()}))

    commits = [result['machine']['commit'] for result in results.values()]
    usual = max(commits, key=commits.count)
    others = ''.join(f'; commit {other} for ' + ', '.join(f'`{name}`' for name, commit in zip(results, commits)
                                                          if commit == other)
                     for other in sorted(set(commits) - {usual}))
    times = sorted(result['began'] for result in results.values())
    versions = {f'{name} {version}' for result in results.values()
                for name, version in result.get('versions', {}).items() if version}
    return '\n'.join(textwrap.fill(line, 120, subsequent_indent='  ', break_on_hyphens=False) for line in [
        f'- **Date:** {times[0]} to {times[-1].removeprefix(times[0][:11])} UTC',
        '- **Machine:** ' + each('{processor}, {processors} CPUs, {memory_mib:,} MiB of memory, Linux {kernel}'),
        '- **peerexec:** ' + each('{version}, {build} build, {compiler}') + f', commit {usual}{others}',
        f'- **Other software:** {", ".join(sorted(versions, key=str.lower))}'])


def verdict(ours: list[float], theirs: list[float]) -> str:
    """Compare two times in words."""
    if page_render.is_tie(ours, theirs):
        return 'a tie'
    if statistics.median(ours) < statistics.median(theirs):
        return f'{page_render.ratio(theirs, ours)} times as fast'
    return f'{page_render.ratio(ours, theirs)} times as slow'


def headline(text: str, panel: Panel) -> str:
    ours, rivals = next(iter(panel.rows.values())), page_render.compared(panel)
    cells = [text.format(panel.title), median(ours, panel.unit),
             '; '.join(f'{label}: {median(theirs, panel.unit)}' for label, theirs in rivals.items()),
             '; '.join(verdict(ours, theirs) for theirs in rivals.values())]
    return f'| {" | ".join(cells)} |'


def headlines(blocks: dict[str, page_blocks.Block]) -> str:
    return '\n'.join(['| benchmark | peerexec | fastest other tool | peerexec is |', '|---|--:|---|---|', *(
        headline(text, blocks[name].panels[index]) for name, index, text in HEADLINES)])


def filled(path: pathlib.Path, texts: dict[str, str]) -> str:
    """Return a page with these texts in its blocks."""
    old = path.read_text(encoding='utf-8')
    if odd := sorted(set(texts) ^ {match[2] for match in BLOCK.finditer(old)}):
        raise SystemExit(f'{path}: these blocks are missing or unknown: {", ".join(odd)}; each block needs the lines '
                         '<!-- figures: NAME --> and <!-- end of figures -->')
    return BLOCK.sub(lambda match: f'{match[1]}\n{texts[match[2]]}\n\n', old)


def files(results: dict[str, Any]) -> dict[pathlib.Path, str]:
    """Return the text of every file that shows the results."""
    blocks, workloads = page_blocks.blocks(results), page_speedup.workloads_in(results)
    programs, commands = page_speedup.programs_in(workloads), page_speedup.commands_in(workloads)
    texts = {name: block_text(name, block, results) for name, block in blocks.items()}
    for name, table in {'speedup-programs': page_speedup.tables(programs), 'bytes': page_speedup.bytes_table(results),
                        'speedup-trees': page_speedup.tables(page_speedup.shapes_in(workloads)),
                        'speedup-commands': page_speedup.tables(commands)}.items():
        sections = ['speedup-queens', name] if name == 'speedup-programs' else [name]
        texts[name] = f'{table}\n\n{command_text(sections, results)}'
    texts['speedup-chart'] = f'![Speedup against the number of hosts](figures/{chart_path("speedup").name})'
    return {PAGE: filled(PAGE, {'machine': machine_text(results), **texts}),
            README: filled(README, {'speedup': page_speedup.headline(programs), 'headlines': headlines(blocks)}),
            chart_path('speedup'): page_speedup.chart(programs),
            **{chart_path(name): page_render.chart(block.panels) for name, block in blocks.items() if block.has_chart}}


def write(results: dict[str, Any]) -> None:
    for path, text in files(results).items():
        path.write_text(text, encoding='utf-8')
