"""Builds the scenario of each kind of period. It is an ordinary one: the workload `steady` under a walk of faults.

`modes` has the faults, rate and lease that go together, and `next_period` decides which period comes when.
"""

from __future__ import annotations

import math
import random
from collections.abc import Sequence
from dataclasses import dataclass, replace

from checker.bounds import CALL_S, GRACE_NS
from checker.claims import progress, recovery, unexpected_exceptions
from checker.faults.exemptions import RENEWED_WITH_LEFT
from checker.faults.traits import Unsynced, traits
from cluster import systems
from cluster.places.base import DISK_FAULTS
from cluster.systems.base import client_nodes
from fencepost.campaigns.locktest.cases.case_scenario import to_ns
from fencepost.campaigns.locktest.cases.server_cases import CLUSTER_NODES
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.clusters.pace import GIVE_UP_S, RECOVERY_S
from fencepost.campaigns.locktest.clusters.power_rounds import power_spec
from fencepost.campaigns.locktest.periods import modes
from fencepost.campaigns.locktest.periods.modes import Mode
from fencepost.scenario import Scenario, adapters, fault_plan
from fencepost.scenario.lock_test import LEASES_MS
from fencepost.scenario.syntax.value_parsers import SEED_MAX
from nemesis import kinds
from nemesis.spec import FaultSpec
from nemesis.walk.moves import MOVES
from workloads.behaviours import steady

#: The length of a period without faults, and the least that is worth starting.
SHORTEST_S = 2
#: The mode of such a period. Starved servers would make a stuck lock a doubt.
QUIET = Mode(kinds.SINGLE, SHORTEST_S, (), rate=200)
#: The share of the kept locks that are abandoned instead, until each writer has abandoned one.
ABANDONED_SHARE = 0.4
#: Each client is a process. More of them would take the CPU from a large cluster, and show no more.
CLIENTS, CLIENTS_PER_NODE_MIN = 24, 5
#: Lets a kept lock meet the faults of several epochs.
LEASE_S = 60


@dataclass(frozen=True, slots=True)
class Bounds:
    """What the service has shown so far: its longest outage, and how long a failover and a recovery may take.

    `late_s` is by how much its elections may extend a lease.
    """

    outage_s: float = 0
    progress_s: int = GIVE_UP_S
    recovery_s: int = RECOVERY_S
    late_s: int = 0


def is_on_disk(kind: str) -> bool:
    return kinds.KINDS[kind].needs in DISK_FAULTS


def ruled_out(plan: Plan) -> dict[str, str]:
    """Return the kinds of fault that a search leaves out, each with the reason.

    A fault that the lock need not survive would excuse what the other faults do, on that cluster and for good.
    """
    promises = plan.subject.promises
    reasons = {}
    if adapters.wall_clock_limit(plan.base) is not None:
        reasons[kinds.CLOCK] = "the lock does not promise to survive a clock jump"
    if promises.fsync == "deferred" or "restart" not in promises.survives:
        losing = (kind for kind in MOVES if traits(kind).unsynced is not Unsynced.KEPT)
        reasons |= dict.fromkeys(losing, "the lock does not promise to store a write before it confirms it")
    if plan.no_disks is not None:
        reasons |= dict.fromkeys(filter(is_on_disk, MOVES), plan.no_disks)
    return reasons


def usable_kinds(plan: Plan) -> list[str]:
    left_out = ruled_out(plan)
    return [kind for kind in fault_plan.walkable(plan.base) if kind not in left_out]


def walk(named: Sequence[str], seconds: float, steps: str = kinds.MIXED) -> FaultSpec:
    options = ("kinds", tuple(named)), ("pace", kinds.CLUSTER_PACE), ("steps", steps)
    return FaultSpec(kinds.RANDOM, at_ns=0, for_ns=to_ns(seconds), options=options)


