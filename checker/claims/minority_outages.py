"""Checks that a lock keeps working during the faults that it promises to survive. Part of `available`.

A fault exempts the calls that it overlaps. If the lock must serve through it (`checker.faults.tolerated_faults`), that
ends one recovery bound after the other servers have a leader. Independent servers have nothing to recover from, and get
the bound of `progress`. Then these are violations:

1. Acquires keep failing on keys without a known holder, and no acquire of any client is answered.
2. A key that is certainly free keeps being refused. That gets one more lease, for an entry that a lost server missed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import cache
from itertools import groupby

from checker.bounds import FAILURES_MIN, LONG_NS, SETTLE_NS
from checker.claims.possible_holds import Span, by_period, spans_of_key
from checker.error_reasons import Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import latest_expiry_ns
from checker.faults.fault_scope import FOREVER, Impact, nanoseconds
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.operations import is_answered, refused
from checker.options import Options
from checker.timeline import NANOSECONDS
from checker.verdict import Finding, Verdict

KIND = "minority-outage"
#: Outcomes that the workload or the testbed caused.
_STAGED = (Reason.STAGED, Reason.CANCELLED, Reason.STEPPED_DOWN, Reason.ABANDONED)


def findings(
    claim: str, history: History, narrator: FindingBuilder, time: DisturbedTime, options: Options
) -> Iterator[Finding]:
    """Yield a finding for each series of failed acquires that outlasted its exemption."""
    exemptions = time.exemptions
    # Without any grant, the adapter is probably wrong, which the coverage floor reports.
    if not exemptions.impacts.all or not any(call.outcome == "ok" for call in history.operations):
        return
    setting = "progress" if exemptions.tolerated.independent else "recovery"
    bound_ns = nanoseconds(options.progress_s_max if setting == "progress" else options.recovery_s_max)

    @cache
    def spans(key: str) -> IntervalIndex[Span]:
        return by_period(spans_of_key(history.by_key[key], time, options.late_s_max))

    def is_free(call: Operation) -> bool:
        holds = spans(call.key).overlapping(call.invoke.time, call.last_time)
        # Some libraries raise to refuse. But if each exception explained the next, they could go on for ever.
        rivals = [span for span in holds if span.by is not call and (refused(call) or span.by.outcome == "ok")]
        return len(rivals) < exemptions.promises.permits

    for failures in _series(history, bound_ns):
        lease_ns = latest_expiry_ns(exemptions.promises, failures[0].lease_ns) if refused(failures[0]) else 0
        limit_ns = bound_ns + (lease_ns if lease_ns < FOREVER else 0)
        if overdue := _overdue(failures, is_free, time, limit_ns):
            yield _finding(claim, *overdue, f"{bound_ns / NANOSECONDS:g} s (assumptions.{setting})", narrator)


def _series(history: History, bound_ns: int) -> Iterator[list[Operation]]:
    """Yield the errors in a row on all keys, and the refusals in a row on each, that lasted for the bound."""
    groups = [(history.operations, is_answered), *((calls, _is_no_refusal) for calls in history.by_key.values())]
    for calls, interrupts in groups:
        if calls[-1].last_time - calls[0].invoke.time < bound_ns:
            continue
        for interrupted, group in groupby(filter(_counts, calls), interrupts):
            failures = [] if interrupted else list(group)
            if failures and failures[-1].last_time - failures[0].invoke.time >= bound_ns:
                yield failures


def _is_no_refusal(call: Operation) -> bool:
    return not refused(call)


def _counts(call: Operation) -> bool:
    if call.f != "acquire" or call.completion is None:
        return False
    return call.reason not in _STAGED and "abandon_ms" not in call.value


def _overdue(
    failures: Sequence[Operation], is_free: Callable[[Operation], bool], time: DisturbedTime, limit_ns: int
) -> tuple[list[Operation], list[Impact]] | None:
    """Return the first failures that went on for `limit_ns` under tolerated faults, and those faults; else None."""
    tolerated = time.exemptions.tolerated
    streak: list[Operation] = []
    for call in failures:
        if not tolerated.must_serve(call, time.faults.during(call)) or not is_free(call):
            continue
        since = (streak[0] if streak else call).invoke.time - SETTLE_NS
        faults = time.faults.during(call, since)
        if streak and (call.invoke.time - streak[-1].last_time > LONG_NS or not tolerated.must_serve(call, faults)):
            streak, faults = [], time.faults.during(call)
        streak.append(call)
        if len(streak) < FAILURES_MIN or not time.faults.during(call):
            continue  # the other rules of `available` judge calls without a fault
        failovers = (done for fault in faults if (done := tolerated.failed_over_by(fault)) > fault.start)
        start = max([streak[0].invoke.time, *failovers])
        if start < call.last_time and time.running_ns(call, start, call.last_time) >= limit_ns:
            return streak, faults
    return None


def _finding(
    claim: str, calls: Sequence[Operation], faults: Sequence[Impact], limit: str, narrator: FindingBuilder
) -> Finding:
    first, last = calls[0], calls[-1]
    nodes = sorted({node for fault in faults for node in fault.nodes})
    headline = (
        f"key {last.key!r}: no acquire succeeded from {first.invoke.time / NANOSECONDS:.3f} s to"
        f" {last.last_time / NANOSECONDS:.3f} s, although a majority was up and the lock promises to survive the fault"
        f" of {', '.join(nodes)}; the limit is {limit}"
    )
    roles = [(first, "the first failure"), (last, f"failure number {len(calls):,}")]
    data = {"kind": KIND, "faulty_nodes": nodes}
    return narrator.finding(claim, Verdict.INVALID, headline, roles, key=last.key, data=data)
