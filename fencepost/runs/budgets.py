"""What each phase of a run may take, and what is said when that is spent."""

from __future__ import annotations

from collections.abc import Awaitable, Sequence
from typing import TypeVar

from cluster import places
from cluster.concurrency import DeadlineError, within
from cluster.places.base import Place
from cluster.readiness import Readiness, await_ready
from fencepost.runs import final_phase
from fencepost.scenario import Scenario
from fencepost.scenario.model import RECOVER_QUORUM
from workloads import kinds

START_BUDGET_S = 30.0
READY_BUDGET_S = 30.0
#: Each client of a library is a process that imports it.
LIBRARY_BUDGET_S = 120.0
#: The nemesis has budgets of its own for each fault; this one is for all of it.
HEAL_BUDGET_S = 60.0
#: Probing after healing; longer than the claim `recovery` allows, so that a breach of it is seen as one.
RECOVERY_BUDGET_S = 40.0
COUNTERS_BUDGET_S = 5.0
STOP_BUDGET_S = 30.0
#: How long open calls may take to come back once no more are made.
DRAIN_S = 5.0
#: What a phase may take beyond what its work needs, before it counts as hung.
SLACK_S = 15.0

T = TypeVar("T")


class PhaseError(Exception):
    """The testbed could not do its part; the message is for the user."""


def start_budget_s(scenario: Scenario) -> float:
    """What the place takes for its own, if it says so."""
    return float(getattr(places.load(scenario.place), "start_budget_s", START_BUDGET_S))


def stop_budget_s(scenario: Scenario) -> float:
    return float(getattr(places.load(scenario.place), "stop_budget_s", STOP_BUDGET_S))


def main_budget_s(scenario: Scenario) -> float:
    return scenario.time_limit_ns / 1e9 + DRAIN_S + SLACK_S


def final_budget_s(scenario: Scenario) -> float:
    """Each thread takes its keys one after the other, and each may have to outlast a lease."""
    workload = scenario.workload
    turns = -(-(workload.keys + workload.left) // workload.clients)
    patience_s = (kinds.longest_lease_ms(workload) + workload.timeout_ms) / 1000 + SLACK_S
    return 2 * turns * patience_s + (final_phase.budget_s(scenario) if final_phase.is_judged(scenario) else 0)


def budget_s(scenario: Scenario) -> float:
    """All phases together: what no run can take unless something hangs."""
    place = start_budget_s(scenario) + 2 * stop_budget_s(scenario)
    phases = LIBRARY_BUDGET_S + READY_BUDGET_S + HEAL_BUDGET_S + RECOVERY_BUDGET_S + COUNTERS_BUDGET_S
    if scenario.recovery == RECOVER_QUORUM:
        phases += RECOVERY_BUDGET_S + SLACK_S
    return place + phases + main_budget_s(scenario) + final_budget_s(scenario) + 3 * DRAIN_S + 6 * SLACK_S


async def bounded(work: Awaitable[T], budget_s: float, complaint: str) -> T:
    """Raises PhaseError when it takes longer."""
    try:
        return await within(work, budget_s)
    except DeadlineError as problem:
        raise PhaseError(f"{complaint} within {budget_s:g} s") from problem


async def readiness(place: Place, nodes: Sequence[str], budget_s: float) -> Readiness:
    """Asking a node is bounded; asking a place what a node does is bounded here. Raises PhaseError."""
    work = await_ready(place, nodes, budget_s)
    return await bounded(work, budget_s + SLACK_S, f"the place {place.name} did not say what its nodes do")
