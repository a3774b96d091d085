"""Lists a run's caveats: the limits of its verdict, such as skipped faults. All summaries take them from here."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable

from checker.claims.catalog import CATALOG
from checker.run_warnings import message_kind
from checker.verdict import BELOW_FLOOR, COVERAGE, Verdict
from cluster.plurals import counted
from fencepost import vocabulary
from fencepost.stored_results import AnyResults, results_of


def caveats(results: AnyResults) -> tuple[str, ...]:
    """Return one line for each caveat of a run, given its results or its `results.json` of any version.

    The warnings come first (exempted overlaps, skipped faults, exceptions), then each claim's exempted cases, then the
    claims that had nothing to judge.
    """
    checked = results_of(results)
    claims, lines = checked.claims, list(checked.warnings)
    # A test names its few limits by their cause. Its counts by check and fault would repeat them, and read as failures.
    named = any(line.startswith("known limit") for line in lines)
    lines += [
        f"{name}: a known limit applied {counted(count, 'time')} ({reason})"
        for name, claim in claims.items()
        for reason, count in claim.exempted.items()
        if not (named and reason.startswith("not promised: "))
    ]
    # A test also lists its basic use, which `-k` and searches leave out. That is no check of a history.
    if idle := [name for name, claim in claims.items() if claim.verdict is Verdict.NOT_JUDGED and name in CATALOG]:
        lines.append(f"checks skipped, with nothing to judge: {', '.join(map(_named, idle))}")
    return tuple(lines)


def _named(claim: str) -> str:
    meaning = vocabulary.check(claim)
    return claim if meaning == claim else f"{claim} ({meaning})"


class CaveatCounts:
    """Counts the runs that had each kind of caveat. Lines of one kind differ only in their figures and names."""

    def __init__(self) -> None:
        self._examples: dict[str, str] = {}
        self._runs: Counter[str] = Counter()

    def add(self, lines: Iterable[str]) -> None:
        """Add the caveats of one run."""
        for kind, line in {message_kind(line): line for line in lines}.items():
            self._examples.setdefault(kind, line)
            self._runs[kind] += 1

    def to_dict(self) -> dict[str, int]:
        """Return an example of each kind with its number of runs, the most frequent first."""
        return {self._examples[kind]: runs for kind, runs in self._runs.most_common()}


def below_floor(results: AnyResults) -> dict[str, str]:
    """Return the coverage minimums that a run missed, each with the reason.

    These are the least activity that a run needs to pass, such as `grants`.
    """
    coverage = results_of(results).claims.get(COVERAGE)
    causes: dict[str, str] = {}
    for finding in () if coverage is None else coverage.findings:
        if finding.data.get("kind") == BELOW_FLOOR:
            causes.setdefault(finding.data["demand"], finding.message.partition("\n")[0])
    return causes
