"""Results that are kept on disk, as users see them: the second run of a program computes only what has changed.

    kept.py BUILD_ROOT      writes TAP"""

import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap  # noqa: E402

STORED = pathlib.Path(__file__).parents[2] / 'compat/stored'
HERE = ('--px-slots', 1)


def recurrence(build, *words):
    """The number of requests that a new program computes, and what it says."""
    done = harness.run(build / 'examples/recurrence', *HERE, *words)
    found = re.fullmatch(r'value \d+, evaluations (\d+)\n', done.stdout)
    assert done.returncode == 0 and found, done
    return int(found[1]), done.stderr


def evaluations(build, *words):
    return recurrence(build, *words)[0]


def runs(build, scratch):
    keep = '--px-keep-results', scratch / 'new/kept'
    found = [evaluations(build, *keep, *words) for words in ((), (), (11,), (11,))]
    yield found == [16, 0, 1, 0], 'a run with another argument computes only what is new', found
    again = [evaluations(build, *keep, *words) for words in (('--px-compute-again',), (), ('--px-results-mib', 0))]
    yield again == [16, 0, 0], '--px-compute-again computes everything once more', again
    yield evaluations(build) == 16, 'without the option nothing is found'
    with tempfile.NamedTemporaryFile() as file:
        n, says = recurrence(build, '--px-keep-results', file.name)
    yield n == 16 and 'cannot store memoized results' in says, \
        'a file in place of the directory: a line, and the result', says


def peer_run(build, scratch):
    """Tasks run in processes of their own here, and the summary says why results were computed."""
    rebuilt = scratch / 'fold'
    rebuilt.write_bytes((build / 'examples/fold').read_bytes() + b'other')
    rebuilt.chmod(0o755)
    strand, summary = 'GCGGAUUUAGCUCAGUUGGGAGAGC', scratch / 'summary.json'
    for words, program, of, expected in (
            ((), build / 'examples/fold', strand, 'first'),
            ((), build / 'examples/fold', strand, 'disk'),
            ((), build / 'examples/fold', f'A{strand}', 'new shared'),
            ((), rebuilt, strand, 'new program'),
            (('--compute-again',), rebuilt, strand, 'again')):
        done = harness.run(build / 'tools/peer-run', '--slots', 1, '--cluster', 'none', '--json', summary,
                           '--keep-results', scratch / 'run', *words, program, 'strand', of)
        assert done.returncode == 0, done
        found = json.loads(summary.read_text())['requests']
        answers = {answer: n for answer, n in [*found[0]['known'].items(), *found[0]['computed'].items()] if n}
        memory = answers.pop('memory', 0)
        yield len(found) == 1 and found[0]['task'] == 'fold.fold' and list(answers) == [expected] and \
            found[0]['asked'] == memory + answers[expected], f'peer-run says that results were: {expected}', found
        hint = "the program or a file that is shipped with it has changed" in done.stderr
        yield hint == (expected == 'new program'), 'it says so for people if they can change it', done.stderr


def restarted(build, scratch):
    """A peer keeps the requests whose home it is, for programs that keep nothing themselves."""
    found = []
    for _ in range(2):
        with Peerd(build, scratch, 'home', '--keep-results', scratch / 'home-kept', modules=()) as home:
            found.append(evaluations(build, '--px-join', home.address))
            home.end()
    yield found == [16, 0], 'a peerd that was restarted has the results of before', found


def throw(build, *words, program=None):
    """The task gives another result whenever it runs, so old results can be told from new ones."""
    environment = dict(harness.ENVIRONMENT, LD_LIBRARY_PATH=str(build / 'src'))
    done = harness.run(program or build / 'tests/cluster/dice', *HERE, *words, env=environment)
    assert done.returncode == 0 and done.stdout, done
    return done.stdout


