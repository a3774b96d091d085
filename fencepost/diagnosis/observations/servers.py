"""Observations about a violation that followed a server's fault. None of them blames a line of the library."""

from __future__ import annotations

from checker.claims import availability, lost_lock, recovery
from checker.error_reasons import HELD, Reason
from checker.faults.clock_shifts import declared_shifts
from checker.faults.traits import Effect, traits
from checker.history import OPEN, Operation
from checker.operations import confirms_hold, refused
from checker.promises import Promises
from checker.service.outages import MINORITY_OUTAGE
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from fencepost.diagnosis.blame import Blame, end_of, start_of
from fencepost.diagnosis.clusters.cluster import Cluster
from fencepost.diagnosis.observations.observation import Observation
from nemesis.kinds import KILL, POWER_CUT, STOP


def observe(blame: Blame) -> Observation | None:
    if not blame.server_faults:
        return None
    if blame.overlap is not None:
        holder, rival = blame.overlap
        during = [fault for fault in blame.server_faults if holder.index < (fault.end or OPEN)]
        return Observation(hint=_hint(blame, holder, rival, during))
    if blame.finding.claim == lost_lock.CLAIM:
        return Observation(hint=_unfounded_check(blame, blame.cited[-1]))
    return Observation(shown_as=recovery.CLAIM if _is_outage(blame, blame.cited[-1]) else None)


def _unfounded_check(blame: Blame, check: Operation) -> str:
    """Return the hint for a check that said "held" in a minority. The run does not show who made that answer up."""
    cluster = Cluster.at(blame.finding, blame.history, blame.promises)
    node = cluster.contact(check)
    if not confirms_hold(check) or node is None or not cluster.lacks_majority(node, cluster.throughout(check)):
        return ""
    return (
        f"{cluster.named(node)} was cut off, so neither it nor its client could know who held the lock: let the check"
        " ask a majority, and not one node or the client's memory"
    )


def _is_outage(blame: Blame, last: Operation) -> bool:
    """Return whether calls ended with errors after the faults, and not with refusals."""
    if blame.finding.claim != availability.CLAIM or last.error == HELD or last.outcome == "ok":
        return False
    if blame.details.kind == MINORITY_OUTAGE:
        return True
    healed = max(fault.end or fault.start for fault in blame.server_faults)
    asked = [call for call in blame.history.by_key[last.key] if healed < call.index <= last.index]
    unknown = (call for call in asked if call.outcome == "info" and call.reason is not Reason.STAGED)
    return blame.details.kind == "keeps-failing" or not all(map(refused, unknown))


def _hint(blame: Blame, holder: Operation, rival: Operation, during: list[Fault]) -> str:
    if (blame.timeline.nodes or 1) > 1:
        return ""  # `diagnosis.clusters` weighs the faults of a cluster
    if during and all(traits(fault.kind).effect is Effect.SHIFTS_CLOCK for fault in blame.server_faults):
        hint = "measure leases on a monotonic clock, or declare the promise clock: wall"
        return hint if _shifts_used_up_lease(blame, holder, rival, during) else ""
    endless = blame.details.endless
    if endless and end_of(rival) - end_of(holder) > (holder.lease_ns or 0):
        return ""  # the holder's renewals, or its session, may have failed
    restarts = [fault for fault in during if fault.kind in (KILL, POWER_CUT, STOP) and holder.end < fault.start]
    for fault in restarts:
        of_all = len(fault.targets) == blame.timeline.nodes
        if of_all and not endless and blame.held_until < fault.start_s * NANOSECONDS:
            return "the lock did not survive the restart: store it durably before confirming it, and restore its lease"
    return ""


def _shifts_used_up_lease(blame: Blame, holder: Operation, rival: Operation, during: list[Fault]) -> bool:
    shifts = (shift for shift in declared_shifts(blame.timeline, Promises(clock="wall")) if shift.fault in during)
    gain_ns = sum(shift.size_ns for shift in shifts if shift.can_shorten(end_of(holder), end_of(rival), shift.nodes))
    return gain_ns > max(0, start_of(holder) + (holder.lease_ns or 0) - end_of(rival))
