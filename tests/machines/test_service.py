"""The Debian packages on a machine that boots with systemd and AppArmor. alice submits from another machine.

Only Ubuntu's kernels restrict user namespaces for programs without a profile. So the tests of AppArmor start bob's
peerd under a profile that has the same effect: it allows everything except user namespaces."""

import types

import pytest

import guests
import harness

ROOT = guests.HERE.parents[1]
CLUSTER_FILE, PROFILE = '/etc/peerexec/cluster.conf', '/etc/apparmor.d/peerexec'
# As in docs/guides/service.md.
MAKE_CLUSTER = f'''peerd --new-cluster --cluster {CLUSTER_FILE} --idle-exit 1
echo '    detect-ms = {guests.DETECT_MS}' >>{CLUSTER_FILE}
chgrp peerexec {CLUSTER_FILE}; chmod 640 {CLUSTER_FILE}; systemctl restart peerd'''
DESCRIBE = "cd work; rm -f output; peer-run --not-here -- 'tac {} >output; uname -n; stat -f -c %T .' ::: input; " \
    'cat output'
DESCRIPTION = ['node', 'fuseblk', '2', '1']
PARSER = '''#!/bin/sh
exec /opt/apparmor-4/usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2 \\
    --library-path /opt/apparmor-4/usr/lib/x86_64-linux-gnu /opt/apparmor-4/usr/sbin/apparmor_parser "$@"
'''
RESTRICTION = '''abi <abi/4.0>,
profile restricted flags=(attach_disconnected) {
  capability, network, unix, signal, ptrace, mount, umount, pivot_root, mqueue,
  /{,**} rwlkm,
  /** pix,
}
'''


@pytest.fixture(scope='module')
def packages(build, tmp_path_factory):
    """The packages of the service."""
    directory = tmp_path_factory.mktemp('packages')
    done = harness.run('sh', ROOT / 'packaging/build.sh', '-b', build, directory, timeout_s=900)
    assert done.returncode == 0, done.stdout + done.stderr
    return [*directory.glob('libpeerexec0_*.deb'), *directory.glob('peerexec_*.deb')]


@pytest.fixture(scope='module')
def machines(images, packages, site):
    node, desk = site.boot('node', '6.12', manager='systemd', hours=3), site.boot('desk', '6.1')
    for package in packages:
        node.put(package.name, package, 'root')
    node.run('systemctl is-system-running --wait || systemctl --failed >&2; dpkg -i *.deb', 'root')
    assert node.run('systemctl is-active peerd', 'root') == 'active\n'
    node.run(MAKE_CLUSTER, 'root')
    desk.join(node.run(f'cat {CLUSTER_FILE}', 'root'))
    desk.put('work/input', '1\n2\n')
    return types.SimpleNamespace(desk=desk, node=node)


def test_the_service_runs_commands_in_a_virtual_root(machines):
    assert machines.desk.run(DESCRIBE).split() == DESCRIPTION


def test_the_service_runs_a_shipped_program(machines, compiled):
    machines.desk.put('work/tree', compiled('tree.c'), mode=0o755)
    assert machines.desk.run('cd work; ./tree') == '2016 node\n'


def test_apparmor_3_gets_no_profile(machines):
    if machines.node.attempt('test -e /etc/apparmor.d/abi/4.0').returncode == 0:
        pytest.skip('this release of Debian has AppArmor 4')
    output = machines.node.run(f'test ! -L {PROFILE}; aa-enabled; systemctl is-active apparmor', 'root')
    assert output.split() == ['Yes', 'active']


def test_the_service_and_its_detached_job_survive_a_reboot(machines):
    desk, node = machines.desk, machines.node
    job = desk.run("cd work; peer-run --detach -- 'tac {} >detached; uname -n' ::: input")
    boot = node.run('cat /proc/sys/kernel/random/boot_id', 'root')
    node.attempt('systemctl reboot', 'root')
    harness.wait_for(lambda: node.attempt('cat /proc/sys/kernel/random/boot_id', 'root').stdout not in ('', boot),
                     guests.TIMEOUT_S)
    node.log_out()

    node.attempt('systemctl is-system-running --wait', 'root')
    assert node.run('systemctl show --value -p ActiveState -p NRestarts peerd', 'root').split() == ['0', 'active']
    assert desk.run(f'cd work; peer-run --attach {job.strip()}; cat detached').split() == ['node', '2', '1']
    assert desk.run(DESCRIBE).split() == DESCRIPTION


@pytest.fixture
def apparmor_4(machines):
    """The machines, once the package has seen AppArmor 4 arrive."""
    machines.node.put('/usr/local/sbin/apparmor_parser', PARSER, 'root', 0o755)
    machines.node.run('''cp /opt/apparmor-4/etc/apparmor.d/abi/4.0 /etc/apparmor.d/abi
        /var/lib/dpkg/info/peerexec.postinst triggered /etc/apparmor.d/abi/4.0''', 'root')
    return machines


def test_commands_of_the_service_run_under_the_profile(apparmor_4):
    apparmor_4.node.run('systemctl restart peerd', 'root')
    assert apparmor_4.desk.run('cd work; peer-run -- cat ::: /proc/self/attr/current') == 'peerexec (unconfined)\n'
    assert apparmor_4.desk.run(DESCRIBE).split() == DESCRIPTION


@pytest.mark.parametrize('has_profile', [True, False], ids=['profile', 'no profile'])
def test_a_restricted_host_has_a_virtual_root_only_with_the_profile(apparmor_4, has_profile):
    desk, node = apparmor_4.desk, apparmor_4.node
    node.put('restricted', RESTRICTION, 'root')
    node.run('apparmor_parser --replace --skip-cache restricted', 'root')
    if not has_profile:
        node.run(f'apparmor_parser --remove {PROFILE}', 'root')
    desk.put('restricted.conf', node.start_peerd('bob', 7001, wrapper='aa-exec -p restricted --'), mode=0o600)
    done = desk.attempt('export PEEREXEC_CLUSTER=~/restricted.conf; ' + DESCRIBE)
    node.kill_processes('bob')

    assert done.stdout.split() == ['node', 'fuseblk' if has_profile else 'ext2/ext3', '2', '1'], done
    assert has_profile or 'user namespace' in done.stderr
