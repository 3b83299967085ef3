#!/usr/bin/env python3
"""Measure the cost of copies of a job while no peer is lost, and the time that the loss of its submitter takes.

    python3 bench/scripts/copies.py BUILD [--repeats N] [--subtasks N] [--seconds N]

Cost: a loop of subtasks that wait 10 ms each and return 1 KiB, at a peer of one slot among four others, without
copies and with two, in turns. Printed is the processor time of all processes, as a share of the subtasks' time.
Then the same with journals.

Loss: a loop with one copy whose submitter is killed after a third, and the same loop when another peer is killed at
that moment, in turns.

Exit: 0; 1 copies cost over 3 %, or the submitter's loss takes over 5 % and 3 s more than the other peer's; 2 usage."""

import argparse
import pathlib
import resource
import signal
import statistics
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/lib'))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / 'tests/cluster/failover'))

from harness import run  # noqa: E402
from heirs import Cluster  # noqa: E402

N_PEERS = 4
EACH_MS, RESULT_SIZE = 10, 1024
COST_MAX = 0.03
LOSS_MAX, LOSS_S = 1.05, 3
LOOP_MS = 500


def used_by_children_s() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def processor_s(cluster: Cluster, copies: int, count: int) -> float:
    """Return the processor time of all processes that have a part in the job."""
    before = used_by_children_s() + sum(peer.used_s() for peer in cluster.peers)
    done = run(cluster.build / 'tests/cluster/job', '--copies', copies, 1, cluster.peers[0].address, N_PEERS,
               cluster.build / 'tests/cluster/work.so', 'work.loads', f'{count} {EACH_MS * 1000} 100 {RESULT_SIZE} 0')
    if f'loads {count}' not in done.stdout:
        raise RuntimeError(f'a loop has failed:\n{done.stdout}{done.stderr}')
    return used_by_children_s() + sum(peer.used_s() for peer in cluster.peers) - before


def measure_cost(build: pathlib.Path, repeats: int, count: int, journals: bool) -> bool:
    work_s = count * EACH_MS / 1000
    with Cluster(build, N_PEERS, detect_ms=None, journals=journals) as cluster:
        processor_s(cluster, 2, count)  # peers start their executors
        rows = [(processor_s(cluster, 0, count), processor_s(cluster, 2, count)) for _ in range(repeats)]
    without, copied = (statistics.median(row[i] for row in rows) / work_s for i in (0, 1))
    more = statistics.median(row[1] - row[0] for row in rows) / work_s
    print(f'processor time beside that of the subtasks{", peers with journals" if journals else ""}: '
          f'{without:.2%} without copies, {copied:.2%} with two: {more:.2%} more')
    return more <= COST_MAX


def lossy_s(build: pathlib.Path, seconds: int, submitter: bool) -> float:
    """How long the loop takes if the submitter, or another peer, is killed after a third."""
    count = seconds * 1000 // LOOP_MS * (1 + N_PEERS)
    with Cluster(build, N_PEERS, detect_ms=None) as cluster:
        began = time.monotonic()
        job, job_id = cluster.submit('work.loads', f'{count} {LOOP_MS * 1000} 100 8 0')
        time.sleep(max(0, began + seconds / 3 - time.monotonic()))
        if submitter:
            job.send_signal(signal.SIGKILL)
            job.wait()
        else:
            cluster.peers[-1].kill()
        heard = run(cluster.build / 'tools/peer-run', '--quiet', '--join', cluster.peers[0].address, '--attach', job_id,
                    timeout_s=10 * seconds)
        took_s = time.monotonic() - began
        job.kill()
        job.wait()
    if f'loads {count}' not in heard.stdout:
        raise RuntimeError(f'a job is lost: {heard}')
    return took_s


def measure_loss(build: pathlib.Path, repeats: int, seconds: int) -> bool:
    rows = [(lossy_s(build, seconds, True), lossy_s(build, seconds, False)) for _ in range(repeats)]
    submitter_s, other_s = (statistics.median(row[i] for row in rows) for i in (0, 1))
    print(f'a loop of {seconds} s, a peer killed after a third: {submitter_s:.1f} s if it is the submitter, '
          f'{other_s:.1f} s if it is another one')
    return submitter_s <= LOSS_MAX * other_s + LOSS_S


def main() -> int:
    parser = argparse.ArgumentParser(usage='copies.py BUILD [--repeats N] [--subtasks N] [--seconds N]')
    parser.add_argument('build', type=pathlib.Path)
    parser.add_argument('--repeats', type=int, default=5)
    parser.add_argument('--subtasks', type=int, default=1500)
    parser.add_argument('--seconds', type=int, default=60)
    given = parser.parse_args()
    cheap = all([measure_cost(given.build, given.repeats, given.subtasks, journals) for journals in (False, True)])
    quick = measure_loss(given.build, (given.repeats + 2) // 3, given.seconds)
    return 0 if cheap and quick else 1


if __name__ == '__main__':
    try:
        sys.exit(main())
    except RuntimeError as wrong:
        sys.exit(str(wrong))
