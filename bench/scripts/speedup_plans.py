"""Prepare the command workloads of speedup.py: find their software, write their projects, and list their runs."""

from __future__ import annotations

import argparse
import json
import os
import pathlib
import re
import shutil
import sys
from typing import Any, NamedTuple

import speedup_inputs
from page_speedup import INSTALL, LOCAL, OURS, RIVALS
from speedup_hosts import Point, harness

N_FILES, N_SOURCES, SIZE_MIN = 80, 99, 4
N_FITS, FOLDS = 120, 5
DESCRIBE_SKLEARN = ('import json, sklearn, sys; '
                    'print(json.dumps([sys.executable, sys.prefix, sys.base_prefix, sklearn.__version__]))')
DESCRIBE_TASKVINE = 'import ndcctools.taskvine, sys; print(sys.executable)'
# The connection stays open until all workers have reported, so that no host's slot is free for a second command.
IMPORTER = '''import sklearn
import socket, sys
with socket.create_connection((sys.argv[1], int(sys.argv[2]))) as connection:
    connection.sendall(sklearn.__version__.encode() + b'\\n')
    connection.recv(1)
'''


class Plan(NamedTuple):
    points: list[Point]  # the runs of one repeat
    settings: dict[str, Any]  # the directory "project", and what else speedup_commands.py needs
    description: dict[str, Any]  # the keys that the results get in addition


class Skipped(Exception):
    """A workload cannot run on this machine. The text says why, and what to do."""


def output_of(*command: object) -> str:
    """Return what a program prints; nothing if it is missing or fails."""
    try:
        done = harness.run(*command)
    except OSError:
        return ''
    return '' if done.returncode else done.stdout.strip()


def version_of(name: str, program: object) -> list[str]:
    """Return the name with the version of a program; nothing if it is missing."""
    return [f'{name} {version}' for version in re.findall(r'\d+(?:\.\d+)+', output_of(program, '--version'))[:1]]


def require(*programs: str) -> None:
    if missing := [program for program in programs if not shutil.which(program)]:
        raise Skipped(f'{", ".join(missing)} not found; install the missing programs')


def points_beside_rival(name: str, size: int, n_hosts: int, has_rival: bool) -> list[Point]:
    if not has_rival:
        print(f'speedup.py: {RIVALS[name]} was not found. To measure it, {INSTALL[RIVALS[name]]}.', file=sys.stderr)
    return [Point(name, size, system, n_hosts) for system in [OURS] + [RIVALS[name]] * has_rival]


def describe_environment(options: argparse.Namespace) -> tuple[dict[str, Any], list[str]]:
    """Return the settings for scikit-learn's environment, and its software.

    Describing the environment also loads it into the page cache, and lets Python write missing bytecode."""
    advice = 'name the Python of a conda or virtual environment that has scikit-learn with --python'
    if not (described := output_of(options.python, '-I', '-c', DESCRIBE_SKLEARN)):
        raise Skipped(f'{options.python} cannot import scikit-learn; {advice}')
    python, prefix, base, version = json.loads(described)
    is_conda = pathlib.Path(prefix, 'conda-meta').is_dir()
    if prefix == base and not is_conda:
        raise Skipped(f'{options.python} does not belong to an environment; {advice}')
    # The interpreter behind a virtual environment is the submitter's own too, unless it is system software.
    hidden = sorted({prefix, *([] if pathlib.Path(base).is_relative_to('/usr') else [base])}, reverse=True)
    activated = {'CONDA_PREFIX' if is_conda else 'VIRTUAL_ENV': prefix,
                 'PATH': os.pathsep.join([os.path.dirname(python), harness.ENVIRONMENT['PATH']])}
    return ({'python': python, 'version': version, 'hidden': hidden, 'environment': activated},
            [f'scikit-learn {version}', *version_of('Python', python)])


def plan_import(options: argparse.Namespace, project: pathlib.Path) -> Plan:
    settings, software = describe_environment(options)
    (project / 'importer.py').write_text(IMPORTER)
    points = [Point('import', 1, OURS if n_hosts > 1 else LOCAL, n_hosts)
              for n_hosts in sorted({1, 2, options.hosts[-1]})]
    return Plan(points, settings, {'software': software})


def plan_search(options: argparse.Namespace, project: pathlib.Path) -> Plan:
    settings, software = describe_environment(options)
    if not output_of(options.python, '-I', '-c', 'import joblib, sklearn.svm; print(1)'):
        raise Skipped(f'{options.python} cannot import joblib and sklearn.svm; install scikit-learn again')
    shutil.copy(pathlib.Path(__file__).with_name('speedup_search.py'), project)
    dask = output_of(options.python, '-I', '-c', 'import distributed; print("Dask", distributed.__version__)')
    size = FOLDS * max(1, round(N_FITS * options.scale / FOLDS))
    return Plan(points_beside_rival('search', size, options.hosts[-1], bool(dask)), {**settings, 'n_fits': size},
                {'software': software + [dask] * bool(dask)})


def plan_xz(options: argparse.Namespace, project: pathlib.Path) -> Plan:
    require('xz')
    speedup_inputs.write_texts(project, size := max(SIZE_MIN, round(N_FILES * options.scale)))
    python = output_of(options.taskvine or options.python, '-I', '-c', DESCRIBE_TASKVINE)
    worker = os.path.join(os.path.dirname(python), 'vine_worker')
    rival = version_of('TaskVine', worker) if python else []
    return Plan(points_beside_rival('xz', size, options.hosts[-1], bool(rival)), {'python': python, 'worker': worker},
                {'software': version_of('xz', 'xz') + rival})


def plan_build(options: argparse.Namespace, project: pathlib.Path) -> Plan:
    require('make', 'gcc')
    speedup_inputs.write_project(project, size := max(SIZE_MIN, round(N_SOURCES * options.scale)), options.sources)
    reference = shutil.copytree(project, project.with_name('reference'))
    done = harness.run('make', '-s', '-j', len(os.sched_getaffinity(0)), cwd=reference, timeout_s=options.limit,
                       env={name: harness.ENVIRONMENT[name] for name in ('PATH', harness.MARK)})
    if done.returncode:
        sys.exit(f'{done.stderr}speedup.py: the local build has failed; each source must compile with "gcc -O2 -c"')
    rival = version_of('distcc', 'distcc') if shutil.which('distccd') else []
    return Plan(points_beside_rival('build', size, options.hosts[-1], bool(rival)), {'reference': str(reference)},
                {'software': rival})


PLANNERS = {'import': plan_import, 'xz': plan_xz, 'build': plan_build, 'search': plan_search}


def prepare(options: argparse.Namespace, scratch: pathlib.Path) -> dict[str, Plan]:
    """Return the plan of each selected command workload that can run, and say why the others cannot."""
    plans = {}
    for name in (name for name in options.only if name in PLANNERS):
        (project := scratch / name).mkdir()
        try:
            if options.hosts[-1] < 2:
                raise Skipped('it needs a worker; select at least 2 hosts with --hosts')
            if not harness.has_virtual_root():
                raise Skipped('remote commands have no virtual root; allow user namespaces and access to /dev/fuse')
            plans[name] = PLANNERS[name](options, project)
            plans[name].settings['project'] = str(project)
        except Skipped as reason:
            print(f'speedup.py: the workload {name} is skipped: {reason}', file=sys.stderr)
    return plans
