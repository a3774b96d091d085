"""Sizes the periods of a search by how fast the service has been seen to fail over.

An outage must never raise its own bound, or a service that recovers ever more slowly would always pass. So:

1. Only a failover is measured: the time for which a fault is active until another node serves. Silence after healing
   is what the bounds judge, and raises none.
2. Only the first crashes are measured, and the first faults that leave a node silent.
3. Where a probe shows the leader, the bound for recovery follows from the election. The clients may be what is slow.
   A failover that had to wait for a returning node does not count for that bound.
"""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field
from itertools import pairwise

from checker.faults.traits import traits
from checker.history import Operation
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import Fault
from fencepost.campaigns.locktest.clusters.pace import GIVE_UP_S, RECOVERY_S
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods.periods import Bounds
from fencepost.runs.final_phase import EXTENSION
from nemesis.kinds import FAILOVERS
from nemesis.walk import handovers
from nemesis.walk.moves import outages

#: After this many faults of one sort, some have hit the leader and lasted until it was replaced.
MEASURED_AFTER = 6
#: Up to this failover time, the checker's own allowances cover the `EXTENSION` of leases.
QUICK_ELECTION_S = 2


def _crashes(kind: str) -> bool:
    return traits(kind).may_end_process


def _longest_silence_s(grants: Sequence[Operation]) -> float:
    times = sorted(grant.last_time for grant in grants)
    return max((later - earlier for earlier, later in pairwise(times)), default=0) / NANOSECONDS


@dataclass(slots=True)
class Measurements:
    #: The recovery time that the scenario declares.
    declared_s: float = RECOVERY_S
    #: Whether a period has taken the leader away until it was replaced.
    has_failover: bool = False
    #: The longest time without a grant in a period that passed. It sizes leases, and no bound.
    outage_s: float = 0
    #: The slowest failover as the clients saw it, and as the leader probe did.
    _failover_s: float = 0
    _election_s: float = 0
    _measured: Counter[bool] = field(default_factory=Counter)
    #: The sorts of which the probe has seen one replace the leader.
    _probed: set[bool] = field(default_factory=set)

    def add(self, attempt: Attempt) -> None:
        timeline = attempt.evidence.timeline
        operations = attempt.evidence.history.operations
        grants = [call for call in operations if (call.f, call.outcome) == ("acquire", "ok")]
        walks = attempt.case.scenario.nemesis
        # A handover's calls are no steady load, so they do not show when the service was back.
        is_loaded = not any(walk.given().get("steps") in handovers.DECKS for walk in walks)
        for fault in timeline.faults if is_loaded else ():
            if fault.took_effect and outages([fault.kind]) and self._measured[_crashes(fault.kind)] < MEASURED_AFTER:
                self._measure(fault, grants, timeline)
        # A bug that shows in every failover ends each such period early, and must not keep the search from the others.
        is_enough = timeline.final is not None or self._probed == {True, False}
        if is_enough and any(("steps", FAILOVERS) in walk.options for walk in walks):
            self.has_failover = True
        if is_loaded and not (attempt.violated or attempt.violations or attempt.doubts or attempt.gap):
            self.outage_s = max(self.outage_s, _longest_silence_s(grants))

    def _measure(self, fault: Fault, grants: Sequence[Operation], timeline: Timeline) -> None:
        self._measured[_crashes(fault.kind)] += 1
        if fault.healing is None:
            return
        # A request that was sent while the fault was being injected may have preceded it.
        injected = next(one.injected_at for one in timeline.logged if one.id == fault.id) or fault.start
        during = (call for call in grants if injected < call.index and call.end < fault.healing)
        served_ns = min((call.last_time for call in during if call.node not in fault.targets), default=None)
        if served_ns is None:
            return
        served_s = served_ns / NANOSECONDS
        # The probe may see the new leader only after the clients have.
        elected = [new.time_s for _, new in timeline.leader_changes() if new.index > fault.start]
        hits_leader = any(
            old.node in fault.targets for old, new in timeline.leader_changes() if new.time_s in elected[:1]
        )
        elected_s = min([served_s, *elected]) if elected or not timeline.leaders else fault.start_s
        if hits_leader:
            self._probed.add(_crashes(fault.kind))
        self._failover_s = max(self._failover_s, served_s - fault.start_s)
        if not any(fault.start_s < (other.end_s or 0) < served_s for other in timeline.faults if outages([other.kind])):
            self._election_s = max(self._election_s, elected_s - fault.start_s)

    @property
    def usual_failover_s(self) -> float:
        return self._election_s

    def bounds(self, kinds: Collection[str], boot_s: float) -> Bounds:
        """Return the bounds for a period with these faults. A partition may take far longer to notice than a kill."""
        # Elections have random timeouts, so the next may take longer than any so far.
        election_s = self._election_s + min(self._election_s, RECOVERY_S)
        if kinds and not (self.has_failover or outages(kinds)):
            election_s = GIVE_UP_S  # these faults may cause an election, but cannot measure one
        recovery_s = math.ceil(max(RECOVERY_S, self.declared_s, 1.5 * boot_s + election_s))
        progress_s = min(GIVE_UP_S, max(recovery_s, math.ceil(3 * self._failover_s)))
        if any(self._measured[sort] < MEASURED_AFTER for sort in set(map(_crashes, outages(kinds))) - self._probed):
            progress_s = GIVE_UP_S
        late_s = math.ceil(EXTENSION * max(0, self._election_s - QUICK_ELECTION_S))
        return Bounds(self.outage_s, max(progress_s, math.ceil(self.declared_s)), recovery_s, late_s)
