"""Extracts each node's clock offsets from the `clocks` events that the run's monitor recorded.

A sample is the node's clock minus the harness's, in milliseconds, relative to that node's first sample. Its error bound
is the node's response time.
"""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Any, NamedTuple, TypeGuard

from checker.timeline import Timeline

#: Maps each event field to the clock's name on the page.
CLOCKS = {"lease_ms": "lease", "wall_ms": "wall"}

#: The most samples drawn per clock. A one-hour run has 3,600.
SAMPLES_MAX = 4_000
#: Larger offsets, of centuries, are treated as bad data.
MS_MAX = 1e13


class _Sample(NamedTuple):
    time_ms: float
    offset_ms: float
    error_ms: float


@dataclass(frozen=True, slots=True)
class Offsets:
    """The samples of one clock of one node: times since the start, offsets and error bounds, all in ms."""

    node: str
    clock: str
    times_ms: list[float]
    offsets_ms: list[float]
    errors_ms: list[float]
    total: int

    @property
    def drawn(self) -> int:
        return len(self.times_ms)

    def to_dict(self) -> dict[str, Any]:
        return {
            "node": self.node,
            "clock": self.clock,
            "times": self.times_ms,
            "offsets": self.offsets_ms,
            "errors": self.errors_ms,
        }


def offsets(timeline: Timeline) -> list[Offsets]:
    """Return the offsets sorted by node and clock, skipping malformed samples."""
    found: dict[tuple[str, str], list[_Sample]] = {}
    for time_ns, value in timeline.clocks:
        errors = value.get("error_ms")
        for field, clock in CLOCKS.items():
            samples = value.get(field)
            for node, offset in samples.items() if isinstance(samples, dict) else ():
                if _is_ms(offset):
                    error = errors.get(node) if isinstance(errors, dict) else None
                    sample = _Sample(round(time_ns / 1e6, 1), float(offset), float(error) if _is_ms(error) else 0.0)
                    found.setdefault((str(node), clock), []).append(sample)
    return [_offsets(node, clock, samples) for (node, clock), samples in sorted(found.items())]


def _offsets(node: str, clock: str, samples: list[_Sample]) -> Offsets:
    kept = _thinned(samples)
    times, offsets, errors = map(list, zip(*kept, strict=True))
    return Offsets(node, clock, times, offsets, errors, len(samples))


def _is_ms(value: object) -> TypeGuard[float]:
    return (
        isinstance(value, int | float) and not isinstance(value, bool) and math.isfinite(value) and abs(value) < MS_MAX
    )


def _thinned(samples: list[_Sample]) -> list[_Sample]:
    """Downsample to `SAMPLES_MAX`, keeping each interval's minimum and maximum so that no spike is lost."""
    if len(samples) <= SAMPLES_MAX:
        return samples
    stretch = math.ceil(2 * len(samples) / SAMPLES_MAX)
    kept: list[_Sample] = []
    for begin in range(0, len(samples), stretch):
        part = samples[begin : begin + stretch]
        ends = {min(part, key=lambda sample: sample.offset_ms), max(part, key=lambda sample: sample.offset_ms)}
        kept += sorted(ends)
    return kept
