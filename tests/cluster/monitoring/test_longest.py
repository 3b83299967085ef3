"""The monitors name the tasks of a job that have been running longest."""
import json
import os
import re
import sys

import browser
import harness
import pytest
from harness import wait_for
from http_api import peer
from test_jobs import SOURCE, cluster  # noqa: F401

PLATES = [f'plate-{number}' for number in range(1, 41)]
MEASURE = 'case {} in *-37*) sleep 600; esac'
SERVER = 'while read -r line; do [ "$line" != plate-1537 ] || sleep 600; echo; done'
NASTY = b'<img src=x onerror=alert(1)>\x1b[2J\xc2\x9b\xff\v\f\n%s-37' + b'x' * 100000
CLEAN = ('<img src=x onerror=alert(1)>?[2J?????%s-37' + 'x' * 200)[:199]
CALLS = '''
import sys, time
from peerexecutor import PeerExecutor

class Loud:
    def __repr__(self):
        raise SystemExit

def measure(plate, number, _):
    time.sleep(600 if number == 37 else {pause})

if __name__ == '__main__':
    with PeerExecutor(*sys.argv[1:]) as pool:
        numbers = range(1, 41)
        list(pool.map(measure, [f'plate-{{number}}' for number in numbers], numbers, [Loud()] * 40))
'''


@pytest.fixture(name='lab')
def lab_of(cluster):  # noqa: F811
    return cluster


def longest(lab):
    jobs = json.loads(lab.listed('--json'))['jobs']
    return [task for job in jobs for task in (job['description'] or {}).get('longest', [])]


def await_only(lab, *wanted):
    """Wait until all listed attempts have this number and input. Return the oldest one."""
    def is_wanted(tasks):
        return {(task['number'], task.get('input')) for task in tasks} == {wanted}

    tasks = harness.observe(is_wanted, lambda: longest(lab))
    assert is_wanted(tasks), tasks
    return tasks[0]


@pytest.mark.parametrize('option', [(), ('--detach',), ('--shared', '/'), ('--need', 'name=second'), ('--copy',)])
def test_all_monitors_name_the_command_that_hangs(lab, option):
    lab.start(*lab.submit, '--job-name', 'plates', *option, '--', MEASURE, ':::', *PLATES)
    task = await_only(lab, 37, 'plate-37')
    assert task['peer'] in ('first', 'second') and task['run_ms'] >= 1000
    wait_for(lambda: longest(lab)[0]['run_ms'] > task['run_ms'])
    wait_for(lambda: re.search(rf'running: +task 37 on {task["peer"]} for \d+ s \(straggler\): plate-37\n',
                               lab.listed('--show', 'plates')))
    lab.top(rf'^plates +#37 +{task["peer"]} +\d+ s +straggler +plate-37$')
    job = wait_for(lambda: 'longest' in (job := lab.job('plates'))['description'] and job)
    assert job['description']['longest'][0]['number'] == 37 and 'plate-37' not in json.dumps(lab.web.cluster())
    url = f'/api/v1/jobs/{job["id"]}/running'
    assert lab.web.ask(url)[0] == 401
    assert json.loads(lab.web.ask(url, **lab.web.token)[1])['longest'][0]['input'] == 'plate-37'


def test_a_local_command_is_listed_until_its_job_ends(lab, build):
    process = lab.start(build / 'tools/peer-run', *lab.join, '--need', 'name!=first name!=second', '--job-name', 'here',
                        '--', MEASURE, ':::', *PLATES)
    assert await_only(lab, 37, 'plate-37')['peer'] not in ('first', 'second')
    process.terminate()
    assert 'longest' not in lab.job('here', 'finished')['description']


@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_a_retry_keeps_its_number(lab, scratch, option):
    lab.start(*lab.submit, '--shared', scratch, '--retries', 2, *option, '--',
              'case {} in *-37) mkdir tried && exit 1; sleep 600; esac', ':::', *PLATES)
    await_only(lab, 37, 'plate-37')


@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_queued_commands_are_not_listed(lab, option):
    lab.start(*lab.submit, '--cpus', 2, *option, '--', 'sleep', ':::', *[600] * 20)
    wait_for(lambda: (tasks := longest(lab)) and tasks[0]['run_ms'] > 3000)
    peers = [task['peer'] for task in longest(lab)]
    assert len(peers) == len(set(peers))


def test_the_line_that_hangs_in_a_batch(lab):
    lab.start(*lab.submit, '--persistent', '--', 'sh', '-c', SERVER, ':::', *[f'plate-{i}' for i in range(1, 2001)])
    await_only(lab, 1537, 'plate-1537')


