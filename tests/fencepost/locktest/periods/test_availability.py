"""The command `fuzz` on models of broken and correct clusters."""

import math
from unittest import mock

import pytest

from fencepost.locktest.periods import reduction
from fencepost.locktest.periods.searcher import EXPIRY
from tests.fencepost.fuzzing import constructed_search
from tests.fencepost.locktest.periods.model_cluster import Model, workers
from tests.fencepost.locktest.periods.test_search import adapter
from tests.fencepost.locktest.stories import without_docker  # noqa: F401


class SlowFailover(Model):
    timeout_s = 22


class SlowFailoverWithoutProbe(SlowFailover):
    has_probe = False


class NodeNeverReturns(Model):
    stuck = ()

    def healed(self, fault):
        self.stuck = self.stuck or fault.targets[:1]

    def is_up(self, node):
        return node not in self.stuck and super().is_up(node)


class NodeOnceNeverReturns(NodeNeverReturns):
    def is_up(self, node):
        return super().is_up(node) if self.number == 1 else Model.is_up(self, node)


class CircuitBreaker(Model):
    """After an error, each of these clients fails for a minute."""

    clients = range(100)

    def __init__(self, number):
        super().__init__(number)
        self.open_until_s = {}

    def serves(self, node, client):
        if self.now_s < self.open_until_s.get(client, 0):
            return False
        if not (served := super().serves(node, client)) and client in self.clients:
            self.open_until_s[client] = self.now_s + 60
        return served


class OneClientNeverReconnects(Model):
    term_at_start = 1

    def serves(self, node, client):
        return super().serves(node, client) and (client != 23 or self.term == self.term_at_start)


class RecoversEverMoreSlowly(Model):
    """Each outage after healing is less than twice the previous one."""

    outage_s, silent_until_s = 15, 0

    def healed(self, fault):
        self.outage_s *= 1.5
        self.silent_until_s = self.now_s + self.outage_s

    def serves(self, node, client):
        return self.now_s >= self.silent_until_s and super().serves(node, client)


class NeverExpires(Model):
    def expiry_s(self, lease_s):
        return math.inf


class ElectionLosesLeases(Model):
    def report_leader(self):
        if self.term != getattr(self, "reported", 1):
            for lock in self.locks.values():
                lock.end_s = math.inf
        self.reported = self.term
        super().report_leader()


def fuzz(model, periods=1, cut_off_s=None):
    options = "--seeds", f"1..{periods}"
    return constructed_search.fuzz(adapter(), None, *options, kinds=("kill",), started=workers(model, cut_off_s))


@pytest.mark.parametrize("model", [Model, SlowFailover, SlowFailoverWithoutProbe])
def test_a_correct_cluster_passes_and_is_seen_to_expire_its_locks(model):
    result = fuzz(model, periods=3)
    assert (result["exit_code"], result["not_tested"]) == (0, {})


@pytest.mark.parametrize(
    ("model", "periods", "claim"),
    [
        (NodeNeverReturns, 1, "recovery"),
        (CircuitBreaker, 1, "recovery"),
        (OneClientNeverReconnects, 1, "recovery"),
        (RecoversEverMoreSlowly, 3, "recovery"),
        (NeverExpires, 1, "available"),
        (ElectionLosesLeases, 1, "available"),
    ],
)
def test_a_broken_cluster_fails(model, periods, claim):
    result = fuzz(model, periods)
    assert result["exit_code"] == 1
    assert [(bug["claim"], bug["also"]) for bug in result["failures"]] == [(claim, [])]


def test_an_outage_that_no_other_cluster_repeats_is_no_pass():
    with mock.patch.object(reduction, "TRIALS_MAX", 1):
        assert fuzz(NodeOnceNeverReturns)["exit_code"] == 2


@pytest.mark.parametrize(
    ("model", "cut_off_s", "code"),
    [(SlowFailoverWithoutProbe, 45, 0), (NodeNeverReturns, 25, 0), (NodeNeverReturns, 37, 2)],
)
def test_a_period_that_is_cut_off_is_overdue_only_if_its_current_wait_is(model, cut_off_s, code):
    result = fuzz(model, cut_off_s=cut_off_s)
    assert result["exit_code"] == code
    assert EXPIRY in result["not_tested"]
