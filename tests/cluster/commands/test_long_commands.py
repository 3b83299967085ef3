"""Data that a remote command sends while it runs: streams of large outputs, and live files."""

import contextlib
import fnmatch
import os
import pathlib
import sqlite3
import subprocess
import types

import pytest

import harness

MIB = 1 << 20
PACKAGE = pathlib.Path(__file__).resolve().parents[3] / 'tools/python'


@pytest.fixture
def site(build, scratch, lan):
    """A user's host and a worker that lacks the user's files."""
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here: it needs user namespaces and /dev/fuse')
    (project := scratch / 'home/project').mkdir(parents=True)
    key, user = scratch / 'key', harness.user_at(lan.host(), project.parent)
    harness.run(build / 'tools/peerd', '--new-key', key)
    with contextlib.ExitStack() as stack:
        def add_worker(name, *arguments):
            there = lan.host()
            return stack.enter_context(harness.Peerd(
                build, scratch, name, '--key', key, '--listen', f'tcp://{there.address}:*', *arguments, modules=(),
                slots=3, cwd='/', host=harness.Masked(there, project.parent), env=harness.without_programs(scratch)))

        def launch(*command, **more):
            process = stack.enter_context(harness.start(*command, **more))
            stack.callback(process.kill)
            return process

        def start(*arguments):
            return launch(build / 'tools/peer-run', '--key', key, '--join', worker.address, '--not-here', *arguments,
                          cwd=project, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **user)

        def gate():
            """Return a shell command that uses none of the user's files, and a function that lets it end."""
            holder = launch('sleep', 'infinity')
            return f'tail -s 0.02 --pid={holder.pid} -f /dev/null', lambda: (holder.kill(), holder.wait())

        worker = add_worker('first')
        yield types.SimpleNamespace(project=project, start=start, gate=gate, worker=worker, add_worker=add_worker,
                                    launch=launch, user=user, key=key)


def finish(run):
    output, errors = run.communicate(timeout=harness.TIMEOUT_S)
    assert run.returncode == 0, errors
    return output, errors


def staged(run, project):
    """Return the size of each unnamed file that peer-run has in the project, by inode."""
    def look(link):
        return os.readlink(link), link.stat()
    found = harness.read_each(pathlib.Path(f'/proc/{run.pid}/fd').iterdir(), look).values()
    return {status.st_ino: status.st_size for target, status in found
            if target.startswith(str(project)) and not status.st_nlink}


def tree(directory):
    return {str(path.relative_to(directory)): (path.stat().st_mode, path.is_file() and path.read_bytes())
            for path in directory.rglob('*')}


# ---- streams -----------------------------------------------------------------------------------------------------

def test_a_large_output_is_staged_early_and_published_without_a_copy(site):
    wait, release = site.gate()
    run = site.start('--', f'mkdir out; seq 3000000 > out/{{}}; {wait}', ':::', 'a')
    harness.wait_for(lambda: sum(staged(run, site.project).values()) > 20 * MIB)
    inode, = staged(run, site.project)
    assert not list(site.project.iterdir())
    release()
    finish(run)
    assert (site.project / 'out/a').read_text() == harness.run('seq', 3000000).stdout
    assert (site.project / 'out/a').stat().st_ino == inode


@pytest.mark.parametrize('before, after', [
    ('seq 1000000 > new', 'printf header | dd of=new conv=notrunc status=none; seq 500000 >> new'),
    ('seq 1000000 > new', 'truncate -s 5000001 new; seq 5 >> new'),
    ('seq 1000000 > new', 'seq 7 900000 > new; chmod 751 new'),
    ('seq 1000000 > new', 'truncate -s 9M new; ln new link; mkdir in; mv new in/moved'),
    ('seq 1000000 > new', 'rm new; echo small > new'),
    ('seq 1000000 >> old', 'echo end >> old'),
    ('seq 1000000 >> old', 'printf header | dd of=old conv=notrunc status=none'),
    ('seq 1000000 > old', 'echo end >> old'),
    ('ln old link; seq 1000000 > old', 'echo end >> link'),
])
def test_changes_after_streaming_give_the_files_of_a_local_run(site, scratch, before, after):
    (local := scratch / 'local').mkdir()
    for directory in local, site.project:
        (directory / 'old').write_text('of an earlier run\n')
    harness.run('sh', '-ec', f'{before}; {after}', cwd=local, check=True)
    wait, release = site.gate()
    run = site.start('-N0', '--', f'set -e; {before}; {wait}; {after}', ':::', 'x')
    harness.wait_for(lambda: sum(staged(run, site.project).values()) > 5 * MIB)
    release()
    finish(run)
    assert tree(site.project) == tree(local)


