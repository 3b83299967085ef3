"""The cost of a recipe under peer-sh, and the speedup of make on three hosts. Hosts are network namespaces.

    recipes.py BUILD_DIRECTORY

The two other hosts see none of the files. The namespaces share the CPUs of this machine, so the recipes of the speedup
only sleep, and then copy a file."""

import os
import pathlib
import shlex
import signal
import statistics
import sys
import tempfile
import time
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'tests/lib'))
import harness  # noqa: E402

N_RUNS, N_SHORT, N_LONG, SLEEP_S, SLOTS = 5, 100, 36, 0.5, 2


def make_s(work: pathlib.Path, host: Any, shell: str, jobs: int, n: int, recipe: str) -> float:
    """Return the time in which make runs a recipe for `n` targets."""
    targets = [f'{number}.out' for number in range(n)]
    (work / 'Makefile').write_text(f'all: {" ".join(targets)}\n%.out:\n\t{recipe}\n')
    began = time.monotonic()
    harness.run('make', '-rs', f'-j{jobs}', f'SHELL={shell}', host=host, cwd=work, check=True)
    took = time.monotonic() - began
    for name in targets:
        (work / name).unlink()
    return took


def cost(work: pathlib.Path, host: Any, shell: str, what: str, recipe: str) -> None:
    """The two shells take turns, so that a change of the load affects both."""
    runs = [[1000 * make_s(work, host, each, 1, N_SHORT, recipe) / N_SHORT for each in ('/bin/sh', shell)]
            for _ in range(N_RUNS)]
    plain, own = map(statistics.median, zip(*runs))
    print(f'{what}: {own:.1f} ms a recipe, against {plain:.1f} ms with /bin/sh')


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = pathlib.Path(sys.argv[1]).resolve()
    harness.enter_own_network()
    with tempfile.TemporaryDirectory() as directory, harness.Lan() as lan:
        scratch, here = pathlib.Path(directory), lan.host()
        (work := scratch / 'work').mkdir()
        (work / 'input').write_text('text\n')
        key = '--key', scratch / 'key'
        harness.run(build / 'tools/peerd', '--new-key', key[1], check=True)
        others = [harness.Masked(lan.host(), work) for _ in range(2)]
        with harness.workers(build, scratch, others, *key, slots=SLOTS) as peers:
            shell = shlex.join(map(str, [build / 'tools/peer-sh', *key, '--join', peers[0].address, '-j']))
            try:
                cost(work, here, f'{shell} 1', 'without a slot', 'echo > $@')
                cost(work, here, f'{shell} 1', 'local', 'cat input > $@')
                os.mkfifo(gate := scratch / 'gate')
                with harness.start(*shlex.split(shell), 1, '-c', f'cat {gate}', host=here), gate.open('w'):
                    cost(work, here, f'{shell} 1', 'remote', 'cat input > $@')
                recipe = f'sleep {SLEEP_S}; cat input > $@'
                one_s = make_s(work, here, '/bin/sh', SLOTS, N_LONG, recipe)
                three_s = make_s(work, here, f'{shell} {SLOTS}', 64, N_LONG, recipe)
            finally:
                harness.signal_all(harness.dispatchers(), signal.SIGTERM)
    print(f'{N_LONG} recipes of {SLEEP_S} s, {SLOTS} slots a host: {one_s:.2f} s alone,',
          f'{three_s:.2f} s on three hosts: {one_s / three_s:.2f} times as fast')


if __name__ == '__main__':
    main()
