"""The claim `errors`: while nothing has gone wrong, no call raises an exception that the adapter does not declare.

A fault or leader change explains exceptions until their caller has recovered (`checker.faults.recovered_callers`);
`available` judges calls that keep failing meanwhile. A short delay loses no message, so it explains a timeout and what
follows from one, but no other exception (`_Trouble`). Nor do the faults of followers that the client is known not to
use, while its own node promptly serves others.

An exception is also a fair answer to a misuse, so these calls are not judged:

- an acquire while the same client holds or is acquiring the key, unless another thread waits with its own lock object;
- a call on a grant that may have ended: its lease may have run out, it was released before, or its loss was reported;
- a call on a grant by another thread or process than the one that acquired it, unless the library allows that.

If an adapter declares no exceptions at all, an acquire that raises while another client holds the key is probably its
library's way to refuse. That is a warning, unless the exception is a programming error.

An adapter declares an exception in `expected`, or in `certain`, which makes the call a `fail`. An exception soon after
CPU starvation may be a timeout, and makes the claim `unknown`. So does an exception in a history without any grant:
the adapter or its environment does not work at all, which the coverage floor reports, and `git bisect` must skip.
"""

from __future__ import annotations

import re
import textwrap
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import takewhile
from typing import NamedTuple

from checker import run_warnings
from checker.bounds import DETECTION_NS, EARLY_NS, SETTLE_NS, SHORT_PAUSE_NS
from checker.claims.holder_lookup import Holders
from checker.claims.possible_holds import Span, by_period, possible_spans
from checker.error_reasons import DECLARES_NONE, EXPECTED, RAISED, Reason
from checker.explain.finding_messages import FINDINGS_MAX, FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import STARVATION, Exemptions, doubted
from checker.faults.fault_scope import DELAYING_FAULTS, FOREVER, Impact, nanoseconds
from checker.faults.recovered_callers import recovered_calls
from checker.faults.traits import Reach, traits
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.lock.grant_intervals import calls_by_grant, is_handed_over
from checker.lock.token_order_exclusion import NEVER
from checker.operations import LOST, thread_of
from checker.verdict import ClaimResult, Finding, Verdict

CLAIM = "errors"

#: The reasons for which an exception is not judged.
AFTER_FAULT, DECLARED, MISUSE = "exception after a fault", "declared exception", "lock was lost or misused"
UNDECLARED_REFUSAL = "acquire raised while another client held the lock"
UNDECLARED_REFUSAL_REMEDY = (
    "the adapter declares no exceptions. If this one means that the lock is taken, list it in `refused`; otherwise"
    " it is a bug. Once the adapter declares any, the others violate `errors`"
)

#: The shortest timeout that a library is assumed to report under a name of its own.
_TIMEOUT_NS_MIN = 250_000_000
#: A delay of `SHORT_PAUSE_NS` is recorded as a little longer.
_SHORT_DELAY_NS = SHORT_PAUSE_NS + _TIMEOUT_NS_MIN
_TIMEOUT = re.compile(r"time[d _-]*out|deadline|too (long|slow)|expired", re.IGNORECASE)
#: Exceptions that no library raises on purpose.
_PROGRAMMING_ERROR = re.compile(
    rf"{RAISED}(Key|Index|Attribute|Type|Name|UnboundLocal|Assertion|ZeroDivision|Recursion|InvalidState)Error\b"
    r"|\b(NullPointer|ConcurrentModification|ClassCast|\w*IndexOutOfBounds)Exception\b"
)


