"""The rules for a random fault with `pace: cluster`."""

from __future__ import annotations

from collections.abc import Iterator

from cluster.registry import UnknownNameError
from fencepost.scenario import fault_plan
from fencepost.scenario.model import Scenario
from nemesis.kinds import REPEATED
from nemesis.partition_shapes import minority
from nemesis.spec import Problem
from nemesis.walk.move_names import RACES, kinds_of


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
            elif move in RACES and not minority(scenario.nodes):
                yield Problem(f"{field}.{REPEATED}", move, "three or more nodes for that move")
