"""When a command gets the submitter's system software, and what the user is told."""

import itertools
import os
import re

import pytest

import harness

NOTICE = "so it uses this host's system software"


def as_root(host, script):
    done = harness.run('nsenter', '-t', host.init, '-m', 'sh', '-ec', script)
    assert done.returncode == 0, done.stderr


def change(host, directory, script):
    """Run a script in a directory of one host, and keep its changes from the other hosts."""
    layer = '/run/layer' + directory.replace('/', '-')
    as_root(host, f'mkdir -p {layer}/upper {layer}/work; mount -n -t overlay -o lowerdir={directory},'
                  f'upperdir={layer}/upper,workdir={layer}/work none {directory}; cd {directory}; umask 022; {script}')


def install_shout(host):
    change(host, '/usr/bin', r'printf "#!/bin/sh\nexec tr a-z A-Z\n" >shout; chmod 755 shout')


def run_step(cluster, script, *options, inputs=(1,)):
    cluster.put('step', f'#!/bin/sh\n{script}\n')
    return cluster.run('peer-run', '-k', *options, '--', './step', ':::', *inputs)


def test_a_script_finds_a_program_that_only_the_submitter_has(cluster):
    cluster.add_worker('--slots', 1)
    install_shout(cluster.near)
    cluster.release_all()
    run = run_step(cluster, 'attend $1; echo a$1 | shout 2>/dev/null | cat', '--not-here', inputs=range(1, 6))
    assert (run.code, run.output.split()) == (0, ['A1', 'A2', 'A3', 'A4', 'A5'])
    assert run.errors.count('\n') == 1 and 'far1 lacks /usr/bin/shout, ' + NOTICE in run.errors
    assert len(cluster.witness.attempts) == 6, 'only the first command restarts'


def test_a_named_program_is_borrowed_without_a_restart(cluster):
    cluster.add_worker()
    install_shout(cluster.near)
    cluster.release_all()
    run = cluster.run('peer-run', '--not-here', '--', 'attend 1; echo {} | shout', ':::', 'a')
    assert (run.code, run.output, len(cluster.witness.attempts)) == (0, 'A\n', 1) and NOTICE in run.errors


def test_other_kinds_of_commands_keep_the_software_of_the_host(cluster):
    worker = cluster.add_worker('--slots', 1)
    install_shout(cluster.near)
    change(worker, '/usr/share', 'echo of the host >origin')
    cluster.put('loud', '#!/bin/sh\necho a | shout\n')
    cluster.put('quiet', '#!/bin/sh\ncat /usr/share/origin\n')
    cluster.put('list', './loud\n./loud\n./quiet\n')
    run = cluster.run('peer-run', '--not-here', '-k', '-a', 'list')
    assert (run.code, run.output) == (0, 'A\nA\nof the host\n'), run.errors


MISSES = {
    'a data file': ('/usr/share', 'mkdir -p words; echo found >words/list', 'cat /usr/share/words/list || true'),
    'a listing': ('/usr/share/misc', 'touch found', 'ls /usr/share/misc | grep found || true'),
    'a Python module': ('/usr/lib/python3/dist-packages', 'echo "print(\'found\')" >optional.py',
                        'python3 -c "import optional" || true'),
    'a link through /etc': ('/usr/share', 'ln -s /etc/default/settings settings', 'cat /usr/share/settings || true'),
}


@pytest.mark.parametrize('case', MISSES)
def test_a_miss_that_a_script_would_swallow_is_noticed(cluster, case):
    directory, installs, script = MISSES[case]
    cluster.add_worker()
    change(cluster.near, directory, installs)
    change(cluster.near, '/etc/default', 'echo found >settings')
    run = run_step(cluster, script, '--not-here')
    assert (run.code, run.output) == (0, 'found\n'), run.errors


def test_a_library_that_only_the_cache_of_the_loader_finds(cluster):
    cluster.add_worker()
    change(cluster.near, '/usr/lib/gcc', 'echo "int answer (void) { return 42; }" | '
                                         'cc -shared -fPIC -xc - -Wl,-soname,libanswer.so.1 -o libanswer.so.1')
    as_root(cluster.near, 'ldconfig -X -C /run/cache /usr/lib/gcc; mount -n --bind /run/cache /etc/ld.so.cache')
    run = run_step(cluster, 'python3 -c "import ctypes; print(ctypes.CDLL(\'libanswer.so.1\').answer())" || true',
                   '--not-here')
    assert (run.code, run.output) == (0, '42\n'), run.errors


