"""The search of the built manual, typed into its search box in a headless Chromium: the usual terms of the field lead
to the page that explains them, as the first hit. The site is opened from the file system, as a reader does offline.

    search.py HTML_DIRECTORY      writes TAP"""

import json
import pathlib
import re
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / 'lib'))
from browser import Browser  # noqa: E402
from harness import Tap  # noqa: E402

TERMS = {
    'concepts/fault-tolerance': ['fault tolerance', 'heartbeat', 'straggler', 'speculative execution'],
    'concepts/security': ['security'],
    'guides/long-jobs': ['failover', 'replica'],
    'guides/memoization': ['memoize'],
    'guides/data': ['data locality', 'broadcast', 'checkpoint'],
    'guides/purity': ['side effect'],
    'guides/service': ['daemon'],
    'guides/monitoring': ['dashboard'],
    'guides/slurm': ['Slurm'],
    'guides/ssh': ['ssh'],
    'guides/builds': ['distcc'],
    'coming-from/multiprocessing': ['joblib'],
    'reference/configuration': ['environment variable'],
    'benchmarks': ['latency', 'overhead'],
    # These have no keyword in docs/README.md.
    'guides/tasks': ['global variable'],
    'reference/api/job.h': ['px_job_submit'],
}
HITS = '[...document.querySelectorAll (".md-search-result__item > a:first-child")].map ((link) => link.href)'
TYPE = '''{const box = document.querySelector (".md-search__input");
           box.focus (); box.value = %s; box.dispatchEvent (new KeyboardEvent ("keyup"))}'''


def search(page, site, term):
    """Return the pages that are found, best first. The theme shows further ones only after scrolling."""
    page.value(TYPE % '""')
    page.wait(f'{HITS}.length === 0')
    page.value(TYPE % json.dumps(term))
    page.wait(f'{HITS}.length > 0')
    return [link.removeprefix(f'{site.as_uri()}/').partition('.html')[0] for link in page.value(HITS)]


def searches(site):
    with Browser() as page:
        page.look(1280)
        page.open((site / 'index.html').as_uri())
        page.wait('window.component$ !== undefined')  # the theme's script has run
        page.value(TYPE % '""')  # version 9 of the theme builds its index only now
        page.wait('document.querySelector (".md-search-result__meta")?.textContent.includes ("Type to start")')
        for wanted, terms in TERMS.items():
            text = re.search(r'(?s)<article.*</article>', (site / f'{wanted}.html').read_text(encoding='utf-8'))[0]
            for term in terms:
                found = search(page, site, term)
                yield found[0] == wanted, f'"{term}" leads to {wanted}', found
                yield term.lower() in ' '.join(text.lower().split()), f'{wanted} speaks of "{term}"'
        found = search(page, site, 'failover')
        yield not any(name.startswith('design/') for name in found[:3]), 'design pages rank below the manual', found
        yield not page.said, 'the page has logged no error', page.said


def main():
    tap = Tap()
    tap.run(searches(pathlib.Path(sys.argv[1]).resolve()))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
