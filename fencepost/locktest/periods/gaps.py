"""Says what a search did not test, and when it shows too little to pass."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator

from checker import Promises
from checker.claims import sight
from checker.timeline import LoggedFault
from checker.verdict import Sight
from fencepost.locktest.judging.attempt import Attempt
from fencepost.locktest.periods.periods import is_on_disk
from fencepost.locktest.periods.totals import Totals
from nemesis.kinds import KILL, POWER_CUT

#: With fewer successful calls for each fault, most faults meet no request.
CALLS_PER_FAULT_MIN = 20
#: A fault may be skipped because of another one. A kind that is skipped this often, and never works, is a gap.
SKIPS_MAX = 3
#: If known limits would excuse the loss of more held locks than this, the user is told how to change that.
EXCUSED_SHARE_MAX = 0.25


class Gaps:
    def __init__(self, totals: Totals) -> None:
        self._totals = totals
        self._skips: defaultdict[str, list[LoggedFault]] = defaultdict(list)
        self._has_crashed_all = False

    def add(self, attempt: Attempt) -> None:
        for fault in attempt.evidence.timeline.logged:
            if fault.skipped:
                self._skips[fault.kind] = [*self._skips[fault.kind], fault][-SKIPS_MAX:]
            elif fault.injected and fault.kind in (KILL, POWER_CUT):
                self._has_crashed_all |= set(fault.targets) >= set(attempt.case.scenario.node_names())

    @property
    def owes_full_crash(self) -> bool:
        """Whether nodes were killed, but never all together."""
        return bool(self._totals.faults[KILL]) and not self._has_crashed_all

    def in_doubt(self) -> list[str]:
        """Return the kinds that have only been skipped, but too rarely to tell whether they can work."""
        skipped = (kind for kind, skips in self._skips.items() if 0 < len(skips) < SKIPS_MAX)
        return [kind for kind in skipped if not self._totals.faults[kind]]

    def untested(self, kinds: Collection[str]) -> Iterator[tuple[str, str, bool]]:
        """Yield each of these kinds that never took effect, the reason, and whether that is a gap."""
        for kind in kinds:
            if self._totals.faults[kind]:
                continue
            if not (skips := self._skips[kind]):
                yield kind, "a longer search is needed", False
            else:
                # Independent servers have no links to shape, but every server has data.
                applies = not skips[-1].inapplicable or is_on_disk(kind)
                yield kind, skips[-1].evidence, applies and len(skips) >= SKIPS_MAX

    def advice(self, promises: Promises) -> Iterator[str]:
        """Yield the setting to change if sessions or leases were too short for the outages."""
        counts = self._totals.sight
        overall = counts.get(sight.ANY, Sight())
        if sight.blind(counts):
            yield from sight.warnings(counts, promises)
        elif promises.lease == "session" and overall.exempt > EXCUSED_SHARE_MAX * overall.challenged:
            yield sight.advice(overall, promises)

    def shortfall(self, *, with_faults: bool) -> str | None:
        """Return why the search as a whole shows too little; None if it shows enough."""
        totals = self._totals
        if not totals.periods:
            return "the time was up before the first period had ended"
        if with_faults and not totals.faults:
            return "no period with a fault was completed"
        if totals.calls < CALLS_PER_FAULT_MIN * totals.faults.total():
            return (
                f"too little load: {totals.calls} calls succeeded around {totals.faults.total()} faults, and a search"
                f" needs {CALLS_PER_FAULT_MIN} for each; shorten the client's timeouts, or lower --jobs"
            )
        return None
