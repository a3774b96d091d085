"""Derives an audit's result from its runs. Both `audit` and `audit verify` use it, so they cannot disagree."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from checker.severity import worst_first
from cluster.plurals import counted
from fencepost import vocabulary
from fencepost.audit.earlier_bugs import EarlierBug, Fate
from fencepost.audit.fault_table import RULES, FaultTable
from fencepost.audit.scope import Scope
from fencepost.exits import Exit
from fencepost.locktest.results.result import LockTestResult
from fencepost.run_folder import RunFolder
from fencepost.runs.results.outcome import Status
from fencepost.runs.results.result_entry import Entry
from fencepost.suites import entry_tests, sanity_checks, tolerance
from fencepost.suites.summary import violated

#: in-toto's result values. WARNED means "passed with warnings", so an inconclusive audit is FAILED.
PASSED, WARNED, FAILED = "PASSED", "WARNED", "FAILED"
STRICT_EXITS = {PASSED: Exit.VALID, WARNED: Exit.COVERAGE, FAILED: Exit.VIOLATED}
_CLEAN = "showed no violation"


@dataclass(frozen=True, slots=True)
class AuditedRun:
    """One run of an audit.

    `planted` is set if the run tests a deliberately broken lock, to show that the suite finds bugs. `tied` is set if
    the run recorded the SHA-256 digest of the audited artefact, which shows that it tested that artefact. `scope`
    is set if the run is a `fencepost test`.
    """

    entry: Entry
    planted: bool
    tied: bool
    scope: Scope | None = None

    @staticmethod
    def of(entry: Entry, sha256: str, *, planted: bool) -> AuditedRun:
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

    def repro_of(self, bug_id: str | None) -> Path:
        """Return the file that replays one of the run's bugs."""
        assert self.entry.folder is not None
        test = entry_tests.test_of(self.entry)
        cases = {failure.id: failure.folder for failure in (test.parts if test else ())}
        return RunFolder(self.entry.folder / (cases.get(bug_id) or "")).repro

    @property
    def open_bug(self) -> bool:
        """Whether the run showed a violation that its scenario expects, from a real bug and not a planted one."""
        return self.entry.planted and not self.planted and self.entry.status is Status.PASSED

    @property
    def result(self) -> str:
        if self.entry.status is not Status.PASSED:
            return FAILED if self.entry.known is None else WARNED
        weak = self.open_bug or (self.scope is not None and (self.scope.starved or bool(self.scope.unsupported)))
        return PASSED if self.planted or (self.tied and not weak) else WARNED

    def to_dict(self) -> dict[str, Any]:
        status = str(self.entry.status)
        return {
            "name": self.entry.name,
            "folder": self.folder,
            "status": status,
            "planted": self.planted,
            "tied": self.tied,
        }


