"""peer-sh: as a shell on one host, and with a second host that has none of the user's files."""

import contextlib
import os
import shutil
import signal
import subprocess

import pytest

import harness

WHERE = 'readlink /proc/self/ns/net'
PIPES = {'stdout': subprocess.PIPE, 'stderr': subprocess.PIPE}


class Site:
    """A user's project. `shell` is peer-sh with one local slot."""

    def __init__(self, build, scratch, host, *options):
        self.scratch, self.shell, self.work = scratch, scratch / 'far-sh', scratch / 'home/a project'
        self.user = harness.user_at(host, scratch / 'home')
        self.user['env'] = {'PATH': f'/usr/local/bin:{os.defpath}',
                            **{name: value for name, value in self.user['env'].items()
                               if name in ('HOME', harness.MARK) or 'SAN_' in name},
                            **harness.fixed('detection')}
        self.work.mkdir()
        self.shell.write_text(f'#!/bin/sh\nexec {build}/tools/peer-sh {" ".join(map(str, options))} -j 1 "$@"\n')
        self.shell.chmod(0o755)

    def write(self, **files):
        for name, text in files.items():
            (path := self.work / name.replace('__', '/').replace('_', '.')).parent.mkdir(exist_ok=True)
            path.write_text(text)

    def read(self, name):
        return (self.work / name).read_text()

    def start(self, *words, **more):
        return harness.start(*words, cwd=self.work, **self.user, **{**PIPES, **more})

    def run(self, *words, **more):
        done = harness.run(*words, cwd=self.work, **self.user, **more)
        return done.returncode, done.stdout, done.stderr

    def make(self, *words):
        return self.run('make', '-s', '-j8', f'SHELL={self.shell}', *words)

    @contextlib.contextmanager
    def busy(self):
        """Take the local slot, so that commands can only run remotely."""
        os.mkfifo(gate := self.scratch / 'gate')
        with self.start(self.shell, '-c', f'cat {gate}'), gate.open('w'):
            gate.unlink()
            yield


def end(process):
    output, errors = process.stdout.read(), process.stderr.read() if process.stderr else ''
    return process.wait(harness.TIMEOUT_S), output, errors


def stop_dispatchers():
    harness.signal_all(harness.dispatchers(), signal.SIGTERM)
    harness.wait_for(lambda: not harness.dispatchers())


def sleepers():
    return [pid for pid, command in harness.marked().items() if command.startswith('sleep 600')]


@pytest.fixture
def alone(build, scratch):
    yield Site(build, scratch, None, '--cluster', 'none')
    stop_dispatchers()


@pytest.fixture
def site(build, scratch, lan, request):
    """`far` is what WHERE prints remotely. A parameter names a program that cannot start there, and is not borrowed."""
    broken = getattr(request, 'param', None)
    if not harness.has_virtual_root():
        pytest.skip('no virtual root here')
    here, there, key = lan.host(), lan.host(), scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key, check=True)
    (scratch / 'home').mkdir()
    host = harness.Masked(there, scratch / 'home',
                          script=f'mount --bind /dev/null {shutil.which(broken)}' if broken else ':')
    with harness.Peerd(build, scratch, 'far', '--key', key, '--listen', f'tcp://{there.address}:*', host=host,
                       modules=(), slots=2, cwd='/', env=harness.without_programs(scratch)) as worker:
        software = ['--software', 'host'] if broken else []
        made = Site(build, scratch, here, '--key', key, '--join', worker.address, *software)
        made.far, made.worker = harness.run(*WHERE.split(), host=there).stdout, worker
        yield made
        stop_dispatchers()


# ---- one host ----

def test_it_behaves_like_sh(alone):
    alone.write(script='basename "$1"; exit 4\n')
    for words in (['-c', 'env echo {} {.} {#} {a,b} ::: \'$x\' "a  b" \\\\'], ['-c', 'sleep 0; exit 200'],
                  ['-c', 'env echo "$0" "$2"', 'name', '-j', '--key'], ['-ec', 'env false; echo no'],
                  ['-e', '-x', '-c', 'env true'], ['-c', '-e', '--', 'env false; echo no'], ['+e', '-c', 'absent'],
                  ['-o', 'noglob', '-c', 'env echo *'], ['script', 'a/b'], ['-e', '--', 'script', 'a/b'], ['missing'],
                  ['-c', 'sleep 0; kill -TERM $$'], ['-c', 'sleep 0; kill -KILL $$'], ['-c', 'cat'], ['-c', ''],
                  ['-c'], [], ['-s', 'x'], ['-c', 'env echo "a\n  -b"']):
        more = {'stdin': None, 'input': 'echo read $1\n'}
        assert alone.run(alone.shell, *words, **more) == alone.run('/bin/sh', *words, **more), words


