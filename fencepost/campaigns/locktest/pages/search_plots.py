"""Lays out a search's calls per second, latency and faults for `templates/search.html`. Positions are in pixels."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from fencepost.results.search_figures import Activity

#: The size of one plot, without its axes.
WIDTH, HEIGHT = 1100, 130
_TIME_STEPS_S = (5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 21600, 86400)
_TIME_TICKS_MAX = 12

#: A position on an axis, and its label.
Tick = tuple[float, str]


@dataclass(frozen=True, slots=True)
class Line:
    name: str
    #: The name of a colour in `look.css`.
    colour: str
    path: str


@dataclass(frozen=True, slots=True)
class Plot:
    title: str
    ticks: list[Tick]
    lines: list[Line]


class SearchPlots:
    width, height = WIDTH, HEIGHT

    def __init__(self, activity: Activity) -> None:
        self._activity = activity
        self._seconds = activity.slice_s * len(activity.answered)

    @property
    def bands(self) -> dict[str, list[tuple[float, float]]]:
        """The left edge and the width of each fault's band, by kind."""
        return {
            kind: [(self._x(start), round(max(1, self._x(end) - self._x(start)), 1)) for start, end in fault.bands]
            for kind, fault in self._activity.faults.items()
        }

    @property
    def times(self) -> list[Tick]:
        step_s = next((one for one in _TIME_STEPS_S if self._seconds / one <= _TIME_TICKS_MAX), _TIME_STEPS_S[-1])
        unit_s, unit = (3600, "h") if step_s >= 3600 else (60, "min") if step_s >= 60 else (1, "s")
        return [(self._x(time_s), f"{time_s // unit_s} {unit}") for time_s in range(0, self._seconds + 1, step_s)]

    @property
    def plots(self) -> Iterator[Plot]:
        yield self._rate()
        if any(self._activity.median_ms):
            yield self._latency()

    def _rate(self) -> Plot:
        activity = self._activity
        answered, failed = ([n / activity.slice_s for n in calls] for calls in (activity.answered, activity.failed))
        highest = max(1, *answered, *failed)
        magnitude = 10 ** math.floor(math.log10(highest))
        top: float = math.ceil(highest / magnitude) * magnitude

        def y(rate: float) -> float:
            return HEIGHT * (1 - rate / top)

        lines = [
            Line("answered", "ok", self._path(answered, y)),
            Line("error or timeout", "red", self._path(failed, y)),
        ]
        return Plot("Calls per second", [(y(rate), f"{rate:g}") for rate in (0, top / 2, top)], lines)

    def _latency(self) -> Plot:
        median, slowest = self._activity.median_ms, self._activity.p99_ms
        low = math.floor(math.log10(min(filter(None, median))))
        high = max(low + 1, math.ceil(math.log10(max(filter(None, slowest)))))

        def y(ms: float) -> float:
            return HEIGHT * (high - math.log10(ms)) / (high - low)

        decades = (10.0**power for power in range(low, high + 1))
        ticks = [(y(ms), f"{ms:g} ms" if ms < 1000 else f"{ms / 1000:g} s") for ms in decades]
        lines = [Line("median", "accent", self._path(median, y)), Line("99%", "info", self._path(slowest, y))]
        return Plot("Latency of the answered calls that do not wait", ticks, lines)

    def _x(self, time_s: float) -> float:
        return round(WIDTH * min(1, time_s / self._seconds), 1)

    def _path(self, values: Sequence[float | None], y: Callable[[float], float]) -> str:
        """Return an SVG path through the middle of each slice. It has a gap where there is no value."""
        points = []
        for place, value in enumerate(values):
            if value is not None:
                point = f"{self._x((place + 0.5) * self._activity.slice_s)} {y(value):.1f}"
                continues = place > 0 and values[place - 1] is not None
                points.append(f"L{point}" if continues else f"M{point}h0")  # "h0" makes a lone point visible
        return "".join(points)
