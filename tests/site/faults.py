"""tools/manual.sh builds a small manual, and refuses it after each kind of mistake. Writes TAP."""

import pathlib
import shutil
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / 'tests/lib'))
from harness import Tap, run  # noqa: E402

PATH, SECOND_INDEX = pathlib.Path('docs/protocol.md'), pathlib.Path('docs/development.md')
INDEXES = {'docs/README.md': f'# Manual\n\n## For contributors\n\n- [Development]({SECOND_INDEX.name})\n',
           SECOND_INDEX: f'# Development\n\n## Pages\n\n- [Page]({PATH.name})\n'}
PAGE = '# Page\n\n## C++: `px::map ()` and `--a_b <T>`\n\n## Limits\n\n## Limits\n\n'
# what is tested, the end of the page, a further file, the message
CASES = [
    ('anchors are those of GitHub', '[a](#c-pxmap--and---a_b-t) [b](#limits-1) [c](../tools/manual.sh)', None, None),
    ('a broken link', '[a](../tools/none.c)', None, 'the link to ../tools/none.c is broken'),
    ('a broken anchor', '[a](README.md#none)', None, 'the link to index.html#none is broken'),
    ('an image from the network', '![a](https://example.invalid/a.png)', None, 'a.png is broken'),
    ('a page that is not listed', '', 'docs/benchmarks.md', 'docs/README.md does not list benchmarks'),
]


def builds(root):
    for directory in ('packaging/site', 'packaging/reference'):
        shutil.copytree(ROOT / directory, root / directory)
    for directory in ('docs', 'tools'):
        (root / directory).mkdir()
    for name in ('tools/manual.sh', 'tools/install-deps.sh'):
        shutil.copy(ROOT / name, root / name)
    for name, text in INDEXES.items():
        (root / name).write_text(text)
    for what, end, further, message in CASES:
        (root / PATH).write_text(PAGE + end)
        if further:
            (root / further).write_text('# Other\n')
        done = run('sh', root / 'tools/manual.sh')
        yield (done.returncode != 0 and message in done.stderr if message else done.returncode == 0), what, done


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(builds(pathlib.Path(directory)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
