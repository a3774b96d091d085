"""Applies the table of `checker.faults.known_limits` to the findings of a history.

A fault destroys only what exists before it is over, and shows only after it has begun. So a finding is excused only if
its calls reach into the fault's period from both sides, and its symptom's own rule holds. The claims list all their
findings for this, and are cut afterwards, so that excused ones cannot crowd out a violation.

Most lost grants never become findings: `checker.faults.exemptions` shortens those grants beforehand. The exception is a
server's clock jump. `checker.claims.node_exits` applies the rows about exits.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from typing import Any, NamedTuple

from checker.bounds import FREE_NS, GRACE_NS, OVERRUN_NS
from checker.claims import fencing, leases
from checker.claims.catalog import CATALOG
from checker.faults.exemptions import Exemptions, latest_expiry_ns
from checker.faults.fault_scope import FOREVER, nanoseconds
from checker.faults.known_limits import LEFTOVER, LIMITS, SERVER_CLOCK, Symptom
from checker.faults.rules import Rule
from checker.faults.threats import NO_EXPIRY, OTHER_CLOCK, Threat, doubted
from checker.history import History, Operation
from checker.intervals import IntervalIndex
from checker.lock.precedence import token_of
from checker.options import Options
from checker.verdict import ClaimResult, Finding, Verdict

#: The symptom that a finding is, by its claim and its kind. None stands for any kind.
_SYMPTOMS = {(name, kind): symptom for name, claim in CATALOG.items() for kind, symptom in claim.symptoms.items()}


class _Sign(NamedTuple):
    """What a finding of `claim` shows, or would show. Its `calls` are in the order of their invocation."""

    symptom: Symptom
    claim: str
    data: Mapping[str, Any]
    calls: Sequence[Operation]


class Excuses:
    """The known limits that the faults of one history bring into play. A lock without declared promises has none."""

    def __init__(self, history: History, exemptions: Exemptions, options: Options) -> None:
        self._history = history
        self._exemptions = exemptions
        self._promises = exemptions.promises
        self._tokens_span_keys = options.tokens_span_keys
        threats = [] if options.promises is None else list(exemptions.to_all_state())
        self._threats = IntervalIndex(threats, lambda threat: (threat.start, threat.end))
        #: Whether any finding can be excused.
        self.possible = bool(threats) or self._promises.lease == "never"

    def apply(self, result: ClaimResult) -> ClaimResult:
        """Return the result with the findings that a limit explains moved to `excused`. It must list all findings."""
        threats = [self._explanation(finding) for finding in result.findings] if self.possible else []
        if not any(threats):
            return result
        kept = []
        excused = list(result.excused)
        exempted = Counter(result.exempted)
        for finding, threat in zip(result.findings, threats, strict=True):
            if threat is None:
                kept.append(finding)
            elif threat.doubt is not None:
                kept.append(doubted(finding, threat.doubt))
            else:
                excused.append(threat.excuse(finding.message.partition("\n")[0], self._calls(finding)))
                exempted[threat.reason] += 1
        numbers = dict(result.numbers)
        if "violations" in numbers:
            numbers["violations"] = sum(finding.verdict is Verdict.INVALID for finding in kept)
        verdict = Verdict.worst(finding.verdict for finding in kept)
        judged = replace(result, verdict=verdict, findings=tuple(kept), numbers=numbers)
        return replace(judged, exempted=dict(exempted), excused=tuple(excused))

    def _explanation(self, finding: Finding) -> Threat | None:
        """Return the fault that explains a finding, if possible one that is not in doubt; None if there is none."""
        if not finding.operations:
            return None
        kind = finding.data.get("kind")
        if kind == "held-forever" and self._promises.lease == "never":
            since = nanoseconds(finding.operations[0].invoked_s)
            faults = self._exemptions.impacts.affecting(self._calls(finding)[0], since)
            return Threat(since, FOREVER, LEFTOVER, rule=Rule.NO_EXPIRY, fault=faults[0].name if faults else "")
        symptom = _SYMPTOMS.get((finding.claim, kind)) or _SYMPTOMS.get((finding.claim, None))
        if symptom is None:
            return None
        calls = self._calls(finding)
        since = calls[0].invoke.time
        if symptom is Symptom.STALE_TOKEN:
            since = self._contradicted[calls[-1].index]
        elif symptom is Symptom.LINGERING_GRANT:
            since = self._first_possible_holder(calls[0]).invoke.time
        return self._explaining(_Sign(symptom, finding.claim, finding.data, calls), since, self._exemptions)

    def of_lost_grant(self, calls: Sequence[Operation], exemptions: Exemptions) -> Threat | None:
        """Return the fault that would explain a second holder. `calls` are the two acquires, in their order."""
        return self._explaining(_Sign(Symptom.LOST_GRANT, "", {}, calls), calls[0].invoke.time, exemptions)

    def of_stale_token(self, previous: Operation, grant: Operation) -> Threat | None:
        """Return the fault that would explain a grant whose token is not above that of the previous one."""
        sign = _Sign(Symptom.STALE_TOKEN, "", {}, (previous, grant))
        return self._explaining(sign, previous.invoke.time, self._exemptions)

    def of_wrong_answer(self, calls: Sequence[Operation]) -> Threat | None:
        """Return the fault that would explain why a holder was told that it held a lock that it had lost."""
        calls = sorted(calls, key=_index)
        return self._explaining(_Sign(Symptom.WRONG_ANSWER, "", {}, calls), calls[0].invoke.time, self._exemptions)

    def _explaining(self, sign: _Sign, since: int, exemptions: Exemptions) -> Threat | None:
        symptom, calls = sign.symptom, sign.calls
        doubtful = None
        # The latest fault explains for the longest.
        for fault in self._threats.latest_first(since, max(call.last_time for call in calls)):
            if symptom not in LIMITS[fault.reason].symptoms or not self._still_explains(fault, symptom, calls):
                continue
            threat = _by_clock(fault, sign, exemptions) if fault.reason == SERVER_CLOCK else fault
            if threat is None:
                continue
            if symptom is Symptom.LINGERING_GRANT and self._promises.lease == "never":
                return threat._replace(doubt=NO_EXPIRY)  # as a limit, it would never end
            if threat.doubt is None:
                return threat
            doubtful = threat
        return doubtful

    def _still_explains(self, threat: Threat, symptom: Symptom, calls: Sequence[Operation]) -> bool:
        if symptom is Symptom.LOST_GRANT:
            # `Exemptions` has judged all other losses, and would have shortened the grant.
            return threat.reason == SERVER_CLOCK
        life = latest_expiry_ns(self._promises, calls[0].lease_ns)
        if symptom is Symptom.WRONG_ANSWER:
            return calls[-1].invoke.time <= threat.end + (life if life < FOREVER else self._exemptions.recovery_ns)
        if symptom is Symptom.LINGERING_GRANT:
            expired = self._exemptions.expires_by(calls[0], max(threat.end, threat.resumed), life)
            serves = self._last_grant >= min(threat.end, calls[-1].last_time)
            # A lease that began under a shifted clock lasts for the whole shift, and may be on the run's only key.
            holder = calls[0]
            stretched = threat.reason == SERVER_CLOCK and holder.outcome == "ok" and holder.last_time >= threat.start
            return (serves or stretched) and self._unserved_until(calls[-1]) <= expired + GRACE_NS + FREE_NS
        return True

    def _calls(self, finding: Finding) -> list[Operation]:
        """Return the calls that a finding cites, in the order of their invocation."""
        operations = self._history.operations
        indexes = sorted(cited.index for cited in finding.operations)
        return [operations[bisect_left(operations, index, key=_index)] for index in indexes]

    @cached_property
    def _last_grant(self) -> int:
        """When (ns) the service last granted a lock."""
        acquires = (call for call in self._history.operations if call.f == "acquire")
        return max((call.last_time for call in acquires if call.outcome == "ok"), default=-1)

    def _first_possible_holder(self, cited: Operation) -> Operation:
        """Return the earliest acquire that may have kept a key taken, where a finding cites the latest.

        An acquire of unknown outcome may have been refused, so it does not show that the earlier ones had ended.
        """
        first = cited
        calls = self._history.by_key[cited.key]
        for place in reversed(range(bisect_left(calls, cited.index, key=_index))):
            if (first.f, first.outcome) != ("acquire", "info"):
                break
            if calls[place].f == "acquire" and calls[place].outcome != "fail":
                first = calls[place]
        return first

    def _unserved_until(self, unserved: Operation) -> int:
        """Return until when (ns) clients kept failing to acquire the key. A finding cites only the first failure."""
        calls = self._history.by_key[unserved.key]
        until = unserved.last_time
        for place in range(bisect_left(calls, unserved.index, key=_index), len(calls)):
            if calls[place].f == "acquire":
                if calls[place].outcome == "ok":
                    break
                until = max(until, calls[place].last_time)
        return until

    @cached_property
    def _contradicted(self) -> dict[int, int]:
        """By the position of a grant with a stale token: when (ns) the latest grant that it contradicts was requested.

        A finding cites the largest token instead, which is from before the fault for as long as a counter catches up.
        """
        groups = fencing.token_groups(self._history, tokens_span_keys=self._tokens_span_keys)
        return {index: time for grants in groups for index, time in _contradictions(grants)}


def _by_clock(threat: Threat, sign: _Sign, exemptions: Exemptions) -> Threat | None:
    """Return a clock jump if one of its size and direction, on its servers, can produce the finding; else None."""
    symptom, calls = sign.symptom, sign.calls
    if symptom is Symptom.LINGERING_GRANT:
        return threat  # its end has allowed for the size
    ended_early = sign.claim == leases.CLAIM and "late_s" not in sign.data
    if ended_early or (symptom is Symptom.LOST_GRANT and not sign.data.get("stale_token")):
        return exemptions.ended_by_clock(threat, calls)
    last = max(call.last_time for call in calls)
    shifts = exemptions.shifts.overlapping(min(threat.start, calls[0].invoke.time), last)
    mistimed_ns = nanoseconds(abs(sign.data.get("late_s") or 0))
    if mistimed_ns > OVERRUN_NS + sum(shift.size_ns for shift in shifts):
        return None
    involved = exemptions.involved(calls)
    if involved is None or any(shift.nodes & involved for shift in shifts):
        return threat
    # Another server can only have ended a lease, and with it the lock's record.
    ended = any(shift.can_shorten(last, last, involved) for shift in shifts)
    return threat._replace(doubt=OTHER_CLOCK) if ended else None


def _contradictions(grants: Sequence[Operation]) -> Iterator[tuple[int, int]]:
    unanswered = sorted(grants, key=lambda grant: -grant.end)
    # The answered grants whose token no later answer has reached, so their tokens fall.
    peaks: list[Operation] = []
    owners: dict[int, Operation] = {}
    for grant in grants:
        while unanswered[-1].end < grant.index:  # the grant itself stays in the list
            answered = unanswered.pop()
            while peaks and token_of(peaks[-1]) <= token_of(answered):
                peaks.pop()
            peaks.append(answered)
        token = token_of(grant)
        rivals = [owners[token]] if token in owners else []
        if larger := bisect_right(peaks, -token, key=lambda peak: -token_of(peak)):
            rivals.append(peaks[larger - 1])
        owners[token] = grant
        if rivals:
            yield grant.index, max(rival.invoke.time for rival in rivals)


def _index(call: Operation) -> int:
    return call.index
