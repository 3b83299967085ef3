"""Common mistakes get a message that says what to do, and similar command lines that are right get none."""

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
