"""Constructed outcomes of runs."""

from typing import NamedTuple

from checker.verdict import BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Results, Verdict
from fencepost.basics.run_folder import RunFolder
from fencepost.results.entries import bug_entry
from fencepost.runs.analysis.outcome import Outcome

CHECK = "mutual-exclusion"


class Run(NamedTuple):
    check: str
    verdict: Verdict
    diagnosis: str = ""
    failure: str | None = None
    stopped: str | None = None


PASSED = Run(CHECK, Verdict.VALID)
LOST = Run(CHECK, Verdict.INVALID, "lost grant")
STUCK = Run("available", Verdict.INVALID)
MISSED = Run(COVERAGE, Verdict.UNKNOWN)
DOUBTED = Run(CHECK, Verdict.UNKNOWN)
EXEMPTED = Run(CHECK, Verdict.NOT_PROMISED)
CRASHED = PASSED._replace(failure="no Docker")


def of(scenario, folder, run):
    data = {"kind": BELOW_FLOOR} if run.check == COVERAGE else {}
    findings = () if run.verdict is Verdict.VALID else (Finding(run.check, run.verdict, "a finding", data=data),)
    claims = dict.fromkeys((CHECK, "fencing"), ClaimResult(Verdict.VALID, judged=1))
    claims[run.check] = ClaimResult(run.verdict, findings, judged=1)
    folder.mkdir(parents=True, exist_ok=True)
    entry = bug_entry.BugEntry(run.check, f"evidence of {folder.name}", diagnosis=run.diagnosis)
    bug_entry.write(folder, [entry] if run.verdict is Verdict.INVALID else [])
    return Outcome(scenario, RunFolder(folder), Results(claims, {}, {}, 0), run.failure, enough=run.stopped)
