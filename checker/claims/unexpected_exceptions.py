"""The claim `errors`: while nothing has gone wrong, no call raises an exception that the adapter does not declare.

Only calls that end before the run's first fault or leader change are judged. A fault can break a pooled connection or
end a session, and a call may find that out at any later time; `available` judges calls that keep failing afterwards.

An exception is also a fair answer to a misuse, so these calls are not judged:

- an acquire while the same client holds or is acquiring the key, unless another thread waits with its own lock object;
- a call on a grant that may have ended: its lease may have run out, it was released before, or its loss was reported;
- a call on a grant by another thread or process than the one that acquired it.

An adapter declares an exception in `expected`, or in `certain`, which makes the call a `fail`. An exception soon after
CPU starvation may be a timeout, and makes the claim `unknown`. So does an exception in a history without any grant:
the adapter or its environment does not work at all, which the coverage floor reports, and `git bisect` must skip.
"""

from __future__ import annotations

import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace

from checker import run_warnings
from checker.bounds import DETECTION_NS, EARLY_NS, SETTLE_NS
from checker.claims.holder_lookup import Holders
from checker.error_reasons import EXPECTED, Reason
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import STARVATION, Exemptions, doubted
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.history import History, Operation
from checker.lock.grant_intervals import calls_by_grant
from checker.lock.token_order_exclusion import NEVER
from checker.operations import LOST, thread_of
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "errors"

#: The reasons for which an exception is not judged.
AFTER_FAULT, DECLARED, MISUSE = "exception after a fault", "declared exception", "lock was lost or misused"


def check(history: History, narrator: FindingBuilder, time: DisturbedTime) -> ClaimResult:
    exemptions = time.exemptions
    healthy_until = _first_trouble(exemptions)
    exempted: Counter[str] = Counter()
    findings: dict[tuple[Verdict, str], Finding] = {}
    judged = violations = 0
    works = any(one.f == "acquire" and one.outcome == "ok" for calls in history.by_key.values() for one in calls)
    for operations in history.by_key.values():
        ended = [one for one in operations if one.completion is not None and one.reason not in _NOT_MADE]
        proper = (
            dict(_proper_calls(operations, exemptions)) if any(one.reason is Reason.RAISED for one in ended) else {}
        )
        for call in ended:
            assert call.completion is not None
            healthy = call.completion.time < healthy_until
            if call.reason is not Reason.RAISED:
                judged += healthy
            elif call.outcome == "fail" or (call.completion.value or {}).get(EXPECTED) is True:
                exempted[DECLARED] += 1
            elif not healthy or call.index not in proper:
                exempted[MISUSE if healthy else AFTER_FAULT] += 1
            else:
                finding = _finding(call, narrator)
                if time.stalled_ns(call, proper[call.index] - SETTLE_NS, call.completion.time) >= DETECTION_NS:
                    finding = doubted(finding, STARVATION)
                elif not works:
                    finding = replace(finding, verdict=Verdict.UNKNOWN)
                judged += 1
                violations += finding.verdict is Verdict.INVALID
                findings.setdefault((finding.verdict, run_warnings.message_kind(f"{call.f} {call.error}")), finding)
    listed = sorted(findings.values(), key=lambda one: (one.verdict is not Verdict.INVALID, one.operations[0].index))
    verdict = Verdict.worst(one.verdict for one in listed)
    numbers = {"calls": judged, "violations": violations}
    return ClaimResult(verdict, tuple(listed[:FINDINGS_MAX]), numbers, judged, dict(exempted))


#: Calls that the library never saw, or was not allowed to finish.
_NOT_MADE = (Reason.STAGED, Reason.NOT_CONNECTED, Reason.ABANDONED)


def _first_trouble(exemptions: Exemptions) -> int:
    """Return the time (ns) at which the first fault or election began."""
    timeline = exemptions.timeline
    faults = (nanoseconds(fault.start_s) for fault in (*timeline.faults, *timeline.attempts))
    return min([*faults, *(start for start, _ in exemptions.elections)], default=FOREVER)


def _proper_calls(operations: Sequence[Operation], exemptions: Exemptions) -> Iterator[tuple[int, int]]:
    """Yield the position of each call that is no misuse, and the time (ns) from which a stall could have upset it."""
    holders = Holders(operations, exemptions.strict)
    for hold in holders.holds:
        grant = holders.grant(hold)
        lease_end, _ = hold._replace(given_up=NEVER).over(hold.asked)
        for call in holders.uses(hold):
            own = call.process == grant.process and thread_of(call) == thread_of(grant)
            if own and call.completion is not None and call.completion.time + EARLY_NS < lease_end:
                yield call.index, grant.invoke.time if exemptions.strict.endless else call.invoke.time
            if call.f == "release" or call.reason is Reason.NOT_HELD or (call.f == LOST and call.outcome == "ok"):
                break
    releases = calls_by_grant(operations, ("release",))
    engaged_until: dict[object, int] = {}
    for call in operations:
        if call.f == "acquire":
            client = exemptions.impacts.client(call)
            thread = client, thread_of(call)
            waits = call.value.get("wait_ms") and not call.value.get("reuse")
            if engaged_until.get(thread if waits else client, -1) < call.index:
                yield call.index, call.invoke.time
            last = next(iter(releases.get(call.index, [call])), None)
            end = FOREVER if last is None or last.completion is None else last.completion.index
            for owner in (client, thread):
                engaged_until[owner] = max(end, engaged_until.get(owner, -1))


def _finding(call: Operation, narrator: FindingBuilder) -> Finding:
    error = textwrap.shorten(call.error or "raised an exception", run_warnings.ERROR_LENGTH_MAX, placeholder=" ...")
    headline = f"key {call.key!r}: {call.f} failed although no fault had occurred: {error}"
    remedy = "`refused` if it means that the lock is taken, or else in " if call.f == "acquire" else ""
    role = f"either this is a bug, or the adapter should list the exception in {remedy}`expected`"
    data = {"kind": "exception", "call": call.f}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, [(call, role)], key=call.key, data=data)
