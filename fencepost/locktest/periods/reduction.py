"""Reduces a bug of a search to the fewest kinds of fault that still show it.

A race that shows once in forty kills has no short schedule, so what shrinks is the search itself. Each *trial* is a
fresh cluster that gets only some kinds of fault. Damage can stay hidden for many periods, so a sighting counts all the
kinds that its cluster has had. A bug whose run already shows what to change is not reduced.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from fencepost.locktest.judging.run_log import Run
from nemesis.walk.moves import MOVES

#: The clusters that one bug gets, and the periods of each.
TRIALS_MAX = 6
TRIAL_PERIODS = 3

Kinds = frozenset[str]


def listed(kinds: Kinds) -> tuple[str, ...]:
    return tuple(kind for kind in MOVES if kind in kinds)


@dataclass(slots=True)
class Effort:
    """The faults and the seconds of all periods, by the kinds of fault that their cluster had had."""

    faults: Counter[Kinds] = field(default_factory=Counter)
    seconds: defaultdict[Kinds, float] = field(default_factory=lambda: defaultdict(float))


@dataclass(slots=True)
class Reduction:
    """The state of one bug. `example` showed it with the fewest kinds, and `suspects` has those, the latest first."""

    example: Run
    suspects: Sequence[str]
    has_fix: bool = False
    sightings: Counter[Kinds] = field(default_factory=Counter)
    trials: Counter[Kinds] = field(default_factory=Counter)

    @property
    def kinds(self) -> Kinds:
        return frozenset(self.suspects)

    def next_trial(self, *, confirmed: bool, reduces: bool) -> Kinds | None:
        """Return the kinds for another trial; None if there is nothing left to learn, or no trial left."""
        candidates = list(self._smaller()) if reduces and not self.has_fix else []
        if not confirmed:
            candidates.insert(0, self.kinds)
        if not candidates or self.trials.total() >= TRIALS_MAX:
            return None
        chosen = min(candidates, key=lambda kinds: self.trials[kinds])
        self.trials[chosen] += 1
        return chosen

    def _smaller(self) -> Iterator[Kinds]:
        """Yield the subsets to try, the likeliest first: the faults just before the violation, alone and together."""
        suspects = self.suspects
        for count in range(1, len(suspects) + 1):
            for subset in (suspects[count - 1 : count], suspects[:count]):
                if len(subset) < len(suspects):
                    yield frozenset(subset)
        if len(suspects) > 2:
            yield from (self.kinds - {kind} for kind in suspects)

    def usual_s(self, effort: Effort) -> float:
        """Return the mean seconds for which a cluster with these kinds of fault, or fewer, ran for each sighting."""
        spent_s = sum(seconds for kinds, seconds in effort.seconds.items() if kinds <= self.kinds)
        return spent_s / self.sightings[self.kinds]

    def faults(self, effort: Effort) -> int:
        return sum(count for kinds, count in effort.faults.items() if kinds <= self.kinds)
