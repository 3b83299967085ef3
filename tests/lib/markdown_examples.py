"""Read the examples of a Markdown page, and compare what a command printed with what the page shows.

docs/CONTRIBUTING.md describes the markers. This module starts no process."""

import dataclasses
import pathlib
import re

HOSTS = 'host-a', 'host-b', 'host-c'
PROMPT = re.compile(rf'({"|".join(HOSTS)})?\$ (.*)')
FENCE = re.compile(r'( *)(`{3,}|~{3,}) *([\w+-]*)[^`]*')
LIST_ITEM = re.compile(r'( *)(?:[-*+]|\d+\.) ')
MARKER = re.compile(r'(file|not run|setup|needs|cluster|opencl|slurm|varies|unordered|eventually)(?::\s*(.*))?', re.S)
REPOSITORY_FILE = re.compile(r'[\w-]+(?:/[\w.-]+)+')
OF_BLOCKS = 'file', 'not run', 'varies', 'unordered', 'eventually'  # the other markers are steps by themselves
WITH_TEXT = 'file', 'not run', 'setup', 'needs'
ANY = '...'
# A hexadecimal id, or a number. The unit of a time or size changes with the number, and so does the width of a column.
UNIT = r'(?: ?(?:[num]?s|[kKMG]i?B|B)\b)'
VARYING = re.compile(rf'(\b(?:0x)?(?=[a-f]*\d)[0-9a-f]{{4,}}\b(?![.,]\d){UNIT}?|\d+(?:[.,]\d+)*{UNIT}?| +)')
VALUE = rf'(?:0x)?[0-9a-f]+(?:[.,]\d+)*{UNIT}?'


@dataclasses.dataclass
class Step:
    line: int
    kind: str  # 'command', 'error', or the name of a marker
    text: str  # the command, the message, or what follows the marker's colon
    lines: list = dataclasses.field(default_factory=list)  # the command's output, or the file's content
    host: str = HOSTS[0]
    markers: tuple = ()


def commands(first_line, lines, markers):
    """Return the steps of a console block."""
    steps, continues = [], False
    for number, line in enumerate(lines, first_line):
        prompt = PROMPT.fullmatch(line)
        if continues:
            steps[-1].text += f'\n{line}'
        elif prompt:
            steps.append(Step(number, 'command', prompt[2], host=prompt[1] or HOSTS[0], markers=tuple(markers)))
        elif steps:
            steps[-1].lines.append(line)
        else:
            break
        continues = (continues or bool(prompt)) and line.endswith('\\')
    return steps or [Step(first_line, 'error', f'a console block must begin with "$ " or with "{HOSTS[1]}$ "')]


def block_steps(number, language, lines, markers):
    if 'not run' in markers:
        return [Step(number, 'not run', markers['not run'])]
    if 'file' in markers:
        return [Step(number, 'file', markers['file'], lines)]
    if language == 'console':
        return commands(number + 1, lines, markers)
    if language == 'text' and not markers:
        return []
    return [Step(number, 'error', 'this code block is not tested: make it a console or text block, or put '
                                  '<!-- file: NAME --> or <!-- not run: REASON --> before it')]


def pieces(text):
    """Yield the line number, kind and content of each fenced block, comment and other line."""
    lines = enumerate(text.splitlines(), 1)
    for number, line in lines:
        if fence := FENCE.fullmatch(line):
            body = []
            for _, line in lines:
                if line.strip() == fence[2]:
                    yield number, 'block', (fence[3], body)
                    break
                body.append(line.removeprefix(fence[1]))
            else:
                yield number, 'error', 'this code block does not end'
        elif line.lstrip().startswith('<!--'):
            while '-->' not in line and (more := next(lines, None)):
                line += f'\n{more[1]}'
            comments = re.findall(r'<!--(.*?)-->', line, flags=re.S)
            yield from ((number, 'comment', comment.strip()) for comment in comments)
            if not comments:
                yield number, 'error', 'this comment does not end'
        else:
            yield number, 'line', line


def read(text):
    """Return the steps of a page, in order. A mistake in the page is a step of the kind 'error'."""
    steps, markers = [], {}
    depth, is_in_paragraph = 0, False  # the number of open lists
    for number, kind, content in [*pieces(text), (len(text.splitlines()), 'line', 'the end')]:
        if kind == 'error':
            steps.append(Step(number, kind, content))
        elif kind == 'block':
            steps += block_steps(number, *content, markers)
            markers = {}
        elif kind == 'comment' and REPOSITORY_FILE.fullmatch(content):
            markers['file'] = pathlib.PurePath(content).name
        elif kind == 'comment' and (marker := MARKER.fullmatch(content)):
            if marker[1] in WITH_TEXT and not marker[2]:
                steps.append(Step(number, 'error', f'the marker "{marker[1]}" needs a colon and a text'))
            elif marker[1] in OF_BLOCKS:
                markers[marker[1]] = ' '.join((marker[2] or '').split())
            else:
                steps.append(Step(number, marker[1], marker[2] or ''))
        elif kind == 'line' and content.strip():
            if markers:
                steps.append(Step(number, 'error', f'no code block follows the marker "{next(iter(markers))}"'))
                markers = {}
            indent = len(content.expandtabs(4)) - len(content.expandtabs(4).lstrip())
            if not is_in_paragraph and indent >= 4 * (depth + 1):
                steps.append(Step(number, 'error', 'this code block is indented: use a fenced block'))
            elif LIST_ITEM.match(content):
                depth = indent // 4 + 1
            elif not is_in_paragraph:
                depth = min(depth, (indent + 3) // 4)
        is_in_paragraph = kind == 'line' and bool(content.strip()) and not content.startswith('#')
    return steps


def tidy(lines):
    """Remove the differences that a reader cannot see."""
    lines = [line.rstrip().rsplit('\r', 1)[-1].expandtabs() for line in lines]
    while lines and not lines[-1]:
        lines.pop()
    return lines


def pattern(line, varies):
    def literal(text):
        parts = VARYING.split(text) if varies else [text]
        return ''.join(re.escape(part) if n % 2 == 0 else ' +' if part.isspace() else VALUE
                       for n, part in enumerate(parts))

    return re.compile(' *' * varies + '.*'.join(map(literal, (line.lstrip() if varies else line).split(ANY))))


def compare_in_order(wanted, printed):
    """`wanted` has a pattern for each line, and None for any number of lines."""
    def with_skips(positions):
        for at, line in enumerate(wanted):
            if line is None and at in positions:
                positions.add(at + 1)
        return positions

    positions = with_skips({0})
    for line in printed:
        positions = with_skips({at + (wanted[at] is not None) for at in positions - {len(wanted)}
                                if wanted[at] is None or wanted[at].fullmatch(line)})
    return len(wanted) in positions, bool(positions)


def compare_in_any_order(wanted, printed):
    """Give each pattern a line of its own, by augmenting paths."""
    owners = {}

    def assign(one, seen):
        for at, line in enumerate(printed):
            if at not in seen and one.fullmatch(line):
                seen.add(at)
                if at not in owners or assign(owners[at], seen):
                    owners[at] = one
                    return True
        return False

    found = all(assign(one, set()) for one in wanted if one)
    return found and (None in wanted or len(owners) == len(printed)), True


def compare(step, printed, may_continue=False):
    """Return whether this output is what the page shows, and whether further output could still make it so."""
    wanted = [None if line.strip() == ANY else pattern(line, 'varies' in step.markers) for line in tidy(step.lines)]
    method = compare_in_any_order if 'unordered' in step.markers else compare_in_order
    return method(wanted + [None] * may_continue, tidy(printed.split('\n')))
