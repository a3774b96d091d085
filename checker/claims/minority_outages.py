"""Checks that a lock keeps working during the faults that it promises to survive. Part of `available`.

A fault exempts the calls that it overlaps. If the lock must serve through it (`checker.faults.tolerated_faults`), that
ends one recovery bound after the other servers have a leader. Independent servers have nothing to recover from, and get
the bound of `progress`. Then these are violations:

1. One kind of call keeps failing, for all clients or for one that cannot have chosen a faulty server. Acquires count on
   keys without a known holder, and other calls on grants that are in force.
2. A key that is certainly free keeps being refused, or all new keys are. That gets one more lease, for an entry that a
   lost server missed, and the size of a follower's clock shift.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache
from itertools import groupby

from checker.bounds import FAILURES_MIN, SETTLE_NS
from checker.claims.possible_holds import Span, by_period, spans_of_key
from checker.claims.unexpected_exceptions import proper_calls
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import latest_expiry_ns
from checker.faults.fault_scope import FOREVER, Impact, nanoseconds
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.operations import LOST, refused
from checker.options import Options
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Verdict

KIND = "minority-outage"
#: Outcomes that the workload or the testbed caused.
_STAGED = (Reason.STAGED, Reason.CANCELLED, Reason.STEPPED_DOWN, Reason.ABANDONED)


def findings(
    claim: str, history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options
) -> Iterator[Finding]:
    """Yield a finding for the first series of errors, and for each of refusals, that outlasted its exemption."""
    exemptions = time.exemptions
    if not exemptions.impacts.all:
        return
    setting = "progress" if exemptions.tolerated.independent else "recovery"
    bound_ns = nanoseconds(options.progress_s_max if setting == "progress" else options.recovery_s_max)

    @cache
    def spans(key: str) -> IntervalIndex[Span]:
        return by_period(spans_of_key(history.by_key[key], time, options.late_s_max))

    @cache
    def proper(key: str) -> dict[int, int]:
        return dict(proper_calls(history.by_key[key], exemptions, with_retries=True))

    def must_succeed(call: Operation) -> bool:
        if call.f != "acquire":
            return call.index in proper(call.key)
        holds = spans(call.key).overlapping(call.invoke.time, call.last_time)
        # Some libraries raise to refuse. But if each exception explained the next, they could go on for ever.
        rivals = [span for span in holds if span.by is not call and (refused(call) or span.by.outcome == "ok")]
        return len(rivals) < exemptions.promises.permits

    limit = f"{bound_ns / NANOSECONDS:g} s (assumptions.{setting})"
    for errors in _series(_by_caller(history, time), _is_error, bound_ns):
        if overdue := _overdue(list(filter(must_succeed, errors)), time, bound_ns):
            yield _finding(claim, *overdue, limit, narrator)
            break
    lasting = (calls for calls in history.by_key.values() if _lasts(calls, bound_ns))
    by_key = ([call for call in calls if call.f == "acquire"] for calls in lasting)
    fresh = [call for call in history.operations if call.f == "acquire" and history.by_key[call.key][0] is call]
    for refusals in _series(_series([*by_key, fresh], refused, bound_ns), must_succeed, bound_ns):
        lease_ns = latest_expiry_ns(exemptions.promises, refusals[0].lease_ns)
        if overdue := _overdue(refusals, time, bound_ns + (lease_ns if lease_ns < FOREVER else 0)):
            yield _finding(claim, *overdue, limit, narrator)


def _by_caller(history: History, time: DisturbedTime) -> Iterator[list[Operation]]:
    """Yield the calls of each kind that ever worked, of all clients together and then of each."""
    exemptions = time.exemptions
    roams = exemptions.promises.connects_to == "any" and not exemptions.tolerated.independent
    for name in ("acquire", "release", "renew", LOST):
        calls = [call for call in history.operations if call.f == name]
        if all(map(_is_error, calls)):  # the adapter is probably wrong, which other rules report
            continue
        yield calls
        if not roams:
            client = exemptions.impacts.client
            yield from (list(own) for _, own in groupby(sorted(calls, key=client), client))


def _series(
    groups: Iterable[Sequence[Operation]], matches: Callable[[Operation], bool], bound_ns: int
) -> Iterator[list[Operation]]:
    """Yield the matching calls in a row of each group, if they lasted for the bound."""
    for calls in groups:
        for matched, group in groupby(calls, matches):
            if matched and _lasts(series := list(filter(_counts, group)), bound_ns):
                yield series


def _lasts(calls: Sequence[Operation], bound_ns: int) -> bool:
    return len(calls) >= FAILURES_MIN and calls[-1].last_time - calls[0].invoke.time >= bound_ns


def _is_error(call: Operation) -> bool:
    return call.outcome != "ok" and not refused(call) and call.reason is not Reason.NOT_HELD


def _counts(call: Operation) -> bool:
    return call.completion is not None and call.reason not in _STAGED and "abandon_ms" not in call.value


def _overdue(
    failures: Sequence[Operation], time: DisturbedTime, limit_ns: int
) -> tuple[list[Operation], list[Impact]] | None:
    """Return the first failures that went on for `limit_ns` under tolerated faults, and those faults; else None."""
    tolerated = time.exemptions.tolerated
    streak: list[Operation] = []
    for call in failures:
        if not tolerated.must_serve(call, time.faults.during(call)):
            continue
        since = (streak[0] if streak else call).invoke.time - SETTLE_NS
        faults = time.faults.during(call, since)
        paused = bool(streak) and 2 * (call.invoke.time - streak[-1].last_time) > limit_ns
        if paused or not tolerated.must_serve(call, faults):
            streak, faults = [], time.faults.during(call)
        streak.append(call)
        if len(streak) < FAILURES_MIN or not time.faults.during(call):
            continue  # the other rules of `available` judge calls without a fault
        failovers = (done for fault in faults if (done := tolerated.failed_over_by(fault)) > fault.start)
        shifts = (fault for fault in faults if tolerated.is_followers_shift(fault))
        start = max([streak[0].invoke.time, *failovers])
        start += sum(shift.lag for shift in shifts if not tolerated.is_ignored_clock(shift))
        if start < call.last_time and time.running_ns(call, start, call.last_time) >= limit_ns:
            return streak, faults
    return None


def _finding(
    claim: str, calls: Sequence[Operation], faults: Sequence[Impact], limit: str, narrator: FindingBuilder
) -> Finding:
    first, last = calls[0], calls[-1]
    name = "check of a held lock" if last.f == LOST else last.f
    nodes = sorted({node for fault in faults for node in fault.nodes})
    headline = (
        f"key {last.key!r}: no {name} succeeded from {first.invoke.time / NANOSECONDS:.3f} s to"
        f" {last.last_time / NANOSECONDS:.3f} s, although a majority was up and the lock promises to survive the fault"
        f" of {', '.join(nodes)}; the limit is {limit}"
    )
    roles = [(first, "the first failure"), (last, f"failure number {len(calls):,}")]
    data = {"kind": KIND, "faulty_nodes": nodes}
    return narrator.finding(claim, Verdict.INVALID, headline, roles, key=last.key, data=data)