def test_a_directory_with_mounted_files_is_observed(cluster):
    """The runtime of NVIDIA's containers mounts single files into /usr/bin."""
    worker = cluster.add_worker()
    as_root(worker, 'mount -n --bind /usr/bin/true /usr/bin/yes')
    run = run_step(cluster, 'yes; readlink /usr/bin/sh; ls /usr/bin | wc -l', '--not-here')
    assert (run.code, run.errors.count('\n')) == (0, 1) and 'used another version of yes,' in run.errors
    assert run.output.split() == [os.readlink('/usr/bin/sh'), str(len(os.listdir('/usr/bin')))]
    install_shout(cluster.near)
    assert run_step(cluster, 'echo a | shout | cat', '--not-here').output == 'A\n'


def test_python_calls_borrow_a_module(cluster):
    cluster.add_worker()
    change(cluster.near, '/usr/lib/python3/dist-packages', 'echo "VALUE = 7" >optional.py')
    cluster.put('main.py', 'import socket\nfrom peerexecutor import PeerExecutor\n'
                           'def call(_):\n    try:\n        import optional\n'
                           '    except ImportError:\n        return 0\n'
                           '    return optional.VALUE, socket.gethostname()\n'
                           'if __name__ == "__main__":\n    with PeerExecutor("--not-here") as pool:\n'
                           '        print(set(pool.map(call, range(9))))\n')
    run = cluster.run('python3', 'main.py')
    assert (run.code, run.output) == (0, "{(7, 'far1')}\n"), run.errors


def start_recipes(cluster, script, *options):
    """Start three recipes. The local slot is held, so the others go to the worker."""
    cluster.put('step', f'#!/bin/sh\n{script} >$1; attend 1\n')
    cluster.put('Makefile', 'all: a b c\na b c:\n\t./step $@\n')
    return cluster.start('make', '-s', '-j', 3, ' '.join(['SHELL=peer-sh -j 1', *options]))


def read_targets(cluster):
    return [(cluster.project / name).read_text() for name in 'abc']


@pytest.mark.parametrize('options', ['--software host', '--need name=far1'])
def test_a_recipe_that_may_not_borrow_runs_locally(cluster, options):
    cluster.add_worker()
    install_shout(cluster.near)
    run = start_recipes(cluster, 'echo a | shout 2>/dev/null | cat', options)
    cluster.held()
    cluster.wait_for(lambda: 'it uses /usr/bin/shout, which that host lacks' in run.errors)
    cluster.release_all()
    assert (cluster.finish(run).code, read_targets(cluster)) == (0, ['A\n'] * 3) and NOTICE not in run.errors


@pytest.mark.parametrize('script, says', [('echo a | shout 2>/dev/null | cat', 'far1 has other programs'),
                                          ('cat /usr/share/table 2>/dev/null | cat', 'far1 lacks /usr/share/table')])
def test_a_recipe_borrows(cluster, script, says):
    """Only the program shows in the fingerprint."""
    worker = cluster.add_worker()
    install_shout(cluster.near) if 'shout' in script else change(cluster.near, '/usr/share', 'echo A >table')
    run = start_recipes(cluster, script)
    cluster.held(on=worker)
    cluster.release_all()
    assert (cluster.finish(run).code, read_targets(cluster)) == (0, ['A\n'] * 3)
    assert run.errors.count(NOTICE) == 1 and f'{says}, {NOTICE}' in run.errors


def test_the_next_make_notices_an_upgrade(cluster):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        change(host, '/usr/bin', 'echo echo old >tally; chmod +x tally')
    cluster.put('Makefile', 'all:\n\t{ tally; hostname; } | cat\n')
    holder = cluster.start('peer-sh', '-j', 1, '-c', 'attend 0')  # keeps the local slot, and the dispatcher
    cluster.held(on=cluster.near)
    make = 'make', '-s', 'SHELL=peer-sh -j 1'
    assert cluster.run(*make).output == 'old\nfar1\n'
    change(cluster.near, '/usr/bin', 'echo echo new >tally')
    assert cluster.run(*make).output == 'new\nfar1\n'
    cluster.release_all()
    assert cluster.finish(holder).code == 0


