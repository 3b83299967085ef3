"""The dashboard, peer-top and peer-jobs show the same counts, states and reasons, and these are true."""
import json
import os
import re

import browser
import harness
import pytest
from harness import wait_for
from http_api import Web, peer
from test_jobs import cluster  # noqa: F401

OPTION = 'because an option such as -j'
REQUESTED = 'because the tasks request more CPUs, memory or GPUs than are left'
CYRILLIC = 'пароль-йцукен'
needs_browser = pytest.mark.skipif(not browser.find(), reason='not installed: chromium')
needs_two_cpus = pytest.mark.skipif(len(os.sched_getaffinity(0)) < 2, reason='needs two CPUs')


class Views:
    """The three views of a cluster."""

    def __init__(self, build, join, web, host=None):
        self.build, self.join, self.web, self.host = build, join, web, host

    def tool(self, name, *options):
        """Return the output with its lines joined, because peer-top wraps long notes."""
        return ' '.join(harness.run(self.build / 'tools' / name, *self.join, *options, host=self.host).stdout.split())

    def job(self, name):
        state = self.web.cluster()
        return next((job for job in state['jobs'] + state['finished']
                     if job.get('description', {}).get('name') == name), {'description': {}})

    def reasons(self, name):
        job = self.job(name)
        return (job.get('why') or job['description'].get('why', ''), self.tool('peer-top', '--once', '--filter', name),
                self.tool('peer-jobs', '--show', name))

    def agree(self, name, pattern):
        """Wait until all views give a reason with this pattern, and return their texts."""
        texts = harness.observe(lambda texts: all(re.search(pattern, text) for text in texts),
                                lambda: self.reasons(name))
        assert all(re.search(pattern, text) for text in texts), texts
        return texts


class Page(browser.Browser):
    def visit(self, web, fragment='', width=390):
        self.url = f'http://{web.address}:{web.port}/'
        self.look(width, 844)
        self.open(self.url + fragment)

    def text(self, selector):
        """Return the text that is visible."""
        return self.value(f'[...document.querySelectorAll ({json.dumps(selector)})]'
                          '.filter ((one) => one.checkVisibility ()).map ((one) => one.innerText).join ("\\n")')

    def shows(self, selector, words):
        text = harness.observe(lambda text: words in text, lambda: self.text(selector))
        assert words in text

    def click(self, selector):
        self.value(f'document.querySelector ({json.dumps(selector)}).click ()')

    def enter(self, token):
        self.wait('document.querySelector ("#ask")?.open')
        self.value(f'document.querySelector ("#token").value = {json.dumps(token)}')
        self.click('#ask-yes')


@pytest.fixture(name='lab')
def lab_of(cluster):  # noqa: F811
    cluster.views = Views(cluster.build, cluster.join, cluster.web)
    cluster.local = [cluster.build / 'tools/peer-run', *cluster.join]
    return cluster


@pytest.fixture
def hosts(build, scratch, lan, request):
    """A host whose daemon has a slot for each CPU, and a second host without a daemon."""
    here, there = lan.host(), lan.host()
    key = '--key', scratch / 'key'
    harness.run(build / 'tools/peerd', '--new-key', key[1])

    def start(name, *words, host=here):
        process = harness.start(build / 'tools/peer-run', *views.join, '--job-name', name, *words, host=host,
                                cwd=scratch)
        request.addfinalizer(process.wait)
        request.addfinalizer(process.terminate)

    with peer(build, scratch, 'own', *key, '--listen', f'tcp://{here.address}:*', host=here, slots=None) as own:
        views = Views(build, [*key, '--cluster', 'none', '--join', own.address], Web(own), here)
        views.start, views.there = start, there
        yield views


def sleeps(n):
    return '--', 'sleep', '{}', ':::', *[600] * n


def assert_one_runs(views):
    views.agree('serial', rf'idle slots: \d+, {OPTION}')
    wait_for(lambda: {'running': 1, 'queued': 19}.items() <= views.job('serial')['description'].items())
    wait_for(lambda: ' 0/20 0% 1 19 ' in views.tool('peer-top', '--once'))
    wait_for(lambda: 'tasks: 1 running, 19 queued' in views.tool('peer-jobs', '--show', 'serial'))


# ---- slots and their reasons ----------------------------------------------------------------------------

def test_commands_that_wait_for_their_turn_in_a_slot_are_not_running(lab):
    lab.start(*lab.local, '--job-name', 'serial', '-j', 1, *sleeps(20))
    assert_one_runs(lab.views)


@needs_two_cpus
def test_an_option_that_leaves_the_own_daemon_idle_is_the_reason(hosts):
    hosts.start('serial', '-j', 1, *sleeps(20))
    assert_one_runs(hosts)
    state = hosts.web.cluster()
    assert (state['slots_used'], state['slots']) == (1, max(host['slots'] for host in state['hosts']))


