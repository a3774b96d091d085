"""Decides, for all claims, when a fault can have ended a grant or kept it alive. See `fencepost docs checker`.

A fault exempts a grant only if it could have ended it under the lock's promises:

1. *Reach.* It destroyed state that the lock does not promise to keep. Or the lock depends on a live client, and the
   history shows that this holder could not be served (`checker.faults.client_contact`).
2. *Size.* It closed a connection with which a session ends, or lasted for a quarter of the lease or session timeout.
3. *Order.* It was not over before the lock was granted. A fault during the wait does not exempt the grant.
4. *Bound.* The loss followed within the lease or session timeout. A history shows a loss only when a client next asks
   for the lock, so a later sign of it is accepted if the fault was sure to end the grant, or if it was long and the
   holder's control lock is gone too. A grant that was seen alive after the bound has survived the fault.
   An outage of all servers for a whole timeout is sure, and gets a second one.
5. *Loss.* The holder's server did not honour the grant afterwards. A grant that it did honour had not ended.
6. *Write.* The acquire did not write to the lock afterwards. If it did, and reported success, it held the lock then.
7. *Witness.* Nothing shows that the grant or its session outlived a rival's grant (`checker.faults.session_evidence`).

An explanation that is possible but lacks evidence, such as CPU starvation, is a *doubt*. What only a doubt explains is
`unknown`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import cached_property
from typing import NamedTuple

from checker.bounds import DETECTION_NS, GRACE_NS, RECOVERY_NS, SETTLE_NS
from checker.faults.client_contact import NO_QUORUM, Contact, Interruption, silences
from checker.faults.clock_shifts import CLOCK_ERROR as CLOCK_ERROR
from checker.faults.clock_shifts import Shift, declared_shifts
from checker.faults.clock_shifts import broken_assumption as broken_assumption
from checker.faults.fault_scope import CLOCKS, FOREVER, PEER_OUTAGE, Impact, Impacts, nanoseconds
from checker.faults.grant_evidence import KeyEvidence, completed
from checker.faults.known_limits import (
    CLIENT_CLOCK,
    CLOSED,
    FAILOVER,
    POWER_LOSS,
    RESTART,
    SERVER_CLOCK,
    SERVER_LOSS,
    STATE_LOSSES,
)
from checker.faults.session_evidence import SAFE_SILENCE, SessionEvidence, Sign, Source
from checker.faults.tolerated_faults import ToleratedFaults
from checker.intervals import IntervalIndex, Postponements, between, indexed
from checker.lock.grant_intervals import LeaseTerms
from checker.lock.token_order_exclusion import NEVER, Moment
from checker.operations import OPEN, Operation
from checker.options import Writes
from checker.promises import EVERYTHING, Promises
from checker.timeline import NANOSECONDS, Timeline
from checker.verdict import ClaimResult, Excused, Finding, Verdict

#: Libraries renew a lease or a session with at least this share of it left.
RENEWED_WITH_LEFT = 0.25
#: How long a session may outlive its client unless the lock declares `session_timeout_s`.
SESSION_NS = 30 * NANOSECONDS

#: The kinds of doubt, as `data["kind"]` of a finding.
STARVATION, LATE_LOSS, SHORT_SESSION, OTHER_SERVER = "cpu-starvation", "late-loss", "session-timeout", "other-server"
SLOW_REQUESTS, UNSEEN_FAILOVER = "slow-requests", "unseen-failover"
HONOURED, LATE_WRITE = "honoured", "late-write"
NO_EXPIRY, OTHER_CLOCK = "no-expiry", "other-clock"
LAGGING_NODE, BLIND_RELEASE, SLEEPING_WAITER = "lagging-node", "blind-release", "sleeping-waiter"
#: A finding gets the first doubt that explains it, so starvation is named only if nothing else does.
UNCERTAIN_CAUSES = {
    HONOURED: "the first holder's server later confirmed its grant, so either both held the lock or that answer was"
    " wrong; if a release succeeds even without the lock, list `answers` as unpromised",
    LAGGING_NODE: "a node refused the lock until the first holder released it, so both held it unless that node was"
    " lagging; ask it repeatedly before that release",
    BLIND_RELEASE: "the lock stayed taken until the first holder released it, so either both held it, or that release"
    " freed the lock of an acquire that had got no answer",
    LATE_WRITE: "an acquire wrote to the server after a fault and then succeeded, so both held the lock if that write"
    " was to the lock; let the adapter's `release` or `held` report a lost lock",
    LATE_LOSS: "an earlier fault may have ended the grant, but the history does not show that it did",
    SHORT_SESSION: "a fault explains the lost lock only if the session timeout is shorter than the lease; declare the"
    " promise session_timeout_s",
    OTHER_SERVER: "a fault explains the lost lock only if the holder was not connected to its assigned server; if it"
    " always is, declare the promise connects_to: assigned",
    UNSEEN_FAILOVER: "only a failover would explain the lost lock, and none was seen; add a `leader` probe or, if the"
    " servers are independent, add failover to the promise `survives`",
    OTHER_CLOCK: "the clock jump explains this only if a server that neither led nor was called can end a lease; repeat"
    " the run without the jump",
    NO_EXPIRY: "a fault may have undone a release, but without an expiry that cannot be told from a stuck lock",
    SLEEPING_WAITER: "its fault had long healed and its node served others, so it has probably missed the release; a"
    " wait beyond assumptions.recovery decides that",
    SLOW_REQUESTS: "the call's requests were slow, which may explain this; repeat with less running beside it",
    STARVATION: "CPU starvation may explain this result; repeat the run with less running beside it",
}


class Threat(NamedTuple):
    """A fault or other event that may end a grant at some time from `start` to `end` (ns).

    If `sure` is set, it certainly ends the grants that it affects. `doubt`, if set, says why it is unproven as a cause.
    `resumed` is when the service was next seen to work, if a restart may have outlasted `end`. For a clock
    that was set back, it is when it had caught up.
    """

    start: int
    end: int
    reason: str
    sure: bool = False
    doubt: str | None = None
    resumed: int = 0
    #: It cannot end a grant that was reported later.
    granted_by: int = FOREVER

    def excuse(self, message: str, calls: Sequence[Operation]) -> Excused:
        """Return the record that this explains a violation by these calls."""
        return Excused(
            limit=self.reason,
            message=message,
            key=calls[-1].key,
            events=tuple(sorted({call.index for call in calls})),
            first_s=min(call.invoke.time for call in calls) / NANOSECONDS,
            last_s=max(call.last_time for call in calls) / NANOSECONDS,
            start_s=self.start / NANOSECONDS,
            end_s=None if self.end >= FOREVER else max(self.start, self.end) / NANOSECONDS,
        )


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


class Exemptions:
    """Decides which grants of a history a fault may have ended without breaking the lock's promises.

    `terms` and `strict` both say how long a grant must last. `terms` allows for such faults, including unproven causes
    such as CPU starvation; `strict` does not. `abandons` is set if the workload has holders that never release.
    `fails_over` says whether the system replaces a lost primary, for a history that records no leader; None: unknown.
    `writes` are those of `Options`. `recovery_ns` is how long servers and clients may take to recover from a fault.
    """

    def __init__(
        self,
        promises: Promises,
        clock_error: float,
        timeline: Timeline,
        operations: Sequence[Operation],
        *,
        abandons: bool = False,
        fails_over: bool | None = None,
        writes: Mapping[int, Writes] | None = None,
        recovery_ns: int = RECOVERY_NS,
    ) -> None:
        self.recovery_ns = recovery_ns
        self.promises = promises
        self.timeline = timeline
        self._operations = operations
        self._fails_over = fails_over
        self._writes = writes or {}
        # A file lock's session is its process, which no server times out.
        local = promises.session_timeout_s is None and any("lock_file" in one for one in timeline.details.values())
        self.ends_with_process = promises.lease == "session" and local
        self._connected = promises.lease == "renewed" or (promises.lease == "session" and not local)
        self._by_client: dict[tuple[int, str | None, int | None] | None, IntervalIndex[Threat]] = {}
        self._by_grant: dict[int, list[Threat]] = {}
        nests_until = 0 if abandons else OPEN if timeline.final is None else timeline.final
        self.terms = self.strict = LeaseTerms(clock_error, promises.lease != "ends", nests_until=nests_until)
        if self._connected or set(promises.survives) != set(EVERYTHING) or promises.fsync == "deferred":
            self.terms = self._terms(UNCERTAIN_CAUSES)

    @cached_property
    def impacts(self) -> Impacts:
        return Impacts(self.timeline, self._operations)

    @cached_property
    def tolerated(self) -> ToleratedFaults:
        independent = self._fails_over is False and not self.timeline.leaders
        elections = indexed(self.elections)
        return ToleratedFaults(
            self.promises, self.impacts, self.timeline, elections, independent, self.recovery_ns, self._operations
        )

    @cached_property
    def shifts(self) -> IntervalIndex[Shift]:
        """The shifts of servers' clocks that are a known limit of the lock."""
        return IntervalIndex(declared_shifts(self.timeline, self.promises), lambda shift: (shift.start, shift.end))

    @cached_property
    def overlap_timeline(self) -> Timeline:
        """The timeline in which a shift under `clock: wall` breaks no assumption, because its known limit decides."""
        if self.promises.clock != "wall":
            return self.timeline
        shifted = {shift.fault.id for shift in self.shifts.since(0)}
        faults = (replace(fault, breaks=()) if fault.id in shifted else fault for fault in self.timeline.faults)
        return replace(self.timeline, faults=tuple(faults))

    @cached_property
    def _contact(self) -> Contact:
        return Contact(self.impacts, self.timeline, self._operations, pinned=self.promises.connects_to == "assigned")

    @cached_property
    def _sessions(self) -> SessionEvidence:
        return SessionEvidence(self.promises, self.timeline, self._operations, self.impacts)

    def judge(self, check: Callable[[LeaseTerms], ClaimResult]) -> ClaimResult:
        """Return the result of `check`, with an `unknown` finding for all that only an unproven exemption explains."""
        result = check(self.terms)
        raised = {threat.doubt for threats in self._by_grant.values() for threat in threats}
        left = [doubt for doubt in UNCERTAIN_CAUSES if doubt in raised]
        violated = {one.key for one in result.findings if one.verdict is Verdict.INVALID}
        doubts: dict[tuple[int, ...], Finding] = {}
        while left:
            doubt = left.pop()
            for one in check(self._terms(left)).findings:
                if one.verdict is Verdict.INVALID and one.key not in violated:
                    doubts.setdefault(tuple(call.index for call in one.operations), doubted(one, doubt))
        if not doubts:
            return result
        verdict = Verdict.worst((result.verdict, Verdict.UNKNOWN))
        return replace(result, verdict=verdict, findings=(*result.findings, *doubts.values()))

    def may_apply(self, operations: Iterable[Operation]) -> bool:
        """Return whether anything can have ended a grant of these operations."""
        return any(self._of(one) for one in operations if one.f == "acquire" and one.outcome == "ok")

    def ended_by(self, grant: Operation, by: int) -> Threat | None:
        """Return the fault that may have ended the grant by the time `by` (ns); None if none can have."""
        return next((one for one in self._of(grant) if one.doubt is None and one.start <= by), None)

    def outlived_rival(self, grant: Operation) -> Sign | None:
        """Return the sign that a grant had not expired when a rival got its key; None without a rival or a sign."""
        rival = self._keys[grant.key].rival(grant) if self._connected else None
        return None if rival is None else self._sessions.after(grant, completed(rival))

    def would_exempt(self, grant: Operation, time: int) -> Threat | None:
        """Return the fault that would exempt a second holder at `time` (ns), had the grant been gone by then."""
        threat = self.ended_by(grant, time)
        if threat is None or _loses_state(threat):
            return threat
        return None if self._sessions.session_outlived(grant, time) else threat

    def silence_ns(self, threat: Threat, grant: Operation) -> int:
        """Return for how long a lost contact kept the grant's holder from its servers."""
        return max(threat.end, threat.resumed) - threat.start + self._margin_ns(grant)

    def feared_lost(self, grant: Operation, time: int) -> Threat | None:
        """Return why a holder may take its grant for lost at `time` (ns), if possible a cause that is not in doubt.

        A careful holder does not wait for the loss: one failed renewal is enough for it.
        """
        renewed = self._keys[grant.key].last_renewal(grant, time).invoke.time
        life = lifetime_ns(self.promises, grant.lease_ns)
        margin = 0 if life == FOREVER else self._margin_ns(grant)
        if self.promises.lease == "ends" and time >= renewed + life - margin:
            return Threat(renewed + life - margin, time, "its lease ran out")
        since = max(self._granted_from(grant), time - min(life, SESSION_NS) - SETTLE_NS)
        for one in self.impacts.affecting(grant, since, time):
            reached = self._may_delay(one, grant) or self.promises.connects_to != "assigned"
            if reached and one.kind != "client-kill":  # that ended an earlier process
                return Threat(one.start, time, one.kind)
        threats = (threat for threat in self._of(grant) if threat.start <= time)
        return min(threats, key=lambda threat: threat.doubt is not None, default=None)

    def ended_by_clock(self, threat: Threat, calls: Sequence[Operation]) -> Threat | None:
        """Return a server's clock jump if it can have ended a grant before another of the calls showed that; else None.

        The result is in doubt if it needs the clock of a server that was not involved.
        """
        jump = threat._replace(resumed=0)  # a clock that is behind ends no grant
        involved = self.involved(calls)
        doubtful = None
        for grant in calls:
            if grant.f not in ("acquire", "renew") or grant.outcome != "ok" or grant.invoke.time > threat.end:
                continue
            signs = [call for call in calls if call is not grant and call.end > grant.index]
            if not signs or (grant.f == "acquire" and not self._bounded(jump, grant)):
                continue
            shifts, left_ns = self._shortening(grant, max(signs, key=completed), involved)
            near = [shift for shift in shifts if involved is None or shift.nodes & involved]
            if near and sum(shift.size_ns for shift in near) >= left_ns:
                return threat
            if shifts and sum(shift.size_ns for shift in shifts) >= left_ns:
                doubtful = threat._replace(doubt=OTHER_CLOCK)
        return doubtful

    def _shortening(self, grant: Operation, sign: Operation, involved: Set[str] | None) -> tuple[list[Shift], int]:
        """Return the shifts that can have shortened a lease, and how much of it (ns) was left when `sign` ended."""
        renewal = self._keys[grant.key].last_renewal(grant, sign.invoke.time)
        lost_by = sign.last_time
        if self._connected:
            left_ns = self._margin_ns(grant)
        elif self.promises.lease == "ends":
            lease_ns = int((renewal.lease_ns or 0) * (1 - self.strict.clock_error))
            left_ns = renewal.invoke.time + lease_ns - lost_by
        else:
            left_ns = FOREVER
        # A renewal may have gone unseen, and a new leader may stamp all leases again.
        restamped = self._connected or renewal is not grant or len(self.impacts.leaders(grant.invoke.time, lost_by)) > 1
        stamped_by = lost_by if restamped else grant.last_time
        shifts = self.shifts.overlapping(grant.invoke.time, lost_by)
        return [shift for shift in shifts if shift.can_shorten(stamped_by, lost_by, involved)], left_ns

    def involved(self, calls: Sequence[Operation]) -> Set[str] | None:
        """Return the servers that led during these calls, or were asked for their key; None if any may have been."""
        start, end = min(call.invoke.time for call in calls), max(call.last_time for call in calls)
        if self.impacts.servers == 1:
            return {node for shift in self.shifts.overlapping(start, end) for node in shift.nodes}
        if not self.timeline.leaders or self.promises.connects_to == "any" or self.timeline.entries:
            return None
        called = {call.node for call in (*calls, *self._keys[calls[-1].key].calls.overlapping(start, end))}
        return None if None in called else self.impacts.leaders(start, end).union(filter(None, called))

    def to_all_state(self) -> Iterator[Threat]:
        """Yield the unpromised events that put more than grants at risk: also tokens, releases and queues."""
        for one in self.impacts.all:
            # If all servers restart, none is left to take over, so that is no failover.
            loss = self._power_loss if one.restarts and self._hits_all(one) else self._server_loss
            if threat := loss(one):
                yield from self._at_transitions(threat, one)
        yield from self._failovers()
        for shift in self.shifts.since(0):
            yield Threat(shift.start, shift.end, SERVER_CLOCK, sure=True, resumed=shift.end + shift.size_ns)

    def expires_by(self, last: Operation, since: int, life_ns: int) -> int:
        """Return the time (ns) by which a lease of `life_ns` that began at `since` has certainly expired.

        Two things can postpone it. If `last`, the holder's last acquire, renewal or release, got no reply, a fault may
        deliver it late. And a restarted server or a new leader may restart all leases.
        """
        return self._expires_by(last, since, life_ns, self._lease_restarts)

    def _expires_by(self, last: Operation, since: int, life_ns: int, restarts: Postponements) -> int:
        if last.outcome == "info":
            since = self.impacts.delivered_by(last, since)
        life_ns += self.tolerated.slight_shifts_ns(self.impacts.affecting(last, since, since))
        return min(FOREVER, restarts.postpone(since, life_ns) + life_ns)

    @cached_property
    def _lease_restarts(self) -> Postponements:
        spans = list(self.elections)
        for one in self.impacts.all:
            leads = one.quorum or (one.outage and not self.timeline.leaders)
            shifted = one.kind == "clock" and not self.tolerated.is_ignored_clock(one)
            if shifted or (leads and (one.restarts or self.impacts.servers > 1)):
                spans += self.tolerated.transitions(one, one.end + SETTLE_NS)
        return Postponements(spans)

    @cached_property
    def _seen_lease_restarts(self) -> Postponements:
        """Return `_lease_restarts` without the end of a fault during which the other servers elected a leader."""
        replaced = {
            span
            for one in self.impacts.all
            if one.outage and self.timeline.leaders and not one.nodes & self.impacts.leaders(one.heals, one.end)
            if not self.impacts.no_majority_without(one.nodes) and one.nodes & self.impacts.leaders(one.start, one.end)
            for span in self.tolerated.transitions(one, one.end + SETTLE_NS)
        }
        return Postponements(span for span in self._lease_restarts.intervals if span not in replaced)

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
        """Return the faults and other causes that can have ended this grant, up to the first that is not in doubt."""
        if grant.index not in self._by_grant:
            self._by_grant[grant.index] = list(self._threats_to(grant))
        return self._by_grant[grant.index]

    def _threats_to(self, grant: Operation) -> Iterator[Threat]:
        until = honoured = written = None
        for threat in self._threats_to_client(grant).since(self._granted_from(grant)):
            if until is None:
                until = self._keys[grant.key].released(grant)
            if threat.start > until:
                return
            if completed(grant) > threat.granted_by or (bounded := self._bounded(threat, grant)) is None:
                continue
            if honoured is None or written is None:
                honoured = self._honoured_until(grant) if self._connected else (-FOREVER, -FOREVER)
                written = self._written_until(grant) if self._connected else (-FOREVER, -FOREVER)
            parts = (
                late for part in self._witnessed(bounded, grant) for late in _not_before(part, *honoured, HONOURED)
            )
            for one in (later for part in parts for later in _not_before(part, *written, LATE_WRITE)):
                yield one
                if one.doubt is None:
                    until = min(until, one.start)

    def _witnessed(self, threat: Threat, grant: Operation) -> Iterable[Threat]:
        """Return the threat, unless the grant lasted until its release, and not before its session was last alive.

        A proof that a lagging node could explain outweighs only a threat that is unlikely to have ended the grant.
        """
        if (sign := self.outlived_rival(grant)) is None or _loses_state(threat):
            return [threat]
        if sign.proof.ambiguous:
            return [threat] if threat.sure else _not_before(threat, 0, sign.proof.alive_at, BLIND_RELEASE)
        if sign.proof.firm or threat.doubt or (self._is_brief(threat, grant) and threat.reason != CLOSED):
            return [] if sign.source is Source.GRANT else _not_before(threat, sign.proof.alive_at, 0, LAGGING_NODE)
        return [threat] if threat.sure else _not_before(threat, 0, sign.proof.alive_at, LAGGING_NODE)

    def _is_brief(self, threat: Threat, grant: Operation) -> bool:
        return self.silence_ns(threat, grant) < SAFE_SILENCE * self._margin_ns(grant) / RENEWED_WITH_LEFT

    def _threats_to_client(self, grant: Operation) -> IntervalIndex[Threat]:
        client = (self.impacts.client(grant), grant.node, grant.lease_ns) if self._connected else None
        if client not in self._by_client:
            threats = [*self._state_losses(), *(self._contact_losses(grant) if self._connected else ())]
            self._by_client[client] = IntervalIndex(threats, lambda one: (one.start, one.end))
        return self._by_client[client]

    def _state_losses(self) -> Iterator[Threat]:
        """Yield the events that the lock does not promise to survive."""
        for one in self.impacts.all:
            if threat := self._restart(one) or self._power_loss(one) or self._server_loss(one):
                yield from self._at_transitions(threat, one)
        yield from self._failovers()

    def _at_transitions(self, threat: Threat, fault: Impact) -> Iterator[Threat]:
        return (threat._replace(start=start, end=end) for start, end in self.tolerated.transitions(fault, threat.end))

    def _only_followers(self, one: Impact) -> bool:
        return bool(self.timeline.leaders) and not one.quorum

    def _restart(self, one: Impact) -> Threat | None:
        if one.restarts and "restart" not in self.promises.survives and not self._only_followers(one):
            return Threat(one.start, one.end, RESTART, sure=True)
        return None

    def _power_loss(self, one: Impact) -> Threat | None:
        if one.kind == "power-cut" and self.promises.fsync == "deferred" and self._hits_all(one):
            election_ns = SETTLE_NS if self.impacts.servers > 1 else 0
            return Threat(one.start, one.end + election_ns, POWER_LOSS, sure=True)
        return None

    def _server_loss(self, one: Impact) -> Threat | None:
        noticed = one.closes or min(one.lag, one.end - one.start) >= DETECTION_NS
        if not (one.outage and noticed and self.impacts.servers > 1):
            return None
        survives = self.promises.survives
        settled = one.end + SETTLE_NS
        if "failover" not in survives and not self._only_followers(one) and self._may_fail_over(one):
            return Threat(one.start, settled, self._loss_between(one.start, settled))
        if "minority" not in survives:
            # Without a known leader, a failover that the history does not show may end after the fault.
            return Threat(one.start, one.end if self.timeline.leaders else settled, SERVER_LOSS)
        if "failover" not in survives and not self.timeline.leaders and self._fails_over is None:
            return Threat(one.start, settled, FAILOVER, doubt=UNSEEN_FAILOVER)
        return None

    def _failovers(self) -> Iterator[Threat]:
        if "failover" not in self.promises.survives:
            yield from (Threat(start, end, self._loss_between(start, end), sure=True) for start, end in self.elections)

    def _loss_between(self, start: int, end: int) -> str:
        """Return the reason for a lock that was lost with a leader: a failover only if another one was seen."""
        return FAILOVER if len(self.impacts.leaders(start, end)) > 1 else SERVER_LOSS

    def _hits_all(self, outage: Impact) -> bool:
        return len(outage.nodes) >= self.impacts.servers

    def _may_fail_over(self, outage: Impact) -> bool:
        if not self.timeline.leaders:
            return self._fails_over is True
        return any(between(self.elections, outage.start, outage.end + SETTLE_NS, lambda election: election[1]))

    @property
    def _ends_on_disconnect(self) -> bool:
        return self.promises.lease == "session" and self.promises.on_disconnect != "keeps"

    @property
    def _timeout_assumed(self) -> bool:
        return self.promises.lease == "session" and self.promises.session_timeout_s is None

    def _margin_ns(self, grant: Operation) -> int:
        """Return the shortest loss of contact (ns) that can end the grant."""
        life = lifetime_ns(self.promises, grant.lease_ns)
        return round((min(life, grant.lease_ns or life) if self._timeout_assumed else life) * RENEWED_WITH_LEFT)

    def _interruptions(
        self, call: Operation, grant: Operation, start: int = 0, end: int = FOREVER
    ) -> list[Interruption]:
        return self._contact.interruptions(call, self._margin_ns(grant)).overlapping(start, end)

    def _contact_losses(self, grant: Operation) -> Iterator[Threat]:
        """Yield the causes that can have kept the grant's client from renewing its lease or session."""
        promises, margin, interruptions = self.promises, self._margin_ns(grant), self._interruptions(grant, grant)
        for one in self.impacts.affecting(grant):
            if one.kind in CLOCKS and one.lag >= margin and one.clients is not None:
                yield Threat(one.start, one.end, CLIENT_CLOCK)
            elif one.kind == PEER_OUTAGE and one.end - one.start >= margin:
                yield Threat(one.start + margin, one.end, NO_QUORUM, granted_by=one.heals)
        for one, _, _ in interruptions:
            if self._ends_on_disconnect and one.closes:
                sure = "restart" not in promises.survives
                yield Threat(one.start, one.end, CLOSED, sure, resumed=self._resumed([one]))
        for start, end in silences((one.impact for one in interruptions), margin):
            begun = between(interruptions, start, end, lambda one: one.impact.start)
            causes = [one for one in begun if one.impact.lag >= margin]
            sure = end - start >= margin / RENEWED_WITH_LEFT and any(
                one.lag == FOREVER and (one.clients is not None or self.impacts.servers == 1) for one, _, _ in causes
            )
            longest = max(causes, key=lambda one: (one.impact.end - one.impact.start, one.reason != NO_QUORUM))
            resumed, life = self._resumed(one.impact for one in causes), round(margin / RENEWED_WITH_LEFT)
            down = self.impacts.servers > 1 and any(one.restarts and self._hits_all(one) for one, _, _ in causes)
            if down and max(end, resumed) - start >= life:
                # The servers may restore the grant, but its client has rightly given up, or waits long between retries.
                sure, resumed = True, resumed + life
            yield Threat(start + margin, end, longest.reason, sure, resumed=resumed)
        yield from self._possible_contact_losses(grant)

    def _resumed(self, faults: Iterable[Impact]) -> int:
        return max((self._contact.resumed(one) for one in faults if one.restarts), default=0)

    def _possible_contact_losses(self, grant: Operation) -> Iterator[Threat]:
        """Yield the causes of a lost contact that the history neither shows nor rules out."""
        promises, margin = self.promises, self._margin_ns(grant)
        session = promises.lease == "session"
        reached = [one.impact for one in self._interruptions(grant, grant)]
        shortest = min(margin, DETECTION_NS) if self._timeout_assumed else margin
        unstarved = silences(reached, shortest)
        stalled = silences(reached, shortest, (*self.timeline.busy, *self.timeline.starved))
        balanced = grant.node in self.timeline.entries
        unknown = grant.node is None or balanced
        # A session stays with one server. A renewal can go to any, unless the client must find the leader.
        elsewhere = [
            one
            for one in self.impacts.affecting(grant)
            if one.kind != PEER_OUTAGE and (promises.connects_to != "assigned" or unknown)
            if session or unknown or (promises.connects_to == "any" and self._hits_leader(one))
        ]
        for one in elsewhere:
            if (
                self._ends_on_disconnect
                and one.closes
                and (
                    self._hits_leader(one)
                    or (balanced and not self.timeline.leaders)
                    or "minority" not in promises.survives
                )
            ):
                yield Threat(one.start, one.end, CLOSED, doubt=OTHER_SERVER)
        for doubt, spans, needed in (
            (SHORT_SESSION, unstarved if self._timeout_assumed else (), shortest),
            (OTHER_SERVER, silences(elsewhere, margin), margin),
            (STARVATION, sorted(set(stalled) - set(unstarved)), shortest),
        ):
            for start, end in spans:
                yield Threat(start + needed, end, doubt, doubt=doubt)

    def _hits_leader(self, one: Impact) -> bool:
        return bool(one.nodes & self.impacts.leaders(one.start, one.end))

    def _honoured_until(self, grant: Operation) -> tuple[int, int]:
        """Return the last times (ns) at which the holder's server surely, and perhaps, honoured the grant; 0 if never.

        Many libraries release a lock successfully although its session is over. So except for a renewal, an answer
        counts only if the holder never lost its own server, and is sure only if that server could not yet have heard
        from the others.
        """
        surely = perhaps = 0
        for call in self._keys[grant.key].confirmations(grant):
            end = completed(call)
            met = self._interruptions(grant, grant, completed(grant), end)
            apart = any(one.impact.start <= call.invoke.time and end <= one.impact.heals for one in met)
            connected = bool(met) and all(one.connected for one in met)
            if call.f == "renew" or (apart and connected):
                surely = call.invoke.time
            elif connected:
                perhaps = call.invoke.time
        return surely, perhaps

    def _written_until(self, grant: Operation) -> tuple[int, int]:
        """Return the last times (ns) at which the acquire surely, and perhaps, wrote to the lock; 0 if never.

        No lock is granted before the first request that can write. A later write may concern another key, which a
        label does not show. It was to the lock if the grant was confirmed afterwards, and was not if it was denied.
        """
        if (writes := self._writes.get(grant.index)) is None:
            return 0, 0
        key = self._keys[grant.key]
        if any(key.confirmations(grant)):
            return writes.last, 0
        if key.is_denied(grant):
            return writes.first, 0
        return (writes.last, 0) if writes.to_lock else (writes.first, writes.last)

    def _granted_from(self, grant: Operation) -> int:
        """Return the earliest time (ns) of the grant: shortly before its reply, unless a fault delayed the reply."""
        earliest = completed(grant) - SETTLE_NS
        while earliest > grant.invoke.time:
            faults = (one for one in self.impacts.delaying(grant, earliest) if one.start < earliest)
            if (first := next((one for one in faults if self._may_delay(one, grant)), None)) is None:
                break
            earliest = first.start
        return max(earliest, grant.invoke.time)

    def _may_delay(self, one: Impact, call: Operation) -> bool:
        own = one.clients is not None or call.node in one.nodes or self.impacts.servers == 1
        return own or one.quorum or self._hits_leader(one)

    def _bounded(self, threat: Threat, grant: Operation) -> Threat | None:
        """Return `threat` if it can explain why the grant was lost; None if the grant was still held long afterwards.

        If the history shows the loss only long after the threat, the cause is uncertain, and the result has `doubt`
        set.
        """
        leased = grant.lease_ns is not None and self.promises.lease == "ends"
        life = latest_expiry_ns(self.promises, grant.lease_ns) if self._connected or leased else grant.lease_ns or 0
        restarts = self._lease_restarts if threat.reason in STATE_LOSSES else self._seen_lease_restarts
        since = max(threat.end, threat.resumed, completed(grant))
        bound = self._expires_by(grant, since, life, restarts) + SETTLE_NS
        # Starvation leaves no connection to restore.
        survived = bound - (SETTLE_NS - GRACE_NS if threat.doubt == STARVATION else 0)
        key = self._keys[grant.key]
        lost = key.seen_lost(grant, max(threat.start, self._granted_from(grant)))
        if lost <= survived or lost == FOREVER:
            return threat

        def orphan_ends(acquire: Operation) -> int:
            """Return when a grant that its client does not know of has expired. Only a session would keep it alive."""
            renewed = self.promises.lease == "renewed" and acquire.completion is not None
            own_life = latest_expiry_ns(self.promises, acquire.lease_ns)
            return self._expires_by(grant, completed(acquire), own_life, restarts) + SETTLE_NS if renewed else FOREVER

        alive = [] if self.promises.several else list(key.seen_alive(grant, survived, lost, orphan_ends))
        if not all(self._disturbed(sign, grant) for sign in alive):
            return None
        if lost <= bound or (threat.sure and not alive):
            return threat
        if self._connected and not self._is_brief(threat, grant) and self._sessions.has_ended(grant, survived):
            return threat
        return threat._replace(doubt=threat.doubt or LATE_LOSS)

    def _disturbed(self, call: Operation, grant: Operation) -> bool:
        """Return whether a fault reached the call. A library that cannot reach its servers may refuse a free lock."""
        period = call.invoke.time - SETTLE_NS, completed(call)
        faults = self.impacts.affecting(call, *period)
        if not self._connected:
            return bool(faults)
        return any(not one.outage for one in faults) or bool(self._interruptions(call, grant, *period))

    @cached_property
    def _keys(self) -> dict[str, KeyEvidence]:
        by_key: dict[str, list[Operation]] = {}
        for one in self._operations:
            by_key.setdefault(one.key, []).append(one)
        return {key: KeyEvidence(operations) for key, operations in by_key.items()}


def _loses_state(threat: Threat) -> bool:
    return threat.reason in STATE_LOSSES or threat.reason == POWER_LOSS


def _not_before(threat: Threat, surely: int, perhaps: int, doubt: str) -> Iterator[Threat]:
    """Yield the threat, which cannot have ended a grant that was `surely` or `perhaps` in force at a later time."""
    if _loses_state(threat):
        yield threat
        return
    if max(threat.start, surely) < perhaps:
        yield threat._replace(start=max(threat.start, surely), doubt=threat.doubt or doubt)
    yield threat._replace(start=max(threat.start, surely, perhaps))


def doubted(finding: Finding, doubt: str) -> Finding:
    """Return the finding as `unknown`, because of one of the `UNCERTAIN_CAUSES`."""
    headline, newline, rest = finding.message.partition("\n")
    message = f"{headline}; {UNCERTAIN_CAUSES[doubt]}{newline}{rest}"
    return replace(finding, verdict=Verdict.UNKNOWN, message=message, data={**finding.data, "kind": doubt})
