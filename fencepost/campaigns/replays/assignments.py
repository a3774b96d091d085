"""Decides which nodes a replay uses, if its report does not say which roles they had.

Such a report names nodes, because it is of an earlier release or because its cluster has no leader probe. Its runs then
take turns with the nodes. Where the leader is known, a run counts for the named node that led in it.
"""

from __future__ import annotations

import contextlib
import math
from dataclasses import dataclass, replace

import checker
from checker.history import HistoryError
from checker.timeline import Timeline
from cluster import places
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import reports
from fencepost.runs.analysis import repro_file
from fencepost.scenario import Scenario, ScenarioError, by_role, fault_plan, override, read, story


@dataclass(frozen=True, slots=True)
class Assignments:
    """The scenarios that take turns. `watched` has the named nodes, if it can be seen which of them leads."""

    scenarios: tuple[Scenario, ...]
    watched: tuple[str, ...] = ()

    @property
    def count(self) -> int:
        """The number of situations. All nodes that are not named are alike."""
        return min(len(self.scenarios), len(self.watched) + 1) if self.watched else len(self.scenarios)

    def situation(self, turn: int, run: RunFolder) -> int | None:
        """Return which of the situations a run of `scenarios[turn]` had; None if that is not known."""
        if not self.watched:
            return turn
        nodes = self.scenarios[0].node_names()
        if (leader := _first_leader(run)) is None or leader not in nodes:
            return None
        written = nodes[(nodes.index(leader) - turn) % len(nodes)]
        return self.watched.index(written) if written in self.watched else len(self.watched)


def of(scenario: Scenario) -> Assignments:
    """Return what a replay of a known bug runs. The nodes that an author has named stay as they are."""
    if not by_role.has_equal_nodes(scenario):
        return Assignments((scenario,))
    if story.is_story(scenario):
        return _of_story(scenario)
    named = by_role.uses(by_role.with_targets(scenario))
    if not named or not _is_report_of_real_nodes(scenario):
        return Assignments((scenario,))
    if (known := _by_stored_history(scenario)) != scenario:
        return Assignments((known,))
    nodes = scenario.node_names()
    shifts = (dict(zip(nodes, nodes[turn:] + nodes[:turn], strict=True)) for turn in range(1, len(nodes)))
    try:
        others = [override(by_role.renamed(scenario, names)) for names in shifts]
    except ScenarioError:  # its clients cannot be moved, so only the elections vary
        return Assignments((scenario,) * len(nodes))
    return Assignments((scenario, *others), tuple(named) if fault_plan.has_leader(scenario) else ())


def _of_story(scenario: Scenario) -> Assignments:
    """Return the story with the seeds that give each assignment of its roles, unless a probe binds them."""
    if fault_plan.has_leader(scenario):
        return Assignments((scenario,))
    turns = range(math.ceil(story.assignments(scenario) / scenario.repeat))
    return Assignments(tuple(replace(scenario, seed=scenario.seed + turn * scenario.repeat) for turn in turns))


def _is_report_of_real_nodes(scenario: Scenario) -> bool:
    if scenario.reproduces is None and not reports.is_repro_file(scenario):
        return False
    if places.loop_factory(scenario.place) is None:
        return True
    # `--place sim` may have replaced the file's own place.
    return scenario.path is not None and places.loop_factory(read(scenario.path).place) is None


def _by_stored_history(scenario: Scenario) -> Scenario:
    """Return an earlier release's scenario by role, if the run that it describes is beside it."""
    run = reports.directory_of(scenario)
    # The repro.yaml of a test's case need not be the script that ran.
    if run is not None and scenario.workload.steps is None:
        with contextlib.suppress(OSError, HistoryError):
            return repro_file.with_roles(scenario, checker.read(run.history).events)
    return scenario


def _first_leader(run: RunFolder) -> str | None:
    with contextlib.suppress(OSError, HistoryError):
        return next((leader.node for leader in Timeline.of(checker.read(run.history).events).leaders), None)
    return None