def test_a_removed_output_frees_its_space_at_once(site):
    (first, release_first), (second, release_second) = site.gate(), site.gate()
    run = site.start('-N0', '--', f'seq 1000000 > part; {first}; rm part; {second}', ':::', 'x')
    harness.wait_for(lambda: sum(staged(run, site.project).values()) > 5 * MIB)
    release_first()
    harness.wait_for(lambda: not staged(run, site.project))
    release_second()
    finish(run)
    assert not list(site.project.iterdir())


# ---- live files -----------------------------------------------------------------------------------------------------

def text_of(path):
    return harness.read_each([path], pathlib.Path.read_text).get(path)


def test_a_live_log_grows_in_place_while_other_files_wait_for_the_commit(site):
    (first, release_first), (second, release_second) = site.gate(), site.gate()
    (site.project / 'disk').mkdir()
    (site.project / 'logs').symlink_to('disk')
    (log := site.project / 'disk/a[1].log').write_text('of an earlier run\n')
    with log.open() as follower:
        run = site.start('--live', 'logs/{}.log', '--', 'exec > logs/{}.log; mkdir out; echo result > out/{}; '
                         f'echo one; {first}; echo two; {second}; echo three', ':::', 'a[1]')
        harness.wait_for(lambda: text_of(log) == 'one\n')
        release_first()
        harness.wait_for(lambda: text_of(log) == 'one\ntwo\n')
        assert not (site.project / 'out').exists()
        release_second()
        assert finish(run) == ('', '')
        assert follower.read() == 'one\ntwo\nthree\n'
    assert (site.project / 'out/a[1]').read_text() == 'result\n'


@pytest.mark.parametrize('options', [[], ['-j', 1], ['--return', '*']])
@pytest.mark.parametrize('patterns, steps', [
    (['old'], ['echo 1 >> old', 'cat old > copy; echo 2 >> old', 'wc old > count']),
    (['old'], ['echo 1 > tmp; mv tmp old', 'mv old backup; echo 2 > old', 'mv backup kept; cat kept old > both']),
    (['old'], ['printf X | dd of=old conv=notrunc status=none', 'chmod 600 old; truncate -s 5 old', 'cat old > copy']),
    (['new/*.log'], ['mkdir new; echo 1 > new/a.log; echo > new/r', 'rm new/a.log; echo 2 > new/b.log', 'ls new > n']),
    (['saved'], ['mkdir t; echo 1 > t/a; mv t saved', 'mkdir t; echo 2 > t/b; mv saved o; mv t saved; rm -r o', ':']),
    (['big', 'old'], ['seq 2000000 > big; ln -s big link', 'seq 2000000 >> old; seq 5 300000 > big', 'wc old > sum']),
    (['new'], ['echo 1 > new', 'ln -f old new', 'cat old > copy; rm old', 'cat new >> copy']),
    (['new'], ['ln old new', 'mv new t; mv t new; rm old', 'mkdir old; cat new > copy']),
    (['old'], ['ln old backup; chmod 600 old', 'echo 1 > t; mv t old', 'cat backup old > copy']),
    (['linked'], ['echo 1 >> linked', 'cat twin > copy; echo 2 >> linked', 'cat twin >> copy']),
    (['linked'], ['test -s twin; echo 1 >> linked', 'echo 2 >> linked', 'cat twin > copy']),
    (['linked'], ['test -s twin; echo 1 >> linked; rm linked', 'cat twin > copy']),
    (['linked'], ['ls -l deep > /dev/null; echo 1 > t; mv t linked', 'cat twin linked > copy']),
    (['linked'], ['test -s twin; echo 1 > t; mv t linked', 'cat twin linked > copy']),
    (['linked'], ['echo 1 >> linked', 'rm linked', 'echo 2 >> twin; cat twin > copy']),
    (['new'], ['echo 1 > new; flock -s new true', 'echo 2 > t; mv t new', 'echo 3 >> new']),
    (['linked'], ['echo 1 > linked; sed -i d linked', 'echo 2 >> linked', 'cat twin linked > copy']),
    (['saved'], ['mkdir t t/empty; echo 1 > t/a; mv t saved', 'echo 2 > saved/b']),
    (['deep'], ['mkdir deep/er/empty; mv deep/er deep/moved; mkdir deep/er; echo 1 > deep/er/a', 'echo 2 > deep/b']),
    (['new'], ['mkdir new; mv new empty; echo 1 > new', 'echo 2 >> new']),
    (['deep'], ['echo 1 > early; ls deep/er > names; mv deep/er deep/moved', 'echo 2 > deep/moved/new']),
    (['deep'], ['mv deep/er deep/moved', 'cat deep/moved/file > deep/copy', 'cat deep/moved/other > copy']),
])
def test_live_files_follow_a_local_run_step_by_step(site, scratch, patterns, steps, options):
    def live(directory):
        with contextlib.suppress(FileNotFoundError):
            return {name: state for name, state in tree(directory).items()
                    if any(fnmatch.fnmatch(name, each) or name.startswith(each + '/') for each in patterns)}

    (local := scratch / 'local').mkdir()
    for directory in local, site.project:
        (directory / 'deep/er').mkdir(parents=True)
        for name in 'old', 'linked', 'deep/er/file', 'deep/er/other':
            (directory / name).write_text(f'{name} of an earlier run\n')
        for name in 'twin', 'deep/triplet':
            (directory / name).hardlink_to(directory / 'linked')
    gates = [site.gate() for _ in steps]
    run = site.start(*options, *[f'--live={each}' for each in patterns], '-N0', '--',
                     'set -e' + ''.join(f'; {step}; {wait}' for step, (wait, _) in zip(steps, gates)), ':::', 'x')
    for step, (_, release) in zip(steps, gates):
        harness.run('sh', '-ec', step, cwd=local, check=True)
        harness.wait_for(lambda: run.poll() is not None or live(site.project) == live(local))
        release()
    assert finish(run) == ('', '')
    assert tree(site.project) == tree(local)