def check(history: History, narrator: FindingBuilder, time: DisturbedTime) -> ClaimResult:
    exemptions = time.exemptions
    trouble = _Trouble(history, exemptions)
    exempted: Counter[str] = Counter()
    findings: dict[tuple[Verdict, str], Finding] = {}
    judged = violations = 0
    works = any(one.f == "acquire" and one.outcome == "ok" for calls in history.by_key.values() for one in calls)
    for operations in history.by_key.values():
        key = _Key(operations, exemptions)
        for call in operations:
            if call.completion is None or (reason := call.reason) in _NOT_MADE:
                continue
            healthy = not trouble.explains(call)
            if reason is not Reason.RAISED:
                judged += healthy
            elif call.outcome == "fail" or (call.completion.value or {}).get(EXPECTED) is True:
                exempted[DECLARED] += 1
            elif not healthy and not trouble.spared(call):
                exempted[AFTER_FAULT] += 1
            elif call.index not in key.proper:
                exempted[MISUSE] += 1
            elif _may_be_refusal(call) and key.holds.overlapping(call.invoke.time, call.last_time):
                exempted[UNDECLARED_REFUSAL] += 1
            else:
                finding = _finding(call, narrator, trouble.describe(call))
                if not works:
                    finding = replace(finding, verdict=Verdict.UNKNOWN)
                elif time.stalled_ns(call, key.proper[call.index] - SETTLE_NS, call.completion.time) >= DETECTION_NS:
                    finding = doubted(finding, STARVATION)
                judged += 1
                violations += finding.verdict is Verdict.INVALID
                findings.setdefault((finding.verdict, run_warnings.message_kind(f"{call.f} {call.error}")), finding)
    listed = sorted(findings.values(), key=lambda one: (one.verdict is not Verdict.INVALID, one.operations[0].index))
    verdict = Verdict.worst(one.verdict for one in listed)
    numbers = {"calls": judged, "violations": violations}
    return ClaimResult(verdict, tuple(listed[:FINDINGS_MAX]), numbers, judged, dict(exempted))


#: Calls that the library never saw, or was not allowed to finish.
_NOT_MADE = (Reason.STAGED, Reason.NOT_CONNECTED, Reason.ABANDONED)


class _Key:
    """What is needed to judge an exception on one key. Most keys have none that no fault explains."""

    def __init__(self, operations: Sequence[Operation], exemptions: Exemptions) -> None:
        self._operations = operations
        self._exemptions = exemptions

    @cached_property
    def proper(self) -> dict[int, int]:
        return dict(proper_calls(self._operations, self._exemptions))

    @cached_property
    def holds(self) -> IntervalIndex[Span]:
        spans = possible_spans(self._operations, self._exemptions, None)
        return by_period(span for span in spans if span.by.outcome == "ok")


class _Delay(NamedTuple):
    """From `start` on, something may have delayed calls by `length_ns`. It hit these `clients`; None: a server."""

    start: int
    length_ns: int
    clients: frozenset[int] | None = None
    may_affect_all: bool = True


class _Trouble:
    """From when on (ns) the faults of a run explain an exception.

    Any fault explains a timeout. Any other exception needs a delay of `_TIMEOUT_NS_MIN`, and a programming error one of
    `_SHORT_DELAY_NS`. An election, a fault that does more than delay, and a call that timed out explain everything.
    But what happened only to another client explains no programming error, and nothing if that client is uninvolved.
    """

    def __init__(self, history: History, exemptions: Exemptions) -> None:
        self._client = exemptions.impacts.client
        self._involved = exemptions.clients
        self._tolerated = exemptions.tolerated
        self._recovered = recovered_calls(history, exemptions)
        delays = [_Delay(start, FOREVER) for start, _ in exemptions.elections]
        # What a fault did that was abandoned and never undone is not known.
        attempts = exemptions.timeline.attempts
        delays += [_Delay(nanoseconds(fault.start_s), FOREVER) for fault in attempts if fault.end is None]
        #: Until this time (ns), nothing but faults had happened.
        self._only_faults_until = min((delay.start for delay in delays), default=FOREVER)
        for fault in exemptions.impacts.by_id.values():
            delays.append(_Delay(fault.start, _delay_ns(fault), fault.clients, self._involved.may_affect_all(fault)))
        self.first = min((delay.start for delay in delays), default=FOREVER)
        #: When (ns) a call of each client first timed out.
        self._first_timeouts: dict[int, int] = {}
        for call in filter(_timed_out, history.operations):
            self._first_timeouts.setdefault(self._client(call), call.last_time)
            if self._involved.troubled_until(call) is not None:
                delays.append(_Delay(call.last_time, FOREVER, frozenset({self._client(call)})))
        #: Since when ordinary exceptions and programming errors are explained, by the client that was hit; None: all.
        self._ordinary: dict[int | None, int] = {}
        self._programming: dict[int | None, int] = {}
        for delay in sorted(delays, key=lambda delay: delay.start):
            for client in delay.clients or (None,):
                if delay.length_ns >= _TIMEOUT_NS_MIN:
                    self._ordinary.setdefault(None if delay.may_affect_all else client, delay.start)
                if delay.length_ns >= _SHORT_DELAY_NS:
                    self._programming.setdefault(client, delay.start)

    def describe(self, call: Operation) -> str:
        """Return why no fault explains the call's exception."""
        if call.index in self._recovered:
            return "its client had recovered from the last fault"
        if self.spared(call):
            return "the faults had hit only followers that its client does not use"
        if self.first <= call.last_time:
            return "no fault was more than a short delay for this client"
        return "no fault had occurred"

    def spared(self, call: Operation) -> bool:
        """Return whether the history shows that all faults so far left the call's client and its node working."""
        tolerated = self._tolerated
        if tolerated.promises.connects_to != "assigned" or call.last_time >= self._only_faults_until:
            return False
        if call.last_time >= self._first_timeouts.get(self._client(call), FOREVER):
            return False
        faults = list(takewhile(lambda fault: fault.start <= call.last_time, tolerated.impacts.all))
        served = tolerated.unaffected_since(call, faults) if faults else None
        if served is None or served > call.invoke.time:
            return False
        return tolerated.next_served(call.node, call.invoke.time) <= call.last_time + SETTLE_NS

    def explains(self, call: Operation) -> bool:
        """Return whether an earlier fault can explain that the call raised, or could have if it did not."""
        if call.index in self._recovered:
            return self._recovered[call.index] and not _is_programming_error(call)
        if _is_programming_error(call):
            since, clients = self._programming, {self._client(call)}
        else:
            since, clients = self._ordinary, self._involved.on_key(call)
        return any(call.last_time >= since.get(client, FOREVER) for client in (None, *clients))


