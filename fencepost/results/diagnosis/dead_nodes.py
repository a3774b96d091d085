"""Recognizes what a client did wrong while a node was dead: it made up a grant, or missed the failover.

A driver may turn to another node, so a success alone shows nothing. The client stayed with the dead node if its next
calls were refused a connection, and no call to that node got any other answer than a grant.
"""

from __future__ import annotations

import re
from typing import NamedTuple

from checker.claims import acquire_timeouts, asserted, availability
from checker.faults.traits import Topology, traits
from checker.history import OPEN, Operation
from checker.timeline import NANOSECONDS
from checker.verdict import Fault
from fencepost.results.diagnosis.blame import Blame
from nemesis.cluster_monitor import BECAME_PRIMARY
from nemesis.kinds import KILL

_REFUSED = re.compile("(?i)conn(ection)? ?refused")


def false_grant(blame: Blame) -> Operation | None:
    """Return a grant of the violation that was requested from a dead node, if there is one."""
    for kill in (fault for fault in blame.timeline.faults if fault.kind == KILL):
        for grant in blame.grants:
            meanwhile = kill.start < grant.end and grant.index < (kill.end or OPEN)
            if grant.node in kill.targets and meanwhile and _grants_while_dead(blame, kill, grant.node):
                return grant
    return None


def _grants_while_dead(blame: Blame, kill: Fault, node: str | None) -> bool:
    dead_from = next((fault.injected_at for fault in blame.timeline.logged if fault.id == kill.id), None) or OPEN
    own = (call for call in blame.history.operations if call.node == node and dead_from < call.index)
    calls = [call for call in own if call.completion and call.completion.index < (kill.healing or OPEN)]
    answered = [call for call in calls if call.outcome != "info"]
    if any((call.f, call.outcome) != ("acquire", "ok") for call in answered):
        return False
    last_refused = {blame.client(call): call.index for call in calls if _REFUSED.search(call.error or "")}
    return any(grant.end < last_refused.get(blame.client(grant), 0) for grant in answered)


class Failover(NamedTuple):
    """A call that went on after `new` had taken over, at the time `since_ns`, from a node that was `dead`."""

    call: Operation
    dead: tuple[str, ...]
    new: str
    since_ns: int


def outlasted_failover(blame: Blame) -> Failover | None:
    """Return the failover after which the violation's last call still failed, or went on for over a second."""
    if not blame.cited or blame.finding.claim not in (asserted.CLAIM, availability.CLAIM, acquire_timeouts.CLAIM):
        return None
    call = blame.cited[-1]
    end = (call.completion or call.invoke).index
    takeovers = [one for one in blame.history.events[:end] if one.f in ("leader", BECAME_PRIMARY) and one.value]
    for fault in blame.server_faults if takeovers else ():
        last = takeovers[-1]
        if traits(fault.kind).topology is not Topology.DOWN or not fault.start < last.index < end < (
            fault.healing or OPEN
        ):
            continue
        if call.outcome == "info" or call.last_time - max(last.time, call.invoke.time) > NANOSECONDS:
            return Failover(call, fault.targets, str((last.value or {}).get("node")), last.time)
    return None
