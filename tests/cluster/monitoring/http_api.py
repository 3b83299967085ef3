"""peerd --http: metrics, the cluster as JSON, who may see and do what, and cancelling jobs of other hosts.

    http_api.py SOURCE_ROOT BUILD_ROOT [--hosts]      writes TAP"""
import contextlib
import http.client
import json
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import harness  # noqa: E402
from harness import Lan, Peerd, Tap, enter_own_network, run, start, wait_for  # noqa: E402

ANSWER_S = 20


class Web:
    """The web server of a peerd. On another host, a process there asks."""

    def __init__(self, peerd):
        assert peerd.says('dashboard and metrics at'), peerd.log.read_text()
        found = re.search(r'dashboard and metrics at http://(\S+):(\d+)/; the token .* is in (\S+)',
                          peerd.log.read_text())
        self.address, self.port, self.host = found[1].strip('[]'), int(found[2]), peerd.host
        self.token_file = pathlib.Path(found[3])
        self.token = {'Authorization': f'Bearer {self.token_file.read_text().strip()}'}

    def ask(self, url, method='GET', **headers):
        """Status and body."""
        if self.host:
            done = run(sys.executable, __file__, '--ask', self.address, self.port, method, url, json.dumps(headers),
                       host=self.host)
            assert done.returncode == 0, done
            return tuple(json.loads(done.stdout))
        return ask(self.address, self.port, method, url, headers)

    def cluster(self):
        return json.loads(self.ask('/api/v1/cluster', **self.token)[1])


def ask(address, port, method, url, headers):
    connection = http.client.HTTPConnection(address, int(port), timeout=ANSWER_S)
    connection.request(method, url, headers=headers)
    answer = connection.getresponse()
    found = answer.status, answer.read().decode()
    connection.close()
    return found


def peer(build, scratch, name, *arguments, http='127.0.0.1:*', **more):
    token = ['--http', http, '--http-token', pathlib.Path(scratch) / f'{name}.token'] if http else []
    return Peerd(build, scratch, name, '--cluster', 'none', *token, *arguments, modules=('tests/cluster/work.so',),
                 **more)


@contextlib.contextmanager
def two_hosts(build, lan, **more):
    """A closed cluster: a peer with the page, and another one; and what peer-run needs to join at the other host."""
    here, there = lan.host(), lan.host()
    with tempfile.TemporaryDirectory() as scratch:
        key = pathlib.Path(scratch) / 'key'
        run(build / 'tools/peerd', '--new-key', key)
        options = ['--key', key, '--listen']
        with peer(build, scratch, 'here', *options, f'tcp://{here.address}:*', host=here, **more) as first, \
                peer(build, scratch, 'there', *options, f'tcp://{there.address}:*', '--join', first.address, host=there,
                     http=None) as second:
            yield first, second, ['--key', key, '--cluster', 'none', '--join', first.address]


def submit(build, peerd, join, *words):
    """A job that other peers help with. Its own peer takes no connections from other hosts."""
    words = words or [build / 'tests/cluster/work.so', 'lingers', '60 3000']
    return start(build / 'tools/peer-run', *join, *words, host=peerd.host, stderr=subprocess.PIPE)


# ---- metrics --------------------------------------------------------------------------------------------

def read_metrics(text):
    """Name, type, help and value of each, which stand in this order."""
    pattern = r'# HELP (\w+) ([^\n]+)\n# TYPE \1 (\w+)\n\1(\{[^\n]*\})? ([0-9.]+)\n'
    found = re.findall(pattern, text)
    return found, re.sub(pattern, '', text)


def metrics(source, build):
    with tempfile.TemporaryDirectory() as scratch, peer(build, scratch, 'counts') as peerd:
        web = Web(peerd)
        status, text = web.ask('/metrics')
        found, rest = read_metrics(text)
        yield status == 200 and not rest, 'each metric has help, type and value', rest
        wrong = [name for name, _, kind, *_ in found if (kind == 'counter') != name.endswith('_total')]
        yield not wrong, 'names of counters end in _total, and no others do', wrong
        values = {name: value for name, _, _, _, value in found}
        yield values['peerexec_slots'] == '1' and 'peer="counts"' in text, 'they are those of this peer', text
        document = (source / 'docs/reference/http-api.md').read_text()
        listed = re.findall(r'^\| `(\w+)` \| (\w+) \| (.+) \|$', document, re.M)
        yield listed == [(name, kind, text) for name, text, kind, *_ in found], 'the manual lists them', \
            '\n'.join(f'| `{name}` | {kind} | {text} |' for name, text, kind, *_ in found)


# ---- who may see and do what ----------------------------------------------------------------------------

