"""The newcomer's first run: four peers on loopback count the tree T1 of UTS, one freezes and one is killed meanwhile.

    python3 tools/quickstart.py BUILD MODULE.so

Exits with 0 only if the count is the published one, and both peers were running tasks when they failed."""
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

PUBLISHED = {'nodes': 4130071, 'leaves': 3305118, 'depth': 10}
TREE = '-t 1 -a 3 -d 10 -b 4 -r 19 -g 16 --chunk 512'  # -g: more work for each node of the same tree
NAMES = ('w1', 'w2', 'w3', 'w4')


def plural(n: int, noun: str) -> str:
    return f'{n} {noun}{"" if n == 1 else "s"}'


class Peer:
    def __init__(self, tools: pathlib.Path, folder: str, name: str, *options: str | pathlib.Path) -> None:
        ready = pathlib.Path(folder, name)
        self.tools, self.name, self.fault = tools, name, ''
        self.process = subprocess.Popen([
            tools / 'peerd', '--name', name, '--slots', '1', '--devices', 'none', '--cluster', 'none',
            '--log-level', 'error', '--ready-file', ready, *options])
        while not ready.exists() and self.process.poll() is None:
            time.sleep(0.01)
        self.address = ready.read_text().strip()
        print(f'  peerd {name} at {self.address}')

    def work(self) -> int:
        """Return how many attempts the peer runs now, by its own word."""
        done = subprocess.run([self.tools / 'peer-top', '--json', '--once', '--only', '--join', self.address],
                              stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        return len(json.loads(done.stdout)[0].get('runs', [])) if done.returncode == 0 else 0


def break_one(peers: list[Peer], run: subprocess.Popen, sign: int, fault: str) -> bool:
    """Send a signal to the first peer that has work. Return false if the job has ended before."""
    while run.poll() is None:
        for peer in peers:
            n = 0 if peer.fault else peer.work()
            if n and run.poll() is None:
                peer.process.send_signal(sign)
                peer.fault = fault
                print(f'  {peer.name} was {fault} while it was running {plural(n, "subtask")}', flush=True)
                return True
    return False


def print_summary(summary: dict, peers: list[Peer]) -> None:
    """Print which peers have finished the subtasks of the job."""
    finished = {share['peer']: share['subtasks'] for share in summary['shares']}
    print(f'\nThe job finished in {summary["wall_s"]:.1f} s. The remaining peers took over the lost subtasks.')
    print('\n  peer       subtasks finished')
    for name, fault in [(peer.name, peer.fault) for peer in peers] + [('peer-run', '')]:
        print(f'  {name:10} {finished.get(name, 0):17}   {fault}'.rstrip())


def count(tools: pathlib.Path, module: pathlib.Path, folder: str, peers: list[Peer]) -> bool:
    print('\nStarting four peers on this host:')
    for name in NAMES:
        peers.append(Peer(tools, folder, name, '--module', module, *(['--join', peers[0].address] if peers else [])))
    print('\nCounting the nodes of a tree (T1 of the Unbalanced Tree Search benchmark) on these peers.\n'
          'To show fault tolerance, two of them are made to fail during the job:', flush=True)
    summary = pathlib.Path(folder, 'summary.json')
    run = subprocess.Popen([tools / 'peer-run', '--join', peers[0].address, '--slots', '1', '--timeout', '60',
                            '--name', 'peer-run', '--quiet', '--json', summary, module, 'uts.tree', TREE],
                           stdout=subprocess.PIPE, text=True)
    faults = [break_one(peers, run, signal.SIGSTOP, 'frozen'), break_one(peers, run, signal.SIGKILL, 'killed')]
    words = run.communicate()[0].split()
    counted = dict(zip(words[::2], words[1::2]))
    if run.returncode == 0:
        print_summary(json.loads(summary.read_text()), peers)
    print('\n            counted    published')
    for name, published in PUBLISHED.items():
        is_exact = counted.get(name) == str(published)
        print(f'  {name:7} {counted.get(name, "-"):>10}   {published:10}   {"exact" if is_exact else "WRONG"}')
    return all(faults) and all(counted.get(name) == str(published) for name, published in PUBLISHED.items())


def main() -> int:
    peers: list[Peer] = []
    with tempfile.TemporaryDirectory(prefix='quickstart-') as folder:
        try:
            tools, module = pathlib.Path(sys.argv[1], 'tools').resolve(), pathlib.Path(sys.argv[2]).resolve()
            is_good = count(tools, module, folder, peers)
        finally:
            for peer in peers:
                peer.process.kill()
                peer.process.wait()
    print('\nSuccess: all counts are exact, although one peer was frozen and one was killed.' if is_good else
          '\nFAILED: a count is wrong, or the job finished before two peers could be made to fail.')
    return 0 if is_good else 1


if __name__ == '__main__':
    sys.exit(main())
