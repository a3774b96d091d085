"""The result of a suite: its exit code, how bad it is, and whether it is complete."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from checker import Verdict, severity
from checker.claims.catalog import of_family
from checker.claims.claim import Family
from checker.verdict import COVERAGE
from cluster.plurals import counted
from fencepost.basics.exits import Exit, worst
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.sightings import REPLAY, commit_of
from fencepost.gates.suites import entry_tests
from fencepost.results import of_run, of_test
from fencepost.results.bugs.bug import Bug
from fencepost.results.entries.bug_entry import BugEntry
from fencepost.results.gap import Gap, Kind
from fencepost.results.result import Result
from fencepost.runs.analysis.outcome import Status
from fencepost.runs.analysis.result_entry import SuiteRun
from fencepost.runs.provenance import containers

INTERRUPTED = "the suite was interrupted"
#: `SuiteRun.known` of a run that passes only because the suite fails on safety alone.
AVAILABILITY_ONLY = "of availability only"
#: The statuses of runs that did not test what they should, and how to say so.
_GAPS = {
    Status.BAD_FILE: (Kind.BAD_FILE, "had a bad scenario file"),
    Status.HARNESS: (Kind.FAILED, "failed in Fencepost"),
    Status.NOT_RUN: (Kind.NOT_RUN, "did not take place"),
    Status.UNKNOWN: (Kind.UNDECIDED, "had no verdict"),
    Status.COVERAGE: (Kind.TOO_LITTLE, "tested too little"),
    Status.UNMET: (Kind.UNMET, "missed an expected violation"),
}


@dataclass(frozen=True)
class Summary:
    """The results of a suite. `distrust` lists its failed sanity checks (`fencepost.gates.suites.sanity_checks`).

    `problems` has the claim of each finding that the suite showed. If it is empty, the runs' claims are used.
    """

    name: str
    entries: tuple[SuiteRun, ...] = ()
    distrust: tuple[str, ...] = ()
    problems: tuple[str, ...] = ()
    interrupted: bool = False
    #: The message about the full disk that interrupted the suite, if one did.
    shortage: str | None = None

    @cached_property
    def result(self) -> Result:
        gaps = [Gap(Kind.UNTRUSTED, reason) for reason in self.distrust]
        if self.shortage:
            gaps.append(Gap(Kind.FAILED, self.shortage))
        elif self.interrupted:
            gaps.append(Gap(Kind.INCOMPLETE, INTERRUPTED))
        for entry in self.entries:
            if open_gaps := _beside_violation(entry):
                code = worst(gap.exit for gap in open_gaps)
                gravest = next(gap for gap in open_gaps if gap.exit is code)
                gaps.append(replace(gravest, reason=f"{entry.name}: {gravest.reason}"))
        return Result(gaps=gaps, children=list(map(result_of, self.entries)), name=self.name)

    @property
    def exit(self) -> Exit:
        return self.result.exit

    @property
    def gaps(self) -> list[str]:
        """Why the suite may have missed a violation. It is complete if there is no such reason."""
        planned = counted(len(self.entries), "run")
        runs = (
            f"{self.count(status)} of {planned} {what}" for status, (_, what) in _GAPS.items() if self.count(status)
        )
        return [*runs, *(gap.reason for gap in self.result.gaps)]

    @property
    def headline(self) -> str:
        """One line on severity. It ends with the caveats of the suite's tests."""
        tests = entry_tests.tests_of(self.entries)
        parts = self._severity(next(filter(None, (test.suspicion for test in tests)), None))
        if ran := entry_tests.case_counts(self.entries)[0]:
            parts.append(f"{counted(ran, 'case')} ran")
        for test in tests:
            # Another test of the suite may have run what this one left out.
            where = f" (in one {'search' if test.search else 'test'} of {test.library})" if len(tests) > 1 else ""
            if caveats := "; ".join([*test.caveats, *["filtered with -k"] * bool(test.only)]):
                parts.append(caveats + where)
        if known := sum(entry.known is not None for entry in self.entries):
            parts.append(f"{counted(known, 'failure')} tolerated")
        return "; ".join(dict.fromkeys(parts))

    def _severity(self, suspicion: str | None) -> list[str]:
        problems = self.problems or {bug.claim for bug in self.result.all_bugs}
        real = [one for one in self.entries if not one.planted]
        first, *others = severity.headline(problems, undecided=claims_with(real, Verdict.UNKNOWN)).split("; ")
        incomplete = ["incomplete"] if self.gaps else []
        if any(map(severity.is_safety, problems)):
            return [first, *others, *incomplete]
        if suspicion:
            return [suspicion, *others, *incomplete]
        if not any(claims_with(self.entries, Verdict.VALID, Verdict.INVALID)):
            first = "no verdict on safety"
        if expected := sum(entry.planted and entry.status is Status.PASSED for entry in self.entries):
            first += f", apart from {counted(expected, 'run')} with an expected violation"
        return [*incomplete, first, *others]

    @property
    def subjects(self) -> list[str]:
        """The names and versions of the code that the runs tested."""
        runs = (RunFolder(entry.folder) for entry in self.entries if entry.folder is not None)
        return sorted({containers.with_mounts(subject.label, run) for run in runs if (subject := run.subject())})

    @property
    def commits(self) -> list[str]:
        found = (commit_of(RunFolder(entry.folder)) for entry in self.entries if entry.folder is not None)
        return sorted({commit for commit in found if commit is not None})

    def count(self, status: Status) -> int:
        return sum(entry.status is status for entry in self.entries)

    @property
    def seconds(self) -> float:
        return sum(entry.seconds for entry in self.entries)

    def to_dict(self) -> dict[str, Any]:
        return {
            "suite": self.name,
            "headline": self.headline,
            "exit_code": int(self.exit),
            "complete": not self.gaps,
            "gaps": self.gaps,
            "counts": {str(status): self.count(status) for status in Status},
            "distrust": list(self.distrust),
            "seconds": round(self.seconds, 3),
            "runs": [entry.to_dict() for entry in self.entries],
        }