def guards(_, build):
    with tempfile.TemporaryDirectory() as scratch, peer(build, scratch, 'guarded') as peerd:
        web = Web(peerd)
        here = f'127.0.0.1:{web.port}'
        cancel = f'/api/v1/jobs/{"0" * 26}/cancel'
        for status, words, method, url, headers in (
                (200, 'peerexec_info', 'GET', '/metrics', {}),
                (200, 'peerexec_info', 'GET', '/metrics', {'Host': 'localhost:1'}),
                (200, '<title>', 'GET', '/', {'Sec-Fetch-Site': 'cross-site', 'Sec-Fetch-Mode': 'navigate'}),
                (403, 'another site', 'GET', '/', {'Host': 'example.org'}),
                (403, 'another site', 'GET', '/metrics', {'Host': f'127.0.0.1.example.org:{web.port}'}),
                (403, 'another site', 'GET', '/metrics', {'Origin': 'http://example.org'}),
                (403, 'another site', 'GET', '/metrics', {'Origin': 'null'}),
                (403, 'another site', 'GET', '/metrics', {'Sec-Fetch-Site': 'cross-site', 'Sec-Fetch-Mode': 'no-cors'}),
                (403, 'another site', 'POST', cancel, {'Origin': f'http://localhost:{web.port}'}),
                (200, 'peerexec_info', 'GET', '/metrics', {**web.token, 'Host': 'node7.example.org:8080'}),
                (403, 'another site', 'GET', '/metrics', {'Authorization': 'Bearer x', 'Host': 'node7.example.org'}),
                # The page behind a proxy, which changes Host and leaves Origin.
                (401, 'Bearer TOKEN', 'POST', cancel, {'Origin': 'https://proxy', 'Sec-Fetch-Site': 'same-origin'}),
                (404, 'no peer knows', 'POST', cancel, {**web.token, 'Origin': 'https://proxy'}),
                (401, 'Bearer TOKEN', 'POST', cancel, {}),
                (401, 'token is wrong', 'POST', cancel, {'Authorization': 'Bearer ' + 64 * 'x'}),
                (401, 'token is wrong', 'POST', cancel, {'Authorization': ''}),
                (404, 'no peer knows', 'POST', cancel, {**web.token, 'Origin': f'http://{here}'}),
                (400, 'expected POST', 'POST', '/api/v1/jobs/nonsense/cancel', web.token),
                (405, 'this URL needs POST', 'GET', cancel, {}),
                (405, 'use GET', 'POST', '/metrics', web.token),
                (404, 'not found: the dashboard is at', 'GET', '/../etc/passwd', {}),
                (413, 'body', 'POST', cancel, {**web.token, 'Content-Length': '100000000'}),
                (431, '', 'GET', '/metrics', {'X-Long': 40000 * 'x'})):
            found = web.ask(url, method, **headers)
            what = f'{method} {url[:30]} with {words_of(headers)}: {status}'
            yield found[0] == status and words in found[1], what, found
        yield web.token_file.stat().st_mode & 0o777 == 0o600, 'only its owner can read the file of the token'
        yield wrong_bytes(web.port), 'it goes on after bytes that are no request', peerd.log.read_text()
        yield Web(peerd).ask('/metrics')[0] == 200 and peerd.end() == 0, 'and leaves as told', peerd.log.read_text()


def words_of(headers):
    """The headers as the name of a test shows them: tokens differ each time."""
    words = [name if name == 'Authorization' else f'{name} {value[:30]}' for name, value in headers.items()]
    return ', '.join(words) or 'nothing'


def wrong_bytes(port):
    for data in (b'GET', b'GET / HTTP/1.1\r\nHost', b'\0\xff\r\n\r\n' * 500, b'GET / HTTP/1.1\r\nHost: [\r\n\r\n',
                 b'POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n'):
        with socket.create_connection(('127.0.0.1', port), timeout=ANSWER_S) as connection:
            connection.sendall(data)
    return True


def mistakes(_, build):
    with tempfile.TemporaryDirectory() as scratch:
        folder = pathlib.Path(scratch)
        (folder / 'open').write_text(64 * 'a')
        (folder / 'short').write_text('abc\n')
        (folder / 'short').chmod(0o600)
        tool = [build / 'tools/peerd', '--cluster', 'none']
        for code, words, *arguments in (
                (2, 'expected an address of this host and a port', '--http', '8080x'),
                (2, 'chmod 600', '--http', '127.0.0.1:*', '--http-token', folder / 'open'),
                (2, 'remove it', '--http', '127.0.0.1:*', '--http-token', folder / 'short'),
                (1, '--http-token FILE', '--http', '127.0.0.1:*', '--http-token', '/proc/x/y')):
            done = run(*tool, '--http-token', folder / 'token', *arguments)
            yield done.returncode == code and words in done.stderr, f'a mistake is told: {words}', done


def crowds(_, build):
    """The server listens again after it had as many connections as it takes, and all ended at once."""
    with tempfile.TemporaryDirectory() as scratch, peer(build, scratch, 'crowded') as peerd:
        web = Web(peerd)
        held = [http.client.HTTPConnection(web.address, int(web.port), timeout=ANSWER_S) for _ in range(64)]
        for connection in held:  # those that have an answer are surely open there
            connection.request('GET', '/metrics')
            connection.getresponse().read()
        held += [socket.create_connection((web.address, int(web.port))) for _ in range(6)]
        peerd.signal(signal.SIGSTOP)
        for connection in held:
            connection.close()
        peerd.signal(signal.SIGCONT)
        yield web.ask('/metrics')[0] == 200, 'it answers after 70 connections that ended at once'
        with contextlib.ExitStack() as silent:
            for _ in range(70):
                silent.enter_context(socket.create_connection((web.address, int(web.port))))
            yield web.ask('/metrics')[0] == 200, 'and while 70 others are open and ask nothing'


