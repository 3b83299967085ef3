"""Running, failing and finished jobs in peer-top, the dashboard, the HTTP API and the metrics."""
import contextlib
import json
import os
import pathlib
import re
import subprocess
import sys
import unicodedata

import browser
import harness
import pytest
from harness import wait_for
from http_api import Web, peer

SOURCE = pathlib.Path(__file__).resolve().parents[3]
FAILS = 'echo "<b>secret-$((6 * 7))</b>" >&2; exit {}'
SWEEP = '''
import sys
from peerexecutor import PeerExecutor

def simulate(rate):
    raise ValueError(f'<b>secret-{rate}</b>')

if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        print(type(pool.submit(simulate, 42).exception()).__name__, flush=True)
        sys.stdin.read()
'''


class Cluster:
    """Two daemons with a key, two slots each, and --http."""

    def __init__(self, build, scratch, stack, *options):
        self.build, self.scratch, self.stack = build, scratch, stack
        key = ['--key', scratch / 'key']
        harness.run(build / 'tools/peerd', '--new-key', key[1])
        first = stack.enter_context(peer(build, scratch, 'first', *key, *options, slots=2))
        second = stack.enter_context(peer(build, scratch, 'second', *key, *options, '--join', first.address, slots=2))
        self.webs = Web(first), Web(second)
        self.web = self.webs[0]
        self.join = [*key, '--cluster', 'none', '--join', first.address]
        self.submit = [build / 'tools/peer-run', *self.join, '--not-here']

    def start(self, *words, **more):
        process = self.stack.enter_context(harness.start(*words, cwd=self.scratch, stdin=subprocess.PIPE, **more))
        self.stack.callback(process.terminate)
        return process

    def run(self, name, *words):
        return harness.run(*self.submit, '--job-name', name, *words, cwd=self.scratch)

    def queue(self, name, n):
        """Start a job of which three commands finish, four run, and the others wait."""
        process = self.start(*self.submit, '--job-name', name, '--', 'sleep', ':::', 0, 0, 0, *[600] * (n - 3))
        self.job(name, done=3, running=4)
        return process

    def job(self, name, among='jobs', **counts):
        wanted = {'name': name, **counts}
        return wait_for(lambda: [job for job in self.web.cluster()[among]
                                 if wanted.items() <= job.get('description', {}).items()])[0]

    def listed(self, *options):
        return wait_for(lambda: harness.run(self.build / 'tools/peer-jobs', *self.join, *options).stdout)

    def top(self, pattern, *options):
        """Wait until peer-top prints a line with the pattern. Return all text."""
        text = harness.observe(lambda text: re.search(pattern, text, re.M), lambda: harness.run(
            self.build / 'tools/peer-top', '--once', *self.join, *options).stdout)
        assert re.search(pattern, text, re.M), text
        widths = [sum(1 + (unicodedata.east_asian_width(letter) == 'W') for letter in line)
                  for line in text.splitlines()]
        assert max(widths) <= 80, text
        return text


@pytest.fixture
def cluster(build, scratch):
    with contextlib.ExitStack() as stack:
        yield Cluster(build, scratch, stack)


def backlog(web):
    return int(re.search(r'^peerexec_tasks_queued (\d+)$', web.ask('/metrics')[1], re.M)[1])


def test_a_long_list_has_its_true_progress_and_is_counted_once(cluster):
    name = '計算' * 9
    process = cluster.queue(name, 1000)
    cluster.top(r'^計.* running .* 3/1000 +0% +4 +993 ')
    assert cluster.job(name)['left_ms'] > 0
    wait_for(lambda: backlog(cluster.webs[1]) == 993)
    assert backlog(cluster.webs[0]) == 0
    process.kill()
    wait_for(lambda: backlog(cluster.webs[1]) == 0)


def test_open_input_gives_no_percentage(cluster):
    process = cluster.start(*cluster.submit, '--', 'sleep')
    os.write(process.stdin.fileno(), b'0\n0\n600\n')
    assert 'left_ms' not in cluster.job('sleep', done=2, total=None)
    assert not re.search(r'\d%|LEFT', cluster.top(r'^sleep .* running .* 2/\?'))
    process.stdin.close()
    cluster.top(r'^sleep .* 2/3 +66%')


