"""Data that a remote command sends while it runs: streams of large outputs, and live files."""

import contextlib
import os
import pathlib
import subprocess
import types

import pytest

import harness

MIB = 1 << 20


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
                cwd='/', host=harness.Masked(there, project.parent), env=harness.without_programs(scratch)))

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
