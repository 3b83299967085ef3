"""Finished jobs in peer-jobs and the log, cancelling by name, and false or missing alarms."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import types

import harness
import pytest
from harness import wait_for
from http_api import Web, peer
from test_jobs import SOURCE, Cluster

PROGRAM = r'''
#include <peerexec/attach.h>
#include <peerexec/peerexec.h>
#include <stdlib.h>
#include <string.h>

PX_MODULE ("night", "1.0")

static px_err fail (px_task *task, const void *input, size_t size)
{
    return px_task_fail (task, "handled failure");
}
PX_TASK (fail)

static px_err act (px_task *task, const void *input, size_t size)
{
    px_branch branch;
    px_outcome outcome;
    uint64_t index;
    if (!strcmp (input, "show"))
        px_task_show_failure (task, "shown failure");
    if (!strcmp (input, "handle")) {
        PX_TRY (px_branch_open (task, "night.handle", NULL, &branch));
        PX_TRY (px_branch_add (branch, fail, NULL, 0));
        PX_TRY (px_branch_next (branch, &index, &outcome));
    }
    return !strcmp (input, "fail") ? px_task_fail (task, "private-input") : PX_OK;
}
PX_TASK (act)

/* KEY ADDRESS, and then NAME INPUT COUNT for each series of jobs. */
int main (int argc, char **argv)
{
    px_peer *peer;
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.key = argv[1];
    options.join = (const char *[]){argv[2], NULL};
    options.modules = (const char *[]){"./night.so", NULL};
    options.guest = 1;
    PX_TRY (px_peer_open (&options, &peer, NULL));
    PX_TRY (px_peer_wait (peer, 2, PX_FOREVER));
    for (char **at = argv + 3; *at; at += 3) {
        for (int n = atoi (at[2]); n--;) {
            px_job *job;
            px_outcome outcome;
            px_job_options how = PX_JOB_OPTIONS_INIT;
            how.name = at[0];
            PX_TRY (px_job_submit (peer, "night.act", at[1], strlen (at[1]) + 1, &how, &job));
            PX_TRY (px_job_wait (job, PX_FOREVER, &outcome));
            px_job_free (&job);
        }
    }
    if (!getenv ("STAYS_OPEN"))
        px_peer_close (&peer, PX_FOREVER);
}
'''


class Night(Cluster):
    def logged(self, name):
        """Wait for the job's line in the log of the first daemon, and return all its lines."""
        return wait_for(lambda: re.findall(rf"job: (?:finished|lost) '{re.escape(name)}' \(\w{{26}}\): (.*)",
                                           (self.scratch / 'first.log').read_text()))

    def jobs(self, *options):
        return json.loads(self.listed('--json', *options))['jobs']

    def states(self):
        return {job['description']['name']: job['state'] for job in self.jobs('--all') if job['description']}

    def compile(self):
        (self.scratch / 'night.c').write_text(PROGRAM)
        for output in ['-shared', '-fPIC', '-o', 'night.so'], ['-o', 'night']:
            harness.run('cc', 'night.c', *output, f'-I{SOURCE}/include', f'-L{self.build}/src', '-lpeerexec',
                        f'-Wl,-rpath,{self.build}/src', cwd=self.scratch, check=True)

    def program(self, *words):
        self.compile()
        harness.run('./night', self.scratch / 'key', self.join[-1], *words, cwd=self.scratch, check=True)

    def cancel(self, job, **more):
        return harness.run(self.build / 'tools/peer-run', *self.join, '--cancel', job, **more)

    def add(self, name, *options, **more):
        return self.stack.enter_context(peer(self.build, self.scratch, name, *self.join[:2], *self.join[-2:], *options,
                                             **more))


@pytest.fixture
def night(build, scratch, request):
    with contextlib.ExitStack() as stack:
        yield Night(build, scratch, stack, *getattr(request, 'param', ()))