def test_subtasks_keep_their_released_estimate_only_in_the_api(cluster, build):
    cluster.start(build / 'tools/peer-run', *cluster.join, '--slots', 1, build / 'examples/bogosity.so', 'tree',
                  '--width 10000 --depth 1 --sleep 200')
    wait_for(lambda: cluster.job('bogosity.tree', total=None).get('left_ms'))
    assert 'LEFT' not in cluster.top(r'^bogosity.* running .* [1-9]\d*/\?')


def test_a_job_that_moves_to_another_peer_has_not_finished(cluster, build):
    def finished():
        peers = json.loads(harness.run(build / 'tools/peer-top', '--once', '--json', *cluster.join).stdout or '[]')
        return {(job['description']['name'], job['state'])
                for one in peers for job in one.get('activity', {}).get('finished', [])}

    _, job = [cluster.run(name, '--detach', '--at', '+1h', '--', 'true', ':::', 1).stdout.strip()
              for name in ('moved', 'dropped')]
    harness.run(build / 'tools/peer-run', *cluster.join, '--cancel', job, check=True)
    assert wait_for(finished) == {('dropped', 'cancelled')}


@pytest.mark.parametrize('options', [(), ('--detach',)])
def test_the_output_of_a_failure_outlives_its_submitter_and_needs_the_token(cluster, options):
    cluster.run('broken', *options, '--', FAILS, ':::', 0, 7)
    job = cluster.job('broken', 'finished', done=2, failed=1)
    assert job['state'] == 'done'
    shown = cluster.listed('--show', 'broken')
    assert shown.count('done, 1 failed\n') == 1 and '| <b>secret-42</b>' in shown and ' 0.0 MiB' not in shown
    wait_for(lambda: len(json.loads(cluster.listed('--all', '--json'))['jobs']) == 1)
    state = cluster.web.cluster()
    assert [(one['job_name'], one['number']) for one in state['failures']] == [('broken', 2)]
    assert 'secret-42' not in json.dumps(state) + cluster.top('exit code 7')
    url = f'/api/v1/jobs/{job["id"]}/errors'
    assert cluster.web.ask(url)[0] == 401
    wait_for(lambda: 'secret-42' in cluster.web.ask(url, **cluster.web.token)[1])
    cluster.top('^  <b>secret-42</b>$', '--errors')


def test_a_silent_failure_does_not_ask_for_the_key(cluster):
    cluster.run('silent', '--', 'false', ':::', 1)
    assert 'key' not in cluster.top('no standard error was recorded', '--errors')


def test_cancelled_commands_have_not_failed(cluster, build):
    job = cluster.run('stopped', '--detach', '--cpus', 2, '--', 'sleep', ':::', 600, 600, 600).stdout.strip()
    wait_for(lambda: cluster.job('stopped')['description']['running'])
    harness.run(build / 'tools/peer-run', *cluster.join, '--cancel', job, check=True)
    ended = cluster.job('stopped', 'finished')['description']
    assert (ended['done'], ended['failed'], ended['errors']) == (0, 0, [])


def test_a_job_that_fits_no_host_says_so(cluster):
    cluster.run('big', '--detach', '--memory', '900000G', '--', 'echo', ':::', 1)
    cluster.job('big', 'finished', done=0, failed=0)
    shown = cluster.listed('--show', 'big')
    assert '  error: ' in shown and 'cancelled' not in shown


def test_jobs_that_peers_leave_out_are_counted_once(cluster):
    for _ in range(130):
        assert cluster.run('later', '--detach', '--at', '+1h', '--', 'true', ':::', 1).returncode == 0
    wait_for(lambda: (state := cluster.web.cluster())['jobs_cut'] == 130 - len(state['jobs']) > 0)