def files_count(build, scratch):
    """The files that travel with a program are a part of each result's name: how they are called, their contents, and
    whether they are programs. Where they lie and in which order they are named is not."""
    places = [scratch / 'here', scratch / 'there']
    for place in places:
        place.mkdir()
        (place / 'price').write_text('100')
        (place / 'same').write_text('100')
    price, same, corrected, marked = places[0] / 'price', places[0] / 'same', scratch / 'price', scratch / 'run/price'
    corrected.write_text('700')
    marked.parent.mkdir(exist_ok=True)
    marked.write_text('100')
    marked.chmod(0o755)
    rebuilt = scratch / 'run/dice'
    rebuilt.write_bytes((build / 'tests/cluster/dice').read_bytes() + b'other')
    rebuilt.chmod(0o755)
    others = [(), (corrected,), (same,), (marked,), (price, same), (corrected, same)]
    again = [(), (places[1] / 'price',), (corrected,), (same, price)]
    for version in ((), ('version',)):
        def found(files, program=None):
            options = [word for file in files for word in ('--px-with', file)]
            return throw(build, '--px-keep-results', scratch / 'files', *options, *version, program=program)
        results = {files: found(files) for files in [(price,), *others]}
        says = 'with a version' if version else 'without a version'
        yield len(set(results.values())) == len(results), f'other files, other results: {says}', results
        known = [found(files) for files in again]
        yield known == [results[files] for files in ((), (price,), (corrected,), (price, same))], \
            f'the same files, the same results: {says}', (known, results)
        yield (found((price,), rebuilt) == results[price,]) == bool(version), f'another build, the same files: {says}'


def released(build, scratch):
    """Release 0.2.0 kept this result of the task with a version. Names of programs without files have not changed."""
    folder = scratch / 'released'
    folder.mkdir(mode=0o700)
    shutil.copy(STORED / 'results-named-1', folder / 'results-0000000001')
    found = throw(build, '--px-keep-results', folder, 'version')
    yield found == '2267501636843\n', 'results that a release has kept are found', found


def replaced(build, scratch):
    keep, again = ('--px-keep-results', scratch / 'dice'), '--px-compute-again'
    first, second, third, fourth = (throw(build, *keep, *words) for words in ((), (), (again,), ()))
    yield first == second != third == fourth, 'results on disk are replaced', (first, second, third, fourth)
    with Peerd(build, scratch, 'knows', '--keep-results', scratch / 'knows-kept', modules=()) as knows:
        join = '--px-join', knows.address
        found = [throw(build, *join, *words) for words in ((), (), (again,), ())]
        knows.end()
    with Peerd(build, scratch, 'knows', '--keep-results', scratch / 'knows-kept', modules=()) as knows:
        found.append(throw(build, '--px-join', knows.address))
    yield found[0] == found[1] != found[2] == found[3] == found[4], 'and so are those of other peers', found


def replaced_everywhere(build, scratch):
    """Each of three peers has got an old result while it was alone, so two of them are not its home."""
    def start(name, *words):
        return Peerd(build, scratch, name, '--keep-results', scratch / f'{name}-kept', *words, modules=())

    def ask_each():
        found = []
        for name in 'abc':
            with start(name) as alone:
                found.append(throw(build, '--px-join', alone.address))
                alone.end()
        return found

    old = ask_each()
    with start('a') as a, start('b', '--join', a.address) as b, start('c', '--join', a.address) as c:
        harness.wait_for(lambda: len(harness.top(build, a.address)) == 3)
        throw(build, '--px-join', a.address, '--px-compute-again')
        for peer in a, b, c:
            peer.end()
    new = ask_each()
    yield not set(old) & set(new), 'peers that are not the home of a result forget the old one', (old, new)


def stalled(build, scratch):
    """A file server that does not answer. The program ends when it does again."""
    gate = scratch / 'gate'
    shim = build / 'tests/cluster/slow_disk.so'
    environment = dict(harness.ENVIRONMENT, PX_TEST_DISK=str(gate), LD_PRELOAD=str(shim))
    words = build / 'examples/recurrence', *HERE, '--px-keep-results', scratch / 'new/kept'
    with harness.start(*words, env=environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as program:
        says, value = program.stderr.readline(), program.stdout.readline()
        gate.touch()
    yield 'does not respond' in says and value == 'value 265, evaluations 16\n', \
        'while a disk stalls, results are computed', (says, value)


def main(build):
    tap = Tap()
    with tempfile.TemporaryDirectory() as name:
        scratch = pathlib.Path(name)
        for part in runs, peer_run, files_count, released, restarted, replaced, replaced_everywhere, stalled:
            tap.run(part(build, scratch))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main(pathlib.Path(sys.argv[1]).resolve()))