@pytest.mark.parametrize('options', [(), ('--detach',)])
def test_a_finished_job_is_listed_and_leaves_one_line_without_its_arguments(night, options):
    night.run('mixed', *options, '--', ': private-argument; exit {}', ':::', 0, 3, 0)
    night.logged('mixed')
    night.run('later', '--', 'true', ':::', 1)
    night.logged('later')
    line, = night.logged('mixed')
    assert re.fullmatch(r'done, user \S+, duration \d+\.\d s, tasks done: 3, failures: 1, lost attempts: 0, '
                        r'unused hosts: .*', line)
    assert night.states() == {'mixed': 'done', 'later': 'done'} and not night.jobs()
    assert 'private-argument' not in (night.scratch / 'first.log').read_text() + night.listed('--all', '--json')


@pytest.mark.parametrize('end, state', [('terminate', 'cancelled'), ('kill', 'failed')])
def test_the_job_of_a_submitter_that_gets_a_signal_is_listed(night, end, state):
    getattr(night.queue('signalled', 10), end)()
    assert night.logged('signalled')[0].startswith(state)
    assert night.states() == {'signalled': state}


def test_the_line_counts_lost_attempts_and_names_unused_hosts(night):
    night.add('paused', '--busy-file', '/')
    doomed = night.add('doomed')
    process = night.start(*night.submit, '--job-name', 'hurt', '--once', '--',
                          f'until test -e {night.scratch}/go; do sleep 0.1; done; : {{}}', ':::', *range(8))
    wait_for(lambda: harness.run(night.build / 'tools/peer-top', '--once', '--json', '--only', *night.join[:-1],
                                 doomed.address).stdout.count('"attempt":'))
    doomed.kill()
    night.job('hurt', failed=1)
    (night.scratch / 'go').touch()
    process.wait(timeout=harness.TIMEOUT_S)
    assert re.search(r'lost attempts: [1-9]\d*, unused hosts: .*paused was busy', night.logged('hurt')[0])


def test_short_jobs_are_listed_and_thousands_of_them_displace_no_other(night):
    night.program('first\n\x1b[2J', 'pass', 1, 'flood', 'pass', 5000, 'broken', 'fail', 1)
    line, = night.logged('broken')
    assert line.startswith('failed (the task failed)') and 'private-input' not in line
    log, states = (night.scratch / 'first.log').read_text(), night.states()
    assert '\x1b' not in log + night.listed('--all') and log.count("finished 'first") == 1
    assert sorted(states.values()) == ['done', 'done', 'failed']
    assert log.count("finished 'flood'") + sum(map(int, re.findall(r'without a line: (\d+)', log))) == 5000
    assert json.loads(night.listed('--all', '--json'))['left_out'] > 0


def test_a_program_that_exits_without_closing_its_peer_is_logged(night, monkeypatch):
    monkeypatch.setenv('STAYS_OPEN', '1')
    for number in range(5):
        night.program(f'hasty{number}', 'pass', 1)
        assert night.logged(f'hasty{number}')[0].startswith('done')


def test_more_jobs_are_listed_than_have_details(night):
    night.program(*(word for number in range(100) for word in (f'job{number}', 'pass', 1)))
    night.logged('job99')
    assert len(night.states()) == 100


@pytest.mark.parametrize('night', [['--tcp-only']], indirect=True)  # or a daemon would obey its own user
@pytest.mark.parametrize('options', [('--at', '+1h'), ('--every', '1h'), ()])
def test_the_owner_cancels_by_name_or_short_id(night, options):
    other_user = harness.user_at(None, night.scratch / 'other_user')
    ids = [night.run('twin', '--detach', *options, '--', 'sleep', ':::', 600).stdout.strip() for _ in range(2)]
    wait_for(lambda: len(night.jobs()) == 2)
    ambiguous, unknown = night.cancel('twin'), night.cancel('twin', **other_user)
    assert ambiguous.returncode == 2 and 'several of your jobs' in ambiguous.stderr
    assert unknown.returncode == 2 and 'not the name of' in unknown.stderr
    listed = next(job['id'] for job in night.jobs() if job['id'][:16] == ids[0][:16])
    assert night.cancel(listed, **other_user).returncode == 4
    assert night.cancel(listed).returncode == 0
    wait_for(lambda: len(night.jobs()) == 1)
    assert night.cancel('twin').returncode == 0
    wait_for(lambda: not night.jobs())