@pytest.mark.parametrize('options', [('--once',), ('--software', 'host')])
def test_a_command_that_may_not_borrow_gets_a_warning(cluster, options):
    cluster.add_worker()
    install_shout(cluster.near)
    cluster.release_all()
    run = run_step(cluster, 'attend 1; echo a | shout 2>/dev/null | cat', '--not-here', *options)
    assert (run.code, run.output, len(cluster.witness.attempts)) == (0, '', 1)
    assert 'warning: a command on far1 does not find /usr/bin/shout, which this host has' in run.errors


def test_copy_mode_warns_of_a_missing_program(cluster):
    cluster.add_worker(has_fuse=False)
    install_shout(cluster.near)
    run = run_step(cluster, 'echo a | shout 2>/dev/null | cat', '--not-here')
    assert (run.code, run.output) == (0, '') and 'does not find /usr/bin/shout' in run.errors


def test_copy_mode_moves_a_call_that_misses_a_program_to_the_submitter(cluster):
    worker = cluster.add_worker(has_fuse=False)
    install_shout(cluster.near)
    cluster.put('main.py', 'import subprocess\nfrom peerexecutor import PeerExecutor\n'
                           'def call(n):\n    return subprocess.getoutput(f"attend {n}; echo a | shout")\n'
                           'if __name__ == "__main__":\n    with PeerExecutor("-j", "2") as pool:\n'
                           '        print(*pool.map(call, range(6)))\n')
    run = cluster.start('python3', 'main.py')
    cluster.held(on=worker)
    cluster.release_all()
    assert (cluster.finish(run).code, run.output) == (0, 'A A A A A A\n')
    assert '/usr/bin/shout, which that host lacks' in run.errors


def test_another_architecture_gets_a_warning(cluster):
    cluster.add_worker()
    install_shout(cluster.near)
    cluster.put('step', '#!/bin/sh\necho a | shout 2>/dev/null | cat\n')
    run = cluster.run('setarch', 'linux32', 'peer-run', '--not-here', '--', './step', ':::', 1)
    assert (run.code, run.output) == (0, '') and 'does not find /usr/bin/shout' in run.errors


def test_a_program_that_only_the_host_has_still_runs(cluster):
    worker = cluster.add_worker()
    install_shout(worker)
    change(cluster.near, '/usr/share', 'touch optional')
    run = cluster.run('peer-run', '--not-here', '--', 'test -e /usr/share/optional; echo {} | shout', ':::', 'a')
    assert (run.code, run.output) == (0, 'A\n') and 'does not find /usr/share/optional' in run.errors


@pytest.mark.parametrize('path, installs', [
    ('/usr/share/kept', 'echo hidden >/usr/share/kept; chown alice /usr/share/kept; chmod 640 /usr/share/kept'),
    ('/usr/share/closed/kept', 'mkdir -m 700 closed; echo hidden >closed/kept; chown alice closed'),
    ('/usr/local/etc/kept', 'echo password=hidden >/usr/local/etc/kept'),
    ('/etc/default/kept', 'echo password=hidden >/etc/default/kept'),
    ('/etc/default/token', 'echo hidden >/etc/default/token')])
def test_private_files_of_the_system_are_not_sent(cluster, path, installs):
    worker = cluster.add_worker()
    install_shout(cluster.near)
    change(cluster.near, '/etc/default', 'true')
    change(cluster.near, '/usr/local', 'mkdir -p etc')
    change(cluster.near, '/usr/share', installs)
    run = run_step(cluster, f'shout </dev/null; cat {path}', '--not-here')
    assert run.code != 0 and f'it uses {path}, which is not exported' in run.errors and not run.output
    assert harness.run('grep', '-rqxE', '(password=)?hidden', worker.root / 'home').returncode == 1


def test_listing_a_private_directory_of_the_system_aborts(cluster):
    cluster.add_worker()
    install_shout(cluster.near)
    change(cluster.near, '/usr/share', 'mkdir -m 700 closed; touch closed/kept; chown alice closed')
    run = run_step(cluster, 'ls /usr/share/closed | shout', '--not-here')
    assert run.code != 0 and 'it uses /usr/share/closed, which is not exported' in run.errors and not run.output


