"""The rules for a random fault with `pace: cluster`."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from cluster.registry import UnknownNameError
from fencepost.scenario import adapters, fault_plan
from fencepost.scenario.model import Scenario
from nemesis.kinds import REPEATED
from nemesis.partition_shapes import minority
from nemesis.spec import Problem
from nemesis.walk import handovers
from nemesis.walk.move_names import kinds_of, race_of
from workloads.behaviours import steady


def problems(scenario: Scenario) -> Iterator[Problem]:
    walks = {f"nemesis[{number}]": spec for number, spec in enumerate(scenario.nemesis) if spec.is_walk}
    for count, (field, spec) in enumerate(walks.items()):
        try:
            usable = fault_plan.walkable(scenario)
        except UnknownNameError:  # reported elsewhere
            return
        if count or spec.every_ns is not None:
            yield Problem(f"{field}.pace", "a second or repeated fault with this pace", "one, with `at` and `for`")
        if scenario.nodes < 2:
            yield Problem(f"{field}.pace", "cluster", "timer, or two or more nodes")
        unusable = [kind for kind in spec.named_kinds if kind not in usable]
        if unusable or not spec.named_kinds:
            yield Problem(f"{field}.kinds", ", ".join(unusable) or "none", f"some of {', '.join(usable)}")
        for move in spec.listed(REPEATED):
            if missing := sorted(kinds_of(move) - set(spec.named_kinds)):
                yield Problem(f"{field}.{REPEATED}", move, f"{' and '.join(missing)} in `kinds` for that move")
            elif race_of(move) and not minority(scenario.nodes):
                yield Problem(f"{field}.{REPEATED}", move, "three or more nodes for that move")
            elif move in handovers.HANDOVERS and (lack := _lack(scenario, move)):
                yield Problem(f"{field}.{REPEATED}", move, f"{lack} for that move")


def _lack(scenario: Scenario, handover: str) -> str | None:
    if scenario.workload.kind != steady.KIND:
        return f"the workload {steady.KIND}"
    if handovers.needs_store(handover) and not scenario.stores():
        return "a Compose project whose nodes depend on a store"
    if handovers.needs_longer_renewals(handover):
        with contextlib.suppress(UnknownNameError):  # reported elsewhere
            adapter = adapters.for_scenario(scenario)
            return None if adapter and adapter.renews_for_any_lease else "an adapter with `renew(lock, lease_s)`"
    return None
