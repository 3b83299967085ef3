"""Mistakes of users, on real processes: files as editors save them, files that are something else, a module
by its name alone, and slips in task code. Each is taken, or refused with its cause.

    mistakes.py BUILD_DIRECTORY      writes TAP

Waits for events only: files renamed, processes ended."""

import pathlib
import shutil
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Peerd, Tap, top  # noqa: E402

BUILD = pathlib.Path(sys.argv[1]).resolve()
TOOLS, UTS, SLIPS = BUILD / 'tools', BUILD / 'examples/uts.so', BUILD / 'tests/cluster/slips.so'
PROGRAM = pathlib.Path('/bin/true').resolve()
COUNTS = 'nodes 4130071\nleaves 3305118\ndepth 10\n'
SAVED = {
    'with a byte-order mark': lambda text: text.encode('utf-8-sig'),
    'in UTF-16': lambda text: b'\xff\xfe' + text.encode('utf-16-le'),
    'in UTF-16, big end first': lambda text: b'\xfe\xff' + text.encode('utf-16-be'),
    'with the line ends of Windows': lambda text: text.replace('\n', '\r\n').encode(),
    'with lone carriage returns': lambda text: text.replace('\n', '\r').encode(),
}


def run(tool, *arguments, **more):
    return harness.run(TOOLS / tool, *arguments, **more)


def says(done, code, *words):
    output = done.stdout + done.stderr
    return done.returncode == code and all(word in output for word in words), f'{done.returncode}: {output[-2000:]}'


def control_bytes(scratch):
    """A message does nothing to the terminal, whatever names and texts are in it."""
    name = 'a\x1b[31mb\a'
    module = scratch / f'{name}.so'
    module.write_bytes(SLIPS.read_bytes()[:4096])
    for tool, *arguments in (
            ('peerd', '--cluster', 'none', '--name', name), ('peerd', '--cluster', 'none', '--module', module),
            ('peerd', f'--{name}'), ('peerd', '--slots', name), ('peerd', '--cluster', 'none', '--listen', name),
            ('peerd', '--config', scratch / name), ('peer-run', module, 'tree'), ('peer-run', UTS, name),
            ('peer-run', '--at', name, UTS, 'tree'), ('peer-run', '--attach', name),
            ('peer-run', '--joblog', f'/dev/null/{name}', '--', 'true', ':::', 1), ('peer-jobs', '--join', name),
            ('peer-top', '--sort', name, '--join', 'tcp://127.0.0.1:1'), ('peer-tune', '--extra', name, UTS, 'tree'),
            ('peer-bench', name), ('peer-sim', '--tree', name), ('peer-figures', name)):
        done = run(tool, *arguments)
        yield (done.returncode > 0 and 'a?[31mb?' in done.stderr and not set('\x1b\a') & set(done.stderr), done), \
            f'{tool} {ascii(arguments[0])}: a refusal shows no control bytes'


def saved_files(scratch):
    """A peer that finds its key by its configuration and the others by its list of hosts, all saved in one way."""
    key, own_key, config, hosts = (scratch / name for name in ('key', 'own.key', 'own.cfg', 'own.hosts'))
    run('peerd', '--new-key', key)
    with Peerd(BUILD, scratch, 'first', '--key', key) as first:
        for how, save in SAVED.items():
            own_key.write_bytes(save(key.read_text()))
            hosts.write_bytes(save(f'# ours\n{first.address}\n'))
            config.write_bytes(save(f'# this host\nkey = {own_key}\nhosts = {hosts}\n'))
            with Peerd(BUILD, scratch, 'second', '--config', config) as second:
                told = top(BUILD, second.address, '--key', key) if second.address else []
                names = sorted(peer['name'] for peer in told)
                yield (names == ['first', 'second'], second.log.read_text()), f'files saved {how} are read'
                second.end()