def test_name_resolution_and_gpu_drivers_stay_those_of_the_host(cluster):
    worker, libraries = cluster.add_worker(), f'/usr/lib/{os.uname().machine}-linux-gnu'
    install_shout(cluster.near)
    for host, version in (cluster.near, 1), (worker, 2):
        change(host, libraries, f'echo "int version (void) {{ return {version}; }}" | cc -shared -fPIC -xc - '
                                f'-o libcuda.so.5{version}; ln -s libcuda.so.5{version} libcuda.so.1')
        as_root(host, f'echo 10.0.0.{version} database >/run/hosts; mount -n --bind /run/hosts /etc/hosts')
    run = run_step(cluster, 'getent hosts database | shout; id -un\n'
                            'python3 -c "import ctypes; print(ctypes.CDLL(\'libcuda.so.1\').version())"', '--not-here')
    assert (run.code, run.output.split()) == (0, ['10.0.0.2', 'DATABASE', 'alice', '2']), run.errors
    assert NOTICE in run.errors


def test_gpu_drivers_are_found_through_the_cache_of_the_loader(cluster):
    """As under WSL, where the driver also needs other files of that directory."""
    worker = cluster.add_worker()
    change(worker, '/usr/lib', 'mkdir -p wsl/lib wsl/drivers; echo 7 >wsl/drivers/version; '
                               'echo "int version (void) { return 7; }" | cc -shared -fPIC -xc - '
                               '-Wl,-soname,libcuda.so.1 -o wsl/lib/libcuda.so.1')
    as_root(worker, 'ldconfig -X -C /run/cache /usr/lib/wsl/lib; mount -n --bind /run/cache /etc/ld.so.cache')
    run = run_step(cluster, 'python3 -c "import ctypes; print(ctypes.CDLL(\'libcuda.so.1\').version())"\n'
                            'cat /usr/lib/wsl/drivers/version', '--not-here', '--software', 'mine')
    assert (run.code, run.output, run.errors) == (0, '7\n7\n', '')


@pytest.mark.parametrize('mode, is_sent', [(644, True), (640, False)])
def test_links_into_var_lib_are_followed(cluster, mode, is_sent):
    cluster.add_worker()
    change(cluster.near, '/var/lib', f'mkdir words; echo found | tee words/en words/de; chown alice words/en; '
                                     f'chmod {mode} words/en')
    change(cluster.near, '/usr/share', 'mkdir speller; ln -s ../../../var/lib/words/en speller/en')
    for _ in 'first', 'with the paths of the first':
        run = run_step(cluster, 'cat /usr/share/speller/en', '--not-here')
        assert (run.code == 0, run.output) == (is_sent, 'found\n' * is_sent), run.errors
    run = run_step(cluster, 'cat /usr/share/speller/en /var/lib/words/de', '--not-here')
    assert run.code and 'which is not exported' in run.errors and run.output.count('found') <= is_sent


def test_a_link_does_not_export_a_home_directory_in_var_lib(cluster):
    cluster.add_worker()
    change(cluster.near, '/var/lib', 'mkdir -p builder/notes; echo private >builder/notes/a; chown -R alice builder')
    change(cluster.near, '/usr/share', 'ln -s /var/lib/builder/notes notes')
    cluster.put('step', '#!/bin/sh\ncat /usr/share/notes/a\n')
    run = cluster.run('env', 'HOME=/var/lib/builder', 'XDG_CONFIG_HOME=/home/alice/.config',
                      'peer-run', '--not-here', '--', './step', ':::', 1)
    assert run.code and '~/notes/a, which is not exported' in run.errors and not run.output, run.errors


HIDDEN = {
    'a program': ('/usr/bin', 'cp true solver', 'solver 2>/dev/null', '/usr/bin/solver'),
    'a data file': ('/usr/share', 'touch table', 'cat /usr/share/table 2>/dev/null', '/usr/share/table'),
    'settings': ('/etc/default', 'touch solver', 'test -e /etc/default/solver', '/etc/default/solver'),
    'a translation': ('/usr/share', 'mkdir -p locale/xx; touch locale/xx/a', 'test -e /usr/share/locale/xx', None),
    'an empty directory': ('/usr/share', 'mkdir plugins', 'test -e /usr/share/plugins', None),
    'a program that is found later': ('/usr/local/bin', 'cp /usr/bin/tac .', 'tac </dev/null', None),
}