def test_without_a_key_other_hosts_get_no_output(build, scratch, lan):
    here, there = lan.host(), lan.host()
    with peer(build, scratch, 'open', '--listen', f'tcp://{here.address}:*', host=here, http=None) as daemon:
        def errors(host):
            return harness.run(build / 'tools/peer-top', '--errors', '--join', daemon.address, host=host).stdout

        harness.run(build / 'tools/peer-run', '--join', daemon.address, '--', FAILS, ':::', 7, host=here, cwd=scratch)
        wait_for(lambda: 'secret-42' in errors(here))
        assert 'secret-42' not in wait_for(lambda: 'exit code 7' in (text := errors(there)) and text)
        show = build / 'tools/peer-jobs', '--show', 'echo', '--join', daemon.address
        shown = wait_for(lambda: harness.run(*show, host=there).stdout)
        assert 'exit code 7' in shown and 'secret-42' not in shown


def test_usage_is_the_commands_own_and_small_jobs_do_not_displace_it(cluster):
    cluster.run('large', '--', 'dd if=/dev/zero of=/dev/null count=1 bs={}', ':::', '100M', 1)
    for _ in range(33):
        cluster.run('small', '--', 'true', ':::', 1)
    cluster.run('last', '--', 'true', ':::', 1)
    assert cluster.job('last', 'finished')['description']['memory_max_bytes'] == 0
    task = cluster.job('large', 'finished')['description']['heaviest'][0]
    assert task['number'] == 1 and task['cpu_ms'] > 0 and 100 << 20 <= task['memory_bytes'] < 110 << 20
    cluster.top(r'^large +done .* 2/2 .* 10\dM$')


def test_hosts_show_reservations(cluster):
    cluster.start(*cluster.submit, '--cpus', 2, '--memory', '300M', '--', 'sleep', ':::', 600)
    cluster.top(r'^(first|second) .* 2/2 +2 of 2 +300M of ')
    wait_for(lambda: sum(host['resources']['memory_bytes']['reserved']
                         for host in cluster.web.cluster()['hosts']) == 300 << 20)


@pytest.mark.skipif(not browser.find(), reason='not installed: chromium')
def test_the_dashboard_with_10000_commands_and_a_failing_call(cluster, build, scratch):
    (scratch / 'sweep.py').write_text(SWEEP)
    script = cluster.start(sys.executable, 'sweep.py', *cluster.submit[1:], stdout=subprocess.PIPE, env={
        **harness.ENVIRONMENT, 'PATH': f'{build}/tools:{os.environ["PATH"]}', 'PYTHONPATH': f'{SOURCE}/tools/python'})
    assert script.stdout.readline() == 'ValueError\n'
    cluster.top('ValueError')
    commands = cluster.queue('render', 10007)
    with browser.Browser() as page:
        def shows(selector, text):
            page.wait(f'document.querySelector ("{selector}")?.textContent.includes ("{text}")')

        def colours(selector):
            return page.value(f'Object.fromEntries ([...document.querySelectorAll ("{selector} .kind")]'
                              '.map ((one) => [one.textContent, one.firstChild.className]))')

        page.look()
        page.open(f'http://127.0.0.1:{cluster.web.port}/')
        shows('#jobs', '3 of 10,007 (0 %) · 4 running · 10,000 queued')
        shows('#jobs', '1 done · total unknown · 1 failed')
        shows('#legend', 'render')
        before = colours('#jobs')
        assert len(set(before.values())) == 2 and colours('#legend')['render'] == before['render']

        shows('#failures', 'ValueError')
        page.value('document.querySelector ("#failures summary").click ()')
        page.wait('document.querySelector ("#ask").open')
        assert 'secret-42' not in page.value('document.body.textContent')
        page.value(f'document.querySelector ("#token").value = "{cluster.web.token_file.read_text().strip()}";'
                   'document.querySelector ("#ask-yes").click ()')
        shows('#failures pre', 'in simulate')
        shows('#failures pre', 'ValueError: <b>secret-42</b>')
        page.look(390, 844)
        assert page.value('document.documentElement.scrollWidth') <= 390

        commands.terminate()
        script.stdin.close()
        script.wait(timeout=harness.TIMEOUT_S)
        page.wait('document.querySelectorAll ("#finished > li").length === 2')
        assert colours('#finished') == before
        assert not page.said
