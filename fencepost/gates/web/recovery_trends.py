"""Computes recovery time by version, as one chart line per scenario.

The chart shows a recovery that gets slower with each release before it exceeds its limit and becomes a violation.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from statistics import median

from checker.grouping import grouped
from fencepost.runs.store.index import Run


@dataclass(frozen=True, slots=True)
class Point:
    """The recovery times of one version, in seconds.

    `seconds` is the median of its runs and `slowest` the maximum. `bound` is the time allowed in its last run.
    """

    seconds: float
    slowest: float
    bound: float | None

    @property
    def over(self) -> bool:
        return self.bound is not None and self.slowest > self.bound


@dataclass(frozen=True, slots=True)
class Trend:
    """One scenario's recovery times by version, the oldest first."""

    points: Mapping[str, Point]

    @property
    def bound(self) -> float | None:
        return [*self.points.values()][-1].bound

    def height(self, seconds: float) -> float:
        """Return the position of `seconds` as a fraction of the chart's height.

        The axis starts at zero, so that noise is not exaggerated.
        """
        return seconds / (max(self.bound or 0, *(point.seconds for point in self.points.values())) or 1)


def recoveries(by_version: Mapping[str, Sequence[Run]]) -> dict[str, Trend]:
    """Return the trend of each scenario that checks `recovery`. Versions and their runs come oldest first."""
    points: defaultdict[str, dict[str, Point]] = defaultdict(dict)
    for version, runs in by_version.items():
        measured = (run for run in runs if run.recovery_s is not None)
        for scenario, own in grouped(measured, lambda run: run.scenario).items():
            seconds = [run.recovery_s or 0.0 for run in own]
            points[scenario][version] = Point(median(seconds), max(seconds), own[-1].recovery_s_max)
    return {scenario: Trend(found) for scenario, found in points.items()}