def other_files(scratch):
    """Other files in place of a text file."""
    empty, unmarked, binary = scratch / 'empty', scratch / 'unmarked', scratch / 'binary'
    empty.touch()
    binary.write_bytes(UTS.read_bytes()[:4096])
    unmarked.write_bytes('# ours\nslots = 2\n'.encode('utf-16-le'))
    for option, code in (('--config', 2), ('--hosts', 2), ('--key', 1)):
        for path, words in ((scratch, 'a directory, not a file'), (binary, 'line 1: contains a NUL byte'),
                            (unmarked, 'save it as UTF-8')):
            yield says(run('peerd', option, path), code, f'{path}: ', words), f'peerd {option}: {words}'
    yield says(run('peerd', '--key', empty), 1, f'{empty}: is empty'), 'an empty key is refused'
    for option in ('--config', '--hosts'):
        with Peerd(BUILD, scratch, 'peer', option, empty) as peer:
            yield (peer.says(f'{empty}: is empty'), ''), f'an empty file is told: {option}'
    profile = scratch / 'own.zpl'
    for source, words in ((binary, 'contains a NUL byte'), (empty, 'is empty')):
        shutil.copy(source, profile)
        yield says(run('peer-run', '--profile', profile, UTS, 'tree'), 2, f'{profile}: ', words), \
            f'peer-run --profile: {words}'
    profile.unlink()
    profile.mkdir()
    yield says(run('peer-run', '--profile', scratch, UTS, 'tree'), 2, f'{profile}: is a directory'), \
        'peer-run --profile: a directory among profiles'


def other_modules(scratch):
    """Other files in place of a module."""
    part, text, empty = scratch / 'part.so', scratch / 'tasks.c', scratch / 'none.so'
    part.write_bytes(UTS.read_bytes()[:20000])
    text.write_text('PX_MODULE ("text", "1.0")\n')
    empty.touch()
    for path, words in ((part, 'is a truncated shared object'), (text, 'build one with cc -shared'),
                        (empty, 'it is empty'), (scratch, 'it is a directory'), (PROGRAM, 'is not linked with')):
        yield says(run('peerd', '--module', path), 1, str(path), words), f'peerd --module: {words}'
        yield says(run('peer-run', path, 'tree'), 2, str(path), words), f'peer-run: {words}'


def names_alone(scratch):
    """In the folder where a module is, its file's name is enough."""
    shutil.copy(UTS, scratch / 'own.so')
    config = scratch / 'module.cfg'
    config.write_text('module = own.so\n')
    for task in ('tree', 'uts.tree'):
        done = run('peer-run', '--quiet', 'own.so', task, cwd=scratch)
        yield (done.returncode == 0 and done.stdout == COUNTS, done.stderr), f'peer-run own.so {task}'
    done = run('peer-run', '--local', 1, '--quiet', 'own.so', 'tree', cwd=scratch)
    yield (done.returncode == 0 and done.stdout == COUNTS, done.stderr), 'peer-run --local 1 own.so tree'
    done = run('peer-tune', '--local', 1, '--budget', 2, '--profile', scratch / 'tuned.zpl', 'own.so', 'tree', '-g 1',
               cwd=scratch)
    yield (done.returncode == 0, done.stderr), 'peer-tune own.so tree'
    for name, option in (('named', ('--module', 'own.so')), ('configured', ('--config', config))):
        with Peerd(BUILD, scratch, name, *option, modules=(), cwd=scratch) as peer:
            done = run('peer-run', '--quiet', '--join', peer.address, '--need', f'name={name}', 'own.so', 'tree',
                       cwd=scratch)
            shares = top(BUILD, peer.address, '--only')[0]['stats']['subtasks_run'] if done.returncode == 0 else 0
            yield (shares > 0, done.stderr), f'peerd {option[0]}'


