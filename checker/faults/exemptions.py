"""Decides, for all claims, when a fault can have ended a grant or kept it alive. See `fencepost docs checker`.

A fault exempts a grant only if it could have ended it under the lock's promises:

1. *Reach.* It destroyed state that the lock does not promise to keep. Or the lock depends on a live client, and the
   fault reached the holder, the holder's server, the leader or a quorum.
2. *Size.* It closed the connection of a session, or it lasted for a quarter of the lease or session timeout.
3. *Order.* It was not over before the lock was granted. A fault during the wait does not exempt the grant.
4. *Bound.* The loss followed within the lease or session timeout. A history shows a loss only when a client next asks
   for the lock, so a later sign of it is accepted if the fault was sure to end the grant. A grant that was seen alive
   after the bound has survived the fault.

An explanation that is possible but lacks evidence, such as CPU starvation, is a *doubt*. What only a doubt explains is
`unknown`.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from checker.bounds import DETECTION_NS, SETTLE_NS
from checker.error_reasons import Reason
from checker.faults.fault_scope import CLOCKS, FOREVER, Impact, Impacts, nanoseconds
from checker.lock.grant_intervals import LeaseTerms, calls_by_grant
from checker.lock.token_order_exclusion import NEVER, Moment
from checker.operations import LOST, OPEN, Operation
from checker.promises import EVERYTHING, Promises
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Fault, Finding, Verdict

#: The assumption about lease clocks, as faults name it.
CLOCK_ERROR = "clock_error"
#: Libraries renew a lease or a session with at least this share of it left.
RENEWED_WITH_LEFT = 0.25
#: How long a session may outlive its client unless the lock declares `session_timeout_s`.
SESSION_NS = 30 * NANOSECONDS

#: The exemptions that the promise `survives` removes.
RESTART, FAILOVER, SERVER_LOSS = "server restart", "failover", "loss of a server"
STATE_LOSSES = frozenset({RESTART, FAILOVER, SERVER_LOSS})

#: The kinds of doubt, as `data["kind"]` of a finding.
STARVATION, LATE_LOSS, SHORT_SESSION, OTHER_SERVER = "cpu-starvation", "late-loss", "session-timeout", "other-server"
SLOW_REQUESTS = "slow-requests"
UNCERTAIN_CAUSES = {
    STARVATION: "only CPU starvation could explain this result; repeat the run on a less busy machine",
    LATE_LOSS: "an earlier fault may have ended the grant, but the history does not show that it did",
    SHORT_SESSION: "a fault explains the lost lock only if the session timeout is shorter than the lease; declare the"
    " promise session_timeout_s",
    OTHER_SERVER: "a fault explains the lost lock only if the holder was not connected to its assigned server",
    SLOW_REQUESTS: "the call's requests were slow, which may explain this; repeat the test on a less busy machine",
}


class Threat(NamedTuple):
    """A fault or other event that may end a grant at some time from `start` to `end` (ns).

    If `sure` is set, it certainly ends the grants that it affects. `doubt`, if set, says why it is unproven as a cause.
    """

    start: int
    end: int
    reason: str
    sure: bool = False
    doubt: str | None = None


def lifetime_ns(promises: Promises, lease_ns: int | None) -> int:
    """Return how long (ns) a grant may last once its client stops renewing its lease or session."""
    if promises.lease == "session":
        declared = promises.session_timeout_s
        return SESSION_NS if declared is None else nanoseconds(declared)
    if promises.lease == "renewed":
        return lease_ns or SESSION_NS
    return FOREVER if promises.lease == "never" or lease_ns is None else lease_ns


def latest_expiry_ns(promises: Promises, lease_ns: int | None) -> int:
    """Return `lifetime_ns`, extended for a server that ends leases late."""
    life = lifetime_ns(promises, lease_ns)
    return life if promises.expiry_factor is None else min(FOREVER, round(life * promises.expiry_factor))


def declaration(reason: str, promises: Promises) -> str:
    """Return the declaration that exempts an overlap for `reason`: "the system redis declares survives: []"."""
    if reason in STATE_LOSSES:
        return f"{promises.declared_by or 'the lock'} declares survives: [{', '.join(promises.survives)}]"
    return f"the lock declares lease: {promises.lease}"


def broken_assumption(timeline: Timeline, start: int, end: int) -> Fault | None:
    """Return a clock fault that can have made a lease expire early between the history positions `start` and `end`.

    Return None if there is none.
    """
    for fault in timeline.active(start, end):
        if CLOCK_ERROR in fault.breaks and not (fault.slows and (fault.healing is None or end < fault.healing)):
            return fault
    return None


class Exemptions:
    """Decides which grants of a history a fault may have ended without breaking the lock's promises.

    `terms` and `strict` both say how long a grant must last. `terms` allows for such faults, including unproven causes
    such as CPU starvation; `strict` does not. `abandons` is set if the workload has holders that never release.
    """

    def __init__(
        self,
        promises: Promises,
        clock_error: float,
        timeline: Timeline,
        operations: Sequence[Operation],
        *,
        abandons: bool = False,
    ) -> None:
        self.promises = promises
        self.timeline = timeline
        self._operations = operations
        self._connected = promises.lease in ("renewed", "session")
        self._by_client: dict[tuple[int, str | None, int | None], list[Threat]] = {}
        self._by_grant: dict[int, list[Threat]] = {}
        nests_until = 0 if abandons else OPEN if timeline.final is None else timeline.final
        self.terms = self.strict = LeaseTerms(clock_error, promises.lease != "ends", nests_until=nests_until)
        if self._connected or set(promises.survives) != set(EVERYTHING):
            self.terms = self._terms(UNCERTAIN_CAUSES)

    @cached_property
    def impacts(self) -> Impacts:
        return Impacts(self.timeline, self._operations)

    def judge(self, check: Callable[[LeaseTerms], ClaimResult]) -> ClaimResult:
        """Return the result of `check`, downgraded to `unknown` if it is valid only by an unproven exemption."""
        result = check(self.terms)
        if result.verdict is not Verdict.VALID:
            return result
        raised = {threat.doubt for threats in self._by_grant.values() for threat in threats}
        left = [doubt for doubt in UNCERTAIN_CAUSES if doubt in raised]
        while left:
            doubt = left.pop()
            without = check(self._terms(left))
            if without.verdict is Verdict.INVALID:
                findings = tuple(doubted(finding, doubt) for finding in without.findings)
                return replace(result, verdict=Verdict.UNKNOWN, findings=findings)
        return result

    def reason(self, grant: Operation, by: int) -> str | None:
        """Return why a fault may have ended the grant by the time `by` (ns); None if none can have."""
        return next((one.reason for one in self._of(grant) if one.doubt is None and one.start <= by), None)

    def expires_by(self, last: Operation, since: int, life_ns: int) -> int:
        """Return the time (ns) by which a lease of `life_ns` that began at `since` has certainly expired.

        Two things can postpone it. If `last`, the holder's last acquire, renewal or release, got no reply, a fault may
        deliver it late. And a restarted server or a new leader may restart all leases.
        """
        if last.outcome == "info":
            for one in self.impacts.affecting(last):
                if one.start <= since and not one.closes and one.kind not in CLOCKS:
                    since = max(since, one.delivered)
        for start, end in self._lease_restarts:
            if start <= since + life_ns:
                since = max(since, end)
        return min(FOREVER, since + life_ns)

    @cached_property
    def _lease_restarts(self) -> list[tuple[int, int]]:
        spans = list(self.elections)
        for one in self.impacts.all:
            leads = one.quorum or (one.outage and not self.timeline.leaders)
            if one.kind == "clock" or (leads and (one.restarts or self.impacts.servers > 1)):
                spans.append((one.start, one.end + SETTLE_NS))
        return sorted(spans)

    @cached_property
    def elections(self) -> list[tuple[int, int]]:
        """Return the spans (ns) in which the leader changed."""
        seen = [nanoseconds(after.time_s) for _, after in self.timeline.leader_changes()]
        return [(time - SETTLE_NS, time) for time in seen]

    def _terms(self, doubts: Iterable[str]) -> LeaseTerms:
        allowed = {None, *doubts}

        def ends(grant: Operation) -> Moment:
            starts = [one.start for one in self._of(grant) if one.doubt in allowed]
            return (max(min(starts), grant.invoke.time), -1) if starts else NEVER

        return LeaseTerms(self.strict.clock_error, self.strict.endless, ends, self.strict.nests_until)

    def _of(self, grant: Operation) -> list[Threat]:
        """Return the faults and other causes that can have ended this grant."""
        if grant.index not in self._by_grant:
            client = self.impacts.client(grant), grant.node, grant.lease_ns
            if client not in self._by_client:
                threats = [*self._state_losses(), *(self._contact_losses(grant) if self._connected else ())]
                self._by_client[client] = sorted(threats, key=lambda one: one.start)
            threats = self._by_client[client]
            if threats:
                granted, key = self._granted_from(grant), self._keys[grant.key]
                released = key.released(grant)
                bounded = (self._bounded(one, grant) for one in threats if one.end >= granted and one.start <= released)
                threats = [one for one in bounded if one is not None]
            self._by_grant[grant.index] = threats
        return self._by_grant[grant.index]

    def _state_losses(self) -> Iterator[Threat]:
        """Yield the events that the lock does not promise to survive."""
        survives, cluster = self.promises.survives, self.impacts.servers > 1
        for one in self.impacts.all:
            if not one.outage or not (one.closes or min(one.lag, one.end - one.start) >= DETECTION_NS):
                continue
            follower = bool(self.timeline.leaders) and not one.quorum
            if one.restarts and "restart" not in survives and not follower:
                yield Threat(one.start, one.end, RESTART, sure=True)
            elif cluster and "failover" not in survives and not follower and self._may_fail_over(one):
                yield Threat(one.start, one.end + SETTLE_NS, FAILOVER)
            elif cluster and "minority" not in survives:
                yield Threat(one.start, one.end, SERVER_LOSS)
        if "failover" not in survives:
            yield from (Threat(start, end, FAILOVER, sure=True) for start, end in self.elections)

    def _may_fail_over(self, outage: Impact) -> bool:
        return not self.timeline.leaders or any(
            start <= outage.end and outage.start <= end for start, end in self.elections
        )

    def _contact_losses(self, grant: Operation) -> Iterator[Threat]:
        """Yield the causes that can have kept the grant's client from renewing its lease or session."""
        promises = self.promises
        session = promises.lease == "session"
        assumed = session and promises.session_timeout_s is None
        life = lifetime_ns(promises, grant.lease_ns)
        margin = round((min(life, grant.lease_ns or life) if assumed else life) * RENEWED_WITH_LEFT)
        felt = self.impacts.affecting(grant)
        reached = [one for one in felt if self._reaches(one, grant)]
        for one in felt:
            doubt = None if one in reached else OTHER_SERVER
            if one.kind in CLOCKS and one.lag >= margin:
                yield Threat(one.start, one.end, "clock fault", doubt=doubt)
            elif session and one.closes and (doubt is None or "minority" not in promises.survives):
                yield Threat(one.start, one.end, "closed connection", "restart" not in promises.survives, doubt)
        for start, end in _silences(reached, margin):
            sure = end - start >= margin / RENEWED_WITH_LEFT and any(
                one.lag == FOREVER
                and (one.clients is not None or self.impacts.servers == 1)
                and start <= one.start <= end
                for one in reached
            )
            yield Threat(start + margin, end, "holder paused or cut off", sure)
        shortest = min(margin, DETECTION_NS) if assumed else margin
        unstarved = _silences(reached, shortest)
        starved = [
            span
            for span in _silences(reached, shortest, (*self.timeline.busy, *self.timeline.starved))
            if span not in unstarved
        ]
        for doubt, spans, needed in (
            (SHORT_SESSION, unstarved if assumed else (), shortest),
            (OTHER_SERVER, _silences(felt, margin) if session or grant.node is None else (), margin),
            (STARVATION, starved, shortest),
        ):
            for start, end in spans:
                yield Threat(start + needed, end, doubt, doubt=doubt)

    def _reaches(self, one: Impact, grant: Operation) -> bool:
        if one.clients is not None or one.quorum or grant.node in one.nodes or self.impacts.servers == 1:
            return True
        return bool(one.nodes & self.impacts.leaders(one.start, one.end))

    def _granted_from(self, grant: Operation) -> int:
        """Return the earliest time (ns) of the grant: shortly before its reply, unless a fault delayed the reply."""
        earliest = _completed(grant) - SETTLE_NS
        if earliest > grant.invoke.time:
            felt = self.impacts.affecting(grant)
            spans = [(one.delivered, one.start) for one in felt if one.kind not in CLOCKS and self._reaches(one, grant)]
            for end, start in sorted(spans, reverse=True):
                if end >= earliest:
                    earliest = min(earliest, start)
        return max(earliest, grant.invoke.time)

    def _bounded(self, threat: Threat, grant: Operation) -> Threat | None:
        """Return `threat` if it can explain why the grant was lost; None if the grant was still held long afterwards.

        If the history shows the loss only long after the threat, the cause is uncertain, and the result has `doubt`
        set.
        """
        leased = grant.lease_ns is not None and self.promises.lease == "ends"
        life = latest_expiry_ns(self.promises, grant.lease_ns) if self._connected or leased else grant.lease_ns or 0
        bound = self.expires_by(grant, max(threat.end, _completed(grant)), life) + SETTLE_NS
        key = self._keys[grant.key]
        lost = key.seen_lost(grant, max(threat.start, self._granted_from(grant)))
        if lost <= bound or lost == FOREVER:
            return threat
        alive = [] if self.promises.several else list(key.seen_alive(grant, bound, lost))
        for sign in alive:
            # During a fault a library may refuse a free lock because it cannot reach its servers.
            felt = self.impacts.affecting(sign)
            if not any(one.start <= _completed(sign) and sign.invoke.time <= one.end + SETTLE_NS for one in felt):
                return None
        return threat if threat.sure and not alive else threat._replace(doubt=threat.doubt or LATE_LOSS)

    @cached_property
    def _keys(self) -> dict[str, _Key]:
        by_key: dict[str, list[Operation]] = {}
        for one in self._operations:
            by_key.setdefault(one.key, []).append(one)
        return {key: _Key(operations) for key, operations in by_key.items()}


