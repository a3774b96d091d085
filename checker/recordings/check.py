"""Checks a recording against the claims that it has evidence for."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from checker.check import check as check_history
from checker.claims import availability, mutual_exclusion, release_answers
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.grouping import grouped
from checker.history import Event, History, Operation
from checker.lock.grant_intervals import LeaseTerms
from checker.options import Options, OptionsError
from checker.recordings import clock_offsets, overlapping_work
from checker.recordings.calls import Recording
from checker.recordings.merge import MergedRecording, is_grant, outcome_of
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Results, Verdict

#: These need every client: a refusal may be due to a holder that was not recorded.
COMPLETE = (availability.CLAIM, release_answers.CLAIM)
CLAIMS = (overlapping_work.CLAIM, mutual_exclusion.CLAIM, *COMPLETE)


@dataclass(frozen=True, slots=True)
class Assumptions:
    """What the checker may assume about a recording.

    `apart_ns` is the largest difference between two hosts' clocks, if known. `clock_error` is the fraction by which a
    lease may end early. `complete` is set if every client of these locks was recorded.
    """

    apart_ns: int | None = None
    clock_error: float = 0.0
    complete: bool = False


def check(
    recording: Recording, claims: Sequence[str] | None, assumptions: Assumptions, *, events_wanted: bool = True
) -> tuple[Results, Sequence[Event]]:
    """Check a recording; return the results and, if wanted, the merged events. Raises HistoryError, OptionsError."""
    started = time.perf_counter()
    wanted = claims or (CLAIMS if assumptions.complete else CLAIMS[:2])
    if unknown := [claim for claim in wanted if claim not in CLAIMS]:
        raise OptionsError(f"cannot check {', '.join(map(repr, unknown))} on a recording; use {', '.join(CLAIMS)}")
    if recording.doubts and not any(call.f == "acquire" for call in recording.calls):
        return _nothing_followed(recording, wanted), ()
    joined = MergedRecording(recording)
    judges: dict[str, Callable[[], ClaimResult]] = {
        overlapping_work.CLAIM: lambda: _alone(joined, recording, assumptions),
        mutual_exclusion.CLAIM: lambda: _exclusion(joined, recording, assumptions),
    }
    results = {
        claim: judges[claim]() if claim in judges else _complete(claim, recording, assumptions) for claim in wanted
    }
    outcomes = dict.fromkeys(("ok", "fail", "info"), 0)
    for call in recording.calls:
        outcomes[outcome_of(call)] += 1
    events = joined.history.events if events_wanted else ()
    warnings = (*recording.warnings, *_warnings(recording))
    seconds = round(time.perf_counter() - started, 6)
    return Results(results, outcomes, {}, seconds, warnings, matched=recording.matched), events


def _nothing_followed(recording: Recording, claims: Sequence[str]) -> Results:
    def result(claim: str) -> ClaimResult:
        findings = (Finding(claim, Verdict.UNKNOWN, doubt, data={"kind": "not-followed"}) for doubt in recording.doubts)
        return ClaimResult(Verdict.UNKNOWN, tuple(findings)[:FINDINGS_MAX])

    outcomes = dict.fromkeys(("ok", "fail", "info"), 0)
    return Results({claim: result(claim) for claim in claims}, outcomes, {}, 0.0, recording.warnings)


def _alone(joined: MergedRecording, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    narrator = FindingBuilder(Timeline.of(()))
    result = overlapping_work.check(joined, recording, narrator, assumptions.apart_ns, assumptions.clock_error)
    doubt = clock_offsets.offset_finding(joined.work, recording) if assumptions.apart_ns is None else None
    return result if doubt is None else replace(result, findings=(*result.findings, doubt))


def _exclusion(joined: MergedRecording, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    """Check `mutual-exclusion` among the clients of each host, ignoring grants whose lease is unknown.

    Overlaps between different hosts are checked by the claim `alone`.
    """
    if not any(call.lease_s is not None and is_grant(call) for call in recording.calls):
        message = "no grant has a known lease, so only `alone` checks for overlaps"
        finding = Finding(mutual_exclusion.CLAIM, Verdict.NOT_JUDGED, message, data={"kind": "no-lease"})
        return ClaimResult(Verdict.NOT_JUDGED, (finding,))
    if assumptions.complete:
        joined = MergedRecording(recording, abandoned=False)
    judged = [one for one in joined.history.operations if not _granted(one) or one.lease_ns is not None]
    timeline = Timeline.of(())
    terms = LeaseTerms(assumptions.clock_error)
    by_clock = grouped(judged, lambda one: _clock(one, joined, recording))
    parts = [
        mutual_exclusion.check(
            _part(joined.history, operations),
            FindingBuilder(timeline),
            timeline,
            terms,
            ordered=False,
        )
        for operations in by_clock.values()
    ]
    numbers = {name: sum(part.numbers[name] for part in parts) for name in parts[0].numbers}
    findings = [finding for part in parts for finding in part.findings]
    verdict = Verdict.worst(part.verdict for part in parts)
    if verdict is Verdict.VALID and (doubt := recording.incomplete or next(iter(recording.doubts), None)):
        verdict = Verdict.UNKNOWN
        findings = [Finding(mutual_exclusion.CLAIM, verdict, doubt, data={"kind": "incomplete"})]
    return ClaimResult(verdict, tuple(findings[:FINDINGS_MAX]), numbers, judged=int(numbers["grants"]))


def _granted(one: Operation) -> bool:
    return one.f == "acquire" and one.outcome == "ok"


def _clock(one: Operation, joined: MergedRecording, recording: Recording) -> str:
    return recording.writers[joined.writers[one.process]].clock


def _part(history: History, operations: Sequence[Operation]) -> History:
    by_key = grouped(operations, lambda one: one.key)
    return replace(history, operations=operations, by_key=by_key)


def _complete(claim: str, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    reason = None
    if not assumptions.complete:
        reason = "this check needs a recording of all clients (--all-recorded)"
    elif recording.incomplete or recording.doubts:
        reason = f"this check needs a record of every call, but {recording.incomplete or recording.doubts[0]}"
    elif len(recording.clocks) > 1:
        reason = "this check needs one clock, but several hosts were recorded"
    if reason is not None:
        return ClaimResult(Verdict.UNKNOWN, (Finding(claim, Verdict.UNKNOWN, reason, data={"kind": "incomplete"}),))
    history = MergedRecording(recording, abandoned=False).history
    return check_history(history, [claim], Options(clock_error=assumptions.clock_error)).claims[claim]


def _warnings(recording: Recording) -> Iterable[str]:
    for clock in recording.clocks.values():
        if len(recording.clocks) > 1 and clock.unsure > overlapping_work.MARGIN_NS:
            yield f"the wall clock of {clock.host} was adjusted by up to {clock.unsure / 1e9:.3f} s"
