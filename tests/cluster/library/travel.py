"""A program is written, compiled and run, on one of three hosts of a cluster. The others help at once.

    travel.py SOURCE_ROOT BUILD_ROOT      writes TAP

Waits for events only."""

import os
import pathlib
import shutil
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run, user_at as at, wait_for  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
HERE = SOURCE / 'tests/cluster/programs'
TIMES = 10
CLUSTER = '.config/peerexec/cluster.conf'
LATE_MS = 10000  # generous: a loaded host
LIBRARY = [f'-I{SOURCE / "include"}', f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']


def compiled(scratch, build, *flags):
    path = scratch / 'travels'
    path.unlink(missing_ok=True)
    done = run('cc', '-Wall', '-Wextra', '-Wno-unused-parameter', '-Werror', '-O1', f'-DBUILD={build}', *flags,
               HERE / 'travels.c', '-o', path, *LIBRARY)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)
    return path


def pieces(done):
    return [line.split() for line in done.stdout.splitlines()]


def edit_compile_run(scratch, lan):
    a, b, c = (at(lan.host(), scratch / name) for name in 'abc')
    key = scratch / 'key'
    run(BUILD / 'tools/peerd', '--new-key', key)
    none, options = ('--devices', 'none'), {'slots': 1, 'modules': ()}
    addresses = [f'tcp://{one["host"].address}:7000' for one in (a, b)]
    with Peerd(BUILD, scratch, 'first', '--key', key, '--listen', addresses[0], *none, **options, **a) as first, \
            Peerd(BUILD, scratch, 'second', '--key', key, '--listen', addresses[1], '--join', first.address, *none,
                  **options, **b):
        wait_for(lambda: len(harness.top(BUILD, first.address, '--key', key, host=a['host'])) == 2)
        firsts = []
        for build in range(1, TIMES + 1):
            program = compiled(scratch, build)
            done = run(program, 3, '--px-name', 'mine', '--px-slots', 1, '--px-key', key, '--px-join', first.address,
                       **c)
            found = pieces(done)
            builds = {piece[1] for piece in found}
            names = {piece[0] for piece in found}
            firsts.append(min((int(piece[2]) for piece in found if piece[0] != 'mine'), default=-1))
            yield names == {'mine', 'first', 'second'} and builds == {str(build)}, f'build {build} runs on all hosts', \
                f'{done.returncode} {done.stdout} {done.stderr} {first.log.read_text()}'
        yield 0 <= max(firsts) < LATE_MS, f'first remote subtasks after {sorted(firsts)} ms'


def three_commands(scratch, lan):
    """From two hosts to a cluster that runs a new program: peerd, a copy of its file, the program."""
    a, b = (at(lan.host(), scratch / name) for name in 'fg')
    program, began = compiled(scratch, 77), time.monotonic()
    with Peerd(BUILD, scratch, 'one', '--new-cluster', slots=1, modules=(), **a) as peer:
        (scratch / 'g/.config/peerexec').mkdir(parents=True)
        shutil.copy(scratch / 'f' / CLUSTER, scratch / 'g' / CLUSTER)
        done = run(program, 2, '--px-name', 'mine', '--px-slots', 1, **b)
        yield {piece[0] for piece in pieces(done)} == {'mine', 'one'}, 'a program finds the cluster by its file', \
            f'{done.stderr} {peer.log.read_text()}'
        taken_s = time.monotonic() - began
        yield taken_s < 30, f'from nothing to an encrypted cluster in {taken_s:.1f} s'
        done = run(program, '--px-name', 'mine', '--px-slots', 1, '--px-cluster', 'none', **b)
        yield {piece[0] for piece in pieces(done)} == {'mine'}, '--px-cluster none', done.stderr
    done = run(program, '--px-name', 'mine', '--px-slots', 1, **b)
    yield {piece[0] for piece in pieces(done)} == {'mine'} and 'no peer of the cluster' in done.stderr, \
        'nobody is there: it runs here and says so', done.stderr


def peers_decide(scratch, lan):
    """Peers refuse a program if their owners say so, or if they lack something that it needs."""
    a, b = (at(lan.host(), scratch / name) for name in 'de')
    program, options = compiled(scratch, 99), {'slots': 1, 'modules': ()}

    def names(address, n_wanted=1):
        done = run(program, n_wanted, '--px-name', 'mine', '--px-slots', 1, '--px-join', address, **a)
        return {piece[0] for piece in pieces(done)}

    with Peerd(BUILD, scratch, 'near', **options, **a) as near:
        yield names(near.address, 2) == {'mine', 'near'}, 'without a key the same user on the same host', \
            near.log.read_text()
    with Peerd(BUILD, scratch, 'far', '--listen', f'tcp://{b["host"].address}:7000', **options, **b) as far:
        yield names(far.address) == {'mine'}, 'and nobody else', far.log.read_text()
    for word, what in (('loaded', 'only its own modules'), ('none', 'nothing')):
        with Peerd(BUILD, scratch, word, '--programs', word, **options, **a) as peer:
            yield names(peer.address) == {'mine'}, f'--programs {word}: {what}', peer.log.read_text()
    done = run(BUILD / 'tools/peerd', '--programs', 'some', **a)
    yield done.returncode == 2 and "'some' is not one of any, loaded, none" in done.stderr, 'another word', done.stderr
    done = run(BUILD / 'tools/peerd', '--programs', 'any', '--in-process', **a)
    yield done.returncode == 2 and 'need their own processes' in done.stderr, 'tasks in the peer itself', done.stderr


def large_programs(scratch, lan):
    """Two peers of one user and host get it once. One that is larger than their cache goes nowhere."""
    host, none = at(lan.host(), scratch / 'h'), ('--devices', 'none')
    program, options = compiled(scratch, 44), {'slots': 1, 'modules': (), **host}
    with Peerd(BUILD, scratch, 'one-of-two', '--log-level', 'info', *none, **options) as one, \
            Peerd(BUILD, scratch, 'two-of-two', '--log-level', 'info', '--join', one.address, *none, **options) as two:
        wait_for(lambda: len(harness.top(BUILD, one.address, host=host['host'])) == 2)
        command = program, 3, '--px-name', 'mine', '--px-slots', 1, '--px-join', one.address
        os.truncate(program, 80 << 20)
        done = run(*command, **host)
        wait_for(lambda: 'KiB from peer' in one.log.read_text() + two.log.read_text())
        logs = one.log.read_text() + two.log.read_text()
        yield {piece[0] for piece in pieces(done)} == {'mine', 'one-of-two', 'two-of-two'}, '80 MiB travel', done.stderr
        yield logs.count(f'{80 << 10} KiB from peer') == 1, 'once for a host', logs
        os.truncate(program, (1 << 30) + 1)
        done = run(program, 1, *command[2:], **host)
        yield 'the program is too large: it has 1025 MiB, and at most 1024 MiB can be shipped' in done.stderr, \
            '1 GiB and a byte do not', done.stderr


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        scratch = pathlib.Path(directory)
        tap.run(edit_compile_run(scratch, lan), three_commands(scratch, lan), peers_decide(scratch, lan),
                large_programs(scratch, lan))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
