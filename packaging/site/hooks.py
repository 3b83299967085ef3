"""The hooks of MkDocs: they collect the pages, name anchors as GitHub does, weight the search, and check all links."""

import collections
import html
import json
import os
import pathlib
import re
import sys
import urllib.parse
from typing import Any

import pages

# The weight of a search hit, by the start of its path. Others have 1. The copies under repository/ are not searched.
# A word in a heading counts 1,000 times as much as one in the text, so design pages need less than 1/1000 to come last.
WEIGHTS = {'design/': 1e-4, 'figures/': 0.1, 'protocol': 0.1, 'reference/api/': 0.3}


def fail_on(faults: list[str]) -> None:
    if faults:
        sys.exit('\n'.join(sorted(set(faults))))


def on_config(config: Any) -> None:
    fail_on(pages.collect(pathlib.Path(config['docs_dir'])))
    config['nav'] = pages.navigation()


def on_page_markdown(markdown: str, config: Any, **_: Any) -> None:
    seen: collections.Counter[str] = collections.Counter()

    def anchor(heading: str, separator: str) -> str:
        name = re.sub(r'[^\w -]', '', heading.lower()).replace(' ', separator)
        seen[name] += 1
        return name if seen[name] == 1 else f'{name}-{seen[name] - 1}'

    config['mdx_configs']['toc']['slugify'] = anchor


def write_search_data(site: pathlib.Path) -> None:
    """Write the file that theme/search/start.js reads."""
    path = site / 'search/search_index.json'
    index = json.loads(path.read_text(encoding='utf-8'))
    keywords = {re.sub(r'(README)?\.md$', lambda end: 'index.html' if end[1] else '.html', place): words
                for place, words in pages.keywords().items()}
    index['docs'] = [entry for entry in index['docs'] if not entry['location'].startswith('repository/')]
    for entry in index['docs']:
        entry['weight'] = next((weight for start, weight in WEIGHTS.items() if entry['location'].startswith(start)), 1)
        if keywords.get(entry['location']):
            entry['tags'] = keywords[entry['location']]
    worker = next(site.glob('assets/javascripts/workers/search.*.js')).read_text(encoding='utf-8')
    script = f'var searchIndex = {json.dumps(index)}, searchWorker = {json.dumps(worker)};\n'
    path.with_name('data.js').write_text(script, encoding='utf-8')
    # Version 9 of the theme loads one of these files: the first from the file system, the second from a web server.
    path.with_suffix('.js').write_text('var __index = searchIndex;\n', encoding='utf-8')
    path.write_text(json.dumps(index), encoding='utf-8')


def broken_links(site: pathlib.Path) -> list[str]:
    """Check the finished HTML, which has the real anchors. Nothing may be loaded from another host."""
    texts = {str(path): path.read_text(encoding='utf-8') for path in site.rglob('*.html')}
    anchors = {path: {'', *re.findall(r' id="([^"]*)"', text)} for path, text in texts.items()}
    faults = []
    for path, text in texts.items():
        for element, link in set(re.findall(r'<(\w+)[^<>]* (?:href|src)="([^"]*)"', text)):
            url = urllib.parse.urlsplit(urllib.parse.unquote(html.unescape(link)))
            target = os.path.normpath(os.path.join(os.path.dirname(path), url.path)) if url.path else path
            is_there = os.path.exists(target) and url.fragment in anchors.get(target, {''})
            if not (element == 'a' if url.scheme else is_there):
                faults.append(f'{os.path.relpath(path, site)}: the link to {link} is broken')
    return faults


def on_post_build(config: Any) -> None:
    site = pathlib.Path(config['site_dir'])
    (site / '404.html').unlink()  # its links work only at the root of a web server
    write_search_data(site)
    fail_on(broken_links(site))