def test_exec_runs_a_program(alone):
    assert alone.run(alone.shell, '--exec', 'basename', '-z', 'a/$b c') == (0, '$b c\0', '')
    assert alone.run(alone.shell, '--exec', 'absent') == (127, '', 'peer-sh: absent: No such file or directory\n')


def test_bad_options_are_named(alone):
    for words in ['--wibble', '-c', ':'], ['--exec'], ['--jobs', '0'], ['--with', '/absent', '-c', ':'], ['--key']:
        code, _, errors = alone.run(alone.shell, *words)
        assert code == 2 and errors.startswith(f'peer-sh: {words[0]}'), errors


def test_a_local_command_inherits_descriptors_and_ignored_signals(alone):
    script = f'trap "" INT; {alone.shell} -c \'sleep 0; kill -INT $$; echo on >&5\' 5>&1 >&-'
    assert alone.run('sh', '-c', script) == (0, 'on\n', '')


def test_a_signal_reaches_the_command(alone):
    with alone.start(alone.shell, '-c', 'trap "exit 7" TERM; echo on; while sleep 0.01; do :; done') as process:
        process.stdout.readline()
        process.terminate()
        assert end(process)[0] == 7
    with alone.start(alone.shell, '-c', 'exec sleep 600') as process:
        harness.wait_for(sleepers)
        process.kill()
    harness.wait_for(lambda: not sleepers())


def test_a_pipeline_shares_one_slot(alone):
    script = ' | '.join(f'{alone.shell} -c "{part}"' for part in ('seq 200000', 'cat', 'tail -n 1'))
    assert alone.run('sh', '-c', script) == (0, '200000\n', '')


@pytest.mark.parametrize('head, options', [
    ('SHELL := /bin/bash', []), ('export SHELL = /usr/bin/env bash -u # why', []), ('include shell.mk', []),
    ('SHELL := $(shell which bash)', []), ('.SHELLFLAGS = -eu -o pipefail -c', []), ('', ['PEEREXEC_SHELL=bash']),
    ('', ['.SHELLFLAGS=--shell bash -c']), ('', ['-f', 'shell.mk', '-f', 'Makefile'])])
def test_a_makefile_gets_bash(alone, head, options):
    alone.write(Makefile=f'{head}\nall:\n\t[[ a == a ]] && env echo {{1..3}}\n', shell_mk='SHELL=/bin/bash\n')
    assert alone.make(*options) == (0, '1 2 3\n', '')


def test_a_script_of_a_recipe_gets_the_shell_of_the_makefile(alone):
    alone.write(Makefile='SHELL = /bin/bash\nall:\n\t$(SHELL) ./libtool\n', libtool='a+=1; a+=2; echo $a\n')
    assert alone.make() == (0, '12\n', '')


def test_oneshell_has_its_prefixes_removed(alone):
    alone.write(Makefile='.ONESHELL:\n.SHELLFLAGS = -ec\nall:\n\t@a=1\n\t@env echo $$a \\\n\t-x\n\t  -+echo b\n')
    assert alone.make() == alone.run('make', '-s') == (0, '1 -x\nb\n', '')


@pytest.mark.parametrize('recursion', ['$(MAKE) -C $@', '+sh down $@'])
def test_recursive_makes_share_the_slot(alone, recursion):
    leaves = 'all: 1 2 3\n1 2 3:\n\tmkdir ../lock && sleep 0.02 && rmdir ../lock && echo $(WORD)\n'
    alone.write(Makefile=f'.PHONY: a b\nall: a b\na b:\n\t{recursion}\n', down='make -C $1\n', a__Makefile=leaves,
                b__Makefile=leaves)
    assert alone.make('WORD=w') == (0, 'w\n' * 6, '')


def test_quick_recipes_and_functions_need_no_slot(alone):
    alone.write(Makefile='all:\n\tmkdir -p out && echo $(shell basename a/b) >&2\n')
    with alone.busy():
        assert alone.make() == (0, '', 'b\n')


# ---- two hosts ----

def test_remote_commands_are_literal(site):
    site.write(script=f'{WHERE}; echo "$1"\n')
    with site.busy():
        for words in (['-c', f'{WHERE}; echo "$1"', 'name', '{} :::'], ['-ec', f'{WHERE}; echo {{}} :::'],
                      ['script', '{} :::'], ['--exec', 'sh', 'script', '{} :::'],
                      ['-o', 'pipefail', '-c', f'{WHERE}; [[ a ]] && echo {{}} :::']):
            assert site.run(site.shell, *words) == (0, site.far + '{} :::\n', ''), words


