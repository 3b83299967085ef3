"""Clusters with one key stay apart, and a removed host stays out."""

import json
import pathlib
import signal

import pytest

KEY, STATE = '/home/alice/key', '/var/tmp'
SAMPLE = pathlib.Path(__file__).resolve().parents[2] / 'compat/stored/removed-1'
IGNORED = 'for a peer of another cluster'  # in the debug log


@pytest.fixture(autouse=True)
def plain_key(cluster):
    cluster.near.put('alice', KEY[1:], cluster.key, 0o600)
    cluster.environment['STATE_DIRECTORY'] = STATE


def joining(*hosts):
    return ('--slots', 1, '--key', KEY, '--listen', 'tcp://*:7000', '--log-level', 'debug',
            *(word for host in hosts for word in ('--join', host.address)))


def add(cluster, *hosts):
    return cluster.add_worker(*joining(*hosts), shares_home=True)


def restart(worker, *hosts):
    worker.options = joining(*hosts)
    worker.restart()


def ask(cluster, host, *words):
    return cluster.run(words[0], '--key', KEY, '--join', host.address, *words[1:])


def seen(cluster, host):
    return {peer['name'] for peer in json.loads(ask(cluster, host, 'peer-top', '--once', '--json').output)}


def names(*hosts):
    return {host.name for host in hosts}


def wait_for_cluster(cluster, *hosts):
    for host in hosts:
        cluster.wait_for(lambda: seen(cluster, host) == names(*hosts))


def saved(host, kind):
    return ''.join(path.read_text() for path in (host.root / STATE[1:]).glob(f'{kind}-*.conf'))


def boot(cluster, count):
    """Return the hosts of a new cluster, once those that have joined have saved all others."""
    hosts = [first := add(cluster), *(add(cluster, first) for _ in range(count - 1))]
    for host in hosts[1:]:
        cluster.wait_for(lambda: all(other.address in saved(host, 'peers') for other in hosts if other is not host))
    return hosts


def assert_is_refused(cluster, host):
    host.kill()
    done = cluster.run('peerd', '--name', host.name, *host.options, on=host)
    assert done.code == 2 and 'this host was removed from the cluster' in done.errors
    assert 'continues alone' not in done.errors


def write_file(cluster, name, *hosts):
    lines = ''.join(f'    address = "{host.address}"\n' for host in hosts)
    cluster.near.put('alice', f'home/alice/.config/peerexec/{name}.conf',
                     f'{cluster.key}cluster\n    format = 1\n{lines}', 0o600)


def reload(cluster, host):
    n_before = host.daemon.errors.count('has reloaded')
    host.daemon.signal(signal.SIGHUP)
    cluster.wait_for(lambda: host.daemon.errors.count('has reloaded') > n_before)


# ---- moved hosts ----

@pytest.mark.parametrize('is_retired', [False, True], ids=['moved', 'retired'])
def test_a_former_cluster_does_not_draw_a_host_back(cluster, is_retired):
    first, member, moved = boot(cluster, 3)
    others = [] if is_retired else [add(cluster)]
    restart(moved, *others)
    cluster.wait_for(lambda: IGNORED in moved.daemon.errors)
    wait_for_cluster(cluster, first, member)
    wait_for_cluster(cluster, moved, *others)


def test_last_peers_do_not_draw_a_host_back(cluster):
    first, member, moved = boot(cluster, 3)
    second = add(cluster)
    for host in first, member, moved:
        host.kill()
    restart(moved, second)
    member.restart()
    cluster.wait_for(lambda: f'HELLO {IGNORED}' in moved.daemon.errors)
    wait_for_cluster(cluster, member)
    wait_for_cluster(cluster, moved, second)


def test_a_reload_moves_a_host_once_it_shares_no_job(cluster):
    first, second = add(cluster), add(cluster)
    write_file(cluster, 'own', first)
    moved = cluster.add_worker('--cluster', 'own', '--listen', 'tcp://*:7000', shares_home=True)
    job = cluster.start('peer-run', '--cluster', 'own', '--need', 'name=far3', '--', 'attend {}', ':::', 1)
    cluster.held(on=moved)
    write_file(cluster, 'own', second)
    reload(cluster, moved)
    assert 'it shares jobs with its present cluster' in moved.daemon.errors
    assert seen(cluster, second) == {'far2'}

    cluster.release_all()
    assert cluster.finish(job).code == 0
    cluster.wait_for(lambda: reload(cluster, moved) or 'has left its cluster' in moved.daemon.errors)
    wait_for_cluster(cluster, second, moved)
    wait_for_cluster(cluster, first)


# ---- runs ----

def test_a_copied_cluster_file_does_not_use_the_local_daemon(cluster):
    first, server = add(cluster), add(cluster)
    write_file(cluster, 'desks', first)
    write_file(cluster, 'server', server)
    desk = cluster.add_worker('--cluster', 'desks', '--listen', 'tcp://*:7000', shares_home=True)
    listed = cluster.run('peer-top', '--cluster', 'server', '--once', '--json', on=desk)
    assert {peer['name'] for peer in json.loads(listed.output)} == {'far2'}
    done = cluster.run('peer-run', '--cluster', 'server', '--not-here', '--', 'hostname; : {}', ':::', *range(8),
                       on=desk)
    assert (done.code, set(done.output.split())) == (0, {'far2'})
    assert seen(cluster, server) == {'far2'}


