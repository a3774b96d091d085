"""Counts how much of a run could have shown a second holder, for a cluster's lock that ends with its holder's contact.

A grant is *challenged* after a fault if the fault began during its hold, and another client then asked for the key. It
is *exempt* if that client could have been granted the lock without a violation or a doubt, the first grant being gone.
A fault across which every challenged grant was exempt has not tested mutual exclusion.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from operator import itemgetter

from checker.faults.exemptions import RENEWED_WITH_LEFT, Exemptions, lifetime_ns
from checker.faults.fault_scope import FOREVER
from checker.faults.known_limits import LIMITS
from checker.history import History, Operation
from checker.intervals import between
from checker.lock.grant_intervals import by_time
from checker.operations import is_answered
from checker.promises import Promises
from checker.timeline import NANOSECONDS
from checker.verdict import Results, Sight

#: Counted beside the kinds of fault: a change of leader, and all of them together.
FAILOVER, ANY = "failover", "any"


def measure(history: History, exemptions: Exemptions) -> dict[str, Sight]:
    """Return the counts by kind of fault, without the grants that an unpromised fault may have ended."""
    if exemptions.promises.lease not in ("session", "renewed") or exemptions.impacts.servers == 1:
        return {}
    faults = [(fault.start, fault.kind) for fault in exemptions.impacts.all if fault.clients is None]
    faults = sorted([*faults, *((seen, FAILOVER) for _, seen in exemptions.elections)])
    counts = []
    for operations in history.by_key.values() if faults else ():
        for grant, challenge in _last_challenges(operations, exemptions):
            kinds = [kind for _, kind in between(faults, grant.last_time, challenge.last_time, itemgetter(0))]
            if kinds and (sight := _of_grant(grant, challenge, exemptions)):
                counts.append(dict.fromkeys([*kinds, ANY], sight))
    return total(counts)


def _last_challenges(operations: Sequence[Operation], exemptions: Exemptions) -> Iterator[tuple[Operation, Operation]]:
    """Yield each challenged grant, with the first rival that got its key or else the last that was refused."""
    answered = [call for call in operations if call.f == "acquire" and is_answered(call)]
    answered.sort(key=lambda call: call.last_time)
    for hold in by_time(operations, exemptions.strict) if len(answered) > 1 else ():
        grant = operations[hold.grant]
        during = between(answered, grant.last_time, hold.given_up[0], lambda call: call.last_time)
        if rivals := [call for call in during if call.process != grant.process]:
            yield grant, next((call for call in rivals if call.outcome == "ok"), rivals[-1])


def _of_grant(grant: Operation, challenge: Operation, exemptions: Exemptions) -> Sight | None:
    threat = exemptions.would_exempt(grant, challenge.last_time)
    if threat is None:
        return Sight(challenged=1)
    if LIMITS[threat.reason].promise:
        return None
    outage_ns = exemptions.silence_ns(threat, grant) if threat.end < FOREVER else 0
    timeout_ns = max(outage_ns / RENEWED_WITH_LEFT, lifetime_ns(exemptions.promises, grant.lease_ns))
    return Sight(challenged=1, exempt=1, timeout_s=math.floor(timeout_ns / NANOSECONDS) + 1)


def total(counts: Iterable[Mapping[str, Sight]]) -> dict[str, Sight]:
    """Return the sum of several counts, such as those of a search's periods."""
    sums: dict[str, Sight] = {}
    for count in counts:
        for kind, sight in count.items():
            before = sums.get(kind, Sight())
            timeout_s = max(before.timeout_s, sight.timeout_s)
            sums[kind] = Sight(before.challenged + sight.challenged, before.exempt + sight.exempt, timeout_s)
    return dict(sorted(sums.items()))


def of_results(results: Results) -> dict[str, Sight]:
    return total(claim.sight for claim in results.claims.values())


def blind(counts: Mapping[str, Sight]) -> list[str]:
    """Return the kinds of fault after which grants were challenged, but none was judged."""
    return [kind for kind, sight in counts.items() if kind != ANY and not sight.judged]


def warnings(counts: Mapping[str, Sight], promises: Promises) -> Iterator[str]:
    """Yield one line about all faults that were not exercised, if there are any."""
    if kinds := blind(counts):
        longest = max((counts[kind] for kind in kinds), key=lambda sight: sight.timeout_s)
        yield f"mutual exclusion was not exercised across {', '.join(kinds)}: {advice(longest, promises)}"


def advice(sight: Sight, promises: Promises) -> str:
    """Return how many grants were exempt, and the settings that would change that."""
    reason = f"{sight.exempt} of {sight.challenged} challenged locks may rightly have expired, which would hide a loss"
    if promises.lease != "session":
        return f"{reason}; use a lease of {sight.timeout_s} s"
    remedies = [f"use a session timeout of {sight.timeout_s} s, and declare it as the promise session_timeout_s"]
    if promises.on_disconnect is None:
        remedies.append("if a session outlives its connection, declare on_disconnect: keeps")
    if promises.session is None:
        remedies.append("if a client's locks share one session, declare session: per-client")
    return "; ".join([reason, *remedies])
