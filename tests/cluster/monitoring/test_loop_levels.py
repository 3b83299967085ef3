"""--px-report, peer-top and the dashboard show which hosts ran each level of nested loops."""
import re
import subprocess

import pytest

import browser
import harness
from harness import observe, wait_for
from http_api import Web

LISTED_MS = 1000  # a shorter job is not listed as finished


def activities(build, worker, *options):
    return [status['activity'] for status in harness.top(build, worker.address, *options) if 'activity' in status]


def running_loops(build, worker):
    """Return the loops as the submitter describes them, once its job is old enough to stay listed."""
    return next((activity['descriptions'][job['id']]['loops'] for activity in activities(build, worker)
                 for job in activity['jobs'] if job['has'] == 'runs' and job['age_ms'] > LISTED_MS), None)


def finished_loops(build, worker):
    return [job['description']['loops'] for activity in activities(build, worker, '--only')
            for job in activity['finished']]


def table_of(build, worker):
    """Return the words of peer-top's table of loops."""
    text = harness.run(build / 'tools/peer-top', '--once', '--join', worker.address).stdout
    return ' '.join(''.join(re.findall(r'^JOB +LOOP .*\n((?:.+\n)+)', text, re.M)).split())


def rows_of(page, section):
    """Return the visible rows of the dashboard's table of loops. That of a finished job is collapsed at first."""
    return page.value(f"""[...document.querySelectorAll ('#{section} .loops')].flatMap ((box) => {{
        box.open = true;
        return [...box.querySelectorAll ('tr')].slice (1).filter ((row) => row.checkVisibility ())
            .map ((row) => [...row.cells].map ((cell) => cell.textContent));
    }})""")


@pytest.fixture(params=['without the dashboard', 'with the dashboard'])
def page(request, build):
    """A browser, or None. Machines that cannot show the dashboard still check the other views."""
    if request.param == 'without the dashboard':
        yield None
        return
    if not browser.find():
        pytest.skip('not installed: chromium')
    if b'built without the dashboard' in (build / 'tools/peerd').read_bytes():
        pytest.skip('built without the dashboard')
    with browser.Browser() as opened:
        yield opened


def test_all_views_show_a_worker_as_the_master_of_the_inner_loop(build, scratch, page):
    """Which worker runs an item is left to chance, so the expected texts follow from the JSON."""
    pipes = dict.fromkeys(('stdin', 'stdout', 'stderr'), subprocess.PIPE)
    http = ('--http', '127.0.0.1:*', '--http-token', scratch / 'token') if page else ()
    with harness.workers(build, scratch, [None, None], *http, slots=1) as (first, _), \
            harness.start(build / 'tests/cluster/loop-levels', '--px-join', first.address, '--px-not-here',
                          '--px-want', 2, '--px-report', **pipes) as program:
        assert program.stdout.readline() == 'done\n'
        outer, inner = loops = wait_for(lambda: running_loops(build, first))
        assert [[loop[key] for key in ('point', 'depth', 'calls', 'items', 'remote_items')] for loop in loops] == [
            ['simulate', 0, 1, 1, 1], ['move', 1, 2, 40, 40]]
        submitter, master = (host['peer'] for host in outer['hosts'])
        (helper,) = {'w0', 'w1'} - {master}
        n_kept = inner['hosts'][0]['items']
        n_sent = 40 - n_kept
        assert [[(host['peer'], host['items'], host['calls']) for host in loop['hosts']] for loop in loops] == [
            [(submitter, 0, 1), (master, 1, 0)], [(master, n_kept, 2), *([(helper, n_sent, 0)] if n_sent else [])]]

        table = f'loop-levels simulate {submitter} 0 1 {master} 1 move {master} {n_kept} 2'
        table += f' {helper} {n_sent}' if n_sent else ''
        assert wait_for(lambda: table_of(build, first)) == table

        inner_hosts = f'{master} ({n_kept}, master of 2 calls)' + (f', {helper} ({n_sent})' if n_sent else '')
        rows = [['simulate', '1', '1', f'{submitter} (0, master of 1 call), {master} (1)'],
                ['move', '2', '40', inner_hosts]]
        if page:
            page.open(f'http://127.0.0.1:{Web(first).port}/')
            assert observe(rows.__eq__, lambda: rows_of(page, 'jobs')) == rows

        report = program.communicate(timeout=harness.TIMEOUT_S)[1]
        assert program.returncode == 0, report
        assert re.findall(r'loop-levels: (.*(?: items \(|by host).*)', report) == [
            'simulate: 1 of 1 items (100.0 %) ran remotely, in 1 call',
            f'  by host: this host (0, master of 1 call), {master} (1)',
            '  move: 40 of 40 items (100.0 %) ran remotely, in 2 calls',
            f'    by host: {inner_hosts}']

        assert wait_for(lambda: finished_loops(build, first)) == [loops]
        assert wait_for(lambda: table_of(build, first)) == table
        if page:
            assert observe(rows.__eq__, lambda: rows_of(page, 'finished')) == rows