@pytest.mark.parametrize('change, left', [('rm old', None), ('echo new > t; mv t old', 'new\n')])
def test_an_open_file_stays_readable_after_its_removal_was_published(site, change, left):
    wait, release = site.gate()
    (old := site.project / 'old').write_text(text := harness.run('seq', 500000).stdout)
    run = site.start('--live', 'old', '-N0', '--', f'exec 3< old; {change}; {wait}; cat <&3', ':::', 'x')
    harness.wait_for(lambda: text_of(old) == left)
    release()
    assert finish(run) == (text, '')


def test_a_live_file_may_pass_through_a_temporary_directory(site):
    (temporary := site.project.with_name('tmp')).mkdir()
    (first, release_first), (second, release_second) = site.gate(), site.gate()
    run = site.start('--tmpdir', temporary, '--live', 'state', '-N0', '--',
                     f'set -e; t=$(mktemp -d); echo 1 > $t/a; mv $t/a state; {first}; '
                     f'echo 2 > $t/b; ls $t; mv $t/b state; {second}; rm -r $t', ':::', 'x')
    for text, release in ('1\n', release_first), ('2\n', release_second):
        harness.wait_for(lambda: run.poll() is not None or text_of(site.project / 'state') == text)
        release()
    assert finish(run) == ('b\n', '')
    assert not list(temporary.iterdir())


def test_a_lock_in_a_published_directory_is_withheld(site):
    wait, release = site.gate()
    run = site.start('--live', 'run', '-N0', '--', 'mkdir t; echo 1 > t/log; mv t run; mkdir run/busy; rmdir run/busy; '
                     f'mkdir run/busy; echo 2 >> run/log; {wait}', ':::', 'x')
    harness.wait_for(lambda: text_of(site.project / 'run/log') == '1\n2\n')
    assert not (site.project / 'run/busy').exists()
    release()
    assert finish(run) == ('', '')
    assert (site.project / 'run/busy').is_dir()


def test_a_retry_after_a_lost_host_continues_from_the_checkpoint(site, build):
    wait, _ = site.gate()
    (site.project / 'count').write_text(f'''n=$(cat state || echo 0); first=$n
while [ $n -lt 6 ]; do n=$((n + 1)); echo step $n >> log; echo $n > state; [ $n != 3 ] || {wait}; done
echo began at $first > result''')
    run = site.start('--live', 'state', '--live', 'log', '-N0', '--', 'sh', 'count', ':::', 'x')
    harness.wait_for(lambda: text_of(site.project / 'state') == '3\n')
    second = site.add_worker('second', '--join', site.worker.address)
    harness.wait_for(lambda: len(harness.top(build, second.address, '--key', site.key, host=site.user['host'])) == 3)
    site.worker.kill()
    _, errors = finish(run)
    assert 'command 1 restarts on second, with the --live files that it had sent back from first' in errors
    assert (site.project / 'result').read_text() == 'began at 3\n'
    assert (site.project / 'log').read_text() == ''.join(f'step {n}\n' for n in range(1, 7))


