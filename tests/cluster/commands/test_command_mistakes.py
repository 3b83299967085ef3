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
