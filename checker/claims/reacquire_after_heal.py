"""Checks that clients can use the lock again once the faults are healed. Part of `available` and of `recovery`.

1. In the final phase, a client that tries to acquire a key must succeed once all earlier grants have certainly ended.
2. A call must not hang on a healthy service. If a fault or the machine may explain a hang (`checker.claims.hangs`),
   the result is `unknown`: only the client's replacement was seen to work.

`checker.service` judges calls that keep failing. If no acquire or no release ever succeeded, the adapter is probably
wrong; the default minimums of `coverage` report that.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import takewhile

from checker.bounds import FREE_NS, GRACE_NS, LONG_LEASE_NS, SETTLE_NS
from checker.claims import hangs, waits
from checker.claims.possible_holds import Span, by_period, possible_spans, spans_of_key
from checker.error_reasons import EXPECTED, KILLED, Reason
from checker.explain.finding_messages import FindingBuilder
from checker.faults.disturbed_time import DisturbedTime
from checker.faults.exemptions import latest_expiry_ns
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.grouping import grouped
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.lock.grant_intervals import calls_by_grant, is_stray
from checker.operations import is_answered, refused, wait_end
from checker.options import Options
from checker.promises import Promises
from checker.run_warnings import is_hung
from checker.timeline import NANOSECONDS
from checker.verdict import ClaimResult, Finding, Verdict

#: Outcomes that the workload or the testbed caused.
_STAGED = (Reason.STAGED, Reason.CANCELLED, Reason.STEPPED_DOWN)


def patience_ns(promises: Promises, lease_ns: int) -> int:
    """Return how long (ns) a client must keep failing to acquire after healing before a key counts as stuck."""
    life = 0 if promises.lease == "never" else latest_expiry_ns(promises, lease_ns)
    return SETTLE_NS + life + GRACE_NS + FREE_NS + NANOSECONDS


def add(
    result: ClaimResult,
    claim: str,
    history: History,
    narrator: FindingBuilder,
    time: DisturbedTime,
    options: Options,
    keys: Iterable[str],
) -> ClaimResult:
    """Return `result` with at most one new finding per key, for a hung call or a stuck lock."""
    worked = {one.f for one in history.operations if one.outcome == "ok"}
    if "acquire" not in worked:
        return result
    # A known limit may yet excuse a key's earlier finding, which must then not have hidden a later one.
    excusable = bool(result.findings) and any(time.exemptions.to_all_state())
    reported = set() if excusable else {finding.key for finding in result.findings}
    exempted = Counter(result.exempted)
    findings = []
    for name in keys:
        if name not in reported and any(one.outcome != "ok" for one in history.by_key[name]):
            key = _Key(claim, history.by_key[name], narrator, time, options)
            # A hang on a key that does not recover is no problem of its own.
            found = list(key.unrecovered(exempted)) or list(key.hung())
            findings += sorted(found, key=_violations_first)[:1]
    plain = (one for one in history.operations if one.f == "release" and not one.value.get("raises"))
    if "release" not in worked and any(one.reason is Reason.RAISED for one in plain):
        findings = [replace(one, verdict=Verdict.UNKNOWN) for one in findings]
    verdict = Verdict.worst([result.verdict, *(one.verdict for one in findings)]) if findings else result.verdict
    findings = sorted([*result.findings, *findings], key=_violations_first)[: narrator.findings_max]
    return replace(result, verdict=verdict, findings=tuple(findings), exempted=dict(exempted))


def unserved_keys(history: History, final: int | None, *, only_granted: bool) -> Iterator[str]:
    """Yield the keys with an unsuccessful acquire after history position `final`.

    With `only_granted`, a key must also have a successful acquire after `final`.
    """
    for key, operations in history.by_key.items():
        served = {
            one.outcome == "ok" for one in operations if final is not None and one.index > final and one.f == "acquire"
        }
        if False in served and (True in served or not only_granted):
            yield key


class _Key:
    def __init__(
        self,
        claim: str,
        operations: Sequence[Operation],
        narrator: FindingBuilder,
        time: DisturbedTime,
        options: Options,
    ) -> None:
        self._claim = claim
        self._operations = operations
        self._narrator = narrator
        self._time = time
        self._exemptions = time.exemptions
        self._calm = time.faults
        self._scripted = options.plan is not None and options.plan.scripted
        self._bound_ns = nanoseconds(options.recovery_s_max)
        self._late_s_max = options.late_s_max

    @cached_property
    def _spans(self) -> Sequence[Span]:
        return spans_of_key(self._operations, self._time, self._late_s_max)

    def _acquires(self, after: int = -1) -> list[Operation]:
        return [one for one in self._operations if one.index > after and one.f == "acquire" and _counts(one)]

    def unrecovered(self, exempted: Counter[str]) -> Iterator[Finding]:
        """Yield a finding for each client that could not acquire the key in the final phase.

        Cases in which another client may rightly still hold the key are counted in `exempted` instead.
        """
        final = self._exemptions.timeline.final
        for calls in grouped(
            [] if final is None else self._acquires(after=final), self._exemptions.impacts.client
        ).values():
            granted = max((one.index for one in calls if one.outcome == "ok"), default=-1)
            attempts = [one for one in calls if one.index > granted]
            if not attempts or attempts[0].value.get("step") == waits.SERVICE_CHECK:
                continue
            first, last = attempts[0], attempts[-1]
            # Only the first failure may leave a grant behind, or a client could exempt itself for ever.
            own = {one.index for one in (*attempts[1:], last)}
            spans = [span for span in self._spans if span.by.index not in own and span.start <= last.last_time]
            holder = self._last_holder(spans)
            healed = [one.end + SETTLE_NS for one in self._calm.during(last, first.invoke.time - SETTLE_NS)]
            free = max(first.invoke.time, 0 if holder is None else holder.end, *healed)
            repeated = sum(refused(one) and one.invoke.time >= free for one in attempts) > 1
            stalled = (self._time.suspected_ns if repeated else self._time.stalled_ns)(last, free, last.last_time)
            headline = f"no acquire succeeded after healing, {_period(first, last)}"
            roles = [
                *([] if holder is None else [(holder.by, last_holder_role(holder.by))]),
                (last, "the last attempt"),
            ]
            if refused(last) and last.last_time - free - stalled >= FREE_NS:
                yield self._finding(Verdict.INVALID, "stuck", f"{headline}, although no client held the lock", roles)
            elif holder is not None and (release := self._left_it_held(holder, last)):
                headline += ": its last holder's release raised, although no fault had occurred"
                yield self._finding(Verdict.INVALID, "stuck", headline, [roles[0], (release, "raised"), roles[1]])
            elif holder is None or holder.end + FREE_NS < last.last_time:
                yield self._finding(Verdict.UNKNOWN, "unrecovered", f"{headline}: {last.error}", roles)
            elif self._outlasts_run(holder, last) or self._is_kept(first, last):
                exempted["key still held at the end"] += 1
            elif holder.end == FOREVER and (raised := self._still_raising()):  # a taken lock explains only refusals
                yield self._finding(Verdict.UNKNOWN, "unrecovered", f"{headline}: {raised.error}", roles)
            elif holder.end == FOREVER:
                headline += ": the lock never expires, and its holder died or could not release it"
                yield self._finding(Verdict.UNKNOWN, "held-forever", headline, roles)
            else:
                yield self._finding(
                    Verdict.UNKNOWN, "unrecovered", f"{headline}; a grant may not have expired yet", roles
                )

    def _still_raising(self) -> Operation | None:
        """Return an acquire that raised without a fault, and after which its client never got an answer."""
        for calls in grouped(self._acquires(), self._exemptions.impacts.client).values():
            for call in takewhile(_failed, reversed(calls)):
                if call.reason is Reason.RAISED and not self._calm.during(call):
                    return call
        return None

    def _left_it_held(self, holder: Span, last: Operation) -> Operation | None:
        """Return the holder's release, if it raised although no fault had reached it, and `last` still met the lock."""
        grant = holder.by
        outlived = holder.end == FOREVER or holder.end + FREE_NS < last.last_time
        if not outlived or not (refused(last) or last.reason is Reason.NO_ANSWER):
            return None
        met_fault = self._exemptions.clients.troubled_until(last) is not None
        if met_fault or self._exemptions.elections or grant.outcome != "ok":
            return None
        own = calls_by_grant(self._operations, ("release",))[grant.index]
        release = next((one for one in own if not is_stray(one, grant, own)), None)
        if release is None or release.completion is None or release.reason is not Reason.RAISED:
            return None
        starved = self._time.stalled_ns(release, grant.invoke.time, last.last_time) >= FREE_NS
        return None if starved or (release.completion.value or {}).get(EXPECTED) else release

    def _is_kept(self, first: Operation, last: Operation) -> bool:
        """Return whether known holders explain the attempt `last`, whatever became of their rivals' failed calls."""
        # The final phase may replace the holder's client after the attempt `first`, and records that as a release.
        earlier = [one for one in self._operations if one.index < last.index]
        earlier = [one for one in earlier if one.index < first.index or (one.f, one.error) != ("release", KILLED)]
        spans = possible_spans(earlier, self._exemptions, self._late_s_max)
        holder = self._last_holder([span for span in spans if span.kept and span.end < FOREVER])
        return holder is not None and self._outlasts_run(holder, last)

    def _outlasts_run(self, holder: Span, last: Operation) -> bool:
        """Return whether the workload meant the grant to be in force still when the attempt `last` ended."""
        if holder.end == FOREVER:
            return holder.kept
        running = holder.by.invoke.time + (holder.by.lease_ns or 0) > last.last_time
        return refused(last) and (
            holder.end - last.last_time > LONG_LEASE_NS or (self._scripted and holder.kept and running)
        )

    def hung(self) -> Iterator[Finding]:
        """Yield a finding for each call that hung while no fault was active and no other client held the key."""
        for call in filter(is_hung, self._operations):
            holds = self._holds_of_others.overlapping(call.invoke.time, call.last_time)
            holder = self._last_holder(holds) if call.f == "acquire" else None
            healed = [one.delivered + SETTLE_NS for one in self._calm.during(call)]
            since = max(wait_end(call), 0 if holder is None else holder.end, *healed)
            if self._time.running_ns(call, since, call.last_time) >= FREE_NS:
                free_s = (call.last_time - since) / NANOSECONDS
                headline = (
                    f"{call.f} hung {_period(call, call)}, and for the last {free_s:.1f} s"
                    " there was no fault or other holder; the client was replaced"
                )
                is_proven = hangs.is_unexplained(call, since, self._time, self._bound_ns)
                verdict = Verdict.INVALID if is_proven else Verdict.UNKNOWN
                finding = self._finding(verdict, hangs.HUNG, headline, [(call, "never returned")])
                yield replace(finding, data={**finding.data, "free_s": free_s})

    @cached_property
    def _holds_of_others(self) -> IntervalIndex[Span]:
        """Return the holds that can explain a hung call. Another hung call does not."""
        return by_period(span for span in self._spans if not is_hung(span.by))

    def _last_holder(self, spans: Sequence[Span]) -> Span | None:
        """Return the grant that must end before another client can acquire; None if a permit is still free."""
        permits = self._exemptions.promises.permits
        return sorted(spans, key=lambda span: span.end)[-permits] if len(spans) >= permits else None

    def _finding(self, verdict: Verdict, kind: str, headline: str, roles: list[tuple[Operation, str]]) -> Finding:
        key = roles[-1][0].key
        return self._narrator.finding(
            self._claim, verdict, f"key {key!r}: {headline}", roles, key=key, data={"kind": kind}
        )


def last_holder_role(acquire: Operation) -> str:
    """Return the phrase with which a finding describes the last acquire that may have held a key."""
    return "the last holder" if acquire.outcome == "ok" else "may have taken the lock without its client being told"


def _counts(call: Operation) -> bool:
    return call.completion is not None and call.reason not in _STAGED and "abandon_ms" not in call.value


def _failed(acquire: Operation) -> bool:
    return not is_answered(acquire)


def _period(first: Operation, last: Operation) -> str:
    return f"from {first.invoke.time / NANOSECONDS:.3f} s to {last.last_time / NANOSECONDS:.3f} s"


def _violations_first(finding: Finding) -> bool:
    return finding.verdict is not Verdict.INVALID
