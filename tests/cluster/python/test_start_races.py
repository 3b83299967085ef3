"""The scheduler gets declines and the ends of starts in chosen orders, which real hosts produce only by chance.

A call that may not be declined can reach a host that is still starting, and then waits for it."""

import sys
from unittest import mock

import pytest

from python_site import PACKAGES

sys.path.insert(0, str(PACKAGES))
from peerexecutor import calls, lanes, messages, scheduler, settings  # noqa: E402

FIRST, SECOND, THIRD = (bytes([peer]) * 8 + b'\1' + bytes(7) for peer in (1, 2, 3))


class Runner:
    """Stands for `peer-run`, and notes the flags of each request."""

    def __init__(self):
        self.loop, self.slots, self.n_hosts, self.starts, self.flags = mock.Mock(), 6, 3, {}, []

    @property
    def last_id(self):
        return len(self.flags)

    def send(self, batch, options, packet):
        self.flags.append(messages.TASK.unpack_from(packet)[3])


class OneCall:
    def __init__(self):
        self.runner, self.starting = Runner(), {}
        self.scheduler = scheduler.Scheduler(mock.Mock(), mock.Mock(barred={}),
                                             scheduler.Rules(1, False, True, True, None), None)
        self.scheduler.meet = lambda lane, batch, answers: lane.starts.meet(answers[0].worker)
        self.call = calls.Call(None, [], False, 'kind', settings.DEFAULTS, True)
        self.call.lanes = lanes.Lanes(self.runner, 'job')
        self.scheduler.begin(self.call)

    def send(self):
        """Let the call's patience end. Return whether its next request may be declined."""
        n_before = self.runner.last_id
        self.call.lane.starts.awaited.clear()
        self.scheduler.fill()
        assert self.runner.last_id == n_before + 1
        return bool(self.runner.flags[-1] & messages.NEEDS_READY)

    def decline(self, worker):
        """Return whether that starts the worker."""
        n_before = self.runner.last_id
        self.scheduler.declined([self.call], worker, 0)
        if self.runner.last_id > n_before:
            self.starting[worker] = self.runner.starts[self.runner.last_id]
        return self.runner.last_id > n_before

    def end_start(self, worker, succeeds=True):
        self.starting.pop(worker)([mock.Mock(worker=worker)] if succeeds else [])


@pytest.fixture
def one():
    made = OneCall()
    assert made.send() and made.decline(FIRST)
    return made


def test_a_decline_that_the_end_of_a_start_overtakes_starts_nothing(one):
    assert one.send()
    one.end_start(FIRST)
    assert not one.decline(FIRST)
    assert one.send()


def test_a_call_may_still_be_declined_after_it_has_started_several_workers(one):
    for worker in SECOND, THIRD:
        assert one.send() and one.decline(worker)
    one.end_start(FIRST)
    one.end_start(SECOND)
    assert one.send()


def test_a_call_insists_after_the_second_start_of_one_worker(one):
    one.end_start(FIRST)
    assert one.send() and one.decline(FIRST)
    one.end_start(FIRST)
    assert not one.send()


def test_a_call_insists_after_a_failed_start(one):
    one.end_start(FIRST, succeeds=False)
    assert not one.send()
