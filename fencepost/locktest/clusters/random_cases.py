"""Draws a cluster's faults and lock states from a seed."""

from __future__ import annotations

import random
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from cluster.faulty.power import CALLS
from fencepost.locktest.clusters import disk_faults, failing_links, faults, operator_commands, restarts, sequences
from fencepost.locktest.clusters.cases import Plan, usable
from fencepost.locktest.clusters.faults import Aim, Outage, Specs
from fencepost.locktest.clusters.pace import FAILOVER_S, GIVE_UP_S, Pace, Timing
from fencepost.locktest.clusters.power_rounds import power_spec
from fencepost.locktest.clusters.rounds import ClusterScript, Placement
from fencepost.locktest.clusters.sequences import Move
from fencepost.scenario import Scenario, adapters
from nemesis.spec import FaultSpec

#: A run ends with the fault that reaches this many rounds. Each takes about ten seconds.
ROUNDS = 5
#: The share of the lock states that a round leaves out. With fewer callers, other interleavings occur.
OMITTED = 0.4
#: Up to this many nodes get a fault in turn, so that it usually hits the leader.
TURNS_MAX = 3
#: A search gains more from many faults than from a long one. This is past failure detectors of 5 or 10 s.
LONG_S = 12
#: The sequences of a run, and the least and the most faults of each.
SEQUENCES, MOVES = 3, (2, 6)
#: How long a fault of a sequence lasts: from less than an election to several.
FOR_S = 0.5, 5
#: How long a cut waits for its disk call.
WITHIN_MS = 3000


def draw(plan: Plan, seed: int) -> Scenario:
    """Return a scenario of several rounds on one cluster, in which what one fault leaves behind meets the next.

    An odd seed draws sequences. The even ones start with different faults, and go through all before any is repeated.
    """
    draws = random.Random(f"{seed}/cluster")
    script = _sequences(plan, draws) if seed % 2 else _rounds(plan, draws, seed // 2)
    return script.scenario(plan.base.name)


def _placements(plan: Plan, draws: random.Random) -> list[Placement]:
    return [one for one in plan.placements if draws.random() >= OMITTED] or plan.placements


def _rounds(plan: Plan, draws: random.Random, first: int) -> ClusterScript:
    singles, pairs = (usable(group, plan.base) for group in (faults.FAULTS[1:], list(faults.pairs())))
    singles = [replace(one, min_s=min(one.min_s, LONG_S)) for one in singles]
    if adapters.wall_clock_limit(plan.base) is not None:  # a jump would only leave the run without a verdict
        singles, pairs = ([one for one in group if not one.shifts_clock] for group in (singles, pairs))
    script, fault = ClusterScript(plan.subject, plan.base), singles[first % len(singles)]
    # Leases are fixed in advance, and a lost grant costs its whole lease. So only some runs allow for a slow failover.
    failover_s = FAILOVER_S if plan.base.deployment is None else draws.choice((FAILOVER_S, GIVE_UP_S / 2))
    while len(script.rounds) < ROUNDS:
        patience_s = GIVE_UP_S if plan.must_fail_over(fault) else failover_s
        script.timing = Timing(patience_s, failover_s, recovery_s=2 * failover_s)
        for node in draws.sample(plan.nodes, 1 if fault.untargeted else min(TURNS_MAX, len(plan.nodes))):
            placements = _placements(plan, draws)
            delay_s = draws.choice((0, draws.uniform(0, plan.subject.lease_s)))
            script.add_round(fault, faults.aim_at(node, plan.nodes), placements, delay_s)
        fault = draws.choice([*singles, *pairs])
    return script


def _sequences(plan: Plan, draws: random.Random) -> ClusterScript:
    """Return rounds of sequences, each of which ends on one of its targets. A run uses only some kinds of fault."""
    kinds = list(_kinds(plan, draws))
    kinds = draws.sample(kinds, draws.randint(min(2, len(kinds)), len(kinds)))
    timing = plan.timing(sequences.fault_of((), target_answers=plan.resilient), Pace())
    # A search has not measured the service's failovers.
    recovery_s = timing.recovery_s if plan.base.deployment is None else GIVE_UP_S
    timing = replace(timing, recovery_s=recovery_s, progress_s=GIVE_UP_S * plan.judges_progress)
    script = ClusterScript(plan.subject, plan.base, timing)
    for _ in range(SEQUENCES):
        aims = [faults.aim_at(draws.choice(plan.nodes), plan.nodes) for _ in range(draws.randint(*MOVES))]
        moves: list[Move] = []
        for aim in aims:
            # It starts during the previous fault, or as that one's nodes return.
            before_s = moves[-1].for_s if moves else 0
            gap_s = draws.choice((draws.uniform(0, before_s), before_s + draws.uniform(0, 1)))
            moves += [Move(spec, gap_s, draws.uniform(*FOR_S)) for spec in draws.choice(kinds)(aim)]
        fault = sequences.fault_of(moves, target_answers=plan.resilient)
        script.add_round(fault, draws.choice(aims), _placements(plan, draws))
    return script


def _kinds(plan: Plan, draws: random.Random) -> Iterator[Specs]:
    """Yield the faults of one spec each that the cluster can get, and that the lock does not declare fatal."""
    simple = (faults.KILLED, faults.ISOLATE, faults.STOPPED, faults.MUTE, faults.DEAF, faults.SLOWED, restarts.STOP)
    more = (faults.RESTART_MAJORITY, *failing_links.FAULTS, *operator_commands.faults(plan.base))
    yield from (fault.specs for fault in usable((*simple, *more), plan.base))
    if plan.no_disks is not None:
        return
    yield disk_faults.STALL.specs
    promises = plan.subject.promises
    if "restart" in promises.survives and promises.fsync != "deferred":
        yield lambda aim: [power_spec(aim.nodes[: draws.randint(1, len(aim.nodes))])]
        yield partial(_before_call, draws)


def _before_call(draws: random.Random, aim: Aim) -> list[FaultSpec]:
    outage = Outage(call=draws.choice(CALLS), fails=draws.random() < 0.25, within_ms=WITHIN_MS)
    return [power_spec((aim.node,), outage)]
