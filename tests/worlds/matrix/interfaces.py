"""How alice runs the tasks through each interface, and serially. All print "NUMBER ANSWER" for a finished task."""

import json
import os

from .user import TABLE

JOBLOG = '/run/jobs'


def logins(case):
    return ','.join(':' if host == 'near' else f'{slots}/{host}' for host, slots in case.slots.items() if slots)


def chosen(case, words_of):
    """Return the words of the features that the case has."""
    return [word for feature, words in words_of.items() if case.has(feature) for word in words]


def tables(case):
    return chosen(case, {'outside': [TABLE]})


def local_slots(case, option):
    return [option, str(case.slots['near'])] if case.slots['near'] else []


def transport(case, option='--transport'):
    return chosen(case, {'zeromq': [option, 'zeromq']})


def priority(case):
    return case.choice('priority', [-5, 100])


def commands(case, n_tasks, is_serial):
    if is_serial:
        return ['sh', '-ec', f'for n in $(seq {n_tasks}); do ./task.sh $n data/$n.in "$@"; done', 'sh', *tables(case)]
    options = chosen(case, {'cpus': ['--cpus', 2], 'memory': ['--memory', '10M'], 'once': ['--once'],
                            'priority': ['--priority', priority(case)], 'not-here': ['--not-here']})
    options += ['--detach'] if case.has('detached') else \
        ['--joblog', JOBLOG, *local_slots(case, '-j'), *chosen(case, {'ssh': ['-S', logins(case)]})]
    command = ['./task.sh', '{}', 'data/{}.in', *tables(case)]
    if case.has('wildcards'):
        command = [f'touch data/{{}}.x1 data/{{}}.x2 && {" ".join(command)} && rm data/{{}}.x*']
    return ['peer-run', *options, *transport(case), '--', *command, ':::', *range(1, n_tasks + 1)]


def python(case, n_tasks, is_serial):
    arguments = (local_slots(case, '-j') or ['--not-here']) + transport(case)
    keywords = dict(chosen(case, {'ssh': [('ssh', logins(case))], 'priority': [('priority', priority(case))]}))
    common = dict(chosen(case, {'cpus': [('cpus', 2)], 'once': [('once', True)]}))
    options = [{**common, 'memory': size} for size in ('10M', '20M')] if case.has('memory') else [common]
    return ['python3', 'calls.py', json.dumps(None if is_serial else [arguments, keywords, options]), n_tasks,
            *tables(case)]


def program(case, n_tasks, is_serial):
    options = ['--px-cluster', 'none', 'serial'] if is_serial else [
        *(local_slots(case, '--px-slots') or ['--px-not-here']), *transport(case, '--px-transport'),
        *chosen(case, {'ssh': ['--px-ssh', logins(case)], 'memory': ['--px-need', 'memory>=10M'],
                       'priority': ['--px-priority', priority(case)]}), case.has('once') or 'parallel']
    resources = 2 if case.has('cpus') else 1, 10 if case.has('memory') else 0
    return ['./branch' if case.has('c') else './map', *options, n_tasks, *resources, *tables(case)]


def make(case, n_tasks, is_serial):
    need = 'memory>=10M' if case.has('peer-sh') else '"memory>=10M"'  # a shell reads CC, but not SHELL
    launcher = [case.has('peer-sh') or 'peer-cc', *local_slots(case, '-j'), *transport(case),
                *chosen(case, {'memory': ['--need', need]})]
    joined = ' '.join(launcher)
    tools = ['CC=gcc', f'SHELL={joined}'] if case.has('peer-sh') else [f'CC={joined} gcc']
    return ['make', '-kr', *(['CC=gcc'] if is_serial else ['-j', 10, *tools]),
            *chosen(case, {'outside': [f'CFLAGS=-I{os.path.dirname(TABLE)}']}),
            f'NUMBERS={" ".join(map(str, range(1, n_tasks + 1)))}']


WORDS = {'commands': commands, 'detached': commands, 'python': python, 'c': program, 'cpp': program, 'make': make}