@pytest.mark.parametrize('pause', [0.05, 0])
def test_a_python_call_or_its_batch(lab, build, scratch, pause):
    (scratch / 'calls.py').write_text(CALLS.format(pause=pause))
    lab.start(sys.executable, 'calls.py', *lab.submit[1:], env={
        **harness.ENVIRONMENT, 'PATH': f'{build}/tools:{os.environ["PATH"]}', 'PYTHONPATH': f'{SOURCE}/tools/python'})
    if pause:
        await_only(lab, 37, "measure('plate-37', 37, ...)")
    else:
        task = wait_for(lambda: [task for task in longest(lab) if task['number']])[0]
        assert task['number'] <= 37 and task['input'].startswith(f"measure('plate-{task['number']}', ")


@pytest.mark.parametrize('need', ['name=first', 'name!=first name!=second'])
def test_an_item_of_a_map_in_c(lab, build, need):
    lab.start(build / 'tools/peer-run', *lab.join, '--need', need, '--slots', 1, build / 'tests/cluster/work.so',
              'plates', '')
    await_only(lab, 37, '37 hangs on')


def test_a_detached_command_beside_its_root(lab):
    lab.start(*lab.submit, '--detach', '--need', 'name=first', '-j', 1, '--', MEASURE, ':::', *PLATES)
    await_only(lab, 37, 'plate-37')
    wait_for(lambda: longest(lab)[0]['run_ms'] > 3000)


@pytest.mark.parametrize('option', [(), ('--detach',)])
def test_an_input_stays_text(lab, option):
    lab.start(*lab.submit, '--job-name', 'odd', *option, '--', MEASURE, ':::', os.fsdecode(NASTY))
    await_only(lab, 1, CLEAN)
    for text in lab.top('^odd +#1 '), lab.listed('--show', 'odd'):
        assert '?[2J?????%s-37' in text and all(line.isprintable() for line in text.split('\n'))


def test_without_a_key_other_hosts_get_no_input(build, scratch, lan):
    here, there = lan.host(), lan.host()
    with peer(build, scratch, 'open', '--listen', f'tcp://{here.address}:*', host=here, http=None) as daemon:
        harness.run(build / 'tools/peer-run', '--join', daemon.address, '--job-name', 'mine', '--detach', '--', MEASURE,
                    ':::', 'secret-37', host=here, cwd=scratch, check=True)

        def shown(host, tool, *options):
            return harness.run(build / 'tools' / tool, *options, '--join', daemon.address, host=host).stdout

        for words in ('peer-top', '--once'), ('peer-jobs', '--show', 'mine'), ('peer-jobs', '--json'):
            wait_for(lambda: 'secret-37' in shown(here, *words))
            assert 'secret' not in wait_for(lambda: re.search('LONGEST|running: |"longest"',
                                                              text := shown(there, *words)) and text)


def test_another_user_with_the_key_sees_no_input(lab):
    lab.start(*lab.submit, '--job-name', 'mine', '--', MEASURE, ':::', 'secret-37')
    await_only(lab, 1, 'secret-37')

    def shown(tool, *options):
        return harness.run('unshare', '--map-user=4711', lab.build / 'tools' / tool, *options, *lab.join).stdout

    for words in ('peer-top', '--once'), ('peer-jobs', '--show', 'mine'), ('peer-jobs', '--json'):
        assert 'secret' not in wait_for(lambda: re.search('LONGEST|running: |"longest"',
                                                          text := shown(*words)) and text)


@pytest.mark.skipif(not browser.find(), reason='not installed: chromium')
def test_the_dashboard_shows_an_input_as_text_after_the_token(lab):
    lab.start(*lab.submit, '--', MEASURE, ':::', os.fsdecode(NASTY))
    with browser.Browser() as page:
        table = 'document.querySelector (".longest")?.textContent'
        page.look(390, 844)
        page.open(f'http://127.0.0.1:{lab.web.port}/')
        page.wait(f'{table}.includes ("#1")')
        page.value('document.querySelector (".longest button").click ()')
        page.wait('document.querySelector ("#ask").open')
        assert 'onerror' not in page.value('document.body.textContent')
        page.value(f'document.querySelector ("#token").value = "{lab.web.token_file.read_text().strip()}";'
                   'document.querySelector ("#ask-yes").click ()')
        page.wait(f'{table}.includes ("<img src=x")')
        assert not page.value('document.querySelector (".longest img")')
        assert page.value('document.documentElement.scrollWidth') <= 390
