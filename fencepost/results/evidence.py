"""The judge of "is it gone?", for suites, audits, `repro`, bisections, reductions and causes.

A bug showed in some of its chances, and has then stayed away for a number of clean runs. Could that be luck?

1. A *chance* is a fresh cluster on which the bug's own steps ran. The rounds on one cluster are one chance, because
   they share its timing and its elections.
2. The bug's rate is unknown. With a uniform prior, the next chance misses it with the probability
   (misses + 1) / (chances + 2), by Laplace's rule of succession. The product over the clean runs is the probability
   that a bug which is still there gives all of them. The bug is gone once that is within the question's `Risk`.
3. A replay that has never failed may be unable to, so no number of its clean runs is enough.
4. Clean runs before a failure were misses. So are those on code that has shown the bug.
5. A suite asks about a race again after each failure, and every answer can be wrong. The question after the n-th
   failure gets 1 / n^2 of the risk, so the total stays bounded however long the race is left unfixed.
6. All that assumes an unchanged rate. A change may only have made the bug rarer, so a fix is stated with the rates
   that its clean runs rule out by themselves.
"""

from __future__ import annotations

import bisect
import math
from dataclasses import dataclass
from enum import Enum

#: The fresh clusters on which a new replay is tried. Each further failure would save only about one clean run.
SAMPLE = 3


class Risk(Enum):
    """The accepted probability that the clean runs were luck."""

    #: A question that is asked once: by `repro`, a step of a bisection, an audit or a shrinker.
    ONCE = 0.05
    #: Whether a bug needs a fault. Its story was chosen for failing, so the story's rate is an overestimate.
    CAUSE = 0.01
    #: A question that every suite run asks again.
    NIGHTLY = 0.001


def ruled_out(clean: int) -> str:
    """Return in words which rates would give so many clean runs in at most one attempt of twenty."""
    percent = 100 * (1 - Risk.ONCE.value ** (1 / clean))
    return f"which rules out a bug that shows in over {math.ceil(round(percent, 6))}% of runs"


@dataclass(frozen=True, slots=True)
class ReplayCounts:
    """A replay had `failures` in its `chances` while the bug was there, and has had `clean` runs since."""

    failures: int = 0
    chances: int = 0
    clean: int = 0

    def with_bug(self, failures: int, chances: int) -> ReplayCounts:
        """Return the evidence after further chances on code that has the bug."""
        return ReplayCounts(self.failures + failures, self.chances + self.clean + chances)

    def with_clean(self, runs: int) -> ReplayCounts:
        """Return the evidence after further clean runs on code that has not shown the bug."""
        return ReplayCounts(self.failures, self.chances, self.clean + runs)

    @property
    def is_deterministic(self) -> bool:
        """Whether the replay has been tried, and has never missed the bug."""
        return self.failures == self.chances >= SAMPLE

    def runs_left(self, risk: Risk) -> int | None:
        """Return how many further clean runs show that the bug is gone; None if no number does."""
        if not self.failures:
            return None
        limit = risk.value
        if risk is Risk.NIGHTLY and not self.is_deterministic:
            limit /= self.failures**2
        needed = bisect.bisect_left(range(2**30), True, key=lambda runs: self._luck(runs) <= limit)
        return max(0, needed - self.clean)

    def _luck(self, runs: int) -> float:
        """Return the probability that a bug which is still there misses so many chances in a row."""

        def log_product(first: int) -> float:
            return math.lgamma(first + runs) - math.lgamma(first)

        return math.exp(log_product(self.chances - self.failures + 1) - log_product(self.chances + 2))


Evidence = ReplayCounts  # its released name
