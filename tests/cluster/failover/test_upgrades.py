"""Hosts with different protocol versions name each other, and a cluster is upgraded host by host while jobs run."""

import json
import re
import time

import pytest

from cluster_fixture import NEXT_RELEASE

TAKEOVER_S = 3 * 2.5  # detection times, after which a peer would have taken over a job
PYTHON = '''import peerexecutor
with peerexecutor.PeerExecutor() as pool:
    print(pool.submit(abs, -7).result())
'''
DASHBOARD = '''import urllib.request
print(urllib.request.urlopen('http://127.0.0.1:8080/api/v1/cluster').read().decode())
'''
PROGRAM = r'''#include <peerexec/peerexec.h>
#include <stdio.h>

PX_MODULE ("idle", "1.0")

static px_err idle (px_task *task, const void *input, size_t size)
{
    return PX_OK;
}
PX_TASK (idle)

static void print_line (void *context, px_log_level level, const char *scope, const char *text)
{
    fprintf (stderr, "%s\n", text);
}

/* Run jobs until three of them have had an unused host. */
int main (void)
{
    px_peer_options options = PX_PEER_OPTIONS_INIT;
    options.module = &px_module_v1;
    options.cluster = "";
    options.guest = 1;
    options.log = print_line;
    options.log_level = PX_LOG_WARNING;
    px_peer *peer;
    if (px_peer_open (&options, &peer, NULL) != PX_OK)
        return 1;
    for (int n = 0; n < 3;) {
        px_job *job;
        px_outcome outcome;
        px_bystander host;
        if (px_job_submit (peer, "idle.idle", NULL, 0, NULL, &job) != PX_OK ||
            px_job_wait (job, PX_FOREVER, &outcome) != PX_OK)
            return 1;
        if (px_job_bystanders (job, &host, 1) && ++n)
            printf ("%s %d %s\n", host.peer_name, host.cause == PX_BYSTANDER_OLDER, host.why);
        px_job_free (&job);
    }
    px_peer_close (&peer, 0);
}
'''


def count_sentences(text, host, release, own_name, own_release):
    return len(re.findall(rf'{host.name} at {host.address} runs peerexec {release} \(protocol version \d+\), '
                          rf'but {own_name} runs {own_release} \(protocol version \d+\)', ' '.join(text.split())))


def status(cluster, worker):
    asked = cluster.run('peer-top', '--once', '--json', on=worker)
    return next((peer for peer in json.loads(asked.output or '[]') if peer['name'] == worker.name), None)


def await_sides(cluster, *sides):
    """Wait until each worker has the others of its side as members, and knows that the rest has another version."""
    def knows(worker, side):
        own = status(cluster, worker)
        members = {peer['name'] for peer in own['peers'] if not peer['unresponsive']} if own else set()
        others = {other.name for other in cluster.workers if other not in side}
        return own and members >= {other.name for other in side if other is not worker} and \
            {host['name'] for host in own['mismatches']} == others

    for side in sides:
        for worker in side:
            cluster.wait_for(lambda: knows(worker, side))


