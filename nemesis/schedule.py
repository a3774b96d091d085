"""Turns fault specs into planned injections, deterministically for a given seed.

Each spec has its own random generator, seeded from the run's seed and the spec's contents rather than its position.
Each injection has one too, whose seed also includes the injection's number within the spec. Removing a spec or skipping
an injection therefore changes no other random choice, which makes shrinking possible.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass

from nemesis.spec import FaultSpec, starts_ns


@dataclass(frozen=True, slots=True)
class PlannedFault:
    """One injection: `id` is unique in the run, times are nanoseconds since the start of its main phase."""

    id: str
    spec: FaultSpec
    start_ns: int
    end_ns: int
    stream: str

    def draws(self) -> random.Random:
        """Return a new random generator for this injection's random stream."""
        # A string seed, unlike `hash`, is the same in every process.
        return random.Random(self.stream)


def plan(specs: Iterable[FaultSpec], seed: int, time_limit_ns: int) -> tuple[PlannedFault, ...]:
    """Return all injections that end within the time limit, ordered by start time."""
    seen: Counter[FaultSpec] = Counter()
    drafts = []
    for position, spec in enumerate(specs):
        stream = f"{seed}/{_identity(spec)}/{seen[spec]}"
        seen[spec] += 1
        for number, start_ns in enumerate(starts_ns(spec, time_limit_ns - spec.for_ns)):
            drafts.append((start_ns, position, spec, f"{stream}/{number}"))
    drafts.sort(key=lambda draft: draft[:2])
    return tuple(
        PlannedFault(f"f{number}", spec, start_ns, start_ns + spec.for_ns, stream)
        for number, (start_ns, _, spec, stream) in enumerate(drafts, start=1)
    )


def _identity(spec: FaultSpec) -> str:
    parts: list[object] = [spec.fault, spec.target, spec.shape, spec.at_ns, spec.every_ns, spec.for_ns, spec.cuts]
    parts += [part for part in (spec.options, spec.when) if part]
    return "|".join(str(part) for part in parts)
