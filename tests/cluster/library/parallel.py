"""The C++17 interface, typed calls with arrays, and their examples.

    parallel.py BUILD_DIRECTORY      writes TAP"""

import collections
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import Tap, run  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
ARRAYS, PARALLEL = BUILD / 'tests/cluster/arrays', BUILD / 'tests/cluster/parallel'
HELPED = '--px-slots', 1, '--px-local', 2


def own_checks(program):
    for how, options in ('alone', ('--px-slots', 2)), ('helped', HELPED):
        done = run(program, how, *options)
        yield done.returncode == 0 and done.stdout, f'{program.name} {how} runs to its end', done
        for verdict, _, what in (line.partition(' ') for line in done.stdout.splitlines()):
            yield verdict == 'ok', f'{how}: {what}', done


def types():
    for case, error in (('number', "'twice' takes the type 'int64_t', but its input 0 (a result kept on a worker) "
                                   'contains floating-point numbers'),
                        ('struct', "'peek' takes the type 'other', but its input 0 (a result kept on a worker) "
                                   'contains integers'),
                        ('block', "'total' takes the type 'numbers', but its input 0 (a result kept on a worker) "
                                  'was created with another type')):
        done = run(ARRAYS, case)
        yield done.returncode == 1 and error in done.stderr, f'a {case} cannot be read as another type', done
    done = run(ARRAYS, 'alias')
    yield done.returncode == 0 and 'same type name' in done.stderr, 'a typedef in plain typed tasks is a warning', done


def messages():
    done = run(PARALLEL, 'large', '--px-input-mib', 1, '--px-result-mib', 1, *HELPED)
    yield done.stdout == 'ok large values\n' and 'its arguments are too large' in done.stderr, \
        'calls with values beyond the limits run locally, with a warning', done
    done = run(PARALLEL, 'derived', '--px-not-here', *HELPED)
    yield done.returncode == 0 and done.stdout.count('ok ') == 12 and 'sliced to its base class' in done.stderr, \
        'only calls whose objects would be sliced run locally, with a warning', done
    done = run(PARALLEL, 'global', *HELPED)
    yield 'add PX_GLOBAL (factor)' in done.stderr, 'a forgotten global variable is named', done
    done = run(PARALLEL, 'uncaught')
    yield done.returncode == 1 and done.stderr.endswith(': no such row\n'), 'an uncaught exception is printed', done


def examples():
    text = ''.join(f'line{n % 70} of {n % 3}\n' for n in range(30000))
    counts = ''.join(f'{n} {word}\n' for word, n in sorted(collections.Counter(text.split()).items()))
    for options in (), HELPED:
        done = run(BUILD / 'examples/wordcount', *options, input=text, stdin=None)
        yield done.stdout == counts, f'wordcount {options}', done.stderr
        done = run(BUILD / 'examples/mergesort', *options, 1000000)
        yield done.stdout == '1000000 numbers are sorted\n', f'mergesort {options}', done


tap = Tap()
tap.run(own_checks(ARRAYS), types(), own_checks(PARALLEL), messages(), examples())
sys.exit(tap.end())
