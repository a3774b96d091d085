"""Says what a search did not test, and when it shows too little to pass."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator

from checker import Promises
from checker.chance_counts import ANY, FULL_CRASH, ONE_HOLDER, of_exclusion
from checker.chances import verdicts
from checker.timeline import LoggedFault
from fencepost.campaigns.locktest.judging.attempt import Attempt
from fencepost.campaigns.locktest.periods.periods import is_on_disk
from fencepost.campaigns.locktest.periods.totals import Totals
from nemesis.kinds import KILL

#: With fewer successful calls for each fault, most faults meet no request.
CALLS_PER_FAULT_MIN = 20
#: A fault may be skipped because of another one. A kind that is skipped this often, and never works, is a gap.
SKIPS_MAX = 3


class Gaps:
    def __init__(self, totals: Totals, nodes: int) -> None:
        self._nodes = nodes
        self._totals = totals
        self._skips: defaultdict[str, list[LoggedFault]] = defaultdict(list)
        self._ended_after_full_crash = False

    def add(self, attempt: Attempt) -> None:
        self._ended_after_full_crash |= FULL_CRASH in attempt.chances and attempt.evidence.timeline.final is None
        for fault in attempt.evidence.timeline.logged:
            if fault.skipped:
                self._skips[fault.kind] = [*self._skips[fault.kind], fault][-SKIPS_MAX:]

    @property
    def owes_full_crash(self) -> bool:
        """Whether nodes were killed, but no lock has been challenged across a crash of them all."""
        crash = FULL_CRASH if self._nodes > 1 else KILL
        return bool(self._totals.faults[KILL]) and not of_exclusion(self._totals.chances, crash).calls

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

    def shortfall(self, promises: Promises, *, with_faults: bool) -> str | None:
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
        return self._unchallenged() or verdicts.incomplete(totals.chances, promises)

    def _unchallenged(self) -> str | None:
        """Return why the faults cannot have shown a second holder; None if they can, or if that is not checked."""
        chances = self._totals.chances
        if ANY not in chances or ONE_HOLDER not in chances[ANY].guarantees:
            return None
        if not of_exclusion(chances).calls:
            return "no rival asked for a lock that was held across a fault; search for longer"
        if self._ended_after_full_crash and self.owes_full_crash:
            return "the search ended after a crash of all nodes, before a rival asked for a lock held across it"
        return None