class _Key:
    """The evidence from one key's calls about when its grants were held or lost. Times are in nanoseconds."""

    def __init__(self, operations: Sequence[Operation]) -> None:
        self._uses = calls_by_grant(operations)
        self._acquires = [one for one in operations if one.f == "acquire"]
        self._grants = sorted((one for one in self._acquires if one.outcome == "ok"), key=lambda one: one.end)

    def released(self, grant: Operation) -> int:
        own = self._uses.get(grant.index, ())
        return max((_completed(one) for one in own if one.f == "release" and one.outcome == "ok"), default=FOREVER)

    def seen_lost(self, grant: Operation, since: int) -> int:
        """Return the time (ns) at which another client was next granted the key, or the holder learned of its loss.

        If the grant's reply was late, that client may have been answered first. It counts if it was answered after
        `since`, the earliest time at which the grant can have been lost, and still held the key when the reply arrived.
        """
        own = self._uses.get(grant.index, ())
        signs = [one for one in own if one.error == "not-held" or (one.f == LOST and one.outcome == "ok")]
        following = bisect_right(self._grants, grant.end, key=lambda one: one.end)
        signs += self._grants[following : following + 1]
        meanwhile = self._grants[bisect_right(self._grants, since, key=_completed) : following]
        signs += [one for one in meanwhile if one.process != grant.process and self._holds_at(one, grant.end)]
        return min(map(_completed, signs), default=FOREVER)

    def _holds_at(self, grant: Operation, position: int) -> bool:
        return not any(one.f == "release" and one.index < position for one in self._uses.get(grant.index, ()))

    def seen_alive(self, grant: Operation, start: int, end: int) -> Iterator[Operation]:
        """Yield the calls between two times (ns) that show the grant still in force.

        These are its successful renewals, and other clients' refusals that no other acquire explains.
        """
        for one in self._uses.get(grant.index, ()):
            if one.f == "renew" and one.outcome == "ok" and start < one.invoke.time and _completed(one) < end:
                yield one
        rivals = [one for one in self._acquires if one.invoke.time < end and _completed(one) > grant.invoke.time]
        busy_until = start
        for one, following in zip(rivals, [*(one.invoke.time for one in rivals[1:]), end], strict=False):
            refused = one.reason in (Reason.HELD, Reason.GAVE_UP) or (
                one.outcome == "fail" and one.reason is Reason.TIMEOUT
            )
            if one.outcome == "info" and not refused:
                return
            if (
                refused
                and one.process != grant.process
                and busy_until < one.invoke.time
                and _completed(one) < following
            ):
                yield one
            busy_until = max(busy_until, _completed(one))