def test_two_runs_of_one_host_use_no_more_than_all_slots(hosts):
    n = wait_for(lambda: hosts.web.cluster()['slots'])
    for name in 'left', 'right':
        hosts.start(name, *sleeps(2 * n))
    wait_for(lambda: [hosts.job(name)['description'].get('running') for name in ('left', 'right')] == [n, n])
    state = harness.observe(lambda state: sum(host['slots_used'] for host in state['hosts']) >= 2 * n,
                            hosts.web.cluster)
    assert (state['slots_used'], state['slots']) == (n, n)
    assert f'slots busy: {n} of {n};' in hosts.tool('peer-top', '--once')


def test_a_job_whose_own_tasks_reserve_the_cpus_does_not_blame_other_work(lab):
    """Both daemons reserve from the same two CPUs, so one of them stays idle."""
    lab.start(*lab.submit, '--job-name', 'wide', '--cpus', 2, *sleeps(20))
    assert not any('busy with' in text or 'more, because' in text
                   for text in lab.views.agree('wide', f'idle slots: 2, {REQUESTED}(?!;)'))


def test_the_job_that_keeps_the_hosts_busy_is_named(lab):
    lab.queue('hog', 20)
    with (lab.scratch / 'said').open('w') as log:
        lab.start(*lab.submit, '--job-name', 'patient', '--cpus', 2, *sleeps(20), stderr=log,
                  env={**harness.ENVIRONMENT, harness.FIXED: ''})  # so that peer-run reports the wait after 10 s
    lab.views.agree('patient', r"idle slots: 4, because hosts are busy .*; the slots are used by 'hog' of \w+")
    lab.views.agree('hog', 'queued tasks: 13, because all slots that the job can use are busy')
    wait_for(lambda: 'commands wait: idle slots: 4, because hosts are busy' in (lab.scratch / 'said').read_text())


def test_the_reason_of_a_submitter_that_takes_no_connections_is_shown(hosts):
    hosts.start('far', '--not-here', *sleeps(5000), host=hosts.there)
    hosts.agree('far', r'queued tasks: \d+, because all slots')


# ---- stragglers -----------------------------------------------------------------------------------------

@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_a_command_that_hangs_is_marked_and_leaves_no_estimate(lab, option):
    lab.start(*lab.submit, '--job-name', 'plates', *option, '--', 'sleep', ':::', *[0] * 39, 600)
    job = wait_for(lambda: (job := lab.views.job('plates'))['description'].get('longest', [{}])[0].get('straggler')
                   and job)
    assert 'left_ms' not in job and job['description']['longest'][0]['number'] == 40
    top = lab.top(r'^plates +#40 .* straggler +600$')
    assert 'LEFT' not in top and 'because' not in top and not re.search(r'\d{4} ms', top)
    assert re.search(r'task 40 on \w+ for \d+ s \(straggler\): 600', lab.listed('--show', 'plates'))
    if browser.find():
        with Page() as page:
            page.visit(lab.web)
            page.shows('#jobs .end', '#40 is a straggler')
            page.shows('.longest', '#40 · straggler')


# ---- failed jobs ----------------------------------------------------------------------------------------

def assert_failed(lab, name, pattern):
    why, top, jobs = lab.views.agree(name, pattern)
    assert lab.views.job(name)['state'] == 'failed' and f'{name} failed' in top and ' 0 failed' in jobs
    if browser.find():
        with Page() as page:
            page.visit(lab.web)
            page.shows('#finished .why', why)
            assert page.text('#finished .end') == 'failed'


def test_a_job_that_matches_no_host_has_its_reason(lab):
    lab.run('picky', '--need', 'name=nobody', '--', 'true', ':::', 1)
    assert_failed(lab, 'picky', "--need 'name=nobody' matches no host")
    assert 'matches no host' in lab.listed('--all')


def test_the_job_of_a_killed_submitter_has_its_reason(lab):
    lab.queue('orphan', 10).kill()
    assert_failed(lab, 'orphan', r'its submitter \S+ has stopped responding: it was killed')


@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_a_job_whose_commands_all_fail_has_failed(lab, option):
    lab.run('hopeless', *option, '--', 'exit {}', ':::', 3, 4)
    assert_failed(lab, 'hopeless', 'all tasks have failed')
    assert [job['state'] for job in json.loads(lab.listed('--all', '--json'))['jobs']] == ['failed']
    failures = json.loads(lab.web.ask('/api/v1/cluster')[1])['failures']
    assert sorted(one['message'] for one in failures) == ['exit code 3 (#1)', 'exit code 4 (#2)']


def test_a_job_is_not_listed_as_running_after_its_end(lab):
    """The server keeps the last answer of the submitter for some seconds after it has gone."""
    process = lab.queue('brief', 10)
    process.terminate()
    process.wait(timeout=harness.TIMEOUT_S)
    lab.top('^brief +cancelled')
    number = lab.web.cluster()['number']
    for _ in range(2):  # the first state may come from a round that began earlier
        state = json.loads(lab.web.ask(f'/api/v1/cluster?after={number}')[1])
        number = state['number']
    assert not state['jobs'] and len(state['finished']) == 1