@pytest.mark.parametrize('night', [['--tcp-only']], indirect=True)
def test_a_saved_id_of_version_1_cancels_its_job(night):
    other_user = harness.user_at(None, night.scratch / 'other_user')
    full = night.run('saved', '--detach', '--', 'sleep', ':::', 600).stdout.strip()
    short = wait_for(night.jobs)[0]['id']
    assert night.cancel(short, **other_user).returncode == 4
    directory, = (night.scratch / 'other_user').rglob('job-ids-1')
    (directory / short).write_text(f'{full} {os.uname().nodename} {os.stat("/proc/self/ns/net").st_ino}\n')
    assert night.cancel(short, **other_user).returncode == 0


def test_a_command_that_succeeds_when_retried_is_no_failure(night):
    assert night.run('retried', '--retries', 3, '--shared', night.scratch, '--',
                     'test -e tried || { touch tried; exit 9; }; : {}', ':::', 1).returncode == 0
    night.job('retried', 'finished', failed=0, errors=[])
    assert not night.web.cluster()['failures'] and 'FAILED TASK' not in night.top('^retried +done')


def test_of_a_job_that_succeeded_only_failures_shown_on_purpose_are_listed(night):
    night.compile()
    for name in 'handle', 'show':
        harness.run(night.build / 'tools/peer-run', *night.join, '--detach', '--job-name', name, './night.so', 'act',
                    '-', input=name + '\0', stdin=None, cwd=night.scratch, check=True)
        night.job(name, 'finished')
    assert [one['message'] for one in wait_for(lambda: night.web.cluster()['failures'])] == ['shown failure']
    assert 'handled failure' not in night.top('shown failure')


def test_the_daemon_of_the_submitters_host_is_not_reported(build, scratch, lan):
    here, there = lan.host(), lan.host()
    key = '--key', scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key[1])
    with peer(build, scratch, 'own', *key, '--listen', f'tcp://{here.address}:*', host=here) as own, \
            peer(build, scratch, 'far', *key, '--listen', f'tcp://{there.address}:*', '--join', own.address,
                 host=there):
        def tool(name, *words):
            return harness.run(build / 'tools' / name, *key, '--join', own.address, *words, host=here, cwd=scratch,
                               check=True).stdout

        tool('peer-run', '--not-here', '--', 'sleep', ':::', 0.5, 0.5, 0.5)
        assert own.says('unused hosts: none')
        shown = tool('peer-top', '--once') + tool('peer-jobs', '--show', 'sleep') + json.dumps(Web(own).cluster())
        assert not re.search('FAILED TASK|cannot run|host of peer-run', shown)


@pytest.mark.parametrize('variable', ['TMPDIR', 'CACHE_DIRECTORY'])
def test_a_host_with_a_full_disk_is_not_ok(night, variable):
    def check(*options):
        done = harness.run(night.build / 'tools/peer-top', *night.join, '--expect', 3, *options)
        return done.returncode, done.stdout.partition(' |')[0]

    disk = night.scratch / 'disk'
    disk.mkdir()
    mounted = ['unshare', '-rm' if os.geteuid() else '-m', 'sh', '-c', 'mount -t tmpfs -o size=4m none $0 && exec "$@"',
               str(disk)]
    if subprocess.run([*mounted, 'true']).returncode:
        pytest.skip('needs a mount namespace')
    small = night.add('small', host=types.SimpleNamespace(enter=mounted), env={**harness.ENVIRONMENT, variable: disk})
    wait_for(lambda: check('--nagios') == (0, 'PEEREXEC OK - 3 of 3 peers answer'))
    filler = pathlib.Path(f'/proc/{small.process.pid}/root{disk}/filler')
    with pytest.raises(OSError):
        filler.write_bytes(bytes(5 << 20))
    warning = 'PEEREXEC WARNING - 3 of 3 peers answer; disk full on small'
    assert (check('--nagios'), check()) == ((1, warning), (0, warning))
    night.top('^small .* D( |$)')
    wait_for(lambda: [host['full_disk'] for host in night.web.cluster()['hosts']
                      if host['state'] == 'disk full'] == [str(disk)])
    filler.unlink()
    assert check('--nagios')[0] == 0