def _delay_ns(fault: Impact) -> int:
    """Return by how much a fault can have delayed a call; FOREVER if it does more than that."""
    if fault.kind not in DELAYING_FAULTS or fault.closes:
        return FOREVER
    if fault.lag < FOREVER:
        return fault.lag
    if traits(fault.kind).reach is Reach.REQUEST and fault.in_effect < FOREVER:
        return fault.end - fault.in_effect  # it began by waiting for its request
    return fault.end - fault.start


def _timed_out(call: Operation) -> bool:
    if call.reason is Reason.RAISED:
        return _TIMEOUT.search(call.error or "") is not None and not _is_programming_error(call)
    return call.outcome == "info" and call.reason in (Reason.TIMEOUT, Reason.NO_ANSWER, Reason.CANCELLED)


def _is_programming_error(call: Operation) -> bool:
    return call.reason is Reason.RAISED and _PROGRAMMING_ERROR.search(call.error or "") is not None


def _may_be_refusal(call: Operation) -> bool:
    value = call.completion.value if call.completion is not None else None
    return call.f == "acquire" and (value or {}).get(DECLARES_NONE) is True and not _is_programming_error(call)


def warnings(result: ClaimResult | None) -> Iterator[str]:
    """Yield a warning if the result left out acquires that may have been refusals."""
    if count := 0 if result is None else result.exempted.get(UNDECLARED_REFUSAL, 0):
        yield f"{UNDECLARED_REFUSAL} ({count:,} time{'s' * (count > 1)}), and {UNDECLARED_REFUSAL_REMEDY}"


def proper_calls(
    operations: Sequence[Operation], exemptions: Exemptions, *, with_retries: bool = False
) -> Iterator[tuple[int, int]]:
    """Yield the position of each call that is no misuse, and the time (ns) from which a stall could have upset it.

    An unknown outcome retires a process number, but not its client's grant. `with_retries` follows the client.
    """

    def caller(call: Operation) -> object:
        return exemptions.impacts.client(call) if with_retries else call.process, thread_of(call)

    holders = Holders(operations, exemptions.strict)
    for hold in holders.holds:
        grant = holders.grant(hold)
        lease_end, _ = hold._replace(given_up=NEVER).over(hold.asked)
        for call in holders.uses(hold):
            own = is_handed_over(call) or caller(call) == caller(grant)
            # A delay that merely could have ended the grant does not turn a programming error into a report of that.
            intact = exemptions.ended_by(grant, call.last_time) is None or _is_programming_error(call)
            alive = call.last_time + EARLY_NS < lease_end and intact
            if own and call.completion is not None and alive:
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


def _finding(call: Operation, narrator: FindingBuilder, cause: str) -> Finding:
    error = textwrap.shorten(call.error or "raised an exception", run_warnings.ERROR_LENGTH_MAX, placeholder=" ...")
    headline = f"key {call.key!r}: {call.f} failed although {cause}: {error}"
    remedy = "`refused` if it means that the lock is taken, or else in " if call.f == "acquire" else ""
    role = f"either this is a bug, or the adapter should list the exception in {remedy}`expected`"
    data = {"kind": "exception", "call": call.f}
    return narrator.finding(CLAIM, Verdict.INVALID, headline, [(call, role)], key=call.key, data=data)
