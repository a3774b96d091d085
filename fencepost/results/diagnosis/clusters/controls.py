"""Looks for a control in the run itself: a lock that was lost although the suspected fault was absent.

Under load, some fault is near every violation. A bug that needs none also shows between them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from checker.history import OPEN, Operation
from checker.verdict import Fault
from fencepost.results.diagnosis.clusters.incident import Incident, is_denial, is_grant, is_refusal


def is_lost_without(incident: Incident, suspects: Collection[Fault]) -> bool:
    """Return whether the run also lost a lock while no fault of the suspects' kinds was active."""
    if incident.needs_its_faults:
        return False
    cluster, kinds = incident.cluster, {fault.kind for fault in suspects}
    during = (cluster.between(grant.index, answer.end) for grant, answer in losses(incident))
    return any(kinds.isdisjoint(fault.kind for fault in faults) for faults in during)


def outlived(incident: Incident, restarts: Sequence[Fault]) -> bool:
    """Return whether a lock was refused after these restarts, although no call since can have taken it."""
    restarted = max(fault.healing or OPEN for fault in restarts)
    for calls in incident.cluster.history.by_key.values():
        later = [call for call in calls if call.f == "acquire" and restarted < (call.completion or call.invoke).index]
        taken = min((call.index for call in later if call.outcome != "fail"), default=OPEN)
        if any(is_refusal(call) and restarted < call.index and call.end < taken for call in later):
            return True
    return False


def losses(incident: Incident) -> Iterator[tuple[Operation, Operation]]:
    """Yield each grant of the run that ended within its lease and without a release, with the answer that shows it."""
    promises = incident.cluster.promises
    if promises is None or not (promises.several or promises.lease == "session"):
        for calls in incident.cluster.history.by_key.values():
            yield from _losses_of_key(calls)


def _losses_of_key(calls: Sequence[Operation]) -> Iterator[tuple[Operation, Operation]]:
    holder: Operation | None = None
    expiry_ns = free_from_ns = 0
    for call in sorted(calls, key=lambda call: call.end if is_grant(call) else call.index):
        is_own = holder is not None and call.process == holder.process
        ends_grant = is_denial(call) if is_own else is_grant(call)
        if holder is not None and ends_grant and call.last_time < expiry_ns:
            yield holder, call
        if is_grant(call):
            # A waiter's lease begins no earlier than the release that it waited for.
            holder, expiry_ns = call, max(call.invoke.time, free_from_ns) + (call.lease_ns or 0)
        elif call.f == "release" and (is_own or call.outcome != "fail"):
            holder = None
            if call.outcome == "ok":
                free_from_ns = call.invoke.time
