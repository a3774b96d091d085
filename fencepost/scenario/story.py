"""Facts about a *story*: a scenario that describes a situation by roles, events and results, not by names and times."""

from __future__ import annotations

import math
from collections.abc import Iterator

from checker.claims import ghost_locks, leases
from checker.claims.catalog import of_family
from checker.claims.claim import Family
from fencepost.scenario.model import Scenario
from fencepost.scenario.syntax.value_parsers import TIME_LIMIT_NS_MAX
from fencepost.scenario.workload import script_time_limit_ns
from nemesis import elections, roles
from nemesis.node_references import OF_STEP, node_of, targets_of
from nemesis.spec import FaultSpec
from nemesis.step_signals import HEALED, REPLACED
from workloads.spec import LEAD, Step

#: With three nodes, the wrong one wins every other election. That leaves one run in 32 without its story.
SPARE_ROUNDS = 4
#: Three nodes can take their roles in six ways, of which a story may need one.
ATTEMPTS_PER_ROUND = 6


def parts(scenario: Scenario) -> dict[str, Step | FaultSpec]:
    """Return the steps and the faults, by their paths in the file."""
    steps = {f"workload.steps[{position}]": step for position, step in enumerate(scenario.workload.steps or ())}
    return {**steps, **{f"nemesis[{position}]": fault for position, fault in enumerate(scenario.nemesis)}}


def step_name(step: Step, position: int) -> str:
    return step.id or f"step {position + 1}"


def fault_name(fault: FaultSpec, position: int) -> str:
    return fault.id or f"fault {position + 1}"


def references(part: Step | FaultSpec) -> Iterator[tuple[str, str]]:
    """Yield the field and the text of each of a part's references to a node. A fault's may also name clients."""
    if isinstance(part, FaultSpec):
        yield from (("cuts" if part.cuts else "target", name) for name in targets_of(part))
    elif part.node is not None:
        yield "node", part.node
    if part.when is not None and part.when.node is not None:
        yield "when.node", part.when.node
    for field, events in (("after", part.after), ("until", part.until)):
        yield from ((field, node) for node in map(node_of, events) if node is not None)


def events(scenario: Scenario) -> list[str]:
    """Return every event that a step or fault waits for."""
    return [event for part in parts(scenario).values() for event in (*part.after, *part.until)]


def observed_steps(scenario: Scenario) -> set[str]:
    """Return the IDs of the steps whose node the scenario refers to."""
    names = (name for part in parts(scenario).values() for _, name in references(part))
    return {name.removesuffix(OF_STEP) for name in names if name.endswith(OF_STEP)}


def is_story(scenario: Scenario) -> bool:
    """Return whether the scenario needs a director, because it uses more than a plain script's signals."""
    if scenario.roles or scenario.repeat > 1 or scenario.workload.load:
        return True
    return any(_is_directed(scenario, part) for part in parts(scenario).values())


def is_kind(scenario: Scenario, reference: str) -> bool:
    """Return whether a reference means whichever node is of that kind. A Compose service may be named `primary` too."""
    if reference not in roles.KINDS:
        return False
    return reference not in (*scenario.node_names(), *scenario.other_services())


def is_symbolic(scenario: Scenario, reference: str) -> bool:
    """Return whether only a run can tell which node a reference means."""
    return reference in scenario.roles or reference.endswith(OF_STEP) or is_kind(scenario, reference)


def _is_directed(scenario: Scenario, part: Step | FaultSpec) -> bool:
    if any(field not in ("target", "cuts") or is_symbolic(scenario, name) for field, name in references(part)):
        return True
    return part.is_open_ended if isinstance(part, FaultSpec) else bool(part.needs or part.expect or not part.is_call)


def assignments(scenario: Scenario) -> int:
    """Return how many consecutive seeds, or rounds, give the `one` roles every choice of nodes."""
    unknown = sum(kind == roles.ANY for kind in scenario.roles.values())
    return math.perm(scenario.nodes, unknown)


def rounds_max(scenario: Scenario) -> int:
    """Return `repeat`, plus the rounds that may replace those that did not happen."""
    if scenario.repeat > 1:
        return ATTEMPTS_PER_ROUND * scenario.repeat
    leaders = sum(kind == roles.LEADER for kind in scenario.roles.values())
    may_be_unlucky = 0 < leaders < len(scenario.roles) or (leaders > 1 and _lets_leader_return(scenario))
    return 1 + SPARE_ROUNDS * may_be_unlucky


def _lets_leader_return(scenario: Scenario) -> bool:
    """Return whether a fault may end before another node has taken over."""
    awaited = events(scenario)
    return any(
        not fault.is_open_ended or (f"{fault.id}{HEALED}" in awaited and fault.until != (f"{fault.id}{REPLACED}",))
        for fault in scenario.nemesis
    )


def round_limit_ns(scenario: Scenario) -> int:
    """Return how long a round lasts if nothing overlaps, and each wait for the cluster takes the recovery bound."""
    steps = scenario.workload.steps or ()
    waits = sum(node_of(event) is not None or event.endswith(REPLACED) for event in events(scenario))
    waits += sum(part.when is not None for part in parts(scenario).values())
    waits += sum(elections.ELECTIONS if step.do == LEAD else step.node in roles.KINDS for step in steps)
    waits += sum(kind != roles.ANY for kind in scenario.roles.values())
    return script_time_limit_ns(scenario.workload, scenario.nemesis) + max(1, waits) * scenario.recovery_ns


def time_limit_ns(scenario: Scenario) -> int:
    """Return the time limit that the steps imply. The run ends as soon as they are done."""
    if not is_story(scenario):
        return script_time_limit_ns(scenario.workload, scenario.nemesis)
    return min(rounds_max(scenario) * (round_limit_ns(scenario) + scenario.recovery_ns), TIME_LIMIT_NS_MAX)


def sought_checks(scenario: Scenario) -> set[str]:
    """Return the checks that the scenario is known to violate."""
    return {*scenario.expect.invalid, *(scenario.reproduces.checks if scenario.reproduces else ())}


def tests_expiry(scenario: Scenario) -> bool:
    """Return whether the final phase must wait for the leases that the steps leave running."""
    if not is_story(scenario) or not scenario.workload.steps or ghost_locks.CLAIM in scenario.checks:
        return True
    return not sought_checks(scenario).isdisjoint((*of_family(Family.LIVENESS), leases.CLAIM))


def has_load(scenario: Scenario) -> bool:
    """Return whether any client takes random turns."""
    return scenario.workload.steps is None or scenario.workload.load > 0
