"""The examples of the latest release's manual run unchanged.

    manual_examples.py BUILD_DIRECTORY        writes TAP
    manual_examples.py --freeze RELEASE       writes released/manual/ from a checkout of the release

released/manual/ has the examples of each page, without the prose. If today's page still begins with the same examples,
its own test runs them. This test runs the other pages."""

import dataclasses
import itertools
import pathlib
import shutil
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / 'tests/lib'), str(ROOT / 'tests/cluster/tools')]
import harness  # noqa: E402
import manual  # noqa: E402
import markdown_examples  # noqa: E402

FROZEN = ROOT / 'tests/compat/released/manual'
FOR_USERS = 'coming-from', 'concepts', 'guides', 'reference', 'tutorials'
FENCE = '````'  # longer than those in the files of examples


def steps_of(page):
    """Return the steps that run, without their line numbers."""
    steps = markdown_examples.read(page.read_text(encoding='utf-8')) if page.exists() else []
    return [dataclasses.replace(step, line=0) for step in steps if step.kind != 'not run']


def lines_of(steps):
    """Yield the lines of a page that has only these steps."""
    for (kind, markers), group in itertools.groupby(steps, lambda step: (step.kind, step.markers)):
        if kind == 'command':
            yield from (f'<!-- {marker} -->' for marker in markers)
            yield f'{FENCE}console'
        for step in group:
            if kind == 'command':
                yield from (f'{step.host.replace(markdown_examples.HOSTS[0], "")}$ {step.text}', *step.lines)
            else:
                yield f'<!-- {kind}: {step.text} -->' if step.text else f'<!-- {kind} -->'
            if kind == 'file':
                yield from (FENCE, *step.lines, FENCE)
        if kind == 'command':
            yield FENCE


def freeze(docs):
    shutil.rmtree(FROZEN, ignore_errors=True)
    for page in (page for directory in FOR_USERS for page in docs.glob(f'{directory}/**/*.md')):
        if steps := steps_of(page):
            copy = FROZEN / page.relative_to(docs).with_suffix('.txt')
            copy.parent.mkdir(parents=True, exist_ok=True)
            copy.write_text(''.join(f'{line}\n' for line in lines_of(steps)), encoding='utf-8')
            assert steps_of(copy) == steps, page


def is_still_shown(copy):
    steps = steps_of(copy)
    return steps_of(ROOT / 'docs' / copy.relative_to(FROZEN).with_suffix('.md'))[:len(steps)] == steps


def main():
    if sys.argv[1] == '--freeze':
        return freeze(pathlib.Path(sys.argv[2], 'docs'))
    harness.enter_own_network()
    tap, copies = harness.Tap(), sorted(FROZEN.rglob('*.txt'))
    changed = [copy for copy in copies if not is_still_shown(copy)]
    tap.check(copies, f'the manual still has the examples of {len(copies) - len(changed)} of {len(copies)} pages',
              f'{FROZEN} is empty')
    manual.run_pages(tap, pathlib.Path(sys.argv[1]).resolve(), changed)
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
