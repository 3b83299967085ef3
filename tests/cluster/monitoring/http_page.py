"""The page of peerd --http in a headless Chromium: what it shows of two hosts, and that names stay text.

    http_page.py SOURCE_ROOT BUILD_ROOT      writes TAP"""
import http.server
import json
import pathlib
import signal
import socket
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import browser  # noqa: E402
import harness  # noqa: E402
from browser import Browser  # noqa: E402
from harness import Lan, Tap, enter_own_network, skip  # noqa: E402
from http_api import Web, submit, two_hosts  # noqa: E402

SILENT_MS = 2500
LIVE, PROBLEM = 'document.querySelector("#live")', 'document.querySelector("#problem")'
NAME = '<script>document.title = "run"</script><b>bold</b>'
TYPES = {'.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.svg': 'image/svg+xml'}


def row(name):
    """The row of a host."""
    return f'[...document.querySelectorAll("#hosts > li")].find((one) => one.querySelector (".name")' \
           f'.textContent === "{name}")'


def hosts(build):
    """A job appears, a frozen host turns grey, the job is cancelled."""
    with Lan() as lan, two_hosts(build, lan) as (first, second, join), Browser(first.host) as page:
        web = Web(first)
        page.look()
        page.open(f'http://127.0.0.1:{web.port}/')
        page.wait(f'Boolean ({row("there")})')
        yield True, 'the page lists the hosts'
        job = submit(build, second, join)
        page.wait('document.querySelector("#jobs h3")?.textContent.startsWith ("work")')
        yield True, 'a job appears'
        yield from freeze(page, web, second)
        yield from cancel(page, web, job)
        yield from commands(build, page, second, join)
        first.signal(signal.SIGSTOP)
        page.wait(f'{LIVE}.dataset.state === "lost" && !{PROBLEM}.hidden')
        first.signal(signal.SIGCONT)
        page.wait(f'{LIVE}.dataset.state === "live" && {PROBLEM}.hidden')
        yield True, 'it says when the peer itself does not answer, and goes on when that does'
        yield not page.said, 'the browser has nothing to complain about', page.said


def commands(build, page, peerd, join):
    """With further tries, a remote failure would wait for a local slot, which the sleeping commands may hold."""
    job = submit(build, peerd, join, '--job-name', 'commands', '--retries', '1', '--',
                 'test {} != 2 && test {} -lt 5 || { test {} = 2 && exit 7; sleep 60; }', ':::', *'123456')
    page.wait('/^4 of 6 .*1 failed/.test (document.querySelector ("#jobs .numbers")?.textContent)')
    page.wait('/commands.*7/.test (document.querySelector ("#failures").textContent)')
    yield True, 'it counts commands, and shows the one that has failed'
    head = page.value('document.querySelector (".job-head").textContent')
    yield head.startswith(f'commandsby root on {socket.gethostname().split(".")[0]}'), 'it says whose job it is', head
    page.wait('document.querySelectorAll ("#hosts > li.follows").length === 2')
    summary = page.value('document.querySelector ("#summary").textContent')
    yield summary.startswith('2 hosts · 4 peers'), 'the peers of one host stand together', summary
    job.terminate()
    job.communicate(timeout=harness.TIMEOUT_S)


def freeze(page, web, peerd):
    """The peer sets the limit of silence, and turning_grey () checks that the page keeps to it."""
    limit_ms = harness.observe(lambda ms: ms <= SILENT_MS, lambda: web.cluster()['silent_ms'])
    silent = f'{row(peerd.name)}.classList.contains ("silent")'
    page.wait(f'!({silent})')
    peerd.signal(signal.SIGSTOP)
    page.wait(silent)
    peerd.signal(signal.SIGCONT)
    yield limit_ms <= SILENT_MS, f'a frozen host turns grey, with a limit of {SILENT_MS} ms', limit_ms
    page.wait(f'!({silent})')
    yield True, 'and is back when it goes on'


