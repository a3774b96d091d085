"""Decides whether a call that never returned is a violation. Part of `checker.claims.reacquire_after_heal`.

The harness replaces a hung client before a recovery has to be over, so that bound cannot decide. A hang is a violation
all the same if it went on after the last fault while its node served other calls, and CPU starvation does not explain
that time.
"""

from __future__ import annotations

from checker.bounds import BACKOFF_NS_MAX, SETTLE_NS
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.open_calls import lingering_cuts
from checker.history import Operation

#: The `kind` of a finding about such a call.
HUNG = "hung"


def is_unexplained(call: Operation, free_since_ns: int, time: DisturbedTime, recovery_ns: int) -> bool:
    """Return whether neither a fault nor the machine explains a hang. No other holder has since `free_since_ns`."""
    since_ns = max(free_since_ns, _recovered_ns(call, time, recovery_ns))
    unprovoked_ns = call.last_time - since_ns
    needed_ns = min(BACKOFF_NS_MAX, (call.last_time - call.invoke.time) // 2)
    return unprovoked_ns >= needed_ns and not time.starvation_explains(since_ns, call.last_time)


def _recovered_ns(call: Operation, time: DisturbedTime, recovery_ns: int) -> int:
    """Return from when on (ns) no fault exempts a call."""
    ends = []
    for fault in time.exemptions.impacts.by_id.values():
        until = time.exemptions.clients.affects_until(fault, call)
        if until is not None and fault.start <= call.last_time:
            ends.append(min(until, fault.end))
    if not ends:
        return 0
    healed_ns = max(ends)
    later = (one for one in time.operations if one.invoke.time >= healed_ns and one.node == call.node)
    due_ns = max([healed_ns, *(cut.delivered for cut in lingering_cuts(call, time.exemptions))]) + recovery_ns
    served_ns = min((one.last_time for one in later if one.outcome == "ok"), default=due_ns)
    return max(healed_ns + SETTLE_NS, min(served_ns, due_ns))
