"""Changes a violation to `unknown` if delays in the proxy that records client traffic may have caused it.

The proxy runs in the harness's event loop. On a busy machine that adds tens of milliseconds to each round trip: too
little to be recorded as CPU starvation, but a library call that sends many requests may then miss its time limit.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from checker import Finding, Results, Verdict
from checker.claims import acquire_timeouts, availability
from checker.timeline import NANOSECONDS
from cluster.wire.log import Record
from nemesis.faults.clients import client_name

#: A normal loopback round trip takes less than SLOW_NS. One that takes more than BLOCKED_NS waited in the server.
SLOW_NS, BLOCKED_NS = NANOSECONDS // 100, NANOSECONDS
#: Slow round trips can explain a call's outcome if there are at least SLOW_TRIPS_MIN, they are the majority, and they
#: take SHARE_MIN of the call's time. That fraction is low because the proxy sees only a part of each round trip.
SLOW_TRIPS_MIN, SHARE_MIN = 8, 0.1
REASON = "the call's requests were slow, which may explain this; repeat the test on a less busy machine"


def discounted(results: Results, wire: Sequence[Record], clients: int) -> Results:
    """Return the results with each violation that slow round trips may explain changed to `unknown`.

    This applies only to the claims `available` and `timely`.
    """
    claims = dict(results.claims)
    for name in {availability.CLAIM, acquire_timeouts.CLAIM}.intersection(results.violated):
        findings = tuple(_doubted(one) if _slowed(one, wire, clients) else one for one in claims[name].findings)
        claims[name] = replace(claims[name], verdict=Verdict.worst(one.verdict for one in findings), findings=findings)
    return replace(results, claims=claims)


def _slowed(finding: Finding, wire: Sequence[Record], clients: int) -> bool:
    call = finding.operations[-1]
    if call.completed_s is None:
        return False
    start, end = call.invoked_s * NANOSECONDS, call.completed_s * NANOSECONDS
    own = [one for one in wire if one.client == client_name(call.process % clients) and start <= one.time <= end]
    sent = {one.index: one.time for one in own if one.kind == "request"}
    trips = [one.time - sent[one.of] for one in own if one.kind == "reply" and one.of in sent]
    slow = [trip for trip in trips if SLOW_NS < trip < BLOCKED_NS]
    return len(slow) >= SLOW_TRIPS_MIN and 2 * len(slow) > len(trips) and sum(slow) > SHARE_MIN * (end - start)


def _doubted(finding: Finding) -> Finding:
    headline, newline, rest = finding.message.partition("\n")
    return replace(finding, verdict=Verdict.UNKNOWN, message=f"{headline}; {REASON}{newline}{rest}")
