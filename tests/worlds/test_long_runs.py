"""100 times the tasks of a matrix case, on daemons that are never restarted: half of them in one job, and half in 25
jobs. What the hosts use must stay flat. `pytest-3 -s` shows the samples."""

import collections
import contextlib
import os
import re

import pytest

import harness
from matrix import checks
from matrix.cases import INTERFACES, N_TASKS, Case
from matrix.hosts import listing, read

N_HALF, N_JOBS = 50 * N_TASKS, 25
# A leak grows steadily, whereas allocators and pools grow in a few steps. So a test fails if usage rises by more than
# this from each sample to the next. Samples are 5 jobs or 180 tasks apart.
MARGINS = {'descriptors': 3, 'mounts': 3, 'threads': 3, 'files': 3, 'disk_kib': 32, 'memory_kib': 700}
# These grow by design, up to limits that other tests cover: inputs that were read, and records of detached jobs.
STORES = re.compile('/peerexec/(blocks|attached)/')
# While a detached job runs, the root's daemon and its standby keep each task's result in memory. Afterwards they keep
# the job's result on disk, within a quota of 1 MiB, which the results of N_FILLING jobs exceed.
RESULT_KIB, N_FILLING = 2, 15


def usage(run, host):
    found, mounts = collections.Counter(dict.fromkeys(MARGINS, 0)), [0]
    for path, program in host.processes().items():
        if program == 'make':  # it grows by 1.6 KiB for each target
            continue
        status = read(f'{path}/status')
        for name, field in ('memory_kib', 'RssAnon'), ('threads', 'Threads'):
            found[name] += sum(map(int, re.findall(rf'{field}:\s*(\d+)', status)))
        mounts.append(read(f'{path}/mountinfo').count('\n'))
        for descriptor in listing(f'{path}/fd'):
            found['descriptors'] += 1
            with contextlib.suppress(OSError):
                if os.readlink(f'{path}/fd/{descriptor}').endswith(' (deleted)'):
                    found['disk_kib'] += os.stat(f'{path}/fd/{descriptor}').st_blocks // 2
    for path, status in host.files().items():
        if not path.startswith(run.project.directory) and not STORES.search(path):
            found.update(files=1, disk_kib=status.st_blocks // 2)
    return {**found, 'mounts': max(mounts)}


def sample(run):
    run.witness.wait(idle_s=0.3)
    return {host.name: usage(run, host) for host in run.site.hosts}


def growth(what, samples):
    for host in samples[0]:
        series = {name: [each[host][name] for each in samples] for name in MARGINS}
        print(f'{what}, {host}: {series}')
        for name, values in series.items():
            if all(later > earlier + MARGINS[name] for earlier, later in zip(values, values[1:])):
                yield f'growth: {name} on {host} in {what}: {values}'


def one_job(run):
    """Each sample is taken while the witness holds the tasks of all slots, so that the samples are comparable."""
    run.run_serially(N_HALF)
    witness, samples = run.witness, []
    witness.holds = lambda attempt: True
    run.submit()
    run.gather()
    for percent in range(10, 90, 18):
        witness.holds = lambda attempt: 100 * len(witness.attempts) >= percent * run.n_tasks
        witness.wait(lambda: witness.holds(None) or run.main.has_ended())
        samples.append(sample(run))
        for host in run.site.workers if run.case.has('detached') else ():
            samples[-1][host.name]['memory_kib'] -= RESULT_KIB * len({attempt.number for attempt in witness.attempts})
    run.finish(run.main)
    yield from growth('one long job', samples)
    yield from checks.of_job(run)


def many_jobs(run):
    run.run_serially(N_HALF // N_JOBS)
    samples, n_unsampled = [], N_FILLING if run.case.has('detached') else 0
    for job in range(1 - n_unsampled, N_JOBS + 1):
        run.witness.holds = lambda attempt: True
        run.submit()
        run.gather()
        run.finish(run.main)
        if violations := list(checks.of_job(run)):
            yield from violations
            return
        if job > 0 and job % 5 == 0:
            samples.append(sample(run))
    yield from growth('many jobs', samples)


def kept_buffers(run):
    """Once the inputs of detached jobs have expired, a daemon keeps only the results that fit its quota."""
    def count():
        statuses = run.site.statuses()
        return {host.name: statuses[host.name]['sizes']['blobs'] if host.name in statuses else None
                for host in run.site.workers}

    def are_few(counts):
        return all(n is not None and n < N_FILLING for n in counts.values())

    if run.case.has('detached') and not are_few(counts := harness.observe(are_few, count)):
        yield f'growth: buffers that idle daemons keep: {counts}'


@pytest.mark.parametrize('interface', INTERFACES)
def test_usage_stays_flat(start, interface):
    # Daemons store the results of detached jobs. Small results and a quota that is soon reached leave leaks visible.
    words = ['small-quota'] if interface == 'detached' else ['settings', 'team']
    with start(Case((interface, *words, *INTERFACES[interface] & {'not-here'}))) as run:
        if interface == 'detached':
            # The tasks do not read this large file, but each job would include a copy, which a daemon caches for ten
            # seconds. The samples would then depend on how many jobs the machine runs in that time.
            run.project.put('reference', b'')
        for part in one_job, many_jobs, kept_buffers, checks.leftovers:
            run.fail_on(run.collect(part))
