"""Looks for a control in the run itself: a lock that was lost although the suspected fault was absent.

Under load, some fault is near every violation. A bug that needs none also shows between them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from checker.history import OPEN, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import UNCONFIRMED
from checker.verdict import Fault
from fencepost.diagnosis.clusters.incident import Incident, is_denial, is_grant


def is_lost_without(incident: Incident, suspects: Collection[Fault]) -> bool:
    """Return whether the run also lost a lock while no fault of the suspects' kinds was active."""
    if incident.needs_its_faults:
        return False
    cluster, kinds = incident.cluster, {fault.kind for fault in suspects}
    during = (cluster.between(grant.index, answer.end) for grant, answer in losses(incident))
    return any(kinds.isdisjoint(fault.kind for fault in faults) for faults in during)


def outlived(incident: Incident, restarts: Sequence[Fault]) -> bool:
    """Return whether any lock that was granted before these restarts was still held after them."""
    start = min(fault.start for fault in restarts)
    end = max(fault.healing or OPEN for fault in restarts)
    for calls in incident.cluster.history.by_key.values():
        for grant, uses in calls_by_grant(calls, ("release", "renew")).items():
            answers = (call.completion for call in uses if call.outcome == "ok" and grant < start and end < call.index)
            is_confirmed = any(answer and UNCONFIRMED not in (answer.value or {}) for answer in answers)
            if is_confirmed and not any(is_grant(call) and start < call.end < uses[-1].end for call in calls):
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