def cancel(page, web, job):
    page.value('document.querySelector("#jobs button").click ()')
    page.value('document.querySelector("#token").value = "wrong"; document.querySelector("#ask-yes").click ()')
    page.wait('document.querySelector("#ask-error").textContent.includes ("wrong")')
    yield True, 'a wrong token cancels nothing, and the page says so'
    token = web.token['Authorization'].split()[1]
    page.value(f'document.querySelector("#token").value = "{token}"; document.querySelector("#ask-yes").click ()')
    said = job.communicate(timeout=harness.TIMEOUT_S)[1]
    yield job.returncode == 1 and 'cancelled by an administrator' in said, 'the token cancels the job', said
    page.wait('!document.querySelector("#jobs h3") && !document.querySelector("#ask").open')
    yield True, 'which leaves the page'


# ---- the page alone, with answers of our own ------------------------------------------------------------

def answer(number, names, hosts):
    """A kind of task, a job, a host and a failure of each name."""
    now_ms = int(time.monotonic() * 1000)
    part = {'done': 1, 'known': 10 ** 6, 'running': 3, 'failed': 2, 'mean_us': 5000}
    counts = {'calls': 10 ** 6, 'items': 10 ** 12}
    memory = {'total_bytes': 9 ** 11, 'available_bytes': 9 ** 10}
    return {'number': number, 'problem': '', 'now_ms': now_ms, 'window_ms': 300000, 'silent_ms': SILENT_MS,
            'slots': 4, 'slots_used': 2, 'kinds': names, 'finished': [],
            'lanes_cut': 5, 'jobs_cut': 6, 'hosts_cut': 7, 'failures_cut': 8,
            'lanes': [{'host': i, 'slot': 0, 'bars': [[i, i, now_ms - 9000, 0, 1]], 'owners': [i]}
                      for i in range(len(names))],
            'jobs': [{'id': str(i) * 26, 'name': name, 'submitter': name, 'state': 'running', 'done': 1,
                      'known': 10 ** 6, 'why': name, 'bystanders': name, 'user': name, 'from': name,
                      'age_ms': 12000, 'kinds': [{'kind': i, **part}],
                      'description': {'loops': [{'point': name, 'depth': 15, **counts, 'hosts_cut': 92,
                                                 'hosts': [{'peer': name, **counts}]}]}}
                     for i, name in enumerate(names)],
            'hosts': [{'name': name, 'address': f'tcp://{i}', 'state': 'ready', 'heard_ms': now_ms, 'runs': [[0, 3]],
                       'slots': 2, 'slots_used': 1, 'age_ms': 10 ** 9, 'why': name, 'memory': memory,
                       'host': name, 'machine': name, 'slow': f'slow: {name}'}
                      for i, name in enumerate(hosts)],
            'users': [{'user': name, 'running': 1, 'suspended': 1, 'slot_ms': 10 ** 9} for name in names[:3]],
            'unreached': [{'name': 'closed', 'address': NAME, 'why': NAME}],
            'gone': [{'name': name, 'address': name, 'heard_ms_ago': 99999} for name in names],
            'failures': [{'kind': i, 'peer': name, 'attempts': 2, 'message': name, 'at_ms': now_ms}
                         for i, name in enumerate(names)]}


class Page(http.server.BaseHTTPRequestHandler):
    folder = None
    names = hosts = [NAME, 'x' * 100]
    silences_ms = ()  # of the first hosts
    is_down = False

    def log_message(self, *_):
        pass

    def do_GET(self):
        path = self.folder / ('index.html' if self.path == '/' else self.path[1:])
        is_answer = self.path.startswith('/api/')
        made = answer(time.monotonic_ns(), self.names, self.hosts)
        for host, silence_ms in zip(made['hosts'], self.silences_ms):
            host['heard_ms'] -= silence_ms
        data = json.dumps(made).encode() if is_answer else path.read_bytes()
        self.send_response(503 if self.is_down else 200)
        self.send_header('Content-Type', 'application/json' if is_answer else TYPES[path.suffix])
        self.end_headers()
        self.wfile.write(data)


