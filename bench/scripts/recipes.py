"""Measure the milliseconds for a recipe of make under peer-sh and under /bin/sh. Hosts are network namespaces.

    recipes.py BUILD [--repeats N]

The other host sees none of the files."""

import os
import pathlib
import shlex
import signal
import sys
import tempfile
import time
from typing import Any

import page_section

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'tests/lib'))
import harness  # noqa: E402

N_RECIPES = 100


def recipe_ms(work: pathlib.Path, host: Any, shell: str, recipe: str) -> float:
    targets = [f'{number}.out' for number in range(N_RECIPES)]
    (work / 'Makefile').write_text(f'all: {" ".join(targets)}\n%.out:\n\t{recipe}\n')
    began = time.monotonic()
    harness.run('make', '-rs', f'SHELL={shell}', host=host, cwd=work, check=True)
    took_s = time.monotonic() - began
    for name in targets:
        (work / name).unlink()
    return 1000 * took_s / N_RECIPES


def main() -> None:
    options, figures = page_section.parser(__doc__).parse_args(), page_section.Figures()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        scratch, here = pathlib.Path(directory), lan.host()
        (work := scratch / 'work').mkdir()
        (work / 'input').write_text('text\n')
        key = '--key', scratch / 'key'
        harness.run(options.build / 'tools/peerd', '--new-key', key[1], check=True)
        with harness.workers(options.build, scratch, [harness.Masked(lan.host(), work)], *key, slots=2) as peers:
            shell = shlex.join(map(str, [options.build / 'tools/peer-sh', *key, '--join', peers[0].address, '-j', 1]))

            def compare(panel: str, recipe: str) -> None:
                """The two shells take turns, so that a change of the load affects both."""
                for _ in range(options.repeats):
                    for row, each in ('peer-sh', shell), ('/bin/sh', '/bin/sh'):
                        figures.add(panel, row, recipe_ms(work, here, each, recipe))

            try:
                compare('A quick command that needs no slot', 'echo > $@')
                compare('Copying a small file, locally', 'cat input > $@')
                os.mkfifo(gate := scratch / 'gate')
                with harness.start(*shlex.split(shell), '-c', f'cat {gate}', host=here), gate.open('w'):
                    compare('Copying a small file, remotely', 'cat input > $@')  # the local slot is taken
            finally:
                harness.signal_all(harness.dispatchers(), signal.SIGTERM)
    figures.write(options.json)


if __name__ == '__main__':
    main()
