"""Derives an audit's result from its runs. Both `audit` and `audit verify` use it, so they cannot disagree."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from checker.severity import worst_first
from cluster.plurals import counted
from fencepost.basics import vocabulary
from fencepost.basics.exits import Exit
from fencepost.basics.run_folder import RunFolder
from fencepost.gates.audit import untested
from fencepost.gates.audit.earlier_bugs import EarlierBug, Fate
from fencepost.gates.audit.fault_table import RULES, FaultTable
from fencepost.gates.audit.promise_table import PromiseTable
from fencepost.gates.audit.scope import Scope
from fencepost.gates.suites import sanity_checks
from fencepost.gates.suites.summary import Summary as Suite
from fencepost.gates.suites.summary import result_of
from fencepost.output.summary import Summary
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun

#: in-toto's result values. WARNED means "passed with warnings", so an inconclusive audit is FAILED.
PASSED, WARNED, FAILED = "PASSED", "WARNED", "FAILED"
NOT_PROMISED = "Not promised"


@dataclass(frozen=True)
class AuditedRun:
    """One run of an audit.

    `planted` is set if the run tests a deliberately broken lock, to show that the suite finds bugs. `tied` is set if
    the run recorded the SHA-256 digest of the audited artefact, which shows that it tested that artefact. `scope`
    is set if the run is a `fencepost test`.
    """

    entry: SuiteRun
    planted: bool
    tied: bool
    scope: Scope | None = None

    @staticmethod
    def of(entry: SuiteRun, sha256: str, *, planted: bool) -> AuditedRun:
        if entry.folder is None:
            return AuditedRun(entry, planted and entry.planted, False)
        run = RunFolder(entry.folder)
        tied = any(one.sha256 == sha256 for one in run.components())
        # The subject is never installed into a planted run, so a violation in such a run is the subject's own.
        installed = tied and bool(run.section("library").get("substitute"))
        return AuditedRun(entry, planted and entry.planted and not installed, tied, Scope.of(entry))

    @property
    def folder(self) -> str | None:
        """The run's directory, relative to the audit's store."""
        return None if self.entry.folder is None else "/".join(self.entry.folder.parts[-2:])

    @property
    def open_bug(self) -> bool:
        """Whether the run showed a violation that its scenario expects, from a real bug and not a planted one."""
        return self.entry.planted and not self.planted and self.entry.status is Status.PASSED

    def warnings(self) -> Iterator[str]:
        """Yield each reason why the run does not vouch for the subject, even if it ended as expected."""
        if self.entry.known is not None:
            yield "a run had availability problems"
        if self.planted:
            return
        if not self.tied and self.entry.status in (Status.PASSED, Status.VIOLATION):
            differences = self.entry.folder and RunFolder(self.entry.folder).section("hosts").get("differences")
            yield "other code than --subject was tested" + (f" ({differences})" if differences else "")
        if self.open_bug:
            yield "a run showed a known open bug"
        # What an added test could not do shows in the table of promises.
        if self.scope is None or self.scope.test.is_added:
            return
        if self.scope.test.unsupported:
            yield f"this machine cannot inject some faults ({', '.join(self.scope.test.unsupported)})"
        if any(case.starved for case in self.scope.cases):
            yield "cases lacked CPU"

    @cached_property
    def result(self) -> Result:
        run = result_of(self.entry)
        return replace(run, gaps=[*run.gaps, *(Gap(Kind.WARNING, reason) for reason in self.warnings())])

    def to_dict(self) -> dict[str, Any]:
        status = str(self.entry.status)
        return {
            "name": self.entry.name,
            "folder": self.folder,
            "status": status,
            "planted": self.planted,
            "tied": self.tied,
        }


@dataclass(frozen=True)
class Assessment:
    """An audit's runs, and what else its result depends on."""

    runs: Sequence[AuditedRun]
    #: None for an audit of an earlier release, which required no faults.
    table: FaultTable | None = None
    #: What the baseline tested and this audit did not.
    shortfalls: Sequence[str] = ()
    earlier: Sequence[EarlierBug] = ()
    #: The checks and faults that no run had.
    in_no_run: Sequence[str] = ()
    #: Why the audit did not fill its gaps.
    notes: Sequence[str] = ()

    @cached_property
    def promises(self) -> PromiseTable:
        """It has no rows in an audit of an earlier release."""
        return PromiseTable(RunFolder(run.entry.folder) for run in self._real if run.entry.folder)

    @property
    def distrust(self) -> list[str]:
        entries = [run.entry for run in self.runs]
        reasons = list(sanity_checks.problems(entries))
        return reasons or ([] if self._real else ["only scenarios with deliberate bugs were run"])

    @cached_property
    def suite(self) -> Suite:
        return Suite("", tuple(run.entry for run in self.runs), tuple(self.distrust))

    @cached_property
    def result(self) -> Result:
        """The suite's result with the warnings, so its exit code is that of `--strict`."""
        gaps = [*self.suite.result.gaps, *(Gap(Kind.WARNING, reason) for reason in self._warnings())]
        if self.in_no_run:
            gaps.append(
                Gap(
                    Kind.NOTE, f"checks and faults that no run had: {', '.join(map(untested.in_words, self.in_no_run))}"
                )
            )
        gaps += (Gap(Kind.NOTE, note) for note in self.notes)
        gaps += (Gap(Kind.DETAIL, line) for scope in self.scopes for line in scope.gaps)
        for run in self.runs:  # the evidence states every caveat, even those that a suite leaves to a run's report
            details = (gap for gap in run.result.gaps if gap.kind is Kind.DETAIL)
            gaps += (Gap(Kind.DETAIL, f"{run.entry.name}: {gap.reason}") for gap in details)
        return Result(gaps=gaps, children=[run.result for run in self.runs])

    @property
    def value(self) -> str:
        return _value(self.result)

    @property
    def open_bugs(self) -> list[str]:
        return sorted({run.entry.name for run in self.runs if run.open_bug})

    @property
    def tied(self) -> bool:
        return bool(self._real) and all(run.tied for run in self._real)

    @property
    def scopes(self) -> list[Scope]:
        return [run.scope for run in self._real if run.scope is not None]

    def summary(self, subject: str) -> Summary:
        rows = [("Scope", scope.extent) for scope in self.scopes]
        rows += ((NOT_PROMISED, line) for line in self._unpromised())
        rows += (("Open bug", name) for name in self.open_bugs)
        rows += ((bug.fate.capitalize(), bug.describe()) for bug in self.earlier)
        rows += (("Ran less", line) for line in self.shortfalls)
        extent = counted(len(self.runs), "run")
        if filtered := sum(bool(scope.spec.only) for scope in self.scopes):
            extent += f", {counted(filtered, 'test')} filtered"
        is_used = any(run.tied for run in self._real)
        code = subject if is_used else f"no run used {subject}; what ran"
        result = replace(self.result, name=subject)
        return Summary(result, f"{code} {self._outcome()}", extent, lists_children=True, rows=rows, word=self.value)

    def _unpromised(self) -> Iterator[str]:
        """Yield what each lock need not survive. A default or a server's limit may decide that unknown to the user."""
        locks = self.promises.locks
        for name, lock in locks.items():
            if promises := lock.unpromised(is_cluster=self.table is not None and self.table.has_cluster):
                topics = ", ".join(promise.topic for promise in promises)
                yield f"{'a lock' if len(locks) == 1 else name} may be lost in {topics}"

    def _outcome(self) -> str:
        if claims := [bug.claim for bug in self.result.all_bugs if not bug.tolerated]:
            return f"showed a violation of {vocabulary.check(min(claims, key=worst_first))}"
        if self.value == FAILED:
            return f"has incomplete evidence: {self.suite.gaps[0]}"
        if warnings := dict.fromkeys(gap.reason for gap in self.result.blocking):
            return f"needs a review: {'; '.join(warnings)}"
        if promises := self.promises.untested():
            return f"showed no violation; not tested: {', '.join(promise.topic for promise in promises)}"
        return "showed no violation"

    def _warnings(self) -> Iterator[str]:
        """Yield each reason why runs that all pass would not answer whether the subject may ship."""
        if self.table is not None and (missing := self.table.missing()):
            yield f"required faults were not tested ({', '.join(missing)})"
        if self.shortfalls:
            yield "less ran than in the baseline"
        if unseen := sum(bug.fate is Fate.NOT_SEEN for bug in self.earlier):
            yield f"no fix was shown for {counted(unseen, 'earlier bug')}"

    def predicate(self) -> dict[str, Any]:
        """Return the fields of the in-toto statement that are derived from the runs.

        A scenario that ran several times gets the result of its worst run.
        """
        fields: dict[str, Any] = {"result": self.value, "passedTests": [], "warnedTests": [], "failedTests": []}
        for name in sorted({run.entry.name for run in self.runs}):
            runs = Result(children=[run.result for run in self.runs if run.entry.name == name])
            fields[f"{_value(runs).lower()}Tests"].append(name)
        if self.table is not None:
            fields |= {"faults": self.table.to_dict(), "basicFaultsNotRun": self.table.missing()}
        if promises := self.promises.to_list():
            fields["promises"] = promises
        return fields | {"subjectTied": self.tied, "openBugs": self.open_bugs}

    @property
    def _real(self) -> list[AuditedRun]:
        return [run for run in self.runs if not run.planted]


def table_of(runs: Sequence[AuditedRun], rules: int = RULES) -> FaultTable:
    """Return the table of the runs without planted bugs. Raises ScenarioError, UserError."""
    return FaultTable((RunFolder(run.entry.folder) for run in runs if run.entry.folder and not run.planted), rules)


def _value(result: Result) -> str:
    """Return in-toto's word for a result."""
    if result.exit is Exit.VIOLATED or any(gap.kind is not Kind.WARNING for gap in result.blocking):
        return FAILED
    return PASSED if result.exit is Exit.VALID else WARNED
