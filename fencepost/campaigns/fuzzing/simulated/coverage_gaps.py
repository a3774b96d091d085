"""Tracks what the runs of a fuzzing search left untested.

One random variant need not reach the coverage minimums. The search fails on coverage only if all runs of a lock miss
the same minimum, or if a kind of fault failed in every run that planned it. Chances are judged by their sum.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from checker.chance_counts import Chances, total, undecided
from checker.chances import verdicts
from checker.verdict import COVERAGE
from fencepost.results.of_run import CaveatCounts, below_floor, caveats
from fencepost.results.stored_results import results_of


@dataclass(frozen=True, slots=True)
class RunGaps:
    """What one run left untested.

    `subject` names the lock under test. `below_floor` maps each coverage minimum that the run missed to the cause.
    """

    subject: str
    below_floor: Mapping[str, str]
    caveats: tuple[str, ...]
    #: The planned kinds of fault that never took effect, each with the cause, and those that did.
    failed_faults: Mapping[str, str] = field(default_factory=dict)
    injected: frozenset[str] = frozenset()
    chances: Chances = field(default_factory=dict)

    @classmethod
    def of(cls, subject: str, results: Mapping[str, Any] | None) -> RunGaps:
        checked = results_of(results)
        coverage = checked.claims.get(COVERAGE)
        shortfalls = () if coverage is None else coverage.findings
        failed = {one.data["fault"]: one.message.partition("\n")[0] for one in shortfalls if "fault" in one.data}
        planned = (results or {}).get("run", {}).get("faults")
        gaps = cls(subject, below_floor(checked), caveats(checked), chances=checked.chances)
        if planned is None:  # a simulation, whose faults cannot fail
            return gaps
        return replace(gaps, failed_faults=failed, injected=frozenset(planned).difference(failed))

    @property
    def idle(self) -> bool:
        """Whether the run granted no lock, and so says nothing about the other coverage minimums."""
        return "grants" in self.below_floor


@dataclass(slots=True)
class Gaps:
    _always_missed: dict[str, Mapping[str, str]] = field(default_factory=dict)
    _caveats: CaveatCounts = field(default_factory=CaveatCounts)
    #: By lock and kind of fault.
    _failed_faults: dict[tuple[str, str], str] = field(default_factory=dict)
    _injected: set[tuple[str, str]] = field(default_factory=set)
    #: By lock: the sum of its runs' chances, and the latest reason why a run's own were too few.
    _chances: dict[str, Chances] = field(default_factory=dict)
    _undecided: dict[str, str] = field(default_factory=dict)

    def add(self, run: RunGaps) -> None:
        self._failed_faults |= {(run.subject, kind): cause for kind, cause in run.failed_faults.items()}
        self._injected |= {(run.subject, kind) for kind in run.injected}
        self._chances[run.subject] = total([self._chances.get(run.subject, {}), run.chances])
        if verdicts.DEMAND in run.below_floor:
            self._undecided[run.subject] = run.below_floor[verdicts.DEMAND]
        missed = self._always_missed.get(run.subject)
        if missed is None or "grants" in missed:
            self._always_missed[run.subject] = run.below_floor
        elif not run.idle:
            self._always_missed[run.subject] = {key: missed[key] for key in missed if key in run.below_floor}
        self._caveats.add([*run.below_floor.values(), *run.caveats])

    def below_floor(self) -> list[str]:
        """Return one line for each coverage minimum that no run of a lock reached, naming the lock and the cause."""
        causes = [(subject, cause) for subject, missed in self._always_missed.items() for cause in missed.values()]
        for (subject, kind), cause in self._failed_faults.items():
            if (subject, kind) not in self._injected:
                causes.append((subject, cause))
        causes += [(subject, cause) for subject, cause in self._undecided.items() if undecided(self._chances[subject])]
        return [f"{subject}: {cause}" for subject, cause in dict.fromkeys(causes)]

    @property
    def chances(self) -> Chances:
        return total(self._chances.values())

    def caveats(self) -> dict[str, int]:
        """Return an example of each kind of caveat with the number of runs that had it, the most frequent first."""
        return self._caveats.to_dict()