def test_outputs_keep_their_order_in_one_file(site):
    with site.busy():
        command = '-c', f'echo a; {WHERE} > /dev/stderr; echo b > /dev/stdout'
        assert site.run(site.shell, *command) == (0, 'a\nb\n', site.far)
        assert end(site.start(site.shell, *command, stderr=subprocess.STDOUT)) == (0, f'a\n{site.far}b\n', '')


def test_a_recursive_build_is_as_the_local_one_and_up_to_date(site):
    site.write(Makefile='all:\n\t$(MAKE) -C src\n', top_h='#define N 1\n', top='text\n',
               src__a_c='#include "../top.h"\n#include <stdio.h>\nint main (void) { return printf ("%d", N); }\n',
               src__step=f'cat ../top; {WHERE} > where\n',
               src__Makefile='all: a.o b.o c text\na.o: a.c\n\tgcc -g -c a.c\nb.o: a.o\n\tcd . && gcc -c a.c -o $@\n'
                             'c: b.o\n\tgcc a.c -o $@\ntext: c\n\tsh step > $@\n')
    products = [site.work / 'src' / name for name in ('a.o', 'b.o', 'c', 'text')]
    assert site.run('make', '-s') == (0, '', '')
    wanted = [(path.read_bytes(), path.stat().st_mode, path.unlink()) for path in products]
    with site.busy():
        assert site.make() == (0, '', '')
    assert site.read('src/where') == site.far and site.run('make', '-qC', 'src')[0] == 0
    assert [(path.read_bytes(), path.stat().st_mode, None) for path in products] == wanted


def test_ninja_and_ctest_take_a_launcher(site):
    if not shutil.which('cmake'):
        pytest.skip('cmake is not installed')
    site.write(step=f'{WHERE} > "$1"\n', t_c=f'#include <stdlib.h>\nint main () {{ return system ("{WHERE}"); }}\n',
               CMakeLists_txt=f'''cmake_minimum_required(VERSION 4.4)
project(p C)
set_property(GLOBAL PROPERTY RULE_LAUNCH_CUSTOM "{site.shell} --exec")
add_custom_command(OUTPUT where COMMAND sh ${{CMAKE_SOURCE_DIR}}/step where VERBATIM)
add_executable(t t.c where)
enable_testing()
add_test(NAME t COMMAND t)
''')
    launchers = [f'-D{name}={site.shell};--exec' for name in ('CMAKE_TEST_LAUNCHER', 'CMAKE_CROSSCOMPILING_EMULATOR')]
    assert site.run('cmake', '-GNinja', '-Bbuild', *launchers)[0] == 0
    with site.busy():
        assert site.run('ninja', '-Cbuild')[0] == 0 and site.read('build/where') == site.far
        code, output, _ = site.run('ctest', '-V', '--test-dir', 'build', stdin=None, input='unread')
    assert code == 0 and site.far in output and 'no work to do' in site.run('ninja', '-Cbuild')[1]


def test_a_make_in_a_remote_script_gets_the_variables_but_no_secrets(site):
    site.write(Makefile='all:\n\tsh down\n', down=f'{WHERE}; make SHELL=sh -f sub.mk\n',
               sub_mk='WORD = old\nall:\n\techo $(WORD) $(API_TOKEN)\n')
    with site.busy():
        code, output, errors = site.run('make', '-s', f'SHELL={site.shell}', 'WORD=a b', 'API_TOKEN=x y')
        assert (code, output) == (0, site.far + 'a b\n')
        assert 'look like secrets: API_TOKEN; to send one, add --env' in errors
        site.user['env']['API_TOKEN'] = 'x'
        assert site.run(site.shell, '--env', 'API_TOKEN', '-c', 'printenv API_TOKEN') == (0, 'x\n', '')


def test_a_make_in_a_remote_script_finds_its_shell(site, build):
    site.write(down=f'{WHERE}; make -s SHELL={build}/tools/peer-sh\n',
               Makefile='SHELL := $(shell which bash)\nall:\n\tenv echo {1..2}\n')
    with site.busy():
        assert site.run(site.shell, '--with', build / 'tools', '-c', 'sh down') == (0, site.far + '1 2\n', '')


