"""Common mistakes get a message that says what to do, and similar command lines that are right get none."""

import re
import shutil

import pytest

from test_shell import alone, site  # noqa: F401

LOCAL = 'peer-run --cluster none'


def typed(user, build, line):
    user.user['env']['PATH'] = f'{build}/tools:/usr/bin:/bin'
    return user.run('sh', '-c', line)


@pytest.fixture
def local(alone, build):  # noqa: F811
    return lambda line: typed(alone, build, line)


@pytest.fixture
def remote(site, build):  # noqa: F811
    """Run a line in which $REMOTE is a peer-run that uses only the remote host."""
    site.user['env']['REMOTE'] = f'peer-run --key {site.scratch}/key --join {site.worker.address} --not-here'
    return lambda line: typed(site, build, line)


# ---- columns ----

@pytest.mark.parametrize('words', ['--csv -- echo {name}', "--colsep , -- 'echo {1} > {name.}.txt'",
                                   '--csv --tagstring {name} -- echo {1}'])
def test_a_name_without_a_header_is_reported(local, words):
    table = f"printf 'name,age\\nDoe,37\\n' | {LOCAL}"
    code, _, errors = local(f'{table} {words}')
    assert code == 0 and '{name} is passed as literal text' in errors and 'add --header :' in errors
    assert local(f'{table} --header : {words}')[::2] == (0, '')


def test_braces_of_code_need_no_header(local):
    assert local(f"echo a,b | {LOCAL} --csv -- 'echo {{2}} ${{none}} | awk {{print}}'") == (0, 'b\n', '')


# ---- options ----

@pytest.mark.parametrize('words, message', [
    ('gzip {} -S lab1 ::: a', "'-S' is taken as an argument"),
    ('gzip -S me@lab1,lab2 {} ::: a', "'-S' is taken as an"),
    ('gzip {} --joblog log ::: a', "'--joblog' is taken as an a"), ('gzip ::: a -S lab1', "'-S' is taken as an input"),
    ('gzip ::: a b -j4', "'-j4' is taken as an input"), ('gzip ::: a --retries=2', "'--retries=2' is taken as an i")])
def test_an_option_after_the_command_is_reported(local, words, message):
    code, output, errors = local(f'{LOCAL} --dry-run -- {words}')
    assert code == 0 and output.startswith('gzip ') and message in errors and 'move it in front of --' in errors


@pytest.mark.parametrize('words', [
    '-- sort -S 1G {} ::: a', '-- bowtie2 -U {} -S out.sam ::: a', '-- gcc -S {} ::: a', '-- gcc a.c ::: -c -S',
    '-- git log -S word {} ::: a', '-- make -j 4 {} ::: a', '-q -- gzip {} -S gz ::: a', '-k grep -- x {} ::: a',
    '-- absent -- {} ::: a', '-S lab1 grep -e x -- {} ::: a', '-- sh -c true ::: a', '-k echo ::: a -- b',
    '-- echo ::: a -n b'])
def test_options_of_the_program_are_not_reported(local, words):
    assert local(f'peer-run --dry-run {words}')[::2] == (0, '')


@pytest.mark.parametrize('options, advice', [('-S lab1 lab2', 'Separate hosts with commas'),
                                             ('--sshlogin=lab1 lab2 lab3 -k', 'Separate hosts with commas'),
                                             ('--env A lab2', 'repeat the option')])
def test_a_second_value_is_an_error(local, options, advice):
    code, output, errors = local(f'echo old > log; peer-run --dry-run --joblog log {options} -- echo ::: a')
    assert (code, output) == (255, '') and "'lab2' stands before --" in errors and advice in errors
    assert local('cat log')[1] == 'old\n'


def test_a_second_host_with_the_name_of_a_program_gets_a_warning(local):
    code, output, errors = local('peer-run --dry-run -S lab1 cat -- {} ::: a')
    assert (code, output) == (0, 'cat -- a\n') and 'Separate hosts with commas' in errors


@pytest.mark.parametrize('settings, advice', [
    *((f"SHELL='peer-run{more}'", 'make -j 64 SHELL=peer-sh') for more in ('', ' -j 4', ' --', ' -S lab1 --')),
    ("SHELL=peer-run .SHELLFLAGS='-eu -o pipefail -c'", 'make -j 64 SHELL=peer-sh'),
    *((f"SHELL='peer-sh {more}'", 'peer-up --ssh lab1 -- make') for more in ('-S lab1', '-Slab1', '-j 2 -S a,b'))])
def test_a_wrong_shell_of_make_names_the_right_one(local, settings, advice):
    code, output, errors = local(f"printf 'all:\\n\\techo ran\\n' > Makefile; make -s {settings}")
    assert (code, output) == (2, '') and advice in errors


# ---- line ends ----

def write_script(user, text):
    (user.work / 'job').write_bytes(text.replace('\n', '\r\n').encode())
    (user.work / 'job').chmod(0o755)


def follow_line_end_advice(run, line):
    errors = run(line)[2]
    assert errors.count('job has Windows line ends (CRLF)') == 1, errors
    assert run(re.search('convert it, run: (.*)', errors)[1])[0] == 0
    code, output, errors = run(line)
    assert (code, set(output.split('\n')), errors) == (0, {'ran', ''}, '')