def names(source):
    Page.folder = source / 'tools/common/http/page'
    with http.server.ThreadingHTTPServer(('127.0.0.1', 0), Page) as server, Browser() as page:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        page.look(390, 844)
        page.open(f'http://127.0.0.1:{server.server_port}/')
        page.wait('document.querySelectorAll ("#hosts > li").length === 3')
        yield page.value('document.querySelector("#jobs h3").textContent') == NAME, 'a task named <script> stays text'
        span = page.value('document.querySelector ("#span").textContent')
        yield span == 'the last 15 s', 'the timeline fits a young job', span
        text = page.value('document.querySelector ("#jobs").textContent')
        yield 'total unknown' in text and '%' not in text, 'subtasks that are known so far give no percentage', text
        found = page.value('[document.title, document.querySelectorAll ("main script, main b, dialog b").length]')
        yield found == ['peerexec', 0], 'and nothing of it is part of the page', found
        width = page.value('document.documentElement.scrollWidth')
        yield width <= 390, 'a phone shows it without scrolling sideways', width
        cut = page.value('[...document.querySelectorAll (".cut:not([hidden])")].map ((one) => one.textContent)')
        yield [words.split()[0] for words in cut] == ['8', '5', '6', '7'], 'lists that were cut say so', cut
        unnamed = page.value('[...document.querySelectorAll ("button, canvas, input, [role]")].filter ((one) => '
                             '!one.textContent && !one.ariaLabel && !one.labels?.length && one.checkVisibility ())'
                             '.map ((one) => one.outerHTML)')
        yield not unnamed, 'everything that can be used has a name', unnamed
        page.value('document.querySelector ("canvas").focus ()')
        page.call('Input.dispatchKeyEvent', type='keyDown', key='ArrowLeft')
        yield NAME in page.value('document.querySelector ("#tip").textContent'), 'arrow keys tell of a task'
        states = page.value('[...document.querySelectorAll ("#hosts .state")].map ((one) => one.textContent)')
        yield states == [f'slow: {name}' for name in Page.names] + ['no answer'], 'slow and unreached peers', states
        page.call('Input.dispatchKeyEvent', type='keyDown', key='?')
        yield page.value('document.querySelector ("#words").open'), '? explains the words'
        page.value('document.querySelector ("#words").close ()')
        yield from large(page)
        yield from turning_grey(page)
        server.shutdown()


def large(page):
    Page.names = [f'job{i}' for i in range(300)]
    Page.hosts = Page.names[:100]
    page.look()
    page.wait('document.querySelectorAll ("#jobs > li").length === 300')
    height = page.value('document.documentElement.scrollHeight')
    yield height < 3000, 'with 100 hosts and 300 jobs it is about three screens high', height
    page.value('{const find = document.querySelector ("#find"); find.value = "JOB29 running"; '
               'find.dispatchEvent (new Event ("input"))}')
    found = page.value('[...document.querySelectorAll ("#jobs h3")].map ((one) => one.textContent)')
    yield found == ['job29'] + [f'job29{i}' for i in range(10)], 'jobs are found by words', found
    Page.names, Page.hosts = Page.names[:10], [f'host{i}' for i in range(1000)]
    page.open(page.value('location.href'))
    took_s = page.wait('document.querySelectorAll ("#hosts > li").length === 1001')
    print(f'# the page with 1,000 hosts: {took_s:.2f} s')
    yield not page.said, 'it lists 1,000 hosts', page.said


def turning_grey(page):
    """Between two answers, the page advances its clock by at most SILENT_MS - 1000."""
    Page.silences_ms = SILENT_MS + 1, SILENT_MS - 300, 999
    Page.hosts = ['late', 'soon', 'fresh']
    late, soon, fresh = (f'{row(name)}.classList.contains ("silent")' for name in Page.hosts)
    page.wait(f'Boolean ({row("late")})')
    yield page.value(late), 'a host is grey as soon as its silence exceeds the limit'
    Page.is_down = True
    page.wait(soon)
    yield not page.value(fresh), 'also between two answers, but not before the limit'


def main():
    if not browser.find():
        skip('not installed: chromium')
    source, build = map(pathlib.Path, sys.argv[1:3])
    enter_own_network()
    harness.ip('link set lo up')
    tap = Tap()
    tap.run(names(source), hosts(build))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
