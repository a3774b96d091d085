"""Keeps the races whose outcome was new, and deals each period of composed races.

1. The *best* races are a few that together have brought about whatever no script has; see `race_outcomes`.
2. A new race is a variation of a script or of one of the best. Once there are any, half come from the best.
3. The best of an earlier search run again, since the service may have changed. They keep their place until they have.
"""

from __future__ import annotations

import itertools
import random
from collections.abc import Collection, Iterable, Sequence

from fencepost.campaigns.locktest.periods.race_outcomes import Traits
from nemesis.walk import race_steps
from nemesis.walk.move_names import ASK, is_composed, kinds_of, name_of, race_of
from nemesis.walk.race_scripts import SCRIPTS
from nemesis.walk.race_variations import Variations

#: As many as there are scripts.
BEST_MAX = 10
#: More races than fit into a period, and the draws for them. Few kinds of fault allow few races.
DEALT, DRAWS_MAX = 24, 200


class RacePool:
    def __init__(self, earlier: Sequence[str] = ()) -> None:
        self._earlier = list(earlier)
        self._of_scripts: Traits = set()
        self._best: dict[str, Traits] = {}
        #: The composed races that have run.
        self.tried: set[str] = set()

    @property
    def best(self) -> list[str]:
        return [*self._best, *self._earlier][:BEST_MAX]

    def add(self, outcomes: Iterable[tuple[str, Traits]]) -> None:
        """Take the races of a period, each with its traits."""
        candidates = dict(self._best)
        for move, traits in outcomes:
            if is_composed(move):
                candidates[move] = candidates.get(move, set()) | traits
                self.tried.add(move)
            else:
                self._of_scripts |= traits
        self._earlier = [move for move in self._earlier if move not in self.tried]
        self._best = {}
        known = set(self._of_scripts)
        while candidates and len(self._best) < BEST_MAX:
            move = max(candidates, key=lambda one: len(candidates[one] - known))
            if candidates[move] <= known:
                break
            self._best[move] = candidates.pop(move)
            known |= self._best[move]

    def deal(self, named: Collection[str], skipped: Collection[str], draws: random.Random) -> tuple[str, ...]:
        """Return untried races with the `named` kinds of fault, and without the `skipped` names.

        Most variations keep their parent's faults, so only one of each name is dealt.
        """

        def is_wanted(move: str) -> bool:
            return move not in self.tried and name_of(move) not in skipped and kinds_of(move).issubset(named)

        again = filter(is_wanted, self._earlier)
        new = {name_of(move): move for move in self._variations(named, draws) if is_wanted(move)}
        in_turn = (move for pair in itertools.zip_longest(again, new.values()) for move in pair if move)
        return tuple(dict.fromkeys(in_turn))[:DEALT]

    def _variations(self, named: Collection[str], draws: random.Random) -> list[str]:
        scripts = list(SCRIPTS.values())
        best = itertools.islice(itertools.cycle(map(race_of, self.best)), len(scripts))
        variations = Variations([*scripts, *best], named, draws)
        races = (variations.draw() for _ in range(DRAWS_MAX))
        return [race_steps.text_of(race) + ASK for race in races if race]
