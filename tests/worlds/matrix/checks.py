"""The four things that every run of the matrix must satisfy. Each check yields a line for each violation."""

import collections
import re

import harness

from .hosts import read
from .user import TABLE

PREEMPT_AFTER_S = 5
LEFT_S = 15  # idle time in which a peer must notice that a job is gone
# Paths that may stay: the caches and empty directories of docs/guides/cache.md, and a daemon's last peers.
CACHES = 'attached|blocks|bundles|job-ids-1|opencl|packed|programs|recall-1'
KEPT = re.compile(r'/home/\w+/\.local(/share(/peerexec(/learned(/[\w-]+\.txt)?)?)?)?|'
                  rf'/home/\w+/(\.cache(/peerexec(/[.\w-]+|/({CACHES})/.*)?)?|'
                  r'\.local(/state(/peerexec-(redo|attach-1))?)?|\.config(/peerexec(/cluster\.conf\.(log|lock))?)?)|'
                  r'/home/\w+/\.local/state/peerexec(/peers-[0-9a-f]{16}\.conf)?|'
                  r'(/var)?/tmp/peerexec-(redo-)?\d+|/dev/shm/peerexec-pocl-\d+')
# Temporary files of the user's own programs, which an interrupted local run would leave, too.
TEMPORARY = re.compile(r'/home/alice/\.cache/tool/\w+|/tmp/cc\w{6}\.s|/tmp/GMfifo\d+')


# ---- 1. A reported success equals the serial run ----------------------------------------------------------

def differences(found, right):
    return '; '.join(f'{name} is {tuple(found.get(name, ())) or "missing"} instead of '
                     f'{tuple(right.get(name, ())) or "missing"}'
                     for name in sorted({*found, *right}) if found.get(name) != right.get(name))


def is_beyond_copy_mode(run):
    """Return whether calls have failed only for a file that copy mode cannot provide, and have named that file.

    A call opens TABLE by its absolute path, and its options rule out a local retry."""
    failures = re.findall('^call [0-9]+ failed: .*', run.errors(), re.M)
    return run.case.has('python') and run.case.has('outside') and run.case.has('not-here', 'once') and \
        run.case.has('no-fuse') and failures and \
        all(re.search(f'{TABLE} by an absolute path|/srv.*cannot fetch files on demand', line) for line in failures)


def is_bound_to_submitter(run):
    """Return whether C or C++ tasks have failed for a file of the submitter, where their options forbid them to run."""
    return run.case.has('c', 'cpp') and run.case.has('outside') and run.case.has('not-here', 'once') and \
        f'cannot run on another host, because it reads {TABLE}' in run.errors()


def may_fail(run):
    """Return whether the accident explains that tasks have failed, and the run has said so."""
    case, errors = run.case, run.errors()
    if is_beyond_copy_mode(run) or is_bound_to_submitter(run):
        return True
    if case.has('once') and re.search('lost', errors):
        return True
    if case.has('detached'):
        return bool(run.broken_off)  # alice has attached again
    if case.has('full-submitter') or case.has('full-worker') and case.has('once'):
        return bool(re.search('No space left|disk is full', errors))
    return bool(case.has('ctrl-c', 'killed'))


def has_lost_data(run, number, files):
    """Even a failed task leaves its input, or all its results."""
    contents = {entry.content for entry in files.values()}
    return any(name.endswith(('.in', '.c')) and entry.content not in contents
               for name, entry in run.before[number].items()) and \
        any(name != 'data/log' and entry.content not in contents for name, entry in run.after[number].items())


def results(run):
    files, successes = run.project.look(), run.successes()
    lines = collections.Counter(run.main.output.splitlines())
    if wrong := lines - collections.Counter(run.answers):
        yield f'wrong or repeated answers: {list(wrong)[:3]}, where the first serial one is {run.answers[0]!r}'
    if run.main.code != 0 and not may_fail(run):
        yield f'the run has failed with exit code {run.main.code}: {run.main.errors!r}'
    starts = collections.Counter(attempt.number for attempt in run.witness.attempts)
    for number, answer in enumerate(run.answers, 1):
        if number in run.broken_off:
            continue
        if number in successes and answer not in lines:
            yield f'task {number} has succeeded without its answer'
        if number in successes and files[number] != run.after[number]:
            yield f'task {number} has succeeded, but {differences(files[number], run.after[number])}'
        elif has_lost_data(run, number, files[number]):
            yield f'task {number} has lost data: {differences(files[number], run.before[number])}'
        if run.case.has('once') and starts[number] > 1:
            yield f'task {number} has started {starts[number]} times despite once'
    if run.main.code != 0 or run.broken_off:  # an interrupted sed leaves its temporary file
        files[0] = {name: entry for name, entry in files[0].items() if not name.startswith('data/sed')}
    if files[0] != run.after[0]:
        yield f'other files of the project: {differences(files[0], run.after[0])}'
    if run.second and (run.second.code, run.second.output.split()) != (0, run.second_answers):
        yield f'the second user has got exit code {run.second.code} and {run.second.output!r}: {run.second.errors}'


