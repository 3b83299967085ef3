"""Commands that a remote host cannot run are run locally, and the run says once what to do about it."""


def test_a_command_that_uses_a_hidden_file_runs_locally(cluster):
    cluster.fix('speculation', 'detection')
    worker = cluster.add_worker()
    cluster.near.put('alice', 'home/alice/.toolrc', 'setting\n')
    cluster.put('run', '#!/bin/sh\nattend $1\ncat ~/.toolrc 2> /dev/null\necho survived\n')
    job = cluster.start('peer-run', '-j', 2, '--', './run', ':::', *range(12))
    cluster.held(on=worker)
    cluster.release_all()
    assert (cluster.finish(job).code, job.output) == (0, 'setting\nsurvived\n' * 12), job.errors
    assert job.errors.count('add --with ~/.toolrc') == 1, job.errors
    assert 'ran locally: it uses ~/.toolrc' in job.errors, job.errors


def test_a_host_without_a_virtual_root_is_not_used(cluster):
    cluster.fix('speculation', 'detection')
    cluster.add_worker('--confine')
    job = cluster.start('peer-run', '-j', 1, '--', 'attend {}; hostname', ':::', *range(6))
    cluster.wait_for(lambda: 'lacks a virtual root' in cluster.run('peer-top', '--once', '--json').output)
    cluster.release_all()
    assert (cluster.finish(job).code, job.output) == (0, 'near\n' * 6), job.errors
    assert 'far1 was not used' in job.errors and '--security-opt' in job.errors, job.errors
