"""Format the figures of the benchmark page: digits, ratios, tables and bar charts."""

from __future__ import annotations

import html
import re
import statistics
from typing import NamedTuple

RIVAL = re.compile('OpenMP|oneTBB|Lace|libfork|libzmq|Dask|Ray|TaskVine|xargs|GNU|distcc|ProcessPool')
BASELINE = re.compile('(?i)serial|ideal|radix|gcc|one TLS|one local|one transfer|plain OpenCL|/bin/sh|best of')
WIDTH, LABEL_WIDTH, BAR_WIDTH, ROW_HEIGHT = 400, 160, 155, 21
TIE, NOISY_TIE = 1.05, 1.1  # medians within these factors count as equal; the second if their ranges overlap
Rows = dict[str, list[float]]  # the values of all runs, by label


class Panel(NamedTuple):
    """Rows that are compared with each other, and share a scale in the chart."""
    title: str
    unit: str
    rows: Rows
    better: str = 'lower'
    is_count: bool = False  # the values are exact, and are not rounded


def number(value: float, runs: list[float]) -> str:
    """Format a value with the digits that the range of the runs supports: its last digit has the place of the first
    digit of half the range. It has two or three significant digits, and two if there is only one run."""
    def place(amount: float) -> int:
        return int(f'{amount:e}'.partition('e')[2])

    if not value:
        return '0'
    error = (max(runs) - min(runs)) / 2
    first = place(float(f'{value:.{2 if len(runs) == 1 else 3}g}'))  # 0.9996 counts as 1.00
    last = first - 1 if len(runs) == 1 or error and place(error) > first - 2 else first - 2
    return f'{round(value, -last):,.{max(0, -last)}f}'


def median(values: list[float], unit: str) -> str:
    return f'{number(statistics.median(values), values)} {unit}'.strip()


def span(values: list[float]) -> str:
    return f'{number(min(values), values)}–{number(max(values), values)}' if len(values) > 1 else ''


def printed(values: list[float]) -> list[float]:
    """Return the smallest value, the median and the largest value, as a table shows them."""
    return [float(number(value, values).replace(',', ''))
            for value in (min(values), statistics.median(values), max(values))]


def quotients(ours: list[float], theirs: list[float]) -> list[float]:
    """Return the smallest quotient of two runs, that of the medians, and the largest; or only that of two single runs.

    They divide the printed figures, so that a reader who divides two rows gets the ratio that stands below them."""
    found = [mine / their for mine, their in zip(printed(ours), reversed(printed(theirs)))]
    return found if len(ours) > 1 or len(theirs) > 1 else found[1:2]


def ratio(ours: list[float], theirs: list[float]) -> str:
    return median(quotients(ours, theirs), '')


def is_tie(ours: list[float], theirs: list[float]) -> bool:
    limit = NOISY_TIE if min(ours) <= max(theirs) and min(theirs) <= max(ours) else TIE
    return 1 / limit < statistics.median(ours) / statistics.median(theirs) < limit


def compared(panel: Panel) -> Rows:
    """Return the rows that the first row is divided by: the best rival, or else the first baseline, and also the best
    rival that encrypts."""
    (label, _), *others = panel.rows.items()
    rivals = sorted((row for row in others if RIVAL.match(row[0])), key=lambda row: statistics.median(row[1]),
                    reverse=panel.better == 'higher')
    candidates = rivals or [row for row in others if BASELINE.match(row[0])]
    if not candidates or RIVAL.match(label) or BASELINE.match(label) or min(candidates[0][1]) <= 0:
        return {}
    return dict(candidates[:1] + [row for row in rivals if row[0].endswith('+TLS')][:1])


def count_runs(n: int) -> str:
    return f'{n} run{"s" * (n > 1)}'


def table(panels: list[Panel]) -> str:
    """A panel's title has the number of runs of its first row. A row with another number says so."""
    lines = ['| | median | range |', '|---|--:|--:|']
    for panel in panels:
        first, ours = next(iter(panel.rows.items()))
        lines.append(f'| **{panel.title}**, {count_runs(len(ours))} | | |')
        for label, values in panel.rows.items():
            note = f' ({count_runs(len(values))})' if len(values) != len(ours) and 'computed' not in label else ''
            middle, spread = median(values, panel.unit), span(values)
            if panel.is_count:
                middle, spread = f'{statistics.median(values):g}', spread and f'{min(values):g}–{max(values):g}'
            lines.append(f'| {label}{note} | {middle} | {spread} |')
        for label, theirs in compared(panel).items():
            tie, spread = ', a tie' * is_tie(ours, theirs), span(quotients(ours, theirs))
            lines.append(f'| *ratio: {first} / {label}{tie}* | *{ratio(ours, theirs)}* | {spread and f"*{spread}*"} |')
    return '\n'.join(lines)


def chart(panels: list[Panel]) -> str:
    """Draw a bar for each median, on a linear scale from zero, and a line from the smallest to the largest value."""
    def plain(markdown: str) -> str:
        return html.escape(markdown.replace('`', ''))

    parts, y = [], 0
    for panel in panels:
        y += ROW_HEIGHT + 4
        parts.append(f'<text x="6" y="{y}"><tspan font-weight="bold">{plain(panel.title)}</tspan> '
                     f'<tspan fill="#555" font-size="11">({panel.better} is better)</tspan></text>')
        scale = BAR_WIDTH / (max(max(values) for values in panel.rows.values()) or 1)
        for label, values in panel.rows.items():
            y += ROW_HEIGHT
            colour = '#b4b4b4' if BASELINE.match(label) else '#e69f00' if RIVAL.match(label) else '#3d8fd1'
            low, high = (LABEL_WIDTH + scale * value for value in (min(values), max(values)))
            parts += [f'<text x="{LABEL_WIDTH - 6}" y="{y}" text-anchor="end" '
                      f'font-size="{min(13, 270 // len(label))}">{plain(label)}</text>',
                      f'<rect x="{LABEL_WIDTH}" y="{y - 12}" width="{max(1, scale * statistics.median(values)):.1f}" '
                      f'height="15" fill="{colour}"/>',
                      f'<path d="M{low:.1f} {y - 4.5}H{high:.1f}" stroke="#222"/>',
                      f'<text x="{high + 5:.1f}" y="{y}">{median(values, panel.unit)}</text>']
        y += 6
    return '\n'.join([f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y + 6}" '
                      f'viewBox="0 0 {WIDTH} {y + 6}" font-family="sans-serif" font-size="13" fill="#111">',
                      '<rect width="100%" height="100%" fill="#fff"/>', *parts, '</svg>\n'])
