"""Computes the longest period in which each grant may have held its key, which the liveness claims need.

- A grant lasts from the invoke of its acquire until its release is answered. Otherwise it lasts for its lifetime, plus
  a grace period, after its last acquire, renewal or attempted release. A lock that its client keeps alive lasts until
  that client stops doing so. A fixed lease is not extended by a release that returns `not-held` or has an unknown
  outcome. Nor does a `not-held` release extend a grant that was already reported as lost. Asking whether a running
  lease is still held may extend it, unless the answer is no. A renewal after the end of a fixed lease starts a new
  period, and does not explain the time in between.
- An acquire of unknown outcome may have been granted until it ended or its wait was over, and lasts one lifetime from
  then. If the lock never expires, it gets only the grace period: no client could ever release it. The same
  holds if it raised, and the lock lasts as long as its process, as a file lock does.
- A waiter that gave up holds nothing. A cancelled acquire must not leave a lock behind, even if its session stays
  alive.
- A refused acquire may occupy the key while a fault delays its client in the middle of the call: queue-based locks and
  Redlock first write an entry, and delete it on refusal. If the fault outlasts the call, the entry may too.
  If the call stays open well beyond its wait after a server's fault, the entry may stay for as long as that fault
  explains the open call (`checker.faults.open_calls`).
- An acquire that raised during a fault may be delivered after it. Even if the exception is declared to have no effect,
  the service needs a moment to take back a grant that nobody is waiting for.
- A witness's call that failed, or its last refusal, may have left an entry. Its process is then ended, so the entry
  lasts for one lifetime.
- A client holds nothing while it has been silent for longer than a lifetime (`checker.faults.silent_holders`).
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

from checker.bounds import GRACE_NS, SETTLE_NS
from checker.error_reasons import Reason
from checker.faults import open_calls
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import Exemptions, latest_expiry_ns
from checker.faults.fault_scope import CLOCKS, FOREVER
from checker.intervals import Interval, IntervalIndex
from checker.lock.grant_intervals import calls_by_grant, is_stray
from checker.operations import LOST, Operation, confirms_hold, refused, wait_end
from checker.timeline import NANOSECONDS
from checker.witness_calls import Answer


class Span(NamedTuple):
    """The period (ns) in which the acquire `by` may have held its key. `kept` is set if it was never released."""

    start: int
    end: int
    by: Operation
    kept: bool = False


def by_period(spans: Iterable[Span]) -> IntervalIndex[Span]:
    return IntervalIndex(spans, lambda span: (span.start, span.end))


def spans_of_key(operations: Sequence[Operation], time: DisturbedTime, late_s_max: float | None) -> Sequence[Span]:
    """Return `possible_spans` for all operations of one key. The rules share one computation."""
    name = "spans", operations[0].key, late_s_max
    return time.once(name, lambda: possible_spans(operations, time.exemptions, late_s_max))


def possible_spans(operations: Sequence[Operation], exemptions: Exemptions, late_s_max: float | None) -> list[Span]:
    """Return the periods in which each possibly granted acquire may have held the key, in order of their start."""
    spans = (*_spans(operations, exemptions, late_s_max), *_of_witnesses(operations, exemptions))
    return sorted(spans, key=lambda span: span.start)


def _of_witnesses(operations: Sequence[Operation], exemptions: Exemptions) -> Iterator[Span]:
    """Yield the periods in which witnesses may have held the key, each under the acquire that preceded it."""
    calls = exemptions.timeline.witnessed_by_key.get(operations[0].key, ()) if operations else ()
    acquires = [operation for operation in operations if operation.f == "acquire"]
    for call, following in zip_longest(calls, calls[1:]):
        earlier = bisect_right(acquires, call.began, key=lambda acquire: acquire.invoke.time)
        if not earlier:
            continue
        acquire, end = acquires[earlier - 1], call.ended
        if call.answer is Answer.ERROR or (following is None and call.f == "acquire"):
            life = latest_expiry_ns(exemptions.promises, acquire.lease_ns) + GRACE_NS
            end = exemptions.expires_by(acquire, exemptions.impacts.delivered_by(acquire, end), life)
        yield Span(call.began, end, acquire)


def _spans(operations: Sequence[Operation], exemptions: Exemptions, late_s_max: float | None) -> Iterator[Span]:
    grace_ns = GRACE_NS if late_s_max is None else round(late_s_max * NANOSECONDS)
    used = calls_by_grant(operations)
    taken_until = 0
    for acquire in operations:
        if acquire.f != "acquire":
            continue
        if acquire.outcome == "fail" or refused(acquire):
            spans = [*_interrupted(acquire, exemptions), *_held_up(acquire, exemptions)]
            spans += _delivered_late(acquire, exemptions, grace_ns)
        else:
            if acquire.outcome == "ok":
                spans = list(_periods(acquire, used[acquire.index], exemptions, grace_ns))
            else:
                spans = [_of_unknown_outcome(acquire, taken_until, exemptions, grace_ns)]
            taken_until = max(taken_until, spans[-1].end)
        calls = [acquire, *used.get(acquire.index, ())]
        for span in spans:
            yield from _without(span, exemptions.silent.expired(calls, span.end, grace_ns))


def _without(span: Span, periods: Iterable[Interval]) -> Iterator[Span]:
    """Yield the parts of the span that lie outside the periods."""
    for start, end in sorted(periods):
        if span.start < start:
            yield span._replace(end=min(start, span.end))
        if span.end <= end:
            return
        span = span._replace(start=max(span.start, end))
    yield span


def _of_unknown_outcome(acquire: Operation, taken_until: int, exemptions: Exemptions, grace_ns: int) -> Span:
    """Return the span of an acquire that may have been granted. Earlier ones may hold the key until `taken_until`."""
    if acquire.completion is None:
        return Span(acquire.invoke.time, FOREVER, acquire, kept=True)
    if _must_leave_nothing(acquire, exemptions):
        granted_by, life_ns = acquire.last_time, 0
    else:
        granted_by = max(acquire.last_time, min(taken_until, wait_end(acquire)))
        life_ns = latest_expiry_ns(exemptions.promises, acquire.lease_ns)
    return Span(acquire.invoke.time, exemptions.expires_by(acquire, granted_by, life_ns + grace_ns), acquire)


def _must_leave_nothing(acquire: Operation, exemptions: Exemptions) -> bool:
    """Return whether nothing would ever end a grant that this acquire had left behind."""
    if exemptions.promises.lease == "never":
        return True
    if acquire.reason is Reason.CANCELLED:
        return exemptions.promises.lease == "session"
    return exemptions.ends_with_process and acquire.reason is Reason.RAISED


def _interrupted(acquire: Operation, exemptions: Exemptions) -> Iterator[Span]:
    assert acquire.completion is not None
    start, end = acquire.invoke.time, acquire.completion.time
    felt = exemptions.impacts.affecting(acquire, start, end)
    if healed := [one.end for one in felt if one.clients is not None and one.kind not in CLOCKS and start <= one.start]:
        settled = max(healed) + SETTLE_NS
        yield Span(start, settled if max(healed) > end else min(end, settled), acquire)


def _held_up(acquire: Operation, exemptions: Exemptions) -> Iterator[Span]:
    since, end = wait_end(acquire), acquire.last_time
    if not refused(acquire) or end - since < SETTLE_NS:
        return
    felt = exemptions.impacts.affecting(acquire, acquire.invoke.time, end)
    faults = [fault for fault in felt if fault.clients is None and fault.kind not in CLOCKS]
    if not any(fault.end + SETTLE_NS < end for fault in faults):
        return  # the fault itself exempts the other calls of that time
    for start, recovered in open_calls.explained(acquire, faults, exemptions):
        if recovered > since:
            yield Span(max(since, start), min(end, recovered), acquire)


def _delivered_late(acquire: Operation, exemptions: Exemptions, grace_ns: int) -> Iterator[Span]:
    if acquire.reason is not Reason.RAISED:
        return
    start, end = acquire.invoke.time, acquire.last_time
    faults = exemptions.impacts.affecting(acquire, end, end)
    holding = (
        fault for fault in faults if fault.kind not in CLOCKS and not exemptions.tolerated.spares(acquire, fault)
    )
    if delivered := [fault.delivered for fault in holding]:
        yield Span(start, min(FOREVER, max(delivered) + SETTLE_NS + grace_ns), acquire)


def _periods(grant: Operation, own: Sequence[Operation], exemptions: Exemptions, grace_ns: int) -> Iterator[Span]:
    """Yield the span of a grant, in several parts if its fixed lease ended before a renewal."""
    rest = _granted(grant, own, exemptions, grace_ns)
    renewed = grant.last_time
    for place, call in enumerate(own if exemptions.promises.lease == "ends" else ()):
        if call.f != "renew":
            continue
        if call.invoke.time - renewed > (grant.lease_ns or FOREVER):
            lapsed = _granted(grant, own[:place], exemptions, grace_ns)
            if lapsed.end < call.invoke.time <= rest.end:
                yield lapsed._replace(start=rest.start)
                rest = rest._replace(start=call.invoke.time)
        renewed = call.last_time
    yield rest


def _granted(grant: Operation, own: Sequence[Operation], exemptions: Exemptions, grace_ns: int) -> Span:
    promises, start = exemptions.promises, grant.invoke.time
    last, kept, gone = grant, True, FOREVER
    for one in own:
        if is_stray(one, grant, own):
            continue
        if one.f == "release" and (one.outcome == "ok" or one.error == "not-held"):
            if one.outcome == "ok" or (promises.lease != "ends" and last.f != LOST):
                return Span(start, one.last_time, grant)
            kept, gone = False, one.last_time
            break
        reported_lost = one.f == LOST and one.outcome == "ok" and promises.lease in ("renewed", "session")
        if one.f in ("release", "renew") or reported_lost:
            kept = one.f == "renew"
            if kept or promises.lease != "ends":
                last = one
    if last.completion is None or (kept and promises.lease != "ends"):
        return Span(start, gone, grant, kept=gone == FOREVER)
    lease_ns = None if grant.lease_ns is None else max(one.lease_ns or 0 for one in (grant, *own))
    life = latest_expiry_ns(promises, lease_ns) + grace_ns
    calls = [one for one in own if one.f == "renew" and one.outcome == "info"]
    end = max(exemptions.expires_by(one, last.completion.time, life) for one in (last, *calls))
    for one in own if promises.lease == "ends" else ():
        if one.f == LOST and one.invoke.time < end and (confirms_hold(one) or one.outcome == "info"):
            end = max(end, exemptions.expires_by(one, one.last_time, life))
    return Span(start, min(end, gone), grant, kept)