def test_a_half_written_checkpoint_does_not_replace_a_complete_one(site):
    (first, release_first), (second, release_second) = site.gate(), site.gate()
    run = site.start('--live', 'state', '-N0', '--', f'echo old > state; {first}; '
                     f'(echo half; seq 1000000 > large; {second}; echo whole) > state; sleep infinity', ':::', 'x')
    state = site.project / 'state'
    harness.wait_for(lambda: text_of(state) == 'old\n')
    release_first()
    harness.wait_for(lambda: staged(run, site.project))
    release_second()
    assert harness.wait_for(lambda: (text := text_of(state)) != 'old\n' and [text]) == ['half\nwhole\n']


@pytest.mark.parametrize('end', ['true', 'sleep infinity'])
def test_a_shared_live_file_fails_the_command_instead_of_losing_an_update(site, end):
    wait, release = site.gate()
    (count := site.project / 'count').write_text('0\n')
    (site.project / 'lock').touch()
    (site.project / 'add').write_text('n=$(cat count); echo $((n + 1)) > count')
    run = site.start('--live', 'count', '-N0', '--', f'flock lock sh add; {wait}; flock lock sh add; {end}', ':::', 'x')
    harness.wait_for(lambda: text_of(count) == '1\n')
    harness.run('flock', 'lock', 'sh', '-c', 'sh add; sh add', cwd=site.project, check=True)
    release()
    _, errors = run.communicate(timeout=harness.TIMEOUT_S)
    assert run.returncode == 255 and 'do not use --live for files that several commands write' in errors
    assert count.read_text() == '3\n'


def test_a_database_serves_as_a_checkpoint(site):
    wait, release = site.gate()
    (site.project / 'steps.py').write_text(f'''import os, sqlite3
base = sqlite3.connect('base', isolation_level=None, timeout=60)
base.execute('create table steps as select 1')
os.system({wait!r})
base.execute('insert into steps values (2)')''')
    run = site.start('--live', 'base*', '-N0', '--', '/usr/bin/python3', 'steps.py', ':::', 'x')
    path = site.project / 'base'
    harness.wait_for(lambda: path.exists() and path.stat().st_size and list(site.project.glob('base*')) == [path])
    with contextlib.closing(sqlite3.connect(path, timeout=60)) as base:
        assert base.execute('select * from steps').fetchall() == [(1,)]
        release()
        assert finish(run) == ('', '')
        assert base.execute('select * from steps').fetchall() == [(1,), (2,)]


def test_with_one_job_live_files_appear_in_input_order(site):
    wait, release = site.gate()
    run = site.start('-j', 1, '--live', 'log', '--', f'echo begin {{}} >> log; {wait}; echo end {{}} >> log',
                     ':::', *'abc')
    harness.wait_for(lambda: text_of(site.project / 'log') == 'begin a\n')
    release()
    finish(run)
    assert (site.project / 'log').read_text() == ''.join(f'begin {name}\nend {name}\n' for name in 'abc')


def test_python_calls_publish_live_files(site, build):
    wait, release = site.gate()
    program = f'''import os, sys, peerexecutor
def call(name):
    with open('log', 'a') as log:
        print('begin', name, file=log, flush=True)
        os.system({wait!r})
        print('end', name, file=log)
with peerexecutor.PeerExecutor(*sys.argv[1:]) as executor:
    for name in 'ab':
        executor.submit(call, name).result()'''
    site.user['env'].update(PATH=f'{build}/tools:/usr/bin:/bin', PYTHONPATH=str(PACKAGE))
    run = site.launch('/usr/bin/python3', '-c', program, '--key', site.key, '--join', site.worker.address, '--not-here',
                      '--live', 'log', cwd=site.project, stderr=subprocess.PIPE, **site.user)
    harness.wait_for(lambda: run.poll() is not None or text_of(site.project / 'log') == 'begin a\n')
    assert run.poll() is None
    release()
    finish(run)
    assert (site.project / 'log').read_text() == 'begin a\nend a\nbegin b\nend b\n'


@pytest.mark.parametrize('option', ['--detach', '--copy'])
def test_live_files_need_a_virtual_root_and_a_submitter(build, scratch, option):
    done = harness.run(build / 'tools/peer-run', option, '--live', 'log', '--', 'true', ':::', 'x', cwd=scratch)
    assert done.returncode and '--live: does not work with' in done.stderr