def result_of(entry: SuiteRun) -> Result:
    """Return a run as a child of its suite, without the bugs that its scenario expects.

    The status is what `decide` made of the run, and the message sums up its doubts. Each of those is a detail here.
    """
    own = _own_result(entry)
    message = entry.message
    result = Result(name=entry.title, status=entry.status.value, seconds=entry.seconds, folder=entry.folder)
    if entry.planted and entry.status is Status.PASSED:
        return replace(result, message=message.replace("violated: ", "expected bug found: "))
    bugs = []
    gaps = [replace(gap, kind=Kind.DETAIL) if gap.blocks else gap for gap in own.gaps]
    if skipped := sum(gap.kind is Kind.SKIPPED for case in own.children for gap in case.gaps):
        gaps.append(Gap(Kind.SKIPPED, f"{counted(skipped, 'case')} that should have run"))
    if entry.status is Status.VIOLATION:
        known = "" if entry.known is None else f"known violation {entry.known}"
        bugs = [replace(bug, tolerated=known) for bug in _unexpected(entry, own) or [Bug(BugEntry("a check", message))]]
    elif entry.status in _GAPS:
        gaps.append(Gap(_GAPS[entry.status][0], message))
    return replace(result, bugs=bugs, gaps=gaps, chances=own.chances, message=message)


def _own_result(entry: SuiteRun) -> Result:
    if (test := entry_tests.test_of(entry)) is not None:
        return of_test.result_of(test)
    return of_run.result_of(entry.checked, entry.run.get("failure"), entry.run.get("interrupted"))


def _unexpected(entry: SuiteRun, own: Result) -> list[Bug]:
    return [bug for bug in own.all_bugs if bug.claim not in entry.expected_violations]


def _beside_violation(entry: SuiteRun) -> list[Gap]:
    """Return what a violating run has left open. Its status does not show that, and tolerating it must not hide it."""
    if entry.status is Status.PASSED:
        # A test's merged results cannot tell a case's error from the coverage that an expected bug accounts for.
        return [gap for gap in entry_tests.gaps(entry) if gap.kind is Kind.FAILED]
    if entry.status is not Status.VIOLATION:
        return []
    if entry_tests.is_test(entry):
        return entry_tests.gaps(entry)
    gaps = [gap for gap in _own_result(entry).doubts if not _is_explained(gap, entry)]
    if entry.known == AVAILABILITY_ONLY:
        gaps += (Gap(Kind.TOO_LITTLE, cause) for cause in entry.checked.below_floor)
    if entry.planted and not entry.expected_violations and REPLAY not in entry.run:
        gaps.append(Gap(Kind.UNMET, entry.message))
    return gaps


def _is_explained(gap: Gap, entry: SuiteRun) -> bool:
    """Return whether a gap is a consequence of the run's violation, and cannot hide a safety violation."""
    if gap.claim == COVERAGE:
        # A known bug may be why a run does little; that was accepted with it.
        return entry.known != AVAILABILITY_ONLY
    return not severity.is_safety(gap.claim)


def violated(entry: SuiteRun) -> list[str]:
    """Return the claims that a run or a test violated unexpectedly."""
    return list(dict.fromkeys(bug.claim for bug in _unexpected(entry, _own_result(entry))))


def claims_with(entries: Iterable[SuiteRun], *verdicts: Verdict) -> Iterator[str]:
    """Yield the safety claims that got one of the verdicts in a run."""
    for entry in entries:
        for name, claim in entry.checked.claims.items():
            informs = name in of_family(Family.INFORMATION)
            if severity.is_safety(name) and not informs and claim.verdict in verdicts:
                yield name