def slips(scratch):
    """Each is told by all who run tasks."""
    for task, code, words in (
            ('mnius', 2, ("no task 'mnius' in module 'slips'", 'there are: ', 'minus')),
            ('forgotten', 2, ('register it with PX_TASK (forgotten)',)),
            ('silps.minus', 2, ("no module 'silps'", 'there is: slips')),
            ('minus', 1, ('the task returned -1, which is not a px_err', 'px_task_fail (...)')),
            ('calls', 1, ('cannot begin', 'forgotten', 'register it with PX_TASK (forgotten)'))):
        yield says(run('peer-run', SLIPS, task), code, *words), f'peer-run: {words[0]}'
        yield says(run('peer-tune', '--local', 1, '--profile', scratch / 'slips.zpl', SLIPS, task), code, *words), \
            f'peer-tune: {words[0]}'
    for task, words in (('leaves', 'slips.leaves has exited its thread'),
                        ('opens', 'slips.opens uses subtasks in a thread that it has started'),
                        ('spawns', 'slips.spawns uses subtasks in a thread that it has started'),
                        ('closes', 'closed a file descriptor that belongs to peerexec')):
        yield says(run('peer-run', SLIPS, task), 3, words), f'peer-run: {words}'
    done = run('peer-run', SLIPS, 'forks')
    yield (done.returncode == 0 and done.stdout == 'parent\n' and
           'task slips.forks has forked a child process' in done.stderr,
           f'{done.stdout}{done.stderr}'), 'peer-run: a child that returns'
    done = harness.run(BUILD / 'tests/cluster/typo')
    yield says(done, 1, "no task 'squaer' in module 'typo'", 'there is: square'), 'a program of px_main ()'
    for mib, code, words in ((1, 1, ('limit of 1048576 bytes (1 MiB)', '--px-input-mib')), (2, 0, ()),
                             (0, 2, ('expected MiB, from 1 to 1024',))):
        done = harness.run(BUILD / 'tests/cluster/typo', '--px-input-mib', mib, 'large')
        yield says(done, code, *words), f'--px-input-mib {mib}'


def overflows(scratch):
    """A task that needs more stack than it has, and where that can be changed."""
    module, program = BUILD / 'tests/cluster/deep.so', BUILD / 'tests/cluster/deep-program'
    for task in ('recursion', 'table'):
        words = f'stack overflow in deep.{task}: it needs over 8 MiB; raise --stack-kib'
        yield says(run('peer-run', module, task), 3, words), f'peer-run: {words}'
        words = f'stack overflow in deep.{task}: it needs over 8 MiB; raise --px-stack-kib'
        yield says(harness.run(program, f'deep.{task}'), -signal.SIGSEGV, words), f'a program of px_main (): {words}'
    words = 'stack overflow in deep.in_peerd: it needs over 8 MiB; raise --stack-kib'
    with harness.Peerd(BUILD, scratch, 'within', '--in-process', modules=[module]) as peer:
        done = run('peer-run', '--slots', 1, '--join', peer.address, module, 'spread')
        died, told = peer.process.wait(harness.TIMEOUT_S), peer.log.read_text()
        yield (done.returncode == 0 and died == -signal.SIGSEGV and words in told, f'{done.stderr}{died}: {told}'), \
            f'peerd --in-process: {words}'
    yield says(run('peer-run', '--stack-kib', 300, module, 'recursion'), 3, ' 300 KiB; raise'), 'a given size holds'
    yield says(run('peer-run', '--stack-kib', 65536, '--local', 1, module, 'table'), 0), 'and is large enough'
    yield says(harness.run(program, '--px-stack-kib', 65536, 'deep.table'), 0), 'in a program of px_main (), too'
    yield says(harness.run(program, '--px-stack-kib', 5, 'deep.table'), 2, '--px-stack-kib'), 'a wrong size is refused'


def main():
    tap = Tap()
    with tempfile.TemporaryDirectory() as directory:
        scratch = pathlib.Path(directory)
        for part in (control_bytes, saved_files, other_files, other_modules, names_alone, slips, overflows):
            tap.run((good, what, detail) for (good, detail), what in part(scratch))
    return tap.end()


sys.exit(main())
