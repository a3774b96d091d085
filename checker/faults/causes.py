"""Finds the events that can end a grant under a lock's promises: the rules *reach* and *size* of `exemptions`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property

from checker.bounds import DETECTION_NS, SETTLE_NS
from checker.faults.client_contact import NO_QUORUM, Contact, Interruption, silences
from checker.faults.fault_scope import CLOCKS, FOREVER, PEER_OUTAGE, Impact, nanoseconds
from checker.faults.known_limits import CLIENT_CLOCK, CLOSED, FAILOVER, POWER_LOSS, RESTART, SERVER_LOSS
from checker.faults.rules import Rule
from checker.faults.threats import OTHER_SERVER, SHORT_SESSION, STARVATION, UNSEEN_FAILOVER, Threat
from checker.faults.tolerated_faults import ToleratedFaults
from checker.intervals import IntervalIndex, between
from checker.operations import Operation
from checker.promises import Promises
from checker.timeline import NANOSECONDS

#: Libraries renew a lease or a session with at least this share of it left.
RENEWED_WITH_LEFT = 0.25
#: How long a session may outlive its client unless the lock declares `session_timeout_s`.
SESSION_NS = 30 * NANOSECONDS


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


class Causes:
    """The threats in one history. `needs_contact` is set if a grant lasts only while its holder reaches a server."""

    def __init__(
        self,
        tolerated: ToleratedFaults,
        elections: Sequence[tuple[int, int]],
        *,
        needs_contact: bool,
        fails_over: bool | None,
    ) -> None:
        self.tolerated = tolerated
        self.promises = tolerated.promises
        self.impacts = tolerated.impacts
        self.timeline = tolerated.timeline
        self.elections = elections
        self._needs_contact = needs_contact
        self._fails_over = fails_over
        self._by_client: dict[tuple[int, str | None, int | None] | None, IntervalIndex[Threat]] = {}

    @cached_property
    def _contact(self) -> Contact:
        pinned = self.promises.connects_to == "assigned"
        return Contact(self.impacts, self.timeline, self.tolerated.operations, pinned=pinned)

    def of_all_state(self) -> Iterator[Threat]:
        """Yield the unpromised losses that put more than grants at risk: also tokens, releases and queues."""
        for one in self.impacts.all:
            # If all servers restart, none is left to take over, so that is no failover.
            takeover = None if one.restarts and self._hits_all(one) else self._server_loss(one)
            for threat in filter(None, (self._power_loss(one), takeover)):
                yield from self._at_transitions(threat, one)
        yield from self._failovers()

    def reach(self, grant: Operation) -> IntervalIndex[Threat]:
        """Rule 1: return the events that destroy unpromised state, or keep this holder from being served."""
        client = (self.impacts.client(grant), grant.node, grant.lease_ns) if self._needs_contact else None
        if client not in self._by_client:
            threats = [*self._state_losses(), *(self._contact_losses(grant) if self._needs_contact else ())]
            self._by_client[client] = IntervalIndex(threats, lambda one: (one.start, one.end))
        return self._by_client[client]

    def _state_losses(self) -> Iterator[Threat]:
        """Yield the events that the lock does not promise to survive."""
        for one in self.impacts.all:
            # One fault can be several such events, which end at different times.
            for threat in filter(None, (self._restart(one), self._power_loss(one), self._server_loss(one))):
                yield from self._at_transitions(threat, one)
        yield from self._failovers()

    def _at_transitions(self, threat: Threat, fault: Impact) -> Iterator[Threat]:
        return (threat._replace(start=start, end=end) for start, end in self.tolerated.transitions(fault, threat.end))

    def _only_followers(self, one: Impact) -> bool:
        return bool(self.timeline.leaders) and not one.quorum

    def _restart(self, one: Impact) -> Threat | None:
        if one.restarts and "restart" not in self.promises.survives and not self._only_followers(one):
            return Threat(one.start, one.end, RESTART, sure=True, fault=one.name)
        return None

    def _power_loss(self, one: Impact) -> Threat | None:
        hits_all_copies = one.store_outage or self._hits_all(one)
        if one.kind == "power-cut" and self.promises.fsync == "deferred" and hits_all_copies:
            election_ns = SETTLE_NS if self.impacts.servers > 1 else 0
            return Threat(one.start, one.end + election_ns, POWER_LOSS, sure=True, fault=one.name)
        return None

    def _server_loss(self, one: Impact) -> Threat | None:
        noticed = one.closes or min(one.lag, one.end - one.start) >= DETECTION_NS
        is_replicated = self.impacts.servers > 1 or len(one.stores) > 1
        if not (one.outage and noticed and is_replicated):
            return None
        survives = self.promises.survives
        settled = one.end + SETTLE_NS
        if "failover" not in survives and not self._only_followers(one) and self._may_fail_over(one):
            return Threat(one.start, settled, self._loss_between(one.start, settled), fault=one.name)
        if "minority" not in survives:
            # Without a known leader, a failover that the history does not show may end after the fault.
            return Threat(one.start, one.end if self.timeline.leaders else settled, SERVER_LOSS, fault=one.name)
        if "failover" not in survives and not self.timeline.leaders and self._fails_over is None:
            return Threat(one.start, settled, FAILOVER, doubt=UNSEEN_FAILOVER)
        return None

    def _failovers(self) -> Iterator[Threat]:
        if "failover" in self.promises.survives:
            return
        for start, end in self.elections:
            change = f"the leader change at {end / NANOSECONDS:.3f} s"
            yield Threat(start, end, self._loss_between(start, end), sure=True, fault=change)

    def _loss_between(self, start: int, end: int) -> str:
        """Return the reason for a lock that was lost with a leader: a failover only if another one was seen."""
        return FAILOVER if len(self.impacts.leaders(start, end)) > 1 else SERVER_LOSS

    def _hits_all(self, outage: Impact) -> bool:
        return len(outage.nodes - outage.stores) >= self.impacts.servers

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

    def size_ns(self, grant: Operation) -> int:
        """Rule 2: return the shortest loss of contact (ns) that can end the grant."""
        life = lifetime_ns(self.promises, grant.lease_ns)
        return round((min(life, grant.lease_ns or life) if self._timeout_assumed else life) * RENEWED_WITH_LEFT)

    def interruptions(
        self, call: Operation, grant: Operation, start: int = 0, end: int = FOREVER
    ) -> list[Interruption]:
        return self._contact.interruptions(call, self.size_ns(grant)).overlapping(start, end)

    def _contact_losses(self, grant: Operation) -> Iterator[Threat]:
        """Yield the causes that can have kept the grant's client from renewing its lease or session."""
        promises, margin, interruptions = self.promises, self.size_ns(grant), self.interruptions(grant, grant)
        for one in self.impacts.affecting(grant):
            if one.kind in CLOCKS and one.lag >= margin and one.clients is not None:
                yield Threat(one.start, one.end, CLIENT_CLOCK, rule=Rule.WALL_CLOCK, fault=one.name)
            elif one.kind == PEER_OUTAGE and one.end - one.start >= margin:
                threat = Threat(one.start + margin, one.end, NO_QUORUM, granted_by=one.heals)
                yield threat._replace(rule=Rule.LOST_CONTACT, fault=one.name)
        for one, _, _ in interruptions:
            if self._ends_on_disconnect and one.closes:
                sure = "restart" not in promises.survives
                threat = Threat(one.start, one.end, CLOSED, sure, resumed=self._resumed([one]))
                yield threat._replace(rule=Rule.CLOSED, fault=one.name)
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
            threat = Threat(start + margin, end, longest.reason, sure, resumed=resumed)
            yield threat._replace(rule=Rule.LOST_CONTACT, fault=longest.impact.name)
        yield from self._possible_contact_losses(grant)

    def _resumed(self, faults: Iterable[Impact]) -> int:
        return max((self._contact.resumed(one) for one in faults if one.restarts), default=0)

    def _possible_contact_losses(self, grant: Operation) -> Iterator[Threat]:
        """Yield the causes of a lost contact that the history neither shows nor rules out."""
        promises, margin = self.promises, self.size_ns(grant)
        session = promises.lease == "session"
        reached = [one.impact for one in self.interruptions(grant, grant)]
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
            if session or unknown or (promises.connects_to == "any" and self.hits_leader(one))
        ]
        for one in elsewhere:
            if (
                self._ends_on_disconnect
                and one.closes
                and (
                    self.hits_leader(one)
                    or (balanced and not self.timeline.leaders)
                    or "minority" not in promises.survives
                )
            ):
                yield Threat(one.start, one.end, CLOSED, doubt=OTHER_SERVER, rule=Rule.CLOSED)
        for doubt, spans, needed in (
            (SHORT_SESSION, unstarved if self._timeout_assumed else (), shortest),
            (OTHER_SERVER, silences(elsewhere, margin), margin),
            (STARVATION, sorted(set(stalled) - set(unstarved)), shortest),
        ):
            for start, end in spans:
                yield Threat(start + needed, end, doubt, doubt=doubt, rule=Rule.LOST_CONTACT)

    def hits_leader(self, one: Impact) -> bool:
        return bool(one.nodes & self.impacts.leaders(one.start, one.end))