def test_a_run_uses_two_clusters_and_leaves_them_apart(cluster):
    one, other = boot(cluster, 2), boot(cluster, 2)
    job = cluster.start('peer-run', '--key', KEY, '--join', one[0].address, '--join', other[0].address, '--not-here',
                        '--', 'attend {}', ':::', *range(4))
    assert {attempt.host for attempt in cluster.held(4)} == names(*one, *other)
    cluster.release_all()
    assert cluster.finish(job).code == 0
    wait_for_cluster(cluster, *one)
    wait_for_cluster(cluster, *other)


def test_a_first_start_is_no_restart(cluster):
    """Each daemon lists both hosts, so the second one meets the first while that is still joining."""
    both = '--slots', 1, '--key', KEY, '--listen', 'tcp://*:7000', '--log-level', 'debug', \
        '--join', 'far1:7000', '--join', 'far2:7000'
    hosts = [add(cluster), add(cluster)]
    for host in hosts:
        host.kill()
    for host in hosts:
        host.start_peerd(both, 'alice')
    wait_for_cluster(cluster, *hosts)
    assert not any('restarted' in host.daemon.errors for host in hosts)


# ---- removed hosts ----

@pytest.mark.parametrize('form', ['name', 'address', 'ip'])
def test_a_removed_host_stays_out_until_it_is_added(cluster, form):
    first, member, removed = boot(cluster, 3)
    word = {'name': removed.name, 'address': removed.address, 'ip': removed.network.address}[form]
    done = ask(cluster, member, 'peerd', '--remove-host', word)
    assert done.code == 0 and '2 daemons have saved' in done.errors
    assert cluster.finish(removed.daemon).code == 2
    cluster.wait_for(lambda: removed.address not in saved(member, 'peers'))

    for host in first, member:
        host.kill()
    for host in first, member:
        host.restart()
    assert_is_refused(cluster, removed)
    wait_for_cluster(cluster, first, member)

    assert ask(cluster, first, 'peerd', '--add-host', word).code == 0
    removed.restart()
    wait_for_cluster(cluster, first, member, removed)


def test_a_daemon_that_was_down_hears_of_a_removal(cluster):
    first, member, removed = boot(cluster, 3)
    member.kill()
    removed.kill()
    cluster.wait_for(lambda: 'far3 silent -> unresponsive' in first.daemon.errors)
    assert ask(cluster, first, 'peerd', '--remove-host', 'far3').code == 0
    member.restart()
    cluster.wait_for(lambda: removed.network.address in saved(member, 'removed'))
    first.kill()
    assert_is_refused(cluster, removed)


def test_a_removed_host_can_join_another_cluster(cluster):
    first, removed = boot(cluster, 2)
    second = add(cluster)
    assert ask(cluster, first, 'peerd', '--remove-host', 'far2').code == 0
    restart(removed, second)
    wait_for_cluster(cluster, second, removed)
    wait_for_cluster(cluster, first)


def test_the_command_of_a_removed_host_runs_again(cluster):
    first = cluster.add_worker()
    job = cluster.start('peer-run', '--not-here', '--', 'attend {} && hostname', ':::', 1)
    cluster.held(on=first)
    second = cluster.add_worker()
    done = cluster.run('peerd', '--remove-host', 'far1')
    assert done.code == 0 and f'the cluster file lists {first.address}' in done.errors
    assert cluster.finish(first.daemon).code == 2
    cluster.release(*cluster.held(on=second))
    assert (cluster.finish(job).code, job.output) == (0, 'far2\n')


def test_a_standby_continues_the_job_of_a_removed_host(cluster):
    first = cluster.add_worker()
    submitted = cluster.run('peer-run', '--detach', '--', 'attend {} && hostname', ':::', 1)
    cluster.held(on=first)
    second = cluster.add_worker()
    cluster.wait_for(lambda: json.loads(cluster.run('peer-jobs', '--json').output)['jobs'][0]['heirs'])
    assert cluster.run('peerd', '--remove-host', 'far1').code == 0
    assert cluster.finish(first.daemon).code == 2
    cluster.release(*cluster.held(on=second))
    done = cluster.run('peer-run', '--attach', submitted.output.strip())
    assert (done.code, done.output) == (0, 'far2\n')


def test_wrong_requests_change_nothing(cluster):
    only = add(cluster)
    for words, code, text in [(('--remove-host', 'no such host'), 1, 'is neither a peer'),
                              (('--remove-host', 'far1'), 1, 'no daemon that stays'),
                              (('--remove-host', 'localhost'), 1, 'stands for a loopback address'),
                              (('--remove-host', ''), 2, 'needs a name or an address'),
                              (('--add-host', 'far1'), 1, 'has not been removed'),
                              (('--remove-host', 'a', '--add-host', 'b'), 2, 'cannot be combined')]:
        done = ask(cluster, only, 'peerd', *words)
        assert done.code == code and text in done.errors, words
    assert seen(cluster, only) == {'far1'} and not saved(only, 'removed')


def restart_with_list(host, text):
    sample, = SAMPLE.iterdir()
    host.kill()
    host.put('alice', f'{STATE[1:]}/{sample.name}', text or sample.read_text())
    host.restart()


def test_the_stored_sample_keeps_its_hosts_out(cluster):
    first, removed, added = boot(cluster, 3)
    restart_with_list(first, None)
    assert cluster.finish(removed.daemon).code == 2
    wait_for_cluster(cluster, first, added)


def test_a_list_of_a_later_release_is_not_overwritten(cluster):
    first, member, removed = boot(cluster, 3)
    restart_with_list(first, 'peerexec-removed 2\n')
    assert 'written by a later release' in first.daemon.errors
    wait_for_cluster(cluster, first, member, removed)
    assert ask(cluster, member, 'peerd', '--remove-host', 'far3').code == 0
    assert saved(first, 'removed') == 'peerexec-removed 2\n'
