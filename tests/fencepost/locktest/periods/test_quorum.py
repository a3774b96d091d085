"""A search keeps its faults through a stall after a swap of nodes, and learns whether the cluster owed service."""

import asyncio
import itertools
from unittest import mock

import pytest

from fencepost.campaigns.locktest.clusters import quorum_probe
from tests.fencepost.locktest.periods.model_cluster import NODES, Model
from tests.fencepost.locktest.periods.model_defects import run
from tests.fencepost.locktest.periods.scripted_search import adapter
from tests.fencepost.locktest.stories import without_docker  # noqa: F401


class StuckFollower(Model):
    """At every fourth swap, the returning node cannot catch up until the third is back."""

    swaps, is_stalled = 0, False

    def healed(self, fault):
        is_swap = any(self.faults.values())
        self.swaps += is_swap
        self.is_stalled = is_swap and (self.is_stalled or self.swaps % 4 == 0)

    def serves(self, node, client):
        return not self.is_stalled and super().serves(node, client)


class StuckAtOnce(StuckFollower):
    def healed(self, fault):
        self.is_stalled = any(self.faults.values())


class Shrinking(Model):
    """Needs a majority of the nodes that last served together."""

    group = frozenset(NODES)

    def serves(self, node, client):
        up = frozenset(filter(self.is_up, NODES))
        if 2 * len(up & self.group) <= len(self.group) or not super().serves(node, client):
            return False
        self.group = up
        return True


@pytest.mark.slow
@pytest.mark.parametrize(
    ("model", "seed", "measured", "exit_code", "measures"),
    [
        pytest.param(StuckAtOnce, 1, "fixed", 1, True, id="it stalls before it has served after a swap"),
        pytest.param(StuckFollower, 2, None, 1, False, id="it has served after a swap"),
        pytest.param(Shrinking, 1, "shrinks", 0, True, id="it shrinks"),
        pytest.param(Shrinking, 1, "fixed", 1, True, id="it never serves after a swap"),
        pytest.param(Shrinking, 1, asyncio.CancelledError, 2, True, id="the search ends during the measurement"),
    ],
)
def test_a_stall_after_a_swap(model, seed, measured, exit_code, measures, tmp_path):
    with mock.patch.object(quorum_probe, "measure", mock.AsyncMock(side_effect=itertools.repeat(measured))) as probe:
        done, _ = run(model, "fuzz", adapter(), "--seeds", f"{seed}..{seed + 6}", "--store", tmp_path)
    assert (done.returncode, probe.called) == (exit_code, measures), done.stdout
