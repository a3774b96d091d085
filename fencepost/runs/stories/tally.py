"""Counts a story's rounds, and decides whether another follows and whether they suffice for a pass.

1. Only rounds that happened count towards `repeat`. The others are replaced, up to `story.rounds_max`.
2. A story that did not happen once in `repeat` rounds is given up. Rounds lost to an election are not among those.
3. No round replaces one in which the cluster stalled, since exactly the rounds with the bug would be dropped.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(slots=True)
class Tally:
    wanted: int
    rounds_max: int
    ended: int = 0
    happened: int = 0
    unlucky: int = 0
    #: What the first missed round lacked, and the first stalled one.
    miss: str | None = None
    stall: str | None = None

    def add(self, why: str | None, *, unlucky: bool, stalled: bool) -> None:
        """Count a round. `why` says what did not happen in it."""
        self.ended += 1
        self.happened += why is None
        self.unlucky += unlucky
        self.miss = self.miss or why
        if stalled and self.stall is None:
            self.stall = f"in round {self.ended}, {why}"

    @property
    def is_over(self) -> bool:
        if self.happened >= self.wanted or self.ended >= self.rounds_max:
            return True
        may_pass = self.happened > 0 and self.stall is None
        return not may_pass and self.ended - self.unlucky >= self.wanted

    def shortfall(self, cause: str | None = None) -> str | None:
        """Return why the rounds so far are no pass, or None. `cause` is why they ended early."""
        if self.stall is not None or self.happened >= self.wanted:
            return self.stall
        return f"only {self.happened} of the {self.wanted} rounds of `repeat` happened: {cause or self.miss}"
