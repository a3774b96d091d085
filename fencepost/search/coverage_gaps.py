"""Tracks what the runs of a fuzzing search left untested.

One random variant need not reach the coverage minimums. The search fails on coverage only if all runs of a lock miss
the same minimum.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Any

from checker.run_warnings import message_kind
from cluster.plurals import counted
from fencepost.runs.results.caveats import below_floor, caveats
from fencepost.terminal_escaping import indented

#: Kinds of caveat that are printed; `--json` lists them all.
PRINTED_MAX = 10


@dataclass(frozen=True, slots=True)
class RunGaps:
    """What one run left untested.

    `subject` names the lock under test. `below_floor` maps each coverage minimum that the run missed to the cause.
    """

    subject: str
    below_floor: Mapping[str, str]
    caveats: tuple[str, ...]

    @classmethod
    def of(cls, subject: str, results: Mapping[str, Any] | None) -> RunGaps:
        return cls(subject, below_floor(results), caveats(results))

    @property
    def idle(self) -> bool:
        """Whether the run granted no lock, and so says nothing about the other coverage minimums."""
        return "grants" in self.below_floor


@dataclass(slots=True)
class Gaps:
    _always_missed: dict[str, Mapping[str, str]] = field(default_factory=dict)
    _examples: dict[str, str] = field(default_factory=dict)
    _runs: Counter[str] = field(default_factory=Counter)

    def add(self, run: RunGaps) -> None:
        missed = self._always_missed.get(run.subject)
        if missed is None or "grants" in missed:
            self._always_missed[run.subject] = run.below_floor
        elif not run.idle:
            self._always_missed[run.subject] = {key: missed[key] for key in missed if key in run.below_floor}
        for kind, line in {message_kind(line): line for line in (*run.below_floor.values(), *run.caveats)}.items():
            self._examples.setdefault(kind, line)
            self._runs[kind] += 1

    def below_floor(self) -> list[str]:
        """Return one line for each coverage minimum that no run of a lock reached, naming the lock and the cause."""
        return [f"{subject}: {cause}" for subject, missed in self._always_missed.items() for cause in missed.values()]

    def caveats(self) -> dict[str, int]:
        """Return an example of each kind of caveat with the number of runs that had it, the most frequent first."""
        return {self._examples[kind]: runs for kind, runs in self._runs.most_common()}

    def lines(self) -> Iterator[str]:
        """Yield the summary for a terminal."""
        yield from (indented(f"not tested  {cause}") for cause in self.below_floor())
        kinds = list(self.caveats().items())
        yield from (indented(f"caveat      in {counted(runs, 'run')}: {line}") for line, runs in kinds[:PRINTED_MAX])
        if len(kinds) > PRINTED_MAX:
            yield f"caveat      and {len(kinds) - PRINTED_MAX} more; --json lists them all"
