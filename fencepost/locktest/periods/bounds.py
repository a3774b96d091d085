"""Sizes the periods of a search by how fast the service has been seen to fail over."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field
from itertools import pairwise

from checker.timeline import NANOSECONDS
from fencepost.locktest.clusters.pace import GIVE_UP_S, RECOVERY_S
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.periods.periods import Bounds
from nemesis.walk.moves import MOVES, Part

#: After this many faults of one kind, some have hit the leader and lasted until it was replaced.
MEASURED_AFTER = 10


@dataclass(slots=True)
class Measurements:
    #: The faults of the periods that passed, and their longest time without a grant.
    _survived: Counter[str] = field(default_factory=Counter)
    _outage_s: float = 0

    def add(self, attempt: Attempt) -> None:
        if attempt.violated or attempt.doubts or attempt.gap:
            return
        self._survived.update(one.kind for one in attempt.evidence.timeline.faults if one.took_effect)
        operations = attempt.evidence.history.operations
        granted = sorted(one.last_time for one in operations if (one.f, one.outcome) == ("acquire", "ok"))
        longest_ns = max((later - earlier for earlier, later in pairwise(granted)), default=0)
        self._outage_s = max(self._outage_s, longest_ns / NANOSECONDS)

    def bounds(self, kinds: Collection[str], boot_s: float) -> Bounds:
        """Return the bounds for a period with these faults. A partition may take far longer to notice than a kill."""
        recovery_s = math.ceil(max(RECOVERY_S, 1.5 * boot_s + self._outage_s))
        outages = [kind for kind in kinds if MOVES[kind].part is Part.OUTAGE]
        if any(self._survived[kind] < MEASURED_AFTER for kind in outages):
            return Bounds(self._outage_s, GIVE_UP_S, recovery_s)
        return Bounds(self._outage_s, min(GIVE_UP_S, max(recovery_s, math.ceil(2 * self._outage_s))), recovery_s)