@dataclass(frozen=True, slots=True)
class Result:
    runs: Sequence[AuditedRun]
    #: None for an audit of an earlier release, which required no faults.
    table: FaultTable | None = None
    #: What the baseline tested and this audit did not.
    shortfalls: Sequence[str] = ()
    earlier: Sequence[EarlierBug] = ()

    @property
    def basics_not_run(self) -> list[str]:
        return [] if self.table is None else self.table.missing()

    def is_replay(self, run: AuditedRun) -> bool:
        return any(run.folder in bug.runs for bug in self.earlier)

    @property
    def distrust(self) -> list[str]:
        entries = [run.entry for run in self.runs]
        reasons = [*sanity_checks.problems(entries), *tolerance.doubts(entries)]
        return reasons or ([] if self._real else ["only scenarios with deliberate bugs were run"])

    @property
    def value(self) -> str:
        value = FAILED if self.distrust else _worst(self.runs)
        return WARNED if value == PASSED and any(self._omissions()) else value

    @property
    def open_bugs(self) -> list[str]:
        return sorted({run.entry.name for run in self.runs if run.open_bug})

    @property
    def tied(self) -> bool:
        return bool(self._real) and all(run.tied for run in self._real)

    @property
    def scopes(self) -> list[Scope]:
        return [run.scope for run in self._real if run.scope is not None]

    @property
    def test(self) -> LockTestResult | None:
        """All the audit's tests as one, or None if it has none."""
        return entry_tests.combined(run.entry for run in self._real)

    @property
    def extent(self) -> list[str]:
        """Lines that say how much ran."""
        others = sum(run.scope is None and run.entry.folder is not None for run in self._real)
        runs = [counted(others, "scenario run")] if others or not self.scopes else []
        return [*(scope.extent for scope in self.scopes), *runs]

    @property
    def gaps(self) -> list[str]:
        """Lines that name the faults which a test did not try."""
        return list(dict.fromkeys(line for scope in self.scopes for line in scope.gaps))

    def headline(self, subject: str, regression: str | None = None, *, brief: bool = False) -> str:
        """Return the reason for the result in one line. A `brief` one leaves out the tests' caveats."""
        outcome = self._outcome(regression)
        if omissions := "; ".join(self._omissions()):
            outcome += f", but {omissions}" if outcome == _CLEAN else f"; {omissions}"
        filtered = sum(bool(scope.only) for scope in self.scopes)
        if brief and filtered:
            outcome += f" ({counted(filtered, 'test')} filtered)"
        elif not brief and (test := self.test) is not None:
            extent = f"{counted(len(test.cases), 'case')} ran" + f", {counted(filtered, 'test')} filtered" * bool(
                filtered
            )
            outcome += f" ({extent}: {'; '.join([test.news, *test.caveats])})"
        tied = sum(run.tied for run in self._real)
        if not tied:
            return f"no run used {subject}; the code that ran {outcome}"
        return f"{subject} {outcome}" + ("" if self.tied else f"; only {tied} of {len(self._real)} runs used it")

    def _outcome(self, regression: str | None) -> str:
        """Return the reason for `value`, apart from runs that are not tied. It has no verdict word of its own."""
        violating = [run.entry for run in self.runs if run.entry.status is Status.VIOLATION]
        if any(entry.known is None for entry in violating):
            claims = (claim for entry in violating if entry.known is None for claim in violated(entry))
            worst = [f" ({vocabulary.bug(claim)})" for claim in sorted(claims, key=worst_first)]
            return "".join([regression or "showed a violation", *worst[:1]])
        if self.value == FAILED:
            failed = (f"{run.entry.name}: {run.entry.status}" for run in self.runs if run.result == FAILED)
            return f"has incomplete evidence ({next(failed, None) or self.distrust[0]})"
        if violating:
            return f"showed no safety violation, but availability problems in {counted(len(violating), 'run')}"
        if self.open_bugs:
            return f"showed {counted(len(self.open_bugs), 'known open bug')}"
        weaknesses = " and ".join(self._weaknesses())
        return f"{_CLEAN}, but {weaknesses}" if weaknesses else _CLEAN

    def _omissions(self) -> Iterator[str]:
        """Yield each reason why runs that all pass would not answer whether the subject may ship."""
        unchallenged = [] if self.table is None else self.table.unchallenged()
        if missing := [name for name in self.basics_not_run if name not in unchallenged]:
            yield f"required faults were not tested ({', '.join(missing)})"
        if unchallenged:
            yield f"a second holder had no chance to show across {', '.join(unchallenged)}"
        if self.shortfalls:
            yield "less ran than in the baseline"
        if unseen := sum(bug.fate is Fate.NOT_SEEN for bug in self.earlier):
            yield f"no fix was shown for {counted(unseen, 'earlier bug')}"

    def _weaknesses(self) -> Iterator[str]:
        if unsupported := dict.fromkeys(kind for scope in self.scopes for kind in scope.unsupported):
            yield f"this machine could not inject {', '.join(unsupported)}"
        if any(scope.starved for scope in self.scopes):
            yield "cases lacked CPU"

    def predicate(self) -> dict[str, Any]:
        """Return the fields of the in-toto statement that are derived from the runs.

        A scenario that ran several times gets the result of its worst run.
        """
        names = sorted({run.entry.name for run in self.runs})
        worst = {name: _worst([run for run in self.runs if run.entry.name == name]) for name in names}
        return {
            "result": self.value,
            **{
                f"{value.lower()}Tests": [name for name in names if worst[name] == value]
                for value in (PASSED, WARNED, FAILED)
            },
            "subjectTied": self.tied,
            "openBugs": self.open_bugs,
            **(
                {} if self.table is None else {"faults": self.table.to_dict(), "basicFaultsNotRun": self.basics_not_run}
            ),
        }

    @property
    def _real(self) -> list[AuditedRun]:
        return [run for run in self.runs if not run.planted]


def table_of(runs: Sequence[AuditedRun], rules: int = RULES) -> FaultTable:
    """Return the table of the runs without planted bugs. Raises ScenarioError, UserError."""
    return FaultTable((RunFolder(run.entry.folder) for run in runs if run.entry.folder and not run.planted), rules)


def _worst(runs: Sequence[AuditedRun]) -> str:
    return max((run.result for run in runs), key=(PASSED, WARNED, FAILED).index, default=FAILED)
