"""Results, runs, tests and tracked bugs with the given verdicts."""

from dataclasses import replace
from pathlib import Path

from msgspec import structs

from checker import story
from checker.verdict import ASSUMPTION_BROKEN, BELOW_FLOOR, COVERAGE, ClaimResult, Finding, Results, Verdict
from cluster.code_identity import Subject, build_digests
from fencepost.basics.run_folder import RunFolder
from fencepost.findings.finding import Size, SuiteRunCounts, TrackedBug
from fencepost.gates.suites.entry_runner import entry_of
from fencepost.results.bugs.signature import Signature
from fencepost.results.lock_test import CaseResult, Failure, LockTestResult
from fencepost.runs.analysis.outcome import Outcome
from fencepost.scenario import Expectation
from tests.fencepost.outcomes import scenario

OVERLAP = "mutual-exclusion"
MILDEST_FIRST = ("order", "told", "fencing", OVERLAP)


def claim(verdict, **data):
    return ClaimResult(verdict, (Finding("", verdict, "why", data=data),), judged=1)


VALID = ClaimResult(Verdict.VALID, judged=1)
INVALID, UNKNOWN, NOT_PROMISED = map(claim, (Verdict.INVALID, Verdict.UNKNOWN, Verdict.NOT_PROMISED))
IDLE = ClaimResult(Verdict.VALID, judged=0)
EXCUSABLE = claim(Verdict.UNKNOWN, kind=ASSUMPTION_BROKEN)
#: The ways in which coverage can be too low.
NO_GRANT = claim(Verdict.UNKNOWN, kind=BELOW_FLOOR, demand="grants")
NO_RIVAL = claim(Verdict.UNKNOWN, kind=BELOW_FLOOR, demand="contended")
NO_STORY = claim(Verdict.UNKNOWN, kind=BELOW_FLOOR, demand=story.DEMAND)
OWN_MINIMUM = claim(Verdict.UNKNOWN, demand="kills")
UNEXPLAINED = ClaimResult(Verdict.UNKNOWN)

#: Two builds, and what a suite run can say about a bug of the first.
OLD, NEW = (Subject("file", "lock.whl", sha256=digest) for digest in ("old", "new"))
SEEN = SuiteRunCounts("1", 1, 1, build=build_digests([OLD])[0])
FIXED, WITHDRAWN = SuiteRunCounts("2", 1, 0, fixed=True), SuiteRunCounts("2", 1, 0, withdrawn=True)
ABSENT = SuiteRunCounts("2", 1, 0)


def tracked(claim=OVERLAP, nights=(SEEN,), library=""):
    return TrackedBug(Signature(claim, "kind", (), "lockd", library, "no fault"), "", ("x",), nights, Size(1, 0, 2))


def results(overlap=VALID, coverage=VALID, **others):
    claims = {OVERLAP: overlap, COVERAGE: coverage, **others}
    return Results({name: result for name, result in claims.items() if result is not None}, {}, {}, 0)


def outcome(expect=(), failure=None, interrupted=None, **claims):
    expectation = expect if isinstance(expect, Expectation) else Expectation(tuple(expect))
    expecting = replace(scenario(), expect=expectation)
    return Outcome(expecting, RunFolder(Path("store/x/1")), results(**claims), failure, interrupted)


def suite_run(**run):
    return entry_of(Path("x.yaml"), outcome(**run), 0)


def case(state, name="case", **fields):
    return CaseResult(name, "kill", "a node is killed", state, **fields)


def failure(claim, **fields):
    return Failure(claim, None, "a node is killed", "why", ("case",), **fields)


def lock_test(*cases, **fields):
    test = LockTestResult("mine", "", "invalid", 1, 0, "store/x/1", {}, [], [], [], {}, list(cases))
    return structs.replace(test, **fields)
