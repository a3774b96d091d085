"""The fixed texts of a report: verdicts, claims and the meaning of each violation."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class VerdictText:
    name: str
    symbol: str
    sentence: str


VERDICTS = {
    "valid": VerdictText("valid", "✓", "Every claim that was checked held."),
    "invalid": VerdictText("invalid", "✗", "A claim was violated."),
    "unknown": VerdictText("unknown", "?", "There is no verdict: evidence is missing, or a budget ran out."),
    "not promised": VerdictText("not promised", "–", "The lock does not promise this, so it was not judged."),
    "not judged": VerdictText("not exercised", "–", "The history has no operations that this claim applies to."),
}

CLAIMS = {
    "linearizable": "Each key behaved like one lock that changed atomically, in one order for all clients.",
    "mutual-exclusion": "No grant took effect while another client's grant was still in force.",
    "permits": "A semaphore never had more holders than permits.",
    "read-write": "No other client held a lock while a writer held it.",
    "alone": "No two programs relied on the same lock at once, whatever the cause.",
    "fencing": "Tokens are unique, and a later grant has the larger token.",
    "resource": "The guarded resource accepted no write with a token lower than one it had accepted before.",
    "leases": "No lock was lost before its lease could have expired, and none stayed held long after its lease.",
    "ghosts": "After the faults were healed, no key stayed locked without a holder.",
    "agreement": "All nodes applied the same commands with the same results, and nothing acknowledged is missing.",
    "recovery": "After healing, the cluster served requests again within the time limit.",
    "progress": "While a majority of the nodes was alive and connected, the service never stalled beyond its limit.",
    "order": "No waiter was overtaken by a client that clearly started waiting later.",
    "available": "No acquire was refused, or timed out, while the lock was certainly free.",
    "told": "No holder that had lost its lock was told that it still held it.",
    "answers": "The results of releases and status queries were correct.",
    "timely": "Every acquire with a wait limit returned within it.",
    "protects": "No update made under the lock was lost, even on a resource that does not check fencing tokens.",
    "beliefs": "How often two clients believed at once that they held the lock, through no fault of the service.",
    "coverage": "The run reached its scenario's coverage minimums.",
}

_LEASE = (
    "A lock is granted for a limited time: its lease. Until the lease expires or the holder releases the lock, no "
    "other client may get it."
)

_TWO_TRUSTED = (
    "Here another client got it. Two programs that rely on this lock could have changed the same data at once."
)

#: The meaning of an overlap for a lock that never expires.
MEANING_WITHOUT_LEASE = ("Until the holder releases the lock, no other client may get it.", _TWO_TRUSTED)

#: What a violation means for the programs that trust the lock.
MEANINGS = {
    "mutual-exclusion": (_LEASE, _TWO_TRUSTED),
    "alone": (
        "The holder of a lock may change what it protects, and relies on no other program doing so.",
        "Here two programs relied on the same lock at once.",
    ),
    "permits": (
        "A semaphore admits a fixed number of clients. Others wait until one of them leaves.",
        "Here one more was admitted, so the shared resource had more users than it allows.",
    ),
    "read-write": (
        "Readers may share the lock, but a writer must hold it alone.",
        "Here a writer held it together with another client: data may have been read half-changed, or overwritten.",
    ),
    "fencing": (
        "Each grant has a token, a number that only increases, so that a resource can reject earlier holders.",
        "Here the tokens do not order the holders: an old holder's write can be taken for the new holder's.",
    ),
    "resource": (
        "A fenced resource rejects writes with a smaller token than it has seen, so an old holder can do no harm.",
        "Here it accepted such a write: the old holder may have overwritten the new holder's data.",
    ),
    "protects": (
        "The lock exists to prevent lost updates. Here an update was lost, although its holder behaved correctly.",
    ),
    "leases": (_LEASE, "Here the lease was not honoured."),
    "ghosts": ("Clients that want this lock must wait until an operator clears it or its lease expires.",),
    "progress": (
        "A majority of the nodes was alive but served no request, which blocked every program that needs the lock.",
    ),
    "order": ("Waiters should get the lock in turn. Here later clients were served first, so a waiter can starve.",),
    "available": ("A free lock must be available. Here no client held it, yet an acquire failed.",),
    "told": ("A client that has lost its lock keeps working until it finds out. Here it was never told.",),
    "linearizable": (
        "To its clients, a lock service must look like a single lock that changes atomically, in one order.",
        "Here no such order exists: at least one client was told something that was not true.",
    ),
}
