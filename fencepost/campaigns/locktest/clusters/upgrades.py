"""The cluster case that starts on the previous release, and replaces the nodes one by one while locks are held."""

from __future__ import annotations

from dataclasses import replace

from fencepost.campaigns.locktest.clusters.restarts import ROLLING
from fencepost.scenario import Scenario
from nemesis import kinds
from nemesis.spec import FaultSpec

CASE = "cluster.upgrade"
NEEDS = "a Compose project or an image with several nodes"


UPGRADE = replace(
    ROLLING,
    name=CASE.rpartition(".")[2],
    row="upgrade",
    title="the nodes are upgraded one by one",
    specs=lambda aim: [FaultSpec(kinds.UPGRADE, (node,)) for node in aim.nodes],
    upgrades=True,
)


def is_tested(scenario: Scenario) -> bool:
    """Return whether a scenario, or the test that it stands for, upgrades its nodes."""
    if scenario.deployment is None or scenario.deployment.previous is None:
        return False
    if scenario.test is not None:
        return scenario.nodes > 1 and scenario.test.selects(CASE)
    return any(spec.fault == kinds.UPGRADE for spec in scenario.nemesis)