def test_a_host_of_another_version_is_named_everywhere(cluster):
    first, second = cluster.add_worker('--http', '127.0.0.1:8080'), cluster.add_worker()
    release = cluster.release_text
    await_sides(cluster, [first, second])
    second.upgrade()
    await_sides(cluster, [first], [second])

    def named(text, own_name='near'):
        return count_sentences(text, second, NEXT_RELEASE, own_name, release)

    assert named(cluster.run('peer-top', '--once').output, r'\w+') == 1
    assert named(cluster.run('peer-jobs').errors, r'\w+') == 1
    for options, code, state in ((['--nagios'], 1, 'WARNING'), (['--expect', 1], 0, 'WARNING'),
                                 (['--nagios', '--expect', 2], 2, 'CRITICAL')):
        check = cluster.run('peer-top', *options)
        assert (check.code, check.output.split()[1], named(check.output, r'\w+')) == (code, state, 1)
    host, = json.loads(cluster.run('python3', '-c', DASHBOARD, on=first).output)['unreached']
    assert (host['name'], host['address'], named(host['why'], 'far1')) == ('far2', second.address, 1)

    cluster.release_all()
    run = cluster.run('peer-run', '--not-here', '--json', 'run.json', '--', 'attend {} && hostname', ':::', '1')
    assert (run.code, run.output) == (0, 'far1\n')
    assert 'far2 was not used: ' in run.errors and named(run.errors) == 1
    host, = json.loads((cluster.project / 'run.json').read_text())['bystanders']
    assert (host['peer'], host['cause'], named(host['why'])) == ('far2', 'older', 1)

    run = cluster.run('python3', '-c', PYTHON)
    assert (run.output, named(run.errors)) == ('7\n', 1)

    cluster.put('idle.c', PROGRAM)
    run = cluster.run('sh', '-c', 'cc idle.c -o idle $(pkg-config --cflags --libs peerexec) && ./idle')
    assert (run.code, run.output.count('far2 1 '), named(run.output), named(run.errors)) == (0, 3, 3, 1), run.errors

    assert named(first.daemon.errors, r'\w+') == 1
    assert count_sentences(second.daemon.errors, first, release, 'far2', NEXT_RELEASE) == 1

    first.upgrade()
    await_sides(cluster, [first, second])
    run = cluster.run('peer-run', '--', 'true', ':::', '1')
    assert run.code == 255
    assert sum(count_sentences(run.errors, host, NEXT_RELEASE, 'near', release) for host in cluster.workers) == 1


def test_attaching_warns_that_a_job_may_be_out_of_reach(cluster):
    old, new = cluster.add_worker(), cluster.add_worker()
    new.upgrade()
    await_sides(cluster, [old], [new])
    job = cluster.run('peer-run', '--detach', '--', 'attend {}', ':::', '1').output.strip()
    cluster.held(on=old)
    cluster.near.upgrade()
    run = cluster.run('peer-run', '--attach', job)
    assert run.code != 0 and run.errors.count('some hosts have another protocol version') == 1


def test_the_build_of_an_ssh_host_has_the_protocol_version(cluster):
    def protocol():
        return int(re.search(r' protocol (\d+)$', cluster.run('peer-up', '--print-build').output)[1])

    before = protocol()
    cluster.near.upgrade()
    assert protocol() == before + 1


def start_three(cluster):
    """Return the hosts of a new cluster with journals."""
    cluster.fix('speculation')
    hosts = [cluster.add_worker('--slots', '1', '--journal', 'journal', '--drain-ms', '100') for _ in range(3)]
    await_sides(cluster, hosts)
    return hosts


def detach(cluster, *words):
    """Return the id of a new job, once all three hosts have it."""
    run = cluster.run('peer-run', *words)
    assert run.code == 0, run.errors
    cluster.wait_for(lambda: '"heirs":2' in cluster.run('peer-jobs', '--json').output.replace(' ', ''))
    return run.output.strip()


def runs_root(cluster, worker):
    own = status(cluster, worker)
    return own and any(job['has'] == 'runs' for job in own['activity']['jobs'])


def upgrade_after_takeover(cluster, worker, old):
    """Restart the worker once an old host has the root. If it refused before that, the job would wait for all."""
    worker.upgrade(meanwhile=lambda: cluster.wait_for(lambda: any(runs_root(cluster, host) for host in old)))


def watch_twins(cluster):
    """Return a list that gets each task that begins while another attempt of it runs."""
    def receive(connection, host):
        n_before = len(witness.attempts)
        plain(connection, host)
        twins.extend((new.number, old.host, new.host) for new in witness.attempts[n_before:] for old in witness.waiting
                     if old.number == new.number and old is not new)

    witness, twins = cluster.witness, []
    plain, witness.receive = witness.receive, receive
    return twins


