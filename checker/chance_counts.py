"""How many chances a wrong answer had, by kind of fault and guarantee. `checker.chances` counts them in a history.

Tests, searches, suites and audits add these counts up with `total`, and ask them their questions here.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace

#: The guarantees, in the order of a table's columns.
ONE_HOLDER, TOKENS, LOST_LOCK = GUARANTEES = "one holder", "tokens grow", "loss noticed"
#: Counted beside the kinds of fault. `NO_FAULT` is a history without any, and `ANY` has each call of the others once.
FAILOVER, FULL_CRASH, NO_FAULT, ANY = "failover", "crash of all nodes", "no fault", "any"
#: Also counted beside them: what a fault did to the nodes' store. In an outage, it is paused or cut off.
OF_STORES = "store crash", "store power cut", "store outage", "store clock jump"
STORE_CRASH, STORE_POWER, STORE_OUTAGE, STORE_CLOCK = OF_STORES


@dataclass(frozen=True, slots=True)
class Count:
    """The calls whose wrong answer would have been reported (`chances`), and those where it would not (`blind`).

    Of the blind ones, `unpromised` follow a fault that the lock does not promise to survive. `unproven` did get the
    wrong answer, and only a session or lease that may have ended explains it. A timeout of `timeout_s` would have
    outlasted the outages that made calls blind.
    """

    chances: int = 0
    blind: int = 0
    unpromised: int = 0
    unproven: int = 0
    timeout_s: int = 0

    def __add__(self, other: Count) -> Count:
        return Count(
            self.chances + other.chances,
            self.blind + other.blind,
            self.unpromised + other.unpromised,
            self.unproven + other.unproven,
            max(self.timeout_s, other.timeout_s),
        )

    @property
    def calls(self) -> int:
        return self.chances + self.blind


@dataclass(frozen=True, slots=True)
class FaultCounts:
    """One kind of fault: how many `times` it took effect, and a count for each guarantee that was checked.

    `reused` counts the locks that were in use before such a fault, and answered a call after it. `ANY` and
    `NO_FAULT` stand for a whole history, so they also have the chances of each of the lock's `promises`, by its key.
    """

    times: int = 0
    reused: int = 0
    guarantees: Mapping[str, Count] = field(default_factory=dict)
    promises: Mapping[str, int] = field(default_factory=dict)

    def __getitem__(self, guarantee: str) -> Count:
        return self.guarantees.get(guarantee, Count())

    def __add__(self, other: FaultCounts) -> FaultCounts:
        checked = (name for name in GUARANTEES if name in self.guarantees or name in other.guarantees)
        counts = {name: self[name] + other[name] for name in checked}
        promises = Counter(self.promises)
        promises.update(other.promises)  # unlike +, this keeps those without a chance
        return FaultCounts(self.times + other.times, self.reused + other.reused, counts, dict(promises))

    def waived(self, guarantees: Collection[str]) -> FaultCounts:
        """Return the counts for a lock that need not keep these guarantees."""
        waived = {name: Count(0, self[name].calls, self[name].calls) for name in self.guarantees if name in guarantees}
        promises = dict.fromkeys(self.promises, 0) if waived else self.promises
        return replace(self, guarantees={**self.guarantees, **waived}, promises=promises)


#: By kind of fault.
Chances = Mapping[str, FaultCounts]


def total(counts: Iterable[Chances]) -> dict[str, FaultCounts]:
    """Return the sum of several histories' counts."""
    sums: dict[str, FaultCounts] = {}
    for chances in counts:
        for kind, fault in chances.items():
            sums[kind] = sums.get(kind, FaultCounts()) + fault
    return dict(sorted(sums.items()))


def of_exclusion(chances: Chances, kind: str = ANY) -> Count:
    """Return the chances of a second holder across one kind of fault."""
    return chances.get(kind, FaultCounts())[ONE_HOLDER]


def undecided(chances: Chances) -> dict[str, Count]:
    """Return the kinds of fault after which second holders were exempted without proof, and none had a chance."""
    counts = {kind: fault[ONE_HOLDER] for kind, fault in chances.items() if kind not in (ANY, *OF_STORES)}
    return {kind: count for kind, count in counts.items() if count.unproven and not count.chances}
