"""Many real peers with a key, each on a host of its own behind one router: storms, rest, a wide loop, people's tools.

    crowd.py BUILD [PEERS]

With PEERS, the switch is off for a minute, and idle peers are measured for half a minute. Figures are comments;
asserted are counts, and times only with generous bounds."""

import contextlib
import os
import pathlib
import re
import signal
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
import browser  # noqa: E402
import harness  # noqa: E402
from harness import Tap, run, start, wait_for  # noqa: E402

PORT, PAGE_PORT, ROUTER, LINKS_MAX = 7000, 8000, '169.254.1.1', 16
BLAME = re.compile('not a peer|another key|no key|key file|did not authenticate|did not identify')


def batch(lines, host=None):
    done = run('ip', '-batch', '-', input='\n'.join(lines), stdin=None, host=host)
    if done.returncode:
        raise RuntimeError(done.stderr)


def switch(is_on):
    pathlib.Path('/proc/sys/net/ipv4/ip_forward').write_text(str(int(is_on)))


class Member:
    """A host with its peerd. On a bridge, all hosts together would overflow the kernel's one table of neighbours."""

    def __init__(self, number):
        self.number, self.address, self.process = number, None, None
        self.holder = start('unshare', '-n', 'cat', stdin=subprocess.PIPE, stdout=subprocess.DEVNULL)
        wait_for(lambda: os.readlink(f'/proc/{self.holder.pid}/ns/net') != os.readlink('/proc/self/ns/net'))
        self.enter = ['nsenter', '-t', str(self.holder.pid), '-n']
        batch([f'link add port{number} type veth peer name eth0 netns {self.holder.pid}', f'link set port{number} up'])
        self.move(1)

    def move(self, network):
        gone = [f'route del {self.address}'] if self.address else []
        self.address = f'10.{network}.{self.number // 250}.{self.number % 250 + 1}'
        batch([*gone, f'route add {self.address} dev port{self.number}'])
        batch(['addr flush dev eth0', 'link set lo up', 'link set eth0 up', f'addr add {self.address}/32 dev eth0',
               f'route replace default via {ROUTER} dev eth0 onlink'], self)

    def read(self, name):
        return pathlib.Path(f'/proc/{self.process.pid}/{name}').read_text()

    def n_links(self):
        return sum(line.split()[3] == '01' for line in self.read('net/tcp').splitlines()[1:])

    def n_packets(self):
        return int(re.search('eth0:(.*)', self.read('net/dev'))[1].split()[9])

    def used_ns(self):
        return sum(int(path.read_text().split()[0])
                   for path in pathlib.Path(f'/proc/{self.process.pid}/task').glob('*/schedstat'))

    def own_kib(self):
        return int(re.search(r'RssAnon:\s*(\d+)', self.read('status'))[1])

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None


