"""States how much each `fencepost test` of an audit covered. `audit` and `audit verify` both read it from the runs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Any

from cluster import systems
from cluster.plurals import counted
from fencepost.locktest.cases.server_cases import is_clustered
from fencepost.locktest.clusters.faults import FAULTS
from fencepost.results.lock_test import BASICS, CaseResult, LockTestResult, State
from fencepost.run_folder import RunFolder
from fencepost.runs.results.result_entry import Entry
from fencepost.runs.results.stored_run import StoredRun
from fencepost.scenario import Scenario
from fencepost.suites.entry_tests import test_of


@dataclass(frozen=True, slots=True)
class Scope:
    """The scope of one test.

    `cases` counts the cases that ran, without the basic checks, and `idle` those of them that exercised nothing.
    `untried` has the kinds of fault for which no case ran, and `unexercised` those whose cases showed nothing.
    """

    name: str
    only: tuple[str, ...]
    thorough: bool
    cases: int
    idle: int
    untried: tuple[str, ...]
    unexercised: tuple[str, ...]
    #: The number of cases that did not run.
    left_out: int
    #: The number of cases as the test states it, which includes the basic checks.
    total: int
    #: Whether a case that passed lacked CPU.
    starved: bool
    #: The kinds of fault that the machine could not inject.
    unsupported: tuple[str, ...] = ()
    #: For a search, how many faults and calls it made. Its cases are only the few periods that it kept.
    searched: str = ""

    @staticmethod
    def of(entry: Entry) -> Scope | None:
        """Return the scope of an entry that ran a test, or else None. Raises ScenarioError, UserError."""
        if entry.folder is None or (test := test_of(entry)) is None:
            return None
        scenario = StoredRun(RunFolder(entry.folder)).scenario
        cases = [case for case in test.cases if case.fault != BASICS]
        scope = Scope(
            entry.name,
            scenario.test.only if scenario.test else (),
            bool(scenario.test and scenario.test.thorough),
            len(cases),
            sum(case.state is State.NOT_EXERCISED for case in cases),
            _untried(test, cases, scenario),
            tuple(test.unexercised),
            sum(map(len, test.left_out.values())),
            len(test.cases),
            any(case.starved for case in cases),
            test.unsupported,
        )
        if test.search is None:
            return scope
        untried = tuple(kind for kind in test.not_tested if kind not in test.unsupported)
        return replace(scope, untried=untried, searched=test.search.tally)

    @property
    def extent(self) -> str:
        if self.searched:
            return f"{self.name}: a search with {self.searched}"
        selection = "the thorough test" if self.thorough else "the standard test"
        if self.only:
            selection += f", filtered to {', '.join(self.only)}"
        idle = f", {self.idle} of them skipped" if self.idle else ""
        left_out = f", {self.left_out} not run" if self.left_out else ""
        return f"{self.name}: {selection}; {counted(self.total, 'case')} ran{idle}{left_out}"

    @property
    def gaps(self) -> Iterator[str]:
        if self.untried:
            what = "the search did not inject" if self.searched else "no case ran for"
            yield f"{self.name}: {what}: {', '.join(self.untried)}"
        if self.unsupported:
            yield f"{self.name}: the machine could not inject: {', '.join(self.unsupported)}"
        if self.unexercised:
            yield f"{self.name}: no case ran for: {', '.join(self.unexercised)}"

    def to_dict(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "filter": list(self.only),
            "thorough": self.thorough,
            "cases": self.cases,
            "casesNotExercised": self.idle,
            "casesLeftOut": self.left_out,
            "faultsNotTried": list(self.untried),
            "faultsNotExercised": list(self.unexercised),
        }


def _untried(test: LockTestResult, cases: Sequence[CaseResult], scenario: Scenario) -> tuple[str, ...]:
    """Return the faults for which no case ran."""
    tried = {case.fault for case in cases}
    # The table of guarantees has a row for a fault of the cluster only if one of its cases ran.
    faults = dict.fromkeys(
        [*test.guarantees, *test.left_out, *(fault.row for fault in FAULTS if has_cluster(scenario))]
    )
    return tuple(fault for fault in faults if fault not in tried)


def has_cluster(scenario: Scenario) -> bool:
    """Return whether the test may have had a cluster. Its stored scenario does not give the number of nodes."""
    if scenario.deployment is not None:
        return len(scenario.deployment.services) != 1
    # A system of the user's own is code, which `audit verify` does not run.
    return scenario.system not in systems.names() or is_clustered(scenario)
