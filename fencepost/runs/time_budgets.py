"""Time budgets for the phases of a run."""

from __future__ import annotations

from collections.abc import Awaitable, Sequence
from typing import TypeVar

from cluster import places, systems
from cluster.concurrency import DeadlineError, within
from cluster.places.base import Place
from cluster.readiness import Readiness, await_ready
from fencepost.runs import final_phase
from fencepost.runs.overtime import OVERTIME_S_MAX
from fencepost.scenario import Scenario, relay, story
from fencepost.scenario.model import RECOVER_QUORUM, RECOVERY_NS
from nemesis.overtime import OVERTIME_NS_MAX
from workloads import kinds, lock_relay
from workloads.keepers import CONCLUSION_NS

START_BUDGET_S = 30.0
READY_BUDGET_S = 30.0
#: For `image` and `compose`: by default the first health check runs after 30 s, and it may fail once.
DEPLOYMENT_READY_BUDGET_S = 90.0
#: For the first election of a service whose protocol is unknown. A broken adapter takes this long to be reported.
FIRST_GRANT_BUDGET_S = 15.0
#: Each library client is a process that has to import the library.
LIBRARY_BUDGET_S = 120.0
#: For healing all faults. The nemesis also has a budget for each one.
HEAL_BUDGET_S = 60.0
#: For probing after healing. It exceeds the default limit of the claim `recovery`, so that a violation is observed.
RECOVERY_BUDGET_S = 40.0
COUNTERS_BUDGET_S = 5.0
STOP_BUDGET_S = 30.0
#: How long to wait for pending calls after the last one was started.
DRAIN_S = 5.0
#: Extra time that a phase gets before it counts as hung.
SLACK_S = 15.0

T = TypeVar("T")


class PhaseError(Exception):
    """The harness could not complete a phase. The message is meant for the user."""


class NotReadyError(PhaseError):
    """The nodes were started, but exited or did not begin to serve."""


def start_budget_s(scenario: Scenario) -> float:
    """Return the seconds that the nodes may take to start: the place's own budget, or the default."""
    return float(getattr(places.load(scenario.place), "start_budget_s", START_BUDGET_S))


def ready_budget_s(scenario: Scenario) -> float:
    if scenario.ready_timeout_ns is not None:
        return scenario.ready_timeout_ns / 1e9
    return READY_BUDGET_S if scenario.deployment is None else DEPLOYMENT_READY_BUDGET_S


def first_grant_budget_s(scenario: Scenario) -> float:
    """Return the seconds that new nodes may take to grant a lock; 0 if their system's own probe shows that they can."""
    if scenario.deployment is None or scenario.system != systems.GENERIC:
        return 0
    return FIRST_GRANT_BUDGET_S if scenario.ready_timeout_ns is None else ready_budget_s(scenario)


def recovery_budget_s(scenario: Scenario) -> float:
    return RECOVERY_BUDGET_S + max(0, scenario.recovery_ns - RECOVERY_NS) / 1e9


def stop_budget_s(scenario: Scenario) -> float:
    return float(getattr(places.load(scenario.place), "stop_budget_s", STOP_BUDGET_S))


def has_overtime(scenario: Scenario) -> bool:
    """Return whether the load goes on for late faults. Steps and searches pace their own; a simulation is not slow."""
    if scenario.workload.steps is not None or story.is_story(scenario):
        return False
    return places.loop_factory(scenario.place) is None and not any(spec.is_walk for spec in scenario.nemesis)


def main_budget_s(scenario: Scenario) -> float:
    overtime_ns = OVERTIME_NS_MAX if has_overtime(scenario) else 0
    return (scenario.time_limit_ns + overtime_ns) / 1e9 + DRAIN_S + SLACK_S


def final_budget_s(scenario: Scenario) -> float:
    """Return the final phase's time limit in seconds.

    Each client acquires its keys in turn, and may have to wait a whole lease for each.
    """
    workload = scenario.workload
    turns = -(-(workload.keys + workload.left) // workload.clients)
    patience_s = (kinds.longest_lease_ms(workload) + workload.timeout_ms) / 1000 + SLACK_S
    rounds_s = final_phase.budget_s(scenario) + OVERTIME_S_MAX if final_phase.is_judged(scenario) else 0
    return 2 * turns * patience_s + rounds_s


def budget_s(scenario: Scenario) -> float:
    """Return the total time limit of all phases, in seconds. Only a hung run exceeds it."""
    place = start_budget_s(scenario) + 2 * stop_budget_s(scenario)
    phases = LIBRARY_BUDGET_S + ready_budget_s(scenario) + HEAL_BUDGET_S + COUNTERS_BUDGET_S
    phases += first_grant_budget_s(scenario) + recovery_budget_s(scenario)
    phases += CONCLUSION_NS / 1e9 + SLACK_S
    if plan := relay.plan(scenario):
        phases += lock_relay.ROUNDS_MAX * plan.round_ns_max / 1e9 + SLACK_S
    if scenario.recovery == RECOVER_QUORUM:
        phases += recovery_budget_s(scenario) + SLACK_S
    return place + phases + main_budget_s(scenario) + final_budget_s(scenario) + 3 * DRAIN_S + 6 * SLACK_S


async def bounded(work: Awaitable[T], budget_s: float, complaint: str) -> T:
    """Await `work`. Raises PhaseError with the message `complaint` if it takes more than `budget_s` seconds."""
    try:
        return await within(work, budget_s)
    except DeadlineError as problem:
        raise PhaseError(f"{complaint} within {budget_s:g} s") from problem


async def readiness(place: Place, nodes: Sequence[str], budget_s: float) -> Readiness:
    """Wait for the nodes to be ready, with a deadline in case the place itself hangs. Raises PhaseError."""
    work = await_ready(place, nodes, budget_s)
    return await bounded(work, budget_s + SLACK_S, f"the place {place.name} did not report the state of its nodes")
