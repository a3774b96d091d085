"""Finds the periods in which one client could not be served, for `checker.faults.exemptions`.

A fault of the client, of its link to its own server, or of that server interrupts it for as long as the fault lasts.
A fault of other servers does so only while the history shows that its own server could not serve:

- no majority was left, or a faulty server was the last one seen to lead. A prompt grant or renewal through the client's
  server disproves this. A refusal does not, because a server may refuse from stale state. If the old leader cannot have
  taken part in that grant, another one leads from then on, whether or not that was reported.
- calls to the client's server failed or were slow. Any answer in between disproves this.

A restarted server is out until it answers the monitor again, and then for as long as calls to it keep failing.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Collection, Iterable, Iterator, Sequence
from functools import cached_property
from itertools import pairwise
from typing import NamedTuple

from checker.bounds import DETECTION_NS, SETTLE_NS
from checker.error_reasons import Reason
from checker.faults.affected_clients import CLIENT
from checker.faults.fault_scope import CLOCKS, FOREVER, PROBE_NS, Impact, Impacts, nanoseconds
from checker.operations import LOST, Operation, refused, wait_end
from checker.timeline import Timeline

Span = tuple[int, int]

#: Where contact was lost. These are the reasons of exemptions, as results list them.
CUT_OFF, SERVER_OUT, NO_QUORUM = "holder paused or cut off", "holder's server down or isolated", "no leader or quorum"

#: The faults that keep their servers from any part in a grant, without a break until they are healed.
_UNBROKEN = ("kill", "stop", "upgrade", "power-cut", "pause", "partition")
#: The outcomes that say nothing about a server, because the caller or the testbed ended the call.
_NOT_THE_SERVERS = (Reason.STAGED, Reason.CANCELLED, Reason.ABANDONED, Reason.ENDED, Reason.STEPPED_DOWN)


class Interruption(NamedTuple):
    """A fault, narrowed to a period in which it kept a client from being served.

    `connected`: the client's own server was running and within its reach all the same.
    """

    impact: Impact
    reason: str
    connected: bool = False


class _Service(NamedTuple):
    """What the calls to one server show. All lists are sorted, and times are in nanoseconds."""

    #: The calls that got no answer, or a late one.
    troubled: list[Span]
    #: Those that got none.
    failed: list[Span]
    #: When calls were answered, and when a lock was granted or renewed without delay.
    answered: list[int]
    granted: list[int]
    #: The history positions at which those prompt calls began, and their ends.
    grants: list[tuple[int, int]]


class Contact:
    """The interruptions of each client of one history. `pinned`: clients use only their assigned servers."""

    def __init__(self, impacts: Impacts, timeline: Timeline, operations: Sequence[Operation], *, pinned: bool) -> None:
        self._impacts = impacts
        self._timeline = timeline
        self._operations = operations
        self._pinned = pinned
        self._found: dict[tuple[int, str | None, int], list[Interruption]] = {}
        self._services: dict[tuple[str | None, int], _Service] = {}

    def interruptions(self, call: Operation, needed_ns: int) -> list[Interruption]:
        """Return what interrupted the call's client. A server that answers within `needed_ns` is serving."""
        key = self._impacts.client(call), call.node, needed_ns
        if key not in self._found:
            faults = (one for one in self._impacts.affecting(call) if one.kind not in CLOCKS)
            self._found[key] = [found for one in faults for found in self._caused_by(one, *key)]
        return self._found[key]

    def resumed(self, restart: Impact) -> int:
        """Return the latest time (ns) at which the servers can have begun to serve again after a restart."""
        answers = (one.last_time for one in self._operations if _answered(one) and one.invoke.time >= restart.heals)
        seen = (time for one in self._timeline.leaders if (time := nanoseconds(one.time_s)) >= restart.heals)
        first = min(min(answers, default=restart.end), min(seen, default=FOREVER))
        if not restart.probed:
            return max(restart.end, first)
        failures = (one.last_time for one in self._operations if _failed(one) and one.last_time <= first)
        return max(restart.end + PROBE_NS, max(failures, default=0))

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
        end = _failing_until(service, one) if joint and one.restarts else one.end + SETTLE_NS
        troubled = _between(_joined(_within(service.troubled, one.start, end), DETECTION_NS), service.answered)
        unserved = _between(_joined([*joint, *self._leaderless(out, service), *troubled], -1), service.granted)
        for start, end in unserved:
            if end - start >= needed_ns:
                yield Interruption(one._replace(start=start, end=end, closes=False), NO_QUORUM, connected=True)
        if one.closes:  # a server that loses its majority may drop its clients at once
            yield from (
                Interruption(one._replace(start=start, end=end, lag=0), NO_QUORUM, connected=True)
                for start, end in joint
            )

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
    def _outages(self) -> list[Impact]:
        return [self._among_servers(one) for one in self._impacts.all if one.outage]

    def _leaderless(self, outage: Impact, service: _Service) -> Iterator[Span]:
        """Yield the parts of an outage in which one of its servers was the last one seen to lead, and not replaced."""
        leaders = self._timeline.leaders
        changes = [0, *(nanoseconds(one.time_s) for one in leaders[1:]), FOREVER]
        deposed = self._impacts.leaders(outage.start, outage.start) if outage.kind == "transfer" else outage.nodes
        terms = (term for one, term in zip(leaders, pairwise(changes), strict=False) if one.node in deposed)
        later = service.grants[bisect_right(service.grants, (outage.injected_at, FOREVER)) :]
        replaced = min((time for _, time in later), default=FOREVER) if outage.kind in _UNBROKEN else FOREVER
        return _within(terms, outage.start, min(outage.end, replaced))

    def _service(self, node: str | None, needed_ns: int) -> _Service:
        if (node, needed_ns) not in self._services:
            found = _Service([], [], [], [], [])
            for one in self._operations:
                if one.node != node or one.f == LOST:  # a library may answer that question without its server
                    continue
                due = wait_end(one) if one.f == "acquire" else one.invoke.time
                if _answered(one) and one.last_time - due < needed_ns:
                    found.answered.append(one.last_time)
                    if one.outcome == "ok" and one.last_time - one.invoke.time < needed_ns:
                        found.granted.append(one.last_time)
                        found.grants.append((one.index, one.last_time))
                elif (_failed(one) or one.last_time - due >= needed_ns) and not self._own_fault(one):
                    found.troubled.append((self._failing_since(one) if _failed(one) else due, one.last_time))
                    found.failed.extend(found.troubled[-1:] * _failed(one))
            self._services[node, needed_ns] = _Service(*map(sorted, found))  # type: ignore[arg-type]
        return self._services[node, needed_ns]

    def _failing_since(self, call: Operation) -> int:
        """Return since when (ns) a failed call shows trouble. One that a kill ended may have been waiting its turn."""
        kills = (one.start for one in self._outages if one.closes and 0 <= call.last_time - one.start <= DETECTION_NS)
        return max(call.invoke.time, *kills, 0)

    def _own_fault(self, call: Operation) -> bool:
        faults = (one for one in self._impacts.affecting(call) if one.clients is not None)
        return any(one.start <= call.last_time and call.invoke.time <= one.end for one in faults)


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
    answered = service.answered[bisect_left(service.answered, since) :][:1]
    later = _within(calls, since, min(answered, default=FOREVER))
    _, end = _joined([(since, since), *later], DETECTION_NS)[0]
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
