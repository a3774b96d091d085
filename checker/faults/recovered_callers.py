"""Finds the calls whose exceptions no earlier fault explains any more, for `checker.claims.unexpected_exceptions`.

A caller, which is one thread of one client, has recovered once the recovery bound has passed since the last fault or
leader change, and a call of the same kind has worked for it since that fault. Until then, the rules of recovery judge
it. Two things can still surface later:

- A grant from before the recovery may have been lost.
- A fault that is more than a short delay may have broken pooled connections, each of which fails once.

The faults of uninvolved clients do not count (`checker.faults.involved_clients`).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable

from checker.bounds import DETECTION_NS, FAILURES_MIN
from checker.error_reasons import Reason
from checker.faults.exemptions import Exemptions
from checker.faults.fault_scope import DELAYING_FAULTS, FOREVER
from checker.history import History, Operation
from checker.intervals import Postponements
from checker.lock.grant_intervals import calls_by_grant
from checker.operations import is_answered, thread_of


def recovered_calls(history: History, exemptions: Exemptions) -> dict[int, bool]:
    """Return, by the position of each call of a recovered caller, whether it may yet have met a stale connection."""
    impacts = exemptions.impacts
    elections = Postponements(exemptions.elections)
    worked: set[Hashable] = set()
    failures: Counter[Hashable] = Counter()
    granted: dict[str, dict[int, int]] = {}
    found = {}
    for call in history.operations:
        ends = elections.last_end(call.last_time), exemptions.clients.troubled_until(call)
        healed = max((end for end in ends if end is not None), default=None)
        if healed is None or call.invoke.time < healed:
            continue
        caller = impacts.client(call), thread_of(call), healed
        recovered = healed + exemptions.recovery_ns
        if is_answered(call):
            worked.add((caller, call.f))
        if call.invoke.time < recovered or (caller, call.f) not in worked:
            continue
        if call.reason is not Reason.RAISED:
            found[call.index] = False
            continue
        if call.key not in granted:
            granted[call.key] = _grant_times(history, call.key)
        if granted[call.key].get(call.index, FOREVER) >= recovered:
            failures[caller] += 1
            found[call.index] = failures[caller] < FAILURES_MIN and _may_have_broken_connections(call, exemptions)
    return found


def _grant_times(history: History, key: str) -> dict[int, int]:
    """Return, by the position of each call on a grant, when (ns) that grant was requested."""
    calls = history.by_key[key]
    uses = calls_by_grant(calls)
    return {use.index: grant.invoke.time for grant in calls for use in uses.get(grant.index, ())}


def _may_have_broken_connections(call: Operation, exemptions: Exemptions) -> bool:
    if any(start <= call.last_time for start, _ in exemptions.elections):
        return True
    # A server may close the connections of a client that it has not heard from.
    return any(
        fault.kind not in DELAYING_FAULTS or min(fault.lag, fault.end - fault.start) >= DETECTION_NS
        for fault in exemptions.impacts.affecting(call, 0, call.last_time)
    )
