"""Play worlds that seeds draw, on real processes. A generator says what is in them:

    draw(rng)              the world, as JSON has it: a dictionary whose list 'steps' can be shortened
    play(world, scratch)   play it with files in this new folder, and return what was wrong, or nothing
    seeds                  the seeds that the tests play, which are the same on every machine
    pinned                 optional: worlds by their names, which are played before those seeds
    sum_up()               optional: yield checks about all worlds together

main() of a generator takes:

    BUILD                  the build directory
    --seeds FIRST[-LAST]   play only these seeds
    --soak MINUTES         play new seeds for this long
    --world FILE           play the world of this file, and no other
    --brief                neither repeat nor shorten a world that was wrong

    worlds.py BUILD MINUTES   play new seeds of all generators, for this long in all

A seed draws the world, not the threads. A world that was wrong has failed, even if it never is again, and its files
and logs are kept. It is then played REPEATS times, and is shortened if it is wrong in WRONG_MIN of them or more. Both
take EXPLAIN_S at most. The last line is the command that plays what is left."""

import argparse
import contextlib
import itertools
import json
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
from harness import Tap, left_behind, signal_all  # noqa: E402

REPEATS, WRONG_MIN, EXPLAIN_S = 20, 3, 300
GENERATORS = 'commands.py', 'jobs.py', 'stay.py'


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


def seed_range(text):
    if not re.fullmatch(r'\d+(-\d+)?', text):
        raise argparse.ArgumentTypeError(f'"{text}" is neither a number nor a range such as 100-120')
    first, _, last = text.partition('-')
    if not (seeds := range(int(first), int(last or first) + 1)):
        raise argparse.ArgumentTypeError(f'{text} is empty: the first seed must not exceed the last')
    return seeds


def minutes(text):
    if not float(text) > 0:
        raise ValueError
    return float(text)


def new_seeds(n_minutes):
    """Yield at least one seed, and more until the time is over."""
    until = time.monotonic() + 60 * n_minutes
    for seed in itertools.count(int(time.time()) * 100):  # so the next soak begins after the last seed of this one
        yield seed
        if time.monotonic() > until:
            return


def main(draw, play, seeds, pinned=None, sum_up=tuple):
    parser = argparse.ArgumentParser()
    parser.add_argument('build', type=pathlib.Path)
    choice = parser.add_mutually_exclusive_group()
    choice.add_argument('--seeds', type=seed_range)
    choice.add_argument('--soak', type=minutes)
    choice.add_argument('--world', type=pathlib.Path)
    parser.add_argument('--brief', action='store_true')
    options = parser.parse_args()
    tap = Tap()
    if options.world:
        wrong = play_once(play, json.loads(options.world.read_text(encoding='utf-8')))
        tap.check(not wrong, f'{options.world}', wrong)
        return tap.end()
    chosen = new_seeds(options.soak) if options.soak else options.seeds
    for name, world in pinned.items() if pinned and not chosen else ():
        wrong = play_once(play, world)
        tap.check(not wrong, name, wrong)
    for seed in chosen or seeds:
        world = draw(random.Random(seed))
        kept = options.build / 'meson-logs' / f'world-{pathlib.Path(sys.argv[0]).stem}-{seed}'
        wrong = play_once(play, world, kept)
        tap.check(not wrong, f'seed {seed}',
                  explain(play, world, options.build, wrong, kept) if wrong and not options.brief else wrong)
    tap.run(sum_up())
    return tap.end()


def soak():
    parser = argparse.ArgumentParser(description='Play new seeds of all generators.')
    parser.add_argument('build')
    parser.add_argument('minutes', type=minutes)
    options = parser.parse_args()
    has_failed = False
    for name in GENERATORS:
        print(f'# {name}', flush=True)
        command = [sys.executable, pathlib.Path(__file__).with_name(name), options.build,
                   '--soak', str(options.minutes / len(GENERATORS))]
        has_failed |= subprocess.run(command, check=False).returncode != 0
    return int(has_failed)


if __name__ == '__main__':
    sys.exit(soak())
