"""The list of what a lock promises: its rules, and the faults that it survives.

`checker.chances` counts the chances of each item in a history. Every "Not tested" line about a promise, the table of
an audit, and the cases that an audit adds all follow from those counts.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from enum import Enum

from checker.chance_counts import (
    FAILOVER,
    FULL_CRASH,
    NO_FAULT,
    STORE_CLOCK,
    STORE_CRASH,
    STORE_OUTAGE,
    STORE_POWER,
    Chances,
    FaultCounts,
)
from checker.faults.traits import Row, traits
from checker.promises import EVERYTHING, Promises

_ROWS = {
    NO_FAULT: Row.NO_FAULT,
    FAILOVER: Row.FAILOVERS,
    FULL_CRASH: Row.FULL_CRASHES,
    STORE_CRASH: Row.STORE_CRASHES,
    STORE_POWER: Row.STORE_POWER,
    STORE_OUTAGE: Row.STORE_OUTAGES,
    STORE_CLOCK: Row.STORE_CLOCKS,
}


class Promise(Enum):
    """Its `key` in stored files, the sentence that states it, and a few words for a list of what was not tested.

    One with a `row` is about those faults, and their chances of a second holder are its own. The others are rules.
    """

    EXCLUSION = "exclusion", "a held lock is refused to other clients", "exclusion"
    LEASE_LASTS = "lease-lasts", "a lease lasts its whole length", "the length of a lease"
    STAYS_HELD = "stays-held", "a lock stays held while its holder lives", "long holds"
    EXPIRY = "expiry", "an abandoned lock expires", "expiry"
    RENEWAL = "renewal", "a renewal extends the lease", "renewals"
    RELEASE = "release", "a release frees the lock", "releases"
    WAITING = "waiting", "a waiter gets the lock once it is free", "waiting"
    LATE_RELEASE = "late-release", "a former holder's release spares the next", "late releases"
    LATE_RENEWAL = "late-renewal", "a former holder's renewal spares the next", "late renewals"
    OLD_EXPIRY = "old-expiry", "a former holder's expiry spares the next", "the expiry of a released lease"
    LOSS_NOTICED = "loss-noticed", "a former holder is told of its loss", "checks by a former holder"
    TOKENS = "tokens", "fencing tokens grow", "fencing tokens"
    MINORITY = "minority", "a minority of the nodes grants nothing", "grants by a minority"
    KILLS = "kills", "a lock survives the kill of a node", "", Row.KILLS
    PARTITIONS = "partitions", "a lock survives a partition", "", Row.PARTITIONS
    PAUSES = "pauses", "a lock survives the pause of a node", "", Row.PAUSES
    FAILOVERS = "failovers", "a lock survives a change of leader", "", Row.FAILOVERS
    FULL_CRASHES = "full-crashes", "a lock survives a crash of all nodes", "", Row.FULL_CRASHES
    CLOCKS = "clock-jumps", "a lock survives a jump of a node's clock", "", Row.CLOCKS
    POWER = "power-cuts", "a lock survives a power cut", "", Row.POWER
    STORE_CRASHES = "store-crashes", "a lock survives a crash of the store", "", Row.STORE_CRASHES
    STORE_POWER = "store-power-cuts", "a lock survives a power cut of the store", "", Row.STORE_POWER
    STORE_OUTAGES = "store-outages", "a lock survives an unreachable store", "", Row.STORE_OUTAGES
    STORE_CLOCKS = "store-clock-jumps", "a lock survives a jump of the store's clock", "", Row.STORE_CLOCKS
    STOPS = "clean-restarts", "a lock survives a clean restart", "", Row.STOPS
    CLIENT_KILLS = "client-kills", "a killed client does no harm", "", Row.CLIENT_KILLS
    CLIENT_PAUSES = "client-pauses", "a paused client does no harm", "", Row.CLIENT_PAUSES
    REQUESTS = "request-faults", "a lost or delayed request does no harm", "", Row.REQUESTS

    def __init__(self, key: str, sentence: str, topic: str, row: Row | None = None) -> None:
        self.key = key
        self.sentence = sentence
        self.topic = topic if row is None else row.value
        self.row = row


def rules_of(promises: Promises, *, nodes: int, renews: bool, checks: bool) -> Iterator[Promise]:
    """Yield the rules of a lock. `renews` and `checks` say whether a holder can renew it, and ask whether it has it."""
    has_fixed_lease = promises.lease == "ends"
    yield Promise.EXCLUSION
    yield Promise.LEASE_LASTS if has_fixed_lease else Promise.STAYS_HELD
    yield Promise.RELEASE
    yield Promise.WAITING
    if promises.lease != "never":
        yield Promise.EXPIRY
    if has_fixed_lease:
        yield Promise.OLD_EXPIRY
    if has_fixed_lease and renews:
        yield Promise.RENEWAL
    # A session without a timeout may last as long as its process, so it has no former holder that could make a call.
    if promises.lease in ("ends", "renewed") or promises.session_timeout_s:
        yield Promise.LATE_RELEASE
        if renews:
            yield Promise.LATE_RENEWAL
        if renews or checks:
            yield Promise.LOSS_NOTICED
    if promises.tokens != "none":
        yield Promise.TOKENS
    if nodes > 1 and "minority" in promises.survives:
        yield Promise.MINORITY


def survivals_of(promises: Promises, *, nodes: int, has_leader: bool, has_store: bool = False) -> Iterator[Promise]:
    """Yield the faults that a lock on so many nodes promises to survive. A lock on files has no nodes."""
    yield from (Promise.CLIENT_KILLS, Promise.CLIENT_PAUSES, Promise.REQUESTS)
    if not nodes:
        return
    if _survives_crash(promises):
        yield Promise.FULL_CRASHES if nodes > 1 else Promise.KILLS
    if _survives_power_cut(promises):
        yield Promise.POWER
    if nodes > 1 and "minority" in promises.survives:
        yield from (Promise.KILLS, Promise.PARTITIONS, Promise.PAUSES, Promise.STOPS)
    if nodes > 1 and has_leader and "failover" in promises.survives:
        yield Promise.FAILOVERS
    if promises.clock == "monotonic":
        yield Promise.CLOCKS
    if has_store:
        yield from store_survivals_of(promises)


def unpromised_survivals(promises: Promises, *, is_cluster: bool) -> list[Promise]:
    """Return the faults of its servers that a lock could promise to survive, but does not."""
    strongest = replace(promises, survives=EVERYTHING, clock="monotonic", fsync="always")
    possible, promised = (
        set(survivals_of(one, nodes=3 if is_cluster else 1, has_leader=True)) for one in (strongest, promises)
    )
    return [promise for promise in Promise if promise in possible - promised]


def store_survivals_of(promises: Promises) -> Iterator[Promise]:
    """Yield the faults of the nodes' store that a lock promises to survive. It need not serve meanwhile."""
    if _survives_crash(promises):
        yield Promise.STORE_CRASHES
    if _survives_power_cut(promises):
        yield Promise.STORE_POWER
    yield Promise.STORE_OUTAGES
    if promises.clock == "monotonic":
        yield Promise.STORE_CLOCKS


def _survives_crash(promises: Promises) -> bool:
    # Tokens exist to fence off the holders that a restart forgets, so they must survive it even if locks need not.
    return "restart" in promises.survives or promises.tokens != "none"


def _survives_power_cut(promises: Promises) -> bool:
    return "restart" in promises.survives and promises.fsync != "deferred"


def row_of(kind: str) -> Row:
    """Return the row of a kind of fault, or of another event across which chances are counted."""
    return _ROWS.get(kind, traits(kind).row)


def of_promises(chances: Chances) -> dict[Promise, int]:
    """Return all that the lock promises, each with its chances. It is empty if they were not counted."""
    counts = sum(chances.values(), FaultCounts()).promises
    return {promise: counts[promise.key] for promise in Promise if promise.key in counts}
