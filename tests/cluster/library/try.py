"""--px-try and peer-run --try: what they say of programs that are not ready for a cluster, and of one that is.

    try.py BUILD_ROOT      writes TAP"""

import pathlib
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Tap  # noqa: E402

READY, FAILED, USAGE, UNTRIED, NOT_READY = 0, 1, 2, 5, 6
# cases of tests/cluster/programs/tried.c, and words of their reports
FINDINGS = {
    'seconds': ('tried.seconds is impure', 'Tasks call time (): pass the time'),
    'nanoseconds': ('tried.nanoseconds is impure', 'Tasks call clock_gettime ()'),
    'chance': ('tried.chance cannot run on other hosts, because it calls rand ()',),
    'file': ('tasks read ', '/only here.txt, which other hosts may lack'),
    'pointer': ('signal 11 in task tried.pointer', 'A pointer in an input or a result is not valid'),
    'returned': (' pointer',),
    'later': ('tried.global cannot run on other hosts, because it reads factor, ',),
}


def tries(build, scratch):
    """Return functions that try a case: as a program, and as a task."""
    program, here = build / 'tests/cluster/tried', {'cwd': scratch}
    return {'--px-try': lambda case, *options, **more: harness.run(program, '--px-try', *options, case, **here, **more),
            'peer-run --try': lambda case, *options, **more: harness.run(
                build / 'tools/peer-run', '--try', *options, program, 'all', case, **here, **more)}


def findings(how, attempt):
    done = attempt('good')
    yield done.returncode == READY and ': ready for a cluster: ' in done.stdout and done.stdout.count('\n') == 1 and \
        not done.stderr, f'{how}: a line for a program that is ready', done
    for case, words in FINDINGS.items():
        done = attempt(case)
        yield done.returncode == NOT_READY and all(word in done.stdout for word in words) and not done.stderr, \
            f'{how}: {case}', done
    done = attempt('alone')
    yield done.returncode == UNTRIED and 'no subtask ran on another peer' in done.stdout, \
        f'{how}: nothing ran elsewhere', done
    done = attempt('nonsense')
    yield done.returncode == FAILED and 'the program already fails with' in done.stderr, f'{how}: it fails alone', done
    done = attempt('good', '--px-local' if how == '--px-try' else '--local', 2)
    yield done.returncode == USAGE and 'cannot be combined with' in done.stderr, f'{how}: options that contradict', done


def only_programs(attempt, scratch):
    done = attempt('global')
    yield done.returncode == NOT_READY and 'it reads factor, ' in done.stdout, 'a global variable is named', done
    done = attempt('file', '--px-with', scratch / 'only here.txt')
    yield done.returncode == READY, 'a file that travels is found at its own path', done
    done = attempt('brought', '--px-with', scratch / 'only here.txt')
    yield done.returncode == READY, 'and with px_task_file ()', done
    with (scratch / 'only here.txt').open() as file:
        done = attempt('input', stdin=file)
    yield done.returncode == READY, 'each run reads standard input from its beginning', done


def main(build):
    tap = Tap()
    with tempfile.TemporaryDirectory() as scratch:
        scratch = pathlib.Path(scratch)
        (scratch / 'only here.txt').write_text('3\n')
        attempts = tries(build, scratch)
        tap.run(*(findings(how, attempt) for how, attempt in attempts.items()),
                only_programs(attempts['--px-try'], scratch))
        left = [path.name for path in scratch.iterdir()]
        tap.check(left == ['only here.txt'], 'no file is left', left)
    return tap.end()


if __name__ == '__main__':
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve()))