class Crowd:
    def __init__(self, build, folder, n):
        self.build, self.folder, self.key = build, folder, folder / 'key'
        run(build / 'tools/peerd', '--new-key', self.key)
        batch(['link set lo up', f'addr add {ROUTER}/32 dev lo'])
        switch(True)
        self.members = [Member(number) for number in range(n)]
        self.page = ['--http', f'127.0.0.1:{PAGE_PORT}', '--http-token', folder / 'token']
        self.joins = ['--key', self.key, '--join', f'tcp://{self.members[0].address}:{PORT}']

    def start(self, members):
        for member in members:
            with (self.folder / f'{member.number}.log').open('a') as log:
                member.process = start(self.build / 'tools/peerd', '--name', f'p{member.number}', '--slots', 1,
                                       '--in-process', '--devices', 'none', '--listen', f'tcp://*:{PORT}', '--module',
                                       self.build / 'tests/cluster/work.so', *self.joins[:4 if member.number else 2],
                                       *([] if member.number else self.page), host=member, stderr=log)

    def tool(self, name, *arguments):
        """Return what a tool did on the first host, and its time."""
        began = time.monotonic()
        return run(self.build / 'tools' / name, *self.joins, *arguments, host=self.members[0]), time.monotonic() - began

    def is_one(self):
        """Return whether all living peers answer, and a sample knows just those at their present addresses."""
        living = [f'tcp://{member.address}:{PORT}' for member in self.members if member.process]
        for address in living[::len(living) // 6]:
            found = harness.top(self.build, address, '--only', '--key', self.key, host=self.members[0])
            if not found or {address, *(peer['address'] for peer in found[0]['peers']
                                        if not peer['unresponsive'])} != set(living):
                return False
        return self.tool('peer-top', '--expect', len(living))[0].returncode == 0

    def close(self):
        for member in self.members:
            member.kill()
            member.holder.stdin.close()
            member.holder.wait()


def within(what, condition, pause_s=0.5):
    """Looking costs all peers something, so there are pauses."""
    began = time.monotonic()
    while not (is_so := condition()) and time.monotonic() - began < harness.TIMEOUT_S:
        time.sleep(pause_s)
    print(f'# {what}: {time.monotonic() - began:.1f} s', flush=True)
    return is_so, what, ''


def storms(crowd, off_s):
    members = crowd.members
    crowd.start(members)
    yield within('peers that start at once become one cluster', crowd.is_one)
    for member in members[1::2]:
        member.kill()
    crowd.start(members[1::2])
    yield within('and again after half of them were killed and started', crowd.is_one)
    if off_s:
        switch(False)
        time.sleep(off_s)
        switch(True)
        yield within(f'and after the switch was off for {off_s} s', crowd.is_one)
    for member in members[1:]:
        member.process.send_signal(signal.SIGSTOP)
        member.move(2)
    time.sleep(off_s)
    for member in members[1:]:
        member.process.send_signal(signal.SIGCONT)
    yield within('and after all but one have slept, and woken with other addresses', crowd.is_one)


def work(crowd, each):
    n = len(crowd.members)
    done, _ = crowd.tool('peer-run', '--slots', 1, '--json', crowd.folder / 'job',
                         crowd.build / 'tests/cluster/work.so', 'loads', f'{each * n} 100000 16 16 0')
    ideal_s = each * n * 0.1 / (n + 1)
    took_s = int(done.stdout.split()[2]) / 1e9 if done.returncode == 0 else 0
    print(f'# {each * n} subtasks of 100 ms: {took_s:.2f} s, ideal {ideal_s:.2f}')
    helped = set(re.findall(r'"(p\d+)"', (crowd.folder / 'job').read_text()))
    yield len(helped) == n and done.stdout.startswith(f'loads {each * n} '), 'one loop uses all', (len(helped), done)
    yield within('its peer leaves all views', crowd.is_one)
    for name, *arguments in ('peer-top', '--once'), ('peer-top', '--expect', n), ('peer-jobs',):
        done, took_s = crowd.tool(name, *arguments)
        print(f'# {name} {" ".join(map(str, arguments))}: {took_s:.2f} s')
        is_whole = arguments != ['--once'] or len(set(re.findall(r'^p\d+ ', done.stdout, re.M))) == n
        yield done.returncode == 0 and is_whole and 'answer' not in done.stderr, f'{name} {arguments} hears all', done


def page(crowd):
    n = sum(bool(member.process) for member in crowd.members)
    if not browser.find():
        return
    with browser.Browser(crowd.members[0]) as shown:
        shown.open(f'http://127.0.0.1:{PAGE_PORT}/')
        shown.wait('document.querySelector ("#summary") !== null')
        took_s = shown.wait(f'/\\b{n} (hosts|peers)/.test (document.querySelector ("#summary").textContent)')
        print(f'# the page counts all: {took_s:.2f} s')
        silent = harness.observe(lambda count: not count,  # a peer that answers late is grey for a moment
                                 lambda: shown.value('document.querySelectorAll ("#hosts > li.silent").length'))
        yield not silent and not shown.said, 'the page shows all, and none as silent', (silent, shown.said)


def rest(crowd, measured_s):
    crowd.members[-1].kill()
    members = crowd.members[:-1]
    yield within('all hear of a death', crowd.is_one)
    yield within(f'idle peers keep {LINKS_MAX} links at most', lambda: max(map(Member.n_links, members)) <= LINKS_MAX)
    if not measured_s:
        return
    time.sleep(45)
    before = [(member.n_packets(), member.used_ns()) for member in members]
    time.sleep(measured_s)
    figures = {'links': [member.n_links() for member in members],
               'packets a second': [(one.n_packets() - n) / measured_s for one, (n, _) in zip(members, before)],
               '% of a core': [(one.used_ns() - ns) / measured_s / 1e7 for one, (_, ns) in zip(members, before)],
               'KiB of its own': [member.own_kib() for member in members]}
    for what, values in figures.items():
        print(f'# an idle peer, {what}: median {statistics.median(values):.4g}, most {max(values):.4g}')


def logs(crowd):
    lines = [line for path in crowd.folder.glob('*.log') for line in path.read_text().splitlines()]
    blaming = [line for line in lines if BLAME.search(line)]
    yield bool(lines) and not blaming, 'no log blames keys or strangers', f'{len(blaming)} lines: {blaming[:5]}'


def main():
    harness.enter_own_network()
    build, is_measured, tap = pathlib.Path(sys.argv[1]).resolve(), len(sys.argv) > 2, Tap()
    with tempfile.TemporaryDirectory() as folder, contextlib.closing(
            Crowd(build, pathlib.Path(folder), int(sys.argv[2]) if is_measured else 30)) as crowd:
        tap.run(storms(crowd, 60 * is_measured), work(crowd, 100 if is_measured else 10), rest(crowd, 30 * is_measured),
                page(crowd), logs(crowd))
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
