"""The Debian packages, made from a build: what lintian says of them, and what a user and an administrator do with
them on a fresh Debian.

    fresh.py SOURCE_ROOT BUILD_ROOT [--whole]      writes TAP

With --whole, the fresh host also builds: by all commands of the README that do, except the check."""

import pathlib
import re
import shutil
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / 'lib'))
import readme  # noqa: E402
from harness import Tap, observe, run, wait_for  # noqa: E402
from machine import Machine, install_gcc_16, make_root, need_tools  # noqa: E402

SOURCE, BUILD = (pathlib.Path(word).resolve() for word in sys.argv[1:3])
OURS = ['(', '-name', '*peerexec*', '-o', '-name', 'peer-*', '-o', '-name', 'peerd*', '-o', '-name', 'px_*', '-o',
        '-user', 'peerexec', ')']
# Places where the package system itself remembers services and packages, and those that are emptied at the next start
REMEMBERED = ('/home/alice/.local/state/peerexec-redo',  # the user's own state, which no package owns
              '/home/alice/.local/share/peerexec', '/home/carol/.local/share/peerexec',  # their learned measurements
              '/home/alice/.cache/peerexec',  # the ids of her detached jobs
              '/var/lib/dpkg/', '/var/lib/systemd/deb-systemd-helper-', '/etc/systemd/system/', '/var/log/', '/sys/',
              '/proc/', '/run/', '/root/', '/tmp/')


LINTIAN = ['lintian', '--fail-on', 'error,warning', '--dont-check-part', 'documentation/manual']  # see reference.py
BUILD_S = 900


def right(done):
    return done.returncode == 0


def says(done):
    return f'{done.returncode}\n{done.stdout}{done.stderr}'


def complete(folder):
    """On an empty system, the lists of tools/install-deps.sh bring all that dpkg-buildpackage asks for."""
    folder.mkdir()
    done = run('sh', '-c', '. tools/install-deps.sh; apt-get -s -o Dir::State::status=/dev/null '
               '--no-install-recommends install $packages_build $packages_package', cwd=SOURCE)
    shown = run('apt-cache', 'show', '--no-all-versions', *re.findall(r'^Inst (\S+)', done.stdout, re.M)).stdout
    installed = re.sub(r'^Package: .*$', r'\g<0>\nStatus: install ok installed', shown, flags=re.M)
    (folder / 'status').write_text(installed)
    done = run('dpkg-checkbuilddeps', '--admindir', folder, SOURCE / 'packaging/debian/control')
    yield installed and right(done), 'what the build needs is installed for it', says(done)


def made(folder):
    done = run('sh', SOURCE / 'packaging/build.sh', '-b', BUILD, folder, timeout_s=BUILD_S)
    yield right(done), 'packages are made', says(done)[-10000:]
    done = run(*LINTIAN, *folder.glob('*.changes'), timeout_s=BUILD_S)
    yield right(done), 'lintian finds no error and no warning', says(done)
    with tempfile.TemporaryDirectory() as unpacked:
        for package in folder.glob('*.deb'):
            run('dpkg-deb', '--extract', package, unpacked, check=True)
        done = run('grep', '-rlE', '--exclude=*.md', 'pxi_delay|PX_DELAY_SEED', unpacked)
    yield done.returncode == 1, 'the packages have no delay points, even if the build has', says(done)


def serves(machine):
    done = machine.run('systemctl', 'show', '--property=ActiveState,User', 'peerd')
    yield 'ActiveState=active' in done.stdout and 'User=peerexec' in done.stdout, 'peerd runs as its user', says(done)
    done = machine.run('systemctl', 'reload', 'peerd')
    line = 'has reloaded its configuration'
    said = observe(lambda said: line in said, lambda: machine.run('journalctl', '--unit=peerd').stdout)
    yield right(done) and line in said, 'it reloads', says(done) + said


def makes_a_cluster(machine):
    """As docs/guides/service.md says."""
    file = '/etc/peerexec/cluster.conf'
    machine.run('systemd-run', '--unit=making', 'peerd', '--new-cluster', '--cluster', file)
    wait_for(lambda: right(machine.run('grep', 'address', file)))
    machine.run('systemctl', 'stop', 'making')
    machine.run('chgrp', 'peerexec', file)
    machine.run('chmod', '640', file)
    machine.run('useradd', '--create-home', '--groups', 'peerexec', 'alice')
    machine.run('useradd', '--create-home', 'bob')
    done = machine.run('systemctl', 'restart', 'peerd')
    yield right(done), 'peerd starts again', says(done)
    done = machine.run('peer-run', '--want', '1', '/usr/libexec/peerexec/queens.so', 'queens.count', '--size 9',
                       user='alice')
    yield right(done) and 'solutions 352' in done.stdout, 'a member of the group uses the cluster', says(done)
    done = machine.run('python3', '-c', 'import peerexecutor as p; print(p.PeerExecutor().submit(pow, 2, 9).result())',
                       user='alice')
    yield done.stdout == '512\n', 'also from Python', says(done)
    said = machine.run('journalctl', '--unit=peerd').stdout
    yield 'can read it' not in said, 'peerd has nothing against the group', said
    done = machine.run('cat', file, user='bob')
    yield not right(done), 'others cannot read its key', says(done)
    machine.run('useradd', '--create-home', '--groups', 'peerexec', 'carol')
    yield from isolates(machine, file)