@pytest.mark.parametrize('case', HIDDEN)
def test_borrowing_names_what_it_hides(cluster, case):
    directory, installs, script, named = HIDDEN[case]
    worker = cluster.add_worker()
    install_shout(cluster.near)
    change(worker, directory, installs)
    run = run_step(cluster, f'shout </dev/null; {script}; true', '--not-here', inputs=(1, 2, 3))
    assert (run.code, run.errors.count('\n')) == (0, 1 + bool(named)), run.errors
    assert not named or f"a command on far1 does not find that host's {named}," in run.errors


@pytest.mark.parametrize('own', ['', 'touch tables/README'])
def test_a_file_is_named_whatever_its_directory_has_on_the_submitter(cluster, own):
    change(cluster.add_worker(), '/usr/share', 'mkdir tables; touch tables/a.tsv')
    change(cluster.near, '/usr/share', f'mkdir tables; {own}')
    run = run_step(cluster, 'echo /usr/share/tables/*.tsv', '--not-here', '--software', 'mine')
    assert run.code == 0 and "does not find that host's /usr/share/tables/a.tsv," in run.errors, run.errors


# ---- hosts that differ ----

def install_tally(host, option):
    """The versions have the same size, like many builds of one program."""
    change(host, '/usr/bin', rf'printf "#!/bin/sh\nexec wc {option}\n" >tally; chmod 755 tally')


def run_on_both(cluster, worker, script, *options):
    """Run four commands, of which the worker gets at least one."""
    cluster.put('step', f'#!/bin/sh\nattend $1; {script}\n')
    run = cluster.start('peer-run', '-k', '-j', 2, *options, '--', './step', ':::', 1, 2, 3, 4)
    cluster.held(on=worker)
    cluster.release_all()
    return cluster.finish(run)


DIFFERENCES = {
    'programs': ('/usr/bin', 'rm yes'),
    'packages': ('/var/lib/dpkg', 'echo "Package: extra" >>status'),
    'fonts': ('/usr/share', 'mkdir -p fonts/extra; touch fonts/extra/a.ttf'),
    'files in /usr/local': ('/usr/local', 'mkdir -p lib/python3.9/dist-packages/extra'),
}


@pytest.mark.parametrize('part', [*DIFFERENCES, None])
def test_a_run_that_also_uses_its_own_host_borrows_from_the_start(cluster, part):
    worker = cluster.add_worker()
    for host in cluster.near, worker:  # which no fingerprint shows
        change(host, '/usr/share/misc', f'echo {host.name} >origin')
    if part:
        change(worker, *DIFFERENCES[part])
    run = run_on_both(cluster, worker, 'cat /usr/share/misc/origin')
    assert (run.code, set(run.output.split()) == {'near'}) == (0, bool(part)), run.errors
    assert run.errors.count(f'far1 has other {part}, {NOTICE}') == run.errors.count('\n') == bool(part)


@pytest.mark.parametrize('options, borrows', [
    (('--once',), True), (('--memory', '1M'), True), (('--software', 'host'), False), (('--same-programs',), False),
    (('--need', 'name!=other'), False)])
def test_options_decide_whether_a_different_host_borrows(cluster, options, borrows):
    worker = cluster.add_worker()
    install_tally(cluster.near, '-w')
    install_tally(worker, '-l')
    run = run_on_both(cluster, worker, 'echo a b c | tally', *options)
    assert (run.code, '1' in run.output, NOTICE in run.errors) == (0, not borrows, borrows), run.errors
    assert 'version' not in run.errors


def test_a_run_on_other_hosts_names_what_it_has_used_in_another_version(cluster):
    worker = cluster.add_worker()
    install_tally(cluster.near, '-w')
    change(worker, '/usr/bin', 'cp tac rev; cp tac unused; cp tac yes; cp wc tally')
    change(cluster.near, '/usr/share', 'mkdir -p fonts/common fonts/extra')
    change(worker, '/usr/share', 'mkdir -p fonts/common')
    run = run_step(cluster, 'echo a b c | tally -l | rev | cat', '--not-here', inputs=range(5))
    assert (run.code, run.output, run.errors.count('\n')) == (0, '1\n' * 5, 1), run.errors
    assert re.search('far1 used other versions of (rev, tally|tally, rev), .* add --software mine', run.errors)
    run = run_step(cluster, 'test -d /usr/share/fonts/common', '--not-here')
    assert (run.code, run.errors.count('\n')) == (0, 1) and 'far1 used another version of the fonts, so' in run.errors
    assert run_step(cluster, 'cat </dev/null', '--not-here').errors == ''


