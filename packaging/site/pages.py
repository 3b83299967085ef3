"""Collects the pages of the site: docs/README.md, and everything that links lead to from there.

The lists of docs/README.md and docs/development.md are the navigation, and their bold words are keywords for the
search. A link that leaves docs/ leads to a copy of its target under repository/, and a link to a public header leads to
a page made by api.py."""

import os
import pathlib
import re
import shutil
from typing import Any

import api

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS, HEADERS = ROOT / 'docs', ROOT / 'include/peerexec'
INDEX, CONTRIBUTORS_INDEX = DOCS / 'README.md', ROOT / 'docs/development.md'
IMAGES = ('.png', '.svg')
LANGUAGES = {'.c': 'c', '.h': 'c', '.cpp': 'cpp', '.hpp': 'cpp', '.py': 'python', '.sh': 'sh'}
FENCE_OR_COMMENT = re.compile(r'(^ *(`{3,}).*?^ *\2$|^<!--.*?-->$)', re.M | re.S)
CODE_OR_LINK = re.compile(r'(`+)(?s:.+?)\1|\]\((?![a-z]+:)([^)#\s]+)')
ENTRY = re.compile(r'^( *)- \[(.+?)\]\(([^)#]+)\)(.*(?:\n +[^- ].*)*)', re.M)


def place_of(source: pathlib.Path) -> str:
    """Return the path of a file or directory of the repository among the pages of the site."""
    if source.parent == HEADERS and source.match('*.h*'):
        return f'reference/api/{source.name}.md'
    place = source.relative_to(DOCS) if DOCS in source.parents else 'repository' / source.relative_to(ROOT)
    return str(place) if source.suffix in ('.md', *IMAGES) else f'{place}.md'


def target_of(source: pathlib.Path, link: str) -> pathlib.Path:
    target = (source.parent / link).resolve()
    return target / 'README.md' if (target / 'README.md').exists() else target


def markdown_of(source: pathlib.Path) -> str:
    if source.parent == HEADERS and source.match('*.h*'):
        return api.page(source)
    title = f'# {source.relative_to(ROOT)}\n\n'
    if source.is_dir():
        names = sorted(path.name for path in source.iterdir() if path.name != '__pycache__')
        return title + ''.join(f'- [`{name}`]({source.name}/{name})\n' for name in names)
    text = source.read_text(encoding='utf-8')
    return text if source.suffix == '.md' else f'{title}`````{LANGUAGES.get(source.suffix, "text")}\n{text}\n`````\n'


def is_in_table(match: re.Match[str]) -> bool:
    return match.string.startswith('|', match.string.rfind('\n', 0, match.start()) + 1)


def as_on_github(prose: str) -> str:
    """Adapt the text where Python-Markdown is stricter than GitHub: lists, and | in the code of a table."""
    prose = re.sub(r'^[^-\s].*\n(?=- |1\. )', r'\g<0>\n', prose, flags=re.M)
    prose = re.sub(r'^ {2,3}(?=- )', '    ', prose, flags=re.M)
    return re.sub('`.+?`', lambda code: code[0].replace('\\|', '|') if is_in_table(code) else code[0], prose)


def convert(source: pathlib.Path, targets: list[pathlib.Path], faults: list[str]) -> str:
    """Return a page with links that work in the site, and append what they lead to to `targets`."""
    def relink(match: re.Match[str]) -> str:
        if not match[2]:
            return match[0]
        target = target_of(source, match[2])
        if not target.exists() or ROOT not in target.parents:
            faults.append(f'{source.relative_to(ROOT)}: the link to {match[2]} is broken')
            return '](#'
        targets.append(target)
        return '](' + os.path.relpath(place_of(target), os.path.dirname(place_of(source)) or '.')

    parts = FENCE_OR_COMMENT.split(markdown_of(source))
    prose = [CODE_OR_LINK.sub(relink, as_on_github(text)) for text in parts[::3]]
    blocks = [block if fence else '' for block, fence in zip(parts[1::3], parts[2::3])]
    return ''.join(text + block for text, block in zip(prose, blocks + ['']))


def index_text() -> str:
    return '\n'.join(path.read_text(encoding='utf-8') for path in (INDEX, CONTRIBUTORS_INDEX))


def keywords() -> dict[str, list[str]]:
    """Return the keywords of each page that docs/README.md lists."""
    return {place_of(target_of(INDEX, link)): re.findall(r'\*\*(.+?)\*\*', ' '.join(text.split()))
            for _, _, link, text in ENTRY.findall(index_text())}


def navigation() -> list[dict[str, Any]]:
    """Return a section for each heading of docs/README.md, and a subsection for each nested list."""
    sections: list[dict[str, Any]] = [{'Overview': 'README.md'}]
    parts = re.split(r'^## (.*)', index_text(), flags=re.M)
    for heading, text in zip(parts[1::2], parts[2::2]):
        groups: list[list[dict[str, str]]] = []
        for indent, title, link, _ in ENTRY.findall(text):
            if not indent:
                groups.append([])
            groups[-1].append({title.replace('`', ''): place_of(target_of(INDEX, link))})
            if target_of(INDEX, link) == ROOT / 'docs/reference/api.md':
                groups[-1] += [{path.name: place_of(path)} for path in sorted(HEADERS.glob('*.h*'))]
        sections.append({heading: [{title: group} if len(group) > 1 else group[0]
                                   for group in groups for title in group[0]]})
    return sections


def collect(directory: pathlib.Path) -> list[str]:
    """Write all pages into `directory`, and return the faults that were found."""
    listed = {'README.md', *keywords()}
    faults = [f'docs/README.md does not list {place_of(path)}' for path in sorted(DOCS.rglob('*.md'))
              if place_of(path) not in listed]
    shutil.rmtree(directory)
    sources = [INDEX, *sorted(HEADERS.glob('*.h*'))]
    for source in sources:  # the list grows
        place = directory / place_of(source)
        if not place.exists():
            place.parent.mkdir(parents=True, exist_ok=True)
            is_image = source.suffix in IMAGES
            place.write_bytes(source.read_bytes() if is_image else convert(source, sources, faults).encode())
    return faults
