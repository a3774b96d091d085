"""States how much each `fencepost test` of an audit covered. `audit` and `audit verify` both read it from the runs."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from cluster import systems
from cluster.plurals import counted
from fencepost.basics.run_folder import RunFolder
from fencepost.campaigns.locktest.cases.server_cases import is_clustered
from fencepost.campaigns.locktest.clusters.faults import FAULTS
from fencepost.gates.suites.entry_tests import test_of
from fencepost.results.lock_test import BASICS, CaseResult, LockTestResult, State
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.analysis.stored_run import StoredRun
from fencepost.scenario import Scenario
from fencepost.scenario.lock_test import LockTestSpec


@dataclass(frozen=True, slots=True)
class Scope:
    """The scope of one test or search."""

    name: str
    test: LockTestResult
    spec: LockTestSpec
    has_cluster: bool

    @staticmethod
    def of(entry: SuiteRun) -> Scope | None:
        """Return the scope of an entry that ran a test, or else None. Raises ScenarioError, UserError."""
        if entry.folder is None or (test := test_of(entry)) is None:
            return None
        scenario = StoredRun(RunFolder(entry.folder)).scenario
        return Scope(entry.name, test, scenario.test or LockTestSpec(), has_cluster(scenario))

    @property
    def cases(self) -> list[CaseResult]:
        """The cases that ran, without the basic checks."""
        return [case for case in self.test.cases if case.fault != BASICS]

    @property
    def untried(self) -> list[str]:
        """The faults for which no case ran, or that a search did not inject."""
        test = self.test
        if test.search is not None:
            return [kind for kind in test.not_tested if kind not in test.unsupported]
        # The table of guarantees has a row for a fault of the cluster only if one of its cases ran.
        faults = [*test.guarantees, *test.left_out, *(fault.row for fault in FAULTS if self.has_cluster)]
        tried = {case.fault for case in self.cases}
        return [fault for fault in dict.fromkeys(faults) if fault not in tried]

    @property
    def extent(self) -> str:
        if self.test.search is not None:  # its cases are only the few periods that it kept
            return f"{self.name}: a search with {self.test.search.tally}"
        selection = "the thorough test" if self.spec.thorough else "the standard test"
        if self.spec.promises:
            selection = f"added for {counted(len(self.spec.promises), 'promise')}"
        if self.spec.only:
            selection += f", filtered to {', '.join(self.spec.only)}"
        ran, counts = counted(len(self.test.cases), "case"), self.to_dict()
        rest = f"{counts['casesNotExercised']} of them skipped, {counts['casesLeftOut']} not run"
        return f"{self.name}: {selection}; {ran} ran, {rest}"

    @property
    def gaps(self) -> Iterator[str]:
        if faults := [*self.untried, *self.test.unexercised]:
            what = "the search did not inject" if self.test.search else "no case ran for"
            yield f"{self.name}: {what}: {', '.join(faults)}"
        if self.test.unsupported:
            yield f"{self.name}: the machine could not inject: {', '.join(self.test.unsupported)}"

    def to_dict(self) -> dict[str, Any]:
        return {
            "name": self.name,
            "filter": list(self.spec.only),
            "thorough": self.spec.thorough,
            "cases": len(self.cases),
            "casesNotExercised": sum(case.state is State.NOT_EXERCISED for case in self.cases),
            "casesLeftOut": sum(map(len, self.test.left_out.values())),
            "faultsNotTried": self.untried,
            "faultsNotExercised": list(self.test.unexercised),
        }


def has_cluster(scenario: Scenario) -> bool:
    """Return whether the test may have had a cluster. Its stored scenario does not give the number of nodes."""
    if scenario.deployment is not None:
        return len(scenario.deployment.services) != 1
    # A system of the user's own is code, which `audit verify` does not run.
    return scenario.system not in systems.names() or is_clustered(scenario)