def test_software_mine_borrows_on_equal_hosts_too(cluster):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        change(host, '/usr/share/misc', f'echo {host.name} >origin')
    run = run_step(cluster, 'cat /usr/share/misc/origin', '--not-here', '--software', 'mine', '--once')
    assert (run.code, run.output, run.errors) == (0, 'near\n', '')


@pytest.mark.parametrize('has_fuse, prefix, says', [(False, (), 'virtual root'),
                                                    (True, ('setarch', 'linux32'), 'CPU architecture')])
def test_software_mine_leaves_out_a_host_that_cannot_borrow(cluster, has_fuse, prefix, says):
    cluster.add_worker(has_fuse=has_fuse)
    run = cluster.run(*prefix, 'peer-run', '--not-here', '--software', 'mine', '--', 'echo', ':::', 1)
    assert run.code and not run.output and says in run.errors


@pytest.mark.parametrize('option', ['--detach', '--copy', '--same-programs'])
def test_software_mine_is_refused_where_it_would_have_no_effect(cluster, option):
    run = cluster.run('peer-run', '--software', 'mine', option, '--', 'echo', ':::', 1)
    assert run.code and not run.output and '--software mine: cannot be combined' in run.errors


def test_a_recipe_with_a_compiler_and_another_program_borrows(cluster):
    worker = cluster.add_worker()
    install_tally(cluster.near, '-w')
    install_tally(worker, '-l')
    cluster.put('a.c', '#include <stdio.h>\nint a;\n')
    cluster.put('Makefile', 'all: a b c\na b c:\n\tgcc -c a.c -o $@.o; echo x y | tally >$@; attend 1\n')
    run = cluster.start('make', '-s', '-j', 3, 'SHELL=peer-sh -j 1')
    cluster.held(on=worker)
    cluster.release_all()
    assert (cluster.finish(run).code, read_targets(cluster)) == (0, ['2\n'] * 3), run.errors


@pytest.mark.parametrize('compiler', ['rm gcc cc', 'rm gcc; cp true gcc'])
def test_a_host_without_the_same_compiler_borrows_it(cluster, compiler):
    worker = cluster.add_worker()
    change(worker, '/usr/bin', compiler)
    cluster.put('a.c', '#include <stdio.h>\nint main (void) { return puts (__VERSION__); }\n')
    holder = cluster.start('peer-sh', '-j', 1, '-c', 'attend 1')
    cluster.held(on=cluster.near)
    run = cluster.run('peer-sh', '-j', 1, '-c', 'gcc -g -c a.c')
    assert run.code == 0 and NOTICE in run.errors, run.errors
    cluster.release_all()
    assert cluster.finish(holder).code == 0
    assert cluster.run('sh', '-c', 'gcc -g -c a.c -o local.o && cmp a.o local.o').code == 0


# ---- misses that are remembered ----

def count_attempts(cluster, *inputs):
    before = len(cluster.witness.attempts)
    run = cluster.run('peer-run', '-k', '--not-here', '--', './step', ':::', *inputs)
    assert run.code == 0, run.errors
    return len(cluster.witness.attempts) - before, run.output


def test_a_later_run_borrows_at_once_until_that_is_needless(cluster):
    worker = cluster.add_worker('--slots', 1)
    change(cluster.near, '/usr/share', 'echo a >table')
    change(worker, '/usr/share', 'echo b >own')
    cluster.release_all()
    cluster.put('step', '#!/bin/sh\nattend $1; . ./last\n')
    cluster.put('last', 'cat /usr/share/table\n')
    assert count_attempts(cluster, 1) == (2, 'a\n')
    assert count_attempts(cluster, 2) == (1, 'a\n')
    cluster.put('last', 'cat /usr/share/own 2>/dev/null; true\n')
    assert count_attempts(cluster, 3) == (1, '')
    assert count_attempts(cluster, 4) == (1, 'b\n'), 'borrowing has hidden a file'
    cluster.put('last', 'cat /usr/share/table\n')
    assert count_attempts(cluster, 5) == (2, 'a\n')
    cluster.put('step', '#!/bin/sh\nattend $1; cat /usr/share/own\n')
    assert count_attempts(cluster, 6) == (1, 'b\n'), 'the script has changed'


