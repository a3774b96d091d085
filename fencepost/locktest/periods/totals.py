"""Sums up the periods of a search, so that those that passed can be deleted, and says what the search lacks."""

from __future__ import annotations

import math
from bisect import bisect_left
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from itertools import pairwise

from checker import Promises
from checker.faults.exemptions import Exemptions
from checker.timeline import NANOSECONDS, LoggedFault
from fencepost.locktest.clusters.pace import GIVE_UP_S, RECOVERY_S
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.periods.periods import Bounds, is_on_disk
from fencepost.locktest.results.search_figures import SearchFigures
from nemesis.kinds import KINDS, TargetType
from nemesis.walk.moves import MOVES, Part

#: With fewer successful calls for each fault, most faults meet no request.
CALLS_PER_FAULT_MIN = 20
#: A fault may be skipped because of another one. A kind that is skipped this often, and never works, is a gap.
SKIPS_MAX = 3
#: After this many faults of one kind, some have hit the leader and lasted until it was replaced.
MEASURED_AFTER = 10


@dataclass(slots=True)
class Totals:
    seed: int
    periods: int = 0
    clusters: int = 0
    #: The time of all periods together.
    seconds: float = 0
    calls: int = 0
    leader_changes: int = 0
    #: The holds during which a fault began, and those of them whose loss a known limit would have excused.
    holds: int = 0
    excused_holds: int = 0
    faults: Counter[str] = field(default_factory=Counter)
    skips: Counter[str] = field(default_factory=Counter)
    verdicts: Counter[str] = field(default_factory=Counter)
    _last_skip: dict[str, LoggedFault] = field(default_factory=dict)
    #: The faults of the periods that passed, and their longest time without a grant.
    _survived: Counter[str] = field(default_factory=Counter)
    _outage_s: float = 0

    def add(self, attempt: Attempt, promises: Promises) -> None:
        timeline = attempt.evidence.timeline
        succeeded = [one for one in attempt.evidence.history.operations if one.outcome == "ok"]
        effective = [one.kind for one in timeline.faults if one.took_effect]
        self.periods += 1
        self.seconds += attempt.seconds
        self.calls += len(succeeded)
        self.leader_changes += sum(old.node != new.node for old, new in timeline.leader_changes())
        self.faults.update(effective)
        self.verdicts[str(attempt.outcome.verdict)] += 1
        for fault in timeline.logged:
            if fault.skipped:
                self.skips[fault.kind] += 1
                self._last_skip[fault.kind] = fault
        self._count_holds(attempt, promises)
        if not (attempt.violated or attempt.doubts or attempt.gap):
            self._survived.update(effective)
            granted = sorted(one.last_time for one in succeeded if one.f == "acquire")
            longest_ns = max((later - earlier for earlier, later in pairwise(granted)), default=0)
            self._outage_s = max(self._outage_s, longest_ns / NANOSECONDS)

    def _count_holds(self, attempt: Attempt, promises: Promises) -> None:
        timeline = attempt.evidence.timeline
        operations = attempt.evidence.history.operations
        exemptions = Exemptions(promises, attempt.case.scenario.clock_error, timeline, operations)
        starts = sorted(one.start for one in timeline.faults)
        releases = {one.value.get("grant"): one for one in reversed(operations) if one.f == "release"}
        for grant in operations:
            if grant.f != "acquire" or grant.outcome != "ok" or grant.completion is None:
                continue
            release = releases.get((grant.completion.value or {}).get("grant"))
            if release is not None and bisect_left(starts, grant.end) < bisect_left(starts, release.index):
                self.holds += 1
                self.excused_holds += exemptions.ended_by(grant, release.invoke.time) is not None

    @property
    def node_faults(self) -> int:
        return sum(count for kind, count in self.faults.items() if KINDS[kind].aims is not TargetType.CLIENTS)

    def bounds(self, kinds: Collection[str], boot_s: float) -> Bounds:
        """Return the bounds for a period with these faults. A partition may take far longer to notice than a kill."""
        recovery_s = math.ceil(max(RECOVERY_S, 1.5 * boot_s + self._outage_s))
        outages = [kind for kind in kinds if MOVES[kind].part is Part.OUTAGE]
        if any(self._survived[kind] < MEASURED_AFTER for kind in outages):
            return Bounds(self._outage_s, GIVE_UP_S, recovery_s)
        return Bounds(self._outage_s, min(GIVE_UP_S, max(recovery_s, math.ceil(2 * self._outage_s))), recovery_s)

    def untested(self, kinds: Collection[str]) -> Iterator[tuple[str, str, bool]]:
        """Yield each of these kinds that never took effect, the reason, and whether that is a gap."""
        for kind in kinds:
            if self.faults[kind]:
                continue
            if (skipped := self._last_skip.get(kind)) is None:
                yield kind, "a longer search is needed", False
            else:
                # Independent servers have no links to shape, but every server has data.
                applies = not skipped.inapplicable or is_on_disk(kind)
                yield kind, skipped.evidence, applies and self.skips[kind] >= SKIPS_MAX

    def shortfall(self, *, with_faults: bool) -> str | None:
        """Return why the search as a whole shows too little; None if it shows enough."""
        if not self.periods:
            return "the time was up before the first period had ended"
        if with_faults and not self.faults:
            return "no period with a fault was completed"
        if self.calls < CALLS_PER_FAULT_MIN * self.faults.total():
            return (
                f"too little load: {self.calls} calls succeeded around {self.faults.total()} faults, and a search"
                f" needs {CALLS_PER_FAULT_MIN} for each; shorten the client's timeouts, or lower --jobs"
            )
        return None

    def figures(self) -> SearchFigures:
        return SearchFigures(
            seed=self.seed,
            periods=self.periods,
            clusters=self.clusters,
            calls=self.calls,
            node_faults=self.node_faults,
            leader_changes=self.leader_changes,
            holds=self.holds,
            excused_holds=self.excused_holds,
            faults=dict(self.faults.most_common()),
            verdicts=dict(self.verdicts),
        )
