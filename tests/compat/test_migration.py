"""The unfinished commands in the journals of test_releases.py continue with today's px_command.so."""

import platform
import re
import shutil

import pytest

import freeze
import harness
from test_releases import RESULTS, SAMPLES, check_result, continue_jobs, id_of, restore

pytestmark = pytest.mark.skipif(platform.machine() != 'x86_64', reason='the samples were made on x86-64')
ARCHIVES = {version: path for version, path in SAMPLES.items() if freeze.is_at_least(version, '0.3.0')}
ARCHIVES['input-1'] = freeze.HERE / 'stored/detached-input-1.tar.xz'  # only the job "commands", without a program


def restore_without_programs(cluster, name):
    worker = restore(cluster, ARCHIVES[name])
    shutil.rmtree(freeze.home_of(worker) / 'journal/programs', ignore_errors=True)
    return worker


def new_results(*workers):
    """Return each result of the job "commands" that a worker has computed and stored after the upgrade."""
    journals = (path for worker in workers for path in freeze.home_of(worker).glob('journal/journal-*'))
    return {text for path in journals for text in re.findall(rb'commands \d far\d', path.read_bytes())}


@pytest.mark.parametrize('name', ARCHIVES)
def test_commands_continue_without_the_module_of_their_release(cluster, name):
    worker = restore_without_programs(cluster, name)
    continue_jobs(worker)
    check_result(cluster, 'commands')
    assert new_results(worker) == {b'commands 3 far1', b'commands 4 far1'}


def test_a_periodic_job_survives_a_restart_after_its_migration(cluster):
    """By then the journal has the root of a later occurrence, in the migrated form."""
    def count():
        return sum(path.read_bytes().count(b'periodic 3 far1') for path in journal.glob('journal-*'))

    worker = restore_without_programs(cluster, '0.7.0')
    journal = freeze.home_of(worker) / 'journal'
    continue_jobs(worker)
    cluster.wait_for(lambda: count() > 2)
    worker.kill()
    harness.run('nsenter', '-t', worker.init, '-u', 'hostname', 'again', check=True)
    continue_jobs(worker)
    cluster.wait_for(lambda: freeze.is_in_journal(worker, 'periodic 3 again'))


def test_two_replicas_migrate_a_job_alike(cluster):
    first = restore(cluster, SAMPLES['0.7.0'])
    files = {host: (freeze.home_of(host) / '.config/peerexec/cluster.conf').read_text() for host in cluster.hosts}
    second = cluster.add_worker()
    second.kill()
    for host in cluster.hosts:
        (freeze.home_of(host) / '.config/peerexec/cluster.conf').write_text(files.get(host, files[first]))
    harness.run('cp', '-a', freeze.home_of(first) / 'journal', freeze.home_of(second), check=True)
    for worker in first, second:
        continue_jobs(worker)
        assert f'job {id_of(cluster, "commands")[:26]} is migrated' in worker.daemon.errors
    cluster.wait_for(lambda: {text[:-5] for text in new_results(first, second)} >= {b'commands 3', b'commands 4'})
    done = cluster.run('peer-run', '--attach', id_of(cluster, 'commands'))
    assert (done.code, done.output.replace('far2', 'far1')) == RESULTS['commands'][:2], done.errors


def test_commands_of_release_0_3_keep_their_scripts_and_files(cluster):
    """The jobs are `./script {}`, `bin/tool {} data/link ../tasks/greeting`, and one that writes to an absolute path.
    The unpacked originals are new files, so --attach would run the first two again."""
    worker = restore(cluster, freeze.HERE / 'stored/detached-files-0.3.0.tar.xz')
    continue_jobs(worker)
    for result in 'script 3 far1', 'script 4 far1', 'tree 3 far1\ninput\nhello\n':
        cluster.wait_for(lambda: freeze.is_in_journal(worker, result))
    assert not any(freeze.is_in_journal(worker, f'script {number} far1') for number in (1, 2))
    done = cluster.run('peer-run', '--attach', id_of(cluster, 'absolute'))
    assert 'no result for command 1' in done.errors and done.output.startswith('absolute 3 '), done.errors
    assert (freeze.home_of(cluster.near) / 'tasks/out3').read_text() == done.output


def test_a_migration_on_a_full_disk_loses_no_result(cluster):
    worker = restore(cluster, SAMPLES['0.7.0'])
    worker.fill_disks()
    continue_jobs(worker)
    assert f'job {id_of(cluster, "commands")[:26]} is migrated' in worker.daemon.errors
    worker.kill()
    worker.free_disks()
    continue_jobs(worker)
    check_result(cluster, 'commands')
