"""Reads from a cluster case's history whether the other nodes took over from the target, and how long that took."""

from __future__ import annotations

import math
from collections.abc import Sequence

from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.operations import Operation, is_answered
from checker.timeline import NANOSECONDS
from fencepost.campaigns.locktest.cases.requirements import Evidence, granted_if_asked
from fencepost.campaigns.locktest.clusters import lock_states
from fencepost.campaigns.locktest.clusters.pace import Failover
from fencepost.campaigns.locktest.clusters.rounds import Placement, Round
from nemesis import kinds

#: The shortest election that is told apart from a slow call.
INTERRUPTED_NS = 300_000_000
#: The kinds of fault that only accompany the loss of a node.
_BESIDE = (kinds.CLIENT_KILL, kinds.COMMAND)


def observe(round: Round, evidence: Evidence) -> Failover | None:
    """Return what the round showed about the loss of its target; None if it took no possible leader away.

    A held lock that gets no answer is left out if the spare key is served: a quorum of votes cannot always tell.
    """
    if not round.measures_failover:
        return None
    if not round.fault.deposes or round.aim.follows or (span := _span(round, evidence)) is None:
        return None
    start, healing = span
    served, again, settled = (evidence.calls(step) for step in (round.served, round.served_again, round.settled))
    if round.awaits_leader:
        elected = _elected(round, evidence, start, healing)
        interrupted = True
        first = max(elected, _answered(again or served))
    else:
        interrupted = _interrupted(served, settled) or len(again) > 1
        first = _answered(served)
    # After a fixed wait, the time of an answer says nothing about the service.
    asks = () if round.doubt_s else (evidence.calls(key.id(lock_states.ASK_DURING)) for key in round.keys)
    last = max([first, *(time for time in map(_answered, asks) if time <= healing)])
    seconds = (last - start) / NANOSECONDS if last <= min(healing, FOREVER - 1) else math.inf
    return Failover(interrupted, seconds, (healing - start) / NANOSECONDS)


def outage_s(round: Round, evidence: Evidence) -> float:
    """Return the seconds from the start of the round's fault until a client was served; 0 if none was."""
    span = _span(round, evidence)
    served = _answered(evidence.calls(round.served))
    return 0 if span is None or served >= FOREVER else (served - span[0]) / NANOSECONDS


def unmet(round: Round, sharded: bool, evidence: Evidence) -> str | None:
    """Require that the other nodes took over during the fault, while the locks were still held.

    With `sharded`, the target must also have had one of the held keys.
    """
    if (span := _span(round, evidence)) is None:
        return "the fault did not start"
    start, healing = span
    within = "while the fault lasted" if healing >= FOREVER else f"within {(healing - start) / NANOSECONDS:.0f} s"
    if round.awaits_leader and _elected(round, evidence, start, healing) >= FOREVER:
        return f"no other node took over from the leader {within}"
    subject = round.script.subject
    if subject.blocks:  # it cannot ask for a held lock without waiting
        served = _answered(evidence.calls(round.served_again) or evidence.calls(round.served))
        return None if served <= min(healing, FOREVER - 1) else f"the other nodes granted no lock {within}"
    held = (key for key in round.keys if key.placement == Placement(lock_states.HELD, inside=True))
    asks = [evidence.calls(key.id(lock_states.ASK_DURING)) for key in held]
    if (answered := max(_answered(calls[-1:]) for calls in asks)) > min(healing, FOREVER - 1):
        return f"the other nodes did not answer for a held lock {within}"
    if sharded and not any(_interrupted(calls, evidence.calls(round.settled)) for calls in asks):
        return "none of the held locks was on the target's shard"
    return _outlasted(round, evidence, (answered - start) / NANOSECONDS)


def majority_served(round: Round, evidence: Evidence) -> str | None:
    """Require a grant from the other nodes. One caller may hang on the old leader, so either of two will do."""
    if _answered(evidence.calls(round.served_again)) < FOREVER:
        return None
    return granted_if_asked(round.served, f"without {round.aim.node}, a client of the majority")(evidence)


def _outlasted(round: Round, evidence: Evidence, failover_s: float) -> str | None:
    """Require that the leases which were meant to outlast the failover did."""
    keys = (key for key in round.keys if key.placement and key.placement.state.lease_s(round.script))
    leases_ms = (call.value.get("lease_ms", math.inf) for key in keys for call in evidence.calls(key.id("own")))
    if (
        round.script.subject.promises.lease == "ends"
        and (lease_s := min(leases_ms, default=math.inf) / 1000) < failover_s
    ):
        return f"a lease of {lease_s:g} s ended before the failover, which took {failover_s:.0f} s"
    return None


def _span(round: Round, evidence: Evidence) -> tuple[int, int] | None:
    """Return when (ns) the last fault of the nodes before the round's ending started, and when its healing did."""
    ending = min((one.index for one in evidence.calls(round.ending)), default=math.inf)
    faults = [one for one in evidence.timeline.faults if one.kind not in _BESIDE and one.start < ending]
    if not faults:
        return None
    healing_s = faults[-1].healing_s
    return nanoseconds(faults[-1].start_s), FOREVER if healing_s is None else nanoseconds(healing_s)


def _elected(round: Round, evidence: Evidence, start: int, healing: int) -> int:
    """Return when (ns) another node was first seen to lead during the fault; FOREVER if none was."""
    seen = [(nanoseconds(one.time_s), one.node) for one in evidence.timeline.leaders]
    before = next((node for time, node in reversed(seen) if time <= start), round.aim.node)
    return next((time for time, node in seen if start < time <= healing and node != before), FOREVER)


def _answered(calls: Sequence[Operation]) -> int:
    """Return when (ns) one of the calls was first granted or refused; FOREVER if none was."""
    return next((one.last_time for one in calls if is_answered(one)), FOREVER)


def _interrupted(calls: Sequence[Operation], settled: Sequence[Operation]) -> bool:
    """Return whether a step that began with the fault needed a retry, or took much longer than a `settled` one."""
    usual_ns = min(map(_took_ns, settled), default=0)
    return len(calls) > 1 or any(_took_ns(one) >= max(INTERRUPTED_NS, 3 * usual_ns) for one in calls)


def _took_ns(call: Operation) -> int:
    return FOREVER if call.completion is None else call.completion.time - call.invoke.time
