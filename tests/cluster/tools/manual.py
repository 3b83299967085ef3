"""Run the examples of pages of the manual, and compare their output with what the pages show.

    manual.py [--verbose] BUILD_DIRECTORY PAGE...      writes TAP; --verbose adds the output of every command

Each page gets new hosts, and runs from top to bottom. docs/CONTRIBUTING.md describes the markers."""

import json
import os
import pathlib
import random
import re
import shlex
import shutil
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / 'tests/lib'))
import harness  # noqa: E402
import markdown_examples  # noqa: E402
import workstations  # noqa: E402
from markdown_examples import HOSTS, compare  # noqa: E402

VERBOSE = '--verbose' in sys.argv
N_SLOTS = 2
COMMAND_S = 3 * harness.TIMEOUT_S  # other tests compete for the CPU
CLUSTER_FILE = '.config/peerexec/cluster.conf'
SHOWS_FAULT = re.compile(r'kill -(STOP|KILL)')
USES_SSH = re.compile(r'ssh|scp|rsync|peer-up| -S')
IS_INSTALLED = '''command -v "$1" || pkg-config --exists "$1" ||
python3 -c 'import importlib.util, sys; sys.exit(not importlib.util.find_spec(sys.argv[1]))' "$1"'''


class Missing(Exception):
    """This machine cannot run the rest of the page."""


def indented(text):
    return ''.join(f'    {line}\n' for line in text.splitlines()) or '    (nothing)\n'


def run_command(site, step, may_fail):
    host, deadline = site.hosts[step.host], time.monotonic() + harness.TIMEOUT_S
    is_background = bool(re.search(r'(?<!&)&\s*(#.*)?$', step.text))

    def attempt():
        output = host.type(step.text, COMMAND_S)
        while is_background and time.monotonic() < deadline:
            whole_lines = site.printed(output).rpartition('\n')[0]
            if compare(step, whole_lines, may_continue=True) != (False, True):
                break
            site.receive(min(deadline, time.monotonic() + 1))
        printed = site.printed(output)
        return compare(step, printed, is_background)[0] and (may_fail or host.status == 0), printed

    good, printed = harness.observe(lambda result: result[0], attempt) if 'eventually' in step.markers else attempt()
    if VERBOSE and good:
        print(''.join(f'# {line}\n' for line in f'{step.host}$ {step.text}\n{printed}'.splitlines()), end='')
    status = '' if may_fail or host.status == 0 else f'exit status {host.status}, and no "echo $?" follows\n'
    wanted = '\n'.join(step.lines)
    return good, f'{status}wanted:\n{indented(wanted)}printed:\n{indented(printed)}'


def run_hidden(site, command):
    host = site.hosts[HOSTS[0]]
    printed = site.printed(host.type(command, COMMAND_S))
    return host.status == 0, f'exit status {host.status}\nprinted:\n{indented(printed)}'


def save(site, step):
    """Write the file relative to the shell's current directory."""
    text = ''.join(f'{line}\n' for line in step.lines)
    workstations.write(site.hosts[HOSTS[0]].files / 'run/file', text, 0o755 if text.startswith('#!') else 0o644)
    return run_hidden(site, f'mkdir -p "$(dirname {step.text})" && cp -p /run/file {step.text}')


def start_cluster(site, options):
    """Start a peerd on each host but the first, and wait until the first host sees them all."""
    user, first, *others = site.hosts.values()

    def start(host, *more):
        log = host.start_daemon('peerd', '--name', host.name, '--ready-file', '/run/ready', *more,
                                *shlex.split(options))
        workstations.wait_for_daemons((host.files / 'run/ready').exists, [log])
        return log

    logs = [start(first, '--new-cluster')]
    for host in user, *others:
        workstations.write(host.home / CLUSTER_FILE, (first.home / CLUSTER_FILE).read_text(), 0o600)
    logs += map(start, others)
    workstations.wait_for_daemons(
        lambda: len(json.loads(user.run('peer-top', '--once', '--json').stdout or '[]')) == len(logs), logs)


def run_step(site, step, following):
    """Return whether the step is good, and the details of a failure."""
    if step.kind == 'command':
        return run_command(site, step, may_fail=bool(following) and following.text.startswith('echo $?'))
    if step.kind == 'setup':
        return run_hidden(site, step.text)
    if step.kind == 'file':
        return save(site, step)
    if step.kind == 'cluster':
        start_cluster(site, step.text)
    if step.kind == 'slurm':
        if not all(map(os.path.exists, workstations.SLURM_PROGRAMS)):
            raise Missing('slurmctld, slurmd, slurm-client or munge is not installed')
        site.start_slurm()
    if step.kind == 'opencl' and not os.path.exists('/etc/OpenCL/vendors/pocl.icd'):
        raise Missing('pocl is not installed')
    if step.kind == 'needs':
        for name in step.text.replace(',', ' ').split():
            if site.hosts[HOSTS[0]].run('sh', '-c', IS_INSTALLED, 'sh', name).returncode != 0:
                raise Missing(f'{name} is not installed')
    return True, ''