# ---- texts and searches ---------------------------------------------------------------------------------

@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_cuts_keep_whole_characters(lab, option):
    inputs = ['x' * n + '計' * 700 for n in range(3)]
    lab.run('noisy', *option, '--', 'printf %s {} >&2; exit 1', ':::', *inputs)
    lab.start(*lab.submit, '--job-name', 'long', *option, '--', 'sleep 600; : {}', ':::', *inputs)
    shown = wait_for(lambda: (text := lab.listed('--show', 'long')).count('計\n') >= 3 and text)
    lab.job('noisy', 'finished')
    shown += lab.listed('--show', 'noisy') + ''.join(one['message'] for one in lab.web.cluster()['failures'])
    assert '| 計' in shown and '計 (#' in shown and not re.search(r'\?計|計\?', shown)


def test_a_job_is_found_by_the_hosts_that_run_it(lab):
    for name, host in ('north', 'first'), ('south', 'second'):
        lab.start(*lab.submit, '--job-name', name, '--need', f'name={host}', *sleeps(1))
        lab.job(name, running=1)
    assert not re.search('^north ', lab.top('^south +', '--filter', 'second'), re.M)
    if browser.find():
        with Page() as page:
            page.visit(lab.web)
            page.shows('#jobs', 'north')
            page.value('document.querySelector ("#find").value = "second"')
            wait_for(lambda: page.text('#jobs h3') == 'south')


# ---- the dashboard --------------------------------------------------------------------------------------

@needs_browser
def test_any_of_13_jobs_can_be_opened(lab):
    lab.queue('job0', 10)
    for number in range(1, 13):
        lab.run(f'job{number}', '--detach', '--at', '+1h', '--', 'true', ':::', 1)
    with Page() as page:
        page.visit(lab.web)
        page.wait('document.querySelectorAll ("#jobs > li").length === 13')
        assert not page.text('#jobs .why')
        page.value('document.querySelectorAll ("#jobs .opener").forEach ((one) => one.click ())')
        page.shows('#jobs .longest', 'Longest running')
        page.shows('#jobs .why', 'queued tasks: 3')
        wait_for(lambda: page.text('#jobs .why').count('waits for its start time') == 12)
        assert page.value('document.documentElement.scrollWidth') <= 390 and not page.said


@needs_browser
def test_a_mistyped_token_is_only_wrong(lab):
    process = lab.queue('victim', 10)
    with Page() as page:
        page.visit(lab.web)
        page.shows('#jobs', 'victim')
        for button in '#jobs .job-head button', '#reveal':
            page.click(button)
            page.enter(CYRILLIC)
            page.shows('#ask-error', 'wrong token')
            page.click('#ask-no')
        page.click('#jobs .job-head button')
        page.enter(lab.web.token_file.read_text().strip())
        process.wait(timeout=harness.TIMEOUT_S)
        page.shows('#finished', 'victim')
        assert not page.said


@needs_browser
@pytest.mark.parametrize('wrong', [CYRILLIC, '100%'])
def test_a_link_gives_its_token_to_an_open_tab(lab, wrong):
    with Page() as page:
        page.visit(lab.web, f'#token={wrong}')
        page.shows('#problem', 'wrong token')
        page.shows('#reveal', 'Show details')
        page.value('window.isSameTab = true')
        page.open(f'{page.url}#token={lab.web.token_file.read_text().strip()}')
        wait_for(lambda: not page.text('#reveal, #problem'))
        assert page.value('window.isSameTab && !location.hash') and not page.said


@needs_browser
@pytest.mark.parametrize('declines', [False, True])
def test_a_link_opens_a_dashboard_that_has_refused_the_tab(build, scratch, lan, declines):
    host = lan.host()
    with peer(build, scratch, 'closed', http=f'{host.address}:*', host=host) as daemon, Page(host) as page:
        web = Web(daemon)
        page.visit(web)
        page.enter(CYRILLIC)
        page.shows('#ask-error', 'wrong token')
        if declines:
            page.click('#ask-no')
        page.open(f'{page.url}#token={web.token_file.read_text().strip()}')
        page.shows('#hosts', 'closed')
        assert not page.value('document.querySelector ("#ask").open') and not page.said


@needs_browser
def test_the_inputs_of_later_tasks_are_shown_at_full_width(lab, scratch):
    later = 'later/' + 'directory/' * 18
    lab.start(*lab.submit, '--shared', scratch, '--branch-number', 1, '--',
              'until test -e go && test {} = early; do sleep 0.1; done', ':::', 'early', later)
    with Page() as page:
        page.visit(lab.web, f'#token={lab.web.token_file.read_text().strip()}')
        page.shows('.longest', '#1')
        page.click('.longest button')
        page.shows('.longest', 'early')
        (scratch / 'go').touch()
        page.shows('.longest', later)
        assert page.value('document.querySelector (".longest td:last-child").clientWidth') > 300
        assert page.value('document.documentElement.scrollWidth') <= 390 and not page.said
