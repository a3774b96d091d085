"""An audit's table of promises: a row for each promise of each lock, with the stored runs that tested it.

1. A promise has passed if it had a chance in a history that is part of the audit, and in none that failed.
2. It has failed if its own check did, or a case that exists to test it.
3. A history with another violation, or without a verdict, may have broken any promise that it exercised.
"""

from __future__ import annotations

import contextlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path
from typing import Any

from checker import CATALOG
from checker.chance_counts import LOST_LOCK, ONE_HOLDER, TOKENS, Chances, FaultCounts, total
from checker.promise_list import Promise, of_promises, unpromised_survivals
from checker.promises import PromiseError, Promises
from checker.verdict import EXIT_UNKNOWN
from cluster.plurals import counted
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.replays import promise_changes
from fencepost.results.fault_rows import by_row
from fencepost.results.lock_test import LockTestResult, State, read_test
from fencepost.results.stored_results import read_ending, read_results
from fencepost.scenario import promise_cases

_OF_GUARANTEE = {ONE_HOLDER: Promise.EXCLUSION, TOKENS: Promise.TOKENS, LOST_LOCK: Promise.LOSS_NOTICED}


class Standing(StrEnum):
    PASSED = "passed"
    FAILED = "failed"
    UNDECIDED = "undecided"
    KNOWN_LIMIT = "known limit"
    NOT_TESTED = "not tested"


@dataclass(frozen=True, slots=True)
class Source:
    """A scenario's run or a test's case."""

    name: str
    folder: Path
    violated: tuple[str, ...]
    is_clean: bool
    is_case: bool = False

    def breaks(self, promise: Promise) -> bool:
        guarantees = [CATALOG[claim].chances or "" for claim in CATALOG.keys() & self.violated]
        is_its_test = self.is_case and promise_cases.covers([promise], self.name)
        return is_its_test or promise in map(_OF_GUARANTEE.get, guarantees)


@dataclass(frozen=True, slots=True)
class PromiseRow:
    """`evidence` is a phrase, which the name of the `source` completes."""

    promise: Promise
    standing: Standing
    chances: int
    evidence: str
    source: Source | None = None


@dataclass(slots=True)
class LockPromises:
    """The evidence for the promises of one lock."""

    #: With the periods that a search has deleted, and without the chances that a case has waived.
    chances: Chances = field(default_factory=dict)
    _stored: dict[Promise, Counter[Source]] = field(default_factory=dict)
    _failed: list[Source] = field(default_factory=list)
    #: The promises by which its runs on servers were judged.
    _declared: set[Promises] = field(default_factory=set)

    def add(self, run: RunFolder) -> None:
        if run.section("system").get("name") != "files" and (declared := promise_changes.recorded(run)):
            with contextlib.suppress(PromiseError):  # `audit verify` reports a damaged run
                self._declared.add(Promises.of(declared))
        if (test := read_test(run.path)) is not None:
            self._add_test(run, test)
            return
        results = read_results(run)
        self.chances = total([self.chances, results.chances])
        # A scenario may break an assumption on purpose, and then passes with an undecided check.
        has_verdict = results.exit_code != EXIT_UNKNOWN or bool(read_ending(run).get("expected"))
        source = Source(run.path.parent.name, run.path, results.violated, has_verdict and not results.violated)
        self._add_history(source, results.chances)

    def _add_test(self, run: RunFolder, test: LockTestResult) -> None:
        self.chances = total([self.chances, test.chances])
        for case in test.cases:
            if case.folder is not None:
                folder = run.path / case.folder
                is_clean = case.state not in (State.BROKEN, State.UNKNOWN)
                source = Source(case.name, folder, tuple(case.claims_in(State.BROKEN)), is_clean, is_case=True)
                self._add_history(source, read_results(RunFolder(folder)).chances)

    def _add_history(self, source: Source, chances: Chances) -> None:
        if source.violated:
            self._failed.append(source)
        for promise, count in of_promises(chances).items():
            if count:
                self._stored.setdefault(promise, Counter())[source] = count

    def rows(self) -> list[PromiseRow]:
        return [self._row(promise, count) for promise, count in of_promises(self.chances).items()]

    def untested(self) -> list[Promise]:
        return [row.promise for row in self.rows() if row.standing is Standing.NOT_TESTED]

    def unpromised(self, *, is_cluster: bool) -> list[Promise]:
        """Return the faults that have no row, because the lock does not promise to survive them."""
        listed = of_promises(self.chances)
        left_out = {one for declared in self._declared for one in unpromised_survivals(declared, is_cluster=is_cluster)}
        return [promise for promise in Promise if promise in left_out - listed.keys()] if listed else []

    def across(self, promise: Promise) -> FaultCounts:
        """Return the counts of the faults that a promise is about. They are empty for a rule."""
        return by_row(self.chances).get(promise.topic, FaultCounts())

    def _row(self, promise: Promise, counted_in_all: int) -> PromiseRow:
        sources = self._stored.get(promise, Counter())
        chances = min(sources.total(), counted_in_all)
        for source in self._failed:
            if source.breaks(promise):
                return PromiseRow(promise, Standing.FAILED, chances, "a violation in", source)
        for source in sources:
            if not source.is_clean:
                return PromiseRow(promise, Standing.UNDECIDED, chances, "a check did not pass in", source)
        if chances:
            best = max(sources, key=lambda source: (promise_cases.covers([promise], source.name), sources[source]))
            evidence = counted(chances, "chance") + (" in" if len(sources) == 1 else ", as in")
            return PromiseRow(promise, Standing.PASSED, chances, evidence, best)
        if self.across(promise)[ONE_HOLDER].unpromised:
            return PromiseRow(promise, Standing.KNOWN_LIMIT, 0, "the lock may end in this fault")
        return PromiseRow(promise, Standing.NOT_TESTED, 0, self._why_untested(promise))

    def _why_untested(self, promise: Promise) -> str:
        if promise.row is None:
            return "no call had a chance to break it"
        faults = self.across(promise)
        if timeout_s := faults[ONE_HOLDER].timeout_s:
            return f"needs a session or lease of {timeout_s} s"
        if faults[ONE_HOLDER].chances and not of_promises(self.chances)[promise]:
            return "it was tried only on other services"
        return "no rival asked for a held lock" if faults.times else "no run had this fault"


def lock_of(run: RunFolder) -> str:
    """Return the name of the lock that a run tested: its adapter, if it has one, and its system."""
    names = (run.section(part).get("name") for part in ("library", "system"))
    return " on ".join(str(name) for name in names if name)


class PromiseTable:
    """The table of these run directories. One lock's runs show nothing about another's promises."""

    def __init__(self, runs: Iterable[RunFolder] = ()) -> None:
        self.locks: dict[str, LockPromises] = {}
        for run in runs:
            self.locks.setdefault(lock_of(run), LockPromises()).add(run)

    def rows(self) -> Iterator[tuple[str, PromiseRow]]:
        return ((name, row) for name, lock in self.locks.items() for row in lock.rows())

    def untested(self) -> Sequence[Promise]:
        return list(dict.fromkeys(promise for lock in self.locks.values() for promise in lock.untested()))

    def to_list(self) -> list[dict[str, Any]]:
        return [
            {"lock": name, "promise": row.promise.key, "result": row.standing.value, "chances": row.chances}
            for name, row in self.rows()
        ]
