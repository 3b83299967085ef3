"""Files that travel with a program: data, libraries, and builds for other kinds of processors.

    bundle.py SOURCE_ROOT BUILD_ROOT      writes TAP

Waits for events only."""

import contextlib
import json
import os
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, run  # noqa: E402

SOURCE, BUILD = pathlib.Path(sys.argv[1]).resolve(), harness.public_build(sys.argv[2])
HERE = SOURCE / 'tests/cluster/programs'
FLAGS = ['-Wall', '-Wextra', '-Wno-unused-parameter', '-Werror', '-O1', '-fPIC', f'-I{SOURCE / "include"}']
LIBRARY = [f'-L{BUILD / "src"}', '-lpeerexec', f'-Wl,-rpath,{BUILD / "src"}']
MACHINE_AT, RISC_V = 18, 243  # e_machine of an ELF header
USER = 'nobody'


# ---- what is run ------------------------------------------------------------------------------------------

def compiled(folder):
    """A library, and a program and a module that need it and do not say where it lies."""
    folder.mkdir()
    library, program, module = (folder / name for name in ('libhelps.so', 'carries', 'carries.so'))
    (folder / 'helps.c').write_text('int helps (void);\nint helps (void) { return 42; }\n')
    for command in (['-shared', folder / 'helps.c', '-o', library],
                    ['-DPROGRAM', HERE / 'carries.c', '-o', program, f'-L{folder}', '-lhelps'],
                    ['-shared', HERE / 'carries.c', '-o', module, f'-L{folder}', '-lhelps']):
        done = run('cc', *FLAGS, *command, *LIBRARY)
        if done.returncode != 0:
            raise RuntimeError(done.stderr)
    return library, program, module


def for_other_processors(path):
    """A copy whose header names another kind of processor."""
    other = path.with_name(f'other-{path.name}')
    header = bytearray(path.read_bytes())
    header[MACHINE_AT:MACHINE_AT + 2] = RISC_V.to_bytes(2, sys.byteorder)
    other.write_bytes(header)
    other.chmod(0o755)
    return other


class Hosts:
    """Two: a peer at the one, and a user at the other, whose programs find their libraries in `folder`."""

    def __init__(self, scratch, lan, folder):
        self.scratch, self.key = scratch, scratch / 'key'
        run(BUILD / 'tools/peerd', '--new-key', self.key)
        self.plain, self.others = (harness.user_at(lan.host(), scratch / name) for name in 'ab')
        self.mine = {**self.plain, 'env': {**self.plain['env'], 'LD_LIBRARY_PATH': str(folder)}}

    @contextlib.contextmanager
    def peer(self, name, *options):
        listen = ('--listen', f'tcp://{self.others["host"].address}:7000')
        with Peerd(BUILD, self.scratch, name, '--key', self.key, *listen, *options, modules=(), **self.others) as peer:
            yield peer

    def run(self, path, peer, *files, also=None):
        """A program by itself, or a module by peer-run, on both hosts. What each has found, or what went wrong."""
        word, command, user = ('--px-', [path, 2], self.mine)
        if path.suffix:
            word, command, user = ('--', [BUILD / 'tools/peer-run', '--quiet'], self.plain)
        command += [f'{word}name', 'mine', f'{word}slots', 1, f'{word}key', self.key, f'{word}join', peer.address]
        command += [part for file in files for part in (f'{word}with', file)]
        command += [f'{word}also', also] if also else []
        done = run(*command, *([path, 'carries.all', 2] if path.suffix else []), **user)
        return lines(done) or [done.stderr, peer.log.read_text()]


def lines(done):
    return sorted(done.stdout.replace('\0', '').splitlines())


# ---- what has to be ---------------------------------------------------------------------------------------

def files_travel(scratch, hosts, library, program, module):
    table = scratch / 'table.txt'
    with hosts.peer('far') as far:
        for path, text in ((program, 'first'), (program, 'second'), (module, 'third')):
            table.write_text(f'{text} table\n')
            found = hosts.run(path, far, table, library)
            yield found == [f'far 42 {text} table', f'mine 42 {text} table'], f'{path.name} has its {text} files', found


def names_of_results_have_them(scratch, hosts):
    """Two hosts compute each request once, so they have the same names for them. Only the submitter's retry of a late
    or lost attempt may evaluate a request again."""
    table, summary, found = scratch / 'prices.txt', scratch / 'summary.json', []
    with hosts.peer('shares', '--no-speculation') as shares:
        for price in 100, 700, 100:
            table.write_text(f'{price}\n')
            done = run(BUILD / 'tools/peer-run', '--quiet', '--slots', 1, '--key', hosts.key, '--join', shares.address,
                       '--with', table, '--json', summary, BUILD / 'tests/cluster/work.so', 'noted', **hosts.plain)
            evaluated, stats = re.findall(r'evaluates (\S+)', done.stderr), json.loads(summary.read_text())['stats']
            if stats['attempts_speculative'] or stats['attempts_lost']:
                evaluated = set(evaluated)
            found.append(len(evaluated) if done.stdout.startswith('value') else done.stderr)
    yield found == [16, 16, 0], 'results are known as long as the files are the same', found


