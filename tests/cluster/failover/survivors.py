"""Six peers work on a job with five copies, and five of them are killed at random moments, one after the other.

    survivors.py BUILD_DIRECTORY [ROUNDS [SEED]]      writes TAP

Each peer is the one that is left in turn; that of round 0 is the submitter. A line after each round compares the time
from the last death with the least that the peer needs for the subtasks that had not ended. Each peer has one slot.
Subtasks only wait, so the peers need no processors of their own."""

import itertools
import pathlib
import random
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[2] / 'lib'))
from harness import TIMEOUT_S, Tap  # noqa: E402
from heirs import Cluster, runs  # noqa: E402

N_PEERS = 6
N_TASKS, TASK_S = 300, 0.1
KILLED_WITHIN_S = 3
DETAIL_MAX = 15000  # bytes of logs, the last ones
TAKE_OVER_S = 3  # for each loss of the peer that runs the root


class Submitter:
    """The peer with the job's application."""

    def __init__(self, process):
        self.process, self.name = process, 'submitter'

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


def sleep_until(moment):
    while (left_s := moment - time.monotonic()) > 0:
        time.sleep(left_s)


def play(build, number, rng):
    with Cluster(build, N_PEERS - 1, detect_ms=None) as cluster:
        folder = cluster.directory / 'marks'
        folder.mkdir()
        job, job_id = cluster.submit('work.marks', f'{N_TASKS} {int(TASK_S * 1000)} {folder}', copies=N_PEERS - 1)
        began = time.monotonic()
        peers = [Submitter(job)] + cluster.peers
        last = peers.pop(number % N_PEERS)
        rng.shuffle(peers)
        moments = sorted(rng.uniform(0, KILLED_WITHIN_S) for _ in peers)
        for peer, moment in zip(peers, moments):
            sleep_until(began + moment)
            peer.kill()
        last_death, n_left = time.monotonic(), N_TASKS - runs(folder)
        if last.name == 'submitter':
            job.wait(timeout=TIMEOUT_S)
            heard = (cluster.directory / 'said').read_text()
        else:
            heard = str(cluster.attach(last, job_id))
        took_s = time.monotonic() - last_death
        logs = ''.join(peer.log.read_text() for peer in cluster.peers)
        n_taken_over = logs.count('nobody runs the root')
        least_s = n_left * TASK_S
        ratio = (took_s - TAKE_OVER_S * n_taken_over) / least_s
        print(f'# round {number}: {last.name} is left; {took_s:.1f} s for {least_s:.1f} s of work, root taken over '
              f'{n_taken_over} times; ratio without {TAKE_OVER_S} s for each {ratio:.2f}; '
              f'{runs(folder) - N_TASKS} subtasks ran again', flush=True)
        order = ', '.join(f'{peer.name} after {moment:.1f} s' for peer, moment in zip(peers, moments))
        yield f'marked {N_TASKS}' in heard, f'{last.name} has the right answer, although five peers were killed', \
            f'{order}\n{heard}\n{logs[-DETAIL_MAX:]}'


def main():
    tap = Tap()
    build = pathlib.Path(sys.argv[1])
    rounds = int(sys.argv[2]) if len(sys.argv) > 2 else 1
    first = int(sys.argv[3]) if len(sys.argv) > 3 else 1
    tap.run(itertools.chain.from_iterable(play(build, i, random.Random(i)) for i in range(first, first + rounds)))
    sys.exit(tap.end())


if __name__ == '__main__':
    main()