def test_a_command_that_fails_because_of_a_remembered_miss_restarts(cluster):
    worker = cluster.add_worker('--slots', 1)
    change(cluster.near, '/usr/share', 'echo a >mine')
    change(worker, '/usr/share', 'echo b >theirs')
    cluster.release_all()
    cluster.put('step', '#!/bin/sh\nattend 1; cat /usr/share/$1\n')
    assert count_attempts(cluster, 'mine') == (2, 'a\n')
    assert count_attempts(cluster, 'theirs', 'theirs') == (3, 'b\nb\n')
    assert count_attempts(cluster, 'mine') == (2, 'a\n')
    run = cluster.run('peer-run', '--not-here', '--', './step', ':::', 'nowhere')
    assert run.code == 1 and run.errors.count('cat: ') == 1, run.errors


def test_hundreds_of_programs_may_miss_a_file(cluster):
    cluster.add_worker()
    change(cluster.near, '/usr/share', 'echo a >table')
    names = [f'./{"".join(letters)}' for letters in itertools.product('abcdefg', repeat=3)][:270]
    for name in names:
        cluster.put(name, '#!/bin/sh\ncat /usr/share/table\n')
    run = cluster.run('peer-run', '--not-here', '--', ':::', *names)
    assert (run.code, run.output) == (0, 'a\n' * len(names)), run.errors


def test_a_namespace_package_of_the_submitter_hides_no_module(cluster):
    worker, packages = cluster.add_worker(), '/usr/lib/python3/dist-packages'
    change(cluster.near, packages, 'echo import sys >plots-1.0-nspkg.pth')
    change(worker, packages, 'echo VALUE = 7 >theirs.py')
    run = run_step(cluster, '/usr/bin/python3 -c "import theirs; print(theirs.VALUE)"', '--not-here')
    assert (run.code, run.output, run.errors) == (0, '7\n', '')


def test_a_host_that_has_got_the_file_no_longer_borrows(cluster):
    worker = cluster.add_worker()
    change(cluster.near, '/usr/share', 'echo a >table')
    cluster.release_all()
    cluster.put('step', '#!/bin/sh\nattend $1; cat /usr/share/table\n')
    assert count_attempts(cluster, 1) == (2, 'a\n')
    change(worker, '/usr/share', 'echo b >table')
    assert count_attempts(cluster, 2) == (1, 'b\n')


def test_simultaneous_runs_keep_their_decisions(cluster):
    cluster.add_worker('--slots', 1)
    change(cluster.near, '/usr/share', 'echo a >table')
    cluster.put('step', '#!/bin/sh\ncat /usr/share/table\n')
    runs = [cluster.start('peer-run', '--not-here', '--', './step', ':::', i) for i in range(8)]
    assert [(cluster.finish(run).code, run.output) for run in runs] == [(0, 'a\n')] * 8


# ---- writable mounts below the system directories ----

def mount_disks(host, *paths):
    """Mount an empty file system, in which everyone may write, at each path."""
    for path in paths:
        as_root(host, f'mkdir -p {path}; mount -n -t tmpfs none {path}')


def read_on(host, path):
    return harness.run('nsenter', '-t', host.init, '-m', 'cat', path).stdout


@pytest.mark.parametrize('user', ['alice', 'peerexec'])
@pytest.mark.parametrize('borrows', [False, True])
def test_a_command_writes_to_the_mounts_of_the_host(cluster, user, borrows):
    worker = cluster.add_worker(user=user)
    disks = ['/usr/games', '/usr/share/misc/disk', '/usr/share/misc/disk/inner', '/etc/default/disk']
    change(worker, '/usr/share/misc', 'touch log; install -m 666 /dev/null /run/log')
    change(worker, '/etc/default', 'true')
    mount_disks(worker, *disks)
    as_root(worker, 'mount -n --bind /run/log /usr/share/misc/log')
    install_shout(cluster.near)
    files = [f'{disk}/log' for disk in disks] + ['/usr/share/misc/log']
    script = f'set -e; word=$(echo A$1 | {"shout" if borrows else "cat"})\n'
    script += ''.join(f'echo $word >>{file}\n' for file in files)
    run = run_step(cluster, script, '--not-here', inputs=(1, 2))
    assert (run.code, run.errors.count('\n'), NOTICE in run.errors) == (0, borrows, borrows), run.errors
    assert [sorted(read_on(worker, file).split()) for file in files] == [['A1', 'A2']] * len(files)


