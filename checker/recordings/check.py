"""Judges a recording: the claims that it can tell something about, and why it can't of others."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, replace

from checker.check import check as check_history
from checker.claims import answers, available, mutual_exclusion
from checker.explain.narrator import FINDINGS_MAX, Narrator
from checker.history import Event, History, Operation
from checker.lock.grants import Terms
from checker.options import Options, OptionsError
from checker.recordings import alone, hosts
from checker.recordings.calls import Recording
from checker.recordings.joined import Joined, join
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Results, Verdict

#: Rest on all that happened: who was refused, or was told that the lock is not held, may have met somebody unrecorded.
COMPLETE = (available.CLAIM, answers.CLAIM)
CLAIMS = (alone.CLAIM, mutual_exclusion.CLAIM, *COMPLETE)


@dataclass(frozen=True, slots=True)
class Assumptions:
    """`apart_ns`: the clocks of two hosts differ by no more than that; None: nobody knows. `clock_error`: the share by
    which a lease may end early. `complete`: every client of these locks was recorded."""

    apart_ns: int | None = None
    clock_error: float = 0.0
    complete: bool = False


def check(
    recording: Recording, claims: Sequence[str] | None, assumptions: Assumptions
) -> tuple[Results, Sequence[Event]]:
    """The verdict, and the events that it is about. Raises HistoryError, OptionsError."""
    started = time.perf_counter()
    wanted = claims or (CLAIMS if assumptions.complete else CLAIMS[:2])
    if unknown := [claim for claim in wanted if claim not in CLAIMS]:
        raise OptionsError(f"{', '.join(map(repr, unknown))}: recorded locks are judged by {', '.join(CLAIMS)}")
    joined = join(recording)
    judges: dict[str, Callable[[], ClaimResult]] = {
        alone.CLAIM: lambda: _alone(joined, recording, assumptions),
        mutual_exclusion.CLAIM: lambda: _exclusion(joined, recording, assumptions),
    }
    results = {
        claim: judges[claim]() if claim in judges else _complete(claim, recording, assumptions) for claim in wanted
    }
    outcomes = dict.fromkeys(("ok", "fail", "info"), 0)
    for operation in joined.history.operations:
        if operation.f in ("acquire", "release"):
            outcomes[operation.outcome] += 1
    warnings = (*recording.warnings, *_remarks(joined, recording))
    seconds = round(time.perf_counter() - started, 6)
    return Results(results, outcomes, {}, seconds, warnings), joined.history.events


def _alone(joined: Joined, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    narrator = Narrator(Timeline.of(()))
    result = alone.check(joined, recording, narrator, assumptions.apart_ns, assumptions.clock_error)
    doubt = hosts.doubt(alone.work(joined, recording), recording) if assumptions.apart_ns is None else None
    return result if doubt is None else replace(result, findings=(*result.findings, doubt))


def _exclusion(joined: Joined, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    """The promise of the lock itself, where its leases are known: among the clients of each host, whose times are
    exact. Those of several hosts are compared by `alone`."""
    if assumptions.complete:
        joined = join(recording, abandoned=False)
    bare = {one.key for one in joined.history.operations if _granted(one) and one.lease_ns is None}
    judged = [one for one in joined.history.operations if one.key not in bare]
    if not any(map(_granted, judged)):
        message = "no lock has a lease that is known, so `alone` judges them"
        finding = Finding(mutual_exclusion.CLAIM, Verdict.NOT_JUDGED, message, data={"kind": "no-lease"})
        return ClaimResult(Verdict.NOT_JUDGED, (finding,))
    timeline = Timeline.of(())
    terms = Terms(assumptions.clock_error)
    parts = [
        mutual_exclusion.check(
            _part(joined.history, [one for one in judged if _clock(one, joined, recording) == clock]),
            Narrator(timeline),
            timeline,
            terms,
            ordered=False,
        )
        for clock in recording.clocks
    ]
    numbers = {name: sum(part.numbers[name] for part in parts) for name in parts[0].numbers}
    findings = [finding for part in parts for finding in part.findings]
    return ClaimResult(Verdict.worst(part.verdict for part in parts), tuple(findings[:FINDINGS_MAX]), numbers)


def _granted(one: Operation) -> bool:
    return one.f == "acquire" and one.outcome == "ok"


def _clock(one: Operation, joined: Joined, recording: Recording) -> str:
    return recording.writers[joined.writers[one.process]].clock


def _part(history: History, operations: Sequence[Operation]) -> History:
    by_key: dict[str, list[Operation]] = {}
    for one in operations:
        by_key.setdefault(one.key, []).append(one)
    return replace(history, operations=operations, by_key=by_key)


def _complete(claim: str, recording: Recording, assumptions: Assumptions) -> ClaimResult:
    reason = None
    if not assumptions.complete:
        reason = "only a recording of all clients can tell (--all-recorded)"
    elif recording.incomplete is not None:
        reason = f"only a recording of all clients can tell, and {recording.incomplete}"
    elif len(recording.clocks) > 1:
        reason = "only times of one clock can tell, and there are several hosts"
    if reason is not None:
        return ClaimResult(Verdict.UNKNOWN, (Finding(claim, Verdict.UNKNOWN, reason, data={"kind": "incomplete"}),))
    history = join(recording, abandoned=False).history
    return check_history(history, [claim], Options(clock_error=assumptions.clock_error)).claims[claim]


def _remarks(joined: Joined, recording: Recording) -> Iterable[str]:
    worked = {(call.f, call.key) for call in recording.calls if call.outcome == "ok"}
    refused = {call.key for call in recording.calls if call.outcome == "fail"}
    if odd := sorted(key for key in refused if ("release", key) in worked and ("acquire", key) not in worked):
        yield (
            f"{odd[0]!r} was released and never granted: if its acquire says yes with None, watch it with"
            " granted=lambda _: True"
        )
    if joined.endless:
        yield (
            f"{joined.endless} grants were never given back and have no lease that is known: how long they were held"
            " was not judged"
        )
    for clock in recording.clocks.values():
        if len(recording.clocks) > 1 and clock.unsure > alone.MARGIN_NS:
            yield f"the time of day of {clock.host} was set meanwhile, by up to {clock.unsure / 1e9:.3f} s"
