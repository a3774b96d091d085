"""Observations about a violation that followed a server's fault. None of them blames a line of the library."""

from __future__ import annotations

from checker.claims import availability, recovery
from checker.error_reasons import HELD, Reason
from checker.faults.clock_shifts import declared_shifts
from checker.faults.traits import Effect, traits
from checker.history import OPEN, Operation
from checker.operations import refused
from checker.promises import Promises
from checker.timeline import NANOSECONDS
from checker.verdict import Fault, name_fault
from fencepost.diagnosis.blame import Blame, end_of, start_of
from fencepost.diagnosis.observations.observation import Observation, ending, seconds
from nemesis.kinds import KILL, POWER_CUT, STOP

#: An entry names this many faults. Its report has all.
_FAULTS_MAX = 3


def observe(blame: Blame) -> Observation | None:
    if not blame.server_faults:
        return None
    if blame.overlap is not None:
        return _lost_grant(blame, *blame.overlap)
    last = blame.cited[-1]
    before = f"before that: {_named(blame.server_faults)}"
    answer = Observation(f"{blame.named(last)}{_through(last)} {ending(last)}; {before}")
    return (_no_recovery(blame, last) if blame.finding.claim == availability.CLAIM else None) or answer


def _no_recovery(blame: Blame, last: Operation) -> Observation | None:
    """Describe an outage in which calls ended with errors after the faults, and not with refusals."""
    healed = max(fault.end or fault.start for fault in blame.server_faults)
    asked = [call for call in blame.history.by_key[last.key] if healed < call.index <= last.index]
    unknown = (call for call in asked if call.outcome == "info" and call.reason is not Reason.STAGED)
    errors = [call for call in unknown if not refused(call)]
    if blame.finding.data.get("kind") == "keeps-failing":
        errors.append(last)
    if not errors or last.error == HELD or last.outcome == "ok":
        return None
    failed, others = errors[-1], _grants_since(blame, max(healed, errors[0].index))
    seen = f"{blame.named(failed)}{_through(failed)} {ending(failed)}. Since the first error, {others}"
    return Observation(seen, shown_as=recovery.CLAIM)


def _grants_since(blame: Blame, position: int) -> str:
    later = (call for call in blame.history.operations if call.index > position)
    serving = sorted({call.node or "a node" for call in later if (call.f, call.outcome) == ("acquire", "ok")})
    return f"locks were granted through {', '.join(serving)}" if serving else "no node granted any lock"


def _lost_grant(blame: Blame, holder: Operation, rival: Operation) -> Observation:
    during = [fault for fault in blame.server_faults if holder.index < (fault.end or OPEN)]
    seen = f"the lock was granted{_through(holder)}, and {seconds(abs(end_of(rival) - end_of(holder)))} later"
    seen += f" again{_through(rival)}"
    seen += f"; meanwhile: {_named(during)}" if during else f"; before that: {_named(blame.server_faults)}"
    changes = (leader for _, leader in blame.timeline.leader_changes())
    if elected := [leader.node for leader in changes if holder.index < leader.index < rival.end]:
        seen += f"; {elected[-1]} became the leader"
    return Observation(seen, _hint(blame, holder, rival, during))


def _hint(blame: Blame, holder: Operation, rival: Operation, during: list[Fault]) -> str:
    if (blame.timeline.nodes or 1) > 1:
        return ""  # `diagnosis.clusters` weighs the faults of a cluster
    if during and all(traits(fault.kind).effect is Effect.SHIFTS_CLOCK for fault in blame.server_faults):
        hint = "measure leases on a monotonic clock, or declare the promise clock: wall"
        return hint if _shifts_used_up_lease(blame, holder, rival, during) else ""
    endless = blame.finding.data.get("endless")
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


def _named(faults: list[Fault]) -> str:
    return ", ".join(
        dict.fromkeys(name_fault(fault.kind, fault.targets, fault.cuts) for fault in faults[-_FAULTS_MAX:])
    )


def _through(call: Operation) -> str:
    return f" through {call.node}" if call.node else ""