def isolates(machine, key):
    """peer-run keeps commands on its own host, so a task starts them at the service."""
    shutil.copy(BUILD / 'tests/cluster/programs.so', machine.root / 'srv')
    name = (machine.root / 'var/lib/peerexec/name').read_text().strip()
    script = (f'exec 2>&1; id -un; grep CapEff /proc/self/status; cat {key}; ls /var/lib/peerexec; '
              'touch /var/cache/peerexec/programs/x; true')
    both = [machine.run('peer-run', '--slots', 1, '/srv/programs.so', 'there', f'{name} done {script}', user=user)
            for user in ('alice', 'carol')]
    wanted = r'(peerexec-\d+)\nCapEff:\s+0+\n(.*Permission denied\n){3}'
    accounts = {found[1] for done in both if (found := re.match(wanted, done.stdout))}
    yield len(accounts) == 2, 'each user has an account, which reaches neither key, state nor cache', \
        ''.join(map(says, both))


def upgrades(machine):
    task = ['/usr/libexec/peerexec/bogosity.so', 'bogosity.tree', '--width 60 --depth 1 --sleep 200']
    done = machine.run('peer-run', '--detach', *task, user='alice')
    yield right(done), 'a job is left to peerd', says(done)
    before = machine.run('systemctl', 'show', '--property=MainPID', 'peerd').stdout
    upgrade = machine.run('sh', '-c', 'dpkg --install /root/packages/*.deb')
    after = machine.run('systemctl', 'show', '--property=MainPID,ActiveState', 'peerd').stdout
    yield right(upgrade) and before not in after and 'active' in after, 'an upgrade restarts peerd', says(upgrade)
    result = machine.run('peer-run', '--attach', done.stdout.strip(), user='alice')
    yield right(result) and result.stdout, 'the job has gone on', says(result)


def has_a_profile(machine):
    """The profile is enabled when a package brings AppArmor 4, and not before."""
    profile = machine.root / 'etc/apparmor.d/peerexec'
    yield not profile.is_symlink(), 'without AppArmor 4, there is no profile'
    tree = machine.root / 'root/abi'
    for path, text in (('etc/apparmor.d/abi/4.0', ''),
                       ('DEBIAN/control', 'Package: abi\nVersion: 4\nArchitecture: all\nDescription: stand-in\n')):
        (tree / path).parent.mkdir(parents=True)
        (tree / path).write_text(text)
    (tree / 'DEBIAN/conffiles').write_text('/etc/apparmor.d/abi/4.0\n')
    done = machine.run('sh', '-c', 'dpkg-deb -b abi && dpkg -i abi.deb && grep userns /etc/apparmor.d/peer*')
    yield right(done), 'with AppArmor 4, the executor may create user namespaces', says(done)


def ours(machine, *kinds):
    found = machine.run('find', '/', '-xdev', *OURS, *kinds).stdout.splitlines()
    return [path for path in found if not path.startswith(REMEMBERED)]


def leaves(machine):
    done = machine.run('dpkg', '--remove', 'python3-peerexecutor', 'peerexec', 'libpeerexec-dev', 'libpeerexec0')
    yield right(done), 'the packages can be removed', says(done)
    left = ours(machine, '!', '-path', '/etc/peerexec*', '!', '-path', '/var/lib/peerexec*')
    yield not left, 'what they leave is configuration and state', '\n'.join(left)
    done = machine.run('ls', '/var/lib/peerexec/journal')
    yield right(done), 'jobs that wait for another start are still there', says(done)
    done = machine.run('dpkg', '--purge', 'python3-peerexecutor', 'peerexec', 'libpeerexec-dev', 'libpeerexec0')
    left = ours(machine)
    yield right(done) and not left, 'purging removes both', says(done) + '\n'.join(left)


def main():
    need_tools()
    tap = Tap()
    folder = pathlib.Path(tempfile.mkdtemp())
    try:
        tap.run(complete(folder / 'dpkg'), made(folder / 'packages'))
        packages = sorted((folder / 'packages').glob('*.deb'))
        is_whole = '--whole' in sys.argv
        lists = run('sh', '-c', '. tools/install-deps.sh; echo $packages_build $packages_package', cwd=SOURCE).stdout
        root = make_root(folder / 'root', readme.NEEDS + (lists.split() if is_whole else []), *packages)
        if is_whole:
            install_gcc_16(root)
        (root / 'root/packages').mkdir()
        for package in packages:
            shutil.copy(package, root / 'root/packages')
        with Machine(root) as machine:
            tap.run(serves(machine), makes_a_cluster(machine), upgrades(machine), has_a_profile(machine),
                    leaves(machine))
        tap.run(readme.follow(SOURCE, root, folder / 'packages', is_whole))
    finally:
        shutil.rmtree(folder)
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