def hosts_use_their_own_peerexec(scratch, hosts, program, module):
    """Another library that travels under the name of ours is not used."""
    other = scratch / 'libpeerexec.so.0'
    done = run('cc', '-shared', '-fPIC', '-Wl,-soname,libpeerexec.so.0', program.parent / 'helps.c', '-o', other)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)
    with hosts.peer('own') as own:
        for path in (program, module):
            found = hosts.run(path, own, program.parent / 'libhelps.so', other)
            yield found == ['mine 42 none', 'own 42 none'], f'{path.name}: each host uses its own peerexec', found


def builds_are_for_hosts(hosts, library, program, module):
    """The header of one of them names another kind of processor."""
    other = for_other_processors(module)
    with hosts.peer('fits') as fits:
        for first, second in ((module, other), (other, module)):
            found = hosts.run(first, fits, library, also=second)
            yield found == ['fits 42 none', 'mine 42 none'], f'{first.name}, and also {second.name}', found
        found = hosts.run(program, fits, library, also=for_other_processors(program))
        yield found == ['fits 42 none', 'mine 42 none'], 'a program with a build for other processors', found


def other_users_read_them(scratch, hosts, library, program, module):
    """Tasks of a user who may not look into the cache. Programs that they start read the files, too."""
    if os.geteuid() != 0 or run('cat', BUILD / 'tools/px_exec', user=USER, text=False).returncode != 0:
        yield True, '# SKIP --task-user: needs root, and a build directory that others can read'
        return
    with hosts.peer('users', '--task-user', USER) as users:
        for path in (program, module):
            found = hosts.run(path, users, library, scratch / 'table.txt')
            yield found == ['mine 42 third table', 'users 42 third table'], f'{path.name}: --task-user', found


def programs_by_peer_run(scratch, hosts, library, program):
    """It finds their libraries among the files, too."""
    done = run(BUILD / 'tools/peer-run', '--quiet', '--slots', 1, '--with', library, '--with', scratch / 'table.txt',
               program, 'carries.all', 1, **hosts.plain)
    yield [line.split(maxsplit=1)[1] for line in lines(done)] == ['42 third table'], 'peer-run of a program', \
        f'{done.stdout} {done.stderr}'


def tuning_needs_them(scratch, hosts, library, module):
    with hosts.peer('tuned') as tuned:
        done = run(BUILD / 'tools/peer-tune', '--quiet', '--key', hosts.key, '--join', tuned.address, '--with', library,
                   '--budget', 2, '--profile', scratch / 'profile', module, 'carries.all', 2, **hosts.plain)
    yield done.returncode == 0, 'peer-tune', f'{done.stdout} {done.stderr}'


def copies_have_them(scratch, hosts, program):
    done = run(program, 3, '--px-local', 2, '--px-slots', 1, '--px-with', scratch / 'table.txt', **hosts.mine)
    yield [line.split(maxsplit=1)[1] for line in lines(done)] == 3 * ['42 third table'], '--px-local', \
        f'{done.stdout} {done.stderr}'


def mistakes_end_before_anything_starts(hosts, program, module):
    folder = program.parent / 'more'
    folder.mkdir()
    (folder / 'carries').touch()
    for words, says in ((('--px-with', folder / 'nowhere'), 'No such file'),
                        (('--px-with', folder), 'it is a directory'),
                        (('--px-with', folder / 'carries'), "both are named 'carries'"),
                        (('--px-also', program), 'built for the same CPU architecture'),
                        (('--px-also', HERE / 'carries.c'), 'it is neither a program nor a module')):
        done = run(program, *words, **hosts.mine)
        yield done.returncode == 1 and says in done.stderr and not done.stdout, f'{words[0]}: {says}', done.stderr
    done = run(BUILD / 'tools/peer-run', '--with', folder / 'nowhere', module, 'all', **hosts.mine)
    yield done.returncode == 2 and 'No such file' in done.stderr, 'peer-run --with: no such file', done.stderr


def main():
    harness.enter_own_network()
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory, Lan() as lan:
        scratch = pathlib.Path(directory)
        library, program, module = compiled(scratch / 'built')
        hosts = Hosts(scratch, lan, library.parent)
        tap.run(files_travel(scratch, hosts, library, program, module), names_of_results_have_them(scratch, hosts),
                hosts_use_their_own_peerexec(scratch, hosts, program, module),
                builds_are_for_hosts(hosts, library, program, module),
                other_users_read_them(scratch, hosts, library, program, module),
                programs_by_peer_run(scratch, hosts, library, program), copies_have_them(scratch, hosts, program),
                tuning_needs_them(scratch, hosts, library, module),
                mistakes_end_before_anything_starts(hosts, program, module))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