def taken_port(_, build):
    with tempfile.TemporaryDirectory() as scratch, contextlib.ExitStack() as other:
        port = other.enter_context(socket.create_server(('127.0.0.1', 0))).getsockname()[1]
        with peer(build, scratch, 'patient', http=f'127.0.0.1:{port}') as peerd:
            told = peerd.address and peerd.says('cannot start the dashboard and metrics yet: 127.0.0.1')
            yield told, 'a port in use costs only the page, and a warning says so', peerd.log.read_text()
            other.close()
            yield Web(peerd).ask('/metrics')[0] == 200, 'the page is there once the port is free'
            yield peerd.end() == 0, 'and the peer leaves as told', peerd.log.read_text()


# ---- two hosts ------------------------------------------------------------------------------------------

def other_hosts(_, build):
    """The page of one host cancels a job that was submitted at another one, whose peer nobody can connect to."""
    with Lan() as lan, two_hosts(build, lan, http=f'{lan.addresses[0]}:*') as (first, second, join):
        web = Web(first)
        yield web.ask('/metrics')[0] == 401, 'other hosts need the token to read'
        yield web.ask('/metrics', **web.token)[0] == 200, 'and read with it'
        yield web.ask('/')[0] == 200, 'but for the page, which has nothing in it'
        wait_for(lambda: len(web.cluster()['hosts']) == 2)
        job = submit(build, second, join)
        listed = wait_for(lambda: web.cluster()['jobs'])
        status, said = web.ask(f'/api/v1/jobs/{listed[0]["id"]}/cancel', 'POST', **web.token)
        yield status in (200, 202), 'it cancels a job that another host has submitted', (status, said)
        if status not in (200, 202):
            job.kill()
        said = job.communicate(timeout=harness.TIMEOUT_S)[1]
        yield job.returncode == 1 and 'cancelled by an administrator' in said, 'and the submitter hears that', said
        wait_for(lambda: not web.cluster()['jobs'])
        yield True, 'then the job is no longer listed'
        job = submit(build, second, join, '--', 'sleep', '{}', ':::', *8 * [100])
        listed = wait_for(lambda: web.cluster()['jobs'])
        web.ask(f'/api/v1/jobs/{listed[0]["id"]}/cancel', 'POST', **web.token)
        said = job.communicate(timeout=harness.TIMEOUT_S)[1]
        yield job.returncode == 255 and 'cancelled by an administrator' in said, 'so does one that runs commands', said


def late_address(_, build):
    with Lan() as lan, tempfile.TemporaryDirectory() as scratch:
        host = lan.host()
        with peer(build, scratch, 'early', host=host, http='10.9.1.1:8080') as peerd:
            yield peerd.says('Cannot assign requested address'), 'an address may come later', peerd.log.read_text()
            harness.ip('addr add 10.9.1.1/24 dev eth0', host=host)
            yield Web(peerd).ask('/')[0] == 200, 'then the page is there, too'


def without_key(_, build):
    """Then a peer obeys only its own user on its own host."""
    with Lan() as lan, tempfile.TemporaryDirectory() as scratch:
        here, there = lan.host(), lan.host()
        with peer(build, scratch, 'here', '--listen', f'tcp://{here.address}:*', host=here) as first, \
                peer(build, scratch, 'there', '--listen', f'tcp://{there.address}:*', '--join', first.address,
                     host=there, http=None) as second:
            web = Web(first)
            wait_for(lambda: len(web.cluster()['hosts']) == 2)
            leave = [build / 'tools/peer-run', '--quiet', '--cluster', 'none', '--join', second.address, '--copies', 1,
                     '--detach', build / 'tests/cluster/work.so', 'wait']
            runs_at = None
            while runs_at != 'there':  # either host may get the root
                left = run(*leave, host=there).stdout
                job = wait_for(lambda: next((one for one in web.cluster()['jobs'] if 'host' in one and
                                             left.startswith(one['id'])), None))
                runs_at = job['host']
                found = web.ask(f'/api/v1/jobs/{job["id"]}/cancel', 'POST', **web.token)
            yield found[0] == 409 and 'has no key' in found[1], 'without a key another host refuses', found


def main():
    if sys.argv[1] == '--ask':
        print(json.dumps(ask(*sys.argv[2:6], json.loads(sys.argv[6]))))
        return 0
    source, build = map(pathlib.Path, sys.argv[1:3])
    if '--hosts' in sys.argv:
        enter_own_network()
    tap = Tap()
    alone = [metrics, guards, mistakes, crowds, taken_port]
    parts = [other_hosts, late_address, without_key] if '--hosts' in sys.argv else alone
    tap.run(*(part(source, build) for part in parts))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
