"""Attributes a violation to a request, so that the cases that expose one bug form one failure."""

from __future__ import annotations

from typing import NamedTuple

from checker import Finding, Verdict
from cluster.wire import log
from fencepost.locktest.execution import Attempt
from fencepost.report import requests

#: Safety first.
SEVERITY = ("mutual-exclusion", "permits", "read-write", "fencing", "told", "answers", "available", "timely")


class Cause(NamedTuple):
    """`origin` is a request such as "DEL in release" or, if none can be named, the case."""

    claim: str
    origin: str
    is_request: bool
    promised: bool


def severity(claim: str) -> int:
    return SEVERITY.index(claim) if claim in SEVERITY else len(SEVERITY)


def finding_of(attempt: Attempt, claim: str) -> Finding:
    assert attempt.outcome.results is not None
    findings = attempt.outcome.results.claims[claim].findings
    return next(finding for finding in findings if finding.verdict is Verdict.INVALID)


def of(attempt: Attempt) -> Cause:
    assert attempt.history is not None
    assert attempt.outcome.results is not None
    case, finding = attempt.case, finding_of(attempt, min(attempt.violated, key=severity))
    wire = log.read(attempt.outcome.folder.wire)
    request = requests.intruder(finding.to_dict(), attempt.history.events, wire)
    if request is None and attempt.outcome.results.coverage.get("faults"):
        request = case.request
    return Cause(finding.claim, request or case.name, request is not None, case.promised)