@pytest.mark.parametrize('head, line', [
    ('#!/bin/sh', f'{LOCAL} -- ./job ::: a b'), ('#!/usr/bin/env bash', f"{LOCAL} -- 'nice ./job {{}} | cat' ::: a"),
    ('# no interpreter', f'{LOCAL} -- bash job ::: a'), ('#!/bin/sh', f'{LOCAL} -- ::: ./job ./job'),
    ('#!/bin/sh', f'PATH=$PATH:$PWD {LOCAL} -- job ::: a'), ('#!/bin/sh', 'peer-sh --cluster none -c ./job'),
    ('#!/bin/sh', 'peer-sh --cluster none --exec ./job')])
def test_crlf_in_a_local_script_is_reported(alone, local, head, line):  # noqa: F811
    write_script(alone, f'{head}\necho ran\n')
    follow_line_end_advice(local, line)


@pytest.mark.parametrize('words', ['./job ::: a b', '{} ::: ./job'])
def test_crlf_in_a_remote_script_is_reported(site, remote, words):  # noqa: F811
    write_script(site, '#!/bin/sh\necho ran\n')
    follow_line_end_advice(remote, f'$REMOTE -- {words}')


def test_harmless_crlf_is_not_reported(alone, local):  # noqa: F811
    write_script(alone, '#!/usr/bin/python3\nprint("ran")\n')
    assert local(f'{LOCAL} -- python3 job ::: a; {LOCAL} -- grep -c ran job ::: job') == (0, 'ran\njob:1\njob:1\n', '')


# ---- remote commands ----

@pytest.mark.parametrize('options', ['', '--copy'])
def test_a_return_pattern_without_a_match_is_reported(remote, options):
    command = "-- 'mkdir -p made; echo > made/{#}; echo > {}.out' ::: 'a[1]' b"
    code, _, errors = remote(f"$REMOTE {options} --return '{{}}.txt' --return made {command}")
    assert code == 0 and re.findall("--return '(.*)' matches no file", errors) == ['{}.txt']
    assert remote(f"$REMOTE {options} --return '{{}}.out' {command[:-2]} && ls *.out") == (0, 'a[1].out\n', '')


def test_a_return_pattern_that_only_a_failed_command_matches_is_not_reported(remote):
    assert remote("$REMOTE --return log -- ::: true 'echo failed > log; false'; cat log") == (0, 'failed\n', '')


def test_a_return_pattern_is_reported_once_in_a_long_run(remote):
    code, _, errors = remote("seq 20 | $REMOTE --return '*.txt' -- 'echo > {}.out'")
    assert code == 0 and errors.count("--return '*.txt' matches no file") == 1


def test_a_script_gets_the_index_of_a_job_array(site, remote):  # noqa: F811
    site.write(job='echo $SLURM_ARRAY_TASK_ID $PBS_ARRAY_INDEX $LSB_JOBINDEX\n')
    variables = 'SLURM_ARRAY_TASK_ID=1 PBS_ARRAY_INDEX=2 LSB_JOBINDEX=3 SLURM_JOB_ID=4'
    assert remote(f'{variables} $REMOTE -- sh job ::: a') == (0, '1 2 3\n', '')


def test_a_withheld_variable_of_a_script_is_reported(site, remote):  # noqa: F811
    site.write(job='echo "id=${SLURM_JOB_ID}"\n')
    line = 'SLURM_JOB_ID=4 SLURM_JOB=5 SLURM_NNODES=6 {} -- sh job ::: a b'
    code, output, errors = remote(line.format('$REMOTE'))
    assert (code, output) == (0, 'id=\n' * 2) and errors.count('values: SLURM_JOB_ID; to send yours, add --env') == 1
    for right in '$REMOTE --env SLURM_JOB_ID', LOCAL:
        assert remote(line.format(right)) == (0, 'id=4\n' * 2, '')


BIND = 'mkdir -p ~/bound; mount --bind ~/bound ~/bound; export TMPDIR=~/bound'
TEAM = 'chgrp 50 .; chmod g+s .; export TMPDIR=/dev/shm'
GO = 'go build -buildvcs=false -o'  # the test's directory may be inside a repository


@pytest.mark.parametrize('setup, command', [(BIND, 'sh job'), (BIND, GO), (TEAM, 'sh job')])
def test_a_move_from_a_temporary_directory_gets_advice_that_works(site, remote, setup, command):  # noqa: F811
    if not shutil.which(command.split()[0], path='/usr/bin:/bin'):
        pytest.skip('go is not installed')
    site.write(job='t=$(mktemp); echo > "$t"; mv "$t" $1\n',
               main_go='package main\nfunc main() {}\n', go_mod='module m\n')
    if remote(f"unshare -m sh -ec '{setup}'")[0]:
        pytest.skip('the user may not mount, or change groups')
    code, _, errors = remote(f"unshare -m sh -ec '{setup}; $REMOTE -- {command} ::: out'")
    advised = re.search('create (.*) and set TMPDIR to it', errors)
    assert code == 1 and advised, errors
    site.write(follow=f'{setup}; mkdir {advised[1]}; export TMPDIR={advised[1]}; $REMOTE -- {command} ::: out; ls out')
    assert remote('unshare -m sh -e follow') == (0, 'out\n', '')
