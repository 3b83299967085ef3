"""Without the token, the dashboard and its API show no argument, input, message or output of any kind of job."""
import json
import re

import pytest

SECRET = 'hunter4711'
TOKEN = 'the-token-of-this-dashboard'
GET = '''#!/bin/bash
exec 3<>/dev/tcp/127.0.0.1/8080
printf 'GET %s HTTP/1.0\\r\\n%s\\r\\n\\r\\n' "$1" "${2:+Authorization: Bearer }${2:-Accept: */*}" >&3
sed '1,/^\\r$/d' <&3
'''
FETCH = '#!/bin/sh\nattend 1\necho "cannot log in with $*" >&2\nexit 3\n'
CALLS = '''import subprocess, sys
from peerexecutor import PeerExecutor

def log_in(password):
    subprocess.run(['attend', '1'])
    raise ValueError(password)

if __name__ == '__main__':
    with PeerExecutor('--not-here') as pool:
        pool.submit(log_in, sys.argv[1]).exception()
'''
TASKS = '''#include <peerexec/peerexec.h>
#include <stdio.h>

typedef struct order {
    char action, password[32];
} order;

PX_TYPED_TASK (log_in, order, int)
static px_err log_in (px_task *task, const order *given, int *result)
{
    char shown[64];
    snprintf (shown, sizeof shown, "exit code 3 for %s (#1)", given->password);
    if (given->action == 'c')
        return px_task_cannot (task, "no account %s", given->password);
    if (given->action == 'f')
        return px_task_fail (task, "wrong password %s", given->password);
    px_task_show_failure (task, shown);
    *result = 0;
    return PX_OK;
}

static int run (px_peer *peer, int argc, char **argv)
{
    order given = {.action = *argv[1]};
    int result;
    snprintf (given.password, sizeof given.password, "%s", argv[2]);
    return PX_MAP (peer, log_in, &given, 1, &result);
}
PX_PROGRAM ("tasks", run)
'''


class Dashboard:
    """That of a new worker, as bob sees it on that host."""

    def __init__(self, cluster):
        self.cluster, self.host, self.number = cluster, cluster.add_worker(), 0
        self.host.put('alice', 'home/alice/token', TOKEN, 0o600)
        self.host.put('bob', 'home/bob/get', GET, 0o755)
        self.host.options = '--http', '127.0.0.1:8080', '--http-token', 'token'
        self.host.restart()
        cluster.wait_for(lambda: 'dashboard and metrics at' in self.host.daemon.errors)
        cluster.put('fetch', FETCH)

    def get(self, route, token=''):
        return self.cluster.run('./get', route, token, on=self.host, user='bob').output

    def routes(self, token):
        """Return the text of all routes. Fail if the secret is in any of them without the token."""
        state = json.loads(self.get('/api/v1/cluster', token))
        assert state['redacted'] == (token != TOKEN)
        texts = [json.dumps(state), self.get('/metrics', token)]
        assert 'peerexec_info' in texts[1]
        for job in state['jobs'] + state['finished']:
            texts += [self.get(f'/api/v1/jobs/{job["id"]}/{route}', token) for route in ('errors', 'running')]
        assert token == TOKEN or SECRET not in ''.join(texts), texts
        return '\n'.join(texts)

    def shows_only_with_the_token(self, pattern):
        """Look at each new state until a route shows the pattern. Return the state without the token."""
        def is_shown():
            self.number = json.loads(self.get(f'/api/v1/cluster?after={self.number}'))['number']
            is_there = re.search(pattern, self.routes(TOKEN))
            self.routes('')
            return is_there

        self.cluster.wait_for(is_shown)
        self.routes(TOKEN.upper())
        return json.loads(self.get('/api/v1/cluster'))


@pytest.fixture
def dashboard(cluster):
    return Dashboard(cluster)


@pytest.mark.parametrize('name, words', [
    ('fetch', ['--', './fetch', f'--password={SECRET}', '{}', ':::', SECRET]),
    ('fetch', ['--', f'./fetch>/tmp/{SECRET} {{}}', ':::', SECRET]),
    ('commands', ['--', ':::', f'./fetch {SECRET}']),
    ('fetch', ['--detach', '--', 'env', f'WORD={SECRET}', './fetch', ':::', SECRET]),
    ('fetch', ['--every', '1h', '--', './fetch', ':::', SECRET])],
    ids=['words', 'shell', 'inputs', 'detached', 'periodic'])
def test_a_command(cluster, dashboard, name, words):
    cluster.start('peer-run', '--not-here', *words)
    cluster.held()
    state = dashboard.shows_only_with_the_token(f'"input":"[^"]*{SECRET}')
    assert {job['description']['name'] for job in state['jobs']} == {name}
    cluster.release_all()
    dashboard.shows_only_with_the_token(f'cannot log in with [^"]*{SECRET}')
    state = dashboard.shows_only_with_the_token(f'exit code 3: [^"]*{SECRET}')
    assert {failure['message'] for failure in state['failures']} == {'exit code 3 (#1)'}


def test_a_python_call(cluster, dashboard):
    cluster.put('calls.py', CALLS)
    cluster.start('python3', 'calls.py', SECRET)
    cluster.held()
    dashboard.shows_only_with_the_token(f'"input":"[^"]*{SECRET}')
    cluster.release_all()
    state = dashboard.shows_only_with_the_token(f'(?s)"message": "ValueError.*ValueError: {SECRET}')
    assert [failure['message'] for failure in state['failures']] == ['ValueError (#1)']


def test_a_recipe_of_make(cluster, dashboard):
    cluster.put('Makefile', f'all: a b\na b:\n\t./fetch {SECRET} $@\n')
    cluster.start('make', '-j', 2, 'SHELL=peer-sh -j 1', f'WORD={SECRET}')
    cluster.held(on=dashboard.host)
    dashboard.shows_only_with_the_token('"name": "fetch"')
    cluster.release_all()
    dashboard.shows_only_with_the_token(f'exit code 3: [^"]*{SECRET}')


@pytest.mark.parametrize('action, pattern', [('fail', '"message": "[^"]*wrong password'),
                                             ('show', '"message": "exit code 3 for'),
                                             ('cannot', '"(bystanders|unused)": "[^"]*no account')],
                         ids=['fails', 'shows', 'cannot'])
def test_a_task_in_c(cluster, cluster_prefix, dashboard, action, pattern):
    cluster.put('tasks.c', TASKS)
    built = cluster.run('cc', '-o', 'tasks', 'tasks.c', '-lpeerexec')
    assert built.code == 0, built.errors
    libdir = next(cluster_prefix.rglob('libpeerexec.so')).parent.relative_to(cluster_prefix)
    cluster.start('./tasks', '--px-not-here', action, SECRET, LD_LIBRARY_PATH=f'/usr/local/{libdir}')
    dashboard.shows_only_with_the_token(f'{pattern}[^"]*{SECRET}')
