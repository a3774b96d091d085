"""Finds the periods in which one client could not be served, for `checker.faults.exemptions`.

A fault of the client, of its link to its own server, or of that server interrupts it for as long as the fault lasts.
A fault of other servers does so only while the history shows that its own server could not serve:

- no majority was left, or a faulty server was the last one seen to lead. A prompt grant or renewal through the client's
  server disproves this. A refusal does not, because a server may refuse from stale state. If the old leader cannot have
  taken part in that grant, another one leads from then on, whether or not that was reported.
- the nodes' store was out, or the link to it from the client's server or the leader. The same disproves this.
- calls to the client's server failed or were slow. Any answer in between disproves this.

A restarted server is out until it answers the monitor again, and then for as long as calls to it keep failing.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import accumulate, pairwise
from typing import NamedTuple

from checker.bounds import DETECTION_NS, SETTLE_NS
from checker.error_reasons import Reason
from checker.faults.affected_clients import CLIENT
from checker.faults.fault_scope import CLOCKS, FOREVER, PEER_OUTAGE, PROBE_NS, Impact, Impacts, by_period, nanoseconds
from checker.faults.traits import Topology, traits
from checker.intervals import IntervalIndex, indexed
from checker.operations import LOST, Operation, refused, wait_end
from checker.timeline import Timeline

Span = tuple[int, int]

#: Where contact was lost. These are the reasons of exemptions, as results list them.
CUT_OFF, SERVER_OUT, NO_QUORUM = "holder paused or cut off", "holder's server down or isolated", "no leader or quorum"

#: The outcomes that say nothing about a server, because the caller or the testbed ended the call.
_NOT_THE_SERVERS = (Reason.STAGED, Reason.CANCELLED, Reason.ABANDONED, Reason.ENDED, Reason.STEPPED_DOWN)


class Interruption(NamedTuple):
    """A fault, narrowed to a period in which it kept a client from being served.

    `connected`: the client's own server was running and within its reach all the same.
    """

    impact: Impact
    reason: str
    connected: bool = False


class _FirstEnds:
    """Finds the first end among the calls that began at some point or later. `calls` are sorted (beginning, end)."""

    def __init__(self, calls: Sequence[Span]) -> None:
        self._began = [began for began, _ in calls]
        self._ends = list(accumulate((end for _, end in reversed(calls)), min))[::-1]

    def since(self, point: int, default: int) -> int:
        place = bisect_left(self._began, point)
        return self._ends[place] if place < len(self._ends) else default


class _Service(NamedTuple):
    """What the calls to one server show. All lists are sorted, and times are in nanoseconds."""

    #: The calls that got no answer, or a late one.
    troubled: IntervalIndex[Span]
    #: Those that got none.
    failed: IntervalIndex[Span]
    #: When calls were answered, and when a lock was granted or renewed without delay.
    answered: list[int]
    granted: list[int]
    #: The ends of those prompt calls, by the history positions at which they began.
    grants: _FirstEnds


class Contact:
    """The interruptions of each client of one history. `pinned`: clients use only their assigned servers."""

    def __init__(self, impacts: Impacts, timeline: Timeline, operations: Sequence[Operation], *, pinned: bool) -> None:
        self._impacts = impacts
        self._timeline = timeline
        self._operations = operations
        self._pinned = pinned
        self._found: dict[tuple[int, str | None, int], IntervalIndex[Interruption]] = {}
        self._services: dict[tuple[str | None, int], _Service] = {}

    def interruptions(self, call: Operation, needed_ns: int) -> IntervalIndex[Interruption]:
        """Return what interrupted the call's client. A server that answers within `needed_ns` is serving."""
        key = self._impacts.client(call), call.node, needed_ns
        if key not in self._found:
            faults = (one for one in self._impacts.affecting(call) if one.kind not in (*CLOCKS, PEER_OUTAGE))
            found = (interruption for one in faults for interruption in self._caused_by(one, *key))
            self._found[key] = IntervalIndex(found, lambda one: (one.impact.start, one.impact.end))
        return self._found[key]

    def resumed(self, restart: Impact) -> int:
        """Return the latest time (ns) at which the servers can have begun to serve again after a restart."""
        leaders = self._timeline.leaders
        place = bisect_left(leaders, restart.heals, key=lambda one: nanoseconds(one.time_s))
        seen = nanoseconds(leaders[place].time_s) if place < len(leaders) else FOREVER
        first = min(self._answers.since(restart.heals, default=restart.end), seen)
        if not restart.probed:
            return max(restart.end, first)
        failures = bisect_right(self._failures, first)
        return max(restart.end + PROBE_NS, self._failures[failures - 1] if failures else 0)

    @cached_property
    def _answers(self) -> _FirstEnds:
        return _FirstEnds([(one.invoke.time, one.last_time) for one in self._operations if _answered(one)])

    @cached_property
    def _failures(self) -> list[int]:
        return sorted(one.last_time for one in self._operations if _failed(one))

    def _caused_by(self, one: Impact, client: int, node: str | None, needed_ns: int) -> Iterator[Interruption]:
        out = self._among_servers(one)
        # A client that is cut off together with its server has lost no more than that server has.
        together = (
            one.outage and node in out.nodes and not any({f"{CLIENT}{client}", node} == {*link} for link in one.cuts)
        )
        if not together and self._cuts_off(one, client, node):
            yield Interruption(one, CUT_OFF)
        if not one.outage:
            return
        service = self._service(node, needed_ns)
        host = node.rpartition(":")[0] if node is not None and node in self._timeline.entries else node
        if self._impacts.servers == 1 or host in out.nodes or not (out.nodes or one.cuts):
            end = _failing_until(service, one) if one.restarts else one.end
            yield Interruption(one._replace(end=end), SERVER_OUT, bool(one.cuts) and self._impacts.servers > 1)
            return
        joint = [(part.start, part.end) for part in self._impacts.joint_losses(out, self._outages)]
        if self._takes_store(one, host):
            joint.append((one.start, min(FOREVER, one.end + SETTLE_NS)))
        end = _failing_until(service, one) if joint and one.restarts else one.end + SETTLE_NS
        calls = _within(service.troubled.overlapping(one.start, end), one.start, end)
        troubled = _between(_joined(calls, DETECTION_NS), service.answered)
        unserved = _between(_joined([*joint, *self._leaderless(out, service), *troubled], -1), service.granted)
        for start, end in unserved:
            if end - start >= needed_ns:
                yield Interruption(one._replace(start=start, end=end, closes=False), NO_QUORUM, connected=True)
        if one.closes:  # a server that loses its majority may drop its clients at once
            yield from (
                Interruption(one._replace(start=start, end=end, lag=0), NO_QUORUM, connected=True)
                for start, end in joint
            )

    def _takes_store(self, outage: Impact, node: str | None) -> bool:
        """Return whether the outage kept a node from its store, or the leader that works for that node."""
        cut_off = {end for link in outage.cuts if outage.stores.intersection(link) for end in link}
        needed = {node, *self._impacts.leaders(outage.start, outage.end)}
        return outage.store_outage or not cut_off.isdisjoint(needed)

    def _cuts_off(self, one: Impact, client: int, node: str | None) -> bool:
        """Return whether the fault hit the client itself, or its links to the servers that it needs."""
        name = f"{CLIENT}{client}"
        unreached: Collection[str] = {end for link in one.cuts if name in link for end in link} - {name}
        if not unreached:
            if one.outage or one.clients is not None:
                return not one.outage
            unreached = one.nodes  # it affects the connections of all clients to these servers
        if unreached and node in self._timeline.entries:  # it does not use its own links to the servers
            return False
        if not unreached or node is None or node in unreached or self._impacts.servers == 1:
            return True
        return not self._pinned and self._impacts.no_majority_without(unreached)

    def _among_servers(self, outage: Impact) -> Impact:
        """Return the outage with only the servers that lost their peers. Its cuts may also name clients."""
        links = [link for link in outage.cuts if not any(end.startswith(CLIENT) for end in link)]
        if not links:
            return outage
        isolated = self._impacts.isolated(links, self._impacts.leaders(outage.start, outage.end))
        if not isolated and not self._timeline.leaders:  # any of these links may have led to the leader
            isolated = frozenset(end for link in links for end in link)
        return outage._replace(nodes=isolated)

    @cached_property
    def _outages(self) -> IntervalIndex[Impact]:
        return by_period(self._among_servers(one) for one in self._impacts.all if one.outage)

    @cached_property
    def _terms(self) -> IntervalIndex[tuple[str, Span]]:
        """Return each leader, with the period in which it was the last one seen to lead."""
        leaders = self._timeline.leaders
        changes = [0, *(nanoseconds(one.time_s) for one in leaders[1:]), FOREVER]
        return IntervalIndex(zip((one.node for one in leaders), pairwise(changes), strict=False), lambda term: term[1])

    def _leaderless(self, outage: Impact, service: _Service) -> Iterator[Span]:
        """Yield the parts of an outage in which one of its servers was the last one seen to lead, and not replaced."""
        deposed = self._impacts.leaders(outage.start, outage.start) if outage.kind == "transfer" else outage.nodes
        terms = (term for leader, term in self._terms.overlapping(outage.start, outage.end) if leader in deposed)
        # These keep their servers from any part in a grant, without a break until they are healed.
        is_unbroken = traits(outage.kind).topology in (Topology.DOWN, Topology.CUT)
        replaced = service.grants.since(outage.injected_at + 1, FOREVER) if is_unbroken else FOREVER
        return _within(terms, outage.start, min(outage.end, replaced))

    def _service(self, node: str | None, needed_ns: int) -> _Service:
        if (node, needed_ns) not in self._services:
            # A library may answer the question `lost` without its server.
            calls = (one for one in self._operations if one.node == node and one.f != LOST)
            self._services[node, needed_ns] = self._shown_by(calls, needed_ns)
        return self._services[node, needed_ns]

    def _shown_by(self, calls: Iterable[Operation], needed_ns: int) -> _Service:
        late, failures, answered, grants = [], [], [], []
        for call in calls:
            due = wait_end(call) if call.f == "acquire" else call.invoke.time
            ended = call.last_time
            if _answered(call) and ended - due < needed_ns:
                answered.append(ended)
                if call.outcome == "ok" and ended - call.invoke.time < needed_ns:
                    grants.append((call.index, ended))
            elif _failed(call):
                if not self._own_fault(call):
                    failures.append(call)
            elif ended - due >= needed_ns and not self._own_fault(call):
                late.append((due, ended))
        granted = sorted(ended for _, ended in grants)
        failed = [(self._failing_since(call, granted), call.last_time) for call in failures]
        return _Service(indexed([*late, *failed]), indexed(failed), sorted(answered), granted, _FirstEnds(grants))

    def _failing_since(self, call: Operation, granted: Sequence[int]) -> int:
        """Return since when (ns) a failed call shows trouble. `granted` has the times of its server's prompt grants.

        It may have been waiting its turn until a kill ended it, or if it went on waiting after such a grant.
        """
        since = call.last_time - DETECTION_NS
        outages = self._outages.overlapping(since, call.last_time)
        kills = (one.start for one in outages if one.closes and one.start >= since)
        served = 0
        # If no leader is reported, a waiter may be all that shows an election.
        if self._timeline.leaders and (place := bisect_right(granted, min(since, wait_end(call)))):
            served = granted[place - 1]
        return max(call.invoke.time, *kills, served)

    def _own_fault(self, call: Operation) -> bool:
        return any(one.clients is not None for one in self._impacts.affecting(call, call.invoke.time, call.last_time))


