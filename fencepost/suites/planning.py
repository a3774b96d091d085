"""Decides which run of a suite comes next, and when the suite ends.

Without a time budget, each entry runs once, in order. With one, each entry runs once, recently failing ones first.
Entries then repeat with fresh seeds in proportion to their weights, while the next run still fits. A test is not
repeated if a `fuzz` entry searches its adapter. All choices are drawn from the suite's seed.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, fields, replace
from functools import cache

from fencepost.exits import UserError
from fencepost.locktest import seeded_runs
from fencepost.scenario import Scenario, ScenarioError
from fencepost.scenario.suite_file import SuiteEntry
from fencepost.scenario.syntax.value_parsers import SEED_MAX

#: The initial estimate of a run's time beyond its time limit, for starting, stopping and checking.
OVERHEAD_S = 6.0
#: The weight multiplier for recently failing scenarios.
RED_WEIGHT = 4


@dataclass(frozen=True, slots=True)
class Job:
    """The `number`-th run of a suite. `place` is the zero-based index of its scenario in the suite's list."""

    number: int
    place: int
    entry: SuiteEntry

    def shares_servers(self) -> bool:
        """Return whether the run uses running servers, where a concurrent run would take the same locks."""
        try:
            return bool(self.entry.load().servers)
        except ScenarioError:
            return False


@dataclass(frozen=True, slots=True)
class GeneratedEntry(SuiteEntry):
    """A suite entry that holds a generated scenario instead of a file."""

    plan: Scenario | None = None

    def load(self) -> Scenario:
        assert self.plan is not None
        return self.plan


class Plan:
    """Hands out a suite's runs until none is left or the time budget is spent.

    `red` has the names of recently failing scenarios. `shard` (i, n) selects every n-th entry starting with the i-th,
    counting from 1.
    """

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
        self._seed = f"{seed}/{number}"
        outline = cache(_name_and_limit_s)  # read each file once, however many seeds it has
        outlines = {place: outline(replace(one, seed=None)) for place, one in self._entries.items()}
        self._expected_s = {place: limit_s for place, (_, limit_s) in outlines.items()}
        self._red = {place for place, (name, _) in outlines.items() if name in red}
        self._overhead_s = OVERHEAD_S
        self._runs: Counter[int] = Counter()
        self._count = 0
        self._first = list(self._entries)
        searched = {one.test[0] for one in self._entries.values() if one.fuzz and one.test}
        self._repeated = [
            place for place, one in self._entries.items() if one.fuzz or not (one.test and one.test[0] in searched)
        ]
        if budget_s is not None:
            self._first.sort(key=lambda place: place not in self._red)

    @property
    def size(self) -> int:
        """The number of entries in this shard."""
        return len(self._entries)

    @property
    def left(self) -> Sequence[SuiteEntry]:
        """The entries that have not run yet."""
        return tuple(self._entries[place] for place in self._first)

    def skip(self, number: int, place: int) -> None:
        """Mark run `number`, of the entry at index `place`, as done or started, so that it is not handed out again."""
        if place in self._first:
            self._first.remove(place)
        self._runs[place] += 1
        self._count = max(self._count, number)

    def next(self, spent_s: float) -> Job | None:
        """Return the next job, given that the suite has run for `spent_s` seconds.

        Return None if no job is left, or none fits into the remaining time budget.
        """
        left_s = float("inf") if self._budget_s is None else self._budget_s - spent_s
        fitting = next((place for place in self._first if self._needs_s(place) <= left_s), None)
        if fitting is not None:
            entry = self._entries[fitting]
            fresh = entry.fuzz and entry.seed is None  # or each night would begin with the same run
            return self._job(fitting, replace(entry, seed=self._draws().randint(0, SEED_MAX)) if fresh else entry)
        if self._budget_s is None or self._first:
            return None
        again = [place for place in self._repeated if self._needs_s(place) <= left_s and self._expected_s[place]]
        if not again:
            return None
        draws = self._draws()
        place = min(again, key=lambda one: (self._runs[one] / self._weight(one), draws.random()))
        return self._job(place, replace(self._entries[place], seed=draws.randint(0, SEED_MAX)))

    def took(self, job: Job, seconds: float) -> None:
        """Update the estimate of a run's start-up and checking time from a finished run, unless it was simulated."""
        if self._expected_s[job.place] and job.entry.place != "sim":
            self._overhead_s = 0.7 * self._overhead_s + 0.3 * max(0.0, seconds - self._expected_s[job.place])

    def _draws(self) -> random.Random:
        # Seed each draw separately, so that a resumed suite makes the same choices.
        return random.Random(f"{self._seed}/{self._count}")

    def _weight(self, place: int) -> int:
        return self._entries[place].weight * (RED_WEIGHT if place in self._red else 1)

    def _needs_s(self, place: int) -> float:
        return self._expected_s[place] + self._overhead_s

    def _job(self, place: int, entry: SuiteEntry) -> Job:
        self.skip(self._count + 1, place)
        return Job(self._count, place, _drawn(entry) if entry.fuzz else entry)


def _drawn(one: SuiteEntry) -> SuiteEntry:
    """Return a `fuzz` entry with the run for its seed. An invalid one is left to fail when it runs."""
    try:
        plan = seeded_runs.draw(one.load(), one.seed or 0)
    except (ScenarioError, UserError):
        return one
    return GeneratedEntry(**{field.name: getattr(one, field.name) for field in fields(one)}, plan=plan)


def _name_and_limit_s(one: SuiteEntry) -> tuple[str, float]:
    """Return the scenario's name and time limit. The limit is 0 for an invalid file, which fails immediately."""
    try:
        scenario = one.load()
    except ScenarioError:
        return one.file.stem, 0.0
    return scenario.name, (scenario.time_limit_ns if one.fuzz else scenario.usual_ns) / 1e9