def make_site(lan, scratch, build, steps):
    """Return the hosts that these steps need."""
    code = '\n'.join(f'{step.host} {step.kind} {step.text}' + '\n'.join(step.lines if step.kind == 'file' else [])
                     for step in steps)
    is_local = not re.search('|'.join(HOSTS[1:]), code) and not any(step.kind in ('cluster', 'slurm') for step in steps)
    needs_ssh = not is_local and USES_SSH.search(code)
    if len(os.sched_getaffinity(0)) < N_SLOTS:
        raise Missing(f'the examples need {N_SLOTS} CPUs')
    if not is_local and not harness.has_virtual_root():
        raise Missing('remote commands need user namespaces and /dev/fuse')
    if needs_ssh and not (os.path.exists(workstations.SSHD) and shutil.which('ssh')):
        raise Missing('openssh-server or openssh-client is not installed')
    workstations.install(build, ROOT, scratch / 'prefix')
    workstations.add_toolchain(scratch / 'prefix')
    with_opencl = [name for step in steps if step.kind == 'opencl' for name in step.text.split() or HOSTS]
    try:
        site = workstations.Site(lan, scratch, HOSTS[:1] if is_local else HOSTS, with_opencl,
                                 share_home=any(step.kind == 'slurm' for step in steps),
                                 fixed=() if SHOWS_FAULT.search(code) else ('speculation', 'detection'))
    except PermissionError as error:
        raise Missing(f'no host can be made of namespaces: {error}') from None
    if needs_ssh:
        site.start_sshd()
    return site


def title(page, step):
    """A TAP description must not contain #."""
    what = f'{step.host}$' if step.kind == 'command' else step.kind
    return f'{page}:{step.line}: {what} {step.text[:200]}'.replace('#', '')


def examples(build, page):
    steps = []
    for step in markdown_examples.read(pathlib.Path(page).read_text(encoding='utf-8')):
        if step.kind == 'error':
            yield False, f'{page}:{step.line}: {step.text}'
        elif step.kind == 'not run':
            yield True, f'{page}:{step.line} # SKIP not run: {step.text}'
        else:
            steps.append(step)
    if not steps:
        return
    step = steps[0]
    try:
        with tempfile.TemporaryDirectory() as scratch, harness.Lan() as lan, \
                make_site(lan, pathlib.Path(scratch), build, steps) as site:
            for step, following in zip(steps, steps[1:] + [None]):
                good, details = run_step(site, step, following)
                yield good, title(page, step), details
    except Missing as reason:
        yield True, f'{page} from line {step.line} # SKIP {reason}'
    except (TimeoutError, EOFError) as error:
        yield False, title(page, step), f'{error}\nThe rest of the page was not run.'


def gnu_parallel_options(build, page):
    """Check the table of options: peer-run accepts those that are the same, and none of the missing ones."""
    text = pathlib.Path(page).read_text(encoding='utf-8')
    rows = dict(re.findall(r'^\| (same|missing) \| (.*) \|$', text, flags=re.M))
    for kind in 'same', 'missing':
        names = re.findall(r'(?<![\w-])-[\w-]+', rows.get(kind, ''))
        known = [name for name in names if 'no such option' not in
                 harness.run(build / 'tools/peer-run', '--dry-run', name, '1', '--', 'true').stderr]
        yield names and known == (names if kind == 'same' else []), f'{page}: the {kind} options', \
            f'listed: {names}\naccepted: {known}'


def run_pages(tap, build, pages):
    cpus = sorted(os.sched_getaffinity(0))
    os.sched_setaffinity(0, random.sample(cpus, min(N_SLOTS, len(cpus))))  # a peer has a slot for each of its CPUs
    os.umask(0o022)
    for page in map(os.path.relpath, pages):
        tap.run(examples(build, page))
        if pathlib.Path(page).resolve() == ROOT / 'docs/coming-from/gnu-parallel.md':
            tap.run(gnu_parallel_options(build, page))


def main():
    arguments = [word for word in sys.argv[1:] if word != '--verbose']
    if len(arguments) < 2:
        sys.exit(__doc__)
    harness.enter_own_network()
    tap = harness.Tap()
    run_pages(tap, pathlib.Path(arguments[0]).resolve(), arguments[1:])
    return tap.end()


if __name__ == '__main__':
    sys.exit(main())
