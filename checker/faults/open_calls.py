"""Says which part of a long call its faults explain.

A client whose call is open during a fault may have to notice that, back off and connect again. So a fault explains the
call until one recovery bound after its last delayed message. Short client pauses explain only their own length. Faults
that touch nothing that the call needs explain one recovery bound together, however long they last or often they recur,
and nothing while the call's node serves others.

A waiter must wake sooner if it cannot have missed its fault (`_awake_by`), since it then has nothing left to notice.
"""

from __future__ import annotations

from collections.abc import Sequence

from checker.bounds import BACKOFF_NS_MAX, LONG_NS, RECOVERY_NS, SETTLE_NS, SHORT_PAUSE_NS
from checker.faults.exemptions import Exemptions, latest_expiry_ns
from checker.faults.fault_scope import CLOCKS, DELAYING_FAULTS, FOREVER, Impact
from checker.intervals import Interval
from checker.operations import Operation


def explained(call: Operation, faults: Sequence[Impact], exemptions: Exemptions) -> list[Interval]:
    """Return the periods (ns) in which these faults, which the call met, explain that it stayed open."""
    if not faults:
        return []
    if (served := exemptions.tolerated.unaffected_since(call, faults)) is not None:
        return [(faults[0].start, served)]
    recovery_ns = exemptions.recovery_ns
    # A shorter call is explained either way, and most are.
    if call.last_time - call.invoke.time > recovery_ns and exemptions.tolerated.is_bystander(call, faults):
        return [(faults[0].start, max(faults[0].start, call.invoke.time) + recovery_ns)]
    return [(fault.start, fault.delivered + recovery_ns) for fault in faults]


def lingering_cuts(call: Operation, exemptions: Exemptions) -> list[Impact]:
    """Return the healed cuts between servers that may still have kept the call's node from its peers.

    When the call began, the node had granted no lock since the healing, and its time for recovery was not over.
    """
    began = call.invoke.time
    recent = exemptions.impacts.delaying(call, began, since=began - exemptions.recovery_ns)
    cuts = (one for one in recent if one.outage and one.cuts and call.node in one.nodes and one.end < began)
    return [cut for cut in cuts if exemptions.tolerated.next_served(call.node, cut.end) > began]


def short_pauses_ns(faults: Sequence[Impact]) -> int | None:
    """Return the length (ns) of the faults if they are only short pauses of the client; else None."""
    if any(fault.kind != "client-pause" for fault in faults):
        return None
    paused_ns = sum(fault.end - fault.start for fault in faults)
    return paused_ns if paused_ns <= SHORT_PAUSE_NS else None


def waiting_since(call: Operation, faults: Sequence[Impact], exemptions: Exemptions) -> int | None:
    """Return the time (ns) from which its faults no longer explain a call's wait; None if they do until its end."""
    if all(fault.clients is not None and fault.kind in DELAYING_FAULTS for fault in faults):  # they lose nothing
        return max([call.invoke.time, *(fault.end + SETTLE_NS for fault in faults)])
    recovered = max(end for _, end in explained(call, faults, exemptions))
    if call.last_time - call.invoke.time > BACKOFF_NS_MAX:  # a shorter call is explained either way, and most are
        recovered = min(recovered, _awake_by(call, faults, exemptions))
    return max(recovered, call.invoke.time) if recovered < call.last_time else None


def _awake_by(call: Operation, faults: Sequence[Impact], exemptions: Exemptions) -> int:
    """Return the time (ns) by which a waiter has recovered from these faults; FOREVER if only the bound tells.

    It has then backed off, and any entry that it had lost track of has expired.
    """
    is_declared_slow = exemptions.recovery_ns > RECOVERY_NS
    if is_declared_slow or any(map(_may_go_unnoticed, faults)):
        return FOREVER
    promises = exemptions.promises
    # It may have a place in a queue or, unless the key was taken throughout, a grant whose reply it has missed.
    queues = promises.lease in ("session", "renewed") or promises.fair
    was_taken = exemptions.is_held(call.key, call.invoke.time, max(fault.delivered for fault in faults))
    entry_ns = 0 if was_taken and not queues else latest_expiry_ns(promises, call.lease_ns)
    reachable, retried = _reachable_since(call, faults, exemptions)
    return min(FOREVER, max(retried + BACKOFF_NS_MAX, reachable + entry_ns))


def _may_go_unnoticed(fault: Impact) -> bool:
    """Return whether only a timeout tells a client of the fault, or the fault has moved its timers."""
    return fault.kind == "power-cut" or fault.kind in CLOCKS


def _reachable_since(call: Operation, faults: Sequence[Impact], exemptions: Exemptions) -> tuple[int, int]:
    """Return when (ns) the waiter could be served again, and when it had retried even if it doubles its pauses."""
    healed = max(fault.end for fault in faults)
    of_servers = [fault.heals for fault in faults if fault.clients is None]
    served = exemptions.tolerated.next_answer(call, max(of_servers)) if of_servers else healed
    reachable = max(served, *(fault.delivered for fault in faults))
    # The other nodes may serve long before a restarted one has booted.
    silent_until = max([min(served, healed), *(fault.end for fault in faults if fault.clients is not None)])
    return reachable, max(reachable, silent_until + (silent_until - faults[0].start))


def overslept_since(call: Operation, faults: Sequence[Impact], exemptions: Exemptions) -> int | None:
    """Return the time (ns) from which a waiter should be awake again, although it may not have to; None if never.

    Its node has served others since the faults, and a client that doubles its pauses has long tried again.
    """
    if not faults:
        return None
    served = exemptions.tolerated.next_served(call.node, max(fault.end for fault in faults))
    awake = max(served, *_reachable_since(call, faults, exemptions)) + LONG_NS
    return awake if awake < call.last_time else None