def draw(
    plan: Plan,
    named: Sequence[str],
    draws: random.Random,
    bounds: Bounds,
    mode: Mode = modes.EPOCHS,
) -> Scenario:
    """Return a period with these kinds of fault, which may be none."""
    base = plan.base
    promises = plan.subject.promises
    seconds = mode.seconds
    lease_ms = _lease_ms(plan, bounds, mode)
    lasts = promises.lease != "ends" or "renew" in base.workload.asks
    # Some locks outlast a short lease, so that expiries and late releases meet the faults too.
    outlasts = "alone" not in base.checks and mode.brief_lease
    hold_ms = 1000 * LEASE_S if lasts else round(lease_ms * (2 if outlasts else 0.75))
    # A period with a brief lease has few faults, and its purpose is to abandon some keys.
    abandoned = ABANDONED_SHARE if mode.brief_lease else ABANDONED_SHARE / 10
    seats = len(client_nodes(systems.create(base.system), plan.nodes))
    workload = replace(
        base.workload,
        kind=steady.KIND,
        clients=seats * max(CLIENTS_PER_NODE_MIN, CLIENTS // max(CLUSTER_NODES, seats)),
        keys=draws.choice((1, 2, 4)),
        rate=float(mode.rate),
        lease_ms=lease_ms,
        hold_ms=(hold_ms // 2, hold_ms),
        wait_ms=draws.choice((0, 1000)),
        timeout_ms=round(1000 * (bounds.progress_s + CALL_S)),
        overrun=abandoned if named and promises.lease != "never" else 0.0,
        operations=None,
        left=0,
        steps=None,
        wire=False,
    )
    period = replace(base, seed=draws.randint(0, SEED_MAX), workload=workload, nemesis=(), time_limit_ns=to_ns(seconds))
    if mode.seconds == SHORTEST_S:
        # So brief a load may end before slow clients have met. The search as a whole still needs rivals.
        period = replace(period, coverage={**period.coverage, "contended": 0})
    if not named:
        return period
    # Its last epoch may wait for four failovers and four recoveries, and the roll call for another recovery.
    limit_s = seconds + 4 * (bounds.progress_s + CALL_S) + 5 * (bounds.recovery_s + CALL_S)
    faults = (walk(named, seconds, mode.steps),)
    return replace(_on_used_cluster(plan, period, bounds), nemesis=faults, time_limit_ns=to_ns(limit_s))


def with_moves(period: Scenario, option: str, moves: Sequence[str]) -> Scenario:
    """Return the period with a walk that repeats or skips these moves, as the `option` says."""
    if not (moves and period.nemesis):
        return period
    (spec,) = period.nemesis
    options = sorted((*spec.options, (option, tuple(moves))))
    return replace(period, nemesis=(replace(spec, options=tuple(options)),))


def quiet(plan: Plan, draws: random.Random, bounds: Bounds, lease_ms: int) -> Scenario:
    """Return a period without faults, whose final phase can wait for abandoned keys with leases up to this one."""
    period = _on_used_cluster(plan, draw(plan, (), draws, bounds, QUIET), bounds)
    workload = replace(period.workload, lease_ms=max(lease_ms, period.workload.lease_ms))
    late_ns = (period.late_ns or GRACE_NS) + to_ns(bounds.late_s)
    return replace(period, workload=workload, late_ns=late_ns)


def _on_used_cluster(plan: Plan, period: Scenario, bounds: Bounds) -> Scenario:
    # `errors` judges the calls before any fault, and this cluster may have had some.
    checks = [claim for claim in period.checks if claim != unexpected_exceptions.CLAIM]
    checks += [progress.CLAIM, recovery.CLAIM] if plan.judges_progress else [recovery.CLAIM]
    return replace(
        period,
        checks=tuple(dict.fromkeys(checks)),
        progress_ns=to_ns(bounds.progress_s),
        recovery_ns=max(period.recovery_ns, to_ns(bounds.recovery_s)),
    )


def alone(plan: Plan, seed: int) -> Scenario:
    """Return a period for a cluster of its own. Few such runs fit into a search, so each first crashes all nodes."""
    draws = random.Random(f"{seed}/period")
    usable = usable_kinds(plan)
    fitting = [mode for mode in modes.LAP if mode.nodes_min <= len(plan.nodes)]
    mode = replace(draws.choice(fitting), seconds=modes.CRASHES.seconds)
    period = draw(plan, mode.draw_kinds(usable, draws), draws, Bounds(), mode)
    period = replace(period, workload=replace(period.workload, overrun=0.0))  # no later period demands its keys
    crash = power_spec(plan.nodes) if seed % 2 and kinds.POWER_CUT in usable else FaultSpec(kinds.KILL, plan.nodes)
    faults = replace(crash, at_ns=to_ns(2), for_ns=to_ns(1)), replace(period.nemesis[0], at_ns=to_ns(3))
    return replace(period, seed=seed, nemesis=faults)


def _lease_ms(plan: Plan, bounds: Bounds, mode: Mode) -> int:
    """Return a lease that no outage is likely to end, unless the mode wants leases to end."""
    shortest_ms = plan.subject.spec.lease_ms
    if mode.brief_lease:
        # A lost renewal shows only if its lease outlasts the failover. The other modes wait for leases to end.
        return 2 * shortest_ms if mode.steps == kinds.FAILOVERS else shortest_ms
    lease_s = max(LEASE_S, math.ceil(bounds.outage_s / RENEWED_WITH_LEFT))
    return max(shortest_ms, min(1000 * lease_s, LEASES_MS[-1]))
