"""Compares the violation rates of two versions or stores, scenario by scenario.

A difference counts if it is significant by Fisher's exact test at 5%. A violation where there was none always counts,
because no version should have any.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import asdict, dataclass
from enum import StrEnum
from math import comb, sqrt
from typing import Any

from fencepost.exits import Exit
from fencepost.store.index import Run

#: The significance level.
LEVEL = 0.05
#: The standard normal quantile for 95% intervals.
_Z = 1.96


class Change(StrEnum):
    WORSE = "got worse"
    BETTER = "got better"
    SAME = "as before"
    TOO_FEW = "too few runs to say"
    MISSING = "not run in both"


@dataclass(frozen=True, slots=True)
class Rate:
    """The number of violating runs out of all runs."""

    violated: int
    runs: int

    @property
    def interval(self) -> tuple[float, float]:
        """The 95% Wilson score interval for the true violation rate."""
        if not self.runs:
            return 0.0, 1.0
        share, square = self.violated / self.runs, _Z * _Z / self.runs
        middle = (share + square / 2) / (1 + square)
        half = _Z * sqrt(share * (1 - share) / self.runs + square / (4 * self.runs)) / (1 + square)
        return max(0.0, middle - half), min(1.0, middle + half)

    def describe_interval(self) -> str:
        low, high = self.interval
        return f"{low:.0%} to {high:.0%}"

    def describe(self) -> str:
        return f"{self.violated} of {self.runs} ({self.describe_interval()})" if self.runs else "-"


@dataclass(frozen=True, slots=True)
class Row:
    scenario: str
    before: Rate
    after: Rate

    @property
    def change(self) -> Change:
        before, after = self.before, self.after
        if not before.runs or not after.runs:
            return Change.MISSING
        if after.violated and not before.violated:
            return Change.WORSE
        if _p_value(before, after) <= LEVEL:
            return Change.WORSE if after.violated / after.runs > before.violated / before.runs else Change.BETTER
        if before.violated and not after.violated:
            return Change.TOO_FEW
        return Change.SAME

    def to_dict(self) -> dict[str, Any]:
        return {**asdict(self), "change": str(self.change)}


def compare(before: Iterable[Run], after: Iterable[Run]) -> list[Row]:
    """Return the violation rates before and after for each scenario, changed ones first."""
    both = [rates(before), rates(after)]
    rows = [Row(name, *(of.get(name, Rate(0, 0)) for of in both)) for name in sorted({*both[0], *both[1]})]
    order = list(Change)
    return sorted(rows, key=lambda row: (order.index(row.change), row.scenario))


def runs_of_version(runs: Sequence[Run], wanted: str) -> list[Run]:
    """Return the runs whose tested version matches `wanted`.

    The first rule that matches any run applies: the version, a prefix of it, the commit, or any part of the label.
    """
    text = re.escape(re.sub(r"^v(?=\d)", "", wanted))
    tests: tuple[Callable[[Run], object], ...] = (
        lambda run: wanted == run.label or re.search(rf"(^| )v?{text}$", run.version or ""),
        lambda run: re.search(rf"(?<![\d.]){text}(?!\d)", run.version or ""),
        lambda run: len(wanted) >= 4 and (run.commit_id or "").startswith(wanted),
        lambda run: re.search(rf"(?<![\d.]){text}(?!\d)", run.label or ""),
    )
    return next((found for test in tests if (found := [*filter(test, runs)])), [])


def labels(runs: Iterable[Run]) -> list[str]:
    return sorted({run.label for run in runs if run.label})


def rates(runs: Iterable[Run]) -> dict[str, Rate]:
    """Return the violation rate of each scenario, ignoring runs without a verdict."""
    counts: defaultdict[str, list[int]] = defaultdict(lambda: [0, 0])
    for run in runs:
        if run.verdict in ("valid", "invalid") and run.exit_code != Exit.COVERAGE:
            counts[run.scenario][0] += run.violated
            counts[run.scenario][1] += 1
    return {name: Rate(*count) for name, count in counts.items()}


def _p_value(before: Rate, after: Rate) -> float:
    """Return the two-sided p-value of Fisher's exact test."""
    violated, runs = before.violated + after.violated, before.runs + after.runs

    def ways(count: int) -> int:
        return comb(before.runs, count) * comb(after.runs, violated - count)

    possible = range(max(0, violated - after.runs), min(before.runs, violated) + 1)
    seen = ways(before.violated)
    return sum(ways(count) for count in possible if ways(count) <= seen) / comb(runs, violated)
