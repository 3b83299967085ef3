"""Peers that do not help with a job: the run says how many, and why.

    bystanders.py SOURCE_ROOT BUILD_ROOT      writes TAP

Waits for events only."""

import json
import pathlib
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import ENVIRONMENT, Peerd, Tap, run, wait_for  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
HERE = SOURCE / 'tests/cluster/programs'
LIBRARY = [f'-I{SOURCE / "include"}', f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']
WARNINGS = ['-Wall', '-Wextra', '-Wno-unused-parameter', '-Werror']


def build(*command):
    done = run('cc', *command)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)


def program_that_needs(scratch, library):
    """It finds the library here, and no other peer does. The name is that of a GPU driver, which is not shipped."""
    (scratch / 'mine').mkdir()
    source = scratch / 'mine/none.c'
    source.write_text('int px_test_none;\n')
    build('-shared', '-fPIC', source, '-o', scratch / f'mine/lib{library}.so', f'-Wl,-soname,lib{library}.so.27')
    (scratch / f'mine/lib{library}.so.27').symlink_to(f'lib{library}.so')
    needs = [*LIBRARY, '-Wl,--no-as-needed', f'-L{scratch / "mine"}', f'-l{library}']
    build(*WARNINGS, '-DBUILD=1', HERE / 'travels.c', '-o', scratch / 'needs', *needs)
    build(*WARNINGS, '-DBUILD=1', '-shared', '-fPIC', HERE / 'travels.c', '-o', scratch / 'needs.so', *needs)
    build(*WARNINGS, '-DBUILD=2', HERE / 'travels.c', '-o', scratch / 'travels', *LIBRARY)


def at_home(scratch):
    environment = {**ENVIRONMENT, 'HOME': str(scratch)}
    for name in ('XDG_CACHE_HOME', 'XDG_CONFIG_HOME', 'CACHE_DIRECTORY'):
        environment.pop(name, None)
    return environment


def says(end, peer, *command, env):
    """Whether the run ends with this text, which begins with the number of unused peers."""
    done = harness.run_until_unused(end.split()[1], BUILD, peer.address, *command, env=env)
    return done.returncode == 0 and done.stderr.endswith(end), done


def causes(scratch):
    program_that_needs(scratch, 'nvidia-absent')
    home = at_home(scratch)
    mine = {**home, 'LD_LIBRARY_PATH': str(scratch / 'mine')}
    busy = scratch / 'busy'
    busy.touch()
    options = {'slots': 1, 'modules': (), 'env': home}
    with Peerd(BUILD, scratch, 'able', **options) as able, \
            Peerd(BUILD, scratch, 'own', '--programs', 'loaded', '--join', able.address, **options), \
            Peerd(BUILD, scratch, 'paused', '--busy-file', busy, '--join', able.address, **options) as paused:
        wait_for(lambda: len(harness.top(BUILD, able.address)) == 3)
        where = ['--px-slots', 1, '--px-join', able.address, '--px-join', paused.address]
        good, done = says(': 3 of 3 other peers were not used: 1 lacks libnvidia-absent.so.27, 1 does not accept '
                          'programs (see peerd --programs), 1 was busy (paused: its --busy-file exists)\n',
                          able, scratch / 'needs', *where, env=mine)
        yield good and done.stderr.count('\n') == 1, 'each cause is told, in one line', done.stderr
        good, done = says(': 2 of 3 other peers were not used: 1 does not accept programs (see peerd --programs), '
                          '1 was busy (paused: its --busy-file exists)\n',
                          able, scratch / 'travels', *where, 2, env=home)
        yield good, 'nothing of a peer that helped', done.stderr
        summary = scratch / 'summary'
        (scratch / 'two').write_bytes((2).to_bytes(4, sys.byteorder))  # the job goes on until two peers have worked
        logged = len(able.log.read_text())
        with (scratch / 'two').open() as two, \
                harness.start(BUILD / 'tools/peer-run', '--slots', 1, '--join', able.address, '--join', paused.address,
                              '--json', summary, scratch / 'needs.so', 'travels.all', '-', env=mine, stdin=two,
                              stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as job:
            wait_for(lambda: 'libnvidia-absent' in able.log.read_text()[logged:])
            with Peerd(BUILD, scratch, 'equipped', '--join', able.address, modules=(), env=mine):
                said = job.communicate(timeout=harness.TIMEOUT_S)[1]
        if not summary.exists():
            raise RuntimeError(said)
        found = json.loads(summary.read_text())
        by_name = {one['peer']: one['cause'] for one in found['bystanders']}
        yield found['peers_there'] == 4 and by_name == {
            'able': 'unable', 'own': 'refuses', 'paused': 'busy'}, \
            'peer-run writes them to its summary', found['bystanders']
        yield '3 of 4 other peers were not used: 1 lacks' in said, 'and prints the line', said


def wanted(scratch):
    """--want: fails at once if too few can run the program."""
    home = at_home(scratch)
    mine = {**home, 'LD_LIBRARY_PATH': str(scratch / 'mine')}
    with Peerd(BUILD, scratch, 'wanted', slots=1, modules=(), env=home) as peer:
        where = ['--px-slots', 1, '--px-join', peer.address, '--px-want', 1]
        done = run(scratch / 'travels', *where, 2, env=home)  # it goes on until two peers have worked
        yield done.returncode == 0 and not done.stderr, '--px-want 1: one can, and nothing is said', done.stderr
        done = run(scratch / 'needs', *where, env=mine)
        yield done.returncode == 5 and not done.stdout and done.stderr.endswith(
            ': 1 of 1 other peers was not used: 1 lacks libnvidia-absent.so.27\n'), '--px-want 1: none can', \
            f'{done.returncode} {done.stderr}'
        done = run(BUILD / 'tools/peer-run', '--slots', 1, '--join', peer.address, '--want', 1, scratch / 'needs.so',
                   'travels.all', env=mine)
        yield done.returncode == 5 and '1 of 1 other peers was not used: 1 lacks' in done.stderr, 'peer-run --want 1', \
            f'{done.returncode} {done.stderr}'


def older_processor(scratch):
    home = at_home(scratch)
    with Peerd(BUILD, scratch, 'old', slots=2, modules=(), env=home) as peer:
        done = harness.run_until_unused(1, BUILD, peer.address, scratch / 'travels', '--px-slots', 1, '--px-join',
                                        peer.address, env=home)
        yield done.returncode == 0 and 'built for a newer CPU' in done.stderr, \
            'a host with an older processor does not end the job', done


def nobody(scratch):
    """A job that needs no help."""
    home = at_home(scratch)
    with Peerd(BUILD, scratch, 'idle', '--programs', 'none', slots=1, modules=(), env=home) as peer:
        done = run(BUILD / 'tools/peer-run', '--join', peer.address, BUILD / 'examples/uts.so', 'uts.tree',
                   '-t 1 -a 3 -d 5 -b 4 -r 19 -g 4', env=home)
        yield done.returncode == 0 and 'not used' not in done.stderr, 'a short job needed none: nothing is said', \
            done.stderr


def main():
    ENVIRONMENT.update(harness.fixed('detection'))
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        tap.run(*(part(pathlib.Path(directory)) for part in (causes, wanted, older_processor, nobody)))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
