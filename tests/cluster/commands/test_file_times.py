"""The outputs of a remote command look out of date to make if the command has missed an edit of its inputs."""

import os

import pytest


def mtime_of(cluster, name):
    return (cluster.project / name).stat().st_mtime_ns


def run_with_edit(cluster, script, edit, *options, has_fuse=True):
    """Run a script, and the edit while the script waits in `attend 1`."""
    cluster.add_worker(has_fuse=has_fuse)
    for name in 'source', 'header':
        cluster.put(name, 'old\n')
    job = cluster.start('peer-run', '--not-here', *options, '--', f': {{}}; {script}', ':::', 'x')
    held = cluster.held()
    assert cluster.run('sh', '-ec', edit).code == 0
    cluster.put('during', '')
    cluster.release(*held)
    cluster.release_all()
    assert cluster.finish(job).code == 0, job.errors


READ = 'text=$(cat source header); '


@pytest.mark.parametrize('edit', ['echo new >source', 'sed -i s/old/new/ source', 'touch source'])
@pytest.mark.parametrize('write', ['echo "$text" >out; attend 1', 'attend 1; echo "$text" >out',
                                   'echo "$text" >>out; attend 1', 'touch out; attend 1'])
def test_an_output_is_older_than_an_edit_that_it_lacks(cluster, write, edit):
    run_with_edit(cluster, READ + write, edit)

    assert 'new' not in (cluster.project / 'out').read_text()
    assert mtime_of(cluster, 'header') <= mtime_of(cluster, 'out') < mtime_of(cluster, 'source')


@pytest.mark.parametrize('is_linked', [False, True])
def test_so_is_a_rewritten_one(cluster, is_linked):
    cluster.put('out', 'earlier\n')
    if is_linked:
        os.link(cluster.project / 'out', cluster.project / 'second name')

    run_with_edit(cluster, READ + 'echo "$text" >out; attend 1', 'echo new >source')

    assert (cluster.project / 'out').read_text() == 'old\nold\n'
    assert mtime_of(cluster, 'header') <= mtime_of(cluster, 'out') < mtime_of(cluster, 'source')


def test_the_first_of_several_edits_counts(cluster):
    run_with_edit(cluster, READ + 'test -e settings; echo "$text" >out; attend 1',
                  'echo new >settings; until [ source -nt settings ]; do echo new >source; done')

    assert mtime_of(cluster, 'out') < mtime_of(cluster, 'settings')


def test_a_later_look_at_the_new_version_does_not_hide_the_edit(cluster):
    script = READ + 'echo "$text" >out; attend 1; sleep 0.2; cat source'
    run_with_edit(cluster, script, 'echo new >source')

    has_edit = 'new' in (cluster.project / 'out').read_text()  # if the second look was a conflict
    assert has_edit or mtime_of(cluster, 'out') < mtime_of(cluster, 'source')


def test_neither_do_many_looks_at_the_old_version(cluster):
    script = f'for i in 1 2 3; do {READ} sleep 0.6; done; echo "$text" >out; attend 1; sleep 0.2; cat source'
    run_with_edit(cluster, script, 'echo new >source')

    assert 'new' in (cluster.project / 'out').read_text() or mtime_of(cluster, 'out') < mtime_of(cluster, 'source')


@pytest.mark.parametrize('make', ['mkdir site; echo "$text" >site/page',
                                  'mkdir new; echo "$text" >new/page; mv new site'])
def test_a_new_directory_is_an_output(cluster, make):
    run_with_edit(cluster, f'{READ}{make}; attend 1', 'echo new >source')

    assert mtime_of(cluster, 'header') <= mtime_of(cluster, 'site') < mtime_of(cluster, 'source')


def test_an_output_is_older_than_a_file_that_its_wildcard_has_missed(cluster):
    cluster.put('parts/a', 'a\n')

    run_with_edit(cluster, 'cat parts/* >out; sleep 0.05; attend 1', 'echo b >parts/b')

    assert (cluster.project / 'out').read_text() == 'a\n'
    assert mtime_of(cluster, 'parts/a') <= mtime_of(cluster, 'out') < mtime_of(cluster, 'parts/b')


def test_an_input_that_is_restored_with_an_old_time_does_not_date_the_output_back(cluster):
    """make would then skip the targets that depend on the output."""
    cluster.put('old', 'text\n')
    os.utime(cluster.project / 'old', (1.5e9, 1.5e9))

    run_with_edit(cluster, 'text=$(cat old); echo "$text" >out; attend 1', 'cp -p old new; mv new old')

    assert mtime_of(cluster, 'out') >= mtime_of(cluster, 'header')


def test_without_an_edit_an_output_has_the_time_of_the_commit(cluster):
    run_with_edit(cluster, READ + 'echo "$text" >out; attend 1', 'echo new >unrelated; chmod 600 header')

    assert mtime_of(cluster, 'out') >= mtime_of(cluster, 'during')


@pytest.mark.parametrize('has_fuse', [True, False], ids=['virtual root', 'automatic copy mode'])
@pytest.mark.parametrize('content', ['', 'a'], ids=['empty', 'filled'])
@pytest.mark.parametrize('script, keeps_time', [
    (': >>lock', True), ('flock lock true', True), ('exec 3>>lock; flock 3', True),
    (': >lock', False), ('echo b >>lock', False), (': >>lock; touch lock', False), ('flock lock touch lock', False)])
def test_opening_a_file_that_another_has_just_created_keeps_its_time(cluster, script, keeps_time, content, has_fuse):
    run_with_edit(cluster, f'{script}; attend 1', f'printf "{content}" >lock; touch -d @24 lock', has_fuse=has_fuse)

    assert (mtime_of(cluster, 'lock') == 24 * 10**9) == keeps_time


def test_a_time_that_the_command_sets_stays(cluster):
    run_with_edit(cluster, READ + 'echo "$text" >out; touch -d @4000000000 out; attend 1', 'echo new >source')

    assert mtime_of(cluster, 'out') == 4_000_000_000 * 10**9