def _answered(call: Operation) -> bool:
    """Return whether a server must have answered the call. A release may succeed without one."""
    return call.f in ("acquire", "renew") and (call.outcome == "ok" or refused(call))


def _failed(call: Operation) -> bool:
    definite = call.outcome == "ok" or refused(call) or call.reason in (Reason.HELD, Reason.NOT_HELD)
    return call.completion is not None and not definite and call.reason not in _NOT_THE_SERVERS


def _failing_until(service: _Service, restart: Impact) -> int:
    """Return the end of the unbroken series of failed calls that goes on when a restart ends.

    A short series does not count: after a restart, each pooled connection fails once. Nor does a late answer of a
    server that has answered the monitor again: some libraries overrun their wait for a held lock.
    """
    since, calls = restart.end, service.failed if restart.probed else service.troubled
    place = bisect_left(service.answered, since)
    answered = service.answered[place] if place < len(service.answered) else FOREVER
    end = since
    for began, ended in calls.since(since):
        if began >= answered or began - end > DETECTION_NS:
            break
        end = max(end, min(ended, answered))
    return end if end - since >= SETTLE_NS else since


def _within(spans: Iterable[Span], start: int, end: int) -> Iterator[Span]:
    return ((max(since, start), min(until, end)) for since, until in spans if since < end and until > start)


