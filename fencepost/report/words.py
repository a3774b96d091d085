"""The sentences that a report explains itself with."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class VerdictWords:
    name: str
    symbol: str
    sentence: str


VERDICTS = {
    "valid": VerdictWords("valid", "✓", "Every claim that was checked held."),
    "invalid": VerdictWords("invalid", "✗", "A claim was violated."),
    "unknown": VerdictWords("unknown", "?", "There is no verdict: evidence is missing, or a budget ran out."),
    "not promised": VerdictWords("not promised", "–", "The lock does not promise this, so it was not judged."),
    "not judged": VerdictWords("not exercised", "–", "The history has no case that this claim could judge."),
}

CLAIMS = {
    "linearizable": "Each key behaved as one lock whose state changed at single moments, in an order that fits what "
    "every client saw.",
    "mutual-exclusion": "No grant took effect while another client's grant was still in force.",
    "permits": "No more clients had a semaphore at once than it has permits.",
    "read-write": "Who had a lock to write was alone with it.",
    "alone": "Whoever worked under a lock was alone with it, whoever is to blame if not.",
    "fencing": "Tokens are unique, and a later grant has the larger token.",
    "resource": "The guarded resource accepted no write with a token lower than one it had accepted before.",
    "leases": "No lock was lost before its lease could be over, and none lived far beyond it.",
    "ghosts": "After the faults were healed no key was held by nobody.",
    "agreement": "All nodes applied the same commands with the same results, and nothing acknowledged is missing.",
    "recovery": "After healing, the cluster served again within its bound.",
    "progress": "While a majority of the nodes was alive, connected and asked, somebody was served within the bound.",
    "order": "Who waited for a lock was not overtaken by somebody who asked clearly later.",
    "available": "Nobody was refused a lock, or waited for it in vain, that nobody can have held.",
    "told": "No holder that had lost its lock was told that it still held it.",
    "answers": "What a release or a question was answered is true.",
    "timely": "Who said how long it would wait had an answer by then.",
    "protects": "Under the lock, no update of an unguarded resource was lost.",
    "beliefs": "How often two clients believed at once that they held the lock, through no fault of the service.",
    "coverage": "The run exercised what its scenario says that it must.",
}

_LEASE = (
    "A lock is given for a time: its lease. Until the lease is over, or the client gives the lock back, nobody else "
    "may get it."
)

_TWO_TRUSTED = "Here somebody did. Two programs that both trust this lock would have changed the same thing at once."

#: What two holders of a lock mean that no time ends.
MEANING_WITHOUT_LEASE = ("Until the client gives the lock back, nobody else may get it.", _TWO_TRUSTED)

#: What a violation means for the programs that trust the lock.
MEANINGS = {
    "mutual-exclusion": (_LEASE, _TWO_TRUSTED),
    "alone": (
        "Who has a lock may change what it protects, and trusts that nobody else does.",
        "Here two programs trusted in that at once, for the same lock.",
    ),
    "permits": (
        "A semaphore lets so many clients in at once. Until one of them is out again, the next waits.",
        "Here one more was let in: what they share has more users than it was made for.",
    ),
    "read-write": (
        "Many may read at once, and who writes is alone.",
        "Here somebody wrote beside another client: data may have been read half changed, or overwritten.",
    ),
    "fencing": (
        "Each grant has a token, a number that only grows, so that a store can refuse whoever held the lock before.",
        "Here the numbers do not tell the holders apart: a write of an old holder can pass for one of the new holder.",
    ),
    "resource": (
        "A guarded store refuses writes with a smaller token than it has seen, so that an old holder can do no harm.",
        "Here it took one: data of the new holder may have been overwritten by the old one.",
    ),
    "protects": ("The lock is there so that no update is lost. Here one was, though its holder did as it should.",),
    "leases": (_LEASE, "Here that time was not kept."),
    "ghosts": ("Whoever waits for this lock now waits until somebody clears it by hand, or its lease is over.",),
    "progress": (
        "Enough nodes were alive to serve. Here they did not, and every program that needs the lock stood still.",
    ),
    "order": ("Who waits gets the lock in turn. Here others were served first, and some may never have their turn.",),
    "available": ("A free lock can be had. Here nobody held it, and still a client did not get it.",),
    "told": ("A client that has lost its lock goes on working until it hears so. Here it was never told.",),
    "linearizable": (
        "Seen from outside, a lock service behaves as one lock that changes at single moments, in one order.",
        "Here no such order exists: at least one client was told something that was not true.",
    ),
}