def test_large_files_and_outputs_come_back(site):
    with site.busy():
        code, output, errors = site.run(site.shell, '-c', 'head -c 70M /dev/zero > big; head -c 17M big')
    assert (code, len(output), (site.work / 'big').stat().st_size, errors) == (0, 17 << 20, 70 << 20, '')


def test_only_a_command_that_reads_its_input_stays_local(site):
    with site.busy():
        assert site.run(site.shell, '-c', WHERE, stdin=None, input='unread\n') == (0, site.far, '')
        process = site.start(site.shell, '-c', 'wc -l >> count; echo done', stdin=subprocess.PIPE)
        assert 'it reads standard input' in process.stderr.readline()
    assert process.communicate('a\nb\n')[0] == 'done\n' and site.read('count') == '2\n'


def test_long_output_comes_early_and_only_once(site):
    """The remote attempt fails when the test kills its sleep."""
    script = f'echo one; echo two >&2; [ "$({WHERE})" != "{site.far.strip()}" ] || {{ sleep 600 || exit 9; }} ' \
             '2>/dev/null; echo three; exit 3'
    with site.busy():
        process = site.start(site.shell, '-c', script, stderr=subprocess.STDOUT)
        assert [process.stdout.readline() for _ in range(2)] == ['one\n', 'two\n']
        harness.signal_all(harness.wait_for(remote_sleepers(site)), signal.SIGKILL)
        assert 'far' in process.stdout.readline()
    assert end(process) == (3, 'three\n', '')


def test_a_background_process_outlives_its_recipe_and_still_prints(site):
    os.mkfifo(later := site.scratch / 'later')
    script = f'echo one; if [ "$({WHERE})" = "{site.far.strip()}" ]; then exec sleep 600; else cat {later} & fi'
    with site.busy():
        process = site.start(site.shell, '-c', script, stderr=subprocess.STDOUT)
        assert process.stdout.readline() == 'one\n'
        harness.signal_all(harness.wait_for(remote_sleepers(site)), signal.SIGKILL)
        assert 'it failed on that host' in process.stdout.readline()
    assert process.wait(harness.TIMEOUT_S) == 0
    later.write_text('two\n')
    assert end(process)[1] == 'two\n'


def remote_sleepers(site):
    def find():
        found = []
        for pid in harness.descendants_of(site.worker.process.pid):
            with contextlib.suppress(OSError), open(f'/proc/{pid}/comm') as name:
                found += [pid] if name.read() == 'sleep\n' else []
        return found
    return find


def test_ctrl_c_ends_local_remote_and_waiting_recipes(site):
    site.write(Makefile='all: 1 2 3 4 5\n1 2 3 4 5:\n\tsleep 600; touch $@\n')
    with site.start('env', '--default-signal=INT', 'make', '-sj5', f'SHELL={site.shell}',
                    start_new_session=True) as process:
        harness.wait_for(lambda: len(sleepers()) == 3)
        os.killpg(process.pid, signal.SIGINT)
        assert end(process)[0] in (-signal.SIGINT, 2)  # make 4.3 has a race with its own handler, under any shell
    harness.wait_for(lambda: not sleepers())
    assert os.listdir(site.work) == ['Makefile']


@pytest.mark.parametrize('site', ['rev'], indirect=True)
def test_recipes_that_abort_cost_others_nothing(site):
    site.write(private='cat ~/tables/legs\n')
    (site.scratch / 'home/tables').mkdir()
    (site.scratch / 'home/tables/legs').write_text('4\n')
    with site.busy():
        held = [site.start(site.shell, '-c', 'sh private')]
        advice = held[0].stderr.readline()
        assert 'it uses ~/tables/legs, which is not exported' in advice and '--save-export write ~/tables' in advice
        held += [site.start(site.shell, '-c', script) for script in ['sh private', 'echo 4 | rev | cat'] * 4]
        for _ in range(5):
            assert site.run(site.shell, '-c', WHERE)[:2] == (0, site.far)
        assert site.run(site.shell, '--with', site.scratch / 'home/tables', '-c', 'sh private; id >&2')[1] == '4\n'
    assert [end(process)[:2] for process in held] == [(0, '4\n')] * 9


def test_a_lost_host_is_reported(site):
    with site.busy():
        process = site.start(site.shell, '-c', f'echo on >&2; [ "$({WHERE})" != "{site.far.strip()}" ] || sleep 600')
        assert process.stderr.readline() == 'on\n'
        site.worker.signal(signal.SIGKILL)
    code, _, errors = end(process)
    assert code == 0 and 'far' in errors and 'lost' in errors and 'on\n' not in errors, errors
    harness.wait_for(lambda: not sleepers())
