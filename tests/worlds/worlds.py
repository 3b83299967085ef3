"""Play worlds that seeds draw, on real processes. A generator says what is in them:

    draw(rng)              the world, as JSON has it: a dictionary whose list 'steps' can be shortened
    play(world, scratch)   play it with files in this new folder, and return what was wrong, or nothing
    pinned                 optional: worlds by their names, which are played before seed 1
    sum_up()               optional: yield checks about all worlds together

main() of a generator takes:

    BUILD                  the build directory
    --seconds N            how long worlds of further seeds begin (90)
    --seed N               the first seed (1)
    --world FILE           play the world of this file, and no other
    --brief                neither repeat nor shorten a world that was wrong

    worlds.py BUILD GENERATOR...   these generators, with new seeds, for an hour in all

A seed draws the world, not the threads. A world that was wrong has failed, even if it never is again, and its files
and logs are kept. It is then played REPEATS times, and is shortened if it is wrong in WRONG_MIN of them or more. Both
take EXPLAIN_S at most. The last line is the command that plays what is left."""

import argparse
import contextlib
import json
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, left_behind, signal_all  # noqa: E402

REPEATS, WRONG_MIN, EXPLAIN_S = 20, 3, 300


def keep_files(scratch, kept):
    """Copy the logs and other regular files of a world."""
    def unwanted(folder, names):
        return [name for name in names if not (path := pathlib.Path(folder, name)).is_dir() and
                (not path.is_file() or path.stat().st_size > 1 << 24)]
    with contextlib.suppress(OSError):  # worlds also have files that cannot be read
        shutil.copytree(scratch, kept, symlinks=True, ignore=unwanted, dirs_exist_ok=True)


def play_once(play, world, kept=None):
    """Return what was wrong, or nothing. The files of a wrong world are copied to `kept`."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as scratch:
        try:
            wrong = play(world, pathlib.Path(scratch))
        except Exception as error:  # a time-out, an answer that cannot be read: the next seed is played all the same
            wrong, cause = f'{type(error).__name__}: {error}', error
            while cause := cause.__context__:
                if isinstance(cause, SystemExit):  # SIGTERM came, and cleaning up has failed
                    raise cause from error
        left = left_behind()
        signal_all(left, signal.SIGKILL)
        wrong = wrong or (f'left behind: {left}' if left else None)
        if wrong and kept:
            keep_files(scratch, kept)
    return wrong


def count_wrong(play, world, until):
    """Stop when there are WRONG_MIN, or when there cannot be so many."""
    n_wrong = 0
    for repeat in range(REPEATS):
        if n_wrong == WRONG_MIN or n_wrong + REPEATS - repeat < WRONG_MIN or time.monotonic() > until:
            break
        n_wrong += play_once(play, world) is not None
    return n_wrong


def shorten(play, world, until):
    """Leave out steps, half of them first, as long as what is left is wrong."""
    size = len(world['steps']) // 2
    while size:
        for first in range(0, len(world['steps']), size):
            shorter = {**world, 'steps': world['steps'][:first] + world['steps'][first + size:]}
            if time.monotonic() > until:
                return world
            if shorter['steps'] and count_wrong(play, shorter, until) == WRONG_MIN:
                return shorten(play, shorter, until)
        size //= 2
    return world


def explain(play, world, build, wrong, kept):
    """Return what was wrong, how often, and how to look into it."""
    until = time.monotonic() + EXPLAIN_S
    n_wrong = count_wrong(play, world, until)
    if n_wrong == WRONG_MIN:
        world = shorten(play, world, until)
        wrong = play_once(play, world) or wrong
    kept.mkdir(parents=True, exist_ok=True)
    (path := kept / 'world.json').write_text(json.dumps(world, indent=1), encoding='utf-8')
    return f'{wrong}\nwrong in {n_wrong} replays; the files of the first run are in {kept}\n' \
           f'{sys.executable} {sys.argv[0]} {build} --world {path}'


def main(draw, play, pinned=None, sum_up=tuple):
    parser = argparse.ArgumentParser()
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--seconds', type=float, default=90)
    parser.add_argument('--seed', type=int, default=1)
    parser.add_argument('--world', type=pathlib.Path)
    parser.add_argument('--brief', action='store_true')
    options = parser.parse_args()
    tap = Tap()
    if options.world:
        wrong = play_once(play, json.loads(options.world.read_text(encoding='utf-8')))
        tap.check(not wrong, f'{options.world}', wrong)
        return tap.end()
    until, seed = time.monotonic() + options.seconds, options.seed
    for name, world in pinned.items() if pinned and seed == 1 else ():
        wrong = play_once(play, world)
        tap.check(not wrong, name, wrong)
    while time.monotonic() < until:
        world = draw(random.Random(seed))
        kept = options.build / 'meson-logs' / f'world-{pathlib.Path(sys.argv[0]).stem}-{seed}'
        wrong = play_once(play, world, kept)
        tap.check(not wrong, f'seed {seed}',
                  explain(play, world, options.build, wrong, kept) if wrong and not options.brief else wrong)
        seed += 1
    tap.run(sum_up())
    return tap.end()


def play_new_ones(build, *kinds):
    codes = [subprocess.run([sys.executable, path, build, '--seed', str(int(time.time())),
                             '--seconds', str(3600 // len(kinds))], check=False).returncode for path in kinds]
    return max(codes)


if __name__ == '__main__':
    sys.exit(play_new_ones(*sys.argv[1:]))