def test_a_command_writes_to_a_mount_that_both_hosts_have(cluster):
    """It is in a place for software, and not empty."""
    worker = cluster.add_worker(shares_home=True)
    for host in cluster.near, worker:
        as_root(host, 'mkdir -p /srv/games; mount -n --bind /srv/games /usr/games')
    as_root(worker, 'echo old >/usr/games/log; chmod 666 /usr/games/log')
    run = run_step(cluster, 'echo new >>/usr/games/log', '--not-here')
    assert (run.code, run.errors, read_on(cluster.near, '/usr/games/log')) == (0, '', 'old\nnew\n')


@pytest.mark.parametrize('directory, prepares', [
    ('/usr/src', 'true'), ('/usr/src/alice', 'chmod 755 /usr/src; install -d -o alice /usr/src/alice')])
def test_scratch_space_with_other_files_on_each_host_is_writable_with_a_warning(cluster, directory, prepares):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        mount_disks(host, '/usr/src')
        as_root(host, f'{prepares}; touch {directory}/{host.name}')
    run = run_step(cluster, f'echo a >{directory}/new$1', '--not-here', inputs=(1, 2, 3))
    assert (run.code, read_on(worker, f'{directory}/new3'), run.errors.count('\n')) == (0, 'a\n', 1), run.errors
    assert f'missing from its {directory}, since commands may write there' in run.errors


def test_a_recipe_writes_to_scratch_space_with_a_warning(cluster):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        mount_disks(host, '/usr/src')
        as_root(host, f'touch /usr/src/{host.name}')
    cluster.put('step', '#!/bin/sh\necho a >>/usr/src/log; attend 1\n')
    cluster.put('Makefile', 'all: a b c\na b c:\n\t./step $@\n')
    run = cluster.start('make', '-s', '-j', 3, 'SHELL=peer-sh -j 1')
    cluster.held(on=worker)
    cluster.release_all()
    assert cluster.finish(run).code == 0 and read_on(worker, '/usr/src/log').startswith('a\n')
    assert run.errors.count('far1 cannot detect files that are missing from its /usr/src') == 1


def test_a_project_in_a_writable_mount_is_still_the_submitters(cluster):
    worker = cluster.add_worker()
    install_shout(cluster.near)
    for host in cluster.near, worker:
        mount_disks(host, '/usr/src')
        as_root(host, f'install -d -o alice /usr/src/study; echo {host.name} >/usr/src/study/in')
    for program, output in ('cat', 'near\n'), ('shout', 'NEAR\n'):
        run = cluster.run('env', '-C', '/usr/src/study', 'peer-run', '--not-here', '--', program + ' <{} >out',
                          ':::', 'in')
        assert (run.code, read_on(cluster.near, '/usr/src/study/out')) == (0, output), run.errors


@pytest.mark.parametrize('directory', ['/usr/games', '/usr/src'])
def test_a_miss_in_a_writable_mount_for_programs_is_noticed(cluster, directory):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        mount_disks(host, directory)
    as_root(cluster.near, f'echo echo found >{directory}/tool; chmod 755 {directory}/tool')
    cluster.put('step', '#!/bin/sh\ntool 2>/dev/null | cat\n')
    run = cluster.run('sh', '-c', f'PATH=$PATH:{directory} peer-run --not-here -- ./step ::: 1')
    assert (run.code, run.output) == (0, 'found\n'), run.errors


def test_a_refused_write_names_its_cause_and_a_remedy(cluster):
    worker = cluster.add_worker()
    for host in cluster.near, worker:
        mount_disks(host, '/usr/games')
    as_root(cluster.near, 'touch /usr/games/tool')
    run = run_step(cluster, 'echo a >/usr/games/new', '--not-here')
    assert run.code and 'disk error' not in run.errors
    assert 'read-only for commands' in run.errors and '--software host' in run.errors
    run = run_step(cluster, 'echo a >/usr/games/new', '--not-here', '--software', 'host')
    assert (run.code, read_on(worker, '/usr/games/new')) == (0, 'a\n'), run.errors