def _joined(spans: Iterable[Span], gap_ns: int) -> list[Span]:
    """Return the spans in order, with those that are at most `gap_ns` apart merged into one."""
    merged: list[Span] = []
    for start, end in sorted(spans):
        if merged and start - merged[-1][1] <= gap_ns:
            merged[-1] = merged[-1][0], max(merged[-1][1], end)
        else:
            merged.append((start, end))
    return merged


def _between(spans: Iterable[Span], times: Sequence[int]) -> Iterator[Span]:
    """Yield the parts into which the sorted `times` divide the spans."""
    for start, end in spans:
        yield from pairwise([start, *times[bisect_right(times, start) : bisect_left(times, end)], end])


def silences(impacts: Iterable[Impact], needed_ns: int, busy: Iterable[Span] = ()) -> list[Span]:
    """Return the periods in which a client was out of contact for at least `needed_ns`.

    Interruptions that follow each other closely count as one.
    """
    spans = [
        (one.start, max(one.end, one.delivered if one.kind == "delay" else 0))
        for one in impacts
        if one.lag >= needed_ns and one.kind not in CLOCKS
    ]
    merged = _joined([*spans, *busy], min(needed_ns, DETECTION_NS))
    return [(start, end) for start, end in merged if end - start >= needed_ns]
