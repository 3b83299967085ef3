"""The journals and files that each release has stored open today, and their unfinished jobs continue.

freeze.py has made the samples, and README.md describes them. Each result names the host that has computed it:
"old" before the upgrade, "far1" for the worker afterwards, and "near" if --attach had to run a command again."""

import json
import os
import platform
import re
import shutil

import pytest

import freeze
import harness
import namespaces

SAMPLES = {path.name.removesuffix('.tar.xz'): path for path in sorted(freeze.HERE.glob('stored/releases/*'))}
TODAY = '999.0.0'  # this sample is made by the test, which keeps freeze.py working for the next release
# For each job: the exit code and the output of --attach, and the files that it leaves in the project.
RESULTS = {
    'large': (0, 'x' * 40000, {}),
    'finished': (0, 'finished 1 old\nfinished 2 old\n', {f'finished{n}': f'finished {n} old\n' for n in (1, 2)}),
    'failed': (1, 'failed 1 old\n', {}),
    'attached': (0, 'attached 1 old\n', {'table': 'attached 1 old\n'}),
    'module': (0, 'module 1 old\nmodule 2 old\nmodule 3 far1\nmodule 4 far1\nhello\n610 input\n', {}),
    'program': (0, 'program 10 old\nprogram 20 old\nprogram 30 far1\nprogram 40 far1\nhello\n610 input\n', {}),
    'commands': (0, 'commands 1 old\ncommands 2 old\ncommands 3 far1\ncommands 4 far1\n',
                 {'out1': 'commands 1 old\n', 'out4': 'commands 4 far1\n'}),
    'options': (0, '3\toptions 3 far1\n4\toptions 4 far1\n', {}),
    'pipe': (0, 'pipe 3 far1\npipe 4 far1\n', {}),
    'server': (0, 'server 3 far1\nserver 4 far1\n', {}),
    'shared': (0, 'shared 3 far1\n', {}),
}


def restore(cluster, archive):
    """Give the user the files of the sample, with its cluster file. Return the worker, which runs no peerd."""
    worker, = cluster.workers or [cluster.add_worker()]
    worker.kill()
    for host in cluster.hosts:
        for name in freeze.KEPT[host.name]:
            shutil.rmtree(freeze.home_of(host) / name, ignore_errors=True)
        harness.run('tar', '-xf', archive, '--numeric-owner', '--strip-components=1', '-C', freeze.home_of(host),
                    host.name, check=True)
    for name in 'tools', 'src':  # the commands of the sample have searched these directories
        (cluster.near.root / 'srv' / name).mkdir(exist_ok=True)
    return worker


def continue_jobs(worker):
    worker.start_peerd(('--slots', 32, '--journal', f'{freeze.HOME}/journal'), worker.user)


def id_of(cluster, job):
    return (freeze.home_of(cluster.near) / 'jobs' / job).read_text().strip()


def check_local_files(cluster):
    alone, again = ('peer-run', '--cluster', 'none'), ('--', 'echo again: {}', ':::', *'abc')
    assert cluster.run(*alone, '--joblog', 'joblog', '--resume-failed', *again).output == 'again: b\n'
    cluster.run(*alone, '--results', 'results', '--resume', *again)
    assert [(cluster.project / f'results/1/{name}/stdout').read_text() for name in 'abc'] == \
        ['a\n', 'b\n', 'again: c\n']
    assert cluster.run(*alone, '--keep-results', '../tasks/kept', '../tasks/module.so', 'memoized').output == \
        'module 1 old\n'


def check_service(cluster):
    """A name with another host name would count as cloned."""
    state, ready = freeze.home_of(cluster.near) / 'service', cluster.near.root / 'run/service'
    before = {name: (state / name).read_text() for name in ('name', 'http-token')}
    harness.run('nsenter', '-t', cluster.near.init, '-u', 'hostname', 'old', check=True)
    daemon = cluster.start('peerd', '--cluster', 'none', '--http', '127.0.0.1:*', '--ready-file', '/run/service',
                           STATE_DIRECTORY=f'{freeze.HOME}/service')
    cluster.wait_for(lambda: ready.exists() or daemon.has_ended())
    shown = cluster.run('peer-top', '--once', '--json', '--cluster', 'none', '--join', ready.read_text().strip())
    assert [peer['name'] for peer in json.loads(shown.output)] == [before['name'].strip()]
    assert {name: (state / name).read_text() for name in before} == before


