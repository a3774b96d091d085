"""Counts the pairs of aspects that a search's situations have had, so that each period begins with the missing ones."""

from __future__ import annotations

import itertools
import random
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from checker import History
from checker.timeline import Timeline
from fencepost.campaigns.locktest.clusters.cases import Plan
from fencepost.campaigns.locktest.periods import modes, periods
from fencepost.campaigns.locktest.periods.absences import FLOODED, SNAPSHOT, Absences
from fencepost.runs import floods
from fencepost.runs.walk_driver import outlasted_s
from fencepost.scenario import Scenario
from nemesis import kinds
from nemesis.partition_shapes import minority
from nemesis.walk import situations
from nemesis.walk.decks import DECKS
from nemesis.walk.situations import InFlight, Leases, Misses, Pair

#: So many situations have all pairs. The walk deals any further ones itself.
DEALT_MAX = 14
#: What each aspect says of a node, for a reader who does not know its name.
_PHRASES: dict[str, str] = {
    kinds.PARTITION: "is cut off",
    kinds.PAUSE: "is paused",
    kinds.KILL: "is killed",
    InFlight.FEW: "leaves with a few unconfirmed writes",
    InFlight.MANY: f"leaves with over {FLOODED} unconfirmed writes",
    Misses.LESS: "returns with the longest log",
    Misses.FEW: "misses some writes",
    Misses.SNAPSHOT: f"misses {SNAPSHOT} writes",
    Leases.LAST: "misses no expiry",
    Leases.END: "misses an expiry",
}


@dataclass(slots=True)
class SituationCounts:
    _counts: Counter[Pair] = field(default_factory=Counter)
    #: Known once a period has been dealt its situations.
    _possible: list[Pair] = field(default_factory=list)

    def add(self, history: History, timeline: Timeline) -> None:
        for pairs in Absences(history, timeline).pairs():
            self._counts.update(pairs)

    def deal(self, plan: Plan, period: Scenario, draws: random.Random) -> Scenario:
        """Return the period with the situations that it begins with, if its walk has any."""
        self._possible = list(dict.fromkeys(_possible_pairs(plan)))
        if not period.nemesis or not DECKS[str(period.nemesis[0].given()["steps"])].deals_situations:
            return period
        (walk,) = period.nemesis
        leases = _leases(plan, period)
        if not (deck := situations.possible(walk.named_kinds, leases, floods=floods.is_possible(period))):
            return period
        first = itertools.islice(situations.dealt(deck, leases, draws, self._counts), DEALT_MAX)
        options = sorted((*walk.options, (kinds.FIRST, tuple(one.name for one in first))))
        return replace(period, nemesis=(replace(walk, options=tuple(options)),))

    def figures(self) -> dict[str, int]:
        return {"+".join(pair): self._counts[pair] for pair in self._possible}

    def describe_missing(self) -> str | None:
        if not (missing := [pair for pair in self._possible if not self._counts[pair]]):
            return None
        example = " and ".join(_PHRASES[aspect] for aspect in missing[0])
        return f"{len(missing)} of {len(self._possible)} situations did not occur, such as a node that {example}"


def _leases(plan: Plan, period: Scenario) -> Leases:
    return Leases.END if outlasted_s(period, plan.subject.promises) else Leases.LAST


def _possible_pairs(plan: Plan) -> Iterator[Pair]:
    """Yield the pairs that this cluster and its clients allow."""
    if not minority(len(plan.nodes)):
        return
    usable = periods.usable_kinds(plan)
    brief = periods.draw(plan, usable, random.Random(0), periods.Bounds(), modes.EXPIRIES)
    # A second grant of a semaphore shows no expiry.
    all_leases = (Leases.LAST, _leases(plan, brief)) if plan.subject.promises.permits == 1 else (Leases.LAST,)
    for leases in all_leases:
        for one in situations.possible(usable, leases, floods=floods.is_possible(plan.base)):
            yield from situations.pairs(one.aspects(leases))
