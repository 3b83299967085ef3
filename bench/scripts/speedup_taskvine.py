"""The TaskVine manager of the workload "xz". speedup_commands.py runs it with the Python that has TaskVine.

    speedup_taskvine.py PORT N_WORKERS COMMAND FILE...

It prints an empty line when all workers have connected, and waits for a line of input. It then runs COMMAND on each
FILE, fetches FILE.xz, prints the number of failed tasks, and waits for another line."""

import importlib
import sys
import time


def main() -> None:
    port, n_workers, command, *names = sys.argv[1:]
    vine = importlib.import_module('ndcctools.taskvine')
    manager = vine.Manager(int(port))
    deadline = time.monotonic() + 60
    while manager.stats.workers_connected < int(n_workers) or manager.stats.total_cores < int(n_workers):
        if time.monotonic() > deadline:
            sys.exit(f'only {manager.stats.workers_connected} of {n_workers} TaskVine workers have connected')
        manager.wait(1)
    print(flush=True)
    sys.stdin.readline()
    for name in names:
        task = vine.Task(f'{command} {name}')
        task.add_input(manager.declare_file(name), name)
        task.add_output(manager.declare_file(f'{name}.xz'), f'{name}.xz')
        task.set_cores(1)
        manager.submit(task)
    n_failed = 0
    while not manager.empty():
        if task := manager.wait(5):
            n_failed += not task.successful()
    print(n_failed, flush=True)
    sys.stdin.readline()


if __name__ == '__main__':
    main()