def _silences(impacts: Iterable[Impact], needed: int, busy: Iterable[tuple[int, int]] = ()) -> list[tuple[int, int]]:
    """Return the periods in which a client was out of contact for at least `needed` ns.

    Interruptions that follow each other closely count as one.
    """
    spans = [
        (one.start, max(one.end, one.delivered if one.kind == "delay" else 0))
        for one in impacts
        if one.lag >= needed and one.kind not in CLOCKS
    ]
    merged: list[tuple[int, int]] = []
    for start, end in sorted([*spans, *busy]):
        if merged and start - merged[-1][1] <= min(needed, DETECTION_NS):
            merged[-1] = merged[-1][0], max(merged[-1][1], end)
        else:
            merged.append((start, end))
    return [(start, end) for start, end in merged if end - start >= needed]


def _completed(one: Operation) -> int:
    return FOREVER if one.completion is None else one.completion.time


def doubted(finding: Finding, doubt: str) -> Finding:
    """Return the finding as `unknown`, because of one of the `UNCERTAIN_CAUSES`."""
    headline, newline, rest = finding.message.partition("\n")
    message = f"{headline}; {UNCERTAIN_CAUSES[doubt]}{newline}{rest}"
    return replace(finding, verdict=Verdict.UNKNOWN, message=message, data={**finding.data, "kind": doubt})