def stay_idle(cluster, upgraded):
    """Check that the upgraded hosts do not start the job, for longer than a takeover would need."""
    end_s = time.monotonic() + TAKEOVER_S
    cluster.wait_for(lambda: time.monotonic() > end_s)
    assert not [task for host in upgraded for task in cluster.witness.waiting_on(host.name)]


@pytest.mark.parametrize('root_is_first', [True, False])
def test_three_hosts_are_upgraded_under_a_detached_job(cluster, root_is_first):
    hosts, twins, numbers = start_three(cluster), watch_twins(cluster), range(1, 9)
    job = detach(cluster, '--detach', '-k', '--', 'attend {} && echo {} | tee out{}', ':::', *map(str, numbers))
    cluster.held(3)
    root, = (host for host in hosts if runs_root(cluster, host))
    hosts.sort(key=lambda host: (host is root) != root_is_first)

    for n in 1, 2:
        upgrade_after_takeover(cluster, hosts[n - 1], hosts[n:])
        await_sides(cluster, hosts[:n], hosts[n:])
        stay_idle(cluster, hosts[:n])
        done = cluster.held(on=hosts[2])[0]  # the old side goes on
        cluster.release(done)
        cluster.held(on=hosts[2])
    stay_idle(cluster, hosts[:2])
    finished = [task.number for task in cluster.witness.attempts if task.is_released]
    hosts[2].upgrade()
    await_sides(cluster, hosts)
    cluster.held(3)
    cluster.release_all()

    cluster.near.upgrade()
    run = cluster.run('peer-run', '--attach', job)
    assert (run.code, run.output) == (0, ''.join(f'{n}\n' for n in numbers)), run.errors
    assert [(cluster.project / f'out{n}').read_text() for n in numbers] == [f'{n}\n' for n in numbers]
    assert not twins
    assert not [host.name for host in hosts if 'still no answer' in host.daemon.errors]
    assert len(finished) == 2
    assert sorted(task.number for task in cluster.witness.attempts if task.is_released) == list(numbers)


def test_a_periodic_job_stays_on_the_old_hosts_until_the_last_is_upgraded(cluster):
    hosts, twins = start_three(cluster), watch_twins(cluster)
    detach(cluster, '--every', '2s', '--', 'attend {}', ':::', '1')

    for n in 1, 2:
        upgrade_after_takeover(cluster, hosts[n - 1], hosts[n:])
        await_sides(cluster, hosts[:n], hosts[n:])
        cluster.release(*cluster.held())
        stay_idle(cluster, hosts[:n])
        assert cluster.held()[0].host in {host.name for host in hosts[n:]}
    hosts[2].upgrade()
    await_sides(cluster, hosts)
    for _ in range(2):
        cluster.release(*cluster.held())
    assert not twins


def test_a_job_stops_waiting_for_a_host_of_another_version_that_is_removed(cluster):
    """The forgotten host has nothing of the job, but the upgraded one cannot know that."""
    upgraded, forgotten = cluster.add_worker('--journal', 'journal', '--drain-ms', '100'), cluster.add_worker()
    job = cluster.run('peer-run', '--detach', '--need', 'name=far1', '--', 'attend {} && hostname', ':::', 1)
    cluster.held(on=upgraded)
    upgraded.upgrade()
    cluster.near.upgrade()
    await_sides(cluster, [upgraded])
    attach = cluster.start('peer-run', '--attach', job.output.strip())
    stay_idle(cluster, [upgraded])
    assert upgraded.daemon.errors.count(f'does not continue job {job.output[:26]} ') == 1

    removal = cluster.run('peerd', '--remove-host', forgotten.network.address)
    assert removal.code == 0, removal.errors
    cluster.release(*cluster.held(on=upgraded))
    assert not status(cluster, upgraded)['mismatches']
    assert (cluster.finish(attach).code, attach.output) == (0, 'far1\n'), attach.errors
