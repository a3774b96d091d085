"""Derives the findings page's first table from the tests and the entries, so that it cannot contradict an entry."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from checker import CATALOG
from checker.claims.claim import PublishedColumn
from fencepost.basics import vocabulary
from fencepost.gates.findings_page.facts import Entry, Library, violated
from fencepost.gates.findings_page.run_summaries import LockTestSummary, RunCounts
from fencepost.results.lock_test import State


def heading(column: PublishedColumn) -> str:
    return vocabulary.capitalized(vocabulary.check(column.value))


_LIBRARIES_FIRST = sorted(CATALOG.values(), key=lambda claim: not claim.for_libraries)
#: Each column's claims. The first is the one that `fencepost test` judges for an ordinary lock.
COLUMNS = {
    heading(column): [claim.name for claim in _LIBRARIES_FIRST if claim.published is column]
    for column in PublishedColumn
}
#: A violation without an entry has no control and no promise behind it, so it is not published.
_WORDS = {State.BROKEN: "-", State.NOT_PROMISED: "-"}


@dataclass(slots=True)
class Row:
    """One release of a library on one server. `bugs` and `limits` have the names of the entries about it, by column."""

    name: str
    release: tuple[str, str]
    backend: str
    adapter: str | None = None
    test: LockTestSummary | None = None
    bugs: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    limits: defaultdict[str, set[str]] = field(default_factory=lambda: defaultdict(set))

    def tested(self, column: str) -> str:
        """Return what the test alone says about a column that has no entry."""
        state = (self.test.claims if self.test else {}).get(COLUMNS[column][0], State.NOT_PROMISED)
        return _WORDS.get(state, state.value)


def rows(
    entries: Mapping[str, Entry],
    libraries: Mapping[str, Library],
    seen: Mapping[str, RunCounts],
    tested: Mapping[str, LockTestSummary],
) -> list[Row]:
    """Return a row for each tested adapter, and for each other release and server that an entry concerns.

    A release that has neither a test nor an open bug gets no row.
    """
    table = [
        Row(libraries[name].name, tested[name].release, tested[name].backend, name, tested[name])
        for name in libraries
        if name in tested
    ]
    for name, entry in sorted(entries.items(), key=lambda item: item[1].kind != "bug"):
        for scenario in filter(violated, entry.scenarios):
            run = seen[scenario]
            of_release = [row for row in table if row.release == run.release]
            same = [row for row in of_release if row.backend == run.backend]
            if not same and (of_release or entry.kind == "bug"):
                same = [Row(of_release[0].name if of_release else entry.library, run.release, run.backend)]
                table.insert(table.index(of_release[-1]) + 1 if of_release else len(table), same[0])
            for row in (*same, *(row for row in table if row.adapter in entry.shared_by)):
                for column in (title for title, claims in COLUMNS.items() if violated(scenario) & set(claims)):
                    (row.limits if entry.kind == "documented" else row.bugs)[column].add(name)
    return table


def entries_about(
    release: tuple[str, str], entries: Mapping[str, Entry], seen: Mapping[str, RunCounts]
) -> Iterator[str]:
    """Yield the names of the entries that show a violation in this release."""
    for name, entry in entries.items():
        if entry.kind != "holds" and any(seen[scenario].release == release for scenario in entry.scenarios):
            yield name
