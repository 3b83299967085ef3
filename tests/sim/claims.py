"""Claims of docs/figures/README.md, each on a small version of its figure, with a band.

    claims.py PEER-FIGURES SOURCE_ROOT      writes TAP

All of it is virtual time: the same code gives the same figures on any machine. A change of the core that turns one of
these red has made a published claim untrue. Either mend the core, or draw the figure anew and change the page."""

import functools
import sys

from figures import cell, column, run_all

STREAM = '--peers 300 --tasks 30 --jobs 400 --seeds 2 --loads 0.1,0.5,0.7,0.9 --policies late3,ours'


@functools.cache
def loads_of(figures):
    figure = figures.json(f'delay {STREAM}')
    return {(row['policy'], row['load']): row for row in figure['rows']}


def delay(figures):
    """delay: as short as with late binding and three probes per task"""
    rows = loads_of(figures)
    for load in (0.1, 0.5, 0.7, 0.9):
        ours, late = (rows[policy, load]['delay_ms'] for policy in ('ours', 'late3'))
        assert ours <= (1.15 if load == 0.7 else 1.08) * late, f'at load {load}: {ours} ms, late3 {late}'


def messages(figures):
    """messages: no more than late binding with three probes per task"""
    rows = loads_of(figures)
    for load in (0.1, 0.5, 0.7, 0.9):
        ours, late = (rows[policy, load]['messages_per_task'] for policy in ('ours', 'late3'))
        assert ours < 1.02 * late, f'at load {load}: {ours} per task, late3 {late}'


def trees(figures):
    """tree, grain: efficiency over 0.93 on 64 and 1,024 peers with less than one message per leaf"""
    figure = figures.json('tree --peers 64,1024 --seeds 1')
    for n_peers in (64, 1024):
        assert cell(figure, 'split', n_peers, 'efficiency') > 0.93
        assert cell(figure, 'split', n_peers, 'messages_per_leaf') < 1
    figure = figures.json('grain --points 1,10,50 --seeds 1')
    assert min(column(figure, 'split', 'efficiency')) > 0.91
    assert cell(figure, 'split', 1, 'messages_per_leaf') < 0.2


def number(figures):
    """number: a loop is as fast as its number allows, a tree by 2 needs none, a tree by 8 needs 4"""
    figure = figures.json('number --points 1,4,16,64 --seeds 1')
    assert 3.5 < cell(figure, 'loop', 16, 'makespan_over_ideal') < 4.2
    assert cell(figure, 'loop', 64, 'makespan_over_ideal') < 1.15
    assert max(column(figure, 'tree by 2', 'makespan_over_ideal')) < 1.08
    assert cell(figure, 'tree by 8', 4, 'makespan_over_ideal') < 1.15


def speculation(figures):
    """speculation: heavy tails gain much for little duplicate work, other laws lose next to nothing"""
    figure = figures.json('speculation --points 10 --seeds 2')
    assert cell(figure, 'pareto', 10, 'gain') > 4 and cell(figure, 'lognormal', 10, 'gain') > 1.15
    for line, percent in (('pareto', 7), ('lognormal', 6), ("pareto, task's", 4), ("lognormal, task's", 2.5),
                          ('exponential', 1), ('shifted', 1)):
        vain = cell(figure, line, 10, 'vain_percent')
        assert vain < percent, f'{line}: {vain} %'
    assert cell(figure, 'uniform', 10, 'started') == 0


def slow(figures):
    """slow: a tree hardly notices slow peers, speculation helps a loop with 5 % of them"""
    figure = figures.json('slow --points 0,5,10 --seeds 2')
    assert max(column(figure, 'tree', 'makespan_over_ideal')) < 1.09
    helped, unhelped = (cell(figure, line, 5, 'makespan_over_ideal') for line in ('loop', 'loop, without speculation'))
    assert helped < 1.38 and helped < 0.96 * unhelped, (helped, unhelped)


def loss(figures):
    """loss: all slots that are left do work, before, during and after the loss of 30 % of the peers"""
    figure = figures.json('loss --seeds 1')
    rows = {row['x']: row for row in figure['rows']}
    busy = {x: row['done']['mean'] + row['in_vain']['mean'] for x, row in rows.items()}
    assert min(busy[x] for x in (3, 4, 5, 6, 7, 8)) > 99
    assert min(busy[x] for x in (12, 13, 14, 15, 16, 17)) > 67
    assert min(busy[x] for x in (21, 22, 23, 24, 25)) > 97


def detection(figures):
    """detection: the default finds a dead peer within 2.5 s and is never wrong on a calm network"""
    figure = figures.json('detection --points 2.5 --seeds 1')
    assert 2 < cell(figure, 'calm', 2.5, 'found_after_s') < 2.5
    assert cell(figure, 'calm', 2.5, 'false_alarms_per_hour') == 0
    assert cell(figure, '5 % lost', 2.5, 'false_alarms_per_hour') < 1
    assert cell(figure, 'pauses of up to 2 s', 2.5, 'false_alarms_per_hour') < 3


def views(figures):
    """views: after the loss of half of the peers their names are forgotten, and no survivor is cut off"""
    below = figures.json('views --peers 300 --points 0,15,25 --seeds 1')['below']
    assert cell(below, 'views of 32', 15, 'dead_percent') < 1.5
    assert cell(below, 'views of 64', 25, 'dead_percent') < 3
    for line in ('views of 32', 'views of 64', 'views of 128'):
        assert max(column(below, line, 'survivors_apart_percent')) == 0


def control(figures):
    """control: messages about who is there do not grow with the cluster"""
    figure = figures.json('control --peers 16,256 --seeds 1')
    assert figure['flat']
    assert cell(figure, 'idle', 256, 'control') < 2.3 and cell(figure, 'at work', 256, 'control') < 10


if __name__ == '__main__':
    sys.exit(run_all([delay, messages, trees, number, speculation, slow, loss, detection, views, control]))