def check_memoized_calls(cluster):
    """Another minor version of Python computes the calls again."""
    versions = cluster.run('python3', '--version').output, id_of(cluster, 'python')
    host = 'old' if len({text.rpartition('.')[0] for text in versions}) == 1 else 'near'
    done = cluster.run('python3', 'sweep.py')
    assert done.output == f'1 {host} 2 {host}\n', done.errors


def check_exports_and_cache_limit(cluster):
    done = cluster.run('peer-run', '--list-exports', '--', 'true')
    assert any('read' in line and '/tasks' in line for line in done.output.splitlines()), done.output + done.errors
    directories = json.loads(cluster.run('peer-cache', '--json').output)['directories']
    assert (3 << 30, '--set-limit') in [(each['limit_bytes'], each['limit_source']) for each in directories]


def check_learned_needs(cluster):
    rows = [line.split() for line in cluster.run('peer-tune', '--learned').output.splitlines()]
    assert ['sleep', '2'] in [row[1:3] for row in rows], rows


def check_result(cluster, job):
    """--attach would run the commands that have no result, so the worker must have finished the job before."""
    code, output, files = RESULTS[job]
    new_results = re.findall(r'\w+ \d+ far1', output)
    cluster.wait_for(lambda: all(freeze.is_in_journal(cluster.workers[0], text) for text in new_results))
    done = cluster.run('peer-run', '--attach', id_of(cluster, job))
    assert (done.code, done.output) == (code, output), f'{job}: {done.errors}'
    assert {name: (cluster.project / name).read_text() for name in files} == files


def check_inputs(cluster, job):
    """The worker still has the file that was sent with the job. The unpacked original is a new file, so --attach may
    take it for changed, and run the command again."""
    cluster.wait_for(lambda: freeze.is_in_journal(cluster.workers[0], 'input 3\ninputs 3 far1\n'))
    done = cluster.run('peer-run', '--attach', id_of(cluster, job))
    assert done.code == 0 and re.fullmatch('input 3\ninputs 3 (far1|near)\n', done.output), done.errors


def check_cancelled(cluster, job):
    done = cluster.run('peer-run', '--attach', id_of(cluster, job))
    assert done.code and 'cancelled' in done.errors and not done.output


def check_later(cluster, job):
    """The job still waits, and its id still cancels it. A saved id is valid only in the network namespace of its host,
    so the sample gets that of `near`."""
    jobs = json.loads(cluster.run('peer-jobs', '--json').output)['jobs']
    listed, = (each for each in jobs if id_of(cluster, job).startswith(each['id']))
    start = int(cluster.run('date', '-f', '../jobs/start', '+%s').output)
    assert (listed['state'], listed['starts']) == ('waiting', start)
    saved = list(freeze.home_of(cluster.near).glob('.cache/peerexec/job-ids-1/*'))
    network = os.stat(f'/proc/{cluster.near.init}/ns/net').st_ino
    for path in saved:
        path.write_text(re.sub(r' old \d+$', f' near {network}', path.read_text()))
    done = cluster.run('peer-run', '--cancel', listed['id'] if saved else id_of(cluster, job))
    assert done.code == 0, done.errors


def check_periodic(cluster, job):
    """The series continues, although it has missed all starts since the sample was made."""
    cluster.wait_for(lambda: freeze.is_in_journal(cluster.workers[0], 'periodic 3 far1'))
    done = cluster.run('peer-run', '--attach', id_of(cluster, job))
    assert (done.code, done.output) == (0, 'periodic 3 far1\n'), done.errors


@pytest.mark.parametrize('version', [*SAMPLES, pytest.param(TODAY, id='today')])
def test_what_a_release_has_stored_opens(cluster, build, scratch, version):
    archive = SAMPLES.get(version, scratch / 'today.tar.xz')
    if version == TODAY:
        freeze.freeze(cluster, namespaces.ROOT, build, version, archive)
    elif platform.machine() != 'x86_64':
        pytest.skip('the journals of the samples contain programs for x86-64')
    continue_jobs(restore(cluster, archive))
    checks = {'cancelled': check_cancelled, 'inputs': check_inputs, 'later': check_later, 'periodic': check_periodic}
    for job in freeze.jobs_of(version):
        checks.get(job, check_result)(cluster, job)
    check_local_files(cluster)
    for first, check in {'0.6.0': check_learned_needs, '0.5.0': check_exports_and_cache_limit,
                         '0.4.0': check_memoized_calls, '0.3.0': check_service}.items():
        if freeze.is_at_least(version, first):
            check(cluster)
