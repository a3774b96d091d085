"""Which run comes next, and when a suite is over.

Without a budget each entry runs once, in order. With one, time is spent by weight: every entry once, those first that
were red lately; then again and again, each with a fresh seed, as long as the next one still fits into what is left.
Every choice is drawn from the suite's seed.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from functools import cache

from fencepost.scenario import ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.scenario.values import SEED_MAX

#: What a run takes beyond its time limit, until runs of this suite have shown it: start, end and check.
OVERHEAD_S = 6.0
#: How much more often than others a scenario runs again that was red lately.
RED_WEIGHT = 4


@dataclass(frozen=True, slots=True)
class Job:
    """The `number`-th run of a suite; `place` is where its entry stands in the suite, from 0 on."""

    number: int
    place: int
    entry: SuiteEntry


class Plan:
    """Hands out jobs until there are none or the time is over. `red` are names of files that were red lately; `shard`
    (i, n) takes each n-th entry, from the i-th on, i from 1 to n."""

    def __init__(
        self,
        entries: Sequence[SuiteEntry],
        *,
        seed: int,
        budget_s: float | None = None,
        shard: tuple[int, int] = (1, 1),
        red: Collection[str] = (),
    ) -> None:
        number, shards = shard
        self._entries = {place: one for place, one in enumerate(entries) if place % shards == number - 1}
        self._budget_s = budget_s
        self._red = frozenset(red)
        self._seed = f"{seed}/{number}"
        limit_s = cache(_time_limit_s)  # a file is read once, however many seeds it has
        self._expected_s = {place: limit_s(replace(one, seed=None)) for place, one in self._entries.items()}
        self._overhead_s = OVERHEAD_S
        self._runs: Counter[int] = Counter()
        self._count = 0
        self._first = list(self._entries)
        if budget_s is not None:
            self._first.sort(key=lambda place: self._entries[place].file.stem not in self._red)

    @property
    def size(self) -> int:
        """How many entries are to run at least once."""
        return len(self._entries)

    @property
    def left(self) -> Sequence[SuiteEntry]:
        """What has not run once."""
        return tuple(self._entries[place] for place in self._first)

    def skip(self, number: int, place: int) -> None:
        """That run, of the entry at that place, has been made already, or is about to be."""
        if place in self._first:
            self._first.remove(place)
        self._runs[place] += 1
        self._count = max(self._count, number)

    def next(self, spent_s: float) -> Job | None:
        """The next run when so many seconds are over; None when there is none, or none that still fits."""
        left_s = float("inf") if self._budget_s is None else self._budget_s - spent_s
        fitting = next((place for place in self._first if self._needs_s(place) <= left_s), None)
        if fitting is not None:
            return self._job(fitting, self._entries[fitting])
        if self._budget_s is None or self._first:
            return None
        again = [place for place in self._entries if self._needs_s(place) <= left_s and self._expected_s[place]]
        if not again:
            return None
        # A stream for each run: a suite that is resumed draws what it would have drawn.
        draws = random.Random(f"{self._seed}/{self._count}")
        place = min(again, key=lambda one: (self._runs[one] / self._weight(one), draws.random()))
        return self._job(place, replace(self._entries[place], seed=draws.randint(0, SEED_MAX)))

    def took(self, job: Job, seconds: float) -> None:
        """What a run took says how much time others need beside their own, unless its time was virtual."""
        if self._expected_s[job.place] and job.entry.place != "sim":
            self._overhead_s = 0.7 * self._overhead_s + 0.3 * max(0.0, seconds - self._expected_s[job.place])

    def _weight(self, place: int) -> int:
        entry = self._entries[place]
        return entry.weight * (RED_WEIGHT if entry.file.stem in self._red else 1)

    def _needs_s(self, place: int) -> float:
        return self._expected_s[place] + self._overhead_s

    def _job(self, place: int, entry: SuiteEntry) -> Job:
        self.skip(self._count + 1, place)
        return Job(self._count, place, entry)


def _time_limit_s(one: SuiteEntry) -> float:
    """0 for a file that can't be used: it takes no time to say so."""
    try:
        return one.load().time_limit_ns / 1e9
    except ScenarioError:
        return 0.0
