"""Tracks the fewest kinds of fault with which a search has seen a bug. A bug without a short story replays by those.

Damage can stay hidden for many periods, so a sighting counts all the kinds that its cluster has had. A *trial* is a
fresh cluster with only those kinds, which tries to confirm a symptom.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from fencepost.campaigns.locktest.judging.run_log import Run
from nemesis.walk.moves import MOVES

#: The clusters that one bug gets, and the periods of each.
TRIALS_MAX = 6
TRIAL_PERIODS = 3

Kinds = frozenset[str]


def listed(kinds: Kinds) -> tuple[str, ...]:
    return tuple(kind for kind in MOVES if kind in kinds)


@dataclass(slots=True)
class Reduction:
    """The state of one bug. `example` showed it with the fewest kinds, and `suspects` has those, the latest first."""

    example: Run
    suspects: Sequence[str]
    sightings: Counter[Kinds] = field(default_factory=Counter)
    trials: int = 0

    @property
    def kinds(self) -> Kinds:
        return frozenset(self.suspects)

    def next_trial(self) -> Kinds | None:
        """Return the kinds for another trial; None if no trial is left."""
        if self.trials >= TRIALS_MAX:
            return None
        self.trials += 1
        return self.kinds

    def usual_s(self, searched_s: float) -> float:
        """Return the mean seconds of search for each sighting. Periods with more kinds could have shown it too."""
        return searched_s / self.sightings.total()
