"""Decides from when a call was owed service, and names the rule and the fault that exempt the time before.

Each rule returns the times until which it exempts a call, and the latest counts. No rule looks at another's result, so
a further fault can only make a call less owed. The recovery bound starts at that time.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import islice
from typing import NamedTuple

from checker.bounds import CALL_S
from checker.claims import node_exits
from checker.faults.exemptions import Exemptions, latest_expiry_ns
from checker.faults.fault_scope import CLOCKS, FOREVER, Impact, nanoseconds
from checker.faults.known_limits import LIMITS, Symptom
from checker.faults.rules import Rule
from checker.faults.threats import Threat
from checker.history import History, Operation
from checker.intervals import IntervalIndex, between
from checker.operations import refused
from checker.options import Options
from checker.service.quorums import Quorums
from checker.timeline import NANOSECONDS


def patience_s(bound_s: float) -> float:
    """Return for how long a runner must leave a silent service as it is, so that an outage can be judged."""
    return bound_s + CALL_S


class Exempt(NamedTuple):
    """By the `rule`, the `fault` that began at `since` (ns) left no service owed `until` then."""

    until: int
    rule: Rule
    fault: str
    since: int


class Owed(NamedTuple):
    """Service was owed `since` then (ns), in spite of the `tolerated` faults. `exempt` explains the time before."""

    since: int
    bound_ns: int
    tolerated: Sequence[Impact] = ()
    exempt: Exempt | None = None


class Duty:
    """What the service of one history owed its callers."""

    def __init__(self, history: History, exemptions: Exemptions, options: Options) -> None:
        self._history = history
        self._exemptions = exemptions
        self._impacts = exemptions.impacts
        self._tolerated = exemptions.tolerated
        self._promises = exemptions.promises
        self.quorums = Quorums(history, exemptions)
        self.recovery_ns = nanoseconds(options.recovery_s_max)
        self.failover_ns = nanoseconds(options.progress_s_max)
        #: Whether the lock promises to serve while a node is out.
        self.survives = not {"failover", "minority"}.isdisjoint(self._promises.survives)
        self._exits = [((event.value or {}), event.time) for event in node_exits.exits(history.events)]
        #: When (ns) each node was found to have exited for good.
        self.exited: dict[str, int] = {one["node"]: at for one, at in self._exits[::-1] if not one.get("restarted")}
        # Independent servers have no election to wait for.
        is_replicated = self._impacts.servers > 1 and "minority" in self._promises.survives
        is_prompt = self._tolerated.independent and is_replicated
        #: The shortest bound (ns) that any call can have.
        self.shortest_ns = min(self.recovery_ns, self.failover_ns) if is_prompt else self.recovery_ns

    def of(self, call: Operation, start: int, *, of_all: bool = False) -> Owed:
        """Return from when the call's client was owed service, in a series of failures that began at `start` (ns).

        `of_all` is set if no client at all was served meanwhile.
        """
        faults = self._impacts.delaying(call, call.last_time, since=start)
        shifts = [one for one in self._impacts.affecting(call, start, call.last_time) if one not in faults]
        untolerated, tolerated = self._split(call, [*faults, *shifts])
        exemptions = [
            *self._node_gone(call),
            *self._recovery(untolerated),
            *self._failover(tolerated),
            *self._chosen_node(call, () if of_all else tolerated),
            *self._blocked_by_client(call, start),
            *self._leftover_grant(call, start, tolerated),
            *self._shrunk_quorum(call),
        ]
        exempt = max(exemptions, key=lambda one: one.until, default=None)
        if exempt is None or exempt.until <= start:
            return Owed(start, self._bound_ns(tolerated, ()), tolerated)
        return Owed(exempt.until, self._bound_ns(tolerated, untolerated), tolerated, exempt)

    def of_demand(self, call: Operation, start: int) -> int:
        """Return from when (ns) a story's step was owed the service that it `needs`."""
        # The author demands service under these cuts, so one direction counts like both.
        faults = [
            fault._replace(cuts=(*fault.cuts, *((sink, source) for source, sink in fault.cuts)))
            for fault in self._impacts.affecting(call, start, call.last_time)
        ]
        untolerated, tolerated = self._split(call, faults)
        return max([start, *(one.until for one in self._recovery(untolerated)), *(one.start for one in tolerated)])

    def _split(self, call: Operation, faults: Sequence[Impact]) -> tuple[list[Impact], list[Impact]]:
        """Return the faults that had to end before the call's client was owed service, and the others."""
        ordered = sorted(faults, key=lambda fault: fault.delivered)
        count = len(ordered)
        while count and self._tolerated.must_serve(call, ordered[count - 1 :]):
            count -= 1
        return ordered[:count], ordered[count:]

    def _bound_ns(self, tolerated: Sequence[Impact], untolerated: Sequence[Impact]) -> int:
        bound_ns = self.failover_ns if tolerated and self._tolerated.independent else self.shortest_ns
        return max(bound_ns, self.recovery_ns) if untolerated else bound_ns

    def binds(self, node: str | None, time: int) -> bool:
        """Return whether the exits leave a node bound to serve at this time (ns)."""
        gone = [name for name, exited in self.exited.items() if exited <= time]
        if node in gone:
            return False  # the claim `crashes` judges that
        if gone and (not self.survives or self._impacts.no_majority_without(gone)):
            return False
        return self._promises.quorum != "shrinks" or not any(map(self._left_a_smaller_group, gone))

    def _left_a_smaller_group(self, node: str) -> bool:
        """Return whether another node may have been out when this one exited."""
        exited = self.exited[node]
        outages = [impact for impact in self._impacts.all if impact.outage and impact.start < exited]
        return any(impact.nodes - {node} - self.serving(impact.heals, exited) for impact in outages)

    def serving(self, start: int, end: int) -> set[str | None]:
        """Return the nodes that granted a lock between two times (ns)."""
        asked = between(self.grants, start, end, lambda call: call.invoke.time)
        return {call.node for call in asked if call.last_time < end}

    @cached_property
    def grants(self) -> list[Operation]:
        return [call for call in self._history.operations if (call.f, call.outcome) == ("acquire", "ok")]

    # The rules

    def _node_gone(self, call: Operation) -> Iterator[Exempt]:
        """An exit excuses its own node unless that is started again, and gives the others the time of a failover."""
        longer_ns = max(0, self.failover_ns - self.recovery_ns)
        # An exit is found up to a poll after the calls that it has ended.
        is_bound = call.node not in self.exited and self.binds(call.node, call.last_time)
        for value, exited in self._exits:
            fault = f"the exit of {value['node']} at {exited / NANOSECONDS:.3f} s"
            if not (is_bound or value.get("restarted")):
                yield Exempt(FOREVER, Rule.NODE_GONE, fault, exited)
            elif exited <= call.last_time:
                yield Exempt(exited + longer_ns, Rule.FAILOVER, fault, exited)

    def _recovery(self, untolerated: Sequence[Impact]) -> Iterator[Exempt]:
        """Each such fault may break a connection again, so the bound starts again when its messages have arrived."""
        return (Exempt(fault.delivered, Rule.RECOVERY, fault.name, fault.start) for fault in untolerated)

    def _failover(self, tolerated: Sequence[Impact]) -> Iterator[Exempt]:
        for fault in tolerated:
            if (elected := self._tolerated.failed_over_by(fault)) > fault.start:
                yield Exempt(elected, Rule.FAILOVER, fault.name, fault.start)

    def _chosen_node(self, call: Operation, tolerated: Sequence[Impact]) -> Iterator[Exempt]:
        """A refusal is an answer, from whichever node."""
        if self._promises.connects_to == "any" and not self._tolerated.independent and not refused(call):
            felt = (fault for fault in tolerated if not self._tolerated.is_ignored_clock(fault))
            yield from (Exempt(fault.delivered, Rule.OWN_CHOICE, fault.name, fault.start) for fault in felt)

    def _blocked_by_client(self, call: Operation, start: int) -> Iterator[Exempt]:
        """On the faulty client's key, only the caller's own grant or the end of that client's session ends this."""
        client = self._impacts.client(call)
        involved = self._exemptions.clients
        for fault in self._blocking.overlapping(start, call.last_time):
            until = involved.affects_until(fault, call)
            if until is None or client in (fault.clients or ()):
                continue
            until = min(until, involved.served_during(fault, client), self._exemptions.silent.session_end(fault, call))
            yield Exempt(until, Rule.BLOCKED, fault.name, fault.start)

    def _leftover_grant(self, call: Operation, start: int, tolerated: Sequence[Impact]) -> Iterator[Exempt]:
        """A server that missed a release refuses the key for one more lease, and for as long as its clock is behind."""
        if not refused(call):
            return
        life_ns = latest_expiry_ns(self._promises, call.lease_ns)
        shifts = (fault for fault in tolerated if self._tolerated.is_followers_shift(fault))
        shifted_ns = sum(shift.lag for shift in shifts if not self._tolerated.is_ignored_clock(shift))
        for fault in tolerated[-1:]:
            until = start + shifted_ns + (life_ns if life_ns < FOREVER else 0)
            yield Exempt(until, Rule.LEFTOVER, fault.name, fault.start)
        first = self._history.by_key[call.key][0]
        losses = () if first is call else self._lost_releases.latest_first(first.invoke.time, call.last_time)
        for loss in islice((loss for loss in losses if loss.end <= call.last_time), 1):
            life_ns = max(life_ns, latest_expiry_ns(self._promises, first.lease_ns))
            expired = self._exemptions.expires_by(first, max(loss.end, loss.resumed), life_ns)
            yield Exempt(expired, Rule.LEFTOVER, loss.fault, loss.start)

    def _shrunk_quorum(self, call: Operation) -> Iterator[Exempt]:
        if self._promises.quorum == "shrinks" and (swap := self.quorums.swap_before(call.last_time)) is not None:
            yield Exempt(swap.delivered, Rule.SHRUNK_QUORUM, swap.name, swap.start)

    @cached_property
    def _blocking(self) -> IntervalIndex[Impact]:
        """The faults that can leave a client's request or transaction open at the server."""
        faults = (one for one in self._impacts.all if one.clients and not one.closes and one.kind not in CLOCKS)
        return IntervalIndex(faults, lambda fault: (fault.start, fault.delivered))

    @cached_property
    def _lost_releases(self) -> IntervalIndex[Threat]:
        losses = self._exemptions.to_all_state()
        lingering = (loss for loss in losses if Symptom.LINGERING_GRANT in LIMITS[loss.reason].symptoms)
        return IntervalIndex(lingering, lambda loss: (loss.start, loss.end))
