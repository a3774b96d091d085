"""What a lock need not outlive by its own promises, from the faults and leaders of a run.

A machine that was too busy is a fault as well, for a lock that its client has to keep alive.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from checker.claims import clients
from checker.claims.clients import CLIENT
from checker.lock.grants import Terms
from checker.lock.holds import NEVER, Moment
from checker.operations import Operation
from checker.promises import EVERYTHING, Promises
from checker.timeline import NANOSECONDS, Leader, Timeline
from checker.verdict import Fault

#: Faults that end a server's process.
RESTARTS = ("kill", "stop", "crash-loop", "restart", "disk-error", "disk-full", "disk-lose-unsynced", "disk-restore")

#: A new leader is seen some time after it began to lead, when nodes are asked the next time.
SEEN_S = 2.0

#: Libraries renew a lock in time to spare: with this share of its lease left, at the least.
RENEWED_WITH_LEFT = 0.25


def terms_of(promises: Promises, clock_error: float, timeline: Timeline, operations: Sequence[Operation]) -> Terms:
    """How long the locks of a run last at the least."""
    endless = promises.lease != "ends"
    connected = promises.lease in ("renewed", "session")
    if not connected and set(promises.survives) == set(EVERYTHING):
        return Terms(clock_error, endless)
    ends = _ending(promises, timeline)
    faults = [fault for fault in timeline.with_attempts().faults if connected or ends(fault)]
    failovers = [] if "failover" in promises.survives else [after for _, after in timeline.leader_changes()]
    count = timeline.clients or clients.count(operations)
    busy = timeline.busy if connected else ()
    return Terms(clock_error, endless, _end(faults, busy, failovers, count, renewed=promises.lease == "renewed"))


def _ending(promises: Promises, timeline: Timeline) -> Callable[[Fault], bool]:
    """Which faults can have ended a lock that does not promise to outlive them."""
    servers = {name for fault in timeline.faults if not fault.kind.startswith(CLIENT) for name in fault.targets}
    servers |= {leader.node for leader in timeline.leaders}
    # A server alone has no minority, and nobody takes over from it. Where leaders are told, each failover is.
    minority = len(servers) > 1 and "minority" not in promises.survives
    untold = len(servers) > 1 and "failover" not in promises.survives and not timeline.leaders

    def ends(fault: Fault) -> bool:
        if fault.kind.startswith(CLIENT):
            return False
        return minority or untold or ("restart" not in promises.survives and fault.kind in RESTARTS)

    return ends


def _end(
    faults: list[Fault], busy: Sequence[tuple[int, int]], failovers: list[Leader], count: int, *, renewed: bool
) -> Callable[[Operation], Moment]:
    """Of a grant, the first moment at which one of these can have ended it. `count`: how many clients there are."""
    spans = [
        (_ns(fault.start_s), None if fault.end_s is None else _ns(fault.end_s), clients.touched(fault))
        for fault in faults
    ]
    spans += [(start, end, None) for start, end in busy]
    seen = [(_ns(max(0.0, leader.time_s - SEEN_S)), _ns(leader.time_s)) for leader in failovers]

    def ends(grant: Operation) -> Moment:
        asked = grant.invoke.time
        lease_ns = grant.lease_ns or 0
        found = [
            max(start, asked)
            for start, end, touched in spans
            if (touched is None or grant.process % count in touched)
            and (end is None or end >= asked)
            and not (renewed and end is not None and start > asked and end - start < lease_ns * RENEWED_WITH_LEFT)
        ]
        found += [max(start, asked) for start, end in seen if end >= asked]
        return (min(found), -1) if found else NEVER

    return ends


def _ns(seconds: float) -> int:
    return round(seconds * NANOSECONDS)
