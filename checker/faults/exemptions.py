"""Decides, for all claims, when a fault can have ended a grant or kept it alive. See `fencepost docs checker`.

A fault exempts a grant only if it could have ended it under the lock's promises. Each rule is the function of its
name, the first two in `checker.faults.causes`:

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
8. *Age.* A lease or session that the acquire has started does not expire before its timeout, even without a renewal.

An explanation that is possible but lacks evidence, such as CPU starvation, is a *doubt*. What only a doubt explains is
`unknown`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from functools import cached_property

from checker.bounds import GRACE_NS, RECOVERY_NS, SETTLE_NS
from checker.faults.causes import RENEWED_WITH_LEFT as RENEWED_WITH_LEFT
from checker.faults.causes import SESSION_NS, Causes
from checker.faults.causes import latest_expiry_ns as latest_expiry_ns
from checker.faults.causes import lifetime_ns as lifetime_ns
from checker.faults.clock_shifts import CLOCK_ERROR as CLOCK_ERROR
from checker.faults.clock_shifts import Shift, declared_shifts
from checker.faults.clock_shifts import broken_assumption as broken_assumption
from checker.faults.fault_scope import FOREVER, Impact, Impacts, nanoseconds
from checker.faults.grant_evidence import KeyEvidence, completed
from checker.faults.involved_clients import InvolvedClients
from checker.faults.known_limits import (
    CLOSED,
    SERVER_CLOCK,
    STATE_LOSSES,
)
from checker.faults.rules import Rule
from checker.faults.session_evidence import SAFE_SILENCE, SessionEvidence, Sign, Source
from checker.faults.silent_holders import SilentHolders
from checker.faults.threats import (
    BLIND_RELEASE,
    HONOURED,
    LAGGING_NODE,
    LATE_LOSS,
    LATE_WRITE,
    OTHER_CLOCK,
    UNCERTAIN_CAUSES,
)
from checker.faults.threats import STARVATION as STARVATION
from checker.faults.threats import Threat as Threat
from checker.faults.threats import doubted as doubted
from checker.faults.tolerated_faults import ToleratedFaults
from checker.grouping import grouped
from checker.intervals import Interval, IntervalIndex, Postponements, indexed
from checker.lock.grant_intervals import LeaseTerms
from checker.lock.token_order_exclusion import NEVER, Moment
from checker.operations import OPEN, Operation
from checker.options import Writes
from checker.promises import EVERYTHING, Promises
from checker.timeline import Timeline
from checker.verdict import ClaimResult, Finding, Verdict


class Exemptions:
    """Decides which grants of a history a fault may have ended without breaking the lock's promises.

    `terms` and `strict` both say how long a grant must last. `terms` allows for such faults, including unproven causes
    such as CPU starvation; `strict` does not. `abandons` is set if the workload has holders that never release.
    `fails_over` says whether the system replaces a lost primary, for a history that records no leader; None: unknown.
    `writes` and `round_trips` are those of `Options`. `recovery_ns` is how long servers and clients may take to recover
    from a fault.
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
        round_trips: Mapping[int, Sequence[Interval]] | None = None,
    ) -> None:
        self.recovery_ns: int = recovery_ns
        self.promises = promises
        self.timeline = timeline
        self._operations = operations
        self._fails_over = fails_over
        self._writes = writes or {}
        self._round_trips = round_trips or {}
        self._deliveries: dict[tuple[int, str | None], Postponements] = {}
        # A file lock's session is its process, which no server times out.
        local = promises.session_timeout_s is None and any("lock_file" in one for one in timeline.details.values())
        self.ends_with_process = promises.lease == "session" and local
        self._connected = promises.lease == "renewed" or (promises.lease == "session" and not local)
        self._by_grant: dict[int, list[Threat]] = {}
        nests_until = 0 if abandons else OPEN if timeline.final is None else timeline.final
        self.strict: LeaseTerms = LeaseTerms(clock_error, promises.lease != "ends", nests_until=nests_until)
        self.terms: LeaseTerms = self.strict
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
    def clients(self) -> InvolvedClients:
        return InvolvedClients(self.promises, self.impacts, self._operations)

    @cached_property
    def silent(self) -> SilentHolders:
        return SilentHolders(self.tolerated, self.lease_ends_by, self._round_trips)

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
    def _causes(self) -> Causes:
        return Causes(self.tolerated, self.elections, needs_contact=self._connected, fails_over=self._fails_over)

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

    def is_held(self, key: str, start: int, end: int) -> bool:
        """Return whether one grant of the key was in force from `start` to `end` (ns), as its release confirmed."""
        return self._keys[key].is_held(start, end)

    def outlived_rival(self, grant: Operation) -> Sign | None:
        """Return the sign that a grant had not expired when a rival got its key; None without a rival or a sign."""
        rival = self._keys[grant.key].rival(grant) if self._connected else None
        return None if rival is None else self._sessions.after(grant, completed(rival))

    def silence_ns(self, threat: Threat, grant: Operation) -> int:
        """Return for how long a lost contact kept the grant's holder from its servers."""
        return max(threat.end, threat.resumed) - threat.start + self._causes.size_ns(grant)

    def feared_lost(self, grant: Operation, time: int) -> Threat | None:
        """Return why a holder may take its grant for lost at `time` (ns), if possible a cause that is not in doubt.

        A careful holder does not wait for the loss: one failed renewal is enough for it.
        """
        renewed = self._keys[grant.key].last_renewal(grant, time).invoke.time
        life = lifetime_ns(self.promises, grant.lease_ns)
        margin = self._causes.size_ns(grant)
        if self.promises.lease == "ends" and time >= renewed + life - margin:
            return Threat(renewed + life - margin, time, "its lease ran out", fault="the end of its lease")
        since = max(self._granted_from(grant), time - min(life, SESSION_NS) - SETTLE_NS)
        for one in self.impacts.affecting(grant, since, time):
            reached = self._may_delay(one, grant) or self.promises.connects_to != "assigned"
            if reached and one.kind != "client-kill":  # that ended an earlier process
                return Threat(one.start, time, one.kind, fault=one.name)
        threats = (threat for threat in self._of(grant) if min(threat.start, threat.end) <= time)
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
            if not signs or (grant.f == "acquire" and not self._bound(jump, grant)):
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
            left_ns = self._causes.size_ns(grant)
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
        shifts = self.shifts.overlapping(start, end)
        if any(self.timeline.stores(shift.fault) for shift in shifts):  # a store takes part in every call
            return None
        if self.impacts.servers == 1:
            return {node for shift in shifts for node in shift.nodes}
        if not self.timeline.leaders or self.promises.connects_to == "any" or self.timeline.entries:
            return None
        called = {call.node for call in (*calls, *self._keys[calls[-1].key].calls.overlapping(start, end))}
        return None if None in called else self.impacts.leaders(start, end).union(filter(None, called))

    def to_all_state(self) -> Iterator[Threat]:
        """Yield the unpromised events that put more than grants at risk: also tokens, releases and queues."""
        yield from self._causes.of_all_state()
        for shift in self.shifts.since(0):
            threat = Threat(shift.start, shift.end, SERVER_CLOCK, sure=True, resumed=shift.end + shift.size_ns)
            yield threat._replace(rule=Rule.WALL_CLOCK, fault=shift.fault.describe())

    def expires_by(self, last: Operation, since: int, life_ns: int) -> int:
        """Return the time (ns) by which a lease of `life_ns` that began at `since` has certainly expired.

        Two things can postpone it. If `last`, the holder's last acquire, renewal or release, got no reply, a fault may
        deliver it late. And a restarted server or a new leader may restart all leases.
        """
        if last.outcome == "info":
            since = self._delivered_by(last, since)
        return self.lease_ends_by(last, since, life_ns)

    def lease_ends_by(self, holder: Operation, since: int, life_ns: int) -> int:
        """Return `expires_by` for a lease whose holder has no request on its way after `since`."""
        return self._expires_by(holder, since, life_ns, self._lease_restarts)

    def _delivered_by(self, call: Operation, sent: int) -> int:
        """Return when (ns) a request has arrived that was `sent` by the call's client, if it ever does."""
        route = self.impacts.client(call), call.node
        if route not in self._deliveries:
            faults = self.impacts.delaying(call, FOREVER, since=0)
            holding = (fault for fault in faults if not fault.closes and not self.tolerated.spares(call, fault))
            self._deliveries[route] = Postponements((fault.start, fault.delivered) for fault in holding)
        return self._deliveries[route].postpone(sent)

    def _expires_by(self, last: Operation, since: int, life_ns: int, restarts: Postponements) -> int:
        life_ns += self.tolerated.slight_shifts_ns(self.impacts.affecting(last, since, since))
        return min(FOREVER, restarts.postpone(since, life_ns) + life_ns)

    @cached_property
    def _lease_restarts(self) -> Postponements:
        spans = list(self.elections)
        for one in self.impacts.all:
            leads = one.quorum or (one.outage and not self.timeline.leaders)
            shifted = one.kind == "clock" and not self.tolerated.is_ignored_clock(one)
            # A node that has lost its store may load all locks again.
            reloads = one.restarts or one.store_outage or self.impacts.servers > 1
            if shifted or (leads and reloads):
                spans += self.tolerated.transitions(one, one.end + SETTLE_NS)
        return Postponements(spans)

    @cached_property
    def _seen_lease_restarts(self) -> Postponements:
        """Return `_lease_restarts` without the end of a fault during which the other servers elected a leader."""
        replaced: set[Interval] = set()
        for fault in filter(self._deposed_leader, self.impacts.all):
            replaced.update(self.tolerated.transitions(fault, fault.end + SETTLE_NS))
        return Postponements(span for span in self._lease_restarts.intervals if span not in replaced)

    def _deposed_leader(self, fault: Impact) -> bool:
        """Return whether the fault took out a minority with the leader, and another server led at its healing."""
        if not fault.outage or self.impacts.no_majority_without(fault.nodes):
            return False
        return self._causes.hits_leader(fault) and fault.nodes.isdisjoint(self.impacts.leaders(fault.heals, fault.end))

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
        until = None
        for reaching in self._order(self._causes.reach(grant), grant):
            if until is None:
                until = self._keys[grant.key].released(grant)
            if reaching.start > until:
                return
            if (bounded := self._bound(reaching, grant)) is None:
                continue
            threats: Iterable[Threat] = [bounded._replace(start=self._age(reaching, grant))]
            if not bounded.loses_state:
                for rule in (self._witness, self._loss, self._write):
                    threats = [left for threat in threats for left in rule(threat, grant)]
            for threat in threats:
                yield threat
                if threat.doubt is None:
                    until = min(until, threat.start)

    def _order(self, threats: IntervalIndex[Threat], grant: Operation) -> Iterator[Threat]:
        """Rule 3: yield the threats that were not over before the lock was granted."""
        return (one for one in threats.since(self._granted_from(grant)) if completed(grant) <= one.granted_by)

    def _age(self, threat: Threat, grant: Operation) -> int:
        """Rule 8: return from when (ns) the threat can end the grant. A lost contact only lets it expire."""
        if threat.rule is not Rule.LOST_CONTACT:
            return threat.start
        return max(threat.start, grant.invoke.time + self._shortest_life_ns(grant))

    def _shortest_life_ns(self, grant: Operation) -> int:
        """Return for how long (ns) after its acquire a grant lasts without any renewal."""
        promises = self.promises
        timeout_ns = grant.lease_ns if promises.lease == "renewed" else nanoseconds(promises.session_timeout_s or 0)
        life_ns = round((timeout_ns or 0) * (1 - self.strict.clock_error))
        if promises.session == "per-connection":
            # The acquire renews the session, but a follower tells its leader that only with its next heartbeat.
            return round(life_ns * SAFE_SILENCE)
        has_own_timer = promises.session == "per-lock" or (promises.session is None and promises.lease == "renewed")
        return life_ns if has_own_timer else 0  # a shared session may have been about to expire

    def _loss(self, threat: Threat, grant: Operation) -> Iterable[Threat]:
        """Rule 5: return the threat, but not before the holder's server last honoured the grant."""
        return _not_before(threat, *self._honoured_until(grant), HONOURED)

    def _write(self, threat: Threat, grant: Operation) -> Iterable[Threat]:
        """Rule 6: return the threat, but not before the acquire last wrote to the lock."""
        return _not_before(threat, *self._written_until(grant), LATE_WRITE)

    def _witness(self, threat: Threat, grant: Operation) -> Iterable[Threat]:
        """Rule 7: return the threat, unless the grant lasted until its release, and not while its session was alive.

        A proof that a lagging node could explain outweighs only a threat that is unlikely to have ended the grant.
        """
        if (sign := self.outlived_rival(grant)) is None:
            return [threat]
        if sign.proof.ambiguous:
            return [threat] if threat.sure else _not_before(threat, 0, sign.proof.alive_at, BLIND_RELEASE)
        if sign.proof.firm or threat.doubt or (self._is_brief(threat, grant) and threat.reason != CLOSED):
            return [] if sign.source is Source.GRANT else _not_before(threat, sign.proof.alive_at, 0, LAGGING_NODE)
        return [threat] if threat.sure else _not_before(threat, 0, sign.proof.alive_at, LAGGING_NODE)

    def _is_brief(self, threat: Threat, grant: Operation) -> bool:
        return self.silence_ns(threat, grant) < SAFE_SILENCE * self._causes.size_ns(grant) / RENEWED_WITH_LEFT

    def _honoured_until(self, grant: Operation) -> tuple[int, int]:
        """Return the last times (ns) at which the holder's server surely, and perhaps, honoured the grant; 0 if never.

        Many libraries release a lock successfully although its session is over. So except for a renewal, an answer
        counts only if the holder never lost its own server, and is sure only if that server could not yet have heard
        from the others.
        """
        surely = perhaps = 0
        for call in self._keys[grant.key].confirmations(grant):
            end = completed(call)
            met = self._causes.interruptions(grant, grant, completed(grant), end)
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
        return own or one.quorum or self._causes.hits_leader(one)

    def _bound(self, threat: Threat, grant: Operation) -> Threat | None:
        """Rule 4: return the threat if it can explain the loss; None if the grant was still held long afterwards.

        If the history shows the loss only long after the threat, the cause is uncertain, and the result has `doubt`
        set.
        """
        leased = grant.lease_ns is not None and self.promises.lease == "ends"
        life = grant.lease_ns or 0  # if nothing expires, a loss must show soon
        if self._connected or leased:
            life = latest_expiry_ns(self.promises, grant.lease_ns)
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
            if self.promises.lease != "renewed":
                return FOREVER
            own_life = latest_expiry_ns(self.promises, acquire.lease_ns)
            return self._expires_by(grant, completed(acquire), own_life, restarts) + SETTLE_NS

        alive = [] if self.promises.several else list(key.seen_alive(grant, survived, lost, orphan_ends))
        if not all(self._disturbed(sign, grant) for sign in alive):
            return None
        if threat.sure and not alive:
            return threat if threat.loses_state else threat._replace(rule=Rule.SURE_LOSS)
        if not self._is_brief(threat, grant) and self._sessions.has_ended(grant, survived):
            return threat._replace(rule=Rule.SESSION_GONE)
        return threat._replace(doubt=threat.doubt or LATE_LOSS)

    def _disturbed(self, call: Operation, grant: Operation) -> bool:
        """Return whether a fault reached the call. A library that cannot reach its servers may refuse a free lock."""
        period = call.invoke.time - SETTLE_NS, completed(call)
        faults = self.impacts.affecting(call, *period)
        if not self._connected:
            return bool(faults)
        return any(not one.outage for one in faults) or bool(self._causes.interruptions(call, grant, *period))

    @cached_property
    def _keys(self) -> dict[str, KeyEvidence]:
        by_key = grouped(self._operations, lambda one: one.key)
        return {key: KeyEvidence(operations) for key, operations in by_key.items()}


def _not_before(threat: Threat, surely: int, perhaps: int, doubt: str) -> Iterator[Threat]:
    """Yield the threat, which cannot have ended a grant that was `surely` or `perhaps` in force at a later time."""
    if max(threat.start, surely) < perhaps:
        yield threat._replace(start=max(threat.start, surely), doubt=threat.doubt or doubt)
    yield threat._replace(start=max(threat.start, surely, perhaps))