# ---- 2. Remote hosts did their share, or the run said why not ---------------------------------------------

def excuses(case, host):
    """Return patterns for the true reasons that a run may give for not using this host."""
    uses_files, found = case.has('commands', 'python', 'detached', 'make'), []
    if host == 'far1' and case.has('no-fuse') and uses_files:
        found.append('far1.*(virtual root|/dev/fuse)')
    if found and case.has('partition'):  # the run reports the last reason
        found.append('did not respond')
    if case.has('c', 'cpp') and case.has('outside'):
        found.append(f'because it reads {TABLE}')
    return found


def share(run):
    """A host has done its share if it took a task whenever the others were busy, and one of them was not repeated."""
    hosts_of = collections.defaultdict(set)
    for attempt in run.witness.attempts:
        if attempt.number > 0:
            hosts_of[attempt.number].add(attempt.host)
    for name in (host.name for host in run.site.workers):
        reasons = excuses(run.case, name)
        if any(re.search(pattern, run.errors()) for pattern in reasons):
            continue
        # Such a host was not awaited for long, and reasons are printed only at the end of a run.
        if reasons and (run.case.has('ctrl-c', 'killed') or {name} in hosts_of.values()):
            continue
        if name in run.absent:
            yield f'{name} was idle while tasks waited, and the run gave no true reason'
        elif run.case.accident == 'calm' and {name} not in hosts_of.values():
            yield f'no work of {name} was used, and the run gave no true reason'


# ---- 3. No host ran more than its slots -------------------------------------------------------------------

def slots(run):
    most = collections.Counter()
    for attempt in run.witness.attempts:
        limit = run.case.slots.get(attempt.host, 0)
        together = [each for each in (attempt, *attempt.beside) if each.is_released]
        if run.second and attempt.began_s > run.second_began_s + PREEMPT_AFTER_S:  # the other user's may be suspended
            together = [each for each in together if (each.number > 0) == (attempt.number > 0)]
        used = sum(min(2, limit or 1) if each.number > 0 and run.case.has('cpus') else 1 for each in together)
        if used > limit and not (run.case.has('detached') and attempt.host == 'near'):  # --attach reruns commands
            most[attempt.host] = max(most[attempt.host], used)
    for host, used in most.items():
        yield f'{host} has used {used} of its {run.case.slots.get(host, 0)} slots'


# ---- 4. Nothing is left behind ----------------------------------------------------------------------------

def processes(run, with_daemons):
    """Return the processes that do not exit. A daemon may keep an idle executor for the next job."""
    def is_daemon(path, name):
        return name in ('sshd', 'peerd', 'px_exec', 'px_reaper') or '/peerexec/programs/' in read(f'{path}/maps')

    def left():
        return [f'{name} on {host.name}' for host in run.site.hosts for path, name in host.processes().items()
                if with_daemons or not host.daemon or not is_daemon(path, name)]
    return [] if run.witness.wait(lambda: not left(), LEFT_S) else left()


def leftovers(run):
    if not run.witness.wait(lambda: not run.witness.waiting, LEFT_S):
        yield f'tasks still run on {[attempt.host for attempt in run.witness.waiting]}'
    run.shut_down()
    if left := processes(run, with_daemons=False):
        yield f'processes after the run: {left}'
    if not run.case.has('ssh'):
        busy = harness.observe(lambda names: not names, lambda: [
            name for name, peer in run.site.statuses().items() if peer['slots_used']])
        if busy:
            yield f'slots are in use after the run: {busy}'
    run.site.stop_daemons()
    if left := processes(run, with_daemons=True):
        yield f'processes after the daemons have stopped: {left}'
    for host in run.site.hosts:
        if host.daemon and not left and run.finish(host.daemon).code != 0:
            yield f'the daemon of {host.name} has exited with {host.daemon.code}'
        now = {path for path in host.files() if not path.startswith(f'{run.project.directory}/data')}
        was_interrupted = host.name == 'near' and run.case.has('ctrl-c', 'killed')
        if new := sorted(path for path in now - run.files_before[host]
                         if not KEPT.fullmatch(path) and not (was_interrupted and TEMPORARY.fullmatch(path))):
            yield f'files on {host.name}: {new[:8]}'
        may_evict = run.case.has('full-worker', 'full-submitter')  # a full disk makes room in the cache
        if gone := sorted(path for path in run.files_before[host] - now
                          if not (may_evict and re.fullmatch(r'/home/\w+/\.cache/peerexec/opencl/.*', path))):
            yield f'files have vanished from {host.name}: {gone[:8]}'


def of_job(run):
    """The checks that leave the daemons running."""
    return [f'{check.__name__}: {line}' for check in (results, share, slots) for line in check(run)]


def all_four(run):
    left = [f'leftovers: {line}' for line in leftovers(run)]  # first, since a process could still change the results
    return of_job(run) + left
